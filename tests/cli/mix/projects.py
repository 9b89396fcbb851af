"""Tiny Mix projects without dependencies."""

from __future__ import annotations

from pathlib import Path

MIX = """
defmodule Tiny.MixProject do
  use Mix.Project
  def project, do: [app: :tiny, version: "0.1.0"]
  def application, do: [mod: {Tiny, []}, extra_applications: [:logger]]
end
"""
UMBRELLA = """
defmodule Umbrella.MixProject do
  use Mix.Project
  def project, do: [apps_path: "apps"]
end
"""
APPLICATION = """
defmodule Tiny do
  use Application

  def start(_type, _arguments) do
    IO.puts("node #{System.get_env("MASTERLESS_NODE")} has port #{System.get_env("PORT")}")
    ON_START
    Supervisor.start_link([{Task, &keep_leader/0}], strategy: :one_for_one)
  end

  defp keep_leader do
    Agent.start(fn -> nil end, name: {:global, :leader})
    Process.sleep(200)
    keep_leader()
  end
end
"""


def write_project(folder: Path, on_start: str = "", *, umbrella: bool = False) -> Path:
    """Write an Elixir project that keeps a process registered as `:leader` in Erlang's `:global`
    registry. Return the project's folder.
    """
    application = folder / "apps" / "tiny" if umbrella else folder
    (application / "lib").mkdir(parents=True)
    (folder / "mix.exs").write_text(UMBRELLA)
    (application / "mix.exs").write_text(MIX)
    (application / "lib" / "tiny.ex").write_text(APPLICATION.replace("ON_START", on_start))
    return folder
