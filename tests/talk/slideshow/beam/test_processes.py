"""Tests of commands and cleanup on real BEAM nodes.

The tests need `elixir`, `mix` and `erl` (Debian: elixir), and are skipped without them.
"""

from __future__ import annotations

import asyncio
import os
import re
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

from cluster.observe.health.problems.rooms import check_rooms
from masterless import load_beam_adapter
from talk.slideshow.beam.cluster import BeamCluster
from talk.slideshow.beam.processes import is_elixir_installed

ROOT = Path(__file__).parents[4]
GONE_WITHIN_S = 20.0
pytestmark = [
    pytest.mark.slow,
    pytest.mark.real,
    pytest.mark.skipif(
        not is_elixir_installed(),
        reason="NO ELIXIR HERE: real BEAM nodes are not tested (elixir, mix, erl)",
    ),
]


def alive(pid: int) -> bool:
    """Return whether the process is running. A zombie process counts as stopped."""
    try:
        state = Path(f"/proc/{pid}/stat").read_text(encoding="utf-8").rpartition(")")[2].split()[0]
    except FileNotFoundError:
        return False
    return state != "Z"


async def test_beam_nodes_execute_commands() -> None:
    cluster = BeamCluster(load_adapter=load_beam_adapter)
    try:
        await cluster.run_command(("crash", "room-11"))
        cluster.take_new_facts()
        assert re.findall(r"\S*\d", cluster.last_command_status) == ["room-11", "0", "20"]
        for command in ("duplicate", "resolve"):
            await cluster.run_command((command,))
        await cluster.run_command(("defaults",))
        cluster.take_new_facts()
        conflict = cluster.status.conflict
        (sent,) = (message for message in conflict.messages if message.kind == "exit")
        assert (sent.sender.node, sent.receiver.node, sent.tag) == ("n1", "n2", ":kill")
        assert (conflict.exits, conflict.answers_left) == ({"n2": ":killed"}, 4)
        for command in ("break n2", "begin", "partition n1", "heal", "kill n3"):
            await cluster.run_command(tuple(command.split()))
        await cluster.wait_for_failure_detection()
        kill = cluster.status.kill
        assert kill is not None
        assert (kill.known, kill.survivors) == (True, ("n1", "n2"))
        assert kill.after_s < 10, "a closed socket is detected without ticks"
        assert check_rooms(cluster.view, cluster.now).total == 12
        assert not cluster.status.recorded
    finally:
        await cluster.stop()


async def test_duplicate_room_merges_after_a_netsplit() -> None:
    cluster = BeamCluster(load_adapter=load_beam_adapter, final=True)
    try:
        for command in ("diverge", "merge"):
            await cluster.run_command((command,))
        cluster.take_new_facts()
        assert cluster.live, cluster.error_message
        conflict = cluster.status.conflict
        assert conflict.answers == {"n1": 4, "n5": 10}
        assert (conflict.exits, conflict.answers_left) == ({"n5": ":normal"}, 14)
    finally:
        await cluster.stop()


def acknowledged(cluster: BeamCluster) -> int:
    cluster.take_new_facts()
    return cluster.view.load.acknowledged if cluster.view.load else 0


async def test_audit_finds_every_answer_after_a_kill_and_during_a_netsplit() -> None:
    cluster = BeamCluster(load_adapter=load_beam_adapter, final=True, decodes_messages=False)
    try:
        for command in ("final", "kill n3", "split n1,n2"):
            await cluster.run_command(tuple(command.split()))
        # Wait until each side of the network split has acknowledged writes that the other lacks.
        enough = acknowledged(cluster) + 30
        for _ in range(300):
            if acknowledged(cluster) >= enough:
                break
            await asyncio.sleep(0.1)
        await cluster.run_command(("audit",))
        cluster.take_new_facts()
        assert cluster.live, cluster.error_message
        assert cluster.view.load is not None
        assert cluster.view.load.audited > 0
        assert cluster.view.load.unreadable == 0
    finally:
        await cluster.stop()


PLAYER = """
import asyncio
from masterless import load_beam_adapter
from talk.slideshow.beam.cluster import BeamCluster

async def main():
    cluster = BeamCluster(load_adapter=load_beam_adapter)
    await cluster.run_command(("pause", "n2"))
    pids = [node.process.pid for node in cluster._nodes._lab.nodes.all()]
    print(cluster._nodes._process.pid, *pids, flush=True)
    await asyncio.sleep(600)

asyncio.run(main())
"""


@pytest.mark.skipif(not Path("/proc/self/stat").exists(), reason="looks into /proc")
def test_killed_stage_leaves_no_beam_process_even_if_paused(
    tmp_path: Path,
) -> None:
    player = subprocess.Popen(
        [sys.executable, "-c", PLAYER],
        cwd=ROOT,
        stdout=subprocess.PIPE,
        text=True,
        env={**os.environ, "TMPDIR": str(tmp_path)},
    )
    assert player.stdout is not None
    pids = [int(word) for word in player.stdout.readline().split()]
    try:
        assert len(pids) == 4, "the controller and three nodes"
        assert all(map(alive, pids))
        assert list(tmp_path.iterdir()), "the build output exists"
    finally:
        os.kill(player.pid, signal.SIGKILL)
        player.wait()
        player.stdout.close()
    end = time.monotonic() + GONE_WITHIN_S
    while (any(map(alive, pids)) or list(tmp_path.iterdir())) and time.monotonic() < end:
        time.sleep(0.05)
    assert not any(map(alive, pids))
    assert not list(tmp_path.iterdir())
