"""Text and JSON output of `plan`, `forget` and `transfers`.

A plan uses the ring that most nodes agree on, and the highest key count that any owner reports for
each partition.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

import msgspec

from cluster.config import RingConfig
from cluster.observe.state.assessment import assess
from cluster.observe.state.data.coverage import most_common_ring, refuses_writes
from cluster.observe.state.masters import architecture_of
from cluster.observe.state.nodes.agreement import is_live, member_agreement
from cluster.observe.state.nodes.keepers import (
    former_members,
    nodes_with_corrupt_records,
    possible_holders,
)
from cluster.observe.state.nodes.node_states import node_states
from cluster.observe.state.nodes.service import is_waiting_to_join
from cluster.observe.view.model import ClusterView, NodeView
from cluster.observe.wording.commands import any_address, own_command
from cluster.observe.wording.layout import format_table
from cluster.protocol.membership.departures import reason_to_stay
from cluster.protocol.membership.founders import permanent_member_error
from cluster.protocol.store.ring import PlanError, Ring, RingPlan, build_ring, plan_ring_change
from cluster.util.grammar import counted, joined, with_verb
from cluster.values.members import MemberState, NodeId, natural_sort_key
from cluster.values.snapshot import DrainRow, TransferRow

ALIVE, SUSPECT = MemberState.ALIVE, MemberState.SUSPECT
SLACK: Final = RingConfig().load_slack


def plan_rebalance(
    view: ClusterView, now: int, joins: tuple[NodeId, ...], drains: tuple[NodeId, ...]
) -> RingPlan:
    """Calculate how data would move if the nodes in `joins` joined and the nodes in `drains` gave
    up their partitions. Raises `PlanError` if no plan is possible.
    """
    current_ring = most_common_ring(view.nodes, now)
    if current_ring is None:
        raise PlanError("no node has reported its hash ring yet")
    kinds = {node.architecture for node in view.nodes.values()} - {"masterless"}
    if kinds:
        kind = min(kinds)
        raise PlanError(
            f"cannot plan data movement, because a {kind} cluster does not distribute "
            "partitions among its nodes"
        )
    # A cluster with fewer members than the replication factor N reports a smaller N. Its write
    # quorum is still a majority of the configured N, and the ring's digest depends on that N.
    quorum = max(node.write_quorum for node in view.nodes.values())
    for candidate in (2 * quorum - 1, 2 * quorum - 2):
        replicas = max(current_ring.replicas, candidate)
        ring = build_ring(current_ring.members, current_ring.partitions, replicas, SLACK)
        owners = _partition_owner_indexes(ring)
        if ring.digest == current_ring.digest and owners == current_ring.owners:
            break
    else:
        raise PlanError(
            "this command and the nodes calculate partition owners differently. Use the same "
            "version as the nodes."
        )
    keys: dict[int, int] = {}
    for node in view.nodes.values():
        for partition, count in enumerate(node.stock):
            if node.name in ring.owners[partition]:
                keys[partition] = max(keys.get(partition, 0), count)
    return plan_ring_change(ring, joins, drains, replicas, SLACK, keys)


def _partition_owner_indexes(ring: Ring) -> tuple[tuple[int, ...], ...]:
    index = {name: i for i, name in enumerate(ring.members)}
    return tuple(tuple(index[owner] for owner in owners) for owners in ring.owners)


def plan_json(plan: RingPlan) -> Any:
    return msgspec.to_builtins(plan)


def plan_text(plan: RingPlan) -> list[str]:
    """Format a plan as one row per node, followed by totals and warnings."""
    changes = [with_verb(plan.joins, "joins", "join")] if plan.joins else []
    changes += [with_verb(plan.drains, "drains", "drain")] if plan.drains else []
    rows = [["", "replicas", "after", "added", "removed", "keys to receive"]]
    for share in plan.shares:
        keys = "unknown" if share.keys is None else f"{share.keys:,}"
        counts = (share.before, share.after, share.gains, share.gives)
        rows.append([share.node, *(str(count) for count in counts), keys])
    keys = "an unknown number of keys" if plan.keys is None else counted(plan.keys, "key")
    moves = counted(len(plan.moves), "partition replica")
    return [
        f"If {' and '.join(changes)}:",
        *format_table(rows),
        f"{moves} would move, containing {keys}.",
        f"The most loaded node has {plan.balance_before:.2f} times the mean number of "
        f"replicas now, and would have {plan.balance_after:.2f} times the mean.",
        *plan_warnings(plan),
    ]


def plan_warnings(plan: RingPlan) -> list[str]:
    if not plan.short_after:
        return []
    partitions = counted(plan.short_after, "partition")
    note = " (some already do)" if plan.short_before else ", because too few nodes would remain"
    return [f"{partitions} would have fewer than {plan.owners_wanted} replicas{note}."]


def _running_members(view: ClusterView, now: int) -> set[NodeId]:
    """Return the members that respond, or that a responding node considers alive."""
    running: set[NodeId] = set()
    for node in view.nodes.values():
        if is_live(node, now):
            running.add(node.name)
            running.update(name for name, belief in node.beliefs.items() if belief.state is ALIVE)
    return running


def plan_refusal(view: ClusterView, now: int, plan: RingPlan) -> str:
    """Return the reason for which the nodes would refuse the plan's drains, or an empty string."""
    if not plan.drains:
        return ""
    running = _running_members(view, now).union(plan.joins)
    reason = reason_to_stay(
        "masterless",
        (),
        max(node.write_quorum for node in view.nodes.values()),
        departing=plan.drains,
        running=[share.node for share in plan.shares if share.node in running],
    )
    return reason and f"The drain would be refused, because {reason}."


def receiver_warnings(view: ClusterView, now: int, plan: RingPlan) -> list[str]:
    """Return a warning for each node that would receive partitions, but can't store them."""
    warnings: list[str] = []
    running = _running_members(view, now)
    for share in plan.shares:
        node = view.nodes.get(share.node)
        if not share.gains or node is None or node.name in plan.joins:
            continue
        if node.name not in running:
            problem = f"{node.name} is not running"
        elif refuses_writes(node, now):
            problem = f"The disk of {node.name} {'is full' if node.disk_full else 'rejects writes'}"
        else:
            continue
        partitions = counted(share.gains, "partition")
        warnings.append(f"{problem}, so {partitions} would lack a replica until it recovers.")
    return warnings


def _require_removable(running: list[NodeView], name: NodeId) -> None:
    """Raise `PlanError` unless the architecture of each node can forget a member."""
    for node in running:
        if error := permanent_member_error(node.architecture, node.founders, name):
            raise PlanError(error)


def node_removal_preview(view: ClusterView, now: int, names: tuple[NodeId, ...]) -> dict[str, Any]:
    """Return a JSON document that describes what would happen if the given nodes were removed
    permanently. Raises `PlanError` if they can't be removed.
    """
    membership = member_agreement(view, now)
    running = [view.nodes[name] for name in membership.observers]
    for name in names:
        if name not in view.nodes:
            known = " ".join(view.nodes)
            raise PlanError(f"unknown node {name} (known nodes: {known})")
        _require_removable(running, name)
        if name in membership.observers or membership.majority_state(name) in (ALIVE, SUSPECT):
            raise PlanError(
                f"cannot forget {name} because it is still running. Stop it first, or make it "
                "leave the cluster."
            )
    ring = most_common_ring(view.nodes, now)
    if ring is None:
        raise PlanError("no node has reported its hash ring yet")
    architecture = architecture_of(view)
    on_ring: tuple[NodeId, ...] = ()
    if architecture == "masterless":  # Under a master, every node has every partition.
        on_ring = tuple(name for name in names if name in ring.members)
    # The nodes that wait to rejoin can outlast the whole ring.
    joining = [n.name for n in running if is_waiting_to_join(n) and n.name not in ring.members]
    moves = plan_rebalance(view, now, tuple(joining), on_ring) if on_ring else None
    quorum = max(node.write_quorum for node in view.nodes.values())
    enough = ring.replicas - quorum + 1
    gone = {ring.members.index(name) for name in on_ring}
    left = [len(set(owners) - gone) for owners in ring.owners]
    behind = [p for p, owners in enumerate(left) if 0 < owners < min(enough, ring.replicas)]
    if architecture == "failover":
        behind = list(range(ring.partitions))
    without_owner = {p for p, owners in enumerate(left) if not owners}
    for observer in membership.observers:
        for loss in view.nodes[observer].lost_partitions or ():
            if set(names) & set(loss.holders) and set(names) >= set(loss.awaited):
                without_owner.update(loss.partitions)
    might_lose_all = not set(names).isdisjoint(assess(view, now).keepers)
    might_have_copies = architecture == "masterless" and possible_holders(running) & set(names)
    return {
        "nodes": list(names),
        "might_lose_every_key": might_lose_all,
        "former_members": list(former_members(running)) if architecture == "masterless" else [],
        "rejoining": joining,
        "places": len(moves.moves) if moves else 0,
        "keys": moves.keys if moves else 0,
        "partitions": ring.partitions,
        "without_owner": sorted(without_owner),
        "maybe_behind": behind,
        "corrupt_on": nodes_with_corrupt_records(running) if might_have_copies else [],
        "of_ring": [len(on_ring), len(ring.members)],
        "quorum": quorum,
        "architecture": architecture,
        "done": False,
    }


def _rejected_directory_text(subject: str) -> str:
    """Describe what happens to the data directory of a removed node that hadn't left."""
    return (
        f"The remaining nodes will never accept the data directory of {subject} again, because "
        "it could bring back deleted keys. Keep that directory if it might have the only copies. "
        "The node can rejoin with a new, empty one."
    )


def _old_directory_lines(removed: Sequence[NodeId], former: Sequence[NodeId]) -> list[str]:
    """Describe what happens if the removed nodes restart. `former` has the nodes that have left."""
    left = [name for name in removed if name in former]
    if not left:
        return [_rejected_directory_text("a removed node")]
    lines: list[str] = []
    if others := [name for name in removed if name not in former]:
        lines.append(_rejected_directory_text(" or ".join(others)))
    names = joined(left, len(left))
    lines.append(
        f"{names} can rejoin even after this removal, because a node that has left discards its "
        "data at its next start and joins as a new node. If such a node has rejoined unnoticed "
        "since it left, it keeps its newer data, and the remaining nodes can't reject that data. "
        f"It could bring back deleted keys, so start {names} only with an empty data directory "
        "afterwards."
    )
    return lines


def format_removal_preview(preview: dict[str, Any]) -> list[str]:
    """Describe which data would move, and which might be lost, if nodes were removed permanently."""
    names = joined(preview["nodes"], len(preview["nodes"]))
    lost, behind = len(preview["without_owner"]), len(preview["maybe_behind"])
    gone, members = preview["of_ring"]
    lines = [f"Effects of permanently removing {names}:"]
    architecture = preview.get("architecture", "masterless")
    former = preview.get("former_members", [])
    if preview.get("might_lose_every_key"):
        lines.append(
            f"  AT RISK: this can lose every key, because the only copies might be on {names}. "
            "If a data directory still exists, start its node instead."
        )
    elif architecture != "masterless":
        lines.append("  No data will move, because every node stores every partition.")
    elif gone:
        keys = "an unknown number of keys"
        if preview["keys"] is not None:
            keys = counted(preview["keys"], "key")
        lines.append(
            f"  {counted(preview['places'], 'partition replica')} will be rebuilt on other "
            f"nodes, containing {keys}."
        )
    else:
        lines.append("  No data will move, because the partitions have already been reassigned.")
    if lost:
        lines.append(
            f"  LOST: {lost} of {preview['partitions']} partitions have no other replica. "
            "Their keys will be lost, except for those that other nodes stored as hints."
        )
    if corrupt_on := preview.get("corrupt_on"):
        lines.append(
            f"  AT RISK: {names} might have the only intact copy of a write, because "
            f"{with_verb(corrupt_on, 'has', 'have')} a corrupt record. If a data directory still "
            "exists, start its node instead."
        )
    if architecture == "failover":
        lines.append(
            f"  AT RISK: {names} might hold the only copy of acknowledged writes, because any "
            "node can become master, and a master acknowledges a write before it replicates it."
        )
    elif behind:
        lines.append(
            f"  AT RISK: {counted(behind, 'partition')} {'has' if behind == 1 else 'have'} "
            "so few other replicas that acknowledged writes might be lost."
        )
    remaining = members - gone + len(preview.get("rejoining", ()))
    if architecture == "masterless" and remaining < preview.get("quorum", 0):
        lines.append(
            f"  Reads and writes would fail, because the quorum is {preview['quorum']} nodes, and "
            f"only {remaining} would own partitions."
        )
    if 2 * gone >= members:
        outcome = (
            "they will exit when it heals, and the writes that they acknowledged during the "
            "split will be lost"
        )
        if 2 * gone > members:
            outcome = (
                "they will ignore the removal, and the cluster will stay split. If they have all "
                "restarted since the split began, they will exit when it heals"
            )
        lines.append(
            f"  This removes {gone} of the {members} nodes in the ring. If the removed nodes are "
            f"still running behind a network split, {outcome}."
        )
    lines.extend(f"  {line}" for line in _old_directory_lines(preview["nodes"], former))
    return lines


def loss_preview(view: ClusterView, now: int) -> dict[str, Any]:
    """Return a JSON document that describes the losses that `forget --accept-loss` would accept."""
    nodes = [view.nodes[name] for name in member_agreement(view, now).observers]
    partitions: set[int] = set()
    awaited: set[NodeId] = set()
    new_disks: set[NodeId] = set()
    other_nodes: set[NodeId] = set()
    blocked_keys = 0
    for node in nodes:
        other_nodes.update(other.name for other in node.other_clusters)
        new_disks.update(node.new_disks)
        for loss in node.lost_partitions or ():
            if loss.state != "returning":
                partitions.update(loss.partitions)
                awaited.update(loss.awaited)
        if node.voting is not None and node.voting.blocked_keys:
            blocked_keys = node.voting.blocked_keys
            awaited.update(set(node.voting.founders) - {each.name for each in nodes})
    emptied = {node.name for node in nodes if node.unproven and node.name in new_disks}
    emptied.update(assess(view, now).wiped)
    return {
        "partitions": sorted(partitions),
        "new_disks": sorted(emptied, key=natural_sort_key),
        "blocked_keys": blocked_keys,
        "corrupt_keys": max((node.blocked_keys for node in nodes), default=0),
        "other_cluster": sorted(other_nodes, key=natural_sort_key),
        "discarded_writes": max((node.discarded_writes for node in nodes), default=0),
        "awaited": sorted(awaited, key=natural_sort_key),
        "done": False,
    }


def loss_reporters(view: ClusterView, now: int) -> list[NodeView]:
    """Return the running nodes that have to accept a loss. A master comes
    last, because its acceptance starts the election that depends on the other nodes.
    """
    nodes = [view.nodes[name] for name in member_agreement(view, now).observers]
    reporters: list[NodeView] = []
    for node in sorted(nodes, key=lambda node: node.rule.leads):
        has_corruption = node.voting and (node.voting.corrupt_records or node.voting.blocked_keys)
        has_record = node.other_clusters or node.discarded_writes or node.blocked_keys
        if has_corruption or has_record or node.lost_partitions is not None:
            reporters.append(node)
    return reporters


def format_loss_preview(preview: dict[str, Any], view: ClusterView, now: int) -> list[str]:
    """Describe the effects of accepting the cluster's losses."""
    lines = ["Effects of accepting the loss:"]
    if partitions := preview["partitions"]:
        subject = counted(len(partitions), "partition")
        ring = most_common_ring(view.nodes, now)
        if ring is not None and len(partitions) == ring.partitions:
            loss = f"all {subject} might lack writes"
        else:
            loss = f"{subject} might lack writes: {', '.join(map(str, partitions))}"
        lines.append(f"  The nodes will stop reporting that {loss}.")
    if names := preview["new_disks"]:
        lines.append(
            "  The nodes will stop reporting that keys might have been lost with the old data "
            f"of {joined(names, len(names))}."
        )
    if partitions or names:
        lines.append("  A data directory that has been replaced can never be used again.")
    if count := preview["blocked_keys"]:
        lines.append(
            f"  The master will serve the remaining copies of {counted(count, 'key')} with corrupt "
            "records. Any later writes that those copies lack will be lost."
        )
    if count := preview.get("corrupt_keys"):
        lines.append(
            f"  The master will treat {counted(count, 'key')} with corrupt records as absent, even "
            "if a follower has a copy."
        )
    if names := preview.get("other_cluster"):
        lines.append(
            f"  The nodes will stop reporting the other cluster of {joined(names, len(names))}, "
            "until they meet it again. Its data stays unchanged."
        )
    if count := preview.get("discarded_writes"):
        lines.append(
            f"  The nodes will stop reporting the discarded writes to {counted(count, 'key')}."
        )
    if names := preview["awaited"]:
        lines.append(f"  To recover data instead, start {joined(names, len(names))}.")
    return lines


def transfers_json(view: ClusterView, now: int) -> list[dict[str, Any]]:
    """Return the JSON entry of each node that is receiving partitions, draining or storing hints."""
    del now
    return [
        {
            "node": node.name,
            "filling": node.filling,
            "partitions": list(node.filling_partitions),
            "waiting_on": node.waiting_on,
            "hints": {depth.target: depth.count for depth in node.hints},
            "transfers": [_transfer_json(node.transfers[p]) for p in sorted(node.transfers)],
            "drain": _drain_json(node.drain),
        }
        for node in view.nodes.values()
        if node.filling or node.hints or node.transfers or node.drain
    ]


def _transfer_json(row: TransferRow) -> dict[str, Any]:
    return {
        "partition": row.partition,
        "state": row.state,
        "source": row.source,
        "merged": list(row.merged),
        "needed": row.needed,
        "keys": row.keys,
        "bytes": row.size,
        "bytes_per_s": row.rate,
        "eta_s": None if row.eta_us is None else row.eta_us / 1e6,
        "waiting_on": row.waiting_on,
    }


def _drain_json(row: DrainRow | None) -> dict[str, Any] | None:
    if row is None:
        return None
    return {
        "leaving": row.leaving,
        "done": row.done,
        "partitions": row.partitions,
        "hints": row.hints,
        "waiting_on": row.waiting_on,
    }


def transfers_text(node_transfers: list[dict[str, Any]]) -> list[str]:
    """Format one line per node, and one line per active or waiting transfer."""
    if not node_transfers:
        return ["No node reports a partition transfer or a pending hint."]
    lines: list[str] = []
    for entry in node_transfers:
        parts: list[str] = []
        if entry["filling"]:
            waiting = f", waiting for {entry['waiting_on']}" if entry["waiting_on"] else ""
            parts.append(f"receiving {counted(entry['filling'], 'partition')}{waiting}")
        if entry["drain"]:
            parts.append(_drain_text(entry["drain"]))
        parts += [
            f"storing {counted(count, 'hint')} for {target}"
            for target, count in entry["hints"].items()
        ]
        if not parts:
            parts.append("receiving data from nodes that no longer own partitions")
        lines.append(f"{entry['node']}  {'; '.join(parts)}")
        lines += [
            f"      {_format_transfer(row)}"
            for row in entry["transfers"]
            if row["state"] != "queued"
        ]
        if queued := sum(row["state"] == "queued" for row in entry["transfers"]):
            lines.append(f"      {counted(queued, 'partition')} queued for transfer")
    return lines


def unread_transfers_warning(view: ClusterView, now: int) -> str:
    """Name the members whose transfers are unknown, or return an empty string."""
    states = node_states(view, now)
    read = {name for name, node in view.nodes.items() if node.reported_at}
    unread = [name for name, state in states.items() if name not in read and state.word != "left"]
    if not unread:
        return ""
    command = own_command("status", any_address(view, now))
    return (
        f"Cannot read the transfers and hints of {', '.join(unread)}. Run {command} for the cause."
    )


def _format_transfer(row: dict[str, Any]) -> str:
    text = f"partition {row['partition']}: "
    if row["state"] == "cancelled":
        return text + row["waiting_on"]
    if row["state"] == "waiting":
        return f"{text}waiting for {row['waiting_on']}"
    text += f"from {row['source']}, {counted(row['keys'], 'key')}, {counted(row['bytes'], 'byte')}"
    if row["bytes_per_s"]:
        text += f", {row['bytes_per_s']:,} bytes/s"
    if row["eta_s"] is not None:
        text += f", {row['eta_s']:.1f} s left"
    return text


def _drain_text(drain: dict[str, Any]) -> str:
    if drain["done"]:
        return "drained"
    text = "draining"
    if drain["partitions"]:
        text += f", {counted(drain['partitions'], 'partition')} left to transfer"
    return text + (f", waiting for {drain['waiting_on']}" if drain["waiting_on"] else "")
