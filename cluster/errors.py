"""The base class of errors that callers tell apart by a stable kind instead of by their message."""

from __future__ import annotations

from typing import Generic, Literal, TypeVar

Kind = TypeVar("Kind", bound=str)


class ClassifiedError(Exception, Generic[Kind]):
    """An error whose cause has a stable code. Logic reads `kind`, and only people read the message."""

    def __init__(self, *args: object, kind: Kind | Literal["other"] = "other") -> None:
        super().__init__(*args)
        self.kind: Kind | Literal["other"] = kind
