"""The facts of the last few seconds with their causes, from which stories are built.

The rest of a view is state, whereas the trace holds events: both ends of messages, operations, probes and suspicions.
The history can hold a view for each second of 15 minutes, so full chunks are packed (about 14 bytes per fact) and
shared between views. `CHUNKS_MAX` bounds the size.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec import Struct

from cluster.facts.envelope import Fact
from cluster.facts.node import (
    CopyStored,
    FaultHealed,
    FaultInjected,
    HintsDelivered,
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
    SuspicionRefuted,
)
from cluster.facts.pack import pack_facts, unpack_facts

# Every message kind belongs to exactly one family. A kind that only a newer node knows counts as "other".

FAMILIES: Final[tuple[tuple[str, frozenset[str]], ...]] = (
    (
        "members",
        frozenset({"ping", "ack", "pingreq", "nack", "gossip", "pushpull", "hello"}),
    ),
    ("writes", frozenset({"replicawrite", "replicawritten", "accept", "accepted"})),
    ("reads", frozenset({"replicaread", "replicavalue"})),
    ("forward", frozenset({"forward", "forwarded", "relay", "relayed"})),
    (
        "repair",
        frozenset(
            {
                *("fetch", "fetchpage", "treeroots", "treeleaves", "leafkeys", "leafrecords"),
                *("leafpush", "drainask", "drainanswer", "reapask", "reapanswer", "reapcommit"),
                *("survey", "surveypage"),
            }
        ),
    ),
    (
        "other",
        frozenset(
            {
                *("spread", "spreaddigest", "deliver", "subscribersask", "subscriberstold"),
                *("roomask", "roomanswer", "roomgive", "roomtaken", "roombring", "roomgone"),
                *("roomrollask", "roomroll", "roomwatch", "flowtell", "flowask", "flowitems"),
                *("herald", "heed", "solicit", "vote", "clientcall", "clientanswer"),
            }
        ),
    ),
)
"""The label of each family, and its message kinds (class names in lower case). "other" covers rooms, topics,
pipelines and elections."""
_FAMILY_INDEX: Final = {kind: index for index, (_, kinds) in enumerate(FAMILIES) for kind in kinds}
OTHER: Final = len(FAMILIES) - 1


def message_counts_by_family(counts_by_kind: dict[str, int]) -> tuple[int, ...]:
    """Return the total message count of each family of messages, or an empty tuple if nothing was
    counted.
    """
    if not counts_by_kind:
        return ()
    sums = [0] * len(FAMILIES)
    for kind, count in counts_by_kind.items():
        sums[_FAMILY_INDEX.get(kind, OTHER)] += count
    return tuple(sums)


TRACED: Final = frozenset(
    {
        MessageSent,
        MessageReceived,
        OperationStarted,
        OperationFinished,
        CopyStored,
        SiblingsKept,
        HintStored,
        HintsDelivered,
        ReadRepaired,
        ProbeMissed,
        SuspicionRaised,
        SuspicionConfirmed,
        SuspicionRefuted,
        MemberChanged,
        FaultInjected,
        FaultHealed,
    }
)
"""The kinds of facts that the trace keeps."""
CHUNK: Final = 256
"""Number of facts per chunk. Larger chunks compress better, but leave more facts unpacked. Keeping
all chunks unpacked would save 0.2 ms of a 4 ms frame, and would cost memory in every retained view.
"""
CHUNKS_MAX: Final = 20
"""Maximum number of chunks. They hold about 5,000 facts, which is eight seconds of five nodes at
the maximum trace rate. Each further chunk costs 4 kB in every retained view.
"""
_RECENT: Final[dict[bytes, list[Fact]]] = {}
"""The facts of the last `CHUNKS_MAX` packed chunks, because a live dashboard soon reads them again."""


class TraceChunk(Struct, frozen=True):
    """A compressed batch of facts, in the order in which they were processed."""

    blob: bytes

    def facts(self) -> list[Fact]:
        """Return the facts, unpacking them unless the chunk was packed recently."""
        return list(_RECENT.get(self.blob, ())) or unpack_facts(self.blob).facts


class Trace(Struct, frozen=True):
    """The traced facts, oldest first."""

    chunks: tuple[TraceChunk, ...] = ()
    tail: tuple[Fact, ...] = ()
    """The newest facts, which don't fill a chunk yet."""


def _pack_chunk(facts: list[Fact]) -> TraceChunk:
    blob = pack_facts(facts, [0] * len(facts))
    _RECENT[blob] = facts
    if len(_RECENT) > CHUNKS_MAX:
        _RECENT.pop(next(iter(_RECENT)), None)
    return TraceChunk(blob)


def extend_trace(trace: Trace, facts: Sequence[Fact]) -> Trace:
    """Return the trace with new facts appended, dropping the oldest chunks if there are too many."""
    tail = (*trace.tail, *facts)
    if len(tail) < CHUNK:
        return Trace(trace.chunks, tail)
    chunks = list(trace.chunks)
    while len(tail) >= CHUNK:
        full, tail = tail[:CHUNK], tail[CHUNK:]
        chunks.append(_pack_chunk(list(full)))
    return Trace(tuple(chunks[-CHUNKS_MAX:]), tail)
