"""Diagram of the rooms, with one row of tiles per node.

Tiles are as large as the space allows, and their colour shows the room's state. The slides and the
Overview's Rooms panel both draw it.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from itertools import chain
from math import ceil
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.facts.observer import RoomCounted
from cluster.observe.details.room_lanes import RoomCell, room_cells_by_node
from cluster.observe.state.nodes.agreement import member_agreement
from cluster.observe.state.nodes.node_states import node_state
from cluster.util.glyphs import SETS
from cluster.util.grammar import counted
from cluster.util.text_width import text_width
from cluster.values.members import NOBODY, NodeId
from tui.draw.frame import Frame, StyledText
from tui.draw.panel import Box, first_fitting
from tui.draw.tiles import paint_centred, paint_legend, paint_tile
from tui.panels.cards.node_tile import TILE_WIDTH, paint_node_tile
from tui.panels.members.large_beliefs import paint_view_row
from tui.pictures.cluster.node_layout import SPLIT_LABEL
from tui.scene import Scene, supports_half_blocks

LEGEND_ROWS: Final = 1
SIZES: Final = ((5, 12, 16), (4, 8, 16), (3, 8, 12), (3, 4, 12), (1, 2, 10))
"""Tile sizes, largest first, as (rows, minimum padding, maximum padding). Padding includes the gap
between tiles.
"""
NEW_US: Final = 6_000_000
"""Microseconds for which a restarted room is highlighted, so that the audience can find it."""
SPARE_TILES: Final = 3
"""Tiles that each node has room for beyond an even share, so that arriving rooms move no tile."""
TAIL_MAX: Final = 8
"""Maximum length of a room's name after the common prefix is removed."""
_AFTER_CRASH: Final = ("crashed", "escalated")
_FROM_ANOTHER_NODE: Final = ("died", "moved")
PEER_WIDTH_MIN: Final = 4
"""Minimum width of a cell with a peer's name, including the gap next to it."""
LABEL_WIDTH: Final = TILE_WIDTH + 3
"""Width of a node's tile and the gap after it, in columns."""


class RoomStyle(NamedTuple):
    """The appearance of a room's tile."""

    symbol: str
    fill: str
    legend: str


class _TileLayout(NamedTuple):
    pitch: int
    """Distance between the bands of consecutive nodes, in rows."""
    tile_rows: int
    tile_width: int
    """Width of a tile in columns, including the gap next to it."""
    tiles_per_line: int
    lines: int

    @property
    def has_gaps(self) -> bool:
        """Whether a blank row separates the bands."""
        return self.pitch > self.lines * self.tile_rows


_RUNNING: Final = RoomStyle("", "done.bg", "running")
_ARRIVALS: Final = {"moved": "moved here with its state", "merged": "merged with its duplicate"}


class RoomOptions(NamedTuple):
    """What a slide adds to the tiles, or omits."""

    counts: Mapping[str, RoomCounted] = {}
    """The rooms that show how many of their answers they have kept."""
    only_node: str = ""
    leaving_node: str = ""
    """The node that is marked as leaving for as long as it is healthy."""
    arrived_since: int | None = None
    """The time from which a room that came from another node stays highlighted."""
    shows_peers: bool = False
    """Whether each row ends with the peers that its node can reach."""
    shows_legend: bool = True


_PLAIN: Final = RoomOptions()


def paint_room_tiles(
    scene: Scene, width: int, height: int, options: RoomOptions = _PLAIN
) -> Frame | None:
    """Draw all rooms as tiles, or return None if they don't fit."""
    bands = _cells_by_node(scene)
    peers = list(bands)
    bands = {name: cells for name, cells in bands.items() if options.only_node in ("", name)}
    rooms = list(scene.view.rooms.by_name)
    if not rooms or not bands:
        return None
    prefix = _common_prefix_length(rooms)
    tail = max(text_width(name[prefix:]) for name in rooms)
    sides = group_by_netsplit_side(scene, list(bands))
    box, peer_box = Box(0, 0, width, height - LEGEND_ROWS * options.shows_legend), None
    if options.shows_peers:
        peers_width = max(PEER_WIDTH_MIN, width // 16) * len(peers) + 2
        box, peer_box = box.split_top(1)[1].split_left(max(0, width - peers_width))
    free_rows = box.height
    slots = min(len(rooms), ceil(len(rooms) / len(bands)) + SPARE_TILES)
    layout = _choose_layout(bands, tail, box.width, free_rows, slots) if tail <= TAIL_MAX else None
    if layout is not None and not layout.has_gaps:  # Each divider needs a row of its own.
        free_rows -= len(sides) - 1
        layout = _choose_layout(bands, tail, box.width, free_rows, slots)
    if layout is None:
        return None
    frame = Frame(width, height)
    styles: set[RoomStyle] = set()
    left = (box.width - LABEL_WIDTH - layout.tiles_per_line * layout.tile_width + 1) // 2
    y = box.y + (free_rows - layout.pitch * len(bands)) // 2
    if peer_box is not None:
        frame.text(left + LABEL_WIDTH, y - 1, "runs these rooms", "title", bold=True)
        frame.text(peer_box.x + 3, y - 1, "can reach", "title", bold=True)
    for name in chain(*sides):
        if any(name == side[0] for side in sides[1:]):
            y += not layout.has_gaps
            paint_divider(frame, scene, Box(0, y - 1, width, 1))
        band = Box(left, y, box.width - left, layout.lines * layout.tile_rows)
        is_healthy = _paint_node(frame, scene, band, name, options, has_rooms=bool(bands[name]))
        if peer_box is not None and is_healthy:
            row = band._replace(x=peer_box.x + 3, width=peer_box.width - 3)
            paint_view_row(frame, scene, name, peers, row)
        for index, cell in enumerate(_in_order_of_arrival(scene, name, bands[name])):
            line, column = divmod(index, layout.tiles_per_line)
            x = left + LABEL_WIDTH + column * layout.tile_width
            tile = Box(x, y + line * layout.tile_rows, layout.tile_width - 1, layout.tile_rows)
            hidden = 0 if tile.width >= prefix + tail + 2 else prefix
            styles.add(_paint_room(frame, scene, tile, cell, options, hidden))
        y += layout.pitch
    if options.shows_legend:
        _paint_room_legend(frame, scene, y, styles)
    return frame


def _paint_node(
    frame: Frame, scene: Scene, band: Box, name: NodeId, options: RoomOptions, *, has_rooms: bool
) -> bool:
    """Draw the tile at the start of a node's band, and return whether the node is healthy."""
    node, state = scene.view.nodes[name], node_state(scene.view, name, scene.now)
    if state.word == "joining" and not node.beliefs:
        state = replace(state, word="alive")  # BEAM nodes report peers only after a change.
    tile = band._replace(width=TILE_WIDTH)
    if name == options.leaving_node and state.healthy:
        paint_tile(frame, tile, [f"{name} leaves"], "warn", half_blocks=supports_half_blocks(scene))
    else:
        paint_node_tile(frame, scene, node, state, tile)
    if not has_rooms:
        text, role = ("no rooms", "faint") if state.healthy else (state.label, state.theme_role)
        y = band.y + (band.height - 1) // 2
        frame.text(band.x + LABEL_WIDTH, y, text, role, bold=not state.healthy)
    return state.healthy


def _paint_room(
    frame: Frame, scene: Scene, tile: Box, cell: RoomCell, options: RoomOptions, hidden_prefix: int
) -> RoomStyle:
    """Draw a room's tile without the first `hidden_prefix` characters of its name."""
    style, answers = _room_style(scene, cell, options.arrived_since), ""
    if cell.room in options.counts and cell.mark in ("serving", "arrived"):
        style = _counted_room_style(scene, options.counts[cell.room])
        held = options.counts[cell.room].held
        answers = first_fitting((counted(held, "answer"), str(held)), tile.width)
    name = cell.room[hidden_prefix:]
    label = f"{style.symbol}{name}" if hidden_prefix else f"{style.symbol} {name}".strip()
    paint_tile(frame, tile, [label, answers], style.fill, half_blocks=supports_half_blocks(scene))
    return style


def _paint_room_legend(frame: Frame, scene: Scene, y: int, styles: set[RoomStyle]) -> None:
    block = SETS[scene.glyphs].spark[-1]
    meanings: dict[tuple[str, str], list[str]] = {}
    for style in sorted(styles):
        meanings.setdefault((style.symbol, style.fill), []).append(style.legend)
    entries: list[StyledText] = []
    for (symbol, fill), texts in meanings.items():
        text = " or ".join(each.split()[0] for each in texts) if len(texts) > 1 else texts[0]
        entries.append([(2 * block, fill), (f" {symbol} {text}".replace("  ", " "), "muted")])
    total = counted(len(scene.view.rooms.by_name), "room")
    paint_legend(frame, y, [[(f"{total}:", "muted")], *entries])


def _cells_by_node(scene: Scene) -> dict[NodeId, list[RoomCell]]:
    """Return each node's rooms. A node that is down shows its state instead of its former rooms."""
    bands = room_cells_by_node(scene.view, scene.now, member_agreement(scene.view, scene.now))
    for name, cells in bands.items():
        if not node_state(scene.view, name, scene.now).healthy:
            bands[name] = [cell for cell in cells if cell.mark not in ("left", "behind")]
    return bands


def _in_order_of_arrival(scene: Scene, node: NodeId, cells: list[RoomCell]) -> list[RoomCell]:
    """Sort a node's own rooms by name, and put the rooms that it has taken over after them."""

    def arrived_at(cell: RoomCell) -> tuple[bool, int]:
        move = scene.view.rooms.latest_moves.get(cell.room)
        if move is not None and move.to == node:
            return not move.ended, move.ended
        return cell.mark == "starting" and len(scene.view.rooms.by_name[cell.room].instances) > 1, 0

    return sorted(cells, key=lambda cell: (arrived_at(cell), _natural_sort_key(cell.room)))


def group_by_netsplit_side(scene: Scene, names: list[NodeId]) -> list[list[NodeId]]:
    """Group the nodes by their side of the injected netsplits, even before the nodes detect them."""
    splits = [
        fault for fault in scene.view.incident_log.cluster.faults if fault.kind == "partition"
    ]
    sides: dict[tuple[bool, ...], list[NodeId]] = {}
    for name in names:
        sides.setdefault(tuple(name in split.peers for split in splits), []).append(name)
    return list(sides.values())


def paint_divider(frame: Frame, scene: Scene, row: Box) -> None:
    frame.text(row.x, row.y, ("#" if scene.glyphs == "ascii" else "━") * row.width, "bad")
    paint_centred(frame, row, row.y, SPLIT_LABEL, "badge", bg="bad", bold=True)


def _natural_sort_key(name: str) -> list[tuple[int, str]]:
    """Return a natural sort key, so that room-9 comes before room-10."""
    return [
        (int(part) if part.isdecimal() else -1, part) for part in re.split("([0-9]{1,9})", name)
    ]


def _common_prefix_length(names: list[str]) -> int:
    """Return the length of the prefix that all names share.

    The prefix must end with a separator (a character that isn't a letter or digit). For room-10 and
    room-12, the prefix is `room-` and not `room-1`.
    """
    if len(names) < 2:
        return 0
    differ = (n for n, chars in enumerate(zip(*names, strict=False)) if len({*chars}) > 1)
    common = next(differ, min(map(len, names)))
    while common and names[0][common - 1].isalnum():
        common -= 1
    return common


def _choose_layout(
    rooms_by_node: dict[NodeId, list[RoomCell]],
    label_width: int,
    width: int,
    height: int,
    slots: int,
) -> _TileLayout | None:
    """Return the layout that has the largest tiles and still fits all rooms, with at least `slots`
    tiles for each node if possible. Return None if no layout fits.
    """
    most_rooms = max(slots, *map(len, rooms_by_node.values()))
    band_rows, available = height // len(rooms_by_node), width - LABEL_WIDTH + 1
    for rows, least_padding, most_padding in SIZES:
        per_line = available // (label_width + least_padding)
        if per_line > 0 and band_rows // rows * per_line >= most_rooms:
            lines = -(-most_rooms // per_line)
            per_line = -(-most_rooms // lines)
            tile_width = min(label_width + most_padding, available // per_line)
            pitch = min(band_rows, lines * rows + (rows == 1))
            return _TileLayout(pitch, rows, tile_width, per_line, lines)
    return _choose_layout(rooms_by_node, label_width, width, height, 1) if slots > 1 else None


def _room_style(scene: Scene, cell: RoomCell, arrived_since: int | None) -> RoomStyle:
    glyphs = SETS[scene.glyphs]
    match cell.mark:
        case "serving" | "arrived":
            return _running_room_style(scene, cell, arrived_since)
        case "twin":
            return RoomStyle("=", "warn", "runs twice")
        case "starting":
            room = scene.view.rooms.by_name[cell.room]
            if room.why and len(room.instances) == 1:
                return RoomStyle(glyphs.dead, "bad", "down")
            return RoomStyle(glyphs.joining, "joining", "starting")
        case "moving":
            return RoomStyle(glyphs.up, "joining", "moving")
        case "orphan" | "failed":
            return RoomStyle(glyphs.dead, "bad", "down")
        case "left" | "behind":
            return RoomStyle(glyphs.left, "bar.bg", "moved away")


def _counted_room_style(scene: Scene, count: RoomCounted) -> RoomStyle:
    if count.held < count.acknowledged:
        return RoomStyle(SETS[scene.glyphs].no, "bad", "lost answers")
    return RoomStyle(SETS[scene.glyphs].yes, "good", "has all its answers")


def _running_room_style(scene: Scene, cell: RoomCell, arrived_since: int | None) -> RoomStyle:
    """Return the style of a running room, which is highlighted if it has restarted or moved."""
    room = scene.view.rooms.by_name[cell.room]
    since = max((place.since for place in room.instances), default=0)
    serving = [place.node for place in room.instances if place.state == "serving"]
    if room.started_on not in (NOBODY, *serving):
        return _RUNNING  # The latest start was that of a duplicate, which has given way since.
    is_recent = room.why not in ("", "opened") and scene.now - since < NEW_US
    if is_recent and room.why in _AFTER_CRASH:
        return RoomStyle("!", "bad", "crashed and restarted")
    is_kept = room.why in _FROM_ANOTHER_NODE and arrived_since is not None and since > arrived_since
    if not (is_recent or is_kept or cell.mark == "arrived"):
        return _RUNNING
    legend = _ARRIVALS.get(room.why, "restarted here")
    return RoomStyle(SETS[scene.glyphs].here, "accent", legend)
