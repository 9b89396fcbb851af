"""Checks of the replica states and the caveats that an adapter declares in its evidence."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from cluster.observe.health.rule import Rule
from cluster.observe.health.statements import info_finding
from cluster.observe.health.symptoms import Symptom
from cluster.observe.state.assessment import Assessment
from cluster.observe.state.requirements import replicas_in_state
from cluster.util.grammar import with_verb
from cluster.values.members import NodeId
from cluster.values.observer.evidence import Evidence, Replica
from cluster.values.observer.findings import Finding

REPLICA_ALARMS: Final = ("replica-diverged", "replica-behind", "replica-idle")
"""The subcodes of the findings that carry an adapter's cause and next step."""


def check_replica_states(assessment: Assessment) -> Iterator[Finding]:
    """Report each node with a replica that is diverged or behind, unless the adapter reports it."""
    view = assessment.view
    evidence = view.observed.evidence or Evidence(())
    explained: set[NodeId] = set()
    for replica in replicas_in_state(evidence, "diverged"):
        explained.add(replica.node)
        yield Finding(
            "data-diverges",
            f"{replica.node} has a different copy of {replica.subject}",
            replica.reason,
            (replica.node,),
            short=f"{replica.node} has different data",
            first_step="back up every copy",
            subcode="replica-diverged",
        ).with_steps(replica.steps)
    for finding in view.adapter_findings:
        if finding.alarm and finding.code != "answers-slow":
            explained.update(finding.nodes)
    recovering: list[NodeId] = []
    idle: list[Replica] = []
    for replica in replicas_in_state(evidence, "behind"):
        name = replica.node
        is_filling = name in view.nodes and view.nodes[name].filling > 0
        if name in explained or (is_filling and replica.is_catching_up):
            continue
        if replica.is_recovering and replica.is_idle:
            idle.append(replica)
            continue
        if replica.is_recovering:
            recovering.append(name)
            continue
        yield Finding(
            "copies-missing",
            f"{name} has an outdated copy of {replica.subject}",
            replica.reason,
            (name,),
            short=f"{name} has outdated data",
            first_step=f"check {name}",
            subcode="replica-behind",
        ).with_steps(replica.steps)
    if idle:
        names = [replica.node for replica in idle]
        short = f"{with_verb(names, 'is', 'are')} not synchronized"
        text = f"{short}, because {idle[0].reason}" if len(idle) == 1 else short
        step = idle[0].next_step
        yield info_finding(
            "replica-recovering", text, short, subcode="replica-idle", nodes=names, next_step=step
        )
    if recovering:
        text = f"{with_verb(recovering, 'is', 'are')} still catching up"
        yield info_finding("replica-recovering", text, nodes=recovering)


def check_caveats(assessment: Assessment) -> Iterator[Finding]:
    """Report the warnings about this cluster. An assumption is true of any cluster of its system,
    and only `--without` reports a stop risk.
    """
    evidence = assessment.view.observed.evidence or Evidence(())
    for caveat in evidence.caveats:
        if caveat.kind not in ("assumption", "stop-risk"):
            yield info_finding("caveat", caveat.text, subcode=caveat.kind, nodes=caveat.nodes)


RULES: Final = (
    Rule(
        "data-diverges/replica-diverged",
        check_replica_states,
        "critical",
        "A replica of an external system has different data than its peers at the same position.",
        explains=Symptom.ALL_WELL,
        state="DATA AT RISK",
    ),
    Rule(
        "copies-missing/replica-behind",
        check_replica_states,
        "warning",
        "A running replica of an external system lacks writes that it should have by now.",
        explains=Symptom.ALL_WELL,
    ),
    Rule(
        "replica-recovering",
        check_replica_states,
        "info",
        "A replica of an external system is catching up or is waiting for a sync, and doesn't count as a copy yet.",
        subcodes={"replica-idle": "Nothing is known to be copying the missing data."},
        explains=Symptom.ALL_AVAILABLE,
        state="RECOVERING",
        allows_service=True,
        shown="always",
    ),
    Rule(
        "caveat",
        check_caveats,
        "info",
        "The configuration has a risk, but nothing has failed.",
        shown="if-alone",
        subcodes={
            "no-persistence": "The listed nodes keep some data only in memory, so `--without` rejects their stop.",
            "certificate-expiring": (
                "A certificate of the listed nodes expires within 30 days. For a masterless node, less "
                "than a fifth of the certificate's lifetime must also remain."
            ),
        },
    ),
)
