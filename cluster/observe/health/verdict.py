"""Lays out the verdict, the first sentence of every screen, from the findings about a cluster.

The layout only orders, shortens and omits findings. It reads the rules, and never a
finding's code. The verdict of a masterless cluster gives the cause first, and then the effect on
clients. There are two forms, and both show the worst alarm or the finding that supersedes it:

- `verdict` is the complete form. An important finding that doesn't fit in `text` goes into `rest`.
- `brief_verdict` is the dashboard's form, which has to fit a width.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, product
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.observe.health.absences import absences_text
from cluster.observe.health.findings import Entry, HealthReport, assess_health, entry_of
from cluster.observe.health.own_quorums import with_own_quorums
from cluster.observe.health.rule import ClusterState
from cluster.observe.health.sentences import (
    Sentence,
    is_said,
    named_nodes,
    repeats,
    without_repeats,
)
from cluster.observe.health.statements import info_finding, long_text, short_text, sorted_nodes
from cluster.observe.state.assessment import assess
from cluster.observe.state.nodes.node_states import node_state
from cluster.observe.state.system import FIRST_POLLS_US, first_poll_at, is_inspected, traits_of
from cluster.observe.view.model import ClusterView
from cluster.observe.view.status_line import FindingSpan, StatusLine
from cluster.observe.wording.finding_text import (
    Wording,
    as_listed,
    fitted_wording,
    uncapitalize,
    wordings_with_cause,
)
from cluster.util.grammar import counted, join_spaced, joined, singular_or_plural, with_verb
from cluster.util.memo import IdentityCache
from cluster.util.quantities import duration
from cluster.util.text_width import text_width
from cluster.values.key_requests import Quorums
from cluster.values.observer.findings import Finding

TEXT_MAX: Final = 118
"""Maximum width of the verdict on a wide screen, in columns."""
SHORT_MAX: Final = 78
"""Maximum width of the verdict on an 80-column screen."""
NAMES_MAX: Final = 5
"""Maximum number of failed nodes for whose names the verdict makes room."""
FLEETING_US: Final = 3_000_000
"""Microseconds after a change for which the dashboard omits the fleeting notices."""
_SHORTEST: Final[dict[ClusterState | None, str]] = {
    "DATA LOSS": "Some writes are missing",
    "DATA AT RISK": "Data is at risk",
}
"""The sentences that replace a finding about lost data if it would be cut off."""
_VERDICTS: Final = IdentityCache[StatusLine](8)


def verdict(view: ClusterView, now: int, *, is_ready: bool | None = None) -> StatusLine:
    """Return the cluster's health summary: the worst problem, which nodes have detected it, and the
    risk to data.

    `is_ready` is None unless the verdict ends `status --wait`. If the cluster meets the conditions
    of the wait, the rest of the recovery, such as anti-entropy, delays no restart.
    """
    return _VERDICTS.get(view, (now, is_ready), lambda: _build_status_line(view, now, is_ready))


def _build_status_line(view: ClusterView, now: int, is_ready: bool | None) -> StatusLine:
    report = assess_health(view, now)
    layout = _Layout(view, now, report, TEXT_MAX, is_dashboard=False)
    sentences = layout.cause_and_effect(report.entries)
    if not sentences:
        first = _labelled(view, report, layout.sentence(_leading_entry(report)), is_ready=is_ready)
        sentences = layout.with_details([first], report.entries)
    fitting = len(sentences)
    for entry in report.entries:
        is_named = entry.rule.per_node and named_nodes(sentences).issuperset(entry.finding.nodes)
        if is_named and report.alarms and entry != report.headlines[0]:
            continue
        if _belongs_in_full_verdict(report, entry) and not is_said(entry, sentences):
            sentence = layout.sentence(entry)
            if not repeats(sentence, sentences):
                sentences.append(sentence)
    if not assess(view, now).is_external:
        sentences += layout.reminder_of_failed_nodes(sentences)
    return StatusLine(
        text=_join(sentences[:fitting]),
        tone=report.tone,
        short=brief_verdict(view, now, SHORT_MAX).text,
        rest=_join(sentences[fitting:]),
        spans=_spans(sentences),
    )


def _leading_entry(report: HealthReport) -> Entry:
    """Return the first finding, except that the reason for NOTICE precedes the good news."""
    if report.state == "NOTICE" and _is_serving(report):
        return next((each for each in report.entries if each.tone != "good"), report.entries[0])
    return report.entries[0]


def _labelled(
    view: ClusterView, report: HealthReport, first: Sentence, *, is_ready: bool | None
) -> Sentence:
    """Start the verdict of a cluster without alarms with a label, such as "Healthy"."""
    is_healthy = report.tone == "good" and _is_serving(report)
    if report.alarms:
        return first
    if is_ready is False:
        label = "Not ready"
    elif report.unverified:
        label = "Unverified"
    elif not is_healthy and report.state != "NOTICE":
        return first
    elif is_ready and report.state == "RECOVERING":
        label = "Ready"
    else:
        label = report.state.capitalize()
    text = f"{label}: {uncapitalize(first.text, view.nodes)}"
    return first._replace(text=text)


def _is_serving(report: HealthReport) -> bool:
    return report.entries[0].rule.part == "service"


def _belongs_in_full_verdict(report: HealthReport, entry: Entry) -> bool:
    if entry in report.headlines or entry.rule.shown == "always":
        return True
    needs_effect = report.effect.is_impaired or report.entries[0].rule.concerns_data
    if needs_effect and [e for e in report.entries if e.rule.part == "effect"] == [entry]:
        return True
    if entry.rule.part == "rates" or entry.rule.shown == "after-subject":
        return False
    # Without an alarm, the first sentence only says whether the cluster is verified and serving.
    return not report.alarms and (_is_serving(report) or bool(report.unverified))


def brief_verdict(
    view: ClusterView,
    now: int,
    width: int,
    *,
    show_rates: bool = True,
    show_rooms: bool = True,
    show_details: bool = True,
    omitted: frozenset[str] = frozenset(),
    quorums: Quorums = Quorums(),  # noqa: B008
) -> StatusLine:
    """Return the health summary for the dashboard: short sentences, most important first.

    If `show_rates` is true, the summary of a healthy cluster ends with its request rate.
    If `show_rooms` is false, it omits the routine work of rooms. If `show_details` is false, it has
    only alarms, causes and effects. `omitted` is passed to `assess_health`. The effect is that on
    requests with the user's `quorums`.
    """
    report = with_own_quorums(assess_health(view, now, omitted), view, now, quorums)
    entries = _dashboard_entries(report, show_rooms=show_rooms)
    if _is_changing(view, now):
        lasting = [entry for entry in entries if not entry.rule.is_fleeting] or entries
        if all(
            entry.tone == "good" for entry in lasting
        ):  # Even a fleeting badge needs its reason.
            lasting = [entry for entry in entries if entry.tone != "good"] + lasting
        is_brief_recovery = report.state == "RECOVERING" and not report.effect.is_impaired
        entries = lasting[:1] if is_brief_recovery else lasting
        if report.effect.kind == "can-time-out":  # Good news is about to be outdated.
            entries[1:] = [each for each in entries[1:] if each.rule.part or each.tone != "good"]
    if not show_details and report.effect.kind == "served":
        entries = _with_qualified_effect(entries)
    if not show_details or entries[0].rule.absorbs:
        entries[1:] = [
            each
            for each in entries[1:]
            if each.rule.part
            or each in report.headlines
            or (show_details and _is_lasting_news(each))
        ]
    if show_rates and report.tone == "good":
        entries += [entry for entry in report.entries if entry.rule.part == "rates"]
    layout = _Layout(view, now, report, width, is_dashboard=True)
    sentences = layout.cause_and_effect(entries) or layout.lead_and_details(entries)
    return StatusLine(_join(sentences), report.tone, spans=_spans(sentences))


def _with_qualified_effect(entries: list[Entry]) -> list[Entry]:
    """Replace the statement that requests succeed with a notice that qualifies it, if there is one."""
    notice = next((entry for entry in entries if entry.rule.qualifies_service), None)
    effect = next((entry for entry in entries if entry.rule.part == "effect"), None)
    if notice is None or effect is None or effect.finding.alarm:
        return entries
    as_effect = notice._replace(rule=replace(notice.rule, part="effect"))
    return [as_effect if entry is effect else entry for entry in entries if entry is not notice]


def _is_lasting_news(entry: Entry) -> bool:
    return entry.rule.shown == "always" and entry.rule.dashboard == "news"


def _is_changing(view: ClusterView, now: int) -> bool:
    """Return whether a masterless cluster has just had a fault, or a change of its members or ring."""
    assessment, since = assess(view, now), now - FLEETING_US
    if assessment.is_external:
        return False
    if view.marks and view.marks[-1].at > since:
        return True
    for node in assessment.live_nodes:
        if node.ring_changed_at > since or any(b.since > since for b in node.beliefs.values()):
            return True
    return False


def shortest_texts_with_cause(view: ClusterView, now: int) -> list[str]:
    """Return the leading alarm and its cause, first with the other failed nodes and then without.

    If the verdict of an inspected cluster starts with its causes, return them with their effect.
    """
    layout = _Layout(view, now, assess_health(view, now), TEXT_MAX, is_dashboard=True)
    if is_inspected(view):
        selections = layout.causes_with_effect(layout.report.entries)
        if texts := [min(map(_join, lines), key=text_width) for lines in selections]:
            return texts
    leads = [[wording] for wording in layout.wordings_with_cause(layout.report.entries[0])]
    complete = [lead + layout.reminder_of_failed_nodes(lead) for lead in leads]
    losses = leads or [[layout.sentence(layout.report.entries[0])]]
    with_effect = layout.with_effect_of_loss(losses)[:1] if is_inspected(view) else []
    choices = (with_effect, complete, leads)
    return [min(map(_join, lines), key=text_width) for lines in choices if lines]


def _dashboard_entries(report: HealthReport, *, show_rooms: bool) -> list[Entry]:
    """Return the findings for the dashboard, whose badge and panels already show some of them."""
    entries = [entry for entry in report.entries if entry.rule.dashboard != "omitted"]
    if report.tone != "good":
        entries = [entry for entry in entries if entry.rule.part != "service"]
    foreground = [entry for entry in entries if entry.rule.dashboard != "background"]
    if not show_rooms and any(entry.tone != "good" for entry in foreground):
        entries = foreground  # Otherwise, the rooms are the only explanation of the badge.
    if _is_serving(report):
        entries.sort(key=lambda entry: entry.rule.dashboard != "news")
    return entries or [report.entries[0]]


def finding_age_text(view: ClusterView, now: int, finding: Finding) -> str:
    """Return how long an adapter's finding has lasted, or an empty string if it is new or undated."""
    # A problem that the first polls found can be much older than its start time says.
    is_early = 0 <= finding.since - first_poll_at(view) < FIRST_POLLS_US
    is_undated = is_early and traits_of(view.nodes).complete_findings
    is_old = 0 < finding.since < now - 1_000_000
    return duration(now - finding.since) if is_old and not is_undated else ""


class _Layout(NamedTuple):
    """Fits the findings of a report into one line."""

    view: ClusterView
    now: int
    report: HealthReport
    width: int
    is_dashboard: bool
    """Whether the line has short sentences."""

    def _has_room_for(self, sentences: Sequence[Sentence]) -> bool:
        return text_width(_join(sentences)) <= self.width

    # --- A line that starts with the causes -------------------------------------------------------

    def cause_and_effect(self, entries: Sequence[Entry]) -> list[Sentence]:
        """Return the causes, their effect on clients, and then the other findings that fit.

        Shorter wordings are preferred to omitting a cause. The result is empty if the findings have
        no separate cause and effect, or if not even one of each fits.
        """
        details = [e for e in entries if e.rule.part != "cause" and e.rule.shown != "as-effect"]
        for sentences in chain.from_iterable(self.causes_with_effect(entries)):
            if self._has_room_for(sentences):
                return self.with_details(sentences, details)
        return []

    def causes_with_effect(self, entries: Sequence[Entry]) -> Iterator[list[list[Sentence]]]:
        """Yield the wordings of ever fewer causes with their effect, the longest wording first."""
        causes = [entry for entry in entries if entry.rule.part == "cause"]
        if causes and causes[0].is_good_news:  # A return explains no other problem.
            causes = [entry for entry in entries if entry.is_fault][:1] + causes
        effects = [entry for entry in entries if entry.rule.part == "effect"]
        if not effects or entries[0].rule.explains_itself:
            return
        if assess(self.view, self.now).is_external:
            return
        # A node that is only suspected because of a network fault is a detail.
        causes = [entry for entry in causes if not self._is_symptom(entry, causes)]
        causes += self._unnamed_failures(causes)
        headlines = self.report.headlines[:1]
        effect = next((entry for entry in headlines if entry in effects), effects[0])
        for shown_causes in self._selections_of_causes(causes):
            required = [*shown_causes, effect]
            required += [entry for entry in headlines if entry not in required]
            lines = list(self._ever_shorter(required))
            if self.is_dashboard:  # The complete verdict can continue in `rest`.
                lines.append(self._with_merged_absences(lines[-1]))
            yield [*self._with_rejecting_nodes(lines, effect), *lines]

    def _selections_of_causes(self, causes: list[Entry]) -> Iterator[list[Entry]]:
        """Yield ever shorter lists of causes. Those that still name every failed node come first."""
        for count in range(len(causes), 0, -1):
            yield causes[:count] + self._unnamed_failures(causes[:count])
        # A narrow banner keeps its first cause, unless that is a recovery.
        can_omit_first = not self.is_dashboard or all(cause.is_good_news for cause in causes[:1])
        if can_omit_first and (failures := self._unnamed_failures([])):
            yield failures
        for count in range(len(causes) - 1, 0, -1):
            yield causes[:count]

    def _is_symptom(self, entry: Entry, causes: Sequence[Entry]) -> bool:
        """Return whether a finding is only about running nodes, while a network fault explains it."""
        if entry.rule.explains_suspicions or entry.rule.describes_split:
            return False
        if not any(cause.rule.explains_suspicions for cause in causes):
            return False
        return set(entry.finding.nodes) <= set(assess(self.view, self.now).membership.observers)

    def _unnamed_failures(self, causes: Sequence[Entry]) -> list[Entry]:
        """Return findings about the stopped and paused nodes that these causes don't name.

        If the worst alarm is about one of those nodes, it is used instead of a reminder. Otherwise,
        the alarm would repeat the reminder, and the line would omit the alarm.
        """
        sentences = [self._worded(entry, Wording(short_text(entry.finding))) for entry in causes]
        reminders = self.reminder_of_failed_nodes(sentences)
        for worst in self.report.headlines[:1]:
            is_omitted_cause = worst.rule.part == "cause" and worst not in causes
            if is_omitted_cause and named_nodes(reminders).intersection(worst.finding.nodes):
                return [worst, *self._unnamed_failures([*causes, worst])]
        return [reminder.entry for reminder in reminders]

    def _with_rejecting_nodes(
        self, lines: Sequence[list[Sentence]], shown: Entry
    ) -> Iterator[list[Sentence]]:
        """Add the nodes through which every request fails to each line, unless the shown effect is
        about those nodes. An alarm, such as two masters, is about something else.
        """
        effect = self.report.effect
        is_named = not shown.finding.alarm and set(effect.nodes) <= set(shown.finding.nodes)
        if not effect.nodes or is_named:
            return
        finding = info_finding(
            "client-effect", effect.where, subcode=effect.kind, nodes=effect.nodes
        )
        ending = self.sentence(entry_of(finding))
        for sentences in lines:
            is_located = any(sentence.quotes_effect for sentence in sentences)
            yield sentences if is_located else [*sentences, ending]

    # --- A line that starts with the worst finding ------------------------------------------------

    def lead_and_details(self, entries: Sequence[Entry]) -> list[Sentence]:
        """Return the first finding, the worst alarm, and the further findings that fit.

        The line ends with the failed nodes that it hasn't named, and with the count of the alarms
        that it omits. To make room for those, details are omitted, and then the lead is shortened.
        """
        leads = self._leads(entries)
        leads = [*filter(self._has_room_for, self.with_effect_of_loss(leads))] or leads
        alarm = leads[0][0].entry.finding
        if alarm.must_start and not alarm.clients_served:
            leads = leads[:1]  # The step that ends an outage matters more than the ending.
        endings = (
            self._reminder_and_count,
            self.reminder_of_failed_nodes,
            self._count_of_omitted_alarms,
        )
        for ending, lead in product(endings, leads):
            sentences = self.with_details(lead, entries)
            for count in range(len(sentences), len(lead) - 1, -1):
                line = sentences[:count] + ending(sentences[:count])
                if self._has_room_for(line):
                    return line
        return leads[0]

    def _leads(self, entries: Sequence[Entry]) -> list[list[Sentence]]:
        """Return the possible starts of the line, the longest first."""
        worst = self.report.headlines[0] if self.report.headlines else entries[0]
        selections = [[worst]] if worst == entries[0] else [[entries[0], worst], [worst]]
        for required in selections:
            leads = [lead for lead in self._ever_shorter(required) if self._has_room_for(lead)]
            if leads:
                return leads
        shortest = self._wordings(worst)[-1]
        if self.is_dashboard and (names := worst.finding.nodes):
            # Long names would push the verb off the screen.
            text = shortest.text.replace(joined(names), joined(names, 1), 1)
            shortest = shortest._replace(text=text)
        return [[shortest]]

    def with_effect_of_loss(self, leads: list[list[Sentence]]) -> list[list[Sentence]]:
        """Add the effect on clients to lines that start with lost data, or return []. Only failing
        requests displace the details of the loss.
        """
        effects = [entry for entry in self.report.entries if entry.rule.part == "effect"]
        loss, *others = leads[-1]
        if not (effects and loss.entry.rule.concerns_data) or is_said(effects[0], others):
            return []
        vague = self._worded(loss.entry, Wording(_SHORTEST[loss.entry.rule.state]))
        brief = self._worded(loss.entry, Wording(short_text(loss.entry.finding)))
        leads = [lead for lead in leads if lead[0] != vague]
        if self.report.effect.fails:
            leads += [[brief, *others], [vague, *others]]
        return [[*lead, effect] for lead, effect in product(leads, self._wordings(effects[0]))]

    def _reminder_and_count(self, sentences: list[Sentence]) -> list[Sentence]:
        return self.reminder_of_failed_nodes(sentences) + self._count_of_omitted_alarms(sentences)

    def reminder_of_failed_nodes(self, sentences: list[Sentence]) -> list[Sentence]:
        """Return a sentence about the failed nodes that the line doesn't name, or []."""
        assessment = assess(self.view, self.now)
        nodes, first = self.view.nodes, self.report.entries[0]
        failed = set(assessment.down)
        if not failed and first.is_reported and first.finding.alarm:
            named = nodes.keys() & set(first.finding.nodes)
            failed = {name for name in named if not node_state(self.view, name, self.now).healthy}
        failed.difference_update(assessment.membership.observers)
        if not assessment.is_external:
            failed.update(name for name, node in nodes.items() if node.process == "paused")
        names = sorted_nodes(failed - named_nodes(sentences))
        if not names or len(names) > NAMES_MAX:
            return []
        states = dict.fromkeys(names, "down")
        if assessment.is_external:
            states = {name: node_state(self.view, name, self.now).label for name in names}
        reminder = info_finding(
            "still-gone", absences_text(self.view, self.now, states), nodes=names
        )
        return [self.sentence(entry_of(reminder))]

    def _count_of_omitted_alarms(self, sentences: list[Sentence]) -> list[Sentence]:
        """Return a sentence that counts the adapter's other alarms, or [] if there are none."""
        reported = [entry for entry in self.report.entries if entry.is_reported]
        alarms = [entry for entry in reported if entry.finding.alarm]
        omitted = [entry for entry in alarms if not is_said(entry, sentences)]
        if not omitted:
            return []
        return [Sentence(omitted[0], f"{counted(len(omitted), 'more problem')}.")]

    # --- Wordings ---------------------------------------------------------------------------------

    def _ever_shorter(self, entries: Sequence[Entry]) -> Iterator[list[Sentence]]:
        """Yield the findings in ever shorter wordings. The last finding is shortened first."""
        choices = [self._wordings(entry) for entry in entries]
        sentences = [wordings[0] for wordings in choices]
        yield without_repeats(sentences)
        for step in range(1, max(map(len, choices))):
            for index in reversed(range(len(choices))):
                if step < len(choices[index]):
                    sentences[index] = choices[index][step]
                    yield without_repeats(self._without_repeated_absences(sentences))

    def _without_repeated_absences(self, sentences: Sequence[Sentence]) -> list[Sentence]:
        """Omit each cause that has been shortened to the absence of nodes that are already named."""
        kept: list[Sentence] = []
        for sentence in sentences:
            is_named = named_nodes(kept).issuperset(sentence.nodes)
            if not (is_named and self._is_only_absence(sentence)):
                kept.append(sentence)
        return kept

    def _with_merged_absences(self, sentences: list[Sentence]) -> list[Sentence]:
        """Merge the sentences that only name absent nodes into the first of them."""
        absences = [sentence for sentence in sentences if self._is_only_absence(sentence)]
        if len(absences) < 2:
            return sentences
        first, *others = absences
        names = sorted_nodes(named_nodes(absences))
        text = absences_text(self.view, self.now, dict.fromkeys(names, "down"))
        merged = first._replace(text=f"{text}.", nodes=tuple(names))
        return [merged if each == first else each for each in sentences if each not in others]

    def _is_only_absence(self, sentence: Sentence) -> bool:
        """Return whether a sentence says only that its nodes are absent."""
        absence = absences_text(self.view, self.now, dict.fromkeys(sentence.nodes, "down"))
        return sentence == self._worded(sentence.entry, Wording(absence))

    def _wordings(self, entry: Entry) -> list[Sentence]:
        """Return the wordings of a finding, the longest first. An alarm loses its cause only if the
        cause doesn't fit in the whole line.
        """
        with_cause = self.wordings_with_cause(entry)
        if fitting := [wording for wording in with_cause if self._has_room_for([wording])]:
            return fitting
        finding, rule = entry.finding, entry.rule
        if finding.alarm and finding.cause and rule.part == "cause" and not self.is_dashboard:
            return [self.sentence(entry)]  # The complete verdict can continue in `rest`.
        texts = [short_text(finding), self._shortest_cause(entry)]
        if rule.part != "cause":
            texts.append(min(finding.short or finding.impact, finding.impact, key=len))
        if rule.part == "effect":
            texts += [self.report.effect.where, self.report.effect.shortest]
        texts.append(_SHORTEST.get(rule.state, rule.shortest))
        wordings = [self._worded(entry, Wording(text)) for text in texts if text]
        if entry.is_reported:
            wordings[0] = self.sentence(entry)
        if not self.is_dashboard or rule.dashboard == "long":
            wordings.insert(0, self._replace(is_dashboard=False).sentence(entry))
        return wordings

    def wordings_with_cause(self, entry: Entry) -> list[Sentence]:
        """Return the wordings of an alarm that gives its own cause, or [] for any other finding."""
        finding = as_listed(entry.finding, self.report.alarms)
        if not finding.alarm:
            return []
        if not entry.is_reported:
            has_other_cause = any(each.rule.part == "cause" for each in self.report.entries)
            if not finding.cause or (entry.rule.part and has_other_cause):
                return []
            if finding.summary and finding.short_step and not entry.rule.keeps_summary:
                return []  # `build_alarm` has put the cause in `short`, so every wording has it.
            if finding.summary:
                return [self._worded(entry, Wording(finding.summary, has_cause=True))]
        wordings = wordings_with_cause(finding, finding_age_text(self.view, self.now, finding))
        return [self._worded(entry, wording) for wording in wordings]

    def _shortest_cause(self, entry: Entry) -> str:
        """Describe a split by its smaller side, and a failure or an instability by its nodes. Return
        an empty string for any other finding.
        """
        assessment = assess(self.view, self.now)
        if entry.rule.absorbs and entry.finding.nodes:
            return f"{with_verb(entry.finding.nodes, 'is', 'are')} unstable"
        if entry.rule.part != "cause" or entry.rule.explains_suspicions:
            return ""
        if assessment.is_external:
            return entry.finding.impact
        if not entry.rule.describes_split:
            # A node that is joining has no side yet, but it reports.
            silent = [n for n in entry.finding.nodes if n not in assessment.membership.observers]
            absent = [name for name in silent if assessment.side_of(name) is None]
            return absences_text(self.view, self.now, dict.fromkeys(absent, "down"))
        if len(assessment.sides) != 2:
            return (
                f"The network is split {len(assessment.sides)} ways" if assessment.is_split else ""
            )
        smaller = min((side.nodes for side in assessment.sides), key=len)
        return f"{join_spaced(smaller)} {singular_or_plural(smaller, 'is', 'are')} cut off"

    def with_details(self, lead: list[Sentence], entries: Sequence[Entry]) -> list[Sentence]:
        """Add each further finding that fits. One that continues a finding follows it directly."""
        sentences = list(lead)
        for entry in entries:
            if is_said(entry, sentences):
                continue
            position = len(sentences)
            if entry.rule.shown == "after-subject":
                checks = [sentence.entry.rule.check for sentence in sentences]
                if entry.rule.check not in checks:
                    continue
                position = checks.index(entry.rule.check) + 1
            wordings = [self.sentence(entry)]
            is_headline = entry in self.report.headlines and not entry.is_reported
            if not self.is_dashboard and (is_headline or lead[0].entry.rule.part == "cause"):
                wordings.append(self._replace(is_dashboard=True).sentence(entry))
            if any(repeats(wording, sentences) for wording in wordings):
                continue
            for wording in wordings:
                extended = [*sentences[:position], wording, *sentences[position:]]
                if self._has_room_for(extended):
                    sentences = extended
                    break
        return sentences

    def sentence(self, entry: Entry) -> Sentence:
        """Format one finding. That of an adapter is shortened to fit."""
        finding, width = as_listed(entry.finding, self.report.alarms), self.width - len(".")
        if not entry.is_reported:
            wording = Wording(short_text(finding) if self.is_dashboard else long_text(finding))
        elif self.is_dashboard:
            wording = fitted_wording(finding, width, brief=True)
        else:
            age = finding_age_text(self.view, self.now, finding)
            wording = fitted_wording(finding, width, age=age)
        return self._worded(entry, wording)

    def _worded(self, entry: Entry, wording: Wording) -> Sentence:
        """Create a sentence. One that only gives an effect explains none of its finding's nodes."""
        finding, rule, effect = entry.finding, entry.rule, self.report.effect
        nodes = finding.must_start if wording.step else ()
        is_own_cause = entry.is_reported and not finding.cause
        if wording.has_cause or is_own_cause or rule.part == "cause" or rule.per_node:
            nodes += finding.nodes + finding.also_down
        forms = filter(None, (effect.text, effect.short, effect.where))
        quotes_effect = any(form in wording.text for form in forms)
        return Sentence(entry, f"{wording.text}.", nodes, wording.step, quotes_effect)


def _join(sentences: Iterable[Sentence]) -> str:
    return " ".join(sentence.text for sentence in sentences)


def _spans(sentences: Iterable[Sentence]) -> tuple[FindingSpan, ...]:
    spans: list[FindingSpan] = []
    start = 0
    for entry, text, *_ in sentences:
        spans.append(FindingSpan(start, start + len(text), entry.finding))
        start += len(text) + len(" ")
    return tuple(spans)
