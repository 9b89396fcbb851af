"""Copies an episode's examples from the trace before they expire: one probe, and one write per side."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

from msgspec.structs import replace

from cluster.config import MS, SECOND
from cluster.facts.envelope import Fact
from cluster.facts.node import HintStored, MessageReceived, MessageSent, ProbeMissed
from cluster.facts.pack import pack_facts
from cluster.observe.details.key_copies import known_values
from cluster.observe.details.key_writes import key_writes
from cluster.observe.details.short_values import shortened
from cluster.observe.fold.episodes.reports import with_reports
from cluster.observe.fold.episodes.scope import Scope
from cluster.observe.traces.causal_trace import (
    LATE_US,
    TraceFilter,
    build_trace,
    trace_roots,
    unreported_message,
)
from cluster.observe.traces.trace_index import TraceIndex
from cluster.observe.view.episodes.model import Episode, Report, WriteExample
from cluster.observe.view.followed_key import FollowedKey, TracedWrite
from cluster.values.members import NodeId

IndexSince = Callable[[int], TraceIndex]
"""Returns an index that includes the traced facts from a given time on."""
_PROBE_US: Final = 750 * MS
"""Time after a missed probe during which its indirect probes are looked for."""
_WRITE_US: Final = 2 * SECOND
"""Time after a write's result during which it is copied again, because its value is observed later."""
_WRITES_MAX: Final = 3


def with_indirect_probes(episode: Episode, index_since: IndexSince, now: int) -> Episode:
    """Add the traced messages that followed the episode's first missed probe."""
    misses = episode.reports_of("missed probe", after_return=False)
    if not misses or now - misses[0].at > _PROBE_US:
        return episode
    miss = misses[0]
    index = index_since(miss.at)
    for fact in index.facts_between(miss.at, miss.at):
        probe = fact.payload
        if isinstance(probe, ProbeMissed) and (fact.node, probe.target) == (miss.node, miss.peer):
            return with_reports(episode, _indirect_probes(index, fact, miss.peer, now))
    return episode


def _indirect_probes(index: TraceIndex, miss: Fact, target: NodeId, now: int) -> Iterator[Report]:
    for request in messages_after(index, miss, "pingreq"):
        for arrival in arrivals_of(index, request):
            yield Report("asked", miss.node, request.at, arrival.node, target)
            for ping in messages_after(index, arrival, "ping"):
                if now - ping.at >= LATE_US // 2 and not _was_answered(index, ping):
                    yield Report("relayed probe", ping.node, ping.at, target)


def messages_after(index: TraceIndex, cause: Fact, kind: str) -> list[Fact]:
    effects = index.effects(cause)
    return [e for e in effects if isinstance(e.payload, MessageSent) and e.payload.kind == kind]


def arrivals_of(index: TraceIndex, sent: Fact) -> list[Fact]:
    return [each for each in index.effects(sent) if isinstance(each.payload, MessageReceived)]


def _was_answered(index: TraceIndex, ping: Fact) -> bool:
    """Return whether a ping might have got a reply. The reply to a traced ping might be untraced."""
    for arrival in arrivals_of(index, ping):
        replies = messages_after(index, arrival, "ack")
        if not replies or any(arrivals_of(index, reply) for reply in replies):
            return True
    return False


def with_latest_writes(
    episode: Episode, scope: Scope, followed: FollowedKey, index_since: IndexSince, now: int
) -> Episode:
    """Keep the latest write of the followed key that left a hint, or that of each side of a split."""
    for write in followed.writes[-_WRITES_MAX:]:
        episode = _with_write(episode, scope, followed, write, index_since, now)
    return episode


def _with_write(
    episode: Episode,
    scope: Scope,
    followed: FollowedKey,
    write: TracedWrite,
    index_since: IndexSince,
    now: int,
) -> Episode:
    # A write still leaves a hint until its coordinator has learned of the return.
    if write.began < scope.id.began or write.result is None or scope.has_ended("back", write.began):
        return episode
    if not LATE_US < now - write.began - write.result.took_us <= _WRITE_US:
        return episode
    if any(each.began >= write.began and each.value for each in episode.writes):
        return episode
    facts = _facts_of_write(index_since(write.began), followed.key, write.began, now)
    has_hint = any(
        isinstance(fact.payload, HintStored) and scope.concerns(fact.node, fact.payload.target)
        for fact in facts
    )
    is_on_one_side = scope.id.kind == "split" and not scope.is_after_return(write.began)
    if not facts or not (has_hint or is_on_one_side):
        return episode
    value = shortened(
        key_writes(followed)[followed.writes.index(write)].value, known_values(followed)
    )
    blob = pack_facts(facts, [0] * len(facts))
    example = WriteExample(followed.key, write.node, write.began, value, blob)
    others = [each for each in episode.writes if _is_other_side(scope, each, example)]
    return replace(episode, writes=(*others, example)[-_WRITES_MAX:])


def _facts_of_write(index: TraceIndex, key: str, began: int, now: int) -> list[Fact]:
    only_key = TraceFilter("operation", key)
    for root in trace_roots(index, began, 1, only_key):
        if root.at == began:
            facts = [step.fact for step in build_trace(index, root, now).steps]
            return [*facts, *filter(None, (unreported_message(index, fact) for fact in facts))]
    return []


def _is_other_side(scope: Scope, old: WriteExample, new: WriteExample) -> bool:
    return scope.id.kind == "split" and old.key == new.key and scope.connects(old.node, new.node)
