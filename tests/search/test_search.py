"""Tests that the search is repeatable, and that each of its checks can fail."""

from __future__ import annotations

import ast
import re
from pathlib import Path

import pytest

from tests.search.__main__ import main
from tests.search.nemesis import Plan
from tests.search.planted import Bug, load_bugs, planted
from tests.search.runner import ARCHITECTURES, Search

BUGS = {bug.name: bug for bug in load_bugs()}
SEEDS_MAX = 3_000
"""Number of seeds within which the search must find a planted bug."""


def rules_in(path: Path) -> set[str]:
    """Return the names of the rules that a file checks."""
    names = set()
    for call in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
        function = ast.unparse(call.func) if isinstance(call, ast.Call) else ""
        if function.endswith(("require", "InvariantBrokenError")):
            argument = call.args[1 if function.endswith("require") else 0]
            names.update(n.value for n in ast.walk(argument) if isinstance(n, ast.Constant))
    return names


def test_every_rule_has_a_planted_bug() -> None:
    folder = Path(__file__).parent
    for architecture in ARCHITECTURES:
        rules = set().union(*map(rules_in, (folder / architecture).glob("*.py")))
        assert len(rules) > 10
        assert rules <= {bug.finding for bug in BUGS.values() if bug.architecture == architecture}
    shared_rules = rules_in(folder / "history.py") | rules_in(folder / "world.py")
    assert shared_rules <= {bug.finding for bug in BUGS.values()}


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


@pytest.mark.parametrize("architecture", ARCHITECTURES)
def test_plan_with_all_its_faults_repeats_the_history(architecture: str) -> None:
    search = Search(architecture)
    history = search.create(Plan(2))
    assert history.run() is None
    assert history.nemesis.labels
    repeat = search.create(Plan.parse(str(Plan(2, tuple(history.nemesis.labels)))))
    repeat.run()
    assert repeat.world.state_digest() == history.world.state_digest()


def test_failure_prints_a_command_that_replays_it(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["majority", "--seeds", "1"]) == 0
    with planted(BUGS["read-uses-old-round"]):
        assert main(["majority", "--seeds", "50"]) == 1
        (words,) = re.findall(r"python -m tests.search (.+)", capsys.readouterr().out)
        assert main(words.split()) == 1
    assert "read-not-confirmed" in capsys.readouterr().out
    assert len(Plan.parse(words.split()[-1]).only or ()) <= 1  # This bug needs no fault.
