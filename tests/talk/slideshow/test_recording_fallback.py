"""Tests of switching a talk from the live cluster to a recording, on request or when a scripted
action takes too long.
"""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from cluster.config import MS, SECOND
from talk.deck.model import Act
from talk.rehearsal import RehearsalRecorder
from talk.slideshow.backends.backend import ActionResult, ProgressSink, TalkBackendError
from talk.slideshow.backends.recorded import open_recording
from talk.slideshow.backends.simulated import SimulatedBackend
from talk.slideshow.performance import NO_RECORDING, ONLY_RECORDING, RunningTalk
from tests.talk.small_decks import GOOD, checked, read

DECK = read(
    GOOD.replace("within 20s\n```\n```claim\nn3", "within 20s else fallback\n```\n```claim\nn3")
)


@pytest.fixture(name="path", scope="module")
def _path(tmp_path_factory: pytest.TempPathFactory) -> Path:
    path = tmp_path_factory.mktemp("turning") / "road.rec"

    async def rehearse() -> None:
        backend = SimulatedBackend(1)
        with RehearsalRecorder(path, DECK, backend.now) as rehearsal:
            await checked(DECK, backend, rehearsal)

    asyncio.run(rehearse())
    return path


class Lame(SimulatedBackend):
    """A simulated cluster that ignores a slide's scripted actions, such as killing a node."""

    async def perform(self, act: Act, progress: ProgressSink) -> ActionResult:
        return ActionResult(f"did not really {act.verb}")


async def on(path: Path, backend: SimulatedBackend) -> RunningTalk:
    """Return a running talk at its second slide, just after n3 was killed."""
    performance = RunningTalk(DECK, backend)
    performance.recording = open_recording(path, DECK, real_time=False)
    performance.go_to_slide(1)
    await performance.wait_until_idle()
    performance.tick()
    performance.step_forward()
    performance.step_forward()
    await performance.wait_until_idle()
    performance.tick()
    assert performance.director.runs[0].at == 1
    return performance


async def play(performance: RunningTalk, us: int) -> None:
    """Advance the clock of the running talk."""
    for _ in range(us // (50 * MS)):
        await performance.wait_until_idle()
        await performance.backend.pass_time(50 * MS)
        performance.tick()


@pytest.mark.slow
async def test_recording_resumes_at_the_current_position(path: Path) -> None:
    performance = await on(path, SimulatedBackend(7))
    step = performance.director.step
    assert performance.try_toggle_replay()
    assert (performance.backend.runs_clusters, performance.backend.simulated) == (False, True)
    assert performance.director.slide.number == 2
    assert performance.director.step == step
    assert performance.director.runs[0].state == "waiting"
    await play(performance, 8 * SECOND)
    assert performance.director.caption == "Somebody noticed."
    performance.step_forward()
    await play(performance, 20 * SECOND)
    assert performance.director.runs[0].state == "done"
    performance.step_forward()
    await performance.wait_until_idle()
    assert performance.director.slide.number == 3
    assert performance.shown[-1].slide_index == 1
    assert [j.state for j in performance.shown[-1].results] == ["held", "held", "held"]
    await play(performance, 10 * SECOND)
    assert [j.state for j in performance.claim_results] == ["held"]
    await performance.stop()


@pytest.mark.slow
async def test_late_wait_without_a_fallback_switches_only_on_request(path: Path) -> None:
    performance = await on(path, Lame(1))
    await play(performance, 6 * SECOND)
    assert performance.director.runs[0].state == "late", "this wait does not name the recording"
    assert performance.backend.runs_clusters
    for _ in range(2):
        performance.step_forward()
    performance.restart_slide()
    await performance.wait_until_idle()
    performance.tick()
    for _ in range(2):
        performance.step_forward()
    await performance.wait_until_idle()
    performance.tick()
    assert performance.try_toggle_replay()
    assert performance.try_toggle_replay(), "and back again"
    assert performance.backend.runs_clusters
    assert performance.director.preparing
    await performance.stop()


@pytest.mark.slow
async def test_wait_with_a_fallback_switches_to_the_recording(path: Path) -> None:
    text = GOOD.replace("n3 >= 1 within 5s", "n3 >= 1 within 5s else fallback")
    performance = RunningTalk(read(text), Lame(1))
    performance.recording = open_recording(path, performance.deck, real_time=False)
    performance.go_to_slide(1)
    await performance.wait_until_idle()
    performance.tick()
    performance.step_forward()
    performance.step_forward()
    await performance.wait_until_idle()
    performance.tick()
    await play(performance, 5 * SECOND + 100 * MS)
    assert not performance.backend.runs_clusters
    assert (performance.backend.runs_clusters, performance.backend.simulated) == (False, True)
    assert performance.director.runs[0].state in ("waiting", "holding")
    await play(performance, 8 * SECOND)
    assert performance.director.runs[0].state == "holding"
    await performance.stop()


@pytest.mark.slow
async def test_switching_back_to_the_cluster_restarts_the_slide(path: Path) -> None:
    performance = await on(path, SimulatedBackend(3))
    performance.try_toggle_replay()
    performance.try_toggle_replay()
    await performance.wait_until_idle()
    performance.tick()
    assert (performance.backend.runs_clusters, performance.backend.simulated) == (True, True)
    assert performance.director.step == 0
    assert performance.director.runs[0].state == "pending"
    assert len(performance.view.nodes) == 3
    await performance.stop()


@pytest.mark.slow
async def test_failed_cluster_start_falls_back_to_the_recording(path: Path) -> None:
    class Broken(SimulatedBackend):
        async def prepare(self, *_: object, **__: object) -> bool:  # type: ignore[override]
            raise TalkBackendError("there is no memory left")

    performance = RunningTalk(DECK, Broken(1))
    performance.recording = open_recording(path, DECK, real_time=False)
    performance.go_to_slide(1)
    await performance.wait_until_idle()
    assert not performance.backend.runs_clusters
    performance.tick()
    assert len(performance.view.nodes) == 3
    await performance.stop()


@pytest.mark.slow
async def test_unavailable_switch_shows_a_notice(path: Path) -> None:
    performance = RunningTalk(DECK, SimulatedBackend(1))
    assert not performance.try_toggle_replay()
    assert performance.director.notice == NO_RECORDING
    await performance.stop()
    alone = RunningTalk(DECK, open_recording(path, DECK, real_time=False))
    assert not alone.try_toggle_replay()
    assert alone.director.notice == ONLY_RECORDING
    await alone.stop()


@pytest.mark.slow
async def test_messages_about_the_recording_have_this_wording(path: Path) -> None:
    assert NO_RECORDING.startswith("there is no recording of this talk")
    assert (
        ONLY_RECORDING
        == "this talk is playing from a recording, so there is no cluster to switch to"
    )
    backend = open_recording(path, DECK, real_time=False)
    backend.seek(2)
    assert backend.label() == "recorded, simulated"
    await backend.stop()
