"""Compares the claims of one verdict with the results of the requests that followed it."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Final, Literal, NamedTuple

from masterless.cli.text.status_report import Status
from tests.system.truth.drill.promises.claims import Claim, only_holders, read_claims
from tests.system.truth.drill.promises.clients import OK, Batch

Category = Literal["false promise", "false exit 0", "false only holder", "too pessimistic"]
FORBIDDEN: Final[tuple[Category, ...]] = ("false promise", "false exit 0", "false only holder")
"""The errors that no verdict may have."""
PESSIMISTIC_MAX: Final = 0.01
"""The share of too pessimistic verdicts at which a range of seeds fails."""


class Truth(NamedTuple):
    """What the simulator knows about the moment of a verdict."""

    batches: list[Batch]
    recently_failed: Collection[str]
    """The nodes through which the background traffic has just failed."""
    has_lost_disk: bool


class Error(NamedTuple):
    category: Category
    text: str


def wrong_claims(status: Status, truth: Truth) -> list[Error]:
    checks = (_false_promises, _false_exit_status, _false_only_holders, _pessimism, _silence)
    return [error for check in checks for error in check(status, truth)]


def _batches_of(claim: Claim, truth: Truth) -> list[Batch]:
    return [each for each in truth.batches if each.node in claim.nodes and each.kind in claim.kinds]


def _false_promises(status: Status, truth: Truth) -> Iterator[Error]:
    for claim in read_claims(status).all_succeed:
        if failing := [str(each) for each in _batches_of(claim, truth) if each.failed]:
            yield Error("false promise", f"{claim.source}, but {'; '.join(failing)}")


def _false_exit_status(status: Status, truth: Truth) -> Iterator[Error]:
    failing = [str(each) for each in truth.batches if each.kind == "stored reads" and each.failed]
    if status.fine and failing:
        yield Error("false exit 0", "; ".join(failing))


def _false_only_holders(status: Status, truth: Truth) -> Iterator[Error]:
    """Every acknowledged write is on two disks, so one unread node can't have the only copy."""
    unread = [node.name for node in status.nodes if not node.reporting]
    if truth.has_lost_disk or len(unread) != 1 or status.architecture != "masterless":
        return
    if unread in only_holders(status):
        yield Error("false only holder", f"{unread[0]} is the only absent disk")


def _pessimism(status: Status, truth: Truth) -> Iterator[Error]:
    claims = read_claims(status)
    for claim in claims.some_fail:
        has_failure = any(each.failed for each in _batches_of(claim, truth))
        if not has_failure and set(claim.nodes).isdisjoint(truth.recently_failed):
            names = " ".join(claim.nodes)
            yield Error("too pessimistic", f"{claim.source}, but none fail through {names}")
    for claim in claims.all_fail:
        if served := [str(each) for each in _batches_of(claim, truth) if each.results[OK]]:
            yield Error("too pessimistic", f"{claim.source}, but only {'; '.join(served)}")


def _silence(status: Status, truth: Truth) -> Iterator[Error]:
    """A verdict that promises nothing is never false, so it must promise what all reports show."""
    read = {node.name for node in status.nodes if node.reporting}
    if truth.has_lost_disk or truth.recently_failed:
        return
    if any(each.failed or each.node not in read for each in truth.batches):
        return
    for claim in read_claims(status).all_succeed:
        if "stored reads" in claim.kinds:
            read.difference_update(claim.nodes)
    if read:
        names = " ".join(sorted(read))
        yield Error("too pessimistic", f"every request succeeds, but isn't promised for {names}")
