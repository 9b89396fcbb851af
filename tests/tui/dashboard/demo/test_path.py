"""Follows the demo's path with the keys that its strip names, and compares it with the simulator."""

from __future__ import annotations

import re

import pytest
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.facts.node import FaultInjected
from cluster.protocol.messages import PutRequest
from cluster.sim.interactive.commands import ObserveKey
from cluster.sim.interactive.manual_requests import ManualRequest
from cluster.values.key_requests import KeyRequest
from tests.system.truth.judges.walk_checks import drawn_stop
from tests.tui.dashboard.lesson_judge import LessonJudge, unexplained_terms
from tests.tui.dashboard.obedient_reader import FRAME_US, ReaderRun, speed_up, strip_rows
from tests.tui.dashboard.simulated_user import simulated_user
from tests.tui.tabs.overview.reading_time import Reader
from tui.actions.lost_hint import is_safe_to_lose_hint
from tui.hosting import InLesson

SIZES = (80, 24), (120, 36)
PICTURES = {
    "hint",
    "fork",
    "lost hint",
    "read repair",
    "anti-entropy",
    "rebuild",
    "join",
    "compare",
}
"""The pictures that the whole demo draws. `script.txt` has its sentences."""
UNGUIDED_RESULTS = {
    1: ["found out", "keeps a hint", r"from n\d's hint"],
    2: [
        "found out",
        "latest write",
        "latest read",
        "on each side",
        "After the heal",
        "latest read",
        *["Why siblings"] * 2,
    ],
    3: [
        "keeps a hint",
        "lost that write's hint",
        "latest read",
        "no value",
        "Anti-entropy compared",
    ],
    4: ["found out", "the rebuild without", "the return of"],
    5: ["the join of n6", "n6 joined and took over"],
    6: ["majority", "failover", r"(?s)failover.*masterless", "onsistency"],
}
"""For each experiment, the text by which a user recognizes the result of each key in a window that is
too small for the guide.
"""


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
        self.strips: list[str] = []
        self.lessons = LessonJudge(run)
        self._judged_rows = ()
        self._repair_began = 0
        """The start of the latest experiment with a repair, whose picture can outlast it."""
        run.on_frame = self._look

    def _look(self) -> None:
        run = self.run
        assert not run.progress.run or not run.progress.run.end_reason, run.text
        # A key press shows its effect in the following frame.
        rows = [*strip_rows(run.lines)[-3:-1], run.line]
        self.reader.read(rows, run.now / SECOND, (run.pressed_at + FRAME_US) / SECOND)
        self.pictures |= run.frame.pictures
        self.strips.append(run.strip)
        self.lessons.check_strip()
        self._check_line()
        if run.progress.run and run.progress.run.experiment.leaves_replicas_different:
            self._repair_began = run.progress.run.began
        if run.frame.pictures & {"hint", "lost hint", "anti-entropy", "read repair"}:
            stop = drawn_stop(run.guided_scene)
            if stop.rows != self._judged_rows:
                assert not list(run.mark_faults(stop, since=self._repair_began))
            self._judged_rows = stop.rows

    def _check_line(self) -> None:
        run = self.run
        if match := re.search(r"kill (n\d), which stores the key (\w+)", run.line):
            assert run.stored(match[1], match[2])
        if match := re.search(r"start (n\d), so that it receives (\w+)", run.line):
            hosts = [host for host in run.world.hosts.values() if host.node is not None]
            assert any(host.node.hints.count_for_target(match[1]) for host in hosts)
            assert any(match[2] in run.stored(name) for name in run.world.hosts)


async def read_result(run: ReaderRun, result: str, seconds: int) -> None:
    """Wait as a reader does, and check that neither the result nor the cluster has changed."""

    def state():
        return run.line, run.ring(), [run.stored(name) for name in ("n1", "n2", "n5")]

    before = state()
    for _ in range(2):
        await run.wait(seconds / 2)
        assert re.search(result, run.text), run.text
        assert not re.search(r"UNAVAILABLE|\b[Ii]n [\d.]+ s\b.*ring|any moment", run.text), run.text
    assert not run.held_timers() or state() == before


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.timeout(3600)  # The slowest reader needs two simulated hours.
@pytest.mark.parametrize(
    ("seconds", "size"),
    [
        *((seconds, size) for seconds in (2, 60) for size in SIZES),
        *(pytest.param(300, size, marks=pytest.mark.sweep) for size in SIZES),
        pytest.param(2, (95, 55), id="narrow"),
    ],
)
async def test_reader_with_a_clicker_sees_every_result(seconds, size) -> None:
    run = ReaderRun(size, seed=seconds, rooms=4 if seconds == 2 else 0)
    witness = Witness(run)
    await run.wait(seconds)
    panels = set()
    while not run.narration.summary:
        assert len(run.pressed) < 30, run.text
        await run.click()
        await read_result(run, re.escape(strip_rows(run.lines)[-2]), seconds)
        assert run.narration.focus, run.text
        assert run.narration.caption.term or "What happens if" in run.strip, run.text
        assert "…" not in run.strip, run.text
        panels |= {panel_rows(run.lines)} if not run.narration.summary else set()
    assert witness.pictures >= PICTURES
    assert [each for each in witness.reader.judged if not each.is_readable] == []
    assert len(panels - {()}) == 1, panels
    assert unexplained_terms(witness.strips) == []
    assert witness.lessons.unseen(except_for={"replication", "quorum"}) == []
    assert all(term in run.text for _, term in run.narration.summary)
    assert len(run.narration.summary) == 9


@pytest.mark.slow
@pytest.mark.long
async def test_low_window_shows_every_result_without_the_guide() -> None:
    run = ReaderRun((170, 16), seed=2, rooms=4)
    witness = Witness(run)
    await run.wait(2)
    for number, results in UNGUIDED_RESULTS.items():
        for index, result in enumerate(results, 1):
            run.press("pagedown")
            is_last = (number, index) == (len(UNGUIDED_RESULTS), len(results))
            await run.wait_for("Done." if is_last else "press  c", seconds=30)
            await read_result(run, result, 2)
            assert f"Experiment {number} of {len(UNGUIDED_RESULTS)}" in run.strip or is_last
    assert [each for each in witness.reader.judged if not each.is_readable] == []


def panel_rows(lines: list[str]) -> tuple[int, ...]:
    """Return the rows of the titles of the Overview's panels."""
    title = re.compile(r"[╭├┏┣┗] (3 Membership|4 Messages|The ranking|5 Recovery) ")
    return tuple(y for y, line in enumerate(lines) if title.search(line))


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("may_hold", [True, False])
async def test_named_keys_lead_through_every_experiment(may_hold) -> None:
    run, pictures, timers = ReaderRun(may_hold=may_hold), set(), set()
    run.on_frame = lambda: (pictures.update(run.frame.pictures), timers.update(run.held_timers()))
    await run.obey((1, 3))
    with_wipe = {"lost hint", "read repair", "anti-entropy"}
    assert pictures & PICTURES == (PICTURES if may_hold else PICTURES - with_wipe)
    assert bool(timers) == may_hold


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "step", "key", "result"),
    [
        ("fork", "heal the split", "u", "client reads"),
        ("fork", "the siblings.", "9", "merge"),
        ("join", "add a node", "a", "why so little moved"),
    ],
)
async def test_usual_shortcut_performs_its_step(name, step, key, result) -> None:
    run = ReaderRun()
    run.choose(name)
    await run.obey(until=step)
    run.press(key)
    await run.wait_for(result)
    assert run.narration.experiment == name


@pytest.mark.slow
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
@pytest.mark.long
async def test_kill_and_start_show_a_hint_later_on_the_path_too() -> None:
    run = ReaderRun()
    await run.obey(until="split the network")
    run.press("k")
    await run.wait(1)
    run.press("s")
    await run.wait_for("split the network")
    assert len(run.feed.view.incidents) == 2
    assert "hint" in run.frame.pictures


@pytest.mark.slow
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
@pytest.mark.long
async def test_path_leaves_a_key_that_another_client_has_written() -> None:
    run = ReaderRun()
    await run.obey(until="will miss")
    run.world.ask("n2", PutRequest(b"cart", b"mine"), lambda _: None)
    await run.wait(2)
    assert "another client wrote cart" in run.strip
    await run.obey(until="experiment 3")
    assert "fork" in run.frame.pictures
    assert "mine" in run.stored("n2", "cart")


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("name", ["hint", "lost hint"])
async def test_menu_ends_the_running_experiment_and_offers_the_chosen_one(name) -> None:
    run = ReaderRun()
    await run.obey(until="so that it receives")
    run.choose(name)
    await run.wait_for("to kill" if name == "hint" else "miss a write")
    assert not run.session.simulation.faults.active_episodes()
    await run.obey(until="for experiment")
    assert ("hint" if name == "hint" else "anti-entropy") in run.frame.pictures
    assert f"experiment {2 if name == 'hint' else 4}" in run.line


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize(
    ("architecture", "step"),
    [
        ("masterless", "to start"),
        ("masterless", "read cart on the other side"),
        ("failover", "to start"),
    ],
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


@pytest.mark.slow
async def test_kill_acts_on_the_node_that_the_user_has_just_selected() -> None:
    run = ReaderRun()
    await run.wait_for("kill n1")
    run.dashboard.state.selection = replace(run.dashboard.state.selection, selected="n2")
    run.press("k")
    await run.wait(1)
    assert [name for name, host in run.world.hosts.items() if host.node is None] == ["n2"]


@pytest.mark.slow
async def test_frozen_display_leads_back_to_the_live_demo() -> None:
    run = ReaderRun()
    run.dashboard.feed.playback.apply_command("freeze", run.now)
    await run.wait_for("press  c  to return")
    run.press("c")
    await run.wait_for("kill n1")


@pytest.mark.slow
def test_drained_nodes_cannot_keep_a_hint() -> None:
    run = ReaderRun().run("drain n4", 3, "drain n5", 3)
    assert "hint" not in experiment_names(run)


@pytest.mark.slow
async def test_repeated_c_adds_no_second_fault() -> None:
    run = ReaderRun()
    run.choose("join")
    await run.wait_for("add a node")
    for _ in range(3):
        run.press("c")
    await run.wait(1)
    assert len(run.world.hosts) == 6


@pytest.mark.slow
@pytest.mark.long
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
    await run.obey((1, 1), until="kill n")
    assert not run.session.simulation.faults.active_episodes()


@pytest.mark.slow
async def test_line_asks_for_a_write_of_the_users_own_key() -> None:
    run = ReaderRun()
    run.send(ManualRequest(9, KeyRequest("put", "a|b", "mine", "n1")))
    run.dashboard.keys.track_key("a|b")
    run.send(ObserveKey("a|b"))
    await run.wait(1)
    run.press("k")
    await run.wait_for("misses a write")
    assert "a|b" in run.line
    run.press("c")
    await run.wait(1)
    assert "v1" in {value for name in run.world.hosts for value in run.stored(name, "a|b")}


@pytest.mark.slow
async def test_wait_for_a_write_that_never_comes_ends_the_experiment(monkeypatch) -> None:
    monkeypatch.setattr("tui.dashboard.demo.runner._PATIENCE_US", 5 * SECOND)
    run = ReaderRun()
    await run.obey(until="will miss")
    run.session.simulation.background.writer.release("cart")
    await run.obey(until="start n1")
    assert "the cluster took too long" in run.strip
    await run.obey(until="split the network")


@pytest.mark.slow
@pytest.mark.parametrize(
    "faults",
    [("kill n1", 6, "split n1,n2"), ("kill n1", 6, "kill n2", "kill n3", "kill n4", "kill n5")],
)
async def test_line_promises_no_hint_that_cannot_be_delivered(faults) -> None:
    run = ReaderRun().run(*faults)
    run.dashboard.state.selection = replace(run.dashboard.state.selection, selected="n1")
    await run.wait(2)
    assert run.line == "Next, press  c  to start n1."


@pytest.mark.slow
async def test_early_join_does_not_renumber_the_experiments() -> None:
    run = ReaderRun().run("add", 3)
    await run.obey(until="on one side")
    assert "Experiment 2 of 6" in run.strip


@pytest.mark.slow
@pytest.mark.long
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
    positions = re.findall(r"Experiment (\d) of (\d)", "".join(witness.strips))
    expected = [(str(number), str(len(names))) for number in range(1, len(names) + 1)]
    assert list(dict.fromkeys(positions)) == expected
    assert unexplained_terms(witness.strips) == []


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("seed", range(1, 11))
async def test_loss_of_a_hint_fails_no_request_of_the_other_clients(seed) -> None:
    run, strips = ReaderRun(seed=seed, operations_per_s=100), []
    run.on_frame = lambda: strips.append(run.strip)
    run.choose("lost hint")
    await run.obey(until="if its read asks")
    started = run.session.simulation.players.acknowledged
    await run.wait(3)
    assert run.session.simulation.players.acknowledged > started
    assert len(run.wiretap.changes(run.progress.run.wiped, "disk")) == 2
    assert any("Other clients pause" in strip for strip in strips)
    assert not any("failed" in strip for strip in strips)


@pytest.mark.slow
@pytest.mark.parametrize(
    "change",
    [
        {"source": "slide 8"},
        {"source": "run.rec", "faults": "none"},
        {"faults": "links"},
        {"mode": InLesson()},
        {"surface": "web page"},
    ],
)
def test_only_the_demo_has_a_strip(change) -> None:
    run = ReaderRun()
    assert run.dashboard.guide.page(run.scene, 120, 36).scene.is_guided
    assert run.dashboard.guide.page(replace(run.scene, **change), 120, 36).scene.narration is None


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
