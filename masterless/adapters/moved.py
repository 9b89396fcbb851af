"""Recognizes members that respond at another address than the one that their peers try.

Address translation has the same appearance, so the difference matters only while the peers can't
reach the member, and the advice names both possibilities.
"""

from __future__ import annotations

from collections.abc import Sequence
from ipaddress import ip_address
from typing import NamedTuple

from cluster.client.network.routing import canonical_host
from cluster.observe.polling.poller import Endpoint, Reply
from cluster.values.members import NodeId


class MovedMember(NamedTuple):
    name: NodeId
    listed_at: str
    responds_at: str


def reached_ip(endpoint: Endpoint[Reply], listed_ip: str) -> str | None:
    """Return the IP address at which a node responds, or None if it isn't comparable with
    `listed_ip`. A host name isn't comparable, and neither is a port that is forwarded to loopback.
    """
    host = endpoint.address.rpartition(":")[0].strip("[]")
    try:
        reached = ip_address(endpoint.connection_log.ip or canonical_host(host))
        listed = ip_address(listed_ip)
    except ValueError:
        return None
    if reached.version != listed.version or (reached.is_loopback and not listed.is_loopback):
        return None
    return str(reached)


def describe_moves(moved: Sequence[MovedMember]) -> str:
    """Return a clause that compares the addresses, with one example if several members have moved."""
    name, listed_at, responds_at = moved[0]
    if len(moved) == 1:
        return f"{name} responds at {responds_at}, but its peers try {listed_at}"
    example = f"{responds_at} instead of {listed_at}"
    return f"{len(moved)} nodes respond at addresses that their peers don't have, such as {example}"
