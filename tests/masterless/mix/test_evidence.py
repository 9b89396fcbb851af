"""Tests of the evidence for a failed check, and of the options that it repeats."""

from __future__ import annotations

import shlex
from argparse import Namespace
from pathlib import Path

import pytest

from cluster.lab.beam.errors import ErrorLog, LoggedError, outline_error
from cluster.lab.beam.logs import read_tail
from cluster.lab.beam.options import BeamOptions
from cluster.values.members import NodeId
from masterless import main
from masterless.mix.evidence import InjectedFault, errors_during, repeat_command
from masterless.mix.plan import default_fault_steps, parse_fault_steps

CRASH = "[error] GenServer :cart terminating\n** (KeyError) key :id not found\n    lib/cart.ex:7"


def test_error_log_waits_for_a_whole_record_and_omits_missed_ticks(tmp_path: Path) -> None:
    node, file, errors = NodeId("n1"), tmp_path / "errors", ErrorLog()
    errors.follow(node, file)
    assert errors.read() == []
    records = f'1 error [error] ** Node :"n2@web" not responding **\0002 error \x1b[31m{CRASH}'
    file.write_text(records)
    assert (errors.read(), errors.gaps()) == ([], [])
    file.write_text(f"{records}\0003 overflow \0")
    assert (errors.read(), len(errors.gaps())) == ([LoggedError(2, node, CRASH)], 1)


def test_only_the_errors_of_the_failing_fault_are_evidence() -> None:
    errors = [LoggedError(at, NodeId("n1"), CRASH) for at in (10, 20, 30)]
    assert errors_during([InjectedFault(5, "heal", at=15, checked_at=25)], errors) == errors[1:2]


def test_outline_of_an_error_has_its_exception_and_frames_but_no_values() -> None:
    error = (
        f"12:00:00.000 user=ada {CRASH}: Cart.add/2\n"
        '    (shop 0.1.0) lib/cart.ex:9: Cart.handle_call({:add, "ada"}, 1, [])\n'
        '    :erlang.binary_to_integer("ada")\nLast message: {:add, "ada"}\nState: ["ada"]'
    )
    assert outline_error(error).splitlines() == [
        "[error] GenServer :cart terminating",
        "** (KeyError)",
        "    lib/cart.ex:7: Cart.add/2",
        "    (shop 0.1.0) lib/cart.ex:9: Cart.handle_call",
    ]


def test_logs_are_read_without_terminal_escapes(tmp_path: Path) -> None:
    log = tmp_path / "log"
    log.write_bytes(b"a\x1b]2;title\ab\x1b[?25lc\x08\x1b\r\n")
    assert read_tail(log) == ["abc"]


def test_repeat_command_keeps_the_options_and_the_spacing_of_the_faults() -> None:
    args = Namespace(project=Path("my shop"), inject=None, env=["A={port} b"], max_outage=0.0)
    faults = [InjectedFault(40, "leave n3", 0), InjectedFault(42.5, "start-alone n3", 0)]
    command, *injections = repeat_command(args, faults).split(" --inject ")
    expected = ["my shop", "--check", "--env", "A={port} b", "--max-outage", "0"]
    assert shlex.split(command)[-len(expected) :] == expected
    steps = parse_fault_steps([*map(shlex.split, injections)], BeamOptions(Path()))
    assert [(step.at_s, step.alone) for step in steps] == [(5, False), (7.5, True)]


@pytest.mark.parametrize("late_join", [False, True])
def test_standard_series_has_a_late_join_only_on_request(late_join: bool) -> None:
    steps = default_fault_steps(BeamOptions(Path()), late_join=late_join)
    assert sum(step.alone for step in steps) == late_join


@pytest.mark.parametrize("variable", ["NAME", "=1", "A={prot}", "PORT=80", "MASTERLESS_NODE=1"])
def test_invalid_variable_is_rejected(variable: str, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit, match="2"):
        main(["mix", "--env", variable])
    assert "--env" in capsys.readouterr().err
