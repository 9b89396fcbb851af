"""The `flow` command, which shows, starts and stops pipelines."""

from __future__ import annotations

import argparse
import shlex
from collections.abc import Iterator
from typing import Any, Final

from cluster.util.errors import ExitStatus
from cluster.util.input_limits import parse_json
from cluster.values.observer.request_failures import RequestFailure
from masterless.cli.argument_types import address_to_type
from masterless.cli.default_address import add_optional_address
from masterless.cli.errors import (
    EXIT_FAILURE,
    EXIT_OK,
    EXIT_UNVERIFIED,
    CommandError,
    NotANodeError,
    OptionError,
)
from masterless.cli.http_requests import (
    FailoverAddresses,
    make_request_sender,
    send_command,
    send_request,
)
from masterless.cli.options import JSON_HELP
from masterless.cli.output import print_result, print_streaming_line, warn
from masterless.cli.parser import Commands, wait_a_second
from tui.terminal import is_ansi_terminal

MODES: Final = ("unbounded", "shed", "demand")
_START_OPTIONS: Final = ("--mode", "--on", "--rate", "--cost-ms", "--limit", "--for", "--worker")
FLOW_EPILOG: Final = """\
For example, `flow 7500 start quiz --on n1 n2 n3` starts a pipeline with a producer of 1,000 items per second
on n1, a stage that takes 5 ms per item on n2, and a fast consumer on n3. Each additional node adds an
intermediate stage. To define any other pipeline, POST it to /flows as JSON. The exit status is 1 if a
pipeline is stalled because one of its nodes is down or a link between its stages is broken. It is 4 if the only
problem is that the command can't read a node that might be running.
"""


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
    from urllib.parse import quote

    if not args.name:
        raise OptionError(f"{args.act} requires the name of a pipeline")
    if args.act == "stop":
        from cluster.observe.view.format import counted
        from masterless.cli.text.flow import count_queued_items

        queued = count_queued_items(_fetch_pipelines(args.address), args.name)
        send_command(args.address, "DELETE", "/flows/" + quote(args.name, safe=""))
        discarded = f" and discarded about {counted(queued, 'queued item')}"
        message = f"Stopped pipeline {args.name}{discarded if queued else ''}."
        return _print_outcome(args, message, discarded=queued)
    if not args.on or len(args.on) < 2:
        raise OptionError("starting a pipeline requires at least two nodes, for example --on n1 n2")
    send_command(args.address, "POST", "/flows", build_pipeline_request(args))
    watch = f"{args.prog} flow {shlex.quote(address_to_type(args.address))} --watch"
    return _print_outcome(args, f"Started pipeline {args.name}. To monitor it, run: {watch}")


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
    from cluster.client.failure_table import explain_member_failure
    from masterless.cli.cluster_queries import query_each_node
    from masterless.cli.text.flow import merge_pipeline_reports

    def fetch(send: Any, node_address: str) -> dict[str, Any]:
        try:
            return parse_json(send(node_address, "GET", "/flows", b"", {})[2])
        except ValueError:
            raise NotANodeError(node_address) from None

    unread: dict[str, str] = {}

    def explain(name: str, failure: RequestFailure) -> None:
        unread[name] = explain_member_failure(name, failure)

    responses = query_each_node(fetch, make_request_sender(address), address, CommandError, explain)
    if not responses:
        raise NotANodeError(address)
    report = merge_pipeline_reports({str(name): response for name, response in responses.items()})
    return report | {"unread": unread}
