"""Tests of `mix` on real BEAM nodes. They are skipped without Elixir."""

from __future__ import annotations

import asyncio
import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from cluster.lab.beam.cluster import is_elixir_installed
from cluster.lab.beam.logs import read_tail
from cluster.lab.beam.options import BeamOptions
from cluster.runtime import clock
from cluster.values.fault_actions import FaultAction
from cluster.values.members import NodeId
from masterless.api.recording import Recording
from masterless.mix.session import MixSession
from masterless.mix.timeline import Timeline, TimelineEvent
from tests.masterless.mix.projects import write_project

COMMAND = [sys.executable, str(Path(__file__).parents[3] / "masterless/__main__.py"), "mix"]
WITHIN_S = 240
pytestmark = [
    pytest.mark.slow,
    pytest.mark.real,
    pytest.mark.skipif(not is_elixir_installed(), reason="NO ELIXIR HERE: mix is not tested"),
]


@pytest.fixture(autouse=True)
def _no_busy_waiting(monkeypatch: pytest.MonkeyPatch) -> None:
    """Disable the busy waiting of Erlang's schedulers, which slows startup on a loaded machine."""
    monkeypatch.setenv("ERL_FLAGS", "+S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none")


def run(project: Path, options: str, **variables: str) -> subprocess.CompletedProcess[str]:
    """Run `mix`, and check that it leaves no temporary file and doesn't change the project."""

    def files() -> dict[Path, object]:
        return {p: (p.stat().st_mtime_ns, p.stat().st_size) for p in [project, *project.rglob("*")]}

    before, temporary = files(), project.parent / "temporary"
    temporary.mkdir()
    ran = subprocess.run(
        [*COMMAND, str(project), *options.split()],
        env={**os.environ, "TMPDIR": str(temporary), **variables},
        capture_output=True,
        text=True,
        timeout=WITHIN_S * 2,
    )
    assert files() == before
    wait_until(lambda: not list(temporary.glob("masterless*")))
    return ran


def wait_until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + WITHIN_S
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.05)


def test_compile_error_is_shown_as_mix_printed_it(tmp_path: Path) -> None:
    ran = run(write_project(tmp_path / "app", "no_such_function()"), "--check --json")
    assert ran.returncode == 1
    assert json.loads(ran.stdout)["passed"] is False
    assert "undefined function no_such_function/0" in ran.stderr
    assert "lib/tiny.ex:7" in ran.stderr


def test_start_error_is_shown_as_mix_printed_it(tmp_path: Path) -> None:
    ran = run(write_project(tmp_path / "app", 'System.fetch_env!("NO_SUCH_URL")'), "--nodes 1")
    assert ran.returncode == 1
    assert "** (Mix) Could not start application tiny" in ran.stderr
    assert "NO_SUCH_URL" in ran.stderr


@pytest.mark.smoke
def test_umbrella_recovers_from_a_kill_and_is_recorded(tmp_path: Path) -> None:
    project = write_project(tmp_path / "app", ":prod = Mix.env()", umbrella=True)
    faults = f"--inject 0 kill n2 --inject 1 start b --timeout {WITHIN_S}"
    options = f"--names a@web,b --check --json --record {tmp_path / 'run.rec'} {faults}"
    ran = run(project, options, MIX_ENV="prod")
    assert ran.returncode == 4, ran.stdout + ran.stderr
    result = json.loads(ran.stdout)
    assert (result["verdict"], result["passed"]) == ("unverified", False)
    assert (result["alarms"], result["missing_processes"]) == ([], [])
    assert [event["kind"] for event in result["timeline"]].count("fault") == 2
    with Recording(tmp_path / "run.rec") as recording:
        assert recording.status().nodes == ("a@web", "b@web")


@pytest.mark.smoke
def test_process_that_never_comes_back_fails_the_check(tmp_path: Path) -> None:
    only_on_n2 = """
    if System.get_env("MASTERLESS_NODE") == "2",
      do: Agent.start(fn -> nil end, name: {:global, :invoices})
    """
    options = "--nodes 2 --check --json --inject 2 kill n2 --timeout 1"
    ran = run(write_project(tmp_path / "app", only_on_n2), options)
    assert ran.returncode == 1
    missing = {"registry": ":global", "name": ":invoices", "last_node": "n2@127.0.0.1"}
    assert missing in json.loads(ran.stdout)["missing_processes"]


def test_pass_reports_a_logged_error_and_a_single_point_of_failure(tmp_path: Path) -> None:
    workload = tmp_path / "workload.exs"
    workload.write_text("""
    defmodule Workload do
      require Logger

      def write(_id) do
        if :"n2@127.0.0.1" in [node() | Node.list()], do: :ok, else: raise_alarm()
      end

      defp raise_alarm do
        Logger.error("the secret store is down")
        :error
      end
    end
    """)
    faults = f"--inject 0 kill n2 --inject 3 start n2 --timeout {WITHIN_S}"
    options = f"--nodes 2 --check --json --workload {workload} {faults}"
    ran = run(write_project(tmp_path / "app"), options)
    assert ran.returncode == 4, ran.stdout + ran.stderr  # The workload has no read/1.
    result = json.loads(ran.stdout)
    assert ["n1@127.0.0.1"] in [error["nodes"] for error in result["logged_errors"]]
    assert "secret" not in ran.stdout
    (outage,) = result["workload"]["faults"][-1]["outages_until_return"]
    assert outage["nodes"] == ["n2@127.0.0.1"]


def test_split_that_is_never_healed_fails_the_check(tmp_path: Path) -> None:
    project = write_project(tmp_path / "app")
    options = "--nodes 2 --check --json --inject 0 split n2 --timeout 1"
    ran = run(project, options, ERL_AFLAGS="-kernel net_ticktime 60")
    assert ran.returncode == 1
    assert [event["kind"] for event in json.loads(ran.stdout)["timeline"]][:2] == [
        "settled",
        "fault",
    ]


@pytest.mark.parametrize("stop", [signal.SIGINT, signal.SIGKILL])
def test_compile_that_runs_a_program_can_be_stopped(stop: int, tmp_path: Path) -> None:
    project, recording = write_project(tmp_path / "app"), tmp_path / "run.rec"
    script = f"touch {tmp_path}/started; exec sleep 60"
    (project / "lib" / "slow.ex").write_text(f'System.cmd("sh", ["-c", "{script}"])')
    with subprocess.Popen([*COMMAND, str(project), "--record", str(recording)]) as command:
        try:
            wait_until((tmp_path / "started").exists)
            command.send_signal(stop)
            command.wait(30)
        finally:
            command.kill()
    assert not recording.exists()


@pytest.mark.skipif(not Path("/proc/self/environ").exists(), reason="looks into /proc")
def test_nothing_survives_kill_9(tmp_path: Path) -> None:
    """Killing the command must also stop all its descendants, even a process that ignores EOF on
    stdin, runs in its own session and has cleared its environment.
    """
    script = f"touch {tmp_path}/started; exec sleep 600"
    arguments = f'["-i", "TMPDIR={tmp_path}/temporary", "/bin/sh", "-c", "{script}"]'
    start_child = f'Port.open({{:spawn_executable, "/usr/bin/env"}}, args: {arguments})'
    project, temporary = write_project(tmp_path / "app", start_child), tmp_path / "temporary"
    temporary.mkdir()

    def processes() -> list[str]:
        found = subprocess.run(
            f"grep -lsaF TMPDIR={temporary} /proc/[0-9]*/environ", shell=True, capture_output=True
        )
        return found.stdout.decode().split()

    environment = {**os.environ, "TMPDIR": str(temporary)}
    with subprocess.Popen([*COMMAND, str(project), "--nodes", "1"], env=environment) as command:
        try:
            wait_until((tmp_path / "started").exists)
            assert len(processes()) >= 4, "the command, its cleanup process, the node and its child"
        finally:
            command.kill()
    wait_until(lambda: not processes() and not list(temporary.glob("masterless*")))


async def test_split_duplicates_a_name_and_undo_reverts_a_split_and_a_new_node(
    tmp_path: Path,
) -> None:
    session = MixSession(BeamOptions(write_project(tmp_path / "app"), nodes=2))
    lab, n2, events = session.lab, NodeId("n2@127.0.0.1"), list[TimelineEvent]()
    timeline = Timeline(events.append, clock.now())
    timeline.is_reporting = True

    async def until(condition: Callable[[], bool]) -> None:
        async with asyncio.timeout(WITHIN_S):
            while not condition():
                await asyncio.wait([following], timeout=0.05)
                assert not following.done(), following.result()

    await session.start()
    following = asyncio.create_task(
        session.stream_facts(lambda facts: timeline.observe(facts, session.last_poll, clock.now()))
    )
    try:
        assert f"node 2 has port {lab.ports[n2]}" in read_tail(lab.log_path(n2))
        await until(lambda: timeline.view.observed.process_total == 1)
        events.clear()
        await lab.apply_fault(FaultAction("split", (n2,)))
        await until(lambda: any(event.kind == "duplicate" for event in events))
        await lab.apply_fault(FaultAction("undo"))
        await lab.apply_fault(FaultAction("add"))
        assert len(set(lab.ports.values())) == 3
        await until(lambda: len(session.last_poll.rows) == 3)
        await lab.apply_fault(FaultAction("undo"))
        timeline.quiet_since = clock.now()
        await until(lambda: timeline.has_settled)
        assert timeline.view.observed.process_total == 1
    finally:
        following.cancel()
        await asyncio.wait([following])
        await lab.stop()
