"""Tests of the slides that write one answer on the small side of one split, and of the quorum."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from msgspec.structs import replace

from masterless.cli.commands.talk_deck import BUNDLED_DECK
from talk.deck.model import is_in_main_sequence, slide_actions
from talk.pictures.schematics.final_design import SMALL_SIDE
from talk.slideshow.painting import SlideScene, paint_slide
from tests.talk.pictures.slide_steps import body_text, deck_at, run_changed_slide, steps_of

LOST, REFUSED, KEPT = "Two masters", "In a netsplit, the minority", "Without a master"
QUORUM, DRAIN = "Don't say", "Drain a node"
BOTH_SIZES = pytest.mark.parametrize("size", [(120, 36), (80, 24)])
Size = tuple[int, int]


def stories(title: str) -> list[SlideScene]:
    """Return the steps that show the nodes' cards."""
    steps = [step for step in steps_of(title) if step.live and step.live.kind == "story"]
    return [step for step in steps if step.live.subject != "views"]


def nodes_with_large_b(step: SlideScene, size: Size) -> list[str]:
    return re.findall(r"(n\d) B\b", paint_slide(step, *size).words)


@pytest.mark.slow
def test_every_split_of_five_nodes_has_the_same_small_side() -> None:
    sides = {
        slide.number: act.args[-1]
        for slide in filter(is_in_main_sequence, deck_at(Path(BUNDLED_DECK)).slides)
        for act in slide_actions(slide)
        if act.verb == "split" or act.args[:1] == ("split",)
    }
    assert sides == dict.fromkeys((10, 13, 19, 20, 26), ",".join(SMALL_SIDE))


@pytest.mark.slow
@BOTH_SIZES
@pytest.mark.parametrize(
    ("title", "word", "in_split", "after_heal"),
    [
        (LOST, "LOST", "n4 n5", ""),
        (REFUSED, "REFUSED", "", ""),
        (KEPT, "KEPT", "n4 n5", "n1 n2 n5"),
    ],
)
def test_outcome_agrees_with_the_cards(
    title: str, word: str, in_split: str, after_heal: str, size: Size
) -> None:
    *_, written, healed = stories(title)
    assert nodes_with_large_b(written, size) == in_split.split()
    assert nodes_with_large_b(healed, size) == after_heal.split()
    assert re.findall(r"([A-Z]{2,}):", paint_slide(healed, *size).words) == [word]
    assert word not in body_text(healed, *size), "the large letters already say it"
    for step in (healed, replace(healed, live=written.live)):
        assert "HEALED" in body_text(step, *size)
        assert "answer B" not in body_text(step, *size)


@pytest.mark.slow
def test_write_without_a_response_has_an_unknown_outcome() -> None:
    step = stories(REFUSED)[-1]
    writes = tuple(write._replace(steps=write.steps[:1]) for write in step.playing.writes)
    step = replace(step, playing=replace(step.playing, writes=writes))
    assert "UNKNOWN:" in paint_slide(step, 100, 30).words


@pytest.mark.slow
@BOTH_SIZES
def test_cards_keep_their_columns_in_all_three_experiments(size: Size) -> None:
    steps = [step for title in (LOST, REFUSED, KEPT) for step in stories(title)]
    headers = [re.search(r".*n1 .* n5", body_text(step, *size))[0] for step in steps]
    assert len({re.sub("[█┆]", " ", header) for header in headers}) == 1


@pytest.mark.slow
@BOTH_SIZES
@pytest.mark.parametrize(("title", "replies"), [(LOST, 0), (REFUSED, 1), (KEPT, 1)])
def test_got_it_follows_the_replies_that_it_waited_for(
    title: str, replies: int, size: Size
) -> None:
    lines = body_text(stories(title)[-2], *size).splitlines()
    responses = [y for y, line in enumerate(lines) if "█" in line and "Got it" in line]
    assert "".join(lines[: responses[-1]]).count("stored") == replies


@pytest.mark.slow
@BOTH_SIZES
def test_quorum_is_reached_before_the_third_replica_has_the_answer(size: Size) -> None:
    steps = stories(QUORUM)
    assert [len(nodes_with_large_b(step, size)) for step in steps] == [1, 2, 2, 2, 3]
    assert ["2 of 3" in body_text(step, *size) for step in steps] == [False] * 3 + [True] * 2
    assert re.search(r"(?s)write B.*write B.*Got it.*late reply", body_text(steps[-1], *size))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("title", "replays"),
    [
        (QUORUM, [0, 1, 2, 3, 4]),
        (KEPT, []),
        ("Pick a node", [1]),
        ("The obvious fix", []),
        ("Suspect a silent node", [1, 2]),
        ("A node that was down", [1, 4, 5]),
    ],
)
def test_picture_that_is_behind_its_cluster_is_labelled(title: str, replays: list[int]) -> None:
    footers = [paint_slide(step, 80, 24).lines()[-1] for step in steps_of(title)]
    assert [index for index, footer in enumerate(footers) if "REPLAY" in footer] == replays


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize(
    ("title", "old", "new", "measure"),
    [
        (KEPT, "your-choice", "your-answer", "is-replica"),
        (KEPT, "write your-choice B", "write your-choice D", "stores-value"),
        (QUORUM, r"pause n3.*(\n.*)\nresume n3", r"slow n2 50ms\nslow n3 50ms\1", "acked-with"),
    ],
    ids=["two replicas on the small side", "another value", "no late replica"],
)
async def test_claims_notice_a_wrong_script(title: str, old: str, new: str, measure: str) -> None:
    failed, _ = await run_changed_slide(title, old, new)
    assert measure in failed


@pytest.mark.slow
@pytest.mark.parametrize(
    "node", ["n3", *(pytest.param(f"n{n}", marks=pytest.mark.slow) for n in (1, 2, 4, 5))]
)
async def test_kill_moves_only_the_tiles_of_the_dead_node(node: str) -> None:
    _, (before, _, after) = await run_changed_slide("Pick a node", "n3", node)
    for size in ((120, 36), (100, 30), (80, 24)):
        lines = zip(*(paint_slide(step, *size).lines() for step in (before, after)), strict=True)
        rows = [(old, new) for old, new in lines if "room-" in old and node not in old]
        assert len(rows) == 4
        assert all(new.startswith(old.rstrip()) for old, new in rows)


@pytest.mark.slow
@BOTH_SIZES
def test_leaving_node_is_marked_until_it_has_left(size: Size) -> None:
    before, code, after = (body_text(step, *size) for step in steps_of(DRAIN))
    assert re.findall(r"n\d leaves", before) == ["n1 leaves"]
    assert "def prep_stop" in code
    assert re.search(r"n1 +left", after)


@pytest.mark.slow
@pytest.mark.long
async def test_claims_of_the_drain_fail_if_the_node_just_stops() -> None:
    failed, _ = await run_changed_slide(DRAIN, r"leave n1\nwait handed-over.*", "kill n1\nsleep 9s")
    assert {"handed-over", "restarts"} <= set(failed)


@pytest.mark.slow
@pytest.mark.long
async def test_other_players_answer_also_reaches_all_its_replicas() -> None:
    script = """write your-choice B n4
write other-choice C n1
heal
sleep 10s
```
```claim
C is kept: copies other-choice = 3 at end
```"""
    failed, _ = await run_changed_slide(KEPT, r"(?s)write other-choice.*", script)
    assert failed == []


@pytest.mark.slow
@BOTH_SIZES
def test_write_of_another_key_has_only_its_answer_and_its_reply(size: Size) -> None:
    lines = body_text(stories(KEPT)[-2], *size).splitlines()
    wall = next(line for line in lines if "n3" in line).index("█")
    first = next(y for y, line in enumerate(lines) if "answer C" in line)
    other_side = " ".join(line[:wall] for line in lines[first:] if line[wall:].startswith("█"))
    assert re.findall(r"\w+", other_side) == ["answer", "C", "Got", "it"]
