"""Helpers that let tests check the results of health checks by their codes, node names and numbers,
so that the tests don't depend on the wording of messages.
"""

from __future__ import annotations

import re

from cluster.observe.view.status_line import StatusLine
from cluster.values.observer.findings import Finding


def diagnosis(finding: Finding) -> str:
    """Return the code of a finding, followed by a slash and its subcode if it has one."""
    return f"{finding.code}/{finding.subcode}" if finding.subcode else finding.code


def shown(line: StatusLine) -> list[str]:
    """Return the `CODE/SUBCODE` of each finding in the untruncated status line, from left
    to right.
    """
    return [diagnosis(span.finding) for span in line.spans]


def shown_text(line: StatusLine, code: str) -> str:
    """Return the part of the untruncated status line that describes the only finding with this
    code.
    """
    (span,) = (span for span in line.spans if span.finding.code == code)
    return line.full_text[span.start : span.end]


def figures(text: str) -> list[str]:
    """Return the node names and the numbers in a text, in order."""
    return re.findall(r"\bn?\d+(?:[.,]\d+)*", text)
