"""The cluster picture of an external system: the selected named ring, and the busiest links.

The band has `PARTS` equal parts. Each part shows the worst range that overlaps it, so a small range
without a quorum is always visible.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache
from typing import Final

from cluster.observe.rings.ring_ranges import (
    owners_of,
    ownership_fractions,
    range_lengths,
    ring_size,
    sample_range_indexes,
)
from cluster.observe.state.data.placement import Health
from cluster.observe.state.observed import (
    NOT_INSPECTED,
    KeyPlacement,
    RingAvailability,
    format_count,
    format_range,
    invalid_key_reason,
    place_key,
    plural,
    range_bounds,
    range_severity_level,
    ring_agreement_text,
    ring_availability,
    ring_name,
    ring_to_display,
)
from cluster.observe.state.requirements import outdated_replicas
from cluster.observe.view.screen_names import ScreenName
from cluster.util.glyphs import SETS
from cluster.util.grammar import capitalized
from cluster.util.percentages import format_percent
from cluster.util.quantities import format_bytes, short_number
from cluster.values.key_names import escape_key
from cluster.values.members import NodeId
from cluster.values.observer.observed import ObservedRing, RingLayout
from tui.draw.frame import Frame, StyledText, StyledVariants
from tui.draw.panel import Box, first_fitting, fit, paint_panel, paste_with_click_targets
from tui.explain.ring_state import node_initials, node_labels, ring_state, shorten
from tui.panels.external.process_tags import (
    followed_process_legend,
    name_counts,
    process_badges,
    story_arrows,
)
from tui.panels.ring.band_panel import paint_band_panel
from tui.panels.ring.cluster_panel import (
    DRAWING_MIN,
    diagram_legend,
    diagram_node_labels,
    paint_border,
    paint_cluster_diagram,
)
from tui.panels.ring.nodes import node_boxes, nodes_by_netsplit_side
from tui.panels.ring.outdated import degraded_label, outdated_status
from tui.panels.ring.status import FAILING_ARC, FAILING_LABEL, REQUESTS_FAIL, hides_failures
from tui.panels.ring.summary import (
    SELECTED_MARK,
    health_arc,
    needs_monochrome,
    ring_arcs_and_highlight,
    summarise_cluster,
)
from tui.pictures.cluster.diagram import Arrow, ClusterDiagram, RingMarker
from tui.pictures.cluster.painter import draw_cluster
from tui.pictures.node_box import KEY_MARK, NodeBadge, NodeBox
from tui.pictures.ring.band import Arc, RingSegment, legend_swatch, segment_label_boxes
from tui.scene import Scene

PARTS: Final = 256
_ARROWS_MAX: Final = 4
_SEPARATED_MAX: Final = 64
"""Maximum number of ranges for which the band shows their boundaries."""
_OWNER_MARKS_MAX: Final = 48
"""Number of replicas up to which all owners of a range are marked, and not only the first."""


def paint_cluster_panel(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw the diagram of a cluster of any type.

    If the cluster reports a named ring or traffic between its nodes, the diagram includes them.
    """
    ring = ring_to_display(scene.view, scene.now, scene.selection.ring)
    if ring is not None:
        paint_named_ring(frame, scene, box, ring, "ring", _busiest_link_arrows(scene))
    elif scene.view.observed.processes or scene.view.application.lives:
        _paint_process_owners(frame, scene, box)
    elif scene.view.observed.links:
        summary, arrows = summarise_cluster(scene), _busiest_link_arrows(scene)
        paint_border(
            frame,
            box,
            summary,
            _arrow_legend(arrows) + diagram_legend(scene, summary, None, box),
            "ring",
        )
        paint_cluster_diagram(frame, scene, box.inset(1, 1), summary, None, arrows=arrows)
    else:
        paint_band_panel(frame, scene, box)


def _paint_process_owners(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw the nodes with their numbers of names, and tag those that run the followed process."""
    summary = summarise_cluster(scene)._replace(
        subtitles=["who runs what"], shares=tuple(name_counts(scene).items())
    )
    legend = followed_process_legend(scene, box.width)
    if scene.view.application.messages and scene.selected is None:
        arrows = story_arrows(scene)
    else:
        arrows = _busiest_link_arrows(scene)
        legend += _arrow_legend(arrows)
    paint_border(frame, box, summary, legend + diagram_legend(scene, summary, None, box), "ring")
    badges = process_badges(scene)
    paint_cluster_diagram(
        frame, scene, box.inset(1, 1), summary, None, arrows=arrows, badges=badges
    )


def is_diagram_worth_showing(scene: Scene) -> bool:
    """Return whether the cluster picture shows more than a list of the nodes would.

    A named ring doesn't if it has one colour, no sides, and no visible ranges with different owners.
    Nodes without a ring or traffic don't if they have lost their quorum, because no lines connect them.
    """
    ring = ring_to_display(scene.view, scene.now, scene.selection.ring)
    if ring is None and not any(
        each.subcode == "no-majority" for each in scene.view.adapter_findings
    ):
        return True
    if ring_state(scene).membership.network_groups:
        return True
    if ring is None:
        return ring_state(scene).has_ring or bool(scene.view.observed.links)
    layout = ring.layout
    ranges = range(len(_range_start_and_end_angles(layout)))
    if len({frozenset(owners_of(layout, index)) for index in ranges}) > 1:
        return True
    state = current_availability(scene, layout)
    return state.is_known and len(set(_arc_health(scene, layout, state))) > 1


def _busiest_link_arrows(scene: Scene) -> tuple[Arrow, ...]:
    """Return arrows for the busiest links, or for the links of the selected node."""
    links = [
        link
        for link in scene.view.observed.links
        if max(link.messages_per_s, link.bytes_per_s, link.queued_bytes) > 0
        and scene.selected in (None, link.source, link.target)
    ]
    links.sort(key=lambda k: (k.queued_bytes > 0, k.messages_per_s, k.bytes_per_s), reverse=True)
    arrows: dict[frozenset[NodeId], Arrow] = {}
    for link in links:
        if link.queued_bytes > 0:
            label, role = f"{format_bytes(link.queued_bytes)} queued", "warn"
        elif link.messages_per_s > 0:
            label, role = f"{short_number(link.messages_per_s)}/s", "accent"
        else:
            label, role = f"{format_bytes(link.bytes_per_s)}/s", "accent"
        pair = frozenset((link.source, link.target))
        arrows.setdefault(pair, Arrow(link.source, link.target, label, role))
    return tuple(arrows.values())[:_ARROWS_MAX]


def _arrow_legend(arrows: tuple[Arrow, ...]) -> list[StyledText]:
    return [[("▶", "accent"), (" busiest links", "muted")]] if arrows else []


def highlighted_key_placement(scene: Scene, layout: RingLayout) -> KeyPlacement | None:
    """Return the placement of the range to highlight on the ring.

    This is the range selected on the Ring tab. If no range is selected, it is the range that
    contains the key that the user is following. Return None if there is no such range.
    """
    if scene.selection.partition is not None and layout.ends:
        index = scene.selection.partition % len(layout.ends)
        first, last = range_bounds(layout, index)
        middle = last - (last - first) % ring_size(layout) // 2
        return KeyPlacement(middle, index, owners_of(layout, index))
    key = scene.followed_key
    return (
        place_key(layout, key) if key and not invalid_key_reason(scene.view, layout, key) else None
    )


@lru_cache(maxsize=32)
def worst_health_per_arc(
    layout: RingLayout,
    live_owner_counts: tuple[int, ...],
    arc_count: int,
    outdated: frozenset[NodeId] = frozenset(),
) -> tuple[Health, ...]:
    """Divide the ring into equal parts, and return the health of the worst range in each.
    A range with an `outdated` owner is at least degraded.
    """
    health, positions = [Health.FULL] * arc_count, ring_size(layout)
    for index, count in enumerate(live_owner_counts):
        level = range_severity_level(layout, index, count)
        if outdated and not outdated.isdisjoint(owners_of(layout, index)):
            level = max(level, Health.DEGRADED)
        if level:
            first, last = (bound - layout.lowest for bound in range_bounds(layout, index))
            last += positions * (last < first)
            for part in range(first * arc_count // positions, last * arc_count // positions + 1):
                health[part % arc_count] = max(health[part % arc_count], Health(level))
    return tuple(health)


def _outdated_owners(scene: Scene, layout: RingLayout) -> frozenset[NodeId]:
    return frozenset(outdated_replicas(scene.view)).intersection(layout.members)


def _arc_health(scene: Scene, layout: RingLayout, state: RingAvailability) -> tuple[Health, ...]:
    return worst_health_per_arc(layout, state.live, PARTS, _outdated_owners(scene, layout))


def current_availability(scene: Scene, layout: RingLayout) -> RingAvailability:
    """Return the availability of a ring. In a split, selecting a node selects its side."""
    return ring_availability(scene.view, scene.now, layout, scene.selected)


def join_short_names(scene: Scene, names: Sequence[NodeId], separator: str = " ") -> str:
    """Join the shortest labels of some nodes, for a diagram or a table."""
    labels = node_labels(tuple(dict.fromkeys((*scene.view.nodes, *names))), 6)
    return separator.join(labels[name] for name in names)


def netsplit_side_label(scene: Scene, side: tuple[NodeId, ...]) -> str:
    """Return a phrase such as "via c3, c4" for one side of a split, or "" for no side."""
    if len(side) > 3:
        return f"via {len(side)} nodes"
    return f"via {join_short_names(scene, side, ', ')}" if side else ""


def ring_status_label(scene: Scene, ring: ObservedRing, state: RingAvailability) -> StyledVariants:
    """Return the status texts of a ring, longest first, and their colour role.

    The texts describe the ring's most severe problem. If there is no problem, they report that the
    nodes agree.
    """
    glyphs, terms = SETS[scene.glyphs], ring.layout.terms
    if not ring.layout.ends:
        return [f"no {plural(terms.range)}"], "warn"
    if not state.is_known:
        return [NOT_INSPECTED], "muted"
    side = netsplit_side_label(scene, state.side)
    if state.critical.ranges:
        share = f"{glyphs.dead} {format_percent(state.critical.fraction)}"
        is_unserved = state.unserved.ranges == state.critical.ranges
        text = f"{share} unavailable" if is_unserved else f"{share} below {terms.quorum}"
        return [f"{text} {side}".rstrip(), f"{share} {side}" if side else text, share], "bad"
    if not ring.all_nodes_agree:
        return [
            f"{glyphs.differs} {ring_agreement_text(ring)}",
            f"{glyphs.differs} differs",
        ], "warn"
    if state.degraded.ranges:
        share = f"{glyphs.suspect} {format_percent(state.degraded.fraction)}"
        text = f"{share} with {plural(terms.replica)} down"
        return [f"{text} {side}".rstrip(), text, f"{share} lacks a {terms.replica}", share], "warn"
    if outdated := outdated_status(scene, ring.layout.members):
        return outdated
    if hides_failures(scene, ()):
        return [f"{glyphs.dead} {REQUESTS_FAIL}"], "bad"
    return [f"{glyphs.yes} {ring_agreement_text(ring)}", f"{glyphs.yes} agreed"], "good"


def paint_named_ring(
    frame: Frame,
    scene: Scene,
    box: Box,
    ring: ObservedRing,
    tab: ScreenName | None,
    arrows: tuple[Arrow, ...] = (),
) -> None:
    """Draw a named ring in a panel. Each node shows the share of the ring that it owns."""
    layout = ring.layout
    state = current_availability(scene, layout)
    status, role = ring_status_label(scene, ring, state)
    room = box.width - len(status[-1]) - 13
    more = f" +{ring.count - 1:,}" if ring.count > 1 else ""
    name = fit(ring_name(scene.view, ring, scene.selection.ring), max(4, room - len(more))) + more
    kind = capitalized(layout.terms.ring)
    title = first_fitting([f"{kind} {name}"], box.width - len(status[0]) - 11) or name
    subtitle = format_count(len(layout.ends), layout.terms.range)
    if len(title) + len(subtitle) + len(status[0]) + 14 > box.width:
        subtitle = ""
    inner, entries = box.inset(1, 1), _ring_legend(scene, ring, state)
    if highlighted_key_placement(scene, layout) is None:
        entries += followed_process_legend(scene, box.width)
    segments, note = _ring_segments_and_legend(layout, scene.selected)
    entries += [note] * bool(segment_label_boxes(inner.width, inner.height, segments))
    entries += [*_arrow_legend(arrows), [("%", "title"), (" owned", "muted")]]
    paint_panel(frame, box, title, tab=tab, subtitle=subtitle, status=status, status_role=role, legend=entries)  # fmt: skip
    if inner.width >= DRAWING_MIN[0] and inner.height >= DRAWING_MIN[1]:
        drawing = _build_ring_drawing(scene, layout, state, inner, arrows)
        picture = draw_cluster(drawing, inner.width, inner.height)
        paste_with_click_targets(frame, picture, inner.x, inner.y)


def _build_ring_drawing(
    scene: Scene,
    layout: RingLayout,
    state: RingAvailability,
    box: Box,
    arrows: tuple[Arrow, ...],
) -> ClusterDiagram:
    nodes, owned = ring_state(scene), ownership_fractions(layout)
    marked = highlighted_key_placement(scene, layout)
    labels = diagram_node_labels(scene, box)
    boxes = node_boxes(scene, nodes, labels, None)
    names, badges = name_counts(scene), process_badges(scene)

    def annotate_node_box(node: NodeBox) -> NodeBox:
        if not nodes.states.keys().isdisjoint(owned):
            node = node._replace(share=format_percent(owned.get(NodeId(node.name), 0.0)))
        if marked is not None and node.name in marked.owners and node.condition != "down":
            node = node._replace(tags=(NodeBadge(KEY_MARK, (layout.terms.replica,), "accent"),))
        if marked is None and node.name in badges:
            node = node._replace(tags=(badges[NodeId(node.name)],))
        return node._replace(caption=node.caption or names.get(NodeId(node.name), ""))

    arcs, _ = _arcs_and_selection(scene, layout, _arc_health(scene, layout, state))
    if not state.is_known:
        arcs = (Arc("muted"),) * PARTS
    pin = None
    if marked is not None:
        turn = (marked.position - layout.lowest) / ring_size(layout) % 1.0
        texts = (range_label(layout, marked.range), str(marked.range))
        if scene.selection.partition is None:
            key_text = escape_key(scene.followed_key)
            texts = tuple(shorten(key_text, n) for n in (max(9, box.width // 4), 9))
        pin = RingMarker(turn, texts)
    return ClusterDiagram(
        sides=tuple(
            tuple(annotate_node_box(boxes[n]) for n in side)
            for side in nodes_by_netsplit_side(nodes)
        ),
        arcs=arcs if layout.ends else (),
        pin=pin,
        arrows=arrows,
        glyphs=scene.glyphs,
        colour=scene.colour,
        segments=_ring_segments_and_legend(layout, scene.selected)[0],
    )


def range_label(layout: RingLayout, index: int) -> str:
    """Return the name of a range: its bounds if they are hexadecimal, and otherwise its number."""
    return format_range(layout, index) if layout.hex_digits else f"{layout.terms.range} {index}"


@lru_cache(maxsize=8)
def _range_start_and_end_angles(layout: RingLayout) -> tuple[tuple[float, float], ...]:
    """Return the start and the end of each range, as fractions of the full circle.

    The result is empty if there are too many ranges to tell apart.
    """
    positions, lengths = ring_size(layout), range_lengths(layout)
    if not 1 < len(lengths) <= _SEPARATED_MAX:
        return ()
    ends = ((end + 1 - layout.lowest) / positions for end in layout.ends)
    return tuple((end - n / positions, end) for end, n in zip(ends, lengths, strict=True))


@lru_cache(maxsize=8)
def _ring_segments_and_legend(
    layout: RingLayout, selected: NodeId | None
) -> tuple[tuple[RingSegment, ...], StyledText]:
    """Return a segment for each range of a ring with few ranges, and the legend entry for the marks.
    The marks name all owners of a range, or only the first if there would be too many. A range
    that is too short for a mark has none.
    """
    turns, marks, terms = (
        _range_start_and_end_angles(layout),
        node_initials(layout.members),
        layout.terms,
    )
    count = layout.replicas if len(turns) * layout.replicas <= _OWNER_MARKS_MAX else 1
    segments: list[RingSegment] = []
    note: StyledText = []
    for index, (start, end) in enumerate(turns):
        owners = owners_of(layout, index)[:count] if (end - start) * _SEPARATED_MAX >= 1 else ()
        segment = RingSegment(
            start % 1.0, ",".join(marks[name] for name in owners if name in marks)
        )
        segments.append(segment._replace(ink=SELECTED_MARK) if selected in owners else segment)
        text = f"nodes with a {terms.replica}" if count > 1 else f"first {terms.replica}"
        if segment.mark and not note:
            note = [(segment.mark, "title"), (f" {text}", "muted")]
    return tuple(sorted(segments)), note


@lru_cache(maxsize=8)
def _owned_arc_indexes(layout: RingLayout, owner: NodeId | None) -> frozenset[int]:
    samples = enumerate(sample_range_indexes(layout, PARTS))
    return frozenset(part for part, index in samples if owner in owners_of(layout, index))


def _ring_legend(scene: Scene, ring: ObservedRing, state: RingAvailability) -> list[StyledText]:
    terms, rings = ring.layout.terms, scene.view.observed.rings
    entries: list[StyledText] = []
    if scene.selection.ring and not any(scene.selection.ring in each.names for each in rings):
        entries.append([(f"{shorten(scene.selection.ring, 16)} is gone", "warn")])
    if not ring.all_nodes_agree and state.critical.ranges:
        entries.append([(f"{SETS[scene.glyphs].differs} {ring_agreement_text(ring)}", "warn")])
    if len(rings) > 1:
        key = [("v ", "accent")] if scene.takes_keys else []
        entries.append([*key, (f"{rings.index(ring) + 1} of {len(rings)}", "muted")])
    if not state.is_known:
        return [*entries, [("last known layout", "muted")]]
    if state.side:
        entries.append([(f"for requests {netsplit_side_label(scene, state.side)}", "warn")])
    critical = f"no {terms.quorum}" if ring.layout.quorum else f"no {terms.replica} up"
    outdated = _outdated_owners(scene, ring.layout)
    degraded = degraded_label(
        terms.replica, is_down=bool(state.degraded.ranges), is_outdated=bool(outdated)
    )
    texts = (f"all {plural(terms.replica)} up", degraded, critical)
    health = _arc_health(scene, ring.layout, state) if ring.layout.ends else ()
    styles = {health_arc(level): texts[level] for level in sorted(set(health), reverse=True)}
    arcs, lit = _arcs_and_selection(scene, ring.layout, health)
    styles |= {FAILING_ARC: FAILING_LABEL, lit: "on the selected node"}
    if lit in arcs:
        del styles[health_arc(Health.FULL)]
    return entries + [
        [legend_swatch(arc, scene.glyphs), (f" {text}", "muted")]
        for arc, text in styles.items()
        if arc in arcs
    ]


def _arcs_and_selection(
    scene: Scene, layout: RingLayout, health: tuple[Health, ...]
) -> tuple[tuple[Arc, ...], Arc]:
    """Return the style of each part of the band, and that of the selected node's ranges. Only a band
    without a problem shows those ranges.
    """
    is_failing = hides_failures(scene, health)
    owned = None
    if scene.selected in layout.members and not any(health) and not is_failing:
        owned = _owned_arc_indexes(layout, scene.selected)
    arcs, lit, _ = ring_arcs_and_highlight(health, owned, needs_monochrome(scene))
    if is_failing:
        arcs = tuple(arc if arc.priority else FAILING_ARC for arc in arcs)
    return arcs, lit
