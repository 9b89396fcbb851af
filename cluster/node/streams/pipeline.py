"""Validates and stores the definitions of pipelines, and limits the rates of their stages."""

from __future__ import annotations

from cluster.config import SECOND, FlowConfig, TimeUs
from cluster.values.pipelines import FlowEntry, FlowSpec


def spec_error_message(spec: FlowSpec, config: FlowConfig) -> str:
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
    if spec.low_watermark >= spec.max_demand:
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

    def has_capacity_for(self, name: str) -> bool:
        entries = self._entries
        return (
            name in entries
            or len(entries) < self._config.flows_max
            or any(entry.stopped for entry in entries.values())
        )

    def store_if_newer(self, entry: FlowEntry) -> bool:
        """Store an entry if it is newer than the known one and there is space. Return whether it
        was stored.
        """
        name = entry.spec.name
        known = self._entries.get(name)
        if (
            known is not None and entry.precedence_key <= known.precedence_key
        ) or not self.has_capacity_for(name):
            return False
        if known is None and len(self._entries) >= self._config.flows_max:
            stopped = [e for e in self._entries.values() if e.stopped]
            oldest = min(stopped, key=lambda e: (e.precedence_key, e.spec.name))
            if entry.precedence_key <= oldest.precedence_key:
                return False
            del self._entries[oldest.spec.name]
        self._entries[name] = entry
        return True


class ConstantRateSource:
    """A source at which items arrive at a constant rate, regardless of demand.

    Items also arrive while the producer's process is paused. Each item's arrival time follows from
    its number, so a backlog of any length needs only a counter. Times are integer microseconds,
    which keeps runs reproducible.
    """

    def __init__(self, rate_per_s: int, start_us: int, duration_us: int) -> None:
        self._rate = rate_per_s
        self._started_at = start_us
        self._duration_us = duration_us
        self.taken = 0

    def produced_count(self, now: int) -> int:
        span = max(0, now - self._started_at)
        if self._duration_us:
            span = min(span, self._duration_us)
        return span * self._rate // SECOND

    def arrival_time(self, item_number: int) -> TimeUs:
        """Return the arrival time of an item. Items are numbered from 1."""
        return self._started_at - (-item_number * SECOND // self._rate)

    def waiting_count(self, now: int) -> int:
        return self.produced_count(now) - self.taken

    def oldest_wait_us(self, now: int) -> int:
        """Return how long the oldest waiting item has waited, in microseconds, or 0 if none is
        waiting.
        """
        return now - self.arrival_time(self.taken + 1) if self.waiting_count(now) else 0

    def next_arrival_time(self) -> TimeUs | None:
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

    def next_token_time(self) -> TimeUs:
        """Return the earliest time at which the next item may be taken."""
        if not self._rate or self._tokens >= SECOND:
            return self._updated_at
        return self._updated_at - ((self._tokens - SECOND) // self._rate)

    def take(self, at: int) -> None:
        """Consume one token at the time `at`, which must not be before `next_token_time()`."""
        if self._rate:
            at = max(at, self._updated_at)
            self._tokens = (
                min(self._capacity, self._tokens + (at - self._updated_at) * self._rate) - SECOND
            )
            self._updated_at = at
