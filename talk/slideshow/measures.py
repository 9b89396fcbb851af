"""The measures that claims and cues can refer to. Each has a name and arguments, and yields one
number.

A measure reads only its `ClusterStats`. If a value isn't available, for example because no node has
reported or no audit has finished, the measure returns `UNKNOWN`, which is neither true nor false.
To add a measure, write its function, add a row to `MEASURES`, and test it with both a passing and a
failing case.

Avoid claims about counts that are reported with a delay. "At most 20 answers after the kill" can
fail on a busy machine, whereas "no answers for two seconds" can't.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.analysis.incidents.model import ALL_STAGES
from cluster.facts.envelope import Fact
from cluster.facts.observer import RoomCounted
from cluster.observe.details.incident_stages import incident_stages
from cluster.observe.details.key_copies import NodeCopy, key_copies
from cluster.observe.health.problems.rooms import check_rooms, room_host_liveness
from cluster.observe.state.data.coverage import (
    live_replica_histogram,
    most_common_ring,
    replicas_per_member,
)
from cluster.observe.state.data.hint_backlogs import pending_hints
from cluster.observe.state.data.placement import locate_key
from cluster.observe.state.incident_accounts import IncidentAccount, incident_accounts
from cluster.observe.state.masters import leaders
from cluster.observe.state.nodes.agreement import live_observers, member_agreement
from cluster.observe.state.rates import current_rate
from cluster.observe.view.model import NodeView
from cluster.observe.view.series import replica_operations_per_second
from cluster.values.members import MemberState, NodeId
from cluster.values.replicas import TOMBSTONE
from talk.deck.model import Relation
from talk.deck.vocabulary import RECOVERY_STAGES
from talk.pictures.views.homes import partition_homes
from talk.slideshow.evidence import REPORTS, UNKNOWN, ClusterStats, MeasuredValue
from tui.explain.ring_state import ring_state
from tui.explain.stages import displayed_incident, stage_state
from tui.scene import Scene

# --- data: acknowledged writes, lost writes and replicas -------------------------------------------

MeasureArgs = tuple[str, ...]


def acknowledged_quiz_answers(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    now, before = evidence.since.load, evidence.since.view.load
    if now is None:
        return UNKNOWN
    count = now.acknowledged - (before.acknowledged if before is not None else 0)
    return MeasuredValue(float(count), evidence.since.attempts, "operations")


def failed_quiz_answers(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    now, before = evidence.since.load, evidence.since.view.load
    if now is None:
        return UNKNOWN
    count = now.failed - (before.failed if before is not None else 0)
    return MeasuredValue(float(count), evidence.since.attempts, "operations")


def availability(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    since = evidence.since
    if not since.attempts:
        return UNKNOWN
    return MeasuredValue(100 * since.successes / since.attempts, since.attempts, "operations")


def longest_outage(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    """Measure the longest period without a successful operation, in seconds."""
    since = evidence.since
    if since.load is None:
        return UNKNOWN
    return MeasuredValue(since.silence_us / 1e6, since.attempts)


def lost_writes(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    """Count the lost writes: quiz answers that were acknowledged, but that a read didn't return.

    The count is unknown until an audit has finished. It isn't 0 while some reads have failed.
    """
    load = evidence.since.load
    if load is None or not evidence.since.audits or load.unreadable < 0:
        return UNKNOWN
    if load.unanswered and not load.lost:
        return UNKNOWN
    return MeasuredValue(float(load.lost), load.audited, "answers read back")


def lost_writes_through_node(evidence: ClusterStats, args: MeasureArgs) -> MeasuredValue:
    audit = evidence.view.clients.audit
    if audit is None or not evidence.since.audits:
        return UNKNOWN
    lost = sum(span.count for span in audit.spans if (span.node, span.state) == (args[0], "lost"))
    return _measured_or_unknown(lost, audit.checked, "answers read back")


def current_outage_of_node(evidence: ClusterStats, args: MeasureArgs) -> MeasuredValue:
    lane = evidence.view.clients.lanes.get(args[0])
    if lane is None:
        return UNKNOWN
    return MeasuredValue(lane.totals.current_outage_us / 1e6, 1, "node")


def _responding_copies(evidence: ClusterStats, key: str) -> list[NodeCopy]:
    copies = key_copies(evidence.view, key, evidence.view.at).nodes.values()
    return [copy for copy in copies if copy.state != "unknown" and not copy.last_known]


def _count_up_to_date_replicas(evidence: ClusterStats, args: MeasureArgs) -> MeasuredValue:
    copies = _responding_copies(evidence, args[0])
    if not copies:
        return UNKNOWN
    newest = sum(copy.state in ("current", "siblings") for copy in copies)
    return MeasuredValue(newest, len(evidence.view.nodes), "nodes")


def _count_key_values_on_node(evidence: ClusterStats, args: MeasureArgs) -> MeasuredValue:
    node, key = args
    for copy in _responding_copies(evidence, key):
        if copy.node == node:
            return MeasuredValue(sum(value != TOMBSTONE for value in copy.values), 1)
    return UNKNOWN


def _count_matching_values_on_node(evidence: ClusterStats, args: MeasureArgs) -> MeasuredValue:
    node, value, key = args
    for copy in _responding_copies(evidence, key):
        if copy.node == node:
            return MeasuredValue(int(value in copy.values), 1)
    return UNKNOWN


def _count_discarded_versions(evidence: ClusterStats, args: MeasureArgs) -> MeasuredValue:
    copies = _responding_copies(evidence, args[0])
    if not copies:
        return UNKNOWN
    return MeasuredValue(len({each for copy in copies for each in copy.discarded}), 1)


def _count_tombstones(evidence: ClusterStats, args: MeasureArgs) -> MeasuredValue:
    copies = _responding_copies(evidence, args[0])
    if not copies:
        return UNKNOWN
    count = sum(TOMBSTONE in copy.values for copy in copies)
    return MeasuredValue(count, len(evidence.view.nodes), "nodes")


def _count_purges(evidence: ClusterStats, args: MeasureArgs) -> MeasuredValue:
    copies = _responding_copies(evidence, args[0])
    if not copies:
        return UNKNOWN
    has_begun = any(copy.state == "purged" for copy in copies)
    return MeasuredValue(int(has_begun and not any(copy.values for copy in copies)), 1)


def _count_key_replicas_on_node(evidence: ClusterStats, args: MeasureArgs) -> MeasuredValue:
    node, key = args
    for copy in _responding_copies(evidence, key):
        if copy.node == node:
            return MeasuredValue(int(copy.is_replica), 1)
    return UNKNOWN


def _count_nodes_reached_at_ack(evidence: ClusterStats, args: MeasureArgs) -> MeasuredValue:
    write = next((each for each in reversed(evidence.writes) if each.key == args[0]), None)
    if write is None or write.outcome not in ("ok", "not written"):
        return UNKNOWN
    count = len(write.reached) if write.outcome == "ok" else 0
    return MeasuredValue(count, len(evidence.view.nodes), "nodes")


def _count_interrupted_writes(evidence: ClusterStats, args: MeasureArgs) -> MeasuredValue:
    writes = [each for each in evidence.writes if each.key == args[0]]
    return _measured_or_unknown(sum(not write.outcome for write in writes), len(writes), "writes")


def traced_arrow_count(evidence: ClusterStats, args: MeasureArgs) -> MeasuredValue:
    diagram = evidence.examples.get(args[0])
    if diagram is None:
        return UNKNOWN
    return MeasuredValue(float(sum(row.is_arrow for row in diagram.rows)), 1, "example")


def finished_stage_count(evidence: ClusterStats, args: MeasureArgs) -> MeasuredValue:
    """Return 1 if the picture of the recovery shows a stage as finished, and otherwise 0."""
    scene = Scene(view=evidence.view, now=evidence.now)
    if (incident := displayed_incident(scene)) is None:
        return UNKNOWN
    states = {
        stage.name: stage_state(stage) for stage in incident_stages(scene.view, scene.now, incident)
    }
    return MeasuredValue(float(states.get(RECOVERY_STAGES[args[0]]) == "finished"), 1, "incident")


def _measured_or_unknown(value: float, total: int, total_unit: str) -> MeasuredValue:
    """Return a measured value, or `UNKNOWN` if its total is 0."""
    return MeasuredValue(float(value), total, total_unit) if total else UNKNOWN


def _reporting_nodes(evidence: ClusterStats) -> list[NodeView]:
    return [evidence.view.nodes[name] for name in live_observers(evidence.view.nodes, evidence.now)]


def _hint_count(evidence: ClusterStats, target_node: str) -> MeasuredValue:
    nodes = _reporting_nodes(evidence)
    pending = pending_hints(nodes, evidence.now)
    count = sum(each.total for target, each in pending.items() if target_node in ("", target))
    return _measured_or_unknown(count, len(nodes), "nodes")


def pending_hint_count(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    return _hint_count(evidence, "")


def pending_hints_for_node(evidence: ClusterStats, args: MeasureArgs) -> MeasuredValue:
    return _hint_count(evidence, args[0])


def hints_stored(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    return evidence.since.category_count("hints-stored")


def hints_delivered(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    return evidence.since.category_count("hints-delivered")


def _partition_counts_by_live_replicas(evidence: ClusterStats) -> tuple[int, ...]:
    consensus = member_agreement(evidence.view, evidence.now)
    return live_replica_histogram(evidence.view.nodes, consensus, evidence.now)


def unserved_partitions(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    counts = _partition_counts_by_live_replicas(evidence)
    return MeasuredValue(float(counts[0]), sum(counts), "partitions") if counts else UNKNOWN


def under_replicated_partitions(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    counts = _partition_counts_by_live_replicas(evidence)
    return MeasuredValue(float(sum(counts[:-1])), sum(counts), "partitions") if counts else UNKNOWN


def partitions_in_transfer(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    nodes = _reporting_nodes(evidence)
    return _measured_or_unknown(sum(node.filling for node in nodes), len(nodes), "nodes")


def unsynced_replica_pairs(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    """Count the pairs of replicas that aren't known to be in sync.

    A pair counts if its Merkle trees differ, or if they haven't been compared since the measurement
    began.
    """
    observers = live_observers(evidence.view.nodes, evidence.now)
    rows = [
        row
        for name in observers
        for row in evidence.view.nodes[name].trees
        if row.peer in observers and row.shared
    ]
    unequal_count = sum(not row.is_in_sync or row.at < evidence.since.at for row in rows)
    return _measured_or_unknown(unequal_count, len(rows), "replica pairs")


def keys_repaired(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    return evidence.since.category_count("keys-repaired")


def node_replica_share(evidence: ClusterStats, args: MeasureArgs) -> MeasuredValue:
    ring = most_common_ring(evidence.view.nodes, evidence.now)
    counts = replicas_per_member(ring) if ring is not None else {}
    if not (total := sum(counts.values())):
        return UNKNOWN
    return MeasuredValue(100 * counts.get(NodeId(args[0]), 0) / total, total, "replicas")


def _percent_replicas_moved(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    rings = [most_common_ring(view.nodes, view.at) for view in (evidence.since.view, evidence.view)]
    before, after = (
        {(number, ring.members[i]) for number, owners in enumerate(ring.owners) for i in owners}
        if ring is not None
        else set[tuple[int, str]]()
        for ring in rings
    )
    if not before or not after:
        return UNKNOWN
    return MeasuredValue(100 * len(after - before) / len(after), len(after), "replicas")


def _count_homes_on_node(evidence: ClusterStats, args: MeasureArgs) -> MeasuredValue:
    ring = most_common_ring(evidence.view.nodes, evidence.now)
    homes = partition_homes(ring) if ring is not None else []
    return _measured_or_unknown(homes.count(NodeId(args[0])), len(homes), "partitions")


def _count_moved_homes(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    before, after = evidence.since.first_ring, most_common_ring(evidence.view.nodes, evidence.now)
    if before is None or after is None:
        return UNKNOWN
    homes = zip(partition_homes(before), partition_homes(after), strict=True)
    return MeasuredValue(sum(old != new for old, new in homes), after.partitions, "partitions")


def _count_live_replicas_of_key(evidence: ClusterStats, args: MeasureArgs) -> MeasuredValue:
    state = ring_state(Scene(view=evidence.view, now=evidence.now))
    location = locate_key(evidence.view, state.table, args[0]) if state.table is not None else None
    if location is None:
        return UNKNOWN
    live = sum(state.conditions[name] != "down" for name in location.replicas)
    return MeasuredValue(live, len(location.replicas), "replicas")


def _percent_of_replica_work(evidence: ClusterStats, args: MeasureArgs) -> MeasuredValue:
    view, now = evidence.view, evidence.now
    ring = most_common_ring(view.nodes, now)
    location = locate_key(view, ring, args[0]) if ring is not None else None
    total = current_rate(view.nodes.values(), now, replica_operations_per_second)
    if location is None or not total:
        return UNKNOWN
    replicas = [view.nodes[name] for name in location.replicas if name in view.nodes]
    work = current_rate(replicas, now, replica_operations_per_second) or 0
    return MeasuredValue(100 * work / total, round(total), "operations")


def max_to_mean_replica_ratio(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    ring = most_common_ring(evidence.view.nodes, evidence.now)
    counts = replicas_per_member(ring) if ring is not None else {}
    total = sum(counts.values())
    if not total:
        return UNKNOWN
    return MeasuredValue(max(counts.values()) * len(counts) / total, total, "replicas")


# --- membership: views, failure detection and its cost ---------------------------------------------


def distinct_membership_views(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    consensus = member_agreement(evidence.view, evidence.now)
    different = set(consensus.differing.values())
    return _measured_or_unknown(len(different), len(consensus.observers), "nodes")


def distinct_rings(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    node_rings = [node.ring for node in _reporting_nodes(evidence)]
    digests = {ring.digest for ring in node_rings if ring is not None}
    return MeasuredValue(float(len(digests)), len(node_rings), "nodes") if digests else UNKNOWN


def alive_member_count(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    """Measure the number of nodes that most of their peers consider alive."""
    consensus = member_agreement(evidence.view, evidence.now)
    alive = sum(consensus.majority_state(name) is MemberState.ALIVE for name in consensus.subjects)
    return MeasuredValue(float(alive), len(consensus.subjects), "known nodes") if alive else UNKNOWN


def _count_peers_with_state(
    evidence: ClusterStats, args: MeasureArgs, *states: MemberState
) -> MeasuredValue:
    name = NodeId(args[0])
    observers = live_observers(evidence.view.nodes, evidence.now)
    others = [other for other in observers if other != name]
    beliefs = [evidence.view.nodes[other].beliefs.get(name) for other in others]
    count = sum(belief is not None and belief.state in states for belief in beliefs)
    return _measured_or_unknown(count, len(others), "others")


def peers_suspecting_node(evidence: ClusterStats, args: MeasureArgs) -> MeasuredValue:
    doubted = (MemberState.SUSPECT, MemberState.DEAD, MemberState.REMOVED)
    return _count_peers_with_state(evidence, args, *doubted)


def peers_marking_node_dead(evidence: ClusterStats, args: MeasureArgs) -> MeasuredValue:
    return _count_peers_with_state(evidence, args, MemberState.DEAD, MemberState.REMOVED)


def peers_marking_node_alive(evidence: ClusterStats, args: MeasureArgs) -> MeasuredValue:
    return _count_peers_with_state(evidence, args, MemberState.ALIVE)


def _count_facts(evidence: ClusterStats, facts: Collection[Fact]) -> MeasuredValue:
    return MeasuredValue(float(len(facts)), evidence.since.facts, REPORTS, next(iter(facts), None))


def suspicion_count(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    return _count_facts(evidence, evidence.since.suspicions.values())


def declared_dead_count(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    return _count_facts(evidence, evidence.since.deaths.values())


def dead_reports_for_node(evidence: ClusterStats, args: MeasureArgs) -> MeasuredValue:
    facts = [f for (_, subject), f in evidence.since.deaths.items() if subject == args[0]]
    return _count_facts(evidence, facts)


def refuted_suspicion_count(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    return evidence.since.category_count("refutations")


def incarnation_increase(evidence: ClusterStats, args: MeasureArgs) -> MeasuredValue:
    name = NodeId(args[0])
    now, before = evidence.view.nodes.get(name), evidence.since.view.nodes.get(name)
    if now is None or before is None or now.epoch != before.epoch:
        return UNKNOWN
    return MeasuredValue(float(now.incarnation - before.incarnation), 1, "life")


def _latest_incident(evidence: ClusterStats, args: MeasureArgs) -> IncidentAccount | None:
    """Return a node's latest incident. Ignore incidents that began more than two seconds before the
    measurement did.
    """
    began = evidence.since.at - 2_000_000
    candidates = [
        i
        for i in incident_accounts(evidence.view, evidence.now)
        if i.subject == args[0] and i.began >= began
    ]
    return candidates[-1] if candidates else None


def _incident_stage_duration(
    evidence: ClusterStats, args: MeasureArgs, start_stage: str, end_stage: str
) -> MeasuredValue:
    incident = _latest_incident(evidence, args)
    if incident is None:
        return UNKNOWN
    stages = {str(name): incident.stage(name) for name in ALL_STAGES}
    began = incident.began if start_stage == "fault" else stages[start_stage].ended
    stage = stages[end_stage]
    if not began or not stage.ended or stage.skipped or stage.overtaken:
        return UNKNOWN
    if end_stage == "suspected" and (incident.false_alarm or not stages["dead"].began):
        return UNKNOWN  # The suspicion ended without any node declaring the subject dead.
    return MeasuredValue((stage.ended - began) / 1e6, 1, "incident")


def time_to_suspicion(evidence: ClusterStats, args: MeasureArgs) -> MeasuredValue:
    return _incident_stage_duration(evidence, args, "fault", "silent")


def time_to_declared_dead(evidence: ClusterStats, args: MeasureArgs) -> MeasuredValue:
    return _incident_stage_duration(evidence, args, "fault", "suspected")


def gossip_spread_time(evidence: ClusterStats, args: MeasureArgs) -> MeasuredValue:
    return _incident_stage_duration(evidence, args, "suspected", "dead")


def time_to_rejoin(evidence: ClusterStats, args: MeasureArgs) -> MeasuredValue:
    # Filter by the time of the node's return, because its failure can be much older.
    began = evidence.since.at - 2_000_000
    candidates = [
        i.stage("back")
        for i in incident_accounts(evidence.view, evidence.now)
        if i.subject == args[0]
    ]
    stage = next((stage for stage in reversed(candidates) if stage.began >= began), None)
    if stage is None or not stage.began or not stage.ended:
        return UNKNOWN
    return MeasuredValue((stage.ended - stage.began) / 1e6, 1, "incident")


def ring_change_count(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    return evidence.since.category_count("ring-changes")


def messages_per_node(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    spans = evidence.since.reported_us
    covered_us = sum(spans.values())
    if not covered_us:
        return UNKNOWN
    return MeasuredValue(sum(evidence.since.sent.values()) * 1e6 / covered_us, len(spans), "nodes")


def event_loop_lag(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    return _measured_or_unknown(
        evidence.since.lag_us / 1e3, len(evidence.since.reported_us), "nodes"
    )


# --- processes: nodes, masters, rooms --------------------------------------------------------------


def running_node_count(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    """Measure the number of running node processes, as observed by the launcher."""
    seen = [node.process for node in evidence.view.nodes.values()]
    if not any(state != "unknown" for state in seen):
        return UNKNOWN
    return MeasuredValue(float(seen.count("running")), len(seen), "processes")


def acting_master_count(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    """Measure the number of nodes that report being the master. The value is unknown if no node
    reports.
    """
    observers = live_observers(evidence.view.nodes, evidence.now)
    return _measured_or_unknown(len(leaders(evidence.view, evidence.now)), len(observers), "nodes")


def split_brain_time(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    """Measure the seconds during which more than one node acted as master, since the measurement
    began.
    """
    terms = [
        (max(term.began, evidence.since.at), term.ended or evidence.now)
        for term in evidence.view.masters.terms
        if (term.ended or evidence.now) > evidence.since.at
    ]
    if not terms:
        return UNKNOWN
    edges = sorted([(began, 1) for began, _ in terms] + [(ended, -1) for _, ended in terms])
    total, holding, last = 0, 0, 0
    for at, step in edges:
        if holding > 1:
            total += at - last
        holding, last = holding + step, at
    return MeasuredValue(total / 1e6, len(terms), "terms")


def stale_term_rejections(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    """Measure the writes that were rejected because they came from a master with an old term."""
    return evidence.since.category_count("terms-refused")


def discarded_writes(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    return evidence.since.category_count("writes-discarded")


def longest_queue_length(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    lengths = [node.queue for node in _reporting_nodes(evidence)]
    return _measured_or_unknown(max(lengths, default=0), len(lengths), "nodes")


def known_room_count(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    total = check_rooms(evidence.view, evidence.now).total
    return _measured_or_unknown(total, total, "rooms")


def healthy_room_count(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    status = check_rooms(evidence.view, evidence.now)
    unhealthy = len(status.duplicated) + len(status.failed) + len(status.waiting)
    return _measured_or_unknown(status.total - unhealthy, status.total, "rooms")


def unavailable_room_count(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    status = check_rooms(evidence.view, evidence.now)
    return _measured_or_unknown(len(status.waiting) + len(status.failed), status.total, "rooms")


def rooms_on_multiple_nodes(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    status = check_rooms(evidence.view, evidence.now)
    return _measured_or_unknown(len(status.duplicated), status.total, "rooms")


def rooms_on_node(evidence: ClusterStats, args: MeasureArgs) -> MeasuredValue:
    """Measure the number of rooms that a node reports running, or 0 if the node isn't alive."""
    view, name = evidence.view, NodeId(args[0])
    total = len(view.rooms.by_name)
    if not total or name not in view.nodes:
        return UNKNOWN
    alive = room_host_liveness(view, evidence.now, member_agreement(view, evidence.now))
    room_count = view.rooms.instance_counts.get(name, 0) if alive.get(name) else 0
    return MeasuredValue(float(room_count), total, "rooms")


def room_crash_count(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    return evidence.since.category_count("exits-crashed")


def room_restart_count(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    durations_us = evidence.since.restarts_us
    return MeasuredValue(float(len(durations_us)), evidence.since.facts, REPORTS)


def longest_room_restart(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    """Measure the longest room restart in milliseconds, from the start of the restart until the
    room served requests.
    """
    durations_us = evidence.since.restarts_us
    return _measured_or_unknown(max(durations_us, default=0) / 1e3, len(durations_us), "restarts")


def quiz_answers_in_room(evidence: ClusterStats, args: MeasureArgs) -> MeasuredValue:
    fact = evidence.since.rooms_counted.get(args[0])
    if fact is None or not isinstance(fact.payload, RoomCounted):
        return UNKNOWN
    counted = fact.payload
    return MeasuredValue(float(counted.held), counted.acknowledged, "answers kept", fact)


def supervisor_escalation_count(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    return evidence.since.category_count("escalations")


def kill_signal_count(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    return evidence.since.category_count("kill-signals")


def merge_call_count(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    return evidence.since.category_count("merge-calls")


def rooms_migrated(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    return evidence.since.category_count("rooms-handed-over")


def longest_room_migration(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    """Measure the longest downtime of a room handover in milliseconds, on the sending node's clock."""
    gaps_us = evidence.since.lost_us
    return MeasuredValue(max(gaps_us) / 1e3, len(gaps_us), "handovers") if gaps_us else UNKNOWN


def rooms_merged(evidence: ClusterStats, _args: MeasureArgs) -> MeasuredValue:
    since = evidence.since
    return MeasuredValue(
        float(len(since.merged)), since.facts, REPORTS, since.last.get("names-won")
    )


MeasureFunction = Callable[[ClusterStats, tuple[str, ...]], MeasuredValue]


class Measure(Struct, frozen=True):
    """The definition of a cluster metric that slides can test.

    `says` is the metric's description, and `read` is the function that computes its value.
    """

    name: str
    args: tuple[str, ...]
    """The names of the measure's arguments."""
    unit: str
    """The unit that follows the value, or an empty string for a plain count."""
    says: str
    read: MeasureFunction
    ideal: float = 0.0
    """The ideal value of a measure that a slow machine alone can reduce, such as 100 for
    availability, or 0. The permitted shortfall is multiplied by the slowdown factor.
    """
    noun: str = ""
    """The noun after the value, as in "0 unserved of 64 partitions". Text in parentheses is omitted
    if the value is 1."""
    preposition: str = "of"
    """The word between `noun` and the total."""
    template: str = ""
    """A form of `says` with `{}` in place of the argument. Empty if it doesn't mention one."""

    def threshold_for_slowdown(self, bound: float, relation: Relation, slowdown: float) -> float:
        """Return a threshold for this metric, relaxed for a slow machine.

        `slowdown` is how many times slower than planned the machine is.
        """
        if not self.ideal or relation not in (">", ">="):
            return bound
        return max(0.0, self.ideal - (self.ideal - bound) * slowdown)


def _parameterized_measure(
    name: str,
    args: tuple[str, ...],
    unit: str,
    template: str,
    read: MeasureFunction,
    **wording: str,
) -> Measure:
    """Define a metric whose description includes its argument, such as a node name.

    `template` is the description, with a placeholder for the argument.
    """
    measure = Measure(name, args, unit, template.format("it"), read, template=template)
    return replace(measure, **wording)


def _index_by_name(*measures: Measure) -> dict[str, Measure]:
    return {measure.name: measure for measure in measures}


NODE: Final = ("NODE",)
MEASURES: Final = _index_by_name(
    # Membership
    Measure("views", (), "", "distinct membership views among reporting nodes", distinct_membership_views, noun="view(s)", preposition="at"),
    Measure("rings", (), "", "distinct rings among reporting nodes", distinct_rings, noun="ring(s)", preposition="at"),
    Measure("members", (), "", "nodes that their peers consider alive", alive_member_count, noun="alive"),
    _parameterized_measure("suspecting", NODE, "", "nodes that consider {} suspect or dead", peers_suspecting_node),
    _parameterized_measure("believing-dead", NODE, "", "nodes that consider {} dead", peers_marking_node_dead),
    _parameterized_measure("believing-alive", NODE, "", "nodes that consider {} alive", peers_marking_node_alive),
    Measure("suspicions", (), "", "suspicions raised", suspicion_count, noun="suspicion(s)", preposition="in"),
    Measure("deaths", (), "", "times that a node declared another dead", declared_dead_count, noun="death(s)", preposition="in"),
    _parameterized_measure("deaths-of", NODE, "", "nodes that declared {} dead", dead_reports_for_node, noun="death(s)", preposition="in"),
    Measure("refutations", (), "", "suspicions that the suspected node refuted", refuted_suspicion_count, noun="refutation(s)", preposition="in"),
    _parameterized_measure("incarnations", NODE, "", "increments of the incarnation number by {}", incarnation_increase, noun="increment(s)"),
    Measure("noticed-s", NODE, "s", "time from the fault to the first suspicion", time_to_suspicion),
    _parameterized_measure("declared-s", NODE, "s", "time from the fault until a node declared {} dead", time_to_declared_dead),
    _parameterized_measure("spread-s", NODE, "s", "time from the first to the last node that declared {} dead", gossip_spread_time),
    _parameterized_measure("back-s", NODE, "s", "time from a node's return until all nodes consider {} alive", time_to_rejoin),
    Measure("ring-changes", (), "", "times that a node switched to a new ring", ring_change_count, noun="change(s)", preposition="in"),
    Measure("messages-per-node", (), "/s", "messages sent per node per second", messages_per_node),
    Measure("lag", (), "ms", "highest event loop lag of any node", event_loop_lag),
    # Data
    Measure("answers", (), "", "answers acknowledged", acknowledged_quiz_answers, noun="answer(s)", preposition="in"),
    Measure("answers-failed", (), "", "answers that failed", failed_quiz_answers, noun="rejected"),
    Measure("availability", (), "%", "share of finished operations that succeeded", availability, ideal=100),
    Measure("silence", (), "s", "longest period without a successful operation", longest_outage),
    Measure("lost", (), "", "acknowledged answers that the audit's reads did not return", lost_writes, noun="lost"),
    _parameterized_measure("lost-on", NODE, "", "lost answers that {} had acknowledged", lost_writes_through_node, noun="lost"),
    _parameterized_measure("outage-on", NODE, "s", "time for which the writes through {} have been failing", current_outage_of_node, noun="of outage"),
    Measure("copies", ("KEY",), "", "nodes that store the newest version of the key", _count_up_to_date_replicas, noun="node(s)", preposition="among"),
    Measure("stores", ("NODE", "KEY"), "", "values of the key that the node stores", _count_key_values_on_node, noun="value(s)", preposition="in"),
    Measure("lww-discarded", ("KEY",), "", "concurrent writes of the key that last-write-wins discards", _count_discarded_versions, noun="write(s)", preposition="in"),
    Measure("stores-value", ("NODE", "VALUE", "KEY"), "", "1 if the node stores this value for the key", _count_matching_values_on_node, noun="value(s)", preposition="in"),
    Measure("tombstones", ("KEY",), "", "nodes that store a tombstone of the key", _count_tombstones, noun="node(s)", preposition="among"),
    Measure("purged", ("KEY",), "", "1 if the nodes have purged the key's tombstone", _count_purges, noun="purge(s)", preposition="in"),
    Measure("is-replica", ("NODE", "KEY"), "", "1 if the node is a replica of the key", _count_key_replicas_on_node, noun="replica(s)", preposition="in"),
    Measure("acked-with", ("KEY",), "", "nodes that a story's write had reached when it was acknowledged; 0 if refused", _count_nodes_reached_at_ack, noun="node(s)", preposition="among"),
    Measure("interrupted", ("KEY",), "", "a story's writes of the key whose node stopped before it responded", _count_interrupted_writes, noun="write(s)", preposition="in"),
    _parameterized_measure("traced", ("EXAMPLE",), "", "arrows in the slide's sequence diagram of {}", traced_arrow_count, noun="arrow(s)"),
    _parameterized_measure("finished", ("STAGE",), "", "1 if {} has finished in the latest recovery", finished_stage_count, noun="finished"),
    Measure("hints", (), "", "hints stored for unreachable nodes", pending_hint_count, noun="hint(s)", preposition="at"),
    _parameterized_measure("hints-for", NODE, "", "hints stored for {}", pending_hints_for_node, noun="hint(s)", preposition="at"),
    Measure("hints-stored", (), "", "traced writes that a fallback node stored as hints", hints_stored, noun="hint(s)", preposition="in"),
    Measure("hints-delivered", (), "", "hints delivered to their replicas", hints_delivered, noun="hint(s)", preposition="in"),
    Measure("unserved", (), "", "partitions that no replica serves", unserved_partitions, noun="unserved"),
    Measure("short", (), "", "partitions with at least one unavailable replica", under_replicated_partitions, noun="under-replicated"),
    Measure("filling", (), "", "partitions being transferred", partitions_in_transfer, noun="transfer(s)", preposition="at"),
    Measure("unequal-trees", (), "", "replica pairs whose Merkle trees are not known to be equal", unsynced_replica_pairs, noun="unequal"),
    Measure("keys-repaired", (), "", "keys repaired by anti-entropy", keys_repaired, noun="key(s)", preposition="in"),
    _parameterized_measure("share", NODE, "%", "share of all partition replicas owned by {}", node_replica_share),
    Measure("moved", (), "%", "share of partition replicas that moved to another node", _percent_replicas_moved),
    _parameterized_measure("homes", NODE, "", "partitions whose first replica is {}", _count_homes_on_node),
    Measure("homes-moved", (), "", "partitions whose first replica has changed", _count_moved_homes, noun="moved"),
    Measure("replica-work", ("KEY",), "%", "share of all reads and writes of records that the key's replicas perform", _percent_of_replica_work),
    Measure("live-replicas", ("KEY",), "", "replicas of the key that aren't down", _count_live_replicas_of_key, noun="live"),
    Measure("largest-share", (), "x", "largest share of any node, divided by the mean", max_to_mean_replica_ratio),
    # Masters and rooms
    Measure("running", (), "", "running node processes", running_node_count),
    Measure("masters", (), "", "nodes that currently act as master", acting_master_count, noun="master(s)", preposition="among"),
    Measure("two-masters", (), "s", "time with more than one master", split_brain_time),
    Measure("terms-refused", (), "", "writes rejected because of an old term", stale_term_rejections, noun="rejected", preposition="in"),
    Measure("discarded", (), "", "keys whose acknowledged writes were discarded to resynchronize with a new master", discarded_writes, noun="discarded", preposition="in"),
    Measure("queue", (), "", "longest request queue of any node", longest_queue_length, noun="waiting", preposition="at"),
    Measure("rooms", (), "", "known rooms", known_room_count),
    Measure("rooms-served", (), "", "rooms that exactly one node serves", healthy_room_count),
    Measure("rooms-unserved", (), "", "rooms that no node serves", unavailable_room_count, noun="unserved"),
    Measure("rooms-twice", (), "", "rooms that two nodes serve", rooms_on_multiple_nodes, noun="served twice"),
    _parameterized_measure("rooms-on", NODE, "", "rooms that {} runs", rooms_on_node),
    Measure("crashes", (), "", "room processes that crashed", room_crash_count, noun="crash(es)", preposition="in"),
    Measure("restarts", (), "", "rooms restarted after a crash or a node failure", room_restart_count, noun="restart(s)", preposition="in"),
    Measure("restart", (), "ms", "longest room restart", longest_room_restart),
    _parameterized_measure("answers-in", ("ROOM",), "", "answers that {} had when it was last counted", quiz_answers_in_room),
    Measure("escalations", (), "", "times that a supervisor gave up on its children", supervisor_escalation_count, noun="escalation(s)", preposition="in"),
    Measure("kill-signals", (), "", "`:kill` signals that one BEAM node sent to another", kill_signal_count, noun="signal(s)", preposition="in"),
    Measure("merge-calls", (), "", "`:merge` calls between rooms on BEAM nodes", merge_call_count, noun="call(s)", preposition="in"),
    Measure("handed-over", (), "", "rooms handed over to another node with their state", rooms_migrated, noun="moved", preposition="in"),
    Measure("handover", (), "ms", "longest downtime of a room during a handover", longest_room_migration),
    Measure("merged", (), "", "duplicate rooms that were merged", rooms_merged, noun="merged", preposition="in"),
)  # fmt: skip
