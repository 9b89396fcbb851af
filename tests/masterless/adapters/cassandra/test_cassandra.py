"""Tests of the Cassandra adapter against the recorded replies of a real cluster."""

from __future__ import annotations

import asyncio
import ssl
import sys
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from tests.support.loopback import TcpServer, free_port, never_respond

pytest.importorskip("cassandra")

from cluster.observe.health.restarts import reason_to_wait_for_hints
from cluster.observe.sources.polled import read_cluster
from cluster.observe.state.system import down_since_first_poll
from cluster.values.members import Address, MemberState, NodeId
from masterless.adapters.cassandra.adapter import HINT_DELAY_US, CassandraAdapter, open_engine
from masterless.adapters.cassandra.connection import Credentials
from masterless.adapters.cassandra.replies import ALLOWED, parse_name_list
from masterless.cli.text.status_report import build_status
from tests.cluster.runtime.http_api.certificates import certificate
from tests.masterless.adapters.cassandra import scenarios
from tests.masterless.adapters.cassandra.large import LargeCluster
from tests.masterless.adapters.cassandra.recorded import (
    AUTH_RESPONSE,
    QUERY,
    REGISTER,
    STARTUP,
    Recorded,
)
from tests.masterless.adapters.cassandra.scenarios import N1, N2, N3, N4, N5, N6, N7, N8
from tests.masterless.adapters.scenario import Observation, reschedule


@pytest.fixture
async def cluster(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Recorded]:
    recorded = Recorded(monkeypatch, "healthy")
    yield recorded
    await recorded.close()


def accusers(seen: Observation, name: str, state: MemberState = MemberState.DEAD) -> list[str]:
    rows = seen.poll.rows.values()
    return sorted(r.name for r in rows if r.opinions[NodeId(name)].state is state)


@pytest.mark.slow
@pytest.mark.parametrize("case", ["healthy", "replaced"])
async def test_one_address_reveals_a_healthy_cluster(case: str) -> None:
    seen = await scenarios.recorded.last(case)
    assert seen.status.fine
    assert len(seen.poll.rows) == 4
    assert {ring.names for ring in seen.view.observed.rings} == {("shop",), ("system_auth",)}
    assert all(len(row.traffic) == 3 for row in seen.poll.rows.values())


@pytest.mark.slow
async def test_traffic_is_labelled_if_a_login_adds_to_it() -> None:
    assert "includes polling" in "".join((await scenarios.recorded.last("healthy")).home(120))
    traits = open_engine("cassandra", "127.0.0.1", None).info.traits
    assert traits is not None
    assert not traits.traffic_includes_polls


@pytest.mark.slow
async def test_dead_node_still_owns_tokens() -> None:
    seen = await scenarios.recorded.last("killed")
    seen.expect("copies-missing/dead-owner", N4, f"replace_address_first_boot={N4}", "dc1", "r2")
    assert seen.finding.clients_served
    assert accusers(seen, N4) == [N1, N2, N3]
    assert [(stage.subject, stage.state) for stage in seen.poll.recovery] == [(N4, "manual")]


@pytest.mark.slow
async def test_two_dead_nodes_cost_some_ranges_their_quorum() -> None:
    seen = await scenarios.recorded.last("two-down")
    seen.expect("queries-refused/no-quorum", f"{N3} {N4}", "shop", must_start=f"{N3} {N4}")
    assert [finding.rings for finding in seen.view.adapter_findings] == [("shop", "system_auth")]
    assert "replace" not in seen.text + "".join(stage.detail for stage in seen.poll.recovery)


async def test_first_poll_reports_an_earlier_failure_without_a_start_time(
    cluster: Recorded,
) -> None:
    cluster.load("killed")
    seen = await cluster.look()
    assert seen.diagnoses == ["copies-missing/dead-owner"]
    assert seen.finding.since == 0
    assert all(down_since_first_poll(seen.view, incident) for incident in seen.view.incidents)


@pytest.mark.slow
async def test_isolated_node_has_its_own_view() -> None:
    seen = await scenarios.recorded.last("isolated")
    seen.expect("queries-refused/no-quorum", f"{N1} {N3} {N4}", "100%", N2)
    assert {"links-missing/up-down-differ", "views-differ/schema-differs"} <= {*seen.diagnoses}
    assert (accusers(seen, N2), accusers(seen, N1)) == ([N1, N3, N4], [N2])


@pytest.mark.slow
async def test_replacement_ends_with_a_repair_of_the_new_node() -> None:
    connected, streaming, joined, repaired = await scenarios.replacement.run()
    assert N5 in connected.finding.next_step
    assert N5 in connected.finding.short_step
    assert [(s.subject, s.state) for s in streaming.poll.recovery] == [
        (N4, "running"),
        (N4, "manual"),
    ]
    assert len({f.short_step for f in streaming.view.adapter_findings if f.alarm}) == 1
    assert joined.status.fine
    assert "repair --full" in "".join(joined.home(120))
    assert accusers(joined, N4, MemberState.LEFT) == [N1, N2, N3, N5]
    joined.expect("recovery-progress/repair-due", N5, N4)
    assert [(s.state, N5 in s.detail) for s in joined.poll.recovery] == [("manual", True)]
    stages = {stage.label: stage.state for stage in joined.view.observed.recoveries[-1].stages}
    assert stages == {"Stream data": "done", "Repair": "manual"}
    assert not repaired.diagnoses
    assert [stage.state for stage in repaired.poll.recovery] == ["done"]


@pytest.mark.slow
async def test_replaced_node_is_not_to_be_started_while_the_token_maps_lag() -> None:
    (seen,) = await scenarios.replacement_before_the_token_maps_change.run()
    assert (N4, "running") in [(s.subject, s.state) for s in seen.poll.recovery]
    assert not any(f"start {N4}" in finding.next_step for finding in seen.view.adapter_findings)


async def test_rolling_restart_waits_for_hints_that_are_not_listed_yet(cluster: Recorded) -> None:
    view = (await cluster.look(3)).view
    started_at = max(node.started_at for node in view.nodes.values())
    later = started_at + 2 * HINT_DELAY_US
    assert reason_to_wait_for_hints(view, started_at + 5_000_000, 0)
    assert reason_to_wait_for_hints(view, later, later - 5_000_000)
    assert not reason_to_wait_for_hints(view, later, later - HINT_DELAY_US)


@pytest.mark.slow
async def test_crash_is_estimated_until_each_node_reports_its_own_verdict() -> None:
    (
        _,
        refused,
        early,
        silent,
        first,
        agreed,
        late,
        back,
    ) = await scenarios.failure_while_watching.run()
    refused.expect("member-away/client-port-closed", N4)
    assert accusers(early, N4, MemberState.SUSPECT) == [N1, N2, N3]
    assert early.diagnoses == ["copies-missing/dead-owner"]
    assert [accusers(seen, N4) for seen in (silent, first, agreed)] == [[], [N1], [N1, N2, N3]]
    assert "copies-missing/hint-window-passed" not in agreed.diagnoses
    assert "copies-missing/hint-window-passed" in late.diagnoses
    assert back.status.fine
    assert back.diagnoses == ["recovery-progress/repair-due"]


@pytest.mark.slow
async def test_split_is_reported_before_the_failure_detectors_notice() -> None:
    _, normal_gap, split, *worse = await scenarios.split_while_watching.run()
    assert normal_gap.status.fine
    for seen in (split, *worse, await scenarios.recent_split.last()):
        assert seen.diagnoses[0] == "queries-refused/no-quorum"
        assert "links-missing/up-down-differ" in seen.diagnoses
        # The worst problem affects the clients of node 1, so it lists only the nodes that node 1
        # can't reach.
        assert N1 not in seen.finding.nodes


@pytest.mark.slow
async def test_slow_gossip_between_survivors_is_not_a_split() -> None:
    seen = await scenarios.slow_gossip_between_survivors.last()
    assert [(f.subcode, f.nodes) for f in seen.view.adapter_findings] == [("no-quorum", (N1, N3))]


@pytest.mark.slow
async def test_hints_are_not_shown_as_in_delivery_to_a_crashed_node() -> None:
    before, after = await scenarios.hints_for_a_node_that_just_crashed.run()
    assert before.poll.rows[NodeId(N5)].hints
    assert not after.poll.rows[NodeId(N5)].hints


@pytest.mark.slow
@pytest.mark.parametrize("variant", ["starting", "disabled"])
async def test_member_that_refuses_clients_is_an_alarm_but_not_down(variant: str) -> None:
    seen = await scenarios.client_port_closed.last(variant)
    seen.expect("member-away/client-port-closed", N4, "enablebinary")
    assert accusers(seen, N4, MemberState.ALIVE) == [N1, N2, N3]


@pytest.mark.slow
async def test_shares_equal_those_of_the_queries_that_failed() -> None:
    """In the recorded cluster, 23.0% of 500 queries failed at QUORUM, and all queries failed at
    LOCAL_QUORUM in dc2.
    """
    seen = await scenarios.recorded.last("two-dcs")
    everywhere, local = seen.view.adapter_findings[:2]
    assert (everywhere.subcode, everywhere.nodes) == ("no-quorum", (N3, N6, N7))
    assert "23% of shop" in everywhere.impact
    assert (local.subcode, local.nodes, local.rings[0]) == ("no-local-quorum", (N6, N7), "shop")
    assert "100%" in local.impact


@pytest.mark.slow
async def test_repair_stays_due_for_an_hour_after_an_outage_without_hints() -> None:
    down, back, later = await scenarios.handoff_disabled_during_outage.run()
    assert down.diagnoses == ["copies-missing/dead-owner", "copies-missing/handoff-disabled"]
    back.expect("recovery-progress/repair-due", N4, "repair --full")
    assert not later.diagnoses


@pytest.mark.slow
async def test_hints_can_be_disabled_for_one_data_centre() -> None:
    seen = await scenarios.recorded.last("handoff-off")
    steps = {
        f.nodes: f.next_step for f in seen.view.adapter_findings if f.subcode == "handoff-disabled"
    }
    assert "enablehintsfordc dc2" in steps[(N1,)]
    assert "enablehandoff" in steps[(N2,)]


@pytest.mark.slow
@pytest.mark.parametrize("case", ["join-paused", "join-idle", "join-failed", "stream-stalled"])
async def test_join_is_repeated_with_the_option_that_cassandra_5_requires(case: str) -> None:
    seen = await scenarios.recorded.last(case)
    assert f"{N8} with -Dcassandra.reset_bootstrap_progress=true" in seen.finding.next_step


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "variant", "diagnoses", "fine"),
    [
        ("replication", "misspelled", ["queries-refused/too-few-nodes"], False),
        ("replication", "five", ["replicas-reduced/too-few-nodes"], True),
        ("replication", "single", ["uneven-ownership/tokens"], True),
        ("different_tokens", "", ["owners-disagree/token-maps-differ"], False),
        ("recorded", "hints-paused", ["copies-missing/hints-pile-up"], False),
        (
            "recorded",
            "window-passed",
            ["copies-missing/hint-window-passed", "copies-missing/hints-pile-up"],
            False,
        ),
        (
            "recorded",
            "handoff-off",
            ["hints-waiting/handoff-disabled", "uneven-ownership/tokens"],
            True,
        ),
        ("recorded", "joining", ["slots-moving/joining"], True),
        ("recorded", "join-paused", ["move-stuck/join-stuck"], False),
        ("recorded", "join-idle", ["move-stuck/join-stuck"], False),
        ("recorded", "join-failed", ["not-started/join-failed"], True),
        ("recorded", "stream-stalled", ["move-stuck/stream-stuck"], False),
        ("recorded", "decommission-failed", ["move-stuck/decommission-stuck"], False),
        ("join_with_a_failed_stream", "", ["move-stuck/join-stuck"], False),
        ("joining_node_fails", "", ["move-stuck/join-stuck"], False),
    ],
)
async def test_diagnoses(name: str, variant: str, diagnoses: list[str], fine: bool) -> None:
    seen = await getattr(scenarios, name).last(variant)
    assert {*diagnoses} <= {*seen.diagnoses}
    assert bool(seen.status.reasons) != fine
    assert all(0 < len(f.short_step) <= 60 for f in seen.view.adapter_findings if f.alarm)


def requirements(seen: Observation, kind: str) -> list[tuple[tuple[str, ...], int]]:
    assert seen.poll.evidence is not None
    return [(r.nodes, r.needed) for r in seen.poll.evidence.requirements if r.kind == kind]


@pytest.mark.slow
async def test_evidence_has_each_level_with_its_usable_nodes() -> None:
    killed = await scenarios.recorded.last("killed")
    assert killed.poll.evidence is not None
    assert killed.poll.evidence.members == (N1, N2, N3, N4)
    assert requirements(killed, "data") == [((N1, N2, N3), 2)]
    assert requirements(killed, "system-data") == [((N1, N2, N3), 3)]
    assert not requirements(killed, "operation")
    assert ((N5,), 2) in requirements(await scenarios.recorded.last("two-dcs"), "data")


@pytest.mark.slow
async def test_changes_of_the_ring_are_operations_in_progress() -> None:
    ((nodes, needed),) = requirements(await scenarios.recorded.last("joining"), "operation")
    assert N8 in nodes
    assert needed == len(nodes) > 1
    moving = await scenarios.status_of_a_running_node.last("moving")
    assert requirements(moving, "operation") == [((N1, N2, N3, N4), 4)]


@pytest.mark.parametrize(
    ("variant", "needed", "is_weak"),
    [("quorum", 1, True), ("pair", 2, True), ("pair_at_one", 1, False)],
)
async def test_logins_use_the_configured_level(variant: str, needed: int, is_weak: bool) -> None:
    seen = await scenarios.login_replicas.last(variant)
    assert requirements(seen, "system-data") == [((N1, N2, N3, N4), needed)]
    assert ("no-failure-margin/login-replicas" in seen.diagnoses) == is_weak
    assert seen.status.fine


@pytest.mark.slow
async def test_disabled_gossip_is_neither_an_outage_nor_a_split() -> None:
    seen = await scenarios.gossip_disabled.last("alone")
    seen.expect("copies-missing/gossip-disabled", N4, "enablegossip")
    assert len(seen.diagnoses) == 1
    assert requirements(seen, "data") == [((N1, N2, N3), 2)]
    assert not seen.poll.skipped_checks
    worse = await scenarios.gossip_disabled.last("with_a_crash")
    worse.expect("queries-refused/no-quorum", f"{N3} {N4}", "enablegossip", must_start=N3)


@pytest.mark.slow
async def test_node_that_is_replaced_at_its_address_is_down_and_then_needs_a_repair() -> None:
    during, after = await scenarios.replacement_at_the_same_address.run("alone")
    during.expect("copies-missing/dead-owner", N4, "wait for the replacement")
    assert requirements(during, "operation")
    after.expect("recovery-progress/repair-due", N4)
    worse, _ = await scenarios.replacement_at_the_same_address.run("with_a_crash")
    worse.expect("queries-refused/no-quorum", f"{N3} {N4}", must_start=N3)
    serving = await scenarios.status_of_a_running_node.last("hibernate")
    serving.expect("copies-missing/ring-not-joined", N4, "nodetool join")


@pytest.mark.slow
@pytest.mark.parametrize("variant", ["blocked", "expiring"])
async def test_broken_link_is_reported_although_gossip_goes_around_it(variant: str) -> None:
    doubtful, broken, repaired = await scenarios.waiting_messages.run(variant)
    assert not doubtful.diagnoses
    broken.expect("links-missing/link-broken", f"{N1} {N4}")
    assert not repaired.diagnoses


@pytest.mark.slow
async def test_broken_link_counts_against_the_quorum_of_its_ends() -> None:
    _, seen, _ = await scenarios.waiting_messages.run("with_a_crash")
    assert {
        f.nodes
        for f in seen.view.adapter_findings
        if "shop" in f.rings[:1] and f.subcode == "no-quorum"
    } == {(N1, N3), (N3, N4)}


@pytest.mark.slow
async def test_queue_of_a_busy_link_is_not_reported() -> None:
    assert not any(seen.diagnoses for seen in await scenarios.waiting_messages.run("busy"))


@pytest.mark.slow
async def test_node_that_keeps_dropping_messages_is_not_healthy() -> None:
    before, _, overloaded, after = await scenarios.expired_messages.run("overload")
    overloaded.expect("answers-slow/messages-dropped", N2, "tpstats")
    assert (before.status.fine, overloaded.status.fine, after.status.fine) == (True, False, True)


@pytest.mark.slow
@pytest.mark.parametrize("variant", ["one_pause", "long_ago"])
async def test_past_drops_are_not_reported(variant: str) -> None:
    assert not any(seen.diagnoses for seen in await scenarios.expired_messages.run(variant))


@pytest.mark.slow
async def test_pause_is_an_alarm_only_when_the_failure_detector_would_react() -> None:
    _, short, long = await scenarios.pause.run()
    short.expect("node-silent/member-slow", N4)
    long.expect("copies-missing/dead-owner", N4, "resume")


async def test_node_of_another_cluster_has_not_left() -> None:
    seen = await scenarios.separate_cluster.last()
    seen.expect("unconnected/separate-cluster", N4, "seeds")
    states = {o.state for row in seen.poll.rows.values() for o in row.opinions.values()}
    assert states == {MemberState.ALIVE}
    assert "owners-disagree/token-maps-differ" not in seen.diagnoses


@pytest.mark.slow
async def test_versions_are_supported_unverified_or_rejected() -> None:
    seen = [await scenarios.version.last(v) for v in scenarios.version.variants]
    old, known, newer_minor, new = seen
    assert old.failure is not None
    assert "4.1" in old.failure.detail
    assert (known.failure, known.poll.skipped_checks) == (None, ())
    assert (newer_minor.failure, newer_minor.poll.skipped_checks) == (None, ())
    assert new.poll.skipped_checks
    assert new.poll.evidence is not None
    assert not new.poll.evidence.members


async def test_level_that_a_guardrail_allows_is_used(cluster: Recorded) -> None:
    cluster.disallowed_levels = {1, 10}
    assert (await cluster.look()).status.fine
    cluster.disallowed_levels = {*range(11)}
    failure = (await cluster.look(2)).failure
    assert failure is not None
    assert "Guardrail" in failure.detail


async def test_slow_gossip_table_is_named_and_not_queried_again() -> None:
    failure = (await scenarios.slow_reverse_dns.last()).failure
    assert failure is not None
    assert (failure.kind, "DNS" in failure.detail) == ("not-ready", True)


@pytest.mark.parametrize("text", ["[dc2, dc1]", '["dc2","dc1"]'])
def test_list_settings_are_read_in_both_formats(text: str) -> None:
    assert parse_name_list(text) == ("dc1", "dc2")


@pytest.mark.slow
async def test_what_cannot_be_checked_is_listed() -> None:
    denied, granted = await scenarios.rejected.run("optional")
    assert [check.subject for check in denied.poll.skipped_checks] == [scenarios.HINTS]
    assert not granted.poll.skipped_checks
    assert (await scenarios.replication.last("transient")).poll.skipped_checks
    assert (await scenarios.status_of_a_running_node.last("unknown")).poll.skipped_checks
    assert len((await scenarios.minimal_permissions.last()).poll.skipped_checks) == 1


@pytest.mark.parametrize(
    ("variant", "kind", "recovers"),
    [
        ("required", "auth", True),
        ("missing_table", "wrong-protocol", True),
        ("no_auth_quorum", "not-ready", True),
        ("wrong_password", "auth", False),
    ],
)
async def test_only_a_rejected_password_is_final(variant: str, kind: str, recovers: bool) -> None:
    during, after = await scenarios.rejected.run(variant)
    assert during.failure is not None
    assert during.failure.kind == kind
    assert (after.failure is None) == recovers


@pytest.mark.slow
async def test_only_allowed_requests_reach_the_nodes(cluster: Recorded) -> None:
    await cluster.look(35)
    assert {opcode for opcode, _ in cluster.requests} == {STARTUP, AUTH_RESPONSE, REGISTER, QUERY}
    queries = [
        body[4 : 4 + int.from_bytes(body[:4])].split()
        for op, body in cluster.requests
        if op == QUERY
    ]
    assert {words[0] for words in queries} == {b"SELECT"}
    assert {words[words.index(b"FROM") + 1].decode() for words in queries} == {
        "system.local", "system.peers_v2", "system_schema.keyspaces", "system_views.settings",
        "system_views.gossip_info", "system_views.internode_outbound", "system_views.pending_hints",
        "system_views.streaming", "system_views.internode_inbound", "system_views.thread_pools",
    }  # fmt: skip
    assert {b" ".join(words).decode() for words in queries} == {*ALLOWED.values()}
    # Each node receives one initial query, six queries per poll, and four additional queries at
    # each of 0, 3 and 33 seconds.
    assert len(queries) == 4 * (1 + 6 * 35 + 4 * 3)


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="needs more loopback addresses")
@pytest.mark.parametrize("closed", [(), pytest.param(("127.0.9.33",), marks=pytest.mark.slow)])
async def test_large_cluster_is_verified_with_few_member_lists(
    closed: tuple[str, ...], monkeypatch: pytest.MonkeyPatch
) -> None:
    reschedule(monkeypatch, CassandraAdapter, overdue_s=60, timeout_s=60, first_timeout_s=60)
    large = LargeCluster(40, 4)
    await large.start(*closed)
    try:
        result = await read_cluster(large.address)
    finally:
        await large.close()
    assert {host for host, _ in large.queries} == {*large.hosts} - {*closed}
    assert len({host for host, text in large.queries if "peers_v2" in text}) == 16
    assert build_status(result.view, result.at).verified
    assert [f.nodes for f in result.view.adapter_findings if f.alarm] == [closed] * len(closed)


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="needs more loopback addresses")
async def test_peers_are_read_at_a_separate_tls_port(tmp_path: Path) -> None:
    cluster = LargeCluster(3, 4)
    files = certificate(tmp_path)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*files)
    cluster.announced_port = free_port()
    await cluster.start(tls=context)
    try:
        trust = ssl.create_default_context(cafile=files[0])
        trust.check_hostname = False
        adapter = CassandraAdapter(
            [Address(f"{cluster.hosts[0]}:{cluster.port}")], Credentials(tls=trust)
        )
        poll = await adapter.look(0)
        await adapter.close()
    finally:
        await cluster.close()
    assert sorted(poll.rows) == cluster.hosts


@pytest.mark.slow
async def test_tls_verifies_the_certificate(cluster: Recorded, tmp_path: Path) -> None:
    files = certificate(tmp_path)
    cluster.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    cluster.tls.load_cert_chain(*files)
    cluster.options = f"?cacert={files[0]}"
    await cluster.update_servers()
    untrusted = await read_cluster(f"cassandras://monitor@127.0.0.1:{cluster.port(N1)}", 0)
    assert untrusted.failure is not None
    assert untrusted.failure.kind == "tls"
    plain = await read_cluster(f"cassandra://monitor@127.0.0.1:{cluster.port(N1)}", 0)
    assert plain.failure is not None
    assert "cassandras://" in plain.failure.detail
    assert not cluster.requests
    assert (await cluster.look()).status.fine


@pytest.mark.slow
async def test_missing_client_certificate_is_a_tls_error(cluster: Recorded, tmp_path: Path) -> None:
    cert, key = certificate(tmp_path)
    cluster.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    cluster.tls.load_cert_chain(cert, key)
    cluster.tls.load_verify_locations(cert)
    cluster.tls.verify_mode = ssl.CERT_REQUIRED
    cluster.options = f"?cacert={cert}&cert={cert}&key={key}"
    assert (await cluster.look()).status.fine
    result = await read_cluster(
        f"cassandras://monitor@127.0.0.1:{cluster.port(N1)}?cacert={cert}", 0
    )
    assert result.failure is not None
    assert result.failure.kind == "tls"


async def test_empty_password_is_not_sent(
    cluster: Recorded, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("CASSANDRA_PASSWORD")
    failure = (await cluster.look()).failure
    assert failure is not None
    assert failure.kind == "auth"
    assert [opcode for opcode, _ in cluster.requests] == [STARTUP]


async def test_other_server_is_recognized() -> None:
    async def respond(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"HTTP/1.1 400 Bad Request\r\n\r\n")
        await never_respond(reader, writer)

    async with TcpServer(respond) as server:
        result = await read_cluster(f"cassandra://{server.address}", 0)
    assert result.failure is not None
    assert result.failure.kind == "wrong-protocol"


async def test_renewed_password_file_ends_a_rejection(cluster: Recorded, tmp_path: Path) -> None:
    file = tmp_path / "password"
    file.write_text("old")
    cluster.options = f"?password-file={file}"
    assert (await cluster.look(3)).failure
    assert [opcode for opcode, _ in cluster.requests].count(AUTH_RESPONSE) == 1
    file.write_text("secret")
    assert (await cluster.look(3)).failure is None
