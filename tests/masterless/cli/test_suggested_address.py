"""A suggested command reaches the node in the same way as the command that printed it."""

from __future__ import annotations

import re
import shlex
from types import SimpleNamespace

import pytest

from cluster.client.errors import RequestError
from cluster.client.protocol import HttpReply
from cluster.runtime.http_api.http_client import TLS
from masterless import parser
from masterless.cli.commands import fault, flow, kv, operate
from masterless.cli.errors import CommandError
from masterless.cli.http_requests import to_command_error
from tests.system.truth.drill.cluster import DrillCluster, Vantage
from tests.system.truth.runs.late_observer import Schedule
from tui.dashboard.link_faults import LinkFaultInjector


@pytest.fixture(params=["https://localhost:7500", "https://[::1]:7500", "localhost:7500"])
def address(request, monkeypatch) -> str:
    monkeypatch.setenv(TLS, "")  # Parsing an https:// address sets the variable.
    return request.param


@pytest.fixture(scope="module")
def view_and_time():
    cluster = DrillCluster(Schedule((), 3, "masterless"))
    cluster.do("kill", "n3")
    cluster.simulation.run(3)
    return cluster.view_from(Vantage("all")), cluster.now


def parse(*arguments: str):
    args = parser(list(arguments), "masterless").parse_args(arguments)
    args.prog = "masterless"
    return args


def assert_commands_use(address: str, text: str, count: int = 1) -> None:
    commands = re.findall(r"(?:masterless|demo\.sh) ([^`\n]+)", text)
    assert len(commands) == count, text
    for command in commands:
        assert shlex.quote(address) in command.split(), text


@pytest.mark.slow
def test_forget_without_a_terminal(address, view_and_time, monkeypatch) -> None:
    monkeypatch.setattr(operate, "cluster_view", lambda _: view_and_time)
    args = parse("forget", "n3", "--at", address)
    with pytest.raises(CommandError) as raised:
        args.run(args)
    assert_commands_use(address, str(raised.value))


def test_request_without_a_quorum(address) -> None:
    args = parse("kv", "get", "k", "--at", address)
    error = RequestError("", "unavailable", "no quorum", "1 of 2 replicas responded")
    assert_commands_use(address, str(to_command_error(args.at, error, has_token=False)))


def test_siblings_in_redirected_output(address, monkeypatch, capsys) -> None:
    result = SimpleNamespace(response=HttpReply(300, {}, b'{"siblings": []}'), context="ga1u")
    monkeypatch.setattr(kv, "_send_kv_request", lambda _: result)
    args = parse("kv", "get", "k", "--at", address)
    args.run(args)
    assert_commands_use(address, capsys.readouterr().err)


def test_drain(address, monkeypatch, capsys) -> None:
    monkeypatch.setattr(operate, "_drain_warnings", lambda _, undo: [f"To cancel, run: {undo}"])
    monkeypatch.setattr(operate, "_current_drain", lambda _: None)
    monkeypatch.setattr(operate, "send_command", lambda *_: None)
    args = parse("drain", address)
    args.run(args)
    assert_commands_use(address, "".join(capsys.readouterr()), count=2)


def test_started_pipeline(address, monkeypatch, capsys) -> None:
    monkeypatch.setattr(flow, "send_command", lambda *_: None)
    monkeypatch.setattr(flow, "_read_nodes", lambda _: flow._NodeReports({}, {}, {}))
    monkeypatch.setattr(flow, "_wait_for_stages", lambda *_: [])
    args = parse("flow", address, "start", "p", "--on", "n1", "n2")
    args.run(args)
    assert_commands_use(address, capsys.readouterr().out)


def test_cut_link(address, view_and_time, monkeypatch, capsys) -> None:
    async def report_hint(injector: LinkFaultInjector, _view) -> str:
        return injector._undo_hint

    monkeypatch.setattr(fault, "cluster_view", lambda _: view_and_time)
    fault._run_fault_action(parse("fault", "heal", "--at", address), report_hint)
    assert_commands_use(address, capsys.readouterr().out)
