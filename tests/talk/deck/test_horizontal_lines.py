"""Tests of the decks in which `---` is a horizontal line instead of the end of a slide."""

from __future__ import annotations

from pathlib import Path

import pytest

import masterless
from talk.deck.lint import lint
from talk.deck.parser import read_deck

MIXED = "## Apples\n---\n\nTrees\n\n<!-- end_slide -->\nCarrots\n"


@pytest.mark.parametrize(
    ("text", "slides"),
    [
        (MIXED, 2),
        (f"{MIXED}\n```markdown\n<!--\ntalk:\n  plan: 9s\n-->\n```\n", 2),
        ("Apples\n\n---\n\nTrees\n<!-- include: end.md -->\nCarrots\n", 2),
        ("<!-- include: mixed.md -->\n", 2),
        ("Apples\n\n---\n\nTrees `<!-- end_slide -->`\n", 2),
        (f"---\noptions:\n  end_slide_shorthand: true\n---\n{MIXED}", 3),
        (f"---\nmarp: true\n---\n{MIXED}", 3),
        (f"{MIXED}<!--\ntalk:\n  plan: 9s\n-->\n", 3),
        (f"{MIXED}```cue\nstart nodes=3\n```\n", 3),
        (f"{MIXED}<!-- include: 'plan.md' -->\n", 3),
        (f"{MIXED}```file\npath: shop.py\ncut: def add\n```\n", 3),
    ],
)
def test_only_a_plain_presenterm_deck_has_lines(text: str, slides: int) -> None:
    files = {
        "end.md": "<!-- end_slide -->\n",
        "mixed.md": MIXED,
        "plan.md": "<!--\ntalk:\n  plan: 9s\n-->\n",
        "shop.py": "def add():\n    pass\n",
    }
    assert len(read_deck(text, "deck.md", load=files.__getitem__).slides) == slides


@pytest.mark.slow
def test_line_is_drawn_and_exported_without_a_warning(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    deck = tmp_path / "deck.md"
    deck.write_text(MIXED)
    masterless.main(["talk", str(deck), "--lint"])
    assert f"{deck}:2: " not in capsys.readouterr().out
    for name, line in (("deck.html", "<hr>"), ("deck.livemd", "\n---\n")):
        assert masterless.main(["talk", str(deck), "--export", str(tmp_path / name)]) == 0
        assert line in (tmp_path / name).read_text()


@pytest.mark.parametrize(("text", "warns"), [(MIXED, True), (MIXED.replace("---\n", ""), False)])
def test_advice_to_add_a_talk_comment_names_the_lines_that_it_would_change(
    text: str, warns: bool
) -> None:
    (advice,) = (each for each in lint(read_deck(text, "deck.md")) if each.kind == "plan")
    assert ("horizontal lines from slide 1" in advice.message) == warns
