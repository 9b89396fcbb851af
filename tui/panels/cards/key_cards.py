"""Chooses what each card of the enlarged Overview shows: the node's faults, and its copy of the key."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from cluster.observe.details.key_copies import NO_COPIES, NodeCopy
from cluster.observe.details.short_values import shortened
from cluster.observe.state.nodes.diagnoses import slowed_disks
from cluster.observe.state.nodes.liveness import has_exited
from cluster.values.members import NodeId
from tui.draw.frame import CellStyle, Frame
from tui.draw.panel import Box, first_fitting
from tui.draw.tiles import paint_tile
from tui.explain.fault_labels import Labels, combine_labels, host_fault_labels, labels_of
from tui.explain.followed import followed_copies
from tui.panels.cards.column_cards import card_labels, former_replica_notes, paint_cards
from tui.panels.cards.columns import Column, ColumnLayout
from tui.panels.cards.figures import CUTS_ROW, follows_hot_key, replica_load
from tui.panels.cards.large_cards import BODY, DOWN, CardBody, paint_body, paint_crown
from tui.panels.cards.pictured_nodes import PicturedNodes, present_nodes
from tui.panels.cards.values import stored_value
from tui.pictures.node_box import value_style
from tui.scene import Scene

_BUSY: Final = CellStyle("badge", "warn", bold=True)


def paint_key_cards(frame: Frame, scene: Scene, layout: ColumnLayout, box: Box) -> None:
    header, bodies = box.split_top(len(card_labels(scene, NO_COPIES, 0)))
    nodes = _without_injected_faults(scene)
    paint_cards(frame, scene, layout._replace(nodes=nodes), NO_COPIES, header)
    for column in layout.columns:
        name, area = column.nodes[0], bodies._replace(x=column.x, width=column.width)
        if column.counts_others:
            paint_body(frame, scene, name, _hidden_body(scene, column), area)
            continue
        frame.add_hitbox(*area, name)
        if nodes.role_of(scene, name) == "master":
            paint_crown(frame, scene, area._replace(y=header.bottom - 1, height=1))
        if label := first_fitting(_fault_labels(scene, column), area.width):
            band, area = area.split_top(1)
            paint_tile(frame, band, [label], "warn", half_blocks=False)
        body = _load_body(scene, column, area.width) or _node_body(scene, name, area.width)
        paint_body(frame, scene, name, body, area)


def _without_injected_faults(scene: Scene) -> PicturedNodes:
    """Return the nodes for the cards' titles. The injected faults have their own band."""
    nodes = present_nodes(scene)
    states = dict(nodes.states)
    for name in slowed_disks(scene.view):
        if name in states and states[name].diagnosis == "slow-disk":
            states[name] = replace(states[name], diagnosis="")
    return nodes._replace(states=states, names_faults=False)


def _fault_labels(scene: Scene, column: Column) -> Labels:
    faults = [_link_labels(scene, column), *host_fault_labels(scene.view, column.nodes[0])]
    return combine_labels([labels for labels in faults if labels])


def _link_labels(scene: Scene, column: Column) -> Labels:
    """Return the label of the node's cut links, or else that of its latest other link fault."""
    peers, _ = CUTS_ROW.cell(scene, column)
    if any(peers):
        names, count = peers[:2]
        label = CUTS_ROW.label
        return f"{label} {names}", f"{label} {count}", f"cut {names}", "links cut", "cut"
    for fault in reversed(scene.view.incident_log.cluster.faults):
        if fault.subject in column.nodes and (labels := labels_of(fault)):
            return labels
    return ()


def _hidden_body(scene: Scene, column: Column) -> CardBody:
    if down := sum(has_exited(scene.view, name, scene.now) for name in column.nodes):
        return CardBody(str(down), "down", DOWN)
    return CardBody("…")


def _absence_of(scene: Scene, name: NodeId) -> str:
    """Return the word that replaces the value of a node whose process doesn't run. A node that its
    peers merely consider dead can still serve its value.
    """
    if present_nodes(scene).states[name].cause == "paused":
        return "PAUSED"
    return "DOWN" if has_exited(scene.view, name, scene.now) else ""


def _load_body(scene: Scene, column: Column, width: int) -> CardBody | None:
    """Return a node's work as a replica, which replaces its value while the followed key is hot."""
    if not follows_hot_key(scene) or _absence_of(scene, column.nodes[0]):
        return None
    if (rate := replica_load(scene, column)) is None:
        return None
    copy = followed_copies(scene).nodes.get(column.nodes[0])
    notes, style = ("ops/s, other keys", "other ops/s"), BODY
    if copy is not None and copy.is_replica:
        notes, style = ("ops/s as replica", "replica ops/s"), _BUSY
    if width < len("replica ops/s"):
        notes = ("records/s",)
    return CardBody(str(round(rate)), first_fitting(notes, width), style, widest="888")


def _node_body(scene: Scene, name: NodeId, width: int) -> CardBody:
    copy = followed_copies(scene).nodes.get(name, NodeCopy(name, "unknown"))
    values = tuple(shortened(each, copy.known_values, width) for each in copy.values)
    stored, value = stored_value(copy), "/".join(values)
    if word := _absence_of(scene, name):
        notes = (f"{value} on disk", "on disk") if value else (copy.label,)
        return CardBody(word, first_fitting(notes, width), DOWN)
    notes = (*stored.notes, "old") if copy.state == "outdated" else stored.notes
    notes = former_replica_notes(scene, copy) or notes
    note = first_fitting(notes, width) or notes[-1]
    if copy.state == "purged":  # Far above its note, the placeholder would look like a value.
        return CardBody(
            copy.label, first_fitting(["no tombstone"], width), BODY._replace(fg=copy.tone)
        )
    if not value:
        return CardBody(stored.placeholder, note, BODY._replace(fg=stored.note_role))
    return CardBody(value, note, value_style(stored), stored=values)
