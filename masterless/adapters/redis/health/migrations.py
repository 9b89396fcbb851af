"""Detects slot migrations. Resharding opens one slot at a time on both nodes, and moves keys
continuously. Between two slots, no reply shows it, so a master whose slots have just changed still
counts as resharding. An atomic migration opens no slot. Valkey shows it in its buffer sizes, and
Redis 8.4 and later count it in `CLUSTER INFO`.

If the target of a migration is permanently gone, every node must forget its ID with `CLUSTER FORGET`
before `redis-cli --cluster fix` can run.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from cluster.config import TimeUs
from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.findings import CandidateFinding
from cluster.util.grammar import joined
from cluster.values.observer.findings import Finding
from masterless.adapters.redis.health.ownership import slots_unknown_to
from masterless.adapters.redis.replies import int_or_zero, parse_call_count
from masterless.adapters.redis.slots import (
    LASTS_US,
    NodeReplies,
    PollResult,
    format_slots_with_verb,
    owner_id_per_slot,
    ranges_of,
    slots_text,
)

PACE_UNKNOWN_US: Final = 60_000_000
"""How long a slot may be migrating if its master doesn't report MIGRATE calls."""
_ATOMIC_FIELDS: Final = (
    "mem_cluster_slot_export", "mem_cluster_slot_import", "cluster_slot_migration_active_tasks",
)  # fmt: skip
_RESHARD_COUNTERS: Final = frozenset(("cmdstat_cluster|setslot", "cmdstat_migrate"))
SourceAndTargetId = tuple[str, str]


def has_resharded(node: NodeReplies) -> bool:
    """Return whether a process has taken part in a resharding, which might still be running."""
    return not _RESHARD_COUNTERS.isdisjoint(node.info)


class MigrationTracker:
    """Reports running and stuck slot migrations."""

    def __init__(self) -> None:
        self._migrate_calls: dict[str, tuple[int, int]] = {}
        """For each master, its number of MIGRATE calls and the time at which that last changed."""
        self._previous: dict[str, NodeReplies] = {}
        self._moved_at: dict[tuple[str, str], int] = {}
        """For each source and target, the time at which a slot last changed its owner, if recent."""

    def _track_slot_moves(self, poll: PollResult) -> None:
        """Record the slots that moved between masters. Each node is compared with its own previous
        view, because different nodes reply at different times.
        """
        self._moved_at = {k: at for k, at in self._moved_at.items() if poll.at - at < LASTS_US}
        for id_, answer in poll.answers.items():
            before, self._previous[id_] = self._previous.get(id_, answer), answer
            if (
                before.own_entry.slots == answer.own_entry.slots
                or before.own_entry.master
                or answer.own_entry.master
            ):
                continue
            owners = (owner_id_per_slot(each.known) for each in (before, answer))
            for source, target in {*zip(*owners, strict=True)}:
                if source and target and source != target and id_ in (source, target):
                    self._moved_at.pop((target, source), None)
                    self._moved_at[source, target] = poll.at

    def check(self, poll: PollResult, first_poll_at: TimeUs) -> Iterator[CandidateFinding]:
        """Record the MIGRATE calls of one poll, and report each migration."""
        for id_, answer in poll.answers.items():
            count = parse_call_count(answer.info.get("cmdstat_migrate", ""))
            if id_ not in self._migrate_calls or self._migrate_calls[id_][0] != count:
                self._migrate_calls[id_] = count, poll.at
        self._track_slot_moves(poll)
        atomic = list(_check_atomic_migrations(poll))
        yield from atomic
        ends: dict[tuple[str, str], dict[int, set[str]]] = {}
        for answer in poll.answers.values():
            for slot, direction, peer in answer.own_entry.open:
                pair = (answer.id, peer) if direction == "to" else (peer, answer.id)
                ends.setdefault(pair, {}).setdefault(slot, set()).add(answer.id)
        reported_ends = [{*each.finding.nodes} for each in atomic]
        reported_ends += [{*poll.names_of(pair)} for pair in ends]
        for source, target in (*sorted(self._moved_at), *_unpropagated_slot_moves(poll)):
            names = poll.name_of(source), poll.name_of(target)
            if not any(each.issuperset(names) for each in reported_ends):
                reported_ends.append({*names})
                impact = f"Slots are migrating from {names[0]} to {names[1]}"
                yield CandidateFinding(
                    Finding("slots-moving", impact, "", names, alarm=False, subcode="between-slots")
                )
        for (source, target), slots in sorted(ends.items()):
            if source in poll.answers and _has_stopped(poll, target):
                finding = _dead_target_finding(poll, source, target, sorted(slots))
                yield CandidateFinding(finding, LASTS_US, min(slots))
                continue
            responding = {id_ for id_ in (source, target) if id_ in poll.answers}
            changed_at = self._moved_at.get((source, target), 0)
            # The two ends of a running resharding rarely reply while the same slot is open.
            half = not changed_at and any(open_at != responding for open_at in slots.values())
            names = poll.name_of(source), poll.name_of(target)
            subject = format_slots_with_verb(ranges_of(sorted(slots)), "is", "are")
            moved_at = max(changed_at, self._migrate_calls.get(source, (0, first_poll_at))[1])
            reported = any(name.startswith("cmdstat_") for name in poll.info_of(source))
            stuck = Finding(
                "move-stuck",
                f"{subject} stuck in migration",
                f"no keys are moving from {names[0]} to {names[1]}",
                names,
                short_cause="no keys are moving",
                subcode="half-open" if half else "idle",
            ).with_steps(_cluster_fix_advice(poll))
            idle = moved_at <= first_poll_at or poll.at - moved_at >= LASTS_US
            is_pace_known = half or reported or _has_stopped(poll, source)
            limit_us = LASTS_US if is_pace_known else PACE_UNKNOWN_US
            if half or idle:
                yield CandidateFinding(stuck, limit_us, min(slots))
            if not half and poll.at - moved_at < limit_us:
                impact = f"{subject} migrating from {names[0]} to {names[1]}"
                finding = Finding(
                    "slots-moving", impact, "", names, alarm=False, subcode="migrating"
                )
                if idle:
                    impact = f"{subject} open for a move from {names[0]} to {names[1]}"
                    short = "no keys seen moving yet"
                    cause = f"{short}; check again in case the migration is stuck"
                    finding = replace(
                        finding, impact=impact, cause=cause, short_cause=short, subcode="open"
                    )
                yield CandidateFinding(finding)


def _has_stopped(poll: PollResult, node_id: str) -> bool:
    """Return whether a member is marked as dead, and doesn't respond either."""
    return node_id in poll.lines and node_id not in poll.answers and poll.is_dead(node_id)


def _dead_target_finding(
    poll: PollResult, source_id: str, target_id: str, slots: list[int]
) -> Finding:
    """Report slots whose source still redirects clients to a dead node, even after its failover."""
    source, target = poll.name_of(source_id), poll.name_of(target_id)
    return Finding(
        "move-stuck",
        f"Migrated and new keys of {slots_text(ranges_of(slots))} cannot be read or written",
        f"{source} redirects them to {target}, which is down",
        (source, target),
        must_start=(target,),
        outlook=f"These keys keep failing until the migration is fixed, which needs {target}",
        short_cause=f"{target} is down",
        short_step=f"copy the files of {target}, and start it",
        subcode="target-down",
    ).with_steps(_cluster_fix_advice(poll))


def _unpropagated_slot_moves(poll: PollResult) -> Iterator[SourceAndTargetId]:
    """Yield the source and the target of slots whose move hasn't reached every table yet.

    The target has the higher epoch. The tables also differ after a failover, but then one of the two
    nodes has no slots.
    """
    for pair in sorted(poll.slots.transfers):
        if all(id_ in poll.answers and poll.answers[id_].own_entry.slots for id_ in pair):
            lines = [line for answer in poll.answers.values() for line in answer.known]
            source, target = sorted(pair, key=lambda n: max(k.epoch for k in lines if k.id == n))
            yield source, target


def _check_atomic_migrations(poll: PollResult) -> Iterator[CandidateFinding]:
    """Report the masters of atomic migrations, with the direction if both ends show it."""
    masters = {
        id_: answer.info for id_, answer in poll.answers.items() if not answer.own_entry.master
    }
    giving, taking, active = (
        poll.names_of(id_ for id_, info in masters.items() if int_or_zero(info.get(field, "")))
        for field in _ATOMIC_FIELDS
    )
    if nodes := tuple(dict.fromkeys((*giving, *taking, *active))):
        where = f"{'between' if len(nodes) > 1 else 'on'} {joined(nodes)}"
        if giving and taking:
            where = f"from {joined(giving)} to {joined(taking)}"
        impact = f"Slots are migrating {where}"
        yield CandidateFinding(
            Finding("slots-moving", impact, "", nodes, alarm=False, subcode="atomic")
        )


def _cluster_fix_advice(poll: PollResult) -> list[str]:
    """Return the advice to run `redis-cli --cluster fix`, or the reason not to run it yet.

    The command reassigns the slots of any master that it can't see, which then deletes its keys. It
    must therefore reach all masters, and start from a node that knows them all. It also refuses
    to run while a former master without slots is dead.
    """
    if absent := poll.names_of(m.id for m in poll.masters if m.id not in poll.answers):
        return [f"reach {joined(absent)} first, because redis-cli --cluster fix could delete keys"]
    knowing = [a.id for a in poll.answers.values() if not slots_unknown_to(poll, a)]
    addresses = [poll.addresses[id_] for id_ in knowing if id_ in poll.addresses]
    fix = f"run redis-cli --cluster fix {min(addresses, default='HOST:PORT')}"
    former_masters = (k.id for k in poll.lines.values() if not k.master and not k.slots)
    if dead := poll.names_of(id_ for id_ in former_masters if _has_stopped(poll, id_)):
        # A former master deletes its data when it rejoins as a replica.
        return [f"copy the files of {joined(dead)}", f"start {joined(dead)}", fix]
    return [fix]


DIAGNOSES: Final = (
    Diagnosis(
        "slots-moving",
        ("migrating", "atomic"),
        "none",
        "Slots are migrating, key by key or atomically.",
    ),
    Diagnosis(
        "slots-moving",
        ("between-slots",),
        "none",
        "A resharding has finished one slot, and has not opened the next.",
    ),
    Diagnosis(
        "slots-moving",
        ("open",),
        "none",
        "A slot is open for migration, and no key has been seen moving yet.",
    ),
    Diagnosis(
        "move-stuck",
        ("idle", "half-open"),
        "affected",
        "A migration is stuck. With `half-open`, only one of the two masters has the slot open.",
    ),
    Diagnosis(
        "move-stuck",
        ("target-down",),
        "affected",
        "The target of a migration is dead, and the source still redirects clients to it.",
    ),
)
