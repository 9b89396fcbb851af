"""The part of a link that names a step of the site's experiments, as in `tour=2,fork,4`.

The site plays the experiments in lockstep with the simulation, so the same buttons always lead to the
same step. A link therefore needs neither the step's caption nor its picture.
"""

from __future__ import annotations

import re
from typing import Final, NamedTuple

from msgspec import Struct

_NAME: Final = "[a-z][a-z ]{0,19}"
_TOUR: Final = re.compile(rf"[0-9]{{1,3}}(,{_NAME},[1-9][0-9]?){{1,9}}")
_NAMES: Final = re.compile(rf"({_NAME}(,{_NAME}){{0,9}})?")


class Leg(NamedTuple):
    """An experiment that the visitor has chosen, and the number of steps that were shown from there."""

    experiment: str
    steps: int


class Tour(Struct, frozen=True):
    first_action: int
    """The index of the link's first action that belongs to the experiments."""
    legs: tuple[Leg, ...] = ()
    seen: tuple[str, ...] = ()
    """The experiments that the visitor had finished before."""

    @property
    def experiments(self) -> tuple[str, ...]:
        """Every name of an experiment that the link has."""
        return (*(leg.experiment for leg in self.legs), *self.seen)


def format_tour(tour: Tour) -> dict[str, str]:
    """Return the link's parts `tour` and `seen`."""
    legs = (f"{leg.experiment},{leg.steps}" for leg in tour.legs)
    return {"tour": ",".join((str(tour.first_action), *legs)), "seen": ",".join(tour.seen)}


def parse_tour(text: str, seen: str, action_count: int) -> Tour:
    """Parse the parts `tour` and `seen`. Raise `ValueError` if they are invalid."""
    if not (_TOUR.fullmatch(text) and _NAMES.fullmatch(seen)):
        raise ValueError(text)
    first, *rest = text.split(",")
    if int(first) >= action_count:
        raise ValueError(text)
    legs = tuple(Leg(name, int(steps)) for name, steps in zip(rest[::2], rest[1::2], strict=True))
    return Tour(int(first), legs, tuple(filter(None, seen.split(","))))
