"""Tests that keys and deletes survive several deliberate changes of a cluster's options."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import LAN, Config
from cluster.messages import DeleteRequest, GetRequest, PutRequest
from cluster.values.versions import has_value
from tests.membership.reconfigured import ALL, ARCHITECTURES, formed, options, start
from tests.world import World

OPTIONS = {**ARCHITECTURES, "two-replicas": options(replicas=2)}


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
