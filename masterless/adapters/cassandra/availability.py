"""Finds the token ranges that clients can't use, and the nodes that cause it. This module does no I/O.

A coordinator rejects a request if it considers too few replicas up. During a network partition the
result depends on the coordinator, so the ranges are checked for each distinct view.

Cassandra announces a replacement only after a delay, so the advice can still suggest starting the
old node after its replacement has started.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from typing import Final, NamedTuple

from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.errors import PollErrorKind
from cluster.observe.polling.findings import CandidateFinding
from cluster.observe.polling.grouping import group_pairs, separate_failures, sort_nodes
from cluster.observe.polling.poller import SlowQueryError
from cluster.observe.rings.ring_ranges import DegradedRanges, degraded_ranges
from cluster.util.grammar import counted, joined, with_verb
from cluster.util.percentages import format_percent
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.cassandra.liveness import PAUSE_US
from masterless.adapters.cassandra.overload import check_dropped_messages
from masterless.adapters.cassandra.placement import ANY_DC
from masterless.adapters.cassandra.replies import HIBERNATING, REMOVING, STOPPED
from masterless.adapters.cassandra.state import ClusterState, KeyspaceGroup

DISAGREEMENT_US: Final = 3_000_000
"""Microseconds for which nodes may disagree, because each one runs its own failure detector."""
ESTIMATE_NOTE: Final = "estimated from gossip"
LINK_STEP: Final = "check the storage port between the nodes"
LINK_CHECKS: Final = (
    "run nc -z with the peer's address and storage port to check the firewalls and the route",
    "search the logs for SSLHandshakeException to check internode TLS",
    "run nodetool tpstats to check for overload",
)
SHORT_STEP_MAX: Final = 60
"""Number of characters that fit in the dashboard's line for the next step."""
STARTUP_US: Final = 300_000_000
"""Microseconds after its start during which a node might not have opened its client port yet."""


class RecoveryAction(NamedTuple):
    """An action that brings a node back."""

    verb: str
    """The words that precede the node's name in an instruction."""
    stage: str
    """The label of the recovery stage."""


START: Final = RecoveryAction("start", "Start the node")
RESTART: Final = RecoveryAction("restart", "Restart the node")
RESUME: Final = RecoveryAction("resume or restart", "Resume the node")
START_OR_RECONNECT: Final = RecoveryAction("start or reconnect", "Start the node")
RECONNECT: Final = RecoveryAction("check the storage port of", "Reconnect")
AWAIT_REPLACEMENT: Final = RecoveryAction("wait for the replacement of", "Stream data")
AWAIT_REMOVAL: Final = RecoveryAction("follow nodetool removenode status for", "Remove the node")
ENABLE_GOSSIP: Final = RecoveryAction("run nodetool enablegossip on", "Enable gossip")
JOIN: Final = RecoveryAction("run nodetool join on", "Join the ring")


class ReplicaShortage(NamedTuple):
    """The ranges of some keyspaces that have too few live replicas for a consistency level."""

    level: str
    dc: str
    """The data centre whose replicas count, or `ANY_DC`."""
    group: KeyspaceGroup
    ranges: DegradedRanges


class _Outage(NamedTuple):
    """One failure that costs some ranges a consistency level."""

    shortages: list[ReplicaShortage]
    """The affected keyspaces, starting with the worst."""
    failed: frozenset[NodeId]
    coordinators: list[NodeId]
    """The nodes whose clients are affected, or an empty list if all nodes have the same view."""


def check_availability(state: ClusterState) -> Iterator[CandidateFinding]:
    """Yield the findings about availability, most severe first."""
    undersized = list(_find_shortages(state, frozenset()))
    outages = sorted(
        _find_outages(state, undersized), key=lambda outage: _severity_sort_key(outage.shortages[0])
    )
    for number, outage in enumerate(outages):
        lasts_us = 0 if outage.failed <= state.down else DISAGREEMENT_US
        yield CandidateFinding(
            _quorum_finding(state, outage), lasts_us, number, report_at_once=True
        )
    for number, finding in enumerate(_check_replication_factors(state, undersized)):
        yield CandidateFinding(finding, object_id=-1 - number)
    explained = state.withdrawn.union(*(outage.failed for outage in outages))
    for dead in _separate_dead_owners(state, state.down.intersection(state.owners) - explained):
        yield CandidateFinding(
            _dead_owner_finding(state, sort_nodes(dead), clients_fail=bool(outages))
        )
    yield from map(
        CandidateFinding, (*_check_broken_links(state), *_check_nodes_outside_ring(state))
    )
    yield from _check_liveness_disagreement(state)
    yield from _check_client_ports(state)
    yield from map(CandidateFinding, check_dropped_messages(state))


def _severity_sort_key(shortage: ReplicaShortage) -> tuple[bool, bool, float]:
    """Return a key that sorts the worst effect on applications first."""
    return shortage.group.is_system_auth, shortage.dc != ANY_DC, -shortage.ranges.share


def _find_shortages(state: ClusterState, down: frozenset[NodeId]) -> Iterator[ReplicaShortage]:
    for group in state.groups:
        for level, dc, needed in state.levels_to_check(group):
            ranges = degraded_ranges(group.layout, down | state.owners_outside(dc), needed)
            if ranges.share:
                yield ReplicaShortage(level, dc, group, ranges)


def _find_outages(state: ClusterState, undersized: Sequence[ReplicaShortage]) -> Iterator[_Outage]:
    """Yield the outages of each view and data centre, except those that need no failure."""
    permanent = {(s.dc, s.group.names) for s in undersized}

    def shortages_by_dc(down: frozenset[NodeId]) -> dict[str, list[ReplicaShortage]]:
        shortages = sorted(_find_shortages(state, down), key=_severity_sort_key)
        return group_pairs((s.dc, s) for s in shortages if (s.dc, s.group.names) not in permanent)

    for down, coordinators in state.views.items():
        through = coordinators if len(state.views) > 1 else []
        for dc, shortages in shortages_by_dc(down).items():
            remote = state.owners_outside(dc)
            by_range = {nodes - remote for s in shortages for nodes in s.ranges.failed_owners}
            for failed in separate_failures(by_range):
                yield _Outage(shortages_by_dc(failed)[dc], failed, through)


def _ranges_lacking_replica(group: KeyspaceGroup, dead: Collection[NodeId]) -> DegradedRanges:
    return degraded_ranges(group.layout, frozenset(dead), len(group.layout.owners[0]))


def _separate_dead_owners(state: ClusterState, dead: frozenset[NodeId]) -> list[frozenset[NodeId]]:
    by_range = {frozenset([name]) for name in dead}
    for group in state.groups:
        if dead and not group.is_system_auth:
            by_range |= _ranges_lacking_replica(group, dead).failed_owners
    return separate_failures(by_range)


def _check_replication_factors(
    state: ClusterState, shortages: Sequence[ReplicaShortage]
) -> Iterator[Finding]:
    """Report the keyspaces whose replication factor exceeds the number of nodes. `status` fails
    only if a quorum is impossible.
    """
    for group in state.groups:
        sizes = {dc: len(state.owners.keys() - state.owners_outside(dc)) for dc, _ in group.factors}
        excess = [
            f"{factor}{f' in {dc}' if dc else ''}, with {counted(sizes[dc], 'node')}"
            for dc, factor in group.factors
            if factor > sizes[dc]
        ]
        if not excess:
            continue
        worst = next((shortage for shortage in shortages if shortage.group is group), None)
        scope = f" in {worst.dc}" if worst and worst.dc else ""
        steps = [
            "add nodes",
            "alternatively, correct the replication with ALTER KEYSPACE",
            "if you change the replication, run nodetool repair --full afterwards",
        ]
        yield Finding(
            "queries-refused" if worst else "replicas-reduced",
            f"{worst.level if worst else 'Consistency level ALL'} fails for {group.label}{scope}",
            f"the replication factor is {' and '.join(excess)}", alarm=worst is not None,
            short_step="add nodes, or run ALTER KEYSPACE", subcode="too-few-nodes", rings=group.names,
        ).with_steps(steps)  # fmt: skip


def _quorum_finding(state: ClusterState, outage: _Outage) -> Finding:
    """Describe the keyspaces for which one consistency level fails."""
    shortages, failed, coordinators = outage
    level, dc, group, ranges = shortages[0]
    names = sort_nodes(failed)
    rings = tuple(name for shortage in shortages for name in shortage.group.names)
    others = [shortage for shortage in shortages[1:] if not shortage.group.is_system_auth]
    more = sum(len(shortage.group.names) for shortage in others)
    scope = f" in {dc}" if dc else ""
    scope += f" through {joined(coordinators, 2)}" if coordinators else ""
    start = f"{level} fails{scope} for {format_percent(ranges.share)} of"
    impact = f"{start} {group.label}"
    if more == 1:
        impact += f" and {format_percent(others[0].ranges.share)} of {others[0].group.names[0]}"
    elif more:
        impact += f" and parts of {more:,} more"
    more += len(group.names) - 1
    short = f"{start} {group.names[0]} and {more:,} more" if more else f"{start} {group.label}"
    stopped = [name for name in names if name in state.down]
    condition = "down" if len(stopped) == len(names) else "unreachable"
    brief = f"{with_verb(names, 'is', 'are')} {condition}"
    cause = f"{brief} ({_describe_dcs_and_racks(state, names)})"
    if not dc and (lost := degraded_ranges(group.layout, failed & state.down, 1).share):
        impact += f", and {format_percent(lost)} of {group.names[0]} has no live replica"
    if any(shortage.group.is_system_auth for shortage in shortages):
        cause += f", so logins can {'fail' if group.is_system_auth else 'fail too'}"
    recovery = _recovery_advice(state, names, coordinators)
    steps = recovery.steps
    fixable = [name for name in names if name in state.down or name in state.withdrawn]
    actions = {recovery_action_of(state, name) for name in names}
    if START in actions or START_OR_RECONNECT in actions:
        steps[-1] += (
            "; don't substitute an empty node, because a failed node might hold the only replica of some writes"
        )
    if RECONNECT in actions:
        steps += LINK_CHECKS
    return Finding(
        "queries-refused", impact, cause, names,
        must_start=tuple(n for n in stopped if recovery_action_of(state, n) in (START, RESTART)),
        first_step=recovery.line, short=short, short_cause=brief,
        subcode="no-local-quorum" if dc else "no-quorum", link="ring", rings=rings,
        short_step=_short_recovery_advice(state, fixable) if fixable else LINK_STEP,
    ).with_steps([*steps, *_gossip_status_advice(state, names)])  # fmt: skip


def _dead_owner_finding(
    state: ClusterState, dead: tuple[NodeId, ...], *, clients_fail: bool
) -> Finding:
    brief = f"{with_verb(dead, 'is', 'are')} down"
    tokens = sum(len(state.owners[name].tokens) for name in dead)
    owned = (
        f"{'owns' if len(dead) == 1 else 'own'} {counted(tokens, 'token') if tokens else 'tokens'}"
    )
    cause = f"{brief} ({_describe_dcs_and_racks(state, dead)}) and still {owned}"
    impact = "Fewer replicas are available"
    rings: tuple[str, ...] = ()
    for group in state.groups:
        if share := _ranges_lacking_replica(group, dead).share:
            impact = f"{format_percent(share)} of {group.label} has a replica down"
            rings = group.names
            break
    recovery = _recovery_advice(state, dead)
    steps = recovery.steps
    can_be_lost = [n for n in dead if recovery_action_of(state, n) in (START, START_OR_RECONNECT)]
    if can_be_lost and not clients_fail and not state.peers_not_in_ring():
        data, address = "a node's data", "ADDRESS, for one node at a time"
        if len(can_be_lost) == 1:
            (address,) = can_be_lost
            data = "its data" if len(dead) == 1 else f"the data of {address}"
        steps += [
            f"if {data} is lost, start an empty node in the same rack with "
            f"-Dcassandra.replace_address_first_boot={address}",
            "after a replacement, run nodetool repair --full on the new node",
        ]
    steps += _gossip_status_advice(state, dead)
    return Finding(
        "copies-missing", impact, cause, dead, first_step=recovery.line,
        short_step=_short_recovery_advice(state, dead), short_cause=brief, subcode="dead-owner",
        link="ring", rings=rings,
    ).with_steps(steps)  # fmt: skip


def _gossip_status_advice(state: ClusterState, names: Collection[NodeId]) -> list[str]:
    """Return the checks for the nodes whose gossip status has several causes."""
    statuses = {state.gossip_status_of(name) for name in names if name not in state.withdrawn}
    notes = {
        STOPPED: "a node also announces its shutdown after a disk error, so check its log and free space first",
        HIBERNATING: "if nodetool netstats shows no replacement there, check whether the node was started with -Dcassandra.join_ring=false",
    }  # fmt: skip
    return [note for status, note in notes.items() if status in statuses]


def _check_broken_links(state: ClusterState) -> Iterator[Finding]:
    if links := state.broken_links:
        more = f", and on {counted(len(links) - 1, 'other link')}" if len(links) > 1 else ""
        yield Finding(
            "links-missing", f"Requests between {joined(links[0])} time out{more}",
            "the nodes consider each other up, but their messages aren't sent",
            sort_nodes({name for link in links for name in link}),
            short_cause="messages aren't sent", short_step=LINK_STEP, subcode="link-broken",
        ).with_steps(LINK_CHECKS)  # fmt: skip


def _check_nodes_outside_ring(state: ClusterState) -> Iterator[Finding]:
    for status, cause, subcode in (
        (STOPPED, "gossip is disabled", "gossip-disabled"),
        (HIBERNATING, "it was started without joining the ring", "ring-not-joined"),
    ):
        if names := sort_nodes([n for n in state.withdrawn if state.gossip_status_of(n) == status]):
            yield Finding(
                "copies-missing", f"Other nodes don't use the replicas on {joined(names)}", cause,
                names, subcode=subcode,
                short_step=_short_recovery_advice(state, names), out_of_service=names,
            ).with_steps(_recovery_advice(state, names).steps)  # fmt: skip


def _check_liveness_disagreement(state: ClusterState) -> Iterator[CandidateFinding]:
    """Report running nodes that other nodes consider down."""
    explained = state.down | state.withdrawn
    accusers = group_pairs(
        (sort_nodes(r.down_peers - explained), n) for n, r in state.reports.items()
    )
    accusers.pop((), None)
    if not accusers:
        return
    clauses: dict[tuple[tuple[NodeId, ...], tuple[NodeId, ...]], str] = {}
    for accused, names in accusers.items():
        group = sort_nodes(names)
        if (accused, group) in clauses:
            clauses[accused, group] += ", and vice versa"
        else:
            clauses[group, accused] = f"{with_verb(names, 'sees', 'see')} {joined(accused)} as down"
    cause = "; ".join(list(clauses.values())[:3])
    if any(
        state.reports[name].verdicts[peer].estimated
        for accused, names in accusers.items()
        for name in names
        for peer in accused
    ):
        cause += f" ({ESTIMATE_NOTE})"
    involved = sort_nodes({n for accused, names in accusers.items() for n in (*accused, *names)})
    finding = Finding(
        "links-missing", "Nodes disagree about who is up", cause, involved,
        short_step=LINK_STEP, subcode="up-down-differ",
    ).with_steps([f"if this persists, {LINK_CHECKS[0]}", *LINK_CHECKS[1:]])  # fmt: skip
    yield CandidateFinding(finding, DISAGREEMENT_US, report_at_once=True)


def owners_with_poll_error(state: ClusterState, kind: PollErrorKind) -> tuple[NodeId, ...]:
    """Return the owners that no node considers down, although polling them fails in one way."""
    return sort_nodes(
        [n for n in state.owners.keys() - state.down if state.error_kind_of(n) == kind]
    )


def _check_client_ports(state: ClusterState) -> Iterator[CandidateFinding]:
    """Report owners that serve no clients, although no node considers them down."""
    if names := owners_with_poll_error(state, "refused"):
        verdicts = [r.verdicts[n] for r in state.reports.values() for n in names if n in r.verdicts]
        cause = short_step = ""
        steps: list[str] = []
        if any(v.advanced for v in verdicts) and not any(v.pending for v in verdicts):
            cause = "gossip continues, but the client port is closed"
            short_step = f"run nodetool enablebinary on {joined(names, 2)}"
            steps = [
                short_step,
                "if the port is open there, check whether broadcast_rpc_address is wrong",
            ]
            rows = [state.gossip[name] for name in names if name in state.gossip]
            started_s = max((row.generation or 0 for row in rows), default=0)
            if state.at - started_s * 1_000_000 < STARTUP_US:
                short_step = f"wait until {with_verb(names, 'has', 'have')} started"
                steps = [short_step, f"if the port stays closed, {steps[0]}", *steps[1:]]
        finding = Finding(
            "member-away", f"Clients can't connect to {joined(names)}", cause, names,
            short_step=short_step, subcode="client-port-closed",
        ).with_steps(steps)  # fmt: skip
        yield CandidateFinding(finding)
    names = owners_with_poll_error(state, "timeout")
    if names and state.slow:
        finding = Finding(
            "node-silent", f"{with_verb(names, 'responds', 'respond')} slowly",
            "no peer has marked it as down", names, alarm=False, subcode="member-slow",
        )  # fmt: skip
        yield CandidateFinding(finding, PAUSE_US, report_at_once=True)
    elif names:
        finding = Finding(
            "member-away", f"Requests to {joined(names)} time out",
            "connections are accepted, but there is no response", names,
            next_step=f"if this persists, resume or restart {joined(names)}",
            short_step=f"resume or restart {joined(names, 2)}", subcode="member-hung",
        )  # fmt: skip
        yield CandidateFinding(finding, DISAGREEMENT_US, report_at_once=True)
    failing = owners_with_poll_error(state, "not-ready")
    if names := tuple(n for n in failing if not isinstance(state.errors[n], SlowQueryError)):
        finding = Finding(
            "queries-refused", f"Requests through {joined(names)} fail", state.errors[names[0]].detail,
            names, next_step=f"read the log of {joined(names)}", subcode="node-error",
        )  # fmt: skip
        yield CandidateFinding(finding, DISAGREEMENT_US)


def _describe_dcs_and_racks(state: ClusterState, names: Collection[NodeId]) -> str:
    """Return text that lists the data centres and racks of the given nodes. If the state of the
    nodes is estimated, the text includes a note about that.
    """
    racks = group_pairs(sorted({(state.owners[n].dc, NodeId(state.owners[n].rack)) for n in names}))
    parts = [
        f"{dc}, {'rack' if len(rack_names) == 1 else 'racks'} {joined(rack_names, 9)}"
        for dc, rack_names in racks.items()
    ]
    return "; ".join([*parts, ESTIMATE_NOTE] if state.is_down_state_estimated(names) else parts)


def recovery_action_of(state: ClusterState, name: NodeId) -> RecoveryAction:
    """Return the action that brings back a node that its peers consider down."""
    kind, status = state.error_kind_of(name), state.gossip_status_of(name)
    if name in state.withdrawn:
        return ENABLE_GOSSIP if status == STOPPED else JOIN
    if status == REMOVING:
        return AWAIT_REMOVAL
    if name in state.reports or name not in state.down or kind in ("not-ready", "auth"):
        return RECONNECT
    if state.replacement_of(name):
        return AWAIT_REPLACEMENT
    if kind == "refused":
        # A drained node announces its shutdown, but its process keeps running.
        return RESTART if status == STOPPED else START
    return RESUME if kind == "timeout" else START_OR_RECONNECT


class _RecoveryAdvice(NamedTuple):
    actions: Sequence[str]
    condition: str = ""
    """A clause that applies to every action, with its comma, or an empty string."""

    @property
    def steps(self) -> list[str]:
        return [f"{self.condition}{action}" for action in self.actions]

    @property
    def line(self) -> str:
        """All actions for a one-line summary, because the first alone might not end the outage."""
        return f"{self.condition}{', and '.join(self.actions)}"


def _recovery_advice(
    state: ClusterState, names: Collection[NodeId], observers: Sequence[NodeId] = ()
) -> _RecoveryAdvice:
    """Return advice on how to bring back nodes that their peers consider down. If the peers
    disagree, `observers` are the peers that consider the nodes down.
    """
    actions = group_pairs((recovery_action_of(state, name), name) for name in names)
    verbs = {action: action.verb for action in actions}
    if observers:
        source = joined([*observers], 3)
        verbs[RECONNECT] = f"check the connection from {source} to the storage port of"
    steps = [f"{verbs[action]} {joined(nodes)}" for action, nodes in actions.items()]
    if (newcomers := state.peers_not_in_ring()) and not actions.keys() <= {
        RECONNECT,
        AWAIT_REPLACEMENT,
    }:
        condition = f"unless {with_verb(newcomers, 'is', 'are')} starting as a replacement, "
        return _RecoveryAdvice(steps, condition)
    return _RecoveryAdvice(steps)


def _short_recovery_advice(state: ClusterState, names: Sequence[NodeId]) -> str:
    if len(step := _recovery_advice(state, names).line) <= SHORT_STEP_MAX:
        return step
    if newcomers := state.peers_not_in_ring():
        return f"check whether {with_verb(newcomers, 'is a replacement', 'are replacements', 1)}"
    return f"bring {joined([*names], 3)} back"


DIAGNOSES: Final = (
    Diagnosis(
        "queries-refused",
        ("no-quorum", "no-local-quorum"),
        "affected",
        "Some token ranges have too few live replicas for QUORUM, or for LOCAL_QUORUM.",
    ),
    Diagnosis(
        "queries-refused",
        ("too-few-nodes",),
        "affected",
        "A replication factor exceeds the number of nodes.",
    ),
    Diagnosis(
        "queries-refused",
        ("node-error",),
        "affected",
        "A node returns an error for a login or a query of its system tables.",
    ),
    Diagnosis(
        "replicas-reduced",
        ("too-few-nodes",),
        "none",
        "A replication factor exceeds the number of nodes.",
    ),
    Diagnosis(
        "copies-missing", ("dead-owner",), "at-risk", "A node is down and still owns tokens."
    ),
    Diagnosis(
        "copies-missing",
        ("gossip-disabled", "ring-not-joined"),
        "at-risk",
        "A node accepts clients, but its peers don't use its replicas.",
    ),
    Diagnosis(
        "links-missing",
        ("link-broken",),
        "affected",
        "Two nodes consider each other up, but their messages wait in a send queue.",
    ),
    Diagnosis(
        "links-missing",
        ("up-down-differ",),
        "affected",
        "Some nodes consider a running node down.",
    ),
    Diagnosis(
        "member-away",
        ("client-port-closed",),
        "affected",
        "A node refuses clients, but its peers don't consider it down.",
        trait="client-only",
    ),
)
