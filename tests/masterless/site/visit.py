"""Runs the page's Python side in CPython, and exchanges the same messages with it as the page does."""

from __future__ import annotations

import asyncio
import json
import re
from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager
from functools import cache
from pathlib import Path

import msgspec
import pytest

from cluster.config import SECOND
from cluster.sim.interactive.manual_requests import ReplicaQuery, stored_versions
from cluster.sim.simulator import START
from cluster.values.members import NodeId
from masterless.site import browser, build, cluster_app, experiment_player, tutorial
from masterless.site.cluster_app import PageClusterApp
from masterless.site.content import PageStatus
from talk.learn.lesson import open_lessons
from tests.masterless.site.drawing import label_collisions
from tests.masterless.site.hosting import PATIENCE_S

SIZES = ((120, 36), (56, 33))
"""The terminal's size on a desktop and on a phone."""
REPLICAS = ("n1", "n2", "n5")
"""The replicas of the front page's key."""
MILK = "#partitions=8&profile=interactive&do=4.2+put+n1+cart+milk"
_simulated_comparison = cache(build.pack_comparison)


class Visit:
    """The page's side of the connection."""

    def __init__(self, fragment: str, places: str = "") -> None:
        self.places = places
        """The tab's session storage."""
        self.status, self.history = PageStatus(), [fragment]
        self.statuses: list[PageStatus] = []
        self.diagram = ""
        self.diagrams: list[str] = []
        self.shared = ""
        self.warning = ""
        settings = browser.PageSettings(
            fragment, "", SIZES[1], progress="", motion=False, places=places
        )
        self.site = browser.Site(msgspec.json.encode(settings).decode(), self._receive)
        self.task = asyncio.create_task(self.site.run())

    @property
    def cluster(self) -> PageClusterApp:
        assert isinstance(self.site.app, PageClusterApp)
        return self.site.app

    def _receive(self, text: str) -> None:
        message = json.loads(text)
        if message["type"] == "status":
            self.status = msgspec.convert(message["status"], PageStatus)
            self.statuses.append(self.status)
        elif message["type"] == "diagram":
            self.diagram = message["text"]
            self.diagrams.append(self.diagram)
        elif message["type"] == "places":
            self.places = message["text"]
        elif message["type"] == "share":
            self.shared = self.history[-1] = message["text"]
        elif message["type"] == "warning":
            self.warning = message["text"]
        elif message["type"] == "location":
            if not message["is_new"]:
                self.history.pop()
            self.history.append(message["text"])

    def send(self, kind: str, text: str) -> None:
        self.site.receive(json.dumps({"type": kind, "text": text}))

    async def until(self, condition: Callable[[], object]) -> None:
        async with asyncio.timeout(PATIENCE_S):
            while not condition():
                assert not self.task.done(), self.task.result()
                await asyncio.sleep(0.02)

    def offers(self, name: str) -> bool:
        buttons = (button for group in self.status.groups for button in group.buttons)
        return any(button.id == name and not button.disabled for button in buttons)

    async def press(self, name: str) -> None:
        await self.until(lambda: self.offers(name))
        self.send("button", name)

    async def share(self) -> str:
        self.shared = ""
        self.send("button", "share")
        await self.until(lambda: self.shared)
        return self.shared

    def stored_values(self, key: str) -> dict[str, str]:
        """Return the values that each running node of the simulator really stores."""
        world = self.cluster.simulation.session.simulation.world
        query = ReplicaQuery(key.encode(), tuple(map(NodeId, world.hosts)))
        return {
            name: " ".join(sorted((sibling.value or b"").decode() for sibling in versions.siblings))
            for name, versions in stored_versions(world, query).items()
        }

    def go_back(self) -> None:
        self.history.pop()
        self.send("navigate", self.history[-1])

    def enter_address(self, fragment: str) -> None:
        self.history.append(fragment)
        self.send("open", fragment)

    async def play_until(self, seconds: float) -> None:
        """Simulate as fast as possible, and then stop the time."""
        app = self.cluster
        app.source.paused, app.source.rewinding_to = True, START + round(seconds * SECOND)
        await self.until(lambda: not app.source.rewinding_to and not app.feed.facts)

    def screen(self, size: tuple[int, int]) -> str:
        frame = self.cluster.frame(self.cluster.displayed_scene(), *size)
        return " ".join((self.status.verdict, *frame.lines()[2:-2]))

    def shows(self, pattern: str, size: tuple[int, int]) -> bool:
        return bool(re.search(pattern, self.screen(size)))


@pytest.fixture(autouse=True)
def outside_a_browser(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for module in (browser, tutorial):
        monkeypatch.setattr(module, "PROGRESS_FILE", tmp_path / "completed.txt")
    comparison = tmp_path / "comparison.msgpack"
    comparison.write_bytes(_simulated_comparison())
    monkeypatch.setattr(experiment_player, "COMPARISON_FILE", comparison)
    monkeypatch.setattr(tutorial, "load_lessons", lambda: (open_lessons(), ()))
    monkeypatch.setattr(cluster_app, "configure_gc", lambda: None)


@asynccontextmanager
async def visiting(fragment: str = "", places: str = "") -> AsyncGenerator[Visit]:
    """Open the page. Afterwards, check the labels of every picture that it has shown."""
    visit = Visit(fragment, places)
    try:
        await visit.until(lambda: visit.status.live)
        yield visit
    finally:
        # Only an app's failure ends the site's loop.
        assert visit.site.app is not None
        visit.site.app.failure = visit.site.app.failure or EOFError()
        visit.site.app.is_replaced = True
        with pytest.raises(EOFError):
            await visit.task
    assert [pair for svg in visit.diagrams for pair in label_collisions(svg)] == []
