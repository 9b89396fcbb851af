"""Tests that the speaker knows when a demonstration is a recording, and can retry real nodes."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable, Iterable
from contextlib import asynccontextmanager
from pathlib import Path
from unittest.mock import AsyncMock

import pytest
from msgspec.structs import replace

from cluster.lab.beam.cluster import StartError
from masterless import load_beam_adapter
from talk.presenter.terminal.layout import paint_presenter_view
from talk.presenter.terminal.panels import TerminalState
from talk.rehearsal import RehearsalRecorder
from talk.slideshow.backends.recorded import open_recording
from talk.slideshow.backends.simulated import SimulatedBackend
from talk.slideshow.beam.cluster import BeamCluster
from talk.slideshow.navigation import Navigator
from tests.talk.deck.writing import fenced
from tests.talk.presenter.served_talk import PresentedTalk, presented, small
from tests.talk.small_decks import checked, read
from tui.scene import Scene

REASON = "eaddrinuse"
ROOMS = fenced("live", "beam rooms")
SLIDES = {
    "view only": ROOMS,
    "earlier design": ROOMS + fenced("cue", "on key\nbeam crash room-3"),
    "final design": ROOMS + fenced("cue", "on key\nbeam final"),
    "merge": ROOMS + fenced("cue", "on key\nbeam diverge"),
    "detection times": fenced("live", "beam"),
}


class WorkingNodes:
    """A replacement for `BeamNodes` that starts, and confirms every command."""

    def __init__(
        self, on_output: Callable[[str], None], _adapter: object, **_options: bool
    ) -> None:
        self._on_output = on_output

    async def start(self) -> None:
        self._on_output("up 25 1.14.0 60")

    def send_command(self, command: Iterable[str]) -> None:
        self._on_output(f"did {' '.join(command)}")

    async def stop(self) -> None:
        pass


@pytest.fixture(autouse=True)
def start(monkeypatch: pytest.MonkeyPatch) -> AsyncMock:
    """Make every start of real BEAM nodes fail."""
    error = StartError("n2 failed.", f"\x1b[31m\n{REASON}" + " trace" * 500, kind="not-started")
    failing = AsyncMock(side_effect=error)
    monkeypatch.setattr("talk.slideshow.beam.processes.BeamLab.start", failing)
    monkeypatch.setattr("talk.slideshow.beam.cluster.is_elixir_installed", lambda: True)
    monkeypatch.setattr("talk.slideshow.beam.cluster.NOTICED_US", 0)
    monkeypatch.setattr(
        "talk.slideshow.beam.cluster.BeamCluster._wait_recorded_duration", AsyncMock()
    )
    return failing


async def run_until(talk: PresentedTalk, condition: Callable[[], object]) -> None:
    async with asyncio.timeout(30):
        while not condition():
            await asyncio.sleep(0.05)
            await talk.pass_time()


@asynccontextmanager
async def replayed(slide: str = ROOMS) -> AsyncGenerator[PresentedTalk]:
    """Yield a talk whose first slide plays the recording of the BEAM nodes."""
    async with presented(deck=read(f"{slide}<!-- end_slide -->\nOnly text\n")) as talk:
        await run_until(talk, lambda: talk.performance.beam.cluster.status.recorded)
        yield talk


@pytest.mark.parametrize("name", SLIDES)
async def test_failed_start_is_reported_until_a_restart_brings_real_nodes(
    name: str, start: AsyncMock, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with replayed(SLIDES[name]) as talk:
        cluster = talk.performance.beam.cluster
        await talk.press("again")
        await run_until(talk, lambda: start.await_count > 1 and cluster.status.recorded)
        failed = talk.moment()
        assert REASON in failed.recording_warning
        assert failed.recording_warning.isprintable()

        monkeypatch.setattr("talk.slideshow.beam.cluster.BeamNodes", WorkingNodes)
        await talk.press("again")
        await run_until(talk, lambda: cluster.live and cluster.status.release)
        assert (cluster.status.recorded, cluster.status.error) == ("", "")
        assert not talk.moment().recording_warning
        assert talk.moment().cluster != failed.cluster


@pytest.mark.parametrize("size", [(120, 36), (80, 24)])
async def test_terminal_keeps_the_reason_above_scrolled_notes(size: tuple[int, int]) -> None:
    async with replayed() as talk:
        snapshot = replace(talk.moment(), notes=("spoken",) * 40)
        frame = paint_presenter_view(talk.programme, snapshot, TerminalState(scroll=9), *size)
        text = "\n".join(frame.lines())
        assert text.index(REASON) < text.index("spoken")


async def test_warning_belongs_to_the_displayed_slide() -> None:
    async with replayed() as talk:
        running = talk.performance
        navigator = Navigator(running, lambda: running.build_slide_scene(Scene(running.view, 0), 0))
        navigator.forward()
        assert not talk.moment().recording_warning
        navigator.backward()
        assert REASON in talk.moment().recording_warning


async def test_missing_elixir_is_reported_and_never_started(
    start: AsyncMock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("talk.slideshow.beam.cluster.is_elixir_installed", lambda: False)
    async with replayed() as talk:
        await talk.press("again")
        assert talk.moment().recording_warning
        start.assert_not_awaited()


@pytest.mark.slow
async def test_recording_of_the_python_cluster_is_reported(tmp_path: Path) -> None:
    path, backend = tmp_path / "small.rec", SimulatedBackend(1)
    with RehearsalRecorder(path, small(), backend.now) as rehearsal:
        await checked(small(), backend, rehearsal)
    async with presented() as talk:
        talk.performance.recording = open_recording(path, small(), real_time=False)
        await talk.press("next")
        assert not talk.moment().recording_warning
        assert talk.performance.try_toggle_replay()
        assert talk.moment().recording_warning


@pytest.mark.slow
async def test_live_model_beside_recorded_beam_nodes_is_partly_recorded() -> None:
    cue = fenced("cue", "start nodes=1 answers=1\non key\nbeam crash room-3")
    async with replayed(fenced("live", "nodes") + cue) as talk:
        assert talk.moment().recording_warning.startswith("PARTLY RECORDED. N retries")


async def test_r_only_restarts_a_slide_without_a_python_cluster(start: AsyncMock) -> None:
    async with replayed() as talk:
        running, live = talk.performance, talk.performance.backend
        running.recording = AsyncMock()
        assert running.try_toggle_replay()
        assert running.backend is live
        await run_until(talk, lambda: start.await_count > 1)


@pytest.mark.slow
async def test_r_is_not_offered_for_a_slide_that_the_recording_lacks(tmp_path: Path) -> None:
    path, backend = tmp_path / "small.rec", SimulatedBackend(1)
    with RehearsalRecorder(path, small(), backend.now) as rehearsal:
        await checked(small(), backend, rehearsal)
    async with presented() as talk:
        talk.performance.recording = recording = open_recording(path, small(), real_time=False)
        await talk.press("next")
        assert talk.moment().fallbacks[0].available
        renamed = [replace(slide, title=f"{slide.title}!") for slide in small().slides]
        recording.use_deck(replace(small(), slides=tuple(renamed)))
        assert not talk.moment().fallbacks[0].available


@pytest.mark.slow
@pytest.mark.smoke
@pytest.mark.real
@pytest.mark.parametrize(("step", "printed"), [("compile", "no-licence"), ("run", "status 3")])
async def test_reason_has_the_output_or_the_exit_status_of_elixir(
    step: str, printed: str, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.undo()
    message = "echo no-licence;" if step == "compile" else ""
    for program in ("elixir", "mix", "erl", "epmd"):
        script = f'#!/bin/sh\ncase " $* " in *" {step} "*) {message} exit 3;; esac\n'
        (tmp_path / program).write_text(script)
        (tmp_path / program).chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:/usr/bin:/bin")
    cluster = BeamCluster(load_adapter=load_beam_adapter, real_time=False)
    await cluster.run_command(("begin",))
    await cluster.stop()
    assert printed in cluster.replay_reason
