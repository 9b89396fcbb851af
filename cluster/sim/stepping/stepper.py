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
from cluster.facts.envelope import Fact
from cluster.facts.node import MemberChanged
from cluster.protocol.records.versions import EMPTY, Versions, same_versions
from cluster.sim.simulator import World
from cluster.sim.stepping.contents import format_state, format_stored, message_fields
from cluster.sim.stepping.explanation import StepEvents, explain_step
from cluster.sim.stepping.focus import Probe, RequestTracker, UserRequest
from cluster.sim.stepping.gate import (
    ActionSummary,
    ClosedConnection,
    MessageGate,
    SentMessage,
    StepRefusedError,
)
from cluster.sim.stepping.steps import (
    ANY,
    CLIENT,
    MESSAGE_VERBS,
    StepCommand,
    StepMessage,
    StepNote,
    StepState,
)
from cluster.values.faults import DELAY_MS_MAX
from cluster.values.key_names import name_of_key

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
        gate.on_sent, gate.on_ended = self._on_message_sent, self._record_end_event
        self._focus = RequestTracker(world, gate)
        self._events = StepEvents()
        self._history: list[SentMessage | StepNote] = []
        self._steps = 0
        self._serial = 0
        self._sentence = ""
        self._state: StepState | None = None

    @property
    def active(self) -> bool:
        """Whether step mode is on."""
        return self.gate.stepping

    @property
    def current_step_id(self) -> int | None:
        """The `StepState.serial` that the current action leads to, or None outside step mode."""
        return self._serial + 1 if self.active else None

    # --- the user's actions ----------------------------------------------------------------------

    def track_request(self, call: UserRequest) -> None:
        """Follow a read or a write that is about to be sent. Outside step mode, do nothing."""
        if self.active:
            self._focus.calls.append(call)
            self._focus.latest = call

    def start_request(self, description: str, send: Callable[[], None]) -> ActionSummary:
        """Send a read or a write. In step mode, this is a step, whose explanation is returned."""

        def action() -> str:
            send()
            return f"started {description}"

        sentence = self._run_step(action)
        return sentence if self.active else ""

    def inject_fault(self, apply_fault: Callable[[], str]) -> ActionSummary:
        """Inject or heal a fault, and return its status message, which is a clause in the past tense
        such as "killed n3". In step mode, this is a step.
        """
        if not self.active:
            return apply_fault()
        messages: list[str] = []

        def action() -> str:
            messages.append(apply_fault())
            self._world.run(self._world.now + RESET_WAIT_US)
            return messages[0]

        self._run_step(action)
        return messages[0]

    def perform(self, command: StepCommand) -> ActionSummary:
        """Apply any command except `back`, and return a sentence that explains the result."""
        if command.verb in MESSAGE_VERBS:
            return self._run_step(lambda: self.gate.apply(command))
        if command.verb == "step":
            return self._enter_step_mode()
        if not self.active:
            raise StepRefusedError("step mode is off; start it with the command step")
        if command.verb == "probe":
            self._validate_probe_command(command)
            return self._run_step(lambda: self._run_until_probe(command))
        if command.verb == "fire":
            return self._run_step(lambda: self._fire_timer(command))
        self.gate.stepping, self._state = False, None
        self._world.watchers.remove(self._on_fact)
        self.gate.deliver_unblocked()
        return "You left step mode, and time is running."

    def _enter_step_mode(self) -> ActionSummary:
        if self.active:
            raise StepRefusedError("step mode is already on")
        if len(self._world.hosts) > NODES_MAX:
            raise StepRefusedError(f"step mode supports at most {NODES_MAX} nodes")
        self.gate.start_intercepting()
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

    def _validate_probe_command(self, command: StepCommand) -> None:
        self.gate.validate(command)
        names = {command.sender, command.receiver}
        if len(names) < 2 or not names <= self._world.hosts.keys():
            raise StepRefusedError("probe needs two different nodes, as in probe n1 n2")
        if not self._world.host(command.sender).running:
            raise StepRefusedError(f"node {command.sender} is not running")

    def _run_until_probe(self, command: StepCommand) -> ActionSummary:
        world, started_at = self._world, self._world.now
        probe = self._focus.latest = Probe(command.sender, command.receiver)
        round_us = len(world.hosts) * world.config.membership.probe_period_us
        world.run_until(lambda: probe.started, PROBE_ROUNDS * round_us)
        return f"waited {(world.now - started_at) / 1e6:.2f} s for {probe.label}"

    def _fire_timer(self, command: StepCommand) -> ActionSummary:
        self.gate.validate(command)
        timers = [
            timer for timer in self._focus.pending_timers() if command.sender in (ANY, timer.node)
        ]
        if len(timers) < command.nth:
            raise StepRefusedError("no such timer is pending")
        timer = timers[command.nth - 1]
        self._world.run(self._world.now + timer.remaining_us)
        return f"waited {timer.remaining_us / 1e6:.2f} s for the {timer.label}"

    def _run_step(self, action: Callable[[], str]) -> ActionSummary:
        """Run an action as one step, and return the sentence that explains it. `action` returns a
        clause in the past tense, such as "killed n3". Outside step mode, no time passes.
        """
        focus = self._focus
        if not self.active:
            return f"You {action()}."
        focus.cache_ring()
        before = {key: focus.versions_by_node(key) for key in focus.tracked_keys}
        finished = [call for call in focus.calls if call.result]
        events = self._events = StepEvents()
        clause = action()
        self._state = None
        self._run_until(self._is_quiescent, SETTLE_MAX_US)
        self._run_until(self._has_message_or_is_done, QUEUE_WAIT_US)
        self._run_until(self._awaits_user_input, SETTLE_MAX_US)
        self.gate.discard_undeliverable()
        notes = [note for key, old in before.items() for note in self._disk_change_notes(key, old)]
        events.changes[:0] = [(note.node, note.text) for note in notes]
        readers = {flight.sender for flight in events.sent if flight.kind == "read"}
        for node in sorted(readers & focus.nodes_querying_extra_replicas()):
            events.changes.append((node, "looked beyond R nodes because it had found no value"))
        self._history = [*self._history, *notes, *events.sent][-HISTORY_MAX:]
        ended = (call for call in focus.calls if call.result and call not in finished)
        events.results = [f"{call.label} {call.result}" for call in ended]
        events.down = {name for name, host in self._world.hosts.items() if host.node is None}
        self._steps += 1
        self._serial += 1
        self._sentence = explain_step(clause, events, self._no_effect_text())
        return self._sentence

    def _run_until(self, condition: Callable[[], bool], limit_us: int) -> None:
        """Advance time within a step, and record the listed timers that fire meanwhile."""
        world, end = self._world, self._world.now + limit_us
        while not condition() and world.now < end:
            timers = self._focus.pending_timers()
            before_timer = timers[0].remaining_us - 1 if timers else limit_us
            if before_timer:
                world.run_until(condition, min(before_timer, end - world.now))
            else:
                self._events.timers.append(timers[0].label)
                world.run(world.now + 1)

    def _has_message_or_is_done(self) -> bool:
        unfinished = any(not call.result for call in self._focus.calls)
        return not unfinished or any(flight.followed for flight in self.gate.flights)

    def _awaits_user_input(self) -> bool:
        """Return whether the step is over. A queue drains without a choice of the user."""
        return self._is_quiescent() and (
            self._has_message_or_is_done() or not self._focus.is_queued_at_master()
        )

    def _is_quiescent(self) -> bool:
        keys, world = self._focus.tracked_keys, self._world
        travelling = (f for f in self.gate.flights if f.fate == "sent")
        return not (
            any(flight.followed or flight.key in keys for flight in travelling)
            or any(host.disk.has_pending_write(keys) for host in world.hosts.values())
            or world.has_due_events()
        )

    def _disk_change_notes(self, key: bytes, old_versions: dict[str, Versions]) -> list[StepNote]:
        """Describe the new versions of a key, and say so if no followed message brought them."""
        delivered = (f for f in self._events.ended if f.fate == "delivered" and f.key == key)
        causes = {flight.receiver: "" for flight in delivered if flight.followed}
        return [
            StepNote(
                node,
                f"stored {format_stored(versions)}{causes.get(node, ' in the background')}",
            )
            for node, versions in self._focus.versions_by_node(key).items()
            if not same_versions(old_versions.get(node, EMPTY), versions)
        ]

    def _no_effect_text(self) -> str:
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
        if isinstance(latest, UserRequest) and latest.result:
            return "no replica changed"
        return f"{latest.label} {self._focus.describe_progress()}" if latest else ""

    # --- observing -------------------------------------------------------------------------------

    def _on_message_sent(self, message: SentMessage) -> None:
        if self.active:
            self._focus.track_if_related(message)
            if message.followed:
                self._events.sent.append(message)

    def _record_end_event(self, event: SentMessage | ClosedConnection) -> None:
        if self.active and isinstance(event, ClosedConnection):
            self._events.closures.append(event)
        elif self.active and isinstance(event, SentMessage):
            self._events.ended.append(event)

    def _on_fact(self, fact: Fact) -> None:
        probe, change = self._focus.latest, fact.payload
        if (
            isinstance(probe, Probe)
            and isinstance(change, MemberChanged)
            and (fact.node, change.record.name) == (probe.sender, probe.target)
            and change.record.state != change.old
        ):
            state = change.record.state
            self._events.changes.append(
                (fact.node, f"marked {probe.target} as {format_state(state)}")
            )

    def state(self) -> StepState | None:
        """Return what the step screen shows, or None outside step mode."""
        if self.active and self._state is None:
            focus, flights = self._focus, self.gate.flights
            followed = [entry for entry in self._history if isinstance(entry, SentMessage)]
            key = focus.calls[-1].key if focus.calls else b""
            chosen = [f for f in self.gate.waiting_messages() if f.followed or f.fate == "held"]
            self._state = StepState(
                self._steps,
                self._sentence,
                focus.latest.title if focus.latest else "",
                focus.describe_progress(),
                name_of_key(key).label,
                tuple(
                    self.to_display_message(e) if isinstance(e, SentMessage) else e
                    for e in self._history
                ),
                tuple(map(self.to_display_message, chosen)),
                tuple(focus.pending_timers()),
                tuple(
                    self.to_display_message(flight) for flight in flights if flight not in chosen
                ),
                tuple(focus.replica_states(key, followed)) if key else (),
                focus.roles_by_node(),
                focus.describe_expected_read(key) if key else "",
                self._serial,
            )
        return self._state

    def to_display_message(self, message: SentMessage) -> StepMessage:
        """Return the description of a message."""
        route = message.sender, message.receiver, message.kind
        nth, blocker = 1, None
        if message.fate in ("waiting", "held"):
            nth += self.gate.waiting_messages(StepCommand("deliver", *route)).index(message)
            blocker = self.gate.first_message_ahead_of(message)
        details, behind = message_fields(message.body), blocker.label if blocker else ""
        return StepMessage(*route, message.fate, message.tcp, message.label, details, nth, behind)
