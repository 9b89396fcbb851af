"""The full-screen Textual app that displays a performance and handles the presenter's keyboard
shortcuts.

The app ticks `FPS` times per second and repaints when the frame might have changed. The space bar
is enough to present the whole talk. While the dashboard is open, it receives the input and paints the
screen, and the slide keeps running behind it.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable, Mapping
from functools import cache, cached_property
from time import localtime, monotonic
from typing import ClassVar, Final

from msgspec import Struct
from msgspec.structs import replace
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.events import Event, Key, Paste

from cluster.config import SECOND, dashboard_partitions
from cluster.observe.traces.playback import SavedTraces, refresh_saved_traces
from cluster.observe.view.model import ClusterView
from cluster.util.quantities import format_stopwatch
from talk.deck.model import Deck
from talk.deck.notes import passage_after
from talk.pictures.animations import KIND, AnimationPlayer
from talk.pictures.slide import shows_message_trace
from talk.slideshow.commands import PresenterCommand
from talk.slideshow.dashboard import (
    ClusterHistory,
    ElixirDashboard,
    PythonDashboard,
    SlideDashboard,
    SlideshowHost,
)
from talk.slideshow.dashboard_choice import (
    DashboardKey,
    dashboard_hint,
    dashboard_refusal,
    opened_cluster,
)
from talk.slideshow.layout.notes import notes_pages
from talk.slideshow.layout.question_list import QuestionList
from talk.slideshow.navigation import Navigator
from talk.slideshow.number_input import SlideNumberInput
from talk.slideshow.painting import SlideScene, lay_out_text_areas, paint_slide
from talk.slideshow.performance import RunningTalk
from talk.slideshow.question_input import QuestionInput, offer_next_question
from talk.slideshow.quit_question import QUIT_QUESTION, QuitQuestion
from talk.slideshow.removal_hold import RemovalHold
from talk.slideshow.seeking import ResultGuard
from talk.slideshow.text_pager import TextPager
from tui.dashboard.frame_widget import FrameView
from tui.dashboard.reset import ClusterShape
from tui.draw.frame import Frame
from tui.draw.themes import AppearanceOptions, Palette, initial_appearance
from tui.fullscreen.app import FullScreenApp
from tui.scene import Scene
from tui.trace_selection import TraceSelection

FPS: Final = 30
CALM_S: Final = 0.125
IDLE_S: Final = 0.5
FILM_S: Final = 1 / 15
COMMAND_ACTIONS: Final[dict[PresenterCommand, str]] = {
    "next": "forward",
    "back": "backward",
    "skip": "skip",
    "again": "again",
    "black": "black",
    "still": "still",
    "recording": "recording",
}
"""The stage action for each command from the presenter view."""
KEYS: Final[dict[str, str]] = {
    "space": "space",
    "right,enter,pagedown,j,l,n": "forward",
    "left,backspace,pageup,k,p": "backward",
    "tab,f5": "skip",
    "N": "again",
    "b,B,full_stop": "black",
    "S": "still",
    "R": "recording",
    "D": "dashboard",
    "E": "elixir",
    "e": "notes",
    "home": "first",
    "y": "resume",
    "question_mark": "ask",
    "up": "before",
    "down": "after",
    "escape": "close",
    **{digit: digit for digit in "0123456789"},
    "q": "leave",
    "ctrl+c": "interrupt",
}

HIDE_OLD_CLUSTER_S: Final = 0.5
"""Seconds of cluster preparation after which a progress message replaces the empty diagram."""
RESUME_GRACE_S: Final = 30
"""Seconds for which a talk can still be resumed after the speaker has gone to another slide."""
RESUME_NOTICE_S: Final = 30
"""Seconds for which the footer displays the offer to resume."""
NO_NODE_TO_CHOOSE: Final = "no node to choose here"
AWAITING_ELIXIR: Final = "starting five Elixir nodes; their dashboard opens next"
QUIT_KEYS: Final = ("ctrl+c", "ctrl+q")
"""The keys that end the talk even while the dashboard is open."""


class DashboardRequest(Struct, frozen=True):
    key: DashboardKey
    greeting: str = ""
    """The dashboard's first notice."""


class ResumePoint(Struct, frozen=True):
    """The slide and the elapsed time at which a talk was interrupted."""

    slide_index: int
    elapsed_s: int


class SlideshowOptions(Struct, frozen=True):
    appearance: AppearanceOptions = AppearanceOptions()
    start: int = 0
    """Index of the first slide to display."""
    seed: int = 1
    """Seed for the 1,000 simulated peers in the overlay diagrams."""
    resume_point: ResumePoint | None = None
    key_hint: str = ""
    """The footer's notice until the speaker leaves the first step that was displayed."""
    is_rehearsal: bool = False
    """Whether the talk is being recorded, so that the dashboard must not change the cluster."""


class SlideshowApp(FullScreenApp):
    CSS = "Screen { background: #121212; overflow: hidden; }"
    BINDINGS: ClassVar[list[BindingType]] = [
        Binding(keys, f"press('{command}')", show=False, priority=True)
        for keys, command in KEYS.items()
    ]

    black = False
    stilled = False
    """Whether the live diagram is hidden."""
    _question_input: QuestionInput | None = None
    """The search in the list of prepared answers, while that list is open."""

    def __init__(
        self,
        performance: RunningTalk,
        options: SlideshowOptions,
        environ: Mapping[str, str] = os.environ,
        clock: Callable[[], float] = monotonic,
    ) -> None:
        super().__init__(ansi_color=True)
        self.performance = performance
        self.appearance = initial_appearance(options.appearance, environ)
        self.on_tick: list[Callable[[], None]] = []
        """Callbacks that run after each tick, such as the presenter view and the rehearsal
        recorder.
        """
        self.resume_offer = options.resume_point
        """The point that `y` resumes at."""
        self._offer_expires_s: float | None = None
        """Time at which that offer ends, or None while the talk is on its first slide."""
        self._offered_since_s: float | None = None
        """Time at which that offer was first displayed."""
        self.on_resume: list[Callable[[int], None]] = []
        """Callbacks that receive the elapsed seconds with which the talk has resumed."""
        self.has_quit = False
        """Whether the speaker has ended the talk, as opposed to a signal or an error."""
        self.dashboard: SlideDashboard | None = None
        """The dashboard, while it is open."""
        self._history = ClusterHistory(performance)
        self._awaited_dashboard: DashboardRequest | None = None
        """The dashboard that opens as soon as its cluster is ready."""
        self._typed_ahead: list[Key] = []
        """The keys that wait for that dashboard."""
        self._hold = RemovalHold(performance, self._announce)
        self._closing_dashboards: set[asyncio.Task[None]] = set()
        self._quit_question = QuitQuestion()
        self._refusal = ""
        """The reason why the last key press had no effect."""
        self._notes_page: int | None = None
        """The number of pages by which the notes have been turned, or None if they are hidden."""
        self._paged_passage = ""
        """The notes to which that number of pages applies."""
        self._last_question = 0
        self._navigator = Navigator(performance, self._live_scene)
        self._result_guard = ResultGuard(performance.director)
        self._options = options
        self._clock = clock
        self._timer_started_s = 0.0
        """Time at which the second slide was entered, which starts the talk's timer."""
        self.films = AnimationPlayer(options.seed)
        self._canvas = FrameView(self.appearance)
        self._paint_for_audience: Callable[[], Frame] = lambda: Frame(0, 0)
        self._entry = SlideNumberInput()
        self._painted_s, self._dirty = 0.0, True
        self._painted_fingerprint: tuple[object, ...] = ()
        self._traces, self._traces_refreshed_s = SavedTraces(), 0.0
        self._zone_us = localtime().tm_gmtoff * 1_000_000
        self._preparing_since_s: float | None = None
        """Time at which cluster preparation started, or None if none is in progress."""
        self._shutdown_task: asyncio.Task[None] | None = None

    def compose(self) -> ComposeResult:
        yield self._canvas

    def on_mount(self) -> None:
        self.films.start_simulations(self.performance.deck)
        self.performance.go_to_slide(self._options.start)
        self.set_interval(1 / FPS, self.tick)

    # --- the dashboard ---------------------------------------------------------------------------

    def _request_dashboard(self, key: DashboardKey, greeting: str = "") -> None:
        talk = self.performance
        if opened_cluster(talk, key) and talk.displayed_director.place != talk.director.place:
            self._navigator.restart()
        self._awaited_dashboard, self._typed_ahead = DashboardRequest(key, greeting), []
        self._quit_question.on_dashboard_requested()
        self._update_dashboard()

    def _update_dashboard(self) -> None:
        """Open a requested dashboard once its cluster is ready, and close one whose slide has ended."""
        talk, director = self.performance, self.performance.director
        if self.dashboard is not None and self.dashboard.visit != director.visit:
            self.dashboard.leave()
        if (request := self._awaited_dashboard) is None:
            return
        key = request.key
        cluster = opened_cluster(talk, key)  # Elixir nodes can fail to start during the wait.
        if cluster is None:
            self._refusal = dashboard_refusal(talk, self._navigator, key)
        elif director.preparing:
            return
        elif cluster == "python":
            talk.show_notice(director.prepare_error)
            if not director.prepare_error:
                self.dashboard = PythonDashboard(self._dashboard_host(), self._history.feed)
                self._announce(request.greeting)
        elif (watch := talk.beam.await_dashboard()) is not None:
            self.dashboard = ElixirDashboard(self._dashboard_host(), watch)
        else:
            return
        self._awaited_dashboard, self._dirty = None, True
        for event in self._typed_ahead if self.dashboard is not None else ():
            self.post_message(Key(event.key, event.character))

    def _dashboard_host(self) -> SlideshowHost:
        return SlideshowHost(
            self.performance,
            self.appearance,
            self._canvas,
            is_rehearsal=self._options.is_rehearsal,
            on_leave=self._close_dashboard,
            on_reset=self._reset_cluster,
            release_hold=self._hold.release,
        )

    def _announce(self, notice: str) -> None:
        if isinstance(self.dashboard, PythonDashboard) and notice:
            self.dashboard.state.queue_notice(notice)

    def _reset_cluster(self, shape: ClusterShape) -> None:
        """Restart the playground on another cluster, and open the dashboard on that one."""
        talk = self.performance
        assert self.dashboard is not None
        assert talk.director.need is not None
        self.dashboard.leave()
        spec = replace(
            talk.director.need,
            architecture=shape.architecture,
            nodes=shape.nodes,
            partitions=dashboard_partitions(shape.architecture, shape.nodes, None),
        )
        talk.restart_on_cluster(spec)
        self._request_dashboard("D", shape.greeting)

    def _close_dashboard(self) -> None:
        dashboard, self.dashboard = self.dashboard, None
        if dashboard is None:
            return
        self.appearance = dashboard.state.appearance
        self._dirty = True
        task = self.start_task(dashboard.stop_controllers(), name="close the dashboard")
        self._closing_dashboards.add(task)
        task.add_done_callback(self._closing_dashboards.discard)

    async def on_event(self, event: Event) -> None:
        """Pass typed input to the open dashboard, before the talk's own bindings see it."""
        if self.dashboard is not None and isinstance(event, Key) and event.key not in QUIT_KEYS:
            self.dashboard.on_key(event)
        elif self.dashboard is not None and isinstance(event, Paste):
            self.dashboard.on_paste(event)
        elif isinstance(event, Key) and self._is_typed_ahead(event):
            self._typed_ahead.append(event)
        elif not (isinstance(event, Key) and self._try_type_question(event)):
            await super().on_event(event)

    def _try_type_question(self, event: Key) -> bool:
        """While the list of prepared answers is open, take a character as text instead of a shortcut."""
        typed = self._question_input
        if typed is None or self.black or (event.key == "space" and typed.is_offered):
            return False
        if event.key == "backspace":
            self._question_input = typed.without_last_character()
        elif event.key == "ctrl+u":
            self._question_input = QuestionInput()
        elif event.character and event.is_printable:
            self._question_input = typed.with_character(event.character)
        else:
            return False
        self._dirty = True
        return True

    def _is_typed_ahead(self, event: Key) -> bool:
        """Return whether a key is meant for a dashboard that is about to open. On the slide, the end
        of `:kill n3` would go to slide 3.
        """
        request = self._awaited_dashboard
        if request is None or event.key in (*QUIT_KEYS, "escape", "pageup", "pagedown"):
            return False
        is_for_slide = event.key in ("space", "left", "right", "tab", "f5", "q")
        return bool(request.greeting or self._typed_ahead) or not is_for_slide

    def on_frame_view_chosen(self, message: FrameView.Chosen) -> None:
        if self.dashboard is not None:
            self.dashboard.on_frame_view_chosen(message)

    def on_frame_view_missed(self) -> None:
        if self.dashboard is not None:
            self.dashboard.on_frame_view_missed()

    def on_frame_view_turned(self, message: FrameView.Turned) -> None:
        if self.dashboard is not None:
            self.dashboard.on_frame_view_turned(message)

    # --- keys ------------------------------------------------------------------------------------

    def action_press(self, what: str) -> None:
        cancels_dashboard = self._awaited_dashboard is not None and what in ("leave", "close")
        self._dirty, self._awaited_dashboard, self._refusal = True, None, ""
        if cancels_dashboard:
            return
        if not (self._try_quit_question(what) or self._try_notes_key(what)):
            self._apply_key(what)

    def _try_quit_question(self, command: str) -> bool:
        """Return whether the key has opened or answered the question about quitting."""
        effect = self._quit_question.handle_key(
            is_quit=command == "leave", is_yes=command == KEYS["y"]
        )
        if effect == "quit":
            self._quit(is_interrupt=False)
        return effect != "none" and command != "interrupt"

    def _apply_key(self, command: str) -> None:
        if self.black and command not in ("leave", "interrupt"):
            self.black = False
            if command == "black":
                return
        if self._try_question_key(command):
            return
        if (entry := self._edit_number_input(command)) is not None:
            self._entry = entry
            return
        chooses_node = command == "forward" and self._is_node_previewed()
        entry, self._entry = self._entry, SlideNumberInput()
        if command == "space":
            command = "forward"
            has_cues = bool(self.performance.displayed_director.slide.cues)
            chooses_node = has_cues and entry.is_active
        if chooses_node:
            if not self._navigator.try_forward_on_node(entry.number):
                hint = dashboard_hint(self.performance, self._navigator)
                self._refusal = f"{NO_NODE_TO_CHOOSE}; {hint}"
        elif not entry.is_active or command not in ("forward", "backward"):
            self._run_action(command)
        elif command == "forward":
            # A backward key only cancels the entry.
            self._jump_to_slide(entry.slide_index_or_error(self.performance.deck))

    def _try_question_key(self, command: str) -> bool:
        """Open the list of prepared answers, or apply a key to it. An unrelated key closes the list."""
        typed, deck = self._question_input, self.performance.deck
        if command == "ask":
            self._question_input, self._entry = QuestionInput(), SlideNumberInput()
        elif typed is None:
            return False
        elif command in ("before", "after"):
            self._question_input = typed.with_adjacent_answer(1 if command == "after" else -1, deck)
        elif command in ("space", "forward"):
            place = typed.slide_index_or_error(deck)
            if isinstance(place, int) or not typed.text:
                self._question_input = None
                self._jump_to_slide(place)
        else:
            self._question_input = None
            return command in ("backward", "close")
        return True

    def _try_notes_key(self, command: str) -> bool:
        """Turn the page of the notes with an arrow, or with a forward key until their last page.
        Escape closes them.
        """
        if self._notes_page is None or self._entry.is_active or self.black:
            return False
        if self._question_input is not None:
            return False
        stage = self.slide_scene()
        page_count = len(notes_pages(stage, *self._canvas.size))
        page = self._notes_page % page_count
        reads_on = page + 1 < page_count and not stage.restarts_on_key
        if command == "close":
            self._notes_page = None
        elif command == "before":
            self._notes_page = (page - 1) % page_count
        elif command == "after" or (command in ("space", "forward") and reads_on):
            self._notes_page = (page + 1) % page_count
        else:
            return False
        return True

    def _rewind_changed_notes(self, stage: SlideScene) -> None:
        """Return to the first page if the displayed step has other notes than the last one had."""
        if self._notes_page is None:
            return
        passage = passage_after(stage.slide, stage.key_presses).text
        if passage != self._paged_passage:
            self._paged_passage, self._notes_page = passage, 0

    def _run_action(self, command: str) -> None:
        match command:
            case "forward":
                self._go_forward()
            case "backward":
                self._go_backward()
            case "skip" | "close":  # Some clickers have one button that alternates F5 and Escape.
                self._navigator.skip_slide()
            case "again":
                self._navigator.restart()
            case "first":
                self._navigator.jump(0)
            case "resume":
                self._resume()
            case "dashboard" | "elixir":
                self._request_dashboard("D" if command == "dashboard" else "E")
            case "notes":
                self._notes_page = 0 if self._notes_page is None else None
            case "black":
                self.black = True
            case "still":
                self.stilled = not self.stilled
            case "leave" | "interrupt":
                self._quit(is_interrupt=command == "interrupt")
            case _:
                self._navigator.toggle_recording()

    def _go_forward(self) -> None:
        """Take the next step. After the last one, list the questions and select the next of them."""
        self._observe_step()  # An action can end its step between two ticks.
        if self.performance.past_slide is None and self._result_guard.is_guarding(self._clock()):
            return
        self.slide_scene()  # The screen might not have been repainted since the last key press.
        if self.performance.turns_page_on_key:
            self._pager.turn_forward()
        elif self.performance.leads_to_questions:
            self._question_input = offer_next_question(self.performance.deck, self._last_question)
        else:
            self._navigator.forward()
            self._observe_step()

    def _go_backward(self) -> None:
        later = self.slide_scene()
        if not self._pager.try_turn_back(later):
            self._navigator.backward()
            self._pager.return_from(later, self.slide_scene())

    @cached_property
    def _pager(self) -> TextPager:
        return TextPager(lambda stage: lay_out_text_areas(stage, *self._canvas.size))

    def _observe_step(self) -> None:
        self._result_guard.observe(self._clock(), can_seek=self.performance.can_seek)

    def _resume(self) -> None:
        if self.resume_offer is not None:
            self._navigator.jump(self.resume_offer.slide_index)
            if self.performance.past_slide is not None:
                self._navigator.restart()
            self._resume_timer(self.resume_offer)

    def _quit(self, *, is_interrupt: bool) -> None:
        self.is_interrupted |= is_interrupt
        self.has_quit = True
        self.leave()

    def _edit_number_input(self, command: str) -> SlideNumberInput | None:
        """Apply a key press to the slide number that is being typed, and return the result.
        Return None for an unrelated key.
        """
        match command:
            case "before" | "after":
                return self._entry
            case "close" if self._entry.is_active:
                return SlideNumberInput()
            case _:
                return self._entry.with_digit(command) if command.isdigit() else None

    def _jump_to_slide(self, place: int | str) -> None:
        """Go to the slide with an index, or display the reason why there is no such slide."""
        if isinstance(place, int):
            self._navigator.jump(place)
            self._last_question = self.performance.deck.slides[place].question
        else:
            self.performance.director.notice = place

    def press(self, command: PresenterCommand, slide: int = 0) -> None:
        """Handle a command from the presenter view. `slide` is the target slide number for `go`."""
        if self._shutdown_task is not None:
            return
        if self.dashboard is not None:
            self.dashboard.leave()
            if command in ("next", "back"):
                return
        self._entry = SlideNumberInput()
        self._dirty, self._awaited_dashboard, self._refusal = True, None, ""
        self._quit_question.is_open = False
        if command == "go":
            self._navigator.jump(slide - 1)
            self.black, self._question_input = False, None
        else:
            self._apply_key(COMMAND_ACTIONS[command])

    def leave(self) -> None:
        """Stop the cluster and then exit. A second call exits immediately."""
        if self._shutdown_task is None:
            self._shutdown_task = self.start_task(self._shut_down(), name="leave")
        else:
            self.exit(0)

    async def _shut_down(self) -> None:
        self._close_dashboard()
        await asyncio.gather(*self._closing_dashboards)
        self.performance.finish_slide()
        await self._hold.stop()
        await self.films.stop()
        await self.performance.stop()
        self.exit(0)

    # --- ticks and repainting --------------------------------------------------------------------

    def tick(self) -> None:
        """Advance the performance, and repaint if the frame might have changed."""
        if self._shutdown_task is not None:
            return
        performance = self.performance
        performance.tick()
        self._observe_step()
        if not self._timer_started_s and performance.director.place > 0:
            self._timer_started_s = self._clock()
        if self.resume_offer is not None:
            self._update_resume_offer(self.resume_offer)
        performance.cover = "" if self._question_input is None else "questions"
        if self.dashboard is not None:
            performance.cover = "dashboard"
        for callback in self.on_tick:
            callback()
        self._navigator.follow_deck_edits()
        self._hold.tick()
        self._update_dashboard()
        if self.dashboard is not None:
            self.dashboard.tick()
            self.appearance = self.dashboard.state.appearance
            return
        now = self._clock()
        waited = now - self._painted_s
        if performance.is_seeking and not self._dirty and waited < IDLE_S:
            return  # The captions on the way to the result would only flicker.
        facts = bool(performance.new_facts) and not performance.displayed_director.slide.is_static
        if (
            self._dirty
            or self._display_fingerprint() != self._painted_fingerprint
            or (facts and waited >= CALM_S)
            or waited >= IDLE_S
            or (waited >= FILM_S and self._is_animating())
        ):
            self.repaint(now)

    def _update_resume_offer(self, offer: ResumePoint) -> None:
        """Display the offer for a while, and end it some time after the speaker has moved on.

        Going straight to the offered slide accepts the offer.
        """
        director, now_s = self.performance.director, self._clock()
        if self._offered_since_s is None:
            self._offered_since_s = now_s
        slides = self.performance.deck.slides
        slide = slides[min(offer.slide_index, len(slides) - 1)]  # An edit can shorten the deck.
        position = f"question {slide.question}" if slide.question else f"slide {slide.number}"
        notice = f"press y to resume at {position}, {format_stopwatch(offer.elapsed_s)}"
        if now_s < self._offered_since_s + RESUME_NOTICE_S:
            director.notice = director.notice or notice
        elif director.notice == notice:
            director.notice = director.prepare_error
        if self._offer_expires_s is None:
            if director.place == offer.slide_index:
                self._resume_timer(offer)
            elif director.place != self._options.start:
                self._offer_expires_s = now_s + RESUME_GRACE_S
        elif now_s >= self._offer_expires_s:
            self.resume_offer = None

    def _resume_timer(self, offer: ResumePoint) -> None:
        self._timer_started_s = self._clock() - offer.elapsed_s
        for callback in self.on_resume:
            callback(offer.elapsed_s)
        self.resume_offer = None
        self.performance.show_notice(self.performance.director.prepare_error)

    @property
    def elapsed_s(self) -> int:
        """The time on the talk's timer, in seconds."""
        return int(self._clock() - self._timer_started_s) if self._timer_started_s else 0

    def _display_fingerprint(self) -> tuple[object, ...]:
        director = self.performance.director
        states = tuple(run.state for run in director.runs)
        claim_states = tuple(j.state for j in self.performance.claim_results)
        progress_count = len(self.performance.progress_messages)
        position = (director.place, director.step, director.caption, director.notice)
        return (position, director.live, director.preparing, states, claim_states, progress_count)

    def _is_animating(self) -> bool:
        live = self.performance.director.live
        return live is not None and live.kind == KIND and self.appearance.motion

    def repaint(self, now_s: float) -> None:
        self._dirty = False
        self._painted_s, self._painted_fingerprint = now_s, self._display_fingerprint()
        width, height = self._canvas.size
        if width and height:
            stage = self.slide_scene()

            @cache
            def paint(notes_page: int | None) -> Frame:
                return paint_slide(replace(stage, notes_page=notes_page), width, height)

            self._canvas.show(paint(stage.notes_page))
            self._paint_for_audience = lambda: paint(None)

    @property
    def frame(self) -> Frame:
        """The most recently painted frame as the web pages display it, without notes or typed text."""
        if self.dashboard is not None:
            return self.dashboard.audience_frame()
        return self._paint_for_audience()

    @property
    def slide_title(self) -> str:
        return self.performance.displayed_director.slide.title

    @property
    def palette(self) -> Palette:
        return self.appearance.palette

    def on_frame_view_resized(self) -> None:
        self._dirty = True
        if self.dashboard is not None:
            self.dashboard.on_frame_view_resized()

    # --- building the scene ----------------------------------------------------------------------

    def slide_scene(self) -> SlideScene:
        performance, past = self.performance, self.performance.past_slide
        stage = self._live_scene() if past is None else past.scene
        self._rewind_changed_notes(stage)
        if self._question_input is not None:
            part = _part_of_questions(performance.deck) or stage.part
            slide_notice = stage.notice if past is None else ""
            stage = replace(stage, part=part, label="", notice=slide_notice)
        notice = self._refusal or performance.director.notice or stage.notice or self._key_hint()
        stage = replace(
            stage,
            live=None if self.stilled else stage.live,
            elapsed_s=self.elapsed_s,
            notice=self._urgent_notice() or notice,
            notes_page=self._notes_page,
            restarts_on_key=performance.restarts_on_key,
            typed=self._number_input_preview(),
            questions=self._question_list(),
            black=self.black,
        )
        text_page = self._pager.follow(stage, performance.director.visit)
        performance.has_more_text = self._pager.has_next_page(stage)
        return replace(stage, text_page=text_page, space_action=performance.space_action)

    def _question_list(self) -> QuestionList | None:
        typed, deck = self._question_input, self.performance.deck
        if typed is None:
            return None
        return QuestionList(
            answers=tuple(typed.listed_answers(deck)),
            selected=typed.selected_answer(deck),
            typed=typed.text,
            is_numbered=not typed.is_search,
            advice=typed.advice(deck),
        )

    def _urgent_notice(self) -> str:
        """Return the question or the wait that the speaker's last key has started."""
        if self._quit_question.is_open:
            return QUIT_QUESTION
        request = self._awaited_dashboard
        if request is not None and opened_cluster(self.performance, request.key) == "elixir":
            return AWAITING_ELIXIR
        return ""

    def _key_hint(self) -> str:
        director = self.performance.displayed_director
        is_at_start = director.place == self._options.start and not director.key_presses
        are_keys_active = not director.preparing and self._question_input is None
        hint = self._options.key_hint if is_at_start and are_keys_active else ""
        return f"{hint}, D dashboard" if hint and opened_cluster(self.performance, "D") else hint

    def _live_scene(self) -> SlideScene:
        performance, director = self.performance, self.performance.director
        view, now = performance.displayed_view_and_time
        scene = Scene(
            view=view,
            now=now,
            frozen=director.frozen,
            motion=self.appearance.motion,
            glyphs=self.appearance.glyphs,
            colour=self.appearance.colour_depth != "none",
            zone_us=self._zone_us,
            surface="slide",
            source="talk",
            trace_selection=TraceSelection(kept=self._refresh_message_traces(view, now)),
        )
        stage = performance.build_slide_scene(scene, self.elapsed_s)
        if not director.preparing:
            self._preparing_since_s = None
        elif self._preparing_since_s is None:
            self._preparing_since_s = self._clock()
        return replace(
            stage,
            playing=replace(
                stage.playing,
                traces=self.films.film,
                playback_us=self.films.update_position_us(
                    director.live, self._clock(), frozen=director.frozen
                ),
                seed=self.films.seed,
                pipelines=self.films.flood,
            ),
            notice=performance.off_script_notice
            or performance.wait_notice
            or performance.replacement_notice,
            preparing=performance.preparation_message,
            slow_start=self._preparing_since_s is not None
            and self._clock() - self._preparing_since_s >= HIDE_OLD_CLUSTER_S,
        )

    def _refresh_message_traces(self, view: ClusterView, now: int) -> SavedTraces:
        """Update and return the traces to replay.

        The traces are kept between frames for as long as a diagram shows them. This lets each trace
        play to its end, even while a recording is waiting for the next key press.
        """
        before_s, self._traces_refreshed_s = self._traces_refreshed_s, self._clock()
        director = self.performance.director
        is_shown = director.live is not None and shows_message_trace(director.live)
        if not is_shown or director.preparing or now < self._traces.at:
            self._traces = SavedTraces()
            return self._traces
        traces = refresh_saved_traces(self._traces, view, now, "")
        if traces.playing is not None and traces.playing.subject == "exchange":
            traces = replace(traces, playing=None)  # A probe would delay the first write.
        elif self._traces.playing is None:
            traces = replace(traces, playing_since=now)  # The first trace starts at its first row.
        elif self.performance.backend.awaited_action is not None and not director.frozen:
            waited_us = int((self._traces_refreshed_s - before_s) * SECOND)
            traces = replace(traces, playing_since=traces.playing_since - waited_us)
        self._traces = traces
        return traces

    def _is_node_previewed(self) -> bool:
        """Return whether the typed number is that of a node which the next action can target."""
        director, entry = self.performance.displayed_director, self._entry
        if not director.next_action_node or director.need is None:
            return False
        return 1 <= entry.number <= director.need.nodes and not entry.text.startswith("0")

    def _number_input_preview(self) -> str:
        """Return the node or the slide that Enter selects, or why it opens no prepared answer."""
        entry, deck = self._entry, self.performance.deck
        if self._question_input is not None:
            place = self._question_input.slide_index_or_error(deck)
            return place if isinstance(place, str) else ""
        return f"n{entry.number}" if self._is_node_previewed() else entry.describe_target(deck)


def _part_of_questions(deck: Deck) -> int:
    """Return the number of the part that the questions start, or 0 if they start none."""
    starts = (slide for slide in deck.slides if slide.part)
    return next((number for number, slide in enumerate(starts, 1) if slide.question), 0)
