"""Reports the rooms that the Elixir nodes list to their dashboard, whose polls can't read rooms."""

from __future__ import annotations

from collections.abc import Iterator

from cluster.facts.node import RoomExited, RoomStarted
from cluster.lab.beam.options import LOOPBACK
from cluster.observe.polling.poll import LoggedFact
from cluster.observe.state.nodes.agreement import is_live
from cluster.observe.view.model import ClusterView
from cluster.values.members import NodeId
from cluster.values.rooms import Token


class RoomReporter:
    """Compares each node's latest list of rooms with a view. This class does no I/O.

    The view forgets a node's rooms whenever that node responds again, so the lists are kept.
    """

    def __init__(self) -> None:
        self._rooms_by_node: dict[NodeId, frozenset[str]] = {}
        self._token = 0

    def on_line(self, line: str) -> None:
        match line.split():
            case ["runs", name, *rooms]:
                self._rooms_by_node[NodeId(f"{name}@{LOOPBACK}")] = frozenset(rooms)
            case _:
                pass

    def missing_facts(self, view: ClusterView, now: int) -> list[LoggedFact]:
        """Return the starts and the exits that the view lacks. A moved room starts before it exits."""
        starts: list[LoggedFact] = []
        exits: list[LoggedFact] = []
        for name, node in view.nodes.items():
            if node.process == "gone":
                self._rooms_by_node.pop(name, None)
            if name not in self._rooms_by_node or node.cannot_respond or not is_live(node, now):
                continue
            listed, shown = self._rooms_by_node[name], set(_rooms_on(view, name))
            for room in sorted(listed - shown):
                self._token += 1
                reason = "died" if _has_lost_host(view, room) else "opened"
                started = RoomStarted(room, "quiz", Token(self._token, name, 1), reason, 0, 0)
                starts.append(LoggedFact(now, name, started, "polled"))
            for room in sorted(shown - listed):
                exited = RoomExited(room, Token(self._token + 1, name, 1), "lost")
                exits.append(LoggedFact(now, name, exited, "polled"))
        return [*starts, *exits]


def _rooms_on(view: ClusterView, node: NodeId) -> Iterator[str]:
    for room in view.rooms.by_name.values():
        for instance in room.instances:
            if (instance.node, instance.epoch) == (node, view.nodes[node].epoch):
                yield room.name


def _has_lost_host(view: ClusterView, name: str) -> bool:
    room = view.rooms.by_name.get(name)
    return room is not None and any(view.nodes[each.node].cannot_respond for each in room.instances)
