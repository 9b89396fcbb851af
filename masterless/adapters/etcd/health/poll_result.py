"""The combined responses of one poll of an etcd cluster: its leader, quorum and connections."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final, NamedTuple
from urllib.parse import urlsplit

from cluster.client.network.routing import silence_causes
from cluster.observe.polling.checks import quorum_size
from cluster.util.grammar import joined, singular_or_plural, with_verb
from cluster.values.members import NOBODY, Address, NodeId
from cluster.values.observer.evidence import Caveat, Evidence, Location, Replica, Requirement
from masterless.adapters.etcd.client import EtcdMember
from masterless.adapters.etcd.replies import Member, MemberId

ELECTION_US: Final = 3_000_000
"""An election that takes longer than this is reported."""
_EQUAL_VALUES: Final = Caveat(
    "assumption", "Members with matching revisions are assumed to have the same values"
)
IF_STARTED_AS_NEW: Final = (
    "if its log reports a cluster ID mismatch, it might have run with --initial-cluster-state new, "
    "so stop it",
    "after such a mismatch, move its data directory aside before you start it",
)
"""To its peers, a member with another cluster ID looks as if it had never started. Its data directory
keeps that ID even if its options are corrected.
"""
StepsAndShortText = tuple[list[str], str]
StepsAndNodesToStart = tuple[list[str], tuple[NodeId, ...]]


class PollResult(NamedTuple):
    """The results of one poll of all members."""

    answers: Mapping[MemberId, EtcdMember]
    """The members that responded, by ID."""
    listed: Mapping[MemberId, Member]
    names: Mapping[MemberId, NodeId]
    down: frozenset[MemberId]
    """Members that don't respond and aren't connected to any member that does."""
    at: int
    hung: frozenset[MemberId] = frozenset()
    """Members that accept connections but don't respond, whether or not their peers have noticed.
    """
    foreign: tuple[EtcdMember, ...] = ()
    """Servers that respond but belong to another cluster."""
    replaced: frozenset[MemberId] = frozenset()
    """Members whose address is now used by a server of another cluster."""
    missing: tuple[Address, ...] = ()
    """Specified addresses at which no server responds and no member is known."""
    waiting: frozenset[MemberId] = frozenset()
    """The hung members that have started and are waiting for a quorum. Their peers are connected to
    them.
    """
    mismatched: frozenset[MemberId] = frozenset()
    """The replaced members that serve no clients, because they were started with a different
    cluster ID and can't find a quorum.
    """
    blocked: frozenset[MemberId] = frozenset()
    """Members that are running and have a leader, but don't complete authenticated requests."""
    etcdctl: str = "etcdctl"
    """The command that reaches this cluster, for use in advice."""
    unidentified: tuple[Address, ...] = ()
    """Specified addresses that accept connections, have never responded, and match no member."""
    unlisted: tuple[EtcdMember, ...] = ()
    """Servers at specified addresses that have this cluster's ID, but aren't in its member list."""

    def names_of(self, ids: Iterable[MemberId]) -> list[NodeId]:
        return sorted(self.names[id_] for id_ in ids)

    @property
    def voters(self) -> list[MemberId]:
        return [id_ for id_, member in self.listed.items() if not member.learner]

    @property
    def displayed(self) -> list[MemberId]:
        """The members that have a row: all voters, and the learners that have started."""
        return [id_ for id_, member in self.listed.items() if member.name or not member.learner]

    @property
    def quorum_size(self) -> int:
        return quorum_size(len(self.voters))

    @property
    def partitioned(self) -> frozenset[MemberId]:
        """Members that respond but know no leader, although other members follow one."""
        responding = self.answers.items()
        return frozenset(id_ for id_, m in responding if self.leader and not m.status.leader)

    def is_connected(self, source_id: int, target_id: int) -> bool | None:
        """Return whether member `source_id` is connected to `target_id`, or None if `source_id` doesn't report
        that.
        """
        member = self.answers.get(source_id)
        peers = member.metrics.peers if member is not None else None
        return target_id in peers if peers is not None else None

    def can_communicate(self, one: MemberId, other: MemberId) -> bool:
        """Return whether two members can communicate. One connection suffices, because it carries
        both directions.
        """
        directions = {self.is_connected(one, other), self.is_connected(other, one)}
        return True in directions or (directions == {None} and self.down.isdisjoint({one, other}))

    def critical_voters(self, rejoining: Collection[MemberId] = ()) -> list[MemberId]:
        """Return the voting members that the cluster can't afford to lose. If any one of them
        failed, no remaining member could reach a quorum. The `rejoining` members count, although they
        have no leader now.
        """
        available = (set(self.voters) - self.down - self.partitioned).union(rejoining)

        def elects(rest: set[int]) -> bool:
            reached = (
                sum(self.can_communicate(one, other) for other in rest - {one}) for one in rest
            )
            return any(1 + count >= self.quorum_size for count in reached)

        return (
            [id_ for id_ in available if not elects(available - {id_})] if elects(available) else []
        )

    def quorum_evidence(
        self, replicas: Collection[Replica] = (), applying_slowly: Collection[NodeId] = ()
    ) -> Evidence:
        """Return the members, and the voters on which the quorum depends. A member in
        `applying_slowly` has the log, so it counts for the quorum, but it can't serve clients.
        """
        usable = set(self.voters) - self.down - self.hung - self.partitioned
        # A voter that lacks only its link to the leader can follow the next leader.
        rejoining = [
            id_
            for id_ in self.partitioned.intersection(self.voters)
            if any(self.is_connected(id_, other) for other in usable - {self.leader})
        ]
        usable.update(rejoining)
        leader = self.names.get(self.leader, NOBODY)
        nodes = tuple(self.names_of(usable))
        requirements = [
            Requirement(
                "quorum",
                "the etcd quorum",
                nodes,
                self.quorum_size,
                leader=leader,
                replicas=tuple(each for each in replicas if each.node not in applying_slowly),
            )
        ]
        if applying_slowly:
            subject = "writes and linearizable reads"
            requirements.append(Requirement("data", subject, nodes, replicas=tuple(replicas)))
        if len(usable) > self.quorum_size:  # Missing links can still make a voter indispensable.
            for name in self.names_of(self.critical_voters(rejoining)):
                subject = f"the quorum, which is connected only through {name}"
                requirements.append(Requirement("quorum", subject, (name,)))
        return Evidence(
            tuple(self.names_of(self.displayed)),
            tuple(requirements),
            caveats=(_EQUAL_VALUES,),
            locations=tuple(map(self._location, self.listed.values())),
            standby=tuple(self.names_of(self.listed.keys() - self.voters)),
        )

    def _location(self, member: Member) -> Location:
        """Return a member's host according to its peer URL. The polled address can be a proxy's."""
        url = member.peers[0] if member.peers else ""
        host = url.partition("://")[2].rpartition(":")[0].strip("[]")
        return Location(self.names[member.id], host)

    @property
    def leader(self) -> MemberId:
        """The leader of the latest term, or 0 if there is none or it is unreachable.

        Members keep naming a former leader until their election timeout. A leader therefore doesn't
        count if it knows no leader itself, or if too few voters are left that could follow it.
        """
        responding = [m.status for m in self.answers.values() if m.status.leader]
        known = [status for status in responding if status.leader in self.listed]
        latest = max(known, key=lambda status: status.raft_term, default=None)
        if latest is None or latest.leader in self.down:
            return 0
        leaderless = {id_ for id_, member in self.answers.items() if not member.status.leader}
        if latest.leader in leaderless or len(set(self.voters) - leaderless) < self.quorum_size:
            return 0
        return latest.leader

    @property
    def outage_text(self) -> str:
        """A description of the unavailable members, such as "n2 is down and n3 is cut off"."""
        new = [id_ for id_ in self.down if not self.listed[id_].name]
        old = [id_ for id_ in self.down if id_ not in {*new, *self.hung, *self.replaced}]
        parts = [
            f"{with_verb(self.names_of(ids), 'is', 'are')} {state}"
            for ids, state in (
                (old, "down"),
                (self.hung - self.waiting, "unresponsive"),
                (self.partitioned, "cut off"),
                (self.replaced, "in another cluster"),
                (new, "added but not started"),
            )
            if ids
        ]
        return " and ".join(parts)

    def restart_advice(self) -> StepsAndShortText:
        """Return the steps and the short advice for members that are down while there is a quorum.

        Hung, partitioned and replaced members have findings of their own.
        """
        down = self.down - self.hung - self.replaced
        if not down:
            return [], ""
        new = sorted(id_ for id_ in down if not self.listed[id_].name)
        old = self.names_of(down.difference(new))
        steps = [step for id_ in new for step in self.new_member_advice(id_)]
        start = f"start {joined(old or self.names_of(new))}"
        it = "it" if len(old or new) == 1 else "each"
        if not old:
            return steps, f"{start}, or remove {it}"
        member = singular_or_plural(old, old[0], "a member")
        restart = [
            f"{start} with the same data directory",
            f"if {member} is already running, test its peer URL",
            f"if {member} has lost its data, remove it from the cluster",
            "after a removal, add the member again",
        ]
        return [*restart, *steps], f"{start} with the same data"

    def new_member_advice(self, member_id: int) -> list[str]:
        """Return the advice for a member that was added but never started. It assumes a quorum."""
        return [
            f"start {self.names[member_id]} with the peer URL {','.join(self.listed[member_id].peers)} and "
            "--initial-cluster-state existing",
            f"alternatively, to remove {self.names[member_id]}, run `{self.etcdctl} member remove {member_id:x}`",
            *IF_STARTED_AS_NEW,
        ]

    def quorum_advice(self, *, with_addresses: bool = True) -> StepsAndNodesToStart:
        """Return the steps that regain a quorum, and the names of the members to start or resume."""
        voters = self.down.intersection(self.voters) - self.replaced
        hung = self.names_of(voters & self.hung)
        stopped = sorted(
            voters - self.hung, key=lambda id_: (not self.listed[id_].name, self.names[id_])
        )
        names = (*hung, *(self.names[id_] for id_ in stopped))
        starts: list[NodeId] = []
        for id_ in stopped:
            member, name = self.listed[id_], self.names[id_]
            if with_addresses and member.peers and not member.name:
                name = NodeId(f"{name} at {urlsplit(member.peers[0]).netloc}")
            starts.append(name)
        shortfall = self.quorum_size - len(set(self.voters) - self.down)
        steps = {verb: nodes for verb, nodes in (("resume", hung), ("start", starts)) if nodes}
        if len(names) <= shortfall or not steps:
            advice = [f"{verb} {joined(steps[verb], shortfall)}" for verb in steps]
        else:
            count = "one" if shortfall == 1 else shortfall
            advice = [f"{' or '.join(steps)} {count} of {joined([*hung, *starts])}"]
        return advice, names


def hang_causes() -> str:
    """Return the possible states of a member that doesn't respond. The kernel also completes a
    connection for a process that can't accept it, for example for lack of file descriptors.
    """
    return silence_causes("paused, hung or out of resources")


def join_with_or(names: Sequence[NodeId]) -> str:
    """Join names as in "n1, n2 or n3"."""
    *first, last = names
    return f"{', '.join(first)} or {last}" if first else last
