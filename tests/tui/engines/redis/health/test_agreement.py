"""Tests that the node rows, the ring and the verdict describe a Redis cluster alike."""

import pytest

from tests.tui.engines.redis.recorded import Recorded
from tests.tui.engines.scenario import reschedule
from tui.cli.text.status import status_text
from tui.engines.redis.adapter import RedisAdapter
from tui.engines.redis.connection import ErrorReply
from tui.screens.panels.cluster_picture.summary import summarise_cluster
from tui.status.health.verdict import brief_verdict
from tui.status.state.coverage import NOT_READY
from tui.status.state.node_rows import displayed_node_states

LOADING = ErrorReply("LOADING Redis is loading the dataset in memory")


@pytest.fixture
async def cluster(monkeypatch: pytest.MonkeyPatch) -> Recorded:
    reschedule(monkeypatch, RedisAdapter, retry_s=0)
    cluster = Recorded(monkeypatch, "filled")
    await cluster.look()
    return cluster


def stop_replica(cluster: Recorded, port: int) -> None:
    """Stop a replica, and let its peers mark it as failed."""
    del cluster.answers[f"127.0.0.1:{port}"]
    for node in cluster.answers.values():
        for index, line in enumerate(node.nodes):
            if f":{port}@" in line:
                node.nodes[index] = line.replace(" slave ", " slave,fail ")


async def test_row_follows_a_replica_that_stops_loads_its_data_and_stops_again(cluster) -> None:
    stop_replica(cluster, 7804)
    for is_loading in (False, True, False):
        cluster.failing = {7804: LOADING} if is_loading else {}
        status = await cluster.look(3)
        label = displayed_node_states(cluster.view, cluster.at)["r7804"].label
        row = next(line for line in status_text(status) if line.startswith("r7804 "))
        assert label == (NOT_READY if is_loading else "dead")
        assert label in row
        assert (cluster.view.nodes["r7804"].process == "gone") != is_loading


async def test_loading_replica_is_not_healthy_although_its_peers_consider_it_alive(cluster) -> None:
    cluster.failing[7804] = LOADING
    await cluster.look(3)
    state = displayed_node_states(cluster.view, cluster.at)["r7804"]
    assert (state.word, state.label, state.healthy) == ("alive", NOT_READY, False)


async def test_only_masters_have_a_share_of_the_slots(cluster) -> None:
    stop_replica(cluster, 7804)
    await cluster.look(3)
    shares = dict(summarise_cluster(cluster.observations[-1].scene).shares)
    assert {name for name, share in shares.items() if "%" in share} == {"r7801", "r7802", "r7803"}
    assert not shares["r7804"]


@pytest.mark.parametrize(("width", "alarms"), [(66, 1), (106, 2), (200, 2)])
async def test_verdict_names_both_failed_replicas_and_accounts_for_both_alarms(
    cluster, width, alarms
) -> None:
    stop_replica(cluster, 7804)
    stop_replica(cluster, 7805)
    await cluster.look(3)
    line = brief_verdict(cluster.view, cluster.at, width)
    assert len(line.text) <= width
    assert "r7804" in line.text
    assert "r7805" in line.text
    assert sum(span.finding.code == "copies-missing" for span in line.spans) == alarms


async def test_verdict_counts_each_omitted_alarm_once(cluster) -> None:
    stop_replica(cluster, 7804)
    stop_replica(cluster, 7805)
    await cluster.look(3)
    cluster.failing[7805] = LOADING
    await cluster.look(3)
    line = brief_verdict(cluster.view, cluster.at, 106)
    assert line.text[line.spans[-1].start :].split()[0] == "1"
