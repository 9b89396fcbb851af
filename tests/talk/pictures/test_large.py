"""Pictures for a hall: what is wrong is bright, what stops is seen to stop, every room has its tile."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.facts import FaultInjected
from cluster.membership.members import NodeId
from talk.pictures.beliefs import paint_beliefs
from talk.pictures.failure import LARGE_NAMES, paint_failure
from talk.pictures.letters import large, render_line
from talk.pictures.nodes import chart_maximum, paint_nodes
from talk.pictures.rooms import paint_tiles
from tests.tui.picture import assert_known_roles
from tests.tui.rooms_story import CALM, EMPTYING, HOME_AGAIN, TWINS, fallen, thousand, twins
from tests.tui.rooms_story import scene_at as rooms_at
from tests.tui.story import (
    DEAD,
    KILLED,
    MS,
    RECOVERED,
    SECOND,
    START,
    STARTED,
    Teller,
    lively,
    paused_story,
    scene_at,
)
from tui.draw.frame import Frame, ink_at
from tui.scene import Scene
from tui.view.model import LAB

BRIGHT = ("suspect", "dead", "bad")


def on(frame: Frame, ground: str) -> str:
    """All that is written on this ground, row by row."""
    rows = (
        "".join(c if ink_at(i).bg == ground else " " for c, i in zip(chars, inks, strict=True))
        for chars, inks in zip(frame.chars, frame.inks, strict=True)
    )
    return " ".join(" ".join(rows).split())


def beliefs(at: int, width: int = 62, height: int = 32) -> Frame:
    frame = paint_beliefs(scene_at(at), width, height)
    assert frame is not None
    return frame


def tiles(scene: Scene, width: int = 114, height: int = 18) -> Frame:
    frame = paint_tiles(scene, width, height)
    assert frame is not None
    return frame


@pytest.mark.parametrize(("width", "height"), [(62, 32), (74, 9), (50, 6)])
def test_a_column_of_the_matrix_turns_when_its_node_dies(width: int, height: int) -> None:
    calm, fallen_ = beliefs(KILLED - SECOND, width, height), beliefs(DEAD, width, height)
    assert on(calm, "track").count("●") == 20, "five nodes, each of four others"
    assert not [ground for ground in BRIGHT if on(calm, ground)]
    assert on(fallen_, "dead") == "✕ ✕ ✕ ✕", "n4, by each of the four that are left"
    assert on(fallen_, "track").count("●") == 12
    assert "○" in "".join(fallen_.lines()), "the row of n4 says nothing any more"


def test_a_cut_cable_is_seen_as_long_as_both_ends_believe_in_each_other() -> None:
    def cut(teller: Teller) -> None:
        teller.say(LAB, START + 3 * SECOND, FaultInjected("cut", NodeId("n1"), (NodeId("n3"),)))

    frame = paint_beliefs(scene_at(START + 4 * SECOND, lambda: lively(cut)), 62, 32)
    assert frame is not None
    assert on(frame, "title") == "cut cut"
    assert any("cut cable" in row for row in frame.lines())


def test_who_answers_a_suspicion_is_bright_for_a_moment_and_has_no_number_afterwards() -> None:
    answered = KILLED + 2_400 * MS
    woken, later = (scene_at(at, paused_story) for at in (answered, answered + 7 * SECOND))
    frames = [paint_beliefs(scene, 62, 32) for scene in (woken, later)]
    assert [on(frame, "alive") for frame in frames if frame] == ["✓ ✓ ✓", ""], (
        "of all who had doubts"
    )
    assert frames[1] is not None
    assert not any(figure in on(frames[1], "track") for figure in "123456789")


def test_a_moment_of_many_reads_does_not_flatten_what_players_got() -> None:
    usual = [10.0] * 30
    assert chart_maximum([usual, usual]) == 10.0
    assert chart_maximum([[*usual, 900.0], [None, 0.0]]) == 20.0
    assert chart_maximum([[None], []]) == 1.0


def test_a_node_that_died_is_dark_and_the_word_for_it_is_large() -> None:
    nodes = paint_nodes(scene_at(STARTED - SECOND), 62, 32)
    rooms = tiles(rooms_at(EMPTYING + 9 * SECOND, fallen))
    for frame, said in ((nodes, "dead"), (rooms, "gone")):
        dark = [ink_at(ink).fg for row in frame.inks for ink in row]
        assert any(role.startswith("owner") and role.endswith("c") for role in dark)
        assert said in frame.words
        word = render_line(said, 20) or [""]
        assert any(word[0].rstrip() in row for row in frame.lines())


def test_where_squares_would_be_too_small_there_are_none() -> None:
    assert paint_beliefs(scene_at(DEAD), 62, 5) is None
    assert paint_beliefs(scene_at(DEAD), 22, 32) is None


@pytest.mark.wording
def test_the_curve_of_a_node_that_fell_ends_in_dashes_and_it_has_no_rate() -> None:
    for width, height in ((62, 32), (74, 11), (74, 7)):
        frame = paint_nodes(scene_at(STARTED - SECOND), width, height)
        rows = frame.lines()
        assert any("✕ dead" in row for row in rows) or "dead" in frame.words
        assert len([row for row in rows if "╌╌╌" in row]) == 1
        rates = [row.split()[-1] for row in rows if row.split() and row.split()[-1].isdecimal()]
        assert len(rates) == 4, "of the four that answer"
        assert any("hint" in row for row in rows), "who keeps something for it says so at any size"
    assert "╌" not in "".join(paint_nodes(scene_at(KILLED - SECOND), 62, 32).lines())


@pytest.mark.parametrize(("width", "height"), [(114, 18), (114, 12), (74, 9)])
@pytest.mark.wording
def test_every_room_has_one_tile_in_the_colour_of_its_node(width: int, height: int) -> None:
    calm = tiles(rooms_at(CALM, fallen), width, height)
    numbers = sorted(int(n) for owner in range(5) for n in on(calm, f"owner{owner}").split())
    assert numbers == list(range(1, 41))
    assert "40 rooms, a tile each" in calm.lines()[-1]


@pytest.mark.wording
def test_a_room_that_has_just_come_is_white_for_a_moment() -> None:
    assert not on(tiles(rooms_at(CALM, fallen)), "title")
    assert on(tiles(rooms_at(EMPTYING, fallen)), "title")
    assert "█ has just opened here" in tiles(rooms_at(EMPTYING, fallen)).lines()[-1]
    assert not on(tiles(rooms_at(HOME_AGAIN + 7 * SECOND, fallen)), "title")


@pytest.mark.wording
def test_what_runs_twice_has_two_tiles_with_a_sign_and_a_word() -> None:
    frame = tiles(rooms_at(TWINS, twins))
    doubled = on(frame, "bad").split()
    assert len(doubled) == 2 * len({*doubled}) > 0
    assert all(mark.startswith("=") for mark in doubled)
    assert "= runs twice" in frame.lines()[-1]


def failure(at: int, width: int = 114, height: int = 21) -> list[str]:
    frame = paint_failure(scene_at(at), width, height)
    assert frame is not None
    return frame.lines()


def steps(rows: list[str], *names: str) -> list[int]:
    """The first row of each, whose names are drawn in large letters."""
    drawn = [[row.rstrip() for row in render_line(name, 60) or []] for name in names]
    return [
        next(y for y in range(len(rows)) if all(map(str.startswith, rows[y : y + 3], name)))
        for name in drawn
    ]


@pytest.mark.wording
def test_a_failure_is_a_staircase_and_each_step_says_how_long_it_took() -> None:
    rows = failure(STARTED - SECOND)
    assert rows[0].startswith("n4 killed")
    at = steps(rows, "Silent", "Suspect", "Dead")
    begins = [rows[y].index("▄▄", LARGE_NAMES) for y in at]
    assert begins == sorted({*begins}), "each begins where the one before ended"
    took = scene_at(DEAD + SECOND).view.incidents[-1].stage("suspected")
    figure = large(f"{(took.ended - took.began) / 1e6:.1f}", 40, 3)
    assert figure
    assert all(part in rows[at[1] + y] for y, part in enumerate(figure))


@pytest.mark.wording
def test_before_anything_fails_its_first_steps_wait_where_they_will_be() -> None:
    calm, fallen_ = failure(KILLED - SECOND), failure(DEAD + SECOND)
    assert calm[0] == "nobody has failed"
    names = ("Silent", "Suspect", "Dead", "Hints")
    assert steps(calm, *names) == steps(fallen_, *names)
    assert "█" not in "".join(calm)


@pytest.mark.wording
def test_a_hall_sees_as_many_steps_as_it_can_read() -> None:
    rows = failure(RECOVERED, 114, 17)
    assert len(steps(rows, "Silent", "Suspect", "Dead", "Hints", "Converged")) == 5
    assert "Re-replicate" not in "".join(rows)


def test_a_whole_recovery_has_all_its_steps_or_is_left_to_the_dashboard() -> None:
    assert sum("█" in row for row in failure(RECOVERED, 74, 12)) >= 7
    assert paint_failure(scene_at(RECOVERED), 74, 6) is None


def test_a_thousand_rooms_have_no_tiles_here() -> None:
    assert paint_tiles(rooms_at(CALM, thousand), 114, 18) is None


@pytest.mark.slow
@pytest.mark.parametrize("glyphs", ["braille", "block", "ascii"])
def test_no_size_and_no_set_of_characters_breaks_them(glyphs: str) -> None:
    scenes = [scene_at(KILLED), scene_at(DEAD), rooms_at(EMPTYING, fallen), rooms_at(TWINS, twins)]
    for scene in scenes:
        for width in (40, 44, 62, 74, 114, 200):
            for height in (6, 7, 9, 13, 18, 32, 60):
                shown = replace(scene, glyphs=glyphs)
                for paint in (paint_nodes, paint_beliefs, paint_tiles, paint_failure):
                    frame = paint(shown, width, height)
                    if frame is not None:
                        assert_known_roles(frame)
                        assert {len(row) for row in frame.chars} == {width}
