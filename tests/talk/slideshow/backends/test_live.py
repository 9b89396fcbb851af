"""Tests of the backend that runs a talk on real processes: starting, replacing and stopping
clusters, and injecting faults.
"""

from __future__ import annotations

import asyncio
import os
import re
import signal

import pytest

from cluster.config import SECOND
from cluster.facts.observer import RoomCounted
from cluster.observe.fold.fold import fold
from cluster.observe.view.model import ClusterView
from talk.deck.model import Act, ClusterSpec
from talk.slideshow.backends.backend import TalkBackendError
from talk.slideshow.backends.live import LiveBackend
from talk.slideshow.performance import RunningTalk
from tests.talk.slideshow.decks import KEY, cue, deck, slide

pytestmark = [pytest.mark.real, pytest.mark.timeout(240)]


def runs(pid: int) -> bool:
    """Return whether the process exists."""
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return False
    return True


@pytest.mark.slow
async def test_cluster_is_faulted_healed_replaced_and_cleaned_up() -> None:
    backend = LiveBackend(1)
    progress: list[str] = []
    pids: set[int] = set()
    try:
        three = ClusterSpec(nodes=3, answers_per_s=20)
        assert await backend.prepare(three, fresh=False, progress=progress.append)
        assert ["3" in line.split() for line in progress] == [True]
        assert "3" in backend.label().split()
        view = await wait_for_reports(backend, ClusterView(), 3)
        pids |= {node.pid for node in view.nodes.values()}
        with pytest.raises(TalkBackendError):
            await backend.perform(Act("kill", ("n9",)), progress.append)
        done = await backend.perform(Act("kill", ("n3",)), progress.append)
        assert "n3" in done.message
        assert not await backend.prepare(three, fresh=False, progress=progress.append), (
            "the cluster is healed and reused"
        )
        assert "3" in backend.label().split()
        view = await wait_for_reports(backend, view, 3)
        pids |= {node.pid for node in view.nodes.values()}
        assert await backend.prepare(ClusterSpec(nodes=2), fresh=False, progress=progress.append)
        view = await wait_for_reports(backend, backend.beginning(), 2)
        assert sorted(view.nodes) == ["n1", "n2"], "no fact of the previous cluster remains"
        assert not any(map(runs, pids))
        pids |= {node.pid for node in view.nodes.values()}
        assert 1 <= backend.stretch <= 4
    finally:
        await backend.stop()
        await backend.stop()
    assert len(pids) >= 5
    assert not any(map(runs, pids))
    assert not any(character.isdigit() for character in backend.label())


@pytest.mark.slow
async def test_packet_loss_applies_to_all_nodes_and_is_undone_without_healing_cuts() -> None:
    backend = LiveBackend(3)
    three = ClusterSpec(nodes=3, answers_per_s=0)
    quiet: list[str] = []
    try:
        await backend.prepare(three, fresh=False, progress=quiet.append)
        view = await wait_for_reports(backend, ClusterView(), 3)
        done = await backend.perform(Act("lose", ("20%",)), quiet.append)
        assert "20%" in done.message
        # The sender and the receiver each drop 11% of packets, for a total loss of 20%.
        view = await faulty(backend, view, ["11% loss"] * 3)
        with pytest.raises(TalkBackendError, match="already has"):
            await backend.perform(Act("lose", ("20%",)), quiet.append)
        await backend.perform(Act("cut", ("n1", "n2")), quiet.append)
        view = await faulty(backend, view, ["11% cut loss", "11% cut loss", "11% loss"])
        await backend.perform(Act("lose", ("nothing",)), quiet.append)
        view = await faulty(backend, view, ["cut", "cut", ""])
        with pytest.raises(TalkBackendError):
            await backend.perform(Act("lose", ("nothing",)), quiet.append)
        await backend.perform(Act("lose", ("50%",)), quiet.append)
        view = await faulty(backend, view, ["29% cut loss", "29% cut loss", "29% loss"])
        assert not await backend.prepare(three, fresh=False, progress=quiet.append), (
            "the cluster is healed and reused"
        )
        await faulty(backend, view, ["", "", ""])
    finally:
        await backend.stop()


@pytest.mark.slow
async def test_delay_slows_the_traffic_of_a_node_until_it_is_undone() -> None:
    backend = LiveBackend(5)
    three = ClusterSpec(nodes=3, answers_per_s=0)
    quiet: list[str] = []
    try:
        await backend.prepare(three, fresh=False, progress=quiet.append)
        view = await wait_for_reports(backend, ClusterView(), 3)
        done = await backend.perform(Act("slow", ("n2", "300ms")), quiet.append)
        assert {"n2", "300"} <= set(done.message.split())
        await backend.perform(Act("cut", ("n1", "n2")), quiet.append)
        view = await faulty(backend, view, ["cut", "cut delay", ""])
        await backend.perform(Act("slow", ("n2", "nothing")), quiet.append)
        view = await faulty(backend, view, ["cut", "cut", ""])
        with pytest.raises(TalkBackendError, match="n2"):
            await backend.perform(Act("slow", ("n2", "nothing")), quiet.append)
        with pytest.raises(TalkBackendError):
            await backend.perform(Act("slow", ("master", "1s")), quiet.append)
        await backend.perform(Act("slow", ("n2", "1s")), quiet.append)
        await faulty(backend, view, ["cut", "cut delay", ""])
        assert not await backend.prepare(three, fresh=False, progress=quiet.append), (
            "the cluster is healed and reused"
        )
    finally:
        await backend.stop()


@pytest.mark.slow
async def test_crash_loses_room_state_unless_the_room_has_an_heir() -> None:
    backend = LiveBackend(6)
    one = ClusterSpec(nodes=1, architecture="single", rooms=1, answers_per_s=0)
    try:
        await backend.prepare(one, fresh=False, progress=print)
        for words in ("fill room-2 memory", "fill room-3 heir", "crash room-2", "crash room-3"):
            verb, *args = words.split()
            await backend.perform(Act(verb, tuple(args)), print)
        for room, left in (("room-2", 0), ("room-3", 20)):
            done = await backend.perform(Act("count", (room,)), print)
            assert re.findall(r"\S*\d", done.message) == [room, str(left), "20"]
        with pytest.raises(TalkBackendError, match="room-1"):
            await backend.perform(Act("count", ("room-1",)), print)
        counts = [f.payload for f in backend.take() if isinstance(f.payload, RoomCounted)]
        assert [(c.room, c.held) for c in counts[-2:]] == [("room-2", 0), ("room-3", 20)]
    finally:
        await backend.stop()


@pytest.mark.slow
async def test_stop_during_startup_leaves_no_process() -> None:
    backend = LiveBackend(2)
    making = asyncio.create_task(
        backend.prepare(ClusterSpec(nodes=3), fresh=False, progress=lambda _word: None)
    )
    await backend.pass_time(SECOND)
    view = fold(ClusterView(), backend.take())
    making.cancel()
    await asyncio.wait([making])
    await backend.stop()
    assert not any(runs(node.pid) for node in view.nodes.values() if node.pid)


async def wait_for_reports(backend: LiveBackend, view: ClusterView, nodes: int) -> ClusterView:
    """Wait until every node has reported its state."""
    async with asyncio.timeout(60):
        while True:
            view = fold(view, backend.take())
            if sum(node.pid > 0 and node.connected for node in view.nodes.values()) >= nodes:
                return view
            await asyncio.sleep(0.05)


async def faulty(backend: LiveBackend, view: ClusterView, words: list[str]) -> ClusterView:
    """Wait until n1, n2 and n3 report these transport faults."""
    found: list[str] = []
    try:
        async with asyncio.timeout(60):
            while found != words:
                await asyncio.sleep(0.05)
                view = fold(view, backend.take())
                found = [summarize_faults(view.nodes[name].faults) for name in sorted(view.nodes)]
    except TimeoutError:
        assert found == words
    return view


def summarize_faults(faults: tuple[str, ...]) -> str:
    """Summarize a node's network faults by their kinds and packet loss rate, such as "11% loss"."""
    kinds = set(re.findall(r"cut|delay|loss", " ".join(faults)))
    return " ".join(sorted(kinds | set(re.findall(r"[0-9]+%", " ".join(faults)))))


@pytest.mark.slow
async def test_only_an_unscripted_exit_stops_the_slide_until_space_restarts_it() -> None:
    cues = cue(Act("kill", ("n3",))), cue(Act("kill", ("n1",)), on=KEY)
    need = ClusterSpec(nodes=3, answers_per_s=0)
    talk = RunningTalk(deck(slide(1, *cues, need=need)), LiveBackend(1))

    async def run_until_gone(name: str) -> None:
        async with asyncio.timeout(60):
            while True:
                await talk.wait_until_idle()
                talk.tick()
                if any(n.name == name and n.process == "gone" for n in talk.view.nodes.values()):
                    return
                await asyncio.sleep(0.02)

    try:
        talk.go_to_slide(0)
        await run_until_gone("n3")
        assert not talk.off_script_notice
        (pid,) = (node.pid for node in talk.view.nodes.values() if node.name == "n2")
        assert pid
        os.kill(pid, signal.SIGKILL)
        await run_until_gone("n2")
        assert "n2" in talk.off_script_notice
        talk.step_forward()
        await run_until_gone("n3")
        assert (talk.renewed, talk.off_script_notice) == (2, "")
    finally:
        await talk.stop()
