"""Eight bugs that `test_planted` injects to check that the simulator detects them.

Each context manager patches one protocol function. The product has no switch for any of them.
"""

from __future__ import annotations

from collections.abc import Generator
from contextlib import contextmanager
from typing import Any

import pytest

from cluster.protocol.membership.membership import Membership
from cluster.protocol.membership.suspicion import Suspicions
from cluster.protocol.outbox import OnPersisted, Outbox
from cluster.protocol.store import replica
from cluster.protocol.store.hints import Hints
from cluster.protocol.store.operations import Operation, WriteRequest
from cluster.protocol.store.transfer import Transfers
from cluster.protocol.store.writes import Writes
from cluster.runtime.http_api import routes_kv
from cluster.values.members import MemberState, NodeId


@contextmanager
def acknowledge_before_fsync() -> Generator[None]:
    """Make a replica acknowledge a write before it is durable."""
    honest = Outbox.persist

    def hasty(self: Outbox, writes: Any, then: OnPersisted | None = None) -> None:
        honest(self, writes)
        if then is not None:
            then("")

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Outbox, "persist", hasty)
        yield


@contextmanager
def new_owner_readable_at_once() -> Generator[None]:
    """Make a new owner serve reads before it has merged the data of the former owners."""
    honest = Transfers.reconcile_with_ring

    def hasty(self: Transfers, **how: Any) -> None:
        honest(self, **how)
        self.receiving.clear()

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Transfers, "reconcile_with_ring", hasty)
        yield


@contextmanager
def dead_accepted_from_push_pull() -> Generator[None]:
    """Apply a "dead" state from a push-pull membership sync directly, as if it had arrived by
    gossip.
    """
    honest = Membership.apply_peer_update

    def credulous(
        self: Membership, record: Any, via: Any, teller: Any, *evidence: Any, **options: Any
    ) -> None:
        dead = via == "pushpull" and record.state is MemberState.DEAD and record.name != self.me
        known = self.records.get(record.name)
        if dead and (known is None or record.precedence_key > known.precedence_key):
            getattr(self, "_apply_update")(record, via, teller)  # noqa: B009
        else:
            honest(self, record, via, teller, *evidence, **options)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Membership, "apply_peer_update", credulous)
        yield


@contextmanager
def version_actor_reused_after_a_wipe() -> Generator[None]:
    """Make a replica use its node name as its version vector ID, even after its disk is wiped."""

    def forgetful(_held: Any, node: str, *_rest: Any) -> str:
        return f"{node}.0.0"

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(replica, "actor_id_for_write", forgetful)
        yield


@contextmanager
def update_forwarded_twice() -> Generator[None]:
    """Resend a counter or set update to the next replica after a timeout, so that the update can be
    applied twice.
    """
    honest = Writes.replace_replica

    def eager(self: Writes, op: Operation, request: WriteRequest, silent: NodeId) -> None:
        if op.forwarded_to:
            getattr(self, "_forward")(op, request)  # noqa: B009
        else:
            honest(self, op, request, silent)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Writes, "replace_replica", eager)
        yield


@contextmanager
def refused_connection_means_nothing() -> Generator[None]:
    """Ignore refused connections when calculating the suspicion timeout."""

    def deaf(self: Suspicions, name: NodeId) -> None:
        return None

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Suspicions, "on_connection_refused", deaf)
        yield


@contextmanager
def hint_dropped_on_restart() -> Generator[None]:
    """Skip loading the stored hints after a restart."""

    def forgetful(self: Hints) -> None:
        return None

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Hints, "load", forgetful)
        yield


@contextmanager
def write_identifiers_ignored() -> Generator[None]:
    """Treat each attempt that a client sends as a new write."""

    def ignore(*_request: object) -> None:
        return None

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(routes_kv, "parse_write_id", ignore)
        yield
