"""Checks that every node routes broadcasts, presences and keys alike, with Phoenix and libring.

To change the `pool_size` of a PubSub without losing broadcasts, set `broadcast_pool_size` to the
smaller size during the deploy. Nothing reconciles libring's rings, so an operator must call
`HashRing.Managed.add_node/3` and `remove_node/2` on each node.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence, Set
from typing import Final

from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.grouping import group_pairs
from cluster.observe.rings.ring_ranges import fraction_with_different_owners, ownership_fractions
from cluster.util.grammar import counted, joined
from cluster.util.percentages import format_percent
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from cluster.values.observer.observed import RingLayout
from masterless.adapters.erlang.dist.identity import INSPECTOR_PREFIXES
from masterless.adapters.erlang.elixir.presence import StalePresenceReplica
from masterless.adapters.erlang.elixir.pubsub import PubSubState
from masterless.adapters.erlang.elixir.rings import is_node_name
from masterless.adapters.erlang.elixir.state import AppStates, SubjectAndFinding, connected_pairs
from masterless.adapters.erlang.hash_rings import format_remove_node_call
from masterless.adapters.erlang.rpc.guard_programs import RING_PREFIX


def find_pubsub_problems(states: AppStates) -> Iterator[SubjectAndFinding]:
    """Yield a `(name, finding)` pair for each Phoenix.PubSub instance that has a problem."""
    for name in sorted({name for state in states.values() for name in state.pubsubs}):
        pubsubs = {n: state.pubsubs[name] for n, state in states.items() if name in state.pubsubs}
        pairs = list(connected_pairs(states, pubsubs))
        finding = _check_pool_sizes(name, pubsubs, pairs) or _check_shard_members(
            name, pubsubs, pairs
        )
        if finding:
            yield name, finding


def _check_pool_sizes(
    name: str, pubsubs: Mapping[NodeId, PubSubState], links: list[tuple[NodeId, NodeId]]
) -> Finding | None:
    """Report nodes that broadcast to PubSub shards that don't exist on a peer.

    Different pool sizes don't cause message loss as long as `broadcast_pool_size` doesn't exceed
    the smallest pool size.
    """
    lost = {
        (sender, receiver): len(missed) / len(pubsubs[sender].broadcast_pool)
        for sender, receiver in links
        if (missed := pubsubs[sender].broadcast_pool - pubsubs[receiver].pool)
    }
    if not lost:
        return None
    sender, receiver = max(lost, key=lost.__getitem__)
    worst = lost[sender, receiver]
    receivers = [to for (node, to), fraction in lost.items() if (node, fraction) == (sender, worst)]
    sizes = len(pubsubs[sender].pool), len(pubsubs[receiver].pool)
    return Finding(
        "views-differ",
        f"{format_percent(worst)} of the {name} broadcasts from {sender} miss {joined(receivers)}",
        f"pool_size is {sizes[0]} on {sender} and {sizes[1]} on {receiver}",
        tuple(sorted({node for pair in lost for node in pair})),
        next_step="set the same pool_size on every node",
        short=f"The pools of {name} differ",
        subcode="pubsub-pools-differ",
        link="members",
    )


def _check_shard_members(
    name: str, pubsubs: Mapping[NodeId, PubSubState], links: list[tuple[NodeId, NodeId]]
) -> Finding | None:
    """Report nodes whose `pg` scope doesn't list a connected peer as a member of a PubSub shard
    that the peer runs.
    """
    unaware = [
        (sender, receiver)
        for sender, receiver in links
        if any(
            receiver not in pubsubs[sender].shards.get(shard, ())
            for shard in pubsubs[sender].broadcast_pool
        )
    ]
    if not unaware:
        return None
    sender = unaware[0][0]
    receivers = [receiver for node, receiver in unaware if node == sender]
    return Finding(
        "views-differ",
        f"{name} broadcasts from {sender} miss {joined(receivers)}",
        "the nodes are connected, but their pg scope Phoenix.PubSub is out of sync",
        tuple(sorted({node for pair in unaware for node in pair})),
        short=f"The shards of {name} differ",
        subcode="pubsub-members-differ",
        link="members",
    )


def check_tracker_pool_sizes(states: AppStates) -> Iterator[SubjectAndFinding]:
    """Yield a `(name, finding)` pair for each tracker whose `pool_size` differs between nodes.

    A topic's shard is its hash modulo the pool size, and a shard replicates only to its namesakes.
    """
    for name in sorted({name for state in states.values() for name in state.trackers}):
        sizes = {n: size for n, state in states.items() if (size := state.trackers.get(name))}
        if pairs := [(a, b) for a, b in connected_pairs(states, sizes) if sizes[a] != sizes[b]]:
            first, second = pairs[0]
            finding = Finding(
                "views-differ",
                f"The nodes list different presences in {name}",
                f"pool_size is {sizes[first]} on {first} and {sizes[second]} on {second}",
                tuple(sorted({node for pair in pairs for node in pair})),
                next_step="set the same pool_size for the tracker on every node",
                short=f"The shards of {name} differ",
                subcode="tracker-pools-differ",
            )
            yield name, finding


def stale_presence_findings(
    states: AppStates, copies: Sequence[StalePresenceReplica]
) -> Iterator[SubjectAndFinding]:
    """Yield a `(name, finding)` pair for each tracker that has stopped replicating to some node."""
    for name in sorted({copy.tracker for copy in copies}):
        stale = [copy for copy in copies if copy.tracker == name]
        _, origin, holder, copy = stale[0]
        total = states[origin].presences.copies[name, origin].total
        finding = Finding(
            "views-differ",
            f"The nodes list different presences in {name}",
            f"{origin} tracks {counted(total, 'presence')}, and {holder} keeps an outdated list of "
            f"{copy.total:,}",
            tuple(sorted({node for each in stale for node in (each.origin, each.holder)})),
            short=f"The shards of {name} differ",
            subcode="presences-differ",
        ).with_steps(
            [
                "compare pubsub_server and broadcast_period of the tracker on the nodes",
                "check whether the tracker's shards have long mailboxes",
            ]
        )
        yield name, finding


def find_ring_problems(states: AppStates, responding: Set[NodeId]) -> Iterator[SubjectAndFinding]:
    """Yield a `(ring name, finding)` pair for each problem with a libring hash ring."""
    for name in sorted({name for state in states.values() for name in state.rings}):
        rings = {n: state.rings[name] for n, state in sorted(states.items()) if name in state.rings}
        findings = (
            _check_inspectors_not_in_ring(name, states, rings)
            or _check_ring_agreement(name, states, rings),
            _check_ring_owners(name, states, rings, responding),
        )
        yield from ((name, finding) for finding in findings if finding)


def _check_inspectors_not_in_ring(
    ring_name: str, states: AppStates, rings: Mapping[NodeId, RingLayout]
) -> Finding | None:
    """Report the names of other masterless commands in a ring. This command removes only its own."""
    names = {
        node: found
        for node, layout in rings.items()
        if (found := [member for member in layout.members if member.startswith(INSPECTOR_PREFIXES)])
    }
    if not names:
        return None
    node, members = next(iter(names.items()))
    table = f"{RING_PREFIX}Elixir.{ring_name}"
    table = table if table in states[node].registered else f"{RING_PREFIX}{ring_name}"
    steps: list[str] = []
    for found, nodes in group_pairs((tuple(names[other]), other) for other in names).items():
        calls = "; ".join(format_remove_node_call(table, member) for member in found)
        steps.append(f"run {calls} on {', '.join(nodes)}")
    fraction = format_percent(sum(map(ownership_fractions(rings[node]).__getitem__, members)))
    return Finding(
        "queries-refused",
        f"Ring {ring_name} routes {fraction} of its keys to {joined(members)}",
        "the ring has added another masterless command",
        tuple(names),
        subcode="ring-owner-inspector",
        link="ring",
    ).with_steps(steps)


def _check_ring_agreement(
    name: str, states: AppStates, rings: Mapping[NodeId, RingLayout]
) -> Finding | None:
    frequency = Counter(rings.values())
    if len(frequency) < 2:
        return None
    pairs = [pair for pair in connected_pairs(states, rings) if rings[pair[0]] != rings[pair[1]]]
    if not pairs:
        return None
    odd, usual = max(pairs, key=lambda pair: frequency[rings[pair[1]]] - frequency[rings[pair[0]]])
    others = [node for node in rings if rings[node] == rings[usual]]
    cause = "the members are the same, but their positions differ"
    if missing := sorted({*rings[usual].members} - {*rings[odd].members}):
        cause = f"the ring on {odd} lacks {joined(missing)}"
    elif extra := sorted({*rings[odd].members} - {*rings[usual].members}):
        cause = f"the ring on {odd} also has {joined(extra)}"
    fraction = format_percent(fraction_with_different_owners(rings[odd], rings[usual]))
    return Finding(
        "owners-disagree",
        f"{odd} routes {fraction} of the keys of ring {name} differently from {joined(others)}",
        cause,
        tuple(sorted({node for pair in pairs for node in pair})),
        next_step="give the ring the same members and weights on every node",
        short=f"The nodes disagree on ring {name}",
        subcode="rings-differ",
        link="ring",
    )


def _check_ring_owners(
    name: str, states: AppStates, rings: Mapping[NodeId, RingLayout], responding: Set[NodeId]
) -> Finding | None:
    """Report a ring that assigns keys to a node that is down or to a hidden node, such as a shell."""
    live = responding | {peer for state in states.values() for peer in state.connected}
    for node, layout in rings.items():
        absent = [
            member
            for member in layout.members
            if is_node_name(member) and member not in live
            if not member.startswith(INSPECTOR_PREFIXES)
        ]
        if absent:
            fraction = format_percent(sum(map(ownership_fractions(layout).__getitem__, absent)))
            is_hidden = states[node].hidden.issuperset(absent)
            subject = f"{absent[0]} is" if len(absent) == 1 else "those nodes are"
            pronoun = "it" if len(absent) == 1 else "them"
            steps = [f"start {pronoun}", f"alternatively, remove {pronoun} from the ring"]
            if is_hidden:
                steps = [
                    f"remove {pronoun} from the ring",
                    f"exclude {pronoun} with node_blacklist or node_whitelist",
                ]
            return Finding(
                "queries-refused",
                f"Ring {name} routes {fraction} of its keys to {joined(absent)}",
                f"{subject} {'hidden' if is_hidden else 'not connected'}",
                tuple(absent),
                subcode="ring-owner-hidden" if is_hidden else "ring-owner-absent",
                link="ring",
            ).with_steps(steps)
    return None


DIAGNOSES: Final = (
    Diagnosis(
        "owners-disagree",
        ("rings-differ",),
        "affected",
        "The hash rings of the nodes route some keys differently.",
    ),
    Diagnosis(
        "queries-refused",
        ("ring-owner-absent", "ring-owner-hidden"),
        "affected",
        "A hash ring routes keys to an absent node, or to a hidden node.",
    ),
    Diagnosis(
        "queries-refused",
        ("ring-owner-inspector",),
        "affected",
        "A hash ring routes keys to another masterless command.",
    ),
    Diagnosis(
        "views-differ",
        ("pubsub-pools-differ", "tracker-pools-differ"),
        "affected",
        "The `pool_size` of Phoenix.PubSub or Phoenix.Tracker differs between nodes.",
    ),
    Diagnosis(
        "views-differ",
        ("pubsub-members-differ",),
        "affected",
        "Broadcasts miss some connected nodes, because their `pg` scope is out of sync.",
    ),
    Diagnosis(
        "views-differ",
        ("presences-differ",),
        "affected",
        "A node keeps an outdated list of presences.",
    ),
)
