"""Finds a restart of all nodes in the history of the running nodes.

No node witnesses such an outage, and none stores when it stopped. However, a process greets the members
on its disk as soon as it starts, and its reports list the peers that have responded. No node was running
before the oldest process started if all of these conditions hold:

1. Every member was read, and still remembers its start.
2. The oldest process has replaced an earlier one, so this isn't the cluster's first start.
3. No process has had contact with one that has since ended, as it would in a rolling restart.
4. The processes found each other as soon as they ran, so a split doesn't explain the silence.

Each condition uses only boot epochs and durations on one node's clock, because the hosts' clocks differ.
A rolling restart meets the conditions only if it takes less than a second, or if a split hides it and
heals within `JOINING_US` of the last start.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import combinations
from typing import Final

from msgspec import Struct

from cluster.facts import Fact, MemberChanged, NodeStarted, PulseReported, SnapshotTaken
from cluster.values.members import Claim, MemberState, NodeId
from tui.recording.failed_requests import JOINING_US
from tui.status.health.statements import sorted_nodes

LOST_HISTORY: Final = (
    "The earlier history is lost, so the nodes don't know when or why they stopped."
)


class ClusterRestart(Struct, frozen=True):
    """The start of the nodes after a time in which none of them was running."""

    nodes: tuple[NodeId, ...]
    """The nodes that restarted, without those that have joined since."""
    summary: str
    first_started_at: int
    last_started_at: int


class _Process(Struct):
    """The evidence of one running process."""

    snapshot: SnapshotTaken
    uptime_us: int
    remembers_start: bool = False
    saved_members: list[Claim] = []
    """The members that the process found on its disk."""
    has_met_ended_process: bool = False
    found_at_once: set[NodeId] = set()
    """The peers whose running process became known within `JOINING_US` of this one's start."""

    @property
    def has_used_disk(self) -> bool:
        claims = (member.claim for member in self.snapshot.members)
        own = (claim for claim in claims if claim.name == self.snapshot.name)
        return bool(self.saved_members) or any(0 < claim.disk < claim.epoch for claim in own)


def find_cluster_restart(facts: Sequence[Fact]) -> ClusterRestart | None:
    """Return the restart with which a history begins, or None without evidence of one. The facts of
    each node must be in order, and include a snapshot.
    """
    epochs = {fact.node: fact.epoch for fact in facts if isinstance(fact.payload, SnapshotTaken)}
    by_node: dict[NodeId, list[Fact]] = {name: [] for name in epochs}
    for fact in facts:
        if fact.epoch == epochs.get(fact.node):
            by_node[fact.node].append(fact)
    processes = {name: _read_process(own, epochs) for name, own in by_node.items()}
    if not processes or not _is_complete(processes):
        return None
    if any(each.has_met_ended_process for each in processes.values()):
        return None
    restarted = {name for name, each in processes.items() if each.has_used_disk}
    for process in processes.values():  # A member with a new disk has restarted too.
        restarted.update(claim.name for claim in process.saved_members if claim.name in processes)
    if max(processes, key=lambda name: processes[name].uptime_us) not in restarted:
        return None
    for one, other in combinations(restarted, 2):
        if other not in processes[one].found_at_once and one not in processes[other].found_at_once:
            return None
    nodes = sorted_nodes(restarted)
    starts = [processes[name].snapshot.started_at for name in nodes]
    subject = "All nodes" if len(nodes) > 1 else f"The only node, {nodes[0]},"
    return ClusterRestart(nodes, f"{subject} restarted", min(starts), max(starts))


def _is_complete(processes: Mapping[NodeId, _Process]) -> bool:
    """Return whether the history has the start of every member, including one that has left since."""
    for process in processes.values():
        claims = [*process.saved_members, *(member.claim for member in process.snapshot.members)]
        members = {claim.name for claim in claims if claim.state is not MemberState.LEFT}
        if not process.remembers_start or not members <= processes.keys():
            return False
    return True


def _read_process(facts: Sequence[Fact], epochs: Mapping[NodeId, int]) -> _Process:
    """Read the facts of one process. `epochs` has the boot epoch of each running process."""
    snapshots = [(f.payload, f.at) for f in facts if isinstance(f.payload, SnapshotTaken)]
    snapshot, taken_at = snapshots[-1]
    process = _Process(snapshot, uptime_us=taken_at - snapshot.started_at)
    found = {snapshot.name}  # A node that has taken over a peer's address greets itself.
    for fact in facts:
        payload = fact.payload
        if isinstance(payload, NodeStarted):
            process.remembers_start = True
        elif isinstance(payload, PulseReported):
            process.has_met_ended_process |= not found.issuperset(payload.last_contact)
        elif isinstance(payload, MemberChanged) and payload.via == "boot":
            process.saved_members.append(payload.claim)
        elif isinstance(payload, MemberChanged):
            name = payload.claim.name
            if payload.claim.epoch == epochs.get(name):
                found.add(name)
                if fact.at <= snapshot.started_at + JOINING_US:
                    process.found_at_once.add(name)
    return process
