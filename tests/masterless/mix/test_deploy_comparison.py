"""Tests of how a deploy is compared with its control."""

from __future__ import annotations

from random import Random
from string import ascii_lowercase

import pytest

from cluster.values.members import NodeId
from masterless.mix.deploy_comparison import (
    LogClassifier,
    Period,
    Symptom,
    compare,
    find_vanished,
    logged_symptom,
    write_symptom,
)

N1 = NodeId("n1@127.0.0.1")
CRASH = """[error] GenServer {:room, 17} terminating
** (FunctionClauseError) no function clause matching in Room.handle_info/2
    (shop 0.1.0) lib/room.ex:12: Room.handle_info({:add, 17}, %{})
Last message: {:nodedown, :"n2@127.0.0.1"}"""
STOPPED_PEER = """[error] Task #PID<0.1.0> started from #PID<0.2.0> terminating
** (stop) exited in: GenServer.call({Room, :"n2@127.0.0.1"}, :get, 5000)
    ** (EXIT) no connection to n2@127.0.0.1"""
ERLANG_CRASH = """[error] ** Generic server <0.1.0> terminating
** Last message in was {add,1}
** Reason for termination ==
** {{case_clause,1},[]}"""
REFUSED = write_symptom("returned {:error, :full}\n\nreturned {:error, _}")


def periods(symptom: Symptom, counts: tuple[int, ...], text: str = "text") -> list[Period]:
    """Return a restart and steady periods, each with a number of symptoms."""
    result: list[Period] = []
    for number, count in enumerate(counts):
        result.append(Period("control", is_steady=number > 0, versions={}, seconds=20, writes=600))
        if count:
            result[-1].add(symptom, N1, text, count)
    return result


def outcome(symptom: Symptom, control: tuple[int, int], deploy: tuple[int, int]) -> str:
    """Each pair has the numbers of symptoms during the restarts and in steady periods."""
    problems, tolerated = compare(periods(symptom, control), periods(symptom, deploy))
    if problems:
        return "fails"
    return "tolerated" if tolerated else "usual"


@pytest.mark.parametrize(
    ("symptom", "control", "deploy", "expected"),
    [
        (logged_symptom(CRASH), (0, 0), (1, 0), "fails"),
        (logged_symptom(ERLANG_CRASH), (0, 0), (1, 0), "fails"),
        (logged_symptom(CRASH), (1, 0), (4, 0), "usual"),
        (logged_symptom(CRASH), (1, 0), (1, 30), "fails"),
        (logged_symptom(STOPPED_PEER), (0, 0), (3, 0), "tolerated"),
        (logged_symptom(STOPPED_PEER), (0, 0), (0, 1), "fails"),
        (REFUSED, (0, 0), (40, 0), "tolerated"),
        (REFUSED, (0, 0), (200, 0), "fails"),
        (REFUSED, (0, 0), (0, 2), "tolerated"),
        (REFUSED, (0, 0), (0, 5), "fails"),
        (REFUSED, (60, 60), (90, 85), "usual"),
        (REFUSED, (60, 60), (60, 200), "fails"),
    ],
)
def test_only_symptoms_beyond_the_controls_fail(
    symptom: Symptom, control: tuple[int, int], deploy: tuple[int, int], expected: str
) -> None:
    assert outcome(symptom, control, deploy) == expected


@pytest.mark.parametrize(
    ("flood", "added", "caller", "fails"),
    [
        ("[error] boom {}", "[error] boom {}", "tick", False),
        ("[error] {} failed", "[error] {} failed", "tick", False),
        ("[error] boom {}", "[error] unexpected message", "tick", True),
        ("[error] boom {}", "[error] boom {}", "other function", True),
        ("[error] {} failed", CRASH, "tick", True),
        ("[error] queue is full", "[error] queue is full", "renamed", False),
    ],
)
def test_flood_with_random_words_is_one_kind_and_hides_no_other(
    flood: str, added: str, caller: str, fails: bool
) -> None:
    random, classifier = Random(1), LogClassifier()
    control, upgrade = (Period(phase, True, {}, seconds=10) for phase in ("control", "upgrade"))
    messages = [(control, flood, "tick")] * 100 + [(upgrade, flood, "tick")] * 100
    for period, template, function in [*messages, (upgrade, added, caller)]:
        text = template.replace("{}", "".join(random.choices(ascii_lowercase, k=12)))
        period.add(classifier.classify(text, function), N1, text)
    assert len(compare([control], [upgrade]).problems) == fails


def test_kinds_ignore_values_and_line_numbers() -> None:
    moved = CRASH.replace("17", "9").replace(":12:", ":40:").replace("0.1.0", "0.2.0")
    assert logged_symptom(moved) == logged_symptom(CRASH)
    assert logged_symptom(CRASH.replace("Room.", "Cart.")) != logged_symptom(CRASH)
    plain = logged_symptom('[error] cannot reach a@host for "ada" after 3ms')
    assert plain == logged_symptom('[error] cannot reach b@host for "bob" after 40ms')
    assert plain != logged_symptom("[error] unexpected message")
    assert write_symptom("returned {:error, :version}\n\nreturned {:error, _}") != REFUSED


@pytest.mark.parametrize(
    ("text", "control", "upgrade", "has_vanished"),
    [
        (CRASH, (9, 50), (9, 25, 0), True),
        (CRASH, (9, 50), (9, 25, 1), False),
        (CRASH, (2, 0), (0, 0, 0), True),
        (CRASH, (2, 0), (2, 0, 0), False),
        (STOPPED_PEER, (2, 0), (0, 0, 0), False),
    ],
)
def test_exception_vanishes_if_the_new_version_does_not_repeat_it(
    text: str, control: tuple[int, ...], upgrade: tuple[int, ...], has_vanished: bool
) -> None:
    symptom = logged_symptom(text)
    vanished = find_vanished(periods(symptom, control, text), periods(symptom, upgrade, text))
    assert [problem.control_count for problem in vanished] == [sum(control)] * has_vanished
