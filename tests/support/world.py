"""A simulated cluster of complete nodes, for tests of the core.

Every packet is encoded and decoded, so each test also checks that its messages are valid on the wire.
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import count
from typing import TypeVar

import msgspec
from msgspec.structs import replace

from cluster.config import DEMO, SECOND, Config
from cluster.facts.envelope import Fact
from cluster.node.node import Node
from cluster.protocol.effects import DeliverToListeners, DiskWrite, Response, Send
from cluster.protocol.inputs import Input, Request, RequestId
from cluster.protocol.messages import Packet
from cluster.protocol.store.ring import partition_of
from cluster.sim import simulator
from cluster.sim.hosts import Host
from cluster.sim.network import LinkConditions
from cluster.sim.simulator import START as START
from cluster.values.members import MemberState, NodeId

T = TypeVar("T")
_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(Packet).decode
CONDITIONS = LinkConditions(latency_us=(200, 2_000), tail=0)


class CodedWorld(simulator.World):
    """A simulation that records each packet, and encodes and decodes it before delivery."""

    def __init__(self, seed: int, config: Config) -> None:
        super().__init__(seed, config, CONDITIONS)
        self.sent: list[tuple[NodeId, NodeId, Packet]] = []

    def _send(self, host: Host, send: Send) -> None:
        data = _encode(send.packet)
        target = self._by_address.get(send.address)
        if send.channel == "datagram":
            assert len(data) <= 1400, f"{len(data)} bytes: {send.packet}"
        listens = target is not None and (send.channel == "datagram" or target.node is not None)
        if target is not None and listens and not self.network.is_cut(host.name, target.name):
            self.sent.append((host.name, target.name, send.packet))
        super()._send(host, replace(send, packet=_decode(data)))

    def _reply(self, host: Host, request: RequestId, response: Response) -> None:
        """Deliver a response to the test immediately, without network latency."""
        asked = self._pending_requests.pop(request, None)
        if asked is not None:
            host.open_requests.discard(request)
            asked[1](response)

    def _on_process_exit(self, host: Host, *, power_loss: bool) -> None:
        """Drop the pending requests of the node, so that they never get a response."""
        for request in host.open_requests:
            del self._pending_requests[request]
        host.open_requests.clear()
        super()._on_process_exit(host, power_loss=power_loss)


class World:
    """A simulated cluster of the nodes n1, n2, ..., which use n1 as their seed."""

    def __init__(self, size: int = 0, seed: int = 1, config: Config = DEMO) -> None:
        self.config = config
        self._world = world = CodedWorld(seed, config)
        self.hosts, self.sent = world.hosts, world.sent
        self.facts: list[Fact] = []
        world.watchers.append(self.facts.append)
        self.handed: list[tuple[NodeId, DeliverToListeners]] = []
        world.handover_watchers.append(lambda host, given: self.handed.append((host.name, given)))
        self.replies: dict[RequestId, Response] = {}
        self._asks = count(1)
        for i in range(1, size + 1):
            self.start(f"n{i}", seeds=("n1",) if i > 1 else ())

    @property
    def now(self) -> int:
        return self._world.now

    # --- hosts and links -------------------------------------------------------------------------

    def start(self, name: str, seeds: tuple[str, ...] = (), *, wipe: bool = False) -> None:
        if wipe:
            self._world.wipe_disk(name)
        self._world.start(name, seeds)

    def kill(self, name: str) -> None:
        self._world.kill(name)

    def pause(self, name: str) -> None:
        self._world.pause(name)

    def resume(self, name: str) -> None:
        self._world.resume(name)

    def change_disk(self, name: str, *writes: DiskWrite) -> None:
        """Write directly to a node's disk, without notifying the node."""
        disk = self.hosts[NodeId(name)].disk
        for tables in {id(t): t for t in (disk.durable, disk._visible)}.values():
            tables.apply(writes)

    def cut(self, sender: str, receiver: str) -> None:
        """Drop the traffic from `sender` to `receiver`, but not in the opposite direction."""
        self._world.network.cut(NodeId(sender), NodeId(receiver), both=False)

    def partition(self, *groups: tuple[str, ...]) -> None:
        self.heal()
        self._world.network.partition(*(tuple(map(NodeId, group)) for group in groups))

    def heal(self) -> None:
        self._world.network.heal()

    def lose(self, fraction: float) -> None:
        """Drop this fraction of all datagrams from now on."""
        self._world.network.conditions = replace(CONDITIONS, loss=fraction)

    # --- time ------------------------------------------------------------------------------------

    def run(self, seconds: float) -> None:
        self._world.run(self.now + int(seconds * SECOND))

    def until(self, condition: Callable[[], bool], seconds: float, what: str = "") -> float:
        """Run until the condition holds, and return the elapsed virtual time in seconds."""
        start = self.now
        assert self._world.run_until(condition, int(seconds * SECOND)), (
            f"not within {seconds} s: {what}"
        )
        return (self.now - start) / SECOND

    # --- requests --------------------------------------------------------------------------------

    def give(self, host: Host, event: Input) -> None:
        self._world._deliver_input(host, event)

    def ask(self, name: str, request: Request) -> RequestId:
        """Send a request. Its response is added to `replies`, unless the node exits first."""
        number = RequestId(next(self._asks))

        def answered(response: Response) -> None:
            self.replies[number] = response

        if self._world.takes(name):
            self._world.ask(name, request, answered)
        return number

    def call(self, name: str, request: Request, seconds: float = 5) -> Response:
        number = self.ask(name, request)
        self.until(lambda: number in self.replies, seconds, f"an answer to {request}")
        return self.replies[number]

    def node(self, name: str) -> Node:
        node = self.hosts[NodeId(name)].node
        assert node is not None
        return node

    def live(self) -> list[Node]:
        return [h.node for h in self.hosts.values() if h.node is not None and not h.paused]

    def sees(self, observer: str, subject: str) -> MemberState | None:
        return self.node(observer).members.state(NodeId(subject))

    def all_see(self, subject: str, state: MemberState) -> bool:
        return all(
            node.members.state(NodeId(subject)) is state
            for node in self.live()
            if node.name != subject
        )

    def agreed(self) -> bool:
        """Return whether all live nodes agree on the members and the ring, with no transfer left."""
        nodes = self.live()
        return (
            len({n.members.digest() for n in nodes}) == 1
            and len({n.placement.ring.digest for n in nodes}) == 1
            and all(n.placement.ring.members == n.members.ring_members() for n in nodes)
            and not any(n.transfers.receiving for n in nodes)
        )

    def owners(self, key: bytes) -> tuple[NodeId, ...]:
        ring = self.live()[0].placement.ring
        return ring.owners[partition_of(key, ring.partitions)]

    def drained(self) -> bool:
        """Return whether all hints have been delivered."""
        return not any(node.hints.counts_by_target() for node in self.live())

    def told(self, kind: type[T], by: str = "") -> list[T]:
        """Return the reported events of one type, from all nodes or only from the node `by`."""
        return [f.payload for f in self.facts if isinstance(f.payload, kind) and by in ("", f.node)]
