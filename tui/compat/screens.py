"""Old interfaces of scenes, keyboard shortcuts and the parts of screens."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Sequence
from typing import Any, Final

from cluster.analysis.incidents.model import Incident, StageName
from cluster.compat.aliases import rename_keywords
from cluster.compat.signatures import record_with_inserted_fields, stand_in
from cluster.compat.tables import RENAMED
from cluster.facts import OperationStarted
from cluster.values.members import NodeId
from tui.draw.frame import Frame, intern_style, style_by_id
from tui.draw.panel import fit
from tui.glyphs import SETS
from tui.keys import Key, footer_label
from tui.scene import Scene, format_clock, node_colour_index
from tui.screens.chrome.layout import HEADER_ROWS, body_box
from tui.screens.panels.parts import TONE_ROLE, filtered_lines, link_for_event_line, matches_filter
from tui.status.state.coverage import most_common_ring
from tui.status.state.incident_accounts import incident_stage_names
from tui.status.stories.trace_index import TraceIndex
from tui.view.format import abbreviate_name, abbreviate_names, joined, log_source_label
from tui.view.model import LAB, OBSERVER, ClusterSample, ClusterView, EventLine, Sample
from tui.view.series import Series, per_second
from tui.view.text_width import text_width

Shape = tuple[str, int]
SIGNS: Final = "123456789abcdefghijklmnopqrstuvwxyz"
TROUBLED: Final = frozenset(("refusing", "suspect", "dead", "removed", "gone", "paused", "silent"))
NAMES: Final = re.compile(r"[\w.@-]*\w")


def dress(self: Any, dress: object) -> None:
    self.change_appearance(dress)


def wear(self: Any, worn: object) -> None:
    self.set_appearance(worn)


def scene(current: type) -> Any:
    return record_with_inserted_fields(
        current,
        {"application"},
        lambda value: isinstance(value, bool),
        RENAMED["tui.scene"]["Scene"],
    )


def key(current: Any) -> Any:
    """Wrap the `Key` constructor so that it accepts two old arguments: `fault`, which is now
    derived from the action, and `only`, which was renamed to `screens`.
    """

    def create(*args: Any, **kwargs: Any) -> Key:
        if len(args) > 5 and isinstance(args[5], bool):
            kwargs.update(zip(("fault", "rank", "only", "simulated"), args[5:], strict=False))
            args = args[:5]
        kwargs.pop("fault", None)
        if only := kwargs.pop("only", None):
            kwargs["screens"] = (only,)
        return current(*args, **rename_keywords(kwargs, RENAMED["tui.keys"]["Key"], "Key", 3))

    return stand_in(current, create)


only_screen = property(lambda key: key.screens[0] if len(key.screens) == 1 else None)


def word(key: Key, scene: Scene) -> str:
    return footer_label(key, scene, key.screens[0])


def get_ahead(screen: str, scene: Scene, width: int, height: int) -> None:
    if screen == "plots":
        from tui.screens.metrics.screen import prerender_charts

        prerender_charts(scene, width, height)


def kept_names(scene: Scene, names: Iterable[str]) -> list[str]:
    return [name for name in names if matches_filter(scene.filter, name)]


def edit_prompt(text: str, key: str, character: str | None) -> tuple[str | None, bool]:
    """Apply a key press to the text of a prompt. Return the new text and whether the user submitted
    it. The text is None if the user cancelled the prompt.
    """
    if key in ("enter", "ctrl+j"):
        return text, True
    typed = character if character and character.isprintable() else ""
    edits = {"escape": None, "backspace": text[:-1], "ctrl+u": ""}
    return edits.get(key, (text + typed)[:200]), False


def some_key(trace: Any) -> str:
    payloads = (fact.payload for fact in TraceIndex(trace).operation_starts())
    keys = (payload.key for payload in payloads if isinstance(payload, OperationStarted))
    return next((key for key in keys if key and not key.endswith("…")), "")


def other_tables(view: ClusterView, observers: Sequence[NodeId], most: Any) -> str:
    if most is None or not most.led:
        return ""
    rings = {name: view.nodes[name].ring for name in observers}
    late = [name for name, ring in rings.items() if ring and ring.digest != most.digest]
    verb = "has" if len(late) == 1 else "have"
    return f" {joined(late)} {verb} another table of who leads which slots."


def paint_events(
    frame: Frame,
    scene: Scene,
    x: int,
    y: int,
    width: int,
    rows: int,
    *,
    brief: bool = False,
    beside: tuple[int, int] = (0, 0),
) -> None:
    past = (event for event in scene.view.events if event.at <= scene.now)
    lines = filtered_lines(scene, past)[-rows:] if rows > 0 else []
    name_width = min(8, max((len(log_source_label(line.node)) for line in lines), default=0))
    for row, line in enumerate(lines):
        room = beside[1] if row < beside[0] else width
        paint_event(frame, scene, (x, y + row), room, line, name_width, brief=brief)


def strip_rows(scene: Scene) -> int:
    ring = most_common_ring(scene.view.nodes, scene.now)
    return 0 if ring is None else 1 + ring.replicas


def sign(scene: Scene, name: NodeId) -> str:
    names = list(scene.view.nodes)
    return SIGNS[names.index(name) % len(SIGNS)] if name in names else "?"


def _traffic(label: str, *kinds: str) -> tuple[str, Callable[[Sample], float]]:
    return label, lambda sample: per_second(sample, sum(sample.sent.get(k, 0) for k in kinds))


KINDS: Final = (
    _traffic("probe", "ping", "ack", "pingreq"),
    _traffic("gossip", "gossip", "pushpull", "hello"),
    _traffic("write", "replicawrite", "replicawritten"),
    _traffic("read", "replicaread", "replicavalue"),
    _traffic("forward", "forward", "forwarded"),
    _traffic("rebuild", "fetch", "fetchpage", "leafrecords", "leafpush"),
)
_WITH_MASTER: Final = (*KINDS[:2], _traffic("relay", "relay", "relayed"))
FIXED: Final = (
    *_WITH_MASTER,
    _traffic("write", "forward", "forwarded", "replicawrite", "replicawritten"),
    KINDS[3],
    KINDS[5],
)
ELECTED: Final = (
    *_WITH_MASTER,
    _traffic("copy", "accept", "accepted", "survey", "surveypage"),
    _traffic("herald", "herald", "heed"),
    _traffic("vote", "solicit", "vote"),
)

AGREED: Final = "all agree"
"""Unused. Programs for earlier releases can import this name."""

Owners = tuple[NodeId, ...]


def name_role(scene: Scene, name: NodeId) -> str:
    """Return the colour role of a node's name. Sources that aren't nodes are muted."""
    return "muted" if name in (LAB, OBSERVER) else f"owner{node_colour_index(scene.view, name)}"


def highlight_row(frame: Frame, y: int) -> None:
    """Give a whole row the background of a selected row."""
    row = frame.inks[y]
    for x, index in enumerate(row):
        ink = style_by_id(index)
        row[x] = intern_style(ink._replace(bg="selected.bg"))


def paint_rule(frame: Frame, y: int, scene: Scene) -> None:
    """Draw a faint horizontal line across the screen."""
    frame.text(1, y, SETS[scene.glyphs].line * (frame.width - 2), "rule")


def paint_event(
    frame: Frame,
    scene: Scene,
    place: tuple[int, int],
    width: int,
    line: EventLine,
    name_width: int,
    *,
    brief: bool = False,
) -> None:
    """Draw a log line with its time, node and text. `brief` omits the hour."""
    x, y = place
    fact = scene.line.fact if scene.line is not None else None
    if fact is not None and (fact.at, fact.node) == (line.at, line.node):
        frame.text(x, y, " " * width, bg="selected.bg")
        frame.text(x - 2, y, SETS[scene.glyphs].here, "notice", bold=True)
    when = format_clock(scene, line.at, 3)
    end = frame.text(x, y, when[3:] if brief else when, "faint")
    frame.add_hitbox(x, y, end - x, 1, link_for_event_line(scene, line))
    end += 2
    label = log_source_label(line.node)
    if text_width(label) > name_width:
        label = abbreviate_names(scene.view.nodes, name_width).get(label, label)
    frame.text(end, y, abbreviate_name(label, name_width), name_role(scene, line.node), bold=True)
    end += name_width + 2
    frame.text(end, y, fit(line.text, x + width - end), TONE_ROLE[line.tone])


STAGE_ROLES: Final[dict[StageName, str]] = {
    "silent": "muted",
    "suspected": "suspect",
    "dead": "dead",
    "promoted": "accent",
    "covered": "joining",
    "hints": "accent",
    "rebuilt": "accent",
    "back": "joining",
    "returned": "joining",
    "trees clean": "joining",
    "one view": "alive",
}
"""The colour of each stage on the talk's slides."""


def cluster_series(
    history: Sequence[ClusterSample],
    now: int,
    columns: int,
    span_us: int,
    value: Callable[[ClusterSample], float],
) -> Series:
    """Return one cluster-wide metric as a time series for a chart. Each point is the maximum within
    its time slot.
    """
    return bucket_points(((m.at, value(m)) for m in history), now, span_us, columns, use_max=True)


TOP: Final = HEADER_ROWS


FOOT: Final = 2
"""The most rows that the frame takes below the body."""


def body_row_range(screen_height: int) -> tuple[int, int]:
    """Return the range of rows that a screen's panels can use, as the first row and the row after
    the last.
    """
    box = body_box(0, screen_height)
    return box.y, box.bottom


def bucket_points(
    points: Iterable[tuple[int, float]], now: int, span_us: int, columns: int, use_max: bool = False
) -> Series:
    """Group (time, value) points into `columns` equal slots, and return the mean or the maximum of
    each.

    The last slot contains `now`. Slots end on multiples of their width, so that a chart doesn't
    flicker as time passes.
    """
    if columns <= 0:
        return []
    width = max(1, span_us // columns)
    last = now // width
    sums = [0.0] * columns
    counts = [0] * columns
    for at, value in points:
        column = columns - 1 - (last - at // width)
        if 0 <= column < columns:
            sums[column] = max(sums[column], value) if use_max else sums[column] + value
            counts[column] += 1
    if use_max:
        return [s if n else None for s, n in zip(sums, counts, strict=True)]
    return [s / n if n else None for s, n in zip(sums, counts, strict=True)]


def stage_names_of_scene(scene: Scene, incident: Incident | None) -> tuple[StageName, ...]:
    return incident_stage_names(scene.view, incident)
