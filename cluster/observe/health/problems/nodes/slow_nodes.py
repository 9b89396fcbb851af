"""Reports the masterless nodes whose process, disk or link is much slower than those of their peers."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from cluster.config import DEMO, MS, PROFILES, MembershipConfig
from cluster.observe.health.advice_step import own_steps
from cluster.observe.health.rule import Rule
from cluster.observe.health.statements import diagnosed_finding
from cluster.observe.state.assessment import Assessment
from cluster.observe.state.nodes.diagnoses import SLOW, compare_delay, had_slowed_disk, slowed_disks
from cluster.observe.view.model import NodeView
from cluster.observe.wording.commands import ping_command
from cluster.util.grammar import joined, singular_or_plural
from cluster.util.quantities import duration
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding

SLOW_COMMIT_US: Final = 250 * MS
"""Median duration from which commits are slow even if those of the peers are no faster."""
_PINGS: Final = 10
STALL_CAUSES: Final = "CPU load, a CPU limit or swapping"
LOOPBACK_STEP: Final = f"check the nodes' host for {STALL_CAUSES}, and for firewall or `tc` rules on its loopback interface"
_SYMPTOMS_AND_STEPS: Final = {
    "process": ("its timers are late by", f"check the host of {{}} for {STALL_CAUSES}"),
    "disk": ("a commit takes", "check the disk of {} for errors and for other load (`iostat -x`)"),
    "link": (
        "a ping takes",
        "check the network between {} and its peers, as with {ping} on another host",
    ),
}


def check_slow_nodes(assessment: Assessment) -> Iterator[Finding]:
    view = assessment.view
    injected_us = slowed_disks(view)
    slowed = [name for name in assessment.nodes_with("slow-disk") if name in injected_us]
    if slowed:
        yield _injected_finding(slowed, min(injected_us[name] for name in slowed))
    for name in assessment.nodes_with(*SLOW):
        if name in slowed:
            continue
        diagnosis = assessment.diagnoses[name]
        delays_us = compare_delay(view, assessment.now, view.nodes[name], diagnosis)
        if delays_us is None or (diagnosis == "slow-link" and assessment.has_faulty_links):
            continue  # `check_links` reports an injected delay.
        part = diagnosis.removeprefix("slow-")
        symptom, step = _SYMPTOMS_AND_STEPS[part]
        ping = ping_command(view, name, _PINGS)
        if part == "link" and ping is None:
            step = LOOPBACK_STEP
        own, peers = map(duration, delays_us)
        yield diagnosed_finding(
            "node-slow",
            f"The {part} of {name} is slow",
            f"{symptom} {own}, against {peers} on its peers",
            nodes=(name,),
            next_step=step.format(name, ping=ping),
            subcode=part,
        )


def _injected_finding(names: list[NodeId], delay_us: int) -> Finding:
    """Report the disks that were slowed on purpose, which needs no measurement."""
    disks, are = singular_or_plural(names, "disk", "disks"), singular_or_plural(names, "is", "are")
    return diagnosed_finding(
        "node-slow",
        f"The {disks} of {joined(names)} {are} slow",
        f"a commit takes {duration(delay_us)} or longer",
        nodes=tuple(names),
        next_step=f"end the injected fault with `slow-disk {names[0]} nothing`",
        subcode="disk",
    )


def check_slow_commits(assessment: Assessment) -> Iterator[Finding]:
    """Report the slow disks that are too many to stand out from their peers."""
    commits_us: dict[NodeId, int] = {}
    for node in assessment.live_nodes:
        if had_slowed_disk(assessment.view, node.name, assessment.now):
            continue
        # A busy process is late to notice the end of a commit.
        took_us = (node.recent.median_commit_us or 0) - (node.recent.median_lag_us or 0)
        if took_us >= SLOW_COMMIT_US and not assessment.diagnoses[node.name]:
            commits_us[node.name] = took_us
    if not commits_us:
        return
    names = joined(list(commits_us))
    if len(commits_us) == len(assessment.view.nodes) > 1:
        names = "every node"
    impact = f"Commits are slow on {names}"
    cause = f"a commit takes {duration(min(commits_us.values()))} or longer"
    yield diagnosed_finding(
        "node-slow",
        impact,
        cause,
        nodes=tuple(commits_us),
        next_step=f"check the storage of {names} for other load and for an I/O limit (`iostat -x`)",
        subcode="commits",
    )


def reports_stalls(node: NodeView) -> bool:
    """Return whether a node's process has recently paused for long enough to miss a probe."""
    return node.recent.longest_lag_us > timing_of(node).stall_us


def timing_of(node: NodeView) -> MembershipConfig:
    return next((each for name, each in PROFILES.items() if name == node.profile), DEMO).membership


RULES: Final = (
    Rule(
        "node-slow",
        check_slow_nodes,
        "info",
        "A masterless node's delay is at least 50 ms, and four times that of its peers.",
        subcodes={
            "process": "The node's timers are late.",
            "disk": "The node's commits are slow.",
            "link": "The node's pings to all its peers are slow.",
        },
        state="DEGRADED",
        screen="node",
        shown="always",
        advice=(own_steps,),
    ),
    Rule(
        "node-slow/commits",
        check_slow_commits,
        "info",
        "The commits of the listed nodes take at least 250 ms, although no node stands out.",
        state="DEGRADED",
        allows_service=True,
        shown="always",
        advice=(own_steps,),
    ),
)
