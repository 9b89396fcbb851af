"""Builds the `ClusterDiagram` of a scene, from which the terminal and the site draw the picture."""

from __future__ import annotations

from typing import Final

from cluster.observe.details.key_copies import NodeCopy
from cluster.observe.health.incidents import one_way_cuts_text
from cluster.observe.state.assessment import assess
from cluster.observe.state.data.placement import PartitionLocation, format_slot_range, master_ranges
from cluster.observe.state.sides import links_cut_both_ways, links_cut_one_way
from cluster.values.key_names import escape_key, is_about_key
from cluster.values.members import NodeId
from cluster.values.snapshot import RingTable
from tui.draw.frame import StyledText
from tui.explain.followed import message_arrows, playing_trace_and_rows_played
from tui.explain.ring_state import (
    LABEL_WIDTH,
    highlighted_key_location,
    ring_state,
    short_node_labels,
    shorten,
)
from tui.panels.cards.values import caption_variants, pictured_copies, stored_value
from tui.panels.ring.nodes import connected_node_pairs, node_boxes, nodes_by_netsplit_side
from tui.panels.ring.summary import (
    RANGES_MAX,
    ClusterSummary,
    failed_nodes,
    replica_marks,
    summarise_cluster,
)
from tui.pictures.cluster.diagram import Arrow, ClusterDiagram, OwnedRange, RingMarker
from tui.pictures.node_box import NodeBadge
from tui.scene import Scene

_CUT_LINKS_MAX: Final = 4
_KEY_WIDTHS: Final = (24, 14, 9)
"""The columns to which a key is shortened on the ring."""
_SHORT_KEY_MAX: Final = 5
"""Characters of a key whose marker on the ring always shows the key itself."""


def describe_cluster(scene: Scene) -> ClusterDiagram:
    """Return the Overview's picture: the ring, the nodes, the followed key and its messages."""
    location = highlighted_key_location(scene)
    arrows, _ = arrows_and_legend(scene, location)
    return build_diagram(scene, summarise_cluster(scene), location, arrows=arrows)


def build_diagram(
    scene: Scene,
    summary: ClusterSummary,
    location: PartitionLocation | None,
    *,
    arrows: tuple[Arrow, ...] = (),
    label_width: int = LABEL_WIDTH,
    badges: dict[NodeId, NodeBadge] | None = None,
) -> ClusterDiagram:
    """Return a picture that marks `location`. `badges` replace the tags of the nodes."""
    state = ring_state(scene)
    labels = short_node_labels(scene, label_width)
    nodes = node_boxes(scene, state, labels, location)
    for name, share in summary.shares:
        is_new = summary.move is not None and name in summary.move.joined
        caption = nodes[name].caption or ("joined" if is_new else "")
        nodes[name] = nodes[name]._replace(share=share, is_new=is_new, caption=caption)
    for name, badge in (badges or {}).items():
        if name in nodes:
            nodes[name] = nodes[name]._replace(tags=(badge,))
    copies = pictured_copies(scene, location)
    for name, node in nodes.items() if copies.nodes else ():
        copy = copies.nodes.get(name, NodeCopy(name, "unknown"))
        nodes[name] = node._replace(stored=stored_value(copy), tags=(), share="")
    diagram = ClusterDiagram(
        sides=tuple(tuple(nodes[name] for name in side) for side in nodes_by_netsplit_side(state)),
        arcs=summary.arcs,
        links=connected_node_pairs(scene, state),
        arrows=arrows,
        segments=summary.segments,
        glyphs=scene.glyphs,
        colour=scene.colour,
        captions=caption_variants(copies),
        caption_role=copies.caption.tone,
    )
    ring = state.table
    if ring is None or not state.has_ring:
        return diagram
    if ring.led:
        diagram = diagram._replace(ranges=_ranges_by_master(ring, labels))
    if location is not None:
        diagram = diagram._replace(pin=_key_marker(scene, ring, summary, location))
    return diagram


def arrows_and_legend(
    scene: Scene, location: PartitionLocation | None
) -> tuple[tuple[Arrow, ...], list[StyledText]]:
    """Return the arrows of the messages and the cut links, and the legend entries that explain them."""
    arrows, legend = message_arrows(scene), list[StyledText]()
    trace = scene.trace_selection.pictured or playing_trace_and_rows_played(scene)[0]
    if (
        arrows
        and location
        and trace
        and trace.key not in ("", location.key)
        and not is_about_key(trace, location.key)
    ):
        if scene.trace_selection.pictured is None and pictured_copies(scene, location).nodes:
            arrows = ()  # They would point at nodes whose values they don't change.
        # In colour, these arrows would seem to belong to the key that is marked.
        arrows = tuple(arrow._replace(role="faint") for arrow in arrows)
        legend += [[("▶", "faint"), (" another key", "muted")]] if arrows else []
    if cuts := links_cut_one_way(scene.view):
        # The direction of the cut matters more than the messages that are replayed.
        arrows = tuple(_cut_arrow(*link, label="cut") for link in cuts[:_CUT_LINKS_MAX])
        legend = [[(one_way_cuts_text(cuts), "bad")]]
    elif (cuts := links_cut_both_ways(scene.view)) and not assess(scene.view, scene.now).is_split:
        arrows = _with_cut_links(arrows, cuts[:_CUT_LINKS_MAX])
        text = (
            f"link {'-'.join(cuts[0])} is cut" if len(cuts) == 1 else f"{len(cuts)} links are cut"
        )
        legend.insert(0, [(text, "bad")])
    return arrows, legend


def _cut_arrow(sender: NodeId, receiver: NodeId, label: str) -> Arrow:
    return Arrow(sender, receiver, label, "bad", lost=True, is_cut_link=True)


def _with_cut_links(
    messages: tuple[Arrow, ...], cuts: list[tuple[NodeId, NodeId]]
) -> tuple[Arrow, ...]:
    """Add a broken arrow for each direction of a cut link, unless a message is drawn there."""
    used = {(arrow.sender, arrow.receiver) for arrow in messages}
    broken = [
        _cut_arrow(sender, receiver, label)
        for one, other in cuts
        for sender, receiver, label in ((one, other, "cut"), (other, one, ""))
        if (sender, receiver) not in used
    ]
    return (*broken, *messages)


def _key_marker(
    scene: Scene, ring: RingTable, summary: ClusterSummary, location: PartitionLocation
) -> RingMarker:
    turn = (location.partition + 0.5) / ring.partitions
    replicas = replica_marks(ring, location.partition, summary.move, failed_nodes(scene))
    place = f"partition {location.partition}"
    if ring.slots:
        place = (
            f"slot {location.slot}" if location.key else format_slot_range(ring, location.partition)
        )
    if not location.key:
        labels = (place,) if ring.slots else (place, str(location.partition))
        return RingMarker(turn, labels, replicas=replicas)
    labels = tuple(dict.fromkeys(shorten(escape_key(location.key), width) for width in _KEY_WIDTHS))
    if len(location.key) > _SHORT_KEY_MAX:
        # A short word beside the marker is clearer than the key itself several rows away.
        labels += ("key",)
    return RingMarker(turn, labels, replicas=replicas)


def _ranges_by_master(ring: RingTable, node_labels: dict[str, str]) -> tuple[OwnedRange, ...]:
    ranges = master_ranges(ring)
    if len(ranges) > RANGES_MAX:
        return ()
    return tuple(
        OwnedRange(
            start / ring.partitions, end / ring.partitions, node_labels[master] if master else ""
        )
        for start, end, master in ranges
    )
