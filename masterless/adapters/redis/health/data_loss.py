"""Detects keys that the masters of a Redis cluster have lost or are about to lose.

Redis keeps no record of a loss. The evidence is a key count that is lower than that of the previous
process or master, the amount of data that replicas received, and slots that are empty while others
are full.

`sync_full` and `sync_partial_err` are no evidence, because they also rise after a lossless
failover.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from math import exp, log
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.config import TimeUs
from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.findings import CandidateFinding
from cluster.util.grammar import counted, joined, with_verb
from cluster.util.quantities import format_bytes
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.redis.elections import is_link_up
from masterless.adapters.redis.replies import (
    InfoFields,
    int_or_zero,
    keyspace_lines,
    merge_slot_ranges,
    parse_call_count,
)
from masterless.adapters.redis.slots import FEW_KEYS, PollResult, format_slots_with_verb, slots_text

LOSS_REPORTED_US: Final = 3_600_000_000
"""How long a loss of keys is reported, unless the keys return."""
YOUNG_S: Final = 3_600
"""Only a process that is younger than this is reported as having restarted without its keys."""
KEYS_PER_HASH_TAG: Final = 100
"""Number of keys that are assumed to share a hash tag."""
SIGNIFICANCE_LEVEL: Final = 0.001
"""An uneven distribution that is less likely than this is not attributed to chance."""
COPIED_BYTES: Final = 4_096
"""A replica that has received more bytes than this has synced with a master that had data."""
PING_BYTES: Final = 14
"""Size of one ping from a master to its replicas."""
UNSENT_BYTES: Final = 4 * PING_BYTES
"""A promoted replica lacks writes if it is at least this far behind its former master."""
LATER_S: Final = 3
"""Processes that started within this many seconds count as having started together."""
ReplicaIdAndKeyCount = tuple[str, int]


class KeyCount(NamedTuple):
    """The key count of a process at its last poll."""

    run_id: str
    count: int
    persistent: int
    """Number of keys without an expiry time."""
    started_at: int
    """The start time of the process."""
    expire_at: int = 0
    """The mean expiry time of the other keys, or 0 if it is unknown."""


class KeyLoss(NamedTuple):
    before: int
    persistent: int
    remaining: int
    """Number of keys with which the new process started."""
    at: int
    former_master: str = ""
    """The former master that had the keys, or an empty string if this node restarted without its
    own keys.
    """
    last_holder: str = ""
    """The replica that still had the keys after the loss, or an empty string."""


class MissingKeys(NamedTuple):
    """A master that restarted or was promoted without some of its keys."""

    id: str
    keys: int
    """Number of missing keys."""
    replica: str
    """The replica that still has the keys, or an empty string."""
    finding: Finding
    """The finding to report if this is the only such master."""
    event: str = "restarted"
    min_duration_us: int = 0
    """How long the condition must last before it is reported."""


class EmptyMasters(NamedTuple):
    """The masters that started without data, by the strength of the evidence for a loss."""

    recoverable: list[MissingKeys]
    """The masters whose replicas still have the keys."""
    lost: list[CandidateFinding]
    uncertain: list[CandidateFinding]
    """The notices about masters that might have had no keys to lose."""


def parse_key_count(info: InfoFields, now: TimeUs) -> KeyCount | None:
    """Return the key count from `INFO`, or None if it isn't reported or the node is still loading."""
    if "run_id" not in info or info.get("loading", "0") != "0":
        return None
    count = lasting = 0
    lifetimes_ms: list[int] = []
    for stats in keyspace_lines(info):
        parts = (part.partition("=") for part in stats.split(","))
        fields = {field: value for field, _, value in parts}
        keys, expiring = int_or_zero(fields.get("keys", "")), int_or_zero(fields.get("expires", ""))
        count, lasting = count + keys, lasting + max(0, keys - expiring)
        lifetimes_ms += [int_or_zero(fields.get("avg_ttl", ""))] if expiring else []
    began = now - int_or_zero(info.get("uptime_in_seconds", "")) * 1_000_000
    lifetime_ms = min(lifetimes_ms, default=0)
    return KeyCount(
        info["run_id"], count, lasting, began, now + lifetime_ms * 1_000 if lifetime_ms else 0
    )


def adjust_count_for_expiry(before: KeyCount, info: InfoFields, now: TimeUs) -> KeyCount:
    """Return the key counts from before a restart, adjusted for keys that cannot have expired.

    If expiry can't explain why keys are missing, keys with an expiry time are also counted in
    `persistent`. `info` contains the `INFO` fields of the restarted process.
    """
    loaded = (info.get(f"rdb_last_load_keys_{kind}") for kind in ("loaded", "expired"))
    read_nothing = all(value == "0" for value in loaded) and info.get("aof_enabled") != "1"
    if read_nothing and before.count >= FEW_KEYS and now < before.expire_at:
        return before._replace(persistent=before.count)
    return before


class Promotion(NamedTuple):
    """The position in its master's replication stream at which a replica was promoted."""

    is_unknown: bool
    offset: int
    has_synced: bool
    """Whether the replica has received anything since its process started."""

    def missing_bytes(self, master_offset: int) -> int:
        """Return how far the replica was behind the offset `master_offset`, if that must include writes.

        An idle master also sends pings. A replica that restarted from a snapshot can lack any number
        of those.
        """
        gap = master_offset - self.offset
        might_be_pings = gap % PING_BYTES == 0 and (gap < COPIED_BYTES or not self.has_synced)
        return 0 if self.is_unknown or might_be_pings or gap < UNSENT_BYTES else gap


def parse_promotion(info: InfoFields) -> Promotion:
    """Read a promotion from `INFO`. An append-only file restores the keys but not the offset, so an
    offset of 0 proves nothing about a process that has never synced.
    """
    offset = int_or_zero(info.get("second_repl_offset", "")) - 1
    has_synced = info.get("total_net_repl_input_bytes") != "0"
    return Promotion(offset < (0 if has_synced else 1), offset, has_synced)


def check_unreplicated_writes(
    poll: PollResult, already_reported: Iterable[str], last_offsets: Mapping[str, int]
) -> Iterator[CandidateFinding]:
    """Report writes that dead masters had not replicated. These writes now exist only in the dead
    masters' files.

    If the failovers weren't observed, old and new masters are paired in the order of their
    replication offsets. That gives the smallest possible loss, so the finding never overstates it.
    A dead master's offset is the last one that its peers saw, or that a poll read (`last_offsets`).
    """
    successors = {old: new for old, new in poll.successors.items() if old not in already_reported}
    observed = [old for old, new in successors.items() if poll.former_masters.get(new) == old]
    guessed = [old for old in successors if old not in observed]
    missing = {
        old: _least_missing_bytes(poll, {old: successors[old]}, last_offsets) for old in observed
    }
    for masters in poll.separate_shards(old for old in observed if missing[old]):
        pairs = {old: successors[old] for old in masters}
        size = sum(missing[old] for old in masters)
        yield _unreplicated_writes_finding(poll, pairs, size, is_attributed=True)
    pairs = {old: successors[old] for old in guessed}
    if size := _least_missing_bytes(poll, pairs, {}):
        yield _unreplicated_writes_finding(poll, pairs, size, is_attributed=len(pairs) == 1)


def _least_missing_bytes(
    poll: PollResult, successors: Mapping[str, str], last_offsets: Mapping[str, int]
) -> int:
    """Return the bytes that the new masters lack in total, however they pair with the old ones."""
    if not poll.answers.keys() >= {*successors.values()}:
        return 0
    sent: list[int] = []
    for old in successors:
        reported = (a.offsets[old].offset for a in poll.answers.values() if old in a.offsets)
        sent.append(max([last_offsets.get(old, 0), *reported]))
    promotions = sorted(parse_promotion(poll.info_of(id_)) for id_ in successors.values())
    return sum(map(Promotion.missing_bytes, promotions, sorted(sent)))


def _unreplicated_writes_finding(
    poll: PollResult, successors: Mapping[str, str], missing_bytes: int, *, is_attributed: bool
) -> CandidateFinding:
    """Report lost writes. Unless `is_attributed`, some of the failovers might have lost nothing."""
    new, old = poll.names_of(successors.values()), poll.names_of(successors)
    size = format_bytes(missing_bytes)
    if is_attributed:
        cause = f"{joined(new)} took over while {size} behind {joined(old)}"
    else:
        cause = f"at least one of {joined(new)} took over while behind its master ({size} in total)"
    finding = Finding(
        "data-lost", "Writes are lost", cause, (*new, *old), subcode="unreplicated-writes"
    )
    return CandidateFinding(with_file_copy_advice(finding, old))


def with_file_copy_advice(finding: Finding, former_masters: Sequence[NodeId]) -> Finding:
    """Add the advice to save the files of dead masters, which have the only copy of some writes."""
    names, one = joined(former_masters), len(former_masters) == 1
    deleted = "its data when it starts" if one else "their data when they start"
    return replace(
        finding,
        must_start=tuple(former_masters),
        next_step=f"copy {names}'s files before you start {'it' if one else 'them'}",
        outlook=f"{names} will delete {deleted}, so copy {'its' if one else 'their'} files first",
    )


def check_recoverable_keys(
    poll: PollResult, losses: list[MissingKeys]
) -> Iterator[CandidateFinding]:
    """Report empty masters whose replicas still have the keys. This is urgent, because they sync
    within seconds.
    """
    if len(losses) < 2:
        yield from (CandidateFinding(item.finding, item.min_duration_us) for item in losses)
        return
    keys = counted(sum(item.keys for item in losses), "key")
    masters = poll.names_of(item.id for item in losses)
    replicas = poll.names_of(item.replica for item in losses)
    where = joined(replicas) if len(replicas) < 6 else "one replica of each master"
    first_step = f"TAKEOVER on {where}"
    steps = (
        f"{first_step}; CLUSTER FAILOVER TAKEOVER there preserves the keys; {joined(masters)} "
        f"{_verb_for_loss_cause(losses)} without their data"
    )
    since = min(item.finding.since for item in losses)
    impact = f"{keys} are about to be lost"
    outlook = "The replicas will drop these keys within seconds"
    min_duration_us = min(item.min_duration_us for item in losses)
    finding = Finding(
        "data-lost", impact, "", tuple(masters), since, outlook=outlook, next_step=steps,
        first_step=first_step, short_step=f"TAKEOVER on {joined(replicas, 1)}", subcode="replicas-have-keys",
    )  # fmt: skip
    yield CandidateFinding(finding, min_duration_us)


def _verb_for_loss_cause(losses: list[MissingKeys]) -> str:
    verbs = {item.event for item in losses}
    return verbs.pop() if len(verbs) == 1 else "began"


def check_lost_keys(
    poll: PollResult, losses: list[MissingKeys], remaining_keys: int
) -> Iterator[CandidateFinding]:
    """Report masters that lost keys in a restart, based on their key counts before and after.
    `remaining_keys` is the number of keys that remained.
    """
    if len(losses) < 2:
        yield from (CandidateFinding(item.finding, item.min_duration_us) for item in losses)
        return
    gone = sum(item.keys for item in losses)
    masters = poll.names_of(item.id for item in losses)
    impact = f"{counted(gone, 'key')} are lost"
    short = f"{joined(masters)} {_verb_for_loss_cause(losses)} with {remaining_keys:,} keys"
    cause = f"{short}, down from {gone + remaining_keys:,}"
    since = min(item.finding.since for item in losses)
    min_duration_us = min(item.min_duration_us for item in losses)
    finding = Finding(
        "data-lost", impact, cause, tuple(masters), since, short_cause=short, subcode="keys-lost",
        next_step=rdb_backup_advice(poll, [item.id for item in losses]),
    )  # fmt: skip
    yield CandidateFinding(finding, min_duration_us)


def find_empty_master_losses(
    poll: PollResult,
    keys: Mapping[str, KeyCount],
    already_reported: Iterable[str],
    observed_restarts: Collection[str],
) -> EmptyMasters:
    """Find masters that started without data and have far fewer keys than their peers.

    This detects a loss that happened before polling began. If no other master has keys to compare
    with, the bytes that replicas received earlier are the evidence. The keys of the masters in
    `observed_restarts` were counted before they restarted, so weak evidence doesn't apply to them.
    """
    first = min((keys[id_].started_at for id_ in poll.answers if id_ in keys), default=0)
    counts = {
        id_: (keys[id_].count, sum(last - first + 1 for first, last in answer.own_entry.slots))
        for id_, answer in poll.answers.items()
        if id_ in keys and answer.own_entry.slots
    }
    later = {id_ for id_ in counts if keys[id_].started_at > first + LATER_S * 1_000_000}
    flushed = {id_ for id_ in counts if _FLUSHED & poll.answers[id_].info.keys()}
    empty = {
        id_ for id_, (count, _) in counts.items()
        if id_ not in flushed and not _never_restarted(poll.answers[id_].info)
        and _node_started_recently(keys[id_], poll.at)
        and (not count or id_ in later or "rdb_last_load_keys_loaded" in poll.answers[id_].info)
        and _started_empty(poll.answers[id_].info, count)
    }  # fmt: skip
    full = counts.keys() - empty - flushed
    uneven = _do_empty_masters_imply_loss(poll, counts, empty)
    savable: list[MissingKeys] = []
    compared: dict[str, float] = {}
    copied: dict[str, int] = {}
    uncertain: list[str] = []
    for id_ in sorted(empty.difference(already_reported), key=lambda m: (keys[m].started_at, m)):
        count, slots = counts[id_]
        before = keys[id_].started_at - LATER_S * 1_000_000
        refilled = {item for item in empty - compared.keys() if keys[item].started_at < before}
        peers = [counts[item] for item in full | refilled]
        others = [peer_keys / peer_slots for peer_keys, peer_slots in peers]
        # If masters started together and there are few keys, one master can have all of them by
        # chance.
        enough = 1 if id_ in later or uneven else 2
        least = min(others) * slots if len(others) >= enough else 0.0
        replica, replica_keys = fullest_replica(poll, keys, id_)
        has_lost_stream = id_ not in observed_restarts and _has_lost_replication_stream(
            poll.info_of(id_), started_later=id_ in later
        )
        # One hash tag on each peer can explain a smaller difference, unless there is more evidence.
        has_many_keys = max(least, replica_keys) >= KEYS_PER_HASH_TAG
        awaits_sync = has_lost_stream and not is_link_up(poll.info_of(replica))
        is_unlikely = has_lost_stream and (
            _chance_of_so_few_keys(count, slots, peers) < SIGNIFICANCE_LEVEL
        )
        if replica_keys > 2 * count and (has_many_keys or awaits_sync):
            savable.append(_keys_only_on_replica(poll, id_, keys[id_], replica, replica_keys))
        elif 2 * count < least and (has_many_keys or is_unlikely):
            compared[id_] = least
        elif (
            not has_many_keys
            and id_ in later
            and (sent := _bytes_replicated_before_restart(poll, id_))
        ):
            copied[id_] = sent
        elif has_lost_stream:
            uncertain.append(id_)
    lost: list[CandidateFinding] = []
    for ids in poll.separate_shards(compared):
        about = float(f"{max(compared[id_] for id_ in ids):.1g}")
        cause = f"other masters have about {about:,.0f}{' each' if len(ids) > 1 else ''}"
        lost.append(_empty_restart_finding(poll, ids, keys, "fewer-keys-than-peers", cause))
    for ids in poll.separate_shards(copied):
        size = format_bytes(sum(copied[id_] for id_ in ids))
        cause = f"replicas had received {size} before the restart"
        lost.append(_empty_restart_finding(poll, ids, keys, "replicas-had-copied", cause))
    notices = [_uncertain_loss_finding(poll, ids, keys) for ids in poll.separate_shards(uncertain)]
    return EmptyMasters(savable, lost, notices)


def _has_lost_replication_stream(info: InfoFields, *, started_later: bool) -> bool:
    """Return whether a master restarted on its own, without the stream that it had been sending.

    A promoted replica and a master that loaded a snapshot continue an earlier stream. Before Redis 7,
    a master of a new cluster looks the same as a restarted one.
    """
    if info.get("second_repl_offset") != "-1" or "rdb_last_load_keys_loaded" not in info:
        return False
    if "cmdstat_cluster|meet" in info:  # The node has joined since it started.
        return False
    has_refused_partial_sync = int_or_zero(info.get("sync_partial_err", "")) > 0
    return started_later or has_refused_partial_sync


def _chance_of_so_few_keys(count: int, slots: int, peers: Sequence[tuple[int, int]]) -> float:
    """Return the probability that uniformly hashed keys leave at most `count` keys in `slots` slots.

    `peers` has the key count and the slot count of each other master. The result is the Chernoff bound
    of the binomial distribution, which is exact for a count of 0.
    """
    peer_keys = sum(keys for keys, _ in peers)
    total = count + peer_keys
    expected = total * slots / (slots + sum(peer_slots for _, peer_slots in peers))
    if count >= expected:
        return 1.0
    exponent = peer_keys * log((total - expected) / peer_keys)
    if count:
        exponent += count * log(expected / count)
    return exp(exponent)


def _uncertain_loss_finding(
    poll: PollResult, ids: list[str], keys: Mapping[str, KeyCount]
) -> CandidateFinding:
    names = tuple(poll.names_of(ids))
    finding = Finding(
        "began-empty",
        f"{joined(names)} recently restarted without data",
        f"any earlier keys of {slots_text(poll.slots_of(ids))} are lost, and it is unknown whether "
        "there were any",
        names,
        min(keys[id_].started_at for id_ in ids),
        alarm=False,
        short_cause="keys might be lost",
        subcode="one-master",
    )
    return CandidateFinding(finding)


def _keys_only_on_replica(
    poll: PollResult, node_id: str, master_keys: KeyCount, replica_id: str, replica_key_count: int
) -> MissingKeys:
    """Describe a master that restarted without the keys that its replica still has."""
    name, slots = poll.name_of(node_id), poll.slots.owned_by(node_id)
    count_text = counted(master_keys.count, "key") if master_keys.count else "no keys"
    impact = f"{format_slots_with_verb(slots, 'holds', 'hold')} {count_text}"
    if len(merge_slot_ranges(slots)) > 1:
        impact = f"The slots of {name} hold {count_text}"
    finding = takeover_finding(
        poll, impact, node_id, replica_id, replica_key_count, master_keys.started_at
    )
    finding = replace(
        finding,
        next_step=f"{finding.next_step}; {name} restarted without its data",
        first_step=finding.next_step,
        subcode="empty-master-replica-has-keys",
        ongoing=True,
    )
    return MissingKeys(node_id, replica_key_count, replica_id, finding)


def _empty_restart_finding(
    poll: PollResult,
    ids: list[str],
    keys: Mapping[str, KeyCount],
    subcode: str,
    evidence_text: str,
) -> CandidateFinding:
    """Build a data loss finding for masters that restarted without their keys. No other node has a
    copy of those keys.
    """
    count = sum(keys[id_].count for id_ in ids)
    slots = poll.slots_of(ids)
    count_text = counted(count, "key") if count else "no keys"
    impact = f"{format_slots_with_verb(slots, 'holds', 'hold')} {count_text}"
    names = tuple(poll.names_of(ids))
    since = min(keys[id_].started_at for id_ in ids)
    short = f"{joined(names)} restarted without data"
    if any("cmdstat_cluster|failover" in poll.info_of(id_) for id_ in ids):
        short = f"{with_verb(names, 'was', 'were')} promoted without data"
        since = 0  # Redis doesn't report the time of a failover.
    cause = f"{short}, {evidence_text}"
    # This advice is more useful than the comparison with other masters.
    if step := rdb_backup_advice(poll, ids):
        cause, subcode = short, "snapshot-not-loaded"
    finding = Finding(
        "data-lost", impact, cause, names, since, next_step=step, short_cause=short, subcode=subcode,
        ongoing=True,
    )  # fmt: skip
    return CandidateFinding(finding)


def _do_empty_masters_imply_loss(
    poll: PollResult, key_and_slot_counts: Mapping[str, tuple[int, int]], empty_ids: Iterable[str]
) -> bool:
    """Return whether the empty masters must have lost their keys, because chance can't explain that
    they have none.

    Keys are spread evenly over the slots, except that keys with one hash tag stay together. The
    result is False for a cluster that was created since its nodes started, because that cluster is
    still being filled.
    """
    if any(
        CONFIGURED.fullmatch(name) for id_ in key_and_slot_counts for name in poll.answers[id_].info
    ):
        return False
    kept = 0
    for id_ in key_and_slot_counts.keys() - {*empty_ids}:
        info = poll.answers[id_].info
        from_disk = int_or_zero(info.get("rdb_last_load_keys_loaded", ""))
        kept += (
            key_and_slot_counts[id_][0]
            if info.get("aof_enabled") == "1"
            else min(from_disk, key_and_slot_counts[id_][0])
        )
    empty_slots = sum(key_and_slot_counts[id_][1] for id_ in empty_ids)
    slots = sum(item for _, item in key_and_slot_counts.values())
    return (1 - empty_slots / max(slots, 1)) ** (kept / KEYS_PER_HASH_TAG) < SIGNIFICANCE_LEVEL


CONFIGURED: Final = re.compile(
    r"cmdstat_cluster\|(addslots|setslot|replicate|failover|meet|reset).*"
)
"""The commands that create a cluster. A master that has slots without them has loaded its slots
from disk.
"""


def check_all_masters_empty(
    poll: PollResult, keys: Mapping[str, KeyCount], first_poll_at: TimeUs
) -> Iterator[CandidateFinding]:
    """Report that all masters restarted without data before polling began.

    The finding is informational, because the masters might never have had any data. It is still
    reported after clients write new keys.
    """
    for master in poll.masters:
        info = poll.info_of(master.id)
        master_keys = keys.get(master.id)
        has_counters = "cmdstat_cluster|nodes" in info  # This field exists since Redis 7.
        if not has_counters or master_keys is None or not _started_empty(info, master_keys.count):
            return
        if not _node_started_recently(master_keys, poll.at) or any(map(CONFIGURED.fullmatch, info)):
            return
    ids = [master.id for master in poll.masters]
    since = min((keys[id_].started_at for id_ in ids), default=first_poll_at)
    if since < first_poll_at:
        impact = "No master has any keys"
        cause = "all masters restarted without data"
        if has_keys := any(keys[id_].count for id_ in ids):
            impact, cause = "All masters restarted without data", "every key was written since then"
        names = tuple(poll.names_of(ids))
        finding = Finding("began-empty", impact, cause, names, since, alarm=False)
        yield CandidateFinding(replace(finding, subcode="all-masters", ongoing=not has_keys))


def _bytes_replicated_before_restart(poll: PollResult, master_id: str) -> int:
    """Return how many bytes a master replicated before its last restart, as evidence that it had
    data. The result is valid only if the master has sent fewer bytes since the restart.

    The calculation uses replication counters that were added in Redis 7. They don't show whether
    the keys were deleted before the restart.
    """
    info = poll.answers[master_id].info
    since = int_or_zero(info.get("total_net_repl_output_bytes", ""))
    since //= max(1, int_or_zero(info.get("connected_slaves", "")))
    largest = 0
    for replica in poll.replicas(master_id):
        replica_info = poll.info_of(replica.id)
        pings = parse_call_count(replica_info.get("cmdstat_ping", ""))
        sent = int_or_zero(replica_info.get("total_net_repl_input_bytes", "")) - PING_BYTES * pings
        largest = max(largest, sent - since)
    return largest if largest >= max(COPIED_BYTES, since) else 0


def find_stale_restart_losses(
    poll: PollResult, keys: Mapping[str, KeyCount], already_reported: Iterable[str]
) -> Iterator[MissingKeys]:
    """Find masters that restarted from an old file, while their replicas still have newer data in
    memory.
    """
    for id_, answer in poll.answers.items():
        has_keys = id_ in keys and keys[id_].count
        if id_ in already_reported or not answer.own_entry.slots or not has_keys:
            continue
        waiting = {
            r.id: keys[r.id].persistent
            for r in poll.replicas(id_)
            if r.id in keys and poll.info_of(r.id).get("master_link_status") == "down"
        }
        largest = max(waiting.values(), default=0)
        lacking = largest - keys[id_].persistent
        is_stale = lacking >= FEW_KEYS and 10 * lacking >= largest
        own = keys[id_]
        if (
            is_stale
            and _node_started_recently(own, poll.at)
            and not _started_empty(answer.info, own.count)
        ):
            replica = max(waiting, key=lambda item: (waiting[item], item))
            impact = f"{poll.name_of(id_)} restarted without {counted(lacking, 'key')}"
            finding = takeover_finding(
                poll, impact, id_, replica, keys[replica].count, own.started_at
            )
            yield MissingKeys(id_, lacking, replica, finding)


def fullest_replica(
    poll: PollResult, keys: Mapping[str, KeyCount], master_id: str
) -> ReplicaIdAndKeyCount:
    """Return the ID of a master's replica with the most keys, and its key count."""
    replicas = (r.id for r in poll.replicas(master_id) if r.id in poll.answers and r.id in keys)
    count, replica = max(((keys[id_].count, id_) for id_ in replicas), default=(0, ""))
    return replica, count


def takeover_advice(poll: PollResult, replica_id: str, replica_key_count: int) -> str:
    """Return advice to promote a replica, so that it keeps its keys instead of syncing with its
    empty master.
    """
    return f"{_takeover_command(poll, replica_id)}, which still has {replica_key_count:,}"


def _takeover_command(poll: PollResult, replica_id: str) -> str:
    return f"CLUSTER FAILOVER TAKEOVER on {poll.name_of(replica_id)}"


def takeover_finding(
    poll: PollResult,
    impact: str,
    master_id: str,
    replica_id: str,
    replica_key_count: int,
    since: TimeUs,
) -> Finding:
    """Build an urgent finding for a master that lost keys which its replica still has. The replica
    will drop those `replica_key_count` keys when it syncs.

    The finding omits the cause, so that the advice fits even on the narrowest line.
    """
    return Finding(
        "data-lost", impact, "", (poll.name_of(master_id),), since,
        outlook=f"{poll.name_of(replica_id)} will drop these keys within seconds",
        next_step=takeover_advice(poll, replica_id, replica_key_count), short_step=_takeover_command(poll, replica_id),
        subcode="replica-has-keys",
    )  # fmt: skip


_FLUSHED: Final = {"cmdstat_flushall", "cmdstat_flushdb"}
"""The counters of the commands that empty a master deliberately. They start at zero in each
process.
"""


def _node_started_recently(keys: KeyCount, now: int) -> bool:
    return now - keys.started_at < YOUNG_S * 1_000_000


def _never_restarted(info: InfoFields) -> bool:
    """Return whether a master has been running ever since its slots were assigned. If so, it can't
    have lost keys in a restart.
    """
    commands = {name.removeprefix("cmdstat_cluster|") for name in info if "cluster|" in name}
    return not commands.isdisjoint({"addslots", "addslotsrange"}) or {"meet", "setslot"} <= commands


def _started_without_aof(info: InfoFields) -> bool:
    """Return whether a Redis server started without an append-only file and hasn't rewritten that
    file since.

    A size of zero indicates a missing file, because even an empty one has a few bytes, except with
    `aof-use-rdb-preamble no`.
    """
    return info.get("aof_enabled") == "1" and info.get("aof_base_size") == "0"


def rdb_backup_advice(poll: PollResult, ids: Collection[str]) -> str:
    """Return advice to back up `dump.rdb` if that file might contain the missing keys. Otherwise,
    return an empty string.

    With `appendonly yes`, Redis doesn't load the file, and the next save replaces it. A server
    doesn't report whether the file exists, so that is inferred from peers that save snapshots or
    have no append-only file.
    """
    unread = {
        id_ for id_ in ids
        if _started_without_aof(poll.info_of(id_)) and poll.info_of(id_).get("rdb_saves") == "0"
    }  # fmt: skip
    others = [answer.info for id_, answer in poll.answers.items() if id_ not in unread]
    if not unread or not any(
        info.get("aof_enabled") == "0" or int_or_zero(info.get("rdb_saves", "")) for info in others
    ):
        return ""
    if len(ids) == 1:
        return "copy its dump.rdb before it saves"
    return "copy their dump.rdb files before they save"


def _started_empty(info: InfoFields, key_count: int) -> bool:
    """Return whether a Redis server might have started with no data. This is possible if the writes
    since its start can account for all of its keys.
    """
    loaded = info.get("rdb_last_load_keys_loaded")  # This field exists since Redis 7.
    if int_or_zero(loaded or ""):
        return False
    # Redis doesn't report how many keys it loaded from the append-only file.
    if info.get("aof_enabled") == "1":
        written = int_or_zero(info.get("total_net_input_bytes", ""))
        size = int_or_zero(info.get("aof_current_size", ""))
        if not key_count:
            return size < written + COPIED_BYTES
        # Commands can be twice as long in the file, because relative expiry times become absolute.
        if not _started_without_aof(info) or size >= 2 * written + COPIED_BYTES:
            return False
    changes = int_or_zero(info.get("rdb_changes_since_last_save", ""))
    return not key_count or loaded == "0" or (loaded is None and key_count <= changes)


DIAGNOSES: Final = (
    Diagnosis(
        "data-lost",
        ("replica-has-keys", "replicas-have-keys", "empty-master-replica-has-keys"),
        "affected",
        "A master restarted without keys that its replica still has. The replica drops them "
        "when it synchronizes.",
    ),
    Diagnosis(
        "data-lost",
        ("keys-lost", "lost-in-restart"),
        "affected",
        "A master has fewer keys than before its restart.",
    ),
    Diagnosis(
        "data-lost",
        ("unreplicated-writes",),
        "affected",
        "A replica took over before it had received all of its master's writes.",
    ),
    Diagnosis(
        "data-lost",
        ("fewer-keys-than-peers",),
        "affected",
        "A master restarted without data, and has far fewer keys than the other masters.",
    ),
    Diagnosis(
        "data-lost",
        ("replicas-had-copied",),
        "affected",
        "A master restarted without data, and its replicas had received data before the restart.",
    ),
    Diagnosis(
        "data-lost",
        ("snapshot-not-loaded",),
        "affected",
        "A master restarted without loading its snapshot.",
    ),
    Diagnosis("began-empty", ("all-masters",), "none", "All masters restarted without data."),
    Diagnosis(
        "began-empty",
        ("one-master",),
        "none",
        "A master restarted without data, and the key counts don't show whether it had any before.",
    ),
)
