"""Reports the failovers after which it is unknown whether acknowledged writes were lost.

A master acknowledges a write before its replicas have it, so the writes after its last poll can vanish
without a trace. Only the former master can prove that it had no such writes: the new master accepts
its partial sync only if it isn't ahead. That is the normal result of `CLUSTER FAILOVER`.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Final, Literal, NamedTuple

from cluster.config import SECOND, TimeUs
from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.findings import CandidateFinding
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.redis.health.data_loss import LOSS_REPORTED_US, parse_promotion
from masterless.adapters.redis.replies import (
    InfoFields,
    NodeEntry,
    acknowledged_offset,
    int_or_zero,
)
from masterless.adapters.redis.slots import LASTS_US, SILENT_OUTAGES, PollResult

UNVERIFIED_REPORTED_US: Final = 300 * SECOND
"""How long a failover is reported if nothing suggests that the replica lacked writes."""


class _MasterReading(NamedTuple):
    """The state of a replica's master, at the master's last poll."""

    master_id: str
    at: TimeUs = 0
    run_id: str | None = None
    stream_id: str | None = None
    offset: int = 0
    replica_fault: Literal["", "disconnected", "unresponsive"] = ""

    def is_continued_by(self, info: InfoFields) -> bool:
        """Return whether a node's replication stream is a continuation of the master's."""
        return self.stream_id is not None and info.get("master_replid2") == self.stream_id


class _Failover(NamedTuple):
    at: TimeUs
    before: _MasterReading
    has_polled_writes: bool
    """Whether the new master has every write up to the last poll of the former master."""


class FailoverTracker:
    """Follows each replica until its promotion, and then until its former master has rejoined."""

    def __init__(self) -> None:
        self._readings: dict[str, _MasterReading] = {}
        """The last reading of each replica's master, by the ID of the replica."""
        self._failovers: dict[str, _Failover] = {}
        """The unverified failovers, by the ID of the new master."""

    def update(self, poll: PollResult) -> None:
        self._readings = {id_: self._readings[id_] for id_ in self._readings.keys() & poll.lines}
        for id_, line in poll.lines.items():
            own = poll.answers[id_].own_entry if id_ in poll.answers else line
            if own.master:
                self._read_master(poll, own)
            elif id_ in self._readings and poll.info_of(id_).get("role") != "slave":
                before = self._readings.pop(id_)
                if own.slots:
                    has_writes = _has_polled_writes(poll.info_of(id_), before)
                    self._failovers[id_] = _Failover(poll.at, before, has_writes)
        for id_, failover in list(self._failovers.items()):
            before = failover.before
            is_verified = _is_same_process(poll, before) and before.is_continued_by(
                poll.info_of(before.master_id)
            )
            limit_us = LOSS_REPORTED_US if before.replica_fault else UNVERIFIED_REPORTED_US
            if is_verified or poll.at - failover.at > limit_us:
                del self._failovers[id_]

    def _read_master(self, poll: PollResult, replica: NodeEntry) -> None:
        master = poll.answers.get(replica.master)
        if master is None or master.info.get("role") != "master" or not master.own_entry.slots:
            known = self._readings.get(replica.id)
            if known is None or known.master_id != replica.master:
                self._readings[replica.id] = _MasterReading(replica.master)
            return
        info = master.info
        reading = _MasterReading(
            master.id,
            at=master.info_at or poll.at,
            run_id=info.get("run_id"),
            stream_id=info.get("master_replid"),
            offset=int_or_zero(info.get("master_repl_offset", "")),
        )
        # Behind NAT, a master lists a connected replica under another address.
        lacks_replica = int_or_zero(info.get("connected_slaves", "")) < len(
            poll.replicas(master.id)
        )
        if lacks_replica and acknowledged_offset(info, replica) is None:
            reading = reading._replace(replica_fault="disconnected")
        elif poll.outages.get(replica.id) in SILENT_OUTAGES:
            reading = reading._replace(replica_fault="unresponsive")
        self._readings[replica.id] = reading

    def last_offsets(self, poll: PollResult) -> dict[str, int]:
        """Return the last polled offset of each former master whose stream its successor continues."""
        return {
            failover.before.master_id: failover.before.offset
            for id_, failover in self._failovers.items()
            if failover.before.is_continued_by(poll.info_of(id_))
        }

    def check(
        self, poll: PollResult, nodes_with_loss: Collection[NodeId]
    ) -> Iterator[CandidateFinding]:
        """Report each unverified failover, unless its new master already has a proven loss."""
        for id_, failover in self._failovers.items():
            may_sync = _is_same_process(poll, failover.before) and poll.at - failover.at < LASTS_US
            if not may_sync and poll.name_of(id_) not in nodes_with_loss:
                yield CandidateFinding(_unverified_finding(poll, id_, failover))


def _is_same_process(poll: PollResult, before: _MasterReading) -> bool:
    run_id = poll.info_of(before.master_id).get("run_id")
    return run_id is not None and run_id == before.run_id


def _has_polled_writes(info: InfoFields, before: _MasterReading) -> bool:
    promotion = parse_promotion(info)
    if promotion.is_unknown or not before.is_continued_by(info):
        return False
    return promotion.offset >= before.offset


def _unverified_finding(poll: PollResult, new_master_id: str, failover: _Failover) -> Finding:
    before = failover.before
    new, old = poll.name_of(new_master_id), poll.name_of(before.master_id)
    # A verdict omits a long cause, so the impact itself says which writes are in doubt.
    writes, cause = f"any final writes of {old}", f"it is unknown which writes reached {new}"
    if failover.has_polled_writes:
        age_s = (failover.at - before.at) / SECOND
        writes = f"any writes since the last poll of {old}, {age_s:.1f} s earlier,"
        cause = f"{new} has all writes up to the last poll of {old}"
    impact, subcode = f"{new} recently took over, and {writes} might be lost", "uncoordinated"
    if fault := before.replica_fault:
        impact = f"{new} was {fault} before it recently took over, so {writes} are probably lost"
        subcode = "replica-absent"
    return Finding(
        "failover-unverified",
        impact,
        cause,
        (new,),
        failover.at,
        alarm=False,
        short=f"The last writes of {old} might be lost",
        subcode=subcode,
    )


DIAGNOSES: Final = (
    Diagnosis(
        "failover-unverified",
        ("uncoordinated",),
        "none",
        "A replica took over, and it is unknown whether it had received its master's last writes.",
    ),
    Diagnosis(
        "failover-unverified",
        ("replica-absent",),
        "none",
        "A replica took over although it was disconnected or unresponsive at its master's last poll.",
    ),
)
