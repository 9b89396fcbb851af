"""Sends a change to several nodes, and fails the command unless the change has reached them all."""

from __future__ import annotations

from collections.abc import Generator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

from masterless.cli.errors import EXIT_FAILURE, EXIT_UNVERIFIED, CommandError

if TYPE_CHECKING:
    from cluster.observe.state.nodes.missed_nodes import MissedNodes

STATUS_OF_OUTCOME: Final = {"failed": EXIT_FAILURE, "outcome-unknown": EXIT_UNVERIFIED}


@contextmanager
def record_failure(missed: MissedNodes, name: str) -> Generator[None]:
    """Add a node to `missed` if the enclosed request fails, so that the later nodes get the change."""
    try:
        yield
    except CommandError as error:
        is_unknown = error.kind == "outcome-unknown"
        missed.add([name], str(error), "outcome-unknown" if is_unknown else "failed")


def require_all_nodes(missed: MissedNodes, problem: str, advice: str) -> None:
    """Raise a `CommandError` if a node was missed. The nodes' names follow the text of `problem`."""
    if missed.reasons:
        message = f"{problem} {missed.describe()}. {advice}"
        raise CommandError(message, STATUS_OF_OUTCOME[missed.outcome], missed.outcome)
