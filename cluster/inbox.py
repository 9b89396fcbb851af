"""Packet dispatch: passes each message to the machine that handles it, and rejects invalid packets.

Drops what is not for this cluster, comes from an earlier life of its sender, or names something
that cannot be; counts each (`NodeReport.reject`). Ignores what the machines then do.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Final, get_args

from cluster.config import Config
from cluster.inputs import Received, Rejected
from cluster.masters.policy import PolicyMessage
from cluster.membership.founders import describe_founders
from cluster.membership.identity import ClusterIdentity
from cluster.membership.join import ViewExchange
from cluster.membership.members import ALIVE, Claim, NodeId
from cluster.membership.membership import Membership
from cluster.membership.probe import Prober
from cluster.messages import (
    REPAIR_NUMBERS,
    Ack,
    BroadcastDigest,
    BroadcastItems,
    ClientAnswer,
    ClientCall,
    Compound,
    DrainAnswer,
    DrainAsk,
    Fetch,
    FetchPage,
    FlowAnnouncement,
    FlowDemand,
    FlowItems,
    Forward,
    Forwarded,
    Gossip,
    Hello,
    LeafKeys,
    LeafPush,
    LeafRecords,
    Nack,
    Packet,
    Ping,
    PingReq,
    PushPull,
    ReapAnswer,
    ReapAsk,
    ReapCommit,
    Relay,
    ReplicaRead,
    ReplicaValue,
    ReplicaWrite,
    ReplicaWritten,
    SubscriberMessage,
    SubscribersAnswer,
    SubscribersAsk,
    TreeLeaves,
    TreeRoots,
)
from cluster.outbox import Outbox
from cluster.report import NodeReport
from cluster.rooms.behaviour import fence_text
from cluster.rooms.router import RoomMessage, RoomService
from cluster.store.antientropy import AntiEntropy
from cluster.store.coordinator import Coordinator
from cluster.store.drain import Drain
from cluster.store.hints import Hints
from cluster.store.operations import ReplyTo
from cluster.store.replica import Replica
from cluster.store.tombstones import Reaper
from cluster.store.transfer import Transfers
from cluster.streams.stage import Pipelines
from cluster.streams.topics import Topics

_OfMembership = Ping | Ack | PingReq | Nack | Gossip | PushPull | Hello
_OfPeers = Forward | Forwarded | Fetch | FetchPage | DrainAsk | DrainAnswer
_OfRepair = TreeRoots | TreeLeaves | LeafKeys | LeafRecords | LeafPush
_OfReaping = ReapAsk | ReapAnswer | ReapCommit | ClientCall | ClientAnswer
_OfTopics = (
    BroadcastItems | BroadcastDigest | SubscriberMessage | SubscribersAsk | SubscribersAnswer
)
_OfPolicy = Relay | PolicyMessage
_OfFlows = FlowDemand | FlowItems | FlowAnnouncement


def _on_new_disk(packet: Packet, known: Claim) -> bool:
    """Whether the sender introduces itself with a disk that is newer than the one that was forgotten."""
    view = packet.body.claims if isinstance(packet.body, PushPull) else ()
    return any(
        claim.name == known.name and claim.disk >= known.disk for claim in (*view, *packet.claims)
    )


@dataclass(frozen=True)
class Inbox:
    """Hands each message of one node to its machine."""

    out: Outbox
    config: Config
    report: NodeReport
    members: Membership
    prober: Prober
    view_exchange: ViewExchange
    replica: Replica
    hints: Hints
    coordinator: Coordinator
    transfers: Transfers
    drain: Drain
    topics: Topics
    antientropy: AntiEntropy
    reaper: Reaper
    rooms: RoomService
    flows: Pipelines
    identity: ClusterIdentity

    def received(self, event: Received) -> None:
        packet = event.packet
        self.report.bytes_in += event.size
        out, members = self.out, self.members
        if packet.cluster != self.config.cluster:
            refusal = self.identity.refusal(packet)
            self.report.reject(
                Rejected("foreign", packet.sender or event.source, refusal, "other-cluster")
            )
            return
        sender, body = packet.sender, packet.body
        if type(body) is PushPull and members.founders.differ(body):
            theirs = describe_founders(body.founders or ())
            detail = f"{sender} uses {theirs}, but {out.name} uses {describe_founders(members.founders.names)}"
            self.report.reject(Rejected("foreign", sender, detail, "founders-differ"))
            self.view_exchange.reject_founders(packet, body, event.source)
            return
        if packet.identity != out.identity and not self.identity.takes(packet):
            self.report.reject(
                Rejected("foreign", sender, self.identity.refusal(packet), "other-cluster")
            )
            self.view_exchange.refuse(packet, event.source)
            return
        out.heard(packet)
        known = members.claims.get(sender)
        if known is not None and packet.epoch < known.epoch:
            self.report.reject(
                Rejected(
                    "foreign", sender, f"{sender} speaks from an earlier life", "earlier-epoch"
                )
            )
            self.view_exchange.tell_earlier_life(known, event.source)
            return
        alive = known is not None and known.state is ALIVE
        if known is not None and not alive and known.forgotten and not _on_new_disk(packet, known):
            self.report.reject(Rejected("foreign", sender, f"{sender} was forgotten", "forgotten"))
            self.view_exchange.tell_forgotten(packet, known, event.source)
            return
        if sender:
            members.hear(sender, packet.epoch)
            for claim in packet.claims:
                members.learn(claim, "gossip", sender)
            if not alive:
                self.view_exchange.undead(sender, packet.epoch)
        if type(body) is not Compound:
            MACHINES[type(body)](self, event, body)
            return
        for message in body.messages:
            out.because(())
            MACHINES[type(message)](self, event, message)

    def _membership_message(self, event: Received, body: _OfMembership) -> None:
        sender = event.packet.sender
        match body:
            case Ping() as ping:
                self.prober.on_ping(ping, sender, event.source)
            case Ack() as ack:
                self.prober.on_ack(ack, sender)
            case PingReq() as request:
                self.prober.on_ping_req(request, sender)
            case Nack() as nack:
                self.prober.on_nack(nack, sender)
            case PushPull() as view:
                self.view_exchange.on_push_pull(view, sender, event.source)
            case Gossip() | Hello():
                pass  # the claims it brings were learnt already

    def _on_write(self, event: Received, body: ReplicaWrite) -> None:
        packet = event.packet
        sender, traced, number = packet.sender, packet.traced, body.number
        partition, key, versions = body.partition, body.key, body.versions
        if not self._sane(partition, key, sender):
            return
        if self.members.leaving:
            # Nobody would ever see it again.
            self._written(sender, number, f"{self.out.name} is leaving", traced, key)
            return
        if number > 0 and (fence := self.replica.find_fence(partition, key, versions)).number:
            reason = fence_text(fence, self.out.name)
            self._written(sender, number, reason, traced, key, fence.number)
            return
        self.replica.write(
            partition,
            key,
            versions,
            body.hint_for,
            lambda refused: self._written(sender, number, refused, traced, key),
        )

    def _on_written(self, event: Received, body: ReplicaWritten) -> None:
        number = body.number
        if number > 0:
            self.coordinator.writes.written(number, event.packet.sender, body.refused, body.fence)
        elif number < REPAIR_NUMBERS:
            self.antientropy.pushed(number, event.packet.sender, body.refused)
        else:
            self.hints.written(number, body.refused)

    def _on_read(self, event: Received, body: ReplicaRead) -> None:
        packet = event.packet
        sender, key, partition = packet.sender, body.key, body.partition
        if not self._sane(partition, key, sender):
            return
        filling = partition in self.transfers.filling
        held, owner = self.replica.read(partition, key), self.replica.owns(partition)
        answer = ReplicaValue(body.number, held, filling, owner)
        address = self.members.claims[sender].gossip
        self.out.send(sender, address, "stream", answer, traced=packet.traced, key=key)

    def _on_value(self, event: Received, body: ReplicaValue) -> None:
        reads = self.coordinator.reads
        sender = event.packet.sender
        reads.value(body.number, sender, body.versions, filling=body.filling, owner=body.owner)

    def _sane(self, partition: int, key: bytes, sender: NodeId) -> bool:
        data = self.config.data
        fits = 0 <= partition < self.config.ring.partitions and 0 < len(key) <= data.key_bytes_max
        if not fits or sender not in self.members.claims:
            detail = "no such partition, key or member" if not fits else "from a stranger"
            code = "unknown-sender" if fits else "out-of-range"
            self.report.reject(Rejected("unknown", sender, detail, code))
            return False
        return True

    def _written(
        self, sender: NodeId, number: int, refused: str, traced: bool, key: bytes, fence: int = 0
    ) -> None:
        if number == 0:
            return  # a read repair: nobody waits
        address = self.members.address(sender)
        answer = ReplicaWritten(number, refused, fence)
        self.out.send(sender, address, "stream", answer, traced=traced, key=key)

    def _peer_message(self, event: Received, body: _OfPeers) -> None:
        sender = event.packet.sender
        match body:
            case Forward(number, request):
                if sender in self.members.claims:
                    self.coordinator.request(ReplyTo(node=sender, number=number), request)
            case Forwarded(number, response):
                self.coordinator.writes.forwarded(number, response)
            case Fetch() as fetch:
                self.transfers.source.serve(fetch, sender)
            case FetchPage() as page:
                self.transfers.page(page, sender)
            case DrainAsk() as ask:
                self.drain.asked(ask, sender)
            case DrainAnswer() as answer:
                self.drain.answered(answer, sender)

    def _reaping_message(self, event: Received, body: _OfReaping) -> None:
        sender = event.packet.sender
        match body:
            case ReapAsk() as ask:
                self.reaper.asked(ask, sender)
            case ReapAnswer() as answer:
                self.reaper.answered(answer, sender)
            case ReapCommit() as commit:
                self.reaper.committed(commit, sender)
            case ClientCall() | ClientAnswer():
                detail = "a client's message between nodes"
                self.report.reject(Rejected("unknown", event.source, detail, "client-message"))

    def _known(self, sender: NodeId) -> bool:
        if sender in self.members.claims:
            return True
        self.report.reject(Rejected("unknown", sender, "from a stranger", "unknown-sender"))
        return False

    def _policy_message(self, event: Received, body: _OfPolicy) -> None:
        sender = event.packet.sender
        if not self._known(sender):
            return
        if isinstance(body, Relay):
            asker = ReplyTo(node=sender, number=body.number, relayed=True)
            self.coordinator.request(asker, body.request)
        else:
            self.coordinator.policy.heard(body, sender)

    def _rooms_message(self, event: Received, body: RoomMessage) -> None:
        if self._known(event.packet.sender):
            self.rooms.heard(body, event.packet.sender)

    def _flows_message(self, event: Received, body: _OfFlows) -> None:
        sender = event.packet.sender
        if not self._known(sender):
            return
        match body:
            case FlowDemand() as ask:
                self.flows.on_ask(ask, sender, event.packet.epoch)
            case FlowItems() as items:
                self.flows.on_items(items, sender)
            case FlowAnnouncement() as tell:
                self.flows.on_tell(tell)

    def _broadcast_message(self, event: Received, body: _OfTopics) -> None:
        sender = event.packet.sender
        if not self._known(sender):
            return
        match body:
            case BroadcastItems() as spread:
                self.topics.on_spread(spread, sender)
            case BroadcastDigest() as digest:
                self.topics.on_digest(digest, sender)
            case SubscriberMessage() as message:
                self.topics.subscribers.on_deliver(message, sender, event.packet.epoch)
            case SubscribersAsk() as ask:
                self.topics.census.on_ask(ask, sender)
            case SubscribersAnswer() as told:
                self.topics.census.on_told(told, sender)

    def _repair_message(self, event: Received, body: _OfRepair) -> None:
        sender = event.packet.sender
        match body:
            case TreeRoots() as roots:
                self.antientropy.on_roots(roots, sender)
            case TreeLeaves() as leaves:
                self.antientropy.on_leaves(leaves, sender)
            case LeafKeys() as keys:
                self.antientropy.on_keys(keys, sender)
            case LeafRecords() as records:
                self.antientropy.on_records(records, sender)
            case LeafPush() as push:
                self.antientropy.on_push(push, sender)


# By type and not by `match`, because each pattern that does not match costs 80 ns. A new message needs its
# line here; a test names the one that nobody hears.
MACHINES: Final[Mapping[type, Callable[..., None]]] = {
    ReplicaWrite: Inbox._on_write,
    ReplicaWritten: Inbox._on_written,
    ReplicaRead: Inbox._on_read,
    ReplicaValue: Inbox._on_value,
    **dict.fromkeys(get_args(_OfMembership), Inbox._membership_message),
    **dict.fromkeys(get_args(_OfPeers), Inbox._peer_message),
    **dict.fromkeys(get_args(_OfRepair), Inbox._repair_message),
    **dict.fromkeys(get_args(_OfReaping), Inbox._reaping_message),
    **dict.fromkeys(get_args(_OfTopics), Inbox._broadcast_message),
    **dict.fromkeys(get_args(_OfPolicy), Inbox._policy_message),
    **dict.fromkeys(get_args(RoomMessage), Inbox._rooms_message),
    **dict.fromkeys(get_args(_OfFlows), Inbox._flows_message),
}
