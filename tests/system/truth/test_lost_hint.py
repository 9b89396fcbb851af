"""Runs the experiment that loses a hint in a dashboard, and compares it with the simulator."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import MS, SECOND
from cluster.protocol.messages import PutRequest
from cluster.sim.interactive.commands import AdvanceTime, Replay
from cluster.sim.interactive.links import ReplayLinkError, parse_link
from cluster.sim.interactive.manual_requests import ManualRequest
from cluster.sim.interactive.session import WatchSession
from cluster.sim.simulator import START
from cluster.values.fault_actions import parse_fault
from cluster.values.key_requests import KeyRequest
from tests.system.truth.judges.picture_checks import marks_of
from tests.system.truth.judges.walk_checks import drawn_stop
from tests.system.truth.runs.controlled_run import ControlledRun
from tests.tui.dashboard.obedient_reader import ReaderRun, speed_up
from tui.actions.lost_hint import is_safe_to_lose_hint
from tui.dashboard.demo.clients import second_key

RELEASED_LINK = "#len=247&seed=1&duration_us=0&rooms=0&answers_per_s=0&profile=interactive&partitions=8&background_writes=True&do=5+writer+pause&do=5+kill+n5&do=9.3+writer+write&do=14.8+wipe+n4&do=14.8+start+n4&do=19+start+n5&do=19.2+get+n1+cart+r%3D3&do=24.8+writer+resume"
"""A link that the site of version 0.14 made of its experiment with a read repair."""


@pytest.fixture(autouse=True)
def _fast_experiments(monkeypatch: pytest.MonkeyPatch) -> None:
    speed_up(monkeypatch)


def is_safe(run: ControlledRun) -> bool:
    return is_safe_to_lose_hint(run.feed.view, run.now)


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("seed", range(1, 11))
async def test_experiment_draws_true_pictures_and_loses_no_write(seed) -> None:
    run, kinds = ReaderRun(seed=seed, operations_per_s=20), []
    run.choose("lost hint")
    await run.obey(until="wipe the disk")
    for _ in range(4):
        await run.click()
        stop = drawn_stop(run.guided_scene)
        assert not list(run.mark_faults(stop))
        kinds.append({mark.meaning.kind for mark in marks_of(stop.rows)})
    assert kinds[0] >= {"fallback", "hint lost", "running"}
    assert "outdated reply" in kinds[1]
    assert [each.code for each in drawn_stop(run.scene, rows=5).repairs] == ["anti-entropy"]
    assert [each.code for each in run.walk()["trees clean"].repairs] == ["anti-entropy"]
    run.session.simulation.players.check_for_lost_writes()
    workload = run.run(2).feed.view.load
    assert (workload.audited > 0, workload.unreadable) == (True, 0)


@pytest.mark.slow
def test_released_link_still_replays_its_read_repair() -> None:
    link, replay = parse_link(RELEASED_LINK), WatchSession()
    replay.handle_command(Replay(link.setup, link.actions, 0))
    while replay.handle_command(AdvanceTime(START + 30 * SECOND, SECOND)).behind:
        pass
    arrivals = replay.simulation.world.host("n5").node.replica.watch_arrivals(b"cart")
    assert (arrivals[0].kind, link.followed_key) == ("read repair", "")
    assert not replace(link, actions=link.actions[:-1]).followed_key
    with pytest.raises(ReplayLinkError):
        parse_link("#do=5+writer+sleep")


@pytest.mark.slow
def test_demo_without_holds_wipes_no_node() -> None:
    run = ReaderRun(may_hold=False)
    experiments = run.progress.experiments(run.scene)
    assert [each.name for each in experiments] == ["hint", "fork", "rebuild", "join", "compare"]


@pytest.mark.slow
@pytest.mark.parametrize("cause", ["escape", "own fault", "foreign fault", "own key"])
async def test_interrupted_experiment_erases_no_disk_and_resumes_the_writer(cause) -> None:
    run = ReaderRun()
    dashboard = run.dashboard
    run.choose("lost hint")
    await run.wait_for("miss a write")
    run.press("c")
    while run.progress.run.index < 1:
        await run.next_frame(20 * MS)
    {
        "escape": lambda: dashboard.action_do("back"),
        "own fault": lambda: dashboard.faults.submit_fault(parse_fault("start n5"), run.feed.view),
        "foreign fault": lambda: run.run("kill n3"),
        "own key": lambda: dashboard.keys.track_key("mine"),
    }[cause]()
    await run.wait(1)
    assert run.progress.active_run is None
    before = run.stored("n1", "cart")
    await run.wait(22)
    assert run.stored("n1", "cart") != before
    assert all(len(run.wiretap.changes(name, "disk")) == 1 for name in run.world.hosts)


@pytest.mark.slow
async def test_escape_after_the_wipe_restarts_both_nodes_and_the_other_clients() -> None:
    run = ReaderRun(operations_per_s=20)
    players = run.session.simulation.players
    run.choose("lost hint")
    await run.obey(until="wipe the disk")
    run.press("c")
    while not players.is_paused:
        await run.next_frame(20 * MS)
    run.press("escape")
    acknowledged = players.acknowledged
    await run.wait(4)
    assert players.acknowledged > acknowledged
    assert all(host.running for host in run.world.hosts.values())


@pytest.mark.slow
async def test_experiment_leaves_the_key_of_the_user_alone() -> None:
    run = ReaderRun(operations_per_s=0)
    run.send(ManualRequest(9, KeyRequest("put", "cart", "mine", "n1")))
    run.run(1).dashboard.keys.track_key("cart")
    calls = len(run.wiretap.calls)
    run.choose("lost hint")
    await run.obey(until="for experiment")
    assert b"cart" not in {each.request.key for each in run.wiretap.calls[calls:]}
    assert len(run.progress.learned) == 2


@pytest.mark.slow
async def test_experiment_never_replaces_a_users_value_of_its_second_key() -> None:
    run = ReaderRun(operations_per_s=0)
    key = second_key("cart", run.world.config.ring.partitions)
    run.world.ask("n1", PutRequest(key.encode(), b"mine"), lambda _: None)
    run.choose("lost hint")
    await run.obey(until="to start")
    assert run.progress.run.end_reason
    assert run.stored("n1", key) == ["mine"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("options", "steps"),
    [
        ({"nodes": 3}, ()),
        ({"replicas": 2}, ()),
        ({"architecture": "majority"}, ()),
        ({}, ("kill n3",)),
        ({}, ("slow n3 50ms",)),
    ],
)
def test_wipe_is_unsafe_with_too_few_replicas_or_another_fault(options, steps) -> None:
    assert is_safe(ControlledRun())
    assert not is_safe(ControlledRun(**options).run(*steps))


@pytest.mark.slow
@pytest.mark.parametrize("coordinator", ["n1", "n2"])
def test_any_read_marks_the_reply_of_an_outdated_replica(coordinator) -> None:
    run = ControlledRun().run("kill n2", 5, "wipe n4", "start n4", 1, "start n2")
    run.advance(30 * MS)
    run.dashboard.keys.track_key("cart")
    run.advance(120 * MS)
    run.send(ManualRequest(1, KeyRequest("get", "cart", node=coordinator, r=3)))
    run.run(1)
    for rows in (11, 5):
        stop = drawn_stop(run.scene, rows)
        (mark,) = [each for each in marks_of(stop.rows) if each.meaning.kind == "outdated reply"]
        assert (mark.node or mark.links[0].source) == "n2"
        assert not list(run.mark_faults(stop))


@pytest.mark.slow
@pytest.mark.long
async def test_wipe_is_unsafe_while_a_refilled_disk_might_be_incomplete() -> None:
    run = ReaderRun(operations_per_s=12).run("kill n3", 3, "wipe n2", "start n2", 27, "start n3", 6)
    assert run.world.host("n2").node.transfers.unproven
    assert not is_safe(run)
    run.choose("lost hint")
    await run.wait_for("might be incomplete")


@pytest.mark.slow
def test_count_of_stored_hints_includes_those_that_a_wipe_erased() -> None:
    run = ControlledRun(operations_per_s=20).run("kill n2", 4)
    erased = run.world.host("n4").node.hints.count_for_target("n2")
    incident = run.run("wipe n4", "start n4", 4, "start n2", 2).feed.view.incidents[0]
    undelivered = incident.stage("hints").count - incident.stage("returned").count
    assert 0.8 * erased <= undelivered <= erased  # The last hints were never reported.
