"""Adapter for CouchDB 3, which polls the HTTP API of each node.

    couchdb://USER@HOST:PORT[,HOST:PORT...]

`couchdbs://` uses TLS and accepts the options `cacert`, `cert` and `key`. The option `database`
limits the displayed rings to one database. The checks always cover all databases.

Members are Erlang node names, and CouchDB doesn't report their HTTP addresses. The adapter tries the
host in a member's name, with the port of the node that listed the member.

The adapter reads only the latest change of each copy, so it doesn't find damage elsewhere in a shard
file. After a failed read, CouchDB reopens a truncated file at its last intact commit, so a later
`status` finds the loss only if another copy differs. The finding for a full disk remains until the
next write to that copy, or until `POST /DB/_compact`.

The message rates are lower bounds, and connections with TLS have no rates.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from cluster.config import TimeUs
from cluster.observe.polling.addresses import ConnectOptions, format_address, parse_connect_options
from cluster.observe.polling.base import PollingAdapter
from cluster.observe.polling.checks import SETTLE_US, check_versions, unidentified_seed_addresses
from cluster.observe.polling.errors import PollError
from cluster.observe.polling.findings import CandidateFinding, unknown_address_finding
from cluster.observe.polling.grouping import sort_nodes
from cluster.observe.polling.passwords import Password
from cluster.observe.polling.poll import DetailRow, Poll, PolledNode, PolledState
from cluster.observe.polling.poller import Endpoint, Peer, Schedule
from cluster.runtime import clock
from cluster.util.grammar import joined
from cluster.values.members import Address, MemberState, NodeId, natural_sort_key
from cluster.values.observer.evidence import Evidence
from cluster.values.observer.observed import SkippedCheck
from cluster.values.snapshot import EngineInfo, SystemTraits
from masterless.adapters.couchdb.advice import choose_repair_step, replace_repair_advice
from masterless.adapters.couchdb.client import (
    ALLOWED,
    REQUEST_TIMEOUT_S,
    RESPONSE_BYTES_MAX,
    TERMS,
    CouchClient,
)
from masterless.adapters.couchdb.cluster_state import ClusterState
from masterless.adapters.couchdb.copies import ReplicaTracker
from masterless.adapters.couchdb.copy_reader import ReplicaReader
from masterless.adapters.couchdb.diagnoses import DIAGNOSES
from masterless.adapters.couchdb.evidence import (
    RELEASES,
    check_sampled_copies,
    collect_health_evidence,
    find_skipped_checks,
)
from masterless.adapters.couchdb.health import check_cluster
from masterless.adapters.couchdb.instability import InstabilityMonitor
from masterless.adapters.couchdb.lost_documents import LostDocumentTracker
from masterless.adapters.couchdb.phrases import first_few_databases
from masterless.adapters.couchdb.recovery import CatchUpProgress, RecoveryMonitor
from masterless.adapters.couchdb.replies import NodeReply
from masterless.adapters.couchdb.shard_maps import database_sort_key
from masterless.adapters.http import HttpClient
from masterless.adapters.moved import MovedMember, reached_ip

PORT: Final = 5984
TLS_PORT: Final = 6984
FIRST_ROUND_WAIT_S: Final = 1.0
"""Seconds that a poll waits for the first comparison of copies."""
ROUND_WAIT_S: Final = 0.05
FORMER_MEMBERS_MAX: Final = 1_000
STARTUP_US: Final = 5_000_000
"""Time after the first poll during which an unfinished first comparison isn't reported."""
DATABASES_LISTED: Final = 10
"""Maximum number of databases that the error about an unknown database lists."""


class CouchAdapter(PollingAdapter[NodeReply]):
    diagnoses = DIAGNOSES
    info = EngineInfo(
        "CouchDB", 0, ("memory", "uptime"), suspects=False, message_unit="packets",
        traits=SystemTraits(
            fixed_owners=True, complete_findings=True, checks_quorum=True, document_ids=True,
            internal_prefixes=("_",), polls_cause_traffic=True,
            empty_subcodes=DIAGNOSES.subcodes_with("empty"),
            recovering_subcodes=DIAGNOSES.subcodes_with("recovering"),
            split_subcodes=DIAGNOSES.subcodes_with("split"),
        ),
    )  # fmt: skip
    schedule = Schedule(
        fast_s=0.5,
        slow_s=1.0,
        patience_s=0.45,
        overdue_s=REQUEST_TIMEOUT_S,
        timeout_s=REQUEST_TIMEOUT_S,
    )

    def __init__(self, options: ConnectOptions, database: str = "") -> None:
        super().__init__(options.addresses, Password(options.password, options.password_file))
        self.terms = TERMS._replace(tls=options.tls is not None)
        login = (options.user, options.password) if options.user and options.password else None
        self._http = HttpClient(TERMS, ALLOWED, options.tls, login, RESPONSE_BYTES_MAX)
        self._database = database
        self.copies = ReplicaTracker()
        self._losses = LostDocumentTracker()
        self._copy_reader = ReplicaReader(self._http, self.copies, self._losses)
        self._recovery = RecoveryMonitor(self.copies)
        self._instability = InstabilityMonitor()
        self._state: ClusterState | None = None
        self._seen: dict[NodeId, None] = {}
        """The current and former members, in the order in which they were first listed."""
        self._differing: list[str] = []
        self._catch_ups: list[CatchUpProgress] = []
        self._first_poll_at = 0
        self._has_found_database = not database
        self._unknown_database: PollError | None = None

    def connect(self, endpoint: Endpoint[NodeReply]) -> CouchClient:
        self._http.use_password(endpoint.address, self._password.issue(endpoint.address))
        return CouchClient(endpoint, self._http)

    def identify(self, reply: NodeReply) -> str:
        return reply.name

    def peers(self, reply: NodeReply) -> Iterator[Peer]:
        port = reply.address.rpartition(":")[2]
        for name in sorted(reply.membership.cluster_nodes):
            host = name.partition("@")[2]
            if re.fullmatch(r"[\w.-]+|[\da-fA-F:]+", host):
                yield Peer(name, (format_address(host, port),))

    def fingerprint(self, reply: NodeReply) -> object:
        members = reply.membership.cluster_nodes
        return reply.name, members, members & reply.membership.all_nodes, reply.status

    def describe(self, reply: NodeReply) -> PolledNode:
        members, connected = reply.membership.cluster_nodes, reply.membership.all_nodes
        current = self._state.members if self._state else members
        opinions = {
            name: PolledState(MemberState.LEFT) for name in self._seen if name not in current
        }
        addresses = {e.id: e.address for e in self.poller.endpoints}
        for name in sorted(members, key=natural_sort_key):
            opinions[name] = PolledState(
                MemberState.ALIVE if name in connected else MemberState.DEAD,
                addresses.get(name) or Address(name.partition("@")[2]),
            )
        return PolledNode(
            reply.name,
            opinions,
            reply.address,
            f"CouchDB {reply.version}",
            reply.started_at,
            resident_bytes=reply.stats.memory_bytes,
            version=reply.version,
            extras=tuple(_node_detail_rows(reply)),
            rings=reply.maps.ring_layouts(current, self._database) if reply.maps.complete else {},
            traffic={peer: sent for peer, sent in reply.traffic.items() if peer in members},
            traffic_at=reply.stats_at,
        )

    def check(
        self,
        replies: Mapping[NodeId, NodeReply],
        errors: Mapping[NodeId, PollError],  # noqa: ARG002
    ) -> Iterator[CandidateFinding]:
        if self._state is None:
            return
        yield from map(CandidateFinding, self._losses.check())
        yield from map(CandidateFinding, self._instability.check(self._state, clock.now()))
        yield from check_cluster(self._state, self._differing, self._catch_ups, self.copies.faults)
        yield from self._check_unresponsive_seeds(self._state)
        yield from check_versions({name: f"CouchDB {r.version}" for name, r in replies.items()})
        yield from map(
            CandidateFinding, RELEASES.check_untested(r.version for r in replies.values())
        )
        yield from map(CandidateFinding, check_sampled_copies(self.copies))

    def _check_unresponsive_seeds(self, state: ClusterState) -> Iterator[CandidateFinding]:
        """Report listed addresses that don't respond, unless the members that are down explain them.
        Any member that hasn't responded can have such an address, because CouchDB reports none.
        """
        addresses = unidentified_seed_addresses(self.poller.endpoints)
        unplaced = state.members - {e.id for e in self.poller.endpoints if e.listed or e.reply}
        if len(addresses) > len(unplaced.intersection(state.down)):
            finding = unknown_address_finding(self.terms.server, addresses)
            if unplaced:
                cause = f"{joined(sort_nodes(unplaced))} might listen there"
                finding = replace(
                    finding, cause=cause, next_step="check the process and the address"
                )
            yield CandidateFinding(finding, SETTLE_US)

    def evidence(
        self, replies: Mapping[NodeId, NodeReply], errors: Mapping[NodeId, PollError]
    ) -> Evidence | None:
        del replies, errors
        state = self._state
        return (
            collect_health_evidence(
                state, self._catch_ups, self.copies.faults, self.copies.undecided_nodes
            )
            if state
            else None
        )

    async def report(self, responded: Sequence[Endpoint[NodeReply]], every_us: int) -> Poll:
        state = self._state = self._build_cluster_state()
        self._first_poll_at = self._first_poll_at or clock.now()
        is_starting = any(
            e.has_pending_request and not (e.reply or e.error) for e in self.poller.endpoints
        )
        if state is None:
            poll = await super().report(responded, every_us)
            return replace(poll, unsettled=is_starting, measuring=is_starting)
        self._track_member_and_map_changes(state)
        self._instability.update(state, clock.now())
        self._losses.forget_old_entries(state.maps, clock.now())
        is_loading = not all(reply.maps.complete for reply in state.replies.values())
        self._unknown_database = None if is_loading else self._missing_database_error(state)
        if self._unknown_database is not None:
            return Poll(clock.now(), every_us, {}, unsettled=is_starting)
        if self.copies.rounds or not (is_starting or is_loading):
            self._recovery.start_catch_up_checks(state, clock.now())
            wait_s = ROUND_WAIT_S if self.copies.rounds else FIRST_ROUND_WAIT_S
            await self._copy_reader.read_shards_if_due(state, wait_s)
        self._recovery.start_catch_up_checks(state, clock.now())  # The round can have found a lag.
        self._catch_ups = self._recovery.measure_catch_ups(state, clock.now())
        poll = await super().report([e for e in responded if e in self.poller.endpoints], every_us)
        measuring = is_starting or is_loading or self.copies.is_first_result_pending
        former = (n for n in self._seen if n not in state.members and n not in state.outsiders)
        step = choose_repair_step(state, poll.findings, self._catch_ups, self.copies.faults)
        stages = self._recovery.recovery_stages(state, self._catch_ups)
        stages = self._losses.without_false_recovery(stages)
        has_alarm = any(finding.alarm for finding in poll.findings)
        return replace(
            poll,
            silent={name: f"{name} was removed from the cluster" for name in former} | poll.silent,
            findings=tuple(replace_repair_advice(poll.findings, step)),
            unsettled=poll.unsettled or measuring,
            measuring=measuring,
            # A node that is only briefly unresponsive needs no operator.
            recovery=tuple(stage for stage in stages if has_alarm or stage.state != "manual"),
            skipped_checks=(*self._skipped_checks(state, poll.at), *find_skipped_checks(state)),
        )

    @property
    def failure(self) -> PollError | None:
        return super().failure or self._unknown_database

    def _missing_database_error(self, state: ClusterState) -> PollError | None:
        """Return an error if no poll has found the database that the address specifies."""
        all_maps = (reply.maps.by_database for reply in state.replies.values())
        self._has_found_database |= any(self._database in maps for maps in all_maps)
        if self._has_found_database:
            return None
        names = first_few_databases(state.maps.by_database)
        listed = ", ".join(names[:DATABASES_LISTED]) + ", ..." * (len(names) > DATABASES_LISTED)
        choices = f"Choose from: {listed}" if names else "The cluster has no databases"
        return PollError("bad-option", f"no database is named {self._database}. {choices}")

    def _build_cluster_state(self) -> ClusterState | None:
        """Combine the latest replies, and stop polling discovered nodes that were removed."""
        endpoints = self.poller.endpoints
        replies, errors = self.latest_results()
        if not replies:
            return None
        state = ClusterState(replies, errors, _nodes_at_other_addresses(endpoints))
        removed = [
            e for e in endpoints
            if not e.listed and e.id in state.outsiders and e.id not in state.replies
        ]  # fmt: skip
        if not removed:
            return state
        self.poller.stop_polling(removed)
        return self._build_cluster_state()

    def _track_member_and_map_changes(self, state: ClusterState) -> None:
        self._seen = dict.fromkeys([*self._seen, *sorted(state.members)][-FORMER_MEMBERS_MAX:])
        lasting = [name for name in self._differing if name in state.databases_with_differing_maps]
        self._differing = lasting + sorted(
            state.databases_with_differing_maps.difference(lasting), key=database_sort_key
        )

    def _skipped_checks(self, state: ClusterState, now: TimeUs) -> Iterator[SkippedCheck]:
        unread: dict[str, list[NodeId]] = {}
        pending = {
            e.id
            for e in self.poller.endpoints
            if e.has_pending_request and (e.connected or not e.error)
        }
        known = {e.id for e in self.poller.endpoints if e.reply}
        running = (state.members & state.connected) - state.hung
        for name in sorted(running - state.replies.keys(), key=natural_sort_key):
            error = state.errors.get(name)
            if error is not None and (name in known or error.kind in ("auth", "tls", "not-ready")):
                reason = error.detail
            elif name in pending:
                reason = "the first poll has not finished"
            else:
                advice = "add the address to the list, or check the node's log"
                reason = f"no known HTTP address responds; {advice}"
            unread.setdefault(reason, []).append(name)
        for reason, names in unread.items():
            errors = (state.errors.get(name) for name in names)
            is_lasting = all(error is not None and error.kind == "auth" for error in errors)
            yield SkippedCheck("the members and shards", reason, tuple(names), is_lasting)
        if loading := tuple(n for n, reply in state.replies.items() if not reply.maps.complete):
            yield SkippedCheck("all shard maps", "they are still being read", loading)
        elif self._database and self._database not in state.maps.by_database:
            yield SkippedCheck(f"database {self._database}", "it doesn't exist", is_lasting=True)
        failures = self._copy_reader.failures
        if failed := tuple(name for name in state.replies if name in failures):
            yield SkippedCheck("all shard copies", failures[failed[0]], failed)
        is_late = now - self._first_poll_at >= STARTUP_US
        if is_late and not self.copies.rounds and not loading and not unread:
            yield SkippedCheck("the shard copies", "they are still being read")

    async def close(self) -> None:
        await self._copy_reader.close()
        await super().close()
        await self._http.close()


def _nodes_at_other_addresses(endpoints: Sequence[Endpoint[NodeReply]]) -> Iterator[MovedMember]:
    """Yield the nodes that respond at another IP address than the one in their Erlang name."""
    for endpoint in endpoints:
        if endpoint.reply is None or endpoint.error is not None:
            continue
        listed_ip = endpoint.reply.name.partition("@")[2]
        ip = reached_ip(endpoint, listed_ip)
        if ip is not None and ip != listed_ip:
            yield MovedMember(endpoint.reply.name, listed_ip, ip)


def _node_detail_rows(reply: NodeReply) -> Iterator[DetailRow]:
    if reply.status != "ok":
        yield "/_up", reply.status
    yield "shard copies", f"{reply.maps.copy_counts.get(reply.name, 0):,}"
    yield "shard maps", f"{len(reply.maps.by_database):,}"
    yield "run queue", f"{reply.stats.run_queue:,}"
    yield "processes", f"{reply.stats.process_count:,}"
    yield "version", reply.version


def open_engine(scheme: str, location: str, _on_fact: object) -> CouchAdapter:
    """Create an adapter for [USER@]HOST:PORT,...[?OPTION=...]. Raises ValueError or EngineError."""
    tls = scheme == "couchdbs"
    port = TLS_PORT if tls else PORT
    options = parse_connect_options(
        scheme, location, port, "COUCHDB", tls=tls, extra_options=("database",)
    )
    # The query's decoder turns "+" into a space, and only "+" is valid in a database name.
    return CouchAdapter(options, options.extra.get("database", "").replace(" ", "+"))
