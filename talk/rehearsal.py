"""Recording of a performance to a `.rec` file, and storage of slide timings.

Facts are written as they are applied to the view, in the format of `masterless record`, so the
dashboard can replay the file. Marks of kind `talk` appear between the facts: "slide 4: TITLE" when
a slide is entered, "slide 4 step 1", "act kill n4" and "did kill n4" around each action, "cue die"
where claims start to count, and "slide left". The mark "another cluster" resets the view, so one
file can contain a whole talk.

Timestamps in a file never decrease, but all simulations start at the same time. Each cluster's
clock is therefore shifted to start after the previous cluster, and the mark records the offset
("another cluster, 5000000 later: simulated, 3 nodes"). The offset is 0 for real processes.
Experiment results are saved next to the recording in `NAME.pairs.json`.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import nullcontext, suppress
from pathlib import Path
from statistics import median
from time import monotonic
from typing import TYPE_CHECKING, Final

import msgspec
from msgspec import Struct, field

from cluster.config import TimeUs
from cluster.experiments.pairs.model import ExperimentRecord
from cluster.facts.envelope import Fact
from cluster.observe.recording.writer import Recorder
from cluster.util.atomic_files import replace_atomically
from cluster.util.input_limits import read_file
from cluster.util.output_files import EXPERIMENT_RESULTS
from cluster.util.undecodable import UNDECODABLE
from talk.deck.model import Deck
from talk.slideshow.backends.rehearsal_format import (
    KIND,
    LEFT,
    RENEWED,
    experiment_results_path,
    slide_names,
)
from tui.dashboard.saving import write_output

if TYPE_CHECKING:
    from talk.slideshow.performance import SlideOutcome


# --- slide timings ---------------------------------------------------------------------------------

# Timings are stored next to the deck and keyed by slide title, so they survive edits to other
# slides.

TIMINGS_MAX: Final = 20
"""Number of recent rehearsals to keep. A larger number makes the median slower to reflect changes
to the deck.
"""
BYTES_MAX: Final = 1_048_576
"""Maximum size of a timings file in bytes. Twenty rehearsals of 100 slides use about a tenth of
this.
"""


class RehearsalTiming(Struct, frozen=True):
    """The slide and claim timings of one rehearsal."""

    slides: dict[str, float] = {}
    """Seconds spent on each slide, keyed by the names from `slide_names`."""
    claims: dict[str, float] = {}
    """Seconds until each `within` claim became true, keyed by the claim's text."""


class TalkTimings(Struct, frozen=True, forbid_unknown_fields=True):
    """The timings of all saved rehearsals, oldest first."""

    timings: tuple[RehearsalTiming, ...] = field(default=(), name="tellings")

    def median_slide_seconds(self, name: str) -> float | None:
        """Return the median seconds spent on a slide, or None if it was never rehearsed."""
        durations = [timing.slides[name] for timing in self.timings if name in timing.slides]
        return median(durations) if durations else None

    def recent_claim_durations_s(self, claim: str, limit: int = 5) -> tuple[float, ...]:
        """Return the seconds that a claim took to become true in recent rehearsals, oldest first."""
        durations = [timing.claims[claim] for timing in self.timings if claim in timing.claims]
        return tuple(durations[-limit:])


UNKNOWN: Final = TalkTimings()


class TimingError(Exception):
    """The timings file can't be read or written."""


def timings_path(deck: Deck) -> Path:
    """Return the path of a deck's timings file, such as `talk.pace.json` for `talk.md`."""
    return Path(deck.path).with_suffix(".pace.json")


def load_timings(deck: Deck) -> TalkTimings:
    """Load the timings of earlier rehearsals. Raise `TimingError` if the file exists but is
    unusable.
    """
    path = timings_path(deck)
    try:
        return msgspec.json.decode(read_file(path, BYTES_MAX), type=TalkTimings)
    except FileNotFoundError:
        return UNKNOWN
    except OSError as error:
        raise TimingError(f"cannot read {path}: {error.strerror}") from None
    except UNDECODABLE as error:
        raise TimingError(f"{path} is not a valid rehearsal timings file: {error}") from None


def save_timing(deck: Deck, timing: RehearsalTiming) -> Path:
    """Atomically add a rehearsal to the timings file, and return its path. Raise `TimingError` on
    failure.
    """
    path = timings_path(deck)
    timings = TalkTimings((*load_timings(deck).timings, timing)[-TIMINGS_MAX:])
    try:
        with replace_atomically(path) as temporary:
            temporary.write_bytes(msgspec.json.format(msgspec.json.encode(timings), indent=1))
    except OSError as error:
        raise TimingError(f"cannot write {path}: {error.strerror}") from None
    return path


# --- the recording ---------------------------------------------------------------------------------

GAP_US: Final = 1_000
"""Gap between consecutive clusters in the recording's timeline, in microseconds."""


class RehearsalRecorder:
    """A context manager that records one performance. After it exits, `timing` contains the
    measured durations.
    """

    def __init__(
        self, path: Path, deck: Deck, now: TimeUs, clock: Callable[[], float] = monotonic
    ) -> None:
        """Create the recording file. Raise `OSError` on failure, including when the file already
        exists.
        """
        self.path = path
        self.timing = RehearsalTiming()
        self._recorder = Recorder(path, deck.title, now, "talk")
        self._slide_names = slide_names(deck.slides)
        self._clock = clock
        self._slide_started_s = clock()
        self._pairs: dict[str, ExperimentRecord] = {}
        self._offset_us = 0
        """Offset of the recording's timestamps from the current cluster's clock, in microseconds.
        """
        self._last_us = 0
        self.error_message = ""
        """The error that stopped the recording, or an empty string."""
        self.complain: Callable[[str], None] = lambda _message: None
        """Callback that receives the error message if recording stops. The talk continues."""
        self._slides: dict[str, float] = {}
        self._claims: dict[str, float] = {}

    @property
    def fact_count(self) -> int:
        return self._recorder.fact_count

    # --- performance events ------------------------------------------------------------------------

    def renewed(self, now: TimeUs, label: str) -> None:
        """Record that a new cluster replaced the previous one."""
        self._offset_us = max(0, self._last_us + GAP_US - now) if self._last_us else 0
        self._write_or_stop_recording(lambda: self._recorder.switch_cluster(now, self._offset_us))
        self._write_marker(f"{RENEWED}, {self._offset_us} later: {label}", now)

    def folded(self, facts: Sequence[Fact], now: TimeUs) -> None:
        self._write_or_stop_recording(lambda: self._recorder.record_facts(facts, now))
        self._last_us = max(self._last_us, now + self._offset_us)

    def marked(self, label: str, now: TimeUs) -> None:
        word, _, rest = label.partition(" ")
        if word == "slide" and rest.isdecimal():
            label = f"{label}: {self._slide_names[int(rest) - 1]}"
            self._slide_started_s = self._clock()
        self._write_marker(label, now)

    def played(self, record: ExperimentRecord) -> None:
        self._pairs[record.name] = record

    def left(self, outcome: SlideOutcome) -> None:
        name = self._slide_names[outcome.slide_index]
        self._slides[name] = self._slides.get(name, 0.0) + self._clock() - self._slide_started_s
        for result in outcome.results:
            if result.state == "held" and result.claim.when == "within":
                self._claims[result.text] = (result.at - result.since) / 1e6
        self._write_marker(LEFT, outcome.left)

    def _write_marker(self, label: str, now: int) -> None:
        self._write_or_stop_recording(lambda: self._recorder.add_mark(label, KIND, now))
        self._last_us = max(self._last_us, now + self._offset_us)

    def _write_or_stop_recording(self, write: Callable[[], None]) -> None:
        """Call `write` to add data to the recording.

        If the write fails, for example because the disk is full, recording stops and the talk
        continues.
        """
        if self.error_message:
            return
        try:
            write()
        except OSError as error:
            self.error_message = error.strerror or str(error)
            self.complain(f"recording stopped: {self.error_message}")

    # --- finishing ---------------------------------------------------------------------------------

    def finish_recording(self) -> None:
        """Finish the recording, and save the experiment results next to it."""
        self._write_or_stop_recording(self._recorder.finish_file)
        self.timing = RehearsalTiming(self._slides, self._claims)
        if self._pairs and not self.error_message:
            results = msgspec.json.encode(self._pairs).decode()
            write_output(experiment_results_path(self.path), results, EXPERIMENT_RESULTS)

    def __enter__(self) -> RehearsalRecorder:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        try:
            if kind is None or not issubclass(kind, OSError):
                self.finish_recording()
        finally:
            with suppress(OSError) if self.error_message else nullcontext():
                self._recorder.close()
