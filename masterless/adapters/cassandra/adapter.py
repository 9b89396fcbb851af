"""Adapter for Apache Cassandra, which polls the system tables of each node over CQL.

    cassandra://[USER@]HOST:PORT[,HOST:PORT...]

`cassandras://` uses TLS and accepts the options `cacert`, `cert` and `key`.

`client` reads one node through a `connection`, and `replies` has its statements. `liveness` finds
the node's opinion of its peers, `links` finds its broken links, `overload` finds dropped requests,
`delivery` finds messages that don't arrive, and `placement` computes the rings. `availability`,
`health`, `addresses`, `settings` and `streams` turn the reports of all nodes into findings, `recovery`
turns them into stages, and `evidence` states what they verify.

The system tables have these limits:

- No table has the result of the failure detector, so some findings are "estimated from gossip".
- The hints for a failed node appear only when a file reaches `max_hints_file_size`. Until then,
  `hint-window-passed` is detected only if the adapter saw the failure. During a delivery of hints,
  the verdict is unverified.
- The ages of hints and streams assume that the local clock matches the nodes' clocks.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import lru_cache
from typing import Final

from msgspec.structs import replace

from cluster.observe.polling.addresses import format_address, parse_connect_options
from cluster.observe.polling.base import PollingAdapter
from cluster.observe.polling.errors import PollError
from cluster.observe.polling.findings import CandidateFinding
from cluster.observe.polling.passwords import Password
from cluster.observe.polling.poll import NO_ADDRESS, DetailRow, Poll, PolledNode, PolledState
from cluster.observe.polling.poller import Endpoint, Peer, Schedule
from cluster.runtime import clock
from cluster.util.grammar import joined
from cluster.util.quantities import format_bytes
from cluster.values.members import Address, MemberState, NodeId
from cluster.values.observer.evidence import Evidence
from cluster.values.observer.observed import PeerTraffic, RingLayout
from cluster.values.snapshot import EngineInfo, HintCount, SystemTraits
from masterless.adapters.cassandra import availability, health
from masterless.adapters.cassandra.addresses import check_client_addresses
from masterless.adapters.cassandra.client import TERMS, CassandraClient, NodeNames
from masterless.adapters.cassandra.connection import Credentials
from masterless.adapters.cassandra.delivery import DeliveryTracker
from masterless.adapters.cassandra.diagnoses import DIAGNOSES
from masterless.adapters.cassandra.evidence import collect_health_evidence, skipped_checks
from masterless.adapters.cassandra.liveness import CRASH_KINDS, PAUSE_US, LivenessEstimator
from masterless.adapters.cassandra.new_replicas import NewReplicaTracker
from masterless.adapters.cassandra.overload import is_catch_up_in_doubt
from masterless.adapters.cassandra.placement import FactorsByDc, TokenOwner, compute_ring_layout
from masterless.adapters.cassandra.recovery import RepairTracker
from masterless.adapters.cassandra.replies import (
    DEPARTED,
    RELEASES,
    Liveness,
    NodeReport,
    to_epoch_us,
)
from masterless.adapters.cassandra.settings import check_settings
from masterless.adapters.cassandra.state import ClusterState

PORT: Final = 9042
FIRST_POLLS_MAX: Final = 8
"""Maximum number of additional polls, at the fast interval, before the first report."""
PRIMARIES_MAX: Final = 128
"""Number of primary endpoints beyond which a node with a problem stays secondary."""
HINT_DELAY_US: Final = 30_000_000
"""A node lists its open hint file only when it starts the delivery, which it tries every 10 seconds
once the target is up and has the same schema.
"""
RECOVERY_NOTES: Final = (
    ("once the nodes reach each other", "they deliver their hints automatically"),
)


class CassandraAdapter(PollingAdapter[NodeReport]):
    diagnoses = DIAGNOSES
    info = EngineInfo(
        "Cassandra", 0, ("uptime",), suspects=False, recovery_notes=RECOVERY_NOTES, hint_unit="hint files",
        hint_delay_us=HINT_DELAY_US,
        traits=SystemTraits(
            fixed_owners=True, complete_findings=True, checks_quorum=True,
            internal_prefixes=("system_",),
            client_only_subcodes=DIAGNOSES.subcodes_with("client-only"),
        ),
    )  # fmt: skip
    # Gossip runs once per second, and the nodes push their changes. A login costs a bcrypt hash.
    schedule = Schedule(
        fast_s=0.5, slow_s=1.0, refresh_s=2.0, patience_s=0.4, overdue_s=3.0, timeout_s=5.0,
        first_timeout_s=10.0, late_timeout_s=8.0, retry_s=1.0,
        view_entries_max=32**2, secondaries_per_poll=2, concurrency=32,
    )  # fmt: skip

    def __init__(
        self, addresses: list[Address], access: Credentials, password_file: str = ""
    ) -> None:
        super().__init__(addresses, Password(access.password, password_file))
        self.terms = TERMS._replace(tls=access.tls is not None)
        if access.user and (traits := self.info.traits):
            # The tables are local, but a node reads the role's permissions from their replicas.
            self.info = replace(self.info, traits=replace(traits, traffic_includes_polls=True))
        self._access = access
        self._names = NodeNames()
        self._estimator = LivenessEstimator()
        self._recovery = RepairTracker()
        self._new_replicas = NewReplicaTracker()
        self._delivery = DeliveryTracker()
        self._state: ClusterState | None = None
        self._first_report_at = 0
        self._addresses: dict[NodeId, Address] = {}
        """The client address of each current or former member. A replaced node disappears from
        gossip without the status LEFT.
        """

    def connect(self, endpoint: Endpoint[NodeReport]) -> CassandraClient:
        access = self._access._replace(password=self._password.issue(endpoint.address))
        return CassandraClient(endpoint, access, self._names)

    def identify(self, reply: NodeReport) -> str:
        return reply.name

    def peers(self, reply: NodeReport) -> Iterator[Peer]:
        """Yield the members that a reply lists.

        If a member was down when the polled node started, gossip has no client address for that
        member. The member is then assumed to use the same client port as the polled node. Gossip
        doesn't announce `native_transport_port_ssl` either, so a TLS port that differs from the
        polled node's announced port is tried first.
        """
        port, own = reply.address.rpartition(":")[2], reply.gossip.get(reply.name)
        has_tls_port = self._access.tls and own and not own.client_address.endswith(f":{port}")
        for name in reply.verdicts.keys() & reply.gossip.keys():
            row = reply.gossip[name]
            if row.client_address and not has_tls_port:
                yield Peer(name, (row.client_address,))
                continue
            announced = row.client_address or format_address(row.address, port)
            other = Address(f"{announced.rpartition(':')[0]}:{port}")
            is_candidate = has_tls_port and other not in (announced, reply.address)
            yield Peer(name, (other, announced) if is_candidate else (announced,))

    def fingerprint(self, reply: NodeReport) -> object:
        members = {n: (r.status, r.schema, r.client_address) for n, r in reply.gossip.items()}
        return reply.topology, reply.down_peers, reply.drops, members

    def describe(self, reply: NodeReport) -> PolledNode:
        state = self._state
        reply = state.reports.get(reply.name, reply) if state else reply
        left = {name for name, row in reply.gossip.items() if row.status in DEPARTED}
        if state and reply.name in state.reports:
            left |= self._addresses.keys() - state.owners.keys() - state.joining
        states = dict.fromkeys(left, MemberState.LEFT)
        states |= {name: _member_state(verdict) for name, verdict in reply.verdicts.items()}
        opinions = {
            n: PolledState(s, self._addresses.get(n, NO_ADDRESS)) for n, s in states.items()
        }
        # A node tries to deliver hints until it marks a crashed peer as down, and doesn't list a
        # file during an attempt. These hints would appear to be delivered.
        failed = state.errors.keys() if state else ()
        hints = {n: r for n, r in reply.hints.items() if r.status == "DOWN" or n not in failed}
        own = reply.gossip.get(reply.name)
        return PolledNode(
            name=reply.name,
            opinions=opinions,
            polled_address=reply.address,
            engine=f"Cassandra {reply.topology.version}",
            version=reply.topology.version,
            started_at=(own.generation or 0) * 1_000_000 if own else 0,
            extras=tuple(_node_detail_rows(reply)),
            rings=_keyspace_ring_layouts(reply.topology.owners, reply.topology.keyspaces),
            traffic={
                name: PeerTraffic(row.sent_count, row.sent_bytes, row.pending_bytes)
                for name, row in reply.outbound.items()
                if row.active_connections and name != reply.name
            },
            hints=tuple(
                HintCount(name, row.files, to_epoch_us(row.oldest)) for name, row in hints.items()
            ),
        )

    def check(
        self, replies: Mapping[NodeId, NodeReport], errors: Mapping[NodeId, PollError]
    ) -> Iterator[CandidateFinding]:
        state = self._state
        if state is None:
            return
        yield from availability.check_availability(state)
        yield from health.check_health(state)
        yield from map(CandidateFinding, check_client_addresses(state))
        yield from map(CandidateFinding, check_settings(state))
        yield from self._recovery.check_pending_repairs(state)
        yield from self._new_replicas.check_pending_repairs()
        # A joining node has no open client port, and `availability` reports hung owners.
        covered = {*state.joining, *availability.owners_with_poll_error(state, "timeout")}
        compared = {name: reply for name, reply in replies.items() if not reply.is_probe}
        yield from super().check(compared, {n: e for n, e in errors.items() if n not in covered})
        versions = (reply.topology.version for reply in compared.values())
        yield from map(CandidateFinding, RELEASES.check_untested(versions))

    def evidence(
        self, replies: Mapping[NodeId, NodeReport], errors: Mapping[NodeId, PollError]
    ) -> Evidence | None:
        del replies, errors
        if self._state is None:
            return None
        return collect_health_evidence(self._state, self._delivery, self._access.user)

    def _rebuild_cluster_state(self) -> ClusterState | None:
        """Combine the latest results of all nodes. Return None if no node responds."""
        endpoints, at = self.poller.endpoints, clock.now()
        replies, errors = self.latest_results()
        if all(reply.is_probe for reply in replies.values()):
            return None
        # A pause is harmless only while all other nodes work.
        crashed = [e for e in endpoints if e.error and e.error.kind in CRASH_KINDS]
        slow = [
            e.reply.name
            for e in crashed
            if len(crashed) == 1 and e.reply and at - e.reply.at < PAUSE_US
            if e.error and e.error.kind == "timeout"
        ]
        reports = self._estimator.add_liveness_estimates(replies, errors, slow, at)
        state = self._state = ClusterState(reports, errors, slow, at)
        for reply in state.reports.values():
            if not reply.verdicts.keys() <= self._addresses.keys():
                self._addresses |= {NodeId(p.id): p.addresses[0] for p in self.peers(reply)}
        self._addresses |= {name: reply.address for name, reply in state.reports.items()}
        self._recovery.update(state)
        self._new_replicas.update(state)
        self._delivery.update(state.compared)
        self._recovery.track_unwritten_hints(state, self._delivery)
        self._poll_unhealthy_nodes_fully(state)
        return state

    def _poll_unhealthy_nodes_fully(self, state: ClusterState) -> None:
        """Poll a secondary node fully and continuously once it has a problem, or stores hints."""
        endpoints, accused = self.poller.endpoints, frozenset[NodeId]().union(*state.views)
        affected = [
            e
            for e in endpoints
            if not e.primary
            and (e.error or e.id in accused or (e.reply and (e.reply.links or e.reply.hints)))
        ]
        for endpoint in affected[: max(0, PRIMARIES_MAX - sum(e.primary for e in endpoints))]:
            endpoint.primary = True

    async def report(self, responded: Sequence[Endpoint[NodeReport]], every_us: int) -> Poll:
        is_first, state = self._state is None, self._rebuild_cluster_state()
        # Without these polls, an earlier failure would appear to happen after the first report.
        for _ in range(FIRST_POLLS_MAX if is_first else 0):
            if state is None or not state.has_pending_estimate:
                break
            self.poller.extend_fast_polling(self.schedule.slow_s)
            await self.wait()
            await self.poller.poll_due_endpoints()
            responded = [e for e in self.poller.endpoints if e.error is None]
            state = self._rebuild_cluster_state()
        responded = [e for e in responded if e.reply and not e.reply.is_probe]
        if state is None:
            return await super().report(responded, every_us)
        # The first response includes a login, which can take seconds on a busy node.
        is_waiting = any(
            e.has_pending_request and e.reply is None and not e.failures and e.id not in state.down
            for e in self.poller.endpoints
        )
        poll = await super().report(responded, every_us)
        # Gossip takes seconds, so a one-shot command needs the longer time limit of a measurement.
        measuring = poll.unsettled or state.has_pending_estimate or is_waiting
        self._first_report_at = self._first_report_at or state.at
        watched_us = state.at - self._first_report_at
        if self._delivery.is_measuring or is_catch_up_in_doubt(state.compared, watched_us):
            measuring = True
            self.poller.extend_fast_polling(self.schedule.slow_s)
        return replace(
            poll,
            unsettled=measuring,
            measuring=measuring,
            recovery=tuple(self._recovery.recovery_stages(state)),
            skipped_checks=(*skipped_checks(state), *self._new_replicas.skipped_checks()),
        )


def _member_state(liveness: Liveness) -> MemberState:
    if liveness.up:
        return MemberState.ALIVE
    return MemberState.SUSPECT if liveness.suspected else MemberState.DEAD


@lru_cache(maxsize=16)
def _keyspace_ring_layouts(
    owners: tuple[TokenOwner, ...], keyspaces: tuple[tuple[str, FactorsByDc | None], ...]
) -> dict[str, RingLayout]:
    if not any(node.tokens for node in owners):
        return {}
    return {name: compute_ring_layout(owners, factors) for name, factors in keyspaces if factors}


def _node_detail_rows(reply: NodeReport) -> Iterator[DetailRow]:
    """Yield the Cassandra-specific rows of a node's details."""
    node = next((node for node in reply.topology.owners if node.name == reply.name), None)
    if node:
        yield "location", f"{node.dc}/{node.rack}"
    if own := reply.gossip.get(reply.name):
        yield "ring state", own.status.lower()
        yield "schema", (own.schema or "")[:8]
        if own.load and own.load.replace(".", "").replace("E", "").isdecimal():
            yield "data size", format_bytes(float(own.load))
    if node and node.tokens:
        yield "tokens", f"{len(node.tokens):,}"
    if estimated := sorted(name for name in reply.down_peers if reply.verdicts[name].estimated):
        yield "estimated down", joined(estimated)
    yield "version", reply.topology.version


def open_engine(scheme: str, location: str, _on_fact: object) -> CassandraAdapter:
    """Create an adapter for [USER@]HOST:PORT,...[?OPTION=...]. Raises ValueError or EngineError."""
    options = parse_connect_options(scheme, location, PORT, "CASSANDRA", tls=scheme == "cassandras")
    access = Credentials(options.user, options.password, options.tls)
    return CassandraAdapter(options.addresses, access, options.password_file)
