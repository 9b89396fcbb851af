"""Tiny Mix projects without dependencies."""

from __future__ import annotations

import subprocess
from pathlib import Path

SHOP = Path(__file__).parents[3] / "docs/examples/shop"
"""The sample project of the manual. It keeps its path, because users' commands name it."""
NO_BUSY_WAITING = {"ERL_FLAGS": "+S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none"}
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


def git(folder: Path, *arguments: str) -> str:
    settings = ["user.name=Test", "user.email=test@example.com", "protocol.file.allow=always"]
    options = [word for setting in settings for word in ("-c", setting)]
    return subprocess.check_output(["git", *options, *arguments], cwd=folder, text=True).strip()


def commit_all(folder: Path) -> None:
    """Commit all files in a folder, which becomes a repository if it isn't one."""
    git(folder, "init", "--quiet")
    git(folder, "add", "--all")
    git(folder, "commit", "--quiet", "--allow-empty", "--no-gpg-sign", "--message=Version")


def file_states(folder: Path) -> dict[Path, tuple[int, int]]:
    """Return the modification time and the size of everything below a folder."""
    return {path: (path.lstat().st_mtime_ns, path.lstat().st_size) for path in folder.rglob("*")}
