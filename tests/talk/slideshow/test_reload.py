"""Tests that a slide deck is reloaded when its file changes during the talk."""

from __future__ import annotations

from itertools import count
from pathlib import Path

import pytest

from talk.deck.model import line_text
from talk.deck.parser import open_deck, read_deck
from talk.deck.versions import matching_slide_index
from talk.slideshow.backends.simulated import SimulatedBackend
from talk.slideshow.performance import RunningTalk
from talk.slideshow.reload import DeckReloader

CUE = '```cue\nsay "first"\nhold\nsay "second"\n```'


def slides(*titles: str, body: str = "text") -> str:
    return "\n<!-- end_slide -->\n\n".join(f"{title}\n===\n{body}" for title in titles)


class EditedTalk:
    """A running talk that shows the second slide of a deck file."""

    def __init__(self, folder: Path, text: str) -> None:
        self.path = folder / "deck.md"
        self.path.write_text(text)
        self.performance = RunningTalk(open_deck(str(self.path)), SimulatedBackend(1))
        self.director = self.performance.director
        self.performance.go_to_slide(1)
        self.performance.tick()
        self._reloader = DeckReloader(
            self.performance, lambda: open_deck(str(self.path)), count().__next__
        )

    def save(self, text: str, name: str = "deck.md") -> None:
        self.path.with_name(name).write_text(text)
        for _ in range(2):
            self._reloader.poll()
        self.performance.tick()

    @property
    def text(self) -> str:
        return line_text(self.director.slide.blocks[0].lines[0])


async def test_talk_stays_on_its_slide_and_step(tmp_path: Path) -> None:
    body = "\n<!-- pause -->\nb\n<!-- pause -->\nc"
    talk = EditedTalk(tmp_path, slides("A", "B", body=f"old{body}"))
    talk.performance.step_forward()
    talk.save(slides("New", "A", "B", body=f"new{body}"))
    assert (talk.director.slide.title, talk.director.step, talk.text) == ("B", 1, "new")


@pytest.mark.parametrize("body", ["text", "edited"])
async def test_first_poll_finds_an_edit_made_during_startup(tmp_path: Path, body: str) -> None:
    talk = EditedTalk(tmp_path, slides("A", "B"))
    talk.path.write_text(slides("A", "B", body=body))
    DeckReloader(talk.performance, lambda: open_deck(str(talk.path)), count().__next__).poll()
    assert (talk.text, bool(talk.director.notice)) == (body, body == "edited")


async def test_error_keeps_the_old_version_until_it_is_fixed(tmp_path: Path) -> None:
    talk = EditedTalk(tmp_path, slides("A", "B"))
    talk.save(slides("A", "B", body="```cue\nkil n1\n```"))
    assert talk.text == "text"
    assert "deck.md:4: " in talk.director.notice
    talk.save(slides("A", "B", body="fixed"))
    assert talk.text == "fixed"
    assert "deck.md" not in talk.director.notice


async def test_cue_restarts_only_if_the_demo_was_edited(tmp_path: Path) -> None:
    talk = EditedTalk(tmp_path, slides("A", "B", body=CUE))
    talk.performance.step_forward()
    talk.save(slides("A", "B", body=f"more text\n{CUE}"))
    assert talk.director.caption == "second"
    talk.save(slides("A", "B", body=CUE.replace("first", "edited")))
    assert talk.director.caption == "edited"


async def test_saved_source_file_updates_its_excerpt(tmp_path: Path) -> None:
    (tmp_path / "code.py").write_text("old")
    talk = EditedTalk(tmp_path, slides("A", "B", body="```file\npath: code.py\n```"))
    talk.save("edited", "code.py")
    assert talk.text == "edited"


@pytest.mark.parametrize(
    ("old", "place", "new", "expected"),
    [
        ("ABC", 1, "CAB", 2),
        ("ABC", 1, "AXC", 1),
        ("ABC", 1, "AC", 1),
        ("ABC", 2, "A", 0),
        ("ABB", 2, "XABB", 3),
    ],
)
def test_slide_is_found_after_an_edit(old: str, place: int, new: str, expected: int) -> None:
    before, after = (read_deck(slides(*titles), "deck.md") for titles in (old, new))
    assert matching_slide_index(before, place, after) == expected
