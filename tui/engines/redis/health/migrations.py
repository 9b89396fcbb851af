"""Detects slot migrations. Resharding opens one slot at a time on both nodes, and moves keys
continuously. An atomic migration opens no slot. Valkey shows it in its buffer sizes, and Redis 8.4
and later count it in `CLUSTER INFO`.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from cluster.values.findings import Finding
from tui.engines.findings import CandidateFinding
from tui.engines.redis.health.ownership import lacking_slots
from tui.engines.redis.replies import number
from tui.engines.redis.slots import LASTS_US, PollResult, ranges_of, slots_and_verb
from tui.view.format import joined

PACE_UNKNOWN_US: Final = 60_000_000
"""How long a slot may be migrating if its master doesn't report MIGRATE calls."""
_ATOMIC_FIELDS: Final = (
    "mem_cluster_slot_export", "mem_cluster_slot_import", "cluster_slot_migration_active_tasks",
)  # fmt: skip


class MigrationTracker:
    """Reports running and stuck slot migrations."""

    def __init__(self) -> None:
        self._migrate_calls: dict[str, tuple[int, int]] = {}
        """For each master, its number of MIGRATE calls and the time at which that last changed."""

    def check(self, poll: PollResult, first_poll_at: int) -> Iterator[CandidateFinding]:
        """Record the MIGRATE calls of one poll, and report each migration."""
        for id_, answer in poll.answers.items():
            stats = answer.info.get("cmdstat_migrate", "")
            count = number(stats.removeprefix("calls=").partition(",")[0])
            if id_ not in self._migrate_calls or self._migrate_calls[id_][0] != count:
                self._migrate_calls[id_] = count, poll.at
        yield from _check_atomic_migrations(poll)
        ends: dict[tuple[str, str], dict[int, set[str]]] = {}
        for answer in poll.answers.values():
            for slot, direction, peer in answer.own.open:
                pair = (answer.id, peer) if direction == "to" else (peer, answer.id)
                ends.setdefault(pair, {}).setdefault(slot, set()).add(answer.id)
        # Between two slots, none is open and the tables differ briefly. They also differ after a
        # failover, but then the old master has no slots.
        for source, target in sorted(poll.slots.transfers.difference(ends)):
            if source in poll.answers and poll.answers[source].own.slots:
                names = poll.name(source), poll.name(target)
                impact = f"Slots are migrating from {names[0]} to {names[1]}"
                yield CandidateFinding(
                    Finding("slots-moving", impact, "", names, alarm=False, subcode="between-slots")
                )
        for (source, target), slots in sorted(ends.items()):
            responding = {id_ for id_ in (source, target) if id_ in poll.answers}
            half = [slot for slot, open_at in slots.items() if open_at != responding]
            names = poll.name(source), poll.name(target)
            ranges = ranges_of(sorted(slots))
            moved_at = self._migrate_calls.get(source, (0, first_poll_at))[1]
            reported = source in responding and any(
                n.startswith("cmdstat_") for n in poll.answers[source].info
            )
            stuck = Finding(
                "move-stuck",
                f"{slots_and_verb(ranges, 'is', 'are')} stuck in migration",
                f"no keys are moving from {names[0]} to {names[1]}",
                names,
                next_step=_repair_step(poll),
                short_cause="no keys are moving",
                subcode="half-open" if half else "idle",
            )
            idle = moved_at <= first_poll_at or poll.at - moved_at >= LASTS_US
            limit_us = LASTS_US if half or reported else PACE_UNKNOWN_US
            if half or idle:
                yield CandidateFinding(stuck, limit_us, min(slots))
            if not half and poll.at - moved_at < limit_us:
                impact = (
                    f"{slots_and_verb(ranges, 'is', 'are')} migrating from {names[0]} to {names[1]}"
                )
                finding = Finding(
                    "slots-moving", impact, "", names, alarm=False, subcode="migrating"
                )
                if idle:
                    impact = f"{slots_and_verb(ranges, 'is', 'are')} open between {names[0]} and {names[1]}"
                    short = "no keys seen moving yet"
                    cause = f"{short}; check again in case the migration is stuck"
                    finding = replace(
                        finding, impact=impact, cause=cause, short_cause=short, subcode="open"
                    )
                yield CandidateFinding(finding)


def _check_atomic_migrations(poll: PollResult) -> Iterator[CandidateFinding]:
    """Report the masters of atomic migrations, with the direction if both ends show it."""
    masters = {id_: answer.info for id_, answer in poll.answers.items() if not answer.own.master}
    giving, taking, active = (
        poll.names_of(id_ for id_, info in masters.items() if number(info.get(field, "")))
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


def _repair_step(poll: PollResult) -> str:
    """Return the advice to run `redis-cli --cluster fix`, or the reason not to run it yet.

    The command reassigns the slots of any master that it can't see, which then deletes its keys. It
    must therefore reach all masters, and start from a node that knows them all.
    """
    if absent := poll.names_of(m.id for m in poll.masters if m.id not in poll.answers):
        return f"reach {joined(absent)} first, because redis-cli --cluster fix could delete keys"
    knowing = [a.id for a in poll.answers.values() if not lacking_slots(poll, a)]
    addresses = [poll.addresses[id_] for id_ in knowing if id_ in poll.addresses]
    return f"run redis-cli --cluster fix {min(addresses, default='HOST:PORT')}"
