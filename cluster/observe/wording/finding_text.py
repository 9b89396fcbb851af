"""Renders one finding as text: in full, or in the longest form that fits a width."""

from __future__ import annotations

from collections.abc import Container, Iterator, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.util.text_width import text_width
from cluster.values.observer.findings import STILL_SERVING_PREFIX, Finding

ANSWERED_BRIEF: Final = "Serving; "
"""The short form of `ANSWERED`."""


class Wording(NamedTuple):
    """A text about a finding, and the parts of the finding that it includes."""

    text: str
    has_cause: bool = False
    step: str = ""
    """The form of the next step that the text has, or an empty string."""


def uncapitalize(text: str, proper_names: Container[str]) -> str:
    """Lowercase the first letter of `text`, so that it can continue a sentence. Text that starts
    with a node name, or with a name such as RabbitMQ, is left unchanged.
    """
    word = text.partition(" ")[0]
    if word in proper_names or word[1:] != word[1:].lower():
        return text
    return text[:1].lower() + text[1:]


def as_listed(finding: Finding, findings: Sequence[Finding]) -> Finding:
    """Return a finding as a list of `findings` displays it. Only the first alarm says that
    clients are still being served, and only if no other alarm is critical.
    """
    alarms = [each for each in findings if each.alarm]
    if finding in alarms[1:] or not all(each.clients_served for each in alarms):
        return replace(finding, clients_served=False)
    return finding


def headline(finding: Finding, age: str = "", *, brief: bool = False) -> str:
    """Return a one-line summary of a problem: its impact and how long it has lasted. If all clients
    are still being served, the summary says so first.
    """
    text = (brief and finding.short) or finding.impact
    if finding.clients_served:
        text = f"{ANSWERED_BRIEF if brief else STILL_SERVING_PREFIX}{uncapitalize(text, finding.nodes)}"
    if not age:
        return text
    if text.endswith(")"):
        return f"{text[:-1]}, {age})"
    return f"{text} for {age}" if finding.ongoing else f"{text} ({age})"


def describe_finding(finding: Finding, age: str = "") -> str:
    """Return the impact, the cause and the next step, without a final period."""
    return _after_head(headline(finding, age), Wording(finding.detail)).text


def fitted_wording(finding: Finding, width: int, age: str = "", *, brief: bool = False) -> Wording:
    """Describe a problem in at most `width` columns.

    To make the text fit, the age is dropped first, and then the explanation is shortened. If nothing
    fits, only the impact is returned. Node names are never abbreviated.
    """
    heads = [headline(finding, age_text, brief=brief) for age_text in (age, "")]
    details = list(_shortened_details(finding))
    wordings = [_after_head(head, detail) for detail in details for head in heads]
    if finding.next_step and not finding.cause:  # The step matters more than the longer impact.
        wordings.insert(len(heads), _after_head(headline(finding, brief=True), details[0]))
    return next((each for each in wordings if text_width(each.text) <= width), Wording(heads[-1]))


def wordings_with_cause(finding: Finding, age: str) -> list[Wording]:
    """Return ever shorter descriptions of a problem that all keep its cause. The impact of a problem
    without a separate cause is never shortened, because the cause is a part of it.
    """
    heads = [headline(finding, age), headline(finding)]
    details = list(_shortened_details(finding))
    if finding.cause:
        heads.append(headline(finding, brief=True))
        details = [detail for detail in details if detail.has_cause]
    distinct: dict[str, Wording] = {}
    for wording in (_after_head(head, detail) for detail in details for head in heads):
        distinct.setdefault(wording.text, wording)
    return list(distinct.values())


def _after_head(head: str, detail: Wording) -> Wording:
    return detail._replace(text=f"{head}: {detail.text}" if detail.text else head)


def complete_step(finding: Finding) -> str:
    """Return the unabridged next step. Without a separate step, the explanation is the remedy."""
    return finding.next_step or finding.cause


def _shortened_details(finding: Finding) -> Iterator[Wording]:
    """Yield progressively shorter versions of a problem's explanation."""
    yield Wording(finding.detail, bool(finding.cause), complete_step(finding))
    if finding.must_start or not finding.cause:
        cause = finding.short_cause or finding.cause
        for step in filter(None, (finding.next_step, finding.first_step, finding.short_step)):
            if cause:
                yield Wording(f"{cause}; {step}", has_cause=True, step=step)
            yield Wording(step, step=step)
    for cause in filter(None, (finding.cause, finding.short_cause)):
        yield Wording(cause, has_cause=True)
    yield Wording("")
