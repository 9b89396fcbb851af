"""States which nodes each range of slots, the elections and the running operations depend on."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import partial
from math import inf

from cluster.observe.polling.checks import quorum_size
from cluster.observe.polling.grouping import group_pairs
from cluster.util.grammar import joined, with_verb
from cluster.values.observer.evidence import Caveat, Evidence, Location, Replica, Requirement
from cluster.values.observer.findings import Finding
from cluster.values.observer.observed import SkippedCheck
from masterless.adapters.redis.elections import data_age_s, is_data_too_old
from masterless.adapters.redis.health.queries import (
    can_take_over,
    is_electable,
    reason_not_to_stand,
)
from masterless.adapters.redis.health.rejections import (
    MAY_WRITE,
    MIN_REPLICAS,
    would_evict_after_promotion,
    write_error_and_cause,
)
from masterless.adapters.redis.health.replicas import is_link_down, is_replica_paused, is_syncing
from masterless.adapters.redis.replies import SAVE_POINTS, NodeEntry, int_or_zero
from masterless.adapters.redis.slots import PollResult, slots_text
from masterless.adapters.replication import WINDOW_TEXT

_GOOD_REPLICAS = "min_slaves_good_slaves"
"""The `INFO` field that exists only if `min-replicas-to-write` is set."""
_FULL_COVERAGE = (
    "All other slots then fail too (CLUSTERDOWN), unless cluster-require-full-coverage is no and a "
    "majority of the masters remains"
)


def nodes_without_persistence(poll: PollResult, earlier: frozenset[str]) -> frozenset[str]:
    """Return the IDs of the nodes that write neither a log nor snapshots. A node that doesn't respond
    keeps its place in the `earlier` result, because its restart is what would lose the data.
    """
    volatile = {id_ for id_ in earlier if id_ in poll.lines and not poll.info_of(id_)}
    for id_, answer in poll.answers.items():
        if answer.info.get("aof_enabled") == "0" and answer.info.get(SAVE_POINTS) == "":
            volatile.add(id_)
    return frozenset(volatile)


def collect_health_evidence(
    poll: PollResult,
    findings: Iterable[Finding],
    states: Mapping[str, Replica],
    volatile: frozenset[str],
) -> Evidence:
    """Return the members and the requirements. `findings` includes the running migrations, `states`
    has the state of each replica by its ID, and `volatile` has the IDs of the nodes without persistence.
    """
    replicas = group_pairs((line.master, line) for line in poll.lines.values())
    masters = sorted(poll.masters, key=lambda master: master.slots)
    voters = tuple(poll.names_of(poll.voting_master_ids()))
    requirements = [
        *(r for m in masters for r in _shard_requirements(poll, m, replicas.get(m.id, ()), states)),
        Requirement("quorum", "the majority of masters", voters, quorum_size(len(masters))),
    ]
    for nodes in sorted({f.nodes for f in findings if f.code in ("slots-moving", "move-stuck")}):
        subject = f"the slot migration of {joined(nodes)}"
        requirements.append(Requirement("operation", subject, nodes, len(nodes)))
    for id_, answer in sorted(poll.answers.items()):
        if is_syncing(poll, answer):
            nodes = poll.name_of(answer.own_entry.master), poll.name_of(id_)
            requirements.append(Requirement("operation", f"the sync of {nodes[1]}", nodes, 2))
    lines = sorted(poll.lines.items())
    return Evidence(
        tuple(poll.names_of(poll.lines)),
        tuple(requirements),
        caveats=tuple(_caveats(poll, states, volatile)),
        locations=tuple(Location(poll.name_of(id_), k.ip, (k.host,)) for id_, k in lines),
    )


def _caveats(
    poll: PollResult, states: Mapping[str, Replica], volatile: frozenset[str]
) -> Iterator[Caveat]:
    """Yield the ways in which the stop of a master can lose data despite a current replica."""
    masters = [master.id for master in poll.masters]
    without_log = {id_ for id_ in masters if poll.info_of(id_).get("aof_enabled") == "0"}
    if names := tuple(poll.names_of(volatile.intersection(masters))):
        text = (
            f"Persistence is disabled on {joined(names)}. A master that restarts before a failover "
            "returns without its keys, and its replicas then delete theirs"
        )
        yield Caveat("no-persistence", text, names)
    unknown = {id_ for id_ in without_log - volatile if SAVE_POINTS not in poll.info_of(id_)}
    if names := tuple(poll.names_of(unknown)):
        text = (
            f"Persistence might be disabled on {joined(names)}, because the setting `save` can't be "
            "read. Run CLUSTER FAILOVER on a replica first"
        )
        yield Caveat("stop-risk", text, names)
    if names := tuple(poll.names_of(filter(partial(_exits_without_waiting, poll), masters))):
        text = (
            "Before version 7, a master doesn't wait for its replicas when it stops, so the last "
            "writes can be lost. Run CLUSTER FAILOVER on a replica first"
        )
        yield Caveat("stop-risk", text, names)
    if names := tuple(poll.names_of(without_log - volatile - unknown)):
        text = (
            "Without an append-only file, a master is assumed to save a snapshot when it stops, or "
            "not to restart before a failover"
        )
        yield Caveat("assumption", text, names)
    # The window limits the loss only if every replica that could be promoted is current.
    replicated = {poll.lines[id_].master for id_ in states}
    replicated -= {poll.lines[id_].master for id_ in states if states[id_].state != "current"}
    if names := tuple(poll.names_of(replicated.intersection(masters))):
        text = f"Replication is asynchronous, so a crash can lose the last {WINDOW_TEXT} of writes"
        yield Caveat("assumption", text, names)
    if any(line.master for line in poll.lines.values()):
        yield Caveat(
            "assumption", "Copies with matching offsets and key counts are assumed to be equal"
        )


def _exits_without_waiting(poll: PollResult, master_id: str) -> bool:
    """Return whether a master's version lacks `shutdown-timeout`, with which its replicas catch up."""
    major = int_or_zero(poll.info_of(master_id).get("redis_version", "").partition(".")[0])
    return 0 < major < 7


def _shard_requirements(
    poll: PollResult,
    master: NodeEntry,
    replicas: Sequence[NodeEntry],
    states: Mapping[str, Replica],
) -> Iterator[Requirement]:
    """Yield the requirements of one master's slots."""
    slots, name, info = slots_text(master.slots), poll.name_of(master.id), poll.info_of(master.id)
    own = [] if poll.is_dead(master.id) or master.id in poll.outages else [master.id]
    candidates = [r.id for r in replicas if can_take_over(poll, r)]
    notes = [
        f"{poll.name_of(r.id)} can't take over, because {_why_not_electable(poll, r)}"
        for r in replicas
        if r.id not in candidates
    ]
    outdated = {id_ for id_ in candidates if id_ in states and states[id_].state != "current"}
    empty = {id_ for id_ in candidates if data_age_s(poll.info_of(id_)) == inf}
    if empty:
        notes.append(f"{joined(poll.names_of(empty))} could be elected without having synchronized")
        candidates = [id_ for id_ in candidates if id_ not in empty]
        outdated |= empty
    if len(poll.masters) > 1 and not outdated:  # Redis promotes an outdated replica too.
        notes.append(_FULL_COVERAGE)
    nodes = tuple(poll.names_of((*own, *candidates)))
    copies = [Replica(name, "leader", "current", slots)] if own else []
    copies += [states[id_] for id_ in sorted(r.id for r in replicas) if id_ in states]
    yield Requirement("data", slots, nodes, leader=name, notes=tuple(notes), replicas=tuple(copies))
    small = [id_ for id_ in candidates if would_evict_after_promotion(poll.info_of(id_), info)]
    if own and small:
        exceeds = with_verb(poll.names_of(small), "exceeds its", "exceed their")
        note = f"{exceeds} maxmemory, and would evict keys after a failover"
        yield Requirement("data", f"some keys of {slots} (maxmemory)", (name,), notes=(note,))
    minimum = max(int_or_zero(info.get(MIN_REPLICAS, "")), 1)
    others = len(replicas) - 1
    # The cluster doesn't prefer a candidate that would accept writes.
    rejecting = [id_ for id_ in candidates if _would_reject_writes(poll, id_, minimum > others)]
    if own and rejecting:
        note = f"{joined(poll.names_of(rejecting))} would not accept writes after a failover"
        yield Requirement("data", f"writes to {slots}", (name,), notes=(note,))
    linked = [r.id for r in replicas if r.id not in poll.outages and not poll.is_dead(r.id)]
    if _GOOD_REPLICAS in info and min(int_or_zero(info[_GOOD_REPLICAS]), len(linked)) >= minimum:
        # A promoted replica that has the same setting needs that many replicas too.
        writers = own if any(_GOOD_REPLICAS in poll.info_of(id_) for id_ in candidates) else []
        nodes = tuple(poll.names_of((*writers, *linked)))
        subject = f"writes to {slots} ({MIN_REPLICAS})"
        yield Requirement("data", subject, nodes, minimum + len(writers), replicas=tuple(copies))


def _why_not_electable(poll: PollResult, replica: NodeEntry) -> str:
    """Return the reason why a replica is not a candidate in a failover."""
    if reason := reason_not_to_stand(poll, replica):
        return reason
    return "it reaches too few masters" if is_electable(poll, replica) else "it has no recent copy"


def _would_reject_writes(poll: PollResult, replica_id: str, lacks_replicas: bool) -> bool:
    """Return whether a replica would reject or block writes after its promotion."""
    info = poll.info_of(replica_id)
    if write_error_and_cause(info)[0] in ("MISCONF", "SAVE", "OOM") or is_replica_paused(info):
        return True
    master_info = poll.info_of(poll.lines[replica_id].master)
    if info.get(MAY_WRITE) == "no" and master_info.get(MAY_WRITE) == "yes":
        return True
    return lacks_replicas and _GOOD_REPLICAS in info


def skipped_failover_checks(poll: PollResult) -> Iterator[SkippedCheck]:
    """Yield the requirements that depend on settings that the nodes don't report."""
    stale = [
        id_ for id_, answer in poll.answers.items()
        if answer.own_entry.master in poll.answers and is_link_down(answer) is not False
        and answer.info.get("master_link_down_since_seconds", "").isdigit()
        and not is_data_too_old(answer.info)
    ]  # fmt: skip
    if stale:
        reason = "it depends on cluster-replica-validity-factor"
        yield SkippedCheck("failover", reason, tuple(poll.names_of(stale)))
    if unread := [
        id_
        for id_, answer in poll.answers.items()
        if int_or_zero(answer.info.get(_GOOD_REPLICAS, "")) > 1 and MIN_REPLICAS not in answer.info
    ]:
        yield SkippedCheck(
            MIN_REPLICAS,
            "CONFIG GET is not permitted",
            tuple(poll.names_of(unread)),
            is_lasting=True,
        )
