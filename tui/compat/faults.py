"""The old interface for injecting faults, which had one method and one command for each fault."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from cluster.compat.signatures import stand_in
from cluster.values.faults import ORDERS, FaultCommand
from cluster.values.members import NodeId
from tui.commands import InjectFault, ShowNode
from tui.dashboard.actions import FaultInjector, FaultQueue
from tui.view.model import ClusterView


def _on_node(order: FaultCommand) -> Callable[..., Any]:
    async def method(self: FaultInjector, name: NodeId) -> str:
        return await self.inject(order, name)

    return method


def _on_cluster(order: FaultCommand) -> Callable[..., Any]:
    async def method(self: FaultInjector) -> str:
        return await self.inject(order)

    return method


kill, restart, pause, isolate = map(_on_node, ("kill", "start", "pause", "isolate"))
heal, add, undo = map(_on_cluster, ("heal", "add", "undo"))


async def cut(self: FaultInjector, a: NodeId, b: NodeId) -> str:
    return await self.inject("cut", a, b)


async def partition(self: FaultInjector, side: tuple[NodeId, ...]) -> str:
    return await self.inject("partition", *side)


async def act(self: FaultInjector, verb: FaultCommand, name: str = "") -> str:
    return await self.inject(verb, *(NodeId(node) for node in name.split(",") if node))


class SimHands:
    """Injects faults into a simulated source."""

    def __init__(self, source: FaultInjector) -> None:
        self.inject = source.inject

    kill, restart, pause, isolate, cut, partition = kill, restart, pause, isolate, cut, partition
    heal, add, undo = heal, add, undo

    async def stop(self) -> None:
        """Do nothing. The code that created the simulated source is responsible for stopping it."""


def queue_cut(self: FaultQueue, a: NodeId, b: NodeId) -> None:
    self.submit_fault("cut", ClusterView(), a, b)


def queue_partition(self: FaultQueue, side: tuple[NodeId, ...]) -> None:
    self.submit_fault("partition", ClusterView(), *side)


def queue_heal(self: FaultQueue) -> None:
    self.submit_fault("heal", ClusterView())


def queue_do(current: Callable[..., None]) -> Callable[..., None]:
    """Wrap `FaultQueue.do` so that it accepts the old arguments `action` and `selected`. `selected`
    is None if no node is selected.
    """

    def wrapper(self: FaultQueue, *args: Any, **kwargs: Any) -> None:
        names = ("action", "order", "view", "selected")
        order, view, *nodes = (*args, *(kwargs.pop(name) for name in names if name in kwargs))
        current(self, order, view, *(node for node in nodes if node is not None), **kwargs)

    return wrapper


def _command(order: FaultCommand, create: Callable[..., InjectFault], *fields: str) -> Any:
    return stand_in(InjectFault, create, lambda command: command.order == order, fields)


def _cut_link(a: NodeId, b: NodeId) -> InjectFault:
    return InjectFault("cut", (a, b))


def _split(side: tuple[NodeId, ...]) -> InjectFault:
    return InjectFault("partition", side)


CutLink = _command("cut", _cut_link, "a", "b")
Split = _command("partition", _split, "side")
Heal = _command("heal", lambda: InjectFault("heal"))
first_node = property(lambda command: command.nodes[0])
second_node = property(lambda command: command.nodes[1])


class _NodeCommandType(type):
    def __call__(cls, action: str, node: NodeId) -> InjectFault | ShowNode:
        return InjectFault(ORDERS[action], (node,)) if action in ORDERS else ShowNode(node)

    def __instancecheck__(cls, command: object) -> bool:
        if isinstance(command, InjectFault):
            return command.order in ("kill", "start", "pause", "isolate")
        return isinstance(command, ShowNode)


class OnNode(metaclass=_NodeCommandType):
    """A command that shows one node or injects a fault into it."""

    __match_args__ = ("action", "node")
    action = property(lambda command: getattr(command, "order", "node"))
    node = first_node
