"""States what the replies of a CouchDB cluster verify, and what they don't. This module does no I/O."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.grouping import group_pairs, sort_nodes
from cluster.values.members import NodeId
from cluster.values.observer.evidence import Caveat, Evidence, Replica, Requirement
from cluster.values.observer.findings import OUT_OF_REACH, Finding
from cluster.values.observer.observed import SkippedCheck
from masterless.adapters.couchdb.cluster_state import ClusterState
from masterless.adapters.couchdb.copies import ReplicaStates, ReplicaTracker, Shard
from masterless.adapters.couchdb.phrases import describe_databases
from masterless.adapters.couchdb.recovery import CatchUpProgress
from masterless.adapters.couchdb.replies import MAINTENANCE, OUT_OF_SERVICE
from masterless.adapters.couchdb.shard_maps import subranges_by_range, to_ring_layout
from masterless.adapters.versions import Releases

RELEASES: Final = Releases("CouchDB", oldest=(3, 0), newest=(3, 5))
_ACTIVE_JOBS: Final = ("new", "running")
_JOB_STATES: Final = (*_ACTIVE_JOBS, "completed", "stopped", "failed")
_UNCONFIRMED: Final = "internal replication hasn't confirmed the latest changes; `status --watch` decides within a minute"
_EQUAL_DOCUMENTS: Final = Caveat(
    "assumption",
    "Copies with the same number of documents are assumed to be equal, unless their checkpoints "
    "stay behind",
)


def collect_health_evidence(
    state: ClusterState,
    catch_ups: Sequence[CatchUpProgress],
    faults: Mapping[Shard, ReplicaStates],
    undecided: Collection[NodeId] = (),
) -> Evidence:
    """Return the members, and the databases and operations that depend on them. `undecided` has the
    nodes whose first comparison hasn't finished.
    """
    failing = {node for copies in faults.values() for node in copies}
    usable = sort_nodes(
        state.members & state.connected - state.hung - {*state.in_maintenance, *failing}
    )
    logins = {r.logins.users_database if r.logins else "_users" for r in state.replies.values()}
    states = {name: _node_replica(state, name, catch_ups, undecided) for name in usable}
    requirements: list[Requirement] = []
    for placement, databases in state.maps.databases_by_placement.items():
        layout = to_ring_layout(placement)
        system = [n for n in databases if n.startswith("_") or n in logins]
        for kind, names in (("data", {*databases} - {*system}), ("system-data", system)):
            if names:
                subject = describe_databases(names, logins)
                copies = tuple(states[name] for name in layout.members if name in states)
                data = Requirement(
                    kind, subject, usable, 1, layout, replicas=copies, merges_reads=True
                )
                requirements.append(data)
                if layout.quorum > 1:  # Without a quorum, writes return 202 and reads can be stale.
                    subject = f"the quorum of {subject}"
                    requirements.append(replace(data, subject=subject, needed=layout.quorum))
    requirements += _write_quorums_with_frozen_copies(state, catch_ups, usable)
    for name, reply in state.replies.items():
        if names := [job.database for job in reply.splits if job.job_state in _ACTIVE_JOBS]:
            subject = f"the shard split of {describe_databases({*names})} on {name}"
            requirements.append(Requirement("operation", subject, (name,)))
    for each in catch_ups:
        if each.remaining and not each.blockers:
            nodes = sort_nodes({each.node, *state.maps.nodes_sharing_ranges_with([each.node])})
            subject = f"the catch-up of the copies on {each.node}"
            requirements.append(Requirement("operation", subject, nodes, len(nodes)))
    return Evidence(sort_nodes(state.members), tuple(requirements), caveats=(_EQUAL_DOCUMENTS,))


def _write_quorums_with_frozen_copies(
    state: ClusterState, catch_ups: Sequence[CatchUpProgress], usable: Sequence[NodeId]
) -> Iterator[Requirement]:
    """Yield a requirement for each range in which a running copy acknowledges no writes."""
    frozen = group_pairs((shard, each.node) for each in catch_ups for shard in each.frozen)
    for shard, nodes in sorted(frozen.items()):
        shard_map = state.maps.by_database.get(shard.database)
        if shard_map is None:
            continue
        owners = subranges_by_range(shard_map.placement).get(shard.range)
        if not owners:
            continue
        yield Requirement(
            "data",
            f"writes to range {shard.range} of database {shard.database}",
            nodes=tuple(name for name in usable if name in owners and name not in nodes),
            needed=to_ring_layout(shard_map.placement).quorum,
            notes=tuple(f"{name} doesn't count, because it stores no new writes" for name in nodes),
        )


def _node_replica(
    state: ClusterState,
    name: NodeId,
    catch_ups: Sequence[CatchUpProgress],
    undecided: Collection[NodeId],
) -> Replica:
    """Return the worst state among the copies on a node."""
    if any(each.node == name and each.is_behind for each in catch_ups):
        return Replica(name, "peer", "behind", "some shards", "it lacks recent changes")
    if name not in state.replies:
        return Replica(name, "peer", "unknown", reason="its copies can't be read")
    if name in undecided:
        return Replica(name, "peer", "unknown", reason=_UNCONFIRMED, is_suspect=True)
    return Replica(name, "peer", "current")


def find_skipped_checks(state: ClusterState) -> Iterator[SkippedCheck]:
    """Yield the parts of the replies that the adapter doesn't know, or can't draw conclusions from."""
    for name, reply in state.replies.items():
        yield from reply.skipped
        if not RELEASES.supports(reply.version):
            reason = f"masterless knows CouchDB 3, but not {reply.version!r}"
            yield SkippedCheck("the meaning of the replies", reason, (name,), is_lasting=True)
        if reply.status not in ("ok", MAINTENANCE, *OUT_OF_SERVICE):
            reason = f"/_up reports the unknown status {reply.status!r}"
            yield SkippedCheck("the node's state", reason, (name,))
        for unknown in sorted({job.job_state for job in reply.splits}.difference(_JOB_STATES)):
            reason = f"a job has the unknown state {unknown!r}"
            yield SkippedCheck("the shard splits", reason, (name,))
    if uneven := {name for names in state.maps.unevenly_split_dbs.values() for name in names}:
        reason = "a shard is split on only some nodes, so only document counts are compared"
        yield SkippedCheck(f"the copies of {describe_databases(uneven)}", reason)


def check_sampled_copies(copies: ReplicaTracker) -> Iterator[Finding]:
    """Report that the first comparison of all copies hasn't finished."""
    if not copies.passes and copies.total:
        ranges = f"{copies.scheduled_range_count:,} of {copies.total:,} shard ranges"
        yield Finding(
            OUT_OF_REACH,
            f"Copies were compared for {ranges}",
            alarm=False,
            subcode="copies-sampled",
        )


DIAGNOSES: Final = (
    Diagnosis(
        "out-of-reach", ("copies-sampled",), "none", "Only a sample of the copies was compared."
    ),
)
