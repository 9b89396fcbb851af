"""Runs `mix`: starts the project, shows the dashboard or runs the check, and stops the nodes."""

from __future__ import annotations

import argparse
import asyncio
from collections.abc import Coroutine, Generator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from cluster.lab.beam.cluster import StartError
from cluster.lab.beam.logs import read_tail
from cluster.lab.beam.options import OTP_TICK_S, SHORT_TICK_S, SHUTDOWN_TIMEOUT_S, BeamOptions
from cluster.lab.beam.workload.file import WorkloadError, WorkloadFile
from cluster.lab.demo import listen_for_stop_signals
from cluster.lab.lab_facts import LabError
from cluster.observe.recording.writer import Recorder
from cluster.runtime import clock
from cluster.util.errors import ExitStatus
from masterless.cli.commands.record import file_creation_error, file_write_error
from masterless.cli.errors import EXIT_FAILURE, EXIT_USAGE, INTERRUPTED, CommandError
from masterless.cli.options import appearance_from_args
from masterless.cli.output import print_result, warn
from masterless.mix.check import FaultTest, print_check_result
from masterless.mix.deploy import Deploy
from masterless.mix.deploy_report import NO_CONTROL, describe_error_gap
from masterless.mix.evidence import (
    collect_evidence,
    collect_exceptions,
    hides_values,
    location_lines,
    save_report,
)
from masterless.mix.plan import FaultStep, default_fault_steps, parse_fault_steps, require_upgrade
from masterless.mix.report import report_lines
from masterless.mix.result import CheckResult, require_evidence, result_to_json
from masterless.mix.session import MixSession, print_mix_output
from masterless.mix.shared_files import SharedFileSearch
from tui.draw.themes import AppearanceOptions
from tui.keymap import PROGRAM
from tui.terminal import is_ansi_terminal

_USAGE_ERRORS: Final = (
    "bad-name", "bad-node-count", "bad-port", "bad-revision", "bad-workload", "no-project",
)  # fmt: skip


async def run_mix_project(args: argparse.Namespace) -> ExitStatus:
    names = tuple(name.strip() for name in args.names.split(",")) if args.names else ()
    options = BeamOptions(
        args.project.absolute(),
        args.nodes or len(names) or 3,
        names,
        connect=not args.no_connect,
        tick_s=None if args.default_ticktime else SHORT_TICK_S,
        environment=dict(variable.split("=", 1) for variable in args.env or ()),
        shutdown_timeout_s=args.timeout or SHUTDOWN_TIMEOUT_S,
        collects_errors=args.check,
        traces_files=args.check,
    )
    evidence = None
    try:
        workload = None
        if args.workload:
            workload = WorkloadFile.read(args.workload, hides_values=hides_values(args))
        session = MixSession(options, workload, args.rate, payloads=args.payloads)
        steps = _plan_steps(args, options) if args.check else []
        appearance = appearance_from_args(args)
        with _record_session(session, args.record):
            pass  # Reject a bad path now, but leave no empty file if the start is killed.
        try:
            if await _run_until_signal(session.start(vars(args)["from"])) == INTERRUPTED:
                return INTERRUPTED
            if args.check:
                return await _run_until_signal(_run_check(session, args, steps))
            if await _run_until_signal(session.start_workload()) == INTERRUPTED:
                return INTERRUPTED
            with _record_session(session, args.record):
                return await _run_session(session, appearance)
        except (StartError, WorkloadError):
            if args.check and session.lab.nodes_with_logs():
                evidence = collect_evidence(session.lab, args, (), None)
            raise
        finally:
            with listen_for_stop_signals():  # A second Ctrl-C must not interrupt the cleanup.
                await session.stop()
    except (LabError, CommandError) as error:
        if isinstance(error, StartError) and error.output:
            print_mix_output(f"{error.output}\n".encode())
        if args.json:
            result = CheckResult(False, str(error), [], [], [], options.tick_s or OTP_TICK_S, [])
            print_result(result_to_json(replace(result, evidence=evidence)))
        elif evidence is not None:
            warn("\n".join(location_lines(evidence)))
        if isinstance(error, CommandError):
            raise
        status = EXIT_USAGE if error.kind in _USAGE_ERRORS else EXIT_FAILURE
        raise CommandError(str(error), status) from None


def _plan_steps(args: argparse.Namespace, options: BeamOptions) -> list[FaultStep]:
    """Return the steps of `--inject`, or those of the standard series."""
    if not args.inject:
        has_workload = args.workload is not None
        return default_fault_steps(
            options, late_join=has_workload or args.strict, each_node=has_workload
        )
    steps = parse_fault_steps(args.inject, options)
    if vars(args)["from"] is not None:
        require_upgrade(steps)
    return steps


def _tick_note(options: BeamOptions) -> str:
    if options.tick_s:
        return f"net_ticktime is shortened to {options.tick_s} s. --default-ticktime keeps OTP's {OTP_TICK_S} s."
    return f"net_ticktime is {OTP_TICK_S} s, so the nodes need about a minute to notice a split."


async def _run_check(
    session: MixSession, args: argparse.Namespace, steps: list[FaultStep]
) -> ExitStatus:
    """Run the check. It is always recorded, so that a failure can be replayed."""
    warn(_tick_note(session.lab.beam))
    test = FaultTest(
        session,
        args.timeout,
        as_json=args.json,
        max_outage_s=args.max_outage,
        strict=args.strict,
        is_brief=session.workload is not None and not args.inject,
    )
    recording = args.record or session.lab.root / "check.rec"
    search = SharedFileSearch(
        session.lab.beam.project,
        session.lab.file_uses,
        own_paths=[recording, session.lab.root],
        exempt_paths=args.shared_path or [],
    )
    with _record_session(session, recording, announce=args.record is not None):
        result = await _run_series(session, args, test, steps)
    if files := search.find(list(session.lab.ports), _values_of_single_nodes(session)):
        result = replace(
            result, shared_files=files, unverified=[*result.unverified, files.describe()]
        )
    result = require_evidence(result, strict=args.strict)
    if result.verdict != "failed":
        errors, omitted = collect_exceptions(session.lab, args, test.injected_steps)
        result = replace(result, logged_errors=errors, omitted_errors=omitted)
    else:
        evidence = collect_evidence(session.lab, args, test.failed_faults, recording)
        evidence = save_report(evidence, report_lines(replace(result, evidence=evidence)))
        result = replace(result, evidence=evidence)
    return print_check_result(result, as_json=args.json)


def _values_of_single_nodes(session: MixSession) -> list[str]:
    """Return the values of `--env` that differ between the nodes, some of which might be paths."""
    options = session.lab.beam
    return [
        value
        for number, port in enumerate(session.lab.ports.values(), start=1)
        for name, value in options.environment_for(number, port).items()
        if value != options.environment[name]
    ]


async def _run_series(
    session: MixSession, args: argparse.Namespace, test: FaultTest, steps: list[FaultStep]
) -> CheckResult:
    """Run the steps. With `--from`, a deploy replaces the standard series."""
    old = session.lab.old
    if old is None or args.inject:
        result = await test.check(steps)
        unverified = [*result.unverified, *map(describe_error_gap, session.lab.errors.gaps())]
        if old is not None:
            unverified.append(NO_CONTROL)
        return replace(result, unverified=unverified)
    deploy = Deploy(session, test, old, hides_values=hides_values(args), strict=args.strict)
    return await deploy.check()


async def _run_session(session: MixSession, appearance: AppearanceOptions) -> ExitStatus:
    options = session.lab.beam
    note = _tick_note(options)
    if old := session.lab.old:
        note = (
            f"The nodes run {old.label}. Restart a node to upgrade it to the working tree. {note}"
        )
    if not is_ansi_terminal():
        warn(note)
        warn("There is no terminal, so events are printed until Ctrl-C. In CI, use --check.")
        return await _run_until_signal(FaultTest(session, None, as_json=False).print_timeline())
    from tui.app import run_cluster_dashboard
    from tui.dashboard.options import DashboardOptions

    dashboard = DashboardOptions(
        title=f"tick {options.tick_s or OTP_TICK_S} s",
        greeting=note,
        appearance=appearance,
        read_log=lambda name: read_tail(session.lab.log_path(name)),
        payloads=session.tap.payloads,
    )
    return await run_cluster_dashboard(session, session.lab, dashboard)


async def _run_until_signal(work: Coroutine[None, None, int | None]) -> ExitStatus:
    """Return the exit status of `work`, or cancel it on Ctrl-C, SIGTERM or SIGHUP."""
    with listen_for_stop_signals() as stopping:
        working, stopped = asyncio.create_task(work), asyncio.create_task(stopping.wait())
        try:
            await asyncio.wait([working, stopped], return_when=asyncio.FIRST_COMPLETED)
        finally:  # An earlier Ctrl-C cancels this function instead.
            working.cancel()
            stopped.cancel()
            await asyncio.wait([working, stopped])
    return INTERRUPTED if working.cancelled() else working.result() or 0


@contextmanager
def _record_session(
    session: MixSession, path: Path | None, *, announce: bool = True
) -> Generator[None]:
    """Record the session to a new file. The file is deleted if nothing was recorded."""
    if path is None:
        yield
        return
    if path.exists():
        raise CommandError(f"{path} already exists. Choose another file name.", EXIT_USAGE)
    try:
        recorder = session.recorder = Recorder(path, "mix", clock.now())
    except OSError as error:
        raise file_creation_error(path, error) from None
    try:
        with recorder:
            yield
    except OSError as error:
        raise file_write_error(path, recorder, error, PROGRAM) from None
    finally:
        if not recorder.fact_count:
            path.unlink(missing_ok=True)
    if announce and recorder.fact_count:
        warn(f"To view the recording, run: {PROGRAM} replay {path}")
