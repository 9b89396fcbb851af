"""Compares the mark of a key's hash with that hash, which the tests compute from its definition."""

from __future__ import annotations

from fractions import Fraction
from functools import cache
from hashlib import blake2b
from itertools import product
from math import atan2, tau

import pytest
from msgspec.structs import replace

from cluster.observe.state.data.placement import hash_position_text
from tests.tui.tabs.overview.simulated import SimulatedCluster
from tests.tui.tabs.step_pictures import LARGE, SMALL, assert_paints_at_any_size, in_step
from tui.draw.frame import Frame
from tui.draw.panel import Box
from tui.guided import StepPicture
from tui.panels.ring.band_panel import paint_band_panel
from tui.scene import Scene
from tui.tabs.registry import paint_screen

pytestmark = pytest.mark.slow

KEYS = [f"key{number}" for number in range(60)]
PANEL_SIZES = (24, 15), (38, 22)
"""The sizes of the Overview's Ring panel at 80x24 and at 120x36."""


def position(key: str) -> Fraction:
    return Fraction(int(blake2b(key.encode(), digest_size=4).hexdigest(), 16), 2**32)


@cache
def cluster_scene(partitions: int) -> Scene:
    return SimulatedCluster(5, partitions=partitions).scene


def marking(key: str, partitions: int = 8) -> Scene:
    scene = replace(cluster_scene(partitions), followed_key=key)
    return in_step(scene, StepPicture(marks_hash=True))


def panel(scene: Scene, size: tuple[int, int]) -> Frame:
    frame = Frame(*size)
    paint_band_panel(frame, scene, Box(0, 0, *size))
    return frame


def turn_of_mark(frame: Frame) -> float:
    """Return the direction of the outermost ◆ from the centre of the band, in turns."""
    cells = list(product(range(1, frame.width - 1), range(1, frame.height - 1)))
    band = [(x, y) for x, y in cells if "⠀" < frame.chars[y][x] <= "⣿"]
    rows = [y for _, y in band]
    centre_x, centre_y = (frame.width - 1) / 2, (min(rows) + max(rows)) / 2
    marks = [(x - centre_x, 2 * (centre_y - y)) for x, y in cells if frame.chars[y][x] == "◆"]
    return atan2(*max(marks, key=lambda mark: mark[0] ** 2 + mark[1] ** 2)) / tau % 1


@pytest.mark.parametrize("partitions", [1, 8, 11, 64, 1024])
def test_figure_is_near_the_hash_and_in_its_partition(partitions: int) -> None:
    for key in (f"key{number}" for number in range(2000)):
        figure = Fraction(hash_position_text(key, partitions).removesuffix("%")) / 100
        assert abs(figure - position(key)) < Fraction(1, 100)
        assert int(figure * partitions) == int(position(key) * partitions)


@pytest.mark.parametrize(("partitions", "size"), list(product((8, 64), PANEL_SIZES)))
def test_mark_is_at_the_hash(partitions: int, size: tuple[int, int]) -> None:
    for key in KEYS:
        frame, figure = panel(marking(key, partitions), size), hash_position_text(key, partitions)
        text = "\n".join(frame.lines())
        turn = turn_of_mark(frame)
        assert abs((turn - position(key) + 0.5) % 1 - 0.5) < 0.04, text
        if partitions == 8:
            assert int(turn * partitions) == int(position(key) * partitions), text
        assert f"hash({key}) = {figure}" in text
        assert text.count(figure) >= 2, text
        assert "0%" in frame.lines()[1], text


def test_marks_cover_no_name() -> None:
    for key, size in product(KEYS, PANEL_SIZES):
        frame = panel(marking(key), size)
        names = [hit for hit in frame.hits if isinstance(hit.target, str)]
        assert names
        for hit in names:
            assert "".join(frame.chars[hit.y][hit.x : hit.x + hit.width]).strip() == hit.target


def test_overview_has_the_marks_only_in_their_step() -> None:
    scene = marking("demo/cart")
    large, small = ("\n".join(paint_screen("overview", scene, *s).lines()) for s in (LARGE, SMALL))
    assert "hash(demo/cart) = 44% of the ring" in large
    assert "hash(…/cart) = 44%" in small
    assert all("◆ 44%" in text and "0% ▶" in text for text in (large, small))
    other_step = paint_screen("overview", in_step(scene, StepPicture()), *LARGE)
    assert "%" not in "".join(other_step.lines())


@pytest.mark.parametrize("partitions", [8, 64])
def test_marks_are_painted_at_any_size(partitions: int) -> None:
    assert_paints_at_any_size("ring", marking("demo/cart", partitions))
