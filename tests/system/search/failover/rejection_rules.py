"""The rule that a definite error means that nothing happened, which holds in every architecture."""

from __future__ import annotations

from collections import defaultdict

from cluster.protocol.effects import DiskWrite, PutRecord
from cluster.protocol.messages import DeleteRequest
from cluster.sim.hosts import Host
from tests.system.search.failover.clients import NumberedClients, writes_in
from tests.system.search.history import History


class RejectionRules:
    """Notes the writes that reach any disk, and compares them with the clients' errors."""

    def __init__(self, history: History, clients: NumberedClients) -> None:
        self._history, self._clients = history, clients
        self._stored: dict[bytes, set[int]] = defaultdict(set)
        """The write numbers of each key that any disk has stored."""
        self._deleted_keys: set[bytes] = set()
        history.world.on_durable.append(self._on_durable)

    def _on_durable(self, _host: Host, writes: tuple[DiskWrite, ...]) -> None:
        for write in writes:
            if type(write) is PutRecord and write.key in self._clients.writes:
                versions = write.record.versions
                self._stored[write.key].update(writes_in(versions))
                if any(sibling.value is None for sibling in versions.siblings):
                    self._deleted_keys.add(write.key)

    def check(self) -> None:
        for key, writes in self._clients.writes.items():
            possible = [write for write in writes if not write.is_rejected]
            rejected = self._stored[key] - {write.number for write in possible}
            may_be_deleted = any(type(write.request) is DeleteRequest for write in possible)
            is_wrongly_deleted = key in self._deleted_keys and not may_be_deleted
            self._history.require(
                not rejected and not is_wrongly_deleted,
                "rejected-write-stored",
                f"a disk has stored write {sorted(rejected) or 'DELETE'} of {key.decode()}, "
                "although each attempt failed with a definite error",
            )
