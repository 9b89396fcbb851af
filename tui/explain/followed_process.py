"""Chooses the followed process, and the traffic and the story that match the viewer's selection."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple, TypeVar

from cluster.observe.state.observed import list_named_processes
from cluster.observe.state.process_ends import (
    describe_end,
    ends_during_loss,
    ends_since,
    process_ends,
    short_node_name,
)
from cluster.observe.traces.process_rows import kind_label, message_row
from cluster.observe.traces.process_story import (
    StoryStep,
    latest_fault_time,
    message_story,
    process_story,
)
from cluster.observe.traces.traffic_ranking import TrafficKey, TrafficRow, rank_traffic, traffic_key
from cluster.observe.view.application import ProcessName, TrackedMessage
from cluster.observe.view.model import ClusterView
from cluster.util.grammar import joined
from cluster.util.memo import IdentityCache
from tui.explain.filtering import matches_filter
from tui.scene import Scene

T = TypeVar("T")
ALL_MESSAGES: Final[ProcessName] = ("", "")
"""The choice of the story that has the latest messages of all processes."""
PROCESS_TARGET: Final = "process:"
TRAFFIC_TARGET: Final = "traffic:"
_NAMES: Final = IdentityCache[list[ProcessName]](4)
_NOTABLE: Final = IdentityCache[ProcessName | None](4)


class Story(NamedTuple):
    titles: tuple[str, ...]
    """Variants of the title, longest first."""
    steps: list[StoryStep]
    summary: str = ""


_STORIES: Final = IdentityCache[Story](4)


def click_target(prefix: str, key: tuple[str, ...]) -> str:
    return prefix + "\n".join(key)


def followable_names(view: ClusterView, now: int, filter_text: str) -> list[ProcessName]:
    """Return the names that match a filter: those of the Processes tab, and then the ended ones."""
    listed, lives = list_named_processes(view, now).processes, view.application.lives

    def find_names() -> list[ProcessName]:
        processes = (*listed, *(life.process for life in lives))
        matching = (
            (each.registry, each.name)
            for each in processes
            if matches_filter(filter_text, f"{each.registry} {each.name} {each.node}")
        )
        return list(dict.fromkeys(matching))

    return _NAMES.get_for_all((listed, lives), filter_text, find_names)


def _story_sources(view: ClusterView, now: int) -> tuple[object, ...]:
    """Return the parts of a view on which stories depend. Most polls change none of them."""
    ends = process_ends(view, view.application.lives)
    return view.application, view.marks, list_named_processes(view, now), ends


def notable_name(view: ClusterView, now: int, filter_text: str) -> ProcessName | None:
    """Return the name whose story is shown until the user chooses one, if any name has a story."""
    return _NOTABLE.get_for_all(
        _story_sources(view, now), filter_text, lambda: _find_notable_name(view, now, filter_text)
    )


def _find_notable_name(view: ClusterView, now: int, filter_text: str) -> ProcessName | None:
    application, fault_at = view.application, latest_fault_time(view)
    receivers = _rank_receivers(view, fault_at)
    groups = [sorted(list_named_processes(view, now).duplicates)]
    if application.loss is not None and application.loss.ended >= fault_at:
        groups.append([end.life.name for end in ends_during_loss(view)])
    if fault_at:
        groups.append([end.life.name for end in ends_since(view, fault_at) if not end.is_normal])
    groups.append(list(receivers))
    matching = set(followable_names(view, now, filter_text))
    for group in groups:
        if names := [name for name in group if name in matching]:
            return min(names, key=lambda name: receivers.get(name, len(receivers)))
    return None


def _rank_receivers(view: ClusterView, fault_at: int) -> dict[ProcessName, int]:
    """Rank the receivers that a fault affected first, and then those of calls.

    Rates aren't used, because the story would switch between names with similar traffic.
    """
    entries: set[tuple[bool, bool, ProcessName]] = set()
    for tracked in view.application.messages.values():
        message, receiver = tracked.message, tracked.message.receiver
        if message.is_background:
            continue
        is_affected = bool(tracked.problem) and message.at >= fault_at
        entries.add((not is_affected, message.kind != "call", (receiver.registry, receiver.name)))
    ranks: dict[ProcessName, int] = {}
    for _, _, name in sorted(entries):
        ranks.setdefault(name, len(ranks))
    return ranks


def followed_name(
    view: ClusterView, now: int, filter_text: str, chosen: ProcessName | None
) -> ProcessName | None:
    """Return the name that the cluster picture tags, or None if there are no names."""
    if chosen not in (None, ALL_MESSAGES):
        return chosen
    first = next(iter(followable_names(view, now, filter_text)), None)
    return notable_name(view, now, filter_text) or first


def followed_in(scene: Scene) -> ProcessName | None:
    return followed_name(scene.view, scene.now, scene.filter, scene.selection.followed_process)


def matching_traffic(view: ClusterView, filter_text: str) -> list[TrafficRow]:
    rows = rank_traffic(view.application, latest_fault_time(view))
    if not filter_text:
        return rows

    def searchable(row: TrafficRow) -> str:
        nodes = (node for link in row.link_bytes for node in link)
        return " ".join((*row.key, *row.receivers, row.problem, *nodes))

    return [row for row in rows if matches_filter(filter_text, searchable(row))]


def _story_name(
    view: ClusterView, now: int, filter_text: str, chosen: ProcessName | None
) -> ProcessName:
    if chosen is None and not filter_text:
        chosen = notable_name(view, now, "")
    return chosen or ALL_MESSAGES


def adjacent_item(items: Sequence[T], current: T | None, step: int) -> T | None:
    if not items:
        return None
    if current not in items:
        return items[0 if step > 0 else -1]
    return items[(items.index(current) + step) % len(items)]


def adjacent_name(
    view: ClusterView, now: int, filter_text: str, chosen: ProcessName | None, step: int
) -> ProcessName | None:
    names = followable_names(view, now, filter_text)
    return adjacent_item(names, followed_name(view, now, filter_text, chosen), step)


def adjacent_trace(
    view: ClusterView, now: int, filter_text: str, chosen: ProcessName | None, step: int
) -> ProcessName | None:
    names = [ALL_MESSAGES, *followable_names(view, now, filter_text)]
    return adjacent_item(names, _story_name(view, now, filter_text, chosen), step)


def adjacent_traffic(
    view: ClusterView, filter_text: str, selected: TrafficKey | None, step: int
) -> TrafficKey | None:
    return adjacent_item([row.key for row in matching_traffic(view, filter_text)], selected, step)


def displayed_story(scene: Scene, traffic: TrafficKey | None = None) -> Story:
    """Return the examples of a row of the traffic table, or else the followed process's story."""
    choices = traffic, scene.selection.followed_process, scene.filter
    sources = *_story_sources(scene.view, scene.now), scene.payloads or None
    return _STORIES.get_for_all(sources, choices, lambda: _build_story(scene, traffic))


def _build_story(scene: Scene, traffic: TrafficKey | None) -> Story:
    if traffic is not None:
        return _example_story(scene, traffic)
    name = _story_name(scene.view, scene.now, scene.filter, scene.selection.followed_process)
    if name != ALL_MESSAGES:
        steps = process_story(scene.view, name, scene.message_text)
        return Story((f"what happened to {name[1]}", name[1]), steps, _summary(scene, name))

    def is_wanted(tracked: TrackedMessage) -> bool:
        message = tracked.message
        if message.is_background and not scene.filter:
            return False
        words = (*traffic_key(message), tracked.problem, message.sender.node, message.receiver.node)
        return matches_filter(scene.filter, " ".join((*words, scene.message_text(message))))

    titles = ("that match the filter", "filtered") if scene.filter else ("of all processes", "all")
    return Story(titles, message_story(scene.view, is_wanted, scene.message_text))


def _example_story(scene: Scene, key: TrafficKey) -> Story:
    text_of = scene.message_text
    steps = message_story(scene.view, lambda each: key.matches(each.message), text_of)
    if not steps:
        for row in matching_traffic(scene.view, ""):
            # The outcome of a held example is reported only if the message was also listed.
            if row.key == key and row.example is not None and not row.example.held:
                steps = [StoryStep(0, [message_row(TrackedMessage(row.example), text_of)])]
    summary = ""
    if steps:
        summary = " ".join(steps[0].rows[-1 if key.kind == "reply" else 0].explanation)
    subject = f"{kind_label(key.kind)} {key.tag}".strip()
    receiver = f" to {key.receiver}" if key.receiver else ""
    return Story((f"examples of {subject}{receiver}", subject), steps, summary)


def _summary(scene: Scene, name: ProcessName) -> str:
    listing = list_named_processes(scene.view, scene.now)
    ends = [end for end in ends_since(scene.view, 0) if end.life.name == name]
    ends.sort(key=lambda end: end.at)
    stale = {end.life.process for end in ends if not end.life.unlisted_at}
    hosts = [
        short_node_name(each.node)
        for each in listing.processes
        if (each.registry, each.name) == name and each not in stale
    ]
    sentences = [describe_end(end._replace(restarted_on=())) for end in ends[-1:]]
    if len(hosts) > 1:
        sentences = [f"{name[1]} runs on {joined(hosts)}, and each process has its own state."]
    elif hosts and ends:
        sentences.append(f"It now runs on {hosts[0]}.")
    elif hosts:
        sentences.append(f"{name[1]} runs on {hosts[0]}, registered in {name[0]}.")
    else:
        sentences.append(f"No responding node runs {name[1]}.")
    return " ".join(sentences)
