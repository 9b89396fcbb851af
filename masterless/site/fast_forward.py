"""What the page shows while it simulates up to a moment as fast as possible."""

from __future__ import annotations

from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.config import TimeUs
from cluster.sim.interactive.links import ReplayLink
from cluster.sim.simulator import START
from masterless.site.cluster_cards import CAPTION, SHARED
from masterless.site.content import PageStatus, plain_card
from masterless.site.shared_links import start_of_tour

_PERCENT_MAX: Final = 99
"""Highest progress that is shown, because the last steps of a tour take almost no simulated time."""


class FastForward(NamedTuple):
    title: str
    label: str
    since: TimeUs
    until: TimeUs

    def status(self, status: PageStatus, now: TimeUs) -> PageStatus:
        """Add the progress to a status. It gets no buttons, because an action would change the run."""
        percent = 100 * max(0, now - self.since) // max(1, self.until - self.since)
        notice = f"{self.label}: {min(percent, _PERCENT_MAX)}% {status.notice}".strip()
        card = plain_card(
            self.title, "The page repeats the run as fast as it can.", caption=CAPTION
        )
        return replace(status, live=False, notice=notice, card=card, groups=())


def opening(link: ReplayLink, *, is_kept_step: bool) -> FastForward:
    """Return the way to the first moment that a link shows. For a tour, that is its last step."""
    until = start_of_tour(link).shown_from
    if link.tour is not None:
        until = max(until, link.until, link.actions[-1][0])
    if is_kept_step:
        return FastForward("Where you left off", "Returning to your step", START, until)
    return FastForward(SHARED, "Opening the shared run", START, until)


def skipping(now: TimeUs, end: TimeUs) -> FastForward:
    return FastForward(SHARED, "Skipping the replay", now, end)
