"""An index of the trace: facts by identifier, their causes and effects, and both ends of each message.

Each packed chunk is unpacked and indexed once. Only the tail of the trace is indexed again when it grows.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec import Struct

from cluster.facts.envelope import Fact, FactId, Payload
from cluster.facts.node import (
    HintStored,
    MemberChanged,
    MessageReceived,
    MessageSent,
    OperationFinished,
    OperationStarted,
    ProbeMissed,
    ReadRepaired,
    SiblingsKept,
    SuspicionConfirmed,
    SuspicionRaised,
)
from cluster.observe.view.model import MessageId
from cluster.observe.view.trace import CHUNKS_MAX, Trace
from cluster.util.memo import IdentityCache
from cluster.values.key_names import format_key, is_about_key
from cluster.values.members import MemberState, NodeId
from cluster.values.request_errors import error_class, operation_error


class _ChunkIndex(Struct, frozen=True):
    """The index of one packed chunk of the trace, or of the newest facts that are not packed yet."""

    facts: tuple[Fact, ...]
    by_id: dict[tuple[NodeId, int, int], Fact]
    effects: dict[FactId, tuple[Fact, ...]]
    """Both tables use plain tuples, which the garbage collector examines only once."""
    arrivals: dict[MessageId, Fact]
    sendings: dict[MessageId, Fact]
    ends: dict[MessageId, Fact]
    """The result of each operation, by its node, the node's epoch and the operation's number."""
    begins: dict[MessageId, Fact]
    accusing: list[Fact]
    """Facts that report a member as silent, suspect or dead."""
    keyed: dict[str, list[Fact]]
    """Results, siblings, read repairs and hints, by key."""
    since: int
    until: int
    """The earliest and the latest time of its facts."""
    openers: dict[str, list[Fact]] = {}
    """Sent messages that have no traced cause, by message kind."""
    failed: list[MessageId] = []
    """The operations that didn't end with a normal response."""
    arrivals_by_sender: dict[NodeId, list[Fact]] = {}


_INDEXES: Final = IdentityCache[_ChunkIndex](CHUNKS_MAX + 8)
"""The indexes of one trace's chunks, with a margin."""
_TAIL_INDEXES: Final = IdentityCache[_ChunkIndex](2)


def _build_chunk_index(facts: tuple[Fact, ...]) -> _ChunkIndex:
    times = [fact.at for fact in facts]
    index = _ChunkIndex(facts, {}, {}, {}, {}, {}, {}, [], {}, min(times), max(times))
    by_id, effects = index.by_id, index.effects
    for fact in facts:
        by_id[fact.node, fact.epoch, fact.seq] = fact
        for cause in fact.causes:
            effects[cause] = (*effects[cause], fact) if cause in effects else (fact,)
        payload = fact.payload
        # Most facts are messages. Class patterns with attributes are much slower than this.
        if isinstance(payload, MessageSent):
            index.sendings[fact.node, fact.epoch, payload.number] = fact
            if not fact.causes:
                index.openers.setdefault(payload.kind, []).append(fact)
        elif isinstance(payload, MessageReceived):
            index.arrivals[payload.sender, payload.sender_epoch, payload.number] = fact
            index.arrivals_by_sender.setdefault(payload.sender, []).append(fact)
        elif isinstance(payload, OperationStarted):
            index.begins[fact.node, fact.epoch, payload.number] = fact
        elif isinstance(payload, _KEYED):
            index.keyed.setdefault(payload.key, []).append(fact)
            if isinstance(payload, OperationFinished):
                index.ends[fact.node, fact.epoch, payload.number] = fact
                if has_failed(payload):
                    index.failed.append((fact.node, fact.epoch, payload.number))
        elif suspected_member(payload) is not None:
            index.accusing.append(fact)
    return index


_KEYED: Final = (OperationFinished, SiblingsKept, ReadRepaired, HintStored)


def has_failed(result: OperationFinished) -> bool:
    """Return whether a request was invalid, or the cluster failed to serve it."""
    return error_class(operation_error(result.outcome, result.error)) != "normal"


def suspected_member(payload: Payload) -> NodeId | None:
    """Return the member that a fact reports as unresponsive, suspect or dead, or None for any other
    fact.
    """
    match payload:
        case ProbeMissed(target=target):
            return target
        case SuspicionRaised(subject=subject) | SuspicionConfirmed(subject=subject):
            return subject
        case MemberChanged(record=record):
            return record.name if record.state in (MemberState.SUSPECT, MemberState.DEAD) else None
        case _:
            return None


class TraceIndex:
    """Answers queries about a trace. It is cheap to create, because the chunks' indexes are cached."""

    def __init__(self, trace: Trace, since_us: int = 0) -> None:
        """Index the trace. Chunks that are older than `since_us` may be left out, which saves unpacking them."""
        self._parts: list[_ChunkIndex] = []
        for chunk in reversed(trace.chunks):
            part = _INDEXES.get(
                chunk, None, lambda chunk=chunk: _build_chunk_index(tuple(chunk.facts()))
            )
            self._parts.insert(0, part)
            if part.until < since_us:
                break
        if trace.tail:
            self._parts.append(
                _TAIL_INDEXES.get(trace.tail, None, lambda: _build_chunk_index(trace.tail))
            )

    def facts_between(self, since_us: int, until_us: int) -> Iterator[Fact]:
        """Yield the facts of a period, including both ends, in the order in which they were received."""
        for part in self._parts:
            if part.since <= until_us and part.until >= since_us:
                yield from (fact for fact in part.facts if since_us <= fact.at <= until_us)

    def first_arrival_from(self, sender: NodeId, since_us: int, until_us: int) -> Fact | None:
        """Return the first reported arrival of a node's message in a period, including both ends."""
        for part in self._parts:
            if part.since <= until_us and part.until >= since_us:
                for fact in part.arrivals_by_sender.get(sender, ()):
                    if since_us <= fact.at <= until_us:
                        return fact
        return None

    def operation_starts(self) -> Iterator[Fact]:
        """Yield the starts of operations, newest first."""
        for part in reversed(self._parts):
            yield from reversed(part.begins.values())

    def failed_request_starts(self) -> Iterator[Fact]:
        """Yield the starts of the failed and the invalid requests of clients, newest first."""
        for part in reversed(self._parts):
            for operation in reversed(part.failed):
                start = _lookup_first((p.begins for p in reversed(self._parts)), operation)
                if start is not None and not start.causes:
                    yield start

    def exchange_starting_messages(self, kind: str) -> Iterator[Fact]:
        """Yield the messages of one kind that start an exchange between nodes, newest first. These
        are the sent messages that no traced event caused.
        """
        for part in reversed(self._parts):
            yield from reversed(part.openers.get(kind, ()))

    def suspicion_facts(self) -> Iterator[Fact]:
        """Yield the facts that report a member as unresponsive, suspect or dead, newest first."""
        for part in reversed(self._parts):
            yield from reversed(part.accusing)

    def facts_about(self, key: str) -> Iterator[Fact]:
        """Yield the facts of `facts_for_key` for a whole key, whose short label others can share."""
        for fact in self.facts_for_key(format_key(key.encode(errors="replace"))):
            if isinstance(fact.payload, _KEYED) and is_about_key(fact.payload, key):
                yield fact

    def facts_for_key(self, key: str) -> Iterator[Fact]:
        """Yield the events that concern one key, oldest first. They include operation results,
        conflicting values, read repairs and hints.
        """
        for part in self._parts:
            yield from part.keyed.get(key, ())

    def __len__(self) -> int:
        return sum(len(part.facts) for part in self._parts)

    def find_fact(self, fact_id: FactId) -> Fact | None:
        """Return the fact with the given ID, or None if it is not in the trace."""
        for part in reversed(self._parts):
            if (fact := part.by_id.get(fact_id)) is not None:
                return fact
        return None

    def causes(self, fact: Fact) -> list[Fact]:
        """Return the causes of a fact. For a received message, the causes include its send event."""
        parts = self._parts[::-1]
        related = [cause for name in fact.causes if (cause := self.find_fact(name)) is not None]
        match fact.payload:
            case MessageReceived(sender=sender, sender_epoch=epoch, number=number):
                sent = _lookup_first((p.sendings for p in parts), (sender, epoch, number))
            case OperationFinished(number=number):
                start = _lookup_first((p.begins for p in parts), (fact.node, fact.epoch, number))
                sent = None if related else start
            case _:
                sent = None
        if sent is not None and sent not in related:
            related.append(sent)
        return related

    def effects(self, fact: Fact) -> list[Fact]:
        """Return the effects of a fact, including a message's arrival and an operation's result."""
        parts = self._parts[::-1]
        name = fact.id
        related = [effect for part in self._parts for effect in part.effects.get(name, ())]
        match fact.payload:
            case MessageSent(number=number):
                other = _lookup_first((p.arrivals for p in parts), (fact.node, fact.epoch, number))
            case OperationStarted(number=number):
                other = _lookup_first((p.ends for p in parts), (fact.node, fact.epoch, number))
            case _:
                other = None
        if other is not None and other not in related:
            related.append(other)
        return related


def _lookup_first(tables: Iterator[dict[MessageId, Fact]], message_id: MessageId) -> Fact | None:
    for table in tables:
        if (fact := table.get(message_id)) is not None:
            return fact
    return None
