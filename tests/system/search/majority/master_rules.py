"""The rules that a master must follow: the evidence for its election, its recovery and its responses."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from cluster.facts.node import MasterChosen, TermBegan
from cluster.node.masters.replication import NO_WRITE, WriteStamp, write_stamp_of
from cluster.protocol.effects import Persist, PutRecord, Reply
from cluster.protocol.inputs import Booted, RequestReceived, TimerFired
from cluster.protocol.messages import (
    Accept,
    Accepted,
    CopyPage,
    Heartbeat,
    HeartbeatAck,
    ReadResponse,
    Relay,
    Relayed,
    Vote,
    WriteResponse,
)
from cluster.protocol.records.versions import EMPTY, Sibling, Versions
from cluster.protocol.store.conditions import CHANGED
from cluster.sim.disk import position
from cluster.values.members import NodeId
from tests.system.search.disk import SmallDisk
from tests.system.search.majority.disks import format_stamp
from tests.system.search.steps import Step

if TYPE_CHECKING:
    from tests.system.search.majority.history import MajorityHistory


@dataclass
class _Write:
    """A write that a master has sent to its followers."""

    accept: Accept
    sent_at: int
    acknowledged_by: set[str] = field(default_factory=set)


@dataclass
class _Copy:
    """The data of a voter, as far as a new master has received it."""

    records: dict[bytes, Versions] = field(default_factory=dict)
    unreadable: set[bytes] = field(default_factory=set)
    is_complete: bool = False


@dataclass
class _Term:
    """The messages that a master has sent and received since its election."""

    number: int
    master: str
    is_ordinary: bool
    """Whether a majority of intact voters has elected the master."""
    counts_own_copy: bool
    copies: dict[str, _Copy] = field(default_factory=lambda: defaultdict(_Copy))
    recovered: dict[bytes, Versions] | None = None
    """The result of the recovery, without the keys that had too few readable copies."""
    blocked: set[bytes] = field(default_factory=set)
    """The keys that had too few readable copies."""
    round_times: dict[int, int] = field(default_factory=dict)
    confirmed_at: dict[str, int] = field(default_factory=dict)
    """For each voter, the time at which the latest heartbeat that it acknowledged was sent."""
    writes: dict[int, _Write] = field(default_factory=dict)


class MasterRules:
    """Checks that a master acts only on the evidence that the safety argument requires."""

    def __init__(self, history: MajorityHistory) -> None:
        self._history, self._require = history, history.require
        world = self._world = history.world
        self._voters, self._needed = history.voters, history.needed
        self._votes: dict[str, dict[tuple[int, str], Vote]] = {}
        """The votes that each process has been granted, by term and voter."""
        self._sent_votes: dict[int, tuple[Vote, tuple[str, ...]]] = {}
        """Each vote by identity, with the founders that its sender had."""
        self._terms: dict[int, _Term] = {}
        self._latest: dict[str, _Term] = {}
        """The latest term that each running process has won."""
        self._acknowledged: set[bytes] = set()
        """The identity of each write that a master has acknowledged."""
        self._requests: dict[tuple[str, str, int], tuple[Any, int]] = {}
        """Each request with its time of arrival, by recipient, relaying node and number."""
        self._corrupt_keys: dict[int, tuple[CopyPage, set[bytes]]] = {}
        """Each page by identity, with the keys whose records were corrupt when it was sent."""
        self._disks: set[SmallDisk] = set()
        """The voters' disks, including those that have been replaced."""
        self.has_any_served = False
        world.on_input[Booted].append(self._on_boot)
        world.on_input[Vote].append(self._on_vote)
        world.on_input[CopyPage].append(self._on_page)
        world.on_input[HeartbeatAck].append(self._on_heartbeat_ack)
        world.on_input[Accepted].append(self._on_accepted)
        world.on_input[RequestReceived].append(self._on_request)
        world.on_input[Relay].append(self._on_relay)
        world.on_send[Vote].append(self._on_vote_sent)
        world.on_send[CopyPage].append(self._on_page_sent)
        world.on_send[Heartbeat].append(self._on_heartbeat)
        world.on_send[Accept].append(self._on_accept)
        world.on_send[Relayed].append(self._on_relayed)
        world.on_effect[MasterChosen].append(self._on_master_chosen)
        world.on_input[TimerFired].append(self._on_timer)
        world.on_effect[PutRecord].append(self._on_record)
        world.on_effect[TermBegan].append(self._on_serving)
        world.on_effect[Reply].append(self._on_reply)

    def latest_term_of(self, name: str) -> int:
        return self._latest[name].number if name in self._latest else 0

    def is_confirmed(self, term: int, *, since: int) -> bool:
        """Return whether a majority has acknowledged a heartbeat that was sent at or after `since`."""
        times = self._terms[term].confirmed_at.values() if term in self._terms else ()
        return 1 + sum(sent_at >= since for sent_at in times) >= self._needed

    def stamps_through(self, term: int, seq: int) -> dict[bytes, WriteStamp]:
        """Return the stamp that each key had after the write `seq` of a term."""
        state = self._terms[term]
        stamps = {key: write_stamp_of(versions) for key, versions in state.recovered.items()}
        for write in state.writes.values():
            if write.accept.seq <= seq:
                stamps[write.accept.key] = write_stamp_of(write.accept.versions)
        return stamps

    def _on_boot(self, step: Step, _booted: Booted) -> None:
        self._votes[step.name] = {}
        if step.name in self._voters:
            self._disks.add(step.host.disk)
        self._latest.pop(step.name, None)

    def _current_term(self, step: Step) -> _Term:
        """Return the term in which a node acts as master, and check that it has won its latest term."""
        promise = self._history.promises.promise(step.name)
        self._require(
            self.latest_term_of(step.name) == promise,
            "master-without-election",
            f"{step.name} acts as master, but hasn't won term {promise}",
        )
        term = self._latest[step.name]
        self._require(
            term.recovered is not None,
            "recovery-without-quorum",
            f"{step.name} acts as master in term {promise} before its recovery has ended",
        )
        return term

    # --- elections -----------------------------------------------------------------------------

    def _on_vote_sent(self, step: Step, _to: NodeId, vote: Vote) -> None:
        self._sent_votes[id(vote)] = vote, step.host.node.config.architecture.founders

    def _on_vote(self, step: Step, vote: Vote) -> None:
        _, founders = self._sent_votes[id(vote)]
        has_same_founders = founders == step.host.node.config.architecture.founders
        if vote.granted and not vote.pre_vote and step.sender in self._voters and has_same_founders:
            self._votes[step.name][vote.term, step.sender] = vote

    def _on_master_chosen(self, step: Step, fact: MasterChosen) -> None:
        if fact.master != step.name:
            return
        votes = self._votes[step.name].items()
        is_intact = {voter: vote.intact for (term, voter), vote in votes if term == fact.term}
        if step.name in self._voters:
            is_intact[step.name] = self._history.promises.counts(step.name)
        is_ordinary = sum(is_intact.values()) >= self._needed
        is_unanimous = len(is_intact) == len(self._voters)
        has_first_founders = is_intact.keys() >= set(self._voters[: self._needed])
        is_founding = has_first_founders and not any(is_intact.values())
        self._require(
            is_ordinary or is_unanimous or is_founding,
            "elected-without-quorum",
            f"{step.name} wins term {fact.term} with these voters, of which the true ones are "
            f"intact: {is_intact}",
        )
        counts_own_copy = is_intact.get(step.name, False) or not is_ordinary
        term = _Term(fact.term, step.name, is_ordinary, counts_own_copy)
        self._terms[fact.term] = self._latest[step.name] = term

    # --- recovery ------------------------------------------------------------------------------

    def _on_page_sent(self, step: Step, _to: NodeId, page: CopyPage) -> None:
        keys, disk = self._history.clients.keys, step.host.disk
        corrupt = {
            key
            for key in keys
            if disk.is_corrupt(page.partition, key)
            and not self._history.promises.has_abandoned(step.name, key)
        }
        self._corrupt_keys[id(page)] = page, corrupt - dict(page.records).keys()

    def _on_page(self, step: Step, page: CopyPage) -> None:
        term = self._latest.get(step.name)
        if term is None or term.recovered is not None or page.number != term.number:
            return
        copy = term.copies[step.sender]
        if copy.is_complete:
            return
        copy.records.update(page.records)
        copy.unreadable.update(
            k for k in self._history.clients.keys if position(k) in page.unreadable
        )
        if page.last:
            copy.unreadable |= self._corrupt_keys[id(page)][1] - copy.records.keys()
            copy.is_complete = page.partition == self._history.options.partitions - 1

    def _on_timer(self, step: Step, event: TimerFired) -> None:
        """Detect the step in which a new master stores the result of its recovery."""
        term = self._latest.get(step.name)
        if term is None or term.recovered is not None or event.timer != ("policy", "read"):
            return
        for effect in step.effects:
            if type(effect) is Persist and all(type(w) is PutRecord for w in effect.writes):
                self._check_recovery(step, term, {w.key: w.record.versions for w in effect.writes})
                return

    def _check_recovery(self, step: Step, term: _Term, stored: dict[bytes, Versions]) -> None:
        """Check the data with which a master starts its term."""
        copies = self._counted_copies(step, term)
        self._require(
            len(copies) >= self._needed,
            "recovery-without-quorum",
            f"{step.name} starts term {term.number} with the data of {len(copies)} voters",
        )
        term.recovered = {}
        for key in self._history.clients.keys:
            readable = [c.records.get(key, EMPTY) for c in copies if key not in c.unreadable]
            is_blocked = len(readable) < (self._needed if term.is_ordinary else len(copies))
            if is_blocked:
                term.blocked.add(key)
            else:
                term.recovered[key] = stored.get(key, self._own_record(step, key))
                self._check_recovered_key(term, key, max(readable, key=write_stamp_of))

    def _own_record(self, step: Step, key: bytes) -> Versions:
        """Return what a master has read from its disk. A record can become corrupt after that read."""
        disk, promises = step.host.disk, self._history.promises
        partition = self._history.partition(key)
        is_lost = promises.has_lost_record(step.name, key) or promises.has_abandoned(step.name, key)
        return EMPTY if is_lost and disk.is_corrupt(partition, key) else disk.latest(partition, key)

    def _counted_copies(self, step: Step, term: _Term) -> list[_Copy]:
        copies = []
        for voter, copy in term.copies.items():
            vote = self._votes[step.name].get((term.number, voter))
            if copy.is_complete and vote is not None and (vote.intact or not term.is_ordinary):
                copies.append(copy)
        own, disk = _Copy(), step.host.disk
        for key in self._history.clients.keys:
            if not self._history.promises.has_abandoned(step.name, key):
                own.records[key] = disk.latest(self._history.partition(key), key)
            if self._history.promises.has_lost_record(step.name, key):
                own.unreadable.add(key)
        return [*copies, own] if term.counts_own_copy else copies

    def _check_recovered_key(self, term: _Term, key: bytes, latest: Versions) -> None:
        stamp = write_stamp_of(term.recovered[key])
        result = f"{term.master} recovers {format_stamp(stamp)} of {key.decode()}"
        self._require(
            stamp >= write_stamp_of(latest),
            "recovery-misses-write",
            f"{result}, but has read {format_stamp(write_stamp_of(latest))}",
        )
        self._require(
            stamp == NO_WRITE
            or stamp.term == term.number
            or self._history.disks.count_holders(key, stamp) >= self._needed,
            "recovery-keeps-old-stamp",
            f"{result} in term {term.number}, but no majority has stored that write",
        )

    @property
    def has_acknowledged(self) -> bool:
        """Whether any master has acknowledged a write."""
        return bool(self._acknowledged)

    def _on_serving(self, step: Step, _fact: TermBegan) -> None:
        term = self._current_term(step)
        if not self.has_any_served:
            first_founders = self._voters[: self._needed]
            self._require(
                all(self._history.disks.has_been_intact(name) for name in first_founders),
                "served-before-founded",
                f"{step.name} is the first master to serve, but a first founder isn't intact yet",
            )
        self.has_any_served = True
        if any(disk.has_rejected or disk.full for disk in self._disks):
            return  # Under rule 6, the master serves the other keys.
        for key, versions in term.recovered.items():
            stamp = write_stamp_of(versions)
            holders = sum(self._history.disks.has_stored(n, key, stamp) for n in self._voters)
            self._require(
                holders >= self._needed,
                "served-before-stored",
                f"{step.name} serves term {term.number}, but only {holders} voters have stored the "
                f"recovered record of {key.decode()}",
            )

    # --- replication ---------------------------------------------------------------------------

    def _on_heartbeat(self, step: Step, _to: NodeId, heartbeat: Heartbeat) -> None:
        self._current_term(step).round_times[heartbeat.round] = self._world.now

    def _on_accept(self, step: Step, _to: NodeId, accept: Accept) -> None:
        self._current_term(step).writes.setdefault(accept.number, _Write(accept, self._world.now))

    def _on_record(self, step: Step, write: PutRecord) -> None:
        """Record a write that a master has sent to no follower, because all of them seem to be dead."""
        term = self._latest.get(step.name)
        if term is None or term.number != self._history.promises.promise(step.name):
            return
        versions = write.record.versions
        if not any(sent.accept.versions is versions for sent in term.writes.values()):
            stamp, number = write_stamp_of(versions), -len(term.writes)
            seq = stamp.seq if stamp.term == term.number else 1
            accept = Accept(number, term.number, seq, write.partition, write.key, versions)
            term.writes[number] = _Write(accept, self._world.now)

    def _term_of_ack(self, step: Step, ack: HeartbeatAck | Accepted) -> _Term | None:
        """Return the term in which an acknowledgement counts, if any."""
        is_counted = ack.counts and step.sender in self._voters
        return (
            self._latest[step.name]
            if is_counted and 0 < ack.term == self.latest_term_of(step.name)
            else None
        )

    def _on_heartbeat_ack(self, step: Step, ack: HeartbeatAck) -> None:
        term = self._term_of_ack(step, ack)
        if term is None or ack.round not in term.round_times:
            return
        term.confirmed_at[step.sender] = term.round_times[ack.round]
        for write in term.writes.values():
            if write.accept.seq <= ack.seq:
                write.acknowledged_by.add(step.sender)

    def _on_accepted(self, step: Step, ack: Accepted) -> None:
        term = self._term_of_ack(step, ack)
        if term is not None and not ack.refused and ack.number in term.writes:
            term.writes[ack.number].acknowledged_by.add(step.sender)

    # --- responses -----------------------------------------------------------------------------

    def _on_request(self, step: Step, event: RequestReceived) -> None:
        self._requests[step.name, "", event.id] = event.request, self._world.now

    def _on_relay(self, step: Step, relay: Relay) -> None:
        self._requests[step.name, step.sender, relay.number] = relay.request, self._world.now

    def _on_reply(self, step: Step, reply: Reply) -> None:
        self._check_response(step, reply.response, *self._requests[step.name, "", reply.id])

    def _on_relayed(self, step: Step, to: NodeId, relayed: Relayed) -> None:
        self._check_response(step, relayed.response, *self._requests[step.name, to, relayed.number])

    def _check_response(self, step: Step, response: Any, request: Any, arrived_at: int) -> None:
        if type(step.cause) is Relayed:
            return  # The master's response has been checked.
        is_written = type(response) is WriteResponse and response.outcome == "ok"
        is_declined = getattr(response, "error", "") == CHANGED.error
        if not (is_written or is_declined or type(response) is ReadResponse):
            return
        term, key = self._current_term(step), request.key
        self._require(
            key not in term.blocked,
            "blocked-key-served",
            f"{step.name} serves {key.decode()}, which was readable in too few copies",
        )
        if type(response) is not ReadResponse and request.write_id is not None:
            self._check_repeat(step, request.write_id.write, key, is_written=is_written)
        if is_written:
            self._check_committed(term, key, arrived_at)
            ((actor, counter),) = response.context.items()
            revealed = Versions({}, (Sibling(actor, counter, None, "", 0),))
        else:
            self._require(
                self.is_confirmed(term.number, since=arrived_at),
                "read-not-confirmed",
                f"{step.name} reveals {key.decode()}, but no majority has confirmed term "
                f"{term.number} since the request arrived",
            )
            revealed = EMPTY if is_declined else response.versions
        self._history.disks.reveal(key, write_stamp_of(revealed))

    def _check_repeat(self, step: Step, write: bytes, key: bytes, *, is_written: bool) -> None:
        if is_written:
            self._acknowledged.add(write)
            return
        self._require(
            write not in self._acknowledged,
            "applied-write-declined",
            f"{step.name} returns 412 for a write of {key.decode()} that has been acknowledged",
        )

    def _check_committed(self, term: _Term, key: bytes, arrived_at: int) -> None:
        holders = 0
        for write in term.writes.values():
            if write.accept.key == key and write.sent_at >= arrived_at:
                stamp = write_stamp_of(write.accept.versions)
                has_own_copy = self._history.disks.has_stored(term.master, key, stamp)
                holders = max(holders, has_own_copy + len(write.acknowledged_by))
        self._require(
            holders >= self._needed,
            "write-without-quorum",
            f"{term.master} acknowledges a write of {key.decode()} that {holders} voters have stored",
        )
