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
from cluster.faults import (
    DELAY_MS_MAX,
    LOST_PERCENT_MAX,
    NOTHING,
    parse_delay_ms,
    parse_loss_percent,
)
from talk.deck.limits import MISTAKES_MAX, DeckLimitError, replace_controls
from talk.deck.model import (
    ALL,
    Act,
    Cue,
    DeckClaim,
    DeckError,
    DeckWarning,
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
    BAR_OPTIONS,
    BEAM,
    BEAM_ACTS,
    BEAM_PICTURES,
    COMPANIONS,
    KEEPS,
    LIVES,
    MASTER,
    OVERLAYS,
    PLACES,
    STOPS,
    VERBS,
    PictureKind,
    Verb,
)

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
_CURLY_CAPTION: Final = re.compile(r'^(\s*say\s+)[“„]([^"]*)[”“](?=\s*$|\s+#)')
"""A caption whose quotation marks an editor has replaced with typographic ones."""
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

    def __init__(self, path: str, warnings: list[DeckWarning] | None = None) -> None:
        self.path = path
        self.warnings = [] if warnings is None else warnings
        """The warnings so far. All files of a deck share one list."""

    def warn(self, line: int, message: str) -> None:
        """Record a warning that the parser ignored or replaced an item on the given line of this
        file.
        """
        self.warnings.append(DeckWarning(self.path, max(1, line), replace_controls(message)))

    def error(self, line: int, sentence: str) -> DeckError:
        """Return a `DeckError` for a line of this file. Lines are counted from 1."""
        return DeckError(self.path, max(1, line), sentence)

    def tokenize(self, text: str, line: int) -> list[DeckWord]:
        """Split a line into tokens and drop its comment. Raise `DeckError` for an unclosed quote."""
        if text.lstrip().startswith("#"):
            return []
        tokens: list[DeckWord] = []
        for match in _WORD.finditer(_CURLY_CAPTION.sub(r'\1"\2"', text)):
            if match[2]:
                raise self.error(
                    line, 'this quotation mark is never closed; end the caption with "'
                )
            if match[1] is not None:
                tokens.append(DeckWord(re.sub(r"\\(.)", r"\1", match[1]), quoted=True))
            elif not match[0].startswith("#") or match[0][1:2].strip():
                tokens.append(DeckWord(match[0]))
        return tokens

    def tokenize_unquoted(self, text: str, line: int) -> list[str]:
        """Split a line into tokens, and raise `DeckError` if any token is quoted."""
        tokens = self.tokenize(text, line)
        quoted = next((word for word in tokens if word.quoted), None)
        if quoted is not None:
            raise self.error(
                line, f"quotes are not allowed here; write {shown(quoted.text)} without quotes"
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
                line, f"invalid duration {shown(text)}: {what} needs a unit, as in {hint}"
            )
        us = parse_number(match[1]) * US[match[2]]
        if (
            us > _DURATION_MAX_S * US["s"]
        ):  # This also catches a number that overflowed to infinity.
            raise self.error(line, f"{what} is longer than a day: {shown(text)}")
        return round(us)


def parse_number(text: str) -> float:
    """Parse a number that may contain thousands separators, such as `0.5` or `499,500`."""
    return float(text.replace(",", ""))


def shown(text: str) -> str:
    """Quote and truncate deck text for use in an error message."""
    text = " ".join(text.split())
    return f"“{text if len(text) <= _QUOTED_CHARS_MAX else text[: _QUOTED_CHARS_MAX - 1] + '…'}”"


def suggest_keyword(word: str, known: Iterable[str]) -> str:
    """Return a hint for an unknown keyword: the closest valid keyword, or a list of all valid
    keywords.
    """
    names = list(known)
    similar = get_close_matches(word.lower(), names, n=1, cutoff=0.6)
    if similar:
        return f"did you mean {similar[0]}?"
    if len(names) > _LISTED_MAX:
        return "run `talk --keywords` for the valid names"
    return f"write one of: {', '.join(names)}"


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
    """The information that the parser needs about a cluster metric: its arguments and its unit."""

    @property
    def args(self) -> Sequence[str]:
        """The names of the measure's arguments. A name in brackets is optional."""
        ...

    @property
    def unit(self) -> str:
        """The measure's unit: `s`, `ms`, `%`, a noun, or an empty string."""
        ...


Measures = Mapping[str, MeasureSignature]


def parse_predicate(
    source: DeckSource, text: str, line: int, measures: Measures | None
) -> Predicate:
    """Parse a condition such as `views = 1`. If `measures` is None, any measure name is accepted."""
    parts = _COMPARISON.fullmatch(text.strip())
    if parts is None:
        raise source.error(
            line,
            f"{shown(text)} has no comparison operator (>, >=, <, <= or =); write a condition such as `deaths = 0`",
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


def node_number(text: str) -> int:
    """Return the number in a node name such as `n4`, or 0 if the text isn't a node name."""
    match = _NODE.fullmatch(text)
    return int(match[1]) if match else 0


def room_number(text: str) -> int:
    """Return the number in a room name such as `room-7`, or 0 if the text isn't a room name."""
    match = _ROOM.fullmatch(text)
    return int(match[1]) if match else 0


def _parse_relation(source: DeckSource, text: str, line: int) -> Relation:
    for relation in RELATIONS:
        if relation == text:
            return relation
    hint = _OPERATOR_SUGGESTIONS.get(text, "one of > >= < <= =")
    raise source.error(line, f"unknown comparison operator {shown(text)}; write {hint}")


def _find_measure(
    source: DeckSource, words: list[str], line: int, measures: Measures | None
) -> MeasureSignature | None:
    if not words:
        raise source.error(line, "a condition must start with a measure, as in `deaths = 0`")
    name, args = words[0], words[1:]
    if measures is None:
        if not _NAME.fullmatch(name):
            raise source.error(line, f"{shown(name)} is not a valid measure name")
        return None
    known = measures.get(name)
    if known is None:
        raise source.error(
            line, f"unknown measure {shown(name)}; {suggest_keyword(name, measures)}"
        )
    _check_measure_arguments(source, name, args, known, line)
    return known


def _check_measure_arguments(
    source: DeckSource, name: str, args: list[str], known: MeasureSignature, line: int
) -> None:
    parameters = list(known.args)
    minimum = sum(not arg.startswith("[") for arg in parameters)
    if not minimum <= len(args) <= len(parameters):
        usage = " ".join((name, *parameters))
        raise source.error(
            line, f"wrong number of arguments in {shown(' '.join((name, *args)))}; write `{usage}`"
        )
    for arg, kind in zip(args, parameters, strict=False):
        if "node" in kind.lower() and not node_number(arg):
            raise source.error(
                line, f"invalid node name {shown(arg)} for `{name}`; use a name such as n4"
            )
        if kind == "ROOM" and not room_number(arg):
            raise source.error(
                line, f"invalid room name {shown(arg)} for `{name}`; use a name such as room-7"
            )


def _parse_bound(source: DeckSource, text: str, unit: str | None, line: int) -> float:
    if text == "all":
        return ALL
    match = _BOUND.fullmatch(text)
    if match is None:
        actual = shown(text) if text else "nothing"
        raise source.error(
            line, f"expected a number or `all` after the comparison operator, but found {actual}"
        )
    value, written_unit = parse_number(match["number"]), (match["unit"] or "").strip()
    if value < 0:
        raise source.error(
            line, f"the bound {shown(text)} is negative; use 0 or more, or `all` for the total"
        )
    if unit is None or not written_unit or _is_same_unit(unit, written_unit):
        # If the measure is unknown, a duration stays in the unit in which it was written.
        return value
    if unit in US and written_unit in US:
        return value * US[written_unit] / US[unit]
    unit_description = f"in {unit}" if unit else "as a plain number"
    if not unit and written_unit not in US and written_unit != "%":
        return value
    raise source.error(
        line,
        f"the bound {shown(text)} has the wrong unit, because the value is measured {unit_description}",
    )


def _is_same_unit(unit: str, written_unit: str) -> bool:
    """Return whether two units are the same, ignoring a plural ending."""
    if unit in US or written_unit in US or not unit:
        return unit == written_unit
    return unit.rstrip("s") == written_unit.rstrip("s")


_OPTION: Final = re.compile(r"([^\s=]+)=(\S+)")
BAR_VALUE: Final = re.compile(rf"({NUMBER})(\S*)")
"""The value of a bar in the `bars` diagram: a number and an optional unit."""


def parse_live(
    source: DeckSource, words: list[str], line: int, pairs: frozenset[str] | None
) -> Live:
    """Parse the name and arguments of a live diagram, such as `ring` or `pair two-masters`.

    `pairs` contains the valid experiment names. If `pairs` is None, any name is accepted.
    """
    if not words:
        raise source.error(line, f"missing diagram name; {suggest_keyword('', LIVES)}")
    kind = LIVES.get(words[0])
    if kind is None:
        raise source.error(
            line, f"unknown diagram {shown(words[0])}; {suggest_keyword(words[0], LIVES)}"
        )
    subjects = [word for word in words[1:] if "=" not in word]
    options: dict[str, str] = {}
    for word in words[1:]:
        if "=" in word:
            match = _OPTION.fullmatch(word)
            if match is None:
                raise source.error(
                    line, f"an option must have the form key=value, not {shown(word)}"
                )
            if match[1] in options:
                raise source.error(line, f"{match[1]} is given twice")
            options[match[1]] = match[2]
    place = _parse_placement(source, options.pop("place", kind.place), line)
    subject = _parse_subject(source, kind, subjects, line)
    if kind.name == "pair" and pairs is not None and subject not in pairs:
        raise source.error(
            line, f"unknown experiment {shown(subject)}; {suggest_keyword(subject, pairs)}"
        )
    if kind.name == BEAM and subject and subject not in BEAM_PICTURES:
        hint = suggest_keyword(subject, BEAM_PICTURES)
        raise source.error(line, f"unknown BEAM diagram {shown(subject)}; {hint}")
    if kind.name == "overlay" and subject and subject not in OVERLAYS:
        raise source.error(
            line, f"unknown overlay wave {shown(subject)}; {suggest_keyword(subject, OVERLAYS)}"
        )
    if kind.name == "phone" and subject not in ("", AUDIT):
        raise source.error(
            line, f"unexpected argument {shown(subject)}; write `phone` or `phone {AUDIT}`"
        )
    live = Live(kind.name, subject, options, place, line)
    _check_diagram_options(source, live, line)
    return live


def _check_diagram_options(source: DeckSource, live: Live, line: int) -> None:
    if live.kind == "architecture" and live.subject and live.subject not in STOPS:
        raise source.error(
            line,
            f"unknown architecture {shown(live.subject)}; {suggest_keyword(live.subject, STOPS)}",
        )
    if live.kind == "bars":
        _check_bars(source, live.options, line)
    elif (companion := live.options.get("with")) is not None and companion not in COMPANIONS:
        hint = suggest_keyword(companion, COMPANIONS)
        raise source.error(line, f"unknown `with` diagram {shown(companion)}; {hint}")


def _check_bars(source: DeckSource, options: dict[str, str], line: int) -> None:
    bars = {label: value for label, value in options.items() if label not in BAR_OPTIONS}
    for label, value in bars.items():
        if not BAR_VALUE.fullmatch(value):
            raise source.error(
                line, f"the bar {shown(label)} needs a number, as in 83%, not {shown(value)}"
            )
    if bars and "source" not in options:
        raise source.error(line, "bars with figures need a source, as in `source=load_test`")
    if options.get("best", "low") not in ("low", "high"):
        raise source.error(line, "the `best` option must be `low` or `high`")


def _parse_subject(source: DeckSource, kind: PictureKind, subjects: list[str], line: int) -> str:
    parameters = kind.takes.split()
    if len(subjects) > len(parameters):
        usage = " ".join((kind.name, *parameters))
        raise source.error(
            line, f"unexpected argument {shown(subjects[len(parameters)])}; write `{usage}`"
        )
    if not subjects and parameters and not parameters[0].startswith("["):
        raise source.error(line, f"missing argument; write `{kind.name} {kind.takes}`")
    return subjects[0] if subjects else ""


def _parse_placement(source: DeckSource, text: str, line: int) -> Place:
    for place in PLACES:
        if place == text:
            return place
    raise source.error(
        line, f"the `place` option must be one of {', '.join(PLACES)}, not {shown(text)}"
    )


CONTROL_STEPS: Final = ("wait", "say", "show", "hide", "freeze", "unfreeze", "sleep", "hold")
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
    """The context for parsing a block of a slide deck: the source file, and the names of the valid
    metrics and experiments.

    If a collection of names is None, any name is accepted.
    """

    source: DeckSource
    measures: Measures | None = None
    pairs: frozenset[str] | None = None
    mistakes: list[DeckError] | None = None
    """The errors collected so far, or None if parsing stops at the first error."""
    more_verbs: Mapping[str, Verb] = {}
    """The actions that cues can use in addition to `VERBS`."""

    @contextmanager
    def collect_errors(self) -> Generator[None]:
        """Catch a `DeckError` in the `with` block and record it, so that parsing can continue.

        If this context doesn't collect errors, the error propagates.
        """
        try:
            yield
        except DeckError as error:
            if self.mistakes is None:
                raise
            if len(self.mistakes) >= MISTAKES_MAX:
                message = f"parsing stopped after {MISTAKES_MAX} errors; fix those first"
                raise DeckLimitError(message, error.line) from None
            self.mistakes.append(error)

    @property
    def error_count(self) -> int:
        """The number of errors collected so far."""
        return len(self.mistakes or ())


class CueBlock(Struct, frozen=True):
    """The contents of one `cue` block."""

    cue: Cue | None
    need: Need | None


def parse_cue(context: BlockContext, lines: list[tuple[int, str]], line: int) -> CueBlock:
    """Parse a `cue` block. Raise `DeckError` if it's invalid.

    `lines` contains (line number, text) pairs, and `line` is the line number of the opening fence.
    """
    source = context.source
    errors_before = context.error_count
    entries: list[tuple[int, str, list[DeckWord]]] = []
    for line_number, text in lines:
        with context.collect_errors():
            if words := source.tokenize(text, line_number):
                entries.append((line_number, text, words))
    if not entries and context.error_count > errors_before:
        return CueBlock(None, None)
    if not entries:
        raise source.error(line, "this cue block is empty; add a step or remove the block")
    need: Need | None = None
    if _is_need(entries[0][2]):
        line_number, text, _ = entries.pop(0)
        with context.collect_errors():
            need = _parse_need(source, source.tokenize_unquoted(text, line_number)[1:], line_number)
        if not entries:
            return CueBlock(None, need)
    trigger, alias = Trigger(), ""
    if entries[0][2][0].text in ("on", "after", "at"):
        line_number, text, _ = entries.pop(0)
        with context.collect_errors():
            trigger, alias = _parse_trigger(
                context, source.tokenize_unquoted(text, line_number), line_number
            )
    if not entries:
        raise source.error(line, "this cue has no steps; add one, such as `kill n4`")
    steps: list[Step] = []
    for line_number, text, words in entries:
        with context.collect_errors():
            steps.append(_parse_step(context, words, text, line_number))
    return CueBlock(Cue(trigger, tuple(steps), alias, line), need)


# --- cues: cluster requirements and triggers -------------------------------------------------------------


def _is_need(words: list[DeckWord]) -> bool:
    """Return whether a line of a `cue` block declares the cluster that the slide requires.

    `start` and `start nodes=5` are such declarations. `start n4` isn't, because it is an action
    that starts one node.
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
            hint = suggest_keyword(key, ("nodes", "architecture", "rooms", "answers", "fresh"))
            raise source.error(line, f"unknown start option {shown(word)}; {hint}")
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
    hint = suggest_keyword(text, ARCHITECTURES)
    raise source.error(line, f"unknown architecture {shown(text)}; {hint}")


def _parse_integer(
    source: DeckSource, text: str, minimum: int, maximum: int, label: str, line: int
) -> int:
    if not re.fullmatch(r"[0-9]{1,9}", text) or not minimum <= int(text) <= maximum:
        raise source.error(
            line, f"{label} must be a whole number from {minimum} to {maximum}, not {shown(text)}"
        )
    return int(text)


def _parse_rate(source: DeckSource, text: str, line: int) -> float:
    if not re.fullmatch(NUMBER, text) or parse_number(text) > RATE_MAX:
        raise source.error(
            line,
            f"the `answers` option must be a rate per second from 0 to {RATE_MAX:g}, not {shown(text)}",
        )
    return parse_number(text)


def _parse_trigger(context: BlockContext, words: list[str], line: int) -> tuple[Trigger, str]:
    source, alias = context.source, ""
    if len(words) >= 2 and words[-2] == "as":
        alias, words = words[-1], words[:-2]
        if not ALIAS.fullmatch(alias) or alias == END:
            raise source.error(
                line, f"invalid cue name {shown(alias)}; use a lowercase word other than `end`"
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
            delay = source.duration(time, line, "the cue's delay")
            return Trigger("after", delay_us=delay), alias
        case "at", [_, *_]:
            condition = parse_predicate(source, " ".join(rest), line, context.measures)
            return Trigger("at", predicate=condition), alias
        case _:
            raise source.error(
                line,
                f"invalid trigger {shown(' '.join(words) or 'on')}; write `on enter`, `on "
                "key`, `after 2s` or `at PREDICATE`, optionally followed by `as NAME`",
            )


# --- cues: steps -----------------------------------------------------------------------------------------


def _parse_step(context: BlockContext, words: list[DeckWord], text: str, line: int) -> Step:
    source, first = context.source, words[0].text
    if _is_need(words):
        raise source.error(line, "the `start` line must be the first line of the slide's first cue")
    if first == "say":
        return Say(_parse_caption(source, words[1:], line), line)
    bare = source.tokenize_unquoted(text, line)
    rest = bare[1:]
    match first:
        case "wait":
            return _parse_wait(context, rest, line)
        case "show":
            return Show(parse_live(source, rest, line, context.pairs), line)
        case "hide":
            if rest:
                raise source.error(line, "`hide` takes no arguments")
            return Show(None, line)
        case "sleep":
            if len(rest) != 1:
                raise source.error(line, "`sleep` takes one duration, as in `sleep 2s`")
            return Sleep(source.duration(rest[0], line, "sleep"), line)
        case "freeze" | "unfreeze" | "hold":
            if rest:
                raise source.error(line, f"{first} takes no arguments")
            if first == "hold":
                return Hold(line)
            return Freeze(first == "freeze", line)
        case _:
            return _parse_action(context, bare, line)


def _parse_action(context: BlockContext, words: list[str], line: int) -> Act:
    source, name, args = context.source, words[0], words[1:]
    verb = VERBS.get(name) or context.more_verbs.get(name)
    if verb is None:
        raise source.error(line, _unknown_step_message(name))
    if not verb.least <= len(args) <= verb.most:
        usage = f"`{name} {verb.takes}`" if verb.takes else f"`{name}` without arguments"
        raise source.error(
            line, f"wrong number of arguments in {shown(' '.join(words))}; write {usage}"
        )
    if name == BEAM:
        _check_beam_action(source, args, line)
    for arg, kind in zip(args, verb.takes.split(), strict=False):
        _check_argument(context, name, arg, kind.strip("[]"), line)
    if len(set(args)) < len(args):
        raise source.error(line, f"{name} takes two different nodes, not {shown(' '.join(args))}")
    return Act(name, tuple(args), line)


def _check_beam_action(source: DeckSource, args: list[str], line: int) -> None:
    act, *targets = args
    known = BEAM_ACTS.get(act)
    if known is None:
        raise source.error(
            line, f"unknown BEAM action {shown(act)}; {suggest_keyword(act, BEAM_ACTS)}"
        )
    if len(targets) != min(1, len(known)) or not set(targets) <= set(known):
        usage = f"`{BEAM} {act}` without arguments" if not known else f"`{BEAM} {act} {known[0]}`"
        hint = f" (valid arguments are {known[0]} to {known[-1]})" if known else ""
        raise source.error(
            line, f"invalid arguments in {shown(' '.join(args))}; write {usage}{hint}"
        )


def _unknown_step_message(name: str) -> str:
    if name in ("on", "after", "at"):
        return "a cue can have only one trigger; open another ```cue block for this one"
    return f"unknown step {shown(name)}; {suggest_keyword(name, (*VERBS, *CONTROL_STEPS))}"


def _check_argument(context: BlockContext, name: str, arg: str, kind: str, line: int) -> None:
    source = context.source
    match kind:
        case "NODE":
            if arg != MASTER and not node_number(arg):
                message = f"{name} takes a node, as in n4, or `{MASTER}`, not {shown(arg)}"
                raise source.error(line, message)
        case "NODE,NODE":
            nodes = arg.split(",")
            if not all(node_number(node) for node in nodes) or len(set(nodes)) < len(nodes):
                raise source.error(
                    line,
                    f"invalid node list {shown(arg)} for `{name}`; use comma-separated names such as n1,n2",
                )
        case "COUNT":
            _parse_integer(source, arg.replace(",", ""), 1, COUNT_MAX, f"{name}'s count", line)
        case "ROOM":
            if not room_number(arg):
                raise source.error(
                    line, f"invalid room name {shown(arg)} for `{name}`; use a name such as room-7"
                )
        case "PAIR":
            if context.pairs is not None and arg not in context.pairs:
                hint = suggest_keyword(arg, sorted(context.pairs))
                raise source.error(line, f"unknown experiment {shown(arg)}; {hint}")
        case _:
            _check_value_argument(source, name, arg, kind, line)


def _check_value_argument(source: DeckSource, name: str, arg: str, kind: str, line: int) -> None:
    match kind:
        case "SHARE":
            if parse_loss_percent(arg) < 0:
                raise source.error(
                    line,
                    f"invalid packet loss {shown(arg)}; use 1% to {LOST_PERCENT_MAX}%. To end the loss, write `{name} {NOTHING}`",
                )
        case "KEEP":
            if arg not in KEEPS:
                raise source.error(
                    line, f"{name}: unknown keep mode {shown(arg)}; {suggest_keyword(arg, KEEPS)}"
                )
        case "TIME":
            if parse_delay_ms(arg) < 0:
                maximum = f"{DELAY_MS_MAX // 1_000}s"
                raise source.error(
                    line,
                    f"invalid delay {shown(arg)} for `{name}`; use a duration such as 300ms (at most {maximum}). To end the delay, write `{NOTHING}`",
                )
        case _:
            pass


def _parse_wait(context: BlockContext, words: list[str], line: int) -> Wait:
    source, fallback = context.source, False
    if words[-2:] == ["else", "fallback"]:
        words, fallback = words[:-2], True
    if len(words) < 3 or words[-2] != "within":
        raise source.error(
            line,
            "`wait` needs a timeout; write `wait PREDICATE within 3s`, optionally followed "
            "by `else fallback`",
        )
    condition = parse_predicate(source, " ".join(words[:-2]), line, context.measures)
    within = source.duration(words[-1], line, "the timeout")
    if not within:
        raise source.error(line, "the timeout must be greater than zero, as in `within 3s`")
    return Wait(condition, within, fallback, line)


def _parse_caption(source: DeckSource, words: list[DeckWord], line: int) -> str:
    if len(words) != 1 or not words[0].quoted:
        raise source.error(line, 'a caption must be in quotes, as in: say "Nobody is in charge."')
    text = words[0].text.replace("\\n", "\n").strip()
    if not text:
        raise source.error(line, "this caption is empty; add text or remove the line")
    return text


CLAIM_FORMS = (
    "`SENTENCE: PREDICATE always [since CUE]`, `... within 3s [of CUE]` or `... at CUE|end`"
    ", or `pair NAME`"
)


def parse_claim(context: BlockContext, text: str, line: int) -> DeckClaim | None:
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
        raise source.error(line, f"invalid claim {shown(text)}; write {CLAIM_FORMS}")
    tokens = rest.split()
    predicted = tokens[-2:] == ["as", "predicted"]
    when, alias, within, measured = _parse_timing(
        source, tokens[:-2] if predicted else tokens, line
    )
    condition = parse_predicate(source, " ".join(measured), line, context.measures)
    sentence = sentence.strip().strip('"')
    return DeckClaim(sentence, condition, when, alias, within, line=line, predicted=predicted)


def _parse_pair_claim(context: BlockContext, words: list[str], line: int) -> DeckClaim:
    if len(words) != 2:
        raise context.source.error(
            line, "`pair` takes one experiment name, as in `pair two-masters`"
        )
    if context.pairs is not None and words[1] not in context.pairs:
        hint = suggest_keyword(words[1], sorted(context.pairs))
        raise context.source.error(line, f"unknown experiment {shown(words[1])}; {hint}")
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
                line,
                f"{shown(' '.join(words))} does not specify when the claim must hold; write "
                f"{CLAIM_FORMS}",
            )


def _parse_deadline(source: DeckSource, text: str, line: int) -> int:
    us = source.duration(text, line, "the claim's deadline")
    if not us:
        raise source.error(line, "the deadline must be greater than zero, as in `within 3s`")
    return us


def _parse_cue_name(source: DeckSource, text: str, line: int) -> str:
    if not ALIAS.fullmatch(text):
        raise source.error(line, f"{shown(text)} is not a valid cue name")
    return text


def _strip_comment(text: str) -> str:
    if text.lstrip().startswith("#"):
        return ""
    return text.split(" # ")[0]
