"""Tests of distributed pipelines under overload: unbounded queues, load shedding and backpressure."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import DEMO, SECOND
from cluster.facts.node import (
    PipelineLost,
    PipelineMeasured,
    PipelineOverflowed,
    PipelineStarted,
    PipelineStopped,
)
from cluster.protocol.effects import KnownPipelines, UnreachableStages
from cluster.protocol.inputs import PipelinesQuery, StartPipelineCommand, StopPipelineCommand
from cluster.protocol.messages import Refusal
from cluster.values.pipelines import MAX_DEMAND, FlowSpec, StageSpec, Way
from tests.cluster.node.streams.pipeline_world import (
    COST_US,
    N1,
    N2,
    N3,
    Books,
    asked_and_sent,
    declare,
    rows,
    stage,
    three,
    world_of,
)
from tests.support.world import World

EVERY_WAY: list[Way] = ["unbounded", "shed", "demand"]


@pytest.mark.slow
def test_unbounded_queue_grows_by_the_excess_arrival_rate() -> None:
    world = world_of(3)
    declare(world, three("unbounded"))
    world.run(10)
    found = rows(world, 1)
    assert found[-1].queue == pytest.approx(10 * (1_000 - 200), rel=0.05)
    queues = [row.queue for row in found]
    assert queues == sorted(queues)
    assert rows(world, 2)[-1].p99_us > 7 * SECOND
    assert stage(world, 0).refused == stage(world, 1).refused == 0


@pytest.mark.slow
def test_start_and_stop_name_the_stages_that_they_cannot_reach() -> None:
    world = world_of(3)
    world.partition((N1, N2), (N3,))
    world.until(lambda: not world.hosts[N1].node.members.is_alive(N3), 10)
    assert world.call(N1, StartPipelineCommand(three("shed"))) == UnreachableStages((N3,))
    assert world.call(N1, StopPipelineCommand("quiz")) == UnreachableStages((N3,))


@pytest.mark.slow
def test_shedding_bounds_the_queue_and_rejects_the_excess() -> None:
    world = world_of(3)
    declare(world, three("shed", queue=100))
    world.run(10)
    assert max(row.longest for row in rows(world, 1)) == 100
    assert stage(world, 1).refused == pytest.approx(8_000, rel=0.05)
    # The queue holds 100 items, so an accepted item waits behind at most 99 other items.
    assert rows(world, 2)[-1].p99_us < 100 * COST_US + 100_000
    (first,) = world.told(PipelineOverflowed)
    assert (first.stage, first.limit) == ("grade", 100)


@pytest.mark.slow
def test_backpressure_rejects_nothing_and_holds_the_excess_at_the_source() -> None:
    world = world_of(3)
    declare(world, three("demand", demand=100))
    world.run(10)
    for index in range(3):
        assert max(row.longest for row in rows(world, index)) <= 100
        assert stage(world, index).refused == 0
    source = rows(world, 0)[-1]
    assert source.waiting == pytest.approx(8_000, rel=0.05)
    assert source.waited_us == pytest.approx(8 * SECOND, rel=0.1)
    assert rows(world, 2)[-1].left == pytest.approx(2_000, rel=0.05)
    assert rows(world, 2)[-1].p99_us < 100 * COST_US + 300_000


@pytest.mark.slow
@pytest.mark.parametrize("way", EVERY_WAY)
def test_every_item_is_accounted_for(way: Way) -> None:
    world = world_of(3)
    counters = Books(world)
    declare(world, three(way, lasting_s=4))
    for _ in range(8):
        world.run(0.5)
        found = counters.balance()
        # No pipeline stage counts the items that are in flight between nodes.
        assert 0 <= counters.missing(found) <= 60
    world.run(40)
    found = counters.balance()
    assert found["arrived"] == 4_000
    assert counters.missing(found) == found["queued"] == found["waiting"] == found["lost"] == 0
    assert found["delivered"] == 4_000 - found["refused"]


@pytest.mark.slow
def test_stages_respect_demand_and_use_the_genstage_defaults() -> None:
    world = world_of(3)
    declare(world, three("demand", demand=1_000, rate=5_000))
    world.run(8)
    asked, sent = asked_and_sent(world)
    assert len(sent) == 2
    # A stage first requests `max_demand` items, and then at least half as many each time.
    first_of_all, *later = sorted(asked.values())
    assert first_of_all >= 1_000
    assert all(total <= 1_000 + 8 * 200 for total in later)
    assert FlowSpec("x", "demand", three("demand").stages).max_demand == MAX_DEMAND == 1_000
    assert FlowSpec("x", "demand", three("demand").stages).low_watermark == 500


@pytest.mark.slow
@pytest.mark.parametrize("way", EVERY_WAY)
def test_stages_of_one_node_work_like_those_of_several(way: Way) -> None:
    world = world_of(2)
    declare(world, three(way, nodes=(N2, N2, N2), lasting_s=2))
    world.run(20)
    counters = Books(world).balance()
    assert counters["arrived"] == 2_000
    assert counters["delivered"] == 2_000 - counters["refused"]
    assert (counters["refused"] > 0) == (way == "shed")


@pytest.mark.slow
def test_stage_throughput_follows_from_the_cost_per_item() -> None:
    world = world_of(3)
    declare(world, three("demand"))
    world.run(2)
    before = stage(world, 1).left
    world.run(10)
    assert stage(world, 1).left - before == pytest.approx(2_000, rel=0.01)


@pytest.mark.slow
def test_a_paused_stage_does_no_work_meanwhile() -> None:
    world = world_of(3)
    declare(world, three("demand"))
    world.run(3)
    before = stage(world, 2).left
    world.pause("n2")
    world.run(2)
    world.resume("n2")
    world.run(1)
    assert stage(world, 2).left - before < 200 * 1.2 + 20


@pytest.mark.slow
def test_a_flood_of_one_pipeline_starves_another_on_the_same_worker() -> None:
    world = world_of(3)
    declare(world, three("unbounded", name="flood", worker="grader"))
    declare(world, three("unbounded", name="calm", worker="grader", rate=20))
    world.run(10)
    assert rows(world, 2, "calm")[-1].p99_us > 5 * SECOND


@pytest.mark.slow
def test_a_rate_limit_keeps_a_flood_from_starving_another_pipeline() -> None:
    world = world_of(3)
    declare(world, three("unbounded", name="flood", worker="grader", limit=100))
    declare(world, three("unbounded", name="calm", worker="grader", rate=20))
    world.run(10)
    assert rows(world, 2, "calm")[-1].p99_us < 150_000
    done = rows(world, 1, "flood")[-1].left
    assert done == pytest.approx(10 * 100, rel=0.05)
    assert done <= 10 * 100 + 100 * DEMO.flow.burst_us // SECOND + 1


@pytest.mark.slow
def test_pipeline_declared_on_any_node_is_known_to_all_nodes() -> None:
    world = world_of(5)
    declare(world, three("demand"), at="n5")
    world.run(1)
    for name in ("n1", "n2", "n3", "n4", "n5"):
        roll = world.call(name, PipelinesQuery())
        assert isinstance(roll, KnownPipelines)
        assert [(e.spec.name, e.by, e.stopped) for e in roll.entries] == [("quiz", "n5", False)]
        assert len(roll.rows) == (1 if name in ("n1", "n2", "n3") else 0)
    started = world.told(PipelineStarted)
    assert sorted(s.stages for s in started) == [("answers",), ("grade",), ("store",)]


@pytest.mark.slow
def test_stopped_pipeline_runs_nowhere_and_can_be_declared_again() -> None:
    world = world_of(3)
    declare(world, three("unbounded"))
    world.run(2)
    assert world.call("n3", StopPipelineCommand("quiz")) is None
    world.run(1)
    assert len(world.told(PipelineStopped)) == 3
    assert sum(row.queue for s in world.told(PipelineStopped) for row in s.rows) > 1_000
    quiet = len(world.told(PipelineMeasured))
    world.run(2)
    assert len(world.told(PipelineMeasured)) == quiet
    declare(world, three("demand"), at="n2")
    world.run(2)
    assert stage(world, 2).left > 200


@pytest.mark.slow
def test_restarted_node_runs_a_stage_that_was_declared_while_it_was_down() -> None:
    world = world_of(3)
    world.kill("n2")
    world.run(2)
    declare(world, three("demand"))
    world.run(2)
    assert stage(world, 0).source is not None
    assert stage(world, 0).left == 0
    world.start("n2", ("n1",))
    world.run(6)
    assert stage(world, 2).left > 200


@pytest.mark.slow
@pytest.mark.long
def test_demand_of_a_dead_stage_is_dropped_and_renewed_when_it_returns() -> None:
    world = world_of(3)
    counters = Books(world)
    declare(world, three("demand", lasting_s=6))
    world.run(3)
    counters.kill("n2")
    world.until(lambda: closed(world), 5, "n2 is dead")
    sent = stage(world, 0).left
    world.run(3)
    assert stage(world, 0).left == sent
    lost = sum(fact.count for fact in world.told(PipelineLost))
    assert 0 < lost <= 100 + 50
    world.start("n2", ("n1",))
    world.run(60)
    found = counters.balance()
    assert found["arrived"] == 6_000
    assert found["queued"] == found["waiting"] == 0
    assert 0 < counters.missing(found) <= found["lost"] == lost


def closed(world: World) -> bool:
    """Return whether the producer considers the next stage of the pipeline dead."""
    outlet = stage(world, 0).outlet
    return outlet is not None and outlet.closed


@pytest.mark.slow
def test_stage_wrongly_declared_dead_loses_only_in_flight_items() -> None:
    world = world_of(3)
    counters = Books(world)
    declare(world, three("demand", lasting_s=3))
    world.run(2)
    world.pause("n2")
    world.until(lambda: closed(world), 10, "n2 is believed dead")
    assert sum(fact.count for fact in world.told(PipelineLost)) > 0
    world.resume("n2")
    world.run(40)
    found = counters.balance()
    assert sum(fact.count for fact in world.told(PipelineLost)) == found["lost"]
    assert found["arrived"] == 3_000
    assert counters.missing(found) == found["lost"] <= 50


@pytest.mark.slow
def test_cut_link_loses_items_and_is_reestablished_after_healing() -> None:
    world = world_of(3)
    counters = Books(world)
    declare(world, three("shed", lasting_s=3))
    world.run(1)
    world.partition(("n1", "n3"), ("n2",))
    world.run(0.5)
    world.heal()
    world.run(30)
    found = counters.balance()
    assert found["arrived"] == 3_000
    assert counters.missing(found) == found["lost"] > 0
    assert found["queued"] == 0


def test_full_registry_rejects_pipelines_until_one_is_stopped() -> None:
    world = world_of(1)
    config = DEMO.flow
    for number in range(config.flows_max):
        declare(world, three("demand", name=f"f{number}", nodes=(N1, N1, N1), rate=1))
    refused = world.call("n1", StartPipelineCommand(three("demand", nodes=(N1, N1, N1))))
    assert isinstance(refused, Refusal)
    assert refused.status == 503
    assert world.call("n1", StopPipelineCommand("f3")) is None
    declare(world, three("demand", nodes=(N1, N1, N1)))


GOOD = three("demand")
BAD: list[tuple[FlowSpec, int]] = [
    (replace(GOOD, stages=GOOD.stages[:1]), 400),
    (replace(GOOD, stages=GOOD.stages[::-1]), 400),
    (replace(GOOD, stages=(GOOD.stages[0], GOOD.stages[1])), 400),
    (replace(GOOD, stages=(GOOD.stages[0], *[GOOD.stages[1]] * 2, GOOD.stages[2])), 400),
    (replace(GOOD, max_demand=DEMO.flow.demand_max + 1), 400),
    (replace(GOOD, min_demand=100), 400),
    (replace(GOOD, queue_max=DEMO.flow.queue_max + 1), 400),
    (three("demand", rate=0), 400),
    (three("demand", rate=DEMO.flow.rate_max + 1), 400),
    (three("demand", limit=DEMO.flow.rate_max + 1), 400),
    (
        replace(GOOD, stages=(*GOOD.stages[:2], replace(GOOD.stages[2], rate_per_s=5))),
        400,
    ),
    (three("demand", nodes=(N1, N2, N3)), 404),
    (
        replace(
            GOOD,
            stages=(
                GOOD.stages[0],
                *(StageSpec(f"s{i}", "relay", N1) for i in range(DEMO.flow.stages_max)),
                GOOD.stages[2],
            ),
        ),
        400,
    ),
]


@pytest.mark.parametrize(("spec", "status"), BAD)
def test_invalid_pipeline_is_rejected_with_a_message(spec: FlowSpec, status: int) -> None:
    world = world_of(1)
    refused = world.call("n1", StartPipelineCommand(spec))
    assert isinstance(refused, Refusal)
    assert refused.status == status
    assert refused.detail
    stop = world.call("n1", StopPipelineCommand("quiz"))
    assert isinstance(stop, Refusal)
    assert stop.status == 404


@pytest.mark.slow
def test_running_pipeline_cannot_be_redeclared() -> None:
    world = world_of(3)
    declare(world, three("demand"))
    world.run(1)
    refused = world.call("n2", StartPipelineCommand(three("shed")))
    assert isinstance(refused, Refusal)
    assert refused.status == 409
