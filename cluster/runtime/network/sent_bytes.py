"""Encoding of outgoing frames, and counters of the bytes sent."""

from __future__ import annotations

from typing import Final, cast

from cluster.protocol.messages import (
    KINDS,
    ClientAnswer,
    Compound,
    Message,
    Packet,
    ReplicaRead,
    ReplicaValue,
    ReplicaWrite,
    ReplicaWritten,
)
from cluster.protocol.wire import COMPOUND_BYTES_MAX, encode_batch_frame, encode_frame

COMPOUNDED: Final = frozenset(
    {ReplicaWrite, ReplicaWritten, ReplicaRead, ReplicaValue, ClientAnswer}
)
"""The kinds of messages that a node sends in a `Compound`."""


class SentByteCounters:
    """Counters of the encoded bytes sent on one channel, by message type.

    Bytes are counted during encoding, so the totals don't depend on tracing, and they include
    packets that an injected fault drops later. Greetings and responses to clients are not counted.
    """

    def __init__(self) -> None:
        self._bytes: dict[type[Message | Compound], int] = {}

    def add(self, packet: Packet, size: int) -> None:
        kind = type(packet.body)
        self._bytes[kind] = self._bytes.get(kind, 0) + size

    def encode_and_count(self, packets: list[Packet | bytes]) -> bytes:
        """Encode a batch of packets as frames and count their bytes. Pre-encoded frames are not
        counted.

        Consecutive messages of the same type share one packet, which saves work at both ends.
        """
        frames: list[bytes] = []
        group: list[Packet] = []
        kind: type[Message | Compound] | None = None
        """Message type of the current group."""
        for item in packets:
            if type(item) is Packet:
                if type(item.body) is kind and not item.traced and not item.records:
                    group.append(item)
                    continue
                can_group = not (item.traced or item.records)
                kind = type(item.body) if can_group and type(item.body) in COMPOUNDED else None
                if group:
                    frames.append(self._encode_group(group))
                group = [item]
            else:
                if group:
                    frames.append(self._encode_group(group))
                frames.append(cast("bytes", item))
                group, kind = [], None
        if group:
            frames.append(self._encode_group(group))
        return b"".join(frames)

    def _encode_group(self, group: list[Packet]) -> bytes:
        framed = encode_frame(group[0]) if len(group) == 1 else encode_batch_frame(group)
        if len(framed) > COMPOUND_BYTES_MAX and len(group) > 1:
            framed = b"".join(map(encode_frame, group))
        kind = type(group[0].body)
        self._bytes[kind] = self._bytes.get(kind, 0) + len(framed)
        return framed

    def take_bytes_by_message_type(self) -> dict[str, int]:
        """Return the bytes sent by message type since the last call, and reset the counters."""
        counts, self._bytes = self._bytes, {}
        return {KINDS[kind]: size for kind, size in counts.items()}
