"""Sends each kind of request, for every partition, through every running node."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager
from functools import partial
from typing import Any, Final, Literal, NamedTuple
from unittest.mock import patch

from cluster.config import MS, SECOND
from cluster.node.rooms.json_room import JsonBehaviour, JsonRoom, RoomContext, State
from cluster.node.rooms.quiz import BEHAVIOURS
from cluster.protocol.effects import Response
from cluster.protocol.messages import (
    GetRequest,
    PutRequest,
    ReadResponse,
    Refusal,
    RoomRequest,
    RoomResponse,
    WriteResponse,
)
from cluster.sim.simulator import World
from cluster.values.members import NodeId
from tests.system.truth.data import key_per_partition

Kind = Literal["stored reads", "missing reads", "writes", "room calls"]
READS: Final[tuple[Kind, ...]] = ("stored reads", "missing reads")
KEY_REQUESTS: Final[tuple[Kind, ...]] = (*READS, "writes")
ROOMS: Final = tuple(f"tally-{number}" for number in range(6))
RESPONSE_US: Final = 7 * SECOND
"""Time within which a node responds to every request. A room call has the longest timeout."""
SPACING_US: Final = 8 * MS
"""Time between two requests through one node. A burst would overflow a master's queue."""
OK: Final = "ok"


class Tally(JsonRoom):
    """A room without `merge`, whose every call changes its state."""

    name = "tally"

    def handle_call(self, state: State, message: Any, room: RoomContext) -> int:
        state["calls"] = state.get("calls", 0) + 1
        return state["calls"]


def room_type_registered() -> AbstractContextManager[object]:
    return patch.dict(BEHAVIOURS, {Tally.name: JsonBehaviour(Tally())})


def open_rooms(world: World) -> None:
    for room in ROOMS:
        world.ask("n1", RoomRequest(room, "open", b"{}", Tally.name), lambda _response: None)


class Batch(NamedTuple):
    """The requests of one kind through one node."""

    node: NodeId
    kind: Kind
    results: Counter[str]
    """The number of requests that ended with `OK`, and with each error."""

    @property
    def failed(self) -> int:
        return self.results.total() - self.results[OK]

    def __str__(self) -> str:
        errors = ", ".join(sorted(self.results.keys() - {OK}))
        text = f"{self.failed} of {self.results.total()} {self.kind} through {self.node} fail"
        return f"{text} ({errors})" if errors else text


def send_requests(world: World, nodes: Sequence[NodeId], *, has_rooms: bool) -> list[Batch]:
    """Send the requests with the default quorums, and wait for their results."""
    results: dict[tuple[NodeId, Kind], Counter[str]] = {}
    pending: dict[tuple[NodeId, int], Kind] = {}

    def on_response(node: NodeId, number: int, response: Response | None) -> None:
        kind = pending.pop((node, number))
        results[node, kind][_result(kind, response)] += 1

    for node in nodes:
        for number, (kind, request) in enumerate(_requests(world, node, has_rooms=has_rooms)):
            results.setdefault((node, kind), Counter())
            pending[node, number] = kind
            send = partial(world.ask, node, request, partial(on_response, node, number))
            world.after(number * SPACING_US, send)
    world.run_until(lambda: not pending, RESPONSE_US)
    for (node, _), kind in pending.items():
        results[node, kind]["no response"] += 1
    return [Batch(node, kind, counts) for (node, kind), counts in results.items()]


def _requests(
    world: World, node: NodeId, *, has_rooms: bool
) -> Iterator[tuple[Kind, GetRequest | PutRequest | RoomRequest]]:
    partitions = world.config.ring.partitions
    for key in key_per_partition("marker", partitions).values():
        yield "stored reads", GetRequest(key)
    for key in key_per_partition("missing", partitions).values():
        yield "missing reads", GetRequest(key)
    for key in key_per_partition(f"new {node}", partitions).values():
        yield "writes", PutRequest(key, b"x", "text/plain", {})
    for room in ROOMS if has_rooms else ():
        yield "room calls", RoomRequest(room, "call", b"{}")


def _result(kind: Kind, response: Response | None) -> str:
    if isinstance(response, Refusal):
        return response.error
    if isinstance(response, WriteResponse):
        return response.outcome
    if isinstance(response, RoomResponse):
        return OK
    if isinstance(response, ReadResponse):
        return OK if response.versions.siblings or kind == "missing reads" else "absent"
    return "no response"
