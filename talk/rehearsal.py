"""Records a performance in a `.rec` file that the dashboard can play, and keeps how long slides took.

Facts are written as they are folded, by the writer of `masterless record`. Marks of kind `talk` stand between
them: "slide 4: its title" when a slide was entered, "slide 4 step 1", "act kill n4" and "did kill n4" around
each act, "cue die" where claims begin to count, "slide left". After the mark "another cluster" the view begins
anew, so one file holds a whole talk.

A file's time never runs backwards, but simulated worlds all begin at the same moment. Each cluster's clock is
therefore moved on until it begins after the one before, and the mark says by how much ("another cluster,
5000000 later: simulated, 3 nodes"); on real processes that is 0. Records of pairs are in `NAME.pairs.json`
beside the file.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import nullcontext, suppress
from pathlib import Path
from statistics import median
from time import monotonic
from typing import TYPE_CHECKING, Final

import msgspec
from msgspec import Struct, field

from cluster.experiments.pair_record import PairRecord
from cluster.facts import Fact
from cluster.input_limits import read_file
from cluster.undecodable import UNDECODABLE
from talk.deck.model import Deck, Slide
from tui.recording.writer import Recorder

if TYPE_CHECKING:
    from talk.stage.performance import SlideOutcome


# --- how long slides took --------------------------------------------------------------------------

# Kept in a file beside the deck, by slide title, so that an edited deck keeps the times of slides that stayed.

TIMINGS_MAX: Final = 20
"""Kept in a file, the newest ones. More make the usual time slower to follow a deck that changes."""
BYTES_MAX: Final = 1_048_576
"""Of a file: twenty rehearsals of a hundred slides are a tenth of it."""


class TalkTiming(Struct, frozen=True):
    """The time that each part of one rehearsal took."""

    slides: dict[str, float] = {}
    """Seconds on each slide, by `names`."""
    claims: dict[str, float] = {}
    """Seconds until each claim that waits for something held, by its sentence."""


class TalkTimings(Struct, frozen=True):
    """All that is known, oldest first."""

    timings: tuple[TalkTiming, ...] = field(default=(), name="tellings")

    def usual(self, name: str) -> float | None:
        """A slide's median, in seconds; None: it was never shown."""
        took = [timing.slides[name] for timing in self.timings if name in timing.slides]
        return median(took) if took else None

    def waits(self, claim: str, most: int = 5) -> tuple[float, ...]:
        """The times that a claim took lately, oldest first."""
        took = [timing.claims[claim] for timing in self.timings if claim in timing.claims]
        return tuple(took[-most:])


UNKNOWN: Final = TalkTimings()


class TimingError(Exception):
    """The file cannot be used. One sentence."""


def names(slides: Sequence[Slide]) -> list[str]:
    """The name of each slide in this file: its title, and a number where two have the same."""
    seen: Counter[str] = Counter()
    called: list[str] = []
    for slide in slides:
        title = slide.title or "(no title)"  # verbatim
        seen[title] += 1
        called.append(title if seen[title] == 1 else f"{title} ({seen[title]})")
    return called


def file_of(deck: Deck) -> Path:
    """The path of a deck's timings: beside the deck, `talk.md` has `talk.pace.json`."""
    return Path(deck.path).with_suffix(".pace.json")


def known(deck: Deck) -> TalkTimings:
    """Times of earlier rehearsals; none without a file. Raises TimingError."""
    path = file_of(deck)
    try:
        return msgspec.json.decode(read_file(path, BYTES_MAX), type=TalkTimings)
    except FileNotFoundError:
        return UNKNOWN
    except OSError as error:
        raise TimingError(f"{path} cannot be read: {error.strerror}") from None
    except UNDECODABLE as error:
        raise TimingError(f"{path} holds no rehearsals' times: {error}") from None


def keep(deck: Deck, timing: TalkTiming) -> Path:
    """Adds one rehearsal to the file, whole or not at all. Raises TimingError."""
    path = file_of(deck)
    pace = TalkTimings((*known(deck).timings, timing)[-TIMINGS_MAX:])
    draft = path.with_suffix(".draft")
    try:
        draft.write_bytes(msgspec.json.format(msgspec.json.encode(pace), indent=1))
        draft.replace(path)
    except OSError as error:
        raise TimingError(f"{path} cannot be written: {error.strerror}") from None
    return path


# --- the recording ---------------------------------------------------------------------------------

KIND: Final = "talk"
"""Of the marks that a rehearsal makes."""
RENEWED: Final = "another cluster"  # verbatim
LEFT: Final = "slide left"  # verbatim
GAP_US: Final = 1_000
"""Between the last moment of one cluster and the first of the next, in the file's time."""


class Rehearsal:
    """Records one performance; a context manager. Then `timing` has how long everything took."""

    def __init__(
        self, path: Path, deck: Deck, now: int, clock: Callable[[], float] = monotonic
    ) -> None:
        """A new file. Raises OSError, also when there is one already."""
        self.path = path
        self.timing = TalkTiming()
        self._recorder = Recorder(path, deck.title, now, "talk")
        self._called = names(deck.slides)
        self._clock = clock
        self._began = clock()
        self._pairs: dict[str, PairRecord] = {}
        self._later = 0
        """How much later than its cluster's clock the file's time is."""
        self._last = 0
        self.trouble = ""
        """Why nothing more is recorded; empty: all is."""
        self.complain: Callable[[str], None] = lambda _said: None
        """Called once with that reason; the talk goes on."""
        self._slides: dict[str, float] = {}
        self._claims: dict[str, float] = {}

    @property
    def facts(self) -> int:
        return self._recorder.facts

    # --- what a performance tells ------------------------------------------------------------------

    def renewed(self, now: int, label: str) -> None:
        """Another cluster took the place of the one before."""
        self._later = max(0, self._last + GAP_US - now) if self._last else 0
        self._write(lambda: self._recorder.renew(now, self._later))
        self._mark(f"{RENEWED}, {self._later} later: {label}", now)  # verbatim

    def folded(self, facts: Sequence[Fact], now: int) -> None:
        self._write(lambda: self._recorder.observe(facts, now))
        self._last = max(self._last, now + self._later)

    def marked(self, label: str, now: int) -> None:
        word, _, rest = label.partition(" ")
        if word == "slide" and rest.isdecimal():
            label = f"{label}: {self._called[int(rest) - 1]}"
            self._began = self._clock()
        self._mark(label, now)

    def played(self, record: PairRecord) -> None:
        self._pairs[record.name] = record

    def left(self, shown: SlideOutcome) -> None:
        name = self._called[shown.place]
        self._slides[name] = self._slides.get(name, 0.0) + self._clock() - self._began
        for judgement in shown.judgements:
            if judgement.state == "held" and judgement.claim.when == "within":
                self._claims[judgement.text] = (judgement.at - judgement.since) / 1e6
        self._mark(LEFT, shown.left)

    def _mark(self, label: str, now: int) -> None:
        self._write(lambda: self._recorder.note(label, KIND, now))
        self._last = max(self._last, now + self._later)

    def _write(self, write: Callable[[], None]) -> None:
        """A disk that is full ends the recording, not the talk."""
        if self.trouble:
            return
        try:
            write()
        except OSError as error:
            self.trouble = error.strerror or str(error)
            self.complain(f"nothing is recorded any more: {self.trouble}")

    # --- the end -----------------------------------------------------------------------------------

    def end(self) -> None:
        """Completes the file and writes the pairs beside it."""
        self._write(self._recorder.end)
        self.timing = TalkTiming(self._slides, self._claims)
        if self._pairs and not self.trouble:
            beside(self.path).write_bytes(msgspec.json.encode(self._pairs))

    def __enter__(self) -> Rehearsal:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        try:
            if kind is None or not issubclass(kind, OSError):
                self.end()
        finally:
            with suppress(OSError) if self.trouble else nullcontext():
                self._recorder.close()


def beside(path: Path) -> Path:
    """The file with the records of a recording's pairs."""
    return path.with_suffix(".pairs.json")
