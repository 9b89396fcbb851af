"""The Rooms tab: one lane per node, with its rooms in ring order and each move drawn as it happens.

When a node fails or drains, its lane empties into the other lanes. In a network split, a wall
divides the lanes by side, and a duplicate room is marked on each side. `room_panels` draws the panels around the lanes.
"""

from __future__ import annotations

from collections import defaultdict
from itertools import pairwise
from string import digits
from typing import Final, NamedTuple

from msgspec import Struct

from cluster.config import ArchitectureName
from cluster.observe.details.room_lanes import (
    LINGER_US,
    RoomCell,
    RoomMark,
    current_room_moves,
    room_cells_by_node,
)
from cluster.observe.health.problems.rooms import check_rooms
from cluster.observe.state.data.coverage import has_left
from cluster.observe.state.masters import architecture_of
from cluster.observe.state.nodes.agreement import member_agreement
from cluster.observe.state.nodes.node_states import node_state
from cluster.observe.state.process_ends import ends_during_loss
from cluster.observe.state.system import reports_metric
from cluster.observe.view.node_labels import abbreviate_names
from cluster.observe.wording.small_rings import teaching_size_texts
from cluster.util.glyphs import SETS, Glyphs
from cluster.util.grammar import counted
from cluster.values.members import NodeId
from tui.chrome.layout import body_box
from tui.chrome.painter import paint_chrome
from tui.draw.frame import ROOM, CellStyle, Frame, RowCount, StyledSpan, StyledText, intern_style
from tui.draw.panel import Box, first_fitting, fit, paint_panel
from tui.explain.filtering import hidden_rows_text, matches_filter, visible_names
from tui.explain.ring_state import ring_state
from tui.panels.events.panel import paint_events_panel
from tui.panels.external.nodes import paint_nodes_screen
from tui.panels.ring.band_panel import paint_band_panel
from tui.scene import Scene
from tui.tabs.rooms.processes import paint_processes_screen
from tui.tabs.rooms.room_panels import paint_moves_panel, paint_room_list, paint_room_panel

# --- lanes ----------------------------------------------------------------------------------------

# The detail depends on the number of rooms: a named tile, a spaced mark, a mark, or one mark for the
# worst of several rooms. The fullest lane sets the detail for all lanes, so their lengths compare.

GUTTER: Final = 8
"""Width of the area in which up to four room moves are drawn at once."""
NAME_MAX: Final = 14
"""Maximum length of a displayed room name."""
_SHORT_TILE_MIN: Final = 4
"""Columns of a symbol, a digit, and a gap after each."""
_WORST: Final[tuple[RoomMark, ...]] = (
    "failed", "twin", "orphan", "starting", "moving", "left", "arrived", "behind", "serving"
)  # fmt: skip
GROUND: Final = "selected.bg"
"""The background of the selected node's lane."""
_RANK: Final = {mark: rank for rank, mark in enumerate(_WORST)}
CLICKS_MAX: Final = 2_000


class DetailLevel(Struct, frozen=True):
    """The level of detail at which rooms are drawn."""

    names: bool
    cell: int
    """Number of columns per room."""
    rooms_per_mark: int = 1
    """Number of rooms that share one mark."""
    prefix: str = ""
    """The start of all names, which the tiles omit."""

    @property
    def caption(self) -> str:
        """The caption that explains the marks."""
        if self.rooms_per_mark > 1:
            return f"each mark is the worst of {self.rooms_per_mark} rooms"
        if self.prefix:
            return f"one tile per room: 7 stands for {self.prefix}7"
        return "one tile per room" if self.names else "one mark per room"


def choose_detail_level(
    rooms_by_node: dict[NodeId, list[RoomCell]], width: int, rows: int
) -> DetailLevel:
    """Choose how much detail to show for each room. The result is the most detailed form in which
    each node's rooms fit in `rows` rows and `width` columns.
    """
    most = max((len(lane) for lane in rooms_by_node.values()), default=0)
    longest = max((len(cell.room) for lane in rooms_by_node.values() for cell in lane), default=1)
    named = min(longest, NAME_MAX) + 4
    if most * named <= width * rows and most <= width // named * rows:
        return DetailLevel(names=True, cell=named)
    if most <= width // _SHORT_TILE_MIN * rows and (prefix := _common_prefix(rooms_by_node)):
        short = max(_SHORT_TILE_MIN, longest - len(prefix) + 3)
        if most <= width // short * rows:
            return DetailLevel(names=True, cell=short, prefix=prefix)
    if most <= width // 2 * rows:
        return DetailLevel(names=False, cell=2)
    return DetailLevel(names=False, cell=1, rooms_per_mark=-(-most // (width * rows)))


def _common_prefix(rooms_by_node: dict[NodeId, list[RoomCell]]) -> str:
    """Return the start of all room names, if they differ only in a number at their end."""
    names = [cell.room for lane in rooms_by_node.values() for cell in lane]
    prefixes = {name.rstrip(digits) for name in names}
    return prefixes.pop() if len(prefixes) == 1 and prefixes.isdisjoint(names) else ""


class NodeRoomsRow(Struct, frozen=True):
    node: NodeId
    y: int
    rows: int


def room_symbol(
    scene: Scene, glyphs: Glyphs, cell: RoomCell, node: NodeId, detail: DetailLevel
) -> StyledSpan:
    """Return the symbol and the colour role with which a room is drawn."""
    match cell.mark:
        case "serving":
            return (glyphs.alive if detail.cell > 1 else glyphs.room), "good"
        case "arrived":
            return (glyphs.alive if detail.cell > 1 else glyphs.room), "accent"
        case "starting":
            return glyphs.joining, "warn"
        case "moving" | "left":
            names = list(scene.view.nodes)
            below = cell.to in names and names.index(cell.to) > names.index(node)
            return (glyphs.down if below else glyphs.up), "accent"
        case "orphan":
            return glyphs.silent, "dead"
        case "behind":
            return glyphs.left, "faint"
        case "twin":
            return glyphs.suspect, "bad"
        case "failed":
            return glyphs.dead, "bad"


def paint_room_cells(
    frame: Frame,
    scene: Scene,
    lane: NodeRoomsRow,
    cells: list[RoomCell],
    x: int,
    width: int,
    detail: DetailLevel,
) -> None:
    glyphs = SETS[scene.glyphs]
    across = max(1, width // detail.cell)
    shown = (
        cells if detail.rooms_per_mark == 1 else _worst_cell_per_group(cells, detail.rooms_per_mark)
    )
    clicks = len(shown) <= CLICKS_MAX
    ground = GROUND if lane.node == scene.selected else ""
    shape, role = room_symbol(scene, glyphs, RoomCell(0, "", "serving"), lane.node, detail)
    plain = shape, intern_style(CellStyle(role, ground))
    for index, cell in enumerate(shown[: across * lane.rows]):
        cx, cy = x + index % across * detail.cell, lane.y + index // across
        if clicks and cell.mark != "left":
            frame.add_hitbox(cx, cy, max(1, detail.cell - 1), 1, ROOM + cell.room)
        chosen = cell.room == scene.selection.room and detail.rooms_per_mark == 1
        if cell.mark == "serving" and not chosen and not detail.names:
            frame.set_cell(cx, cy, *plain)
            continue
        shape, role = room_symbol(scene, glyphs, cell, lane.node, detail)
        background, strong = ground, cell.mark not in ("serving", "behind")
        if chosen:
            role, background, strong = "badge", "selection", True
        elif detail.names and cell.mark == "serving":
            role, background = "title", "node.bg"
        elif detail.names and cell.mark not in ("left", "behind"):
            role, background = "badge", role
        if detail.prefix:
            shape += cell.room.removeprefix(detail.prefix).rjust(detail.cell - 2)
        elif detail.names:
            shape = f"{shape} {fit(cell.room, detail.cell - 4)}".ljust(detail.cell - 1)
        frame.text(cx, cy, shape, role, bg=background, bold=strong)


def _worst_cell_per_group(cells: list[RoomCell], group_size: int) -> list[RoomCell]:
    """Merge each group of `group_size` adjacent rooms into one symbol, which shows the worst state in the
    group.
    """
    return [
        min(cells[start : start + group_size], key=lambda cell: _RANK[cell.mark])
        for start in range(0, len(cells), group_size)
    ]


def paint_move_arrows(
    frame: Frame, scene: Scene, lanes_by_node: dict[NodeId, NodeRoomsRow], x: int
) -> None:
    """Draw the rooms that are moving between nodes. Each move is a line with an animated dot, from
    the source node's row to the destination node's row.
    """
    glyphs = SETS[scene.glyphs]
    column = 0
    for (source, to), moves in current_room_moves(scene.view, scene.now).items():
        if source not in lanes_by_node or to not in lanes_by_node or column >= GUTTER // 2:
            continue
        start, end = _middle_row(lanes_by_node[source]), _middle_row(lanes_by_node[to])
        if start == end:
            continue
        cx = x + 1 + column * 2
        column += 1
        role = "accent"
        down = end > start
        step = 1 if down else -1
        frame.text(x, start, glyphs.line * (cx - x), role)
        frame.text(cx, start, glyphs.corner[0 if down else 1], role)
        for y in range(start + step, end, step):
            frame.text(cx, y, glyphs.upright, role)
        frame.text(x, end, glyphs.line * (cx - x), role)
        frame.text(x, end, glyphs.back, role, bold=True)
        frame.text(cx, end, glyphs.corner[1 if down else 0], role)
        if scene.motion:
            for move in moves:
                gone = (scene.now - move.began) / LINGER_US
                if 0 <= gone < 1:
                    frame.text(cx, start + round((end - start) * gone), glyphs.alive, "title",
                               bold=True)  # fmt: skip


def _middle_row(lane: NodeRoomsRow) -> int:
    return lane.y + (lane.rows - 1) // 2


# --- the screen -----------------------------------------------------------------------------------

_TWO_PANELS_MIN_WIDTH: Final = 110
_LEFT_PANEL_WIDTH: Final = 56
_LANE_ROWS_MAX: Final = 5
_NODE_NAME_MAX: Final = 14
_DEFINITION: Final = "A room is a named process with state"
_NO_ROOMS: Final = ("This architecture doesn't run rooms.",)
_PLACEMENT_RULES: Final[dict[ArchitectureName, tuple[str, ...]]] = {
    "masterless": (
        "It should run on one node, and it moves if that node fails.",
        "It should run on exactly one node.",
    ),
    "single": (
        "All rooms run on the one server, and they stop if it fails.",
        "All rooms run on the one server.",
    ),
    "primary": ("It should run on exactly one node.",),
    "failover": _NO_ROOMS,
    "majority": _NO_ROOMS,
}
"""The sentence after the definition, longest first."""


class _PaintedLanes(NamedTuple):
    height: RowCount
    names_every_room: bool


def paint(scene: Scene, width: int, height: int) -> Frame:
    frame = Frame(width, height)
    paint_chrome(frame, scene, "rooms")
    body = body_box(width, height)
    if body.height < 5 or width < 20 or not scene.view.nodes:
        return frame
    if scene.view.observed.processes or ends_during_loss(scene.view):
        paint_processes_screen(frame, scene, body)
        return frame
    if not reports_metric(scene.view, "rooms"):
        paint_nodes_screen(frame, scene, body)
        return frame
    if not check_rooms(scene.view, scene.now).total:
        _paint_empty_state(frame, scene, body)
        return frame
    least_below = 9 if body.height >= 26 else 7 if body.height >= 15 else 0
    lanes = _paint_rooms_by_node(
        frame, scene, body.split_bottom(least_below)[0], fit_height=least_below > 0
    )
    _, below = body.split_top(lanes.height)
    selected = scene.selection.room in scene.view.rooms.by_name
    if width >= _TWO_PANELS_MIN_WIDTH and (selected or not lanes.names_every_room):
        left, right = below.split_left(_LEFT_PANEL_WIDTH)
        (paint_room_panel if selected else paint_room_list)(frame, scene, left)
        paint_moves_panel(frame, scene, right)
    else:
        (paint_room_panel if selected else paint_moves_panel)(frame, scene, below)
    return frame


def _definition(scene: Scene, width: int) -> str:
    """Say what a room is, and where the running architecture places it."""
    rules = _PLACEMENT_RULES[architecture_of(scene.view)]
    variants = (
        f"{_DEFINITION}, such as one game. {rules[0]}",
        f"{_DEFINITION}. {rules[-1]}",
        f"{_DEFINITION}.",
    )
    return first_fitting(variants, width)


def _paint_empty_state(frame: Frame, scene: Scene, box: Box) -> None:
    """Say why there are no rooms, and fill the remaining space with the cluster and its events."""
    message, rest = box.split_top(4)
    inner = paint_panel(frame, message, "Rooms")
    frame.text(inner.x, inner.y, _definition(scene, inner.width))
    if _PLACEMENT_RULES[architecture_of(scene.view)] is not _NO_ROOMS:
        text = fit("No node has reported a room yet.", inner.width)
        frame.text(inner.x, inner.y + 1, text, "muted")
    left, right = rest.split_left(min(rest.width // 2, 2 * rest.height + 4))
    paint_band_panel(frame, scene, left)
    paint_events_panel(frame, scene, right)


def _paint_rooms_by_node(
    frame: Frame, scene: Scene, box: Box, *, fit_height: bool
) -> _PaintedLanes:
    """Draw each node's rooms in a lane. With `fit_height`, the panel omits unused rows."""
    view, membership = scene.view, member_agreement(scene.view, scene.now)
    every = room_cells_by_node(view, scene.now, membership)
    matching = _filter_rooms(scene, every)
    names = [
        name for name, cells in matching.items()
        if cells or not (scene.filter or has_left(view.nodes[name], membership))
    ]  # fmt: skip
    side_of = _side_numbers(scene)
    names.sort(key=side_of.__getitem__)
    walls = max(0, len({side_of[name] for name in names}) - 1)
    inner, wide = box.inset(2, 1), box.width >= 100
    notes = _explanation_lines(scene, inner.width, inner.height - 1 - walls - len(names))
    inner = inner.split_top(len(notes))[1]
    lane_rows = max(1, inner.height - 1 - walls)
    shown = visible_names(names, scene.selected, lane_rows)
    labels = abbreviate_names(view.nodes, _NODE_NAME_MAX)
    name_width = min(_NODE_NAME_MAX, max((len(labels.get(n, n)) for n in shown), default=2))
    label_width = name_width + (13 if wide else 4)
    gutter = GUTTER if box.width >= 60 else 0
    cells_width = inner.width - label_width - gutter - len(" rooms")
    if not names or cells_width < 6:
        inner = paint_panel(frame, box._replace(height=3), "Placement")
        if scene.filter:
            text = f"No room or node contains {scene.filter!r}. Press esc to clear the filter."
            frame.text(inner.x, inner.y, fit(text, inner.width), "notice")
        return _PaintedLanes(3, names_every_room=True)
    step = max(1, min(_LANE_ROWS_MAX, lane_rows // len(shown)))
    rows = step - 1 if step >= 3 else step
    detail = choose_detail_level({name: matching[name] for name in shown}, cells_width, rows)
    omitted = len(names) - len(shown)
    if fit_height:
        marks = -(-max(len(matching[name]) for name in shown) // detail.rooms_per_mark)
        needed = -(-marks // max(1, cells_width // detail.cell))
        rows = min(rows, max(needed, 1))
        step = min(step, rows + 1)
        box = box.split_top(3 + len(notes) + walls + step * len(shown) + bool(omitted))[0]
    filtered_out = hidden_rows_text(*(sum(map(len, each.values())) for each in (matching, every)))
    _paint_rooms_panel_border(frame, scene, box, {c.mark for name in shown for c in matching[name]})
    for y, note in enumerate(notes, box.y + 1):
        frame.text(inner.x, y, *note)
    x = inner.x + label_width
    caption = first_fitting((filtered_out or detail.caption,), cells_width + gutter)
    frame.text(x, inner.y, caption, "notice" if filtered_out else "muted")
    frame.text(inner.x, inner.y, "node", "muted")
    frame.text_right(inner.right, inner.y, "rooms", "muted")
    placed = _place_lanes(frame, scene, inner.split_top(1)[1], shown, rows=rows, step=step)
    for name, lane in placed.items():
        label = fit(labels.get(name, name), name_width).ljust(name_width)
        _paint_node_label(frame, scene, lane, inner.x, label, wide=wide)
        _paint_room_count(frame, scene, lane, inner.right, every[name])
        paint_room_cells(frame, scene, lane, matching[name], x, cells_width, detail)
    if gutter:
        paint_move_arrows(frame, scene, placed, x + cells_width)
    if omitted:
        frame.text(x, placed[shown[-1]].y + step, f"… {omitted} more nodes", "muted")
    return _PaintedLanes(box.height, names_every_room=detail.names and not omitted)


def _side_numbers(scene: Scene) -> defaultdict[NodeId, int]:
    """Return the number of each node's side. Without a split, every node is on side 0."""
    sides = enumerate(ring_state(scene).sides)
    return defaultdict(int, {name: number for number, side in sides for name in side})


def _place_lanes(
    frame: Frame, scene: Scene, box: Box, names: list[NodeId], *, rows: int, step: int
) -> dict[NodeId, NodeRoomsRow]:
    """Give each node a lane, and draw the selected lane's background and the walls between sides."""
    side_of, y = _side_numbers(scene), box.y
    placed: dict[NodeId, NodeRoomsRow] = {}
    for previous, name in pairwise((names[0], *names)):
        if side_of[name] != side_of[previous]:
            _paint_wall(frame, scene, Box(box.x, y, box.width, 1))
            y += 1
        placed[name], area = NodeRoomsRow(name, y, rows), Box(box.x - 1, y, box.width + 2, rows)
        if name == scene.selected:
            _paint_selection(frame, scene, area)
        frame.add_hitbox(*area, name)
        y += step
    return placed


def _explanation_lines(scene: Scene, width: int, rows: int) -> list[StyledSpan]:
    """Say what a room is, why rooms run twice if some do, and why the lanes are uneven in a small
    ring. Use at most `rows` rows.
    """
    lines = [(_definition(scene, width), "")]
    if duplicates := len(check_rooms(scene.view, scene.now).duplicated):
        run = counted(duplicates, "room runs", "rooms run")
        texts = [f"{run} on several nodes until the duplicates are merged."]
        if ring_state(scene).sides:
            where = "on both sides" if len(ring_state(scene).sides) == 2 else "on several sides"
            cause = "A side restarts the rooms of the nodes that it can't reach"
            texts = [
                f"{cause}, so {run} {where} until the split heals.",
                f"A side restarts the rooms it can't reach, so {run} {where}.",
            ]
        lines.append((first_fitting(texts, width), "bad"))
    lines.append((first_fitting(teaching_size_texts(scene.view, scene.now), width), "muted"))
    return [line for line in lines if line[0]][: max(0, rows)]


def _paint_wall(frame: Frame, scene: Scene, row: Box) -> None:
    frame.text(
        row.x, row.y, ("#" if scene.glyphs == "ascii" else "━") * row.width, "bad", bold=True
    )
    label = first_fitting([" network split "], row.width - 4)
    frame.text(row.x + (row.width - len(label)) // 2, row.y, label, "bad", bold=True)


def _paint_selection(frame: Frame, scene: Scene, lane: Box) -> None:
    for y in range(lane.y, lane.bottom):
        frame.text(lane.x, y, " " * lane.width, bg=GROUND)
    frame.text(lane.x, lane.y, SETS[scene.glyphs].here, "selection", bg=GROUND, bold=True)


def _paint_rooms_panel_border(frame: Frame, scene: Scene, box: Box, marks: set[RoomMark]) -> None:
    """Draw the border, with a legend of the marks that the lanes have."""
    glyphs, check = SETS[scene.glyphs], check_rooms(scene.view, scene.now)
    affected = {"duplicate": check.duplicated, "failed": check.failed, "down": check.waiting}
    problems = [f"{len(rooms):,} {word}" for word, rooms in affected.items() if rooms]
    if check.healthy:
        status, role = f"{glyphs.alive} all running", "good"
    elif check.duplicated or check.failed:
        status, role = f"{glyphs.dead} {', '.join(problems)}", "bad"
    else:
        status, role = f"{glyphs.suspect} {problems[0]}", "warn"
    legend: list[StyledText] = [
        [(shape, shape_role), (f" {word}", "muted")]
        for shape, shape_role, word, meant in (
            (glyphs.alive, "good", "running", ("serving",)),
            (glyphs.suspect, "bad", "duplicate", ("twin",)),
            (glyphs.silent, "dead", "node down", ("orphan",)),
            (glyphs.joining, "warn", "starting", ("starting",)),
            (glyphs.up + glyphs.down, "accent", "moved away", ("moving", "left")),
            (glyphs.alive, "accent", "just arrived", ("arrived",)),
            (glyphs.dead, "bad", "failed", ("failed",)),
            (glyphs.left, "faint", "now runs elsewhere", ("behind",)),
        )
        if not marks.isdisjoint(meant)
    ]
    subtitle = f"{counted(check.total, 'room')} on {counted(check.nodes, 'node')}"
    if stopped := len(check.waiting) + len(check.failed):
        subtitle = f"{check.total - stopped:,} of {subtitle}"
    paint_panel(
        frame,
        box,
        "Placement",
        subtitle=subtitle,
        status=(status,),
        status_role=role,
        legend=legend,
    )


def _filter_rooms(
    scene: Scene, cells_by_node: dict[NodeId, list[RoomCell]]
) -> dict[NodeId, list[RoomCell]]:
    """Return the rooms whose name or node matches the filter."""
    if not scene.filter:
        return cells_by_node
    return {
        name: [cell for cell in cells if matches_filter(scene.filter, f"{name} {cell.room}")]
        for name, cells in cells_by_node.items()
    }


def _paint_node_label(
    frame: Frame, scene: Scene, lane: NodeRoomsRow, x: int, label: str, *, wide: bool
) -> None:
    state = node_state(scene.view, lane.node, scene.now)
    bg = GROUND if lane.node == scene.selected else ""
    x = frame.text(x, lane.y, label, "title", bg=bg, bold=True) + 1
    x = frame.text(x, lane.y, state.glyph(scene.glyphs), state.theme_role, bg=bg, bold=True) + 1
    if wide:
        word = first_fitting((state.label, state.word), 9)
        frame.text(
            x,
            lane.y,
            word,
            "muted" if state.healthy else state.theme_role,
            bg=bg,
            bold=not state.healthy,
        )


def _paint_room_count(
    frame: Frame, scene: Scene, lane: NodeRoomsRow, right_x: int, cells: list[RoomCell]
) -> None:
    running = sum(1 for cell in cells if cell.mark not in ("left", "behind", "orphan"))
    down = 0 if running else sum(1 for cell in cells if cell.mark == "orphan")
    bg = GROUND if lane.node == scene.selected else ""
    count = f"{SETS[scene.glyphs].silent} {down:,}" if down else f"{running:,}"
    frame.text_right(right_x, lane.y, count, "dead" if down else "", bg=bg, bold=bool(down))
