"""Health checks for a CouchDB cluster. This module does no I/O.

Each problem has one finding. The findings about nodes and copies have no next step, because
`masterless.adapters.couchdb.advice` chooses one step for all of them.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from cluster.observe.polling.checks import SETTLE_US
from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.findings import CandidateFinding, connected_components
from cluster.observe.polling.grouping import sort_nodes
from cluster.util.grammar import counted, joined, with_verb
from cluster.values.observer.findings import Finding
from masterless.adapters.couchdb.availability import (
    Severity,
    check_availability,
    find_replica_shortage,
)
from masterless.adapters.couchdb.client import LoginTimeoutError
from masterless.adapters.couchdb.cluster_state import ClusterState
from masterless.adapters.couchdb.copies import ReplicaStates, Shard
from masterless.adapters.couchdb.phrases import describe_databases, first_few_databases
from masterless.adapters.couchdb.recovery import CatchUpProgress
from masterless.adapters.couchdb.replies import OUT_OF_SERVICE
from masterless.adapters.couchdb.settings import check_settings
from masterless.adapters.couchdb.shard_maps import subranges_by_range
from masterless.adapters.moved import describe_moves

SYNC_US: Final = 3_000_000
"""Microseconds that a change of `_dbs` or `_nodes` may take to reach all nodes."""


def check_cluster(
    state: ClusterState,
    differing_databases: Sequence[str],
    catch_ups: Sequence[CatchUpProgress],
    faults: Mapping[Shard, ReplicaStates],
) -> Iterator[CandidateFinding]:
    """Yield the problems of a cluster, most severe first.

    `differing_databases` lists the databases whose shard maps differ between nodes. The database whose maps
    have differed for the longest time comes first.
    """
    by_subcode: dict[str, list[CandidateFinding]] = {}
    explained: set[str] = set()
    for shortage in check_availability(state):
        explained.update(shortage.nodes)
        if state.in_maintenance and {*shortage.nodes}.issuperset(state.in_maintenance):
            progress = _describe_maintenance(catch_ups)
            shortage = replace(shortage, cause=shortage.cause + f"; {progress}" * bool(progress))
        if state.moved and len(state.replies) == 1:
            shortage = replace(shortage, cause=f"{shortage.cause}; {describe_moves(state.moved)}")
        shortage = replace(shortage, nodes=state.responsible_nodes(shortage.nodes))
        passes = state.hung.isdisjoint(shortage.nodes)
        candidate = CandidateFinding(shortage, SETTLE_US, report_at_once=passes)
        by_subcode.setdefault(shortage.subcode, []).append(candidate)
    yield from by_subcode.get("no-live-copy", ())
    yield from _check_map_conflicts(state)
    yield from _check_databases_created_twice(state)
    yield from _check_unwritable_shards(state, faults)
    yield from by_subcode.get("below-quorum", ())
    yield from _check_invalid_maps(state)
    yield from _check_connections(state)
    yield from _check_map_differences(state, differing_databases)
    yield from _check_hung_nodes(state)
    yield from _check_node_errors(state)
    yield from _check_shard_files(faults)
    yield from by_subcode.get("copies-down", ())
    yield from _check_shardless_members_down(state)
    if not explained.issuperset(state.removed_owners):
        yield from _check_removed_owners(state)
    yield from _check_lagging_replicas(state, catch_ups, faults)
    if state.removed_owners:  # A new member that waits for its shards is part of the replacement.
        explained.update(state.idle_members)
    if not explained.issuperset(state.in_maintenance):
        yield _maintenance_finding(state, catch_ups)
    yield from _check_up_endpoints(state)
    yield from _check_member_lists(state)
    yield from _check_placement(state)
    yield from _check_failed_shard_splits(state)
    yield from _check_shardless_members(state)
    yield from _check_incomplete_setup(state)
    yield from check_settings(state.replies)


# --- shard maps ------------------------------------------------------------------------------------


def _check_map_conflicts(state: ClusterState) -> Iterator[CandidateFinding]:
    if rings := first_few_databases(state.shard_map_conflicts):
        name, short_cause = rings[0], "its shard map has a conflict"
        finding = Finding(
            "data-lost", f"Documents can be missing from {describe_databases(state.shard_map_conflicts)}",
            f"a conflict in the shard map hides revision {state.shard_map_conflicts[name][0]}",
            short_cause=short_cause, subcode="map-conflict", rings=rings,
        )  # fmt: skip
        yield CandidateFinding(finding)


def _check_databases_created_twice(state: ClusterState) -> Iterator[CandidateFinding]:
    if names := state.databases_created_twice:
        nodes = state.nodes_with_divergent_map(names[0])
        finding = Finding(
            "data-diverges", f"Some writes to {describe_databases(names)} will be hidden",
            f"it was created a second time on {joined(nodes)}", nodes,
            short_cause="it was created twice", subcode="created-twice", rings=first_few_databases(names),
        )  # fmt: skip
        yield CandidateFinding(finding, SYNC_US, hash(names[0]))


def _check_map_differences(
    state: ClusterState, differing_databases: Sequence[str]
) -> Iterator[CandidateFinding]:
    names = [name for name in differing_databases if name not in state.databases_created_twice]
    if not names:
        return
    name, nodes = names[0], state.nodes_with_divergent_map(names[0])
    affected = sort_nodes({node for each in names for node in state.nodes_with_divergent_map(each)})
    kind = "a different" if name in state.replies[nodes[0]].maps.by_database else "no"
    finding = Finding(
        "owners-disagree", f"Requests for {describe_databases(names)} depend on the node",
        f"{with_verb(nodes, 'has', 'have')} {kind} shard map for {name}", nodes,
        next_step=f"if this lasts, check the log of {joined(affected)} for mem3_sync and disk errors",
        short_step="check the logs for mem3_sync errors", subcode="maps-differ",
        rings=first_few_databases(names),
    )  # fmt: skip
    yield CandidateFinding(finding, SYNC_US, hash(name))


def _check_invalid_maps(state: ClusterState) -> Iterator[CandidateFinding]:
    if rings := first_few_databases(state.maps.invalid_databases):
        impact = f"Requests for {describe_databases(state.maps.invalid_databases)} can reach the wrong nodes"
        finding = Finding(
            "owners-disagree", impact, "by_node and by_range in its shard map don't match",
            subcode="map-invalid", rings=rings,
        )  # fmt: skip
        yield CandidateFinding(finding)


def _check_removed_owners(state: ClusterState) -> Iterator[CandidateFinding]:
    removed = tuple(state.removed_owners)
    if shortage := find_replica_shortage(state.maps, frozenset(removed), Severity.COPY_MISSING):
        reason = with_verb(removed, "was removed", "were removed")
        finding = Finding(
            "copies-missing", f"A former member owns a copy of {shortage.affected_data_text}",
            f"{reason} from _nodes, but not from the shard maps", removed,
            short=f"A former member owns {shortage.short_affected_data_text}", short_cause=reason,
            subcode="removed-owner", rings=shortage.rings,
        )  # fmt: skip
        yield CandidateFinding(finding)


def _check_shardless_members(state: ClusterState) -> Iterator[CandidateFinding]:
    if not state.maps.complete:
        return
    if not state.maps.by_database:
        impact = "The cluster has no databases"
        yield CandidateFinding(Finding("owns-nothing", impact, alarm=False, subcode="no-databases"))
    elif (idle := sort_nodes({*state.idle_members} - {*state.down})) and not state.removed_owners:
        finding = Finding(
            "owns-nothing", f"{with_verb(idle, 'owns', 'own')} no shards",
            "CouchDB doesn't move existing shards to a new member", idle, alarm=False,
            subcode="idle-member",
        )  # fmt: skip
        yield CandidateFinding(finding)


def _check_failed_shard_splits(state: ClusterState) -> Iterator[CandidateFinding]:
    for name, reply in state.replies.items():
        if failed := [job for job in reply.splits if job.job_state == "failed"]:
            job, rings = failed[0], first_few_databases(each.database for each in failed)
            steps = [
                f"check the log of {name}",
                f"send DELETE /_reshard/jobs/{job.id}",
                "create the job again",
            ]
            finding = Finding(
                "move-stuck", f"A shard split of database {job.database} failed on {name}",
                f"the node reports {str(job.state_info.get('reason', 'no reason'))[:120]}", (name,),
                short_step=f"check the log of {name}", subcode="split-failed", rings=rings,
            ).with_steps(steps)  # fmt: skip
            yield CandidateFinding(finding)


def _check_placement(state: ClusterState) -> Iterator[CandidateFinding]:
    if nodes := tuple(name for name, reply in state.replies.items() if reply.bad_placement):
        steps = [
            "correct the setting (ZONE:COPIES)",
            "alternatively, set the members' zones in _nodes",
        ]
        finding = Finding(
            "writes-refused", f"Creating a database fails on {joined(nodes)}",
            f"no member matches {state.replies[nodes[0]].bad_placement[:60]!r} in cluster/placement", nodes,
            short=f"Creating a database fails on {joined(nodes, 1)}",
            short_step="correct cluster/placement", subcode="placement-invalid",
        ).with_steps(steps)  # fmt: skip
        yield CandidateFinding(finding)


def _check_incomplete_setup(state: ClusterState) -> Iterator[CandidateFinding]:
    """Report the omitted steps of a cluster's setup, which affect only some applications."""
    logins = [reply.logins for reply in state.replies.values() if reply.logins]
    needed = {each.users_database for each in logins} | {"_replicator"}
    if state.maps.complete and (missing := sorted(needed - state.maps.by_database.keys())):
        effects = {"replications" if name == "_replicator" else "users" for name in missing}
        finding = Finding(
            "setup-incomplete", f"No {' or '.join(sorted(effects))} can be stored",
            f"the cluster has no database {' or '.join(missing)}", alarm=False,
            subcode="system-database-missing",
        )  # fmt: skip
        yield CandidateFinding(finding)
    impact, cause = "An admin's session can fail on other nodes", "the password hashes in [admins]"
    if has_secrets := len({each.secret for each in logins}) > 1:
        impact, cause = "A session fails on other nodes", "the values of chttpd_auth/secret"
    if has_secrets or len({each.admins for each in logins}) > 1:
        finding = Finding(
            "setup-incomplete", impact, f"{cause} differ", alarm=False, subcode="sessions-differ"
        )
        yield CandidateFinding(finding)


# --- copies ----------------------------------------------------------------------------------------


def _check_unwritable_shards(
    state: ClusterState, faults: Mapping[Shard, ReplicaStates]
) -> Iterator[CandidateFinding]:
    """Report the shards whose available copies all have a fault. One stored copy would be enough for
    a write to return 202.

    CouchDB doesn't report free disk space. A fault therefore remains until the next write to its
    copy, even if the operator has freed some space.
    """
    absent = {*state.down, *state.in_maintenance, *state.removed_owners}
    unwritable: list[Shard] = []
    writable_databases: set[str] = set()
    for database in {shard.database for shard in faults} & state.maps.by_database.keys():
        shard_map = state.maps.by_database[database]
        for name, owners in subranges_by_range(shard_map.placement).items():
            shard = Shard(database, shard_map.suffix, name)
            # CouchDB reopens a truncated file, which then accepts writes.
            copies = faults.get(shard, {})
            failing = {node for node, copy in copies.items() if not copy.is_rolled_back}
            if failing and absent.union(failing).issuperset(owners):
                unwritable.append(shard)
            else:
                writable_databases.add(database)
    if not unwritable:
        return
    databases = {shard.database for shard in unwritable}
    impact = f"Some writes to {describe_databases(databases)} fail"
    if whole := databases - writable_databases:
        impact = f"All writes to {describe_databases(whole)} fail"
    finding = Finding(
        "writes-refused",
        impact,
        "every available copy has failed a write or can't be read",
        sort_nodes(node for shard in unwritable for node in faults[shard]),
        short_cause="no copy stores them",
        subcode="no-writable-copy",
        rings=first_few_databases(databases),
    )
    yield CandidateFinding(finding, SYNC_US)


def _check_shard_files(faults: Mapping[Shard, ReplicaStates]) -> Iterator[CandidateFinding]:
    """Report the copies that a node can't read, or to which it couldn't write."""
    copies = [(n, s.database, c.error) for s, each in faults.items() for n, c in each.items()]
    for is_error in {bool(error) for _, _, error in copies}:
        names, databases, errors = zip(*(c for c in copies if bool(c[2]) == is_error), strict=True)
        nodes, subject = sort_nodes(names), describe_databases({*databases})
        finding = Finding(
            "copies-missing", f"{joined(nodes)} can't read a copy of {subject}", min(errors),
            short=f"{joined(nodes, 1)} can't read a copy", short_cause="a shard returns an error",
            subcode="copy-unreadable",
        ) if is_error else Finding(
            "space-short", f"The last write to {subject} failed on {joined(nodes)}",
            "a shard file ends in the middle of a write, as it does on a full disk",
            short=f"A write failed on {joined(nodes, 1)}", short_cause="the disk might be full",
            subcode="write-failed",
        )  # fmt: skip
        finding = replace(finding, nodes=nodes, rings=first_few_databases(databases))
        # A write that is in progress can also end at a block, but not in two readings.
        yield CandidateFinding(finding, SYNC_US)


def _check_lagging_replicas(
    state: ClusterState, catch_ups: Sequence[CatchUpProgress], faults: Mapping[Shard, ReplicaStates]
) -> Iterator[CandidateFinding]:
    """Report the copies that serve requests although they might lack writes.

    The finding about a split already says that writes skip copies.
    """
    stale = [
        each
        for each in catch_ups
        if not (each.is_done or each.in_maintenance or state.disconnected_peers(each.node))
        and (each.is_behind or not each.blockers)
        and each.databases
    ]
    if not stale:
        return
    nodes, documents = (
        sort_nodes(each.node for each in stale),
        sum(each.documents for each in stale),
    )
    rings = first_few_databases(name for each in stale for name in each.databases)
    is_stuck = any(each.is_stalled or each.blockers for each in stale)
    is_stuck |= any(node in nodes for copies in faults.values() for node in copies)
    predicate = ("is behind", "are behind") if is_stuck else ("is catching up", "are catching up")
    cause = with_verb(nodes, *predicate)
    missing = f"{counted(documents, 'document')} missing"
    if (lacking := sort_nodes(each.node for each in stale if each.documents)) != nodes:
        missing += f" on {joined(lacking)}"
    finding = Finding(
        "copies-missing", "Queries can return stale results",
        f"{cause}, with {missing}" if documents else cause, nodes,
        short_cause=cause, subcode="copies-behind" if is_stuck else "catching-up", rings=rings,
    )  # fmt: skip
    yield CandidateFinding(finding)


def _describe_maintenance(catch_ups: Sequence[CatchUpProgress]) -> str:
    """Describe the copies that are in maintenance mode, or return an empty string if there are none."""
    own = [each for each in catch_ups if each.in_maintenance and each.total]
    if documents := sum(each.documents for each in own):
        return f"the copies still lack {counted(documents, 'document')}"
    if all(each.is_done for each in own):
        return "the copies have caught up" * bool(own)
    return "the copies are not verified yet"


def _maintenance_finding(
    state: ClusterState, catch_ups: Sequence[CatchUpProgress]
) -> CandidateFinding:
    nodes, progress = state.in_maintenance, _describe_maintenance(catch_ups)
    shortage = find_replica_shortage(state.maps, frozenset(nodes), Severity.COPY_MISSING)
    finding = Finding(
        "member-away", f"The copies on {joined(nodes)} serve no requests",
        "maintenance mode is on" + f", and {progress}" * bool(progress), nodes,
        short=f"The copies on {joined(nodes, 1)} are out of service",
        short_cause="maintenance mode is on", subcode="maintenance-mode",
        rings=shortage.rings if shortage else (), out_of_service=nodes,
    )  # fmt: skip
    return CandidateFinding(finding)


# --- nodes -----------------------------------------------------------------------------------------


def _check_connections(state: ClusterState) -> Iterator[CandidateFinding]:
    missing = {name: peers for name in state.replies if (peers := state.disconnected_peers(name))}
    if not missing:
        return
    sides = connected_components(
        state.replies, lambda a, b: b not in missing.get(a, ()) and a not in missing.get(b, ())
    )
    first = sides[-1] if len(sides) > 1 else [max(missing, key=lambda name: len(missing[name]))]
    peers = sort_nodes(peer for name in first for peer in missing.get(name, ()))
    peers = peers or sort_nodes(name for name in missing if name not in first)
    cause = "the nodes are running but not connected"
    if state.moved:
        cause = describe_moves(state.moved)
    elif absent := sort_nodes(state.absent_from_address):
        cause += f", and {joined(absent)} can't be reached from here either"
    finding = Finding(
        "links-missing", f"Writes on {joined(first)} skip the copies on {joined(peers)}", cause,
        state.responsible_nodes({*missing}.union(*missing.values())),
        short=f"Writes on {joined(first, 1)} skip {joined(peers, 1)}",
        subcode="not-connected",
    )  # fmt: skip
    yield CandidateFinding(finding, SETTLE_US)


def _check_hung_nodes(state: ClusterState) -> Iterator[CandidateFinding]:
    if nodes := sort_nodes(state.hung & state.members):
        impact = f"Requests to {joined(nodes)} hang"
        cause = f"{'it is' if len(nodes) == 1 else 'they are'} paused, overloaded or cut off"
        finding = Finding("member-away", impact, cause, nodes, subcode="member-hung")
        yield CandidateFinding(finding, SETTLE_US)


def _check_node_errors(state: ClusterState) -> Iterator[CandidateFinding]:
    """Report the running members that answer with errors, or whose logins hang."""
    failing = {
        n: e for n, e in state.errors.items() if e.kind == "not-ready" and n in state.members
    }
    if waiting := sort_nodes(n for n, e in failing.items() if isinstance(e, LoginTimeoutError)):
        # These nodes are victims, so the finding doesn't list them as its cause.
        finding = Finding(
            "answers-slow", f"Logins hang on {joined(waiting)}",
            "each login waits for the nodes that store _users",
            next_step="check the load of the nodes that store _users, and the links to them",
            short=f"Logins hang on {joined(waiting, 1)}", short_step="check the other nodes",
            subcode="logins-hang",
        )  # fmt: skip
        yield CandidateFinding(finding, SETTLE_US)
    if nodes := sort_nodes(failing.keys() - waiting):
        finding = Finding(
            "member-away", f"{with_verb(nodes, 'returns', 'return')} errors",
            failing[nodes[0]].detail, nodes, next_step=f"check the log of {joined(nodes)}",
            short_step="check the log", subcode="member-errors",
        )  # fmt: skip
        yield CandidateFinding(finding, SYNC_US)


def _check_shardless_members_down(state: ClusterState) -> Iterator[CandidateFinding]:
    if state.maps.complete and (nodes := sort_nodes({*state.down} & {*state.idle_members})):
        finding = Finding(
            "member-away", "New databases can lack a copy",
            f"no node is connected to {joined(nodes)}, which {'owns' if len(nodes) == 1 else 'own'} no shards",
            nodes, short_cause=with_verb(nodes, "is absent", "are absent"), subcode="idle-member-down",
        )  # fmt: skip
        yield CandidateFinding(finding, SETTLE_US, report_at_once=True)


def _check_up_endpoints(state: ClusterState) -> Iterator[CandidateFinding]:
    """Report the nodes whose copies are in service, but whose `/_up` endpoint doesn't return "ok"."""
    for status in sorted({reply.status for reply in state.replies.values()} & {*OUT_OF_SERVICE}):
        nodes = tuple(name for name, reply in state.replies.items() if reply.status == status)
        step, short_step = "check that the nodes in cluster/seedlist are up", "check the seed nodes"
        if status == "nolb":
            step = f"set couchdb/maintenance_mode to false on {joined(nodes)}"
            short_step = f"end nolb mode on {joined(nodes, 1)}"
        finding = Finding(
            "member-away", f"Load balancers send no requests to {joined(nodes)}",
            f"/_up reports {status}", nodes, next_step=step, short_step=short_step,
            short=f"Load balancers skip {joined(nodes, 1)}", subcode="not-in-service",
        )  # fmt: skip
        yield CandidateFinding(finding, object_id=hash(status))


def _check_member_lists(state: ClusterState) -> Iterator[CandidateFinding]:
    for name in state.outsiders:
        if databases := state.databases_conflicting_with(name):
            finding = Finding(
                "data-diverges", f"Adding {name} would hide documents of {describe_databases(databases)}",
                "the node is not a member, and has its own database with that name", (name,),
                short=f"Adding {name} would hide documents", short_cause="it has its own databases",
                subcode="same-name", rings=first_few_databases(databases),
            )  # fmt: skip
            yield CandidateFinding(finding)
    if nodes := tuple(name for name in state.outsiders if name not in state.removed_owners):
        finding = Finding(
            "views-differ", f"{with_verb(nodes, 'is', 'are')} not in the cluster",
            "no member has that name in _nodes", nodes, subcode="not-a-member",
        )  # fmt: skip
        yield CandidateFinding(finding, SYNC_US)
    lists = {name: reply.membership.cluster_nodes for name, reply in state.replies.items()}
    if nodes := tuple(name for name, members in lists.items() if members != state.usual_members):
        finding = Finding(
            "views-differ", f"New databases get different owners on {joined(nodes)}",
            "the member lists differ", nodes,
            next_step="connect all nodes, so that they replicate _nodes",
            short_step="connect all nodes", subcode="member-lists",
        )  # fmt: skip
        yield CandidateFinding(finding, SYNC_US)


DIAGNOSES: Final = (
    Diagnosis(
        "writes-refused",
        ("no-writable-copy",),
        "affected",
        "Every available copy of a shard has failed a write or can't be read.",
    ),
    Diagnosis(
        "copies-missing",
        ("catching-up",),
        "at-risk",
        "A copy lacks updates, and is catching up.",
        trait="recovering",
    ),
    Diagnosis(
        "copies-missing",
        ("copies-behind",),
        "at-risk",
        "A copy lacks updates, and isn't catching up.",
    ),
    Diagnosis(
        "copies-missing",
        ("removed-owner",),
        "at-risk",
        "A node was removed from `_nodes`, but not from the shard maps.",
    ),
    Diagnosis(
        "copies-missing",
        ("copy-unreadable",),
        "affected",
        "A node can't read its copy of a shard.",
    ),
    Diagnosis(
        "space-short",
        ("write-failed",),
        "affected",
        "A shard file ends in the middle of a write, as it does on a full disk.",
    ),
    Diagnosis(
        "member-away",
        ("maintenance-mode",),
        "at-risk",
        "A node is in maintenance mode, so its copies serve no requests.",
    ),
    Diagnosis(
        "member-away",
        ("not-in-service",),
        "at-risk",
        "A node's `/_up` endpoint reports that it isn't in service.",
    ),
    Diagnosis(
        "member-away",
        ("idle-member-down",),
        "at-risk",
        "A member without shards is down, so new databases can lack a copy.",
    ),
    Diagnosis("member-away", ("member-errors",), "affected", "A node responds with errors."),
    Diagnosis(
        "answers-slow",
        ("logins-hang",),
        "affected",
        "Logins wait for the nodes that store `_users`.",
    ),
    Diagnosis(
        "links-missing",
        ("not-connected",),
        "at-risk",
        "Running nodes are not connected, so writes skip some copies.",
        trait="split",
    ),
    Diagnosis(
        "views-differ",
        ("not-a-member",),
        "at-risk",
        "A specified node is not listed in `_nodes`.",
    ),
    Diagnosis(
        "views-differ", ("member-lists",), "affected", "The nodes have different member lists."
    ),
    Diagnosis("owns-nothing", ("idle-member",), "none", "A member owns no shards."),
    Diagnosis(
        "owns-nothing",
        ("no-databases",),
        "none",
        "The cluster has no databases.",
        trait="empty",
    ),
    Diagnosis(
        "owners-disagree",
        ("maps-differ",),
        "affected",
        "The nodes have different shard maps for a database.",
    ),
    Diagnosis(
        "owners-disagree",
        ("map-invalid",),
        "affected",
        "`by_node` and `by_range` in a shard map don't match.",
    ),
    Diagnosis(
        "data-lost",
        ("map-conflict",),
        "affected",
        "A conflict in a shard map can hide documents.",
    ),
    Diagnosis(
        "data-diverges",
        ("created-twice",),
        "affected",
        "A database was created a second time, so some writes will be hidden.",
    ),
    Diagnosis(
        "data-diverges",
        ("same-name",),
        "at-risk",
        "A node outside the cluster has its own database with the name of one in the cluster.",
    ),
    Diagnosis(
        "writes-refused",
        ("placement-invalid",),
        "affected",
        "No member matches a zone in `cluster/placement`.",
    ),
    Diagnosis("move-stuck", ("split-failed",), "at-risk", "A shard split has failed."),
    Diagnosis(
        "setup-incomplete",
        ("system-database-missing",),
        "none",
        "A system database doesn't exist.",
    ),
    Diagnosis(
        "setup-incomplete",
        ("sessions-differ",),
        "none",
        "The nodes don't accept each other's sessions.",
    ),
)
