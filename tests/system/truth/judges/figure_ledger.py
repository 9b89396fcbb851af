"""Counts requests and messages where they happen, to judge the figures on the screens.

From a report, the ledger takes only the interval that it covers, and never a count.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Sequence
from itertools import pairwise
from math import ceil
from typing import Any, Final

from cluster.config import SECOND
from cluster.facts.envelope import Fact
from cluster.facts.node import MetricsReported, NodeStarted
from cluster.facts.observer import WorkloadCounted
from cluster.observe.fold.fold import fold
from cluster.observe.view.message_rates import message_family_of
from cluster.protocol.messages import KINDS, Compound, GetRequest, Refusal
from cluster.sim.interactive.commands import SimCommand
from tests.system.truth.runs.delivery import StreamedCluster

CLIENTS: Final = "lab"


class Ledger:
    def __init__(self) -> None:
        self.events: dict[tuple[str, str], list[tuple[int, int]]] = defaultdict(list)
        """The end and the duration of each event, by its source and its kind."""
        self.reported: dict[str, list[tuple[int, int]]] = defaultdict(list)
        """The intervals of the reports that have reached the dashboard."""
        self._totals_at = 0

    def add(self, source: str, kinds: Iterable[str], at: int, took_us: int = 0) -> None:
        for kind in kinds:
            self.events[source, kind].append((at, took_us))

    def note_reports(self, facts: Iterable[Fact]) -> None:
        for fact in facts:
            if not isinstance(fact.payload, MetricsReported | WorkloadCounted):
                continue
            began = fact.at - fact.payload.interval_us
            # The workload reports totals of writes, so an interval needs a report at both ends.
            if fact.node != CLIENTS or began == self._totals_at:
                self.reported[fact.node].append((began, fact.at))
            if fact.node == CLIENTS:
                self._totals_at = fact.at

    def durations(self, source: str, kind: str, began: int, ended: int) -> list[int]:
        return [took for at, took in self.events[source, kind] if began < at <= ended]

    def reported_count(self, source: str, kind: str, end: int) -> tuple[float, float]:
        """Return the events in the reported part of the second before `end`, and the size of that part."""
        count = covered = 0.0
        for began, ended in self.reported[source]:
            if (overlap := min(ended, end) - max(began, end - SECOND)) > 0:
                count += len(self.durations(source, kind, began, ended)) * overlap / (ended - began)
                covered += overlap / SECOND
        return count, covered

    def latency_ms(
        self, nodes: Iterable[str], kind: str, end: int, percent: int, span_us: int = SECOND
    ) -> float | None:
        times: list[int] = []
        for node in nodes:
            for began, ended in self.reported[node]:
                if end - span_us < ended <= end:
                    times += self.durations(node, f"timed {kind}", began, ended)
        return sorted(times)[ceil(len(times) * percent / 100) - 1] / 1_000 if times else None

    def longest_silence_us(self, source: str, now: int) -> int:
        """Return the longest time without a saved write."""
        times = [*(at for at, _ in self.events[source, "saved"]), now]
        return max((later - earlier for earlier, later in pairwise(times)), default=0)


def _kinds_of(request: Any, response: Any, took_us: int) -> list[str]:
    kind = "reads" if isinstance(request, GetRequest) else "writes"
    is_served = not isinstance(response, Refusal) and getattr(response, "outcome", "ok") == "ok"
    timed = ["timed ops", f"timed {kind}"] if is_served or took_us else []
    saved = ["saved"] if is_served and kind == "writes" else []
    return ["ops", kind, "served" if is_served else "failed", *timed, *saved]


def tap_simulation(simulation: Any, ledger: Ledger) -> None:
    """Enter each packet, each response of a node and each outcome at a client in the ledger."""
    world, totals = simulation.world, simulation.players.totals
    send, ask, end = world._send, world.ask, totals.end

    reported_at: dict[str, int] = {}

    def on_fact(fact: Fact) -> None:
        if isinstance(fact.payload, MetricsReported | WorkloadCounted | NodeStarted):
            reported_at[fact.node] = world.now

    def add(source: str, kinds: Iterable[str], took_us: int = 0) -> None:
        """An event that follows a report in the same microsecond belongs to the next report."""
        ledger.add(source, kinds, world.now + (reported_at.get(source) == world.now), took_us)

    def on_send(host, effect) -> None:
        body = effect.packet.body
        for each in body.messages if isinstance(body, Compound) else (body,):
            add(host.name, ("messages", message_family_of(KINDS[type(each)])))
        send(host, effect)

    def on_ask(name, request, then) -> None:
        began = world.now

        def on_response(response) -> None:
            if response is not None and hasattr(request, "key"):
                add(name, _kinds_of(request, response, world.now - began), world.now - began)
            then(response)

        ask(name, request, on_response)

    def on_end(operation) -> None:
        add(CLIENTS, ["succeeded" if operation.outcome == "ok" else "gave up"])
        if operation.is_mutation:
            add(CLIENTS, ["saved" if operation.outcome == "ok" else "failed"])
        end(operation)

    world.watchers.append(on_fact)
    world._send, world.ask, totals.end = on_send, on_ask, on_end


Channel = Callable[[Sequence[Fact], int], Sequence[Fact]]
"""Takes the new facts and the time, and returns the facts that reach the dashboard."""


class CountedCluster(StreamedCluster):
    def __init__(self, channel: Channel, nodes: int, **options: Any) -> None:
        self.ledger, self._channel, self._is_tapped = Ledger(), channel, False
        self.hints: dict[str, list[tuple[int, Counter[str]]]] = defaultdict(list)
        """The number of hints on each node over time, by their target."""
        super().__init__(nodes, **options)

    def send(self, command: SimCommand) -> bool:
        if not self._is_tapped:
            self.world, self._is_tapped = self.session.simulation.world, True
            tap_simulation(self.session.simulation, self.ledger)
            self.world.watchers.append(self._count_hints)
        response = self.respond_to(command)
        facts = self._channel(response.facts, response.now)
        self.ledger.note_reports(facts)
        self.view, self.now = fold(self.view, facts), response.now
        return not response.behind

    def _count_hints(self, fact: Fact) -> None:
        host = self.world.hosts.get(fact.node)
        if host is not None and host.node is not None:
            counts = {each.target: each.count for each in host.node.hints.counts_by_target()}
            self.hints[fact.node].append((self.world.now, Counter(counts)))
