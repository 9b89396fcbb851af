"""Adapter for Redis Cluster and Valkey, which polls each node over its own connection.

    redis://[USER:PASSWORD@]HOST:PORT[,HOST:PORT...]

`rediss://` uses TLS and accepts the options in `TLS`. `valkey://` and `valkeys://` are equivalent,
because the servers report which product they are.

`client` polls one node, `reachability` diagnoses the nodes that can't be polled, `health` checks the
replies and `rows` converts them for display. This module determines the members and combines those
parts. The adapter never connects to the cluster bus.

A healthy cluster receives fewer than 1.5 commands per node per second, and a failover is still
timed to within half a second. Two facts allow that. The connection to a killed node closes at once,
which starts fast polling. Every node also knows the role of every other node, so one view per poll
reveals a promotion anywhere in the cluster.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from math import inf
from typing import Any, Final

from msgspec.structs import replace

from cluster.config import TimeUs
from cluster.observe.polling.addresses import parse_hosts_and_options
from cluster.observe.polling.base import PollingAdapter
from cluster.observe.polling.checks import partial_polling_findings, unidentified_seed_addresses
from cluster.observe.polling.errors import ErrorMessageTerms, PollError
from cluster.observe.polling.findings import CandidateFinding, unknown_address_finding
from cluster.observe.polling.passwords import Password
from cluster.observe.polling.poll import ELECTION_S, Poll, PolledNode
from cluster.observe.polling.poller import Peer, Schedule
from cluster.runtime import clock
from cluster.values.members import Address, NodeId
from cluster.values.observer.findings import Finding
from cluster.values.snapshot import EngineInfo, SystemTraits
from masterless.adapters.client_addresses import Announcement, NameChecker
from masterless.adapters.redis.client import (
    PASSWORD_FILE,
    PollPlan,
    RedisServer,
    build_connection_options,
    topology_fingerprint,
)
from masterless.adapters.redis.diagnoses import DIAGNOSES
from masterless.adapters.redis.failures import NOT_A_CLUSTER, RedisError, classify_error
from masterless.adapters.redis.health.checker import RedisHealthChecker
from masterless.adapters.redis.health.extensions import EXTENSION_MISSING
from masterless.adapters.redis.health.queries import UNNOTICED
from masterless.adapters.redis.health.rejections import NO_ENDPOINT
from masterless.adapters.redis.moved import explain_moved_nodes
from masterless.adapters.redis.outsiders import check_standalone_nodes, other_server_finding
from masterless.adapters.redis.reachability import (
    ReachabilityChecker,
    RedisEndpoint,
    announced_addresses,
    check_passwords,
    find_nodes_with_closed_port,
    outage_of,
    redis_error_of,
    untried_password_checks,
)
from masterless.adapters.redis.redirects import (
    SHARED_ENDPOINT,
    UNRESOLVED_STEPS,
    check_shared_endpoints,
    redirect_targets,
)
from masterless.adapters.redis.replies import PAUSE_PROBE, NodeEntry
from masterless.adapters.redis.rows import PolledNodeBuilder, product_name
from masterless.adapters.redis.settings import check_settings
from masterless.adapters.redis.skipped_checks import skipped_checks
from masterless.adapters.redis.slots import NodeReplies, Outage
from masterless.adapters.redis.versions import version_notices

PORT: Final = 6379
SURVEY_INTERVAL_S: Final = 5.0
"""Seconds between two surveys after a change. A survey requests the replication offsets of all
nodes in the same poll, so that they are comparable.
"""
SLOW_SURVEY_INTERVAL_S: Final = 20.0
"""Seconds between two surveys while nothing changes."""


class RedisAdapter(PollingAdapter[RedisServer]):
    diagnoses = DIAGNOSES
    info = EngineInfo(
        "Redis", 0, ("ring", "keys", "operations", "heard", "memory"),
        traits=SystemTraits(
            checks_quorum=True, crc16_slots=True, stage_titles=(("suspected", "PFAIL"), ("dead", "FAIL")),
            term_name="epoch", state_names=(("suspect", "PFAIL"), ("dead", "FAIL")),
            refusing_subcodes=("misconf", "oom", "noreplicas"),
        ),
    )  # fmt: skip
    terms = ErrorMessageTerms("Redis server", "redis")
    schedule = Schedule(fast_s=0.15, slow_s=0.45, refresh_s=1.35, secondaries_per_poll=20)

    def __init__(self, addresses: list[Address], connect_options: dict[str, Any]) -> None:
        password = connect_options.get("password", "")
        super().__init__(addresses, Password(password, connect_options.get(PASSWORD_FILE, "")))
        self._options = connect_options
        self._plan = PollPlan(lambda: self.poller.sampling)
        self._rows = PolledNodeBuilder()
        self._reachability = ReachabilityChecker()
        self._health = RedisHealthChecker()
        self._host_names = NameChecker(UNRESOLVED_STEPS)
        self._redirect_targets: list[Announcement] = []
        self._members: list[RedisServer] = []
        """The working primary nodes that belong to the cluster."""
        self._outsider_findings: tuple[Finding, ...] = ()
        self._member_addresses: set[Address] = set()
        """Addresses at which a member of the cluster has responded."""
        self._layouts: dict[str, object] = {}
        """The last known role and state of each member, by ID."""
        self._unresponsive: set[str] = set()
        """IDs of the nodes that don't respond to clients."""
        self._closed_ports: frozenset[str] = frozenset()
        """IDs of the responding nodes whose announced port was closed in the last survey."""
        self._outage: tuple[object, int] = None, 0
        """The subcode and the nodes of the finding that an election can end, and its start time."""
        self._surveyed_at = self._checked_at = -inf
        self._last_poll: Poll | None = None

    def connect(self, endpoint: RedisEndpoint) -> RedisServer:
        options = self._options
        if password := self._password.issue(endpoint.address):
            options = options | {"password": password}
        return RedisServer(endpoint, options, self._plan)

    def identify(self, reply: RedisServer) -> str:
        return reply.id

    def peers(self, reply: RedisServer) -> Iterator[Peer]:
        by_name = bool(self._options.get("tls"))
        for line in reply.lines:
            has_address = line.host and line.port and line.id != reply.id
            yield Peer(
                line.id, announced_addresses(line, prefer_hostname=by_name) if has_address else ()
            )

    def fingerprint(self, reply: RedisServer) -> object:
        return reply.state_fingerprint

    def classify(self, endpoint: RedisEndpoint, error: Exception) -> RedisError:
        if isinstance(error, TimeoutError) and endpoint.connection_log.accepted:
            endpoint.connected = True  # A paused node leaves the TLS handshake unanswered.
        return classify_error(
            endpoint.address, error, tls=bool(self._options.get("tls")),
            has_responded=endpoint.reply is not None, connected=endpoint.connected,
        )  # fmt: skip

    def name_of(self, endpoint: RedisEndpoint) -> NodeId:
        return self._rows.names.by_id.get(endpoint.id) or NodeId(endpoint.address)

    def describe(self, reply: RedisServer) -> PolledNode:
        return self._rows.build(reply, self._unresponsive)

    async def look(self, every_us: int) -> Poll:
        now = asyncio.get_running_loop().time()
        interval_s = SLOW_SURVEY_INTERVAL_S if self.poller.is_polling_slowly else SURVEY_INTERVAL_S
        if now - self._surveyed_at >= interval_s:
            self._plan.survey += 1
            self._surveyed_at = now
            self.poller.poll_all_primaries_next()
        self._plan.view_requested = False
        return await super().look(every_us)

    async def report(self, responded: Sequence[RedisEndpoint], every_us: int) -> Poll:
        now, poller = asyncio.get_running_loop().time(), self.poller
        if poller.changed:
            self._update_members()
        if self._surveyed_at > self._checked_at:
            self._closed_ports = await find_nodes_with_closed_port(self._members)
        self._unresponsive = {e.id for e in poller.endpoints if outage_of(e)}
        replies = {endpoint.reply for endpoint in responded}
        responding = [server for server in self._members if server in replies]
        rows = {row.name: row for row in map(self.describe, responding)}
        # While nothing changes, the checks run when every node has had its turn.
        is_current = now - self._checked_at < self.schedule.refresh_s - self.schedule.slow_s / 2
        is_current &= poller.sampling and self._checked_at >= self._surveyed_at
        if self._last_poll is None or not is_current:
            self._checked_at = now
            # A late node's previous reply applies until the poller marks its request as overdue.
            self._last_poll = self._run_health_checks(self._members, now)
        info = replace(self.info, every_us=every_us)
        poll = replace(
            self._last_poll, at=clock.now(), every_us=every_us, rows=rows, engine_info=info
        )
        return self._host_names.add_checks(poll, self._redirect_targets)

    async def close(self) -> None:
        await self._host_names.close()
        await super().close()

    def _update_members(self) -> None:
        """Determine which nodes are cluster members and which are standalone nodes, after a change.

        If a node is removed from the cluster during the inspection, it is dropped and no finding is
        reported.
        """
        endpoints = self.poller.endpoints
        working = {e: e.reply for e in endpoints if e.reply and e.reply.lines and e.error is None}
        lines = {line.id: line for s in working.values() if len(s.lines) > 1 for line in s.lines}
        addresses = {
            a for line in lines.values() for a in announced_addresses(line, prefer_hostname=False)
        }
        unlisted = {
            e: server
            for e, server in working.items()
            if lines and server.id not in lines and server.address not in addresses
        }
        self.poller.stop_polling(unlisted)
        outsiders = [
            e for e, server in unlisted.items() if not (e.listed and server.own_entry.slots)
        ]
        self._members = [server for e, server in working.items() if e not in outsiders]
        self._member_addresses.update(s.address for s in self._members if len(s.lines) > 1)
        standalone = [e for e in outsiders if e.listed and e.address not in self._member_addresses]
        self._outsider_findings = check_standalone_nodes([NodeId(e.address) for e in standalone])
        self._rows.update_members(self._members, lines.keys())
        if products := {product_name(server.info) for server in self._members if server.info}:
            self.info = replace(self.info, engine="Valkey" if products == {"valkey"} else "Redis")
        self._prioritize_changed_nodes(lines)

    def _prioritize_changed_nodes(self, lines: dict[str, NodeEntry]) -> None:
        """Move a secondary node to the front of the polling queue if its peers report that its
        state has changed.
        """
        secondaries = [e for e in self.poller.endpoints if not e.primary and e.id in lines]
        disconnected = {id_ for server in self._members for id_ in server.disconnected}
        layouts = {
            e.id: (topology_fingerprint(lines[e.id]), e.id in disconnected) for e in secondaries
        }
        for endpoint in secondaries:
            if self._layouts.get(endpoint.id, layouts[endpoint.id]) != layouts[endpoint.id]:
                endpoint.move_to_queue_front()
        self._layouts = {**layouts}

    def _run_health_checks(self, servers: Sequence[RedisServer], now_s: float) -> Poll:
        """Run the health checks, and return the results as a `Poll` that has no node rows."""
        at, endpoints = clock.now(), self.poller.endpoints
        # If a node has several endpoints, a working one represents it.
        by_name = {self.name_of(e): e for e in sorted(endpoints, key=lambda e: e.error is None)}
        failed = {name: e for name, e in by_name.items() if e.error is not None}
        diagnosis = self._reachability.diagnose(failed, servers, now_s)
        explained = {name for finding in diagnosis.findings for name in finding.nodes}
        outages: dict[str, Outage] = {
            e.id: outage
            for name, e in failed.items()
            if (outage := outage_of(e)) and name not in explained
        }
        for id_ in diagnosis.wrong_address | self._closed_ports:
            outages[id_] = "wrong-address"
        # Only the logins with the latest password can be compared with each other.
        earlier_logins = {n: e for n, e in by_name.items() if self._password.is_untried(e.address)}
        logins = {name: e for name, e in by_name.items() if name not in earlier_logins}
        names = self._rows.names.by_id
        self._redirect_targets = redirect_targets(servers, names)
        candidates = [
            *map(CandidateFinding, check_passwords(logins, self._options)),
            *check_shared_endpoints(self._redirect_targets, servers, names),
        ]
        findings, unsettled = self._health.check(
            self._health_check_inputs(servers),
            names,
            self._rows.last_masters,
            at,
            outages,
            candidates,
        )
        findings = explain_moved_nodes(findings, by_name, servers)
        undecided = self._plan.undecided = self._health.offsets.undecided
        for endpoint in endpoints:
            if endpoint.id in undecided and not endpoint.primary:
                endpoint.move_to_queue_front()
        is_probing = unsettled and any(s.info.get(PAUSE_PROBE) == "blocked" for s in servers)
        electing = self._is_failover_imminent(findings, at)
        if servers and (addresses := unidentified_seed_addresses(endpoints)):
            findings += self._check_unknown_addresses(addresses)
        findings += (*self._outsider_findings, *diagnosis.findings)
        findings += partial_polling_findings(
            endpoints, "the other nodes report only their counters"
        )
        has_suspects = any("fail?" in line.flags for s in servers for line in s.lines)
        # A secondary node has no row, so the dashboard would never learn of its recovery.
        errors = {
            name: diagnosis.errors.get(name, e.error)
            for name, e in failed.items()
            if e.primary and e.error is not None
        }
        for name, error in errors.items():
            if error.kind == "not-ready":  # The address would be a second name for the node.
                errors[name] = PollError(
                    error.kind, error.detail.replace(failed[name].address, name)
                )
        for name in self._rows.removed:
            errors[name] = PollError("other", f"{name} was removed from the cluster")
        read = {
            names[e.id]: e.reply for e in endpoints if e.id in names and e.reply and not e.error
        }
        findings += tuple(version_notices({name: server.info for name, server in read.items()}))
        findings += tuple(check_settings(read, (*findings, *self._health.unconfirmed_findings)))
        return Poll(
            at, 0, {}, {name: error.detail for name, error in errors.items()},
            findings=tuple(sorted(findings, key=lambda finding: not finding.alarm)),
            unsettled=unsettled or diagnosis.pending or has_suspects or electing,
            electing=electing,
            measuring=is_probing or bool(undecided),
            skipped_checks=(
                *skipped_checks(read, findings),
                *self._health.skipped_checks,
                *untried_password_checks(earlier_logins, self._options),
            ),
            evidence=self._health.evidence, pending=self._health.unconfirmed_findings if servers else (),
            failures={name: error.kind for name, error in errors.items()},
        )  # fmt: skip

    def _check_unknown_addresses(self, addresses: list[Address]) -> tuple[Finding, ...]:
        """Report addresses that the user listed but that don't belong to any cluster member.

        If a different kind of server responds at such an address, the finding identifies that
        server.
        """
        others = {
            e.address: other_server_finding(error.summary)
            for e in self.poller.endpoints
            if e.address in addresses and (error := redis_error_of(e)) and error.subcode in NOT_A_CLUSTER
        }  # fmt: skip
        silent = [address for address in addresses if address not in others]
        missing = [unknown_address_finding(self.terms.server, silent)] if silent else []
        return (*missing, *others.values())

    def _health_check_inputs(self, servers: Sequence[RedisServer]) -> list[NodeReplies]:
        """Return the node replies that the health checks use as input.

        A secondary node has no cluster view of its own, so its entry uses the view of another node.
        """
        replies = [
            NodeReplies(
                s.id, s.lines, s.info, s.offsets, info_at=s.info_read_at, unanswered=s.unanswered
            )
            for s in servers
        ]
        secondaries = [
            e.reply for e in self.poller.endpoints if e.reply and not e.reply.lines and not e.error
        ]
        if replies and secondaries:
            source = max(replies, key=lambda reply: (not reply.is_cluster_down, len(reply.known)))
            lines = {line.id: line for line in source.known}
            state = {"cluster_state": source.info.get("cluster_state", "ok")}
            replies += [
                NodeReplies(
                    s.id, source.known, s.info | state, borrowed=lines[s.id], info_at=s.info_read_at
                )
                for s in secondaries
                if s.id in lines
            ]
        return replies

    def _is_failover_imminent(self, findings: tuple[Finding, ...], now: TimeUs) -> bool:
        """Return whether a failover may be imminent, so that a one-shot command can wait for it."""
        refused = (
            (f.subcode.removesuffix(UNNOTICED), f.nodes)
            for f in findings
            if f.code == "queries-refused"
            and f.nodes
            and not f.must_start
            and f.subcode not in (NO_ENDPOINT, SHARED_ENDPOINT, EXTENSION_MISSING)
        )
        outage = next(refused, None)
        if outage != self._outage[0]:
            self._outage = outage, now
        return outage is not None and now - self._outage[1] < ELECTION_S * 1e6

    @property
    def failure(self) -> PollError | None:
        """The failure of the first listed node, if no node can be polled."""
        error = super().failure
        if error is not None and error.kind == "timeout":
            # Scripts expect the reason code `no-answer` here, not `hangs`.
            return PollError("other", error.detail)
        return error if isinstance(error, RedisError) else None


def open_engine(scheme: str, location: str, _on_fact: object) -> RedisAdapter:
    """Create an adapter for [USER:PASSWORD@]HOST:PORT,...[?OPTION=...]. Raises ValueError."""
    base, separator, query = location.partition("?")
    user, _, hosts = base.rpartition("@")
    addresses, options = parse_hosts_and_options(hosts + separator + query, PORT)
    return RedisAdapter(
        addresses, build_connection_options(user, options, tls=scheme in ("rediss", "valkeys"))
    )
