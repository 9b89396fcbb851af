"""Chooses the one action that an operator should take next. This module does no I/O.

Problems often occur together, and their remedies can conflict. For example, leaving maintenance mode
restores a quorum, but it also puts incomplete copies into service. The next step is therefore chosen
from the state of the whole cluster, and all other findings have no step.

Steps that bring copies back come first, and steps that give up a copy come last. A step contains no
counter, so its text changes only when the operator has something new to do.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Final, NamedTuple
from urllib.parse import quote

from msgspec.structs import replace

from cluster.observe.polling.grouping import sort_nodes
from cluster.util.grammar import joined
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.couchdb.availability import Severity, find_replica_shortage
from masterless.adapters.couchdb.cluster_state import ClusterState
from masterless.adapters.couchdb.copies import ReplicaStates, Shard
from masterless.adapters.couchdb.phrases import describe_databases
from masterless.adapters.couchdb.recovery import CatchUpProgress

_SETTING: Final = "couchdb/maintenance_mode"
_REPLACE: Final = '"Replace a node" in `help couchdb`'
_RECOVER: Final = '"Recover hidden documents" in `help couchdb`'
_JOIN: Final = '"Add a node that has its own databases" in `help couchdb`'
_SHORTAGES: Final = ("no-live-copy", "below-quorum", "copies-down", "idle-member-down")
OldAndNewName = tuple[NodeId, NodeId]


class RepairStep(NamedTuple):
    """An action for the operator."""

    actions: Sequence[str]
    """The parts of the step, in the order in which to take them."""
    short: str
    subcodes: tuple[str, ...]
    """The subcodes of the findings that the action resolves."""
    medium: str = ""
    """A form of `actions` that is longer than `short`, or an empty string."""
    nodes: tuple[NodeId, ...] = ()
    """The absent nodes that the action brings back."""


def choose_repair_step(
    state: ClusterState,
    findings: Sequence[Finding],
    catch_ups: Sequence[CatchUpProgress],
    faults: Mapping[Shard, ReplicaStates],
) -> RepairStep | None:
    """Return the next action, or None if no node or copy needs one."""
    absent = _absent_nodes_of_worst_failure(state, findings)
    rejoin = _step_to_restore_nodes(state, absent, catch_ups, has_disk_faults=bool(faults))
    if rejoin and (others := sort_nodes({*state.down}.difference(absent))):
        rejoin = rejoin._replace(actions=[*rejoin.actions, f"then bring back {joined(others)}"])
    rejoin = rejoin._replace(nodes=absent) if rejoin else _step_to_reconnect(state)
    return (
        _step_to_stop_divergence(state)
        or _with_address_check(state, rejoin)
        or _step_to_repair_disks(faults)
        or _step_to_fix_shard_map(state)
        or _step_to_recover_documents(state)
        or _step_to_prevent_join(state)
        or _step_to_move_shards(state, catch_ups)
        or _step_to_finish_catch_up(state, catch_ups)
        or _step_to_join(state)
    )


def replace_repair_advice(findings: Sequence[Finding], step: RepairStep | None) -> list[Finding]:
    """Return the findings with `step` on the first alarm that it resolves, and with no other step.

    If `step` is None, the first alarm that has a step of its own keeps that step. Without an alarm,
    the first such notice does.
    """
    alarms = [finding for finding in findings if finding.alarm]
    if step is None:
        chosen = advised = next((each for each in alarms or findings if each.next_step), None)
    else:
        resolved = [finding for finding in alarms if finding.subcode in step.subcodes]
        own = [finding for finding in resolved if not {*finding.nodes}.isdisjoint(step.nodes)]
        chosen = next(iter(own or resolved or alarms), None)
        advised = chosen and replace(
            chosen.with_steps(step.actions), first_step=step.medium, short_step=step.short
        )
    return [
        advised if advised and finding is chosen else replace(finding, next_step="", short_step="")
        for finding in findings
    ]


def _absent_nodes_of_worst_failure(
    state: ClusterState, findings: Sequence[Finding]
) -> tuple[NodeId, ...]:
    absent = (state.hung & state.members).union(state.down)
    for finding in findings:
        if finding.subcode in (*_SHORTAGES, "member-hung") and not absent.isdisjoint(finding.nodes):
            return sort_nodes(absent.intersection(finding.nodes))
    return sort_nodes(absent)


def _holds_last_complete_copy(
    state: ClusterState, nodes: Collection[NodeId], catch_ups: Sequence[CatchUpProgress]
) -> bool:
    """Return whether one of `nodes` owns a range that has no complete copy on a running node."""
    incomplete = (each.node for each in catch_ups if each.may_lack_documents)
    unusable = frozenset((*state.down, *state.hung, *state.removed_owners, *incomplete))
    shortage = find_replica_shortage(state.maps, unusable, Severity.NO_COPY)
    return shortage is not None and not shortage.owners.isdisjoint(nodes)


def _step_to_stop_divergence(state: ClusterState) -> RepairStep | None:
    if not state.databases_created_twice:
        return None
    databases = state.databases_created_twice
    nodes = sort_nodes({n for name in databases for n in state.nodes_with_divergent_map(name)})
    name = databases[0] if len(databases) == 1 else describe_databases(databases)
    short = f"stop writing to {name} on {joined(nodes, 1)}"
    actions = (
        f"stop writing to {name} on {joined(nodes)}",
        f"replicate {name} in both directions before the nodes reconnect, because that hides one "
        "side's documents",
    )
    return RepairStep(actions, short, ("created-twice",))


def _step_to_restore_nodes(
    state: ClusterState,
    absent: Sequence[NodeId],
    catch_ups: Sequence[CatchUpProgress],
    *,
    has_disk_faults: bool,
) -> RepairStep | None:
    if hung := sort_nodes(state.hung.intersection(absent)):
        short = f"resume or restart {joined(hung, 1)}"
        subcodes = (*_SHORTAGES[:2], "member-hung")
        checks = "if the log shows no cause, check the process state (ps), the load and the network"
        actions = (checks, f"if the process hangs, resume or restart {joined(hung)}")
        return RepairStep(actions, short, subcodes)
    if not (down := absent):
        return None
    # The losing revision of a shard map can name a node that the winning revision doesn't.
    is_certain = state.maps.complete and not state.shard_map_conflicts
    if is_certain and {*down} <= {*state.idle_members}:
        actions = (f"start {joined(down)}", "if a name is no longer in use, delete it from _nodes")
        return RepairStep(actions, f"start {joined(down, 1)}, or delete it from _nodes", _SHORTAGES)
    if is_certain and (renamed := _find_renamed_node(state)):
        old, new = renamed
        restore = f"if {new} is the same node under a new name, restore -name in its vm.args"
        return RepairStep([f"start {old}", restore], f"start {old}", _SHORTAGES)
    start, short = f"start {joined(down)}", f"start the {len(down)} dead nodes"
    short = start if len(down) == 1 else short
    if not state.stopped.issuperset(down):
        text = f"check whether {joined(down)} can be reached from the other nodes' hosts"
        short = f"check {joined(down, 1)}"
        return RepairStep(
            [text, "if a node has stopped, start it with its own data directory"], short, _SHORTAGES
        )
    if _holds_last_complete_copy(state, down, catch_ups):
        data = "its data directory, which holds"
        data = data if len(down) == 1 else "their data directories, which hold"
        return RepairStep([f"{start} with {data} the only copies"], short, _SHORTAGES, start)
    if len(state.down) > 1 or state.hung or has_disk_faults or not is_certain:
        return RepairStep([start], short, _SHORTAGES)
    return RepairStep([start, f"if it is lost, see {_REPLACE}"], short, _SHORTAGES)


def _find_renamed_node(state: ClusterState) -> OldAndNewName | None:
    """Return an absent owner and a running node that owns nothing, if they could be the same node."""
    idle = [name for name in state.idle_members if name in state.replies]
    if len(state.down) == len(idle) == 1 and state.maps.copy_counts.keys() == {*state.down}:
        return state.down[0], idle[0]
    return None


def _step_to_reconnect(state: ClusterState) -> RepairStep | None:
    missing = {name: peers for name in state.replies if (peers := state.disconnected_peers(name))}
    if not missing:
        return None
    name, peers = next(iter(missing.items()))
    retry = f"send GET /_node/{peers[0]}/_system on {name}"
    if len({frozenset((node, peer)) for node in missing for peer in missing[node]}) > 1:
        retry += ", and likewise for every other pair of disconnected nodes"
    actions = (
        "check that the nodes reach each other's port 4369 and distribution port, and have the same "
        "cookie in vm.args",
        f"to retry at once, {retry}",
        "create no database until the nodes reconnect",
    )
    return RepairStep(
        actions, "check the nodes' ports and cookies", (*_SHORTAGES[:2], "not-connected")
    )


def _with_address_check(state: ClusterState, step: RepairStep | None) -> RepairStep | None:
    """Put the check for changed addresses first, if a disconnected node is absent from its address."""
    if step is None or not state.absent_from_address:
        return step
    restore = (
        "if an address has changed, restore the old one; don't rename the node, because the shard "
        "maps contain its name"
    )
    first, *rest = step.actions
    actions = (restore, f"if no address has changed, {first}", *rest)
    return step._replace(actions=actions, short="check for changed addresses", medium="")


def _step_to_repair_disks(faults: Mapping[Shard, ReplicaStates]) -> RepairStep | None:
    if not (nodes := sort_nodes(node for copies in faults.values() for node in copies)):
        return None
    actions = [
        f"check the free disk space and the log of {joined(nodes)}, and keep the shard files"
    ]
    if not any(copy.error for copies in faults.values() for copy in copies.values()):
        database = quote(min(faults).database, safe="")
        compact = f"if there is space again, run POST /{database}/_compact"
        if others := sorted({shard.database for shard in faults} - {min(faults).database}):
            compact += f", and likewise for {describe_databases(others)}"
        actions.append(compact)
    short = f"check the disk of {joined(nodes, 1)}"
    return RepairStep(
        actions, short, ("no-writable-copy", "write-failed", "copy-unreadable"), short
    )


def _step_to_prevent_join(state: ClusterState) -> RepairStep | None:
    warnings = {
        name: f"don't add {name} to _nodes while it has its own {describe_databases(databases)}"
        for name in state.outsiders
        if (databases := state.databases_conflicting_with(name))
    }
    if not warnings:
        return None
    *actions, last = warnings.values()
    short = f"don't add {joined([*warnings], 1)}"
    return RepairStep([*actions, f"{last}; follow {_JOIN}"], short, ("same-name",))


def _step_to_join(state: ClusterState) -> RepairStep | None:
    if not state.outsiders:
        return None
    text = "remove the node from the address"
    replies = state.outsiders.values()
    if any(reply.membership.cluster_nodes - state.members - {reply.name} for reply in replies):
        reason = "it belongs to another cluster, and adding it would merge the two"
    elif not all(reply.maps.complete for reply in (*replies, *state.replies.values())):
        reason = "adding it could hide documents, and its databases haven't been compared yet"
    elif len(replies) > 1:
        check = "check one node at a time before you add it, because their databases can conflict"
        return RepairStep([text, check], text, ("not-a-member",))
    else:
        return RepairStep(
            ["add the node to _nodes", f"alternatively, {text}"],
            "add the node to _nodes",
            ("not-a-member",),
        )
    return RepairStep([f"{text}; {reason}"], text, ("not-a-member",))


def _step_to_fix_shard_map(state: ClusterState) -> RepairStep | None:
    if not state.maps.invalid_databases:
        return None
    text = f"correct /_node/_local/_dbs/{quote(state.maps.invalid_databases[0], safe='')}"
    return RepairStep([text], "correct the shard map", ("map-invalid",))


def _step_to_recover_documents(state: ClusterState) -> RepairStep | None:
    if not state.shard_map_conflicts:
        return None
    return RepairStep([f"follow {_RECOVER}"], f"see {_RECOVER}", ("map-conflict",))


def _step_to_move_shards(
    state: ClusterState, catch_ups: Sequence[CatchUpProgress]
) -> RepairStep | None:
    # A map that hasn't been read yet could show that the removed node has the only copies.
    if not (removed := state.removed_owners) or not state.maps.complete:
        return None
    subcodes = (*_SHORTAGES[:2], "removed-owner")
    if _holds_last_complete_copy(state, removed, catch_ups):
        names = joined(removed)
        actions = (f"start {names} with the only copies", f"add {names} to _nodes again")
        short = f"add {joined(removed, 1)} to _nodes again"
        return RepairStep(actions, short, subcodes)
    candidates = {
        *state.idle_members,
        *state.in_maintenance,
    } - state.maps.nodes_sharing_ranges_with(removed)
    if len(removed) > 1 or len(candidates) != 1:
        return RepairStep([f"follow {_REPLACE}"], f"see {_REPLACE}", subcodes)
    (old,), (new,) = removed, candidates
    if new not in state.in_maintenance:
        text = f"set {_SETTING} to true on {new} (step 2 of {_REPLACE})"
        return RepairStep([text], f"put {new} in maintenance mode", subcodes)
    text = f"replace {old} with {new} in each shard map (step 3 of {_REPLACE})"
    return RepairStep([text], f"move the shards to {new}", subcodes)


def _step_to_finish_catch_up(
    state: ClusterState, catch_ups: Sequence[CatchUpProgress]
) -> RepairStep | None:
    subcodes = (*_SHORTAGES[:2], "maintenance-mode", "catching-up", "copies-behind")
    if ready := sort_nodes(c.node for c in catch_ups if c.is_done and c.in_maintenance):
        text = f"set {_SETTING} to false on {joined(ready)}"
        short = f"end maintenance mode on {joined(ready, 1)}"
        return RepairStep([text], short, subcodes)
    for each in catch_ups:
        if each.in_maintenance and each.unevenly_split and not each.remaining:
            short = f"split the remaining copies of {each.unevenly_split[0]}"
            text = f"keep maintenance mode on, and {short}, so that masterless can compare them"
            return RepairStep([text], short, subcodes)
    pending = [c for c in catch_ups if not c.is_done and (c.may_lack_documents or not c.blockers)]
    pending = [c for c in pending if c.remaining or c.blockers]
    if unread := sort_nodes(n for c in pending for n in c.blockers if n not in state.replies):
        text = f"let masterless read {joined(unread)}, so that it can compare the copies"
        return RepairStep([text], f"let masterless read {joined(unread, 1)}", subcodes)
    remedy: tuple[str, ...] = ()
    if behind := max((c for c in pending if c.is_behind), key=lambda c: c.is_stalled, default=None):
        short = f"run POST /{quote(behind.databases[0], safe='')}/_sync_shards"
        lagging = [c for c in pending if c.is_behind and c.is_stalled == behind.is_stalled]
        check = f"check the free disk space and the log of {joined([c.node for c in lagging])}"
        sync = short
        if others := sorted(
            {name for c in lagging for name in c.databases} - {behind.databases[0]}
        ):
            sync += f", and likewise for {describe_databases(others)}"
        if behind.is_stalled:
            return RepairStep(
                [f"{check}, because the copies make no progress", sync], short, subcodes
            )
        remedy = (f"if they make no progress, {check}", f"if they still make none, {sync}")
    if not (nodes := sort_nodes(c.node for c in pending)):
        return None
    text = f"wait for the copies on {joined(nodes)} to catch up"
    if any(c.in_maintenance for c in pending):
        text = f"keep maintenance mode on, and {text}"
    return RepairStep([text, *remedy], f"wait for {joined(nodes, 1)} to catch up", subcodes, text)
