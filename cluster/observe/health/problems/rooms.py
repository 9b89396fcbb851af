"""Checks that each room runs exactly once.

The checks find rooms that run twice, rooms that are quarantined after repeated crashes, rooms that
no node serves, and rooms that are being restarted after a node failure. Only rooms that might have
a problem are inspected individually, so ten thousand healthy rooms add almost no cost.
"""

from __future__ import annotations

from functools import partial
from typing import Final

from msgspec import Struct

from cluster.analysis.incidents.model import latest_split_incident
from cluster.config import TimeUs
from cluster.observe.health.rule import family
from cluster.observe.health.statements import info_finding
from cluster.observe.health.symptoms import Symptom
from cluster.observe.state.assessment import Assessment
from cluster.observe.state.data.coverage import is_serving
from cluster.observe.state.incident_accounts import incident_accounts
from cluster.observe.state.nodes.agreement import (
    MemberViews,
    is_live,
    member_agreement,
    split_sides,
)
from cluster.observe.view.model import ClusterView
from cluster.observe.view.rooms import RoomInstance, RoomsRecovery, RoomView
from cluster.observe.wording.event_log import recovery_time_text
from cluster.util.grammar import counted, joined
from cluster.util.memo import cached
from cluster.util.quantities import duration
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding


def room_host_liveness(view: ClusterView, now: int, membership: MemberViews) -> dict[NodeId, bool]:
    """Return, for each node that hosts or has hosted a room, whether its rooms are presumed to be
    running. An unread node is presumed to run unless its peers suspect it.
    """
    alive = dict.fromkeys(view.rooms.instance_counts, False)
    for name, node in view.nodes.items():
        if name in alive and not node.departed:
            alive[name] = is_live(node, now) or is_serving(node, membership)
    return alive


def is_instance_running(
    view: ClusterView, instance: RoomInstance, alive: dict[NodeId, bool]
) -> bool:
    """Return whether a room instance belongs to the current process of a running node."""
    node = view.nodes.get(instance.node)
    return alive.get(instance.node, False) and node is not None and node.epoch <= instance.epoch


WAITS_US: Final = 1_500_000
"""Microseconds that a room must be down before the verdict mentions it. A normal restart takes
milliseconds.
"""
TOO_LONG_US: Final = 4_000_000
"""Microseconds of downtime after which a room is reported as critical. This is the recovery bound
after a kill in the demo profile.
"""
NEWS_US: Final = 10_000_000
"""Microseconds for which the verdict mentions a completed recovery."""
GIVEN_UP_US: Final = 60_000_000
"""Microseconds after which the verdict stops tracking an unfinished recovery, and reports the rooms
that are still down instead.
"""
MERGE_US: Final = 10_000_000
"""Microseconds after a heal within which duplicate rooms normally merge."""
NAMED_MAX: Final = 2


class RoomsHealth(Struct, frozen=True):
    """The result of checking that every room runs exactly once."""

    total: int
    nodes: int
    """Number of nodes that run at least one room."""
    duplicated: tuple[RoomView, ...] = ()
    """Rooms that run on more than one live node."""
    failed: tuple[str, ...] = ()
    waiting: tuple[str, ...] = ()
    """Names of the rooms that no node serves."""
    waited_us: int = 0
    """Longest downtime among the `waiting` rooms, in microseconds."""
    is_wait_known: bool = True
    """Whether the start of each downtime is known. If it isn't, `waited_us` exceeds every limit."""

    @property
    def healthy(self) -> bool:
        """Whether every room runs exactly once."""
        return not (self.duplicated or self.failed or self.waiting)


@cached()
def check_rooms(view: ClusterView, now: int) -> RoomsHealth:
    """Check that every room runs exactly once. The result is cached, because each frame needs it
    several times.
    """
    rooms = view.rooms
    alive = room_host_liveness(view, now, member_agreement(view, now))
    down = {name for name, counts in alive.items() if rooms.instance_counts[name] and not counts}
    # The rooms that are listed for a restarted node might belong to its previous process.
    for recovery in rooms.recoveries:
        node = view.nodes.get(recovery.node)
        if node is not None and node.name in alive and recovery.epoch < node.epoch:
            down.add(recovery.node)
    twice: list[RoomView] = []
    failed: list[str] = []
    waiting: list[str] = []
    stopped_at: list[int] = []
    for name in rooms.by_name if down else rooms.irregular:
        room = rooms.by_name[name]
        if name not in rooms.irregular and not any(each.node in down for each in room.instances):
            continue
        states = [each.state for each in room.instances if is_instance_running(view, each, alive)]
        if "serving" in states:
            if states.count("serving") > 1:
                twice.append(room)
        elif any(each.state == "failed" for each in room.instances):
            failed.append(room.name)
        else:
            waiting.append(room.name)
            stopped_at.append(_room_down_since_us(view, room))
    running = sum(1 for name, count in rooms.instance_counts.items() if count and alive.get(name))
    return RoomsHealth(
        len(rooms.by_name),
        running,
        tuple(twice),
        tuple(failed),
        tuple(waiting),
        waited_us=now - min([now, *stopped_at]),
        is_wait_known=all(stopped_at),
    )


def _is_merging_after_heal(assessment: Assessment) -> bool:
    """Return whether the rooms' only problem is the duplicates of a split that has just healed."""
    view, now = assessment.view, assessment.now
    split = latest_split_incident(incident_accounts(view, now))
    healed_at = split.stage("back").began if split is not None else 0
    if not healed_at or now > healed_at + MERGE_US or split_sides(view, now):
        return False
    return [each.code for each in room_health_findings(view, now)] == ["rooms-run-twice"]


def _room_down_since_us(view: ClusterView, room: RoomView) -> int:
    """Return the time at which a room stopped being served, or 0 if it is unknown."""
    since = room.since
    for instance in room.instances:
        if instance.state == "serving":
            since = max(since, _host_stopped_at(view, instance))
        else:
            since = max(since, instance.since)
        for recovery in view.rooms.recoveries:
            if (recovery.node, recovery.epoch) == (instance.node, instance.epoch):
                since = max(since, recovery.began)
    return since


def _host_stopped_at(view: ClusterView, instance: RoomInstance) -> TimeUs:
    """Return the time at which the node process that hosted a room instance stopped. Return 0 if
    the time is unknown.
    """
    node = view.nodes.get(instance.node)
    if node is None or node.epoch != instance.epoch:
        return 0
    if node.cannot_respond and node.process_since:
        return node.process_since
    return node.reported_at


# --- verdict statements --------------------------------------------------------------------------


def check_room_service(assessment: Assessment) -> list[Finding]:
    """Report the problems and recoveries of rooms, or else that all rooms are running."""
    if findings := room_health_findings(assessment.view, assessment.now):
        return findings
    check = check_rooms(assessment.view, assessment.now)
    if not check.total or not check.healthy:
        return []
    return [info_finding("rooms-well", f"{counted(check.total, 'room is', 'rooms are')} running")]


def room_health_findings(view: ClusterView, now: int) -> list[Finding]:
    """Return messages about room problems and recoveries, most severe first."""
    if not view.rooms.by_name:
        return []
    check = check_rooms(view, now)
    statements: list[Finding] = []
    if check.failed:
        statements.append(_quarantined_rooms_finding(check))
    if check.duplicated:
        statements.append(_duplicate_rooms_finding(view, now, check))
    recovery = None if split_sides(view, now) else _latest_recovery(view, now)
    if recovery is not None and not recovery.ended:
        statements.append(_recovery_progress_finding(recovery))
    elif check.waiting and check.waited_us >= WAITS_US:
        statements.append(_down_rooms_finding(check))
    if recovery is not None and not statements:
        statements.append(_finished_recovery_finding(recovery))
    return statements


def _latest_recovery(view: ClusterView, now: int) -> RoomsRecovery | None:
    """Return the latest recovery of a dead node's rooms, if it is in progress or has just finished."""
    for recovery in reversed(view.rooms.recoveries):
        if recovery.ended:
            complete = len(recovery.times) >= recovery.rooms
            if complete and 0 <= now - recovery.ended < NEWS_US:
                return recovery
        elif now - recovery.began < GIVEN_UP_US and is_recovering(view, now, recovery):
            return recovery
    return None


def is_recovering(view: ClusterView, now: int, recovery: RoomsRecovery) -> bool:
    """Return whether any room from the dead process is still not running on any node.

    The count of recovered rooms can't answer this, because a room that also ran on the other side
    of a network partition never restarts.
    """
    return any(
        (instance.node, instance.epoch) == (recovery.node, recovery.epoch)
        for name in check_rooms(view, now).waiting
        for instance in view.rooms.by_name[name].instances
    )


def _quarantined_rooms_finding(check: RoomsHealth) -> Finding:
    text = short = f"{counted(len(check.failed), 'room is', 'rooms are')} quarantined"
    if len(check.failed) <= NAMED_MAX:
        text = f"{', '.join(check.failed)} {'is' if len(check.failed) == 1 else 'are'} quarantined"
    return info_finding("rooms-given-up", text, short)


def _duplicate_rooms_finding(view: ClusterView, now: int, check: RoomsHealth) -> Finding:
    count_text = counted(len(check.duplicated), "room")
    if split_sides(view, now):
        text = f"{counted(len(check.duplicated), 'room runs', 'rooms run')} on both sides"
        return info_finding("rooms-run-twice", text, subcode="split")
    if len(check.duplicated) > 1:
        return info_finding("rooms-run-twice", f"{count_text} run twice", subcode="several")
    room = check.duplicated[0]
    short, hosts = f"{room.name} runs twice", [instance.node for instance in room.instances]
    text = f"{short}, on {joined(hosts)}"
    return info_finding("rooms-run-twice", text, short, subcode="one", nodes=hosts)


def _recovery_progress_finding(recovery: RoomsRecovery) -> Finding:
    name, served = recovery.node, len(recovery.times)
    rooms = counted(recovery.rooms, "room")
    if not served:
        text = f"{name}'s {counted(recovery.rooms, 'room is', 'rooms are')} not running"
        return info_finding("rooms-recovering", text, subcode="none-running", nodes=[name])
    text = f"{served:,} of {name}'s {rooms} have restarted"
    return info_finding("rooms-recovering", text, subcode="some-running", nodes=[name])


def _finished_recovery_finding(recovery: RoomsRecovery) -> Finding:
    rooms = counted(recovery.rooms, "room")
    prefix = f"{recovery.node}'s {rooms} restarted after"
    return info_finding(
        "rooms-recovered",
        f"{prefix} {recovery_time_text(recovery)}",
        f"{prefix} {duration(recovery.worst_us)}",
        nodes=[recovery.node],
    )


def _down_rooms_finding(check: RoomsHealth) -> Finding:
    subcode = "overdue" if check.waited_us >= TOO_LONG_US else ""
    text = f"{counted(len(check.waiting), 'room is', 'rooms are')} down"
    if check.is_wait_known:
        subject = counted(len(check.waiting), "room has", "rooms have")
        text = f"{subject} been down for {duration(check.waited_us)}"
    return info_finding("rooms-waiting", text, subcode=subcode)


_rooms = family(check_room_service, "info", screen="rooms")
_room_outage = partial(_rooms, state="DEGRADED", tone="bad", shown="always")
_routine = partial(_rooms, tone="warn", dashboard="background")

RULES: Final = (
    _room_outage(
        "rooms-given-up",
        "Some rooms are stopped, because they crashed repeatedly or have diverged.",
    ),
    _routine("rooms-run-twice/split", "The rooms run on both sides of a split."),
    _room_outage(
        "rooms-run-twice",
        "Some rooms run on two nodes at once, usually during a network split.",
        is_expected=_is_merging_after_heal,
        subcodes={
            "one": "One room runs twice, although the network isn't split.",
            "several": "Several rooms run twice, although the network isn't split.",
        },
    ),
    _room_outage(
        "rooms-waiting/overdue", "The rooms have been down for longer than a recovery takes."
    ),
    _routine(
        "rooms-waiting", "Some rooms are down and have not restarted yet.", allows_service=True
    ),
    _routine(
        "rooms-recovering",
        "The rooms of a failed node are restarting on other nodes.",
        allows_service=True,
        shown="always",
        subcodes={
            "none-running": "None of the rooms has restarted yet.",
            "some-running": "Some of the rooms have restarted.",
        },
    ),
    _rooms(
        "rooms-recovered",
        "The rooms of a failed node have restarted on other nodes.",
        dashboard="omitted",
        shown="always",
    ),
    _rooms("rooms-well", "All rooms are running.", dashboard="omitted", kinds=Symptom.ROOMS_WELL),
)
