"""Decides which nodes a list of keys has to read, and whether their records prove that it is exact.

A list claims that every other key is absent, so it needs the evidence of a 404 (`cluster.protocol.store.reads`).
An acknowledged write stays on W disks, which can belong to fallback nodes and former owners. A list
therefore reads every member, and needs fewer than W unread members and N-W+1 complete replicas of
each partition.

If a master stores all keys, only its records count, because a follower can be stale. A `majority`
master must be followed by a majority of the voters, which rules out a later term. A `failover` master
must be followed by every member, because any other member might be a second master.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import NamedTuple

from cluster.client.results import ListGap
from cluster.values.key_pages import KeyCoverage
from cluster.values.members import natural_sort_key


class Census(NamedTuple):
    """The state of all members at one point of a scan."""

    first: KeyCoverage
    """The response that supplies the cluster's settings."""
    nodes: dict[str, KeyCoverage]
    """The members on which a list can rely."""
    unread: dict[str, str]
    """For each other member, the reason why it can't be read."""


class Plan(NamedTuple):
    """The nodes whose records make up a list."""

    sources: tuple[str, ...]
    gap: ListGap | None = None
    """The reason why the list is incomplete, whatever the sources return."""
    spare_nodes: int = 0
    """The number of sources that may have corrupt records in a partition."""
    complete_needed: int = 0
    """The number of sources that need a complete replica of each partition."""


def find_obstacles(responses: dict[str, KeyCoverage]) -> dict[str, str]:
    """Return the responding nodes on which a list can't rely, each with the reason.

    Every serving node must count a source as a member. It could otherwise have removed tombstones
    while the source, which it might have forgotten, still has the deleted values.
    """
    obstacles = {name: each.obstacle for name, each in responses.items() if each.obstacle}
    for peer in responses.values():
        if not peer.obstacle:
            for name in responses.keys() - peer.members.keys():
                obstacles.setdefault(name, f"{peer.node} doesn't count it as a member")
    return obstacles


def plan_scan(census: Census) -> Plan:
    """Choose the sources of a list of the whole cluster."""
    if not census.nodes:
        return Plan((), _unread_gap(census.unread))
    if len({node.architecture for node in census.nodes.values()}) > 1:
        gap = ListGap("options-differ", "the nodes run different architectures")
        return Plan(tuple(census.nodes), gap)
    match census.first.architecture:
        case "masterless" | "primary":
            return _plan_for_replicas(census)
        case "single":
            return _plan_for_agreed_master(census)
        case "failover":
            plan = _plan_for_agreed_master(census)
            if census.unread and plan.gap is None:
                return plan._replace(gap=_unread_gap(census.unread))
            return plan
        case "majority":
            return _plan_for_elected_master(census)


def _plan_for_replicas(census: Census) -> Plan:
    write_quorum = min(node.write_quorum for node in census.nodes.values())
    replicas = max(node.replicas for node in census.nodes.values())
    spare_nodes = write_quorum - 1 - len(census.unread)
    return Plan(
        sources=tuple(census.nodes),
        gap=_unread_gap(census.unread) if spare_nodes < 0 else None,
        spare_nodes=spare_nodes,
        # A ring with fewer than W replicas has never acknowledged a write, so it proves nothing.
        complete_needed=replicas - write_quorum + 1 if replicas >= write_quorum else write_quorum,
    )


def _plan_for_agreed_master(census: Census) -> Plan:
    leaders = tuple(name for name, node in census.nodes.items() if node.leads)
    if not leaders:
        return Plan(tuple(census.nodes), ListGap("no-master", "no master could be read"))
    masters = {node.master for node in census.nodes.values()}
    if len(masters) > 1:
        detail = f"the nodes follow different masters ({_join_names(masters)})"
        return Plan(leaders, ListGap("masters-differ", detail))
    return Plan(leaders)


def _plan_for_elected_master(census: Census) -> Plan:
    for name, leader in census.nodes.items():
        if not leader.leads:
            continue
        voters = [census.nodes[voter] for voter in leader.voters if voter in census.nodes]
        followers = sum((voter.master, voter.term) == (name, leader.term) for voter in voters)
        if 2 * followers > len(leader.voters):
            return Plan((name,))
    gap = ListGap("no-master", "no master is confirmed by a majority of the voters")
    return Plan(tuple(census.nodes), gap)


def has_same_role(before: KeyCoverage, after: KeyCoverage | None) -> bool:
    """Return whether a node has neither failed, restarted, nor begun or ended a term as master."""
    if after is None or (before.epoch, before.leads) != (after.epoch, after.leads):
        return False
    return not before.leads or before.term == after.term


def changed_partitions(before: dict[int, int], after: dict[int, int]) -> set[int]:
    """Return the partitions whose count of dropped records has changed."""
    return {partition for partition, count in after.items() if before.get(partition) != count}


def find_corruption(
    plan: Plan, partitions: Collection[int], before: Census, after: Census
) -> ListGap | None:
    """Return the gap if corrupt records might hide a key of these partitions."""
    for partition in partitions:
        damaged = _damaged_sources(plan, partition, before, after)
        if len(damaged) > plan.spare_nodes:
            return ListGap("corrupt", f"records are corrupt on {_join_names(damaged)}")
    return None


def find_missing_replicas(
    plan: Plan, partitions: Collection[int], before: Census, after: Census
) -> ListGap | None:
    """Return the gap if the sources lack some data of these partitions."""
    nodes = (*before.nodes.values(), *after.nodes.values())
    if any(not node.lost.isdisjoint(partitions) for node in nodes):
        return ListGap("data-lost", "some partitions might have lost data with their replicas")
    for partition in partitions:
        intact = set(plan.sources) - _damaged_sources(plan, partition, before, after)
        complete = sum(partition in before.nodes[name].complete for name in intact)
        if complete < plan.complete_needed:
            return ListGap("replicas-incomplete", "some partitions have too few complete replicas")
    return None


def _damaged_sources(plan: Plan, partition: int, before: Census, after: Census) -> set[str]:
    """Return the sources with a corrupt record. The scan itself might have been the first to read it."""
    return {
        name
        for name in plan.sources
        if partition in before.nodes[name].damaged or partition in after.nodes[name].damaged
    }


def _unread_gap(unread: Iterable[str]) -> ListGap:
    return ListGap("nodes-unread", f"{_join_names(unread)} could not be read")


def _join_names(names: Iterable[str]) -> str:
    return ", ".join(sorted(names, key=natural_sort_key))
