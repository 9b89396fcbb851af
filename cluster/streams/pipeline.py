"""Definitions of pipelines: sequences of stages that each run on one node.

The model follows Elixir's GenStage (hexdocs.pm/gen_stage). A producer emits items, a consumer
requests them, and a relay (GenStage's producer-consumer) does both. No stage sends more items than
were requested. For comparison, a pipeline can instead use unbounded queues or shed load when a
queue is full. The `stage` module runs the stages.
"""

from __future__ import annotations

from typing import Annotated, Final, Literal

from msgspec import Meta, Struct

from cluster.config import SECOND, FlowConfig
from cluster.membership.members import Count, Name, NodeId

Way = Literal["unbounded", "shed", "demand"]
"""A pipeline's strategy for items that arrive faster than they can be processed.

- `unbounded`: Items wait in unbounded queues.
- `shed`: A full queue rejects further items.
- `demand`: Stages request items, and the excess waits at the source.
"""
StageKind = Literal["producer", "relay", "consumer"]

FLOW_NAME_PATTERN: Final = r"^[A-Za-z0-9_-][A-Za-z0-9_.-]{0,31}\Z"
FlowName = Annotated[str, Meta(pattern=FLOW_NAME_PATTERN)]
WorkerName = Annotated[str, Meta(pattern=r"^[A-Za-z0-9_.-]{0,32}\Z")]

MAX_DEMAND: Final = 1_000
"""Default limit on the items that a stage has requested or queued. It matches GenStage's default.
"""
HALF_OF_MAX_DEMAND: Final = -1
"""Value of `min_demand` that means half of `max_demand`, which is GenStage's default."""


class StageSpec(Struct, frozen=True, forbid_unknown_fields=True):
    """The definition of one stage of a pipeline."""

    name: FlowName
    kind: StageKind
    node: Name
    """The node that runs the stage. Stages never move to another node."""
    cost_us: Annotated[int, Meta(ge=0, le=60_000_000)] = 0
    """Time to process one item, in microseconds."""
    rate_per_s: Annotated[int, Meta(ge=0, le=2**31)] = 0
    """For a producer, the number of items per second that arrive at its source, regardless of
    demand.
    """
    limit_per_s: Annotated[int, Meta(ge=0, le=2**31)] = 0
    """Maximum number of items per second that the stage starts, or 0 for no limit."""
    worker: WorkerName = ""
    """Name of a worker to share with other stages on the same node, in any pipeline. A worker
    processes one item at a time, oldest first. If empty, the stage has its own worker.
    """


class FlowSpec(Struct, frozen=True, forbid_unknown_fields=True):
    """A client's definition of a pipeline, with a producer, any number of relays and a consumer."""

    name: FlowName
    way: Way
    stages: Annotated[tuple[StageSpec, ...], Meta(min_length=2, max_length=64)]
    max_demand: Annotated[int, Meta(ge=1, le=2**31)] = MAX_DEMAND
    min_demand: Annotated[int, Meta(ge=HALF_OF_MAX_DEMAND, le=2**31)] = HALF_OF_MAX_DEMAND
    """Number of requested or queued items at or below which a stage requests more."""
    queue_max: Annotated[int, Meta(ge=1, le=2**31)] = MAX_DEMAND
    """Maximum number of items in one stage of a `shed` pipeline."""
    lasting_us: Annotated[int, Meta(ge=0, le=2**53)] = 0
    """Time for which items arrive after the producer starts, in microseconds, or 0 for no limit."""

    @property
    def low(self) -> int:
        """The level at which a stage requests more items. It is `min_demand`, which defaults to
        half of `max_demand`.
        """
        return self.max_demand // 2 if self.min_demand == HALF_OF_MAX_DEMAND else self.min_demand


class FlowEntry(Struct, frozen=True, array_like=True):
    """A pipeline definition with a version, as nodes exchange it. If two entries have the same
    pipeline name, the one with the higher `order` wins.
    """

    spec: FlowSpec
    version: Count
    """Time at which the pipeline was declared or stopped. It is always above the previous version.
    """
    by: Name
    stopped: bool = False

    @property
    def order(self) -> tuple[int, NodeId]:
        return (self.version, self.by)


class StageRow(Struct, frozen=True, array_like=True):
    """The metrics of one stage. Totals are counted since its node started."""

    stage: str
    index: int
    """Position of the stage in the pipeline, starting at 0."""
    kind: StageKind
    queue: int
    """Number of items in the stage that are queued, in progress or waiting to be sent."""
    longest: int
    """Highest value of `queue` since the previous measurement."""
    limit: int
    """Maximum possible value of `queue`."""
    entered: int
    """Total number of items that the stage accepted."""
    left: int
    """Total number of items that the stage forwarded or, for a consumer, completed."""
    refused: int
    """Total number of items that were rejected because the stage was full."""
    lost: int
    """Total number of forwarded items that were lost to a broken link or a failure of the next
    stage.
    """
    waiting: int = 0
    """For a producer, the number of items that are waiting at its source."""
    waited_us: int = 0
    """Time for which the oldest item at the source has waited, in microseconds."""
    asked: int = 0
    """In a `demand` pipeline, the number of items that were requested from upstream and haven't
    arrived.
    """
    granted: int = 0
    """In a `demand` pipeline, the number of items that were requested from downstream and haven't
    been sent.
    """
    p50_us: int = 0
    """Median age of the items that left the stage since the previous measurement, in microseconds,
    or 0 if there were none. Age starts when an item arrives at the source or, with `demand`, is
    taken from it. It excludes network time, so clock differences between nodes don't affect it.
    """
    p99_us: int = 0


def invalid_reason(spec: FlowSpec, config: FlowConfig) -> str:
    """Return the reason that a pipeline definition is invalid, or an empty string if it is valid."""
    kinds = [stage.kind for stage in spec.stages]
    inner = kinds[1:-1]
    if kinds[0] != "producer" or kinds[-1] != "consumer" or any(k != "relay" for k in inner):
        return "a pipeline must have a producer, any number of relays and a consumer, in that order"
    if len(kinds) > config.stages_max:
        return f"a pipeline can have at most {config.stages_max} stages"
    if len({stage.name for stage in spec.stages}) < len(kinds):
        return "stage names must be unique"
    if any(stage.rate_per_s for stage in spec.stages[1:]):
        return "only a producer can have a rate_per_s"
    if not 0 < spec.stages[0].rate_per_s <= config.rate_max:
        return f"the producer's rate_per_s must be between 1 and {config.rate_max:,}"
    if max(stage.limit_per_s for stage in spec.stages) > config.rate_max:
        return f"limit_per_s must be at most {config.rate_max:,}"
    if spec.max_demand > config.demand_max:
        return f"max_demand must be at most {config.demand_max:,}"
    if spec.low >= spec.max_demand:
        return "min_demand must be less than max_demand"
    if spec.queue_max > config.queue_max:
        return f"queue_max must be at most {config.queue_max:,}"
    return ""


class PipelineRegistry:
    """The latest definition of every pipeline that a node knows.

    Every node keeps all definitions, so that a restarted node can learn them again. A stopped
    pipeline is kept until its space is needed, because an outdated entry could otherwise restart
    it. The registry isn't persisted, so a restart of the whole cluster removes all pipelines.
    """

    def __init__(self, config: FlowConfig) -> None:
        self._config = config
        self._entries: dict[str, FlowEntry] = {}

    def get(self, name: str) -> FlowEntry | None:
        return self._entries.get(name)

    def all(self) -> tuple[FlowEntry, ...]:
        """Return all entries, including stopped pipelines, sorted by name."""
        return tuple(self._entries[name] for name in sorted(self._entries))

    def has_room(self, name: str) -> bool:
        entries = self._entries
        return (
            name in entries
            or len(entries) < self._config.flows_max
            or any(entry.stopped for entry in entries.values())
        )

    def learn(self, entry: FlowEntry) -> bool:
        """Store an entry if it is newer than the known one and there is space. Return whether it
        was stored.
        """
        name = entry.spec.name
        known = self._entries.get(name)
        if (known is not None and entry.order <= known.order) or not self.has_room(name):
            return False
        if known is None and len(self._entries) >= self._config.flows_max:
            stopped = [e for e in self._entries.values() if e.stopped]
            oldest = min(stopped, key=lambda e: (e.order, e.spec.name))
            if entry.order <= oldest.order:
                return False
            del self._entries[oldest.spec.name]
        self._entries[name] = entry
        return True


class ArrivalSource:
    """A source at which items arrive at a constant rate, regardless of demand.

    Items also arrive while the producer's process is paused. Each item's arrival time follows from
    its number, so a backlog of any length needs only a counter. Times are integer microseconds,
    which keeps runs reproducible.
    """

    def __init__(self, rate_per_s: int, began: int, lasting_us: int) -> None:
        self._rate = rate_per_s
        self._started_at = began
        self._duration_us = lasting_us
        self.taken = 0

    def arrived(self, now: int) -> int:
        span = max(0, now - self._started_at)
        if self._duration_us:
            span = min(span, self._duration_us)
        return span * self._rate // SECOND

    def arrival_time(self, number: int) -> int:
        """Return the arrival time of an item. Items are numbered from 1."""
        return self._started_at - (-number * SECOND // self._rate)

    def waiting(self, now: int) -> int:
        return self.arrived(now) - self.taken

    def waited_us(self, now: int) -> int:
        """Return how long the oldest waiting item has waited, in microseconds, or 0 if none is
        waiting.
        """
        return now - self.arrival_time(self.taken + 1) if self.waiting(now) else 0

    def next_at(self) -> int | None:
        """Return the arrival time of the next item to take, or None if the source is exhausted."""
        at = self.arrival_time(self.taken + 1)
        exhausted = self._duration_us and at - self._started_at > self._duration_us
        return None if exhausted else at


class TokenBucket:
    """A rate limiter that allows `rate_per_s` items per second, with short bursts. 0 means no
    limit.
    """

    def __init__(self, rate_per_s: int, config: FlowConfig, now: int) -> None:
        self._rate = rate_per_s
        self._capacity = max(SECOND, rate_per_s * config.burst_us)
        """Capacity of the bucket, in millionths of an item."""
        self._tokens: int = self._capacity
        self._updated_at: int = now

    def ready_at(self) -> int:
        """Return the earliest time at which the next item may be taken."""
        if not self._rate or self._tokens >= SECOND:
            return self._updated_at
        return self._updated_at - ((self._tokens - SECOND) // self._rate)

    def take(self, at: int) -> None:
        """Consume one token at the time `at`, which must not be before `ready_at()`."""
        if self._rate:
            at = max(at, self._updated_at)
            self._tokens = (
                min(self._capacity, self._tokens + (at - self._updated_at) * self._rate) - SECOND
            )
            self._updated_at = at
