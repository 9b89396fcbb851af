"""Real nodes that run `traffic.ex` behind the proxies of `mix`."""

from __future__ import annotations

import asyncio
import shutil
from asyncio.subprocess import Process
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from pathlib import Path

from cluster.lab.beam.cluster import BeamLab
from cluster.lab.beam.options import SHORT_TICK_S, BeamOptions
from cluster.lab.lab_facts import LabFactEmitter
from cluster.runtime.tasks import cancel_and_wait
from masterless.mix.source import MessageTap
from tests.masterless.adapters.erlang.tap.wire import Reports
from tests.masterless.mix.projects import write_project

CONSOLE = """
for line <- IO.stream() do
  {result, _} = :erpc.call(:"n1@127.0.0.1", Code, :eval_string, [line])
  IO.puts(Base.encode16("#{result}"))
end
"""
SCHEDULERS = "+S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none"


class TrafficNodes:
    def __init__(self, folder: Path, nodes: int = 2, tick_s: int = SHORT_TICK_S) -> None:
        write_project(folder)
        shutil.copy(Path(__file__).with_name("traffic.ex"), folder / "lib")
        self._script = folder / "console.exs"
        self._script.write_text(CONSOLE)
        options = BeamOptions(folder, nodes, tick_s=tick_s, environment={"ERL_FLAGS": SCHEDULERS})
        self.lab = BeamLab(options, LabFactEmitter(lambda _fact: None))
        self.reports = Reports()
        self.tap = MessageTap(self.lab, self.reports.add)
        self._console: Process | None = None

    @asynccontextmanager
    async def running(self) -> AsyncGenerator[TrafficNodes]:
        tapping = asyncio.create_task(self.tap.run())
        try:
            await self.lab.start()
            self._console = await self.lab.start_helper(self._script)
            yield self
        finally:
            await self.lab.stop()
            await cancel_and_wait(tapping)

    async def evaluate(self, expression: str) -> str:
        """Evaluate an expression on n1, and return its result as text."""
        assert self._console is not None
        assert self._console.stdin is not None
        assert self._console.stdout is not None
        self._console.stdin.write(f"{expression}\n".encode())
        line = b""
        while not line.endswith(b"\n"):
            chunk = await self._console.stdout.read(2**16)
            assert chunk, self.lab.helper_log.read_text()
            line += chunk
        return bytes.fromhex(line.decode()).decode()
