"""Tests that the repair command that the Serf adapter suggests works on real Serf agents."""

from __future__ import annotations

import asyncio
import shlex
import shutil
import subprocess
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.addons.systems.watcher import watching
from tests.loopback import free_ports
from tests.setup_errors import wait_until_listening


@pytest.mark.slow
@pytest.mark.real
@pytest.mark.skipif(shutil.which("serf") is None, reason="Debian's serf is not installed")
async def test_suggested_join_command_joins_the_agent(tmp_path: Path) -> None:
    ports = free_ports(6)
    gossip, rpc = ([f"127.0.0.1:{port}" for port in half] for half in (ports[:3], ports[3:]))
    with ExitStack() as stack:

        def start(index: int, *options: str) -> None:
            command = ["serf", "agent", f"-node=shop1{index}", f"-bind={gossip[index]}", *options]
            log = tmp_path / f"{index}.log"
            with log.open("wb") as output:
                agent = subprocess.Popen(
                    [*command, f"-rpc-addr={rpc[index]}"], stdout=output, stderr=output
                )
            stack.enter_context(agent)
            stack.callback(agent.kill)
            wait_until_listening(agent, ports[3 + index], log=log)

        start(0)
        start(1, f"-retry-join={gossip[0]}", "-retry-interval=300ms")
        start(2)
        async with watching(f"serf://{','.join(rpc)}") as seen:
            await seen.until("a lone agent", lambda: seen.reports("links-missing/", "shop12"))
            (step,) = (f.next_step for f in seen.view.adapter_findings if f.nodes == ("shop12",))
            await asyncio.to_thread(
                subprocess.run, shlex.split(step), check=True, capture_output=True, timeout=30
            )
            await seen.until("three agents that agree", lambda: seen.is_healthy(3))
