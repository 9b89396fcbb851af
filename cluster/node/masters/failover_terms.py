"""The terms of a `failover` node.

A master stamps its writes with its term, and a follower keeps the records of the current term during
a copy. A master that crashed and used the same term again would leave its followers with records that
it lacks. A node therefore *claims* a term first, and uses the term only once the claim is on disk.

If the disk hangs or rejects the claim, the node doesn't become master, and the next node takes
over.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from cluster.protocol.effects import PutMeta, Records
from cluster.protocol.outbox import Outbox

_TERM_KEY: Final = "reign"
"""Metadata key of the highest known term."""
_TRACKED_TERM_KEY: Final = "tracked-term"
"""Metadata key of a copy of that term, which releases before 0.17 don't update."""


def has_failover_term(records: Records) -> bool:
    """Return whether a data directory has been used by a `failover` master or follower."""
    return bool(records.meta(_TERM_KEY))


class FailoverTerms:
    """The highest term that a node knows, and its claim to a higher one."""

    def __init__(self, out: Outbox, records: Records) -> None:
        self._out = out
        self._records = records
        self.highest = 0
        """The highest term that this node has followed or used."""
        self._claimed = 0
        """The term of the latest claim, which might have been cancelled or rejected."""
        self._on_claim_stored: Callable[[int], None] | None = None

    def boot(self) -> None:
        blob = self._records.meta(_TERM_KEY)
        self.highest = int(blob) if blob and blob.isdigit() else 0

    def is_untracked(self) -> bool:
        """Return whether the stored term is from a release that keeps no history of the writes."""
        return self._records.meta(_TERM_KEY) != self._records.meta(_TRACKED_TERM_KEY)

    @property
    def is_claiming(self) -> bool:
        """Whether a claim is waiting for its commit."""
        return self._on_claim_stored is not None

    def observe(self, term: int) -> None:
        """Record the term of a master. No record of that term reaches the disk before the term."""
        if term > self.highest:
            self.highest = term
            self._save()

    def claim(self, on_stored: Callable[[int], None], *, above: int = 0) -> None:
        """Store a term above `above` and all known terms, and then pass it to `on_stored`. If the
        disk rejects the term, the claim ends without a call.
        """
        term = max(self.highest, above) + 1
        self._claimed, self._on_claim_stored = term, on_stored

        def on_commit(error: str) -> None:
            if self._on_claim_stored is not on_stored:
                return
            self._on_claim_stored = None
            if not error:
                self.highest = term
                on_stored(term)

        self._out.persist(_term_writes(term), on_commit)

    def cancel_claim(self) -> None:
        self._on_claim_stored = None

    def _save(self) -> None:
        self._out.persist_or_repeat(_term_writes(max(self.highest, self._claimed)), self._save)


def _term_writes(term: int) -> tuple[PutMeta, ...]:
    return PutMeta(_TERM_KEY, b"%d" % term), PutMeta(_TRACKED_TERM_KEY, b"%d" % term)
