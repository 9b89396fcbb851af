"""Says in sentences how the nodes found out about a membership change.

The steps before the change come from the incident's record. The last step comes from what each node
reported as the source of its opinion.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

from cluster.observe.state.incident_accounts import IncidentAccount, incident_accounts
from cluster.observe.view.model import Belief, ClusterView, informant
from cluster.util.grammar import joined
from cluster.values.members import MemberState, NodeId, natural_sort_key

_VERBS: Final = {
    MemberState.ALIVE: "marked {subject} as alive",
    MemberState.SUSPECT: "suspected {subject}",
    MemberState.DEAD: "declared {subject} dead",
    MemberState.REMOVED: "removed {subject} from the ring",
    MemberState.LEFT: "learned that {subject} left",
}
_LEARNED_OF_STOP: Final = "learned that {subject} stopped"
_TITLES: Final = {
    MemberState.ALIVE: "Announcement",
    MemberState.SUSPECT: "Suspicion",
    MemberState.DEAD: "Verdict",
    MemberState.REMOVED: "Removal",
    MemberState.LEFT: "Departure",
}
_OWN_REASONS: Final = {
    "probe": " when {its} own {probe} failed",
    "timer": " when {its} own {timer} ran out",
    "operator": " on an operator's command",
    "boot": " at startup",
}
_SINGULAR: Final = {"its": "its", "timer": "timer", "probe": "probe"}
_PLURAL: Final = {"its": "their", "timer": "timers", "probe": "probes"}


class DiscoveryStep(NamedTuple):
    at: int
    title: str
    text: str


def describe_sources(subject: NodeId, holders: Mapping[NodeId, Belief]) -> str:
    """Return one sentence for each way in which the given nodes came to their opinion."""
    by_reason: dict[str, list[NodeId]] = {}
    for name, belief in holders.items():
        by_reason.setdefault(_reason(name, subject, belief), []).append(name)
    sentences: list[str] = []
    for reason, names in by_reason.items():
        nodes = joined(sorted(names, key=natural_sort_key))
        belief = holders[names[0]]
        verb = _LEARNED_OF_STOP if belief.shows_stop_of(subject) else _VERBS[belief.state]
        predicate = verb + reason
        words = _SINGULAR if len(names) == 1 else _PLURAL
        sentences.append(f"{nodes} {predicate.format(subject=subject, **words)}.")
    return " ".join(sentences)


def _reason(name: NodeId, subject: NodeId, belief: Belief) -> str:
    teller = informant(name, belief.learned_from)
    if teller == subject:
        return " after a message from {subject} itself"
    if teller:
        return " after a message from a peer"
    return _OWN_REASONS.get(belief.via, "")


def discovery_steps(
    view: ClusterView, now: int, subject: NodeId, holders: Mapping[NodeId, Belief]
) -> list[DiscoveryStep]:
    """Return what led to the opinion of `holders`, oldest first. The last step is that opinion."""
    first = next(iter(holders.values()))
    last = DiscoveryStep(first.since, _TITLES[first.state], describe_sources(subject, holders))
    if first.shows_stop_of(subject):
        return [last._replace(title="Announcement")]
    incidents = (
        each for each in reversed(incident_accounts(view, now)) if each.is_failure_of(subject)
    )
    incident = next((each for each in incidents if each.epoch == first.epoch), None)
    if incident is None or first.state in (MemberState.ALIVE, MemberState.LEFT):
        return [last]
    earlier = [step for step in _detection_steps(incident, first.state) if 0 < step.at <= last.at]
    return [*sorted(earlier), last]


def _detection_steps(incident: IncidentAccount, state: MemberState) -> list[DiscoveryStep]:
    """Return the steps before `state`. A step that didn't happen has the time 0."""
    subject, probe = incident.subject, incident.milestone("missed probe")
    silent, suspected = incident.stage("silent"), incident.stage("suspected")
    steps = [
        DiscoveryStep(probe.at, "Probe", f"{probe.witness} probed {subject}, and got no answer.")
    ]
    if state > MemberState.SUSPECT:
        text = f"{silent.witness} was the first to suspect {subject}. A suspicion starts a timer."
        steps.append(DiscoveryStep(silent.ended if silent.witness else 0, "Suspicion", text))
    if state > MemberState.DEAD:
        text = f"{subject} didn't answer in time, and was declared dead."
        steps.append(DiscoveryStep(suspected.ended, "Verdict", text))
    return steps
