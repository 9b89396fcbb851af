"""The old interfaces for injecting faults: one method for each fault, and `inject` with strings."""

from __future__ import annotations

from collections.abc import Callable
from inspect import getattr_static
from typing import Any

from cluster.compat.adapters.faults import fault_from_words
from cluster.compat.signatures import stand_in
from cluster.values.fault_actions import FaultAction, FaultRequest, requested_fault
from cluster.values.faults import ORDERS, FaultCommand
from cluster.values.members import NodeId
from tui.commands import ShowNode
from tui.dashboard.actions import FaultQueue
from tui.view.model import ClusterView


def _on_node(order: FaultCommand) -> Callable[..., Any]:
    async def method(self: Any, name: NodeId) -> str:
        return await self.inject(order, name)

    return method


def _on_cluster(order: FaultCommand) -> Callable[..., Any]:
    async def method(self: Any) -> str:
        return await self.inject(order)

    return method


kill, restart, pause, isolate = map(_on_node, ("kill", "start", "pause", "isolate"))
heal, add, undo = map(_on_cluster, ("heal", "add", "undo"))


async def cut(self: Any, a: NodeId, b: NodeId) -> str:
    return await self.inject("cut", a, b)


async def partition(self: Any, side: tuple[NodeId, ...]) -> str:
    return await self.inject("partition", *side)


async def act(self: Any, verb: FaultCommand, name: str = "") -> str:
    return await self.inject(verb, *(NodeId(node) for node in name.split(",") if node))


class SimHands:
    """Injects faults into a simulated source."""

    def __init__(self, source: Any) -> None:
        self.inject = source.inject

    kill, restart, pause, isolate, cut, partition = kill, restart, pause, isolate, cut, partition
    heal, add, undo = heal, add, undo

    async def stop(self) -> None:
        """Do nothing. The code that created the simulated source is responsible for stopping it."""


class _OldInjector:
    """Adapts a program's own injector, which implements or overrides `inject`."""

    def __init__(self, injector: Any) -> None:
        self._injector = injector

    def __getattr__(self, name: str) -> Any:
        return getattr(self._injector, name)

    async def apply_fault(self, request: FaultRequest) -> str:
        fault = requested_fault(request)
        return await act(self._injector, fault.order, fault.compact_arguments)


def _set_injector(queue: FaultQueue, injector: object) -> None:
    # The restored `inject` of a current class is a descriptor, which isn't callable.
    if callable(getattr_static(injector, "inject", None)):
        injector = _OldInjector(injector)
    vars(queue)["injector"] = injector


queue_injector = property(lambda queue: vars(queue)["injector"], _set_injector)


def queue_cut(self: FaultQueue, a: NodeId, b: NodeId) -> None:
    self.submit_fault(FaultAction("cut", (a, b)), ClusterView())


def queue_partition(self: FaultQueue, side: tuple[NodeId, ...]) -> None:
    self.submit_fault(FaultAction("partition", side), ClusterView())


def queue_heal(self: FaultQueue) -> None:
    self.submit_fault(FaultAction("heal"), ClusterView())


def queue_do(self: FaultQueue, *args: Any, amount: int = 0, **kwargs: Any) -> None:
    """Implement `do(order, view, *nodes)` and the older `do(action, view, selected)`. `selected` is
    None if no node is selected.
    """
    names = ("action", "order", "view", "selected")
    order, view, *words = (*args, *(kwargs[name] for name in names if name in kwargs))
    if order in ("lose", "slow"):
        words.append(str(amount))
    self.submit_fault(fault_from_words(order, words), view)


def _command(order: FaultCommand, create: Callable[..., FaultAction], *fields: str) -> Any:
    return stand_in(FaultAction, create, lambda command: command.order == order, fields)


def _cut_link(a: NodeId, b: NodeId) -> FaultAction:
    return FaultAction("cut", (a, b))


def _split(side: tuple[NodeId, ...]) -> FaultAction:
    return FaultAction("partition", side)


CutLink = _command("cut", _cut_link, "a", "b")
Split = _command("partition", _split, "side")
Heal = _command("heal", lambda: FaultAction("heal"))
first_node = property(lambda command: command.nodes[0])
second_node = property(lambda command: command.nodes[1])


class _NodeCommandType(type):
    def __call__(cls, action: str, node: NodeId) -> FaultAction | ShowNode:
        return FaultAction(ORDERS[action], (node,)) if action in ORDERS else ShowNode(node)

    def __instancecheck__(cls, command: object) -> bool:
        if isinstance(command, FaultAction):
            return command.order in ("kill", "start", "pause", "isolate")
        return isinstance(command, ShowNode)


class OnNode(metaclass=_NodeCommandType):
    """A command that shows one node or injects a fault into it."""

    __match_args__ = ("action", "node")
    action = property(lambda command: getattr(command, "order", "node"))
    node = first_node
