"""Tests of the glossary: term lookup, the dashboard's glossary overlay and `masterless
help TERM`.
"""

from __future__ import annotations

import pytest

import masterless
from cluster.observe.view.screen_names import TAB_DIGITS
from tests.tui.picture import assert_known_roles
from tests.tui.story import DEAD, view_at
from tui.draw.frame import Frame
from tui.help.manual_pages import page_files
from tui.help.terms import TERM_NAMES, TERMS, look_up, suggest_similar_terms
from tui.scene import Scene
from tui.sheets.term_sheet import paint_glossary_popup
from tui.tab_selection import TabSelection


def sheet(word: str, width: int = 80, height: int = 24) -> str:
    frame = Frame(width, height)
    paint_glossary_popup(frame, Scene(view_at(DEAD), DEAD, selection=TabSelection(term=word)))
    assert_known_roles(frame)
    return " ".join(" ".join(frame.lines()).replace("│", " ").split())


def test_every_spelling_finds_its_own_term_and_every_reference_exists() -> None:
    manual = page_files()
    for term in TERMS:
        assert all(look_up(spelling) is term for spelling in (term.name, *term.aliases)), term.name
        assert set(term.related) <= set(TERM_NAMES), term.name
        assert not term.page or term.page in manual
        assert term.screen is None or term.screen in TAB_DIGITS


@pytest.mark.parametrize(
    ("word", "name"),
    [
        ("Quorums", "quorum"),
        ("copies", "replica"),
        ("hinted-handoff", "hinted handoff"),
        ("ANTI ENTROPY", "anti-entropy"),
        ("swim", "SWIM"),
        ("spot check", "audit"),
        ("refutes", "refutation"),
        ("no reply", "no-reply"),
        ("vnodes", "partition"),
        ("hashes", "consistent hashing"),
        (" split_brain ", "split brain"),
    ],
)
def test_case_separators_plurals_and_aliases_are_accepted(word: str, name: str) -> None:
    term = look_up(word)
    assert term is not None
    assert term.name == name


def test_a_misspelling_gets_suggestions() -> None:
    assert [look_up(word) for word in ("qourum", "", "s", "\x1b[")] == [None] * 4
    assert suggest_similar_terms("qourum")[0] == "quorum"
    assert "split brain" in suggest_similar_terms("brain")
    assert suggest_similar_terms("zzzz") == []
    assert "Did you mean gossip?" in sheet("gosip")


def test_every_definition_fits_a_small_terminal_and_no_size_fails() -> None:
    for term in TERMS:
        text = sheet(term.name)
        assert all(part in text for part in (term.definition, term.application, term.related[-1]))
    for size in ((1, 1), (5, 4), (12, 6), (40, 12)):
        sheet("quorum", *size)
        sheet("x" * 300, *size)


def test_the_sheet_shows_the_current_value() -> None:
    assert "n1 holds 20 for n4" in sheet("hints")


@pytest.mark.slow
def test_help_defines_terms_and_pages_keep_their_names(capsys: pytest.CaptureFixture[str]) -> None:
    def output(*words: str) -> str:
        assert masterless.main(["help", *words]) == 0
        return capsys.readouterr().out

    assert output("Hinted", "Handoff").startswith("hinted handoff\n\nWhile a replica")
    assert all(part in output("room") for part in ("usage:", "See also: fencing token"))
    assert "See also: fencing token" not in output("rooms")
    assert "quorum" in output("terms")
    assert masterless.main(["help", "qourum"]) == 2
    assert "did you mean quorum?" in capsys.readouterr().err
