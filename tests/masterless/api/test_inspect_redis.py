"""Tests of `inspect` on a real Redis Cluster."""

from __future__ import annotations

from collections.abc import Generator
from pathlib import Path

import pytest

import masterless
from tests.masterless.adapters.redis.servers import MISSING, SERVER, WATCHER, Servers
from tests.support.loopback import free_port

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,
    pytest.mark.skipif(SERVER is None, reason=MISSING),
]


@pytest.fixture
def servers(tmp_path: Path) -> Generator[Servers]:
    servers = Servers(tmp_path)
    yield servers
    servers.end()


def test_cluster_is_healthy_until_a_replica_is_killed(servers: Servers) -> None:
    for _ in range(6):
        servers.begin("repl-diskless-sync-delay 0")
    servers.found()
    url = f"redis://127.0.0.1:{servers.ports[0]}"
    status = masterless.inspect(url)
    assert (status.healthy, len(status.nodes)) == (True, 6), status.verdict

    servers.kill(servers.ports[5])
    servers.until(servers.ports[0], "slave,fail ", "CLUSTER", "NODES")
    status = masterless.inspect(url)
    assert not status.healthy
    alarming = {node for finding in status.findings if finding.alarm for node in finding.nodes}
    assert any(str(servers.ports[5]) in node for node in alarming), status.findings


def test_errors_have_a_kind_and_omit_the_password(servers: Servers) -> None:
    address = f"127.0.0.1:{servers.begin(WATCHER)}"
    with pytest.raises(masterless.RequestError) as raised:
        masterless.inspect(f"redis://watcher:mistyped@{address}")
    assert raised.value.kind == "auth"
    assert "mistyped" not in str(raised.value)

    with pytest.raises(masterless.RequestError) as raised:
        masterless.inspect(address)
    assert raised.value.kind in ("protocol", "unreachable")


def test_wrong_mapping_and_missing_permission_are_not_blamed_on_the_cluster(
    servers: Servers,
) -> None:
    for _ in range(6):
        servers.begin("repl-diskless-sync-delay 0")
    servers.found()
    first, second, third, *_ = servers.ports
    url = f"redis://127.0.0.1:{first}"
    status = masterless.inspect(url, mapped={f"127.0.0.1:{second}": f"127.0.0.1:{free_port()}"})
    assert (status.healthy, status.verified) == (False, False), status.verdict

    servers.say(third, "ACL", "SETUSER", "default", "-info")
    status = masterless.inspect(url)
    assert (status.healthy, status.verified) == (False, False), status.verdict
    assert "replicas-available" not in {finding.code for finding in status.findings}
