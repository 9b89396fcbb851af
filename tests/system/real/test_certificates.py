"""Commands, clients and dashboards diagnose the TLS of real nodes, and accept certificates for hostnames."""

from __future__ import annotations

import asyncio
import json
import signal
import ssl
from collections.abc import Generator
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.x509.oid import ExtendedKeyUsageOID

from cluster.client.failure_table import FAILURE_TABLE
from cluster.client.network.hostnames import private_hostnames
from cluster.client.protocol import REQUIRES_TLS
from cluster.observe.fold.fold import fold
from cluster.observe.health.advice import operator_advice
from cluster.observe.health.findings import assess_health
from cluster.observe.health.next_steps import required_action_texts
from cluster.observe.sources.live import LiveSource
from cluster.observe.view.model import ClusterView
from cluster.observe.wording.commands import address_of
from cluster.runtime.clock import now
from cluster.runtime.http_api.http_client import TLS, HttpApiClient
from cluster.runtime.tasks import cancel_and_wait
from masterless import AsyncClient, Client, RequestError, inspect
from masterless.cli.http_requests import query_failure_history
from tests.cluster.runtime.http_api.certificates import HOSTNAME, IP, Authority
from tests.compat.release_nodes import Nodes, nodes_in
from tests.compat.support import ROOT, masterless, wait_until
from tui.scene import Scene
from tui.tabs.registry import paint_screen

pytestmark = [pytest.mark.slow, pytest.mark.real]

NAMES = ("n1", "n2", "n3")
TLS_SHUTDOWN_S = 30
"""Seconds for which asyncio waits until a peer confirms the end of a TLS connection."""


class TlsCluster:
    """Three nodes that advertise the hostname localhost."""

    def __init__(self, nodes: Nodes, folder: Path) -> None:
        self.nodes, self._folder = nodes, folder
        self.ca, self.expired_ca = Authority("the CA"), Authority("the old CA", (-400, -1))
        self.ca_file = folder / "ca.pem"
        self.ca_file.write_bytes(self.ca.pem + self.expired_ca.pem)

    def start(self, name: str, pem: bytes, program: Path = ROOT) -> None:
        file = self._folder / f"{name}.pem"
        file.write_bytes(pem)
        options = ("--tls-cert", str(file), "--tls-key", str(file), "--profile", "lan")
        self.nodes.start(name, program, *options, "--advertise-http", "localhost:0", "--no-leave")

    def install(self, name: str, pem: bytes) -> None:
        """Replace a node's certificate, and wait until the node presents it."""
        (self._folder / "new.pem").write_bytes(pem)
        (self._folder / "new.pem").replace(self._folder / f"{name}.pem")
        address = ("127.0.0.1", int(self.port(name)))
        wait_until(lambda: pem.decode().startswith(ssl.get_server_certificate(address)), 60)

    def port(self, name: str) -> str:
        return self.nodes.places[name]["window"].rpartition(":")[2]

    def url(self, name: str) -> str:
        return f"https://localhost:{self.port(name)}"

    def run(self, *arguments: str, status: int = 0):
        return masterless(*arguments, env={"SSL_CERT_FILE": str(self.ca_file)}, status=status)

    def context(self) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(self.ca_file)
        return context

    def health(self, seed: str = "n1"):
        status = inspect(self.url(seed), tls=self.context())
        return status.view, assess_health(status.view, status.at)

    def wait_until_healthy(self, seed: str = "n1") -> None:
        def is_healthy() -> bool:
            view, report = self.health(seed)
            return report.state == "HEALTHY" and len(view.nodes) == len(NAMES)

        wait_until(is_healthy, 120)


@pytest.fixture(scope="module")
def running(tmp_path_factory) -> Generator[TlsCluster]:
    folder = tmp_path_factory.mktemp("tls")
    with nodes_in(folder) as nodes:
        cluster = TlsCluster(nodes, folder)
        for name in NAMES:
            cluster.start(name, cluster.ca.issue(IP if name == "n3" else HOSTNAME))
        cluster.wait_until_healthy()
        yield cluster


@pytest.fixture
def cluster(running: TlsCluster) -> TlsCluster:
    """A cluster in which n1 and n2 have certificates for the hostname, and n3 for its IP address."""
    running.install("n2", running.ca.issue())
    return running


def failures(view: ClusterView) -> dict[str, str]:
    return {each.node: each.failure for each in view.observed.certificates if each.failure}


@pytest.mark.smoke
def test_commands_read_members_with_either_kind_of_certificate(cluster: TlsCluster) -> None:
    cluster.run("kv", "put", "cart", "milk", "--at", cluster.url("n1"))
    listing = json.loads(cluster.run("kv", "list", "--at", cluster.url("n1"), "--json"))
    assert listing["keys"] == ["cart"]
    assert not listing["unread"]
    status = json.loads(cluster.run("status", cluster.url("n1"), "--strict", "--json"))
    assert [node["window"] for node in status["nodes"]] == [
        f"127.0.0.1:{cluster.port(name)}" for name in NAMES
    ]
    assert json.loads(cluster.run("incidents", cluster.url("n1"), "--json"))["silent"] == []


def test_advice_has_an_address_that_the_certificate_lists(cluster: TlsCluster, monkeypatch) -> None:
    monkeypatch.setenv(TLS, "1")
    view, _ = cluster.health()
    for name in NAMES:
        with Client(address_of(view, name), tls=cluster.context()) as client:
            assert json.loads(client.request("GET", "/healthz")[2])["name"] == name


async def test_hostname_that_one_call_learns_applies_to_no_other(cluster: TlsCluster) -> None:
    async with AsyncClient(cluster.url("n1"), tls=cluster.context()) as client:
        assert (await client.keys()).unread == {}
    with Client(cluster.url("n1"), tls=cluster.context()) as client:
        assert client.keys().unread == {}
    cluster.health()
    numeric = Client(f"127.0.0.1:{cluster.port('n2')}", tls=cluster.context())
    with numeric, pytest.raises(RequestError) as failure:
        numeric.get("cart")
    assert failure.value.kind == "tls"


@pytest.mark.smoke
def test_expired_certificate_is_an_alarm_until_it_is_replaced(cluster: TlsCluster) -> None:
    cluster.install("n2", cluster.ca.issue(days=(-90, -1)))
    status = json.loads(cluster.run("status", cluster.url("n1"), "--json", status=1))
    assert [(r["word"], r["nodes"]) for r in status["reasons"]] == [("certificate-expired", ["n2"])]
    assert "firewall" not in json.dumps(status)
    assert "--via" not in json.dumps(status)
    cluster.run("status", cluster.url("n1"), "--wait", "1", status=1)
    own = json.loads(cluster.run("status", cluster.url("n2"), "--json", status=3))
    assert [reason["word"] for reason in own["reasons"]] == ["no-answer", "certificate-expired"]

    cluster.install("n2", cluster.ca.issue())
    cluster.run("status", cluster.url("n1"), "--strict")


def test_incidents_names_the_cause_of_a_missing_history(cluster, monkeypatch, capsys) -> None:
    monkeypatch.setenv(TLS, "1")
    monkeypatch.setenv("SSL_CERT_FILE", str(cluster.ca_file))
    cluster.install("n2", cluster.ca.issue(days=(-90, -1)))
    with private_hostnames():
        history, _ = query_failure_history(f"localhost:{cluster.port('n1')}")
    assert history.silent == ["n2"]
    assert FAILURE_TABLE["expired"].text in capsys.readouterr().err


def test_expired_ca_is_distinguished_from_the_certificate(cluster: TlsCluster, monkeypatch) -> None:
    monkeypatch.setenv("SSL_CERT_FILE", str(cluster.ca_file))
    for pem, is_ca in [
        (cluster.expired_ca.issue(), True),
        (cluster.ca.issue(days=(-9, -1)), False),
    ]:
        cluster.install("n2", pem)
        n2 = inspect(cluster.url("n1")).view.observed.certificates[1]
        assert (n2.failure, n2.is_ca_expiring_first) == ("expired", is_ca)
        assert n2.expires_s == pytest.approx(now() / 1e6 - 86_400, abs=3_600)


@pytest.mark.parametrize("failure", ["wrong-name", "untrusted", "not-yet-valid", "wrong-purpose"])
def test_other_failure_is_unverified(cluster: TlsCluster, failure) -> None:
    pems = {
        "wrong-name": cluster.ca.issue(x509.DNSName("other.example")),
        "untrusted": Authority("another CA").issue(),
        "not-yet-valid": cluster.ca.issue(days=(1, 90)),
        "wrong-purpose": cluster.ca.issue(usage=ExtendedKeyUsageOID.CLIENT_AUTH),
    }
    cluster.install("n2", pems[failure])
    view, report = cluster.health()
    assert failures(view) == {"n2": failure}
    assert (report.state, report.alarms) == ("UNVERIFIED", ())
    assert [check.nodes for check in report.unverified] == [("n2",)]
    assert "route-needed" not in [finding.code for finding in report.findings]
    assert "firewall" not in cluster.run("status", cluster.url("n1"), "--wait", "5", status=4)
    with Client(cluster.url("n1"), tls=cluster.context()) as client:
        keys = client.keys(partial=True)
    assert (list(keys.unread), keys.failures["n2"].kind) == (["n2"], failure)


@pytest.mark.parametrize(
    ("days", "warns"),
    [
        ((-0.7, 0.3), False),  # A certificate for one day, which is renewed with a third remaining.
        ((-0.9, 0.1), True),
        ((-61, 29), False),
        ((-80, 10), True),
        ((-334, 31), False),
        ((-336, 29), True),
    ],
)
def test_warning_waits_until_the_renewal_is_overdue(cluster: TlsCluster, days, warns) -> None:
    cluster.install("n2", cluster.ca.issue(days=days))
    view, report = cluster.health()
    caveats = [each.nodes for each in report.findings if each.subcode == "certificate-expiring"]
    assert caveats == ([("n2",)] if warns else [])
    assert len(operator_advice(view, now())) == len(caveats)
    assert report.state == "HEALTHY"


async def test_open_dashboard_notices_each_new_certificate(
    cluster: TlsCluster, monkeypatch
) -> None:
    monkeypatch.setenv(TLS, "1")
    monkeypatch.setenv("SSL_CERT_FILE", str(cluster.ca_file))
    monkeypatch.setattr("cluster.observe.sources.node_certificates.INTERVAL_S", 0.2)
    view = ClusterView()

    def on_fact(fact) -> None:
        nonlocal view
        view = fold(view, [fact])

    async def expect(state: str, failed: dict[str, str]):
        async with asyncio.timeout(60):
            while True:
                report = assess_health(view, max(now(), view.at))
                is_read = [node.connected for node in view.nodes.values()] == [True] * len(NAMES)
                if is_read and (report.state, failures(view)) == (state, failed):
                    return report
                await asyncio.sleep(0.1)

    with private_hostnames():
        source = LiveSource([f"localhost:{cluster.port('n1')}"], probe_http=True)
        task = asyncio.create_task(source.run(on_fact))
        try:
            await expect("HEALTHY", {})
            async with HttpApiClient(view.nodes["n2"].window) as client:  # As the Keys tab does.
                assert (await client.snapshot())[1].name == "n2"
            await asyncio.to_thread(cluster.install, "n2", cluster.ca.issue(days=(-90, -1)))
            report = await expect("DEGRADED", {"n2": "expired"})
            assert [(a.code, a.nodes) for a in report.alarms] == [("certificate-expired", ("n2",))]
            assert "n2" not in report.effect.outcomes
            await asyncio.to_thread(cluster.install, "n2", Authority("another CA").issue())
            assert not (await expect("UNVERIFIED", {"n2": "untrusted"})).alarms
            await asyncio.to_thread(cluster.install, "n2", cluster.ca.issue())
            await expect("HEALTHY", {})
        finally:
            await cancel_and_wait(task)


async def test_client_closes_without_waiting_for_a_frozen_node(cluster: TlsCluster) -> None:
    client = AsyncClient(cluster.url("n1"), tls=cluster.context())
    await client.get("cart")
    process = cluster.nodes.running["n1"]
    process.send_signal(signal.SIGSTOP)
    try:
        async with asyncio.timeout(TLS_SHUTDOWN_S / 2):
            await client.close()
    finally:
        process.send_signal(signal.SIGCONT)
        await asyncio.to_thread(cluster.wait_until_healthy)


def test_key_list_names_a_failed_handshake(cluster: TlsCluster) -> None:
    cluster.install("n2", cluster.ca.issue(days=(-90, -1)))

    async def list_unread() -> dict[str, str]:
        async with AsyncClient(cluster.url("n1"), tls=cluster.context()) as client:
            return (await client.keys(partial=True)).unread

    with Client(cluster.url("n1"), tls=cluster.context()) as client:
        unread = client.keys(partial=True).unread
    assert asyncio.run(list_unread()) == unread
    assert unread["n2"].endswith(FAILURE_TABLE["expired"].text)


def test_advice_covers_the_causes_that_a_handshake_cannot_tell_apart(cluster: TlsCluster) -> None:
    cluster.install("n2", cluster.expired_ca.issue())
    assert "SSL_CERT_FILE" in cluster.run("status", cluster.url("n2"), "--json", status=3)
    cluster.install("n2", cluster.ca.issue(x509.DNSName("n3.example")))
    unwrapped = " ".join(cluster.run("status", cluster.url("n1"), status=4).split())
    assert "another host might be responding" in unwrapped


def test_recovery_panel_does_not_deny_an_expired_certificate(cluster: TlsCluster) -> None:
    def recovery_text() -> str:
        view, _ = cluster.health()
        return "\n".join(paint_screen("overview", Scene(view, view.at), 120, 36).lines())

    assert "Nothing has failed" in recovery_text()
    cluster.install("n2", cluster.ca.issue(days=(-90, -1)))
    assert "Nothing has failed" not in recovery_text()


async def test_member_that_requires_tls_is_not_reported_as_hung(tmp_path: Path) -> None:
    view, probe_failed = ClusterView(), asyncio.Event()

    def on_fact(fact) -> None:
        nonlocal view
        view = fold(view, [fact])
        if "n2" in view.nodes and view.nodes["n2"].http_failure:
            probe_failed.set()

    with nodes_in(tmp_path) as nodes:
        cluster = TlsCluster(nodes, tmp_path)
        nodes.start("n1", ROOT, "--profile", "lan", "--no-leave")
        cluster.start("n2", cluster.ca.issue())
        address = nodes.places["n1"]["window"]
        task = asyncio.create_task(LiveSource([address], probe_http=True).run(on_fact))
        try:
            await asyncio.wait_for(probe_failed.wait(), 60)
        finally:
            await cancel_and_wait(task)
        status = await asyncio.to_thread(inspect, address)
    for each in (view, status.view):
        assert each.nodes["n2"].http_failure == REQUIRES_TLS
        assert "--tls-cert" in required_action_texts(each, each.at)[0]
    assert "window.tls" in [line.kind for line in view.events]
