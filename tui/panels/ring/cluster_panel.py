"""Draws the cluster picture in a panel of the terminal, with its border and legend."""

from __future__ import annotations

from typing import Final

from cluster.observe.health.absences import down_or_unreachable
from cluster.observe.state.assessment import assess
from cluster.observe.state.data.placement import PartitionLocation
from cluster.observe.state.system import engine_info
from cluster.observe.view.screen_names import ScreenName
from cluster.util.glyphs import SETS
from cluster.util.grammar import join_spaced
from cluster.util.text_width import text_width
from cluster.values.key_names import escape_key
from cluster.values.members import NodeId
from tui.draw.frame import Frame, StyledText
from tui.draw.panel import Box, first_fitting, fit, paint_panel, paste_with_click_targets
from tui.explain.ring_state import (
    LABEL_WIDTH,
    has_masters,
    highlighted_key_location,
    master_role_name,
    ring_state,
    short_node_labels,
    shorten,
)
from tui.panels.cards.values import caption_variants, pictured_copies
from tui.panels.ring.description import arrows_and_legend, build_diagram
from tui.panels.ring.nodes import connected_node_pairs
from tui.panels.ring.summary import ClusterSummary, summarise_cluster
from tui.pictures.cluster.diagram import Arrow
from tui.pictures.cluster.node_layout import CIRCLE_NODES_MAX
from tui.pictures.cluster.painter import draw_cluster
from tui.pictures.node_box import KEY_MARK, NodeBadge
from tui.pictures.ring.band import Arc, RingSegment, legend_swatch, names_all_replicas, replica_chip
from tui.scene import Scene

_TAG_WIDTH_MAX: Final = 24
_CAPTION_ROWS_MIN: Final = 18
"""Rows from which a picture has a row for its caption. In a lower one, the border has the caption."""
_BORDER_COLUMNS: Final = 5
DRAWING_MIN: Final = (16, 5)
_NODES_AND_RANGES_ROWS_MIN: Final = 13
"""Rows below which the ring of an external system names only the owners of its ranges."""
"""Columns and rows below which the panel shows only its title and status."""


def paint_ring_panel(frame: Frame, scene: Scene, box: Box, tab: ScreenName | None = "ring") -> None:
    """Draw the cluster picture in a panel, with arrows for the messages of the trace that is being
    replayed.
    """
    summary, location = summarise_cluster(scene), highlighted_key_location(scene)
    arrows, entries = arrows_and_legend(scene, location)
    entries += diagram_legend(scene, summary, location, box)
    paint_border(frame, box, summary, entries, tab)
    paint_cluster_diagram(frame, scene, box.inset(1, 1), summary, location, arrows=arrows)


def paint_border(
    frame: Frame,
    box: Box,
    summary: ClusterSummary,
    legend_entries: list[StyledText],
    tab: ScreenName | None,
) -> None:
    """Draw the panel's border. A subtitle takes precedence over the long form of the status."""
    room = box.width - len(summary.title) - len(summary.status[-1]) - (13 if tab else 11)
    subtitle = first_fitting(summary.subtitles, room)
    paint_panel(
        frame,
        box,
        summary.title,
        tab=tab,
        subtitle=subtitle,
        status=summary.status[-1:] if subtitle else summary.status,
        status_role=summary.status_role,
        legend=legend_entries,
    )


def paint_cluster_diagram(
    frame: Frame,
    scene: Scene,
    box: Box,
    summary: ClusterSummary,
    key_location: PartitionLocation | None,
    *,
    arrows: tuple[Arrow, ...] = (),
    badges: dict[NodeId, NodeBadge] | None = None,
) -> None:
    """Draw the picture of the cluster without a border. With `badges`, the nodes are wider and have
    these tags.
    """
    if box.width < DRAWING_MIN[0] or box.height < DRAWING_MIN[1] or min(box.x, box.y) < 0:
        return
    diagram = build_diagram(
        scene,
        summary,
        key_location,
        arrows=arrows,
        label_width=_label_width(scene, box),
        badges=badges,
    )
    if badges is not None:
        diagram = diagram._replace(tag_width=min(_TAG_WIDTH_MAX, box.width // 3))
    is_low = box.height < _NODES_AND_RANGES_ROWS_MIN
    if is_low and diagram.ranges and len(diagram.sides) == 1 and engine_info(scene.view):
        diagram = diagram._replace(sides=((),), links=(), arrows=())
    picture = drawing_box(scene, key_location, box)
    if picture != box:
        caption = first_fitting(diagram.captions, box.width) or fit(diagram.captions[-1], box.width)
        x = box.x + (box.width - text_width(caption)) // 2
        frame.text(x, picture.bottom, caption, diagram.caption_role)
    drawn = draw_cluster(diagram._replace(captions=()), picture.width, picture.height)
    paste_with_click_targets(frame, drawn, box.x, box.y)


def drawing_box(scene: Scene, key_location: PartitionLocation | None, box: Box) -> Box:
    """Return the part of a picture's box that remains above the caption."""
    if box.height >= _CAPTION_ROWS_MIN and pictured_copies(scene, key_location).nodes:
        return box._replace(height=box.height - 1)
    return box


def _label_width(scene: Scene, box: Box) -> int:
    is_crowded = len(scene.view.nodes) > box.width // 8
    return max(6, box.width // 7) if is_crowded else LABEL_WIDTH


def diagram_node_labels(scene: Scene, box: Box) -> dict[str, str]:
    """Return the usual labels of the nodes, or shorter ones if the picture is crowded."""
    return short_node_labels(scene, _label_width(scene, box))


def ring_disagreement_legend(scene: Scene) -> list[StyledText]:
    """Return a legend entry that warns that the nodes disagree on the partition table. The result
    is empty if all nodes use the table that is drawn.
    """
    state, nodes = ring_state(scene), scene.view.nodes
    if state.table is None or not state.has_ring:
        return []
    tables = [ring for name in state.membership.observers if (ring := nodes[name].ring) is not None]
    other = sum(table.digest != state.table.digest for table in tables)
    assessment = assess(scene.view, scene.now)
    if other and assessment.is_split and not assessment.is_external:
        sides = assessment.sides
        names = [n for side in sides if side.ring == state.table for n in side.nodes]
        rest = [n for side in sides for n in side.nodes if n not in names]
        if names and rest:
            return [[(f"seen by {join_spaced(names, 3)}", "warn")]] + [
                [(f"select {rest[0]} for its ring", "muted")]
            ] * scene.takes_keys
    verb = "uses" if other == 1 else "use"
    return [[(f"{other} of {len(tables)} nodes {verb} another ring", "warn")]] if other else []


def diagram_legend(
    scene: Scene, summary: ClusterSummary, key_location: PartitionLocation | None, box: Box
) -> list[StyledText]:
    """Return the entries for the bottom border of the panel in `box`, most important first."""
    state, glyphs = ring_state(scene), SETS[scene.glyphs]
    inner, copies = box.inset(1, 1), pictured_copies(scene, key_location)
    marks = owner_labels_legend(scene, summary, drawing_box(scene, key_location, inner))
    has_caption = bool(copies.nodes) and inner.height < _CAPTION_ROWS_MIN
    styles = summary.entries
    if has_caption:
        # After the caption, "on n4" would seem to say where the value is.
        styles = [e for e in styles if e.arc.role != "selection"]
    colours = [
        [legend_swatch(entry.arc, scene.glyphs), (f" {entry.short}", "muted")]
        for entry in styles
        if entry.partitions
    ]
    if sum(text_width(text) + 1 for entry in colours for text, _ in entry) > box.width - 3:
        colours.sort(key=lambda entry: entry[0][1] != "bad")  # Red must never be left out.
    entries = ring_disagreement_legend(scene) + colours + marks
    if has_caption:
        variants, room = caption_variants(copies), box.width - _BORDER_COLUMNS
        caption = first_fitting(variants, room) or fit(variants[-1], room)
        entries.insert(0, [(caption, copies.caption.tone)])
    line = legend_swatch(Arc("band", "line"), scene.glyphs)
    if has_masters(scene):
        entries.append([(glyphs.crown, "title"), (f" {master_role_name(scene)}", "muted")])
        entries.append([line, (" follows", "muted")])
    elif not state.has_ring and connected_node_pairs(scene, state):
        entries.append([line, (" see each other as alive", "muted")])
    if len(state.states) > CIRCLE_NODES_MAX:
        entries.append([(glyphs.alive, "band"), (" node", "muted")])
    if key_location is not None and key_location.key:
        entries.append(
            [
                (KEY_MARK, "accent"),
                (f" key “{shorten(escape_key(key_location.key), 16)}”", "muted"),
            ]
        )
    return entries


def owner_labels_legend(scene: Scene, summary: ClusterSummary, picture: Box) -> list[StyledText]:
    """Return the legend entry for the labels of the segments, if a picture of that size has them."""
    if names_all_replicas(picture.width, picture.height, summary.segments):
        return [_replica_labels_legend(scene, summary.segments)]
    return []


def _replica_labels_legend(scene: Scene, segments: tuple[RingSegment, ...]) -> StyledText:
    """Explain the mark of a new or a failed replica, or else the first segment's label."""
    replicas = [replica for segment in segments for replica in segment.replicas]
    failed = (NodeId(each.node) for each in replicas if each.state == "failed")
    absence = down_or_unreachable(scene.view, scene.now, failed)
    for state, meaning in (("new", "moved to {}"), ("failed", f"{{}} is {absence}")):
        if replica := next((each for each in replicas if each.state == state), None):
            text, style = replica_chip(replica, scene.glyphs)
            return [(text, style.bg), (f" {meaning.format(replica.label)}", "muted")]
    initials = " ".join(replica.initial for replica in segments[0].replicas)
    names = " ".join(replica.label for replica in segments[0].replicas)
    return [(initials, "title"), (f" stored on {names}", "muted")]
