"""Diagnoses an Erlang cluster from the latest responses of its nodes.

`ErlangHealthChecker` returns findings for the following problems, most severe first:

- A RabbitMQ broker has a problem (see `rabbitmq.health`).
- Mnesia is partitioned, or is not running on a node that has table replicas.
- A `global` lock blocks other processes.
- An application was started but is no longer running.
- A process receives more messages than it handles.
- A node is near its limit of atoms, processes or ports.
- A setting differs between the nodes (see `settings`).
- Connections keep dropping (see `reconnections`).
- Running nodes are not connected to each other (see `links`).
- A node has a different cookie, or is registered in epmd but not connected.
- A node is connected to its peers but doesn't respond to the inspector.

Nodes respond at different times, so their responses can disagree while a node starts, joins or
leaves. Most problems are therefore reported only after they persist. Until then, the result is
marked as unsettled.

The checks have these limits:

- Drops of a connection between two polls are visible only with OTP 25.1 or later. A remote shell
  gets the reason for the next drop from `net_kernel:monitor_nodes(true, [nodedown_reason])`.
- An application's `global` lock is reported only if some node has more waiting processes than there
  are locks.
- File descriptors that don't belong to a port aren't counted.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from cluster.client.network.routing import silence_causes
from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.findings import CandidateFinding, FindingDebouncer
from cluster.util.grammar import joined, with_verb
from cluster.util.quantities import duration
from cluster.values.members import NodeId
from cluster.values.observer.evidence import Evidence
from cluster.values.observer.findings import OUT_OF_REACH, Finding
from cluster.values.snapshot import ProcessRow
from masterless.adapters.erlang.commands import shell_language_of
from masterless.adapters.erlang.health import links as health_links
from masterless.adapters.erlang.health import mnesia as erlang_mnesia
from masterless.adapters.erlang.health.reconnections import (
    CONNECTIONS_UNSTABLE,
    ReconnectionTracker,
)
from masterless.adapters.erlang.health.settings import TICKS_TOO_RARE, find_different_settings
from masterless.adapters.erlang.rabbitmq.cluster import BrokerCluster
from masterless.adapters.erlang.rabbitmq.evidence import build_health_evidence
from masterless.adapters.erlang.rabbitmq.health import check_metadata_locks, find_broker_problems
from masterless.adapters.erlang.rabbitmq.positions import PositionTracker
from masterless.adapters.erlang.rabbitmq.promotions import PromotionTracker
from masterless.adapters.erlang.readers.global_locks import find_stuck_locks
from masterless.adapters.erlang.readers.limits import find_resources_near_limit
from masterless.adapters.erlang.readers.processes import (
    CALL_S,
    LONG_QUEUE,
    SERVER_BACKLOG,
    STUCK_AFTER_US,
    is_otp_server,
)
from masterless.adapters.erlang.readers.stopped_applications import MNESIA, TOOLS
from masterless.adapters.erlang.replies import NodeStates, UnreachableNodes

LASTS_US: Final = 2_500_000
"""Microseconds that a problem must persist before it is reported. Mnesia's state is polled once per
second.
"""
IMMEDIATE_CODES: Final = (
    "messages-wait",
    "space-short",
    "not-connected",
    OUT_OF_REACH,
    "was-connected",
)
"""Finding codes that are reported immediately. A mailbox backlog has already been measured twice,
a limit needs no confirmation, and the other codes are informational.
"""
SHRINKING_DELAY_MAX_S: Final = 30.0
"""Mailbox delay, in seconds, above which a backlog is reported even if it is shrinking."""
MAILBOX_FINDINGS_MAX: Final = 3
READY_US: Final = 30_000_000
"""Microseconds that a node is given to start its applications."""
PEERS_MIN: Final = 2
"""Number of peers that must run the same applications before another node is expected to run them
too.
"""
FindingsAndUnsettled = tuple[tuple[Finding, ...], bool]
"""The confirmed findings, and whether another problem is still too recent to report."""


class ErlangHealthChecker:
    """The health checks for an Erlang cluster. The checker tracks when each problem first appeared."""

    def __init__(self) -> None:
        self._tracker = FindingDebouncer()
        self.positions = PositionTracker()
        self.reconnections = ReconnectionTracker()
        self._promotions = PromotionTracker()
        self.broker_evidence: Evidence | None = None
        """The evidence of the last check about RabbitMQ, or None if no node has a broker."""

    @property
    def pending_findings(self) -> tuple[Finding, ...]:
        """The problems of the last check that were too recent to report."""
        return self._tracker.pending

    def check(
        self,
        states: NodeStates,
        unreachable: UnreachableNodes,
        epmd_nodes: frozenset[NodeId],
        now: int,
    ) -> FindingsAndUnsettled:
        """Run the health checks on one poll, and return the problems found and a flag.

        The flag is true if another problem is still too recent to report. `epmd_nodes` contains the
        nodes that are registered with epmd on the cluster's hosts.
        """
        linked = frozenset(name for state in states.values() for name in state.connected)
        stuck = unreachable.hung & linked
        # A broker manages Mnesia, its applications and its connections itself.
        brokers = {name: state for name, state in states.items() if state.broker}
        others = {name: state for name, state in states.items() if not state.broker}
        cluster = BrokerCluster(states, unreachable)
        self.positions.update(cluster)
        self.broker_evidence = build_health_evidence(cluster, self.positions) if brokers else None
        broker_problems = tuple(find_broker_problems(cluster))
        # The processes of working brokers queue up while they wait for a failed broker.
        without_victims = others if any(each.alarm for each in broker_problems) else states
        settings = tuple(find_different_settings(cluster))
        drops = self.reconnections.check(states, now)
        if any(each.subcode == TICKS_TOO_RARE for each in settings):
            drops = []  # The tick times explain them.
        candidates = (
            *self._promotions.check(cluster, now),
            *broker_problems,
            *check_metadata_locks({} if stuck else brokers),
            *erlang_mnesia.find_mnesia_partitions(others),
            *erlang_mnesia.check_unjoined_schemas(others),
            *erlang_mnesia.find_unavailable_tables(others, unreachable.hung),
            *erlang_mnesia.find_hanging_operations(others, stuck),
            *erlang_mnesia.find_tables_without_majority(others, unreachable.hung),
            *erlang_mnesia.find_stopped_mnesia(others),
            *_report_hung_nodes(states, stuck),
            *_check_lost_nodes(unreachable, linked),
            *_check_absent_seed_nodes(unreachable),
            *erlang_mnesia.find_missing_replicas(others, unreachable),
            *_check_hung_application_starts(others, now),
            *_find_stopped_applications(others),
            *_find_missing_applications(others),
            *_find_mailbox_backlogs(without_victims),
            *find_resources_near_limit(states),
            *drops,
            *health_links.find_incompatible_nodes(states),
            *health_links.find_isolated_nodes(others),
            *health_links.find_missing_links(states),
            *_find_cookie_mismatches(states, unreachable.other_cookie - linked),
            *_find_unconnected_nodes(states, epmd_nodes - unreachable.other_cookie),
            *_report_dropped_connections(unreachable.full & linked),
            *_report_unreachable_peers(unreachable.never_reached & linked),
            # RabbitMQ knows its members, so any other former peer was a tool such as rabbitmqctl.
            *_check_former_peers({} if brokers else states, epmd_nodes | unreachable.other_cookie),
        )
        may_be_lagging = self.positions.is_measuring or _has_lagging_broker(self.broker_evidence)
        findings, unsettled = self._tracker.update(
            (
                *erlang_mnesia.find_blocking_locks(others, stuck),
                *map(CandidateFinding, settings),
                # The holder of a lock waits for every connected node, so it can be a mere victim.
                *find_stuck_locks({} if stuck or may_be_lagging else without_victims),
                *(CandidateFinding(finding, _confirmation_us(finding)) for finding in candidates),
            ),
            now,
        )
        # A problem that appears in the first polls is assumed to predate the inspection.
        startup_end = self._tracker.began + LASTS_US
        return tuple(
            replace(t, since=0) if t.since <= startup_end else t for t in findings
        ), unsettled


def _confirmation_us(finding: Finding) -> int:
    """Return how long a problem must persist. Repeated drops are confirmed by their count."""
    if finding.code in IMMEDIATE_CODES or finding.subcode == CONNECTIONS_UNSTABLE:
        return 0
    return LASTS_US


def _has_lagging_broker(evidence: Evidence | None) -> bool:
    if evidence is None:
        return False
    replicas = (each for requirement in evidence.requirements for each in requirement.replicas)
    return any(each.state == "behind" and not each.is_recovering for each in replicas)


# --- unreachable nodes ----------------------------------------------------------------------------


def _report_hung_nodes(states: NodeStates, names: frozenset[NodeId]) -> Iterator[Finding]:
    if nodes := tuple(sorted(names)):
        impact = f"Calls to {joined(nodes)} hang"
        subject = "it is" if len(names) == 1 else "they are"
        detection_s = max(state.detection_s for state in states.values())
        short = f"{subject} {silence_causes()}"
        cause = short
        if all(names.issubset(state.connected) for state in states.values()):
            cause += f"; peers will detect this within {detection_s} s"
        yield Finding("member-away", impact, cause, nodes, short_cause=short, subcode="node-stuck")


def _check_lost_nodes(
    unreachable: UnreachableNodes, connected: frozenset[NodeId]
) -> Iterator[Finding]:
    for name in sorted(connected & {*unreachable.lost}):
        yield Finding(
            "member-away",
            f"{name} is no longer reachable",
            unreachable.lost[name],
            (name,),
            short_cause=unreachable.short_causes.get(name, ""),
            subcode="connection-lost",
        )


def _check_absent_seed_nodes(unreachable: UnreachableNodes) -> Iterator[Finding]:
    """Report the nodes that the user listed but that are down or unreachable. Every listed node is
    expected to be running.
    """
    if down := sorted(name for name, cause in unreachable.absent.items() if not cause):
        verb, pronoun = ("is", "it") if len(down) == 1 else ("are", "them")
        impact = f"{joined(down)} {verb} not running"
        start = f"start {pronoun}"
        yield Finding(
            "member-away",
            impact,
            nodes=tuple(down),
            short_step=start,
            subcode="node-down",
        ).with_steps([start, "alternatively, correct the address"])
    for name, cause in sorted(unreachable.absent.items()):
        if cause:
            yield Finding(
                "member-away",
                f"{name} is unreachable",
                f"it is {silence_causes()}" if name in unreachable.hung else cause,
                (name,),
                short_cause=unreachable.short_causes.get(name, ""),
                subcode="node-unreachable",
            )


def _report_dropped_connections(names: frozenset[NodeId]) -> Iterator[Finding]:
    if nodes := tuple(sorted(names)):
        verb, subject = ("accepts", "it is") if len(names) == 1 else ("accept", "they are")
        impact = f"{joined(nodes)} {verb} no new connections"
        cause = f"{subject} probably at the process limit (+P) or port limit (+Q)"
        yield Finding(
            "member-away", impact, cause, nodes, next_step="check the log", subcode="node-full"
        )


def _report_unreachable_peers(names: frozenset[NodeId]) -> Iterator[Finding]:
    if nodes := tuple(sorted(names)):
        impact = f"{joined(nodes)} cannot be reached from here"
        cause = "peers are connected to " + ("it" if len(names) == 1 else "them")
        yield Finding(OUT_OF_REACH, impact, cause, nodes, alarm=False, subcode="reachable-by-peers")


def _check_former_peers(states: NodeStates, running: frozenset[NodeId]) -> Iterator[Finding]:
    """Report former peers, which the cluster knows only because it once lost a connection to them.
    Nodes in `running` are excluded.
    """
    linked = {name for state in states.values() for name in (*state.connected, *state.hidden)}
    known = running.union(linked, states)
    former_peers = {name: state.disconnected - known for name, state in states.items()}
    if gone := frozenset[NodeId]().union(*former_peers.values()):
        observer = next(
            (name for name in sorted(former_peers) if former_peers[name] == gone), "the other nodes"
        )
        impact = f"{with_verb(sorted(gone), 'was', 'were')} recently connected to {observer}"
        yield Finding("was-connected", impact, alarm=False, subcode="former-peer")


# --- applications ----------------------------------------------------------------------------------


def _check_hung_application_starts(states: NodeStates, now: int) -> Iterator[Finding]:
    """Yield findings for applications that hang during startup, except on nodes that started
    recently.
    """
    nodes_by_application: dict[str, list[NodeId]] = {}
    for name, state in sorted(states.items()):
        ready = not state.started_at or now - state.started_at >= READY_US
        for application in state.applications.starting if ready else ():
            nodes_by_application.setdefault(application, []).append(name)
    for application, names in sorted(nodes_by_application.items()):
        yield starting_application_finding(application, names)


def starting_application_finding(application: str, nodes: list[NodeId]) -> Finding:
    """Return the alarm for an application whose start function hangs on the given nodes.

    The later applications of the release are waiting too. On the node, this expression shows where
    `start/2` is blocked, if `quiz` is the application's callback module:

        [S || P <- processes(), {_, S} <- [process_info(P, current_stacktrace)],
              lists:keymember(quiz, 1, S)].
    """
    impact = f"`{application}` is still starting on {joined(nodes)}"
    cause = "calls to it there block until its start function returns"
    return Finding(
        "application-stopped", impact, cause, tuple(nodes), subcode="application-starting"
    )


def _find_missing_applications(states: NodeStates) -> Iterator[Finding]:
    """Report each node that the user listed and that lacks an application which all other nodes
    run.

    This usually means that the node restarted without the application. The check applies only if
    all other nodes run the same applications.
    """
    for name, state in sorted(states.items()):
        applications = state.applications
        peers = {
            peer_state.applications.runs for other, peer_state in states.items() if other != name
        }
        if not state.named or applications.starting or len(states) <= PEERS_MIN or len(peers) != 1:
            continue
        (peer_applications,) = peers
        known = applications.elsewhere.union(
            applications.crashed, applications.stopped, applications.left_code
        )
        missing = sorted(peer_applications - applications.runs - known - TOOLS - {MNESIA})
        if missing and applications.runs and applications.runs < peer_applications:
            more = f" and {len(missing) - 1} more" if len(missing) > 1 else ""
            impact = f"`{missing[0]}`{more} {'are' if more else 'is'} not running on {name}"
            others = joined(sorted(states.keys() - {name}))
            start = shell_language_of(state).format_start_applications(missing)
            yield Finding(
                "application-stopped",
                impact,
                f"{others} run {'them' if more else 'it'}",
                (name,),
                next_step=f"run {start} there",
                subcode="application-missing",
            )


def _find_stopped_applications(node_states: NodeStates) -> Iterator[Finding]:
    """Yield findings for applications that have stopped on running nodes. Applications that stopped
    on the same nodes share a finding.

    If an application has only finished its work, `application:stop/1` clears its finding. An
    application that is started as `permanent` stops its node when it fails.
    """
    states = {name: state.applications for name, state in node_states.items()}
    known = dict.fromkeys(
        application
        for b in states.values()
        for application in (*b.stopped, *sorted(b.crashed | b.left_code))
        if application != MNESIA
    )
    groups: dict[tuple[tuple[NodeId, ...], tuple[NodeId, ...]], list[str]] = {}
    for application in known:
        running_on = tuple(sorted(name for name, b in states.items() if application in b.runs))
        if running_on and any(application in b.elsewhere for b in states.values()):
            continue  # A distributed application runs on only one of its nodes.
        down = tuple(
            name
            for name, b in sorted(states.items())
            if application in b.crashed.union(b.stopped)
            or (running_on and application in b.left_code)
        )
        if down:
            groups.setdefault((down, running_on), []).append(application)
    for (down, running_on), names in sorted(groups.items(), key=lambda group: bool(group[0][1])):
        is_single = len(names) == 1
        subject = f"`{names[0]}`" if is_single else f"`{names[0]}` and {len(names) - 1} more"
        stopped = f"{'has' if is_single else 'have'} stopped on {joined(down)}"
        start = shell_language_of(node_states[down[0]]).format_start_applications(names)
        if running_on:
            verb, pronoun = "runs" if len(running_on) == 1 else "run", "it" if is_single else "them"
            impact = f"{subject} {stopped}; {joined(running_on)} still {verb} {pronoun}"
            cause, step = "", f"run {start} on {joined(down)}"
        else:
            impact = f"No node runs {subject} any more"
            cause, step = f"{'it' if is_single else 'they'} {stopped}", f"run {start} there"
        subcode = "stopped-on-some-nodes" if running_on else "stopped-everywhere"
        yield Finding("application-stopped", impact, cause, down, next_step=step, subcode=subcode)


# --- processes -------------------------------------------------------------------------------------


def _find_mailbox_backlogs(states: NodeStates) -> Iterator[Finding]:
    """Yield a finding for the worst mailbox backlog on each node.

    A process that handles no messages ranks above one with a long delay. If stuck processes wait
    for each other, the process at the end of the chain ranks first, because it blocks the others.

    Reducing the load doesn't help a process that handles no messages. In a slow process, the calls
    that have timed out stay in the mailbox ahead of new requests.
    """
    labels = {
        f"{name} {identifier}": _format_process(name, row)
        for name, state in states.items()
        for row in state.processes
        for identifier in (row.name, row.process)
        if identifier
    }
    hung = {
        _format_process(name, row)
        for name, state in states.items()
        for row in state.processes
        if row.consumed_nothing
    }

    def awaited_processes(name: NodeId, row: ProcessRow) -> list[str]:
        references = states[name].waits.get(row.process, frozenset())
        callees = sorted(
            {labels.get(callee, _format_process_reference(callee)) for callee in references}
        )
        stuck = [callee for callee in callees if callee in hung]
        return stuck or (callees if len(callees) == 1 else [])

    def severity_sort_key(candidate: tuple[NodeId, ProcessRow]) -> tuple[bool, bool, float, int]:
        name, row = candidate
        blocks_others = row.consumed_nothing and hung.isdisjoint(awaited_processes(name, row))
        return row.consumed_nothing, blocks_others, _mailbox_wait_s(row), row.queue

    worst = [
        max(((name, row) for row in backlogged), key=severity_sort_key)
        for name, state in states.items()
        if (backlogged := [row for row in state.processes if _has_backlog(row)])
    ]
    for name, row in sorted(worst, key=severity_sort_key, reverse=True)[:MAILBOX_FINDINGS_MAX]:
        others = awaited_processes(name, row)
        detail = f"; it is in {row.now}" if row.now else ""
        if others:
            detail = f"; it is waiting for {others[0]}"
        wait_s = _mailbox_wait_s(row)
        if row.consumed_nothing:
            subcode = "mailbox-stuck"
            impact, trend = "Calls hang", f"none was processed in {STUCK_AFTER_US // 1_000_000} s"
        elif wait_s >= CALL_S:
            subcode = "mailbox-slow"
            impact = f"Calls wait {_format_delay(wait_s)}"
            trend = f"it processes {_format_rate(row.consumed_per_s)}"
        elif row.queue_grew:
            subcode = "mailbox-growing"
            impact, trend = "Call latency is rising", "the queue is growing"
        else:
            subcode = "mailbox-not-shrinking"
            impact, trend = "Calls are delayed", "the queue is not shrinking"
        backlog = f"{row.queue:,} messages are queued and {trend}"
        yield Finding(
            "messages-wait",
            f"{impact} at {_format_process(name, row)}",
            f"{backlog}{detail}",
            (name,),
            short_cause=backlog if detail else "",
            subcode=subcode,
        )


def _format_process(node: NodeId, row: ProcessRow) -> str:
    return f"`{row.name or row.initial_call or row.process}` on {node}"


def _format_process_reference(process: str) -> str:
    """Format a process that is given as "NODE PROCESS" for display."""
    node, _, identifier = process.partition(" ")
    return f"`{identifier}` on {node}"


def _has_backlog(row: ProcessRow) -> bool:
    """Return whether a process's mailbox is so long that calls to the process time out, or soon
    will.

    A process that is not an OTP server has higher thresholds, because it can leave unwanted
    messages in its mailbox.
    """
    late = (
        is_otp_server(row)
        and row.queue >= SERVER_BACKLOG
        and _mailbox_wait_s(row) >= (CALL_S if row.queue_not_shrinking else SHRINKING_DELAY_MAX_S)
    )
    return row.consumed_nothing or late or (row.queue_not_shrinking and row.queue >= LONG_QUEUE)


def _mailbox_wait_s(row: ProcessRow) -> float:
    """Return the seconds that a new message would wait in the mailbox, or 0 if that is unknown."""
    return row.queue / row.consumed_per_s if row.consumed_per_s > 0 else 0.0


def _format_delay(seconds: float) -> str:
    return f"{seconds:.0f} s" if seconds < 100 else duration(round(seconds / 60) * 60_000_000)


def _format_rate(per_second: float) -> str:
    return (
        f"{per_second:,.0f} per second" if per_second >= 1 else f"{per_second * 60:.0f} per minute"
    )


# --- links -----------------------------------------------------------------------------------------


def _find_cookie_mismatches(states: NodeStates, names: frozenset[NodeId]) -> Iterator[Finding]:
    if names and states:
        nodes = tuple(sorted(names))
        subject, cause = with_verb(nodes, "has", "have"), "they cannot connect"
        impact = f"{subject} a different cookie from {joined(sorted(states))}"
        yield Finding("links-missing", impact, cause, nodes, subcode="cookie-differs")


def _find_unconnected_nodes(states: NodeStates, epmd_nodes: frozenset[NodeId]) -> Iterator[Finding]:
    """Yield an informational finding for nodes that run on the cluster's hosts but are not
    connected to it.
    """
    connected = {n for state in states.values() for n in (*state.connected, *state.hidden)}
    alone = sorted(epmd_nodes - connected - {*states})
    if alone:
        verb, pronoun = ("is", "it") if len(alone) == 1 else ("are", "them")
        impact = f"{joined(alone)} {verb} also running, but no node here is connected to {pronoun}"
        yield Finding(
            "not-connected", impact, nodes=tuple(alone), alarm=False, subcode="only-in-epmd"
        )


DIAGNOSES: Final = (
    Diagnosis("member-away", ("node-down",), "affected", "A node is down."),
    Diagnosis("member-away", ("node-stuck",), "affected", "A node is paused or hung."),
    Diagnosis(
        "member-away",
        ("node-unreachable", "connection-lost"),
        "affected",
        "A node can't be reached, or can no longer be reached.",
    ),
    Diagnosis(
        "member-away",
        ("node-full",),
        "affected",
        "A node accepts no new connections, probably because of its process or port limit.",
    ),
    Diagnosis(
        "out-of-reach",
        ("reachable-by-peers",),
        "none",
        "A node can't be reached from here, but its peers are connected to it.",
    ),
    Diagnosis("was-connected", ("former-peer",), "none", "A node has disconnected recently."),
    Diagnosis(
        "not-connected",
        ("only-in-epmd",),
        "none",
        "A node is registered with epmd, but no member is connected to it.",
    ),
    Diagnosis(
        "links-missing", ("cookie-differs",), "affected", "The nodes have different cookies."
    ),
    Diagnosis(
        "application-stopped",
        ("stopped-on-some-nodes", "stopped-everywhere"),
        "affected",
        "An application has stopped.",
    ),
    Diagnosis(
        "application-stopped",
        ("application-missing",),
        "affected",
        "A node doesn't run an application that its peers run.",
    ),
    Diagnosis(
        "application-stopped",
        ("application-starting",),
        "affected",
        "An application has not finished starting.",
    ),
    Diagnosis(
        "messages-wait",
        ("mailbox-stuck",),
        "affected",
        "A process has queued messages, and handles none.",
    ),
    Diagnosis(
        "messages-wait",
        ("mailbox-slow",),
        "affected",
        "A process has so many queued messages that calls can time out.",
    ),
    Diagnosis(
        "messages-wait",
        ("mailbox-growing", "mailbox-not-shrinking"),
        "affected",
        "A process has a long queue, which is growing or not shrinking.",
    ),
)
