"""Health checks for room code: the `--rooms` file, the worker process and stopped rooms.

Nodes of earlier releases don't report their room code, and are left out.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from functools import partial
from typing import Final

from cluster.observe.health.rule import family
from cluster.observe.health.statements import SHORT_NAMES_MAX, build_alarm, drop_none, sorted_nodes
from cluster.observe.health.symptoms import Symptom
from cluster.observe.state.assessment import Assessment
from cluster.observe.wording.commands import any_address, own_command
from cluster.util.grammar import counted, joined, singular_or_plural, with_verb
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from cluster.values.room_jobs import escape_unprintable
from cluster.values.snapshot import RoomCode

ROOMS_NAMED_MAX: Final = 3
ERROR_MAX: Final = 200
"""Maximum number of characters of a worker's error that an alarm includes."""

_RoomCodeByNode = dict[NodeId, RoomCode]
_stopped_rooms_alarm = partial(build_alarm, "application-stopped", link_screen="rooms")
_file_alarm = partial(build_alarm, "views-differ", link_screen="rooms")


def check_room_code(assessment: Assessment) -> list[Finding]:
    """Check the application code that defines rooms on each live node, and return an alarm for each
    problem, such as differing versions.
    """
    reports = {node.name: node.room_code for node in assessment.live_nodes if node.room_code}
    return drop_none(
        _diverged_rooms_alarm(assessment, reports),
        _blocked_rooms_alarm(reports),
        _worker_failure_alarm(reports),
        _missing_room_kind_alarm(reports),
        _quarantined_rooms_alarm(assessment, reports),
        _missing_rooms_file_alarm(reports),
        _rooms_file_mismatch_alarm(reports),
    )


def _missing_rooms_file_alarm(reports: _RoomCodeByNode) -> Finding | None:
    names = sorted_nodes(name for name, code in reports.items() if not code.digest)
    loaded = sorted_nodes(name for name, code in reports.items() if code.digest)
    if not names or not loaded:
        return None
    return _file_alarm(
        "rooms-file-missing",
        names,
        impact=f"{joined(names)} cannot run user-defined rooms",
        cause=f"{with_verb(loaded, 'has', 'have')} a --rooms file, "
        f"and {with_verb(names, 'has', 'have')} none",
        next_step=f"restart {joined(names)} with the same --rooms file",
        short_text=f"{with_verb(names, 'has', 'have', SHORT_NAMES_MAX)} no --rooms file",
        short_step=f"restart {singular_or_plural(names, 'it', 'them')} with the file of {loaded[0]}",
    )


def _rooms_file_mismatch_alarm(reports: _RoomCodeByNode) -> Finding | None:
    """Return an alarm for the nodes whose rooms file differs from the most common version."""
    versions = {name: (code.digest, code.kinds) for name, code in reports.items() if code.digest}
    counts = Counter(versions.values())
    if len(counts) < 2:
        return None
    common = counts.most_common(1)[0][0]
    names = sorted_nodes(name for name, version in versions.items() if version != common)
    others = sorted_nodes(versions.keys() - names)
    return _file_alarm(
        "rooms-file-differs",
        names,
        impact="A room can behave differently when it moves to another node",
        cause=f"the --rooms file of {joined(names)} differs from that of {joined(others)}",
        next_step="restart the outdated nodes with the current file, one at a time",
        short_text=f"{with_verb(names, 'has', 'have', SHORT_NAMES_MAX)} a different --rooms file",
        short_step="give all nodes the same file",
    )


def _missing_room_kind_alarm(reports: _RoomCodeByNode) -> Finding | None:
    names, _, count = _affected_rooms(
        reports, lambda code: (code.unrunnable, code.unrunnable_count)
    )
    if not names:
        return None
    kinds = sorted({kind for name in names for kind in reports[name].missing_kinds})
    return _stopped_rooms_alarm(
        "room-kind-missing",
        names,
        impact=f"{counted(count, 'room rejects', 'rooms reject')} every call",
        cause=f"no --rooms file on {joined(names)} defines {_format_example_names(kinds, len(kinds))}",
        next_step=f"restart {joined(names)} with a --rooms file that defines every kind in use",
        short_text=f"{with_verb(names, 'lacks', 'lack', SHORT_NAMES_MAX)} the code for {counted(count, 'room')}",
        short_step=f"restart {singular_or_plural(names, 'it', 'them')} with the right --rooms file",
    )


def _quarantined_rooms_alarm(assessment: Assessment, reports: _RoomCodeByNode) -> Finding | None:
    names, rooms, count = _affected_rooms(
        reports, lambda code: (code.quarantined, code.quarantined_count)
    )
    if not names:
        return None
    subject = counted(count, "room is", "rooms are")
    command = own_command("rooms", any_address(assessment.view, assessment.now))
    steps = [
        f"run {command} to see the error",
        "fix the --rooms file",
        "restart the nodes one at a time",
        "open the room again",
    ]
    return _stopped_rooms_alarm(
        "room-quarantined",
        names,
        impact=f"{subject} quarantined on {joined(names)}",
        cause=f"the code of {_format_example_names(rooms, count)} failed repeatedly",
        short_text=f"{subject} quarantined on {joined(names, SHORT_NAMES_MAX)}",
        short_step=f"{command} shows the error",
    ).with_steps(steps)


def _diverged_rooms_alarm(assessment: Assessment, reports: _RoomCodeByNode) -> Finding | None:
    names, rooms, count = _affected_rooms(
        reports, lambda code: (code.diverged, code.diverged_count)
    )
    if not names:
        return None
    address = any_address(assessment.view, assessment.now)
    example = rooms[0] if rooms else "NAME"
    list_states = own_command("room", operands=(address, example, "states"))
    resolve = own_command("room", operands=(address, example, "resolve", "ID"))
    subject = f"{'Room' if count == 1 else 'Rooms'} {_format_example_names(rooms, count)}"
    steps = [
        f"run {list_states} to see the cause and the states",
        "to merge the states, correct `merge`",
        "once `merge` is correct, open the room again",
        f"to keep only one state instead, run {resolve}",
    ]
    return _stopped_rooms_alarm(
        "room-diverged",
        names,
        impact=f"{subject} {'has' if count == 1 else 'have'} diverged, and {'rejects' if count == 1 else 'reject'} every call",
        cause=f"{'it has' if count == 1 else 'each has'} several states that cannot be merged",
        short_text=f"{subject} {'has' if count == 1 else 'have'} diverged",
        short_step=f"{list_states} shows why",
    ).with_steps(steps)


def _blocked_rooms_alarm(reports: _RoomCodeByNode) -> Finding | None:
    names, rooms, count = _affected_rooms(reports, lambda code: (code.blocked, code.blocked_count))
    if not names:
        return None
    subject = counted(count, "room without `merge` rejects", "rooms without `merge` reject")
    examples = _format_example_names(rooms, count)
    cause = f"most replicas of {examples} are unavailable there"
    reported = [reports[name].awaited for name in names]
    awaited = sorted_nodes(name for each in reported for name in each or ())
    absent = [name for name in awaited if name not in reports]
    step = f"start or reconnect {joined(absent) or 'the absent nodes'}"
    if awaited and not absent:
        step = f"reconnect {joined(awaited)}"
    elif not awaited and None not in reported:
        cause = f"the latest state of {examples} might be missing"
        step = "restore the missing data, or accept its loss"
    return _stopped_rooms_alarm(
        "room-lacks-majority",
        names,
        impact=f"{subject} calls on {joined(names)}",
        cause=cause,
        next_step=step,
        short_text=f"{subject} calls",
        short_step=step,
    )


def _worker_failure_alarm(reports: _RoomCodeByNode) -> Finding | None:
    names = sorted_nodes(name for name, code in reports.items() if code.worker_error)
    if not names:
        return None
    error = escape_unprintable(reports[names[0]].worker_error)[:ERROR_MAX].rstrip(".")
    return _stopped_rooms_alarm(
        "room-worker-fails",
        names,
        impact=f"User-defined rooms on {joined(names)} reject every call",
        cause=f"the worker process cannot start ({error})",
        next_step=f"repair the --rooms file on {joined(names)}",
        short_text=f"The room worker cannot start on {joined(names, SHORT_NAMES_MAX)}",
        short_step="repair the --rooms file",
    )


def _affected_rooms(
    reports: _RoomCodeByNode, select: Callable[[RoomCode], tuple[tuple[str, ...], int]]
) -> tuple[tuple[NodeId, ...], list[str], int]:
    """Return the nodes that have such rooms, the sorted names of the rooms, and their total. `select`
    returns a node's first few rooms and its total.

    After a split, two nodes can report the same room. A room that both nodes name counts once.
    """
    affected: list[NodeId] = []
    named: set[str] = set()
    unnamed = 0
    for name, code in reports.items():
        rooms, total = select(code)
        if total:
            affected.append(name)
            named.update(rooms)
            unnamed += total - len(rooms)
    return sorted_nodes(affected), sorted(named), len(named) + unnamed


def _format_example_names(names: list[str], total: int) -> str:
    """Format a list of names for a message, such as "`a`, `b` and 5 more". `total` is the total
    number of names.
    """
    shown = names[:ROOMS_NAMED_MAX]
    text = ", ".join(f"`{escape_unprintable(name)}`" for name in shown)
    return f"{text} and {total - len(shown):,} more" if total > len(shown) else text


_failing_rooms = family(check_room_code, "critical", explains=Symptom.ALL_WELL | Symptom.ROOMS_WELL)
_stopped_rooms = partial(_failing_rooms, replaces=("rooms-given-up",), outlasts_wait=True)
_other_file = family(check_room_code, "warning", outlasts_wait=True)

RULES: Final = (
    _failing_rooms(
        "application-stopped/room-worker-fails",
        "A node can't start the worker process that runs user-defined rooms.",
    ),
    _stopped_rooms(
        "application-stopped/room-kind-missing",
        "Some rooms reject every call, because their node doesn't define their room type.",
    ),
    _stopped_rooms(
        "application-stopped/room-diverged",
        "A room is stopped, because it has several states that can't be merged.",
    ),
    _stopped_rooms(
        "application-stopped/room-quarantined",
        "A room is quarantined because its code failed repeatedly.",
    ),
    _other_file(
        "views-differ/rooms-file-missing",
        "A node has no `--rooms` file, although other nodes have one.",
    ),
    _other_file(
        "views-differ/rooms-file-differs",
        "A node's `--rooms` file differs from the file that most nodes use.",
    ),
    _failing_rooms(
        "application-stopped/room-lacks-majority",
        "Some rooms without `merge` reject calls, because most of their replicas are unavailable.",
        severity="warning",
        replaces=("rooms-waiting",),
    ),
)
