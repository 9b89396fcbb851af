"""Tests of the programs that find a node's busiest processes, and of how their results are read."""

from __future__ import annotations

from collections.abc import Iterator
from random import Random
from typing import Any, cast

import pytest

from masterless.adapters.erlang.dist.terms import Atom, ErlangRef, Pid, Term
from masterless.adapters.erlang.readers.processes import (
    PROCESS_BACKLOG,
    SERVER_BACKLOG,
    STUCK_AFTER_US,
    ProcessReader,
    estimate_handled_messages,
)
from masterless.adapters.erlang.rpc.abstract_format import READS
from masterless.adapters.erlang.rpc.calls import (
    CallNotAllowedError,
    RemoteCall,
    encode_call,
    eval_program_call,
    is_call_allowed,
)
from masterless.adapters.erlang.rpc.programs import (
    BUSIEST,
    DESCRIBED,
    MONITORS,
    PROGRAMS,
    SLICE,
    TOP,
    WATCHED,
)

ME = Pid(Atom("n1@h"), 99, 0, 7)
ROUTER = Atom("Elixir.Quiz.Router")


def process(number: int) -> Pid:
    return Pid(Atom("n1@h"), number, 0, 7)


def calls(form: object) -> Iterator[tuple[str, str, int]]:
    """Yield the module, name and arity of every function that a program refers to."""
    match form:
        case (
            "call",
            _,
            ("remote", _, ("atom", _, module), ("atom", _, function)),
            list(arguments),
        ):
            yield str(module), str(function), len(arguments)
            yield from calls(arguments)
        case ("function", ("atom", _, module), ("atom", _, function), ("integer", _, int(arity))):
            yield str(module), str(function), arity
        case tuple() | list():
            for part in cast("tuple[object, ...] | list[object]", form):
                yield from calls(part)
        case _:
            pass


def test_programs_call_only_read_only_functions() -> None:
    found = {call for each in PROGRAMS for call in calls(each)}
    assert found == READS
    modules = {"erlang", "ets", "lists", "mnesia", "timer", "proc_lib", "application_controller"}
    modules |= {
        "inet",
        "init",
        "maps",
        "sys",
        "rabbit_vhost",
        "rabbit_vhost_sup_sup",
        "ra_counters",
        "osiris_counters",
    }
    assert {module for module, _, _ in READS} == modules


def test_no_other_program_is_ever_sent() -> None:
    assert is_call_allowed(eval_program_call(BUSIEST, [(Atom("From"), 1)]))
    changed = (*cast("Any", BUSIEST)[:2], BUSIEST)
    for question in (
        eval_program_call(changed, []),
        RemoteCall("erl_eval", "exprs", ([BUSIEST], [])),
    ):
        with pytest.raises(CallNotAllowedError):
            encode_call(question, ME, ErlangRef(ME.node, 7, (1, 0, 0)))


class Node:
    """A fake node on which process number N reports N as its queue length, memory and reductions."""

    def __init__(self, count: int) -> None:
        self.count = count
        self.asked: list[int] = []

    async def run(self, expression: Term, variables: list[Term]) -> object:
        ((_, given),) = cast("list[tuple[Atom, Any]]", variables)
        if expression is DESCRIBED:
            return (
                Atom("value"),
                ([self._info(each) for each in given], [UNTOLD for _ in given]),
                [],
            )
        if expression is WATCHED:
            return Atom("value"), (0, STUCK_AFTER_US, []), []
        self.asked.append(given)
        last = min(self.count, given + SLICE - 1)
        top = [process(number) for number in range(last, max(given, last - TOP + 1) - 1, -1)]
        queues = [((Atom("message_queue_len"), each.id), each) for each in top]
        memory = [((Atom("memory"), each.id), each) for each in top]
        work: list[Term] = [(1_000_000, ME), *((each.id, each) for each in top)]
        return Atom("value"), (5_000, 505_000, ME, queues, memory, work), []

    def _info(self, each: Pid) -> Term:
        name: Term = ROUTER if each.id == self.count else []
        return [
            (Atom("registered_name"), name),
            (Atom("initial_call"), (Atom("erlang"), Atom("apply"), 2)),
            (Atom("current_function"), (ROUTER, Atom("slow"), 1)),
            (Atom("message_queue_len"), each.id),
            (Atom("memory"), each.id),
        ]


UNTOLD: Term = (Atom("proc_lib"), Atom("init_p"), 5)


async def test_process_row_has_name_functions_and_reduction_rate() -> None:
    rows = await ProcessReader(Node(200).run).read_busiest(200)
    first = max(rows, key=lambda row: row.queue)
    assert (first.process, first.name, first.queue, first.queue_not_shrinking) == (
        "<0.200.0>", "Quiz.Router", 200, True,
    )  # fmt: skip
    assert (first.initial_call, first.now) == ("erlang:apply/2", "Quiz.Router.slow/1")
    assert first.reductions == 400, "200 in half a second"
    assert all(row.process != "<0.99.0>" for row in rows), "who asks is not among them"


SERVER: Term = (Atom("quiz"), Atom("init"), 1)
SAMPLE_US = 10_000
"""Microseconds between two samples of a mailbox."""


def mailbox(*lengths: int, begun: Term = SERVER, now: Term = SERVER) -> ProcessReader:
    """Return a `ProcessReader` for one fake process. Successive samples of its mailbox length
    return the values in `lengths`, and then repeat the last value.
    """
    sample_count = 0

    async def run(expression: Term, _: list[Term]) -> object:
        nonlocal sample_count
        if expression is BUSIEST:
            waits: list[Term] = [((Atom("message_queue_len"), lengths[0]), process(1))]
            return Atom("value"), (0, 200_000, ME, waits, [], [(900_000, process(1))]), []
        if expression is WATCHED:
            samples: list[Term] = [
                [each] for each in (lengths if not sample_count else lengths[-1:] * 99)
            ]
            began, sample_count = sample_count, sample_count + len(samples)
            return Atom("value"), (began * SAMPLE_US, sample_count * SAMPLE_US, samples), []
        if expression is MONITORS:
            return Atom("value"), ([[(Atom("process"), (ROUTER, Atom("n2@h")))]],), []
        info: Term = [(Atom("message_queue_len"), lengths[0]), (Atom("current_function"), now)]
        return Atom("value"), ([info], [begun]), []

    return ProcessReader(run)


@pytest.mark.parametrize(
    ("begun", "lengths", "takes_none"),
    [
        (SERVER, [200] * 100, True),
        (SERVER, [*[200] * 50, *[260] * 50], True),
        (SERVER, [SERVER_BACKLOG - 1] * 100, False),
        (SERVER, [*[200] * 50, *[199] * 50], False),
        (UNTOLD, [PROCESS_BACKLOG] * 100, False),
        (UNTOLD, [*[PROCESS_BACKLOG] * 50, *[PROCESS_BACKLOG + 5] * 50], True),
        (SERVER, [200, -1], False),
    ],
    ids=[
        "whose callers all wait, however hard it works", "more come", "few messages", "it is only slow",
        "messages that it does not care about", "more come, and it takes none", "it has ended",
    ],
)  # fmt: skip
async def test_process_that_consumes_no_messages_is_hung(
    begun: Term, lengths: list[int], *, takes_none: bool
) -> None:
    (row,) = await mailbox(*lengths, begun=begun).read_busiest(1)
    assert row.consumed_nothing == takes_none


async def test_slow_server_reports_its_consumption_rate() -> None:
    (row,) = await mailbox(*range(30_000, 29_970, -1)).read_busiest(1)
    assert row.consumed_per_s == pytest.approx(100, rel=0.1), "one in 10 ms"
    assert not row.queue_grew


def test_consumption_is_estimated_despite_concurrent_arrivals() -> None:
    rng = Random(20)
    length, lengths, taken = 500, [500], 0
    for _ in range(STUCK_AFTER_US // 1_000):
        takes = rng.random() < 0.05
        taken += takes
        length += (rng.random() < 0.6) - takes
        lengths.append(length)
    assert estimate_handled_messages(lengths) == pytest.approx(taken, rel=0.35)
    assert estimate_handled_messages(range(500, 900)) < 0, "none can be seen"


async def test_waiting_server_reports_the_server_that_it_called() -> None:
    reader = mailbox(*[200] * 100, now=(Atom("gen"), Atom("do_call"), 4))
    (row,) = await reader.read_busiest(1)
    assert reader.waits == {row.process: {"n2@h Quiz.Router"}}


async def test_very_many_processes_are_scanned_one_slice_per_poll() -> None:
    count = 2 * SLICE + 5
    node = Node(count)
    reader = ProcessReader(node.run)
    for _ in range(3):
        rows = await reader.read_busiest(count)
    assert node.asked == [1, 1 + SLICE, 1 + 2 * SLICE]
    assert max(row.queue for row in rows) == count
    assert min(row.queue for row in rows) > SLICE, "the longest of all parts stay"
    await reader.read_busiest(count)
    assert node.asked[-1] == 1
