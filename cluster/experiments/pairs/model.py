"""Do/don't pairs: experiments that compare a wrong and a right design, and their results.

Every value in a record is measured in a simulation. Only the descriptions, the bounds and the
attributed quotations are written by hand. A claim with a sample size of 0 always fails, so that an
experiment in which nothing happened cannot pass.
"""

from __future__ import annotations

import operator
from collections.abc import Callable, Iterator, Mapping
from importlib import import_module
from typing import Final, Literal

from msgspec import Struct

from cluster.config import SECOND
from cluster.experiments import PAIR_MODULES

DesignVariant = Literal["wrong", "right"]
Relation = Literal[">", ">=", "<=", "<", "=="]
ProgressLogger = Callable[[str], None]
"""Callback that receives a line of progress text."""

_COMPARATORS: Final[dict[Relation, Callable[[float, float], bool]]] = {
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
"""Phrase that precedes the bound when a relation is displayed."""


class ExperimentStep(Struct, frozen=True):
    """One step of an experiment. Its time is in microseconds since the start of the simulation."""

    way: DesignVariant
    at_us: int
    text: str


class Metric(Struct, frozen=True):
    """A named measurement from an experiment. When two designs are compared, their measurements of
    the same metric have the same `code`.
    """

    name: str
    value: float
    unit: str = ""
    """Unit of the value, such as "keys", "s" or "%". It is empty for a ratio."""
    code: str = ""
    """Stable identifier of the metric, which is unique within one variant."""


class ReferenceValue(Struct, frozen=True):
    """A value from an external source that is shown for comparison only. No check depends on this
    value.
    """

    name: str
    value: str
    """Display text of the value: a number or a range, with its unit."""
    source: str


class AssertionResult(Struct, frozen=True):
    """The result of checking one assertion about an experiment. It contains the measured value, the
    limit that the value must satisfy, and the sample size.
    """

    text: str
    held: bool
    measured: float
    relation: Relation
    bound: float
    unit: str
    of: int
    """Sample size, which is the number of items that were examined."""
    of_what: str


class ExperimentRecord(Struct, frozen=True):
    """The complete result of an experiment that compares a wrong and a right design. The same seed
    always produces the same result.
    """

    name: str
    number: int
    """Number of the pair in the talk."""
    dont: str
    do: str
    seed: int
    steps: tuple[ExperimentStep, ...]
    wrong: tuple[Metric, ...]
    right: tuple[Metric, ...]
    claims: tuple[AssertionResult, ...]
    quoted: tuple[ReferenceValue, ...] = ()

    @property
    def passed(self) -> bool:
        """Whether the experiment checked at least one assertion, and all assertions held."""
        return bool(self.claims) and all(claim.held for claim in self.claims)


_PREFIXES: Final[dict[DesignVariant, str]] = {
    "wrong": "wrong way: ",
    "right": "right way: ",
}
"""Prefix of a progress line for each variant. Progress crosses process boundaries as plain strings.
"""


def parse_progress_line(line: str) -> tuple[DesignVariant | None, str]:
    """Parse a progress message into a design and the remaining text. The design is "wrong" or
    "right", depending on the message's prefix, or None if there is no such prefix.
    """
    for way, prefix in _PREFIXES.items():
        if line.startswith(prefix):
            return way, line.removeprefix(prefix)
    return None, line


class ExperimentRun:
    """The state of one run of an experiment: the random seed, and the steps recorded so far."""

    def __init__(self, seed: int, progress: ProgressLogger | None = None) -> None:
        self.seed = seed
        self.steps: list[ExperimentStep] = []
        self._progress = progress

    def log_step(self, variant: DesignVariant, at_us: int, text: str) -> None:
        """Add a step to the experiment's log, and also show it as a progress message. `at_us` is
        the simulated time of the step, in microseconds.
        """
        self.steps.append(ExperimentStep(variant, at_us, text))
        self.report_progress(variant, text)

    def report_progress(self, variant: DesignVariant, text: str) -> None:
        """Report progress without adding a step to the record."""
        if self._progress is not None:
            self._progress(f"{_PREFIXES[variant]}{text}")


class ExperimentResult(Struct, frozen=True):
    """The measurements and the checked assertions that an experiment returns."""

    wrong: tuple[Metric, ...]
    right: tuple[Metric, ...]
    claims: tuple[AssertionResult, ...]
    quoted: tuple[ReferenceValue, ...] = ()


class ExperimentDefinition(Struct, frozen=True):
    """The definition of an experiment that compares a flawed design with a correct one."""

    name: str
    """Name of the pair, which is the name of its constant in lower case with hyphens."""
    number: int
    """Number of the pair in the talk."""
    dont: str
    do: str
    experiment: Callable[[ExperimentRun], ExperimentResult]
    """Function that runs both variants in separate simulations and checks the claims."""

    def run(self, seed: int, progress: ProgressLogger | None = None) -> ExperimentRecord:
        """Run the experiment with the given seed, and return its record.

        Raises `cluster.sim.cluster.NotReachedError` if a cluster doesn't reach a state that the
        experiment requires, in which case there is no result.
        """
        run = ExperimentRun(seed, progress)
        outcome = self.experiment(run)
        return ExperimentRecord(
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


class _ExperimentRegistry(Mapping[str, ExperimentDefinition]):
    """A mapping of experiments by name. Each experiment's module is imported on first access, to
    avoid an import cycle.
    """

    def __getitem__(self, name: str) -> ExperimentDefinition:
        module = import_module(f"cluster.experiments.pairs.{PAIR_MODULES[name]}")
        pair: ExperimentDefinition = getattr(module, name.replace("-", "_").upper())
        return pair

    def __iter__(self) -> Iterator[str]:
        return iter(PAIR_MODULES)

    def __len__(self) -> int:
        return len(PAIR_MODULES)


PAIRS: Final[Mapping[str, ExperimentDefinition]] = _ExperimentRegistry()
"""All do/don't pairs, by name."""


def run_experiment(
    name: str, seed: int, progress: ProgressLogger | None = None
) -> ExperimentRecord:
    """Run the named experiment and return its result. Raises KeyError if the name is unknown."""
    return PAIRS[name].run(seed, progress)


def check_bound(
    text: str, measured: tuple[float, Relation, float, str], of: tuple[int, str]
) -> AssertionResult:
    """Check whether a measured value satisfies a bound, and return the result with the description
    `text`.

    `measured` is (value, relation, bound, unit), such as `(lost, "==", 0, "keys lost")`. `of` is
    the sample size and its unit, such as `(written, "keys")`. The check fails if the sample is
    empty.
    """
    value, relation, bound, unit = measured
    count, sample_unit = of
    holds = count > 0 and _COMPARATORS[relation](value, bound)
    return AssertionResult(text, holds, value, relation, bound, unit, count, sample_unit)


def percent(part: float, whole: float) -> float:
    """Return `part` as a percentage of `whole`, rounded to one decimal, or 0 if `whole` is 0."""
    return round(100 * part / whole, 1) if whole else 0.0


def in_seconds(us: int, digits: int = 2) -> float:
    """Convert microseconds to seconds, rounded to `digits` decimals."""
    return round(us / SECOND, digits)
