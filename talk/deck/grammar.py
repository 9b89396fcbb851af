"""Parses the lines of `live`, `cue` and `claim` blocks into values, with errors that say what to write instead.

Whether a node exists on the slide is checked in `talk.deck.slide_draft`.
"""

from __future__ import annotations

import re
from collections.abc import Generator, Iterable, Mapping, Sequence
from contextlib import contextmanager
from difflib import get_close_matches
from typing import Final, NamedTuple, Protocol, get_args

from msgspec import Struct

from cluster.config import ArchitectureName
from cluster.faults import DELAY_MS_MAX, LOST_PERCENT_MAX, NOTHING, late_ms_of, percent_of
from talk.deck.limits import MISTAKES_MAX, DeckLimitError
from talk.deck.model import (
    ALL,
    Act,
    Cue,
    DeckClaim,
    DeckError,
    Freeze,
    Hold,
    Live,
    Need,
    Place,
    Predicate,
    Relation,
    Say,
    Show,
    Sleep,
    Step,
    Trigger,
    Wait,
    When,
)
from talk.deck.vocabulary import (
    ARCHITECTURES,
    AUDIT,
    BEAM,
    BEAM_ACTS,
    BEAM_PICTURES,
    KEEPS,
    LIVES,
    MASTER,
    OVERLAYS,
    PLACES,
    VERBS,
    PictureKind,
)

# --- words, durations, numbers, and the nearest known word -----------------------------------------

US: Final[dict[str, int]] = {
    "us": 1,
    "ms": 1000,
    "s": 1_000_000,
    "min": 60_000_000,
    "h": 3_600_000_000,
}
"""Units of time, in microseconds."""
NUMBER: Final = r"[0-9]+(?:,[0-9]{3})*(?:\.[0-9]+)?"
_DURATION: Final = re.compile(rf"({NUMBER})\s*(us|ms|s|min|h)")
_WORD: Final = re.compile(r'"((?:[^"\\]|\\.)*)"|(?<![^\s])#(?=\s|$).*|[^\s"]+|(")')
_LONGEST_S: Final = 24 * 3600
"""A day: a longer duration in a talk is a slip of the pen."""
_SHOWN_MAX: Final = 60
"""Characters of what somebody wrote that an error repeats."""
_LISTED_MAX: Final = 40
"""Of more words an error does not list all."""


class DeckWord(NamedTuple):
    """One word of a line; of a quoted one, what stands between the quotes."""

    text: str
    quoted: bool = False


class DeckSource:
    """One file being read: makes errors that name it."""

    def __init__(self, path: str) -> None:
        self.path = path

    def error(self, line: int, sentence: str) -> DeckError:
        """`line` counts from 1."""
        return DeckError(self.path, max(1, line), sentence)

    def words(self, text: str, line: int) -> list[DeckWord]:
        """A line's words, without its comment. Raises when a quote is not closed."""
        if text.lstrip().startswith("#"):
            return []
        found: list[DeckWord] = []
        for match in _WORD.finditer(text):
            if match[2]:
                raise self.error(line, 'a " is opened and never closed; end the caption with "')
            if match[1] is not None:
                found.append(DeckWord(re.sub(r"\\(.)", r"\1", match[1]), quoted=True))
            elif not match[0].startswith("#") or match[0][1:2].strip():
                found.append(DeckWord(match[0]))
        return found

    def bare(self, text: str, line: int) -> list[str]:
        """A line's words where nothing may be quoted."""
        found = self.words(text, line)
        quoted = next((word for word in found if word.quoted), None)
        if quoted is not None:
            raise self.error(
                line, f"nothing is quoted here; write {shown(quoted.text)} without quotes"
            )
        return [word.text for word in found]

    def duration(self, text: str, line: int, what: str) -> int:
        """Microseconds of `3s`, `250ms`, `1.5min`. `what` it is for, in an error."""
        match = _DURATION.fullmatch(text)
        if match is None:
            hint = f"{text}s" if re.fullmatch(NUMBER, text) else "3s, 500ms or 2min"
            raise self.error(
                line, f"{what} is a time with its unit, as in {hint}, not {shown(text)}"
            )
        us = number(match[1]) * US[match[2]]
        if us > _LONGEST_S * US["s"]:  # also when it is longer than any number
            raise self.error(line, f"{what} is longer than a day: {shown(text)}")
        return round(us)


def number(text: str) -> float:
    """A number as it is written: `0.5`, `499,500`."""
    return float(text.replace(",", ""))


def shown(text: str) -> str:
    """A deck's own words, quoted and short, for an error."""
    text = " ".join(text.split())
    return f"“{text if len(text) <= _SHOWN_MAX else text[: _SHOWN_MAX - 1] + '…'}”"


def instead(word: str, known: Iterable[str]) -> str:
    """A hint instead of an unknown word: the nearest known one, or all there are."""
    names = list(known)
    near = get_close_matches(word, names, n=1, cutoff=0.6)
    if near:
        return f"did you mean {near[0]}?"
    if len(names) > _LISTED_MAX:
        return "talk --words lists them"
    return f"write one of: {', '.join(names)}"


# --- conditions: `MEASURE [ARG ...] (> | >= | < | <= | =) BOUND [UNIT]` ----------------------------

# Of a measure only the name, the arguments' names and the unit matter here: a deck can be read without
# `talk.stage.measures`.

RELATIONS: Final[tuple[Relation, ...]] = get_args(Relation)
_NAME: Final = re.compile(r"[a-z][a-z0-9-]*")
_NODE: Final = re.compile(r"n([1-9][0-9]{0,2})")
_ROOM: Final = re.compile(r"room-([1-9][0-9]{0,3})")
_PARTS: Final = re.compile(r"(?P<left>[^<>=≤≥≠!]*)(?P<relation>[<>=≤≥≠!]+)(?P<right>.*)")
_BOUND: Final = re.compile(rf"(?P<number>-?{NUMBER})\s*(?P<unit>[^\s0-9].*)?")
_MEANT: Final = {"==": "=", "≥": ">=", "=>": ">=", "≤": "<=", "=<": "<="}


class MeasureSignature(Protocol):
    """The part of a measure that a reader must know."""

    @property
    def args(self) -> Sequence[str]:
        """The names of its arguments; one in brackets may be left out."""
        ...

    @property
    def unit(self) -> str:
        """The measure's unit: `s`, `ms`, `%`, a noun, or nothing."""
        ...


Measures = Mapping[str, MeasureSignature]


def predicate(source: DeckSource, text: str, line: int, measures: Measures | None) -> Predicate:
    """A condition. `measures`: those there are; None: any name will do."""
    parts = _PARTS.fullmatch(text.strip())
    if parts is None:
        raise source.error(
            line,
            f"{shown(text)} compares nothing; write MEASURE, one of > >= < <= =, and a number or `all`",
        )
    left, right = parts["left"].split(), parts["right"].strip()
    beam = left[:1] == [BEAM]
    left = left[beam:]
    known = _measure(source, left, line, measures)
    relation = _relation(source, parts["relation"], line)
    unit = known.unit if known else None
    bound = _bound(source, right, unit, line)
    said = f"{BEAM + ' ' if beam else ''}{' '.join(left)} {relation} {right}"
    return Predicate(left[0], tuple(left[1:]), relation, bound, said, beam)


def is_node(text: str) -> int:
    """The number of `n4`; 0: it does not name a node."""
    match = _NODE.fullmatch(text)
    return int(match[1]) if match else 0


def is_room(text: str) -> int:
    """The number of `room-7`; 0: it does not name a room."""
    match = _ROOM.fullmatch(text)
    return int(match[1]) if match else 0


def _relation(source: DeckSource, text: str, line: int) -> Relation:
    for relation in RELATIONS:
        if relation == text:
            return relation
    hint = _MEANT.get(text, "one of > >= < <= =")
    raise source.error(line, f"{shown(text)} is no comparison; write {hint}")


def _measure(
    source: DeckSource, words: list[str], line: int, measures: Measures | None
) -> MeasureSignature | None:
    if not words:
        raise source.error(line, "a condition begins with what is measured, as in `deaths = 0`")
    name, args = words[0], words[1:]
    if measures is None:
        if not _NAME.fullmatch(name):
            raise source.error(line, f"{shown(name)} is not the name of a measure")
        return None
    known = measures.get(name)
    if known is None:
        raise source.error(line, f"{shown(name)} is not measured; {instead(name, measures)}")
    _arguments(source, name, args, known, line)
    return known


def _arguments(
    source: DeckSource, name: str, args: list[str], known: MeasureSignature, line: int
) -> None:
    wanted = list(known.args)
    least = sum(not arg.startswith("[") for arg in wanted)
    if not least <= len(args) <= len(wanted):
        takes = " ".join((name, *wanted))
        raise source.error(line, f"write `{takes}`, not {shown(' '.join((name, *args)))}")
    for arg, kind in zip(args, wanted, strict=False):
        if "node" in kind.lower() and not is_node(arg):
            raise source.error(line, f"{name} is of a node, as in n4, not {shown(arg)}")
        if kind == "ROOM" and not is_room(arg):
            raise source.error(line, f"{name} is of a room, as in room-7, not {shown(arg)}")


def _bound(source: DeckSource, text: str, unit: str | None, line: int) -> float:
    if text == "all":
        return ALL
    match = _BOUND.fullmatch(text)
    if match is None:
        what = shown(text) if text else "nothing"
        raise source.error(
            line, f"a bound is a number, with a unit if need be, or `all`, not {what}"
        )
    value, given = number(match["number"]), (match["unit"] or "").strip()
    if value < 0:
        raise source.error(line, f"a bound is not below 0: {shown(text)}; `all` is all there are")
    if unit is None or not given or _same(unit, given):
        # Without the measure at hand, times are kept in the unit they are written in.
        return value
    if unit in US and given in US:
        return value * US[given] / US[unit]
    named = f"in {unit}" if unit else "as a bare number"
    if not unit and given not in US and given != "%":
        return value
    raise source.error(line, f"it is measured {named}, so {shown(text)} cannot be its bound")


def _same(unit: str, given: str) -> bool:
    """One noun, in the singular or the plural."""
    if unit in US or given in US or not unit:
        return unit == given
    return unit.rstrip("s") == given.rstrip("s")


# --- pictures: `KIND [SUBJECT] [key=value ...] [place=right|below|whole]` --------------------------

_OPTION: Final = re.compile(r"([a-z][a-z0-9-]*)=(\S+)")


def live(source: DeckSource, words: list[str], line: int, pairs: frozenset[str] | None) -> Live:
    """A picture. `pairs`: the names of those there are; None: any will do."""
    if not words:
        raise source.error(line, f"say what is shown; {instead('', LIVES)}")
    kind = LIVES.get(words[0])
    if kind is None:
        raise source.error(line, f"{shown(words[0])} cannot be shown; {instead(words[0], LIVES)}")
    subjects = [word for word in words[1:] if "=" not in word]
    options: dict[str, str] = {}
    for word in words[1:]:
        if "=" in word:
            match = _OPTION.fullmatch(word)
            if match is None:
                raise source.error(line, f"an option is written key=value, not {shown(word)}")
            if match[1] in options:
                raise source.error(line, f"{match[1]} is given twice")
            options[match[1]] = match[2]
    place = _place(source, options.pop("place", kind.place), line)
    subject = _subject(source, kind, subjects, line)
    if kind.name == "pair" and pairs is not None and subject not in pairs:
        raise source.error(line, f"there is no pair {shown(subject)}; {instead(subject, pairs)}")
    if kind.name == BEAM and subject and subject not in BEAM_PICTURES:
        hint = instead(subject, BEAM_PICTURES)
        raise source.error(line, f"there is no picture {shown(subject)} of BEAM nodes; {hint}")
    if kind.name == "overlay" and subject and subject not in OVERLAYS:
        raise source.error(line, f"there is no wave {shown(subject)}; {instead(subject, OVERLAYS)}")
    if kind.name == "phone" and subject not in ("", AUDIT):
        raise source.error(line, f"write `phone` or `phone {AUDIT}`, not {shown(subject)}")
    return Live(kind.name, subject, options, place, line)


def _subject(source: DeckSource, kind: PictureKind, subjects: list[str], line: int) -> str:
    wanted = kind.takes.split()
    if len(subjects) > len(wanted):
        takes = " ".join((kind.name, *wanted))
        raise source.error(
            line, f"write `{takes}`: {kind.name} has no place for {shown(subjects[len(wanted)])}"
        )
    if not subjects and wanted and not wanted[0].startswith("["):
        raise source.error(line, f"say of what: `{kind.name} {kind.takes}`")
    return subjects[0] if subjects else ""


def _place(source: DeckSource, text: str, line: int) -> Place:
    for place in PLACES:
        if place == text:
            return place
    raise source.error(line, f"a picture's place is {', '.join(PLACES)}, not {shown(text)}")


OTHERS: Final = ("wait", "say", "show", "hide", "freeze", "unfreeze", "sleep", "hold")
"""Steps that are not done to the cluster."""
TRIGGERS: Final = ("enter", "key", "after", "at")
NODES_MAX: Final = 30
"""As many nodes as the command starts on one machine."""
COUNT_MAX: Final = 100_000
ROOMS_MAX: Final = 1000
RATE_MAX: Final = 10_000.0
END: Final = "end"
"""No cue may be called so: it means after all of them."""
ALIAS: Final = re.compile(r"[a-z][a-z0-9-]*")


class BlockContext(Struct, frozen=True):
    """The names known while a block is read; None: any name will do."""

    source: DeckSource
    measures: Measures | None = None
    pairs: frozenset[str] | None = None
    mistakes: list[DeckError] | None = None
    """Those found so far, when all are wanted; None: the first one ends the reading."""

    @contextmanager
    def going_on(self) -> Generator[None]:
        """A mistake in here is kept, and what comes after it is read too, when all are wanted."""
        try:
            yield
        except DeckError as error:
            if self.mistakes is None:
                raise
            if len(self.mistakes) >= MISTAKES_MAX:
                message = f"reading stopped after {MISTAKES_MAX} mistakes; fix those first"
                raise DeckLimitError(message, error.line) from None
            self.mistakes.append(error)

    @property
    def found(self) -> int:
        """The number of mistakes so far."""
        return len(self.mistakes or ())


class CueBlock(Struct, frozen=True):
    """The contents of one `cue` block."""

    cue: Cue | None
    need: Need | None


def cue(context: BlockContext, lines: list[tuple[int, str]], line: int) -> CueBlock:
    """A block: its lines with their numbers, `line` its fence's. Raises `DeckError`."""
    source = context.source
    before = context.found
    said: list[tuple[int, str, list[DeckWord]]] = []
    for at, text in lines:
        with context.going_on():
            if words := source.words(text, at):
                said.append((at, text, words))
    if not said and context.found > before:
        return CueBlock(None, None)
    if not said:
        raise source.error(line, "an empty cue does nothing; write a step in it, or leave it out")
    need: Need | None = None
    if _is_need(said[0][2]):
        at, text, _ = said.pop(0)
        with context.going_on():
            need = _need(source, source.bare(text, at)[1:], at)
        if not said:
            return CueBlock(None, need)
    trigger, alias = Trigger(), ""
    if said[0][2][0].text in ("on", "after", "at"):
        at, text, _ = said.pop(0)
        with context.going_on():
            trigger, alias = _trigger(context, source.bare(text, at), at)
    if not said:
        raise source.error(line, "this cue has no step: say what happens, as in `kill n4`")
    steps: list[Step] = []
    for at, text, words in said:
        with context.going_on():
            steps.append(_step(context, words, text, at))
    return CueBlock(Cue(trigger, tuple(steps), alias, line), need)


# --- cues: before the steps ------------------------------------------------------------------------------


def _is_need(words: list[DeckWord]) -> bool:
    """`start n4` is a step; `start nodes=5` and `start` alone are what a slide needs."""
    rest = [word.text for word in words[1:]]
    return words[0] == DeckWord("start") and all("=" in word or word == "fresh" for word in rest)


def _need(source: DeckSource, words: list[str], line: int) -> Need:
    fields: dict[str, str] = {}
    fresh = False
    for word in words:
        key, _, value = word.partition("=")
        if word == "fresh":
            fresh = True
        elif key not in ("nodes", "architecture", "rooms", "answers"):
            hint = instead(key, ("nodes", "architecture", "rooms", "answers", "fresh"))
            raise source.error(line, f"a slide cannot start with {shown(word)}; {hint}")
        elif key in fields:
            raise source.error(line, f"{key} is given twice")
        else:
            fields[key] = value
    base = Need()
    return Need(
        nodes=_whole(source, fields.get("nodes", str(base.nodes)), 1, NODES_MAX, "nodes", line),
        architecture=_architecture(source, fields.get("architecture", base.architecture), line),
        rooms=_whole(source, fields.get("rooms", str(base.rooms)), 0, ROOMS_MAX, "rooms", line),
        answers_per_s=_rate(source, fields.get("answers", f"{base.answers_per_s:g}"), line),
        fresh=fresh,
        line=line,
    )


def _architecture(source: DeckSource, text: str, line: int) -> ArchitectureName:
    for name in ARCHITECTURES:
        if name == text:
            return name
    hint = instead(text, ARCHITECTURES)
    raise source.error(line, f"there is no architecture {shown(text)}; {hint}")


def _whole(source: DeckSource, text: str, least: int, most: int, what: str, line: int) -> int:
    if not re.fullmatch(r"[0-9]{1,9}", text) or not least <= int(text) <= most:
        raise source.error(
            line, f"{what} is a whole number from {least} to {most}, not {shown(text)}"
        )
    return int(text)


def _rate(source: DeckSource, text: str, line: int) -> float:
    if not re.fullmatch(NUMBER, text) or number(text) > RATE_MAX:
        raise source.error(
            line, f"answers is how many a second, from 0 to {RATE_MAX:g}, not {shown(text)}"
        )
    return number(text)


def _trigger(context: BlockContext, words: list[str], line: int) -> tuple[Trigger, str]:
    source, alias = context.source, ""
    if len(words) >= 2 and words[-2] == "as":
        alias, words = words[-1], words[:-2]
        if not ALIAS.fullmatch(alias) or alias == END:
            raise source.error(
                line, f"{shown(alias)} is no name for a cue; write a word in small letters"
            )
    if words[0] == "on":
        words = words[1:]
    kind, rest = (words[0], words[1:]) if words else ("", [])
    match kind, rest:
        case "enter", []:
            return Trigger("enter"), alias
        case "key", []:
            return Trigger("key"), alias
        case "after", [time]:
            delay = source.duration(time, line, "when a cue begins")
            return Trigger("after", delay_us=delay), alias
        case "at", [_, *_]:
            what = predicate(source, " ".join(rest), line, context.measures)
            return Trigger("at", predicate=what), alias
        case _:
            raise source.error(
                line,
                "a cue begins `on enter`, `on key`, `after 2s` or `at PREDICATE`, "
                f"each perhaps `as NAME`, not {shown(' '.join(words) or 'on')}",
            )


# --- cues: steps -----------------------------------------------------------------------------------------


def _step(context: BlockContext, words: list[DeckWord], text: str, line: int) -> Step:
    source, first = context.source, words[0].text
    if _is_need(words):
        raise source.error(line, "what a slide needs stands first in its first cue")
    if first == "say":
        return Say(_caption(source, words[1:], line), line)
    bare = source.bare(text, line)
    rest = bare[1:]
    match first:
        case "wait":
            return _wait(context, rest, line)
        case "show":
            return Show(live(source, rest, line, context.pairs), line)
        case "hide":
            if rest:
                raise source.error(line, "hide stands alone on its line")
            return Show(None, line)
        case "sleep":
            if len(rest) != 1:
                raise source.error(line, "say how long: `sleep 2s`")
            return Sleep(source.duration(rest[0], line, "sleep"), line)
        case "freeze" | "unfreeze" | "hold":
            if rest:
                raise source.error(line, f"{first} stands alone on its line")
            if first == "hold":
                return Hold(line)
            return Freeze(first == "freeze", line)
        case _:
            return _act(context, bare, line)


def _act(context: BlockContext, words: list[str], line: int) -> Act:
    source, name, args = context.source, words[0], words[1:]
    verb = VERBS.get(name)
    if verb is None:
        raise source.error(line, _no_step(name))
    if not verb.least <= len(args) <= verb.most:
        takes = f"`{name} {verb.takes}`" if verb.takes else f"`{name}` alone"
        raise source.error(line, f"write {takes}, not {shown(' '.join(words))}")
    if name == BEAM:
        _of_beam(source, args, line)
    for arg, kind in zip(args, verb.takes.split(), strict=False):
        _argument(context, name, arg, kind.strip("[]"), line)
    if len(set(args)) < len(args):
        raise source.error(line, f"{name} is of two different nodes, not {shown(' '.join(args))}")
    return Act(name, tuple(args), line)


def _of_beam(source: DeckSource, args: list[str], line: int) -> None:
    act, *of = args
    known = BEAM_ACTS.get(act)
    if known is None:
        raise source.error(line, f"nobody can {shown(act)} a BEAM node; {instead(act, BEAM_ACTS)}")
    if len(of) != min(1, len(known)) or not set(of) <= set(known):
        what = f"`{BEAM} {act}` alone" if not known else f"`{BEAM} {act} {known[0]}`"
        hint = f"; there are {known[0]} to {known[-1]}" if known else ""
        raise source.error(line, f"write {what}, not {shown(' '.join(args))}{hint}")


def _no_step(name: str) -> str:
    if name in ("on", "after", "at"):
        return "a cue begins in one way: open another ```cue for another beginning"
    return f"{shown(name)} is no step; {instead(name, (*VERBS, *OTHERS))}"


def _argument(context: BlockContext, name: str, arg: str, kind: str, line: int) -> None:
    source = context.source
    match kind:
        case "NODE":
            if arg != MASTER and not is_node(arg):
                why = f"{name} takes a node, as in n4, or `{MASTER}`, not {shown(arg)}"
                raise source.error(line, why)
        case "NODE,NODE":
            nodes = arg.split(",")
            if not all(is_node(node) for node in nodes) or len(set(nodes)) < len(nodes):
                raise source.error(
                    line, f"{name} takes nodes with commas between, as in n1,n2, not {shown(arg)}"
                )
        case "COUNT":
            _whole(source, arg.replace(",", ""), 1, COUNT_MAX, f"{name}'s count", line)
        case "ROOM":
            if not is_room(arg):
                raise source.error(line, f"{name} takes a room, as in room-7, not {shown(arg)}")
        case "PAIR":
            if context.pairs is not None and arg not in context.pairs:
                hint = instead(arg, sorted(context.pairs))
                raise source.error(line, f"there is no pair {shown(arg)}; {hint}")
        case _:
            _amount(source, name, arg, kind, line)


def _amount(source: DeckSource, name: str, arg: str, kind: str, line: int) -> None:
    match kind:
        case "SHARE":
            if percent_of(arg) < 0:
                raise source.error(
                    line,
                    f"{name} takes 1% to {LOST_PERCENT_MAX}% of all packets, or `{name} {NOTHING}`, "
                    f"not {shown(arg)}",
                )
        case "KEEP":
            if arg not in KEEPS:
                raise source.error(line, f"{name}: {shown(arg)} is no keep; {instead(arg, KEEPS)}")
        case "TIME":
            if late_ms_of(arg) < 0:
                most = f"{DELAY_MS_MAX // 1_000}s"
                raise source.error(
                    line,
                    f"{name} takes a time up to {most}, as in 2s or 300ms, or `{NOTHING}`, "
                    f"not {shown(arg)}",
                )
        case _:
            pass


def _wait(context: BlockContext, words: list[str], line: int) -> Wait:
    source, fallback = context.source, False
    if words[-2:] == ["else", "fallback"]:
        words, fallback = words[:-2], True
    if len(words) < 3 or words[-2] != "within":
        raise source.error(
            line, "say how long at most: `wait PREDICATE within 3s`, perhaps `else fallback`"
        )
    what = predicate(source, " ".join(words[:-2]), line, context.measures)
    within = source.duration(words[-1], line, "the longest wait")
    if not within:
        raise source.error(line, "a wait within no time is always late; write `within 3s`")
    return Wait(what, within, fallback, line)


def _caption(source: DeckSource, words: list[DeckWord], line: int) -> str:
    if len(words) != 1 or not words[0].quoted:
        raise source.error(line, 'a caption stands in quotes: say "Nobody is in charge."')
    text = words[0].text.replace("\\n", "\n").strip()
    if not text:
        raise source.error(line, "an empty caption says nothing; write it, or leave the line out")
    return text


# --- claims: `SENTENCE: PREDICATE always|within TIME|at CUE` ---------------------------------------

FORMS = (
    "`SENTENCE: PREDICATE always [since CUE]`, `... within 3s [of CUE]` or `... at CUE|end`"
    ", or `pair NAME`"
)


def claim(context: BlockContext, text: str, line: int) -> DeckClaim | None:
    """One line of a `claim` block; None: nothing but a comment."""
    source = context.source
    text = _without_comment(text).strip()
    if not text:
        return None
    words = text.split()
    if words[0] == "pair" and ":" not in text:
        return _pair(context, words, line)
    sentence, colon, rest = text.rpartition(": ")
    if not colon or not sentence.strip() or not rest.strip():
        raise source.error(line, f"a claim is written {FORMS}, not {shown(text)}")
    said = rest.split()
    predicted = said[-2:] == ["as", "predicted"]
    when, alias, within, measured = _when(source, said[:-2] if predicted else said, line)
    what = predicate(source, " ".join(measured), line, context.measures)
    sentence = sentence.strip().strip('"')
    return DeckClaim(sentence, what, when, alias, within, line=line, predicted=predicted)


def _pair(context: BlockContext, words: list[str], line: int) -> DeckClaim:
    if len(words) != 2:
        raise context.source.error(line, "say which: `pair two-masters`")
    if context.pairs is not None and words[1] not in context.pairs:
        hint = instead(words[1], sorted(context.pairs))
        raise context.source.error(line, f"there is no pair {shown(words[1])}; {hint}")
    return DeckClaim("", None, "at", "end", pair=words[1], line=line)


def _when(source: DeckSource, words: list[str], line: int) -> tuple[When, str, int, list[str]]:
    match words:
        case [*measured, "always"]:
            return "always", "", 0, measured
        case [*measured, "always", "since", alias]:
            return "always", _alias(source, alias, line), 0, measured
        case [*measured, "within", time]:
            return "within", "", _within(source, time, line), measured
        case [*measured, "within", time, "of", alias]:
            within = _within(source, time, line)
            return "within", _alias(source, alias, line), within, measured
        case [*measured, "at", alias]:
            return "at", _alias(source, alias, line), 0, measured
        case _:
            raise source.error(
                line, f"say when it must be so: {FORMS}; {shown(' '.join(words))} says neither"
            )


def _within(source: DeckSource, text: str, line: int) -> int:
    us = source.duration(text, line, "the time a claim has")
    if not us:
        raise source.error(line, "within no time nothing can be measured; write `within 3s`")
    return us


def _alias(source: DeckSource, text: str, line: int) -> str:
    if not ALIAS.fullmatch(text):
        raise source.error(line, f"{shown(text)} is not the name of a cue")
    return text


def _without_comment(text: str) -> str:
    if text.lstrip().startswith("#"):
        return ""
    return text.split(" # ")[0]
