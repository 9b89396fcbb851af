"""Tests the comparison of the settings that must be equal on all CouchDB nodes."""

from __future__ import annotations

import pytest

from tests.masterless.adapters.couchdb.fake import C1, C2, C3, C4, FakeCluster
from tests.masterless.adapters.couchdb.inspector import Inspector

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("section", "key"), [("cluster", "n"), ("cluster", "q"), ("couchdb", "max_document_size")]
)
async def test_node_with_another_value_is_named(
    cluster: FakeCluster, inspector: Inspector, section: str, key: str
) -> None:
    cluster.nodes[C2].config[section] = {key: "1"}
    seen = await inspector.settled()
    (finding,) = (each for each in seen.poll.findings if each.subcode == "settings-differ")
    assert (finding.nodes, seen.status.fine) == ((C2,), True)
    assert f"{section}/{key}" in finding.next_step


async def test_uuid_is_compared_among_the_nodes_that_have_one(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    for name, uuid in ((C1, "a"), (C3, "b"), (C4, "a")):
        cluster.nodes[name].config["couchdb"] = {"uuid": uuid}
    findings = (await inspector.settled()).poll.findings
    assert [each.nodes for each in findings if each.subcode == "settings-differ"] == [(C3,)]


async def test_explicit_default_does_not_differ(cluster: FakeCluster, inspector: Inspector) -> None:
    cluster.nodes[C2].config["cluster"] = {"n": "3", "q": "2", "reconnect_interval_sec": "5"}
    assert "setup-incomplete/settings-differ" not in (await inspector.settled()).diagnoses
