"""Lists the nodes that are registered with the port mappers (epmd) of a cluster's hosts.

A port mapper knows only the part of a node name before the `@`. One port mapper often listens on
several addresses, so the same node can appear under several hosts.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Iterator, Mapping, Set

from cluster.values.members import NodeId
from masterless.adapters.erlang.dist.handshake import fetch_epmd_names, parse_names_response
from masterless.adapters.erlang.dist.transport import host_of


async def query_port_mappers(hosts: Iterable[str], epmd_port: int) -> dict[str, bytes]:
    """Return the response of each host's port mapper to a request for all names."""
    hosts = list(hosts)
    responses = await asyncio.gather(*(fetch_epmd_names(host, epmd_port) for host in hosts))
    return dict(zip(hosts, responses, strict=True))


def registered_nodes(responses: Mapping[str, bytes], known: Set[NodeId]) -> frozenset[NodeId]:
    """Return the nodes that are registered with the port mappers, without duplicates. A node that
    is in `known` keeps the name that it has there.

    Hosts that list the same names and ports are treated as one machine. If a node isn't in `known`
    and its machine has several host names, the correct host name can't be determined. The node's
    name is then returned without the host part.
    """
    machines: dict[bytes, list[str]] = {}
    for host, response in responses.items():
        machines.setdefault(response, []).append(host)
    elsewhere = {node for node in known if host_of(node) not in responses}
    return frozenset(
        node
        for response, hosts in machines.items()
        for name in parse_names_response(response, hosts[0])
        for node in _resolve_node_names(name.partition("@")[0], hosts, known, elsewhere)
    )


def _resolve_node_names(
    short_name: str, hosts: list[str], known: Set[NodeId], on_other_hosts: Set[NodeId]
) -> Iterator[NodeId]:
    """Yield the node names that correspond to the registered name `short_name` on a machine whose host
    names are `hosts`.

    `on_other_hosts` contains the known nodes whose host wasn't queried. Such a host might be another
    name for this machine, which is usually the case for a remote shell. A node in `on_other_hosts` is
    therefore not yielded again under a new host name.
    """
    candidates = [NodeId(f"{short_name}@{host}") for host in hosts]
    if matches := [node for node in candidates if node in known]:
        yield from matches
    elif not any(node.partition("@")[0] == short_name for node in on_other_hosts):
        yield candidates[0] if len(candidates) == 1 else NodeId(short_name)
