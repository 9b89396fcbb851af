"""The first row of every screen: the clickable tabs.

     masterless  1 Overview  2 Ring  3 Members  4 Messages  5 Recovery  6 Events  7 Compare  …
     1 Overview  2 Ring  3 Members  4 Messages  5 Recovery  6-0 More…          demo  ● LIVE

Tabs that don't fit share the last slot. It names the open tab if that is one of them, and a click
on it opens the next of them. The slot shrinks to "…" before another tab loses its name.
"""

from __future__ import annotations

from functools import lru_cache
from typing import Final, NamedTuple

from cluster.observe.state.system import reports_metric
from cluster.observe.view.model import ClusterView
from cluster.observe.view.screen_names import SCREEN_TITLES, TAB_DIGITS, ScreenName
from tui.draw.frame import Button, Frame
from tui.draw.panel import paste_with_click_targets

BAR: Final = "bar.bg"
ALL_TABS_WIDTH: Final = 120
"""Terminal width from which all tabs are named."""
_NAMED_MAX: Final = 5
"""The most named tabs before the shared slot."""
_TABS: Final = tuple(TAB_DIGITS)


class Tab(NamedTuple):
    digit: str
    title: str
    opens: ScreenName
    is_open: bool

    @property
    def width(self) -> int:
        return len(self.title) + 2 + (len(self.digit) + 1 if self.digit else 0)


def tabs_width(tabs: tuple[Tab, ...]) -> int:
    return sum(tab.width for tab in tabs)


def rooms_tab_title(view: ClusterView) -> str:
    """Return the title of tab 8. An external system has no rooms, so the tab shows other data."""
    if reports_metric(view, "rooms"):
        return SCREEN_TITLES["rooms"]
    return "Processes" if view.observed.processes else "Nodes"


def screen_titles(view: ClusterView) -> dict[ScreenName, str]:
    """Return the title of each screen for the given cluster."""
    return {**SCREEN_TITLES, "rooms": rooms_tab_title(view)}


@lru_cache(maxsize=64)
def choose_tabs(
    open_screen: ScreenName, screen_width: int, free_columns: int, rooms_title: str
) -> tuple[Tab, ...]:
    """Return the most complete row of tabs that fits in `free_columns` columns. `screen_width` is the width of the
    whole terminal, and `rooms_title` is the title of tab 8.
    """
    titles: dict[ScreenName, str] = {**SCREEN_TITLES, "rooms": rooms_title}
    named = tuple(Tab(TAB_DIGITS[name], titles[name], name, name == open_screen) for name in _TABS)
    rows: list[tuple[Tab, ...]] = []
    if screen_width >= ALL_TABS_WIDTH and open_screen in TAB_DIGITS:
        rows += [(Tab("", "masterless", "overview", is_open=False), *named), named]
    elif screen_width >= ALL_TABS_WIDTH:
        rows.append((Tab("", SCREEN_TITLES[open_screen], open_screen, is_open=True), *named))
    for count in range(_NAMED_MAX, -1, -1):
        shared = _overflow_tab(open_screen, titles[open_screen], _TABS[count:])
        rows.append((*named[:count], shared))
        if not shared.is_open:
            rows.append((*named[:count], shared._replace(title="…")))
            rows.append((*named[:count], shared._replace(digit="", title="…")))
    return next((row for row in rows if tabs_width(row) <= free_columns), rows[-1])


def _overflow_tab(screen: ScreenName, title: str, hidden: tuple[ScreenName, ...]) -> Tab:
    if screen in hidden:
        following = hidden[(hidden.index(screen) + 1) % len(hidden)]
        return Tab(TAB_DIGITS[screen], f"{title}…", following, is_open=True)
    if screen not in TAB_DIGITS:
        return Tab("", f"{title}…", hidden[0], is_open=True)
    digits = f"{TAB_DIGITS[hidden[0]]}-{TAB_DIGITS[hidden[-1]]}"
    return Tab(digits, "More…", hidden[0], is_open=False)


def paint_tabs(frame: Frame, tabs: tuple[Tab, ...]) -> None:
    """Draw the tab bar in the first row of the frame."""
    paste_with_click_targets(frame, _render_tab_row(tabs, frame.width), 0, 0)


@lru_cache(maxsize=16)
def _render_tab_row(tabs: tuple[Tab, ...], width: int) -> Frame:
    frame = Frame(width, 1)
    frame.text(0, 0, " " * width, bg=BAR)
    x = 0
    for tab in tabs:
        if tab.is_open:
            label = f"{tab.digit} {tab.title}".lstrip()
            frame.text(x, 0, f" {label} ", "badge", bg="accent", bold=True)
        elif tab.digit:
            after = frame.text(x + 1, 0, tab.digit, "accent", bg=BAR, bold=True)
            frame.text(after + 1, 0, tab.title, "muted", bg=BAR)
        else:
            frame.text(x + 1, 0, tab.title, "title", bg=BAR, bold=True)
        if tab.opens in TAB_DIGITS:
            frame.add_hitbox(x, 0, tab.width, 1, Button(tab.opens))
        x += tab.width
    return frame
