"""Keeps empty nodes from serving as a new cluster while the nodes with data are stopped.

A `masterless` node with an empty data directory serves and stores nothing until one of these holds:

- A peer that has stored a key has sent its member list.
- Every address in `--join` and every known member has responded, so no disk has any data.

A node without `--join` founds a cluster, and doesn't wait. A node that has left starts with an empty
directory, and waits for the members that it remembers. The wait is on disk, so a restart doesn't end it.

An empty cluster can learn only later of another cluster with the same members, whose keys it would report
as absent. In every architecture, its nodes then serve nothing until an operator has merged the clusters
or accepted the loss (`cluster.protocol.membership.other_clusters`).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from cluster.protocol.effects import PutMeta, Records
from cluster.protocol.membership.absences import absent_holders, stopped_keepers
from cluster.protocol.membership.membership import Membership
from cluster.protocol.messages import PushPull, Refusal
from cluster.protocol.outbox import Outbox
from cluster.values.members import Address, NodeId
from cluster.values.snapshot import OtherClusterNode

_WAITING_KEY: Final = "joining"
"""Metadata key that is set during the wait."""
BEGIN_WAIT: Final = PutMeta(_WAITING_KEY, b"1")
NAMES_MAX: Final = 16
"""Maximum number of awaited nodes that a message names."""


class Admission:
    """The wait of an empty node for its cluster."""

    def __init__(self, out: Outbox, members: Membership) -> None:
        self._out = out
        self._members = members
        self._responded: set[NodeId] = {out.name}
        self._has_peer_with_data = False
        members.other_clusters.on_recorded = self._ask_peers_if_empty
        self.unresolved_seeds: tuple[str, ...] = ()
        """The seeds whose host names have no address. They haven't responded either."""
        self.seeds: Callable[[], dict[Address, NodeId | None]] = dict
        """Callback that returns each seed with the member at that address."""
        self.on_admitted: Callable[[], None] = lambda: None
        """Callback for the end of the wait."""

    def boot(self, records: Records, *, is_new_disk: bool) -> None:
        """Begin or resume the wait of a node that has never stored a key."""
        if self._out.config.architecture.kind != "masterless":
            return
        self._members.is_waiting = bool(records.meta(_WAITING_KEY))
        if is_new_disk and self._members.started_to_join and not self._members.is_waiting:
            self._members.is_waiting = True
            self._out.persist((BEGIN_WAIT,))
        if self._members.is_waiting:
            self._schedule_tick()

    def on_push_pull(self, view: PushPull, sender: NodeId) -> None:
        """Count a peer whose member list has been merged."""
        record = self._members.records.get(sender)
        if record is None:
            return
        self._has_peer_with_data |= view.has_data
        if not self._members.is_waiting:
            return
        self._responded.add(sender)
        if view.has_data or self._has_everyone_responded():
            self._admit()

    def tick(self) -> None:
        """Ask the running members again, because one of them might have stored a key since."""
        members = self._members
        if not members.is_waiting:
            return
        if self._has_everyone_responded():
            self._admit()
            return
        self._schedule_tick()
        self._ask_running_members()

    def _ask_running_members(self) -> None:
        members = self._members
        for name in filter(members.is_alive, members.roster.possible_holders()):
            members.send_push_pull(name)

    def _ask_peers_if_empty(self) -> None:
        """Find out whether only this node lacks keys, and not its whole cluster."""
        if self._find_rival() is not None:
            self._ask_running_members()

    def _find_rival(self) -> OtherClusterNode | None:
        """Return a node of another cluster with the same members, if this cluster is empty."""
        if self._has_peer_with_data or self._members.options.has_data():
            return None
        return self._members.other_clusters.find_with_same_members()

    @property
    def is_out_of_service(self) -> bool:
        return self._members.is_waiting or self._find_rival() is not None

    def _schedule_tick(self) -> None:
        period_us = self._out.config.membership.reconnect_period_us
        self._out.set_timer(("admission",), self._out.now + period_us)

    def _has_everyone_responded(self) -> bool:
        return not (self._members.is_joining or self._awaited())

    def _awaited(self) -> list[str]:
        """Describe each member and each seed that hasn't responded."""
        members = self._members
        silent = (name for name in members.roster.possible_holders() if name not in self._responded)
        return [
            *map(self._describe_member, silent),
            *(address for address, name in self.seeds().items() if name is None),
            *self.unresolved_seeds,
        ]

    def _describe_member(self, name: NodeId) -> str:
        address = self._members.address(name)
        if address == self._members.own_record.gossip:
            return f"{name} (at a new address, because {self._out.name} now uses its old one)"
        return f"{name} at {address}"

    def _admit(self) -> None:
        self._members.is_waiting = False
        self._out.persist((PutMeta(_WAITING_KEY, b""),))
        self.on_admitted()

    def awaited_members(self) -> tuple[NodeId, ...]:
        """Return the absent members that might have the only copies of keys."""
        if self._out.config.architecture.kind != "masterless":
            return ()
        if self._members.is_waiting or stopped_keepers(self._members):
            return tuple(absent_holders(self._members))
        return ()

    def describe_wait(self) -> str:
        """Return the reason why this node serves no requests, or an empty string."""
        if (rival := self._find_rival()) is not None:
            other = f"{rival.name} at {rival.gossip} is in another cluster with the same members"
            return f"it has no data, and {other}"
        if not self._members.is_waiting:
            return ""
        awaited = self._awaited()
        names = ", ".join(awaited[:NAMES_MAX]) or "its peers"
        if len(awaited) > NAMES_MAX:
            names += f" and {len(awaited) - NAMES_MAX} more"
        return f"it has no data, and is waiting for {names}, which might have the cluster's keys"

    def refusal(self) -> Refusal:
        """Return the response to a client's request while this node is out of service."""
        reason = f"{self._out.name} is out of service, because {self.describe_wait()}"
        advice = "Start those nodes, or correct --join"
        if self._find_rival() is not None:
            advice = (
                "To keep that cluster's data, follow the steps that `masterless status` prints. To "
                "give it up, stop that cluster, and then run `masterless forget --accept-loss`"
            )
        return Refusal(503, "rejoining", f"not applied: {reason}. {advice}")
