"""The output of `incidents --markdown`, which is meant to be pasted into a ticket.

Alarms and node failures that overlap form one section, together with the writes that the following
audit could not read back. Incidents of one kind that repeat get one summary. The report omits the cluster's URL and all
next steps, because they can name users and credential files.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from datetime import UTC, datetime, timedelta
from functools import partial
from itertools import permutations
from typing import Final

from msgspec import Struct

from cluster.analysis.incidents.model import Incident, IncidentStage
from cluster.observe.health.order import RANKS
from cluster.observe.polling.grouping import group_pairs
from cluster.observe.recording.alarm_log import (
    Impact,
    joined_periods,
    merged_impacts,
    notable_impacts,
)
from cluster.observe.recording.cluster_restart import ClusterRestart
from cluster.observe.recording.history import RecordedHistory, observed_stages
from cluster.observe.recording.stage_moments import walked_stages
from cluster.observe.recording.trouble_rows import GAP_US, trouble_list
from cluster.observe.recording.unstable_periods import UnstablePeriod, effects_text
from cluster.observe.state.incident_accounts import NOT_MEASURED, account_of
from cluster.observe.state.nodes.node_states import node_states
from cluster.observe.state.system import engine_info, traits_of
from cluster.observe.view.episodes.model import episode_id_of
from cluster.observe.view.model import EventLine
from cluster.observe.view.node_labels import log_source_label
from cluster.observe.view.trouble import TroubleRow
from cluster.observe.wording.finding_text import uncapitalize
from cluster.observe.wording.incident_summary import (
    fault_label,
    format_stage_item_count,
    has_partial_figures,
    headline,
    qualify_duration,
)
from cluster.observe.wording.layout import wrap_lines
from cluster.observe.wording.stage_text import stage_title
from cluster.util.grammar import counted, joined, with_verb
from cluster.util.quantities import duration
from cluster.values.observer.findings import UNRELIABLE_LINKS
from masterless.cli.text.pictures import WIDTH, stage_as_text, text_scene
from tui.explain.stage_pictures import stage_picture
from tui.scene import has_stage_pictures

ROWS_MAX: Final = 12
STAGE_ROWS_MAX: Final = 36
CAUSES_MAX: Final = 5
REPEATS_MIN: Final = 3
"""Number of incidents of one kind from which they are summarized."""
_OUTAGE_CODES: Final = ("queries-refused", "too-few-owners", "member-away")
"""The alarms of a node that stalls, which can end before any peer marks the node as failed."""
_RESTARTS: Final = "restarts"
_UNKNOWN_IMPACT: Final = (
    "Unknown. Not every node retains the snapshots that the health checks need."
)
_MARKUP: Final = re.compile(r"[\\`*\[\]<>|~&$]|\b_+|_+\b")
_CREDENTIALS: Final = re.compile(r"(?<=://)[^\s/@:]*:\S*@|(?<=\S)\?[\w-]+=\S*")
"""Matches the login and the query of a URL, which a server's message might quote."""

Row = tuple[str, ...]


class _Episode(Struct):
    """Alarms and node failures that overlap in time."""

    began: int
    ended: int
    impacts: list[Impact] = []
    failures: list[Incident] = []

    @property
    def is_open(self) -> bool:
        return not all(each.ended for each in (*merged_impacts(self.impacts), *self.failures))


def incident_report(history: RecordedHistory, notes: Sequence[str]) -> list[str]:
    """Return the lines of the report. `notes` are sentences about missing data."""
    engine = engine_info(history.view)
    lines = [f"# Incident report: {_escape(engine.engine) if engine else 'masterless'}", ""]
    scope = f"The report ends at {_date_and_time(history.end_us)}."
    if engine is not None:
        scope += " Its times come from polling, so each change happened slightly earlier."
    lines.append(" ".join([scope, *map(_escape, notes)]))
    episodes = _episodes(history)
    omitted: list[_Episode] = []
    for kind, alike in group_pairs((_kind_of(each), each) for each in episodes).items():
        if kind and len(alike) >= REPEATS_MIN:
            worst = min(alike, key=partial(_worst_episode_first, history.end_us))
            lines += _summary(history, kind, alike)
            omitted += [each for each in alike if each is not worst and not each.is_open]
    rows = trouble_list(history).rows
    sections = [(e.began, _section(history, e, rows)) for e in episodes if e not in omitted]
    if restart := history.cluster_restart:
        sections.insert(0, (restart.first_started_at, _restart_section(restart)))
    for period in history.unstable_periods:
        effects = effects_text(period.failed_requests, len(period.symptoms))
        sections.append((period.began, _period_section(history, period, period.title, effects)))
    for run in (row for row in rows if row.kind == "requests"):
        effects = effects_text(run.failed_requests or 0)
        sections.append((run.began, _period_section(history, run, run.text, effects)))
    for _, section in sorted(sections, key=lambda each: each[0]):
        lines += section
    return lines if sections else [*lines, "", "No incidents recorded."]


def _restart_section(restart: ClusterRestart) -> Iterator[str]:
    yield from ("", f"## {_escape(restart.summary)}", "")
    yield f"- **First node started:** {_date_and_time(restart.first_started_at)}"
    yield f"- **Last node started:** {_date_and_time(restart.last_started_at)}"
    yield from ("", _escape(" ".join(restart.caveats)))


def _period_section(
    history: RecordedHistory, period: UnstablePeriod | TroubleRow, title: str, effects: str
) -> Iterator[str]:
    end = _date_and_time(period.ended) if period.ended else "not over yet"
    length = duration((period.ended or history.end_us) - period.began)
    yield from ("", f"## {_escape(title)}", "")
    yield f"- **Start:** {_date_and_time(period.began)}"
    yield from (f"- **End:** {end}", f"- **Duration:** {length}")
    yield from ("", effects)


def _episodes(history: RecordedHistory) -> list[_Episode]:
    episodes: list[_Episode] = []
    impacts = [e for e in notable_impacts(history.problems) if not history.repeats_period(e)]
    listed = (each for each in history.incidents if history.period_index(each) is None)
    accounts = [account_of(history.view, history.end_us, each) for each in listed]
    for item in sorted([*impacts, *accounts], key=lambda each: each.began):
        related_since, ended = item.began - GAP_US, item.ended or history.end_us
        if isinstance(item, Impact) and item.audit_since is not None:
            # A loss belongs to the fault that was audited, and not to the faults that it outlasts.
            related_since, ended = item.audit_since + 1, item.began
        if not episodes or episodes[-1].ended < related_since:
            episodes.append(_Episode(item.began, item.began))
        episode = episodes[-1]
        episode.ended = max(episode.ended, ended)
        if isinstance(item, Impact):
            episode.impacts.append(item)
        else:
            episode.failures.append(item)
    return episodes


def _kind_of(episode: _Episode) -> str:
    """Return the plural noun for the kind of an incident, or an empty string if the incident always
    needs its own section, because data was lost or the user injected the fault.
    """
    if any(each.code == "data-lost" for each in episode.impacts):
        return ""
    if any(each.fault or each.discarded or each.missing_partitions for each in episode.failures):
        return ""
    if any(each.returned_empty for each in episode.failures):
        return ""
    if any(each.sides for each in episode.failures):
        return "network splits"
    if episode.failures and all(each.restarted for each in episode.failures):
        return _RESTARTS
    if episode.failures or any(each.code in _OUTAGE_CODES for each in episode.impacts):
        return "node failures or outages"
    return f"incidents with the code {min(episode.impacts, key=lambda each: each.rank).code}"


def _worst_episode_first(end_us: int, episode: _Episode) -> tuple[int, int, int]:
    """Return a sort key that puts the incident with the most severe impact first.

    Ties are decided by the duration of that impact, and then by the duration of the incident.
    """
    rank = min((each.rank for each in episode.impacts), default=len(RANKS))
    periods = joined_periods([each for each in episode.impacts if each.rank == rank])
    return rank, -_length_us(periods, end_us), episode.began - episode.ended


def _worst_impact_first(history: RecordedHistory, impact: Impact) -> tuple[int, bool, int]:
    """Return a sort key. Within one row of the table, the lead of `status` precedes the longest."""
    leads = history.leading is not None and history.leading.impact == impact.impact
    length = (impact.ended or history.end_us) - impact.began
    return impact.rank, bool(impact.ended) or not leads, -length


def _problems(history: RecordedHistory, episode: _Episode) -> list[list[Impact]]:
    """Group the alarms by problem, the worst first. The alarms of one problem have the same text,
    or replace each other as the diagnosis of a node changes.
    """
    names = {each.impact: each.impact for each in episode.impacts}
    for old, new in permutations(episode.impacts, 2):
        if old.ended == new.began and old.rank == new.rank and {*old.nodes} & {*new.nodes}:
            kept, replaced = names[old.impact], names[new.impact]
            names = {text: kept if name == replaced else name for text, name in names.items()}
    impacts = sorted(merged_impacts(episode.impacts), key=partial(_worst_impact_first, history))
    return list(group_pairs((names[each.impact], each) for each in impacts).values())


def _lead(history: RecordedHistory, episode: _Episode) -> tuple[str, list[Impact]]:
    """Return the title of an incident, and the periods of the problem that the title names."""
    problems = _problems(history, episode)
    problems = [each for each in problems if not _is_network_symptom(each[0], episode.failures)]
    if problems:
        return problems[0][0].impact, joined_periods(problems[0])
    first, ended = episode.failures[0], 0 if episode.is_open else episode.ended
    title = headline(first, history.end_us, node_states(history.view, history.end_us))
    if len(episode.failures) > 1:
        title = f"{len(episode.failures)} failures, starting with {title}"
    whole = Impact(code="", impact=title, cause="", nodes=(), began=episode.began, ended=ended)
    whole.began_earlier = (first.subject, first.began) in history.undated
    return title, [whole]


def _is_network_symptom(impact: Impact, failures: Sequence[Incident]) -> bool:
    """Return whether only a fault of every link explains an alarm, which then names arbitrary nodes."""
    faults = [each for each in failures if each.is_network_wide]
    if impact.code == "data-lost" or all(0 < each.ended <= impact.began for each in faults):
        return False
    failed = {name for incident in failures for name in incident.subjects}
    return failed.isdisjoint(impact.nodes or failed)


def _summary(history: RecordedHistory, kind: str, episodes: Sequence[_Episode]) -> Iterator[str]:
    """Yield the overview of repeated incidents, with one row for each."""
    span = duration(episodes[-1].ended - episodes[0].began)
    leads = [_lead(history, each) for each in episodes]
    total = duration(sum(_length_us(periods, history.end_us) for _, periods in leads))
    count = sum(len(each.failures) for each in episodes) if kind == _RESTARTS else len(episodes)
    yield from ("", f"## Summary: {count} {kind} in {span}", "")
    yield f"They lasted {total} in total. Only the worst one and any open one have a section below."
    rows: list[Row] = []
    for each, (title, periods) in zip(episodes, leads, strict=True):
        nodes = list(dict.fromkeys(name for failure in each.failures for name in failure.subjects))
        start, _, length = _period_cells(periods, history.end_us, _date_and_time)
        rows.append((start, length, joined(nodes) if nodes else "none", title))
    header = "Start", "Duration", "Failed nodes", "Worst impact"
    yield from _table("Occurrences", header, rows, len(rows))


def _section(
    history: RecordedHistory, episode: _Episode, trouble: Sequence[TroubleRow]
) -> Iterator[str]:
    (title, periods), problems = _lead(history, episode), _problems(history, episode)
    start, end, length = _period_cells(periods, history.end_us, _date_and_time)
    yield from ("", f"## {_escape(title)}", "")
    yield from (f"- **Start:** {start}", f"- **End:** {end}", f"- **Duration:** {length}")
    if periods[-1].ended and episode.is_open:
        remaining = (each.impact for problem in problems for each in problem if not each.ended)
        yield f"- **Still open:** {_escape(next(remaining, 'The recovery of the failed nodes'))}."
    own = [
        row
        for row in trouble
        if row.kind in ("incident", "alarm")
        and row.began <= episode.ended
        and not 0 < row.ended < episode.began
    ]
    if failed := sum(row.failed_requests or 0 for row in own):
        yield from ("", effects_text(failed))

    shown = sorted(problems[:ROWS_MAX], key=lambda problem: min(each.began for each in problem))
    rows = [_impact_row(history, each) for each in shown + problems[ROWS_MAX:]]
    checked_since = history.coverage.partial_since or history.coverage.complete_since
    if not history.coverage.without_snapshots or episode.began >= checked_since:
        yield from _table("Impact", ("Impact", "Start", "End", "Duration"), rows, ROWS_MAX)
    else:
        yield from ("", "### Impact", "", _UNKNOWN_IMPACT)

    failures = episode.failures
    if any(each.subcode == UNRELIABLE_LINKS for each in episode.impacts):
        failures = [each for each in failures if not each.kept_responding]
    causes = [_failure_text(each) for each in failures[:CAUSES_MAX]]
    # The diagnosis of one problem changes, so keep the one that lasted longest.
    alarms = sorted(episode.impacts, key=partial(_worst_impact_first, history))
    explained: dict[str, str] = {}
    for texts in ({each.impact for each in problem} for problem in problems[:CAUSES_MAX]):
        if alarm := next((each for each in alarms if each.cause and each.impact in texts), None):
            explained.setdefault(alarm.cause, f"{alarm.impact}: {alarm.cause}")
    causes += explained.values()
    yield from ("", "### Observed cause", "")
    yield from (f"- {_escape(cause)}" for cause in dict.fromkeys(causes or ["None was observed."]))

    header = "Node", "Stage", "Start", "Duration", "Result"
    yield from _table("Stages", header, list(_stage_rows(history, episode)), STAGE_ROWS_MAX)
    yield from _table("Timeline", ("Time", "Event"), _timeline_rows(history, episode), ROWS_MAX)
    if has_stage_pictures(history.view):
        for incident in episode.failures[:CAUSES_MAX]:
            yield from _stage_diagrams(history, incident)


def _stage_diagrams(history: RecordedHistory, incident: Incident) -> Iterator[str]:
    """Yield the caption and the diagram of each stage whose messages the history contains."""
    view, scene = history.view, text_scene(history.view, history.end_us)
    account = account_of(view, history.end_us, incident)
    nodes = _escape(joined(account.subjects) or "all nodes")
    for stage in walked_stages(account):
        picture = stage_picture(view, account, stage, view.followed.key)
        text = stage_as_text(scene, picture, episode_id_of(account), is_running=not stage.ended)
        if text.messages:
            title = stage_title(stage.name, (), incident)
            yield from ("", f"### Messages: {title} ({nodes})", "")
            sentences = wrap_lines(text.caption.wordings[0], WIDTH)
            yield from _code_block([*sentences, "", *text.names, *text.messages, *text.values])


def _code_block(lines: Sequence[str]) -> list[str]:
    """Enclose lines in a fence that is longer than any run of backticks in them."""
    lines = [_sanitize(line) for line in lines]
    longest = max(map(len, re.findall("`+", "\n".join(lines))), default=0)
    fence = "`" * max(3, longest + 1)
    return [f"{fence}text", *lines, fence]


def _impact_row(history: RecordedHistory, problem: Sequence[Impact]) -> Row:
    phases = sorted(problem[:CAUSES_MAX], key=lambda each: each.began)
    first, *later = dict.fromkeys(each.impact for each in phases)
    text = ", then ".join([first, *(uncapitalize(each, history.view.nodes) for each in later)])
    return text, *_period_cells(joined_periods(problem), history.end_us, _time)


def _length_us(periods: Sequence[Impact], end_us: int) -> int:
    return sum((each.ended or end_us) - each.began for each in periods)


def _period_cells(periods: Sequence[Impact], end_us: int, clock: Callable[[int], str]) -> Row:
    """Return the start, the end and the duration of a problem."""
    first, last = periods[0], periods[-1]
    start, length = clock(first.began), duration(_length_us(periods, end_us))
    if first.began_earlier:
        start += " or earlier"
    if first.began_earlier or not last.ended:
        length = f"at least {length}"
    if len(periods) > 1:
        length += f" in {len(periods)} periods"
    return start, clock(last.ended) if last.ended else "still open", length


def _failure_text(incident: Incident) -> str:
    if incident.is_announced:
        return f"{incident.subject}: {fault_label(incident)} (it announced its shutdown)"
    if incident.fault:
        nodes = joined(incident.subjects) or "All nodes"
        return f"{nodes}: {fault_label(incident)} (an injected fault)"
    if incident.is_network_wide:
        return "Running nodes missed probes on many unrelated links"
    if incident.sides:
        return f"{with_verb(incident.subjects, 'was', 'were')} cut off from the other nodes"
    if incident.kept_responding:
        return f"At least one peer lost its connection to {incident.subject}, which kept responding"
    if incident.restarted:
        return f"{incident.subject} stopped, and later {fault_label(incident)}"
    return f"{incident.subject} stopped responding"


def displayed_stages(history: RecordedHistory, account: Incident) -> list[IncidentStage]:
    """Return the stages for text output. An external system has only those that were measured."""
    if engine_info(history.view) is not None:
        return observed_stages(history, account)
    return list(account.stages)


def _stage_rows(history: RecordedHistory, episode: _Episode) -> Iterator[Row]:
    titles = traits_of(history.view.nodes).stage_titles
    for incident in episode.failures:
        nodes = joined(incident.subjects) or "all"
        stages = displayed_stages(history, incident)
        begun = [stage for stage in stages if stage.began and not stage.skipped]
        for stage in sorted(begun, key=lambda each: each.began):
            title = stage_title(stage.name, titles, incident)
            is_partial = has_partial_figures(incident, stage.name)
            result = format_stage_item_count(stage, is_partial=is_partial) or "done"
            if stage.name == "one view" and engine_info(history.view) is not None:
                result = "the member lists agree"  # The impact shows whether data was outdated.
            if stage.open or stage.overtaken:
                result = "running" if stage.open else "cut short"
            start, took = _stage_times(history, stage.began, stage.ended)
            yield nodes, title, start, qualify_duration(incident, stage.name, took), result
        for stage in stages:
            if stage.waiting_on == NOT_MEASURED:
                yield nodes, stage_title(stage.name, titles), "", NOT_MEASURED, ""
    for recovery in history.recoveries.values():
        later = (at for name, at in history.recoveries if name == recovery.subject)
        replaced_at = min((at for at in later if at > recovery.began), default=0)
        for each in recovery.stages:
            if (
                episode.began - GAP_US
                <= (each.started_at or recovery.began)
                <= episode.ended + GAP_US
            ):
                times = _stage_times(history, each.started_at, each.ended_at or replaced_at)
                is_cut_short = replaced_at and each.state != "done"
                yield (
                    recovery.subject,
                    each.label,
                    *times,
                    "cut short" if is_cut_short else each.state,
                )


def _stage_times(history: RecordedHistory, began: int, ended: int) -> tuple[str, str]:
    if not began:
        return "", ""
    if ended == began and engine_info(history.view) is not None:
        return _time(began), "within one poll"
    return _time(began), duration(max(0, (ended or history.end_us) - began))


def _timeline_rows(history: RecordedHistory, episode: _Episode) -> list[Row]:
    """Return the first report of each change. The `ROWS_MAX` rows to show come first, and cover
    as many kinds of event as possible.
    """
    # A fault of every link has one event for each node, and the table might keep only the first.
    everywhere = tuple(f".{each.fault}" for each in episode.failures if each.is_network_wide)
    first_reports: dict[object, EventLine] = {}
    for event in sorted(history.events, key=lambda each: each.at):
        if episode.began <= event.at <= episode.ended and not event.kind.endswith(everywhere):
            failures = sum(each.began <= event.at for each in episode.failures)
            first_reports.setdefault((event.kind, event.subject or event.text, failures), event)
    repeats: dict[tuple[int, str], int] = {}
    kinds = Counter[str]()
    for event in first_reports.values():
        kinds[event.kind] += 1
        repeats[event.at, f"{log_source_label(event.node)}: {event.text}"] = kinds[event.kind]
    shown = set(sorted(repeats, key=repeats.__getitem__)[:ROWS_MAX])
    entries = sorted(repeats, key=lambda entry: (entry not in shown, entry[0]))
    return [(_time(at), text) for at, text in entries]


def _table(heading: str, header: Row, rows: Sequence[Row], rows_max: int) -> Iterator[str]:
    yield from ("", f"### {heading}", "")
    if not rows:
        yield "None recorded."
        return
    for row in (header, ("---",) * len(header), *rows[:rows_max]):
        yield f"| {' | '.join(map(_escape, row))} |"
    if len(rows) > rows_max:
        yield from ("", f"The table omits {counted(len(rows) - rows_max, 'row')}.")


def _escape(text: str) -> str:
    line = _sanitize(" ".join(text.split()))
    return _MARKUP.sub(lambda m: "".join(f"\\{c}" for c in m[0]), line)


def _sanitize(text: str) -> str:
    """Remove line breaks, other unprintable characters and credentials."""
    return _CREDENTIALS.sub("", "".join(filter(str.isprintable, text)))


def _moment(time_us: int) -> datetime:
    return datetime.fromtimestamp(0, UTC) + timedelta(microseconds=time_us)


def _time(time_us: int) -> str:
    moment = _moment(time_us)
    return f"{moment:%H:%M:%S}.{moment.microsecond // 100_000}"


def _date_and_time(time_us: int) -> str:
    return f"{_moment(time_us):%Y-%m-%d} {_time(time_us)} UTC"
