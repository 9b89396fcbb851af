"""The notes on the Ring tab: the data that is being moved, and the hints that wait."""

from __future__ import annotations

from cluster.observe.details.detail_labels import display_label
from cluster.observe.state.data.hint_backlogs import pending_hints
from cluster.observe.state.nodes.liveness import liveness
from cluster.observe.state.rates import qualify_total
from cluster.observe.state.system import nodes_not_replicating
from cluster.observe.view.model import NodeView
from cluster.observe.view.ring_shares import format_partitions
from cluster.observe.wording.finding_text import as_listed, headline
from cluster.util.grammar import capitalized, counted, joined
from cluster.values.members import natural_sort_key
from cluster.values.snapshot import MOVES_PREFIX, RingTable, TransferRow
from tui.draw.frame import Frame, StyledSpan
from tui.draw.panel import Box, first_fitting
from tui.draw.wrapping import wrap
from tui.explain.last_join import JoinResult
from tui.explain.ring_state import ring_state
from tui.panels.ownership.join_panel import paint_join_result
from tui.scene import Scene


def paint_ring_notes(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw the notes that fit. A ring in which nothing happens gets a general remark."""
    state = ring_state(scene)
    if state.table is None:
        return
    notes = _replication_activity_notes(scene) or _idle_ring_notes(state.table)
    _paint_notes(frame, scene, box, notes)


def paint_join_result_and_notes(frame: Frame, scene: Scene, box: Box, result: JoinResult) -> None:
    """Draw the result of a join in place of the general remark, above any other notes."""
    notes = _replication_activity_notes(scene)
    rest = paint_join_result(frame, scene, box, result, has_gap=not notes)
    _paint_notes(frame, scene, rest, notes)


def _paint_notes(frame: Frame, scene: Scene, box: Box, notes: list[StyledSpan]) -> None:
    """Draw as many complete notes as fit. If a row is left over, show how many notes were omitted,
    and where their details are.
    """
    y = box.y
    for index, (text, role) in enumerate(notes):
        lines = wrap(text, box.width)
        reserve = 0 < index < len(notes) - 1
        if y + len(lines) + reserve > box.bottom:
            if y < box.bottom and index:
                more = f"and {counted(len(notes) - index, 'more note')}"
                variants = [
                    f"{more}; select a node and press enter for details",
                    f"{more} in the nodes' details",
                ]
                hint = first_fitting(variants, box.width) if scene.takes_keys else ""
                frame.text(box.x, y, hint or more, "faint")
            return
        frame.write_lines(box.x, y, lines, role)
        y += len(lines)


def _replication_activity_notes(scene: Scene) -> list[StyledSpan]:
    """Return notes on current replication activity. The notes cover partition transfers, stored
    hints, and any problems that an external system reports.
    """
    view = scene.view
    notes: list[StyledSpan] = [
        (headline(as_listed(t, view.adapter_findings)), "bad" if t.alarm else "warn")
        for t in view.adapter_findings
    ]
    running = [n for n in view.nodes.values() if liveness(view, n.name, scene.now) == "running"]
    stalled = nodes_not_replicating(view)
    notes += [
        (_describe_incoming_transfer(n), "warn")
        for n in running
        if n.filling and n.name not in stalled
    ]
    if not view.adapter_findings:
        for node in running:
            notes += [
                (f"{node.name} {display_label(k)}: {v}", "warn")
                for k, v in node.extras
                if k.startswith(MOVES_PREFIX)
            ]
    return notes + _hint_notes(scene, running)


def _hint_notes(scene: Scene, running: list[NodeView]) -> list[StyledSpan]:
    """Return at most one note for all stored hints, because in a split every node has hints waiting."""
    pending = pending_hints(running, scene.now)
    if not pending:
        return []
    targets, queues = sorted(pending, key=natural_sort_key), pending.values()
    waiting = f"{counted(sum(queue.total for queue in queues), 'hint')} for {joined(targets, 4)}"
    if len(targets) == 1:
        waiting += f" on {joined(list(pending[targets[0]].by_holder), 4)}"
    return [(f"{capitalized(qualify_total(scene.view, waiting))}.", "warn")]


def _describe_incoming_transfer(node: NodeView) -> str:
    text = f"{node.name} is receiving {format_partitions(node.ring, node.filling)}"
    running: list[TransferRow] = [t for t in node.transfers.values() if t.state == "running"]
    if sources := sorted({row.source for row in running if row.source}):
        return f"{text} from {joined(sources, 3)}."
    return f"{text} and waits for {node.waiting_on}." if node.waiting_on else f"{text}."


def _idle_ring_notes(ring: RingTable) -> list[StyledSpan]:
    if ring.led:
        return [("A replica copies all slots of its master.", "muted")]
    if len(ring.members) <= ring.replicas:
        return [("Every node has a replica of every partition.", "muted")]
    text = "Partitions are scattered, so nodes share a failed node's work."
    return [(text, "muted")]
