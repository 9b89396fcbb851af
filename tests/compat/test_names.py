"""The names, signatures and commands of earlier releases are still accepted."""

from __future__ import annotations

import argparse
import json
from collections.abc import Iterator
from pathlib import Path
from pkgutil import resolve_name
from typing import Any

import pytest

from cluster.compat.restore import ROWS
from cluster.compat.tables import MOVED, RENAMED
from tests.compat.names import old, problems
from tests.compat.support import each_release_with

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")


@each_release_with("names.txt")
def test_every_name_can_be_used_as_before(release: Path) -> None:
    found = list(problems(release / "names.txt"))
    assert not found, "\n".join(found)


@each_release_with("manual_names.txt")
def test_every_name_in_the_manual_can_be_used_as_before(release: Path) -> None:
    """The check covers the Python names in the manual, and also the attributes and methods of
    the documented types that the API returns.
    """
    found = list(problems(release / "manual_names.txt"))
    assert not found, "\n".join(found)


def test_tables_refer_to_names_that_exist() -> None:
    targets = [f"{module}:{name}" for module, names in RENAMED.items() for name in names]
    for module in MOVED:
        successor, names = MOVED.get(module) or ("", {})
        if successor != "-":
            targets.append(f"{successor}:")
        targets += [":".join(target) for target in names.values()]
    with_path = ("object", "property", "overload", "wrapper", "removed")
    targets += [row.argument for row in ROWS.values() if row.kind in with_path]
    for target in targets:
        resolve_name(target)


def subcommands(parser: argparse.ArgumentParser) -> dict[str, argparse.ArgumentParser]:
    groups = (a for a in parser._actions if isinstance(a, argparse._SubParsersAction))
    return {name: inner for group in groups for name, inner in group.choices.items()}


def options(parser: argparse.ArgumentParser) -> dict[str, argparse.Action]:
    """Return the arguments by flag. Positional arguments are called `#1`, `#2` and so on."""
    actions = [a for a in parser._actions if not isinstance(a, argparse._SubParsersAction)]
    positional = [action for action in actions if not action.option_strings]
    flags = {flag: action for action in actions for flag in action.option_strings}
    return flags | {f"#{number}": action for number, action in enumerate(positional, 1)}


def option_problems(parser: argparse.ArgumentParser, before: dict[str, Any]) -> Iterator[str]:
    current = options(parser)
    for flag in before.keys() - current.keys():
        yield f"{flag} is missing"
    for flag, action in current.items():
        row = before.get(flag, {})
        if action.required and action.nargs not in ("?", "*") and not row.get("required"):
            yield f"{flag} is now required"
        if not row:
            continue
        wider = {"1": "?+", "0": "?"}.get(row["values"], "")
        if ("1" if action.nargs is None else str(action.nargs)) not in {row["values"], "*", *wider}:
            yield f"{flag} takes another number of values"
        if action.choices and (lost := set(row.get("choices", ())) - set(map(str, action.choices))):
            yield f"{flag} rejects {sorted(lost)}"


@each_release_with("commands.json")
def test_every_command_flag_and_choice_is_accepted(release: Path) -> None:
    found: list[str] = []
    for command, before in json.loads((release / "commands.json").read_text("utf-8")).items():
        parser = old("masterless:parser")(command.split()[:1], "masterless")
        for word in command.split():
            parser = subcommands(parser)[word]
        found += [f"{command}: {problem}" for problem in option_problems(parser, before)]
    assert not found, "\n".join(found)
