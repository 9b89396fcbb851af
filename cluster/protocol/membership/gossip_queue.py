"""The queue of membership updates that a node piggybacks on its outgoing packets."""

from __future__ import annotations

from math import ceil, log10
from typing import Final

from cluster.values.members import MemberRecord, NodeId

RECORD_BYTES_MIN: Final = 64
"""Minimum size of a membership update, in bytes. A packet with less free space is full."""
SKIPPED_RECORDS_MAX: Final = 8
"""Number of consecutive membership updates that may fail to fit before a packet is considered full.
"""


def max_encoded_size(record: MemberRecord) -> int:
    """Return an upper bound for the encoded size of a membership record, in bytes."""
    text_length = (
        len(record.name) + len(record.gossip) + len(record.http_address) + len(record.accuser)
    )
    return 4 * text_length // 3 + len(record.http_hostname) + 53


class GossipQueue:
    """A queue of membership updates to piggyback on outgoing packets, like memberlist's
    transmit-limited queue.

    The updates that were sent least often go first. Each update is sent `retransmit_mult` times the
    logarithm of the cluster size. A newer update about a member replaces the older one.
    """

    def __init__(self, retransmit_mult: int) -> None:
        self._retransmit_mult = retransmit_mult
        self._send_counts: dict[NodeId, int] = {}
        """Number of times that each member's update was sent, which is its index in
        `_by_send_count`.
        """
        self._by_send_count: list[dict[NodeId, MemberRecord]] = [{}]

    def __len__(self) -> int:
        return len(self._send_counts)

    def add(self, record: MemberRecord) -> None:
        """Queue a membership update for gossip, replacing any queued update about the same member."""
        self.discard(record.name)
        self._send_counts[record.name] = 0
        self._by_send_count[0][record.name] = record

    def discard(self, name: NodeId) -> None:
        """Remove the queued update about a member, if there is one."""
        send_count = self._send_counts.pop(name, None)
        if send_count is not None:
            del self._by_send_count[send_count][name]

    def take_updates(self, free_bytes: int, cluster_size: int) -> tuple[MemberRecord, ...]:
        """Return queued membership updates that fit in `free_bytes` bytes, and count them as sent.
        `cluster_size` is the cluster size.
        """
        if not self._send_counts:
            return ()
        records = self._select_updates(free_bytes)
        limit = self._retransmit_mult * ceil(log10(cluster_size + 1))
        for record in records:
            name = record.name
            send_count = self._send_counts.pop(name)
            del self._by_send_count[send_count][name]
            if send_count + 1 < limit:
                while len(self._by_send_count) <= send_count + 1:
                    self._by_send_count.append({})
                self._send_counts[name] = send_count + 1
                self._by_send_count[send_count + 1][name] = record
        return tuple(records)

    def _select_updates(self, free_bytes: int) -> list[MemberRecord]:
        records: list[MemberRecord] = []
        skipped = 0
        for bucket in self._by_send_count:
            for record in bucket.values():
                if free_bytes < RECORD_BYTES_MIN or skipped >= SKIPPED_RECORDS_MAX:
                    return records
                size = max_encoded_size(record)
                if size > free_bytes:
                    skipped += 1
                    continue
                skipped = 0
                free_bytes -= size
                records.append(record)
        return records
