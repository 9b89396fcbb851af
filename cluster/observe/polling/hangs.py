"""Adds the step for hung members to a poll. An adapter reports such a member with the failure
`timeout`, and gives only its system's own remedy.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from cluster.observe.polling.poll import Poll
from cluster.observe.view.hang_step import with_hang_step
from cluster.values.observer.findings import AlarmCode

_EFFECTS: Final[tuple[AlarmCode, ...]] = (
    "member-away", "queries-refused", "writes-refused", "too-few-owners", "copies-missing",
    "no-spare", "move-stuck",
)  # fmt: skip
"""The alarms that a hang can cause. The steps against a loss of data must not be delayed."""


def with_hang_advice(poll: Poll) -> Poll:
    """Put the step for each hung member before the advice of one alarm that names the member."""
    hung = {name for name, kind in poll.failures.items() if kind == "timeout"}
    if not hung:
        return poll
    findings = list(poll.findings)
    # The step belongs before the remedy, so an alarm that has one is preferred.
    for index, finding in sorted(enumerate(poll.findings), key=lambda entry: not entry[1].steps):
        names = sorted(hung.intersection((*finding.nodes, *finding.also_down)))
        if names and finding.alarm and finding.code in _EFFECTS:
            findings[index] = with_hang_step(finding, names)
            hung.difference_update(names)
    return replace(poll, findings=tuple(findings))
