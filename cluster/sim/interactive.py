"""An interactive simulation that the user watches and injects faults into (`masterless sim`).

`WatchSession` handles one command at a time: first `Setup`, then `Play`, `StepOnce`, `ManualFault`
or `Rewind`. The facts depend only on the setup and on the manual faults with their times, not on
how the time was divided into commands. A rewind therefore replays from the start instead of storing
snapshots. Before a manual fault, all events that are due in the same microsecond run first.

In a small cluster, the nodes join through the first node. In a large one, they start with a saved
member list, as after a power failure, to avoid simulating a thousand joins.

The workload resembles `cluster.lab.quiz_load`: quiz answers are written to plain keys in an open
loop at a steady rate, a few rooms are active, and totals are emitted four times per second. Keys
are reused to bound memory. While the cluster is healthy, a periodic audit reads acknowledged
answers back, and "none lost" refers only to those.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from random import Random
from time import perf_counter_ns
from typing import Final, Literal, cast

from msgspec import Struct
from msgspec.structs import replace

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
from cluster.effects import Response
from cluster.facts import (
    Fact,
    MemberChanged,
    MessageReceived,
    MessageSent,
    ProcessObserved,
    PulseReported,
    RoomCounted,
    WatchSampled,
    WorkloadCounted,
)
from cluster.inputs import DrainCommand, SnapshotQuery
from cluster.messages import GetRequest, PutRequest, RoomRequest, RoomResponse
from cluster.node import SAVED_STATE, SavedState
from cluster.rooms import quiz as short
from cluster.sim.clients import KeyClients, KeyOperation
from cluster.sim.faults import Episode, EpisodeInjector, node_names
from cluster.sim.manual_requests import (
    ManualRequest,
    ManualRequests,
    ReplicaQuery,
    RequestResult,
    stored_versions,
)
from cluster.sim.options import FaultsName, draw_options
from cluster.sim.schedules import draw_episodes
from cluster.sim.simulator import EPOCH_US, FAULT_SOURCE, START, World
from cluster.values.faults import BY_ORDER, DELAY_MS_MAX, LOST_PERCENT_MAX, FaultOrder, LastingFault
from cluster.values.members import Claim, MemberState, NodeId
from cluster.values.rooms import Keep
from cluster.values.versions import Context, Versions

READS: Final = 0.2
REFUSED_PAUSE_US: Final = 20 * MS
"""Pause before retrying after a rejection. After a timeout, the client retries immediately."""
CLIENT_TIMEOUT_US: Final = 1_500 * MS
KEYS_MAX: Final = 1_200
"""Number of keys in the ledger, which the quiz reuses in rotation."""
COUNT_US: Final = 250 * MS
AUDIT_US: Final = 10 * SECOND
AUDIT_MAX: Final = 200
"""Number of answers that one audit reads back."""
ROOM_EVERY_US: Final = 400 * MS
"""Interval between two messages to each room."""


class AnswerEntry:
    """The clients' record of one key, which is used to check what a read of that key should return."""

    def __init__(self) -> None:
        self.context: Context = {}
        self.acknowledged: str | None = None
        self.possible: set[str] = set()
        """Values of later writes with an unknown outcome, which a read may also return."""
        self.busy = False


class QuizClients(KeyClients):
    """Simulated clients that write and read quiz answers while a user watches the simulation."""

    late_counts = False

    def __init__(
        self,
        world: World,
        names: list[str],
        rooms: int,
        calm: Callable[[], bool],
        answers_per_s: float = 40.0,
    ) -> None:
        super().__init__(world, names, CLIENT_TIMEOUT_US, kept_max=0)
        self._every_us = round(SECOND / answers_per_s) if answers_per_s else 0
        self._world = world
        self._rooms = rooms
        self._calm = calm
        self._rng = world.random.stream("players")
        self._ledger = [AnswerEntry() for _ in range(KEYS_MAX)]
        self._turn = 0
        self.acknowledged = self.maybe = self.failed = 0
        self._attempts = self._successes = 0
        self.audited, self._unreadable = 0, -1
        self._audits = 0
        self.audits = 0
        """Number of completed audits."""
        self.counts = 0
        """Number of completed room counts."""

    def start(self) -> None:
        if self._every_us:
            self._world.after(self._every_us, self._tick)
        self._world.after(COUNT_US, self._emit_totals)
        self._world.after(AUDIT_US, self._audit)
        for number in range(1, self._rooms + 1):
            self._world.after(number * 50 * MS, lambda n=number: self._open(f"room-{n}", n))

    # --- answers ---------------------------------------------------------------------------------

    def _tick(self) -> None:
        self._world.after(self._every_us, self._tick)
        self.turn()

    def turn(self) -> None:
        """Start one random read or write."""
        self._turn += 1
        rng = self._rng
        if rng.random() < READS:
            self._read(rng.randrange(KEYS_MAX))
        else:
            self._write(self._turn % KEYS_MAX)

    def write(self) -> None:
        """Send one extra write, in addition to the steady workload. The write stores a quiz answer
        under the next key that isn't already being written.
        """
        for _ in range(KEYS_MAX):
            self._turn += 1
            if not self._ledger[self._turn % KEYS_MAX].busy:
                self._write(self._turn % KEYS_MAX)
                return

    def _write(self, index: int) -> None:
        entry = self._ledger[index]
        if entry.busy:
            return
        entry.busy = True
        value = f"{'ABCD'[self._rng.randrange(4)]} answer {self._turn}"  # verbatim
        entry.possible.add(value)
        op = self.history.begin_operation(index, "write", _key(index), self.now, value=value)

        def on_done(op: KeyOperation) -> None:
            entry.busy = False
            self._attempts += 1
            if op.outcome == "ok":
                entry.acknowledged, entry.possible = value, set()
                entry.context = op.after or {}
                self.acknowledged += 1
                self._successes += 1
            elif op.outcome == "failed":
                entry.possible.discard(value)
                self.failed += 1
            else:
                self.maybe += 1

        request = PutRequest(_key(index).encode(), value.encode(), "text/plain", entry.context)
        self.attempt(op, request, self._rng, on_done)

    def _read(self, index: int) -> None:
        def on_done(op: KeyOperation) -> None:
            self._attempts += 1
            if op.outcome == "ok":
                self._successes += 1
            else:
                self.failed += 1

        self._look_up(index, on_done)

    def _look_up(self, index: int, then: Callable[[KeyOperation], None]) -> None:
        op = self.history.begin_operation(index, "read", _key(index), self.now)
        self.attempt(op, GetRequest(_key(index).encode()), self._rng, then)

    def pause_us(self, rng: Random, operation: KeyOperation) -> int:  # noqa: ARG002
        """Return how many microseconds to wait before retrying a request. The client waits only if
        the node rejected the request, and otherwise retries immediately.
        """
        return REFUSED_PAUSE_US if operation.refused else 0

    def _emit_totals(self) -> None:
        self._world.after(COUNT_US, self._emit_totals)
        self._world.emit(
            WorkloadCounted(
                acknowledged=self.acknowledged,
                maybe=self.maybe,
                failed=self.failed,
                unreadable=self._unreadable,
                audited=self.audited,
                interval_us=COUNT_US,
                attempts=self._attempts,
                successes=self._successes,
                audits=self.audits,
            )
        )
        self._attempts = self._successes = 0

    # --- the audit -------------------------------------------------------------------------------

    def _audit(self) -> None:
        self._world.after(AUDIT_US, self._audit)
        if self._calm():
            self.audit()

    def audit(self) -> None:
        """Start a check for lost writes. The check reads back a random sample of the quiz answers
        that the cluster acknowledged.
        """
        indexes = [
            i for i, e in enumerate(self._ledger) if e.acknowledged is not None and not e.busy
        ]
        self._rng.shuffle(indexes)
        # Vary the sample size, so that consumers of the counts can distinguish successive audits.
        self._audits += 1
        chosen = indexes[: AUDIT_MAX + self._audits % 2]
        remaining = len(chosen)
        missing = 0

        def on_done(op: KeyOperation) -> None:
            nonlocal remaining, missing
            remaining -= 1
            entry = self._ledger[op.client]
            acceptable = {entry.acknowledged, *entry.possible}
            missing += op.outcome == "ok" and not acceptable & set(op.told)
            if not remaining and self._calm():
                self.audited, self._unreadable = len(chosen), missing
                self.audits += 1

        for index in chosen:
            self._look_up(index, on_done)

    # --- rooms -----------------------------------------------------------------------------------

    def crash(self, room: str) -> None:
        """Make a room's process crash."""
        self._send_to_room(RoomRequest(room, "call", b'{"crash": {}}'), lambda _response: None)

    def quiz(self, room: str, keep: Keep, then: Callable[[int], None]) -> None:
        """Open a quiz room and submit answers to it. `keep` specifies how the room's state is
        preserved if its node fails.

        `then` is called with the number of acknowledged answers.
        """
        requests = short.short_quiz(room, keep)
        replies: list[bytes] = []

        def on_reply(reply: bytes) -> None:
            replies.append(reply)
            if len(replies) < len(requests):
                self._request_with_retries(requests[len(replies)], on_reply)
            else:
                then(sum(map(short.is_answer_counted, replies)))

        self._request_with_retries(requests[0], on_reply)

    def count(self, room: str, keep: Keep, acknowledged: int) -> None:
        """Query the number of answers in a room, and report it in a `RoomCounted` event. The room
        must have been opened with `quiz`.
        """

        def on_reply(reply: bytes) -> None:
            self._world.emit(RoomCounted(room, keep, acknowledged, short.parse_answer_count(reply)))
            self.counts += 1

        self._request_with_retries(RoomRequest(room, "call", short.COUNT, again=True), on_reply)

    def _request_with_retries(self, request: RoomRequest, then: Callable[[bytes], None]) -> None:
        """Retry a request until the room replies, and pass the reply to `then`."""

        def on_reply(response: Response | None) -> None:
            if isinstance(response, RoomResponse):
                then(response.reply)
            else:
                self._world.after(200 * MS, lambda: self._request_with_retries(request, then))

        self._send_to_room(request, on_reply)

    def _open(self, room: str, number: int) -> None:
        def opened(response: Response | None) -> None:
            if isinstance(response, RoomResponse):
                self._world.after(ROOM_EVERY_US, lambda: self._join(room, 1))
            else:
                self._world.after(SECOND, lambda: self._open(room, number))

        argument = b'{"title": "Question %d"}' % number
        self._send_to_room(RoomRequest(room, "open", argument, "quiz"), opened)

    def _join(self, room: str, turn: int) -> None:
        """Send the next player message to a room. The players first join one by one, and then cheer
        and request the scores.
        """

        def on_reply(_response: Response | None) -> None:
            self._world.after(ROOM_EVERY_US, lambda: self._join(room, turn + 1))

        player = turn % 24 + 1
        message = b'{"join": {"player": "player %d"}}' % player
        if turn > 24:
            message = b'{"scores": {}}'
        if turn > 24 and turn % 3 == 0:
            request = RoomRequest(room, "cast", b'{"cheer": {"player": "player %d"}}' % player)
        else:
            request = RoomRequest(room, "call", message, again=True)
        self._send_to_room(request, on_reply)

    def _send_to_room(self, request: RoomRequest, then: Callable[[Response | None], None]) -> None:
        name = self._rng.choice(self.names)
        finished = False

        def once(response: Response | None) -> None:
            nonlocal finished
            if not finished:
                finished = True
                then(response)

        self._world.after(2 * CLIENT_TIMEOUT_US, lambda: once(None))
        self._world.ask(name, request, once)


def _key(index: int) -> str:
    return f"quiz/answer{index}"


# --- commands and manual faults -------------------------------------------------------------------

STILL_REWINDING: Final = "a rewind is in progress; wait until it finishes"
"""The rejection message for a fault or a step that is requested while a rewind is in progress."""
FACTS_MAX: Final = 1_500
"""Approximate maximum number of facts per response, which keeps the simulation from outrunning the
dashboard.
"""


class Setup(Struct, frozen=True, tag="setup"):
    """The parameters of an interactive simulation. Equal parameters produce identical simulations."""

    seed: int
    nodes: int
    faults: FaultsName = "calm"
    lasting_us: int = 0
    """Duration of the fault schedule, counted from when the cluster has formed."""
    rooms: int = 8
    """Number of rooms to open. It applies only to the masterless and single architectures."""
    architecture: ArchitectureName = "masterless"
    answers_per_s: float = 40.0
    """Total operations per second. A value of 0 disables the key workload."""
    profile: ProfileName | None = None
    """The nodes' timing profile, or None to choose it by the size of the cluster."""


class Play(Struct, frozen=True, tag="play"):
    """A command that advances the simulation."""

    until: int
    """Target simulated time in microseconds. A time in the past has no effect."""
    within_us: int
    """Approximate limit on real time, after which the command returns even before the target."""
    thin: int = 1
    """Sampling interval for traced messages. One in this many is reported, with its send and
    receive.
    """


class StepOnce(Struct, frozen=True, tag="step"):
    """A command that advances the simulation by one step. A step either runs until the next event
    that is reported to the user, or processes one internal event.
    """

    by: Literal["fact", "event"]
    within_us: int


class ManualFault(Struct, frozen=True, tag="act"):
    """A command from the user that injects or heals a fault."""

    verb: FaultOrder
    subject: str = ""
    """The comma-separated arguments: usually one node, two nodes for `cut`, one side for
    `partition`, a percentage for `lose`, or a node and milliseconds for `slow`. An amount of 0 ends
    the fault.
    """


class Rewind(Struct, frozen=True, tag="rewind"):
    """A command that moves the simulation back to the time `to`. The simulation restarts from the
    beginning and replays the user's actions up to that time.

    Subsequent `Play` commands advance the replay. Actions after `to` are discarded.
    """

    to: int


WatchOrder = Setup | Play | StepOnce | ManualFault | Rewind | ManualRequest | ReplicaQuery


RejectionCode = Literal[
    "", "other", "rewinding", "unknown-node", "nothing-to-undo", "out-of-range", "invalid-link",
    "one-sided-partition", "already-running", "not-running", "not-paused", "too-many-nodes",
    "not-a-number",
]  # fmt: skip
"""The reason that a manual fault or a step was rejected. It is empty if there was no rejection."""


class WatchAnswer(Struct, frozen=True):
    """The simulation's response to a command. It includes the current simulated time and the new
    events.
    """

    now: int
    """Current simulated time, in microseconds."""
    facts: list[Fact] = []
    said: str = ""
    """Status message for a manual fault that was applied."""
    refused: str = ""
    """Error message for a manual fault or a step that was rejected."""
    again: bool = False
    """Whether the simulation has restarted, so that all earlier facts must be discarded."""
    behind: bool = False
    """Whether the time limit or the fact limit stopped the simulation before the requested time."""
    events: int = 0
    """Number of inputs that the nodes have handled since the start."""
    rejection: RejectionCode = ""
    """The code for the text in `refused`."""
    results: list[RequestResult] = []
    """The user's reads and writes that have finished since the previous response."""
    stored: dict[NodeId, Versions] = {}
    """The result of a `ReplicaQuery`."""


FIRST_NUMBER: Final = 1_000_000
"""First number for manual episodes, which is far above the numbers of scheduled ones."""
CUTS: Final[frozenset[LastingFault]] = frozenset({"cut", "partition", "isolate"})
HELD_DOWN: Final[frozenset[LastingFault]] = frozenset({"kill", "wipe", "leave"})
NEEDS_A_PROCESS: Final[frozenset[FaultOrder]] = frozenset(
    {"drain", "kill", "leave", "pause", "resume"}
)
UNDO_MAX: Final = 100
NODES_MAX: Final = 1_000


class FaultRefusedError(Exception):
    """A manual fault cannot be applied in the current state."""

    def __init__(self, message: str = "", code: RejectionCode = "other") -> None:
        super().__init__(message)
        self.code: RejectionCode = code


class ManualFaults:
    """The faults that a user injects into a simulation, with the same commands as for a real
    cluster.

    Each fault lasts until its inverse command, and undo heals the latest active fault. Nothing is
    random, so the same faults at the same times produce the same simulation. Starting, resuming or
    reconnecting a node also heals any scheduled fault of that kind on the node.
    """

    def __init__(self, world: World, faults: EpisodeInjector) -> None:
        self._world = world
        self._faults = faults
        self._last_number = FIRST_NUMBER
        self._undo_stack: list[Episode] = []
        """The episodes that undo can end, oldest first."""

    def perform(self, act: ManualFault) -> str:
        """Apply a fault command and return a status message. Raise `FaultRefusedError` if it is
        invalid.
        """
        match act.verb:
            case "add":
                return self._add()
            case "undo":
                return self._undo()
            case "heal":
                return self._heal()
            case "lose":
                return self._lose(_parse_number(act.subject))
            case "slow":
                name, _, late_ms = act.subject.partition(",")
                return self._slow(name, _parse_number(late_ms))
            case verb:
                names = tuple(act.subject.split(","))
                for name in names:
                    if name not in self._world.hosts:
                        raise FaultRefusedError(f"there is no node {name!r}", "unknown-node")
                if verb in ("cut", "partition"):
                    return self._split(verb, names)
                return self._apply_to_node(verb, act.subject)

    def _heal(self) -> str:
        cuts = [e for e in self._faults.in_force() if e.kind in CUTS]
        if not cuts:
            raise FaultRefusedError("no link is cut", "nothing-to-undo")
        for episode in cuts:
            self._faults.end(episode.number)
        return "healed all links"

    def _lose(self, percent: int) -> str:
        if not 0 <= percent <= LOST_PERCENT_MAX:
            raise FaultRefusedError(
                f"packet loss must be between 0 and {LOST_PERCENT_MAX} %", "out-of-range"
            )
        lossy = self._end_loss()
        if not percent:
            if not lossy:
                raise FaultRefusedError("no packet loss is being injected", "nothing-to-undo")
            return "stopped the packet loss"
        for name in self._faults.expected:
            self._begin("loss", name, amount=percent * 10)
        return f"packet loss is now {percent} %"

    def _end_loss(self) -> bool:
        """Stop the injected packet loss on all nodes, and return whether any was active."""
        numbers = [e.number for e in self._faults.in_force() if e.kind == "loss"]
        for number in numbers:
            self._faults.end(number)
        return bool(numbers)

    def _slow(self, name: str, late_ms: int) -> str:
        if name not in self._world.hosts:
            raise FaultRefusedError(f"there is no node {name!r}", "unknown-node")
        if not 0 <= late_ms <= DELAY_MS_MAX:
            raise FaultRefusedError(
                f"the delay must be between 0 and {DELAY_MS_MAX // 1_000} s", "out-of-range"
            )
        slow = self._end(name, frozenset({"delay"}))
        if not late_ms:
            if not slow:
                raise FaultRefusedError(f"{name} has no injected delay", "nothing-to-undo")
            return f"removed the delay of {name}"
        self._begin("delay", name, amount=late_ms * MS)
        return f"packets from {name} are now delayed by {late_ms:,} ms"

    def _split(self, verb: FaultOrder, names: tuple[str, ...]) -> str:
        if verb == "cut":
            if len(set(names)) != 2:
                raise FaultRefusedError(
                    "specify two different nodes to cut the link between them", "invalid-link"
                )
            self._begin("cut", *names, amount=1)
            return f"cut the link between {names[0]} and {names[1]}"
        if len(set(names)) >= len(self._faults.expected):
            raise FaultRefusedError("a partition needs nodes on both sides", "one-sided-partition")
        self._begin("partition", *names)
        return f"partitioned {' '.join(names)} from the other nodes"

    def _drain(self, name: str) -> str:
        def on_response(response: Response | None) -> None:
            """Ignore the response, because the node reports the progress of the drain in separate
            events.
            """

        self._world.ask(name, DrainCommand(on=True), on_response)
        return f"{name} is moving its partitions to other nodes"

    def _apply_to_node(self, verb: FaultOrder, name: str) -> str:
        host = self._world.host(name)
        if verb == "start":
            if host.node is not None:
                raise FaultRefusedError(f"{name} is already running", "already-running")
            self._end(name, HELD_DOWN)
            return f"restarted {name}"
        if verb == "isolate":
            if self._end(name, frozenset({"isolate"})):
                return f"healed the links of {name}"
            self._begin("isolate", name)
            return f"cut the links of {name}"
        if verb == "wipe":
            self._begin("wipe", name)
            return f"wiped the disk of {name}"
        if verb not in NEEDS_A_PROCESS:
            fault = BY_ORDER[verb]
            self._begin(cast("LastingFault", fault.kind), name)
            return f"{name} {fault.done}"
        if host.node is None:
            raise FaultRefusedError(f"{name} is not running; press s to start it", "not-running")
        if verb == "drain":
            return self._drain(name)
        if verb == "kill" or verb == "leave":
            self._begin(verb, name)
            return f"killed {name}" if verb == "kill" else f"{name} is leaving the cluster"
        if self._end(name, frozenset({"pause"})):
            return f"resumed {name}"
        if verb == "resume":
            raise FaultRefusedError(f"{name} is not paused", "not-paused")
        self._begin("pause", name)
        return f"paused {name}"

    def _add(self) -> str:
        number = len(self._world.hosts) + 1
        if number > NODES_MAX:
            raise FaultRefusedError(
                f"a simulation cannot have more than {NODES_MAX:,} nodes", "too-many-nodes"
            )
        while f"n{number}" in self._world.hosts:
            number += 1
        self._begin("join", f"n{number}")
        lossy = next((e for e in self._faults.in_force() if e.kind == "loss"), None)
        if lossy is not None:
            self._begin("loss", f"n{number}", amount=lossy.amount)
        return f"added n{number}"

    def _undo(self) -> str:
        while self._undo_stack:
            episode = self._undo_stack.pop()
            if episode.kind == "loss" and self._end_loss():
                return "undid: loss"
            if self._faults.end(episode.number):
                return f"undid: {episode.kind} {episode.subject}"
        raise FaultRefusedError("nothing to undo", "nothing-to-undo")

    def _begin(self, kind: LastingFault, name: str, *peers: str, amount: int = 0) -> None:
        self._last_number += 1
        episode = Episode(self._last_number, kind, 0, 0, name, peers, amount)
        self._undo_stack = [*self._undo_stack, episode][-UNDO_MAX:]
        self._faults.begin(episode)

    def _end(self, name: str, kinds: frozenset[LastingFault]) -> bool:
        """Heal a node's active faults of the given kinds, and return whether there were any."""
        numbers = [
            e.number for e in self._faults.in_force() if e.subject == name and e.kind in kinds
        ]
        for number in numbers:
            self._faults.end(number)
        return bool(numbers)


WORKLOAD_START_US: Final = 4 * SECOND
"""Time from the start until the workload begins. Faults begin one second later."""
JOINING_NODES_MAX: Final = 30
"""Largest cluster whose nodes join normally instead of starting with a saved member list."""
LARGE: Final = 100
"""Cluster size from which nodes use the LAN profile instead of the demo profile."""
PARTITIONS: Final = ((20, 64), (100, 256), (1_000, 512))
"""Partition counts by cluster size, as (maximum number of nodes, partitions)."""
WATCHED_ALL: Final = 40
"""Largest cluster in which every node's facts are reported."""
WATCHED: Final = 32
"""Number of evenly spaced nodes to report in a larger cluster. Processing their views of a thousand
members several times per second uses about one core.
"""
TRACED_PER_S: Final = 300
"""Approximate total number of traced messages per second across all nodes."""
HARMLESS: Final[frozenset[LastingFault]] = frozenset({"join", "leave"})
SLICE_US: Final = (1 * MS, 250 * MS)
"""Minimum and maximum simulated time between two checks of the real clock."""
STEP_MAX_US: Final = 2 * SECOND
"""Maximum simulated time for one step, in case no fact occurs."""


class WatchedWorld:
    def __init__(self, setup: Setup) -> None:
        self.setup = setup
        options = draw_options(setup.seed, setup.faults, setup.lasting_us, setup.nodes)
        options = replace(options, replicas=3, read_quorum=2, write_quorum=2)
        kind = "majority" if setup.faults == "voters" else setup.architecture
        self.world = World(setup.seed, config(setup.nodes, kind, setup.profile), options.conditions)
        self.faults = EpisodeInjector(self.world, draw_episodes(options))
        self.acts = ManualFaults(self.world, self.faults)
        self.requests = ManualRequests(self.world)
        rooms = setup.rooms if kind in ("masterless", "single") else 0
        self.players = QuizClients(
            self.world, self.faults.expected, rooms, self.calm, setup.answers_per_s
        )
        self.done: list[tuple[int, ManualFault | ManualRequest]] = []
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
        self._thin = 1
        self._slice_us = SLICE_US[0]
        self.world.watchers.append(self._on_fact)
        start_cluster(self.world, self.faults, all_names)
        if self._sampled_nodes is not None:
            self.world.after(0, self._emit_sample)
        self.world.at(START + WORKLOAD_START_US, self.players.start)
        self.world.at(START + WORKLOAD_START_US + SECOND, self.faults.schedule_episodes)

    # --- time ------------------------------------------------------------------------------------

    def play(self, order: Play) -> bool:
        """Advance the simulation, and return whether it reached the requested time."""
        self._thin = max(1, order.thin)
        world, began = self.world, perf_counter_ns()
        while world.now < order.until:
            if len(self.facts) >= FACTS_MAX:
                return False
            before = perf_counter_ns()
            world.run(min(order.until, world.now + self._slice_us))
            now = perf_counter_ns()
            self._pace(now - before, order.within_us * 1_000)
            if now - began >= order.within_us * 1_000:
                return world.now >= order.until
        return True

    def _pace(self, took_ns: int, within_ns: int) -> None:
        """Adjust the size of a simulation step, so that the real clock is checked often enough. The
        step shrinks if the last one was slow, and grows if it was fast.
        """
        least, largest = SLICE_US
        if took_ns * 8 > within_ns:
            self._slice_us = max(least, self._slice_us // 2)
        elif took_ns * 32 < within_ns:
            self._slice_us = min(largest, self._slice_us * 2)

    def step(self, order: StepOnce) -> None:
        """Advance the simulation by one step. Depending on `order`, a step either runs until the
        next event that is reported to the user, or processes one internal event.
        """
        self._thin = 1
        until = perf_counter_ns() + order.within_us * 1_000
        checks = 0

        def is_done() -> bool:
            nonlocal checks
            checks += 1
            has_progress = len(self.facts) > 0 if order.by == "fact" else checks > 1
            return has_progress or perf_counter_ns() > until

        self.world.until(is_done, STEP_MAX_US)

    def act(self, act: ManualFault | ManualRequest) -> str:
        """Inject a fault or send a client request on the user's behalf. Raise `FaultRefusedError`
        if the action is invalid.
        """
        # Run all events that are due now first, so that the result doesn't depend on the steps by
        # which this time was reached.
        self.world.run(self.world.now)
        message = ""
        if isinstance(act, ManualRequest):
            self.requests.send(act)
        else:
            message = self.acts.perform(act)
        self.done.append((self.world.now, act))
        return message

    def take(self) -> list[Fact]:
        """Return the events that were collected since the last call, and clear the buffer."""
        facts, self.facts = self.facts, []
        return facts

    # --- reporting -------------------------------------------------------------------------------

    def calm(self) -> bool:
        """Return whether the cluster is stable enough to check for lost writes. No fault may be
        active, and all partition transfers and hinted handoffs must be complete.

        A node that has joined or finished leaving doesn't count as a fault.
        """
        nodes = {name: self.world.host(name).node for name in self.faults.expected}
        episodes = self.faults.in_force()
        departed = {
            e.subject for e in episodes if e.kind == "leave" and nodes.get(e.subject) is None
        }
        return all(e.kind in HARMLESS for e in episodes) and all(
            node is not None and not node.transfers.filling and not node.hints.depths()
            for name, node in nodes.items()
            if name not in departed
        )

    def _emit_sample(self) -> None:
        """Emit a summary of the cluster once per second. The summary contains cluster-wide counts,
        and lists the sample of nodes whose events are reported.
        """
        self.world.after(SECOND, self._emit_sample)
        running = [host.name for host in self.world.hosts.values() if host.running]
        views = Counter(self._views[name] for name in running if name in self._views)
        largest = max(views.values(), default=0)
        watched = tuple(NodeId(name) for name in self.watched)
        self.world.emit(WatchSampled(len(running), watched, len(views), largest))

    def _on_fact(self, fact: Fact) -> None:
        payload = fact.payload
        if self.requests.claims(fact):
            self.facts.append(fact)
            return
        if self._sampled_nodes is not None and self._should_omit(fact):
            return
        if isinstance(payload, MessageSent | MessageReceived):
            if payload.number % self._thin == 0:
                self.facts.append(fact)
            return
        self.facts.append(fact)
        if isinstance(payload, ProcessObserved) and payload.state == "running":
            if self._sampled_nodes is not None and payload.subject not in self._sampled_nodes:
                return
            self.world.after(0, lambda: self._request_snapshot(payload.subject))

    def _should_omit(self, fact: Fact) -> bool:
        """Return whether to leave an event out of the simulation's output. Only a sample of the
        nodes is reported, so events about other nodes are omitted. Redundant events are omitted
        too.
        """
        payload, sampled_nodes = fact.payload, self._sampled_nodes
        assert sampled_nodes is not None
        if isinstance(payload, PulseReported):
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

        def on_snapshot(response: Response | None) -> None:
            if isinstance(response, Fact):
                self.facts.append(response)

        if self.world.host(name).running:
            self.world.ask(name, SnapshotQuery(), on_snapshot)


def sample_evenly(names: Sequence[str], count: int) -> list[str]:
    """Select `count` names at evenly spaced positions in the list. The first and the last name are
    always included.
    """
    last = len(names) - 1
    return [names[index * last // (count - 1)] for index in range(count)]


def config(
    nodes: int, kind: ArchitectureName = "masterless", profile_name: ProfileName | None = None
) -> Config:
    """Return the node configuration for a simulated cluster of this size."""
    profile = PROFILES[profile_name] if profile_name else DEMO if nodes < LARGE else LAN
    partitions = next(count for largest, count in PARTITIONS if nodes <= largest)
    observe = ObserveConfig(
        pulse_period_us=250 * MS if nodes <= 20 else SECOND,
        traced_messages_per_s=max(2, TRACED_PER_S // nodes),
    )
    founders = tuple(node_names(nodes)) if kind != "masterless" else ()
    return replace(
        profile,
        ring=RingConfig(partitions=partitions, replicas=3),
        observe=observe,
        architecture=ArchitectureConfig(kind=kind, founders=founders),
    )


def start_cluster(world: World, faults: EpisodeInjector, nodes: list[str]) -> None:
    if len(nodes) > JOINING_NODES_MAX:
        _seed_member_lists(world, nodes)
    faults.start_initial_nodes(nodes)


def _seed_member_lists(world: World, nodes: list[str]) -> None:
    """Store the full member list on every node's disk, so that no node has to join."""
    epoch = START // EPOCH_US + 1
    hosts = sorted((world.host(name) for name in nodes), key=lambda host: host.name)
    claims = tuple(Claim(h.name, epoch, 0, MemberState.ALIVE, h.address, h.window) for h in hosts)
    members = tuple(claim.name for claim in claims)
    all_partitions = tuple(range(world.config.ring.partitions))
    for index, host in enumerate(hosts):
        memory = SavedState((*claims[:index], *claims[index + 1 :]), members, all_partitions)
        host.disk.epoch = epoch - 1
        host.disk.durable.metas[SAVED_STATE] = memory.blob()


class WatchSession:
    """The command handler of an interactive simulation, which runs in a worker process.

    A rewind creates a new simulation that replays the user's actions at their original times. Each
    command advances the replay by one part, so the dashboard can show progress.
    """

    def __init__(self, setup: Setup | None = None) -> None:
        self._world = WatchedWorld(setup) if setup is not None else None
        """The simulation, or None before the first `Setup`."""
        self._replay_queue: list[tuple[int, ManualFault | ManualRequest]] = []
        """The actions that remain to be replayed after a rewind."""
        self._rewind_target = 0
        """Target time of the rewind. New actions are rejected until it is reached."""
        self._restarted = True

    @property
    def watched(self) -> WatchedWorld:
        assert self._world is not None, "the first command must be a Setup"
        return self._world

    def answer(self, order: WatchOrder) -> WatchAnswer:
        match order:
            case Setup():
                self.__init__(order)
            case Play():
                return self._play(order)
            case StepOnce():
                if self._is_rewinding():
                    return self._build_response(refused=STILL_REWINDING, code="rewinding")
                self.watched.step(order)
            case ManualFault() | ManualRequest():
                return self._act(order)
            case ReplicaQuery():
                return replace(
                    self._build_response(), stored=stored_versions(self.watched.world, order)
                )
            case Rewind(to):
                done = [(at, act) for at, act in self.watched.done if at <= to]
                self._world = WatchedWorld(self.watched.setup)
                self._replay_queue, self._rewind_target, self._restarted = done, to, True
        return self._build_response()

    def _build_response(
        self,
        *,
        behind: bool = False,
        message: str = "",
        refused: str = "",
        code: RejectionCode = "",
    ) -> WatchAnswer:
        restarted, self._restarted = self._restarted, False
        world = self.watched.world
        facts = self.watched.take()
        results = self.watched.requests.take_results()
        return WatchAnswer(
            world.now, facts, message, refused, restarted, behind, world.handled, code, results
        )

    def _play(self, order: Play) -> WatchAnswer:
        while self._replay_queue and self._replay_queue[0][0] <= order.until:
            at, act = self._replay_queue[0]
            if not self.watched.play(Play(at, order.within_us, order.thin)):
                return self._build_response(behind=True)
            self._replay_queue.pop(0)
            self.watched.act(act)
        return self._build_response(behind=not self.watched.play(order))

    def _is_rewinding(self) -> bool:
        return bool(self._replay_queue) or self.watched.world.now < self._rewind_target

    def _act(self, act: ManualFault | ManualRequest) -> WatchAnswer:
        if self._is_rewinding():
            return self._build_response(refused=STILL_REWINDING, code="rewinding")
        try:
            return self._build_response(message=self.watched.act(act))
        except FaultRefusedError as error:
            return self._build_response(refused=str(error), code=error.code)


def _parse_number(text: str) -> int:
    if not text.isdecimal():
        raise FaultRefusedError(f"{text!r} is not a whole number", "not-a-number")
    return int(text)
