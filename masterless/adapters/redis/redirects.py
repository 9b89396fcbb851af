"""Checks the addresses to which Redis nodes redirect their clients.

Each node chooses between IP addresses and host names with its own `cluster-preferred-endpoint-type`,
and `CLUSTER SHARDS` shows the result.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.findings import CandidateFinding
from cluster.util.grammar import joined
from cluster.values.members import MemberState, NodeId
from masterless.adapters.client_addresses import (
    SHARED_ADDRESS,
    UNRESOLVED,
    Announcement,
    ClientAddress,
    check_shared_addresses,
)
from masterless.adapters.redis.client import RedisServer
from masterless.adapters.redis.replies import NodeEntry, ReplicationOffset
from masterless.adapters.redis.slots import LASTS_US

SHARED_ENDPOINT: Final = "shared-endpoint"
UNRESOLVED_STEPS: Final = (
    "correct cluster-announce-hostname",
    "alternatively, set cluster-preferred-endpoint-type to ip on all nodes",
)
_SHARED_STEPS: Final = (
    "give each node its own cluster-announce-hostname, cluster-announce-ip or cluster-announce-port",
)


def redirect_targets(
    servers: Sequence[RedisServer], names: Mapping[str, NodeId]
) -> list[Announcement]:
    """Return each address to which any node sends the clients of a live member."""
    targets: set[tuple[str, ClientAddress]] = set()
    for server in servers:
        for line in server.lines:
            host = _redirect_host(line, server.offsets.get(line.id))
            if host and line.port and line.state is MemberState.ALIVE and line.id in names:
                targets.add((line.id, ClientAddress(host, line.port)))
    reached = {(server.id, server.address) for server in servers}
    return [
        Announcement(names[id_], (address,), is_reached=(id_, address.text) in reached)
        for id_, address in sorted(targets)
    ]


def _redirect_host(line: NodeEntry, shard_entry: ReplicationOffset | None) -> str:
    """Return the host in one node's redirects to a member, or an empty string if it is unknown."""
    if shard_entry is None or shard_entry.endpoint is None:
        return line.ip if line.host == line.ip else ""
    # The address can have changed since the shards were read.
    return shard_entry.endpoint if shard_entry.endpoint in (line.ip, line.host) else ""


def check_shared_endpoints(
    targets: Sequence[Announcement], servers: Sequence[RedisServer], names: Mapping[str, NodeId]
) -> Iterator[CandidateFinding]:
    """Report nodes with the same address. Redirects between two such masters can't work anywhere.

    A new node at the address of a dead one shares that address until its peers notice the failure.
    """
    for finding in check_shared_addresses(targets, _SHARED_STEPS):
        owners = {names.get(line.id) for s in servers for line in s.lines if line.slots}
        if len(owners.intersection(finding.nodes)) > 1:
            finding = replace(
                finding,
                code="queries-refused",
                impact=f"Redirects to {joined(finding.nodes)} reach the wrong node",
                alarm=True,
                subcode=SHARED_ENDPOINT,
            )
        has_all_read = {names.get(server.id) for server in servers}.issuperset(finding.nodes)
        yield CandidateFinding(finding, 0 if has_all_read else LASTS_US)


DIAGNOSES: Final = (
    Diagnosis(
        "queries-refused",
        ("shared-endpoint",),
        "affected",
        "Several masters announce the same address, so redirects reach the wrong one.",
    ),
    SHARED_ADDRESS,
    UNRESOLVED,
)
