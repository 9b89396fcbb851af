"""Exit statuses and exceptions of the commands."""

from __future__ import annotations

from collections.abc import Generator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final, Literal

from cluster.util.errors import ExitStatus

if TYPE_CHECKING:
    from cluster.values.observer.request_failures import RequestFailure

EXIT_OK: Final = 0
EXIT_FAILURE: Final = 1
"""Exit status when a command fails or finds the cluster unhealthy."""
EXIT_USAGE: Final = 2
EXIT_UNREACHABLE: Final = 3
"""Exit status when no node responds at the given address, or an error leaves a check without a result."""
EXIT_UNVERIFIED: Final = 4
"""Exit status when a result lacks some of its evidence, or a change might have been applied."""
EXIT_SIBLINGS: Final = 5
"""Exit status when `kv get` finds several concurrent values."""
INTERRUPTED: Final = 130


CommandErrorKind = Literal[
    "usage", "failed", "rejected", "connection-refused", "hangs", "no-node", "no-answer", "tls",
    "outcome-unknown", "gossip-port", "route-failed",
]  # fmt: skip
"""The class of a failure.

- usage: the arguments or the settings are invalid.
- failed: the command was valid but didn't succeed.
- rejected: a node responded with an error.
- connection-refused: nothing listens at the address.
- hangs: the server accepted the connection but didn't respond in time.
- no-node: the server is not a masterless node.
- tls: the server's certificate was rejected.
- outcome-unknown: a change was sent, and might have been applied.
- gossip-port: the address is a node's gossip address instead of its HTTP address.
- route-failed: the route of `--via` doesn't work, so the state of the nodes is unknown.
- no-answer: no node responded, for any other reason.
"""
_KIND_OF_STATUS: Final[dict[int, CommandErrorKind]] = {
    EXIT_USAGE: "usage",
    EXIT_UNREACHABLE: "no-answer",
}


class CommandError(Exception):
    """An error that terminates a command. Callers should check `code` and `kind` rather than the
    message.
    """

    def __init__(
        self, message: str, code: ExitStatus, kind: CommandErrorKind | None = None
    ) -> None:
        """Create an error with the exit status `code`. If `kind` is omitted, it is derived from the
        exit status.
        """
        super().__init__(message)
        self.code = code
        self.kind: CommandErrorKind = kind or _KIND_OF_STATUS.get(code, "failed")
        self.by_address: dict[str, CommandError] = {}
        """The error of each address that was tried, if no node could be read."""
        self.failure: RequestFailure | None = None
        """The cause, if a request to a masterless node has failed."""

    @property
    def is_node_unavailable(self) -> bool:
        """Whether the same query can succeed later, or on another node."""
        return self.code == EXIT_UNREACHABLE or isinstance(self, OverloadError)


class UnknownClusterError(CommandError):
    """Raised for a name that none of the clusters in config.toml has."""


class OverloadError(CommandError):
    """Raised when a node rejects a request because it has too many connections or requests."""

    def __init__(self, message: str) -> None:
        super().__init__(message, EXIT_FAILURE, "rejected")


class OptionError(CommandError):
    """Raised for arguments that the parser accepts, but that the command can't use."""

    def __init__(self, message: str) -> None:
        super().__init__(message, EXIT_USAGE)


@contextmanager
def exit_on_error(exit_status: ExitStatus, *error_types: type[Exception]) -> Generator[None]:
    """Convert the given exceptions into a `CommandError` with the same message."""
    try:
        yield
    except error_types as error:
        raise CommandError(str(error), exit_status) from None


def with_address_errors(error: CommandError, by_address: dict[str, CommandError]) -> CommandError:
    """Return `error` with the result of each address. The message lists them if there are several."""
    if len(by_address) > 1:
        lines = [
            text if at in (text := str(each)) else f"{at}: {text}"
            for at, each in by_address.items()
        ]
        lines += [] if any(str(error) in line for line in lines) else [str(error)]
        heading = f"none of the {len(by_address)} addresses can be read:"
        error = CommandError("\n  ".join([heading, *lines]), error.code, error.kind)
    error.by_address = by_address
    return error


class NoAnswerError(CommandError):
    """Raised when no node responds at an address."""

    def __init__(
        self, message: str, failure_type: str = "", kind: CommandErrorKind | None = None
    ) -> None:
        """Create the error. `failure_type` is `REFUSES`, `HANGS` or empty."""
        super().__init__(message, EXIT_UNREACHABLE, kind)
        self.how = failure_type


class NotANodeError(CommandError):
    """Raised when the server at an address is not a masterless node."""

    def __init__(self, address: str, status: int = 200) -> None:
        """Create the error. `status` is the HTTP status with which the server has responded."""
        advice = (
            "Use a node's HTTP address, which `up` and `node` print at startup. For another "
            f"system, add its scheme, as in couchdb://{address} or etcd://{address}."
        )
        evidence = "" if status in (0, 200) else f" (HTTP status {status})"
        message = f"the server at {address} is not a masterless node{evidence}. {advice}"
        super().__init__(message, EXIT_UNREACHABLE, "no-node")
