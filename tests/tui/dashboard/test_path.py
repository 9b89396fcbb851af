"""Follows the demo's path with the keys that its line names, and compares it with the simulator."""

from __future__ import annotations

import re

import pytest
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.facts import FaultInjected
from cluster.messages import PutRequest
from cluster.sim.interactive.commands import ObserveKey
from cluster.sim.interactive.manual_requests import ManualRequest
from tests.tui.dashboard.obedient_reader import FRAME_US, ReaderRun, named_key, speed_up
from tests.tui.dashboard.simulated_user import simulated_user
from tests.tui.screens.overview.reading_time import Reader
from tests.tui.truth.walk_checks import drawn_stop
from tui.dashboard.path.steps import next_step
from tui.offers.lost_hint import is_safe_to_lose_hint

pytestmark = pytest.mark.wording

SIZES = (80, 24), (120, 36)
DETECTION = r"found out"
MISSED = r"(?s)latest write.*missed a write, so n\d keeps a hint"
LOST = r"lost that write's hint"
RESULTS = {
    1: [DETECTION, MISSED, r"got \w+ from n\d's hint"],
    2: [
        DETECTION,
        r"latest write",
        r"one write on each side",
        r"After the heal, cart kept \w+ and \w+",
        r"(?s)Why siblings\?.*not replaced",
        r"(?s)Why siblings\?(?!.*not replaced)",
    ],
    3: [DETECTION, MISSED, LOST, r"Anti-entropy compared the replicas, so"],
    4: [DETECTION, MISSED, LOST, r": a read\W+repair\."],
    5: [DETECTION, r"the rebuild without", r"the return of"],
    6: [r"(?s)(?=.*(\+n6|n6 ▇)).*the join of n6", r"n6 joined and took over"],
    7: [r"masterless .*Served|masterless.*\n.*Served"],
}
"""For each experiment, the text by which a user recognizes the result of each key."""


@pytest.fixture(autouse=True)
def _fast_experiments(monkeypatch: pytest.MonkeyPatch) -> None:
    speed_up(monkeypatch)


def experiment_names(run: ReaderRun) -> list[str]:
    return [each.name for each in run.progress.experiments(run.scene)]


class Witness:
    """Checks each frame of a run against the simulator, and times the sentences."""

    def __init__(self, run: ReaderRun) -> None:
        self.run, self.reader = run, Reader([])
        self.pictures: set[str] = set()
        self._judged_rows = ()
        run.on_frame = self._look

    def _look(self) -> None:
        run = self.run
        assert not run.progress.run or not run.progress.run.end_reason, run.text
        # A key press shows its effect in the following frame.
        self.reader.read([run.line], run.now / SECOND, (run.pressed_at + FRAME_US) / SECOND)
        self.pictures |= run.frame.pictures
        self._check_line()
        if run.frame.pictures & {"hint", "anti-entropy", "read repair"}:
            stop = drawn_stop(run.scene)
            if stop.rows != self._judged_rows:
                assert not list(run.mark_faults(stop, since=run.progress.run.began))
            self._judged_rows = stop.rows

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


async def read_result(run: ReaderRun, result: str, seconds: int) -> None:
    """Wait as a reader does, and check that neither the result nor the cluster has changed."""

    def state():
        return run.line, run.ring(), [run.stored(name) for name in ("n1", "n2", "n5")]

    before = state()
    for _ in range(2):
        await run.wait(seconds / 2)
        assert re.search(result, run.text), run.text
        assert not re.search(r"UNAVAILABLE|\b[Ii]n [\d.]+ s\b.*ring|any moment", run.text), run.text
    assert "Done." in run.line or state() == before


@pytest.mark.slow
@pytest.mark.timeout(3600)  # The slowest reader needs two simulated hours.
@pytest.mark.parametrize(
    ("seconds", "size"),
    [
        *((seconds, size) for seconds in (2, 60) for size in SIZES),
        *(pytest.param(300, size, marks=pytest.mark.sweep) for size in SIZES),
        pytest.param(2, (170, 16), id="low"),
        pytest.param(2, (95, 55), id="narrow"),
    ],
)
async def test_reader_with_a_clicker_sees_every_result(seconds, size) -> None:
    run = ReaderRun(size, seed=seconds, rooms=4 if seconds == 2 else 0)
    witness = Witness(run)
    await run.wait(seconds)
    for number, results in RESULTS.items():
        for result in results:
            run.press("pagedown")
            await run.wait_for("Next," if number < len(RESULTS) else "Done.", seconds=30)
            await read_result(run, result, seconds)
            assert (
                "5 Recovery ─" not in run.text
                or f"Experiment {number} of {len(RESULTS)}" in run.text
            )
    assert witness.pictures >= {each.name for each in run.progress.experiments(run.scene)}
    assert [each for each in witness.reader.judged if not each.is_readable] == []
    assert not run.held_timers()
    assert next_step(replace(run.scene, tutorial=True), "compare", run.progress).command is None


@pytest.mark.slow
@pytest.mark.parametrize("may_hold", [True, False])
async def test_named_keys_lead_through_every_experiment(may_hold) -> None:
    run, pictures, timers = ReaderRun(may_hold=may_hold), set(), set()
    run.on_frame = lambda: (pictures.update(run.frame.pictures), timers.update(run.held_timers()))
    await run.obey((1, 3))
    assert pictures >= {"hint", "fork", "anti-entropy", "read repair", "rebuild", "join", "compare"}
    assert bool(timers) == may_hold


@pytest.mark.parametrize("keys", ["ks", "kkss"])
async def test_start_first_makes_the_missed_write(keys) -> None:
    run = ReaderRun()
    before = run.stored("n1")
    for key in keys:
        run.press(key)
    await run.wait_for("split the network")
    assert "hint" in run.frame.pictures
    assert run.stored("n1") == run.stored("n2") != before
    assert run.scene.selected is None


@pytest.mark.slow
async def test_kill_and_start_show_a_hint_later_on_the_path_too() -> None:
    run = ReaderRun()
    await run.obey(until="split the network")
    run.press("k")
    await run.wait(1)
    run.press("s")
    await run.wait_for("split the network")
    assert len(run.feed.view.incidents) == 2
    assert "hint" in run.frame.pictures


async def test_kill_precedes_the_next_fault_and_keeps_its_hold() -> None:
    run = ReaderRun()
    run.press("k")
    run.enter("pause n2")
    await run.wait(1)
    assert [each.fault for each in run.feed.view.incidents] == ["kill", "pause"]
    assert "removal" in run.held_timers()


@pytest.mark.slow
def test_restart_of_a_paused_node_leaves_no_fault_that_prevents_a_wipe() -> None:
    run = ReaderRun()
    run.world.emit(FaultInjected("pause", "n1"))  # The lab reports no end of such a pause.
    run.run("kill n1", 2, "start n1", 6)
    assert is_safe_to_lose_hint(run.feed.view, run.now)


@pytest.mark.slow
async def test_path_leaves_a_key_that_another_client_has_written() -> None:
    run = ReaderRun()
    await run.obey(until="will miss")
    run.world.ask("n2", PutRequest(b"cart", b"mine"), lambda _: None)
    await run.wait(2)
    assert "another client wrote cart" in run.text
    await run.obey(until="experiment 3")
    assert "fork" in run.frame.pictures
    assert "mine" in run.stored("n2")


@pytest.mark.slow
@pytest.mark.parametrize("tab", ["4", "5", "6", "8", "question_mark"])
async def test_page_down_performs_no_step_where_it_scrolls(tab) -> None:
    run = ReaderRun()
    run.press(tab)
    run.press("pagedown")
    assert run.progress.run is None


@pytest.mark.slow
@pytest.mark.parametrize("name", ["hint", "read repair"])
async def test_menu_ends_the_running_experiment_and_offers_the_chosen_one(name) -> None:
    run = ReaderRun()
    await run.obey(until="so that it receives")
    run.choose(name)
    await run.wait_for("to kill")
    assert not run.session.simulation.faults.active_episodes()
    await run.obey(until="for experiment")
    assert name in run.frame.pictures
    assert f"experiment {2 if name == 'hint' else 5}" in run.line


@pytest.mark.slow
@pytest.mark.parametrize(
    ("architecture", "step"),
    [("masterless", "to start"), ("masterless", "on the other side"), ("failover", "to start")],
)
async def test_missed_write_is_still_drawn_after_a_late_walk(architecture, step) -> None:
    run = ReaderRun(operations_per_s=40, architecture=architecture)
    await run.obey(until=step)
    await run.wait(60)
    run.press("r")
    while run.scene.walk is not None:
        await run.wait(1)
        run.press("pagedown")
    await run.wait(1)
    assert "latest write" in run.text, run.text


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
    assert "hint" not in experiment_names(run)


async def test_repeated_c_adds_no_second_fault() -> None:
    run = ReaderRun()
    run.progress.passed |= {"hint", "fork", "anti-entropy", "read repair", "rebuild"}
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
    await run.obey((1, 1), until="to kill")
    assert not run.session.simulation.faults.active_episodes()


@pytest.mark.slow
async def test_line_asks_for_a_write_of_the_users_own_key() -> None:
    run = ReaderRun()
    run.send(ManualRequest(9, "put", "n1", b"a|b", b"mine"))
    run.dashboard.keys.track_key("a|b")
    run.send(ObserveKey("a|b"))
    await run.wait(1)
    run.press("k")
    await run.wait_for("misses a write")
    assert named_key(run.line) == "w"
    assert "a|b" in run.line


@pytest.mark.slow
async def test_wait_for_a_write_that_never_comes_ends_the_experiment(monkeypatch) -> None:
    monkeypatch.setattr("tui.dashboard.path.runner._PATIENCE_US", 5 * SECOND)
    run = ReaderRun()
    await run.obey(until="will miss")
    run.session.simulation.background.writer.release("cart")
    await run.obey(until="experiment 2")
    assert "the cluster took too long" in run.text


@pytest.mark.slow
@pytest.mark.parametrize(
    "faults",
    [("kill n1", 6, "split n1,n2"), ("kill n1", 6, "kill n2", "kill n3", "kill n4", "kill n5")],
)
async def test_line_promises_no_hint_that_cannot_be_delivered(faults) -> None:
    run = ReaderRun().run(*faults)
    run.dashboard.state.selection = replace(run.dashboard.state.selection, selected="n1")
    await run.wait(2)
    assert run.line == "Next, press  s  to start n1."


@pytest.mark.slow
async def test_early_join_does_not_renumber_the_experiments() -> None:
    run = ReaderRun().run("add", 3)
    await run.obey(until="on one side")
    assert "Experiment 2 of 7: siblings" in run.text


@pytest.mark.slow
@pytest.mark.parametrize(
    ("options", "names"),
    [
        ({"nodes": 1, "replicas": 1}, ["join", "compare"]),
        ({"nodes": 3}, ["failure", "join", "compare"]),
        ({"replicas": 2}, ["hint", "fork", "rebuild", "join", "compare"]),
        ({"architecture": "majority", "partitions": 1}, ["failure", "compare"]),
        ({"architecture": "primary", "partitions": 1}, ["failure", "compare"]),
    ],
)
async def test_path_has_only_what_the_cluster_can_show(options, names) -> None:
    run = ReaderRun(**options)
    assert experiment_names(run) == names
    witness = Witness(run)
    await run.obey((1, 1))
    assert witness.pictures >= {*names}


@pytest.mark.slow
async def test_lost_hint_explains_its_failed_reads_and_its_repair() -> None:
    run = ReaderRun(may_hold=False)
    run.progress.passed |= {"hint", "fork"}
    await run.obey((0, 0), until="Step 3")
    await run.wait(2)
    assert re.search(r"\d+% of reads fail", run.text)
    killed, wiped = re.search(
        r"Reads fail because (n\d) was killed and (n\d) was wiped", run.text
    ).groups()
    assert run.world.hosts[killed].node is None
    assert len(run.wiretap.changes(wiped, "disk")) == 2
    await run.wait_for("Anti-entropy also repairs unread keys")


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
    assert run.dashboard.guide.lead(run.scene).path is not None
    assert run.dashboard.guide.lead(replace(run.scene, **change)).path is None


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
