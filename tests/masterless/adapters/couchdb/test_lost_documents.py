"""Tests that the loss of the last complete copy is reported as a loss, and not as a recovery."""

from __future__ import annotations

import pytest

from masterless.adapters.couchdb.recovery import CATCH_UP
from tests.masterless.adapters.couchdb.fake import C1, C2, C3, FakeCluster, shard_map
from tests.masterless.adapters.couchdb.inspector import Inspector, alarms, stages

pytestmark = pytest.mark.slow

WHOLE = "00000000-ffffffff"


async def test_only_copy_that_returns_empty_is_a_loss(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    cluster.put(shard_map("solo", {WHOLE: [C2]}))
    await inspector.after_rounds(2)
    await cluster.kill(C2)
    await inspector.until(lambda seen: "no-live-copy" in alarms(seen))
    node = cluster.nodes[C2]
    node.disk, node.documents[WHOLE] = "new", 0
    await cluster.start(C2)
    seen = await inspector.finds("documents-lost")
    seen.expect("data-lost/documents-lost", C2, "solo", "7 documents")

    # New writes don't bring the documents back, but the former disk does.
    node.documents[WHOLE] = 7
    seen = (await inspector.after_rounds())[-1]
    assert (alarms(seen), stages(seen, C2)[CATCH_UP]) == (["documents-lost"], "manual")
    node.disk = ""
    await inspector.finds()


async def test_lagging_copy_that_becomes_the_only_owner_is_a_loss(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    cluster.put(shard_map("pair", {WHOLE: [C1, C2]}))
    cluster.nodes[C1].documents[WHOLE] = 2
    await inspector.finds("catching-up")
    cluster.put(shard_map("pair", {WHOLE: [C1]}))
    seen = await inspector.finds("documents-lost")
    seen.expect("data-lost/documents-lost", C1, "pair", "5 documents", C2)


@pytest.mark.parametrize("event", ["purge", "move", "one-disk", "missing-files", "recreation"])
async def test_other_changes_of_the_files_are_no_loss(
    cluster: FakeCluster, inspector: Inspector, event: str
) -> None:
    cluster.put(shard_map("pair", {WHOLE: [C1, C2]}))
    await inspector.after_rounds(2)
    first, second = cluster.nodes[C1], cluster.nodes[C2]
    if event == "purge":
        first.documents[WHOLE] = second.documents[WHOLE] = 1
    elif event == "move":
        cluster.put(shard_map("pair", {WHOLE: [C3]}))
    elif event == "one-disk":
        first.disk, first.documents[WHOLE] = "new", 0
    elif event == "missing-files":
        first.documents[WHOLE] = second.documents[WHOLE] = None
    else:
        cluster.put(shard_map("pair", {WHOLE: [C3]}, shard_suffix=[46, 50]))
        cluster.nodes[C3].documents[WHOLE] = 0
    assert not any("documents-lost" in alarms(seen) for seen in await inspector.after_rounds())
