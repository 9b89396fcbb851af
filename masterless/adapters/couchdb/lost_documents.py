"""Finds the documents that no copy has any longer. This module does no I/O.

If the last complete copy of a range loses its disk or leaves the shard map, the remaining copies soon
agree with each other, and look recovered. Only an earlier reading shows what they lack.

A count includes deleted documents, so it falls only after a purge. A purge keeps the file and its
UUID, so a lower count is a loss only if all the files that had the higher count are gone.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Final, NamedTuple

from cluster.config import TimeUs
from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.grouping import sort_nodes
from cluster.util.grammar import counted, joined
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from cluster.values.observer.observed import RecoveryStage
from masterless.adapters.couchdb.copies import ReplicaStates, Shard, ShardReadPlan
from masterless.adapters.couchdb.phrases import describe_databases, first_few_databases
from masterless.adapters.couchdb.recovery import CATCH_UP
from masterless.adapters.couchdb.shard_maps import ShardMaps

REMINDER_US: Final = 3_600_000_000
"""Microseconds for which a loss is reported. A restore can't be told apart from new writes."""


class _FullestCopies(NamedTuple):
    documents: int
    nodes_by_uuid: dict[str, NodeId]


class _Loss(NamedTuple):
    at: TimeUs
    documents: int
    former: _FullestCopies
    owners: tuple[NodeId, ...]
    """The nodes whose copies lack the documents."""


class LostDocumentTracker:
    """Remembers the files that have the most documents of each range."""

    def __init__(self) -> None:
        self._fullest: dict[Shard, _FullestCopies] = {}
        self._losses: dict[Shard, _Loss] = {}
        self._maps: ShardMaps | None = None

    def record_shard_reads(
        self, plan: ShardReadPlan, readings: Mapping[Shard, ReplicaStates], now: TimeUs
    ) -> None:
        """Record the results of one round."""
        for shard, copies in readings.items():
            # A file is also missing after a split, or after the deletion of its database.
            if files := {node: copy for node, copy in copies.items() if copy.uuid}:
                is_readable = not any(copy.error for copy in copies.values())
                has_all_owners = is_readable and copies.keys() >= plan[shard].keys()
                self._record_files(shard, files, now, has_all_owners=has_all_owners)

    def _record_files(
        self, shard: Shard, files: ReplicaStates, now: TimeUs, *, has_all_owners: bool
    ) -> None:
        uuids = {copy.uuid for copy in files.values()}
        most = max(copy.documents for copy in files.values())
        loss, former = self._losses.get(shard), self._fullest.get(shard)
        if loss and not uuids.isdisjoint(loss.former.nodes_by_uuid):
            del self._losses[shard]
        if former and most < former.documents and uuids.isdisjoint(former.nodes_by_uuid):
            if not has_all_owners:
                return
            self._losses[shard] = _Loss(now, former.documents - most, former, sort_nodes(files))
        fullest = {copy.uuid: node for node, copy in files.items() if copy.documents == most}
        self._fullest[shard] = _FullestCopies(most, fullest)

    def forget_old_entries(self, maps: ShardMaps, now: TimeUs) -> None:
        """Forget the deleted databases, and the losses that have been reported for long enough."""
        if maps.complete and maps is not self._maps:
            self._maps = maps
            current = {(name, each.suffix) for name, each in maps.by_database.items()}
            self._fullest = {
                shard: copies
                for shard, copies in self._fullest.items()
                if (shard.database, shard.suffix) in current
            }
        self._losses = {
            shard: loss
            for shard, loss in self._losses.items()
            if shard in self._fullest and now - loss.at < REMINDER_US
        }

    def check(self) -> Iterator[Finding]:
        """Report all current losses as one finding."""
        losses = self._losses.values()
        if not losses:
            return
        databases = {shard.database for shard in self._losses}
        documents = counted(sum(loss.documents for loss in losses), "document")
        former = sort_nodes(node for loss in losses for node in loss.former.nodes_by_uuid.values())
        steps = [
            f"keep the former data directory of {joined(former)}",
            "replicate the documents from that directory or from a backup",
        ]
        yield Finding(
            "data-lost",
            f"The copies of {describe_databases(databases)} have lost at least {documents}",
            f"the files that had them on {joined(former)} were replaced, or left the shard map",
            sort_nodes(node for loss in losses for node in loss.owners),
            since=min(loss.at for loss in losses),
            short=f"At least {documents} lost",
            short_cause="the complete copies are gone",
            short_step="restore the documents from a backup",
            subcode="documents-lost",
            rings=first_few_databases(databases),
        ).with_steps(steps)

    def without_false_recovery(self, stages: Iterable[RecoveryStage]) -> Iterator[RecoveryStage]:
        """Yield the stages. A copy that has caught up with incomplete copies has not recovered."""
        incomplete = {node for loss in self._losses.values() for node in loss.owners}
        for stage in stages:
            if stage.label != CATCH_UP or stage.subject not in incomplete:
                yield stage
        for name in sort_nodes(incomplete):
            detail = (
                f"Restore the documents that the copies on {name} lack. No other copy has them."
            )
            yield RecoveryStage(name, CATCH_UP, "manual", detail, after_return=True)


DIAGNOSES: Final = (
    Diagnosis(
        "data-lost",
        ("documents-lost",),
        "affected",
        "Every copy of a range lacks documents that a former copy had.",
    ),
)
