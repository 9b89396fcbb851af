"""Paints the frame around every screen.

    first row          the tabs (`tabs`)
    second row         the state chip and the verdict (`verdict_bar`)
    second-last row    the source, the timeline and the indicator (`timeline`)
    last row           a notice and the available actions (`footer`), or the typed line (`prompt`)

Below 30 rows there is no timeline, and the source and the indicator move to the first row. A screen
fills `layout.body_box`, and only a long notice covers its last row.
"""

from __future__ import annotations

from cluster.observe.view.screen_names import ScreenName
from cluster.observe.view.status_line import StatusLine
from tui.chrome.footer import paint_footer
from tui.chrome.indicator import paint_indicator_and_get_left_x, playback_indicator
from tui.chrome.layout import TIMELINE_MIN_HEIGHT
from tui.chrome.prompt import paint_input
from tui.chrome.source_labels import (
    DataSourceLabel,
    data_source_labels,
    fit_labels,
    labels_width,
    paint_labels,
)
from tui.chrome.tabs import BAR, Tab, choose_tabs, paint_tabs, rooms_tab_title, tabs_width
from tui.chrome.timeline import paint_recent_timeline, paint_timeline_row
from tui.chrome.verdict_bar import paint_health_summary
from tui.draw.frame import Frame
from tui.scene import Scene


def paint_chrome(
    frame: Frame,
    scene: Scene,
    screen: ScreenName,
    detail: str = "",
    status_line: StatusLine | None = None,
    extra_detail: str = "",
) -> None:
    """Draw the tabs, the status line, the timeline and the footer around a screen.

    `status_line` replaces the cluster's health summary in the status line. `detail` or `extra_detail` is appended
    if there is room.
    """
    paint_tab_row(frame, scene, screen)
    if frame.height > 1:
        paint_health_summary(frame, scene, screen, status_line, detail or extra_detail)
    paint_timeline_and_footer(frame, scene, screen)


def paint_tab_row(frame: Frame, scene: Scene, screen: ScreenName) -> None:
    """Draw the tabs. If there is no timeline, this row also shows the data source and the live or
    paused indicator.

    Space goes first to the indicator and an active filter, then to the tab names, and then to the
    other labels.
    """
    width, rooms = frame.width, rooms_tab_title(scene.view)
    if frame.height >= TIMELINE_MIN_HEIGHT:
        paint_tabs(frame, choose_tabs(screen, width, width, rooms))
        return
    labels, shown = data_source_labels(scene, width), playback_indicator(scene)
    if not scene.frozen:
        shown = shown._replace(time="")
    if _width_with_gap(choose_tabs(screen, width, 0, rooms)) + shown.width >= width:
        shown = playback_indicator(scene, is_brief=True)
    room = width - shown.width - 1
    essential = [label for label in labels if label.is_filter or label.is_sample]
    tabs_room = room - labels_width(essential)
    tabs = choose_tabs(screen, width, tabs_room, rooms)
    if _width_with_gap(tabs) > tabs_room:
        tabs = choose_tabs(screen, width, tabs_room - 1, rooms)
    rows = [tabs]
    for _ in range(2):  # The last slot can shrink twice, if that makes room for another label.
        rows.append(choose_tabs(screen, width, tabs_width(rows[-1]) - 1, rooms))
    tabs = max(
        (row for row in rows if len(row) == len(tabs)),
        key=lambda row: _label_fit_sort_key(labels, room - tabs_width(row)),
    )
    labels = fit_labels(labels, room - _width_with_gap(tabs))
    paint_tabs(frame, tabs)
    x = paint_indicator_and_get_left_x(frame, 0, shown, BAR)
    paint_labels(frame, x - labels_width(labels), 0, labels, BAR)


def _width_with_gap(tabs: tuple[Tab, ...]) -> int:
    """Return the width of the tabs, and of the empty column that must follow a highlighted tab."""
    return tabs_width(tabs) + tabs[-1].is_open


def _label_fit_sort_key(labels: list[DataSourceLabel], width: int) -> tuple[int, bool]:
    """Return a score for the labels that fit in `width` columns. The source counts least."""
    fitting = fit_labels(labels, width)
    return sum(1 + (label in labels[1:]) for label in fitting), fitting == labels


def paint_timeline_and_footer(frame: Frame, scene: Scene, screen: ScreenName) -> None:
    """Draw the bottom rows of the screen: the timeline and the footer. While the user is typing,
    the input line replaces the footer.
    """
    if frame.height >= TIMELINE_MIN_HEIGHT and scene.now:
        y = frame.height - 2
        labels = [] if scene.omits.source else data_source_labels(scene, frame.width)
        if scene.timeline is not None:
            paint_timeline_row(frame, scene, scene.timeline, y, labels)
        else:
            paint_recent_timeline(frame, scene, y, labels)
    if frame.height < 4:
        return
    if scene.typing is not None:
        paint_input(frame, scene.typing)
    else:
        paint_footer(frame, scene, screen)
