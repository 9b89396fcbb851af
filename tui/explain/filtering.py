"""Chooses the lines and the nodes that the viewer's filter and selection leave visible."""

from __future__ import annotations

from collections.abc import Iterable
from functools import lru_cache

from cluster.observe.state.nodes.node_states import node_states
from cluster.observe.view.model import EventLine, NodeView
from cluster.values.members import NodeId
from tui.scene import Scene


@lru_cache(maxsize=64)
def _filter_terms_and_include_flags(filter_text: str) -> tuple[tuple[str, bool], ...]:
    words = (word for word in filter_text.lower().split() if word != "!")
    return tuple((word.removeprefix("!"), not word.startswith("!")) for word in words)


def matches_filter(filter_text: str, text: str) -> bool:
    """Return whether a text matches a filter."""
    if not filter_text:
        return True
    text = text.lower()
    return all(
        (word in text) == required
        for word, required in _filter_terms_and_include_flags(filter_text)
    )


def filtered_lines(scene: Scene, lines: Iterable[EventLine]) -> list[EventLine]:
    """Return the log lines whose node name or text matches the filter."""
    if not scene.filter:
        return list(lines)
    return [line for line in lines if matches_filter(scene.filter, f"{line.node} {line.text}")]


def filtered_nodes(scene: Scene) -> list[NodeView]:
    """Return the nodes whose name or state matches the filter."""
    nodes = list(scene.view.nodes.values())
    if not scene.filter:
        return nodes
    return [
        scene.view.nodes[name]
        for name, state in node_states(scene.view, scene.now).items()
        if matches_filter(scene.filter, f"{name} {state.word} {state.label} {state.cause}")
    ]


def uses_rooms(scene: Scene) -> bool:
    """Return whether rooms concern the user. The quiz opens its own rooms in the background."""
    has_quiz = scene.can_inject_faults or scene.view.load is not None
    return bool(scene.selection.room) or not has_quiz


def hidden_rows_text(visible: int, total: int) -> str:
    """Describe how many rows the filter hides, or return an empty string if it hides none."""
    return f"{total - visible:,} of {total:,} hidden" if visible < total else ""


def visible_names(names: list[NodeId], selected: NodeId | None, rows: int) -> list[NodeId]:
    """Return the node names that fit in `rows`, always including the selected node.

    If some names don't fit, the last row is left free to show how many are omitted.
    """
    if len(names) <= rows:
        return names
    return names_around_selection(names, selected, max(1, rows - 1))


def names_around_selection(names: list[NodeId], selected: NodeId | None, rows: int) -> list[NodeId]:
    """Return as many consecutive names as fit in `rows`, always including the selected node."""
    at = names.index(selected) if selected is not None and selected in names else 0
    start = max(0, at - rows + 1)
    return names[start : start + rows]
