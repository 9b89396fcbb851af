"""Invariants for rooms: unique fencing tokens, one process per room, and no lost scores.

`RoomsUnderTest` checks them during a trial and again after all faults are healed.
"""

from __future__ import annotations

import json
from functools import partial
from typing import Annotated, Final

import msgspec
from msgspec import Meta, Struct

from cluster.analysis.history import OperationLog
from cluster.config import MS, SECOND, TimeUs
from cluster.facts.envelope import Fact
from cluster.facts.node import NameRegistered, NameWon, RoomStarted, SupervisorEscalated
from cluster.node.node import Node
from cluster.node.rooms.process import RoomProcess
from cluster.node.rooms.quiz import CLOSE
from cluster.protocol.effects import ClusterRooms, Response
from cluster.protocol.inputs import RoomsQuery
from cluster.protocol.messages import RoomRequest, RoomResponse
from cluster.sim.clients.rooms import RoomClients, RoomOperation
from cluster.sim.invariants.base import InvariantBrokenError, SimConfig
from cluster.sim.options import SimOptions, SimulatedRoom
from cluster.sim.simulator import World
from cluster.values.members import NodeId
from cluster.values.rooms import NO_TOKEN, Token

Boot = tuple[NodeId, int]


ROOM_KINDS: Final = frozenset({RoomStarted, NameWon, NameRegistered, SupervisorEscalated})
"""The fact types that affect the token checks."""


class TokenBeforeRequest(Struct, frozen=True):
    """A snapshot of a node, taken just before a request to a room. It identifies the node's current
    process, and the highest fencing token that the process has returned for that room.
    """

    boot: Boot
    highest_token: Token


class FencingTokenInvariant:
    """Checks that fencing tokens are unique and never go backwards.

    - A token contains the name and the boot epoch of the node that announces it.
    - No token is announced twice.
    - No two live processes of a room have the same token.
    - Within one boot, a node never returns a response with a lower token than one it returned for
      that room before the request started, even during a partition. Rooms that are closed and
      reopened are exempt.

    In a schedule without failures, a room process must also be the only one when it starts serving.
    """

    def __init__(self, world: World, *, failure_free: bool) -> None:
        self._world = world
        self._failure_free = failure_free
        self.closing: frozenset[str] = frozenset()
        """Rooms that are closed and reopened, which resets their tokens. `RoomsUnderTest` sets
        this.
        """
        self._highest_token: dict[tuple[Boot, str], Token] = {}
        """The highest token in a response, by node boot and room."""
        self._announcements: dict[tuple[str, str, Token], None] = {}
        """The announcements so far, as (event, room, token)."""
        self.processes: dict[str, int] = {}
        """How many tokens each room has had."""
        self.given_up: dict[str, None] = {}
        """Rooms that their supervisor has stopped restarting."""
        self.checked = 0

    # --- facts ----------------------------------------------------------------------------------

    def on_fact(self, fact: Fact) -> None:
        if type(fact.payload) not in ROOM_KINDS:
            return
        match fact.payload:
            case RoomStarted(room, _, token):
                self._check_new_token(fact, "started", room, token)
                self.given_up.pop(room, None)
                self.check_unique_tokens(room)
                if self._failure_free:
                    self._check_single_instance(fact, room)
            case NameWon(room, token):
                self._check_new_token(fact, "won", room, token)
                self.check_unique_tokens(room)
            case NameRegistered(room, token, over):
                self._check_new_token(fact, "claimed", room, token)
                self.processes[room] = self.processes.get(room, 0) + 1
                if over >= token:
                    raise InvariantBrokenError(
                        "tokens",
                        f"{fact.node} claimed {room} with token {token}, which is not higher than the previous token {over}",
                        "token-not-rising",
                    )
            case SupervisorEscalated(level=2, room=room):
                self.given_up[room] = None
            case _:
                pass

    def _check_new_token(self, fact: Fact, event: str, room: str, token: Token) -> None:
        self.checked += 1
        if (token.node, token.epoch) != (fact.node, fact.epoch):
            raise InvariantBrokenError(
                "tokens",
                f"{fact.node} {event} {room} with token {token}, but that token was issued to another node or before a restart",
                "token-of-other-epoch",
            )
        if (event, room, token) in self._announcements:
            raise InvariantBrokenError(
                "tokens",
                f"{fact.node} {event} {room} with token {token} for the second time",
                "token-reused",
            )
        self._announcements[event, room, token] = None

    # --- processes ------------------------------------------------------------------------------

    def check_periodically(self) -> None:
        for room in self.processes:
            self.check_unique_tokens(room)

    def check_unique_tokens(self, room: str) -> None:
        """Check that no two processes of a room have the same fencing token, including processes on
        paused or partitioned nodes.
        """
        self.checked += 1
        node_by_token: dict[Token, NodeId] = {}
        for node, process in room_processes(self._world, room):
            other = node_by_token.setdefault(process.token, node)
            if other != node:
                raise InvariantBrokenError(
                    "tokens",
                    f"{other} and {node} both run {room} with token {process.token}",
                    "token-shared",
                )

    def _check_single_instance(self, fact: Fact, room: str) -> None:
        processes = room_processes(self._world, room)
        others = [n for n, process in processes if process.status == "serving" and n != fact.node]
        if others:
            raise InvariantBrokenError(
                "twins",
                f"{fact.node} started serving {room} while {' '.join(others)} was serving "
                "it, although no fault was injected",
                "room-served-twice",
            )

    # --- responses ------------------------------------------------------------------------------

    def asks(self, node: str, room: str) -> TokenBeforeRequest:
        """Return the highest fencing token that a node has returned for a room so far. This method
        is called before each request.
        """
        host = self._world.host(node)
        boot = (host.name, host.boots)
        return TokenBeforeRequest(boot, self._highest_token.get((boot, room), NO_TOKEN))

    def told(self, asked: object, op: RoomOperation, response: RoomResponse) -> None:
        assert isinstance(asked, TokenBeforeRequest)
        if op.key in self.closing:
            return
        self.checked += 1
        if response.token < asked.highest_token:
            raise InvariantBrokenError(
                "fences",
                f"{op.sender} received the outdated token {response.token} from {op.key} on {response.node}, although {asked.boot[0]} had already returned token {asked.highest_token}",
                "stale-token-answered",
            )
        at = (asked.boot, op.key)
        self._highest_token[at] = max(self._highest_token.get(at, NO_TOKEN), response.token)


def room_processes(world: World, room: str) -> list[tuple[NodeId, RoomProcess]]:
    """Return all processes of a room on running or paused nodes, each with its node's name."""
    return [
        (name, host.node.rooms.running_processes[room])
        for name, host in world.hosts.items()
        if host.node is not None and room in host.node.rooms.running_processes
    ]


ROOM_LIST_RETRY_US: Final = 100 * MS
"""Interval between queries while the nodes' room lists differ."""


class RoomPlacementInvariant:
    """Checks that every open room runs on exactly one node after the faults are healed. That node
    must be the one to which the room is assigned, and all nodes must agree on it.

    A room counts as open if its opening was acknowledged, its host never closes it, and its
    supervisor has not given up. No room may have two processes, and every timed question must have
    a timer. During the run, mailboxes must stay within their limit, and no room may be served twice
    after a long enough fault-free period.
    """

    def __init__(
        self,
        world: World,
        clients: RoomClients,
        tokens: FencingTokenInvariant,
        converge_within_us: int,
    ) -> None:
        self._world = world
        self._clients = clients
        self._tokens = tokens
        self._converge_within_us = converge_within_us
        self._stable_since = -1
        self.checked = 0

    # --- checks during the workload -------------------------------------------------------------

    def check_periodically(self, *, cluster_stable: bool) -> None:
        """Run the periodic check. `cluster_stable` means that no fault is active and all nodes agree."""
        if not cluster_stable:
            self._stable_since = -1
        elif self._stable_since < 0:
            self._stable_since = self._world.now
        elif self._world.now - self._stable_since >= self._converge_within_us:
            self._check_no_duplicates()
        self._check_mailboxes()

    def _check_no_duplicates(self) -> None:
        for room in self._clients.rooms:
            self.checked += 1
            processes = room_processes(self._world, room)
            serving = [node for node, process in processes if process.status == "serving"]
            if len(serving) > 1:
                raise InvariantBrokenError(
                    "twins",
                    f"{' and '.join(serving)} both serve {room} after "
                    f"{(self._world.now - self._stable_since) / SECOND:g} s without faults",
                    "room-served-twice",
                )

    def _check_mailboxes(self) -> None:
        limit = self._world.config.rooms.mailbox_max
        for host in self._world.hosts.values():
            if host.node is None:
                continue
            rooms = host.node.rooms
            loads = [
                (name, process.backlog_size) for name, process in rooms.running_processes.items()
            ]
            loads += [
                (name, len(acquisition.queue)) for name, acquisition in rooms.acquirer.open.items()
            ]
            self.checked += len(loads)
            for name, load in loads:
                if load > limit:
                    raise InvariantBrokenError(
                        "bounds",
                        f"{load} messages are queued for {name} on {host.name}, which "
                        f"exceeds the limit of {limit}",
                        "limit-exceeded",
                    )

    # --- final checks ---------------------------------------------------------------------------

    @property
    def open_room_names(self) -> list[str]:
        rooms = self._clients.rooms
        return [
            room
            for room in self._clients.opened
            if not rooms[room].closes and room not in self._tokens.given_up
        ]

    def describe_problem(self, nodes: list[Node]) -> str:
        """Return a description of the first room that is missing, duplicated or on the wrong node.
        Return "" if every room runs in the right place.
        """
        open_rooms = set(self.open_room_names)
        for room in self._clients.rooms:
            processes = room_processes(self._world, room)
            where = [
                f"{node} ({process.status} with token {process.token})"
                for node, process in processes
            ]
            if any(room in node.rooms.acquirer.open for node in nodes):
                return f"{room} is not settled: {_describe_ownership(nodes, room)}"
            if len(processes) > 1:
                return f"{room} has {len(processes)} processes: {', '.join(where)}"
            if not processes:
                if room in open_rooms:
                    return f"{room} is not running on any node; {_describe_ownership(nodes, room)}"
                continue
            ((host_name, process),) = processes
            if process.status != "serving":
                return f"{room} is not serving: {where[0]}"
            question = process.state.question
            closes = question is not None and not question.closed and question.closes_at >= 0
            if closes and ("room", room, CLOSE) not in self._world.hosts[host_name].timers:
                return (
                    f"question {question.number} of {room} on {host_name} has no timer to close it"
                )
            homes = sorted({str(node.rooms.homes.assigned_node(room)) for node in nodes})
            if homes != [host_name]:
                return f"{room} runs on {host_name}, but its home node is {' or '.join(homes)}"
        return ""

    def check_room_lists(self, nodes: list[Node], within_us: int) -> None:
        """Check that all nodes list the same rooms within `within_us`.

        The check retries, because a delayed client message can still crash or look up a room while
        the nodes are queried.
        """
        end = self._world.now + within_us
        while difference := self._describe_room_list_diff(nodes, end):
            if self._world.now >= end:
                raise InvariantBrokenError(
                    "names",
                    f"{difference}, {within_us / SECOND:g} s after all faults were healed",
                    "room-not-settled",
                )
            self._world.run(self._world.now + ROOM_LIST_RETRY_US)

    def _describe_room_list_diff(self, nodes: list[Node], deadline: TimeUs) -> str:
        """Describe a difference between the nodes' room lists, or return "" if they agree."""
        names: list[str] = [node.name for node in nodes]
        responses: dict[str, Response | None] = {}
        for name in names:
            self._world.ask(name, RoomsQuery(), partial(responses.__setitem__, name))
        self._world.run_until(
            lambda: len(responses) == len(names), max(0, deadline - self._world.now)
        )
        rooms_by_node: dict[str, list[tuple[str, str]]] = {}
        for name in names:
            room_list = responses.get(name)
            if not isinstance(room_list, ClusterRooms) or room_list.silent:
                return f"{name} could not list all rooms"
            rooms_by_node[name] = [
                (row.room, f"{at} with token {row.token}") for at, row in room_list.rooms
            ]
        first = names[0]
        for name, rows in rooms_by_node.items():
            self.checked += len(rows)
            if rows != rooms_by_node[first]:
                difference = min(set(rows) ^ set(rooms_by_node[first]))
                return f"{first} and {name} disagree about {difference[0]}: {difference[1]}"
        listed = [room for room, _ in rooms_by_node[first]]
        for room in self.open_room_names:
            if listed.count(room) != 1:
                return f"all nodes list {room} {listed.count(room)} times"
        return ""


def _describe_ownership(nodes: list[Node], room: str) -> str:
    acquisitions = [
        f"{node.name} is {node.rooms.acquirer.open[room].step}"
        for node in nodes
        if room in node.rooms.acquirer.open
    ]
    known = [node.name for node in nodes if room in node.rooms.registry.known]
    return (
        f"{', '.join(acquisitions) or 'no node claims it'}, known to {' '.join(known) or 'no node'}"
    )


Tally = Annotated[int, Meta(ge=0)]


class QuizState(Struct, frozen=True):
    """The scores and totals that a quiz room reports."""

    scores: dict[str, Tally]
    answers: Tally
    players: Tally
    cheers: Tally


class AllowedRange(Struct):
    """The inclusive range of values that a count may have."""

    minimum: int = 0
    maximum: int = 0


class ScoreInvariant:
    """Checks that a room's final scores match the responses that its clients received.

    - A player has the points of every acknowledged answer, and may have those of answers with an
      unknown outcome. An answer that was sent once counts at most once. A retried answer may count
      once for each process that the room has had.
    - The same bounds apply to the number of answers, and every acknowledged player is counted.
    - The number of cheers doesn't exceed those that were sent and not rejected.

    Rooms without checkpoints, and rooms that are reopened, may report less but never more. The
    check runs once after healing, and queries the rooms through the nodes in turn.
    """

    def __init__(self, log: OperationLog[RoomOperation], start_counts: dict[str, int]) -> None:
        self._log = log
        self._processes = start_counts
        """How many tokens each room has had."""
        self.checked = 0

    def verify(self, room: SimulatedRoom, reply: bytes, location: str) -> None:
        state = msgspec.json.decode(reply, type=QuizState)
        answers = AllowedRange()
        points: dict[str, AllowedRange] = {}
        operations = self._log.changes.get(room.name, [])
        for op in (op for op in operations if op.action == "answer"):
            self.checked += 1
            count = self._allowed_answer_count(room, op)
            answers.minimum += count.minimum
            answers.maximum += count.maximum
            player_range = points.setdefault(op.sender, AllowedRange())
            player_range.minimum += count.minimum * op.points
            player_range.maximum += count.maximum * op.points
        for player in sorted({*points, *state.scores}):
            allowed = points.get(player, AllowedRange())
            self._check_range(
                room, location, f"a score for {player} of", state.scores.get(player, 0), allowed
            )
        self._check_range(room, location, "answers:", state.answers, answers)
        cheers = sum(op.action == "cheer" and op.may_have_applied for op in operations)
        self._check_range(room, location, "cheers:", state.cheers, AllowedRange(0, cheers))
        self._check_player_count(room, location, state)

    def _allowed_answer_count(self, room: SimulatedRoom, op: RoomOperation) -> AllowedRange:
        """Return the minimum and maximum number of times that the room may have counted an answer."""
        sure = room.must_keep_acked_updates and op.outcome == "ok" and op.counted
        tries = self._processes.get(room.name, 0) if op.repeatable else 1
        if op.outcome == "ok" and not op.counted:
            # This attempt arrived after the question closed. An earlier attempt may have been
            # counted, either the client's own or a node's retry on another process.
            return AllowedRange(0, tries if op.repeatable or op.unrejected_tries > 1 else 0)
        if op.outcome == "failed":
            return AllowedRange(0, tries if op.unrejected_tries > 1 else 0)
        return AllowedRange(int(sure), max(tries, 1))

    def _check_player_count(self, room: SimulatedRoom, location: str, state: QuizState) -> None:
        if not room.must_keep_acked_updates:
            return
        acknowledged_players = {
            op.sender
            for op in self._log.changes.get(room.name, [])
            if op.outcome == "ok"
            and (op.action == "join" or (op.action == "answer" and op.counted))
        }
        if state.players < len(acknowledged_players):
            raise InvariantBrokenError(
                "scores",
                f"{room.name} reports {state.players} players on {location}, but {len(acknowledged_players)} "
                f"were acknowledged: {' '.join(sorted(acknowledged_players))}",
                "wrong-player-count",
            )

    def _check_range(
        self, room: SimulatedRoom, location: str, quantity: str, value: int, allowed: AllowedRange
    ) -> None:
        if not allowed.minimum <= value <= allowed.maximum:
            raise InvariantBrokenError(
                "scores",
                f"{room.name} reports {quantity} {value} on {location}, but the clients' history "
                f"allows only {allowed.minimum} to {allowed.maximum}",
                "score-out-of-range",
            )


def encode_scores_request() -> bytes:
    """Return the room message that requests a `QuizState`."""
    return json.dumps({"scores": {}}).encode()


class RoomsUnderTest:
    """The room workload and invariant checks of one simulation. This class does nothing if the
    simulation has no rooms.
    """

    def __init__(
        self, world: World, options: SimOptions, nodes: list[str], bounds: SimConfig
    ) -> None:
        self._world = world
        self._bounds = bounds
        self.any = bool(options.rooms.count)
        self.tokens = FencingTokenInvariant(world, failure_free=options.failure_free)
        self.clients = RoomClients(world, options.rooms, nodes, self.tokens)
        rooms = self.clients.rooms.values()
        self.tokens.closing = frozenset(room.name for room in rooms if room.closes)
        self.names = RoomPlacementInvariant(
            world, self.clients, self.tokens, bounds.rooms_placed_within_us
        )
        self.scores = ScoreInvariant(self.clients.log, self.tokens.processes)

    def start(self) -> None:
        if self.any:
            self.clients.start()

    def on_fact(self, fact: Fact) -> None:
        self.tokens.on_fact(fact)

    def describe_problem(self, nodes: list[Node]) -> str:
        """Return a description of the first room that is missing, duplicated or on the wrong node.
        Return "" if every room runs in the right place.
        """
        return self.names.describe_problem(nodes)

    def check_periodically(self, *, cluster_stable: bool) -> None:
        if self.any:
            self.tokens.check_periodically()
            self.names.check_periodically(cluster_stable=cluster_stable)

    def verify(self, nodes: list[Node]) -> None:
        """Run the final checks on the rooms: all nodes must list the same rooms, and the scores
        must be correct. Call this after all faults are healed and the rooms have recovered.
        """
        if not self.any:
            return
        self.names.check_room_lists(nodes, self._bounds.answered_within_us)
        for index, room in enumerate(self.names.open_room_names):
            node = nodes[index % len(nodes)].name
            reply = self._request_scores(node, room)
            self.scores.verify(self.clients.rooms[room], reply, node)

    def _request_scores(self, node: str, room: str) -> bytes:
        """Request a room's scores and return the reply. Raise `InvariantBrokenError` if there is
        none.
        """
        responses: list[Response | None] = []
        self._world.ask(node, RoomRequest(room, "call", encode_scores_request()), responses.append)
        self._world.run_until(lambda: bool(responses), self._bounds.answered_within_us)
        if not responses or not isinstance(responses[0], RoomResponse):
            raise InvariantBrokenError(
                "names",
                f"{node} got no reply from {room} after all faults were healed: {responses}",
                "room-unresponsive",
            )
        return responses[0].reply

    def checks_per_invariant(self) -> dict[str, int]:
        """Return the number of checks per invariant, or an empty dictionary if there are no rooms."""
        if not self.any:
            return {}
        return {
            "names": self.names.checked,
            "scores": self.scores.checked,
            "tokens": self.tokens.checked,
        }
