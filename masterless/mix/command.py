"""The options of `mix`."""

from __future__ import annotations

import argparse
import re
from pathlib import Path

from cluster.util.errors import ExitStatus
from masterless.cli.argument_types import parse_node_count, parse_seconds, parse_whole_number
from masterless.cli.errors import OptionError
from masterless.cli.options import APPEARANCE_OPTIONS, add_appearance_options
from masterless.cli.parser import Commands, run_async

_REQUIRED_BY = {
    "check": ("inject", "timeout", "json", "max-outage", "shared-path", "strict"),
    "workload": ("rate", "max-outage"),
}


def add_mix_command(commands: Commands) -> None:
    parser = commands.add(
        "mix", mix_command, "Run your Elixir project as a local cluster, and inject faults into it"
    )
    add = parser.add_argument
    add("project", nargs="?", type=Path, default=Path(), metavar="DIR",
        help="Directory of the Mix project (default: the current directory)")  # fmt: skip
    add("--nodes", type=parse_node_count, metavar="N",
        help="Number of nodes, from 1 to 30 (default: 3, or one for each of --names)")  # fmt: skip
    add("--names", metavar="NAME,...",
        help="Node names, each as NAME or NAME@HOST (default: n1@127.0.0.1, n2@127.0.0.1, ...)")  # fmt: skip
    add("--no-connect", action="store_true",
        help="Let the application connect and reconnect the nodes, for example with libcluster")  # fmt: skip
    add("--default-ticktime", action="store_true",
        help="Keep OTP's net_ticktime of 60 seconds, instead of shortening it to 4")  # fmt: skip
    add("--env", action="append", type=_check_variable, metavar="NAME=VALUE",
        help="Environment variable for the nodes, in which {port} is the node's PORT and {node} is "
        "its number. Can be repeated. Example: 'HTTP_PORT={port}'")  # fmt: skip
    add("--from", metavar="GIT_REF",
        help="Git revision or directory of the version that the nodes start on. A restart upgrades a "
        "node to the working tree, and --check tests a rolling deploy and its rollback")  # fmt: skip
    add("--workload", type=Path, metavar="FILE.exs",
        help="File that defines Workload.write(id) and Workload.read(id), which run on every node "
        "to detect lost writes. It writes to the database that the project is configured to use")  # fmt: skip
    add("--rate", type=_parse_rate, metavar="N",
        help="Writes per second through each node, from 1 to 500 (default: 10)")  # fmt: skip
    add("--record", type=Path, metavar="FILE.rec", help="Also record the run to a new file")
    add("--payloads", action="store_true",
        help="Include the values inside messages and errors in recordings, screenshots and "
        "--json, which otherwise have only names, tags and sizes")  # fmt: skip
    add("--check", action="store_true",
        help="Inject faults without the dashboard. Exit with 1 unless the cluster recovers, and "
        "otherwise with 4 (Unverified) unless a workload's writes were all read back")  # fmt: skip
    add("--inject", action="append", nargs="+", metavar=("SECOND", "FAULT"),
        help="Inject a fault at the given second of --check. Can be repeated. Examples: '5 kill n3', "
        "'9 start n3', '5 split n3', '20 heal' (default: a kill, a rolling restart, a split and a pause)")  # fmt: skip
    add("--timeout", type=parse_seconds, metavar="SECONDS",
        help="Longest time that --check waits for the cluster to settle, for writes to reach every "
        "node, and for a node to shut down, which gets at least 60 seconds (default: 30)")  # fmt: skip
    add("--max-outage", type=parse_seconds, metavar="SECONDS",
        help="Longest time for which a running node may acknowledge no write in --check (default: no limit)")  # fmt: skip
    add("--shared-path", action="append", type=Path, metavar="PATH",
        help="File or directory that the nodes share in production too, such as a network file "
        "system. Its files don't make --check unverified. Can be repeated")  # fmt: skip
    add("--strict", action="store_true",
        help="Make an unverified --check exit with 1, and start a node alone even without a "
        "workload. With --from, also fail for a name that ends with the old version, and for "
        "errors between the two versions in the rollback")  # fmt: skip
    add("--json", action="store_true", help="Print the result of --check as JSON")
    add_appearance_options(parser)
    parser.limit_options(APPEARANCE_OPTIONS, "without --check", lambda args: not args.check)


def _parse_rate(text: str) -> int:
    return parse_whole_number(text, 1, 500, "rate", "a whole number from 1 to 500")


def _check_variable(text: str) -> str:
    name, separator, value = text.partition("=")
    unknown = re.search(r"\{(?!port\}|node\})[A-Za-z]\w*\}", value)
    if not separator or not re.fullmatch(r"[A-Za-z_][A-Za-z0-9_]*", name):
        problem = f"{text!r} is not NAME=VALUE, such as 'HTTP_PORT={{port}}'"
    elif name == "PORT" and value != "{port}":
        problem = "each node gets its own PORT. To choose the first one, set PORT in your shell"
    elif name.startswith("MASTERLESS_") or name == "ERL_EPMD_PORT":
        problem = f"masterless sets {name} itself. Use another variable"
    elif unknown:
        problem = f"unknown placeholder {unknown[0]}. Use {{port}} or {{node}}"
    else:
        return text
    raise argparse.ArgumentTypeError(problem)


def mix_command(args: argparse.Namespace) -> ExitStatus:
    for required, options in _REQUIRED_BY.items():
        for option in options:
            if getattr(args, option.replace("-", "_")) and not getattr(args, required):
                raise OptionError(f"--{option} requires --{required}")
    from masterless.mix.run import run_mix_project

    return run_async(run_mix_project(args))
