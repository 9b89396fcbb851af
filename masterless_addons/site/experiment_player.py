"""Plays the demo's experiments in the page's picture, one caption at a time.

`tui.dashboard.path` has the script, and its runner makes the moves. The player only controls the
clock: simulated time stands still at each caption, so the caption stays true until the reader
continues. Each caption is kept with its picture, so Back changes nothing in the cluster.
"""

from __future__ import annotations

import dataclasses
from pathlib import Path
from time import monotonic
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from cluster.config import MS, TimeUs
from cluster.experiments.compare.cart_story import CartStory
from masterless_addons.site.arrivals import ArrivalDelay
from masterless_addons.site.content import (
    Card,
    PageButton,
    PageStatus,
    highlight_data,
    main_buttons,
    plain_card,
)
from masterless_addons.site.page_app import PageApp
from masterless_addons.site.step_pictures import cluster_picture, step_figure
from masterless_addons.site.svg import Markup
from tui.dashboard.path.model import Step
from tui.dashboard.path.moves import Move
from tui.dashboard.path.narration import narrate, possible_outcomes, summary_outcome
from tui.dashboard.path.outcomes import Outcome, filled, first_happened
from tui.dashboard.path.progress import Run
from tui.dashboard.path.remarks import position_texts
from tui.dashboard.path.situation import Situation, needed_repairs
from tui.dashboard.selection import open_screen
from tui.draw.cluster_diagram import ClusterDiagram
from tui.draw.panel import first_fitting
from tui.explain.followed import followed_copies
from tui.offers.model import StartExperiment
from tui.scene import Scene
from tui.screens.panels.cluster_picture.summary import NAMED_PARTITIONS_MAX
from tui.sources.simulated import SimSource

COMPARISON_FILE: Final = Path("/app/comparison.msgpack")
"""The results of the last experiment, which the build has simulated."""
SPEED: Final = 2.5
"""Simulated seconds per real second between two captions. A higher speed would sample the traces."""
_REPORTS_US: Final = 500 * MS
"""Time after a result in which the nodes report the messages that led to it."""
_OFFER_CHARACTERS: Final = 44
"""Length of an offer that fits in two lines of a phone's button."""


class StepPage(NamedTuple):
    card: Card
    picture: ClusterDiagram | Markup
    next_label: str


class ExperimentPlayer:
    def __init__(self, app: PageApp, source: SimSource, arrivals: ArrivalDelay) -> None:
        self.is_playing = False
        self._app, self._source, self._arrivals = app, source, arrivals
        self._runner, self._progress = app.experiments, app.experiments.progress
        self._runner.attach_writer(source, may_wipe=True, may_hold=True)
        self._pages: list[StepPage] = []
        self._index = 0
        """The position of the displayed page. It is past the last page while the time runs."""
        self._awaits_onset = False
        self._result_at: TimeUs = 0

    @property
    def _page(self) -> StepPage | None:
        return self._pages[self._index] if self._index < len(self._pages) else None

    @property
    def _run(self) -> Run:
        assert self._progress.run is not None
        return self._progress.run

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
        app = self._app
        if not self.is_playing:
            self._progress.passed.clear()  # The introduction leads to the first experiment.
            carts = msgspec.msgpack.decode(COMPARISON_FILE.read_bytes(), type=tuple[CartStory, ...])
            app.compare.state = replace(app.compare.state, carts=carts)
        app.state.selection = replace(app.state.selection, selected=None)
        app.state.show_notice("")
        self._runner.start(StartExperiment(name, waits_for_key=True), app.displayed_scene())
        self.is_playing, self._source.paused = True, False

    def press_button(self, name: str) -> None:
        """Handle Back and Next. Any other action would contradict the next caption."""
        if self._page is None:
            return
        if name == "previous":
            self._index = max(0, self._index - 1)
        elif name == "continue":
            self._index += 1
            if self._page is None:
                self._continue()

    def _continue(self) -> None:
        self._result_at, self._source.paused = 0, False
        if self._progress.shows_summary:
            self.stop()
        elif self._run.awaits_key:
            self._make_move()
        elif self._run.phase == "finished":
            following = self._progress.next_experiment(self._app.displayed_scene())
            if following is not None:
                self.start(following.name)
            else:
                self._runner.advance()

    def _make_move(self) -> None:
        self._awaits_onset = self._source.paused = self._run.move.onset is not None
        self._runner.advance()

    def stop(self) -> None:
        """End the experiment and its hold, and leave the cluster as it is."""
        if not self.is_playing:
            return
        self._runner.escape("you left it")
        self.is_playing = self._awaits_onset = self._source.paused = False
        self._pages, self._index, self._result_at = [], 0, 0
        self._source.turn(1)
        self._arrivals.reset()
        self._app.state.selection = open_screen(self._app.state.selection, "overview")
        self._app.state.request_repaint()

    # --- the clock -------------------------------------------------------------------------------

    def update(self) -> None:
        """Stop the clock once a step has its result, and add the page once the picture shows it."""
        if not self.is_playing or self._page is not None:
            return
        run, source = self._run, self._source
        source.turn(self._speed(run))
        if run.phase == "ended":  # The runner has shown the reason.
            self.stop()
        elif (
            run.awaits_key and not run.made_moves
        ):  # An experiment's button includes its first move.
            self._make_move()
        elif self._awaits_onset:
            self._show_onset(run)
        elif run.awaits_key or run.phase == "finished":
            self._result_at = self._result_at or source.now
            source.paused = source.now >= self._result_at + _REPORTS_US
            if source.paused:
                self._show_result(run)
        self._app.state.request_repaint()

    def _speed(self, run: Run) -> float:
        is_reading = self._source.now < run.step_began + run.wait.shortest_us
        return 1 if run.wait.caption is not None and is_reading else SPEED

    def _show_onset(self, run: Run) -> None:
        """Add the page of a move's onset as soon as the runner has injected the move's fault."""
        if run.has_performed_move:
            self._awaits_onset, scene, onset = False, self._present_scene(), run.move.onset
            at = self._situation(scene)
            if onset is not None and onset.outcome.has_happened(at):
                card = self._card(onset.outcome, scene, is_onset=True)
                self._arrivals.reset()  # The preparation's write might still be on its way.
                picture = self._cluster(scene)._replace(arrows=())
                self._pages.append(StepPage(card, picture, _next_label(onset.offers, at)))
            else:
                self._source.paused = False

    def _show_result(self, run: Run) -> None:
        scene = self._present_scene()
        cluster = self._cluster(scene)
        if self._arrivals.receivers(followed_copies(scene)):
            return  # The caption must not precede its picture.
        at = self._situation(scene)
        outcome = first_happened(possible_outcomes(run), at)
        if self._progress.shows_summary:
            outcome = summary_outcome(self._progress)
        page = StepPage(
            self._card(outcome, scene), step_figure(scene) or cluster, self._offer(scene)
        )
        self._pages.append(page)

    # --- the page --------------------------------------------------------------------------------

    def status(self, scene: Scene) -> PageStatus:
        page, is_latest = self._page, self._index >= len(self._pages) - 1
        label = "Running…" if page is None else page.next_label if is_latest else "Next"
        main = main_buttons(
            PageButton("previous", "Back", disabled=page is None or not self._index),
            PageButton("continue", label, "primary", disabled=page is None),
            PageButton("skip", "Explore on your own"),
        )
        card = self._waiting_card(scene) if page is None else page.card
        return PageStatus(
            live=True, notice=scene.notice, card=card, groups=(main,), picture="diagram"
        )

    def picture(self, scene: Scene) -> ClusterDiagram | Markup:
        if self._page is not None:
            return self._page.picture
        if self._pages and (self._progress.shows_summary or self._progress.tab == "compare"):
            return self._pages[-1].picture  # The cluster has no part in these steps.
        return self._cluster(self._narrated(scene))

    def _cluster(self, scene: Scene) -> ClusterDiagram:
        return self._arrivals.apply(cluster_picture(scene), followed_copies(scene), monotonic())

    def _present_scene(self) -> Scene:
        """Return the present of the cluster, including the facts that no frame has shown yet."""
        self._app.feed.apply_all_facts()
        return self._narrated(self._app.displayed_scene())

    def _narrated(self, scene: Scene) -> Scene:
        narration = narrate(scene, self._progress.tab, Step(()), self._progress, is_guided=True)
        return replace(scene, narration=narration)

    def _situation(self, scene: Scene) -> Situation:
        return dataclasses.replace(
            self._run.situation(scene.view, scene.now), compare=scene.compare
        )

    def _waiting_card(self, scene: Scene) -> Card:
        run = self._run
        caption = run.wait.caption if run.made_moves and not self._progress.shows_summary else None
        return self._card(caption, scene, is_onset=self._awaits_onset or not run.made_moves)

    def _card(self, outcome: Outcome | None, scene: Scene, *, is_onset: bool = False) -> Card:
        position = self._position(is_onset=is_onset)
        if outcome is None:
            return plain_card(self._run.wait.texts[0], caption=position, story=position)
        texts = (
            outcome.headline,
            outcome.site_events or outcome.events[0],
            outcome.site_rule or outcome.rules[0],
        )
        card = plain_card(*filled(texts, self._situation(scene)), caption=position, story=position)
        return highlight_data(card, followed_copies(scene), term=outcome.term)

    def _position(self, *, is_onset: bool) -> str:
        if self._progress.shows_summary:
            return "Summary"
        run = self._run
        moves = run.experiment.moves
        made = run.made_moves or moves[:1]
        number = _count_pages(made) - (is_onset and made[-1].onset is not None)
        return f"{position_texts(run)[-1]} · step {number} of {_count_pages(moves)}"

    def _offer(self, scene: Scene) -> str:
        """Return the label of the button that leaves the latest result."""
        if self._progress.shows_summary:
            return "Finish"
        if self._run.awaits_key:
            return _next_label(self._run.offers, self._situation(scene))
        following = self._progress.next_experiment(scene)
        return "Next: the summary" if following is None else f"Next experiment: {following.problem}"


def _count_pages(moves: tuple[Move, ...]) -> int:
    return sum((move.key is not None) + (move.onset is not None) for move in moves)


def _next_label(offers: tuple[str, ...], at: Situation) -> str:
    wordings = filled(offers, at)
    return f"Next: {first_fitting(wordings, _OFFER_CHARACTERS) or wordings[-1]}"
