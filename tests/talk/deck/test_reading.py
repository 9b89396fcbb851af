"""Tests of deck parsing: slides, steps, columns, live blocks, notes and settings."""

from __future__ import annotations

import pytest

from talk.deck.model import (
    ALL,
    Act,
    Block,
    ClusterSpec,
    CueTrigger,
    DeckClaim,
    Diagram,
    Freeze,
    Hold,
    Predicate,
    Say,
    Show,
    Sleep,
    Wait,
)
from talk.deck.parser import open_deck
from talk.deck.vocabulary import LIVES, VERBS
from tests.talk.deck.writing import CUE, fenced, mistake, read

WHOLE = """\
---
title: The road
sub_title: to no master
author: two speakers
---
<!--
talk:
  duration: 45min
  fallback: rehearsal.rec
  intro: 20s
-->

What happens when a node dies?
===

Each node asks *a few* others
how they `are`.
<!-- pause -->
Silence becomes a **rumour**.

```live
matrix
```
```cue
start nodes=8 architecture=majority rooms=12 answers=40 fresh   # a comment
on enter as die
kill n4
wait suspecting n4 >= 1 within 3s else fallback
say "Nobody said \\"dead\\"."
show cluster place=below
freeze
unfreeze
sleep 250ms
hold
```
```cue
at deaths = all as over
undo
```
```claim
# the audience reads these
every answer counts: availability > 99.5% always since die
all agree: views = 1 within 3s of die
short: longest-outage-s <= 1,500ms at end
pair two-masters
```
<!--
talk:
  stage: 3
  plan: 90s
-->
<!--
speaker_note: |
  Nobody is in charge.

  Wait for n7.
-->

<!-- end_slide -->

Second
===
"""


def test_complete_slide_is_parsed() -> None:
    deck = read(WHOLE)
    assert (deck.title, deck.sub_title, deck.author) == ("The road", "to no master", "two speakers")
    assert (deck.seconds, deck.fallback, deck.path) == (2700.0, "rehearsal.rec", "deck.md")
    intro, slide, second = deck.slides
    assert (intro.title, intro.centred, intro.seconds) == ("The road", True, 20.0)
    assert (second.title, second.number) == ("Second", 3)
    assert slide.title == "What happens when a node dies?"
    assert [block.step for block in slide.blocks] == [0, 1]
    assert slide.steps == 1
    assert slide.blocks[0].lines == (
        (("Each node asks ", ""), ("a few", "em"), (" others", "")),
        (("how they ", ""), ("are", "code"), (".", "")),
    )
    assert slide.diagrams == (Diagram("matrix", place="right", line=22),)
    assert slide.need == ClusterSpec(8, "majority", 12, 40.0, fresh=True, line=25)
    assert (slide.stage, slide.seconds) == (3, 90.0)
    assert slide.notes == "Nobody is in charge.\n\nWait for n7."


def test_cue_steps_are_parsed_in_order() -> None:
    first, second = read(WHOLE).slides[1].cues
    assert first.trigger == CueTrigger()
    assert (first.alias, second.alias) == ("die", "over")
    assert first.steps == (
        Act("kill", ("n4",), 27),
        Wait(
            Predicate("suspecting", ("n4",), ">=", 1.0, "suspecting n4 >= 1"), 3_000_000, True, 28
        ),
        Say('Nobody said "dead".', 29),
        Show(Diagram("cluster", place="below", line=30), 30),
        Freeze(True, 31),
        Freeze(False, 32),
        Sleep(250_000, 33),
        Hold(34),
    )
    assert second.trigger == CueTrigger(
        "at", predicate=Predicate("deaths", (), "=", ALL, "deaths = all")
    )


def test_claim_bounds_are_converted_to_the_unit_of_the_measure() -> None:
    claims = read(WHOLE).slides[1].claims
    assert claims[0] == DeckClaim(
        "every answer counts",
        Predicate("availability", (), ">", 99.5, "availability > 99.5%"),
        "always",
        "die",
        line=42,
    )
    assert (claims[1].when, claims[1].alias, claims[1].within_us) == ("within", "die", 3_000_000)
    short = claims[2].predicate
    assert short is not None
    assert short.bound == 1.5
    assert (claims[3].pair, claims[3].predicate) == ("two-masters", None)


@pytest.mark.parametrize("name", sorted(VERBS))
def test_every_verb_is_parsed(name: str) -> None:
    verb = VERBS[name]
    samples = {
        "NODE": ("n1", "n2"),
        "NODE,NODE": ("n1,n2",),
        "COUNT": ("20",),
        "KEY": ("cart",),
        "r=R": ("r=1",),
        "[w=W]": ("w=1",),
        "ROOM": ("room-7",),
        "PAIR": ("two-masters",),
        "SHARE": ("20%",),
        "TIME": ("2s",),
        "OFFSET": ("+1h",),
        "FROM": ("n1",),
        "TO": ("client",),
        "KIND": ("reply",),
        "KEEP": ("heir",),
        "ACT": ("crash",),
        "[OF]": ("room-7",),
    }
    kinds = verb.synopsis.split()
    args = [samples[kind][place if len(set(kinds)) == 1 else 0] for place, kind in enumerate(kinds)]
    text = " ".join((name, *args))
    (cue,) = read(fenced("cue", f"start rooms=12\non key\n{text}")).slides[0].cues
    assert cue.steps == (Act(name, tuple(args), 4),)
    # A side of a split can have any number of nodes, and the key of `corrupt` any number of words.
    if verb.synopsis not in ("NODE,NODE", "NODE KEY"):
        assert f"`{name}" in mistake(fenced("cue", f"{text} n3 n4 n5")).sentence


@pytest.mark.parametrize("name", sorted(LIVES))
def test_every_picture_kind_is_parsed(name: str) -> None:
    kind = LIVES[name]
    subjects = {"NAME": "two-masters", "[WAVE]": "calm", "[PICTURE]": "rooms", "[audit]": "audit"}
    subjects |= {"[STOP]": "standby", "[EXAMPLE]": "probe", "[STAGE]": "catch-up"}
    subjects |= {"[FOCUS]": "hints", "[DETAIL]": "write"}
    subject = subjects.get(kind.synopsis, "")
    assert bool(subject) == bool(kind.synopsis)
    required = {"outcomes": {"Standby": "50%,10%"}, "result": {"figure": "16%"}}
    options = {"source": "9"} | required.get(name, {})
    text = " ".join((name, subject, *(f"{key}={value}" for key, value in options.items())))
    (live,) = read(fenced("live", f"{text} place=whole")).slides[0].diagrams
    assert live == Diagram(name, subject, options, "whole", 2)
    (plain,) = read(fenced("live", text)).slides[0].diagrams
    assert plain.place == kind.place


@pytest.mark.parametrize(
    "text", ["outcomes source=x", "outcomes A=5%,5%", "outcomes A=5% source=x", "beam frozen=no"]
)
def test_invalid_picture_options_are_rejected(text: str) -> None:
    assert mistake(fenced("live", text)).line == 2


@pytest.mark.parametrize(
    ("written", "meant"),
    [
        ("on enter", CueTrigger("enter")),
        ("on key", CueTrigger("key")),
        ("after 1.5s", CueTrigger("after", delay_us=1_500_000)),
        ("on after 2min", CueTrigger("after", delay_us=120_000_000)),
        ("at views = 1", CueTrigger("at", predicate=Predicate("views", (), "=", 1.0, "views = 1"))),
    ],
)
def test_all_four_cue_triggers_are_parsed(written: str, meant: CueTrigger) -> None:
    for alias in ("", "later"):
        line = f"{written} as {alias}" if alias else written
        (cue,) = read(fenced("cue", f"{line}\nhold")).slides[0].cues
        assert (cue.trigger, cue.alias) == (meant, alias)


def test_start_is_a_step_with_a_node_and_a_requirement_without_one() -> None:
    (slide,) = read(fenced("cue", "start\nstart n4")).slides
    assert slide.need == ClusterSpec(line=2)
    assert slide.cues[0].steps == (Act("start", ("n4",), 3),)
    (slide,) = read(fenced("cue", "start nodes=9")).slides
    assert (slide.need, slide.cues) == (ClusterSpec(nodes=9, line=2), ())


def test_incremental_list_items_get_consecutive_steps() -> None:
    (slide,) = read("<!-- incremental_lists: true -->\nx\n\n1. a\n   - b\n2. c\n\ny\n").slides
    assert [(block.kind, block.step, block.depth, block.number) for block in slide.blocks] == [
        ("text", 0, 0, 0),
        ("number", 1, 0, 1),
        ("item", 2, 1, 0),
        ("number", 3, 0, 2),
        ("text", 4, 0, 0),
    ]
    assert slide.steps == 4


@pytest.mark.parametrize("comment", ["speaker_note: Red.", "new_line", "just a remark"])
def test_comment_in_an_incremental_list_adds_no_step(comment: str) -> None:
    (slide,) = read(f"<!-- incremental_lists: true -->\n- a\n<!-- {comment} -->\n- b\n\nc\n").slides
    assert [block.step for block in slide.blocks] == [1, 2, 3]
    assert slide.steps == 3


def test_blocks_are_assigned_to_their_columns() -> None:
    text = (
        "above\n<!-- column_layout: [3, 2] -->\n<!-- column: 0 -->\nleft\n"
        "<!-- column: 1 -->\nright\n<!-- reset_layout -->\nbelow\n"
    )
    (slide,) = read(text).slides
    assert [block.column for block in slide.blocks] == [0, 1, 2, 0]
    assert slide.columns == (3, 2)


def test_both_slide_separators_work_and_a_trailing_one_adds_no_slide() -> None:
    deck = read(
        "a\n<!-- end_slide -->\nb\n\n---\n\nc\n<!--\ntalk:\n  plan: 9s\n-->\n<!-- end_slide -->\n\n"
    )
    assert [slide.number for slide in deck.slides] == [1, 2, 3]
    assert [slide.line for slide in deck.slides] == [1, 3, 7]


def test_tables_quotes_and_code_keep_their_content() -> None:
    text = "| a | *b* |\n|---|---|\n| 1 | 2 |\n\n> said\n\n```python\nx = 1\n```\n# small\n"
    (slide,) = read(text).slides
    table, quote, code, heading = slide.blocks
    assert table.rows == (("a", "b"), ("1", "2"))
    assert quote == Block("quote", ((("said", ""),),), line=5)
    assert (code.language, code.lines) == ("python", ((("x = 1", "code"),),))
    assert (heading.kind, slide.title) == ("heading", "")


def test_setext_headings_become_title_and_subtitle() -> None:
    (slide,) = read("One\n===\nand two\n---\nwords\n").slides
    assert (slide.title, slide.subtitle) == ("One", "and two")


def test_flags_and_settings_of_a_slide_are_kept() -> None:
    (slide,) = read(
        "<!-- jump_to_middle -->\n<!-- skip_slide -->\nx\n<!-- speaker_note: one -->\n"
        "<!-- speaker_note: two -->\n<!--\ntalk: {question: 5,\n  appendix: true}\n-->\n"
    ).slides
    assert (slide.centred, slide.skipped, slide.question, slide.appendix) == (True, True, 5, True)
    assert slide.notes == "one\ntwo"


def test_comments_and_presenterm_styling_are_ignored() -> None:
    text = "<!-- font_size: 2 -->\n<!-- vim: sw=2 -->\n<!--\na remark:\nof two lines\n-->\nx\n"
    (slide,) = read(text).slides
    assert len(slide.blocks) == 1


def test_predicted_claims_and_hide_are_parsed() -> None:
    deck = read(
        fenced("live", "matrix")
        + fenced("cue", "start\non key\nkill n1\nhide")
        + fenced("claim", "it is gone: deaths >= 1 at end as predicted\none view: views = 1 at end")
        + fenced("python", "pass")
    )
    slide = deck.slides[0]
    assert [(claim.text, claim.predicted) for claim in slide.claims] == [
        ("it is gone", True),
        ("one view", False),
    ]
    assert slide.cues[0].steps[-1] == Show(None, 8)
    assert slide.alternates_code_and_diagram


def test_included_file_is_inserted_in_place() -> None:
    deck = read("a\n<!-- include: more.md -->\nb\n", more="c\n<!-- end_slide -->\nd\n")
    texts = [[block.lines[0][0][0] for block in slide.blocks] for slide in deck.slides]
    assert texts == [["a", "c"], ["d", "b"]]


def test_error_in_an_included_file_names_that_file() -> None:
    error = mistake("a\n<!-- include: more.md -->\n", more="c\n\n<!-- include -->\n")
    assert (error.path, error.line) == ("more.md", 3)
    assert "“deck.md”" in mistake("<!-- include: deck.md -->", deck="x").sentence
    both = mistake("<!-- include: a.md -->", a="<!-- include: b.md -->", b="<!-- include: a.md -->")
    assert (both.path, both.line) == ("b.md", 1)


def test_added_node_can_be_referenced_later() -> None:
    more = fenced("cue", "on key\nkill n6")
    assert "n6" in mistake(fenced("cue", CUE) + "\n---\n\n" + more).sentence
    deck = read(fenced("cue", CUE + "add") + "\n---\n\n" + more)
    assert len(deck.slides) == 2


def test_open_deck_reports_missing_and_undecodable_files(tmp_path: pytest.TempPathFactory) -> None:
    folder = str(tmp_path)
    with open(f"{folder}/a.md", "w", encoding="utf-8") as file:
        file.write("<!-- include: b.md -->\n")
    with pytest.raises(Exception, match=r"b\.md.*No such file"):
        open_deck(f"{folder}/a.md")
    with open(f"{folder}/b.md", "w", encoding="utf-8") as file:
        file.write("words\n")
    assert len(open_deck(f"{folder}/a.md").slides) == 1
    with pytest.raises(Exception, match=r"none\.md.*No such file"):
        open_deck(f"{folder}/none.md")
    with open(f"{folder}/c.md", "wb") as file:
        file.write(b"One \xff\x81")
    with pytest.raises(Exception, match="UTF-8"):
        open_deck(f"{folder}/c.md")


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("```live\nring with=stages\n```", "```live\ncluster with=stages\n```"),
        ("```cue\nshow recovery\n```", "```cue\nshow stages\n```"),
        (
            "<!-- speaker_note: Look. (Space.) Gone. -->",
            "<!-- speaker_note: Look. [Space] Gone. -->",
        ),
        ("<!-- speaker_note: 'A (Space: heal.)' -->", "<!-- speaker_note: 'A [Space: heal]' -->"),
        ("<!-- speaker_note: 'A (Space. Wait.)' -->", "<!-- speaker_note: 'A [Space: Wait]' -->"),
    ],
)
def test_old_keyword_is_converted(old: str, new: str) -> None:
    assert read(f"One\n===\n\n{old}\n") == read(f"One\n===\n\n{new}\n")
