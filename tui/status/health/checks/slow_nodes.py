"""Reports the masterless nodes whose process, disk or link is much slower than those of their peers."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from cluster.config import DEMO, PROFILES
from cluster.values.findings import Finding
from tui.status.state.assessment import Assessment
from tui.status.state.diagnoses import SLOW, compare_delay
from tui.view.format import duration
from tui.view.model import NodeView

STALL_CAUSES: Final = "CPU load, a CPU limit or swapping"
_SYMPTOMS_AND_STEPS: Final = {
    "process": ("its timers are late by", f"check the host of {{}} for {STALL_CAUSES}"),
    "disk": ("a commit takes", "check the disk of {} for errors and for other load (`iostat -x`)"),
    "link": ("a ping takes", "check the network between {} and its peers (`ping`, `mtr`)"),
}


def check_slow_nodes(assessment: Assessment) -> Iterator[Finding]:
    view = assessment.view
    for name in assessment.nodes_with(*SLOW):
        diagnosis = assessment.diagnoses[name]
        delays_us = compare_delay(view, assessment.now, view.nodes[name], diagnosis)
        if delays_us is None or (diagnosis == "slow-link" and assessment.has_faulty_links):
            continue  # `check_links` reports an injected delay.
        part = diagnosis.removeprefix("slow-")
        symptom, step = _SYMPTOMS_AND_STEPS[part]
        own, peers = map(duration, delays_us)
        impact, cause = (
            f"The {part} of {name} is slow",
            f"{symptom} {own}, against {peers} on its peers",
        )
        yield Finding(
            "node-slow",
            impact,
            cause,
            (name,),
            alarm=False,
            next_step=step.format(name),
            subcode=part,
            summary=f"{impact}: {cause}",
        )


def reports_stalls(node: NodeView) -> bool:
    """Return whether a node's process has recently paused for long enough to miss a probe."""
    config = next((each for name, each in PROFILES.items() if name == node.profile), DEMO)
    return node.recent.longest_lag_us > config.membership.stall_us
