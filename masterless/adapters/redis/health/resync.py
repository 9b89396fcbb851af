"""Detects replicas that start one full sync after another without staying connected.

A single full sync is normal, and each attempt of a loop looks like one. Only the master counts the
attempts, for all its replicas together and since its own start. A high count is therefore attributed
to a syncing replica only if the count rises, if the syncs are frequent, or if the replica has been
disconnected for much longer than one sync takes. `reconnects` finds the loops that no poll catches.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from msgspec import Struct

from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.findings import CandidateFinding
from cluster.util.grammar import joined, with_verb
from cluster.values.observer.findings import Finding
from masterless.adapters.redis.health.reconnects import (
    FREQUENT_S,
    STABLE_US,
    STARTED_TOGETHER_S,
    SYNC_MIN_S,
)
from masterless.adapters.redis.replies import InfoFields, count_full_syncs, int_or_zero
from masterless.adapters.redis.slots import PollResult, format_slots_with_verb
from masterless.adapters.redis.versions import release_of

ATTEMPTS_MIN: Final = 3
"""Number of full syncs that make a loop."""
HEADER_BYTES_MAX: Final = 1_024
"""Upper bound on the bytes that a replica receives before the snapshot of a full sync."""


class _UnstableLinkPeriod(Struct):
    """A period in which one replica has no stable link to one master process."""

    master_run_id: str
    first_count: int
    """The master's number of full syncs at the start of the period."""
    down_at: int
    """The last time at which the link was down."""
    is_loop: bool = False


class ResyncLoopTracker:
    """A tracker that detects replicas that keep restarting a full sync.

    It follows each replica whose replication link is down from one poll to the next.
    """

    def __init__(self) -> None:
        self._episodes: dict[str, _UnstableLinkPeriod] = {}
        self.looping: dict[str, list[str]] = {}
        """The replicas that are in a loop, by the ID of their master. The list is empty if the
        master has several replicas, and none was seen disconnected.
        """

    def update(self, poll: PollResult, counted_masters: Iterable[str]) -> None:
        """Record the state of each replication link in one poll, and update `looping`.

        `counted_masters` has the IDs of the masters whose counter alone proves a loop.
        """
        self.looping = {}
        self._episodes = {
            id_: episode
            for id_, episode in self._episodes.items()
            if poll.at - episode.down_at < STABLE_US
        }
        for id_, replica in poll.answers.items():
            master = poll.answers.get(replica.own_entry.master)
            if master is None or not master.own_entry.slots:
                continue
            run_id, syncs = master.info.get("run_id", ""), count_full_syncs(master.info)
            is_down = replica.info.get("master_link_status", "up") != "up"
            episode = self._episodes.get(id_)
            if episode is None or episode.master_run_id != run_id:
                if not is_down:
                    continue
                episode = self._episodes[id_] = _UnstableLinkPeriod(run_id, syncs, poll.at)
            if is_down:
                episode.down_at = poll.at
                siblings = len(poll.replicas(master.id)) - 1
                attempts, observed = syncs - siblings, syncs - episode.first_count - siblings
                if attempts >= ATTEMPTS_MIN and not episode.is_loop:
                    # The first rise can be the start of the replica's only attempt.
                    episode.is_loop = observed > 1 or _is_retrying_full_sync(
                        master.info, replica.info, attempts
                    )
            if episode.is_loop:
                self.looping.setdefault(master.id, []).append(id_)
        for master_id in counted_masters:
            replica_ids = [line.id for line in poll.replicas(master_id)]
            self.looping.setdefault(master_id, replica_ids if len(replica_ids) == 1 else [])

    def check(self, poll: PollResult) -> Iterator[CandidateFinding]:
        """Yield a finding for each master whose replicas keep restarting a full sync.

        The findings are based on the last call to `update`.
        """
        for master, ids in self.looping.items():
            name, replicas = poll.name_of(master), poll.names_of(ids)
            working = [
                r for r in poll.replicas(master)
                if r.id not in ids and r.id not in poll.outages and not poll.is_dead(r.id)
            ]  # fmt: skip
            current = 1 + len(working) if ids else len(working)
            copies = f"{current} of {1 + len(poll.replicas(master))} copies"
            subject = format_slots_with_verb(poll.slots.owned_by(master), "has", "have")
            culprits = with_verb(replicas, "keeps", "keep") if ids else "a replica keeps"
            short = f"{culprits} restarting a full sync"
            cause = f"{short} from {name}"
            step = f"check client-output-buffer-limit and repl-timeout on {name}"
            release = release_of(poll.info_of(master))
            if older := [id_ for id_ in ids if () < release_of(poll.info_of(id_)) < release]:
                cause += f", which runs the newer version {'.'.join(map(str, release))}"
                step = (
                    f"upgrade {joined(poll.names_of(older))}, because an older version can't load a "
                    "newer snapshot format; the replica's log shows whether that is the cause"
                )
            finding = Finding(
                "copies-missing", f"{subject} {copies if current > 1 else 'one copy left'}",
                cause, (name, *replicas), short_cause=short, subcode="resync-loop",
                next_step=step,
            )  # fmt: skip
            yield CandidateFinding(finding)


def _is_retrying_full_sync(master: InfoFields, replica: InfoFields, attempts: int) -> bool:
    """Return whether the `INFO` fields from a single poll show that a replica is retrying a full
    sync.

    Return False if the replica isn't syncing, for example because its master rejects it. That is a
    different problem.
    """
    is_syncing = replica.get("master_sync_in_progress") == "1" or any(
        name.startswith("slave") and "state=wait_bgsave" in value for name, value in master.items()
    )
    if not is_syncing or not _may_have_tried_before(master, replica):
        return False
    if int_or_zero(master.get("uptime_in_seconds", "")) < attempts * FREQUENT_S:
        return True
    down_s = replica.get("master_link_down_since_seconds", "")
    down_s = down_s if down_s.isdigit() else replica.get("uptime_in_seconds", "")
    saves_s = (
        int_or_zero(master.get(f"rdb_{which}_bgsave_time_sec", "")) for which in ("current", "last")
    )
    return int_or_zero(down_s) > ATTEMPTS_MIN * max(SYNC_MIN_S, *saves_s)


def _may_have_tried_before(master: InfoFields, replica: InfoFields) -> bool:
    """Return whether the master's earlier syncs can have been attempts of this replica's process.

    A process that has just started is blamed only if it is as old as its master, or if it has
    received more data than its current attempt accounts for.
    """
    age_s, master_age_s = (int_or_zero(i.get("uptime_in_seconds", "")) for i in (replica, master))
    if age_s > SYNC_MIN_S or master_age_s - age_s <= STARTED_TOGETHER_S:
        return True
    received = int_or_zero(replica.get("total_net_repl_input_bytes", ""))
    current = int_or_zero(replica.get("master_sync_read_bytes", ""))
    is_loading = "1" in (replica.get("loading"), replica.get("async_loading"))
    was_linked = replica.get("master_link_down_since_seconds", "").isdigit()
    return received > current + HEADER_BYTES_MAX and not is_loading and not was_linked


DIAGNOSES: Final = (
    Diagnosis(
        "copies-missing",
        ("resync-loop",),
        "at-risk",
        "A replica repeatedly restarts its full synchronization.",
    ),
)
