"""A running pipeline stage, and the worker that processes the items of one or more stages."""

from __future__ import annotations

from collections import deque
from typing import NamedTuple

from cluster.config import FlowConfig, TimeUs
from cluster.node.streams.links import LinkReceiver, LinkSender
from cluster.node.streams.pipeline import ConstantRateSource, TokenBucket
from cluster.protocol.messages import NO_LIMIT, FlowItem
from cluster.values.members import NodeId
from cluster.values.pipelines import FlowEntry, StageRow

NextWorkTimeUs = int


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
        self.in_progress = 0
        self.inlet = LinkReceiver(config) if index else None
        self.outlet = LinkSender() if index + 1 < len(spec.stages) else None
        self.source: ConstantRateSource | None = None
        if not index:
            self.source = ConstantRateSource(self.spec.rate_per_s, now, spec.lasting_us)
        self.bucket = TokenBucket(self.spec.limit_per_s, config, now)
        self.ready_since = now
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
    def uses_backpressure(self) -> bool:
        return self.entry.spec.way == "demand"

    def neighbour_node(self, stage_offset: int) -> NodeId:
        """Return the node of the upstream stage (`stage_offset` is -1) or the downstream stage (`stage_offset` is
        +1).
        """
        return self.entry.spec.stages[self.index + stage_offset].node

    @property
    def item_count(self) -> int:
        """The number of items in the stage that are queued, in progress or waiting to be sent."""
        pending = len(self.outlet.pending) if self.outlet is not None else 0
        return len(self.queue) + self.in_progress + pending

    # --- incoming items ----------------------------------------------------------------------

    def take_from_source(self, now: int) -> None:
        """Move waiting items from the source into this stage's queue. With the `demand` strategy
        (backpressure), take only as many items as the next stage has requested.
        """
        source, outlet = self.source, self.outlet
        if source is None or outlet is None:
            return
        count = min(source.waiting_count(now), self._config.arrivals_max)
        if self.uses_backpressure:
            capacity = min(
                outlet.remaining_demand - len(self.queue) - self.in_progress,
                self.limit - self.item_count,
            )
            count = min(count, max(0, capacity))
        for number in range(source.taken + 1, source.taken + count + 1):
            since = now if self.uses_backpressure else source.arrival_time(number)
            self.enqueue_or_reject(WaitingItem(number, 0, since))
        source.taken += count

    def next_arrival_time(self) -> TimeUs | None:
        """Return the time at which the source will have its next item. Return None if the source is
        exhausted, or if the next stage hasn't requested more items.
        """
        source, outlet = self.source, self.outlet
        if source is None or outlet is None:
            return None
        if self.uses_backpressure and outlet.remaining_demand <= len(self.queue) + self.in_progress:
            return None
        return source.next_arrival_time()

    def enqueue_or_reject(self, item: WaitingItem) -> None:
        """Add an item to the queue, or count it as rejected if the stage is full."""
        if self.item_count >= self.limit:
            self.refused += 1
            return
        self.entered += 1
        self.queue.append(item)
        self.longest = max(self.longest, self.item_count)

    def demand_to_send(self) -> int:
        """Return the number of additional items to request from upstream now."""
        inlet, spec = self.inlet, self.entry.spec
        if inlet is None:
            return 0
        if not self.uses_backpressure:
            return NO_LIMIT - inlet.requested
        capacity = spec.max_demand - inlet.outstanding_demand - self.item_count
        return capacity if capacity >= spec.max_demand - spec.low_watermark else 0

    @property
    def completed_count(self) -> int:
        """The number of received items that are no longer in this stage."""
        had = self.inlet.received_total if self.inlet is not None else 0
        return had - min(had, self.item_count)

    # --- processing --------------------------------------------------------------------------

    def is_downstream_ready(self, now: int) -> bool:
        """Return whether the downstream stage can accept another item, and record when it became
        ready.
        """
        ready = self.outlet is None or self.outlet.remaining_demand > self.in_progress
        if ready and not self._downstream_ready:
            self.ready_since = now
        self._downstream_ready = ready
        return ready

    def start_next_item(self, start_us: int) -> WaitingItem:
        self.bucket.take(start_us)
        self.in_progress += 1
        return self.queue.popleft()

    def finish_item(self, item: WaitingItem, at: int) -> None:
        self.in_progress -= 1
        age = item.age_us + max(0, at - item.since)
        if self.outlet is not None:
            self.outlet.pending.append(FlowItem(item.number, age))
        else:
            self.record_item_latencies((age,))

    def record_item_latencies(self, ages_us: tuple[int, ...]) -> None:
        """Record that items have left this stage, and sample their ages for the latency metrics. An
        item leaves when it is forwarded, or when the last stage completes it.
        """
        self.left += len(ages_us)
        capacity = self._config.latencies_max - len(self._ages)
        self._ages += ages_us[: max(0, capacity)]

    # --- metrics -----------------------------------------------------------------------------

    def take_metrics(self, now: int) -> StageRow:
        """Return the stage's metrics and start a new measurement interval."""
        row = self.metrics_row(now)
        self._ages = []
        self.longest = row.queue
        return row

    def metrics_row(self, now: int) -> StageRow:
        ages = sorted(self._ages)
        inlet, outlet, source = self.inlet, self.outlet, self.source
        return StageRow(
            stage=self.spec.name,
            index=self.index,
            kind=self.spec.kind,
            queue=self.item_count,
            longest=self.longest,
            limit=self.limit,
            entered=self.entered,
            left=self.left,
            refused=self.refused,
            lost=outlet.lost_count if outlet is not None else 0,
            waiting=source.waiting_count(now) if source is not None else 0,
            waited_us=source.oldest_wait_us(now) if source is not None else 0,
            asked=inlet.outstanding_demand if inlet is not None and self.uses_backpressure else 0,
            granted=max(0, outlet.requested - outlet.sent)
            if outlet is not None and self.uses_backpressure
            else 0,
            p50_us=ages[(len(ages) - 1) // 2] if ages else 0,
            p99_us=ages[(len(ages) - 1) * 99 // 100] if ages else 0,
            is_cut_off=outlet is not None and outlet.is_down,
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

    def remove_stage(self, stage: PipelineStage) -> None:
        self.stages.remove(stage)
        if self._work is not None and self._work[0] is stage:
            self._work = None

    def run_due_work(self, now: int) -> NextWorkTimeUs | None:
        """Perform all work that is due by `now`. Return the time of the next work, or None if there
        is none.
        """
        while True:
            if self._work is not None:
                if self._free_at > now:
                    return self._free_at
                stage, item = self._work
                self._work = None
                stage.finish_item(item, self._free_at)
            chosen = self._choose_stage(now)
            if chosen is None:
                return None
            start, stage = chosen
            if start > now:
                return start
            self._work = stage, stage.start_next_item(start)
            self._free_at = start + stage.spec.cost_us

    def _choose_stage(self, now: int) -> tuple[NextWorkTimeUs, PipelineStage] | None:
        """Return the start time and the stage of the next item to process, or None if no stage is
        ready.
        """
        earliest = max(self._free_at, now - self._config.catch_up_us)
        best: tuple[int, int, int] | None = None
        for position, stage in enumerate(self.stages):
            if stage.queue and stage.is_downstream_ready(now):
                since = stage.queue[0].since
                start = max(earliest, since, stage.ready_since, stage.bucket.next_token_time())
                rank = (start, since, position)
                best = rank if best is None or rank < best else best
        return (best[0], self.stages[best[2]]) if best is not None else None
