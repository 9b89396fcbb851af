"""`sim --record FILE.rec`: records a simulation with faults injected at specified times.

The simulation runs as fast as possible, without a dashboard. The same arguments always produce the
same recording.
"""

from __future__ import annotations

import argparse
import re
import shlex
from collections.abc import Iterable
from pathlib import Path
from typing import TYPE_CHECKING, Final, NamedTuple

from cluster.errors import ExitStatus
from tui.cli.argument_types import parse_seconds
from tui.cli.errors import EXIT_OK, EXIT_USAGE, CommandError, OptionError
from tui.cli.output import say, warn

if TYPE_CHECKING:
    from cluster.sim.interactive.commands import AdvanceTime, Setup, SimResponse
    from cluster.sim.interactive.session import WatchSession
    from cluster.values.fault_actions import FaultAction, FaultRequest
    from tui.recording.writer import Recorder

BATCH_US: Final = 50_000
"""Simulated time whose events are written to the recording as one batch, in microseconds."""
BATCH_TIMEOUT_US: Final = 3_600_000_000
"""Wall-clock limit for simulating one batch, in microseconds. The limit is very high, because a
batch that ended early on a busy machine would make the recording non-deterministic.
"""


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
            at_us = 0 if re.fullmatch(r"0+s?", time_text) else round(parse_seconds(time_text) * 1e6)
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
    from cluster.sim.interactive.session import WatchSession as Session
    from cluster.sim.simulator import START
    from tui.cli.commands.record import file_creation_error, file_write_error, format_progress
    from tui.recording.writer import Recorder as Writing

    faults = parse_fault_requests(planned, setup.nodes)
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
    quoted_path = shlex.quote(str(path))
    page_path = shlex.quote(str(path.with_suffix(".html")))
    say(
        f"To view the recording, run: {prog} replay {quoted_path} (add --export {page_path} --for {export_s} "
        "to create a web page)"
    )
    return EXIT_OK


def parse_fault_requests(planned: list[PlannedFault], node_count: int) -> list[FaultRequest]:
    """Parse the faults of a cluster that starts with `node_count` nodes. Raises `CommandError`."""
    from cluster.sim.faults import node_names
    from cluster.values.fault_actions import toggle_if_repeated

    requests: list[FaultRequest] = []
    for requested in planned:
        fault = parse_planned_fault(requested, node_names(node_count))
        if fault.order == "add":
            node_count += 1
        requests.append(toggle_if_repeated(fault))
    return requests


def parse_planned_fault(requested: PlannedFault, known_nodes: Iterable[str]) -> FaultAction:
    """Parse a fault as the dashboard's prompt does, given the names of the nodes. Raises
    `CommandError` if the command is not a valid fault.
    """
    from cluster.values.fault_actions import FaultAction
    from cluster.values.faults import ORDERS
    from cluster.values.members import NodeId
    from tui.commands import InvalidCommandError, PressKey, UnknownCommandError, parse_command
    from tui.view.model import ClusterView, NodeView

    view = ClusterView(nodes={name: NodeView(name) for name in map(NodeId, known_nodes)})
    try:
        match parse_command(requested.text, view):
            case FaultAction() as fault:
                return fault
            case PressKey(action) if action in ORDERS:
                return FaultAction(ORDERS[action])
            case _:
                reason = "this command does not inject a fault"
    except UnknownCommandError:
        reason = "unknown fault. Examples are kill, start, pause, resume, leave, split and heal."
    except InvalidCommandError as error:
        reason = str(error)
    raise OptionError(f"--inject {requested.at_us / 1e6:g} {requested.text}: {reason}")


class _RecordedSimulation:
    def __init__(
        self, session: WatchSession, recorder: Recorder, start_us: int, end_us: int
    ) -> None:
        from tui.cli.progress import ProgressBar

        self.now = start_us
        """Current simulated time, in microseconds."""
        self._session = session
        self._recorder = recorder
        self._begin, self._end = start_us, end_us
        self._bar = ProgressBar("s")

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
        response = self._run_and_record(fault)
        if response.refused:
            warn(f"{planned.at_us / 1e6:g} s  {planned.text}: {response.refused}")
        else:
            say(f"{planned.at_us / 1e6:g} s  {response.message}")

    def _run_and_record(self, command: AdvanceTime | FaultRequest) -> SimResponse:
        response = self._session.handle_command(command)
        self.now = response.now
        self._recorder.record_facts(response.facts, response.now)
        return response
