"""Invariants of rooms: fencing tokens, one process a name at its home, scores that lose nothing.

`RoomsUnderTest` has them checked while a trial runs and when all is healed.
"""

from __future__ import annotations

import json
from functools import partial
from typing import Annotated, Final

import msgspec
from msgspec import Meta, Struct

from cluster.analysis.history import OperationLog
from cluster.config import MS, SECOND
from cluster.effects import ClusterRooms, Response
from cluster.facts import Fact, NameClaimed, NameWon, RoomStarted, SupervisorEscalated
from cluster.inputs import RoomsQuery
from cluster.membership.members import NodeId
from cluster.messages import RoomRequest, RoomResponse
from cluster.node import Node
from cluster.rooms.behaviour import NO_TOKEN, Token
from cluster.rooms.quiz import CLOSE
from cluster.rooms.runner import RoomProcess
from cluster.sim.invariants import InvariantBrokenError, SimConfig
from cluster.sim.options import SimulatedRoom, WorldOptions
from cluster.sim.room_clients import RoomClients, RoomOperation
from cluster.sim.world import World

Life = tuple[NodeId, int]


ROOM_KINDS: Final = frozenset({RoomStarted, NameWon, NameClaimed, SupervisorEscalated})
"""Facts that tell of tokens."""


class RoomTry(Struct, frozen=True):
    """A try: through which life of which node, and the highest token that had answered through it."""

    life: Life
    before: Token


class TokenInvariant:
    """Fencing tokens: nobody gets one twice, and who has seen a higher one is not served under a
    lower.

    - A process announces a token of its own making: its node's name and life are part of it.
    - No token is ever announced by two processes, in one life or two.
    - Of all processes that are alive at any moment no two of one name hold the same.
    - An answer of a room, given through one life of a node, bears no lower token than any answer
      that this life had given of that room before it was asked: split or not, a node that has seen
      a successor is not served by its predecessor. (A room that was closed begins anew.)

    Where members only come and go, more is promised: a room that begins to serve is the only one of
    its name that does.
    """

    def __init__(self, world: World, *, gentle: bool) -> None:
        self._world = world
        self._gentle = gentle
        self.closing: frozenset[str] = frozenset()
        """Rooms that begin anew (set by who makes the clients)."""
        self._told: dict[tuple[Life, str], Token] = {}
        """By life and room: the highest token of an answer."""
        self._had: dict[tuple[str, str, Token], None] = {}
        """What was announced: the kind of fact, the room, the token."""
        self.processes: dict[str, int] = {}
        """How many tokens each room has had."""
        self.given_up: dict[str, None] = {}
        """Rooms whose supervisor has had enough of them."""
        self.checked = 0

    # --- facts ----------------------------------------------------------------------------------

    def on_fact(self, fact: Fact) -> None:
        if type(fact.payload) not in ROOM_KINDS:
            return
        match fact.payload:
            case RoomStarted(room, _, token):
                self._announced(fact, "started", room, token)
                self.given_up.pop(room, None)
                self.alive(room)
                if self._gentle:
                    self._alone(fact, room)
            case NameWon(room, token):
                self._announced(fact, "won", room, token)
                self.alive(room)
            case NameClaimed(room, token, over):
                self._announced(fact, "claimed", room, token)
                self.processes[room] = self.processes.get(room, 0) + 1
                if over >= token:
                    raise InvariantBrokenError(
                        "tokens",
                        f"{fact.node} claims {room} under {token}, not above {over}",
                        "token-not-rising",
                    )
            case SupervisorEscalated(level=2, room=room):
                self.given_up[room] = None
            case _:
                pass

    def _announced(self, fact: Fact, how: str, room: str, token: Token) -> None:
        self.checked += 1
        if (token.node, token.epoch) != (fact.node, fact.epoch):
            raise InvariantBrokenError(
                "tokens",
                f"{fact.node} has {how} {room} under a token of another life, {token}",
                "token-of-other-epoch",
            )
        if (how, room, token) in self._had:
            raise InvariantBrokenError(
                "tokens",
                f"{fact.node} has {how} {room} under {token} for the second time",
                "token-reused",
            )
        self._had[how, room, token] = None

    # --- processes ------------------------------------------------------------------------------

    def look(self) -> None:
        for room in self.processes:
            self.alive(room)

    def alive(self, room: str) -> None:
        """No two processes of a name hold one token, whichever of them are paused or cut off."""
        self.checked += 1
        held: dict[Token, NodeId] = {}
        for node, process in running(self._world, room):
            other = held.setdefault(process.token, node)
            if other != node:
                raise InvariantBrokenError(
                    "tokens",
                    f"{other} and {node} both run {room} under {process.token}",
                    "token-shared",
                )

    def _alone(self, fact: Fact, room: str) -> None:
        serving = [n for n, process in running(self._world, room) if process.status == "serving"]
        others = [node for node in serving if node != fact.node]
        if others:
            raise InvariantBrokenError(
                "twins",
                f"{fact.node} begins to serve {room} while {' '.join(others)} does, and nothing "
                "is wrong with anybody",
                "room-served-twice",
            )

    # --- answers --------------------------------------------------------------------------------

    def asks(self, node: str, room: str) -> RoomTry:
        """A client asks a node about a room."""
        host = self._world.host(node)
        life = (host.name, host.boots)
        return RoomTry(life, self._told.get((life, room), NO_TOKEN))

    def told(self, asked: object, op: RoomOperation, response: RoomResponse) -> None:
        assert isinstance(asked, RoomTry)
        if op.key in self.closing:
            return
        self.checked += 1
        if response.token < asked.before:
            raise InvariantBrokenError(
                "fences",
                f"{op.who} was answered by {op.key} at {response.node} under token "
                f"{response.token}, through {asked.life[0]}, which had been answered under "
                f"{asked.before} before it was asked",
                "stale-token-answered",
            )
        at = (asked.life, op.key)
        self._told[at] = max(self._told.get(at, NO_TOKEN), response.token)


def running(world: World, room: str) -> list[tuple[NodeId, RoomProcess]]:
    """Every process of a name, of nodes that run or are paused."""
    return [
        (name, host.node.rooms.running[room])
        for name, host in world.hosts.items()
        if host.node is not None and room in host.node.rooms.running
    ]


ROLLS_US: Final = 100 * MS
"""Nodes that do not say the same yet are asked again after this."""


class RoomPlacementInvariant:
    """In a healed world every open room runs once, at its home, all nodes say so, and its questions will close.

    Open is what a client was told is open and whose host did not close it since; given up by its
    supervisor it may rest. No room has two processes, whether or not it should be there. While the
    schedule leaves a cluster alone for long enough that all of it agrees, no name has two that
    serve. Mailboxes stay within their bound.
    """

    def __init__(
        self, world: World, clients: RoomClients, tokens: TokenInvariant, twins_within_us: int
    ) -> None:
        self._world = world
        self._clients = clients
        self._tokens = tokens
        self._twins_within_us = twins_within_us
        self._calm_since = -1
        self.checked = 0

    # --- while it runs --------------------------------------------------------------------------

    def look(self, *, calm: bool) -> None:
        """Now; `calm`: nothing is being done to the cluster and all of it agrees."""
        if not calm:
            self._calm_since = -1
        elif self._calm_since < 0:
            self._calm_since = self._world.now
        elif self._world.now - self._calm_since >= self._twins_within_us:
            self._no_twins()
        self._mailboxes()

    def _no_twins(self) -> None:
        for room in self._clients.rooms:
            self.checked += 1
            found = running(self._world, room)
            serving = [node for node, process in found if process.status == "serving"]
            if len(serving) > 1:
                raise InvariantBrokenError(
                    "twins",
                    f"{' and '.join(serving)} serve {room}, and for "
                    f"{(self._world.now - self._calm_since) / SECOND:g} s nothing was wrong",
                    "room-served-twice",
                )

    def _mailboxes(self) -> None:
        limit = self._world.config.rooms.mailbox_max
        for host in self._world.hosts.values():
            if host.node is None:
                continue
            rooms = host.node.rooms
            loads = [(name, process.load) for name, process in rooms.running.items()]
            loads += [(name, len(claim.queue)) for name, claim in rooms.claims.open.items()]
            self.checked += len(loads)
            for name, load in loads:
                if load > limit:
                    raise InvariantBrokenError(
                        "bounds",
                        f"{load} messages wait in {name} at {host.name}, of {limit}",
                        "limit-exceeded",
                    )

    # --- in the end -----------------------------------------------------------------------------

    @property
    def open(self) -> list[str]:
        rooms = self._clients.rooms
        return [
            room
            for room in self._clients.opened
            if not rooms[room].closes and room not in self._tokens.given_up
        ]

    def settled(self, nodes: list[Node]) -> bool:
        """Every room that is open has one process, which serves at its home; none has two."""
        return not self.trouble(nodes)

    def trouble(self, nodes: list[Node]) -> str:
        """The first of what is not as it should be, or nothing."""
        must = set(self.open)
        for room in self._clients.rooms:
            found = running(self._world, room)
            where = [f"{node} ({process.status} under {process.token})" for node, process in found]
            if any(room in node.rooms.claims.open for node in nodes):
                return f"{room} is not settled: {_claims(nodes, room)}"
            if len(found) > 1:
                return f"{room} has {len(found)} processes: {', '.join(where)}"
            if not found:
                if room in must:
                    return f"{room} runs nowhere; {_claims(nodes, room)}"
                continue
            ((runs, process),) = found
            if process.status != "serving":
                return f"{room} does not serve: {where[0]}"
            question = process.state.question
            closes = question is not None and not question.closed and question.closes_at >= 0
            if closes and ("room", room, CLOSE) not in self._world.hosts[runs].timers:
                return f"nothing will close question {question.number} of {room} at {runs}"
            homes = sorted({str(node.rooms.homes.home(room)) for node in nodes})
            if homes != [runs]:
                return f"{room} runs at {runs}, and its home is {' or '.join(homes)}"
        return ""

    def rolls(self, nodes: list[Node], within_us: int) -> None:
        """Every node comes to say the same of all rooms.

        Within a time, not at once: a message that a lost segment held up may be the last word of a
        client that has long gone, and have a room crash or be looked for while they are asked.
        """
        end = self._world.now + within_us
        while trouble := self._differing(nodes, end):
            if self._world.now >= end:
                raise InvariantBrokenError(
                    "names",
                    f"{trouble}, {within_us / SECOND:g} s after all was healed",
                    "room-not-settled",
                )
            self._world.run(self._world.now + ROLLS_US)

    def _differing(self, nodes: list[Node], end: int) -> str:
        """The difference between the nodes' lists of all rooms, if there is one."""
        asked: list[str] = [node.name for node in nodes]
        heard: dict[str, Response | None] = {}
        for name in asked:
            self._ask(name, heard)
        self._world.until(partial(_all_in, asked, heard), max(0, end - self._world.now))
        said: dict[str, list[tuple[str, str]]] = {}
        for name in asked:
            roll = heard.get(name)
            if not isinstance(roll, ClusterRooms) or roll.silent:
                return f"{name} cannot tell all rooms"
            said[name] = [(row.room, f"{at} under {row.token}") for at, row in roll.rooms]
        first = asked[0]
        for name, rows in said.items():
            self.checked += len(rows)
            if rows != said[first]:
                odd = min(set(rows) ^ set(said[first]))
                return f"{first} and {name} differ about {odd[0]}: {odd[1]}"
        listed = [room for room, _ in said[first]]
        for room in self.open:
            if listed.count(room) != 1:
                return f"all nodes list {room} {listed.count(room)} times"
        return ""

    def _ask(self, name: str, heard: dict[str, Response | None]) -> None:
        def told(response: Response | None) -> None:
            heard[name] = response

        self._world.ask(name, RoomsQuery(), told)


def _all_in(asked: list[str], heard: dict[str, Response | None]) -> bool:
    return len(heard) == len(asked)


def _claims(nodes: list[Node], room: str) -> str:
    claims = [
        f"{node.name} is {node.rooms.claims.open[room].step}"
        for node in nodes
        if room in node.rooms.claims.open
    ]
    known = [node.name for node in nodes if room in node.rooms.registry.known]
    return f"{', '.join(claims) or 'nobody claims it'}, known to {' '.join(known) or 'nobody'}"


Tally = Annotated[int, Meta(ge=0)]


class QuizState(Struct, frozen=True):
    """A quiz room's own figures."""

    scores: dict[str, Tally]
    answers: Tally
    players: Tally
    cheers: Tally


class AllowedRange(Struct):
    """The least and the greatest value that a figure may have."""

    least: int = 0
    most: int = 0


class ScoreInvariant:
    """The rule that a healed room shows exactly what its clients were told.

    - A player has every point that an acknowledged answer brought, and of the others only those
      whose end nobody knows. Who asked once may have been counted once; who asked again until it
      was told, in a split at two sides, may have been counted by each process that its room has
      had.
    - The same holds for the number of answers. Whoever was told that it takes part does.
    - There are no more cheers than were sent and not refused.

    Rooms that keep nothing (or for an heir only), and those that are closed and opened again, may
    show less, never more. Judged once, when all is healed; each room is asked through one node
    after another.
    """

    def __init__(self, log: OperationLog[RoomOperation], processes: dict[str, int]) -> None:
        self._log = log
        self._processes = processes
        """How many tokens each room has had."""
        self.checked = 0

    def judge(self, room: SimulatedRoom, reply: bytes, where: str) -> None:
        shown = msgspec.json.decode(reply, type=QuizState)
        answers = AllowedRange()
        points: dict[str, AllowedRange] = {}
        asked = self._log.changes.get(room.name, [])
        for op in (op for op in asked if op.wish == "answer"):
            self.checked += 1
            count = self._counted(room, op)
            answers.least += count.least
            answers.most += count.most
            mine = points.setdefault(op.who, AllowedRange())
            mine.least += count.least * op.points
            mine.most += count.most * op.points
        for player in sorted({*points, *shown.scores}):
            allowed = points.get(player, AllowedRange())
            self._within(room, where, f"{player} with", shown.scores.get(player, 0), allowed)
        self._within(room, where, "answers:", shown.answers, answers)
        cheers = sum(op.wish == "cheer" and op.possible for op in asked)
        self._within(room, where, "cheers:", shown.cheers, AllowedRange(0, cheers))
        self._takes_part(room, where, shown)

    def _counted(self, room: SimulatedRoom, op: RoomOperation) -> AllowedRange:
        """The number of times that an answer was counted."""
        sure = room.lasting and op.outcome == "ok" and op.counted
        tries = self._processes.get(room.name, 0) if op.repeatable else 1
        if op.outcome == "ok" and not op.counted:
            # Too late for its question. Another try may still have been in time: the client's, or one of the node
            # that it asked, which asks a second process where the first seems lost.
            return AllowedRange(0, tries if op.repeatable or op.unsure > 1 else 0)
        if op.outcome == "failed":
            return AllowedRange(0, tries if op.unsure > 1 else 0)
        return AllowedRange(int(sure), max(tries, 1))

    def _takes_part(self, room: SimulatedRoom, where: str, shown: QuizState) -> None:
        if not room.lasting:
            return
        told = {
            op.who
            for op in self._log.changes.get(room.name, [])
            if op.outcome == "ok" and (op.wish == "join" or (op.wish == "answer" and op.counted))
        }
        if shown.players < len(told):
            raise InvariantBrokenError(
                "scores",
                f"{room.name} has {shown.players} players at {where}, and {len(told)} were told "
                f"that they take part: {' '.join(sorted(told))}",
                "wrong-player-count",
            )

    def _within(
        self, room: SimulatedRoom, where: str, what: str, found: int, allowed: AllowedRange
    ) -> None:
        if not allowed.least <= found <= allowed.most:
            raise InvariantBrokenError(
                "scores",
                f"{room.name} shows {what} {found} at {where}, where clients were told of "
                f"{allowed.least}, and {allowed.most} are possible",
                "score-out-of-range",
            )


def ask_for_scores() -> bytes:
    """The message that is answered by `Shown`."""
    return json.dumps({"scores": {}}).encode()


class RoomsUnderTest:
    """Rooms in a world that is judged. Does nothing in one that has none."""

    def __init__(
        self, world: World, options: WorldOptions, nodes: list[str], bounds: SimConfig
    ) -> None:
        self._world = world
        self._bounds = bounds
        self.any = bool(options.rooms.count)
        self.tokens = TokenInvariant(world, gentle=options.gentle)
        self.clients = RoomClients(world, options.rooms, nodes, self.tokens)
        rooms = self.clients.rooms.values()
        self.tokens.closing = frozenset(room.name for room in rooms if room.closes)
        self.names = RoomPlacementInvariant(
            world, self.clients, self.tokens, bounds.named_within_us
        )
        self.scores = ScoreInvariant(self.clients.log, self.tokens.processes)

    def start(self) -> None:
        if self.any:
            self.clients.start()

    def on_fact(self, fact: Fact) -> None:
        self.tokens.on_fact(fact)

    def trouble(self, nodes: list[Node]) -> str:
        """The first thing that is not as it should be once all is healed, or nothing."""
        return self.names.trouble(nodes)

    def look(self, *, calm: bool) -> None:
        if self.any:
            self.tokens.look()
            self.names.look(calm=calm)

    def judge(self, nodes: list[Node]) -> None:
        """All is healed and every name has its process: what do they say, and what do they know?"""
        if not self.any:
            return
        self.names.rolls(nodes, self._bounds.answered_within_us)
        for index, room in enumerate(self.names.open):
            node = nodes[index % len(nodes)].name
            reply = self._ask(node, room)
            self.scores.judge(self.clients.rooms[room], reply, node)

    def _ask(self, node: str, room: str) -> bytes:
        """The scores. A room may still be taking a checkpoint; its node says so within its time."""
        heard: list[Response | None] = []
        self._world.ask(node, RoomRequest(room, "call", ask_for_scores()), heard.append)
        self._world.until(lambda: bool(heard), self._bounds.answered_within_us)
        if not heard or not isinstance(heard[0], RoomResponse):
            raise InvariantBrokenError(
                "names",
                f"{node} has no answer from {room} although all is healed: {heard}",
                "room-unresponsive",
            )
        return heard[0].reply

    def checked(self) -> dict[str, int]:
        """The number of times that each judge judged; empty where there are no rooms."""
        if not self.any:
            return {}
        return {
            "names": self.names.checked,
            "scores": self.scores.checked,
            "tokens": self.tokens.checked,
        }
