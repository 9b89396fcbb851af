"""Reports the network faults that don't split the cluster: cut links, loss and delays."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain
from typing import Final

from cluster.observe.health.advice_step import AdviceStep, Case
from cluster.observe.health.incidents import one_way_cuts_text
from cluster.observe.health.problems.connectivity.splits import network_advice
from cluster.observe.health.rule import Rule
from cluster.observe.health.statements import SHORT_NAMES_MAX, info_finding, sorted_nodes
from cluster.observe.health.symptoms import Symptom
from cluster.observe.state.assessment import Assessment
from cluster.observe.state.nodes.liveness import liveness
from cluster.observe.state.sides import links_cut_both_ways, links_cut_one_way
from cluster.observe.state.system import is_inspected
from cluster.observe.view.model import LAB
from cluster.observe.wording.commands import heal_command
from cluster.observe.wording.event_log import fault_text
from cluster.util.grammar import join_spaced, joined, with_verb
from cluster.util.quantities import duration
from cluster.values.faults import FAULTS
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding


def check_links(assessment: Assessment) -> list[Finding]:
    """Return one finding for each kind of fault. The fault stays the cause while it is active, even
    if the nodes' suspicions come and go.
    """
    findings = [*_cut_findings(assessment), *_loss_and_delay_findings(assessment)]
    return findings or list(_undetected_fault_findings(assessment))


def _cut_findings(assessment: Assessment) -> Iterator[Finding]:
    if cuts := links_cut_one_way(assessment.view):
        detail = "but the other direction works"
        yield info_finding(
            "links-cut",
            one_way_cuts_text(cuts),
            subcode="one-way",
            nodes=chain(*cuts),
            detail=detail,
        )
    # The finding about a split already covers the links between its sides.
    cuts = [
        (one, other)
        for one, other in links_cut_both_ways(assessment.view)
        if not assessment.is_split or assessment.side_of(one) is assessment.side_of(other)
    ]
    if not cuts:
        return
    names = [f"{one}-{other}" for one, other in cuts]
    if len(cuts) == 1:
        text, short = f"The link between {joined(cuts[0])} is cut", f"Link {names[0]} is cut"
    else:
        short = f"{len(cuts)} links are cut"
        text = f"{short} ({', '.join(names)})" if len(cuts) <= SHORT_NAMES_MAX else short
    yield info_finding("links-cut", text, short, subcode="cut", nodes=chain(*cuts))


def _loss_and_delay_findings(assessment: Assessment) -> Iterator[Finding]:
    incident = assessment.view.incident_log.network_fault
    everywhere = assessment.view.incident_log.cluster.injected_network_fault
    if incident is not None and not everywhere:
        text = "Packets are being lost or delayed between many nodes"
        running = assessment.membership.observers
        yield info_finding(
            "links-cut", text, "The network is unreliable", subcode="loss", nodes=running
        )
    if lossy := _running_nodes_with_fault(assessment, "loss"):
        text = f"{with_verb(lossy, 'is', 'are')} losing packets"
        short = text
        if everywhere == "loss":
            text, short = "Packets are being lost between all nodes", "The network loses packets"
        yield info_finding("links-cut", text, short, subcode="loss", nodes=lossy)
    if slow := _running_nodes_with_fault(assessment, "delay"):
        text = f"The packets of {joined(slow)} are delayed"
        short = f"{with_verb(slow, 'is', 'are')} slow"
        if set(slow).issuperset(assessment.membership.observers) and everywhere:
            text, short = "Packets are being delayed between all nodes", "The network is slow"
        yield info_finding("links-cut", text, short, subcode="delay", nodes=slow)


def _running_nodes_with_fault(assessment: Assessment, kind: str) -> tuple[NodeId, ...]:
    view = assessment.view
    subjects = {fault.subject for fault in view.incident_log.cluster.faults if fault.kind == kind}
    known = subjects.intersection(view.nodes)
    return sorted_nodes(name for name in known if liveness(view, name, assessment.now) != "stopped")


def _undetected_fault_findings(assessment: Assessment) -> Iterator[Finding]:
    """Report another network fault, such as one that a node reports, while it has no effect."""
    view = assessment.view
    faults = [
        each for each in view.incident_log.cluster.faults if FAULTS[each.kind].affects_network
    ]
    if not faults or not assessment.is_calm or not assessment.membership.all_agree:
        return
    fault = min(faults, key=lambda each: (each.id.node != LAB, each.at))
    if fault.kind == "partition":
        side = [name for name in view.nodes if name not in fault.peers]
        short = f"{join_spaced(side)} cannot reach {join_spaced(fault.peers)}"
    else:
        short = fault_text(fault.kind, fault.subject, fault.peers)
    text = f"{short} ({duration(assessment.now - fault.at)})"
    yield info_finding("links-cut", text, short, subcode=fault.kind)


def injected_fault_advice(case: Case) -> Iterator[AdviceStep]:
    """Yield the step that ends the faults, unless `network_advice` has a step for their effect."""
    view = case.assessment.view
    if not case.findings or not is_inspected(view) or any(network_advice(case)):
        return
    if command := heal_command(view, case.assessment.now):
        yield AdviceStep(f"To end the injected faults, run {command}.", (f"Run {command}.",))


RULES: Final = (
    Rule(
        "links-cut",
        check_links,
        "info",
        "A network fault is active.",
        explains=Symptom.DISAGREEMENT | Symptom.RECOVERED,
        replaces=("links-missing/no-response", "false-alarm", "member-away/suspect", "accusations"),
        state="DEGRADED",
        part="cause",
        screen="members",
        subcodes={
            "partition": "The network is split.",
            "isolate": "A node is isolated.",
            "cut": "A link is cut in both directions.",
            "one-way": "A link drops packets in one direction only.",
            "loss": "Packets are being dropped.",
            "delay": "Packets are being delayed.",
        },
        dashboard="short",
        explains_suspicions=True,
        subcode_kinds={"loss": Symptom.PASSING_NEWS},
        advice=(injected_fault_advice,),
    ),
)
