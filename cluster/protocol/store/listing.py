"""A node's part in listing keys: pages of its own records, and how far a list can rely on them.

The node keeps no state for a scan, sends no message and changes no record. It responds even while it
is out of service, because an operator then needs to know which keys it has.
"""

from __future__ import annotations

from collections import Counter
from typing import Final
from urllib.parse import quote_from_bytes

import msgspec
from msgspec.structs import replace

from cluster.protocol.effects import Records
from cluster.protocol.inputs import KeyCoverageQuery, KeyPageQuery
from cluster.protocol.membership.admission import Admission
from cluster.protocol.membership.identity import format_cluster_name
from cluster.protocol.membership.membership import Membership
from cluster.protocol.node_problems import might_have_lost_writes
from cluster.protocol.outbox import Outbox
from cluster.protocol.records.versions import Versions, has_value, scan_position, total_value_bytes
from cluster.protocol.store.placement import Placement
from cluster.protocol.store.policy import Policy
from cluster.protocol.store.transfer import Transfers
from cluster.values.key_pages import KeyCoverage, KeyCursor, KeyEntry, KeyPage
from cluster.values.members import LEFT
from cluster.values.rooms import PREFIX as ROOM_PREFIX

PAGE_BYTES: Final = 65_536
"""Size of the records after which a page ends. Records count even if they don't match the prefix."""
RECORD_OVERHEAD_BYTES: Final = 128
"""The size that a record counts for in addition to its key and values."""
SCAN_BYTES: Final = 8_192
"""Size of one read from storage, which limits the values that are in memory at a time."""
SCANS_MAX: Final = 32
"""Maximum number of reads from storage for one page."""
PARTITIONS_MAX: Final = 256
"""Maximum number of partitions that one page covers."""
_UNKNOWN_POSITION: Final = b""
"""Stands for corruption whose keys are unknown, so that no write repairs it."""

_encode = msgspec.msgpack.Encoder(order="deterministic").encode


class KeyLister:
    """Responds to the requests of a scan, and tracks the events that could make a scan miss a key."""

    def __init__(
        self,
        out: Outbox,
        members: Membership,
        placement: Placement,
        records: Records,
        transfers: Transfers,
        policy: Policy,
        admission: Admission,
    ) -> None:
        self._out = out
        self._members = members
        self._placement = placement
        self._records = records
        self._transfers = transfers
        self._policy = policy
        self._admission = admission
        self._handed_over: Counter[int] = Counter()
        self._reaped: Counter[int] = Counter()
        self.corrupt: set[tuple[int, bytes]] = set()
        """The partition and the scan position of each corrupt record that wasn't written again."""

    def on_record_changed(self, partition: int, key: bytes, *, is_dropped: bool) -> None:
        """Handle a record that was dropped, or that was written while `corrupt` isn't empty."""
        if self.corrupt:
            self.corrupt.discard((partition, scan_position(key)))
        if is_dropped:
            drops = self._reaped if self._placement.owns(partition) else self._handed_over
            drops[partition] += 1

    def damaged_partitions(self) -> frozenset[int]:
        """Return the partitions with a corrupt record that is not repaired yet."""
        return frozenset(partition for partition, _ in self.corrupt)

    def on_corruption_found(self, partition: int, positions: tuple[bytes, ...]) -> None:
        self.corrupt.update((partition, each) for each in positions or (_UNKNOWN_POSITION,))

    def respond(self, query: KeyPageQuery | KeyCoverageQuery) -> KeyPage | KeyCoverage:
        if isinstance(query, KeyPageQuery):
            return self._read_page(query)
        return self._describe_coverage()

    def _read_page(self, query: KeyPageQuery) -> KeyPage:
        partitions = self._placement.ring.partitions
        end = min(partitions, query.partition + PARTITIONS_MAX)
        partition, after = query.partition, query.after
        entries: list[KeyEntry] = []
        size = scans = 0
        while partition < end and size < PAGE_BYTES and scans < SCANS_MAX:
            rows = []
            if self._records.keys(partition):
                rows = self._records.scan(partition, after, SCAN_BYTES)
                scans += 1
            for key, record in rows:
                size += RECORD_OVERHEAD_BYTES + len(key) + total_value_bytes(record.versions)
                if _is_listed(key, query.prefix):
                    versions = self._policy.committed_versions(key, record.versions)
                    entries.append(_describe_record(partition, key, versions))
            if rows:
                after = rows[-1][0]
            else:
                partition, after = partition + 1, b""
        if partition >= partitions:
            return KeyPage(self._out.name, entries, None)
        return KeyPage(self._out.name, entries, KeyCursor(partition, quote_from_bytes(after)))

    def _describe_coverage(self) -> KeyCoverage:
        config, ring = self._out.config, self._placement.ring
        rule, voting = self._policy.rule(), self._policy.voting_state()
        return KeyCoverage(
            node=self._out.name,
            epoch=self._out.epoch,
            cluster=format_cluster_name(config.cluster, self._out.identity),
            architecture=config.architecture.kind,
            partitions=ring.partitions,
            replicas=self._placement.replicas_before_evictions(),
            write_quorum=config.data.write_quorum,
            members=self._members_with_keys(),
            obstacle=self._obstacle(),
            master=rule.master,
            term=rule.term,
            leads=rule.leads,
            voters=() if voting is None else voting.founders,
            complete=frozenset(self._transfers.source.complete),
            damaged=self.damaged_partitions(),
            lost=self._lost_partitions(),
            handed_over=dict(self._handed_over),
            reaped=dict(self._reaped),
            hostnames={
                name: member_record.http_hostname
                for name, member_record in self._members.records.items()
                if member_record.http_hostname
            },
            drained=frozenset(
                name
                for name, member_record in self._members.records.items()
                if member_record.might_store_keys and not member_record.might_have_unique_writes
            ),
        )

    def _lost_partitions(self) -> frozenset[int]:
        transfers, write_quorum = self._transfers, self._out.config.data.write_quorum
        lost = {loss.partition for loss in transfers.losses.records if loss.is_open}
        new_disks = self._members.replaced.member_names()
        if might_have_lost_writes(new_disks, (self._out.name,), write_quorum):
            lost |= transfers.unproven
        return frozenset(lost)

    def _members_with_keys(self) -> dict[str, str]:
        """Return the members that might store keys. Another program might have the address of a
        member that has left, so clients must not send their tokens there.
        """
        return {
            name: "" if member_record.state is LEFT else member_record.http_address
            for name, member_record in self._members.records.items()
            if member_record.might_store_keys
        }

    def _obstacle(self) -> str:
        if self._members.is_joining or self._admission.is_out_of_service:
            return "it has not joined its cluster yet"
        if self._members.options.state != "serving":
            return f"it is out of service, because {self._members.options.error()}"
        return self._policy.listing_obstacle()


def _is_listed(key: bytes, prefix: bytes) -> bool:
    """Return whether a key matches. The records of rooms match only a prefix that asks for them."""
    if key.startswith(ROOM_PREFIX) and not prefix.startswith(ROOM_PREFIX):
        return False
    return key.startswith(prefix)


def _describe_record(partition: int, key: bytes, versions: Versions) -> KeyEntry:
    siblings = tuple(replace(s, value=b"") if s.value else s for s in versions.siblings)
    encoded = _encode(replace(versions, siblings=siblings))
    return KeyEntry(quote_from_bytes(key), partition, not has_value(versions), encoded)
