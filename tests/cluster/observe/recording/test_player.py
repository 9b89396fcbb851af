"""Tests of the playback controls: pausing, stepping, jumping to bookmarks and changing speed."""

from __future__ import annotations

from functools import lru_cache

import pytest
from msgspec.structs import replace

from cluster.observe.fold.fold import fold
from cluster.observe.recording.live_buffer import LiveBuffer
from cluster.observe.recording.playback import (
    EARLIEST_FACT,
    EARLIEST_MOMENT,
    LATEST_FACT,
    NO_EARLIER_MARK,
    NO_LATER_MARK_LIVE,
    PLAYBACK_SPEEDS,
    PlaybackController,
    Player,
    TimelinePosition,
    advance,
    apply_playback_command,
    seek,
)
from cluster.observe.recording.timeline import has_state_to_draw
from cluster.observe.view.model import ClusterView
from cluster.observe.view.node_labels import log_source_label
from tests.cluster.observe.recording.recorded_story import told
from tests.tui.story import DEAD, END, KILLED, SECOND, START, scene_at, story
from tui.chrome.painter import paint_chrome
from tui.draw.frame import Frame

NOW = END + SECOND


@lru_cache(maxsize=1)
def tape() -> LiveBuffer:
    return told(story())


def pressed(player: Player, *moves: str) -> Player:
    for move in moves:
        player, _ = apply_playback_command(player, move, tape(), NOW)
    return player


@pytest.mark.slow
def test_space_freezes_and_resumes_playback() -> None:
    frozen = pressed(Player(), "freeze")
    assert frozen.position == TimelinePosition(tape().count, NOW)
    assert not frozen.playing
    assert pressed(frozen, "freeze").playing
    assert pressed(frozen, "freeze", "freeze") == frozen
    assert pressed(frozen, "live") == Player()


@pytest.mark.slow
def test_step_moves_one_fact_and_is_reversible() -> None:
    there = pressed(Player(), "step_back", "step_back", "step_back")
    assert there.position is not None
    assert there.position.seq == tape().count - 3
    assert there.stepped
    back = pressed(there, "step_on", "step_back")
    assert back.position == there.position
    assert tape().view(there.position.seq).facts == there.position.seq


@pytest.mark.slow
def test_step_stops_at_both_ends_of_the_buffer() -> None:
    assert (
        apply_playback_command(pressed(Player(), "freeze"), "step_on", tape(), NOW)[1]
        == LATEST_FACT
    )
    first = Player(TimelinePosition(tape().first, tape().begin_us))
    assert apply_playback_command(first, "step_back", tape(), NOW) == (first, EARLIEST_FACT)


@pytest.mark.slow
def test_marks_are_jumped_to_one_after_another() -> None:
    player = Player()
    names: list[str] = []
    for _ in range(5):
        player, notice = apply_playback_command(player, "previous_mark", tape(), NOW)
        names.append(notice)
    assert names == [mark.label for mark in reversed(tape().marks)]
    assert player.position is not None
    assert player.position.t == KILLED
    assert apply_playback_command(player, "previous_mark", tape(), NOW)[1] == NO_EARLIER_MARK
    assert apply_playback_command(player, "next_mark", tape(), NOW)[1] == tape().marks[1].label
    last = pressed(Player(), "previous_mark")
    assert apply_playback_command(last, "next_mark", tape(), NOW)[1] == NO_LATER_MARK_LIVE


@pytest.mark.slow
def test_previous_mark_skips_the_mark_just_passed_during_playback() -> None:
    player = pressed(Player(), *["previous_mark"] * 3, "freeze")
    player = advance(player, tape(), 200_000, NOW)
    assert apply_playback_command(player, "previous_mark", tape(), NOW)[1] == tape().marks[1].label


@pytest.mark.slow
def test_playback_advances_without_rounding_drift() -> None:
    start = Player(
        TimelinePosition(tape().seq_at_time(KILLED), KILLED), playing=True, speed_index=0
    )
    player = start
    for _ in range(1_000):
        player = advance(player, tape(), 33_333, NOW)
    assert player.position is not None
    assert player.position.t == KILLED + 33_333_000 // 8
    assert player.position.seq == tape().seq_at_time(player.position.t)


@pytest.mark.slow
def test_live_view_can_be_slowed_but_not_sped_up() -> None:
    slow = pressed(Player(), "slower")
    assert slow.playing
    assert PLAYBACK_SPEEDS[slow.speed_index] == (1, 2)
    assert apply_playback_command(Player(), "faster", tape(), NOW)[0] == Player()
    assert PLAYBACK_SPEEDS[pressed(slow, *["faster"] * 20).speed_index] == (16, 1)
    assert PLAYBACK_SPEEDS[pressed(slow, *["slower"] * 20).speed_index] == (1, 8)


@pytest.mark.slow
def test_speed_change_while_frozen_shows_a_notice() -> None:
    frozen = pressed(Player(), "freeze")
    slower, notice = apply_playback_command(frozen, "slower", tape(), NOW)
    assert "½×" in notice
    assert not slower.playing
    assert "1×" in apply_playback_command(slower, "faster", tape(), NOW)[1]
    assert apply_playback_command(pressed(slower, "freeze"), "slower", tape(), NOW)[1] == ""


@pytest.mark.slow
def test_playing_past_the_end_returns_to_live() -> None:
    player = Player(TimelinePosition(tape().count, NOW - 1_000), playing=True, speed_index=5)
    assert advance(player, tape(), 33_000, NOW) == Player()


@pytest.mark.slow
def test_evicted_position_moves_to_the_earliest_fact() -> None:
    playback = PlaybackController(told(story(), us=20 * SECOND))
    playback.player = Player(TimelinePosition(3, START))
    view, now = playback.displayed_view_and_time(tape().view(0), NOW)
    assert now >= playback.timeline.begin_us
    assert view == playback.timeline.view(playback.timeline.first)


@pytest.mark.slow
def test_timeline_shows_its_range_marks_and_position() -> None:
    playback = PlaybackController()
    playback.buffer = playback.timeline = tape()
    text = lined(playback, 120)
    row = text.splitlines()[0]
    assert row.startswith(" demo  12:14:00 ──")
    assert "✕ n4 killed" in row or "n4 killed ✕" in row
    playback.player = pressed(Player(), *["previous_mark"] * 3)
    assert "20 s ago  FROZEN  12:15:04" in lined(playback, 120)
    playback.apply_command("next_mark", NOW)
    assert all(part in lined(playback, 120) for part in ("n4 started again", "15 s ago"))
    playback.apply_command("step_on", NOW)
    fact, _ = (
        playback.timeline.fact_and_time_us(playback.player.position.seq)
        if playback.player.position
        else (None, 0)
    )
    assert fact is not None
    assert f"{log_source_label(fact.node)}  " in lined(playback, 80)


def lined(playback: PlaybackController, width: int) -> str:
    view, now = playback.displayed_view_and_time(tape().view(tape().count), NOW)
    frame = Frame(width, 30)
    scene = scene_at(
        DEAD,
        view=view,
        now=now,
        timeline=playback.status(NOW),
        frozen=not playback.is_following_live,
    )
    paint_chrome(frame, scene, "overview")
    return "\n".join(frame.lines()[-2:])


def late(clock_behind: int) -> LiveBuffer:
    """Return an event history in which the clock of node n5 is behind the other clocks."""
    facts = [
        replace(fact, at=fact.at - clock_behind) if fact.node == "n5" else fact for fact in story()
    ]
    made, view = LiveBuffer(), ClusterView()
    for start in range(0, len(facts), 40):
        batch = facts[start : start + 40]
        view = fold(view, batch)
        made.add(batch, view, max(fact.at for fact in facts[: start + 40]))
    return made


@pytest.mark.slow
@pytest.mark.parametrize("behind", [0, 900_000])
def test_jump_to_a_mark_includes_the_marked_fact(behind: int) -> None:
    timeline = late(behind)
    assert len(timeline.marks) >= 5
    for note in timeline.marks:
        labels = [mark.label for mark in timeline.view_at(note.t).marks]
        assert note.label in labels, f"{note.label} is not known yet where its mark stands"
        assert timeline.seq_at_time(note.t) >= note.seq


@pytest.mark.slow
def test_stepping_forward_never_decreases_the_time() -> None:
    playback = PlaybackController()
    playback.timeline = timeline = late(900_000)
    playback.player = Player(TimelinePosition(timeline.marks[0].seq - 200, timeline.marks[0].t))
    shown: list[int] = []
    for _ in range(400):
        playback.apply_command("step_on", NOW)
        shown.append(playback.displayed_view_and_time(ClusterView(), NOW)[1])
        fact = playback.status(NOW).fact
        assert fact is not None
    assert shown == sorted(shown)


@pytest.mark.slow
def test_seek_before_the_start_shows_the_first_drawable_view() -> None:
    timeline = tape()
    assert not has_state_to_draw(timeline.view(timeline.first)), "it begins before anybody spoke"
    player, notice = seek(Player(), timeline.begin_us - 60_000_000, timeline, NOW)
    assert player.position is not None
    assert has_state_to_draw(timeline.view(player.position.seq))
    assert not has_state_to_draw(timeline.view(player.position.seq - 1))
    assert notice == EARLIEST_MOMENT
    assert apply_playback_command(player, "step_back", timeline, NOW)[1] == EARLIEST_FACT


@pytest.mark.slow
def test_notice_of_a_new_speed_has_this_wording() -> None:
    _, notice = apply_playback_command(pressed(Player(), "freeze"), "slower", tape(), NOW)
    assert notice == "Speed set to ½×. Press space to play."
