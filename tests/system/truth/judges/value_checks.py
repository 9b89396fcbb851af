"""Compares the values that the Overview draws in its nodes with the simulated disks."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from cluster.protocol.records.versions import Versions, contains_or_supersedes
from cluster.protocol.store.ring import partition_of
from cluster.values.members import NodeId
from tests.system.truth.judges.checks import Faults
from tests.system.truth.runs.scenario_run import Observation, ScenarioRun
from tui.draw.frame import Frame

_NO_VALUE: Final = ("", "no value", "none", "empty")
_OUTCOME_MARKS: Final = re.compile(r"^✓ ?|\?")


def drawn_cards(frame: Frame, names: set[NodeId]) -> Iterator[tuple[NodeId, list[str]]]:
    """Yield each node that is drawn as a card, with its value and the note below that."""
    for region in frame.hits:
        if region.target in names and region.height > 2:
            rows = frame.chars[region.y + region.height - 2 : region.y + region.height]
            texts = ["".join(row[region.x : region.x + region.width]).strip() for row in rows]
            yield NodeId(region.target), texts


def _values(versions: Versions | None) -> list[str]:
    siblings = versions.siblings if versions else ()
    return sorted(sibling.value.decode() for sibling in siblings if sibling.value is not None)


def _shows(text: str, values: list[str]) -> bool:
    if text in _NO_VALUE or not values:
        return text in _NO_VALUE and not values
    text = _OUTCOME_MARKS.sub("", text)
    if count := re.fullmatch(r"(\d+) val(?:ue)?s", text):
        return int(count[1]) == len(values)
    if text.endswith("…"):
        return len(values) == 1 and values[0].startswith(text[:-1])
    return sorted(re.split(r" ?/ ?", text)) == values


def _is_superseded(versions: Versions, disks: dict[NodeId, Versions]) -> bool:
    return any(
        contains_or_supersedes(other, versions) and not contains_or_supersedes(versions, other)
        for other in disks.values()
    )


def _is_older(run: ScenarioRun, versions: Versions, disks: dict[NodeId, Versions]) -> bool:
    """Return whether another disk has a value that was first stored later."""
    first_seen: list[list[str]] = []
    for truth in run.truths:
        for values in map(_values, truth.followed.values()):
            if values not in first_seen:
                first_seen.append(values)
    newest = max(first_seen.index(_values(other)) for other in disks.values())
    return first_seen.index(_values(versions)) < newest


def _has_wrong_age(
    run: ScenarioRun, name: NodeId, disks: dict[NodeId, Versions], *, is_called_old: bool
) -> bool:
    if run.scenario.architecture == "masterless":
        return is_called_old != _is_superseded(disks[name], disks)
    # A new master starts a new version vector, so only the order of the writes can decide.
    is_older = _is_older(run, disks[name], disks)
    if run.scenario.architecture in ("failover", "primary"):
        return is_called_old and not is_older  # The later write can also be a concurrent one.
    return is_called_old != is_older


def _is_leftover(run: ScenarioRun, name: NodeId) -> bool:
    """Return whether a node has recently been no replica of the followed key."""
    partition = partition_of(run.simulation.copies.key.encode(), run.world.config.ring.partitions)
    rings = (truth.running[name].ring for truth in run.last() if name in truth.running)
    return any(name not in ring.owners[partition] for ring in rings)


def drawn_values(run: ScenarioRun, seen: Observation) -> Faults:
    """Check each card's value against the states that its disk has had since the last report."""
    history = [truth.followed for truth in run.last()]
    disks = history[-1]
    for frame in (seen.overview, seen.narrow_overview):
        for name, (text, *notes) in drawn_cards(frame, set(run.world.hosts)):
            run.cards_checked += 1
            corrupt = [name in truth.corrupt for truth in run.last()]
            if (text == "corrupt") not in corrupt:
                yield f"the record of {name} is corrupt: {corrupt[-1]}, but its card says {text!r}"
            if text == "corrupt":
                continue
            if not any(_shows(text, _values(each.get(name))) for each in history):
                yield f"the disk of {name} has {_values(disks.get(name))}, but its card says {text!r}"
            if name not in disks or any(each != disks for each in history):
                continue
            is_called_old = notes[0] in ("outdated", "old", "old hint")
            if notes[0] in ("temporary", "temp") and _is_superseded(disks[name], disks):
                is_called_old = _is_leftover(run, name)
            if notes[0] in ("last saved", "saved", "unconfirmed", "unacked"):
                continue  # The disks don't record what the clients were told.
            if _has_wrong_age(run, name, disks, is_called_old=is_called_old):
                yield f"the copy of {name} is drawn as outdated: {is_called_old}, but the disks disagree"
