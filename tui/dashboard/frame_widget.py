"""The only Textual widget. It shows frames, and sends the terminal only the cells that changed.

Textual's compositor repaints whole rows of styled segments, on a timer of its own. A new frame
usually differs in a few cells, so the widget writes those cells at once, without the compositor.
When Textual repaints the whole screen, each `Row` converts itself directly to escape sequences.

This requires that the widget fills the screen, that nothing covers it, and that it has no border,
padding or opacity. Textual's filters are skipped, because the theme already matches the terminal's
capabilities. Screenshots and `render_line` get styled segments.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from itertools import compress, count, groupby
from operator import ne
from typing import Final

from rich.color import ColorSystem
from rich.console import Console
from rich.segment import Segment
from textual import events
from textual._compositor import CompositorUpdate
from textual.geometry import Region
from textual.message import Message
from textual.screen import Screen
from textual.strip import Strip
from textual.widget import Widget

from cluster.util.glyphs import ascii_only
from cluster.util.text_width import is_narrow, one_char_per_cell
from tui.draw.frame import ClickRegion, Frame
from tui.draw.themes import Appearance, Theme

RESET: Final = "\x1b[0m"


class AnsiStyleCache(dict[int, str]):
    """A cache that maps each cell style ("ink") to its terminal escape sequence, which is computed
    on first use.
    """

    def __init__(self, theme: Theme) -> None:
        super().__init__()
        self._theme = theme

    def __missing__(self, style_id: int) -> str:
        style = self._theme.style(style_id)
        if self._theme.depth == "none":
            style = style.without_color
        code = Strip.render_ansi(style, ColorSystem.TRUECOLOR)
        self[style_id] = f"\x1b[0;{code}m" if code else RESET
        return self[style_id]


class Row(Strip):
    """One row of the widget. The row is rendered lazily from the current frame when Textual writes
    it to the terminal.
    """

    __slots__ = ("_render_row",)

    def __init__(self, width: int, render_row: Callable[[], str]) -> None:
        super().__init__([Segment(" " * width)], width)
        self._render_row = render_row

    def render(self, console: Console) -> str:  # noqa: ARG002
        return self._render_row()


class _LazyScreenUpdate(CompositorUpdate):
    """A screen update that builds its escape sequences lazily, only if the app actually writes it
    to the terminal.
    """

    def __init__(self, render: Callable[[], str]) -> None:
        self._render = render

    def __rich__(self) -> str:
        return ""

    def render_segments(self, console: Console) -> str:  # noqa: ARG002
        return self._render()


class FrameView(Widget):
    DEFAULT_CSS = "FrameView { width: 1fr; height: 1fr; }"

    class Missed(Message):
        """The user clicked a cell that has no target."""

    class Resized(Message):
        """The widget's size has changed, so the app must paint a new frame."""

    class Chosen(Message):
        """A message that reports a mouse click on a clickable region of the frame."""

        def __init__(self, hit: ClickRegion, x: int, *, is_repeat: bool = False) -> None:
            super().__init__()
            self.hit = hit
            self.x = x
            self.is_repeat = is_repeat
            """Whether the click continues a double click."""

    class Turned(Message):
        """The user turned the mouse wheel. `step` is 1 for down and -1 for up."""

        def __init__(self, hit: ClickRegion | None, step: int) -> None:
            super().__init__()
            self.hit = hit
            self.step = step

    def __init__(self, appearance: Appearance) -> None:
        super().__init__()
        self._appearance, self._theme = appearance, appearance.theme
        self._codes = AnsiStyleCache(self._theme)
        self._frame = Frame(0, 0)
        self._rows: list[Strip] = []
        self._changed: dict[int, set[int]] = {}
        """The columns of each row that changed and have not been written yet."""
        self._strips: dict[int, Strip] = {}
        """The rows that were requested as styled segments."""
        self.styled = False
        """Whether the compositor gets styled segments, which a screenshot needs."""
        self.rows_changed = 0
        """Total number of changed rows, for benchmarks and tests."""

    def show(self, frame: Frame) -> None:
        """Display a frame. The caller must not change the frame afterwards."""
        before, self._frame = self._frame, frame
        if (before.width, before.height) != (frame.width, frame.height):
            self._rows = [
                Row(frame.width, partial(self._render_row, y)) for y in range(frame.height)
            ]
            self._changed.clear()
            self._strips.clear()
            self.rows_changed += frame.height
            self._repaint()
            return
        changed: dict[int, set[int]] = {}
        for old_rows, rows in ((before.chars, frame.chars), (before.inks, frame.inks)):
            for y in compress(count(), map(ne, old_rows, rows)):
                columns = compress(count(), map(ne, old_rows[y], rows[y]))
                changed.setdefault(y, set()).update(columns)
        self._write_changed_cells(changed)

    def _write_changed_cells(self, columns_by_row: dict[int, set[int]]) -> None:
        """Write the changed columns of each row to the terminal."""
        self.rows_changed += len(columns_by_row)
        for y, columns in columns_by_row.items():
            self._strips.pop(y, None)
            self._changed.setdefault(y, set()).update(columns)
        if not columns_by_row or not self.is_attached:
            return
        app, screen = self.app, self.screen
        if screen is app.screen and self.outer_size == (self._frame.width, self._frame.height):
            app._display(screen, _LazyScreenUpdate(self.render_changes))
        else:
            self._repaint()

    def _repaint(self) -> None:
        """Request a repaint of the whole screen. This sends one Textual message fewer than calling
        the widget's `refresh`.
        """
        if self.is_attached:
            self.screen.refresh()

    def set_appearance(self, appearance: Appearance) -> None:
        self._appearance, self._theme = appearance, appearance.theme
        self._codes = AnsiStyleCache(self._theme)
        self._strips.clear()
        self._repaint()

    def screenshot_svg(self, title: str) -> str:
        """Return the screen as an SVG image."""
        self.styled = True
        svg = self.app.export_screenshot(title=title)
        self.styled = False
        return svg

    # --- Escape sequences --------------------------------------------------------------------------

    def _render_row(self, y: int) -> str:
        codes, last = self._codes, -1
        parts: list[str] = []
        for char, ink in zip(self._row_cells(y), self._frame.inks[y], strict=True):
            if ink != last:
                last = ink
                parts.append(codes[ink])
            parts.append(char)
        return "".join((*parts, RESET))

    def render_changes(self) -> str:
        """Return the escape sequences for the cells that changed since the last call."""
        codes, frame = self._codes, self._frame
        changed, self._changed = self._changed, {}
        parts: list[str] = []
        last = -1
        for y, columns in changed.items():
            chars, inks = "".join(frame.chars[y]), frame.inks[y]
            if self._is_ascii:
                chars = ascii_only(one_char_per_cell(frame.row_cells(y)))
            elif len(chars) != frame.width or not is_narrow(chars):
                # A change to one half of a wide character also changes the other half.
                parts += f"\x1b[{y + 1}H", self._render_row(y)
                last = -1
                continue
            cursor = -1
            for x in sorted(columns):
                if x != cursor:
                    parts.append(f"\x1b[{y + 1};{x + 1}H")
                if inks[x] != last:
                    last = inks[x]
                    parts.append(codes[last])
                parts.append(chars[x])
                cursor = x + 1
        return "".join((*parts, RESET))

    # --- Styled segments ---------------------------------------------------------------------------

    def _row_cells(self, y: int) -> Sequence[str]:
        cells = self._frame.row_cells(y)
        return ascii_only(one_char_per_cell(cells)) if self._is_ascii else cells

    @property
    def _is_ascii(self) -> bool:
        return self._appearance.glyphs == "ascii"

    def render_line(self, y: int) -> Strip:
        width = self.size.width
        if y >= self._frame.height or not self._frame.width:
            return Strip([Segment(" " * width, self._theme.style(0))], width)
        strip = self._strips.get(y)
        if strip is None:
            cells, start, segments = self._row_cells(y), 0, list[Segment]()
            for ink, run in groupby(self._frame.inks[y]):
                end = start + len(list(run))
                segments.append(Segment("".join(cells[start:end]), self._theme.style(ink)))
                start = end
            strip = self._strips[y] = Strip(segments, self._frame.width)
        return strip

    def render_lines(self, crop: Region) -> list[Strip]:
        size, frame = self.size, self._frame
        if not self.styled and size == (frame.width, frame.height):
            return self._rows[crop.y : crop.bottom]
        strips = [self.render_line(y).adjust_cell_length(size.width) for y in crop.line_range]
        for line_filter in self.get_line_filters():
            background = self.background_colors[1]
            strips = [strip.apply_filter(line_filter, background) for strip in strips]
        return [strip.crop(*crop.column_span) for strip in strips]

    def on_resize(self) -> None:
        self.post_message(self.Resized())

    def on_click(self, event: events.Click) -> None:
        if (hit := self._frame.click_region_at(event.x, event.y)) is not None:
            self.post_message(self.Chosen(hit, event.x, is_repeat=event.chain > 1))
        else:
            self.post_message(self.Missed())

    def on_mouse_scroll_down(self, event: events.MouseScrollDown) -> None:
        event.stop()
        self.post_message(self.Turned(self._frame.click_region_at(event.x, event.y), 1))

    def on_mouse_scroll_up(self, event: events.MouseScrollUp) -> None:
        event.stop()
        self.post_message(self.Turned(self._frame.click_region_at(event.x, event.y), -1))


class Backdrop(Screen[None]):
    """The screen behind a `FrameView`. It skips rendering while the widget covers it."""

    def render_lines(self, crop: Region) -> list[Strip]:
        hidden = any(
            isinstance(child, FrameView) and child.size == self.size for child in self.children
        )
        return [] if hidden else super().render_lines(crop)
