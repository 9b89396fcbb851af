"""`Fact`, which wraps the event of a node or of an observer, and its decoding."""

from __future__ import annotations

from functools import cache
from typing import Final, Literal, NamedTuple

import msgspec
from msgspec import Struct

from cluster.facts.node import (
    CopiesDropped,
    CopyStored,
    DrainEnded,
    DrainProgressed,
    FactsLost,
    FaultHealed,
    FaultInjected,
    HealthChanged,
    HintsDelivered,
    HintsExpired,
    HintsHandedOver,
    HintStored,
    MasterChosen,
    MemberChanged,
    MemberFlapped,
    MessageDropped,
    MessageReceived,
    MessageSent,
    MessagesMissed,
    MetricsReported,
    NameFenced,
    NameLost,
    NameRegistered,
    NameWon,
    NodeStarted,
    NodeStopped,
    OperationFinished,
    OperationStarted,
    PartitionFilled,
    PersistFailed,
    PipelineLost,
    PipelineMeasured,
    PipelineOverflowed,
    PipelineStarted,
    PipelineStopped,
    ProbeMissed,
    ReadRepaired,
    ReapingWaited,
    RecordCorrupted,
    RingChanged,
    RoomCheckpointed,
    RoomExited,
    RoomMoveBegan,
    RoomMoved,
    RoomMoveFailed,
    RoomStarted,
    SiblingsKept,
    SnapshotTaken,
    StallNoticed,
    SupervisorEscalated,
    SuspicionConfirmed,
    SuspicionRaised,
    SuspicionRefuted,
    TermBegan,
    TermEnded,
    TermRefused,
    TombstonesReaped,
    TopicDelivered,
    TopicPublished,
    TransferCancelled,
    TransferFinished,
    TransferProgressed,
    TransferResumed,
    TransfersQueued,
    TransferStalled,
    TransferStarted,
    TransferWaited,
    TreeCompared,
    TreeRebuilt,
    WritesDiscarded,
)
from cluster.facts.observer import (
    CertificatesObserved,
    ChecksSkipped,
    ClockCompared,
    CopyObserved,
    DisksAudited,
    EvidenceObserved,
    FailuresObserved,
    GroupsObserved,
    HttpConnectionLost,
    HttpConnectionProbed,
    KeyFollowed,
    MessagesCounted,
    MessagesObserved,
    NamesObserved,
    ProcessObserved,
    RecoveryObserved,
    RingsObserved,
    RoomCounted,
    ServiceObserved,
    TrafficObserved,
    WatchSampled,
    WorkloadCounted,
    WritesAudited,
    WritesCounted,
)
from cluster.values.members import NodeId

Basis = Literal["reported", "inferred", "polled"]


class FactId(NamedTuple):
    """The globally unique identifier of an event that a node reports."""

    node: NodeId
    """The node that reported the event."""
    epoch: int
    """The number that identifies the boot of the node's process."""
    seq: int
    """The sequence number of the event in that boot, starting at 1."""


class KindUnknown(Struct, frozen=True, array_like=True, tag="kind.unknown"):
    """A placeholder for an event that this release can't decode.

    Only the decoder creates placeholders. A placeholder keeps the original sequence number, so that
    no event appears to be missing.
    """

    kind: str
    """Tag of the original fact, or an empty string if it had none."""


Payload = (
    NodeStarted
    | NodeStopped
    | SnapshotTaken
    | MetricsReported
    | StallNoticed
    | FactsLost
    | PersistFailed
    | MessageSent
    | MessageReceived
    | MessageDropped
    | ProbeMissed
    | SuspicionRaised
    | SuspicionConfirmed
    | SuspicionRefuted
    | MemberChanged
    | HealthChanged
    | MemberFlapped
    | RingChanged
    | DrainProgressed
    | DrainEnded
    | HintsHandedOver
    | TransfersQueued
    | TransferStarted
    | TransferProgressed
    | TransferStalled
    | TransferCancelled
    | TransferResumed
    | TransferWaited
    | TransferFinished
    | PartitionFilled
    | OperationStarted
    | OperationFinished
    | CopyStored
    | SiblingsKept
    | HintStored
    | HintsDelivered
    | HintsExpired
    | ReadRepaired
    | TombstonesReaped
    | ReapingWaited
    | MessagesMissed
    | TopicPublished
    | TopicDelivered
    | TreeCompared
    | TreeRebuilt
    | RecordCorrupted
    | CopiesDropped
    | MasterChosen
    | TermBegan
    | TermEnded
    | WritesDiscarded
    | TermRefused
    | NameRegistered
    | NameWon
    | NameLost
    | NameFenced
    | RoomStarted
    | RoomExited
    | RoomCheckpointed
    | RoomMoveBegan
    | RoomMoved
    | RoomMoveFailed
    | SupervisorEscalated
    | PipelineStarted
    | PipelineStopped
    | PipelineMeasured
    | PipelineOverflowed
    | PipelineLost
    | FaultInjected
    | FaultHealed
    | ProcessObserved
    | KeyFollowed
    | CopyObserved
    | DisksAudited
    | HttpConnectionLost
    | HttpConnectionProbed
    | ClockCompared
    | WorkloadCounted
    | WritesCounted
    | WritesAudited
    | RoomCounted
    | WatchSampled
    | ServiceObserved
    | GroupsObserved
    | RingsObserved
    | TrafficObserved
    | NamesObserved
    | RecoveryObserved
    | ChecksSkipped
    | EvidenceObserved
    | CertificatesObserved
    | FailuresObserved
    | MessagesObserved
    | MessagesCounted
    | KindUnknown
)


class Fact(Struct, frozen=True, array_like=True, gc=False):
    """An event with its origin, time and causes.

    (node, epoch, seq) identifies the fact. `seq` starts at 1 on each boot.
    """

    node: NodeId
    """The node that reported the event."""
    epoch: int
    """The number that identifies the boot of the node's process."""
    seq: int
    """The sequence number of the event in that boot, starting at 1."""
    at: int
    """The time of the event on the node's clock, in microseconds since 1970."""
    hlc: int
    """Hybrid logical clock (Kulkarni et al. 2014) as one integer: `max(now, last + 1, received +
    1)`.
    """
    payload: Payload
    """The event itself. Its class is the kind of event."""
    causes: tuple[FactId, ...] = ()
    """The IDs of the events that caused this event."""
    basis: Basis = "reported"
    """The source of the event: "reported" by a node, "polled" from its state, or "inferred"."""

    @property
    def id(self) -> FactId:
        """The unique ID of this event. A later event that it caused lists the ID in `causes`."""
        # This is a faster equivalent of `FactId(...)`. It runs twice for each traced message.
        return tuple.__new__(FactId, (self.node, self.epoch, self.seq))  # pyrefly: ignore[bad-specialization]


# --- decoding ------------------------------------------------------------------------------------


# A fact with an unknown kind or incompatible fields is decoded as `KindUnknown`. Data that isn't a
# fact at all raises an error.
KIND_MAX: Final = 40
"""Maximum number of characters that are kept from the tag of an unknown fact."""
_array_decoder = msgspec.msgpack.Decoder(list[msgspec.Raw])
_string_decoder = msgspec.msgpack.Decoder(str)


class _Envelope(Struct, frozen=True, array_like=True):
    """An event whose header has been decoded, but whose payload is still raw bytes."""

    node: NodeId
    epoch: int
    seq: int
    at: int
    hlc: int
    payload: msgspec.Raw
    causes: tuple[FactId, ...] = ()
    basis: Basis = "reported"


_envelope_decoder = msgspec.msgpack.Decoder(_Envelope)
_envelope_list_decoder = msgspec.msgpack.Decoder(list[_Envelope])


# These decoders are created on first use, because building them would add 10 ms to startup.


@cache
def _get_fact_list_decoder() -> msgspec.msgpack.Decoder[list[Fact]]:
    return msgspec.msgpack.Decoder(list[Fact])


@cache
def _get_fact_decoder() -> msgspec.msgpack.Decoder[Fact]:
    return msgspec.msgpack.Decoder(Fact)


@cache
def _get_payload_decoder() -> msgspec.msgpack.Decoder[Payload]:
    return msgspec.msgpack.Decoder(Payload)


def _decode_envelope(envelope: _Envelope) -> Fact:
    return Fact(**msgspec.structs.asdict(envelope) | {"payload": decode_payload(envelope.payload)})


def decode_facts(data: bytes) -> list[Fact]:
    """Decode a list of node events (`Fact` objects). Raise `msgspec.MsgspecError` if the data isn't
    such a list.
    """
    try:
        return _get_fact_list_decoder().decode(data)
    except msgspec.ValidationError:
        return [_decode_envelope(envelope) for envelope in _envelope_list_decoder.decode(data)]


def decode_fact(data: bytes) -> Fact:
    """Decode one node event (a `Fact`). Raise `msgspec.MsgspecError` if the data isn't an event."""
    try:
        return _get_fact_decoder().decode(data)
    except msgspec.ValidationError:
        return _decode_envelope(_envelope_decoder.decode(data))


def decode_payload(raw: msgspec.Raw) -> Payload:
    """Decode the payload of a node event. Return a `KindUnknown` placeholder if this release can't
    decode the payload.
    """
    try:
        return _get_payload_decoder().decode(raw)
    except msgspec.ValidationError:
        return KindUnknown(_read_payload_tag(raw))


def _read_payload_tag(raw: msgspec.Raw) -> str:
    """Return the tag of an encoded payload, or an empty string if it has no printable tag."""
    try:
        parts = _array_decoder.decode(raw)
        kind = _string_decoder.decode(parts[0]) if parts else ""
    except msgspec.ValidationError:
        return ""
    return kind[:KIND_MAX] if kind.isprintable() else ""
