"""The cluster picture: the ring's partitions and their owners, the nodes, the followed key and its messages.

This module decides what the picture shows, and `tui.draw.cluster_drawing` draws it. A cluster without
a ring is drawn as its members, with a line from each follower to its master or between connected peers.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache
from itertools import combinations
from typing import Final, NamedTuple

from cluster.values.members import MemberState, NodeId
from cluster.values.snapshot import RingTable
from tui.draw.cluster_drawing import (
    HINT_MARK,
    KEY_MARK,
    Arrow,
    ClusterDiagram,
    OwnedRange,
    RingMarker,
    draw_cluster,
)
from tui.draw.frame import CellStyle, ColourRole, Frame, StyledText, StyledVariants
from tui.draw.node_box import NodeBadge, NodeBox
from tui.draw.node_layout import CIRCLE_NODES_MAX
from tui.draw.panel import INVERTED, Box, first_fitting, paint_panel, paste_with_click_targets
from tui.draw.ring_band import Arc, RingSegment, Texture, Weight, legend_swatch, segment_label_boxes
from tui.glyphs import SETS
from tui.names import ScreenName
from tui.scene import Scene
from tui.screens.panels.followed import playing_trace_and_rows_played, visible_message_arrows
from tui.screens.panels.outdated import (
    degraded_label,
    drawn_condition,
    outdated_status,
    replica_state_label,
)
from tui.screens.panels.ring_state import (
    LABEL_WIDTH,
    RingState,
    down_owner_by_fallback_node,
    has_masters,
    highlighted_key_location,
    master_role_name,
    node_initials,
    owners_on_other_netsplit_sides,
    ring_state,
    short_node_labels,
    shorten,
)
from tui.status.details.key_detail import truncate_key
from tui.status.health.cluster_state import cluster_state
from tui.status.health.incidents import one_way_cuts_text
from tui.status.state.agreement import is_live
from tui.status.state.assessment import assess
from tui.status.state.masters import architecture_of, master_status_of
from tui.status.state.placement import (
    Health,
    PartitionLocation,
    RingDiff,
    RingHealth,
    format_slot_range,
    locate_key,
    master_ranges,
    partitions_by_node,
    recent_ring_change,
)
from tui.status.state.requirements import outdated_replicas
from tui.status.state.sides import links_cut_both_ways, links_cut_one_way
from tui.status.state.system import engine_info
from tui.view.format import (
    counted,
    format_ring_share,
    join_spaced,
    joined,
    percent_of_ring,
    short_number,
)
from tui.view.memo import IdentityCache
from tui.view.text_width import text_width

_ROLES: Final = {Health.FULL: "band", Health.DEGRADED: "warn", Health.CRITICAL: "bad"}
_WEIGHTS: Final[dict[Health, Weight]] = {
    Health.FULL: "full",
    Health.DEGRADED: "half",
    Health.CRITICAL: "broken",
}
"""The shapes that show a partition's health without colour."""
_TEXTURES: Final[dict[Health, Texture]] = {
    Health.FULL: "solid",
    Health.DEGRADED: "dotted",
    Health.CRITICAL: "crossed",
}
"""The patterns that accompany the colours. They leave the thickness free to show a highlight."""
_ARCHITECTURES: Final = {
    "single": "one fixed master",
    "primary": "a master and its workers",
    "failover": "a master with failover",
    "majority": "a master elected by majority",
}
SELECTED_MARK: Final = CellStyle("selection", bold=True)
_ELSEWHERE: Final = "elsewhere"
_ORDINALS: Final = ("1st", "2nd", "3rd")
_TAG_WIDTHS: Final = range(24, 8, -1)
"""The columns to which a key is shortened. The narrowest box with a text has room for the last."""
_MESH_NODES_MAX: Final = 8
"""With more peers than this, only the links of the selected node are drawn."""
_RANGES_MAX: Final = 24
"""With more ranges than this, ownership is too fragmented to label each range with its owner."""
_ARROWS_MAX: Final = 4
_SHORT_KEY_MAX: Final = 5
"""Characters of a key whose marker on the ring always shows the key itself."""
DRAWING_MIN: Final = (16, 5)
"""Columns and rows below which the panel shows only its title and status."""


class LegendEntry(NamedTuple):
    """A legend entry for the ring: one partition style and the number of partitions that are drawn
    in it.
    """

    arc: Arc
    partitions: int
    short: str
    long: str
    """Continues a sentence that starts with the count."""


class ClusterSummary(NamedTuple):
    """The title, status and other texts that surround the cluster picture."""

    title: str
    subtitles: list[str]
    status: Sequence[str]
    status_role: str
    arcs: tuple[Arc, ...] = ()
    entries: tuple[LegendEntry, ...] = ()
    segments: tuple[RingSegment, ...] = ()
    shares: tuple[tuple[NodeId, str], ...] = ()
    move: RingDiff | None = None
    """The recent change of the ring that is highlighted."""
    marks_legend: StyledText | None = None
    """The legend entry that explains the marks of the segments."""


def paint_ring_panel(frame: Frame, scene: Scene, box: Box, tab: ScreenName | None = "ring") -> None:
    """Draw the cluster picture in a panel, with arrows for the messages of the trace that is being
    replayed.
    """
    summary, location = summarise_cluster(scene), highlighted_key_location(scene)
    entries = diagram_legend(scene, summary, location, box)
    arrows = tuple(
        Arrow(a.source, a.target, a.label, a.role, a.lost) for a in visible_message_arrows(scene)
    )
    story = scene.story_selection.pictured or playing_trace_and_rows_played(scene)[0]
    if location and story and story.key not in ("", truncate_key(location.key)):
        # In colour, these arrows would seem to belong to the key that is marked.
        arrows = tuple(arrow._replace(role="faint") for arrow in arrows)
        entries += [[("▶", "faint"), (" another key", "muted")]] if arrows else []
    if cuts := links_cut_one_way(scene.view):
        # The direction of the cut matters more than the messages that are replayed.
        arrows = tuple(Arrow(*link, "cut", "bad", lost=True) for link in cuts[:_ARROWS_MAX])
        entries.insert(0, [(one_way_cuts_text(cuts), "bad")])
    elif (cuts := links_cut_both_ways(scene.view)) and not assess(scene.view, scene.now).is_split:
        arrows = _with_cut_links(arrows, cuts[:_ARROWS_MAX])
        text = (
            f"link {'-'.join(cuts[0])} is cut" if len(cuts) == 1 else f"{len(cuts)} links are cut"
        )
        entries.insert(0, [(text, "bad")])
    paint_border(frame, box, summary, entries, tab)
    paint_cluster_diagram(frame, scene, box.inset(1, 1), summary, location, arrows=arrows)


def _with_cut_links(
    messages: tuple[Arrow, ...], cuts: list[tuple[NodeId, NodeId]]
) -> tuple[Arrow, ...]:
    """Add a broken arrow for each direction of a cut link, unless a message is drawn there."""
    used = {(arrow.sender, arrow.receiver) for arrow in messages}
    broken = [
        Arrow(sender, receiver, label, "bad", lost=True)
        for one, other in cuts
        for sender, receiver, label in ((one, other, "cut"), (other, one, ""))
        if (sender, receiver) not in used
    ]
    return (*broken, *messages)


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
    number_replicas: bool = False,
    badges: dict[NodeId, NodeBadge] | None = None,
) -> None:
    """Draw the picture of the cluster without a border. If `number_replicas` is set, the replicas of the
    key are labelled with their ranks. With `badges`, the nodes are wider and have these tags.
    """
    if box.width < DRAWING_MIN[0] or box.height < DRAWING_MIN[1] or min(box.x, box.y) < 0:
        return
    state = ring_state(scene)
    ring = state.table if state.has_ring else None
    labels = diagram_node_labels(scene, box)
    nodes = node_boxes(scene, state, labels, key_location, number_replicas=number_replicas)
    for name, share in summary.shares:
        is_new = summary.move is not None and name in summary.move.joined
        nodes[name] = nodes[name]._replace(share=share, is_new=is_new)
    for name, badge in (badges or {}).items():
        if name in nodes:
            nodes[name] = nodes[name]._replace(tags=(badge,))
    drawing = ClusterDiagram(
        sides=tuple(tuple(nodes[name] for name in side) for side in nodes_by_netsplit_side(state)),
        arcs=summary.arcs,
        ranges=_ranges_by_master(ring, labels) if ring is not None and ring.led else (),
        pin=_key_marker(ring, key_location, box)
        if ring is not None and key_location is not None
        else None,
        links=_connected_node_pairs(scene, state),
        arrows=arrows,
        segments=summary.segments,
        glyphs=scene.glyphs,
        colour=scene.colour,
        tag_width=0 if badges is None else min(_TAG_WIDTHS[0], box.width // 3),
    )
    if ring and scene.compared_key and (other := locate_key(scene.view, ring, scene.compared_key)):
        drawing = drawing._replace(second_pin=_key_marker(ring, other, box))
    paste_with_click_targets(frame, draw_cluster(drawing, box.width, box.height), box.x, box.y)


# --- the band, the title and the legend ---------------------------------------------------------------


_SUMMARIES: Final = IdentityCache[ClusterSummary](16)


def summarise_cluster(scene: Scene) -> ClusterSummary:
    state = ring_state(scene)
    if state.table is None or not state.has_ring:
        return _summarise_members(scene, state)
    ring = state.table
    assessment = assess(scene.view, scene.now)
    health = assessment.health
    # In a split, each side removes the other, which is not a rebalancing of the cluster. Partitions
    # that started empty haven't moved either.
    move = None
    if not assessment.is_split and not assessment.started_empty:
        move = recent_ring_change(scene.view, ring, scene.now)
    status, _ = _ring_status_label(scene, ring, health)
    choices = scene.selected, scene.colour, scene.glyphs, tuple(state.owned.items()), status[0]
    outdated = tuple(outdated_replicas(scene.view))
    summary = _SUMMARIES.get_for_all(
        (ring, health, move),
        (choices, outdated),
        lambda: _summarise_ring(scene, ring, health, move),
    )
    is_unexplained = summary.status_role in ("warn", "bad") and not scene.view.incidents
    if is_unexplained and cluster_state(scene.view, scene.now) == "STARTING":
        return _mark_startup_partitions_pending(scene, summary, health)
    return summary


def _mark_startup_partitions_pending(
    scene: Scene, summary: ClusterSummary, health: RingHealth
) -> ClusterSummary:
    """Show the partitions that a new cluster hasn't set up yet as pending instead of as failed."""
    pending = Arc("joining", "half")
    arcs = tuple(pending if level else Arc("band") for level in health.partitions)
    entry = LegendEntry(pending, arcs.count(pending), "being set up", "are being set up")
    status = [f"{SETS[scene.glyphs].joining} starting"]
    return summary._replace(status=status, status_role="joining", arcs=arcs, entries=(entry,))


def _summarise_ring(
    scene: Scene, ring: RingTable, health: RingHealth, move: RingDiff | None
) -> ClusterSummary:
    by_node = ring_state(scene).owned
    owned = by_node.get(scene.selected) if scene.selected and move is None else None
    shaped = needs_monochrome(scene)
    drawn = _with_outdated_partitions(scene, health)
    arcs, lit = ring_arcs_and_has_highlight(drawn.partitions, owned, shaped)
    empty = bool(assess(scene.view, scene.now).started_empty)
    entries = health_legend_entries(ring, drawn, shaped, highlighted=lit, started_empty=empty)
    if drawn != health:
        is_down = Health.DEGRADED in health.partitions
        label = degraded_label("replica", is_down=is_down, is_outdated=True)
        degraded = entries[1]._replace(short=label, long="lack a current replica")
        entries = (entries[0], degraded, *entries[2:])
    status, role = _ring_status_label(scene, ring, health)
    shares = {
        name: f"{percent_of_ring(ring, len(own))}%"
        if ring.slots
        else f"{len(own)}/{ring.partitions}"
        for name, own in by_node.items()
    }
    if move is not None:
        arcs, _ = ring_arcs_and_has_highlight(health.partitions, move.partitions, shaped, "accent")
        shares = {name: f"{change:+}" if change else "±0" for name, change in move.changes.items()}
        total = f"{move.replicas} of {sum(map(len, by_node.values()))}"
        moved = f"{total} replicas moved", f"moved ({total} replicas)"
        rest = (entry for entry in entries[1:] if entry.partitions)
        entries = (LegendEntry(Arc("accent"), len(move.partitions), *moved), *rest)
        if role != "bad":
            changes = (move.joined, "joined"), (move.left, "removed")
            text = ", ".join(f"{joined(names, 2)} {verb}" for names, verb in changes if names)
            status, role = [text], "accent"
    if lit and owned is not None and scene.selected is not None:
        name = shorten(scene.selected, 12)
        if role == "good":
            count = f"{len(owned)} of {ring.partitions}"
            share = format_ring_share(ring, len(owned)) if ring.slots else count
            status, role = [f"{name} holds {share}"], "title"
        others = _partition_arc(Health.FULL, False, shaped, ring_is_healthy=role == "title")
        rest = ring.partitions - len(owned)
        entries = (
            LegendEntry(Arc("selection"), len(owned), f"on {name}", f"have a replica on {name}"),
            LegendEntry(others, rest, _ELSEWHERE, "do not"),
            *(entry for entry in entries[1:] if entry.partitions),
        )
    if ring.slots:
        subtitles = [f"{ring.slots:,} hash slots"]
    else:
        partitions = counted(ring.partitions, "partition")
        subtitles = [f"{partitions} × {counted(ring.replicas, 'replica')}", partitions]
    segments, note = ring_segments_and_legend(ring, scene.selected, move)
    return ClusterSummary(
        "Ring", subtitles, status, role, arcs, entries, segments, tuple(shares.items()), move, note
    )


def _with_outdated_partitions(scene: Scene, health: RingHealth) -> RingHealth:
    """Rate the partitions of each outdated node as degraded, unless they are already worse."""
    levels = list(health.partitions)
    for name in outdated_replicas(scene.view):
        for partition in ring_state(scene).owned.get(name, ()):
            levels[partition] = max(levels[partition], Health.DEGRADED)
    return health._replace(partitions=tuple(levels))


def needs_monochrome(scene: Scene) -> bool:
    return not scene.colour or scene.glyphs == "ascii"


def ring_segments_and_legend(
    ring: RingTable, selected: NodeId | None, move: RingDiff | None
) -> tuple[tuple[RingSegment, ...], StyledText | None]:
    """Return the segments of the band, and the legend entry for their marks. Each partition is a
    segment with the mark of its first replica. With masters, each master's range is a segment.
    """
    if ring.led:
        ranges = master_ranges(ring)
        starts = [each.start for each in ranges] if len(ranges) <= _RANGES_MAX else []
        return tuple(RingSegment(start / ring.partitions) for start in starts), None
    marks, segments = node_initials(ring.members), list[RingSegment]()
    note: StyledText | None = None
    for partition, owners in enumerate(ring.owners):
        first = ring.members[owners[0]]
        segment = RingSegment(partition / ring.partitions, marks.get(first, ""))
        if move is not None and partition in move.new_first:
            segment = segment._replace(ink=INVERTED)
            note = [(segment.mark, INVERTED.fg), (" = new first replica", "muted")]
        elif move is None and first == selected:
            segment = segment._replace(ink=SELECTED_MARK)
        if note is None:
            note = [(segment.mark, "title"), (f" first replica is {shorten(first, 12)}", "muted")]
        segments.append(segment)
    return tuple(segments), note


def _partition_arc(
    health: Health,
    highlighted: bool | None,
    monochrome: bool,
    *,
    ring_is_healthy: bool = False,
    highlight: ColourRole = "selection",
) -> Arc:
    """Return the drawing style of a partition. `highlighted` is None unless a node's partitions are
    highlighted.

    Highlighting never hides a problem, because an unhealthy partition keeps its colour. A healthy
    one gets the colour `highlight`. Unless the ring is `ring_is_healthy`, the other partitions are drawn thinner.
    """
    role, weight = _ROLES[health], _WEIGHTS[health] if monochrome else "full"
    texture = "solid" if monochrome else _TEXTURES[health]
    if highlighted is None:
        return Arc(role, weight, health, texture)
    if highlighted:
        return Arc(role if health else highlight, weight, health, texture)
    if ring_is_healthy:
        return Arc(role, "line" if monochrome else "full")
    return Arc(role, "line" if monochrome and health < Health.CRITICAL else "half", health, texture)


def ring_arcs_and_has_highlight(
    partitions: tuple[Health, ...],
    to_highlight: frozenset[int] | None,
    monochrome: bool,
    highlight: ColourRole = "selection",
) -> tuple[tuple[Arc, ...], bool]:
    """Return the drawing style of each partition, and whether the partitions in `to_highlight` are
    highlighted.
    """
    unhealthy = {partition for partition, health in enumerate(partitions) if health}
    # The partitions of the only node that is down already stand out.
    if to_highlight is None or (unhealthy and to_highlight == unhealthy):
        return tuple(_partition_arc(health, None, monochrome) for health in partitions), False
    arcs = (
        _partition_arc(
            h, p in to_highlight, monochrome, ring_is_healthy=not unhealthy, highlight=highlight
        )
        for p, h in enumerate(partitions)
    )
    return tuple(arcs), True


def health_legend_entries(
    ring: RingTable,
    health: RingHealth,
    monochrome: bool,
    *,
    highlighted: bool,
    started_empty: bool = False,
) -> tuple[LegendEntry, ...]:
    replicas, quorum = ring.replicas, health.quorum
    if ring.led:
        texts = [
            ("all up", "have their master and replicas up"),
            ("replica down", "lack a replica"),
            ("no master", "have no master up"),
        ]
    else:
        up = f"{counted(replicas, 'replica')} up"
        some = str(quorum) if quorum == replicas - 1 else f"{quorum} to {replicas - 1}"
        few = "none" if quorum == 1 else "1 or none" if quorum == 2 else f"under {quorum}"
        texts = [
            (up, f"have {up}"),
            (f"only {some}", f"have {some} up: still a quorum"),
            (f"{few} up", f"have {few} up"),
        ]
        if health.divided:
            texts[0] = ("on one side", "are stored on one side only")
            texts[1] = ("degraded", "are degraded, but a side has a quorum")
            texts[2] = (f"{few} per side", f"have {few} up on each side")
        if started_empty:  # The owners of such partitions are up.
            texts[2] = ("lack data", "lack their data or a quorum")
        if _is_only_divided(health):
            texts[1] = ("divided", "are divided: another side stores them too")
    return tuple(
        LegendEntry(
            _partition_arc(level, highlighted or None, monochrome),
            health.partitions.count(level),
            *text,
        )
        for level, text in zip(Health, texts, strict=True)
        if level is not Health.DEGRADED or ring.led or quorum < replicas or health.divided
    )


def _is_only_divided(health: RingHealth) -> bool:
    """Return whether a split is the only problem of every unhealthy partition."""
    if Health.CRITICAL in health.partitions:
        return False
    return 0 < health.divided == health.partitions.count(Health.DEGRADED)


def _ring_status_label(scene: Scene, ring: RingTable, health: RingHealth) -> StyledVariants:
    glyphs = SETS[scene.glyphs]
    critical = health.partitions.count(Health.CRITICAL)
    degraded = health.partitions.count(Health.DEGRADED)
    assessment = assess(scene.view, scene.now)
    if _is_only_divided(health):
        count, symbol, word, role = degraded, glyphs.suspect, "divided", "warn"
    elif assessment.unreachable and not assessment.is_external:
        count, symbol, role = len(assessment.unreachable), glyphs.dead, "bad"
        word = "missing" if assessment.started_empty else "unreachable"
    elif critical and health.divided and not assessment.unreadable and not assessment.is_external:
        count, symbol, word, role = critical, glyphs.dead, "need a fallback", "bad"
    elif critical:
        # Redis can reject queries for all slots when some lack a master.
        led_word = "lack a master" if ring.slots else "unavailable"
        word = led_word if ring.led else "below quorum"
        count, symbol, role = critical, glyphs.dead, "bad"
    elif degraded:
        count = _with_outdated_partitions(scene, health).partitions.count(Health.DEGRADED)
        symbol, word, role = glyphs.suspect, "degraded", "warn"
    elif assessment.is_split and not assessment.is_external:
        return [f"{glyphs.suspect} split"], "warn"  # Each partition is stored on only one side.
    elif outdated := outdated_status(scene, ring.members):
        return outdated
    elif assessment.has_lost_data or assessment.has_faulty_links:
        return ["all replicas up", "all up"], "muted"
    else:
        return [f"{glyphs.yes} all replicas up", f"{glyphs.yes} all up"], "good"
    if ring.slots:
        short = "all" if count == ring.partitions else f"{percent_of_ring(ring, count)}%"
        return [
            f"{symbol} {share} {word}" for share in (format_ring_share(ring, count), short)
        ], role
    return [f"{symbol} {count} of {ring.partitions} {word}", f"{symbol} {count} {word}"], role


def _summarise_members(scene: Scene, state: RingState) -> ClusterSummary:
    view, glyphs, word = scene.view, SETS[scene.glyphs], master_role_name(scene)
    assessment = assess(view, scene.now)
    engine, masters = engine_info(view), assessment.masters
    nodes = counted(len(state.states), "node")
    kind = engine.engine if engine else _ARCHITECTURES.get(architecture_of(view), "")
    subtitles = [f"{nodes}, {kind}" if engine is None else f"{nodes} of {kind}"] if kind else []
    unhealthy = sum(condition != "up" for condition in state.conditions.values())
    if len(masters) > 1:
        status, role = f"{glyphs.dead} {len(masters)} {word}s", "bad"
    elif state.membership.network_groups:
        status, role = f"{glyphs.dead} {len(state.membership.network_groups)} sides", "bad"
    elif masters:
        status, role = f"{word} {shorten(masters[0], 14)}", "good"
        is_reachable = assessment.is_all_data_reachable and not assessment.has_faulty_links
        if unhealthy or not (assessment.is_external or is_reachable):
            role = "warn"
    elif has_masters(scene):
        status, role = f"{glyphs.dead} no {word}", "bad"
    elif unhealthy:
        total = len(state.states)
        status, role = f"{glyphs.suspect} {total - unhealthy} of {total} up", "warn"
    else:
        status, role = f"{glyphs.yes} all up" if state.states else "", "good"
    if role == "good" and (outdated := outdated_status(scene, state.states)):
        return ClusterSummary("Cluster", [*subtitles, nodes], *outdated)
    return ClusterSummary("Cluster", [*subtitles, nodes], [status], role)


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
    marks = owner_labels_legend(summary, box.inset(1, 1))
    colours = [
        [legend_swatch(entry.arc, scene.glyphs), (f" {entry.short}", "muted")]
        for entry in summary.entries
        if entry.partitions and not (marks and entry.short == _ELSEWHERE)
    ]
    if sum(text_width(text) + 1 for entry in colours for text, _ in entry) > box.width - 3:
        colours.sort(key=lambda entry: entry[0][1] != "bad")  # Red must never be left out.
    entries = ring_disagreement_legend(scene) + colours + marks
    line = legend_swatch(Arc("band", "line"), scene.glyphs)
    if has_masters(scene):
        entries.append([(glyphs.crown, "title"), (f" {master_role_name(scene)}", "muted")])
        entries.append([line, (" follows", "muted")])
    elif not state.has_ring and _connected_node_pairs(scene, state):
        entries.append([line, (" see each other as alive", "muted")])
    if len(state.states) > CIRCLE_NODES_MAX:
        entries.append([(glyphs.alive, "band"), (" node", "muted")])
    if state.has_ring and state.membership.network_groups and not has_masters(scene):
        entries.append([(HINT_MARK, "warn"), (" hints", "muted")])
    if key_location is not None and key_location.key:
        entries.append([(KEY_MARK, "accent"), (f" key “{shorten(key_location.key, 16)}”", "muted")])
    return entries


def owner_labels_legend(summary: ClusterSummary, picture: Box) -> list[StyledText]:
    """Return the legend entry for the marks of the segments, if a picture of that size has them."""
    shown = segment_label_boxes(picture.width, picture.height, summary.segments)
    return [summary.marks_legend] if shown and summary.marks_legend else []


def _key_marker(ring: RingTable, location: PartitionLocation, box: Box) -> RingMarker:
    turn = (location.partition + 0.5) / ring.partitions
    place = f"partition {location.partition}"
    if ring.slots:
        place = (
            f"slot {location.slot}" if location.key else format_slot_range(ring, location.partition)
        )
    if not location.key:
        return RingMarker(turn, (place,) if ring.slots else (place, str(location.partition)))
    labels = tuple(shorten(location.key, width) for width in (max(9, box.width // 4), 9))
    # A short word beside the marker is clearer than the key itself several rows away.
    labels += ("key",) * (len(location.key) > _SHORT_KEY_MAX)
    return RingMarker(turn, labels, place if box.height >= 20 else "")


def _ranges_by_master(ring: RingTable, node_labels: dict[str, str]) -> tuple[OwnedRange, ...]:
    ranges = master_ranges(ring)
    if len(ranges) > _RANGES_MAX:
        return ()
    return tuple(
        OwnedRange(
            start / ring.partitions, end / ring.partitions, node_labels[master] if master else ""
        )
        for start, end, master in ranges
    )


# --- the nodes ------------------------------------------------------------------------------------------


def diagram_node_labels(scene: Scene, box: Box) -> dict[str, str]:
    """Return the usual labels of the nodes, or shorter ones if the picture is crowded."""
    crowded = len(scene.view.nodes) > box.width // 8
    return short_node_labels(scene, max(6, box.width // 7) if crowded else LABEL_WIDTH)


def nodes_by_netsplit_side(state: RingState) -> list[list[NodeId]]:
    """Return the nodes in drawing order, grouped by their side of a network split."""
    names = list(state.states)
    if state.table is not None and state.table.led:  # Nodes sit beside the range that they store.
        owned, end = partitions_by_node(state.table), state.table.partitions
        names.sort(key=lambda name: min(owned.get(name, ()), default=end))
    return [sorted(side, key=names.index) for side in state.sides] or [names]


def _badges_by_node(
    scene: Scene, state: RingState, location: PartitionLocation | None, *, number_replicas: bool
) -> dict[NodeId, tuple[NodeBadge, ...]]:
    """Return the labels to draw on the nodes in the cluster picture.

    A node gets a label if it stores a replica of the key that the user follows, or hints for such a
    replica. During a network split, every node that stores hints gets a label.
    """
    tags: dict[NodeId, tuple[NodeBadge, ...]] = {}
    nodes = scene.view.nodes
    if location is not None:
        for index, name in enumerate(location.replicas):
            ordinal = _ORDINALS[index] if index < len(_ORDINALS) else f"{index + 1}th"
            ranked = number_replicas and state.has_ring and location.slot is None and location.key
            texts = (ordinal,) if ranked else _key_abbreviations(location.key)
            if state.conditions[name] != "down":
                tags[name] = (NodeBadge(KEY_MARK, texts if location.key else (ordinal,), "accent"),)
        for name in owners_on_other_netsplit_sides(state, location) if location.key else ():
            tags[name] = (NodeBadge(KEY_MARK, _key_abbreviations(location.key), "accent"),)
    if state.membership.network_groups:
        for name in state.membership.observers:
            if count := sum(hints.count for hints in nodes[name].hints):
                texts = (counted(count, "hint"), short_number(count))
                tags[name] = (*tags.get(name, ()), NodeBadge(HINT_MARK, texts, "warn"))
    elif location is not None:
        for name, replica in down_owner_by_fallback_node(state, location).items():
            if any(hints.target == replica and hints.count for hints in nodes[name].hints):
                tags[name] = (NodeBadge(HINT_MARK, (f"hint for {replica}", "hint"), "warn"),)
    return tags


@lru_cache(maxsize=8)
def _key_abbreviations(key: str) -> tuple[str, ...]:
    """Return a key and its shortened forms for a node's tag, longest first. The last form is the
    word "key", because a few letters of a key would be unreadable.
    """
    return tuple(dict.fromkeys((key, *(shorten(key, width) for width in _TAG_WIDTHS), "key")))


def node_boxes(
    scene: Scene,
    state: RingState,
    labels: dict[str, str],
    key_location: PartitionLocation | None,
    *,
    number_replicas: bool,
) -> dict[NodeId, NodeBox]:
    """Return the box of each node, with its state, its role and its tags."""
    glyphs, tags = (
        SETS[scene.glyphs],
        _badges_by_node(scene, state, key_location, number_replicas=number_replicas),
    )
    outdated = outdated_replicas(scene.view)
    boxes: dict[NodeId, NodeBox] = {}
    for name, node_state in state.states.items():
        node, condition = scene.view.nodes.get(name), state.conditions[name]
        symbol, caption = "", ""
        if condition != "up":
            symbol, caption = node_state.glyph(scene.glyphs), node_state.label
        elif replica := outdated.get(name):
            symbol, caption = glyphs.suspect, replica_state_label(replica)
            condition = drawn_condition(scene, name)
        role = master_status_of(scene.view, node, scene.now) if node is not None else ""
        if role and condition != "down":
            symbol = glyphs.crown if role == "acting" else glyphs.shadow
            caption = caption or master_role_name(scene)
        selected = name == scene.selected
        boxes[name] = NodeBox(
            name, labels[name], condition, symbol, caption, tags.get(name, ()), selected
        )
    return boxes


def _connected_node_pairs(scene: Scene, state: RingState) -> tuple[tuple[str, str], ...]:
    """Return the pairs of nodes to connect with a line.

    Each follower is connected to its master. In a cluster with neither masters nor a ring, each
    node is connected to its peers.
    """
    nodes, membership = scene.view.nodes, state.membership
    side_of = {name: index for index, side in enumerate(membership.network_groups) for name in side}
    if has_masters(scene):
        pairs = [(name, nodes[name].rule.master) for name in membership.observers]
        pairs = [pair for pair in pairs if state.conditions.get(pair[1], "down") != "down"]
    elif state.has_ring:
        return ()
    else:

        def sees(observer: NodeId, subject: NodeId) -> bool | None:
            """Return whether `observer` considers `subject` alive. Return None if the observer
            isn't reporting.
            """
            if not is_live(nodes[observer], scene.now):
                return None
            belief = nodes[observer].beliefs.get(subject)
            return belief is not None and belief.state is MemberState.ALIVE

        names = [name for name in state.states if name in nodes]
        if len(names) <= _MESH_NODES_MAX:
            pairs = list(combinations(names, 2))
        else:
            pairs = [(scene.selected, name) for name in names if scene.selected in state.states]
        pairs = [(a, b) for a, b in pairs if a and {sees(a, b), sees(b, a)} - {None} == {True}]
    return tuple((a, b) for a, b in pairs if a != b and side_of.get(a) == side_of.get(b))
