"""A simulated cluster for the tests of the Overview, and a reader of its columns."""

from __future__ import annotations

from typing import Any

from msgspec import msgpack
from msgspec.structs import replace

from cluster.config import MS, SECOND
from cluster.facts.envelope import Fact, decode_fact
from cluster.facts.node import FaultInjected
from cluster.facts.observer import ProcessObserved
from cluster.observe.fold.fold import fold
from cluster.observe.view.model import ClusterView
from cluster.sim.interactive.commands import AdvanceTime, Setup, SimCommand, SimResponse
from cluster.sim.interactive.session import WatchSession
from cluster.sim.simulator import START
from cluster.values.fault_actions import parse_fault
from tui.draw.frame import ClickRegion, Frame, ScreenLink
from tui.scene import Scene
from tui.trace_selection import EMPTY_SELECTION, update_saved_traces


class SimulatedCluster:
    """A formed cluster in which the demo writes its key, as the dashboard follows it."""

    def __init__(self, nodes: int = 5, seed: int = 1, **options: Any) -> None:
        options = {"rooms": 0, "answers_per_s": 0, "background_writes": True} | options
        self.session = WatchSession(Setup(seed, nodes, **options))
        self.view, self.now, self._selection = ClusterView(), START, EMPTY_SELECTION
        self.run(5)

    @property
    def scene(self) -> Scene:
        return Scene(self.view, self.now, faults="all", trace_selection=self._selection)

    def observed(self, fact: Fact) -> Fact | None:
        """Return a fact as the dashboard receives it, or None if it doesn't."""
        return fact

    def respond_to(self, command: SimCommand) -> SimResponse:
        return self.session.handle_command(command)

    def send(self, command: SimCommand) -> bool:
        response = self.respond_to(command)
        assert not response.refused
        facts = list(filter(None, map(self.observed, response.facts)))
        self.view, self.now = fold(self.view, facts), response.now
        self._selection = update_saved_traces(self._selection, self.view, self.now, "")
        return not response.behind

    def advance(self, span_us: int) -> None:
        command = AdvanceTime(self.now + span_us, 10 * SECOND)
        while not self.send(command):
            pass

    def run(self, *steps: str | int) -> SimulatedCluster:
        """Apply fault commands, and wait for the given numbers of seconds."""
        for step in steps:
            if isinstance(step, str):
                self.send(parse_fault(step))
                continue
            for _ in range(2 * step):
                self.advance(500 * MS)
        return self


class InspectedCluster(SimulatedCluster):
    """A cluster with an application, whose observer gets only the reports of the readable nodes."""

    def __init__(self, names: tuple[str, ...] = (), unreadable: str = "", **options: Any) -> None:
        self._names = {f"n{number}": name for number, name in enumerate(names, 1)}
        self._unreadable = unreadable
        options = {"answers_per_s": 12, "profile": "interactive"} | options
        super().__init__(background_writes=False, **options)

    def observed(self, fact: Fact) -> Fact | None:
        if fact.node == self._unreadable or isinstance(
            fact.payload, ProcessObserved | FaultInjected
        ):
            return None
        if not self._names:
            return fact
        return decode_fact(msgpack.encode(self._renamed(msgpack.decode(msgpack.encode(fact)))))

    def _renamed(self, value: Any) -> Any:
        if isinstance(value, dict):
            return {self._renamed(key): self._renamed(item) for key, item in value.items()}
        if isinstance(value, list | tuple):
            return tuple(map(self._renamed, value))
        return self._names.get(value, value)

    @property
    def scene(self) -> Scene:
        return replace(super().scene, faults="none")


def card_regions(frame: Frame) -> dict[str, ClickRegion]:
    """Return the cards from left to right. The card of the remaining nodes is called "others"."""
    top = next(y for y, line in enumerate(frame.lines()) if "3 Membership" in line) + 1
    left = frame.lines()[top - 1].index("3 Membership")
    regions = sorted(hit for hit in frame.hits if hit.y == top and hit.x > left)
    return {"others" if isinstance(hit.target, ScreenLink) else str(hit.target): hit for hit in regions}  # fmt: skip


def cards(frame: Frame) -> dict[str, list[str]]:
    """Return the rows of each card that aren't empty."""
    return {name: _rows(frame, hit) for name, hit in card_regions(frame).items()}


def _rows(frame: Frame, region: ClickRegion) -> list[str]:
    rows = frame.chars[region.y : region.y + region.height]
    texts = ("".join(row[region.x : region.x + region.width]).strip() for row in rows)
    return [text for text in texts if text]


def figures(frame: Frame, label: str) -> dict[str, str]:
    """Return each column's cell in the row that has this label."""
    regions = card_regions(frame)
    first = next(iter(regions.values()))
    y = next(
        y for y, line in enumerate(frame.lines()) if y > first.y and label in line[: first.x + 1]
    )
    return {
        name: "".join(_rows(frame, region._replace(y=y, height=1)))
        for name, region in regions.items()
    }
