"""The faults that a user injects into a running simulation."""

from __future__ import annotations

from collections.abc import Container
from typing import Final, cast

from cluster.config import (
    MS,
)
from cluster.inputs import DrainCommand
from cluster.sim.faults import FaultEpisodeInjector, TimedFault
from cluster.sim.interactive.commands import ManualFault, RejectionCode
from cluster.sim.simulator import World
from cluster.sim.stepping.gate import ActionSummary
from cluster.values.faults import (
    BY_ORDER,
    DELAY_MS_MAX,
    LOST_PERCENT_MAX,
    ONE_WAY,
    FaultCommand,
    LastingFault,
    describe_link,
)

FIRST_NUMBER: Final = 1_000_000
"""First number for manual episodes, which is far above the numbers of scheduled ones."""
CUTS: Final[frozenset[LastingFault]] = frozenset({"cut", "partition", "isolate"})
HELD_DOWN: Final[frozenset[LastingFault]] = frozenset({"kill", "wipe", "leave"})
NEEDS_A_PROCESS: Final[frozenset[FaultCommand]] = frozenset(
    {"drain", "kill", "leave", "pause", "resume"}
)
UNDO_MAX: Final = 100
NODES_MAX: Final = 1_000


class FaultRefusedError(Exception):
    """A manual fault cannot be applied in the current state."""

    def __init__(self, message: str = "", code: RejectionCode = "other") -> None:
        super().__init__(message)
        self.code: RejectionCode = code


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

    def perform(self, action: ManualFault) -> ActionSummary:
        """Apply a fault command and return a clause in the past tense, such as "killed n3". Raise
        `FaultRefusedError` if the command is invalid.
        """
        match action.verb:
            case "add":
                return self._add_node()
            case "undo":
                return self._undo_last_fault()
            case "heal" | "reconnect":
                if not self._try_heal_faults(CUTS):
                    raise FaultRefusedError("no link is cut", "nothing-to-undo")
                return "healed all links"
            case "lose":
                return self._set_packet_loss(_parse_number(action.subject))
            case "slow":
                name, _, late_ms = action.subject.partition(",")
                return self._set_node_delay(name, _parse_number(late_ms))
            case verb:
                is_split = verb in ("cut", "partition")
                words = action.subject.split(",") if is_split else [action.subject]
                names = tuple(word for word in words if word != ONE_WAY) or (action.subject,)
                for name in names:
                    if name not in self._world.hosts:
                        raise FaultRefusedError(f"there is no node {name!r}", "unknown-node")
                if is_split:
                    return self._cut_links(verb, names, one_way=ONE_WAY in words)
                return self._apply_node_fault(verb, action.subject)

    def _set_packet_loss(self, percent: int) -> ActionSummary:
        if not 0 <= percent <= LOST_PERCENT_MAX:
            raise FaultRefusedError(
                f"packet loss must be between 0 and {LOST_PERCENT_MAX} %", "out-of-range"
            )
        lossy = self._try_heal_faults({"loss"})
        if not percent:
            if not lossy:
                raise FaultRefusedError("no packet loss is being injected", "nothing-to-undo")
            return "stopped the packet loss"
        for name in self._faults.expected:
            self._inject("loss", name, amount=percent * 10)
        return f"set the packet loss to {percent} %"

    def _set_node_delay(self, name: str, delay_ms: int) -> ActionSummary:
        if name not in self._world.hosts:
            raise FaultRefusedError(f"there is no node {name!r}", "unknown-node")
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
            self._inject("cut", *names, amount=int(not one_way))
            return f"cut {describe_link(*names, one_way=one_way)}"
        if len(set(names)) >= len(self._faults.expected):
            raise FaultRefusedError("a partition needs nodes on both sides", "one-sided-partition")
        self._inject("partition", *names)
        return f"partitioned {' '.join(names)} from the other nodes"

    def _apply_node_fault(self, command: FaultCommand, name: str) -> ActionSummary:
        host = self._world.host(name)
        if command == "start":
            if host.node is not None:
                raise FaultRefusedError(f"{name} is already running", "already-running")
            self._try_heal_faults(HELD_DOWN, name)
            return f"restarted {name}"
        if command == "isolate":
            if self._try_heal_faults({"isolate"}, name):
                return f"healed the links of {name}"
            self._inject("isolate", name)
            return f"cut the links of {name}"
        if command == "wipe":
            self._inject("wipe", name)
            return f"wiped the disk of {name}"
        if command not in NEEDS_A_PROCESS:
            fault = BY_ORDER[command]
            self._inject(cast("LastingFault", fault.kind), name)
            return f'injected the fault "{fault.kind}" into {name}'
        if host.node is None:
            raise FaultRefusedError(f"{name} is not running; press s to start it", "not-running")
        if command == "drain":
            # The node reports the progress of the drain in facts, so the response isn't needed.
            self._world.ask(name, DrainCommand(on=True), lambda _response: None)
            return f"started moving the partitions of {name} to other nodes"
        if command == "kill" or command == "leave":
            self._inject(command, name)
            return f"killed {name}" if command == "kill" else f"asked {name} to leave the cluster"
        if self._try_heal_faults({"pause"}, name):
            return f"resumed {name}"
        if command == "resume":
            raise FaultRefusedError(f"{name} is not paused", "not-paused")
        self._inject("pause", name)
        return f"paused {name}"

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
            if self._faults.try_heal_fault(episode.number):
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


def _parse_number(text: str) -> int:
    if not text.isdecimal():
        raise FaultRefusedError(f"{text!r} is not a whole number", "not-a-number")
    return int(text)
