"""`sim --check`: runs simulations, checks their invariants, and reports progress and the command that
reproduces a failure.

With `--json`, standard output contains only the JSON document, and all other output goes to
standard error. `cluster.sim.trial` runs the simulations.
"""

from __future__ import annotations

import json
import os
import sys
import time
from collections import deque
from pathlib import Path
from typing import Any, Final

from msgspec.structs import replace

from cluster.analysis.exports import export_elle_files, format_shiviz_log
from cluster.config import SECOND
from cluster.facts.envelope import Fact
from cluster.facts.node import MessageReceived, MessageSent
from cluster.sim.clients.keys import jepsen_history, jepsen_rows
from cluster.sim.options import REPORTED_FAILURE_NODES, SimOptions
from cluster.sim.schedules import generate_faults
from cluster.sim.trial import (
    HASH_SEEDS,
    FailureShrinker,
    SeedSweep,
    TracedResult,
    Trial,
    TrialResult,
    TrialSpec,
    create_trial,
    execute_trial_order,
    first_difference,
    options_from_spec,
    start_trial_worker,
)
from cluster.util.output_files import ELLE_HISTORY, HISTORY, SHIVIZ_LOG, OutputKind
from masterless.cli.commands.sim_files import OutputFiles
from masterless.cli.errors import EXIT_FAILURE, CommandError, OptionError
from masterless.cli.output import print_result, warn
from masterless.cli.text.sim_check import (
    failure_reason,
    format_failure_trace,
    format_run_difference,
    reproduction_command,
    sim_result_json,
    summary_line,
)
from tui.dashboard.saving import write_output
from tui.terminal import is_ansi_terminal

TRACED_PER_S: Final = 20
"""Maximum number of messages per second that each node traces. More would make the diagram
unreadable.
"""
FACTS_MAX: Final = 40_000
"""Maximum number of send and receive events in a trace. A longer trace keeps the latest events."""


def _write_text_file(file: Path, text: str, kind: OutputKind) -> None:
    try:
        write_output(file, text, kind)
    except OSError as error:
        raise CommandError(f"{file}: {error.strerror or error}", EXIT_FAILURE) from None


def export_elle_and_describe(folder: str, simulation: Trial) -> list[str]:
    """Export a simulation's operations for the elle-cli consistency checker, with one file per
    model. Return lines of text that describe the files.
    """
    directory = Path(folder)
    directory.mkdir(parents=True, exist_ok=True)
    lines: list[str] = []
    for export in export_elle_files(jepsen_history(simulation.history)):
        _write_text_file(directory / export.name, export.text, ELLE_HISTORY)
        omitted = (
            f", {export.left_out:,} omitted because the model cannot express them"
            if export.left_out
            else ""
        )
        lines.append(
            f"{directory / export.name}: {export.operations:,} operations{omitted}; "
            f"check with elle-cli --model {export.model}"
        )
    return lines or [
        f"{directory}: no files written, because the history has no operations that elle-cli can check"
    ]


def export_shiviz_and_describe(path: str, options: SimOptions) -> list[str]:
    """Write the messages of a simulation as a ShiViz log, and return the lines that describe the
    file.

    Message tracing is normally disabled for speed, so this function runs the same seed again with
    tracing enabled.
    """
    rerun = Trial(options)
    observe = replace(rerun.world.config.observe, traced_messages_per_s=TRACED_PER_S)
    rerun.world.config = replace(rerun.world.config, observe=observe)
    facts: deque[Fact] = deque(maxlen=FACTS_MAX)

    def on_fact(fact: Fact) -> None:
        if isinstance(fact.payload, MessageSent | MessageReceived):
            facts.append(fact)

    rerun.world.watchers.append(on_fact)
    rerun.run()
    _write_text_file(Path(path), format_shiviz_log(facts), SHIVIZ_LOG)
    return [f"{path}: {len(facts):,} send and receive events for ShiViz"]


PROGRESS_INTERVAL_S: Final = 1.0
"""Seconds before the first progress update and between updates, on a terminal."""
LOG_PROGRESS_INTERVAL_S: Final = 5.0
"""Seconds between progress updates when standard error is not a terminal."""


class SimResultPrinter:
    """Prints results to standard output and progress to standard error."""

    def __init__(self, *, json: bool, prog: str) -> None:
        self.json = json
        self.prog = prog
        self._last_progress_at = time.monotonic()
        self._is_terminal = is_ansi_terminal(sys.stderr)
        self._is_progress_visible = False

    def print_lines(self, *lines: str) -> None:
        self._clear_progress()
        for line in lines:
            (warn if self.json else print_result)(line)

    def print_json(self, document: dict[str, Any]) -> None:
        self._clear_progress()
        if self.json:
            print_result(json.dumps(document, indent=2))

    def print_progress(self, line: str) -> None:
        """Print a progress line, unless the previous one was printed too recently."""
        now = time.monotonic()
        if now - self._last_progress_at < (
            PROGRESS_INTERVAL_S if self._is_terminal else LOG_PROGRESS_INTERVAL_S
        ):
            return
        self._last_progress_at = now
        if self._is_terminal:
            self._is_progress_visible = True
            print(f"\r\x1b[K{line}", end="", file=sys.stderr, flush=True)
        else:
            warn(line)

    def _clear_progress(self) -> None:
        if self._is_progress_visible:
            self._is_progress_visible = False
            print("\r\x1b[K", end="", file=sys.stderr, flush=True)


# --- A single seed -------------------------------------------------------------------------------


def seed_passes(
    output: SimResultPrinter,
    spec: TrialSpec,
    *,
    check_determinism: bool,
    shrink: bool,
    files: OutputFiles,
) -> bool:
    """Simulate one seed and check its invariants. Return whether all checks passed."""
    options = options_from_spec(spec)
    _validate_fault_numbers(options)
    output.print_lines(*options.format_lines(), f"{len(generate_faults(options))} fault episodes")
    worker = start_trial_worker(HASH_SEEDS[0]) if check_determinism else None
    try:
        if worker is not None:
            worker.send(spec)
        started_at = time.monotonic()
        simulation = create_trial(options)

        def progress(done: int, total: int, messages: int) -> None:
            output.print_progress(
                f"{done / SECOND:.0f} of {total / SECOND:g} s, {messages:,} messages"
            )

        result = simulation.run(progress)
        took_s = time.monotonic() - started_at
        if files.history and isinstance(simulation, Trial):
            lines = (json.dumps(row) + "\n" for row in jepsen_rows(simulation.history))
            _write_text_file(Path(files.history), "".join(lines), HISTORY)
        local_result = TracedResult(result, tuple(simulation.world.marks))
        difference = None
        if worker is not None:
            output.print_progress("repeating the seed in another process")
            difference = first_difference(
                spec, local_result, worker.receive(), (execute_trial_order, worker.request)
            )
    finally:
        if worker is not None:
            worker.stop()
    output.print_lines(summary_line(result, took_s))
    if files.elle and isinstance(simulation, Trial):
        output.print_lines(*export_elle_and_describe(files.elle, simulation))
    if files.shiviz:
        output.print_lines(*export_shiviz_and_describe(files.shiviz, options))
    if difference is not None:
        output.print_lines(
            *format_run_difference(difference, reproduction_command(output.prog, spec))
        )
    shortest = (spec, result)
    if result.broken is not None:
        shortest = _minimize_and_report_failure(output, spec, result, shrink=shrink)
    output.print_json(sim_result_json(output.prog, result, took_s, difference, shortest))
    return result.broken is None and difference is None


def _validate_fault_numbers(options: SimOptions) -> None:
    """Raise an error if the user selected a fault episode that doesn't exist. Otherwise, the
    simulation would pass without injecting the intended faults.
    """
    if options.only is None:
        return
    episode_count = len(generate_faults(replace(options, only=None)))
    absent = [number for number in options.only if not 1 <= number <= episode_count]
    if absent:
        valid_range = (
            f"valid episodes are 1 to {episode_count}" if episode_count else "it has no episodes"
        )
        message = (
            f"invalid --episodes: seed {options.seed} has no episode {absent[0]}; {valid_range}"
        )
        raise OptionError(message)


# --- Invariant violations ------------------------------------------------------------------------


def _minimize_and_report_failure(
    output: SimResultPrinter, spec: TrialSpec, result: TrialResult, *, shrink: bool
) -> tuple[TrialSpec, TrialResult]:
    broken = result.broken
    assert broken is not None
    output.print_lines("", f"invariant violated ({broken.check}): {broken.message}")
    if shrink:

        def on_better(tries: int, best: TrialResult) -> None:
            span = best.options.duration_us / SECOND
            output.print_progress(
                f"shrinking: {tries} attempts, best so far has {len(best.episodes)} "
                f"episodes in {span:g} s"
            )

        search = FailureShrinker(
            spec, result, lambda tried: execute_trial_order(tried).result, on_better
        )
        spec, result = search.find_smallest_failure()
        spec = replace(spec, nodes=result.options.nodes, rooms=result.options.rooms.count)
        output.print_lines("", f"shortest failing run found in {search.tries} attempts:")
    output.print_lines(
        *format_failure_trace(result),
        "",
        f"to reproduce: {reproduction_command(output.prog, spec)}",
    )
    return spec, result


# --- Multiple seeds ------------------------------------------------------------------------------


def all_seeds_pass(
    output: SimResultPrinter, specs: list[TrialSpec], *, jobs: int, check_determinism: bool
) -> bool:
    """Simulate many seeds, continuing after failures, and list the seeds that failed. Return
    whether all seeds passed.

    On Ctrl-C, print the progress and the failures so far, and then raise `KeyboardInterrupt`.
    """
    first = specs[0]
    count = jobs or os.cpu_count() or 1
    seeds = f"seeds {first.seed}..{specs[-1].seed}"
    each = "each twice under different hash seeds" if check_determinism else "each once"
    size = first.nodes or REPORTED_FAILURE_NODES.get(first.faults)
    default_size = {"voters": "3 or 5", "restarts": "3 to 5"}.get(first.faults, "5 to 9")
    nodes = f"{size or default_size} nodes"
    span = f"{first.duration_us / SECOND:g} s"
    started_at = time.monotonic()
    done, messages, virtual, failures = 0, 0, 0, list[dict[str, Any]]()
    interrupted = False
    try:
        output.print_lines(
            f"{seeds}, faults {first.faults}, {nodes}, {span}, {each}, {count} processes"
        )
        with SeedSweep(count, check_determinism=check_determinism) as workers:
            for order, answer, difference in workers.run_all(specs):
                done += 1
                messages += answer.result.messages
                virtual += answer.result.virtual_us
                if (reason := failure_reason(answer, difference)) is not None:
                    command_line = reproduction_command(output.prog, order)
                    failures.append({"seed": order.seed, "why": reason, "command": command_line})
                    output.print_lines(f"seed {order.seed} failed ({reason})", f"  {command_line}")
                output.print_progress(f"{done} of {len(specs)} seeds, {len(failures)} failed")
    except KeyboardInterrupt:
        interrupted = True
    took_s = time.monotonic() - started_at
    if interrupted and failures:
        output.print_lines("failed so far:", *(f"  {each['command']}" for each in failures))
    completed = f"interrupted after {done} of {len(specs)}" if interrupted else f"{done}"
    output.print_lines(
        f"{completed} seeds, {len(failures)} failed; {virtual / SECOND:,.0f} virtual s in "
        f"{took_s:.1f} s, {messages:,} messages"
    )
    output.print_json(
        {
            "fine": not failures and not interrupted,
            "interrupted": interrupted,
            "seeds": done,
            "virtual_s": virtual / SECOND,
            "seconds": round(took_s, 3),
            "messages": messages,
            "broken": failures,
        }
    )
    if interrupted:
        raise KeyboardInterrupt
    return not failures
