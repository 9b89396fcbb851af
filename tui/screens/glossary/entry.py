"""The type of a glossary entry, and its text for a given cluster."""

from __future__ import annotations

from collections.abc import Callable

from msgspec import Struct

from cluster.snapshot import ReportedFigure
from tui.names import ScreenName
from tui.scene import Scene
from tui.status.state.coverage import common_ring
from tui.status.state.system import engine_info
from tui.status.text.external_systems import unavailable_reason

Words = Callable[[Scene], str]
"""Returns a sentence with current values, or an empty string."""


def _nothing(_scene: Scene) -> str:
    return ""


class Explanation(Struct, frozen=True):
    """A glossary entry that defines one or more labels of the dashboard."""

    words: tuple[str, ...]
    """The labels as screens write them. The longest match wins. A label with leading spaces matches only at
    the start of a text, because it means something else within a sentence."""
    means: str
    today: Words = _nothing
    """Returns the sentence with the current values."""
    screens: tuple[ScreenName, ...] = ()
    """The screens on which the entry applies. Empty for all."""
    foreign: str = ""
    """The meaning in an external system, whose name replaces {}. Empty if `means` applies."""
    led: str = ""
    """The meaning where partitions have masters, as in Redis. Empty if `foreign` applies."""
    figure: ReportedFigure | None = None
    """The figure that the entry describes. If the cluster doesn't report it, the explanation says so."""
    more: str = ""
    """A sentence that follows `means`, and that a small panel omits."""


def explain(found: Explanation, scene: Scene) -> str:
    """Return the meaning of an entry, followed by a line with its current values."""
    if found.figure is not None and (missing := unavailable_reason(scene.view, found.figure)):
        return missing
    return "\n".join(part for part in (meaning(found, scene), found.today(scene)) if part)


def meaning(found: Explanation, scene: Scene) -> str:
    """Return the definition of a glossary entry. The wording depends on the kind of cluster that is
    being shown.
    """
    engine, usual = engine_info(scene.view), f"{found.means} {found.more}".rstrip()
    if engine is None:
        return usual
    ring = common_ring(scene.view.nodes, scene.now)
    said = found.led if ring is not None and ring.led and found.led else found.foreign
    return (said or usual).replace("{}", engine.engine)


E = Explanation
"""Short name for the tables of entries."""
