"""Steps that make a scripted node a follower, a candidate or a master.

A, B and C are the founders, and D has joined later. B is the master of term 1.
"""

from __future__ import annotations

from typing import Any

from msgspec.structs import replace

from cluster.node.masters.replication import WriteStamp, make_stamped_record
from cluster.protocol.inputs import CorruptionFound
from cluster.protocol.messages import (
    CopyPage,
    CopyRequest,
    Heartbeat,
    HeartbeatAck,
    Vote,
    VoteRequest,
)
from cluster.protocol.records.versions import Versions
from cluster.sim.simulator import START
from cluster.values.members import NodeId
from cluster.values.snapshot import FollowedMaster
from tests.support.scripted import A, B, C, D, ScriptedNode

ORIGIN = 77
DAMAGE = CorruptionFound("record", 0, 1)
"""A corrupt record whose key is unknown."""
Rows = dict[bytes, Versions]


def stamped(term: int, seq: int, master: NodeId = B) -> Versions:
    return make_stamped_record(WriteStamp(term, seq, master), b"%d.%d" % (term, seq), "", START)


def new_node(name: NodeId = A, kind: str = "majority", **settings: Any) -> ScriptedNode:
    architecture = {"kind": kind, "founders": (A, B, C), **settings.pop("architecture", {})}
    return ScriptedNode(name, (A, B, C, D), architecture=architecture, **settings)


def tick(node: ScriptedNode, periods: int = 1) -> None:
    """Let heartbeat periods of 100 ms pass."""
    for _ in range(periods):
        node.fire("policy", "tick")


def finish_reading(node: ScriptedNode) -> None:
    """Resume the work that waits in case a disk read has found corruption."""
    if ("policy", "read") in node.timers:
        node.fire("policy", "read")


def role(node: ScriptedNode) -> str:
    return node.core.policy.voting_state().role


def heartbeat(node: ScriptedNode, sender: NodeId = B, **fields: Any) -> HeartbeatAck | None:
    """Deliver a heartbeat of a confirmed master that serves, and return the response."""
    checksum = node.members.founders.checksum
    body = Heartbeat(1, 1, 1, serves=True, voters=checksum, origin=ORIGIN, confirmed=1)
    if node.config.architecture.kind == "failover":
        body = replace(body, origins=node.core.policy._origins.complete or (ORIGIN,))
    node.receive(sender, replace(body, **fields))
    return next(iter(node.messages(HeartbeatAck)), None)


def request_vote(
    node: ScriptedNode, candidate: NodeId, term: int, *, pre_vote: bool = False, **fields: Any
) -> None:
    body = VoteRequest(term, pre_vote, voters=node.members.founders.checksum)
    node.receive(candidate, replace(body, **fields))


def send_copy(
    node: ScriptedNode, source: NodeId = B, rows: Rows | None = None, **fields: Any
) -> None:
    """Respond to the node's request for a full copy."""
    page = CopyPage(
        node.expect(CopyRequest, source).number, 0, tuple((rows or {}).items()), True, 1
    )
    node.receive(source, replace(page, **fields))
    finish_reading(node)


def follower(rows: Rows | None = None, **settings: Any) -> ScriptedNode:
    """Return a node that has caught up with B."""
    node = new_node(**settings)
    heartbeat(node)
    send_copy(node, B, rows)
    heartbeat(node)
    return node


def campaign(node: ScriptedNode) -> VoteRequest | None:
    """Wait for the longest election timeout, and return the node's pre-vote request."""
    for _ in range(15):
        tick(node)
        if requests := node.messages(VoteRequest):
            return requests[0]
    return None


def vote(node: ScriptedNode, request: VoteRequest, voter: NodeId = B, **fields: Any) -> None:
    """Deliver the vote of an intact voter."""
    checksum = node.members.founders.checksum
    body = Vote(request.term, request.pre_vote, True, 0, intact=True, voters=checksum)
    node.receive(voter, replace(body, **fields))


def stand(node: ScriptedNode, **fields: Any) -> VoteRequest:
    """Let the node win a pre-vote with B, and return its request for real votes."""
    vote(node, campaign(node), **fields)
    return node.expect(VoteRequest, B, C)


def acknowledge(node: ScriptedNode, voter: NodeId = B, **fields: Any) -> None:
    """Acknowledge the latest heartbeat, with all writes that preceded it."""
    latest = node.messages(Heartbeat)[-1]
    node.receive(voter, replace(HeartbeatAck(latest.term, latest.seq, latest.round), **fields))


def master(rows: Rows | None = None, **settings: Any) -> ScriptedNode:
    """Return the serving master of term 2."""
    node = follower(rows, **settings)
    vote(node, stand(node))
    send_copy(node, B, rows)
    acknowledge(node)
    assert node.core.policy.rule() == FollowedMaster(A, 2, True)
    return node
