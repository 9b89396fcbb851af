"""Infers a fault of the whole network from the probes that the nodes miss.

A link is unreliable if a direct probe over it times out, but the target is heard from soon
afterwards. A stopped node or a split makes no link unreliable, because nothing is heard. A node that
loses packets makes only its own links unreliable. The network is therefore at fault if more than
half of the nodes would have to be faulty to explain the unreliable links.
"""

from __future__ import annotations

from collections.abc import Iterable

from cluster.values.members import NodeId


def count_culprits(links: Iterable[tuple[NodeId, NodeId]]) -> int:
    """Return the number of nodes that would have to be faulty to explain these links.

    This is a vertex cover, found greedily: trust the node with the fewest unreliable links, blame the
    nodes at their other ends, and repeat with the remaining nodes.
    """
    peers: dict[NodeId, set[NodeId]] = {}
    for one, other in links:
        peers.setdefault(one, set()).add(other)
        peers.setdefault(other, set()).add(one)
    count = 0
    while peers:
        blamed = peers.pop(min(peers, key=lambda name: (len(peers[name]), name)))
        count += len(blamed)
        peers = {name: others - blamed for name, others in peers.items() if name not in blamed}
    return count
