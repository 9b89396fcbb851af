"""The states of the running rooms, and the losses that the manual allows for those states."""

from __future__ import annotations

from typing import TYPE_CHECKING

from cluster.facts.node import DrainEnded, RoomExited, SupervisorEscalated
from cluster.protocol.inputs import Booted
from cluster.values.rooms import NO_TOKEN, Token
from tests.system.search.rooms.ledger import REPEATED, Journal, entries_of, is_balanced
from tests.system.search.steps import Step

if TYPE_CHECKING:
    from tests.system.search.rooms.history import RoomHistory


class Instances:
    """Follows the state of every instance, from the step in which it starts."""

    def __init__(self, history: RoomHistory) -> None:
        self._history = history
        self._states: dict[tuple[str, str], object] = {}
        """The latest state of each room on each node, until the node has passed it on."""
        self._lost: set[str] = set()
        """The entries whose loss the manual allows for rooms without checkpoints."""
        self._duplicates: set[tuple[str, str]] = set()
        """The nodes and rooms that have had an instance while another node had one too."""
        self._beside_quarantine: set[tuple[str, str]] = set()
        """The nodes and rooms whose instance was running when another node quarantined the room."""
        self._exit_tokens: dict[tuple[str, str], Token] = {}
        self._quarantine_tokens: dict[str, Token] = {}
        """The token of each room's quarantine, which an instance behind a split might not know of."""
        world = history.world
        world.step_watchers.append(self._on_step)
        world.on_input[Booted].append(self._on_boot)
        world.on_effect[DrainEnded].append(self._on_drain_ended)
        world.on_effect[RoomExited].append(self._on_exit)
        world.on_effect[SupervisorEscalated].append(self._on_escalation)

    def _on_step(self, step: Step) -> None:
        merged = self._history.reports.merged_ancestors
        problem = f"{step.name} has merged {merged} with a descendant of that state"
        self._history.require(not merged, "ancestor-merged", problem)
        merged.clear()
        for room in step.host.node.rooms.running_processes:
            self._note_duplicates(step.name, room)
        crashes = self._history.reports.crashes
        while crashes:  # A built-in room can change its state and crash within one step.
            room, state = crashes.pop(0)
            self._states[step.name, room] = state
        for room, process in step.host.node.rooms.running_processes.items():
            if (before := self._states.get((step.name, room))) is not process.state:
                if before is not None and self._is_replaceable(step.name, room):
                    self._lost |= entries_of(before) - entries_of(process.state)
                self._states[step.name, room] = process.state
                self._check_state(step.name, entries_of(process.state))
                problem = f"the balance of {room} on {step.name} doesn't follow from its entries"
                self._history.require(is_balanced(process.state), "balance-wrong", problem)

    def _is_replaceable(self, node: str, room: str) -> bool:
        """Return whether an instance without `merge` has run beside another, which can replace it."""
        is_journal = self._history.clients.kind == Journal.name
        return is_journal and (node, room) in self._duplicates

    def _check_state(self, node: str, entries: frozenset[str]) -> None:
        repeats = [entry for entry in entries if entry.startswith(REPEATED)]
        self._history.require(not repeats, "applied-twice", f"{node} has applied {repeats}")

    def _note_duplicates(self, node: str, room: str) -> None:
        others = [key for key in self._states if key[1] == room and key[0] != node]
        if others:
            self._duplicates.update((*others, (node, room)))

    def _rooms_on(self, node: str) -> list[str]:
        return [room for name, room in self._states if name == node]

    def _allow_loss(self, node: str, room: str) -> None:
        self._lost |= entries_of(self._states.pop((node, room), None))

    def _on_boot(self, step: Step, _event: Booted) -> None:
        for room in self._rooms_on(step.name):
            self._allow_loss(step.name, room)

    def _on_drain_ended(self, step: Step, fact: DrainEnded) -> None:
        """Allow no loss when a node exits after a complete drain."""
        if fact.outcome == "drained":
            for room in self._rooms_on(step.name):
                if room not in step.host.node.rooms.running_processes:
                    del self._states[step.name, room]

    def _on_exit(self, step: Step, fact: RoomExited) -> None:
        is_crash = fact.why in ("crashed", "escalated")
        self._exit_tokens[step.name, fact.room] = fact.token
        is_outranked = fact.token < self._quarantine_tokens.get(fact.room, NO_TOKEN)
        is_beside = (step.name, fact.room) in self._beside_quarantine
        finds_quarantine = is_crash and (is_beside or is_outranked)
        self._beside_quarantine.discard((step.name, fact.room))
        if fact.why == "failed":
            self._on_quarantine(step.name, fact.room)
        elif (
            finds_quarantine
            or (is_crash and not self._has_heir(fact.room))
            or (fact.why == "lost" and self._is_replaceable(step.name, fact.room))
        ):
            self._allow_loss(step.name, fact.room)
        elif not is_crash:
            self._states.pop((step.name, fact.room), None)

    def _has_heir(self, room: str) -> bool:
        is_stale = self._history.stored.may_read_stale_tombstone(room)
        return self._history.clients.keep != "memory" and not is_stale

    def _on_escalation(self, step: Step, fact: SupervisorEscalated) -> None:
        if fact.level == 2:
            self._on_quarantine(step.name, fact.room)

    def _on_quarantine(self, node: str, room: str) -> None:
        """Allow the loss of the states that aren't running, because a quarantine keeps only checkpoints."""
        token = self._exit_tokens.get((node, room), NO_TOKEN)
        self._quarantine_tokens[room] = max(token, self._quarantine_tokens.get(room, NO_TOKEN))
        self._allow_loss(node, room)
        for name, host in self._history.world.hosts.items():
            if host.node is not None and room not in host.node.rooms.running_processes:
                self._allow_loss(name, room)
            elif name != node and (name, room) in self._states:
                self._beside_quarantine.add((name, room))

    def may_be_lost(self, entry: str) -> bool:
        """Return whether an entry was in a room without checkpoints when that room lost its state."""
        hosts = self._history.world.hosts
        stopped = (state for (name, _), state in self._states.items() if hosts[name].node is None)
        return entry in self._lost or any(entry in entries_of(state) for state in stopped)
