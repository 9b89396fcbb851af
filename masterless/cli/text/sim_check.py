"""Text and JSON output of `sim --check`."""

from __future__ import annotations

from typing import Any

from cluster.config import SECOND
from cluster.facts.envelope import Fact
from cluster.observe.fold.fold import KINDS, describe_fact
from cluster.sim.simulator import START
from cluster.sim.trial import (
    InvariantViolation,
    RunDifference,
    TracedResult,
    TrialResult,
    TrialSpec,
)


def summary_line(result: TrialResult, elapsed_s: float) -> str:
    check_count = sum(result.checked.values())
    verdict = (
        f"{check_count:,} checks passed" if result.broken is None else "an invariant was violated"
    )
    operations, room_calls = result.operations, result.room_operations
    rooms = ""
    if result.options.rooms.count:
        rooms = f"{room_calls['ok']:,} of {sum(room_calls.values()):,} room calls ok, "
    return (
        f"seed {result.options.seed}: {verdict}; {result.virtual_us / SECOND:.1f} virtual s, "
        f"{result.messages:,} messages, {result.messages / max(elapsed_s, 1e-9):,.0f} messages/s, "
        f"{operations['ok']:,} of {sum(operations.values()):,} operations ok, "
        f"{rooms}digest {result.digest}"
    )


def reproduction_command(prog: str, spec: TrialSpec) -> str:
    """Return the command line that reproduces a simulation."""
    nodes = f" --nodes {spec.nodes}" if spec.nodes is not None else ""
    rooms = f" --rooms {spec.rooms}" if spec.rooms is not None else ""
    only = ""
    if spec.only is not None:
        only = f" --episodes {','.join(map(str, spec.only)) or 'none'}"
    lasting = f"{spec.duration_us / SECOND:g}s"
    return f"{prog} sim --seed {spec.seed}{nodes}{rooms} --faults {spec.faults} --for {lasting}{only} --check"


def format_failure_trace(result: TrialResult) -> list[str]:
    broken = result.broken
    assert broken is not None
    lines = [f"  {line}" for line in result.options.format_lines()]
    lines += [f"  {episode.format_line()}" for episode in result.episodes] or [
        "  the failure occurs without any fault episode"
    ]
    facts = [line for fact in broken.facts if (line := _format_event(fact))]
    if facts:
        lines += [
            "events before the violation, in seconds since the start of the simulation:",
            *facts,
        ]
    return [*lines, f"  {broken.at_us / SECOND:9.3f}  {broken.check}: {broken.message}"]


def _format_event(fact: Fact) -> str:
    event = None if KINDS[type(fact.payload)].shares_line else describe_fact(fact)
    return f"  {(fact.at - START) / SECOND:9.3f}  {fact.node:4} {event.text}" if event else ""


def format_run_difference(difference: RunDifference, command_line: str) -> list[str]:
    return [
        "",
        f"not deterministic: digests {difference.digests[0]} and {difference.digests[1]}; the two "
        f"runs diverge at input {difference.index}:",
        f"  {difference.lines[0][:400]}",
        f"  {difference.lines[1][:400]}",
        f"to reproduce: {command_line}",
    ]


def sim_result_json(
    prog: str,
    result: TrialResult,
    elapsed_s: float,
    difference: RunDifference | None,
    minimal_failure: tuple[TrialSpec, TrialResult],
) -> dict[str, Any]:
    broken = result.broken
    return {
        "seed": result.options.seed,
        "fine": broken is None and difference is None,
        "options": result.options.format_lines(),
        "episodes": [episode.format_line().strip() for episode in result.episodes],
        "virtual_s": result.virtual_us / SECOND,
        "seconds": round(elapsed_s, 3),
        "messages": result.messages,
        "messages_per_s": round(result.messages / max(elapsed_s, 1e-9)),
        "digest": result.digest,
        "operations": result.operations,
        "rooms": result.options.rooms.count,
        "rooms_calls": result.room_operations,
        "checks": result.checked,
        "recovered_s": {stage: us / SECOND for stage, us in result.recovered_us.items()},
        "broken": _violation_document(broken),
        "parted": None
        if difference is None
        else {"input": difference.index, "lines": difference.lines},
        "shortest": None
        if broken is None
        else {
            "command": reproduction_command(prog, minimal_failure[0]),
            "episodes": [episode.format_line().strip() for episode in minimal_failure[1].episodes],
            "broken": _violation_document(minimal_failure[1].broken),
        },
    }


def _violation_document(violation: InvariantViolation | None) -> dict[str, Any] | None:
    if violation is None:
        return None
    return {
        "judge": violation.check,
        "sentence": violation.message,
        "at_s": violation.at_us / SECOND,
    }


def failure_reason(result: TracedResult, difference: RunDifference | None) -> str | None:
    if (broken := result.result.broken) is not None:
        return f"{broken.check}: {broken.message}"
    return None if difference is None else "two runs of the same seed produced different results"
