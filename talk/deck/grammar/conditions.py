"""Parser for conditions: `MEASURE [ARG ...] (> | >= | < | <= | =) BOUND [UNIT]`.

The parser needs only a measure's name, argument names and unit, so it doesn't import
`talk.slideshow.measures`.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Final, Protocol, get_args

from talk.deck.grammar.tokens import NUMBER, US, DeckSource, parse_number, quote_for_error
from talk.deck.model import ALL, Predicate, Relation
from talk.deck.vocabulary import BEAM, RECOVERY_STAGES, SEQUENCES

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
            f"{quote_for_error(text)} has no comparison operator (>, >=, <, <= or =); write a condition such as `deaths = 0`",
        )
    left, right = parts["left"].split(), parts["right"].strip()
    beam = left[:1] == [BEAM]
    left = left[beam:]
    known = _find_measure(source, left, line, measures)
    relation = _parse_comparison_operator(source, parts["relation"], line)
    unit = known.unit if known else None
    bound = _parse_threshold(source, right, unit, line)
    normalized = f"{BEAM + ' ' if beam else ''}{' '.join(left)} {relation} {right}"
    return Predicate(left[0], tuple(left[1:]), relation, bound, normalized, beam)


def parse_node_number(text: str) -> int:
    """Return the number in a node name such as `n4`, or 0 if the text isn't a node name."""
    match = _NODE.fullmatch(text)
    return int(match[1]) if match else 0


def parse_room_number(text: str) -> int:
    """Return the number in a room name such as `room-7`, or 0 if the text isn't a room name."""
    match = _ROOM.fullmatch(text)
    return int(match[1]) if match else 0


def _parse_comparison_operator(source: DeckSource, text: str, line: int) -> Relation:
    for relation in RELATIONS:
        if relation == text:
            return relation
    hint = _OPERATOR_SUGGESTIONS.get(text, "one of > >= < <= =")
    raise source.error(line, f"unknown comparison operator {quote_for_error(text)}; write {hint}")


def _find_measure(
    source: DeckSource, words: list[str], line: int, measures: Measures | None
) -> MeasureSignature | None:
    if not words:
        raise source.error(line, "a condition must start with a measure, as in `deaths = 0`")
    name, args = words[0], words[1:]
    if measures is None:
        if not _NAME.fullmatch(name):
            raise source.error(line, f"{quote_for_error(name)} is not a valid measure name")
        return None
    known = measures[source.parse_keyword(name, measures, line, "measure")]
    _check_measure_arguments(source, name, args, known, line)
    return known


def _check_measure_arguments(
    source: DeckSource, name: str, args: list[str], signature: MeasureSignature, line: int
) -> None:
    parameters = list(signature.args)
    minimum = sum(not arg.startswith("[") for arg in parameters)
    if not minimum <= len(args) <= len(parameters):
        usage = " ".join((name, *parameters))
        raise source.error(
            line,
            f"wrong number of arguments in {quote_for_error(' '.join((name, *args)))}; write `{usage}`",
        )
    for arg, kind in zip(args, parameters, strict=False):
        if "node" in kind.lower() and not parse_node_number(arg):
            raise source.error(
                line,
                f"invalid node name {quote_for_error(arg)} for `{name}`; use a name such as n4",
            )
        if kind == "EXAMPLE":
            source.parse_keyword(arg, SEQUENCES, line, "example")
        if kind == "STAGE":
            source.parse_keyword(arg, RECOVERY_STAGES, line, "recovery stage")
        if kind == "ROOM" and not parse_room_number(arg):
            raise source.error(
                line,
                f"invalid room name {quote_for_error(arg)} for `{name}`; use a name such as room-7",
            )


def _parse_threshold(source: DeckSource, text: str, unit: str | None, line: int) -> float:
    if text == "all":
        return ALL
    match = _BOUND.fullmatch(text)
    if match is None:
        actual = quote_for_error(text) if text else "nothing"
        raise source.error(
            line, f"expected a number or `all` after the comparison operator, but found {actual}"
        )
    value, written_unit = parse_number(match["number"]), (match["unit"] or "").strip()
    if value < 0:
        raise source.error(
            line,
            f"the bound {quote_for_error(text)} is negative; use 0 or more, or `all` for the total",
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
        f"the bound {quote_for_error(text)} has the wrong unit, because the value is measured {unit_description}",
    )


def _is_same_unit(unit: str, written_unit: str) -> bool:
    """Return whether two units are the same, ignoring a plural ending."""
    if unit in US or written_unit in US or not unit:
        return unit == written_unit
    return unit.rstrip("s") == written_unit.rstrip("s")
