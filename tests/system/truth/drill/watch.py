"""Watches a simulated cluster during a lasting, unannounced fault, as an open `inspect` does."""

from __future__ import annotations

from itertools import permutations, product
from random import Random
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.config import MS, PROFILES
from cluster.facts.envelope import Fact
from cluster.facts.observer import ProcessObserved
from cluster.observe.fold.fold import fold
from cluster.observe.health.findings import HealthReport, assess_health
from cluster.observe.health.restarts import reason_to_delay_restart
from cluster.observe.health.verdict import brief_verdict
from cluster.observe.view.model import LAB, ClusterView
from cluster.observe.view.status_line import StatusLine
from cluster.protocol.effects import Response
from cluster.protocol.messages import PutRequest, WriteResponse
from tests.system.truth.drill.cluster import DrillCluster, Vantage
from tests.system.truth.runs.delivery import Delivery
from tests.system.truth.runs.late_observer import Schedule

SAMPLES_PER_S: Final = 5
FAULT_S: Final = 90
RECOVERY_MAX_S: Final = 120
LATE_AT_S: Final = (31, 58, 85, 100)
"""Seconds after the start of the fault at which `status` runs and a second dashboard opens."""
AMOUNTS: Final = (
    ("loss", (10,)),
    ("loss", (30,)),
    ("loss", (50,)),
    ("delay", (600, 900)),
    ("pauses", (2, 3)),
    ("cut", (0,)),
    ("everywhere", (20, 30)),
    ("crashes", (4, 6)),
    ("kill", (0,)),
    ("split", (0,)),
    ("flap", (4, 7, 10)),
    ("one-way", (40, 60)),
)
"""The faults that twelve consecutive seeds have, with their percentages, milliseconds or seconds."""


class Scenario(NamedTuple):
    """A fault of `AMOUNTS`, "rolling", "blip", or "loss-then-" with kill, outage, split or lone-split."""

    fault: str
    amount: int = 0
    node: str = "n4"
    nodes: int = 5
    architecture: str = "masterless"
    profile: str = "lan"
    seed: int = 1

    @classmethod
    def draw(cls, seed: int) -> Scenario:
        rng = Random(f"watch {seed}")
        fault, amounts = AMOUNTS[seed % len(AMOUNTS)]
        nodes = rng.randint(4, 7)
        return cls(
            fault,
            amount=rng.choice(amounts),
            node=f"n{rng.randint(1, nodes)}",
            nodes=nodes,
            architecture=rng.choice(("masterless", "masterless", "failover", "majority")),
            profile=rng.choice(("lan", "interactive")),
            seed=seed,
        )


class Sample(NamedTuple):
    report: HealthReport
    banner: StatusLine
    delays_restart: bool

    @classmethod
    def of(cls, view: ClusterView, now: int) -> Sample:
        delays_restart = bool(reason_to_delay_restart(view, now))
        return cls(assess_health(view, now), brief_verdict(view, now, 100), delays_restart)


class LateSamples(NamedTuple):
    """The verdicts of three observers at one moment."""

    watching: Sample
    dashboard: Sample
    status: Sample


class WatchedCluster(DrillCluster):
    def __init__(self, scenario: Scenario) -> None:
        super().__init__(
            Schedule(
                (),
                nodes=scenario.nodes,
                architecture=scenario.architecture,
                seed=scenario.seed,
                config=PROFILES[scenario.profile],
            )
        )
        self.scenario = scenario
        self.view = ClusterView()
        self.samples: list[Sample] = []
        self.late: list[LateSamples] = []
        self.faulty = {scenario.node}
        """The nodes that a right headline names."""
        self.failed_writes = 0
        self._delivery, self._delivered = Delivery(self.world), len(self._facts)
        self._cut_off: tuple[str, ...] = ()
        self._held: list[Fact] = []
        self._write(0)
        self.watch(4)
        assert self.samples[-1].report.state == "HEALTHY", self.samples[-1].banner
        self.samples.clear()

    def _write(self, number: int) -> None:
        name = self.simulation.nodes[number % self.scenario.nodes]
        if self.world.host(name).running:
            request = PutRequest(b"k%d" % number, b"x", "text/plain", {})
            self.world.ask(name, request, self._count_failure)
        self.world.after(300 * MS, lambda: self._write(number + 1))

    def _count_failure(self, response: Response | None) -> None:
        self.failed_writes += isinstance(response, WriteResponse) and response.outcome != "ok"

    def watch(self, seconds: float) -> None:
        for _ in range(round(seconds * SAMPLES_PER_S)):
            self.simulation.run(1 / SAMPLES_PER_S)
            self._receive()
            self.samples.append(Sample.of(self.view, self.now))
            if len(self.samples) / SAMPLES_PER_S in LATE_AT_S:
                self.late.append(self.open_late_observers())

    def open_late_observers(self) -> LateSamples:
        dashboard = self.view_from(Vantage("all"), is_dashboard=True)
        status = self.view_from(Vantage("all"))
        return LateSamples(
            self.samples[-1], Sample.of(dashboard, self.now), Sample.of(status, self.now)
        )

    def _receive(self, *observations: Fact) -> None:
        facts, self._delivered = self._facts[self._delivered :], len(self._facts)
        facts = [*self._held, *facts]
        self._held = [fact for fact in facts if fact.node in self._cut_off]
        facts = [fact for fact in facts if fact.node not in self._cut_off]
        arrived = self._delivery.deliver([*facts, *observations])
        self.view = fold(self.view, [fact for fact in arrived if fact.node != LAB])

    def crash(self, name: str) -> None:
        """Kill a process, whose host then closes the observer's connection."""
        self.do("kill", name)
        gone = ProcessObserved(name, "gone", pid=0, http_address="")
        self._receive(replace(self._facts[-1], node=LAB, at=self.now, payload=gone))

    def isolate(self, name: str, seconds: float) -> None:
        """Take a host's link down for some time."""
        for peer in self.simulation.nodes:
            if peer != name:
                self.world.network.cut(name, peer)
        self.watch(seconds)
        self.world.network.heal()

    def cut_uplink(self, names: tuple[str, ...], seconds: float, *, is_read: bool) -> None:
        """Separate some hosts from their peers, and from the observer unless it `is_read`."""
        for name, peer in product(names, set(self.simulation.nodes).difference(names)):
            self.world.network.cut(name, peer)
        self._cut_off = () if is_read else names
        self.watch(seconds)
        self._cut_off = ()
        self.world.network.heal()

    def run_fault(self, seconds: int = FAULT_S) -> WatchedCluster:
        fault, amount, node, *_ = self.scenario
        self._impair_links()
        if fault.startswith("loss-then-"):
            self.watch(seconds / 2)
        self._fail_cleanly(fault.removeprefix("loss-then-"))
        for _ in range({"pauses": seconds // 10, "blip": 1}.get(fault, 0)):
            self.do("pause", node)
            self.watch(amount)
            self.do("resume", node)
            self.watch(10 - amount)
        for _ in range(seconds // (3 * amount) if fault == "flap" else 0):
            self.isolate(node, amount)
            self.watch(2 * amount)
        restarts = {"crashes": [node] * (seconds // 15), "rolling": self.simulation.nodes}
        for name in restarts.get(fault, ()):
            self.crash(name)
            self.watch(amount)
            self.do("start", name)
            self.watch(15 - amount)
        self.watch(seconds - len(self.samples) / SAMPLES_PER_S)
        return self

    def _impair_links(self) -> None:
        fault, amount, node, *_ = self.scenario
        for link in permutations(self.simulation.nodes, 2):
            is_lossy = node == link[0] if fault == "one-way" else "loss" in fault and node in link
            if fault == "everywhere" or is_lossy:
                self.world.network.set_link_loss(*link, amount / 100)
            elif fault == "delay" and node in link:
                self.world.network.set_link_delay(*link, amount * MS)
        if fault == "everywhere":
            self.faulty = set()

    def _fail_cleanly(self, fault: str) -> None:
        node = self.scenario.node
        peers = [name for name in self.simulation.nodes if name != node]
        if fault == "cut":
            self.world.network.cut(node, peers[0])
            self.faulty.add(peers[0])
        elif fault in ("split", "lone-split"):
            self.do("split", *([node, peers[-1]] if fault == "split" else [node]))
            self.faulty.update(peers)
        for name in {"kill": [node], "outage": peers[:3]}.get(fault, ()):
            self.do("power-off", name)

    def repair(self) -> None:
        """End the fault, and watch until the badge has been HEALTHY for 12 seconds."""
        self.do("heal")
        for name in list(self.stopped_at):
            self.do("start", name)
        self.watch(12)
        for _ in range(RECOVERY_MAX_S - 12):
            if {each.report.state for each in self.samples[-12 * SAMPLES_PER_S :]} == {"HEALTHY"}:
                return
            self.watch(1)
