"""Compares each read that the guided demo draws with the simulator's packets and its client."""

from __future__ import annotations

import re

import pytest

from cluster.protocol.messages import GetRequest, ReplicaRead, ReplicaValue
from cluster.protocol.store.placement import Placement
from tests.system.truth.judges.picture_checks import marks_of
from tests.system.truth.judges.walk_checks import drawn_stop
from tests.system.truth.runs.wiretap import values_of
from tests.tui.dashboard.obedient_reader import ReaderRun, speed_up
from tui.explain.write_steps import is_counted_copy
from tui.tabs.registry import paint_screen


@pytest.fixture(autouse=True)
def _fast_experiments(monkeypatch: pytest.MonkeyPatch) -> None:
    speed_up(monkeypatch)


def reads_of_cart(run: ReaderRun) -> list:
    calls = run.wiretap.calls
    return [each for each in calls if isinstance(each.request, GetRequest) and each.request.key == b"cart"]  # fmt: skip


def true_answers(run: ReaderRun, call) -> dict[str, tuple[str, ...]]:
    """Return the values in each replica's reply to a client's read. A speculative request can be
    answered after the client's response, and that reply has no part in the result.
    """
    answers = {}
    for name in run.world.hosts:
        asked = run.wiretap.delivered[call.node, name]
        queries = [m.body for m in asked if isinstance(m.body, ReplicaRead) and m.at >= call.at]
        numbers = {each.number for each in queries if each.key == b"cart"}
        for reply in run.wiretap.delivered[name, call.node]:
            is_in_time = reply.at <= call.answered_at
            if is_in_time and isinstance(reply.body, ReplicaValue) and reply.body.number in numbers:
                answers[name] = values_of(reply.body.versions)
    return answers


def check_read(run: ReaderRun) -> tuple[set[tuple[str, ...]], tuple[str, ...]]:
    """Check the picture of the latest read, and return its distinct answers and its result."""
    call, scene = reads_of_cart(run)[-1], run.guided_scene
    stop = drawn_stop(scene)
    assert not list(run.mark_faults(stop, since=call.at))
    replies = [mark for mark in marks_of(stop.rows) if is_counted_copy(mark)]
    for own in (mark for mark in replies if not mark.links):  # The coordinator is a fallback node.
        assert (own.node, own.meaning.values) == (call.node, ())
    replies = [mark for mark in replies if mark.links]
    drawn = {mark.links[0].source: tuple(sorted(mark.meaning.values)) for mark in replies}
    assert drawn == true_answers(run, call)
    assert len(drawn) == 2
    (response,) = stop.arrows("response")
    got = values_of(call.response.versions)
    assert tuple(sorted(response.meaning.values)) == got
    for size in (120, 36), (80, 24):
        text = "\n".join(paint_screen("overview", scene, *size).lines())
        arrows = [line for line in text.partition("4 Messages ")[2].splitlines() if "╌" in line]
        for values in *drawn.values(), got:
            assert any(set(values) <= set(re.findall(r"[\w+]+", row)) for row in arrows), text
        assert " client " in text.rpartition("4 Messages ")[2]
    return set(drawn.values()), got


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(1, 11))
async def test_each_read_draws_the_true_answers_and_is_sent_once(seed) -> None:
    run, reads = ReaderRun((120, 36), seed=seed, operations_per_s=20), []
    await run.wait(1)
    while "no client reads" not in run.line:
        await run.click()
        if run.narration.read is not None:
            reads.append((*check_read(run), run.narration.read.is_stale))
    assert len(reads_of_cart(run)) == len(reads)
    introduction, stale, siblings, repairing = reads
    assert introduction == ({("tea",)}, ("tea",), False)
    assert stale == ({("eggs",)}, ("eggs",), True)
    assert siblings == ({("jam", "rice")}, ("jam", "rice"), False)
    assert repairing == ({("jam+rice",), ("oats",)}, ("oats",), False)


@pytest.mark.slow
async def test_read_that_misses_the_outdated_replica_is_offered_again(monkeypatch) -> None:
    run = ReaderRun(operations_per_s=0)
    run.choose("lost hint")
    await run.obey(until="if its read asks")
    victim, read_targets = run.progress.run.victim, Placement.read_targets

    def victim_last(placement, partition):
        return tuple(sorted(read_targets(placement, partition), key=lambda name: name == victim))

    with monkeypatch.context() as suspected:
        suspected.setattr(Placement, "read_targets", victim_last)
        await run.click()
    await run.wait(3)
    assert f"This read got no answer from {victim}" in run.strip
    assert "read cart again" in run.line
    assert len(reads_of_cart(run)) == 1
    assert not run.progress.learned

    await run.click()
    assert "Read repair: " in run.strip
    assert len(reads_of_cart(run)) == 2
    check_read(run)
    await run.click("pageup")
    assert "got no answer" in run.strip
