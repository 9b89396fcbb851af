"""Builds the story list of the Messages tab: the user's operations, the latest failure and
background traffic.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple

from cluster.facts import Fact, MessageSent, OperationStarted
from cluster.values.members import MemberState
from tui.status.stories.sequence import operation_label_variants
from tui.status.stories.story import (
    SETTLED_US,
    Story,
    build_story,
    operation_kind,
    reported_member_states,
)
from tui.status.stories.story_playback import SavedTraces, best_example_trace, is_caused_by_split
from tui.status.stories.trace_index import TraceIndex

YOURS: Final = "YOURS"
SPLIT: Final = "THE SPLIT"
BACKGROUND: Final = "BACKGROUND"

_EXCHANGES: Final = {
    "ping": ("a probe", "gossip"),
    "gossip": ("gossip", "gossip"),
    "pushpull": ("a push-pull", "gossip"),
    "herald": ("a heartbeat", "gossip"),
    "treeroots": ("anti-entropy", "muted"),
    "fetch": ("a transfer", "muted"),
    "roomask": ("a room call", "good"),
}
"""The label and the role of a background exchange, by the kind of its first message."""


class StoryEntry(NamedTuple):
    id: str
    group: str
    labels: tuple[str, ...]
    """Variants of the label, longest first."""
    role: str
    story: Story | None = None
    """None for background traffic, whose latest example is found when the entry is opened."""


def story_entries(
    index: TraceIndex, retained: SavedTraces, now: int, current: Story | None
) -> list[StoryEntry]:
    """Return the entries of the list of traces in display order.

    The entry for `current` stays in the list even after its events have left the trace buffer.
    """
    entries = [
        StoryEntry(_trace_id(story), YOURS, operation_label_variants(operation_kind(story), story.key), "accent", story)
        for story in retained.user_operations
        if story.began <= now
    ]  # fmt: skip
    accused = current is not None and current.subject == "accusation"
    detection = current if accused else retained.detection
    if detection is not None and detection.began <= now:
        group = SPLIT if is_caused_by_split(detection, retained) else _detection_heading(detection)
        entries.append(StoryEntry("detection", group, ("detection",), "gossip", detection))
        same_node = retained.detection is not None and retained.detection.about == detection.about
        if same_node and retained.first_hint is not None and retained.first_hint.began <= now:
            entries.append(StoryEntry("hint", group, ("first hint",), "warn", retained.first_hint))
    current_id = entry_id(current, retained) if current is not None else ""
    background = {"write": ("a write", "accent"), "read": ("a read", "accent"), **_EXCHANGES}
    for name, (label, role) in background.items():
        if name == current_id or any(_background_trace_roots(index, retained, name, now)):
            entries.append(StoryEntry(name, BACKGROUND, (label,), role))
    return entries


def entry_id(story: Story, retained: SavedTraces) -> str:
    """Return the ID of the list entry under which a trace appears."""
    match story.subject:
        case "accusation":
            return "detection"
        case "exchange":
            first = story.steps[0].fact.payload
            return first.kind if isinstance(first, MessageSent) else ""
        case "operation":
            if any(_trace_id(own) == _trace_id(story) for own in retained.user_operations):
                return _trace_id(story)
            if retained.first_hint is not None and retained.first_hint.root == story.root:
                return "hint"
            return "read" if operation_kind(story) == "get" else "write"


def open_entry(
    index: TraceIndex, retained: SavedTraces, entry: StoryEntry, now: int
) -> Story | None:
    """Return the trace to show when the user selects a list entry. Return None if the trace buffer
    no longer has a matching trace.
    """
    if entry.story is not None:
        return entry.story
    roots = _background_trace_roots(index, retained, entry.id, now)
    if entry.id not in _EXCHANGES:
        return best_example_trace(index, roots, now)
    root = next(roots, None)
    return build_story(index, root, now) if root is not None else None


def _detection_heading(story: Story) -> str:
    is_dead = MemberState.DEAD in reported_member_states(story)
    return f"{'FAILURE' if is_dead else 'SUSPICION'} OF {story.about}"


def _trace_id(story: Story) -> str:
    return f"{operation_kind(story)} {story.key}"


def _background_trace_roots(
    index: TraceIndex, retained: SavedTraces, name: str, now: int
) -> Iterator[Fact]:
    """Find the completed traces of one kind of background traffic. Yield the first event of each
    trace, newest first.
    """
    if name in _EXCHANGES:
        facts = index.exchange_starts(name)
    else:
        own = {(operation_kind(story), story.key) for story in retained.user_operations}
        first_hint = retained.first_hint.root if retained.first_hint is not None else None
        facts = (
            fact
            for fact in index.operations()
            if isinstance(request := fact.payload, OperationStarted)
            and (request.kind == "get") == (name == "read")
            and (request.kind, request.key) not in own
            and fact.id != first_hint
        )
    return (fact for fact in facts if fact.at <= now - SETTLED_US and not fact.causes)
