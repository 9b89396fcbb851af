"""Linearizable reads in the `majority` architecture."""

from __future__ import annotations

from collections import deque

from cluster.protocol.store.operations import Operation
from cluster.values.members import NodeId


class ReadIndex:
    """A queue of reads that wait until the master has confirmed that it is still the master. This
    makes the reads linearizable.

    Each read waits for a majority to acknowledge a heartbeat that was sent after the read arrived.
    That proves that no other node was master at that time (Ongaro 2014, 6.4, "ReadIndex").
    Heartbeats are numbered in *rounds*. A master that loses the acknowledgements of a majority must
    step down. Leases would avoid the round trip, but would depend on clocks.
    """

    def __init__(self) -> None:
        self._needed = 0
        """Number of other voters that form a majority with this node."""
        self._acknowledged: dict[NodeId, tuple[int, int]] = {}
        """The time and round of each other voter's latest heartbeat acknowledgement."""
        self._reads: deque[tuple[int, Operation]] = deque()

    def start_term(self, other_voters: frozenset[NodeId], quorum_size: int, now: int) -> None:
        """Reset the state for a new term, treating every voter as having just responded."""
        self._needed = quorum_size - 1
        self._acknowledged = dict.fromkeys(other_voters, (now, 0))

    def record_ack(self, voter: NodeId, heartbeat_round: int, now: int) -> None:
        _, last = self._acknowledged.get(voter, (0, 0))
        self._acknowledged[voter] = (now, max(last, heartbeat_round))

    def count_responding_voters(self, since_us: int) -> int:
        """Return the number of voters that acknowledged a heartbeat since `since_us`, including this
        node.
        """
        return 1 + sum(at >= since_us for at, _ in self._acknowledged.values())

    def majority_acked_heartbeat(self, latest_round: int) -> int:
        """Return the number of the latest heartbeat that a majority has acknowledged. `latest_round` is
        the number of the last heartbeat sent.
        """
        if not self._needed:
            return latest_round
        return sorted(last for _, last in self._acknowledged.values())[-self._needed]

    def queue_read(self, op: Operation, heartbeat_round: int) -> None:
        """Queue a read until a majority has acknowledged the heartbeat round `heartbeat_round`."""
        self._reads.append((heartbeat_round, op))

    def pop_confirmed_reads(self) -> list[Operation]:
        """Remove and return the queued reads that are ready to be served. A read is ready once a
        majority has acknowledged the heartbeat that it waits for.
        """
        rounds = sorted((last for _, last in self._acknowledged.values()), reverse=True)
        ready: list[Operation] = []
        while self._reads and (not self._needed or self._reads[0][0] <= rounds[self._needed - 1]):
            ready.append(self._reads.popleft()[1])
        return [op for op in ready if not op.answered]

    def take_pending_reads(self) -> list[Operation]:
        """Remove and return all pending reads, at the end of this node's term as master."""
        pending, self._reads = [op for _, op in self._reads if not op.answered], deque()
        return pending
