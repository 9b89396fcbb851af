"""The labels that identify what is shown: the source, its architecture, and an active filter."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from cluster.observe.state.masters import architecture_of
from cluster.observe.wording.quorums import quorum_rule
from cluster.util.text_width import text_width
from tui.draw.frame import Button, Frame, NextColumn
from tui.draw.panel import first_fitting, fit
from tui.scene import Scene

GAP: Final = 2
_SOURCE_MIN: Final = 6
"""Columns below which the name of a source isn't truncated."""


class DataSourceLabel(NamedTuple):
    text: str
    role: str
    is_filter: bool = False
    is_sample: bool = False
    short_forms: tuple[str, ...] = ()
    """Alternatives to `text`, longest first."""


def data_source_labels(scene: Scene, width: int) -> list[DataSourceLabel]:
    """Return the labels that describe the data source and the active filter. A long address or
    filter is shortened to suit the screen's width.
    """
    first, *others = scene.source.split(",")
    more = f" +{len(others)}" if others else ""
    room = max(8, width // 3 - len(more))
    forms = _address_abbreviations(first)
    if len(first) > room:
        first = first_fitting([first.rpartition("://")[2], *forms], room) or fit(first, room)
    if scene.own_address:
        forms = f"{first} :{scene.own_address.rpartition(':')[2]}", first
        first = f"{first} {scene.own_address}"
    labels = [DataSourceLabel(f"{first}{more}", "title", short_forms=forms)]
    if (architecture := architecture_of(scene.view)) != "masterless":
        labels.append(DataSourceLabel(architecture, "crown"))
    if (scene.quorums.r or scene.quorums.w) and (rule := quorum_rule(scene.view, scene.quorums)):
        labels.append(DataSourceLabel(rule.label, "good" if rule.quorums_overlap else "warn"))
    if scene.view.sample is not None:
        watched = f"{scene.view.sample.nodes:,} nodes, {len(scene.view.sample.watched)} sampled"
        labels.append(DataSourceLabel(watched, "muted", is_sample=True))
    if scene.filter:
        wanted = fit(scene.filter, max(8, width // 6))
        labels.append(DataSourceLabel(f" /{wanted} ", "frozen", is_filter=True))
    return labels


def _address_abbreviations(source: str) -> tuple[str, ...]:
    """Return shorter names for an address, longest first. Return none for another kind of source."""
    scheme, _, rest = source.rpartition("://")
    address = rest.partition("?")[0]
    host, _, port = address.rpartition("@")[2].rpartition(":")
    if not port.isdigit():
        return (address, scheme) if scheme else ()
    return tuple(
        filter(None, (f"{host}:{port}", scheme and f"{scheme}:{port}", scheme, f":{port}"))
    )


def fit_labels(labels: Sequence[DataSourceLabel], width: int) -> list[DataSourceLabel]:
    """Return the labels that fit in `width` columns. Later labels take priority.

    The first label names the data source. If it doesn't fit, it is replaced with a short form, or
    omitted. An address is never truncated, because the rest could look like another address.
    """
    source, *others = labels
    fitting: list[DataSourceLabel] = []
    for label in reversed(others):
        if labels_width([label, *fitting]) <= width:
            fitting.insert(0, label)
    columns = width - labels_width(fitting) - GAP
    forms = [source.text, *source.short_forms]
    if not source.short_forms and columns >= _SOURCE_MIN:
        forms.append(f"…{source.text[1 - columns :]}")
    text = first_fitting(forms, columns)
    return [source._replace(text=text), *fitting] if text else fitting


def labels_width(labels: Sequence[DataSourceLabel]) -> int:
    """Return the columns that the labels take, including a gap after each."""
    return sum(text_width(label.text) + GAP for label in labels)


def paint_labels(
    frame: Frame, x: int, y: int, labels: Sequence[DataSourceLabel], bg: str = ""
) -> NextColumn:
    """Draw the labels, and return the column after the last gap."""
    for text, role, is_filter, *_ in labels:
        if is_filter:
            frame.add_hitbox(x, y, len(text), 1, Button("filter"))
        x = frame.text(x, y, text, role, bg="frozen.bg" if is_filter else bg) + GAP
    return x
