"""Old functions that describe keys, traces, next steps and external systems."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Set
from itertools import groupby
from typing import Final, NamedTuple

from cluster.facts import FactId, MessageSent, OperationStarted
from cluster.values.findings import Finding
from cluster.values.key_names import SHORT_CHARACTERS_MAX
from cluster.values.members import NodeId
from cluster.values.snapshot import EngineInfo, ReportedFigure
from cluster.values.versions import Context, ReplicaJson
from tui.status.details.key_detail import is_mergeable, merge_causal_contexts, missing_values_reason
from tui.status.details.next_steps import required_action_texts
from tui.status.stories.story import CausalTrace
from tui.status.stories.story_text import message_name
from tui.status.stories.trace_index import TraceIndex
from tui.status.text.finding_text import describe_finding
from tui.view.followed_key import includes
from tui.view.format import StatusLine, counted, joined
from tui.view.key_inspection import CopyRelation, KeyCopy, KeyInspection
from tui.view.message_rates import message_family_of
from tui.view.model import ClusterView
from tui.view.trace import Trace

USED_MAX: Final = 200
"""Maximum number of keys whose last use was looked up in the trace."""


class UsedKey(NamedTuple):
    """A key, and the last operation on it that was traced."""

    key: str
    written: bool
    node: NodeId
    at: int


def recently_used_keys(trace: Trace, limit: int) -> dict[str, UsedKey]:
    """Return up to `limit` recently used keys, newest first. A key is omitted if the trace
    truncated it or masked a control character, because that label would name another key.
    """
    keys: dict[str, UsedKey] = {}
    for fact in TraceIndex(trace).operation_starts():
        match fact.payload:
            case OperationStarted(key=key, kind=kind) if key and key[-1] != "…" and "·" not in key:
                keys.setdefault(key, UsedKey(key, kind != "get", fact.node, fact.at))
            case _:
                pass
        if len(keys) >= limit:
            break
    return keys


def replica_version(held: ReplicaJson) -> tuple[Context, frozenset[tuple[str, int]]]:
    """Return the version of a key on one replica: its causal context, and the (actor, counter) ID
    of each stored value.
    """
    return held.context, frozenset((s.actor, s.counter) for s in held.siblings)


def compare_with_replicas(copy: KeyCopy, copies: tuple[KeyCopy, ...]) -> CopyRelation:
    """Compare one replica with all other replicas."""
    if copy.held is None:
        return "unknown"
    context = copy.held.context
    if not context:
        return "nothing"
    if includes(context, merge_causal_contexts(copies)):
        return "newest"
    others = [other.held.context for other in copies if other.held is not None]
    overtaken = any(includes(other, context) and not includes(context, other) for other in others)
    return "behind" if overtaken else "apart"


def replica_summary(inspection: KeyInspection, owners: tuple[NodeId, ...]) -> StatusLine:
    """Summarise the state of the key's replicas."""
    if not inspection.key or inspection.why_not or not any(c.at for c in inspection.copies):
        return missing_values_reason(inspection)
    replicas: dict[CopyRelation, list[NodeId]] = defaultdict(list)
    for copy in inspection.copies:
        if copy.node in owners:
            replicas[compare_with_replicas(copy, inspection.copies)].append(copy.node)
    if not merge_causal_contexts(inspection.copies):
        if silent := replicas["unknown"]:
            text = f"No reachable node stores this key. It might exist, because {joined(silent)} did not respond."
            return StatusLine(text, "warn")
        return StatusLine("No node stores this key.", "plain")
    newest = len(replicas["newest"])
    count = f"{newest} of {counted(len(owners), 'replica')}"
    parts = [f"{count} {'has' if newest == 1 else 'have'} the newest version."]
    records = (copy.held for copy in inspection.copies if copy.held)
    siblings = max((len(held.siblings) for held in records if not is_mergeable(held)), default=0)
    if siblings > 1:
        parts.append(f"Concurrent writes left {siblings} siblings.")
    outdated = [  # In a split, these can be the replicas on the other side's ring.
        copy.node
        for copy in inspection.copies
        if copy.node not in owners and compare_with_replicas(copy, inspection.copies) == "behind"
    ]
    problems = (
        (replicas["behind"] + replicas["nothing"] or outdated, "missed a write"),
        (replicas["apart"], "stored a version that conflicts with another"),
        (replicas["unknown"], "did not respond"),
    )
    parts += [f"{joined(nodes)} {problem}." for nodes, problem in problems if nodes]
    return StatusLine(" ".join(parts), "warn" if parts[1:] else "good", " ".join(parts[:2]))


def format_ranges(numbers: list[int]) -> str:
    """Format sorted numbers as ranges, such as "0–2 7 12–13"."""
    # Consecutive numbers have the same distance from their indexes.
    groups = groupby(enumerate(numbers), key=lambda item: item[1] - item[0])
    runs = ([number for _, number in group] for _, group in groups)
    return " ".join(f"{run[0]}–{run[-1]}" if run[1:] else f"{run[0]}" for run in runs)


def required_action_text(view: ClusterView, now: int) -> str:
    """Return the longest description of what must happen next for the cluster to recover.

    Return an empty string if `required_action_texts` returns no descriptions.
    """
    return next(iter(required_action_texts(view, now)), "")


HOME_METRICS: Final[tuple[ReportedFigure, ...]] = (
    "ring",
    "keys",
    "messages",
    "operations",
    "latencies",
    "hints",
    "rooms",
)
"""The metrics that the home screen shows if the cluster reports them."""


def missing_metrics_text(engine: EngineInfo, view: ClusterView | None = None) -> str:
    """Return a sentence that lists the home screen's unavailable metrics, or an empty string if
    there are none.
    """
    observed = (view or ClusterView()).observed
    equivalents = {
        "ring": observed.rings,
        "messages": observed.links,
        "hints": any(link.hints for link in observed.links),
        "rooms": observed.processes,
    }
    missing = [m for m in HOME_METRICS if m not in engine.metrics and not equivalents.get(m)]
    if not missing:
        return ""
    *first, last = missing
    return f"{engine.engine} doesn't report {', '.join(first) + ' or ' if first else ''}{last}."


def polling_precision_text(engine: EngineInfo) -> str:
    """Describe the polling interval, which limits the precision of timestamps."""
    interval = f"{engine.every_us / 1e6:g} s"
    return f"polled every {interval}: times ± {interval}"


def problem_text(finding: Finding, age: str = "") -> str:
    """Describe a finding without a final period, such as "Every query is refused (12 s): slot 7 has
    no owner".
    """
    return describe_finding(finding, age)


def count_overwritten_values(copies: tuple[KeyCopy, ...]) -> int:
    """Return the number of values that were written to the key but that no replica stores any more."""
    stored = {(s.actor, s.counter) for copy in copies if copy.held for s in copy.held.siblings}
    return max(0, sum(merge_causal_contexts(copies).values()) - len(stored))


def message_counts_text(story: CausalTrace) -> str:
    """Format the number of messages of each kind in a trace, such as "write 2   ack 2"."""
    totals = Counter(message_name(arrow.kind) for arrow in story.arrows)
    return "   ".join(f"{name} {count}" for name, count in totals.items())


def hidden_messages_text(
    index: TraceIndex, story: CausalTrace, shown_ids: Set[FactId] = frozenset()
) -> str:
    """Describe the unrelated messages that a trace diagram omits, with a count for each category.
    Messages in `shown_ids` are not counted.
    """
    drawn = {step.id for step in story.steps} | shown_ids
    last = max(step.fact.at for step in story.steps)
    totals: Counter[str] = Counter()
    for fact in index.facts_between(story.began, last):
        if isinstance(fact.payload, MessageSent):
            totals[message_family_of(fact.payload.kind)] += fact.id not in drawn
    return "  ".join(f"{family} {count}" for family, count in sorted(totals.items()) if count)


def truncate_key(key: str) -> str:
    return key if len(key) <= SHORT_CHARACTERS_MAX else f"{key[: SHORT_CHARACTERS_MAX - 1]}…"
