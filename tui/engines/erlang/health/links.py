"""Diagnoses running nodes that are not connected to each other, and how to connect them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import combinations, product
from typing import Final

from cluster.values.findings import Finding
from cluster.values.members import NodeId
from tui.engines.erlang.commands import shell_language_of
from tui.engines.erlang.dist.transport import host_of
from tui.engines.erlang.mesh import ConnectedNodes, components
from tui.engines.erlang.replies import Answers
from tui.view.format import joined, with_verb

NAMED_PAIRS_MAX: Final = 2
"""Maximum number of disconnected pairs that a finding names. The rest are counted."""
RECOVERY_NOTES: Final = (
    ("to reconnect them", "check the network and the cookies, and ping the other side"),
    ("once connected", "global keeps one process per name and kills the others"),
)
"""The (condition, action) pairs that explain how to heal a partition whose sides are unknown."""


def _can_connect(answers: Answers, source: NodeId, target: NodeId) -> bool:
    """Return whether the distribution settings let `source` open a connection to `target`.

    Both nodes must use the same protocol. A node with a short name rejects host names that contain
    a dot. A node with a long name rejects host names without a dot, except for IPv6 addresses.
    """
    settings, host = answers[source].distribution, host_of(target)
    if settings.protocol != answers[target].distribution.protocol:
        return False
    if settings.long_names is None:
        return True
    return "." in host or ":" in host if settings.long_names else "." not in host


def connect_step(answers: Answers, sources: Iterable[NodeId], targets: Iterable[NodeId]) -> str:
    """Return an instruction for connecting a node in `sources` to a node in `targets`.

    The instruction names the function call and the node to run it on. Return an empty string if the
    nodes' settings allow no connection in either direction.
    """
    pairs = list(product(sorted(sources), sorted(targets)))
    for source, target in (*pairs, *(pair[::-1] for pair in pairs)):
        if _can_connect(answers, source, target):
            return f"{shell_language_of(answers[source]).connect_node(target)} on {source}"
    return ""


def partition_sides(answers: Answers) -> list[list[NodeId]]:
    """Split the responding nodes into groups of connected nodes, and return the largest group
    first.
    """
    parts = components({name: ConnectedNodes(state.connected) for name, state in answers.items()})
    sides = [sorted(part & answers.keys()) for part in {*parts.values()}]
    return sorted(filter(None, sides), key=lambda side: (-len(side), side))


def find_incompatible_nodes(answers: Answers) -> Iterator[Finding]:
    """Report nodes that cannot join the cluster because of their naming mode (short or long names)
    or their distribution protocol.
    """
    largest, *others = partition_sides(answers) or [[]]
    for side in others:
        if connect_step(answers, largest, side):
            continue
        own, other = answers[side[0]].distribution, answers[largest[0]].distribution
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


def find_isolated_nodes(answers: Answers) -> Iterator[Finding]:
    """Yield findings for running nodes that no peer is connected to, because they restarted or
    never joined.
    """
    for name, state in sorted(answers.items()):
        others = sorted(state.expected_peers & answers.keys())
        if step := connect_step(answers, others, [name]):
            impact = f"{name} is running, but {with_verb(others, 'is', 'are')} not connected to it"
            yield Finding(
                "links-missing",
                impact,
                nodes=(name,),
                next_step=step,
                short=f"{name} is running but isolated",
                subcode="node-isolated",
            )


def find_missing_links(answers: Answers) -> Iterator[Finding]:
    """Yield a finding for pairs of nodes that share a peer but are not connected to each other.

    A complete network partition is diagnosed elsewhere, in the same way for all systems.
    """
    pairs = [
        (first, second)
        for first, second in combinations(sorted(answers), 2)
        if first not in answers[second].connected and second not in answers[first].connected
        if answers[first].connects_all and answers[second].connects_all
        if answers[first].connected & answers[second].connected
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
        both = sorted(answers[first].connected & answers[second].connected)
        impact += f"; {with_verb(both, 'sees', 'see')} both"
    yield Finding("links-missing", impact, nodes=affected, subcode="pair-not-connected")


def partition_healing_advice(answers: Answers) -> tuple[tuple[str, str], ...]:
    """Return the (condition, action) pairs that explain how to heal a network partition."""
    condition = RECOVERY_NOTES[0][0]
    if any(state.broker for state in answers.values()):
        return (("to find the cause", "test the links with rabbitmq-diagnostics -n NODE ping"),)
    largest, *others = partition_sides(answers) or [[]]
    if steps := [step for side in others if (step := connect_step(answers, largest, side))]:
        return (condition, f"run {' and '.join(steps)}"), *RECOVERY_NOTES[1:]
    return () if others else RECOVERY_NOTES
