"""The backend that runs a talk on local processes, using the cluster of `masterless demo`.

Consecutive slides with the same requirements reuse one cluster, and its faults are undone when a
slide needs a clean start. Otherwise, the cluster is replaced. Facts arrive through the nodes' HTTP
APIs. Timeouts of waits and claims are extended by the measured event loop lag of this process and
the nodes, so that a slow machine doesn't break a claim.
"""

from __future__ import annotations

import asyncio
from collections import deque
from contextlib import suppress
from time import monotonic_ns
from typing import Final

from msgspec.structs import replace

from cluster.config import HeldTimer, ProfileName, TimeUs
from cluster.facts.envelope import Fact
from cluster.facts.node import MetricsReported
from cluster.lab.demo import Demo, DemoOptions
from cluster.lab.lab_facts import LabError
from cluster.lab.quiz_load import WorkloadOptions
from cluster.observe.sources.copy_poller import LOCAL_INTERVAL_S, REQUEST_TIMEOUT_S
from cluster.observe.sources.demo import DemoSource, send_request
from cluster.observe.sources.live import LiveSource
from cluster.observe.sources.own_clusters import ClusterListing
from cluster.observe.view.key_inspection import KeyCopy
from cluster.observe.view.key_operation import KeyOperation, pending_operation
from cluster.observe.view.model import ClusterView, NodeView
from cluster.observe.wording.key_operations import describe_operation
from cluster.runtime import clock
from cluster.runtime.http_api.http_client import HttpApiClient, HttpApiError
from cluster.runtime.tasks import cancel_and_wait
from cluster.sim.stepping.gate import ActionSummary
from cluster.util.grammar import counted
from cluster.values.action_history import ActionHistory
from cluster.values.fault_actions import FaultAction, FaultRequest
from cluster.values.hot_key import NO_CLIENTS, HotKey, parse_hot_key
from cluster.values.key_requests import Quorums
from cluster.values.members import Address, NodeId
from talk.deck.model import BEGIN, Act, ClusterSpec
from talk.deck.vocabulary import KEEPS, MASTER
from talk.slideshow.backends.backend import (
    NO_CLUSTER,
    SUSPENSION_MIN_US,
    ActionResult,
    IsNewCluster,
    ProgressSink,
    SlowdownFactor,
    TalkBackendError,
)
from talk.slideshow.backends.pair_worker import ExperimentWorkers
from tui.dashboard.key_tab.key_inspector import read_replica

FACTS_MAX: Final = 200_000
"""Maximum number of buffered facts. When the buffer is full, the oldest facts are dropped."""
LAG_US: Final = 20_000
"""Event loop lag up to which timeouts aren't extended, in microseconds."""
LAG_DOUBLING_US: Final = 250_000
"""Additional lag that doubles a timeout, in microseconds. It equals one probe period."""
STRETCH_MAX: Final = 4.0
LAG_DECAY: Final = 0.9
"""Decay factor of the measured lag per quarter of a second."""
COUNTED_S: Final = 0.6
AUDITED_MAX: Final = WorkloadOptions().keys_max
"""Maximum number of acknowledged answers that an audit reads back. It covers the whole workload,
because a slide would draw the lost answers outside a sample as successes.
"""
TICK_S: Final = 0.05
SERVED_S: Final = 2.0
"""Seconds of traffic that a majority master must serve before a slide can inject faults. If the
master dies before most nodes have replicated its data, no node can take over.
"""
SERVED_WITHIN_S: Final = 20.0


class LiveBackend:
    """A talk backend that runs one cluster of real processes at a time.

    With a `listing`, `inspect` and `status` find the current cluster. `stop` closes the listing.
    """

    simulated = False
    profile: ProfileName = "demo"
    runs_clusters = True
    missing: frozenset[int] = frozenset()
    awaited_action: str | None = None

    def __init__(
        self,
        seed: int,
        workers: ExperimentWorkers | None = None,
        listing: ClusterListing | None = None,
    ) -> None:
        self.seed = seed
        self._listing = listing
        self.players = workers or ExperimentWorkers(seed)
        self._demo: Demo | None = None
        self._live: LiveSource | None = None
        self._need: ClusterSpec | None = None
        self._master: NodeId | None = None
        """The node that was the master when the slide first referred to `master`."""
        self.quorums = Quorums()
        """The quorums of a cue's reads and writes."""
        self._facts: deque[Fact] = deque(maxlen=FACTS_MAX)
        self._key_writer: DemoSource | None = None
        self._cluster_tasks: list[asyncio.Task[object]] = []
        self._lag_us = 0.0
        self._lag_task: asyncio.Task[None] | None = None

    def label(self) -> str:
        if self._demo is None:
            return "no cluster"
        count = len(self._demo.http_addresses_by_node())
        return f"live cluster, {counted(count, 'process', 'processes')}"

    @property
    def now(self) -> TimeUs:
        """The current time in microseconds. It comes from the same clock as the timestamps of the
        cluster's events.
        """
        return clock.now()

    @property
    def stretch(self) -> SlowdownFactor:
        """How many times slower than planned this machine is running.

        The factor is estimated from the event loop lag of this process and of the nodes.
        """
        extra = max(0.0, self._lag_us - LAG_US) / LAG_DOUBLING_US
        return min(STRETCH_MAX, 1.0 + extra)

    def take(self) -> list[Fact]:
        facts = list(self._facts)
        self._facts.clear()
        return facts

    def crashed_node(self) -> str | None:
        return self._demo.lab.crashed_node if self._demo is not None else None

    # --- preparing the cluster -------------------------------------------------------------------

    async def prepare(
        self,
        spec: ClusterSpec,
        *,
        fresh: bool,
        progress: ProgressSink,
        slide: int = 0,  # noqa: ARG002
    ) -> IsNewCluster:
        """Reset the running cluster, or start a new one. Return True if a new cluster was started."""
        self._master, self.quorums = None, Quorums()
        if self._lag_task is None:
            self._lag_task = asyncio.create_task(self._measure_event_loop_lag(), name="lag")
        reusable = not fresh and self._need is not None and self._need.matches(spec)
        if reusable and self._demo is not None and await self._try_reset_cluster(self._demo, spec):
            return False
        await self._stop_cluster()
        progress(f"starting {counted(spec.nodes, 'node')}")
        await self._start_cluster(spec)
        return True

    def beginning(self) -> ClusterView:
        return ClusterView()

    async def _try_reset_cluster(self, demo: Demo, spec: ClusterSpec) -> bool:
        """Undo all actions on the cluster. Return False if it can't be restored to its initial
        state.
        """
        demo.point_clients(HotKey())
        try:
            while demo.lab.can_undo:
                await demo.apply_fault(FaultAction("undo"))
        except LabError:
            return False
        if self.crashed_node() or len(demo.http_addresses_by_node()) != spec.nodes:
            return False
        return await demo.lab.wait_until_serving() and await demo.lab.wait_for_hint_delivery()

    async def _start_cluster(self, spec: ClusterSpec) -> None:
        self._live = live = LiveSource()

        def on_fact(fact: Fact) -> None:
            self._observe_fact(fact)
            live.learn_address_from(fact)
            if self._listing is not None:
                self._listing.on_fact(fact)

        options = DemoOptions(
            nodes=spec.nodes,
            profile=spec.profile or self.profile,
            seed=self.seed,
            answers_per_s=max(1.0, spec.answers_per_s),
            architecture=spec.architecture,
            rooms=spec.rooms,
            pinned_players=spec.pinned_players,
            partitions=spec.partitions,
        )
        self._demo = demo = Demo(options, on_fact)
        self._need = spec
        self._cluster_tasks = [asyncio.create_task(live.run(self._observe_fact), name="follow")]
        try:
            await demo.start()
        except LabError as error:
            await self._stop_cluster()
            raise TalkBackendError(str(error)) from None
        if not await demo.lab.wait_until_serving():
            raise TalkBackendError(
                "the nodes started but do not agree on the ring; press N to try again"
            )
        if spec.has_demo_key:
            self._key_writer = DemoSource(demo, live)
            writing = asyncio.create_task(self._key_writer.write_repeatedly(), name="demo key")
            self._cluster_tasks.append(writing)
        if spec.architecture == "majority":
            await self._wait_for_writes(demo, round(options.answers_per_s * SERVED_S))

    async def _wait_for_writes(self, demo: Demo, write_count: int) -> None:
        """Wait until the cluster has acknowledged `write_count` writes.

        A timeout doesn't raise an error here, because the slide's own `wait` steps report the
        problem.
        """
        for _ in range(round(SERVED_WITHIN_S / TICK_S)):
            if demo.workload.acknowledged >= write_count:
                return
            await asyncio.sleep(TICK_S)

    def _observe_fact(self, fact: Fact) -> None:
        self._facts.append(fact)
        payload = fact.payload
        # Ignore very large values, because a paused node reports its whole pause as lag.
        if isinstance(payload, MetricsReported) and payload.lag_us < 4 * LAG_DOUBLING_US:
            self._lag_us = max(self._lag_us, float(payload.lag_us))

    async def _measure_event_loop_lag(self) -> None:
        """Continuously measure this process's event loop lag, and decay older measurements."""
        while True:
            before = monotonic_ns()
            await asyncio.sleep(TICK_S)
            lag_us = (monotonic_ns() - before) / 1_000 - TICK_S * 1e6
            if lag_us < SUSPENSION_MIN_US:
                self._lag_us = max(self._lag_us * LAG_DECAY ** (TICK_S / 0.25), lag_us)

    # --- actions ---------------------------------------------------------------------------------

    async def perform(self, act: Act, progress: ProgressSink) -> ActionResult:
        if act.verb == "play":
            played = await self.players.run_experiment(act.args[0], progress)
            return ActionResult(f"ran both variants of {played.name}", played)
        if self._demo is None:
            raise TalkBackendError("this slide has no cluster; add a `start` line to its first cue")
        try:
            if act.fault is not None:
                fault = await self._resolve_master(self._demo, act.fault)
                return ActionResult(await self._inject(self._demo, fault))
            if (request := act.request) is not None:
                if request.node == MASTER:
                    request = replace(request, node=await self._find_master(self._demo))
                operation = pending_operation(request.with_default_quorums(self.quorums), self.now)
                if act.verb == BEGIN:
                    sending = asyncio.create_task(self._send_scripted(operation), name="request")
                    self._cluster_tasks.append(sending)
                    return ActionResult(describe_operation(operation))
                return ActionResult(await self._send_scripted(operation))
            if act.quorums is not None:
                self.quorums = act.quorums
                return ActionResult("set the quorums")
            return ActionResult(await self._perform_cluster_action(self._demo, act))
        except LabError as error:
            raise TalkBackendError(str(error)) from None

    async def _send_scripted(self, operation: KeyOperation) -> ActionSummary:
        self.observe_key(operation.key)
        return describe_operation(await self.send_operation(operation))

    async def _resolve_master(self, demo: Demo, fault: FaultAction) -> FaultAction:
        if MASTER not in fault.nodes:
            return fault
        master = await self._find_master(demo)
        return fault.with_node_names(lambda name: master if name == MASTER else name)

    async def _find_master(self, demo: Demo) -> NodeId:
        master = self._master = self._master or await demo.lab.find_master()
        if master is None:
            raise LabError("No node is currently the master. Specify a node, such as n1.")
        return master

    async def apply_fault(self, request: FaultRequest) -> ActionSummary:
        if self._demo is None:
            raise LabError(NO_CLUSTER)
        self._demo.lab.check_fault(request)
        return await self._inject(self._demo, request)

    async def point_clients(self, hot: HotKey) -> ActionSummary:
        if self._demo is None or self._need is None or not self._need.answers_per_s:
            raise LabError(NO_CLIENTS)
        return self._demo.point_clients(hot)

    async def _inject(self, demo: Demo, request: FaultRequest) -> ActionSummary:
        if self._key_writer is not None:
            return await self._key_writer.apply_scripted_fault(request)
        return await demo.apply_fault(request)

    async def read_replicas(self, key: str) -> tuple[KeyCopy, ...]:
        if (demo := self._demo) is None:
            return ()
        addresses = demo.http_addresses_by_node()

        async def query(name: NodeId) -> KeyCopy:
            if not demo.lab.is_running(name) or name not in addresses:
                return KeyCopy(name, 0, error="not running")
            return await read_replica(name, addresses[name], key)

        return tuple(await asyncio.gather(*map(query, demo.node_names())))

    async def hold_timers(self, timers: tuple[HeldTimer, ...]) -> None:
        if (demo := self._demo) is None:
            return

        async def send(address: Address) -> None:
            with suppress(HttpApiError):  # The next renewal repeats the request.
                async with HttpApiClient(address, timeout_s=REQUEST_TIMEOUT_S) as client:
                    await client.hold_timers(timers)

        nodes = demo.http_addresses_by_node().items()
        await asyncio.gather(*(send(at) for name, at in nodes if not demo.lab.is_paused(name)))

    def observe_key(self, key: str) -> None:
        """Report what each node stores for a key as facts, instead of any earlier key."""
        if self._live is not None:
            self._live.copies.interval_s = LOCAL_INTERVAL_S
            self._live.copies.follow(key)

    async def send_operation(self, operation: KeyOperation) -> KeyOperation:
        """Send a read or a write to its node, and return the operation with its result."""
        name = operation.node
        address = self._demo.http_addresses_by_node().get(name) if self._demo else None
        if self._demo is None or address is None:
            return replace(operation, outcome="failed", detail=f"{name} is not running")
        view = ClusterView(nodes={name: NodeView(name, window=address)})
        if self._key_writer is not None:
            return await self._key_writer.perform(operation, view)
        return await send_request(self._demo, operation, view)

    def history(self) -> ActionHistory | None:
        return self._demo.history if self._demo is not None else None

    async def _perform_cluster_action(self, demo: Demo, action: Act) -> ActionSummary:
        match action.verb, action.args:
            case "put", (count,):
                before = demo.workload.acknowledged
                await demo.workload.write_extra_quiz_answers(int(count))
                return f"{demo.workload.acknowledged - before:,} answers acknowledged"
            case "hot", (key,):
                return await self.point_clients(parse_hot_key(key))
            case "audit", ():
                await demo.lab.wait_until_serving()
                await demo.lab.wait_for_hint_delivery()
                audit = await demo.check_lost_writes(AUDITED_MAX)
                await asyncio.sleep(COUNTED_S)  # The result arrives with the next workload report.
                return f"read {audit.checked:,} acknowledged answers back"
            case "fill", (room, storage_mode):
                return await demo.run_quiz_room(room, KEEPS[storage_mode])
            case "count", (room,):
                return await demo.check_lost_quiz_answers(room)
            case "crash", (room,):
                await demo.players.crash_room(room)
                return f"crashed {room}"
            case verb, _:
                raise LabError(f"A live cluster does not support {verb}.")

    async def pass_time(self, duration_us: int) -> None:
        await asyncio.sleep(duration_us / 1e6)

    # --- shutdown --------------------------------------------------------------------------------

    async def _stop_cluster(self) -> None:
        self._live = self._key_writer = None
        if self._listing is not None:
            self._listing.show_interlude("talk")
        tasks, self._cluster_tasks = self._cluster_tasks, []
        await cancel_and_wait(*tasks)
        demo, self._demo = self._demo, None
        self._need = None
        if demo is not None:
            await demo.stop()
        self._facts.clear()

    async def stop(self) -> None:
        lag_task, self._lag_task = self._lag_task, None
        if lag_task is not None:
            lag_task.cancel()
        await self._stop_cluster()
        if self._listing is not None:
            self._listing.close()
        await self.players.stop()
