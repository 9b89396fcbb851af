"""Names the pictures of the demo's path that some drawn rows contain, for the tests."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from cluster.observe.view.model import ClusterView
from tui.explain.last_join import is_latest_change_a_join
from tui.explain.meaning import MarkKind
from tui.explain.write_steps import DiagramRow

_COPIES: Final[tuple[MarkKind, ...]] = ("followed copy", "replicas copied")
_DETECTION: Final[tuple[MarkKind, ...]] = ("unanswered ping", "opinion", "no master")


def path_pictures(view: ClusterView, now: int, steps: Iterable[DiagramRow]) -> set[str]:
    pictures: set[str] = set()
    for step in steps:
        meanings = step.meaning, *(mark.meaning for mark in step.marks)
        for meaning in filter(None, meanings):
            if meaning.kind == "followed hint" and meaning.values:
                pictures.add("hint")
            elif meaning.kind == "followed repair" and meaning.code == "anti-entropy":
                pictures.add("anti-entropy")
            elif meaning.kind == "outdated reply":
                pictures.add("read repair")
            elif meaning.kind == "hint lost":
                pictures.add("lost hint")
            elif meaning.kind in _COPIES:
                pictures.add("join" if is_latest_change_a_join(view, now) else "rebuild")
            elif meaning.kind in _DETECTION:
                pictures.add("failure")
    return pictures
