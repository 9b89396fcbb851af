"""Plays a talk from the recording of a rehearsal: the same pictures, and the claims judged again.

Slides are found by title, so that a deck whose order changed still finds them. Of several visits to a slide the
one with the most acts counts, of equals the last. Time plays on from the slide's mark and stands before each act
until a cue asks for it: the speaker may be slower or quicker than at the rehearsal. At the end of a slide's
recording the picture stands still. What was not recorded is refused with a sentence.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable, Iterable
from pathlib import Path
from time import monotonic_ns
from typing import Final

import msgspec
from msgspec import Struct

from cluster.experiments.pair_record import PairRecord
from cluster.facts import Fact
from cluster.input_limits import read_file
from cluster.undecodable import UNDECODABLE
from talk.deck.model import Act, Deck, Need
from talk.deck.vocabulary import BEAM
from talk.rehearsal import KIND, LEFT, RENEWED, beside, names
from talk.stage.backend import SIMULATED_PREFIX, ActResult, Progress, TalkBackendError
from tui.recording.reader import NotARecordingError, Recording
from tui.recording.rec_format import RecordedMark
from tui.view.model import ClusterView

# --- the marks of a rehearsal (`talk.rehearsal`) ---------------------------------------------------

_CLUSTER: Final = re.compile(rf"{RENEWED}, (\d+) later: (.*)", re.DOTALL)
_SLIDE: Final = re.compile(r"slide \d+: (.*)", re.DOTALL)


class RecordedAct(Struct):
    """An act of a slide. `t` and `seq`: the file's time, and its place among the facts."""

    label: str
    t: int
    seq: int
    done_t: int = 0
    """0: the recording does not have its end."""


class SlideVisit(Struct):
    """One visit to a slide; times and places as in `RecordedAct`."""

    name: str
    t: int
    seq: int
    later: int = 0
    """How much later than the cluster's clock the file's time is."""
    label: str = ""
    """What it was recorded on: "simulated, 3 nodes"."""
    acts: list[RecordedAct] = []
    stretches: list[tuple[int, float]] = []
    """How slow the machine was: since when, and how many times longer things took."""
    end_t: int = 0
    """0: it was on when the recording ended."""
    end_seq: int = 0


class _MarkReader:
    def __init__(self) -> None:
        self.found: list[SlideVisit] = []
        self._later = 0
        self._label = ""
        self._stretch = 1.0

    @property
    def _here(self) -> SlideVisit | None:
        return self.found[-1] if self.found and not self.found[-1].end_t else None

    def read(self, note: RecordedMark) -> None:
        if match := _CLUSTER.fullmatch(note.label):
            self._later, self._label = int(match[1]), match[2]
        elif match := _SLIDE.fullmatch(note.label):
            self._leave(note)
            stretches = [(note.t, self._stretch)]
            self.found.append(
                SlideVisit(match[1], note.t, note.seq, self._later, self._label, [], stretches)
            )
        elif note.label == LEFT:
            self._leave(note)
        else:
            self._happened(note)

    def _leave(self, note: RecordedMark) -> None:
        if (here := self._here) is not None:
            here.end_t, here.end_seq = note.t, note.seq

    def _happened(self, note: RecordedMark) -> None:
        word, _, rest = note.label.partition(" ")
        here = self._here
        if word == "stretch":
            self._stretch = _number(rest)
        if here is None:
            return
        match word:
            case "stretch":
                here.stretches.append((note.t, self._stretch))
            case "act" if rest.startswith(f"{BEAM} "):
                pass  # done again, to the BEAM nodes that run beside the recording
            case "act":
                here.acts.append(RecordedAct(rest, note.t, note.seq))
            case "did":
                for recorded in here.acts:
                    if recorded.label == rest and not recorded.done_t:
                        recorded.done_t = note.t
                        return
            case _:
                pass


def visits(notes: Iterable[RecordedMark]) -> list[SlideVisit]:
    """All visits, in their order. The last one has no end if the recording was cut off."""
    log = _MarkReader()
    for note in notes:
        if note.kind == KIND:
            log.read(note)
    return log.found


def _number(text: str) -> float:
    try:
        return max(1.0, float(text))
    except ValueError:
        return 1.0


TICK_S: Final = 0.05
BEHIND_US: Final = 250_000
"""At most this much is played at once, however long ago the last look was: more would be a jump."""
MENDS: Final = "--rehearse FILE.rec records the talk anew"
PAIRS_BYTES_MAX: Final = 16 * 1_048_576


class RecordedBackend:
    """`real`: plays at the pace of real time; else only in `pass_time`."""

    makes = False

    def __init__(
        self,
        recording: Recording,
        deck: Deck,
        records: dict[str, PairRecord],
        *,
        real: bool = True,
        clock_ns: Callable[[], int] = monotonic_ns,
    ) -> None:
        self.recording = recording
        self._deck = deck
        self._records = records
        self._real = real
        self._clock_ns = clock_ns
        self._last_ns = clock_ns()
        self._called = names(deck.slides)
        found = visits(recording.marks)
        if found and not found[-1].end_t:  # cut off
            found[-1].end_t, found[-1].end_seq = recording.end_us, recording.count
        self._visits: dict[str, SlideVisit] = {}
        for visit in found:
            best = self._visits.get(visit.name)
            if best is None or len(visit.acts) >= len(best.acts):
                self._visits[visit.name] = visit
        absent = frozenset(
            slide.number
            for slide, name in zip(deck.slides, self._called, strict=True)
            if not slide.still and name not in self._visits
        )
        # Of a recording that was cut off they may just as well have been lost: then a check says so.
        self.missing = frozenset() if recording.cut_off else absent
        self.trouble = self._trouble(records, len(absent))
        self._visit = SlideVisit("", recording.begin_us, recording.first, 0, "", [], [])
        self._todo: list[RecordedAct] = []
        self._t = recording.begin_us
        self._place = recording.first
        self._doing: RecordedAct | None = None
        """The act that is being played."""

    def _trouble(self, records: dict[str, PairRecord], absent: int) -> str:
        """The parts of the deck that it does not have, and why; empty: it has all."""
        names = {claim.pair for slide in self._deck.slides for claim in slide.claims if claim.pair}
        shown = sum(not slide.still for slide in self._deck.slides)
        said: list[str] = []
        if self.recording.cut_off:
            goes_on = self.recording.being_written
            said.append("it is still being written" if goes_on else "it was cut off")
        elif self.recording.trouble:
            said.append(self.recording.trouble)
        if absent:
            said.append(f"{absent} of the deck's {shown} slides are not in it")
        if names - set(records):
            beside_it = beside(self.recording.path).name
            count = len(names - set(records))
            said.append(f"{count} of {len(names)} pairs are not in {beside_it} beside it")
        return f"{self.recording.path}: {'; '.join(said)}: {MENDS}" if said else ""

    @property
    def simulated(self) -> bool:
        return self._visit.label.startswith(SIMULATED_PREFIX)

    def label(self) -> str:
        return "recorded, simulated" if self.simulated else "recorded"

    @property
    def slides(self) -> int:
        """The number of the deck's slides that are in it."""
        return sum(name in self._visits for name in self._called)

    @property
    def now(self) -> int:
        return self._t - self._visit.later

    @property
    def stretch(self) -> float:
        return next((s for t, s in reversed(self._visit.stretches) if t <= self._t), 1.0)

    # --- time ------------------------------------------------------------------------------------

    def _next(self) -> RecordedAct | None:
        """The next act of this slide; None: there is no other."""
        ahead = (recorded for recorded in self._todo if recorded.t >= self._t)
        return min(ahead, key=lambda recorded: recorded.t, default=None)

    def _limit(self) -> int:
        """The moment where time stops: the end of the act that is played, the next act, or the end of the slide."""
        recorded = self._next()
        limit = recorded.t if recorded is not None else self._visit.end_t
        if self._doing is not None:  # what it brought about counts from its end on
            limit = min(limit, self._doing.done_t)
        return max(self._t, limit)

    @property
    def stands(self) -> str | None:
        if self._t < self._limit():
            return None
        recorded = self._next()
        return recorded.label if recorded is not None else ""

    def _play(self, us: int) -> None:
        self._t = min(self._t + us, self._limit())

    def _pass(self) -> None:
        """Plays what has gone by since the last call."""
        now = self._clock_ns()
        passed_us, self._last_ns = (now - self._last_ns) // 1_000, now
        if self._real:
            self._play(min(passed_us, BEHIND_US))

    def take(self) -> list[Fact]:
        self._pass()
        ahead = [recorded.seq for recorded in self._todo if recorded.t >= self._t]
        most = min(ahead, default=self._visit.end_seq)
        place = max(self._place, min(self.recording.place_at(self._t), most))
        facts = self.recording.between(self._place, place)
        self._place = place
        return facts

    async def pass_time(self, us: int) -> None:
        if self._real:
            await asyncio.sleep(us / 1e6)
        else:
            self._play(us)

    # --- slides and acts ---------------------------------------------------------------------------

    def seek(self, slide: int) -> None:
        name = self._called[slide - 1]
        visit = self._visits.get(name)
        if visit is None:
            raise TalkBackendError(f"the recording has no slide “{name}”: rehearse it again")
        self._visit = visit
        self._todo = list(visit.acts)
        self._t, self._place = visit.t, visit.seq
        self._last_ns = self._clock_ns()

    async def prepare(
        self,
        need: Need,  # noqa: ARG002
        *,
        fresh: bool,  # noqa: ARG002
        progress: Progress,
        slide: int = 0,
    ) -> bool:
        progress("from the recording")
        self.seek(slide)
        return True

    def beginning(self) -> ClusterView:
        return self.recording.view(self._place)

    def _only_asks(self, act: Act) -> bool:
        """Whether it is an audit that the rehearsal did not have. That changes nothing, so the recording still is one of
        this slide."""
        return act.verb == "audit" and all(recorded.label != act.words for recorded in self._todo)

    def skip(self, act: Act) -> None:
        if self._only_asks(act):
            return
        recorded = self._recorded(act)
        self._todo.remove(recorded)
        self._t = max(self._t, recorded.done_t or recorded.t)

    async def perform(self, act: Act, progress: Progress) -> ActResult:
        """Plays on to where this act had been done."""
        if act.verb == "play":
            record = self._records.get(act.args[0])
            if record is None:
                raise TalkBackendError(f"the recording has no record of the pair {act.args[0]}")
            if any(recorded.label == f"play {record.name}" for recorded in self._todo):
                self.skip(act)
            return ActResult(f"played {record.name} both ways", record)
        if self._only_asks(act):
            return ActResult("the recording has no other audit here")
        recorded = self._recorded(act)
        self._todo.remove(recorded)
        self._t = max(self._t, recorded.t)
        progress(recorded.label)
        self._doing = recorded
        try:
            while self._real and self._t < self._limit():
                await asyncio.sleep(TICK_S)
                self._pass()
        finally:
            self._doing = None
        self._t = max(self._t, recorded.done_t)
        return ActResult(f"{recorded.label}, as recorded")

    def _recorded(self, act: Act) -> RecordedAct:
        for recorded in self._todo:
            if recorded.label == act.words:
                return recorded
        raise TalkBackendError(f"nobody did “{act.words}” here in the recording: rehearse it again")

    async def stop(self) -> None:
        self.recording.close()


def open_recording(path: Path, deck: Deck, *, real: bool = True) -> RecordedBackend:
    """Opens a rehearsal's file and the records of pairs beside it. Raises TalkBackendError."""
    try:
        recording = Recording(path)
    except NotARecordingError as error:
        raise TalkBackendError(f"{error}; {MENDS}") from None
    except OSError as error:
        raise TalkBackendError(f"{path}: {error.strerror or error}; {MENDS}") from None
    try:
        if not any(note.kind == KIND for note in recording.marks):
            raise TalkBackendError(
                f"{path} is no rehearsal of a talk: there is no slide in it; {MENDS}"
            )
        backend = RecordedBackend(recording, deck, records(beside(path)), real=real)
        if not backend.slides:
            raise TalkBackendError(
                f"{path} is a rehearsal of another deck: it has none of its slides"
            )
        return backend
    except BaseException:
        # Also on Ctrl-C: a file that tells no talk must not stay open.
        recording.close()
        raise


def records(path: Path) -> dict[str, PairRecord]:
    """Records of pairs; none without a file. Raises TalkBackendError."""
    try:
        data = read_file(path, PAIRS_BYTES_MAX)
        return msgspec.json.decode(data, type=dict[str, PairRecord])
    except FileNotFoundError:
        return {}
    except OSError as error:
        raise TalkBackendError(f"{path}: {error.strerror or error}") from None
    except UNDECODABLE as error:
        why = f"{path} does not hold the records of pairs: {error}"
        raise TalkBackendError(f"{why}; put back the one that was written, or {MENDS}") from None
