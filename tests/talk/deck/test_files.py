"""Tests of `file` blocks, which show excerpts of source files on a slide."""

from __future__ import annotations

from pathlib import Path

import pytest

from masterless.cli.commands.talk_deck import BUNDLED_DECK
from talk.deck.model import Block, DeckError
from talk.deck.parser import find_deck_errors, open_deck
from tests.talk.deck.writing import fenced, mistake, read

ROOM = """\
defmodule Room do
  def answer(room, player) do
    {:got_it, room, player}
  end

  def answers(room), do: room
end
"""


def shown(block: Block) -> list[str]:
    return ["".join(text for text, _ in runs) for runs in block.lines]


def code(body: str) -> Block:
    (block,) = read(fenced("file", body), **{"lib/room.ex": ROOM}).slides[0].blocks
    return block


def test_file_block_shows_one_or_several_excerpts() -> None:
    one = code("path: lib/room.ex\ncut: def answer(room")
    assert (one.kind, one.file, shown(one)[0]) == (
        "code",
        "lib/room.ex",
        "def answer(room, player) do",
    )
    both = code("path: lib/room.ex\nlanguage: elixir\ncut:\n  - def answer(\n  - def answers(")
    assert shown(both)[2:] == ["end", "", "def answers(room), do: room"]
    assert both.language == "elixir"


def test_presenterm_line_range_syntax_is_accepted() -> None:
    block = code("path: lib/room.ex\nlanguage: elixir\nstart_line: 2\nend_line: 3")
    assert shown(block) == ["def answer(room, player) do", "  {:got_it, room, player}"]


@pytest.mark.parametrize(
    ("settings", "line", "why"),
    [
        ("cut: def anser(", 3, "has no line that begins with “def anser(”; did you mean"),
        ("cut: def answer", 3, "has 2 lines that begin with"),
        ("start_line: x", 2, "needs numbers for start_line and end_line, not “x”"),
        ("cuts: def answer(", 3, "unknown file setting “cuts”; did you mean cut?"),
    ],
)
def test_missing_excerpt_is_an_error(settings: str, line: int, why: str) -> None:
    found = mistake(fenced("file", f"path: lib/room.ex\n{settings}"), **{"lib/room.ex": ROOM})
    assert found.line == line
    assert why in found.sentence


def test_path_is_relative_to_the_deck(tmp_path: Path) -> None:
    (tmp_path / "slides").mkdir()
    (tmp_path / "room.ex").write_text(ROOM)
    deck = tmp_path / "slides" / "deck.md"
    deck.write_text(fenced("file", "path: ../room.ex\ncut: def answers("))
    (block,) = open_deck(str(deck)).slides[0].blocks
    assert (shown(block), block.language) == (["def answers(room), do: room"], "ex")
    (tmp_path / "room.ex").unlink()
    with pytest.raises(DeckError, match=r"deck.md:2: .*room.ex.*No such file"):
        open_deck(str(deck))
    assert len(find_deck_errors(str(deck))) == 1


def test_file_block_without_a_path_is_plain_code() -> None:
    (block,) = read(fenced("file", "room.ex")).slides[0].blocks
    assert shown(block) == ["room.ex"]


@pytest.mark.slow
@pytest.mark.parametrize("program", ["masterless", "./demo.sh"])
def test_only_the_bundled_talk_names_the_command_that_started_it(
    program: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("talk.deck.parser.PROGRAM", program)
    slides = repr(open_deck(str(BUNDLED_DECK)).slides)
    assert f"{program} mix" in slides
    assert ("demo.sh" in slides) == (program == "./demo.sh")
    own = tmp_path / "own.md"
    own.write_text("Run ./demo.sh", encoding="utf-8")
    assert "./demo.sh" in repr(open_deck(str(own)).slides)
