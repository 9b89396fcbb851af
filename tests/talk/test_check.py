"""Tests of `talk --check`, which verifies a slide deck without a display, and of its reports."""

from __future__ import annotations

import asyncio
import json
from functools import cache
from xml.etree import ElementTree as Xml

import pytest
from msgspec.structs import replace

from cluster.config import SECOND
from talk.check import (
    DeckReport,
    SlideReport,
    experiments_with_claims,
    slide_indexes_in_check_order,
)
from talk.report import (
    as_json,
    as_junit,
    failure_lines,
    sanitize_xml,
    slide_summary_line,
    summary_line,
)
from tests.talk.small_decks import BAD, GOOD, checked, looked_at, read


@pytest.fixture(name="good", scope="module")
def _good() -> DeckReport:
    return reported(GOOD)


@pytest.fixture(name="bad", scope="module")
def _bad() -> DeckReport:
    return reported(BAD)


@cache
def reported(text: str) -> DeckReport:
    return asyncio.run(checked(read(text)))


def slide(report: DeckReport, number: int) -> SlideReport:
    return next(each for each in report.slides if each.slide.number == number)


@pytest.mark.slow
def test_deck_with_true_claims_passes_the_check(good: DeckReport) -> None:
    assert good.exit_status == 0, failure_lines(good, "again")
    assert [each.slide.number for each in good.slides] == [1, 2, 3, 4]
    assert [len(each.results) for each in good.slides] == [0, 3, 1, 0]
    assert all(run.state == "done" for each in good.slides for run in each.runs)
    assert failure_lines(good, "again") == []
    assert [result.state for result in good.claims] == ["held"] * 4
    assert slide(good, 2).took_us < 60 * SECOND


@pytest.mark.slow
def test_step_callback_sees_each_step_once(good: DeckReport) -> None:
    seen = asyncio.run(looked_at(read(GOOD)))
    assert seen == [(1, 0), (2, 0), (2, 1), (2, 1), (2, 1), (3, 0), (4, 0)], "a hold is a step too"


@pytest.mark.slow
def test_equal_seeds_give_equal_reports(good: DeckReport) -> None:
    again = asyncio.run(checked(read(GOOD)))
    assert as_json(again, 1) == as_json(good, 1)


@pytest.mark.slow
@pytest.mark.long
def test_failure_report_has_the_line_the_fact_and_a_reproduction_command(
    bad: DeckReport,
) -> None:
    output = "\n".join(failure_lines(bad, "masterless talk deck.md --check --seed 1"))
    for part in (
        "slide 1, Nothing of this is so",
        "✕ they differ  1 view at 2 nodes",
        "line 17: expected views >= 2, always",
        "? nobody moves  not known in time",
        "cue never on line 7: failed, timed out waiting for deaths >= 1",
        "cue on line 12: never started",
        "to rerun: masterless talk deck.md --check --seed 1 --slide 1",
        "slide 2, Too many",
        "cue on line 29: failed, ",
    ):
        assert part in output, output
    assert "0 of 3 claims held" in summary_line(bad)


@pytest.mark.slow
def test_the_fact_that_broke_a_claim_is_named() -> None:
    text = GOOD.replace("n1 is believed in: believing-dead n1 = 0", "nobody dies: deaths = 0")
    report = reported(text)
    output = "\n".join(failure_lines(report, "again"))
    assert "✕ nobody dies  " in output
    assert "MemberChanged" in output


@pytest.mark.slow
def test_junit_report_counts_tests_failures_and_errors(good: DeckReport, bad: DeckReport) -> None:
    root = Xml.fromstring(as_junit(good))
    assert (root.get("tests"), root.get("failures"), root.get("errors")) == ("6", "0", "0")
    root = Xml.fromstring(as_junit(bad))
    assert [suite.get("name") for suite in root] == ["1. Nothing of this is so", "2. Too many"]
    cases = {
        testcase.get("name"): [part.tag for part in testcase] for testcase in root.iter("testcase")
    }
    assert cases["they differ"] == ["system-out", "failure"]
    assert cases["nobody moves"] == ["system-out", "error"]
    assert [tags for name, tags in cases.items() if str(name).endswith(" 7")] == [["failure"]]
    assert root.get("failures") == str(sum(1 for _ in root.iter("failure")))
    assert root.get("tests") == str(len(cases))


@pytest.mark.slow
def test_json_report_is_complete(bad: DeckReport) -> None:
    document = json.loads(json.dumps(as_json(bad, 7)))
    assert (document["seed"], document["code"], document["held"], document["claims"]) == (
        7,
        1,
        0,
        3,
    )
    first = document["slides"][0]
    assert [claim["state"] for claim in first["claims"]] == ["broken", "unknown", "broken"]
    assert [cue["state"] for cue in first["cues"]] == ["failed", "pending"]


def test_invalid_xml_characters_are_removed() -> None:
    assert sanitize_xml("a\x00b\x1b[1m\ud800\uffffc") == "ab[1mc"


def test_questions_and_appendix_are_checked_after_the_main_sequence() -> None:
    deck = read(
        "one\n<!-- end_slide -->\ntwo\n\n<!--\ntalk:\n  question: 1\n-->\n"
        "<!-- end_slide -->\n<!-- skip_slide -->\nnever\n<!-- end_slide -->\nthree\n"
    )
    assert [deck.slides[place].number for place in slide_indexes_in_check_order(deck)] == [1, 4, 2]


def test_claimed_pairs_are_listed_before_they_run() -> None:
    deck = read("a\n\n```claim\npair modulo\n```\n<!-- end_slide -->\nb\n")
    assert experiments_with_claims(deck) == ["modulo"]
    assert experiments_with_claims(deck, 1) == []


@pytest.mark.slow
def test_broken_and_unknown_claims_fail_the_check(bad: DeckReport) -> None:
    assert bad.exit_status == 1
    first, second = bad.slides
    assert [j.state for j in first.results] == ["broken", "unknown", "broken"]
    assert second.failed_claims == ()


@pytest.mark.slow
def test_summary_of_a_passed_check_has_this_wording(good: DeckReport) -> None:
    assert summary_line(good) == "4 of 4 claims held, on simulated nodes"
    assert slide_summary_line(slide(good, 2)).endswith("3 of 3 claims")


NO_PICTURE = """\
Nothing is traced yet
===
```live
sequence probe
```
```cue
start nodes=2 answers=1
on key
show nodes
```
"""


@pytest.mark.slow
def test_step_without_its_picture_fails_only_if_pictures_are_required() -> None:
    report = reported(NO_PICTURE)
    assert [each.key_presses for each in report.slides[0].missing_pictures] == [0]
    assert report.exit_status == 0
    assert any("warning" in line for line in failure_lines(report, "talk --check"))
    strict = replace(report, requires_pictures=True)
    assert strict.exit_status == 1
    assert Xml.fromstring(as_junit(strict)).get("failures") == "1"
