"""Moves the playback position on a timeline.

A `Player` follows the end of the timeline, is paused at a position, or plays at a chosen speed.
When playback reaches the end, the player follows a live buffer again, or pauses at the end of a
recording.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right, insort
from collections.abc import Sequence
from typing import Final, Literal

from msgspec import Struct
from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.observe.recording.live_buffer import LiveBuffer
from cluster.observe.recording.rec_format import MARKS_KEPT, RecordedMark, TimelineStatus
from cluster.observe.recording.timeline import FactTimeline
from cluster.observe.view.model import ClusterView

Notice = str
"""A message for the user, which can be empty."""
PlaybackCommand = Literal[
    "freeze", "live", "step_on", "step_back", "next_mark", "previous_mark", "faster", "slower"
]
PLAYBACK_SPEEDS: Final = ((1, 8), (1, 4), (1, 2), (1, 1), (2, 1), (4, 1), (8, 1), (16, 1))
"""Playback speeds, as (numerator, denominator) of cluster time divided by real time."""
NORMAL_SPEED_INDEX: Final = 3
"""Index of normal speed in `PLAYBACK_SPEEDS`."""
_SPEED_LABELS: Final = ("⅛×", "¼×", "½×", "1×", "2×", "4×", "8×", "16×")
EARLIEST_MOMENT: Final = "This is the start of the history."
EARLIEST_FACT: Final = "This is the earliest fact in the history."
LATEST_FACT: Final = "This is the latest fact. Press L to return."
NO_EARLIER_MARK: Final = "No earlier mark. Marks are faults, suspicions, deaths and rejoins."
NO_LATER_MARK_LIVE: Final = "No later mark. Press L to return."
MARKED_LIVE: Final = "Mark added. Press [ to return to it, or R to save it."
LAST: Final = "This is the last fact of the recording."
BEFORE_US: Final = 500_000
"""Microseconds after a mark during which `[` skips that mark while playing. Without this margin,
`[` would always return to the mark that playback has just passed.
"""


class TimelinePosition(Struct, frozen=True):
    """A point on the timeline: the number of facts so far, and a time in microseconds."""

    seq: int
    t: int
    ends_at_time: bool = False
    """Whether to leave out the facts from `t` onwards, which can precede a late report on the timeline."""


class Player(Struct, frozen=True):
    """The immutable playback state: position, speed and whether playback is running."""

    position: TimelinePosition | None = None
    """Current position, or None if the player follows the end of the timeline."""
    playing: bool = False
    speed_index: int = NORMAL_SPEED_INDEX
    """Index of the current speed in `PLAYBACK_SPEEDS`."""
    stepped: bool = False
    """Whether the last move was a single step, in which case the dashboard shows that step's fact.
    """
    carry: int = 0
    """Remainder from scaling elapsed time by a fractional speed, carried over to the next advance.
    """

    @property
    def speed_label(self) -> str:
        return _SPEED_LABELS[self.speed_index]


def apply_playback_command(
    player: Player, move: PlaybackCommand, timeline: FactTimeline, now: int
) -> tuple[Player, Notice]:
    """Apply a playback command. Return the new player and a notice for the user, which may be
    empty.
    """
    match move:
        case "freeze":
            return _toggle_pause(player, timeline, now), ""
        case "live":
            return _player_at_end(timeline), ""
        case "step_on" | "step_back":
            return _step_one_fact(player, 1 if move == "step_on" else -1, timeline, now)
        case "next_mark":
            return _jump_to_next_mark(player, timeline)
        case "previous_mark":
            return _jump_to_previous_mark(player, timeline, now)
        case "faster" | "slower":
            return _change_speed(player, 1 if move == "faster" else -1, timeline, now)


def advance(player: Player, timeline: FactTimeline, real_elapsed_us: int, now: int) -> Player:
    """Return the playback state after `real_elapsed_us` microseconds of real time have passed. `now` is the
    current time of the live cluster.
    """
    position = player.position
    if position is None or not player.playing:
        return player
    numerator, denominator = PLAYBACK_SPEEDS[player.speed_index]
    elapsed_us, carry = divmod(real_elapsed_us * numerator + player.carry, denominator)
    t = position.t + elapsed_us
    end = now if timeline.growing else timeline.end_us
    if t >= end:
        return _player_at_end(timeline)
    return replace(
        player, position=TimelinePosition(timeline.seq_at_time(t), t), carry=carry, stepped=False
    )


def seek(player: Player, time_us: int, timeline: FactTimeline, now: int) -> tuple[Player, Notice]:
    """Pause at time `time_us`, or at the nearest available time. Return the new player and a notice."""
    end = now if timeline.growing else timeline.end_us
    notice = "This is the end of the history." if time_us > end else ""
    time_us = min(time_us, end)
    position = TimelinePosition(timeline.seq_at_time(time_us), time_us)
    first = first_drawable_position(timeline)
    if position.seq < first.seq or time_us < first.t:
        position, notice = first, EARLIEST_MOMENT
    return replace(player, position=position, playing=False, stepped=False, carry=0), notice


def play_at_speed(
    player: Player, speed: float, timeline: FactTimeline, now: int
) -> tuple[Player, Notice]:
    """Play at the supported speed that is closest to `speed`. Return the new player and a notice."""
    distances = [abs(numerator / denominator - speed) for numerator, denominator in PLAYBACK_SPEEDS]
    index = distances.index(min(distances))
    if player.position is None and index >= NORMAL_SPEED_INDEX:
        return player, "The present cannot play faster than real time."
    position = _current_position(player, timeline, now)
    player = replace(player, position=position, speed_index=index, playing=True, carry=0)
    return player, f"Playing at {player.speed_label}."


def _current_position(player: Player, timeline: FactTimeline, now: int) -> TimelinePosition:
    """Return the current playback position. A player that follows live events is at the end of the
    timeline. A position that the buffer has already discarded becomes the start of the buffer.
    """
    end = now if timeline.growing else timeline.end_us
    position = player.position or TimelinePosition(timeline.count, end)
    return position if position.seq >= timeline.first else _position_of(timeline, timeline.first)


def first_drawable_position(timeline: FactTimeline) -> TimelinePosition:
    """Return the first position at which a node has reported enough state to draw a screen."""
    return _position_of(timeline, timeline.first_drawable_seq())


def _position_of(timeline: FactTimeline, seq: int) -> TimelinePosition:
    time_us = timeline.fact_and_time_us(seq)[1] if seq > timeline.first else timeline.begin_us
    return TimelinePosition(seq, time_us)


def _player_at_end(timeline: FactTimeline) -> Player:
    """Return a playback state that is at the end of the timeline. For a live cluster, playback
    keeps following new events. For a recording, playback is paused.
    """
    return Player(None if timeline.growing else TimelinePosition(timeline.count, timeline.end_us))


def _toggle_pause(player: Player, timeline: FactTimeline, now: int) -> Player:
    position = _current_position(player, timeline, now)
    playing = player.position is not None and not player.playing
    if playing and not timeline.growing and position.seq >= timeline.count:
        # A recording that has ended restarts from the beginning.
        position = first_drawable_position(timeline)
    return replace(player, position=position, playing=playing, stepped=False)


def _step_one_fact(
    player: Player, direction: int, timeline: FactTimeline, now: int
) -> tuple[Player, Notice]:
    position = _current_position(player, timeline, now)
    seq = position.seq + direction
    paused = replace(player, position=position, playing=False)
    if seq > timeline.count:
        return paused, LATEST_FACT if timeline.growing else LAST
    if seq < timeline.first or (direction < 0 and seq < timeline.first_drawable_seq()):
        return paused, EARLIEST_FACT
    return replace(paused, position=_position_of(timeline, seq), stepped=seq > timeline.first), ""


def _jump_to_mark(
    player: Player, mark: RecordedMark, timeline: FactTimeline
) -> tuple[Player, Notice]:
    position = TimelinePosition(timeline.seq_at_time(mark.t), mark.t)
    return replace(player, position=position, stepped=False, carry=0), mark.label


def _jump_to_next_mark(player: Player, timeline: FactTimeline) -> tuple[Player, Notice]:
    if player.position is None:
        return player, "No later mark. Press [ for the latest mark."
    index = bisect_right(timeline.marks, player.position.t, key=lambda mark: mark.t)
    if index < len(timeline.marks):
        return _jump_to_mark(player, timeline.marks[index], timeline)
    return player, NO_LATER_MARK_LIVE if timeline.growing else "No later mark."


def _jump_to_previous_mark(
    player: Player, timeline: FactTimeline, now: int
) -> tuple[Player, Notice]:
    position = _current_position(player, timeline, now)
    before = position.t - (BEFORE_US if player.playing else 0)
    index = bisect_left(timeline.marks, before, key=lambda mark: mark.t) - 1
    if index < 0 or timeline.marks[index].t < timeline.begin_us:
        return player, NO_EARLIER_MARK
    return _jump_to_mark(player, timeline.marks[index], timeline)


def _change_speed(
    player: Player, direction: int, timeline: FactTimeline, now: int
) -> tuple[Player, Notice]:
    if player.position is None and direction > 0:
        return player, "The present cannot play faster than real time."
    index = min(max(player.speed_index + direction, 0), len(PLAYBACK_SPEEDS) - 1)
    position = _current_position(player, timeline, now)
    # Slowing down the live view starts slow-motion playback from the current position.
    playing = player.playing or player.position is None
    notice = "" if playing else f"Speed set to {_SPEED_LABELS[index]}. Press space to play."
    return replace(player, position=position, speed_index=index, playing=playing, carry=0), notice


class PlaybackController:
    """A dashboard's timeline, together with the playback position and the view at that position.

    Without `timeline`, the object creates a live buffer, which `append_facts` fills with each batch of
    facts. With `timeline`, it plays that recording from the start. `moment` returns the view and
    the time to draw. This class reads no clock, so the dashboard passes the elapsed time to
    `advance`.
    """

    def __init__(
        self,
        timeline: FactTimeline | None = None,
        initial_view: ClusterView | None = None,
        kept_marks: Sequence[RecordedMark] = (),
    ) -> None:
        self.buffer = LiveBuffer(initial_view=initial_view) if timeline is None else None
        self.timeline: FactTimeline = timeline or self.buffer or LiveBuffer()
        self.timeline.marks.extend(kept_marks)
        self.player = Player()
        if timeline is not None:
            self.player = Player(first_drawable_position(timeline), playing=True)
        self._label = ""
        self._view_position: tuple[int, int | None] = -1, None
        self._view = ClusterView()

    @property
    def is_following_live(self) -> bool:
        """Whether the display follows new events as they arrive, instead of showing a fixed
        playback position.
        """
        return self.player.position is None

    @property
    def at_end(self) -> bool:
        """Whether playback has reached the last event. This is false while the display follows live
        events.
        """
        return self.player.position is not None and self.player.position.seq >= self.timeline.count

    def append_facts(self, facts: Sequence[Fact], view: ClusterView, now: int) -> None:
        if self.buffer is not None:
            self.buffer.add(facts, view, now)

    def compress_pending(self) -> None:
        """Perform one step of the buffer's deferred compression. Call this between frames."""
        if self.buffer is not None:
            self.buffer.compress_pending()

    def apply_command(self, command: PlaybackCommand, now: int) -> Notice:
        """Apply a playback command, and return a notice for the user, which may be empty."""
        self.player, notice = apply_playback_command(self.player, command, self.timeline, now)
        position = self.player.position
        jumped = position is not None and any(
            mark.t == position.t and mark.label == notice for mark in self.timeline.marks
        )
        self._label = notice if jumped else ""
        return "" if jumped else notice

    def restore_player(self, player: Player) -> None:
        """Restore an earlier playback state."""
        self.player = player
        self._label = ""

    def add_mark(self, time_us: int, label: str) -> Notice:
        """Add a user mark with the label `label` at time `time_us`, and return a notice for the user."""
        marks = self.timeline.marks
        if not self.timeline.count:
            return "There is nothing to mark yet."
        if len(marks) >= MARKS_KEPT:
            return f"The limit of {MARKS_KEPT:,} marks has been reached."
        mark = RecordedMark(time_us, label or "marked by hand", "user", self.timeline.count)
        insort(marks, mark, key=lambda each: each.t)
        if self.buffer is None:
            return "Mark added. Press [ to return to it. The file is unchanged."
        return MARKED_LIVE

    def seek(self, time_us: int, now: int) -> Notice:
        """Pause at time `time_us`, and return a notice for the user."""
        self.player, notice = seek(self.player, time_us, self.timeline, now)
        self._label = ""
        return notice

    def set_speed(self, speed: float, now: int) -> Notice:
        """Play at the supported speed that is closest to `speed`, and return a notice for the user.

        The live view can only be slowed down.
        """
        self.player, notice = play_at_speed(self.player, speed, self.timeline, now)
        return notice

    def advance(self, elapsed_us: int, now: int) -> None:
        if self.player.playing:
            self._label = ""
            self.player = advance(self.player, self.timeline, elapsed_us, now)

    def displayed_view_and_time(self, view: ClusterView, now: int) -> tuple[ClusterView, int]:
        """Return the cluster state to display, and its time. Normally these are the live `view` and
        `now`. If the user has paused or rewound, they come from the playback position.
        """
        position = self.player.position
        if position is None:
            return view, now
        if position.seq < self.timeline.first:  # The buffer has since dropped this position.
            position = TimelinePosition(self.timeline.first, self.timeline.begin_us)
            self.player = replace(self.player, position=position, stepped=False)
        until = position.t if position.ends_at_time else None
        if (position.seq, until) != self._view_position:
            self._view_position = position.seq, until
            self._view = (
                self.timeline.view(position.seq)
                if until is None
                else self.timeline.view_until(position.seq, until)
            )
        return self._view, max(position.t, self._view.at)

    def status(self, now: int) -> TimelineStatus:
        timeline, player = self.timeline, self.player
        position = player.position
        end = max(now, timeline.end_us) if timeline.growing else timeline.end_us
        stepped = position is not None and player.stepped and position.seq > timeline.first
        return TimelineStatus(
            begin=timeline.begin_us or end,
            end=end,
            live=timeline.growing,
            following=position is None,
            playing=player.playing,
            pace=player.speed_label,
            is_slow=player.speed_index < NORMAL_SPEED_INDEX,
            marks=tuple(timeline.marks),
            fact=timeline.fact_and_time_us(position.seq)[0]
            if position is not None and stepped
            else None,
            label=self._label,
        )
