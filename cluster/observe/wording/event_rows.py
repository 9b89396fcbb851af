"""Turns the event log into sentences, and merges the lines in which several nodes report the same event.

After a kill, every node reports a missed probe, a suspicion and a death. One row for each report would push
the kill itself off the screen. Merging reads only the structured fields of a line. Lines stored in recordings of
earlier releases don't have those fields, so each of them stays a row of its own.

A row is partial if the log can lack some of its lines, either because nodes report only the traced
requests, or because the log was full. A partial row neither lists nor counts its nodes.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.analysis.incidents.model import SplitSides
from cluster.config import TimeUs
from cluster.observe.view.model import LAB, OBSERVER, ClusterView, EventLine
from cluster.observe.view.status_line import Tone
from cluster.observe.wording.event_wordings import WORDINGS
from cluster.util.grammar import capitalized, joined, singular_or_plural
from cluster.util.memo import IdentityCache
from cluster.values.members import NodeId, natural_sort_key

MERGE_US: Final = 2_000_000
"""Maximum time in microseconds between the first and the last line of a merged row."""
_WIPE_US: Final = 250_000
"""Maximum time in microseconds between a wipe and the kill that is a part of it."""
HIGHLIGHT_US: Final = 60_000_000
"""Maximum age in microseconds, relative to the newest row, at which an important row is preferred
to a newer one.
"""


class EventRow(NamedTuple):
    """One or more event log lines, merged into a single sentence."""

    lines: tuple[EventLine, ...]
    texts: tuple[str, ...]
    """Variants of the sentence, longest first."""
    is_partial: bool = False
    """Whether `lines` might omit some of the nodes that took part."""

    @property
    def at(self) -> TimeUs:
        """The time of the first line."""
        return self.lines[0].at

    @property
    def kind(self) -> str:
        return self.lines[0].kind

    @property
    def tone(self) -> Tone:
        return self.lines[0].tone


_ROWS: Final = IdentityCache[EventRow]()
"""The rows by their lines, because a new line changes at most a few rows."""


_SUMMARIES: Final = {kind: each for kind, each in WORDINGS.items() if each.text}
_COLLAPSED: Final = [kind for kind, each in WORDINGS.items() if each.collapsed]
_COLLAPSED_FROM: Final = 3
"""Number of rows of one kind from which they are collapsed."""
_STARTS: Final = ("fault.begin.start", "fault.end.kill")
_ACCUSATIONS: Final = ("probe", "suspect", "dead")
SUSPICION_KINDS: Final = ("probe", "suspect", "suspect.refute", "alive", "member.flap")
"""The kinds of line that a suspicion of a running node produces, from its cause to its end."""
_STATE_CHANGES: Final = ("suspect", "dead", "stopped", "removed", "alive", "rejoined")
_UNDONE_KINDS: Final[dict[str, tuple[str, ...]]] = {
    **dict.fromkeys(("alive", "rejoined"), (*_ACCUSATIONS, "stopped")),
    **dict.fromkeys(("dead", "stopped", "removed"), ("alive", "rejoined")),
}
"""The kinds of row that a line ends, so that the last row about a node shows its latest state."""
_SEVERAL: Final = "several nodes"
_AT_LEAST_ONE: Final = "at least one node"
_NUMBER_WORDS: Final = {3: "three", 4: "four", 5: "five", 6: "six", 7: "seven", 8: "eight"}
_IMPORTANT: Final = frozenset(
    {
        *("suspect", "dead", "stopped", "removed", "rejoined", "alive", "left", "forgotten"),
        *("hints.delivered", "rooms.recovered", "reign.begin", "reign.end", "slots"),
        *("service.seen", "load.count", "drain.end"),
    }
)


def format_log_line(line: EventLine) -> str:
    """Format an event log line as a complete sentence."""
    if line.node in (LAB, OBSERVER):
        return line.text
    return f"{line.node} {line.text}" if line.kind else f"{line.node}: {line.text}"


def merge_lines(
    lines: Iterable[EventLine],
    nodes: Collection[NodeId],
    *,
    nodes_sampled: bool = False,
    dropped_until: Mapping[str, TimeUs] | None = None,
) -> list[EventRow]:
    """Merge chronologically ordered log lines into rows. Each row takes the position of its first
    line. The confirmations of a suspicion get no row, because the suspicion's row names its nodes.

    Set `nodes_sampled` if only a sample of the nodes reports events, so that counts of reporting nodes
    are labelled accordingly. `dropped_until` has the time of the latest dropped line of each kind.
    """
    groups = _merge_groups_across_nodes(_group_same_event_lines(_with_causes_first(lines)))
    members = frozenset(nodes)
    rows: list[EventRow] = []
    for group in groups:
        options = members, nodes_sampled, _can_lack_lines(group[0], dropped_until or {})
        rows.append(_ROWS.get_for_all(group, options, partial(_row_of, group, *options)))
    return rows


def merge_lines_of(view: ClusterView, lines: Iterable[EventLine]) -> list[EventRow]:
    """Merge some of a view's log lines, allowing for the lines that the view lacks."""
    return merge_lines(
        lines,
        view.nodes,
        nodes_sampled=view.sample is not None,
        dropped_until=view.events_dropped_until,
    )


def _can_lack_lines(first: EventLine, dropped_until: Mapping[str, TimeUs]) -> bool:
    """Return whether the row that starts with a line is partial."""
    summary = _SUMMARIES.get(first.kind)
    if summary is None:
        return False
    dropped_at = dropped_until.get(first.kind)
    return summary.traced_only or (dropped_at is not None and first.at - dropped_at <= MERGE_US)


def _row_of(
    lines: list[EventLine], nodes: Collection[NodeId], nodes_sampled: bool, is_partial: bool
) -> EventRow:
    texts = _merged_text_variants(lines, nodes, nodes_sampled, is_partial)
    return EventRow(tuple(lines), texts, is_partial)


def _names(nodes: Sequence[NodeId], max_names: int, is_partial: bool) -> str:
    return _SEVERAL if is_partial and len(nodes) > 1 else joined(nodes, max_names)


def _fill(template: str, **fields: object) -> str:
    """Fill a template. A node's name keeps its case at the start of the sentence."""
    text = template.format(**fields)
    return capitalized(text) if text.startswith((_SEVERAL, _AT_LEAST_ONE)) else text


def _with_causes_first(lines: Iterable[EventLine]) -> list[EventLine]:
    """Move each start command before the first sign of the new process. The lab can report the
    command after the node's peers have seen that process.
    """
    ordered: list[EventLine] = []
    started: dict[NodeId, EventLine] = {}
    for line in lines:
        if line.kind in ("node.start", "rejoined"):
            started.setdefault(line.subject or line.node, line)
        elif line.kind.startswith("fault."):
            start = started.pop(line.subject, None)
            if line.kind in _STARTS and start is not None and line.at - start.at <= MERGE_US:
                place = next(i for i, other in enumerate(ordered) if other.at >= start.at)
                ordered.insert(place, replace(line, at=start.at))
                continue
        if line.kind != "confirmed":
            ordered.append(line)
    return ordered


def _group_same_event_lines(lines: Iterable[EventLine]) -> list[list[EventLine]]:
    """Group the log lines of the same kind about the same node. An injected fault or a refuted
    suspicion ends a group.
    """
    groups: list[list[EventLine]] = []
    growing: dict[tuple[str, str, int], list[EventLine]] = {}
    for line in lines:
        if line.kind == "fault.begin.wipe":
            groups = [group for group in groups if not _is_part_of_wipe(group[0], line)]
        summary = _SUMMARIES.get(line.kind)
        if summary is None or (line.kind == "follows" and not line.subject):
            groups.append([line])
            if line.kind.startswith("fault."):
                growing.clear()
            continue
        for kind in _UNDONE_KINDS.get(line.kind, ()):
            growing.pop((kind, line.subject, 0), None)
        key = (line.kind, line.subject if summary.per_subject else "", line.amount)
        if line.kind == "ring":  # A row must not include a change that followed a later row.
            growing = {k: g for k, g in growing.items() if k[0] != "ring" or k == key}
        group = growing.get(key)
        if group is not None and (summary.repeats or line.at - group[0].at <= MERGE_US):
            group.append(line)
        else:
            growing[key] = [line]
            groups.append(growing[key])
    return groups


def _is_part_of_wipe(line: EventLine, wipe: EventLine) -> bool:
    """Return whether a line reports the kill with which a wipe begins."""
    is_kill = line.kind == "fault.begin.kill" and line.subject == wipe.subject
    return is_kill and wipe.at - line.at <= _WIPE_US


def _merge_groups_across_nodes(groups: list[list[EventLine]]) -> list[list[EventLine]]:
    """Merge groups of log lines that differ only in the node that they are about. For example,
    reports that the same nodes suspect n3 and n4 become one group.

    A row shows the time of its first line. A change of state is therefore never merged into a row
    that began before the node's previous change.
    """
    merged: list[list[EventLine]] = []
    growing: dict[tuple[str, int, frozenset[NodeId]], list[EventLine]] = {}
    changed_at: dict[NodeId, TimeUs] = {}
    for group in groups:
        first = group[0]
        previous_change = 0
        if first.kind in _STATE_CHANGES:
            previous_change = changed_at.get(first.subject, 0)
            changed_at[first.subject] = first.at
        if first.kind == "ring":  # That ring still has the nodes that are removed later.
            growing = {k: g for k, g in growing.items() if k[0] != "removed"}
        if first.kind.startswith("fault."):
            growing.clear()
        if first.kind in ("dead", "removed"):
            growing = {k: g for k, g in growing.items() if k[0] not in _UNDONE_KINDS[first.kind]}
        key = (first.kind, first.amount, frozenset(line.node for line in group))
        earlier = growing.get(key)
        if (
            earlier is not None
            and previous_change <= earlier[0].at
            and group[-1].at - earlier[0].at <= MERGE_US
            and all(line.subject != first.subject for line in earlier)
        ):
            earlier[:] = sorted((*earlier, *group), key=lambda line: line.at)
            continue
        merged.append(group)
        if first.subject and first.kind in _SUMMARIES and first.kind != "follows":
            growing[key] = group
    return merged


def _merged_text_variants(
    lines: Sequence[EventLine], nodes: Collection[NodeId], nodes_sampled: bool, is_partial: bool
) -> tuple[str, ...]:
    first = lines[0]
    alone = (format_log_line(first),) if len(lines) == 1 else ()
    summary = _SUMMARIES.get(first.kind)
    if summary is None or (first.kind == "follows" and not first.subject):
        return alone
    if is_partial and not summary.traced_only:  # A traced line is about one request.
        alone = ()
    reporters = sorted({line.node for line in lines}, key=natural_sort_key)
    subjects = sorted({line.subject for line in lines if line.subject}, key=natural_sort_key)
    template = summary.singular if len(reporters) == 1 and summary.singular else summary.text
    mutual = not summary.per_subject and len(reporters) > 1 and {*reporters} == {*subjects}
    if first.kind == "dead" and all(line.decided for line in lines):
        template = "{nodes} declared {subjects} dead"
    everyone = (
        first.kind == "dead"
        and len(reporters) > 2
        and len(subjects) == 1
        and {*reporters, *subjects} == {*nodes}
    )
    count = _NUMBER_WORDS.get(len(reporters), f"{len(reporters):,}")

    def reporter_names(limit: int) -> str:
        if everyone:
            return f"All {count}"
        if is_partial:
            return _SEVERAL if len(reporters) > 1 else _AT_LEAST_ONE
        if nodes_sampled and len(reporters) > 1:
            return f"{len(reporters):,} sampled nodes"
        return joined(reporters, limit)

    if first.kind == "fault.begin.loss" and first.amount:  # Older recordings have no figure.
        template = "{amount} % packet loss began on {subjects}"
    if summary.overlapping and not mutual and not {*reporters}.isdisjoint(subjects):
        template = summary.overlapping
    involved = sorted({*reporters, *subjects}, key=natural_sort_key)
    texts = (
        _fill(
            template,
            nodes=reporter_names(most_reporters),
            subjects="each other" if mutual else _names(subjects, most_subjects, is_partial),
            involved=_names(involved, most_subjects, is_partial or nodes_sampled),
            amount=first.amount,
            often=" repeatedly" if len(lines) > 1 else "",
        )
        for most_reporters, most_subjects in ((5, 5), (1, 5), (1, 1))
    )
    return tuple(dict.fromkeys((*alone, *texts)))


def collapse_similar_rows(rows: Sequence[EventRow], sides: SplitSides = ()) -> list[EventRow]:
    """Replace many rows of one kind with a row that names only their subjects, or the `sides` of a
    split. When a split begins or heals, nodes accuse and clear each other in many combinations.
    """
    collapsed = list(rows)
    for kind in _COLLAPSED:
        similar = [row for row in collapsed if row.kind == kind]
        if len(similar) < _COLLAPSED_FROM:
            continue
        lines = sorted((line for row in similar for line in row.lines), key=lambda line: line.at)
        is_partial = any(row.is_partial for row in similar)
        texts = _collapsed_texts(kind, lines, sides, is_partial)
        kept = similar[0]
        if kind == "alive":  # The row must follow every suspicion that it ends.
            kept, lines = similar[-1], lines[::-1]
        collapsed = [row for row in collapsed if row is kept or row.kind != kind]
        collapsed[collapsed.index(kept)] = EventRow(tuple(lines), texts, is_partial)
    return collapsed


def merge_repeated_suspicions(rows: Sequence[EventRow]) -> list[EventRow]:
    """Replace several suspicions, with their missed probes and their refutations, with one row."""
    suspicions = [row for row in rows if row.kind == "suspect"]
    if len(suspicions) < 2:
        return list(rows)
    lines = tuple(line for row in suspicions for line in row.lines)
    subjects = sorted({line.subject for line in lines}, key=natural_sort_key)
    cause = "Lost or late packets caused repeated suspicions of"
    is_partial = any(row.is_partial for row in suspicions)
    names = (_names(subjects, most, is_partial) for most in (5, 1))
    texts = *(f"{cause} {each}" for each in names), "Suspicions recurred"
    others = [row for row in rows if row.kind not in SUSPICION_KINDS]
    return sorted([*others, EventRow(lines, texts, is_partial)], key=lambda row: row.at)


def _collapsed_texts(
    kind: str, lines: Sequence[EventLine], sides: SplitSides, is_partial: bool
) -> tuple[str, ...]:
    subjects = sorted({line.subject for line in lines}, key=natural_sort_key)
    if sum(_reports_on_another_side(side, lines) for side in sides) > 1:
        names = "The sides of the split", "The sides"
        return tuple(WORDINGS[kind].mutual.format(nodes=each) for each in names)
    variants = [_names(subjects, most, is_partial) for most in (5, 1)]
    if {line.node for line in lines} == {*subjects}:
        return tuple(_fill(WORDINGS[kind].mutual, nodes=each) for each in variants)
    was = singular_or_plural(subjects, "was", "were")
    return tuple(_fill(WORDINGS[kind].collapsed, subjects=each, was=was) for each in variants)


def _reports_on_another_side(side: Collection[NodeId], lines: Sequence[EventLine]) -> bool:
    return any(line.node in side and line.subject not in side for line in lines)


def most_informative_rows(rows: Sequence[EventRow], count: int) -> list[EventRow]:
    """Return the `count` most informative rows in their original order.

    Recent faults, changes of membership and errors come first. Newer rows are preferred within each rank.
    """
    if count <= 0 or not rows:
        return []
    since = rows[-1].at - HIGHLIGHT_US
    cleared = {line.subject: line.at for row in rows if row.kind == "alive" for line in row.lines}
    last_ring = max((row.at for row in rows if row.kind == "ring"), default=0)

    def importance_key(index: int) -> tuple[int, int]:
        row = rows[index]
        if row.at < since:
            return 0, index
        if row.kind == "suspect" and all(_is_cleared_at_once(line, cleared) for line in row.lines):
            return 1, index
        if row.kind in ("rooms.recovered", "slots") and row.tone != "good":
            return 2, index
        if row.kind in _IMPORTANT or row.kind.startswith("fault.") or row.tone == "bad":
            return 3, index
        repeats_others = row.kind == "probe" or row.kind.startswith("link.")
        is_interim_ring = row.kind == "ring" and 0 < last_ring - row.at <= MERGE_US
        return 1 if repeats_others or is_interim_ring else 2, index

    return [rows[index] for index in sorted(sorted(range(len(rows)), key=importance_key)[-count:])]


def _is_cleared_at_once(suspicion: EventLine, cleared: dict[NodeId, TimeUs]) -> bool:
    return 0 <= cleared.get(suspicion.subject, -1) - suspicion.at <= MERGE_US
