"""Walks through an incident in a dashboard, and compares each stop with the simulator."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from cluster.config import SECOND
from cluster.facts.envelope import Fact
from cluster.observe.details.key_copies import NodeCopy
from cluster.sim.interactive.commands import SimCommand
from cluster.sim.simulator import START
from tests.system.truth.judges.picture_checks import PictureCheck, marks_of
from tests.system.truth.judges.picture_judge import Judge
from tests.system.truth.runs.schedules import Schedule
from tests.system.truth.runs.wiretap import WiretappedRun
from tests.tui.headless import COLOUR
from tui.dashboard.dashboard import Dashboard
from tui.dashboard.feed import FactFeed
from tui.dashboard.frame_widget import FrameView
from tui.dashboard.options import DEFAULT_OPTIONS, DashboardOptions
from tui.draw.panel import Box
from tui.draw.themes import initial_appearance
from tui.explain.caption.moment import Caption
from tui.explain.followed import followed_copies
from tui.explain.meaning import Meaning
from tui.explain.pictured_story import pictured_story
from tui.explain.write_steps import DiagramRow
from tui.panels.cards.columns import lay_out_columns
from tui.panels.messages.story_rows import story_rows
from tui.scene import Scene

REPAIRS = ("followed hint", "followed copy", "followed repair")


class Stop(NamedTuple):
    """What the Overview draws."""

    rows: tuple[DiagramRow, ...]
    caption: Caption
    cards: dict[str, NodeCopy]

    def arrows(self, *kinds: str) -> list[DiagramRow]:
        return [row for row in self.rows if row.links and row.meaning.kind in kinds]

    @property
    def repairs(self) -> list[Meaning]:
        return [row.meaning for row in self.arrows(*REPAIRS) if row.meaning.values]


def drawn_stop(scene: Scene, rows: int = 11) -> Stop:
    """By default, the picture has the rows of a terminal of 120x36."""
    copies = followed_copies(scene)
    story = pictured_story(scene, copies)
    layout = lay_out_columns(scene, Box(0, 0, 80, 24), (), has_clients=True)
    return Stop(story_rows(story, layout, rows), story.caption, copies.nodes)


class DashboardRun(WiretappedRun):
    """A run whose facts reach a dashboard with a history."""

    def __init__(self, schedule: Schedule, options: DashboardOptions = DEFAULT_OPTIONS) -> None:
        self.feed = FactFeed(lambda _: self.now, None, None)
        appearance = initial_appearance(options.appearance, COLOUR)
        self.dashboard = Dashboard(options, self.feed, appearance, FrameView(appearance))
        self.dashboard.paint = lambda _: None
        super().__init__(schedule)

    def observed(self, fact: Fact) -> None:
        self.feed.facts.append(fact)

    def send(self, command: SimCommand) -> bool:
        is_finished = super().send(command)
        self.feed.apply_all_facts()
        self.dashboard.keys.save_message_traces(self.now)
        return is_finished

    @property
    def scene(self) -> Scene:
        return self.dashboard.displayed_scene()

    def walk(self) -> dict[str, Stop]:
        """Return the stops by their stages. Fail if one of them states something false."""
        stops = {}
        self.dashboard.action_do("replay")
        while walk := self.scene.walk:
            stop = stops[walk.stage] = drawn_stop(self.scene)
            handoff = walk.latest_incident.stage("returned").ended
            faults = [*self.mark_faults(stop, walk.incident.began, handoff), *card_faults(stop)]
            assert not faults, (walk.stage, faults)
            self.dashboard.action_do("freeze")
        return stops

    def mark_faults(self, stop: Stop, since: int = START, handoff_end: int = 0) -> Iterator[str]:
        judge = Judge(self.wiretap, since - SECOND, self.now)
        judge.handoff_end = handoff_end or self.now
        check = PictureCheck(self.schedule, self)
        return check.mark_faults(list(marks_of(stop.rows)), judge, list(self.world.hosts))


def card_faults(stop: Stop) -> Iterator[str]:
    """Yield each statement of the caption that the cards contradict."""
    for meaning in stop.caption.meanings:
        if not meaning.values or meaning.kind == "request":
            continue
        holders = meaning.targets if meaning.kind in REPAIRS else meaning.nodes
        if any(not set(meaning.values) <= set(stop.cards[name].values) for name in holders):
            yield f"a card lacks the value of {meaning}"
        waiting = stop.cards[meaning.nodes[0]].hints_for
        if meaning.kind == "followed hint" and meaning.targets[0] in waiting:
            yield f"a card still has the hint of {meaning}"
        if meaning.kind == "fallback":
            if meaning.about not in waiting:
                yield f"no card has the hint of {meaning}"
            if meaning.values[0] in stop.cards[meaning.about].values:
                yield f"the absent node already has the value of {meaning}"
