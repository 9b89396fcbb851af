"""The fault commands of earlier releases, whose arguments were all strings."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from msgspec import Struct

from cluster.compat.signatures import stand_in
from cluster.values.fault_actions import FaultAction, Toggle
from cluster.values.faults import ONE_WAY, FaultCommand
from cluster.values.members import NodeId


def fault_from_words(order: FaultCommand, words: Iterable[str]) -> FaultAction:
    """Convert old arguments. They aren't validated, because old programs expect the back end to
    reject them.
    """
    takes = FaultAction(order).takes
    if takes == "nothing":
        return FaultAction(order)
    names, amount = [NodeId(word) for word in words if word], 0
    if takes in ("share", "node and time"):
        last = names.pop() if names else ""
        amount = int(last) if last.isdecimal() else -1
    nodes = tuple(name for name in names if name != ONE_WAY)
    return FaultAction(order, nodes, amount, one_way=ONE_WAY in names)


async def inject(self: Any, order: FaultCommand, *nodes: NodeId) -> str:
    return await self.apply_fault(Toggle(fault_from_words(order, nodes)))


def manual_fault(verb: FaultCommand, subject: str = "") -> Toggle:
    return Toggle(fault_from_words(verb, subject.split(",")))


ManualFault = stand_in(Toggle, manual_fault, match_args=("verb", "subject"))
verb = property(lambda request: request.fault.order)
subject = property(lambda request: request.fault.compact_arguments)


class EncodedFault(Struct, frozen=True, tag="act"):
    """A fault in the format that the worker process of release 04459d9 reads."""

    verb: FaultCommand
    subject: str = ""
