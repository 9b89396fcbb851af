"""Every row of the failure table is reached over a real socket, by the commands and by a dashboard."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import get_args

import pytest

from cluster.client.errors import RequestError
from cluster.client.failure_table import FAILURE_TABLE, describe_failure, direct_step, member_steps
from cluster.client.protocol import HttpReply
from cluster.client.results import KeyList, ListGap
from cluster.facts.observer import CertificatesObserved
from cluster.observe.fold.fold import fold
from cluster.observe.fold.observed import describe_observed_change
from cluster.observe.health.advice import operator_advice
from cluster.observe.health.findings import assess_health
from cluster.observe.sources import live
from cluster.observe.state.nodes.diagnoses import diagnose_nodes
from cluster.observe.view.model import ClusterView, ObservedState
from cluster.observe.view.request_failures import observed_failures
from cluster.runtime.http_api.http_client import HttpApiClient, HttpApiError
from cluster.values.members import MemberState
from cluster.values.observer.certificates import ObservedCertificate
from cluster.values.observer.request_failures import FailureKind, RequestFailure
from masterless.cli import cluster_queries, http_requests
from masterless.cli.commands.flow import _fetch_pipelines
from masterless.cli.commands.kv_list import _failures_to_explain
from masterless.cli.errors import CommandError
from masterless.cli.text.flow import PipelineMonitor
from masterless.cli.text.key_list import key_list_notes
from masterless.cli.text.status import status_text, with_applicable_advice
from masterless.cli.text.status_report import build_status
from tests.cluster.observe.sources.polling import wait_for_facts
from tests.masterless.cli.failing_members import MEMBERS, cluster_with, node_that_stops_accepting

SILENT = ("unreachable", "timeout", "unfinished")
"""The kinds that only a timeout reveals."""
NETWORK_WORDS = ("unreachable", "firewall", "--via")


@pytest.fixture(autouse=True)
def short_waits(monkeypatch: pytest.MonkeyPatch, request: pytest.FixtureRequest) -> None:
    """Shorten the pauses, and the timeouts of the kinds that wait for them."""
    kind = request.getfixturevalue("kind") if "kind" in request.fixturenames else "unfinished"
    timeout_s = 0.4 if kind in SILENT else 20.0
    monkeypatch.setattr(cluster_queries, "RETRY_DELAY_S", 0.0)
    monkeypatch.setattr(http_requests, "SHORT_TIMEOUT_S", timeout_s)
    monkeypatch.setattr(http_requests, "RETRY_TIMEOUT_S", timeout_s)
    monkeypatch.setattr(live, "CONNECT_S", timeout_s)
    monkeypatch.setattr(live, "PROBE_INTERVAL_S", 0.02)
    monkeypatch.setattr(live, "PROBE_RETRY_S", 0.02)


async def watch_until(
    source: live.LiveSource, view: ClusterView, is_done: Callable[[ClusterView], object]
) -> ClusterView:
    async with asyncio.timeout(30):
        while not is_done(view):
            await wait_for_facts(source, 1)
            view = fold(view, source.drain())
    return view


def kind_at(view: ClusterView, name: str) -> str:
    failure = observed_failures(view.observed).get(name)
    return failure.kind if failure else ""


def assert_advice(view: ClusterView, at: int, kind: FailureKind, address: str) -> None:
    """Check that the report has the table's step, and blames the network only without a response."""
    report = with_applicable_advice(build_status(view, at), view, at)
    text = " ".join([*status_text(report), *operator_advice(view, at)])
    text = " ".join(text.split()).lower()
    for step in member_steps(kind, "n2", [address]):
        assert ("--tls-cert" if kind == "expired" else step.removesuffix(".").lower()) in text
    if FAILURE_TABLE[kind].contact != "none" or kind == "unlisted":
        assert [word for word in NETWORK_WORDS if word in text] == []


def test_every_kind_has_a_row_and_a_server() -> None:
    assert set(get_args(FailureKind)) == FAILURE_TABLE.keys() == MEMBERS.keys()


@pytest.mark.slow
@pytest.mark.parametrize("kind", MEMBERS)
async def test_status_gives_the_advice_for_the_cause(kind, tmp_path, monkeypatch) -> None:
    async with cluster_with(kind, tmp_path, monkeypatch) as addresses:
        view, at = await asyncio.to_thread(http_requests.cluster_view, addresses["n1"])
    assert kind_at(view, "n2") == kind
    assert_advice(view, at, kind, addresses["n2"])


@pytest.mark.slow
@pytest.mark.parametrize("kind", MEMBERS)
async def test_incidents_and_flow_give_the_advice_for_the_cause(
    kind, tmp_path, monkeypatch, capsys
) -> None:
    async with cluster_with(kind, tmp_path, monkeypatch) as addresses:
        history, _ = await asyncio.to_thread(http_requests.query_failure_history, addresses["n1"])
        pipelines = await asyncio.to_thread(_fetch_pipelines, addresses["n1"])
    assert (history.silent, history.failures["n2"].kind) == (["n2"], kind)
    texts = [capsys.readouterr().err]
    # The response about pipelines has neither the name nor the version of its node.
    if kind not in ("wrong-node", "old-version"):
        texts.append(pipelines["unread"]["n2"])
    for text in texts:
        assert describe_failure(history.failures["n2"]) in text
        assert " ".join(member_steps(kind, "n2", [addresses["n2"]])) in text


@pytest.mark.slow
@pytest.mark.parametrize("state", [MemberState.ALIVE, MemberState.DEAD, MemberState.REMOVED])
async def test_commands_give_advice_only_for_a_member_that_might_be_running(
    state, tmp_path, monkeypatch, capsys
) -> None:
    async with cluster_with("refused", tmp_path, monkeypatch, state) as addresses:
        seed = addresses["n1"]
        history, _ = await asyncio.to_thread(http_requests.query_failure_history, seed)
        incidents = capsys.readouterr().err
        view, at = await asyncio.to_thread(http_requests.cluster_view, seed)
        http_requests.warn_about_unread_members(view, at)
        members = capsys.readouterr().err
        pipelines = await asyncio.to_thread(_fetch_pipelines, seed)
        failures = {"n2": RequestFailure("refused", addresses["n2"])}
        running = await asyncio.to_thread(_failures_to_explain, seed, failures)
    flow = " ".join(PipelineMonitor().record_and_format(pipelines, at))
    keys = KeyList([], None, {"n2": "refused"}, failures)
    key_list = " ".join(key_list_notes(keys, running, "status", here=False, in_words=False))

    (step,) = member_steps("refused", "n2", [addresses["n2"]])
    has_advice = [step in text for text in (incidents, members, flow, key_list)]
    assert has_advice == [state is MemberState.ALIVE] * 4
    assert history.silent == pipelines["silent"] == ["n2"]
    assert "n2" in flow
    assert "n2" in key_list


@pytest.mark.slow
@pytest.mark.parametrize("kind", MEMBERS)
async def test_dashboard_gives_the_advice_for_the_cause(kind, tmp_path, monkeypatch) -> None:
    def has_cause(view: ClusterView) -> bool:
        needs_alarm = kind in ("refused", "timeout", "closed", "requires-tls", "overloaded")
        if kind_at(view, "n2") != kind or "n1" not in view.nodes:
            return False
        if kind == "expired":
            return any(each.failure for each in view.observed.certificates)
        return not needs_alarm or bool(view.nodes["n2"].http_failure)

    async with cluster_with(kind, tmp_path, monkeypatch) as addresses:
        source = live.LiveSource([addresses["n1"]], probe_http=True)
        source.start()
        try:
            view = await watch_until(source, ClusterView(), has_cause)
        finally:
            await source.close()
    assert_advice(view, view.nodes["n1"].reported_at, kind, addresses["n2"])


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["timeout", "unfinished"])
async def test_dead_member_that_accepts_connections_is_hung(kind, tmp_path, monkeypatch) -> None:
    def is_hung(view: ClusterView) -> bool:
        return diagnose_nodes(view, view.at).get("n2") == "no-reply"

    monkeypatch.setattr(live, "DEAD_PROBE_TIMEOUT_S", 0.4)
    async with cluster_with(kind, tmp_path, monkeypatch, MemberState.DEAD) as addresses:
        view, _ = await asyncio.to_thread(http_requests.cluster_view, addresses["n1"])
        assert is_hung(view)
        source = live.LiveSource([addresses["n1"]], probe_http=True)
        source.start()
        try:
            await watch_until(source, ClusterView(), is_hung)
        finally:
            await source.close()


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["wrong-purpose", "weak-key", "no-ca-file", "other", "unresolved"])
async def test_cause_at_the_given_address_has_the_same_row(kind, tmp_path, monkeypatch) -> None:
    async with cluster_with(kind, tmp_path, monkeypatch) as addresses:
        with pytest.raises(CommandError) as raised:
            await asyncio.to_thread(http_requests.cluster_view, addresses["n2"])
        async with HttpApiClient(addresses["n2"]) as client:
            with pytest.raises(HttpApiError) as raised_async:
                await client.snapshot()
    failure = raised.value.failure
    assert failure == raised_async.value.failure
    assert (failure.kind, raised.value.code) == (kind, 3)
    assert f"{describe_failure(failure)}. {direct_step(failure)}" in str(raised.value)


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["other", "http-status", "unlisted"])
async def test_unlisted_cause_quotes_the_reason(kind, tmp_path, monkeypatch) -> None:
    reasons = {"other": "signature failure", "http-status": "502", "unlisted": "No buffer space"}
    async with cluster_with(kind, tmp_path, monkeypatch) as addresses:
        view, at = await asyncio.to_thread(http_requests.cluster_view, addresses["n1"])
    (check,) = assess_health(view, at).unverified
    assert reasons[kind] in check.reason


@pytest.mark.slow
async def test_dashboard_reports_failing_new_connections_beside_an_open_stream(
    tmp_path, monkeypatch
) -> None:
    async with node_that_stops_accepting(tmp_path, monkeypatch) as (address, stop_accepting):
        source = live.LiveSource([address], probe_http=True)
        source.start()
        try:
            view = await watch_until(source, ClusterView(), lambda view: "n1" in view.nodes)
            await stop_accepting()
            view = await watch_until(source, view, lambda view: kind_at(view, "n1"))
        finally:
            await source.close()
    assert view.nodes["n1"].connected
    report = assess_health(view, view.nodes["n1"].reported_at)
    cause = describe_failure(RequestFailure("unfinished"))
    assert [(each.subject, each.reason) for each in report.unverified] == [
        ("new connections", cause)
    ]
    assert any(cause in line.text for line in view.events)


@pytest.mark.slow
async def test_gossip_port_is_not_mistaken_for_a_node_without_tls(tmp_path, monkeypatch) -> None:
    gossip_port = MEMBERS["gossip-port"]._replace(uses_https=True)
    monkeypatch.setitem(MEMBERS, "gossip-port", gossip_port)
    async with cluster_with("gossip-port", tmp_path, monkeypatch) as addresses:
        view, _ = await asyncio.to_thread(http_requests.cluster_view, addresses["n1"])
    assert kind_at(view, "n2") == "gossip-port"


def test_key_list_gives_the_advice_instead_of_waiting() -> None:
    failure = RequestFailure("token-rejected", "127.0.0.1:7502")
    keys = KeyList([], ListGap("nodes-unread", "-"), {"n2": "-"}, {"n2": failure})
    text = " ".join(key_list_notes(keys, keys.failures, "status", here=False, in_words=False))
    assert " ".join(member_steps(failure.kind, "n2", [failure.address])) in text
    assert "recovered" not in text


def test_event_log_names_the_failure_of_each_node() -> None:
    failures = (ObservedCertificate("n2", "no-tls"), ObservedCertificate("n3", "expired"))
    line = describe_observed_change(ObservedState(), CertificatesObserved(failures))
    for each in failures:
        assert f"{each.node}: {FAILURE_TABLE[each.failure].label}" in line.text


def test_wrong_token_is_not_called_missing() -> None:
    error = RequestError("-", "auth", "no token", "the token is unknown", HttpReply(401, {}, b""))
    message = str(http_requests.to_command_error("h:1", error, has_token=True))
    assert message.startswith("request to h:1 failed: the token is unknown. ")


@pytest.mark.parametrize("has_token", [True, False])
@pytest.mark.parametrize("detail", ["send a token", "check MASTERLESS_TOKEN_FILE"])
def test_only_a_sent_token_gets_advice_whatever_the_node_says(detail, has_token) -> None:
    error = RequestError("-", "auth", "no token", detail, HttpReply(401, {}, b""))
    message = str(http_requests.to_command_error("h:1", error, has_token=has_token))
    assert message.endswith(direct_step(RequestFailure("token-rejected", "h:1"))) == has_token
