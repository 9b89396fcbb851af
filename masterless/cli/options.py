"""Options that several commands share, and the objects that are built from them."""

from __future__ import annotations

import argparse
import os
import sys
from collections.abc import Callable, Generator
from contextlib import contextmanager
from importlib import import_module
from typing import TYPE_CHECKING, Final

from cluster.observe.polling.registry import ENGINES, SecretFileOption, example_addresses
from masterless.cli.appearance_names import GLYPHS, THEMES
from masterless.cli.argument_types import (
    address,
    parse_node_address,
    parse_output_file,
    parse_partition_count,
    parse_replica_count,
    parse_seconds,
    port,
)
from masterless.cli.errors import EXIT_FAILURE, EXIT_USAGE, CommandError, OptionError, exit_on_error
from masterless.cli.output import print_streaming_line, say, warn
from masterless.cli.parser import CommandHandler, Parser
from tui.terminal import is_ansi_terminal

if TYPE_CHECKING:
    from cluster.util.glyphs import GlyphSet
    from masterless.cli.plain_log import LogFile
    from tui.draw.themes import AppearanceOptions
    from tui.web.dashboard_page import DashboardPage


ARCHITECTURES: Final = ("single", "primary", "failover", "majority", "masterless")
"""Copy of `cluster.config.ArchitectureName`, which is too slow to import for `--help`."""
APPEARANCE_OPTIONS: Final = ("--theme", "--glyphs", "--reduced-motion")
DASHBOARD_OPTIONS: Final = ("--theme", "--reduced-motion")
"""The appearance options that plain text doesn't use."""


WHERE: Final = (
    "HTTP address of a node as HOST:PORT, a cluster name from config.toml, or the URL of an external "
    f"system ({', '.join(example_addresses())})"
)
"""Help for the address argument of the commands that also support external systems."""
ADDRESS_HELP: Final = "HTTP address of any node as HOST:PORT, or a cluster name from config.toml"
JSON_HELP: Final = "Print the result as JSON"
ARCHITECTURE_HELP: Final = f"Cluster architecture: {', '.join(ARCHITECTURES)} (default: masterless)"
DURATION_HELP: Final = "Stop after this many seconds (default: run until interrupted)"
PLAIN_HELP: Final = "Print events as plain text instead of opening the dashboard"


def add_address_argument(
    parser: Parser, *, json: bool = False, allow_external: bool = False
) -> None:
    """Add the ADDRESS argument to a command's parser. If `json` is true, also add `--json`. If
    `allow_external` is true, the address may refer to an external system, such as Redis.
    """
    parse, help_text = (address, WHERE) if allow_external else (parse_node_address, ADDRESS_HELP)
    parser.add_argument("address", type=parse, metavar="ADDRESS", help=help_text)
    add_address_alias(parser)
    if json:
        parser.add_argument("--json", action="store_true", help=JSON_HELP)


def add_address_alias(parser: Parser) -> None:
    """Accept the ADDRESS argument as `--at ADDRESS` too, which is the form that `kv` requires."""
    parser.add_positional_alias("--at", "Alternative to the ADDRESS argument")


def add_node_address_option(parser: Parser, help_text: str = ADDRESS_HELP) -> None:
    parser.add_argument(
        "--at", type=parse_node_address, required=True, metavar="ADDRESS", help=help_text
    )


def add_duration_option(parser: Parser, help_text: str = DURATION_HELP) -> None:
    parser.add_argument(
        "--for", type=parse_seconds, dest="lasting", metavar="SECONDS", help=help_text
    )


def add_credential_options(parser: Parser) -> None:
    """Add the options that specify credential files for external systems, such as Redis. Each file
    name is appended to the cluster address as a query parameter. Also add `--via` and `--map`.
    """
    add_route_options(parser)
    files: dict[str, dict[str, SecretFileOption]] = {}
    for scheme, engine in ENGINES.items():
        if not engine.same_as:
            files.setdefault(engine.file.option, {})[scheme] = engine.file
    for option, by in files.items():
        text = ". ".join(f"{scheme}:// addresses: {file.text}" for scheme, file in by.items())
        parser.add_argument(f"--{option}", metavar="FILE", help=text)
    run: CommandHandler = parser.get_default("run")

    def run_with_credentials(args: argparse.Namespace) -> int:
        from urllib.parse import quote

        for option, by in files.items():
            given = getattr(args, option.replace("-", "_"))
            if given is None:
                continue
            named = (args.address or "").partition("://")[0]
            file = by.get(ENGINES[named].same_as or named) if named in ENGINES else None
            if file is None:
                examples = " and ".join(
                    f"{scheme}://{ENGINES[scheme].short_address_syntax}" for scheme in by
                )
                raise OptionError(f"--{option} can be used only with {examples}")
            joint = "&" if "?" in args.address else "?"
            args.address = f"{args.address}{joint}{file.option}={quote(given)}"
        return run(args)

    parser.set_defaults(run=run_with_credentials)


def add_route_options(parser: Parser) -> None:
    """Add `--via` and `--map` to a command that reads a whole cluster."""
    parser.add_argument(
        "--via",
        metavar="ROUTE",
        help="Route to the cluster: ssh://[USER@]HOST[:PORT], socks5://HOST:PORT or k8s://[CONTEXT/]NAMESPACE?selector=LABELS",
    )
    parser.add_argument(
        "--map",
        action="append",
        dest="maps",
        metavar="ANNOUNCED=LOCAL",
        help="Address to use in place of an announced one, each as HOST or HOST:PORT (can be repeated)",
    )


def add_appearance_options(parser: Parser) -> None:
    """Add `--theme`, `--glyphs` and `--reduced-motion` to a command that opens a dashboard."""
    parser.add_argument(
        "--theme",
        choices=THEMES,
        metavar="NAME",
        help=f"Colour theme: {', '.join(THEMES)} (default: dark, or light on a light terminal)",
    )
    parser.add_argument(
        "--glyphs",
        choices=GLYPHS,
        metavar="SET",
        help=f"Character set for charts and symbols: {', '.join(GLYPHS)} (default: unicode)",
    )
    parser.add_argument(
        "--reduced-motion",
        action="store_true",
        help="Disable animations and update metrics only once per second",
    )


def appearance_from_args(
    args: argparse.Namespace, *, query_terminal: bool = True
) -> AppearanceOptions:
    """Return the dashboard's appearance, as set by the command-line options and the user's
    settings.

    If `query_terminal` is true, the defaults are detected by querying this terminal. The dashboard's modules
    are imported during the wait for the terminal's response.
    """
    from masterless.cli.settings import settings
    from tui.terminal import has_light_background, supports_unicode

    chosen = settings().choices
    theme, glyphs = args.theme or chosen.get("theme"), args.glyphs or chosen.get("glyphs")
    motion = "reduced" if args.reduced_motion else chosen.get("motion")
    if query_terminal and glyphs is None and not supports_unicode(sys.__stdout__):
        glyphs = "ascii"
    if (
        query_terminal
        and theme is None
        and has_light_background(os.environ, lambda: import_module("tui.app"))
    ):
        theme = "light"
    from tui.draw.themes import GLYPHS as SETS
    from tui.draw.themes import MOTION, THEMES
    from tui.draw.themes import AppearanceOptions as Options

    return Options(
        palette=THEMES[theme] if theme else None,
        glyphs=SETS[glyphs] if glyphs else None,
        motion=MOTION[motion] if motion else None,
    )


def add_replicas_option(parser: Parser) -> None:
    parser.add_argument(
        "--replicas",
        type=parse_replica_count,
        metavar="N",
        help="Number of replicas of each key, from 1 to 9; the default quorums are a majority of them (default: 3)",
    )


def replicas_from_args(args: argparse.Namespace, node_count: int) -> int | None:
    """Return the value of `--replicas`. Raise `CommandError` if the cluster can't honour it."""
    if args.replicas is not None and args.architecture not in (None, "masterless"):
        message = (
            f"--replicas applies only to the masterless architecture, not to {args.architecture}"
        )
        raise OptionError(message)
    if args.replicas is not None and args.replicas > node_count:
        message = f"--replicas {args.replicas} needs at least {args.replicas} nodes, but the cluster has {node_count}"
        raise OptionError(message)
    return args.replicas


def add_partitions_option(parser: Parser) -> None:
    parser.add_argument(
        "--partitions",
        type=parse_partition_count,
        metavar="N",
        help="Number of partitions, a power of two up to 4096 (default: 8 in the dashboard of a masterless cluster with up to 8 nodes and 2 or 3 replicas, and otherwise at least 64)",
    )


def add_log_option(parser: Parser) -> None:
    parser.add_argument(
        "--log",
        type=parse_output_file,
        metavar="FILE",
        help="Also write all events to FILE, one per line",
    )


def open_log(args: argparse.Namespace) -> LogFile | None:
    if not args.log:
        return None
    from masterless.cli.plain_log import LogFile as Log

    try:
        return Log(args.log)
    except OSError as error:
        raise CommandError(f"{args.log}: {error.strerror or error}", EXIT_USAGE) from None


def text_glyphs(args: argparse.Namespace) -> GlyphSet:
    """Return the character set for pictures that are printed as lines. Invalid settings cause only
    a warning, once for each command, because scripts rely on plain output.
    """
    from masterless.cli.settings import settings
    from tui.draw.themes import GLYPHS as SETS

    if args.glyphs is None:
        try:
            args.glyphs = settings().choices.get("glyphs", "block")
        except CommandError as error:
            warn(f"warning: the appearance settings are ignored: {error}")
            args.glyphs = "block"
    return SETS[args.glyphs]


def make_line_printer(
    log: LogFile | None, *, ignore_closed_pipe: bool = False
) -> Callable[[str], None]:
    """Return a function that prints a line and also writes it to `log`. By default, a closed output
    pipe stops the command. If `ignore_closed_pipe` is true, a closed pipe is ignored.
    """

    def print_and_log_line(line: str) -> None:
        (say if ignore_closed_pipe else print_streaming_line)(line)
        if log is not None:
            log.write(line)

    return print_and_log_line


HERE: Final = "127.0.0.1"
"""Default listen address for `--serve`, reachable only from this machine."""


def add_serve_options(parser: Parser) -> None:
    parser.add_argument(
        "--serve",
        type=port,
        metavar="PORT",
        help="Also serve the dashboard as a web page on PORT (0 selects a free port)",
    )
    parser.add_argument(
        "--host", metavar="HOST", help=f"Listen address for --serve (default: {HERE})"
    )


def create_browser_page(
    args: argparse.Namespace,
    title: str,
    *,
    allow_faults: bool = False,
    is_demo: bool = False,
    simulated: bool = False,
    recording_path: str = "",
) -> DashboardPage | None:
    """Create the browser version of the dashboard, or return None if `--serve` wasn't given. If
    `allow_faults` is true, viewers with a token can inject faults. Only the demo and a simulation,
    which have generated data, can be watched without a token.
    """
    if args.serve is None and args.host is not None:
        raise OptionError("--host requires --serve PORT")
    if args.serve is None:
        return None
    if getattr(args, "plain", False):
        raise OptionError("--serve cannot be used with --plain")
    from tui.web.dashboard_page import DashboardPage

    return DashboardPage(
        args.host or HERE,
        args.serve,
        title,
        is_public=is_demo or simulated,
        can_inject_faults=allow_faults,
        simulated=simulated,
        appearance=appearance_from_args(args, query_terminal=False),
        recording_path=recording_path,
    )


@contextmanager
def serve_errors_as_command_errors() -> Generator[None]:
    """Convert a failure of the web server into a `CommandError`."""
    from tui.web.options import ServeError

    with exit_on_error(EXIT_FAILURE, ServeError):
        yield


def limit_to_dashboard(command: Parser, *options: str) -> None:
    """Declare the options that have no effect when the command prints plain text."""

    def opens_dashboard(args: argparse.Namespace) -> bool:
        return args.serve is not None or (not args.plain and is_ansi_terminal())

    condition = "to a dashboard, which needs a terminal and no --plain"
    command.limit_options([*options, *DASHBOARD_OPTIONS], condition, opens_dashboard)
