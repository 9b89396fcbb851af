"""The faults and the operator's actions that both architectures share."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from itertools import count
from random import Random
from typing import NamedTuple

from cluster.config import MS, Config
from cluster.sim.faults import FaultEpisodeInjector, TimedFault
from cluster.sim.network import Link
from cluster.values.faults import LastingFault
from tests.system.search.disk import count_values
from tests.system.search.world import SearchWorld

NODES_MAX = 6
RESTART_US = 50 * MS
"""Duration of a change of options. The packets of the old process arrive within this time."""


class Target(NamedTuple):
    """The place and the duration of a fault."""

    node: str
    """The node whose step triggered the fault."""
    peer: str
    """Another node. If the step sent messages, it is one of their recipients."""
    duration_us: int
    rng: Random


class Injection(NamedTuple):
    """A fault that has begun."""

    subject: str
    """The affected nodes, for the trace."""
    end: Callable[[], object] = lambda: None


Fault = Callable[[Target], Injection | None]
"""A function that begins a fault, or returns None if the fault isn't possible now. It runs within a
step, so it can delay or drop the packets of that step, but has to defer whatever calls a node.
"""


class Faults(FaultEpisodeInjector):
    """The simulator's injector, with faults that begin within a step."""

    _world: SearchWorld

    def __init__(self, world: SearchWorld, victims: list[str]) -> None:
        super().__init__(world, ())
        self._victims = victims
        """The only nodes that ever lose data."""
        self._numbers = count(1)

    def _start_node(self, name: str) -> None:
        if name in self.leaving:  # A node that restarts joins again.
            self.leaving.remove(name)
        if name in self.expected:  # The node might have left permanently during a fault.
            super()._start_node(name)

    def _others(self, name: str) -> list[str]:
        return [other for other in self.expected if other != name]

    def _episode(
        self, kind: LastingFault, name: str, peers: Iterable[str] = (), amount: int = 0
    ) -> TimedFault:
        return TimedFault(next(self._numbers), kind, 0, 0, name, tuple(peers), amount)

    def _inject_now(self, episode: TimedFault) -> Injection:
        self.inject(episode)
        subject = " ".join((episode.subject, *episode.peers))
        return Injection(subject, partial(self.try_heal_fault, episode.number))

    def _inject_after_step(self, episode: TimedFault) -> Injection:
        self._world.after(0, partial(self.inject, episode))
        return Injection(episode.subject, partial(self.try_heal_fault, episode.number))

    # --- links ---------------------------------------------------------------------------------

    def _hold(self, links: list[Link], *, datagrams: bool) -> Injection:
        held = [link for link in links if self._world.try_hold(link, datagrams=datagrams)]

        def release() -> None:
            while held:
                self._world.release(held.pop(0))

        return Injection(" ".join(f"{a}>{b}" for a, b in held), release)

    def hold_link(self, target: Target) -> Injection:
        return self._hold([(target.node, target.peer)], datagrams=target.rng.random() < 0.5)

    def hold_reply(self, target: Target) -> Injection:
        return self._hold([(target.peer, target.node)], datagrams=target.rng.random() < 0.5)

    def hold_output(self, target: Target) -> Injection:
        """Hold all outgoing packets of the node or of its peer."""
        sender = target.rng.choice((target.node, target.node, target.peer))
        links = [(sender, other) for other in self._others(sender)]
        return self._hold(links, datagrams=target.rng.random() < 0.5)

    def hold_input(self, target: Target) -> Injection:
        links = [(other, target.node) for other in self._others(target.node)]
        return self._hold(links, datagrams=target.rng.random() < 0.5)

    def cut_link(self, target: Target) -> Injection:
        both_directions = target.rng.randrange(2)
        return self._inject_now(self._episode("cut", target.node, [target.peer], both_directions))

    def split(self, target: Target) -> Injection:
        """Separate a random minority or half of the nodes, including this node, from the others."""
        others = self._others(target.node)
        companions = target.rng.sample(others, target.rng.randrange(len(self.expected) // 2))
        return self._inject_now(self._episode("partition", target.node, companions))

    # --- processes -----------------------------------------------------------------------------

    def crash(self, target: Target) -> Injection:
        """Kill the node or cut its power. Some of the step's packets are never sent."""
        rng, name = target.rng, target.node
        links = [(name, other) for other in self._others(name) if rng.random() < 0.5]
        unsent = self._hold(links, datagrams=True)
        crash = self._inject_after_step(self._episode("kill", name, amount=rng.randrange(2)))
        self._world.after(0, unsent.end)
        return crash

    def suspend(self, target: Target) -> Injection:
        return self._inject_after_step(self._episode("pause", target.node))

    def stop_node(self, target: Target) -> Injection:
        """Send SIGTERM or `leave` to the node, and restart it when the fault ends."""
        kind = target.rng.choice(("leave", "stop"))
        return self._inject_after_step(self._episode(kind, target.node))

    def stop_all(self, target: Target) -> Injection:
        """Stop all nodes with SIGTERM, `leave` or a crash, and restart them. Both orders are random."""
        rng, world = target.rng, self._world
        kind = rng.choice(("kill", "leave", "stop"))
        spread_us = rng.choice((0, target.duration_us // 2))
        for name in self.expected:
            down_us = rng.randint(1, target.duration_us)
            episode = TimedFault(next(self._numbers), kind, 0, down_us, name)
            world.after(rng.randint(0, spread_us), partial(self.inject, episode))
        return Injection(f"by {kind}")

    def add_node(self, target: Target) -> Injection | None:
        """Start a new node. If the fault ends before the history, the node leaves permanently."""
        if len(self._world.hosts) == NODES_MAX:
            return None
        host = self._world.host(f"n{len(self._world.hosts) + 1}")
        injection = self._inject_after_step(self._episode("join", host.name))
        return injection if target.rng.random() < 0.5 else Injection(host.name)

    def _restart_with(self, name: str, config: Config) -> Injection:
        """Restart a node with other options, and with the cluster's options when the fault ends."""

        def restart(options: Config | None) -> None:
            self.inject(TimedFault(next(self._numbers), "kill", 0, RESTART_US, name))
            self._world.host(name).config = options

        self._world.after(0, partial(restart, config))
        return Injection(name, partial(restart, None))

    def skew(self, target: Target) -> Injection:
        offset_us = target.rng.randint(-target.duration_us, target.duration_us)
        return self._inject_after_step(self._episode("skew", target.node, amount=offset_us))

    # --- disks ---------------------------------------------------------------------------------

    def stall_disk(self, target: Target) -> Injection | None:
        name = target.rng.choice((target.node, target.node, target.peer))
        if not self._world.try_stall_disk(name):
            return None
        return Injection(name, partial(self._world.resume_disk, name))

    def fill_disk(self, target: Target) -> Injection | None:
        """Let a disk reject further values, but not votes and deletes."""
        name = target.rng.choice((target.node, target.peer))
        disk = self._world.host(name).disk
        if disk.capacity is not None:
            return None
        disk.capacity = target.rng.choice((0, count_values(disk.durable)))
        return Injection(name, partial(setattr, disk, "capacity", None))

    def fail_disk(self, target: Target) -> Injection:
        """Let a disk reject every commit."""
        name = target.rng.choice((target.node, target.peer))
        return self._inject_now(self._episode("full disk", name))

    def _victim(self, target: Target) -> str:
        return target.node if target.node in self._victims else target.rng.choice(self._victims)

    def replace_disk(self, target: Target) -> Injection:
        return self._inject_after_step(self._episode("wipe", self._victim(target)))

    def corrupt_record(self, target: Target) -> Injection:
        name = self._victim(target)
        self._world.host(name).disk.hides_corrupt_keys = target.rng.random() < 0.2
        return self._inject_after_step(self._episode("rot", name, amount=target.rng.randint(1, 2)))
