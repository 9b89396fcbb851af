"""The backends that run a talk on simulated nodes, in this process and in virtual time.

They use the same node code and actions as real processes. `SimulatedBackend` advances time only on
request, so `--check` runs as fast as the CPU allows. `RealTimeSimBackend` follows wall-clock time for a
presentation. Each `prepare` creates a new simulation, which is the cheapest way to get a known
state.
"""

from __future__ import annotations

from collections.abc import Callable
from time import monotonic_ns
from typing import Final

from msgspec.structs import replace

from cluster.config import MS, SECOND, HeldTimer, ProfileName, TimeUs
from cluster.facts.envelope import Fact
from cluster.lab.lab_facts import LabError
from cluster.observe.sources.simulated_keys import build_key_replicas, with_result
from cluster.observe.view.key_inspection import KeyCopy
from cluster.observe.view.key_operation import KeyOperation, pending_operation
from cluster.observe.view.model import ClusterView
from cluster.observe.wording.key_operations import describe_operation
from cluster.protocol.inputs import HoldCommand
from cluster.protocol.store.ring import build_architecture_ring
from cluster.sim.interactive.commands import RequestResult, Setup, UserAction
from cluster.sim.interactive.manual_faults import FaultRefusedError
from cluster.sim.interactive.manual_requests import ManualRequest, ReplicaQuery, stored_versions
from cluster.sim.interactive.session import WORKLOAD_START_US, InteractiveSim
from cluster.sim.simulator import START
from cluster.sim.stepping.gate import ActionSummary
from cluster.sim.stepping.steps import STEP_SYNTAX, parse_step
from cluster.values.action_history import ActionHistory
from cluster.values.fault_actions import FaultRequest
from cluster.values.hot_key import HotKey, parse_hot_key
from cluster.values.key_requests import Quorums
from cluster.values.members import NodeId
from cluster.values.rooms import Durability
from talk.deck.model import BEGIN, Act, ClusterSpec
from talk.deck.vocabulary import KEEPS, MASTER
from talk.slideshow.backends.backend import (
    NO_CLUSTER,
    SIMULATED_PREFIX,
    ActionResult,
    IsNewCluster,
    ProgressSink,
    SlowdownFactor,
    TalkBackendError,
)
from talk.slideshow.backends.pair_worker import ExperimentWorkers
from talk.slideshow.backends.simulated_audit import AuditedSimulation

AGREES_WITHIN_US: Final = 30 * SECOND
PUTS_WITHIN_US: Final = 60 * SECOND
AUDIT_WITHIN_US: Final = 30 * SECOND
STEP_US: Final = 50 * MS
PUT_EVERY_US: Final = 4 * MS
"""Interval between the writes of a `put` action, in microseconds."""


class SimulatedBackend:
    """A talk backend that runs a simulated cluster.

    Simulated time advances only when `pass_time` is called or an action runs.
    """

    simulated = True
    profile: ProfileName | None = None
    runs_clusters = True
    missing: frozenset[int] = frozenset()
    awaited_action: str | None = None

    def __init__(self, seed: int, workers: ExperimentWorkers | None = None) -> None:
        self.seed = seed
        self.players = workers or ExperimentWorkers(seed)
        self._watched: AuditedSimulation | None = None
        self._nodes = 0
        self._worlds = 0
        self._idle_us = 0
        """Virtual time that has passed without a simulation, in microseconds. Slides about BEAM
        nodes don't need one.
        """
        self._master = ""
        """The node that was the master when the slide first referred to `master`."""
        self.quorums = Quorums()
        """The quorums of a cue's reads and writes."""
        self._quizzes: dict[str, tuple[Durability, int]] = {}
        """The keep mode and the number of acknowledged answers for each room that `fill` opened."""

    def label(self) -> str:
        count = len(self._watched.faults.expected) if self._watched is not None else self._nodes
        return f"{SIMULATED_PREFIX}, {count} node{'' if count == 1 else 's'}"

    @property
    def now(self) -> TimeUs:
        return self._watched.world.now if self._watched is not None else START + self._idle_us

    @property
    def stretch(self) -> SlowdownFactor:
        return 1.0

    def take(self) -> list[Fact]:
        return self._watched.take_facts() if self._watched is not None else []

    async def prepare(
        self,
        spec: ClusterSpec,
        *,
        fresh: bool,  # noqa: ARG002
        progress: ProgressSink,
        slide: int = 0,  # noqa: ARG002
    ) -> IsNewCluster:
        """Start a new simulation, and run it until the nodes converge and the rooms have started."""
        self._worlds += 1
        self._master, self.quorums = "", Quorums()
        self._quizzes = {}
        self._nodes = spec.nodes
        setup = Setup(
            seed=self.seed + self._worlds,
            nodes=spec.nodes,
            rooms=spec.rooms,
            architecture=spec.architecture,
            answers_per_s=spec.answers_per_s,
            profile=spec.profile or self.profile,
            partitions=spec.partitions,
            background_writes=spec.has_demo_key,
        )
        self._watched = watched = AuditedSimulation(setup)
        watched.players.is_pinned = spec.pinned_players
        progress(f"{spec.nodes} simulated nodes")
        watched.world.run(START + WORKLOAD_START_US)
        description = "the nodes to agree"
        self._run_until(lambda: self._has_converged(watched), AGREES_WITHIN_US, description)
        if spec.rooms and spec.architecture in ("masterless", "single"):
            self.simulate_for(spec.rooms * 50 * MS + 2 * SECOND)
        return True

    def beginning(self) -> ClusterView:
        return ClusterView()

    def _has_converged(self, world: InteractiveSim) -> bool:
        nodes = [world.world.host(name).node for name in world.faults.expected]
        if not world.is_stable():
            return False
        config = world.world.config
        names = tuple(sorted(map(NodeId, world.faults.expected)))
        members = build_architecture_ring(config.architecture, config.ring, names).members
        views = {node.members.digest() for node in nodes if node is not None}
        return len(views) == 1 and all(
            node is not None and node.placement.ring.members == members for node in nodes
        )

    async def perform(self, act: Act, progress: ProgressSink) -> ActionResult:
        if act.verb == "play":
            played = await self.players.run_experiment(act.args[0], progress)
            return ActionResult(f"ran both variants of {played.name}", played)
        watched = self._watched
        if watched is None:
            raise TalkBackendError("this slide has no cluster; add a `start` line to its first cue")
        if act.fault is not None:
            fault = act.fault.with_node_names(lambda name: self._resolve_node_name(watched, name))
            return ActionResult(self._apply_action(watched, fault))
        if (request := act.request) is not None:
            request = replace(request, node=NodeId(self._resolve_node_name(watched, request.node)))
            operation = pending_operation(request.with_default_quorums(self.quorums), self.now)
            if act.verb == BEGIN:
                self.observe_key(operation.key)
                self._apply_action(watched, ManualRequest(len(watched.done), operation.request))
                return ActionResult(describe_operation(operation))
            return ActionResult(await self._send_scripted(watched, operation))
        if act.quorums is not None:
            self.quorums = act.quorums
            return ActionResult("set the quorums")
        act = replace(act, args=tuple(self._resolve_node_name(watched, arg) for arg in act.args))
        return ActionResult(self._perform_action(watched, act))

    async def apply_fault(self, request: FaultRequest) -> ActionSummary:
        return self._apply_user_action(request)

    async def point_clients(self, hot: HotKey) -> ActionSummary:
        return self._apply_user_action(hot)

    async def hold_timers(self, timers: tuple[HeldTimer, ...]) -> None:
        if self._watched is None:
            return
        world = self._watched.world
        for name, host in world.hosts.items():
            if host.running:
                world.ask(name, HoldCommand(timers), lambda _response: None)

    def observe_key(self, key: str) -> None:
        if self._watched is not None:
            self._watched.background.is_followed = False
            self._watched.copies.follow(key)

    async def read_replicas(self, key: str) -> tuple[KeyCopy, ...]:
        if (watched := self._watched) is None:
            return ()
        names = tuple(map(NodeId, watched.faults.expected))
        stored = stored_versions(watched.world, ReplicaQuery(key.encode(), names))
        return build_key_replicas(names, stored, self.now)

    async def send_operation(self, operation: KeyOperation) -> KeyOperation:
        if self._watched is None:
            return replace(operation, outcome="failed", detail=NO_CLUSTER)
        try:
            return self._run_operation(self._watched, operation)
        except TalkBackendError as error:
            return replace(operation, outcome="failed", detail=str(error))

    def history(self) -> ActionHistory | None:
        return self._watched.history if self._watched is not None else None

    def _apply_user_action(self, action: UserAction) -> ActionSummary:
        if self._watched is None:
            raise LabError(NO_CLUSTER)
        self._watched.players.is_auditing = True
        try:
            return self._watched.apply_new_action(action)
        except FaultRefusedError as error:
            raise LabError(str(error)) from None

    def _perform_action(self, world: AuditedSimulation, action: Act) -> ActionSummary:
        args = action.args
        match action.verb:
            case "put":
                return self._write_quiz_answers(world, int(args[0]))
            case "hot":
                return self._apply_action(world, parse_hot_key(args[0]))
            case "audit":
                return self._check_for_lost_writes(world)
            case "fill":
                return self._open_room_with_answers(world, *args)
            case "count":
                return self._count_room_answers(world, args[0])
            case "crash":
                world.players.crash_room(args[0])
                return f"crashed {args[0]}"
            case verb if verb in STEP_SYNTAX:
                return self._apply_action(world, parse_step(action.command_text))
            case verb:
                raise TalkBackendError(f"a simulated cluster does not support {verb}")

    def _resolve_node_name(self, world: InteractiveSim, arg: str) -> str:
        if arg != MASTER:
            return arg
        if not self._master:
            nodes = (world.world.host(name).node for name in world.faults.expected)
            rules = [(node.name, node.policy.rule()) for node in nodes if node is not None]
            leads = [(rule.term, name) for name, rule in rules if rule.leads]
            self._master = max(leads, default=(0, ""))[1]
        if not self._master:
            raise TalkBackendError("no node is currently the master; specify a node, such as n1")
        return self._master

    def _apply_action(self, world: InteractiveSim, action: UserAction) -> ActionSummary:
        world.players.is_auditing = True
        try:
            return world.apply_action(action)
        except FaultRefusedError as error:
            raise TalkBackendError(str(error)) from None

    def _write_quiz_answers(self, world: InteractiveSim, count: int) -> ActionSummary:
        players = world.players

        def finished_count() -> int:
            return players.acknowledged + players.maybe + players.failed

        before, acknowledged_before = finished_count(), players.acknowledged
        for index in range(count):
            world.world.after((index + 1) * PUT_EVERY_US, players.send_extra_write)
        self._run_until(
            lambda: finished_count() >= before + count, PUTS_WITHIN_US, f"{count} writes to finish"
        )
        return f"{players.acknowledged - acknowledged_before:,} answers acknowledged"

    async def _send_scripted(self, world: InteractiveSim, operation: KeyOperation) -> ActionSummary:
        self.observe_key(operation.key)
        return describe_operation(self._run_operation(world, operation))

    def _run_operation(self, world: InteractiveSim, operation: KeyOperation) -> KeyOperation:
        results: list[RequestResult] = []
        number = len(world.done)

        def has_finished() -> bool:
            # A request that a cue has only begun can finish first.
            results.extend(each for each in world.requests.take_results() if each.number == number)
            return bool(results)

        self._apply_action(world, ManualRequest(number, operation.request))
        self._run_until(has_finished, PUTS_WITHIN_US, f"the request for {operation.key}")
        return with_result(operation, results[0])

    def _open_room_with_answers(
        self, world: InteractiveSim, room: str, storage_mode: str
    ) -> ActionSummary:
        if room in self._quizzes:
            raise TalkBackendError(f"{room} is already open; choose another room")
        answer_counts: list[int] = []
        world.players.run_quiz_room(room, KEEPS[storage_mode], answer_counts.append)
        self._run_until(
            lambda: bool(answer_counts), PUTS_WITHIN_US, f"{room} to acknowledge its answers"
        )
        self._quizzes[room] = (KEEPS[storage_mode], answer_counts[0])
        self._count_room_answers(world, room)
        return f"{room} has acknowledged {answer_counts[0]} answers (kept: {storage_mode})"

    def _count_room_answers(self, world: InteractiveSim, room: str) -> ActionSummary:
        if room not in self._quizzes:
            raise TalkBackendError(
                f"cannot count the answers in {room}; open it first with `fill {room} heir`"
            )
        before = world.players.counts
        world.players.report_answer_count(room, *self._quizzes[room])
        self._run_until(
            lambda: world.players.counts > before, PUTS_WITHIN_US, f"the count of {room}"
        )
        return f"counted the answers in {room}"

    def _check_for_lost_writes(self, world: AuditedSimulation) -> ActionSummary:
        if not world.players.acknowledged:
            raise TalkBackendError("`audit` reads quiz answers back, but none was acknowledged")
        world.players.is_auditing = True
        with world.tolerate_one_node_down():
            description = "a stable cluster; end the faults before `audit`"
            self._run_until(world.is_stable, AUDIT_WITHIN_US, description)
            audits = world.players.audits
            world.players.check_for_lost_writes()
            description = "the audit to finish"
            self._run_until(lambda: world.players.audits > audits, AUDIT_WITHIN_US, description)
        # Until the next fault, no other sample replaces the result that the slide's claims show.
        world.players.is_auditing = False
        self.simulate_for(SECOND // 2)  # Wait for the next workload report.
        return f"read {world.players.audited:,} acknowledged answers back"

    async def pass_time(self, duration_us: int) -> None:
        self.simulate_for(duration_us)

    def simulate_for(self, duration_us: int) -> None:
        if self._watched is None:
            self._idle_us += duration_us
            return
        if not self._watched.stepper.active:
            self._watched.world.run(self.now + duration_us)

    def _run_until(self, condition: Callable[[], bool], timeout_us: int, description: str) -> None:
        end = self.now + timeout_us
        while not condition():
            if self._watched is not None and self._watched.stepper.active:
                raise TalkBackendError(f"cannot wait for {description} in step mode; add `run`")
            if self.now >= end:
                raise TalkBackendError(
                    f"timed out after {timeout_us / SECOND:g} virtual seconds while waiting for "
                    f"{description}"
                )
            self.simulate_for(STEP_US)

    async def stop(self) -> None:
        self._watched = None
        await self.players.stop()


CATCH_UP_MAX_US: int = 250_000
"""Maximum virtual time to simulate per call, in microseconds. More would delay the next frame."""


class RealTimeSimBackend:
    """A talk backend that runs a simulated cluster at real-time speed.

    Each call of `take` advances the simulation by the wall-clock time since the previous call.
    """

    simulated = True
    runs_clusters = True
    missing: frozenset[int] = frozenset()
    awaited_action: str | None = None
    is_replaying_action = False

    def __init__(self, backend: SimulatedBackend) -> None:
        self._world = backend
        self.apply_fault, self.send_operation = backend.apply_fault, backend.send_operation
        self.observe_key, self.read_replicas = backend.observe_key, backend.read_replicas
        self.hold_timers, self.point_clients = backend.hold_timers, backend.point_clients
        self.history = backend.history
        self._last_ns = monotonic_ns()

    def label(self) -> str:
        return self._world.label()

    @property
    def now(self) -> TimeUs:
        return self._world.now

    @property
    def stretch(self) -> SlowdownFactor:
        return self._world.stretch

    def take(self) -> list[Fact]:
        now = monotonic_ns()
        passed_us, self._last_ns = (now - self._last_ns) // 1_000, now
        self._world.simulate_for(min(passed_us, CATCH_UP_MAX_US))
        return self._world.take()

    def skip_time(self, duration_us: int) -> None:
        self._world.simulate_for(duration_us)
        self._last_ns = monotonic_ns()

    async def prepare(
        self, spec: ClusterSpec, *, fresh: bool, progress: ProgressSink, slide: int = 0
    ) -> IsNewCluster:
        is_new = await self._world.prepare(spec, fresh=fresh, progress=progress, slide=slide)
        self._last_ns = monotonic_ns()
        return is_new

    def beginning(self) -> ClusterView:
        return self._world.beginning()

    async def perform(self, act: Act, progress: ProgressSink) -> ActionResult:
        result = await self._world.perform(act, progress)
        self._last_ns = monotonic_ns()
        return result

    async def pass_time(self, duration_us: int) -> None:
        await self._world.pass_time(duration_us)

    async def stop(self) -> None:
        await self._world.stop()
