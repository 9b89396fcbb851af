"""Decides what a lesson's step shows, for the terminal, the site and the exported page."""

from __future__ import annotations

from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.observe.details.key_copies import NodeCopy
from cluster.observe.health.order import rule_for
from cluster.observe.health.verdict import brief_verdict
from cluster.observe.state.masters import architecture_of
from cluster.observe.traces.causal_trace import CausalTrace
from cluster.observe.view.status_line import StatusLine
from cluster.values.key_names import is_about_key
from talk.deck.model import Diagram
from tui.explain.followed import retained_traces
from tui.hosting import InLesson, LessonClip
from tui.scene import Scene
from tui.trace_selection import EMPTY_SELECTION

_PANELS_OF_VIEWS: Final = {
    "ring": "lookup",
    "matrix": "matrix",
    "sequence": "sequence",
    "events": "events",
    "overlay": "overlay",
}
_CALCULATIONS: Final = ("modulo", "scores", "moves")
"""The panels that compute a placement, which the cluster's own would contradict or give away."""


class Focus(NamedTuple):
    """The subjects of a step. The nodes are always among them."""

    key: str = ""
    """The key whose values and requests are shown, or an empty string."""
    ring: bool = False
    probes: bool = False
    """Whether the messages of failure detection are replayed."""
    versions: bool = False
    figures: bool = False
    """Whether each node's master is shown, and its partitions if the step has a ring."""
    panel: str = ""
    """The name of the one further panel, or an empty string."""

    @property
    def names_replicas(self) -> bool:
        """Whether the ring names the replicas of each partition. A key's address doesn't need them."""
        return self.panel != "address"


def focus_of(view: Diagram, scene: Scene) -> Focus:
    option = view.options.get("panel", "")
    if option in _CALCULATIONS or "without" in view.options:
        return Focus(panel=option)
    key = view.options.get("key", scene.followed_key if view.kind == "cluster" else "")
    has_ring = architecture_of(scene.view) == "masterless"
    return Focus(
        key=key,
        ring=has_ring and view.kind in ("ring", "nodes"),
        probes=not key and view.kind in ("matrix", "sequence"),
        versions=option == "versions",
        figures=view.kind == "nodes",
        panel=_further_panel(view, scene),
    )


def awaits_prediction(scene: Scene) -> bool:
    """Return whether a lesson's question is open."""
    return isinstance(scene.mode, (InLesson, LessonClip)) and scene.mode.awaits_prediction


def _further_panel(view: Diagram, scene: Scene) -> str:
    option = view.options.get("panel", "")
    if view.kind == "overlay":
        return "overlay"
    if option == "steps" and scene.stepping is not None:
        return option
    if option not in ("", "versions", "steps"):
        return option
    has_stages = view.options.get("with") == "stages" and not awaits_prediction(scene)
    return _PANELS_OF_VIEWS.get(view.kind, "stages" if has_stages else "")


def focus_scene(scene: Scene, focus: Focus) -> Scene:
    """Return a scene that follows the step's key, and replays no unrelated messages."""
    if focus.key:
        scene = replace(scene, followed_key=focus.key)
    if not focus.names_replicas:  # The ring would highlight the partitions of a selected node.
        scene = replace(scene, selected=None)
    saved = retained_traces(scene)
    saved = replace(
        saved,
        playing=saved.playing if _is_discussed(saved.playing, focus) else None,
        # Painters search the trace again unless the saved traces are up to date.
        at=scene.now,
        facts=scene.view.facts,
    )
    return replace(scene, trace_selection=replace(EMPTY_SELECTION, kept=saved))


def focus_copy(copy: NodeCopy, scene: Scene) -> NodeCopy:
    """Return a copy that isn't called a replica if the cluster stores each key on a single worker."""
    is_ordinary = copy.state in ("current", "none") and copy.is_ordinary and not copy.last_known
    if is_ordinary and architecture_of(scene.view) == "primary":
        return replace(copy, label="")
    return copy


def _is_discussed(trace: CausalTrace | None, focus: Focus) -> bool:
    if trace is None:
        return False
    if trace.subject != "operation":
        return focus.probes
    return bool(focus.key) and is_about_key(trace, focus.key)


def lesson_verdict(scene: Scene, width: int) -> StatusLine:
    """Return what has failed and what that means for clients, without the counts of background work."""
    line = brief_verdict(
        scene.view, scene.now, width, show_rates=False, show_rooms=False, quorums=scene.quorums
    )
    sentences = [
        line.text[span.start : span.end]
        for index, span in enumerate(line.spans)
        if index == 0
        or span.finding.alarm
        or rule_for(span.finding.code, span.finding.subcode).part in ("cause", "effect")
    ]
    return StatusLine(" ".join(sentences), line.tone)
