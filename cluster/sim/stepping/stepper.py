"""Step mode: time stands still, and each message of the user's operations waits for a choice.

A step is one action of the user. After the action, the simulation runs only until the messages that it
caused are about to arrive and the disks have committed, which takes a few simulated milliseconds.
Unrelated messages are delivered during that time. Only `fire`, `probe` and the wait in a master's
queue advance time further.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from cluster.config import MS
from cluster.facts import Fact, MemberChanged
from cluster.outbox import format_key
from cluster.sim.simulator import World
from cluster.sim.stepping.contents import describe, format_state, format_values
from cluster.sim.stepping.explanation import StepEvents, explain
from cluster.sim.stepping.focus import Call, Focus, Probe
from cluster.sim.stepping.gate import Closure, Flight, MessageGate, StepRefusedError
from cluster.values.faults import DELAY_MS_MAX
from cluster.values.steps import (
    ANY,
    CLIENT,
    MESSAGE_VERBS,
    StepCommand,
    StepMessage,
    StepNote,
    StepState,
)
from cluster.values.versions import EMPTY, Versions, same_versions

NODES_MAX: Final = 20
"""Largest cluster that step mode accepts. The cost of undo grows with the number of nodes."""
HISTORY_MAX: Final = 200
RESET_WAIT_US: Final = 3 * MS
"""Time that a step lasts after a fault, so that peers notice closed and refused connections."""
QUEUE_WAIT_US: Final = 20 * MS
"""Longest wait for an operation that has no message in flight and is not in a master's queue."""
SETTLE_MAX_US: Final = (DELAY_MS_MAX + 1_000) * MS
"""Longest wait for a travelling message. It exceeds the longest delay that a user can inject."""
PROBE_ROUNDS: Final = 4
"""Number of probe rounds within which a node must probe a given member."""


class Stepper:
    """Applies step commands to a simulation, and describes the result."""

    def __init__(self, world: World) -> None:
        self._world = world
        self.gate = gate = MessageGate(world)
        gate.on_sent, gate.on_ended = self._on_sent, self._on_ended
        self._focus = Focus(world, gate)
        self._events = StepEvents()
        self._history: list[Flight | StepNote] = []
        self._steps = 0
        self._serial = 0
        self._sentence = ""
        self._state: StepState | None = None

    @property
    def active(self) -> bool:
        """Whether step mode is on."""
        return self.gate.stepping

    @property
    def running_step(self) -> int | None:
        """The `StepState.serial` that the current action leads to, or None outside step mode."""
        return self._serial + 1 if self.active else None

    # --- the user's actions ----------------------------------------------------------------------

    def follow(self, call: Call) -> None:
        """Follow a read or a write that is about to be sent. Outside step mode, do nothing."""
        if self.active:
            self._focus.calls.append(call)
            self._focus.latest = call

    def start(self, description: str, send: Callable[[], None]) -> str:
        """Send a read or a write. In step mode, this is a step, whose explanation is returned."""

        def action() -> str:
            send()
            return f"started {description}"

        sentence = self._step(action)
        return sentence if self.active else ""

    def inject(self, fault: Callable[[], str]) -> str:
        """Inject or heal a fault, and return its status message, which is a clause in the past tense
        such as "killed n3". In step mode, this is a step.
        """
        if not self.active:
            return fault()
        messages: list[str] = []

        def action() -> str:
            messages.append(fault())
            self._world.run(self._world.now + RESET_WAIT_US)
            return messages[0]

        self._step(action)
        return messages[0]

    def perform(self, command: StepCommand) -> str:
        """Apply any command except `back`, and return a sentence that explains the result."""
        if command.verb in MESSAGE_VERBS:
            return self._step(lambda: self.gate.apply(command))
        if command.verb == "step":
            return self._begin()
        if not self.active:
            raise StepRefusedError("step mode is off; start it with the command step")
        if command.verb == "probe":
            self._check_probe(command)
            return self._step(lambda: self._probe(command))
        if command.verb == "fire":
            return self._step(lambda: self._fire(command))
        self.gate.stepping, self._state = False, None
        self._world.watchers.remove(self._on_fact)
        self.gate.release()
        return "You left step mode, and time is running."

    def _begin(self) -> str:
        if self.active:
            raise StepRefusedError("step mode is already on")
        if len(self._world.hosts) > NODES_MAX:
            raise StepRefusedError(f"step mode supports at most {NODES_MAX} nodes")
        self.gate.open()
        self.gate.discard_undeliverable()
        self._focus.forget_finished()
        self._history = [flight for flight in self.gate.flights if flight.followed]
        self.gate.stepping, self._steps = True, 0
        self._serial += 1
        self._world.watchers.append(self._on_fact)
        self._sentence = (
            "Time stands still, and your next read, write or probe stops at each message."
        )
        return self._sentence

    def _check_probe(self, command: StepCommand) -> None:
        self.gate.check(command)
        names = {command.sender, command.receiver}
        if len(names) < 2 or not names <= self._world.hosts.keys():
            raise StepRefusedError("probe needs two different nodes, as in probe n1 n2")
        if not self._world.host(command.sender).running:
            raise StepRefusedError(f"{command.sender} is not running")

    def _probe(self, command: StepCommand) -> str:
        world, started_at = self._world, self._world.now
        probe = self._focus.latest = Probe(command.sender, command.receiver)
        round_us = len(world.hosts) * world.config.membership.probe_period_us
        world.until(lambda: probe.started, PROBE_ROUNDS * round_us)
        return f"waited {(world.now - started_at) / 1e6:.2f} s for {probe.label}"

    def _fire(self, command: StepCommand) -> str:
        self.gate.check(command)
        timers = [timer for timer in self._focus.timers() if command.sender in (ANY, timer.node)]
        if len(timers) < command.nth:
            raise StepRefusedError("no such timer is pending")
        timer = timers[command.nth - 1]
        self._world.run(self._world.now + timer.remaining_us)
        return f"waited {timer.remaining_us / 1e6:.2f} s for the {timer.label}"

    def _step(self, action: Callable[[], str]) -> str:
        """Run an action as one step, and return the sentence that explains it. `action` returns a
        clause in the past tense, such as "killed n3". Outside step mode, no time passes.
        """
        focus = self._focus
        if not self.active:
            return f"You {action()}."
        focus.remember_ring()
        before = {key: focus.stored(key) for key in focus.keys}
        finished = [call for call in focus.calls if call.result]
        events = self._events = StepEvents()
        clause = action()
        self._state = None
        self._run_until(self._is_settled, SETTLE_MAX_US)
        self._run_until(self._offers_choice, QUEUE_WAIT_US)
        self._run_until(self._needs_user, SETTLE_MAX_US)
        self.gate.discard_undeliverable()
        notes = [note for key, old in before.items() for note in self._disk_changes(key, old)]
        events.changes[:0] = [(note.node, note.text) for note in notes]
        readers = {flight.sender for flight in events.sent if flight.kind == "read"}
        for node in sorted(readers & focus.searching_nodes()):
            events.changes.append((node, "looked beyond R nodes because it had found no value"))
        self._history = [*self._history, *notes, *events.sent][-HISTORY_MAX:]
        ended = (call for call in focus.calls if call.result and call not in finished)
        events.results = [f"{call.label} {call.result}" for call in ended]
        events.down = {name for name, host in self._world.hosts.items() if host.node is None}
        self._steps += 1
        self._serial += 1
        self._sentence = explain(clause, events, self._describe_no_effect())
        return self._sentence

    def _run_until(self, condition: Callable[[], bool], limit_us: int) -> None:
        """Advance time within a step, and record the listed timers that fire meanwhile."""
        world, end = self._world, self._world.now + limit_us
        while not condition() and world.now < end:
            timers = self._focus.timers()
            before_timer = timers[0].remaining_us - 1 if timers else limit_us
            if before_timer:
                world.until(condition, min(before_timer, end - world.now))
            else:
                self._events.timers.append(timers[0].label)
                world.run(world.now + 1)

    def _offers_choice(self) -> bool:
        unfinished = any(not call.result for call in self._focus.calls)
        return not unfinished or any(flight.followed for flight in self.gate.flights)

    def _needs_user(self) -> bool:
        """Return whether the step is over. A queue drains without a choice of the user."""
        return self._is_settled() and (self._offers_choice() or not self._focus.is_queued())

    def _is_settled(self) -> bool:
        keys, world = self._focus.keys, self._world
        travelling = (f for f in self.gate.flights if f.fate == "sent")
        return not (
            any(flight.followed or flight.key in keys for flight in travelling)
            or any(host.disk.is_writing(keys) for host in world.hosts.values())
            or world.has_due_events()
        )

    def _disk_changes(self, key: bytes, before: dict[str, Versions]) -> list[StepNote]:
        """Describe the new versions of a key, and say so if no followed message brought them."""
        delivered = (f for f in self._events.ended if f.fate == "delivered" and f.key == key)
        causes = {flight.receiver: "" for flight in delivered if flight.followed}
        return [
            StepNote(
                node,
                f"stored {format_key(key)} = {format_values(versions)}{causes.get(node, ' in the background')}",
            )
            for node, versions in self._focus.stored(key).items()
            if not same_versions(before.get(node, EMPTY), versions)
        ]

    def _describe_no_effect(self) -> str:
        """Return the clause for a step that changed no disk and sent no followed message."""
        for flight in (flight for flight in self._events.ended if flight.followed):
            if flight.fate == "dropped" and not flight.tcp:
                return f"{flight.sender} cannot detect the loss of a UDP message"
            if (
                flight.fate == "delivered"
                and flight.receiver != CLIENT
                and self._world.host(flight.receiver).paused
            ):
                return f"{flight.receiver} is paused and has not read it"
        latest = self._focus.latest
        if isinstance(latest, Call) and latest.result:
            return "no replica changed"
        return f"{latest.label} {self._focus.progress()}" if latest else ""

    # --- observing -------------------------------------------------------------------------------

    def _on_sent(self, flight: Flight) -> None:
        if self.active:
            self._focus.classify(flight)
            if flight.followed:
                self._events.sent.append(flight)

    def _on_ended(self, event: Flight | Closure) -> None:
        if self.active and isinstance(event, Closure):
            self._events.closures.append(event)
        elif self.active and isinstance(event, Flight):
            self._events.ended.append(event)

    def _on_fact(self, fact: Fact) -> None:
        probe, change = self._focus.latest, fact.payload
        if (
            isinstance(probe, Probe)
            and isinstance(change, MemberChanged)
            and (fact.node, change.claim.name) == (probe.sender, probe.target)
            and change.claim.state != change.old
        ):
            state = change.claim.state
            self._events.changes.append(
                (fact.node, f"marked {probe.target} as {format_state(state)}")
            )

    def state(self) -> StepState | None:
        """Return what the step screen shows, or None outside step mode."""
        if self.active and self._state is None:
            focus, flights = self._focus, self.gate.flights
            followed = [entry for entry in self._history if isinstance(entry, Flight)]
            key = focus.calls[-1].key if focus.calls else b""
            chosen = [f for f in self.gate.waiting() if f.followed or f.fate == "held"]
            self._state = StepState(
                self._steps,
                self._sentence,
                focus.latest.label if focus.latest else "",
                focus.progress(),
                format_key(key),
                tuple(self.show(e) if isinstance(e, Flight) else e for e in self._history),
                tuple(map(self.show, chosen)),
                tuple(focus.timers()),
                tuple(self.show(flight) for flight in flights if flight not in chosen),
                tuple(focus.replicas(key, followed)) if key else (),
                focus.roles(),
                focus.forecast(key) if key else "",
                self._serial,
            )
        return self._state

    def show(self, flight: Flight) -> StepMessage:
        """Return the description of a message."""
        route = flight.sender, flight.receiver, flight.kind
        nth, blocker = 1, None
        if flight.fate in ("waiting", "held"):
            nth += self.gate.waiting(StepCommand("deliver", *route)).index(flight)
            blocker = self.gate.blocker(flight)
        details, behind = describe(flight.body), blocker.label if blocker else ""
        return StepMessage(*route, flight.fate, flight.tcp, flight.label, details, nth, behind)
