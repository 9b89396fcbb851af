"""The notes on the Ring tab: the next change of the ring, and the data that is being moved."""

from __future__ import annotations

from cluster.values.members import NodeId, natural_sort_key
from cluster.values.snapshot import MOVES_PREFIX, RingTable, TransferRow
from tui.draw.frame import Frame, StyledSpan
from tui.draw.panel import Box, first_fitting
from tui.scene import Scene
from tui.screens.panels.forecast import predicted_ring, reported_config
from tui.screens.panels.ring_state import RingState, ring_state
from tui.screens.panels.wrapping import wrap
from tui.status.details.detail_labels import display_label
from tui.status.state.agreement import is_node_monitored
from tui.status.state.hint_backlogs import pending_hints
from tui.status.state.placement import partitions_by_node
from tui.status.state.system import nodes_not_replicating, reports_metric
from tui.status.text.finding_text import as_listed, headline
from tui.view.format import counted, duration, format_bytes, format_partitions, joined, with_verb
from tui.view.model import NodeView


def paint_ring_notes(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw the notes that fit. A ring in which nothing happens gets a general remark."""
    state = ring_state(scene)
    if state.table is None:
        return
    after = replica_counts_without_dead_nodes(scene, state, state.table)
    notes = [*_rebalance_forecast_notes(state.table, after), *_replication_activity_notes(scene)]
    remarks = [] if notes else _idle_ring_notes(state.table)
    _paint_notes(frame, scene, box, [*notes, *_selected_node_notes(scene, state), *remarks])


def replica_counts_without_dead_nodes(
    scene: Scene, state: RingState, ring: RingTable
) -> dict[NodeId, int]:
    """Predict how many replicas each node will own after the dead nodes are removed from the ring.
    The prediction is made only while a removal is pending.
    """
    dead = [name for name in ring.members if state.states[name].word == "dead"]
    config = reported_config(scene)
    is_due = 0 < 2 * len(dead) < len(ring.members)
    rebalances = is_due and not ring.led and not state.membership.network_groups
    if not rebalances or config is None or config.profile == "lesson":
        return {}
    after = predicted_ring(scene, ring, dead)
    return {} if after is None else after.replica_counts()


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


def _rebalance_forecast_notes(
    ring: RingTable, predicted_counts: dict[NodeId, int]
) -> list[StyledSpan]:
    dead = [name for name in ring.members if predicted_counts and name not in predicted_counts]
    count = sum(len(partitions_by_node(ring)[name]) for name in dead)
    if not count:
        return []
    text = f"Unless {with_verb(dead, 'returns', 'return')} in time, "
    if len(predicted_counts) < ring.replicas:
        return [(f"{text}the ring shrinks to {counted(len(predicted_counts), 'node')}.", "")]
    return [(f"{text}the others take over {counted(count, 'replica')}.", "")]


def _replication_activity_notes(scene: Scene) -> list[StyledSpan]:
    """Return notes on current replication activity. The notes cover partition transfers, stored
    hints, and any problems that an external system reports.
    """
    view = scene.view
    notes: list[StyledSpan] = [
        (headline(as_listed(t, view.adapter_findings)), "bad" if t.alarm else "warn")
        for t in view.adapter_findings
    ]
    running = [node for node in view.nodes.values() if node.process != "gone"]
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
    return notes + _hint_notes(running, scene.now)


def _hint_notes(running: list[NodeView], now: int) -> list[StyledSpan]:
    """Return at most one note for all stored hints, because in a split every node has hints waiting."""
    pending = pending_hints(running, now)
    if not pending:
        return []
    targets, queues = sorted(pending, key=natural_sort_key), pending.values()
    waiting = f"{counted(sum(queue.total for queue in queues), 'hint')} for {joined(targets, 4)}"
    if len(targets) == 1:
        waiting += f" on {joined(list(pending[targets[0]].by_holder), 4)}"
    age = duration(now - min(queue.oldest_at for queue in queues))
    return [(f"{waiting}; the oldest is {age} old.", "warn")]


def _describe_incoming_transfer(node: NodeView) -> str:
    text = f"{node.name} is receiving {format_partitions(node.ring, node.filling)}"
    running: list[TransferRow] = [t for t in node.transfers.values() if t.state == "running"]
    if sources := sorted({row.source for row in running if row.source}):
        rate = sum(row.rate for row in running)
        return f"{text} from {joined(sources, 3)}{f' at {format_bytes(rate)}/s' if rate else ''}."
    return f"{text} and waits for {node.waiting_on}." if node.waiting_on else f"{text}."


def _selected_node_notes(scene: Scene, state: RingState) -> list[StyledSpan]:
    node = scene.view.nodes.get(scene.selected) if scene.selected else None
    if node is None or node.name not in state.states:
        return []
    text = f"{node.name} is {state.states[node.name].label}"
    if state.states[node.name].healthy and is_node_monitored(scene.view, node.name):
        text += (
            f" and stores {counted(node.keys, 'key')}" if reports_metric(scene.view, "keys") else ""
        )
    return [(f"{text}.", "muted")]


def _idle_ring_notes(ring: RingTable) -> list[StyledSpan]:
    if ring.led:
        return [("A replica copies all slots of its master.", "muted")]
    if len(ring.members) <= ring.replicas:
        return [("Every node has a replica of every partition.", "muted")]
    text = "Partitions are scattered, so nodes share a failed node's work."
    return [(text, "muted")]
