"""Summarizes an incident in a label or in one line, for lists of incidents."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from types import MappingProxyType
from typing import Final, Protocol

from cluster.analysis.incidents.model import Incident, IncidentStage, StageName
from cluster.observe.state.nodes.node_states import NodeState
from cluster.util.grammar import capitalized, counted, joined
from cluster.util.quantities import duration
from cluster.values.faults import FAULTS
from cluster.values.members import STOPPED, NodeId

NodeStates = Mapping[NodeId, NodeState]
NO_STATES: Final[NodeStates] = MappingProxyType({})
_STAGE_LABELS: Final[dict[StageName, str]] = {
    "silent": "silent",
    "suspected": "suspect",
    "dead": "dead",
    "covered": "replaced",
}


def incident_state_label(incident: Incident, states: NodeStates = NO_STATES) -> str:
    """Return the state of an open incident's node. Without that state, or while the node returns,
    return a word for the latest stage.
    """
    if incident.stage("back").began:
        return "back" if incident.stage("back").ended else "returning"
    if state := states.get(incident.subject):
        return state.label
    if incident.removed:
        return "removed"
    if incident.fault == "stop":
        return STOPPED
    begun = [s for s in incident.stages if s.began and s.name in _STAGE_LABELS]
    return _STAGE_LABELS[begun[-1].name] if begun else _STAGE_LABELS["silent"]


def _state_start_us(incident: Incident) -> int:
    """Return the time at which an open incident entered its current state."""
    back = incident.stage("back")
    if back.began:
        return back.ended or back.began
    if incident.removed:
        return incident.removed_at
    state = incident_state_label(incident)
    start_times = [
        s.began for s in incident.stages if s.began and _STAGE_LABELS.get(s.name) == state
    ]
    if state == _STAGE_LABELS["silent"]:
        return incident.began
    return min(start_times, default=incident.began)


def outage_and_recovery_us(incidents: Sequence[Incident]) -> tuple[int, int]:
    """Return the duration of the outage and of the recovery, in microseconds.

    The outage lasts from the failure until the first node returns, and the recovery from then until
    the last incident ends. The incidents must share one cause, and must have ended with their nodes
    returning.
    """
    returned = min(incident.stage("back").began for incident in incidents)
    return returned - incidents[0].began, max(incident.ended for incident in incidents) - returned


def _at_least(is_bound: bool) -> str:
    return "at least " if is_bound else ""


def hint_outcome_texts(incidents: Sequence[Incident], scope: str = "") -> list[str]:
    """Describe the hints that the failed nodes of these incidents received when they returned.
    `scope` follows each count, as in "3 hints for n4".
    """
    bound = _at_least(any(each.lacks_witnesses for each in incidents))
    delivered = sum(i.stage("returned").count for i in incidents)
    hints = f"{bound}{counted(delivered, 'hint')} {scope}".rstrip()
    return [f"{hints} delivered"] if delivered else []


def _rerouted_hints_text(incident: Incident) -> str:
    """Describe the hints that went to other nodes when the failed node left the ring, if any did."""
    count = incident.stage("hints").count
    if not (incident.removed and count) or incident.sides:
        return ""
    return f"{_at_least(incident.lacks_witnesses)}{counted(count, 'hint')} sent to new replicas"


_COUNTED_NOUNS: Final[dict[StageName, tuple[str, str]]] = {
    "hints": ("hint", "stored"),
    "rebuilt": ("replica", "rebuilt"),
    "returned": ("hint", "delivered"),
}
_BOUNDED_STAGES: Final[tuple[StageName, ...]] = (*_COUNTED_NOUNS, "dead", "back")
"""The stages that seem shorter if a witness is missing."""
_UNBOUNDED_STAGES: Final[tuple[StageName, ...]] = ("trees clean", "one view")
"""The stages that can also seem longer, because the previous stage seems to end earlier."""
_LINK_FAULT_LABELS: Final = {"cut": "lost a link", "delay": "slowed down", "loss": "lost packets"}
_NETWORK_FAULT_LABELS: Final = {
    "loss": "packet loss",
    "delay": "network delay",
    "": "packet loss or delay",
}


def fault_label(incident: Incident) -> str:
    """Return the fault in a word or two, or "went silent" if no fault was reported."""
    if incident.is_network_wide:
        return _NETWORK_FAULT_LABELS[incident.fault]
    if incident.wiped:
        return "wiped"
    if incident.fault == "isolate":
        return "isolated"
    if incident.fault == "stop" and incident.returned_empty:
        return "restarted without its data"
    if (fault := FAULTS.get(incident.fault)) is not None:
        return fault.done if incident.sides else _LINK_FAULT_LABELS.get(incident.fault, fault.done)
    if incident.sides:
        return "split off"
    if incident.returned_empty:
        return "restarted without its data"
    if incident.restarted:
        return "restarted"
    return "cut off" if incident.kept_responding else "went silent"


def headline(incident: Incident, now: int, states: NodeStates = NO_STATES) -> str:
    """Describe an incident in one line, which names its nodes, the fault and the outcome."""
    return f"{_fault_title(incident)}: {summary(incident, now, states)}"


def timeless_headline(incident: Incident, states: NodeStates) -> str:
    """Return a headline without a running time, for a row that has its own start and length."""
    if incident.ended:
        return headline(incident, incident.ended, states)
    label = incident_state_label(incident, states)
    is_cut_off = (incident.sides or incident.is_network_wide) and not incident.stage("back").began
    if is_cut_off or label == STOPPED:
        return _fault_title(incident)
    return f"{_fault_title(incident)}: now {label}"


def _fault_title(incident: Incident) -> str:
    if incident.is_network_wide:
        scope = "all" if incident.fault else "many"
        return f"{capitalized(fault_label(incident))} between {scope} nodes"
    if incident.has_unknown_sides:
        return "Network split with unknown sides"
    return f"{joined(incident.subjects)} {fault_label(incident)}"


def stage_count_text_and_verb(stage: IncidentStage) -> tuple[str, str]:
    """Return what a recovery stage processed, as an amount and a verb, such as ("97 hints",
    "stored"). Return two empty strings if the stage has no count.
    """
    if stage.missing:
        return counted(stage.missing, "partition"), "missing"
    if not stage.count or stage.name not in _COUNTED_NOUNS:
        return "", ""
    noun, verb = _COUNTED_NOUNS[stage.name]
    return counted(stage.count, noun), verb


def format_stage_item_count(stage: IncidentStage, *, is_partial: bool = False) -> str:
    """Describe a stage's count, such as "3 hints stored", or return an empty string if it has none."""
    amount, verb = stage_count_text_and_verb(stage)
    return amount and f"{_at_least(is_partial and not stage.missing)}{amount} {verb}"


def missing_data_text(incident: Incident, *, is_total: bool = False) -> str:
    """Describe the data that is missing because of an incident, or return an empty string.
    `is_total` includes the partitions that concurrent failures have made unavailable.
    """
    if incident.discarded:
        return f"{counted(incident.discarded, 'key')} lost writes"
    count = incident.missing_partitions
    if incident.unrestored is not None and not is_total:
        count = len(incident.unrestored)
    if not count:
        return ""
    # The new owners can't know whether the copies that they found are complete.
    return f"{counted(count, 'partition')} {'missing' if incident.wiped else 'may be missing'}"


def detection_time_us(incident: Incident) -> int:
    """Return the microseconds from a failure until all peers marked the node as dead, or 0 if they
    never did.
    """
    dead = incident.stage("dead")
    return dead.ended - incident.began if dead.ended and not dead.overtaken else 0


def time_to_declare_dead_us(incident: Incident) -> int:
    """Return the microseconds until the failed node was declared dead, or 0 if not every node
    marked it as dead or a history is missing. In a network split, the first declaration counts.
    """
    if incident.began_earlier or incident.lacks_witnesses or incident.is_announced:
        return 0
    known = detection_time_us(incident)
    if known and incident.fault == "partition":
        return incident.stage("dead").began - incident.began
    return known


def _network_fault_summary(incident: Incident, now: int) -> str:
    healed = incident.stage("back").began
    if not healed:
        return f"ongoing for {duration(now - incident.began)}"
    outcome = f"healed after {duration(healed - incident.began)}"
    return ", ".join(filter(None, (missing_data_text(incident), outcome)))


def time_since_failure(incident: Incident, at: int) -> str:
    """Format the time from the failure until `at`, as a lower bound if no witness can date it."""
    return _at_least(incident.began_earlier) + duration(at - incident.began)


def recovery_duration(incident: Incident, qualifier: str = "", *, suffix: str = "") -> str:
    """Format the time from the return until the end, as a lower bound if a witness is missing."""
    _, recovery = outage_and_recovery_us([incident])
    took = f"{qualifier} {duration(recovery)} {suffix}".strip()
    return _at_least(incident.lacks_witnesses) + took + hold_remark(incident, "trees clean")


def time_until_removal(incident: Incident) -> str:
    """Format the time from the failure until the ring dropped the node."""
    return time_since_failure(incident, incident.removed_at) + hold_remark(incident, "rebuilt")


def hold_remark(incident: HistoryGaps, stage: StageName) -> str:
    """Return the words that must follow a time if it includes the wait for a held stage."""
    return " (including a hold)" if stage in incident.held_stages else ""


class HistoryGaps(Protocol):
    """The fields of an incident, or of its document, that qualify its times and counts."""

    @property
    def began_earlier(self) -> bool: ...
    @property
    def lacks_witnesses(self) -> bool: ...
    @property
    def held_stages(self) -> tuple[StageName, ...]: ...


def has_partial_figures(incident: HistoryGaps, stage: StageName) -> bool:
    """Return whether a stage's duration and count might omit the work of a missing witness."""
    if stage == "hints" and incident.began_earlier:
        return True
    return incident.lacks_witnesses and stage in (*_BOUNDED_STAGES, *_UNBOUNDED_STAGES)


def qualify_duration(incident: HistoryGaps, stage: StageName, took: str) -> str:
    """Mark a stage's duration as a bound or as unknown if a witness is missing, and mention a hold."""
    if not took:
        return took
    if has_partial_figures(incident, stage):
        return "unknown" if stage in _UNBOUNDED_STAGES else f"≥ {took}"
    return f"{took} with hold" if includes_hold(incident, stage) else took


def includes_hold(incident: HistoryGaps, stage: StageName) -> bool:
    """Return whether a stage's duration includes held time. A held removal only delays its stage."""
    return stage == "trees clean" and stage in incident.held_stages


def _open_summary(incident: Incident, now: int, states: NodeStates) -> str:
    if incident.sides and not incident.stage("back").began:
        return f"unreachable for {duration(now - incident.began)}"
    label, state = incident_state_label(incident, states), states.get(incident.subject)
    if state is not None and state.is_unreachable and not incident.stage("back").began:
        return f"unreachable for {time_since_failure(incident, now)}"
    if label == STOPPED:  # The label of the fault precedes this text.
        return f"down for {time_since_failure(incident, now)}"
    # No stage records when such a state began.
    is_found_dead = (
        label == "dead" and incident.stage("suspected").began == incident.stage("dead").began
    )
    if label != incident_state_label(incident) or incident.began_earlier or is_found_dead:
        return f"{label}, {time_since_failure(incident, now)} after the failure"
    return f"{label} for {duration(now - _state_start_us(incident))}"


def summary(incident: Incident, now: int, states: NodeStates = NO_STATES) -> str:
    if incident.is_network_wide:
        return _network_fault_summary(incident, now)
    if not incident.ended:
        return _open_summary(incident, now, states)
    total, bound = time_since_failure(incident, incident.ended), _at_least(incident.lacks_witnesses)
    if incident.false_alarm:
        if incident.lacks_witnesses:  # One of them might have declared the node dead.
            return f"over after {total}"
        noticed = incident.stage("suspected").began
        return f"{'not declared dead' if noticed else 'undetected'}, over after {total}"
    missing = incident.discarded or incident.missing_partitions
    parts = [missing_data_text(incident)]  # A narrow list drops the last parts.
    if declared := time_to_declare_dead_us(incident):
        parts.append(f"declared dead after {duration(declared)}")
    if not incident.returned and not incident.interrupted:
        if not missing and (rebuilt := format_stage_item_count(incident.stage("rebuilt"))):
            parts.append(bound + rebuilt)
        if incident.removed:
            parts.append(f"removed from the ring after {time_until_removal(incident)}")
        else:
            parts.append(f"ended after {total}")
    elif incident.interrupted:
        parts.append(f"rejoined and failed again after {total}")
    else:
        away, recovery = outage_and_recovery_us([incident])
        parts.append(_rerouted_hints_text(incident))
        parts.append(f"returned after {time_since_failure(incident, incident.began + away)}")
        parts += hint_outcome_texts([incident])
        if recovery and not missing and incident.stage("one view").ended:
            if incident.lacks_witnesses:
                parts.append(f"recovery took {recovery_duration(incident)}")
            else:
                parts.append(f"recovered after {recovery_duration(incident, 'another')}")
    return ", ".join(part for part in parts if part)
