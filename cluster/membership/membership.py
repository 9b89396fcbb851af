"""Membership: a node's belief about every member, its changes, and the gossip that spreads them (SWIM).

SWIM (Das, Gupta, Motivala 2002). Rules of this file: every change of belief goes through `_apply`;
only the accused raises its own incarnation; "dead" learned from a push/pull is only "suspect"
(memberlist: a stale peer must not kill a live node); a closed or refused connection is never a
verdict. Dead is not gone: a dead member keeps its places on the ring, so that a short absence moves no
data. It leaves the ring by its own farewell, when a node that sees a majority removes it, or when an
operator says that it is lost for good (`forget`).

Who is probed is in `probe`, how long a suspicion lasts in `suspicion`.
"""

from __future__ import annotations

from collections.abc import Callable
from math import ceil, log10
from typing import Final, Literal

from msgspec.structs import replace

from cluster.config import EPOCH_AHEAD_MS_MAX, MS, SECOND, MembershipConfig
from cluster.facts import MemberChanged, SuspicionRefuted, Via
from cluster.membership.disks import DiskCommits, ReplacedDisks
from cluster.membership.founders import Founders
from cluster.membership.members import (
    ALIVE,
    NOBODY,
    SUSPECT,
    Address,
    Claim,
    MemberState,
    MemberTable,
    NodeId,
)
from cluster.membership.suspicion import FlapCounter, LocalHealth, Suspicions
from cluster.outbox import Outbox
from cluster.snapshot import KnownMember

MEMBERS_MAX = 4_096
"""Members a node will know of, also those that are dead or have left. Past it newcomers take the place of those
that left with nothing that anybody may miss."""
LEFT_FOR_US = 60 * SECOND
"""Such a member is remembered for so long at least: by then everybody has heard that it left."""
FORGOTTEN_MAX = 1_024
"""Of these, members that were declared lost for good. Past it the oldest are remembered by nobody, and one
of their disks would be taken for a new member's: it must be kept from returning by hand."""
OUT_OF_DATE: Final = "what this one holds is out of date"
"""Part of the sentence with which a node ends whose disk is not taken any more."""


class Membership:
    """The beliefs of one node."""

    def __init__(
        self, out: Outbox, config: MembershipConfig, gossip: Address, window: Address
    ) -> None:
        self._out = out
        self._config = config
        self.me = out.name
        self.leaving = False
        self.rumours = Rumours(config.retransmit_mult)
        own = Claim(out.name, out.epoch, 0, MemberState.ALIVE, gossip, window)
        self.roster = MemberTable(own)
        self.claims = self.roster.claims
        """Read it; every change goes through this machine."""
        self.health = LocalHealth(out, config)
        self.suspicions = Suspicions(out, config, self.roster)
        self._flaps = FlapCounter(out, config)
        self.replaced = ReplacedDisks()
        self.disks = DiskCommits()
        self.founders = Founders(out)
        self.since: dict[NodeId, int] = {out.name: 0}
        self.last_heard: dict[NodeId, int] = {}
        self._round_trips: dict[NodeId, int] = {}
        self._speaker = (NOBODY, 0)
        """Whose packet is being read, and of which life."""
        self._doubtful: dict[NodeId, int] = {}
        """Epochs far ahead of our clock that were told once."""
        self._removed_as = (0, 0, 0)
        """The latest claim by which others went on without this node: it is told many times."""
        self.on_ring_changed: Callable[[], None] = lambda: None
        """Called when the set of ring members may have changed."""
        self.on_alive: Callable[[NodeId], None] = lambda _name: None
        """Called when a member is (again) alive, or has begun a new life."""
        self.on_removed: Callable[[], None] = lambda: None
        """Called when this node learns that the ring went on without it."""
        self.on_forgotten: Callable[[], None] = lambda: None
        """Called when a member was declared lost for good."""
        self.on_accused: Callable[[NodeId], None] = lambda _teller: None
        """Called with who repeats something of this node that is not, or no longer, true."""

    # --- what others may ask ------------------------------------------------------------------

    @property
    def own(self) -> Claim:
        """This node's claim about itself."""
        return self.claims[self.me]

    @property
    def version(self) -> int:
        """Rises with every change of belief: what was derived from them may be kept till then."""
        return self.roster.version

    def state(self, name: NodeId) -> MemberState | None:
        """The state believed of a member, None if it was never heard of."""
        claim = self.claims.get(name)
        return claim.state if claim is not None else None

    def alive(self, name: NodeId) -> bool:
        """Whether the member is believed alive (a suspect is not)."""
        claim = self.claims.get(name)
        return claim is not None and claim.state is ALIVE

    def others(self, worst: MemberState) -> tuple[NodeId, ...]:
        """Other members whose state is no worse than `worst`, sorted."""
        return self.roster.others(worst)

    def ring_members(self) -> tuple[NodeId, ...]:
        """Exactly those neither left, removed nor draining, sorted."""
        return self.roster.ring_members()

    def removed(self) -> tuple[NodeId, ...]:
        """Members that the ring has gone on without, and that may return."""
        removed = (c.name for c in self.claims.values() if c.state is MemberState.REMOVED)
        return tuple(sorted(removed))

    def address(self, name: NodeId) -> Address:
        return self.claims[name].gossip

    def name_at(self, address: Address) -> NodeId | None:
        """The member that listens there, as far as known."""
        return self.roster.name_at(address)

    def digest(self) -> str:
        """Equal digests mean equal beliefs about everybody."""
        return self.roster.digest()

    def fates(self) -> tuple[KnownMember, ...]:
        """All beliefs, for a snapshot."""
        return tuple(
            KnownMember(c, self.since.get(c.name, 0), self.last_heard.get(c.name, 0))
            for c in self.roster.whole()
        )

    def whole_view(self) -> tuple[Claim, ...]:
        return self.roster.whole()

    def answered(self, name: NodeId, took_us: int) -> None:
        """A member answered our own ping itself."""
        self._round_trips[name] = took_us

    def take_round_trips(self) -> dict[NodeId, int]:
        """The round trips to the members that were probed since the last call; at most one a probe."""
        taken, self._round_trips = self._round_trips, {}
        return taken

    # --- claims arriving ----------------------------------------------------------------------

    def hear(self, name: NodeId, epoch: int) -> None:
        """A packet came directly from this life of a member."""
        self._speaker = name, epoch
        claim = self.claims.get(name)
        if claim is not None and claim.epoch == epoch:
            self.last_heard[name] = self._out.now
            if self.suspicions.refused_at:
                self.suspicions.heard(name)

    def note_commits(self, name: NodeId, commits: int) -> None:
        """Record the commit count that the sender of the current packet reports."""
        claim = self.claims.get(name)
        if commits and claim is not None and claim.epoch == self._speaker[1]:
            self.disks.told(claim, commits)

    def learn(self, claim: Claim, via: Via, teller: NodeId) -> None:
        """Take a claim from somebody, if it is news and could be true."""
        old = self.claims.get(claim.name)
        if old is claim or (old == claim and claim.state is ALIVE):
            return  # as nearly all of a push/pull: whole views meet, and little has changed
        if claim.name == self.me:
            self._learn_of_self(claim, teller)
        elif old is None:
            self._meet(claim, via, teller)
        else:
            if via == "pushpull" and claim.state is MemberState.DEAD:
                claim = replace(claim, state=MemberState.SUSPECT)
            order, known = claim.order, old.order
            if order > known:
                known_life = claim.epoch == old.epoch or self._credible(claim)
                if known_life and self._may_follow(claim, old):
                    self._apply(claim, via, teller)
            elif order == known and claim.state is SUSPECT and claim.accuser:
                self._confirm(claim)

    def _meet(self, claim: Claim, via: Via, teller: NodeId) -> None:
        if not self._credible(claim):
            return
        if len(self.claims) >= MEMBERS_MAX and not self._make_room(claim):
            return
        if claim.forgotten:
            later = [c for c in self.claims.values() if c.forgotten and c.epoch >= claim.epoch]
            if len(later) >= FORGOTTEN_MAX:
                return  # as old as those that nobody remembers
        if via == "pushpull" and claim.state is MemberState.DEAD:
            claim = replace(claim, state=MemberState.SUSPECT)
        self._apply(claim, via, teller)

    def _make_room(self, newcomer: Claim) -> bool:
        """Remember the member no more that left longest ago, for one that is there."""
        if newcomer.state is MemberState.LEFT:
            return False
        left = [
            (self.since.get(name, 0), name)
            for name, claim in self.claims.items()
            if claim.state is MemberState.LEFT and claim.draining and not claim.forgotten
        ]
        since, name = min(left, default=(self._out.now, self.me))
        if name == self.me or self._out.now - since < LEFT_FOR_US:
            return False
        self._drop(name)
        return True

    def _credible(self, claim: Claim) -> bool:
        """Whether this life of a member may be believed in.

        An epoch far ahead of our clock comes of a damaged packet, or of a clock that is wrong: theirs or ours.
        Damage does not repeat itself, so it is believed when it is told twice, if only by one packet of
        the member itself: in its envelope and in its claim.
        """
        if claim.epoch <= self._out.now // MS + EPOCH_AHEAD_MS_MAX:
            return True
        life = claim.name, claim.epoch
        if life == self._speaker or self._doubtful.get(claim.name) == claim.epoch:
            return True
        if len(self._doubtful) >= MEMBERS_MAX:
            self._doubtful.clear()
        self._doubtful[claim.name] = claim.epoch
        return False

    def _may_follow(self, claim: Claim, old: Claim) -> bool:
        """Whether a later claim may replace this one.

        Nobody whom this node hears is lost for good: an operator on the small side of a split was wrong.
        And a name does not go back to an older disk.
        """
        if claim.forgotten:
            return old.state > MemberState.SUSPECT
        return claim.disk >= old.disk or not (claim.disk or old.forgotten)

    def _learn_of_self(self, claim: Claim, teller: NodeId) -> None:
        own = self.own
        if claim.epoch > own.epoch:
            if self._credible(claim):
                self._out.halt(
                    f"another process now runs as {self.me}, at {claim.gossip}, and began later. If "
                    f"{self.me} has moved there, all is well. If nothing runs there, this computer's clock "
                    "was set back: start this one again. Else stop that one, which needs a name of its own, "
                    "and start this one again (with an empty data directory, if it then asks for one)",
                    failed=True,
                    outlived_by=claim.epoch,
                    kind="name-taken",
                )
            return
        if claim.disk > own.disk:
            self._outdated(claim)
            return
        removed = claim.state is MemberState.REMOVED and claim.order > self._removed_as
        if removed and own.state is MemberState.ALIVE:
            self._removed_as = claim.order
            self.on_removed()
        if claim.epoch < own.epoch:
            if claim.state is not MemberState.LEFT:
                self.rumours.add(own)
                self.on_accused(teller)
            return
        if self.leaving:
            return
        if claim.order > own.order:
            raised = replace(own, incarnation=claim.incarnation + 1)
            self._out.emit(SuspicionRefuted(raised.incarnation, claim.state, claim.accuser))
            self._set(raised)
            self.rumours.add(raised)
            self.health.change(+1, "refuted")
            self.on_accused(teller)
        elif claim.state is not MemberState.ALIVE:
            self.on_accused(teller)

    def _outdated(self, claim: Claim) -> None:
        """The cluster goes on without this node's disk. It ends, rather than bring back what was deleted.

        If it was never away, and hears most of the ring, it was declared lost by few who did not.
        """
        if claim.epoch == self.own.epoch and self.sees_majority():
            return
        if claim.forgotten:
            what = f"was forgotten (said at {claim.accuser})"
            advice = "Start it with an empty data directory, and it joins as a new node"
        else:
            what = "has a newer disk"
            advice = (
                "But keep it while `status` says that keys may be gone: it may have the only copies, and is taken "
                "when all nodes are ended (kill -9) and started again, each with its old disk. If it does not say so, "
                f"start {self.me} with the data directory that it had last, or with an empty one"
            )
        self._out.halt(
            f"{self.me} {what}: {OUT_OF_DATE}, and what was deleted since would come back with it. {advice}",
            failed=True,
            kind="forgotten" if claim.forgotten else "newer-disk",
        )

    def restored(self, teller: NodeId) -> None:
        """This node's disk was once written more often than now: somebody has put an older copy in its place."""
        self._out.halt(
            f"{self.me}'s data directory is an older copy of what {teller} has known: what was acknowledged since is "
            f"missing, and what was deleted since would come back with it. Start {self.me} with the data directory "
            "that it had last, or with an empty one, which the others fill"
            + (", or add --restored" if self.founders.names else ""),
            failed=True,
            older_copy=True,
            kind="older-copy",
        )

    def _apply(self, claim: Claim, via: Via, teller: NodeId) -> None:
        old = self.claims.get(claim.name)
        if old is not None:
            self.replaced.learned(claim, old)
        self._set(claim)
        self._out.emit(MemberChanged(claim, old.state if old else None, via, teller))
        self.rumours.add(claim)
        if old is None or claim.epoch > old.epoch:
            self.suspicions.heard(claim.name)
        if claim.state is MemberState.SUSPECT:
            self.suspicions.open(claim)
        else:
            self.suspicions.close(claim.name)
        evict = ("evict", claim.name)
        if claim.state is MemberState.DEAD:
            self._out.set_timer(evict, self._out.now + self._config.evict_after_us)
        elif old is not None and old.state is MemberState.DEAD:
            self._out.cancel_timer(evict)
        if old is None or old.on_ring != claim.on_ring:
            self.on_ring_changed()
        if claim.forgotten:
            self._forget_oldest()
            self.on_forgotten()
        if claim.state is MemberState.ALIVE:
            if old is not None and MemberState.ALIVE < old.state < MemberState.LEFT:
                self._flaps.returned(claim.name)
            self.on_alive(claim.name)

    def _forget_oldest(self) -> None:
        """Names that come and go for ever must leave room for new ones."""
        lost = sorted((c.epoch, c.name) for c in self.claims.values() if c.forgotten)
        for _, name in lost[: max(0, len(lost) - FORGOTTEN_MAX)]:
            self._drop(name)

    def _drop(self, name: NodeId) -> None:
        self.roster.drop(name)
        for known in (self.since, self.last_heard):
            known.pop(name, None)

    def _set(self, claim: Claim) -> None:
        old = self.claims.get(claim.name)
        if old is None or old.state != claim.state or old.epoch != claim.epoch:
            self.since[claim.name] = self._out.now
        self.roster.put(claim)

    # --- suspicion ----------------------------------------------------------------------------

    def suspect(self, name: NodeId) -> None:
        """Our own probe of this member failed."""
        claim = self.claims.get(name)
        if claim is None:
            return
        if claim.state is MemberState.ALIVE:
            accused = replace(claim, state=MemberState.SUSPECT, accuser=self.me)
            self._apply(accused, "probe", self.me)
        elif claim.state is MemberState.SUSPECT:
            self._confirm(replace(claim, accuser=self.me))

    def _confirm(self, claim: Claim) -> None:
        if self.suspicions.confirm(claim):
            self.rumours.add(claim)

    def suspicion_expired(self, name: NodeId, late_us: int) -> None:
        """A suspect had its time: declare it dead, unless it was we who slept."""
        claim = self.claims.get(name)
        if claim is None or claim.state is not MemberState.SUSPECT:
            return
        if late_us > self._config.stall_us:
            self.suspicions.extend(name, 2 * self._config.probe_period_us)
            return
        dead = replace(claim, state=MemberState.DEAD, accuser=self.me)
        self._out.because(self.suspicions.cause(name))
        self._apply(dead, "timer", self.me)

    # --- departure ----------------------------------------------------------------------------

    def evict(self, name: NodeId, late_us: int) -> None:
        """A dead member had its time: remove it from the ring if a majority is on our side."""
        claim = self.claims.get(name)
        if claim is None or claim.state is not MemberState.DEAD or self.leaving:
            return
        if late_us > self._config.stall_us:
            # We slept, and believe what was so before that.
            self._out.set_timer(("evict", name), self._out.now + self._config.evict_after_us)
            return
        if self.sees_majority():
            removed = replace(claim, state=MemberState.REMOVED, accuser=self.me)
            self._apply(removed, "timer", self.me)
        else:
            self._out.set_timer(("evict", name), self._out.now + SECOND)

    def sees_majority(self) -> bool:
        """Whether most members of the ring are alive, this node included."""
        ring = self.ring_members()
        return 2 * sum(1 for member in ring if self.alive(member)) > len(ring)

    def find_forget_obstacle(self, name: NodeId) -> Literal["unknown", "self", "alive"] | None:
        """Return the reason that a member cannot be forgotten, or None if it can be."""
        claim = self.claims.get(name)
        if claim is None or claim.forgotten:
            return "unknown"
        if name == self.me:
            return "self"
        return "alive" if claim.state <= MemberState.SUSPECT else None

    def unforgettable(self, name: NodeId) -> str:
        """Return the message for `find_forget_obstacle`, or an empty string if there is none."""
        match self.find_forget_obstacle(name):
            case "unknown":
                return f"{self.me} knows no {name}"
            case "self":
                return f"{name} is this node itself: tell it to leave"
            case "alive":
                return f"{name} is {self.claims[name].state.word}: stop it, or tell it to leave"
            case None:
                return ""

    def forget(self, name: NodeId) -> None:
        """An operator says that a member is lost for good. Whatever it held is not waited for any more,
        and its disk is never taken again.
        """
        claim = self.claims[name]
        gone = replace(
            claim, state=MemberState.LEFT, accuser=self.me, draining=True, disk=claim.epoch + 1
        )
        self._apply(gone, "operator", self.me)

    def drain(self, *, on: bool) -> None:
        """Give up this node's places on the ring, or take places again."""
        own = self.own
        changed = replace(own, incarnation=own.incarnation + 1, draining=on)
        self._set(changed)
        self._out.emit(MemberChanged(changed, MemberState.ALIVE, "operator", self.me))
        self.rumours.add(changed)
        self.on_ring_changed()

    def move(self, gossip: Address, window: Address) -> None:
        """This node is found at other addresses from now on."""
        own = self.own
        if (own.gossip, own.window) == (gossip, window) or self.leaving:
            return
        changed = replace(own, incarnation=own.incarnation + 1, gossip=gossip, window=window)
        self._set(changed)
        self._out.emit(MemberChanged(changed, MemberState.ALIVE, "operator", self.me))
        self.rumours.add(changed)

    def leave(self, *, drained: bool = False) -> None:
        """Say farewell: this node's claim of itself becomes "left".

        `drained`: nothing it holds is needed, and it will return with an empty disk if at all.
        """
        self.leaving = True
        left = replace(self.own, state=MemberState.LEFT, draining=drained)
        self._set(left)
        self._out.emit(MemberChanged(left, MemberState.ALIVE, "operator", self.me))
        self.rumours.add(left)

    def began(self, disk: int) -> None:
        """The boot epoch with which this node's disk began: said from now on."""
        self._set(replace(self.own, disk=disk))

    def restore(self, claims: tuple[Claim, ...]) -> None:
        """Take the members remembered from an earlier life as a first, unproven view.

        Memory is a list of addresses to try and a ring to keep, not evidence: whoever was alive
        or suspect then is taken as alive and will be probed.
        """
        for claim in claims:
            if claim.name == self.me or claim.name in self.claims:
                continue
            if claim.state is MemberState.SUSPECT:
                claim = replace(claim, state=MemberState.ALIVE, accuser=NOBODY)
            self._set(claim)
            self._out.emit(MemberChanged(claim, None, "boot", self.me))
            if claim.state is MemberState.DEAD:
                self._out.set_timer(
                    ("evict", claim.name), self._out.now + self._config.evict_after_us
                )


CLAIM_BYTES_MIN: Final = 64
"""No claim is shorter: with less room than this there is no point in looking for one that fits."""
MISFITS_MAX: Final = 8
"""After so many claims in a row that did not fit, a packet is full enough."""


def claim_size(claim: Claim) -> int:
    """An upper bound of a claim's bytes on the wire."""
    texts = len(claim.name) + len(claim.gossip) + len(claim.window) + len(claim.accuser)
    return 4 * texts // 3 + 53


class Rumours:
    """Claims that ride on the next packets: memberlist's transmit-limited queue.

    The least told first, each `retransmit_mult` times the logarithm of the cluster. A newer claim about
    a member replaces an older one.
    """

    def __init__(self, retransmit_mult: int) -> None:
        self._mult = retransmit_mult
        self._told: dict[NodeId, int] = {}
        """How often each waiting rumour was told: which of the lists below it is in."""
        self._by_told: list[dict[NodeId, Claim]] = [{}]

    def __len__(self) -> int:
        return len(self._told)

    def add(self, claim: Claim) -> None:
        """Tell this claim from now on, instead of an older one about the same member."""
        told = self._told.get(claim.name)
        if told is not None:
            del self._by_told[told][claim.name]
        self._told[claim.name] = 0
        self._by_told[0][claim.name] = claim

    def take(self, room: int, members: int) -> tuple[Claim, ...]:
        """Claims for one packet with `room` bytes left, in a cluster of `members`."""
        if not self._told:
            return ()
        taken = self._fitting(room)
        limit = self._mult * ceil(log10(members + 1))
        for claim in taken:
            name = claim.name
            told = self._told.pop(name)
            del self._by_told[told][name]
            if told + 1 < limit:
                while len(self._by_told) <= told + 1:
                    self._by_told.append({})
                self._told[name] = told + 1
                self._by_told[told + 1][name] = claim
        return tuple(taken)

    def _fitting(self, room: int) -> list[Claim]:
        taken: list[Claim] = []
        misfits = 0
        for waiting in self._by_told:
            for claim in waiting.values():
                if room < CLAIM_BYTES_MIN or misfits >= MISFITS_MAX:
                    return taken
                size = claim_size(claim)
                if size > room:
                    misfits += 1
                    continue
                misfits = 0
                room -= size
                taken.append(claim)
        return taken
