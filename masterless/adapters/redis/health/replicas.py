"""Detects Redis masters that have lost working replicas."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator
from typing import Final

from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.findings import CandidateFinding, IsUnsettled
from cluster.util.grammar import joined, singular_or_plural, with_verb
from cluster.values.observer.findings import Finding
from masterless.adapters.redis.health.advice import rejoin_steps, with_advice
from masterless.adapters.redis.health.queries import describe_down_nodes
from masterless.adapters.redis.replies import InfoFields, NodeEntry, int_or_zero
from masterless.adapters.redis.slots import (
    LASTS_US,
    OUTAGE_TEXT,
    NodeReplies,
    PollResult,
    format_slots_with_verb,
)

LINK_DOWN_S: Final = 5
"""A replica that has been disconnected for longer than this no longer counts as a copy."""
SYNC_STALLED_S: Final = 10
"""Seconds of silence after which a full sync counts as stalled. A master that is still preparing
its snapshot sends a newline every second.
"""
_DISK_ERRORS: Final = {
    "aof_last_write_status": ("write its append-only file", "BGREWRITEAOF"),
    "aof_last_bgrewrite_status": ("rewrite its append-only file", "BGREWRITEAOF"),
    "rdb_last_bgsave_status": ("save to disk", "BGSAVE"),
}
"""For each `INFO` field that reports a disk error, the failed action and the command to repeat it."""


def is_link_down(node: NodeReplies) -> bool | None:
    """Return whether a replica receives nothing from its master, or None if it is too early to say.

    Redis reports no downtime for a link that was never up.
    """
    info = node.info
    if not node.own_entry.master or info.get("master_link_status", "up") == "up":
        return False
    if info.get("master_sync_in_progress") == "1":
        # A replica that its master rejects also reports a sync repeatedly, but never receives data.
        begun = int_or_zero(info.get("master_sync_read_bytes", "1"))
        return False if begun else None
    since = info.get("master_link_down_since_seconds", "")
    if since.isdigit():
        return int_or_zero(since) >= LINK_DOWN_S or None
    return True if int_or_zero(info.get("uptime_in_seconds", "")) >= 2 * LINK_DOWN_S else None


def is_sync_stalled(info: InfoFields) -> bool:
    """Return whether a replica's master has stopped sending in the middle of a full sync."""
    return int_or_zero(info.get("master_sync_last_io_seconds_ago", "")) >= SYNC_STALLED_S


def is_receiving_snapshot(info: InfoFields) -> bool:
    """Return whether the data of a full sync is arriving at a replica."""
    if info.get("master_sync_in_progress") != "1" or is_sync_stalled(info):
        return False
    return info.get("master_sync_read_bytes") != "0"


def is_replica_paused(info: InfoFields) -> bool:
    """Return whether `CLIENT PAUSE` keeps a replica from applying its master's writes.

    Redis doesn't report the pause. It shows as received data that a blocked client hasn't applied.
    """
    if "paused_actions" in info:
        return info["paused_actions"] != "none"
    received, applied = (int_or_zero(info.get(f"slave_{n}repl_offset", "")) for n in ("read_", ""))
    is_blocked = "cmdstat_client|pause" in info and int_or_zero(info.get("blocked_clients", "")) > 0
    return is_blocked and received > applied


def check_storage(poll: PollResult) -> Iterator[CandidateFinding]:
    """Report nodes that can't store their data, unless `WriteErrorTracker` reports the error."""
    for id_, answer in poll.answers.items():
        name, info = poll.name_of(id_), answer.info
        for field, (action, command) in _DISK_ERRORS.items():
            is_reported = answer.own_entry.slots and field != "aof_last_bgrewrite_status"
            is_unused = field.startswith("aof_") and info.get("aof_enabled") == "0"
            if info.get(field, "ok") != "ok" and not is_reported and not is_unused:
                finding = Finding(
                    "copies-missing", f"{name} cannot {action}", f"{field} is {info[field][:20]}", (name,),
                    subcode="disk-error",
                ).with_steps(["fix the error in its log", f"then run {command}"])  # fmt: skip
                yield CandidateFinding(finding)
                break
        if answer.own_entry.master and is_replica_paused(info):
            finding = Finding(
                "copies-missing", f"{name} doesn't apply its master's writes", "its clients are paused",
                (name,), next_step=f"run CLIENT UNPAUSE on {name}", subcode="replica-client-pause",
            )  # fmt: skip
            yield CandidateFinding(finding, LASTS_US // 2)


def _is_listed_by_master(poll: PollResult, master_id: str, replica: NodeEntry) -> bool:
    """Return whether a master lists a replica as connected, even if its initial sync is pending.

    The master can see another address than the cluster does. An entry with the right port therefore
    counts too, unless another replica accounts for it.
    """
    hosts: list[str] = []
    for name, value in poll.info_of(master_id).items():
        if re.fullmatch(r"slave\d+", name) and f",port={replica.port}," in value:
            hosts.append(value.removeprefix("ip=").partition(",")[0])
    claimed = 0
    for other in poll.replicas(master_id):
        is_linked = poll.info_of(other.id).get("master_link_status") == "up"
        if other.id != replica.id and other.port == replica.port:
            claimed += is_linked or other.ip in hosts or other.host in hosts
    return replica.ip in hosts or len(hosts) > claimed


def is_syncing(poll: PollResult, node: NodeReplies) -> bool:
    """Return whether a replica is connecting to its master, awaits a full sync or receives one.

    A master can delay a diskless sync for any time, during which only the master reports it.
    """
    master, link = node.own_entry.master, is_link_down(node)
    if master and node.info.get("master_sync_in_progress") == "1":
        return True
    is_awaited = link is None or (link and _is_listed_by_master(poll, master, node.own_entry))
    return master in poll.answers and is_awaited


def is_loading_sync(poll: PollResult, replica: NodeEntry) -> bool:
    """Return whether a replica is loading its master's snapshot, which is the last step of a full
    sync. A replica that loads its own files after a restart hasn't connected to its master yet.
    """
    return poll.is_loading(replica.id) and _is_listed_by_master(poll, replica.master, replica)


def _stalled_replica_ids(
    poll: PollResult, master_id: str, replicas: Iterable[NodeEntry]
) -> tuple[list[str], IsUnsettled]:
    """Return the running replicas that receive no data from their master. The second return value
    is true if the diagnosis is still uncertain.
    """
    stalled: list[str] = []
    uncertain = False
    for replica in replicas:
        answer = poll.answers.get(replica.id)
        if answer is None:
            broken = poll.info_of(master_id).get("connected_slaves") == "0"
            uncertain |= broken
        else:
            link = is_link_down(answer)
            if link is not False and _is_listed_by_master(poll, master_id, replica):
                link = False  # Its master is preparing the sync.
            broken, uncertain = link is not False, uncertain or link is None
        if broken:
            stalled.append(replica.id)
    return stalled, uncertain


def _check_promoted_masters(poll: PollResult) -> Iterator[CandidateFinding]:
    """Report newly promoted masters that have no replica. This check covers failovers in which the
    previous master is unknown.
    """
    dead_masters = [
        line.id for line in poll.lines.values()
        if poll.is_dead(line.id) and not line.master and not line.slots and line.id not in poll.successors
    ]  # fmt: skip
    promoted = [
        master.id for master in poll.masters
        if master.id in poll.answers and master.id not in poll.successors.values()
        and not poll.replicas(master.id)
        and int_or_zero(poll.answers[master.id].info.get("second_repl_offset", "")) > 0
    ]  # fmt: skip
    if not dead_masters or not promoted:
        return
    outcome = f"{singular_or_plural(dead_masters, 'its replica', 'their replicas')} took over"
    yield _no_replica_left_finding(poll, promoted, dead_masters, outcome, "all-promoted")


def _no_replica_left_finding(
    poll: PollResult,
    master_ids: list[str],
    dead_ids: Collection[str],
    outcome_text: str,
    subcode: str,
) -> CandidateFinding:
    impact = f"{format_slots_with_verb(poll.slots_of(master_ids), 'has', 'have')} one copy left"
    causes = (*describe_down_nodes(poll, dead_ids), outcome_text)
    nodes = (*poll.names_of(master_ids), *poll.names_of(dead_ids))
    finding = Finding(
        "copies-missing", impact, ", ".join(causes), nodes, short_cause=causes[0], subcode=subcode
    )
    return CandidateFinding(with_advice(finding, rejoin_steps(poll, dead_ids)))


def _was_promoted(poll: PollResult, master_id: str, dead_masters: list[str]) -> bool:
    """Return whether there is evidence that a master replaced one of `dead_masters`.
    The result of `map_dead_masters_to_successors` isn't enough, because it can be a guess.
    """
    promotion_offset = int_or_zero(poll.info_of(master_id).get("second_repl_offset", ""))
    return poll.former_masters.get(master_id) in dead_masters or promotion_offset > 0


def _masters_with_guessed_successor(poll: PollResult) -> set[str]:
    """Return the dead masters whose replacement is not known for certain. For these masters,
    `map_dead_masters_to_successors` guessed the replacement from the order of events.
    """
    masters = {old for old, new in poll.successors.items() if poll.former_masters.get(new) != old}
    return masters if len(masters) > 1 else set()


def _check_new_masters_lack_replicas(
    poll: PollResult, successors: list[str], dead_masters: set[str]
) -> Iterator[CandidateFinding]:
    """Report the promoted masters that have no replica, combined into one finding. `dead_masters`
    contains the dead masters that they replaced.
    """
    if not successors:
        return
    names = poll.names_of(successors)
    outcome = f"{with_verb(names, 'has', 'have')} no other replica"
    subcode = "several-without-replica"
    if len(successors) == len(dead_masters) and all(_was_promoted(poll, m, []) for m in successors):
        outcome, subcode = f"{joined(names)} took over", "several-promoted"
    yield _no_replica_left_finding(poll, successors, dead_masters, outcome, subcode)


def check_replicas(
    poll: PollResult, resyncing_masters: Collection[str]
) -> Iterator[CandidateFinding]:
    """Report masters that have lost working replicas. A master that never had a working replica
    isn't reported.

    `resyncing_masters` contains the IDs of the masters that are already reported because of a full sync loop.
    """
    yield from _check_promoted_masters(poll)
    guessed, alone = _masters_with_guessed_successor(poll), list[str]()
    for master in poll.masters:
        if (
            poll.is_dead(master.id)
            or master.id in poll.outages
            or not poll.slots.owned_by(master.id)
        ):
            continue
        replicas = poll.replicas(master.id)
        syncing = {r.id for r in replicas if is_loading_sync(poll, r)}
        dead_masters = [old for old, new in poll.successors.items() if new == master.id]
        dead = [r.id for r in replicas if poll.is_dead(r.id)]
        failing = {
            r.id: poll.outages[r.id]
            for r in replicas
            if r.id in poll.outages and r.id not in {*dead, *syncing}
        }
        up = [r for r in replicas if r.id not in {*dead, *failing, *syncing}]
        stalled, uncertain = _stalled_replica_ids(poll, master.id, up)
        left = 1 + len(replicas) - len(dead) - len(failing) - len(stalled)
        had = 1 + len(replicas) + len(dead_masters)
        is_explained = master.id in resyncing_masters and not (dead or dead_masters)
        if is_explained or left == had or not (stalled or left == 1):
            continue
        if not (guessed.isdisjoint(dead_masters) or stalled or dead or failing):
            alone.append(master.id)
            continue
        subject = format_slots_with_verb(poll.slots.owned_by(master.id), "has", "have")
        name = poll.name_of(master.id)
        impact = f"{subject} one copy left" if left == 1 else f"{subject} {left} of {had} copies"
        causes: list[str] = []
        subcodes: list[str] = []
        short = ""
        if stalled:
            short = f"{with_verb(poll.names_of(stalled), 'is', 'are')} not replicating"
            causes.append(f"{short} from {name}")
            subcodes.append("replica-link-down")
        if dead_masters:
            causes += describe_down_nodes(poll, dead_masters)
            is_promoted = _was_promoted(poll, master.id, dead_masters)
            if is_promoted:
                causes.append(f"{name} took over its slots")
            elif not replicas:
                causes.append(f"{name} has no other replica")
            subcodes.append("promoted" if is_promoted else "peer-dead")
        if dead:
            causes += describe_down_nodes(poll, dead)
            subcodes.append("replica-dead")
        for id_, outage in failing.items():
            causes.append(f"{poll.name_of(id_)} {OUTAGE_TEXT[outage][0]}")
            subcodes.append(f"replica-{outage}")
        if left == 1 and not stalled and not dead_masters:
            causes.append(f"{name} has no other replica")
        nodes = (name, *poll.names_of([*stalled, *dead, *failing, *dead_masters]))
        steps = rejoin_steps(poll, [*dead_masters, *dead, *failing], stalled)
        finding = Finding(
            "copies-missing", impact, ", ".join(causes), nodes,
            short_cause=short or causes[0], subcode=subcodes[0],
        )  # fmt: skip
        yield CandidateFinding(with_advice(finding, steps), LASTS_US if uncertain else 0)
    yield from _check_new_masters_lack_replicas(poll, alone, guessed)


DIAGNOSES: Final = (
    *(
        Diagnosis("copies-missing", (f"replica-{outage}",), "at-risk", f"A replica {text}.")
        for outage, (text, _) in OUTAGE_TEXT.items()
    ),
    Diagnosis(
        "copies-missing",
        ("promoted", "several-promoted", "all-promoted"),
        "at-risk",
        "Replicas have replaced dead masters, and have no replicas of their own.",
    ),
    Diagnosis(
        "copies-missing",
        ("peer-dead", "replica-dead", "several-without-replica"),
        "at-risk",
        "Masters have no replica left, because the other nodes of their shards are dead.",
    ),
    Diagnosis(
        "copies-missing",
        ("replica-link-down",),
        "at-risk",
        "A replica has lost the connection to its master.",
    ),
    Diagnosis(
        "copies-missing",
        ("replica-client-pause",),
        "at-risk",
        "A replica doesn't apply its master's writes, because its clients are paused.",
    ),
    Diagnosis(
        "copies-missing",
        ("disk-error",),
        "at-risk",
        "A node can't write its snapshot or its append-only file.",
    ),
)
