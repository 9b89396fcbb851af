"""Sample cluster states, shared by the tests of the health checks and the test of their message
texts.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from typing import Any

from msgspec.structs import replace

from cluster.analysis.incidents.log import IncidentLog
from cluster.facts.envelope import Fact, Payload
from cluster.facts.node import FactsLost, MemberChanged, PersistFailed, RoomExited, RoomStarted
from cluster.facts.observer import WatchSampled, WorkloadCounted
from cluster.observe.fold.fold import fold
from cluster.observe.view.model import LAB, ClusterView
from cluster.values.members import MemberState, NodeId
from cluster.values.rooms import Token
from cluster.values.snapshot import DrainRow, HintCount, RecentOperations, RingTable
from tests.cluster.observe import mastered
from tests.tui import rooms_story
from tests.tui.rooms_story import CALM, settled
from tests.tui.story import (
    ALIVE,
    BACK,
    DEAD,
    KILLED,
    MS,
    N4,
    QUIET,
    RECOVERED,
    SECOND,
    SILENT,
    START,
    STARTED,
    SUSPECTED,
    Teller,
    lively,
    opening,
    paused_story,
    removed_story,
    split_story,
    story,
    view_at,
)
from tests.tui.story import END as STORY_END

N1, N2, N3 = NodeId("n1"), NodeId("n2"), NodeId("n3")
FULL_CAUSE = "the disk is full"
FULL = f"{FULL_CAUSE}: free some space"
END = QUIET + 12 * SECOND
"""The default timestamp of the cluster views that `disks_full` returns."""
AT = START + 5 * SECOND
Moment = tuple[ClusterView, int]
Story = Callable[[], tuple[Fact, ...]]


@cache
def quiet(nodes: int) -> ClusterView:
    return fold(ClusterView(), lively(lambda _: None, nodes=nodes))


def changed(view: ClusterView, *names: str, **fields: Any) -> ClusterView:
    """Return the view with these fields replaced in the named nodes, or in all nodes."""
    nodes = {
        name: replace(node, **fields) if name in names or not names else node
        for name, node in view.nodes.items()
    }
    return replace(view, nodes=nodes)


def count(tried: int, succeeded: int, unwritten_us: int = 0) -> WorkloadCounted:
    return WorkloadCounted(
        5_000,
        0,
        3_488,
        0,
        100,
        250 * MS,
        tried,
        succeeded,
        0.604,
        80 * MS,
        unwritten_us=unwritten_us,
    )


@cache
def disks_full(*refusing: str, answered: int = 13, of: int = 13, until: int = END) -> ClusterView:
    """Return a view of five nodes, of which those in `refusing` have full disks. The parameter `of`
    is the number of client operations per reporting interval, and `answered` is the number that
    succeed.
    """
    teller = Teller()
    opening(teller, QUIET)
    lines: list[tuple[int, NodeId, Payload]] = []
    for at in range(QUIET, END, 250 * MS):
        saved = 5_000 + (at - QUIET) // (250 * MS) * answered
        lines.append((at, LAB, replace(count(of, answered), acknowledged=saved)))
        if at < until:
            refused = PersistFailed(FULL, disk_full=True, disk_cause=FULL_CAUSE)
            lines += [(at + i * MS, NodeId(n), refused) for n in refusing for i in range(5)]
        teller.beat(at, at + 250 * MS)
    report_times = {at for at, _, _ in lines}
    teller.facts = [
        f for f in teller.facts
        if not (isinstance(f.payload, WorkloadCounted) and min(report_times) <= f.at)
    ]  # fmt: skip
    for at, node, payload in lines:
        teller.say(node, at, payload)
    return fold(ClusterView(), teller.sorted())


def with_operations(view: ClusterView, **recent: RecentOperations) -> ClusterView:
    """Return the view without a workload, and with these per-node counts of recent operations."""
    rows = {
        name: replace(node, recent=recent.get(name, RecentOperations(10)))
        for name, node in view.nodes.items()
    }
    return replace(_without_load(view), nodes=rows)


def without(view: ClusterView, *lost: str, state: MemberState = MemberState.DEAD) -> ClusterView:
    """Return a view in which the nodes in `lost` are disconnected, and all other nodes see them in
    the membership state `state`.
    """
    rows = {
        name: replace(
            node,
            connected=name not in lost,
            started_at=node.started_at - 60 * SECOND,
            beliefs={
                other: replace(held, state=state) if other in lost else held
                for other, held in node.beliefs.items()
            },
        )
        for name, node in view.nodes.items()
    }
    return replace(view, nodes=rows)


def began_again(*restarted: NodeId, disk_error_at: int = 0) -> ClusterView:
    """Return a view of three nodes in which the `restarted` nodes have restarted without rejoining.
    These nodes and the remaining nodes consider each other dead.
    """
    three = quiet(3)
    rows = dict(three.nodes)
    for name, node in three.nodes.items():
        apart = {n for n in rows if (n in restarted) != (name in restarted)}
        beliefs = {
            other: replace(held, state=MemberState.DEAD, since=three.at - 2 * SECOND)
            if other in apart
            else replace(held, epoch=held.epoch + (other in restarted))
            for other, held in node.beliefs.items()
        }
        drops = {three.nodes[other].gossip: disk_error_at for other in apart if disk_error_at}
        began = node.started_at - 60 * SECOND
        rows[name] = replace(node, beliefs=beliefs, other_secrets=drops, started_at=began)
        if name in restarted:
            rows[name] = replace(rows[name], epoch=node.epoch + 1, started_at=three.at - 5 * SECOND)
    return replace(
        three, nodes=rows, incident_log=IncidentLog()
    )  # The log has the old member lists.


def two_of_one_name() -> ClusterView:
    view = fold(ClusterView(), settled(1).sorted())
    nodes = view.nodes
    facts: list[Fact] = []
    for number, name in enumerate((N1, N2), 1):
        node = nodes[name]
        token = Token(number, name, node.epoch)
        payload = RoomStarted("room-7", "quiz", token, "opened", 120, 1_000)
        facts.append(Fact(name, node.epoch, 99_999, view.at, view.at, payload))
    return fold(view, facts)


def audit(unreadable: int, audited: int, at: int = STORY_END) -> Fact:
    payload = WorkloadCounted(5_000, 0, 0, unreadable, audited, 500_000, 20, 20)
    return Fact(LAB, STORY_END, 1, at, at, payload)


def alone(ring: RingTable | None) -> RingTable | None:
    """Return a copy of the ring with only the first owner of each partition."""
    if ring is None:
        return None
    return replace(ring, replicas=1, owners=tuple(owners[:1] for owners in ring.owners))


def _at(at: int, facts: Story = story) -> Callable[[], Moment]:
    return lambda: (view_at(at, facts), at)


def _rooms(at: int, facts: Story) -> Callable[[], Moment]:
    return lambda: (rooms_story.view_at(at, facts), at)


def _latest(view: ClusterView) -> Moment:
    return view, view.at


def _unreported_kill() -> Moment:
    view = changed(view_at(SUSPECTED), N4, process="unknown")
    return replace(view, incidents=(replace(view.incidents[0], fault=""),)), SUSPECTED


def _stopped_outside_sample() -> tuple[ClusterView, int]:
    view = changed(view_at(QUIET), N4, process="gone", connected=False, reported_at=0)
    sample = WatchSampled(5, tuple(name for name in view.nodes if name != N4), 1, 5)
    return replace(view, sample=sample), QUIET


def _facts_missed() -> Moment:
    view = view_at(QUIET)
    return fold(view, [Fact(N1, view.nodes[N1].epoch, 10**6, QUIET, 0, FactsLost(812))]), QUIET


def _news_spreading() -> Moment:
    def leave(teller: Teller) -> None:
        gone = teller.member_record(N4, MemberState.LEFT)
        teller.say(N4, AT, MemberChanged(gone, ALIVE, "operator", N4))
        teller.spread(AT, gone, [(0, "n1", "n4"), (100, "n2", "n1"), (120, "n5", "n1")])

    now = AT + 130 * MS
    return fold(ClusterView(), [fact for fact in lively(leave) if fact.at <= now]), now


def _two_killed() -> Moment:
    def kill(teller: Teller) -> None:
        teller.kill(N4, AT)
        teller.kill(N2, AT + 300 * MS)

    return fold(ClusterView(), lively(kill)), AT + SECOND


def _dead_owner_of_all() -> Moment:
    view = view_at(DEAD)
    ring = view.nodes[N1].ring
    assert ring is not None
    dead = ring.members.index(N4)
    others = [index for index in range(len(ring.members)) if index != dead][:2]
    owners = tuple((dead, *others) for _ in ring.owners)
    return changed(view, ring=replace(ring, digest="all", owners=owners)), DEAD


def _one_replica() -> Moment:
    view = view_at(QUIET)
    return changed(view, write_quorum=1, read_quorum=1, ring=alone(view.nodes[N1].ring)), QUIET


def _leaving(*, done: bool) -> Moment:
    drain = DrainRow(
        leaving=True, done=done, partitions=3, hints=0, waiting_on="n2 to fill partition 5"
    )
    return changed(view_at(QUIET), N1, drain=drain), QUIET


def _restart_unnoticed() -> Moment:
    teller = Teller()
    opening(teller, KILLED)
    teller.start(N4, KILLED)
    teller.spread(
        KILLED, teller.member_record(N4, ALIVE), [(0, n, "n4") for n in ("n1", "n2", "n3", "n5")]
    )
    teller.meet_all(KILLED + 100 * MS)
    teller.beat(KILLED + 200 * MS, KILLED + 2 * SECOND)
    return fold(ClusterView(), teller.sorted()), KILLED + 2 * SECOND


def _marked_dead_while_running() -> Moment:
    view = quiet(3)
    states = {N1: MemberState.SUSPECT, N2: MemberState.SUSPECT, N3: MemberState.DEAD}
    for name, node in quiet(3).nodes.items():
        beliefs = {
            other: replace(belief, state=states[other], since=view.at - SECOND)
            if N3 in (name, other)
            else belief
            for other, belief in node.beliefs.items()
        }
        view = changed(view, name, beliefs=beliefs, started_at=node.started_at - 60 * SECOND)
    return _latest(replace(view, incident_log=IncidentLog()))


def _new_disks() -> Moment:
    return changed(changed(view_at(QUIET), N1, new_disks=(N3, N4)), N3, unproven=12), QUIET


def _without_load(view: ClusterView) -> ClusterView:
    return replace(view, load=None, masters=replace(view.masters, operation_counts=()))


def _copying(view: ClusterView, *names: str) -> ClusterView:
    return changed(view, *names, filling=64, filling_partitions=tuple(range(64)))


def _hints_for_a_full_disk() -> Moment:
    view = changed(disks_full("n3"), N1, hints=(HintCount(N3, 7, END),))
    return changed(view, N3, filling=4, filling_partitions=(1, 2, 3, 4)), END


def room_crashed(ago_us: int) -> ClusterView:
    """Return the view at the time `CALM`, in which one room crashed `ago_us` microseconds earlier
    and hasn't restarted.
    """
    view = rooms_story.view_at(CALM, rooms_story.fallen)
    room = next(each for each in view.rooms.by_name.values() if each.instances[0].node == N1)
    crash = RoomExited(room.name, room.instances[0].token, "crashed", "")
    return fold(view, [Fact(N1, view.nodes[N1].epoch, 99_999, CALM - ago_us, 0, crash)])


_BUILDERS: dict[str, Callable[[], Moment]] = {
    "empty": lambda: (ClusterView(), START),
    "starting": _at(START + 60 * MS),
    "joining": _at(START + 400 * MS),
    "settling": _at(START + 550 * MS),
    "quiet": _at(QUIET),
    "killed": _at(SILENT),
    "suspected-by-some": _at(SUSPECTED),
    "suspected-by-all": _at(KILLED + 500 * MS),
    "dead-for-some": _at(KILLED + 1_010 * MS),
    "dead": _at(DEAD),
    "returning": _at(STARTED + 340 * MS),
    "back": _at(BACK),
    "recovered": _at(KILLED + 9 * SECOND),
    "recovered-and-audited": _at(RECOVERED),
    "rebuilding": _at(KILLED + 9_600 * MS, removed_story),
    "rebuilt": _at(KILLED + 14 * SECOND, removed_story),
    "paused": _at(KILLED + SECOND, paused_story),
    "resumed": _at(KILLED + 2_120 * MS, paused_story),
    "false-alarm": _at(KILLED + 3 * SECOND, paused_story),
    "just-cut-off": _at(KILLED + 100 * MS, split_story),
    "cut-off": _at(KILLED + SECOND, split_story),
    "split": _at(KILLED + 5 * SECOND, split_story),
    "audit-failed": lambda: (fold(view_at(QUIET), [audit(3, 4_000)]), QUIET),
    "audit-failed-after-recovery": lambda: (fold(view_at(RECOVERED), [audit(3, 4_000)]), RECOVERED),
    "audit-while-dead": lambda: (fold(view_at(DEAD), [audit(3, 4_000, DEAD)]), DEAD),
    "audit-while-returning": lambda: (fold(view_at(BACK), [audit(3, 4_000, BACK)]), BACK),
    "unreported-kill": _unreported_kill,
    "facts-missed": _facts_missed,
    "reports-ended": lambda: (view_at(QUIET), QUIET + 12 * SECOND),
    "http-closed": lambda: (changed(view_at(QUIET), N4, connected=False), QUIET),
    "http-fails": lambda: (changed(view_at(QUIET), N4, http_failure="refuses connections"), QUIET),
    "reports-late": lambda: (changed(view_at(QUIET), N4, reported_at=QUIET - 5 * SECOND), QUIET),
    "stopped-outside-sample": _stopped_outside_sample,
    "news-spreading": _news_spreading,
    "two-killed": _two_killed,
    "dead-owner-of-all": _dead_owner_of_all,
    "one-replica": _one_replica,
    "leaving": lambda: _leaving(done=False),
    "drained": lambda: _leaving(done=True),
    "restart-unnoticed": _restart_unnoticed,
    "new-disks": _new_disks,
    "one-of-three-left": lambda: _latest(without(quiet(3), "n2", "n3")),
    "three-of-five-left": lambda: (without(view_at(QUIET), "n4", "n5"), QUIET),
    "removed": lambda: (without(view_at(QUIET), "n5", state=MemberState.REMOVED), QUIET),
    "marked-dead-while-running": _marked_dead_while_running,
    "two-nodes": lambda: _latest(changed(quiet(2), read_quorum=2, write_quorum=2)),
    "two-of-three-left": lambda: _latest(without(quiet(3), "n3")),
    "three-nodes": lambda: _latest(quiet(3)),
    "all-copying": lambda: _latest(changed(_copying(quiet(4)), started_at=0)),
    "other-secret": lambda: _latest(began_again(N3, disk_error_at=quiet(3).at - SECOND)),
    "restarted-cut-off": lambda: _latest(began_again(N3)),
    "old-secret-errors": lambda: _latest(began_again(N3, disk_error_at=quiet(3).at - 60 * SECOND)),
    "newcomer-with-other-secret": lambda: _latest(
        changed(quiet(1), other_secrets={"10.0.0.7:7400": quiet(1).at - SECOND})
    ),
    "one-disk-full": lambda: (disks_full("n3"), END),
    "two-disks-full": lambda: (disks_full("n1", "n3"), END),
    "three-disks-full": lambda: (disks_full("n1", "n2", "n3", answered=3), END),
    "four-disks-full": lambda: (_without_load(disks_full("n1", "n2", "n3", "n4")), END),
    "full-disks-cannot-copy": lambda: (
        _copying(_without_load(disks_full("n2", "n3", "n4", "n5")), N2, N3),
        END,
    ),
    "hints-for-a-full-disk": _hints_for_a_full_disk,
    "few-answered": lambda: (disks_full(answered=8), END),
    "most-operations-fail": lambda: (
        with_operations(disks_full(), n3=RecentOperations(6, 6, 1)),
        END,
    ),
    "some-operations-fail": lambda: (
        with_operations(disks_full(), n1=RecentOperations(9, 3, 1), n3=RecentOperations(9, 3, 2)),
        END,
    ),
    "one-master": _at(KILLED - SECOND, mastered.two_masters),
    "two-masters": _at(mastered.USURPED + 3_100 * MS, mastered.two_masters),
    "writes-discarded": _at(mastered.THROWN + SECOND, mastered.two_masters),
    "master-stepped-down": _at(KILLED + SECOND, mastered.no_majority),
    "minority-without-master": _at(KILLED + 6 * SECOND, mastered.no_majority),
    "single-master": _at(KILLED - SECOND, mastered.single_death),
    "single-master-dead": _at(KILLED + 2 * SECOND, mastered.single_death),
    "elected-master-dead": _at(KILLED + 3 * SECOND, mastered.majority_death),
    "master-changed": _at(KILLED + 2 * SECOND, mastered.paused_master),
    "paused-master-resumed": _at(KILLED + 3_300 * MS, mastered.paused_master),
    "rooms-well": _rooms(CALM, rooms_story.fallen),
    "rooms-homeless": _rooms(rooms_story.KILLED + 300 * MS, rooms_story.fallen),
    "rooms-recovering": _rooms(rooms_story.EMPTYING, rooms_story.fallen),
    "rooms-recovered": _rooms(rooms_story.HOME_AGAIN, rooms_story.fallen),
    "room-given-up": _rooms(rooms_story.KILLED + 5 * SECOND, rooms_story.drained),
    "rooms-on-both-sides": _rooms(rooms_story.TWINS, rooms_story.twins),
    "rooms-healed": _rooms(rooms_story.HEALED, rooms_story.twins),
    "thousand-rooms": _rooms(CALM, rooms_story.thousand),
    "room-runs-twice": lambda: _latest(two_of_one_name()),
    "room-crashed": lambda: (room_crashed(2 * SECOND), CALM),
    "rooms-paused": _rooms(rooms_story.KILLED + 2 * SECOND, rooms_story.stopped),
    "paused-rooms-recovered": _rooms(rooms_story.KILLED + 5 * SECOND, rooms_story.stopped),
}
SCENARIOS = {name: cache(build) for name, build in _BUILDERS.items()}
"""Maps each scenario's name to a function that returns a cluster view and the time at which to
assess that view.
"""
