"""Reports the masterless nodes whose disks still accept writes, but will soon be full."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from cluster.observe.health.advice_step import own_steps
from cluster.observe.health.rule import Rule
from cluster.observe.health.statements import diagnosed_finding
from cluster.observe.state.assessment import Assessment
from cluster.observe.state.data.coverage import refuses_writes
from cluster.observe.view.model import NodeView
from cluster.protocol.node_problems import is_disk_low
from cluster.util.grammar import joined
from cluster.util.quantities import format_bytes
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from cluster.values.snapshot import DiskUsage


def data_share_text(node: NodeView) -> str:
    """Compare a node's data with its volume, which shows whether other files have filled the volume.
    Return an empty string if the sizes are unknown.
    """
    usage = node.disk_usage
    if usage is None or not usage.volume_bytes:
        return ""
    return f"data takes {format_bytes(usage.data_bytes)} of the volume's {format_bytes(usage.volume_bytes)}"


def check_disk_space(assessment: Assessment) -> Iterator[Finding]:
    low: dict[NodeId, DiskUsage] = {}
    for node in assessment.live_nodes:
        usage = node.disk_usage
        if usage and is_disk_low(usage) and not refuses_writes(node, assessment.now):
            low[node.name] = usage
    if not low:
        return
    fullest = min(low, key=lambda name: low[name].available_bytes)
    usage, names = low[fullest], joined(list(low))
    free = format_bytes(usage.free_bytes)
    cause = f"{free} is free" if len(low) == 1 else f"the fullest disk has {free} free"
    if usage.reusable_bytes > usage.free_bytes:
        cause += f" (plus {format_bytes(usage.reusable_bytes)} inside the data file)"
    if share := data_share_text(assessment.view.nodes[fullest]):
        cause += f", and the {share}"
    steps = [f"enlarge the disk of {names}", "alternatively, delete unneeded keys"]
    if crowded := [name for name in low if low[name].is_mostly_other_files]:
        steps = [
            f"remove the other files that fill the disk of {joined(crowded)}",
            f"alternatively, enlarge the disk of {names}",
        ]
    impact = f"Disk space is low on {names}"
    yield diagnosed_finding("disk-low", impact, cause, nodes=tuple(low)).with_steps(steps)


RULES: Final = (
    Rule(
        "disk-low",
        check_disk_space,
        "info",
        "A masterless node's free and reusable disk space is under 100 MB, or under a tenth of its data's size.",
        tone="warn",
        allows_service=True,
        screen="node",
        shown="always",
        advice=(own_steps,),
    ),
)
