"""The backend that replays a rehearsal's recording. Claims are reevaluated from the recorded facts.

Slides are matched by title, so reordering the deck doesn't invalidate a recording. If a slide was
visited several times, the visit with the most actions is used, and the latest one breaks a tie.

Playback pauses before each action until a cue requests it, so the speaker can be slower or faster
than in the rehearsal. It also stops at the end of each slide. A slide or action that wasn't
recorded raises `TalkBackendError`.
"""

from __future__ import annotations

import asyncio
import re
from collections import Counter
from collections.abc import Callable, Iterable
from pathlib import Path
from time import monotonic_ns
from typing import Final

import msgspec
from msgspec import Struct

from cluster.config import TimeUs
from cluster.experiments.pairs.model import ExperimentRecord
from cluster.facts.envelope import Fact
from cluster.observe.fold.fold import fold
from cluster.observe.recording.conversion import convert_experiment
from cluster.observe.recording.reader import NotARecordingError, Recording
from cluster.observe.recording.rec_format import RecordedMark
from cluster.observe.view.model import ClusterView
from cluster.util.input_limits import read_file
from cluster.util.undecodable import UNDECODABLE
from cluster.values.fault_actions import convert_stored_verb
from cluster.values.key_requests import convert_stored_request
from talk.deck.model import Act, ClusterSpec, Deck, Slide, slide_actions
from talk.deck.vocabulary import BEAM
from talk.slideshow.backends.backend import (
    SIMULATED_PREFIX,
    ActionResult,
    AwaitedActionText,
    IsNewCluster,
    ProgressSink,
    SlowdownFactor,
    TalkBackendError,
)
from talk.slideshow.backends.rehearsal_format import (
    KIND,
    LEFT,
    RENEWED,
    experiment_results_path,
    slide_names,
)

# --- the marks of a rehearsal (`talk.rehearsal`) ---------------------------------------------------

_CLUSTER: Final = re.compile(rf"{RENEWED}, (\d+) later: (.*)", re.DOTALL)
_SLIDE: Final = re.compile(r"slide \d+: (.*)", re.DOTALL)
_OPTIONAL_VERBS: Final = (BEAM, "audit", "play")
"""The actions that play even without a mark."""


class RecordedAction(Struct):
    """An action that is stored in a recording, such as `kill n4`.

    `t` is the action's timestamp in the file, and `seq` is its position in the sequence of recorded
    events.
    """

    label: str
    t: int
    seq: int
    done_t: int = 0
    """Time at which the action finished, or 0 if that wasn't recorded."""


class SlideSegment(Struct):
    """The part of a recording during which one slide was displayed.

    `t` is the start timestamp in the file, and `seq` is the start position in the sequence of
    recorded events.
    """

    name: str
    t: int
    seq: int
    offset_us: int = 0
    """Offset of the file's timestamps from the cluster's clock, in microseconds."""
    label: str = ""
    """The label of the recorded backend, such as "simulated, 3 nodes"."""
    acts: list[RecordedAction] = []
    slowdowns: list[tuple[int, float]] = []
    """Changes of the machine's slowdown factor, as (time, factor)."""
    end_t: int = 0
    """Time at which the slide was left, or 0 if the recording ended first."""
    end_seq: int = 0


class _SlideSegmentParser:
    def __init__(self) -> None:
        self.found: list[SlideSegment] = []
        self._offset_us = 0
        self._label = ""
        self._stretch = 1.0

    @property
    def _current_segment(self) -> SlideSegment | None:
        return self.found[-1] if self.found and not self.found[-1].end_t else None

    def read(self, mark: RecordedMark) -> None:
        if match := _CLUSTER.fullmatch(mark.label):
            self._offset_us, self._label = int(match[1]), match[2]
        elif match := _SLIDE.fullmatch(mark.label):
            self._end_current_segment(mark)
            stretches = [(mark.t, self._stretch)]
            self.found.append(
                SlideSegment(
                    match[1], mark.t, mark.seq, self._offset_us, self._label, [], stretches
                )
            )
        elif mark.label == LEFT:
            self._end_current_segment(mark)
        else:
            self._read_event(mark)

    def _end_current_segment(self, mark: RecordedMark) -> None:
        if (visit := self._current_segment) is not None:
            visit.end_t, visit.end_seq = mark.t, mark.seq

    def _read_event(self, mark: RecordedMark) -> None:
        keyword, _, rest = mark.label.partition(" ")
        if keyword in ("act", "did"):
            verb, space, arguments = rest.partition(" ")
            request = convert_stored_request(rest.split(" "))
            rest = request.text if request else f"{convert_stored_verb(verb)}{space}{arguments}"
        visit = self._current_segment
        if keyword == "stretch":
            self._stretch = _parse_slowdown_factor(rest)
        if visit is None:
            return
        match keyword:
            case "stretch":
                visit.slowdowns.append((mark.t, self._stretch))
            case "act" if rest.startswith(f"{BEAM} "):
                pass  # BEAM actions run again on the BEAM nodes during playback.
            case "act":
                visit.acts.append(RecordedAction(rest, mark.t, mark.seq))
            case "did":
                for recorded in visit.acts:
                    if recorded.label == rest and not recorded.done_t:
                        recorded.done_t = mark.t
                        return
            case _:
                pass


def parse_slide_segments(marks: Iterable[RecordedMark]) -> list[SlideSegment]:
    """Return the periods during which each slide was displayed in a recording, in order.

    The periods are derived from the recording's timeline marks. If the recording is truncated, the
    last period has no end time.
    """
    reader = _SlideSegmentParser()
    for note in marks:
        if note.kind == KIND:
            reader.read(note)
    return reader.found


def best_visits(recording: Recording) -> dict[str, SlideSegment]:
    """Return the visit that playback uses for each slide, by the names from `slide_names`."""
    all_visits = parse_slide_segments(recording.marks)
    if all_visits and not all_visits[-1].end_t:  # The recording is truncated.
        all_visits[-1].end_t, all_visits[-1].end_seq = recording.end_us, recording.count
    visits: dict[str, SlideSegment] = {}
    for visit in all_visits:
        best = visits.get(visit.name)
        if best is None or len(visit.acts) >= len(best.acts):
            visits[visit.name] = visit
    return visits


def missing_actions(slide: Slide, visit: SlideSegment) -> list[str]:
    """Return the slide's actions at which the playback of a visit would fail."""
    needed = [act.command_text for act in slide_actions(slide) if act.verb not in _OPTIONAL_VERBS]
    return list(Counter(needed) - Counter(recorded.label for recorded in visit.acts))


def _parse_slowdown_factor(text: str) -> float:
    try:
        return max(1.0, float(text))
    except ValueError:
        return 1.0


TICK_S: Final = 0.05
CATCH_UP_MAX_US: Final = 250_000
"""Maximum playback advance per call, in microseconds. A larger step would be visible as a jump."""
REHEARSE_HINT: Final = "record the talk again with --rehearse FILE.rec"
PAIRS_BYTES_MAX: Final = 16 * 1_048_576
"""Maximum size of the file with a talk's recorded comparisons, in bytes."""


class RecordedBackend:
    """A talk backend that replays a recording. If `real_time` is set, playback follows wall-clock time.
    Otherwise, playback advances only when `pass_time` is called.
    """

    runs_clusters = False

    def __init__(
        self,
        recording: Recording,
        deck: Deck,
        experiment_results: dict[str, ExperimentRecord],
        *,
        real_time: bool = True,
        clock_ns: Callable[[], int] = monotonic_ns,
    ) -> None:
        self.recording = recording
        self._deck = deck
        self._records = experiment_results
        self._real = real_time
        self._clock_ns = clock_ns
        self._last_ns: int | None = None
        """Wall-clock time of the last advance, or None until playback of the slide has begun."""
        self._slide_names = slide_names(deck.slides)
        self._visits = best_visits(recording)
        absent = frozenset(
            slide.number
            for slide, name in zip(deck.slides, self._slide_names, strict=True)
            if not slide.skipped and name not in self._visits
        )
        # Slides that a truncated recording lacks might have been lost, so a check must report them.
        self.missing = frozenset() if recording.cut_off else absent
        self.warning = self._describe_missing_content(len(absent))
        self._visit = SlideSegment("", recording.begin_us, recording.first, 0, "", [], [])
        self._pending_actions: list[RecordedAction] = []
        self._t = recording.begin_us
        self._position = recording.first
        self._current_action: RecordedAction | None = None
        """The action that is being replayed."""

    def _describe_missing_content(self, missing_slide_count: int) -> str:
        """Return a warning that lists the slides and experiments that are missing from the
        recording.

        Return an empty string if nothing is missing.
        """
        names = {claim.pair for slide in self._deck.slides for claim in slide.claims if claim.pair}
        shown = sum(not slide.skipped for slide in self._deck.slides)
        problems: list[str] = []
        if self.recording.cut_off:
            state = "still being written" if self.recording.being_written else "truncated"
            problems.append(f"the recording is {state}")
        elif self.recording.error:
            problems.append(self.recording.error)
        if missing_slide_count:
            problems.append(f"{missing_slide_count} of the deck's {shown} slides are missing")
        if count := len(names - set(self._records)):
            results_name = experiment_results_path(self.recording.path).name
            problems.append(
                f"{count} of {len(names)} experiment results are missing from {results_name}"
            )
        return f"{self.recording.path}: {'; '.join(problems)}: {REHEARSE_HINT}" if problems else ""

    @property
    def simulated(self) -> bool:
        return self._visit.label.startswith(SIMULATED_PREFIX)

    def label(self) -> str:
        return "recorded, simulated" if self.simulated else "recorded"

    @property
    def recorded_slide_count(self) -> int:
        """The number of the deck's slides that the recording contains."""
        return sum(name in self._visits for name in self._slide_names)

    @property
    def now(self) -> TimeUs:
        return self._t - self._visit.offset_us

    @property
    def stretch(self) -> SlowdownFactor:
        return next((s for t, s in reversed(self._visit.slowdowns) if t <= self._t), 1.0)

    # --- time ------------------------------------------------------------------------------------

    def _next_action(self) -> RecordedAction | None:
        """Return the next recorded action of the current slide, or None."""
        ahead = (recorded for recorded in self._pending_actions if recorded.t >= self._t)
        return min(ahead, key=lambda recorded: recorded.t, default=None)

    def _next_pause_time_us(self) -> int:
        """Return the time at which playback must pause next.

        This is the earliest of three times: the end of the current action, the start of the next
        action, and the end of the slide.
        """
        recorded = self._next_action()
        limit = recorded.t if recorded is not None else self._visit.end_t
        if self._current_action is not None:  # Claims count from the end of the action.
            limit = min(limit, self._current_action.done_t)
        return max(self._t, limit)

    @property
    def awaited_action(self) -> AwaitedActionText | None:
        if self._t < self._next_pause_time_us():
            return None
        recorded = self._next_action()
        return recorded.label if recorded is not None else ""

    @property
    def is_replaying_action(self) -> bool:
        return self._current_action is not None and self.awaited_action is None

    def skip_time(self, duration_us: int) -> None:
        self._t = min(self._t + duration_us, self._next_pause_time_us())

    def _sync_to_wall_clock(self) -> None:
        """Advance playback by the wall-clock time since the last call.

        The first call after a seek only starts the clock. Otherwise, the slide would miss the facts
        of the time that it took to load.
        """
        before, self._last_ns = self._last_ns, self._clock_ns()
        if self._real and before is not None:
            self.skip_time(min((self._last_ns - before) // 1_000, CATCH_UP_MAX_US))

    def take(self) -> list[Fact]:
        self._sync_to_wall_clock()
        ahead = [recorded.seq for recorded in self._pending_actions if recorded.t >= self._t]
        limit = min(ahead, default=self._visit.end_seq)
        position = max(self._position, min(self.recording.seq_at_time(self._t), limit))
        facts = self.recording.facts_between(self._position, position)
        self._position = position
        return facts

    async def pass_time(self, duration_us: int) -> None:
        if self._real:
            await asyncio.sleep(duration_us / 1e6)
        else:
            self.skip_time(duration_us)

    # --- slides and actions ------------------------------------------------------------------------

    def use_deck(self, deck: Deck) -> None:
        """Switch to an edited version of the deck, which is then used to look up slides by number."""
        self._deck, self._slide_names = deck, slide_names(deck.slides)

    def has_slide(self, slide: int) -> bool:
        return self._slide_names[slide - 1] in self._visits

    def seek(self, slide: int) -> None:
        name = self._slide_names[slide - 1]
        visit = self._visits.get(name)
        if visit is None:
            raise TalkBackendError(f"the recording has no slide “{name}”; rehearse the talk again")
        self._visit = visit
        self._pending_actions = list(visit.acts)
        self._t, self._position = visit.t, visit.seq
        self._last_ns = None

    async def prepare(
        self,
        spec: ClusterSpec,  # noqa: ARG002
        *,
        fresh: bool,  # noqa: ARG002
        progress: ProgressSink,
        slide: int = 0,
    ) -> IsNewCluster:
        progress("loading the recording")
        self.seek(slide)
        return True

    def beginning(self) -> ClusterView:
        recording, position = self.recording, self._position
        if self._visit.end_seq > position or position == recording.first:
            return recording.view(position)
        # No fact arrived during this slide. If the next slide started a new cluster, that cluster's
        # empty snapshot has the same position.
        return fold(recording.view(position - 1), recording.facts_between(position - 1, position))

    def _is_unrecorded_audit(self, action: Act) -> bool:
        """Return whether an action is an audit that wasn't recorded. An audit is read-only, so
        playback can skip it.
        """
        return action.verb == "audit" and all(
            recorded.label != action.command_text for recorded in self._pending_actions
        )

    def skip(self, act: Act) -> None:
        if self._is_unrecorded_audit(act):
            return
        recorded = self._take_recorded_action(act)
        self._t = max(self._t, recorded.done_t or recorded.t)

    async def perform(self, act: Act, progress: ProgressSink) -> ActionResult:
        """Replay the recording up to the end of an action."""
        if act.verb == "play":
            record = self._records.get(act.args[0])
            if record is None:
                raise TalkBackendError(
                    f"the recording has no result for the experiment {act.args[0]}"
                )
            if any(recorded.label == f"play {record.name}" for recorded in self._pending_actions):
                self.skip(act)
            return ActionResult(f"ran both variants of {record.name}", record)
        if self._is_unrecorded_audit(act):
            return ActionResult("skipped an audit that is not in the recording")
        recorded = self._take_recorded_action(act)
        self._t = max(self._t, recorded.t)
        progress(recorded.label)
        self._current_action = recorded
        try:
            while self._real and self._t < self._next_pause_time_us():
                await asyncio.sleep(TICK_S)
                self._sync_to_wall_clock()
        finally:
            self._current_action = None
        self._t = max(self._t, recorded.done_t)
        return ActionResult(f"{recorded.label}, as recorded")

    def _take_recorded_action(self, action: Act) -> RecordedAction:
        for recorded in self._pending_actions:
            if recorded.label == action.command_text:
                self._pending_actions.remove(recorded)
                return recorded
        raise TalkBackendError(
            f"the recording of this slide does not include the step “{action.command_text}”; rehearse the talk again"
        )

    async def stop(self) -> None:
        self.recording.close()


def open_recording(path: Path, deck: Deck, *, real_time: bool = True) -> RecordedBackend:
    """Open a rehearsal's recording and its experiment results. Raise `TalkBackendError` on failure."""
    try:
        recording = Recording(path)
    except NotARecordingError as error:
        raise TalkBackendError(f"{error}; {REHEARSE_HINT}") from None
    except OSError as error:
        raise TalkBackendError(f"{path}: {error.strerror or error}; {REHEARSE_HINT}") from None
    try:
        if not any(note.kind == KIND for note in recording.marks):
            raise TalkBackendError(
                f"{path} is not a rehearsal recording, because it contains no slides; {REHEARSE_HINT}"
            )
        records = load_experiment_results(experiment_results_path(path))
        backend = RecordedBackend(recording, deck, records, real_time=real_time)
        if not backend.recorded_slide_count:
            raise TalkBackendError(
                f"{path} is a rehearsal of another deck; it contains none of this deck's slides"
            )
        return backend
    except BaseException:
        # Close the file on any failure, including Ctrl-C.
        recording.close()
        raise


def load_experiment_results(path: Path) -> dict[str, ExperimentRecord]:
    """Load saved experiment results, or return an empty dictionary if the file is missing. Raise
    `TalkBackendError` if it's invalid.
    """
    try:
        data = read_file(path, PAIRS_BYTES_MAX)
        records = msgspec.json.decode(data, type=dict[str, ExperimentRecord])
        return {name: convert_experiment(record) for name, record in records.items()}
    except FileNotFoundError:
        return {}
    except OSError as error:
        raise TalkBackendError(f"{path}: {error.strerror or error}") from None
    except UNDECODABLE as error:
        message = f"{path} does not contain valid experiment results: {error}"
        raise TalkBackendError(
            f"{message}; restore the original file, or {REHEARSE_HINT}"
        ) from None
