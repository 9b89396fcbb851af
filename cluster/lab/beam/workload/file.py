"""The user's workload file."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Final

from msgspec import Struct

from cluster.lab.beam.driver import Reply
from cluster.lab.lab_facts import LabError
from cluster.util.text_files import read_text

BYTES_MAX: Final = 2**20
INVARIANT: Final = "masterless_invariant"
"""The name of the optional invariant. The prefix keeps a helper function from matching it."""
ARITIES: Final = {"write": 1, "read": 1, INVARIANT: 0}
"""The functions of `Workload` that masterless calls."""


class WorkloadError(LabError):
    """The workload is wrong, so it can't show whether the application loses data."""

    def __init__(self, message: str) -> None:
        super().__init__(message, kind="bad-workload")


class UnresponsiveError(LabError):
    """The application hangs or has an alarm before any fault, so the workload can't be tried."""

    def __init__(self, problem: str) -> None:
        message = f"The application did not serve the workload before any fault. {problem}."
        super().__init__(message, kind="unresponsive")


class WorkloadFile(Struct, frozen=True):
    path: Path
    source: str
    hides_values: bool = False
    """Whether failures are described by their tags only, as in "returned {:error, _}"."""

    @classmethod
    def read(cls, path: Path, *, hides_values: bool = False) -> WorkloadFile:
        try:
            return cls(path, read_text(path, BYTES_MAX), hides_values)
        except OSError as error:
            reason = error.strerror or str(error)
            raise WorkloadError(f"Cannot read the workload {path}: {reason}.") from None

    def locate(self, function: str) -> str:
        """Return `FILE:LINE` for a function of `Workload`, or for the module if it has none."""
        module = re.search(r"^[ \t]*defmodule\s+Workload[\s,]", self.source, re.MULTILINE)
        if module is None:
            return str(self.path)
        definition = re.compile(rf"^[ \t]*def(p|delegate)?\s+{function}\b", re.MULTILINE)
        found = definition.search(self.source, module.start()) or module
        line = self.source.count("\n", 0, found.start()) + 1
        return f"{self.path}:{line}"

    def defines_privately(self, function: str) -> bool:
        """Return whether the file defines a function with `defp`."""
        return re.search(rf"^[ \t]*defp\s+{function}\b", self.source, re.MULTILINE) is not None

    def describe_failure(self, function: str, reply: Reply) -> str:
        """Describe a failed call, as in "w.exs:3: Workload.read/1 returned nil"."""
        problem, line = self.problem_and_line(reply)
        location = f"{self.path}:{line}" if line.isdecimal() else self.locate(function)
        _, application_line = _failed_lines(reply)
        if application_line:
            location += f", in {application_line}"
        return f"{location}: Workload.{function}/{ARITIES[function]} {problem}"

    def problem_and_line(self, reply: Reply) -> tuple[str, str]:
        """Return what went wrong in a call, and the number of its line if that is known."""
        problem, _, details = reply.text.partition("\n")
        outline = details.partition("\n")[2]
        line, _ = _failed_lines(reply)
        if self.hides_values and outline:
            return outline, line
        return problem, line


def _failed_lines(reply: Reply) -> tuple[str, str]:
    """Return the number of the workload's line that raised, and the application's `FILE:LINE`.
    Either is empty if it is unknown.
    """
    locations = reply.text.partition("\n")[2].partition("\n")[0]
    workload_line, _, application_line = locations.partition(" ")
    return workload_line, application_line
