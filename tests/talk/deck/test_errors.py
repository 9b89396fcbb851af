"""Tests that each deck error is reported with its line number and a suggested fix."""

from __future__ import annotations

import os
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from talk.deck.comments import COMMANDS
from talk.deck.model import DeckError
from talk.deck.parser import SLIDES_MAX, find_deck_errors, open_deck
from talk.deck.vocabulary import LIVES, VERBS
from tests.talk.deck.writing import CUE, MEASURES, fenced, mistake, read

COMMENTS = [
    ("<!-- column_layout -->", 1, "column_layout: [1, 1]"),
    ("<!-- column_layout: [0, 1] -->", 1, "two columns"),
    ("<!-- column_layout: [1, 1] -->\n<!-- column: 2 -->", 2, "0 or 1"),
    ("<!-- column_layout: [1, 1] -->\n<!-- column: 1 -->\n<!-- column: 1 -->", 3, "already"),
    ("<!-- column_layout: [1, 1] -->\nwords", 2, "<!-- column: 0 -->"),
    ("<!-- incremental_lists: maybe -->", 1, "true or false"),
    ("<!-- include: none.md -->", 1, "No such file"),
    ("<!-- include: [a, b] -->", 1, "`include` takes one file"),
    ("<!-- speaker_note: a: b -->", 1, "in quotes"),
    ("a\n<!-- pause", 2, "never closed"),
    ("<!--\ntalk:\n  plam: 90s\n-->", 3, "did you mean plan?"),
    ("<!--\ntalk:\n  stage: 3\n  plan: 90\n-->\nx", 4, "as in 90s"),
    (f"<!--\ntalk:\n  plan: {'9' * 400}min\n-->\nx", 3, "longer than a day"),
    (
        "a\n```claim\nit is so: views = 1\n<!-- end_slide -->\n\nNext\n===",
        2,
        "claim block is never closed",
    ),
    ("<!--\ntalk:\n  stage: 8\n-->\nx", 3, "from 1 to 7"),
    ("<!--\ntalk: 5\n-->", 2, "key: value"),
    ("x\n<!--\ntalk:\n  duration: 45min\n-->", 4, "before any slide"),
    ("<!--\ntalk:\n  plan: 9s\n-->\n<!--\ntalk:\n  plan: 9s\n-->\n", 7, "twice"),
    ("<!--\ntalk: {stage: [}\n-->", 2, "invalid YAML"),
    ("---\ntitle: x\n\nwords\n", 1, "not closed"),
]

MARKDOWN = [
    ("", 1, "at least one slide"),
    ("One\n===\n```live\nring\n```\nTwo\n===\n", 6, "end_slide"),
    ("```live\nring\n```\nmore\n---\nwords", 4, "empty line above"),
    ("words\n\nclear \x1b[2J this", 3, "a control character (U+001B)"),
    ("- ```cue\n  kill n4\n  ```\n", 1, "outside of lists"),
    ("```cue +exec\nkill n4\n```", 1, "inside the block"),
]

CUES = [
    ("", 1, "cue block is empty"),
    ("# only this", 1, "cue block is empty"),
    ("on key", 1, "no step"),
    ("kil n4", 2, "did you mean kill?"),
    ("kill", 2, "as in `kill n1`"),
    ("kill n4 n5", 2, "as in `kill n1`"),
    ("kill four", 2, "as in n4"),
    ("kill n9", 2, "n1 to n5"),
    ("kill n0", 2, "as in n4"),
    ('kill "n4"', 2, "without quotes"),
    ("heal n4", 2, "takes no arguments"),
    ("cut n1 n1", 2, "two different"),
    ("split n1;n2", 2, "takes a node"),
    ("split n1,n7", 2, "n1 to n5"),
    ("put many", 2, "whole number"),
    ("lose", 2, "as in `lose 20%`"),
    ("lose 200", 2, "1% to 90%. To end the loss, write `lose nothing`"),
    ("lose 0%", 2, "1% to 90%"),
    ("lose 91%", 2, "1% to 90%"),
    ("lose 5.5%", 2, "1% to 90%"),
    ("lose ²%", 2, "1% to 90%"),
    ("lose n4", 2, "1% to 90%"),
    ("slow n4", 2, "as in `slow n1 200ms`"),
    ("slow n4 2", 2, "To end it, write `nothing`"),
    ("slow n4 61s", 2, "up to 60s"),
    ("slow n4 0ms", 2, "up to 60s"),
    ("slow master n4", 2, "up to 60s"),
    ("slow mistress 1s", 2, "a node, as in n4, or `master`"),
    ("crash room7", 2, "such as room-7"),
    ("crash room-13", 2, "12 rooms"),
    ("fill room-13", 2, "write `fill ROOM KEEP`"),
    ("fill room-13 hair", 2, "did you mean heir?"),
    ("count room-13", 2, "12 rooms"),
    ("wait answers-in n1 = 1 within 2s", 2, "such as room-7"),
    ("wait answers-in room-13 = 1 within 2s", 2, "12 rooms"),
    ("play two-master", 2, "did you mean two-masters?"),
    ("say hello", 2, "in quotes"),
    ('say "hello', 2, "never closed"),
    ('say ""', 2, "caption is empty"),
    ("show clutser", 2, "did you mean cluster?"),
    ("show", 2, "missing diagram name"),
    ("sleep", 2, "sleep 2s"),
    ("sleep 2", 2, "as in 2s"),
    ("sleep 99999min", 2, "longer than a day"),
    ("hold on", 2, "`hold FROM TO KIND`"),
    ("wait views = 1", 2, "within 3s"),
    ("wait views = 1 within 3", 2, "as in 3s"),
    ("wait views = 1 within 0s", 2, "greater than zero"),
    ("wait view = 1 within 3s", 2, "did you mean views?"),
    ("wait views 1 within 3s", 2, "has no comparison"),
    ("wait views == 1 within 3s", 2, "write ="),
    ("wait views ≥ 1 within 3s", 2, "write >="),
    ("wait views = one within 3s", 2, "expected a number or `all`"),
    ("wait views = within 3s", 2, "expected a number or `all`"),
    ("wait views = 3s within 3s", 2, "plain number"),
    ("wait availability > 3s within 3s", 2, "measured in %"),
    ("wait suspecting >= 1 within 3s", 2, "write `suspecting NODE`"),
    ("wait suspecting all >= 1 within 3s", 2, "such as n4"),
    ("wait suspecting n9 >= 1 within 3s", 2, "n1 to n5"),
    ("wait = 1 within 3s", 2, "must start with a measure"),
    ("wait > within 3s", 2, "must start with a measure"),
    ("on entry\nhold", 2, "on enter"),
    ("on\nhold", 2, "on enter"),
    ("after\nhold", 2, "after 2s"),
    ("on key as End\nhold", 2, "lowercase word"),
    ("on key as end\nhold", 2, "lowercase word"),
    ("kill n4\non key", 3, "open another"),
    ("kill n4\nstart nodes=5", 3, "must be the first line"),
    ("start nodes=99\nhold", 2, "from 1 to 30"),
    ("start players=pined\nhold", 2, "did you mean pinned?"),
    ("start profile=leson\nhold", 2, "did you mean lesson?"),
    ("show sequence prob", 2, "did you mean probe?"),
    ("show sequence write arrows=-1", 2, "from 0 to 99"),
    ("show sequence arrows=1", 2, "needs an example"),
    ("show matrix stage=ded", 2, "did you mean dead?"),
    ("show matrix stage=dead with=answers", 2, "remove one"),
    ("show clients with=matrix", 2, "needs the diagram `rooms`"),
    ("show story view", 2, "did you mean views?"),
    ("show wheel slice=16", 2, "from 0 to 15"),
    ("show wheel slice=-1", 2, "from 0 to 15"),
    ("show wheel slices=1", 2, "did you mean slice?"),
    ("show result text=one_winner source=test", 2, "needs a figure"),
    ("show result figure=1", 2, "need a source"),
    ("show result figure=one source=test", 2, "needs a number"),
    ("show result txt=won figure=1 source=test", 2, "did you mean text?"),
    ("start nodes=five\nhold", 2, "from 1 to 30"),
    ("start nods=5\nhold", 2, "did you mean nodes?"),
    ("start nodes=5 nodes=6\nhold", 2, "twice"),
    ("start answers=-1\nhold", 2, "per second"),
    ("start architecture=masterles\nhold", 2, "did you mean masterless?"),
]

LIVE = [
    ("", 1, "missing diagram name"),
    ("matirx", 2, "did you mean matrix?"),
    ("zebra", 2, ", ".join(LIVES)),
    ("cluster\nmatrix", 3, "only one diagram"),
    ("cluster place=left", 2, "right, below, whole"),
    ("cluster n4", 2, "unexpected argument"),
    ("cluster =4", 2, "key=value"),
    ("cluster a=1 a=2", 2, "twice"),
    ("pair", 2, "pair NAME"),
    ("pair nobody", 2, "unknown experiment"),
    ("overlay clam", 2, "unknown overlay wave"),
]

CLAIMS = [
    ("", 1, "remove the block"),
    ("all agree", 2, "SENTENCE: PREDICATE"),
    ("all agree: views = 1", 2, "does not specify when"),
    ("all agree: views = 1 within", 2, "does not specify when"),
    ("all agree: views = 1 within 3", 2, "as in 3s"),
    ("all agree: views = 1 within 0s", 2, "greater than zero"),
    ("all agree: views = 1 within 3s of dye", 2, "did you mean die?"),
    ("all agree: views = 1 always since End", 2, "not a valid cue name"),
    ("all agree: views = 1 at enf", 2, "did you mean end?"),
    ("all agree: vews = 1 always", 2, "did you mean views?"),
    ("n9 is seen: suspecting n9 = 0 always", 2, "n1 to n5"),
    ("fine: views = 1 always\n# remark\npair", 4, "pair two-masters"),
    ("pair two-maters", 2, "did you mean two-masters?"),
]


@pytest.mark.parametrize(("text", "line", "expected"), COMMENTS + MARKDOWN)
def test_markdown_error_is_reported_with_its_line(text: str, line: int, expected: str) -> None:
    found(mistake(text), line, expected)


@pytest.mark.slow
@pytest.mark.parametrize(("body", "line", "expected"), CUES)
def test_cue_error_is_reported_with_its_line(body: str, line: int, expected: str) -> None:
    need = fenced("cue", "start nodes=5 rooms=12") + "\n---\n\n"
    before = need.count("\n")
    found(mistake(need + fenced("cue", body)), before + line, expected)


@pytest.mark.parametrize(("body", "line", "expected"), LIVE)
def test_picture_error_is_reported_with_its_line(body: str, line: int, expected: str) -> None:
    found(mistake(fenced("live", body)), line, expected)


@pytest.mark.parametrize(("body", "line", "expected"), CLAIMS)
def test_claim_error_is_reported_with_its_line(body: str, line: int, expected: str) -> None:
    cue = fenced("cue", CUE)
    found(mistake(cue + fenced("claim", body)), cue.count("\n") + line, expected)


def test_duplicate_cue_name_is_rejected() -> None:
    found(mistake(fenced("cue", CUE) + fenced("cue", "on key as die\nhold")), 7, "two cues")


def test_start_must_be_the_first_line_of_a_slide() -> None:
    found(mistake(fenced("cue", CUE) + fenced("cue", "start nodes=3")), 8, "must be the first line")


@pytest.mark.slow
def test_every_tabulated_error_has_the_right_line() -> None:
    need = fenced("cue", "start nodes=5 rooms=12") + "\n---\n\n"
    cue = fenced("cue", CUE)
    cases = [
        *(("", text, line) for text, line, _ in COMMENTS + MARKDOWN),
        *((need, fenced("cue", body), line) for body, line, _ in CUES),
        *(("", fenced("live", body), line) for body, line, _ in LIVE),
        *((cue, fenced("claim", body), line) for body, line, _ in CLAIMS),
    ]
    for prefix, text, line in cases:
        assert mistake(prefix + text).line == prefix.count("\n") + line, text


def test_error_is_formatted_as_path_line_and_message() -> None:
    assert str(mistake("x\n<!-- include -->")).startswith("deck.md:2: ")


def found(error: DeckError, line: int, expected: str) -> None:
    assert (error.line, expected in error.sentence) == (line, True), str(error)


# --- Arbitrary input -------------------------------------------------------------------------------

PIECES = st.sampled_from(
    [
        *(f"<!-- {name} -->" for name in COMMANDS),
        *(f"<!-- {name}: [1, 1] -->" for name in COMMANDS),
        *(f"<!-- {name}: 0 -->" for name in COMMANDS),
        *("```live", "```cue", "```claim", "```", "---", "===", "-->", "<!--", "talk: {a: [b}"),
        *("title: x", "- a", "  1. b", "> c", "| a | b |", "|---|---|", "", "    x", "&a [*a]"),
        *(f"{name} n1" for name in VERBS),
        *(f"{name} nodes=1" for name in LIVES),
        *(f"wait {name} n4 >= 1 within 3s" for name in MEASURES),
        *(f"so: {name} < all at end" for name in MEASURES),
        *("on enter as x", "after 3s", "at views = 1", 'say "x"', "start nodes=5", "hold", "\x00"),
        *("talk:", "  stage: 3", "  plan: 3s", "speaker_note: |", "<b>", "![a](b)", "*a `b"),
    ]
)


@pytest.mark.slow
@pytest.mark.long
@given(st.lists(PIECES | st.text(max_size=30), max_size=14).map("\n".join))
def test_arbitrary_text_raises_only_deck_errors(text: str) -> None:
    error = tried(text)
    if error is not None:
        assert 1 <= error.line <= text.count("\n") + text.count("\r") + 1
        assert error.sentence.strip()


@pytest.mark.slow
def test_deep_nesting_does_not_crash_the_parser() -> None:
    for text in ("<!--\ntalk: " + "[" * 5000 + "\n-->", "> " * 3000 + "x", "- " * 3000 + "x"):
        error = tried(text)
        assert error is None or error.line


def tried(text: str) -> DeckError | None:
    """Return the error in a text, or None if the text is a valid deck."""
    try:
        deck = read(text)
    except DeckError as error:
        return error
    assert deck.slides
    return None


MANY = """\
One
===
```live
matirx
```
```cue
start nodes=3 archtecture=majority
on kee as die
kil n4
kill n9
```
```claim
no colon here
x: viewz = 1 always
```

Two
===
<!-- paus -->
```cue
start nodes=3
kill n5
kill n7
```
```claim
y: views = 1 within 3s of dy
```
<!-- end_slide -->
<!-- include: more.md -->
"""
MORE = """\
> ---

<!-- end_slide -->
<!--
talk:
  plam: 9s
  plan: 9
  stage: {a: b}
  durration: 5min
-->
last
"""
EVERY = [
    ("many.md", 4, "did you mean matrix?"),
    ("many.md", 7, "did you mean architecture?"),
    ("many.md", 8, "invalid trigger"),
    ("many.md", 9, "did you mean kill?"),
    ("many.md", 13, "invalid claim"),
    ("many.md", 14, "did you mean views?"),
    ("many.md", 17, "end_slide"),
    ("many.md", 22, "unknown node n5"),
    ("many.md", 23, "unknown node n7"),
    ("many.md", 26, "no cue named"),
    ("more.md", 6, "did you mean plan?"),
    ("more.md", 7, "as in 9s"),
    ("more.md", 8, "stage must be a single value"),
    ("more.md", 9, "did you mean duration?"),
]


def test_all_errors_are_reported_without_follow_on_errors(tmp_path: Path) -> None:
    (tmp_path / "many.md").write_text(MANY)
    (tmp_path / "more.md").write_text(MORE)
    found = find_deck_errors(
        str(tmp_path / "many.md"), measures=MEASURES, experiment_names=frozenset()
    )
    locations = [(Path(error.path).name, error.line) for error in found]
    assert locations == [(name, line) for name, line, _ in EVERY]


def test_multiple_errors_have_this_wording(tmp_path: Path) -> None:
    (tmp_path / "many.md").write_text(MANY)
    (tmp_path / "more.md").write_text(MORE)
    found = find_deck_errors(
        str(tmp_path / "many.md"), measures=MEASURES, experiment_names=frozenset()
    )
    for error, (_, _, words) in zip(found, EVERY, strict=True):
        assert words in error.sentence


@pytest.mark.slow
def test_too_many_slides_give_one_error(tmp_path: Path) -> None:
    slides = "\n<!-- end_slide -->\n\n".join(f"Slide {n}\n===" for n in range(SLIDES_MAX + 20))
    (tmp_path / "many.md").write_text(slides)
    (error,) = find_deck_errors(str(tmp_path / "many.md"))
    assert str(SLIDES_MAX) in error.sentence


def test_byte_order_mark_is_ignored(tmp_path: Path) -> None:
    (tmp_path / "marked.md").write_text("---\ntitle: It\n---\n\nOne\n===\n", encoding="utf-8-sig")
    assert open_deck(str(tmp_path / "marked.md")).title == "It"


@pytest.mark.parametrize("kind", ["binary", "zero", "pipe", "directory", "nothing"])
def test_non_text_file_is_rejected_without_blocking(kind: str, tmp_path: Path) -> None:
    path = tmp_path / "deck.md"
    match kind:
        case "binary":
            path.write_bytes(bytes(range(256)))
        case "zero":
            path.write_bytes(b"One\n===\n\0\n")
        case "pipe":
            os.mkfifo(path)
        case "directory":
            path.mkdir()
        case _:
            pass
    with pytest.raises(DeckError, match=r"deck\.md") as caught:
        open_deck(str(path))
    assert find_deck_errors(str(path))[0].sentence == caught.value.sentence


@pytest.mark.slow
@given(st.lists(st.sampled_from(sorted(set(MANY.splitlines()))), max_size=25))
def test_error_list_is_consistent_with_the_first_error(
    tmp_path_factory: pytest.TempPathFactory, lines: list[str]
) -> None:
    path = tmp_path_factory.getbasetemp() / "shuffled.md"
    path.write_text("\n".join(lines))
    found = find_deck_errors(str(path), measures=MEASURES, experiment_names=frozenset())
    first: list[DeckError] = []
    try:
        open_deck(str(path), measures=MEASURES, experiment_names=frozenset())
    except DeckError as error:
        first.append(error)
    assert bool(first) == bool(found)
    assert {(error.path, error.line) for error in first} <= {(e.path, e.line) for e in found}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("content", "phrase"),
    [
        (None, "this file cannot be read: No such file"),
        (b"One\n===\n\0\n", "it is not UTF-8 text"),
        ("Узел умер\n".encode("cp1251"), "it is not UTF-8 text; save it as UTF-8"),
        (b"<!-- include: deck.md -->", "includes itself"),
        (b"<!-- include -->", "include needs a value"),
        (
            b"x\n\n<!-- end_slide -->\n\n" * (SLIDES_MAX + 2),
            f"a deck can have at most {SLIDES_MAX} slides",
        ),
    ],
    ids=["missing", "zero", "code-page", "cycle", "command", "too-long"],
)
def test_errors_about_a_whole_file_have_this_wording(
    tmp_path: Path, content: bytes | None, phrase: str
) -> None:
    if content is not None:
        (tmp_path / "deck.md").write_bytes(content)
    with pytest.raises(DeckError, match=phrase):
        open_deck(str(tmp_path / "deck.md"))
