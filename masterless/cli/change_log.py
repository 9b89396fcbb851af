"""Prints the changes of a cluster in few lines, for the text output of `inspect`.

In a fault, every node reports the same events, and the verdict changes with each report. The changes
are therefore collected until they pause. One line then stands for the reports of all nodes, and only
the resulting verdict is printed. `--log` has every event and every verdict.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable
from typing import Final, NamedTuple

from cluster.config import SECOND
from cluster.observe.health.verdict import verdict
from cluster.observe.view.format import StatusLine, capitalized
from cluster.observe.view.model import OBSERVER, ClusterView, EventLine
from cluster.observe.wording.event_rows import MERGE_US, EventRow, merge_lines_of
from cluster.observe.wording.finding_text import describe_finding
from cluster.values.observer.findings import Finding
from masterless.cli.plain_log import ROUTINE_KINDS, AdviceLog, event_line, note_line
from masterless.cli.text.status import NUMBERS
from tui.terminal import replace_control_chars

PAUSE_US: Final = SECOND
"""Time without a change after which the collected changes are printed."""
REMINDER_US: Final = 60 * SECOND
"""Time after which the verdict about a problem is repeated, if its numbers have changed."""
_DETAIL_KINDS: Final = frozenset(
    {
        *("window.close", "window.try", "proc.state", "probe", "confirmed", "suspect"),
        *("hints.stored", "hints.delivered", "aae.repair", "rr.repair", "slots", "follows"),
        *("member.flap", "health.change", "sibling.create", "suspect.refute"),
    }
)
"""The kinds of the events that are omitted while the verdict describes a fault."""


class _Verdict(NamedTuple):
    at: int
    line: StatusLine
    members: int

    @property
    def findings(self) -> list[Finding]:
        return [span.finding for span in self.line.spans]

    @property
    def content(self) -> Hashable:
        """A value that differs between two verdicts unless only their numbers differ."""
        findings = frozenset(
            (each.code, each.subcode, each.nodes, NUMBERS.sub("N", each.cause))
            for each in self.findings
        )
        return self.line.tone, self.members, findings

    @property
    def outages(self) -> set[str]:
        """The codes of the findings because of which clients are affected."""
        return {each.code for each in self.findings if each.severity == "critical"}

    def mentions(self, finding: Finding) -> bool:
        return _identity(finding) in map(_identity, self.findings)


class _Line(NamedTuple):
    at: int
    text: str


class ChangeLog:
    """Collects the events, findings and verdicts of successive views, and prints their summary."""

    def __init__(self, print_line: Callable[[str], None], clock: Callable[[], int]) -> None:
        """`clock` times the pauses, because the time of a view stands still while its route is down."""
        self._print_line = print_line
        self._clock = clock
        self._notes: list[str] = []
        self._advice = AdviceLog(self._notes.append)
        self._view = ClusterView()
        self._printed = self._latest = _Verdict(0, StatusLine("", "plain"), 0)
        self._events: list[EventLine] = []
        self._findings: list[tuple[int, Finding]] = []
        """The new findings of an adapter, with the times at which they appeared."""
        self._outage: _Verdict | None = None
        """The first collected verdict with an outage that the printed verdict lacks."""
        self._first_change_at: int | None = None
        self._last_change_at = 0

    def print_verdict(self, view: ClusterView, now: int) -> None:
        """Print the verdict with which the output starts."""
        self._printed = self._latest = _Verdict(now, verdict(view, now), len(view.nodes))
        self._print_line(_verdict_line(self._latest).text)

    def print_advice(self, view: ClusterView, now: int) -> None:
        """Print the advice if it has a new step."""
        self._advice.print_changes(view, now)
        for note in self._notes:
            self._print_line(note_line(now, replace_control_chars(note.strip())))
        self._notes.clear()

    def update(self, view: ClusterView, now: int) -> None:
        """Collect the changes since the previous view, and print them once they pause."""
        time_us = self._clock()
        if self._collect(view, now):
            self._last_change_at = time_us
            if self._first_change_at is None:
                self._first_change_at = time_us
        if self._first_change_at is None:
            self.flush()  # The advice can change without an event.
            return
        has_paused = time_us - self._last_change_at >= PAUSE_US
        if has_paused or time_us - self._first_change_at >= MERGE_US + PAUSE_US:
            self.flush()

    def _collect(self, view: ClusterView, now: int) -> bool:
        """Collect the changes in a view, and return whether it has any."""
        known_events = set(self._view.events)
        events = [each for each in view.events if each not in known_events and _is_event(each)]
        known_findings = set(map(_identity, self._view.adapter_findings))
        findings = [each for each in view.adapter_findings if _identity(each) not in known_findings]
        current = _Verdict(now, verdict(view, now), len(view.nodes))
        has_changed = bool(events or findings) or current.content != self._latest.content
        self._view, self._latest = view, current
        self._events += events
        self._findings += ((now, each) for each in findings)
        if self._outage is None and current.outages - self._printed.outages:
            self._outage = current
        return has_changed

    def flush(self) -> None:
        """Print the collected changes."""
        latest, verdicts = self._latest, self._verdicts_to_print()
        lines = [*self._event_lines(has_verdict=bool(verdicts)), *map(_verdict_line, verdicts)]
        if verdicts:
            self._printed = latest
        self._advice.print_changes(self._view, latest.at)
        for at, finding in self._findings:
            if self._printed.mentions(finding):
                self._add_step(finding)
            elif not any(each.mentions(finding) for each in verdicts):
                lines.append(_cluster_line(at, describe_finding(finding)))
        for line in sorted(lines, key=lambda each: each.at):
            self._print_line(line.text)
        self.print_advice(self._view, latest.at)
        self._events, self._findings, self._outage, self._first_change_at = [], [], None, None

    def _verdicts_to_print(self) -> list[_Verdict]:
        """Return the latest verdict if it is new, after that of an outage which has already ended."""
        latest, printed = self._latest, self._printed
        if self._outage is not None and not latest.outages:
            return [self._outage, latest]
        if latest.content != printed.content:
            return [latest]
        is_due = latest.line.tone != "good" and latest.at - printed.at >= REMINDER_US
        return [latest] if is_due and latest.line.full_text != printed.line.full_text else []

    def _event_lines(self, *, has_verdict: bool) -> list[_Line]:
        events = sorted(self._events, key=lambda each: each.at)
        if has_verdict:  # A new verdict shows which problems are left.
            events = [each for each in events if each.kind != "service.seen"]
        if has_verdict or self._latest.line.tone != "good":
            events = [e for e in events if e.kind not in _DETAIL_KINDS or e.tone == "bad"]
        lines: dict[Hashable, _Line] = {}
        for row in merge_lines_of(self._view, events):
            # Every node reports the same change of its table.
            key = row.lines[0].text if row.kind == "slots" else row.lines
            lines.setdefault(key, _row_line(row))
        return list(lines.values())

    def _add_step(self, finding: Finding) -> None:
        """Add a finding's next step to the advice, unless the verdict or the advice contains it."""
        texts = (self._printed.line.full_text, *self._notes)
        if not any(finding.next_step.casefold() in text.casefold() for text in texts):
            self._notes.append(f"{capitalized(finding.next_step)}.")


def _is_event(line: EventLine) -> bool:
    """Return whether a line is neither routine nor about a new finding, which is collected itself."""
    if line.kind == "service.seen":
        return line.tone == "good"
    return line.kind not in ROUTINE_KINDS


def _identity(finding: Finding) -> Hashable:
    return finding.code, finding.nodes


def _verdict_line(each: _Verdict) -> _Line:
    return _Line(each.at, note_line(each.at, each.line.full_text))


def _cluster_line(at: int, text: str) -> _Line:
    return _Line(at, event_line(at, OBSERVER, text))


def _row_line(row: EventRow) -> _Line:
    if len(row.lines) > 1:
        return _cluster_line(row.at, row.texts[0])
    (line,) = row.lines
    return _Line(line.at, event_line(line.at, line.node, line.text))
