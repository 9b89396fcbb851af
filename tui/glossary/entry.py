"""The type of a glossary entry, and its text for a given cluster."""

from __future__ import annotations

from collections.abc import Callable

from msgspec import Struct

from cluster.observe.state.data.coverage import most_common_ring
from cluster.observe.state.system import engine_info
from cluster.observe.view.screen_names import ScreenName
from cluster.observe.wording.external_systems import unavailable_reason
from cluster.values.snapshot import ReportedFigure
from tui.scene import Scene

SceneDescriber = Callable[[Scene], str]
"""Returns a sentence with current values, or an empty string."""


class GlossaryEntry(Struct, frozen=True):
    """A glossary entry that defines one or more labels of the dashboard."""

    words: tuple[str, ...]
    """The labels as screens write them. The longest match wins. A label with leading spaces matches only at
    the start of a text, because it means something else within a sentence."""
    definition: str
    current_values: SceneDescriber = lambda _scene: ""
    """Returns the sentence with the current values."""
    screens: tuple[ScreenName, ...] = ()
    """The screens on which the entry applies. Empty for all."""
    external_definition: str = ""
    """The meaning in an external system, whose name replaces {}. Empty if `definition` applies."""
    master_definition: str = ""
    """The meaning where partitions have masters, as in Redis. Empty if `external_definition` applies."""
    figure: ReportedFigure | None = None
    """The figure that the entry describes. If the cluster doesn't report it, the explanation says so."""
    more: str = ""
    """A sentence that follows `definition`, and that a small panel omits."""


def definition_with_live_values(entry: GlossaryEntry, scene: Scene) -> str:
    """Return the meaning of an entry, followed by a line with its current values."""
    if entry.figure is not None and (missing := unavailable_reason(scene.view, entry.figure)):
        return missing
    return "\n".join(
        part for part in (definition_text(entry, scene), entry.current_values(scene)) if part
    )


def definition_text(entry: GlossaryEntry, scene: Scene) -> str:
    """Return the definition of a glossary entry. The wording depends on the kind of cluster that is
    being shown.
    """
    engine, usual = engine_info(scene.view), f"{entry.definition} {entry.more}".rstrip()
    if engine is None:
        return usual
    ring = most_common_ring(scene.view.nodes, scene.now)
    with_masters = entry.master_definition if ring is not None and ring.led else ""
    return (with_masters or entry.external_definition or usual).replace("{}", engine.engine)


E = GlossaryEntry
"""Short name for the tables of entries."""
