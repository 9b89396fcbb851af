"""Tests that the node rows, the ring and the verdict describe a Redis cluster alike."""

import re

import pytest

from cluster.observe.health.findings import assess_health
from cluster.observe.health.verdict import brief_verdict
from cluster.observe.state.nodes.node_states import NOT_READY, node_states
from cluster.observe.wording.incident_summary import summary
from masterless.adapters.redis.adapter import RedisAdapter
from masterless.adapters.redis.connection import ErrorReply
from masterless.cli.text.status import status_text
from tests.masterless.adapters.redis.recorded import Recorded
from tests.masterless.adapters.scenario import reschedule
from tui.draw.frame import style_by_id
from tui.panels.ring.summary import summarise_cluster
from tui.tabs.registry import paint_screen
from tui.tabs.ring import screen as ring_tab

pytestmark = pytest.mark.slow

LOADING = ErrorReply("LOADING Redis is loading the dataset in memory")
BUSY = ErrorReply("BUSY Redis is busy running a script.")


@pytest.fixture
async def cluster(monkeypatch: pytest.MonkeyPatch) -> Recorded:
    reschedule(monkeypatch, RedisAdapter, retry_s=0)
    cluster = Recorded(monkeypatch, "filled")
    await cluster.look()
    return cluster


def set_flag(cluster: Recorded, port: int, flag: str) -> None:
    """Add a flag to the entry that the peers have for a node."""
    for node in cluster.answers.values():
        pattern = rf"(:{port}@\d+ (?:master|slave)) "
        node.nodes = [re.sub(pattern, rf"\1,{flag} ", line) for line in node.nodes]


def stop_replica(cluster: Recorded, port: int) -> None:
    del cluster.answers[f"127.0.0.1:{port}"]
    set_flag(cluster, port, "fail")


def reject_all_queries(cluster: Recorded) -> None:
    for node in cluster.answers.values():
        node.info["cluster_state"] = "fail"


async def test_row_follows_a_replica_that_stops_loads_its_data_and_stops_again(cluster) -> None:
    stop_replica(cluster, 7804)
    for is_loading in (False, True, False):
        cluster.failing = {7804: LOADING} if is_loading else {}
        status = await cluster.look(3)
        label = node_states(cluster.view, cluster.at)["r7804"].label
        row = next(line for line in status_text(status) if line.startswith("r7804 "))
        assert label == (NOT_READY if is_loading else "dead")
        assert label in row
    assert len(cluster.view.incidents) == 1


async def test_loading_replica_is_not_healthy_although_its_peers_consider_it_alive(cluster) -> None:
    cluster.failing[7804] = LOADING
    await cluster.look(3)
    state = node_states(cluster.view, cluster.at)["r7804"]
    assert (state.word, state.label, state.healthy) == ("alive", NOT_READY, False)
    assert summarise_cluster(cluster.observations[-1].scene).status_role == "warn"


async def test_membership_does_not_count_a_loading_replica_as_alive(cluster) -> None:
    cluster.failing[7804] = LOADING
    await cluster.look(3)
    assert " 5 of 6 " in cluster.observations[-1].home()[2]


@pytest.mark.parametrize(("port", "error"), [(7803, BUSY), (7804, LOADING)])
async def test_slot_bar_of_an_unready_node_has_the_warning_colour(cluster, port, error) -> None:
    cluster.failing[port] = error
    await cluster.look(3)
    frame = ring_tab.paint(cluster.observations[-1].scene, 120, 36)
    roles = {}
    for y, line in enumerate(frame.lines()):
        if bar := re.search(r"(r\d+) ▇", line):
            roles[bar[1]] = style_by_id(frame.inks[y][bar.end()]).fg
    assert roles.pop(f"r{port}") == "warn"
    assert set(roles.values()) == {"band"}


async def test_outage_of_one_master_keeps_its_start_while_another_fails_and_returns(
    cluster,
) -> None:
    cluster.failing[7803] = BUSY
    began = (await cluster.look(3)).reasons[0].since
    cluster.failing[7802] = BUSY
    later, earlier = (await cluster.look(3)).reasons[:2]
    assert (later.nodes, earlier.nodes) == (["r7802"], ["r7803"])
    assert later.since > earlier.since == began
    del cluster.failing[7802]
    remaining = (await cluster.look(3)).reasons[0]
    assert (remaining.nodes, remaining.since) == (["r7803"], began)


async def test_only_masters_have_a_share_of_the_slots(cluster) -> None:
    stop_replica(cluster, 7804)
    await cluster.look(3)
    shares = dict(summarise_cluster(cluster.observations[-1].scene).shares)
    assert {name for name, share in shares.items() if "%" in share} == {"r7801", "r7802", "r7803"}
    assert not shares["r7804"]


@pytest.mark.parametrize(("width", "alarms"), [(106, 2), (200, 2)])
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


async def test_banner_wraps_to_name_both_failed_replicas(cluster) -> None:
    stop_replica(cluster, 7804)
    stop_replica(cluster, 7805)
    await cluster.look(3)
    banner = "".join(paint_screen("overview", cluster.observations[-1].scene, 80, 24).lines()[1:3])
    assert "r7804" in banner
    assert "r7805" in banner
    assert "╭" not in banner


async def test_verdict_counts_each_omitted_alarm_once(cluster) -> None:
    stop_replica(cluster, 7804)
    stop_replica(cluster, 7805)
    await cluster.look(3)
    cluster.failing[7805] = LOADING
    await cluster.look(3)
    line = brief_verdict(cluster.view, cluster.at, 106)
    assert line.text[line.spans[-1].start :].split()[0] == "1"


async def test_outage_continues_when_a_killed_master_starts_loading(cluster) -> None:
    del cluster.answers["127.0.0.1:7803"]
    await cluster.look(0.3)
    cluster.failing[7803] = LOADING
    for _ in range(20):
        status = await cluster.look()
        assert status.reasons[0].word == "queries-refused"
    set_flag(cluster, 7803, "fail")
    reject_all_queries(cluster)
    await cluster.look(2)
    assert "r7803 is loading" in brief_verdict(cluster.view, cluster.at, 66).text


async def test_hung_master_stays_hung_when_a_restarted_peer_reports_a_recent_contact(
    cluster,
) -> None:
    cluster.failing[7803] = TimeoutError()
    await cluster.look(4)
    set_flag(cluster, 7803, "fail?")
    cluster.paused.add(7803)  # From now on, the views have a current time for its last reply.
    status = await cluster.look(2)
    assert status.reasons[0].subcode == "master-hung"


async def test_loading_masters_need_no_start(cluster) -> None:
    for port in (7802, 7803):
        cluster.failing[port] = LOADING
        set_flag(cluster, port, "fail?")
    reject_all_queries(cluster)
    status = await cluster.look(3)
    assert status.reasons[0].subcode.startswith("cluster-down")
    assert status.reasons[0].must_start == []
    assert cluster.view.adapter_findings[0].outlook


async def test_recovery_does_not_depend_on_a_hung_master_that_a_replica_can_replace(
    cluster,
) -> None:
    cluster.failing[7802] = TimeoutError()
    del cluster.answers["127.0.0.1:7803"]
    for port in (7802, 7803):
        set_flag(cluster, port, "fail?")
    reject_all_queries(cluster)
    await cluster.look(3)
    outlook = cluster.view.adapter_findings[0].outlook
    assert outlook
    assert "r7802" not in outlook


async def test_incident_lasts_while_a_master_is_busy_although_its_peers_stop_suspecting_it(
    cluster,
) -> None:
    cluster.failing[7803] = BUSY
    set_flag(cluster, 7803, "fail?")
    await cluster.look(2)
    cluster.play("filled")
    await cluster.look(5)
    (incident,) = cluster.view.incidents
    assert not incident.ended
    assert not incident.stage("back").began
    cluster.failing.clear()
    responds_at = cluster.at
    await cluster.look(2)
    (incident,) = cluster.view.incidents
    assert incident.ended > responds_at
    assert "false alarm" not in summary(incident, cluster.at)


async def test_text_has_no_generic_line_about_the_dead_replica_of_a_dead_master(cluster) -> None:
    stop_replica(cluster, 7804)
    stop_replica(cluster, 7801)
    reject_all_queries(cluster)
    await cluster.look(3)
    report = assess_health(cluster.view, cluster.at)
    assert "member-away" in {alarm.code for alarm in report.alarms}
    assert {problem.code for problem in report.problems} == {"queries-refused"}
