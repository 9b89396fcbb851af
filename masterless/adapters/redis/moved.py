"""Diagnoses Redis nodes that have restarted at new addresses.

A single node that has moved contacts its peers, which then update its address. If the peers have
moved too, no node finds another until an operator runs `CLUSTER MEET`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from cluster.observe.polling.addresses import format_address
from cluster.util.grammar import joined
from cluster.values.members import MemberState, NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.moved import MovedMember, describe_moves, reached_ip
from masterless.adapters.redis.client import RedisServer
from masterless.adapters.redis.health.data_loss import parse_key_count
from masterless.adapters.redis.reachability import RedisEndpoint

_LOST_CONTACT: Final = ("masters-isolated", "no-majority", "minority-master", "check-bus")
"""The endings of the subcodes for running nodes that don't hear from each other."""


def explain_moved_nodes(
    findings: tuple[Finding, ...],
    endpoints: Mapping[NodeId, RedisEndpoint],
    servers: Sequence[RedisServer],
) -> tuple[Finding, ...]:
    """Add the changed addresses to the first alarm that they can explain."""
    alarm = next((each for each in findings if each.subcode.endswith(_LOST_CONTACT)), None)
    if alarm is None or not (moved := _find_moved_nodes(endpoints, servers)):
        return findings
    host, _, port = moved[0].responds_at.rpartition(":")
    meet = f"run CLUSTER MEET {host.strip('[]')} {port} on the other nodes"
    step, first_step, short_step = meet, meet, "run CLUSTER MEET"
    further_steps: list[str] = []
    if _is_only_readable_node(servers):
        # CLUSTER MEET might delete the keys of a replica that hasn't been read.
        step = first_step = "run status with the current address of every node"
        short_step = "list every node's address"
    elif fuller := _replicas_with_more_keys(servers):
        first_step = short_step = f"copy the files of {joined(fuller, len(fuller))} first"
        step = f"{first_step}, because a sync deletes the keys that a master lacks"
        further_steps.append(f"then {meet}")
    other_steps = [f"if no address has changed, {each}" for each in alarm.steps[:1]]
    steps = [
        f"if the addresses have changed, {step}",
        *further_steps,
        *other_steps,
        *alarm.steps[1:],
    ]
    explained = replace(
        alarm.with_steps(steps),
        cause=f"{alarm.cause}; {describe_moves(moved)}",
        short_cause="addresses differ from the member list",
        first_step=first_step,
        short_step=short_step,
    )
    return tuple(explained if each is alarm else each for each in findings)


def _is_only_readable_node(servers: Sequence[RedisServer]) -> bool:
    return len(servers) == 1 and len(servers[0].lines) > 1


def _replicas_with_more_keys(servers: Sequence[RedisServer]) -> list[NodeId]:
    """Return the addresses of the replicas that might lose keys when they find their masters."""
    counts = {s.id: keys.count for s in servers if (keys := parse_key_count(s.info, 0)) is not None}
    replicas = (server for server in servers if server.own_entry.master)
    fuller = (r for r in replicas if counts.get(r.id, 1) > counts.get(r.own_entry.master, 0))
    return sorted(NodeId(replica.address) for replica in fuller)


def _find_moved_nodes(
    endpoints: Mapping[NodeId, RedisEndpoint], servers: Sequence[RedisServer]
) -> list[MovedMember]:
    lines = (line for server in servers for line in server.lines)
    lost = {line.id: line for line in lines if line.state is not MemberState.ALIVE}
    if _is_only_readable_node(servers):
        # A node keeps its stored address until a peer contacts it, so its peers have that one too.
        lost[servers[0].id] = servers[0].own_entry
    moved: list[MovedMember] = []
    for name, endpoint in endpoints.items():
        line = lost.get(endpoint.id)
        if line is None or endpoint.reply is None or endpoint.error is not None:
            continue
        if ip := reached_ip(endpoint, line.ip):
            listed_at = format_address(line.ip, line.port)
            responds_at = format_address(ip, endpoint.address.rpartition(":")[2])
            if responds_at != listed_at:
                moved.append(MovedMember(name, listed_at, responds_at))
    return sorted(moved)
