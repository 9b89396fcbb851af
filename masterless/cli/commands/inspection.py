"""Commands that inspect, record and replay a cluster."""

from __future__ import annotations

import argparse
import os
from collections.abc import Generator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Final

from cluster.observe.wording.layout import output_height, output_width
from cluster.util.errors import ExitStatus
from masterless.cli.argument_types import (
    RING_KEY_ADVICE,
    address,
    parse_node_address,
    parse_ring_address,
    parse_seconds,
)
from masterless.cli.commands.export import (
    add_export_options,
    check_export_options,
    export_recording,
)
from masterless.cli.default_address import add_optional_address
from masterless.cli.errors import (
    EXIT_FAILURE,
    EXIT_OK,
    EXIT_UNREACHABLE,
    EXIT_UNVERIFIED,
    EXIT_USAGE,
    CommandError,
    OptionError,
    exit_on_error,
)
from masterless.cli.http_requests import (
    UNSUPPORTED_SYSTEM_MESSAGE,
    FailoverAddresses,
    cluster_view,
    query_failure_history,
    require_reachable_addresses,
    warn_about_unread_members,
    watch_external_cluster,
)
from masterless.cli.options import (
    ADDRESS_HELP,
    JSON_HELP,
    PLAIN_HELP,
    WHERE,
    add_address_alias,
    add_appearance_options,
    add_credential_options,
    add_duration_option,
    add_log_option,
    add_serve_options,
    appearance_from_args,
    create_browser_page,
    limit_to_dashboard,
    make_line_printer,
    open_log,
    serve_errors_as_command_errors,
    text_glyphs,
)
from masterless.cli.output import ignore_broken_pipe, print_result, warn
from masterless.cli.parser import Commands, run_async, wait_a_second
from tui.terminal import is_ansi_terminal

if TYPE_CHECKING:
    from cluster.observe.recording.history import RecordedHistory
    from cluster.observe.view.model import ClusterView
    from masterless.cli.text.status_report import Status


STATUS_ENDS: Final = """\
The exit status is 0 if the cluster is verified and healthy, and 3 if no node responds. It is 1 if the cluster needs
attention: data was lost, discarded or might be only on stopped nodes, reads or writes are failing, replicas are
missing, the nodes disagree about membership, or a member is suspect, dead or removed without having left gracefully. With --json, the
`reasons` field lists the problems. If no problem was found but something couldn't be checked, the first
line starts with "Unverified", and the exit status is 4. --wait has the same exit statuses, and also exits with 1 if the
cluster is still recovering at the time limit. It doesn't wait for a problem or a check that waiting can't change.
The command `help CODE` explains the `word` or the `subcode` of a finding, and `help codes` lists all codes.
"""


INCIDENTS_END: Final = """\
The exit status is 1 if any incident is still open, or if an alarm is active at the end of a recording. The alarms of a
running cluster (`active_alarms` in --json) don't affect it. In --json, `history.rows` has one row for each failure, and
`history.complete_since` dates that list. Its sources are `incidents`, every alarm (`impacts`), periods of repeated lost
contact (`unstable_periods`), runs of other failed requests (`failure_runs`), and a restart of all nodes (`cluster_restart`).
Some alarms begin a few seconds after their problem. The rows and --markdown omit disagreements of less than 3 seconds.
"""


def add_inspection_commands(commands: Commands) -> None:
    command = commands.add("inspect", inspect_command, "Open the dashboard for a running cluster")
    add_optional_address(command, WHERE, address)
    add_credential_options(command)
    command.add_argument(
        "--allow-faults",
        action="store_true",
        help="Allow injecting network faults from the dashboard, after confirmation. The nodes must also run with --allow-faults (default: read-only)",
    )
    add_appearance_options(command)
    command.add_flag("--plain", PLAIN_HELP)
    add_serve_options(command)
    add_duration_option(command)
    add_log_option(command)
    limit_to_dashboard(command, "--allow-faults")

    command = commands.add(
        "status", status_command, "Show the health of a cluster and the state of each node"
    )
    add_optional_address(command, WHERE, address)
    command.add_flag("--json", JSON_HELP)
    add_credential_options(command)
    polling = command.add_mutually_exclusive_group()
    polling.add_argument(
        "--watch",
        action="store_true",
        help="Keep running, and print the status whenever it changes",
    )
    polling.add_argument(
        "--wait",
        type=parse_seconds,
        metavar="SECONDS",
        help="Wait up to SECONDS until the cluster has recovered and no operation is in progress, as between the steps of a rolling restart",
    )
    polling.add_argument(
        "--without",
        type=_parse_node_names,
        action="extend",
        metavar="NODE[,NODE]",
        help="Show what would fail if these nodes, hosts or pods stopped, and exit with 1 if something would fail or data could be lost, or with 4 if that is unknown",
    )
    command.add_flag("--strict", "Exit with 1 instead of 4 if anything is unverified")
    command.epilog = STATUS_ENDS
    command.reserve_failure_status()

    command = commands.add(
        "members", members_command, "Show each node's view of the cluster membership"
    )
    add_optional_address(command, WHERE, address)
    command.add_flag("--json", JSON_HELP)
    add_credential_options(command)
    command.add_flag(
        "--groups", "Show only the groups of an external system, such as Horde registries"
    )
    command = commands.add(
        "ring", ring_command, "Show which nodes own each partition of the hash ring"
    )
    add_optional_address(command, WHERE, parse_ring_address)
    command.extra_argument_advice = RING_KEY_ADVICE
    command.add_flag("--json", JSON_HELP)
    add_credential_options(command)
    command.add_argument(
        "--name",
        metavar="NAME",
        help="Name of one ring of an external system, whose ranges are then listed (default: all rings)",
    )
    command.add_argument(
        "--key",
        metavar="KEY",
        help="Key whose partition and owners to show. A Cassandra key is text unless it starts with a type hint, as in (int)42",
    )
    command = commands.add(
        "incidents", incidents_command, "List past trouble, and the stages of each recovery"
    )
    help_text = f"{ADDRESS_HELP}. It can also be FILE.rec, a recording of any system"
    add_optional_address(command, help_text, _parse_address_or_recording)
    formats = command.add_mutually_exclusive_group()
    formats.add_argument("--json", action="store_true", help=JSON_HELP)
    formats.add_argument(
        "--markdown",
        action="store_true",
        help="Print a report for a ticket, with the impact, the observed cause, the stages, their diagrams and a timeline",
    )
    command.epilog = INCIDENTS_END
    command.reserve_failure_status()


def _parse_address_or_recording(text: str) -> str | Path:
    try:
        return parse_node_address(text)
    except argparse.ArgumentTypeError:
        if "://" not in text and (text.lower().endswith(".rec") or os.path.exists(text)):
            return Path(text)
        raise


def _parse_node_names(text: str) -> list[str]:
    names = [name.strip() for name in text.split(",")]
    if not all(names):
        raise argparse.ArgumentTypeError("expected node names that are separated by commas")
    return names


def inspect_command(args: argparse.Namespace) -> ExitStatus:
    from cluster.observe.polling.registry import without_secrets

    if args.allow_faults and "://" in args.address:
        reason = (
            "--allow-faults cannot be used with an external system, because access to it is "
            "read-only"
        )
        raise OptionError(reason)
    page = create_browser_page(args, without_secrets(args.address))
    fallback_addresses = require_reachable_addresses(
        args.address
    )  # Fail before opening the dashboard.
    log = open_log(args)
    duration_s = args.lasting
    found = getattr(args, "own_cluster", None)
    demo = found if found is not None and found.command != "up" else None
    if page is None and (args.plain or not is_ansi_terminal()):
        from masterless.cli.commands.plain import print_cluster_events

        return run_async(
            print_cluster_events(
                args.address,
                make_line_printer(None),
                demo,
                log,
                duration_s=duration_s,
                glyphs=text_glyphs(args),
            )
        )
    appearance = appearance_from_args(args)
    from tui.app import run_inspect as run_dashboard

    with serve_errors_as_command_errors():
        return run_dashboard(
            args.address,
            duration_s=duration_s,
            page=page,
            appearance=appearance,
            allow_faults=args.allow_faults,
            fallback_addresses=fallback_addresses,
            on_view=log.log_new_events if log else None,
            demo=demo,
        )


def status_command(args: argparse.Namespace) -> ExitStatus:
    if args.strict and args.watch:
        raise OptionError("--strict cannot be used with --watch, which keeps running")
    try:
        return _report_status(args)
    except CommandError as error:
        if args.json and error.is_node_unavailable:
            from cluster.observe.polling.registry import without_secrets
            from masterless.cli.text.json_text import to_json
            from masterless.cli.text.status_report import unreachable_status

            error.by_address = error.by_address or {without_secrets(args.address): error}
            print_result(to_json(unreachable_status(error)))
        raise


def _report_status(args: argparse.Namespace) -> ExitStatus:
    if args.wait is not None:
        return _wait_until_healthy(args)
    if args.watch:
        return _watch_status(args)
    return _print_status(args, *cluster_view(args.address))


def _exit_status(report: Status, *, is_strict: bool = False) -> ExitStatus:
    """Return the exit status that belongs to a report, for every form of `status`."""
    if report.without is not None:
        if report.without.outcome == "safe":
            return EXIT_OK
        is_unknown = report.without.outcome == "unknown" and not report.without.data_risks
        return EXIT_UNVERIFIED if is_unknown and not is_strict else EXIT_FAILURE
    if report.fine:
        return EXIT_OK
    if not report.nodes:
        return EXIT_UNREACHABLE
    if report.reasons or report.waiting_for or is_strict:
        return EXIT_FAILURE
    return EXIT_UNVERIFIED


def _watch_status(args: argparse.Namespace) -> ExitStatus:
    """Print each change of the status. If the output is closed, exit as the latest poll demands."""
    from cluster.runtime.clock import now as clock
    from masterless.cli.text.json_text import to_json
    from masterless.cli.text.status import StatusWatch, summary_lines, with_applicable_advice
    from masterless.cli.text.status_report import build_status, unreachable_status

    watch = StatusWatch()
    exit_status = EXIT_UNREACHABLE

    def print_if_changed(report: Status, now: int, summary: Sequence[str] = ()) -> None:
        nonlocal exit_status
        exit_status = _exit_status(report)
        if watch.has_changed(report):
            print_result(
                to_json(report)
                if args.json
                else watch.format_status(report, now, output_width(), summary, output_height()),
                streaming=True,
            )

    def on_view(view: ClusterView, now: int) -> None:
        report = build_status(view, now)
        if not args.json:
            report = with_applicable_advice(report, view, now)
        print_if_changed(report, now, summary_lines(view, now))

    def watch_masterless_cluster() -> None:
        watched = FailoverAddresses(args.address)
        result = cluster_view(args.address)  # A failure of the first poll is fatal.
        while True:
            if isinstance(result, CommandError):
                print_if_changed(unreachable_status(result), clock())
            else:
                watched.add(node.window for node in result[0].nodes.values())
                on_view(*result)
            wait_a_second()
            result = watched.query_with_failover(cluster_view)

    with ignore_broken_pipe():
        if "://" in args.address:  # The adapter must remember nodes between polls.
            run_async(watch_external_cluster(args.address, on_view))
        else:
            watch_masterless_cluster()
    return exit_status


def _print_status(
    args: argparse.Namespace, view: ClusterView, now: int, *, waiting_for: str = ""
) -> ExitStatus:
    """Print the status, and return its exit status. `waiting_for` is the part of the recovery that
    hasn't ended within the time limit of `--wait`.
    """
    from msgspec.structs import replace

    from cluster.observe.health.verdict import verdict
    from masterless.cli.text.json_text import to_json
    from masterless.cli.text.status import status_text, summary_lines, with_applicable_advice
    from masterless.cli.text.status_report import build_status, predict_outage

    report, line = build_status(view, now), verdict(view, now)
    if args.wait is not None:
        line = verdict(view, now, is_ready=not waiting_for)
        is_fine = report.fine and not waiting_for
        report = replace(report, verdict=line.full_text, fine=is_fine, waiting_for=waiting_for)
    if args.without:
        try:
            report = replace(report, without=predict_outage(view, now, args.without))
        except ValueError as error:
            raise OptionError(f"--without: {error}") from None
    if args.json:
        print_result(to_json(report))
    else:
        printed = with_applicable_advice(report, view, now)
        print_result(status_text(printed, output_width(), summary_lines(view, now, line)))
    return _exit_status(report, is_strict=args.strict)


def _wait_until_healthy(args: argparse.Namespace) -> ExitStatus:
    """Wait until two consecutive polls find nothing to wait for. One poll isn't enough, because the
    cluster detects a stopped node only after a delay. Both polls must find the same ring, because a
    resharding tool moves one range at a time, and the nodes report nothing between two ranges.
    """
    from time import monotonic, strftime

    from cluster.observe.health.findings import assess_health
    from cluster.observe.health.restarts import (
        reason_to_delay_restart,
        reason_to_wait_for_evidence,
        reason_to_wait_for_hints,
        restart_warnings,
    )
    from cluster.observe.state.data.coverage import most_common_ring
    from masterless.cli.text.status import NUMBERS

    deadline, settled_polls, last_reason = monotonic() + args.wait, 0, ""
    failed_at, last_digest = 0, ""
    while True:
        result: ClusterView | CommandError
        now, recovery = 0, ""
        try:
            result, now = cluster_view(args.address)
            failed_at = now if assess_health(result, now).alarms else failed_at
            recovery = reason_to_delay_restart(result, now) or reason_to_wait_for_hints(
                result, now, failed_at
            )
            digest = ring.digest if (ring := most_common_ring(result.nodes, now)) else ""
            if last_digest and digest != last_digest:
                recovery = recovery or "The ring has changed since the previous poll."
            last_digest = digest
            reason = recovery or reason_to_wait_for_evidence(result, now)
        except CommandError as error:
            if not error.is_node_unavailable:
                raise
            result, reason = error, str(error)
        settled_polls = 0 if reason else settled_polls + 1
        if settled_polls > 1 or monotonic() >= deadline:
            break
        if reason and (words := NUMBERS.sub("N", reason)) != last_reason:
            last_reason = words
            warn(f"{strftime('%H:%M:%S')}  waits: {reason}")
        wait_a_second()
    if isinstance(result, CommandError):
        raise result
    if reason:
        warn(f"Stopped waiting after {args.wait:g} s: {reason}")
    exit_status = _print_status(args, result, now, waiting_for=recovery)
    if not reason and exit_status != EXIT_OK:
        warn("Nothing is left to wait for, because waiting can't change this result.")
    for text in restart_warnings(result, now) if not recovery else ():
        warn(f"warning: stopping a node might not be safe. {text}")
    return exit_status


def members_command(args: argparse.Namespace) -> ExitStatus:
    from masterless.cli.text.json_text import to_json
    from masterless.cli.text.members import format_group_members, members_text, membership_labels
    from masterless.cli.text.members import membership_matrix as member_states
    from masterless.cli.text.observed_report import group_status

    view, now = cluster_view(args.address)
    warn_about_unread_members(view, now)
    if args.groups and args.json:
        return print_result(to_json(list(map(group_status, view.observed.groups))))
    if args.groups:
        return print_result(format_group_members(view)[1:] or ["The cluster reports no groups."])
    if args.json:
        return print_result(to_json(member_states(view, now)))
    table = members_text(membership_labels(view, now), list(view.nodes))
    return print_result(table + format_group_members(view))


def ring_command(args: argparse.Namespace) -> ExitStatus:
    from cluster.observe.state.data.coverage import most_common_ring
    from cluster.observe.state.nodes.node_states import node_states
    from cluster.observe.wording.external_systems import unavailable_reason
    from masterless.cli.text.json_text import to_json
    from masterless.cli.text.ring import key_json, key_text, ring_text, rings_json, rings_text
    from masterless.cli.text.ring import ring_json as ring_document

    view, now = cluster_view(args.address)
    warn_about_unread_members(view, now)
    result, none = ring_document(view, now), unavailable_reason(view, "ring")
    if view.observed.rings and args.json:
        return print_result(to_json(result | rings_json(view, now, args.name, args.key)))
    if view.observed.rings:
        return print_result(rings_text(view, now, args.name, args.key))
    if args.name is not None:
        message = f"--name needs named rings, and this cluster has none. {none}"
        raise CommandError(message.rstrip(), EXIT_USAGE)
    if args.key is not None and args.json:
        return print_result(to_json(result | {"key": key_json(view, now, args.key)}))
    if args.key is not None:
        return print_result(key_text(view, now, args.key))
    table, states = most_common_ring(view.nodes, now), node_states(view, now)
    return print_result(
        to_json(result) if args.json else [none] if none else ring_text(result, table, states)
    )


def incidents_command(args: argparse.Namespace) -> ExitStatus:
    from cluster.observe.state.system import traits_of
    from masterless.cli.text import incidents
    from masterless.cli.text.json_text import to_json

    if isinstance(args.address, Path):
        history, damage = _read_recorded_history(args.address)
        report = incidents.recorded_incidents_document(history, damage)
    elif "://" in args.address:
        message = UNSUPPORTED_SYSTEM_MESSAGE.format(args.address.partition("://")[0])
        step = "Run `record ADDRESS FILE.rec`, and then `incidents FILE.rec`."
        raise CommandError(f"{message} {step}", EXIT_USAGE)
    else:
        failures, now = query_failure_history(args.address)
        present = cluster_view(args.address)
        history = incidents.history_of_running_nodes(failures, now, present)
        report = incidents.build_incidents_document(failures, now, history)
    if args.markdown:
        from masterless.cli.text.incident_report import incident_report

        print_result(incident_report(history, incidents.missing_history_lines(report)))
    elif args.json:
        print_result(to_json(report))
    else:
        titles = traits_of(history.view.nodes).stage_titles
        print_result(incidents.incidents_text(incidents.document_for_text(report, history), titles))
    ends_in_alarm = isinstance(args.address, Path) and not all(e.ended for e in report.impacts)
    return EXIT_FAILURE if report.open or ends_in_alarm else EXIT_OK


def _read_recorded_history(path: Path) -> tuple[RecordedHistory, str]:
    """Return the history in a recording, and a description of any damage to the file."""
    from cluster.observe.recording.history import read_history
    from cluster.observe.recording.reader import Recording
    from masterless.cli.progress import ProgressBar

    bar = ProgressBar("seconds")
    with _exit_if_unreadable(path), Recording(path) as recording:
        begin_us = recording.begin_us
        total_s = (recording.end_us - begin_us) // 10**6 + 1
        try:
            history = read_history(
                recording, lambda now: bar.show((now - begin_us) // 10**6, total_s, "analyzed")
            )
        finally:
            bar.clear()
        return history, recording.error


# --- recordings -----------------------------------------------------------------------------------

RECORD_ENDS: Final = """\
Press Ctrl-C to stop recording. If a crash or a full disk truncates the file, you can still replay it,
and you can fix it with --repair.
"""


def add_recording_commands(commands: Commands) -> None:
    command = commands.add(
        "record", record_command, "Record the events of a running cluster to a file"
    )
    command.add_argument("address", type=address, nargs="?", metavar="ADDRESS", help=WHERE)
    add_address_alias(command)
    command.add_argument(
        "file",
        type=Path,
        nargs="?",
        metavar="FILE.rec",
        help="Output file, which must not already exist",
    )
    add_credential_options(command)
    command.add_argument(
        "--repair", type=Path, metavar="FILE", help="Repair a truncated recording and exit"
    )
    add_duration_option(command)
    command.limit_options(
        ["--for", "--via", "--map"], "without --repair", lambda args: args.repair is None
    )
    command.epilog = RECORD_ENDS

    command = commands.add(
        "replay", replay_command, "Play back a recording in the dashboard, or export it"
    )
    command.add_argument(
        "file",
        type=Path,
        metavar="FILE.rec",
        help="Recording made with the record command, or by pressing R in the dashboard",
    )
    add_appearance_options(command)
    add_serve_options(command)
    add_export_options(command)


def record_command(args: argparse.Namespace) -> ExitStatus:
    if args.repair is not None:
        if args.address is not None:
            message = "--repair cannot be used with an address. Pass only --repair FILE.rec."
            raise OptionError(message)
        from cluster.observe.recording.repair import RepairFailedError, repair_recording

        with exit_on_error(EXIT_FAILURE, RepairFailedError), _exit_if_unreadable(args.repair):
            return print_result(repair_recording(args.repair))
    if args.address is None or args.file is None:
        example = f"{args.prog} record 127.0.0.1:7500 incident.rec"
        message = f"record requires an ADDRESS and an output FILE.rec, for example: {example}"
        raise OptionError(message)
    if args.file.exists():
        raise CommandError(f"{args.file} already exists. Choose another file name.", EXIT_USAGE)
    require_reachable_addresses(args.address)
    from masterless.cli.commands.record import file_creation_error, record_cluster

    try:
        return run_async(record_cluster(args.address, args.file, args.lasting, args.prog))
    except OSError as error:
        raise file_creation_error(args.file, error) from None


def replay_command(args: argparse.Namespace) -> ExitStatus:
    from cluster.observe.recording.reader import Recording

    check_export_options(args)
    with _exit_if_unreadable(args.file):
        recording = Recording(args.file)
    with closing(recording):
        if args.export:
            return export_recording(recording, args)
        from urllib.parse import quote

        from tui.app import run_replay

        # The name might not be valid UTF-8.
        name = args.file.name.encode("utf-8", "replace").decode()
        page = create_browser_page(
            args, name, recording_path=quote(os.fsencode(args.file.resolve()))
        )
        if page is None and not is_ansi_terminal():
            raise CommandError(
                "the dashboard requires a terminal. Use --serve PORT to view it in a browser.",
                EXIT_USAGE,
            )
        with serve_errors_as_command_errors():
            return run_replay(recording, page, appearance_from_args(args))


@contextmanager
def _exit_if_unreadable(path: Path) -> Generator[None]:
    """Convert a failure to open the recording at `path` into a `CommandError`."""
    from cluster.observe.recording.reader import NotARecordingError

    try:
        yield
    except NotARecordingError as error:
        raise CommandError(str(error), EXIT_FAILURE) from None
    except OSError as error:
        advice = "Check the path and the file's permissions."
        raise CommandError(f"{path}: {error.strerror or error}. {advice}", EXIT_FAILURE) from None
