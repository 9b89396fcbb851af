"""Decides whether this node was started with the wrong architecture or fixed master.

Every push/pull carries its sender's ring options. A node is wrong if more than half of all ring
members share one other architecture. Dead members count towards that total, so that a minority can't
take a node out of service. A process with which a majority has ever agreed is never wrong, so that
several wrong nodes can't outvote the cluster that they join.

Another `--replicas` makes no node wrong, because a rolling change passes through that state.
"""

from __future__ import annotations

from collections import Counter

from cluster.config import Config
from cluster.membership.member_table import MemberTable
from cluster.messages import Refusal
from cluster.values.members import MemberState, NodeId
from cluster.values.ring_options import differing_options, ring_options, without_replicas


class OptionVotes:
    def __init__(self, roster: MemberTable, config: Config) -> None:
        kind, founders = config.architecture.kind, config.architecture.founders
        self.own_options = ring_options(kind, config.ring.replicas, founders)
        self.is_contested = False
        """Whether a peer has announced another architecture, and no majority has agreed with this
        process yet. Only such a node can be wrong.
        """
        self._roster = roster
        self._votes: dict[NodeId, tuple[int, str]] = {}
        """The boot epoch and the options of each member. Earlier releases send no options."""
        self._is_confirmed = False

    def record(self, name: NodeId, epoch: int, options: str) -> None:
        if name not in self._roster.claims or self._votes.get(name) == (epoch, options):
            return
        self._votes[name] = epoch, options
        if self._is_confirmed:
            return
        counts = self._count_architectures()
        agreeing = 1 + counts.pop(without_replicas(self.own_options), 0)
        self._is_confirmed = agreeing > 1 and 2 * agreeing > self._member_count()
        self.is_contested = bool(counts) and not self._is_confirmed

    def forget(self, name: NodeId) -> None:
        self._votes.pop(name, None)

    def options_of(self, name: NodeId) -> str | None:
        """Return the options of a member's latest process, or None if it hasn't announced any."""
        epoch, options = self._votes.get(name, (None, ""))
        claim = self._roster.claims.get(name)
        return options if claim is not None and claim.epoch == epoch else None

    def differs_from(self, name: NodeId) -> bool:
        return self.options_of(name) not in (None, "", self.own_options)

    def has_differing_peer(self) -> bool:
        """Return whether a running peer has any other ring option."""
        return any(map(self.differs_from, self._roster.peers(MemberState.SUSPECT)))

    def error(self) -> str:
        """Return the reason why this node must not serve clients, or an empty string."""
        if not self.is_contested:
            return ""
        own, members = without_replicas(self.own_options), self._member_count()
        for other, count in self._count_architectures().items():
            if other != own and 2 * count > members:
                used, needed = differing_options(own, other), differing_options(other, own)
                return f"it uses {used}, but {count} of {members} nodes use {needed}"
        return ""

    def refusal(self) -> Refusal | None:
        """Return the response to a client's request for a key or a room, if this node is wrong."""
        if not (error := self.error()):
            return None
        detail = f"not applied: this node is out of service, because {error}. Use another node"
        return Refusal(503, "wrong options", detail)

    def _member_count(self) -> int:
        return len({self._roster.me, *self._roster.ring_members()})

    def _count_architectures(self) -> Counter[str]:
        options = filter(None, map(self.options_of, self._roster.ring_members()))
        return Counter(map(without_replicas, options))
