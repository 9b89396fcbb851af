"""Tests of the layout of slides: truncation, the footer, assertions (claims), code and pictures."""

from __future__ import annotations

import re

import pytest
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.util.text_width import text_width
from talk.deck.model import Block, Cue, DeckClaim, Diagram, Predicate, Show, Slide
from talk.deck.parser import read_deck
from talk.deck.vocabulary import LIVES
from talk.pictures.slide import DiagramData, crop_rows, render_diagram
from talk.slideshow.claims import ClaimResult, ClaimState, format_measurement
from talk.slideshow.director import SKIP_HINT, TOO_SOON
from talk.slideshow.evidence import MeasuredValue
from talk.slideshow.measures import MEASURES
from talk.slideshow.painting import ROWS_MIN, SlideScene, paint_slide
from tests.talk.deck.writing import fenced, read
from tests.tui.story import KILLED, scene_at
from tui.chrome.layout import HEADER_ROWS, screen_height_for
from tui.draw.frame import CellStyle, Frame, style_by_id
from tui.scene import Scene
from tui.tabs.members.screen import paint as paint_matrix

SIZES = [(120, 36), (80, 24)]
LIVE = (Diagram("matrix"),)
LONG = "A title that is far longer than there is room for in the foot of a stage, at any size"
LEGEND = ("alive", "suspect", "dead", "no report", "differs from majority", "incarnation")
KEYS = ("press ", "click", "↑↓", "arrows", "enter ", "esc ")


def moment(at: int = KILLED + 2 * SECOND) -> Scene:
    """Return the cluster state to draw on a slide, by default two seconds after a node was killed."""
    return scene_at(at, faults="none", surface="slide", source="talk")


def foot(frame: Frame) -> str:
    return frame.lines()[-1]


def dashboards(scene: Scene, width: int, height: int) -> list[str]:
    """Return the body of the dashboard's Members screen."""
    return crop_rows(
        paint_matrix(scene, width, screen_height_for(height)), HEADER_ROWS, height
    ).lines()


def stage_scene(**more: object) -> SlideScene:
    live = Diagram("matrix")
    return replace(
        SlideScene(Slide(3, "One idea", diagrams=(live,)), 0, 66, moment(), live), **more
    )


@pytest.mark.slow
@pytest.mark.parametrize(("width", "height"), SIZES)
def test_beam_result_is_shown_above_the_footer(width: int, height: int) -> None:
    row_text = "in Elixir: room-11 kept 0 of 20, room-12 kept 20 of 20 (recorded)"
    lines = paint_slide(
        stage_scene(beam_status=row_text, next_title="Q & A"), width, height
    ).lines()
    assert f"─ {row_text} ─" in lines[-2]
    assert "▶ next: Q & A" in lines[-1]


@pytest.mark.slow
@pytest.mark.parametrize(("width", "height"), SIZES)
def test_long_footer_is_truncated_with_an_ellipsis(width: int, height: int) -> None:
    row_text = foot(
        paint_slide(stage_scene(next_title=LONG, label="simulated, 5 nodes"), width, height)
    )
    assert "▶ next: A title" in row_text
    assert "…" in row_text
    assert row_text.rstrip().endswith("3 / 66   0:00")
    short = foot(paint_slide(stage_scene(next_title="Q & A"), width, height))
    assert "▶ next: Q & A" in short
    assert "…" not in short


@pytest.mark.parametrize(("width", "height"), SIZES)
def test_long_claim_is_truncated_with_an_ellipsis(width: int, height: int) -> None:
    claim = ClaimResult(
        DeckClaim(LONG, None), "held", f"{LONG}, and {LONG}", MeasuredValue(1.0, 2, "answers")
    )
    rows = paint_slide(stage_scene(results=(claim,)), width, height).lines()
    assert any("✓ A title that is far longer" in row and "…" in row for row in rows)


@pytest.mark.parametrize(("width", "height"), SIZES)
def test_footer_previews_the_typed_number(width: int, height: int) -> None:
    stage = stage_scene(
        typed="question 3: How fast is it?", notice="something", preparing="a cluster"
    )
    row_text = foot(paint_slide(stage, width, height))
    assert "question 3: How fast" in row_text
    assert "something" not in row_text


@pytest.mark.parametrize("notice", [SKIP_HINT, TOO_SOON])
def test_notice_fits_beside_the_longest_source_label(notice: str) -> None:
    stage = stage_scene(notice=notice, label="Real BEAM nodes · recorded", recorded=True)
    assert notice in foot(paint_slide(stage, 80, 24))


@pytest.mark.parametrize("recorded", [False, True])
@pytest.mark.parametrize("width", [50, 60, 61, 80])
def test_source_label_does_not_reach_the_slide_number(width: int, recorded: bool) -> None:
    stage = stage_scene(label="Python model · live cluster, 5 processes", recorded=recorded)
    row_text = foot(paint_slide(stage, width, 20))
    assert "Python model" in row_text
    assert row_text.rstrip().endswith("  3 / 66   0:00")


def test_pending_claim_names_what_it_counts() -> None:
    deck = read_deck("```claim\nagreed: views = 1 at end\n```", "deck.md", measures=MEASURES)
    result = ClaimResult(deck.slides[0].claims[0], "pending", "agreed")
    result = replace(result, measured=MeasuredValue(1, 12, "nodes"))
    assert format_measurement(result) == "1 view so far"


@pytest.mark.parametrize(("width", "height"), SIZES)
def test_late_notice_replaces_the_caption(width: int, height: int) -> None:
    late = "It was given 3 s and has not come yet: views = 1."
    text = " ".join(paint_slide(stage_scene(late=late, caption="One view."), width, height).lines())
    assert "It was given 3 s and has not" in text
    assert "“One view.”" not in text
    assert "“One view.”" in " ".join(
        paint_slide(stage_scene(caption="One view."), width, height).lines()
    )


@pytest.mark.parametrize("width", [44, 50, 57, 63, 74, 90, 114])
def test_narrow_legend_has_no_partial_entries(width: int) -> None:
    lines = dashboards(moment(), width, 34)
    border = next(line for line in lines if line.startswith("╰ ● alive"))
    entries = [entry[2:] for entry in border.partition("╯")[0].strip("╰─ ").split("  ")]
    assert entries[:3] == list(LEGEND[:3])
    assert set(entries) <= set(LEGEND)


@pytest.mark.slow
@pytest.mark.parametrize(
    "kind",
    [
        "cluster",
        "matrix",
        "nodes",
        "stages",
        "sequence",
        "flow",
        "rooms",
        "events",
        "plots",
    ],
)
@pytest.mark.parametrize("at", [KILLED - SECOND, KILLED + 2 * SECOND])
def test_stage_pictures_show_no_keyboard_hints(kind: str, at: int) -> None:
    for width, height in ((114, 30), (74, 15), (66, 34)):
        lines = render_diagram(Diagram(kind), moment(at), DiagramData(), width, height).lines()
        assert not [line for line in lines if any(key in line for key in KEYS)]


@pytest.mark.slow
def test_every_picture_kind_is_rendered() -> None:
    options = {"bars": {"a": "1"}, "outcomes": {"a": "1%,2%", "source": "test"}}
    options["result"] = {"figure": "16%", "source": "test"}
    for kind in LIVES.values():
        for width, height in ((114, 30), (74, 15), (66, 34)):
            subject = "two-masters" if kind.name == "pair" else ""
            live = Diagram(kind.name, subject, options.get(kind.name, {}))
            frame = render_diagram(live, moment(), DiagramData(), width, height)
            text = "\n".join(frame.lines())
            assert text.strip()
            assert "is not shown here" not in text, kind.name


@pytest.mark.parametrize(("kind", "beside"), [("cluster", True), ("matrix", False)])
def test_small_terminal_puts_only_the_ring_beside_the_text(kind: str, beside: bool) -> None:
    words = Block("text", ((("It takes its share.", ""),),))
    live = Diagram(kind)
    claim = ClaimResult(
        DeckClaim("", None), "held", "nothing else moves", MeasuredValue(0.0, 2, "keys")
    )
    slide = Slide(3, "One idea", blocks=(words,), diagrams=(live,))
    rows = paint_slide(stage_scene(slide=slide, live=live, results=(claim,)), 80, 24).lines()
    row = next(row for row in rows if "nothing else moves" in row)
    assert ("│" in row.partition("nothing else moves")[2]) == beside


def test_lone_table_uses_the_full_width_and_spare_rows() -> None:
    cells = tuple((f"a{number}", f"b{number}", f"c{number}") for number in range(4))
    slide = Slide(3, "One idea", blocks=(Block("table", (), rows=cells),))
    high, low = (
        paint_slide(stage_scene(slide=slide, live=None), 80, height).lines()
        for height in (24, ROWS_MIN)
    )
    for rows, apart in ((high, 2), (low, 1)):
        first, second = (
            next(y for y, row in enumerate(rows) if cell in row) for cell in ("a1", "a2")
        )
        assert second - first == apart
        assert all(any(cell in row for row in rows) for cell in ("a1", "b2", "c3"))


def test_picture_from_a_cue_replaces_the_code() -> None:
    code = Block("code", ((("def answer", "code"),),) * 8)
    words = Block("text", ((("One node.", ""),),))
    live = Diagram("matrix")
    slide = Slide(3, "One idea", blocks=(words, code), cues=(Cue(steps=(Show(live),)),))
    first = "\n".join(paint_slide(stage_scene(slide=slide, live=None), 80, 24).lines())
    then = "\n".join(paint_slide(stage_scene(slide=slide, live=live), 80, 24).lines())
    assert "def answer" in first
    assert "def answer" not in then
    assert "One node." in first
    assert "One node." in then


@pytest.mark.parametrize("revealed", [False, True])
def test_large_screen_keeps_only_code_that_was_revealed(revealed: bool) -> None:
    code = Block("code", ((("def answer", "code"),),))
    live = Diagram("matrix", line=9)
    steps = (Show(None), Show(live)) if revealed else (Show(live), Show(None))
    slide = Slide(3, "One idea", blocks=(code,), diagrams=LIVE, cues=(Cue(steps=steps),))
    text = "\n".join(paint_slide(stage_scene(slide=slide, live=live), 120, 36).lines())
    assert ("def answer" in text) == revealed
    assert "n3" in text


def test_footer_shows_progress_without_the_next_title() -> None:
    stage = stage_scene(next_title="The end", parts=("Begin", "Go on", "End"), part=2)
    assert "●─●─○  Go on" in foot(paint_slide(stage, 120, 36))
    assert "The end" not in foot(paint_slide(stage, 120, 36))


def test_dont_column_is_red_and_do_column_is_green() -> None:
    columns = ((1, "Don't."), (1, "shoot"), (2, "Do"), (2, "merge"))
    blocks = tuple(
        Block("text", (((row_text, ""),),), column=column) for column, row_text in columns
    )
    frame = paint_slide(SlideScene(Slide(3, "One idea", blocks=blocks), 0, 66, moment()), 80, 24)
    y = next(y for y, row in enumerate(frame.lines()) if "shoot" in row)
    row_text = frame.lines()[y]
    assert [style_by_id(frame.inks[y][row_text.index(word)]).fg for word in ("shoot", "merge")] == [
        "bad",
        "good",
    ]


def test_table_columns_are_aligned_after_wide_characters() -> None:
    cells = (("name", "n"), ("東京都庁", "X"), ("Pune", "Y"))
    slide = Slide(3, "One idea", blocks=(Block("table", (), rows=cells),))
    frame = paint_slide(stage_scene(slide=slide, live=None), 80, 24)
    columns = [row.index(mark) for row in frame.chars for mark in "XY" if mark in row]
    assert len(columns) == 2
    assert columns[0] == columns[1]


def painted(text: str, step: int = 0, width: int = 80, height: int = 24) -> Frame:
    slide = read("Title\n===\n\n" + text).slides[0]
    return paint_slide(SlideScene(slide, step, 1, moment()), width, height)


def ink_of(frame: Frame, word: str) -> CellStyle:
    y, row = next((y, row) for y, row in enumerate(frame.lines()) if word in row)
    return style_by_id(frame.inks[y][row.index(word)])


@pytest.mark.parametrize(("width", "height"), SIZES)
def test_title_text_and_code_are_centred_in_the_terminal_font(width: int, height: int) -> None:
    rows = painted("Some words.\n\n" + fenced("elixir", "x = 1"), 0, width, height).lines()
    for text in ("Title", "Some words.", "x = 1"):
        row = next(row for row in rows if text in row)
        assert row.index(text) == pytest.approx((width - len(text)) / 2, abs=2)


def test_predicted_failure_is_marked() -> None:
    value = MeasuredValue(3.0, 12, "rooms")
    claim = ClaimResult(DeckClaim("", None, predicted=True), "held", "some are lost", value)
    text = "\n".join(paint_slide(stage_scene(results=(claim,)), 80, 24).lines())
    assert "! some are lost" in text
    assert "as predicted" in text


def test_claim_does_not_move_when_its_value_arrives() -> None:
    claim = DeckClaim("", Predicate("lost", (), ">", 0.0))
    value = MeasuredValue(178.0, 814, "answers")
    positions = {
        (y, row.index("promises"))
        for result in (
            ClaimResult(claim, text="promises"),
            ClaimResult(claim, "held", "promises", value),
        )
        for y, row in enumerate(paint_slide(stage_scene(results=(result,)), 80, 24).lines())
        if "promises" in row
    }
    assert len(positions) == 1


@pytest.mark.parametrize(("state", "listed"), [("held", False), ("broken", True)])
def test_claim_of_an_experiment_is_listed_only_if_it_fails(state: ClaimState, listed: bool) -> None:
    claim = ClaimResult(DeckClaim("", None, pair="modulo"), state, "few keys move")
    text = "\n".join(paint_slide(stage_scene(results=(claim,)), 120, 36).lines())
    assert ("few keys move" in text) == listed


def test_each_step_highlights_its_lines_and_dims_the_others() -> None:
    code = fenced("elixir {1|2-3} +line_numbers", "def one\ndef two\ndef three")
    for step, numbers in ((0, ["1"]), (1, ["2", "3"])):
        rows = painted(code, step).lines()
        assert [row.split()[1] for row in rows if "▌" in row] == numbers
    assert ink_of(painted(code, 1), "def one").fg == "faint"
    assert ink_of(painted(code, 1), "def two").fg != "faint"


def test_long_code_line_is_wrapped_without_losing_text() -> None:
    names = [f"argument{number}" for number in range(20)]
    text = "\n".join(painted(fenced("elixir", " ".join(names))).lines())
    assert re.findall(r"argument\d+", text) == names
    assert "↪" in text


def test_wide_characters_are_wrapped_and_keep_the_frame_width() -> None:
    frame = painted("分散" * 50 + " 🎉\n\n" + fenced("python", "# " + "系统" * 30))
    assert {text_width("".join(frame.row_cells(y))) for y in range(frame.height)} == {80}
    text = "".join(frame.lines())
    assert [text.count(char) for char in "分散系统🎉"] == [50, 50, 30, 30, 1]


def test_struck_text_is_marked_and_footnotes_are_at_the_bottom() -> None:
    frame = painted("~~wrong~~ right[^a]\n\n[^a]: the source\n")
    assert ink_of(frame, "wrong").mark == "strike"
    assert not ink_of(frame, "right").mark
    assert "the source" in frame.lines()[-3]


def test_nested_item_is_revealed_without_moving_its_parent() -> None:
    before, after = (
        painted("- outer\n<!-- pause -->\n  - a longer inner item\n", n) for n in (0, 1)
    )
    changed = [new for old, new in zip(before.lines(), after.lines(), strict=True) if old != new]
    assert [row.strip() for row in changed] == ["▸  a longer inner item"]


def test_only_the_first_slide_has_block_letters_and_a_long_title_keeps_them() -> None:
    title = "The Road to a Masterless Multi-node Distributed System in Elixir"
    first, later = (
        paint_slide(
            SlideScene(Slide(n, title, "Subtitle", centred=True), 0, 2, moment()), 80, 24
        ).lines()
        for n in (1, 2)
    )
    assert "The Road to a" in map(str.strip, first)
    assert "█" in "".join(first)
    assert title in map(str.strip, later)
