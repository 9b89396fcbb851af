"""Draws the panels of the terminal presenter view."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec import Struct

from cluster.util.glyphs import GlyphSet
from cluster.util.grammar import counted
from cluster.util.quantities import format_stopwatch
from cluster.util.text_width import pad_to_width, text_width
from talk.deck.notes import split_speech_and_key_presses
from talk.presenter.key_presses import KEY_ROLE, wrap_note
from talk.presenter.model import (
    CueStepLine,
    DeckOutline,
    LineState,
    PaceBaseline,
    PresenterSnapshot,
    SlideOverviewEntry,
    TalkPace,
)
from talk.slideshow.claims import ASCII_MARKS, MARKS, ROLES
from tui.draw.frame import Frame, NextRow, StyledText
from tui.draw.panel import fit
from tui.draw.tiles import TextAndStyle
from tui.draw.wrapping import wrap

LATE_S: Final = 120
"""Seconds behind schedule above which the delay is displayed as an error instead of a warning."""


def describe_pace(pace: TalkPace, *, verbose: bool) -> TextAndStyle:
    """Return the text and style role that show how far the talk is ahead of or behind schedule."""
    against: PaceBaseline = pace.baseline
    if not against:
        return "", ""
    baseline = f" the {against}" if verbose else ""
    if pace.behind_s > 0:
        role = "bad" if pace.behind_s > LATE_S else "warn"
        return f"{format_stopwatch(pace.behind_s)} behind{baseline}", role
    if pace.behind_s < 0:
        return (
            f"{format_stopwatch(-pace.behind_s)} ahead{' of' + baseline if verbose else ''}",
            "good",
        )
    return f"on {against}" if against == "plan" else "as rehearsed", "good"


def format_expected_minutes(entry: SlideOverviewEntry) -> str:
    """Format a slide's expected duration in minutes, such as `2` or `.5`."""
    planned = entry.usual_s if entry.usual_s is not None else entry.plan_s
    return f"{planned / 60:.0f}" if planned >= 57 else f"{planned / 60:.1f}"[1:] if planned else ""


def overview_label(entry: SlideOverviewEntry) -> str:
    """Return a slide's label in the overview: its number, or `?` and the question's number."""
    return f"?{entry.label}" if entry.kind == "question" else entry.label


def visible_index_range(
    item_widths: Sequence[int], current_index: int, width: int
) -> tuple[int, int]:
    """Choose the items of a horizontal list that fit in `width` columns, around the item at index
    `current_index`.

    `item_widths` contains each item's width. Return the start index and the exclusive end index.
    """
    first, last, used = current_index, current_index + 1, item_widths[current_index]
    while True:
        grown = False
        if last < len(item_widths) and used + item_widths[last] <= width:
            used, last, grown = used + item_widths[last], last + 1, True
        if first and used + item_widths[first - 1] <= width:
            used, first, grown = used + item_widths[first - 1], first - 1, True
        if not grown:
            return first, last


def truncate_to_width(text: str, width: int) -> str:
    """Truncate text to `width` cells, ending it with an ellipsis if it was shortened."""
    return fit(text, width) if width > 1 or text_width(text) <= width else ""


WIDE: Final = (100, 30)
"""Minimum (columns, rows) for the two-column layout."""
CUE_MARKS: Final[dict[LineState, str]] = {
    "done": "✓",
    "now": "▶",
    "late": "!",
    "failed": "✕",
    "skipped": "–",
    "next": "·",
    "then": "·",
}
CUE_ASCII: Final[dict[LineState, str]] = {
    "done": "+",
    "now": ">",
    "late": "!",
    "failed": "X",
    "skipped": "-",
    "next": ".",
    "then": ".",
}
CUE_ROLES: Final[dict[LineState, str]] = {
    "done": "alive",
    "now": "title",
    "late": "suspect",
    "failed": "dead",
    "skipped": "muted",
    "next": "",
    "then": "muted",
}
KEYS: Final = (
    ("space", "next"),
    ("←", "back"),
    ("F5", "skip"),
    ("g", "slide"),
    ("R", "recording"),
    ("N", "restart"),
    ("B", "black"),
    ("S", "hide"),
    ("q", "quit"),
    ("↑↓", "notes"),
)


class TerminalState(Struct, frozen=True):
    """The local state of the terminal view: scroll position, typed input and connection status."""

    time: str = ""
    """The formatted time of day."""
    scroll: int = 0
    """Number of lines by which the notes are scrolled."""
    typed: str | None = None
    """The digits typed at the go-to-slide prompt, or None if the prompt is closed."""
    disconnect_reason: str = ""
    """The reason for the disconnection, or an empty string while connected."""
    glyphs: GlyphSet = "braille"


class PresenterPainter:
    """Draws the sections of the terminal presenter view into a frame."""

    def __init__(
        self,
        outline: DeckOutline,
        snapshot: PresenterSnapshot,
        state: TerminalState,
        width: int,
        height: int,
    ) -> None:
        self.programme, self.moment, self.state = outline, snapshot, state
        self.frame = Frame(width, height)
        self.ascii = state.glyphs == "ascii"
        self.scroll_hint = "" if self.ascii else ", ↓ scrolls"

    # --- sections --------------------------------------------------------------------------------

    def draw_horizontal_rule(self, y: int) -> None:
        self.frame.text(1, y, ("-" if self.ascii else "─") * (self.frame.width - 2), "rule")

    def draw_lines(
        self, x: int, y: int, end_y: int, lines: Sequence[StyledText], *, overflow_label: str = ""
    ) -> NextRow:
        """Draw lines from row `y` up to row `end_y`, and return the next free row. If some lines
        don't fit, the last row shows how many were omitted.
        """
        available = end_y - y
        shown = list(lines[:available])
        if len(lines) > available > 0:
            left = len(lines) - available + 1
            shown[-1] = [(f"… {left} more{overflow_label}", "muted")]
        for line in shown:
            column = x
            for text, role in line:
                if role == KEY_ROLE:
                    column = self.frame.text(column, y, text, "badge", bg="accent", bold=True)
                else:
                    column = self.frame.text(column, y, text, role)
            y += 1
        return y

    def draw_header(self) -> None:
        moment, width = self.moment, self.frame.width
        clock = moment.clocks
        wide = width >= WIDE[0]
        parts: list[tuple[str, str]] = []
        if wide and self.state.time:
            parts.append((self.state.time, "muted"))
        if clock.running:
            total = f" of {format_stopwatch(clock.total_s)}" if clock.total_s else ""
            parts.append((format_stopwatch(clock.elapsed_s) + total, "title"))
            left = clock.total_s - clock.elapsed_s
            if wide and clock.total_s:
                label = (
                    f"{format_stopwatch(left)} left"
                    if left >= 0
                    else f"{format_stopwatch(-left)} over"
                )
                parts.append((label, "" if left >= 0 else "bad"))
        else:
            parts.append(("the timer starts at slide 2", "muted"))
        text, role = describe_pace(clock, verbose=wide)
        if text:
            parts.append((text, role))
        x = width - 1 - sum(len(text) for text, _ in parts) - 3 * (len(parts) - 1)
        number = f" {moment.position or moment.number}  "
        after = self.frame.text(0, 0, number, "accent")
        title = truncate_to_width(moment.title or "(no title)", x - after - 2)
        self.frame.text(after, 0, title, "title", bold=True)
        for text, role in parts:
            x = self.frame.text(x, 0, text, role) + 3

    def draw_recording_warning(self, x: int, y: int, width: int, end_y: int) -> NextRow:
        """Draw the warning, if there is one, in at most half of the rows from `y` up to `end_y`."""
        warning = self.moment.recording_warning
        if not warning:
            return y
        lines = wrap(warning, width - 2)[: max(1, (end_y - y) // 2)]
        for row, line in enumerate(lines, y):
            self.frame.text(x, row, pad_to_width(f" {line}", width), "badge", bg="warn", bold=True)
        return y + len(lines)

    def note_rows(self, width: int, max_rows: int | None = None) -> list[StyledText]:
        """Return the notes, in which the other steps' passages are dim. The rows before the current
        passage are skipped if that passage would otherwise not fit in `max_rows`.
        """
        if not self.moment.notes:
            return [[("no notes for this slide", "muted")]]
        rows: list[StyledText] = []
        passage = self.moment.passage
        for number, paragraph in enumerate(self.moment.notes):
            if rows:
                rows.append([])
            indexes = range(len(split_speech_and_key_presses(paragraph)) if passage else 0)
            rows += wrap_note(paragraph, width, [i for i in indexes if (number, i) not in passage])
        current = [
            y for y, row in enumerate(rows) if any(role in ("title", KEY_ROLE) for _, role in row)
        ]
        first = self.state.scroll
        if current and max_rows is not None and len(rows) > max_rows <= current[-1] + 1:
            first += current[0]
        return rows[min(first, max(0, len(rows) - 1)) :]

    def cue_rows(self, width: int, max_rows: int) -> list[StyledText]:
        cues = self.moment.cues
        current = next(
            (n for n, line in enumerate(cues) if line.state in ("now", "late", "next")), 0
        )
        first = max(0, min(current - max_rows // 2, len(cues) - max_rows))
        last = min(len(cues), first + max_rows)
        shown = [self._cue_row(line, width) for line in cues[first:last]]
        if first:
            shown[0] = [(f"… {first + 1} before", "muted")]
        if last < len(cues):
            shown[-1] = [(f"… {len(cues) - last + 1} more", "muted")]
        return shown

    def _cue_row(self, line: CueStepLine, width: int) -> StyledText:
        mark = (CUE_ASCII if self.ascii else CUE_MARKS)[line.state]
        role = CUE_ROLES[line.state]
        when = format_stopwatch(int(line.at_s)) if line.at_s >= 0 else line.state
        when = when if line.at_s >= 0 or line.state in ("next", "then") else ""
        label = truncate_to_width(line.detail, width // 2)
        available = width - 9 - len(label) - (2 if label else 0)
        text = truncate_to_width(line.text, available)
        lead = "" if line.state in ("done", "next") else role
        pad = " " * max(1, width - 9 - len(text) - len(label))
        return [(f"{mark} ", role), (f"{when:<7}", "muted"), (text + pad, lead), (label, role)]

    def claim_rows(self, width: int, *, show_timings: bool = True) -> list[StyledText]:
        """Return rows of text that list the slide's claims and their measured values.

        If `show_timings` is set, also show how long each claim took to become true in rehearsals.
        """
        rows: list[StyledText] = []
        available = width - 2
        for claim in self.moment.claims:
            mark, role = (ASCII_MARKS if self.ascii else MARKS)[claim.state], ROLES[claim.state]
            if len(claim.text) + len(claim.found) + 2 <= available:
                text = claim.text.ljust(available - len(claim.found))
                rows.append([(f"{mark} ", role), (text, ""), (claim.found, role)])
            else:
                value = truncate_to_width(claim.found, available).rjust(available)
                rows.append([(f"{mark} ", role), (truncate_to_width(claim.text, available), "")])
                rows.append([(f"  {value}", role)])
            if show_timings and claim.usual_s:
                durations = " ".join(f"{seconds:.2f}" for seconds in claim.usual_s)
                text = f"  last {len(claim.usual_s)} rehearsals  {durations} s"
                rows.append([(truncate_to_width(text, width), "muted")])
        return rows

    def slide_rows(self, width: int) -> list[StyledText]:
        """Return the rows for the slide's text, including text that isn't revealed yet."""
        rows: list[StyledText] = []
        for slide_line in self.moment.words:
            text = slide_line.text if slide_line.shown else f"{slide_line.text} (hidden)"
            rows += [[(line, "" if slide_line.shown else "faint")] for line in wrap(text, width)]
        if self.moment.caption:
            rows += [[(text, "accent")] for text in wrap(f"“{self.moment.caption}”", width)]
        live = f"live: {self.moment.live}" if self.moment.live else ""
        if live or self.moment.states:
            states = ", ".join(self.moment.states)
            rows.append(
                [(live, "muted"), (", " if live and states else "", "muted"), (states, "suspect")]
            )
        return rows

    def next_slide_rows(self, width: int) -> list[StyledText]:
        next_slide = self.moment.next_slide
        if next_slide is None:
            return [[("this is the last slide", "muted")]]
        rows: list[StyledText] = [
            [(truncate_to_width(next_slide.title or "(no title)", width), "title")]
        ]
        if next_slide.live or next_slide.begins:
            live = f"live: {next_slide.live}" if next_slide.live else ""
            begins = f"on entry: {next_slide.begins}" if next_slide.begins else ""
            rows.append(
                [(truncate_to_width("; ".join(filter(None, (live, begins))), width), "muted")]
            )
        for text in next_slide.words:
            rows += [[(line, "muted")] for line in wrap(text, width)]
        return rows

    def draw_status_line(self, y: int) -> None:
        """Draw the status line. It normally explains what the space bar will do, but a prompt or a
        notice takes priority.
        """
        moment, width = self.moment, self.frame.width
        label, role = f"space: {moment.space}", "accent"
        if self.state.typed is not None:
            label, role = f"go to slide {self.state.typed}_   enter confirms, esc cancels", "title"
        elif self.state.disconnect_reason:
            label, role = f"not connected: {self.state.disconnect_reason}; retrying", "bad"
        elif moment.preparing or moment.notice:
            label, role = moment.preparing or moment.notice, "suspect"
        self.frame.text(1, y, truncate_to_width(label, width - 2), role)

    def draw_overview(self, y: int) -> None:
        """Draw the slide overview with the minutes for each slide, centered on the current slide."""
        cards = [card for card in self.programme.cards if card.kind != "still"]
        here = next((n for n, card in enumerate(cards) if card.number == self.moment.number), 0)
        cells = [
            max(len(overview_label(card)), len(format_expected_minutes(card))) + 1 for card in cards
        ]
        first, last = visible_index_range(cells, here, self.frame.width - 24)
        x = 10
        self.frame.text(1, y, "slides", "muted")
        self.frame.text(1, y + 1, "minutes", "muted")
        if first:
            x = self.frame.text(x, y, "… ", "muted")
        for index in range(first, last):
            card = cards[index]
            spent = card.number <= len(self.moment.spent_s) and self.moment.spent_s[card.number - 1]
            is_current = index == here
            text = f"{overview_label(card):>{cells[index] - 1}}"
            role = "title" if is_current else "alive" if spent else "accent" if card.live else ""
            self.frame.text(x, y, text, role, bold=is_current)
            if is_current:
                self.frame.text(x - 1, y, "[" if self.ascii else "▐", "accent")
                self.frame.text(x + len(text), y, "]" if self.ascii else "▌", "accent")
            self.frame.text(
                x, y + 1, f"{format_expected_minutes(card):>{cells[index] - 1}}", "muted"
            )
            x += cells[index]
        if last < len(cards):
            self.frame.text(x, y, "…", "muted")

    def draw_schedule_status(self, y: int) -> None:
        clock = self.moment.clocks
        if not clock.total_s:
            return
        width = min(self.frame.width - 24, 60)
        for row, (name, share, end) in enumerate(
            (
                ("plan", clock.time_share, format_stopwatch(clock.total_s)),
                ("you", clock.plan_share, ""),
            )
        ):
            self.frame.text(1, y + row, name, "muted")
            at = round(share * (width - 1))
            line = "-" if self.ascii else "─"
            dot = "o" if self.ascii else "●"
            full = width if row == 0 else at
            self.frame.text(10, y + row, line * full, "rule")
            self.frame.text(10 + at, y + row, dot, "accent")
            self.frame.text(12 + width, y + row, end, "muted")
        text, role = describe_pace(clock, verbose=False)
        self.frame.text(12 + width, y + 1, text, role)

    def draw_footer(self) -> None:
        y, width = self.frame.height - 1, self.frame.width
        connected = " connected" if width >= WIDE[0] else ""
        views = counted(self.moment.viewers, "view") + connected
        label = "not connected" if self.state.disconnect_reason else views
        x = 1
        for key, description in KEYS:
            if x + len(key) + len(description) + 4 > width - len(label):
                break
            name = {"←": "left", "↑↓": "up/down"}.get(key, key) if self.ascii else key
            x = self.frame.text(x, y, name, "key")
            x = self.frame.text(x + 1, y, description, "muted") + 2
        self.frame.text_right(
            width - 1, y, label, "bad" if self.state.disconnect_reason else "muted"
        )
