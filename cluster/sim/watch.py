"""A simulated world that is watched, and hurt by hand, while it plays (`masterless sim`).

`WatchSession` answers one order after another: `Setup` first, then `Play`, `StepOnce`,
`ManualFault` or `Rewind`. What is told is a function of the setup and of the manual faults with
their moments, however the time between was cut into orders; so going back is playing again, and no copies
of the world are kept. A manual fault first lets everything due in its microsecond happen, so that it does
not matter by which steps that moment was reached.

Small worlds are founded as people do it, by a node that invites the others. In large ones everybody
remembers everybody, as after a power cut, because a thousand introductions are not what is to be
seen.

Its load is quiz answers as plain keys, and a few rooms that are played in. As in the demonstration on real
nodes (`cluster.lab.quiz_load`): an open loop at a steady rate, any node, another one when it does not answer,
totals told every quarter of a second. Memory is bounded: the same keys come round again, written with the
context of their last acknowledged write. Acknowledged answers are read back now and then, when nothing is
hurt and nothing is owed: "none lost" is only ever said of those.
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
    SECOND,
    ArchitectureConfig,
    ArchitectureName,
    Config,
    ObserveConfig,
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
from cluster.faults import BY_ORDER, DELAY_MS_MAX, LOST_PERCENT_MAX, FaultOrder, LastingFault
from cluster.inputs import DrainCommand, SnapshotQuery
from cluster.membership.members import Claim, MemberState, NodeId
from cluster.messages import GetRequest, PutRequest, RoomRequest, RoomResponse
from cluster.node import SAVED_STATE, SavedState
from cluster.rooms import quiz as short
from cluster.rooms.behaviour import Keep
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
from cluster.sim.world import EPOCH_US, FAULT_TELLER, START, World
from cluster.store.versions import Context, Versions

READS: Final = 0.2
REFUSED_PAUSE_US: Final = 20 * MS
"""Before another node is asked; after silence it is asked at once."""
PLAYERS_PATIENCE_US: Final = 1_500 * MS
KEYS_MAX: Final = 1_200
"""Answers that the ledger holds; then the quiz begins again. About 1 kB of each world's memory."""
COUNT_US: Final = 250 * MS
AUDIT_US: Final = 10 * SECOND
AUDIT_MAX: Final = 200
"""Answers read back in one audit."""
ROOM_EVERY_US: Final = 400 * MS
"""Between two answers in each room."""


class AnswerEntry:
    """One key of the ledger."""

    def __init__(self) -> None:
        self.context: Context = {}
        self.acknowledged: str | None = None
        self.possible: set[str] = set()
        """What may be there instead: written since, and nobody knows whether."""
        self.busy = False


class QuizClients(KeyClients):
    """All players of one world."""

    late_counts = False

    def __init__(
        self,
        world: World,
        names: list[str],
        rooms: int,
        calm: Callable[[], bool],
        answers_per_s: float = 40.0,
    ) -> None:
        super().__init__(world, names, PLAYERS_PATIENCE_US, kept_max=0)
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
        """Audits that came to an end."""
        self.counts = 0
        """Rooms that were counted."""

    def start(self) -> None:
        if self._every_us:
            self._world.after(self._every_us, self._next)
        self._world.after(COUNT_US, self._count)
        self._world.after(AUDIT_US, self._audit)
        for number in range(1, self._rooms + 1):
            self._world.after(number * 50 * MS, lambda n=number: self._open(f"room-{n}", n))

    # --- answers ---------------------------------------------------------------------------------

    def _next(self) -> None:
        self._world.after(self._every_us, self._next)
        self.turn()

    def turn(self) -> None:
        """One operation of some player."""
        self._turn += 1
        rng = self._rng
        if rng.random() < READS:
            self._read(rng.randrange(KEYS_MAX))
        else:
            self._write(self._turn % KEYS_MAX)

    def write(self) -> None:
        """One answer more, to a key that nobody writes now."""
        for _ in range(KEYS_MAX):
            self._turn += 1
            if not self._ledger[self._turn % KEYS_MAX].busy:
                self._write(self._turn % KEYS_MAX)
                return

    def _write(self, place: int) -> None:
        entry = self._ledger[place]
        if entry.busy:
            return
        entry.busy = True
        value = f"{'ABCD'[self._rng.randrange(4)]} answer {self._turn}"  # verbatim
        entry.possible.add(value)
        op = self.history.ask(place, "write", _key(place), self.now, value=value)

        def ended(op: KeyOperation) -> None:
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

        request = PutRequest(_key(place).encode(), value.encode(), "text/plain", entry.context)
        self.attempt(op, request, self._rng, ended)

    def _read(self, place: int) -> None:
        def ended(op: KeyOperation) -> None:
            self._attempts += 1
            if op.outcome == "ok":
                self._successes += 1
            else:
                self.failed += 1

        self._look_up(place, ended)

    def _look_up(self, place: int, then: Callable[[KeyOperation], None]) -> None:
        op = self.history.ask(place, "read", _key(place), self.now)
        self.attempt(op, GetRequest(_key(place).encode()), self._rng, then)

    def pause_us(self, rng: Random, operation: KeyOperation) -> int:  # noqa: ARG002
        """Only after a refusal."""
        return REFUSED_PAUSE_US if operation.refused else 0

    def _count(self) -> None:
        self._world.after(COUNT_US, self._count)
        self._world.tell(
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
        """Read acknowledged answers back, now."""
        places = [
            i for i, e in enumerate(self._ledger) if e.acknowledged is not None and not e.busy
        ]
        self._rng.shuffle(places)
        # One more each time: whoever folds the counts can tell a new audit from the last.
        self._audits += 1
        chosen = places[: AUDIT_MAX + self._audits % 2]
        left = len(chosen)
        missing = 0

        def ended(op: KeyOperation) -> None:
            nonlocal left, missing
            left -= 1
            entry = self._ledger[op.client]
            wanted = {entry.acknowledged, *entry.possible}
            missing += op.outcome == "ok" and not wanted & set(op.told)
            if not left and self._calm():
                self.audited, self._unreadable = len(chosen), missing
                self.audits += 1

        for place in chosen:
            self._look_up(place, ended)

    # --- rooms -----------------------------------------------------------------------------------

    def crash(self, room: str) -> None:
        """Make a room's process fail; what comes of it is told by facts."""
        self._tell_room(RoomRequest(room, "call", b'{"crash": {}}'), lambda _response: None)

    def quiz(self, room: str, keep: Keep, then: Callable[[int], None]) -> None:
        """Open a room that keeps its state so, and have some players answer one question in it;
        `then` hears how many answers it acknowledged."""
        requests = short.short_quiz(room, keep)
        replies: list[bytes] = []

        def heard(reply: bytes) -> None:
            replies.append(reply)
            if len(replies) < len(requests):
                self._insist(requests[len(replies)], heard)
            else:
                then(sum(map(short.counted, replies)))

        self._insist(requests[0], heard)

    def count(self, room: str, keep: Keep, acknowledged: int) -> None:
        """Ask such a room how many answers it has; a fact tells it."""

        def heard(reply: bytes) -> None:
            self._world.tell(RoomCounted(room, keep, acknowledged, short.held(reply)))
            self.counts += 1

        self._insist(RoomRequest(room, "call", short.COUNT, again=True), heard)

    def _insist(self, request: RoomRequest, then: Callable[[bytes], None]) -> None:
        """Ask until the room answers."""

        def heard(response: Response | None) -> None:
            if isinstance(response, RoomResponse):
                then(response.reply)
            else:
                self._world.after(200 * MS, lambda: self._insist(request, then))

        self._tell_room(request, heard)

    def _open(self, room: str, number: int) -> None:
        def opened(response: Response | None) -> None:
            if isinstance(response, RoomResponse):
                self._world.after(ROOM_EVERY_US, lambda: self._join(room, 1))
            else:
                self._world.after(SECOND, lambda: self._open(room, number))

        argument = b'{"title": "Question %d"}' % number
        self._tell_room(RoomRequest(room, "open", argument, "quiz"), opened)

    def _join(self, room: str, turn: int) -> None:
        """Players come one by one, then clap and look at the scores for as long as the world lasts."""

        def heard(_response: Response | None) -> None:
            self._world.after(ROOM_EVERY_US, lambda: self._join(room, turn + 1))

        player = turn % 24 + 1
        word = b'{"join": {"player": "player %d"}}' % player
        if turn > 24:
            word = b'{"scores": {}}'
        if turn > 24 and turn % 3 == 0:
            request = RoomRequest(room, "cast", b'{"cheer": {"player": "player %d"}}' % player)
        else:
            request = RoomRequest(room, "call", word, again=True)
        self._tell_room(request, heard)

    def _tell_room(self, request: RoomRequest, then: Callable[[Response | None], None]) -> None:
        name = self._rng.choice(self.names)
        over = False

        def once(response: Response | None) -> None:
            nonlocal over
            if not over:
                over = True
                then(response)

        self._world.after(2 * PLAYERS_PATIENCE_US, lambda: once(None))
        self._world.ask(name, request, once)


def _key(place: int) -> str:
    return f"quiz/answer{place}"


# --- the world: orders, and faults by hand --------------------------------------------------------

STILL_REWINDING: Final = "the past is still being played again: wait for it"
"""Why nothing is done to a world that goes back, nor its time turned, until it is there."""
FACTS_MAX: Final = 1_500
"""Facts of one answer, about: past it the world waits until it is asked again. More would let it
run ahead of the fold that draws it."""


class Setup(Struct, frozen=True, tag="setup"):
    """The parameters of one world. Equal setups give equal worlds."""

    seed: int
    nodes: int
    faults: FaultsName = "calm"
    lasting_us: int = 0
    """How long faults are drawn for, from the moment the cluster stands."""
    rooms: int = 8
    """How many are opened and played in; a cluster with masters has none."""
    architecture: ArchitectureName = "masterless"
    answers_per_s: float = 40.0
    """Operations of all players together; 0: nobody plays."""


class Play(Struct, frozen=True, tag="play"):
    """Let time pass."""

    until: int
    """World time in microseconds; a past one changes nothing."""
    within_us: int
    """Stop after about so much real time, even if it is not reached."""
    thin: int = 1
    """Tell one of so many traced messages (both its ends, or neither)."""


class StepOnce(Struct, frozen=True, tag="step"):
    """Let the least happen: up to the next fact, or one event of the world."""

    by: Literal["fact", "event"]
    within_us: int


class ManualFault(Struct, frozen=True, tag="act"):
    """A fault by hand, or its end."""

    verb: FaultOrder
    subject: str = ""
    """A node's name; of a cut two of them, of a partition one side, with commas between; of `lose`
    how many of a hundred packets, 0: no more; of `slow` a node and by how many milliseconds, 0:
    no longer."""


class Rewind(Struct, frozen=True, tag="rewind"):
    """Begin again from the seed, with the acts made until then, up to this moment of world time.

    Answered like `Play`: it goes on with `Play` until it is reached. What happened after it never
    did.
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
    """The reply to an order."""

    now: int
    """World time."""
    facts: list[Fact] = []
    said: str = ""
    """Of an act: what was done, in one sentence."""
    refused: str = ""
    """Of an act or a step: why it was not."""
    again: bool = False
    """The world begins anew with this answer: whatever was told before is not to be believed."""
    behind: bool = False
    """There was no time, or no room, to come to the moment asked for."""
    events: int = 0
    """Inputs that nodes took since the world began."""
    rejection: RejectionCode = ""
    """The code for the text in `refused`."""
    results: list[RequestResult] = []
    """The user's reads and writes that have finished since the previous answer."""
    stored: dict[NodeId, Versions] = {}
    """The answer to a `ReplicaQuery`."""


FIRST_NUMBER: Final = 1_000_000
"""Episodes by hand are numbered from here: a schedule has `EPISODES_MAX`."""
CUTS: Final[frozenset[LastingFault]] = frozenset({"cut", "partition", "isolate"})
HELD_DOWN: Final[frozenset[LastingFault]] = frozenset({"kill", "wipe", "leave"})
NEEDS_A_PROCESS: Final[frozenset[FaultOrder]] = frozenset(
    {"drain", "kill", "leave", "pause", "resume"}
)
UNDO_MAX: Final = 100
NODES_MAX: Final = 1_000


class FaultRefusedError(Exception):
    """It cannot be done now. One sentence."""

    def __init__(self, message: str = "", code: RejectionCode = "other") -> None:
        super().__init__(message)
        self.code: RejectionCode = code


class ManualFaults:
    """Faults by hand on one world: the same orders as on real nodes.

    Each is an episode without an end of its own; its inverse ends it. Undo takes back the latest
    that still stands. Nothing is decided by chance, so that the same faults at the same moments
    give the same world. Starting, resuming or mending a node also ends what the schedule did to it.
    """

    def __init__(self, world: World, faults: EpisodeInjector) -> None:
        self._world = world
        self._faults = faults
        self._number = FIRST_NUMBER
        self._done: list[Episode] = []
        """What undo would end, the latest last."""

    def perform(self, act: ManualFault) -> str:
        """Do it now; returns what was done. Raises FaultRefusedError."""
        match act.verb:
            case "add":
                return self._add()
            case "undo":
                return self._undo()
            case "heal":
                return self._heal()
            case "lose":
                return self._lose(_number(act.subject))
            case "slow":
                name, _, late_ms = act.subject.partition(",")
                return self._slow(name, _number(late_ms))
            case verb:
                named = tuple(act.subject.split(","))
                for name in named:
                    if name not in self._world.hosts:
                        raise FaultRefusedError(f"there is no node {name!r}", "unknown-node")
                if verb in ("cut", "partition"):
                    return self._split(verb, named)
                return self._on(verb, act.subject)

    def _heal(self) -> str:
        cuts = [e for e in self._faults.in_force() if e.kind in CUTS]
        if not cuts:
            raise FaultRefusedError("no link is cut", "nothing-to-undo")
        for episode in cuts:
            self._faults.end(episode.number)
        return "mended every link"

    def _lose(self, percent: int) -> str:
        if not 0 <= percent <= LOST_PERCENT_MAX:
            raise FaultRefusedError(
                f"between 0 and {LOST_PERCENT_MAX} % of all packets can be lost", "out-of-range"
            )
        lossy = self._end_loss()
        if not percent:
            if not lossy:
                raise FaultRefusedError("no packet is lost on purpose", "nothing-to-undo")
            return "no more packets are lost"
        for name in self._faults.expected:
            self._begin("loss", name, amount=percent * 10)
        return f"{percent} % of all packets are lost"

    def _end_loss(self) -> bool:
        """It is one act, though every node has an episode of it; whether there was one."""
        numbers = [e.number for e in self._faults.in_force() if e.kind == "loss"]
        for number in numbers:
            self._faults.end(number)
        return bool(numbers)

    def _slow(self, name: str, late_ms: int) -> str:
        if name not in self._world.hosts:
            raise FaultRefusedError(f"there is no node {name!r}", "unknown-node")
        if not 0 <= late_ms <= DELAY_MS_MAX:
            raise FaultRefusedError(
                f"a node is slowed down by at most {DELAY_MS_MAX // 1_000} s", "out-of-range"
            )
        slow = self._end(name, frozenset({"delay"}))
        if not late_ms:
            if not slow:
                raise FaultRefusedError(f"{name} is not slowed down", "nothing-to-undo")
            return f"{name} sends at once again"
        self._begin("delay", name, amount=late_ms * MS)
        return f"what {name} sends leaves {late_ms:,} ms later"

    def _split(self, verb: FaultOrder, named: tuple[str, ...]) -> str:
        if verb == "cut":
            if len(set(named)) != 2:
                raise FaultRefusedError("a link has two ends: name two nodes", "invalid-link")
            self._begin("cut", *named, amount=1)
            return f"cut the link between {named[0]} and {named[1]}"
        if len(set(named)) >= len(self._faults.expected):
            raise FaultRefusedError("a partition needs nodes on both sides", "one-sided-partition")
        self._begin("partition", *named)
        return f"cut {' '.join(named)} off from all others"

    def _drain(self, name: str) -> str:
        def answered(response: Response | None) -> None:
            """Facts tell what comes of it."""

        self._world.ask(name, DrainCommand(on=True), answered)
        return f"{name} gives up its places"

    def _on(self, verb: FaultOrder, name: str) -> str:
        host = self._world.host(name)
        if verb == "start":
            if host.node is not None:
                raise FaultRefusedError(f"{name} runs already", "already-running")
            self._end(name, HELD_DOWN)
            return f"started {name} again"
        if verb == "isolate":
            if self._end(name, frozenset({"isolate"})):
                return f"mended the links of {name}"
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
            raise FaultRefusedError(f"{name} does not run: s starts it", "not-running")
        if verb == "drain":
            return self._drain(name)
        if verb == "kill" or verb == "leave":
            self._begin(verb, name)
            return f"killed {name}" if verb == "kill" else f"sent {name} away"
        if self._end(name, frozenset({"pause"})):
            return f"{name} goes on"
        if verb == "resume":
            raise FaultRefusedError(f"{name} is not paused", "not-paused")
        self._begin("pause", name)
        return f"paused {name}"

    def _add(self) -> str:
        number = len(self._world.hosts) + 1
        if number > NODES_MAX:
            raise FaultRefusedError(f"a world has at most {NODES_MAX:,} nodes", "too-many-nodes")
        while f"n{number}" in self._world.hosts:
            number += 1
        self._begin("join", f"n{number}")
        lossy = next((e for e in self._faults.in_force() if e.kind == "loss"), None)
        if lossy is not None:
            self._begin("loss", f"n{number}", amount=lossy.amount)
        return f"added n{number}"

    def _undo(self) -> str:
        while self._done:
            episode = self._done.pop()
            if episode.kind == "loss" and self._end_loss():
                return "took back: loss"
            if self._faults.end(episode.number):
                return f"took back: {episode.kind} {episode.subject}"
        raise FaultRefusedError("nothing to take back", "nothing-to-undo")

    def _begin(self, kind: LastingFault, name: str, *peers: str, amount: int = 0) -> None:
        self._number += 1
        episode = Episode(self._number, kind, 0, 0, name, peers, amount)
        self._done = [*self._done, episode][-UNDO_MAX:]
        self._faults.begin(episode)

    def _end(self, name: str, kinds: frozenset[LastingFault]) -> bool:
        """End everything of these kinds that is in force on a node; whether there was anything."""
        numbers = [
            e.number for e in self._faults.in_force() if e.subject == name and e.kind in kinds
        ]
        for number in numbers:
            self._faults.end(number)
        return bool(numbers)


STANDS_US: Final = 4 * SECOND
"""From the beginning until clients come; faults come a second later."""
INVITED_MAX: Final = 30
"""Worlds up to here are founded by introductions."""
LARGE: Final = 100
"""From here on nodes keep the LAN's time and tell their totals once a second."""
PARTITIONS: Final = ((20, 64), (100, 256), (1_000, 512))
"""(up to so many nodes, partitions)."""
WATCHED_ALL: Final = 40
"""In worlds up to here every node is watched."""
WATCHED: Final = 32
"""In larger ones so many, evenly chosen: the beliefs of each about a thousand others are folded and
judged several times a second, which costs a core what 32 x 1,000 cells cost."""
TRACED_PER_S: Final = 300
"""Traced messages of all nodes together, about."""
HARMLESS: Final[frozenset[LastingFault]] = frozenset({"join", "leave"})
SLICE_US: Final = (1 * MS, 250 * MS)
"""How much virtual time passes, least and most, between two looks at the clock on the wall."""
STEP_MAX_US: Final = 2 * SECOND
"""No step is longer: a world that says nothing for so long moves on."""


class WatchedWorld:
    def __init__(self, setup: Setup) -> None:
        self.setup = setup
        options = draw_options(setup.seed, setup.faults, setup.lasting_us, setup.nodes)
        options = replace(options, replicas=3, read_quorum=2, write_quorum=2)
        kind = "majority" if setup.faults == "voters" else setup.architecture
        self.world = World(setup.seed, config(setup.nodes, kind), options.conditions)
        self.faults = EpisodeInjector(self.world, draw_episodes(options))
        self.acts = ManualFaults(self.world, self.faults)
        self.requests = ManualRequests(self.world)
        rooms = setup.rooms if kind in ("masterless", "single") else 0
        self.players = QuizClients(
            self.world, self.faults.expected, rooms, self.calm, setup.answers_per_s
        )
        self.done: list[tuple[int, ManualFault | ManualRequest]] = []
        """Every act that was done, and when (world time)."""
        self.facts: list[Fact] = []
        everybody = node_names(setup.nodes)
        self.watched = everybody if setup.nodes <= WATCHED_ALL else spread(everybody, WATCHED)
        self._known = frozenset(self.watched) if setup.nodes > WATCHED_ALL else None
        """Who is watched; None: everybody, newcomers too."""
        self._views: dict[NodeId, str] = {}
        """What each node last said that it holds of the members, in a digest."""
        self._thin = 1
        self._slice_us = SLICE_US[0]
        self.world.watchers.append(self._hear)
        found(self.world, self.faults, everybody)
        if self._known is not None:
            self.world.after(0, self._sampled)
        self.world.at(START + STANDS_US, self.players.start)
        self.world.at(START + STANDS_US + SECOND, self.faults.play)

    # --- time ------------------------------------------------------------------------------------

    def play(self, order: Play) -> bool:
        """Go on; whether the moment asked for was reached."""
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
        """Longer slices while they are quick: a look at the clock is not free either."""
        least, most = SLICE_US
        if took_ns * 8 > within_ns:
            self._slice_us = max(least, self._slice_us // 2)
        elif took_ns * 32 < within_ns:
            self._slice_us = min(most, self._slice_us * 2)

    def step(self, order: StepOnce) -> None:
        """The least that can happen."""
        self._thin = 1
        until = perf_counter_ns() + order.within_us * 1_000
        asked = 0

        def enough() -> bool:
            nonlocal asked
            asked += 1
            told = len(self.facts) > 0 if order.by == "fact" else asked > 1
            return told or perf_counter_ns() > until

        self.world.until(enough, STEP_MAX_US)

    def act(self, act: ManualFault | ManualRequest) -> str:
        """Do something to it, now. Raises RefusedError."""
        # All that is due in this very microsecond comes first: else it would matter by which steps
        # this moment was reached.
        self.world.run(self.world.now)
        said = ""
        if isinstance(act, ManualRequest):
            self.requests.send(act)
        else:
            said = self.acts.perform(act)
        self.done.append((self.world.now, act))
        return said

    def take(self) -> list[Fact]:
        """The facts told since this was last asked."""
        facts, self.facts = self.facts, []
        return facts

    # --- what is told ----------------------------------------------------------------------------

    def calm(self) -> bool:
        """Nothing is hurt and nothing is owed: known from above, for the audit. To come is no harm,
        and neither is to have left."""
        nodes = {name: self.world.host(name).node for name in self.faults.expected}
        episodes = self.faults.in_force()
        left = {e.subject for e in episodes if e.kind == "leave" and nodes.get(e.subject) is None}
        return all(e.kind in HARMLESS for e in episodes) and all(
            node is not None and not node.transfers.filling and not node.hints.depths()
            for name, node in nodes.items()
            if name not in left
        )

    def _sampled(self) -> None:
        """Say of whom it is told, and what can be counted over all of them."""
        self.world.after(SECOND, self._sampled)
        running = [host.name for host in self.world.hosts.values() if host.running]
        views = Counter(self._views[name] for name in running if name in self._views)
        most = max(views.values(), default=0)
        watched = tuple(NodeId(name) for name in self.watched)
        self.world.tell(WatchSampled(len(running), watched, len(views), most))

    def _hear(self, fact: Fact) -> None:
        payload = fact.payload
        if self.requests.claims(fact):
            self.facts.append(fact)
            return
        if self._known is not None and self._ignored(fact):
            return
        if isinstance(payload, MessageSent | MessageReceived):
            if payload.number % self._thin == 0:
                self.facts.append(fact)
            return
        self.facts.append(fact)
        if isinstance(payload, ProcessObserved) and payload.state == "running":
            if self._known is not None and payload.subject not in self._known:
                return
            self.world.after(0, lambda: self._look(payload.subject))

    def _ignored(self, fact: Fact) -> bool:
        """Whether a fact is not told, because its node is not watched or somebody else says it."""
        payload, known = fact.payload, self._known
        assert known is not None
        if isinstance(payload, PulseReported):
            self._views[fact.node] = payload.view
        if isinstance(payload, ProcessObserved):
            # At the beginning everybody runs; who is not watched is told of when that ends.
            return self.world.now == START and payload.subject not in known
        if fact.node != FAULT_TELLER and fact.node not in known:
            return True
        match payload:
            case MessageSent(to=to):
                return to not in known
            case MessageReceived(sender=sender):
                return sender not in known
            case MemberChanged(via=via):
                return via == "boot"  # the snapshot that follows says it all at once
            case _:
                return False

    def _look(self, name: str) -> None:
        """Begin to watch a process: its whole state, as the window of a real node tells it."""

        def told(response: Response | None) -> None:
            if isinstance(response, Fact):
                self.facts.append(response)

        if self.world.host(name).running:
            self.world.ask(name, SnapshotQuery(), told)


def spread(names: Sequence[str], count: int) -> list[str]:
    """So many of them, evenly, the first and the last included."""
    last = len(names) - 1
    return [names[place * last // (count - 1)] for place in range(count)]


def config(nodes: int, kind: ArchitectureName = "masterless") -> Config:
    """The nodes' configuration in a world of this size."""
    profile = DEMO if nodes < LARGE else LAN
    partitions = next(count for most, count in PARTITIONS if nodes <= most)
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


def found(world: World, faults: EpisodeInjector, nodes: list[str]) -> None:
    if len(nodes) > INVITED_MAX:
        _acquaint(world, nodes)
    faults.found(nodes)


def _acquaint(world: World, nodes: list[str]) -> None:
    """Everybody remembers everybody, in the very life that begins now: nobody has to be met."""
    epoch = START // EPOCH_US + 1
    hosts = sorted((world.host(name) for name in nodes), key=lambda host: host.name)
    claims = tuple(Claim(h.name, epoch, 0, MemberState.ALIVE, h.address, h.window) for h in hosts)
    members = tuple(claim.name for claim in claims)
    everything = tuple(range(world.config.ring.partitions))
    for place, host in enumerate(hosts):
        memory = SavedState((*claims[:place], *claims[place + 1 :]), members, everything)
        host.disk.epoch = epoch - 1
        host.disk.durable.metas[SAVED_STATE] = memory.blob()


class WatchSession:
    """Answers whoever watches a world, as the function of a worker (`cluster.sim.workers`).

    Going back is a new world that plays the old acts at their moments, a part of it with each
    order, so that the watcher can show how far it is.
    """

    def __init__(self, setup: Setup | None = None) -> None:
        self._world = WatchedWorld(setup) if setup is not None else None
        """None until there is a setup."""
        self._due: list[tuple[int, ManualFault | ManualRequest]] = []
        """Acts of the past that are still to be done again, after a rewind."""
        self._back_to = 0
        """The moment a rewind goes to: until then this is the past, and nothing is done in it."""
        self._again = True

    @property
    def watched(self) -> WatchedWorld:
        assert self._world is not None, "the first order is a setup"
        return self._world

    def answer(self, order: WatchOrder) -> WatchAnswer:
        match order:
            case Setup():
                self.__init__(order)
            case Play():
                return self._play(order)
            case StepOnce():
                if self._past():
                    return self._told(refused=STILL_REWINDING, code="rewinding")
                self.watched.step(order)
            case ManualFault() | ManualRequest():
                return self._act(order)
            case ReplicaQuery():
                return replace(self._told(), stored=stored_versions(self.watched.world, order))
            case Rewind(to):
                done = [(at, act) for at, act in self.watched.done if at <= to]
                self._world = WatchedWorld(self.watched.setup)
                self._due, self._back_to, self._again = done, to, True
        return self._told()

    def _told(
        self, *, behind: bool = False, said: str = "", refused: str = "", code: RejectionCode = ""
    ) -> WatchAnswer:
        again, self._again = self._again, False
        world = self.watched.world
        facts = self.watched.take()
        results = self.watched.requests.take_results()
        return WatchAnswer(
            world.now, facts, said, refused, again, behind, world.handled, code, results
        )

    def _play(self, order: Play) -> WatchAnswer:
        while self._due and self._due[0][0] <= order.until:
            at, act = self._due[0]
            if not self.watched.play(Play(at, order.within_us, order.thin)):
                return self._told(behind=True)
            self._due.pop(0)
            self.watched.act(act)
        return self._told(behind=not self.watched.play(order))

    def _past(self) -> bool:
        return bool(self._due) or self.watched.world.now < self._back_to

    def _act(self, act: ManualFault | ManualRequest) -> WatchAnswer:
        if self._past():
            return self._told(refused=STILL_REWINDING, code="rewinding")
        try:
            return self._told(said=self.watched.act(act))
        except FaultRefusedError as error:
            return self._told(refused=str(error), code=error.code)


def _number(text: str) -> int:
    if not text.isdecimal():
        raise FaultRefusedError(f"{text!r} is no whole number", "not-a-number")
    return int(text)
