"""Prints the changes of a cluster in few lines, for the text output of `inspect`.

In a fault, every node reports the same events, and the verdict changes with each report. The changes
are therefore collected until they pause. One line then stands for the reports of all nodes, and only
the resulting verdict is printed. `--log` has every event and every verdict.

Each event has the time at which it happened, so a late report can follow a newer line.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Sequence
from typing import Final, NamedTuple

from cluster.config import SECOND
from cluster.observe.health.findings import cluster_state
from cluster.observe.health.order import rule_for
from cluster.observe.health.verdict import verdict
from cluster.observe.view.model import OBSERVER, ClusterView, EventLine
from cluster.observe.view.status_line import Tone
from cluster.observe.wording.event_rows import MERGE_US, EventRow, merge_lines_of
from cluster.values.members import MemberState, NodeId
from cluster.values.observer.findings import POSSIBLE_LOSSES, Finding
from masterless.cli.plain_log import ROUTINE_KINDS, AdviceLog, event_line, note_line
from masterless.cli.text.status import (
    HARMLESS_DETAILS,
    NUMBERS,
    Statement,
    full_statement,
    step_line,
    verdict_statements,
)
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
_ABSENCE_KINDS: Final = ("suspect", "dead", "stopped", "removed", "left")
"""The kinds of the events that report a member as absent."""
_OMITTED_NOTICES: Final = HARMLESS_DETAILS | {"accusations"}
"""The rules of the notices that a headline omits. Suspicions come and go during one fault."""
_PAST_EVENTS: Final = frozenset(
    {
        *("node-recovered", "false-alarm", "nodes-agree/node-left"),
        *("unstable/earlier", "unstable/restarts"),
        *("leader-changed", "master-changed", "was-connected", "rooms-recovered"),
        *POSSIBLE_LOSSES,
    }
)
"""The rules of the notices about something that is over. Such a notice expires without any change
in the cluster.
"""


class _Verdict(NamedTuple):
    at: int = 0
    statements: Sequence[Statement] = ()
    tone: Tone = "plain"
    is_healthy: bool = False
    members: int = 0

    @property
    def findings(self) -> list[Finding]:
        return [statement.finding for statement in self.statements]

    @property
    def text(self) -> str:
        return " ".join(statement.text for statement in self.statements)

    @property
    def present(self) -> Hashable:
        """The present state, without its numbers."""
        findings = frozenset(_content(each) for each in self.findings if not _is_past(each))
        return self.tone, self.is_healthy, self.members, findings

    @property
    def past(self) -> set[Hashable]:
        return {_identity(each) for each in self.findings if _is_past(each)}

    def is_news_after(self, earlier: _Verdict) -> bool:
        """Return whether more has changed than a number, or than the expiry of a notice."""
        return self.present != earlier.present or not self.past <= earlier.past

    @property
    def outages(self) -> set[str]:
        """The codes of the findings because of which clients are affected."""
        return {each.code for each in self.findings if each.severity == "critical"}

    def mentions(self, finding: Finding) -> bool:
        return _identity(finding) in map(_identity, self.findings)


class _Line(NamedTuple):
    at: int
    text: str
    steps: Sequence[str] = ()


class ChangeLog:
    """Collects the events, findings and verdicts of successive views, and prints their summary."""

    def __init__(self, print_line: Callable[[str], None], clock: Callable[[], int]) -> None:
        """`clock` times the pauses, because the time of a view stands still while its route is down."""
        self._print_line = print_line
        self._clock = clock
        self._notes: list[str] = []
        self._advice = AdviceLog(self._notes.append)
        self._view = ClusterView()
        self._printed = self._latest = _Verdict()
        self._events: list[EventLine] = []
        self._reported_absences: set[tuple[NodeId, NodeId]] = set()
        """Each node, with a member that the node regards as absent according to the output."""
        self._known_findings: set[Hashable] = set()
        self._findings: list[tuple[int, Statement]] = []
        """The new findings of an adapter, with the times at which they appeared."""
        self._outage: _Verdict | None = None
        """The first collected verdict with an outage that the printed verdict lacks."""
        self._first_change_at: int | None = None
        self._last_change_at = 0

    def print_diagnosis(self, view: ClusterView, now: int) -> None:
        """Print the verdict and the advice with which the output starts."""
        for name, node in view.nodes.items():
            for member, belief in node.beliefs.items():
                if belief.state is not MemberState.ALIVE:
                    self._reported_absences.add((name, member))
        self._collect_findings(view, now)
        self._latest = _verdict_of(view, now)
        self._print_changes(view, [self._latest], [])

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
        has_new_findings = self._collect_findings(view, now)
        current = _verdict_of(view, now)
        has_changed = bool(events) or has_new_findings or current.is_news_after(self._latest)
        self._view, self._latest = view, current
        self._events += events
        if self._outage is None and current.outages - self._printed.outages:
            self._outage = current
        return has_changed

    def _collect_findings(self, view: ClusterView, now: int) -> bool:
        """Collect the new findings of an adapter, and return whether there are any."""
        new = [
            each for each in view.adapter_findings if _identity(each) not in self._known_findings
        ]
        self._known_findings = set(map(_identity, view.adapter_findings))
        self._findings += ((now, full_statement(view, now, each)) for each in new)
        return bool(new)

    def flush(self) -> None:
        """Print the collected changes."""
        verdicts = self._verdicts_to_print()
        events = self._event_lines(has_verdict=bool(verdicts))
        self._print_changes(self._view, verdicts, events)
        self._events, self._outage, self._first_change_at = [], None, None

    def _print_changes(
        self, view: ClusterView, verdicts: Sequence[_Verdict], events: Sequence[_Line]
    ) -> None:
        """Print events, verdicts and the findings that those lack. Only what still lasts has steps."""
        lines = list(events)
        lines += (_Line(each.at, note_line(each.at, each.text)) for each in verdicts[:-1])
        if verdicts:
            lines += _verdict_lines(verdicts[-1], self._printed)
            self._printed = verdicts[-1]
        for at, (finding, text, steps) in self._findings:
            if not any(each.mentions(finding) for each in (self._printed, *verdicts)):
                lasts = _identity(finding) in self._known_findings
                lines.append(_Line(at, event_line(at, OBSERVER, text), steps if lasts else ()))
        self._findings = []
        for line in sorted(lines, key=lambda each: each.at):
            self._print_line(line.text)
            self._print_steps(line.at, line.steps)
        self._advice.print_changes(view, self._latest.at)
        self._print_steps(self._latest.at, [step_line(note.strip()) for note in self._notes])
        self._notes.clear()

    def _print_steps(self, at: int, steps: Iterable[str]) -> None:
        for step in steps:
            self._print_line(note_line(at, replace_control_chars(step)))

    def _verdicts_to_print(self) -> list[_Verdict]:
        """Return the latest verdict if it is new, after that of an outage which has already ended."""
        latest, printed = self._latest, self._printed
        if self._outage is not None and not latest.outages:
            return [self._outage, latest]
        if latest.is_news_after(printed):
            return [latest]
        is_due = latest.tone != "good" and latest.at - printed.at >= REMINDER_US
        return [latest] if is_due and latest.text != printed.text else []

    def _event_lines(self, *, has_verdict: bool) -> list[_Line]:
        events = sorted(self._events, key=lambda each: each.at)
        if has_verdict:  # A new verdict shows which problems are left.
            events = [each for each in events if each.kind != "service.seen"]
        if has_verdict or self._latest.tone != "good":
            events = [e for e in events if e.kind not in _DETAIL_KINDS or e.tone == "bad"]
        lines: dict[Hashable, _Line] = {}
        for row in merge_lines_of(self._view, self._without_unexplained_returns(events)):
            # Every node reports the same change of its table.
            key = row.lines[0].text if row.kind == "slots" else row.lines
            lines.setdefault(key, _row_line(row))
        return list(lines.values())

    def _without_unexplained_returns(self, events: Iterable[EventLine]) -> list[EventLine]:
        """Keep a member's return only if its absence was printed, and record the new absences."""
        kept: list[EventLine] = []
        for event in events:
            opinion = event.node, event.subject
            if event.kind == "alive" and opinion not in self._reported_absences:
                continue
            if event.kind in _ABSENCE_KINDS:
                self._reported_absences.add(opinion)
            elif event.kind in ("alive", "rejoined"):
                self._reported_absences.discard(opinion)
            kept.append(event)
        return kept


def _is_event(line: EventLine) -> bool:
    """Return whether a line is neither routine nor about a new finding, which is collected itself.
    The verdict reports the checks that stay skipped.
    """
    if line.kind == "service.seen":
        return line.tone == "good"
    return line.kind not in (*ROUTINE_KINDS, "service.skipped")


def _verdict_of(view: ClusterView, now: int) -> _Verdict:
    line = verdict(view, now)
    statements = verdict_statements(view, now, line, _OMITTED_NOTICES)
    is_healthy = cluster_state(view, now) == "HEALTHY"
    return _Verdict(now, statements, line.tone, is_healthy, len(view.nodes))


def _is_past(finding: Finding) -> bool:
    return not finding.alarm and rule_for(finding.code, finding.subcode).name in _PAST_EVENTS


def _content(finding: Finding) -> Hashable:
    """Return a value that differs between two findings unless only their numbers differ."""
    return finding.code, finding.subcode, finding.nodes, NUMBERS.sub("N", finding.detail)


def _identity(finding: Finding) -> Hashable:
    return finding.code, finding.nodes


def _verdict_lines(latest: _Verdict, previous: _Verdict) -> list[_Line]:
    """Return a verdict as one line. The line is broken after a finding whose steps are new, so that
    the steps follow their problem.
    """
    known_steps = set(map(_steps_content, previous.statements))
    lines: list[_Line] = []
    texts: list[str] = []
    for statement in latest.statements:
        texts.append(statement.text)
        if statement.steps and _steps_content(statement) not in known_steps:
            lines.append(_Line(latest.at, note_line(latest.at, " ".join(texts)), statement.steps))
            texts = []
    if texts:
        lines.append(_Line(latest.at, note_line(latest.at, " ".join(texts))))
    return lines


def _steps_content(statement: Statement) -> Hashable:
    return statement.finding.nodes, tuple(NUMBERS.sub("N", step) for step in statement.steps)


def _row_line(row: EventRow) -> _Line:
    if len(row.lines) > 1:
        return _Line(row.at, event_line(row.at, OBSERVER, row.texts[0]))
    (line,) = row.lines
    return _Line(line.at, event_line(line.at, line.node, line.text))
