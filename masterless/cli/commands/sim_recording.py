"""`sim --record FILE.rec`: records a simulation with faults injected at specified times.

The simulation runs as fast as possible, without a dashboard. The same arguments always produce the
same recording.
"""

from __future__ import annotations

import argparse
import re
from collections.abc import Iterable
from pathlib import Path
from typing import TYPE_CHECKING, Final, NamedTuple

from cluster.util.errors import ExitStatus
from cluster.util.shell_words import quote_path
from masterless.cli.argument_types import parse_seconds
from masterless.cli.errors import EXIT_OK, EXIT_USAGE, CommandError, OptionError
from masterless.cli.output import say, warn

if TYPE_CHECKING:
    from cluster.observe.recording.writer import Recorder
    from cluster.sim.interactive.commands import AdvanceTime, Setup, SimResponse
    from cluster.sim.interactive.session import WatchSession
    from cluster.values.fault_actions import FaultAction, FaultRequest

BATCH_US: Final = 50_000
"""Simulated time whose events are written to the recording as one batch, in microseconds."""
BATCH_TIMEOUT_US: Final = 3_600_000_000
"""Wall-clock limit for simulating one batch, in microseconds. The limit is very high, because a
batch that ended early on a busy machine would make the recording non-deterministic.
"""
_ZERO: Final = re.compile(r"(0+\.?0*|\.0+)s?")


class PlannedFault(NamedTuple):
    """A fault command from `--inject`, and its time in microseconds since the start of the
    simulation.
    """

    at_us: int
    text: str


def parse_fault_plan(
    fault_arguments: list[list[str]] | None, duration_us: int
) -> list[PlannedFault]:
    """Parse the arguments of each `--inject` option, such as `5 kill n3`, and sort the faults by
    time.

    The arguments may be quoted as one string. Raises `CommandError` if a time is invalid.
    """
    planned: list[PlannedFault] = []
    for arguments in fault_arguments or []:
        time_text, _, text = " ".join(arguments).strip().partition(" ")
        try:
            at_us = 0 if _ZERO.fullmatch(time_text) else round(parse_seconds(time_text) * 1e6)
        except argparse.ArgumentTypeError:
            message = f"--inject {time_text} {text}".rstrip()
            raise OptionError(
                f"{message}: the first argument must be a time in seconds, for example --inject "
                "5 kill n3"
            ) from None
        if at_us >= duration_us:
            message = (
                f"--inject {time_text} {text}: the run ends after {duration_us / 1e6:g} s. "
                "Use an earlier time, or increase --for."
            )
            raise OptionError(message)
        planned.append(PlannedFault(at_us, text))
    return sorted(planned, key=lambda fault: fault.at_us)


def record_simulation(
    setup: Setup, path: Path, duration_us: int, planned: list[PlannedFault], prog: str
) -> ExitStatus:
    """Run a simulation and record its events in `path`. Print each injected fault with its time."""
    from cluster.observe.recording.writer import Recorder as Writing
    from cluster.sim.interactive.session import WatchSession as Session
    from cluster.sim.simulator import START
    from masterless.cli.commands.record import (
        file_creation_error,
        file_write_error,
        format_progress,
    )

    has_master = setup.architecture != "masterless"
    faults = parse_fault_requests(planned, setup.nodes, has_master=has_master)
    if path.exists():
        raise CommandError(f"{path} already exists. Choose another file name.", EXIT_USAGE)
    session = Session(setup)
    try:
        recorder = Writing(path, "sim", START, "sim")
    except OSError as error:
        raise file_creation_error(path, error) from None
    try:
        with recorder:
            simulation = _RecordedSimulation(session, recorder, START, START + duration_us)
            for planned_fault, fault in zip(planned, faults, strict=True):
                simulation.run_until(START + planned_fault.at_us)
                simulation.inject(planned_fault, fault)
            simulation.run_until(START + duration_us)
    except OSError as error:
        raise file_write_error(path, recorder, error, prog) from None
    except KeyboardInterrupt:
        if recorder.facts_written:
            summary = format_progress(recorder, recorder.view.at)
            say(f"{path}: {summary}; interrupted before the end of the simulation")
        elif recorder.file_status == "":
            path.unlink(missing_ok=True)
        raise
    say(f"{path}: {format_progress(recorder, simulation.now)}, seed {setup.seed}")
    export_s = min(20, duration_us // 1_000_000)
    quoted_path = quote_path(path)
    page_path = quote_path(path.with_suffix(".html"))
    say(
        f"To view the recording, run: {prog} replay {quoted_path} (add --export {page_path} --for {export_s} "
        "to create a web page)"
    )
    return EXIT_OK


def parse_fault_requests(
    planned: list[PlannedFault], node_count: int, *, has_master: bool = False
) -> list[FaultRequest]:
    """Parse the faults of a cluster that starts with `node_count` nodes. Raises `CommandError`."""
    from cluster.sim.faults import node_names
    from cluster.values.fault_actions import toggle_if_repeated

    requests: list[FaultRequest] = []
    for requested in planned:
        fault = parse_planned_fault(requested, node_names(node_count), has_master=has_master)
        if fault.order == "add":
            node_count += 1
        requests.append(toggle_if_repeated(fault))
    return requests


def parse_planned_fault(
    requested: PlannedFault, known_nodes: Iterable[str], *, has_master: bool = False
) -> FaultAction:
    """Parse a fault, given the names of the nodes. Raises `CommandError` if it is invalid."""
    from cluster.util.grammar import capitalized
    from cluster.values.fault_actions import InvalidFaultError
    from masterless.cli.commands.injected_faults import parse_injected_fault

    try:
        return parse_injected_fault(requested.text, list(known_nodes), has_master=has_master)
    except InvalidFaultError as error:
        option = f"--inject {requested.at_us / 1e6:g} {requested.text}".rstrip()
        raise OptionError(f"{option}: {capitalized(str(error))}") from None


class _RecordedSimulation:
    def __init__(
        self, session: WatchSession, recorder: Recorder, start_us: int, end_us: int
    ) -> None:
        from cluster.observe.sources.master_alias import MasterAlias
        from masterless.cli.progress import ProgressBar

        self.now = start_us
        """Current simulated time, in microseconds."""
        self._session = session
        self._recorder = recorder
        self._begin, self._end = start_us, end_us
        self._bar = ProgressBar("s")
        self._master = MasterAlias()

    def run_until(self, time_us: int) -> None:
        from cluster.sim.interactive.commands import AdvanceTime

        try:
            while self.now < time_us:
                self._run_and_record(
                    AdvanceTime(min(time_us, self.now + BATCH_US), BATCH_TIMEOUT_US)
                )
                done, total = self.now - self._begin, self._end - self._begin
                self._bar.show(done // 1_000_000, max(1, total // 1_000_000), "")
        finally:
            self._bar.clear()

    def inject(self, planned: PlannedFault, fault: FaultRequest) -> None:
        from cluster.values.fault_actions import InvalidFaultError

        time = f"{planned.at_us / 1e6:g} s"
        try:
            fault = self._master.resolve(fault, self._recorder.view, self.now)
        except InvalidFaultError as error:
            warn(f"{time}  {planned.text}: {error}")
            return
        response = self._run_and_record(fault)
        if response.refused:
            warn(f"{time}  {planned.text}: {response.refused}")
        else:
            say(f"{time}  {response.message}")

    def _run_and_record(self, command: AdvanceTime | FaultRequest) -> SimResponse:
        response = self._session.handle_command(command)
        self.now = response.now
        self._recorder.record_facts(response.facts, response.now)
        return response
