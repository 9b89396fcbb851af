"""The program of the page's web worker: the simulated cluster and the tutorial, in turns."""

from __future__ import annotations

from collections.abc import Callable
from functools import cached_property
from typing import TYPE_CHECKING, Any, Final

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.sim.interactive.links import (
    MAY_DIFFER,
    ReplayLink,
    ReplayLinkError,
    format_link,
    parse_link,
    replay_notice_text,
)
from cluster.sim.workers import WORKER_FACTORY, WorkerHandle
from cluster.values.members import NodeId
from talk.site.bridge import (
    PROGRESS_FILE,
    LocalSimulation,
    Page,
    PageDriver,
    PageMessage,
    WebWorker,
)
from talk.site.page_app import PageApp, PageStatus, status_with_lesson_menu
from tui.app import attach_simulation, sim_dashboard_options
from tui.dashboard.actions import FaultInjector
from tui.dashboard.feed import FactSink, FactSource
from tui.dashboard.heap import configure_gc
from tui.draw.themes import AppearanceOptions
from tui.names import TABS_BY_NAME
from tui.scene import Scene
from tui.sources.simulated import SESSION, SimSource

if TYPE_CHECKING:
    from talk.learn.menu import LessonMenu

LEAD_IN_US: Final = 2 * SECOND
"""Simulated time for which a shared run plays before its first action."""


class PageSettings(Struct, frozen=True):
    """What the page knows when it starts."""

    fragment: str
    fingerprint: str
    size: tuple[int, int]
    progress: str
    motion: bool


class PageClusterApp(PageApp):
    """The dashboard of `masterless sim`, with the page's buttons."""

    def __init__(
        self, link: ReplayLink, simulator_hash: str, appearance: AppearanceOptions
    ) -> None:
        self.simulation = LocalSimulation()
        self._fingerprint = simulator_hash
        self.source = source = SimSource(link.setup, link=link)

        async def begin(_sink: FactSink) -> tuple[FactSource, FaultInjector]:
            configure_gc()
            return source, source

        options = sim_dashboard_options(source, appearance, link)
        options = replace(
            options,
            greeting=replay_notice_text(link, simulator_hash),
            tutorial=True,
            lesson_list=lambda: self.menu,
        )
        super().__init__(
            begin, options, now=lambda view: max(source.now, view.at), clockwork=source
        )
        attach_simulation(self, source)

    @cached_property
    def menu(self) -> LessonMenu:
        """The list of lessons. Its modules are loaded only when the visitor first opens it."""
        from talk.site.tutorial import create_lesson_list

        return create_lesson_list(self.page)

    def status(self, scene: Scene) -> PageStatus:
        status, step = super().status(scene), scene.stepping
        if self._lesson_list is not None:
            return status_with_lesson_menu(replace(status, live=True), self.menu)
        return replace(
            status,
            live=bool(status.verdict) and not self.source.rewinding_to,
            paragraphs=(step.state.sentence, step.selected_item.label if step.selected_item else "")
            if step is not None
            else (),
        )

    def press_button(self, name: str) -> None:
        running = self._running_nodes()
        if name == "share":
            self._send_share_link()
        elif name in ("kill", "split") and len(running) < 2:
            self.state.show_notice("Too few nodes are running. Undo a fault first.")
        elif name in ("kill", "split", "undo"):
            self.feed.playback.apply_command("live", self.feed.live_time())
            selected = self.state.selection.selected
            targets = {
                "kill": [selected] if selected in running else running[len(running) // 2 :][:1],
                "split": running[: len(running) // 2],
            }
            self.command_line.run_command(f"{name} {','.join(targets.get(name, ()))}")
        elif name == "switch" and self._lesson_list is not None:
            self.perform_action("back")
        elif name in ("switch", "next"):
            self.switch_program()

    def _running_nodes(self) -> list[NodeId]:
        return [name for name, node in self.feed.view.nodes.items() if node.process == "running"]

    def _send_share_link(self) -> None:
        """Send the page a link. It opens where time stands still, or else before the first action."""
        source, actions = self.source, self.simulation.session.timed_actions
        start = max(ReplayLink().shown_from, actions[0][0] - LEAD_IN_US if actions else 0)
        shown_from = source.now if source.state().paused else start
        screen = self.state.selection.screen
        tab = next((name for name in TABS_BY_NAME if TABS_BY_NAME[name] == screen != "home"), "")
        try:
            fragment = format_link(
                ReplayLink(source.setup, actions, shown_from, self._fingerprint, tab)
            )
        except ReplayLinkError as error:
            self.page.send("warning", text=f"This run cannot be shared, because {error}.")
        else:
            self.page.send("share", text=fragment)


class Site:
    """Runs one app at a time, and passes the page's messages to it."""

    def __init__(self, settings_json: str, post_message: Callable[[str], None]) -> None:
        self._visit = msgspec.json.decode(settings_json, type=PageSettings)
        self._page = Page(post_message, self._visit.size)
        PROGRESS_FILE.write_text(self._visit.progress, "utf-8")
        self.app: PageApp | None = None

    async def run(self) -> None:
        """Run until the page is closed. Raise the error of an app that fails."""
        WORKER_FACTORY.set(self._start_worker)
        link, appearance = self._parse_url_fragment(), AppearanceOptions(motion=self._visit.motion)
        while True:
            if link.lesson:
                from talk.site.tutorial import create_tutorial

                self.app = app = create_tutorial(self._page, link.lesson, appearance)
            else:
                self.app = app = PageClusterApp(link, self._visit.fingerprint, appearance)
            app.attach(self._page)
            await app.run_async()
            if (error := app.failure or app._exception) is not None:
                raise error
            link = (
                ReplayLink(lesson=app.menu.lesson.number)
                if isinstance(app, PageClusterApp)
                else ReplayLink()
            )

    def _parse_url_fragment(self) -> ReplayLink:
        try:
            link = parse_link(self._visit.fragment or "#", TABS_BY_NAME)
        except ReplayLinkError as error:
            self._page.send("warning", text=f"The link is invalid: {error}. This is a new run.")
            return ReplayLink()
        if replay_notice_text(link, self._visit.fingerprint) is MAY_DIFFER:
            self._page.send("warning", text=MAY_DIFFER)
        return link

    def _start_worker(self, function_path: str, reply_type: type) -> WorkerHandle[Any, Any]:
        if function_path == SESSION and isinstance(self.app, PageClusterApp):
            return self.app.simulation
        return WebWorker(self._page, function_path, reply_type)

    def receive(self, message_json: str) -> None:
        message, app = msgspec.json.decode(message_json, type=PageMessage), self.app
        if message.type == "resize":
            self._page.size = message.size
        if message.type == "reply" and message.job in self._page.replies:
            self._page.replies[message.job].put_nowait(message)
        if app is None or not app.is_running or not isinstance(driver := app._driver, PageDriver):
            return
        if message.type == "resize":
            driver.resize()
        elif message.type == "input":
            driver.feed_input(message.text)
        elif message.type == "button" and not app.state.closing:
            app.state.dirty = True
            app.call_later(app.press_button, message.text)
