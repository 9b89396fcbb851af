"""Tests of the `story` diagram, on the bundled slides that use it and on simulated nodes."""

from __future__ import annotations

import re
from copy import deepcopy

import pytest
from msgspec.structs import replace

from cluster.config import SECOND
from talk.check import check_deck
from talk.pacing import Pace
from talk.picture_check import capture_slide_scene, describe_missing_picture
from talk.pictures.story.steps import catch_up_steps
from talk.slideshow.backends.simulated import SimulatedBackend
from talk.slideshow.painting import SlideScene, paint_slide
from tests.talk.deck.writing import fenced, read
from tests.talk.pictures.slide_steps import SEED, body_text, steps_of, text_on_fill
from tests.tui.picture import assert_known_roles
from tui.draw.frame import style_by_id
from tui.explain.stage_pictures import hints
from tui.explain.stage_pictures.key_repairs import KeyRepairs

MASTER, SPLIT, RECOVERY = "Put one node in charge", "Two masters", "A node that was down"
QUORUM, KEPT = "Don't say", "Without a master"
BOTH_SIZES = pytest.mark.parametrize("size", [(120, 36), (80, 24)])
Size = tuple[int, int]


def wide_arrow(step: SlideScene, size: Size, label: str) -> tuple[str, str]:
    """Return the names above the start and the head of a wide arrow that points left."""
    frame = paint_slide(step, *size)
    lines = frame.lines()
    header = next(line for line in lines if re.search(r"n1 .* n3 +n4", line))
    names = {found.start(): found[0] for found in re.finditer(r"n\d", header)}
    y = next(y for y, line in enumerate(lines) if label in line)
    ink = frame.inks[y][lines[y].index(label)]
    fills = [style_by_id(each).bg for each in frame.inks[y]]
    start = max(x for x, fill in enumerate(fills) if fill == style_by_id(ink).bg)
    source, target = (
        min(names, key=lambda x: abs(x - end)) for end in (start, lines[y].index("█"))
    )
    return names[source], names[target]


@pytest.mark.slow
@BOTH_SIZES
def test_worker_refuses_the_write_before_the_lanes_appear(size: Size) -> None:
    _, refused, lanes = steps_of(MASTER)
    assert wide_arrow(refused, size, "refused")[0] == "n3"
    assert "no master" in text_on_fill(refused, size, "warn")[-1]
    assert lanes.live.kind == "clients"


@pytest.mark.slow
@BOTH_SIZES
def test_both_masters_acknowledge_a_write_on_their_side_of_the_wall(size: Size) -> None:
    text = body_text(steps_of(SPLIT)[3], *size)
    assert re.search(r"MASTER.* █ .*MASTER", text)
    assert re.search(r"Got it.* █ .*Got it", text)
    assert re.search(r"no B +no B +█", text)
    assert "replica" not in text
    assert text.count("follower") == 3


@pytest.mark.slow
def test_heal_marks_the_nodes_that_lost_the_answer() -> None:
    assert text_on_fill(steps_of(SPLIT)[4], (80, 24), "bad")[:-1] == ["B is lost"] * 2


@pytest.mark.slow
@BOTH_SIZES
def test_recovery_highlights_one_stage_for_each_key_press(size: Size) -> None:
    stages = ["".join(text_on_fill(step, size, "selection")) for step in steps_of(RECOVERY)]
    ring = "Suspect › Dead" if size == (120, 36) else ""  # A small slide has only the ring.
    assert stages == ["", "Suspect › Dead", ring, "Keep hints", "Hinted handoff", "Anti-entropy"]


@pytest.mark.slow
@BOTH_SIZES
def test_amber_means_only_the_hint(size: Size) -> None:
    amber = [text_on_fill(step, size, "warn") for step in steps_of(RECOVERY)]
    assert amber == [[], [], [], ["hint for n2", "hint B"], ["hint B"], []]


@pytest.mark.slow
@BOTH_SIZES
def test_hint_travels_through_the_node_that_stored_it(size: Size) -> None:
    *_, hinted, delivered, _ = steps_of(RECOVERY)
    copies = hinted.scene.view.followed.copies
    holders = {name for name, copy in copies.items() if copy.held and copy.held.siblings}
    (fallback,) = holders - {"n4", "n5"}
    assert wide_arrow(hinted, size, "hint B") == ("n5", fallback)
    assert wide_arrow(delivered, size, "hint B") == (fallback, "n2")


@pytest.mark.slow
def test_unobserved_delivery_is_not_replaced_by_another_hint(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    step = steps_of(RECOVERY)[4]
    monkeypatch.setattr(hints, "key_repairs", lambda _stage: KeyRepairs([], []))
    scene = replace(step.scene, view=deepcopy(step.scene.view))  # Pictures are cached by identity.
    (total,) = catch_up_steps(scene)
    assert (total.links, total.meaning.kind) == ((), "hints delivered")


@pytest.mark.slow
@pytest.mark.parametrize("notes_page", [None, 0])
def test_small_slide_gives_the_ring_with_the_dead_node_its_own_step(notes_page: int | None) -> None:
    step = replace(steps_of(RECOVERY)[2], notes_page=notes_page)
    ring = step.scene.view.nodes["n1"].ring
    owned = sum(ring.members.index("n2") in owners for owners in ring.owners)
    assert text_on_fill(step, (80, 24), "bad") == ["✕n2"] * owned
    assert text_on_fill(step, (80, 24), "node.bg") == []


@pytest.mark.slow
def test_only_the_rings_own_step_marks_every_slice_of_the_dead_node() -> None:
    marked = [text_on_fill(step, (120, 36), "bad").count("✕n2") for step in steps_of(RECOVERY)]
    assert marked == [0, 0, 5, 0, 0, 0]


@pytest.mark.slow
@BOTH_SIZES
def test_only_the_ring_steps_draw_the_ring(size: Size) -> None:
    has_ring = ["slice of" in body_text(step, *size) for step in steps_of(RECOVERY)]
    assert has_ring == [True, False, True, False, False, False]


@pytest.mark.slow
def test_sloppy_quorum_ends_on_the_kept_answer() -> None:
    last = steps_of(KEPT)[-1].live
    assert (last.kind, last.subject) == ("story", "outcome")


@pytest.mark.slow
@BOTH_SIZES
def test_each_node_shows_its_view_in_the_column_of_its_card(size: Size) -> None:
    _, views, cards, *_ = steps_of(SPLIT)
    lines = body_text(views, *size).splitlines()
    rows = [
        re.findall(r"n\d (alive|dead)", line) for line in lines if re.search("n\\d alive", line)
    ]
    large, small = ["alive"] * 3 + ["dead"] * 2, ["dead"] * 3 + ["alive"] * 2
    assert rows == [large] * 3 + [small] * 2
    headers = (re.search(r".*n1 .* n5.*", body_text(step, *size))[0] for step in (views, cards))
    seen, drawn = ([x.start() for x in re.finditer(r"n\d|█", header)] for header in headers)
    assert seen == pytest.approx(drawn, abs=3)


@pytest.mark.slow
@pytest.mark.parametrize("architecture", ["masterless", "failover", "majority"])
async def test_forwarded_write_is_not_taken_for_the_next_write(architecture: str) -> None:
    nodes = ["n3", "n1", "n4", "n2", "n5"]
    writes = "".join(f"hold\nwrite cart from-{node} {node}\nsleep 1s\n" for node in nodes)
    cue = fenced("cue", f"start nodes=5 architecture={architecture}\nsleep 2s\n{writes}")
    scenes: list[SlideScene] = []
    await check_deck(
        read(fenced("live", "story") + cue),
        SimulatedBackend(SEED),
        lambda _report: None,
        on_step=lambda talk: scenes.append(capture_slide_scene(talk)),
    )
    for count, scene in enumerate(scenes):
        assert [write.steps[0].links[0].target for write in scene.playing.writes] == nodes[:count]
    assert "answer from-n5" in body_text(scenes[-1])


@pytest.mark.slow
async def test_card_of_a_corrupt_record_is_not_blank() -> None:
    steps = "write cart A n1\nsleep 1s\ncorrupt n2 cart\nsleep 1s\nhold\n"
    cue = fenced("cue", f"start nodes=5 partitions=8\nsleep 2s\n{steps}")
    scenes: list[SlideScene] = []
    await check_deck(
        read(fenced("live", "story key=cart") + cue),
        SimulatedBackend(SEED),
        lambda _report: None,
        on_step=lambda talk: scenes.append(capture_slide_scene(talk)),
    )
    assert re.search(r"(?<!n2 )corrupt", body_text(scenes[-1]))


@pytest.mark.slow
def test_check_notices_a_write_without_arrows() -> None:
    step = steps_of(SPLIT)[3]
    assert not describe_missing_picture(step)
    assert describe_missing_picture(replace(step, playing=replace(step.playing, writes=())))


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize(
    ("title", "labels"),
    [
        (SPLIT, ["", "n4 dead", "", "answer B", "B is lost", ""]),
        (KEPT, ["1 of 3 replicas", "sloppy quorum", "hint B"]),
        (RECOVERY, ["", "4 nodes declared n2", "✕n2", "answer B", "hint B", "needed a repair"]),
    ],
)
def test_pictures_wait_for_a_slow_speaker(title: str, labels: list[str]) -> None:
    for step, label in zip(steps_of(title, Pace(interruption_us=60 * SECOND)), labels, strict=True):
        assert label in body_text(step)


@pytest.mark.slow
@pytest.mark.parametrize("title", [MASTER, SPLIT, QUORUM, KEPT, RECOVERY])
def test_story_stays_inside_any_terminal(title: str) -> None:
    for step in steps_of(title):
        plain = replace(step, scene=replace(step.scene, glyphs="ascii", colour=False), notes_page=0)
        for width, height in [(50, 12), (50, 40), (64, 16), (120, 20), (200, 13), (200, 60)]:
            for frame in (paint_slide(each, width, height) for each in (step, plain)):
                assert [len(row) for row in frame.chars] == [width] * height
                assert_known_roles(frame)
