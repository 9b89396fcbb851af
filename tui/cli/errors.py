"""Exit statuses, and the errors that end a command."""

from __future__ import annotations

from typing import Final, Literal

FINE: Final = 0
NOT_FINE: Final = 1
"""What was asked about is not fine."""
WRONG_CALL: Final = 2
NO_ANSWER: Final = 3
"""Nothing answered there."""
INTERRUPTED: Final = 130


CommandErrorKind = Literal[
    "usage", "failed", "rejected", "connection-refused", "hangs", "no-node", "no-answer", "tls",
    "outcome-unknown", "gossip-port",
]  # fmt: skip
"""The class of a failure.

- usage: the arguments or the settings are invalid.
- failed: the command was valid but didn't succeed.
- rejected: a node responded with an error.
- connection-refused: nothing listens at the address.
- hangs: the server accepted the connection but didn't respond in time.
- no-node: the server is not a masterless node.
- tls: the server's certificate was rejected.
- outcome-unknown: a change was sent, and no response arrived.
- gossip-port: the address is a node's gossip address instead of its HTTP address.
- no-answer: no node responded, for any other reason.
"""
_KIND_OF_STATUS: Final[dict[int, CommandErrorKind]] = {WRONG_CALL: "usage", NO_ANSWER: "no-answer"}


class CommandError(Exception):
    """An error that ends a command. Logic reads `code` and `kind`, and only people read the text."""

    def __init__(self, sentence: str, code: int, kind: CommandErrorKind | None = None) -> None:
        """`code` is the exit status. By default, `kind` is the general kind for that status."""
        super().__init__(sentence)
        self.code = code
        self.kind: CommandErrorKind = kind or _KIND_OF_STATUS.get(code, "failed")


class NoAnswerError(CommandError):
    """No node responds at an address."""

    def __init__(self, sentence: str, how: str = "", kind: CommandErrorKind | None = None) -> None:
        """`how` is the value that facts store for the failure: `REFUSES`, `HANGS` or empty."""
        super().__init__(sentence, NO_ANSWER, kind)
        self.how = how


class NotANodeError(CommandError):
    """The server at an address is not a masterless node."""

    def __init__(self, at: str) -> None:
        where = "look for it in what `up` printed"
        sentence = f"something answers at {at} that is no node's window; {where}"
        super().__init__(sentence, NO_ANSWER, "no-node")
