"""The faults that a user injects into a running simulation."""

from __future__ import annotations

from collections.abc import Container
from typing import Final, cast

from cluster.config import (
    MS,
)
from cluster.protocol.inputs import DrainCommand
from cluster.protocol.messages import Refusal
from cluster.sim.faults import FaultEpisodeInjector, TimedFault
from cluster.sim.interactive.commands import RejectionCode
from cluster.sim.simulator import World
from cluster.sim.stepping.gate import ActionSummary
from cluster.values.fault_actions import (
    FaultRequest,
    exited_node_refusal,
    not_running_message,
    resolve_toggle,
)
from cluster.values.faults import (
    BY_ORDER,
    DELAY_MS_MAX,
    LOST_PERCENT_MAX,
    FaultCommand,
    LastingFault,
    describe_link,
)

FIRST_NUMBER: Final = 1_000_000
"""First number for manual episodes, which is far above the numbers of scheduled ones."""
CUTS: Final[frozenset[LastingFault]] = frozenset({"cut", "partition", "isolate"})
HELD_DOWN: Final[frozenset[LastingFault]] = frozenset({"kill", "stop", "wipe", "leave"})
NEEDS_A_PROCESS: Final[frozenset[FaultCommand]] = frozenset(
    {"drain", "undrain", "kill", "stop", "leave", "pause", "resume"}
)
UNDO_MAX: Final = 100
NODES_MAX: Final = 1_000


class FaultRefusedError(Exception):
    """A manual fault cannot be applied in the current state."""

    def __init__(self, message: str = "", code: RejectionCode = "other") -> None:
        super().__init__(message)
        self.code: RejectionCode = code


def _raise_if_refused(name: str, action: str, refusal: Refusal | None) -> None:
    if refusal is not None:
        raise FaultRefusedError(f"{name} refused to {action}: {refusal.detail}", "node-refused")


class ManualFaults:
    """The faults that a user injects into a simulation, with the same commands as for a real
    cluster.

    Each fault lasts until its inverse command, and undo heals the latest active fault. Nothing is
    random, so the same faults at the same times produce the same simulation. Starting, resuming or
    reconnecting a node also heals any scheduled fault of that kind on the node.
    """

    def __init__(self, world: World, faults: FaultEpisodeInjector) -> None:
        self._world = world
        self._faults = faults
        self._last_number = FIRST_NUMBER
        self._undo_stack: list[TimedFault] = []
        """The episodes that undo can end, oldest first."""

    def check(self, action: FaultRequest) -> None:
        """Raise `FaultRefusedError` if a user's fault targets a node that has exited."""
        fault, hosts = resolve_toggle(action, self._has_fault), self._world.hosts
        exited = {name for name, host in hosts.items() if host.node is None}
        if refusal := exited_node_refusal(fault, lambda name: name in exited):
            raise FaultRefusedError(refusal, "not-running")

    def perform(self, action: FaultRequest) -> ActionSummary:
        """Apply a fault command and return a clause in the past tense, such as "killed n3". Raise
        `FaultRefusedError` if the command is invalid.
        """
        fault = resolve_toggle(action, self._has_fault)
        for name in fault.nodes:
            if name not in self._world.hosts:
                raise FaultRefusedError(f"there is no node {name!r}", "unknown-node")
        match fault.order, fault.nodes:
            case "add", _:
                return self._add_node()
            case "undo", _:
                return self._undo_last_fault()
            case "heal" | "reconnect", ():
                if not self._try_heal_faults(CUTS):
                    raise FaultRefusedError("no link is cut", "nothing-to-undo")
                return "healed all links"
            case "lose", _:
                return self._set_packet_loss(fault.amount)
            case "slow", (name,):
                return self._set_node_delay(name, fault.amount)
            case "cut" | "split", names:
                return self._cut_links(fault.order, names, one_way=fault.one_way)
            case order, (name,):
                return self._apply_node_fault(order, name)
            case order, _:
                raise FaultRefusedError(f"{order} needs exactly one node", "unknown-node")

    def _has_fault(self, kind: LastingFault, name: str) -> bool:
        return any(e.kind == kind and e.subject == name for e in self._faults.active_episodes())

    def _manual_episodes(self, kind: LastingFault) -> list[TimedFault]:
        """Return the active faults of one kind that the user injected."""
        active = self._faults.active_episodes()
        return [e for e in active if e.kind == kind and e.number > FIRST_NUMBER]

    def _set_packet_loss(self, percent: int) -> ActionSummary:
        if not 0 <= percent <= LOST_PERCENT_MAX:
            raise FaultRefusedError(
                f"packet loss must be between 0 and {LOST_PERCENT_MAX} %", "out-of-range"
            )
        if any(episode.amount == percent * 10 for episode in self._manual_episodes("loss")):
            raise FaultRefusedError(f"the packet loss is already {percent} %", "loss-unchanged")
        lossy = self._try_heal_faults({"loss"})
        if not percent:
            if not lossy:
                raise FaultRefusedError("no packet loss is being injected", "nothing-to-undo")
            return "stopped the packet loss"
        for name in self._faults.expected:
            self._inject("loss", name, amount=percent * 10)
        return f"set the packet loss to {percent} %"

    def _set_node_delay(self, name: str, delay_ms: int) -> ActionSummary:
        if not 0 <= delay_ms <= DELAY_MS_MAX:
            raise FaultRefusedError(
                f"the delay must be between 0 and {DELAY_MS_MAX // 1_000} s", "out-of-range"
            )
        slow = self._try_heal_faults({"delay"}, name)
        if not delay_ms:
            if not slow:
                raise FaultRefusedError(f"{name} has no injected delay", "nothing-to-undo")
            return f"removed the delay of {name}"
        self._inject("delay", name, amount=delay_ms * MS)
        return f"delayed the packets from {name} by {delay_ms:,} ms"

    def _cut_links(
        self, command: FaultCommand, names: tuple[str, ...], *, one_way: bool
    ) -> ActionSummary:
        if command == "cut":
            if len(set(names)) != 2:
                raise FaultRefusedError(
                    "specify two different nodes to cut the link between them", "invalid-link"
                )
            self._inject_cut("cut", names, amount=int(not one_way))
            return f"cut {describe_link(*names, one_way=one_way)}"
        departed = {episode.subject for episode in self._manual_episodes("leave")}
        if not names or set(self._faults.expected) <= {*names, *departed}:
            raise FaultRefusedError("a split needs nodes on both sides", "one-sided-partition")
        self._inject_cut("partition", names)
        return f"split {' '.join(names)} from the other nodes"

    def _inject_cut(self, kind: LastingFault, names: tuple[str, ...], amount: int = 0) -> None:
        """Inject a fault of a kind in `CUTS`, unless the user has already injected the same fault."""
        for episode in self._manual_episodes(kind):
            listed = (episode.subject, *episode.peers)
            has_same_nodes = listed == names if kind == "cut" else set(listed) == set(names)
            if has_same_nodes and episode.amount == amount:
                raise FaultRefusedError("those links are already cut", "already-cut")
        self._inject(kind, *names, amount=amount)

    def _apply_node_fault(self, command: FaultCommand, name: str) -> ActionSummary:
        host = self._world.host(name)
        if command == "start":
            if host.node is not None:
                raise FaultRefusedError(f"{name} is already running", "already-running")
            self._end_pause_of_stopped_node(name)
            self._try_heal_faults(HELD_DOWN, name)
            return f"restarted {name}"
        if command == "heal":
            if not self._try_heal_faults({"isolate"}, name):
                raise FaultRefusedError(f"{name} is not isolated", "nothing-to-undo")
            return f"healed the links of {name}"
        if command == "isolate":
            self._inject_cut("isolate", (name,))
            return f"cut the links of {name}"
        if command == "wipe":
            self._inject("wipe", name)
            return f"wiped the disk of {name}"
        if command not in NEEDS_A_PROCESS:
            fault = BY_ORDER[command]
            self._inject(cast("LastingFault", fault.kind), name)
            return f'injected the fault "{fault.kind}" into {name}'
        return self._apply_process_fault(command, name)

    def _apply_process_fault(self, command: FaultCommand, name: str) -> ActionSummary:
        host = self._world.host(name)
        if host.node is None:
            raise FaultRefusedError(not_running_message(name), "not-running")
        if host.paused and command in ("drain", "undrain", "leave", "stop"):
            raise FaultRefusedError(f"{name} cannot {command} while it is paused", "paused")
        if command == "drain":
            _raise_if_refused(name, "drain", self._world.command(name, DrainCommand(on=True)))
            return f"started moving the partitions of {name} to other nodes"
        if command == "undrain":
            refusal = self._world.command(name, DrainCommand(on=False))
            _raise_if_refused(name, "end a drain", refusal)
            return f"let {name} own partitions again"
        if command == "kill" or command == "stop":
            self._inject(command, name)
            return f"{BY_ORDER[command].done} {name}"
        if command == "leave":
            self._inject(command, name)
            _raise_if_refused(name, "leave", self._faults.refusals.get(self._last_number))
            return f"asked {name} to leave the cluster"
        if command == "resume":
            if not self._try_heal_faults({"pause"}, name):
                raise FaultRefusedError(f"{name} is not paused", "not-paused")
            return f"resumed {name}"
        if host.paused:
            raise FaultRefusedError(f"{name} is already paused", "already-paused")
        self._inject("pause", name)
        return f"paused {name}"

    def _end_pause_of_stopped_node(self, name: str) -> None:
        """Prepare a restart. A pause belongs to one process, so the next process must run."""
        if self._world.host(name).node is None:
            self._try_heal_faults({"pause"}, name)

    def _add_node(self) -> ActionSummary:
        number = len(self._world.hosts) + 1
        if number > NODES_MAX:
            raise FaultRefusedError(
                f"a simulation cannot have more than {NODES_MAX:,} nodes", "too-many-nodes"
            )
        while f"n{number}" in self._world.hosts:
            number += 1
        self._world.host(f"n{number}")
        self._faults.apply_link_faults()  # The new node must not connect the sides of a split.
        self._inject("join", f"n{number}")
        lossy = next((e for e in self._faults.active_episodes() if e.kind == "loss"), None)
        if lossy is not None:
            self._inject("loss", f"n{number}", amount=lossy.amount)
        return f"added n{number}"

    def _undo_last_fault(self) -> ActionSummary:
        while self._undo_stack:
            episode = self._undo_stack.pop()
            if episode.kind == "loss" and self._try_heal_faults({"loss"}):
                return "undid the packet loss"
            if episode.kind in HELD_DOWN:
                self._end_pause_of_stopped_node(episode.subject)
            if self._faults.try_heal_fault(episode.number):
                refusal = self._faults.refusals.get(episode.number)
                _raise_if_refused(episode.subject, "leave", refusal)
                return f'undid the fault "{episode.kind}" of {episode.subject}'
        raise FaultRefusedError("nothing to undo", "nothing-to-undo")

    def _inject(self, kind: LastingFault, name: str, *peers: str, amount: int = 0) -> None:
        self._last_number += 1
        episode = TimedFault(self._last_number, kind, 0, 0, name, peers, amount)
        self._undo_stack = [*self._undo_stack, episode][-UNDO_MAX:]
        self._faults.inject(episode)

    def _try_heal_faults(self, kinds: Container[LastingFault], name: str | None = None) -> bool:
        """Heal the active faults of the given kinds on one node or, by default, on all nodes.
        Return whether there were any.
        """
        active = self._faults.active_episodes()
        numbers = [e.number for e in active if e.kind in kinds and name in (None, e.subject)]
        for number in numbers:
            self._faults.try_heal_fault(number)
        return bool(numbers)
