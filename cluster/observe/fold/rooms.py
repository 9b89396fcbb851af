"""Folds facts about rooms: where each room runs, its moves, and the recovery of a dead node's
rooms.

Each fact changes one room and a few counters, so its cost doesn't depend on the number of rooms.
The tables are copied at most once per batch. A `RoomInstance` is one instance of a room, as its node
last reported it. The instance of a dead process stays until the room serves on another node.
`cluster.observe.health.problems.rooms` decides at drawing time whether an instance is still valid and whether a room
runs twice, because a stored flag could become stale.
"""

from __future__ import annotations

from bisect import insort
from collections.abc import Mapping

from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.facts.node import (
    NameFenced,
    NameLost,
    NameRegistered,
    NameWon,
    RoomCheckpointed,
    RoomExited,
    RoomMoveBegan,
    RoomMoved,
    RoomMoveFailed,
    RoomStarted,
    SnapshotTaken,
    SupervisorEscalated,
)
from cluster.observe.fold.events import RoomEvent, RoomEventBursts
from cluster.observe.view.model import NodeView
from cluster.observe.view.rooms import (
    FLIGHTS_MAX,
    PLACES_MAX,
    RECOVERIES_MAX,
    ROOMS_SEEN_MAX,
    TRAIL_MAX,
    RecoveryBasis,
    RoomInstance,
    RoomMove,
    RoomMoveKind,
    RoomsRecovery,
    RoomsView,
    RoomView,
)
from cluster.protocol.store.ring import key_hash
from cluster.values.members import NOBODY, MemberRecord, MemberState, NodeId
from cluster.values.rooms import room_key

_NodeViews = Mapping[NodeId, NodeView]


class RoomsViewBuilder:
    """Builds the next `RoomsView` during one call of `fold`."""

    def __init__(self, rooms: RoomsView) -> None:
        self.old = rooms
        self._changed = False
        self._by_name = rooms.by_name
        self._irregular = rooms.irregular
        self._room_counts = rooms.instance_counts
        self._moves = rooms.latest_moves
        self.bursts = RoomEventBursts(rooms.bursts)
        self.recoveries = RoomRecoveryTracker(rooms.recoveries)
        self._unseen = rooms.unseen

    def build_view(self, now: int) -> RoomsView:
        """Return the new view of the rooms, or the old object if nothing has changed."""
        bursts = self.bursts.active_bursts(now)
        recoveries = self.recoveries.build()
        same = bursts is self.old.bursts and recoveries is self.old.recoveries
        if same and not self._changed:
            return self.old
        return RoomsView(
            by_name=self._by_name,
            irregular=self._irregular,
            instance_counts=self._room_counts,
            latest_moves=self._moves,
            recoveries=recoveries,
            bursts=bursts,
            unseen=self._unseen,
        )

    def _copy_on_write(self) -> None:
        """Copy the tables before the first change."""
        if self._changed:
            return
        self._changed = True
        self._by_name = dict(self._by_name)
        self._irregular = dict(self._irregular)
        self._room_counts = dict(self._room_counts)
        self._moves = dict(self._moves)

    def _store_room(self, old: RoomView | None, new: RoomView) -> None:
        """Store the new state of a room, and update the counters."""
        name = new.name
        if len(new.instances) > 1:
            new = _without_unclaimed_starts(new)
        self._by_name[name] = new
        before = old.instances if old is not None else ()
        if len(new.instances) == 1 and new.instances[0].state == "serving":
            self._irregular.pop(name, None)
        else:
            self._irregular[name] = None
        if len(before) != len(new.instances) or any(
            a.node != b.node for a, b in zip(before, new.instances, strict=True)
        ):
            self._adjust_instance_counts(before, -1)
            self._adjust_instance_counts(new.instances, 1)

    def _adjust_instance_counts(self, instances: tuple[RoomInstance, ...], delta: int) -> None:
        for instance in instances:
            self._room_counts[instance.node] = self._room_counts.get(instance.node, 0) + delta

    def _remove_room(self, room: RoomView) -> None:
        self._adjust_instance_counts(self._by_name.pop(room.name).instances, -1)
        self._irregular.pop(room.name, None)

    # --- Reports of a node about its rooms -------------------------------------------------------

    def record_checkpoint(self, fact: Fact, payload: RoomCheckpointed) -> None:
        old = self._by_name.get(payload.room)
        instance = _instance_on(old, fact.node) if old is not None else None
        if old is not None and instance is not None and instance.bytes != payload.bytes:
            self._copy_on_write()
            self._store_room(old, _with_instance(old, replace(instance, bytes=payload.bytes)))

    def apply_event(self, fact: Fact, payload: RoomEvent, nodes: _NodeViews) -> None:
        old = self._by_name.get(payload.room)
        self._copy_on_write()
        if not self._has_summary_log_line(fact, payload, old):
            self.bursts.add_event(fact, payload)
        if old is None:
            if not isinstance(payload, RoomStarted | NameRegistered | RoomMoveBegan):
                return  # The room started before the dashboard connected.
            if len(self._by_name) >= ROOMS_SEEN_MAX:
                self._unseen += 1
                return
            room = RoomView(payload.room, key_hash(room_key(payload.room)), trail=(fact,))
        else:
            room = replace(old, trail=(*old.trail, fact)[-TRAIL_MAX:])
        match payload:
            case RoomStarted():
                self._store_room(old, self._on_started(room, fact, payload, nodes))
            case RoomExited():
                remaining = self._on_exited(room, fact, payload, nodes)
                if remaining is None:
                    self._remove_room(room)
                else:
                    self._store_room(old, remaining)
            case RoomMoveBegan() | RoomMoved() | RoomMoveFailed():
                self._store_room(old, self._on_move_event(room, fact, payload))
            case NameRegistered() | NameWon() | NameLost() | NameFenced():
                self._store_room(old, self._apply_name_ownership_event(room, fact, payload))
            case SupervisorEscalated():
                self._store_room(old, room)

    def _on_started(
        self, room: RoomView, fact: Fact, payload: RoomStarted, nodes: _NodeViews
    ) -> RoomView:
        new = RoomInstance(fact.node, fact.epoch, payload.token, "serving", fact.at, payload.bytes)
        kept: list[RoomInstance] = []
        for instance in room.instances:
            if instance.node == fact.node:
                if instance.epoch != fact.epoch:
                    self.recoveries.try_record_recovered(instance, fact)
                continue
            is_stale = _has_host_exited(instance, nodes)
            if instance.state == "failed" and instance.token < payload.token:
                continue  # The room failed on that node and was opened again on this one.
            # After all nodes have restarted, a room can serve again under a lower token.
            replaced = instance.token < payload.token or (is_stale and instance.since < fact.at)
            if replaced and not instance.superseded_at:
                counted = self.recoveries.try_record_recovered(instance, fact)
                if instance.state == "moving" and instance.to == fact.node and not is_stale:
                    self._finish_move(room, fact.at)
                elif counted or is_stale:
                    self._record_move(room, "death", instance, fact.node, fact.at)
                instance = replace(instance, superseded_at=fact.at)
            if not is_stale or not instance.superseded_at:
                kept.append(instance)
        return replace(
            room,
            behaviour=payload.behaviour,
            instances=_cap_instance_count((*kept, new)),
            since=fact.at,
            why=payload.why,
            started_on=fact.node,
            took_us=payload.took_us,
        )

    def _on_exited(
        self, room: RoomView, fact: Fact, payload: RoomExited, nodes: _NodeViews
    ) -> RoomView | None:
        """Update a room's state after one of its instances has exited. Return the new state, or
        None if the room no longer exists.
        """
        if payload.why == "closed":
            remaining = [
                p for p in room.instances if p.node != fact.node and not _has_host_exited(p, nodes)
            ]
            return replace(room, instances=tuple(remaining), since=fact.at) if remaining else None
        instance = _instance_on(room, fact.node)
        if instance is None or instance.epoch != fact.epoch or instance.token > payload.token:
            return room
        match payload.why:
            case "crashed" | "escalated":
                return _with_instance(room, replace(instance, state="starting", since=fact.at))
            case "failed":
                return _with_instance(room, replace(instance, state="failed", since=fact.at))
            case "moved" | "lost":
                return _without_instance(room, fact.node, fact.at)

    def _on_move_event(
        self, room: RoomView, fact: Fact, payload: RoomMoveBegan | RoomMoved | RoomMoveFailed
    ) -> RoomView:
        instance = _instance_on(room, fact.node)
        match payload:
            case RoomMoveBegan(token=token, to=to, bytes=size):
                moving = RoomInstance(fact.node, fact.epoch, token, "moving", fact.at, size, to)
                self._record_move(room, "handoff", moving, to, 0)
                return _with_instance(room, moving)
            case RoomMoved(to=to, lost_us=lost_us):
                move = self._moves.get(room.name)
                if move is not None and move.source == fact.node:
                    ended = move.ended or fact.at
                    self._moves[room.name] = replace(move, to=to, ended=ended, lost_us=lost_us)
                # After a merge, the other instance kept serving, so there was no downtime.
                if move is None or move.kind == "handoff":
                    room = replace(room, lost_us=lost_us)
                if instance is None or instance.token > payload.token:
                    return room
                return _without_instance(room, fact.node, fact.at)
            case RoomMoveFailed():
                move = self._moves.get(room.name)
                if move is not None and move.source == fact.node and not move.ended:
                    self._moves[room.name] = replace(move, ended=fact.at, abandoned=True)
                if instance is None or instance.state != "moving":
                    return room
                return _with_instance(
                    room, replace(instance, state="serving", since=fact.at, to=NOBODY)
                )

    def _apply_name_ownership_event(
        self, room: RoomView, fact: Fact, payload: NameRegistered | NameWon | NameLost | NameFenced
    ) -> RoomView:
        instance = _instance_on(room, fact.node)
        if instance is not None and instance.epoch != fact.epoch:
            if self.recoveries.is_recovering(instance):
                return room  # The room is counted as recovered when it serves.
            instance = None
        match payload:
            case NameRegistered(token=token):
                if instance is None or instance.state == "failed":
                    new = RoomInstance(fact.node, fact.epoch, token, "starting", fact.at)
                    return replace(_with_instance(room, new), since=fact.at)
                return _with_instance(
                    room, replace(instance, token=max(instance.token, token), superseded_at=0)
                )
            case NameWon(token=token):
                if instance is None:
                    return room
                since = instance.since if instance.state == "serving" else fact.at
                token = max(instance.token, token)
                new = replace(instance, token=token, state="serving", since=since, superseded_at=0)
                return _with_instance(room, new)
            case NameLost(token=token, winner=winner):
                if instance is None or instance.token > token:
                    return room
                self._record_move(room, "merge", instance, winner, fact.at)
                return _without_instance(room, fact.node, fact.at)
            case NameFenced(by=by):
                if instance is None or instance.token >= by:
                    return room
                fenced_at = instance.superseded_at or fact.at
                new = replace(instance, state="starting", since=fact.at, superseded_at=fenced_at)
                return _with_instance(room, new)

    def _has_summary_log_line(self, fact: Fact, payload: RoomEvent, room: RoomView | None) -> bool:
        """Return whether a room event is already covered by a summary line in the log. Recoveries
        and merges of rooms have such lines.
        """
        match payload:
            case RoomStarted(why="died"):
                return room is not None and any(map(self.recoveries.is_recovering, room.instances))
            case RoomMoved(room=name):
                move = self._moves.get(name)
                return move is not None and move.source == fact.node and move.kind == "merge"
            case _:
                return False

    # --- Moves -----------------------------------------------------------------------------------

    def _record_move(
        self, room: RoomView, kind: RoomMoveKind, source: RoomInstance, to: NodeId, ended_us: int
    ) -> None:
        """Record that a room moves to another node. Only the latest move of each room is kept."""
        began = ended_us or source.since
        move = RoomMove(
            room.name, room.ring_position, kind, source.node, to, began, ended_us, source.bytes
        )
        self._moves.pop(room.name, None)
        self._moves[room.name] = move
        if len(self._moves) > FLIGHTS_MAX:
            del self._moves[next(iter(self._moves))]

    def _finish_move(self, room: RoomView, now: int) -> None:
        """Record that a moved room is now running on its new node. The old node reports the
        downtime later.
        """
        move = self._moves.get(room.name)
        if move is not None and not move.ended:
            self._moves[room.name] = replace(move, ended=now)

    # --- Node failures ---------------------------------------------------------------------------

    def on_member_changed(
        self, fact: Fact, member: MemberRecord, nodes: _NodeViews, silent_since_us: int
    ) -> None:
        """Update the rooms after a membership change.

        `silent_since_us` is the time at which a dead member stopped responding. If `silent_since_us` is 0, the death is
        ignored.
        """
        if member.state is MemberState.DEAD:
            node = nodes.get(member.name)
            if silent_since_us and (node is None or node.epoch <= member.epoch):
                self.start_room_recovery(member.name, "believed dead", silent_since_us, nodes)
        elif member.state is MemberState.ALIVE:
            self.recoveries.on_node_alive(member.name, member.epoch, fact.at)

    def start_room_recovery(
        self, node: NodeId, trigger: RecoveryBasis, now: int, nodes: _NodeViews
    ) -> None:
        """Start the recovery of the rooms of a node that has died or is marked as dead."""
        row = nodes.get(node)
        has_rooms = self._room_counts.get(node, 0)
        if not has_rooms or row is None or self.recoveries.has_recorded_death(node, row.epoch):
            return
        if trigger == "believed dead" and row.process == "paused" and row.process_since:
            # The rooms have not been served since the pause.
            trigger, now = "paused", row.process_since
        count = 0
        for room in list(self._by_name.values()):
            instance = _instance_on(room, node)
            if instance is not None and not instance.superseded_at:
                count += instance.state != "failed"
            # The dead node can no longer report that this instance stopped.
            elif instance is not None and trigger in ("killed", "gone"):
                self._copy_on_write()
                self._store_room(room, _without_instance(room, node, room.since))
        if count:
            self.recoveries.add_recovery(RoomsRecovery(node, row.epoch, now, trigger, count))

    # --- Snapshots -------------------------------------------------------------------------------

    def on_snapshot(self, fact: Fact, payload: SnapshotTaken) -> None:
        """Update the rooms from a node's full list of running rooms. Rooms that ran on the node
        before it restarted remain marked as awaiting recovery.
        """
        node, epoch = fact.node, fact.epoch
        rows = {row.room: row for row in payload.rooms}
        if not rows and not self._room_counts.get(node, 0):
            return
        self._copy_on_write()
        for room in list(self._by_name.values()):
            instance = _instance_on(room, node)
            if instance is None or instance.epoch != epoch or room.name in rows:
                continue
            remaining = _without_instance(room, node, fact.at)
            if remaining.instances:
                self._store_room(room, remaining)
            else:
                self._remove_room(room)
        for row in payload.rooms:
            old = self._by_name.get(row.room)
            if old is None and len(self._by_name) >= ROOMS_SEEN_MAX:
                self._unseen += 1
                continue
            room = old or RoomView(row.room, key_hash(room_key(row.room)), row.behaviour)
            room = replace(room, keep=row.keep or room.keep)
            instance = RoomInstance(node, epoch, row.token, row.state, row.since, row.bytes, row.to)
            known = _instance_on(room, node)
            if known is not None and known.epoch != epoch and self.recoveries.is_recovering(known):
                if row.state != "serving":
                    continue  # The room is counted as recovered when it serves.
                self.recoveries.try_record_recovered(known, fact)
            since = room.since if known is not None else row.since
            kind = row.behaviour or room.behaviour
            self._store_room(
                old, replace(_with_instance(room, instance), behaviour=kind, since=since)
            )


def _without_unclaimed_starts(room: RoomView) -> RoomView:
    """Remove the instances that haven't claimed a room, if another node serves that room.

    A snapshot lists a node's attempt to open a room. If the node abandons the attempt before it
    claims the room, no fact reports that, so the instance would remain forever.
    """
    if not any(each.state == "serving" for each in room.instances):
        return room
    kept = (each for each in room.instances if each.state != "starting" or each.token.number)
    return replace(room, instances=tuple(kept))


def _instance_on(room: RoomView, node: NodeId) -> RoomInstance | None:
    for instance in room.instances:
        if instance.node == node:
            return instance
    return None


def _with_instance(room: RoomView, new: RoomInstance) -> RoomView:
    """Return a copy of the room with the instance `new` added. Any earlier instance on the same
    node is replaced.
    """
    if not room.instances or (len(room.instances) == 1 and room.instances[0].node == new.node):
        return replace(room, instances=(new,))
    others = tuple(instance for instance in room.instances if instance.node != new.node)
    return replace(room, instances=_cap_instance_count((*others, new)))


def _without_instance(room: RoomView, node: NodeId, changed_us: int) -> RoomView:
    remaining = tuple(instance for instance in room.instances if instance.node != node)
    return replace(room, instances=remaining, since=changed_us)


def _cap_instance_count(instances: tuple[RoomInstance, ...]) -> tuple[RoomInstance, ...]:
    if len(instances) <= PLACES_MAX:
        return instances
    lowest = min(instances, key=lambda instance: instance.token)
    return tuple(instance for instance in instances if instance is not lowest)


def _has_host_exited(instance: RoomInstance, nodes: _NodeViews) -> bool:
    """Return whether the process that reported this instance has exited."""
    node = nodes.get(instance.node)
    return node is not None and (
        node.process == "gone" or node.departed or node.epoch > instance.epoch
    )


class RoomRecoveryTracker:
    """Tracks the recovery of each dead node's rooms during one call of `fold`.

    A recovery is timed from the first of these events: the lab reports a kill, the process is seen
    to exit, or a node marks the member as dead.
    """

    def __init__(self, previous: tuple[RoomsRecovery, ...]) -> None:
        self._known = previous
        self._times: dict[int, list[int]] = {}
        """The updated recovery times, by index in `_known`."""

    def build(self) -> tuple[RoomsRecovery, ...]:
        """Return all recoveries, or the original tuple if nothing has changed."""
        if not self._times:
            return self._known
        recoveries = list(self._known)
        for index, times in self._times.items():
            recoveries[index] = replace(recoveries[index], times=tuple(times))
        return tuple(recoveries)

    def has_recorded_death(self, node: NodeId, epoch: int) -> bool:
        """Return whether this death has already been recorded."""
        return any(r.node == node and r.epoch == epoch for r in self._known)

    def add_recovery(self, recovery: RoomsRecovery) -> None:
        """Add a recovery, and drop the oldest if there are too many."""
        surplus = max(0, len(self._known) + 1 - RECOVERIES_MAX)
        self._known = (*self._known[surplus:], recovery)
        self._times = {i - surplus: times for i, times in self._times.items() if i >= surplus}

    def on_node_alive(self, node: NodeId, epoch: int, now: int) -> None:
        """Stop tracking the recovery of a node's rooms, because the node was presumed dead but is
        alive.
        """
        for index, recovery in enumerate(self._known):
            if recovery.basis in ("killed", "gone"):
                continue  # The process has exited, so the record is outdated gossip.
            if recovery.node == node and recovery.epoch == epoch and not recovery.ended:
                self._replace_recovery(index, replace(recovery, ended=now))

    def is_recovering(self, instance: RoomInstance) -> bool:
        """Return whether a room instance was on a dead node whose rooms are still being restarted
        elsewhere.
        """
        return self._recovery_index(instance) >= 0

    def try_record_recovered(self, instance: RoomInstance, fact: Fact) -> bool:
        """Record that a room is running again on the fact's node. Return whether the room was being
        recovered from a dead node.
        """
        index = self._recovery_index(instance)
        if index < 0:
            return False
        recovery = self._known[index]
        times = self._times.get(index)
        if times is None:
            times = self._times[index] = list(recovery.times)
        insort(times, max(0, fact.at - recovery.began))
        if fact.node not in recovery.nodes:
            recovery = replace(recovery, nodes=(*recovery.nodes, fact.node))
        if len(times) >= recovery.rooms:
            recovery = replace(recovery, ended=fact.at)
        self._replace_recovery(index, recovery)
        return True

    def _recovery_index(self, instance: RoomInstance) -> int:
        for index in range(len(self._known) - 1, -1, -1):
            recovery = self._known[index]
            if recovery.node == instance.node and recovery.epoch == instance.epoch:
                return -1 if recovery.ended else index
        return -1

    def _replace_recovery(self, index: int, recovery: RoomsRecovery) -> None:
        self._known = (*self._known[:index], recovery, *self._known[index + 1 :])
