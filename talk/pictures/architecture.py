"""Schematic diagrams of the architecture at each stop of the talk.

The diagrams show no live data. The designs with a master are drawn on a grid of three rows of
tiles, and requests flow along the arrows from the clients. A strip of the stops so far shows how
the design has evolved.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from cluster.config import RingConfig
from cluster.protocol.store.ring import build_ring
from cluster.util.glyphs import SETS
from cluster.values.members import NodeId
from talk.pictures.bars import PICTURE_MIN
from talk.pictures.schematics import final_design
from talk.pictures.schematics.node_row import Content, NodeRow, paint_node_row
from talk.pictures.schematics.partial_view import paint_partial_view
from tui.draw.frame import Frame
from tui.draw.panel import Box
from tui.draw.tiles import MASTER_FILL, paint_centred, paint_outline, paint_tile
from tui.pictures.cluster.diagram import Arrow, ClusterDiagram
from tui.pictures.cluster.painter import draw_cluster
from tui.pictures.node_box import NodeBox
from tui.pictures.ring.band import Arc, ReplicaMark, RingSegment
from tui.scene import Scene, supports_half_blocks

DiagramCaption = str
STRIP: Final = {
    "single": "one node",
    "master": "master",
    "standby": "failover",
    "majority": "majority",
    "ring": "masterless",
    "partial-views": "partial views",
}
"""The label of each stop in the strip."""
_FINAL_STOP: Final = ("masterless", "sloppy-quorum", "healed")
"""The diagrams of the final Elixir design, which share their place in the strip with `ring`."""
_PARTS: Final = {
    "home": "computed homes",
    "join": "computed homes",
    "duplicate": "merging rooms",
    "merge": "merging rooms",
    "drain": "draining a node",
}
"""The part of the final design that each diagram explains."""
WIDTH_MIN: Final = 60
_BESIDE_FIGURES: Final = ("fan-out", "join", "merge", "partial-views")
"""The diagrams that are narrow enough for a figure beside them on 80 columns."""
ROWS_MIN: Final = 7
_CLIENTS, _NODE, _MASTER = "accent", "node.bg", MASTER_FILL


class _GridPainter:
    """A painter for tiles and arrows on a grid of three rows and three columns."""

    def __init__(self, frame: Frame, scene: Scene, box: Box, dead_node: str) -> None:
        self.frame, self.scene, self.box, self.down = frame, scene, box, dead_node
        self.tile_rows = next((rows for rows in (5, 3) if 3 * rows <= box.height), 1)
        self.pitch = max(self.tile_rows, min(self.tile_rows + 2, box.height // 3))
        self.top = box.y + (box.height - 2 * self.pitch - self.tile_rows) // 2

    def cell_box(self, column: int, row: int) -> Box:
        width = min(20, self.box.width // 5)
        step = (self.box.width - width) // 2
        return Box(self.box.x + column * step, self.top + row * self.pitch, width, self.tile_rows)

    def draw_tile(self, box: Box, name: str, subtitle: str = "", fill: str = _NODE) -> Box:
        if name == self.down:
            paint_outline(
                self.frame, box, [f"{SETS[self.scene.glyphs].dead} {name}", "dead"], "bad"
            )
        else:
            paint_tile(
                self.frame,
                box,
                [name, subtitle],
                fill,
                half_blocks=supports_half_blocks(self.scene),
            )
        return box

    def draw_arrows(
        self,
        source: Box,
        targets: Sequence[Box],
        label: str,
        style: str = "accent",
        *,
        is_lost: bool = False,
    ) -> None:
        """Draw an arrow that leaves `source` on the right and branches to every target."""
        style = "bad" if is_lost else style
        start, end, y = source.right + 1, targets[0].x - 2, _middle_y(source)
        rows = [_middle_y(target) for target in targets]
        fork, top, bottom = end - 3, min(y, *rows), max(y, *rows)
        self.frame.text(start, y, "─" * (fork - start), style)
        for row in range(top, bottom + 1):
            ends = (row > top, row < bottom, row == y, row in rows)
            self.frame.text(fork, row, _junction_char(*ends), style)
        head = SETS[self.scene.glyphs].dead if is_lost else "▶"
        for row in rows:
            self.frame.text(fork + 1, row, f"──{head}", style, bold=True)
        if len(label) <= fork - start:
            paint_centred(self.frame, Box(start, y, fork - start, 1), y - 1, label, style)

    def draw_vertical_link(self, upper: Box, lower: Box, label: str, style: str) -> None:
        """Draw a dashed vertical line between two tiles."""
        x = upper.x + upper.width // 2
        for y in range(upper.bottom, lower.y):
            self.frame.text(x, y, "┆", style)
        if lower.y > upper.bottom:
            self.frame.text(x + 2, (upper.bottom + lower.y - 1) // 2, label, style)


def _middle_y(box: Box) -> int:
    return box.y + box.height // 2


def _junction_char(up: bool, down: bool, left: bool, right: bool) -> str:
    """Return the box-drawing character that has arms in the given directions."""
    return " ───│╭╮┬│╰╯┴│├┤┼"[8 * up + 4 * down + 2 * left + right]


def _paint_single_node(grid: _GridPainter) -> DiagramCaption:
    area = grid.box
    grid = _GridPainter(grid.frame, grid.scene, area.inset(0, 1), grid.down)  # Inside the outline.
    clients = grid.draw_tile(grid.cell_box(0, 1), "clients", fill=_CLIENTS)
    supervisors = [grid.cell_box(1, row) for row in range(3)]
    rooms = [grid.cell_box(2, row) for row in range(3)]
    rooms = [room._replace(x=room.x - 3) for room in rooms]
    top, bottom = max(area.y, rooms[0].y - 1), min(area.bottom, rooms[2].bottom + 1)
    left = supervisors[0].x - 3
    machine = Box(left, top, rooms[0].right + 3 - left, bottom - top)
    is_down = grid.down == "n1"
    paint_outline(grid.frame, machine, [], "bad" if is_down else "good")
    name = " n1 is dead " if is_down else " n1: one machine "
    grid.frame.text(machine.x + 2, machine.y, name, "bad" if is_down else "good", bold=True)
    fill = "bar.bg" if is_down else _NODE
    for number, (supervisor, room) in enumerate(zip(supervisors, rooms, strict=True), 1):
        grid.draw_tile(supervisor, "supervisor", fill=fill)
        grid.draw_tile(room, f"room {number}", fill=fill)
        grid.draw_arrows(supervisor, [room], "restarts", "faint" if is_down else "gossip")
    grid.draw_arrows(
        clients,
        [machine._replace(y=clients.y, height=clients.height)],
        "",
        is_lost=is_down,
    )
    if is_down:
        return "One node is a single point of failure: nothing is left to restart it."
    return "Each room has its own supervisor, which restarts it after a crash."


def _paint_master(grid: _GridPainter) -> DiagramCaption:
    is_down = grid.down == "n1"
    clients = grid.draw_tile(grid.cell_box(0, 1), "clients", fill=_CLIENTS)
    master = grid.draw_tile(grid.cell_box(1, 1), "n1", "master", _MASTER)
    workers = [grid.draw_tile(grid.cell_box(2, row), f"n{row + 2}", "worker") for row in range(3)]
    grid.draw_arrows(clients, [master], "answers", is_lost=is_down)
    grid.draw_arrows(master, workers, "routes", "thread" if is_down else "accent")
    if is_down:
        return "The master is a single point of failure."
    return "Every request goes through the master."


def _paint_standby(grid: _GridPainter) -> DiagramCaption:
    has_failed_over = grid.down == "n1"
    clients = grid.draw_tile(grid.cell_box(0, 1), "clients", fill=_CLIENTS)
    master = grid.draw_tile(grid.cell_box(1, 0), "n1", "master", _MASTER)
    role, fill = ("master", _MASTER) if has_failed_over else ("follower", "done.bg")
    standby = grid.draw_tile(grid.cell_box(1, 2), "n2", role, fill)
    others = [
        grid.draw_tile(grid.cell_box(2, row), f"n{row + 3}", "follower", "done.bg")
        for row in range(3)
    ]
    active = standby if has_failed_over else master
    grid.draw_arrows(clients, [active], "answers")
    grid.draw_arrows(active, others, "writes")
    if has_failed_over:
        grid.draw_vertical_link(master, standby, "timeout", "bad")
        return "Failover: the follower promotes itself after a timeout."
    grid.draw_vertical_link(master, standby, "monitors", "gossip")
    return "If the master is silent, the first follower in line takes over."


def _paint_network_split(grid: _GridPainter, *, by_majority: bool) -> None:
    """Draw a network split of two against three nodes, with clients on both sides."""
    half = (grid.box.width - 6) // 2
    wall = grid.box.x + grid.box.width // 2
    for y in range(grid.top, grid.cell_box(0, 2).bottom):
        grid.frame.text(wall - 1, y, "##" if grid.scene.glyphs == "ascii" else "▐▌", "bad")
    width = min(20, (half - 2) // 2)
    for left, names in ((grid.box.x, ("n1", "n2")), (wall + 3, ("n3", "n4", "n5"))):
        rejects = by_majority and len(names) == 2
        columns = (left + half // 2 - width - 1, left + half // 2 + 1)
        cells = [grid.cell_box(0, row)._replace(width=width) for row in range(3)]
        clients = grid.draw_tile(cells[0]._replace(x=columns[0]), "clients", fill=_CLIENTS)
        role = "no quorum" if rejects else "master"
        fill = "done.bg" if rejects else _MASTER
        leader = grid.draw_tile(cells[1]._replace(x=columns[0]), names[0], role, fill)
        for x, name in zip(columns, names[1:], strict=False):
            role = "no quorum" if rejects else ""
            grid.draw_tile(cells[2]._replace(x=x), name, role, "done.bg" if rejects else _NODE)
        reply, colour = ("“Try again”", "warn") if rejects else ("“Got it”", "good")
        grid.frame.text(columns[1], _middle_y(clients), f"◀ {reply}", colour, bold=True)
        grid.frame.text(columns[1], _middle_y(leader), f"{len(names)} of 5 nodes", "muted")
        if leader.y > clients.bottom:
            grid.frame.text(clients.x + width // 2, leader.y - 1, "▼", "accent")


def _paint_split_brain(grid: _GridPainter) -> DiagramCaption:
    _paint_network_split(grid, by_majority=False)
    return "Split brain: the network is cut, and both masters acknowledge writes."


def _paint_quorum(grid: _GridPainter) -> DiagramCaption:
    player = grid.draw_tile(grid.cell_box(0, 1), "player", fill=_CLIENTS)
    room = grid.draw_tile(grid.cell_box(1, 1), "room")
    signs = SETS[grid.scene.glyphs]
    states = [(signs.yes, "good")] * 2 + [("(late)", "done.bg")]
    replicas = [
        grid.draw_tile(grid.cell_box(2, row), f"replica {row + 1}", text, fill)
        for row, (text, fill) in enumerate(states)
    ]
    grid.draw_arrows(player, [room], "answer B")
    grid.draw_arrows(room, replicas, "write B")
    gap = Box(player.right, player.y, room.x - player.right, 1)
    paint_centred(grid.frame, gap, _middle_y(player) + 1, "◀ “Got it”", "good", bold=True)
    return "Send the write to three replicas, and acknowledge it after two."


def _paint_majority(grid: _GridPainter) -> DiagramCaption:
    _paint_network_split(grid, by_majority=True)
    return "Only the side with a majority (a quorum) acknowledges writes."


def _paint_glossary_and_get_free_area(
    grid: _GridPainter, definitions: Sequence[tuple[str, str]]
) -> Box:
    """Draw terms and their explanations on the right side of the grid.

    Return the area to their left, which is reserved for a circular diagram.
    """
    box = grid.box
    notes_width = max(len(text) for note in definitions for text in note)
    width = min(box.width - notes_width - 3, 2 * box.height + 8)
    left = box.x + max(0, (box.width - width - notes_width - 3) // 2)
    pitch = max(1, min(4, (box.height + 1) // len(definitions)))
    y = box.y + (box.height - pitch * (len(definitions) - 1) - 1) // 2
    for term, explanation in definitions:
        grid.frame.text(left + width + 3, y, term, "accent", bold=True)
        if pitch > 1:
            grid.frame.text(left + width + 3, y + 1, explanation)
        y += pitch
    return Box(left, box.y, width, box.height)


def _paint_ring(grid: _GridPainter) -> DiagramCaption:
    notes = (
        ("Gossip", "spreads the member list"),
        ("Hashing", "maps each key to 3 replicas"),
        ("Quorum", "2 of 3 acknowledge a write"),
        ("Hints and anti-entropy", "repair a replica that was down"),
    )
    box, scene = _paint_glossary_and_get_free_area(grid, notes), grid.scene
    names = tuple(NodeId(f"n{number}") for number in range(1, 6))
    # Few partitions leave room for the names of their replicas.
    owners = build_ring(names, 8, 3, RingConfig().load_slack).owners
    segments: list[RingSegment] = []
    for partition, replicas in enumerate(owners):
        marks = tuple(
            ReplicaMark(name, name, name[1:], "failed" if name == grid.down else "up")
            for name in replicas
        )
        segments.append(RingSegment(partition / len(owners), replicas[0], replicas=marks))
    nodes = tuple(
        NodeBox(name, name, "down", SETS[scene.glyphs].dead, "dead")
        if name == grid.down
        else NodeBox(name, name)
        for name in names
    )
    drawing = ClusterDiagram(
        sides=(nodes,),
        arcs=(Arc("band"),) * len(owners),
        segments=tuple(segments),
        arrows=tuple(Arrow("n1", name, "", "accent", name == grid.down) for name in ("n3", "n4")),
        glyphs=scene.glyphs,
        colour=scene.colour,
    )
    grid.frame.paste(draw_cluster(drawing, box.width, box.height), box.x, box.y)
    return "No master: any node can take any request."


def _paint_join(grid: _GridPainter) -> DiagramCaption:
    final_design.paint_join(grid.frame, grid.scene, grid.box)
    return "Rooms move only to the new node. The others stay."


def _paint_partial_view(grid: _GridPainter) -> DiagramCaption:
    paint_partial_view(grid.frame, grid.scene, grid.box)
    return "Each node links to about 5 others, not to all."


_Painter = Callable[[_GridPainter], DiagramCaption]


def _node_row_painter(row: NodeRow, caption: DiagramCaption) -> _Painter:
    def paint(grid: _GridPainter) -> DiagramCaption:
        paint_node_row(grid.frame, grid.scene, grid.box, row)
        return caption

    return paint


_FAN_OUT: Final = NodeRow(
    (dict.fromkeys(("n2", "n3", "n4", "n5"), Content(("60 viewers",), fill="done.bg")),),
    "n1 sends the question",
    message="1 message",
)
_PAINTERS: Final[dict[str, _Painter]] = {
    "single": _paint_single_node,
    "master": _paint_master,
    "fan-out": _node_row_painter(_FAN_OUT, "Each node passes its message on to its viewers."),
    "standby": _paint_standby,
    "split-brain": _paint_split_brain,
    "quorum": _paint_quorum,
    "majority": _paint_majority,
    "masterless": _node_row_painter(
        final_design.WHOLE, "Five equal nodes. Each room has a home, and two more replicas."
    ),
    "sloppy-quorum": _node_row_painter(
        final_design.SPLIT,
        "Each side has a home, and says “Got it” when two nodes have the answer.",
    ),
    "healed": _node_row_painter(
        final_design.HEALED, "After the heal, the answers of both sides merge at the home."
    ),
    "home": _node_row_painter(
        final_design.HOME, "No master has a list. How does a node find the home and the replicas?"
    ),
    "join": _paint_join,
    "duplicate": _node_row_painter(
        final_design.DUPLICATE, "Each side picks its own replicas, so the room runs twice."
    ),
    "merge": _node_row_painter(
        final_design.MERGE, "The duplicate sends its answers home, and stops."
    ),
    "drain": _node_row_painter(
        final_design.DRAIN, "A node that leaves first sends each room to its next home."
    ),
    "ring": _paint_ring,
    "partial-views": _paint_partial_view,
}
"""The painter of each stop. A painter returns the sentence that explains its diagram."""


def paint_architecture(
    scene: Scene, architecture: str, width: int, height: int, *, dead_node: str = ""
) -> Frame | None:
    """Draw the diagram of the architecture named by `architecture`.

    The node named by `dead_node` is drawn as dead. Return None if the diagram doesn't fit.
    """
    width_min = PICTURE_MIN if architecture in _BESIDE_FIGURES else WIDTH_MIN
    if width < width_min or height < ROWS_MIN:
        return None
    frame = Frame(width, height)
    gap = 1 if height >= 19 else 0
    strip_gap = 1 if height >= 14 else 0
    margin = max(0, width - 100) // 2
    box = Box(margin, 0, width - 2 * margin, height - 2 - gap - strip_gap)
    sentence = _PAINTERS[architecture](_GridPainter(frame, scene, box, dead_node))
    paint_centred(frame, box, box.bottom + gap, sentence, "title", bold=True)
    if len(labels := _strip_labels(architecture)) > 1:
        _paint_strip(frame, height - 1, labels)
    return frame


def _strip_labels(architecture: str) -> list[str]:
    """Return the stops up to a diagram's own. The audience doesn't know the later names yet."""
    if architecture in _PARTS:
        return ["the masterless design", _PARTS[architecture]]
    stop = "ring" if architecture in _FINAL_STOP else architecture
    if stop not in STRIP:
        return []
    return list(STRIP.values())[: list(STRIP).index(stop) + 1]


def _paint_strip(frame: Frame, y: int, labels: list[str]) -> None:
    width = sum(len(label) + 3 for label in labels) - 1
    if width > frame.width:
        _paint_strip(frame, y, labels[1:])
        return
    x = (frame.width - width) // 2
    *earlier, current = labels
    for label in earlier:
        x = frame.text(x, y, f" {label} ", "muted")
        x = frame.text(x, y, "›", "faint")
    frame.text(x, y, f" {current} ", "badge", bg="accent", bold=True)
