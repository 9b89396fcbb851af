"""Checks of what the voters' disks would recover if all nodes lost power now."""

from __future__ import annotations

from collections import Counter, defaultdict
from functools import lru_cache, partial
from itertools import combinations
from typing import TYPE_CHECKING

from cluster.node.masters.election import _STATE_KEY, _DurableVoteState
from cluster.node.masters.replication import NO_WRITE, WriteStamp, write_stamp_of
from cluster.node.masters.version_receipts import with_original_version
from cluster.protocol.effects import DiskWrite, PutMeta, PutRecord
from cluster.protocol.inputs import Booted, Persisted
from cluster.protocol.records.versions import Versions, has_value
from cluster.sim.disk import Disk, position
from cluster.sim.hosts import Host
from cluster.util.undecodable import decode_or_none
from tests.system.search.key_history import ListCheck
from tests.system.search.steps import Step

if TYPE_CHECKING:
    from tests.system.search.majority.history import MajorityHistory


@lru_cache(maxsize=256)
def decode_vote_state(blob: bytes | None) -> _DurableVoteState:
    return decode_or_none(blob, _DurableVoteState) or _DurableVoteState()


def durable_vote_state(disk: Disk) -> _DurableVoteState:
    return decode_vote_state(disk.durable.metas.get(_STATE_KEY))


def vote_states_in(writes: tuple[DiskWrite, ...]) -> list[_DurableVoteState]:
    return [
        decode_vote_state(w.blob) for w in writes if type(w) is PutMeta and w.name == _STATE_KEY
    ]


def original_stamp(versions: Versions) -> WriteStamp:
    """Return the stamp that identifies a record's write, even if a recovery has written it again."""
    return write_stamp_of(with_original_version(versions))


def format_stamp(stamp: WriteStamp) -> str:
    return "no write" if stamp == NO_WRITE else f"write {stamp.seq} of term {stamp.term}"


class DiskChecks:
    """Checks after every commit that each majority recovers every write that is decided.

    A write is decided once a master has revealed it to a client. It is also decided once a majority
    stores it with one stamp, because a recovery from those disks would serve it at once.
    """

    def __init__(self, history: MajorityHistory) -> None:
        self._history, self._world = history, history.world
        self._keys = history.clients.keys
        self.revealed: dict[bytes, WriteStamp] = defaultdict(lambda: NO_WRITE)
        """The latest write of each key that a response has revealed."""
        self._chosen: dict[bytes, WriteStamp] = defaultdict(lambda: NO_WRITE)
        """The latest write of each key that a majority has stored with one stamp."""
        self._stored: dict[tuple[str, bytes], set[WriteStamp]] = defaultdict(set)
        """The stamps that each node has ever had on disk for a key."""
        self._is_value: dict[bytes, dict[WriteStamp, bool]] = defaultdict(lambda: {NO_WRITE: False})
        """For each write of a key that any disk has stored, whether it isn't a delete."""
        self._in_use: set[Disk] = set()
        """The disks whose vote state is their own, and not that of a backup."""
        self._first_intact_at: dict[str, int] = {}
        self._has_changed = False
        self._world.on_durable.append(self._on_durable)
        self._world.on_input[Persisted].append(self._on_commit)
        self._world.on_input[Booted].append(self._on_commit)

    def has_stored(self, name: str, key: bytes, stamp: WriteStamp) -> bool:
        """Return whether a node has ever had this write or a later one on disk."""
        return max(self._stored[name, key], default=NO_WRITE) >= stamp

    def has_been_intact(self, name: str) -> bool:
        return name in self._first_intact_at

    def was_intact_at(self, name: str, at: int) -> bool:
        return self.has_been_intact(name) and self._first_intact_at[name] <= at

    def count_holders(self, key: bytes, stamp: WriteStamp) -> int:
        """Count the voters that have ever had exactly this stamp on disk."""
        return sum(stamp in self._stored[name, key] for name in self._history.voters)

    def _on_durable(self, host: Host, writes: tuple[DiskWrite, ...]) -> None:
        self._has_changed = True
        for write in writes:
            if type(write) is PutRecord:
                versions = write.record.versions
                self._stored[host.name, write.key].add(write_stamp_of(versions))
                self._is_value[write.key][original_stamp(versions)] = has_value(versions)
        for state in vote_states_in(writes):
            self._in_use.add(host.disk)
            if state.intact:
                self._first_intact_at.setdefault(host.name, self._world.now)

    def _on_commit(self, _step: Step, _event: Persisted | Booted) -> None:
        if self._has_changed:
            self._has_changed = False
            for key in self._keys:
                self._check_key(key)

    def reveal(self, key: bytes, write: WriteStamp) -> None:
        """Record that a response has revealed a write."""
        if write > self.revealed[key]:
            self.revealed[key] = write
            self._check_key(key)

    def _check_key(self, key: bytes) -> None:
        copies = self._counted_copies(key)
        stamps = {name: write_stamp_of(versions) for name, versions in copies.items()}
        holders = Counter(stamps.values())
        for name, stamp in stamps.items():
            if holders[stamp] >= self._history.needed:
                self._chosen[key] = max(self._chosen[key], original_stamp(copies[name]))
        if len(holders) == 1 and original_stamp(copies[name]) >= self._decided(key):
            return  # The disks agree, which is the common case.
        for majority in combinations(copies, self._history.needed):
            recovered = original_stamp(copies[max(majority, key=stamps.__getitem__)])
            if recovered < self._decided(key):
                is_revealed = recovered < self.revealed[key]
                self._history.require(
                    False,
                    "revealed-write-lost" if is_revealed else "chosen-write-lost",
                    f"{' and '.join(majority)} would recover {format_stamp(recovered)} for "
                    f"{key.decode()}, although {format_stamp(self._decided(key))} is decided",
                )

    def _decided(self, key: bytes) -> WriteStamp:
        return max(self.revealed[key], self._chosen[key])

    def _counted_copies(self, key: bytes) -> dict[str, Versions]:
        """Return the durable record of each voter whose disk would count in a recovery of this key."""
        partition, copies = self._history.partition(key), {}
        for name in self._history.voters:
            disk = self._world.hosts[name].disk
            state = durable_vote_state(disk)
            is_intact = disk in self._in_use and state.intact and not state.is_damaged
            is_readable = (partition, position(key)) not in state.unreadable
            if is_intact and is_readable and not disk.is_corrupt(partition, key):
                copies[name] = disk.committed(partition, key)
        return copies

    # --- lists ---------------------------------------------------------------------------------

    def begin_list(self) -> ListCheck:
        return partial(self._check_list, {key: self.revealed[key] for key in self._keys})

    def _check_list(self, revealed_before: dict[bytes, WriteStamp], listed: list[bytes]) -> None:
        """Check a complete list as a read of each key, which reveals the earliest write that fits."""
        for key, earliest in revealed_before.items():
            writes = [
                write
                for write, is_value in self._is_value[key].items()
                if write >= earliest and is_value == (key in listed)
            ]
            self._history.require(
                writes,
                "wrong-list",
                f"a complete list {'has' if key in listed else 'lacks'} {key.decode()}, which "
                f"contradicts {format_stamp(earliest)} and every later write",
            )
            self.reveal(key, min(writes, default=NO_WRITE))
