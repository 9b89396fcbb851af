"""Polls real nodes for what they store under the followed key.

Each node is asked for its own record (`here=1`), which involves no other node and repairs nothing.
Nothing is polled until a key is followed, so an inspected cluster reveals only the keys that the user
asks for. The demo follows its own key without being asked, so it reports only its own values.
On nodes that this process has started, the keys that the user has written are audited too.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Mapping
from contextlib import aclosing
from itertools import islice
from typing import Final

import msgspec

from cluster.client.demo_key.writer import without_user_values
from cluster.client.demo_key.written_keys import AUDIT_PERIOD_US, WrittenKeys, audit_report
from cluster.config import SECOND
from cluster.facts.node import FaultInjected
from cluster.facts.observer import CopyObserved, DisksAudited, KeyFollowed
from cluster.observe.view.followed_key import lacks_write
from cluster.runtime import clock
from cluster.runtime.http_api.http_client import HttpApiClient, HttpApiError, key_url_path
from cluster.runtime.tasks import cancel_and_wait
from cluster.util.undecodable import UNDECODABLE
from cluster.values.members import Address, NodeId
from cluster.values.replicas import ReplicaJson

LOCAL_INTERVAL_S: Final = 0.25
"""Seconds between two queries to a node that this process has started."""
INSPECTED_INTERVAL_S: Final = 1.0
"""Seconds between two queries to any other node."""
REPLICATION_S: Final = 0.03
"""Seconds after which a changed key is polled again, before the change is reported."""
REQUEST_TIMEOUT_S: Final = 1.5
NODES_MAX: Final = 64
"""Maximum number of nodes that are polled."""

_replica_decoder: Final = msgspec.json.Decoder(ReplicaJson)


async def read_local_copy(client: HttpApiClient, key: str) -> ReplicaJson | None:
    """Return a node's own record of a key, or None if the node doesn't return one."""
    try:
        reply = await client.send("GET", key_url_path(key) + "?here=1")
        return _replica_decoder.decode(reply.body) if reply.status == 200 else None
    except (HttpApiError, *UNDECODABLE):
        return None


class CopyPoller:
    """Reports each change of the followed key as a fact. A copy that is still outdated at the next
    poll is reported once more, which distinguishes a missed write from one that was in flight.
    """

    def __init__(
        self,
        addresses: Callable[[], Mapping[NodeId, Address]],
        emit: Callable[[KeyFollowed | CopyObserved | DisksAudited], None],
    ) -> None:
        self.key = ""
        self.interval_s = INSPECTED_INTERVAL_S
        self._addresses, self._emit = addresses, emit
        self._is_chosen = False
        self._reported: dict[NodeId, ReplicaJson | None] = {}
        self._repeated: dict[NodeId, ReplicaJson] = {}
        self._task: asyncio.Task[None] | None = None
        self._followed_since = 0
        self._written = WrittenKeys()
        self._audit_task: asyncio.Task[None] | None = None

    @property
    def _polls_own_nodes(self) -> bool:
        return self.interval_s == LOCAL_INTERVAL_S

    def follow(self, key: str) -> None:
        """Poll a key that the user has chosen, instead of the earlier key. An empty key ends the polls."""
        self._switch_to(key)
        if not self._is_chosen:
            self._is_chosen = True
            for name, held in self._reported.items():
                self._emit(CopyObserved(key, name, held))  # Some values might have been withheld.

    def forget_choice(self) -> None:
        """Let the demo choose the key again."""
        self._is_chosen = False

    def follow_demo_key(self, key: str, replaces: str = "") -> None:
        """Poll a key of the demo's writer, unless the user has chosen a key."""
        if not self._is_chosen:
            self._switch_to(key, replaces)

    def _switch_to(self, key: str, replaces: str = "") -> None:
        if key == self.key:
            return
        self.key, self._reported, self._repeated = key, {}, {}
        self._followed_since = clock.now()
        self._emit(KeyFollowed(key, replaces))
        if self._task is not None:
            self._task.cancel()
        if key:
            self._task = asyncio.create_task(self._poll_all_nodes(key), name="followed key")

    def report(self, key: str, name: NodeId, held: ReplicaJson | None) -> None:
        """Report a node's record if it belongs to the followed key and has changed."""
        if held is not None and held.node != name:
            held = None  # Another node has taken over the address.
        if key == self.key and held != self._reported.get(name):
            self._reported[name] = held
            self._emit_copy(name, held)

    def _repeat_outdated(self, copies: Mapping[NodeId, ReplicaJson | None]) -> None:
        """Report the unchanged copies that lack a write which an earlier poll has found."""
        earlier = [held for held in self._reported.values() if held is not None]
        for name, held in copies.items():
            if held is None or held != self._reported.get(name) or held == self._repeated.get(name):
                continue
            if held.owner and lacks_write(held, earlier):
                self._repeated[name] = held
                self._emit_copy(name, held)

    def _emit_copy(self, name: NodeId, held: ReplicaJson | None) -> None:
        if held is not None and not self._is_chosen:
            held = without_user_values(held)
        self._emit(CopyObserved(self.key, name, held))
        if held is not None and self._is_chosen and self._polls_own_nodes:
            self._written.note_record(self.key, held, self._followed_since)
            self._start_audit()

    def note_fault(self, fault: FaultInjected) -> None:
        """Take account of a fault that this process has injected into its own nodes."""
        self._written.note_fault(fault)
        self._start_audit()

    def _start_audit(self) -> None:
        if self._written.keys and self._audit_task is None:
            self._audit_task = asyncio.create_task(self._audit_written_keys(), name="audit")

    async def stop(self) -> None:
        tasks = self._task, self._audit_task
        self._task = self._audit_task = None
        await cancel_and_wait(*tasks)

    async def _audit_written_keys(self) -> None:
        async with aclosing(_NodeQueries(self._addresses)) as queries:
            while True:
                await asyncio.sleep(AUDIT_PERIOD_US / SECOND)
                responding = set(self._addresses())
                for key in self._written.keys:
                    records = await queries.read_now(key, responding)
                    responding = set(records)  # A node that hangs delays only the first key.
                    self._emit(audit_report(key, records))

    async def _poll_all_nodes(self, key: str) -> None:
        async with aclosing(_NodeQueries(self._addresses)) as queries:
            while True:
                copies = await queries.ask_all(key, self.interval_s)
                if any(held != self._reported.get(name) for name, held in copies.items()):
                    # A write in flight would make the nodes that were asked first look outdated.
                    await asyncio.sleep(REPLICATION_S)
                    copies |= await queries.ask_all(key, self.interval_s)
                self._repeat_outdated(copies)
                for name, held in copies.items():
                    self.report(key, name, held if name in self._addresses() else None)
                await asyncio.sleep(self.interval_s)


class _NodeQueries:
    """Asks all nodes for one key. A slow node's query stays open, and doesn't delay later rounds."""

    def __init__(self, addresses: Callable[[], Mapping[NodeId, Address]]) -> None:
        self._addresses = addresses
        self._clients: dict[Address, HttpApiClient] = {}
        self._open: dict[NodeId, asyncio.Task[ReplicaJson | None]] = {}

    async def ask_all(self, key: str, wait_s: float) -> dict[NodeId, ReplicaJson | None]:
        """Ask each node that has no open query, and return the results after at most `wait_s`."""
        started = []
        for name, address in islice(self._addresses().items(), NODES_MAX):
            if name not in self._open:
                query = asyncio.create_task(read_local_copy(self._client(address), key))
                self._open[name] = query
                started.append(query)
        if started:
            await asyncio.wait(started, timeout=wait_s)
        finished = [name for name, query in self._open.items() if query.done()]
        return {name: self._open.pop(name).result() for name in finished}

    async def read_now(self, key: str, names: Collection[NodeId]) -> dict[NodeId, ReplicaJson]:
        """Return the records of the given nodes, without the nodes that don't respond in time."""
        addresses = {name: each for name, each in self._addresses().items() if name in names}
        reads = (read_local_copy(self._client(each), key) for each in addresses.values())
        results = zip(addresses, await asyncio.gather(*reads), strict=True)
        return {name: held for name, held in results if held is not None and held.node == name}

    async def aclose(self) -> None:
        await cancel_and_wait(*self._open.values())
        await asyncio.gather(*(client.close() for client in self._clients.values()))

    def _client(self, address: Address) -> HttpApiClient:
        if address not in self._clients:
            self._clients[address] = HttpApiClient(address, timeout_s=REQUEST_TIMEOUT_S)
        return self._clients[address]
