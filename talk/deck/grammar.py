"""Parser for the contents of `live`, `cue` and `claim` blocks.

Error messages suggest a correction. `talk.deck.slide_draft` checks whether the nodes that a block
refers to exist on the slide.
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

# --- tokens, durations, numbers and suggestions ----------------------------------------------------

US: Final[dict[str, int]] = {
    "us": 1,
    "ms": 1000,
    "s": 1_000_000,
    "min": 60_000_000,
    "h": 3_600_000_000,
}
"""Microseconds per unit of time."""
NUMBER: Final = r"[0-9]+(?:,[0-9]{3})*(?:\.[0-9]+)?"
_DURATION: Final = re.compile(rf"({NUMBER})\s*(us|ms|s|min|h)")
_WORD: Final = re.compile(r'"((?:[^"\\]|\\.)*)"|(?<![^\s])#(?=\s|$).*|[^\s"]+|(")')
_DURATION_MAX_S: Final = 24 * 3600
"""Maximum duration in seconds. A duration of more than a day is assumed to be a typo."""
_QUOTED_CHARS_MAX: Final = 60
"""Maximum number of characters of deck text that an error message quotes."""
_LISTED_MAX: Final = 40
"""Maximum number of valid keywords that an error message lists."""


class DeckWord(NamedTuple):
    """A token of a deck line. For a quoted token, `text` excludes the quotes."""

    text: str
    quoted: bool = False


class DeckSource:
    """A deck file that is being parsed. Its methods raise errors that include the file's path."""

    def __init__(self, path: str) -> None:
        self.path = path

    def error(self, line: int, sentence: str) -> DeckError:
        """Return a `DeckError` for a line of this file. Lines are counted from 1."""
        return DeckError(self.path, max(1, line), sentence)

    def words(self, text: str, line: int) -> list[DeckWord]:
        """Split a line into tokens and drop its comment. Raise `DeckError` for an unclosed quote."""
        if text.lstrip().startswith("#"):
            return []
        tokens: list[DeckWord] = []
        for match in _WORD.finditer(text):
            if match[2]:
                raise self.error(line, 'a " is opened and never closed; end the caption with "')
            if match[1] is not None:
                tokens.append(DeckWord(re.sub(r"\\(.)", r"\1", match[1]), quoted=True))
            elif not match[0].startswith("#") or match[0][1:2].strip():
                tokens.append(DeckWord(match[0]))
        return tokens

    def bare(self, text: str, line: int) -> list[str]:
        """Split a line into tokens, and raise `DeckError` if any token is quoted."""
        tokens = self.words(text, line)
        quoted = next((word for word in tokens if word.quoted), None)
        if quoted is not None:
            raise self.error(
                line, f"nothing is quoted here; write {shown(quoted.text)} without quotes"
            )
        return [word.text for word in tokens]

    def duration(self, text: str, line: int, what: str) -> int:
        """Parse a duration such as `3s`, `250ms` or `1.5min` into microseconds. `what` names the
        value in errors.
        """
        match = _DURATION.fullmatch(text)
        if match is None:
            hint = f"{text}s" if re.fullmatch(NUMBER, text) else "3s, 500ms or 2min"
            raise self.error(
                line, f"{what} is a time with its unit, as in {hint}, not {shown(text)}"
            )
        us = number(match[1]) * US[match[2]]
        if (
            us > _DURATION_MAX_S * US["s"]
        ):  # This also catches a number that overflowed to infinity.
            raise self.error(line, f"{what} is longer than a day: {shown(text)}")
        return round(us)


def number(text: str) -> float:
    """Parse a number that may contain thousands separators, such as `0.5` or `499,500`."""
    return float(text.replace(",", ""))


def shown(text: str) -> str:
    """Quote and truncate deck text for use in an error message."""
    text = " ".join(text.split())
    return f"“{text if len(text) <= _QUOTED_CHARS_MAX else text[: _QUOTED_CHARS_MAX - 1] + '…'}”"


def instead(word: str, known: Iterable[str]) -> str:
    """Return a hint for an unknown keyword: the closest valid keyword, or a list of all valid
    keywords.
    """
    names = list(known)
    similar = get_close_matches(word, names, n=1, cutoff=0.6)
    if similar:
        return f"did you mean {similar[0]}?"
    if len(names) > _LISTED_MAX:
        return "talk --words lists them"
    return f"write one of: {', '.join(names)}"


# --- conditions: `MEASURE [ARG ...] (> | >= | < | <= | =) BOUND [UNIT]` ----------------------------

# The parser needs only a measure's name, argument names and unit, so it doesn't import
# `talk.stage.measures`.

RELATIONS: Final[tuple[Relation, ...]] = get_args(Relation)
_NAME: Final = re.compile(r"[a-z][a-z0-9-]*")
_NODE: Final = re.compile(r"n([1-9][0-9]{0,2})")
_ROOM: Final = re.compile(r"room-([1-9][0-9]{0,3})")
_COMPARISON: Final = re.compile(r"(?P<left>[^<>=≤≥≠!]*)(?P<relation>[<>=≤≥≠!]+)(?P<right>.*)")
_BOUND: Final = re.compile(rf"(?P<number>-?{NUMBER})\s*(?P<unit>[^\s0-9].*)?")
_OPERATOR_SUGGESTIONS: Final = {"==": "=", "≥": ">=", "=>": ">=", "≤": "<=", "=<": "<="}


class MeasureSignature(Protocol):
    """The attributes of a measure that the parser needs."""

    @property
    def args(self) -> Sequence[str]:
        """The names of the measure's arguments. A name in brackets is optional."""
        ...

    @property
    def unit(self) -> str:
        """The measure's unit: `s`, `ms`, `%`, a noun, or an empty string."""
        ...


Measures = Mapping[str, MeasureSignature]


def predicate(source: DeckSource, text: str, line: int, measures: Measures | None) -> Predicate:
    """Parse a condition such as `views = 1`. If `measures` is None, any measure name is accepted."""
    parts = _COMPARISON.fullmatch(text.strip())
    if parts is None:
        raise source.error(
            line,
            f"{shown(text)} compares nothing; write MEASURE, one of > >= < <= =, and a number or `all`",
        )
    left, right = parts["left"].split(), parts["right"].strip()
    beam = left[:1] == [BEAM]
    left = left[beam:]
    known = _find_measure(source, left, line, measures)
    relation = _parse_relation(source, parts["relation"], line)
    unit = known.unit if known else None
    bound = _parse_bound(source, right, unit, line)
    normalized = f"{BEAM + ' ' if beam else ''}{' '.join(left)} {relation} {right}"
    return Predicate(left[0], tuple(left[1:]), relation, bound, normalized, beam)


def is_node(text: str) -> int:
    """Return the number in a node name such as `n4`, or 0 if the text isn't a node name."""
    match = _NODE.fullmatch(text)
    return int(match[1]) if match else 0


def is_room(text: str) -> int:
    """Return the number in a room name such as `room-7`, or 0 if the text isn't a room name."""
    match = _ROOM.fullmatch(text)
    return int(match[1]) if match else 0


def _parse_relation(source: DeckSource, text: str, line: int) -> Relation:
    for relation in RELATIONS:
        if relation == text:
            return relation
    hint = _OPERATOR_SUGGESTIONS.get(text, "one of > >= < <= =")
    raise source.error(line, f"{shown(text)} is no comparison; write {hint}")


def _find_measure(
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
    _check_measure_arguments(source, name, args, known, line)
    return known


def _check_measure_arguments(
    source: DeckSource, name: str, args: list[str], known: MeasureSignature, line: int
) -> None:
    parameters = list(known.args)
    minimum = sum(not arg.startswith("[") for arg in parameters)
    if not minimum <= len(args) <= len(parameters):
        usage = " ".join((name, *parameters))
        raise source.error(line, f"write `{usage}`, not {shown(' '.join((name, *args)))}")
    for arg, kind in zip(args, parameters, strict=False):
        if "node" in kind.lower() and not is_node(arg):
            raise source.error(line, f"{name} is of a node, as in n4, not {shown(arg)}")
        if kind == "ROOM" and not is_room(arg):
            raise source.error(line, f"{name} is of a room, as in room-7, not {shown(arg)}")


def _parse_bound(source: DeckSource, text: str, unit: str | None, line: int) -> float:
    if text == "all":
        return ALL
    match = _BOUND.fullmatch(text)
    if match is None:
        actual = shown(text) if text else "nothing"
        raise source.error(
            line, f"a bound is a number, with a unit if need be, or `all`, not {actual}"
        )
    value, given = number(match["number"]), (match["unit"] or "").strip()
    if value < 0:
        raise source.error(line, f"a bound is not below 0: {shown(text)}; `all` is all there are")
    if unit is None or not given or _is_same_unit(unit, given):
        # If the measure is unknown, a duration stays in the unit in which it was written.
        return value
    if unit in US and given in US:
        return value * US[given] / US[unit]
    unit_description = f"in {unit}" if unit else "as a bare number"
    if not unit and given not in US and given != "%":
        return value
    raise source.error(
        line, f"it is measured {unit_description}, so {shown(text)} cannot be its bound"
    )


def _is_same_unit(unit: str, given: str) -> bool:
    """Return whether two units are the same, ignoring a plural ending."""
    if unit in US or given in US or not unit:
        return unit == given
    return unit.rstrip("s") == given.rstrip("s")


# --- diagrams: `KIND [SUBJECT] [key=value ...] [place=right|below|whole]` --------------------------

_OPTION: Final = re.compile(r"([a-z][a-z0-9-]*)=(\S+)")


def live(source: DeckSource, words: list[str], line: int, pairs: frozenset[str] | None) -> Live:
    """Parse a live diagram. `pairs` has the valid experiment names, or is None to accept any name."""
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
    place = _parse_placement(source, options.pop("place", kind.place), line)
    subject = _parse_subject(source, kind, subjects, line)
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


def _parse_subject(source: DeckSource, kind: PictureKind, subjects: list[str], line: int) -> str:
    parameters = kind.takes.split()
    if len(subjects) > len(parameters):
        usage = " ".join((kind.name, *parameters))
        raise source.error(
            line,
            f"write `{usage}`: {kind.name} has no place for {shown(subjects[len(parameters)])}",
        )
    if not subjects and parameters and not parameters[0].startswith("["):
        raise source.error(line, f"say of what: `{kind.name} {kind.takes}`")
    return subjects[0] if subjects else ""


def _parse_placement(source: DeckSource, text: str, line: int) -> Place:
    for place in PLACES:
        if place == text:
            return place
    raise source.error(line, f"a picture's place is {', '.join(PLACES)}, not {shown(text)}")


OTHERS: Final = ("wait", "say", "show", "hide", "freeze", "unfreeze", "sleep", "hold")
"""Keywords of the cue steps that don't act on the cluster."""
TRIGGERS: Final = ("enter", "key", "after", "at")
NODES_MAX: Final = 30
"""Maximum number of nodes on a slide, which is the limit for a local cluster."""
COUNT_MAX: Final = 100_000
ROOMS_MAX: Final = 1000
RATE_MAX: Final = 10_000.0
END: Final = "end"
"""Reserved cue name that refers to the moment when all cues of a slide have finished."""
ALIAS: Final = re.compile(r"[a-z][a-z0-9-]*")


class BlockContext(Struct, frozen=True):
    """The source file and the valid names for parsing a block. If a set of names is None, any name
    is accepted.
    """

    source: DeckSource
    measures: Measures | None = None
    pairs: frozenset[str] | None = None
    mistakes: list[DeckError] | None = None
    """The errors collected so far, or None if parsing stops at the first error."""

    @contextmanager
    def going_on(self) -> Generator[None]:
        """Record a `DeckError` from the `with` block and continue, or re-raise it if errors aren't
        being collected.
        """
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
        """The number of errors collected so far."""
        return len(self.mistakes or ())


class CueBlock(Struct, frozen=True):
    """The contents of one `cue` block."""

    cue: Cue | None
    need: Need | None


def cue(context: BlockContext, lines: list[tuple[int, str]], line: int) -> CueBlock:
    """Parse a `cue` block. Raise `DeckError` if it's invalid.

    `lines` contains (line number, text) pairs, and `line` is the line number of the opening fence.
    """
    source = context.source
    errors_before = context.found
    entries: list[tuple[int, str, list[DeckWord]]] = []
    for line_number, text in lines:
        with context.going_on():
            if words := source.words(text, line_number):
                entries.append((line_number, text, words))
    if not entries and context.found > errors_before:
        return CueBlock(None, None)
    if not entries:
        raise source.error(line, "an empty cue does nothing; write a step in it, or leave it out")
    need: Need | None = None
    if _is_need(entries[0][2]):
        line_number, text, _ = entries.pop(0)
        with context.going_on():
            need = _parse_need(source, source.bare(text, line_number)[1:], line_number)
        if not entries:
            return CueBlock(None, need)
    trigger, alias = Trigger(), ""
    if entries[0][2][0].text in ("on", "after", "at"):
        line_number, text, _ = entries.pop(0)
        with context.going_on():
            trigger, alias = _parse_trigger(context, source.bare(text, line_number), line_number)
    if not entries:
        raise source.error(line, "this cue has no step: say what happens, as in `kill n4`")
    steps: list[Step] = []
    for line_number, text, words in entries:
        with context.going_on():
            steps.append(_parse_step(context, words, text, line_number))
    return CueBlock(Cue(trigger, tuple(steps), alias, line), need)


# --- cues: cluster requirements and triggers -------------------------------------------------------------


def _is_need(words: list[DeckWord]) -> bool:
    """Return whether a line is a cluster requirement (`start` or `start nodes=5`) and not a step
    (`start n4`).
    """
    rest = [word.text for word in words[1:]]
    return words[0] == DeckWord("start") and all("=" in word or word == "fresh" for word in rest)


def _parse_need(source: DeckSource, words: list[str], line: int) -> Need:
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
        nodes=_parse_integer(
            source, fields.get("nodes", str(base.nodes)), 1, NODES_MAX, "nodes", line
        ),
        architecture=_parse_architecture(
            source, fields.get("architecture", base.architecture), line
        ),
        rooms=_parse_integer(
            source, fields.get("rooms", str(base.rooms)), 0, ROOMS_MAX, "rooms", line
        ),
        answers_per_s=_parse_rate(source, fields.get("answers", f"{base.answers_per_s:g}"), line),
        fresh=fresh,
        line=line,
    )


def _parse_architecture(source: DeckSource, text: str, line: int) -> ArchitectureName:
    for name in ARCHITECTURES:
        if name == text:
            return name
    hint = instead(text, ARCHITECTURES)
    raise source.error(line, f"there is no architecture {shown(text)}; {hint}")


def _parse_integer(
    source: DeckSource, text: str, minimum: int, maximum: int, label: str, line: int
) -> int:
    if not re.fullmatch(r"[0-9]{1,9}", text) or not minimum <= int(text) <= maximum:
        raise source.error(
            line, f"{label} is a whole number from {minimum} to {maximum}, not {shown(text)}"
        )
    return int(text)


def _parse_rate(source: DeckSource, text: str, line: int) -> float:
    if not re.fullmatch(NUMBER, text) or number(text) > RATE_MAX:
        raise source.error(
            line, f"answers is how many a second, from 0 to {RATE_MAX:g}, not {shown(text)}"
        )
    return number(text)


def _parse_trigger(context: BlockContext, words: list[str], line: int) -> tuple[Trigger, str]:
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
            condition = predicate(source, " ".join(rest), line, context.measures)
            return Trigger("at", predicate=condition), alias
        case _:
            raise source.error(
                line,
                "a cue begins `on enter`, `on key`, `after 2s` or `at PREDICATE`, "
                f"each perhaps `as NAME`, not {shown(' '.join(words) or 'on')}",
            )


# --- cues: steps -----------------------------------------------------------------------------------------


def _parse_step(context: BlockContext, words: list[DeckWord], text: str, line: int) -> Step:
    source, first = context.source, words[0].text
    if _is_need(words):
        raise source.error(line, "what a slide needs stands first in its first cue")
    if first == "say":
        return Say(_parse_caption(source, words[1:], line), line)
    bare = source.bare(text, line)
    rest = bare[1:]
    match first:
        case "wait":
            return _parse_wait(context, rest, line)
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
            return _parse_action(context, bare, line)


def _parse_action(context: BlockContext, words: list[str], line: int) -> Act:
    source, name, args = context.source, words[0], words[1:]
    verb = VERBS.get(name)
    if verb is None:
        raise source.error(line, _unknown_step_message(name))
    if not verb.least <= len(args) <= verb.most:
        usage = f"`{name} {verb.takes}`" if verb.takes else f"`{name}` alone"
        raise source.error(line, f"write {usage}, not {shown(' '.join(words))}")
    if name == BEAM:
        _check_beam_action(source, args, line)
    for arg, kind in zip(args, verb.takes.split(), strict=False):
        _check_argument(context, name, arg, kind.strip("[]"), line)
    if len(set(args)) < len(args):
        raise source.error(line, f"{name} is of two different nodes, not {shown(' '.join(args))}")
    return Act(name, tuple(args), line)


def _check_beam_action(source: DeckSource, args: list[str], line: int) -> None:
    act, *targets = args
    known = BEAM_ACTS.get(act)
    if known is None:
        raise source.error(line, f"nobody can {shown(act)} a BEAM node; {instead(act, BEAM_ACTS)}")
    if len(targets) != min(1, len(known)) or not set(targets) <= set(known):
        usage = f"`{BEAM} {act}` alone" if not known else f"`{BEAM} {act} {known[0]}`"
        hint = f"; there are {known[0]} to {known[-1]}" if known else ""
        raise source.error(line, f"write {usage}, not {shown(' '.join(args))}{hint}")


def _unknown_step_message(name: str) -> str:
    if name in ("on", "after", "at"):
        return "a cue begins in one way: open another ```cue for another beginning"
    return f"{shown(name)} is no step; {instead(name, (*VERBS, *OTHERS))}"


def _check_argument(context: BlockContext, name: str, arg: str, kind: str, line: int) -> None:
    source = context.source
    match kind:
        case "NODE":
            if arg != MASTER and not is_node(arg):
                message = f"{name} takes a node, as in n4, or `{MASTER}`, not {shown(arg)}"
                raise source.error(line, message)
        case "NODE,NODE":
            nodes = arg.split(",")
            if not all(is_node(node) for node in nodes) or len(set(nodes)) < len(nodes):
                raise source.error(
                    line, f"{name} takes nodes with commas between, as in n1,n2, not {shown(arg)}"
                )
        case "COUNT":
            _parse_integer(source, arg.replace(",", ""), 1, COUNT_MAX, f"{name}'s count", line)
        case "ROOM":
            if not is_room(arg):
                raise source.error(line, f"{name} takes a room, as in room-7, not {shown(arg)}")
        case "PAIR":
            if context.pairs is not None and arg not in context.pairs:
                hint = instead(arg, sorted(context.pairs))
                raise source.error(line, f"there is no pair {shown(arg)}; {hint}")
        case _:
            _check_value_argument(source, name, arg, kind, line)


def _check_value_argument(source: DeckSource, name: str, arg: str, kind: str, line: int) -> None:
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
                maximum = f"{DELAY_MS_MAX // 1_000}s"
                raise source.error(
                    line,
                    f"{name} takes a time up to {maximum}, as in 2s or 300ms, or `{NOTHING}`, "
                    f"not {shown(arg)}",
                )
        case _:
            pass


def _parse_wait(context: BlockContext, words: list[str], line: int) -> Wait:
    source, fallback = context.source, False
    if words[-2:] == ["else", "fallback"]:
        words, fallback = words[:-2], True
    if len(words) < 3 or words[-2] != "within":
        raise source.error(
            line, "say how long at most: `wait PREDICATE within 3s`, perhaps `else fallback`"
        )
    condition = predicate(source, " ".join(words[:-2]), line, context.measures)
    within = source.duration(words[-1], line, "the longest wait")
    if not within:
        raise source.error(line, "a wait within no time is always late; write `within 3s`")
    return Wait(condition, within, fallback, line)


def _parse_caption(source: DeckSource, words: list[DeckWord], line: int) -> str:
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
    """Parse one line of a `claim` block. Return None if the line is blank or a comment."""
    source = context.source
    text = _strip_comment(text).strip()
    if not text:
        return None
    words = text.split()
    if words[0] == "pair" and ":" not in text:
        return _parse_pair_claim(context, words, line)
    sentence, colon, rest = text.rpartition(": ")
    if not colon or not sentence.strip() or not rest.strip():
        raise source.error(line, f"a claim is written {FORMS}, not {shown(text)}")
    tokens = rest.split()
    predicted = tokens[-2:] == ["as", "predicted"]
    when, alias, within, measured = _parse_timing(
        source, tokens[:-2] if predicted else tokens, line
    )
    condition = predicate(source, " ".join(measured), line, context.measures)
    sentence = sentence.strip().strip('"')
    return DeckClaim(sentence, condition, when, alias, within, line=line, predicted=predicted)


def _parse_pair_claim(context: BlockContext, words: list[str], line: int) -> DeckClaim:
    if len(words) != 2:
        raise context.source.error(line, "say which: `pair two-masters`")
    if context.pairs is not None and words[1] not in context.pairs:
        hint = instead(words[1], sorted(context.pairs))
        raise context.source.error(line, f"there is no pair {shown(words[1])}; {hint}")
    return DeckClaim("", None, "at", "end", pair=words[1], line=line)


def _parse_timing(
    source: DeckSource, words: list[str], line: int
) -> tuple[When, str, int, list[str]]:
    match words:
        case [*measured, "always"]:
            return "always", "", 0, measured
        case [*measured, "always", "since", alias]:
            return "always", _parse_cue_name(source, alias, line), 0, measured
        case [*measured, "within", time]:
            return "within", "", _parse_deadline(source, time, line), measured
        case [*measured, "within", time, "of", alias]:
            within = _parse_deadline(source, time, line)
            return "within", _parse_cue_name(source, alias, line), within, measured
        case [*measured, "at", alias]:
            return "at", _parse_cue_name(source, alias, line), 0, measured
        case _:
            raise source.error(
                line, f"say when it must be so: {FORMS}; {shown(' '.join(words))} says neither"
            )


def _parse_deadline(source: DeckSource, text: str, line: int) -> int:
    us = source.duration(text, line, "the time a claim has")
    if not us:
        raise source.error(line, "within no time nothing can be measured; write `within 3s`")
    return us


def _parse_cue_name(source: DeckSource, text: str, line: int) -> str:
    if not ALIAS.fullmatch(text):
        raise source.error(line, f"{shown(text)} is not the name of a cue")
    return text


def _strip_comment(text: str) -> str:
    if text.lstrip().startswith("#"):
        return ""
    return text.split(" # ")[0]
