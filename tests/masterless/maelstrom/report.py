"""Result tables in Maelstrom's format, with published figures for comparison."""

from __future__ import annotations

from collections import Counter
from typing import cast

from msgspec import Struct

from cluster.analysis.exports import pair_with_completions
from tests.masterless.maelstrom import checkers
from tests.masterless.maelstrom.checkers import Verdict
from tests.masterless.maelstrom.runner import Options, Runner

GUIDE = {
    ("grid", 100, "constant"): (27.81, 452, 748, 791),
    ("grid", 100, "exponential"): (None, 229, 520, 630),
    ("tree4", 100, "constant"): (11.99, 386, 498, 505),
    ("total", 100, "constant"): (290.56, 77, 96, 97),
    ("line", 10, "constant"): (12.01, 86, 193, 224),
    ("grid", 10, "constant"): (None, 11, 56, 72),
}
"""The results that Maelstrom's guide publishes for 25 nodes and 100 operations per second. Each has
the messages per operation, and the median, 99th percentile and maximum latency in milliseconds.
"""

BARS = ((30.0, 400, 600), (20.0, 1_000, 2_000))
"""The pass limits of Fly.io's broadcast challenges (Gossip Glomers 3d and 3e). Each has the
messages per operation, and the median and maximum latency in milliseconds.
"""


class Result(Struct):
    """The outcome of one Maelstrom test, with the verdict of each history checker."""

    valid: bool
    operations: int
    messages_per_op: float
    verdicts: dict[str, Verdict]

    def latency(self, quantile: str) -> int:
        """Return a percentile of the time until all reads see an added element, in milliseconds."""
        found = self.verdicts["set-full"].notes["stable-latencies"]
        return cast("dict[str, int]", found)[quantile]


def judge(runner: Runner, workload: str) -> Result:
    """Run every checker of a workload."""
    history = runner.history
    verdicts: dict[str, Verdict] = {"availability": checkers.availability(history)}
    match workload:
        case "echo":
            verdicts["echo"] = checkers.echo(history)
        case "unique-ids":
            verdicts["unique-ids"] = checkers.unique_ids(history)
        case "broadcast" | "g-set":
            add = "broadcast" if workload == "broadcast" else "add"
            verdicts["set-full"] = checkers.set_full(history, add)
            verdicts["everywhere"] = checkers.everywhere(history, add)
        case _:
            verdicts["counter"] = checkers.counter(history)
    operations = sum(1 for op in history if op.kind == "invoke")
    valid = all(verdict.valid for verdict in verdicts.values())
    return Result(valid, operations, runner.server_messages / max(1, operations), verdicts)


def lines(runner: Runner, result: Result, options: Options, given: bool) -> list[str]:
    """Return the lines of the report."""
    output = [f"seed {options.seed}: {options.nodes} nodes, {options.rate:g} operations/s"]
    output[0] += f" for {options.seconds:g} s, {options.latency_ms} ms {options.distribution}"
    output[0] += f", {runner.partitions} partitions" if options.partition else ""
    by = Counter((b.f, e.kind if e else "open") for b, e in pair_with_completions(runner.history))
    output += [f"  {f:<10} {kind:<5} {count:>6,}" for (f, kind), count in sorted(by.items())]
    output.append(
        f"  messages between nodes {runner.server_messages:,}"
        f" ({result.messages_per_op:.2f} per operation, {runner.dropped:,} lost),"
        f" with clients {runner.client_messages:,}"
    )
    for name, verdict in result.verdicts.items():
        output.append(f"  {name}: {'valid' if verdict.valid else 'NOT VALID'}")
        output += [f"    {key} {value}" for key, value in verdict.notes.items()]
    if "set-full" in result.verdicts and options.workload == "broadcast":
        output += _beside(result, options, given)
    return [*output, "Everything looks good." if result.valid else "Something is wrong."]


def _beside(result: Result, options: Options, given: bool) -> list[str]:
    """Compare the measured and published figures for the same cluster size and load."""
    if (options.nodes, options.rate) != (25, 100.0) or options.partition:
        return []
    ours = (result.messages_per_op, *(result.latency(q) for q in ("0.5", "0.99", "1")))
    table = ["                                msgs/op   p50 ms   p99 ms   max ms"]
    table.append(_row("this run", *ours))
    theirs = GUIDE.get((options.topology, options.latency_ms, options.distribution))
    if given and theirs:
        table.append(_row(f"Maelstrom's guide, {options.topology}", *theirs))
    if options.latency_ms == 100 and options.distribution == "constant":
        for name, (messages, median, most) in zip(("3d", "3e"), BARS, strict=True):
            met = ours[0] < messages and ours[1] < median and ours[3] < most
            row = _row(f"Gossip Glomers {name}, below", messages, median, None, most)
            table.append(row + ("   met" if met else "   not met"))
    return table


def _row(name: str, messages: float | None, *latencies: int | None) -> str:
    shown = f"{messages:9.2f}" if messages is not None else "        -"
    return f"  {name:<28}" + shown + "".join(f"{'-' if ms is None else ms:>9}" for ms in latencies)
