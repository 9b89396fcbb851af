"""Finds the announced client addresses that can't work. This module does no I/O.

A driver connects to one node, and learns the `broadcast_rpc_address` of each other node from it.
Cassandra resolves that setting at its start and rejects a wildcard, so each address is an IP address.
The polls show whether an address works from here. These checks need only the announcements.
Their findings are notices, because clients can use a proxy or translate the addresses.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from ipaddress import ip_address

from cluster.observe.polling.grouping import group_pairs, sort_nodes
from cluster.observe.view.format import joined, with_verb
from cluster.values.members import Address, NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.cassandra.replies import GossipRow
from masterless.adapters.cassandra.state import ClusterState


def check_client_addresses(state: ClusterState) -> Iterator[Finding]:
    """Report the running owners that drivers can't reach at the address that they announce."""
    # A replacement can take over the client address of a node that is down.
    running = sort_nodes((state.owners.keys() & state.gossip.keys()) - state.down)
    rows = {name: state.gossip[name] for name in running if state.gossip[name].client_address}
    local = _nodes_with_stray_loopback(rows)
    if local:
        announce = with_verb(local, "announces", "announce")
        yield _finding(
            f"Clients on other hosts can't connect to {joined(local)}",
            f"{announce} the loopback address {rows[local[0]].client_address}",
            local,
            "address-local",
        )
    sharing = group_pairs((row.client_address, n) for n, row in rows.items() if n not in local)
    for address, names in sharing.items():
        if len(names) > 1:
            yield _finding(
                f"Drivers can't tell {joined(names)} apart",
                f"they announce the same client address, {address}",
                names,
                "address-shared",
            )


def _nodes_with_stray_loopback(rows: Mapping[NodeId, GossipRow]) -> list[NodeId]:
    """Return the nodes that announce a loopback address, although they and other nodes' clients use
    the network. If all nodes announce one, they can be containers whose ports are forwarded.
    """
    names = [name for name, row in rows.items() if _is_loopback(row.client_address)]
    if len(names) == len(rows):
        return []
    return [name for name in names if not _is_loopback_host(rows[name].address)]


def _is_loopback(address: Address) -> bool:
    return _is_loopback_host(address.rpartition(":")[0])


def _is_loopback_host(host: str) -> bool:
    return ip_address(host.strip("[]").partition("%")[0]).is_loopback


def _finding(impact: str, cause: str, names: Sequence[NodeId], subcode: str) -> Finding:
    return Finding(
        "address-differs",
        impact,
        cause,
        tuple(names),
        alarm=False,
        next_step="in each node's cassandra.yaml, set rpc_address and broadcast_rpc_address so that "
        "clients reach that node at an address of its own, and restart the changed nodes one at a time",
        short_step="correct broadcast_rpc_address",
        subcode=subcode,
    )
