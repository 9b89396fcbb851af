"""Tracks which page of a slide's text is displayed, if the text doesn't fit the screen.

Pages depend on the size of the terminal, so they aren't steps: the director, the notes and a
recording don't count them. A step opens on the page that has its new text.
"""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import replace

from talk.slideshow.layout.scene import SlideScene, displayed_blocks
from talk.slideshow.layout.text_area import TextArea


class TextPager:
    """Turns the pages. `lay_out` returns the text areas of a scene at the terminal's current size."""

    def __init__(self, lay_out: Callable[[SlideScene], list[TextArea]]) -> None:
        self._lay_out = lay_out
        self._text: tuple[int, int, bool] | None = None
        """The visit, the slide's number, and whether all of its text is uncovered."""
        self._step = 0
        self._page = 0
        self._opening_page = 0
        """The page on which the step began. Going back from there leaves the step."""

    def follow(self, stage: SlideScene, visit: int) -> int:
        """Return the page to display. `visit` changes whenever a slide is opened."""
        is_uncovered = displayed_blocks(stage.slide, stage.live) == stage.slide.blocks
        text = (visit, stage.slide.number, is_uncovered)
        if text != self._text:
            self._page = self._opening_page = 0
        elif stage.step != self._step:
            self._page = self._opening_page = self._page_with_new_text(stage)
        self._text, self._step = text, stage.step
        return self._page

    def has_next_page(self, stage: SlideScene) -> bool:
        return self._page < self._last_page(stage)

    def turn_forward(self) -> None:
        self._page += 1

    def try_turn_back(self, stage: SlideScene) -> bool:
        page = min(self._page, self._last_page(stage))  # The terminal might have grown.
        if page <= self._opening_page:
            return False
        self._page = page - 1
        return True

    def return_from(self, later: SlideScene, stage: SlideScene) -> None:
        """Show the last page, if a backward key has led to an earlier step."""
        if (stage.slide.number, stage.step) != (later.slide.number, later.step):
            self._page = self._last_page(stage)

    def _last_page(self, stage: SlideScene) -> int:
        return max((area.page_count for area in self._lay_out(stage)), default=1) - 1

    def _page_with_new_text(self, stage: SlideScene) -> int:
        if not stage.step:
            return 0
        earlier_areas = self._lay_out(replace(stage, step=stage.step - 1))
        areas = zip(self._lay_out(stage), earlier_areas, strict=True)
        pages = (area.first_page_added_to(earlier) for area, earlier in areas)
        return min((page for page in pages if page is not None), default=self._page)
