"""The source of the demo: real nodes on this machine, their facts, and the demo key's writes."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Final

from msgspec import json

from cluster.client.demo_key.writer import (
    CONTENT_TYPE,
    REAL_PREFIX,
    TICK_US,
    Copies,
    DemoKeyWriter,
    PlannedWrite,
    WriterOrder,
    group_by_side,
)
from cluster.client.operations import context_headers
from cluster.client.protocol import HttpReply
from cluster.lab.demo import Demo
from cluster.lab.lab_facts import LabError, OutcomeMessage
from cluster.observe.sources.copy_poller import LOCAL_INTERVAL_S, REQUEST_TIMEOUT_S, read_local_copy
from cluster.observe.sources.http_keys import HttpKeyStore
from cluster.observe.sources.live import FactSink, LiveSource
from cluster.observe.state.incident_accounts import incident_accounts
from cluster.observe.view.key_operation import KeyOperation, KeyOutcome
from cluster.observe.view.model import ClusterView
from cluster.runtime import clock
from cluster.runtime.http_api.http_client import HttpApiClient, HttpApiError, key_url_path
from cluster.runtime.http_api.routes_kv import TRACE, encode_context_header
from cluster.runtime.tasks import TaskSet, cancel_and_wait
from cluster.values.action_history import Answer
from cluster.values.fault_actions import FaultAction, FaultRequest, requested_fault
from cluster.values.hot_key import HotKey
from cluster.values.members import Address, NodeId

RECOVERY_POLL_S: Final = 0.5
WRITE_TIMEOUT_S: Final = 6.0
FIRST_WRITE_S: Final = 0.1
"""Seconds for which a fault waits after a new key's first write, so that it reaches all replicas."""
_ANSWERS: Final[dict[KeyOutcome, Answer]] = {"failed": "refused", "unknown": "unknown"}


async def send_request(demo: Demo, operation: KeyOperation, view: ClusterView) -> KeyOperation:
    """Send one of the user's reads or writes, and add it to the demo's history."""
    at = clock.now()
    finished = await HttpKeyStore().perform(operation, view)
    demo.note_request(at, operation.request, _ANSWERS.get(finished.outcome, "saved"))
    return finished


def _answer_of(reply: HttpReply) -> Answer:
    if reply.status in (200, 201):
        return "saved"
    is_uncertain = reply.status == 504 or json.decode(reply.body).get("may_still_land")
    return "unknown" if is_uncertain else "refused"


class DemoSource:
    """Starts the demo cluster, streams its facts, and runs a `DemoKeyWriter` on it. The user's
    faults and writes pass through this class, because the writer has to know them in advance.
    """

    def __init__(self, demo: Demo, live: LiveSource) -> None:
        self._demo, self._live = demo, live
        options = demo.lab.options
        rotates = options.architecture == "masterless"
        self.writer = DemoKeyWriter(REAL_PREFIX, options.profile, rotates=rotates)
        self.jobs: list[Callable[[], Coroutine[object, None, None]]] = [
            self.write_repeatedly,
            self._renew_holds,
        ]
        """The functions that `run` runs concurrently once the nodes have started."""
        self._audit_after = 0
        """The time of the latest fault or audited recovery. Only a later recovery needs an audit."""
        self._writes = TaskSet()
        self._planning = asyncio.Lock()
        self._sending_holds = asyncio.Lock()
        self._holding: set[NodeId] = set()
        """The nodes that might still have a hold."""
        self._clients: dict[Address, HttpApiClient] = {}
        live.copies.interval_s = LOCAL_INTERVAL_S

    async def run(self, sink: FactSink) -> None:
        """Start the demo's nodes, and pass every fact that they report to `sink`."""
        tasks = [asyncio.create_task(self._live.run(sink), name="follow")]
        try:
            await self._demo.start()
            tasks += [asyncio.create_task(job()) for job in self.jobs]
            finished, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_EXCEPTION)
            for task in finished:
                task.result()
        finally:
            await cancel_and_wait(*tasks)

    async def write_repeatedly(self) -> None:
        """Write the demo key on nodes that have been started, until the task is cancelled."""
        try:
            self._live.copies.follow_demo_key(self.writer.key)
            await self._demo.lab.wait_until_serving()
            while True:
                await self._send_due_write()
                await asyncio.sleep(TICK_US / 1e6)
        finally:
            await cancel_and_wait(*self._writes)
            await asyncio.gather(*(client.close() for client in self._clients.values()))

    async def audit_after_recoveries(self, view: Callable[[], ClusterView]) -> None:
        """Read the writes back whenever the last open incident ends, until the task is cancelled."""
        self._demo.audits_after_repairs = False
        while True:
            await asyncio.sleep(RECOVERY_POLL_S)
            accounts = [each for each in incident_accounts(view(), clock.now()) if each.confirmed]
            if not accounts or not all(each.ended for each in accounts):
                self._demo.discard_audit()
                continue
            latest = max(accounts, key=lambda each: each.ended)
            if latest.ended > self._audit_after and not latest.missing_partitions:
                self._audit_after = latest.ended
                self._demo.start_audit()

    def observe_key(self, key: str) -> None:
        """Report what each node stores for a key that the user has chosen."""
        self._live.copies.follow(key)

    async def perform(self, operation: KeyOperation, view: ClusterView) -> KeyOperation:
        """Send one of the user's reads or writes."""
        if operation.is_write:
            self.writer.release(operation.key)
            if operation.key == self._live.copies.key:
                self.observe_key(operation.key)  # A write from a browser also chooses the key.
            if operation.key == self.writer.key and self._writes:
                await asyncio.wait(self._writes)  # A concurrent write would leave a sibling.
        return await send_request(self._demo, operation, view)

    async def apply_fault(self, request: FaultRequest) -> OutcomeMessage:
        """Inject or end a fault for the user."""
        self._demo.lab.check_fault(request)
        return await self.apply_scripted_fault(request)

    async def apply_scripted_fault(self, request: FaultRequest) -> OutcomeMessage:
        """Inject or end a fault, even in the links of a node that has exited."""
        self._audit_after = clock.now()
        async with self._planning:
            fault = requested_fault(request)
            await self._switch_key_if_missed(fault)
            self.writer.expect_fault(fault, clock.now())
            # This is the last chance to see what the fault's target stores.
            if key := self._live.copies.key:
                for name, held in (await self._read_copies(key)).items():
                    self._live.copies.report(key, name, held)
        return await self._demo.apply_fault(request)

    async def point_clients(self, hot: HotKey) -> OutcomeMessage:
        return self._demo.point_clients(hot)

    async def stop(self) -> None:
        await self._demo.stop()

    async def order_writer(self, order: WriterOrder) -> str:
        """Pass an order to the writer, and return its key. A pause also follows that key again."""
        async with self._planning:
            earlier_key = self.writer.key
            self.writer.obey(order, clock.now())
        self._demo.suspend_clients(is_suspended=self.writer.pauses_clients)
        if order.verb == "write":
            await self._send_due_write()
            if self.writer.is_stopped:
                raise LabError(f"Another client has written {self.writer.key}.")
            return self.writer.key
        if order.verb == "pause":
            self._live.copies.forget_choice()
            self._demo.workload.totals.hot_key = (
                ""  # Its reads would repair the experiment's replicas.
            )
        if order.verb == "pause" or self.writer.key != earlier_key:
            self._live.copies.follow_demo_key(self.writer.key)
        if order.verb == "pause" and self._writes:
            await asyncio.wait(self._writes)
        await self._send_holds()
        return self.writer.key

    async def _renew_holds(self) -> None:
        while True:
            await asyncio.sleep(TICK_US / 1e6)
            await self._send_holds()

    async def _send_holds(self) -> None:
        """Renew or end the hold of each of the demo's own nodes. The next call repeats a failure."""
        async with self._sending_holds:
            addresses = self._demo.http_addresses_by_node()
            if self.writer.held_timers:
                self._holding.update(addresses)
            self._holding.intersection_update(addresses)
            names = [name for name in self._holding if not self._demo.lab.is_paused(name)]
            await asyncio.gather(*(self._send_hold(name, addresses[name]) for name in names))

    async def _send_hold(self, name: NodeId, address: Address) -> None:
        timers = self.writer.held_timers
        with suppress(HttpApiError):
            await self._client(address).hold_timers(timers)
            if not timers:
                self._holding.discard(name)

    async def _send_due_write(self) -> None:
        if self.writer.is_stopped:
            return
        async with self._planning:
            copies = await self._read_copies(self.writer.key)
            sides = group_by_side(tuple(copies), self._are_linked)
            if (write := self.writer.next_write(clock.now(), copies, sides)) is not None:
                self._writes.spawn(self._send(write))

    async def _switch_key_if_missed(self, fault: FaultAction) -> None:
        """Switch to another key if the fault would miss all replicas of the current key."""
        writer = self.writer
        old_key = writer.key
        copies = await self._read_copies(old_key)
        if not writer.should_switch(fault, copies, len(self._demo.node_names())):
            return
        for key in writer.spare_keys:
            write = writer.try_switch(clock.now(), key, fault, await self._read_copies(key))
            if write is None:
                continue
            self._live.copies.follow_demo_key(key, replaces=old_key)
            await self._send(write)
            await asyncio.sleep(FIRST_WRITE_S)
            return

    def _are_linked(self, a: NodeId, b: NodeId) -> bool:
        return b not in self._demo.lab.links.unreachable_peers(a)

    async def _read_copies(self, key: str) -> Copies:
        """Return the record of each node that responds."""
        lab = self._demo.lab
        addresses = self._demo.http_addresses_by_node()
        names = [name for name in addresses if not lab.is_paused(name)]
        reads = (read_local_copy(self._client(addresses[name]), key) for name in names)
        results = zip(names, await asyncio.gather(*reads), strict=True)
        return {name: held for name, held in results if held is not None}

    def _client(self, address: Address) -> HttpApiClient:
        if address not in self._clients:
            self._clients[address] = HttpApiClient(address, timeout_s=REQUEST_TIMEOUT_S)
        return self._clients[address]

    async def _send(self, write: PlannedWrite) -> None:
        address = self._demo.http_addresses_by_node().get(write.node)
        if address is None:
            return
        headers = context_headers(encode_context_header(write.context), "untyped")
        headers |= {"Content-Type": CONTENT_TYPE, TRACE: "1"}
        at, path = clock.now(), key_url_path(write.key)
        answer: Answer = "unknown"
        with suppress(HttpApiError):  # The Messages panel shows the outcome.
            async with HttpApiClient(address, timeout_s=WRITE_TIMEOUT_S) as client:
                answer = _answer_of(
                    await client.send("PUT", path, body=write.value, headers=headers)
                )
        if write.is_ordered:
            self._demo.note_request(at, write.request, answer)
