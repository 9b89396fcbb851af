"""The interface between a node and its architecture: who may accept an operation, and who is master.

The coordinator asks `Policy.takes` for each operation. Everything that an architecture keeps on disk, sends to
other nodes or waits for goes through its policy, so that no other part of a node knows which of the five
architectures it runs. Membership, disks, links and clients are the same for all five, so that a comparison
compares the rule and nothing else.
"""

from __future__ import annotations

from typing import Protocol

from cluster.facts import Outcome, RefusalCode
from cluster.inputs import TimerKey
from cluster.membership.members import MemberState, NodeId
from cluster.membership.membership import Membership
from cluster.messages import (
    Accept,
    Accepted,
    CopyPage,
    CopyRequest,
    GetRequest,
    Heartbeat,
    HeartbeatAck,
    ReadResponse,
    Refusal,
    Relay,
    Relayed,
    Vote,
    VoteRequest,
    WriteResponse,
)
from cluster.outbox import Outbox
from cluster.snapshot import NO_MASTER, FollowedMaster, VotingState
from cluster.store.operations import Operation, Operations

PolicyMessage = (
    Relayed
    | Heartbeat
    | HeartbeatAck
    | Accept
    | Accepted
    | VoteRequest
    | Vote
    | CopyRequest
    | CopyPage
)
"""What policies say to each other. (`Relay` is handled like a client's request.)"""


class Policy(Protocol):
    @property
    def merges(self) -> bool:
        """Whether nodes merge what each holds. Only then are there hints, transfers and hash trees."""
        ...

    def stores_vote(self) -> bool:
        """Return whether the disk records this node as a voter. Called before `boot`."""
        ...

    def boot(self) -> None:
        """The node has started and knows its members again."""
        ...

    def takes(self, op: Operation) -> bool:
        """Whether this node is to carry out the operation now, with the owners on the ring.

        False: the policy forwards, queues, refuses or carries it out itself, and finishes it.
        """
        ...

    def expired(self, op: Operation) -> None:
        """An operation that `takes` kept has timed out: finish it."""
        ...

    def peer_lost(self, name: NodeId) -> None:
        """The connection to a member broke: it may never answer what it was asked."""
        ...

    def timer(self, words: TimerKey) -> None:
        """A timer set as ("policy", *words) came due."""
        ...

    def heard(self, body: PolicyMessage, sender: NodeId) -> None:
        """The policy of another node sent a message."""
        ...

    def damaged(self) -> None:
        """A record on this node's disk was found to be damaged."""
        ...

    def rule(self) -> FollowedMaster:
        """The node that this one takes for the master."""
        ...

    def voting_state(self) -> VotingState | None:
        """Return this node's part in elections, or None if the architecture has no voters."""
        ...

    def queued(self) -> int:
        """The number of requests that wait for the master's one process."""
        ...


class Masterless:
    def stores_vote(self) -> bool:
        return False

    """The fifth architecture: any node takes any operation, and the ring says who holds the data."""

    merges = True

    def boot(self) -> None:
        pass

    def takes(self, op: Operation) -> bool:
        del op
        return True

    def expired(self, op: Operation) -> None:
        raise AssertionError(f"operation {op.number} was not carried out")

    def peer_lost(self, name: NodeId) -> None:
        """The coordinator answers what the member was asked."""

    def timer(self, words: TimerKey) -> None:
        """Sets none."""

    def heard(self, body: PolicyMessage, sender: NodeId) -> None:
        """Ignored: that member is configured for another architecture."""

    def damaged(self) -> None:
        """Comparing hash trees repairs it."""

    def rule(self) -> FollowedMaster:
        return NO_MASTER

    def voting_state(self) -> VotingState | None:
        return None

    def queued(self) -> int:
        return 0


class ForwardedRequests:
    """Forwards requests to the master, and answers them when the master does not.

    Each request is sent to one master, once: another try might do it again. If the master is gone before it
    has answered, nobody knows whether a write was done. A request that was never sent is refused for certain.
    """

    def __init__(self, out: Outbox, members: Membership, operations: Operations) -> None:
        self._out = out
        self._members = members
        self._operations = operations

    def pass_on(self, op: Operation, master: NodeId) -> None:
        """Forward to the master. Refused if there is none, or if it is believed gone."""
        if op.reply_to.relayed:
            why = f"{self._out.name} is not the master"
            self.refuse(op, "not the master", why)
            return
        state = self._members.state(master)
        if state is None or state > MemberState.SUSPECT:
            gone = f"the master, {master}, is believed {state.word}" if state else ""
            self.refuse(op, "no master", gone or "no master is known")
            return
        op.relayed_to = master
        body = Relay(op.number, op.request)
        address = self._members.address(master)
        key = op.request.key
        self._out.send(master, address, "stream", body, traced=op.traced, key=key)

    def refuse(self, op: Operation, error: RefusalCode, why: str) -> None:
        """Finish an operation that was certainly not done."""
        is_read = isinstance(op.request, GetRequest)
        done = "not read" if is_read else "not written"
        outcome: Outcome = "failed" if is_read else "not written"
        self._operations.finish(op, Refusal(503, error, f"{done}: {why}"), outcome)

    def doubt(self, op: Operation, why: str) -> None:
        """Finish an operation that may have been done."""
        if isinstance(op.request, GetRequest):
            self._operations.finish(op, Refusal(503, "no answer", f"not read: {why}"), "failed")
            return
        context = op.versions.context
        maybe = WriteResponse("maybe written", tuple(op.done), op.primaries, context, 0, why)
        self._operations.finish(op, maybe, "maybe written")

    def answered(self, body: Relayed, sender: NodeId) -> None:
        op = self._operations.open.get(body.number)
        if op is None or op.relayed_to != sender:
            return
        match body.response:
            case ReadResponse(versions) as response:
                op.versions, op.done = versions, list(response.replicas)
                live = any(s.value is not None for s in versions.siblings)
                self._operations.finish(op, response, "ok" if live else "absent")
            case WriteResponse() as response:
                op.done, op.primaries = list(response.replicas), response.primaries
                outcome: Outcome = "ok" if response.outcome == "ok" else "maybe written"
                self._operations.finish(op, response, outcome)
            case Refusal() as response:
                read = isinstance(op.request, GetRequest)
                self._operations.finish(op, response, "failed" if read else "not written")

    def lost(self, name: NodeId) -> None:
        """The connection to a node broke: nobody knows what became of the requests sent to it."""
        for op in list(self._operations.open.values()):
            if op.relayed_to == name:
                self.doubt(op, f"the master, {name}, was lost before it answered")

    def expired(self, op: Operation, here: str = "") -> None:
        """The master has not answered in time. `here`: why, if this node is the master."""
        if here and not op.relayed_to:
            self.doubt(op, op.trouble or here)
            return
        self.doubt(op, f"the master, {op.relayed_to}, has not answered in time")
