"""The Events panel, which several tabs and the tutorial show."""

from __future__ import annotations

from typing import Final

from cluster.observe.view.episodes.model import episode_id_of
from cluster.observe.wording.event_rows import EventRow, most_informative_rows
from cluster.observe.wording.older_failures import missing_history_texts
from cluster.util.memo import IdentityCache
from tui.draw.frame import Frame
from tui.draw.panel import Box, first_fitting, paint_panel
from tui.explain.filtering import uses_rooms
from tui.explain.stages import (
    last_join_or_drain_at,
    recent_incident,
)
from tui.panels.events.rows import merged_event_rows, paint_event_rows
from tui.panels.events.stage_groups import without_other_incidents
from tui.scene import Scene

_FAULT_NOUNS: Final = {"kill": "kill", "stop": "stop", "partition": "split", "pause": "pause"}


_ROOM_CRASHES: Final = ("rooms.crashed", "rooms.restarted", "rooms.escalated")


_HIGHLIGHTS: Final[IdentityCache[list[EventRow]]] = IdentityCache(8)


def paint_events_panel(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw the most informative recent events. During an incident, times are offsets from its start."""
    rows, count, incident = merged_event_rows(scene), box.height - 2, recent_incident(scene)
    origin = incident.began if incident is not None else 0
    since = max(origin, last_join_or_drain_at(scene))
    shows_rooms = bool(scene.filter) or uses_rooms(scene)

    def select_highlights() -> list[EventRow]:
        notable = rows if shows_rooms else [row for row in rows if not _is_quiz_routine(row)]
        if incident is not None:
            notable = without_other_incidents(scene, notable, incident)
        during = [row for row in notable if row.at >= since]
        earlier = most_informative_rows(notable[: len(notable) - len(during)], count - len(during))
        return [*earlier, *most_informative_rows(during, count)]

    shown = _HIGHLIGHTS.get(
        rows, (count, since, shows_rooms, incident and episode_id_of(incident)), select_highlights
    )
    status: list[str] = []
    if incident is not None and all(row.at >= origin for row in shown):
        # A wiped node might have been killed before the wipe.
        noun = "failure" if incident.wiped else _FAULT_NOUNS.get(incident.fault, "failure")
        if incident.restarted and not incident.fault:
            noun = "node stopped"
        status = [f"since the {noun}"]
    inner = paint_panel(frame, box, "Events", tab="events", status=status)
    paint_event_rows(frame, scene, inner, shown, origin_us=origin)
    if not shown:
        _paint_empty_message(frame, scene, inner)


def _is_quiz_routine(row: EventRow) -> bool:
    """Return whether a row reports a room or an audit of the quiz, and nothing is wrong with it."""
    is_room = row.kind.startswith("room") and row.kind not in _ROOM_CRASHES
    return (is_room or row.kind == "load.count") and row.tone != "bad"


def _paint_empty_message(frame: Frame, scene: Scene, box: Box) -> None:
    texts = missing_history_texts(scene.view, scene.now) or ["No events yet."]
    if scene.filter:
        texts = ["No event matches the filter."]
    if box.height:
        frame.text(box.x, box.y, first_fitting(texts, box.width), "faint")
