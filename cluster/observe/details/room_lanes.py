"""Lays out rooms in one lane per node, in ring order.

An instance on a dead node is an orphan until the room runs elsewhere. A room that has just moved
stays briefly in its old lane, so that the user can follow the move.
"""

from __future__ import annotations

from typing import Final, Literal, NamedTuple

from cluster.observe.health.problems.rooms import is_instance_running, room_host_liveness
from cluster.observe.state.data.coverage import is_serving, most_common_ring
from cluster.observe.state.nodes.agreement import MemberViews, member_agreement
from cluster.observe.view.model import ClusterView
from cluster.observe.view.rooms import RoomMove, RoomView
from cluster.protocol.store.ring import partition_of
from cluster.values.members import NOBODY, NodeId
from cluster.values.rooms import room_key

LINGER_US: Final = 1_200_000
"""Microseconds for which a room that has just moved is marked in its old and new lanes."""

RoomMark = Literal[
    "serving", "arrived", "starting", "moving", "left", "orphan", "behind", "twin", "failed"
]
"""The display state of a room in a lane.

- `left`: the room has moved to `RoomCell.to`.
- `orphan`: the room's node died, and no other node serves the room yet.
- `behind`: a stale instance on a stopped or fenced node, while the room runs elsewhere.
"""


class RoomCell(NamedTuple):
    """A room as it is displayed in one node's list of rooms."""

    ring_position: int
    room: str
    mark: RoomMark
    to: NodeId = NOBODY
    """The node to which the room is moving or has moved."""


def room_cells_by_node(
    view: ClusterView, now: int, membership: MemberViews
) -> dict[NodeId, list[RoomCell]]:
    """Return the rooms to display for each node, sorted by their position on the hash ring. The
    nodes keep the order of the cluster view.
    """
    alive = room_host_liveness(view, now, membership)
    rooms = view.rooms
    cells_by_node: dict[NodeId, list[RoomCell]] = {name: [] for name in view.nodes}
    arrivals = _recently_finished_moves(view, now)
    epochs = {name: view.nodes[name].epoch for name, counts in alive.items() if counts}
    for name, room in rooms.by_name.items():
        if len(room.instances) == 1:
            instance = room.instances[0]
            node = instance.node
            steady = instance.state == "serving" and name not in arrivals
            if steady and epochs.get(node, instance.epoch + 1) <= instance.epoch:
                cells_by_node[node].append(RoomCell(room.ring_position, name, "serving"))
                continue
        _add_instance_cells(view, room, alive, cells_by_node, arrivals)
    for move in arrivals.values():
        lane = cells_by_node.get(move.source)
        room = rooms.by_name.get(move.room)
        if lane is None or room is None or any(p.node == move.source for p in room.instances):
            continue
        lane.append(RoomCell(move.ring_position, move.room, "left", move.to))
    for lane in cells_by_node.values():
        lane.sort()
    return cells_by_node


def current_room_moves(view: ClusterView, now: int) -> dict[tuple[NodeId, NodeId], list[RoomMove]]:
    """Return the room moves that are in progress or have just finished.

    The moves are grouped by (source node, destination node), and the oldest group comes first.
    """
    routes: dict[tuple[NodeId, NodeId], list[RoomMove]] = {}
    for move in view.rooms.latest_moves.values():
        started = move.began <= now and not move.abandoned
        if started and (not move.ended or now - move.ended < LINGER_US):
            routes.setdefault((move.source, move.to), []).append(move)
    return routes


def _recently_finished_moves(view: ClusterView, now: int) -> dict[str, RoomMove]:
    """Return the moves that completed within the last `LINGER_US`, by room name."""
    return {
        move.room: move
        for move in view.rooms.latest_moves.values()
        if move.ended and not move.abandoned and 0 <= now - move.ended < LINGER_US
    }


def _add_instance_cells(
    view: ClusterView,
    room: RoomView,
    alive: dict[NodeId, bool],
    cells_by_node: dict[NodeId, list[RoomCell]],
    recent_moves: dict[str, RoomMove],
) -> None:
    running = (each for each in room.instances if is_instance_running(view, each, alive))
    served = [each.node for each in running if each.state == "serving"]
    for instance in room.instances:
        lane = cells_by_node.get(instance.node)
        if lane is None:
            continue
        mark: RoomMark = instance.state
        if mark != "failed" and not is_instance_running(view, instance, alive):
            mark = "behind" if served else "orphan"
        elif mark == "moving" and instance.to in served:
            mark = "left"
        elif mark == "serving" and len(served) > 1:
            mark = "twin"
        elif (
            mark == "serving" and (move := recent_moves.get(room.name)) and move.to == instance.node
        ):
            mark = "arrived"
        lane.append(RoomCell(room.ring_position, room.name, mark, instance.to))


def adjacent_room(view: ClusterView, now: int, node: NodeId | None, room: str, step: int) -> str:
    """Return the name of the next or previous room for keyboard navigation.

    After a node's last room, the selection continues with the adjacent node. If no room is
    selected, it starts at `node`. Rooms that have moved away are skipped. Return an empty string if
    there are no rooms.
    """
    order: list[str] = []
    first = ""
    for name, lane in room_cells_by_node(view, now, member_agreement(view, now)).items():
        selectable = [cell.room for cell in lane if cell.mark not in ("left", "behind")]
        if name == node and selectable:
            first = selectable[0 if step > 0 else -1]
        order += [candidate for candidate in selectable if candidate not in order[-1:]]
    if not order:
        return ""
    if room not in order:
        return first or order[0 if step > 0 else -1]
    return order[(order.index(room) + step) % len(order)]


class RoomPlacement(NamedTuple):
    """The partition and the node to which the ring assigns a room."""

    partition: int
    partitions: int
    node: NodeId
    """The first available owner of the partition, or the first owner if none is available."""


def locate_room(view: ClusterView, room: str, now: int) -> RoomPlacement | None:
    """Return the node to which the current ring assigns a room, or None if there is no ring."""
    ring = most_common_ring(view.nodes, now)
    if ring is None:
        return None
    partition = partition_of(room_key(room), ring.partitions)
    membership = member_agreement(view, now)
    owners = [ring.members[index] for index in ring.owners[partition]]
    available = [n for n in owners if n in view.nodes and is_serving(view.nodes[n], membership)]
    return RoomPlacement(partition, ring.partitions, (available or owners)[0])
