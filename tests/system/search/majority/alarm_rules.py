"""The rules for the alarm about a committed write that the master lacks."""

from __future__ import annotations

from random import Random
from typing import TYPE_CHECKING

from cluster.config import SECOND
from cluster.node.masters.discarded_keys import _DISCARDED_KEY
from cluster.protocol.effects import DiskWrite, PutMeta
from cluster.protocol.messages import PutRequest, WriteResponse
from cluster.sim.cluster import SimulatedCluster
from cluster.sim.hosts import Host
from cluster.sim.invariants.base import SIM

if TYPE_CHECKING:
    from tests.system.search.majority.history import MajorityHistory

KEY = b"lost-with-a-copy"


class AlarmRules:
    """Checks that the faults raise no alarm, and that a voter's undetected copy raises one."""

    def __init__(self, history: MajorityHistory) -> None:
        self._history, self._world = history, history.world
        self._world.on_durable.append(self._check_no_alarm)

    def _check_no_alarm(self, host: Host, writes: tuple[DiskWrite, ...]) -> None:
        self._history.require(
            not any(type(write) is PutMeta and write.name == _DISCARDED_KEY for write in writes),
            "false-loss-counted",
            f"{host.name} counts a discarded write, although no committed write is lost",
        )

    def check_undetected_copy(self, cluster: SimulatedCluster, rng: Random) -> None:
        """End the history of three voters with a write that one of them loses to an older copy. That
        breaks the safety argument, so the other checks stop.
        """
        world, voters = self._world, self._history.voters
        self._stop_other_checks()
        master = self._await_master(cluster)
        self._history.faults.expected.clear()  # The injector would restart these nodes.
        second, absent = rng.sample([name for name in voters if name != master], 2)
        witness, overwritten = rng.sample((master, second), 2)
        for name in set(world.hosts) - {master, second}:
            world.kill(name)
        cluster.run(SECOND)
        backup = world.hosts[overwritten].disk.backup()
        if not self._put(cluster, master):
            return
        cluster.run(SECOND)
        world.kill(witness)
        world.kill(overwritten)
        world.hosts[overwritten].disk = backup
        for name in (overwritten, absent):
            world.start(name, tuple(voters))
        cluster.run(2 * SECOND)
        if rng.random() < 0.5:
            self._put(cluster, absent)
        if not self._masters():
            return  # The absent voter wasn't intact.
        world.start(witness, tuple(voters))
        policy = world.hosts[witness].node.policy
        self._history.require(
            world.run_until(lambda: policy.discarded_writes() == 1, SIM.agreed_within_us),
            "loss-not-counted",
            f"{witness} counts {policy.discarded_writes()} keys after {overwritten} has lost a write",
        )

    def _stop_other_checks(self) -> None:
        world = self._world
        for hooks in (world.on_input, world.on_send, world.on_effect, world.on_durable):
            hooks.clear()
        for watchers in (world.step_watchers, world.watchers, world.persist_watchers):
            watchers.clear()

    def _masters(self) -> list[str]:
        nodes = (host.node for host in self._world.hosts.values() if host.node is not None)
        return [node.name for node in nodes if node.policy.rule().leads]

    def _await_master(self, cluster: SimulatedCluster) -> str:
        cluster.wait(cluster.has_one_master, SIM.agreed_within_us, "a master serves")
        return self._masters()[0]

    def _put(self, cluster: SimulatedCluster, name: str) -> bool:
        (result,) = cluster.send_requests([(name, PutRequest(KEY, name.encode()))])
        return isinstance(result.response, WriteResponse) and result.response.outcome == "ok"
