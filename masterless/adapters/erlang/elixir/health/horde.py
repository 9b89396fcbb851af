"""Checks that the Horde registries and supervisors of a cluster agree on their members."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Set
from typing import Final

from cluster.observe.polling.diagnoses import Diagnosis
from cluster.util.grammar import joined
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.erlang.elixir.horde import ALIVE, SHUTTING_DOWN, HordeState
from masterless.adapters.erlang.elixir.state import AppStates, SubjectAndFinding, connected_pairs
from masterless.adapters.erlang.elixir.syntax import format_literal

HordeByNode = Mapping[NodeId, HordeState]
"""The state of one registry or supervisor on each node that runs it."""


def find_horde_problems(
    states: AppStates, responding: Set[NodeId], already_reported: Set[NodeId]
) -> Iterator[SubjectAndFinding]:
    """Yield a `(name, finding)` pair for each problem with a Horde registry or supervisor.

    `states` contains the nodes that are neither starting nor stopping. `already_reported` contains the
    nodes that the general cluster checks already report when they are absent.
    """
    for name in sorted({name for state in states.values() for name in state.hordes}):
        instances = {
            node: horde
            for node, state in sorted(states.items())
            if (horde := state.hordes.get(name)) and horde.members is not None
            if node not in horde.member_nodes(SHUTTING_DOWN)
        }
        findings = (
            _check_quorum(instances),
            _check_member_agreement(states, instances),
            _check_horde_running(states, instances),
            _check_absent_members(states, instances, responding | already_reported),
        )
        yield from ((name, finding) for finding in findings if finding)


def _check_quorum(instances: HordeByNode) -> Finding | None:
    nodes = [node for node, horde in instances.items() if horde.needs_quorum]
    nodes = [node for node in nodes if not instances[node].has_quorum()]
    if not nodes:
        return None
    horde = instances[nodes[0]]
    missing = sorted(horde.member_nodes() - horde.member_nodes(ALIVE))
    count = f"{len(horde.member_nodes(ALIVE))} of {len(horde.member_nodes())} members are alive"
    return Finding(
        "queries-refused",
        f"{horde.label} has no quorum on {joined(nodes)} and cannot start processes",
        f"only {count}",
        tuple(nodes),
        next_step=f"start or reconnect {joined(missing)}" if missing else "",
        short=f"{horde.label} has no quorum",
        subcode="horde-no-quorum",
        link="members",
    )


def _check_member_agreement(states: AppStates, instances: HordeByNode) -> Finding | None:
    """Report connected nodes that don't list each other as live Horde members, or whose member
    lists differ.
    """
    pairs = list(connected_pairs(states, instances))
    excluded = [
        (node, peer) for node, peer in pairs if peer not in instances[node].member_nodes(ALIVE)
    ]
    differing = [
        pair
        for pair in pairs
        if instances[pair[0]].member_nodes() - instances[pair[1]].member_nodes()
    ]
    if excluded:
        node = Counter(node for node, _ in excluded).most_common(1)[0][0]
        missing = [peer for observer, peer in excluded if observer == node]
    elif differing:
        peer, node = differing[0]
        missing = sorted(instances[peer].member_nodes() - instances[node].member_nodes())
    else:
        return None
    horde = instances[node]
    is_listed = horde.member_nodes().issuperset(missing)
    name = format_literal(horde.name)
    members = f"Enum.map([node() | Node.list()], &{{{name}, &1}})"
    step = f"run Horde.Cluster.set_members({name}, {members}) on {node}"
    if horde.is_registry:
        step = f"to join them, which stops all but one process of each name, {step}"
    effect = "names are not unique" if horde.is_registry else "processes may not fail over"
    uncounted = sorted({*missing, *(peer for _, peer in excluded)})
    verb = "doesn't count" if is_listed else "doesn't list"
    return Finding(
        "views-differ",
        f"The members of {horde.label} differ between nodes, so {effect}",
        f"{node} {verb} {joined(missing)}{' as alive' * is_listed}",
        tuple(sorted({name for pair in excluded or differing for name in pair})),
        next_step=f"check the log of {joined(uncounted)}" if is_listed else step,
        short=f"The members of {horde.label} differ",
        short_step="" if is_listed or horde.is_registry else "call Horde.Cluster.set_members/2",
        subcode="horde-members-differ",
        link="members",
    )


def _check_horde_running(states: AppStates, instances: HordeByNode) -> Finding | None:
    """Report members on which the Horde process isn't running, although they run the same
    applications as their peers.
    """
    missing = {
        member.node: horde
        for node, horde in instances.items()
        for member in horde.members or ()
        if (state := states.get(member.node)) and state.registered and not state.is_new
        if member.name not in state.registered and state.applications == states[node].applications
        # With `members: :auto`, Horde also lists nodes that deliberately don't run it.
        if not horde.follows_nodes
    }
    if not missing:
        return None
    nodes = sorted(missing)
    return Finding(
        "application-stopped",
        f"{missing[nodes[0]].label} is not running on {joined(nodes)}",
        "the other nodes expect a member there",
        tuple(nodes),
        next_step="check the log for a crash",
        subcode="horde-not-running",
        link="members",
    )


def _check_absent_members(
    states: AppStates, instances: HordeByNode, ignored_nodes: Set[NodeId]
) -> Finding | None:
    """Report nodes that are in a static Horde member list but aren't connected to any node."""
    connected = {peer for state in states.values() for peer in state.connected}
    fixed = [horde for horde in instances.values() if not horde.follows_nodes]
    absent = sorted(
        {node for horde in fixed for node in horde.member_nodes()} - connected - ignored_nodes
    )
    if not absent:
        return None
    verb, pronoun = ("is a member", "it") if len(absent) == 1 else ("are members", "them")
    return Finding(
        "member-away",
        f"{joined(absent)} {verb} of {fixed[0].label}, but no node is connected to {pronoun}",
        nodes=tuple(absent),
        subcode="horde-member-absent",
        link="members",
    ).with_steps([f"start {pronoun}", f"alternatively, remove {pronoun} from the members"])


DIAGNOSES: Final = (
    Diagnosis(
        "member-away",
        ("horde-member-absent",),
        "at-risk",
        "No node is connected to a Horde member.",
    ),
    Diagnosis(
        "application-stopped",
        ("horde-not-running",),
        "affected",
        "A Horde member is not running on a node where the other members expect it.",
    ),
    Diagnosis(
        "queries-refused",
        ("horde-no-quorum",),
        "affected",
        "A Horde supervisor has no quorum, and can't start processes.",
    ),
    Diagnosis(
        "views-differ",
        ("horde-members-differ",),
        "affected",
        "The members of a Horde supervisor or registry differ between nodes.",
    ),
)
