"""The one mechanism that delivers, drops or holds individual messages in a simulation.

Once the gate is open, every packet and client request becomes a `SentMessage`. A flight arrives at the time
that the network chose, and is delivered at once unless a rule, step mode or an earlier message stops
it. An open gate that stops nothing therefore doesn't change the run.

The gate follows the real transport (`cluster.runtime.network`). Two nodes share one TCP connection,
which delivers each direction in order. TCP can't lose a single message, so a drop closes the
connection: all messages on it are lost, and both nodes notice. A connection that stays blocked times
out. Each client request has a connection of its own. Datagrams are independent of each other.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Final

from msgspec import Struct

from cluster.protocol.effects import Response
from cluster.protocol.inputs import LinkClosed, PacketReceived, Request
from cluster.protocol.messages import GetRequest
from cluster.sim.hosts import Host
from cluster.sim.network import RESPONSE_TIMEOUT_US
from cluster.sim.simulator import Action, ResponseCallback, World
from cluster.sim.stepping.contents import message_key, message_kind, message_label
from cluster.sim.stepping.steps import ANY, CLIENT, RESPONSE_KINDS, Fate, MessageKind, StepCommand

NONE_WAITS: Final = "no message is waiting"
RULES_MAX: Final = 256
REQUESTS_MAX: Final = 4_096
"""Number of recent requests that are kept, to find the request that a response belongs to."""


ActionSummary = str
"""Text for the user that says what an action did."""


class StepRefusedError(Exception):
    """A step command cannot be applied in the current state."""


class SentMessage(Struct, eq=False):
    """One message, from the moment it is sent."""

    sender: str
    receiver: str
    kind: MessageKind
    body: object
    tcp: bool
    hand_over: Action
    """Passes the message to its receiver."""
    boot: int = 0
    """The receiver's boot number when the message was sent."""
    on_loss: Action | None = None
    """Tells a client that its connection has closed. None for a message between nodes."""
    key: bytes = b""
    followed: bool = False
    """Whether the message belongs to an operation of step mode."""
    fate: Fate = "sent"
    arrived_at: int = 0
    epoch: int = 0
    """The boot epoch of the node that sent the message to another node."""
    ruled: bool = False
    """Whether an earlier command dropped the message when it arrived."""
    reply: SentMessage | None = None
    """The reply to a client's request, once it has been sent."""
    answers_write: bool = False
    """Whether this is the reply to a client's write."""

    @property
    def label(self) -> str:
        return message_label(self.kind, self.body, answers_write=self.answers_write)

    @property
    def description(self) -> str:
        return f"the {message_kind_label(self.kind)} from {endpoint_label(self.sender)} to {endpoint_label(self.receiver)}"

    @property
    def uses_peer_tcp(self) -> bool:
        """Whether the message travels on the TCP connection between two nodes."""
        return self.tcp and self.on_loss is None

    @property
    def stream_key(self) -> tuple[str, int, str]:
        return self.sender, self.epoch, self.receiver

    def matches(self, command: StepCommand) -> bool:
        return (
            command.sender in (ANY, self.sender)
            and command.receiver in (ANY, self.receiver)
            and command.kind in (ANY, self.kind)
            and command.key.encode() in (b"", self.key)
        )


def message_kind_label(kind: str) -> str:
    """Return a kind of message as it appears in a sentence."""
    return {"forward": "forwarded request", "other": "message", ANY: "message"}.get(kind, kind)


def endpoint_label(name: str) -> str:
    """Return a sender or a receiver as it appears in a sentence."""
    return {CLIENT: "the client", ANY: "any node"}.get(name, name)


class ClosedConnection(Struct, frozen=True):
    """The end of a TCP connection between two nodes."""

    nodes: tuple[str, str]
    timed_out: bool
    noticed_by: tuple[str, ...]
    """The nodes that noticed at once. A paused node notices when it resumes."""


class MessageGate:
    """The messages in flight in one simulation, and the rules for future messages."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.flights: list[SentMessage] = []
        """The messages that are neither delivered nor lost, oldest first."""
        self.stepping = False
        """Whether followed messages wait for a command."""
        self.delivering: SentMessage | None = None
        """The message that its receiver is handling at this moment."""
        self.on_sent: Callable[[SentMessage], None] = lambda _flight: None
        self.on_ended: Callable[[SentMessage | ClosedConnection], None] = lambda _event: None
        self._rules: list[StepCommand] = []
        self._requests: dict[tuple[str, str, bool, int], SentMessage] = {}

    def start_intercepting(self) -> None:
        """Start tracking messages, including those that are already travelling."""
        self.world.intercept_packets(self._track_packet)

    # --- commands --------------------------------------------------------------------------------

    def apply(self, command: StepCommand) -> ActionSummary:
        """Deliver, drop or hold one message, and return a clause that says what was done. If no
        matching message is waiting, `drop` and `hold` apply to the next one that arrives.
        """
        verb = command.verb
        self.validate(command)
        self.start_intercepting()
        self.discard_undeliverable()
        found = self.waiting_messages(command)[command.nth - 1 :]
        if command == StepCommand("deliver"):  # Prefer a message that the user hasn't held back.
            found.sort(key=lambda f: (self.first_message_ahead_of(f) is not None, f.fate == "held"))
        flight = next((f for f in found if verb != "hold" or f.fate != "held"), None)
        if flight is None:
            return self._defer_command(command)
        if verb == "hold":
            flight.fate = "held"
            return (
                f"held {flight.description}{', which blocks the connection' * flight.uses_peer_tcp}"
            )
        if verb == "drop":
            self._drop(flight)
            return f"dropped {flight.description}"
        if (blocker := self.first_message_ahead_of(flight)) is not None:
            raise StepRefusedError(f"TCP delivers in order, so deliver {blocker.description} first")
        self._deliver(flight)
        self.deliver_unblocked()
        return f"delivered {flight.description}"

    def validate(self, command: StepCommand) -> None:
        """Reject a command that names an unknown node, or that no message can ever match."""
        sender, receiver, kind = command.sender, command.receiver, command.kind
        for name in (sender, receiver):
            if name not in (ANY, CLIENT, *self.world.hosts):
                raise StepRefusedError(f"there is no node {name!r}")
        if sender == receiver != ANY:
            raise StepRefusedError("the sender and the receiver must differ")
        for name, verb, own in ((sender, "sends", "request"), (receiver, "receives", "reply")):
            if name == CLIENT and kind not in (ANY, own):
                raise StepRefusedError(f"the client {verb} only messages of the kind {own}")
            if name not in (ANY, CLIENT) and kind == own:
                raise StepRefusedError(f"only the client {verb} a {own}")

    def _defer_command(self, command: StepCommand) -> ActionSummary:
        wanted = f"{message_kind_label(command.kind)} from {endpoint_label(command.sender)} to {endpoint_label(command.receiver)}"
        wanted += f" for the key {command.key}" if command.key else ""
        if command.verb == "deliver" or command.nth > 1:
            raise StepRefusedError(
                f"no such {wanted} is waiting" if self.waiting_messages() else NONE_WAITS
            )
        if len(self._rules) >= RULES_MAX:
            raise StepRefusedError(f"{RULES_MAX} commands are already waiting for their messages")
        self._rules.append(command)
        return f"chose to {command.verb} the next {wanted}"

    def waiting_messages(self, command: StepCommand | None = None) -> list[SentMessage]:
        """Return the messages that have arrived at the gate, or those that match `command`."""
        arrived = (flight for flight in self.flights if flight.fate != "sent")
        return [flight for flight in arrived if command is None or flight.matches(command)]

    def first_message_ahead_of(self, message: SentMessage) -> SentMessage | None:
        """Return the first message that is ahead of `message` on its TCP connection, if any."""
        if not message.uses_peer_tcp:
            return None
        stream = message.stream_key
        first = next(f for f in self.flights if f.tcp and f.stream_key == stream)
        return None if first is message else first

    def deliver_unblocked(self) -> None:
        """Deliver the waiting messages that nothing stops any longer."""
        self.discard_undeliverable()
        for flight in self.waiting_messages():
            self._deliver_unless_blocked(flight)

    def discard_undeliverable(self) -> None:
        """Discard the messages whose receiving process has exited. Also discard the blocked
        connections of an exited sender, because their receivers have seen them close.
        """
        reset = {
            f.stream_key
            for f in self.waiting_messages()
            if f.uses_peer_tcp and not self._is_sender_up(f)
        }
        for flight in list(self.flights):
            if not self._is_receiver_up(flight) or (flight.tcp and flight.stream_key in reset):
                self._discard(flight, "lost")

    # --- sending ---------------------------------------------------------------------------------

    def send_request(
        self, name: str, request: Request, then: ResponseCallback
    ) -> SentMessage | None:
        """Send a client request like `World.ask`. The request and its reply pass through the gate.
        Return the request's flight, or None if the gate doesn't track it.
        """
        world, key, closed = self.world, message_key(request), partial(then, None)
        if world.interceptor is None or not world.takes(name):
            world.ask(name, request, then)
            return None

        def on_response(response: Response) -> None:
            if response is None:
                closed()
                return
            reply = SentMessage(
                name, CLIENT, "reply", response, True, partial(then, response), 0, closed
            )
            reply.key, reply.followed, flight.reply = key, flight.followed, reply
            reply.answers_write = not isinstance(request, GetRequest)
            self._register_arrival(reply)()

        send = partial(world.ask, name, request, on_response)
        boot = world.host(name).boots
        flight = SentMessage(CLIENT, name, "request", request, True, send, boot, closed, key)
        self._register_arrival(flight)()
        return flight

    def _track_packet(
        self, target: Host, boot_id: int, event: PacketReceived, datagram: bool
    ) -> Action:
        sender, body = event.packet.sender, event.packet.body
        hand_over = partial(self.world.receive, target, event, datagram=datagram)
        flight = SentMessage(
            sender, target.name, message_kind(body), body, not datagram, hand_over, boot_id
        )
        flight.key, flight.epoch = message_key(body), event.packet.epoch
        number = getattr(body, "number", getattr(body, "round", 0))
        if flight.kind not in RESPONSE_KINDS:
            if flight.kind != "other":
                self._requests[sender, target.name, datagram, number] = flight
            if len(self._requests) > REQUESTS_MAX:
                del self._requests[next(iter(self._requests))]
        elif request := self._requests.get((target.name, sender, datagram, number)):
            flight.key, flight.followed = request.key, request.followed
        return self._register_arrival(flight)

    def _register_arrival(self, message: SentMessage) -> Action:
        """Register a message, and return the action that makes it arrive."""
        self.flights.append(message)
        self.on_sent(message)
        return partial(self._on_arrival, message)

    # --- arriving --------------------------------------------------------------------------------

    def _on_arrival(self, message: SentMessage) -> None:
        if message.fate != "sent":
            return
        if not self._is_receiver_up(message):
            self._discard(message, "lost")
            return
        message.fate, message.arrived_at = "waiting", self.world.now
        if rule := next((rule for rule in self._rules if message.matches(rule)), None):
            self._rules.remove(rule)
            message.ruled = rule.verb == "drop"
            if rule.verb == "drop":
                self._drop(message)
                return
            message.fate = "held"
        if (
            ahead := self.first_message_ahead_of(message)
        ) is not None and ahead.boot != message.boot:
            self.discard_undeliverable()  # The earlier message was for an earlier process.
        self._deliver_unless_blocked(message)
        if message.uses_peer_tcp and message.fate in ("waiting", "held"):
            self.world.after(RESPONSE_TIMEOUT_US, partial(self._time_out, message))

    def _is_sender_up(self, message: SentMessage) -> bool:
        node = self.world.host(message.sender).node
        return node is not None and node.epoch == message.epoch

    def _is_receiver_up(self, message: SentMessage) -> bool:
        if message.receiver == CLIENT:
            return True
        host = self.world.host(message.receiver)
        return host.node is not None and host.boots == message.boot

    def _deliver_unless_blocked(self, message: SentMessage) -> None:
        stopped = message.fate != "waiting" or (self.stepping and message.followed)
        if not stopped and self.first_message_ahead_of(message) is None:
            self._deliver(message)

    def _deliver(self, message: SentMessage) -> None:
        self._record_outcome(message, "delivered")
        outer, self.delivering = self.delivering, message
        message.hand_over()
        self.delivering = outer

    def _drop(self, message: SentMessage) -> None:
        self._discard(message, "dropped")
        if message.uses_peer_tcp:
            self._close_connection(message, timed_out=False)

    def _time_out(self, message: SentMessage) -> None:
        if message in self.flights:
            self.discard_undeliverable()
        if message in self.flights:
            self._close_connection(message, timed_out=True)

    def _close_connection(self, message: SentMessage, *, timed_out: bool) -> None:
        """Close the connection of a message. Both nodes notice, and their next messages use a new
        connection.
        """
        ends = message.sender, message.receiver
        sender, receiver = map(self.world.host, ends)
        self.on_ended(
            ClosedConnection(
                ends, timed_out, tuple(h.name for h in (sender, receiver) if h.running)
            )
        )
        for other in list(self.flights):
            if other.uses_peer_tcp and {other.sender, other.receiver} == set(ends):
                self._discard(other, "lost")
        reason = "timeout" if timed_out else "closed"
        self.world.notify_link_closed(sender, LinkClosed(receiver.address, reason))
        self.world.notify_link_closed(receiver, LinkClosed(sender.address, "closed"))

    def _discard(self, message: SentMessage, outcome: Fate) -> None:
        self._record_outcome(message, outcome)
        if message.on_loss is not None:
            message.on_loss()

    def _record_outcome(self, message: SentMessage, outcome: Fate) -> None:
        message.fate = outcome
        self.flights.remove(message)
        self.on_ended(message)
