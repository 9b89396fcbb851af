"""Tests of switching a talk from the live cluster to a recording, on request or when a scripted
action takes too long.
"""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from cluster.config import MS, SECOND
from talk.deck.model import Act
from talk.rehearsal import Rehearsal
from talk.stage.backend import ActResult, Progress, TalkBackendError
from talk.stage.performance import NO_RECORDING, ONLY_RECORDING, Performance
from talk.stage.recorded import open_recording
from talk.stage.simulated import SimulatedBackend
from tests.talk.small_decks import GOOD, checked, read

DECK = read(
    GOOD.replace("within 20s\n```\n```claim\nn3", "within 20s else fallback\n```\n```claim\nn3")
)


@pytest.fixture(name="path", scope="module")
def _path(tmp_path_factory: pytest.TempPathFactory) -> Path:
    path = tmp_path_factory.mktemp("turning") / "road.rec"

    async def rehearse() -> None:
        backend = SimulatedBackend(1)
        with Rehearsal(path, DECK, backend.now) as rehearsal:
            await checked(DECK, backend, rehearsal)

    asyncio.run(rehearse())
    return path


class Lame(SimulatedBackend):
    """A backend on which actions have no effect."""

    async def perform(self, act: Act, progress: Progress) -> ActResult:
        return ActResult(f"did not really {act.verb}")


async def on(path: Path, backend: SimulatedBackend) -> Performance:
    """Return a running talk at its second slide, just after n3 was killed."""
    told = Performance(DECK, backend)
    told.recording = open_recording(path, DECK, real_time=False)
    told.go_to_slide(1)
    await told.wait_until_idle()
    told.tick()
    told.step_forward()
    told.step_forward()
    await told.wait_until_idle()
    told.tick()
    assert told.director.runs[0].at == 1
    return told


async def play(told: Performance, us: int) -> None:
    """Advance the clock of the running talk."""
    for _ in range(us // (50 * MS)):
        await told.wait_until_idle()
        await told.backend.pass_time(50 * MS)
        told.tick()


async def test_recording_resumes_at_the_current_position(path: Path) -> None:
    told = await on(path, SimulatedBackend(7))
    step = told.director.step
    assert told.toggle_recorded_playback()
    assert (told.backend.makes, told.backend.simulated) == (False, True)
    assert told.director.slide.number == 2
    assert told.director.step == step
    assert told.director.runs[0].state == "waiting"
    await play(told, 8 * SECOND)
    assert told.director.caption == "Somebody noticed."
    told.step_forward()
    await play(told, 20 * SECOND)
    assert told.director.runs[0].state == "done"
    told.step_forward()
    await told.wait_until_idle()
    assert told.director.slide.number == 3
    assert told.shown[-1].slide_index == 1
    assert [j.state for j in told.shown[-1].results] == ["held", "held", "held"]
    await play(told, 10 * SECOND)
    assert [j.state for j in told.claim_results] == ["held"]
    await told.stop()


@pytest.mark.slow
async def test_late_wait_without_a_fallback_switches_only_on_request(path: Path) -> None:
    told = await on(path, Lame(1))
    await play(told, 6 * SECOND)
    assert told.director.runs[0].state == "late", "this wait does not name the recording"
    assert told.backend.makes
    for _ in range(2):
        told.step_forward()
    told.restart_slide()
    await told.wait_until_idle()
    told.tick()
    for _ in range(2):
        told.step_forward()
    await told.wait_until_idle()
    told.tick()
    assert told.toggle_recorded_playback()
    assert told.toggle_recorded_playback(), "and back again"
    assert told.backend.makes
    assert told.director.preparing
    await told.stop()


async def test_wait_with_a_fallback_switches_to_the_recording(path: Path) -> None:
    text = GOOD.replace("n3 >= 1 within 5s", "n3 >= 1 within 5s else fallback")
    told = Performance(read(text), Lame(1))
    told.recording = open_recording(path, told.deck, real_time=False)
    told.go_to_slide(1)
    await told.wait_until_idle()
    told.tick()
    told.step_forward()
    told.step_forward()
    await told.wait_until_idle()
    told.tick()
    await play(told, 5 * SECOND + 100 * MS)
    assert not told.backend.makes
    assert (told.backend.makes, told.backend.simulated) == (False, True)
    assert told.director.runs[0].state in ("waiting", "holding")
    await play(told, 8 * SECOND)
    assert told.director.runs[0].state == "holding"
    await told.stop()


async def test_switching_back_to_the_cluster_restarts_the_slide(path: Path) -> None:
    told = await on(path, SimulatedBackend(3))
    told.toggle_recorded_playback()
    told.toggle_recorded_playback()
    await told.wait_until_idle()
    told.tick()
    assert (told.backend.makes, told.backend.simulated) == (True, True)
    assert told.director.step == 0
    assert told.director.runs[0].state == "pending"
    assert len(told.view.nodes) == 3
    await told.stop()


async def test_failed_cluster_start_falls_back_to_the_recording(path: Path) -> None:
    class Broken(SimulatedBackend):
        async def prepare(self, *_: object, **__: object) -> bool:  # type: ignore[override]
            raise TalkBackendError("there is no memory left")

    told = Performance(DECK, Broken(1))
    told.recording = open_recording(path, DECK, real_time=False)
    told.go_to_slide(1)
    await told.wait_until_idle()
    assert not told.backend.makes
    told.tick()
    assert len(told.view.nodes) == 3
    await told.stop()


async def test_unavailable_switch_shows_a_notice(path: Path) -> None:
    told = Performance(DECK, SimulatedBackend(1))
    assert not told.toggle_recorded_playback()
    assert told.director.notice == NO_RECORDING
    await told.stop()
    alone = Performance(DECK, open_recording(path, DECK, real_time=False))
    assert not alone.toggle_recorded_playback()
    assert alone.director.notice == ONLY_RECORDING
    await alone.stop()


@pytest.mark.wording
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
