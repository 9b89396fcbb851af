"""The `flow` command, which shows, starts and stops pipelines."""

from __future__ import annotations

import argparse
import shlex
import time
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from typing import Any, Final, NamedTuple

from cluster.util.errors import ExitStatus
from cluster.util.input_limits import parse_json
from cluster.values.observer.request_failures import RequestFailure
from masterless.cli.argument_types import address_to_type
from masterless.cli.cluster_changes import record_failure, require_all_nodes
from masterless.cli.default_address import add_optional_address
from masterless.cli.errors import (
    EXIT_FAILURE,
    EXIT_OK,
    EXIT_UNVERIFIED,
    EXIT_USAGE,
    CommandError,
    NotANodeError,
    OptionError,
)
from masterless.cli.http_requests import (
    FailoverAddresses,
    cluster_view,
    make_request_sender,
    send_command,
    send_request,
)
from masterless.cli.options import JSON_HELP
from masterless.cli.output import print_result, print_streaming_line, warn
from masterless.cli.parser import Commands, wait_a_second
from tui.terminal import is_ansi_terminal

MODES: Final = ("unbounded", "shed", "demand")
START_TIMEOUT_S: Final = 3.0
"""Seconds that `start` waits for the pipeline's definition to reach the nodes of its stages."""
START_POLL_PERIOD_S: Final = 0.1
_START_OPTIONS: Final = ("--mode", "--on", "--rate", "--cost-ms", "--limit", "--for", "--worker")
FLOW_EPILOG: Final = """\
For example, `flow 7500 start quiz --on n1 n2 n3` starts a pipeline with a producer of 1,000 items per second
on n1, a stage that takes 5 ms per item on n2, and a fast consumer on n3. Each additional node adds an
intermediate stage. To define any other pipeline, POST it to /flows as JSON. The exit status is 1 if a
pipeline is stalled because one of its nodes is down or a link between its stages is broken. It is 4 if the only
problem is that the command can't read a node that might be running. start exits with 1 if a stage's node is down.
start and stop name any node on which they can't confirm the change, and exit with 4.
"""


class _NodeReports(NamedTuple):
    """The responses to `GET /flows`, by node. The node that the user specified comes first."""

    responses: dict[str, dict[str, Any] | None]
    addresses: dict[str, str]
    unread: dict[str, str]
    """The cause for each unread node that its peers consider alive."""


def add_flow_command(commands: Commands) -> None:
    command = commands.add("flow", flow_command, "Show, start or stop stream-processing pipelines")
    command.epilog = FLOW_EPILOG
    command.reserve_failure_status(lambda args: not args.act)
    add_optional_address(command)
    command.add_flag("--json", JSON_HELP)
    command.add_argument(
        "act",
        nargs="?",
        choices=("start", "stop"),
        help="Start or stop a pipeline, which requires an ADDRESS (default: show all pipelines)",
    )
    command.add_argument(
        "name", nargs="?", metavar="NAME", help="Name of the pipeline to start or stop"
    )
    command.add_flag("--watch", "Print the pipelines' statistics every second")
    add = command.add_argument_group("options for start").add_argument
    add(
        "--mode",
        choices=MODES,
        default="demand",
        help="Overload strategy: 'unbounded' queues every item, 'shed' drops items when a queue is full, and 'demand' applies backpressure (default: demand)",
    )
    add(
        "--on",
        nargs="+",
        metavar="NODE",
        help="Nodes that run the stages, in order from producer to consumer",
    )
    for option, default, text in (
        ("--rate", 1_000, "Number of items that the producer generates per second (default: 1000)"),
        (
            "--cost-ms",
            5,
            "Processing time per item in each intermediate stage, in milliseconds (default: 5)",
        ),
        (
            "--limit",
            0,
            "Rate limit of each intermediate stage, in items per second (default: 0, no limit)",
        ),
        (
            "--max-demand",
            1_000,
            "Maximum number of items that a stage can have requested or queued (default: 1000)",
        ),
        ("--queue-max", 1_000, "Maximum queue length of a stage in shed mode (default: 1000)"),
    ):
        add(option, type=int, default=default, metavar="N", help=text)
    add(
        "--for",
        dest="lasting",
        type=int,
        default=0,
        metavar="SECONDS",
        help="Stop producing items after this many seconds (default: 0, run until stopped)",
    )
    add(
        "--worker",
        default="",
        metavar="NAME",
        help="Name of a worker that the intermediate stages share with other stages on the same node (default: one worker per stage)",
    )
    limit = command.limit_options
    limit(["--watch"], "without start or stop", lambda args: not args.act)
    limit(_START_OPTIONS, "to `start NAME`", lambda args: args.act == "start")
    limit(["--max-demand"], "to start with --mode demand", lambda args: _starts(args, "demand"))
    limit(["--queue-max"], "to start with --mode shed", lambda args: _starts(args, "shed"))


def _starts(args: argparse.Namespace, mode: str) -> bool:
    return args.act == "start" and args.mode == mode


def flow_command(args: argparse.Namespace) -> ExitStatus:
    if args.act:
        return _start_or_stop_pipeline(args)
    from cluster.observe.wording.layout import output_width
    from cluster.runtime.clock import now
    from masterless.cli.text.flow import PipelineMonitor
    from masterless.cli.text.json_text import to_json

    if args.watch and not args.json and is_ansi_terminal():
        return _watch_in_place(args.address)
    history = PipelineMonitor()
    for number, pipelines in enumerate(_poll_every_second(args.address)):
        if number and not args.json:
            print_streaming_line("")
        if isinstance(pipelines, CommandError):
            warn(str(pipelines))
            continue
        lines = history.record_and_format(pipelines, now(), output_width())
        print_result(to_json(pipelines) if args.json else lines, streaming=args.watch)
        if not args.watch:
            return _exit_status(pipelines)
    return EXIT_OK


def _exit_status(report: dict[str, Any]) -> ExitStatus:
    """Return the exit status for a report. A stage on a node that only this command can't read might
    be running.
    """
    from masterless.cli.text.flow import stalled_pipelines

    if not stalled_pipelines(report):
        return EXIT_OK
    stalled_nodes = {node for flow in report["flows"] for node in flow["stalled_at"]}
    return EXIT_UNVERIFIED if stalled_nodes.issubset(report["unread"]) else EXIT_FAILURE


def _watch_in_place(address: str) -> ExitStatus:
    from cluster.runtime.clock import now
    from masterless.cli.redrawn_screen import RedrawnScreen
    from masterless.cli.text.flow import PipelineMonitor

    history, screen = PipelineMonitor(), RedrawnScreen()
    for pipelines in _poll_every_second(address):
        if isinstance(pipelines, CommandError):
            screen.draw(str(pipelines).splitlines())
        else:
            screen.draw(history.record_and_format(pipelines, now(), screen.width))
    return EXIT_OK


def _poll_every_second(address: str) -> Iterator[dict[str, Any] | CommandError]:
    """Yield the pipelines or the error of each poll. Only the first poll raises its error."""
    addresses = FailoverAddresses(address)
    yield _fetch_pipelines(address)
    while True:
        wait_a_second()
        yield addresses.query_with_failover(
            lambda at: _fetch_pipelines_and_learn_peers(addresses, at)
        )


def _start_or_stop_pipeline(args: argparse.Namespace) -> ExitStatus:
    if not args.name:
        raise OptionError(f"{args.act} requires the name of a pipeline")
    if args.act == "stop":
        return _stop_pipeline(args)
    if not args.on or len(args.on) < 2:
        raise OptionError("starting a pipeline requires at least two nodes, for example --on n1 n2")
    return _start_pipeline(args)


def _start_pipeline(args: argparse.Namespace) -> ExitStatus:
    """Declare a pipeline, and wait until its stages run. The command checks every node for the name,
    because a node that is cut off would accept it, and replace the other pipeline after the heal.
    """
    from cluster.observe.state.nodes.missed_nodes import MissedNodes

    reports = _read_nodes(args.address)
    if nodes := _nodes_with_pipeline(reports, args.name):
        message = (
            f"pipeline {args.name} is already running, according to {', '.join(nodes)}. Stop it "
            "before you start it again."
        )
        raise CommandError(message, EXIT_USAGE, "rejected")
    down, unread = _classify_silent_nodes(args.address, reports)
    missed = MissedNodes()
    missed.add([name for name in down if name in args.on], "not running", "failed")
    advice = "Start each node of the pipeline, or choose other nodes."
    require_all_nodes(missed, f"pipeline {args.name} was not started, because it needs", advice)
    send_command(args.address, "POST", "/flows", build_pipeline_request(args))
    waiting = _wait_for_stages(args, [name for name in args.on if name not in unread])
    missed.add(waiting, "the definition has not arrived", "outcome-unknown")
    # Even a node without a stage might have another pipeline of this name.
    missed.add_unread(unread)
    watch = f"{args.prog} flow {shlex.quote(address_to_type(args.address))} --watch"
    problem = f"pipeline {args.name} was declared, but its start is unconfirmed on"
    require_all_nodes(missed, problem, f"To monitor it, run: {watch}")
    return _print_outcome(args, f"Started pipeline {args.name}. To monitor it, run: {watch}")


def _wait_for_stages(args: argparse.Namespace, nodes: list[str]) -> list[str]:
    """Return those of `nodes` that haven't confirmed the pipeline within `START_TIMEOUT_S`."""
    deadline = time.monotonic() + START_TIMEOUT_S
    while True:
        with suppress(CommandError):  # The pipeline is declared, so an error leaves it unconfirmed.
            confirmed = _nodes_with_pipeline(_read_nodes(args.address), args.name)
            nodes = [name for name in nodes if name not in confirmed]
        if not nodes or time.monotonic() >= deadline:
            return nodes
        time.sleep(START_POLL_PERIOD_S)


def _stop_pipeline(args: argparse.Namespace) -> ExitStatus:
    """Stop a pipeline on each node that has it, because the nodes might be cut off from each other."""
    from urllib.parse import quote

    from cluster.observe.state.nodes.missed_nodes import MissedNodes
    from cluster.util.grammar import counted
    from masterless.cli.text.flow import (
        count_queued_items,
        merge_pipeline_reports,
        running_definition,
    )

    reports = _read_nodes(args.address)
    _, unread = _classify_silent_nodes(args.address, reports)
    missed = MissedNodes()
    problem = f"pipeline {args.name} might be running on"
    advice = "Repeat the command when every node responds."
    nodes = _nodes_with_pipeline(reports, args.name)
    if not nodes:
        missed.add_unread(unread)
        require_all_nodes(missed, problem, advice)
        raise CommandError(f"no pipeline named {args.name!r} is running.", EXIT_USAGE, "rejected")
    path = "/flows/" + quote(args.name, safe="")
    stop = partial(send_request, method="DELETE", path=path, ok_statuses=(200, 404))
    # Status 404 means that the stop has already arrived from a peer. An error of the first node, such
    # as a token that can't write, ends the command before it changes anything.
    stop(reports.addresses[nodes[0]])
    for name in nodes[1:]:
        with record_failure(missed, name):
            stop(reports.addresses[name])
    for response in reports.responses.values():
        if definition := running_definition(response, args.name):
            missed.add_unread(s["node"] for s in definition["stages"] if s["node"] in unread)
    require_all_nodes(missed, problem, f"The other nodes have stopped it. {advice}")
    queued = count_queued_items(merge_pipeline_reports(reports.responses), args.name)
    discarded = f" and discarded about {counted(queued, 'queued item')}"
    message = f"Stopped pipeline {args.name}{discarded if queued else ''}."
    return _print_outcome(args, message, discarded=queued)


def _nodes_with_pipeline(reports: _NodeReports, name: str) -> list[str]:
    from masterless.cli.text.flow import running_definition

    return [node for node, each in reports.responses.items() if running_definition(each, name)]


def _classify_silent_nodes(address: str, reports: _NodeReports) -> tuple[list[str], list[str]]:
    """Return the unread nodes that are down, and the unread nodes that might be running."""
    from cluster.observe.state.nodes.missed_nodes import has_no_process
    from cluster.values.members import NodeId

    silent = [name for name, response in reports.responses.items() if response is None]
    if not silent:
        return [], []
    for name, cause in reports.unread.items():
        warn(f"warning: cannot read {name}: {cause}")
    view, now = cluster_view(address)
    down = [name for name in silent if has_no_process(view, NodeId(name), now)]
    return down, [name for name in silent if name not in down]


def _print_outcome(args: argparse.Namespace, message: str, **counts: int) -> ExitStatus:
    from masterless.cli.text.json_text import to_json

    document = {"name": args.name, "action": args.act, **counts}
    return print_result(to_json(document) if args.json else [message])


def build_pipeline_request(args: argparse.Namespace) -> dict[str, object]:
    """Build the request body for `POST /flows` from the command-line options."""
    first, *inner, last = args.on
    cost = {"cost_us": args.cost_ms * 1_000, "limit_per_s": args.limit, "worker": args.worker}
    relays = [
        {"name": f"work{number}", "kind": "relay", "node": node, **cost}
        for number, node in enumerate(inner, 1)
    ]
    sink: dict[str, object] = {"name": "sink", "kind": "consumer", "node": last}
    return {
        "name": args.name,
        "way": args.mode,
        "stages": [
            {"name": "source", "kind": "producer", "node": first, "rate_per_s": args.rate},
            *relays,
            sink if relays else {**sink, **cost},
        ],
        "max_demand": args.max_demand,
        "queue_max": args.queue_max,
        "lasting_us": args.lasting * 1_000_000,
    }


def _fetch_pipelines_and_learn_peers(failover: FailoverAddresses, address: str) -> dict[str, Any]:
    from masterless.cli.cluster_queries import fetch_peer_addresses

    failover.add(fetch_peer_addresses(send_request, address))
    return _fetch_pipelines(address)


def _fetch_pipelines(address: str) -> dict[str, Any]:
    from masterless.cli.text.flow import merge_pipeline_reports

    reports = _read_nodes(address)
    return merge_pipeline_reports(reports.responses) | {"unread": reports.unread}


def _read_nodes(address: str) -> _NodeReports:
    from cluster.client.failure_table import explain_member_failure
    from masterless.cli.cluster_queries import query_each_node

    def fetch(send: Any, node_address: str) -> tuple[str, dict[str, Any]]:
        try:
            return node_address, parse_json(send(node_address, "GET", "/flows", b"", {})[2])
        except ValueError:
            raise NotANodeError(node_address) from None

    unread: dict[str, str] = {}

    def explain(name: str, failure: RequestFailure) -> None:
        unread[name] = explain_member_failure(name, failure)

    answers = query_each_node(fetch, make_request_sender(address), address, CommandError, explain)
    if not answers:
        raise NotANodeError(address)
    reports = _NodeReports(dict.fromkeys(answers), {}, unread)
    for name, answer in answers.items():
        if answer is not None:
            reports.addresses[name], reports.responses[name] = answer
    return reports
