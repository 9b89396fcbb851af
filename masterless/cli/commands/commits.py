"""The `commits` command, which shows which copy of a data directory is the most recent."""

from __future__ import annotations

import os
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from cluster.observe.wording.layout import format_table
from masterless.cli.errors import EXIT_FAILURE, exit_on_error
from masterless.cli.options import JSON_HELP
from masterless.cli.output import print_result

if TYPE_CHECKING:
    import argparse

    from cluster.util.errors import ExitStatus
    from masterless.cli.parser import Commands


class _Directory(NamedTuple):
    path: str
    node: str | None
    """The name of the directory's node, or None if the directory has lost its identity file."""
    commits: int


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
        "The command verifies each copy, and doesn't change it."
    )


def commits_command(args: argparse.Namespace) -> ExitStatus:
    # Other commands would load LMDB and msgspec for nothing while the parser is built.
    from cluster.runtime.storage.commit_count import read_commit_count
    from cluster.runtime.storage.datadir import StoreError, read_identity
    from masterless.cli.text.json_text import to_json

    rows: list[_Directory] = []
    with exit_on_error(EXIT_FAILURE, StoreError):
        for path in args.directories:
            commits, identity = read_commit_count(path), read_identity(Path(path))
            shown = os.fsencode(path).decode(errors="replace")
            rows.append(_Directory(shown, identity.name if identity else None, commits))
    if args.json:
        return print_result(to_json({"directories": [row._asdict() for row in rows]}))
    table = [
        [row.node or "unknown", str(row.commits), " ".join(row.path.splitlines())] for row in rows
    ]
    return print_result(format_table([["node", "commits", "directory"], *table]))
