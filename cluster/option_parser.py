"""An argument parser in which a new option name never breaks an abbreviation that scripts use."""

from __future__ import annotations

import argparse
from typing import Any, Final

NEWER_OPTIONS: Final = ("--replicas", "--restored", "--json-errors", "--accept-loss", "--tour")
"""Options that share a prefix with an older option of the same command, the oldest first."""


class OptionParser(argparse.ArgumentParser):
    """An argument parser that keeps old option abbreviations working. If an abbreviation matches
    several options, the older option wins.

    An option with two names lists its standard name first and its original name last. For example,
    `--n` still means `--name`, although `--no-leave` is the standard name of `--keep-places`.
    """

    newer_options: tuple[str, ...] = NEWER_OPTIONS
    """A command extends these if it gains an option that other commands have had for longer."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        if self.add_help:
            self._option_string_actions["--help"].help = "Show this help message and exit"

    def _can_abbreviate(self, action: argparse.Action) -> bool:  # noqa: ARG002
        """Return whether a prefix of an option's name can select the option."""
        return True

    def _get_option_tuples(self, option_string: str) -> Any:
        matches = super()._get_option_tuples(option_string)
        matches = [match for match in matches if self._can_abbreviate(match[0])]
        older = [
            match
            for match in matches
            if match[1] == match[0].option_strings[-1] and match[1] not in self.newer_options
        ]
        newer = [match for name in self.newer_options for match in matches if match[1] == name]
        return older or newer[:1] or matches
