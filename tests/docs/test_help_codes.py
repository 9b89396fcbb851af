"""`help CODE` prints the entry of each code in the generated tables."""

from __future__ import annotations

import re

import pytest

import masterless
from masterless.cli.commands import guide
from tests.docs.generate import REFERENCE


def letters(text: str) -> str:
    """Return a text without its link targets, markup and line breaks."""
    return re.sub(r"\]\([^)]*\)|\W", "", text)


def help_output(code: str, capsys: pytest.CaptureFixture[str]) -> str:
    masterless.main(["help", code])
    return letters(capsys.readouterr().out)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("subcode", "pattern"),
    [
        ("no-candidate-start", "no-candidate*"),
        ("master-hung-resume-unnoticed", "master-hung*"),
        ("cluster-down-too-few-voters-takeover", "cluster-down-*"),
        ("misconf-oom", "misconf*"),
    ],
)
def test_help_finds_a_composed_subcode(
    subcode: str, pattern: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert masterless.main(["help", subcode]) == 0
    assert pattern in capsys.readouterr().out


@pytest.mark.slow
def test_subcode_without_a_pattern_accepts_no_suffix() -> None:
    assert masterless.main(["help", "not-in-cluster-start"]) == 2


@pytest.mark.slow
@pytest.mark.sweep
@pytest.mark.parametrize(("page", "column"), [("status", 0), ("subcodes", 1), ("http-api", 0)])
def test_help_prints_the_meaning_of_every_code(
    page: str, column: int, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    # The full-text search is slow, and an entry must not depend on its ranking.
    monkeypatch.setattr(guide, "search_manual", lambda _query: [])
    text = (REFERENCE / f"{page}.md").read_text("utf-8")
    rows = "".join(re.findall(r"(?m)^\| Code \|.*\n.*\n((?:\|.*\n)+)", text)).splitlines()
    assert rows
    missing = []
    for row in rows:
        cells = row.split(" | ")
        for code in re.findall(r"`([^`]+)`", cells[column]):
            output = help_output(code.replace("*", "-start"), capsys)
            if letters(cells[-1]) not in output:
                missing.append(code)
    assert missing == []


@pytest.mark.slow
def test_help_lists_the_subcodes_of_a_code(capsys: pytest.CaptureFixture[str]) -> None:
    rows = (REFERENCE / "subcodes.md").read_text("utf-8")
    subcodes = re.findall(r"(?m)^\| `data-lost` \| `([^`]+)`", rows)
    assert subcodes
    output = help_output("data-lost", capsys)
    assert [subcode for subcode in subcodes if letters(subcode) not in output] == []


@pytest.mark.slow
@pytest.mark.parametrize("code", ["node-dead", "node-failed"])
def test_help_lists_a_subcode_that_two_codes_share(
    code: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert letters("found-silent") in help_output(code, capsys)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("misspelt", "code"), [("data-lots", "data-lost"), ("learner-hnug", "learner-hung")]
)
def test_help_corrects_a_misspelt_code(
    misspelt: str, code: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert masterless.main(["help", misspelt]) == 2
    assert code in capsys.readouterr().err
