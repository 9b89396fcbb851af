"""Polls an external cluster through its adapter and converts the results to facts.

An adapter, such as `masterless.adapters.serf.adapter`, queries its system and returns a `Poll`. This module
has no code for a specific system. `cluster.observe.polling.registry` lists the supported systems.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Callable
from functools import partial
from importlib import import_module
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.observe.fold.fold import fold
from cluster.observe.health.problems.evidence import unknown_replica_checks
from cluster.observe.polling.adapter import EngineAdapter
from cluster.observe.polling.errors import PollError
from cluster.observe.polling.poll import ELECTION_S, LoggedFact, Poll
from cluster.observe.polling.registry import (
    ENGINES,
    EngineError,
    contains_secret,
    describe_secret_in_address,
    example_addresses,
    is_external_address,
    without_secrets,
)
from cluster.observe.sources.live import LiveSource
from cluster.observe.sources.poll_facts import PollDiffer
from cluster.observe.sources.routed import TunnelledAdapter, with_tunnel_advice
from cluster.observe.sources.sanitize import FINDING_CHARS_MAX, safe_text
from cluster.observe.state.nodes.agreement import member_agreement
from cluster.observe.state.requirements import replicas_in_state
from cluster.observe.tunnels.opening import current_tunnel
from cluster.observe.view.model import ClusterView
from cluster.runtime import clock
from cluster.values.members import Address
from cluster.values.observer.observed import SkippedCheck

WATCH_INTERVAL_S: Final = 1.0
"""Seconds between two polls in `watch_cluster`."""
FALLBACK_ADDRESSES_MAX: Final = 16
"""Maximum number of discovered addresses that are tried in addition to the specified ones."""
INTERVAL_SAMPLES: Final = 9
"""Number of recent polls over which the polling interval is averaged."""
AGAIN_S: Final = 0.25
SETTLED_S: Final = 4.0
"""Seconds that a one-shot command keeps polling while a problem might be transient."""
MEASURES_S: Final = 6.0
"""Additional seconds to keep polling while a measurement is in progress. A busy node responds
slowly, and is also the most likely to be overloaded.
"""
FACTS_MAX: Final = 100_000
"""Maximum number of facts that wait for `drain`. On overflow, the oldest facts are dropped."""
RECHECK: Final = "check again, because the problem might be transient"
FactSink = Callable[[Fact], None]
LogSink = Callable[[LoggedFact], None]


def open_adapter(address: str, on_log_entry: LogSink) -> EngineAdapter:
    """Create the adapter for an external cluster's URL, and pass its log entries to `on_log_entry`.

    Raises EngineError if the scheme is unsupported or the address is invalid.
    """
    scheme, _, rest = address.partition("://")
    engine = ENGINES.get(scheme)
    if engine is None:
        supported = ", ".join(example_addresses())
        raise EngineError(f"unsupported scheme {scheme}://. The supported forms are {supported}")
    if engine.inline_secret is None and contains_secret(address):
        raise EngineError(describe_secret_in_address(address))
    try:
        return import_module(engine.adapter).open_engine(scheme, rest, on_log_entry)
    except ValueError:
        raise EngineError(
            f"invalid address {without_secrets(address)!r}. Use {scheme}://{engine.form}"
        ) from None


class PollIntervalEstimator:
    """An estimate of the interval between polls. It starts at the configured interval."""

    def __init__(self, initial_interval_us: int) -> None:
        self.every_us = initial_interval_us
        self._starts: deque[float] = deque(maxlen=INTERVAL_SAMPLES)

    def update_estimate_us(self, now_s: float) -> int:
        """Record the start of a poll, and return the estimated interval in microseconds.

        The estimate changes only when it is off by about 25%, so that the displayed value is
        stable.
        """
        self._starts.append(now_s)
        if len(self._starts) == INTERVAL_SAMPLES:
            measured = (now_s - self._starts[0]) / (INTERVAL_SAMPLES - 1) * 1e6
            if not 0.8 < measured / self.every_us < 1.25:
                self.every_us = int(float(f"{measured:.2g}"))
        return self.every_us


class ExternalClusterSource:
    """A source that produces facts by repeatedly polling an external cluster."""

    def __init__(
        self,
        address: str,
        fallback_addresses: tuple[str, ...] = (),
        adapter: EngineAdapter | None = None,
    ) -> None:
        """Poll the cluster at `address`, or use an adapter that already exists."""
        self.unsettled = False
        """Whether the last poll found a transient state, so that another poll might give a
        different result.
        """
        self.electing = self.measures = False
        self.polled_at = 0
        """Time of the last poll, in microseconds since 1970."""
        self.last_poll = Poll(0, 0, {})
        self._differ = PollDiffer(clock.now() // 1_000)
        self._on_fact: FactSink = lambda _fact: None
        self._task: asyncio.Task[None] | None = None
        self._buffer: deque[Fact] = deque(maxlen=FACTS_MAX)
        address, tunnel = with_fallback_addresses(address, fallback_addresses), current_tunnel()
        open_url = partial(open_adapter, on_log_entry=self.report)
        self._adapter: EngineAdapter = adapter or (
            TunnelledAdapter(address, tunnel, open_url) if tunnel else open_url(address)
        )
        self._every_s = self._adapter.every_s
        self._interval = PollIntervalEstimator(round(self._every_s * 1e6))

    @property
    def error(self) -> str:
        """The reason why no node can be read, or an empty string if one can."""
        failure = self.failure
        return failure.detail if failure else ""

    @property
    def failure(self) -> PollError | None:
        """The error to report if no node can be polled, or None otherwise. Its message is also
        available as `error`.
        """
        failure = self._adapter.failure
        if failure is None:
            return None
        return PollError(failure.kind, safe_text(failure.detail, FINDING_CHARS_MAX))

    async def poll_once(self) -> list[Fact]:
        """Poll the cluster once, and return facts for the changes since the previous poll."""
        every_us = self._interval.update_estimate_us(asyncio.get_running_loop().time())
        poll = await self._adapter.look(every_us)
        if not isinstance(self._adapter, TunnelledAdapter):
            poll = with_tunnel_advice(poll, self._adapter)
        self.last_poll = poll
        self.unsettled, self.electing = poll.unsettled, poll.electing
        self.measures, self.polled_at = poll.measuring, poll.at
        return self._differ.diff(poll)

    def report_unconfirmed_problems(self) -> list[Fact]:
        """Return facts for the problems that the last poll couldn't confirm yet.

        An unconfirmed problem has no advice, because the advice might be wrong for it.
        """
        poll = self.last_poll
        pending = (
            replace(
                each, next_step=RECHECK * each.alarm, first_step="", short_step="", must_start=()
            )
            for each in poll.pending
        )
        findings = sorted((*poll.findings, *pending), key=lambda finding: not finding.alarm)
        skipped = poll.skipped_checks
        if not poll.pending and not any(finding.alarm for finding in findings):
            unknown = replicas_in_state(poll.evidence, "unknown") if poll.evidence else []
            unfinished = SkippedCheck("a possible problem", "the time limit ended the measurement")
            skipped += unknown_replica_checks([r for r in unknown if r.is_suspect]) or (unfinished,)
        return self._differ.diff(replace(poll, findings=tuple(findings), skipped_checks=skipped))

    def report(self, entry: LoggedFact) -> None:
        """Add an event that no poll has found to the facts of its node."""
        fact = self._differ.fact_from_log(entry)
        if fact is not None:
            self._on_fact(fact)

    def start(self) -> None:
        """Start polling in the background, and buffer the facts until `drain` is called."""
        self._task = asyncio.create_task(self.run(self._buffer.append), name="foreign")

    def drain(self) -> list[Fact]:
        """Return the facts received since the last call. If polling has failed, raise its
        exception.
        """
        if self._task is not None and self._task.done() and not self._task.cancelled():
            self._task.result()
        facts = list(self._buffer)
        self._buffer.clear()
        return facts

    async def run(self, sink: FactSink) -> None:
        """Poll the cluster and pass each fact to `sink` until the task is cancelled."""
        self._on_fact = sink
        loop = asyncio.get_running_loop()
        try:
            # An adapter without `wait` is polled at a fixed interval.
            wait: Callable[[], Awaitable[None]] | None = getattr(self._adapter, "wait", None)
            due = loop.time()
            while True:
                for fact in await self.poll_once():
                    sink(fact)
                due = max(due + self._every_s, loop.time())
                await (wait() if wait else asyncio.sleep(due - loop.time()))
        finally:
            await self._adapter.close()

    async def close(self) -> None:
        task, self._task = self._task, None
        if task is not None:
            task.cancel()
            await asyncio.wait([task])
        await self._adapter.close()


class PollResult(NamedTuple):
    """The state of an external cluster after a poll."""

    view: ClusterView
    at: int
    """Time of the poll in microseconds since 1970."""
    failure: PollError | None
    """The reason why none of the specified nodes could be read, or None if one could."""
    by_address: tuple[tuple[str, PollError], ...] = ()
    """The error of each node that couldn't be read, by its address or name."""

    @property
    def error(self) -> str:
        """The message of `failure`, or an empty string."""
        return self.failure.detail if self.failure else ""


def _poll_result(view: ClusterView, source: ExternalClusterSource) -> PollResult:
    poll = source.last_poll
    errors: list[tuple[str, PollError]] = []
    for name, text in sorted(poll.silent.items()):
        error = PollError(poll.failures.get(name, "other"), safe_text(text, FINDING_CHARS_MAX))
        errors.append((safe_text(name), error))
    # With the poll's own time, slow processing doesn't make nodes appear stale.
    return PollResult(view, source.polled_at, source.failure, tuple(errors))


def _awaits_slow_node(view: ClusterView, poll: Poll) -> bool:
    """Return whether a member's report has expired, although its next request hasn't failed."""
    members = poll.evidence.members if poll.evidence else ()
    reported = {name for name in members if name in view.nodes and view.nodes[name].reported_at}
    return bool(
        reported.difference(poll.rows, poll.silent, member_agreement(view, poll.at).observers)
    )


async def read_cluster(
    address: str, max_wait_s: float = SETTLED_S, on_response: Callable[[], None] = lambda: None
) -> PollResult:
    """Poll an external cluster, and return its state. Raises EngineError if the address is invalid.

    If a problem might be transient, polling continues for up to `max_wait_s` seconds. A problem
    that is still unconfirmed then is reported. `on_response` is called after the first poll if any
    node responded.
    """
    source = ExternalClusterSource(address)
    try:
        facts = await source.poll_once()
        if facts:
            on_response()
        deadline = asyncio.get_running_loop().time() + max_wait_s
        view = fold(ClusterView(), facts)
        while (is_late := _awaits_slow_node(view, source.last_poll)) or source.unsettled:
            is_deciding = source.electing or any(each.alarm for each in source.last_poll.pending)
            extra_s = (
                MEASURES_S if source.measures or is_late else ELECTION_S if is_deciding else 0.0
            )
            if asyncio.get_running_loop().time() >= deadline + (extra_s if max_wait_s else 0.0):
                if max_wait_s and source.unsettled:
                    view = fold(view, source.report_unconfirmed_problems())
                break
            await asyncio.sleep(AGAIN_S)
            view = fold(view, await source.poll_once())
        return _poll_result(view, source)
    finally:
        await source.close()


def with_fallback_addresses(address: str, fallback_addresses: tuple[str, ...]) -> str:
    """Add fallback addresses to a cluster's URL, in case the original nodes are no longer
    reachable.
    """
    base, separator, query = address.partition("?")
    fallbacks = [a for a in fallback_addresses if not base.endswith((f"/{a}", f",{a}", f"@{a}"))]
    if not fallbacks:
        return address
    return ",".join([base.rstrip("/"), *fallbacks[:FALLBACK_ADDRESSES_MAX]]) + separator + query


def open_fact_source(
    address: str, fallback_addresses: tuple[str, ...] = ()
) -> LiveSource | ExternalClusterSource:
    """Return a fact source for the cluster at `address`. Raises EngineError if the address is
    invalid.

    `fallback_addresses` lists fallback addresses for an external cluster.
    """
    if is_external_address(address):
        return ExternalClusterSource(address, fallback_addresses)
    return LiveSource([Address(address)], probe_http=True)


async def watch_cluster(address: str) -> AsyncGenerator[PollResult]:
    """Poll a cluster once a second. Raises EngineError if the address is invalid.

    Each view includes the history of the earlier polls.
    """
    source, view = ExternalClusterSource(address), ClusterView()
    try:
        while True:
            view = fold(view, await source.poll_once())
            yield _poll_result(view, source)
            await asyncio.sleep(WATCH_INTERVAL_S)
    finally:
        await source.close()
