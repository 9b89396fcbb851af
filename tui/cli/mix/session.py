"""A running Mix project, with one stream of the facts about it."""

from __future__ import annotations

import asyncio
import os
import sys
from collections.abc import Callable

from cluster.facts import Fact
from cluster.lab.beam.cluster import BeamLab
from cluster.lab.beam.options import BeamOptions
from cluster.lab.lab_facts import LabError, LabFactEmitter
from cluster.runtime import clock
from tui.cli.output import ignore_broken_pipe, warn
from tui.engines.poll import Poll
from tui.recording.writer import Recorder
from tui.sources.beam import BeamSource
from tui.view.format import counted

BATCH_S = 0.05


def print_mix_output(output: bytes) -> None:
    """Copy what Mix has printed to standard error."""
    with ignore_broken_pipe(sys.stderr):
        sys.stderr.buffer.write(output)
        sys.stderr.flush()


class MixSession:
    def __init__(self, options: BeamOptions) -> None:
        self._facts: list[Fact] = []
        self.lab = BeamLab(options, LabFactEmitter(self._facts.append))
        self.recorder: Recorder | None = None
        self._source: BeamSource | None = None

    @property
    def last_poll(self) -> Poll:
        return self._source.last_poll if self._source else Poll(0, 0, {})

    async def start(self) -> None:
        """Compile the project and start its nodes, with progress on standard error."""
        self.lab.check_requirements()
        mix_env = self.lab.beam.environment.get("MIX_ENV") or os.getenv("MIX_ENV") or "dev"
        warn(f"Compiling {self.lab.beam.project} (MIX_ENV={mix_env})…")
        await self.lab.compile(print_mix_output)
        warn(f"Starting {counted(self.lab.beam.nodes, 'node')}…")
        await self.lab.start_nodes()

    async def stream_facts(self, on_facts: Callable[[list[Fact]], None]) -> None:
        """Poll the nodes, and record and pass on each batch of facts, until the task is cancelled."""
        self._source = BeamSource(self.lab)
        polling = asyncio.create_task(self._source.run(self._facts.append))
        try:
            while not (await asyncio.wait([polling], timeout=BATCH_S))[0]:
                batch = self._facts.copy()
                self._facts.clear()
                if self.recorder is not None:
                    self.recorder.record_facts(batch, clock.now())
                on_facts(batch)
                self._check_not_in_hash_ring()
            polling.result()
        finally:
            polling.cancel()
            await asyncio.wait([polling])

    def _check_not_in_hash_ring(self) -> None:
        """Raise `LabError` if the adapter has disconnected for good, to protect a libring ring."""
        for finding in self.last_poll.findings:
            if finding.subcode == "joined-hash-ring":
                raise LabError(f"{finding.cause}.", kind="joined-hash-ring")

    async def run(self, sink: Callable[[Fact], None]) -> None:
        """Serve as the dashboard's source of facts."""

        def pass_on(facts: list[Fact]) -> None:
            for fact in facts:
                sink(fact)

        await self.stream_facts(pass_on)
