"""Adapter for Erlang and Elixir: polls each node for its state, connections and cluster libraries.

The address has the form `erlang://NAME@HOST[:PORT][,...][?OPTIONS]`, and `erlangs://` uses TLS.
`dist.transport` describes the options.

The adapter connects as a hidden node and sends only the calls in `calls.ALLOWED`. It calls each
node directly, except that it reads a booting node through a connected peer (see `boot`). It never
makes one node connect to another, so partitioned nodes stay partitioned. A
poll waits briefly for slow nodes, and their responses appear in a later poll. `client` polls one
node, `members` decides which nodes to poll, and this module combines the results.

The message count is the number of distribution packets, including monitors and ticks. A connection
that uses TLS has no figures for its bytes or its send queue. libcluster is found only if the
registered name of its supervisor contains "cluster".
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from random import Random
from secrets import randbits
from typing import Final
from urllib.parse import parse_qs

from msgspec.structs import replace

from cluster.client.network.routing import silence_causes
from cluster.observe.polling.certificates import CertificateReader, with_certificate_checks
from cluster.observe.polling.errors import UNRESPONSIVE, PollError, PollErrorKind
from cluster.observe.polling.hangs import with_hang_advice
from cluster.observe.polling.latency import with_latency_check
from cluster.observe.polling.locations import with_ip_aliases
from cluster.observe.polling.mesh import ErlangMesh
from cluster.observe.polling.poll import EVERY_S, Poll, PolledState
from cluster.observe.polling.registry import EngineError
from cluster.observe.view.hang_step import CHECK_HUNG_SERVER
from cluster.runtime import clock
from cluster.runtime.tasks import cancel_and_wait
from cluster.values.members import MemberState, NodeId
from cluster.values.observer.evidence import Evidence
from cluster.values.snapshot import EngineInfo, SystemTraits
from masterless.adapters.erlang.boot import check_booting_nodes
from masterless.adapters.erlang.client import CallOptions, ErlangNode
from masterless.adapters.erlang.diagnoses import DIAGNOSES
from masterless.adapters.erlang.dist.handshake import (
    NODE,
    WITHIN_S,
    ErlangError,
    fetch_epmd_names,
    load_cookie,
    no_epmd_advice,
    parse_epmd_port,
    parse_names_response,
)
from masterless.adapters.erlang.dist.port_mappers import query_port_mappers, registered_nodes
from masterless.adapters.erlang.dist.transport import (
    DEFAULT_TRANSPORT,
    Transport,
    build_transport,
    host_of,
    parse_node_ports,
)
from masterless.adapters.erlang.elixir.monitor import ApplicationMonitor
from masterless.adapters.erlang.hash_rings import AddedToHashRingError, withdrawal_finding
from masterless.adapters.erlang.health.checker import ErlangHealthChecker
from masterless.adapters.erlang.health.links import RECOVERY_NOTES, healing_conditions_and_actions
from masterless.adapters.erlang.health.skipped_checks import (
    find_failed_checks,
    merge_skipped_checks,
)
from masterless.adapters.erlang.health.versions import version_notices
from masterless.adapters.erlang.members import ClusterMembers
from masterless.adapters.erlang.readers.node import SLOW_POLL_EVERY_S
from masterless.adapters.erlang.replies import NODES_LISTED_MAX
from masterless.adapters.erlang.reports import (
    build_node_state,
    build_polled_node,
    expected_peers_by_isolated_node,
    lost_links,
)

HOSTS_MAX: Final = 16
"""Maximum number of hosts whose port mappers are queried for registered nodes."""
POLL_WAIT_S: Final = 0.2
"""Seconds that a poll waits for slow nodes. The first poll also waits for the full response
timeout.
"""


class ErlangAdapter:
    every_s = EVERY_S

    def __init__(
        self,
        seed_nodes: list[NodeId],
        epmd_port: int,
        cookie: str,
        rng: Random,
        transport: Transport = DEFAULT_TRANSPORT,
    ) -> None:
        self._options = CallOptions(
            epmd_port, cookie, rng, lambda: asyncio.get_running_loop().time(), transport
        )
        self._members = ClusterMembers(seed_nodes, self._options)
        self._poll_tasks: dict[NodeId, asyncio.Task[None]] = {}
        self._mesh = ErlangMesh(seed_nodes)
        self._creations: dict[NodeId, int] = {}
        self._has_polled = False
        self._health_checker = ErlangHealthChecker()
        self._certificates = CertificateReader()
        self._application = ApplicationMonitor(self._options.clock)
        self._registrations: dict[str, bytes] = {}
        """The latest list of names from the port mapper of each host."""
        self._epmd_task: asyncio.Task[dict[str, bytes]] | None = None
        self._next_epmd_query_at = 0.0
        self._other_names: list[str] = []
        """The nodes that the port mapper has in place of the first listed node."""
        self._left: set[tuple[NodeId, NodeId]] = set()
        """The (observer, subject) pairs in which the subject disconnected during polling and was
        not a member.
        """
        self._marked_dead: dict[NodeId, frozenset[NodeId]] = {}
        """The members that were dead in the latest view of each node's current run."""
        self._withdrawal: AddedToHashRingError | None = None
        """The reason why the adapter has disconnected from all nodes permanently, if it has."""

    diagnoses = DIAGNOSES
    info = EngineInfo(
        "Erlang", 0, ("memory", "uptime"), suspects=False, recovery_notes=RECOVERY_NOTES,
        traits=SystemTraits(
            checks_quorum=True, cut_off_subcodes=("rabbitmq-paused",),
            refusing_subcodes=("rabbitmq-memory-alarm", "rabbitmq-disk-alarm", "rabbitmq-file-alarm"),
        ),
    )  # fmt: skip

    async def look(self, every_us: int) -> Poll:
        """Poll all nodes. The responses of slow nodes appear in a later poll."""
        # The first poll outlasts the response timeout, so that it can report why a node failed.
        deadline = self._options.clock() + POLL_WAIT_S + (0 if self._has_polled else WITHIN_S)
        while not self._withdrawal:
            self._start_due_polls()
            remaining = deadline - self._options.clock()
            if remaining <= 0 or not self._poll_tasks:
                break
            await asyncio.wait(
                self._poll_tasks.values(), timeout=remaining, return_when=asyncio.FIRST_COMPLETED
            )
            self._reap_finished_polls()
            await self._disconnect_if_in_hash_ring()
            if not self._members.try_add_new_nodes() and not self._poll_tasks:
                break
        if self._withdrawal:
            return self._build_disconnected_poll(self._withdrawal, every_us)
        self._has_polled = True
        self._refresh_epmd_names()
        await self._fetch_node_name_suggestions()
        await self._application.refresh(self._members.nodes.values())
        logs = {n: m.connection_log for n, m in self._members.nodes.items() if not m.ended}
        poll = with_certificate_checks(with_hang_advice(self._build_poll(every_us)), logs)
        self._certificates.refresh(logs.values(), poll.at)
        working = (m for m in self._members.nodes.values() if not m.error_message)
        poll = with_latency_check(poll, {m.name: m.response_times_s for m in working})
        poll = replace(with_ip_aliases(poll, logs), diagnoses=self.diagnoses)
        return self._application.with_application_state(poll, self._down_or_seed_nodes())

    async def _fetch_node_name_suggestions(self) -> None:
        """Read the names that the port mapper has, if no node could be read because the first
        listed name isn't registered there.
        """
        first, self._other_names = self._members.nodes[self._members.named[0]], []
        if self.failure and first.ended and not first.transport.specified_port(first.name):
            host = first.transport.host(first.name)
            response = await fetch_epmd_names(host, self._options.epmd)
            self._other_names = sorted(parse_names_response(response, host) - {first.name})

    def _down_or_seed_nodes(self) -> frozenset[NodeId]:
        """Return the nodes that the cluster membership checks already report when those nodes are
        absent.
        """
        responding = [member for member in self._members.nodes.values() if not member.error_message]
        return self._members.down_nodes(responding).union(self._members.named)

    async def _disconnect_if_in_hash_ring(self) -> None:
        """Disconnect from all nodes if any node has added this client to a libring hash ring.

        The nodes of a cluster normally share their configuration, so the other nodes' rings would
        be affected too.
        """
        affected = next((node for node in self._members.nodes.values() if node.joined_ring), None)
        if affected is not None:
            self._withdrawal = AddedToHashRingError(
                affected.error_message, short=affected.short_error
            )
            await self.close()

    def _build_disconnected_poll(self, reason: AddedToHashRingError, interval_us: int) -> Poll:
        silent = dict.fromkeys(self._members.nodes, reason.short)
        failures: dict[NodeId, PollErrorKind] = dict.fromkeys(silent, reason.kind)
        finding = withdrawal_finding(reason)
        engine = replace(self.info, every_us=interval_us)
        return Poll(clock.now(), interval_us, {}, silent, engine, (finding,), failures=failures)

    def _start_due_polls(self) -> None:
        """Start polling the nodes that are due and aren't being polled yet."""
        now = self._options.clock()
        for name, member in self._members.nodes.items():
            if name not in self._poll_tasks and not member.fresh and now >= member.retry_at:
                self._poll_tasks[name] = asyncio.create_task(self._poll_node(member))

    async def _poll_node(self, member: ErlangNode) -> None:
        """Poll one node. If it is booting, first ask one of its peers whether it has finished."""
        peers = [
            peer
            for peer in (self._members.nodes.values() if member.boot.is_awaiting_boot else ())
            if not peer.error_message and peer.listing and member.name in peer.listing.nodes
        ]
        progress = peers and await self._options.rng.choice(peers).read_boot_progress(member.name)
        if progress:
            member.boot.record_progress(progress)
        await member.poll()

    def _reap_finished_polls(self) -> None:
        for name, task in list(self._poll_tasks.items()):
            if task.done():
                del self._poll_tasks[name]
                task.result()
        for name in self._members.named:
            if name not in self._poll_tasks:
                self._adopt_actual_node_name(self._members.nodes[name])

    def _adopt_actual_node_name(self, member: ErlangNode) -> None:
        """Replace a node name that the user listed with the node's actual name, if the two differ
        only in the host after the `@`.

        The node is still reached at the listed host, because its own might not resolve here.
        """
        alias, actual = member.name, NodeId(member.actual_name)
        is_alias = alias.partition("@")[0] == actual.partition("@")[0]
        if is_alias and NODE.match(actual):
            node = self._members.nodes.setdefault(actual, ErlangNode(actual, self._options))
            node.use_address_of(member)
            if not node.connection:
                if attempt := self._poll_tasks.pop(actual, None):
                    attempt.cancel()
                self._poll_tasks[actual] = asyncio.create_task(self._poll_node(node))
            named = (actual if name == alias else name for name in self._members.named)
            self._members.named = tuple(dict.fromkeys(named))
            self._mesh.rename_seed_node(alias, actual)
            del self._members.nodes[alias]

    def _mark_temporary_nodes_left(
        self, views: Mapping[NodeId, dict[NodeId, PolledState]], members: frozenset[NodeId]
    ) -> None:
        """Change the state of temporary nodes from "dead" to "left" after they disconnect. An
        example is a remote shell that the user has closed.
        """
        alive = {n for row in views.values() for n in row if row[n].state is MemberState.ALIVE}
        for name, row in views.items():
            for other, opinion in row.items():
                gone = opinion.state is MemberState.DEAD and other not in alive
                if gone and other not in members and len(self._left) < NODES_LISTED_MAX:
                    self._left.add((name, other))
                    row[other] = PolledState(MemberState.LEFT)
        # Keep these entries, because a missing entry would be reported as a removal.
        for name, other in self._left:
            if name in views:
                views[name].setdefault(other, PolledState(MemberState.LEFT))

    def _keep_members_dead(
        self, views: Mapping[NodeId, dict[NodeId, PolledState]], members: frozenset[NodeId]
    ) -> None:
        """Keep a member dead in a node's view until the two nodes connect.

        The mesh has no state for a member that is running again, but that the node has never been
        connected to. The missing entry would be reported as a removal.
        """
        for name, row in views.items():
            for other in sorted(members.intersection(self._marked_dead.get(name, ()))):
                row.setdefault(other, PolledState(MemberState.DEAD))
            dead = (other for other in row if row[other].state is MemberState.DEAD)
            self._marked_dead[name] = members.intersection(dead)

    def _refresh_epmd_names(self) -> None:
        """Periodically refresh the port mappers' node lists in a background task."""
        if self._epmd_task is not None and self._epmd_task.done():
            self._registrations, self._epmd_task = self._epmd_task.result(), None
        now = self._options.clock()
        if self._epmd_task is None and now >= self._next_epmd_query_at:
            hosts = {
                host_of(n)
                for n, m in self._members.nodes.items()
                if not m.error_message
                and not m.transport.specified_port(n)
                and not m.transport.hosts
            }
            self._next_epmd_query_at = now + SLOW_POLL_EVERY_S
            self._epmd_task = asyncio.create_task(
                query_port_mappers(sorted(hosts)[:HOSTS_MAX], self._options.epmd)
            )

    def _build_poll(self, interval_us: int) -> Poll:
        nodes, named = self._members.nodes, self._members.named
        fresh = {m.name: m for m in nodes.values() if m.fresh}
        responding = [m for m in nodes.values() if m.fresh or not m.error_message]
        listings = {m.name: m.listing for m in responding if m.listing is not None}
        missed = self._members.down_nodes(responding)
        absent = {
            n: message
            for n, message in self._members.absent_seed_errors(responding).items()
            if n not in missed
        }
        down = missed.union(n for n in absent if not nodes[n].refuses)
        for member in responding:
            if self._creations.setdefault(member.name, member.creation) != member.creation:
                self._creations[member.name] = member.creation
                self._mesh.record_restart(member.name)
                self._marked_dead.pop(member.name, None)
        self._mesh.record_past_links(lost_links(responding))
        views = self._mesh.build_membership_views(listings, self._options.clock(), down)
        expected = self._members.expected_nodes(responding)
        self._mark_temporary_nodes_left(views, expected)
        isolated = expected_peers_by_isolated_node(listings, views, frozenset(named))
        self._keep_members_dead(views, expected)
        rows = {name: build_polled_node(member, views[name]) for name, member in fresh.items()}
        for member in fresh.values():
            member.fresh = False
        known = self._members.known_disconnected_nodes()
        silent = {
            m.name: m.error_message
            for m in nodes.values()
            if m.error_message and m.name not in rows
        }
        members = missed.union(named)
        unrelated = {n for n in silent if n not in members and not self._mesh.was_seen_recently(n)}
        other_cookie = frozenset(n for n in silent if nodes[n].other_cookie)
        for name in unrelated - (other_cookie & known) - self._poll_tasks.keys():
            del nodes[name]
            self._marked_dead.pop(name, None)
        silent = {n: message for n, message in silent.items() if n not in unrelated}
        failures = {name: nodes[name].failure_kind for name in silent}
        at = clock.now()
        reported = {*named, *self._poll_tasks, *(name for row in views.values() for name in row)}
        states = {
            m.name: build_node_state(m, reported)._replace(
                expected_peers=isolated.get(m.name, frozenset()),
                named=m.name in named,
                is_expected=m.name in expected,
            )
            for m in responding
            if m.listing is not None
        }
        # The port mappers' lists can be stale, so exclude nodes that have since become unreachable.
        hidden = {name for listing in listings.values() for name in listing.hidden}
        registered = registered_nodes(self._registrations, {*nodes, *hidden, *known})
        registered = registered.difference(silent)
        unreachable = self._members.classify_unreachable(silent, other_cookie, missed)._replace(
            absent=absent
        )
        findings, unsettled = self._health_checker.check(states, unreachable, registered, at)
        booting = {n: nodes[n].boot.progress for n in silent if nodes[n].booting}
        findings += tuple(check_booting_nodes(booting, others_respond=bool(states)))
        findings += tuple(version_notices({m.name: m.responses for m in responding}))
        # Over a slow link, the first contact with a node can take longer than one poll.
        unsettled |= any(not (nodes[n].listing or nodes[n].error_message) for n in self._poll_tasks)
        measures = any(member.is_first_scan_running for member in responding)
        measures |= self._health_checker.positions.is_measuring
        peers = (listing.nodes for listing in listings.values())
        return Poll(
            at,
            interval_us,
            rows,
            silent,
            replace(
                self.info,
                engine="RabbitMQ" if self._health_checker.broker_evidence else self.info.engine,
                every_us=interval_us,
                recovery_notes=healing_conditions_and_actions(states),
            ),
            findings,
            unsettled or measures,
            measuring=measures,
            skipped_checks=merge_skipped_checks(
                {m.name: find_failed_checks(m.responses) for m in responding}
            ),
            failures=failures,
            evidence=self._health_checker.broker_evidence
            or Evidence(tuple(sorted(members.union(states, *peers))), service=""),
            pending=self._health_checker.pending_findings,
        )

    @property
    def failure(self) -> PollError | None:
        """The error to report if none of the nodes that the user listed can be polled. Otherwise
        None.
        """
        if self._withdrawal:
            return self._withdrawal
        named = [self._members.nodes[name] for name in self._members.named]
        if not all(member.error_message for member in named):
            return None
        first = named[0]
        if first.stuck:
            causes = silence_causes()
            if self._options.transport.tls is not None and not first.connection:
                causes = silence_causes("paused, hung or not using TLS")
            advice = f"{CHECK_HUNG_SERVER}, or try another node's name"
            return PollError("timeout", f"{first.name} {UNRESPONSIVE}: it is {causes}; {advice}")
        if self._other_names and not first.connection:
            names = ", ".join(self._other_names[:HOSTS_MAX])
            return PollError(first.failure_kind, f"{first.error_message}; epmd has {names}")
        if first.ended and not first.transport.specified_port(first.name) and not first.connection:
            return PollError(
                first.failure_kind, f"{first.error_message}; {no_epmd_advice(first.name)}"
            )
        return PollError(first.failure_kind, first.error_message)

    async def close(self) -> None:
        await cancel_and_wait(*self._poll_tasks.values(), self._epmd_task)
        self._poll_tasks.clear()
        await self._certificates.close()
        await self._application.close()
        await asyncio.gather(*(member.close() for member in self._members.nodes.values()))


def open_engine(scheme: str, location: str, _on_fact: object) -> ErlangAdapter:
    """Create an adapter for `NAME@HOST[:PORT],...[?OPTIONS]`.

    Raises ValueError if a node name is malformed, and EngineError if a name is not ASCII or an
    option or the cookie is invalid.
    """
    nodes, _, query = location.partition("?")
    if not nodes.isascii():
        invalid = next(character for character in nodes if not character.isascii())
        raise EngineError(
            f"the Erlang node name contains the non-ASCII character {invalid!r}; specify another node of "
            "that cluster"
        )
    options = {key: values[-1] for key, values in parse_qs(query).items()}
    ports = parse_node_ports(nodes)
    try:
        secret = load_cookie(options.get("cookie-file", ""))
        epmd = parse_epmd_port(options.get("epmd", ""))
        transport = build_transport(scheme, ports, options)
        return ErlangAdapter(list(ports), epmd, secret, Random(randbits(64)), transport)
    except ErlangError as error:
        raise EngineError(str(error)) from None
