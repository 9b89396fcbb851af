"""Tests of clusters whose options change several times, deliberately or by mistake."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import LAN, Config
from cluster.observe.fold.fold import fold
from cluster.observe.view.model import ClusterView
from cluster.protocol.inputs import SnapshotQuery
from cluster.protocol.messages import DeleteRequest, GetRequest, PutRequest
from cluster.protocol.records.versions import has_value
from masterless.cli.text.status_report import Status, build_status
from tests.cluster.protocol.membership.reconfigured import (
    ALL,
    ARCHITECTURES,
    acknowledged_writes,
    formed,
    options,
    out_of_service,
    start,
)
from tests.support.world import World

OPTIONS = {**ARCHITECTURES, "two-replicas": options(replicas=2)}
JOINERS = options("primary", ("n2", "n3"))


def with_slow_repair(name: str) -> Config:
    """Return options under which anti-entropy can't hide a missing transfer."""
    return replace(OPTIONS[name], repair=LAN.repair)


def replace_keys(world: World, exists: dict[bytes, bool]) -> None:
    """Delete every second key, and write new keys."""
    for key in list(exists)[::2]:
        context = world.call("n1", GetRequest(key)).versions.context
        assert world.call("n1", DeleteRequest(key, context)).outcome == "ok"
        exists[key] = False
    for _ in range(24):
        key = b"key %d" % len(exists)
        assert world.call("n1", PutRequest(key, b"value")).outcome == "ok"
        exists[key] = True
    world.run(0.1)


@pytest.mark.slow
@pytest.mark.parametrize("last", ["masterless", "two-replicas", "primary", "single"])
@pytest.mark.parametrize("middle", ["two-replicas", "primary", "single"])
def test_node_that_regains_partitions_does_not_serve_its_old_copies(middle, last) -> None:
    world, exists = formed(3, with_slow_repair("masterless")), {}
    for name in (middle, last):
        replace_keys(world, exists)
        start(world, with_slow_repair(name), *ALL)
        world.run(3)
        found = {key: has_value(world.call("n2", GetRequest(key)).versions) for key in exists}
        assert found == exists


@pytest.fixture(params=[options(replicas=1), ARCHITECTURES["single"]], ids=["masterless", "single"])
def rejected(request: pytest.FixtureRequest) -> World:
    """Return a cluster whose founder n1 has rejected the empty joiners n2 and n3."""
    world = formed(1, request.param)
    start(world, JOINERS, "n2", "n3")
    world.run(3)
    assert out_of_service(world) == {"n2", "n3"}
    return world


@pytest.mark.slow
def test_rejected_joiners_do_not_take_over_while_the_founder_is_down(rejected: World) -> None:
    rejected.kill("n1")
    start(rejected, JOINERS, "n2", "n3")
    assert not acknowledged_writes(rejected, ("n2", "n3"), 8)
    start(rejected, None, "n1")
    rejected.run(3)
    assert out_of_service(rejected) == {"n2", "n3"}


def test_founder_can_adopt_the_options_of_rejected_joiners(rejected: World) -> None:
    start(rejected, JOINERS, "n1")
    rejected.run(3)
    assert not out_of_service(rejected)


@pytest.mark.slow
def test_corrected_joiners_can_later_change_the_options(rejected: World) -> None:
    start(rejected, None, "n2", "n3")
    rejected.run(3)
    rejected.kill("n1")
    start(rejected, JOINERS, "n2", "n3")
    rejected.run(5)
    assert not out_of_service(rejected)


@pytest.mark.slow
@pytest.mark.parametrize("crashes", [0, 1])
def test_corrected_joiner_counts_as_no_replica_until_it_has_the_data(crashes: int) -> None:
    world = formed(3, with_slow_repair("masterless"))
    exists: dict[bytes, bool] = {}
    replace_keys(world, exists)

    # The replacement of n3 first starts as a fixed master, which owns every partition.
    start(world, options("single", ("n3",)), "n3", wipe=True)
    world.run(3)
    assert out_of_service(world) == {"n3"}
    world.node("n3")._save_state()  # The node does this whenever a member leaves.
    world.run(0.1)

    for _ in range(1 + crashes):
        start(world, None, "n3")
        assert not world.node("n3").transfers.source.complete
        world.run(0.02)


def test_corrected_joiner_that_was_never_rejected_counts_as_no_replica() -> None:
    world = formed(3, with_slow_repair("masterless"))
    replace_keys(world, {})

    # The replacement of n3 starts as a fixed master. It can't count the votes without n2.
    world.partition(("n3",), ("n2",))
    start(world, options("single", ("n3",)), "n3", wipe=True)
    world.run(0.1)
    world.node("n3")._save_state()
    world.run(0.5)
    assert not world.node("n3").members.options.saved.is_rejected_joiner

    start(world, None, "n3")
    assert not world.node("n3").transfers.source.complete


def status_of(world: World) -> Status:
    snapshots = [world.call(node.name, SnapshotQuery()) for node in world.live()]
    return build_status(fold(ClusterView(), snapshots), world.now)


def test_status_does_not_adopt_the_view_of_wrong_nodes() -> None:
    world = formed(3, ARCHITECTURES["single"])
    start(world, options("primary", ("n2",)), "n1", "n2")
    world.run(3)
    nodes = status_of(world).nodes
    assert [node.label == "alive" for node in nodes] == [False, False, True]
    assert [(node.share, node.keys) for node in nodes] == [(1, 1), (0, 0), (0, 0)]
    assert not any(node.rule.leads for node in nodes)
