"""The rules that a voter must follow, so that two quorums share a voter that remembers the first."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from cluster.node.masters.election import _STATE_KEY, _DurableVoteState
from cluster.node.masters.replication import NO_WRITE, WriteStamp, write_stamp_of
from cluster.protocol.effects import DropRecord, PutMeta, PutRecord
from cluster.protocol.inputs import Booted
from cluster.protocol.messages import (
    Accept,
    Accepted,
    CopyPage,
    CopyRequest,
    Heartbeat,
    HeartbeatAck,
    Vote,
    VoteRequest,
)
from cluster.sim.disk import Disk, position
from cluster.values.members import NodeId
from tests.system.search.disk import SmallDisk
from tests.system.search.majority.disks import (
    decode_vote_state,
    durable_vote_state,
    format_stamp,
    original_stamp,
)
from tests.system.search.steps import Step

if TYPE_CHECKING:
    from tests.system.search.majority.history import MajorityHistory


@dataclass
class _Process:
    """What one run of a node has promised and received."""

    started_at: int
    revealed_before: dict[bytes, WriteStamp]
    """The writes that clients knew when the process started."""
    promise: int
    """The latest term that the process has entered."""
    state: _DurableVoteState
    """The latest vote state that the process has loaded or written."""
    voted_terms: set[int] = field(default_factory=set)
    accepts: dict[tuple[str, int, int], tuple[Accept, int]] = field(default_factory=dict)
    """Each received write by sender, term and number, with the promise at its arrival."""
    copy_terms: dict[tuple[str, int], int] = field(default_factory=dict)
    """The term of each requested copy, by source and number."""


class VoterRules:
    """Checks the votes, acknowledgements and disk writes of every node."""

    def __init__(self, history: MajorityHistory) -> None:
        self._history, self._require = history, history.require
        world = self._world = history.world
        self._processes: dict[str, _Process] = {}
        self._votes: dict[Disk, dict[int, str]] = defaultdict(dict)
        """The candidate for which each disk has voted in a term."""
        self._intact: set[Disk] = set()
        """The disks that have earned the right to count."""
        self._abandoned: set[tuple[Disk, bytes]] = set()
        """The corrupt records that remain on a disk because its master had no record of the key."""
        world.on_input[Booted].append(self._on_boot)
        world.on_input[Accept].append(self._on_accept)
        world.on_send[VoteRequest].append(self._on_vote_request)
        world.on_send[Vote].append(self._on_vote)
        world.on_send[HeartbeatAck].append(self._on_heartbeat_ack)
        world.on_send[Accepted].append(self._on_accepted)
        world.on_send[CopyRequest].append(self._on_copy_request)
        world.on_effect[PutMeta].append(self._on_meta)
        world.on_effect[PutRecord].append(self._on_record_write)
        world.on_effect[DropRecord].append(self._on_record_write)

    def promise(self, name: str) -> int:
        return self._processes[name].promise

    def counts(self, name: str) -> bool:
        """Return whether a node's vote counts toward a majority."""
        is_intact = self._world.hosts[name].disk in self._intact
        return is_intact and not self._processes[name].state.is_damaged

    def has_lost_record(self, name: str, key: bytes) -> bool:
        """Return whether a node has found a corrupt record of the key, and hasn't caught up since."""
        location = self._history.partition(key), position(key)
        return location in self._processes[name].state.unreadable

    def has_abandoned(self, name: str, key: bytes) -> bool:
        """Return whether a node has rightly treated a corrupt record as absent since it caught up."""
        return (self._world.hosts[name].disk, key) in self._abandoned

    def _on_boot(self, step: Step, booted: Booted) -> None:
        disk, revealed = step.host.disk, dict(self._history.disks.revealed)
        state = durable_vote_state(disk)
        promise = max((state.term, *self._votes[disk]))
        self._processes[step.name] = _Process(self._world.now, revealed, promise, state)
        if booted.restored or not state.intact:
            self._intact.discard(disk)

    def _enter_term(self, step: Step, term: int) -> None:
        process = self._processes[step.name]
        self._require(
            term >= process.promise,
            "promise-broken",
            f"{step.name} acts in term {term} after it has entered term {process.promise}",
        )
        process.promise = max(process.promise, term)

    # --- votes ---------------------------------------------------------------------------------

    def _on_meta(self, step: Step, write: PutMeta) -> None:
        if write.name != _STATE_KEY:
            return
        state, process = decode_vote_state(write.blob), self._processes[step.name]
        self._enter_term(step, state.term)
        if state.intact and not state.is_damaged and not self.counts(step.name):
            self._check_caught_up(step, state.unreadable)
            self._intact.add(step.host.disk)
        if type(step.cause) is VoteRequest and step.cause.term == state.term:
            process.voted_terms.add(state.term)  # A full disk might keep it from sending the vote.
        if process.state.lost and not state.lost:
            self._record_abandoned(step.host.disk)
        process.state = state

    def _record_abandoned(self, disk: SmallDisk) -> None:
        for key, write in self._history.disks.revealed.items():
            if write == NO_WRITE and disk.is_corrupt(self._history.partition(key), key):
                self._abandoned.add((disk, key))

    def _on_vote_request(self, step: Step, _to: NodeId, request: VoteRequest) -> None:
        if not request.pre_vote:
            self._check_vote(step, request.term, step.name)

    def _on_vote(self, step: Step, candidate: NodeId, vote: Vote) -> None:
        self._require(
            not vote.intact or self.counts(step.name),
            "empty-disk-counts",
            f"{step.name} votes as an intact voter, but its disk hasn't caught up",
        )
        if vote.granted and not vote.pre_vote:
            self._check_vote(step, vote.term, candidate)

    def _check_vote(self, step: Step, term: int, candidate: str) -> None:
        self._enter_term(step, term)
        self._processes[step.name].voted_terms.add(term)
        earlier = self._votes[step.host.disk].setdefault(term, candidate)
        vote = f"{step.name} votes for {candidate} in term {term}"
        self._require(earlier == candidate, "second-vote", f"{vote}, and has voted for {earlier}")
        state = durable_vote_state(step.host.disk)
        self._require(
            state.term > term or (state.term, state.to) == (term, candidate),
            "vote-not-durable",
            f"{vote}, but its disk has a vote for {state.to or 'no node'} in term {state.term}",
        )

    def _check_caught_up(self, step: Step, unreadable: tuple[tuple[int, bytes], ...]) -> None:
        """Check that a disk becomes intact only with the data of a master that is still current."""
        process, disk, masters = self._processes[step.name], step.host.disk, self._history.masters
        if not masters.has_any_served:
            return
        has_kept_promises = disk in self._intact
        # The node can have become a candidate while its disk was storing the copy.
        copied_term = max(process.copy_terms.values(), default=process.promise)
        has_voted = process.promise in process.voted_terms
        self._require(
            has_kept_promises
            or has_voted
            or masters.is_confirmed(copied_term, since=process.started_at),
            "intact-without-confirmation",
            f"{step.name} becomes intact, but no majority has confirmed term {copied_term} "
            "since the node started",
        )
        for key, write in process.revealed_before.items():
            partition = self._history.partition(key)
            self._require(
                original_stamp(disk.committed(partition, key)) >= write
                or (partition, position(key)) in unreadable,
                "intact-without-data",
                f"{step.name} becomes intact without {format_stamp(write)} of {key.decode()}",
            )

    # --- acknowledgements ----------------------------------------------------------------------

    def _check_may_count(self, step: Step, term: int) -> None:
        self._require(
            step.host.disk in self._intact or term in self._processes[step.name].voted_terms,
            "empty-disk-counts",
            f"an acknowledgement of {step.name} counts in term {term}, but its disk might have "
            "forgotten a later vote",
        )

    def _on_heartbeat_ack(self, step: Step, _master: NodeId, ack: HeartbeatAck) -> None:
        self._enter_term(step, ack.term)
        if type(step.cause) is Heartbeat and step.cause.term < ack.term:
            message = f"{step.name} rejects a heartbeat with a response that counts"
            self._require(not ack.counts, "rejection-counts", message)
            return
        if ack.counts:
            self._check_may_count(step, ack.term)
        if ack.seq:
            for key, stamp in self._history.masters.stamps_through(ack.term, ack.seq).items():
                self._check_stored(step, key, stamp)

    def _on_accept(self, step: Step, accept: Accept) -> None:
        process = self._processes[step.name]
        process.accepts[step.sender, accept.term, accept.number] = accept, process.promise

    def _on_accepted(self, step: Step, master: NodeId, response: Accepted) -> None:
        if response.refused:
            return
        accept, promise = self._processes[step.name].accepts[master, response.term, response.number]
        self._require(
            accept.term >= promise,
            "promise-broken",
            f"{step.name} accepted a write of term {accept.term} in term {promise}",
        )
        self._require(
            durable_vote_state(step.host.disk).term >= accept.term,
            "vote-not-durable",
            f"{step.name} acknowledges a write of term {accept.term}, but that term isn't on disk",
        )
        if response.counts:
            self._check_may_count(step, accept.term)
        self._check_stored(step, accept.key, write_stamp_of(accept.versions))

    def _check_stored(self, step: Step, key: bytes, stamp: WriteStamp) -> None:
        self._require(
            self._history.disks.has_stored(step.name, key, stamp),
            "ack-not-durable",
            f"{step.name} acknowledges {format_stamp(stamp)} of {key.decode()}, which isn't on disk",
        )

    # --- records -------------------------------------------------------------------------------

    def _on_copy_request(self, step: Step, source: NodeId, request: CopyRequest) -> None:
        self._processes[step.name].copy_terms[source, request.number] = request.term

    def _on_record_write(self, step: Step, write: PutRecord | DropRecord) -> None:
        """Check that a node stores nothing from an earlier term, and undoes nothing within a term."""
        term, promise = self._source_term(step), self._processes[step.name].promise
        self._require(
            term >= promise,
            "stale-term-stored",
            f"{step.name} stores {write.key.decode()} from term {term} after it has entered term "
            f"{promise}",
        )
        disk = step.host.disk
        self._abandoned.discard((disk, write.key))
        old = write_stamp_of(disk.latest(write.partition, write.key))
        new = write_stamp_of(write.record.versions) if type(write) is PutRecord else NO_WRITE
        self._require(
            new >= old or old.term != term or disk.is_corrupt(write.partition, write.key),
            "write-undone",
            f"{step.name} replaces {format_stamp(old)} of {write.key.decode()} with "
            f"{format_stamp(new)} in the same term",
        )

    def _source_term(self, step: Step) -> int:
        """Return the term of the master whose data a step stores."""
        if type(step.cause) is Accept:
            return step.cause.term
        if type(step.cause) is CopyPage:
            return self._processes[step.name].copy_terms.get((step.sender, step.cause.number), 0)
        return self._history.masters.latest_term_of(step.name)
