"""Runs the example alert rules in a real Prometheus that scrapes real nodes."""

from __future__ import annotations

import json
import re
import shutil
import socket
import subprocess
import time
from collections.abc import Callable, Generator
from contextlib import ExitStack, closing, contextmanager, suppress
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import quote

import lmdb
import pytest

import masterless
from cluster.runtime.http_api.server import CONNECTIONS_MAX
from cluster.runtime.system import raise_open_file_limit
from masterless import LocalCluster
from tests.support.example_files import read_example
from tests.support.loopback import free_address

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,
    pytest.mark.skipif(shutil.which("prometheus") is None, reason="Prometheus is not installed"),
]
CONFIGURATION = read_example("monitoring/prometheus.yml")
RULES = read_example("monitoring/masterless-alerts.yml")
PATIENCE_S = 90
BROKEN_ROOM = """
from masterless import JsonRoom

class Broken(JsonRoom):
    name = "broken"

    def handle_call(self, state, message, room):
        raise ZeroDivisionError
"""


def until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE_S
    while not condition():
        assert time.monotonic() < deadline, "the condition was not met in time"
        time.sleep(0.2)


class Prometheus:
    def __init__(self) -> None:
        self.address = free_address()

    def query(self, expression: str) -> list[dict[str, str]]:
        """Return the labels of the matching series. There are none while the server starts."""
        connection = HTTPConnection(self.address, timeout=PATIENCE_S)
        with closing(connection), suppress(ConnectionRefusedError):
            connection.request("GET", f"/api/v1/query?query={quote(expression)}")
            response = connection.getresponse()
            if response.status != 503:
                return [each["metric"] for each in json.load(response)["data"]["result"]]
        return []

    def alerts(self) -> set[str]:
        """Return the firing alerts, except for stalls, which a busy machine really has."""
        series = self.query('ALERTS{alertstate="firing"}')
        return {each["alertname"].removeprefix("Masterless") for each in series} - {"NodeStalls"}

    def expect(self, *alerts: str) -> None:
        """Wait until exactly these alerts fire. The deadline is shorter than the window of
        `RequestsFail`, so a wrong alert of that rule can't expire.
        """
        since = time.time()  # noqa: TID251
        until(lambda: self.query(f"timestamp(evaluated) > {since}"))
        until(lambda: self.alerts() == set(alerts))


@contextmanager
def monitored(addresses: tuple[str, ...], folder: Path) -> Generator[Prometheus]:
    """Run Prometheus with the manual's files. Only the targets, intervals and delays differ."""
    configuration = re.sub(r"targets: .*", f"targets: {json.dumps(addresses)}", CONFIGURATION)
    (folder / "prometheus.yml").write_text(configuration.replace("15s", "1s"))
    rules = re.sub(r"for: \w+", "for: 1s", RULES) + "      - {record: evaluated, expr: '1'}\n"
    (folder / "masterless-alerts.yml").write_text(rules.replace("15s", "1s"))
    server = Prometheus()
    command = ["prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=series"]
    command += [f"--web.listen-address={server.address}", "--log.level=error"]
    with subprocess.Popen(command, cwd=folder) as process:
        try:
            until(lambda: len(server.query("masterless_ready == 1")) == len(addresses))
            yield server
        finally:
            process.kill()


def test_unchanged_rules_fire_for_lasting_problems_and_end_with_them(tmp_path: Path) -> None:
    (tmp_path / "prometheus.yml").write_text(CONFIGURATION)
    (tmp_path / "masterless-alerts.yml").write_text(RULES)
    subprocess.run(["promtool", "check", "config", "prometheus.yml"], cwd=tmp_path, check=True)
    errors, lasting = 'masterless_request_errors_total{class="failure"}', "0x4 1x20 0x40"
    tests = [
        rule_test(errors, "0x4 1+1x20 21x40", "RequestsFail"),
        rule_test(errors, "0x4 1x60", None),
        rule_test(errors, "0x4 20 40x60", None),  # A client retries one request.
        rule_test("masterless_disk_refusing", lasting, "DiskRejectsWrites"),
        rule_test("masterless_disk_refusing", "0x4 1 1 1 0x60", None),
        rule_test("masterless_event_loop_lag_seconds", lasting, "NodeStalls"),
        rule_test("masterless_stalls_total", "0x4 1+1x20 21x40", "NodeStalls"),
    ]
    for code, alert in (
        ("replicas-lost", "DataLost"),
        ("disk-hung", "DiskHangs"),
        ("disk-low", "NodeProblem"),
        ("room-quarantined", "NodeProblem"),
    ):
        series = f'masterless_problem{{code="{code}"}}'
        tests += [rule_test(series, lasting, alert), rule_test(series, "0x4 1 0x60", None)]
    run_rule_tests(tests, tmp_path)


def test_only_the_node_that_lacks_a_protection_of_its_peer_is_unprotected(tmp_path: Path) -> None:
    values = {("n1", "tokens"): 1, ("n2", "tokens"): 0, ("n1", "tls"): 0, ("n2", "tls"): 0}
    series = [
        {"series": f'masterless_protection{{instance="{node}",kind="{kind}"}}', "values": f"{n}x40"}
        for (node, kind), n in values.items()
    ]
    firing = 'group by (instance, kind) (ALERTS{alertname="MasterlessNodeUnprotected"})'
    named = [{"labels": '{instance="n2",kind="tokens"}', "value": 1}]
    checks = [{"expr": firing, "eval_time": "5m", "exp_samples": named}]
    test = {"interval": "15s", "input_series": series, "promql_expr_test": checks}
    run_rule_tests([test], tmp_path)


def test_only_the_node_that_several_peers_keep_losing_is_unstable(tmp_path: Path) -> None:
    lasting, brief, rare = "_x4 3+1x20 stale", "_x4 3x6 stale", "_x4 2x20 stale"
    lapses = {
        ("n1", "n4"): lasting,
        ("n2", "n4"): lasting,
        ("n4", "n1"): lasting,  # The unstable node loses its healthy peers too.
        ("n4", "n2"): lasting,
        ("n1", "n3"): brief,
        ("n2", "n3"): brief,
        ("n1", "n5"): rare,
        ("n2", "n5"): rare,
    }
    series = [
        {"series": f'masterless_peer_lapses{{instance="{node}",peer="{peer}"}}', "values": values}
        for (node, peer), values in lapses.items()
    ]
    firing = 'ALERTS{alertname="MasterlessNodeUnstable",alertstate="firing"}'
    ever = f"group by (peer, severity) (count_over_time({firing}[15m]))"
    named = [{"labels": '{peer="n4",severity="warning"}', "value": 1}]
    checks = [
        {"expr": ever, "eval_time": "15m", "exp_samples": named},
        {"expr": firing, "eval_time": "15m", "exp_samples": []},
    ]
    test = {"interval": "15s", "input_series": series, "promql_expr_test": checks}
    run_rule_tests([test], tmp_path)


def run_rule_tests(tests: list[dict[str, object]], folder: Path) -> None:
    (folder / "masterless-alerts.yml").write_text(RULES)
    suite = {"rule_files": ["masterless-alerts.yml"], "evaluation_interval": "15s", "tests": tests}
    (folder / "suite.yml").write_text(json.dumps(suite))
    subprocess.run(["promtool", "test", "rules", "suite.yml"], cwd=folder, check=True)


def rule_test(series: str, values: str, alert: str | None) -> dict[str, object]:
    """Return a test for promtool, in which only `alert` ever fires, and has ended after 15 minutes."""
    firing = 'ALERTS{alertstate="firing"}'
    ever = f"group by (alertname) (count_over_time({firing}[15m]))"
    fired = [{"labels": f'{{alertname="Masterless{alert}"}}', "value": 1}] if alert else []
    ready = {"series": 'masterless_ready{job="masterless"}', "values": "1x64"}
    return {
        "interval": "15s",
        "input_series": [ready, {"series": series, "values": values}],
        "promql_expr_test": [
            {"expr": ever, "eval_time": "15m", "exp_samples": fired},
            {"expr": firing, "eval_time": "15m", "exp_samples": []},
        ],
    }


def accept_loss(cluster: LocalCluster) -> None:
    assert masterless.main(["forget", "--accept-loss", "--yes", "--at", cluster.address("n1")]) == 0


def test_lost_data_fires_until_the_loss_is_accepted(tmp_path: Path) -> None:
    with LocalCluster(4) as cluster, monitored(cluster.addresses, tmp_path) as prometheus:
        for number in range(30):
            cluster.client("n1").put(f"order{number}", b"tea")
        for action in (cluster.pause, cluster.wipe, cluster.start):
            for name in ("n2", "n3", "n4"):
                action(name)
        until(lambda: prometheus.query('ALERTS{code="replicas-lost"}'))
        prometheus.expect("DataLost")
        accept_loss(cluster)
        prometheus.expect()


def test_discarded_writes_fire_until_the_loss_is_accepted(tmp_path: Path) -> None:
    with (
        LocalCluster(3, architecture="failover") as cluster,
        monitored(cluster.addresses, tmp_path) as prometheus,
    ):
        cluster.client("n1").put("cart", b"tea")
        # A node that takes over before its first copy is merged later, and discards nothing.
        until(lambda: len(prometheus.query("masterless_keys == 1")) == 3)
        cluster.split("n3")
        # A write before the takeover would fail, which the shortened rules report.
        is_alone = 'sum by (instance) (masterless_members{state=~"dead|removed"}) == 2'
        until(lambda: prometheus.query(f"masterless_ready == 1 and on (instance) {is_alone}"))
        cluster.client("n3").put("order", b"rice")
        cluster.heal()
        until(lambda: prometheus.query('ALERTS{code="writes-discarded"}'))
        prometheus.expect("DataLost")
        assert not cluster.client("n1").get("order")
        accept_loss(cluster)
        prometheus.expect()


def test_hung_disk_fires_until_its_commit_ends(tmp_path: Path) -> None:
    with (
        LocalCluster(3, data=tmp_path / "data") as cluster,
        monitored(cluster.addresses, tmp_path) as prometheus,
    ):
        # LMDB has one writer at a time, so this transaction blocks the node's commits.
        with lmdb.open(str(tmp_path / "data/n2"), create=False) as disk, disk.begin(write=True):
            cluster.client("n1").put("cart", b"tea")
            prometheus.expect("DiskHangs")
            (alert,) = prometheus.query('ALERTS{code="disk-hung"}')
            assert alert["instance"] == cluster.address("n2")
        prometheus.expect()


def test_cluster_without_targets_fires(tmp_path: Path) -> None:
    with monitored((), tmp_path) as prometheus:
        prometheus.expect("NoNodeReady")


def test_rules_are_evaluated_more_often_than_their_shortest_delay(tmp_path: Path) -> None:
    """Prometheus evaluates rules once a minute by default, which can miss a 90-second outage."""
    with monitored((), tmp_path) as prometheus:
        until(lambda: prometheus.query("count_over_time(evaluated[30s]) > 1"))


def test_each_outage_fires_but_no_mistake_of_a_client_does(tmp_path: Path) -> None:
    with (
        LocalCluster(3, architecture="majority") as cluster,
        monitored(cluster.addresses, tmp_path) as prometheus,
    ):
        client = cluster.client("n1")
        client.put("cart", b"tea")
        client.request("PUT", "/kv/cart", b"rice", {"If-None-Match": "*"}, accept=(412,))
        client.request("GET", "/kv/absent", accept=(404,))
        client.request("GET", "/kv/cart?r=9", accept=range(400, 500))
        until(lambda: prometheus.query('masterless_request_errors_total{class="invalid"} > 0'))
        assert prometheus.query("masterless_operations_failed_total > 0")
        prometheus.expect()
        cluster.kill("n3")
        prometheus.expect("NodeDown")
        cluster.kill("n2")
        prometheus.expect("NodeDown", "KeysWithoutQuorum", "NodeNotReady", "NoNodeReady")
        cluster.kill("n1")
        prometheus.expect("NodeDown", "NoNodeReady")


def test_split_overload_and_failing_room_fire(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "rooms.py").write_text(BROKEN_ROOM)
    raise_open_file_limit()
    with (
        LocalCluster(3, rooms=tmp_path / "rooms.py") as cluster,
        monitored(cluster.addresses, tmp_path) as prometheus,
    ):
        host, _, port = cluster.address("n2").rpartition(":")
        with ExitStack() as pool:
            for _ in range(CONNECTIONS_MAX + 1):
                pool.enter_context(socket.create_connection((host, int(port))))
            prometheus.expect("NodeNotReady")
            for address in cluster.addresses:
                expected = 3 if address == cluster.address("n2") else 1
                assert masterless.main(["status", address, "--json"]) == expected
                assert "overload" in capsys.readouterr().out
        prometheus.expect()
        room = ("room", cluster.address("n1"), "party")
        assert masterless.main([*room, "open", "--behaviour", "broken"]) == 0
        assert masterless.main([*room, "call", "{}"]) == 1
        prometheus.expect("RequestsFail")
        cluster.split("n3")
        until(lambda: prometheus.alerts() >= {"NodeDown", "KeysWithoutQuorum", "NodeNotReady"})
