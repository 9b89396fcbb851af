"""A running Mix project, with one stream of the facts about it."""

from __future__ import annotations

import asyncio
import os
import sys
from collections.abc import Callable, Coroutine
from typing import TypeVar

from msgspec.structs import replace

from cluster.facts.envelope import Fact, Payload
from cluster.facts.observer import WritesAudited
from cluster.lab.beam.cluster import BeamLab
from cluster.lab.beam.connections import Mesh
from cluster.lab.beam.driver import Driver
from cluster.lab.beam.old_version import prepare_old_version
from cluster.lab.beam.options import BeamOptions
from cluster.lab.beam.toolchain import unmet_pins
from cluster.lab.beam.workload.file import WorkloadFile
from cluster.lab.beam.workload.monitor import AUDIT_TIMEOUT_S, AuditMonitor, wait_until_connected
from cluster.lab.beam.workload.runner import DEFAULT_RATE, Workload
from cluster.lab.beam.workload.trial import try_workload
from cluster.lab.lab_facts import LabError, LabFactEmitter
from cluster.observe.polling.poll import Poll
from cluster.observe.recording.writer import Recorder
from cluster.runtime import clock
from cluster.runtime.tasks import cancel_and_wait
from cluster.util.grammar import counted
from cluster.values.members import MemberState, NodeId
from masterless.cli.output import ignore_broken_pipe, warn
from masterless.mix.source import BeamSource, MessageTap

BATCH_S = 0.05
JOIN_S = 2.0
"""Seconds in which libraries form their own clusters, after the nodes have connected."""
T = TypeVar("T")


async def run_alongside(work: Coroutine[None, None, T], *loops: Coroutine[None, None, None]) -> T:
    """Return the result of `work`, unless one of the endless `loops` raises an exception first."""
    working = asyncio.create_task(work)
    looping = [asyncio.create_task(loop) for loop in loops]
    try:
        await asyncio.wait([working, *looping], return_when=asyncio.FIRST_COMPLETED)
        for task in looping:
            if task.done():
                task.result()
        return await working
    finally:
        await cancel_and_wait(working, *looping)


def print_mix_output(output: bytes) -> None:
    """Copy what Mix has printed to standard error."""
    with ignore_broken_pipe(sys.stderr):
        sys.stderr.buffer.write(output)
        sys.stderr.flush()


def _without_workload_errors(payload: Payload) -> Payload:
    """Remove the errors from an audit. The error of a failed call quotes its request."""
    if not isinstance(payload, WritesAudited) or payload.latest is None:
        return payload
    nodes = tuple(replace(node, write_error="", read_error="") for node in payload.latest.nodes)
    return replace(payload, latest=replace(payload.latest, nodes=nodes))


class MixSession:
    def __init__(
        self,
        options: BeamOptions,
        workload: WorkloadFile | None = None,
        rate: int | None = None,
        *,
        payloads: bool = False,
    ) -> None:
        self._facts: list[Fact] = []
        emitter = LabFactEmitter(self._facts.append)
        self.lab = BeamLab(options, emitter)
        self.tap = MessageTap(self.lab, emitter.emit, payloads=payloads)
        self._tapping: asyncio.Task[None] | None = None
        self.driver = Driver(self.lab)

        def emit(payload: Payload) -> None:
            emitter.emit(payload if payloads else _without_workload_errors(payload))

        self.workload: Workload | None = None
        if workload is not None:
            self.workload = Workload(self.driver, workload, emit, rate or DEFAULT_RATE)
        self.recorder: Recorder | None = None
        self._source: BeamSource | None = None

    @property
    def last_poll(self) -> Poll:
        return self._source.last_poll if self._source else Poll(0, 0, {})

    def mesh(self) -> Mesh:
        """Return the running nodes by version, with their peers in the latest poll."""
        running = frozenset(self.driver.running_nodes())
        old = frozenset(name for name in running if self.lab.builds[name] is self.lab.old)
        peers: dict[NodeId, list[NodeId]] = {}
        for name, row in self.last_poll.rows.items():
            opinions = row.opinions.items()
            peers[name] = [peer for peer, opinion in opinions if opinion.state is MemberState.ALIVE]
        return Mesh(old=old, new=running - old, peers=peers)

    async def start(self, old_version: str | None = None) -> None:
        """Compile the project and start its nodes, with progress on standard error.

        With an `old_version`, which is a directory or a git revision, the nodes start on that
        version, and a restart upgrades them.
        """
        await self._print_toolchain()
        if old_version is not None:
            old = self.lab.old = await prepare_old_version(self.lab, old_version, warn)
            warn(f"Compiling {old.label}…")
            await self.lab.compile(print_mix_output, old)
        mix_env = self.lab.beam.environment.get("MIX_ENV") or os.getenv("MIX_ENV") or "dev"
        warn(f"Compiling {self.lab.beam.project} (MIX_ENV={mix_env})…")
        await self.lab.compile(print_mix_output)
        warn(f"Starting {counted(self.lab.beam.nodes, 'node')}…")
        self._tapping = asyncio.create_task(self.tap.run())
        await self.lab.start_nodes()

    async def _print_toolchain(self) -> None:
        toolchain = await self.lab.find_toolchain()
        if toolchain is None:
            return  # The compiler reports what is wrong with Elixir.
        warn(f"Using {toolchain}.")
        for pin in unmet_pins(self.lab.beam.project, toolchain):
            warn(
                f"Warning: {pin.file} pins {pin.tool} {pin.version}, which is not the version in "
                "use. Run masterless from the project's directory, so that your version manager "
                "selects the pinned version."
            )

    async def start_workload(self) -> None:
        """Start the workload of an interactive run. Raise `WorkloadError` if it is wrong."""
        if self.workload is None:
            return
        warn(f"Trying {self.workload.file.path}…")
        await wait_until_connected(self.driver)
        await asyncio.sleep(JOIN_S)
        await self.workload.start()
        await try_workload(self.workload, AUDIT_TIMEOUT_S)

    async def stop(self) -> None:
        if self.workload is not None:
            await self.workload.stop()
        await self.lab.stop()
        await self.driver.stop()
        await cancel_and_wait(self._tapping)

    async def stream_and_audit(self, on_facts: Callable[[list[Fact]], None]) -> None:
        """Like `stream_facts`, and also audit the workload whenever no fault is in effect."""
        if self.workload is None:
            await self.stream_facts(on_facts)
        else:
            await run_alongside(self.stream_facts(on_facts), AuditMonitor(self.workload).run())

    async def stream_facts(self, on_facts: Callable[[list[Fact]], None]) -> None:
        """Poll the nodes, and record and pass on each batch of facts, until the task is cancelled."""
        self._source = BeamSource(self.lab, self.tap)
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
            if self.recorder is not None:
                self.recorder.record_facts(self._facts, clock.now())
                self._facts.clear()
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

        await self.stream_and_audit(pass_on)
