"""Groups the marks of one command, so that a time axis doesn't name only the last of its nodes."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from cluster.observe.state.incident_accounts import incident_accounts
from cluster.observe.view.model import TimelineMark
from tui.explain.stages import fault_label
from tui.scene import Scene

_SIMULTANEOUS_US: Final = 250_000
"""The longest time between two marks of one command, such as a kill of several nodes."""


def group_marks(marks: Iterable[TimelineMark]) -> list[list[TimelineMark]]:
    """Divide marks, which are in order of time, into the groups that happened together."""
    groups: list[list[TimelineMark]] = []
    for mark in marks:
        if groups and _are_simultaneous(groups[-1][-1], mark):
            groups[-1].append(mark)
        else:
            groups.append([mark])
    return groups


def _are_simultaneous(first: TimelineMark, second: TimelineMark) -> bool:
    is_alike = (first.kind, first.change) == (second.kind, second.change)
    return is_alike and second.at - first.at <= _SIMULTANEOUS_US


def mark_of_group(scene: Scene, group: list[TimelineMark]) -> TimelineMark:
    """Return the last mark, with a label for the whole group, such as "4 nodes killed"."""
    last, count = group[-1], len({mark.label for mark in group})
    if count == 1:
        return last
    times = {mark.at for mark in group if mark.kind == "fault"}
    incidents = [each for each in incident_accounts(scene.view, scene.now) if each.began in times]
    label = f"{last.label}, and {count - 1} more"
    if len(incidents) == count and len({each.fault for each in incidents}) == 1:
        label = fault_label(scene, incidents[0], incidents[1:])
    return replace(last, label=label, short_label=f"{count} events")
