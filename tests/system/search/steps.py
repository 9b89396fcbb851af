"""The steps of a node, which are the unit in which the checks and the nemesis observe it."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple

from cluster.protocol.effects import Effect
from cluster.protocol.inputs import Input, PacketReceived
from cluster.sim.hosts import Host
from cluster.values.members import NOBODY, NodeId


class Step(NamedTuple):
    """One input of one node, with the effects that haven't been applied yet."""

    host: Host
    cause: Any
    """The input, or the message if the input is a packet. It is None if the node postpones the
    message, and for the effects that follow a postponed message.
    """
    sender: NodeId
    effects: list[Effect]

    @property
    def name(self) -> NodeId:
        return self.host.name


class StepSplitter:
    """Attributes the effects of one process to their causes.

    A node postpones the messages of a restarted peer until it has admitted that peer, and then
    handles all of them during another input (`cluster.protocol.membership.moves`). Each of those messages
    becomes a step of its own, at the time when the node handles it.
    """

    def __init__(self, host: Host) -> None:
        self._host = host
        node = host.node
        self._handle, self._out = node.handle, node._out
        self._try_postpone = node.members.moves.try_postpone
        node.members.moves.try_postpone = self._on_postpone
        self._causes: list[tuple[int, Any, NodeId]] = []
        """The causes within the current input, each with the index of its first effect."""

    def handle(self, event: Input, now: int) -> tuple[list[Effect], list[Step]]:
        """Pass an input to the node, and return its effects and its steps."""
        if type(event) is PacketReceived:
            causes = self._causes = [(0, event.packet.body, event.packet.sender)]
        else:
            causes = self._causes = [(0, event, NOBODY)]
        effects = self._handle(event, now)
        if len(causes) == 1:
            return effects, [Step(self._host, causes[0][1], causes[0][2], effects)]
        ends = [start for start, _, _ in causes[1:]] + [len(effects)]
        return effects, [
            Step(self._host, cause, sender, effects[start:end])
            for (start, cause, sender), end in zip(causes, ends, strict=True)
        ]

    def _on_postpone(self, sender: NodeId, epoch: int, dispatch: Callable[[], None]) -> bool:
        _, message, _ = self._causes[0]

        def dispatch_as_step() -> None:
            self._causes.append((len(self._out.effects), message, sender))
            dispatch()
            self._causes.append((len(self._out.effects), None, NOBODY))

        is_postponed = self._try_postpone(sender, epoch, dispatch_as_step)
        if is_postponed:
            self._causes[0] = (0, None, NOBODY)
        return is_postponed
