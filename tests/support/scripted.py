"""One real node whose peers, clock and disk are controlled by a test of a single protocol rule.

Nothing happens unless the test causes it: no timer fires, and no peer responds. The ring has one
partition, so all keys have the same replicas.
"""

from __future__ import annotations

from collections.abc import Generator
from contextlib import contextmanager
from random import Random
from typing import Any, Final, TypeVar

from msgspec.structs import replace

from cluster.config import DEMO, RingConfig
from cluster.node.node import Node
from cluster.protocol import effects, inputs
from cluster.protocol.membership.option_record import CONFIRMED
from cluster.protocol.messages import PROTOCOL, Gossip, Message, Packet, ReplicaWrite
from cluster.protocol.records.versions import EMPTY, Sibling, Versions, scan_position
from cluster.sim.disk import Disk
from cluster.sim.simulator import START
from cluster.values.members import MemberState, NodeId
from tests.cluster.protocol.membership.lone_node import EPOCH, member_record

T = TypeVar("T")

A, B, C, D, E = MEMBERS = tuple(map(NodeId, ("n10", "n11", "n13", "n32", "n35")))
"""Names whose alphabetical order is also the partition's preference list. A, B and C are the
owners, and D and E are the fallback nodes.
"""
STRANGER: Final = NodeId("n99")
"""A node that isn't a member."""
ALIVE, SUSPECT, DEAD, REMOVED, LEFT = MemberState
KEY, KEY2, KEY3 = KEYS = sorted((b"cat", b"dog", b"owl"), key=scan_position)
"""Three keys of the same length, in scan order."""


def version(counter: int, value: bytes | None, actor: str = "writer") -> Versions:
    """Return a write that supersedes the earlier writes of its actor."""
    return Versions({actor: counter}, (Sibling(actor, counter, value, "", START),))


OLD, NEW, DELETED = version(1, b"old"), version(2, b"new"), version(3, None)


class ScriptedNode:
    """A node that knows `members` as alive. `settings` has overrides for sections of `Config`."""

    def __init__(
        self, name: NodeId = A, members: tuple[NodeId, ...] = MEMBERS, **settings: dict[str, Any]
    ) -> None:
        config = replace(DEMO, ring=RingConfig(partitions=1))
        for section, values in settings.items():
            config = replace(config, **{section: replace(getattr(config, section), **values)})
        self.name, self.config, self.now = name, config, START
        self.disk = Disk()
        self._disk_is_slow = False
        self._requests = 0
        self._boot(EPOCH, inputs.Booted((), 1))
        for peer in members:
            if peer != name:
                self.mark(peer, ALIVE)
        if len(members) > 1:  # The peers have confirmed the options.
            record = self.members.options.saved
            record.set_options(record.options, CONFIRMED, is_urgent=False)
        self.update_ring()
        self._facts.clear()

    def _boot(self, epoch: int, event: inputs.Booted) -> None:
        self.timers: dict[inputs.TimerKey, int] = {}
        self.replies: list[Any] = []
        self.halts: list[str] = []
        self._sends: list[effects.Send] = []
        self._facts: list[object] = []
        own = member_record(self.name)
        self.disk.open()
        self.core = Node(
            self.name, epoch, own.gossip, own.http_address, self.config, self.disk, Random(1)
        )
        self.members = self.core.members
        self.handle(event)

    def restart(self, **boot: Any) -> None:
        """Restart the node with its durable data. `boot` has fields of `Booted`."""
        self._boot(self.core.epoch + 1, replace(inputs.Booted((), 1), **boot))

    # --- inputs ----------------------------------------------------------------------------------

    def handle(self, event: inputs.Input) -> None:
        for effect in self.core.handle(event, self.now):
            self._perform(effect)
        while self.disk.found:
            partition, position = self.disk.found.pop(), self.disk.found_positions.pop()
            self.handle(inputs.CorruptionFound("record", partition, 1, (position,)))
        if not self._disk_is_slow:
            self.commit()

    def _perform(self, effect: effects.Effect) -> None:
        match effect:
            case effects.Send():
                self._sends.append(effect)
            case effects.SetTimer(timer, due):
                self.timers[timer] = due
            case effects.CancelTimer(timer):
                self.timers.pop(timer, None)
            case effects.Persist():
                self.disk.enqueue_and_check_idle(effect)
            case effects.Reply(_, response):
                self.replies.append(response)
            case effects.Emit(fact):
                self._facts.append(fact.payload)
            case effects.Halt():
                self.halts.append(effect.kind)
            case effects.DeliverToListeners() | effects.ReportMissed():
                pass

    def receive(self, sender: NodeId, body: Message, **envelope: Any) -> None:
        """Deliver a message. `envelope` has fields of `Packet`."""
        known = self.members.records.get(sender) or member_record(sender)
        packet = Packet(
            self.config.cluster, sender, known.epoch, 1, 0, False, body, protocol=PROTOCOL
        )
        envelope.setdefault("identity", self.core.identity.cluster_id)
        self.handle(inputs.PacketReceived(replace(packet, **envelope), known.gossip, 100))

    def ask(self, request: inputs.Request) -> inputs.RequestId:
        self._requests += 1
        number = inputs.RequestId(self._requests)
        self.handle(inputs.RequestReceived(number, request))
        return number

    def mark(self, name: NodeId, state: MemberState, **fields: Any) -> None:
        """Deliver gossip about a member's next incarnation. `fields` has fields of `MemberRecord`."""
        known = self.members.records.get(name) or member_record(name, incarnation=-1)
        fields.setdefault("incarnation", known.incarnation + 1)
        self.receive(STRANGER, Gossip(), records=(replace(known, state=state, **fields),))

    def disconnect(self, name: NodeId, *, refused: bool = False) -> None:
        self.handle(
            inputs.LinkClosed(member_record(name).gossip, "refused" if refused else "closed")
        )

    def fire(self, *timer: str, late_us: int = 0) -> None:
        """Advance the clock until a timer is due, and fire only that timer."""
        due = self.timers.pop(timer)
        self.now = max(self.now, due + late_us)
        self.handle(inputs.TimerFired(timer, due))

    def update_ring(self) -> None:
        if ("ring",) in self.timers:
            self.fire("ring")

    def time_out_replicas(self) -> None:
        self.now += self.config.data.replica_timeout_us
        self.fire("ops")

    def time_out_operations(self) -> None:
        self.now += self.config.data.operation_timeout_us
        self.fire("ops")

    # --- the disk --------------------------------------------------------------------------------

    def commit(self) -> None:
        """Finish the pending disk writes. They fail if `disk.full` is set."""
        if self.disk.try_begin_commit():
            durable, rejected = self.disk.finish_commit()
            for token in rejected:
                self.handle(inputs.PersistRefused(token, "disk full"))
            if durable:
                self.handle(inputs.Persisted(durable))

    @contextmanager
    def slow_disk(self) -> Generator[None]:
        """Keep all disk writes pending until the block ends."""
        self._disk_is_slow = True
        yield
        self._disk_is_slow = False
        self.commit()

    def store(self, versions: Versions, *keys: bytes, hint_for: str = "") -> None:
        """Replicate a write of each key (default: `KEY`) to this node."""
        for key in keys or (KEY,):
            sender = self.members.peers(ALIVE)[0]
            self.receive(sender, ReplicaWrite(0, 0, key, versions, NodeId(hint_for)))

    def stored(self, key: bytes = KEY) -> Versions:
        record = self.disk.record(0, key)
        return record.versions if record else EMPTY

    def stored_hints(self) -> list[tuple[NodeId, bytes]]:
        return [(target, key) for target, _, key in self.disk.durable.hints]

    # --- outputs, each of which is returned only once ----------------------------------------------

    def sends(self, kind: type) -> list[effects.Send]:
        found = [send for send in self._sends if isinstance(send.packet.body, kind)]
        self._sends = [send for send in self._sends if not isinstance(send.packet.body, kind)]
        return found

    def recipients(self, kind: type) -> list[NodeId]:
        return [send.to for send in self.sends(kind)]

    def messages(self, kind: type) -> list[Any]:
        return [send.packet.body for send in self.sends(kind)]

    def expect(self, kind: type, *recipients: NodeId) -> Any:
        """Assert that exactly these nodes were sent a kind of message, and return the last one."""
        sends = self.sends(kind)
        actual = [send.to for send in sends]
        assert actual == list(recipients), f"{kind.__name__} was sent to {actual}"
        return sends[-1].packet.body

    def reply(self) -> Any:
        """Assert that exactly one client request was answered, and return the response."""
        assert len(self.replies) == 1, self.replies
        return self.replies.pop()

    def facts(self, kind: type[T]) -> list[T]:
        found = [fact for fact in self._facts if isinstance(fact, kind)]
        self._facts = [fact for fact in self._facts if not isinstance(fact, kind)]
        return found
