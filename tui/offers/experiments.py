"""The experiments of the demo's path, and which of them a cluster can show."""

from __future__ import annotations

from typing import Final, Literal

from tui.keys import is_supported
from tui.offers.faults import members_of
from tui.offers.lost_hint import can_survive_lost_hint
from tui.scene import Scene
from tui.status.state.assessment import assess

ExperimentName = Literal[
    "failure", "hint", "fork", "anti-entropy", "read repair", "join", "compare"
]
"""An experiment has the name of its picture in `Frame.pictures`."""
EXPERIMENTS: Final[dict[ExperimentName, str]] = {
    "failure": "a failure",
    "hint": "hinted handoff",
    "fork": "siblings",
    "anti-entropy": "anti-entropy",
    "read repair": "read repair",
    "join": "rebalancing",
    "compare": "other designs",
}
"""The title of each experiment, in the order of the path."""


def possible_experiments(scene: Scene, *, may_wipe: bool) -> list[ExperimentName]:
    """Return the experiments that the cluster can show when it is healthy. `may_wipe` is whether
    the dashboard may erase a disk.
    """
    view, assessment = scene.view, assess(scene.view, scene.now)
    members = members_of(view)
    nodes, owners = len(members), sum(view.nodes[name].drain is None for name in members)
    is_masterless = assessment.architecture == "masterless"
    has_key = is_masterless and bool(view.followed.key)
    replicas = assessment.ring.replicas if assessment.ring is not None else nodes
    can_keep_hint = has_key and 1 < replicas < owners
    can_lose_hint = can_keep_hint and may_wipe and can_survive_lost_hint(view, scene.now)
    is_possible: dict[ExperimentName, bool] = {
        "failure": nodes > 1 and not can_keep_hint,  # The hint's experiment has a failure too.
        "hint": can_keep_hint,
        "fork": has_key and replicas > 1 and nodes // 2 >= assessment.write_quorum,
        "anti-entropy": can_lose_hint,
        "read repair": can_lose_hint,
        "join": is_masterless,
        "compare": is_supported("run", scene),
    }
    return [name for name in EXPERIMENTS if is_possible[name]]
