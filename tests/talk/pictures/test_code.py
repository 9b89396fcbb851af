"""Tests that syntax highlighting preserves the text and has enough contrast."""

from __future__ import annotations

from pathlib import Path

import pytest
from pygments.token import STANDARD_TYPES

from talk.pictures.code import PLAIN, highlight_syntax
from tests.tui.draw.colour_vision import contrast
from tests.tui.draw.test_colours import COLOURED, FIXED, TEXT_MIN, shown
from tests.tui.picture import is_known_colour_role
from tui.draw.frame import CellStyle
from tui.draw.themes import SYNTAX, ColourDepth, Palette, Theme

ROOT = Path(__file__).parents[3]
FILES = {
    "elixir": sorted((ROOT / "talk" / "elixir").rglob("*.ex")),
    "python": [Path(__file__), ROOT / "talk" / "deck" / "excerpts.py"],
}


def lines_of(path: Path) -> tuple[str, ...]:
    return tuple(path.read_text(encoding="utf-8").split("\n"))


@pytest.mark.slow
@pytest.mark.parametrize("language", ["elixir", "python", "no such language"])
def test_highlighting_preserves_the_text(language: str) -> None:
    for path in FILES.get(language, FILES["elixir"]):
        lines = lines_of(path)
        assert (
            tuple("".join(t for t, _ in parts) for parts in highlight_syntax(lines, language))
            == lines
        )


def test_different_tokens_get_different_roles() -> None:
    (parts,) = highlight_syntax(("def of(room), do: :got_it",), "elixir")
    roles = dict(parts)
    assert len({roles["def"], roles["room"], roles[":got_it"]}) == 3
    assert all(is_known_colour_role(role) for role in roles.values())
    assert not is_known_colour_role(SYNTAX + "nonsense")
    assert highlight_syntax(("a b",), "") == ([("a b", PLAIN)],)


@pytest.mark.slow
@pytest.mark.parametrize("depth", FIXED)
@pytest.mark.parametrize("palette", COLOURED)
def test_every_syntax_colour_has_enough_contrast(palette: Palette, depth: ColourDepth) -> None:
    theme = Theme(depth, palette)
    seen = {
        role
        for language, files in FILES.items()
        for path in files
        for parts in highlight_syntax(lines_of(path), language)
        for text, role in parts
        if text.strip()
    }
    assert len(seen) > 10
    assert set(STANDARD_TYPES.values()) >= {role.removeprefix(SYNTAX) for role in seen}
    poor = {role: contrast(*shown(theme, CellStyle(role))) for role in seen}
    assert not {role: c for role, c in poor.items() if c < TEXT_MIN[palette]}
