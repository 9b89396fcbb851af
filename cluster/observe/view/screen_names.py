"""The names of the dashboard's screens. A health check names the screen that shows its finding."""

from __future__ import annotations

from typing import Final, Literal

ScreenName = Literal[
    "overview",
    "ring",
    "members",
    "recovery",
    "events",
    "compare",
    "rooms",
    "metrics",
    "node",
    "messages",
    "key",
    "applications",
]

TAB_DIGITS: Final[dict[ScreenName, str]] = {
    "overview": "1", "ring": "2", "members": "3", "messages": "4", "recovery": "5",
    "events": "6", "compare": "7", "rooms": "8", "key": "9", "metrics": "0",
}  # fmt: skip
"""The screens that have a tab, in order, each with the digit that opens it."""
SCREEN_TITLES: Final[dict[ScreenName, str]] = {
    "overview": "Overview", "ring": "Ring", "members": "Members", "messages": "Messages",
    "recovery": "Recovery", "events": "Events", "compare": "Compare", "rooms": "Rooms",
    "key": "Keys", "metrics": "Metrics", "node": "Node", "applications": "Applications",
}  # fmt: skip
"""The names that users see."""
TABS_BY_NAME: Final = {SCREEN_TITLES[tab].lower(): tab for tab in TAB_DIGITS}
"""The tabs by the names that a link uses."""
