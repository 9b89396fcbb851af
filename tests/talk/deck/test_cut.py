"""Parts of source files, named by how they begin."""

from __future__ import annotations

from pathlib import Path

import pytest

from talk.deck.cut import CutError, extract_block, extract_lines, join_excerpts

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


def test_a_clause_ends_with_its_end() -> None:
    assert of("room.ex", "def handle_call({:answer") == [
        "def handle_call({:answer, player, choice}, _, answers) do",
        "  {:reply, :got_it, Map.put(answers, player, choice)}",
        "end",
    ]


def test_a_call_within_a_function_ends_with_its_bracket() -> None:
    lines = of("box.ex", "DynamicSupervisor.start_child")
    assert (lines[0], lines[-1]) == ("DynamicSupervisor.start_child(Quiz.Rooms, %{", "})")


def test_a_short_function_ends_with_its_last_indented_line() -> None:
    assert of("home.ex", "def of(") == [
        "def of(room, nodes \\\\ [node() | Node.list()]),",
        "  do: hd(owners(room, nodes))",
    ]


def test_blocks_of_other_languages() -> None:
    assert extract_block(PYTHON, "@property")[::7] == ("@property", "        pass")
    assert extract_block(PYTHON, "def answers")[-1] == "        pass"
    assert extract_block(PYTHON, "class Room")[-1] == "        pass"
    assert len(extract_block(C, "int one")) == 8
    assert extract_block(C, "int two") == ("int two(void) { return 2; }",)


def test_blanks_and_tabs_do_not_matter() -> None:
    assert extract_block("\tif x:\n\t\ty()\n\tz()\n", "if  x:") == ("if x:", "    y()")


@pytest.mark.wording
def test_a_part_that_is_gone_is_named_with_what_there_is() -> None:
    with pytest.raises(CutError, match="has no line that begins with “def one_off”; did you mean"):
        of("names.ex", "def one_off")
    with pytest.raises(
        CutError, match=r"has 4 lines that begin with “def handle_call” \(.*longer prefix"
    ):
        of("safe_room.ex", "def handle_call")


def test_lines_by_number() -> None:
    assert extract_lines(C, 3, 5) == ("if (x) {", "    y();", "}")
    with pytest.raises(CutError, match=r"\b10\b.*\b99\b"):
        extract_lines(C, 9, 99)


def test_several_parts_stand_apart() -> None:
    assert join_excerpts([("a", "b"), ("c",)]) == ("a", "b", "", "c")
