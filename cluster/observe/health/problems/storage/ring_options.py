"""Reports the nodes that compute another ring, because they were started with other options."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from cluster.observe.health.rule import Rule
from cluster.observe.health.statements import SHORT_NAMES_MAX, build_alarm, sorted_nodes
from cluster.observe.health.symptoms import Symptom
from cluster.observe.state.assessment import Assessment
from cluster.observe.state.data.ring_options import nodes_by_ring_options, prevailing_options
from cluster.observe.state.nodes.service import has_wrong_options
from cluster.observe.view.model import NodeView
from cluster.util.grammar import joined, with_verb
from cluster.values.observer.findings import Finding
from cluster.values.ring_options import differing_options, without_replicas


def check_ring_options(assessment: Assessment) -> Iterator[Finding]:
    """Blame the nodes that lost the cluster's vote. For `--replicas` and earlier releases, the
    options of most nodes count as intended. In a tie, those of the oldest process do.
    """
    groups, prevailing = nodes_by_ring_options(assessment), prevailing_options(assessment)
    candidates = [options for options in groups if prevailing in ("", without_replicas(options))]
    intended = max(candidates, key=lambda options: len(groups[options]), default=prevailing)
    peers, nodes = sorted_nodes(groups.pop(intended, [])), assessment.view.nodes
    for options, group in groups.items():
        names = sorted_nodes(group)
        used, needed = differing_options(options, intended), differing_options(intended, options)
        usage = f"{with_verb(names, 'uses', 'use', SHORT_NAMES_MAX)} {used}"
        peer = nodes[peers[0]] if peers else None
        steps, short_step = _advice([nodes[name] for name in names], peer, needed)
        others = with_verb(peers, "uses", "use") if peers else "the cluster has recorded"
        yield build_alarm(
            "views-differ",
            "ring-options-differ",
            names,
            impact="The nodes compute different rings, so requests can fail",
            cause=f"{usage}, but {others} {needed}",
            short_text=f"The rings differ, because {usage}",
            short_step=short_step,
            link_screen="ring",
        ).with_steps(steps)


def _advice(wrong: list[NodeView], peer: NodeView | None, needed: str) -> tuple[list[str], str]:
    """Return the steps, and a short form. `peer` is a running node with the right options."""
    names = [node.name for node in wrong]
    has_master = peer is not None and peer.architecture != "masterless"
    flags = needed
    if peer is None:
        flags = "the cluster's options"
    elif has_master and peer.founders:
        flags = f"--architecture {peer.architecture} --founders {','.join(peer.founders)}"
    steps = [f"restart {joined(names)} with the same data directory and {flags}"]
    short_step = f"restart {joined(names, SHORT_NAMES_MAX)} with {flags}"
    if peer is None:
        steps.append(
            'if the change is deliberate, follow "Change the architecture or the fixed master" in the manual instead'
        )
    elif has_master and all(has_wrong_options(node) for node in wrong):
        steps.insert(
            0,
            f"if {joined(names)} acknowledged writes with these options, copy those keys (?here=full returns them as JSON with base64 values)",
        )
    elif has_master:
        short_step = f"copy the keys that were written through {joined(names)}"
        steps.insert(
            0,
            f"{short_step}, because the master can discard them. If the node rejects the reads, ?here=full returns its copy as JSON with base64 values",
        )
    return steps, short_step


RULES: Final = (
    Rule(
        "views-differ/ring-options-differ",
        check_ring_options,
        "critical",
        "The listed nodes use another `--replicas`, `--architecture` or first founder than their peers.",
        explains=Symptom.SEPARATION
        | Symptom.NO_MASTER
        | Symptom.NO_MAJORITY
        | Symptom.MASTER_AGREED,
        replaces=("master-missing",),
        keeps_summary=True,
    ),
)
