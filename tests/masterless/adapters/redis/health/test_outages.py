"""Tests of the health checks for Redis clusters in which nodes fail or disagree."""

from __future__ import annotations

import re

import pytest

from cluster.observe.health.findings import cluster_state
from cluster.observe.health.verdict import verdict
from masterless.cli.plain_log import PlainLog
from masterless.cli.text.status import _node_rows
from masterless.cli.text.status_report import predict_outage
from tests.masterless.adapters.redis.recorded import Recorded
from tests.masterless.adapters.redis.scenarios import outages
from tui.tabs.overview import screen as home
from tui.tabs.ring import screen as ring

DOWN = "queries-refused/cluster-down"
ALARMS = {
    "uncovered": (f"{DOWN}-unowned-slots", "", "", "13000"),
    "threedead": (f"{DOWN}-no-candidate-start-with-data", "r7802", "r7802", "r7805"),
    "linkdown": ("copies-missing/replica-link-down", "r7802 r7805", "", "5461-10922"),
    "misconf": ("writes-refused/misconf", "r7803", "", "10923-16383"),
    "disagree": ("owners-disagree/redirect-loop", "r7801 r7802", "", "300"),
    "two_noaddr_masters": (
        f"{DOWN}-address-taken-recover-replica",
        "22222222",
        "22222222",
        "CLUSTERDOWN",
    ),
    "no_slots": (f"{DOWN}-single-node", "", "", "CLUSTER MEET"),
    "loading": ("queries-refused/master-loading", "r7602", "", "5461-10922"),
    "three_owners": ("owners-disagree/several-masters", "r7601 r7602 r7603", "", "100"),
    "minority_master": ("queries-refused/minority-master", "r7501", "", "CLUSTERDOWN"),
    "empty_ip_of_failed": ("copies-missing/peer-dead", "r7502 11111111", "", "8192-16383"),
    "forgotten": ("queries-refused/forgotten-master", "r27121", "", "CLUSTER MEET 127.0.0.1 27123"),
    "reset_master": ("data-lost/emptied-and-reset", "r27123", "", "10923-16383"),
    "restarted_unsaved": ("data-lost/fewer-keys-than-peers", "r27142", "", " 16 "),
    "lost_appendonlydir": ("data-lost/fewer-keys-than-peers", "r29102", "", "1,000"),
    "unread_dump": ("data-lost/snapshot-not-loaded", "r29242", "", "dump.rdb"),
    "aux_fields": ("move-stuck/half-open", "r7501 r7502", "", " 7 "),
}
"""For each recording, the expected diagnosis, affected nodes, nodes to start and a substring of the
message.
"""
SPLIT_VIEWS = ("disagree", "forgotten", "minority_master", "reset_master", "three_owners")
HEALTHY: dict[str, list[str]] = {
    "flushed": [],
    "moved_away": [],
    "hostname": [],
    "stale_own_address": [],
    "nat": ["out-of-reach/announced-address"],
    "valkey_moving": ["slots-moving/atomic"],
}


@pytest.mark.slow
@pytest.mark.parametrize("case", ALARMS)
async def test_first_finding_is_the_effect_on_clients(case: str) -> None:
    diagnosis, nodes, must_start, datum = ALARMS[case]
    seen = await outages.recording.last(case)
    seen.expect(diagnosis, nodes, datum, must_start=must_start)
    assert seen.status.agree == (case not in SPLIT_VIEWS)
    assert seen.finding.clients_served == (seen.finding.code == "copies-missing")


@pytest.mark.slow
@pytest.mark.parametrize("case", ALARMS)
async def test_status_log_and_screens_show_the_same_verdict(case: str) -> None:
    seen = await outages.recording.last(case)
    shown = verdict(seen.view, seen.poll.at)
    assert shown.tone == "bad"
    assert seen.status.verdict.startswith(shown.text)
    lines: list[str] = []
    PlainLog(lines.append).print_new_events(seen.view, seen.poll.at)
    assert lines[-1].endswith(f"  --  {seen.status.verdict}")
    for paint in (home.paint, ring.paint):
        for width, height in ((120, 36), (80, 24)):
            assert paint(seen.scene, width, height).lines()[1].startswith((" ✕ ", " ◐ "))
    assert seen.finding.impact in seen.diagnosis()


@pytest.mark.slow
@pytest.mark.parametrize("case", HEALTHY)
async def test_unusual_but_healthy_cluster_raises_no_alarm(case: str) -> None:
    seen = await outages.recording.last(case)
    assert seen.diagnoses == HEALTHY[case]
    assert (seen.status.agree, seen.status.reasons, seen.codes) == (True, [], [])
    assert len(seen.status.nodes) == 3


@pytest.mark.slow
async def test_addresses_behind_nat_are_unreachable_and_not_refused() -> None:
    seen = await outages.recording.last("nat")
    assert seen.poll.failures == {"r8892": "unreachable", "r8893": "unreachable"}
    assert seen.finding.nodes == ("r8892", "r8893")


@pytest.mark.slow
async def test_valkey_is_called_valkey_everywhere() -> None:
    seen = await outages.recording.last("valkey_moving")
    assert {node.says["zone"] for node in seen.status.nodes} == {"eu-1a"}
    assert {node.profile for node in seen.view.nodes.values()} == {"valkey 9.1.0"}
    screen = "".join(seen.home(120))
    assert "Valkey" in screen
    assert "Redis" not in screen


@pytest.mark.slow
@pytest.mark.parametrize(
    ("variant", "subcode", "nodes"),
    [
        ("nofailover", "no-candidate-start", "r7002"),
        ("dead_replica", "no-candidate-start-with-data", "r7002"),
        ("overdue", "no-candidate-start", "r7002"),
        ("two_dead", "too-few-voters-start", "r7002"),
    ],
)
async def test_dead_master_without_successor_must_be_started(
    variant: str, subcode: str, nodes: str
) -> None:
    first, later = await outages.dead_master.run(variant)
    first.expect(f"{DOWN}-{subcode}", nodes, must_start=nodes)
    assert (first.poll.unsettled, later.poll.unsettled) == (False, False)


@pytest.mark.slow
async def test_each_shard_has_its_own_finding_without_a_majority_of_masters() -> None:
    first, second = (await outages.dead_master.last("two_dead")).view.adapter_findings
    assert (first.must_start, second.must_start) == (("r7002",), ("r7003",))
    assert ("5461-10922" in first.cause, "10923-16383" in second.cause) == (True, True)


@pytest.mark.slow
async def test_status_waits_briefly_for_an_expected_failover() -> None:
    first, later = await outages.dead_master.run("eligible")
    first.expect(f"{DOWN}-failover-expected", "r7002", "r7004", "5461-10922")
    assert (first.poll.unsettled, later.poll.unsettled) == (True, False)


async def test_master_whose_replica_has_keys_is_started_only_with_data() -> None:
    seen = await outages.replica_may_not_lead.last()
    seen.expect(f"{DOWN}-no-candidate-start-or-takeover", "r7002", "r7004", must_start="r7002")
    assert "TAKEOVER" in seen.diagnosis()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("variant", "step", "hung"),
    [("replica", "resume-first", "r7004"), ("master", "resume", "r7002")],
)
async def test_hung_process_is_resumed_before_any_node_is_started(
    variant: str, step: str, hung: str
) -> None:
    seen = await outages.dead_shard_with_hung_process.last(variant)
    seen.expect(f"{DOWN}-no-candidate-{step}", "r7002", must_start="r7002")
    assert hung in seen.finding.outlook
    assert all(f"resume {hung}" in seen.diagnosis(width) for width in (120, 80))


@pytest.mark.slow
async def test_hung_master_is_resumed_before_a_start_restores_the_quorum(monkeypatch) -> None:
    cluster = Recorded(monkeypatch, "filled")
    await cluster.look()
    cluster.failing[7803] = TimeoutError()
    del cluster.answers["127.0.0.1:7802"]
    hung, stopped = (await cluster.look(3)).reasons[:2]
    assert (hung.nodes, stopped.nodes) == (["r7803"], ["r7802"])
    assert "resume-first" in hung.subcode


async def test_master_that_never_had_a_replica_raises_no_alarm() -> None:
    seen = await outages.master_without_replica.last()
    assert (seen.status.fine, seen.diagnoses) == (True, [])
    assert "r7002" in seen.status.verdict


@pytest.mark.slow
async def test_stopped_master_is_reported_before_its_peers_notice() -> None:
    before, after = await outages.master_stops.run()
    assert before.status.fine
    after.expect("queries-refused/master-refused-unnoticed", "r7803", "10923-16383")
    assert after.poll.failures == {"r7803": "refused"}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("variant", "subcode", "kind"),
    [
        ("loading", "master-loading", "not-ready"),
        ("hung", "master-hung-unnoticed", "timeout"),
        ("max_clients", "max-clients", "not-ready"),
    ],
)
async def test_running_master_that_serves_no_new_client_is_an_alarm(
    variant: str, subcode: str, kind: str
) -> None:
    seen = await outages.master_fails.last(variant)
    seen.expect(f"queries-refused/{subcode}", "r7803")
    assert len(seen.diagnoses) == 1
    assert seen.poll.failures == {"r7803": kind}


@pytest.mark.slow
async def test_node_that_rejects_the_password_has_not_failed() -> None:
    seen = await outages.master_fails.last("password")
    seen.expect("out-of-reach/login-rejected", "r7803")
    assert seen.poll.failures == {"r7803": "auth"}


@pytest.mark.slow
async def test_master_that_lacks_its_own_slots_is_not_reported_as_cut_off() -> None:
    seen = await outages.master_lacks_own_slots.last()
    seen.expect("queries-refused/own-slots-missing", "r7802", "6000-6002", "ADDSLOTSRANGE")


@pytest.mark.slow
@pytest.mark.parametrize("variant", outages.forgotten_master.variants)
async def test_slots_of_a_forgotten_master_are_not_to_be_reassigned(variant: str) -> None:
    """If `redis-cli --cluster fix` runs on a node that has forgotten a master, it reassigns that
    master's slots, and the master deletes its keys.
    """
    first, later = await outages.forgotten_master.run(variant)
    first.expect("queries-refused/forgotten-master", "r27121", "CLUSTER MEET 127.0.0.1 27123")
    assert ("10923-16383" in first.finding.impact) == (variant == "partial_coverage")
    assert not re.search("--cluster|ADDSLOTS|TAKEOVER", first.text)
    assert not any("unowned" in diagnosis for diagnosis in first.diagnoses)
    assert not re.search("--cluster|ADDSLOTS", later.text)


@pytest.mark.slow
async def test_advice_warns_that_an_unsaved_master_may_lose_its_keys() -> None:
    unsaved, saved = await outages.dead_master_without_snapshot.run()
    start = f"{DOWN}-no-candidate-start"
    unsaved.expect(f"{start}-unsaved", "r27182", "r27181", "r27183", must_start="r27182")
    assert unsaved.finding.first_step in unsaved.status.verdict
    saved.expect(start, "r27182", must_start="r27182")


@pytest.mark.slow
async def test_only_step_for_a_loading_master_is_to_wait() -> None:
    seen = await outages.dead_master_loads_data.last()
    seen.expect(f"{DOWN}-no-candidate-wait", "r27182", must_start="r27182")
    assert not seen.finding.first_step, "there is no second step"


@pytest.mark.slow
async def test_master_that_recovers_later_than_its_peers_is_reported_at_once() -> None:
    all_down, one_down = await outages.one_master_recovers_late.run()
    assert all_down.status.reasons[1].subcode == "cluster-down-rejoin-delay"
    rejecting = one_down.status.reasons[1]  # The loss of keys comes first.
    assert (rejecting.subcode, rejecting.nodes) == ("rejoin-delay", ["r27141"])


@pytest.mark.slow
async def test_replica_with_keys_is_to_replace_a_reset_master() -> None:
    seen = await outages.reset_master_with_full_replica.last()
    seen.expect("queries-refused/reset-takeover", "r27123", "r27126", "992")


@pytest.mark.slow
async def test_unknown_address_is_reported_unless_it_may_be_a_stopped_node() -> None:
    healthy, one_stopped = await outages.unknown_address.run()
    healthy.expect("member-away/unknown-address", "", "127.0.0.1:7899")
    assert "7899" not in one_stopped.text


@pytest.mark.slow
async def test_two_clusters_in_one_address_are_distinguished() -> None:
    seen = await outages.two_clusters.last()
    seen.expect("owners-disagree/two-clusters", "r23101 r7801")
    assert "owners-disagree/several-masters" not in seen.diagnoses


@pytest.mark.slow
async def test_long_names_are_reported_in_full() -> None:
    seen = await outages.long_host_names.last()
    assert seen.status.nodes[0].name == "shop-1.shop.prod.svc.example.com"
    assert seen.finding.cause in seen.text
    assert not re.search(r"shop-\d(?!\.shop\.prod)", seen.text)


async def test_master_that_stopped_before_the_first_poll_is_reported_at_once() -> None:
    seen = await outages.master_stopped_before_first_poll.last()
    seen.expect("queries-refused/master-refused-unnoticed", "r7803", "10923-16383")
    assert "copies-missing" not in seen.codes


async def test_stopped_master_without_replica_must_be_started_at_once() -> None:
    seen = await outages.stopped_master_without_replica.last()
    seen.expect(
        "queries-refused/master-refused-start-unnoticed", "r7002", "8192-16383", must_start="r7002"
    )


@pytest.mark.slow
async def test_stopped_replica_is_named() -> None:
    before, after = await outages.replica_stops.run()
    assert before.status.fine
    for seen in (after, await outages.replica_stopped_before_first_poll.last()):
        seen.expect("copies-missing/replica-refused", "r7803 r7806", "10923-16383")
        assert seen.finding.clients_served
        assert "r7806" in verdict(seen.view, seen.poll.at).short


async def test_stopped_replica_cannot_take_over() -> None:
    seen = await outages.dead_master_with_stopped_replica.last()
    seen.expect(f"{DOWN}-no-candidate-start-with-data", "r7002", "r7004", must_start="r7002")


@pytest.mark.slow
@pytest.mark.parametrize("variant", outages.replica_rejected_by_master.variants)
async def test_replica_rejected_by_its_master_does_not_count_as_a_copy(variant: str) -> None:
    first, broken, repaired = await outages.replica_rejected_by_master.run(variant)
    assert first.poll.unsettled or variant == "idle"
    broken.expect("copies-missing/replica-link-down", "r7802 r7805", "5461-10922")
    assert "r7805" in verdict(broken.view, broken.poll.at).short
    assert repaired.status.fine


@pytest.mark.slow
async def test_dead_promoted_replica_must_be_started() -> None:
    seen = await outages.promoted_replica_dead.last()
    seen.expect(f"{DOWN}-no-candidate-start", "r7304", must_start="r7304")
    assert seen.status.ring is not None
    assert seen.status.ring.n == 2
    stages = [s for i in seen.status.incidents for s in i.stages if s.name == "promoted"]
    assert any("r7304" in stage.waiting_on for stage in stages)
    assert all(seen.finding.next_step in seen.diagnosis(width) for width in (120, 80))


@pytest.mark.slow
async def test_takeover_is_advised_only_while_replicas_have_keys() -> None:
    full, empty = await outages.two_dead_masters.run()
    full.expect(f"{DOWN}-too-few-voters-start-or-takeover", "r29101", "506", must_start="r29101")
    assert all(datum in full.status.verdict for datum in ("TAKEOVER", "r29105", "r29106"))
    assert "TAKEOVER" in full.diagnosis()
    assert "TAKEOVER" not in empty.text


@pytest.mark.slow
@pytest.mark.parametrize("variant", outages.only_replicas_respond.variants)
async def test_every_width_warns_that_the_replicas_have_the_keys(variant: str) -> None:
    seen = await outages.only_replicas_respond.last(variant)
    assert seen.finding.subcode.endswith("-start-or-takeover")
    assert all("TAKEOVER" in seen.diagnosis(width) for width in (160, 120, 100, 80))
    replicas = {name.replace("r", "r2910") for name in variant.split("_")}
    assert replicas <= {*re.findall(r"r\d+", seen.status.verdict.partition("TAKEOVER")[2])}
    masters = {"r29104": "r29103", "r29105": "r29101", "r29106": "r29102"}
    later_steps = "; ".join(seen.finding.steps[1:])
    assert not any(masters[replica] in later_steps for replica in replicas)


async def test_masters_miss_a_copy_only_if_they_were_promoted() -> None:
    seen = await outages.all_replicas_promoted.last("promoted")
    seen.expect("copies-missing/all-promoted", "r7004 r7005 r7006 r7001 r7002 r7003", "0-16383")
    assert seen.finding.clients_served
    assert (
        "copies-missing" not in (await outages.all_replicas_promoted.last("never_replicas")).codes
    )


@pytest.mark.slow
async def test_masters_that_died_together_are_not_paired_with_successors() -> None:
    seen = await outages.masters_died_together.last()
    seen.expect("copies-missing/several-promoted", "r27501 r27504 r27502 r27506", "0-10922")
    assert "copies-missing/promoted" not in seen.diagnoses


@pytest.mark.slow
async def test_paused_master_is_distinguished_from_a_hung_master() -> None:
    hung, paused = await outages.hung_master_turns_out_paused.run()
    hung.expect("queries-refused/master-hung-unnoticed", "r7803")
    paused.expect("queries-refused/master-paused", "r7803", "10923-16383")
    assert "CLIENT PAUSE" in paused.diagnosis()


@pytest.mark.slow
async def test_alarm_ends_when_a_hung_master_responds_again() -> None:
    hung, recovered = await outages.hung_master_recovers.run()
    hung.expect("queries-refused/master-hung-unnoticed", "r7803", "10923-16383")
    assert (recovered.status.fine, recovered.poll.failures) == (True, {})


async def test_shard_whose_replica_has_the_keys_is_repaired_first() -> None:
    seen = await outages.two_masters_stop.last()
    diagnosis = "queries-refused/master-refused-start-or-takeover-unnoticed"
    seen.expect(diagnosis, "r7803", "10923-16383", "r7806", must_start="r7803")
    assert seen.view.adapter_findings[1].must_start == ("r7802",)
    assert not any(node.filling for node in seen.status.nodes)


@pytest.mark.slow
@pytest.mark.parametrize("variant", outages.new_node_at_master_address.variants)
async def test_new_node_at_a_masters_address_is_stopped_first(variant: str) -> None:
    """The advice must stop the new node first. If the replica were resumed first, it would
    replicate from the new node, which is empty.
    """
    seen = await outages.new_node_at_master_address.last(variant)
    finding = seen.finding
    assert finding.subcode.endswith("address-taken-stop-new-node")
    assert ("127.0.0.1:23602" in finding.first_step) == (variant != "unknown")
    assert ("resume r23606" in finding.next_step) == (variant != "from_replica")
    assert "TAKEOVER" in finding.outlook
    assert finding.next_step in seen.status.verdict
    assert all(finding.short_step in seen.diagnosis(width) for width in (120, 80))


@pytest.mark.slow
async def test_replica_that_copied_a_new_node_has_no_keys_left() -> None:
    seen = await outages.replica_copied_new_node.last()
    seen.expect(
        "queries-refused/address-taken-takeover-empty", "c05d7c4a", "0-5460", must_start="c05d7c4a"
    )
    assert "r23605" in seen.diagnosis()


@pytest.mark.slow
async def test_lag_of_a_replica_precedes_its_size_because_status_omits_later_details(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Recorded(monkeypatch, "linkdown")
    for answer in cluster.answers.values():
        answer.info["used_memory_overhead"] = "1000000"  # The recording lacks this field.
    await cluster.look(1)
    seen = cluster.observations[-1]
    replicas = [list(node.says) for node in seen.status.nodes if "replica of" in node.says]
    connected = [labels for labels in replicas if "behind its master" in labels]
    assert len(connected) == len(replicas) - 1, "a replica without a link reports no lag"
    for labels in connected:
        assert labels.index("behind its master") < labels.index("data")


@pytest.mark.slow
async def test_dead_nodes_keep_their_role_and_their_slots() -> None:
    seen = await outages.recording.last("threedead")
    dead = {node.name: node for node in seen.status.nodes if not node.reporting}
    assert dead["r7802"].slot_share == pytest.approx(0.33)
    assert dead["r7805"].says == {"in the shard of": "r7802"}
    assert "master of 33% of slots" in "".join(seen.home(120))
    rows = {row[0]: row for row in _node_rows(seen.status)}
    assert [rows[name][2] for name in ("node", "r7802", "r7805")] == ["slots", "33%", "-"]


@pytest.mark.slow
async def test_unfinished_creation_is_not_called_two_clusters() -> None:
    seen = await outages.unfinished_creation.last()
    assert seen.diagnoses == ["queries-refused/masters-unmet"]
    shares = {node.name: node.share for node in seen.status.nodes}
    assert shares == pytest.approx(dict.fromkeys(("r7001", "r7002", "r7003"), 1 / 3), abs=0.01)


@pytest.mark.slow
@pytest.mark.parametrize("variant", outages.half_forgotten_replica.variants)
async def test_half_forgotten_node_must_be_forgotten_everywhere(variant: str) -> None:
    seen = await outages.half_forgotten_replica.last(variant)
    seen.expect("member-away/stale-entry", "r7807", f"CLUSTER FORGET {'e' * 40}")
    if variant == "relearned":
        assert len({row.ring.digest for row in seen.poll.rows.values()}) == 1


@pytest.mark.slow
async def test_slow_master_is_not_healthy_but_changes_no_exit_status() -> None:
    seen = await outages.slow_master.last()
    seen.expect("node-silent/member-slow", "r7802")
    assert seen.status.verified
    assert cluster_state(seen.view, seen.poll.at) == "NOTICE"
    assert predict_outage(seen.view, seen.poll.at, ["r7804"]).outcome == "safe"
