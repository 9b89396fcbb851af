"""Runs a talk on simulated nodes in this process, in virtual time.

The same nodes and acts as on real processes, as fast as the processor can. `SimulatedBackend` lets time pass only
when asked, for `--check`; `PacedBackend` keeps pace with real time, for a stage. Every `prepare` makes a new
world: there is no cheaper way to be sure of its state.
"""

from __future__ import annotations

from collections.abc import Callable
from time import monotonic_ns
from typing import Final

from msgspec.structs import replace

from cluster.config import MS, SECOND
from cluster.facts import Fact
from cluster.faults import ORDERS, FaultOrder, late_ms_of, percent_of
from cluster.membership.members import NodeId
from cluster.rooms.behaviour import Keep
from cluster.sim.watch import STANDS_US, FaultRefusedError, ManualFault, Setup, WatchedWorld
from cluster.sim.world import START
from cluster.store.ring import lay_out
from talk.deck.model import Act, Need
from talk.deck.vocabulary import KEEPS, MASTER
from talk.stage.backend import SIMULATED_PREFIX, ActResult, Progress, TalkBackendError
from talk.stage.pair_worker import PairWorkers
from tui.view.model import ClusterView

AGREES_WITHIN_US: Final = 30 * SECOND
PUTS_WITHIN_US: Final = 60 * SECOND
AUDIT_WITHIN_US: Final = 30 * SECOND
STEP_US: Final = 50 * MS
PUT_EVERY_US: Final = 4 * MS
"""Time between the answers of `put`."""


class SimulatedBackend:
    """Plays on only in `pass_time` and in acts that need time."""

    simulated = True
    makes = True
    missing: frozenset[int] = frozenset()
    stands: str | None = None

    def __init__(self, seed: int, players: PairWorkers | None = None) -> None:
        self.seed = seed
        self.players = players or PairWorkers(seed)
        self._watched: WatchedWorld | None = None
        self._nodes = 0
        self._worlds = 0
        self._idle_us = 0
        """How long there has been no world: real BEAM nodes need none."""
        self._master = ""
        """The master when the slide first named it."""
        self._quizzes: dict[str, tuple[Keep, int]] = {}
        """Rooms of `fill`: how they keep their state, and how many answers they acknowledged."""

    def label(self) -> str:
        count = len(self._watched.faults.expected) if self._watched is not None else self._nodes
        return f"{SIMULATED_PREFIX}, {count} node{'' if count == 1 else 's'}"

    @property
    def now(self) -> int:
        return self._watched.world.now if self._watched is not None else START + self._idle_us

    @property
    def stretch(self) -> float:
        return 1.0

    def take(self) -> list[Fact]:
        return self._watched.take() if self._watched is not None else []

    async def prepare(
        self,
        need: Need,
        *,
        fresh: bool,  # noqa: ARG002
        progress: Progress,
        slide: int = 0,  # noqa: ARG002
    ) -> bool:
        """Makes another world and plays on until its nodes agree and its rooms run."""
        self._worlds += 1
        self._master = ""
        self._quizzes = {}
        self._nodes = need.nodes
        setup = Setup(
            seed=self.seed + self._worlds,
            nodes=need.nodes,
            rooms=need.rooms,
            architecture=need.architecture,
            answers_per_s=need.answers_per_s,
        )
        self._watched = watched = WatchedWorld(setup)
        progress(f"{need.nodes} simulated nodes")
        watched.world.run(START + STANDS_US)
        what = "the nodes agree"
        self._until(lambda: self._stands(watched), AGREES_WITHIN_US, what)
        if need.rooms and need.architecture in ("masterless", "single"):
            self.play(need.rooms * 50 * MS + 2 * SECOND)
        return True

    def beginning(self) -> ClusterView:
        return ClusterView()

    def _stands(self, watched: WatchedWorld) -> bool:
        nodes = [watched.world.host(name).node for name in watched.faults.expected]
        if not watched.calm():
            return False
        config = watched.world.config
        names = tuple(sorted(map(NodeId, watched.faults.expected)))
        members = lay_out(config.architecture, config.ring, names).members
        views = {node.members.digest() for node in nodes if node is not None}
        return len(views) == 1 and all(
            node is not None and node.placement.ring.members == members for node in nodes
        )

    async def perform(self, act: Act, progress: Progress) -> ActResult:
        if act.verb == "play":
            played = await self.players.play(act.args[0], progress)
            return ActResult(f"played {played.name} both ways", played)
        watched = self._watched
        if watched is None:
            raise TalkBackendError("there is no cluster: the slide names none (`start` in a cue)")
        act = replace(act, args=tuple(self._named(watched, arg) for arg in act.args))
        match act.verb:
            case "put":
                return ActResult(self._put(watched, int(act.args[0])))
            case "audit":
                return ActResult(self._audit(watched))
            case "fill":
                return ActResult(self._quiz(watched, *act.args))
            case "count":
                return ActResult(self._count(watched, act.args[0]))
            case "crash":
                watched.players.crash(act.args[0])
                return ActResult(f"made {act.args[0]} crash")
            case "lose":
                return ActResult(self._fault(watched, "lose", str(percent_of(act.args[0]))))
            case "slow":
                name, time = act.args
                return ActResult(self._fault(watched, "slow", f"{name},{late_ms_of(time)}"))
            case verb if verb in ORDERS:
                return ActResult(self._fault(watched, ORDERS[verb], ",".join(act.args)))
            case verb:
                raise TalkBackendError(f"a simulated world cannot {verb}")

    def _named(self, watched: WatchedWorld, arg: str) -> str:
        if arg != MASTER:
            return arg
        if not self._master:
            nodes = (watched.world.host(name).node for name in watched.faults.expected)
            rules = [(node.name, node.policy.rule()) for node in nodes if node is not None]
            leads = [(rule.term, name) for name, rule in rules if rule.leads]
            self._master = max(leads, default=(0, ""))[1]
        if not self._master:
            raise TalkBackendError("no node acts as master here: name one, as in n1")
        return self._master

    def _fault(self, watched: WatchedWorld, verb: FaultOrder, subject: str) -> str:
        try:
            return watched.act(ManualFault(verb, subject))
        except FaultRefusedError as error:
            raise TalkBackendError(str(error)) from None

    def _put(self, watched: WatchedWorld, count: int) -> str:
        players = watched.players

        def ended() -> int:
            return players.acknowledged + players.maybe + players.failed

        before, good = ended(), players.acknowledged
        for place in range(count):
            watched.world.after((place + 1) * PUT_EVERY_US, players.write)
        self._until(lambda: ended() >= before + count, PUTS_WITHIN_US, f"{count} answers end")
        return f"{players.acknowledged - good:,} answers acknowledged"

    def _quiz(self, watched: WatchedWorld, room: str, keep: str) -> str:
        if room in self._quizzes:
            raise TalkBackendError(f"{room} is open already: name another")
        given: list[int] = []
        watched.players.quiz(room, KEEPS[keep], given.append)
        self._until(lambda: bool(given), PUTS_WITHIN_US, f"{room} has its answers")
        self._quizzes[room] = (KEEPS[keep], given[0])
        self._count(watched, room)
        return f"{room} has acknowledged {given[0]} answers (kept: {keep})"

    def _count(self, watched: WatchedWorld, room: str) -> str:
        if room not in self._quizzes:
            raise TalkBackendError(f"nobody knows what {room} had: `fill {room} heir` opens it")
        before = watched.players.counts
        watched.players.count(room, *self._quizzes[room])
        self._until(lambda: watched.players.counts > before, PUTS_WITHIN_US, f"{room} is counted")
        return f"asked {room} how many answers it has"

    def _audit(self, watched: WatchedWorld) -> str:
        self._until(watched.calm, AUDIT_WITHIN_US, "nothing is owed any more")
        audits = watched.players.audits
        watched.players.audit()
        what = "acknowledged answers are read back"
        self._until(lambda: watched.players.audits > audits, AUDIT_WITHIN_US, what)
        self.play(SECOND // 2)  # until it has been counted
        return f"read {watched.players.audited:,} acknowledged answers back"

    async def pass_time(self, us: int) -> None:
        self.play(us)

    def play(self, us: int) -> None:
        if self._watched is None:
            self._idle_us += us
            return
        world = self._watched.world
        world.run(world.now + us)

    def _until(self, condition: Callable[[], bool], within_us: int, what: str) -> None:
        end = self.now + within_us
        while not condition():
            if self.now >= end:
                raise TalkBackendError(f"not within {within_us / SECOND:g} virtual seconds: {what}")
            self.play(STEP_US)

    async def stop(self) -> None:
        self._watched = None
        await self.players.stop()


BEHIND_US: int = 250_000
"""At most this much is played at once: more would hold up the picture."""


class PacedBackend:
    """A simulated backend at the pace of real time: `take` plays what has gone by since the last call."""

    simulated = True
    makes = True
    missing: frozenset[int] = frozenset()
    stands: str | None = None

    def __init__(self, world: SimulatedBackend) -> None:
        self._world = world
        self._last = monotonic_ns()

    def label(self) -> str:
        return self._world.label()

    @property
    def now(self) -> int:
        return self._world.now

    @property
    def stretch(self) -> float:
        return self._world.stretch

    def take(self) -> list[Fact]:
        now = monotonic_ns()
        passed_us, self._last = (now - self._last) // 1_000, now
        self._world.play(min(passed_us, BEHIND_US))
        return self._world.take()

    async def prepare(self, need: Need, *, fresh: bool, progress: Progress, slide: int = 0) -> bool:
        made = await self._world.prepare(need, fresh=fresh, progress=progress, slide=slide)
        self._last = monotonic_ns()
        return made

    def beginning(self) -> ClusterView:
        return self._world.beginning()

    async def perform(self, act: Act, progress: Progress) -> ActResult:
        done = await self._world.perform(act, progress)
        self._last = monotonic_ns()
        return done

    async def pass_time(self, us: int) -> None:
        await self._world.pass_time(us)

    async def stop(self) -> None:
        await self._world.stop()
