"""Makes a value appear on a node only after the arrow that carries it.

A message needs a few milliseconds, so its arrow and its effect belong to the same frame. The picture
therefore keeps the earlier values while the dots travel along the arrows.
"""

from __future__ import annotations

from typing import Final

from cluster.observe.details.key_copies import NO_COPIES, KeyCopies
from cluster.values.members import NodeId
from tui.panels.ring.client import WAITING
from tui.pictures.cluster.diagram import Arrow, ClusterDiagram

TRAVEL_S: Final = 1.3
"""Real time for which the earlier values stay. `page/diagram.css` moves the dots within this time."""
_DELIVERIES: Final = {"hint": ("hint", "warn"), "anti-entropy": ("repair", "good")}
"""The label and the colour role of each message that no request causes."""


def with_deliveries(
    diagram: ClusterDiagram, before: KeyCopies, copies: KeyCopies
) -> ClusterDiagram:
    """Add an arrow for each hint or repair that has brought a node a value since the copies `before`."""
    return _with_arrows(diagram, _delivery_arrows(before, copies))


def _receivers(before: KeyCopies, copies: KeyCopies) -> set[NodeId]:
    earlier = before.nodes if before.key == copies.key else {}
    return {
        name
        for name, copy in copies.nodes.items()
        if name in earlier
        and earlier[name].state != "unknown"
        and not set(copy.values).issubset(earlier[name].values)
    }


def _delivery_arrows(before: KeyCopies, copies: KeyCopies) -> tuple[Arrow, ...]:
    return tuple(
        Arrow(each.sender, name, *_DELIVERIES[each.kind])
        for name in sorted(_receivers(before, copies))
        for each in copies.nodes[name].arrivals
        if each.kind in _DELIVERIES and each not in before.nodes[name].arrivals
    )


def _with_arrows(diagram: ClusterDiagram, arrows: tuple[Arrow, ...]) -> ClusterDiagram:
    drawn = {(arrow.sender, arrow.receiver) for arrow in diagram.arrows}
    others = (each for each in arrows if (each.sender, each.receiver) not in drawn)
    return diagram._replace(arrows=(*diagram.arrows, *others))


class ArrivalDelay:
    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        """Show the next picture without a delay."""
        self._shown, self._shown_copies = ClusterDiagram(()), NO_COPIES
        """The latest picture that had no delayed value, and its copies."""
        self._awaited: set[NodeId | Arrow] = set()
        """The nodes whose new values are delayed, and the arrows that lead to them."""
        self._due_s = 0.0
        self._deliveries: tuple[Arrow, ...] = ()
        """The arrows of the hints and repairs. No trace has them, because no request causes them."""

    def receivers(self, copies: KeyCopies) -> set[NodeId]:
        """Return the nodes that store a value which the picture doesn't show yet."""
        return _receivers(self._shown_copies, copies)

    def apply(self, diagram: ClusterDiagram, copies: KeyCopies, now_s: float) -> ClusterDiagram:
        """Return the picture to show at the real time `now_s`."""
        receivers = self.receivers(copies)
        self._update_deliveries(diagram, copies, receivers)
        diagram = _with_arrows(diagram, self._deliveries)
        arrows = diagram.arrows
        awaited = {*receivers, *(arrow for arrow in arrows if arrow.receiver in receivers)}
        if not awaited.issubset(self._awaited):
            self._awaited |= awaited
            self._due_s = now_s + TRAVEL_S
        if receivers and now_s < self._due_s:
            return self._with_earlier_values(diagram)
        self._shown, self._shown_copies, self._awaited = diagram, copies, set()
        return diagram

    def _update_deliveries(
        self, diagram: ClusterDiagram, copies: KeyCopies, receivers: set[NodeId]
    ) -> None:
        if receivers:
            self._deliveries = _delivery_arrows(self._shown_copies, copies)
        elif diagram.client != self._shown.client or not any(
            copy.caught_up for copy in copies.nodes.values()
        ):
            self._deliveries = ()

    def _with_earlier_values(self, diagram: ClusterDiagram) -> ClusterDiagram:
        stored = {node.name: node.stored for side in self._shown.sides for node in side}
        sides = tuple(
            tuple(node._replace(stored=stored.get(node.name, node.stored)) for node in side)
            for side in diagram.sides
        )
        client = diagram.client
        if client is not None and not client.is_earlier and client != self._shown.client:
            client = client._replace(result=WAITING, role="muted")
        return diagram._replace(sides=sides, client=client)
