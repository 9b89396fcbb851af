"""Selects an application of an Erlang node, and lays out its supervision tree as lines."""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from cluster.observe.view.model import ClusterView, NodeView
from cluster.values.members import NodeId
from cluster.values.snapshot import RunningApplication, SupervisedProcess

LAST, NEXT, PAST, UNDER = "└ ", "├ ", "  ", "│ "
"""Line prefixes that draw the branches of a tree."""
TOP: Final = -1
ALIKE_MAX: Final = 3
"""Maximum number of unnamed workers to show per supervisor and module. Those with the longest
message queues are shown.
"""


class TreeLine(Struct, frozen=True):
    """One line of a rendered supervision tree."""

    branch: str
    process: SupervisedProcess | None = None
    more: int = 0
    """Number of omitted children, on a line that has no process."""


def supervised_applications(node: NodeView) -> list[RunningApplication]:
    """Return the node's applications that have a supervision tree, which excludes libraries."""
    return [application for application in node.applications if application.processes]


def find_application(node: NodeView, name: str) -> RunningApplication | None:
    """Return the node's application called `name`. If there is none, return the application that
    started last, which is usually the user's own.
    """
    applications = supervised_applications(node)
    named = (application for application in applications if application.name == name)
    return next(named, applications[0] if applications else None)


def adjacent_application(view: ClusterView, node: NodeId | None, name: str, step: int) -> str:
    """Return the name of the application `step` positions after `name`, or an empty string if the
    node has none.
    """
    node_view = view.nodes.get(node) if node else next(iter(view.nodes.values()), None)
    current = find_application(node_view, name) if node_view is not None else None
    if node_view is None or current is None:
        return ""
    names = [application.name for application in supervised_applications(node_view)]
    return names[(names.index(current.name) + step) % len(names)]


def _visible_child_indexes(
    child_indexes: list[int], processes: tuple[SupervisedProcess, ...]
) -> list[int]:
    """Return the indexes of the children to show, keeping at most `ALIKE_MAX` identical workers."""
    workers_by_module: dict[str, list[int]] = {}
    for index in child_indexes:
        process = processes[index]
        if not process.name and not process.supervises:
            workers_by_module.setdefault(process.module, []).append(index)
    omitted: set[int] = set()
    for indexes in workers_by_module.values():
        omitted.update(sorted(indexes, key=lambda index: -processes[index].queue)[ALIKE_MAX:])
    return [index for index in child_indexes if index not in omitted]


def supervision_tree_lines(processes: tuple[SupervisedProcess, ...]) -> list[TreeLine]:
    """Return the lines of a supervision tree in depth-first order, with a count of any omitted
    children.
    """
    children_by_parent: dict[int, list[int]] = {}
    path: list[int] = []
    for index, process in enumerate(processes):
        del path[process.depth :]
        children_by_parent.setdefault(path[-1] if path else TOP, []).append(index)
        path.append(index)
    lines: list[TreeLine] = []

    def add_subtree(index: int, branch: str, indent: str) -> None:
        process = processes[index]
        children = _visible_child_indexes(children_by_parent.get(index, []), processes)
        lines.append(TreeLine(branch, process))
        more = max(0, process.children - len(children))
        for child in children:
            last = child == children[-1] and not more
            add_subtree(
                child, indent + (LAST if last else NEXT), indent + (PAST if last else UNDER)
            )
        if more:
            lines.append(TreeLine(indent + LAST, more=more))

    for index in _visible_child_indexes(children_by_parent.get(TOP, []), processes):
        add_subtree(index, "", "")
    return lines
