"""Tests of the worker that keeps a dashboard's list of past trouble."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from pathlib import Path

import pytest

from cluster.config import SECOND
from cluster.facts.envelope import Fact
from cluster.observe.recording.history import read_history
from cluster.observe.recording.reader import Recording
from cluster.observe.recording.trouble_rows import trouble_list
from cluster.observe.sources import trouble_feed
from cluster.observe.sources.trouble_feed import (
    LiveSteps,
    PastFacts,
    SourceWithTrouble,
    Step,
    has_own_cluster,
    report_recorded_trouble,
)
from cluster.observe.sources.trouble_worker import LiveTrouble
from cluster.observe.view.trouble import TroubleList, TroubleRow
from cluster.runtime.tasks import cancel_and_wait
from cluster.sim.workers import WORKER_FACTORY, WorkerDiedError
from tests.system.truth.drill.written_cluster import WrittenCluster

pytestmark = pytest.mark.slow
TESTS = Path(__file__).parents[3]
REDIS = TESTS / "compat/90ce9053/redis.rec"


@pytest.mark.long
@pytest.mark.parametrize("step_s", [1, 1_000], ids=["watching", "suspended"])
def test_live_trouble_continues_the_past(step_s) -> None:
    cluster, worker = WrittenCluster(), LiveTrouble()
    cluster.simulation.run(10)
    cluster.world.host("n3").disk.full = True
    cluster.write(10, "n1")
    assert worker.handle_command(PastFacts(cluster.failure_history().facts)).is_reading
    (past,) = worker.handle_command(LiveSteps([Step([], cluster.now)])).rows
    assert (past.nodes, past.ended) == (("n3",), 0)

    known, opened_at = len(cluster._facts), cluster.now
    cluster.world.host("n3").disk.full = False
    cluster.write(3, "n1")
    cluster.simulation.run(20)
    cluster.fail_writes(10, "n1")
    cluster.simulation.run(15)
    live, steps = cluster._facts[known:], []
    for since in range(opened_at, cluster.now, step_s * SECOND):
        now = min(since + step_s * SECOND, cluster.now)
        steps.append(Step([each for each in live if since < each.at <= now], now))
    first, second = worker.handle_command(LiveSteps(steps)).rows
    assert past.began == first.began < opened_at < first.ended < second.began < second.ended
    assert second.failed_requests == len(cluster.failures) == 10


@pytest.mark.long
def test_restarts_take_no_row_from_a_dashboard_that_is_open() -> None:
    cluster, worker = WrittenCluster(), LiveTrouble()
    cluster.simulation.run(10)
    cluster.fail_writes(10, "n1")
    cluster.simulation.run(40)
    worker.handle_command(PastFacts(cluster.failure_history().facts))
    before = worker.handle_command(LiveSteps([Step([], cluster.now)]))
    steps: list[Step] = []
    for name in ("n1", "n2", "n3"):
        known = len(cluster._facts)
        cluster.do("restart", name)
        cluster.simulation.run(15)
        steps.append(Step(cluster._facts[known:], cluster.now))
    after = worker.handle_command(LiveSteps(steps))
    assert (after.rows[0], after.complete_since) == (*before.rows, before.complete_since)


class StuckWorker:
    """A worker that reads the past until it is told to die."""

    def __init__(self) -> None:
        self.is_reading, self.dies, self.has_ended = asyncio.Event(), asyncio.Event(), False

    async def request_async(self, _request: object) -> TroubleList:
        self.is_reading.set()
        await self.dies.wait()
        raise WorkerDiedError

    async def end(self) -> None:
        self.has_ended = True


@pytest.mark.parametrize("failure", ["dies", "falls behind"])
async def test_the_present_waits_for_no_worker(failure, monkeypatch) -> None:
    fact = WrittenCluster().failure_history().facts[-1]
    worker, received, lists = StuckWorker(), list[Fact](), list[TroubleList]()
    WORKER_FACTORY.set(lambda *_: worker)

    async def run_source(sink: Callable[[Fact], None]) -> None:
        while True:
            sink(fact)
            await asyncio.sleep(0.1)

    source = SourceWithTrouble(run_source, lists.append, [fact])
    running = asyncio.create_task(source.run(received.append))
    await worker.is_reading.wait()
    await asyncio.sleep(5)
    assert (len(received) >= 50, lists) == (True, [])
    if failure == "dies":
        worker.dies.set()
    else:
        monkeypatch.setattr(trouble_feed, "_BACKLOG_FACTS", 10)
    await asyncio.sleep(5)
    assert (len(received) >= 100, lists, worker.has_ended) == (True, [TroubleList()], True)
    await cancel_and_wait(running)


async def test_an_open_row_outlives_the_worker() -> None:
    row = TroubleRow(kind="alarm", began=1, ended=0, text="n3 has a full disk")
    worker, lists = StuckWorker(), list[TroubleList]()
    WORKER_FACTORY.set(lambda *_: worker)
    worker.dies.set()
    source = SourceWithTrouble(None, lists.append, WrittenCluster().failure_history().facts)
    source._trouble = TroubleList(rows=(row,))
    await source._follow()
    (kept,) = lists[-1].rows
    assert kept.ended
    assert kept.text.startswith(row.text)


@pytest.mark.real
async def test_a_replay_gets_the_rows_of_incidents() -> None:
    lists: list[TroubleList] = []
    await report_recorded_trouble(REDIS, lists.append)
    with Recording(REDIS) as recording:
        expected = trouble_list(read_history(recording))
    assert lists == [expected]
    assert expected.is_external
    assert {row.failed_requests for row in expected.rows} == {None}


def test_only_a_recording_of_the_demo_has_its_own_cluster() -> None:
    demo = TESTS / "cluster/observe/recording/killed-n3.rec"
    for path in (REDIS, demo):
        with Recording(path) as recording:
            assert has_own_cluster(recording) == (path == demo)
