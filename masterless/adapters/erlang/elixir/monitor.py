"""Combines the application state of all nodes into the fields and findings of a poll."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Mapping, Set
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.observe.polling.mesh import ConnectedNodes
from cluster.observe.polling.poll import Poll, PolledNode
from cluster.values.members import NodeId
from cluster.values.observer.observed import NamedProcess, SkippedCheck
from masterless.adapters.erlang.client import ErlangNode
from masterless.adapters.erlang.dist.terms import Pid
from masterless.adapters.erlang.elixir import pubsub
from masterless.adapters.erlang.elixir.health.checker import ApplicationHealthChecker
from masterless.adapters.erlang.elixir.horde import HordeState
from masterless.adapters.erlang.elixir.names import RegistryNames
from masterless.adapters.erlang.elixir.node import NAMES_TOPIC, ApplicationReader
from masterless.adapters.erlang.elixir.remote import RpcClient
from masterless.adapters.erlang.elixir.state import ApplicationState
from masterless.adapters.erlang.health.checker import READY_US
from masterless.adapters.erlang.health.skipped_checks import (
    find_unsupported_checks,
    merge_skipped_checks,
)
from masterless.adapters.erlang.readers.libraries import (
    ASKED_MAX,
    UNKNOWN,
    HordeSummary,
    RegisteredNames,
    count_shards,
)
from masterless.adapters.erlang.replies import strip_elixir_prefix

WAIT_S: Final = 0.05
"""Seconds that a poll waits for the reads that it starts. Slower reads appear in a later poll."""
FIRST_WAIT_S: Final = 0.5
URGENT_S: Final = 15.0
"""Seconds for which the reads stay urgent after a node connects or disconnects."""


class MonitoredNode(NamedTuple):
    member: ErlangNode
    connection: int
    reader: ApplicationReader

    @property
    def connected_nodes(self) -> ConnectedNodes:
        return self.member.listing or ConnectedNodes(frozenset())


class ApplicationMonitor:
    """A monitor that reads the application state of all connected nodes and runs health checks that
    compare the results.
    """

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._nodes: dict[NodeId, MonitoredNode] = {}
        self._checker = ApplicationHealthChecker()
        self._connections: dict[NodeId, frozenset[NodeId]] = {}
        self._urgent_until = 0.0
        self._is_confirming = False

    @property
    def monitored_nodes(self) -> Mapping[NodeId, MonitoredNode]:
        """A live view of the nodes that respond."""
        return self._nodes

    async def refresh(self, members: Iterable[ErlangNode]) -> None:
        """Start the reads that are due, wait briefly for them, and update each node's details."""
        wait_s = WAIT_S if self._nodes else FIRST_WAIT_S
        await self._sync_readers(
            [m for m in members if m.listing is not None and not m.error_message]
        )
        connections = {name: node.connected_nodes.nodes for name, node in self._nodes.items()}
        if self._connections and connections != self._connections:
            self._urgent_until = self._clock() + URGENT_S
        self._connections = connections
        self._collect_awaited_server_names()
        for node in self._nodes.values():
            node.reader.trackers = node.member.responses.libraries.trackers
        deadline = self._clock() + wait_s
        # The first round finds the libraries, and the second round reads them.
        for _ in range(2):
            urgent = self._is_confirming or self._clock() < self._urgent_until
            tasks = [
                task
                for node in self._nodes.values()
                for task in node.reader.start_reads(
                    node.connected_nodes.nodes, node.member.responses.processes, urgent=urgent
                )
            ]
            if tasks:
                await asyncio.wait(tasks, timeout=max(0.0, deadline - self._clock()))
        for node in self._nodes.values():
            reader, answers = node.reader, node.member.responses
            hordes = (
                _summarize_horde(horde, reader.names.get(horde.label))
                for horde in reader.horde_states
            )
            answers.libraries = replace(
                answers.libraries,
                hordes=tuple(hordes),
                rings=tuple(reader.rings.layouts),
                pubsubs=tuple(reader.pubsubs),
            )

    def _collect_awaited_server_names(self) -> None:
        """Collect the registered names that blocked servers on any node are calling. Pass each name
        to the reader for the node that hosts it.
        """
        blocked = (each for node in self._nodes.values() for each in node.reader.servers.blocked)
        calls = (server.monitored[0] for server in blocked if len(server.monitored) == 1)
        named = [target for target in calls if not isinstance(target, Pid)]
        for name, node in self._nodes.items():
            node.reader.called_names = frozenset(called for called, host in named if host == name)

    async def _sync_readers(self, members: list[ErlangNode]) -> None:
        """Ensure that each given node has one reader for its current connection, and close all
        other readers.
        """
        current = {member.name: member for member in members}
        for name, node in list(self._nodes.items()):
            if current.get(name) is not node.member or node.member.connection != node.connection:
                await self._nodes.pop(name).reader.close()
        for name in current.keys() - self._nodes.keys():
            member = current[name]
            reader = ApplicationReader(name, RpcClient(member.call), self._clock)
            self._nodes[name] = MonitoredNode(member, member.connection, reader)

    async def close(self) -> None:
        await self._sync_readers([])

    def with_application_state(self, poll: Poll, reported_nodes: Set[NodeId]) -> Poll:
        """Return a copy of `poll` that also contains the application's state and findings.

        `reported_nodes` contains the nodes that `poll` already reports when they are absent.
        """
        states = {name: _application_state_of(node, poll.at) for name, node in self._nodes.items()}
        findings, self._is_confirming = self._checker.check(states, reported_nodes, poll.at)
        is_pending = self._is_confirming or any(
            node.reader.is_first_read_running
            or (node.reader.suspects_blocked_server and not states[name].is_changing)
            for name, node in self._nodes.items()
        )
        return replace(
            poll,
            rows={name: self._with_application_details(row) for name, row in poll.rows.items()},
            findings=tuple(sorted((*poll.findings, *findings), key=lambda entry: not entry.alarm)),
            unsettled=poll.unsettled or is_pending,
            pending=(*poll.pending, *self._checker.pending_findings),
            measuring=poll.measuring or is_pending,
            named_processes=self._named_processes(),
            skipped_checks=(*poll.skipped_checks, *self._skipped_checks()),
        )

    def _with_application_details(self, row: PolledNode) -> PolledNode:
        if row.name not in self._nodes:
            return row
        node = self._nodes[row.name]
        reader, reachable = node.reader, node.connected_nodes.nodes | {row.name}
        hordes = [
            horde.membership_view(reachable)
            for horde in reader.horde_states
            if horde.members is not None
        ]
        return replace(
            row,
            groups=(*hordes, *pubsub.shard_memberships(reader.pubsubs)),
            rings=reader.rings.layouts,
            traffic=reader.traffic,
            traffic_at=reader.traffic_at,
        )

    def _named_processes(self) -> tuple[NamedProcess, ...] | None:
        readers = [node.reader for node in self._nodes.values()]
        if not readers or not all(reader.has_job_run_once(NAMES_TOPIC) for reader in readers):
            return None
        registries = [names for reader in readers for names in reader.names.values()]
        return tuple(process for names in registries for process in names.local)

    def _skipped_checks(self) -> tuple[SkippedCheck, ...]:
        return merge_skipped_checks(
            {
                name: (
                    *find_unsupported_checks(node.member.responses),
                    *node.reader.skipped_checks(),
                )
                for name, node in self._nodes.items()
                if not node.reader.is_stopping
            }
        )


def _application_state_of(node: MonitoredNode, now: int) -> ApplicationState:
    reader, answers = node.reader, node.member.responses
    return ApplicationState(
        connected=node.connected_nodes.nodes,
        hidden=node.connected_nodes.hidden,
        connects_all=node.connected_nodes.connects_all,
        applications=frozenset(answers.applications),
        versions=answers.applications,
        is_changing=reader.is_stopping or bool(answers.application_states.starting),
        is_new=now - answers.started_at < READY_US,
        registered=reader.registered,
        hordes={horde.label: horde for horde in reader.horde_states},
        names=reader.names,
        pubsubs=reader.pubsubs,
        rings=reader.rings.layouts,
        blocked=reader.servers.blocked,
        callees=reader.callees,
        trackers={
            strip_elixir_prefix(tracker.name): count_shards(tracker.name, reader.registered)
            for tracker in answers.libraries.trackers
        },
        presences=reader.presences,
        scopes=reader.pg.scopes,
        creation=node.member.creation,
    )


def _summarize_horde(horde: HordeState, names: RegistryNames | None) -> HordeSummary:
    summary = RegisteredNames()
    if names is not None:
        first = tuple(process.name for process in names.local[:ASKED_MAX])
        summary = RegisteredNames(
            names.total, UNKNOWN if names.skipped else len(names.local), first
        )
    return HordeSummary(
        horde.name,
        None if horde.members is None else tuple(sorted(horde.member_nodes())),
        summary if horde.is_registry else None,
        horde.children,
        horde.responds,
    )
