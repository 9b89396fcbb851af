"""Follows the demo's path with the keys that its line names, and compares it with the simulator."""

from __future__ import annotations

import re
from collections import Counter

import pytest
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.demo_key.writer import WriterOrder
from cluster.sim.interactive.commands import ObserveKey
from cluster.sim.interactive.manual_requests import ManualRequest
from tests.tui.dashboard.obedient_reader import (
    FRAME_US,
    QUICK_S,
    SLOW_S,
    ReaderRun,
    named_key,
    speed_up,
)
from tests.tui.dashboard.simulated_user import simulated_user
from tests.tui.screens.overview.reading_time import Reader
from tests.tui.truth.walk_checks import drawn_stop
from tui.offers.experiments import possible_experiments

pytestmark = pytest.mark.wording

SIZES = (80, 24), (120, 36)
PICTURES = {
    "fork": r"Why siblings\?",
    "anti-entropy": r"Anti-entropy compared the replicas, so",
    "read repair": r": a read\W+repair\.",
    "join": r"n6 joined and took over",
    "compare": r"masterless .*Served|masterless.*\n.*Served",
}
"""The text by which a user recognizes each picture. A hint is recognized by its arrow."""


@pytest.fixture(autouse=True)
def _fast_experiments(monkeypatch: pytest.MonkeyPatch) -> None:
    speed_up(monkeypatch)


class Witness:
    """Checks each frame of a run against the simulator, and times the pictures and the sentences."""

    def __init__(self, run: ReaderRun) -> None:
        self.run, self.reader = run, Reader([])
        self.shown_us: Counter[str] = Counter()
        self._fault_at = 0
        run.on_frame = self._look

    def _look(self) -> None:
        run = self.run
        assert re.search(r"(Next,|Wait|Look|Step \d|Done\.|before)", run.line), run.text
        # A key press shows its effect in the following frame.
        self.reader.read([run.line], run.now / SECOND, (run.pressed_at + FRAME_US) / SECOND)
        self.shown_us.update(
            {n: FRAME_US for n, text in PICTURES.items() if re.search(text, run.text)}
        )
        self._check_line()
        if "Wait" in run.line or "Step 1" in run.line:
            self._fault_at = run.pressed_at
        if run.frame.pictures & {"hint", "anti-entropy", "read repair"}:
            stop = drawn_stop(run.scene)
            assert not list(run.mark_faults(stop, since=self._fault_at))
            if "the return of" in run.text and "hint" in run.frame.pictures:
                assert re.search(r"─(hint )?\w+ ?─+▶|◀─+ ?(hint )?\w+ ?─", run.text), run.text
                self.shown_us["hint"] += FRAME_US

    def _check_line(self) -> None:
        run = self.run
        if match := re.search(r"kill (n\d), which stores the key (\w+)", run.line):
            assert run.stored(match[1], match[2])
        if match := re.search(r"start (n\d), so that it receives (\w+)", run.line):
            hosts = [host for host in run.world.hosts.values() if host.node is not None]
            assert any(host.node.hints.count_for_target(match[1]) for host in hosts)
            assert any(match[2] in run.stored(name) for name in run.world.hosts)
        if match := re.search(r"the replicas keep (\w+) and (\w+)", run.line):
            assert {*match.groups()} <= {v for name in run.world.hosts for v in run.stored(name)}


@pytest.mark.slow
@pytest.mark.parametrize("size", SIZES)
@pytest.mark.parametrize("delays_s", [QUICK_S, SLOW_S], ids=["quick", "slow"])
@pytest.mark.parametrize("seed", [1, 2])
async def test_obedient_reader_sees_every_picture(seed, delays_s, size) -> None:
    run = ReaderRun(size, seed=seed, rooms=4)
    witness = Witness(run)
    await run.obey(delays_s)
    # A slow reader can miss the hint's deadline on both attempts.
    missed = {"hint"} if run.progress.misses.count("hint") == 2 and delays_s == SLOW_S else set()
    assert {name for name, us in witness.shown_us.items() if us >= 2 * SECOND} == {
        "hint",
        *PICTURES,
    } - missed
    assert [each for each in witness.reader.judged if not each.is_readable] == []
    run.press("1")
    await run.wait(1)
    assert f"{6 - len(missed)} of 6 seen" in run.text


@pytest.mark.slow
async def test_c_performs_every_step() -> None:
    run = ReaderRun()
    await run.next_frame()
    while "Done." not in run.line:
        assert len(run.pressed) < 15, run.text
        if named_key(run.line):
            run.press("c")
        await run.next_frame()
    assert not run.progress.misses


async def test_first_kill_leads_to_the_hint_and_ends_the_selection() -> None:
    run = ReaderRun()
    await run.obey((0, 0), until="within")
    assert (run.pressed, run.scene.selected) == (["k"], "n1")
    assert "1 of 6: hinted handoff" in run.text
    assert re.search(r"╰ In [\d.]+ s: n1 leaves the ring", run.text)
    await run.obey((0, 0), until="split the network")
    assert "2 of 6: siblings" in run.text
    assert run.scene.selected is None


@pytest.mark.slow
async def test_deadline_is_the_time_at_which_the_node_leaves_the_ring() -> None:
    run = ReaderRun()
    await run.obey((0, 0), until="within")
    await run.wait(int(re.search(r"within (\d+) s", run.line)[1]) - 0.5)
    assert "n1" in run.world.host("n2").node.placement.ring.members
    await run.wait(2)
    assert "n1" not in run.world.host("n2").node.placement.ring.members


@pytest.mark.slow
async def test_miss_is_explained_and_offered_once_more() -> None:
    run = ReaderRun()
    for following in ("try again and kill", "split the network"):
        await run.obey((0, 0), until="within")
        await run.wait_for("gets its replicas back")
        await run.obey((0, 0), until=following)
        assert re.search(r"n\d left the ring before it could receive a hint", run.text)
    assert "hint" not in run.progress.seen


@pytest.mark.slow
async def test_picture_on_another_tab_does_not_count() -> None:
    run = ReaderRun()
    await run.obey((0, 0), until="within")
    run.press("2")
    await run.wait_for("press  1  within")
    run.press("s")
    await run.wait(20)
    run.press("1")
    await run.wait_for("try again")
    assert "The hint's delivery wasn't on the screen." in run.text


@pytest.mark.slow
async def test_early_heal_does_not_count_as_siblings() -> None:
    run = ReaderRun()
    await run.obey((0, 0), until="both sides")
    await run.wait(2)
    run.press("u")
    await run.wait_for("try again and split")
    assert "No siblings were seen" in run.text


async def test_kill_acts_on_the_node_that_the_user_has_just_selected() -> None:
    run = ReaderRun()
    await run.wait_for("kill n1")
    run.dashboard.state.selection = replace(run.dashboard.state.selection, selected="n2")
    run.press("k")
    await run.wait(1)
    assert [name for name, host in run.world.hosts.items() if host.node is None] == ["n2"]


async def test_frozen_display_leads_back_to_the_live_demo() -> None:
    run = ReaderRun()
    run.dashboard.feed.playback.apply_command("freeze", run.now)
    await run.wait_for("press  L  to return")
    run.press("c")
    await run.wait_for("kill n1")


@pytest.mark.slow
def test_drained_nodes_cannot_keep_a_hint() -> None:
    run = ReaderRun().run("drain n4", 3, "drain n5", 3)
    assert "hint" not in possible_experiments(run.scene, may_wipe=True)


async def test_repeated_c_adds_no_second_fault() -> None:
    run = ReaderRun()
    run.progress.seen |= {"hint", "fork", "anti-entropy", "read repair"}
    await run.wait_for("add a node")
    for _ in range(3):
        run.press("c")
    await run.wait(1)
    assert len(run.world.hosts) == 6


@pytest.mark.slow
@pytest.mark.parametrize(
    "faults",
    [
        ("pause n2",),
        ("isolate n1",),
        ("cut n1 n2",),
        ("slow n3 500ms",),
        ("lose 20",),
        ("wipe n3",),
        ("kill n1", "kill n2", "split n3"),
        ("kill n1", "kill n2", "kill n3", "kill n4", "kill n5"),
    ],
)
async def test_line_ends_the_users_own_faults_and_the_path_continues(faults) -> None:
    run = ReaderRun().run(*faults)
    await run.obey((1, 1), until="split the network")
    assert not run.session.simulation.faults.active_episodes()


@pytest.mark.slow
async def test_line_asks_for_a_write_of_the_users_own_key() -> None:
    run = ReaderRun()
    run.send(ManualRequest(9, "put", "n1", b"a|b", b"mine"))
    run.dashboard.keys.track_key("a|b")
    run.send(ObserveKey("a|b"))
    await run.wait(1)
    await run.obey((0, 0), until="misses a write")
    assert named_key(run.line) == "w"
    assert "a|b" in run.line


@pytest.mark.slow
async def test_wait_for_a_write_that_never_comes_has_a_limit() -> None:
    run = ReaderRun()
    run.send(WriterOrder("pause"))
    await run.obey((0, 0), until="Wait for the next write")
    await run.wait_for("to start n1.", seconds=16)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("options", "names"),
    [
        ({"nodes": 1, "replicas": 1}, ["join", "compare"]),
        ({"nodes": 3}, ["failure", "join", "compare"]),
        ({"replicas": 2}, ["hint", "fork", "join", "compare"]),
        ({"architecture": "majority", "partitions": 1}, ["failure", "compare"]),
        ({"architecture": "primary", "partitions": 1}, ["failure", "compare"]),
    ],
)
async def test_path_has_only_what_the_cluster_can_show(options, names) -> None:
    run = ReaderRun(**options)
    assert possible_experiments(run.scene, may_wipe=True) == names
    await run.obey((1, 1))
    assert run.progress.seen >= {*names}
    assert not run.progress.misses


@pytest.mark.slow
async def test_lost_hint_explains_its_failed_reads_and_both_repairs() -> None:
    run = ReaderRun()
    run.progress.seen |= {"hint", "fork", "read repair"}
    await run.obey((0, 0), until="Step 3")
    await run.wait(2)
    assert re.search(r"\d+% of reads fail", run.text)
    killed, wiped = re.search(
        r"Reads need 2 replicas, but (n\d) was killed and (n\d) was wiped", run.text
    ).groups()
    assert run.world.hosts[killed].node is None
    assert len(run.wiretap.changes(wiped, "disk")) == 2
    await run.obey((0, 0), until="add a node")
    assert "only anti-entropy repairs unread keys" in run.text


@pytest.mark.parametrize(
    "change",
    [
        {"source": "slide 8"},
        {"source": "run.rec", "can_inject_faults": False},
        {"foreign": True},
        {"is_lesson": True},
        {"draws_controls": False},
    ],
)
def test_only_the_demo_has_a_path(change) -> None:
    run = ReaderRun()
    assert run.dashboard.guide.lead(run.scene, run.size).path is not None
    assert run.dashboard.guide.lead(replace(run.scene, **change), run.size).path is None


@pytest.mark.slow
async def test_the_outcome_has_only_an_audit_that_followed_the_recovery() -> None:
    async with simulated_user() as user:
        players = user.source.session.simulation.players
        await user.wait(9)
        await user.inject("kill n4", seconds=2)
        await user.inject("start n4", seconds=6)
        assert players.audits == 1
        assert re.search(r"Recovery.*recovered(?!.*lost)", user.screen())
        await user.wait(2)
        assert players.audits == 2
        assert re.search(rf"Recovery.*recovered.* 0 of {players.audited} .*lost", user.screen())
