"""Reports the masterless nodes whose process or disk is much slower than those of their peers.

The latency of requests would blame the wrong nodes, because a coordinator waits for the slow
replica. Each node therefore measures its own timers and commits. The comparison with its peers
keeps a busy machine, which delays all nodes alike, from producing a notice.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from statistics import median
from typing import Final

from cluster.config import DEMO, MS, PROFILES
from cluster.values.findings import Finding
from cluster.values.members import NodeId
from tui.status.state.assessment import Assessment
from tui.view.format import duration
from tui.view.model import NodeView

SLOW_US: Final = 50 * MS
SLOW_FACTOR: Final = 4
"""A median delay is slow if it reaches both `SLOW_US` and this multiple of the peers' median."""
STALL_CAUSES: Final = "CPU load, a CPU limit or swapping"


def check_slow_nodes(assessment: Assessment) -> Iterator[Finding]:
    nodes = assessment.live_nodes
    processes = _outliers({node.name: node.recent.median_lag_us for node in nodes})
    for name, delays in processes.items():
        step = f"check the host of {name} for {STALL_CAUSES}"
        yield _notice(name, "process", f"its timers are late by {delays}", step)
    disks = _outliers({node.name: node.recent.median_commit_us for node in nodes})
    for name, delays in disks.items():
        if name not in processes:  # A process that doesn't run also finishes its commits late.
            step = f"check the disk of {name} for errors and for other load (`iostat -x`)"
            yield _notice(name, "disk", f"a commit takes {delays}", step)


def reports_stalls(node: NodeView) -> bool:
    """Return whether a node's process has recently paused for long enough to miss a probe."""
    config = next((each for name, each in PROFILES.items() if name == node.profile), DEMO)
    return node.recent.longest_lag_us > config.membership.stall_us


def _outliers(delays_us: Mapping[NodeId, int | None]) -> dict[NodeId, str]:
    """Return the slow nodes, each with a text that compares its delay with that of its peers."""
    measured = {name: us for name, us in delays_us.items() if us is not None}
    outliers: dict[NodeId, str] = {}
    for name, own_us in measured.items():
        if own_us < SLOW_US or len(measured) < 2:
            continue
        peers_us = median(us for peer, us in measured.items() if peer != name)
        if own_us >= SLOW_FACTOR * peers_us:
            outliers[name] = f"{duration(own_us)}, against {duration(round(peers_us))} on its peers"
    return outliers


def _notice(name: NodeId, part: str, cause: str, step: str) -> Finding:
    impact = f"The {part} of {name} is slow"
    return Finding(
        "node-slow",
        impact,
        cause,
        (name,),
        alarm=False,
        next_step=step,
        subcode=part,
        summary=f"{impact}: {cause}",
    )
