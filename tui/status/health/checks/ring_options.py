"""Reports the nodes that compute another ring, because they were started with other options."""

from __future__ import annotations

from collections.abc import Iterator

from cluster.values.findings import Finding
from cluster.values.ring_options import differing_options
from tui.status.health.statements import SHORT_NAMES_MAX, build_alarm, sorted_nodes
from tui.status.state.assessment import Assessment
from tui.status.state.ring_options import nodes_by_ring_options
from tui.view.format import joined, with_verb


def check_ring_options(assessment: Assessment) -> Iterator[Finding]:
    """The options of most nodes count as intended. In a tie, those of the oldest process do."""
    groups = nodes_by_ring_options(assessment)
    if len(groups) < 2:
        return
    intended = max(groups, key=lambda options: len(groups[options]))
    peers = sorted_nodes(groups.pop(intended))
    for options, names in groups.items():
        used, needed = differing_options(options, intended), differing_options(intended, options)
        usage = f"{with_verb(names, 'uses', 'use', SHORT_NAMES_MAX)} {used}"
        peer, flags = assessment.view.nodes[peers[0]], needed
        if peer.architecture != "masterless" and peer.founders:
            flags = f"--architecture {peer.architecture} --founders {','.join(peer.founders)}"
        step = f"stop {joined(names)} with kill -9, and restart with the same data directory and {flags}"
        short_step = f"restart {joined(names, SHORT_NAMES_MAX)} with {flags}"
        if peer.architecture != "masterless":
            short_step = f"copy the keys that were written through {joined(names)}"
            step = f"{short_step}, because the master can discard them. If the node rejects the reads, ?here=1 returns its copy as JSON with base64 values. Then {step}"
        yield build_alarm(
            "views-differ",
            "ring-options-differ",
            names,
            impact="The nodes compute different rings, so requests can fail",
            cause=f"{usage}, but {with_verb(peers, 'uses', 'use')} {needed}",
            next_step=step,
            short_text=f"The rings differ, because {usage}",
            short_step=short_step,
            link_screen="ring",
        )
