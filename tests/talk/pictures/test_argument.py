"""Tests of the stages, the ring, the peers and the results on the slides that carry the argument."""

from __future__ import annotations

import re

import pytest
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.protocol.store.ring import members_by_score
from cluster.values.members import NodeId
from masterless.cli.commands.talk_project import PROJECT
from talk.deck.model import Diagram
from talk.pacing import NO_PAUSES, Pace
from talk.slideshow.painting import paint_slide
from tests.talk.pictures.slide_steps import body_text, run_changed_slide, steps_of, text_on_fill
from tests.talk.pictures.wheel_labels import wheel_labels
from tests.tui.picture import assert_known_roles
from tui.draw.frame import style_by_id

KILL, FAILOVER, HOMES = "Pick a node", "The obvious fix", "Compute where a room lives"
PRIZE, PEERS = "The prize can't merge", "OTP tells each node"
MINUTE = Pace(interruption_us=60 * SECOND)
BOTH_SIZES = pytest.mark.parametrize("size", [(120, 36), (80, 24)])
BOTH_PACES = pytest.mark.parametrize(
    "pace",
    [NO_PAUSES, pytest.param(MINUTE, marks=[pytest.mark.slow, pytest.mark.sweep])],
    ids=["quick", "slow"],
)
Size = tuple[int, int]


def numbers_on_fill(step, size: Size, fill: str) -> list[int]:
    """Return the numbers of the rooms whose tiles have a background colour."""
    rooms = (re.fullmatch(r"\W*(?:room-)?(\d+)", text) for text in text_on_fill(step, size, fill))
    return sorted(int(room[1]) for room in rooms if room)


@pytest.mark.slow
@BOTH_SIZES
@BOTH_PACES
def test_rooms_that_were_down_are_those_that_restart(size: Size, pace: Pace) -> None:
    steps = steps_of(KILL, pace)
    current = ["".join(text_on_fill(step, size, "selection")) for step in steps]
    assert current == ["", "▸ Suspect", "✓ Rooms restart"]
    rooms = steps[0].scene.view.rooms.by_name
    on_n3 = sorted(int(name[5:]) for name, room in rooms.items() if room.instances[0].node == "n3")
    assert [numbers_on_fill(step, size, "bad") for step in steps] == [[], on_n3, []]
    assert [numbers_on_fill(step, size, "accent") for step in steps] == [[], [], on_n3]
    assert re.search(r"n3\W+dead", body_text(steps[-1], *size))


@pytest.mark.slow
@BOTH_SIZES
def test_blank_row_separates_the_stages_from_the_caption(size: Size) -> None:
    lines = body_text(steps_of(KILL)[-1], *size).splitlines()
    caption = next(y for y, line in enumerate(lines) if "“" in line)
    assert not lines[caption - 1].strip()


@pytest.mark.slow
@BOTH_SIZES
def test_failover_is_the_last_stage_below_the_lanes(size: Size) -> None:
    step = steps_of(FAILOVER)[-1]
    assert re.search(r"(?s)refused.*✓ Suspect +› +✓ Dead +› +✓ Failover", body_text(step, *size))
    assert text_on_fill(step, size, "selection") == ["✓ Failover"]


@pytest.mark.slow
@BOTH_SIZES
def test_each_slice_names_the_node_with_the_highest_score(size: Size) -> None:
    def winners(count: int) -> list[str]:
        nodes = [NodeId(f"n{number}") for number in range(1, count + 1)]
        return [members_by_score(partition, nodes)[0] for partition in range(16)]

    _, _, before, after, _ = steps_of(HOMES)
    for step, count in ((before, 5), (after, 6)):
        assert [label[-2:] for (label,) in wheel_labels(step, 16, size)] == winners(count)
        scores = re.findall(r"│ (n\d) +(\d+) (.*)", body_text(step, *size))
        assert len(scores) == count
        best = max(scores, key=lambda row: int(row[1]))
        assert [row for row in scores if "home" in row[2]] == [best]
        assert best[0] == winners(count)[5]
    assert text_on_fill(before, size, "accent") == []
    assert [text[-2:] for text in text_on_fill(after, size, "accent")] == ["n6", "n6"]


@pytest.mark.slow
def test_wheel_with_too_many_partitions_is_unrolled() -> None:
    step = replace(steps_of(KILL)[0], live=Diagram("wheel", options={"slice": "5"}))
    assert "64 partitions" in body_text(step)


@pytest.mark.slow
def test_stated_percentages_are_those_of_the_elixir_test() -> None:
    source = (PROJECT / "test" / "placement_test.exs").read_text("utf-8")
    scored, modulo = (int(count) for count in re.findall(r"==\s+(\d_\d{3})\n", source))
    words = paint_slide(steps_of(HOMES)[-1], 120, 36).words
    assert re.findall(r"(\d+)% of rooms", words) == [f"{modulo / 100:.0f}", f"{scored / 100:.0f}"]


@pytest.mark.slow
@pytest.mark.parametrize("glyphs", ["braille", "ascii"])
def test_both_winners_keep_their_colours_after_the_merge(glyphs: str) -> None:
    split, merged, *_ = (
        replace(step, scene=replace(step.scene, glyphs=glyphs)) for step in steps_of(PRIZE)
    )

    def letters(step, fill: str) -> set[str]:
        frame, rows = paint_slide(step, 120, 36), set[str]()
        for chars, inks in zip(frame.chars[:-2], frame.inks[:-2], strict=True):
            cells = zip(chars, map(style_by_id, inks), strict=True)
            row = "".join(char if style.bg == fill else "|" for char, style in cells)
            rows |= {text.strip() for text in row.split("|")}
        return rows - {""}

    for fill in ("accent", "gossip"):
        assert letters(merged, fill) == letters(split, fill) != set()


@pytest.mark.slow
def test_result_of_ra_follows_its_code_and_has_the_scripts_number_of_races() -> None:
    (races,) = re.findall(r"races = (\d+)", (PROJECT / "ecosystem/prize.exs").read_text("utf-8"))
    *_, code, result = steps_of(PRIZE)
    assert "too_late" in body_text(code, 80, 24)
    assert re.search(rf"(?s)too_late.*█.*{races} of {races} races", body_text(result, 120, 36))


@pytest.mark.slow
@BOTH_SIZES
@BOTH_PACES
def test_returning_node_and_its_rooms_are_marked(size: Size, pace: Pace) -> None:
    before, _, killed, returned = steps_of(PEERS, pace)
    assert text_on_fill(before, size, "accent") == text_on_fill(before, size, "bad") == []
    assert len(text_on_fill(before, size, "good.bg")) == 5 * 4
    assert text_on_fill(killed, size, "bad").count("✕n3") == 4
    assert text_on_fill(returned, size, "accent").count("+n3") == 4
    for step in (killed, returned):
        assert numbers_on_fill(step, size, "accent") == [1, 6]
    assert "moved here" in body_text(returned, *size)


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize(
    ("title", "old", "new", "measure"),
    [
        ("CP or AP?", "masterless", "majority", "availability"),
        ("Why not one Raft leader", r"\bn1\b", "n5", "silence"),
        ("Why not set net_ticktime", r"wait believing-dead.*", "sleep 1s", "believing-dead"),
        ("What happens to a process", r"leave n3\n.*", "kill n3\nsleep 3s", "answers-in"),
        ("What happens to a process", "room-17 checkpoint", "room-17 memory", "answers-in"),
        ("Can an acknowledged write be lost", "wipe n5", "kill n5", "copies"),
    ],
    ids=["majority", "follower dies", "short pause", "no drain", "no checkpoint", "one disk"],
)
async def test_prepared_answer_fails_without_its_cause(
    title: str, old: str, new: str, measure: str
) -> None:
    failed, _ = await run_changed_slide(title, old, new)
    assert measure in failed


@pytest.mark.slow
@pytest.mark.parametrize("title", [KILL, FAILOVER, HOMES, PRIZE, PEERS])
def test_pictures_stay_inside_any_terminal(title: str) -> None:
    for step in steps_of(title):
        plain = replace(step, scene=replace(step.scene, glyphs="ascii", colour=False), notes_page=0)
        for width, height in [(50, 12), (50, 40), (64, 16), (120, 20), (200, 13), (200, 60)]:
            for frame in (paint_slide(each, width, height) for each in (step, plain)):
                assert [len(row) for row in frame.chars] == [width] * height
                if step.live is not None and step.live.kind != "result":
                    assert_known_roles(frame)


@pytest.mark.slow
@BOTH_PACES
def test_question_about_lost_writes_ends_on_a_lost_write(pace: Pace) -> None:
    *_, one_disk, both_disks = steps_of("Can an acknowledged write be lost", pace)
    for size in ((120, 36), (80, 24)):
        assert "lost" not in body_text(one_disk, *size)
        assert text_on_fill(both_disks, size, "bad") == [
            "B is lost",
            "B is lost",
            "“Got it”, but no node has your B",
        ]


@pytest.mark.slow
def test_a_room_that_outlives_its_duplicate_has_not_restarted() -> None:
    before, _, after = steps_of("Can there be two copies of my process")
    stayed = {
        int(name[5:])
        for name, room in before.scene.view.rooms.by_name.items()
        if after.scene.view.rooms.by_name[name].instances[0].node == room.instances[0].node
    }
    marked = set(numbers_on_fill(after, (120, 36), "accent"))
    assert stayed
    assert not stayed & marked
