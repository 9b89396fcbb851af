"""Tests of the notes with which `--lint` points out probable misspellings."""

from __future__ import annotations

from pathlib import Path

import pytest

from masterless.cli.commands.talk_deck import bundled_outline
from masterless.cli.commands.talk_files import lint_deck_file
from talk.deck.misspellings import find_misspellings


@pytest.mark.parametrize(
    "mark", ["[Spcae]", "[space: next]", "[Space next]", "[Spce: next]", "[Space"]
)
def test_lint_mentions_misspellings_and_still_succeeds(
    mark: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = tmp_path / "deck.md"
    path.write_text(
        "<!--\ntalk:\n  duration: 1min\n  node_choice: chosn\n-->\n\n"
        "Title\n===\n\nWords.\n<!--\ntalk:\n  plan: 9s\n-->\n"
        f"<!--\nspeaker_note: |\n  See [1], [sic] and [space](url). [Space: fine] {mark}\n-->\n"
    )
    assert lint_deck_file(path) == 0
    setting, step, _speaking_time = capsys.readouterr().out.splitlines()
    assert "chosn" in setting
    assert mark in step


@pytest.mark.parametrize(("marks", "is_noted"), [(0, False), (1, True), (2, False), (3, True)])
def test_lint_mentions_too_few_or_too_many_marks(
    marks: int, is_noted: bool, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = tmp_path / "deck.md"
    path.write_text(
        "<!--\ntalk:\n  duration: 1min\n-->\n\n"
        "Title\n===\n\nA\n<!-- pause -->\nB\n<!-- pause -->\nC\n<!--\ntalk:\n  plan: 9s\n-->\n"
        f"<!-- speaker_note: First.{' [Space] Next.' * marks} -->\n"
    )
    assert lint_deck_file(path) == 0
    assert ("instead of 2" in capsys.readouterr().out) == is_noted


@pytest.mark.slow
def test_bundled_talk_has_no_misspellings() -> None:
    assert not list(find_misspellings(bundled_outline().deck))
