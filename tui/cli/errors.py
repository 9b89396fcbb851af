"""Exit statuses, and the errors that end a command."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    pass


FINE: Final = 0
NOT_FINE: Final = 1
"""What was asked about is not fine."""
WRONG_CALL: Final = 2
NO_ANSWER: Final = 3
"""Nothing answered there."""
INTERRUPTED: Final = 130


class CommandError(Exception):
    """One sentence that says what to do next, and the exit code that goes with it."""

    def __init__(self, sentence: str, code: int) -> None:
        super().__init__(sentence)
        self.code = code


class NoAnswerError(CommandError):
    """Nobody answers at an address."""

    def __init__(self, sentence: str, how: str = "") -> None:
        """`how`: what became of the connection, where somebody is there: "refuses connections"."""
        super().__init__(sentence, NO_ANSWER)
        self.how = how


class NotANodeError(CommandError):
    """Something answers at an address that is no node's window."""

    def __init__(self, at: str) -> None:
        where = "look for it in what `up` printed"
        super().__init__(f"something answers at {at} that is no node's window; {where}", NO_ANSWER)
