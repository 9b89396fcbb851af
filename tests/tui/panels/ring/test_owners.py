"""Tests that the ring diagram shows each partition's owner, and which partitions move when the
membership changes.
"""

from __future__ import annotations

import re
from collections import Counter
from math import atan2, tau

import pytest
from msgspec.structs import replace

from cluster.observe.state.data.placement import recent_ring_change
from cluster.observe.view.model import NodeView
from cluster.values.members import NodeId
from tests.tui.narrator import names, table
from tests.tui.observed_cluster import NAMES, ObservedCluster, even_layout
from tests.tui.story import QUIET, SECOND, with_selection
from tests.tui.tabs.ring_scenes import after_join, cluster_of, switch
from tui.draw.frame import Frame, style_by_id
from tui.draw.panel import Box
from tui.explain.ring_state import node_initials
from tui.panels.external.picture import paint_cluster_panel
from tui.panels.ring.cluster_panel import paint_ring_panel
from tui.scene import Scene
from tui.tabs.registry import paint_screen

FIVE, SIX = (table(tuple(names(count))) for count in (5, 6))


def panel(scene: Scene, width: int = 58, height: int = 27) -> Frame:
    """Draw the ring diagram without the marker that shows a key's position."""
    frame = Frame(width, height)
    paint = paint_cluster_panel if scene.view.observed.rings else paint_ring_panel
    paint(frame, replace(scene, followed_key=""), Box(0, 0, width, height))
    return frame


def marks(frame: Frame) -> list[tuple[str, str]]:
    """Return the text and the colour of each number around the ring diagram, clockwise from the
    top.
    """
    found: list[tuple[float, str, str]] = []
    for y, line in enumerate(frame.lines()[1:-1], 1):
        band = [match.start() for match in re.finditer("[⠁-⣿]", line)] or [frame.width]
        for match in re.finditer(r"[\d,]+", line):
            if not band[0] < match.start() < band[-1]:
                x = (match.start() + match.end() - frame.width) / 2
                turn = atan2(x, frame.height - 2 * y - 1) % tau
                found.append((turn, match[0], style_by_id(frame.inks[y][match.start()]).fg))
    return [(text, role) for _, text, role in sorted(found)]


def band_roles(frame: Frame) -> Counter[str]:
    cells = (
        cell
        for row in zip(frame.chars[:-1], frame.inks, strict=False)
        for cell in zip(*row, strict=True)
    )
    return Counter(style_by_id(ink).fg for char, ink in cells if "⠀" < char <= "⣿")


@pytest.mark.parametrize(("nodes", "size"), [(5, (38, 17)), (9, (58, 27))])
def test_without_a_key_each_node_shows_its_share(nodes: int, size: tuple[int, int]) -> None:
    frame = panel(replace(cluster_of(nodes), followed_key=""), *size)
    text, ring = "\n".join(frame.lines()[1:-1]), table(tuple(names(nodes)))
    owned = [sum(index in owners for owners in ring.owners) for index in range(nodes)]
    shares = re.findall(r"(?:owns (\d+)|(\d+) replicas)", text)
    assert sorted(int(short or long) for short, long in shares) == sorted(owned)


def test_join_highlights_the_moved_partitions_for_a_while() -> None:
    scene = after_join()
    frame = panel(scene)
    text, pairs = "\n".join(frame.lines()), list(zip(FIVE.owners, SIX.owners, strict=True))
    moved = [5 in new for new in SIX.owners]
    assert "n6 joined" in text
    assert f"n6 received {sum(moved)} of 192 replicas" in text
    changes = [sum((i in new) - (i in old) for old, new in pairs) for i in range(6)]
    drawn = re.findall(r"(gets|gives) (\d+)", text)
    assert sorted(int(n) if verb == "gets" else -int(n) for verb, n in drawn) == sorted(changes)
    roles = band_roles(frame)
    assert roles["accent"] / roles.total() == pytest.approx(sum(map(bool, moved)) / 64, abs=0.05)
    assert "accent" not in band_roles(panel(replace(scene, now=QUIET + 9 * SECOND)))


def test_node_that_only_catches_up_highlights_nothing() -> None:
    scene, later = after_join(), QUIET + 20 * SECOND
    first = scene.view.nodes[NodeId("n1")]
    slow = switch(replace(first, ring=table(("n1",)), ring_changed_at=0), 6, later)
    view = replace(scene.view, nodes={**scene.view.nodes, first.name: slow})
    assert recent_ring_change(view, SIX, QUIET) is not None
    assert recent_ring_change(view, SIX, later) is None


@pytest.mark.parametrize("size", [(80, 24), (90, 26)])
def test_small_ring_tab_shows_every_replica(size: tuple[int, int]) -> None:
    lines = paint_screen("ring", with_selection(cluster_of(5), partition=0), *size).lines()
    for index, name in enumerate(FIVE.members):
        (row,) = re.findall(f"│ {name} .([·■]{{63}})", "\n".join(lines))
        assert row == "".join("·■"[index in owners] for owners in FIVE.owners[1:])


def test_ring_changes_in_quick_succession_count_as_one() -> None:
    node = NodeView(NodeId("n1"), started_at=SECOND, ring=table(tuple(names(1))))
    node = switch(switch(node, 3, 2 * SECOND), 5, 3 * SECOND)
    assert node.previous_ring is None  # The cluster is starting.
    assert switch(switch(node, 6, 9 * SECOND), 7, 10 * SECOND).previous_ring == FIVE


@pytest.mark.parametrize(
    ("members", "expected"),
    [
        ("n2 n10", "2 10"),
        ("r27001 r27002", "1 2"),
        ("depot@10.77.0.1 depot@10.77.0.2", "1 2"),
        ("alpha@h beta@h", "a b"),
        ("alpha aorta beta", ""),
    ],
)
def test_owner_marks(members: str, expected: str) -> None:
    assert [*node_initials(tuple(map(NodeId, members.split()))).values()] == expected.split()


def test_external_ring_with_few_ranges_names_their_owners() -> None:
    cluster = ObservedCluster()
    cluster.rings = {"orders": even_layout(NAMES)}
    cluster.poll(2)
    owners = [",".join(str((i + k) % 4 + 1) for k in range(3)) for i in range(8)]
    assert [text for text, _ in marks(panel(cluster.scene()))] == owners


@pytest.mark.parametrize("size", [(80, 24), (120, 36)])
def test_ring_with_nothing_to_show_gives_way_to_the_diagnosis(size: tuple[int, int]) -> None:
    cluster = ObservedCluster([NodeId(f"depot@10.77.0.{number}") for number in (1, 2, 3)])
    cluster.rings = {"orders": even_layout(cluster.names)}
    cluster.poll(2)
    for screen in ("overview", "messages", "rooms", "key", "metrics"):
        text = "\n".join(paint_screen(screen, cluster.scene(), *size).lines())
        assert "⣿" not in text, screen
        assert not re.search(r"\w…[\d.]", text), screen
    text = "\n".join(paint_screen("overview", cluster.scene(), *size).lines())
    assert "Horde registry Shop.Registry" in text
    assert "Database orders, 8 shards × 3 copies" in text
