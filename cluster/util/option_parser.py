"""The base of the argument parsers."""

from __future__ import annotations

import argparse
import re
from typing import Any


class OptionParser(argparse.ArgumentParser):
    """An argument parser in which a subclass can forbid the abbreviation of an option."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        # As in Python 3.14, a negative amount such as `-1h` is an argument, and not an option.
        self._negative_number_matcher = re.compile(r"-\.?[0-9]")
        if self.add_help:
            self._option_string_actions["--help"].help = "Show this help message and exit"

    def _can_abbreviate(self, action: argparse.Action) -> bool:  # noqa: ARG002
        """Return whether a prefix of an option's name can select the option."""
        return True

    def _get_option_tuples(self, option_string: str) -> Any:
        matches = super()._get_option_tuples(option_string)
        return [match for match in matches if self._can_abbreviate(match[0])]
