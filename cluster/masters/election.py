"""One node's vote in the `majority` architecture, and the votes that it collects as a candidate.

The docstring of `cluster.masters.majority` explains why these rules are safe.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final, Literal

import msgspec
from msgspec.structs import replace

from cluster.effects import PutMeta, Records
from cluster.membership.members import NOBODY, MemberState, NodeId
from cluster.membership.membership import Membership
from cluster.messages import Vote, VoteRequest
from cluster.outbox import Outbox
from cluster.snapshot import VoterRole, VotingState
from cluster.undecodable import UNDECODABLE

_BLOB: Final = "promise"
_MASK_BITS: Final = 53
"""The width of the `enrolled` mask on the wire. Founders beyond it are assumed to be enrolled."""

Quorum = Literal["majority", "founding", "unanimous"]
"""The rule under which a candidate has enough votes."""


class _Promise(msgspec.Struct, frozen=True, array_like=True):
    """A node's durable election state."""

    term: int = 0
    to: NodeId = NOBODY
    copied: bool = False
    """This disk is intact: it has founded the cluster or has copied a master."""
    served: bool = False
    """A master has served, and may have acknowledged writes."""
    lost: bool = False
    """This disk is damaged, and has not copied a master since."""
    restored: bool = False
    """This disk was restored from a backup, and has not copied a master since."""
    origin: int = 0
    """As `Heartbeat.origin`."""
    enrolled: int = 0
    """As `Heartbeat.enrolled`."""


class Election:
    """The vote of one node, and the votes that it collects as a candidate."""

    def __init__(self, out: Outbox, members: Membership, records: Records) -> None:
        self._out = out
        self._members = members
        self._founders = members.founders
        self._records = records
        self._promise = _Promise()
        self._on_disk = 0
        self._write_refused = False
        self.intact_on_disk = False
        """Whether this node would still count as intact after a crash."""
        self.current = False
        """Whether this node has caught up with a master since its process started."""
        self._voted_in = 0
        """The latest term in which this process has voted."""
        self._standing: tuple[int, bool] = (0, False)
        """The election in which this node is a candidate: (term, whether it is a rehearsal). Term 0: none."""
        self._stood_at = 0
        self._answers: dict[NodeId, Vote] = {}
        """The answers in that election, including refusals and this node's own vote."""
        self._founded = False
        """Whether any answer to this process has shown that the cluster was founded."""
        self.quorum: Quorum | None = None
        """The rule under which that election was won."""
        names = self._founders.names
        self.voters = frozenset(names)
        self._others = tuple(name for name in names if name != out.name)
        self.needed = len(names) // 2 + 1
        self.first_founders = frozenset(names[: self.needed])
        """The one majority that can found the cluster."""
        self._bits = {name: 1 << index for index, name in enumerate(names[:_MASK_BITS])}

    def load(self) -> _Promise:
        """Return the stored state, or the initial state if there is none."""
        blob = self._records.meta(_BLOB)
        try:
            if blob:
                return msgspec.msgpack.decode(blob, type=_Promise)
        except UNDECODABLE:
            pass  # treated as a new disk
        return self._promise

    def boot(self) -> None:
        self._promise = self.load()
        self._on_disk = self._promise.term
        if self._members.disks.restored:
            self._promise = replace(self._promise, copied=False, lost=False, restored=True)
        self._keep(self._promise)

    # --- the stored state ---------------------------------------------------------------------

    @property
    def promised(self) -> int:
        """The term of this node's latest vote."""
        return self._promise.term

    @property
    def to(self) -> NodeId:
        """The candidate it voted for."""
        return self._promise.to

    @property
    def votes(self) -> bool:
        """Whether this node may vote."""
        return self._out.name in self.voters and not self._promise.lost

    @property
    def origin(self) -> int:
        """The origin of this node's data, as in `Heartbeat.origin`."""
        return self._promise.origin

    @property
    def enrolled(self) -> int:
        """The founders that are known to have held a complete copy, as in `Heartbeat.enrolled`."""
        return self._promise.enrolled

    def state(self) -> VotingState:
        """Return this node's part in elections, for its snapshot."""
        established = self._promise.served or self._founders.peer_established
        required = () if established else self._founders.names[: self.needed]
        names, conflicts = self._founders.names, self._founders.conflicts()
        return VotingState(names, self._role(), established, required, conflicts)

    def _role(self) -> VoterRole:
        if self._out.name not in self.voters:
            return "non-voter"
        if self._promise.lost:
            return "damaged"
        if self._promise.restored:
            return "restored"
        return "voter" if self._promise.copied else "empty"

    def voted_for(self, master: NodeId) -> bool:
        """Return whether this process voted for the master in the promised term."""
        return self._voted_in == self._promise.term and self._promise.to == master

    def may_acknowledge(self, master: NodeId) -> bool:
        """Return whether this node can rule out that it has forgotten a promise for a later term."""
        return self._promise.copied or self.voted_for(master)

    def has_other_origin(self, origin: int) -> bool:
        """Return whether data of this origin is unrelated to the data that this node has served."""
        return self._promise.served and 0 != self._promise.origin != origin != 0

    def replace_origin(self, origin: int) -> None:
        """Forget the origin of a founding that never served, in favor of the current master's."""
        if 0 != self._promise.origin != origin != 0:
            self._keep(replace(self._promise, origin=origin))

    def lose(self) -> None:
        """The disk is damaged: this node cannot vouch for the data that it held."""
        self._standing, self.current = (0, False), False
        if not self._promise.lost:
            self._keep(replace(self._promise, lost=True))

    def copied(self, origin: int = 0) -> None:
        """Record that this disk holds all data of a master whose data has this origin."""
        self.current = True
        origin = origin or self._promise.origin
        promise = replace(self._promise, copied=True, lost=False, restored=False, origin=origin)
        if promise != self._promise:
            self._keep(promise)

    def served(self, enrolled: int = 0) -> None:
        """Record that a master has served, and add to the founders that are known to be enrolled."""
        promise = self._promise
        if not promise.served or enrolled & ~promise.enrolled:
            self._keep(replace(promise, served=True, enrolled=promise.enrolled | enrolled))

    def mask_of(self, names: Iterable[NodeId]) -> int:
        """Return a set of founders as an `enrolled` mask."""
        return sum(self._bits.get(name, 0) for name in names)

    def unsaved_vote(self) -> tuple[PutMeta, ...]:
        """The vote that has to be on disk before this node answers anything in the promised term."""
        if self._on_disk >= self._promise.term:
            return ()
        return (PutMeta(_BLOB, msgspec.msgpack.encode(self._promise)),)

    def retry_refused_write(self) -> None:
        """Store the state again if the disk refused it."""
        if self._write_refused:
            self._keep(self._promise)

    def _keep(self, promise: _Promise, then: Callable[[], None] | None = None) -> None:
        self._promise, self._write_refused = promise, False
        self._founders.established = promise.served

        def stored(refused: str) -> None:
            self._write_refused = bool(refused)
            if not refused:
                self._on_disk = max(self._on_disk, promise.term)
                self.intact_on_disk = promise.copied
                if then is not None:
                    then()

        self._out.persist((PutMeta(_BLOB, msgspec.msgpack.encode(promise)),), stored)

    def bind(self, term: int, to: NodeId, then: Callable[[], None] | None = None) -> None:
        """Vote in a new term; `then` is called once that is on disk."""
        self._standing = (0, False)
        self._keep(replace(self._promise, term=term, to=to), then)

    # --- asking for votes ---------------------------------------------------------------------

    def rehearse(self) -> bool:
        """Ask whether an election could be won. True: yes, without asking anybody."""
        return self._begin(self.promised + 1, rehearsal=True)

    def stand(self, then: Callable[[], None]) -> None:
        """Stand for election: vote for itself, and ask the others. `then` is called if one vote is enough."""
        term = self._voted_in = self.promised + 1

        def bound() -> None:
            if self._promise.term == term and self.votes and self._begin(term, rehearsal=False):
                then()

        self.bind(term, self._out.name, bound)

    def _begin(self, term: int, *, rehearsal: bool) -> bool:
        """Start counting, and ask the other voters. Return whether this node's own vote is enough."""
        self._standing, self._stood_at = (term, rehearsal), self._out.now
        self._answers, self.quorum = {}, None
        self._record(self._out.name, self._make_vote(term, rehearsal=rehearsal, granted=True))
        if self._decide():
            return True
        origin = self._promise.origin if self._promise.served else 0
        request = VoteRequest(term, rehearsal, self._founders.checksum, origin)
        for name in self._others:
            state = self._members.state(name)
            if state is not None and state <= MemberState.DEAD:
                self._out.send(name, self._members.address(name), "stream", request)
        return False

    def counted(self, body: Vote, sender: NodeId) -> Literal["waiting", "could", "elected", "late"]:
        """Count a vote. "could": the rehearsal is won; "late": this node is elected already."""
        if (body.term, body.rehearsal) != self._standing or sender not in self.voters:
            return "waiting"
        if sender in self._granted():
            return "waiting"
        self._record(sender, body)
        if self.quorum is not None:
            return "late" if not body.rehearsal and sender in self.supporters() else "waiting"
        if not self._decide():
            return "waiting"
        return "could" if body.rehearsal else "elected"

    def wins_by_timeout(self) -> bool:
        """Return whether an election that waited for silent voters is won now."""
        term, rehearsal = self._standing
        return bool(term) and not rehearsal and self.quorum is None and self._decide()

    def _record(self, name: NodeId, vote: Vote) -> None:
        self._answers[name] = vote
        self._founded = self._founded or vote.copied or vote.served or vote.restored

    def _granted(self) -> dict[NodeId, Vote]:
        return {name: vote for name, vote in self._answers.items() if vote.granted}

    def _decide(self) -> bool:
        quorum = self._find_quorum()
        _, rehearsal = self._standing
        if quorum is None or not (rehearsal or self._has_heard_enough()):
            return False
        self.quorum = quorum
        return True

    def _find_quorum(self) -> Quorum | None:
        granted = self._granted()
        if sum(vote.copied for vote in granted.values()) >= self.needed:
            return "majority"
        if self._founded or self._founders.peer_established:
            return "unanimous" if granted.keys() == self.voters and self._may_resume() else None
        if self.first_founders <= granted.keys() and not self._founders.conflicts():
            return "founding"
        return None

    def _may_resume(self) -> bool:
        """Return whether the copies of all founders together can be trusted to hold every write."""
        enrolled = 0
        for vote in self._answers.values():
            enrolled |= vote.enrolled
        if not enrolled and self.has_served:
            enrolled = self.mask_of(self.voters)  # Earlier releases don't track enrollment.
        lost = [
            vote
            for name, vote in self._answers.items()
            if not vote.copied and (name not in self._bits or self._bits[name] & enrolled)
        ]
        return len(lost) < self.needed or all(vote.restored for vote in lost)

    @property
    def is_doubtful(self) -> bool:
        """Whether the quorum depends on a voter that could be an older copy without knowing it."""
        return sum(vote.copied and vote.current for vote in self._granted().values()) < self.needed

    def _has_heard_enough(self) -> bool:
        """Return whether the election may end. A doubtful one needs every reachable, intact voter."""
        if not self.is_doubtful:
            return True
        # An earlier release reports `copied` even if its disk is damaged, and then refuses for good.
        if any(not v.granted and v.copied and v.voters for v in self._answers.values()):
            return False
        waited_us = self._out.now - self._stood_at
        return waited_us >= self._out.config.architecture.survey_timeout_us or all(
            name in self._answers for name in self.reachable_voters()
        )

    def reachable_voters(self) -> list[NodeId]:
        """Return the other voters that this node hasn't marked as dead."""
        return [name for name in self._members.others(MemberState.SUSPECT) if name in self.voters]

    def counting(self) -> int:
        """The number of votes that count."""
        return len(self.supporters()) + self.own_counts

    @property
    def own_counts(self) -> bool:
        """Whether this node's own vote counts."""
        own = self._answers.get(self._out.name)
        return own is not None and self._counts(own)

    def supporters(self) -> tuple[NodeId, ...]:
        """The other nodes whose votes for this one count."""
        counted = {name for name, vote in self._answers.items() if self._counts(vote)}
        return tuple(sorted(counted - {self._out.name}))

    def _counts(self, vote: Vote) -> bool:
        return vote.granted and (vote.copied or self.quorum in ("founding", "unanimous"))

    @property
    def has_served(self) -> bool:
        """Whether this node, a voter in its election or another peer knows that a master has served."""
        known = self._promise.served or self._founders.peer_established
        return known or any(vote.served for vote in self._answers.values())

    def choose_origin(self) -> int:
        """Return the origin of the data that the winner of this election takes over."""
        known = [(vote.served, vote.origin) for vote in self._answers.values() if vote.origin]
        if known:
            return max(known)[1]
        return 0 if self.has_served else self._out.epoch

    # --- being asked --------------------------------------------------------------------------

    def asked(
        self, body: VoteRequest, sender: NodeId, *, content: bool, cleared: bool = True
    ) -> bool:
        """Answer a candidate, and return whether it gets this node's vote.

        `content` means that a master was heard recently. `cleared` is false while peers might still
        report that this disk is an older copy.
        """
        free = cleared and self.votes and sender in self.voters
        if body.rehearsal:
            self._answer(body, sender, granted=free and body.term > self.promised and not content)
            return False
        if free and body.term > self.promised:
            self._voted_in = body.term
            self.bind(body.term, sender, lambda: self._answer(body, sender, granted=True))
            return True
        again = free and (body.term, sender) == (self.promised, self.to)
        self._answer(body, sender, granted=again and not self.unsaved_vote())
        return False

    def _answer(self, body: VoteRequest, sender: NodeId, *, granted: bool) -> None:
        if granted and not body.rehearsal and self.promised != body.term:
            granted = False  # voted in a later term while this one was being stored
        vote = self._make_vote(body.term, rehearsal=body.rehearsal, granted=granted)
        self._out.send(sender, self._members.address(sender), "stream", vote)

    def _make_vote(self, term: int, *, rehearsal: bool, granted: bool) -> Vote:
        mine = self._promise
        return Vote(
            term,
            rehearsal,
            granted,
            mine.term,
            copied=mine.copied and not mine.lost,
            served=mine.served,
            voters=self._founders.checksum,
            origin=mine.origin,
            enrolled=mine.enrolled,
            current=self.current,
            restored=mine.restored,
            commits=self._members.disks.commits,
        )
