"""Tests that waiting for nodes, or suspending the talk, doesn't change what a slide shows."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator

import pytest

from cluster.analysis.write_attempts import WriteAttempts
from cluster.config import MS, SECOND
from cluster.values.members import NodeId
from talk.picture_check import capture_slide_scene, describe_missing_picture
from talk.slideshow.backends.simulated import SimulatedBackend
from talk.slideshow.claims import RESUME_GRACE_US
from talk.slideshow.performance import RunningTalk
from tests.talk.small_decks import read

DEMO = """\
Demo
===
```cue
start nodes=3 answers=2
on enter
wait running = 3 within 5s
```
```cue
on key as die
kill n3
wait running = 1 within 5s
```
```claim
the nodes agree: views = 1 until die
two nodes die: running = 1 within 5s of die
```
"""
LINKS = """\
Links
===
```live
beam links
```
```cue
start nodes=1 answers=1
on enter
beam defaults
```
"""
FROZEN = """\
Frozen
===
```live
beam
```
```cue
on enter
wait beam believing-dead n2 = all within 120s
```
"""


class SuspendableBackend(SimulatedBackend):
    """Stands in for real nodes, whose clock keeps running while the talk is suspended."""

    simulated = False
    is_stale = False
    """Whether the nodes' reports haven't arrived yet."""

    def take(self):
        return [] if self.is_stale else super().take()


async def run_for(talk: RunningTalk, duration_us: int) -> list[str]:
    """Let the talk run, and return the states of its claims."""
    for _ in range(duration_us // (500 * MS)):
        await talk.wait_until_idle()
        await talk.backend.pass_time(500 * MS)
        talk.tick()
    return [result.state for result in talk.claim_results]


async def suspend(talk: RunningTalk, duration_us: int) -> None:
    await talk.backend.pass_time(duration_us)
    talk.backend.is_stale = True
    talk.tick()
    talk.backend.is_stale = False


@pytest.fixture(name="talk")
async def _talk() -> AsyncIterator[RunningTalk]:
    talk = RunningTalk(read(DEMO), SuspendableBackend(1))
    talk.go_to_slide(0)
    assert await run_for(talk, 2 * SECOND) == ["held", "pending"]
    yield talk
    await talk.stop()


@pytest.mark.slow
async def test_stale_reports_after_a_suspension_fail_no_claim(talk: RunningTalk) -> None:
    await suspend(talk, 10 * SECOND)
    assert await run_for(talk, SECOND) == ["held", "pending"]


@pytest.mark.slow
async def test_suspension_postpones_deadlines_but_a_false_claim_still_fails(
    talk: RunningTalk,
) -> None:
    talk.step_forward()
    await run_for(talk, SECOND)
    await suspend(talk, 10 * SECOND)
    assert await run_for(talk, SECOND) == ["held", "pending"]
    assert not talk.director.overdue_step_warning
    assert await run_for(talk, RESUME_GRACE_US) == ["held", "broken"]
    assert talk.director.overdue_step_warning


async def test_links_are_hidden_until_the_slides_own_nodes_have_started() -> None:
    earlier = "Earlier\n===\n```cue\non enter\nbeam duplicate\n```\n<!-- end_slide -->\n"
    talk = RunningTalk(read(earlier + LINKS), SimulatedBackend(1), unattended=True)
    talk.go_to_slide(0)
    await run_for(talk, 2 * SECOND)
    talk.go_to_slide(1)
    while not talk.director.runs[0].has_ended:
        assert describe_missing_picture(capture_slide_scene(talk))
        await asyncio.sleep(0)
        talk.tick()
    await run_for(talk, SECOND)
    assert not describe_missing_picture(capture_slide_scene(talk))
    await talk.stop()


@pytest.mark.slow
@pytest.mark.parametrize(("suspended_s", "restarts"), [(3, False), (12, True)])
async def test_long_suspension_restarts_a_measurement_of_real_links(
    suspended_s: int, restarts: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("talk.slideshow.beam.cluster.is_elixir_installed", lambda: False)
    deck = read(LINKS.replace("on enter", "on key"))
    talk = RunningTalk(deck, SuspendableBackend(1))
    talk.go_to_slide(0)
    await run_for(talk, SECOND)
    visit = talk.director.visit
    with monkeypatch.context() as patch:
        patch.setattr(talk.beam.cluster, "live", True)
        await suspend(talk, suspended_s * SECOND)
    assert (talk.director.visit != visit) == restarts
    await talk.stop()


@pytest.mark.parametrize(("kept", "span_count"), [("", 1), ("b", 2)])
def test_lost_writes_form_one_span_across_a_pause_unless_one_was_kept(
    kept: str, span_count: int
) -> None:
    attempts = WriteAttempts()
    for key, at in (("a", SECOND), ("b", 30 * SECOND), ("c", 60 * SECOND)):
        attempts.record(NodeId("n1"), key, "ok", at - MS, at)
        attempts.begin_audit_read(key)
    lost = [key for key in "abc" if key != kept]
    assert len(attempts.audit_report(3, lost=lost, unreadable=[]).spans) == span_count


async def test_restarted_slide_does_not_wait_on_its_previous_nodes() -> None:
    deck = read(FROZEN)
    talk = RunningTalk(deck, SimulatedBackend(1), unattended=True)
    talk.go_to_slide(0)
    await run_for(talk, SECOND)
    assert talk.director.runs[0].has_ended
    talk.restart_slide()
    talk.tick()
    assert not talk.director.runs[0].has_ended
    await talk.stop()
