"""Adapter for etcd 3, which polls the JSON gateway on each member's client port.

    etcd://[USER@]HOST:PORT[,HOST:PORT...]

`etcds://` uses TLS and accepts the options `cacert`, `cert` and `key`, as etcdctl does.

Each poll requests every member's status: its leader, term, log index, database size and alarms.
Once per second, and in every poll while there is a problem, the adapter also requests the member
list and the metrics, which show the member's connected peers. It also times a linearizable read
that returns no value.

Every member stores all keys, so there is no ring. The adapter reports one partition that the leader
owns, so that a leader change appears as a promotion.

A starting member looks paused until it reaches its peers. If they reject its certificate, only the
logs show that. The adapter can't compare `--heartbeat-interval` and `--election-timeout`. Measuring
a disk's latency needs writes, so an idle member keeps its last result.
"""

from __future__ import annotations

import asyncio
import shlex
from collections.abc import Iterable, Iterator, Mapping, Sequence
from importlib import import_module
from typing import Final
from urllib.parse import parse_qsl, urlsplit

from msgspec.structs import replace

from cluster.config import TimeUs
from cluster.observe.polling.addresses import TLS_OPTIONS, parse_connect_options
from cluster.observe.polling.base import PollingAdapter
from cluster.observe.polling.checks import (
    SETTLE_US,
    unidentified_seed_addresses,
    unreachable_members_finding,
)
from cluster.observe.polling.errors import PollError
from cluster.observe.polling.grouping import group_pairs
from cluster.observe.polling.passwords import Password
from cluster.observe.polling.poll import DetailRow, Poll, PolledNode, PolledState
from cluster.observe.polling.poller import LOOPBACK, Endpoint, Peer, Schedule
from cluster.observe.view.hang_step import CHECK_HUNG_SERVER
from cluster.runtime import clock
from cluster.runtime.tasks import cancel_and_wait
from cluster.util.quantities import duration, format_bytes
from cluster.values.members import NOBODY, Address, MemberState, NodeId
from cluster.values.observer.findings import Finding
from cluster.values.observer.observed import SkippedCheck
from cluster.values.snapshot import EngineInfo, FollowedMaster, RingTable, SystemTraits
from masterless.adapters.client_addresses import NameChecker
from masterless.adapters.etcd.client import (
    FIRST_REQUEST_TIMEOUT_S,
    REQUEST_TIMEOUT_S,
    SLOW_S,
    TERMS,
    EtcdError,
    EtcdMember,
    EtcdSession,
    learner_error,
)
from masterless.adapters.etcd.client_urls import (
    CLIENT_URL_STEPS,
    advertised_addresses,
    check_client_urls,
)
from masterless.adapters.etcd.diagnoses import DIAGNOSES
from masterless.adapters.etcd.health.availability import CHECK_PEER_URLS
from masterless.adapters.etcd.health.checker import EtcdHealthChecker
from masterless.adapters.etcd.health.poll_result import PollResult, hang_causes
from masterless.adapters.etcd.health.silence import total_outage_finding, unpolled_members_finding
from masterless.adapters.etcd.peer_certificates import PeerCertificateReader
from masterless.adapters.etcd.peer_urls import check_moved_members
from masterless.adapters.etcd.probes import fetch_cluster_id
from masterless.adapters.etcd.replies import (
    KEYS_FIGURE,
    MEMORY_FIGURE,
    RELEASES,
    STARTED_FIGURE,
    Member,
    MemberId,
)

MEMBERS_MAX: Final = 100
"""Maximum number of members that are read from one response. etcd recommends at most seven."""
PORT: Final = 2379
PEER_PROBE_INTERVAL_US: Final = 5_000_000
"""Microseconds between two requests to the peer port of a hung member."""

_UNREACHABLE_KINDS: Final = ("refused", "unreachable", "closed", "other-cluster")

EtcdEndpoint = Endpoint[EtcdMember]
EndpointErrors = Mapping[EtcdEndpoint, PollError]
ForeignServers = dict[MemberId, EtcdMember]


class EtcdAdapter(PollingAdapter[EtcdMember]):
    diagnoses = DIAGNOSES
    info = EngineInfo(
        "etcd", 0, ("keys", "operations", "memory", "uptime"), suspects=False,
        traits=SystemTraits(checks_quorum=True, cut_off_subcodes=("cut-off",)),
    )  # fmt: skip
    schedule = Schedule(
        slow_s=0.45,
        patience_s=0.2,
        overdue_s=0.75,
        timeout_s=REQUEST_TIMEOUT_S,
        first_timeout_s=FIRST_REQUEST_TIMEOUT_S,
    )

    def __init__(
        self,
        addresses: list[Address],
        session: EtcdSession,
        etcdctl_flags: Sequence[str] = (),
        password: Password | None = None,
    ) -> None:
        super().__init__(addresses, password)
        import_module("prometheus_client.parser")  # The import could exceed a request's timeout.
        self.terms = TERMS._replace(tls=session.scheme == "https")
        self._session = session
        self._etcdctl_flags = etcdctl_flags
        self._listed: dict[MemberId, Member] = {}
        """The last member list."""
        self._peer_probes: dict[int, tuple[int, asyncio.Task[None]]] = {}
        """The start time and the task of the last probe of each hung member's peer port."""
        self._probed_cluster_ids: dict[int, int] = {}
        """The cluster ID that each of those probes returned."""
        self._names: dict[int, NodeId] = {}
        """The display name of each member ID."""
        self._removed: dict[NodeId, PolledState] = {}
        """Members that have been removed from the cluster."""
        self._cluster_id = 0
        """The ID of the inspected cluster. It stays the same while any of its members responds."""
        self._peer_certificates = PeerCertificateReader()
        self._host_names = NameChecker(CLIENT_URL_STEPS)
        self._health = EtcdHealthChecker()
        self._result = PollResult({}, {}, {}, frozenset(), 0)
        """The combined responses of the last poll."""
        self._first_poll_at = 0
        self._running: set[EtcdEndpoint] = set()
        """Members that have responded since they last refused a connection."""
        self._has_problem = True
        """Whether the last poll found a problem. The next poll then fetches all data."""

    def connect(self, endpoint: EtcdEndpoint) -> EtcdMember:
        if password := self._password.issue(endpoint.address):
            self._session.use_password(password)
        return EtcdMember(endpoint, self._session, lambda: self._has_problem)

    def identify(self, reply: EtcdMember) -> str:
        return str(reply.id)

    def peers(self, reply: EtcdMember) -> Iterator[Peer]:
        for entry in reply.members[:MEMBERS_MAX]:
            yield Peer(str(entry.id), self._client_addresses(entry))

    def fingerprint(self, reply: EtcdMember) -> object:
        status = reply.status
        role = reply.id, status.leader, status.raft_term, status.is_learner
        return role, status.errors, reply.members, reply.metrics.peers

    def name_of(self, endpoint: EtcdEndpoint) -> NodeId:
        return self._names.get(_id_of(endpoint)) or NodeId(endpoint.address)

    async def report(self, responded: Sequence[EtcdEndpoint], every_us: int) -> Poll:
        # In etcd 3.4, only the linearizable read needs a login, so no poll reports the rejection.
        if self._session.is_password_rejected and (password := self._password.reload()):
            self._session.use_password(password)
        reads = [m.read_task for m in _polled_members(responded) if m.read_task is not None]
        # A one-shot command must wait for the reads to report their latency.
        if reads and not self._first_poll_at:
            await asyncio.wait(reads, timeout=SLOW_S)
        at = clock.now()
        self._first_poll_at = self._first_poll_at or at
        listed = self._update_member_list()
        endpoints = self.poller.endpoints
        errors = {e: e.error for e in endpoints if e.error is not None}
        self._running = {
            e for e in (*self._running, *responded)
            if e in endpoints and (e.error is None or e.error.kind != "refused")
        }  # fmt: skip
        for endpoint in endpoints:
            reply = endpoint.reply
            if reply and endpoint.error is None and not self._is_cluster_member(reply, listed):
                errors[endpoint] = (
                    self._non_member_error(reply) if listed else _no_member_list_error(reply)
                )
        self._probe_hung_members(listed, at)
        result, replaced = self._build_poll_result(listed, errors, at)
        # A status can arrive before the rest of its poll. The rows must show what the checks read.
        updated = {m for m in result.answers.values() if m.responded_at > self._result.at}
        updated.update(_polled_members(responded))
        self._result = result
        if result.answers:
            findings, unsettled = self._health.check(result)
        else:
            findings = self._check_total_outage()
            # Under load, all replies can be late at once, so a one-shot command must poll again.
            unsettled = bool(findings and self._endpoints_with_error("timeout"))
        unreachable = tuple(_check_unreachable(result, errors))
        self._has_problem = bool(findings or errors or unsettled)
        rows = [self.describe(member) for member in result.answers.values() if member in updated]
        rows += [
            _node_of_other_cluster(self._names[id_], member)
            for id_, member in replaced.items()
            if member in _polled_members(responded)
        ]
        silent = {
            self.name_of(e): err for e, err in errors.items() if e.reply not in replaced.values()
        }
        # A member that just died can still appear connected, and a first response can be slow.
        is_early = bool(unreachable) and at - self._first_poll_at < SETTLE_US
        is_waiting = not any(e.reply for e in endpoints) and any(
            e.has_pending_request for e in endpoints
        )
        disks = (disk for member in result.answers.values() for disk in member.disks)
        measuring = any(disk.is_slowness_unconfirmed(at) for disk in disks)
        log = self._health.log
        measuring |= bool(result.answers) and log.is_measuring
        evidence = result.quorum_evidence(log.replicas.values(), log.applying_slowly)
        advertised = advertised_addresses(result) if result.answers else []
        findings += (
            *check_moved_members(result, endpoints),
            *check_client_urls(result, advertised),
        )
        poll = Poll(
            at,
            every_us,
            {row.name: row for row in rows},
            {name: error.detail for name, error in silent.items()},
            replace(self.info, every_us=every_us),
            (*findings, *unreachable),
            unsettled or is_early or is_waiting or measuring,
            unsettled and (not result.leader or result.leader in result.hung),
            failures={name: error.kind for name, error in silent.items()},
            measuring=measuring,
            skipped_checks=tuple(_skipped_checks(result, errors)),
            evidence=evidence if result.answers else None,
            pending=self._health.unconfirmed_findings if result.answers else (),
        )
        poll = self._host_names.add_checks(poll, advertised)
        return await self._peer_certificates.add_checks(poll, result)

    def _is_in_other_cluster(self, member: EtcdMember) -> bool:
        """Return whether a server belongs to another cluster.

        Return False if the server's status has no cluster ID, which can happen if the status is
        partial.
        """
        return member.status.header.cluster_id not in (0, self._cluster_id)

    def _is_cluster_member(
        self, member: EtcdMember, member_list: Mapping[MemberId, Member]
    ) -> bool:
        """Return whether a server is a member of this cluster.

        The member ID alone isn't sufficient. etcd derives it from the peer URL, so the same ID can
        occur in two clusters.
        """
        return member.id in member_list and not self._is_in_other_cluster(member)

    def _probe_hung_members(self, member_list: Mapping[MemberId, Member], now: TimeUs) -> None:
        """Request the cluster ID from the peer port of each hung member, in the background."""
        hung = {
            _id_of(e): e for e in self._endpoints_with_error("timeout") if _id_of(e) in member_list
        }
        for id_ in self._peer_probes.keys() - hung.keys():
            self._peer_probes.pop(id_)[1].cancel()
            self._probed_cluster_ids.pop(id_, None)
        for id_, endpoint in hung.items():
            started_at, task = self._peer_probes.get(id_, (0, None))
            if task is None or (task.done() and now - started_at > PEER_PROBE_INTERVAL_US):
                probe = self._probe_peer_port(member_list[id_], endpoint.address)
                self._peer_probes[id_] = now, asyncio.create_task(probe, name=f"etcd peer {id_:x}")

    async def _probe_peer_port(self, member: Member, client_address: Address) -> None:
        for url in member.peers[:1]:
            scheme, _, address = url.partition("://")
            tls = self._session.tls if scheme == "https" else None
            is_other_host = address.startswith(LOOPBACK) and not client_address.startswith(LOOPBACK)
            if (scheme == "http" or tls is not None) and not is_other_host:
                self._probed_cluster_ids[member.id] = await fetch_cluster_id(Address(address), tls)

    def _etcdctl_command(
        self, members: Iterable[EtcdMember], member_list: Mapping[MemberId, Member]
    ) -> str:
        """Return an etcdctl command that connects to a responding voting member.

        The command prefers the member's advertised gRPC address, because the polled address might
        be a separate HTTP port that etcdctl cannot use.
        """
        voters = [m for m in members if not m.status.is_learner]
        if not voters:
            return "etcdctl"
        member = min(voters, key=lambda m: (not m.status.leader, self._names[m.id]))
        address = next(iter(self._client_addresses(member_list[member.id])), member.address)
        scheme = "" if self._session.tls is None else "https://"
        return shlex.join(["etcdctl", f"--endpoints={scheme}{address}", *self._etcdctl_flags])

    def _responding_members(self) -> list[EtcdMember]:
        return _polled_members(e for e in self.poller.endpoints if e.error is None)

    def _seed_addresses(self) -> set[Address]:
        return {e.address for e in self.poller.endpoints if e.listed}

    def _build_poll_result(
        self, member_list: dict[MemberId, Member], errors: EndpointErrors, now: TimeUs
    ) -> tuple[PollResult, ForeignServers]:
        """Combine the members' responses into one result for the health checks.

        The second return value contains the servers that respond at a member's address but belong
        to a different cluster.
        """
        responding = self._responding_members()
        members = {m.id: m for m in responding if self._is_cluster_member(m, member_list)}
        linked = {id_ for m in members.values() for id_ in m.metrics.peers or ()}
        if all(m.metrics.peers is None and m.status.leader for m in members.values()):
            # No member reports its peers, so any member that doesn't refuse connections may be
            # healthy.
            linked = {_id_of(e) for e, error in errors.items() if error.kind != "refused"}
            linked |= {
                _id_of(e)
                for e in self.poller.endpoints
                if e.has_pending_request and e not in errors
            }
        down = frozenset(member_list.keys() - members.keys() - linked)
        hung = {_id_of(e): e for e, error in errors.items() if error.kind == "timeout"}
        mismatched = frozenset(
            id_ for id_ in down if self._probed_cluster_ids.get(id_, 0) not in (0, self._cluster_id)
        )
        hung = {id_: e for id_, e in hung.items() if id_ in member_list and id_ not in mismatched}
        blocked = {
            _id_of(e) for e, error in errors.items()
            if isinstance(error, EtcdError) and error.subcode == "token-pending"
        }  # fmt: skip
        foreign = {m.address: m for m in responding if self._is_in_other_cluster(m)}
        replaced = {
            id_: address
            for id_ in down
            for address in self._client_addresses(member_list[id_])
            if address in foreign
        }
        # If a member's peers are connected to it, its address refers to a different host from here.
        expected = self._seed_addresses().union(replaced.values())
        unlisted = [m for m in responding if m.id not in members and m.address not in foreign]
        result = PollResult(
            *(members, member_list, self._names, down, now, frozenset(hung)),
            tuple(member for address, member in foreign.items() if address in expected),
            frozenset(replaced) | mismatched,
            tuple(unidentified_seed_addresses(self.poller.endpoints)),
            frozenset(id_ for id_, e in hung.items() if id_ in linked and e not in self._running),
            mismatched,
            frozenset(blocked & member_list.keys()),
            self._etcdctl_command(members.values(), member_list),
            tuple(sorted(e.address for e in self._endpoints_with_error("timeout") if not e.id)),
            unlisted=tuple(member for member in unlisted if member.address in expected),
        )
        return result, {id_: foreign[address] for id_, address in replaced.items()}

    def _update_member_list(self) -> dict[MemberId, Member]:
        """Return the most recent member list, and record the members that were removed from it."""
        clusters = group_pairs((m.status.header.cluster_id, m) for m in self._responding_members())
        clusters.pop(0, None)  # A partial status can lack the cluster ID.
        if clusters and self._cluster_id not in clusters:
            self._cluster_id = max(clusters, key=lambda id_: self._cluster_sort_key(clusters[id_]))
        sources = [m for m in clusters.get(self._cluster_id, ()) if m.members]
        # A learner's list is refreshed less often.
        sources = [m for m in sources if not m.status.is_learner] or sources
        if not sources:  # A learner or a member with a partial status might return no list.
            is_known = any(
                self._is_cluster_member(m, self._listed) for m in self._responding_members()
            )
            return self._listed if is_known else {}
        newest = max(sources, key=lambda m: (m.status.leader > 0, m.status.raft_applied_index))
        self._listed = listed = {entry.id: entry for entry in newest.members[:MEMBERS_MAX]}
        removed = self._names.keys() - listed.keys()
        for id_, name in list(self._names.items()):
            # A new member is listed under its ID until it starts, and then under its name.
            if id_ in removed or (listed[id_].name and name == _short_hex_id(id_)):
                self._removed[name] = PolledState(MemberState.LEFT, is_former_name=id_ in listed)
                del self._names[id_]
        for id_ in listed.keys() - self._names.keys():
            name = NodeId(listed[id_].name or _short_hex_id(id_))
            name = NodeId(f"{name}-{_short_hex_id(id_)}") if name in self._names.values() else name
            self._names[id_] = name
            self._removed.pop(name, None)
        self.poller.stop_polling(e for e in self.poller.endpoints if _id_of(e) in removed)
        return listed

    def _cluster_sort_key(self, members: list[EtcdMember]) -> tuple[bool, bool, int]:
        """Rank a group of members, to choose which cluster to show if servers of several clusters
        respond.

        A cluster ranks higher if the user listed one of its addresses, then if it has a leader, and
        then by size.
        """
        is_listed = not self._seed_addresses().isdisjoint(m.address for m in members)
        return is_listed, any(m.status.leader for m in members), len(members)

    def _client_addresses(self, member: Member) -> tuple[Address, ...]:
        """Return the host and port of each client URL that uses the session's scheme.

        Other URLs are skipped, so that a token obtained over TLS is never sent unencrypted.
        """
        prefix = f"{self._session.scheme}://"
        return tuple(Address(urlsplit(u).netloc) for u in member.clients if u.startswith(prefix))

    def _endpoints_with_error(self, kind: str) -> list[EtcdEndpoint]:
        return [e for e in self.poller.endpoints if e.error is not None and e.error.kind == kind]

    def _check_total_outage(self) -> tuple[Finding, ...]:
        """Report that all members have stopped responding, for example after a power failure.

        The outage is reported only if every error is a timeout or a refused connection. Any other
        error could be a network problem.
        """
        endpoints = self.poller.endpoints
        stopped = sorted(map(self.name_of, self._endpoints_with_error("refused")))
        hung = sorted(map(self.name_of, self._endpoints_with_error("timeout")))
        is_conclusive = len(stopped) + len(hung) == len(endpoints)
        if not (self._names and is_conclusive and all(e.reply for e in endpoints)):
            return ()
        return (total_outage_finding(stopped, hung),)

    def _non_member_error(self, member: EtcdMember) -> EtcdError:
        if self._is_in_other_cluster(member):
            return EtcdError(f"{member.address} belongs to another cluster", "other-cluster")
        return EtcdError(f"{member.address} was removed from the cluster")

    def describe(self, reply: EtcdMember) -> PolledNode:
        member, result = reply, self._result
        status = member.status
        leader = result.names.get(status.leader, NOBODY)
        # A leader can learn its own term later than the members that elected it.
        terms = (
            m.status.raft_term for m in result.answers.values() if m.status.leader == status.leader
        )
        term = max(terms, default=status.raft_term)
        if leader:
            started = (id_ for id_, entry in result.listed.items() if entry.name)
            member.table = _single_partition_ring(leader, (result.names[id_] for id_ in started))
        opinions = {
            result.names[id_]: PolledState(
                self._state_seen_by(member, id_), _display_address(result.listed[id_], member)
            )
            for id_ in result.displayed
        }
        return replace(
            _node_from_metrics(result.names.get(member.id) or NodeId(member.address), member),
            opinions=self._removed | opinions,
            ring=member.table,
            leadership=FollowedMaster(leader, term, leads=status.leader == member.id),
            extras=tuple(_detail_rows(member, result)),
        )

    def _state_seen_by(self, observer: EtcdMember, peer_id: int) -> MemberState:
        """Return a peer's state. While all links are unreliable, a missing connection says nothing
        about a peer that responds.
        """
        if self._health.links.are_all_unreliable and peer_id in self._result.answers:
            return MemberState.ALIVE
        return _connection_state(observer, peer_id, self._result)

    @property
    def failure(self) -> PollError | None:
        """The failure to report if no member can be polled.

        A starting member may not respond until a quorum of members is running.
        """
        if (failure := super().failure) is not None:
            hung = next((e.error for e in self._endpoints_with_error("timeout")), None)
            if hung is None:
                return failure
            stopped = sorted(e.address for e in self._endpoints_with_error("refused"))
            advice = (
                f"it is waiting for a quorum, or is {hang_causes()}; {CHECK_HUNG_SERVER}; "
                f"start {' and '.join(stopped)}"
                if stopped
                else "it is waiting for a quorum (start the other members), has a different cluster "
                f"ID or a new peer address, is {hang_causes()}, or is not an etcd member; "
                f"{CHECK_HUNG_SERVER}; if no member responds at another address, {CHECK_PEER_URLS}"
            )
            return EtcdError(f"{hung.detail}: {advice}", "timeout")
        members = _polled_members(self.poller.endpoints)
        if not members or any(member.members for member in members):
            return None
        responding = self._responding_members() or members
        return _no_member_list_error(
            min(responding, key=lambda m: (bool(m.status.leader), m.address))
        )

    async def close(self) -> None:
        await cancel_and_wait(*(task for _, task in self._peer_probes.values()))
        await self._peer_certificates.close()
        await self._host_names.close()
        await super().close()
        await self._session.close()


def _no_member_list_error(member: EtcdMember) -> EtcdError:
    """Return an error that explains why a responding member didn't return the member list."""
    at = member.address
    if not member.status.leader and (member.is_partial or member.status.is_learner):
        role = "is a learner and has" if member.status.is_learner else "is running but has"
        peers = member.metrics.peers
        links = "" if peers is None else f" (connected peers: {len(peers)})"
        detail = (
            f"{at} {role} no leader{links}, so it rejects all writes and cannot list the members; "
            "start the other members, or specify another member's address"
        )
        return EtcdError(detail, "not-ready", "no-leader")
    if member.status.is_learner:
        return learner_error(at, member.status)
    return EtcdError(f"{at} responds, but does not return the member list", "not-ready")


def _skipped_checks(result: PollResult, errors: EndpointErrors) -> Iterator[SkippedCheck]:
    """Yield the checks that had to be skipped. Members that are already reported as failed are
    excluded.
    """
    members = result.answers.items()
    if partial := tuple(result.names_of(id_ for id_, m in members if m.is_partial)):
        yield SkippedCheck("alarms and database size", "a login needs a leader", partial)
    if blind := tuple(result.names_of(id_ for id_, m in members if not m.metrics.figures)):
        yield SkippedCheck("peer connections and disk latency", "/metrics is unavailable", blind)
    gaps: dict[SkippedCheck, set[int]] = {}
    for endpoint, error in errors.items():
        id_ = _id_of(endpoint)
        if id_ in result.listed and id_ not in {*result.answers, *result.down, *result.hung}:
            reason = _describe_read_failure(error)
            gap = SkippedCheck("the status", reason, is_lasting=error.kind == "auth")
            gaps.setdefault(gap, set()).add(id_)
    for id_, member in members:
        if not member.is_partial and not RELEASES.supports(member.status.version):
            reason = f"etcd {member.status.version[:20] or '?'} is an unknown version"
            gap = SkippedCheck("the meaning of the replies", reason, is_lasting=True)
            gaps.setdefault(gap, set()).add(id_)
        if len(member.members) > MEMBERS_MAX:
            gap = SkippedCheck("the member list", "it is too long", is_lasting=True)
            gaps.setdefault(gap, set()).add(id_)
        if member.read_error and member.status.leader and not member.status.errors:
            gaps.setdefault(SkippedCheck("linearizable reads", member.read_error), set()).add(id_)
    for gap in sorted(gaps, key=lambda gap: (gap.subject, gap.reason)):
        yield replace(gap, nodes=tuple(result.names_of(gaps[gap])))


def _describe_read_failure(error: PollError) -> str:
    if isinstance(error, EtcdError) and error.subcode == "grpc-only":
        return "the client port serves only gRPC; also specify the --listen-client-http-urls ports"
    return "unreachable from here" if error.kind in _UNREACHABLE_KINDS else error.detail


def _id_of(endpoint: EtcdEndpoint) -> MemberId:
    """Return the ID of the member at an endpoint, or 0 if it is unknown."""
    return int(endpoint.id or 0)


def _polled_members(endpoints: Iterable[EtcdEndpoint]) -> list[EtcdMember]:
    return [endpoint.reply for endpoint in endpoints if endpoint.reply is not None]


def _check_unreachable(result: PollResult, errors: EndpointErrors) -> Iterator[Finding]:
    """Report members that can't be polled from here although their peers are connected to them."""
    unread: set[int] = set()
    for endpoint, error in errors.items():
        id_ = _id_of(endpoint)
        is_reported = id_ in result.down | result.hung | result.blocked
        if endpoint.reply is not None or id_ not in result.listed or is_reported:
            continue
        if error.kind not in _UNREACHABLE_KINDS:
            unread.add(id_)
            continue
        yield unreachable_members_finding([result.names[id_]])
    if names := tuple(result.names_of(unread)):  # `_skipped_checks` gives the reason.
        yield unpolled_members_finding(names)


def _short_hex_id(member_id: int) -> str:
    """Return the first eight hexadecimal digits of a member ID."""
    return f"{member_id:x}"[:8]


def _display_address(entry: Member, observer: EtcdMember) -> Address:
    if entry.id == observer.id:
        return observer.address
    return Address(urlsplit(entry.clients[0]).netloc if entry.clients else "")


def _connection_state(observer: EtcdMember, peer_id: int, result: PollResult) -> MemberState:
    """Return ALIVE if `observer` is connected to the member with the given ID, and DEAD otherwise."""
    is_connected = peer_id == observer.id or result.can_communicate(observer.id, peer_id)
    return MemberState.ALIVE if is_connected else MemberState.DEAD


def _single_partition_ring(leader: NodeId, names: Iterable[NodeId]) -> RingTable:
    members = (leader, *sorted({*names} - {leader}))
    digest = ",".join(members)
    return RingTable(digest, members, 1, len(members), (tuple(range(len(members))),), led=True)


def _node_from_metrics(name: NodeId, member: EtcdMember) -> PolledNode:
    """Build the part of a member's row that doesn't depend on the other members."""
    figures = member.metrics.figures
    return PolledNode(
        name=name,
        opinions={name: PolledState(MemberState.ALIVE, member.address)},
        polled_address=member.address,
        engine=f"etcd {member.status.version}",
        version=member.status.version,
        started_at=int(figures.get(STARTED_FIGURE, 0) * 1e6),
        keys=int(figures.get(KEYS_FIGURE, 0)),
        operations_per_s=member.requests_per_s,
        resident_bytes=int(figures.get(MEMORY_FIGURE, 0)),
    )


def _node_of_other_cluster(name: NodeId, member: EtcdMember) -> PolledNode:
    """Build the row of a member whose address now belongs to a server from a different cluster."""
    extras = (("belongs to", "another cluster"), *_storage_rows(member))
    return replace(_node_from_metrics(name, member), extras=extras)


def _detail_rows(member: EtcdMember, result: PollResult) -> Iterator[DetailRow]:
    """Yield the etcd-specific rows of a member's details."""
    status, leader = member.status, result.names.get(member.status.leader, "no leader")
    if status.leader == member.id:
        yield "leads", f"term {status.raft_term}"
    else:
        yield "learns from" if status.is_learner else "follows", leader
    if not member.is_partial:
        yield from _storage_rows(member)


def _storage_rows(member: EtcdMember) -> Iterator[DetailRow]:
    status = member.status
    quota = f" of {format_bytes(member.quota_bytes)}" if member.quota_bytes else ""
    yield "database", f"{format_bytes(status.db_size)}{quota}"
    yield "log", f"{status.raft_applied_index:,}"
    if member.sync_us:
        yield "log write", duration(member.sync_us)
    yield "version", status.version


def open_engine(scheme: str, location: str, _on_fact: object) -> EtcdAdapter:
    """Create an adapter for [USER@]HOST:PORT,...[?OPTION=...]. Raises ValueError or EngineError."""
    options = parse_connect_options(scheme, location, PORT, "ETCDCTL", tls=scheme == "etcds")
    flags = [f"--user={options.user}"] if options.user else []
    query = parse_qsl(location.partition("?")[2])
    flags += [f"--{name}={value}" for name, value in query if name in TLS_OPTIONS]
    session = EtcdSession(options.user, options.password, options.tls)
    password = Password(options.password, options.password_file)
    return EtcdAdapter(options.addresses, session, flags, password)
