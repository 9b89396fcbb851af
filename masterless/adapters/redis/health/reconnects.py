"""Detects replicas that keep reconnecting, from the counters of their master.

A small data set is copied between two polls, so every poll can find the link up. The master counts
each sync, but for all its replicas together. One outage costs each replica one sync, and so does
each restart. A replica has therefore synchronized three times only if the count exceeds twice the
number of replica processes.

The counters have no times. A watcher dates each rise, and the age of the master's newest
replication connection dates the last sync before the first poll.

The counters also rise for a backup, or for any other client that requests a snapshot. A rise is
therefore ignored if every replica has kept its connection.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Iterator
from itertools import pairwise
from typing import Final

from cluster.config import SECOND, TimeUs
from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.findings import CandidateFinding
from cluster.observe.view.leader_history import RECENT_MINUTES, RECENT_US
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.redis.replies import (
    LINKED_AT_UPTIME,
    PARTIAL_SYNCS,
    InfoFields,
    count_full_syncs,
    int_or_zero,
)
from masterless.adapters.redis.slots import PollResult

FREQUENT_S: Final = 600
"""Syncs are frequent if their mean interval since the master's start is below this."""
SYNC_MIN_S: Final = 20
"""Seconds that any full sync may take, including the wait for other replicas."""
STARTED_TOGETHER_S: Final = 3
"""Seconds by which the uptimes of two nodes that were started together can differ."""
STABLE_US: Final = 5 * SECOND
"""Minimum time for which a link must stay up to end a loop."""
MISSED_REPEATS: Final = 3
"""A loop ends when this many of its longest intervals have passed without a sync."""
SYNCS_KEPT: Final = 64
HANDSHAKE_S: Final = 3
"""Seconds by which a replica's connection can precede its sync, including the rounding of both."""


class _SyncCounter:
    """One counter of one master process, with the times of its recent rises."""

    def __init__(self, count: int) -> None:
        self.count = self._reported = count
        self.times: deque[TimeUs] = deque(maxlen=SYNCS_KEPT)
        self.is_looping = False

    def update(self, reported: int, now: TimeUs, *, has_kept_links: bool) -> None:
        rise, self._reported = reported - self._reported, reported
        if rise < 0:  # CONFIG RESETSTAT
            self.times.clear()
            self.count = reported
        elif not has_kept_links:
            self.times.extend([now] * min(rise, SYNCS_KEPT))
            self.count += rise
        while self.times and now - self.times[0] > RECENT_US:
            self.times.popleft()

    def is_still_rising(self, now: TimeUs) -> bool:
        """Return whether the pause since the last sync fits the intervals between the earlier ones."""
        intervals = [later - earlier for earlier, later in pairwise(self.times)]
        if not intervals:
            return False
        return now - self.times[-1] < max(STABLE_US, MISSED_REPEATS * max(intervals))


class _MasterHistory:
    """The recent syncs of one master process."""

    def __init__(self, info: InfoFields, replica_count: int, now: TimeUs) -> None:
        self.full = _SyncCounter(count_full_syncs(info))
        self.partial = _SyncCounter(int_or_zero(info.get(PARTIAL_SYNCS, "")))
        self._replica_seen_at: dict[str, TimeUs] = {}
        """The last time at which each replica process was seen, by its run ID."""
        self._replica_count = replica_count
        self._uptime_s = _uptime_s(info)
        self._is_restart_to_blame = False
        # Without the list of connections, the last sync is at most as old as the master.
        age_us = (self._uptime_s - int_or_zero(info.get(LINKED_AT_UPTIME, ""))) * SECOND
        usual = self.full if self.full.count >= self.partial.count else self.partial
        if usual.count > 2 * replica_count:
            usual.times.append(now - age_us)

    def update(self, info: InfoFields, replicas: Collection[InfoFields], now: TimeUs) -> None:
        """Record one poll. A replica that didn't respond has no fields."""
        linked_at_s = int_or_zero(info.get(LINKED_AT_UPTIME, ""))
        has_kept_links = LINKED_AT_UPTIME in info and linked_at_s < self._uptime_s - HANDSHAKE_S
        self._uptime_s = _uptime_s(info)
        self._replica_seen_at |= {each["run_id"]: now for each in replicas if "run_id" in each}
        self._replica_seen_at = {
            run_id: at for run_id, at in self._replica_seen_at.items() if now - at <= RECENT_US
        }
        self._replica_count = max(len(replicas), len(self._replica_seen_at))
        partial_syncs = int_or_zero(info.get(PARTIAL_SYNCS, ""))
        self.full.update(count_full_syncs(info), now, has_kept_links=has_kept_links)
        self.partial.update(partial_syncs, now, has_kept_links=has_kept_links)
        last_at = max((*self.full.times, *self.partial.times), default=now)
        self._is_restart_to_blame = any(self._was_new(each, now - last_at) for each in replicas)
        for counter in (self.full, self.partial):
            is_observed = len(counter.times) > 2 * self._replica_count
            is_continued = self.is_excessive(counter) and self.is_frequent(counter)
            counter.is_looping = (is_observed or is_continued) and counter.is_still_rising(now)

    def _was_new(self, replica: InfoFields, age_us: int) -> bool:
        """Return whether a replica might have just restarted at a time in the past."""
        if self._uptime_s - _uptime_s(replica) <= STARTED_TOGETHER_S:
            return False
        return _uptime_s(replica) - age_us // SECOND <= SYNC_MIN_S

    def is_excessive(self, counter: _SyncCounter) -> bool:
        """Return whether a replica has repeated its first sync three times, and one sync is recent."""
        is_high = counter.count > 3 * self._replica_count
        return is_high and bool(counter.times) and not self._is_restart_to_blame

    def is_frequent(self, counter: _SyncCounter) -> bool:
        return self._uptime_s < counter.count * FREQUENT_S


class ReconnectTracker:
    """Follows the sync counters of each master that has replicas."""

    def __init__(self) -> None:
        self._masters: dict[str, tuple[str, _MasterHistory]] = {}
        """The run ID and the history of each master, by its ID."""

    def update(self, poll: PollResult) -> None:
        previous, self._masters = self._masters, {}
        for master in poll.masters:
            info = poll.info_of(master.id)
            replicas = [poll.info_of(line.id) for line in poll.replicas(master.id)]
            if "run_id" not in info or not replicas:
                continue
            run_id, history = previous.get(master.id, ("", None))
            if history is None or run_id != info["run_id"]:
                history = _MasterHistory(info, len(replicas), poll.at)
            history.update(info, replicas, poll.at)
            self._masters[master.id] = info["run_id"], history
        # A master that forks for a large snapshot can miss a poll.
        self._masters |= {
            master.id: previous[master.id]
            for master in poll.masters
            if master.id in previous and master.id not in poll.answers
        }

    def masters_in_full_sync_loop(self, poll: PollResult) -> list[str]:
        return [id_ for id_, history in self._responding(poll) if history.full.is_looping]

    def check(self, poll: PollResult, reported: Collection[str]) -> Iterator[CandidateFinding]:
        """Yield notices about the masters that aren't in `reported` because of a full sync loop."""
        for id_, history in self._responding(poll):
            if id_ in reported:
                continue
            name, full, partial = poll.name_of(id_), history.full, history.partial
            if partial.is_looping:
                impact, subcode = f"A replica of {name} keeps reconnecting", "reconnects"
            elif history.is_excessive(full):
                impact, subcode = _describe_count(name, full.count, "full"), "earlier"
            elif history.is_excessive(partial) and history.is_frequent(partial):
                impact, subcode = _describe_count(name, partial.count, "partial"), "earlier"
            else:
                continue
            steps = [f"read the log of {name}", "check client-output-buffer-limit and repl-timeout"]
            finding = Finding(
                "unstable", impact, nodes=(name,), alarm=False, subcode=subcode
            ).with_steps(steps)
            yield CandidateFinding(finding)

    def _responding(self, poll: PollResult) -> Iterator[tuple[str, _MasterHistory]]:
        for id_, (_, history) in self._masters.items():
            if id_ in poll.answers:
                yield id_, history


def _describe_count(master: NodeId, count: int, kind: str) -> str:
    return (
        f"{master} has sent {count:,} {kind} syncs since it started, and a replica has reconnected "
        f"in the last {RECENT_MINUTES} minutes"
    )


def _uptime_s(info: InfoFields) -> int:
    return int_or_zero(info.get("uptime_in_seconds", ""))


DIAGNOSES: Final = (
    Diagnosis(
        "unstable",
        ("reconnects",),
        "none",
        "A replica keeps reconnecting to its master, with a partial sync each time.",
    ),
    Diagnosis(
        "unstable",
        ("earlier",),
        "none",
        "A master has counted many syncs, and the last one was at most five minutes ago.",
    ),
)
