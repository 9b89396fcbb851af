"""The problems that a node knows of without comparing its state with that of its peers.

`/metrics` exports them as the gauge `masterless_problem`. Most of them are decided where they arise,
and are a plain field of the node's reports. The others need a condition, which the health checks of
`status` import from here.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection
from typing import Final

from cluster.config import DEMO
from cluster.facts.node import SnapshotTaken
from cluster.values.availability import Availability
from cluster.values.link_evidence import GAP_US
from cluster.values.members import MemberState, NodeId
from cluster.values.protection import ProtectionState
from cluster.values.snapshot import DiskUsage, RecentOperations, RoomCode

OVERDUE_US: Final = DEMO.data.operation_timeout_us
"""Duration from which a commit is too late for the request that waits for it."""
LOW_DISK_BYTES: Final = 100_000_000
LOW_DISK_SHARE_OF_DATA: Final = 0.1
_NOTICES: Final = ("disk-low", "partial-link", "peer-restarts")
"""The problems that don't prove an alarm of `status`."""


def problems_by_code(state: SnapshotTaken) -> dict[str, bool]:
    """Return whether the node has each problem. Alert rules select these codes, so they never change."""
    losses = {report.state for report in state.lost_partitions or ()}
    voting, rooms = state.voting, state.room_code or RoomCode()
    protection = state.protection or ProtectionState()
    links = state.figures.availability or Availability()
    unproven = [state.name] if state.unproven else []
    records = (member.record for member in state.members if not member.record.is_forcibly_removed)
    departed = {record.name for record in records if record.state is MemberState.LEFT}
    return {
        "replicas-lost": "lost" in losses,
        "owners-removed": "unreachable" in losses,
        "holders-stopped": bool(state.awaited_members),
        "new-disks": might_have_lost_writes(
            state.new_disks, unproven, state.write_quorum, awaited=state.awaited_members
        ),
        "writes-discarded": bool(state.discarded_writes),
        "corrupt-records": bool(state.blocked_keys or (voting and voting.blocked_keys)),
        "other-cluster": any(other.has_same_members for other in state.other_clusters),
        "seed": any(
            other.relation == "seed" and not other.has_former_address
            for other in state.other_clusters
        ),
        "disk-error": bool(state.disk_error),
        "disk-low": state.disk_usage is not None and is_disk_low(state.disk_usage),
        "disk-hung": is_disk_hung(state.recent),
        "founders-differ": bool(voting and voting.conflicts),
        "old-version": bool(state.refused_nodes),
        "ring-options-differ": state.options_differ,
        "founder-without-vote": bool(
            voting and state.name in voting.founders and not voting.can_vote
        ),
        "founder-left": bool(voting and not departed.isdisjoint(voting.founders)),
        "room-worker-fails": bool(rooms.worker_error),
        "room-kind-missing": bool(rooms.unrunnable_count),
        "room-diverged": bool(rooms.diverged_count),
        "room-quarantined": bool(rooms.quarantined_count),
        "room-lacks-majority": bool(rooms.blocked_count),
        "token-file": protection.token_file_problem is not None,
        "secret-file": protection.has_bad_secret_file,
        # Only a comparison of both ends can tell a firewall from a stall or from packet loss.
        "partial-link": bool(state.path_problems or links.silent_peers or links.blocked_ports),
        "peer-restarts": bool(state.repeated_restarts),
    }


def knows_of_alarm(state: SnapshotTaken) -> bool:
    """Return whether the node's own state shows a problem for which `status` exits with 1."""
    problems = problems_by_code(state)
    if any(is_present for code, is_present in problems.items() if code not in _NOTICES):
        return True
    if state.rejoin_wait or any(each.is_crash_loop for each in state.repeated_restarts):
        return True
    if state.figures.availability is not None and state.figures.availability.silent_peers:
        return True
    expected_states = (MemberState.ALIVE, MemberState.LEFT)
    return any(member.record.state not in expected_states for member in state.members)


def lapses_by_peer(state: SnapshotTaken, now: int) -> dict[str, int]:
    """Count the node's losses of contact with each peer since that link's last calm of `GAP_US`.

    A node can't tell which end of a link is at fault, so the alert rule compares several nodes.
    """
    counts = Counter[str]()
    calm_until: dict[NodeId, int] = {}
    for lapse in reversed(state.links.lost if state.links else ()):
        if lapse.heard_at > calm_until.get(lapse.target, now) - GAP_US:
            counts[lapse.target] += 1
            calm_until[lapse.target] = lapse.silent_since
    return counts


def might_have_lost_writes(
    new_disks: Collection[NodeId],
    unproven: Collection[NodeId],
    write_quorum: int,
    *,
    awaited: Collection[NodeId] = (),
) -> bool:
    """Return whether enough nodes have restarted empty to have had every replica of a write.
    `unproven` has the nodes whose transfers might have been incomplete. `awaited` has the absent
    members that might have the only copies, which count as empty until they return.
    """
    if new_disks and awaited:
        return len({*new_disks, *awaited}) >= write_quorum
    return len(new_disks) >= write_quorum and any(name in new_disks for name in unproven)


def is_disk_low(usage: DiskUsage) -> bool:
    """Return whether the data has little room to grow. The disk's size doesn't count, because a
    nearly full laptop still has ample space for a demo.
    """
    return usage.available_bytes < max(LOW_DISK_BYTES, LOW_DISK_SHARE_OF_DATA * usage.data_bytes)


def is_disk_hung(recent: RecentOperations) -> bool:
    """Return whether a flush has taken 2 seconds, or a commit has taken 10 seconds without reaching
    its flush (`cluster.runtime.storage.commit_timer`). An idle disk never counts as hung.
    """
    return (recent.latest_commit_us or 0) >= OVERDUE_US
