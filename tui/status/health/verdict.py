"""Lays out the verdict, the first sentence of every screen, from the findings about a cluster.

`text` fits 118 columns and `short` fits 78. A finding that doesn't fit goes into `rest`, which is
printed only when there is no width limit. `brief_verdict` is the dashboard's shorter form. The
layout depends on codes, nodes, lengths and how many numbers the text contains, never on wording.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.values.findings import Finding
from cluster.values.members import NodeId
from tui.status.health.causes import SHORT_NAMES_MAX
from tui.status.health.checks import MEMBER_STATES, member_state_text
from tui.status.health.findings import HealthAssessment, assess_health
from tui.status.health.statements import (
    REPLICA_CODES,
    info_finding,
    long_text,
    only_says_nodes_agree,
    short_text,
)
from tui.status.state.agreement import member_agreement
from tui.status.state.system import FIRST_POLLS_US, first_poll_at, traits_of
from tui.status.text.finding_text import fitted_text_and_is_complete, uncapitalize
from tui.view.format import NAME, FindingSpan, StatusLine, duration, with_verb
from tui.view.memo import IdentityCache
from tui.view.model import ClusterView
from tui.view.text_width import text_width

TEXT_MAX: Final = 118
"""Maximum width of the verdict on a wide screen, in columns."""
SHORT_MAX: Final = 78
"""Maximum width of the verdict on an 80-column screen."""
NAME_FIRST_MIN: Final = 56
"""In a narrower verdict, the name of a failed node would leave no room for an outage."""
FIGURES_MAX: Final = 3
"""Maximum count of numbers in the dashboard's verdict, unless its first finding alone has more."""
FIGURE: Final = re.compile(
    r"(?<![\w.@-])(?!\d+(?:\.\d+){3})"
    r"\d[\d,.:]*(?:/\d[\d,]*)?(?: of (?:the )?\d[\d,]*)?(?: ?(?:%|s|ms|min|h|MB|kB)\b)?(?![\w@])"
)
"""Matches a number with its unit. A ratio such as "2 of 3" counts as one number, and an IP
address doesn't count.
"""
_OMITTED: Final = ("no-arbiter", "rooms-well", "rooms-recovered", "client-rates")
"""Codes of the findings that the dashboard's verdict leaves out, or adds only at its end."""
_LAST: Final = ("rooms-recovering", "rooms-run-twice", "replicas-available")
"""Codes of the findings that follow all others while something is wrong."""
_ALWAYS_SHORT: Final = (
    "nodes-agree", "node-failed", "node-dead", "several-failed", "failure-detection", "node-removed",
    "node-recovered", "recovery-progress", "split-sides", *REPLICA_CODES,
)  # fmt: skip
"""Codes of the findings whose details the dashboard's panels show."""
_NEWS: Final = (
    "nodes-agree", "node-back", "node-recovered", "node-removed", "false-alarm", "began-empty",
    "partitions-copying",
)  # fmt: skip
"""Codes of the findings that precede the statement of health on the dashboard, whose badge already
shows the state.
"""
_WIDE_ONLY: Final = (("no-arbiter", ""), ("followers", ""))
"""Codes and subcodes of the findings that the short verdict leaves out."""
_OUTAGES: Final = ("queries-refused", "writes-refused")
"""Codes of the alarms that precede the name of a failed node if the line can't hold both."""
_ROOM_NEWS: Final = (
    "rooms-given-up", "rooms-run-twice", "rooms-recovering", "rooms-recovered", "rooms-waiting",
)  # fmt: skip


class _Sentence(NamedTuple):
    """A finding and the text that represents it in the status line."""

    finding: Finding
    text: str
    complete: bool = True
    """Whether `text` includes the finding's whole detail."""
    others: Iterable[NodeId] = ()
    """Further nodes that the finding can name. An adapter's cause can name any member."""

    @property
    def mentioned_nodes(self) -> set[NodeId]:
        """The finding's nodes that the text mentions by name. A long list of nodes appears only as
        a count.
        """
        nodes = {*self.finding.nodes, *self.others}
        return nodes.intersection(NAME.findall(self.text)) if nodes else nodes


class _LineFormat(NamedTuple):
    """The punctuation and the width limit for one format of the status line."""

    separator: str
    end: str
    width: int
    brief: bool
    figures: int | None = None
    """Maximum count of numbers in the line, or None for no limit."""

    def fits_in_line(self, parts: Iterable[_Sentence]) -> bool:
        text = self.join(parts)
        if text_width(text) > self.width:
            return False
        return self.figures is None or len(FIGURE.findall(text)) <= self.figures

    def join(self, parts: Iterable[_Sentence]) -> str:
        return self.separator.join(part.text for part in parts)

    def finding_spans(self, parts: Iterable[_Sentence]) -> tuple[FindingSpan, ...]:
        spans: list[FindingSpan] = []
        start = 0
        for part in parts:
            spans.append(FindingSpan(start, start + len(part.text), part.finding))
            start += len(part.text) + len(self.separator)
        return tuple(spans)


_STATES: Final = ("node-dead", "node-failed", "node-silent")
"""Codes of the statements that only give the state of some nodes."""
_WIDE: Final = _LineFormat(" ", ".", TEXT_MAX, brief=False)
_NARROW: Final = _LineFormat(" · ", "", SHORT_MAX, brief=True)
_VERDICTS: Final = IdentityCache[StatusLine](8)


def verdict(view: ClusterView, now: int) -> StatusLine:
    """Return the cluster's health summary: the worst problem, which nodes have detected it, and the
    risk to data.
    """
    return _VERDICTS.get(view, now, lambda: _build_status_line(view, now))


def brief_verdict(
    view: ClusterView, now: int, width: int, *, show_rates: bool = True
) -> StatusLine:
    """Return the health summary for the dashboard: short sentences with few numbers, most important
    first.

    If `show_rates` is true, the summary of a healthy cluster ends with its request rate and latency.
    """
    assessment = assess_health(view, now)
    form = _LineFormat(" ", ".", width, brief=True, figures=FIGURES_MAX)
    first, *others = _dashboard_findings(assessment)
    if traits_of(view.nodes).complete_findings and first in view.adapter_findings:
        others = [f for f in others if f.code not in _STATES or not {*f.nodes} <= {*first.nodes}]
    parts = [
        _lead_sentence(view, now, first, form),
        *(_format_finding(view, now, f, form) for f in others),
    ]
    after_first = replace(assessment, lead=max(1, assessment.lead))
    parts = _fit_and_mention_down_nodes(parts, after_first, form, assessment.unexplained)
    parts = _mention_failed_nodes(view, now, assessment, parts, form)
    extra = [
        part if part.finding.alarm else _format_finding(view, now, part.finding, form)
        for part in _extra_summary_sentences(view, now, assessment, parts)
        if part.finding.code not in _OMITTED
        # A starting cluster doesn't serve its keys yet, which is no news.
        and (assessment.tone, part.finding.code) != ("plain", "too-few-owners")
    ]
    if show_rates and assessment.tone == "good":
        extra += [
            _format_finding(view, now, f, form) for f in assessment.line if f.code == "client-rates"
        ]
    parts = _sentences_that_fit([*parts, *extra], form)
    return StatusLine(form.join(parts), assessment.tone, spans=form.finding_spans(parts))


def _dashboard_findings(assessment: HealthAssessment) -> list[Finding]:
    """Return the findings to show on the dashboard. Routine messages are omitted while there is a
    problem.
    """
    line = [finding for finding in assessment.line if finding.code not in _OMITTED]
    if line and line[0].code == "nodes-serve":
        line.sort(key=lambda finding: finding.code not in _NEWS)
    if assessment.tone != "good":
        routine = [f for f in line if f.code == "nodes-serve" or only_says_nodes_agree(f)]
        line = [finding for finding in line if finding not in routine] or line
        line.sort(key=lambda finding: finding.code in _LAST)
    return line or [assessment.line[0]]


def _mention_failed_nodes(
    view: ClusterView,
    now: int,
    assessment: HealthAssessment,
    parts: list[_Sentence],
    form: _LineFormat,
) -> list[_Sentence]:
    """Return the parts of a status line that names a failed node. If there was no room for the
    name, the leading message is shortened, or follows the name.
    """
    first, observers = parts[0].finding, member_agreement(view, now).observers
    silent = [n for n in first.nodes if first.alarm and n in view.nodes and n not in observers]
    names = assessment.gone or silent
    if not 0 < len(names) <= SHORT_NAMES_MAX or any(
        part.mentioned_nodes & {*names} for part in parts
    ):
        return parts
    state = _down_or_cut_off_label(assessment, names) if assessment.gone else "silent"
    text = f"{with_verb(names, 'is', 'are')} {state}"
    reminder = _Sentence(info_finding("still-gone", text, nodes=names), f"{text}{form.end}")
    room = form.width - text_width(reminder.text) - len(form.separator)
    main = _lead_sentence(view, now, first, form._replace(width=room))
    if main.mentioned_nodes & {*names} and text_width(main.text) <= form.width:
        return [main]
    is_outage_first = first.code in _OUTAGES and form.width < NAME_FIRST_MIN
    return (
        [main, reminder] if text_width(main.text) <= room or is_outage_first else [reminder, main]
    )


def _down_or_cut_off_label(assessment: HealthAssessment, names: Sequence[NodeId]) -> str:
    """Return the state of absent nodes. A node that still sends reports isn't down."""
    states = {"cut off" if name in assessment.cut_off else "down" for name in names}
    return " or ".join(sorted(states, reverse=True))


def _lead_sentence(view: ClusterView, now: int, finding: Finding, form: _LineFormat) -> _Sentence:
    """Format the leading message of the status line, using the longest wording that fits."""
    is_short = finding.code in _ALWAYS_SHORT or finding.subcode == "tolerant"
    forms = [] if is_short else [form._replace(brief=False)]
    parts = [_format_finding(view, now, finding, variant) for variant in (*forms, form)]
    texts = filter(None, (finding.short, finding.impact))
    bare = [_Sentence(finding, f"{text}{form.end}", complete=False) for text in texts]
    fitting = (part for part in (*parts, *bare) if text_width(part.text) <= form.width)
    return next((part for part in parts if form.fits_in_line([part])), next(fitting, parts[-1]))


def _build_status_line(view: ClusterView, now: int) -> StatusLine:
    assessment = assess_health(view, now)
    wide, narrow = (_layout_status_line(view, now, assessment, form) for form in (_WIDE, _NARROW))
    rest = _extra_summary_sentences(view, now, assessment, wide)
    while rest and len(_WIDE.join([*wide, rest[0]])) <= TEXT_MAX:
        wide.append(rest.pop(0))
    return StatusLine(
        _WIDE.join(wide),
        assessment.tone,
        _NARROW.join(narrow),
        _WIDE.join(rest),
        _WIDE.finding_spans([*wide, *rest]),
        _NARROW.finding_spans(narrow),
    )


def finding_age_text(view: ClusterView, now: int, finding: Finding) -> str:
    """Return how long an adapter's finding has lasted, or an empty string if it is new or undated."""
    # A problem that the first polls found can be much older than its start time says.
    is_early = 0 <= finding.since - first_poll_at(view) < FIRST_POLLS_US
    is_undated = is_early and traits_of(view.nodes).complete_findings
    is_old = 0 < finding.since < now - 1_000_000
    return duration(now - finding.since) if is_old and not is_undated else ""


def _format_finding(view: ClusterView, now: int, finding: Finding, form: _LineFormat) -> _Sentence:
    """Format one message for the status line. A message from an external system's adapter also
    shows its age, and is shortened to fit the line.
    """
    if finding not in view.adapter_findings:
        return _Sentence(
            finding, f"{short_text(finding) if form.brief else long_text(finding)}{form.end}"
        )
    age = "" if form.brief else finding_age_text(view, now, finding)
    width = form.width - len(form.end)
    text, complete = fitted_text_and_is_complete(finding, width, view.nodes, age, brief=form.brief)
    return _Sentence(finding, f"{text}{form.end}", complete, view.nodes)


def _layout_status_line(
    view: ClusterView, now: int, assessment: HealthAssessment, form: _LineFormat
) -> list[_Sentence]:
    """Return the parts of the status line in the given format.

    Messages about rooms never displace the count of available replicas. If both don't fit, the
    messages about rooms are shortened first, and then the main findings.
    """
    parts = [
        _format_finding(view, now, finding, form)
        for finding in assessment.line
        if not (form.brief and (finding.code, finding.subcode) in _WIDE_ONLY)
    ]
    if parts and (label := _health_state_word(assessment)):
        parts[0] = parts[0]._replace(text=f"{label}: {uncapitalize(parts[0].text, view.nodes)}")
    shown = _fit_and_mention_down_nodes(parts, assessment, form, assessment.unexplained)
    replicas = [part for part in parts if part.finding.code in REPLICA_CODES]
    rooms = [part for part in parts if part.finding.code in _ROOM_NEWS]
    if not rooms or all(part in shown for part in replicas):
        return shown
    main = parts[: max(1, assessment.lead)]
    others = [part for part in parts[len(main) :] if part not in replicas and part not in rooms]
    short_rooms = [
        _Sentence(part.finding, f"{short_text(part.finding)}{form.end}") for part in rooms
    ]
    short_main = [_without_detail(part, form) for part in main]
    for head, room_parts in ((main, rooms), (main, short_rooms), (short_main, short_rooms)):
        shown = _fit_and_mention_down_nodes(
            [*head, *room_parts, *replicas, *others], assessment, form
        )
        if all(part in shown for part in (*room_parts, *replicas)):
            return shown
    return _fit_and_mention_down_nodes(
        [*short_main, *replicas, *short_rooms, *others], assessment, form
    )


def _health_state_word(assessment: HealthAssessment) -> str:
    """Return the word that starts the verdict of a cluster without alarms, or an empty string."""
    if assessment.alarms:
        return ""
    if assessment.unverified:
        return "Unverified"
    return (
        "Healthy" if assessment.tone == "good" and assessment.line[0].code == "nodes-serve" else ""
    )


def _without_detail(part: _Sentence, form: _LineFormat) -> _Sentence:
    finding = part.finding
    if finding.alarm or finding.code in ("nodes-serve", "check-skipped"):
        return part
    text = (form.brief and finding.short) or finding.impact
    return _Sentence(finding, f"{text}{form.end}", complete=False)


def _fit_and_mention_down_nodes(
    parts: list[_Sentence],
    assessment: HealthAssessment,
    form: _LineFormat,
    unexplained: Sequence[Finding] = (),
) -> list[_Sentence]:
    """Return the messages that fit in the status line. If they don't mention every node that is
    down, a short reminder about those nodes is added.
    """
    shown, reminded = _sentences_that_fit(parts, form), set[NodeId]()
    while assessment.gone:
        explaining = (part for part in shown if part in parts and part.finding not in unexplained)
        unnamed = {*assessment.gone}.difference(*(part.mentioned_nodes for part in explaining))
        if unnamed <= reminded:
            break
        reminded |= unnamed  # The reminder can displace a part that named other nodes.
        names = [name for name in assessment.gone if name in reminded]
        text = f"{with_verb(names, 'is', 'are')} still {_down_or_cut_off_label(assessment, names)}"
        reminder = _Sentence(info_finding("still-gone", text, nodes=names), f"{text}{form.end}")
        shown = _sentences_that_fit(
            [*parts[: assessment.lead], reminder, *parts[assessment.lead :]], form
        )
    return shown


def _sentences_that_fit(parts: list[_Sentence], form: _LineFormat) -> list[_Sentence]:
    """Select the messages for the status line. The first message is always included. Each further
    message is included if it fits and adds new information.
    """
    shown = parts[:1]
    for part in parts[1:]:
        if form.fits_in_line([*shown, part]) and not any(
            _is_repeat_of(part, other) for other in shown
        ):
            shown.append(part)
    return shown


def _is_repeat_of(part: _Sentence, earlier: _Sentence) -> bool:
    """Return whether a part of the status line only repeats information from an earlier part."""
    if (part.finding.code, earlier.finding.code) == ("node-replaced", "copies-missing"):
        # The alarm already names the new master.
        return earlier.mentioned_nodes.issuperset(part.finding.nodes)
    return part.text == earlier.text


def _extra_summary_sentences(
    view: ClusterView, now: int, assessment: HealthAssessment, shown: list[_Sentence]
) -> list[_Sentence]:
    """Return the additional messages for the full health summary. They describe the problems that
    the status line doesn't already mention.
    """
    parts = list(shown)
    for finding in assessment.extra:
        if any(part.finding == finding for part in parts) or _is_redundant(finding, parts):
            continue
        if finding.subcode not in MEMBER_STATES or finding in view.adapter_findings:
            parts.append(_format_finding(view, now, finding, _WIDE))
            continue
        known = _mentioned_nodes(parts) | member_agreement(view, now).suspicions.keys()
        if names := [name for name in finding.nodes if name not in known]:
            parts.append(_Sentence(finding, f"{member_state_text(finding.subcode, names)}."))
    return parts[len(shown) :]


def _is_redundant(finding: Finding, shown: list[_Sentence]) -> bool:
    """Return whether other findings that are shown make this one redundant."""
    if finding.code == "accusations":
        return _mentioned_nodes(shown).issuperset(finding.nodes)
    return finding.subcode == "join-data" and any(
        part.complete
        and (part.finding.code, part.finding.nodes) == ("data-diverges", finding.nodes)
        for part in shown
    )


def _mentioned_nodes(parts: list[_Sentence]) -> set[NodeId]:
    """Return the nodes that the parts of the status line mention.

    An alarm from an external system counts as mentioning all its nodes, even if its text
    abbreviates or only counts them.
    """
    named = {name for part in parts for name in part.mentioned_nodes}
    reported = (part.finding for part in parts if part.finding.alarm and not part.finding.summary)
    return named.union(*(finding.nodes for finding in reported))
