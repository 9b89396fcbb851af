"""Tests of `mix --from --check` on real BEAM nodes."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from cluster.lab.beam.cluster import is_elixir_installed
from tests.masterless.mix.projects import commit_all, file_states

COMMAND = [sys.executable, str(Path(__file__).parents[3] / "masterless/__main__.py"), "mix"]
NO_BUSY_WAITING = {"ERL_FLAGS": "+S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none"}
ACCEPTS_BOTH = """
defmodule Orders.Protocol do
  def accept({:order, _id}), do: :ok
  def accept({:order, _id, _currency}), do: :ok
  ANNOUNCE
end
"""
SENDS_OLD_FORMAT = "def announce(listener, id), do: GenServer.call(listener, {:order, id})"
SENDS_NEW_FORMAT = "def announce(listener, id), do: GenServer.cast(listener, {:order, id, :eur})"
REPEATED = [pytest.param(number, marks=pytest.mark.sweep) for number in range(2, 6)]
pytestmark = [
    pytest.mark.slow,
    pytest.mark.real,
    pytest.mark.skipif(not is_elixir_installed(), reason="NO ELIXIR HERE: mix is not tested"),
]


def check_deploy(folder: Path, announce: str, *, status: int) -> dict[str, Any]:
    """Deploy an uncommitted version of the protocol, and return the result."""
    project = shutil.copytree(Path(__file__).with_name("orders"), folder / "orders")
    commit_all(project)
    (project / "lib/protocol.ex").write_text(ACCEPTS_BOTH.replace("ANNOUNCE", announce))
    (folder / "database").mkdir()
    before = file_states(project)
    options = "--from HEAD --nodes 2 --check --strict --json --workload workload.exs"
    options += " --shared-path ../database"
    ran = subprocess.run(
        [*COMMAND, *options.split(), "--env", f"DATABASE={folder / 'database'}"],
        cwd=project,
        env={**os.environ, **NO_BUSY_WAITING, "TMPDIR": str(folder)},
        capture_output=True,
        text=True,
        timeout=900,
    )
    assert ran.returncode == status, ran.stdout + ran.stderr
    assert file_states(project) == before
    return json.loads(ran.stdout)


@pytest.mark.mix
@pytest.mark.parametrize("repetition", [1, *REPEATED])
def test_compatible_deploy_passes_despite_the_usual_errors(tmp_path: Path, repetition: int) -> None:
    del repetition
    result = check_deploy(tmp_path, SENDS_OLD_FORMAT, status=0)
    assert result["deploy"]["upgraded"] == ["n1@127.0.0.1", "n2@127.0.0.1"]
    assert result["workload"]["refused"] > 0
    assert (result["rollback"]["outcome"], result["deploy"]["vanished"]) == ("passed", [])


def test_message_that_the_old_version_cannot_handle_fails_the_deploy(tmp_path: Path) -> None:
    result = check_deploy(tmp_path, SENDS_NEW_FORMAT, status=1)
    assert [failure["code"] for failure in result["failures"]] == ["deploy-error"]
    assert (result["failures"][0]["direction"], result["rollback"]) == ("upgrade", None)
    (problem,) = result["deploy"]["problems"]
    assert "FunctionClauseError" in result["error"]
    assert (problem["node"], problem["control_count"]) == ("n2@127.0.0.1", 0)
    assert problem["versions"] == {"n1@127.0.0.1": "working tree", "n2@127.0.0.1": "HEAD"}
