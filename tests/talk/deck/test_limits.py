"""Tests that the slide deck parser finishes in bounded time and lets no control characters through."""

from __future__ import annotations

from pathlib import Path

import pytest

from talk.deck.limits import CONTROL_CHARACTER, MISTAKES_MAX
from talk.deck.model import DeckError
from talk.deck.parser import find_deck_errors, open_deck, read_deck

ALIASES = "a0: &a0 [x,x,x,x,x,x,x,x,x]\n" + "".join(
    f"a{n}: &a{n} [{','.join([f'*a{n - 1}'] * 9)}]\n" for n in range(1, 12)
)
FILE_BLOCK = "```file\npath: code.py\n```\n\n"
REJECTED = {
    "aliases": f"---\n{ALIASES}title: *a11\n---\n",
    "aliases-in-comment": f"<!--\ntalk:\n{ALIASES}-->\n<!-- speaker_note: &a [*a] -->",
    "nested-yaml": "---\ntitle: " + "[" * 5_000 + "\n---\n",
    "long-yaml": "---\ntitle: [" + "a," * 100_000 + "]\n---\n",
    "brackets": "[" * 200_000,
    "brackets-in-paragraphs": ("![" * 2_000 + "\n\n") * 60,
    "nested-emphasis": "*" * 4_000 + "a" + "*" * 4_000,
    "sparse-tables": ("|a" * 200 + "\n" + "|-" * 200 + "\n" + "a\n" * 300 + "\n") * 50,
    "lines": "- a\n" * 60_000,
    "captions": "a\n\n```cue\n" + 'say "words"\n' * 3_000 + "```\n",
    "file-blocks": FILE_BLOCK * 600,
    "yaml-escape": '---\ntitle: "\\e]0;title\\a"\n---\n',
    "yaml-surrogate": '---\ntitle: "\\ud800"\n---\n',
    "yaml-beyond-unicode": '---\ntitle: "\\UFFFFFFFF"\n---\n',
}


@pytest.mark.slow
@pytest.mark.parametrize("name", REJECTED)
def test_deck_beyond_a_limit_is_rejected(tmp_path: Path, name: str) -> None:
    (tmp_path / "code.py").write_text("pass\n")
    deck = tmp_path / "deck.md"
    deck.write_text(REJECTED[name])
    errors = find_deck_errors(str(deck))
    assert errors
    assert not any(CONTROL_CHARACTER.search(str(error)) for error in errors)


def test_limits_apply_to_included_files_together() -> None:
    def read(count: int) -> object:
        text = "<!-- include: a.md -->\n\n" * count
        return read_deck(text, "deck.md", load=lambda _path: "words" + "\n" * 9_000)

    assert read(2)
    with pytest.raises(DeckError):
        read(3)


def test_reading_stops_after_too_many_mistakes(tmp_path: Path) -> None:
    deck = tmp_path / "deck.md"
    deck.write_text("<!-- include -->\n" * 1_000)
    assert len(find_deck_errors(str(deck))) == MISTAKES_MAX + 1


def test_small_alias_is_accepted() -> None:
    assert read_deck("---\ntitle: &a Ada\nauthor: *a\n---\n", "deck.md").author == "Ada"


def test_control_characters_in_source_files_and_references_are_replaced(tmp_path: Path) -> None:
    (tmp_path / "code.py").write_text("a\x1b[2Jb\x9b\n")
    (tmp_path / "deck.md").write_text(f"{FILE_BLOCK}c&#13;d\n")
    blocks = open_deck(str(tmp_path / "deck.md")).slides[0].blocks
    assert [block.lines[0][0][0] for block in blocks] == ["a·[2Jb·", "c·d"]
