"""The type of a glossary entry, and its text for a given cluster."""

from __future__ import annotations

from collections.abc import Callable

from msgspec import Struct

from cluster.snapshot import ReportedFigure
from tui.names import ScreenName
from tui.scene import Scene
from tui.status.coverage import common_ring
from tui.status.foreign import engine_info, without

Words = Callable[[Scene], str]
"""A sentence with the values of a moment; empty: there is nothing to add."""


def _nothing(_scene: Scene) -> str:
    return ""


class Explanation(Struct, frozen=True):
    """The meaning of some words of the screens."""

    words: tuple[str, ...]
    """As they are written; a longer one is looked for first. Blanks before one: only where a text begins, as
    labels do, because in a sentence it means something else."""
    means: str
    today: Words = _nothing
    screens: tuple[ScreenName, ...] = ()
    """Where it is meant; empty: everywhere."""
    foreign: str = ""
    """Of a cluster of another engine, whose name stands for {}; empty: the same is true there."""
    led: str = ""
    """Where partitions have masters (Redis); empty: as `foreign`."""
    figure: ReportedFigure | None = None
    """What it is about; a cluster that does not report this is said to have none."""


def explain(found: Explanation, scene: Scene) -> str:
    """The meaning of a word, and in a line of its own its state at this moment."""
    if found.figure is not None and (missing := without(scene.view, found.figure)):
        return missing
    return "\n".join(part for part in (meaning(found, scene), found.today(scene)) if part)


def meaning(found: Explanation, scene: Scene) -> str:
    """The first sentence, true of this cluster."""
    engine = engine_info(scene.view)
    if engine is None:
        return found.means
    ring = common_ring(scene.view.nodes, scene.now)
    said = found.led if ring is not None and ring.led and found.led else found.foreign
    return (said or found.means).replace("{}", engine.engine)


E = Explanation
"""Short name for the tables of entries."""
