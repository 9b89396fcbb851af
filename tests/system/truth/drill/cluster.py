"""A simulated cluster with random faults, and the views of the observers that inspect it."""

from __future__ import annotations

import asyncio
from functools import partial
from itertools import product
from random import Random
from typing import Final, Literal, NamedTuple

from msgspec.structs import replace

from cluster.config import DEMO, LAN, MS, SECOND
from cluster.facts.envelope import Fact
from cluster.facts.observer import HttpConnectionProbed
from cluster.observe.fold.fold import fold
from cluster.observe.sources.history import first_view
from cluster.observe.state.data.coverage import REFUSING_US
from cluster.observe.view.model import OBSERVER, ClusterView
from cluster.protocol.effects import Response
from cluster.protocol.inputs import DrainCommand
from cluster.protocol.messages import PutRequest, WriteResponse
from cluster.runtime.http_api.http_client import HANGS, REFUSES
from cluster.sim.disk import SYNC_US
from cluster.values.members import MemberState, NodeId
from tests.system.truth.data import Requests
from tests.system.truth.runs.late_observer import WHOLE_HISTORY, LateObserver, Schedule

PARTITIONS: Final = 8
HUNG_US: Final = (3_600 * SECOND, 3_600 * SECOND)
RESPONSE_S: Final = 2.5
"""Seconds within which every request has succeeded or timed out."""


class Vantage(NamedTuple):
    """The place from which an observer inspects the cluster."""

    kind: Literal["all", "all but one", "own side"]
    hidden: frozenset[NodeId] = frozenset()
    """The hosts that the observer can't reach."""
    is_rejected: bool = False
    """Whether a firewall refuses the connections to those hosts, instead of dropping them."""


class Results(NamedTuple):
    """The numbers of partitions for which requests through one node succeeded."""

    reads: int
    writes: int


SERVED: Final = Results(PARTITIONS, PARTITIONS)


class DrillCluster(LateObserver):
    def __init__(self, schedule: Schedule, *, has_traffic: bool = False) -> None:
        config = replace(schedule.config, ring=replace(schedule.config.ring, partitions=PARTITIONS))
        config = replace(config, observe=replace(config.observe, traced_messages_per_s=0))
        super().__init__(schedule._replace(config=config))
        self.rng = Random(f"faults {schedule.seed}")
        self.architecture, self.has_traffic = schedule.architecture, has_traffic
        self.log = [f"{schedule.nodes} nodes, {self.architecture}, {config.profile}"]
        self.side: set[str] = set()
        """One side of the current split, or no nodes."""
        self.wiped: set[str] = set()
        """The nodes whose running process started with a replaced disk."""
        self.failed_at: dict[NodeId, int] = {}
        """The time at which the background traffic last failed through each node."""
        self._probe_count = 0
        Requests(self.world, NodeId("n1")).write("marker")
        self.simulation.run(3)
        if has_traffic:
            self._send_traffic()

    @classmethod
    def draw(cls, seed: int) -> DrillCluster:
        rng = Random(f"cluster {seed}")
        schedule = Schedule(
            (),
            nodes=rng.choice((3, 4, 5, 5)),
            architecture=rng.choice(("masterless", "masterless", "failover", "majority")),
            facts_max=rng.choice((WHOLE_HISTORY, WHOLE_HISTORY, 60, 12)),
            seed=seed,
            config=rng.choice((LAN, LAN, DEMO)),
        )
        return cls(schedule, has_traffic=rng.random() < 0.75)

    # --- The simulator's own state ----------------------------------------------------------------

    @property
    def running(self) -> list[NodeId]:
        return [name for name, host in self.world.hosts.items() if host.running]

    def side_of(self, name: NodeId) -> set[NodeId]:
        return {peer for peer in self.world.hosts if (peer in self.side) == (name in self.side)}

    def is_hung(self, name: str) -> bool:
        return self.world.host(name).disk.sync_us == HUNG_US

    def is_drained(self, name: str) -> bool:
        node = self.world.host(name).node
        return node is not None and node.drain.is_active

    def can_store(self, name: str) -> bool:
        return not (self.world.host(name).disk.full or self.is_hung(name) or self.is_drained(name))

    def leads(self, name: str) -> bool:
        node = self.world.host(name).node
        return node is not None and node.policy.rule().leads

    # --- Faults -----------------------------------------------------------------------------------

    def do(self, verb: str, *names: str) -> None:
        """Inject a fault or repair one. No observer is informed."""
        self.log.append(" ".join((verb, *names)))
        if verb in ("split", "heal"):
            self.side = set(names)
            self.play([(verb, *names)])
            return
        (name,) = names
        disk = self.world.host(name).disk
        if verb in ("fill", "free"):
            disk.full = verb == "fill"
            if verb == "free":  # A dashboard remembers the last rejected write, unlike `status`.
                self.simulation.run(REFUSING_US / SECOND)
        elif verb == "hang":
            disk.sync_us = HUNG_US
        elif verb in ("drain", "undrain"):
            self.world.ask(name, DrainCommand(verb == "drain"), lambda _response: None)
        elif verb in ("kill", "power-off", "restart"):
            self.world.kill(name, silent=verb == "power-off")
            self.record_stop(name)
            self.wiped.discard(name)
            disk.sync_us = SYNC_US
            self.play([1, ("start", name)] if verb == "restart" else [])
        elif verb == "replace":
            self.wiped.add(name)
            self.play([("wipe", name), ("start", name)])
        else:
            self.play([(verb, name)])

    def do_random_step(self) -> None:
        """Inject or repair a fault. At least two nodes keep running."""
        rng, hosts = self.rng, self.world.hosts
        steps: list[tuple[str, ...]] = [("heal",)] * 3
        if not self.side:
            steps = [("split", *rng.sample(list(hosts), rng.randint(1, len(hosts) // 2)))] * 3
        if sound := [name for name in self.running if self.can_store(name)]:
            verbs = ["restart", "fill", "hang"]
            verbs += ["kill", "power-off", "pause"] if len(self.running) > 2 else []
            verbs += ["drain"] if self.architecture == "masterless" else []
            steps += [(verb, rng.choice(sound)) for verb in verbs]
        for name, host in hosts.items():
            if host.paused:
                steps += [("resume", name)] * 2
            elif host.node is None:
                steps += [("start", name), ("start", name), ("replace", name)]
            elif host.disk.full:
                steps.append(("free", name))
        self.do(*rng.choice(steps))

    def settle(self) -> None:
        """Wait until the nodes have detected the faults, and have had a few seconds to react."""
        deadline = self.now + self.world.config.membership.suspicion_max_us + 4 * SECOND
        while self.now < deadline and not self._are_faults_detected():
            self.simulation.run(0.5)
        self.simulation.run(4)

    def _are_faults_detected(self) -> bool:
        for name, peer in product(self.running, self.world.hosts):
            node = self.world.host(name).node
            assert node is not None
            is_reached = peer in self.running and peer in self.side_of(name)
            expected = (
                [MemberState.ALIVE] if is_reached else [MemberState.DEAD, MemberState.REMOVED]
            )
            if peer != name and node.members.state(peer) not in expected:
                return False
        return True

    # --- Requests ---------------------------------------------------------------------------------

    def _send_traffic(self) -> None:
        if self.has_traffic and self.running:
            name = Random(self.now).choice(self.running)
            request = PutRequest(b"traffic/%d" % self.now, b"x", "text/plain", {})
            self.world.ask(name, request, partial(self._on_traffic_response, name))
        self.world.after(700 * MS, self._send_traffic)

    def _on_traffic_response(self, name: NodeId, response: Response | None) -> None:
        if not isinstance(response, WriteResponse) or response.outcome != "ok":
            self.failed_at[name] = self.now

    def probe(self) -> dict[NodeId, Results]:
        """Read and write every partition through every running node."""
        self._probe_count += 1
        sent = [Requests(self.world, name) for name in self.running]
        for each in sent:
            each.read_markers()
            each.write(f"probe {self._probe_count} {each.node}")
        self.simulation.run(RESPONSE_S)
        return {each.node: Results(len(each.read), len(each.written)) for each in sent}

    # --- Observers --------------------------------------------------------------------------------

    def draw_vantages(self) -> list[Vantage]:
        rng = self.rng
        vantages = [Vantage("all"), Vantage("all but one", frozenset([rng.choice(self.running)]))]
        if self.side:
            others = frozenset(self.world.hosts) - self.side_of(rng.choice(self.running))
            vantages.append(Vantage("own side", others, is_rejected=rng.random() < 0.25))
        return vantages

    def view_from(self, vantage: Vantage, *, is_dashboard: bool = False) -> ClusterView:
        """Return the view of `status`, or of a dashboard that has just opened."""
        snapshots = [each for each in self._snapshots() if each.node not in vantage.hidden]
        failures: list[Fact] = []
        for number, name in enumerate(self.world.hosts, start=1):
            if failure := self._connection_failure(name, vantage):
                tried = HttpConnectionProbed(name, failure)
                failures.append(
                    Fact(OBSERVER, 1, number, self.now, self.now, tried, (), "inferred")
                )
        if is_dashboard:
            return fold(asyncio.run(first_view(self._history(snapshots), snapshots)), failures)
        return fold(ClusterView(), snapshots + failures)

    def _connection_failure(self, name: NodeId, vantage: Vantage) -> str:
        host = self.world.host(name)
        if name in vantage.hidden:
            return REFUSES if vantage.is_rejected else ""
        if host.paused:
            return HANGS
        return REFUSES if host.node is None and not host.silent else ""
