"""Old functions of the Erlang adapter."""

from __future__ import annotations

from cluster.values.members import NodeId
from masterless_addons.systems.erlang.dist.handshake import (
    epmd_timeout_error,
    fetch_epmd_names,
    parse_names_response,
)
from masterless_addons.systems.erlang.dist.terms import Atom, Term
from masterless_addons.systems.erlang.dist.transport import parse_node_ports
from masterless_addons.systems.erlang.rpc.calls import HORDE_NAMES, RemoteCall


def read_node_names(rest: str) -> list[NodeId]:
    """Parse a comma-separated list of node names, without duplicates. Raises ValueError if a name
    is invalid.
    """
    return list(parse_node_ports(rest))


def horde_names(registry: Atom) -> RemoteCall:
    """Return a call that lists the names in a Horde registry and the nodes of their processes."""
    return RemoteCall("Elixir.Horde.Registry", "select", (registry, HORDE_NAMES))


async def names_at(host: str, epmd: int) -> frozenset[str]:
    """Return the nodes that are registered on a host, or an empty set if no port mapper responds."""
    return parse_names_response(await fetch_epmd_names(host, epmd), host)


def epmd_timeout_message(node: str, epmd: int) -> str:
    """Return the error message for a port mapper (epmd) that doesn't respond."""
    return epmd_timeout_error(node, epmd).detail


def queue_of(process: Term) -> RemoteCall:
    return RemoteCall("erlang", "process_info", (process, Atom("message_queue_len")))
