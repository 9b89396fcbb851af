"""Tests of the `:logger` handler that collects the errors of real BEAM nodes."""

from __future__ import annotations

import asyncio
import re
from collections import Counter
from pathlib import Path

import pytest

from cluster.lab.beam.cluster import BeamLab, StartError, is_elixir_installed
from cluster.lab.beam.driver import Driver
from cluster.lab.beam.errors import ErrorLog, error_excerpt
from cluster.lab.beam.options import BeamOptions
from cluster.lab.beam.workload.file import WorkloadFile
from cluster.lab.lab_facts import LabFactEmitter
from masterless.mix.deploy_comparison import exception_name, logged_symptom, write_symptom
from tests.masterless.mix.projects import NO_BUSY_WAITING, write_project

WITHOUT_CONSOLE = """
import Config
if Version.match?(System.version(), ">= 1.15.0"),
  do: config(:logger, :default_handler, false),
  else: config(:logger, backends: [])
"""
CRASHES = """
require Logger
Logger.warning("slow query")
Logger.warning(Exception.format(:error, %KeyError{message: "rescued"}))
Logger.error(%{event: :report})
Logger.error(String.duplicate("line\\n", 100))
{:ok, task} = Task.start(fn -> raise ArithmeticError end)
monitor = Process.monitor(task)
receive do: ({:DOWN, ^monitor, _, _, _} -> :ok)

for _ <- 1..300 do
  {:ok, agent} = Agent.start(fn -> nil end)
  try do
    Agent.get(agent, fn _ -> raise ArgumentError end)
  catch
    :exit, _ -> :ok
  end
end

spawn(fn -> raise "last" end)
"""
HIDDEN_CRASHES = """
defmodule Worker do
  def init({:raise, parent}) do
    send(parent, {:worker, self()})
    raise ArgumentError
  end

  def init(:machine), do: {:ok, :idle, nil}
  def callback_mode, do: :handle_event_function
  def handle_event(_, _, _, _), do: raise(ArithmeticError)
end

# On OTP 25, the start returns before the worker has logged its crash.
{:error, _} = GenServer.start(Worker, {:raise, self()})
monitor = receive do: ({:worker, worker} -> Process.monitor(worker))
receive do: ({:DOWN, ^monitor, _, _, _} -> :ok)

{:ok, machine} = :gen_statem.start(Worker, :machine, [])
monitor = Process.monitor(machine)
send(machine, :crash)
receive do: ({:DOWN, ^monitor, _, _, _} -> :ok)

{_, monitor} = spawn_monitor(fn ->
  child = Supervisor.child_spec({Agent, fn -> nil end}, [])
  {:ok, supervisor} = Supervisor.start_link([child], strategy: :one_for_one, max_restarts: 0)
  [{_, agent, _, _}] = Supervisor.which_children(supervisor)
  Agent.cast(agent, fn _ -> raise KeyError end)
  Process.sleep(:infinity)
end)
receive do: ({:DOWN, ^monitor, _, _, _} -> :ok)

spawn(fn -> raise "last" end)
"""
INIT_RESULTS = """
defmodule Cart do
  def init({parent, result}) do
    send(parent, {:cart, self()})
    result.()
  end

  def callback_mode, do: :handle_event_function
end

for behaviour <- [:gen_server, :gen_statem],
    result <- [
      fn -> {:stop, :not_found} end,
      fn -> {:stop, {:closed, "secret"}} end,
      fn -> {:stop, "secret"} end,
      fn -> exit(:not_found) end,
      fn -> raise KeyError end,
      fn -> :forgot_the_tuple end
    ] do
  {:error, _} = behaviour.start(Cart, {self(), result}, [])
  monitor = receive do: ({:cart, cart} -> Process.monitor(cart))
  receive do: ({:DOWN, ^monitor, _, _, _} -> :ok)
end

spawn(fn -> raise "last" end)
"""
SHOP = """defmodule Shop do
  def put(options), do: {:ok, Keyword.fetch!(options, :id)}
  def crash(state), do: {:ok, state.id}
end
"""
WORKLOAD = """defmodule Workload do
  def write(1), do: Shop.put([])
  def write(2), do: Agent.get(elem(Agent.start(fn -> %{} end), 1), &Shop.crash/1)
  def write(3), do: raise("in the workload")
end
"""
LONG_MESSAGES = """
defmodule Jobs do
  def known_bug(text), do: raise(KeyError, message: text)
  def new_bug(text), do: raise(KeyError, message: text)
end

for job <- [:known_bug, :new_bug] do
  {:ok, task} = Task.start(Jobs, job, [String.duplicate("      field: 1,\\n", 40)])
  monitor = Process.monitor(task)
  receive do: ({:DOWN, ^monitor, _, _, _} -> :ok)
end

spawn(fn -> raise "last" end)
"""
pytestmark = [
    pytest.mark.slow,
    pytest.mark.real,
    pytest.mark.skipif(not is_elixir_installed(), reason="NO ELIXIR HERE: mix is not tested"),
]


def lab_for(folder: Path, on_start: str, config: str) -> BeamLab:
    project = write_project(folder, on_start)
    (project / "config").mkdir()
    (project / "config/config.exs").write_text(config)
    options = BeamOptions(project, 1, environment=NO_BUSY_WAITING, collects_errors=True)
    return BeamLab(options, LabFactEmitter(lambda _fact: None))


async def wait_for_error(errors: ErrorLog, text: str) -> None:
    async with asyncio.timeout(60):
        while not any(text in error.text for error in errors.read()):  # noqa: ASYNC110
            await asyncio.sleep(0.05)


async def test_each_error_of_a_start_is_collected_once_without_a_console(tmp_path: Path) -> None:
    lab = lab_for(tmp_path, CRASHES, WITHOUT_CONSOLE)
    try:
        await lab.start()
        await wait_for_error(lab.errors, "** (RuntimeError) last")
        texts = [error.text for error in lab.errors.read()]
        callers = {error.caller for error in lab.errors.read() if not exception_name(error.text)}
        assert len(callers) == 1, "two lines of one function have the same caller"
        assert "" not in callers
        assert lab.errors.gaps() == []
    finally:
        await lab.stop()
    expected = {"KeyError": 1, "": 2, "ArithmeticError": 1, "ArgumentError": 300, "RuntimeError": 1}
    assert Counter(map(exception_name, texts)) == expected
    assert all(logged_symptom(text).is_crash == bool(exception_name(text)) for text in texts)
    assert [text.count("line\n") + 1 for text in texts if "line\nline" in text] == [14]


async def errors_and_console(lab: BeamLab) -> tuple[list[str], str]:
    """Return the errors before the last one, and the application's own log."""
    try:
        await lab.start()
        await wait_for_error(lab.errors, "** (RuntimeError) last")
        assert lab.errors.gaps() == []
        console = lab.log_path(next(iter(lab.nodes.names())))
        async with asyncio.timeout(60):
            while "(RuntimeError) last" not in console.read_text():  # noqa: ASYNC110
                await asyncio.sleep(0.05)
        return [error.text for error in lab.errors.read()][:-1], console.read_text()
    finally:
        await lab.stop()


@pytest.mark.parametrize("shows_sasl", [False, True])
async def test_crashes_that_logger_hides_are_collected_once(tmp_path: Path, shows_sasl) -> None:
    config = f"import Config\nconfig :logger, handle_sasl_reports: {str(shows_sasl).lower()}"
    texts, console = await errors_and_console(lab_for(tmp_path, HIDDEN_CRASHES, config))
    assert list(map(exception_name, texts)) == ["ArgumentError", "ArithmeticError", "KeyError", ""]
    assert "reached_max_restart_intensity" in texts[-1]
    assert ("(ArgumentError)" in console) == shows_sasl


async def test_deliberate_stop_in_init_is_not_an_error(tmp_path: Path) -> None:
    lab = lab_for(tmp_path, INIT_RESULTS, "import Config")
    texts, _ = await errors_and_console(lab)
    expected = ["not_found", "KeyError", "forgot_the_tuple"] * 2
    assert all(word in text for word, text in zip(expected, texts, strict=True))
    assert all(logged_symptom(text).is_crash for text in texts)
    assert [stop.text for stop in lab.errors.init_stops()] == 2 * [
        f"Tiny.Cart.init/1 returned {{:stop, {reason}}}"
        for reason in (":not_found", "{:closed, ...}", "...")
    ]


async def test_long_message_keeps_its_stack_trace(tmp_path: Path) -> None:
    texts, _ = await errors_and_console(lab_for(tmp_path, LONG_MESSAGES, "import Config"))
    kinds = [logged_symptom(text).kind for text in texts]
    assert kinds == ["KeyError Tiny.Jobs.known_bug", "KeyError Tiny.Jobs.new_bug"]
    assert "Jobs.new_bug/1" in error_excerpt(texts[1], 3)[-1]


async def test_write_that_raises_names_the_line_of_the_application(tmp_path: Path) -> None:
    lab = lab_for(tmp_path, "", "import Config")
    (tmp_path / "lib/shop.ex").write_text(SHOP)
    file = WorkloadFile(Path("workload.exs"), WORKLOAD, hides_values=True)
    try:
        await lab.start()
        driver, (node,) = Driver(lab), lab.nodes.names()
        await driver.start()
        driver.add_setup_step("load", file.source, "workload.exs")
        assert (await driver.set_up(node)).status == "ok"
        replies = [await driver.call(node, "write", id_) for id_ in "123"]
        await driver.stop()
    finally:
        await lab.stop()
    texts = [file.describe_failure("write", reply) for reply in replies]
    assert [re.findall(r"lib/\S+\d", text) for text in texts] == [
        ["lib/shop.ex:2"],
        ["lib/shop.ex:3"],
        [],
    ]
    assert "lib/" not in write_symptom(replies[0].text).kind


async def test_level_and_filter_that_can_hide_errors_are_gaps(tmp_path: Path) -> None:
    lab = lab_for(
        tmp_path,
        ":logger.add_primary_filter(:quiet, {fn _, _ -> :stop end, nil})",
        "import Config\nconfig :logger, level: :critical",
    )
    try:
        await lab.start()
        level, primary_filter = lab.errors.gaps()
    finally:
        await lab.stop()
    assert "level" in level
    assert "filter" in primary_filter


async def test_failure_before_the_application_starts_comes_from_the_console(tmp_path: Path) -> None:
    lab = lab_for(tmp_path, "", WITHOUT_CONSOLE)
    (tmp_path / "config/runtime.exs").write_text('System.fetch_env!("NO_SUCH_URL")')
    with pytest.raises(StartError) as raised:
        await lab.start()
    assert "NO_SUCH_URL" in raised.value.output
    assert "NO_SUCH_URL" in lab.errors.failed_starts[0].text.partition("\n")[0]
