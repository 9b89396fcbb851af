"""A node's view of the cluster's members, and the gossip that spreads changes to it.

The protocol is SWIM (Das, Gupta, Motivala 2002), with these rules:

- Every update about another member goes through `_apply_update`.
- Only a suspected node raises its own incarnation.
- A "dead" state that arrives in a push/pull is downgraded to "suspect", as in memberlist, so that a
  stale peer can't declare a live node dead.
- A closed or refused connection is never enough to declare a node dead.
- A dead member keeps its partitions, so that a short outage moves no data. A member leaves the ring
  when it leaves gracefully, when a node that sees a majority removes it, or when an operator
  declares it permanently lost (`forget`).

The `probe` module selects the members to probe, and `suspicion` computes suspicion timeouts.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Final, Literal

from msgspec.structs import replace

from cluster.config import EPOCH_AHEAD_MS_MAX, MS, NEVER_US, SECOND, STOP_MAX_US, MembershipConfig
from cluster.facts.node import MemberChanged, SuspicionRefuted, UpdateSource
from cluster.protocol.membership.disks import DiskCommitCounts, ReplacedDisks
from cluster.protocol.membership.founders import FoundingVoters
from cluster.protocol.membership.gossip_queue import GossipQueue
from cluster.protocol.membership.member_table import MemberTable
from cluster.protocol.membership.moves import NO_DOUBTS, MovedMembers, SenderEvidence
from cluster.protocol.membership.option_votes import OptionVotes
from cluster.protocol.membership.other_clusters import OtherClusters
from cluster.protocol.membership.restarts import RestartCounter
from cluster.protocol.membership.suspicion import FlapCounter, LocalHealth, Suspicions
from cluster.protocol.membership.vouchers import Vouchers
from cluster.protocol.messages import Message
from cluster.protocol.outbox import Outbox
from cluster.values.link_evidence import LinkEvidence
from cluster.values.members import (
    ALIVE,
    NAME_PATTERN,
    NOBODY,
    SUSPECT,
    Address,
    MemberRecord,
    MemberState,
    NodeId,
    PrecedenceKey,
    Removals,
)
from cluster.values.snapshot import KnownMember

MEMBERS_MAX = 4_096
"""Maximum number of members that a node tracks, including dead and departed ones. At the limit, a
new member replaces one that left after draining.
"""
LEFT_RETENTION_US = 60 * SECOND
"""Minimum time that a drained member is remembered after it leaves, in microseconds. It gives the
departure time to reach every node.
"""
FORGOTTEN_MAX = 1_024
"""Maximum number of permanently lost members that a node remembers. Older ones are discarded. Their
disks would then be accepted as new members, so an operator must keep them from restarting.
"""
OUT_OF_DATE: Final = "this data directory is out of date"
"""Part of the error message for a node whose data directory is outdated."""


def _advice_for_copy(original: MemberRecord) -> str:
    return (
        f"{original.name} is still running at {original.gossip}. To move it, stop that "
        "process first, and then use its data directory"
    )


class Membership:
    """One node's view of the state of every member."""

    is_waiting: bool = False
    """Whether this node is empty, and must not serve yet (`cluster.protocol.membership.admission`)."""
    stopping: bool = False
    """Whether this process has announced that it is stopping (`cluster.protocol.store.stop`)."""
    returned_empty: bool = False
    """Whether a peer remembers an earlier disk of this member, which had not left."""

    def __init__(
        self,
        out: Outbox,
        config: MembershipConfig,
        gossip_address: Address,
        http_address: Address,
        http_hostname: str = "",
    ) -> None:
        self._out, self._config = out, config
        self.me = out.name
        self.leaving = False
        self.started_to_join = False
        """Whether this node's seeds might include another node."""
        self.rumours = GossipQueue(config.retransmit_mult)
        self.roster = MemberTable(
            MemberRecord(
                name=out.name,
                epoch=out.epoch,
                incarnation=0,
                state=MemberState.ALIVE,
                gossip=gossip_address,
                http_address=http_address,
                http_hostname=http_hostname,
            )
        )
        self.records = self.roster.records
        """The newest membership record of each member. Callers must not modify the dictionary."""
        self.health = LocalHealth(out, config)
        self.suspicions = Suspicions(out, config, self.roster)
        self._flaps = FlapCounter(out, config)
        self.restarts = RestartCounter()
        self.links = LinkEvidence()
        self.replaced = ReplacedDisks()
        self.disks = DiskCommitCounts(out)
        self.moves = MovedMembers(out, self.records, self.suspicions)
        self.founders = FoundingVoters(out)
        self.other_clusters = OtherClusters(out, self.roster)
        self.options = OptionVotes(self.roster, out)
        self.vouchers = Vouchers(self.roster, self.options)
        self.since: dict[NodeId, int] = {out.name: 0}
        self.last_heard: dict[NodeId, int] = {}
        self.protocols: dict[NodeId, int] = {}
        """The protocol number in the latest packet from each member."""
        self.seen_alive: set[NodeId] = set()
        """Members that this process has known to be running, from their own packets or from a peer.
        A record that any node has restored from its disk doesn't count.
        """
        self._round_trips: dict[NodeId, int] = {}
        self._current_sender = (NOBODY, 0)
        """Name and boot epoch of the sender of the packet that is being processed."""
        self._unconfirmed_epochs: dict[NodeId, int] = {}
        """For each member, a boot epoch far in the future that has been received only once."""
        self.removals: Removals = {}
        """This node's own entry prevents it from handling a removal twice."""
        self.on_ring_changed: Callable[[], None] = lambda: None
        """Callback for when the set of ring members may have changed."""
        self.on_alive: Callable[[NodeId], None] = lambda _name: None
        """Callback for when a member joins, recovers or restarts."""
        self.on_updated: Callable[[MemberRecord, MemberRecord | None], None] = (
            lambda _record, _old: None
        )
        """Callback that receives the new and the previous membership record of another member."""
        self.on_removed: Callable[[], None] = lambda: None
        """Callback for when this node learns that it was removed from the ring."""
        self.on_earlier_disk: Callable[[int], None] = lambda _disk: None
        """Callback that receives an earlier `MemberRecord.disk` of this node that a peer remembers."""
        self.on_forgotten: Callable[[], None] = lambda: None
        """Callback for when a member is declared permanently lost."""
        self.on_accused: Callable[[NodeId], None] = lambda _peer: None
        """Callback that receives the name of a peer that sent an incorrect or outdated membership
        record for this node.
        """
        self.send_push_pull: Callable[[NodeId], None] = lambda _name: None
        """Callback that sends a push/pull to a member."""

    # --- queries ------------------------------------------------------------------------------

    @property
    def own_record(self) -> MemberRecord:
        """This node's own membership record."""
        return self.records[self.me]

    @property
    def version(self) -> int:
        """A counter that increases with every membership change, for invalidating cached results."""
        return self.roster.version

    @property
    def is_joining(self) -> bool:
        """Whether this node was started to join a cluster, and hasn't found another member yet."""
        return self.started_to_join and len(self.records) == 1

    def state(self, name: NodeId) -> MemberState | None:
        """Return the state of a member, or None if the member is unknown."""
        record = self.records.get(name)
        return record.state if record is not None else None

    def is_alive(self, name: NodeId) -> bool:
        """Return whether a member is marked as alive. A suspect doesn't count as alive."""
        record = self.records.get(name)
        return record is not None and record.state is ALIVE

    def is_alive_or_suspect(self, name: NodeId) -> bool:
        """Return whether a member is worth contacting. A suspect might still respond."""
        record = self.records.get(name)
        return record is not None and record.state <= SUSPECT

    def peers(self, worst_state: MemberState) -> tuple[NodeId, ...]:
        """Return the sorted names of the other members, filtered by state.

        `worst_state` is the least healthy state to include. For example, `SUSPECT` selects the alive and
        the suspected members.
        """
        return self.roster.peers(worst_state)

    def ring_members(self) -> tuple[NodeId, ...]:
        """Return the sorted names of the members that haven't left, been removed or drained."""
        return self.roster.ring_members()

    def removed_members(self) -> tuple[NodeId, ...]:
        """Return the sorted names of the members that were removed from the ring, and might return
        with a write that the owners lack.
        """
        holders = self.roster.possible_holders()
        return tuple(name for name in holders if self.records[name].state is MemberState.REMOVED)

    def unverified_members(self) -> tuple[NodeId, ...]:
        """Return the sorted names of the members that are alive only according to a saved record."""
        return tuple(name for name in self.peers(ALIVE) if name not in self.seen_alive)

    def address(self, name: NodeId) -> Address:
        return self.records[name].gossip

    def send(
        self, to: NodeId, body: Message, *, traced: bool | None = None, key: bytes = b""
    ) -> None:
        """Send a message over a stream to a known member (see `Outbox.send`)."""
        self._out.send(to, self.records[to].gossip, "stream", body, traced=traced, key=key)

    def name_by_address(self, address: Address) -> NodeId | None:
        """Return the name of the member with this gossip address, or None if there is none."""
        return self.roster.name_by_address(address)

    def digest(self) -> str:
        """Return a short hash of all membership records. Nodes with the same view have the same
        digest.
        """
        return self.roster.digest()

    def known_members(self) -> tuple[KnownMember, ...]:
        """Return the state of every known member, for a snapshot."""
        return tuple(
            KnownMember(c, self.since.get(c.name, 0), self.last_heard.get(c.name, 0))
            for c in self.roster.all_records()
        )

    def all_records(self) -> tuple[MemberRecord, ...]:
        return self.roster.all_records()

    def record_round_trip(self, name: NodeId, took_us: int) -> None:
        """Record the round-trip time of a direct ping to a member."""
        self._round_trips[name] = took_us

    def take_round_trips_us(self) -> dict[NodeId, int]:
        """Return and clear the round-trip times that were recorded since the previous call."""
        round_trips, self._round_trips = self._round_trips, {}
        return round_trips

    # --- incoming records ----------------------------------------------------------------------

    def record_contact(self, name: NodeId, boot_epoch: int) -> None:
        """Record that a packet arrived directly from a member. `boot_epoch` identifies the boot of the
        sender's process.
        """
        self._current_sender = name, boot_epoch
        record = self.records.get(name)
        if record is not None and record.epoch == boot_epoch:
            self.last_heard[name] = self._out.now
            self.seen_alive.add(name)
            if self.suspicions.refused_at:
                self.suspicions.clear_refused_connection(name)

    def record_disk_commit_count(self, name: NodeId, commits: int) -> None:
        """Record how many disk commits a member has made, as reported in the packet that is being
        handled.
        """
        if commits and self.knows_sending_process(name):
            self.disks.record_commits(self.records[name], commits)

    def knows_sending_process(self, name: NodeId) -> bool:
        """Return whether a member's record describes the process whose packet is being handled."""
        record = self.records.get(name)
        return record is not None and record.epoch == self._current_sender[1]

    def apply_peer_update(
        self,
        record: MemberRecord,
        via: UpdateSource,
        sender: NodeId,
        evidence: SenderEvidence = NO_DOUBTS,
        *,
        is_verified: bool = True,
    ) -> None:
        """Apply a membership update from a peer if it is plausible and newer than the stored
        record. `evidence` matters only if the update announces a new process of the sender.
        `is_verified` is false if the member is one of the sender's `unverified_members`.
        """
        old = self.records.get(record.name)
        self._merge_peer_update(record, via, sender, evidence)
        stored = self.records.get(record.name)
        if stored is None or record.state is not ALIVE or record.name == self.me:
            return
        if not is_verified:
            if stored is not old:
                self.rumours.discard(record.name)  # Its recipients would take gossip as evidence.
        elif record.name not in self.seen_alive and stored.precedence_key == record.precedence_key:
            self.seen_alive.add(record.name)

    def _merge_peer_update(
        self, record: MemberRecord, via: UpdateSource, sender: NodeId, evidence: SenderEvidence
    ) -> None:
        old = self.records.get(record.name)
        if record.name == self.me != sender and record.epoch == self._out.epoch:
            self.moves.is_admitted = self._out.counts_commits = True
        if old is record or (old == record and record.state is ALIVE):
            return  # Most records in a push/pull are unchanged.
        if record.name == self.me:
            self._on_update_about_self(record, via, sender)
        elif old is None:
            self._add_member(record, via, sender)
        else:
            if via == "pushpull" and record.state is MemberState.DEAD:
                record = self._downgrade_to_suspect(record)
            order, known = record.precedence_key, old.precedence_key
            # A record that was saved before a restart can still name a replaced disk, and one that
            # has passed through version 0.16 lacks `guards_undo`.
            is_more_exact = (record.disk, record.guards_undo) > (old.disk, old.guards_undo)
            if order > known or (order == known and is_more_exact):
                epoch_ok = record.epoch == old.epoch or self._is_boot_epoch_plausible(record)
                if not epoch_ok or not self._may_replace_record(record, old):
                    return
                if record.name != sender or not self.moves.withholds(record, old, evidence):
                    self._apply_update(record, via, sender)
            elif order == known and record.state is SUSPECT and record.accuser:
                self._confirm_suspicion(record)

    def _add_member(self, record: MemberRecord, via: UpdateSource, source: NodeId) -> None:
        if not re.match(NAME_PATTERN, record.name) or not self._is_boot_epoch_plausible(record):
            return
        if len(self.records) >= MEMBERS_MAX and not self._try_free_member_slot(record):
            return
        if record.is_forcibly_removed:
            later = [
                c
                for c in self.records.values()
                if c.is_forcibly_removed and c.epoch >= record.epoch
            ]
            if len(later) >= FORGOTTEN_MAX:
                return  # The record is no newer than the lost members that were already discarded.
        if via == "pushpull" and record.state is MemberState.DEAD:
            record = self._downgrade_to_suspect(record)
        self._apply_update(record, via, source)

    def _downgrade_to_suspect(self, dead: MemberRecord) -> MemberRecord:
        """Return the record to store for a member that a peer's member list calls dead."""
        if dead.has_stopped:
            return dead  # The member has said so itself.
        suspect = replace(dead, state=SUSPECT)
        self.suspicions.reported_dead[dead.name] = suspect.precedence_key
        return suspect

    def _try_free_member_slot(self, newcomer: MemberRecord) -> bool:
        """Try to make space in the member table for a new member, and return whether that
        succeeded.

        Only a member that has left after transferring its data can be discarded. The member that
        left first is chosen.
        """
        if newcomer.state is MemberState.LEFT:
            return False
        left = [
            (self.since.get(name, 0), name)
            for name, record in self.records.items()
            if record.state is MemberState.LEFT
            and record.draining
            and not record.is_forcibly_removed
        ]
        since, name = min(left, default=(self._out.now, self.me))
        if name == self.me or self._out.now - since < LEFT_RETENTION_US:
            return False
        self._remove_member(name)
        return True

    def _is_boot_epoch_plausible(self, member: MemberRecord) -> bool:
        """Return whether the boot epoch (process start time) in a membership update is plausible.

        An epoch far in the future results from a corrupt packet or a wrong clock on either node.
        Corruption is unlikely to repeat, so such an epoch is accepted once it has been seen twice.
        If the member's own packet has the epoch in both its envelope and the update, that counts as
        twice.
        """
        if member.epoch <= self._out.now // MS + EPOCH_AHEAD_MS_MAX:
            return True
        boot = member.name, member.epoch
        if (
            boot == self._current_sender
            or self._unconfirmed_epochs.get(member.name) == member.epoch
        ):
            return True
        if len(self._unconfirmed_epochs) >= MEMBERS_MAX:
            self._unconfirmed_epochs.clear()
        self._unconfirmed_epochs[member.name] = member.epoch
        return False

    def _may_replace_record(self, new: MemberRecord, old: MemberRecord) -> bool:
        """Return whether a newer membership record may replace the stored record.

        A member that is alive or suspect can't be declared permanently lost, because the operator
        may have acted on the minority side of a network partition. The exception is a suspect that
        a peer has reported as dead, and from which this process has never heard. A member also
        can't return to an older disk.
        """
        if new.is_forcibly_removed:
            is_reported_dead = self.suspicions.reported_dead.get(old.name) == old.precedence_key
            return old.state > SUSPECT or (is_reported_dead and old.name not in self.last_heard)
        return new.disk >= old.disk or not (new.disk or old.is_forcibly_removed)

    def _on_update_about_self(
        self, record: MemberRecord, via: UpdateSource, source: NodeId
    ) -> None:
        own = self.own_record
        if record.epoch > own.epoch:
            is_own_copy = record.disk == own.disk or 0 < record.disk < own.disk
            if source == self.me and is_own_copy:
                return  # Only a copy that a peer has admitted supersedes this process.
            if self._is_boot_epoch_plausible(record):
                self._out.halt(
                    f"a newer process is running as {self.me} at {record.gossip}. If "
                    f"{self.me} has moved there, no action is needed. If nothing is running "
                    "there, this computer's clock was set back, so restart this node. "
                    "Otherwise, stop the other process, give it a different name, and "
                    "restart this node (with an empty data directory, if it asks for one)",
                    failed=True,
                    newer_epoch=record.epoch,
                    kind="name-taken",
                )
            return
        if record.disk > own.disk:
            self._halt_if_disk_outdated(record, via, source)
            return
        if record.disk < own.disk and record.epoch < own.disk:
            is_new_directory = own.directory_epoch == own.epoch
            self.returned_empty |= is_new_directory and record.state is not MemberState.LEFT
            self.on_earlier_disk(record.disk)
        if record.state is MemberState.REMOVED:
            self._on_own_removal(record.precedence_key)
        if record.epoch < own.epoch:
            if record.state is not MemberState.LEFT:
                self.rumours.add(own)
                self.on_accused(source)
            return
        if self.leaving or self.stopping:
            return
        if record.precedence_key > own.precedence_key:
            self._refute(record)
            self.on_accused(source)
        elif record.state is not MemberState.ALIVE:
            self.on_accused(source)

    def on_remembered_removal(self, removal: PrecedenceKey) -> None:
        """Handle a removal of this node that a peer remembers, unless it concerns another disk."""
        own = self.own_record
        if own.disk <= removal[0] <= own.epoch:
            self._on_own_removal(removal)

    def _on_own_removal(self, removal: PrecedenceKey) -> None:
        if self.own_record.state is MemberState.ALIVE and self._try_record_removal(
            self.me, removal
        ):
            self.on_removed()

    def _try_record_removal(self, name: NodeId, removal: PrecedenceKey) -> bool:
        if name in self.removals and removal <= self.removals[name]:
            return False
        self.removals[name] = removal
        return True

    def _refute(self, accusation: MemberRecord) -> None:
        """Gossip that this node is alive, with an incarnation that overrides the accusation."""
        raised = replace(self.own_record, incarnation=accusation.incarnation + 1)
        self._out.emit(SuspicionRefuted(raised.incarnation, accusation.state, accusation.accuser))
        self._store_member_record(raised)
        self.rumours.add(raised)
        self.health.adjust_score(+1, "refuted")

    def _halt_if_disk_outdated(
        self, record: MemberRecord, via: UpdateSource, source: NodeId
    ) -> None:
        """Stop this node because the cluster no longer accepts its data directory. The outdated
        data could bring back deleted keys.

        The node keeps running if it can see a majority of the ring, and either the update is about
        its current run or a peer vouches for its restart (`vouchers`). In that case, a minority wrongly
        declared the node lost. A forgotten node that could be a master always stops, because its
        peers would drop the writes that it acknowledges.
        """
        must_stop = record.is_forcibly_removed and self._out.config.architecture.kind == "failover"
        may_continue = not must_stop and self.is_majority_alive()
        if may_continue and record.epoch == self.own_record.epoch:
            return
        if record.is_forcibly_removed:
            self.vouchers.record_rejection(source)
            if may_continue and self.vouchers.is_accepted_by_majority():
                if via == "pushpull" and self.vouchers.has_voucher():
                    return
                if via == "gossip" and source in self.records:
                    # A datagram has no member list. The rejection of this request will have one.
                    self.send_push_pull(source)
                    return
            problem = f"was forgotten (by a command on {record.accuser})"
            advice = (
                "Keep this directory, because it may have the only copies of some keys. If the "
                'command was a mistake, see "Recover a forgotten majority" in the manual. '
                f"Otherwise, start {self.me} with a new, empty data directory to join as a new node"
            )
        else:
            problem = "has a newer data directory"
            advice = (
                "If `status` reports that keys may be lost, keep this directory, because "
                "it may have the only copies. To recover them, stop all nodes "
                f"and restart each with its old data directory. Otherwise, start {self.me} "
                "with its most recent data directory or an empty one"
            )
        self._out.halt(
            f"{self.me} {problem}: {OUT_OF_DATE} and could bring back deleted keys. {advice}",
            failed=True,
            kind="forgotten" if record.is_forcibly_removed else "newer-disk",
        )

    def halt_for_outdated_disk(
        self,
        sender: NodeId,
        view: tuple[MemberRecord, ...] = (),
        *,
        is_original_running: bool = False,
    ) -> None:
        """Halt this node because a peer has shown that its data directory is an older copy. `view`
        is that peer's member list, and `is_original_running` means that the peer has reached the
        original process.
        """
        advice = (
            "Keep it until `status` reports a healthy cluster. "
            f"Unless {self.me} is running on another machine, start it with its most recent data "
            "directory, or with an empty one if other nodes have its data"
        )
        architecture = self._out.config.architecture.kind
        if architecture == "majority":
            advice += ", or add --restored"
        elif architecture == "masterless":
            advice += ". If you have restored all nodes from snapshots, stop all, and add --restored to each"
        original = next((record for record in view if record.name == self.me), None)
        if original is not None:
            is_elsewhere = original.gossip != self.own_record.gossip and original.state is ALIVE
            if is_elsewhere or is_original_running:
                advice = _advice_for_copy(original)
        self._out.halt(
            f"{self.me}'s data directory is an older copy than the one that {sender} has "
            f"seen. It lacks acknowledged writes and could bring back deleted keys. {advice}",
            failed=True,
            older_copy=True,
            kind="older-copy",
        )

    def halt_for_running_original(self, view: tuple[MemberRecord, ...]) -> None:
        """Halt this node because a peer has reached the process whose data directory or address
        this node uses. `view` is that peer's member list.
        """
        original = next((record for record in view if record.name == self.me), self.own_record)
        if original.disk == self.own_record.disk:
            reason = (
                f"this data directory is a copy of a running node's. {_advice_for_copy(original)}"
            )
        else:
            reason = (
                f"another process is running as {self.me} at {original.gossip}, which this node "
                "advertises too. To add a node, give it its own --name, --advertise and --data. "
                f"To replace {self.me}, stop the other process first"
            )
        self._out.halt(reason, failed=True, kind="name-taken")

    def _apply_update(self, record: MemberRecord, via: UpdateSource, source: NodeId) -> None:
        old = self.records.get(record.name)
        if old is not None:
            self.replaced.on_member_updated(record, old)
            # A saved record doesn't show whether its process stopped cleanly after the save.
            if self._config.counts_restarts and record.name in self.seen_alive:
                self.restarts.on_member_updated(record, old, self._out.now)
            if record.epoch > old.epoch and not old.has_stopped:
                self.links = self.links.after_restart_of(record.name, self._out.now)
        self._store_member_record(record)
        self._out.emit(MemberChanged(record, old.state if old else None, via, source))
        self.rumours.add(record)
        if old is None or record.epoch > old.epoch:
            self.suspicions.clear_refused_connection(record.name)
        if record.state is MemberState.SUSPECT:
            self.suspicions.start_suspecting(record)
        else:
            self.suspicions.stop_suspecting(record.name)
        if record.state is MemberState.DEAD:
            self._schedule_removal(record)
        elif old is not None and old.state is MemberState.DEAD:
            self._out.cancel_timer(("evict", record.name))
        self.on_updated(record, old)
        if old is None or old.on_ring != record.on_ring:
            self.on_ring_changed()
        if record.is_forcibly_removed:
            self._trim_forgotten_members()
            self.on_forgotten()
        if record.state is MemberState.ALIVE:
            if old is not None and MemberState.ALIVE < old.state < MemberState.LEFT:
                self._flaps.record_recovery(record.name)
            self.other_clusters.on_member_alive(record)
            self.on_alive(record.name)

    def _trim_forgotten_members(self) -> None:
        """Limit the list of permanently lost members to `FORGOTTEN_MAX` entries, by discarding the
        oldest.
        """
        lost = sorted((c.epoch, c.name) for c in self.records.values() if c.is_forcibly_removed)
        for _, name in lost[: max(0, len(lost) - FORGOTTEN_MAX)]:
            self._remove_member(name)

    def _remove_member(self, name: NodeId) -> None:
        self.roster.remove_member(name)
        self.restarts.forget(name)
        self.options.forget(name)
        self.suspicions.reported_dead.pop(name, None)
        self.seen_alive.discard(name)
        for table in (self.since, self.last_heard, self.protocols):
            table.pop(name, None)

    def _store_member_record(self, record: MemberRecord) -> None:
        old = self.records.get(record.name)
        if old is None or old.state != record.state or old.epoch != record.epoch:
            self.since[record.name] = self._out.now
        if record.state is MemberState.REMOVED:
            self._try_record_removal(record.name, record.precedence_key)
        elif old is not None and record.disk > old.disk and record.name != self.me:
            self.removals.pop(record.name, None)  # A new disk fetches all partitions anyway.
        self.roster.put(record)

    # --- suspicion ----------------------------------------------------------------------------

    def mark_suspect(self, name: NodeId) -> None:
        """Mark a member as suspect because it didn't respond to this node's probe. If the member is
        already a suspect, confirm the suspicion.
        """
        record = self.records.get(name)
        if record is None:
            return
        if record.state is MemberState.ALIVE:
            accused = replace(record, state=MemberState.SUSPECT, accuser=self.me)
            self._apply_update(accused, "probe", self.me)
        elif record.state is MemberState.SUSPECT:
            self._confirm_suspicion(replace(record, accuser=self.me))

    def _confirm_suspicion(self, record: MemberRecord) -> None:
        if self.suspicions.try_add_confirmation(record):
            self.rumours.add(record)

    def on_suspicion_timeout(self, name: NodeId, timer_lag_us: int) -> None:
        """Declare a suspected member dead, because its timeout has expired. If this node was itself
        paused, extend the timeout instead.
        """
        record = self.records.get(name)
        if record is None or record.state is not MemberState.SUSPECT:
            return
        if timer_lag_us > self._config.stall_us:
            self.suspicions.extend_deadline(name, 2 * self._config.probe_period_us)
            return
        dead = replace(record, state=MemberState.DEAD, accuser=self.me)
        self._out.swap_causing_fact_ids(self.suspicions.causing_fact_ids(name))
        self._apply_update(dead, "timer", self.me)

    # --- departure ----------------------------------------------------------------------------

    def _schedule_removal(self, dead: MemberRecord) -> None:
        if self._config.evict_after_us != NEVER_US:
            self._out.set_timer(("evict", dead.name), self._out.now + self._config.evict_after_us)

    def skip_removal_timeouts(self) -> None:
        """Make the removal of each dead member due now. It still requires a majority."""
        if self._config.evict_after_us == NEVER_US:
            return
        for name, record in self.records.items():
            if record.state is MemberState.DEAD:
                self._out.set_timer(("evict", name), self._out.now)

    def on_eviction_timer(self, name: NodeId, late_us: int) -> None:
        """Remove a member from the hash ring after it has been dead for too long. This node does so
        only if it can see a majority of the members.
        """
        record = self.records.get(name)
        if record is None or record.state is not MemberState.DEAD or self.leaving:
            return
        if record.has_stopped or self.stopping:
            return
        if "removal" in self._out.hold.timers:
            self._out.set_timer(("evict", name), self._out.now + SECOND)
            return
        if late_us > self._config.stall_us:
            # This node was paused, so its view may be out of date.
            self._schedule_removal(record)
            return
        if self.is_majority_alive():
            removed = replace(record, state=MemberState.REMOVED, accuser=self.me)
            self._apply_update(removed, "timer", self.me)
        else:
            self._out.set_timer(("evict", name), self._out.now + SECOND)

    def is_majority_alive(self) -> bool:
        """Return whether a majority of the ring's members, including this node, is alive."""
        ring = self.ring_members()
        return 2 * sum(1 for member in ring if self.is_alive(member)) > len(ring)

    def reason_cannot_forget(self, name: NodeId) -> Literal["unknown", "self", "alive"] | None:
        """Check whether a member may be declared permanently lost. Return None if so, and otherwise
        a reason code such as `alive`.
        """
        record = self.records.get(name)
        if record is None or record.is_forcibly_removed:
            return "unknown"
        if name == self.me:
            return "self"
        return "alive" if record.state <= MemberState.SUSPECT else None

    def format_forget_error(self, name: NodeId) -> str:
        """Return an error message that explains why a member can't be declared permanently lost.
        Return an empty string if nothing prevents it.
        """
        match self.reason_cannot_forget(name):
            case "unknown":
                return f"{name} is not a member known to {self.me}"
            case "self":
                return f"{name} is the node that received this request; use `leave` instead"
            case "alive":
                return (
                    f"{name} is {self.records[name].state.label}; stop it first, or use `leave` "
                    "instead"
                )
            case None:
                return ""

    def forget(self, name: NodeId) -> None:
        """Declare a member permanently lost.

        The cluster stops waiting for the member's data and never accepts its disk again.
        """
        record = self.records[name]
        forgotten_record = replace(
            record, state=MemberState.LEFT, accuser=self.me, draining=True, disk=record.epoch + 1
        )
        self._apply_update(forgotten_record, "operator", self.me)

    def set_draining(self, *, draining: bool) -> None:
        """Announce to the cluster that this node is handing its partitions to other nodes. If `draining`
        is false, announce that it accepts partitions again.
        """
        own = self.own_record
        self._gossip_own_record(replace(own, incarnation=own.incarnation + 1, draining=draining))
        self.on_ring_changed()

    def set_drain_complete(self, *, is_complete: bool) -> None:
        """Announce whether the owners have all of this drained node's data, if that has changed."""
        own = self.own_record
        if own.is_drain_complete != is_complete:
            raised = replace(own, incarnation=own.incarnation + 1, guards_undo=True)
            self._gossip_own_record(replace(raised, is_drain_complete=is_complete))

    def stop(self) -> None:
        """Announce that this process is stopping."""
        self.stopping = True
        self._gossip_own_record(replace(self.own_record, state=MemberState.DEAD, accuser=self.me))

    def may_still_run(self, record: MemberRecord) -> bool:
        """Return whether a member is alive, is suspect, or is stopping and has just been in contact."""
        if record.has_stopped:
            heard_at = max(self.since[record.name], self.last_heard.get(record.name, 0))
            return self._out.now - heard_at < STOP_MAX_US
        return record.state <= SUSPECT

    def announce_addresses(self, gossip_address: Address, http_address: Address) -> None:
        """Announce new gossip and HTTP addresses for this node."""
        own = self.own_record
        if (own.gossip, own.http_address) == (gossip_address, http_address) or self.leaving:
            return
        self._gossip_own_record(
            replace(
                own,
                incarnation=own.incarnation + 1,
                gossip=gossip_address,
                http_address=http_address,
            )
        )

    def leave(self, *, drained: bool = False) -> None:
        """Announce that this node has left the cluster.

        `drained` means that none of its data is still needed, and that it can only return with an
        empty disk.
        """
        self.leaving = True
        left = replace(self.own_record, state=MemberState.LEFT, accuser=NOBODY, draining=drained)
        self._gossip_own_record(left)

    def _gossip_own_record(self, record: MemberRecord) -> None:
        self._store_member_record(record)
        self._out.emit(MemberChanged(record, MemberState.ALIVE, "operator", self.me))
        self.rumours.add(record)

    def set_disk_creation_epoch(self, disk_epoch: int, first_disk: int = 0) -> None:
        """Record when this node's disk was first used, as a boot epoch. Peers receive the value in
        the node's membership record, together with `MemberRecord.first_disk`.
        """
        self._store_member_record(replace(self.own_record, disk=disk_epoch, first_disk=first_disk))

    def restore_members(self, records: tuple[MemberRecord, ...]) -> None:
        """Load the members that were saved before a restart as the initial view.

        The saved states are unverified. Members that were alive or suspect are marked as alive and
        will be probed.
        """
        for record in records:
            if record.name == self.me or record.name in self.records:
                continue
            if record.state is MemberState.SUSPECT:
                record = replace(record, state=MemberState.ALIVE, accuser=NOBODY)
            self._store_member_record(record)
            self.vouchers.record_saved_member(record)
            self._out.emit(MemberChanged(record, None, "boot", self.me))
            if record.state is MemberState.DEAD:
                self._schedule_removal(record)
