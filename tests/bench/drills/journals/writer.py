"""Writes continuously during a round, and compares the acknowledged values with the stored ones."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import closing, suppress
from itertools import count, cycle, islice, pairwise
from random import Random
from threading import Event, Thread
from time import monotonic, time_ns
from typing import Final, NamedTuple

from tests.bench.drills.journals.connection import Connection, Values
from tests.bench.drills.rig import RigError, in_parallel, until
from tests.bench.drills.system import DataStore

_PAUSE_S: Final = 0.15
"""Seconds between two writes to the cluster, except under load."""
_LOAD_PAUSE_S: Final = 0.005
_LOAD_BATCH: Final = 25
_LARGE_PADDING: Final = Random(1).randbytes(30_000).hex()
_PADDING: Final = _LARGE_PADDING[:2_000]
"""Padding that makes every write fill a network packet."""
_BACKLOG_WRITES: Final = 40


class Write(NamedTuple):
    """One acknowledged write."""

    journal: str
    number: int
    value: str
    acknowledged_at: float

    def is_in(self, values: Values) -> bool:
        return values.get(self.number) == self.value


class Replicas(NamedTuple):
    """The contents of all readable replicas."""

    writes: Sequence[Write]
    """The writes that were acknowledged before the replicas were read."""
    values: Mapping[str, Mapping[int, Values]]
    """The stored values, by journal and node."""

    def behind(self, before: float) -> dict[int, int]:
        """Count, for each node, the values that it lacks or stores wrongly although another replica
        has them. Only writes that were acknowledged before the given time count.
        """
        counts: dict[int, int] = {}
        for write in self.writes:
            replicas = self.values[write.journal]
            lacking = [node for node, values in replicas.items() if not write.is_in(values)]
            if write.acknowledged_at < before and len(lacking) < len(replicas):
                for node in lacking:
                    counts[node] = counts.get(node, 0) + 1
        return counts

    def destroyed(self) -> set[Write]:
        """Return the writes that are missing from every replica that was read."""
        destroyed = set()
        for write in self.writes:
            replicas = self.values[write.journal].values()
            if replicas and not any(map(write.is_in, replicas)):
                destroyed.add(write)
        return destroyed


class Writer:
    """One thread for each journal. A thread moves to the next of `entries` when a write fails."""

    def __init__(self, system: DataStore, entries: Sequence[int], *, is_heavy: bool) -> None:
        self.writes: list[Write] = []
        self._system, self._entries, self._is_heavy = system, entries, is_heavy
        self._is_at_full_rate = is_heavy
        self._label = str(time_ns() // 10**6)
        self._backlog = dict.fromkeys(system.journals, 0)
        self._padding = _PADDING
        self._last_error = ""
        self._stopped = Event()
        self._threads = [Thread(target=self._run, args=[j], daemon=True) for j in system.journals]

    def start(self) -> None:
        """Start writing, and verify that the values can be read from several replicas."""

        def is_replicated() -> bool:
            replicas = self.read_replicas()
            for journal, by_node in replicas.values.items():
                first = next((w for w in replicas.writes if w.journal == journal), None)
                if first is None or sum(map(first.is_in, by_node.values())) < 2:
                    raise RigError(f"journal {journal}: {self._last_error}")
            return True

        self._system.discard_journals()
        for thread in self._threads:
            thread.start()
        until(is_replicated, "the first writes", 40)

    def stop(self) -> None:
        self._stopped.set()
        for thread in self._threads:
            if thread.is_alive():
                thread.join()

    def write_backlog(self) -> None:
        """Write 2.4 MB to each journal at once, and keep the later writes so large that a throttled
        replica falls further behind.
        """
        self._padding = _LARGE_PADDING
        self._backlog = dict.fromkeys(self._backlog, _BACKLOG_WRITES)
        with suppress(RigError):
            until(lambda: max(self._backlog.values()) <= 0, "the backlog", 15)

    def longest_gap_s(self, since: float) -> float:
        """Return the longest time in which some journal had no write acknowledged."""
        writes, gaps = self.writes.copy(), []
        for journal in self._system.journals:
            times = [w.acknowledged_at for w in writes if w.journal == journal]
            times = [since, *(time for time in times if time > since), monotonic()]
            gaps += [later - earlier for earlier, later in pairwise(times)]
        return max(gaps)

    def read_replicas(self) -> Replicas:
        """Read every running node's replica of every journal."""

        def read(node: int) -> None:
            for journal, by_node in values.items():
                try:
                    with closing(self._connect(node, journal)) as connection:
                        if (stored := connection.read_replica()) is not None:
                            by_node[node] = stored
                except RigError as error:
                    self._last_error = str(error)

        writes = self.writes.copy()
        values: dict[str, dict[int, Values]] = {journal: {} for journal in self._system.journals}
        # At the full rate, the journals could grow faster than they are read.
        self._is_at_full_rate = False
        try:
            in_parallel(read, self._system.rig.running())
        finally:
            self._is_at_full_rate = self._is_heavy
        return Replicas(writes, values)

    def lost(self) -> set[Write]:
        """Return the acknowledged writes that an application can't read back."""
        writes = self.writes.copy()
        stored = in_parallel(self._read, self._system.journals)
        return {write for write in writes if not write.is_in(stored[write.journal])}

    def _read(self, journal: str) -> Values:
        for node in self._entries:
            if node in self._system.rig.running():
                try:
                    with closing(self._connect(node, journal)) as connection:
                        return connection.read()
                except RigError as error:
                    self._last_error = str(error)
        raise RigError(f"cannot read journal {journal}: {self._last_error}")

    def _connect(self, node: int, journal: str) -> Connection:
        return self._system.connect(node, journal, self._label)

    def _run(self, journal: str) -> None:
        numbers, batch = count(), _LOAD_BATCH if self._is_heavy else 1
        for node in cycle(self._entries):
            try:
                with closing(self._connect(node, journal)) as connection:
                    while not self._stopped.is_set():
                        self._write(connection, journal, list(islice(numbers, batch)))
            except RigError as error:
                self._last_error = str(error)
            if self._stopped.wait(0.5):
                return

    def _write(self, connection: Connection, journal: str, numbers: Sequence[int]) -> None:
        values = {number: f"{self._label}-{journal}-{number}" for number in numbers}
        connection.write(values, self._padding)
        now = monotonic()
        self.writes.extend([Write(journal, number, value, now) for number, value in values.items()])
        if self._backlog[journal] > 0:
            self._backlog[journal] -= 1
        else:
            pause_s = _LOAD_PAUSE_S if self._is_at_full_rate else _PAUSE_S
            self._stopped.wait(pause_s * len(self._threads))
