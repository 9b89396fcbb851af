"""The words for a typed value. Cards, captions, arrows, reads and step mode all take them from here."""

from __future__ import annotations

from ast import literal_eval
from typing import Final

EMPTY_SET: Final = "{}"


def typed_text(kind: str, reported: str) -> str:
    """Return "7" for a counter, or "milk, tea" for a set. The result can have control characters.

    `reported` is the value in the form in which a node reports it, which can be cut off.
    """
    if kind not in ("set", "register"):
        return reported or '""'
    elements = _parse_list(reported)
    if elements is not None:
        return _listed(elements) or EMPTY_SET
    complete_part, _, _ = reported.rpartition(", ")
    if elements := _parse_list(f"{complete_part}]"):
        return f"{_listed(elements)}, …"
    return f"{reported}…"


def _parse_list(text: str) -> list[object] | None:
    try:
        value = literal_eval(text)
    except (ValueError, SyntaxError, TypeError):
        return None
    return value if isinstance(value, list) else None


def _listed(elements: list[object]) -> str:
    return ", ".join(str(each) or '""' for each in elements)


def subtotals_text(subtotals: dict[str, int]) -> str:
    """Return "5 from n1 + 2 from n4"."""
    return _sum_text([f"{amount} from {node}" for node, amount in subtotals.items()])


def subtotal_labels(subtotals: dict[str, int]) -> tuple[str, ...]:
    """Return the variants of a counter's subtotals for a card, longest first."""
    amounts = _sum_text([str(amount) for amount in subtotals.values()])
    if len(subtotals) == 1:
        (node,) = subtotals
        return subtotals_text(subtotals), f"from {node}"
    return subtotals_text(subtotals), amounts, amounts.replace(" ", "")


def _sum_text(terms: list[str]) -> str:
    text, *others = terms
    for term in others:
        text += f" - {term[1:]}" if term.startswith("-") else f" + {term}"
    return text
