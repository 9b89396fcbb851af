"""Plays random, overlapping faults in front of an open `inspect`, and then opens a second one.

The faults are those of real nodes without a launcher. Each process keeps its own link rules, reports
them, and loses them when it exits. The observer learns of an exit only from the end of a stream.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from random import Random
from typing import Final

from cluster.config import SECOND, ArchitectureName
from cluster.facts.envelope import Fact
from cluster.facts.observer import ProcessObserved
from cluster.observe.fold.fold import fold
from cluster.observe.view.model import LAB, ClusterView
from cluster.protocol.inputs import FaultChanged
from cluster.runtime.network.faults import TransportFault, TransportFaults
from cluster.values.members import NodeId
from tests.system.truth.runs.delivery import Delivery
from tests.system.truth.runs.late_observer import LateObserver, Schedule, Step

_FRAME_S: Final = 0.25
_LOSS: Final = 0.3
_DELAY_MS: Final = 150
_ARCHITECTURES: Final[tuple[ArchitectureName, ...]] = (
    *("masterless",) * 4,
    *("failover", "majority"),
)


class OpenObserver(LateObserver):
    """A simulated cluster, and the `view` of a dashboard that was opened before the first step."""

    def __init__(self, schedule: Schedule, *, delay_ms: int = _DELAY_MS) -> None:
        super().__init__(schedule._replace(steps=()))
        self.world.watchers.append(self._record_exit)
        self._delay_ms = delay_ms
        self._rules = {name: TransportFaults(Random(0)) for name in self.world.hosts}
        self._delivery, self._delivered = Delivery(self.world), len(self._facts)
        self.view = ClusterView()
        self.received: list[Fact] = []
        self.follow([1, *schedule.steps])

    def follow(self, steps: Sequence[Step]) -> None:
        """Run each step, which is a method of this class with its nodes, or a wait in seconds."""
        for step in steps:
            if isinstance(step, tuple):
                method, *names = step
                getattr(self, method)(*map(NodeId, names))
                self._apply_rules_to_network()
                continue
            for _ in range(round(step / _FRAME_S)):
                self.simulation.run(_FRAME_S)
                self._fold_arrived_facts()

    def second_dashboard(self) -> ClusterView:
        """Open another `inspect`, and return its view. `view` advances to the same time."""
        fresh = self.dashboard()
        self._fold_arrived_facts()
        return fresh

    def snapshots(self) -> list[Fact]:
        """Return what each running node sends first to an observer that has missed facts."""
        return self._snapshots()

    def _fold_arrived_facts(self) -> None:
        facts, self._delivered = self._facts[self._delivered :], len(self._facts)
        arrived = [fact for fact in self._delivery.deliver(facts) if fact.node != LAB]
        self.received += arrived
        self.view = fold(self.view, arrived)

    # --- processes -------------------------------------------------------------------------------

    def kill(self, name: NodeId) -> None:
        self.play([("kill", name)])

    def _record_exit(self, fact: Fact) -> None:
        """Keep the simulator's report of an exit, because it ends the node's stream."""
        if isinstance(fact.payload, ProcessObserved) and fact.payload.state == "gone":
            self._record(fact)

    def leave(self, name: NodeId) -> None:
        """Stop a node as SIGTERM does. A node that can't move its data away is killed."""
        self.world.leave(name)
        self.follow([4])
        if self.world.host(name).node is not None:
            self.kill(name)

    def start(self, name: NodeId) -> None:
        self.stopped_at.pop(name, None)
        self.simulation.start(name)

    def pause(self, name: NodeId) -> None:
        self.play([("pause", name)])

    def resume(self, name: NodeId) -> None:
        self.play([("resume", name)])

    # --- links -----------------------------------------------------------------------------------

    def split(self, *side: NodeId) -> None:
        rest = tuple(name for name in self.world.hosts if name not in side)
        for name in self.world.hosts:
            self.send_rule(name, TransportFault("cut", rest if name in side else side))

    def cut(self, one: NodeId, other: NodeId) -> None:
        self.send_rule(one, TransportFault("cut", (other,)))
        self.send_rule(other, TransportFault("cut", (one,)))

    def cut_one_way(self, sender: NodeId, receiver: NodeId) -> None:
        self.send_rule(sender, TransportFault("cut", (receiver,), "out"))

    def lose(self, *names: NodeId) -> None:
        for name in names or self.world.hosts:
            self.send_rule(name, TransportFault("loss", fraction=_LOSS))

    def end_losses(self) -> None:
        for name in self.world.hosts:
            self.send_rule(name, TransportFault("loss", fraction=0))

    def slow(self, name: NodeId) -> None:
        self.send_rule(name, TransportFault("delay", delay_ms=self._delay_ms))

    def end_delay(self, name: NodeId) -> None:
        self.send_rule(name, TransportFault("delay", delay_ms=0))

    def heal(self, *names: NodeId) -> None:
        for name in names or self.world.hosts:
            self.send_rule(name, TransportFault("heal"))

    def send_rule(self, name: NodeId, request: TransportFault) -> None:
        """Do what `POST /fault` does, unless the node can't respond."""
        host, rules = self.world.host(name), self._rules[name]
        if not host.running:
            return
        for kind, peers in rules.apply(request):
            active, amounts = rules.describe_active(), rules.loss_or_delay_by_peer(kind)
            is_heal = request.kind == "heal" or request.ends_all_rules
            event = FaultChanged(kind, peers, "", is_heal, active, amounts, request.direction)
            self.world._deliver_input(host, event)

    def _apply_rules_to_network(self) -> None:
        network, hosts = self.world.network, self.world.hosts
        network.heal()
        for name, host in hosts.items():
            if host.node is None:
                self._rules[name] = TransportFaults(Random(0))
            rules = self._rules[name]
            for peer in hosts.keys() - {name}:
                address = hosts[peer].http_address
                if rules.is_cut(peer, address, "out"):
                    network.cut(name, peer, both=False)
                if rules.is_cut(peer, address, "in"):
                    network.cut(peer, name, both=False)
                if rules.loss_or_delay_by_peer("loss"):
                    network.set_link_loss(name, peer, _LOSS)
                if rules.loss_or_delay_by_peer("delay"):
                    network.set_link_delay(name, peer, self._delay_ms * SECOND // 1_000)


def draw_overlapping_faults(seed: int) -> Schedule:
    """Return three to seven faults and repairs, followed by the end of every fault. One node that has
    exited can stay away.
    """
    rng = Random(f"open observer {seed}")
    names = [f"n{number}" for number in range(1, rng.choice((4, 5, 5, 6)) + 1)]
    architecture = rng.choice(_ARCHITECTURES)
    repairs: dict[str, Step] = {}
    steps: list[Step] = []
    for _ in range(rng.randint(3, 7)):
        running = [name for name in names if name not in repairs]
        step = rng.choice(_possible_steps(rng, running, repairs.values()))
        match step:
            case ("kill" | "leave", name):
                repairs[name] = "start", name
            case ("pause", name):
                repairs[name] = "resume", name
            case ("start" | "resume", name):
                del repairs[name]
        steps += step, rng.choice((0.25, 1, 3, 6))
    last_steps = list(repairs.values())
    restarts = [step for step in last_steps if step[0] == "start"]
    if restarts and rng.random() < 0.5:
        last_steps.remove(restarts[0])
    steps += *last_steps, 0.25, ("heal",)
    return Schedule(steps, len(names), architecture, seed=seed)


def _possible_steps(rng: Random, running: list[str], repairs: Iterable[Step]) -> list[Step]:
    one, other = rng.sample(running, 2)
    steps: list[Step] = [
        ("split", one),
        ("split", one, other),
        (rng.choice(("cut", "cut_one_way")), one, other),
        rng.choice((("lose",), ("lose", one), ("slow", one))),
        rng.choice((("heal",), ("heal", one))),
        *repairs,
    ]
    if len(running) > 3:
        steps += ("kill", one), ("kill", other), ("leave", one), ("pause", one)
    return steps
