"""The final Elixir design, and the parts of it that single slides explain.

Every room is drawn where `Quiz.Placement` puts it on the nodes `n1@127.0.0.1`, `n2@127.0.0.1` and
so on. A test compares `OWNERS` and `HOMES` with that module.
"""

from __future__ import annotations

from typing import Final

from talk.pictures.schematics.node_row import (
    DIMMED,
    Content,
    NodeRow,
    Transfer,
    node_columns,
    paint_stacked_tile,
)
from tui.draw.frame import Frame
from tui.draw.panel import Box
from tui.scene import Scene

Nodes = tuple[str, ...]
ROOM: Final = "room-7"
FIVE: Final = ("n1", "n2", "n3", "n4", "n5")
SIX: Final = (*FIVE, "n6")
SMALL_SIDE: Final = FIVE[3:]
LARGE_SIDE: Final = FIVE[:3]
AFTER_DRAIN: Final = FIVE[1:]
OWNERS: Final[dict[Nodes, Nodes]] = {
    FIVE: ("n1", "n5", "n3"),
    SMALL_SIDE: ("n5", "n4"),
    LARGE_SIDE: ("n1", "n3", "n2"),
    AFTER_DRAIN: ("n5", "n3", "n2"),
}
"""The owners of `ROOM` for each list of reachable nodes. The first owner is its home."""
HOMES: Final[dict[Nodes, Nodes]] = {
    FIVE: ("n3", "n1", "n1", "n2", "n1", "n3", "n1", "n2", "n2", "n5", "n1", "n2"),
    SIX: ("n3", "n1", "n6", "n2", "n1", "n6", "n1", "n2", "n2", "n5", "n1", "n2"),
}
"""The homes of room-1 to room-12, before and after a sixth node joins."""
_HOME_FILL: Final = "gossip"
_CLIENTS: Final = "clients ◀ “Got it”"


def _contents(nodes: Nodes, detail: str) -> dict[str, Content]:
    """Return what each of the reachable nodes does for `ROOM`."""
    home, *copies = OWNERS[nodes]
    contents = dict.fromkeys(nodes, Content(("other rooms", "")))
    contents |= dict.fromkeys(copies, Content(("replica",), detail, "done.bg"))
    contents[home] = Content((f"home of {ROOM}", "home"), detail, _HOME_FILL)
    return contents


def _replication(nodes: Nodes) -> Transfer:
    home, *copies = OWNERS[nodes]
    return Transfer(home, tuple(copies), "writes")


def _healed() -> NodeRow:
    home, duplicate = OWNERS[FIVE][0], OWNERS[SMALL_SIDE][0]
    contents = _contents(FIVE, "14 answers")
    contents[duplicate] = Content(("duplicate",), "stops", "warn")
    merge = Transfer(duplicate, (home,), "10 answers merge with the 4 at home")
    return NodeRow((contents,), _CLIENTS, (merge,))


def _drained() -> NodeRow:
    old_home, new_home = OWNERS[FIVE][0], OWNERS[AFTER_DRAIN][0]
    contents = {old_home: Content(("old home",), "drains", "warn")}
    contents |= _contents(AFTER_DRAIN, "answer B")
    hand_off = Transfer(old_home, (new_home,), "the room moves with its answers")
    return NodeRow((contents,), _CLIENTS, (hand_off,), focus=(old_home, new_home))


WHOLE: Final = NodeRow((_contents(FIVE, ""),), _CLIENTS, (_replication(FIVE),))
SPLIT: Final = NodeRow(
    (_contents(LARGE_SIDE, "4 answers"), _contents(SMALL_SIDE, "10 answers")),
    _CLIENTS,
    (_replication(SMALL_SIDE), _replication(LARGE_SIDE)),
)
HEALED: Final = _healed()
_BOTH_HOMES: Final = (OWNERS[SMALL_SIDE][0], OWNERS[LARGE_SIDE][0])
HOME: Final = WHOLE._replace(transfers=(), focus=OWNERS[FIVE])
DUPLICATE: Final = SPLIT._replace(transfers=(), focus=_BOTH_HOMES)
MERGE: Final = HEALED._replace(focus=_BOTH_HOMES)
DRAIN: Final = _drained()


def paint_join(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw each node above its rooms, with an arrow for each room that moves to the new node."""
    homes = zip(HOMES[FIVE], HOMES[SIX], strict=True)
    places = {f"room-{number}": pair for number, pair in enumerate(homes, 1)}
    moves = {room: (old, new) for room, (old, new) in places.items() if old != new}
    stayed = {name: [room for room in places if places[room] == (name, name)] for name in SIX}
    line_count = len(moves) + max(map(len, stayed.values()))
    header_rows = 3 if box.height >= line_count + 3 else 1
    pitch = 2 if box.height >= header_rows + 2 * line_count else 1
    spare_rows = max(0, box.height - header_rows - pitch * line_count)
    columns = node_columns(box._replace(y=box.y + spare_rows // 2, height=header_rows), [SIX])
    rows = range(columns["n1"].bottom + pitch - 1, box.bottom, pitch)
    for name, header in columns.items():
        label = name if name in FIVE else f"{name} joins"
        paint_stacked_tile(frame, scene, header, [label], "node.bg")
        for y, room in zip(rows[len(moves) :], stayed[name], strict=False):
            paint_stacked_tile(frame, scene, header._replace(y=y, height=1), [room], "done.bg")
    for y, (room, (old, new)) in zip(rows, moves.items(), strict=False):
        source, target = (columns[name]._replace(y=y, height=1) for name in (old, new))
        paint_stacked_tile(frame, scene, source, [room], DIMMED)
        frame.text(source.right, y, f"{'─' * (target.x - source.right - 1)}▶", "accent", bold=True)
        paint_stacked_tile(frame, scene, target, [room], _HOME_FILL)
