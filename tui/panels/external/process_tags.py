"""Shows who runs what in the cluster picture: the names per node, and the followed process."""

from __future__ import annotations

from collections import Counter
from typing import Final

from cluster.observe.state.observed import list_named_processes
from cluster.observe.state.process_ends import ends_since, is_responding
from cluster.observe.traces.process_story import latest_fault_time
from cluster.util.grammar import counted
from cluster.values.members import NodeId
from tui.draw.frame import StyledText
from tui.explain.followed_process import displayed_story, followed_in
from tui.explain.ring_state import ring_state, shorten
from tui.pictures.cluster.diagram import Arrow
from tui.pictures.node_box import KEY_MARK, NodeBadge
from tui.scene import Scene

_NAME_WIDTHS: Final = range(22, 5, -1)
_RECENT_US: Final = 3_000_000
"""Time for which the picture shows a delivered message."""
_ARROWS_MAX: Final = 3


def name_counts(scene: Scene) -> dict[NodeId, str]:
    """Return a text such as "5 names" for each responding node, if the cluster has any names."""
    observed = scene.view.observed
    if not observed.processes:
        return {}
    counts = Counter(process.node for process in observed.processes)
    nodes = [name for name, node in scene.view.nodes.items() if is_responding(node)]
    nodes = [name for name in nodes if name in ring_state(scene).states]
    if observed.process_total > len(observed.processes):
        return {name: f"{counts[name]:,}+ names" for name in nodes}
    return {name: counted(counts[name], "name") for name in nodes}


def process_badges(scene: Scene) -> dict[NodeId, NodeBadge]:
    """Return a tag for each node that runs the followed name, or lost it in the latest fault."""
    name = followed_in(scene)
    if name is None:
        return {}
    listing = list_named_processes(scene.view, scene.now)
    texts = (name[1], *(shorten(name[1], width) for width in _NAME_WIDTHS))
    running = [each for each in listing.processes if (each.registry, each.name) == name]
    badges: dict[NodeId, NodeBadge] = {}
    has_faults = scene.view.application.has_traffic
    for end in ends_since(scene.view, latest_fault_time(scene.view)) if has_faults else ():
        process = end.life.process
        if end.life.name == name and not end.is_normal:
            # The verb alone seems to describe the node, so it is the last resort.
            ended = tuple(f"{text} {end.verb}" for text in (*texts, "name"))
            badges[process.node] = NodeBadge("✕", (*ended, end.verb), "bad")
        if not end.life.unlisted_at and process in running:
            running.remove(process)  # The next poll will no longer list it.
    hosts = [process.node for process in running if process.node not in listing.stale]
    for node in hosts:
        badges[node] = NodeBadge(KEY_MARK, texts, "warn" if len(hosts) > 1 else "accent")
    return badges


def followed_process_legend(scene: Scene, width: int) -> list[StyledText]:
    name = followed_in(scene)
    if name is None:
        return []
    label = shorten(name[1], max(8, width - 20))
    if name in list_named_processes(scene.view, scene.now).duplicates:
        return [[(f"{KEY_MARK} duplicate {label}", "warn")]]
    return [[(KEY_MARK, "accent"), (f" following {label}", "muted")]]


def story_arrows(scene: Scene) -> tuple[Arrow, ...]:
    """Return the story's exit signal, or else its held and recent messages, with one arrow per link."""
    fault_at = latest_fault_time(scene.view)
    arrows: dict[frozenset[NodeId], Arrow] = {}
    for step in sorted(displayed_story(scene).steps, key=lambda step: step.rank):
        row = step.rows[0]
        is_exit = row.kind == "abnormal exit" and 0 < fault_at <= row.fact.at
        is_recent = scene.now - row.fact.at < _RECENT_US and row.fact.at >= fault_at
        if row.shape == "request" and is_exit:
            return (Arrow(row.source, row.target, row.topic, row.role),)
        if row.shape == "request" and (is_recent or row.in_flight):
            label = "held" if row.in_flight else row.topic
            arrow = Arrow(row.source, row.target, label, row.role, row.lost)
            arrows.setdefault(frozenset((row.source, row.target)), arrow)
    return tuple(arrows.values())[:_ARROWS_MAX]
