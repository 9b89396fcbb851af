"""Diagnoses running nodes that are not connected to each other, and how to connect them.

If epmd has stopped on a host, the running nodes keep their connections, but new connections to them
fail. They register again after `epmd -daemon`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import combinations, product
from typing import Final

from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.mesh import ConnectedNodes, reachable_nodes_by_node
from cluster.util.grammar import joined, with_verb
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.erlang.commands import shell_language_of
from masterless.adapters.erlang.dist.transport import host_of
from masterless.adapters.erlang.replies import NodeStates

NAMED_PAIRS_MAX: Final = 2
"""Maximum number of disconnected pairs that a finding names. The rest are counted."""
RECOVERY_NOTES: Final = (
    ("to reconnect them", "check the network and the cookies, and ping the other side"),
    ("once connected", "global keeps one process per name and kills the others"),
)
"""The (condition, action) pairs that explain how to heal a partition whose sides are unknown."""


def _can_connect(states: NodeStates, source: NodeId, target: NodeId) -> bool:
    """Return whether the distribution settings let `source` open a connection to `target`.

    Both nodes must use the same protocol. A node with a short name rejects host names that contain
    a dot. A node with a long name rejects host names without a dot, except for IPv6 addresses.
    """
    settings, host = states[source].distribution, host_of(target)
    if settings.protocol != states[target].distribution.protocol:
        return False
    if settings.long_names is None:
        return True
    return "." in host or ":" in host if settings.long_names else "." not in host


def connect_advice(states: NodeStates, sources: Iterable[NodeId], targets: Iterable[NodeId]) -> str:
    """Return an instruction for connecting a node in `sources` to a node in `targets`.

    The instruction names the function call and the node to run it on. Return an empty string if the
    nodes' settings allow no connection in either direction.
    """
    pairs = list(product(sorted(sources), sorted(targets)))
    for source, target in (*pairs, *(pair[::-1] for pair in pairs)):
        if _can_connect(states, source, target):
            return f"{shell_language_of(states[source]).format_connect_call(target)} on {source}"
    return ""


def partition_sides(states: NodeStates) -> list[list[NodeId]]:
    """Split the responding nodes into groups of connected nodes, and return the largest group
    first.
    """
    parts = reachable_nodes_by_node(
        {name: ConnectedNodes(state.connected) for name, state in states.items()}
    )
    sides = [sorted(part & states.keys()) for part in {*parts.values()}]
    return sorted(filter(None, sides), key=lambda side: (-len(side), side))


def find_incompatible_nodes(states: NodeStates) -> Iterator[Finding]:
    """Report nodes that cannot join the cluster because of their naming mode (short or long names)
    or their distribution protocol.
    """
    largest, *others = partition_sides(states) or [[]]
    for side in others:
        if connect_advice(states, largest, side):
            continue
        own, other = states[side[0]].distribution, states[largest[0]].distribution
        subject = with_verb(side, "uses", "use")
        restart = f"restart {joined(side)} with"
        if own.protocol != other.protocol:
            subcode = "protocols-differ"
            cause = f"{subject} -proto_dist {own.protocol}"
            step = f"{restart} -proto_dist {other.protocol}"
        elif own.long_names != other.long_names:
            subcode = "name-kinds-differ"
            cause = "short names (-sname) and long names (-name) are mixed"
            step = (
                f"{restart} {'-name and a host name with a dot' if other.long_names else '-sname'}"
            )
        else:
            subcode = "host-not-qualified"
            cause = "long names (-name) need a host name with a dot"
            step = "restart the nodes with -sname, or with fully qualified host names"
        impact = f"{joined(side)} cannot connect to {joined(largest)}"
        yield Finding("links-missing", impact, cause, tuple(side), next_step=step, subcode=subcode)


def find_isolated_nodes(states: NodeStates) -> Iterator[Finding]:
    """Yield findings for running nodes that no peer is connected to, because they restarted or
    never joined.
    """
    for name, state in sorted(states.items()):
        others = sorted(state.expected_peers & states.keys())
        if step := connect_advice(states, others, [name]):
            impact = f"{name} is running, but {with_verb(others, 'is', 'are')} not connected to it"
            yield Finding(
                "links-missing",
                impact,
                nodes=(name,),
                next_step=step,
                short=f"{name} is running but isolated",
                subcode="node-isolated",
            )


def find_missing_links(states: NodeStates) -> Iterator[Finding]:
    """Yield a finding for pairs of nodes that share a peer but are not connected to each other.

    A complete network partition is diagnosed elsewhere, in the same way for all systems.
    """
    pairs = [
        (first, second)
        for first, second in combinations(sorted(states), 2)
        if first not in states[second].connected and second not in states[first].connected
        if states[first].connects_all and states[second].connects_all
        if states[first].connected & states[second].connected
    ]
    if not pairs:
        return
    affected = tuple(sorted({name for pair in pairs for name in pair}))
    pair_list = ", ".join(f"{first} and {second}" for first, second in pairs[:NAMED_PAIRS_MAX])
    if len(pairs) > NAMED_PAIRS_MAX:
        pair_list += f" and {len(pairs) - NAMED_PAIRS_MAX} more pairs"
    impact = f"{pair_list} are not connected"
    if len(pairs) == 1:
        ((first, second),) = pairs
        both = sorted(states[first].connected & states[second].connected)
        impact += f"; {with_verb(both, 'sees', 'see')} both"
    yield Finding("links-missing", impact, nodes=affected, subcode="pair-not-connected")


def healing_conditions_and_actions(states: NodeStates) -> tuple[tuple[str, str], ...]:
    """Return the (condition, action) pairs that explain how to heal a network partition."""
    condition = RECOVERY_NOTES[0][0]
    if any(state.broker for state in states.values()):
        return (("to find the cause", "test the links with rabbitmq-diagnostics -n NODE ping"),)
    largest, *others = partition_sides(states) or [[]]
    has_names = any(state.has_global_names for state in states.values())
    notes = RECOVERY_NOTES if has_names else RECOVERY_NOTES[:1]
    if steps := [step for side in others if (step := connect_advice(states, largest, side))]:
        return (condition, f"run {' and '.join(steps)}"), *notes[1:]
    return () if others else notes


DIAGNOSES: Final = (
    Diagnosis(
        "links-missing",
        ("pair-not-connected",),
        "affected",
        "Two nodes are not connected to each other.",
    ),
    Diagnosis(
        "links-missing", ("node-isolated",), "affected", "A node is connected to no other node."
    ),
    Diagnosis(
        "links-missing",
        ("protocols-differ",),
        "affected",
        "The nodes use different distribution protocols.",
    ),
    Diagnosis(
        "links-missing",
        ("name-kinds-differ",),
        "affected",
        "Some nodes use short names, and others use long names.",
    ),
    Diagnosis(
        "links-missing",
        ("host-not-qualified",),
        "affected",
        "The host in a long node name is not fully qualified.",
    ),
)
