"""Voting and vote counting for the `majority` architecture.

The docstring of `cluster.node.masters.majority` explains why these rules are safe.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final, Literal

import msgspec
from msgspec.structs import replace

from cluster.protocol.effects import PutMeta, Records
from cluster.protocol.membership.membership import Membership
from cluster.protocol.messages import Vote, VoteRequest
from cluster.protocol.outbox import Outbox
from cluster.protocol.store.policy import NO_KEYS, KeyPositions
from cluster.util.undecodable import decode_or_none
from cluster.values.members import NOBODY, MemberState, NodeId
from cluster.values.snapshot import VoterRole, VotingState

_STATE_KEY: Final = "promise"
_MASK_BITS: Final = 53
"""Number of bits in the `enrolled` mask. Any further founders are assumed to be enrolled."""
UNREADABLE_KEYS_MAX: Final = 1_024
"""Number of corrupt records above which the whole disk counts as damaged."""

HasWon = bool
VoteGranted = bool
ElectionProgress = Literal["waiting", "could", "elected", "late"]
Quorum = Literal["majority", "founding", "unanimous"]
"""The rule under which a candidate has enough votes."""


class _DurableVoteState(msgspec.Struct, frozen=True, array_like=True):
    """A node's durable election state."""

    term: int = 0
    to: NodeId = NOBODY
    intact: bool = False
    """Whether this node's disk is intact, which means that the node founded the cluster or has
    copied a master's data.
    """
    served: bool = False
    """Whether a master is known to have served, and so may have acknowledged writes."""
    lost: bool = False
    """Whether this node's disk is corrupt and the node hasn't copied a master's data since."""
    restored: bool = False
    """Whether this node's disk was restored from a backup and the node hasn't copied a master's
    data since.
    """
    origin: int = 0
    """Identifier of the cluster founding that this node's data comes from (see `Heartbeat.origin`).
    """
    enrolled: int = 0
    """Bit mask of the founders that have had a complete copy of the data."""
    unreadable: tuple[tuple[int, bytes], ...] = ()
    """The sorted keys to which `lost` is limited. If this is empty, `lost` applies to every key."""

    @property
    def is_damaged(self) -> bool:
        """Whether the disk might have lost the record of any key."""
        return self.lost and not self.unreadable


class Election:
    """A node's election state: its own vote, and the votes that it collects as a candidate."""

    def __init__(self, out: Outbox, members: Membership, records: Records) -> None:
        self._out = out
        self._members = members
        self._founders = members.founders
        self._records = records
        self._promise = _DurableVoteState()
        self._durable_term = 0
        self._write_refused = False
        self.intact_on_disk = False
        """Whether this node would still count as intact after a crash."""
        self.current = False
        """Whether this node has caught up with a master since its process started."""
        self._voted_term = 0
        """The latest term in which this process has voted."""
        self._candidacy: tuple[int, bool] = (0, False)
        """This node's current candidacy, as (term, whether it is a pre-vote). The term is 0 if
        there is none.
        """
        self._candidacy_started_at = 0
        self._votes: dict[NodeId, Vote] = {}
        """The responses in the current election, including rejections and this node's own vote."""
        self._founded = False
        """Whether any vote since this process started has shown that the cluster is already
        founded.
        """
        self.quorum: Quorum | None = None
        """The rule under which the current election was won, or None if it is undecided."""
        names = self._founders.names
        self.voters = frozenset(names)
        self._other_voters = tuple(name for name in names if name != out.name)
        self.needed = len(names) // 2 + 1
        self.first_founders = frozenset(names[: self.needed])
        """The fixed majority of founders that must all vote to found the cluster."""
        self._bits = {name: 1 << index for index, name in enumerate(names[:_MASK_BITS])}

    def load(self) -> _DurableVoteState:
        """Return the stored state. A missing or unreadable state is treated like a new disk."""
        return decode_or_none(self._records.meta(_STATE_KEY), _DurableVoteState) or self._promise

    def boot(self) -> None:
        self._promise = self.load()
        self._durable_term = self._promise.term
        if self._members.disks.restored:
            self._promise = replace(
                self._promise, intact=False, lost=False, restored=True, unreadable=()
            )
        self._save(self._promise)

    # --- persistent state ---------------------------------------------------------------------

    @property
    def voted_term(self) -> int:
        """The term of this node's latest vote."""
        return self._promise.term

    @property
    def voted_candidate(self) -> NodeId:
        """The candidate that received this node's latest vote."""
        return self._promise.to

    @property
    def may_vote(self) -> bool:
        """Whether this node may vote."""
        return self._out.name in self.voters and not self._promise.is_damaged

    @property
    def unreadable_keys(self) -> KeyPositions:
        """The keys for which this node's disk doesn't count in a recovery."""
        return frozenset(self._promise.unreadable)

    @property
    def synced_voters_mask(self) -> int:
        """Bit mask of the voters that are known to have stored a complete copy of the data (see
        `Heartbeat.enrolled`).
        """
        return self._promise.enrolled

    def voting_state(self) -> VotingState:
        """Return this node's role in elections, for its snapshot."""
        established = self._promise.served or self._founders.peer_established
        required = () if established else self._founders.names[: self.needed]
        names, conflicts = self._founders.names, self._founders.conflicting_nodes()
        return VotingState(
            names,
            self._get_role(),
            established,
            required,
            conflicts,
            corrupt_records=len(self._promise.unreadable),
        )

    def _get_role(self) -> VoterRole:
        if self._out.name not in self.voters:
            return "non-voter"
        if self._promise.is_damaged:
            return "damaged"
        if self._promise.restored:
            return "restored"
        return "voter" if self._promise.intact else "empty"

    def has_voted_for(self, master: NodeId) -> bool:
        """Return whether this node's latest vote was for `master`. A vote from before the last
        restart doesn't count.
        """
        return self._voted_term == self._promise.term and self._promise.to == master

    def may_ack_master(self, master: NodeId) -> bool:
        """Return whether this node may acknowledge messages from `master`.

        The node must be sure that it hasn't voted in a later term. A node whose disk was wiped
        could have forgotten such a vote.
        """
        return self._promise.intact or self.has_voted_for(master)

    def has_other_cluster_id(self, cluster_id: int) -> bool:
        """Return whether the cluster ID `cluster_id` conflicts with the ID of this node's data.

        Different IDs mean that the two clusters were created separately. That is a conflict only if
        this node's cluster has already served requests.
        """
        return self._promise.served and 0 != self._promise.origin != cluster_id != 0

    def adopt_cluster_id(self, cluster_id: int) -> None:
        """Adopt the current master's cluster ID, `cluster_id`, if this node has a different one.

        This applies when the node's data comes from a separately created cluster that never served
        requests.
        """
        if 0 != self._promise.origin != cluster_id != 0:
            self._save(replace(self._promise, origin=cluster_id))

    def mark_disk_corrupt(self, keys: KeyPositions = NO_KEYS) -> None:
        """Record that the records of `keys` are corrupt. If the keys are unknown or too many, the
        node can't vote again until it has copied a master's data.
        """
        self._candidacy, self.current = (0, False), False
        unreadable = self.unreadable_keys | keys
        if not keys or self._promise.is_damaged or len(unreadable) > UNREADABLE_KEYS_MAX:
            unreadable = NO_KEYS
        promise = replace(self._promise, lost=True, unreadable=tuple(sorted(unreadable)))
        if promise != self._promise:
            self._save(promise)

    def discard_unreadable_keys(self) -> None:
        """Treat the corrupt records as if they had never been written."""
        if self._promise.unreadable:
            self._save(replace(self._promise, lost=False, unreadable=()))

    def mark_fully_synced(self, cluster_id: int = 0, blocked: KeyPositions = NO_KEYS) -> None:
        """Record that this node has a complete copy of a master's data. `cluster_id` is the ID of the
        cluster that the data comes from.

        The copy omits the keys in `blocked`. Those that this node had lost remain unreadable.
        """
        self.current = True
        unreadable = blocked
        if self._promise.intact and not self._promise.is_damaged:
            unreadable = blocked & self.unreadable_keys
        cluster_id = cluster_id or self._promise.origin
        promise = replace(
            self._promise,
            intact=True,
            lost=bool(unreadable),
            restored=False,
            origin=cluster_id,
            unreadable=tuple(sorted(unreadable)),
        )
        if promise != self._promise:
            self._save(promise)

    def record_master_has_served(self, synced_voters_mask: int = 0) -> None:
        """Record that a master has served requests.

        `synced_voters_mask` is a bit mask of voters that have stored a complete copy of the data. These
        voters are added to the stored mask.
        """
        promise = self._promise
        enrolled = promise.enrolled | synced_voters_mask
        if not promise.served or enrolled != promise.enrolled:
            self._save(replace(promise, served=True, enrolled=enrolled))

    def voter_bitmask(self, names: Iterable[NodeId]) -> int:
        """Encode a set of voter names as a bit mask, in the format of `Heartbeat.enrolled`."""
        return sum(self._bits.get(name, 0) for name in names)

    def unsaved_vote_disk_writes(self) -> tuple[PutMeta, ...]:
        """Return the disk write that stores this node's vote, or an empty tuple if the vote is
        already durable.

        The vote must be on disk before the node sends any response in that term.
        """
        if self._durable_term >= self._promise.term:
            return ()
        return (PutMeta(_STATE_KEY, msgspec.msgpack.encode(self._promise)),)

    def retry_failed_save(self) -> None:
        """Persist the election state again if the previous write failed."""
        if self._write_refused:
            self._save(self._promise)

    def _save(
        self, vote_state: _DurableVoteState, on_saved: Callable[[], None] | None = None
    ) -> None:
        self._promise, self._write_refused = vote_state, False
        self._founders.established = vote_state.served
        self._founders.origin = vote_state.origin if vote_state.served else 0

        def on_stored(error: str) -> None:
            self._write_refused = bool(error)
            if not error:
                self._durable_term = max(self._durable_term, vote_state.term)
                self.intact_on_disk = vote_state.intact
                if on_saved is not None:
                    on_saved()

        blob = msgspec.msgpack.encode(vote_state)
        is_unchanged = blob == self._records.meta(_STATE_KEY)
        self._out.persist(() if is_unchanged else (PutMeta(_STATE_KEY, blob),), on_stored)

    def record_vote(
        self, term: int, candidate: NodeId, callback: Callable[[], None] | None = None
    ) -> None:
        """Record a vote for a candidate in a new term, and call `callback` once the vote is on disk."""
        self._candidacy = (0, False)
        self._save(replace(self._promise, term=term, to=candidate), callback)

    # --- requesting votes ---------------------------------------------------------------------

    def start_pre_vote(self) -> HasWon:
        """Start a pre-vote. Return True if this node's own vote is enough to win it."""
        return self._request_votes(self.voted_term + 1, pre_vote=True)

    def start_election(self, callback: Callable[[], None]) -> None:
        """Start an election in a new term. If this node wins with only its own vote, call
        `callback`.
        """
        term = self._voted_term = self.voted_term + 1

        def on_vote_stored() -> None:
            is_candidate = self._promise.term == term and self.may_vote
            if is_candidate and self._request_votes(term, pre_vote=False):
                callback()

        self.record_vote(term, self._out.name, on_vote_stored)

    def _request_votes(self, term: int, *, pre_vote: bool) -> HasWon:
        """Request votes from the other voters. Return whether this node's own vote is already
        enough.
        """
        self._candidacy, self._candidacy_started_at = (term, pre_vote), self._out.now
        self._votes, self.quorum = {}, None
        self._record_vote(self._out.name, self._make_vote(term, pre_vote=pre_vote, granted=True))
        if self._try_conclude_election():
            return True
        origin = self._promise.origin if self._promise.served else 0
        request = VoteRequest(term, pre_vote, self._founders.checksum, origin)
        for name in self._other_voters:
            state = self._members.state(name)
            if state is not None and state <= MemberState.DEAD:
                self._members.send(name, request)
        return False

    def count_vote(self, body: Vote, sender: NodeId) -> ElectionProgress:
        """Count a vote and return the state of the election.

        `could` means that the pre-vote is won. `late` means that a supporting vote arrived after
        this node was elected.
        """
        if (body.term, body.pre_vote) != self._candidacy or sender not in self.voters:
            return "waiting"
        if sender in self._granted_votes():
            return "waiting"
        self._record_vote(sender, body)
        if self.quorum is not None:
            is_supporter = not body.pre_vote and sender in self.nodes_that_voted_for_us()
            return "late" if is_supporter else "waiting"
        if not self._try_conclude_election():
            return "waiting"
        return "could" if body.pre_vote else "elected"

    def has_won_without_silent_voters(self) -> bool:
        """Check the election again after a wait for unresponsive voters. Return True if this node
        can now win without them.
        """
        term, pre_vote = self._candidacy
        return bool(term) and not pre_vote and self.quorum is None and self._try_conclude_election()

    def _record_vote(self, voter: NodeId, vote: Vote) -> None:
        self._votes[voter] = vote
        self._founded = self._founded or vote.intact or vote.served or vote.restored

    def _granted_votes(self) -> dict[NodeId, Vote]:
        return {name: vote for name, vote in self._votes.items() if vote.granted}

    def _try_conclude_election(self) -> bool:
        quorum = self._satisfied_quorum_rule()
        _, pre_vote = self._candidacy
        if quorum is None or not (pre_vote or self._has_enough_responses()):
            return False
        self.quorum = quorum
        return True

    def _satisfied_quorum_rule(self) -> Quorum | None:
        granted = self._granted_votes()
        if sum(vote.intact for vote in granted.values()) >= self.needed:
            return "majority"
        if self._founded or self._founders.peer_established:
            is_unanimous = granted.keys() == self.voters
            return "unanimous" if is_unanimous and self._voters_hold_all_acked_writes() else None
        if self.first_founders <= granted.keys() and not self._founders.conflicting_nodes():
            return "founding"
        return None

    def _voters_hold_all_acked_writes(self) -> bool:
        """Return whether the cluster can safely resume from the voters' disks. Together, the disks
        must contain every acknowledged write.
        """
        enrolled = 0
        for vote in self._votes.values():
            enrolled |= vote.enrolled
        if not enrolled and self.has_any_master_served:
            enrolled = self.voter_bitmask(self.voters)  # Earlier releases don't track enrollment.
        lost = [
            vote
            for name, vote in self._votes.items()
            if not vote.intact and (name not in self._bits or self._bits[name] & enrolled)
        ]
        return len(lost) < self.needed or all(vote.restored for vote in lost)

    @property
    def relies_on_unverified_voter(self) -> bool:
        """Whether the majority of votes relies on a voter whose data might be outdated. A voter's
        disk could have been restored from a backup without the voter knowing.
        """
        verified = sum(vote.intact and vote.current for vote in self._granted_votes().values())
        return verified < self.needed

    def _has_enough_responses(self) -> bool:
        """Return whether enough voters have responded to end the election.

        If the result relies on a voter whose disk might be outdated, the election must wait for
        every reachable voter with an intact disk.
        """
        if not self.relies_on_unverified_voter:
            return True
        if any(not v.granted and v.intact for v in self._votes.values()):
            return False
        return self.has_waited_for_all_votes()

    def has_waited_for_all_votes(self) -> bool:
        """Return whether every reachable voter has responded to this candidacy, or has timed out."""
        waited_us = self._out.now - self._candidacy_started_at
        return waited_us >= self._out.config.architecture.survey_timeout_us or all(
            name in self._votes for name in self.reachable_voters()
        )

    def reachable_voters(self) -> list[NodeId]:
        """Return the other voters that this node hasn't marked as dead."""
        return [name for name in self._members.peers(MemberState.SUSPECT) if name in self.voters]

    @property
    def is_own_vote_valid(self) -> bool:
        """Whether this node's vote for itself is valid and counts toward the majority."""
        own_vote = self._votes.get(self._out.name)
        return own_vote is not None and self._is_valid_vote(own_vote)

    def granting_voters(self) -> tuple[NodeId, ...]:
        """Return the nodes that have granted this node their vote, including this node."""
        return tuple(sorted(self._granted_votes()))

    def nodes_that_voted_for_us(self) -> tuple[NodeId, ...]:
        """Return the other nodes that cast a valid vote for this node."""
        counted = {name for name, vote in self._votes.items() if self._is_valid_vote(vote)}
        return tuple(sorted(counted - {self._out.name}))

    def _is_valid_vote(self, vote: Vote) -> bool:
        return vote.granted and (vote.intact or self.quorum in ("founding", "unanimous"))

    @property
    def has_any_master_served(self) -> bool:
        """Whether this cluster has ever had a master that served requests. The evidence can come
        from this node, a voter or another peer.
        """
        known = self._promise.served or self._founders.peer_established
        return known or any(vote.served for vote in self._votes.values())

    def choose_cluster_id(self) -> int:
        """Return the cluster ID that the winner of this election should use. The ID identifies the
        cluster whose data the new master continues with.
        """
        known = [(vote.served, vote.origin) for vote in self._votes.values() if vote.origin]
        if known:
            return max(known)[1]
        return 0 if self.has_any_master_served else self._out.epoch

    # --- responding to vote requests ----------------------------------------------------------

    def on_vote_request(
        self,
        body: VoteRequest,
        sender: NodeId,
        *,
        master_is_recent: bool,
        disk_verified: bool = True,
    ) -> VoteGranted:
        """Respond to a vote request, and return whether the candidate received a new vote.

        `master_is_recent` means that this node recently received a master's heartbeat. `disk_verified` is false
        while peers might still report that this disk is an older copy.
        """
        eligible = disk_verified and self.may_vote and sender in self.voters
        if body.pre_vote:
            granted = eligible and body.term > self.voted_term and not master_is_recent
            self._send_vote(body, sender, granted=granted)
            return False
        if eligible and body.term > self.voted_term:
            self._voted_term = body.term
            self.record_vote(body.term, sender, lambda: self._send_vote(body, sender, granted=True))
            return True
        is_repeat = eligible and (body.term, sender) == (self.voted_term, self.voted_candidate)
        self._send_vote(body, sender, granted=is_repeat and not self.unsaved_vote_disk_writes())
        return False

    def _send_vote(self, body: VoteRequest, sender: NodeId, *, granted: bool) -> None:
        if granted and not body.pre_vote and self.voted_term != body.term:
            granted = False  # This node voted in a later term while this vote was being stored.
        vote = self._make_vote(body.term, pre_vote=body.pre_vote, granted=granted)
        self._members.send(sender, vote)

    def _make_vote(self, term: int, *, pre_vote: bool, granted: bool) -> Vote:
        promise = self._promise
        return Vote(
            term,
            pre_vote,
            granted,
            promise.term,
            intact=promise.intact and not promise.is_damaged,
            served=promise.served,
            voters=self._founders.checksum,
            origin=promise.origin,
            enrolled=promise.enrolled,
            current=self.current,
            restored=promise.restored,
            commits=self._members.disks.commits,
            has_disk_error=self._out.has_disk_error,
        )
