"""Plays the demo's experiments in the page's picture, one caption at a time.

`tui.dashboard.demo` has the script, and its runner makes the moves. Whenever the runner waits, the
player advances the simulation by a fixed step, or shows a caption and waits for the reader. Simulated
time therefore stands still at each caption, and the same buttons always lead to the same step, which
lets a link or a reload return to it. Each caption is kept with its picture, so Back changes nothing
in the cluster.
"""

from __future__ import annotations

import asyncio
import dataclasses
from pathlib import Path
from time import monotonic
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from cluster.config import MS, SECOND, TimeUs
from cluster.experiments.compare.cart_story import CartStory
from cluster.observe.details.key_copies import NO_COPIES, KeyCopies
from cluster.sim.interactive.link_tours import Leg, Tour
from cluster.sim.interactive.session import WatchSession
from masterless.site.content import (
    COLOUR_KEY,
    ButtonGroup,
    Card,
    PageButton,
    PageStatus,
    main_buttons,
    plain_card,
)
from masterless.site.page_app import PageApp
from masterless.site.page_source import STEP_US, PageSource
from masterless.site.pictures.arrivals import ArrivalDelay, with_deliveries
from masterless.site.pictures.step_pictures import cluster_picture, step_figure
from masterless.site.pictures.svg import Markup
from masterless.site.step_cards import (
    SUMMARY,
    VisitorChoices,
    next_label,
    outcome_card,
    position_text,
    with_replaced_choices,
)
from tui.actions.model import StartExperiment
from tui.dashboard.demo.experiments import EXPERIMENTS
from tui.dashboard.demo.model import Step
from tui.dashboard.demo.moves import Experiment
from tui.dashboard.demo.narration import narrate, possible_outcomes, summary_outcome
from tui.dashboard.demo.outcomes import Outcome, first_happened
from tui.dashboard.demo.progress import Run
from tui.dashboard.demo.situation import Situation, needed_repairs
from tui.dashboard.selection import open_screen
from tui.explain.followed import followed_copies
from tui.panels.ring.summary import NAMED_PARTITIONS_MAX
from tui.pictures.cluster.diagram import ClusterDiagram
from tui.scene import Scene
from tui.trace_selection import EMPTY_SELECTION, update_saved_traces

COMPARISON_FILE: Final = Path("/app/comparison.msgpack")
"""The results of the last experiment, which the build has simulated."""
SPEED: Final = 2.5
"""Simulated seconds per real second between two captions."""
TAKE: Final = "take "
"""The prefix of the buttons with which the summary offers a skipped experiment."""
_REPORTS_US: Final = 500 * MS
"""Time after a result in which the nodes report the messages that led to it."""
_CLEANUP_US: Final = 3 * SECOND
"""Longest wait until a node has deleted the copy of a hint that it has delivered."""
_FRAME_S: Final = 0.05
_MISSING_STEP: Final = "The link names a step that doesn't exist, so this is an earlier step."
_LEAVE: Final = ButtonGroup("leave", "Leave", "choices", (PageButton("skip", "Leave"),))


class StepPlace(NamedTuple):
    """What a link needs in order to return to a step."""

    tour: Tour
    at: TimeUs
    action_count: int


class StepPage(NamedTuple):
    card: Card
    picture: ClusterDiagram | Markup
    next_label: str
    place: StepPlace
    skipped: tuple[PageButton, ...] = ()


class ExperimentPlayer:
    def __init__(
        self, app: PageApp, source: PageSource, session: WatchSession, arrivals: ArrivalDelay
    ) -> None:
        self.is_playing = False
        self._app, self._source, self._session, self._arrivals = app, source, session, arrivals
        self._runner, self._progress = app.experiments, app.experiments.progress
        self._runner.attach_writer(source, may_wipe=True, may_hold=True)
        self._finished: set[str] = set()
        self._tour = Tour(0)
        """The way to the latest page."""
        self._goal: Tour | None = None
        """The way to the page that the player is returning to, without showing those before it."""
        self._pages: list[StepPage] = []
        self._index = 0
        """The position of the displayed page. It is past the last page while the time runs."""
        self._choice: asyncio.Future[str] | None = None
        """The button with which the reader leaves the latest page."""
        self._traces, self._copies = EMPTY_SELECTION, NO_COPIES
        """The saved traces, which follow the steps instead of the frames, and the latest page's copies."""
        self._awaits_onset = False
        self._result_at: TimeUs = 0
        self._choices = VisitorChoices()

    @property
    def _page(self) -> StepPage | None:
        is_shown = self._index < len(self._pages) and self._goal is None
        return self._pages[self._index] if is_shown else None

    @property
    def _run(self) -> Run:
        assert self._progress.run is not None
        return self._progress.run

    @property
    def is_returning(self) -> bool:
        return self._goal is not None

    @property
    def place(self) -> StepPlace | None:
        """The place of the displayed page, or of the latest one while the time runs."""
        if not self._pages or self._goal is not None:
            return None
        return (self._page or self._pages[-1]).place

    # --- the visitor's commands ------------------------------------------------------------------

    def can_start(self, name: str, scene: Scene) -> bool:
        """Return whether the cluster is intact, and the picture can show an experiment in it."""
        setup = self._source.setup
        is_usual = (setup.architecture, setup.replicas, setup.faults) == ("masterless", 3, "calm")
        if not (is_usual and 0 < setup.partitions <= NAMED_PARTITIONS_MAX):
            return False
        offered = (self._progress.introduction(scene), *self._progress.experiments(scene))
        return any(each.name == name for each in offered) and not needed_repairs(scene.view)

    def start(self, name: str) -> None:
        app, finished = self._app, self._finished
        self._choices = VisitorChoices(app.keys.followed_key, app.state.selection.selected)
        carts = msgspec.msgpack.decode(COMPARISON_FILE.read_bytes(), type=tuple[CartStory, ...])
        app.compare.state = replace(app.compare.state, carts=carts)
        moves = (move for each in EXPERIMENTS if each.name in finished for move in each.moves)
        self._progress.learned = {move.solves for move in moves if move.solves}
        self._tour = Tour(len(self._session.simulation.done), seen=tuple(sorted(finished)))
        self._traces, self._copies, self.is_playing = EMPTY_SELECTION, NO_COPIES, True
        self._source.begin_lockstep(app.feed.apply_all_facts)
        self._runner.pass_time = self._pass_time
        self._begin_leg(name)

    def return_to(self, tour: Tour) -> None:
        """Play a tour as fast as possible, from the moment at which it began, and show its last page."""
        self._finished, self._goal = set(tour.seen), tour
        self.start(tour.legs[0].experiment)

    def press_button(self, name: str) -> None:
        """Handle Back, Next and the summary's offers. Any other action would contradict the next caption."""
        page, is_latest = self._page, self._index == len(self._pages) - 1
        if page is None:
            return
        if name == "previous":
            self._index = max(0, self._index - 1)
        elif name == "continue" and not is_latest:
            self._index += 1
        elif is_latest and self._choice and name in ("continue", *(b.id for b in page.skipped)):
            self._index += 1
            self._choice.set_result(name)

    def stop(self) -> None:
        """End the experiment and its hold, and leave the cluster as it is."""
        if not self.is_playing:
            return
        self._runner.escape("you left it")
        self.is_playing = self._awaits_onset = False
        self._pages, self._index, self._result_at, self._goal = [], 0, 0, None
        self._runner.pass_time = None
        if self._choice is not None and not self._choice.done():
            self._choice.set_result("")
        self._source.end_lockstep()
        self._arrivals.reset()
        self._app.state.selection = open_screen(self._app.state.selection, "overview")
        self._app.state.request_repaint()

    def update(self) -> None:
        """Leave an experiment that the runner has ended. The runner has shown the reason."""
        if self.is_playing and self._run.phase == "ended":
            self.stop()

    def _begin_leg(self, name: str) -> None:
        self._tour = replace(self._tour, legs=(*self._tour.legs, Leg(name, 0)))
        self._start_experiment(name)

    def _start_experiment(self, name: str) -> None:
        app = self._app
        app.state.selection = replace(app.state.selection, selected=None)
        app.state.show_notice("")
        self._runner.start(StartExperiment(name, waits_for_key=True), self._present_scene())

    # --- the clock -------------------------------------------------------------------------------

    async def _pass_time(self) -> None:
        """Make the next move, show the next page or advance the time, while the runner waits."""
        run = self._run
        if run.awaits_key and not run.made_moves:  # An experiment's button includes its first move.
            self._make_move()
        elif (page := self._due_page(run)) is not None:
            self._result_at = 0
            self._follow(await self._show(page))
        else:
            began = monotonic()
            await self._source.advance()
            view, now = self._app.feed.view, self._source.now
            self._traces = update_saved_traces(self._traces, view, now, "")
            self._app.state.request_repaint()
            await asyncio.sleep(max(0, began + self._real_step_s(run) - monotonic()))

    def _real_step_s(self, run: Run) -> float:
        if self._goal is not None:
            return 0
        is_reading = self._source.now < run.step_began + run.wait.shortest_us
        return STEP_US / SECOND / (1 if run.wait.caption is not None and is_reading else SPEED)

    def _make_move(self) -> None:
        self._awaits_onset = self._run.move.onset is not None
        self._runner.advance()

    async def _show(self, page: StepPage) -> str:
        """Add a page once the picture has its values, and return the button that leaves it."""
        tour = self._tour
        while self._goal is None and self._tour is tour and self._has_delayed_values():  # noqa: ASYNC110
            await asyncio.sleep(_FRAME_S)
        if not self.is_playing or self._tour is not tour:
            return ""
        self._pages.append(page)
        self._tour = page.place.tour
        if button := self._button_towards_goal(page):
            self._index += 1
            return button
        if self._goal is not None and self._goal.legs != self._tour.legs:
            self._app.page.send("warning", text=_MISSING_STEP)
        self._goal, self._choice = None, asyncio.get_running_loop().create_future()
        self._app.state.request_repaint()
        return await self._choice

    def _has_delayed_values(self) -> bool:
        scene = self._present_scene()
        self._cluster(scene)
        return self.is_playing and bool(self._arrivals.receivers(followed_copies(scene)))

    def _button_towards_goal(self, page: StepPage) -> str:
        """Return the button that the link's sender pressed on a page, or "" if the tour ends there."""
        legs = self._tour.legs
        if self._goal is None:
            return ""
        if legs[-1].steps < self._goal.legs[len(legs) - 1].steps:
            return "" if self._progress.shows_summary else "continue"
        following = (TAKE + leg.experiment for leg in self._goal.legs[len(legs) :][:1])
        return next((name for name in following if name in (b.id for b in page.skipped)), "")

    def _follow(self, button: str) -> None:
        if not button:
            return
        if button.startswith(TAKE):
            self._begin_leg(button.removeprefix(TAKE))
        elif self._progress.shows_summary:
            self.stop()
        elif self._run.awaits_key:
            self._make_move()
        elif self._run.phase == "finished":
            following = self._following(self._present_scene())
            if following is not None:
                self._start_experiment(following.name)
            else:
                self._runner.advance()

    def _following(self, scene: Scene) -> Experiment | None:
        """Return the next experiment that the visitor hasn't finished."""
        experiments = self._progress.plan or self._progress.experiments(scene)
        later = experiments[self._run.place[0] :]
        return next((each for each in later if each.name not in self._finished), None)

    # --- the pages -------------------------------------------------------------------------------

    def _due_page(self, run: Run) -> StepPage | None:
        if self._awaits_onset and run.has_performed_move:
            self._awaits_onset = False
            return self._onset_page(run)
        if not (run.awaits_key or run.phase == "finished"):
            return None
        self._result_at = self._result_at or self._source.now
        waited_us = self._source.now - self._result_at
        if waited_us < _REPORTS_US or (waited_us < _CLEANUP_US and self._has_spare_copy()):
            return None
        return self._result_page(run)

    def _has_spare_copy(self) -> bool:
        copies = followed_copies(self._present_scene()).nodes.values()
        return any(
            copy.values and not (copy.is_replica or copy.hints_for or copy.last_known)
            for copy in copies
        )

    def _onset_page(self, run: Run) -> StepPage | None:
        """Return the page of the moment at which the runner has injected a move's fault."""
        scene, onset = self._present_scene(), run.move.onset
        at = self._situation(scene)
        if onset is None or not onset.outcome.has_happened(at):
            return None
        self._arrivals.reset()  # The preparation's write might still be on its way.
        self._copies = followed_copies(scene)
        return StepPage(
            self._card(onset.outcome, scene, is_onset=True),
            cluster_picture(scene)._replace(arrows=()),
            next_label(onset.offers, at),
            self._next_place(),
        )

    def _result_page(self, run: Run) -> StepPage:
        scene, is_summary = self._present_scene(), self._progress.shows_summary
        if run.phase == "finished":
            self._finished.add(run.experiment.name)
        outcome = first_happened(possible_outcomes(run), self._situation(scene))
        before, self._copies = self._copies, followed_copies(scene)
        return StepPage(
            self._card(summary_outcome(self._progress) if is_summary else outcome, scene),
            step_figure(scene) or self._cluster_since(before, scene),
            self._offer(scene),
            self._next_place(),
            self._skipped(scene) if is_summary else (),
        )

    def _cluster_since(self, before: KeyCopies, scene: Scene) -> ClusterDiagram:
        return with_deliveries(cluster_picture(scene), before, followed_copies(scene))

    def _next_place(self) -> StepPlace:
        *earlier, leg = self._tour.legs
        tour = replace(self._tour, legs=(*earlier, leg._replace(steps=leg.steps + 1)))
        return StepPlace(tour, self._source.now, len(self._session.simulation.done))

    def _skipped(self, scene: Scene) -> tuple[PageButton, ...]:
        return tuple(
            PageButton(TAKE + each.name, f"You skipped experiment {number}: {each.problem}")
            for number, each in enumerate(self._progress.experiments(scene), start=1)
            if each.name not in self._finished
        )

    def _offer(self, scene: Scene) -> str:
        """Return the label of the button that leaves the latest result."""
        if self._progress.shows_summary:
            return "Finish"
        if self._run.awaits_key:
            return next_label(self._run.offers, self._situation(scene))
        following = self._following(scene)
        return "Next: the summary" if following is None else f"Next experiment: {following.problem}"

    def _card(self, outcome: Outcome | None, scene: Scene, *, is_onset: bool = False) -> Card:
        is_summary = self._progress.shows_summary
        position = SUMMARY if is_summary else position_text(self._run, is_onset=is_onset)
        if outcome is None:
            return plain_card(self._run.wait.texts[0], caption=position, story=position)
        at = self._situation(scene)
        card = outcome_card(outcome, at, followed_copies(scene), position)
        return card if self._pages else with_replaced_choices(card, self._choices, at)

    # --- the display -----------------------------------------------------------------------------

    def status(self, scene: Scene) -> PageStatus:
        page, is_latest = self._page, self._index >= len(self._pages) - 1
        label = "Running…" if page is None else page.next_label if is_latest else "Next"
        skipped = page.skipped if page is not None and is_latest else ()
        groups = [
            _LEAVE,
            main_buttons(
                PageButton("previous", "Back", disabled=page is None or not self._index),
                # On a phone, a list below the summary's text would begin behind the dock.
                *(replace(each, label="Take a skipped experiment") for each in skipped[:1]),
                PageButton("continue", label, "primary", disabled=page is None),
            ),
        ]
        if len(skipped) > 1:
            groups.append(ButtonGroup("skipped", "Skipped experiments", "choices", skipped))
        card = self._waiting_card(scene) if page is None else page.card
        is_figure = page is not None and isinstance(page.picture, Markup)
        return PageStatus(
            live=True,
            notice=scene.notice,
            card=card,
            groups=tuple(groups),
            picture="diagram",
            instructions="" if is_figure else COLOUR_KEY,
        )

    def _waiting_card(self, scene: Scene) -> Card:
        run = self._run
        caption = run.wait.caption if run.made_moves and not self._progress.shows_summary else None
        return self._card(caption, scene, is_onset=self._awaits_onset or not run.made_moves)

    def picture(self, scene: Scene) -> ClusterDiagram | Markup:
        if self._page is not None:
            return self._page.picture
        # The cluster has no part in the last steps.
        is_still = self._progress.shows_summary or self._progress.tab == "compare"
        if self._pages and (is_still or self._goal is not None):
            return self._pages[-1].picture
        return self._cluster(self._narrated(scene))

    def _cluster(self, scene: Scene) -> ClusterDiagram:
        return self._arrivals.apply(cluster_picture(scene), followed_copies(scene), monotonic())

    def _present_scene(self) -> Scene:
        """Return the present of the cluster, including the facts that no frame has shown yet."""
        self._app.feed.apply_all_facts()
        return self._narrated(self._app.displayed_scene())

    def _narrated(self, scene: Scene) -> Scene:
        scene = replace(scene, trace_selection=self._traces)
        narration = narrate(scene, self._progress.tab, Step(()), self._progress, is_guided=True)
        return replace(scene, narration=narration)

    def _situation(self, scene: Scene) -> Situation:
        return dataclasses.replace(
            self._run.situation(scene.view, scene.now), compare=scene.compare
        )
