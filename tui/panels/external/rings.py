"""The Ring tab for named rings: the picture, the key lookup, the owners and the list of rings."""

from __future__ import annotations

from typing import Final

from cluster.observe.rings.key_hashes import KEY_HASHES
from cluster.observe.rings.ring_ranges import (
    fraction_with_different_owners,
    owners_of,
    ownership_fractions,
    range_counts_by_node,
    range_lengths,
    ring_size,
    sample_range_indexes,
)
from cluster.observe.state.observed import (
    NOT_INSPECTED,
    RingAvailability,
    format_count,
    format_position,
    format_range,
    invalid_key_reason,
    plural,
    ring_agreement_text,
    ring_name,
)
from cluster.observe.state.requirements import outdated_replicas
from cluster.util.glyphs import SETS
from cluster.util.grammar import capitalized, counted, joined
from cluster.util.percentages import format_percent
from cluster.values.key_names import escape_key
from cluster.values.members import NodeId, natural_sort_key
from cluster.values.observer.observed import ObservedRing, RingLayout
from tui.draw.frame import Frame, StyledSpan
from tui.draw.panel import Box, first_fitting, paint_panel
from tui.draw.table import Column, paint_paragraphs, paint_table
from tui.draw.wrapping import wrap
from tui.explain.filtering import names_around_selection
from tui.explain.ring_state import node_labels, ring_state, shorten
from tui.panels.external.picture import (
    current_availability,
    highlighted_key_placement,
    netsplit_side_label,
    paint_named_ring,
    range_label,
    ring_status_label,
)
from tui.panels.external.ranges import paint_ranges_panel, range_colour
from tui.panels.parts import node_name_colour
from tui.panels.ring.cluster_panel import DRAWING_MIN
from tui.scene import Scene

_TWO_COLUMNS: Final = 72
_STRIP_MIN: Final = 12
"""Columns from which the unrolled ring is drawn beside the table of owners."""
LOOKUP_ROWS: Final = 7
_LIST_ROWS: Final = 6
"""Rows that a panel needs to list three rings or ranges."""


def paint_rings(frame: Frame, scene: Scene, body: Box, ring: ObservedRing) -> None:
    owner_rows = len(_ring_members_and_reporters(ring)) + 3
    top, owners = body.split_bottom(min(owner_rows, max(6, body.height * 2 // 5)))
    if top.height < DRAWING_MIN[1] + 2:
        paint_owners_panel(frame, scene, body, ring)
        return
    paint_owners_panel(frame, scene, owners, ring)
    if body.width < _TWO_COLUMNS:
        paint_named_ring(frame, scene, top, ring, None)
        return
    picture, side = top.split_left(min(body.width * 19 // 40, 2 * top.height + 12))
    paint_named_ring(frame, scene, picture, ring, None)
    lookup, rings = side.split_top(LOOKUP_ROWS if side.height >= LOOKUP_ROWS + 4 else side.height)
    needed = len(scene.view.observed.rings) + 3
    has_lookup = bool(scene.followed_key) or scene.selection.partition is not None
    if not has_lookup and side.height >= 9:
        lookup, rings = side.split_top(5)
    notes = [
        wrap(text, max(1, side.width - 4), break_on_hyphens=False)
        for text, _ in _ring_footnotes(ring)
    ]
    needed += sum(map(len, notes)) + bool(notes)
    rings, ranges = rings.split_top(needed if rings.height >= needed + _LIST_ROWS else rings.height)
    paint_key_lookup(frame, scene, lookup, ring.layout)
    _paint_ring_list(frame, scene, rings, ring)
    paint_ranges_panel(frame, scene, ranges, ring.layout)


def _ring_members_and_reporters(ring: ObservedRing) -> list[NodeId]:
    """Return the names of a ring's members and of the nodes that report on the ring.

    Nodes that own no ranges are included.
    """
    observers = (name for opinion in ring.opinions for name in opinion.observers)
    return sorted({*ring.layout.members, *observers, *ring.missing_on}, key=natural_sort_key)


def paint_owners_panel(frame: Frame, scene: Scene, box: Box, ring: ObservedRing) -> None:
    """Draw a table with one row for each member of a ring.

    Each row shows the exact share of the ring that the member owns, and how the member's view of
    the ring compares with the displayed layout.
    """
    layout, everyone = ring.layout, _ring_members_and_reporters(ring)
    rows = max(1, box.height - 3)
    names = names_around_selection(everyone, scene.selected, rows)
    hidden = len(everyone) - len(names)
    inner = paint_panel(
        frame,
        box,
        "Ownership",
        subtitle=f"{format_count(layout.replicas, layout.terms.replica)} of each {layout.terms.range}",
        status=[ring_agreement_text(ring)],
        status_role="good" if ring.all_nodes_agree else "warn",
        legend=[[(f"{hidden:,} more", "muted")]] if hidden else [],
    )
    if not names or inner.height < 2:
        return
    owned, counts = ownership_fractions(layout), range_counts_by_node(layout)
    state = current_availability(scene, layout)
    labels = node_labels(tuple(everyone), max(12, inner.width // 4))
    x = paint_table(frame, inner, [
        Column("member", [(labels[n], node_name_colour(scene, n)) for n in names]),
        Column("owns", [(format_percent(owned.get(n, 0.0), 1), "" if owned.get(n) else "warn") for n in names], True),
        Column(plural(layout.terms.range), [(f"{counts.get(n, 0):,}", "") for n in names], True),
        Column(f"state {netsplit_side_label(scene, state.side)}".rstrip(), [_node_state_cell(scene, name, state) for name in names]),
        Column("its own ring", [_ring_agreement_cell(scene, ring, name) for name in names]),
    ])  # fmt: skip
    for y, name in enumerate(names, start=inner.y + 1):
        if name in scene.view.nodes:
            frame.add_hitbox(inner.x, y, inner.width, 1, name)
    if inner.right - x >= _STRIP_MIN and layout.ends:
        strip = Box(x, inner.y, inner.right - x, inner.height)
        _paint_ownership_strip(frame, scene, strip, layout, names)


def _node_state_cell(scene: Scene, name: NodeId, availability: RingAvailability) -> StyledSpan:
    state, is_down = ring_state(scene).states.get(name), name in availability.down
    if state is None:
        return ("not a member", "bad") if is_down else ("", "")
    if is_down and availability.side and state.healthy:
        return f"{SETS[scene.glyphs].suspect} unreachable", "warn"
    role = "muted" if state.healthy else state.theme_role
    return f"{state.glyph(scene.glyphs)} {state.label}", role


def _absence_label(scene: Scene, name: NodeId, availability: RingAvailability) -> str:
    state = ring_state(scene).states.get(name)
    if state is not None and not state.healthy:
        return state.label
    return "unreachable" if availability.side else "down"


def _ring_agreement_cell(scene: Scene, ring: ObservedRing, name: NodeId) -> StyledSpan:
    """Describe how the ring layout that a node reports compares with the displayed layout."""
    if name in ring.missing_on:
        return f"no such {ring.layout.terms.ring}", "warn"
    opinion = next((each for each in ring.opinions if name in each.observers), None)
    if opinion is None:
        return "not reported" if name in scene.view.nodes else "", "faint"
    if opinion is ring.opinions[0]:
        return "same", "muted"
    fraction = fraction_with_different_owners(ring.layout, opinion.layout)
    what = f"{format_percent(fraction)} differs" if fraction else "same owners"
    return f"{SETS[scene.glyphs].differs} {what}", "warn"


def _paint_ownership_strip(
    frame: Frame, scene: Scene, box: Box, layout: RingLayout, names: list[NodeId]
) -> None:
    glyphs, marked = SETS[scene.glyphs], highlighted_key_placement(scene, layout)
    down = current_availability(scene, layout).down
    outdated = outdated_replicas(scene.view)
    endings = ", from the start to the end of the ring", " of the ring", ""
    heading = first_fitting([f"owned parts{ending}" for ending in endings], box.width)
    frame.text(box.x, box.y, heading, "muted")
    for x, index in enumerate(sample_range_indexes(layout, box.width), start=box.x):
        owners = owners_of(layout, index)
        for y, name in enumerate(names, start=box.y + 1):
            if name not in owners:
                frame.text(x, y, "·", "border")
            elif name in down:
                frame.text(x, y, glyphs.ghost, "bad")
            elif marked is not None and index == marked.range:
                frame.text(x, y, glyphs.bar, "accent")
            elif name in outdated:
                frame.text(x, y, glyphs.bar, "warn")
            else:
                frame.text(x, y, glyphs.bar, "selection" if name == scene.selected else "band")


def paint_key_lookup(frame: Frame, scene: Scene, box: Box, layout: RingLayout) -> None:
    """Draw the position and the owners of the followed key or of the selected range."""
    terms, function = layout.terms, KEY_HASHES.get(layout.hash_function)
    offer = ["/ find a key", "/ key"] if function is not None and scene.takes_keys else []
    title = first_fitting([f"Where does a {terms.key} live?", "Key"], box.width - 4)
    inner = paint_panel(frame, box, title, status=offer)
    marked = highlighted_key_placement(scene, layout)
    key = scene.followed_key
    if marked is None and key and (problem := invalid_key_reason(scene.view, layout, key)):
        key = shorten(key, max(8, inner.width - 2))
        paint_paragraphs(
            frame, inner, [(f"◆ {escape_key(key)}", "accent"), (f"Invalid: {problem}.", "warn")]
        )
        return
    if marked is None:
        text = f"The hash function of this {terms.ring} is unknown, so keys can't be looked up."
        if function is not None:
            text = f"The {function.label} hash of a {terms.key} selects its {terms.range}."
        needed = f"{layout.quorum} of {format_count(layout.replicas, terms.replica)}"
        rule = f"{capitalized(terms.quorum)} needs {needed}." if layout.quorum else ""
        paint_paragraphs(frame, inner, [(text, "muted"), (rule, "muted")])
        return
    state = current_availability(scene, layout)
    share = format_percent(range_lengths(layout)[marked.range] / ring_size(layout), 1)
    live = state.live[marked.range]
    labels = node_labels((*layout.members,), max(6, inner.width // max(1, layout.replicas) - 8))
    absent = {name: f" ({_absence_label(scene, name, state)})" for name in state.down}
    owners = ", ".join(labels[name] + absent.get(name, "") for name in marked.owners) or "none"
    summary = f"{live} of {len(marked.owners)} up {netsplit_side_label(scene, state.side)}".rstrip()
    summary = summary if state.is_known else NOT_INSPECTED
    summary += f"; {terms.quorum} needs {layout.quorum}" if layout.quorum else ""
    lines: list[StyledSpan] = []
    if scene.selection.partition is None and function is not None:
        key = shorten(key, max(8, inner.width // 3))
        position = format_position(layout, marked.position)
        lines.append((f"◆ {escape_key(key)} ─▶ {function.label} {position}", "accent"))
    lines += [
        (f"{range_label(layout, marked.range)}, {share} of the ring", ""),
        (f"{plural(terms.replica)}: {owners}", "title"),
        (summary, range_colour(layout, marked.range, live)),
        ("" if layout.hex_digits else f"from {format_range(layout, marked.range)}", "muted"),
    ]
    paint_paragraphs(frame, inner, lines)


def _paint_ring_list(frame: Frame, scene: Scene, box: Box, selected: ObservedRing) -> None:
    observed, terms = scene.view.observed, selected.layout.terms
    rings = observed.rings
    rows = max(1, box.height - 3)
    start = min(max(0, rings.index(selected) - rows + 1), max(0, len(rings) - rows))
    listed = rings[start : start + rows]
    omitted = observed.ring_total - sum(ring.count for ring in listed)
    inner = paint_panel(
        frame,
        box,
        "Rings",
        subtitle=format_count(observed.ring_total, terms.ring),
        status=["v next ring", "v"] if len(rings) > 1 and scene.takes_keys else [],
        legend=[[(f"{omitted:,} not listed", "muted")]] if omitted else [],
    )
    states = [
        ring_status_label(scene, ring, current_availability(scene, ring.layout)) for ring in listed
    ]

    def ring_name_cell(ring: ObservedRing) -> StyledSpan:
        text = ring_name(scene.view, ring, scene.selection.ring)
        text += f" +{ring.count - 1:,}" if ring.count > 1 else ""
        here = SETS[scene.glyphs].here
        return (f"{here} {text}", "selection") if ring is selected else (f"  {text}", "")

    paint_table(frame, inner, [
        Column(f"  {terms.ring}", [ring_name_cell(ring) for ring in listed]),
        Column("state", [(first_fitting(texts, inner.width - 18), role) for texts, role in states]),
        Column(plural(terms.range), [(f"{len(ring.layout.ends):,}", "") for ring in listed], True),
        Column(plural(terms.replica), [(str(ring.layout.replicas), "") for ring in listed], True),
    ])  # fmt: skip
    paint_paragraphs(frame, inner.split_top(len(listed) + 2)[1], _ring_footnotes(selected))


def _ring_footnotes(ring: ObservedRing) -> list[StyledSpan]:
    terms, notes = ring.layout.terms, list[StyledSpan]()
    for opinion in ring.opinions[1:]:
        share = format_percent(fraction_with_different_owners(ring.layout, opinion.layout))
        members = counted(len(opinion.layout.members), "member")
        text = f"On {joined(opinion.observers)}, this {terms.ring} has {members}"
        notes.append((f"{text}, and {share} of it has other {plural(terms.replica)}.", "warn"))
    if ring.count > 1:
        names = ", ".join(ring.names[:8]) + (", …" if ring.count > 8 else ".")
        notes.append((f"{format_count(ring.count, terms.ring)} have this layout: {names}", "muted"))
    return notes
