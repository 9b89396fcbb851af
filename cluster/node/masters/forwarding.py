"""Tracks the requests that a node has relayed to its master."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from cluster.facts.node import Outcome, RefusalCode
from cluster.protocol.membership.membership import Membership
from cluster.protocol.messages import (
    GetRequest,
    ReadResponse,
    Refusal,
    Relay,
    Relayed,
    WriteResponse,
)
from cluster.protocol.outbox import Outbox
from cluster.protocol.records.versions import Versions, has_value
from cluster.protocol.store.operations import DataRequest, OpenOperations, Operation
from cluster.values.members import MemberState, NodeId
from cluster.values.snapshot import FollowedMaster, VotingState

FAILOVER_CONDITIONS_PROTOCOL: Final = 17
"""The first protocol whose `failover` master evaluates a condition. An older master returns 501."""


class ForwardedRequests:
    """Requests that this node has forwarded to the master.

    Each request is forwarded only once, because a retry could apply it twice. If the master fails
    before it responds, the outcome of a write is unknown. A request that was never sent is rejected
    with a definite error.
    """

    def __init__(self, out: Outbox, members: Membership, operations: OpenOperations) -> None:
        self._out = out
        self._members = members
        self._operations = operations

    def forward_to_master(self, op: Operation, master: NodeId) -> None:
        """Forward an operation to the master, or reject it if no live master is known."""
        if op.reply_to.relayed:
            reason = f"{self._out.name} is not the master"
            self.refuse(op, "not the master", reason)
            return
        if reason := self.describe_missing_master(master):
            self.refuse(op, "no master", reason)
            return
        op.relayed_to = master
        self._operations.send(op, master, Relay(op.number, self._supported_by(master, op.request)))

    def describe_missing_master(self, master: NodeId) -> str:
        """Return why no request is forwarded to this master, or an empty string."""
        record = self._members.records.get(master)
        if record is None:
            return "no master is known"
        if record.state > MemberState.SUSPECT:
            return f"the master, {master}, is marked as {record.label}"
        return ""

    def _supported_by(self, master: NodeId, request: DataRequest) -> DataRequest:
        """Return a request in a form that the master accepts. Under `failover`, a condition comes only
        from a context, which an older master ignores.
        """
        if isinstance(request, GetRequest) or self._out.config.architecture.kind != "failover":
            return request
        protocol = self._members.protocols.get(master)
        if protocol is not None and protocol < FAILOVER_CONDITIONS_PROTOCOL:
            return replace(request, condition=None)
        return request

    def refuse(self, op: Operation, error: RefusalCode, reason: str) -> None:
        """Reject a client operation. The error tells the client that the operation was definitely
        not applied.
        """
        is_read = isinstance(op.request, GetRequest)
        prefix = "not read" if is_read else "not written"
        outcome: Outcome = "failed" if is_read else "not written"
        self._operations.finish(op, Refusal(503, error, f"{prefix}: {reason}"), outcome)

    def finish_with_unknown_outcome(self, op: Operation, reason: str) -> None:
        """Finish an operation that can't complete. The outcome of a write is unknown, unless the
        master had already declined it.
        """
        if isinstance(op.request, GetRequest):
            self._operations.finish(op, Refusal(503, "no answer", f"not read: {reason}"), "failed")
            return
        if op.held_response is not None:
            self.refuse(op, "no master", reason)
            return
        context = op.earlier_context or op.versions.context
        response = WriteResponse("maybe written", tuple(op.done), op.primaries, context, 0, reason)
        self._operations.finish(op, response, "maybe written")

    def on_master_response(self, body: Relayed, sender: NodeId) -> None:
        op = self._operations.open.get(body.number)
        if op is None or op.relayed_to != sender:
            return
        match body.response:
            case ReadResponse(versions) as response:
                op.versions, op.done = versions, list(response.replicas)
                self._operations.finish(op, response, "ok" if has_value(versions) else "absent")
            case WriteResponse() as response:
                op.done, op.primaries = list(response.replicas), response.primaries
                outcome: Outcome = "ok" if response.outcome == "ok" else "maybe written"
                self._operations.finish(op, response, outcome)
            case Refusal() as response:
                is_read = isinstance(op.request, GetRequest)
                self._operations.finish(op, response, "failed" if is_read else "not written")

    def on_peer_lost(self, name: NodeId) -> None:
        """Finish the operations that were forwarded to a node whose connection broke."""
        for op in list(self._operations.open.values()):
            if op.relayed_to == name:
                self.finish_with_unknown_outcome(
                    op, f"the connection to the master, {name}, was lost before it responded"
                )

    def on_timeout(self, op: Operation, local_reason: str = "") -> None:
        """Finish a client operation that timed out.

        If the operation was forwarded, the error says that the master didn't respond. If this node
        is the master, `local_reason` gives the reason to report.
        """
        if local_reason and not op.relayed_to:
            self.finish_with_unknown_outcome(op, op.last_error or local_reason)
            return
        self.finish_with_unknown_outcome(
            op, f"the master, {op.relayed_to}, did not respond in time"
        )


class ForwardingPolicy:
    """The defaults of a `Policy` whose nodes forward requests to a master."""

    merges = False
    _relays: ForwardedRequests

    def stores_vote(self) -> bool:
        return False

    def rule(self) -> FollowedMaster:
        raise NotImplementedError

    def obstacle(self, unreachable: frozenset[NodeId]) -> str:
        rule = self.rule()
        if rule.leads:
            return ""
        if rule.master in unreachable:
            return f"it gets no response from the master, {rule.master}"
        return self._relays.describe_missing_master(rule.master)

    def peer_lost(self, name: NodeId) -> None:
        self._relays.on_peer_lost(name)

    def accept_loss(self) -> None:
        """Do nothing, because a corrupt record never makes its key unavailable."""

    def discarded_writes(self) -> int:
        return 0

    def blocked_keys(self) -> int:
        return 0

    def voting_state(self) -> VotingState | None:
        return None

    def queued(self) -> int:
        return 0

    def listing_obstacle(self) -> str:
        return ""

    def committed_versions(self, key: bytes, stored: Versions) -> Versions:
        del key
        return stored
