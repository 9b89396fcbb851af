"""Tests of `mix --workload` on real BEAM nodes. They are skipped without Elixir."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from pathlib import Path

import msgspec
import pytest

from cluster.facts.envelope import Fact
from cluster.facts.observer import WritesAudited
from cluster.lab import fault_operations
from cluster.lab.beam.cluster import is_elixir_installed
from cluster.lab.beam.driver import Driver
from cluster.lab.beam.options import BeamOptions
from cluster.lab.beam.workload import monitor, trial
from cluster.lab.beam.workload.file import WorkloadError, WorkloadFile
from cluster.lab.beam.workload.runner import Workload
from masterless import main
from masterless.api.recording import Recording
from masterless.mix.serving import SampleSize
from masterless.mix.session import MixSession, run_alongside
from tests.masterless.mix.projects import SHOP, write_project

pytestmark = [
    pytest.mark.slow,
    pytest.mark.real,
    pytest.mark.skipif(not is_elixir_installed(), reason="NO ELIXIR HERE: mix is not tested"),
]

# Each write is a file. A node that starts moves its files to lost/, where the test counts them.
LOSE_OWN_FILES = """
for file <- Path.wildcard("kept/*-#{node()}"), do: File.rename!(file, "lost/#{Path.basename(file)}")
"""
FILES = """
defmodule Workload do
  def write(id) when rem(id, 5) == 0, do: exit(:timeout)
  def write(id) when rem(id, 5) == 1, do: {:error, IO.puts("@ 1 ok")}
  def write(id), do: {File.touch!("kept/#{id}-#{node()}"), id}
  def read(id), do: Enum.any?(1..2, &File.exists?("kept/#{id}-n#{&1}@127.0.0.1"))
end
"""
# These processes end on n1 when n2 stops. Horde's stand-in then also copies its only child.
END_WITH_N2 = """
if System.get_env("MASTERLESS_NODE") == "1" do
  child = {:id, {Job, :start_link, []}, :permanent, 5000, :worker, []}
  GenServer.start(Horde.DynamicSupervisorImpl, nil, name: Jobs)
  Agent.start(fn -> %{children: %{1 => child}} end, name: Jobs.ProcessesSupervisor)

  for {name, reason} <- [finished: :normal, closed: {:shutdown, :idle}, crashed: :bug] do
    pid = spawn(fn ->
      :net_kernel.monitor_nodes(true)
      receive do: ({:nodedown, _} -> :ok)
      if name == :finished, do: Horde.DynamicSupervisor.start_child(Jobs, %{id: 1, start: elem(child, 1)})
      Agent.update(Jobs.ProcessesSupervisor, &put_in(&1.children[name], child))
      exit(reason)
    end)
    # Concurrent registrations back off for seconds, and the check ignores a name that is too new.
    :global.register_name(name, pid)
  end
end
"""
HORDE = """
defmodule Horde.DynamicSupervisorImpl, do: def(init(state), do: {:ok, state})
defmodule Horde.DynamicSupervisor, do: def(start_child(_supervisor, _child), do: :ok)
"""
WRITE = "def write(id), do: :persistent_term.put(id, true)"
READ = "def read(id), do: :persistent_term.get(id, false)"
WRONG_WORKLOADS = [
    # Lines 2 and 3 of the file, the line that the error names, and a part of the error.
    (WRITE, "def read(id), do: id +* 1", 3, "syntax error"),
    (WRITE, "def read(id), do: find(id)", 3, "find/1"),
    (WRITE, 'raise "no database"', 3, "no database"),
    ("def write(_id, _value), do: :ok", READ, 2, "write/1"),
    (WRITE, "def read, do: true", 3, "read/1"),
    ("def write(_id), do: :stored", READ, 2, ":stored"),
    ("def write(id), do: Shop.put(id)", READ, 2, "Shop.put/1"),
    (WRITE, "def read(_id), do: true", 3, "true"),
    (WRITE, "def read(_id), do: false", 3, "false"),
    (WRITE, "def read(id), do: :persistent_term.get(id, nil)", 3, "nil"),
    (WRITE, f"{READ} && :found", 3, ":found"),
    ("def write(id), do: GenServer.call(NoSuchServer, id)", READ, 2, "no process"),
    (WRITE, "def masterless_invariant(_id), do: :ok", 3, "masterless_invariant/0"),
    (WRITE, "defp masterless_invariant, do: :ok", 3, "masterless_invariant/0"),
]


@pytest.fixture(autouse=True)
def _environment(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("ERL_FLAGS", "+S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none")
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    monkeypatch.setattr("masterless.mix.data.BASELINE_SIZE", SampleSize(seconds=0, writes=20))


def forgetful_project(folder: Path) -> Path:
    write_project(folder, LOSE_OWN_FILES)
    (folder / "kept").mkdir()
    (folder / "lost").mkdir()
    (folder / "w.exs").write_text(FILES)
    return folder


@asynccontextmanager
async def one_node(project: Path, file: WorkloadFile | None = None) -> AsyncGenerator[MixSession]:
    session = MixSession(BeamOptions(project, nodes=1), file)
    try:
        await session.start()
        yield session
    finally:
        await session.stop()


@pytest.fixture
def _no_writes_during_leave(monkeypatch: pytest.MonkeyPatch) -> None:
    """Finish all writes before a node leaves, because one in flight can leave a file but no reply."""
    workloads = []
    start, leave = Workload.start, fault_operations._leave

    async def start_and_remember(workload):
        workloads.append(workload)
        await start(workload)

    async def leave_without_writes(lab, *arguments, **options):
        await workloads[0].suspend_writes()
        result = await leave(lab, *arguments, **options)
        workloads[0].resume_writes()
        return result

    monkeypatch.setattr(Workload, "start", start_and_remember)
    monkeypatch.setattr(fault_operations, "_leave", leave_without_writes)


@pytest.mark.usefixtures("_no_writes_during_leave")
def test_reported_loss_matches_the_files_that_were_lost(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    project, record = forgetful_project(tmp_path / "app"), tmp_path / "run.rec"
    options = "--nodes 2 --check --json --timeout 2 --inject 0 leave n2 --inject 0 start n2"
    files = ["--workload", str(project / "w.exs"), "--record", str(record), "--payloads"]
    assert main(["mix", str(project), *options.split(), *files]) == 1
    workload = json.loads(capsys.readouterr().out)["workload"]
    lost = {int(path.name.partition("-")[0]) for path in (project / "lost").iterdir()}
    fault = workload["faults"][-1]
    assert (fault["lost"], fault["missing"], fault["unreadable"]) == (len(lost), 0, 0)
    assert lost.issuperset(fault["example_ids"])
    assert {span["node"] for span in fault["spans"]} == {"n2@127.0.0.1"}
    assert workload["checked"] == workload["acknowledged"]
    assert min(workload["refused"], workload["unknown"]) > 0
    with Recording(record) as recording:
        audits = [
            fact.payload for fact in recording.facts() if isinstance(fact.payload, WritesAudited)
        ]
    assert audits[-1].latest is not None
    assert audits[-1].latest.lost == len(lost)
    # The first audit only tries the workload. The second one also covers the baseline's writes.
    for audit, printed in zip(audits[1:], workload["faults"], strict=True):
        recorded = json.loads(msgspec.json.encode(audit.latest))
        assert len(recorded.pop("spans")) == len(printed.pop("spans"))  # Their clocks differ.
        assert {each["node"] for each in printed.pop("ended_processes")} <= {"n2@127.0.0.1"}
        del printed["serving"], printed["violations"], printed["outages_until_return"]
        assert recorded == printed


def test_lost_writes_name_the_cart_that_global_killed(capsys: pytest.CaptureFixture[str]) -> None:
    options = "--nodes 2 --check --json --timeout 4 --inject 1 split n2 --inject 9 heal"
    assert main(["mix", str(SHOP), *options.split(), "--workload", str(SHOP / "workload.exs")]) == 1
    fault = json.loads(capsys.readouterr().out)["workload"]["faults"][-1]
    (cart,) = fault["ended_processes"]
    assert (cart["name"], cart["signal"], cart["signal_from"]) == (":cart", ":kill", ":global")
    # The audit is the judge: during the split, only the killed cart's node wrote to that cart.
    assert cart["node"] == max(fault["spans"], key=lambda span: span["last_second"])["node"]


def test_normal_exits_and_copied_children_are_recognised(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    project = write_project(tmp_path / "app", END_WITH_N2)
    (project / "lib" / "horde.ex").write_text(HORDE)
    options = "--nodes 2 --check --json --timeout 3 --inject 0 leave n2"
    assert main(["mix", str(project), *options.split()]) == 1
    result = json.loads(capsys.readouterr().out)
    assert [process["name"] for process in result["missing_processes"]] == [":crashed"]
    (children,) = result["multiplied_children"]
    assert [children[key] for key in ("before", "after", "started", "multiplied")] == [1, 4, 1, 2]
    assert "children-multiplied" in [failure["code"] for failure in result["failures"]]


def test_wrong_workloads_are_rejected_with_their_line(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, seconds in (("FIRST_WRITE_S", 1), ("WRITING_S", 0), ("RETRY_S", 0)):
        monkeypatch.setattr(trial, name, seconds)

    async def error_of(driver: Driver, source: str) -> str:
        workload = Workload(driver, WorkloadFile(Path("w.exs"), source), lambda _payload: None)
        try:
            await workload.start()
            await trial.try_workload(workload, 0.2)
        except WorkloadError as error:
            return str(error)
        finally:
            await workload.stop()
        return ""

    async def scenario() -> None:
        async with one_node(write_project(tmp_path / "app")) as session:
            assert "Workload" in await error_of(session.driver, "")
            for write, read, line, hint in WRONG_WORKLOADS:
                error = await error_of(
                    session.driver, f"defmodule Workload do\n{write}\n{read}\nend"
                )
                assert f"w.exs:{line}: " in error
                assert hint in error
            for functions in (WRITE, f"{WRITE}\n{READ}"):
                assert not await error_of(
                    session.driver, f"defmodule Workload do\n{functions}\nend"
                )

    asyncio.run(scenario())


def test_dashboard_audits_after_a_fault(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(monitor, "QUIET_S", 0.2)
    monkeypatch.setattr(monitor, "AUDIT_TIMEOUT_S", 1)
    monkeypatch.setattr(monitor, "SAMPLE_SIZE", 0)
    project = forgetful_project(tmp_path / "app")

    async def scenario() -> WritesAudited:
        async with one_node(project, WorkloadFile.read(project / "w.exs")) as session:
            workload, (node,) = session.workload, session.lab.nodes.names()
            assert workload is not None
            await session.start_workload()
            facts: asyncio.Queue[Fact] = asyncio.Queue()

            async def restart() -> None:
                await facts.get()
                await workload.suspend_writes()  # A write in flight can leave a file but no reply.
                await session.lab.apply("leave", node)
                await session.lab.apply("start", node)
                workload.resume_writes()
                while not workload.last_audit.lost:
                    await facts.get()

            async with asyncio.timeout(120):
                await run_alongside(restart(), session.run(facts.put_nowait))
            return workload.last_audit

    assert asyncio.run(scenario()).lost == len(list((project / "lost").iterdir()))
