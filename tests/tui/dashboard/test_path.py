"""Follows the demo's path with the keys that its strip names, and compares it with the simulator."""

from __future__ import annotations

import re

import pytest
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.facts import FaultInjected
from cluster.messages import PutRequest
from cluster.sim.interactive.commands import ObserveKey
from cluster.sim.interactive.manual_requests import ManualRequest
from tests.tui.dashboard.lesson_judge import LessonJudge, unexplained_terms
from tests.tui.dashboard.obedient_reader import FRAME_US, ReaderRun, speed_up, strip_rows
from tests.tui.dashboard.simulated_user import simulated_user
from tests.tui.screens.overview.reading_time import Reader
from tests.tui.truth.walk_checks import drawn_stop
from tui.offers.lost_hint import is_safe_to_lose_hint

pytestmark = pytest.mark.wording

SIZES = (80, 24), (120, 36)
INTRODUCTION = "the ring", "the nodes", "the messages", "the recovery"
DETECTION = r"(?s)Detect\w+ (took|in) [\d.]+ s.*found out"
MISSED = r"(?s)so n\d keeps a hint.*latest write"
LOST = r"(?s)lost the hint.*outdated"
RECOVERED = r"(?s)(Recovered|Repairs took)[ in]* [\d.]+ m?s.*"
RESULTS = {
    1: [DETECTION, MISSED, rf"{RECOVERED}from n\d's hint\..*Hinted handoff: "],
    2: [
        DETECTION,
        r"(?s)One side saved.*latest write",
        r"(?s)Conflict: .*one write on each side",
        rf"{RECOVERED}kept both \w+ and \w+",
        r"(?s)Version vector: .*Why siblings\?.*not replaced",
        r"(?s)Siblings stay.*Why siblings\?(?!.*not replaced)",
    ],
    3: [DETECTION, MISSED, LOST, rf"{RECOVERED}Anti-entropy: "],
    4: [DETECTION, MISSED, LOST, rf"{RECOVERED}Read repair: "],
    5: [
        DETECTION,
        r"(?s)Rebuilding took.*Re-replication: .*the rebuild without",
        rf"{RECOVERED}copied its replicas back.*the return of",
    ],
    6: [r"(?s)The join took.*Rebalancing: .*the join of n6", r"(?s)moved to n6.*\+n6"],
    7: [r"(?s)Trade-off: .*Results.*masterless"],
}
UNGUIDED_RESULTS = {
    1: ["found out", "keeps a hint", r"from n\d's hint"],
    2: ["found out", "latest write", "on each side", "After the heal", *["Why siblings"] * 2],
    3: ["found out", "keeps a hint", "lost that write's hint", "Anti-entropy compared"],
    4: ["found out", "keeps a hint", "lost that write's hint", r": a read\W+repair\."],
    5: ["found out", "the rebuild without", "the return of"],
    6: ["the join of n6", "n6 joined and took over"],
    7: [r"masterless .*Served|masterless.*\n.*Served"],
}
"""For each experiment, the text by which a user recognizes the result of each key. A window that
is too small for the guide has the second set.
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
    assert not run.held_timers() or state() == before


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
    is_guided, panels = size != (170, 16), set()
    for title in INTRODUCTION if is_guided else ():
        await run.click()
        await run.wait(10)
        assert f"Introduction: {title}" in run.strip
    for number, results in (RESULTS if is_guided else UNGUIDED_RESULTS).items():
        for result in results:
            run.press("pagedown")
            is_last = number == len(RESULTS) and not is_guided
            await run.wait_for("Done." if is_last else "press  c", seconds=30)
            await read_result(run, result, seconds)
            assert f"Experiment {number} of {len(RESULTS)}" in run.strip or is_last
            if is_guided:
                assert run.narration.focus, run.text
                assert "…" not in run.strip, run.text
                panels |= {panel_rows(run.lines)}
    assert witness.pictures >= {each.name for each in run.progress.experiments(run.scene)}
    assert [each for each in witness.reader.judged if not each.is_readable] == []
    assert not run.held_timers()
    if is_guided:
        assert len(panels - {()}) == 1, panels
        assert unexplained_terms(witness.strips) == []
        assert witness.lessons.unseen(except_for={"replication", "quorum"}) == []
        await run.click()
        assert all(each.lesson.term in run.text for each in run.progress.experiments(run.scene))


def panel_rows(lines: list[str]) -> tuple[int, ...]:
    """Return the rows of the titles of the Overview's panels."""
    title = re.compile(r"[╭├┏┣┗] (3 Membership|4 Messages|5 Recovery) ")
    return tuple(y for y, line in enumerate(lines) if title.search(line))


@pytest.mark.slow
@pytest.mark.parametrize("may_hold", [True, False])
async def test_named_keys_lead_through_every_experiment(may_hold) -> None:
    run, pictures, timers = ReaderRun(may_hold=may_hold), set(), set()
    run.on_frame = lambda: (pictures.update(run.frame.pictures), timers.update(run.held_timers()))
    await run.obey((1, 3))
    assert pictures >= {"hint", "fork", "anti-entropy", "read repair", "rebuild", "join", "compare"}
    assert bool(timers) == may_hold


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "step", "key", "result"),
    [
        ("fork", "heal the split", "u", "see the siblings"),
        ("fork", "see the siblings", "9", "replace"),
        ("join", "add a node", "a", "which replicas moved"),
    ],
)
async def test_usual_shortcut_performs_its_step(name, step, key, result) -> None:
    run = ReaderRun()
    run.choose(name)
    await run.obey(until=step)
    run.press(key)
    await run.wait_for(result)
    assert run.narration.experiment == name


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
    assert "another client wrote cart" in run.strip
    await run.obey(until="experiment 3")
    assert "fork" in run.frame.pictures
    assert "mine" in run.stored("n2")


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
    await run.wait_for("press  c  to return")
    run.press("c")
    await run.wait_for("kill n1")


@pytest.mark.slow
def test_drained_nodes_cannot_keep_a_hint() -> None:
    run = ReaderRun().run("drain n4", 3, "drain n5", 3)
    assert "hint" not in experiment_names(run)


async def test_repeated_c_adds_no_second_fault() -> None:
    run = ReaderRun()
    run.choose("join")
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
    await run.obey((1, 1), until="kill n")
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
    assert "a|b" in run.line
    run.press("c")
    await run.wait(1)
    assert "v1" in {value for name in run.world.hosts for value in run.stored(name, "a|b")}


@pytest.mark.slow
async def test_wait_for_a_write_that_never_comes_ends_the_experiment(monkeypatch) -> None:
    monkeypatch.setattr("tui.dashboard.path.runner._PATIENCE_US", 5 * SECOND)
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
    assert "Experiment 2 of 7" in run.strip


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
    positions = re.findall(r"Experiment (\d) of (\d)", "".join(witness.strips))
    expected = [(str(number), str(len(names))) for number in range(1, len(names) + 1)]
    assert list(dict.fromkeys(positions)) == expected
    assert unexplained_terms(witness.strips) == []


@pytest.mark.slow
async def test_lost_hint_explains_its_failed_reads_and_its_repair() -> None:
    run = ReaderRun(may_hold=False)
    run.progress.passed |= {"hint", "fork"}
    await run.obey((0, 0), until="Step 3")
    await run.wait(2)
    assert re.search(r"\d+% of reads fail", run.text)
    killed, wiped = re.search(
        r"Reads need 2 replicas, but (n\d) was killed and (n\d) was wiped", run.text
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
