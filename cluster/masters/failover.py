"""The `failover` architecture: timeout-based failover with asynchronous replication.

The master acknowledges a write once it is on the master's own disk, and replicates it without
waiting. A follower promotes itself if it receives no heartbeat in time and knows no live node with
a lower name. There is no election, so a pause or a network partition produces two masters. When
they reconnect, the master with the lower name stays, and the other discards the writes that it
acknowledged in the meantime.

A node that has lost its disk is last in the line of succession until it has copied a master's data,
because its followers would discard all keys. If it has to take over anyway, it records the loss.

Many real systems started with this design (see Kingsbury 2013 on Redis with Sentinel). It is
included to demonstrate how it loses data.
"""

from __future__ import annotations

from collections.abc import Callable

from cluster.config import ArchitectureConfig
from cluster.effects import PutMeta, Records
from cluster.facts import MasterChosen, TermBegan, TermEnded
from cluster.inputs import TimerKey
from cluster.masters.copying import FollowerReplica, read_sync_page
from cluster.masters.forwarding import ForwardedRequests, ForwardingPolicy
from cluster.masters.replication import MasterWrites
from cluster.membership.membership import Membership
from cluster.messages import (
    Accept,
    CopyPage,
    CopyRequest,
    GetRequest,
    Heartbeat,
    HeartbeatAck,
    Relayed,
)
from cluster.outbox import Outbox
from cluster.store.operations import OpenOperations, Operation
from cluster.store.policy import NO_KEYS, KeyPositions, PolicyMessage
from cluster.values.losses import DiskId
from cluster.values.members import NOBODY, MemberState, NodeId
from cluster.values.snapshot import FollowedMaster

_TERM_KEY = "reign"
"""Metadata key of the highest known term."""
_STALL_PERIODS = 5
"""Timer delay, in heartbeat intervals, above which the node assumes that it was paused itself."""


class Failover(ForwardingPolicy):
    """The request handling of the `failover` architecture. One master serves requests, and a
    follower takes over if the master times out.
    """

    def __init__(
        self,
        out: Outbox,
        members: Membership,
        records: Records,
        operations: OpenOperations,
        relays: ForwardedRequests,
    ) -> None:
        self._out = out
        self._config: ArchitectureConfig = out.config.architecture
        self._members = members
        self._records = records
        self._relays = relays
        self._writes = MasterWrites(
            out, out.config.data, members, records, operations, lambda holders: out.name in holders
        )
        self._copy = FollowerReplica(out, members, records, report_discards=True)
        self._term = 0
        """The highest term that this node knows of."""
        self._master: NodeId = NOBODY
        self._is_master = False
        self._last_contact_at = 0
        """Time of the last message from a master, or the time when this node started waiting for
        one.
        """
        self._ticked_at = 0
        self._lacks_data = False
        """Whether this node started without keys, and hasn't copied a master's data since."""
        self._lost_disk: DiskId | None = None
        """This node's earlier disk, while the node lacks the data that the disk had."""
        self.on_empty_takeover: Callable[[DiskId], None] = lambda _disk: None
        """Callback that receives the lost disk if this node becomes master without the data."""
        members.on_earlier_disk = self._on_earlier_disk

    def boot(self) -> None:
        blob = self._records.meta(_TERM_KEY)
        self._term = int(blob) if blob and blob.isdigit() else 0
        partitions = range(self._out.config.ring.partitions)
        self._lacks_data = not any(self._records.keys(partition) for partition in partitions)
        self._last_contact_at = self._ticked_at = self._out.now
        self._schedule_tick()

    def _schedule_tick(self) -> None:
        self._out.set_timer(("policy", "tick"), self._out.now + self._config.herald_period_us)

    def rule(self) -> FollowedMaster:
        return FollowedMaster(self._master, self._term, self._is_master)

    # --- choosing the master ------------------------------------------------------------------

    def timer(self, key: TimerKey) -> None:
        """Send a heartbeat if this node is the master, or take over if the master has timed out.

        As in Redis Sentinel, a returning node follows the node that sends heartbeats, regardless of
        its name.
        """
        del key
        now = self._out.now
        if now - self._ticked_at > _STALL_PERIODS * self._config.herald_period_us:
            self._last_contact_at = now
        self._ticked_at = now
        if self._is_master:
            self._writes.send_heartbeat()
        elif now - self._last_contact_at >= self._config.failover_after_us * (
            1 + self._failover_rank()
        ):
            reason = f"{self._master} stopped sending heartbeats"
            self._become_master(reason if self._master else "no master was found")
        self._schedule_tick()

    def _failover_rank(self) -> int:
        """Return this node's position in the line of succession to the master. The position is the
        number of live nodes whose names sort earlier, not counting the current master.

        A founding member that this node hasn't seen yet counts as live, because it may still be
        starting.
        """
        live = set(self._members.peers(MemberState.SUSPECT))
        unseen = {NodeId(n) for n in self._config.founders} - self._members.claims.keys()
        rank = sum(1 for name in live | unseen if name < self._out.name and name != self._master)
        if self._lost_disk is not None:
            rank += len(self._members.ring_members())
        return rank

    def _on_earlier_disk(self, disk: int) -> None:
        """Let the peers take over, because they have the data that this node has lost."""
        if not self._lacks_data or self._lost_disk is not None:
            return
        self._lost_disk = self._out.name, disk
        self._last_contact_at = self._out.now
        if self._is_master:
            self._step_down(f"{self._out.name} has lost its data directory")

    def _step_down(self, reason: str) -> None:
        self._master, self._is_master = NOBODY, False
        self._writes.end_term()
        self._out.emit(TermEnded(self._writes.term, reason))

    def _become_master(self, reason: str) -> None:
        """Promote this node to master, in a term above every term that it knows of."""
        if self._lost_disk is not None:
            self.on_empty_takeover(self._lost_disk)
            self._lacks_data, self._lost_disk = False, None
        self._term += 1
        term = self._term
        self._master, self._is_master = self._out.name, True
        self._copy.stop_following()
        self._writes.start_term(term)
        self._out.persist((PutMeta(_TERM_KEY, str(term).encode()),))
        self._out.emit(MasterChosen(self._master, term, reason))
        self._out.emit(TermBegan(term))
        self._writes.send_heartbeat()

    def _follow_master(self, master: NodeId, term: int, reason: str) -> None:
        if self._is_master:
            self._step_down(reason)
        self._master, self._term = master, max(self._term, term)
        self._out.emit(MasterChosen(master, term, reason))
        self._copy.follow_master(master, term)

    def _on_heartbeat(self, body: Heartbeat, sender: NodeId) -> None:
        now = self._out.now
        if self._is_master:
            if sender > self._out.name:
                # The other master steps down when it sees a higher term than its own. A term above
                # both also keeps writes in order.
                if body.term >= self._writes.term:
                    self._term = max(self._term, body.term)
                    self._out.emit(
                        TermEnded(self._writes.term, f"{sender} was master at the same time")
                    )
                    self._become_master(f"{sender} is also master, but has the higher name")
                return
            self._follow_master(
                sender, body.term, f"{sender} is also master and has the lower name"
            )
        elif sender != self._master:
            master_is_recent = now - self._last_contact_at < self._config.failover_after_us
            if self._master and master_is_recent and self._master < sender:
                return
            self._follow_master(sender, body.term, f"{sender} announced itself as master")
        elif body.term != self._copy.term:
            self._follow_master(sender, body.term, f"{sender} started a new term")
        self._last_contact_at = now
        self._copy.on_heartbeat(body.seq)
        self._members.send(sender, HeartbeatAck(body.term, self._copy.durable, body.round))

    def damaged(self, keys: KeyPositions = NO_KEYS) -> None:
        """Copy the master's data again after disk corruption. A master can't recover its own data."""
        del keys
        self._copy.restart_full_sync()

    # --- operations ---------------------------------------------------------------------------

    def admit_operation(self, op: Operation) -> bool:
        if not self._is_master:
            self._relays.forward_to_master(op, self._master)
            return False
        match op.request:
            case GetRequest(key):
                self._writes.finish_read(op, self._writes.committed_value(op.partition, key))
            case request:
                self._writes.write(op, request)
        return False

    def expired(self, op: Operation) -> None:
        self._relays.on_timeout(op, "the disk did not respond in time")

    # --- messages from peers ------------------------------------------------------------------

    def on_message(self, body: PolicyMessage, sender: NodeId) -> None:
        match body:
            case Relayed():
                self._relays.on_master_response(body, sender)
            case Heartbeat():
                self._on_heartbeat(body, sender)
            case Accept():
                if sender == self._copy.master and body.term == self._copy.term:
                    self._last_contact_at = self._out.now
                    self._copy.store_replicated_write(body, (), lambda _error: None)
            case CopyRequest():
                if self._is_master and body.term == self._writes.term:
                    page = read_sync_page(self._out.config, self._records, body, self._writes.seq)
                    if page is not None:
                        self._members.send(sender, page)
            case CopyPage():
                self._copy.on_page(body, sender)
                if sender == self._copy.master and not self._copy.is_full_sync_running:
                    self._lacks_data, self._lost_disk = False, None
            case _:
                pass  # The master doesn't wait for its followers, and there are no elections.
