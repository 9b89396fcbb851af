"""Runs the experiments that lose a hint in a dashboard, and compares them with the simulator."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from itertools import groupby

import pytest
from msgspec.structs import replace

from cluster.config import MS, SECOND
from cluster.sim.interactive.commands import AdvanceTime, Replay
from cluster.sim.interactive.links import ReplayLink, ReplayLinkError, format_link, parse_link
from cluster.sim.interactive.manual_requests import ManualRequest
from cluster.sim.interactive.session import WatchSession
from cluster.values.fault_actions import parse_fault
from tests.tui.truth.controlled_run import ControlledRun
from tests.tui.truth.picture_checks import marks_of
from tests.tui.truth.walk_checks import Stop, drawn_stop

STEP_US = 100 * MS
EXPERIMENTS = ["anti-entropy", "read repair"]


class Run(ControlledRun):
    """The site's dashboard, which has no path and holds no timers."""

    def __init__(self, **options) -> None:
        super().__init__(**options)
        self.dashboard.draws_controls = False

    @property
    def offered(self) -> list[str]:
        return [each.id for each in self.dashboard.offers(self.scene) if each.id in EXPERIMENTS]

    async def frames(self, seconds: int) -> AsyncIterator[Stop]:
        for _ in range(seconds * SECOND // STEP_US):
            await asyncio.sleep(0.02)
            self.advance(STEP_US)
            yield drawn_stop(self.scene)

    async def wait(self, seconds: int) -> None:
        async for _ in self.frames(seconds):
            pass


@pytest.mark.slow
@pytest.mark.parametrize("name", EXPERIMENTS)
@pytest.mark.parametrize("seed", range(1, 11))
async def test_experiment_draws_its_repair_for_its_reading_time(seed, name) -> None:
    run, captions = Run(seed=seed, operations_per_s=20), []
    assert run.dashboard.perform_offer(name)
    async for stop in run.frames(28):
        assert not list(run.mark_faults(stop))
        captions.append(stop.caption)
        if stop.repairs:
            assert [each.code for each in drawn_stop(run.scene, rows=5).repairs] == [name]
    shown = [(each, len(list(frames)) * STEP_US) for each, frames in groupby(captions) if each]
    assert all(span_us >= each.reading_us for each, span_us in shown)
    assert [each.code for each in shown[-1][0].meanings] == ["", name]
    assert [each.code for each in run.walk()["trees clean"].repairs] == [name]
    run.session.simulation.players.check_for_lost_writes()
    workload = run.run(2).feed.view.load
    assert (workload.audited > 0, workload.unreadable) == (True, 0)
    assert run.offered == EXPERIMENTS


async def test_link_replays_the_experiment() -> None:
    run = Run()
    run.dashboard.perform_offer("read repair")
    await run.wait(21)
    simulation = run.session.simulation
    link = parse_link("#" + format_link(ReplayLink(simulation.setup, tuple(simulation.done))))
    replay = WatchSession()
    replay.handle_command(Replay(link.setup, link.actions, 0))
    while replay.handle_command(AdvanceTime(run.now, SECOND)).behind:
        pass
    arrivals = [
        each.world.host("n5").node.replica.watch_arrivals(b"cart")
        for each in (simulation, replay.simulation)
    ]
    assert arrivals[0] == arrivals[1]
    assert (arrivals[0][0].kind, link.followed_key) == ("read repair", "")
    assert not replace(link, actions=link.actions[:-1]).followed_key
    with pytest.raises(ReplayLinkError):
        parse_link("#do=5+writer+sleep")


@pytest.mark.slow
@pytest.mark.wording
async def test_screen_names_the_mechanism_that_came_first() -> None:
    run = Run()
    run.read_delay_s = 3
    run.dashboard.perform_offer("read repair")
    await run.wait(16)
    assert [each.code for each in drawn_stop(run.scene).repairs] == ["anti-entropy"]
    assert run.scene.experiment_step == "Anti-entropy reached n5 before a read repair did."
    await run.dashboard.experiments.close()


@pytest.mark.parametrize("cause", ["escape", "own fault", "foreign fault", "own key"])
async def test_interrupted_experiment_erases_no_disk_and_resumes_the_writer(cause) -> None:
    run = Run()
    dashboard = run.dashboard
    dashboard.perform_offer("anti-entropy")
    await run.wait(1)
    assert run.scene.experiment_step
    assert not run.offered
    {
        "escape": lambda: dashboard.action_do("back"),
        "own fault": lambda: dashboard.faults.submit_fault(parse_fault("start n5"), run.feed.view),
        "foreign fault": lambda: run.run("kill n3"),
        "own key": lambda: dashboard.keys.track_key("mine"),
    }[cause]()
    await run.wait(1)
    assert not run.scene.experiment_step
    assert dashboard.experiments.progress.active_run is None
    assert run.run(7).wiretap.values > {"milk"}
    assert all(len(run.wiretap.changes(name, "disk")) == 1 for name in run.world.hosts)


@pytest.mark.slow
async def test_experiment_leaves_the_key_of_the_user_alone() -> None:
    run = Run()
    run.send(ManualRequest(9, "put", "n1", b"cart", b"mine"))
    run.run(1).dashboard.keys.track_key("cart")
    calls = len(run.wiretap.calls)
    run.dashboard.perform_offer("anti-entropy")
    await run.wait(22)
    assert {each.request.key for each in run.wiretap.calls[calls:]} == {b"bag"}
    assert run.walk()["trees clean"].repairs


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
def test_experiments_are_not_offered_where_they_are_unsafe(options, steps) -> None:
    assert not Run(**options).run(*steps).offered


@pytest.mark.parametrize("coordinator", ["n1", "n2"])
def test_any_read_marks_the_reply_of_an_outdated_replica(coordinator) -> None:
    run = Run().run("kill n2", 5, "wipe n4", "start n4", 1, "start n2")
    run.advance(30 * MS)
    run.dashboard.keys.track_key("cart")
    run.advance(120 * MS)
    run.send(ManualRequest(1, "get", coordinator, b"cart", r=3))
    run.run(1)
    for rows in (11, 5):
        stop = drawn_stop(run.scene, rows)
        (mark,) = [each for each in marks_of(stop.rows) if each.meaning.kind == "outdated reply"]
        assert (mark.node or mark.links[0].source) == "n2"
        assert not list(run.mark_faults(stop))


@pytest.mark.slow
def test_experiments_are_not_offered_while_a_refilled_disk_might_be_incomplete() -> None:
    run = Run(operations_per_s=12).run("kill n3", 3, "wipe n2", "start n2", 27, "start n3", 6)
    assert run.world.host("n2").node.transfers.unproven
    assert not run.offered


def test_count_of_stored_hints_includes_those_that_a_wipe_erased() -> None:
    run = Run(operations_per_s=20).run("kill n2", 4)
    erased = run.world.host("n4").node.hints.count_for_target("n2")
    incident = run.run("wipe n4", "start n4", 4, "start n2", 2).feed.view.incidents[0]
    undelivered = incident.stage("hints").count - incident.stage("returned").count
    assert 0.8 * erased <= undelivered <= erased  # The last hints were never reported.


@pytest.mark.parametrize(
    ("screen", "size"),
    [("home", (60, 14)), ("home", (40, 13)), ("ring", (80, 24)), ("events", (80, 24))],
)
def test_running_step_is_on_the_screen_once(screen, size) -> None:
    run = Run()
    run.dashboard.state.selection = replace(run.dashboard.state.selection, screen=screen)
    scene = replace(run.scene, draws_controls=True, experiment_step="Step 1 of 4: kill n5.")
    assert "".join(run.dashboard.frame(scene, *size).lines()).count("Step 1") == 1
