"""The dashboard as a Textual app: facts and key presses come in, and frames go out.

A clock ticks `FPS` times per second. Each tick folds the facts that have arrived into the view, adds
them to the timeline (`tui.recording.timeline`), and paints only if the frame can have changed.
Painters and `tui.dashboard.selection` are pure, and this module owns time, the terminal and the tasks. The
action of each key is in `tui.keys`.

Keep the imports of this module light, because the first frame is shown before aiohttp is imported.
"""

from __future__ import annotations

import asyncio
import gc
import os
from collections import deque
from collections.abc import Awaitable, Callable, Iterable, Mapping
from importlib import import_module
from textwrap import wrap
from threading import Thread
from time import localtime
from typing import ClassVar, Final, Literal, Protocol, get_args

from msgspec import Struct
from msgspec.structs import replace
from textual.app import App, ComposeResult
from textual.binding import Binding, BindingType
from textual.events import Key, Paste
from textual.screen import Screen

from cluster.facts import Fact
from cluster.faults import ORDERS
from cluster.membership.members import NOBODY
from cluster.runtime import clock
from tui.dashboard.actions import DISCONNECTING, SHOWING_PAST, FaultInjector, FaultQueue
from tui.dashboard.command_line import CommandLine
from tui.dashboard.compare_player import ComparePlayer
from tui.dashboard.frame_widget import Backdrop, FrameView
from tui.dashboard.heap import release_free_memory
from tui.dashboard.key_inspector import KeyInspector, ReadReplicas
from tui.dashboard.key_operations import READ_ONLY, KeyOperations, choose_node, validate
from tui.dashboard.pacing import only_figures_changed
from tui.dashboard.pointer import Pointer
from tui.dashboard.saving import Saver
from tui.dashboard.selection import Selection, after_key, clipboard_text, open_screen
from tui.dashboard.slow_replay import SlowReplay
from tui.draw.frame import Frame
from tui.draw.themes import IDLE_US, AppearanceOptions, changed_appearance, initial_appearance
from tui.fold.fold import fold
from tui.keys import BOUND, BY_ACTION, KEYS, PROGRAM, offered, resolve_action, start_target
from tui.line_editor import ENTERS
from tui.names import SCREEN_TITLES, Action, ScreenName
from tui.recording.rec_format import RecordedMark
from tui.recording.timeline import FactTimeline, Move, TimelineView, is_drawable
from tui.scene import Scene
from tui.screens.registry import PAINTERS, paint_screen
from tui.screens.sheets.help import paint_help
from tui.screens.sheets.start import paint_start
from tui.status.state.system import engine_info
from tui.status.stories.story_selection import EMPTY_SELECTION, keep_stories
from tui.view.key_operation import KeyOperation, KeyStore, describe_operation, mark_label
from tui.view.model import ClusterView, Simulated

# --- Fact sources and the simulation clock --------------------------------------------------------

Now = Callable[[ClusterView], int]
"""Returns the time to display for a view, in microseconds."""


def live_clock(view: ClusterView) -> int:
    """Return the current time for a live dashboard. This is the wall-clock time, unless the latest
    event has a later timestamp.
    """
    return max(clock.now(), view.at)


def recorded_clock(view: ClusterView) -> int:
    """Return the time of the last fact."""
    return view.at


class SimulationClock(Protocol):
    """Controls the time of a simulation. A real cluster has no such clock."""

    @property
    def now(self) -> int:
        """The simulated time, in microseconds."""
        ...

    def state(self) -> Simulated: ...

    def turn(self, times: float) -> str:
        """Set the simulation speed, and return a message for the user."""
        ...

    def press(self, action: Action, shown: int) -> str | None:
        """Handle a keyboard shortcut that controls the simulation. `shown` is the simulated time on
        the screen. Return a message for the user, or None for an unrelated shortcut.
        """
        ...


FactSink = Callable[[Fact], None]


class FactSource(Protocol):
    async def run(self, take: FactSink) -> None:
        """Pass each fact to `take`, until the task is cancelled or the source ends."""
        ...


class RecordedFacts:
    def __init__(self, facts: Iterable[Fact]) -> None:
        self._facts = facts

    async def run(self, take: FactSink) -> None:
        """Pass all facts to `take` immediately. The dashboard queues them and processes them over
        the following ticks.
        """
        for fact in self._facts:
            take(fact)


# --- screens --------------------------------------------------------------------------------------

# Importing a painter takes up to 0.1 s, and the chart library 0.3 s, which is too long after a key press.
# A thread therefore imports the other painters after the first screen is shown.

SLOW_MODULES: Final = ("plotext", "cluster.client.async_transport")
"""Slow modules that painters and the Keys tab's HTTP client import on first use."""


def import_painters() -> None:
    """Import the modules that draw the screens, and their slow-loading dependencies."""
    for module in (*PAINTERS.values(), *SLOW_MODULES):
        import_module(module)


def precompute_charts(scene: Scene, width: int, height: int) -> None:
    """Compute and cache the charts of the next frame while the dashboard is idle."""
    from tui.screens.metrics.screen import ahead

    ahead(scene, width, height)


# --- garbage collection ---------------------------------------------------------------------------

# Garbage is collected between frames, a little at a time.
#
# Each fold and each frame leaves objects that the collector has to examine. With its default thresholds,
# the collector would delay about every tenth frame by as long as the frame takes to paint.

YOUNG_MIN: Final = 2_000
"""The number of new objects that triggers a collection, which takes about 1 ms."""
OLDER_AFTER: Final = 10
"""Collections of one generation after which the next older one is collected too."""
OLDEST_AFTER: Final = 50
"""The same threshold for the oldest generation. That collection runs every minute or two, and takes
about 26 ms.
"""


def configure_collector() -> None:
    """Configure the garbage collector so that it doesn't delay frames.

    Objects that exist now are frozen, and the thresholds are raised so that `collect_garbage` runs
    first. There is no collection before the freeze, because it would take 40 ms to free 3,000 small
    objects. At 1,000 facts per second, a full collection takes 37 ms, the default thresholds cost
    3.7% of a core, and 10,000 young objects take 5 to 15 ms.
    """
    gc.freeze()
    gc.set_threshold(20_000, 50, 50)


def collect_garbage() -> None:
    """Collect garbage between two frames, if enough has accumulated."""
    young, middle, old = gc.get_count()
    if young >= YOUNG_MIN:
        generation = 0 if middle < OLDER_AFTER else 1 if old < OLDEST_AFTER else 2
        gc.collect(generation)
        if generation > 0:
            release_free_memory()


# --- the app --------------------------------------------------------------------------------------

FPS: Final = 30
FACTS_AT_ONCE: Final = 500
"""Facts per batch, which takes about 2 ms to fold. Larger batches save little."""
FOLD_US: Final = 8_000
"""The part of a tick that is spent on folding facts. Later ticks catch up with a flood (40,000 facts per
second). A larger value would catch up sooner, but would delay key presses."""
STEP_US: Final = 250_000
"""The longest time between two frames of Overview, whose arrows appear about every 0.6 seconds."""
CROWDED_STEP_US: Final = 400_000
"""`STEP_US` for a cluster with very many nodes, where a frame costs more."""
BATCH_US: Final = 115_000
"""The time for which facts accumulate if no frame is due, because batches are cheaper to fold."""
BATCH_FACTS_MAX: Final = 200
IMPORT_DELAY_US: Final = 3_000_000
"""The delay before the other painters are imported, which leaves the CPU to the starting nodes."""
NOTICE_US: Final = 5_000_000
FIGURES: Final[tuple[ScreenName, ...]] = ("home", "ring")
"""The screens that are painted less often while only figures change."""
NOTHING_TO_COPY: Final = "Nothing is selected. Press ↓ to select a node."
LOOKUP_ONLY: Final = "Read-only: no quorum read was sent, because it could repair replicas."
KEY_MARK: Final = "key"
"""The kind of the timeline marks of the user's reads and writes."""
SWITCH: Final = -1
"""The status with which the demo exits to open the tutorial, and the tutorial to open the demo."""
SMALLEST: Final = (40, 12)


class FinalState(Struct, frozen=True):
    """The state that stays on the screen during shutdown."""

    view: ClusterView
    now: int


Begin = Callable[[FactSink], Awaitable[tuple[FactSource, FaultInjector | None]]]
"""Called once after the first frame. It imports and creates the source, but doesn't start it."""
MOVES: Final[dict[Action, Move]] = {move: move for move in get_args(Move)}
"""The actions that move the playback position."""


def _no_trouble() -> str:
    return ""


class DashboardOptions(Struct, frozen=True):
    title: str = "demo"
    screen: ScreenName = "home"
    appearance: AppearanceOptions = AppearanceOptions()
    expected: int = 0
    """The number of nodes that are being started, or 0 for a cluster that already runs."""
    greeting: str = ""
    """The first notice."""
    foreign: bool = False
    """Whether faults target an inspected cluster: only links are cut, each after a confirmation."""
    remote: bool = False
    """Whether this is a browser viewer, which can't write files or run comparisons."""
    pages: str = "The browser view is off. Start the dashboard with --serve PORT."
    """The notice with the URLs of the browser view."""
    stage: str = "Waiting for the cluster to report…"
    trouble: Callable[[], str] = _no_trouble
    """Returns the reason why no node can be reached, or an empty string."""
    on_view: Callable[[ClusterView], None] | None = None
    """Called with each new view."""
    store: KeyStore | None = None
    """The cluster that the user may write keys to. Without a store, the dashboard is read-only."""
    read_replicas: ReadReplicas | None = None
    """Replaces the HTTP requests of the Keys tab in a simulation."""
    tutorial: bool = False
    """Whether the caller opens the tutorial if the app exits with `SWITCH`."""


DEFAULT_OPTIONS: Final = DashboardOptions()


def startup_progress(options: DashboardOptions, view: ClusterView) -> str:
    """Return the startup progress message. The dashboard shows this message until the first node
    reports its state.
    """
    expected = options.expected
    running = sum(1 for node in view.nodes.values() if node.process == "running")
    if not expected:
        reason = options.trouble()
        return f"{reason}; retrying…" if reason else options.stage
    if running < expected:
        return f"Starting n{running + 1} of {expected}…"
    return f"Started {expected} of {expected} nodes. Waiting for them to report…"


class MasterlessApp(App[int]):
    CSS = "Screen { background: ansi_default; overflow: hidden; }"  # verbatim
    ENABLE_COMMAND_PALETTE = False
    BINDINGS: ClassVar[list[BindingType]] = [
        Binding(",".join(key.keys), f"do('{key.action}')", show=False, priority=True)
        for key in KEYS
        if key.keys
    ]

    def __init__(
        self,
        begin: Begin,
        options: DashboardOptions = DEFAULT_OPTIONS,
        *,
        now: Now = live_clock,
        clockwork: SimulationClock | None = None,
        environ: Mapping[str, str] = os.environ,
        timeline: FactTimeline | None = None,
    ) -> None:
        super().__init__(ansi_color=True)
        self.appearance = initial_appearance(options.appearance, environ)
        self.options = options
        self.view = ClusterView()
        self.selection = Selection(screen=options.screen)
        self.playback = TimelineView(timeline)
        self.failure: BaseException | None = None
        """The error that ended the app. The caller raises it after the terminal is restored."""
        self.switching = False
        self.frames = 0
        self.facts: deque[Fact] = deque()
        self._begin = begin
        self._now = now
        self.clockwork = clockwork
        self._zone_us = localtime().tm_gmtoff * 1_000_000
        self._widget = FrameView(self.appearance)
        self.faults = FaultQueue(
            self.say,
            self._report_fault,
            ask=options.foreign,
            past=lambda: not self.playback.following,
        )
        self.inspector = KeyInspector(self._changed, options.read_replicas)
        self.operations = KeyOperations(options.store, self._on_operation)
        self.followed_key = ""
        self._replay = SlowReplay()
        self._compare = ComparePlayer(self._changed, self.say)
        self.command_line = CommandLine(self)
        self._pointer = Pointer(self)
        self._notice = self._trouble = ""
        self._notice_until = self._ticked_at = 0
        self._painted_at = self._folded_at = self._first_picture_at = 0
        self._painters_pending = self._dirty = True
        self._facts_since_paint = False
        self._cleanup_pending = False
        """Whether a fold has left packing and garbage for the next tick, which rarely paints."""
        self._painted = self.view
        """The view of the last frame."""
        self._source: asyncio.Task[None] | None = None
        self._saver = Saver(self.say)
        self._leaving: asyncio.Task[None] | None = None
        self._final_state: FinalState | None = None
        """The state that is shown during shutdown, so that stopping nodes don't look like failures."""
        self._ended = False

    def get_default_screen(self) -> Screen[None]:
        return Backdrop(id="_default")

    def compose(self) -> ComposeResult:
        yield self._widget

    def on_mount(self) -> None:
        """Start the refresh timer. The event source starts after the first frame has been drawn."""
        self._schedule_tick(asyncio.get_running_loop().time())
        self.call_after_refresh(self._start)

    def _schedule_tick(self, previous: float) -> None:
        """Schedule the next tick, and skip those that are overdue.

        Textual's `set_interval` would run the event loop twice for each tick.
        """
        loop = asyncio.get_running_loop()
        due = previous + (1 + int(max(0.0, loop.time() - previous) * FPS)) / FPS
        loop.call_at(due, self._run_tick, due)

    def _run_tick(self, due: float) -> None:
        if self._exit or not self.is_running:
            return
        try:
            self.tick()
        except Exception as error:
            self._handle_exception(error)
        else:
            self._schedule_tick(due)

    def _start(self) -> None:
        self._source = asyncio.create_task(self._run(), name="facts")
        self._source.add_done_callback(self._source_ended)

    async def _run(self) -> None:
        source, injector = await self._begin(self.facts.append)
        self.faults.injector = injector
        if self.options.greeting:
            self.say(self.options.greeting)
        await source.run(self.facts.append)

    def _source_ended(self, task: asyncio.Task[None]) -> None:
        if task.cancelled():
            return
        error = task.exception()
        if error is None:
            self._ended = True
            self._dirty = True
        else:
            self.failure = error
            self.exit(1)

    # --- the clock -------------------------------------------------------------------------------

    def tick(self) -> None:
        """Apply newly arrived facts to the cluster view, and repaint if the frame might have
        changed.
        """
        if self._cleanup_pending:
            self._cleanup_pending = False
            self.playback.rest()
            collect_garbage()
        if self._final_state is None and self._must_fold():
            self._fold(clock.now() + FOLD_US)
        now = self._now(self.view)
        self._advance_playback(now)
        wall_now = clock.now()
        keep_notice = (
            self.faults.busy or self.faults.awaits_confirmation or self._final_state is not None
        )
        keep_notice |= self.operations.busy
        if self._notice and wall_now > self._notice_until and not keep_notice:
            self._notice = ""
            self._dirty = True
        elapsed_us = wall_now - self._painted_at
        interval_us = self._frame_interval_us()
        if self._dirty or elapsed_us >= interval_us:
            self.paint(now)
            return
        if self._final_state is not None:
            return
        if self.selection.screen == "plots" and elapsed_us + 1_000_000 // FPS >= interval_us:
            precompute_charts(self.scene(now + interval_us - elapsed_us), *self._widget.size)
        elif (
            self._painters_pending
            and self._first_picture_at
            and wall_now - self._first_picture_at > IMPORT_DELAY_US
        ):
            self._painters_pending = False
            Thread(target=import_painters, name="imports", daemon=True).start()

    def _frame_interval_us(self) -> int:
        """Return how long a frame may stay on the screen if the user does nothing."""
        has_new_facts = self._facts_since_paint or bool(self.facts)
        large = bool(self.view.sample)
        figures = self._only_figures_changed()
        interval = self.appearance.frame_interval_us(
            news=has_new_facts, large=large, figures=figures
        )
        if figures and self.view.events is self._painted.events and engine_info(self.view):
            # An external system has no messages to replay, and its figures change once per poll.
            return max(interval, IDLE_US)
        if self.selection.screen == "home" and self.appearance.motion:
            return min(interval, CROWDED_STEP_US if large else STEP_US)
        return interval

    def _only_figures_changed(self) -> bool:
        """Return whether only numbers, such as counters and rates, have changed on the screen since
        the last frame.
        """
        return (
            self.selection.screen in FIGURES
            and self.playback.following
            and only_figures_changed(self._painted, self.view)
        )

    def _must_fold(self) -> bool:
        """Return whether the queued events should be applied to the cluster view now. They are
        applied if they have waited long enough, if the queue is long, or if a frame is due.
        """
        if not self.facts:
            return False
        wall_now = clock.now()
        return (
            wall_now - self._folded_at >= BATCH_US
            or len(self.facts) >= BATCH_FACTS_MAX
            or wall_now - self._painted_at >= self._frame_interval_us()
        )

    def _fold(self, until: int) -> None:
        """Apply queued facts to the cluster view until the queue is empty or the deadline `until`
        passes.
        """
        self._folded_at = clock.now()
        while self.facts and clock.now() < until:
            count = min(len(self.facts), FACTS_AT_ONCE)
            batch = [self.facts.popleft() for _ in range(count)]
            self.view = fold(self.view, batch)
            self.playback.observe(batch, self.view, self._now(self.view))
        if self.options.on_view is not None:
            self.options.on_view(self.view)
        self._facts_since_paint = self._cleanup_pending = True

    def _advance_playback(self, now: int) -> None:
        """Advance the playback by the time since the last tick."""
        at = clock.now()
        elapsed_us, self._ticked_at = at - (self._ticked_at or at), at
        if self.playback.player.playing and self._final_state is None:
            self.playback.advance(elapsed_us, now)
            self._facts_since_paint = True
            self._dirty |= not self.playback.player.playing
        if self.playback.timeline.trouble != self._trouble:
            self._trouble = self.playback.timeline.trouble
            self.say(self._trouble)

    def paint(self, now: int) -> None:
        """Paint and display the frame for the time `now`."""
        width, height = self._widget.size
        self._dirty = self._facts_since_paint = False
        self._painted_at = clock.now()
        if not self._first_picture_at and is_drawable(self.view):
            self._first_picture_at = self._painted_at
        self._painted = self.view
        if width and height:
            self.frames += 1
            self._keep_stories(now)
            scene = self.scene(now)
            self.inspector.follow(scene, looking=self.selection.screen == "key")
            if scene.inspection is not self.inspector.seen:
                scene = replace(scene, inspection=self.inspector.seen)
            self._widget.show(self._pointer.paint(self.frame(scene, width, height), scene))

    def _keep_stories(self, now: int) -> None:
        """Save the messages that nodes exchanged during the user's reads and writes and during node
        failures. The user can then still view those messages after the trace buffer has discarded
        them.
        """
        view, shown = self.playback.moment(self.view, now)
        speed = self.clockwork.state().speed if self.clockwork and self.playback.following else None
        look = keep_stories(self.selection.look, view, shown, self.followed_key, speed)
        if look is not self.selection.look:
            self.selection = replace(self.selection, look=look)

    def scene(self, now: int) -> Scene:
        view, shown = self.playback.moment(self.view, now)
        if self._final_state is not None:
            view, shown = self._final_state.view, self._final_state.now
        selected = self.selection.selected
        return Scene(
            view=view,
            now=shown,
            selected=selected if selected in view.nodes else None,
            look=self.selection.look,
            plot=self.selection.plot,
            inspection=self.inspector.seen,
            room=self.selection.room if self.selection.room in view.rooms.by_name else "",
            application=self.selection.application,
            own=self.faults.injector is not None,
            guest=self.options.remote,
            foreign=self.options.foreign,
            frozen=not self.playback.following,
            live=not self._ended and any(node.connected for node in view.nodes.values()),
            notice=self._notice,
            motion=self.appearance.motion,
            glyphs=self.appearance.glyphs,
            colour=self.appearance.depth != "none",
            zone_us=self._zone_us,
            source=self.options.title,
            simulated=self.clockwork.state() if self.clockwork is not None else None,
            compare=self._compare.state,
            line=self.playback.line(now) if self.playback.timeline.count else None,
            filter=self.command_line.filter,
            scroll=self.selection.scroll,
            typing=self.command_line.line or self.inspector.line,
            followed_key=self.followed_key,
            writable=self.operations.store is not None,
            operation=self.operations.latest,
            partition=self.selection.partition,
            term=self.selection.term,
            ring=self.selection.ring,
            group=self.selection.group,
            tutorial=self.options.tutorial,
        )

    def frame(self, scene: Scene, width: int, height: int) -> Frame:
        if width < SMALLEST[0] or height < SMALLEST[1]:
            frame = Frame(width, height)
            message = f"Enlarge the terminal to at least {SMALLEST[0]}x{SMALLEST[1]}."
            for y, line in enumerate(wrap(message, width)[:height]):
                frame.text(0, y, line)
            return frame
        if not is_drawable(scene.view):
            stage = startup_progress(self.options, scene.view)
            return paint_start(scene, width, height, stage, self.options.expected)
        screen = self.selection.screen
        frame = paint_screen(screen, scene, width, height)
        if self.selection.help:
            paint_help(frame, scene, screen)
        elif scene.term:
            from tui.screens.sheets.term_sheet import paint_term  # Not needed for the first frame.

            paint_term(frame, scene)
        return frame

    def action_do(self, action: Action) -> None:
        """Handle a keyboard shortcut, and repaint immediately. The repaint doesn't wait for queued
        events to be applied.
        """
        if action == "tutorial" and not self.options.tutorial:
            action = "turn"  # Without a tutorial, `t` is the same as `T`.
        self.do(resolve_action(action, self.selection.screen))
        self._dirty = True
        if clock.now() - self._painted_at >= 1_000_000 // FPS:
            # A key that is held down repaints at most once per tick.
            self.paint(self._now(self.view))

    def do(self, action: Action) -> None:
        """Perform the action of a shortcut, a click or a command."""
        if action == "quit":
            self.leave()
        elif self.options.remote and not BY_ACTION[action].remote:
            self.say("This action is not available in the browser view.")
        elif self._final_state is not None:
            return
        elif (
            self._close_term(action)
            or self._pointer.handle_action(action)
            or self._delegate_action(action)
        ):
            pass
        else:
            BY_ACTION[action].does(self, action)

    def _close_term(self, action: Action) -> bool:
        """Close the glossary definition, if one is open. Return True if the shortcut `action` needs
        no further handling.
        """
        if not self.selection.term:
            return False
        self.selection = replace(self.selection, term="")
        return action in ("back", "explain", "help")

    def inject_fault(self, action: Action) -> None:
        """Inject the fault of a keyboard shortcut into the selected node."""
        selected = self.selection.selected if self.selection.selected in self.view.nodes else None
        if action == "start":
            selected = start_target(self.view, selected) or selected
        elif (
            selected is None
            and action in ("kill", "pause", "isolate")
            and self._suggest_node(action)
        ):
            return
        self.faults.do(ORDERS[action], self.view, *((selected,) if selected else ()))

    def _suggest_node(self, action: Action) -> bool:
        """Select a node for a fault shortcut that was pressed with no node selected. The user is
        then asked to press the shortcut again to confirm.
        """
        scene, key = self.displayed_scene(), BY_ACTION[action]
        node = choose_node(scene.view, scene.now, scene.followed_key, None)
        if node is None or not offered(key, replace(scene, selected=node)):
            return False
        self.selection = replace(self.selection, selected=node)
        self.say(f"Selected {node}. Press {key.cap} again to {action} it, or select another node.")
        return True

    # --- Stored keys -----------------------------------------------------------------------------

    def follow_key(self, key: str) -> None:
        """Select a stored key for all screens to track."""
        self.followed_key = key
        self.inspector.show_key(key)
        look = replace(self.selection.look, story=None, step=None, only=None)
        self.selection = replace(self.selection, partition=None, look=look)

    def find_key(self) -> None:
        self.inspector.open_prompt()

    def submit(self, kind: Literal["put", "get"], key: str, value: str = "") -> None:
        """Read or write a key. A read-only dashboard can't send the request. For a read, it opens
        the tab that shows the key's replicas instead.
        """
        if self.operations.store is None:
            if kind == "get":
                self.selection = open_screen(self.selection, "key")
                self.follow_key(key)
            self.say(READ_ONLY if kind == "put" else LOOKUP_ONLY)
            return
        if kind == "put" and not self.playback.following:
            self.say(SHOWING_PAST)
            return
        now = self.live_time()
        node = choose_node(self.view, now, key, self.selection.selected)
        operation = KeyOperation(kind, key, value, node or NOBODY, now)
        if problem := validate(operation) or ("" if node else "no node is running"):
            self.say(f"Nothing was sent, because {problem}.")
            return
        self.playback.press("live", now)
        self.follow_key(key)
        self.operations.start(operation, self.view)

    def _on_operation(self, operation: KeyOperation) -> None:
        notice = describe_operation(operation)
        if operation.outcome != "pending":
            self.mark_operation(operation)
        elif self.clockwork is not None and self.clockwork.state().paused:
            notice += " The simulation is paused; press space to resume it."
        self.say(notice)

    def mark_operation(self, operation: KeyOperation) -> None:
        """Put a finished operation on the timeline."""
        if (buffer := self.playback.buffer) is not None:
            buffer.mark(RecordedMark(operation.at, mark_label(operation), KEY_MARK, buffer.count))

    def explain_term(self, word: str) -> None:
        self.selection = replace(self.selection, term=word, help=False)

    def replay_failure(self) -> None:
        self.say(self._replay.start(self.playback, self.view, self.live_time()))

    def open_command_line(self, action: Action) -> None:
        self.command_line.open(action)

    def show_page_addresses(self) -> None:
        self.say(self.options.pages)

    def select(self, action: Action) -> None:
        screen = self.selection.screen
        if screen == "key" and action in ("next_node", "previous_node"):
            if key := self.inspector.neighbour(1 if action == "next_node" else -1):
                self.follow_key(key)
            return
        if screen == "ring" and action in ("left", "right") and not self.view.observed.rings:
            from tui.screens.panels.ring_state import marked_partition

            self.selection = replace(
                self.selection, partition=marked_partition(self.displayed_scene())
            )
        self.selection = after_key(self.selection, action, *self._displayed_moment())
        if action == "find_anywhere":
            self.find_key()
        elif action == "applications" and self.selection.screen != "applications":
            self.say("The list of applications is available only for Erlang nodes.")

    def move_in_time(self, action: Action) -> None:
        if action == "live" and self._replay.leave(self.playback):
            self.say("")
        else:
            self.say(self.playback.press(MOVES[action], self._now(self.view)))

    def explain(self) -> None:
        """Turn the explanation of on-screen terms on or off."""
        self.selection = replace(self.selection, help=False)
        self._pointer.explain()

    def copy_chosen(self) -> None:
        text = clipboard_text(self.scene(self._now(self.view)), self.selection.screen)
        if text:
            self.copy_to_clipboard(text)
        self.say(f"Copied {text}" if text else NOTHING_TO_COPY)

    def save_picture(self) -> None:
        self._widget.styled = True
        svg = self.export_screenshot(title=f"masterless {self.selection.screen}")
        self._widget.styled = False
        self._saver.picture(
            svg, SCREEN_TITLES[self.selection.screen].lower(), self._displayed_moment()[1]
        )

    def save_recording(self) -> None:
        name, now = self.options.title, self._now(self.view)
        self._saver.buffer(self.playback.buffer, self.view, name, now)

    def _displayed_moment(self) -> tuple[ClusterView, int]:
        """Return the view that is shown, and its time."""
        return self.playback.moment(self.view, self._now(self.view))

    def _delegate_action(self, action: Action) -> bool:
        """Pass a keyboard shortcut to the Compare tab and then to the simulation. Return whether
        either of them handled the shortcut.
        """
        if self.selection.screen == "compare" and self._compare.press(action):
            return True
        if action == "step_on" and self.playback.at_end and self.clockwork is not None:
            self.playback.press("live", self._now(self.view))
        shows_past = not self.playback.following and action not in ("rewind", "step_event")
        if self.clockwork is None or shows_past:
            return False
        notice = self.clockwork.press(action, self._displayed_moment()[1])
        if notice:
            self.say(notice)
        return notice is not None

    def reset_history(self, view: ClusterView | None = None, *, until: int = 0) -> None:
        """Clear the timeline when the event source restarts. If `view` is given, the source
        restarts from that state instead of from the beginning.

        Timeline marks for the user's reads and writes up to the time `until` are kept, because
        those operations will be replayed.
        """
        marks = self.playback.timeline.marks
        kept = [m for m in marks if m.kind == "user" or (m.kind == KEY_MARK and m.t <= until)]
        self.operations.cancel()
        self.selection = replace(self.selection, look=EMPTY_SELECTION)
        self.facts.clear()
        self.view = view or ClusterView()
        self.playback = TimelineView(before=self.view, kept=kept)
        self._pointer.forget()
        self._dirty = True

    def check_action(self, action: str, parameters: tuple[object, ...]) -> bool | None:  # noqa: ARG002
        """Disable the shortcuts while a prompt is open."""
        return not (
            self.inspector.typing or self.command_line.line or self.faults.awaits_confirmation
        )

    def on_key(self, event: Key) -> None:
        """Pass a key press to the open prompt or confirmation."""
        if self.faults.handle_confirmation(event.key):
            return
        if self.command_line.line is not None:
            if event.key == "ctrl+c":
                self.leave()
            self.command_line.key(event.key, event.character)
            self._dirty = True
            return
        if self.inspector.typing:
            if event.key == "ctrl+c":
                self.leave()
            entered = self.inspector.seen.typing if event.key in ENTERS else ""
            self.inspector.handle_key(event.key, event.character)
            if entered:
                self.follow_key(entered)
        elif event.key in BOUND:
            # The key arrived before the preceding Enter closed the prompt, so its binding was skipped.
            self.action_do(BOUND[event.key])

    def on_paste(self, event: Paste) -> None:
        self.command_line.paste(event.text)
        self.inspector.paste(event.text)
        self._dirty = True

    def change_appearance(self, options: AppearanceOptions) -> None:
        self.appearance = changed_appearance(self.appearance, options)
        self._widget.set_appearance(self.appearance)

    def live_time(self) -> int:
        """Return the current time of the live view, in microseconds."""
        return self._now(self.view)

    def displayed_scene(self) -> Scene:
        """Return the displayed scene, which is either live or at the playback position."""
        return self.scene(self._now(self.view))

    def on_frame_view_chosen(self, message: FrameView.Chosen) -> None:
        if self._mouse_enabled():
            self._pointer.click(message.hit, message.x)

    def on_frame_view_turned(self, message: FrameView.Turned) -> None:
        if self._mouse_enabled():
            self._pointer.scroll_wheel(message.hit, message.step)

    def _mouse_enabled(self) -> bool:
        """Return whether the mouse is enabled. It is disabled in a prompt and during shutdown."""
        self._dirty = True
        typing = self.command_line.line is not None or self.inspector.typing
        return not (typing or self._final_state is not None or self.faults.handle_confirmation(""))

    def press_schedule(self, name: str) -> bool:
        """Select a schedule on the Compare tab. Return False if no schedule has this name."""
        return self.selection.screen == "compare" and self._compare.choose(name)

    def on_frame_view_resized(self) -> None:
        """Paint at the new size at once, not at the next tick."""
        self.paint(self._now(self.view))

    def say(self, notice: str) -> None:
        """Show a notice for a few seconds."""
        if self._final_state is not None:
            return
        self._notice = notice
        self._notice_until = clock.now() + NOTICE_US
        self._dirty = True

    def _changed(self) -> None:
        self._dirty = True

    def _report_fault(self, message: str) -> None:
        """Show a notice about an injected fault. If the user has rewound the display, the notice
        also explains how to return to the live view.
        """
        if not self.playback.following:
            message = (
                f"{message.rstrip('.')}. The display shows the past; press L to return to live."
            )
        self.say(message)

    def switch_program(self) -> None:
        """Stop the cluster, and let the caller switch between the demo and the tutorial."""
        if self.options.tutorial:
            self.leave()
            self.switching = True
        else:
            self.say(f"To take the tutorial, run {PROGRAM} learn")

    def leave(self) -> None:
        """Stop everything and exit. A second call exits at once."""
        self.switching = False
        if self._leaving is not None:
            self.exit(0)
            return
        owns_faults = self.faults.injector is not None and not self.options.remote
        self.say(self.faults.exit_notice if owns_faults else DISCONNECTING)
        self._final_state = FinalState(*self._displayed_moment())
        self._leaving = asyncio.create_task(self._leave(), name="leave")

    async def _leave(self) -> None:
        if self._source is not None:
            self._source.cancel()
        await self._saver.finish()
        await self._compare.stop()
        await self.inspector.stop()
        await self.operations.stop()
        await self.faults.stop()
        if self._source is not None:
            await asyncio.wait([self._source])
        self.exit(0)
