"""Diagnoses the Redis nodes that this machine can't poll.

Such a node hasn't necessarily failed. Its announced address might be valid only inside the cluster's
network, as in containers, or it might use a different password.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from cluster.client.network.connections import connects_without_remapping, open_streams
from cluster.observe.polling.addresses import format_address
from cluster.observe.polling.checks import unreachable_members_finding
from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.errors import PollError
from cluster.observe.polling.poller import Endpoint
from cluster.util.grammar import joined, with_verb
from cluster.values.members import Address, MemberState, NodeId
from cluster.values.observer.findings import OUT_OF_REACH, Finding
from cluster.values.observer.observed import SkippedCheck
from masterless.adapters.redis.client import RedisServer
from masterless.adapters.redis.failures import OUTAGES, RedisError
from masterless.adapters.redis.health.advice import rejected_queries_finding
from masterless.adapters.redis.replies import NodeEntry, acknowledged_offset, int_or_zero
from masterless.adapters.redis.slots import Outage

HEARD_S: Final = 3.0
"""A node that refuses connections counts as down once no peer has heard from it for this many
seconds.
"""
LATE_S: Final = 0.5
"""Maximum delay, in seconds, with which the peers' last contact with a node is reported."""
PROBE_TIMEOUT_S: Final = 0.25
"""Timeout for connecting to an announced address that is not polled."""

RedisEndpoint = Endpoint[RedisServer]


def redis_error_of(endpoint: RedisEndpoint) -> RedisError | None:
    """Return an endpoint's error if it is a `RedisError`, and otherwise None."""
    return endpoint.error if isinstance(endpoint.error, RedisError) else None


def is_login_rejection(error: RedisError) -> bool:
    """Return whether a node is serving, but rejects the adapter's credentials or certificate."""
    return error.kind == "auth" or error.subcode in (
        "certificate", "client-certificate-required", "client-certificate-rejected",
    )  # fmt: skip


def outage_of(endpoint: RedisEndpoint) -> Outage | None:
    """Return the kind of outage that a member's clients experience.

    Return None if the node responds, or if it rejects only this client's credentials.
    """
    error = redis_error_of(endpoint)
    if error is None or not endpoint.id or is_login_rejection(error):
        return None
    if error.kind == "refused":
        return "refused"
    if error.subcode == "closed-in-handshake":
        return "drops"
    if not endpoint.connected or error.subcode == "route-blocked":
        return None
    return OUTAGES.get(error.subcode, "lost" if endpoint.reply else None)


class ReachabilityReport(NamedTuple):
    """The conclusions about the nodes that have never accepted a connection or a login."""

    findings: tuple[Finding, ...] = ()
    pending: bool = False
    """Whether a conclusion needs more polls."""
    wrong_address: frozenset[str] = frozenset()
    """IDs of the nodes that other clients can't reach either."""
    errors: Mapping[NodeId, PollError] = {}
    """The errors to display instead of the original ones."""


class ReachabilityChecker:
    """Distinguishes failed nodes from nodes that only this machine can't reach."""

    def __init__(self) -> None:
        self._first_failures: dict[RedisEndpoint, tuple[float, int]] = {}
        """The time of each node's first failure, and of its last contact with a peer until then."""

    def diagnose(
        self, failed: Mapping[NodeId, RedisEndpoint], servers: Sequence[RedisServer], now_s: float
    ) -> ReachabilityReport:
        """Diagnose the nodes that can't be polled but are still in contact with their peers.

        A node that refuses connections is considered to have failed, unless its peers have heard
        from it since the first failed poll.
        """
        if not failed:
            self._first_failures.clear()
            return ReachabilityReport()
        alive = (line for s in servers for line in s.lines if line.state is MemberState.ALIVE)
        latest = {line.id: line for line in sorted(alive, key=lambda line: line.last_pong_us)}
        is_translated = any(_is_unannounced_address(s.address, s.own_entry) for s in servers)
        findings: list[Finding] = []
        errors: dict[NodeId, PollError] = {}
        wrong_address: dict[NodeId, str] = {}
        pending = False
        for name, endpoint in failed.items():
            line, error = latest.get(endpoint.id), redis_error_of(endpoint)
            if line is None or error is None:
                continue
            if is_login_rejection(error):
                findings.append(_login_rejected_finding(name, endpoint.address, error))
            # One late reply doesn't prove that a node hangs, because either host might be busy.
            pending |= outage_of(endpoint) == "hung"
            is_reached = outage_of(endpoint) == "drops" and not is_translated
            if error.subcode == "route-blocked":
                errors[name] = error
                continue
            if endpoint.listed or endpoint.connected or is_reached:
                continue
            failed_at, heard_at = self._first_failures.get(endpoint, (now_s, 0))
            heard_at = line.last_pong_us if now_s - failed_at < LATE_S else heard_at
            self._first_failures[endpoint] = failed_at, heard_at
            is_running, is_refused = line.last_pong_us > heard_at, error.kind == "refused"
            if not connects_without_remapping():
                # A master notices at once that the process of its replica has exited.
                masters = (server for server in servers if server.id == line.master)
                is_running |= any(acknowledged_offset(m.info, line) is not None for m in masters)
            is_closed = is_refused and _refuses_other_clients(line, servers)
            if is_closed and is_running:
                wrong_address[name] = line.id
                errors[name] = PollError(
                    "unreachable", f"nothing is listening at {endpoint.address}"
                )
            elif not is_closed and (is_translated or is_running or not is_refused):
                errors[name] = PollError(
                    "unreachable", f"{endpoint.address} is unreachable from here"
                )
            else:
                pending |= now_s - failed_at < HEARD_S
        if unreachable := sorted(errors.keys() - wrong_address.keys()):
            findings.insert(0, unreachable_members_finding(unreachable))
        return ReachabilityReport(
            tuple(findings), pending, frozenset(wrong_address.values()), errors
        )


def _login_rejected_finding(name: NodeId, address: Address, error: RedisError) -> Finding:
    return Finding(
        OUT_OF_REACH, error.summary.replace(address, name), "peers report it as alive", (name,),
        alarm=False, subcode="login-rejected",
    )  # fmt: skip


async def find_nodes_with_closed_port(servers: Sequence[RedisServer]) -> frozenset[str]:
    """Return the IDs of the responding nodes that don't listen at the address that they announce."""
    lines = {
        line.id: line
        for server in servers
        for line in server.lines
        if line.id != server.id and line.port and line.ip
    }
    announced = {
        s.id: announced_addresses(lines[s.id], prefer_hostname=False)[0]
        for s in servers
        if s.id in lines and _is_unannounced_address(s.address, lines[s.id])
        and _refuses_other_clients(lines[s.id], servers)
    }  # fmt: skip
    refused = await asyncio.gather(*map(_refuses_connections, announced.values()))
    return frozenset(id_ for id_, is_refused in zip(announced, refused, strict=True) if is_refused)


def check_passwords(
    endpoints: Mapping[NodeId, RedisEndpoint], options: Mapping[str, Any]
) -> tuple[Finding, ...]:
    """Report nodes whose password setting differs from that of most nodes. This is a problem
    because clients use the same password for every node.
    """
    if "username" in options:  # Other clients may use a different user.
        return ()
    has_password = "password" in options
    unprotected, protected, rejecting = list[NodeId](), list[NodeId](), list[NodeId]()
    for name, endpoint in endpoints.items():
        error = redis_error_of(endpoint)
        subcode = error.subcode if error is not None and endpoint.id else None
        if endpoint.reply is not None and error is None:
            is_protected = has_password and not endpoint.reply.needs_no_password
            (protected if is_protected else unprotected).append(name)
        elif subcode == "password-required":
            protected.append(name)
        elif has_password and subcode == "wrong-password":
            rejecting.append(name)
    step = "give all nodes the same requirepass and masterauth"
    if rejecting and protected:
        nodes = tuple(sorted(rejecting))
        impact = f"{with_verb(nodes, 'rejects', 'reject')} clients with this password"
        retry = "run masterless again, because it doesn't repeat a rejected login"
        finding = rejected_queries_finding(
            "password-differs", "the other nodes accept it", steps=[step, retry]
        )
        return (replace(finding, impact=impact, nodes=nodes),)
    if not (unprotected and protected):
        return ()
    minority = sorted(unprotected if len(unprotected) < len(protected) else protected)
    one = len(minority) == 1
    impact = f"Clients without a password are rejected by {joined(minority)}"
    short, others = f"{'it requires' if one else 'they require'} one", "unlike the other nodes"
    subcode = "password-required"
    if minority[0] in unprotected:
        impact = f"Clients with a password are rejected by {joined(minority)}"
        short = f"{'it has' if one else 'they have'} none"
        others = "but the other nodes require one"
        subcode = "password-not-set"
    finding = rejected_queries_finding(subcode, f"{short}, {others}", short, [step])
    return (replace(finding, impact=impact, nodes=tuple(minority)),)


def untried_password_checks(
    endpoints: Mapping[NodeId, RedisEndpoint], options: Mapping[str, Any]
) -> tuple[SkippedCheck, ...]:
    """Report the working nodes among `endpoints`, which were logged in with an earlier password. A
    connection outlives a change of the password, so these nodes might now require either password.
    """
    names = sorted(name for name, e in endpoints.items() if e.reply and e.error is None)
    if not names or "username" in options:
        return ()
    reason = "the open connections use the old password; restart masterless to log in again"
    return (SkippedCheck("the new password", reason, tuple(names), is_lasting=True),)


def announced_addresses(node: NodeEntry, *, prefer_hostname: bool) -> tuple[Address, ...]:
    """Return the addresses that a node announces, in the order in which to try them.

    The IP address normally comes first, because the host name might not resolve here. With `prefer_hostname`,
    the host name comes first, because a TLS certificate is issued for that name.
    """
    if node.host == node.ip and ":" not in node.ip:
        return (Address(f"{node.ip}:{node.port}"),)
    hosts = [node.host, node.ip] if prefer_hostname else [node.ip, node.host]
    distinct = dict.fromkeys(filter(None, hosts)) or [""]
    return tuple(format_address(host, node.port) for host in distinct)


def _is_unannounced_address(address: Address, node: NodeEntry) -> bool:
    """Return whether a node is polled at a different address than it announces."""
    host, _, port = address.rpartition(":")
    has_other_ip = host[:1].isdigit() and node.ip[:1].isdigit() and host != node.ip
    return bool(node.port) and (has_other_ip or int_or_zero(port) != node.port)


def _refuses_other_clients(node: NodeEntry, servers: Sequence[RedisServer]) -> bool:
    """Return whether a node that refuses this client's connections also refuses other clients.

    That is the case if its replicas can't reach it either, or if other nodes on its host respond at
    their announced addresses.
    """
    return any(
        server.info.get("master_link_status") == "down"
        if server.own_entry.master == node.id
        else server.own_entry.ip == node.ip
        and connects_without_remapping()
        and not _is_unannounced_address(server.address, server.own_entry)
        for server in servers
        if server.id != node.id
    )


async def _refuses_connections(address: Address) -> bool:
    """Return whether an address refuses connections."""
    host, _, port = address.rpartition(":")
    try:
        async with asyncio.timeout(PROBE_TIMEOUT_S):
            _, writer = await open_streams(host, int(port))
    except OSError as error:
        return isinstance(error, ConnectionRefusedError)
    writer.close()
    return False


DIAGNOSES: Final = (
    Diagnosis("out-of-reach", ("login-rejected",), "none", "A node rejects the inspector's login."),
    Diagnosis(
        "queries-refused",
        ("password-required",),
        "affected",
        "Only some nodes require a password.",
    ),
    Diagnosis(
        "queries-refused",
        ("password-not-set",),
        "affected",
        "Some nodes have no password, although other nodes require one.",
    ),
    Diagnosis(
        "queries-refused",
        ("password-differs",),
        "affected",
        "Some nodes reject the password that the other nodes accept.",
    ),
)
