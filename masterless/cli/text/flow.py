"""Text and JSON output of `flow`: the queue length, throughput and dropped items of each stage.

Each node knows only the queues of its own stages, so the command queries all nodes. Throughput is
calculated from two consecutive polls.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from typing import Any, Final

from cluster.client.failure_table import UNREACHABLE_FOR_PEERS
from cluster.observe.wording.event_log import WAYS
from cluster.observe.wording.layout import wrap_lines
from cluster.util.grammar import counted, with_verb
from cluster.util.quantities import duration
from cluster.util.text_width import pad_to_width, text_width
from tui.draw.sparkline import sparkline_text

HISTORY_MAX: Final = 30
"""Number of polls that a queue's sparkline shows."""
HISTORY_MIN: Final = 5
"""Number of polls that a sparkline shows on a narrow terminal."""
_FIGURES_WIDTH: Final = 49
"""Columns of a stage's queue length, throughput and latency, with the gaps around its sparkline."""

STAGE_METRICS: Final = (
    "queue", "longest", "limit", "entered", "left", "refused", "lost", "waiting", "waited_us",
    "asked", "granted", "p50_us", "p99_us",
)  # fmt: skip


def merge_pipeline_reports(responses: dict[str, dict[str, Any] | None]) -> dict[str, Any]:
    """Merge the `/flows` responses of all nodes into the document for `flow --json`.

    A response of None means that the node is unreachable. The field names of the document are a
    stable interface.
    """
    definitions: dict[str, list[dict[str, Any]]] = {}
    rows: dict[tuple[str, str, str], dict[str, Any]] = {}
    for node, response in responses.items():
        if response is None:
            continue
        for flow in response["flows"]:
            definitions.setdefault(flow["name"], []).append(flow)
        for row in response["stages"]:
            rows[row["flow"], row["stage"], node] = row
    flows: list[dict[str, Any]] = []
    for name in sorted(definitions):
        flow = max(definitions[name], key=_definition_order)
        stop_pending_on: list[str] = []
        if flow["stopped"]:
            stop_pending_on = list(dict.fromkeys(node for each, _, node in rows if each == name))
        running = [each for each in definitions[name] if not each["stopped"]]
        if stop_pending_on and running:
            flow = max(running, key=_definition_order)
        flows.append(_pipeline_json(flow, rows, responses) | {"stop_pending_on": stop_pending_on})
    return {
        "flows": flows,
        "silent": [node for node, response in responses.items() if response is None],
    }


def _definition_order(flow: dict[str, Any]) -> tuple[int, str]:
    return flow["version"], flow["by"]


def running_definition(response: dict[str, Any] | None, name: str) -> dict[str, Any] | None:
    """Return a pipeline's definition from a node's `/flows` response, unless the pipeline is stopped."""
    flows = response["flows"] if response is not None else []
    return next((flow for flow in flows if flow["name"] == name and not flow["stopped"]), None)


def stalled_pipelines(report: dict[str, Any]) -> list[str]:
    """Return the names of the running pipelines that have a stage on an unreachable node, or a broken link."""
    return [flow["name"] for flow in report["flows"] if flow["stalled_at"]]


def count_queued_items(report: dict[str, Any], pipeline: str) -> int:
    """Return the number of items queued in a pipeline, counting only the stages on reachable nodes."""
    matching = [flow for flow in report["flows"] if flow["name"] == pipeline]
    return sum(s["now"]["queue"] for flow in matching for s in flow["stages"] if s["now"])


def _pipeline_json(
    flow: dict[str, Any],
    stage_stats: dict[tuple[str, str, str], dict[str, Any]],
    responses: dict[str, dict[str, Any] | None],
) -> dict[str, Any]:
    stages: list[dict[str, Any]] = []
    for spec in flow["stages"]:
        row = stage_stats.get((flow["name"], spec["name"], spec["node"]))
        metrics = {name: row[name] for name in STAGE_METRICS} if row is not None else None
        stages.append(
            {"name": spec["name"], "kind": spec["kind"], "node": spec["node"], "now": metrics}
        )
    copied_fields = (
        "name",
        "way",
        "by",
        "stopped",
        "max_demand",
        "min_demand",
        "queue_max",
        "lasting_us",
    )
    ended = None
    stalled_at: list[str] = []
    broken_links: list[list[str]] = []
    if not flow["stopped"]:
        ended = _final_item_counts(flow, [stage["now"] for stage in stages])
        stalled_at = [stage["node"] for stage in stages if responses.get(stage["node"]) is None]
        if not stalled_at and ended is None:
            broken_links = _broken_links(flow, stage_stats)
            stalled_at = [receiver for _, receiver in broken_links]
    return {
        **{name: flow[name] for name in copied_fields},
        "stalled_at": list(dict.fromkeys(stalled_at)),
        "broken_links": broken_links,
        "ended": ended,
        "stages": stages,
    }


def _broken_links(
    flow: dict[str, Any], stage_stats: dict[tuple[str, str, str], dict[str, Any]]
) -> list[list[str]]:
    """Return the sending and the receiving node of each link that its sender reports as down."""
    links: list[list[str]] = []
    for sender, receiver in pairwise(flow["stages"]):
        row = stage_stats.get((flow["name"], sender["name"], sender["node"]), {})
        if row.get("is_cut_off"):  # Earlier releases don't report it.
            links.append([sender["node"], receiver["node"]])
    return links


def _final_item_counts(
    flow: dict[str, Any], stage_stats: list[dict[str, Any] | None]
) -> dict[str, int] | None:
    """Return the final item counts of a finished pipeline, or None if it hasn't finished.

    The counts cover only the time since each node last started. The loss is what remains after the
    other counts, so it includes the items that a restarted node had processed.
    """
    known = [row for row in stage_stats if row is not None]
    if not flow["lasting_us"] or len(known) < len(stage_stats):
        return None
    total = flow["lasting_us"] * flow["stages"][0]["rate_per_s"] // 1_000_000
    arrived = known[0]["entered"] + known[0]["refused"]
    if arrived < total or any(row["queue"] or row["waiting"] for row in known):
        return None
    done, refused = known[-1]["left"], sum(row["refused"] for row in known)
    arrived = max(arrived, done + refused)  # A restarted producer generates its items again.
    return {"arrived": arrived, "done": done, "refused": refused, "lost": arrived - done - refused}


class PipelineMonitor:
    """The state of a pipeline display that refreshes periodically. It remembers earlier polls, so
    that it can show queue history and throughput.
    """

    def __init__(self) -> None:
        self._queues: dict[tuple[str, str], list[float | None]] = {}
        self._left: dict[tuple[str, str], int] = {}
        self._at = 0

    def record_and_format(
        self, report: dict[str, Any], now: int, width: int | None = None
    ) -> list[str]:
        """Record a poll taken at `now` (in microseconds), and format it in at most `width` columns."""
        elapsed_us, self._at = (now - self._at if self._at else 0), now
        running = [flow for flow in report["flows"] if not flow["stopped"]]
        causes = report.get("unread", {})
        lines = [
            f"{node} was not read: {causes.get(node, UNREACHABLE_FOR_PEERS)}"
            for node in report["silent"]
        ]
        if not running:
            advice = "To start one, use `flow ADDRESS start NAME --on NODE NODE...`."
            lines.append(f"No pipelines are running. {advice}")
        stages = [stage for flow in running for stage in flow["stages"]]
        name_width = max((text_width(stage["name"]) for stage in stages), default=0)
        node_width = max((text_width(stage["node"]) for stage in stages), default=0)
        for flow in running:
            lines.append(f"{flow['name']}  {flow['way']}: {WAYS[flow['way']]}{_format_state(flow)}")
            for stage in flow["stages"]:
                name = pad_to_width(stage["name"], name_width)
                head = f"  {name}  {stage['kind']:<8}  {pad_to_width(stage['node'], node_width)}"
                parts = self._record_stage(flow, stage, elapsed_us, _history_length(head, width))
                lines += _fill_lines(head, parts, width)
        return wrap_lines(lines, width)

    def _record_stage(
        self, flow: dict[str, Any], stage: dict[str, Any], elapsed_us: int, history_length: int
    ) -> list[str]:
        """Record a stage's figures, and return their texts. The sparkline follows the queue's length."""
        row, key = stage["now"], (flow["name"], stage["name"])
        queues = self._queues.setdefault(key, [])
        queues.append(None if row is None else row["queue"])
        del queues[:-HISTORY_MAX]
        if row is None:
            self._left.pop(key, None)
            if flow.get("stop_pending_on") and stage["node"] not in flow["stalled_at"]:
                return ["stopped"]
            unreachable = stage["node"] in flow["stalled_at"] and not flow.get("broken_links")
            return ["not read" if unreachable else "pipeline definition not received yet"]
        parts = [f"queue {row['queue']:>7,} of {row['limit']:<7,}"]
        if len(queues) > 1:
            shown = queues[-history_length:]
            top = max([queue for queue in shown if queue is not None], default=0.0)
            parts.append(sparkline_text(shown, top or 1.0, "block").ljust(history_length))
        before = self._left.get(key)
        if before is not None and elapsed_us > 0 and row["left"] >= before:
            parts.append(f"{(row['left'] - before) * 1e6 / elapsed_us:>5,.0f}/s")
        self._left[key] = row["left"]
        if row["p99_us"]:
            parts.append(f"p99 {duration(row['p99_us'])}")
        if row["waiting"]:
            waited = duration(row["waited_us"])
            parts.append(f"{counted(row['waiting'], 'item')} waiting at the source for {waited}")
        return parts + _format_dropped_items(row)


def _history_length(head: str, width: int | None) -> int:
    """Return the number of polls whose sparkline leaves room for a stage's usual figures."""
    if width is None:
        return HISTORY_MAX
    return max(HISTORY_MIN, min(HISTORY_MAX, width - text_width(head) - _FIGURES_WIDTH))


def _fill_lines(head: str, parts: Sequence[str], width: int | None) -> list[str]:
    """Append the parts to `head`. A part that doesn't fit begins an indented line."""
    lines = [head]
    for part in parts:
        if width is None or text_width(f"{lines[-1]}  {part}") <= width:
            lines[-1] += f"  {part}"
        else:
            lines.append(f"    {part}")
    return [line.rstrip() for line in lines]


def _format_state(flow: dict[str, Any]) -> str:
    ended = flow["ended"]
    if nodes := flow.get("stop_pending_on"):
        return f"  STOPPING: the stop has not reached {', '.join(nodes)}"
    if links := flow.get("broken_links"):
        causes = ", and ".join(f"{sender} cannot reach {receiver}" for sender, receiver in links)
        return f"  STALLED: the pipeline is blocked because {causes}"
    if flow["stalled_at"]:
        subject = with_verb(flow["stalled_at"], "is", "are")
        return f"  STALLED: {subject} not reporting, so the pipeline might be blocked"
    if ended is None:
        return ""
    done = f"{ended['done']:,} of {counted(ended['arrived'], 'item')} processed"
    return f"  FINISHED: {', '.join([done, *_format_dropped_items(ended)])}"


def _format_dropped_items(counts: dict[str, Any]) -> list[str]:
    texts: list[str] = []
    if counts["refused"]:
        texts.append(f"{counts['refused']:,} refused")
    if counts["lost"]:
        texts.append(f"up to {counts['lost']:,} lost")
    return texts
