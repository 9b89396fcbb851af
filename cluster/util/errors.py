"""The base class for errors that have a machine-readable kind."""

from __future__ import annotations

from typing import Generic, Literal, TypeVar

ExitStatus = int
"""The exit status of a command or a process."""
ErrorText = str
"""A message for the user that explains why something failed or was rejected."""

Kind = TypeVar("Kind", bound=str)


class ClassifiedError(Exception, Generic[Kind]):
    """An error with a stable code for its cause. Callers check `kind` instead of parsing the
    message.
    """

    def __init__(self, *args: object, kind: Kind | Literal["other"] = "other") -> None:
        super().__init__(*args)
        self.kind: Kind | Literal["other"] = kind
