"""The script of the guided demo as text. `script.txt` has each key, and the strip that follows it.

After an intentional change, run this file with `UPDATE_GOLDEN=1`, and review the difference.
"""

from __future__ import annotations

import os
import re
from dataclasses import fields
from pathlib import Path
from string import Formatter
from typing import get_args, get_type_hints

import pytest

from tests.tui.dashboard.lesson_judge import LessonJudge, unexplained_terms
from tests.tui.dashboard.obedient_reader import ReaderRun, speed_up, strip_rows
from tests.tui.export.readme_animation import use_keys_of_real_demo
from tui.dashboard.demo import introduction, outcomes
from tui.dashboard.demo.experiments import EXPERIMENTS
from tui.dashboard.demo.outcomes import Outcome
from tui.dashboard.demo.situation import Situation

TRANSCRIPT = Path(__file__).with_name("script.txt")
STEPS_MAX = 30


def plain_strip(run: ReaderRun) -> list[str]:
    """Return the strip's rows without the padding of their layout."""
    rows = (row.replace("PgUp back", "").strip() for row in strip_rows(run.lines))
    return [re.sub(r" {2,}", " ", re.sub(r" {4,}", " | ", row)) for row in rows]


@pytest.mark.slow
async def test_script_matches_its_transcript(monkeypatch) -> None:
    speed_up(monkeypatch)
    run = ReaderRun((120, 36), operations_per_s=0)
    use_keys_of_real_demo(run.session)
    await run.wait(1)
    judge, steps = LessonJudge(run), [("The first screen", plain_strip(run))]
    while not run.narration.summary:
        assert len(steps) < STEPS_MAX, run.text
        await run.click()
        judge.check_strip()
        steps.append((f"PageDown {len(steps)}", plain_strip(run)))

    text = "\n".join(f"{key}\n" + "".join(f"    {row}\n" for row in rows) for key, rows in steps)
    if os.environ.get("UPDATE_GOLDEN"):
        TRANSCRIPT.write_text(text, encoding="utf-8")
    assert text == TRANSCRIPT.read_text(encoding="utf-8")
    assert judge.unseen(except_for={"replication", "quorum"}) == []
    assert unexplained_terms("\n".join(rows) for _, rows in steps) == []
    assert len({rows[2] for _, rows in steps}) == len(steps), "A step repeats another's rule."
    moves = (move for each in run.progress.experiments(run.scene) for move in each.moves)
    assert run.progress.learned == {move.solves for move in moves if move.solves}


# --- The templates -------------------------------------------------------------------------------


def all_outcomes() -> list[Outcome]:
    experiments = *introduction.INTRODUCTIONS, *EXPERIMENTS
    moves = [move for each in experiments for move in each.moves]
    found = [each for each in vars(outcomes).values() if isinstance(each, Outcome)]
    found += [*introduction.WELCOME, *(each for move in moves for each in move.outcomes)]
    found += [move.wait.caption for move in moves if move.wait.caption]
    found += [move.onset.outcome for move in moves if move.onset]
    return [*found, *(each.special_case for each in found if each.special_case)]


def all_templates() -> set[str]:
    templates = {text for each in all_outcomes() for text in (*each.events, *each.rules)}
    for each in all_outcomes():
        templates.update((each.headline, each.site_events, each.site_rule))
    for experiment in *introduction.INTRODUCTIONS, *EXPERIMENTS:
        for move in experiment.moves:
            templates.update(move.offers, move.remark)
            templates.update(move.repetition.offers if move.repetition else ())
    return templates


def is_text_field(field: str) -> bool:
    """Return whether a field, such as `at.carts[failover].before`, leads to a string or a number."""
    first, *names = re.split(r"\.|(?=\[)", field)
    kind = Situation
    for name in names:
        if name.startswith("["):
            kind = get_args(kind)[1]
        elif isinstance(member := getattr(kind, name, None), property):
            kind = get_type_hints(member.fget)["return"]
        else:
            kind = get_type_hints(kind).get(name)
        if kind is None:
            return False
    return first == "at" and getattr(kind, "__supertype__", kind) in (str, int)


def test_every_field_of_a_template_exists() -> None:
    parts = (part for template in all_templates() for part in Formatter().parse(template))
    used = {field for _, field, _, _ in parts if field is not None}
    assert len(used) > len(fields(Situation))
    assert [field for field in used if not is_text_field(field)] == []


@pytest.mark.parametrize(
    "field", ["at.vicitm", "victim", "at.has_hint", "at.replicas", "at.carts[failover].lots"]
)
def test_check_of_the_fields_rejects_a_mistake(field) -> None:
    assert not is_text_field(field)


def test_every_wording_of_a_rule_has_its_term() -> None:
    assert [rule for each in all_outcomes() for rule in each.rules if each.term not in rule] == []
    on_site = [each for each in all_outcomes() if each.site_rule]
    assert [each for each in on_site if each.term.lower() not in each.site_rule.lower()] == []
