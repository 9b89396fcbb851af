"""Test data and helpers that several tests of the command line share."""

from __future__ import annotations

import argparse
from collections.abc import Callable
from typing import Any
from unittest.mock import patch

import msgspec

import masterless
from cluster.facts.envelope import Fact
from cluster.observe.fold.fold import fold
from cluster.observe.view.model import LAB, OBSERVER, ClusterView
from cluster.protocol.effects import ClusterRooms
from cluster.protocol.inputs import SnapshotQuery
from cluster.runtime.http_api.routes_rooms import room_list_to_json
from cluster.values.members import NodeId
from cluster.values.pipelines import FlowSpec
from cluster.values.rooms import Token
from cluster.values.snapshot import RoomRow, RoomState
from masterless.cli.cluster_queries import FailureHistory
from masterless.cli.commands.flow import build_pipeline_request
from masterless.cli.errors import CommandError, CommandErrorKind
from masterless.cli.text.incidents import IncidentsDocument, build_incidents_document
from masterless.cli.text.rooms import RoomsReport, build_rooms_report
from tests.support.world import World
from tests.tui.story import story

N1, N2, N10 = NodeId("n1"), NodeId("n2"), NodeId("n10")


Place = tuple[NodeId, RoomRow]


def place(
    name: str, node: NodeId = N1, state: RoomState = "serving", queue: int = 0, to: str = ""
) -> Place:
    return node, RoomRow(name, "quiz", Token(3, node, 1), state, 100, queue, 7, NodeId(to))


def rooms_report(*places: Place, silent: tuple[NodeId, ...] = ()) -> RoomsReport:
    return build_rooms_report(room_list_to_json(ClusterRooms(places, silent)))


def missing(
    *places: Place, dead: tuple[NodeId, ...], removed: tuple[NodeId, ...] = ()
) -> RoomsReport:
    return build_rooms_report(room_list_to_json(ClusterRooms(places, (), dead, removed)))


def called(*words: str) -> argparse.Namespace:
    line = ["flow", "127.0.0.1:7400", *words]
    return masterless.parser(line, "masterless").parse_args(line)


def stage_reply(spec: FlowSpec, node: str, index: int, **row: int) -> dict[str, Any]:
    """Return the HTTP response of a node that runs one stage of a pipeline."""
    figures = dict.fromkeys(
        ["queue", "longest", "limit", "entered", "left", "refused", "lost", "waiting", "waited_us", "asked", "granted", "p50_us", "p99_us"], 0
    )  # fmt: skip
    flow = {**msgspec.to_builtins(spec), "by": "n1", "version": 1, "stopped": False}
    stage = {"flow": spec.name, "stage": spec.stages[index].name, **figures, **row}
    return {"node": node, "flows": [flow], "stages": [stage]}


def quiz(*words: str) -> FlowSpec:
    args = called("start", "quiz", "--on", "n1", "n2", "n3", *words)
    return msgspec.convert(build_pipeline_request(args), FlowSpec)


FIVE = [NodeId(f"n{i}") for i in range(1, 6)]


def incidents_at(at: int, make_facts: Callable[[], tuple[Fact, ...]] = story) -> IncidentsDocument:
    """Return what the `incidents` command reports about a scripted node failure at the time `at`.
    The report uses the nodes' events, and ignores the fault injector's events.
    """
    facts = [f for f in make_facts() if f.at <= at and f.node not in (LAB, OBSERVER)]
    return build_incidents_document(FailureHistory(facts, FIVE, [], {}), at)


def view_of(world: World) -> ClusterView:
    facts: list[Fact] = []
    for node in world.live():
        answer = world.call(node.name, SnapshotQuery())
        assert isinstance(answer, Fact)
        facts.append(answer)
    return fold(ClusterView(), facts)


def run_failing(words: list[str]) -> tuple[int, CommandErrorKind | None]:
    """Run a command, and return its exit status and the kind of the last CommandError that it created."""
    errors: list[CommandError] = []
    initialize = CommandError.__init__

    def record(error: CommandError, *args: Any, **options: Any) -> None:
        initialize(error, *args, **options)
        errors.append(error)

    with patch.object(CommandError, "__init__", record):
        status = masterless.main(words)
    return status, errors[-1].kind if errors else None
