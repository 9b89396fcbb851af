"""Sentences with live figures, which follow the definition in an explanation."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final

from cluster.observe.details.node_detail import event_loop_lag_ms, summarize_node
from cluster.observe.state.assessment import assess
from cluster.observe.state.data.coverage import most_common_ring, replicas_per_member
from cluster.observe.state.incident_accounts import incident_accounts
from cluster.observe.state.masters import architecture_of, leaders
from cluster.observe.state.nodes.agreement import is_live, member_agreement
from cluster.observe.state.nodes.node_states import StateName, node_states
from cluster.observe.state.rates import (
    complete_slots,
    counted_rate,
    current_latency,
    current_rate,
    format_latency,
    format_rate,
    saved_and_failed_writes,
    scope_suffix,
)
from cluster.observe.view.model import NodeView
from cluster.observe.view.series import operations_per_second
from cluster.observe.wording.small_rings import teaching_size_texts
from cluster.util.grammar import counted, join_spaced, joined
from cluster.util.quantities import duration
from cluster.values.members import MemberState, NodeId
from tui.explain.ring_state import sides_in_order
from tui.glossary.entry import SceneDescriber
from tui.scene import Scene

MOST: Final = 3
"""The most examples that a sentence lists."""


def join_truncated(parts: Iterable[str]) -> str:
    """Join the first few items into a list, and end it with "N more" if there are too many."""
    found = list(parts)
    more = [f"{len(found) - MOST + 1} more"] if len(found) > MOST else []
    *before, last = [*(found[: MOST - 1] if more else found), *more] or [""]
    return f"{', '.join(before)} and {last}" if before else last


def live_nodes(scene: Scene) -> list[NodeView]:
    return [node for node in scene.view.nodes.values() if is_live(node, scene.now)]


def make_nodes_in_state_describer(*state_names: StateName) -> SceneDescriber:
    """Return a function that names the nodes in one of these states."""

    def describe_matching_nodes(scene: Scene) -> str:
        states = node_states(scene.view, scene.now)
        found = {name: state.label for name, state in states.items() if state.word in state_names}
        if not found:
            return f"No node is {state_names[0]} now."
        if len(found) > MOST:
            return f"{len(found)} of {len(states)} nodes are {state_names[0]} now."
        return f"Now {join_truncated(f'{name} is {word}' for name, word in found.items())}."

    return describe_matching_nodes


def describe_alive_nodes(scene: Scene) -> str:
    states = node_states(scene.view, scene.now)
    well = sum(state.healthy for state in states.values())
    states = {name: state for name, state in states.items() if state.word != "left"}
    others = [f"{name} is {state.label}" for name, state in states.items() if not state.healthy]
    if not others:
        return f"All {well} nodes are alive now."
    return f"Now {well} of {len(states)} are alive; {join_truncated(others)}."


def describe_reporting_nodes(scene: Scene) -> str:
    live = len(live_nodes(scene))
    return f"{live} of {len(scene.view.nodes)} nodes are reporting."


def describe_selected_node(scene: Scene) -> str:
    return describe_node_state(scene, scene.selected) if scene.selected else ""


def describe_node_state(scene: Scene, name: NodeId) -> str:
    """Describe a node's state in one sentence."""
    return summarize_node(scene.view, name, scene.now).text if name in scene.view.nodes else ""


def describe_hints(scene: Scene) -> str:
    kept = [
        f"{node.name} holds {depth.count:,} for {depth.target}"
        for node in live_nodes(scene)
        for depth in node.hints
        if depth.count
    ]
    return f"Now {join_truncated(kept)}." if kept else "No node holds hints now."


def describe_partitions(scene: Scene) -> str:
    ring = most_common_ring(scene.view.nodes, scene.now)
    if ring is None:
        return ""
    if ring.slots:
        return f"There are {ring.slots:,} slots, drawn as {counted(ring.partitions, 'partition')}."
    count = f"There are {ring.partitions}, with {counted(ring.replicas, 'replica')} each."
    return _with_teaching_size(count, scene)


def _with_teaching_size(text: str, scene: Scene) -> str:
    return " ".join((text, *teaching_size_texts(scene.view, scene.now)[:1]))


def describe_replicas(scene: Scene) -> str:
    assessment = assess(scene.view, scene.now)
    counts = assessment.replica_counts
    if not counts:
        return ""
    full = len(counts) - 1
    short = sum(counts[:full])
    if not short and (assessment.unrepaired or assessment.missing_writes):
        return "Now all replicas are up, but some may lack writes."
    if not short:
        return "Now every partition has all its replicas."
    return f"Now {short} of {sum(counts)} partitions lack a replica."


def describe_ring_shares(scene: Scene) -> str:
    ring = most_common_ring(scene.view.nodes, scene.now)
    held = replicas_per_member(ring) if ring is not None else {}
    total = sum(held.values())
    if not total:
        return ""
    most = max(held, key=lambda name: held[name])
    even = f"An even share is {100 / len(held):.1f}%"
    return f"{even}; {most} has the most, {100 * held[most] / total:.1f}%."


def describe_key_count(scene: Scene) -> str:
    live = [node for node in live_nodes(scene) if node.keys]
    return f"{live[0].name} stores {live[0].keys:,} of them." if live else ""


def describe_longest_silence(scene: Scene) -> str:
    last = {
        name: max((node.heard.get(name, 0) for node in live_nodes(scene)), default=0)
        for name in scene.view.nodes
    }
    known = {name: at for name, at in last.items() if at}
    if not known:
        return ""
    longest = min(known, key=lambda name: known[name])
    return f"The longest silence is that of {longest}, at {duration(scene.now - known[longest])}."


def describe_membership_agreement(scene: Scene) -> str:
    membership = member_agreement(scene.view, scene.now)
    if membership.network_groups:
        return f"The cluster is split: {' | '.join(join_spaced(list(s), 4) for s in sides_in_order(scene))}."
    if len(membership.observers) < 2:
        return ""
    if membership.all_agree:
        return f"Now all {len(membership.observers)} views are the same."
    return (
        f"Now {membership.agreeing_node_count} of {len(membership.observers)} views are the same."
    )


def describe_incarnations(scene: Scene) -> str:
    raised = [
        f"{node.name} has {node.incarnation}"
        for node in scene.view.nodes.values()
        if node.incarnation
    ]
    return (
        f"Now {join_truncated(raised)}." if raised else "No node has had to refute a suspicion yet."
    )


def describe_masters(scene: Scene) -> str:
    found = leaders(scene.view, scene.now)
    if architecture_of(scene.view) == "masterless" and not found:
        return "This cluster has none."
    verb = "is master" if len(found) == 1 else "are masters"
    return f"Now {joined(found)} {verb}." if found else "No node is master now."


def _describe_highest(scene: Scene, milliseconds_of: Callable[[NodeView], float | None]) -> str:
    found = {node.name: ms for node in live_nodes(scene) if (ms := milliseconds_of(node))}
    if not found:
        return ""
    worst = max(found, key=lambda name: found[name])
    return f"Now {worst} has the highest, {format_latency(found[worst])}."


def p99_now(scene: Scene) -> str:
    return _describe_highest(scene, lambda node: current_latency([node], scene.now, 99))


def p50_now(scene: Scene) -> str:
    return _describe_highest(scene, lambda node: current_latency([node], scene.now, 50))


def lag_now(scene: Scene) -> str:
    return _describe_highest(scene, lambda n: event_loop_lag_ms(n.samples[-1]) if n.samples else 0)


def describe_acked_writes(scene: Scene) -> str:
    load = scene.view.load
    if load is None or not load.acknowledged:
        return ""
    return f"{load.acknowledged:,} writes were acknowledged so far."


def describe_write_rate(scene: Scene) -> str:
    (saved,), _ = saved_and_failed_writes(scene.view, complete_slots(scene.now))
    return "" if saved is None else f"Now clients save {counted_rate(saved, 'write')}."


def describe_operation_rate(scene: Scene) -> str:
    total = current_rate(scene.view.nodes.values(), scene.now, operations_per_second)
    scope = scope_suffix(scene.view, scene.now) or " on all nodes"
    return "" if total is None else f"Now {format_rate(total)}{scope} together."


def describe_room_count(scene: Scene) -> str:
    rooms = scene.view.rooms.by_name
    return _with_teaching_size(f"There are {len(rooms):,}.", scene) if rooms else ""


def describe_incidents(scene: Scene) -> str:
    past = incident_accounts(scene.view, scene.now)
    if not past:
        return "Nothing has failed yet."
    nodes = list(
        dict.fromkeys(each.subject or NodeId("the network") for each in past if not each.ended)
    )
    return f"Still open: {joined(nodes)}." if nodes else "All incidents have ended."


def describe_event_count(scene: Scene) -> str:
    lost = f", {scene.view.lost:,} were missed" if scene.view.lost else ""
    return f"{scene.view.facts:,} were received{lost}."


def describe_suspicion_deadline(scene: Scene) -> str:
    """Describe how long it is until the next suspected node is declared dead."""
    due = [
        (belief.deadline, name)
        for node in live_nodes(scene)
        for name, belief in node.beliefs.items()
        if belief.deadline > scene.now and belief.state is MemberState.SUSPECT
    ]
    if not due:
        return make_nodes_in_state_describer("suspect")(scene)
    at, name = min(due)
    return f"{name} has {duration(at - scene.now)} left to respond."
