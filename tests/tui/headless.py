"""Runs the dashboard without a terminal, and waits for its state or its output."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from textual.pilot import Pilot

from cluster.lab.lab_facts import LabError
from cluster.observe.recording.timeline import has_state_to_draw
from cluster.observe.view.screen_names import ScreenName
from cluster.values.fault_actions import FaultRequest, requested_fault
from tests.tui.story import QUIET, story
from tui.dashboard.actions import FaultInjector
from tui.dashboard.app import MasterlessApp
from tui.dashboard.feed import FactSink, FactSource, RecordedFacts
from tui.dashboard.frame_widget import FrameView
from tui.dashboard.options import DashboardOptions

COLOUR = {"TERM": "xterm-256color", "COLORTERM": "truecolor"}


class FakeHands:
    """A fault injector that records its requests. Each request waits until `go` is set."""

    def __init__(self) -> None:
        self.done: list[str] = []
        self.go = asyncio.Event()
        self.refuse = ""

    async def _act(self, request: str) -> str:
        await self.go.wait()
        if self.refuse:
            raise LabError(self.refuse)
        self.done.append(request)
        return f"{request}, done"

    async def apply_fault(self, request: FaultRequest) -> str:
        return await self._act(requested_fault(request).text)

    async def stop(self) -> None:
        self.done.append("stop")


def dashboard(
    until: int = QUIET,
    hands: FaultInjector | None = None,
    environ: dict[str, str] | None = None,
    options: DashboardOptions | None = None,
) -> MasterlessApp:
    facts = [fact for fact in story() if fact.at <= until]

    async def begin(_take: FactSink) -> tuple[FactSource, FaultInjector | None]:
        return RecordedFacts(facts), hands

    return MasterlessApp(
        begin,
        options or DashboardOptions(screen="ring"),
        now=lambda view: max(view.at, until),
        environ=COLOUR if environ is None else environ,
    )


def shown(app: MasterlessApp) -> str:
    view = app.query_one(FrameView)
    return "\n".join(view.render_line(y).text for y in range(view.size.height))


async def see(pilot: Pilot[int], what: Callable[[], bool]) -> None:
    """Run the app until the condition holds."""
    for _ in range(6_000):
        if what():
            return
        await pilot.pause(0.01)
    app = pilot.app
    assert isinstance(app, MasterlessApp)
    raise AssertionError(f"it never came, the screen shows:\n{shown(app)}")


async def see_text(pilot: Pilot[int], text: str) -> None:
    app = pilot.app
    assert isinstance(app, MasterlessApp)
    await see(pilot, lambda: text in shown(app))


async def see_cluster(pilot: Pilot[int]) -> None:
    """Wait until the dashboard has processed all pending cluster events and drawn the cluster."""
    app = pilot.app
    assert isinstance(app, MasterlessApp)
    await see(pilot, lambda: has_state_to_draw(app.feed.view) and not app.feed.facts)
    frames = app.frames
    app.paint(app.feed.live_time())
    await see(pilot, lambda: app.frames > frames)


async def see_screen(pilot: Pilot[int], screen: ScreenName) -> None:
    """Wait until a screen is open and shows the cluster."""
    app = pilot.app
    assert isinstance(app, MasterlessApp)
    await see(
        pilot, lambda: app.state.selection.screen == screen and has_state_to_draw(app.feed.view)
    )
    app.paint(app.feed.live_time())
    await pilot.pause()


async def see_notice(pilot: Pilot[int], *parts: str) -> str:
    """Wait until the screen shows a notice that contains all the parts, and return the notice."""
    app = pilot.app
    assert isinstance(app, MasterlessApp)

    def is_shown() -> bool:
        notice = app.displayed_scene().notice
        return bool(notice) and all(part in notice for part in parts) and notice[:30] in shown(app)

    await see(pilot, is_shown)
    return app.displayed_scene().notice


def letters(text: str) -> list[str]:
    """Convert a text to the key presses that type it."""
    return ["space" if c == " " else c for c in text]
