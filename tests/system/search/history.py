"""The course of a history, which is the same for every search."""

from __future__ import annotations

import traceback
from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from cluster.config import MS, Config
from cluster.protocol.effects import (
    DeliverToListeners,
    Effect,
    Halt,
    HaltKind,
    Persist,
    Reply,
    Send,
)
from cluster.protocol.inputs import (
    DrainCommand,
    PersistRefused,
    Request,
    RequestId,
    RequestReceived,
)
from cluster.protocol.messages import Refusal, RoomRequest, RoomWatch
from cluster.protocol.store.operations import DataRequest
from cluster.protocol.store.ring import partition_of
from cluster.sim.clients.base import Clients
from cluster.sim.cluster import NotReachedError, SimulatedCluster
from cluster.sim.faults import node_names
from cluster.sim.invariants.base import SIM, Invariant, InvariantBrokenError
from cluster.sim.options import SimOptions
from cluster.sim.trial import FORMED_WITHIN_US
from cluster.values.request_errors import NOT_STORED
from tests.system.search.faults import Faults
from tests.system.search.nemesis import Nemesis, Plan
from tests.system.search.steps import Step
from tests.system.search.world import SearchWorld

BOOT_WRITES_MAX = 2
"""Number of a process's first writes, which initialize a new disk. It exits if the disk rejects them."""
SETTLE_POLL_US = 50 * MS


class Finding(NamedTuple):
    """The first violation in a history."""

    kind: str
    message: str


class History:
    """One short simulation. A subclass supplies the settings, the faults, the clients and the checks."""

    faults: Faults
    clients: Clients
    nemesis: Nemesis

    def __init__(
        self, plan: Plan, ignored: frozenset[str], options: SimOptions, config: Config
    ) -> None:
        """`ignored` has the rules that don't end the history, so that it can show their damage."""
        self.plan, self.options = plan, options
        self.world = SearchWorld(plan.seed, config, options.conditions)
        self.invariants: list[Invariant] = []
        self._ignored = ignored
        self.world.on_effect[Halt].append(self._check_exit)
        self._commands: dict[RequestId, Request] = {}
        """The requests that concern neither a key nor a room."""
        self.world.on_input[RequestReceived].append(self._on_request)
        self.world.on_effect[Reply].append(self._check_rejected_command)

    def require(self, condition: object, rule: str, message: str) -> None:
        """End the history with a finding unless the condition is true."""
        if not condition and rule not in self._ignored:
            raise InvariantBrokenError(rule, message)

    def partition(self, key: bytes) -> int:
        return partition_of(key, self.options.partitions)

    def settle(self, find_problem: Callable[[], object], within_us: int) -> None:
        """Run until `find_problem` returns nothing. Fail with its result if that takes too long."""
        deadline = self.world.now + within_us
        while problem := find_problem():
            if self.world.now >= deadline:
                raise InvariantBrokenError("recovery-late", str(problem), "recovery-late")
            self.world.run(self.world.now + SETTLE_POLL_US)

    # --- hooks ---------------------------------------------------------------------------------

    def is_ready(self, cluster: SimulatedCluster) -> bool:
        """Return whether the faults may begin."""
        raise NotImplementedError

    def may_exit(self, name: str, kind: HaltKind) -> bool:
        """Return whether the manual explains that a node exits for this reason."""
        raise NotImplementedError

    def check_recovery(self, cluster: SimulatedCluster) -> None:
        """Wait until the cluster has recovered from the faults, and check its final state."""
        raise NotImplementedError

    def awaits_operator(self) -> bool:
        """Return whether the cluster is in a state that only a repair from the manual ends."""
        return False

    # --- phases --------------------------------------------------------------------------------

    def run(self) -> Finding | None:
        """Run the history until it ends or a check fails."""
        cluster = SimulatedCluster(self.world, self.faults.expected)
        try:
            self._run_faults(cluster)
            self._recover(cluster)
        except InvariantBrokenError as error:
            return Finding(error.check if error.code == "other" else error.code, error.message)
        except NotReachedError as error:
            return Finding("state-not-reached", str(error))
        except Exception as error:
            return Finding(type(error).__name__, traceback.format_exc(limit=-4))
        return None

    def _run_faults(self, cluster: SimulatedCluster) -> None:
        world = self.world
        self.faults.start_initial_nodes(node_names(self.options.nodes))
        cluster.wait(partial(self.is_ready, cluster), FORMED_WITHIN_US, "the cluster forms")
        self.faults.schedule_episodes()
        self.nemesis.start()
        self.clients.start()
        end = world.now + self.options.duration_us
        while world.now < end:
            world.run(min(end, world.now + SIM.check_interval_us))
            for invariant in self.invariants:
                invariant.check_periodically()

    def _recover(self, cluster: SimulatedCluster) -> None:
        self.nemesis.stop()
        for host in self.world.hosts.values():
            host.disk.capacity = None
        self.clients.stop()
        self.faults.heal()
        cluster.wait(partial(_have_stops_ended, cluster), SIM.agreed_within_us, "the stops end")
        try:
            self.check_recovery(cluster)
        except InvariantBrokenError as error:
            if error.code not in ("recovery-late", "key-unreadable") or not self.awaits_operator():
                raise

    def _check_exit(self, step: Step, halt: Halt) -> None:
        is_uninitialized = (
            type(step.cause) is PersistRefused and step.cause.token <= BOOT_WRITES_MAX
        )
        is_intended = halt.kind in ("left", "stopped")
        is_expected = is_intended or is_uninitialized or self.may_exit(step.name, halt.kind)
        self.require(is_expected, "wrong-exit", f"{step.name} exits: {halt.reason}")

    def _on_request(self, _step: Step, event: RequestReceived) -> None:
        if not isinstance(event.request, DataRequest | RoomRequest):
            self._commands[event.id] = event.request

    def _check_rejected_command(self, step: Step, reply: Reply) -> None:
        """Check that a node gives a definite error for a command before it has done anything else."""
        refusal = reply.response
        if type(refusal) is not Refusal or reply.id not in self._commands:
            return
        is_immediate = type(step.cause) is RequestReceived and step.cause.id == reply.id
        has_effects = any(map(_applies_command, step.effects))
        is_applied = has_effects or not is_immediate
        if self._commands[reply.id] == DrainCommand(False):  # A node first asks the owners.
            is_applied = step.host.node.drain.progress() is None and is_applied
        self.require(
            refusal.error in (NOT_STORED, "undone") or not is_applied,
            "rejected-command-applied",
            f"{step.name} rejects a command that it has begun to apply: {refusal}",
        )


def _applies_command(effect: Effect) -> bool:
    if type(effect) is Send:  # A node renews its subscriptions after every request for a topic.
        return type(effect.packet.body) is not RoomWatch
    return type(effect) in (Persist, DeliverToListeners)


def _have_stops_ended(cluster: SimulatedCluster) -> bool:
    """Return whether no node is leaving. Such a node would restart during the final reads."""
    for node in cluster.running_nodes():
        drain = node.drain.progress()
        if node.members.leaving or (drain is not None and drain.leaving):
            return False
    return True
