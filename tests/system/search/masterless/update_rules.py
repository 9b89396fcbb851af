"""A client that updates typed values after it has deleted them, and the rules for its updates.

Each key has one client, which waits for every response. No update is therefore concurrent with the
delete, so the old contents must not return.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from random import Random
from typing import TYPE_CHECKING

from cluster.config import MS
from cluster.protocol.effects import PutRecord, Response
from cluster.protocol.messages import DeleteRequest, UpdateRequest, WriteResponse
from cluster.protocol.records.crdt import CounterAdd, MapUpdate, SetAdd, Update
from cluster.protocol.records.typed_records import type_and_value
from cluster.protocol.records.versions import Record, has_value
from cluster.sim.invariants.base import context_covers
from cluster.values.replicas import Context
from tests.system.search.steps import Step

if TYPE_CHECKING:
    from tests.system.search.masterless.history import MasterlessHistory

KEY_PREFIX = b"typed"
PERIOD_US = 600 * MS
POLL_US = 40 * MS
POLLS_MAX = 25
UPDATES: tuple[tuple[Update, Update, object], ...] = (
    (CounterAdd(100), CounterAdd(1), 1),
    (SetAdd(("old",)), SetAdd(("new",)), ["new"]),
    (MapUpdate("old", CounterAdd(1)), MapUpdate("new", CounterAdd(1)), {"new": 1}),
)
"""The update before the delete, the one after it, and the value that the key must then have."""


class UpdateRules:
    def __init__(self, history: MasterlessHistory) -> None:
        self._history, self._world = history, history.world
        self._rng = self._world.random.stream("updates")
        self._awaited: dict[bytes, tuple[Context, object, int]] = {}
        """The context of each key's delete, the expected value, and the time of the next update."""
        self._world.on_effect[PutRecord].append(self._on_record)

    # --- the client ----------------------------------------------------------------------------

    def start(self, number: int = 0) -> None:
        if self._history.clients.stopped:
            return
        key, rng = KEY_PREFIX + b"%d" % number, Random(self._rng.getrandbits(32))
        first, second, expected = rng.choice(UPDATES)

        def delete(context: Context) -> None:
            then = partial(self._update_again, UpdateRequest(key, second), expected, rng, POLLS_MAX)
            send = partial(self._send, DeleteRequest(key, context), rng, then)
            self._world.after(rng.randrange(PERIOD_US), send)

        self._send(UpdateRequest(key, first), rng, delete)
        self._world.after(PERIOD_US, partial(self.start, number + 1))

    def _send(
        self, request: UpdateRequest | DeleteRequest, rng: Random, then: Callable[[Context], None]
    ) -> None:
        def on_response(response: Response | None) -> None:
            if isinstance(response, WriteResponse) and response.outcome == "ok":
                then(response.context)

        self._world.ask(rng.choice(self._history.faults.expected), request, on_response)

    def _update_again(
        self, request: UpdateRequest, expected: object, rng: Random, polls: int, deleted: Context
    ) -> None:
        """Send the update to a replica that has missed the delete, once it can reach the others."""
        key, partition = request.key, self._history.partition(request.key)
        hosts = self._world.hosts.values()
        stale = [host for host in hosts if has_value(host.disk.latest(partition, key))]
        ready = [host.name for host in stale if self._can_read_delete(host.name, key, deleted)]
        if stale and not ready and polls:
            retry = partial(self._update_again, request, expected, rng, polls - 1, deleted)
            self._world.after(POLL_US, retry)
        elif ready:
            self._awaited[key] = deleted, expected, self._world.now
            self._world.ask(rng.choice(ready), request, lambda _response: None)
        elif rng.random() < 0.3:
            self._send(request, rng, lambda _context: None)

    # --- the rules -----------------------------------------------------------------------------

    def _can_read_delete(self, name: str, key: bytes, deleted: Context) -> bool:
        """Return whether a node's quorum read must find the delete, unless it times out."""
        hosts, partition = self._world.hosts, self._history.partition(key)
        if not hosts[name].running:
            return False
        node = hosts[name].node
        owners = node.placement.ring.owners[partition]
        holders = [
            owner
            for owner in owners
            if hosts[owner].running
            and node.members.is_alive(owner)
            and self._history.transfers.is_complete(owner, partition)
            and context_covers(_readable(hosts[owner].disk.record(partition, key)), deleted)
        ]
        return name in owners and len(holders) >= self._history.options.write_quorum

    def _on_record(self, step: Step, write: PutRecord) -> None:
        if write.key not in self._awaited or not self._history.has_guarantees:
            return
        deleted, expected, sent_at = self._awaited[write.key]
        versions = write.record.versions
        if context_covers(deleted, versions.context) or not has_value(versions):
            return  # The node hasn't applied the update yet.
        del self._awaited[write.key]
        is_timely = self._world.now - sent_at < self._world.config.data.replica_timeout_us
        if is_timely and self._can_read_delete(step.name, write.key, deleted):
            _, value = type_and_value(versions)
            self._history.require(
                value == expected,
                "deleted-value-revived",
                f"{step.name} updates {write.key.decode()} to {value}, although a quorum read would "
                "have found its delete",
            )


def _readable(record: Record | None) -> Context:
    return {} if record is None else record.versions.context
