"""Injects faults from the dashboard, and cuts links in clusters that the dashboard didn't start.

Faults run one at a time, in order, and at most `WAITING_MAX` wait. The frame after the key press shows
"Killing n4…", and a later frame shows the result or the reason for a rejection.

In a cluster that the dashboard didn't start, each fault except undo needs a confirmation, and processes
are never touched. No fault is injected while the display shows the past, because the user couldn't see it.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from typing import Final, Protocol

from cluster.faults import BY_ORDER, Fault, FaultOrder
from cluster.lab.lab_facts import LabError
from cluster.membership.members import NodeId
from tui.keys import is_isolated
from tui.view.model import ClusterView

WAITING_MAX: Final = 4
LOOKING: Final = "This view is read-only. Faults need the demo, sim or inspect --faults."
PAST: Final = "Nothing was done, because the display shows the past. Press L for live."
NO_PROCESS: Final = "The dashboard didn't start these nodes, so it can only cut links (i, :cut)."
BUSY: Final = "Earlier faults are still being injected. Try again in a moment."
CANCELLED: Final = "Cancelled. Nothing was done."
NOTHING_TO_UNDO: Final = "This dashboard has cut no links. Use :heal to heal links that others cut."
STOPPING: Final = "Stopping the nodes…"
DISCONNECTING: Final = "Disconnecting…"
ONLY_CUTS: Final = "Only links can be cut here. Use the `fault loss` or `fault delay` command."
_IN_PROGRESS: Final = {
    "partition": "splitting {} from the other nodes",
    "heal": "healing all links",
    "resume": "resuming {}",
    "lose": "dropping {}% of all packets",
    "slow": "delaying the packets of {}",
}
"""The notices of faults that are being injected, where they differ from `Fault.doing`."""


class FaultInjector(Protocol):
    """Injects faults into a cluster, and takes them back."""

    async def inject(self, order: FaultOrder, *nodes: NodeId) -> str:
        """Do it, and say in one past-tense sentence what was done. Raises LabError.

        `lose` has no node but how many of a hundred packets, `slow` after its node by how many milliseconds.
        `pause` and `isolate` done twice take themselves back, as their keys do.
        """
        ...

    async def stop(self) -> None:
        """The dashboard is left: end what was started for it, take back what was cut."""
        ...


class FaultQueue:
    """Injects one fault after another, and reports each."""

    def __init__(
        self,
        say: Callable[[str], None],
        did: Callable[[str], None],
        *,
        ask: bool = False,
        past: Callable[[], bool] = lambda: False,
    ) -> None:
        """`past`: whether what is on the screen is not the present."""
        self.injector: FaultInjector | None = None
        self.refusal = LOOKING
        """Said when there is no injector."""
        self._ask = ask
        self._past = past
        self._asked: tuple[str, Callable[[], Awaitable[str]]] | None = None
        """What waits for a yes: what is said when it is done, and the act."""
        self._say = say
        self._did = did
        self._turn = asyncio.Lock()
        self._tasks: set[asyncio.Task[None]] = set()
        self._acted = False
        self._guests = 0
        """Faults under way that viewers of the page asked for."""

    @property
    def busy(self) -> bool:
        """Whether an act is under way, so that its line should stay."""
        return bool(self._tasks)

    @property
    def asking(self) -> bool:
        """Whether a confirmation is waited for: the next key gives or refuses it."""
        return self._asked is not None

    def answered(self, key: str) -> bool:
        """Takes a key; whether it answered a question. Only y is yes."""
        asked, self._asked = self._asked, None
        if asked is None:
            return False
        if key in ("y", "Y"):
            self._start(*asked)
        else:
            self._say(CANCELLED)
        return True

    def _ready(self) -> FaultInjector | None:
        """The fault injector, if it can act now; else it was said why it cannot."""
        if self.injector is None:
            self._say(self.refusal)
        elif self._past():
            self._say(PAST)
        elif len(self._tasks) >= WAITING_MAX:
            self._say(BUSY)
        else:
            return self.injector
        return None

    def do(self, order: FaultOrder, view: ClusterView, *nodes: NodeId, amount: int = 0) -> None:
        """A key was pressed or a command entered; `nodes` are those chosen or named, `amount` is what `lose`
        and `slow` are told."""
        injector = self._ready()
        if injector is None:
            return
        if order == "undo":
            self._start("Undoing the last fault…", lambda: injector.inject(order))
            return
        fault = BY_ORDER[order]
        measured = fault.takes in ("share", "node and time")
        if measured:
            nodes = (*nodes, NodeId(str(amount)))
        if self._ask and not (fault.on_links or order == "heal"):
            self._say(NO_PROCESS)
        elif self._ask and measured:
            self._say(ONLY_CUTS)
        elif fault.takes != "nothing" and not nodes:
            self._say(f"Select a node with ↑ ↓ or a click, and then press {order[0]}.")
        else:
            named = nodes if fault.takes != "nothing" else ()
            self._begin(_doing(fault, view, named), lambda: injector.inject(order, *named))

    def _begin(self, saying: str, act: Callable[[], Awaitable[str]]) -> None:
        """At once where the cluster is ours; else after a yes."""
        if self._ask:
            self._asked = (saying, act)
            # The keys come first, because a narrow terminal cuts off the end.
            self._say(f"Press y to confirm, or any other key to cancel: {saying.rstrip('…')}")
        else:
            self._start(saying, act)

    def _start(self, saying: str, act: Callable[[], Awaitable[str]]) -> None:
        self._say(saying)
        self._keep(asyncio.create_task(self._perform(saying, act)))

    @property
    def parting(self) -> str:
        """The notice while the dashboard is closed."""
        if not self._ask:
            return STOPPING
        return "Healing the links that this dashboard cut…" if self._acted else DISCONNECTING

    async def _perform(self, saying: str, act: Callable[[], Awaitable[str]]) -> None:
        self._acted = True
        async with self._turn:
            self._say(saying)
            try:
                self._did(await act())
            except LabError as refused:
                self._say(str(refused))

    async def obey(self, act: Callable[[FaultInjector], Awaitable[str]]) -> str:
        """A fault that a viewer of the page asks for, in turn with our own. Raises LabError."""
        if self.injector is None:
            raise LabError(self.refusal)
        if self._ask:
            raise LabError("Faults in an inspected cluster can be injected only from the terminal.")
        if self._guests >= WAITING_MAX:
            raise LabError(BUSY)
        self._guests += 1
        try:
            async with self._turn:
                return await act(self.injector)
        finally:
            self._guests -= 1

    async def stop(self) -> None:
        """Give up what waits, and stop the injector."""
        for task in self._tasks:
            task.cancel()
        if self.injector is not None:
            await self.injector.stop()

    def _keep(self, task: asyncio.Task[None]) -> None:
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)


def _doing(fault: Fault, view: ClusterView, nodes: tuple[NodeId, ...]) -> str:
    """The notice that is shown at once; `pause` and `isolate` may be about to end."""
    said = _IN_PROGRESS.get(fault.order or fault.kind, fault.doing)
    node = view.nodes.get(nodes[0]) if nodes else None
    if fault.takes == "node and time":
        nodes = nodes[:1]
    if fault.kind == "pause" and node is not None and node.process == "paused":
        said = _IN_PROGRESS["resume"]
    elif fault.kind == "isolate" and node is not None and is_isolated(view, node.name):
        said = "healing the links of {}"
    said = said[:1].upper() + said[1:]
    return said.format((" and " if fault.takes == "pair" else ", ").join(nodes)) + "…"


# --- link faults on a cluster that others run -----------------------------------------------------

# A process that somebody else started is never killed or stopped from here. Links are cut at both ends, as far as
# these were started with --allow-faults, and each cut can be taken back. `undo`, and leaving, take back only what
# was cut here; `heal` mends every cut in force anywhere.

UNDO_MAX: Final = 32
"""Cuts that can be taken back; earlier ones only by `heal`."""
ORDER_WITHIN_S: Final = 3.0
NOT_OURS: Final = (
    "The dashboard can't control the process of {}. It can only cut links (i, :cut, :split)."
)
CutOrders = Mapping[NodeId, tuple[NodeId, ...]]
"""For each node the peers whose links it is to cut, or to mend."""


class LinkFaults:
    """The `FaultInjector` of `inspect --faults`. `view`: what is known of the cluster now."""

    def __init__(
        self, view: Callable[[], ClusterView], *, undo_hint: str = "press u to undo"
    ) -> None:
        """`undo_hint` ends the result of a cut, and explains how to reverse the cut."""
        self._view = view
        self._undo_hint = undo_hint
        self._done: list[tuple[str, CutOrders]] = []
        """What was cut, in words, and by whom; the latest last."""
        self.left: list[str] = []
        """What could not be mended on leaving."""

    async def inject(self, order: FaultOrder, *nodes: NodeId) -> str:
        """Cut or mend links; whatever is done to a process is refused."""
        match order, nodes:
            case "isolate", (name,):
                return await self.isolate(name)
            case "cut", (a, b):
                return await self.cut(a, b)
            case "partition", side:
                return await self.partition(side)
            case "heal", _:
                return await self.heal()
            case "undo", _:
                return await self.undo()
            case (("lose" | "slow"), _):
                raise LabError(ONLY_CUTS)
            case _:
                raise LabError(NOT_OURS.format(nodes[0] if nodes else "a new node"))

    async def isolate(self, name: NodeId) -> str:
        """Cut its links to all others, or mend them if they were cut from here."""
        what = f"{name} off from all others"
        for act in self._done:
            if act[0] == what:
                return await self._take_back(act)
        return await self._sever(what, (name,), self._others((name,)))

    async def cut(self, a: NodeId, b: NodeId) -> str:
        """In both directions."""
        return await self._sever(f"the link between {a} and {b}", (a,), (b,))

    async def partition(self, side: tuple[NodeId, ...]) -> str:
        """Cut every link between a side and the rest."""
        others = self._others(side)
        if not side or not others:
            raise LabError("A split needs nodes on both sides.")
        return await self._sever(f"{', '.join(side)} off from {', '.join(others)}", side, others)

    async def heal(self) -> str:
        """Mend every link that any node was told to hurt, by whomever."""
        able = self._able()
        await self._order("heal", dict.fromkeys(able, ()))
        self._done = []
        return f"Healed all links of {', '.join(able)}."

    async def undo(self) -> str:
        if not self._done:
            raise LabError(NOTHING_TO_UNDO)
        return await self._take_back(self._done[-1])

    async def stop(self) -> None:
        """Whoever leaves takes back what was cut from here: nobody else knows of it.

        What others cut stays as it is. A node that cannot be told keeps its cut (`left`)."""
        done, self._done = self._done, []
        for what, orders in reversed(done):
            try:
                await self._order("heal", orders)
            except LabError as refused:
                self.left.append(f"{what} is still cut: {refused}")

    def _others(self, side: tuple[NodeId, ...]) -> tuple[NodeId, ...]:
        return tuple(name for name in self._view().nodes if name not in side)

    def _able(self) -> list[NodeId]:
        """The nodes that allow faults. Raises LabError without any."""
        nodes = self._view().nodes.values()
        able = [node.name for node in nodes if node.faults_allowed and node.connected]
        if not able:
            raise LabError("No reachable node was started with --allow-faults.")
        return able

    async def _sever(self, what: str, side: tuple[NodeId, ...], others: tuple[NodeId, ...]) -> str:
        able = self._able()
        orders = dict.fromkeys(side, others) | dict.fromkeys(others, side)
        orders = {name: peers for name, peers in orders.items() if name in able}
        if not orders:
            raise LabError(
                f"Neither end of the link allows faults. These nodes do: {', '.join(able)}"
            )
        try:
            await self._order("cut", orders)
        except LabError:
            await self._order("heal", orders, quietly=True)
            raise
        self._done = [*self._done, (what, orders)][-UNDO_MAX:]
        return f"cut {what}; {self._undo_hint}"

    async def _take_back(self, act: tuple[str, CutOrders]) -> str:
        what, orders = act
        await self._order("heal", orders)
        self._done = [other for other in self._done if other is not act]
        # Another cut may lie over the same links, and healing one end healed both.
        for _, still in self._done:
            await self._order("cut", still)
        return f"Undone: cut {what}"

    async def _order(self, kind: str, orders: CutOrders, *, quietly: bool = False) -> None:
        """Each node its part, all at once. Raises LabError with the first that refused."""
        nodes = self._view().nodes
        answers = await asyncio.gather(
            *(self._one(str(nodes[name].window), kind, peers) for name, peers in orders.items()),
            return_exceptions=True,
        )
        for name, answer in zip(orders, answers, strict=True):
            if isinstance(answer, BaseException) and not quietly:
                raise LabError(f"The request to {name} failed: {answer}") from None

    async def _one(self, window: str, kind: str, peers: tuple[NodeId, ...]) -> None:
        from cluster.api.http_client import HttpApiClient
        from cluster.membership.members import Address

        async with HttpApiClient(Address(window), timeout_s=ORDER_WITHIN_S) as client:
            await client.fault(kind, peers=peers)
