"""Reads the slices of a small ring from the screen, and compares them with the simulator's nodes."""

from __future__ import annotations

import re
from collections import Counter
from functools import cache
from math import atan2, hypot, tau

import pytest
from msgspec.structs import replace

from cluster.protocol.store.ring import partition_of
from cluster.util.glyphs import SETS, ascii_only
from tests.tui.picture import assert_golden_body, assert_known_roles
from tests.tui.tabs.overview.simulated import SimulatedCluster
from tests.tui.tabs.ring.nodes import running_nodes
from tui.draw.frame import ClickRegion, Frame, style_by_id
from tui.draw.panel import Box
from tui.explain.forecast import upcoming_events
from tui.panels.ring.band_panel import paint_band_panel
from tui.scene import Scene
from tui.tabs.registry import paint_screen
from tui.tabs.ring.screen import paint

pytestmark = pytest.mark.slow

SMALL, MEDIUM, LARGE = SIZES = (24, 17), (38, 22), (64, 36)
KILL, JOIN, REBUILD = ("kill n1", 2), ("add", 2), ("kill n1", 12)
SPLIT, LONG_SPLIT = ("split n1,n2", 5), ("split n1,n2", 18)


@cache
def cluster_after(*steps: str | int, nodes: int = 5, partitions: int = 8, replicas: int = 3):
    return SimulatedCluster(nodes, partitions=partitions, replicas=replicas).run(*steps)


def stored_by(cluster: SimulatedCluster) -> dict[int, set[str]]:
    """Return the running nodes that own each partition according to their own ring."""
    owners = {}
    for node in running_nodes(cluster):
        for partition, names in enumerate(node.placement.ring.owners):
            owners.setdefault(partition, set()).update({node.name}.intersection(names))
    return owners


def preference_lists(cluster: SimulatedCluster) -> list[list[str]]:
    node = next(iter(running_nodes(cluster)))
    return [list(names) for names in node.placement.ring.owners]


def panel(scene: Scene, size: tuple[int, int]) -> Frame:
    frame = Frame(*size)
    paint_band_panel(frame, scene, Box(0, 0, *size))
    return frame


class Reader:
    """Finds the slice of each name by its direction from the centre of the names."""

    def __init__(self, frame: Frame, partitions: int = 8) -> None:
        self.frame, self.partitions = frame, partitions
        self.names = sorted((hit for hit in frame.hits if isinstance(hit.target, str)), key=lambda hit: (hit.y, hit.x))  # fmt: skip
        self.rim = {
            (x, y): style_by_id(ink).fg
            for y, inks in enumerate(frame.inks[1:-1], start=1)
            for x, ink in enumerate(inks)
            if style_by_id(ink).fg in ("band", "warn", "bad") and frame.chars[y][x] not in " ┃|"
        }
        legend_y = min(y for y, line in enumerate(frame.lines()) if y and self._has_word(line))
        self.rim = {cell: role for cell, role in self.rim.items() if cell[1] < legend_y}
        rows = [y for _, y in self.rim]
        self.centre = frame.width / 2, (min(rows) + max(rows) + 1) / 2
        self.aspect = min(frame.width - 2, 2 * (max(rows) - min(rows) + 1)) / (max(rows) - min(rows) + 1)  # fmt: skip

    @staticmethod
    def _has_word(line: str) -> bool:
        return any(word in line for word in ("slice", "partition", "have", "has", "are", "replica"))

    def slice_at(self, x: float, y: float) -> int:
        angle = atan2(x - self.centre[0], (self.centre[1] - y) * self.aspect)
        return int(angle / tau % 1 * self.partitions)

    def regions(self, partition: int) -> list[ClickRegion]:
        return [h for h in self.names if self.slice_at(h.x + h.width / 2, h.y + 0.5) == partition]

    def text(self, hit: ClickRegion) -> str:
        return "".join(self.frame.chars[hit.y][hit.x : hit.x + hit.width]).strip()

    def slices(self) -> list[list[str]]:
        return [list(map(self.text, self.regions(p))) for p in range(self.partitions)]

    def rim_roles(self) -> list[str]:
        roles = [Counter() for _ in range(self.partitions)]
        for (x, y), role in self.rim.items():
            roles[self.slice_at(x + 0.5, y + 0.5)][role] += 1
        return [counts.most_common(1)[0][0] for counts in roles]


@pytest.mark.parametrize("size", SIZES)
@pytest.mark.parametrize("nodes", [3, 5, 8])
@pytest.mark.parametrize(
    ("glyphs", "colour"), [("braille", True), ("block", False), ("ascii", True)]
)
def test_slices_name_their_replicas_and_mark_a_killed_node(size, nodes, glyphs, colour) -> None:
    cluster = cluster_after(*KILL, nodes=nodes)
    frame = panel(replace(cluster.scene, glyphs=glyphs, colour=colour), size)
    reader, owners = Reader(frame), preference_lists(cluster)
    dead = f"{SETS[glyphs].dead}n1"
    assert reader.slices() == [[dead if n == "n1" else n for n in names] for names in owners]
    assert reader.rim_roles() == ["warn" if "n1" in names else "band" for names in owners]
    assert_known_roles(frame)
    assert glyphs != "ascii" or "?" not in ascii_only("".join(frame.lines()[1:]))


@pytest.mark.parametrize("size", [MEDIUM, LARGE])
@pytest.mark.parametrize(("partitions", "replicas"), [(8, 2), (4, 3), (2, 3)])
def test_smaller_rings_have_slices_too(size, partitions, replicas) -> None:
    cluster = cluster_after(partitions=partitions, replicas=replicas)
    assert Reader(panel(cluster.scene, size), partitions).slices() == preference_lists(cluster)


@pytest.mark.parametrize("size", SIZES)
@pytest.mark.parametrize("steps", [JOIN, REBUILD])
def test_only_the_replicas_that_moved_are_new(size, steps) -> None:
    before, cluster = preference_lists(cluster_after()), cluster_after(*steps)
    expected = [
        [name if name in old else f"+{name}" for name in new]
        for old, new in zip(before, preference_lists(cluster), strict=True)
    ]
    assert expected != preference_lists(cluster)
    assert Reader(panel(cluster.scene, size)).slices() == expected


@pytest.mark.parametrize("size", [MEDIUM, LARGE])
@pytest.mark.parametrize("steps", [SPLIT, LONG_SPLIT])
def test_names_stand_on_their_sides_of_the_wall(size, steps) -> None:
    cluster = cluster_after(*steps)
    reader = Reader(panel(cluster.scene, size))
    for partition, names in stored_by(cluster).items():
        regions = reader.regions(partition)
        assert {hit.target for hit in regions} == names
        for hit in regions:
            wall_x = hit.x + hit.width if hit.target in ("n1", "n2") else hit.x - 1
            assert reader.frame.chars[hit.y][wall_x] == "┃"


@pytest.mark.parametrize("size", SIZES)
def test_label_of_a_key_touches_the_names_of_its_slice_and_the_hub_is_empty(size) -> None:
    scene = cluster_after().scene
    keys = {partition_of(f"key{n}".encode(), 8): f"key{n}" for n in range(40, 0, -1)}
    assert len(keys) == 8
    for partition, key in keys.items():
        frame = panel(replace(scene, followed_key=key), size)
        reader = Reader(frame)
        ((y, line),) = [(y, line) for y, line in enumerate(frame.lines()) if "◆" in line]
        columns = set(range(line.index("◆") - 1, line.index(key) + len(key) + 1))
        touched = [
            hit
            for hit in reader.names
            if abs(hit.y - y) == 1 and columns.intersection(range(hit.x + 1, hit.x + 3))
        ]
        assert touched
        assert set(touched) <= set(reader.regions(partition))
        for hit in reader.names:
            offset = hit.x + hit.width / 2 - reader.centre[0], 2 * (hit.y + 0.5 - reader.centre[1])
            assert hypot(*offset) > 4


@pytest.mark.parametrize("selected", ["n1", "n2"])
def test_selection_changes_only_the_names_of_that_node(selected) -> None:
    scene = cluster_after(*KILL).scene
    plain, lit = panel(scene, MEDIUM), panel(replace(scene, selected=selected), MEDIUM)
    changed = {
        (x, y)
        for y in range(plain.height)
        for x in range(plain.width)
        if plain.inks[y][x] != lit.inks[y][x]
    }
    regions = [hit for hit in lit.hits if hit.target == selected]
    assert changed == {(x, hit.y) for hit in regions for x in range(hit.x, hit.x + hit.width)}
    assert {style_by_id(lit.inks[y][x]).mark for x, y in changed} == {"link"}


def ownership_cells(frame: Frame) -> dict[str, list[str]]:
    """Return the cells of each node's row in the Ownership table."""
    lines = frame.lines()
    top = next(y for y, line in enumerate(lines) if "Ownership" in line)
    left = lines[top].index("Ownership")
    columns = [lines[top + 1].index(f"#{partition}", left) for partition in range(8)]
    rows = [h for h in frame.hits if h.y > top and h.x == left and isinstance(h.target, str)]
    margin = (columns[1] - columns[0] - 2) // 2
    return {
        hit.target: [lines[hit.y][x - margin : x + 2 + margin].strip() for x in columns]
        for hit in rows
    }


@pytest.mark.parametrize("size", [(80, 24), (120, 36), (200, 55)])
@pytest.mark.parametrize("steps", [JOIN, REBUILD])
def test_ownership_shows_from_where_and_to_where_replicas_moved(size, steps) -> None:
    before, cluster = preference_lists(cluster_after()), cluster_after(*steps)
    after, frame = preference_lists(cluster), paint(cluster.scene, *size)
    cells = ownership_cells(frame)
    assert cells.keys() == {name for names in before + after for name in names}
    for name, row in cells.items():
        for cell, old, new in zip(row, before, after, strict=True):
            marks = {
                (True, True): "▇◆",
                (True, False): "-",
                (False, True): "+",
                (False, False): "·",
            }
            assert cell[0] in marks[name in old, name in new]
    assert "Replicas per node" not in "\n".join(frame.lines())


@pytest.mark.parametrize("size", [(80, 24), (120, 36)])
def test_ring_tab_with_slices(size) -> None:
    assert_golden_body(f"ring-slices-{size[0]}x{size[1]}", paint(cluster_after(*JOIN).scene, *size))


@pytest.mark.parametrize("fault", ["kill n4", "split n1,n2"])
def test_forecast_names_only_the_nodes_that_get_a_replica(fault: str) -> None:
    cluster = SimulatedCluster(partitions=8).run(fault, 6)
    (text,) = (each.what for each in upcoming_events(cluster.scene) if each.stage == "rebuilt")
    survivor = next(node for node in running_nodes(cluster) if node.name == "n5")
    before = survivor.placement.ring.owners
    cluster.run(10)
    after = survivor.placement.ring.owners
    receivers = {name for old, new in zip(before, after, strict=True) for name in new if name not in old}  # fmt: skip
    assert set(re.findall(r"n\d", text)) - set(re.findall(r"n\d", fault)) == receivers


def test_a_sixth_node_leaves_room_for_the_slices_in_a_small_terminal() -> None:
    scene = cluster_after(*JOIN).scene
    frame = paint_screen("overview", scene, 80, 24)
    names = [hit for hit in frame.hits if isinstance(hit.target, str) and hit.x < SMALL[0]]
    assert len(names) == 24
