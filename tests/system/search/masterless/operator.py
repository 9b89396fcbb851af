"""The faults of a `masterless` history, and an operator who makes mistakes and follows the manual."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from random import Random

from msgspec.structs import replace

from cluster.config import MS, SECOND, ArchitectureConfig
from cluster.node.node import Node
from cluster.protocol.inputs import DrainCommand, ForgetCommand
from cluster.sim.disk import Disk
from cluster.sim.invariants.base import InvariantBrokenError
from cluster.sim.network import Link
from cluster.values.faults import FaultKind
from tests.system.search.faults import Fault, Faults, Injection, Target
from tests.system.search.masterless.member_rules import is_voucher
from tests.system.search.world import SearchWorld

FORGET_PERIOD_US = 200 * MS
"""Time between two attempts to forget nodes, which fail while those nodes seem to be alive."""
FORGET_ATTEMPTS = 12
CONTACT_US = 8 * SECOND
"""Time after the last fault within which a forgotten node must have reached the cluster."""


class Operator(Faults):
    def __init__(self, world: SearchWorld, victims: list[str], *, is_reckless: bool) -> None:
        """A reckless operator forgets any nodes, and so can exceed the guarantees."""
        super().__init__(world, victims)
        self._is_reckless = is_reckless
        self._is_forgetting = False
        self._draining: list[str] = []
        self.forgotten: set[str] = set()
        """The nodes that any `forget` has named."""
        self.forgotten_disks: set[Disk] = set()
        self.older_copies: set[Disk] = set()
        self.on_data_loss: Callable[[], None] = lambda: None
        self.write_new_key: Callable[[Random], None] = lambda _rng: None
        self.read_missing_key: Callable[[Random], None] = lambda _rng: None
        self.on_backup: list[Callable[[str, Disk], None]] = []
        """Callbacks that receive a node's name and the copy of its disk."""

    def weights(self) -> dict[Fault, float]:
        return {
            self.hold_link: 2,
            self.hold_reply: 1,
            self.hold_output: 2,
            self.hold_input: 1,
            self.cut_link: 1,
            self.split: 2.5,
            self.crash: 3,
            self.suspend: 1.5,
            self.stop_node: 2,
            self.stop_all: 1,
            self.add_node: 1.5,
            self.drain_node: 1,
            self.forget_lost_nodes: 12 if self._is_reckless else 0.7,
            self.forget_running_nodes: 6 if self._is_reckless else 0,
            self.mistype_architecture: 0.4,
            self.stall_disk: 2,
            self.fill_disk: 1,
            self.fail_disk: 1.5,
            self.replace_disk: 1,
            self.corrupt_record: 0.5,
        }

    def _hold(self, links: list[Link], *, datagrams: bool) -> Injection:
        """Hold links for less than the grace period of tombstones, as `ReapedKeys` assumes."""
        hold = super()._hold(links, datagrams=datagrams)
        self._world.after(self._world.config.reap.tombstone_grace_us * 9 // 10, hold.end)
        return hold

    def _record_data_loss(self, name: str, cause: FaultKind, key: bytes = b"") -> None:
        super()._record_data_loss(name, cause, key)
        self.on_data_loss()

    def _corrupt(self, name: str, partition: int, key: bytes) -> None:
        if not self._finished and self._world.host(name).disk.try_corrupt_record(partition, key):
            self._record_data_loss(name, "rot", key)

    def mistype_architecture(self, target: Target) -> Injection:
        kind = target.rng.choice(("single", "primary"))
        architecture = ArchitectureConfig(kind, (target.rng.choice(self.expected),))
        config = replace(self._world.config, architecture=architecture)
        return self._restart_with(self._victims[0], config)

    # --- drains --------------------------------------------------------------------------------

    def drain_node(self, target: Target) -> Injection:
        """Drain a node. `_restart_exited_nodes` undoes the drain after the fault."""
        self._draining.append(target.node)
        self._world.after(0, partial(self._send_drain, target.node, on=True))
        return Injection(target.node, partial(self._draining.remove, target.node))

    def _send_drain(self, name: str, *, on: bool) -> None:
        self._world.ask(name, DrainCommand(on), lambda _response: None)

    def _restart_exited_nodes(self) -> None:
        super()._restart_exited_nodes()
        for name, node in self._running_nodes().items():
            drain = node.drain.progress()
            if drain is not None and not drain.leaving and name not in self._draining:
                self._send_drain(name, on=False)

    # --- forgetting ----------------------------------------------------------------------------

    def forget_lost_nodes(self, target: Target) -> Injection | None:
        """Kill nodes and forget them. They return together, sometimes before their links work."""
        rng, lost = target.rng, self._victims
        if self._is_forgetting:
            return None
        if self._is_reckless:
            lost = rng.sample(self.expected, rng.randrange(1, len(self.expected)))
        survivor = rng.choice([name for name in self.expected if name not in lost])
        kills = [self._inject_after_step(self._episode("kill", name)) for name in lost]
        unreachable_us = rng.choice((0, rng.randint(1, 4 * SECOND)))

        def bring_back() -> None:
            if unreachable_us:
                split = self._episode("partition", lost[0], lost[1:])
                self.inject(replace(split, duration_us=unreachable_us))
            for kill in kills:
                kill.end()

        return self._begin_forgetting(lost, survivor, target.duration_us // 2, bring_back)

    def forget_running_nodes(self, target: Target) -> Injection | None:
        """Isolate a node, and forget some of the others there."""
        if self._is_forgetting:
            return None
        others = self._others(target.node)
        names = target.rng.sample(others, target.rng.randint(1, len(others)))
        split = self._inject_now(self._episode("partition", target.node))
        return self._begin_forgetting(names, target.node, target.duration_us // 2, split.end)

    def _begin_forgetting(
        self, names: list[str], recipient: str, pause_us: int, end_fault: Callable[[], object]
    ) -> Injection:
        """Repeat `forget` until it succeeds or the operator gives up, and end the fault after a pause."""
        world = self._world

        def attempt(remaining: int) -> None:
            if self._finished or self._try_forget(names, recipient) or not remaining:
                world.after(pause_us, finish)
            else:
                world.after(FORGET_PERIOD_US, partial(attempt, remaining - 1))

        def finish() -> None:
            self._is_forgetting = False
            end_fault()

        self._is_forgetting = True
        world.after(FORGET_PERIOD_US, partial(attempt, FORGET_ATTEMPTS))
        return Injection(f"{' '.join(names)} at {recipient}")

    def _try_forget(self, names: list[str], recipient: str) -> bool:
        host = self._world.host(recipient)
        if not host.running or any(map(host.node.members.format_forget_error, names)):
            return False
        for name in names:
            self.forgotten.add(name)
            self.forgotten_disks.add(self._world.host(name).disk)
            self._record_data_loss(name, "forget")
        self._world.ask(recipient, ForgetCommand(tuple(names)), lambda _response: None)
        return True

    def _running_nodes(self) -> dict[str, Node]:
        return {name: node for name in self.expected if (node := self._world.host(name).node)}

    def _overruled_minority(self) -> list[str]:
        """Return the nodes whose `forget` is ignored, which "Recover a forgotten majority" empties.

        Fail if a forgotten node still runs, although the manual says that it exits.
        """
        if not self._finished or self._world.now < self._finished_at + CONTACT_US:
            return []
        nodes, minority = self._running_nodes(), []
        for name, node in nodes.items():
            ignoring = [other for other in nodes.values() if _has_forgotten(node, other)]
            for other in ignoring:
                record = other.members.records.get(name)
                if record is None or not record.is_forcibly_removed:  # Otherwise, they never meet.
                    self._check_may_ignore(node, other)
            if ignoring:
                minority.append(name)
        if minority:
            self._finished_at = self._world.now
        return minority

    def _check_may_ignore(self, forgetter: Node, forgotten: Node) -> None:
        side = [
            peer
            for name, peer in self._running_nodes().items()
            if forgotten.members.is_alive(name) and not _has_forgotten(peer, forgotten)
        ]
        records = forgetter.members.records
        if not any(is_voucher(records.get(peer.name), peer.members.own_record) for peer in side):
            raise InvariantBrokenError(
                "forgotten-node-never-exits",
                f"{forgetter.name} has forgotten {forgotten.name}, which still runs although it "
                "has restarted and no peer vouches for it",
            )


def _has_forgotten(node: Node, other: Node) -> bool:
    """Return whether a node has forgotten the data directory with which another node runs."""
    record = node.members.records.get(other.name)
    is_forgotten = record is not None and record.is_forcibly_removed
    return is_forgotten and other.members.own_record.disk < record.disk
