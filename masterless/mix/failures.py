"""The reasons why `mix --check` fails."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, Literal

from msgspec import Struct

FailureCode = Literal[
    "unresponsive",
    "fault-failed",
    "not-settled",
    "not-connected",
    "lasting-outage",
    "max-outage",
    "not-read-back",
    "invariant-violated",
    "children-multiplied",
    "data-unverified",
    "deploy-error",
    "deploy-failed-writes",
]
ENDS_SERIES: Final[frozenset[FailureCode]] = frozenset({
    "unresponsive", "fault-failed", "not-settled", "not-connected", "lasting-outage",
    "invariant-violated",
})  # fmt: skip
"""The failures that persist, so that every later fault would be blamed for them too."""
Direction = Literal["", "control", "upgrade", "rollback"]
"""The part of a deploy, or an empty string outside its series."""


class Alarm(Struct, frozen=True):
    code: str
    subcode: str
    text: str
    next_step: str = ""
    cause: str = ""
    """The end of `text`, if the cause is known. A failure states only the rest."""


class Failure(Struct, frozen=True):
    code: FailureCode
    text: str
    fault: str = ""
    """The fault after which the failure was found, or an empty string if no fault caused it."""
    direction: Direction = ""
    alarm: Alarm | None = None
    """The alarm that `text` gives as the reason why the cluster didn't settle."""

    @property
    def line(self) -> str:
        where = f" in the {self.direction}" if self.direction else ""
        return f"Failed{where}: {self.text}"


def first_of_each_code(failures: Iterable[Failure]) -> list[Failure]:
    first: dict[FailureCode, Failure] = {}
    for failure in failures:
        first.setdefault(failure.code, failure)
    return list(first.values())
