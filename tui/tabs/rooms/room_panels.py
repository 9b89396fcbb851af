"""The panels beside the lanes of the Rooms tab: the room list, the selected room, and recent moves."""

from __future__ import annotations

from collections.abc import Sequence
from heapq import nlargest
from typing import Final

from cluster.facts.envelope import Fact
from cluster.facts.node import NameFenced, NameRegistered, RoomExited
from cluster.observe.details.room_lanes import locate_room
from cluster.observe.fold.fold import describe_fact
from cluster.observe.health.problems.rooms import (
    check_rooms,
    is_instance_running,
    room_host_liveness,
)
from cluster.observe.state.nodes.agreement import is_live, member_agreement
from cluster.observe.view.rooms import RoomInstance, RoomsRecovery, RoomView
from cluster.util.glyphs import SETS
from cluster.util.grammar import counted, join_spaced, joined
from cluster.util.memo import IdentityCache
from cluster.util.quantities import duration
from cluster.values.members import natural_sort_key
from tui.draw.frame import ROOM, Frame, StyledSpan, StyledText
from tui.draw.panel import Box, first_fitting, fit, paint_panel
from tui.draw.wrapping import wrap
from tui.explain.filtering import matches_filter
from tui.explain.time_of_day import format_clock
from tui.panels.parts import TONE_ROLE
from tui.scene import Scene

_EVENTS_MAX: Final = 64
_SORTED_ROOMS: Final = IdentityCache[list[RoomView]](2)
_RECENT_FACTS: Final = IdentityCache[list[Fact]](2)


def _paint_lines(frame: Frame, box: Box, lines: Sequence[StyledText]) -> None:
    for y, line in enumerate(lines[: box.height], box.y):
        x = box.x
        for text, role in line:
            if x < box.right:
                x = frame.text(x, y, fit(text, box.right - x), role, bold=role == "title")


def _event_lines(scene: Scene, facts: Sequence[Fact], box: Box) -> list[StyledText]:
    """Describe the newest facts that fit into the box, oldest first. Long texts are wrapped."""
    lines: list[StyledText] = []
    for fact in reversed(facts):
        phrase = describe_fact(fact)
        # The merge of a duplicate instance has its own line, which names the other node.
        is_merged = isinstance(fact.payload, RoomExited) and fact.payload.why == "lost"
        if phrase is None or fact.at > scene.now or is_merged:
            continue
        time, node = format_clock(scene, fact.at, 0), f" {fact.node} "
        indent = len(time) + len(node)
        first, *rest = wrap(phrase.text, max(8, box.width - indent)) or [""]
        if len(lines) + 1 + len(rest) > box.height:
            break
        role = TONE_ROLE[phrase.tone]
        continued: list[StyledText] = [[(" " * indent + text, role)] for text in rest]
        lines[:0] = [[(time, "muted"), (node, "title"), (first, role)], *continued]
    return lines


def _duplicated_room_names(scene: Scene) -> set[str]:
    return {room.name for room in check_rooms(scene.view, scene.now).duplicated}


def _state_text_and_colour(
    scene: Scene, instance: RoomInstance, *, node_up: bool, duplicate: bool
) -> StyledSpan:
    glyphs = SETS[scene.glyphs]
    if not node_up:
        return f"{glyphs.silent} node down", "bad"
    if duplicate and instance.state == "serving":
        return f"{SETS[scene.glyphs].suspect} duplicate", "bad"
    if instance.superseded_at:
        return f"{glyphs.left} superseded", "warn"
    if instance.state == "serving":
        return f"{glyphs.alive} running", "good"
    if instance.state == "failed":
        return f"{glyphs.dead} failed", "bad"
    if instance.state == "moving":
        return f"{glyphs.here} moving", "accent"
    return f"{glyphs.joining} starting", "warn"


# --- the list --------------------------------------------------------------------------------------


def paint_room_list(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw one row per room, ordered by node and ring position, and keep the selection visible."""
    view, by_name = scene.view, scene.view.rooms.by_name

    def node_of(room: RoomView) -> str:
        return room.instances[0].node if room.instances else ""

    def filtered_rooms() -> list[RoomView]:
        kept = (
            r for r in by_name.values() if matches_filter(scene.filter, f"{node_of(r)} {r.name}")
        )
        return sorted(
            kept, key=lambda room: (len(node_of(room)), node_of(room), room.ring_position)
        )

    rooms = _SORTED_ROOMS.get(by_name, scene.filter, filtered_rooms)
    rows = max(0, box.height - 3)
    position = next((i for i, room in enumerate(rooms) if room.name == scene.selection.room), 0)
    start = max(0, min(position - rows // 2, len(rooms) - rows))
    shown = rooms[start : start + rows]
    status = f"{start + 1:,}-{start + len(shown):,} of {len(rooms):,}" if shown else ""
    hint: StyledText = [
        ("< >" if scene.glyphs == "ascii" else "← →", "accent"),
        (" select a room", "muted"),
    ]
    inner = paint_panel(
        frame, box, "Rooms", status=(status,), legend=[hint] if scene.takes_keys else ()
    )
    if not shown:
        return
    node_x, state_x = inner.right - 25, inner.right - 12
    for x, heading in ((inner.x, "room"), (node_x, "node"), (state_x, "state")):
        frame.text(x, inner.y, heading, "muted")
    up = room_host_liveness(view, scene.now, member_agreement(view, scene.now))
    duplicates = _duplicated_room_names(scene)
    for y, room in enumerate(shown, inner.y + 1):
        bg = "selected.bg" if room.name == scene.selection.room else ""
        if bg:
            marker = SETS[scene.glyphs].here.ljust(inner.width + 2)
            frame.text(inner.x - 1, y, marker, "selection", bg=bg, bold=True)
        frame.add_hitbox(inner.x, y, inner.width, 1, ROOM + room.name)
        frame.text(inner.x, y, fit(room.name, node_x - inner.x - 1), "title", bg=bg, bold=bool(bg))
        running = [place for place in room.instances if is_instance_running(view, place, up)]
        if not room.instances:
            frame.text(state_x, y, f"{SETS[scene.glyphs].silent} no node", "bad", bg=bg)
            continue
        place = max(running or room.instances, key=lambda instance: instance.token.number)
        text, role = _state_text_and_colour(
            scene, place, node_up=bool(running), duplicate=room.name in duplicates
        )
        hosts = [each.node for each in running] if room.name in duplicates else [place.node]
        hosts.sort(key=natural_sort_key)
        where = first_fitting((joined(hosts), join_spaced(hosts)), 12) or join_spaced(hosts, 1)
        frame.text(node_x, y, fit(where, 12), bg=bg)
        frame.text(state_x, y, text, role, bg=bg)


# --- the selected room -----------------------------------------------------------------------------


def paint_room_panel(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw the selected room's instances, its home node and its latest events."""
    view, now = scene.view, scene.now
    room = view.rooms.by_name.get(scene.selection.room)
    if room is None:
        return
    legend = [[("token: grows at each start; the highest wins", "muted")]]
    inner = paint_panel(frame, box, room.name, subtitle=room.behaviour, legend=legend)
    up = room_host_liveness(view, now, member_agreement(view, now))
    lines: list[StyledText] = [
        [
            (f"{place.node} ", "title"),
            _state_text_and_colour(
                scene,
                place,
                node_up=is_instance_running(view, place, up),
                duplicate=room.name in _duplicated_room_names(scene),
            ),
            (f" to {place.to}" if place.state == "moving" else "", "accent"),
            (f"  token {place.token.number}", ""),
            (" (outdated)" if place.superseded_at else "", "warn"),
        ]
        for place in room.instances
    ]
    if not lines:
        lines.append([("No node runs this room.", "bad")])
    if any(node.room_code and room.name in node.room_code.diverged for node in view.nodes.values()):
        lines.append([("It has diverged. `status` has the steps.", "bad")])
    if (home := locate_room(view, room.name, now)) is not None:
        at_home = any(place.node == home.node for place in room.instances)
        lines.append([
            ("home ", "muted"),
            (home.node, "title"),
            ("" if at_home else "  not there yet", "warn"),
        ])  # fmt: skip
    _paint_lines(
        frame, inner, lines + _event_lines(scene, room.trail, inner.split_top(len(lines))[1])
    )


# --- moves and recoveries --------------------------------------------------------------------------


def paint_moves_panel(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw the recoveries from failures, and the recent events of the rooms."""
    inner = paint_panel(frame, box, "Moves", subtitle="and recoveries")
    lines = [
        _format_recovery(scene, recovery)
        for recovery in reversed(scene.view.rooms.recoveries)
        if _has_replaced_a_node(scene, recovery)
    ]
    _paint_lines(frame, inner, lines)
    _, rest = inner.split_top(len(lines) + bool(lines))
    by_name = scene.view.rooms.by_name

    def recent_facts() -> list[Fact]:
        facts = (fact for room in by_name.values() for fact in room.trail)
        moves = (fact for fact in facts if not _is_bookkeeping(fact))
        return nlargest(_EVENTS_MAX, moves, key=lambda fact: fact.at)[::-1]

    _paint_lines(
        frame, rest, _event_lines(scene, _RECENT_FACTS.get(by_name, "", recent_facts), rest)
    )


def _is_bookkeeping(fact: Fact) -> bool:
    """Return whether a fact only accompanies a start or a move, which has its own line."""
    if isinstance(fact.payload, RoomExited):
        return fact.payload.why == "moved"
    return isinstance(fact.payload, NameRegistered | NameFenced)


def _has_replaced_a_node(scene: Scene, recovery: RoomsRecovery) -> bool:
    """Return whether all rooms have restarted, unless their node only seemed dead, as in a split."""
    node = scene.view.nodes.get(recovery.node)
    if recovery.basis == "believed dead" and node is not None and is_live(node, scene.now):
        return False
    return sum(recovery.began + us <= scene.now for us in recovery.times) >= recovery.rooms


def _format_recovery(scene: Scene, recovery: RoomsRecovery) -> StyledText:
    return [
        (f"{format_clock(scene, recovery.began, 0)} ", "muted"),
        (recovery.node, "title"),
        (f"'s {counted(recovery.rooms, 'room')}", ""),
        (f" restarted within {duration(recovery.worst_us)}", "good"),
    ]
