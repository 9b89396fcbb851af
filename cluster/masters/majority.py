"""The fourth architecture: one master a term, elected by a majority, which also commits writes.

Two majorities share a voter. A voter promises each term to one candidate and refuses everything of an older
term, so of two nodes that believe to be master only one can commit. A new master first takes over what a
majority holds (`Recovery`). A write is acknowledged when a majority has it on disk; a read is answered when
a majority has confirmed, after the read arrived, that it knows of no later term (`ReadIndex`). The side of a
split without a majority stops, and loses nothing.

As in Raft a node votes for one candidate a term, and the vote is on disk before it is given (Ongaro 2014,
3.4), after a *rehearsal* that asks whether an election could be won (9.6, "PreVote").

The voters are the founders. Members that joined later hold copies and have no vote: to change who votes takes
a protocol of its own (Ongaro 2014, chapter 4), which this cluster does not have. A removed voter still counts, so
the majority never shrinks to whoever is left.

There is no log. Each record carries the term of its last write, and recovery compares whole copies (Paxos for each
key, one ballot for all). A log would make recovery cheaper, and need truncation, snapshots and undo. For stores
of demonstration size the copy is simpler to get right.

Safety argument
---------------

The claim is that every master takes over every acknowledged write, provided that fewer than a majority of the
founders lose a disk and that every restored disk is started with `--restored`. The usual proof needs two
quorums to share a voter that remembers the first quorum. These rules preserve that premise.

1. All quorums are drawn from one set. Nodes with different founders ignore each other's votes and heartbeats,
   and a disk can't change its founders (`cluster.membership.founders`).

2. Only an *intact* voter counts. An empty or restored disk may have forgotten writes and promises, so neither
   its vote nor its acknowledgements count. The disk becomes intact when it has copied a master that a majority
   of intact voters confirmed after the disk's node started, as in the recovery protocol of Viewstamped
   Replication (Liskov and Cowling 2012, 4.3). That master holds every acknowledged write, and no later term had a
   master. A voter whose own process elected the master needs no such confirmation, because the election was one.
   A damaged disk remembers its promises, so it loses only its vote.

3. The cluster is founded at most once. A wiped disk is indistinguishable from one that was never used, so
   empty disks must be able to elect the first master but no later one. Only one fixed majority, the *first
   founders* in natural sort order, can found the cluster, and only while no answer shows an intact disk. No master
   serves for the first time until every first founder is durably intact. A second founding therefore needs all of
   those disks to be wiped, and they are a majority.

4. If too few voters are intact, a *unanimous* election can still succeed. Its winner reads every founder's copy,
   so it finds each write that survives anywhere. Every write survives unless a majority of the disks that ever held
   data are lost. Heartbeats track those disks as `enrolled`. If a majority of them are lost, the election also
   requires the operator to have started each of their nodes with `--restored`.

Two kinds of failure lie outside the claim. The protocol detects them where a reachable node has the evidence.

- A disk is restored without `--restored`. Any voter that hasn't caught up since its process started could be such
  a disk. That voter compares its commit count with its reachable peers before it takes part, and halts if a peer has
  seen a higher count (`cluster.membership.disks`). An election that depends on such a voter also reads the copy of
  every reachable intact voter, which covers peers that hold the write but have restarted. A write is lost only if
  no reachable node holds it or has seen the higher count.
- All first founders are wiped while no other node is reachable, so they found a second cluster. Its data has
  another `origin`. A node with data of the first cluster halts instead of replacing that data.
"""

from __future__ import annotations

from collections import deque
from random import Random

from msgspec.structs import replace

from cluster.config import ArchitectureConfig
from cluster.effects import PutRecord, Records
from cluster.facts import MasterChosen, TermBegan, TermEnded, TermRefused
from cluster.inputs import TimerKey
from cluster.masters.election import Election
from cluster.masters.policy import ForwardedRequests, PolicyMessage
from cluster.masters.replication import (
    CopyReader,
    MasterCopy,
    MasterWrites,
    PartitionCopy,
    WriteStamp,
    copy_page,
    restamped,
    stamp_of,
)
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
    Vote,
    VoteRequest,
)
from cluster.outbox import Outbox
from cluster.snapshot import FollowedMaster, VotingState
from cluster.store.operations import Operation, Operations
from cluster.store.versions import EMPTY, Record, Versions


class ReadIndex:
    """Reads that wait until a majority has acknowledged a heartbeat sent after they arrived.

    Then no other node was master when the read arrived (Ongaro 2014, 6.4, "ReadIndex"). A master whose
    heartbeats a majority does not acknowledge any more is none. Heartbeats are numbered in *rounds*. Leases
    would save the round, and trust clocks.
    """

    def __init__(self) -> None:
        self._needed = 0
        """How many other voters make a majority with this node."""
        self._acknowledged: dict[NodeId, tuple[int, int]] = {}
        """Of each other voter: when it last acknowledged a heartbeat, and which round."""
        self._reads: deque[tuple[int, Operation]] = deque()

    def begin(self, others: frozenset[NodeId], needed: int, now: int) -> None:
        """A term as master begins. All voters count as heard just now."""
        self._needed = needed - 1
        self._acknowledged = dict.fromkeys(others, (now, 0))

    def acknowledged(self, voter: NodeId, number: int, now: int) -> None:
        _, last = self._acknowledged.get(voter, (0, 0))
        self._acknowledged[voter] = (now, max(last, number))

    def listening(self, since: int) -> int:
        """The number of voters that have acknowledged a heartbeat since then, this node included."""
        return 1 + sum(at >= since for at, _ in self._acknowledged.values())

    def confirmed_round(self, latest: int) -> int:
        """Return the latest round that a majority has acknowledged. `latest` is the last one sent."""
        if not self._needed:
            return latest
        return sorted(last for _, last in self._acknowledged.values())[-self._needed]

    def wait(self, op: Operation, number: int) -> None:
        """Let a read wait until a majority has acknowledged this round."""
        self._reads.append((number, op))

    def confirmed(self) -> list[Operation]:
        """Take out the reads that can be answered."""
        rounds = sorted((last for _, last in self._acknowledged.values()), reverse=True)
        found: list[Operation] = []
        while self._reads and (not self._needed or self._reads[0][0] <= rounds[self._needed - 1]):
            found.append(self._reads.popleft()[1])
        return [op for op in found if not op.answered]

    def end(self) -> list[Operation]:
        """The term as master is over. Returns the reads that were not answered."""
        left, self._reads = [op for _, op in self._reads if not op.answered], deque()
        return left


class Recovery:
    """A new master's reader of what a majority holds, before it serves.

    An acknowledged write is on the disks of a majority, and so on at least one disk of every majority. A new
    master reads the copies of the nodes that voted for it, which accept nothing of older terms any more, and
    takes the latest write of each key. If not all of a majority hold it, nobody knows whether it was
    acknowledged, so it is written again in the new term (the second phase of Paxos: Lamport 2001, section
    2.2). The master serves once a majority has all of that. All copies are held in memory meanwhile, so what a
    recovery takes grows with the store.
    """

    def __init__(
        self,
        out: Outbox,
        members: Membership,
        records: Records,
        term: int,
        needed: int,
        *,
        own: bool,
        thorough: bool = False,
    ) -> None:
        self._out = out
        self._members = members
        self._records = records
        self._term = term
        self._needed = needed
        """The number of copies to read, and on which a write must be to need no rewrite."""
        self._own_counts = own
        """Whether this node's disk is one of them. A new one has forgotten what the lost one held."""
        self._thorough = thorough
        """Whether to wait for every voter that was asked and is still reachable."""
        self._readers: dict[NodeId, CopyReader] = {}
        self._copies: dict[NodeId, dict[int, PartitionCopy]] = {}
        self._own: list[PartitionCopy] = []
        self.began = out.now

    def ask(self, voter: NodeId) -> None:
        """Begin to read a voter's copy."""
        copy = self._copies.setdefault(voter, {})

        def taken(partition: int, rows: PartitionCopy, _seq: int) -> None:
            copy[partition] = rows

        reader = CopyReader(self._out, self._members, voter, self._term, self._term, taken)
        self._readers[voter] = reader
        reader.ask()

    def look(self) -> None:
        """Ask again for pages that did not arrive."""
        for reader in self._readers.values():
            reader.look()

    def page(self, page: CopyPage, sender: NodeId) -> None:
        reader = self._readers.get(sender)
        if reader is not None:
            reader.page(page)

    @property
    def enough(self) -> bool:
        done = sum(reader.done for reader in self._readers.values())
        if done + self._own_counts < self._needed:
            return False
        return not self._thorough or all(
            reader.done or name not in self._members.others(MemberState.SUSPECT)
            for name, reader in self._readers.items()
        )

    def read_own(self) -> None:
        """Read this node's copy. Call `outcome` at a later input, when damage in it would be known."""
        self._own = [dict(self._held(p)) for p in range(self._out.config.ring.partitions)]

    def outcome(self) -> tuple[tuple[PutRecord, ...], int]:
        """The records to store here, and the sequence number of the last one written anew."""
        copies = [self._copies[n] for n, reader in self._readers.items() if reader.done]
        writes: list[PutRecord] = []
        seq = 1
        for partition in range(self._out.config.ring.partitions):
            held = self._own[partition]
            theirs = [copy.get(partition, {}) for copy in copies]
            for key in sorted({*held, *(key for copy in theirs for key in copy)}):
                all_held = [held.get(key, EMPTY), *(copy.get(key, EMPTY) for copy in theirs)]
                best = max(all_held, key=stamp_of)
                agreed = sum(stamp_of(each) == stamp_of(best) for each in all_held)
                if agreed < self._needed:
                    seq += 1
                    stamp = WriteStamp(self._term, seq, self._out.name)
                    writes.append(PutRecord(partition, key, Record(restamped(stamp, best))))
                elif all_held[0] is not best:
                    writes.append(PutRecord(partition, key, Record(best)))
        return tuple(writes), seq

    def _held(self, partition: int) -> list[tuple[bytes, Versions]]:
        size = self._out.config.architecture.survey_bytes
        found: list[tuple[bytes, Versions]] = []
        rows = self._records.scan(partition, b"", size)
        while rows:
            found += [(key, record.versions) for key, record in rows]
            rows = self._records.scan(partition, rows[-1][0], size)
        return found


_STALL_PERIODS = 5
"""If a tick comes so many periods late, this node was stopped itself, and the master was not silent."""
_SURVEY_TIMEOUTS_MAX = 20
"""A recovery that takes longer than so many timeouts is given up."""


class Majority:
    merges = False

    def __init__(
        self,
        out: Outbox,
        members: Membership,
        records: Records,
        operations: Operations,
        relays: ForwardedRequests,
        rng: Random,
    ) -> None:
        self._out = out
        self._config: ArchitectureConfig = out.config.architecture
        self._members = members
        self._records = records
        self._operations = operations
        self._relays = relays
        self._rng = rng
        election = self._election = Election(out, members, records)
        self._writes = MasterWrites(
            out,
            out.config.data,
            members,
            records,
            operations,
            lambda holders: len(holders & election.voters) >= election.needed,
        )
        self._writes.on_refused = self._refused
        self._writes.make_heartbeat = self._make_heartbeat
        self._copy = MasterCopy(out, members, records, alone=False)
        self._master: NodeId = NOBODY
        self._recovery: Recovery | None = None
        """Set while this node, just elected, reads what a majority holds."""
        self._elected = False
        self._serves = False
        self._heard_at = 0
        self._stand_at = 0
        self._ticked_at = 0
        self._read_index = ReadIndex()
        self._whole: set[NodeId] = set()
        """Voters that hold all data with which this term began."""
        self._origin = 0
        """The origin of the data of the master that this node is or follows."""
        self._first_round = 0
        """The first heartbeat round that this node received from its master."""
        self._master_confirmed = False
        """Whether a majority has confirmed the master since that round."""
        self._booted_at = 0
        self._round_at = -1
        # A damaged record looks as if it were absent, and this node is told of the damage only after the
        # input that read it. So these wait until the next input:
        self._absent: list[Operation] = []
        """Operations on keys that were not found."""
        self._pages: list[tuple[NodeId, CopyPage]] = []
        """Pages of this node's copy for others."""
        self._merging = False
        """Whether this node's copy is about to be merged with those of a majority."""

    def stores_vote(self) -> bool:
        return self._election.load().copied

    def boot(self) -> None:
        self._election.boot()
        self._ticked_at = self._booted_at = self._out.now
        self._postpone_candidacy()
        if not self._election.promised and self._out.name in self._election.voters:
            # Nobody was ever elected: the founders stand one after the other, without random delays.
            turn = self._config.founders.index(self._out.name)
            usual = self._config.election_after_us
            self._stand_at = self._out.now + usual + 2 * turn * self._config.herald_period_us
        self._wake()

    def _wake(self) -> None:
        self._out.set_timer(("policy", "tick"), self._out.now + self._config.herald_period_us)

    def _postpone_candidacy(self) -> None:
        usual = self._config.election_after_us
        self._stand_at = self._out.now + usual + self._rng.randrange(usual)

    def rule(self) -> FollowedMaster:
        return FollowedMaster(self._master, self._election.promised, self._serves)

    def voting_state(self) -> VotingState:
        """Return this node's part in elections."""
        return self._election.state()

    def queued(self) -> int:
        return 0

    # --- time ---------------------------------------------------------------------------------

    def timer(self, words: TimerKey) -> None:
        """Once a period, and after reads from the disk that may turn out damaged."""
        if words == ("read",):
            self._after_reads()
            return
        now = self._out.now
        slept = now - self._ticked_at > _STALL_PERIODS * self._config.herald_period_us
        self._ticked_at = now
        self._election.retry_refused_write()
        self._note_complete_copy()
        if self._elected:
            self._lead()
        elif slept:
            self._postpone_candidacy()
        elif self._election.wins_by_timeout():
            self._win()
        elif now >= self._stand_at and self._election.votes:
            if self._master:
                self._choose(NOBODY, f"{self._master} has been silent too long")
            self._postpone_candidacy()
            if self._election.rehearse():
                self._election.stand(self._win)
        self._wake()

    def _note_complete_copy(self) -> None:
        """Mark this disk as intact once it holds all data of a master that isn't stale."""
        copy, election = self._copy, self._election
        if copy.durable and (self._master_confirmed or election.may_acknowledge(copy.master)):
            election.copied(self._origin)

    def _is_cleared(self, peer: NodeId, *, to_vote: bool) -> bool:
        """Return whether peers have had the chance to report that this disk is an older copy.

        The peer that this node is about to answer must have compared commit counts. A vote also waits for
        the other reachable voters, for a limited time after the start.
        """
        disks = self._members.disks
        if self._election.current or not disks.may_be_older_copy:
            return True
        others = self._election.reachable_voters() if to_vote else ()
        unchecked = sorted({peer, *others} - disks.checked_by)
        for name in unchecked:
            disks.request_check(name)
        waited = self._out.now - self._booted_at >= self._config.election_after_us
        return not unchecked or (waited and peer not in unchecked)

    def _make_heartbeat(self, term: int, seq: int, number: int, serves: bool) -> Heartbeat:
        return Heartbeat(
            term,
            seq,
            number,
            serves,
            voters=self._members.founders.checksum,
            origin=self._origin,
            enrolled=self._election.enrolled,
            confirmed=self._read_index.confirmed_round(number),
            founding=self._election.quorum == "founding",
            commits=self._members.disks.commits,
        )

    def _lead(self) -> None:
        """As master: send a heartbeat, and resign if a majority does not acknowledge them any more."""
        now = self._out.now
        if self._recovery is not None:
            self._recovery.look()
            if now - self._recovery.began > _SURVEY_TIMEOUTS_MAX * self._config.survey_timeout_us:
                self._resign("a majority did not say what it holds")
            self._recover()
            return
        listening = self._read_index.listening(now - self._config.election_after_us)
        if listening < self._election.needed:
            self._resign(f"only {listening} of {len(self._election.voters)} voters listen")
        else:
            self._maybe_serve()
            self._writes.heartbeat()

    # --- becoming and ceasing to be master ------------------------------------------------------

    def _choose(self, master: NodeId, why: str) -> None:
        self._master = master
        self._out.emit(MasterChosen(master, self._election.promised, why))

    def _win(self) -> None:
        """Elected: read what a majority holds."""
        election = self._election
        self._copy.leave()
        self._elected = True
        self._origin = election.choose_origin()
        needed = len(election.voters) if election.quorum == "unanimous" else election.needed
        self._choose(self._out.name, f"elected by {needed} of {len(election.voters)}")
        recovery = Recovery(
            self._out,
            self._members,
            self._records,
            election.promised,
            needed,
            own=election.own_counts,
            thorough=election.quorum == "majority" and election.is_doubtful,
        )
        self._recovery = recovery
        for voter in self._election.supporters():
            recovery.ask(voter)
        self._recover()

    def _recover(self) -> None:
        recovery = self._recovery
        if recovery is not None and recovery.enough and not self._merging:
            recovery.read_own()
            self._merging = True
            self._out.set_timer(("policy", "read"), self._out.now)

    def _merge(self) -> None:
        """Store what a majority holds, and serve once a majority has all of it."""
        recovery, self._recovery, self._merging = self._recovery, None, False
        if recovery is None:
            return
        term = self._election.promised
        writes, seq = recovery.outcome()
        others = self._election.voters - {self._out.name}
        self._read_index.begin(others, self._election.needed, self._out.now)
        self._whole = set()
        self._writes.begin(term, seq)

        def stored(refused: str) -> None:
            if not self._elected or self._election.promised != term:
                return
            if refused:
                self._resign(f"the disk refused what it took over: {refused}")
                return
            self._election.copied(self._origin)
            self._whole.add(self._out.name)
            self._writes.heartbeat()
            self._maybe_serve()

        self._out.persist(writes, stored)

    def _maybe_serve(self) -> None:
        """Begin to serve once enough disks hold the data with which this term began."""
        election = self._election
        if self._serves or len(self._whole) < election.needed or self._out.name not in self._whole:
            return
        recorded = election.intact_on_disk and election.first_founders <= self._whole
        if recorded or election.has_served:
            self._serves = self._writes.serves = True
            election.served(election.mask_of(self._whole))
            self._members.founders.save()
            self._out.emit(TermBegan(self._writes.term))

    def _resign(self, why: str) -> None:
        """Stop acting as master. Nobody knows whether the writes under way were done."""
        served, self._serves = self._serves, False
        self._elected, self._recovery, self._merging = False, None, False
        self._writes.end()
        if served:
            self._out.emit(TermEnded(self._writes.term, why))
        self._choose(NOBODY, why)
        self._postpone_candidacy()
        for op in self._read_index.end():
            self._relays.refuse(op, "no master", why)
        for op in list(self._operations.open.values()):
            if not op.carried and not op.relayed_to:
                self._relays.doubt(op, why)

    def _refused(self, why: str) -> None:
        if self._elected:
            self._resign(f"its disk refused a write: {why}")

    def _enter_term(self, term: int, of: NodeId) -> None:
        """Another node is in a later term than this one has promised: enter it."""
        if self._elected:
            self._resign(f"term {term} has begun")
        self._election.bind(term, of)

    def damaged(self) -> None:
        """A majority still has what this disk lost: a master resigns, a follower copies again."""
        self._election.lose()
        self._pages.clear()
        if self._elected:
            self._resign("its disk is damaged")
        self._copy.again()

    # --- operations ---------------------------------------------------------------------------

    def takes(self, op: Operation) -> bool:
        if self._elected and not self._serves:
            why = f"{self._out.name} was elected just now and asks a majority what it holds"
            self._relays.refuse(op, "no master", why)
        elif not self._serves:
            self._relays.pass_on(op, self._master)
        elif self._writes.has(op.partition, op.request.key):
            self._do(op)
        else:
            self._wait_for_damage(op)
        return False

    def _wait_for_damage(self, op: Operation) -> None:
        """The key was not found: wait one input, to learn whether its record is damaged."""
        op.asked.add(self._out.name)
        self._absent.append(op)
        self._out.set_timer(("policy", "read"), self._out.now)

    def _after_reads(self) -> None:
        """The records read at the last input are not damaged, or `damaged` has dropped what needed them."""
        pages, self._pages = self._pages, []
        for asker, page in pages:
            if asker in self._members.claims:
                self._out.send(asker, self._members.address(asker), "stream", page)
        absent, self._absent = self._absent, []
        for op in absent:
            if not op.answered:
                self._do(op)
        if self._merging:
            self._merge()

    def _do(self, op: Operation) -> None:
        match op.request:
            case GetRequest():
                if self._round_at != self._out.now:
                    self._round_at = self._out.now
                    self._writes.heartbeat()
                self._read_index.wait(op, self._writes.round)
                self._answer_reads()
            case request:
                self._writes.write(op, request)

    def _answer_reads(self) -> None:
        """Answer reads whose heartbeat a majority has acknowledged: no other node was master then."""
        for op in self._read_index.confirmed():
            versions = self._writes.value(op.partition, op.request.key)
            if not versions.siblings and self._out.name not in op.asked:
                self._wait_for_damage(op)
                continue
            self._writes.answer(op, versions)

    def expired(self, op: Operation) -> None:
        self._relays.expired(op, "no majority has confirmed it in time")

    def peer_lost(self, name: NodeId) -> None:
        self._relays.lost(name)

    # --- what others say ----------------------------------------------------------------------

    def heard(self, body: PolicyMessage, sender: NodeId) -> None:
        match body:
            case HeartbeatAck() | Accepted():
                self._members.note_commits(sender, body.commits)
                self._follower_spoke(body, sender)
            case Heartbeat():
                self._members.note_commits(sender, body.commits)
                self._on_heartbeat(body, sender)
            case Accept():
                self._on_accept(body, sender)
            case Relayed():
                self._relays.answered(body, sender)
            case VoteRequest():
                self._on_vote_request(body, sender)
            case Vote():
                self._members.note_commits(sender, body.commits)
                self._voted(body, sender)
            case CopyRequest():
                self._surveyed(body, sender)
            case CopyPage():
                if self._recovery is not None:
                    self._recovery.page(body, sender)
                    self._recover()
                else:
                    self._copy.page(body, sender)

    def _on_vote_request(self, body: VoteRequest, sender: NodeId) -> None:
        election = self._election
        same_founders = self._members.founders.accept_checksum(body.voters, sender)
        if not same_founders or election.has_other_origin(body.origin):
            return
        fresh = self._elected or self._out.now - self._heard_at < self._config.election_after_us
        if not body.rehearsal and body.term > election.promised and self._elected:
            self._resign(f"{sender} stands for term {body.term}")
        cleared = self._is_cleared(sender, to_vote=True)
        if election.asked(body, sender, content=fresh, cleared=cleared):
            self._postpone_candidacy()

    def _on_heartbeat(self, body: Heartbeat, sender: NodeId) -> None:
        election, copy = self._election, self._copy
        # Every read causes a heartbeat, so a master is checked only once per term.
        known = copy.master == sender and copy.term == body.term == election.promised
        if not known and not self._accept_master(body, sender):
            return
        self._heard_at = self._out.now
        self._postpone_candidacy()
        if self._master != sender:
            self._choose(sender, f"it was elected in term {body.term}")
        if not election.current:
            # A master of an earlier release doesn't report confirmed rounds.
            self._master_confirmed = not body.voters or body.confirmed >= self._first_round
            if body.founding and not body.serves and election.voted_for(sender):
                election.copied(body.origin)  # A new cluster has no data to copy.
            self._note_complete_copy()
        if body.serves:
            election.served(body.enrolled)
            if body.voters:
                self._members.founders.save()
        copy.heartbeat(body.seq)
        ack = HeartbeatAck(
            body.term,
            copy.durable if election.intact_on_disk else 0,
            body.round,
            election.may_acknowledge(sender),
            self._members.disks.commits,
        )
        self._out.send(sender, self._members.address(sender), "stream", ack)

    def _accept_master(self, body: Heartbeat, sender: NodeId) -> bool:
        """Begin to follow the sender of a heartbeat. Return False if this node must not follow it."""
        election = self._election
        if not self._members.founders.accept_checksum(body.voters, sender):
            return False
        if election.has_other_origin(body.origin):
            if body.serves:
                self._halt_with_other_history(sender)
            return False
        if body.term < election.promised:
            self._refuse(body, sender)
            return False
        if not self._is_cleared(sender, to_vote=False):
            return False
        if body.term > election.promised:
            self._enter_term(body.term, sender)
        self._origin, self._first_round, self._master_confirmed = body.origin, body.round, False
        election.replace_origin(body.origin)
        self._copy.follow(sender, body.term)
        return True

    def _on_accept(self, body: Accept, sender: NodeId) -> None:
        election = self._election
        if body.term < election.promised:
            self._refuse(body, sender)
            return
        if (self._copy.master, self._copy.term) != (sender, body.term):
            return  # Only a heartbeat shows the master's founders and origin. The copy will include this write.
        self._heard_at = self._out.now
        self._postpone_candidacy()
        election.served()
        address, counts = self._members.address(sender), election.may_acknowledge(sender)

        def stored(refused: str) -> None:
            answer = Accepted(body.number, body.term, refused, counts, self._members.disks.commits)
            self._out.send(sender, address, "stream", answer)

        self._copy.accept(body, election.unsaved_vote(), stored)

    def _halt_with_other_history(self, master: NodeId) -> None:
        me = self._out.name
        self._out.halt(
            f"{master} leads a cluster that was founded again with empty data directories, and following it "
            f"would discard the data of {me}. To keep that data, stop all nodes, then start {me} as usual and "
            "the other founders with empty data directories and --restored. To discard it, start "
            f"{me} with an empty data directory",
            failed=True,
            kind="other-history",
        )

    def _refuse(self, body: Heartbeat | Accept, sender: NodeId) -> None:
        """Its term is over."""
        promised = self._election.promised
        address = self._members.address(sender)
        match body:
            case Heartbeat():
                self._out.send(sender, address, "stream", HeartbeatAck(promised, 0, body.round))
            case Accept():
                self._out.emit(TermRefused(sender, body.term, promised))
                why = f"term {body.term} is over, it is {promised} now"
                self._out.send(sender, address, "stream", Accepted(body.number, promised, why))

    def _follower_spoke(self, body: HeartbeatAck | Accepted, sender: NodeId) -> None:
        if body.term > self._election.promised:
            self._enter_term(body.term, NOBODY)
            return
        if (
            not self._elected
            or body.term != self._writes.term
            or sender not in self._election.voters
            or not body.counts
        ):
            return
        match body:
            case HeartbeatAck():
                self._read_index.acknowledged(sender, body.round, self._out.now)
                self._writes.has_all(sender, body.seq)
                if body.seq and self._recovery is None and sender not in self._whole:
                    self._whole.add(sender)
                    if self._serves:
                        self._election.served(self._election.mask_of(self._whole))
                    self._maybe_serve()
                self._answer_reads()
            case Accepted():
                if not body.refused:
                    self._writes.stored(body.number, sender)

    def _voted(self, body: Vote, sender: NodeId) -> None:
        if not self._members.founders.accept_checksum(body.voters, sender):
            return
        if body.served and self._election.has_other_origin(body.origin):
            return
        if not self._is_cleared(sender, to_vote=True):
            body = replace(body, granted=False)
        if body.promised > self._election.promised:
            self._enter_term(body.promised, NOBODY)
            return
        match self._election.counted(body, sender):
            case "could":
                self._election.stand(self._win)
            case "elected":
                self._win()
            case "late" if self._recovery is not None:
                self._recovery.ask(sender)
            case _:
                pass

    def _surveyed(self, body: CopyRequest, sender: NodeId) -> None:
        if body.term != self._election.promised:
            return
        mine = self._elected and self._recovery is None
        if mine or sender == self._election.to:
            if not mine:
                self._heard_at = self._out.now
                self._postpone_candidacy()
            seq = self._writes.seq if mine else 0
            page = copy_page(self._out.config, self._records, body, seq)
            if page is not None and (mine or self._election.votes):
                self._pages.append((sender, page))
                self._out.set_timer(("policy", "read"), self._out.now)
