"""The interface between a node and its architecture.

A policy decides which node is master and which node may execute an operation. The coordinator calls
`Policy.admit_operation` for each operation. All architecture-specific storage, messages and timers belong to
the policy, so no other component depends on the architecture. The five architectures share
membership, storage, networking and clients, so a comparison between them measures only the policy.
"""

from __future__ import annotations

from typing import Final, Protocol

from cluster.protocol.inputs import TimerKey
from cluster.protocol.messages import (
    Accept,
    Accepted,
    CopyPage,
    CopyRequest,
    Heartbeat,
    HeartbeatAck,
    Relayed,
    Vote,
    VoteRequest,
)
from cluster.protocol.records.versions import Versions
from cluster.protocol.store.operations import Operation
from cluster.values.members import NodeId
from cluster.values.snapshot import NO_MASTER, FollowedMaster, VotingState

KeyPositions = frozenset[tuple[int, bytes]]
"""Keys as (partition, scan position), which identifies a key even if its record is unreadable."""
NO_KEYS: Final[KeyPositions] = frozenset()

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
"""A message between the policies of two nodes. `Relay` is handled as a client request instead."""


class Policy(Protocol):
    """The architecture-specific behaviour of a node."""

    @property
    def merges(self) -> bool:
        """Whether replicas merge their data, which enables hints, transfers and anti-entropy."""
        ...

    def stores_vote(self) -> bool:
        """Return whether the disk records this node as a voter. Called before `boot`."""
        ...

    def boot(self) -> None:
        """Start the policy, after the node has restored its member list."""
        ...

    def admit_operation(self, op: Operation) -> bool:
        """Return whether the coordinator should execute the operation now, on the key's owners.

        If the result is False, the policy is responsible for finishing the operation. It may
        forward, queue, reject or execute it.
        """
        ...

    def obstacle(self, unreachable: frozenset[NodeId]) -> str:
        """Return why no admitted operation can succeed, or an empty string. `unreachable` has the
        live members that don't respond to this node.
        """
        ...

    def expired(self, op: Operation) -> None:
        """Finish a client operation that timed out after this policy took it over from the
        coordinator.
        """
        ...

    def peer_lost(self, name: NodeId) -> None:
        """Handle a broken connection to a member, whose pending responses may never arrive."""
        ...

    def timer(self, key: TimerKey) -> None:
        """Handle the expiry of a timer with the key `("policy", *words)`."""
        ...

    def on_message(self, body: PolicyMessage, sender: NodeId) -> None:
        """Handle a message from another node's policy."""
        ...

    def damaged(self, keys: KeyPositions = NO_KEYS) -> None:
        """Handle the discovery of corrupt records on this node's disk. `keys` is empty if the
        affected keys are unknown.
        """
        ...

    def accept_loss(self) -> None:
        """Serve the remaining copies of the keys that corrupt records have made unavailable."""
        ...

    def discarded_writes(self) -> int:
        """Return the number of acknowledged writes that this node has discarded since the last
        `accept_loss`.
        """
        ...

    def blocked_keys(self) -> int:
        """Return the number of keys that a `failover` master rejects because of corrupt records. A
        `majority` master reports such keys in its `voting_state`.
        """
        ...

    def rule(self) -> FollowedMaster:
        """Return the master that this node currently follows."""
        ...

    def voting_state(self) -> VotingState | None:
        """Return this node's role in elections, or None if the architecture has no voters."""
        ...

    def queued(self) -> int:
        """Return the number of requests in the master's queue."""
        ...

    def listing_obstacle(self) -> str:
        """Return why a list of keys can't rely on this node's records or on its `rule`, or an empty
        string.
        """
        ...

    def committed_versions(self, key: bytes, stored: Versions) -> Versions:
        """Return the versions that this node may reveal, given those on its disk."""
        ...


class Masterless:
    """The policy of the `masterless` architecture, in which any node coordinates any operation."""

    def stores_vote(self) -> bool:
        return False

    merges = True

    def boot(self) -> None:
        pass

    def admit_operation(self, op: Operation) -> bool:
        del op
        return True

    def obstacle(self, unreachable: frozenset[NodeId]) -> str:
        del unreachable
        return ""

    def expired(self, op: Operation) -> None:
        raise AssertionError(f"operation {op.number} was not executed")

    def peer_lost(self, name: NodeId) -> None:
        """Do nothing, because the coordinator handles the member's pending requests."""

    def timer(self, key: TimerKey) -> None:
        """Do nothing, because this policy sets no timers."""

    def on_message(self, body: PolicyMessage, sender: NodeId) -> None:
        """Ignore a message about masters or elections. Only a member that is configured with
        another architecture sends such messages.
        """

    def damaged(self, keys: KeyPositions = NO_KEYS) -> None:
        """Do nothing, because anti-entropy repairs corrupt records."""

    def accept_loss(self) -> None:
        """Do nothing, because a corrupt record never makes its key unavailable."""

    def discarded_writes(self) -> int:
        return 0

    def blocked_keys(self) -> int:
        return 0

    def rule(self) -> FollowedMaster:
        return NO_MASTER

    def voting_state(self) -> VotingState | None:
        return None

    def queued(self) -> int:
        return 0

    def listing_obstacle(self) -> str:
        return ""

    def committed_versions(self, key: bytes, stored: Versions) -> Versions:
        del key
        return stored
