"""A running talk, which coordinates the director, the claims and a backend on one event loop.

A `RunningTalk` owns the tasks that prepare clusters and perform actions, the cluster view, and the
outcome of each slide. The stage calls `tick` about 30 times per second, and `step_forward`,
`step_backward`, `restart_slide` and `go_to_slide` for key presses.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable, Coroutine, Iterator, Sequence
from functools import partial
from typing import Any, Final, Literal, Protocol, TypeVar, runtime_checkable

from msgspec import Struct

from cluster.config import MS, TimeUs
from cluster.experiments.pairs.model import ExperimentRecord
from cluster.facts.envelope import Fact
from cluster.lab.lab_facts import LabError
from cluster.observe.fold.fold import fold
from cluster.observe.view.model import ClusterView
from talk.deck.model import (
    Act,
    ClusterSpec,
    Deck,
    Freeze,
    Predicate,
    Sleep,
    Slide,
    Wait,
    diagrams_of,
    is_in_main_sequence,
    slide_actions,
)
from talk.deck.vocabulary import BEAM, BEAM_STARTING_ACTS
from talk.pictures.beam import STARTING, BeamStatus
from talk.pictures.slide import CLUSTER_INDEPENDENT, DiagramData, data_source_label, shows_recording
from talk.slideshow.backends.backend import (
    SUSPENSION_MIN_US,
    ProcessBackend,
    SeekableBackend,
    TalkBackend,
    TalkBackendError,
)
from talk.slideshow.beam.cluster import BeamError
from talk.slideshow.beam.processes import BeamAdapterLoader
from talk.slideshow.beam.slides import BeamSlideController, uses_beam_nodes
from talk.slideshow.claims import ClaimEvaluator, ClaimResult
from talk.slideshow.director import (
    CueProgress,
    DeckRunner,
    FirstActionDone,
    PerformAction,
    PrepareCluster,
    SlideEntered,
    SlideshowCommand,
    SwitchToRecording,
    TimeAndState,
)
from talk.slideshow.freezing import Freezer
from talk.slideshow.layout.scene import SlideScene
from talk.slideshow.seeking import StepSeeker
from tui.scene import Scene

COUNT: Final = re.compile(r"(?<![a-z])\d[\d,.]*")
NO_RECORDING: Final = "there is no recording of this talk; create one with --rehearse"
ONLY_RECORDING: Final = "this talk is playing from a recording, so there is no cluster to switch to"
PROGRESS_MESSAGES_MAX: Final = 200
"""Maximum number of progress messages to keep for one action."""
LOOK_US: Final = 250 * MS
"""Interval of cluster time at which a large batch of facts is evaluated, in microseconds. A
simulated action can span seconds, and a claim might break at any point in between.
"""
SKIP_STEP_US: Final = 100 * MS
"""Interval at which a skipped part of a recording is searched for a condition, in microseconds."""
STRETCH_STEP: Final = 0.1
"""Minimum change in the slowdown factor that is reported to listeners."""
OFF_CLUSTER_ACTIONS: Final = frozenset({"play", BEAM})
"""Actions that don't affect the talk's cluster."""
CANCELLABLE_ACTIONS: Final = frozenset({"put", "audit"})
"""Long-running actions that are safe to cancel."""
OFF_SCRIPT: Final = "you changed the cluster: checks stopped"
REPLACED: Final = "new nodes, because of your changes on an earlier slide"
SEEKING: Final = "skipping to the result of this step"
_ResultT = TypeVar("_ResultT")


def has_python_cluster(deck: Deck, slide: Slide) -> bool:
    """Return whether a slide is about the talk's cluster. Other slides only keep it running."""
    if deck.cluster_spec(slide.number - 1) is None:
        return False
    uses = [diagram.kind not in CLUSTER_INDEPENDENT for diagram in diagrams_of(slide)]
    uses += [action.verb not in OFF_CLUSTER_ACTIONS for action in slide_actions(slide)]
    return any(uses) if uses else slide.need is not None


class TalkListener(Protocol):
    """A receiver of a performance's events, such as the rehearsal recorder."""

    def renewed(self, now: TimeUs, label: str) -> None:
        """Handle the start of a new cluster, which invalidates all earlier facts."""
        ...

    def folded(self, facts: Sequence[Fact], now: TimeUs) -> None: ...

    def marked(self, label: str, now: TimeUs) -> None:
        """Handle a label that marks a moment in the talk, such as the start of a slide or an
        action.

        Examples are "slide 4", "slide 4 step 1", "act kill n4", "did kill n4", "cue die" and
        "stretch 1.5".
        """
        ...

    def played(self, record: ExperimentRecord) -> None: ...

    def left(self, outcome: SlideOutcome) -> None: ...


@runtime_checkable
class DeckAwareBackend(Protocol):
    """A backend that looks up slides by number, and must therefore be updated whenever the deck
    changes.
    """

    def use_deck(self, deck: Deck) -> None: ...


class SlideOutcome(Struct, frozen=True):
    """The outcome of one visit to a slide."""

    slide_index: int
    results: tuple[ClaimResult, ...]
    runs: tuple[CueProgress, ...]
    entered: int
    left: int


ForwardMove = Literal["next step", "next picture", "live slide", "run again", "open next", "none"]
"""What the next key press does while an earlier picture is displayed."""


class PastSlide(Struct, frozen=True):
    """An earlier slide or step that is displayed while the live slide keeps running."""

    director: DeckRunner
    scene: SlideScene
    forward_move: ForwardMove


class _BeamPicture(Struct, frozen=True):
    """The state of the BEAM nodes that a slide displays."""

    status: BeamStatus
    view: ClusterView
    now: TimeUs
    footer_note: str


def _create_beam_controller(
    deck: Deck, backend: TalkBackend, load_adapter: BeamAdapterLoader | None, *, unattended: bool
) -> BeamSlideController:
    # A check in virtual time can't use real BEAM nodes, which need wall-clock time.
    live = backend.runs_clusters and not (unattended and backend.simulated)
    return BeamSlideController(
        deck,
        load_adapter=load_adapter if live else None,
        real_time=live or not unattended,
        has_dashboards=not unattended,
    )


class RunningTalk:
    """One run of a deck, with its backend, cluster view and claim results.

    Without `load_beam_adapter`, the slides with BEAM nodes replay a recorded run.
    """

    has_more_text = False
    """Whether the displayed slide has a further page of text. The stage sets it for its screen."""

    def __init__(
        self,
        deck: Deck,
        backend: TalkBackend,
        *,
        unattended: bool = False,
        load_beam_adapter: BeamAdapterLoader | None = None,
    ) -> None:
        self.deck = deck
        self.backend = backend
        self.director = DeckRunner(deck, unattended=unattended)
        self.director.every = not backend.runs_clusters
        self.past_slide: PastSlide | None = None
        self.view = ClusterView()
        self.slide_claims: ClaimEvaluator | None = None
        self.shown: list[SlideOutcome] = []
        """The outcomes of all finished slide visits, oldest first."""
        self.progress_messages: list[str] = []
        """Progress messages of the running action, such as the steps of an experiment."""
        self.played: dict[str, ExperimentRecord] = {}
        """The results of the experiments that have run, by name."""
        self.fallback = ""
        """The reason to switch to the recording, or an empty string."""
        self.new_facts: list[Fact] = []
        """The facts that the last tick applied to the view."""
        self.renewed = 0
        """Number of times that a new cluster was started."""
        self.listeners: list[TalkListener] = []
        self.on_new_cluster: Callable[[], None] = lambda: None
        """Called when `view` starts again. Unlike the listeners, it is called for a recording too."""
        self.on_facts: Callable[[Sequence[Fact]], None] = lambda _facts: None
        """Called with each batch of facts that has been folded into `view`."""
        self.cover: Literal["", "dashboard", "questions"] = ""
        """The screen that the stage displays instead of the slide, if any."""
        self.recording: SeekableBackend | None = None
        """The fallback recording, if there is one."""
        self.beam = _create_beam_controller(deck, backend, load_beam_adapter, unattended=unattended)
        """The BEAM nodes that run alongside the cluster."""
        self._beam_before_change: _BeamPicture | None = None
        self._seeker = StepSeeker(self.director, self.beam)
        self._cluster: TalkBackend | None = None
        """The live or simulated backend, which is set aside while the recording plays."""
        self._tasks: set[asyncio.Task[None]] = set()
        self._action_tasks: dict[asyncio.Task[None], str] = {}
        """The verb of each running task that acts on the cluster."""
        self._manual_tasks: set[asyncio.Task[Any]] = set()
        """The user's own faults and requests that are in progress."""
        self._prepare_lock = asyncio.Lock()
        self._pending_prepare: PrepareCluster | None = None
        self._freezer = Freezer(self.director)
        self._evaluated_at = 0
        self._ticked_at = 0
        """Time of the latest tick on a real cluster, or 0."""
        self._must_restart = False
        """Whether a suspension has spoiled the slide's unfinished measurement."""
        self._closed = False
        self._stretch = 1.0
        """The slowdown factor that was last reported to listeners."""

    @property
    def displayed_director(self) -> DeckRunner:
        """The director of the slide that the audience sees."""
        return self.director if self.past_slide is None else self.past_slide.director

    @property
    def leads_to_questions(self) -> bool:
        """Whether the talk is at its end, and the next key press lists the prepared questions."""
        past, director = self.past_slide, self.displayed_director
        is_finished = director.is_finished if past is None else past.forward_move == "none"
        is_last = is_in_main_sequence(director.slide) and director.next_slide is None
        return is_finished and is_last and any(slide.question for slide in self.deck.slides)

    @property
    def space_action(self) -> str:
        """What the next key press does, unless it leads to the script's next step or slide."""
        if self.cover:
            return "return to the slide" if self.cover == "dashboard" else "answer the question"
        if self.turns_page_on_key:
            return "show the rest of the text"
        if self.leads_to_questions:
            return "list the prepared questions"
        if self.can_seek:
            return "finish this step"
        return "run this slide from its beginning" if self.restarts_on_key else ""

    @property
    def turns_page_on_key(self) -> bool:
        """Whether the next key press shows the next page of the slide's text."""
        return self.has_more_text and not self.restarts_on_key

    @property
    def restarts_on_key(self) -> bool:
        """Whether the next key press restarts the displayed slide."""
        past = self.past_slide
        return past.forward_move == "run again" if past else self.director.restarts_on_key

    @property
    def can_seek(self) -> bool:
        """Whether the next key press finishes the running step."""
        return self.past_slide is None and self._seeker.can_seek(self.backend)

    @property
    def is_seeking(self) -> bool:
        return self._seeker.is_seeking(self.backend)

    @property
    def wait_notice(self) -> str:
        """The footer's response to a key press during a step, or to an overdue step."""
        return SEEKING if self.is_seeking else self.director.wait_notice(self.backend.now)

    @property
    def has_only_beam_nodes(self) -> bool:
        """Whether the running slide uses the BEAM nodes, and not the Python cluster."""
        slide = self.director.slide
        return uses_beam_nodes(slide) and not has_python_cluster(self.deck, slide)

    @property
    def recording_warning(self) -> str:
        """The warning that the running slide's demonstration is a recording, or an empty string."""
        slide = self.director.slide
        reasons: list[str] = []
        if has_python_cluster(self.deck, slide):
            reasons.append(
                "" if self.backend.runs_clusters else "The Python model plays a rehearsal."
            )
        if uses_beam_nodes(slide):
            reasons.append(self.beam.cluster_of(slide.number - 1).replay_reason)
        if not any(reasons):
            return ""
        heading = "RECORDED, not live." if all(reasons) else "PARTLY RECORDED."
        return " ".join([heading, *filter(None, reasons)])

    # --- leaving the script ----------------------------------------------------------------------

    async def change_cluster(
        self, change: Callable[[], Coroutine[None, None, _ResultT]]
    ) -> _ResultT:
        """Run a fault or a request of the user, and keep the slide's picture and claims as they are.

        If the cluster rejects the change with a `LabError`, the script continues. Cancelling the
        caller doesn't interrupt the change.
        """
        director, visit = self.director, self.director.visit
        self._freezer.moment = self.displayed_view_and_time
        self._beam_before_change = self._beam_picture()
        director.manual_changes += 1

        def on_done(task: asyncio.Task[_ResultT]) -> None:
            self._manual_tasks.discard(task)
            is_rejected = not task.cancelled() and isinstance(task.exception(), LabError)
            if is_rejected and director.visit == visit:
                director.manual_changes -= 1

        task = asyncio.create_task(change(), name="manual change")
        self._manual_tasks.add(task)
        task.add_done_callback(on_done)
        await asyncio.wait([task])
        return task.result()

    async def _wait_for_manual_changes(self) -> None:
        while self._manual_tasks:
            await asyncio.wait(list(self._manual_tasks))

    @property
    def off_script_notice(self) -> str:
        """The reason why the slide stands still, or an empty string."""
        director = self.director
        reason, alternative = OFF_SCRIPT, ""
        if director.crashed_node:
            reason = f"{director.crashed_node} exited unexpectedly"
            alternative = ", R plays the recording" if self.recording is not None else ""
        if director.restarts_on_key:
            return f"{reason}; Space restarts{alternative}"
        if director.is_off_script and not director.slide.is_playground:
            return f"{reason}; Space continues"
        return ""

    @property
    def replacement_notice(self) -> str:
        """The warning that the slide measures new nodes, although it was written to continue with
        those of an earlier slide. It is empty otherwise.
        """
        director = self.director
        if self.beam.has_replaced_nodes and not director.preparing:
            return REPLACED
        is_replaced = director.has_replaced_cluster and self.backend.runs_clusters
        return REPLACED if is_replaced and has_python_cluster(self.deck, director.slide) else ""

    # --- key presses -----------------------------------------------------------------------------

    def go_to_slide(self, slide_index: int, *, is_revisit: bool = False) -> None:
        self._handle_key(
            lambda moment: self.director.go_to_slide(slide_index, moment, is_revisit=is_revisit)
        )

    def step_forward(self) -> None:
        """Advance the talk, as the space bar does."""
        self._handle_key(self.director.step_forward)

    def try_next_action_on_node(self, node_number: int) -> bool:
        """Advance the talk, and apply the next scripted action to the node with this number.

        This lets the audience choose a node. Return False if the next step doesn't act on a node.
        """
        director = self.director
        target, node = self.displayed_director.next_action_node, f"n{node_number}"
        if not target:
            return False
        if director.need is not None and not 1 <= node_number <= director.need.nodes:
            director.notice = f"this cluster has no node {node}; D opens the dashboard"
            return True
        if node != target and self.backend.runs_clusters:
            director.set_target_node(node)
            if self.slide_claims is not None:
                self.slide_claims.replace_node_names({target: node, node: target})
        self.step_forward()
        if node != target and not self.backend.runs_clusters:
            director.notice = f"the recording always uses {target}"
        return True

    def step_backward(self) -> None:
        self._handle_key(self.director.step_backward)

    def restart_slide(self, slide_index: int | None = None) -> None:
        """Restart a slide, by default the current one, on a new cluster."""
        self.beam.is_restarting = True
        self._handle_key(lambda moment: self.director.restart_slide(moment, slide_index))

    def restart_on_cluster(self, spec: ClusterSpec) -> None:
        """Restart the current slide, which is a playground, on a cluster that the user has chosen."""
        self._handle_key(lambda moment: self.director.restart_on_cluster(moment, spec))

    def replace_deck(self, deck: Deck, slide_index: int) -> None:
        """Switch to an edited deck, and continue on the slide at index `slide_index`."""
        self.deck = deck
        self.beam.use_deck(deck, slide_index)
        for backend in (self.backend, self.recording):
            if isinstance(backend, DeckAwareBackend):
                backend.use_deck(deck)
        self._handle_key(lambda moment: self.director.replace_deck(deck, slide_index, moment))

    def try_toggle_replay(self) -> bool:
        """Switch between the cluster and the recording.

        The recording continues from the same point in the slide, whereas the cluster restarts the
        slide. If switching isn't possible, set the director's notice and return False. A live slide
        with only BEAM nodes restarts, because the recording has none of its steps.
        """
        if self.backend.runs_clusters:
            if self.has_only_beam_nodes:
                self.restart_slide()
                return True
            if self.recording is None:
                self.director.notice = NO_RECORDING
                return False
            try:
                self._switch_to_recording(self.recording)
            except TalkBackendError as error:
                self.director.notice = str(error)
                return False
            return True
        if self._cluster is None:
            self.director.notice = ONLY_RECORDING
            return False
        self.backend, self._cluster = self._cluster, None
        self.director.every, self.director.need = False, None
        self.director.preparing = False
        self.restart_slide()
        return True

    def _switch_to_recording(self, recorded: SeekableBackend) -> None:
        """Switch from the live cluster to the recording in the middle of a slide.

        Playback skips the steps that the live cluster has already finished. The slide's claims
        are checked again against the recording, so that they match the diagram.
        """
        director = self.director
        recorded.seek(director.slide.number)
        self.backend, self._cluster = recorded, self.backend
        self._pending_prepare = None
        director.every = True
        self.fallback = ""
        has_chosen_node = tuple(run.cue for run in director.runs) != director.slide.cues
        if has_chosen_node or any(act.verb == BEAM for act in slide_actions(director.slide)):
            self.restart_slide()  # The recording has neither that node nor the BEAM nodes' steps.
            return
        self.view = recorded.beginning()
        self.on_new_cluster()
        self._freezer.moment, director.manual_changes, director.crashed_node = None, 0, None
        self._evaluated_at = recorded.now
        claims = self.slide_claims = ClaimEvaluator(director.slide, self.view, recorded.now)
        self._closed = False
        for record in self.played.values():
            claims.add_experiment_record(record)
        for run in sorted(director.runs, key=lambda run: run.began):
            self._skip_finished_steps(recorded, run, claims)
            if run.state != "pending" and not any(isinstance(s, Act) for s in run.cue.steps):
                claims.on_first_action_done(run.cue.alias, self.view, recorded.now)
        for number in director.on_backend_switched(recorded.now):
            step = director.runs[number].step
            if isinstance(step, Act):
                self._execute([PerformAction(number, step)])

    def _skip_finished_steps(
        self, recorded: SeekableBackend, run: CueProgress, claims: ClaimEvaluator
    ) -> None:
        """Bring the recording to a cue's current step, including the effects that it waited for."""

        def skip_until(predicate: Predicate | None) -> None:
            while recorded.awaited_action is None:
                if predicate and claims.is_condition_met(predicate, self.view, recorded.now):
                    return
                recorded.skip_time(SKIP_STEP_US)
                self._apply_new_facts()

        for index, step in enumerate(run.cue.steps[: run.at]):
            if isinstance(step, Wait):
                skip_until(step.predicate)
            elif isinstance(step, Sleep):
                recorded.skip_time(step.us)
                self._apply_new_facts()
            elif isinstance(step, Freeze):
                self._freezer.moment = self.displayed_view_and_time if step.on else None
            elif isinstance(step, Act):
                is_first = CueProgress(run.cue, at=index).at_first_action
                if is_first:
                    skip_until(None)
                    claims.on_cue_started(run.cue.alias, self.view, recorded.now)
                recorded.skip(step)
                self._apply_new_facts()
                if is_first:
                    claims.on_first_action_done(run.cue.alias, self.view, recorded.now)

    def _handle_key(self, key_handler: Callable[[TimeAndState], list[SlideshowCommand]]) -> None:
        director = self.director
        place, runs = director.place, tuple(director.runs)
        visit, step = director.visit, director.step
        was_off_script, was_changed = director.is_off_script, director.manual_changes > 0
        orders = key_handler(self._time_and_state())
        if director.visit != visit:
            self._record_slide_outcome(place, runs, is_off_script=was_off_script)
            if was_changed:
                self.beam.discard_changed_nodes()
        elif director.step != step:
            self._emit_timeline_marker(f"slide {director.slide.number} step {director.step}")
        self._execute(orders)

    # --- time ------------------------------------------------------------------------------------

    @property
    def is_busy(self) -> bool:
        """Whether a cluster is being prepared or an action is running."""
        return bool(self._tasks)

    @property
    def preparation_message(self) -> str:
        """The progress of the cluster's preparation, or an empty string if none is running."""
        if not self.director.preparing:
            return ""
        return self.progress_messages[-1] if self.progress_messages else "preparing the cluster"

    @property
    def claim_results(self) -> tuple[ClaimResult, ...]:
        """The current evaluation of each claim on the slide."""
        return tuple(self.slide_claims.judgements) if self.slide_claims is not None else ()

    @property
    def displayed_view_and_time(self) -> tuple[ClusterView, int]:
        """The cluster view and the time that diagrams show. After a `freeze` step, both keep the
        values that they had at that step.
        """
        return self._freezer.moment or (self.view, self.backend.now)

    def tick(self) -> None:
        """Process new cluster events, check the slide's claims, and advance the slide's scripts."""
        self._evaluate_frame()
        for _ in self._seeker.skip_frames(self.backend):
            self._evaluate_frame()

    def _evaluate_frame(self) -> None:
        self._notice_suspension()
        if self._must_restart:
            self._must_restart = False
            self.restart_slide()
        self.new_facts = []
        before, now = self._evaluated_at, self.backend.now
        if not self.director.preparing:
            now = self._apply_new_facts()
            self._report_slowdown()
        self._poll_erlang_nodes(now - before)
        self._evaluated_at = now
        self._notice_crash()
        if self.director.is_off_script:
            return
        self._execute(self.director.tick(self._time_and_state()))
        if self.slide_claims is not None:
            self.slide_claims.evaluate_while_waiting(
                self.director.awaited_key_name, *self.displayed_view_and_time, self.backend.stretch
            )
        runs = self.director.runs
        if (
            self.slide_claims is not None
            and runs
            and all(r.has_ended or r.has_only_display_steps_left for r in runs)
            and not self._closed
        ):
            self.slide_claims.evaluate_end_claims(self.view, now, is_final=False)
            self._closed = not self.slide_claims.has_undecided_end_claims

    def _notice_crash(self) -> None:
        """Stop a slide that has lost a node. An unattended run continues, so that its checks fail."""
        director, backend = self.director, self.backend
        if director.alone or director.preparing or director.is_off_script:
            return
        node = backend.crashed_node() if isinstance(backend, ProcessBackend) else None
        if node and has_python_cluster(self.deck, director.slide):
            self._execute(director.on_node_crashed(node))

    def _notice_suspension(self) -> None:
        """Detect that the talk was suspended, for example by Ctrl-Z or by closing the laptop.

        Only the clock of a real cluster keeps running meanwhile. An unattended run doesn't tick
        during actions, so it can't tell.
        """
        backend, before = self.backend, self._ticked_at
        is_real = backend.runs_clusters and not backend.simulated and not self.director.alone
        self._ticked_at = backend.now if is_real else 0
        suspended_us = self._ticked_at - before
        if before and suspended_us >= SUSPENSION_MIN_US:
            self.director.on_resumed(suspended_us)
            if self.slide_claims is not None:
                self.slide_claims.on_resumed(self._ticked_at)
            is_spoiled = self.beam.on_resumed(suspended_us, self.director.slide)
            self._must_restart = is_spoiled and not all(run.has_ended for run in self.director.runs)

    def _apply_new_facts(self) -> TimeUs:
        """Apply new events to the cluster state, and check the slide's claims. Return the backend's
        current time.
        """
        self._notice_suspension()  # An action can finish before the first tick after a suspension.
        self.new_facts = self.backend.take()
        now = self.backend.now
        for facts, at in self._timestamped_batches(self.new_facts, now):
            before = self.view
            self._apply_facts(facts)
            if self.slide_claims is not None and not self.director.is_off_script:
                self.slide_claims.evaluate_facts(facts, self.view, at, self.backend.stretch)
                is_met = self.slide_claims.is_condition_met
                self._freezer.observe(before, facts, (self.view, at), is_met)
        self._notify_listeners(self.new_facts, now)
        self._evaluated_at = now
        return now

    def _poll_erlang_nodes(self, elapsed_us: int) -> None:
        """Collect facts from the BEAM nodes, after advancing their virtual clock by `elapsed_us`."""
        beam = self.beam.cluster
        beam.stretch = self.backend.stretch
        beam.advance_clock(max(0, elapsed_us))
        facts = beam.take_new_facts()
        if self.slide_claims is not None and not self.director.is_off_script:
            starting = beam.status.state in STARTING
            # Until the nodes have been reset, their view belongs to an earlier slide.
            view = ClusterView() if self.beam.is_preparing else beam.view
            self.slide_claims.observe_erlang_facts(facts, view, beam.now, nodes_starting=starting)

    def _timestamped_batches(self, facts: list[Fact], now: int) -> Iterator[tuple[list[Fact], int]]:
        """Split cluster events into batches that each cover about `LOOK_US` microseconds.

        Yield each batch with the time at which to evaluate it. For the last batch, that time is
        `now`.
        """
        at, batch_start = self._evaluated_at, self._evaluated_at
        batch: list[Fact] = []
        if not batch_start or now - batch_start <= 2 * LOOK_US:
            yield facts, now
            return
        for fact in facts:
            at = max(at, min(fact.at, now))
            if at - batch_start >= LOOK_US and batch:
                yield batch, at
                batch, batch_start = [], at
            batch.append(fact)
        yield batch, now

    def _apply_facts(self, facts: list[Fact]) -> None:
        if facts:
            self.view = fold(self.view, facts)
            self.on_facts(facts)

    def _notify_listeners(self, facts: Sequence[Fact], now: int) -> None:
        for listener in self.listeners if self.backend.runs_clusters else ():
            listener.folded(facts, now)

    def _report_slowdown(self) -> None:
        stretch = self.backend.stretch
        if abs(stretch - self._stretch) >= STRETCH_STEP:
            self._stretch = stretch
            self._emit_timeline_marker(f"stretch {stretch:.2f}")

    def _emit_timeline_marker(self, label: str) -> None:
        for listener in self.listeners if self.backend.runs_clusters else ():
            listener.marked(label, self.backend.now)

    def _time_and_state(self) -> TimeAndState:
        backend = self.backend
        return TimeAndState(backend.now, self._is_met, backend.stretch, backend.awaited_action)

    def _is_met(self, predicate: Predicate) -> bool | None:
        if self.slide_claims is None or self.director.preparing:
            return None
        return self.slide_claims.is_condition_met(predicate, self.view, self.backend.now)

    # --- director commands -----------------------------------------------------------------------

    def _execute(self, commands: list[SlideshowCommand]) -> None:
        self._freezer.update((self.view, self.backend.now))
        for order in commands:
            match order:
                case PrepareCluster():
                    self._pending_prepare = order
                    self._start_task(self._prepare_cluster(order))
                case PerformAction(run=run, act=act):
                    self._emit_timeline_marker(f"act {act.command_text}")
                    cue = self.director.runs[run]
                    if self.slide_claims is not None and cue.at_first_action:
                        self.slide_claims.on_cue_started(cue.cue.alias, self.view, self.backend.now)
                    task = self._start_task(self._run_action(self.director.visit, run, act))
                    if act.verb not in OFF_CLUSTER_ACTIONS:
                        self._action_tasks[task] = act.verb
                case SlideEntered():
                    self._poll_erlang_nodes(0)  # Pending BEAM facts belong to the previous slide.
                    self.beam.enter_slide(self.director.place)
                    claims = ClaimEvaluator(self.director.slide, self.view, self.backend.now)
                    claims.start_measuring_erlang(self.beam.cluster.view, self.beam.cluster.now)
                    self.slide_claims = claims
                    self._closed = False
                    self._evaluated_at = self.backend.now
                    self._emit_timeline_marker(f"slide {self.director.slide.number}")
                case FirstActionDone(alias=alias):
                    if self.slide_claims is not None:
                        self.slide_claims.on_first_action_done(alias, self.view, self.backend.now)
                    if alias:
                        self._emit_timeline_marker(f"cue {alias}")
                case SwitchToRecording(reason=reason):
                    self.fallback = reason
                    can_switch = self.recording is not None and self.backend.runs_clusters
                    if can_switch and self.try_toggle_replay():
                        return  # The remaining commands are reissued on the recording.

    async def _prepare_cluster(self, command: PrepareCluster) -> None:
        """Prepare the cluster for a slide, after waiting for running actions to end.

        Only one preparation runs at a time. A request is skipped if a newer request has replaced
        it.
        """
        async with self._prepare_lock:
            if self._pending_prepare is not command:
                return
            backend = self.backend
            if backend.runs_clusters:
                await self._wait_for_actions()
            self.progress_messages = []
            error_text = ""
            try:
                is_new = await backend.prepare(
                    command.need,
                    fresh=command.fresh,
                    progress=self._append_progress,
                    slide=command.slide,
                )
                if is_new and backend is self.backend:
                    self.view = backend.beginning()
                    self.on_new_cluster()
                    self.renewed += 1
                    for listener in self.listeners:
                        listener.renewed(backend.now, backend.label())
            except TalkBackendError as error:
                error_text = str(error)
            except Exception as error:  # No error may stop the talk.
                error_text = f"{type(error).__name__}: {error}"
            if backend is not self.backend:
                return  # The talk has switched to the recording.
            facts = backend.take()
            self._apply_facts(facts)
            self._notify_listeners(facts, backend.now)
        if self._pending_prepare is command:
            self._pending_prepare = None
            self._execute(self.director.on_cluster_prepared(self._time_and_state(), error_text))

    async def _wait_for_actions(self) -> None:
        """Wait until no action is running on the cluster. Long-running actions that are safe to
        interrupt are cancelled first.
        """
        for task, verb in list(self._action_tasks.items()):
            if verb in CANCELLABLE_ACTIONS:
                task.cancel()
        if self._action_tasks:
            await asyncio.wait(list(self._action_tasks))
        await self._wait_for_manual_changes()

    async def _run_action(self, visit_id: int, cue_index: int, action: Act) -> None:
        self.progress_messages = []
        done, message = True, ""
        try:
            if action.verb == BEAM:
                await self.beam.run_command(action.args)
                self._poll_erlang_nodes(0)
                message = f"performed on the BEAM nodes: {action.command_text}"
            else:
                progress = partial(self._on_action_progress, visit_id)
                result = await self.backend.perform(action, progress)
                message = result.message
                if result.pair_record is not None:
                    self._on_experiment_result(result.pair_record, visit_id)
        except (TalkBackendError, BeamError) as error:
            done, message = False, str(error)
        except Exception as error:  # No error may stop the talk.
            done, message = False, f"{type(error).__name__}: {error}"
        await self._wait_for_manual_changes()  # The cluster might still reject them.
        if self.director.visit == visit_id and not self.director.is_off_script:
            self._emit_timeline_marker(f"did {action.command_text}")
            self._apply_new_facts()  # Apply the action's effects before the cue's next step runs.
            self._execute(
                self.director.on_action_result(
                    cue_index, self._time_and_state(), message, succeeded=done
                )
            )

    def _on_experiment_result(self, record: ExperimentRecord, visit_id: int) -> None:
        self.played[record.name] = record
        for listener in self.listeners:
            listener.played(record)
        if self.slide_claims is not None and self.director.visit == visit_id:
            self.slide_claims.add_experiment_record(record)

    def _on_action_progress(self, visit_id: int, message: str) -> None:
        """Display an action's progress message. Ignore the message if the talk has since left or
        restarted the slide.
        """
        if self.director.visit == visit_id:
            self._append_progress(message)

    def show_notice(self, message: str) -> None:
        """Display a notice in the footer until the next key press."""
        self.director.notice = message

    def _append_progress(self, message: str) -> None:
        """Append a progress message. It replaces the previous message if they differ only in their
        numbers.
        """
        earlier = self.progress_messages
        if earlier and COUNT.sub("", earlier[-1]) == COUNT.sub("", message):
            earlier = earlier[:-1]
        self.progress_messages = [*earlier, message][-PROGRESS_MESSAGES_MAX:]

    def _start_task(self, work: Coroutine[None, None, None]) -> asyncio.Task[None]:
        task = asyncio.get_running_loop().create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._on_task_done)
        return task

    def _on_task_done(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        self._action_tasks.pop(task, None)
        if not task.cancelled() and task.exception() is not None:
            self.director.notice = f"{type(task.exception()).__name__}: {task.exception()}"

    async def wait_until_idle(self) -> None:
        """Wait until cluster preparation and all actions have finished."""
        while self._tasks:
            await asyncio.wait(list(self._tasks))
        await self.beam.wait_until_prepared()

    # --- leaving slides and stopping -------------------------------------------------------------

    def finish_slide(self) -> None:
        director = self.director
        self._record_slide_outcome(
            director.place, tuple(director.runs), is_off_script=director.is_off_script
        )

    def _record_slide_outcome(
        self, slide_index: int, runs: tuple[CueProgress, ...], *, is_off_script: bool
    ) -> None:
        claims, self.slide_claims = self.slide_claims, None
        if claims is None:
            return
        now = self.backend.now
        if not is_off_script:
            claims.evaluate_end_claims(self.view, now)
        outcome = SlideOutcome(slide_index, tuple(claims.judgements), runs, claims.entered.at, now)
        self.shown.append(outcome)
        for listener in self.listeners:
            listener.left(outcome)

    def _are_beam_nodes_starting(self) -> bool:
        """Return whether the BEAM nodes aren't yet those that the slide is about."""
        if self.director.preparing or self.beam.is_preparing:
            return True
        actions = self.director.next_automatic_actions
        return any(act.verb == BEAM and act.args[0] in BEAM_STARTING_ACTS for act in actions)

    def _beam_picture(self) -> _BeamPicture:
        """Return the present state of the BEAM nodes, or their state before the user's first change."""
        if self.director.manual_changes and self._beam_before_change is not None:
            return self._beam_before_change
        cluster = self.beam.cluster
        status = cluster.status
        if self._are_beam_nodes_starting():
            status = BeamStatus("starting", recorded=status.recorded)
        # During a preparation, the note is about the previous slide.
        note = "" if self.director.preparing else self.beam.footer_note
        return _BeamPicture(status, cluster.view, cluster.now, note)

    def build_slide_scene(self, scene: Scene, elapsed_s: int) -> SlideScene:
        """Return the current slide for rendering. `scene` is the cluster that its diagram shows."""
        director, beam = self.director, self._beam_picture()
        claims = self.slide_claims
        following, beam_recorded = director.next_slide, bool(beam.status.recorded)
        return SlideScene(
            slide=director.slide,
            step=director.step,
            total=director.last_main_slide_number,
            scene=scene,
            live=director.live,
            caption=director.caption,
            results=self.claim_results,
            playing=DiagramData(
                tuple(self.progress_messages),
                self.played,
                beam=beam.status,
                beam_view=beam.view,
                beam_now=beam.now,
                examples=claims.examples.found if claims else {},
                writes=claims.examples.writes if claims else (),
                room_counts=claims.entered.room_counts if claims else {},
                first_ring=claims.entered.first_ring if claims else None,
                entered_at=claims.entered.at if claims else None,
                refutation=claims.entered.refutation if claims else None,
            ),
            label=data_source_label(director.live, self.backend.label(), recorded=beam_recorded),
            recorded=shows_recording(
                director.live,
                cluster_recorded=not self.backend.runs_clusters,
                beam_recorded=beam_recorded,
            ),
            recording_warning=self.recording_warning,
            beam_status=beam.footer_note,
            next_title=following.title if following is not None else "",
            parts=self.deck.parts,
            part=director.section_number,
            elapsed_s=elapsed_s,
            late=director.overdue_step_warning,
            key_presses=director.key_presses,
            is_busy=director.wait_reason() in ("cue", "cluster") and not self.can_seek,
        )

    async def stop(self) -> None:
        """Cancel all running tasks and stop every backend."""
        tasks = [*self._tasks, *self._manual_tasks]
        for task in tasks:
            task.cancel()
        if tasks:
            await asyncio.wait(tasks)
        await self.beam.stop()
        for backend in (self.backend, self._cluster, self.recording):
            if backend is not None:
                await backend.stop()
