"""Builds the informational findings that describe a cluster's state in the verdict."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from cluster.values.findings import Finding, StatementCode
from cluster.values.members import NodeId
from tui.view.format import counted

REPLICA_CODES: Final = ("replicas-available", "replicas-reduced", "replica-layout")
"""Codes of the statement about how many replicas are available."""


def info_finding(
    code: StatementCode,
    text: str,
    short: str = "",
    *,
    subcode: str = "",
    nodes: Iterable[NodeId] = (),
    detail: str = "",
    short_detail: str = "",
) -> Finding:
    """Create an informational finding, which needs no action from an operator.

    `detail` follows `text` after a comma, and `short_detail` follows `short`. The status line can
    omit both details.
    """
    return Finding(
        code,
        text,
        detail,
        tuple(dict.fromkeys(nodes)),
        alarm=False,
        short=short or text,
        short_cause=short_detail,
        subcode=subcode,
    )


def reword_alarm(alarm: Finding, summary: str, short_summary: str) -> Finding:
    """Return a copy of an alarm with different display text. `summary` is used in a wide status
    line, and `short_summary` in a narrow one.
    """
    return replace(alarm, summary=summary, short=short_summary)


def finding_key(finding: Finding) -> tuple[object, ...]:
    """Return a key that identifies a problem or notice. The key stays the same if only the display
    text changes.
    """
    return finding.code, finding.subcode, finding.nodes, finding.impact, finding.cause


def only_says_nodes_agree(finding: Finding) -> bool:
    """Return whether a finding says only that the nodes agree on membership."""
    return (finding.code, finding.subcode) == ("nodes-agree", "")


def drop_none(*candidates: Finding | None) -> list[Finding]:
    """Return the candidates that are not None."""
    return [candidate for candidate in candidates if candidate is not None]


def long_text(finding: Finding) -> str:
    """Return the text of a finding for a wide status line, without a final period."""
    if finding.summary:
        return finding.summary
    if finding.alarm:
        return ": ".join(filter(None, (finding.impact, finding.detail)))
    return ", ".join(filter(None, (finding.impact, finding.cause)))


def short_text(finding: Finding) -> str:
    """Return the text of a finding for a narrow status line."""
    return ", ".join(filter(None, (finding.short or finding.impact, finding.short_cause)))


def pending_hints_finding(count: int, target: NodeId | None = None) -> Finding | None:
    """Return a message about undelivered hints, or None if there are none."""
    if not count:
        return None
    text = f"{counted(count, 'hint waits', 'hints wait')} for {target or 'delivery'}"
    return info_finding("hints-waiting", text, nodes=[target] if target else [])
