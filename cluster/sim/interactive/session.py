"""An interactive simulation that the user watches and injects faults into (`masterless sim`).

`WatchSession` handles one command at a time: first `Setup`, then `AdvanceTime`, `StepOnce`, `FaultAction`
or `Rewind`. The facts depend only on the setup and on the manual faults with their times, not on
how the time was divided into commands. A rewind therefore replays from the start instead of storing
snapshots. Before a manual fault, all events that are due in the same microsecond run first.

In a small cluster, the nodes join through the first node. In a large one, they start with a saved
member list, as after a power failure, to avoid simulating a thousand joins.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from time import perf_counter_ns
from typing import Final

from msgspec.structs import replace

from cluster.analysis.node_clocks import to_local_time
from cluster.client.demo_key.writer import WriterOrder
from cluster.config import (
    DEMO,
    LAN,
    MS,
    PROFILES,
    SECOND,
    ArchitectureConfig,
    ArchitectureName,
    Config,
    ObserveConfig,
    ProfileName,
    RingConfig,
)
from cluster.facts.envelope import Fact
from cluster.facts.node import (
    FaultHealed,
    FaultInjected,
    MemberChanged,
    MessageReceived,
    MessageSent,
    MetricsReported,
)
from cluster.facts.observer import ProcessObserved, WatchSampled
from cluster.node.node import SAVED_STATE, SavedState
from cluster.protocol.effects import Response
from cluster.protocol.inputs import SnapshotQuery
from cluster.sim.clients.quiz import QuizClients
from cluster.sim.faults import FaultEpisodeInjector, node_names
from cluster.sim.interactive.commands import (
    AdvanceTime,
    KeyListStatus,
    ListKeys,
    ObserveKey,
    RejectionCode,
    Replay,
    Rewind,
    Setup,
    SimCommand,
    SimResponse,
    StepOnce,
    UserAction,
)
from cluster.sim.interactive.followed_key import BackgroundWrites, CopyObserver
from cluster.sim.interactive.key_listing import SimulatedKeyScan
from cluster.sim.interactive.manual_faults import ManualFaults
from cluster.sim.interactive.manual_requests import (
    ManualRequest,
    ManualRequests,
    ReplicaQuery,
    RequestResult,
    stored_versions,
)
from cluster.sim.options import options_from_seed
from cluster.sim.schedules import generate_faults
from cluster.sim.simulator import EPOCH_US, FAULT_SOURCE, START, World
from cluster.sim.stepping.gate import ActionSummary, StepRefusedError
from cluster.sim.stepping.stepper import NODES_MAX, Stepper
from cluster.sim.stepping.steps import StepCommand
from cluster.sim.stepping.undo import UndoCheckpoints
from cluster.values.action_history import ActionHistory, Answer, ClusterSettings
from cluster.values.fault_actions import FaultAction, FaultRequest, Toggle, requested_fault
from cluster.values.fault_state import FaultRefusedError
from cluster.values.faults import LastingFault
from cluster.values.hot_key import NO_CLIENTS, HotKey
from cluster.values.key_requests import KeyRequest
from cluster.values.members import MemberRecord, MemberState, NodeId

STILL_REWINDING: Final = "a rewind is in progress; wait until it finishes"
"""The rejection message for a fault or a step that is requested while a rewind is in progress."""
FACTS_MAX: Final = 1_500
"""Approximate maximum number of facts per response, which keeps the simulation from outrunning the
dashboard.
"""


WORKLOAD_START_US: Final = 4 * SECOND
"""Time from the start until the workload begins. Faults begin one second later."""
JOINING_NODES_MAX: Final = 30
"""Largest cluster whose nodes join normally instead of starting with a saved member list."""
LARGE: Final = 100
"""Cluster size from which nodes use the LAN profile instead of the demo profile."""
PARTITIONS: Final = ((20, 64), (100, 256), (1_000, 512))
"""Partition counts by cluster size, as (maximum number of nodes, partitions)."""
WATCHED_ALL: Final = 64
"""Largest cluster in which every node's facts are reported."""
WATCHED: Final = 32
"""Number of evenly spaced nodes to report in a larger cluster. Processing their views of a thousand
members several times per second uses about one core.
"""
TRACED_PER_S: Final = 300
"""Approximate total number of traced messages per second across all nodes."""
ARCHIVED_RECEIPTS: Final = 256
"""Size of each node's receipt archive. With the default size, memory would grow for hours."""
HARMLESS: Final[frozenset[LastingFault]] = frozenset({"join", "leave"})
SLICE_US: Final = (1 * MS, 250 * MS)
"""Minimum and maximum simulated time between two checks of the real clock."""
KEY_CHOICES_MAX: Final = 100
"""Number of the user's latest choices of a key that a rewind repeats."""
STEP_MAX_US: Final = 2 * SECOND
"""Maximum simulated time for one step, in case no fact occurs."""


class InteractiveSim:
    def __init__(self, setup: Setup) -> None:
        self.setup = setup
        options = options_from_seed(setup.seed, setup.faults, setup.duration_us, setup.nodes)
        options = replace(options, replicas=3, read_quorum=2, write_quorum=2)
        kind = setup.effective_architecture
        config = config_for_cluster(
            setup.nodes, kind, setup.profile, setup.replicas, partitions=setup.partitions
        )
        self.world = World(setup.seed, config, options.conditions)
        self.faults = FaultEpisodeInjector(self.world, generate_faults(options))
        self.acts = ManualFaults(self.world, self.faults)
        self.stepper = Stepper(self.world)
        self._checkpoints = UndoCheckpoints()
        self.requests = ManualRequests(self.world, self.stepper, self._note_result)
        settings = ClusterSettings(
            setup.nodes, kind, config.profile, setup.replicas, setup.partitions
        )
        omission = None if setup.faults == "calm" else "schedule"
        self.history = ActionHistory(settings, omission=omission)
        rooms = setup.rooms if kind in ("masterless", "single") else 0
        self.players = QuizClients(
            self.world, self.faults.expected, rooms, self.is_stable, setup.answers_per_s
        )
        self.done: list[tuple[int, UserAction]] = []
        """Every action that the user has performed, with its simulated time."""
        self.facts: list[Fact] = []
        all_names = node_names(setup.nodes)
        self.watched = (
            all_names if setup.nodes <= WATCHED_ALL else sample_evenly(all_names, WATCHED)
        )
        self._sampled_nodes = frozenset(self.watched) if setup.nodes > WATCHED_ALL else None
        """The nodes whose facts are reported, or None for all nodes, including those added later.
        """
        self._views: dict[NodeId, str] = {}
        """The membership digest that each node reported last."""
        self._sample_every = 1
        self._slice_us = SLICE_US[0]
        self.copies = CopyObserver(self.world, self._report)
        self.background = BackgroundWrites(
            self.world,
            self.stepper,
            self.copies,
            self.requests,
            self.players,
            rotates=setup.rotate_writes,
            has_schedule=setup.background_writes,
            on_ordered_write=self._note_request,
        )
        self.world.watchers += [self._on_fact, self.copies.on_fact]
        start_cluster(self.world, self.faults, all_names)
        if self._sampled_nodes is not None:
            self.world.after(0, self._emit_cluster_summary)
        self.world.at(START + WORKLOAD_START_US, self.players.start)
        self.world.at(START + WORKLOAD_START_US + SECOND, self.faults.schedule_episodes)
        if setup.background_writes:
            self.copies.follow(self.background.writer.key)
            self.world.at(START + WORKLOAD_START_US, self.background.tick)

    # --- time ------------------------------------------------------------------------------------

    def try_advance(self, command: AdvanceTime) -> bool:
        """Advance the simulation, and return whether it reached the requested time. In step mode,
        time stands still.
        """
        self._sample_every = max(1, command.sample_every)
        world, began = self.world, perf_counter_ns()
        world.marks.clear()  # Only `sim --check` compares them, and they would grow without end.
        if self.stepper.active:
            self.copies.refresh()
        while world.now < command.until:
            if len(self.facts) >= FACTS_MAX or self.stepper.active:
                return False
            before = perf_counter_ns()
            world.run(min(command.until, world.now + self._slice_us))
            now = perf_counter_ns()
            self._adjust_step_size(now - before, command.within_us * 1_000)
            if now - began >= command.within_us * 1_000:
                return world.now >= command.until
        return True

    def _adjust_step_size(self, took_ns: int, budget_ns: int) -> None:
        """Adjust the size of a simulation step, so that the real clock is checked often enough. The
        step shrinks if the last one was slow, and grows if it was fast.
        """
        least, largest = SLICE_US
        if took_ns * 8 > budget_ns:
            self._slice_us = max(least, self._slice_us // 2)
        elif took_ns * 32 < budget_ns:
            self._slice_us = min(largest, self._slice_us * 2)

    def step(self, command: StepOnce) -> None:
        """Advance the simulation by one step. Depending on `command`, a step either runs until the
        next event that is reported to the user, or processes one internal event.
        """
        self._sample_every = 1
        until = perf_counter_ns() + command.within_us * 1_000
        checks = 0

        def is_done() -> bool:
            nonlocal checks
            checks += 1
            has_progress = len(self.facts) > 0 if command.by == "fact" else checks > 1
            return has_progress or perf_counter_ns() > until

        if not self.stepper.active:
            self.world.run_until(is_done, STEP_MAX_US)

    def apply_new_action(self, action: UserAction) -> ActionSummary:
        """Apply an action that the user has just entered, as opposed to one from a link or a cue."""
        if isinstance(action, FaultAction | Toggle):
            self.world.run(self.world.now)  # A node can start or exit in this microsecond.
            self.acts.check(action)
        return self.apply_action(action)

    def apply_action(self, action: UserAction) -> ActionSummary:
        """Inject a fault, send a client request or apply a step command on the user's behalf, and
        return a status message. Raise `FaultRefusedError` if the action is invalid.
        """
        if action == StepCommand("back"):
            return self._undo_step()
        # Run all events that are due now first, so that the result doesn't depend on the steps by
        # which this time was reached.
        self.world.run(self.world.now)
        if self.stepper.active:
            self._checkpoints.save_if_due(self, len(self.done), self.world.handled)
        at = self.world.now
        try:
            message = self._perform(action)
        except StepRefusedError as error:
            raise FaultRefusedError(str(error), "other") from None
        if not self.stepper.active:
            self._checkpoints.clear()
        self.done.append((at, action))
        self.copies.refresh()
        return message

    def _perform(self, action: UserAction) -> ActionSummary:
        if isinstance(action, StepCommand):
            if action.verb == "step" and not self.done and len(self.world.hosts) <= NODES_MAX:
                # A cluster that is still forming would reject every read and write.
                self.world.run(max(self.world.now, START + WORKLOAD_START_US))
            summary = self.stepper.perform(action)
            self.history = self.history.with_step(self.world.now)
            return summary
        if isinstance(action, FaultAction | Toggle):
            if self.setup.background_writes:
                self.background.prepare_for(requested_fault(action), len(self.faults.expected))
            return self.stepper.inject_fault(lambda: self._inject(action))
        if isinstance(action, WriterOrder):
            self.background.obey(action)
            return self.background.writer.key
        if isinstance(action, HotKey):
            if not self.setup.answers_per_s:
                raise FaultRefusedError(NO_CLIENTS, "other")
            self.players.totals.hot_key = action.key
            return action.summary
        if action.request.is_write:
            self.background.writer.release(action.request.key)
        return self.stepper.start_request(
            f"{action.label} through {action.request.node}", lambda: self.requests.send(action)
        )

    def _inject(self, request: FaultRequest) -> ActionSummary:
        members = self.acts.members
        summary = self.acts.perform(request)
        self.history = self.history.with_fault(self.world.now, request, members, self.acts.state)
        return summary

    def _note_result(self, result: RequestResult) -> None:
        assert result.request is not None
        self._note_request(result.sent_at, result.request, result.answer)

    def _note_request(self, at: int, request: KeyRequest, answer: Answer) -> None:
        self.history = self.history.with_request(at, request, answer)

    def _undo_step(self) -> ActionSummary:
        """Return to the state before the last step. The facts and results up to that state have
        already been reported, so they aren't reported again.
        """
        kept = self.done[:-1]
        observed = self.copies.key, self.copies.fact_count
        if not self._checkpoints.try_restore(len(kept)):
            raise FaultRefusedError("there is no step to undo", "nothing-to-undo")
        for _, action in kept[len(self.done) :]:
            self.apply_action(action)
        self.take_facts()
        self.requests.take_results()
        self.copies.restart(*observed)
        return "You undid the last step."

    def take_facts(self) -> list[Fact]:
        """Return the events that were collected since the last call, and clear the buffer."""
        facts, self.facts = self.facts, []
        return facts

    # --- reporting -------------------------------------------------------------------------------

    def is_stable(self) -> bool:
        """Return whether the cluster is stable enough to check for lost writes. No fault may be
        active, and all partition transfers and hinted handoffs must be complete.

        A node that has joined or finished leaving doesn't count as a fault.
        """
        nodes = {name: self.world.host(name).node for name in self.faults.expected}
        episodes = self.faults.active_episodes()
        departed = {
            e.subject for e in episodes if e.kind == "leave" and nodes.get(e.subject) is None
        }
        return all(e.kind in HARMLESS for e in episodes) and all(
            node is not None and not node.transfers.receiving and not node.hints.counts_by_target()
            for name, node in nodes.items()
            if name not in departed
        )

    def _emit_cluster_summary(self) -> None:
        """Emit a summary of the cluster once per second. The summary contains cluster-wide counts,
        and lists the sample of nodes whose events are reported.
        """
        self.world.after(SECOND, self._emit_cluster_summary)
        self._emit_sample()

    def _sample_every_side(self) -> None:
        """Add a node of each side that has no running node in the sample. Without its reports, the
        side would appear dead.
        """
        running = [host.name for host in self.world.hosts.values() if host.running]
        observers = [name for name in running if name in self.watched]
        is_cut = self.world.network.is_cut
        for name in running:
            if all(is_cut(name, observer) for observer in observers):
                observers.append(name)
                self.watched.append(name)
                self._sampled_nodes = frozenset(self.watched)
                self._emit_sample()
                self._request_snapshot(name)

    def _emit_sample(self) -> None:
        running = [host.name for host in self.world.hosts.values() if host.running]
        views = Counter(self._views[name] for name in running if name in self._views)
        largest = max(views.values(), default=0)
        watched = tuple(NodeId(name) for name in self.watched)
        self.world.emit(WatchSampled(len(running), watched, len(views), largest))

    def _correct_clock_skew(self, fact: Fact) -> Fact:
        """Correct the times of a node whose clock is skewed, as a dashboard does for a real node."""
        return to_local_time([fact], fact.at - self.world.now)[0]

    def _report(self, fact: Fact) -> None:
        self.facts.append(fact)

    def _on_fact(self, fact: Fact) -> None:
        fact = self._correct_clock_skew(fact)
        payload = fact.payload
        if isinstance(payload, FaultInjected | FaultHealed):
            self.players.has_unaudited_fault = True
        if self.requests.is_caused_by_request(fact):
            self.facts.append(fact)
            return
        if self._sampled_nodes is not None and self._should_omit_from_output(fact):
            return
        if isinstance(payload, MessageSent | MessageReceived):
            if payload.number % self._sample_every == 0:
                self.facts.append(fact)
            return
        self.facts.append(fact)
        if self._sampled_nodes is not None and isinstance(payload, FaultInjected | FaultHealed):
            self.world.after(0, self._sample_every_side)
        if isinstance(payload, ProcessObserved) and payload.state == "running":
            if self._sampled_nodes is not None and payload.subject not in self._sampled_nodes:
                return
            self.world.after(0, lambda: self._request_snapshot(payload.subject))

    def _should_omit_from_output(self, fact: Fact) -> bool:
        """Return whether to leave an event out of the simulation's output. Only a sample of the
        nodes is reported, so events about other nodes are omitted. Redundant events are omitted
        too.
        """
        payload, sampled_nodes = fact.payload, self._sampled_nodes
        assert sampled_nodes is not None
        if isinstance(payload, MetricsReported):
            self._views[fact.node] = payload.view
        if isinstance(payload, ProcessObserved):
            # Omit only the initial start of a node that is not sampled.
            return self.world.now == START and payload.subject not in sampled_nodes
        if fact.node != FAULT_SOURCE and fact.node not in sampled_nodes:
            return True
        match payload:
            case MessageSent(to=to):
                return to not in sampled_nodes
            case MessageReceived(sender=sender):
                return sender not in sampled_nodes
            case MemberChanged(via=via):
                return via == "boot"  # The snapshot that follows contains all members.
            case _:
                return False

    def _request_snapshot(self, name: str) -> None:
        """Request a snapshot from a newly started node, as a dashboard does from a real node."""
        is_reported = False

        def on_snapshot(response: Response | None) -> None:
            nonlocal is_reported
            if isinstance(response, Fact) and not is_reported:
                is_reported = True
                self.facts.append(self._correct_clock_skew(response))

        # The fold discards a snapshot that follows a newer fact, and the callback can come after one.
        if self.world.host(name).running:
            on_snapshot(self.world.ask_and_peek(name, SnapshotQuery(), on_snapshot))


def sample_evenly(names: Sequence[str], count: int) -> list[str]:
    """Select `count` names at evenly spaced positions in the list. The first and the last name are
    always included.
    """
    last = len(names) - 1
    return [names[index * last // (count - 1)] for index in range(count)]


def config_for_cluster(
    size: int,
    kind: ArchitectureName = "masterless",
    profile_name: ProfileName | None = None,
    replicas: int = 3,
    *,
    partitions: int = 0,
) -> Config:
    """Return the node configuration for a simulated cluster of this size."""
    profile = PROFILES[profile_name] if profile_name else DEMO if size < LARGE else LAN
    partitions = partitions or next(count for largest, count in PARTITIONS if size <= largest)
    observe = ObserveConfig(
        metrics_period_us=250 * MS if size <= 20 else SECOND,
        traced_messages_per_s=max(2, TRACED_PER_S // size),
    )
    founders = tuple(node_names(size)) if kind != "masterless" else ()
    data = replace(profile.data, read_quorum=replicas // 2 + 1, write_quorum=replicas // 2 + 1)
    return replace(
        profile,
        ring=RingConfig(partitions=partitions, replicas=replicas),
        data=replace(data, archived_receipts_max=ARCHIVED_RECEIPTS),
        observe=observe,
        architecture=ArchitectureConfig(kind=kind, founders=founders),
    )


def start_cluster(world: World, faults: FaultEpisodeInjector, nodes: list[str]) -> None:
    if len(nodes) > JOINING_NODES_MAX:
        _seed_member_lists(world, nodes)
    faults.start_initial_nodes(nodes)


def _seed_member_lists(world: World, nodes: list[str]) -> None:
    """Store the full member list on every node's disk, so that no node has to join."""
    epoch = START // EPOCH_US + 1
    hosts = sorted((world.host(name) for name in nodes), key=lambda host: host.name)
    records = tuple(
        MemberRecord(h.name, epoch, 0, MemberState.ALIVE, h.address, h.http_address) for h in hosts
    )
    members = tuple(record.name for record in records)
    all_partitions = tuple(range(world.config.ring.partitions))
    for index, host in enumerate(hosts):
        memory = SavedState((*records[:index], *records[index + 1 :]), members, all_partitions)
        host.disk.epoch = epoch - 1
        host.disk.durable.metas[SAVED_STATE] = memory.to_bytes()


class WatchSession:
    """The command handler of an interactive simulation, which runs in a worker process.

    A rewind creates a new simulation that replays the user's actions at their original times. Each
    command advances the replay by one part, so the dashboard can show progress.
    """

    def __init__(self, setup: Setup | None = None) -> None:
        self._world = InteractiveSim(setup) if setup is not None else None
        """The simulation, or None before the first `Setup`."""
        self._replay_queue: list[tuple[int, UserAction]] = []
        """The actions that remain to be replayed after a rewind."""
        self._chosen_keys: list[tuple[int, str]] = []
        """Each key that the user has chosen to observe, with the time of the choice."""
        self._keys_to_replay: list[tuple[int, str]] = []
        """The choices that remain to be repeated after a rewind."""
        self._rewind_target = 0
        """Target time of the rewind. New actions are rejected until it is reached."""
        self._has_replayed_hold = False
        """Whether the latest order came from the replay, and holds timers. No experiment would end
        that hold, so it ends with the replay.
        """
        self._restarted = True
        self._key_scan: SimulatedKeyScan | None = None
        self._reported_history: ActionHistory | None = None

    @property
    def simulation(self) -> InteractiveSim:
        assert self._world is not None, "the first command must be a Setup"
        return self._world

    @property
    def timed_actions(self) -> tuple[tuple[int, UserAction], ...]:
        """The actions that have been performed or are scheduled, with their times."""
        return (*self.simulation.done, *self._replay_queue)

    def handle_command(self, command: SimCommand) -> SimResponse:
        match command:
            case Setup():
                self.__init__(command)
            case Replay(setup, actions, to):
                self.__init__(setup)
                self._replay_queue, self._rewind_target = list(actions), to
            case AdvanceTime():
                return self._advance_simulation(command)
            case StepOnce():
                if self._is_rewinding():
                    return self._build_response(error_text=STILL_REWINDING, code="rewinding")
                self._replay_queue.clear()
                self.simulation.step(command)
            case (
                FaultAction()
                | Toggle()
                | ManualRequest()
                | StepCommand()
                | WriterOrder()
                | HotKey()
            ):
                return self._apply_user_action(command)
            case ReplicaQuery():
                return replace(
                    self._build_response(), stored=stored_versions(self.simulation.world, command)
                )
            case ListKeys():
                return replace(self._build_response(), key_list=self._list_keys(command))
            case ObserveKey(key):
                self._keys_to_replay = []
                self._observe_key(key)
            case Rewind(to):
                self._plan_key_choices(to)
                done = [(at, act) for at, act in self.simulation.done if at <= to]
                self._world, self._has_replayed_hold = InteractiveSim(self.simulation.setup), False
                self._replay_queue, self._rewind_target, self._restarted = done, to, True
        return self._build_response()

    def _list_keys(self, command: ListKeys) -> KeyListStatus:
        """Advance the scan. It begins again if a rewind has replaced the simulation."""
        world, scan = self.simulation.world, self._key_scan
        if command.begins or scan is None or scan.world is not world:
            scan = self._key_scan = SimulatedKeyScan(world)
        status = scan.advance(command.within_us)
        if status.keys is not None or status.error:
            self._key_scan = None
        return status

    def _observe_key(self, key: str) -> None:
        choice = (self.simulation.world.now, key)
        self._chosen_keys = [*self._chosen_keys, choice][-KEY_CHOICES_MAX:]
        self.simulation.background.is_followed = False
        self.simulation.copies.follow(key)

    def _plan_key_choices(self, to: int) -> None:
        """Prepare a rewind to the time `to`, after which the user's latest key is still observed."""
        self._keys_to_replay = [(min(at, to), key) for at, key in self._chosen_keys]
        self._chosen_keys = []

    def _advance_to(self, command: AdvanceTime) -> bool:
        """Advance like `InteractiveSim.try_advance`, and repeat the choices of keys on the way."""
        simulation, choices = self.simulation, self._keys_to_replay
        while choices and choices[0][0] <= command.until:
            at, key = choices[0]
            if not (
                simulation.stepper.active or simulation.try_advance(replace(command, until=at))
            ):
                return False
            choices.pop(0)
            self._observe_key(key)
        return simulation.try_advance(command)

    def _build_response(
        self,
        *,
        lagging: bool = False,
        message: str = "",
        error_text: str = "",
        code: RejectionCode = "",
    ) -> SimResponse:
        restarted, self._restarted = self._restarted, False
        world = self.simulation.world
        facts = self.simulation.take_facts()
        results = self.simulation.requests.take_results()
        response = SimResponse(
            world.now, facts, message, error_text, restarted, lagging, world.handled, code, results
        )
        if self.simulation.history is not self._reported_history:
            self._reported_history = self.simulation.history
            response = replace(response, history=self._reported_history)
        return replace(response, stepping=self.simulation.stepper.state())

    def _advance_simulation(self, command: AdvanceTime) -> SimResponse:
        simulation, queue = self.simulation, self._replay_queue
        # In step mode, only actions advance the time, so the next action is always due.
        while queue and (simulation.stepper.active or queue[0][0] <= command.until):
            at, act = queue[0]
            if not (self._advance_to(replace(command, until=at)) or simulation.stepper.active):
                return self._build_response(lagging=True)
            queue.pop(0)
            try:
                simulation.apply_action(act)
            except FaultRefusedError as error:  # A link can contain any action.
                behind = bool(queue) or not simulation.stepper.active
                return self._build_response(lagging=behind, error_text=str(error), code=error.code)
            self._note_replayed_action(act)
            if simulation.stepper.active:  # The dashboard keeps a view of each step, for undo.
                return self._build_response(lagging=bool(queue))
        is_replaying = bool(queue) or self._is_rewinding()
        if self._has_replayed_hold and not (is_replaying or simulation.stepper.active):
            self._has_replayed_hold = False
            simulation.apply_action(WriterOrder("resume"))
        return self._build_response(lagging=not self._advance_to(command))

    def _note_replayed_action(self, action: UserAction) -> None:
        if isinstance(action, WriterOrder):
            self._has_replayed_hold = bool(self.simulation.background.writer.held_timers)
        elif isinstance(action, ManualRequest):
            for _, key in self._chosen_keys[-1:]:
                if action.request.key == key:  # An experiment has observed its own key since.
                    self.simulation.copies.follow(key)

    def _is_rewinding(self) -> bool:
        if self.simulation.stepper.active:
            return bool(self._replay_queue)
        is_due = bool(self._replay_queue) and self._replay_queue[0][0] <= self._rewind_target
        return is_due or self.simulation.world.now < self._rewind_target

    def _apply_user_action(self, action: UserAction) -> SimResponse:
        if self._is_rewinding():
            return self._build_response(error_text=STILL_REWINDING, code="rewinding")
        self._replay_queue, self._rewind_target = [], 0
        if isinstance(action, WriterOrder) and action.verb != "write":
            self._has_replayed_hold = False
        try:
            return self._build_response(message=self.simulation.apply_new_action(action))
        except FaultRefusedError as error:
            return self._build_response(error_text=str(error), code=error.code)
