"""Push/pull of whole membership views: to join through a seed, periodically, and to reconnect the dead.

A push/pull carries a whole view both ways. The receiver answers with what it knew *before* it
merges, so that a member that was given up while away learns that the ring went on without it.
A node that hears itself accused answers the teller directly, so that two sides of a healed split
believe in each other after one round trip.

No member and no seed is given up for ever: `Reconnector` tries the dead again.
"""

from __future__ import annotations

from collections.abc import Callable
from random import Random

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import MembershipConfig
from cluster.membership.members import (
    NOBODY,
    Address,
    Claim,
    MemberState,
    MemberTable,
    NodeId,
)
from cluster.membership.membership import Membership
from cluster.messages import NOWHERE, Gossip, Packet, PushPull
from cluster.outbox import Outbox

QUIET_US = 200_000
"""Somebody we hold dead is told so, and somebody who accuses us answered, at most this often."""


class ViewExchange:
    """Joins, push/pulls and reconnections of one node."""

    def __init__(
        self, out: Outbox, config: MembershipConfig, members: Membership, rng: Random
    ) -> None:
        self._out = out
        self._config = config
        self._members = members
        self._rng = rng
        self._seeds: list[Address] = []
        self._named: tuple[Address, ...] = ()
        """Those that this node was started with, as their names stand now."""
        self._sent: set[Address] = set()
        """Seeds to whose cluster an operator sent this node, whatever cluster it is in itself."""
        self._met: set[Address] = set()
        """Seeds at which a member answered that is known under another address."""
        self._refused_at = -QUIET_US
        self._partitions = out.config.ring.partitions
        self._told: dict[NodeId, int] = {}
        self._answered: dict[NodeId, int] = {}
        self._reconnector = Reconnector(out, config, members.roster, rng, self._try_again)
        members.on_accused = self._answer
        self.whole: Callable[[], bool] = lambda: False
        """Whether this node has all that it owns, from enough others that had everything."""
        self._disks = members.disks
        self._disks.request_check = self._request_check
        self._check_requested: dict[NodeId, int] = {}
        self.on_all_whole: Callable[[], None] = lambda: None
        """Called when all members that came back with new disks have said so."""

    def join(self, seeds: tuple[Address, ...], *, sent: bool) -> None:
        """Introduce this node at these addresses, now and until somebody is known there.

        `sent`: also if another cluster is there, which then becomes this one's.
        """
        own = self._members.own.gossip
        if sent:
            self._sent.update(seeds)
        for seed in seeds:
            if seed != own and seed not in self._seeds:
                self._seeds.append(seed)
        for seed in self._unmet():
            self._push(NOBODY, seed)

    def greet_all(self) -> None:
        """After a restart: tell the remembered members of the new life, before anything else."""
        names = self._members.others(MemberState.REMOVED)
        if len(names) > self._config.greetings_max:
            names = tuple(self._rng.sample(names, self._config.greetings_max))
        for name in names:
            self._push(name, self._members.address(name))

    def joining(self) -> bool:
        """Whether this node was sent to a cluster that it has not met yet."""
        return any(map(self._is_unmet, self._sent))

    def follow(self, seeds: tuple[Address, ...], *, sent: bool) -> None:
        """Join the members that this node was started with. Their names stand for these addresses now: whoever
        is at those of before may be a stranger."""
        gone = set(self._named).difference(seeds)
        self._named = seeds
        self._seeds = [seed for seed in self._seeds if seed not in gone]
        self._sent -= gone
        self._met -= gone
        self.join(seeds, sent=sent)

    def _is_unmet(self, seed: Address) -> bool:
        return seed not in self._met and self._members.name_at(seed) is None

    def _unmet(self) -> list[Address]:
        return [s for s in self._seeds if self._is_unmet(s)]

    def _push(self, to: NodeId, address: Address) -> None:
        joins = address in self._sent and self._is_unmet(address)
        at = address if address in self._seeds else NOWHERE
        self._out.send(to, address, "stream", self._make_view(answer=False, joins=joins, at=at))

    def _make_view(self, *, answer: bool, joins: bool, at: Address) -> PushPull:
        return PushPull(
            self._members.whole_view(),
            answer,
            joins,
            at,
            self._partitions,
            self.whole(),
            self._disks.commits,
            founders=self._members.founders.names,
            established=self._is_established(),
        )

    def _is_established(self) -> bool:
        founders = self._members.founders
        return founders.established if founders.names else len(self._members.claims) > 1

    def _request_check(self, name: NodeId) -> None:
        if self._not_lately(self._check_requested, name):
            self._push(name, self._members.address(name))

    def _try_again(self, to: NodeId, address: Address) -> None:
        """See whether somebody is there: with a whole view, and with a datagram, which waits for no link.

        It says what is believed of the other, who answers that it is alive.
        """
        claim = self._members.claims.get(to)
        if claim is not None:
            self._out.send(to, address, "datagram", Gossip(), claims=(claim,))
        self._push(to, address)

    def push_pull(self) -> None:
        """Exchange views with one random live member; the period grows with the cluster."""
        others = self._members.others(MemberState.ALIVE)
        period = self._config.push_pull_us(len(others) + 1)
        jitter = self._rng.randint(0, period // 4)
        self._out.set_timer(("push-pull",), self._out.now + period - period // 8 + jitter)
        if others and not self._members.leaving:
            name = self._rng.choice(others)
            self._push(name, self._members.address(name))

    def reconnect(self) -> None:
        """Try members believed dead, and seeds not met yet, that are due."""
        self._out.set_timer(("reconnect",), self._out.now + self._config.reconnect_period_us)
        if not self._members.leaving:
            self._reconnector.tick(self._unmet())

    def met(self, name: NodeId) -> None:
        """A member is (again) alive."""
        self._reconnector.sign_of_life(self._members.address(name))

    def on_push_pull(self, body: PushPull, sender: NodeId, source: Address) -> None:
        """A whole view arrived: answer with ours as it was, then merge theirs."""
        theirs = next((claim for claim in body.claims if claim.name == sender), None)
        if not body.answer:
            view = self._make_view(answer=True, joins=body.joins, at=body.at)
            if theirs is not None:
                known, earlier = self._disks.known(theirs), self._disks.known_before(theirs)
                view = replace(view, known_commits=known, earlier_commits=earlier)
            self._out.send(sender, source if theirs is None else theirs.gossip, "stream", view)
        elif self._shows_older_copy(body):
            self._members.restored(sender)
            return
        else:
            if body.at in self._seeds:
                self._met.add(body.at)
            if theirs is not None and sender in self._members.founders.names:
                self._disks.checked_by.add(sender)
        self._members.founders.accept_view(body, sender)
        if theirs is not None:
            self._disks.told(theirs, body.commits)
        for claim in body.claims:
            self._members.learn(claim, "gossip" if claim.name == sender else "pushpull", sender)
        if body.whole and self._members.replaced.told_whole(sender):
            self.on_all_whole()

    def _shows_older_copy(self, answer: PushPull) -> bool:
        """Return whether a peer has seen this node's disk in a later state."""
        disks = self._disks
        # Earlier releases send only `known_commits`, which includes the counts of the current boot.
        return (
            0 < disks.commits < answer.known_commits
            or 0 < disks.commits_at_boot < answer.earlier_commits
        )

    def reject_founders(self, packet: Packet, view: PushPull, source: Address) -> None:
        """Handle a view with other founders. A newcomer halts, and an established node keeps running."""
        founders, sender = self._members.founders, packet.sender
        if not (view.joins or packet.identity == self._out.identity):
            self.refuse(packet, source)  # An unrelated cluster has reached this address.
            return
        founders.record_conflict(sender)
        if not view.answer:
            address = next((c.gossip for c in view.claims if c.name == sender), source)
            answer = self._make_view(answer=True, joins=view.joins, at=NOWHERE)
            self._out.send(sender, address, "stream", replace(answer, claims=()))
        elif view.established and not self._is_established():
            founders.halt_as_newcomer(view.founders or (), sender)

    def refuse(self, packet: Packet, source: Address) -> None:
        """A node that does not belong here wants views exchanged: let it hear which cluster this is."""
        asks = isinstance(packet.body, PushPull) and not packet.body.answer
        if asks and self._out.now - self._refused_at >= QUIET_US:
            self._refused_at = self._out.now
            answer = PushPull((), answer=True, partitions=self._partitions)
            self._out.send(packet.sender, source, "datagram", answer)

    def tell_earlier_life(self, later: Claim, source: Address) -> None:
        """A process speaks whose name has begun a later life elsewhere: it must hear of that and end."""
        if self._not_lately(self._told, later.name):
            self._out.send(later.name, source, "datagram", Gossip(), claims=(later,))

    def tell_forgotten(self, packet: Packet, known: Claim, source: Address) -> None:
        """A node speaks that was declared lost for good: it must hear of that and end.

        One that was sent to this cluster, and has yet to take its identity, only listens to answers.
        """
        body = packet.body
        if isinstance(body, PushPull) and not body.answer:
            theirs = next((c.gossip for c in body.claims if c.name == packet.sender), source)
            answer = PushPull((known,), True, body.joins, partitions=self._partitions)
            self._out.send(packet.sender, theirs, "stream", answer)
        else:
            self.tell_earlier_life(known, source)

    def undead(self, sender: NodeId, epoch: int) -> None:
        """A member we hold dead speaks: tell it, so that it can refute (foca's TurnUndead)."""
        claim = self._members.claims.get(sender)
        if claim is None or claim.epoch != epoch:
            return
        if claim.state not in (MemberState.SUSPECT, MemberState.DEAD, MemberState.REMOVED):
            return
        self._reconnector.sign_of_life(claim.gossip)
        if self._not_lately(self._told, sender):
            self._out.send(sender, claim.gossip, "datagram", Gossip(), claims=(claim,))

    def _answer(self, teller: NodeId) -> None:
        """Somebody repeats something of this node that is not true: say what is."""
        claim = self._members.claims.get(teller)
        if claim is not None and self._not_lately(self._answered, teller):
            own = self._members.own
            self._out.send(teller, claim.gossip, "datagram", Gossip(), claims=(own,))

    def _not_lately(self, done: dict[NodeId, int], name: NodeId) -> bool:
        """Whether this has not been done in the last moment; it counts as done now."""
        if self._out.now - done.get(name, -QUIET_US) < QUIET_US:
            return False
        done[name] = self._out.now
        return True


class _Wait(Struct):
    """The state of trying one address."""

    due: int
    tries: int = 0


class Reconnector:
    """Tries dead and removed members again, and seeds at which nobody was met.

    Each after `reconnect_period_us`, then twice that, up to `reconnect_max_us`, shortened by chance so
    that two sides of a healed split do not all dial in one instant. Any sign of life begins the series
    anew. At most `reconnect_tries` a period, those that waited longest first;
    `MembershipConfig.heal_bound_us` is what follows from this.
    """

    def __init__(
        self,
        out: Outbox,
        config: MembershipConfig,
        roster: MemberTable,
        rng: Random,
        push: Callable[[NodeId, Address], None],
    ) -> None:
        self._out = out
        self._config = config
        self._roster = roster
        self._rng = rng
        self._push = push
        self._waits: dict[Address, _Wait] = {}

    def tick(self, unmet: list[Address]) -> None:
        """A period began: try those that are due, `unmet` seeds among them."""
        now = self._out.now
        gone = {self._roster.claims[name].gossip: name for name in self._roster.gone()}
        for seed in unmet:
            gone.setdefault(seed, NOBODY)
        old = self._waits
        self._waits = {address: old.get(address) or _Wait(now) for address in gone}
        due = [(w.due, address) for address, w in self._waits.items() if w.due <= now]
        for _, address in sorted(due)[: self._config.reconnect_tries]:
            wait = self._waits[address]
            delay = min(
                self._config.reconnect_max_us,
                self._config.reconnect_period_us << min(wait.tries, 32),
            )
            wait.due = now + delay - self._rng.randint(0, delay // 2)
            wait.tries += 1
            self._push(gone[address], address)

    def sign_of_life(self, address: Address) -> None:
        """Somebody is there: if it is lost again, the series begins anew."""
        if self._waits:
            self._waits.pop(address, None)
