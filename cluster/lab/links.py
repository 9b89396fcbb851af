"""Cuts, loss and delay between the lab's nodes, by fault injection in the nodes' own transports.

Cuts overlap: n4 may be isolated inside a partition, and healing one leaves the other. So what is
kept are the acts; who is cut off from whom is computed from all of them and from the nodes that
exist now (a node added later falls on the larger side).

Both ends of a link are told (`POST /fault`); one told end is enough for it to be cut. A paused node
is told when it runs again, a restarted one begins with whole links and is told anew. Of what passes
a lossy link each end loses its part; late is what one node sends.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Iterable
from typing import Final, Literal

from msgspec import Struct

from cluster.api.http_client import LocalApiClient
from cluster.facts import FaultHealed, FaultInjected
from cluster.faults import DELAY_MS_MAX, LOST_PERCENT_MAX, FaultKind
from cluster.lab.lab_facts import LabError, LabFacts
from cluster.lab.processes import LabNode, LabNodes, answer_of
from cluster.lab.undo import UndoStack, UndoStep
from cluster.membership.members import Address, NodeId, natural_order

# --- what nodes are told ----------------------------------------------------------------------------


async def set_cuts(window: Address, before: frozenset[NodeId], wanted: frozenset[NodeId]) -> None:
    """Bring a node's own cuts from what it was told before to what is wanted."""
    if mended := before - wanted:
        await _fault(window, "heal", peers=sorted(mended))
    if severed := wanted - before:
        await _fault(window, "cut", peers=sorted(severed))


async def set_loss(window: Address, part: float) -> None:
    """Tell a node to lose this part of its packets, whoever sends or receives them."""
    await _fault(window, "loss", fraction=part)


async def set_delay(window: Address, late_ms: int) -> None:
    """Tell a node to send everything so much later."""
    await _fault(window, "delay", delay_ms=late_ms)


async def heal_all(window: Address) -> None:
    """End all faults of a node's transport: those that are to stay it has to be told anew."""
    await _fault(window, "heal")


async def _fault(window: Address, kind: FaultKind, **what: object) -> None:
    await answer_of(window, LocalApiClient(window).fault(kind, **what))


# --- cuts -------------------------------------------------------------------------------------------

CutKind = Literal["cut", "partition", "isolate"]

CUTS_MAX = 32


class LinkCut(Struct, frozen=True):
    """One act. `side` against `others`; no others: against everyone else."""

    kind: CutKind
    side: frozenset[NodeId]
    others: frozenset[NodeId] = frozenset()

    def severs(self, a: NodeId, b: NodeId) -> bool:
        if self.others:
            return (a in self.side and b in self.others) or (b in self.side and a in self.others)
        return (a in self.side) != (b in self.side)


class LinkCuts:
    def __init__(self) -> None:
        self.acts: list[LinkCut] = []

    def add(self, cut: LinkCut) -> bool:
        """False when it is in force already, or when there are too many."""
        if cut in self.acts or len(self.acts) >= CUTS_MAX:
            return False
        self.acts.append(cut)
        return True

    def remove(self, cut: LinkCut) -> None:
        if cut in self.acts:
            self.acts.remove(cut)

    def severed(self, name: NodeId, names: Iterable[NodeId]) -> frozenset[NodeId]:
        """Whom `name` must not reach."""
        return frozenset(
            other
            for other in names
            if other != name and any(cut.severs(name, other) for cut in self.acts)
        )

    def isolation_of(self, name: NodeId) -> LinkCut | None:
        """The act that isolates `name`, if there is one."""
        alone = LinkCut("isolate", frozenset((name,)))
        return alone if alone in self.acts else None


NONE_LOST: Final = "No packet is lost on purpose; say how many: 20 % of them."


def loss_at_each_end(percent: int) -> float:
    """The share that a sender and a receiver each lose, so that together they lose so much."""
    return 1 - math.sqrt(1 - percent / 100)


class LabLinks:
    def __init__(self, nodes: LabNodes, facts: LabFacts, undo_stack: UndoStack) -> None:
        self._nodes = nodes
        self._facts = facts
        self._undo_stack = undo_stack
        self._cuts = LinkCuts()
        self._lost = 0
        """Of a hundred packets between any two nodes."""
        self._late: dict[NodeId, int] = {}
        """Whose messages leave so many milliseconds later."""
        self._telling = asyncio.Lock()
        """Held while nodes are told: what they were told before is known only then."""

    def is_isolated(self, name: NodeId) -> bool:
        return self._cuts.isolation_of(name) is not None

    async def isolate(self, name: NodeId) -> str:
        """Cut it off from every other node, both ways; clients still reach it."""
        self._nodes.process(name)
        return await self._cut(LinkCut("isolate", frozenset((name,))), f"{name} was cut off.")

    async def partition(self, side: tuple[NodeId, ...]) -> str:
        """Cut every link between `side` and the rest."""
        for name in side:
            self._nodes.get(name)
        rest = [name for name in self._nodes.names() if name not in side]
        if not side or not rest:
            raise LabError("A partition needs nodes on both sides.", kind="one-sided-partition")
        said = f"{' '.join(side)} and {' '.join(rest)} were cut off from each other."
        return await self._cut(LinkCut("partition", frozenset(side)), said)

    async def cut(self, a: NodeId, b: NodeId) -> str:
        """Cut one link, both ways."""
        self._nodes.get(a)
        self._nodes.get(b)
        if a == b:
            raise LabError("A link has two ends; name two nodes.", kind="bad-link")
        cut = LinkCut("cut", frozenset((a,)), frozenset((b,)))
        return await self._cut(cut, f"The link between {a} and {b} was cut.")

    async def heal(self, name: NodeId | None = None) -> str:
        """Mend all links, or only what `isolate(name)` cut."""
        if name is None:
            acts = list(self._cuts.acts)
        else:
            alone = self._cuts.isolation_of(name)
            acts = [alone] if alone is not None else []
        if not acts:
            bad = ["lose nothing"] * bool(self._lost)  # verbatim
            bad += [f"slow {n} nothing" for n in self._late]  # verbatim
            also = f" Other faults end with: {', '.join(bad)}." if bad else ""
            raise LabError(
                f"No link is cut.{also}" if name is None else f"{name} is not cut off.",
                kind="not-cut",
            )
        said = await self._mend(acts)
        self._undo_stack.push(
            UndoStep(
                "cut the links again",
                lambda: self._sever(acts),
                lambda: not any(act in self._cuts.acts for act in acts),
            )
        )
        return said

    async def lose(self, percent: int) -> str:
        """Lose so many of a hundred packets between any two nodes, until told otherwise; 0: none."""
        if not 0 <= percent <= LOST_PERCENT_MAX:
            raise LabError(
                f"Between 0 and {LOST_PERCENT_MAX} % of all packets can be lost.", kind="bad-loss"
            )
        before = self._lost
        if percent == before:
            raise LabError(
                f"{percent} % of all packets are lost already." if percent else NONE_LOST,
                kind="loss-unchanged",
            )
        said = await self._lose(percent)
        if not before:
            again = UndoStep("lose no more packets", lambda: self._lose(0), lambda: self._lost > 0)
            self._undo_stack.push(again)
        return said

    async def slow(self, name: NodeId, late_ms: int) -> str:
        """Hold up all that a node sends to others by so much, until told otherwise; 0: no longer."""
        if not 0 <= late_ms <= DELAY_MS_MAX:
            raise LabError(
                f"A node is slowed down by at most {DELAY_MS_MAX // 1_000} s.", kind="bad-delay"
            )
        self._nodes.process(name)
        if not late_ms and name not in self._late:
            raise LabError(f"{name} is not slowed down; say by how much: 1 s.", kind="not-delayed")
        said = await self._slow(name, late_ms)
        if late_ms:
            again = UndoStep(
                f"let {name} send at once", lambda: self._slow(name, 0), lambda: name in self._late
            )
            self._undo_stack.push(again)
        return said

    async def retell(self, *, everybody: bool = False) -> None:
        """Bring every node that can listen up to date. Raises if nobody could be told; `everybody`: if one
        could not."""
        async with self._telling:
            await self._retell(everybody=everybody)

    async def _retell(self, *, everybody: bool) -> None:
        names = self._nodes.names()
        part = loss_at_each_end(self._lost)
        telling = [
            (node, wanted)
            for node in self._nodes.running()
            if (node.told, node.loses, node.late_ms)
            != (
                wanted := (self._cuts.severed(node.name, names), part, self._late.get(node.name, 0))
            )
        ]
        results = await asyncio.gather(
            *(_tell(node, *wanted) for node, wanted in telling), return_exceptions=True
        )
        failures = [result for result in results if isinstance(result, BaseException)]
        if failures and (everybody or len(failures) == len(telling)):
            raise failures[0]

    async def _lose(self, percent: int) -> str:
        before, self._lost = self._lost, percent
        names = self._nodes.names()
        if not before:  # the cause is told before its consequences
            for name in names:
                self._facts.emit(FaultInjected("loss", name, (), f"{percent} %"))
        try:
            await self.retell()
        except LabError:
            self._lost = before
            raise
        finally:
            if not self._lost:
                for name in names:
                    self._facts.emit(FaultHealed("loss", name))
        return f"{percent} % of all packets are lost." if percent else "No more packets are lost."

    async def _slow(self, name: NodeId, late_ms: int) -> str:
        before = self._late.pop(name, 0)
        if late_ms:
            self._late[name] = late_ms
            self._facts.emit(FaultInjected("delay", name, (), f"{late_ms} ms"))
        try:
            await self.retell()
        except LabError:
            self._late.pop(name, None)
            if before:
                self._late[name] = before
            raise
        finally:
            if name not in self._late:
                self._facts.emit(FaultHealed("delay", name))
        if not late_ms:
            return f"{name} sends at once again."
        return f"What {name} sends leaves {late_ms:,} ms later."

    async def _cut(self, cut: LinkCut, said: str) -> str:
        if not self._cuts.add(cut):
            raise LabError("That is cut already; heal it first.", kind="already-cut")
        self._facts.emit(FaultInjected(cut.kind, *self._ends(cut)))
        try:
            await self.retell()
        except LabError:
            self._cuts.remove(cut)
            self._facts.emit(FaultHealed(cut.kind, *self._ends(cut)))
            raise
        self._undo_stack.push(
            UndoStep("heal the links", lambda: self._mend([cut]), lambda: cut in self._cuts.acts)
        )
        return said

    async def _mend(self, acts: list[LinkCut]) -> str:
        for act in acts:
            self._cuts.remove(act)
        try:
            await self.retell(everybody=True)  # one end that was not told keeps a link cut
        except LabError:
            for act in acts:
                self._cuts.add(act)  # so that they can be healed again
            raise
        for act in acts:
            self._facts.emit(FaultHealed(act.kind, *self._ends(act)))
        return "The links are whole again."

    async def _sever(self, acts: list[LinkCut]) -> str:
        for act in acts:
            self._cuts.add(act)
            self._facts.emit(FaultInjected(act.kind, *self._ends(act)))
        await self.retell()
        return "The links were cut again."

    def _ends(self, cut: LinkCut) -> tuple[NodeId, tuple[NodeId, ...]]:
        """A fact's subject and peers: with several nodes on a side, the first speaks for it."""
        side = sorted(cut.side, key=natural_order)
        others = sorted(cut.others, key=natural_order)
        return side[0], tuple(others or [n for n in self._nodes.names() if n not in cut.side])


async def _tell(node: LabNode, severed: frozenset[NodeId], part: float, late_ms: int) -> None:
    """Bring one node up to date, and remember what it was told."""
    if (node.loses and not part) or (node.late_ms and not late_ms):
        await heal_all(node.window)
        node.told, node.loses, node.late_ms = frozenset(), 0.0, 0
    if node.loses != part:
        await set_loss(node.window, part)
        node.loses = part
    if node.late_ms != late_ms:
        await set_delay(node.window, late_ms)
        node.late_ms = late_ms
    if node.told != severed:
        await set_cuts(node.window, node.told, severed)
        node.told = severed
