"""A simulation with a hook for every step, held links and stalled commits."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple

from msgspec.structs import replace

from cluster.config import MS, Config
from cluster.protocol.effects import DiskWrite, Effect, Emit, Halt, Persist, Reply, Send
from cluster.protocol.inputs import Booted, CorruptionFound, Input, Persisted, ProcessMeasured
from cluster.sim.hosts import Host
from cluster.sim.invariants.base import InvariantBrokenError
from cluster.sim.network import Link, LinkConditions
from cluster.sim.simulator import World
from cluster.values.members import NodeId
from tests.system.search.disk import SmallDisk
from tests.system.search.steps import Step, StepSplitter

STEPS_MAX = 300_000
"""Number of steps after which a history counts as an endless loop."""


class _HeldPacket(NamedTuple):
    sender_boot: int
    target_boot: int
    send: Send


class _Hold(NamedTuple):
    includes_datagrams: bool
    packets: list[_HeldPacket]


class SearchWorld(World):
    """A simulation in which a check or a fault can act between a node's decision and its effects."""

    def __init__(self, seed: int, config: Config, conditions: LinkConditions) -> None:
        super().__init__(seed, config, conditions)
        self.step_watchers: list[Callable[[Step], None]] = []
        self.on_input: dict[type, list[Callable[[Step, Any], None]]] = defaultdict(list)
        """Callbacks for each type of input or received message."""
        self.on_send: dict[type, list[Callable[[Step, NodeId, Any], None]]] = defaultdict(list)
        """Callbacks for each type of sent message, which also receive its recipient."""
        self.on_effect: dict[type, list[Callable[[Step, Any], None]]] = defaultdict(list)
        """Callbacks for each type of disk write or fact, and for `Reply` and `Halt`."""
        self.on_durable: list[Callable[[Host, tuple[DiskWrite, ...]], None]] = []
        """Callbacks for each batch of writes that has become durable."""
        self._holds: dict[Link, _Hold] = {}
        self._stalled_boots: dict[str, int] = {}
        """For each stalled disk, the boot whose commit is waiting, or 0."""

    # --- steps ---------------------------------------------------------------------------------

    def _deliver_input(self, host: Host, event: Input) -> None:
        if type(event) is Booted:
            host.node.handle = partial(self._handle, host, StepSplitter(host))
            host.disk.on_durable = partial(self._report_durable, host)
        super()._deliver_input(host, event)

    def _handle(self, host: Host, splitter: StepSplitter, event: Input, now: int) -> list[Effect]:
        if self.handled > STEPS_MAX:
            raise InvariantBrokenError("endless-loop", f"the nodes took {STEPS_MAX} steps")
        effects, steps = splitter.handle(_with_disk_state(event, host.disk), now)
        for step in steps:
            for watcher in self.step_watchers:
                watcher(step)
            for callback in self.on_input[type(step.cause)]:
                callback(step, step.cause)
            self._report_effects(step)
        host.disk.announced.clear()
        host.disk.announced_hint_drops.clear()
        return effects

    def _report_effects(self, step: Step) -> None:
        for effect in step.effects:
            if type(effect) is Send:
                for callback in self.on_send[type(effect.packet.body)]:
                    callback(step, effect.to, effect.packet.body)
            elif type(effect) is Emit:
                self._report_effect(step, effect.fact.payload)
            elif type(effect) is Persist:
                for write in effect.writes:
                    self._report_effect(step, write)
                    step.host.disk.announce(write)
            elif type(effect) in (Reply, Halt):
                self._report_effect(step, effect)

    def _report_effect(self, step: Step, effect: object) -> None:
        for callback in self.on_effect[type(effect)]:
            callback(step, effect)

    def _report_durable(self, host: Host, writes: tuple[DiskWrite, ...]) -> None:
        if writes:
            for callback in self.on_durable:
                callback(host, writes)

    # --- disks ---------------------------------------------------------------------------------

    def host(self, name: str) -> Host:
        host = self.hosts.get(name)
        if host is None:
            host = super().host(name)
            host.disk = SmallDisk()
        return host

    def wipe_disk(self, name: str) -> None:
        super().wipe_disk(name)
        self.host(name).disk = SmallDisk()

    def try_stall_disk(self, name: str) -> bool:
        """Keep the running or next commit from finishing. Return False if it is already stalled."""
        if name in self._stalled_boots:
            return False
        self._stalled_boots[name] = 0
        return True

    def resume_disk(self, name: str) -> None:
        host = self.host(name)
        if self._stalled_boots.pop(name) == host.boots and host.node is not None:
            self._finish_disk_commit(host)

    def _finish_disk_commit(self, host: Host) -> None:
        if host.name in self._stalled_boots:
            self._stalled_boots[host.name] = host.boots
        elif host.paused and host.disk.would_reject():
            # The real store rolls back in the node's own thread, and reports that before any input.
            self.after(MS, partial(self._finish_commit_of_boot, host, host.boots))
        else:
            super()._finish_disk_commit(host)

    def _finish_commit_of_boot(self, host: Host, boot: int) -> None:
        if host.boots == boot and host.node is not None:
            self._finish_disk_commit(host)

    # --- links ---------------------------------------------------------------------------------

    def try_hold(self, link: Link, *, datagrams: bool) -> bool:
        """Queue the packets of one direction of a link. Return False if it is already held."""
        if link in self._holds:
            return False
        self._holds[link] = _Hold(datagrams, [])
        return True

    def release(self, link: Link) -> None:
        """Send the queued packets in order, unless their connection has been closed."""
        sender, target = self.hosts[link[0]], self.hosts[link[1]]
        is_open = sender.node is not None or sender.silent
        for sender_boot, target_boot, send in self._holds.pop(link).packets:
            if is_open and (sender.boots, target.boots) == (sender_boot, target_boot):
                super()._send(sender, send)

    def _send(self, host: Host, send: Send) -> None:
        if self._holds and (target := self._by_address.get(send.address)) is not None:
            hold = self._holds.get((host.name, target.name))
            if hold is not None and (hold.includes_datagrams or send.channel != "datagram"):
                hold.packets.append(_HeldPacket(host.boots, target.boots, send))
                return
        super()._send(host, send)


def _with_disk_state(event: Input, disk: SmallDisk) -> Input:
    """Return an input with the details that only a `SmallDisk` has."""
    if type(event) is Persisted or type(event) is ProcessMeasured:
        return replace(event, disk_error=disk.error())
    if type(event) is CorruptionFound and disk.hides_corrupt_keys:
        return replace(event, positions=())
    return event
