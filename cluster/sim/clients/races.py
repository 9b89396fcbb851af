"""Simulated clients that compete for one key with conditional writes.

Random operations rarely make two clients write one key through a master that has just lost its
majority. A race does so in every round. It reads the key, waits so that a fault can begin, and then
sends two writes with the version that it has read. The read of the next round precedes any other
write, so it shows whether a failed condition had a cause.
"""

from __future__ import annotations

from functools import partial
from random import Random
from typing import Final

from cluster.config import MS
from cluster.protocol.inputs import Request
from cluster.protocol.messages import DeleteRequest, GetRequest, Precondition, PutRequest
from cluster.sim.clients.keys import KeyClients, KeyOperation
from cluster.sim.simulator import RandomStreams

RACES: Final = 3
"""Number of keys for which clients compete."""
RIVALS: Final = 2
"""Number of clients in one race."""
PAUSE_MAX_US: Final = 600 * MS
"""Maximum time between a read and the writes that depend on it."""
HEAD_STARTS_US: Final = (MS, 20 * MS)
"""The choices for the maximum time between the writes of one round."""
SAME_NODE_SHARE: Final = 0.75
"""Fraction of the writes that go to the node that was chosen for their round."""
DELETE_SHARE: Final = 0.2


def start_races(clients: KeyClients, streams: RandomStreams, first_client_id: int) -> None:
    """Start the races. Their operations become part of the history of `clients`."""
    for number in range(RACES):
        first = first_client_id + number * RIVALS
        rng = streams.stream(f"race/{number}")
        _Race(clients, f"seat{number}", range(first, first + RIVALS), rng).start_round()


class _Race:
    """The rounds of conditional writes on one key."""

    def __init__(self, clients: KeyClients, key: str, rivals: range, rng: Random) -> None:
        self._clients = clients
        self._key = key
        self._rivals = rivals
        self._rng = rng
        self._open_writes = 0

    def start_round(self) -> None:
        clients = self._clients
        if clients.stopped:
            return
        read = clients.history.begin_operation(self._rivals[0], "read", self._key, clients.now)
        clients.send_with_retries(read, GetRequest(self._key.encode()), self._rng, self._on_read)

    def _on_read(self, read: KeyOperation) -> None:
        clients, rng = self._clients, self._rng
        pause_us = rng.randrange(PAUSE_MAX_US)
        if read.outcome != "ok":
            clients.nodes.after(pause_us, self.start_round)
            return
        shared_node, head_start_us = clients.choose_node(rng), rng.choice(HEAD_STARTS_US)
        self._open_writes = len(self._rivals)
        for rival in self._rivals:
            node = shared_node if rng.random() < SAME_NODE_SHARE else clients.choose_node(rng)
            delay_us = pause_us + rng.randrange(head_start_us)
            clients.nodes.after(delay_us, partial(self._write, rival, node, read))

    def _write(self, rival: int, node: str, read: KeyOperation) -> None:
        """Send a write or a delete that requires the key to be as `read` has found it."""
        clients = self._clients
        if clients.stopped:
            return
        assert read.read is not None
        context = read.read.context if read.read_values else {}
        deletes = bool(read.read_values) and self._rng.random() < DELETE_SHARE
        kind = "delete" if deletes else "write"
        op = clients.history.begin_operation(rival, kind, self._key, clients.now)
        op.expected_values = read.read_values
        key = self._key.encode()
        condition = Precondition(one_of=(context,)) if context else Precondition(absent=True)
        request: Request = PutRequest(key, op.value.encode(), condition=condition)
        if deletes:
            request = DeleteRequest(key, condition=condition)
        clients.send_request(node, op, request, self._on_write_finished)

    def _on_write_finished(self, op: KeyOperation) -> None:
        if not op.ended:
            self._clients.give_up(op)
        self._open_writes -= 1
        if not self._open_writes:
            self.start_round()
