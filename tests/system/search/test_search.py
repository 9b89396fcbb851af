"""Tests that the search is repeatable, and that each of its checks can fail."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.system.search.__main__ import main
from tests.system.search.nemesis import Plan
from tests.system.search.planted import Bug, load_bugs, planted
from tests.system.search.rule_names import rules_in
from tests.system.search.runner import ARCHITECTURES, FOCUSES, SUBJECTS, Search

BUGS = {bug.name: bug for bug in load_bugs()}
SEEDS_MAX = 3_000
"""Number of seeds within which the search must find a planted bug."""


@pytest.mark.slow
def test_every_rule_has_a_planted_bug() -> None:
    folder = Path(__file__).parent
    for architecture in ARCHITECTURES:
        rules = set().union(*map(rules_in, (folder / architecture).glob("*.py")))
        assert len(rules) > 10
        subjects = {architecture, *FOCUSES} if architecture == "masterless" else {architecture}
        assert rules <= {bug.finding for bug in BUGS.values() if bug.architecture in subjects}
    shared_rules = rules_in(folder / "history.py") | rules_in(folder / "world.py")
    assert shared_rules <= {bug.finding for bug in BUGS.values()}


@pytest.mark.slow
def test_every_planted_bug_applies_to_the_source() -> None:
    for bug in BUGS.values():
        with planted(bug):
            pass


@pytest.mark.sweep
@pytest.mark.parametrize("bug", BUGS.values(), ids=BUGS)
def test_search_finds_a_planted_bug(bug: Bug) -> None:
    search = Search(bug.architecture, frozenset(bug.ignored))
    with planted(bug):
        findings = (search.run(Plan(seed)) for seed in range(1, SEEDS_MAX))
        assert any(finding is not None and finding.kind == bug.finding for finding in findings)


@pytest.mark.slow
@pytest.mark.parametrize("architecture", SUBJECTS)
def test_plan_with_all_its_faults_repeats_the_history(architecture: str) -> None:
    search = Search(architecture)
    history = search.create(Plan(2))
    assert history.run() is None
    assert history.nemesis.labels
    repeat = search.create(Plan.parse(str(Plan(2, tuple(history.nemesis.labels)))))
    repeat.run()
    assert repeat.world.state_digest() == history.world.state_digest()


@pytest.mark.slow
def test_failure_prints_a_command_that_replays_it(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["majority", "--seeds", "1"]) == 0
    with planted(BUGS["read-uses-old-round"]):
        assert main(["majority", "--seeds", "50"]) == 1
        (words,) = re.findall(r"python -m tests.system.search (.+)", capsys.readouterr().out)
        assert main(words.split()) == 1
    assert "read-not-confirmed" in capsys.readouterr().out
    assert len(Plan.parse(words.split()[-1]).only or ()) <= 1  # This bug needs no fault.


@pytest.mark.parametrize(
    "words", ["--cpu nan", "--cpu -1", "--seeds 0", "--ignore nosuch", "--replay junk"]
)
def test_invalid_argument_is_a_usage_error(words: str) -> None:
    with pytest.raises(SystemExit) as failure:
        main(["majority", "--first", "1", *words.split()])
    assert failure.value.code == 2


def test_interrupted_search_reports_its_seeds(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    def run(_search: Search, plan: Plan) -> None:
        if plan.seed == 8:
            raise KeyboardInterrupt

    monkeypatch.setattr(Search, "run", run)
    assert main(["majority", "--first", "5"]) == 130
    assert "seeds 5 to 7" in capsys.readouterr().out
