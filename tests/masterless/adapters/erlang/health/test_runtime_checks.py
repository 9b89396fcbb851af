"""Tests of the health checks for resource limits, `global` locks and node names, and of the shell
commands that those checks suggest.
"""

import asyncio
import shutil
import subprocess

import pytest

from masterless.adapters.erlang.commands import ShellSyntax
from masterless.adapters.erlang.dist.terms import Atom, ErlangRef, Pid
from masterless.adapters.erlang.health.checker import ErlangHealthChecker
from masterless.adapters.erlang.health.links import connect_advice, healing_conditions_and_actions
from masterless.adapters.erlang.readers.global_locks import LockTracker
from masterless.adapters.erlang.readers.limits import parse_usage
from masterless.adapters.erlang.replies import BeamNodeState, UnreachableNodes
from masterless.adapters.erlang.runtime_state import DistributionSettings, GlobalLock
from tests.masterless.adapters.erlang.beams import ERLANG, beams
from tests.masterless.adapters.erlang.connecting import opened
from tests.masterless.adapters.erlang.fake import REFUSED, Fake, plain
from tests.masterless.adapters.erlang.polling import NAME, OTHER, until, watched
from tests.masterless.adapters.erlang.scenarios import (
    ALL,
    ONLY_D,
    A,
    B,
    C,
    changed,
    diagnose,
    nodes,
)

needs_erlang = pytest.mark.skipif(not ERLANG, reason="Debian's erlang-base is not installed")
LONG, SHORT = DistributionSettings(long_names=True), DistributionSettings(long_names=False)
REGISTRY_LOCK = GlobalLock("global", "<0.9.0>", B, is_registry_lock=True, held_s=3.0)
JOB_LOCK = GlobalLock("job", "<0.9.0>", B, held_s=3.0)


def subcodes(answers, *arguments):
    return [(finding.subcode, finding.nodes) for finding in diagnose(answers, *arguments)[1]]


def with_subcode(poll, subcode):
    return [finding for finding in poll.findings if finding.subcode == subcode]


@pytest.mark.parametrize(
    ("counts", "file_limit", "expected"),
    [
        ((89, 100, 89, 100, 89, 100), 0, []),
        ((90, 100, 97, 100, 1, 100), 0, ["processes", "atoms"]),
        ((1, 100, 1, 100, 95, 100), 1_000, ["ports"]),
        ((1, 100, 1, 100, 1_000, 65_536), 1_024, ["files"]),
    ],
)
def test_resources_near_their_limit_are_reported_fullest_first(counts, file_limit, expected):
    answers = changed(nodes(*ALL), B, usage=parse_usage(counts, file_limit))
    assert subcodes(answers) == [(f"{resource}-near-limit", (B,)) for resource in expected]


def test_lock_that_is_taken_again_starts_a_new_hold():
    tracker = LockTracker(iter((0.0, 3.0, 6.0)).__next__)
    holder = Pid(Atom(B), 9, 0, 7)
    rows = ([(Atom("global"), [(holder, ErlangRef(Atom(A), 7, (n,)))])] for n in (1, 1, 2))
    holds = [tracker.update_held_locks(row, Atom("$end_of_table"))[0].held_s for row in rows]
    assert holds == [0.0, 3.0, 0.0]


@pytest.mark.parametrize(
    ("lock", "waiters", "expected"),
    [
        (REGISTRY_LOCK, 0, [("global-lock-held", (B,))]),
        (JOB_LOCK, 1, []),  # One waiting process on each node is normal for a leader election.
        (JOB_LOCK, 2, [("application-lock-held", (B,))]),
    ],
)
def test_lock_is_reported_once_if_it_blocks_others(lock, waiters, expected):
    assert subcodes(nodes(*ALL, global_locks=(lock,), lock_waiters=waiters)) == expected


def test_recent_lock_makes_the_poll_unsettled():
    answers = nodes(*ALL, global_locks=(REGISTRY_LOCK._replace(held_s=1.0),))
    assert ErlangHealthChecker().check(answers, UnreachableNodes(), frozenset(), 1) == ((), True)


def test_lock_is_not_reported_while_a_node_is_stuck():
    answers = nodes(A, B, C, global_locks=(REGISTRY_LOCK,))
    assert [code for code, _ in subcodes(answers, UnreachableNodes(hung=ONLY_D))] == ["node-stuck"]


def unconnected(settings):
    return {name: BeamNodeState(frozenset(), distribution=own) for name, own in settings.items()}


@pytest.mark.parametrize(
    ("settings", "subcode"),
    [
        ({"a@h.example": LONG, "b@h": SHORT}, "name-kinds-differ"),
        ({"a@h": LONG, "b@h": LONG}, "host-not-qualified"),
        ({"a@h": SHORT, "b@h": DistributionSettings(False, "inet6_tcp")}, "protocols-differ"),
    ],
)
def test_nodes_that_can_never_connect_get_a_cause_instead_of_a_call(settings, subcode):
    assert subcodes(unconnected(settings)) == [(subcode, ("b@h",))]
    assert healing_conditions_and_actions(unconnected(settings)) == ()


def test_suggested_connection_starts_at_the_node_that_can_open_it():
    answers = unconnected({"a@h": LONG, "b@h": SHORT})
    assert connect_advice(answers, ["a@h"], ["b@h"]) == "net_kernel:connect_node('a@h') on b@h"


@pytest.mark.slow
async def test_checks_without_data_are_reported_as_skipped():
    def answers(call):
        is_refused = call[2][:1] in (("atom_count",), ("global_locks",))
        return REFUSED if is_refused else plain(NAME)(call)

    async with Fake(NAME, answers).up() as fake, watched(fake) as adapter:
        poll = await until(adapter, lambda poll: bool(poll.rows) and not poll.unsettled)
    subjects = " ".join(check.subject for check in poll.skipped_checks if check.nodes == (NAME,))
    assert all(word in subjects for word in ("atoms", "`global` locks", "message queues"))


@pytest.mark.slow
@pytest.mark.real
@needs_erlang
async def test_nearly_full_atom_table_is_reported_without_filling_it(tmp_path):
    async with beams(tmp_path) as cluster:
        node = await cluster.node(NAME, "+t", "32768")
        # Evaluate one expression first, because loading its modules creates atoms.
        await node.evaluate("[warm_up || _ <- [1]]")
        fill = "lists:seq(erlang:system_info(atom_count), 32768 - 600)"
        assert (
            await node.evaluate(f"[binary_to_atom(integer_to_binary(N)) || N <- {fill}], ok")
            == "ok"
        )
        assert 550 < 32768 - int(await node.evaluate("erlang:system_info(atom_count)")) <= 600
        async with opened(cluster.address(NAME)) as adapter:
            poll = await until(adapter, lambda poll: bool(poll.skipped_checks))
        assert with_subcode(poll, "atoms-near-limit")
        assert await node.evaluate("alive") == "alive"


@pytest.mark.real
@pytest.mark.slow
@needs_erlang
async def test_stuck_locks_are_reported_and_the_suggested_call_shows_the_holder(tmp_path):
    hold = "spawn(fun() -> global:trans({{{}, self()}}, fun() -> timer:sleep(infinity) end) end)"
    async with beams(tmp_path) as cluster:
        node = await cluster.node(NAME)
        await node.evaluate(
            ", ".join(hold.format(name) for name in ("global", "job", "job", "job"))
        )
        async with opened(cluster.address(NAME)) as adapter:
            poll = await until(adapter, lambda poll: len(poll.findings) == 2)

        for finding in poll.findings:
            command = finding.next_step.partition("run ")[2].removesuffix(" there")
            assert "{timer,sleep,1," in await node.evaluate(command)


@pytest.mark.real
@pytest.mark.slow
@needs_erlang
async def test_suggested_call_connects_a_node_and_a_short_name_is_explained(tmp_path):
    lone, short = "n3@127.0.0.1", "n4@localhost"
    async with beams(tmp_path) as cluster:
        first, *_ = await asyncio.gather(
            *(cluster.node(name, long_name=name != short) for name in (NAME, OTHER, lone, short))
        )
        assert await first.evaluate(f"net_kernel:connect_node('{OTHER}')") == "true"
        async with opened(cluster.address(NAME, lone, short)) as adapter:
            poll = await until(adapter, lambda poll: bool(with_subcode(poll, "node-isolated")))
        assert [finding.nodes for finding in with_subcode(poll, "name-kinds-differ")] == [(short,)]
        (isolated,) = with_subcode(poll, "node-isolated")
        assert await first.evaluate(isolated.next_step.removesuffix(f" on {NAME}")) == "true"


def suggested_calls(shell):
    """Return the Erlang or Elixir calls that the health checks suggest, each with its expected
    result as `io:format("~0p")` prints it.
    """
    return {
        shell.format_start_applications(["sasl"]): "{ok,[sasl]}",
        shell.format_start_applications(["mnesia", "sasl"]): "[{ok,[mnesia]},{ok,[]}]",
        shell.format_call("mnesia", "start"): "ok",
        shell.format_call("mnesia", "dump_tables", shell.format_atom_list([])): "{atomic,ok}",
        shell.format_connect_call("a-1@::1"): "ignored",
        shell.format_call("erlang", "tuple_size", shell.format_stack_trace_call("<0.0.0>")): "2",
        shell.format_atom_list(
            ["end", "My-app", "it's", '#{"}']
        ): "['end','My-app','it\\'s','#{\"}']",
    }


@pytest.mark.slow
@pytest.mark.real
@pytest.mark.parametrize("shell", ShellSyntax)
def test_suggested_calls_run_in_their_shell(shell, tmp_path):
    program = "erl" if shell is ShellSyntax.ERLANG else "elixir"
    if not shutil.which(program):
        pytest.skip(f"{program} is not installed")
    calls = suggested_calls(shell)
    prints = [shell.format_call("io", "format", '"=> ~0p~n"', f"[{call}]") for call in calls]
    if shell is ShellSyntax.ERLANG:
        arguments = ("-noshell", "-eval", f"{', '.join(prints)}, halt().")
    else:
        arguments = ("-e", "; ".join(prints))
    result = subprocess.run(
        [program, *arguments], capture_output=True, text=True, cwd=tmp_path, check=True
    )
    lines = [line[3:] for line in result.stdout.splitlines() if line.startswith("=> ")]
    assert lines == list(calls.values())
