"""Finds a restart of all nodes in the history of the running nodes.

No node witnesses such an outage, and none stores when it stopped. However, a process greets the members
on its disk as soon as it starts, and its reports list the peers that have responded. No reachable node
was running before the oldest process started if all of these conditions hold:

1. Every member that a process has had contact with was read, and still remembers its start.
2. The oldest process has replaced an earlier one, so this isn't the cluster's first start.
3. No process has had contact with one that has since ended, as it would in a rolling restart.
4. The processes found each other as soon as they ran, so a split doesn't explain the silence.

A member that no process has had contact with is *absent*. Its host might be late or lost, but it might
also be running behind a split, so the entry names it and doesn't say that it stopped. The restarted
nodes must outnumber the absent ones that are still members. Otherwise, the restart of a single node that
is cut off would count as that of a cluster.

Each condition uses only boot epochs and durations on one node's clock, because the hosts' clocks differ.
A rolling restart meets the conditions only if it takes less than a second, or if a split hides it and
heals within `JOINING_US` of the last start.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import combinations
from typing import Final

from msgspec import Struct

from cluster.facts.envelope import Fact
from cluster.facts.node import MemberChanged, MetricsReported, NodeStarted, SnapshotTaken
from cluster.observe.health.statements import sorted_nodes
from cluster.observe.recording.failed_requests import JOINING_US
from cluster.util.grammar import with_verb
from cluster.values.members import MemberRecord, MemberState, NodeId

LOST_HISTORY: Final = (
    "The earlier history is lost, so the nodes don't know when or why they stopped."
)


class ClusterRestart(Struct, frozen=True):
    """The start of the nodes after a time in which no reachable node was running."""

    nodes: tuple[NodeId, ...]
    """The nodes that restarted, without those that have joined since."""
    summary: str
    first_started_at: int
    last_started_at: int
    absent: tuple[NodeId, ...] = ()
    """The earlier members that no node has had contact with since, including forgotten ones."""

    @property
    def caveats(self) -> list[str]:
        """The sentences about what the nodes can't know."""
        if not self.absent:
            return [LOST_HISTORY]
        subject = with_verb(self.absent, "has", "have")
        return [
            LOST_HISTORY,
            f"{subject} not responded since, and might have stopped or be cut off.",
        ]


class _Process(Struct):
    """The evidence of one running process."""

    snapshot: SnapshotTaken
    uptime_us: int
    remembers_start: bool = False
    saved_members: list[MemberRecord] = []
    """The members that the process found on its disk."""
    has_met_other_process: bool = False
    """Whether the process has had contact with one that has ended or wasn't read."""
    found_at_once: set[NodeId] = set()
    """The peers whose running process became known within `JOINING_US` of this one's start."""

    @property
    def has_used_disk(self) -> bool:
        records = (member.record for member in self.snapshot.members)
        own = (record for record in records if record.name == self.snapshot.name)
        return bool(self.saved_members) or any(0 < record.disk < record.epoch for record in own)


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
    if not processes or not all(each.remembers_start for each in processes.values()):
        return None
    if any(each.has_met_other_process for each in processes.values()):
        return None
    restarted = {name for name, each in processes.items() if each.has_used_disk}
    for process in processes.values():  # A member with a new disk has restarted too.
        restarted.update(
            record.name for record in process.saved_members if record.name in processes
        )
    if max(processes, key=lambda name: processes[name].uptime_us) not in restarted:
        return None
    for one, other in combinations(restarted, 2):
        if other not in processes[one].found_at_once and one not in processes[other].found_at_once:
            return None
    current = [member.record for each in processes.values() for member in each.snapshot.members]
    saved = [record for each in processes.values() for record in each.saved_members]
    if len(_member_names(current) - processes.keys()) >= len(restarted):
        return None
    absent = sorted_nodes(_member_names([*saved, *current]) - processes.keys())
    nodes = sorted_nodes(restarted)
    starts = [processes[name].snapshot.started_at for name in nodes]
    noun = "reachable node" if absent else "node"
    subject = f"All {noun}s" if len(nodes) > 1 else f"The only {noun}, {nodes[0]},"
    return ClusterRestart(nodes, f"{subject} restarted", min(starts), max(starts), absent)


def _member_names(records: Sequence[MemberRecord]) -> set[NodeId]:
    return {record.name for record in records if record.state is not MemberState.LEFT}


def _read_process(facts: Sequence[Fact], epochs: Mapping[NodeId, int]) -> _Process:
    """Read the facts of one process. `epochs` has the boot epoch of each running process."""
    snapshots = [(f.payload, f.at) for f in facts if isinstance(f.payload, SnapshotTaken)]
    snapshot, taken_at = snapshots[-1]
    process = _Process(snapshot, uptime_us=taken_at - snapshot.started_at)
    contacts = {member.record.name for member in snapshot.members if member.last_contact}
    process.has_met_other_process = not contacts <= epochs.keys()
    found = {snapshot.name}  # A node that has taken over a peer's address greets itself.
    for fact in facts:
        payload = fact.payload
        if isinstance(payload, NodeStarted):
            process.remembers_start = True
        elif isinstance(payload, MetricsReported):
            process.has_met_other_process |= not found.issuperset(payload.last_contact)
        elif isinstance(payload, MemberChanged) and payload.via == "boot":
            process.saved_members.append(payload.record)
        elif isinstance(payload, MemberChanged):
            name = payload.record.name
            if payload.record.epoch == epochs.get(name):
                found.add(name)
                if fact.at <= snapshot.started_at + JOINING_US:
                    process.found_at_once.add(name)
    return process
