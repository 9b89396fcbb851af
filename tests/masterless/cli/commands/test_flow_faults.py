"""Tests what `flow` reports about simulated pipelines during and after faults."""

from __future__ import annotations

import msgspec
import pytest

from masterless.cli.text.flow import PipelineMonitor, merge_pipeline_reports, stalled_pipelines
from tests.cluster.node.streams.pipeline_world import declare, stage, three, world_of
from tests.masterless.cli.scenarios import stage_reply

pytestmark = pytest.mark.slow


def report_of(world, spec):
    replies = {}
    for index, each in enumerate(spec.stages):
        row = msgspec.structs.asdict(stage(world, index).metrics_row(world.now))
        del row["index"]
        replies[each.node] = stage_reply(spec, each.node, index, **row)
    return merge_pipeline_reports(replies)


@pytest.mark.parametrize(("alone", "link"), [("n1", ["n1", "n2"]), ("n3", ["n2", "n3"])])
def test_pipeline_is_stalled_for_as_long_as_a_split_stops_it(alone, link) -> None:
    world, spec = world_of(3), three("demand")
    declare(world, spec)
    world.run(1)
    assert not stalled_pipelines(report_of(world, spec))
    world.partition((alone,), tuple(name for name in world.hosts if name != alone))
    world.run(6)
    report = report_of(world, spec)
    assert (stalled_pipelines(report), report["flows"][0]["broken_links"]) == (["quiz"], [link])
    assert set(link) <= set(PipelineMonitor().record_and_format(report, world.now)[0].split())
    consumed = stage(world, 2).left
    world.heal()
    world.until(lambda: stage(world, 2).left > consumed, 10)
    assert not stalled_pipelines(report_of(world, spec))


@pytest.mark.parametrize("killed", ["n1", "n2", "n3"])
def test_final_counts_add_up_after_a_restart(killed) -> None:
    world, spec = world_of(3), three("demand", rate=200, lasting_s=3)
    declare(world, spec)
    world.run(1)
    world.kill(killed)
    world.run(2)
    world.start(killed)
    world.run(10)
    counts = report_of(world, spec)["flows"][0]["ended"]
    assert counts["done"] == stage(world, 2).left
    assert counts["arrived"] == counts["done"] + counts["refused"] + counts["lost"]
    assert counts["lost"] >= 0
