"""Tests that a dashboard panel draws its border intact and never clips a label."""

import pytest

from tests.tui.picture import target_at
from tui.draw.frame import Button, Frame
from tui.draw.panel import Box, paint_panel


def draw(width):
    frame = Frame(width, 3)
    content = paint_panel(
        frame,
        Box(0, 0, width, 3),
        "Ring",
        tab="ring",
        subtitle="64 partitions",
        status=("35 of 64 degraded", "35 degraded"),
        legend=([("first", "muted")], [("second entry", "muted")]),
    )
    return frame, content


@pytest.mark.parametrize(
    ("width", "top"),
    [
        (46, "╭ 2 Ring 64 partitions ── 35 of 64 degraded ─╮"),
        (32, "╭ 2 Ring ── 35 of 64 degraded ─╮"),
        (26, "╭ 2 Ring ── 35 degraded ─╮"),
        (14, "╭ 2 Ring ────╮"),
    ],
)
def test_border_drops_the_subtitle_and_then_shortens_the_status(width, top):
    assert draw(width)[0].lines()[0] == top


def test_legend_leaves_out_entries_that_do_not_fit():
    assert draw(14)[0].lines()[2] == "╰ first ─────╯"


def test_corners_survive_at_every_width():
    for width in range(4, 60):
        lines = draw(width)[0].lines()
        assert [line[0] + line[-1] for line in lines] == ["╭╮", "││", "╰╯"], width


def test_title_opens_its_tab_and_content_has_a_margin():
    frame, content = draw(46)
    assert target_at(frame, 5, 0) == Button("ring")
    assert content == Box(2, 1, 42, 1)


def test_splits_never_leave_the_box():
    box = Box(2, 3, 10, 5)
    assert box.split_top(9) == (box, Box(2, 8, 10, 0))
    assert box.split_bottom(2) == (Box(2, 3, 10, 3), Box(2, 6, 10, 2))
    assert box.split_left(4) == (Box(2, 3, 4, 5), Box(6, 3, 6, 5))
