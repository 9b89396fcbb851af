"""Chooses the experiment that the demo suggests after a recovery.

The Recovery panel, the menu and the shortcuts all read `next_experiment`, so the keys that the
panel names perform the experiment that it describes.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple

from cluster.config import SECOND
from cluster.values.members import NodeId
from tui.keys import BY_ACTION, PROGRAM, is_available, node_to_restart
from tui.names import TAB_DIGITS, ScreenName
from tui.offers.faults import split_offers
from tui.offers.lost_hint import faulty_nodes, lost_hint_offers
from tui.scene import ExperimentName, Scene
from tui.status.state.incident_accounts import unresolved_incidents
from tui.status.state.masters import architecture_of
from tui.status.state.system import engine_info
from tui.view.model import ClusterView

_SOURCES: Final = ("demo", "sim")
"""The dashboards that suggest experiments. Lessons and slides have their own order."""
_SCREENS: Final[tuple[ScreenName, ...]] = ("home", "recovery")
_MERGE_SHOWN_US: Final = 8 * SECOND
"""Time for which the result of a healed split keeps the row of the suggestion."""


class Experiment(NamedTuple):
    name: ExperimentName
    text: str
    """The suggestion, with each key enclosed in `|`."""
    node: NodeId | None = None
    """The node that the experiment's shortcut acts on."""
    is_in_menu: bool = False
    """Whether the experiment is the offer whose ID is `name`."""


def experiments_in(view: ClusterView) -> Iterator[ExperimentName]:
    """Yield the experiments of which the view still has a record."""
    for incident in view.incidents:
        if incident.fault in ("kill", "wipe"):
            yield "kill"
        elif incident.fault == "pause":
            yield "pause"
        elif incident.fault == "partition" or incident.sides:
            yield "split"
    if any(episode.kind == "join" for episode in view.episodes.ids):
        yield "add"


def next_experiment(scene: Scene, screen: ScreenName = "home") -> Experiment | None:
    """Return the first experiment that the user hasn't done, if `screen` suggests one now."""
    done = scene.done_experiments.union(experiments_in(scene.view))
    if screen not in _SCREENS or not (done or scene.view.incidents) or not _is_ready(scene):
        return None
    return next((each for each in _possible_experiments(scene) if each.name not in done), None)


def return_suggestion(scene: Scene, key: str, command: str) -> list[str]:
    """Return the wordings of the experiment that follows a rebuild, which is to end the fault."""
    if scene.source not in _SOURCES or scene.stepping is not None:
        return []
    step = f"Next, press |{key}| to {command}"
    if architecture_of(scene.view) != "masterless":
        return [f"{step}."]
    return [f"{step} and watch the replicas move back.", f"{step}."]


def _is_ready(scene: Scene) -> bool:
    """Return whether the user controls the cluster, and it has recovered from every fault."""
    view = scene.view
    if scene.source not in _SOURCES or engine_info(view) is not None or scene.stepping is not None:
        return False
    if not scene.takes_keys or not is_available(BY_ACTION["add"], scene):
        return False
    merges = (each for each in view.incidents if each.sibling_keys or each.merged_rooms)
    if any(scene.now < each.ended + _MERGE_SHOWN_US for each in merges):
        return False
    has_fault = faulty_nodes(view) or scene.experiment_step
    return not (has_fault or node_to_restart(view, None) or unresolved_incidents(view, scene.now))


def _possible_experiments(scene: Scene) -> Iterator[Experiment]:
    running = [name for name, node in scene.view.nodes.items() if node.process == "running"]
    if len(running) > 1:
        node = scene.selected if scene.selected in running else running[0]
        yield Experiment("kill", f"Next, press |k| to kill {node}.", node)
        if any(split_offers(scene)):
            yield Experiment(
                "split", "Next, press |o| and |Enter| to split the network.", is_in_menu=True
            )
        if any(lost_hint_offers(scene)):
            lose = "Next, press |o| and |Enter| to lose a hint"
            yield Experiment("anti-entropy", f"{lose} and see anti-entropy.", is_in_menu=True)
            yield Experiment("read repair", f"{lose} and see a read repair.", is_in_menu=True)
        yield Experiment("pause", f"Next, press |p| to pause {node} without killing it.", node)
    yield Experiment("add", "Next, press |a| to add a node and watch the ring change.")
    if is_available(BY_ACTION["run"], scene) and not (scene.compare.found or scene.compare.playing):
        keys = f"|{TAB_DIGITS['compare']}| and |Enter|"
        yield Experiment("compare", f"Next, press {keys} to compare designs with a master.")
    yield Experiment("learn", _closing_suggestion(scene))


def _closing_suggestion(scene: Scene) -> str:
    if scene.tutorial and scene.offers_talk:
        return "Next, press |t| for the tutorial, or |T| for the talk."
    if scene.tutorial:
        return "Next, press |t| for the tutorial."
    return f"Next, run {PROGRAM} learn for the tutorial."
