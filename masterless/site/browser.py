"""The program of the page's web worker: the simulated cluster and the tutorial, in turns."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from string import punctuation
from typing import Any

import msgspec
from msgspec import Struct

from cluster.sim.interactive.links import (
    MAY_DIFFER,
    ReplayLink,
    ReplayLinkError,
    replay_notice_text,
)
from cluster.sim.workers import WORKER_FACTORY, WorkerHandle
from masterless.site.bridge import PROGRESS_FILE, Page, PageDriver, PageMessage, WebWorker
from masterless.site.cluster_app import FRONT_PAGE, PageClusterApp
from masterless.site.page_app import DASHBOARD, LESSON_LIST, PageApp
from masterless.site.shared_links import parse_page_link
from tui.dashboard.simulated_source import SESSION
from tui.draw.themes import AppearanceOptions


class PageSettings(Struct, frozen=True):
    """What the page knows when it starts."""

    fragment: str
    fingerprint: str
    size: tuple[int, int]
    progress: str
    motion: bool
    places: str = ""
    """The JSON text that `Page.keep_place` has stored in this tab."""


class Site:
    """Runs one app at a time, and passes the page's messages to it."""

    def __init__(self, settings_json: str, post_message: Callable[[str], None]) -> None:
        self._visit = msgspec.json.decode(settings_json, type=PageSettings)
        self._page = Page(post_message, self._visit.size)
        with suppress(msgspec.DecodeError):
            self._page.places = msgspec.json.decode(self._visit.places, type=dict[str, str])
        PROGRESS_FILE.write_text(self._visit.progress, "utf-8")
        self.app: PageApp | None = None
        self._destination: str | None = self._visit.fragment.removeprefix("#")
        """The fragment that the browser has navigated to, until an app opens it."""

    async def run(self) -> None:
        """Run until the page is closed. Raise the error of an app that fails."""
        WORKER_FACTORY.set(self._start_worker)
        while True:
            self.app = app = self._create_app(self._next_fragment())
            await app.run_async()
            if (error := app.failure or app._exception) is not None:
                raise error
            self._page.send("warning", text="")  # A warning is about the run that has ended.

    def _next_fragment(self) -> str:
        destination, self._destination = self._destination, None
        if destination is not None:
            return destination
        if self.app is not None and self.app.destination is not None:
            return self.app.destination
        if isinstance(self.app, PageClusterApp):
            return f"lesson={self.app.menu.lesson.number}"
        return ""

    def _create_app(self, fragment: str) -> PageApp:
        view = fragment.rstrip(punctuation)
        run = "" if view in (LESSON_LIST, DASHBOARD) else fragment
        kept = None if view == DASHBOARD else self._kept_step(run)
        link = kept or self._parse_fragment(run)
        appearance = AppearanceOptions(motion=self._visit.motion)
        if link.lesson:
            from masterless.site.tutorial import create_tutorial

            app = create_tutorial(self._page, link.lesson, appearance)
        else:
            app = PageClusterApp(
                link, self._visit.fingerprint, appearance, run, is_kept_step=kept is not None
            )
        app.attach(self._page)
        if view in (LESSON_LIST, DASHBOARD):
            app.try_navigate(view)
        return app

    def _navigate(self, fragment: str, *, is_entered: bool) -> None:
        """Follow Back, Forward or an entered address, without restarting Python.

        Back and Forward return to a run as the visitor left it. An entered link opens what it names,
        even if the current run came from that link or has shared it.
        """
        app, self._page.fragment = self.app, None
        starts_again = is_entered and _names_a_run(fragment)
        if starts_again:
            self._page.keep_place(fragment, "")
        if app is None or app.state.closing or app.is_replaced:
            self._destination = fragment
        elif not starts_again and app.try_navigate(fragment):
            app.state.request_repaint()
        else:
            self._destination, app.is_replaced = fragment, True

    def _kept_step(self, fragment: str) -> ReplayLink | None:
        """Return the link to the step at which the visitor left a fragment's experiments."""
        with suppress(ReplayLinkError):
            link = parse_page_link(self._page.places.get(fragment, ""))
            if link.tour is not None:
                return link
        return None

    def _parse_fragment(self, fragment: str) -> ReplayLink:
        if not fragment:
            return FRONT_PAGE
        try:
            link = parse_page_link(fragment)
        except ReplayLinkError as error:
            self._page.send("warning", text=f"The link is invalid: {error}. This is a new run.")
            return FRONT_PAGE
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
        if message.type == "picture":
            self._page.picture_size = message.size
        if message.type == "progress":  # Another tab has completed a lesson.
            PROGRESS_FILE.write_text(message.text, "utf-8")
        if message.type in ("navigate", "open"):
            self._navigate(message.text, is_entered=message.type == "open")
        if message.type == "reply" and message.job in self._page.replies:
            self._page.replies[message.job].put_nowait(message)
        if app is None or not app.is_running or not isinstance(driver := app._driver, PageDriver):
            return
        if message.type == "resize":
            driver.resize()
        elif message.type == "picture":
            app.state.request_repaint()
        elif message.type == "input":
            driver.feed_input(message.text)
        elif message.type == "button" and not app.state.closing:
            app.state.dirty = True
            app.call_later(app.press_button, message.text)


def _names_a_run(fragment: str) -> bool:
    try:
        return bool(fragment) and not parse_page_link(fragment).lesson
    except ReplayLinkError:
        return False
