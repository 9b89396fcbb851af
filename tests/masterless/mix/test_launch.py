"""Tests of how `mix` starts projects on real BEAM nodes, and of what it reports if they fail."""

from __future__ import annotations

import asyncio
import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

import pytest

from cluster.lab.beam.cluster import BeamLab, is_elixir_installed
from cluster.lab.beam.logs import read_tail
from cluster.lab.beam.options import BeamOptions
from cluster.lab.lab_facts import LabFactEmitter
from masterless.api.recording import Recording
from masterless.mix.session import MixSession, run_alongside
from tests.masterless.adapters.erlang.connecting import HAS_TLS, issue
from tests.masterless.mix.projects import write_project

COMMAND = [sys.executable, str(Path(__file__).parents[3] / "masterless/__main__.py"), "mix"]
NO_BUSY_WAITING = {"ERL_FLAGS": "+S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none"}
ENDPOINTS = """
defmodule Phoenix.Endpoint, do: @callback(url() :: String.t())

for name <- [Generated, Second, Serving] do
  defmodule name do
    @behaviour Phoenix.Endpoint
    def url, do: ""
  end
end
"""
ENDPOINT_CONFIG = """
import Config
config :tiny, Generated, http: [port: 4000], watchers: [esbuild: []]
config :tiny, Second, http: [port: 4001]
config :tiny, Serving, http: [port: 5000], server: true
"""
PRINT_SETTINGS = """
true = Application.get_env(:phoenix, :serve_endpoints)
[] = Application.get_env(:tiny, Generated)[:watchers]
ports = for name <- [Generated, Second, Serving], do: Application.get_env(:tiny, name)[:http][:port]
IO.puts(Enum.join([System.get_env("SETTING") | ports], " "))
"""
pytestmark = [
    pytest.mark.slow,
    pytest.mark.real,
    pytest.mark.skipif(not is_elixir_installed(), reason="NO ELIXIR HERE: mix is not tested"),
]


def failed_check(tmp_path: Path, on_start: str, options: str = "") -> dict[str, Any]:
    project = write_project(tmp_path / "app", on_start)
    ran = subprocess.run(
        [*COMMAND, str(project), "--nodes", "2", "--check", "--json", *options.split()],
        env={**os.environ, **NO_BUSY_WAITING, "TMPDIR": str(tmp_path)},
        capture_output=True,
        text=True,
        timeout=480,
    )
    assert ran.returncode == 1, ran.stderr
    return json.loads(ran.stdout)


async def test_each_node_gets_its_own_variables_and_endpoint_port(tmp_path: Path) -> None:
    project = write_project(tmp_path, PRINT_SETTINGS, umbrella=True)
    (project / "apps/tiny/lib/endpoints.ex").write_text(ENDPOINTS)
    (project / "config").mkdir()
    (project / "config/runtime.exs").write_text(ENDPOINT_CONFIG)
    options = BeamOptions(project, 2, environment=NO_BUSY_WAITING | {"SETTING": "{node}:{port}"})
    lab = BeamLab(options, LabFactEmitter(lambda _fact: None))
    try:
        await lab.start()
        for node in lab.nodes.all():
            port = lab.ports[node.name]
            assert f"{node.number}:{port} {port} 0 5000" in read_tail(lab.log_path(node.name))
    finally:
        await lab.stop()


async def test_project_starts_in_the_environment_of_a_laptop(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """`TMPDIR` is behind a link as on macOS, and `elixir` is a shim that sets variables as mise's does."""
    (tmp_path / "private/var").mkdir(parents=True)
    (tmp_path / "var").symlink_to("private/var")
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path / "var"))
    shim = tmp_path / "shims/elixir"
    shim.parent.mkdir()
    shim.write_text(f'#!/bin/sh\nPORT=4000 ERL_AFLAGS= exec "{shutil.which("elixir")}" "$@"\n')
    shim.chmod(0o700)
    monkeypatch.setenv("PATH", str(shim.parent), prepend=os.pathsep)
    on_start = """
    IO.puts(File.read!(Application.app_dir(:tiny, "priv/prices.txt")))
    IO.puts(Application.get_env(:mnesia, :dir))
    """
    project = write_project(tmp_path / "app", on_start)
    (project / "priv").mkdir()
    (project / "priv/prices.txt").write_text("book 12")
    (project / "config").mkdir()
    (project / "config/config.exs").write_text(
        "Enum.each(~w(PORT MASTERLESS_NODE MASTERLESS_NODES), &System.fetch_env!/1)"
    )
    lab = BeamLab(
        BeamOptions(project, 1, environment=NO_BUSY_WAITING), LabFactEmitter(lambda _fact: None)
    )
    try:
        await lab.start()
        (node,) = lab.nodes.all()
        log = read_tail(lab.log_path(node.name))
        assert "book 12" in log
        assert f"node 1 has port {lab.ports[node.name]}" in log
        assert f"{node.data}/mnesia" in log
        assert await lab.find_toolchain() is not None
    finally:
        await lab.stop()


def test_node_that_starts_alone_fails_with_its_evidence(tmp_path: Path) -> None:
    needs_peers = """
    if File.mkdir(System.get_env("MASTERLESS_READY") <> ".before") != :ok do
      # Peers try to connect every second.
      Process.sleep(1_500)
      if Node.list() == [], do: raise("no peers")
    end
    """
    faults = "--payloads --inject 0 kill n2 --inject 0 start-alone n2"
    evidence = failed_check(tmp_path, needs_peers, faults)["evidence"]
    assert "** (RuntimeError) no peers" in evidence["exceptions"][0]["text"]
    assert evidence["exceptions"][0]["nodes"] == ["n2@127.0.0.1"]
    assert "no peers" in Path(evidence["logs"], "n2.log").read_text()
    assert evidence["repeat"].endswith(f"--nodes 2 {faults}")
    with Recording(evidence["recording"]) as recording:
        assert len(recording.status().nodes) == 2


def test_errors_have_no_values_in_json_and_recordings(tmp_path: Path) -> None:
    workload = tmp_path / "w.exs"
    workload.write_text("""
    defmodule Workload do
      def write(id) when rem(id, 2) == 0, do: GenServer.call(:nobody, {:add, "hunter2"})
      def write(_id), do: {:ok, spawn(fn -> raise "hunter2" end)}
    end
    """)
    result = failed_check(tmp_path, "", f"--workload {workload} --strict --inject 0 slow n1 1ms")
    assert "hunter2" not in str(result)
    assert "** (exit) {:noproc, _}" in str(result["workload"])
    assert "** (RuntimeError)" in str(result["evidence"]["exceptions"])
    with Recording(result["evidence"]["recording"]) as recording:
        facts = str(list(recording.facts()))
    assert "write_error" in facts
    assert "Workload.write/1" not in facts


@pytest.mark.skipif(not HAS_TLS, reason="Debian's erlang-ssl is not installed")
async def test_nodes_with_tls_are_polled_and_their_links_are_counted(tmp_path: Path) -> None:
    ca, _ = issue(tmp_path, "ca")
    cert, key = issue(tmp_path, "node", issuer="ca")
    files = f'{{certfile, "{cert}"}}, {{keyfile, "{key}"}}, {{cacertfile, "{ca}"}}'
    (tmp_path / "tls.conf").write_text(
        f"[{{server, [{files}, {{verify, verify_peer}}, {{fail_if_no_peer_cert, true}}]}}, "
        f"{{client, [{files}, {{verify, verify_none}}]}}]."
    )
    flags = f"-proto_dist inet_tls -ssl_dist_optfile {tmp_path}/tls.conf"
    options = BeamOptions(write_project(tmp_path), 2, erl_flags=flags, environment=NO_BUSY_WAITING)
    session = MixSession(options)
    is_encrypted, is_polled = asyncio.Event(), asyncio.Event()

    def observe(facts: object) -> None:
        if "'encrypted'" in repr(facts):
            is_encrypted.set()
        if ":leader" in repr(facts):
            is_polled.set()

    async def wait_for_both() -> None:
        async with asyncio.timeout(40):
            await is_polled.wait()
            await is_encrypted.wait()

    try:
        await session.start()
        await run_alongside(wait_for_both(), session.stream_facts(observe))
    finally:
        await session.stop()


def test_port_conflict_suggests_the_env_option(tmp_path: Path) -> None:
    listens_twice = """
    port = String.to_integer(System.get_env("PORT"))
    for _ <- 1..2, do: {:ok, _} = :gen_tcp.listen(port, ip: {127, 0, 0, 1})
    """
    result = failed_check(tmp_path, listens_twice)
    assert "--env 'NAME={port}'" in result["error"]
    assert "eaddrinuse" in Path(result["evidence"]["logs"], "n1.log").read_text()


def test_ring_that_adds_hidden_nodes_is_explained(tmp_path: Path) -> None:
    ring = """
    spawn(fn ->
      Process.register(self(), :libring_carts)
      :ets.new(:libring_carts, [:named_table])

      for _ <- Stream.interval(10),
          do: :ets.insert(:libring_carts, {:ring, %{nodes: Node.list(:connected)}})
    end)
    """
    assert "add ~r/^remsh/ to its node_blacklist" in failed_check(tmp_path, ring)["error"]
