"""The `commits` command, which shows which copy of a data directory is the most recent."""

from __future__ import annotations

from typing import TYPE_CHECKING

from tui.cli.errors import EXIT_FAILURE, exit_on_error
from tui.cli.options import JSON_HELP
from tui.cli.output import print_result
from tui.cli.text.json_text import to_json

if TYPE_CHECKING:
    import argparse

    from cluster.errors import ExitStatus
    from tui.cli.parser import Commands


def add_commits_command(commands: Commands) -> None:
    command = commands.add(
        "commits", commits_command, "Count the commits in copies of a node's data directory"
    )
    command.add_argument(
        "directories",
        nargs="+",
        metavar="DIR",
        help="Data directory of a stopped node, or a copy of it",
    )
    command.add_flag("--json", JSON_HELP)
    command.epilog = (
        "Among the copies of one node's data directory, the most recent copy has the most commits. "
        "The command doesn't change the directories."
    )


def commits_command(args: argparse.Namespace) -> ExitStatus:
    # Other commands would load LMDB for nothing while the parser is built.
    from cluster.runtime.storage.commit_count import read_commit_count
    from cluster.runtime.storage.datadir import StoreError

    with exit_on_error(EXIT_FAILURE, StoreError):
        counts = {directory: read_commit_count(directory) for directory in args.directories}
    if args.json:
        rows = [{"path": path, "commits": count} for path, count in counts.items()]
        return print_result(to_json({"directories": rows}))
    width = len(str(max(counts.values())))
    return print_result([f"{count:>{width}}  {path}" for path, count in counts.items()])
