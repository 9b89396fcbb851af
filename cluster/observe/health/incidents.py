"""The findings about an incident: the failure, its detection, the pending stages and the outcome.

The findings follow the stages of `cluster.analysis.incidents.stages`. Each statement has a long
and a short form. "Peers" are the live observers other than the failed node.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Final

from msgspec.structs import replace

from cluster.analysis.incidents.model import (
    Incident,
    IncidentStage,
    total_hints_to_deliver,
)
from cluster.observe.health.absences import (
    absences_text,
    down_or_unreachable,
    known_absence,
    still_degraded_text,
)
from cluster.observe.health.statements import drop_none, info_finding, sorted_nodes
from cluster.observe.state.assessment import Assessment
from cluster.observe.state.data.hint_backlogs import pending_hints
from cluster.observe.state.incident_accounts import account_of, incident_accounts
from cluster.observe.state.nodes.liveness import has_exited
from cluster.observe.state.nodes.node_states import NOT_READY, node_state, state_predicate
from cluster.observe.state.system import (
    down_since_first_poll,
    engine_info,
    has_suspect_state,
    unready_nodes,
)
from cluster.observe.view.model import ClusterView
from cluster.observe.wording.comparison_wait import comparison_wait_suffix
from cluster.observe.wording.external_systems import replication_role_suffix
from cluster.observe.wording.incident_summary import (
    hint_outcome_texts,
    includes_hold,
    outage_and_recovery_us,
    recovery_duration,
    time_since_failure,
    time_to_declare_dead_us,
)
from cluster.util.grammar import (
    capitalized,
    counted,
    join_spaced,
    joined,
    singular_or_plural,
    with_verb,
)
from cluster.util.quantities import duration
from cluster.values.faults import FAULTS
from cluster.values.members import STOPPED, MemberState, NodeId, natural_sort_key
from cluster.values.observer.findings import Finding

GOSSIP_US: Final = 2_000_000
"""Microseconds for which the banner doesn't distinguish a rejoining node from one that is back."""
FAULT_PARTICIPLES: Final = {
    "kill": "killed",
    "stop": "stopped",
    "pause": "paused",
    "isolate": "isolated",
}
_detection_finding = partial(info_finding, "failure-detection")


def incident_findings(assessment: Assessment, incident: Incident) -> list[Finding]:
    """Return the messages that describe an incident's current stage.

    The first message describes the failure. A second message, if present, describes the progress of
    detection or recovery.
    """
    view, now = assessment.view, assessment.now
    incident = account_of(view, now, incident)
    if incident.sides and not incident.ended:
        return _ongoing_netsplit_findings(now, incident)
    if has_failed_again(assessment, incident):
        return _repeated_failure_findings(assessment, incident)
    if incident.ended:
        return [_finished_incident_finding(assessment, incident)]
    if incident.stage("back").began:
        return _rejoin_findings(assessment, incident)
    # A forgotten node leaves the view before it leaves the ring of a cluster with a master.
    if incident.removed or incident.subject not in view.nodes:
        return _replica_rebuild_findings(assessment, incident)
    if incident.fault == "stop":
        stopped = replace(node_failure_finding(view, now, incident), code="node-dead")
        return drop_none(stopped, pending_hints_finding(assessment, incident.subject))
    if incident.stage("dead").began:
        return _dead_node_findings(assessment, incident)
    return _suspected_node_findings(assessment, incident)


def _ongoing_netsplit_findings(now: int, incident: Incident) -> list[Finding]:
    """Describe a split that no node has detected yet, or the merge of its sides."""
    if not incident.stage("back").began:
        short = split_sides_text(incident.sides)
        text = f"{short} ({time_since_failure(incident, now)})"
        return [
            info_finding("several-failed", text, short, subcode="cut-off", nodes=incident.subjects)
        ]
    text, short = "The split is healed, and the sides are merging", "The split has ended"
    return [info_finding("node-returning", text, short, subcode="merging", nodes=incident.subjects)]


def has_failed_again(assessment: Assessment, incident: Incident) -> bool:
    """Return whether a node has failed again after it started to recover from this incident.

    Being marked as dead is not sufficient, because all peers can still consider a rejoining node
    dead.
    """
    is_down = incident.subject in assessment.down
    if incident.sides or not is_down or not incident.stage("back").began:
        return False
    return incident.returned or assessment.view.nodes[incident.subject].has_closed_port


def _repeated_failure_findings(assessment: Assessment, incident: Incident) -> list[Finding]:
    view, now, name = assessment.view, assessment.now, incident.subject
    state = down_or_unreachable(view, now, [name])
    first = info_finding("node-gone-again", f"{name} is {state} again", nodes=[name])
    if state == STOPPED:
        return [first]
    peers = _peers_that_list_node(assessment, name)
    marked_dead = _peers_with_state(view, peers, name, MemberState.DEAD)
    if marked_dead:
        text = f"{len(marked_dead)} of {_peer_count_text(view, peers)} marked it dead"
        return [first, _detection_finding(text, subcode="marked-dead")]
    if has_exited(view, name, now):
        text = f"Its process exited {duration(now - view.nodes[name].process_since)} ago"
        return [first, _detection_finding(text, subcode="process-exited")]
    return [first]


def refuses_connections(view: ClusterView, name: NodeId) -> bool:
    """Return whether a node of an external system refuses connections.

    Such a node is recorded as having exited, but the refused connection is the only evidence for
    that.
    """
    node = view.nodes[name]
    if node.poll_failure == "not-ready":  # A new process has responded since.
        return False
    return node.has_closed_port and engine_info(view) is not None


SEEN_NOW_US: Final = 1_000_000
"""Microseconds for which a failure in an external system must be observed before its age is shown.
"""


def node_failure_finding(view: ClusterView, now: int, incident: Incident) -> Finding:
    """Return a status message that says how a node failed and how long ago, such as "n4 was killed
    3 s ago".
    """
    name, age = incident.subject, time_since_failure(incident, now)
    # Polling can't determine how long the node had been down before the first poll that detected it.
    seen_now = engine_info(view) is not None and now - incident.began < SEEN_NOW_US
    if incident.wiped:
        subcode, short = "killed", "was wiped"
        text = f"{name} {short}, and has been down for {age}"
    elif subcode := FAULT_PARTICIPLES.get(incident.fault):
        text, short = f"{name} was {subcode} {age} ago", state_predicate(subcode)
    elif incident.fault in FAULTS and FAULTS[incident.fault].affects_network:
        subcode, short = "unreachable", "is unreachable"
        text = f"{name} has been unreachable for {age}"
    elif refuses_connections(view, name):
        subcode, short = "connection-refused", "refuses connections"
        text = f"{name} {short}" if seen_now else f"{name} {short} ({age})"
    elif view.nodes[name].has_closed_port:
        subcode, text, short = "process-exited", f"{name} exited {age} ago", "has exited"
    elif seen_now or down_since_first_poll(view, incident):
        subcode, text, short = "found-silent", f"{name} is not responding", "is not responding"
    else:
        subcode, text, short = "silent", f"{name} has been silent for {age}", "is not responding"
    if name in unready_nodes(view):
        text, short = f"{name} is {NOT_READY}", f"is {NOT_READY}"
    return info_finding("node-failed", text, f"{name} {short}", subcode=subcode, nodes=[name])


def suspicions_text(view: ClusterView, suspicions: Mapping[NodeId, Sequence[NodeId]]) -> str:
    """Describe suspicions of running nodes, such as "n4 and n5 suspect n1; n1 considers n3 dead"."""
    subjects_by_accusers: dict[tuple[str, tuple[NodeId, ...]], list[NodeId]] = {}
    for name, accusers in suspicions.items():
        dead = tuple(n for n in accusers if view.nodes[n].beliefs[name].state > MemberState.SUSPECT)
        suspecting = tuple(n for n in accusers if n not in dead)
        for verb, group in (("suspect", suspecting), ("consider", dead)):
            if group:
                subjects_by_accusers.setdefault((verb, group), []).append(name)
    return "; ".join(
        f"{with_verb(group, f'{verb}s', verb, 4)} {joined(names)}"
        f"{' dead' if verb == 'consider' else ''}"
        for (verb, group), names in subjects_by_accusers.items()
    )


def split_sides_text(groups: Sequence[Sequence[NodeId]]) -> str:
    """Describe the sides of a split, in the order of their first nodes: "n1 n2 cannot reach n3 n4 n5"."""
    ordered = sorted(groups, key=lambda group: min(map(natural_sort_key, group)))
    sides = [join_spaced(list(group), 8) for group in ordered]
    if len(sides) == 2:
        return f"{sides[0]} cannot reach {sides[1]}"
    return f"The sides {' | '.join(sides)} cannot reach each other"


def one_way_cuts_text(cuts: Sequence[tuple[NodeId, NodeId]]) -> str:
    """Describe the (sender, receiver) links that are cut in one direction."""
    senders, receivers = (list(dict.fromkeys(ends)) for ends in zip(*cuts, strict=True))
    if len(senders) * len(receivers) > len(cuts):
        return f"{len(cuts)} links are cut one way"
    return f"{join_spaced(senders, 3)} cannot send to {join_spaced(receivers, 3)}"


def _peers_that_list_node(assessment: Assessment, name: NodeId) -> list[NodeId]:
    return [n.name for n in assessment.live_nodes if n.name != name and name in n.beliefs]


def _peer_count_text(view: ClusterView, peers: list[NodeId]) -> str:
    return f"{len(peers)} {'peers' if view.sample is None else 'sampled peers'}"


def _peers_with_state(
    view: ClusterView, peers: list[NodeId], name: NodeId, min_state: MemberState
) -> list[NodeId]:
    beliefs = {n: view.nodes[n].beliefs[name] for n in peers}
    return [n for n, b in beliefs.items() if min_state <= b.state <= MemberState.REMOVED]


def undetected_failure_text(view: ClusterView) -> str:
    """Return a message stating that no peer has detected a node's failure yet.

    The wording depends on whether the system has a suspect state.
    """
    if not has_suspect_state(view):
        return "no peer has noticed yet"
    # Serf only logs a suspicion, so one that began before the first poll is invisible.
    return "no peer reports it yet" if engine_info(view) else "no peer suspects it yet"


def _suspected_node_findings(assessment: Assessment, incident: Incident) -> list[Finding]:
    view, now = assessment.view, assessment.now
    name, failure = incident.subject, node_failure_finding(view, now, incident)
    peers = _peers_that_list_node(assessment, name)
    suspecting = _peers_with_state(view, peers, name, MemberState.SUSPECT)
    unaware = [n for n in peers if n not in suspecting]
    if not suspecting:
        text = undetected_failure_text(view)
        if refuses_connections(view, name):
            return [replace(failure, impact=f"{failure.impact}; {text}")]
        return [failure, _detection_finding(capitalized(text), subcode="unnoticed")]
    total = _peer_count_text(view, peers)
    subcode = "suspected-by-some" if unaware else "suspected-by-all"
    if not has_suspect_state(view):  # The suspicion is the adapter's estimate.
        verb = singular_or_plural(suspecting, "has", "have")
        text = f"{len(suspecting)} of {total} {verb} lost contact with it"
        return [failure, _detection_finding(text, subcode=subcode)]
    if unaware:
        verb = singular_or_plural(suspecting, "suspects", "suspect")
        count = f"{len(suspecting)} of {total} {verb} it"
        return [failure, _partial_detection_finding(subcode, count, unaware)]
    text = short = singular_or_plural(peers, f"{peers[0]} suspects it", f"All {total} suspect it")
    due = incident.stage("suspected").due
    if due > now:
        text += f"; it has {duration(due - now)} to respond"
    return [failure, _detection_finding(text, short, subcode=subcode)]


def _partial_detection_finding(
    subcode: str, count_text: str, unaware_peers: list[NodeId]
) -> Finding:
    text = f"{count_text}; {with_verb(unaware_peers, 'does', 'do')} not yet"
    return _detection_finding(text, count_text, subcode=subcode, nodes=unaware_peers)


def pending_hints_finding(assessment: Assessment, target: NodeId | None = None) -> Finding | None:
    """Return a message about the undelivered hints for one node or for all, or None if there are none."""
    count = assessment.hints.get(target, 0) if target else sum(assessment.hints.values())
    if not count:
        return None
    text = f"{counted(count, 'hint waits', 'hints wait')} for {target or 'delivery'}"
    if assessment.view.sample is not None:
        text = f"At least {text}"
    return info_finding("hints-waiting", text, nodes=[target] if target else [])


def _dead_node_findings(assessment: Assessment, incident: Incident) -> list[Finding]:
    view, now, name = assessment.view, assessment.now, incident.subject
    peers = _peers_that_list_node(assessment, name)
    marked_dead = _peers_with_state(view, peers, name, MemberState.DEAD)
    unaware = [n for n in peers if n not in marked_dead]
    failure = node_failure_finding(view, now, incident)
    total = _peer_count_text(view, peers)
    revived_by: list[NodeId] = []
    for peer in unaware:
        belief = view.nodes[peer].beliefs[name]
        if belief.state is MemberState.ALIVE and belief.since > incident.stage("dead").began:
            revived_by.append(peer)
    if revived_by:
        verb = singular_or_plural(revived_by, "considers", "consider")
        text = f"{len(revived_by)} of {total} {verb} it alive again"
        return [failure, _detection_finding(text, subcode="alive-again")]
    if unaware:
        verb = singular_or_plural(marked_dead, "considers", "consider")
        count = f"{len(marked_dead)} of {total} {verb} it dead"
        # A node that is listed in `suspicions` is running, but these peers cannot reach it.
        subcode = "marked-dead" if name in assessment.membership.suspicions else "dead-for-some"
        return [failure, _partial_detection_finding(subcode, count, unaware)]
    cause = f"{peers[0] if len(peers) == 1 else 'its peers'} declared it dead"
    short = absences_text(view, now, {name: node_state(view, name, now).label})
    # The last report of an inspected node counts for some seconds, and then it gets a diagnosis.
    awaits_diagnosis = failure.subcode == "silent" and name in assessment.membership.observers
    is_brief = failure.subcode == "killed" or (
        awaits_diagnosis and name not in assessment.membership.suspicions
    )
    if is_brief and engine_info(view) is None:
        short = failure.short  # The detection ends before this sentence can be read.
    if not peers:
        cause, short = "no peer is left to confirm it", failure.short
    summary = f"{failure.impact}; {cause}"
    if node_state(view, name, now).diagnosis in ("silent", "refused"):
        summary = short
        if not down_since_first_poll(view, incident):
            summary += f", and has been silent for {time_since_failure(incident, now)}"
    first = replace(
        failure,
        code="node-dead",
        cause=cause,
        short=short,
        summary=summary,
    )
    if incident.stage("covered").began:
        successor = incident.stage("promoted").witness
        text = f"{successor} took over its slots"
        return [first, info_finding("node-replaced", text, nodes=[successor])]
    return drop_none(first, pending_hints_finding(assessment, name))


def _removed_nodes_text(assessment: Assessment, name: NodeId, downtime: str = "") -> str:
    """Describe the removed nodes with `name` last, and optionally how long that node has been down."""
    view, now = assessment.view, assessment.now
    others = [other for other in assessment.down if other != name]
    names = [*others, name]
    text = f"{with_verb(names, 'was', 'were')} removed from the ring"
    is_connected = any(view.nodes[each].connected for each in names if each in view.nodes)
    if not is_connected or any(known_absence(view, each) for each in names):
        text = absences_text(view, now, dict.fromkeys(names, "down"))
        if not others:
            text += ", and is out of the ring"
    if not downtime:
        return text
    return f"{text} ({f'{name} ' if others else ''}down for {downtime})"


def _replica_rebuild_findings(assessment: Assessment, incident: Incident) -> list[Finding]:
    view, now, name = assessment.view, assessment.now, incident.subject
    # The ring changes faster than a person reads, so the banner keeps its sentence.
    states = dict.fromkeys((*assessment.down, name), "dead")
    if incident.fault == "kill" and engine_info(view) is None:
        states[name] = "killed"
    short = absences_text(view, now, states)
    downtime = "" if down_since_first_poll(view, incident) else time_since_failure(incident, now)
    text = _removed_nodes_text(assessment, name, downtime)
    if incident.stage("rebuilt").wait_code == "ring-removal":
        names = sorted_nodes({name, *assessment.down})
        text = f"{with_verb(names, 'is', 'are')} being removed from the ring"
    removal = info_finding(
        "node-removed", text, short, subcode="rebuilding", nodes=[name, *assessment.down]
    )
    if incident.missing_partitions or assessment.doubted:
        return [removal]  # A transfer without a source rebuilds nothing.
    rebuilt = incident.stage("rebuilt")
    stage = rebuilt if rebuilt.open else incident.stage("one view")
    count = f"{counted(rebuilt.count, 'replica')} of {name} rebuilt"
    if stage.waiting_on and rebuilt.count and not rebuilt.ended:
        return [removal, _progress_finding(stage, f"{count}; {stage.waiting_on}", stage.waiting_on)]
    if stage.waiting_on:
        return [removal, _pending_stage_finding(stage)]
    if rebuilt.count:
        return [removal, info_finding("recovery-progress", count, subcode="rebuilt")]
    return [removal]


def _progress_finding(stage: IncidentStage, text: str, short_text: str = "") -> Finding:
    return info_finding(
        "recovery-progress", text, short_text, subcode=stage.wait_code, nodes=stage.wait_nodes
    )


def _pending_stage_finding(stage: IncidentStage, how_long: str = "") -> Finding:
    """Return a status message that says what a late recovery stage is waiting for, such as "Waiting
    for fresh reports".
    """
    waiting = stage.waiting_on
    if stage.wait_code == "reports":
        return _progress_finding(stage, "Waiting for fresh reports")
    if stage.name == "trees clean":
        short = f"Its replicas await anti-entropy{how_long}"
        return _progress_finding(stage, f"Waiting for {waiting}{how_long}", short)
    # The text is already a full sentence.
    if stage.wait_code == "transfers" and stage.name != "one view":
        return _progress_finding(stage, waiting)
    return _progress_finding(stage, f"Waiting for {waiting}")


def _rejoin_findings(assessment: Assessment, incident: Incident) -> list[Finding]:
    view, now, name = assessment.view, assessment.now, incident.subject
    epoch = incident.epoch
    if name in view.nodes:
        epoch = max(epoch, view.nodes[name].epoch)
    has_restarted = epoch > incident.epoch
    suffix = ""
    if engine_info(view) is not None:
        if name in assessment.membership.observers:
            suffix = replication_role_suffix(view, name)
        if has_restarted and not suffix:
            suffix = " with a new process"
    if incident.stage("back").ended:
        short = f"{name} is back after a wipe" if incident.wiped else f"{name} is back"
        if assessment.diagnoses.get(name) == "returned-empty":
            short = f"{name} is back with an empty disk"
        if incident.kept_responding:
            short = f"{name} has reconnected"
        back = info_finding("node-back", short + suffix, short, nodes=[name])
        return drop_none(back, _catch_up_finding(view, incident, now))

    if has_restarted or incident.stage("dead").began:
        subcode, short = "rejoining", f"{name} is rejoining"
        text = short + suffix
    else:
        subcode, short = "answers-again", f"{name} is responding again"
        text = short
    if now - incident.stage("back").began < GOSSIP_US and engine_info(view) is None:
        short = f"{name} is back"
    first = info_finding("node-returning", text, short, subcode=subcode, nodes=[name])
    peers = _peers_that_list_node(assessment, name)
    beliefs = {peer: view.nodes[peer].beliefs[name] for peer in peers}
    aware = [
        peer for peer, b in beliefs.items() if b.state is MemberState.ALIVE and b.epoch >= epoch
    ]
    unaware = [peer for peer in peers if peer not in aware]
    if not unaware:
        return [first]
    progress = f"{len(aware)} of {_peer_count_text(view, peers)} {singular_or_plural(aware, 'sees', 'see')} it"
    return [first, _partial_detection_finding("seen-by-some", progress, unaware)]


def _catch_up_finding(view: ClusterView, incident: Incident, now: int) -> Finding | None:
    """Describe what a node that has rejoined is still waiting for."""
    returned = incident.stage("returned")
    if returned.open and returned.wait_code == "hints-delivered":
        held = pending_hints(view.nodes.values(), now).get(incident.subject)
        senders, remaining = (list(held.by_holder), held.total) if held else ([], 0)
        total = total_hints_to_deliver(
            incident.stage("hints"), returned, remaining, was_evicted=incident.removed
        )
        verb = "is" if remaining == 1 else "are"
        text = (
            f"{remaining:,} of {counted(total, 'hint')} for {incident.subject} {verb} still pending"
        )
        if view.sample is not None:
            text = f"Hints for {incident.subject} are still pending"
        return _progress_finding(returned, f"{text} on {joined(senders)}", text)
    for stage in (returned, incident.stage("one view"), incident.stage("trees clean")):
        if stage.open and stage.waiting_on:
            return _pending_stage_finding(stage, comparison_wait_suffix(view, now, incident, stage))
    return None


def _finished_incident_finding(assessment: Assessment, incident: Incident) -> Finding:
    view, now, name = assessment.view, assessment.now, incident.subject
    if incident.false_alarm:
        return _false_alarm_finding(view, incident)
    if incident.interrupted:
        took = time_since_failure(incident, incident.ended)
        text = f"{joined(incident.subjects)} rejoined, and failed again after {took}"
        return info_finding("node-gone-again", text, subcode="interrupted", nodes=[name])
    if incident.returned:
        return _recovery_finding(assessment, incident)
    detail = ""
    if count := incident.stage("rebuilt").count:
        detail = (
            f"and {counted(count, 'replica')} of {name} {'was' if count == 1 else 'were'} rebuilt"
        )
    text = _removed_nodes_text(assessment, name, time_since_failure(incident, now))
    short = still_degraded_text(view, now, [*assessment.down, name])
    short = short or _removed_nodes_text(assessment, name)
    return info_finding(
        "node-removed",
        text,
        short,
        subcode="rebuilt",
        nodes=[name, *assessment.down],
        detail=detail,
    )


_FALSE_ALARM_EVENTS: Final = {
    "pause": "was paused",
    "isolate": "was isolated",
    "delay": "was slow",
    "loss": "lost packets",
}


def _false_alarm_finding(view: ClusterView, incident: Incident) -> Finding:
    name = incident.subject
    event = _FALSE_ALARM_EVENTS.get(incident.fault, "was silent")
    took = time_since_failure(incident, incident.stage("back").ended or incident.ended)
    if incident.stage("suspected").began:
        label, subcode, detail = "False alarm", "refuted", "but was not declared dead"
    elif has_suspect_state(view):
        label, subcode, detail = "No alarm", "unnoticed", "and no peer suspected it"
    else:
        label, subcode, detail = "No alarm", "unnoticed", "and no peer noticed it"
    text = f"{name} {event} for {took}"
    # An external system's clients can have an outage although its peers declare no node dead.
    if engine_info(view) is None:
        text = f"{label}: {text}"
    return info_finding(
        "false-alarm",
        text,
        f"{name} is responding again",
        subcode=subcode,
        nodes=[name],
        detail=detail,
        short_detail="and was never declared dead",
    )


def _recovery_finding(assessment: Assessment, incident: Incident) -> Finding:
    view, now = assessment.view, assessment.now
    names = [
        name for name in incident.subjects if not incident.sides or name not in assessment.down
    ]
    hint_outcomes = hint_outcome_texts([incident], _scope_of_hints(view, now, incident))
    away, recovery = outage_and_recovery_us([incident])
    downtime = time_since_failure(incident, incident.began + away)
    absence = f"{'it lasted' if incident.sides else 'returned after'} {downtime}"
    details: list[str] = []
    short_details = hint_outcomes[:1]
    # A narrow verdict has no room for a held recovery, and would keep only this detail.
    omits_detection = incident.removed or includes_hold(incident, "trees clean")
    if (declared := time_to_declare_dead_us(incident)) and not omits_detection:
        details.append(f"declared dead after {duration(declared)}")
    if recovery and (assessment.has_fixed_master or assessment.is_external):
        details = [
            absence,
            f"recovery took {recovery_duration(incident, 'another')}",
        ]
        short = f"It {'lasted' if incident.sides else 'was down for'} {downtime}, and recovery took {recovery_duration(incident)}"
        short_details = []
    elif recovery:
        details.append(f"recovery took {recovery_duration(incident)}")
        short = f"Recovery took {recovery_duration(incident)}"
    else:
        details.append(absence)
        short = f"It {'lasted' if incident.sides else 'returned after'} {downtime}"
    details += hint_outcomes
    if incident.wiped and assessment.ring and incident.subject in assessment.ring.members:
        short, short_details = "Its erased data was copied from its peers", []
        details.insert(0, "its erased data was copied from its peers")

    subcode = "unaudited"
    if _is_no_write_lost(assessment) and view.audited_at >= incident.stage("back").ended:
        subcode = "audited"
        details.append("no sampled write lost")
    event = "The split has ended" if incident.sides else f"{incident.subject} is back"
    return info_finding(
        "node-recovered",
        f"{event}: {details[0]}",
        f"{event}. {short}",
        subcode=subcode,
        nodes=names,
        detail=", ".join(details[1:]),
        short_detail=f"with {' and '.join(short_details)}" if short_details else "",
    )


def _scope_of_hints(view: ClusterView, now: int, incident: Incident) -> str:
    """Say whose hints an incident counts. The result is empty if they are all hints of its time."""
    overlapping = [
        each for each in incident_accounts(view, now) if not 0 < each.ended < incident.began
    ]
    if len(overlapping) < 2:
        return ""
    return "from the split" if incident.sides else f"for {incident.subject}"


def _is_no_write_lost(assessment: Assessment) -> bool:
    """Return whether the last audit found every write, and nothing else shows a loss."""
    if assessment.view.load is None or assessment.view.load.unreadable != 0:
        return False
    return not assessment.has_lost_data and not assessment.unreachable
