"""The third architecture: failover on a timeout, with asynchronous replication.

The master acknowledges a write when it is on its own disk, and sends it to the others without waiting. A
follower that has not heard a master for a while, and knows of no live node with a lower name, makes itself
master. It asks nobody, so a pause or a split makes two masters. When two masters hear of each other, the one
with the lower name stays, and the other throws away the writes that it has acknowledged meanwhile. Many real
systems began like this (Redis with Sentinel: Kingsbury 2013). It is here to show what goes wrong.
"""

from __future__ import annotations

from cluster.config import ArchitectureConfig
from cluster.effects import PutMeta, Records
from cluster.facts import MasterChosen, TermBegan, TermEnded
from cluster.inputs import TimerKey
from cluster.masters.policy import ForwardedRequests, PolicyMessage
from cluster.masters.replication import MasterCopy, MasterWrites, copy_page
from cluster.membership.members import NOBODY, MemberState, NodeId
from cluster.membership.membership import Membership
from cluster.messages import (
    Accept,
    Accepted,
    CopyPage,
    CopyRequest,
    GetRequest,
    Heartbeat,
    HeartbeatAck,
    Relayed,
)
from cluster.outbox import Outbox
from cluster.snapshot import FollowedMaster, VotingState
from cluster.store.operations import Operation, Operations

_TERM = "reign"
"""The key on disk that keeps the highest term known."""
_STALL_PERIODS = 5
"""If a tick comes so many periods late, this node was stopped itself, and the master was not silent."""


class Failover:
    merges = False

    def __init__(
        self,
        out: Outbox,
        members: Membership,
        records: Records,
        operations: Operations,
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
        self._copy = MasterCopy(out, members, records, alone=True)
        self._term = 0
        """The highest term known."""
        self._master: NodeId = NOBODY
        self._leads = False
        self._heard_at = 0
        """When a master was last heard, or this node began to wait for one."""
        self._ticked_at = 0

    def stores_vote(self) -> bool:
        return False

    def boot(self) -> None:
        blob = self._records.meta(_TERM)
        self._term = int(blob) if blob and blob.isdigit() else 0
        self._heard_at = self._ticked_at = self._out.now
        self._wake()

    def _wake(self) -> None:
        self._out.set_timer(("policy", "tick"), self._out.now + self._config.herald_period_us)

    def voting_state(self) -> VotingState | None:
        return None

    def rule(self) -> FollowedMaster:
        return FollowedMaster(self._master, self._term, self._leads)

    def queued(self) -> int:
        return 0

    # --- who is master ------------------------------------------------------------------------

    def timer(self, words: TimerKey) -> None:
        """Once a period: send a heartbeat as master, or become master if there is none.

        A node that returns follows whoever sends heartbeats, whatever its name, as with Redis Sentinel.
        """
        del words
        now = self._out.now
        if now - self._ticked_at > _STALL_PERIODS * self._config.herald_period_us:
            self._heard_at = now
        self._ticked_at = now
        if self._leads:
            self._writes.heartbeat()
        elif now - self._heard_at >= self._config.failover_after_us * (1 + self._rank()):
            was = self._master
            self._become_master(
                f"{was} has been silent too long" if was else "nobody else is there"
            )
        self._wake()

    def _rank(self) -> int:
        """The number of live nodes with a lower name, without the silent master. A founder that this node has
        not met yet counts as live: it may only be slow to start."""
        live = set(self._members.others(MemberState.SUSPECT))
        unmet = {NodeId(n) for n in self._config.founders} - self._members.claims.keys()
        return sum(1 for name in live | unmet if name < self._out.name and name != self._master)

    def _become_master(self, why: str) -> None:
        """Become master, in a term above all that this node knows of."""
        self._term += 1
        term = self._term
        self._master, self._leads = self._out.name, True
        self._copy.leave()
        self._writes.begin(term)
        self._out.persist((PutMeta(_TERM, str(term).encode()),))
        self._out.emit(MasterChosen(self._master, term, why))
        self._out.emit(TermBegan(term))
        self._writes.heartbeat()

    def _yield_to(self, master: NodeId, term: int, why: str) -> None:
        if self._leads:
            self._leads = False
            self._writes.end()
            self._out.emit(TermEnded(self._writes.term, why))
        self._master, self._term = master, max(self._term, term)
        self._out.emit(MasterChosen(master, term, why))
        self._copy.follow(master, term)

    def _on_heartbeat(self, body: Heartbeat, sender: NodeId) -> None:
        now = self._out.now
        if self._leads:
            if sender > self._out.name:
                # The other will yield once it hears of a term above its own. A term above both also keeps
                # the order of writes from running backwards.
                if body.term >= self._writes.term:
                    self._term = max(self._term, body.term)
                    self._out.emit(TermEnded(self._writes.term, f"{sender} reigned beside it"))
                    self._become_master(f"{sender} is master too, and has the higher name")
                return
            self._yield_to(sender, body.term, f"{sender} is master too, and has the lower name")
        elif sender != self._master:
            fresh = now - self._heard_at < self._config.failover_after_us
            if self._master and fresh and self._master < sender:
                return
            self._yield_to(sender, body.term, f"{sender} says that it is master")
        elif body.term != self._copy.term:
            self._yield_to(sender, body.term, f"{sender} began a new term")
        self._heard_at = now
        self._copy.heartbeat(body.seq)
        ack = HeartbeatAck(body.term, self._copy.durable, body.round)
        self._out.send(sender, self._members.address(sender), "stream", ack)

    def damaged(self) -> None:
        """A follower copies its master again. What a master's disk has lost is lost for all."""
        self._copy.again()

    # --- operations ---------------------------------------------------------------------------

    def takes(self, op: Operation) -> bool:
        if not self._leads:
            self._relays.pass_on(op, self._master)
            return False
        match op.request:
            case GetRequest(key):
                self._writes.answer(op, self._writes.value(op.partition, key))
            case request:
                self._writes.write(op, request)
        return False

    def expired(self, op: Operation) -> None:
        self._relays.expired(op, "the disk has not answered in time")

    def peer_lost(self, name: NodeId) -> None:
        self._relays.lost(name)

    # --- what others say ----------------------------------------------------------------------

    def heard(self, body: PolicyMessage, sender: NodeId) -> None:
        match body:
            case Relayed():
                self._relays.answered(body, sender)
            case Heartbeat():
                self._on_heartbeat(body, sender)
            case Accept():
                if sender == self._copy.master and body.term == self._copy.term:
                    self._heard_at = self._out.now
                    self._copy.accept(body, (), _ignore)
            case CopyRequest():
                if self._leads and body.term == self._writes.term:
                    page = copy_page(self._out.config, self._records, body, self._writes.seq)
                    if page is not None:
                        self._out.send(sender, self._members.address(sender), "stream", page)
            case CopyPage():
                self._copy.page(body, sender)
            case HeartbeatAck() | Accepted():
                pass  # this master does not wait for its followers
            case _:
                pass  # nobody votes here


def _ignore(_refused: str) -> None:
    """This master does not wait for the disks of its followers."""
