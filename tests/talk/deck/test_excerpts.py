"""Tests of extracting a block of source code that is identified by the start of its first line."""

from __future__ import annotations

from pathlib import Path

import pytest

from talk.deck.excerpts import ExcerptError, extract_block, extract_lines, join_excerpts

QUIZ = Path(__file__).parents[3] / "talk" / "elixir" / "lib" / "quiz"
PYTHON = '''\
class Room:
    """One."""

    @property
    def answers(
        self,
    ) -> int:
        try:
            return 1
        finally:
            pass

    def close(self) -> None:
        pass
'''
C = """\
int one(void)
{
    if (x) {
        y();
    }

    return 1;
}

int two(void) { return 2; }
"""


def of(name: str, begins: str) -> list[str]:
    return list(extract_block((QUIZ / name).read_text(), begins))


def test_elixir_clause_extends_to_its_end_keyword() -> None:
    assert of("room.ex", "def handle_call({:answer") == [
        "def handle_call({:answer, player, choice}, _from, answers) do",
        "  {:reply, :got_it, Map.put(answers, player, choice)}",
        "end",
    ]


def test_call_extends_to_its_closing_bracket() -> None:
    lines = of("room_supervisor.ex", "Supervisor.init(")
    assert (lines[0], lines[-1]) == ("Supervisor.init([{Quiz.Room, room}],", ")")


def test_a_short_function_ends_with_its_last_indented_line() -> None:
    assert of("quorum.ex", "if length(replies)") == [
        "if length(replies) == @quorum,",
        "  do: {:ok, replies},",
        "  else: {:error, :no_quorum}",
    ]


def test_python_and_c_blocks_are_extracted() -> None:
    assert extract_block(PYTHON, "@property")[::7] == ("@property", "        pass")
    assert extract_block(PYTHON, "def answers")[-1] == "        pass"
    assert extract_block(PYTHON, "class Room")[-1] == "        pass"
    assert len(extract_block(C, "int one")) == 8
    assert extract_block(C, "int two") == ("int two(void) { return 2; }",)


def test_prefix_match_ignores_spaces_and_tabs() -> None:
    assert extract_block("\tif x:\n\t\ty()\n\tz()\n", "if  x:") == ("if x:", "    y()")


def test_missing_or_ambiguous_excerpt_error_lists_candidates() -> None:
    with pytest.raises(
        ExcerptError, match="has no line that begins with “def resolved”; did you mean"
    ):
        of("global_name.ex", "def resolved")
    with pytest.raises(
        ExcerptError, match=r"has 2 lines that begin with “def handle_call” \(.*longer prefix"
    ):
        of("safe_room.ex", "def handle_call")


def test_lines_are_extracted_by_number() -> None:
    assert extract_lines(C, 3, 5) == ("if (x) {", "    y();", "}")
    with pytest.raises(ExcerptError, match=r"\b10\b.*\b99\b"):
        extract_lines(C, 9, 99)


def test_excerpts_are_separated_by_a_blank_line() -> None:
    assert join_excerpts([("a", "b"), ("c",)]) == ("a", "b", "", "c")
