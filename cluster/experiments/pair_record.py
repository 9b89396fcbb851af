"""Do/don't pairs: a wrong way and a right way of doing one thing, and the record of playing both.

Everything in a record is counted in the worlds that were played; only the sentences and the bounds are
typed in, and what is quoted from others, which says from whom. A claim about nothing (a denominator of
0) never holds, so that an experiment in which nothing happened cannot pass.
"""

from __future__ import annotations

import operator
from collections.abc import Callable, Iterator, Mapping
from importlib import import_module
from typing import Final, Literal

from msgspec import Struct

from cluster.config import SECOND
from cluster.experiments import PAIR_MODULES

Way = Literal["wrong", "right"]
Relation = Literal[">", ">=", "<=", "<", "=="]
Progress = Callable[[str], None]
"""Told what is happening now, for whoever waits."""

_HOLDS: Final[dict[Relation, Callable[[float, float], bool]]] = {
    ">": operator.gt,
    ">=": operator.ge,
    "<=": operator.le,
    "<": operator.lt,
    "==": operator.eq,
}


BOUNDS: Final[dict[Relation, str]] = {
    ">": "must be more than",
    ">=": "must be at least",
    "<=": "may be at most",
    "<": "must be less than",
    "==": "must be",
}
"""The words for a relation, before the bound."""


class PairStep(Struct, frozen=True):
    """One thing that was done, and when (microseconds since that way's world began)."""

    way: Way
    at_us: int
    text: str


class Figure(Struct, frozen=True):
    """One number that was counted. Figures with equal codes are the two ways' answers to one question."""

    name: str
    value: float
    unit: str = ""
    """What one of it is: "keys", "s", "%"; empty for a ratio."""
    code: str = ""
    """A stable identifier, unique among the figures of one way."""


class Quoted(Struct, frozen=True):
    """A figure that somebody else has published, beside what was counted here. No claim rests on it."""

    name: str
    value: str
    """As it is read: a number or a span, with its unit."""
    source: str


class PairClaim(Struct, frozen=True):
    """One claim: what was measured, what it had to be, and of how many things."""

    text: str
    held: bool
    measured: float
    relation: Relation
    bound: float
    unit: str
    of: int
    """The denominator: how many things were looked at."""
    of_what: str


class PairRecord(Struct, frozen=True):
    """The record of one playing. Equal seeds give equal records."""

    name: str
    number: int
    """Its number among the talk's pairs."""
    dont: str
    do: str
    seed: int
    steps: tuple[PairStep, ...]
    wrong: tuple[Figure, ...]
    right: tuple[Figure, ...]
    claims: tuple[PairClaim, ...]
    quoted: tuple[Quoted, ...] = ()

    @property
    def fine(self) -> bool:
        """Whether every claim held (and there was one)."""
        return bool(self.claims) and all(claim.held for claim in self.claims)


_WAY_PREFIXES: Final[dict[Way, str]] = {"wrong": "wrong way: ", "right": "right way: "}  # verbatim
"""The format of a progress line. Lines cross a process boundary as strings."""


def split_progress(line: str) -> tuple[Way | None, str]:
    """Return the way that a progress line is about, if any, and the line's text."""
    for way, prefix in _WAY_PREFIXES.items():
        if line.startswith(prefix):
            return way, line.removeprefix(prefix)
    return None, line


class PairRun:
    """One playing of a pair: its seed, and the steps of both ways as they are taken."""

    def __init__(self, seed: int, progress: Progress | None = None) -> None:
        self.seed = seed
        self.steps: list[PairStep] = []
        self._progress = progress

    def note(self, way: Way, at_us: int, text: str) -> None:
        """Write down that this was done, so long after that way's world began."""
        self.steps.append(PairStep(way, at_us, text))
        self.tell(way, text)

    def tell(self, way: Way, text: str) -> None:
        """Progress, for whoever waits. It is not written down."""
        if self._progress is not None:
            self._progress(f"{_WAY_PREFIXES[way]}{text}")


class PairOutcome(Struct, frozen=True):
    """The outcome of playing a pair: its record without the steps."""

    wrong: tuple[Figure, ...]
    right: tuple[Figure, ...]
    claims: tuple[PairClaim, ...]
    quoted: tuple[Quoted, ...] = ()


class Pair(Struct, frozen=True):
    """One lesson: its two sentences, and the experiment that shows it."""

    name: str
    """That of its constant, in small letters and with dashes."""
    number: int
    """Its number among the talk's pairs."""
    dont: str
    do: str
    experiment: Callable[[PairRun], PairOutcome]
    """Plays both ways, a world for each, and judges."""

    def play(self, seed: int, progress: Progress | None = None) -> PairRecord:
        """Raises `NotReachedError` (`cluster.sim.cluster`) when a cluster does not get where the
        experiment needs it: then nothing was shown."""
        run = PairRun(seed, progress)
        outcome = self.experiment(run)
        return PairRecord(
            name=self.name,
            number=self.number,
            dont=self.dont,
            do=self.do,
            seed=seed,
            steps=tuple(run.steps),
            wrong=outcome.wrong,
            right=outcome.right,
            claims=outcome.claims,
            quoted=outcome.quoted,
        )


class _Pairs(Mapping[str, Pair]):
    """Imports a pair's module when it is asked for: each of them imports this one."""

    def __getitem__(self, name: str) -> Pair:
        module = import_module(f"cluster.experiments.{PAIR_MODULES[name]}")
        pair: Pair = getattr(module, name.replace("-", "_").upper())
        return pair

    def __iter__(self) -> Iterator[str]:
        return iter(PAIR_MODULES)

    def __len__(self) -> int:
        return len(PAIR_MODULES)


PAIRS: Final[Mapping[str, Pair]] = _Pairs()
"""All do/don't pairs, by name."""


def play(name: str, seed: int, progress: Progress | None = None) -> PairRecord:
    """Play one pair. Raises KeyError for a name that is none."""
    return PAIRS[name].play(seed, progress)


def check(
    text: str, measured: tuple[float, Relation, float, str], of: tuple[int, str]
) -> PairClaim:
    """Judge one claim: `(lost, "==", 0, "keys lost")`, of `(written, "keys")` that were looked at."""
    value, relation, bound, unit = measured
    count, what = of
    held = count > 0 and _HOLDS[relation](value, bound)
    return PairClaim(text, held, value, relation, bound, unit, count, what)


def percent(part: float, whole: float) -> float:
    """A share in percent, to a tenth as it is shown; 0 of nothing."""
    return round(100 * part / whole, 1) if whole else 0.0


def in_seconds(us: int, digits: int = 2) -> float:
    """Microseconds in seconds, rounded as they are shown."""
    return round(us / SECOND, digits)
