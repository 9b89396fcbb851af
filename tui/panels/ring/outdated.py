"""The marks with which every cluster picture shows running nodes that lack data."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from cluster.observe.state.requirements import outdated_replicas
from cluster.util.glyphs import SETS
from cluster.values.members import NodeId
from tui.draw.frame import StyledVariants
from tui.pictures.node_box import Condition
from tui.scene import Scene

OWNERSHIP_ROLES: Final[dict[Condition, str]] = {
    "up": "band",
    "joining": "joining",
    "doubtful": "warn",
    "down": "bad",
}
"""The colour role of the data that a node owns, by the node's condition."""


def outdated_status(scene: Scene, nodes: Collection[NodeId]) -> StyledVariants | None:
    """Return a panel status that counts the `nodes` in the worst replica state, or None if none of
    them lacks data.
    """
    replicas = [each for name, each in outdated_replicas(scene.view).items() if name in nodes]
    diverged = [each for each in replicas if each.state == "diverged"]
    stalled = [each for each in replicas if not each.is_catching_up]
    worst = diverged or stalled or replicas
    if not worst:
        return None
    return [f"{SETS[scene.glyphs].suspect} {len(worst)} {worst[0].label}"], "warn"


def degraded_label(replica_term: str, *, is_down: bool, is_outdated: bool) -> str:
    """Return the legend text for the ranges that have lost the use of a replica."""
    if is_down and is_outdated:
        return "down or outdated"
    return "on an outdated node" if is_outdated else f"{replica_term} down"
