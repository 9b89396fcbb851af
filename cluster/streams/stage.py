"""A running pipeline stage, and the worker that processes the items of one or more stages."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from random import Random
from typing import NamedTuple

from cluster.config import FlowConfig
from cluster.effects import KnownFlows
from cluster.facts import FlowLost, FlowMeasured, FlowOverflowed, FlowStarted, FlowStopped
from cluster.inputs import FlowCommand, FlowQuery, FlowRequest, FlowStop
from cluster.membership.members import Claim, MemberState, NodeId
from cluster.membership.membership import Membership
from cluster.messages import NO_LIMIT, FlowAnnouncement, FlowDemand, FlowItem, FlowItems, Refusal
from cluster.outbox import Outbox
from cluster.streams.pipeline import (
    ArrivalSource,
    FlowEntry,
    FlowSpec,
    PipelineRegistry,
    StageRow,
    TokenBucket,
    invalid_reason,
)


class Inlet:
    """The receiving end of a link between two pipeline stages."""

    def __init__(self, config: FlowConfig) -> None:
        self._config = config
        self.link = 0
        """Number of the current link, or 0 if no link has been opened."""
        self.epoch = 0
        """The sender's boot epoch when the link was opened."""
        self.asked = 0
        self.got = 0
        """Number of items received on the current link."""
        self.had = 0
        """Number of items received on all links since the sender started."""
        self.broken = False
        """Whether the link has failed. The next periodic check opens a new one."""
        self._sent = 0
        """Number of items that the sender reports having sent on the current link."""
        self._stuck_at = -1
        self._floor = 0
        self._early: set[int] = set()

    def renew(self, link: int, epoch: int) -> None:
        """Start a new link to the upstream stage, with no items requested yet. Items that still
        arrive on the previous link are ignored.
        """
        if epoch != self.epoch:
            self.had = 0
        self.link, self.epoch, self.broken = link, epoch, False
        self.asked = self.got = self._sent = self._floor = 0
        self._stuck_at = -1
        self._early.clear()

    @property
    def outstanding_demand(self) -> int:
        return self.asked - self.got

    def take(self, link: int, batch: int, sent: int, count: int) -> bool:
        """Record a batch of `count` items. Return False if it must be ignored, for example as a
        duplicate.
        """
        if link != self.link:
            return False
        self._sent = max(self._sent, sent)
        if not batch or batch <= self._floor or batch in self._early:
            return False
        if len(self._early) >= self._config.batches_early_max:
            self.broken = True
            return False
        self._early.add(batch)
        while self._floor + 1 in self._early:
            self._floor += 1
            self._early.discard(self._floor)
        self.got += count
        self.had += count
        return True

    def stuck(self) -> bool:
        """Return whether the link appears to be stuck. It is stuck if some sent items haven't
        arrived, and no item has arrived since the previous call.
        """
        if self._sent <= self.got:
            self._stuck_at = -1
            return False
        if self._stuck_at == self.got:
            return True
        self._stuck_at = self.got
        return False


class Outlet:
    """The sending end of a link between two pipeline stages."""

    def __init__(self) -> None:
        self.pending: deque[FlowItem] = deque()
        """Processed items that haven't been sent. A stage only processes requested items, so items
        remain here only if their link ended during processing.
        """
        self.life = 0
        """Boot epoch of the receiver, or 0 if it has never requested items."""
        self.link = 0
        self.asked = 0
        self.sent = 0
        """Number of items sent on the current link."""
        self.batch = 0
        self.open = False
        """Whether the connection is believed to work. The receiver's next request reopens it."""
        self.closed = False
        """Whether the receiver was marked as dead. Only a new link clears this."""
        self.marked_at = 0
        self.total = 0
        """Number of items sent since the receiver started."""
        self._settled = 0
        self._received = 0
        self._lost_this_boot = 0
        self._lost_earlier_boots = 0

    @property
    def lost(self) -> int:
        """The number of sent items that are known to be lost."""
        return self._lost_earlier_boots + self._lost_this_boot

    @property
    def room(self) -> int:
        """The number of additional items that this stage may start processing. It is limited by how
        many items the next stage has requested.
        """
        if not self.open or self.closed:
            return 0
        return max(0, self.asked - self.sent - len(self.pending))

    @property
    def unconfirmed(self) -> int:
        """The number of sent items that are neither confirmed by the receiver nor counted as lost."""
        return max(0, self.total - self._lost_this_boot - self._received)

    def apply_demand(self, ask: FlowDemand, life: int) -> bool:
        """Apply a demand message from the receiver. Return False if its link is outdated or closed."""
        if (life, ask.link) < (self.life, self.link):
            return False
        if (life, ask.link) > (self.life, self.link):
            if life > self.life:
                self._lost_earlier_boots += self.total - self._settled
                self.total = self._received = self._settled = self._lost_this_boot = 0
            else:
                self._lost_this_boot = self.total - min(ask.had, self.total)
            self.life, self.link = life, ask.link
            self.asked = self.sent = self.batch = 0
            self.closed = False
        if self.closed:
            return False
        self.open = True
        self.asked = max(self.asked, ask.asked)
        self._received = max(self._received, min(ask.had, self.total))
        self._settled = max(self._settled, min(ask.settled, self.total))
        return True

    def cut(self) -> None:
        """Stop sending after a broken connection, until the receiver requests items again."""
        self.open = False

    def close(self) -> None:
        """Close the link because the receiving stage is dead. Its requests for items are discarded.
        Items that it hadn't passed on count as lost.
        """
        self.closed = True
        self._lost_this_boot = self.total - self._settled

    def batches(self, items_max: int) -> Iterator[tuple[FlowItem, ...]]:
        """Remove the items that may be sent now, and yield them in batches of up to `items_max`."""
        while self.pending and self.open and not self.closed and self.sent < self.asked:
            count = min(len(self.pending), self.asked - self.sent, items_max)
            items = tuple(self.pending.popleft() for _ in range(count))
            self.sent += count
            self.total += count
            self.batch += 1
            yield items


class WaitingItem(NamedTuple):
    number: int
    age_us: int
    """Age of the item when it reached this stage, in microseconds."""
    since: int
    """Time at which the item reached this stage, on this node's clock."""


class PipelineStage:
    """A running pipeline stage, with its queue, demand and counters.

    A full stage rejects new items. With `shed`, that is the intended behaviour. With `unbounded`,
    it is a safety limit, and with `demand`, it can't happen.

    With `demand`, a stage keeps the sum of its requested and queued items within `max_demand`, and
    requests more when that sum falls to `min_demand`, as in GenStage. With the other strategies, it
    requests all available items.
    """

    def __init__(self, config: FlowConfig, entry: FlowEntry, index: int, now: int) -> None:
        self._config = config
        self.entry = entry
        self.index = index
        spec = entry.spec
        self.spec = spec.stages[index]
        shared, own = self.spec.worker, f"{spec.name}/{self.spec.name}"
        self.worker = shared or own
        """Name of the stage's worker. Only the names of unshared workers contain a slash."""
        self.queue: deque[WaitingItem] = deque()
        self.in_work = 0
        self.inlet = Inlet(config) if index else None
        self.outlet = Outlet() if index + 1 < len(spec.stages) else None
        self.source: ArrivalSource | None = None
        if not index:
            self.source = ArrivalSource(self.spec.rate_per_s, now, spec.lasting_us)
        self.bucket = TokenBucket(self.spec.limit_per_s, config, now)
        self.clear_since = now
        """Time since which the downstream stage has been ready for an item."""
        self._downstream_ready = self.outlet is None
        self.entered = self.left = self.refused = 0
        self.longest = 0
        self._ages: list[int] = []
        limits = {
            "unbounded": config.unbounded_max,
            "shed": spec.queue_max,
            "demand": spec.max_demand,
        }
        self.limit = limits[spec.way]
        """Maximum number of items in the stage."""

    @property
    def uses_demand(self) -> bool:
        return self.entry.spec.way == "demand"

    def node(self, step: int) -> NodeId:
        """Return the node of the upstream stage (`step` is -1) or the downstream stage (`step` is
        +1).
        """
        return self.entry.spec.stages[self.index + step].node

    @property
    def held(self) -> int:
        """The number of items in the stage that are queued, in progress or waiting to be sent."""
        pending = len(self.outlet.pending) if self.outlet is not None else 0
        return len(self.queue) + self.in_work + pending

    # --- incoming items ----------------------------------------------------------------------

    def take_from_source(self, now: int) -> None:
        """Move waiting items from the source into this stage's queue. With the `demand` strategy
        (backpressure), take only as many items as the next stage has requested.
        """
        source, outlet = self.source, self.outlet
        if source is None or outlet is None:
            return
        count = min(source.waiting(now), self._config.arrivals_max)
        if self.uses_demand:
            capacity = min(outlet.room - len(self.queue) - self.in_work, self.limit - self.held)
            count = min(count, max(0, capacity))
        for number in range(source.taken + 1, source.taken + count + 1):
            since = now if self.uses_demand else source.arrival_time(number)
            self.admit(WaitingItem(number, 0, since))
        source.taken += count

    def next_arrival(self) -> int | None:
        """Return the time at which the source will have its next item. Return None if the source is
        exhausted, or if the next stage hasn't requested more items.
        """
        source, outlet = self.source, self.outlet
        if source is None or outlet is None:
            return None
        if self.uses_demand and outlet.room <= len(self.queue) + self.in_work:
            return None
        return source.next_at()

    def admit(self, item: WaitingItem) -> None:
        """Add an item to the queue, or count it as rejected if the stage is full."""
        if self.held >= self.limit:
            self.refused += 1
            return
        self.entered += 1
        self.queue.append(item)
        self.longest = max(self.longest, self.held)

    def demand_to_send(self) -> int:
        """Return the number of additional items to request from upstream now."""
        inlet, spec = self.inlet, self.entry.spec
        if inlet is None:
            return 0
        if not self.uses_demand:
            return NO_LIMIT - inlet.asked
        capacity = spec.max_demand - inlet.outstanding_demand - self.held
        return capacity if capacity >= spec.max_demand - spec.low else 0

    @property
    def settled(self) -> int:
        """The number of received items that are no longer in this stage."""
        had = self.inlet.had if self.inlet is not None else 0
        return had - min(had, self.held)

    # --- processing --------------------------------------------------------------------------

    def is_downstream_ready(self, now: int) -> bool:
        """Return whether the downstream stage can accept another item, and record when it became
        ready.
        """
        ready = self.outlet is None or self.outlet.room > self.in_work
        if ready and not self._downstream_ready:
            self.clear_since = now
        self._downstream_ready = ready
        return ready

    def begin(self, at: int) -> WaitingItem:
        self.bucket.take(at)
        self.in_work += 1
        return self.queue.popleft()

    def finish(self, item: WaitingItem, at: int) -> None:
        self.in_work -= 1
        age = item.age_us + max(0, at - item.since)
        if self.outlet is not None:
            self.outlet.pending.append(FlowItem(item.number, age))
        else:
            self.leave((age,))

    def leave(self, ages_us: tuple[int, ...]) -> None:
        """Record that items have left this stage, and sample their ages for the latency metrics. An
        item leaves when it is forwarded, or when the last stage completes it.
        """
        self.left += len(ages_us)
        capacity = self._config.latencies_max - len(self._ages)
        self._ages += ages_us[: max(0, capacity)]

    # --- metrics -----------------------------------------------------------------------------

    def measure(self, now: int) -> StageRow:
        """Return the stage's metrics and start a new measurement interval."""
        row = self.row(now)
        self._ages = []
        self.longest = row.queue
        return row

    def row(self, now: int) -> StageRow:
        ages = sorted(self._ages)
        inlet, outlet, source = self.inlet, self.outlet, self.source
        return StageRow(
            stage=self.spec.name,
            index=self.index,
            kind=self.spec.kind,
            queue=self.held,
            longest=self.longest,
            limit=self.limit,
            entered=self.entered,
            left=self.left,
            refused=self.refused,
            lost=outlet.lost if outlet is not None else 0,
            waiting=source.waiting(now) if source is not None else 0,
            waited_us=source.waited_us(now) if source is not None else 0,
            asked=inlet.outstanding_demand if inlet is not None and self.uses_demand else 0,
            granted=max(0, outlet.asked - outlet.sent)
            if outlet is not None and self.uses_demand
            else 0,
            p50_us=ages[(len(ages) - 1) // 2] if ages else 0,
            p99_us=ages[(len(ages) - 1) * 99 // 100] if ages else 0,
        )


class StageWorker:
    """A worker that processes the items of its stages one at a time, each for the stage's
    `cost_us`.

    The worker picks the item that can start first, and breaks ties by arrival time. Work that was
    due between two iterations of the event loop is treated as completed on time. The worker catches
    up by at most `catch_up_us`, because a longer delay means that the process was paused.
    """

    def __init__(self, config: FlowConfig, now: int) -> None:
        self._config = config
        self.stages: list[PipelineStage] = []
        self._work: tuple[PipelineStage, WaitingItem] | None = None
        self._free_at = now
        """Time at which the current item will finish, or at which the last item finished."""

    def drop(self, stage: PipelineStage) -> None:
        self.stages.remove(stage)
        if self._work is not None and self._work[0] is stage:
            self._work = None

    def run(self, now: int) -> int | None:
        """Perform all work that is due by `now`. Return the time of the next work, or None if there
        is none.
        """
        while True:
            if self._work is not None:
                if self._free_at > now:
                    return self._free_at
                stage, item = self._work
                self._work = None
                stage.finish(item, self._free_at)
            chosen = self._choose_stage(now)
            if chosen is None:
                return None
            start, stage = chosen
            if start > now:
                return start
            self._work = stage, stage.begin(start)
            self._free_at = start + stage.spec.cost_us

    def _choose_stage(self, now: int) -> tuple[int, PipelineStage] | None:
        """Return the start time and the stage of the next item to process, or None if no stage is
        ready.
        """
        earliest = max(self._free_at, now - self._config.catch_up_us)
        best: tuple[int, int, int] | None = None
        for position, stage in enumerate(self.stages):
            if stage.queue and stage.is_downstream_ready(now):
                since = stage.queue[0].since
                start = max(earliest, since, stage.clear_since, stage.bucket.ready_at())
                rank = (start, since, position)
                best = rank if best is None or rank < best else best
        return (best[0], self.stages[best[2]]) if best is not None else None


RUN_TIMER = ("flow", "turn")
CHECK_TIMER = ("flow", "look")


class Pipelines:
    """The pipelines that a node knows, and the stages that it runs."""

    def __init__(self, out: Outbox, config: FlowConfig, members: Membership, rng: Random) -> None:
        self._out = out
        self._config = config
        self._members = members
        self._rng = rng
        self.registry = PipelineRegistry(config)
        self.stages: dict[tuple[str, int], PipelineStage] = {}
        """The stages that run on this node, by pipeline name and stage index."""
        self._workers: dict[str, StageWorker] = {}
        self._local_messages: deque[FlowDemand | FlowItems] = deque()
        """Pending messages between stages that both run on this node."""
        self._links = 0
        self._due: int | None = None
        self._announced_at = 0
        self._measured_at = 0
        self._checks_started = False
        self._reported_full: set[tuple[str, int]] = set()
        self._reported_lost: dict[tuple[str, int], int] = {}

    # --- client requests ----------------------------------------------------------------------

    def request(self, request: FlowRequest) -> KnownFlows | Refusal | None:
        """Handle a request to start, stop or list pipelines."""
        match request:
            case FlowQuery():
                self._run_stages()
                rows = tuple(
                    (s.entry.spec.name, s.row(self._out.now)) for s in self._sorted_stages()
                )
                return KnownFlows(self.registry.all(), rows)
            case FlowCommand(spec):
                known = self.registry.get(spec.name)
                refusal = self._validate(spec, known)
                if refusal is None:
                    self._declare(FlowEntry(spec, self._next_version(known), self._out.name))
                return refusal
            case FlowStop(name):
                known = self.registry.get(name)
                if known is None or known.stopped:
                    return Refusal(
                        404, "no such flow", f"no pipeline named {name[:32]!r} is running"
                    )
                version = self._next_version(known)
                self._declare(FlowEntry(known.spec, version, self._out.name, stopped=True))
                return None

    def _next_version(self, known: FlowEntry | None) -> int:
        return max(self._out.now, known.version + 1 if known is not None else 1)

    def _validate(self, spec: FlowSpec, known: FlowEntry | None) -> Refusal | None:
        reason = invalid_reason(spec, self._config)
        if reason:
            return Refusal(400, "bad flow", reason)
        for stage in spec.stages:
            state = self._members.state(stage.node)
            if state is None or state >= MemberState.REMOVED:
                return Refusal(
                    404, "no such member", f"{stage.node} is not a member of this cluster"
                )
        if known is not None and not known.stopped:
            return Refusal(
                409,
                "flow runs",
                f"pipeline {spec.name} is already running; stop it before you declare it again",
            )
        if not self.registry.has_room(spec.name):
            limit = (
                f"not declared: at most {self._config.flows_max} pipelines can run at the same time"
            )
            return Refusal(503, "too many flows", limit)
        return None

    def _declare(self, entry: FlowEntry) -> None:
        for name in self._members.others(MemberState.SUSPECT):
            self._send(name, FlowAnnouncement((entry,)))
        self._learn(entry)

    # --- starting and stopping stages ---------------------------------------------------------

    def on_announcement(self, body: FlowAnnouncement) -> None:
        for entry in body.entries:
            if not invalid_reason(entry.spec, self._config):
                self._learn(entry)

    def on_member_alive(self, name: NodeId) -> None:
        """Send all pipeline definitions to a member that has joined or recovered."""
        entries = self.registry.all()
        if entries:
            self._send(name, FlowAnnouncement(entries))

    def _learn(self, entry: FlowEntry) -> None:
        if not self.registry.learn(entry):
            return
        self._stop(entry)
        if not entry.stopped:
            self._start(entry)
        if not self._checks_started:
            self._checks_started = True
            self._out.set_timer(CHECK_TIMER, self._out.now + self._config.look_period_us)
        self._run_stages()

    def _start(self, entry: FlowEntry) -> None:
        out, spec, now = self._out, entry.spec, self._out.now
        self._measured_at = self._measured_at if self.stages else now
        names: list[str] = []
        for index, stage_spec in enumerate(spec.stages):
            if stage_spec.node == out.name:
                stage = self.stages[spec.name, index] = PipelineStage(
                    self._config, entry, index, now
                )
                worker = self._workers.get(stage.worker)
                if worker is None:
                    worker = self._workers[stage.worker] = StageWorker(self._config, now)
                worker.stages.append(stage)
                names.append(stage_spec.name)
        if names:
            out.emit(FlowStarted(spec.name, spec.way, tuple(names), entry.by))

    def _stop(self, entry: FlowEntry) -> None:
        """Stop the local stages of a pipeline and discard their items."""
        rows: list[StageRow] = []
        for key in [k for k in self.stages if k[0] == entry.spec.name]:
            stage = self.stages.pop(key)
            rows.append(stage.row(self._out.now))
            worker = self._workers[stage.worker]
            worker.drop(stage)
            if not worker.stages:
                del self._workers[stage.worker]
            self._reported_full.discard(key)
            self._reported_lost.pop(key, None)
        if rows:
            self._out.emit(FlowStopped(entry.spec.name, tuple(rows), entry.by))

    # --- messages between stages --------------------------------------------------------------

    def on_demand(self, ask: FlowDemand, sender: NodeId, life: int) -> None:
        """Handle a request for items from a downstream stage."""
        self._apply_demand(ask, sender, life)
        self._run_stages()

    def on_items(self, body: FlowItems, sender: NodeId) -> None:
        """Handle a batch of items from an upstream stage."""
        self._apply_items(body, sender)
        self._run_stages()

    def _find_stage(self, flow: str, index: int, version: int) -> PipelineStage | None:
        stage = self.stages.get((flow, index))
        return stage if stage is not None and stage.entry.version == version else None

    def _apply_demand(self, demand: FlowDemand, sender: NodeId, epoch: int) -> None:
        stage = self._find_stage(demand.flow, demand.stage, demand.version)
        outlet = stage.outlet if stage is not None else None
        if stage is None or outlet is None or stage.node(+1) != sender:
            return
        if demand.epoch != self._out.epoch:
            return  # The request is for an earlier boot of this node.
        accepted = outlet.apply_demand(demand, epoch)
        due = self._out.now - outlet.marked_at >= self._config.look_period_us
        if outlet.closed:
            self._send_items(stage, (), closed=True)
        elif accepted and outlet.unconfirmed and due:
            outlet.marked_at = self._out.now
            self._send_items(stage, ())

    def _apply_items(self, body: FlowItems, sender: NodeId) -> None:
        stage = self._find_stage(body.flow, body.stage, body.version)
        inlet = stage.inlet if stage is not None else None
        if stage is None or inlet is None or stage.node(-1) != sender:
            return
        if body.closed:
            if body.link == inlet.link:
                self._open_link(stage)
        elif inlet.take(body.link, body.batch, body.sent, len(body.items)):
            for item in body.items:
                stage.admit(WaitingItem(item.number, item.age_us, self._out.now))

    def link_closed(self, name: NodeId) -> None:
        """Mark the links to a node as broken after its connection closed. Items in flight are lost."""
        for stage in self.stages.values():
            if stage.inlet is not None and stage.node(-1) == name:
                stage.inlet.broken = True
            if stage.outlet is not None and stage.node(+1) == name:
                stage.outlet.cut()

    # --- scheduling ---------------------------------------------------------------------------

    def wake(self, what: str) -> None:
        if what == RUN_TIMER[1]:
            self._due = None
            self._run_stages()
        else:
            self._check_links()

    def _run_stages(self) -> None:
        """Run all stages until none can make progress, and set a timer for the next pending work."""
        now = self._out.now
        for stage in self.stages.values():
            stage.take_from_source(now)
        while True:
            next_at = [at for w in self._workers.values() if (at := w.run(now)) is not None]
            for stage in self.stages.values():
                self._flush_outlet(stage)
                self._request_items(stage)
            if not self._local_messages:
                break
            while self._local_messages:
                body = self._local_messages.popleft()
                if isinstance(body, FlowDemand):
                    self._apply_demand(body, self._out.name, self._out.epoch)
                else:
                    self._apply_items(body, self._out.name)
        for key, stage in self.stages.items():
            self._report_losses(key, stage)
            at = stage.next_arrival()
            if at is not None:
                next_at.append(at)
        if next_at:
            due = max(min(next_at), now + self._config.slice_us)
            if self._due is None or due < self._due:
                self._due = due
                self._out.set_timer(RUN_TIMER, due)

    def _flush_outlet(self, stage: PipelineStage) -> None:
        outlet = stage.outlet
        if outlet is None:
            return
        for items in outlet.batches(self._config.batch_max):
            stage.leave(tuple(item.age_us for item in items))
            self._send_items(stage, items)

    def _request_items(self, stage: PipelineStage) -> None:
        inlet = stage.inlet
        if inlet is None:
            return
        if not inlet.link:
            self._open_link(stage)
        elif not inlet.broken:
            additional = stage.demand_to_send()
            if additional > 0:
                inlet.asked += additional
                self._send_demand(stage)

    def _open_link(self, stage: PipelineStage) -> None:
        """Open a new link to the upstream stage and request items, if that stage's node is alive."""
        claim, inlet = self._live_claim(stage.node(-1)), stage.inlet
        if claim is None or inlet is None:
            return
        self._links += 1
        inlet.renew(self._out.numbers + self._links, claim.epoch)
        inlet.asked = stage.demand_to_send()
        self._send_demand(stage)

    def _live_claim(self, name: NodeId) -> Claim | None:
        """Return the membership record of a member that is alive or suspect, and None for any other
        member.
        """
        claim = self._members.claims.get(name)
        return claim if claim is not None and claim.state <= MemberState.SUSPECT else None

    def _send_demand(self, stage: PipelineStage) -> None:
        inlet = stage.inlet
        assert inlet is not None
        demand = FlowDemand(
            stage.entry.spec.name,
            stage.entry.version,
            stage.index - 1,
            inlet.epoch,
            inlet.link,
            inlet.asked,
            inlet.had,
            stage.settled,
        )
        self._deliver(stage.node(-1), demand)

    def _send_items(
        self, stage: PipelineStage, items: tuple[FlowItem, ...], *, closed: bool = False
    ) -> None:
        """Send items to the downstream stage. An empty batch only reports the number of items sent."""
        outlet = stage.outlet
        assert outlet is not None
        batch = outlet.batch if items else 0
        name, version = stage.entry.spec.name, stage.entry.version
        to = stage.node(+1)
        body = FlowItems(
            name, version, stage.index + 1, outlet.link, batch, outlet.sent, items, closed
        )
        self._deliver(to, body)

    def _deliver(self, to: NodeId, body: FlowDemand | FlowItems) -> None:
        if to == self._out.name:
            self._local_messages.append(body)
        else:
            self._send(to, body)

    def _send(self, to: NodeId, body: FlowAnnouncement | FlowDemand | FlowItems) -> None:
        if self._members.state(to) is not None:
            self._out.send(to, self._members.address(to), "stream", body)

    # --- periodic checks -----------------------------------------------------------------------

    def _check_links(self) -> None:
        """Run the periodic check of the links between stages. Each stage repeats its request for
        items. The check also detects failed or restarted neighbours and missing items.
        """
        now = self._out.now
        self._out.set_timer(CHECK_TIMER, now + self._config.look_period_us)
        for stage in self.stages.values():
            inlet, outlet = stage.inlet, stage.outlet
            claim = self._live_claim(stage.node(-1)) if inlet is not None else None
            if inlet is not None and claim is not None:
                if inlet.broken or inlet.epoch != claim.epoch or inlet.stuck():
                    self._open_link(stage)
                else:
                    self._send_demand(stage)
            if (
                outlet is not None
                and not outlet.closed
                and self._live_claim(stage.node(+1)) is None
            ):
                outlet.close()
        if now - self._announced_at >= self._config.tell_period_us and not self._members.leaving:
            self._announced_at = now
            others = self._members.others(MemberState.SUSPECT)
            if others:
                self._send(self._rng.choice(others), FlowAnnouncement(self.registry.all()))
        self._run_stages()

    # --- reporting ----------------------------------------------------------------------------

    def _report_losses(self, key: tuple[str, int], stage: PipelineStage) -> None:
        """Report a stage's losses as events. One event is emitted when its queue first overflows,
        and another whenever its count of lost items changes.
        """
        flow, name = key[0], stage.spec.name
        if stage.refused and key not in self._reported_full:
            self._reported_full.add(key)
            self._out.emit(FlowOverflowed(flow, name, stage.limit))
        lost = stage.outlet.lost if stage.outlet is not None else 0
        additional = lost - self._reported_lost.get(key, 0)
        if additional:
            self._reported_lost[key] = lost
            self._out.emit(FlowLost(flow, name, stage.node(+1), additional))

    def pulse(self) -> None:
        """Report the metrics of all stages on this node, as one event per pipeline."""
        if not self.stages:
            return
        self._run_stages()
        now = self._out.now
        flows: dict[str, list[PipelineStage]] = {}
        for stage in self._sorted_stages():
            flows.setdefault(stage.entry.spec.name, []).append(stage)
        for name, stages in flows.items():
            rows = tuple(stage.measure(now) for stage in stages)
            way = stages[0].entry.spec.way
            self._out.emit(FlowMeasured(name, way, now - self._measured_at, rows))
        self._measured_at = now

    def _sorted_stages(self) -> list[PipelineStage]:
        return [self.stages[key] for key in sorted(self.stages)]
