"""Determines whether each Redis replica has its master's data, from offsets and key counts.

The state of the link isn't enough. A blocked link stays "up" until `repl-timeout`, and Redis
promotes such a replica however many writes it lacks.
"""

from __future__ import annotations

from math import inf
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.values.observer.evidence import Replica
from masterless.adapters.redis.elections import data_age_s
from masterless.adapters.redis.health.replicas import (
    is_link_down,
    is_loading_sync,
    is_receiving_snapshot,
    is_sync_stalled,
    is_syncing,
)
from masterless.adapters.redis.replies import (
    InfoFields,
    NodeEntry,
    acknowledged_offset,
    int_or_zero,
    total_keys,
)
from masterless.adapters.redis.slots import NodeReplies, PollResult, slots_text
from masterless.adapters.replication import (
    MEASURING,
    WINDOW_TEXT,
    DivergenceTracker,
    LagTracker,
    Reading,
)

KEY_BYTES_MIN: Final = 7
"""The fewest bytes of the replication stream that can create or delete one key."""
_SENT: Final = "master_repl_offset"
_APPLIED: Final = "slave_repl_offset"
_TRIMMING: Final = "cluster_slot_migration_active_trim_running"
"""After an atomic slot migration, each node deletes the moved keys outside the replication stream."""


class _Link(NamedTuple):
    """The trackers of one replica. They are valid until it loses or changes its master."""

    stream: tuple[str, str]
    lag: LagTracker
    content: DivergenceTracker


class OffsetTracker:
    """A tracker that compares each replica with its master in successive polls."""

    def __init__(self) -> None:
        self._links: dict[str, _Link] = {}
        self._unread: dict[str, LagTracker] = {}
        self.replicas: dict[str, Replica] = {}
        """The state of each running replica of a master with slots, by ID."""
        self.undecided: set[str] = set()
        """IDs of the masters and replicas of which further readings are needed."""

    def update(self, poll: PollResult) -> None:
        previous, self._links = self._links, {}
        previous_unread, self._unread = self._unread, {}
        self.replicas, self.undecided = {}, set()
        for id_, line in poll.lines.items():
            slots = poll.slots.owned_by(line.master)
            if not line.master or not slots or poll.is_dead(id_):
                continue
            if id_ in poll.outages and not is_loading_sync(poll, line):
                continue
            replica = Replica(poll.name_of(id_), "follower", "unknown", slots_text(slots))
            own, master = poll.answers.get(id_), poll.answers.get(line.master)
            if incomplete := _as_incomplete(poll, line, replica):
                replica = incomplete
            elif own is None or master is None or not _are_comparable(master.info, own.info):
                replica = replace(replica, reason="its offset can't be compared with its master's")
                if id_ in previous:  # One of the replies might only be late.
                    self._links[id_] = previous[id_]
                if own is None and master is not None:
                    self._track_unread(line, master, previous_unread.get(id_), poll.at)
            else:
                stream = master.id, master.info.get("master_replid", "")
                link = previous.get(id_)
                if link is None or link.stream != stream:
                    link = _Link(stream, LagTracker(), DivergenceTracker())
                self._links[id_] = link
                _record_readings(link, master, own, poll.at)
            if id_ in self._links:
                replica = _with_state(replica, self._links[id_], poll.name_of(line.master))
                if replica.state == "unknown" and master is not None:
                    self.undecided |= {id_, master.id}
            if id_ in self._unread and self._unread[id_].state == "behind":
                replica = _as_behind(replica, poll.name_of(line.master))
            self.replicas[id_] = replica

    def _track_unread(
        self, line: NodeEntry, master: NodeReplies, lag: LagTracker | None, now: int
    ) -> None:
        """Measure the lag of a replica that wasn't read, from the reports of its master."""
        offset = acknowledged_offset(master.info, line)
        if offset is None:
            return
        lag = self._unread[line.id] = lag or LagTracker()
        sent = Reading(master.info_at or now, int_or_zero(master.info.get(_SENT, "")))
        if lag.update(sent, Reading(sent.at, offset)) == "unknown":
            self.undecided.add(master.id)


def _as_incomplete(poll: PollResult, line: NodeEntry, replica: Replica) -> Replica | None:
    """Return the state of a replica that doesn't receive its master's writes, or None for any other
    replica.
    """
    own, master = poll.answers.get(line.id), poll.name_of(line.master)
    behind = replace(replica, state="behind", reason="it hasn't finished its sync")
    if own is None:
        return replace(behind, is_recovering=True) if is_loading_sync(poll, line) else None
    has_synced = data_age_s(own.info) != inf
    is_master_down = line.master in poll.outages or poll.is_dead(line.master)
    if is_master_down and (is_syncing(poll, own) or not has_synced):
        # The master's own finding explains the outage, so this state raises no further alarm.
        reason = "its master became unavailable before a sync finished"
        return replace(behind, reason=reason, is_recovering=True, is_idle=True)
    if is_loading_sync(poll, line) or is_receiving_snapshot(own.info):
        return replace(behind, is_recovering=True)
    if is_sync_stalled(own.info):
        steps = [
            f"keep {master} running",
            f"check the snapshot process of {master} and the network",
        ]
        return replace(behind, reason=f"its sync from {master} has stalled").with_steps(steps)
    if is_syncing(poll, own):
        reason = f"it is waiting for a sync from {master}"
        return replace(behind, reason=reason, is_recovering=True, is_idle=True)
    if is_master_down or line.master not in poll.answers:
        return None
    if not has_synced:
        return replace(behind, reason="it has never synchronized with its master")
    if is_link_down(own):
        return replace(behind, reason=f"it is disconnected from {master}")
    return None


def _are_comparable(master: InfoFields, replica: InfoFields) -> bool:
    """Return whether both nodes report an offset in the same replication stream."""
    is_same = master.get("master_replid") == replica.get("master_replid")
    return is_same and _SENT in master and _APPLIED in replica


def _record_readings(link: _Link, master: NodeReplies, replica: NodeReplies, now: int) -> None:
    sent = Reading(master.info_at or now, int_or_zero(master.info[_SENT]))
    applied = Reading(replica.info_at or now, int_or_zero(replica.info[_APPLIED]))
    gap = abs(sent.position - applied.position)
    is_close = gap <= _received_bytes_per_s(replica.info)
    if link.lag.update(sent, applied) == "unknown" and is_close:
        link.lag.state = "current"  # This saves a one-shot command a second poll of a busy cluster.
    difference = abs(total_keys(master.info) - total_keys(replica.info))
    is_equal = None
    if is_close and not difference:
        is_equal = True
    elif is_close and difference * KEY_BYTES_MIN > gap:
        is_trimming = any(int_or_zero(node.info.get(_TRIMMING, "")) for node in (master, replica))
        is_equal = None if is_trimming else False
    link.content.update(is_equal, min(sent.at, applied.at))


def _received_bytes_per_s(info: InfoFields) -> int:
    """Return the current rate of replication, or 0 if it isn't reported, as before Redis 7."""
    if info.get("master_last_io_seconds_ago") not in ("0", "1"):
        return 0
    return 1_024 * int_or_zero(info.get("instantaneous_input_repl_kbps", "").partition(".")[0])


def _as_behind(replica: Replica, master: str) -> Replica:
    return replace(
        replica,
        state="behind",
        reason=f"it is more than {WINDOW_TEXT} behind {master}, so a failover can lose writes",
    ).with_steps([f"keep {master} running", f"check the network and the load of {replica.node}"])


def _with_state(replica: Replica, link: _Link, master: str) -> Replica:
    if link.lag.state == "behind":
        return _as_behind(replica, master)
    if link.content.state == "diverged":
        return replace(
            replica,
            state="diverged",
            reason=f"its number of keys differs from that of {master} at the same offset",
        ).with_steps(
            ["back up both nodes", "find out which node has the right keys before a failover"]
        )
    if "unknown" in (link.lag.state, link.content.state):
        return replace(replica, reason=MEASURING)
    return replace(replica, state="current", reason="")
