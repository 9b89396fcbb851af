"""Tests of the notes below a slide."""

from __future__ import annotations

import re

from msgspec.structs import replace

from cluster.observe.view.model import ClusterView
from talk.slideshow.painting import SlideScene, paint_slide
from tests.talk.deck.writing import read
from tui.scene import Scene

NOTES = "One `word` [1] first. (Smile.) [Space: the reveal] Then another."


def scene_with(notes: str) -> SlideScene:
    text = f"Title\n===\n\nA\n<!-- pause -->\nB\n<!--\nspeaker_note: |\n  {notes}\n-->\n"
    return SlideScene(read(text).slides[0], 0, 2, Scene(view=ClusterView(), now=0), notes_page=0)


def notes_and_keys(scene: SlideScene, width: int = 80, height: int = 24) -> tuple[list[str], str]:
    lines = paint_slide(scene, width, height).lines()
    return [line[2:].strip() for line in lines if line.startswith(" │")], lines[-2]


def test_hidden_notes_take_no_rows() -> None:
    assert notes_and_keys(replace(scene_with(NOTES), notes_page=None))[0] == []


def test_each_step_has_its_own_passage_and_announces_the_next() -> None:
    notes, keys = notes_and_keys(scene_with(NOTES))
    assert notes == ["One word [1] first.", "", ""]
    assert "Space: the reveal" in keys
    notes, keys = notes_and_keys(replace(scene_with(NOTES), key_presses=1))
    assert notes == ["Then another.", "", ""]
    assert "Space: the next slide" in keys


def test_action_outside_the_script_replaces_the_announcement() -> None:
    assert "Space: restart" in notes_and_keys(replace(scene_with(NOTES), space_action="restart"))[1]


def test_notes_whose_marks_do_not_match_the_steps_stay_whole() -> None:
    scene = replace(scene_with("One. [Space] Two. [Space] Three."), key_presses=1)
    assert notes_and_keys(scene)[0][0] == "One. Two. Three."


def test_pages_show_every_word_once_and_then_start_again() -> None:
    words = [f"word{number}" for number in range(70)]
    scene = scene_with(" ".join(words))
    pages = [notes_and_keys(replace(scene, notes_page=page)) for page in range(4)]
    assert [len(notes) for notes, _ in pages] == [3] * 4
    assert re.findall(r"word\d+", str(pages[:3])) == words
    assert ["Space: page" in keys for _, keys in pages[:3]] == [True, True, False]
    assert pages[3] == pages[0]
    assert " ".join(notes_and_keys(scene, 120, 36)[0]).split() == words


def test_each_page_ends_with_a_sentence() -> None:
    sentence = "n1 waits for two replicas, e.g. its neighbours, and only then does it say “Got it”."
    for page in range(3):
        notes, _ = notes_and_keys(replace(scene_with(f"{sentence} " * 6), notes_page=page))
        assert " ".join(notes) == f"{sentence} {sentence}"


def test_unmarked_notes_follow_the_pauses_that_separate_them() -> None:
    steps = ("A\n<!-- speaker_note: One. -->", "B", "C\n<!-- speaker_note: Three. -->")
    slide = read("Title\n===\n\n" + "\n<!-- pause -->\n".join(steps)).slides[0]
    scenes = (replace(scene_with(NOTES), slide=slide, key_presses=presses) for presses in range(3))
    assert [notes_and_keys(scene)[0][0] for scene in scenes] == ["One.", "One.", "Three."]
    assert notes_and_keys(scene_with("For the whole slide."))[0][0] == "For the whole slide."


def test_optional_paragraph_is_shown_without_its_marker() -> None:
    assert notes_and_keys(scene_with("One.\n\n  More: Two."))[0] == ["One.", "", "Two."]


def test_notes_keep_their_paragraphs_on_every_page() -> None:
    scene = scene_with("One.\n  Two.\n\n  Three.\n\n  Four. [Space] Five.\n\n  Six.")
    pages = [notes_and_keys(replace(scene, notes_page=page))[0] for page in range(2)]
    assert pages == [["One. Two.", "", "Three."], ["Four.", "", ""]]
    assert notes_and_keys(scene, 120, 36)[0] == ["One. Two.", "", "Three.", "", "Four."]
    assert notes_and_keys(replace(scene, key_presses=1))[0] == ["Five.", "", "Six."]
