"""Real node processes on this machine, and everything that can be done to them.

An act is announced as a fact before it is performed, so that in any recording the cause precedes
its consequences; a process's end is announced when it is seen, whoever ended it.

The nodes end by SIGKILL when the lab stops: acknowledged writes are on disk, and when a whole
cluster ends nobody is left to say farewell to. Only `leave` is a departure.
"""

from __future__ import annotations

import asyncio
import os
import shutil
from collections.abc import Awaitable, Callable, Coroutine, Iterable
from pathlib import Path
from time import monotonic_ns
from typing import Final

import msgspec
from msgspec import Struct

from cluster.api.http_client import HttpApiError, LocalApiClient
from cluster.config import (
    PROFILES,
    ArchitectureConfig,
    ArchitectureName,
    DataConfig,
    ProfileName,
    RingConfig,
)
from cluster.facts import FaultHealed, FaultInjected, ProcessObserved, SnapshotTaken
from cluster.input_limits import METADATA_FILE_BYTES_MAX, read_file
from cluster.lab.directory import fresh_directory, tell_windows
from cluster.lab.fork_server import ForkServer
from cluster.lab.lab_facts import LabError, LabFacts
from cluster.lab.links import LabLinks
from cluster.lab.processes import (
    ANY_PORT,
    ENDS_WITHIN_S,
    NODES_MAX,
    CleanupProcess,
    LabNode,
    LabNodes,
    NodeAddresses,
    NodeProcess,
    NodeStart,
    Ready,
    answer_of,
    new_fork_server,
    start_node,
)
from cluster.lab.undo import UndoStack, UndoStep
from cluster.membership.members import Address, MemberState, NodeId
from cluster.runtime.datadir import in_use
from cluster.store.ring import lay_out
from cluster.undecodable import UNDECODABLE

CLUSTER_FILE: Final = "architecture.json"

_decoder = msgspec.json.Decoder(ArchitectureConfig)


def founding_architecture(kind: ArchitectureName, names: tuple[NodeId, ...]) -> ArchitectureConfig:
    return ArchitectureConfig(kind=kind, founders=tuple(names))


def architecture_of_directory(root: Path, wanted: ArchitectureConfig) -> ArchitectureConfig:
    """The architecture that the cluster file says, or else what is wanted, which it says from now on.

    Nodes are told their architecture and first members at every start, and all alike. With a directory
    that lasts, the second start may name others than the first: voters that change without a vote would
    let two majorities miss each other, so the cluster file holds.

    LabError when it holds a cluster of another architecture, or cannot be read or written.
    """
    file = root / CLUSTER_FILE
    try:
        if not file.exists():
            if any(root.glob("*/*")):  # disks from before there were architectures
                return _same(root, ArchitectureConfig(), wanted)
            file.write_bytes(msgspec.json.encode(wanted))
            return wanted
        return _same(root, _decoder.decode(read_file(file, METADATA_FILE_BYTES_MAX)), wanted)
    except OSError as error:
        raise LabError(
            f"{file} cannot be used ({error.strerror}).", kind="directory-unusable"
        ) from None
    except UNDECODABLE:
        raise LabError(
            f"{file} is damaged; name another directory.", kind="cluster-file-damaged"
        ) from None


def _same(root: Path, found: ArchitectureConfig, wanted: ArchitectureConfig) -> ArchitectureConfig:
    if found.kind == wanted.kind:
        return found
    way = f"start it with --architecture {found.kind}, or name another directory"
    raise LabError(
        f"{root} holds a {found.kind} cluster, not a {wanted.kind} one; {way}.",
        kind="other-architecture",
    )


# --- what its nodes are asked ---------------------------------------------------------------------


async def join(window: Address, seed: Address) -> None:
    """Tell a node to join the cluster of another."""
    await answer_of(window, LocalApiClient(window).join(seed))


async def is_serving(
    window: Address,
    names: frozenset[NodeId],
    architecture: ArchitectureConfig,
    *,
    others_away: bool = False,
) -> bool:
    """Whether a node of a cluster of exactly these can do its part for clients.

    It places keys where these nodes' keys belong and answers for all its partitions. Where there
    is a master it also knows who that is, and that all the others are there. With `others_away` the
    cluster may have more members, which do not run now.
    """
    said = await _snapshot(window)
    if said is None or said.filling:
        return False
    holders = frozenset(lay_out(architecture, RingConfig(), tuple(names)).members)
    placed = frozenset(said.ring.members)
    alive = {fate.claim.name for fate in said.members if fate.claim.state is MemberState.ALIVE}
    known = frozenset((*alive, said.name))
    if others_away:
        whole, together = holders <= placed, names <= known
    else:
        whole, together = holders == placed, names == known or architecture.kind == "masterless"
    # Who was just elected leads only when it knows what a majority holds.
    rule = said.rule
    led = bool(rule.master) and (rule.master != said.name or rule.leads)
    return whole and together and (led or architecture.kind == "masterless")


async def master_term(window: Address) -> int:
    """The term in which a node acts as master, 1 where there are no terms; 0: it does not, or is silent."""
    said = await _snapshot(window)
    return max(1, said.rule.term) if said is not None and said.rule.leads else 0


async def keeps_no_hints(window: Address) -> bool:
    """Whether a node has handed over every write that it kept for others."""
    said = await _snapshot(window)
    return said is not None and not any(depth.count for depth in said.hints)


async def _snapshot(window: Address) -> SnapshotTaken | None:
    """None when it does not answer."""
    try:
        return (await LocalApiClient(window).snapshot())[1]
    except (HttpApiError, *UNDECODABLE):
        return None


# --- the lab --------------------------------------------------------------------------------------

LEAVES_WITHIN_S = 10.0
"""Beside the time in which it drains."""
SERVES_WITHIN_NS = 10_000_000_000
HINTS_WITHIN_NS = 20_000_000_000
FREE_WITHIN_NS = 1_000_000_000
"""The nodes of a lab that was killed end when they notice: their disks are free soon after."""
ASK_AGAIN_S = 0.05

_Act = Callable[[NodeId], Awaitable[str]]


ONE_COPY: Final = "one copy of each key"
"""What a cluster of one node keeps, also when nodes are added to it."""


def copies_for(nodes: int) -> int:
    """Copies of each key in a cluster that starts with so many nodes: as usual, unless too few of
    them are there to confirm a write. More nodes may come later, but copies stay as they are."""
    enough = nodes >= DataConfig().write_quorum
    return RingConfig().replicas if enough else nodes


class LabOptions(Struct, frozen=True):
    nodes: int = 5
    profile: ProfileName = "demo"
    data: str = ""
    """Empty: a temporary directory, removed at the end."""
    cluster: str = ""
    """Empty: a name of our own, so that two demonstrations never mix."""
    allow_faults: bool = True
    seed: int | None = None
    """Each node's random stream; None: different in every run."""
    architecture: ArchitectureName = "masterless"
    """Who decides; the founders are the nodes it starts with."""
    log: str = ""
    """Where its nodes write down what happens, all into one file."""
    rooms: str = ""
    """The file with kinds of rooms beside the bundled one."""


class Lab:
    """Starts nodes, injects faults, undoes them."""

    def __init__(
        self, options: LabOptions, facts: LabFacts, server: ForkServer | None = None
    ) -> None:
        """`server`: one that was started before and is closed with the lab."""
        if not 1 <= options.nodes <= NODES_MAX:
            raise LabError(
                f"Ask for 1 to {NODES_MAX} nodes, not {options.nodes}.", kind="bad-node-count"
            )
        self.options = options
        self.root = Path(options.data).absolute() if options.data else fresh_directory()
        self.cluster = options.cluster or f"lab-{os.getpid()}"
        self.nodes = LabNodes(self.root)
        self.architecture = ArchitectureConfig()
        """Known in full once the lab starts."""
        self._undo_stack = UndoStack()
        self.links = LabLinks(self.nodes, facts, self._undo_stack)
        self._facts = facts
        self._cleanup: CleanupProcess | None = None
        self._fork_server = server
        self._watchers: set[asyncio.Task[None]] = set()
        self._starts: set[asyncio.Task[None]] = set()
        self._stopped = False

    # --- the whole -------------------------------------------------------------------------------

    async def start(self) -> tuple[Ready, ...]:
        """Start every node at once and join them through the first. All, or LabError and none."""
        self._go_on()
        self._cleanup = CleanupProcess()
        self._fork_server = self._fork_server or new_fork_server()
        if self._fork_server is not None:
            self._cleanup.register(self._fork_server.pid)
        if not self.options.data:
            self._cleanup.directory(self.root)
        nodes = [self.nodes.new() for _ in range(self.options.nodes)]
        try:
            await _all_free(nodes)
            self._go_on()
            _make_directory(self.root)
            founded = founding_architecture(self.options.architecture, self.nodes.names())
            self.architecture = (
                architecture_of_directory(self.root, founded) if self.options.data else founded
            )
            await self._all(self._bring_up(node, ()) for node in nodes)
            first, *others = nodes
            await self._all(join(node.window, first.gossip) for node in others)
            if not self.options.data:
                tell_windows(self.root, (node.window for node in nodes))
        except BaseException:
            # Also on Ctrl-C: whatever was started so far must not outlive this.
            await self.stop()
            raise
        return tuple(node.process.ready for node in nodes if node.process is not None)

    async def serving(self, *, others_away: bool = False) -> bool:
        """Wait until every node serves on a ring of all; False when that takes too long.

        `others_away`: the ring may have members that a kept directory knows and nobody started.
        """
        deadline = monotonic_ns() + SERVES_WITHIN_NS
        names = frozenset(self.nodes.names())
        while monotonic_ns() < deadline:
            asked = (
                is_serving(w, names, self.architecture, others_away=others_away)
                for w in self.windows().values()
            )
            if all(await asyncio.gather(*asked)):
                return True
            await asyncio.sleep(ASK_AGAIN_S)
        return False

    async def master(self) -> NodeId | None:
        """The node that acts as master, by its own word; of several, the one in the latest term."""
        nodes = self.nodes.running()
        terms = await asyncio.gather(*(master_term(node.window) for node in nodes))
        term, _, name = max(
            ((t, -n, node.name) for n, (t, node) in enumerate(zip(terms, nodes, strict=True))),
            default=(0, 0, None),
        )
        return name if term else None

    async def hints_home(self) -> bool:
        """Wait until no live node keeps hints any more; False when that takes too long."""
        deadline = monotonic_ns() + HINTS_WITHIN_NS
        while monotonic_ns() < deadline:
            windows = [node.window for node in self.nodes.running()]
            if all(await asyncio.gather(*map(keeps_no_hints, windows))):
                return True
            await asyncio.sleep(ASK_AGAIN_S)
        return False

    async def stop(self) -> None:
        """Kill what runs, forget what was temporary. Idempotent; leaves nothing behind."""
        if self._stopped:
            return
        self._stopped = True
        starts = list(self._starts)
        for task in starts:
            task.cancel()
        await asyncio.gather(*starts, return_exceptions=True)
        for node in self.nodes.all():
            if node.process is not None:
                node.process.kill()
        if self._watchers:
            await asyncio.wait(self._watchers, timeout=ENDS_WITHIN_S)
        if self._fork_server is not None:
            await self._fork_server.close()
        if self._cleanup is not None:
            await asyncio.to_thread(self._cleanup.close)

    def windows(self) -> dict[NodeId, Address]:
        """The HTTP addresses of nodes that have a process (a paused one too)."""
        present = self.nodes.present()
        return {node.name: node.window for node in present if node.process is not None}

    def addresses(self) -> tuple[NodeAddresses, ...]:
        """The addresses that a client would try: every node that was ever ready and has not left."""
        present = self.nodes.present()
        return tuple(
            NodeAddresses(s.name, s.gossip, s.window) for s in present if s.window != ANY_PORT
        )

    def is_paused(self, name: NodeId) -> bool:
        process = self.nodes.get(name).process
        return process is not None and process.paused

    def is_running(self, name: NodeId) -> bool:
        """Whether it has a process, paused or not."""
        return self.nodes.get(name).process is not None

    # --- acts ------------------------------------------------------------------------------------

    async def kill(self, name: NodeId) -> str:
        """SIGKILL, as `kill -9` does."""
        said = await self._kill(name)
        self._undo_by(f"start {name} again", name, self._start_again, running=False)
        return said

    async def wipe(self, name: NodeId) -> str:
        """SIGKILL, and its disk is gone: what is started again has the name and nothing else."""
        said = await self._wipe(name)
        self._undo_by(f"start {name} again", name, self._start_again, running=False)
        return said

    async def restart(self, name: NodeId) -> str:
        """The same name, data directory and ports; new ports if a stranger took the old ones."""
        said = await self._start_again(name)
        self._undo_by(f"kill {name} again", name, self._kill, running=True)
        return said

    async def pause(self, name: NodeId) -> str:
        """SIGSTOP: it hears nothing and says nothing until resumed."""
        said = await self._pause(name)
        self._undo_stack.push(
            UndoStep(f"resume {name}", lambda: self._resume(name), lambda: self.is_paused(name))
        )
        return said

    async def resume(self, name: NodeId) -> str:
        """SIGCONT."""
        said = await self._resume(name)
        self._undo_by(f"pause {name} again", name, self._pause, running=True)
        return said

    async def add(self) -> str:
        """One more node, under a name never used here before."""
        node = self.nodes.new()
        try:
            await self._all([self._bring_up(node, self.nodes.seeds(node.name))])
        except BaseException:
            # Also when cancelled: a node without a process would be shown as a node.
            self.nodes.drop(node)
            raise
        await self.links.retell()
        self._undo_by(f"send {node.name} away", node.name, self._leave, running=True)
        return f"{node.name} was started and joins."

    async def leave(self, name: NodeId) -> str:
        """SIGTERM: the node says farewell, so that nobody takes its end for a failure."""
        said = await self._leave(name)
        self._undo_by(f"start {name} again", name, self._start_again, running=False)
        return said

    def can_undo(self) -> str:
        """The next step of `undo`, in words; empty when there is none."""
        return self._undo_stack.label()

    async def undo(self) -> str:
        """Take back the latest act that still can be."""
        inverse = self._undo_stack.pop()
        if inverse is None:
            raise LabError("There is nothing to undo.", kind="nothing-to-undo")
        return await inverse.apply()

    def _undo_by(
        self,
        label: str,
        name: NodeId,
        act: _Act,
        *,
        running: bool,
    ) -> None:
        self._undo_stack.push(
            UndoStep(label, lambda: act(name), lambda: self.is_running(name) is running)
        )

    # --- the same without a way back -------------------------------------------------------------

    async def _kill(self, name: NodeId) -> str:
        process = self.nodes.process(name)
        self._facts.emit(FaultInjected("kill", name))
        process.kill()
        await self.nodes.get(name).gone.wait()
        return f"{name} was killed (kill -9, process {process.pid})."

    async def _wipe(self, name: NodeId) -> str:
        await self._kill(name)
        node = self.nodes.get(name)
        self._facts.emit(FaultInjected("wipe", name))
        node.wiped = True
        await asyncio.to_thread(shutil.rmtree, node.data, ignore_errors=True)
        return f"{name} was killed and its disk wiped."

    async def _start_again(self, name: NodeId) -> str:
        node = self.nodes.get(name)
        if node.process is not None or node.starting:
            raise LabError(f"{name} is running already.", kind="already-running")
        seeds = self.nodes.seeds(name)
        try:
            await self._all([self._bring_up(node, seeds)])
        except LabError as error:
            if error.kind != "address-in-use":
                raise
            node.gossip = node.window = ANY_PORT
            await self._all([self._bring_up(node, seeds)])
        node.left = False
        self._facts.emit(FaultHealed("kill", name))
        wiped, node.wiped = node.wiped, False
        if wiped:
            self._facts.emit(FaultHealed("wipe", name))
        await self.links.retell()
        return f"{name} was started again on {'an empty' if wiped else 'its old'} disk."

    async def _pause(self, name: NodeId) -> str:
        process = self.nodes.process(name)
        if process.paused:
            raise LabError(f"{name} is paused already.", kind="already-paused")
        self._facts.emit(FaultInjected("pause", name))
        process.pause()
        self._observe(name, process)
        return f"{name} was paused (SIGSTOP)."

    async def _resume(self, name: NodeId) -> str:
        process = self.nodes.process(name)
        if not process.paused:
            raise LabError(f"{name} is not paused.", kind="not-paused")
        process.resume()
        self._facts.emit(FaultHealed("pause", name))
        self._observe(name, process)
        await self.links.retell()
        return f"{name} runs again (SIGCONT)."

    async def _leave(self, name: NodeId) -> str:
        process = self.nodes.process(name)
        node = self.nodes.get(name)
        if process.paused:
            raise LabError(
                f"{name} is paused and cannot say farewell; resume it first.", kind="paused"
            )
        node.left = True
        process.terminate()
        within_s = PROFILES[self.options.profile].data.drain_max_us / 1e6 + LEAVES_WITHIN_S
        try:
            async with asyncio.timeout(within_s):
                await node.gone.wait()
        except TimeoutError:
            node.left = False
            raise LabError(
                f"{name} has not left in {within_s:.0f} s; kill it.", kind="leave-timeout"
            ) from None
        return f"{name} said farewell and left."

    # --- starting and watching -------------------------------------------------------------------

    async def _bring_up(self, node: LabNode, seeds: tuple[Address, ...]) -> None:
        self._go_on()
        assert self._cleanup is not None
        _make_directory(node.data)
        start = NodeStart(
            name=node.name,
            data=str(node.data),
            cluster=self.cluster,
            profile=self.options.profile,
            gossip=node.gossip,
            window=node.window,
            join=seeds,
            allow_faults=self.options.allow_faults,
            seed=self.options.seed,
            architecture=self.architecture,
            replicas=copies_for(self.options.nodes),
            log=self.options.log,
            rooms=self.options.rooms,
        )
        node.starting = True
        self._facts.emit(ProcessObserved(node.name, "starting", 0, node.window))
        try:
            process = await start_node(start, self._cleanup.register, self._fork_server)
        except BaseException:
            # Also when cancelled: the screens were told that it is starting.
            self._facts.emit(ProcessObserved(node.name, "gone", 0, node.window))
            raise
        finally:
            node.starting = False
        node.process = process
        node.gossip, node.window = process.ready.gossip, process.ready.window
        node.told, node.loses, node.late_ms = frozenset(), 0.0, 0
        node.gone.clear()
        self._observe(node.name, process)
        watcher = asyncio.get_running_loop().create_task(self._watch(node, process))
        self._watchers.add(watcher)
        watcher.add_done_callback(self._watchers.discard)

    async def _watch(self, node: LabNode, process: NodeProcess) -> None:
        node.last_words = await process.wait()
        node.failure = process.failure
        node.process = None
        if self._cleanup is not None:
            self._cleanup.forget(process.pid)
        self._facts.emit(ProcessObserved(node.name, "gone", process.pid, node.window))
        node.gone.set()

    def _observe(self, name: NodeId, process: NodeProcess) -> None:
        state = "paused" if process.paused else "running"
        self._facts.emit(ProcessObserved(name, state, process.pid, process.ready.window))

    def _go_on(self) -> None:
        """LabError once the lab has stopped: what starts now would be left behind."""
        if self._stopped:
            raise LabError("The lab was stopped meanwhile.", kind="lab-stopped")

    async def _all(self, coroutines: Iterable[Coroutine[None, None, None]]) -> None:
        """Run beside each other; all end before the first failure is raised; `stop` cancels."""
        loop = asyncio.get_running_loop()
        tasks = [loop.create_task(coroutine) for coroutine in coroutines]
        self._starts.update(tasks)
        try:
            results = await asyncio.gather(*tasks, return_exceptions=True)
        finally:
            self._starts.difference_update(tasks)
            for task in tasks:
                task.cancel()
        self._go_on()
        for result in results:
            if isinstance(result, BaseException):
                raise result


async def _all_free(nodes: Iterable[LabNode]) -> None:
    """All disks or none: those on a few would join whoever runs on the others, and die there."""
    deadline = monotonic_ns() + FREE_WITHIN_NS
    for node in nodes:
        while refused := in_use(node.data):
            if monotonic_ns() > deadline:
                raise LabError(refused, kind="directory-in-use")
            await asyncio.sleep(ASK_AGAIN_S)


def _make_directory(path: Path) -> None:
    try:
        path.mkdir(mode=0o700, parents=True, exist_ok=True)
    except OSError as error:
        raise LabError(
            f"{path} cannot be used ({error.strerror}); name another.", kind="directory-unusable"
        ) from None
