"""Compares the sides that the screens and the incidents show with the simulator's links."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from typing import Final

from cluster.config import SECOND
from cluster.observe.state.assessment import assess
from cluster.values.members import NodeId
from tests.system.truth.runs.run import Run
from tui.explain.ring_state import ring_state
from tui.scene import Scene

SETTLED_US: Final = 4 * SECOND
"""Microseconds after a change of the links or the processes until the nodes agree on the sides."""
Sides = frozenset[frozenset[NodeId]]


def sides_match_links(run: Run, scene: Scene) -> Iterator[str]:
    truths = run.last(SETTLED_US)
    sides, running = truths[-1].sides, truths[-1].running.keys()
    if any(truth.sides != sides or truth.has_weak_links for truth in truths):
        return
    split: Sides = sides if len(sides) > 1 else frozenset()
    assessment = assess(scene.view, scene.now)
    open_splits = [i for i in scene.view.incidents if i.sides and not i.stage("back").settled]
    shown = {
        "the picture": ring_state(scene).sides,
        "the banner": [side.nodes for side in assessment.sides if assessment.is_split],
    }
    if split:
        shown["the incident"] = [side for each in open_splits for side in each.sides]
    for where, groups in shown.items():
        if _among(groups, running) != split:
            yield f"the links form {sorted(map(sorted, sides))}, but {where} has {groups}"
    yield from _stopped_nodes(run, ring_state(scene).sides, running)


def _among(groups: Iterable[Collection[NodeId]], names: Collection[NodeId]) -> Sides:
    return frozenset(frozenset(group).intersection(names) for group in groups) - {frozenset()}


def _stopped_nodes(
    run: Run, drawn: list[list[NodeId]], running: Collection[NodeId]
) -> Iterator[str]:
    """Check that a stopped node stands beside a running node to which it has a link, if it has any."""
    is_cut = run.world.network.is_cut
    for side in drawn:
        for name in set(side).difference(running):
            linked = {peer for peer in running if not (is_cut(name, peer) and is_cut(peer, name))}
            beside = set(side).intersection(running)
            if (linked or beside) and linked.isdisjoint(beside):
                yield f"the stopped {name} has links to {sorted(linked)}, but stands in {side}"
