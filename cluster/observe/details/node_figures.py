"""The figures of a node's process and disk, which are columns of `status` and of `inspect`."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final, Literal, NamedTuple, TypeVar

from cluster.observe.state.nodes.agreement import is_live
from cluster.observe.view.model import NodeView
from cluster.util.quantities import age, format_bytes
from cluster.util.text_width import text_width
from cluster.values.members import UNKNOWN_ADDRESS

FigureTitle = Literal["address", "version", "uptime", "restarts", "data", "free"]
FigureColumns = dict[FigureTitle, list[str | None]]
_Value = TypeVar("_Value")
_GAP: Final = 2
_DAY_US: Final = 24 * 3600 * 1_000_000


class NodeFigures(NamedTuple):
    """A figure that the node doesn't report is None."""

    address: str | None
    version: str | None
    uptime_us: int | None
    restarts: int | None
    data_bytes: int | None
    free_bytes: int | None


def node_figures(node: NodeView, now: int) -> NodeFigures:
    """Return a node's figures. A silent node keeps only those that time doesn't change."""
    usage = node.disk_usage if is_live(node, now) else None
    return NodeFigures(
        address=known_address(node.window, node.gossip),
        version=node.version or None,
        uptime_us=_uptime_us(node, now),
        restarts=node.restarts,
        data_bytes=usage.data_bytes if usage else None,
        free_bytes=usage.free_bytes if usage else None,
    )


def known_address(client_address: str, peer_address: str) -> str | None:
    """Return the address for clients. For an external node that isn't polled, only its peers know one."""
    known = (each for each in (client_address, peer_address) if each not in ("", UNKNOWN_ADDRESS))
    return next(known, None)


def _uptime_us(node: NodeView, now: int) -> int | None:
    if not node.started_at or not is_live(node, now):
        return None
    if node.engine_info is not None and node.started_at >= node.snapshot_at:
        return None  # The time of the first poll stands in for a start that isn't reported.
    return max(0, now - node.started_at)


def format_uptime(uptime_us: int) -> str:
    """Format an uptime in its largest sensible unit, such as 42s, 12m, 3h or 20d."""
    if uptime_us >= 3 * _DAY_US:
        return f"{uptime_us // _DAY_US}d"
    return f"{uptime_us // 1_000_000}s" if uptime_us < 100_000_000 else age(uptime_us)


def figure_columns(nodes: Iterable[NodeFigures]) -> FigureColumns:
    """Return each column's text for each node, from left to right. There is no column for a figure
    that no node reports.
    """
    rows = list(nodes)
    columns: FigureColumns = {
        "address": [row.address for row in rows],
        "version": [row.version for row in rows],
        "uptime": [_format_known(format_uptime, row.uptime_us) for row in rows],
        "restarts": [_format_known("{:,}".format, row.restarts) for row in rows],
        "data": [_format_known(format_bytes, row.data_bytes) for row in rows],
        "free": [_format_known(format_bytes, row.free_bytes) for row in rows],
    }
    return {title: texts for title, texts in columns.items() if any(texts)}


def _format_known(format_value: Callable[[_Value], str], value: _Value | None) -> str | None:
    return None if value is None else format_value(value)


def fitting_columns(columns: FigureColumns, room: int) -> FigureColumns:
    """Return the most important columns that fit into a width, each with the gap that follows it."""
    order: list[FigureTitle] = ["uptime", "restarts", "free", "data", "address"]
    is_upgrading = len(set(columns.get("version", ())) - {None}) > 1
    order.insert(0 if is_upgrading else len(order), "version")
    kept: set[FigureTitle] = set()
    for title in filter(columns.__contains__, order):
        width = max(text_width(text or "") for text in (title, *columns[title])) + _GAP
        if width <= room:
            kept.add(title)
            room -= width
    return {title: texts for title, texts in columns.items() if title in kept}
