"""The words on the arrows of a read, a write or a probe. Every diagram takes them from here."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, Literal, NamedTuple

from cluster.facts.node import OperationFinished, Outcome
from cluster.observe.view.key_operation import KeyOperation
from cluster.util.printable import printable_text, truncate_label
from cluster.values.key_names import escape_key
from cluster.values.key_requests import KeyRequest
from cluster.values.members import NodeId

WriteOutcome = Literal["saved", "refused", "unknown", "pending"]
WRITE_OUTCOMES: Final[dict[Outcome, WriteOutcome]] = {
    "ok": "saved",
    "absent": "saved",
    "not written": "refused",
    "failed": "refused",
    "maybe written": "unknown",
}
_WRITE_ROLES: Final[dict[WriteOutcome, str]] = {
    "saved": "good",
    "refused": "bad",
    "unknown": "warn",
}
_VALUE_COLUMNS: Final = (24, 16, 6)
"""The widths to which the values of a read are shortened, widest first."""


class KnownValues(NamedTuple):
    """What the dashboard knows about the values of a traced operation. A trace itself has no values."""

    written: str = ""
    read: KeyOperation | None = None
    """The dashboard's own read that the trace shows, with the values that it returned."""
    update: tuple[str, ...] = ()
    """The labels of the dashboard's own update, such as "likes + 5". `written` is then its result."""


NO_VALUES: Final = KnownValues()


def with_value(verbs: Sequence[str], value: str) -> tuple[str, ...]:
    """Return labels such as "write tea", or none if the value is unknown."""
    return tuple(f"{verb} {value}" for verb in verbs if value)


def update_labels(update: KeyRequest) -> tuple[str, ...]:
    """Return the labels of a typed update, which name its amount or element, longest first."""
    key = truncate_label(escape_key(update.key))
    value = truncate_label(printable_text(update.value), _VALUE_COLUMNS[1]) or '""'
    arrow = update.row.arrow
    return (
        f"{update.verb} {key} {value}",
        arrow.format(key=key, value=value),
        arrow.format(key="", value=value).replace(" ", "", 2),
    )


def result_labels(result: OperationFinished, read: KeyOperation | None = None) -> tuple[str, ...]:
    """Return the labels of the response to a client, such as "saved" or "got tea", longest first."""
    if result.kind != "get":
        return (WRITE_OUTCOMES[result.outcome],)
    if result.outcome == "absent":
        return "not found", "none"
    if result.outcome != "ok":
        return ("failed",)
    values = read.values if read is not None else ()
    count = len(values) or result.siblings
    unnamed = (f"got {count} values", "got") if count > 1 else ("got a value", "got")
    if not values:
        return unnamed
    text = ", ".join(value or '""' for value in values)
    named = dict.fromkeys(f"got {truncate_label(text, width)}" for width in _VALUE_COLUMNS)
    return (*named, truncate_label(text, _VALUE_COLUMNS[-1]))


def result_role(result: OperationFinished) -> str:
    """Return the colour role of an operation's result."""
    if result.kind != "get":
        return _WRITE_ROLES[WRITE_OUTCOMES[result.outcome]]
    return "good" if result.outcome in ("ok", "absent") else "bad"


def unanswered_ping_labels(target: NodeId) -> tuple[str, ...]:
    return f"ping {target}, no reply", f"ping {target}", "ping"


def indirect_probe_labels(target: NodeId) -> tuple[str, ...]:
    """Return the labels of a request that another node ping `target`."""
    return f"ping {target} for me", f"{target} up?"


def ordinal(number: int) -> str:
    """Return "1st" for 1, "2nd" for 2, and so on."""
    if number % 100 in (11, 12, 13):
        return f"{number}th"
    return str(number) + {1: "st", 2: "nd", 3: "rd"}.get(number % 10, "th")
