"""Tests that supervision trees are read level by level, and that the number of children read is
limited.
"""

from __future__ import annotations

from typing import Any, cast

import pytest

from masterless.adapters.erlang.dist.terms import Atom, Pid, Port, Term
from masterless.adapters.erlang.readers.applications import PROCESSES_MAX, SupervisionTreeReader
from masterless.adapters.erlang.rpc.calls import CallResult, RemoteCall, count_children_call
from masterless.adapters.erlang.rpc.programs import (
    CHILDREN_MAX,
    DESCRIBED_SUPERVISED,
    LINKED,
    MASTERS,
    SAMPLE,
    SAMPLED,
)

HERE = Atom("n1@h")
CONTROLLER, MASTER, STARTER, TOP, WIDE, ROUTER = range(1, 7)
VERSIONS = {"quiz": "1.4.0", "stdlib": "4.2"}
CHILDREN = 100_000


def pid(number: int) -> Pid:
    return Pid(HERE, number, 0, 7)


def call(module: str, function: str, arity: int) -> Term:
    return Atom(module), Atom(function), arity


class Node:
    """A fake Erlang node whose application has one worker and a supervisor with a large number of
    children.
    """

    def __init__(self) -> None:
        self.links: dict[int, list[Term]] = {
            MASTER: [pid(CONTROLLER), pid(STARTER)],
            STARTER: [pid(MASTER), pid(TOP)],
            TOP: [pid(ROUTER), Port(HERE, 8, 7), Pid(Atom("n2@h"), 9, 0, 7), pid(STARTER), pid(WIDE)],
            WIDE: [*map(pid, range(100, 100 + CHILDREN)), pid(TOP)],
        }  # fmt: skip
        self.begun = {
            CONTROLLER: call("application_controller", "start", 1),
            STARTER: call("application_master", "start_it", 4),
            TOP: call("supervisor", "Elixir.Quiz.Supervisor", 1),
            WIDE: call("supervisor", "Elixir.Supervisor.Default", 1),
            ROUTER: call("Elixir.Quiz.Router", "init", 1),
        }
        self.names = {TOP: "Elixir.Quiz.Supervisor", ROUTER: "Elixir.Quiz.Router"}
        self.heaps = {WIDE: 13_000_000}
        self.active: CallResult | None = [(Atom("active"), CHILDREN)]
        self.sent = 0

    def reader(self) -> SupervisionTreeReader:
        return SupervisionTreeReader(HERE, self.run, self.serve)

    async def serve(self, question: RemoteCall) -> CallResult | None:
        assert question == count_children_call(pid(WIDE))
        return self.active

    async def run(self, expression: Term, variables: list[Term]) -> object:
        ((_, given),) = cast("list[tuple[Atom, Any]]", variables)
        if expression is MASTERS:
            return self._value(
                [pid(MASTER) if name == "quiz" else Atom("undefined") for name in given]
            )
        if expression is LINKED:
            assert pid(WIDE) not in given or WIDE not in self.heaps, "it would stand still"
            links = [self.links.get(each.id, []) for each in given]
            return self._value([*map(len, links)], [each[:CHILDREN_MAX] for each in links])
        if expression is SAMPLED:
            some = [*map(pid, range(given, given + SAMPLE))]
            return self._value(some, [(Atom("parent"), pid(WIDE)) for _ in some])
        assert expression is DESCRIBED_SUPERVISED
        self.sent += len(given)
        begun: list[Term] = [
            self.begun.get(each.id, call("Elixir.Quiz.Player", "init", 1)) for each in given
        ]
        return self._value([self._info(each) for each in given], begun)

    def _value(self, *answer: list[Term]) -> object:
        return Atom("value"), answer, []

    def _info(self, each: Pid) -> Term:
        name: Term = Atom(self.names[each.id]) if each.id in self.names else []
        queue = 3_104 if each.id == ROUTER else 0
        heap = self.heaps.get(each.id, 233)
        return [
            (Atom("registered_name"), name),
            (Atom("message_queue_len"), queue),
            (Atom("total_heap_size"), heap),
        ]


async def test_a_tree_has_its_supervisors_and_workers_in_order() -> None:
    node = Node()
    quiz, library = await node.reader().read(VERSIONS, CHILDREN)
    assert (library.name, library.processes) == ("stdlib", ())
    assert (quiz.name, quiz.version) == ("quiz", "1.4.0")
    rows = [(row.depth, row.name, row.module, row.children, row.queue) for row in quiz.processes]
    assert rows[:4] == [
        (0, "Quiz.Supervisor", "Quiz.Supervisor", 2, 0),
        (1, "", "Supervisor.Default", CHILDREN, 0),
        (2, "", "Quiz.Player", -1, 0),
        (2, "", "Quiz.Player", -1, 0),
    ]
    assert rows[-1] == (1, "Quiz.Router", "Quiz.Router", -1, 3_104)


@pytest.mark.slow
async def test_only_the_first_children_of_a_wide_supervisor_are_queried() -> None:
    node = Node()
    quiz, _ = await node.reader().read(VERSIONS, CHILDREN)
    assert len(quiz.processes) == 3 + CHILDREN_MAX
    assert node.sent == 5 + CHILDREN_MAX


async def test_unresponsive_wide_supervisor_has_no_child_count() -> None:
    node = Node()
    node.active = None
    quiz, _ = await node.reader().read(VERSIONS, CHILDREN)
    (wide,) = [row for row in quiz.processes if row.module == "Supervisor.Default"]
    assert (wide.supervises, wide.children) == (True, -1)


async def test_large_tree_is_truncated_to_its_upper_levels() -> None:
    node = Node()
    node.heaps = {}
    # Make each child a supervisor with 99 children of its own.
    for number in range(100, 100 + CHILDREN_MAX):
        node.begun[number] = call("supervisor", "Elixir.Quiz.Group", 1)
        node.links[number] = [pid(WIDE), *map(pid, range(number * 1_000, number * 1_000 + 99))]
    quiz, _ = await node.reader().read(VERSIONS, CHILDREN)
    assert len(quiz.processes) == PROCESSES_MAX
    groups = [row for row in quiz.processes if row.module == "Quiz.Group"]
    assert {row.children for row in groups} == {99}, "all are counted"
    assert len(groups) == CHILDREN_MAX


async def test_name_that_moves_to_a_new_process_counts_as_a_restart() -> None:
    node = Node()
    reader = node.reader()
    await reader.read(VERSIONS, CHILDREN)
    node.links[TOP][0] = pid(99)
    node.names[99] = node.names.pop(ROUTER)
    for _ in range(2):
        quiz, _ = await reader.read(VERSIONS, CHILDREN)
        restarts = {row.name: row.restarts for row in quiz.processes if row.name}
        assert restarts == {"Quiz.Supervisor": 0, "Quiz.Router": 1}


async def test_failed_call_returns_no_applications() -> None:
    async def refuse(_expression: Term, _variables: list[Term]) -> object:
        return (Atom("badrpc"), Atom("nodedown"))

    assert await SupervisionTreeReader(HERE, refuse, Node().serve).read(VERSIONS, CHILDREN) == ()
