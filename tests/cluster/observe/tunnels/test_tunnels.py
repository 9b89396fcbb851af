"""Tests of the `--via` tunnels that run without a real server. tests/system/real/test_routes.py has the
tests that need one.
"""

from __future__ import annotations

import asyncio
import json
import socket
import ssl
import subprocess
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from socketserver import BaseRequestHandler, ThreadingTCPServer
from threading import Thread

import pytest

import masterless
from cluster.client.network.routing import current_route
from cluster.observe.health.verdict import verdict
from cluster.observe.sources.polled import read_cluster
from cluster.observe.tunnels.diagnostics import SshLogParser
from cluster.observe.tunnels.opening import open_route
from cluster.observe.tunnels.options import HostPort, parse_route
from cluster.observe.tunnels.tunnel import RouteError
from cluster.values.members import NodeId
from masterless.cli import settings
from tests.cluster.runtime.http_api.certificates import certificate
from tests.masterless.adapters.cassandra.large import LargeCluster
from tests.masterless.adapters.erlang.fake import COOKIE, Fake, plain


@pytest.fixture
def closed_port() -> Iterator[int]:
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield reserved.getsockname()[1]


@pytest.fixture
def configuration(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    monkeypatch.setattr(settings, "settings_path", lambda: tmp_path / "config.toml")
    settings.settings.cache_clear()
    yield tmp_path / "config.toml"
    settings.settings.cache_clear()


@pytest.mark.parametrize(
    ("route", "program"), [("ssh://bastion", "ssh"), ("k8s://prod?selector=a=b", "kubectl")]
)
@pytest.mark.parametrize("address", ["redis://127.0.0.1", "7500"])
def test_missing_program_is_a_failure_of_the_route(
    route: str, program: str, address: str, tmp_path: Path, monkeypatch, capsys
) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    assert masterless.main(["status", address, "--via", route, "--json"]) == 3
    (reason,) = json.loads(capsys.readouterr().out)["reasons"]
    assert reason["word"] == "route-failed"
    assert f"{program} is not on the PATH" in reason["text"]
    assert current_route() is None


@pytest.mark.parametrize(
    "command",
    [
        "kv get cat --at prod", "drain prod", "forget n1 --yes --at prod", "rooms prod", "flow prod",
        "incidents prod", "transfers prod", "plan prod --join n9", "members prod", "ring prod",
        "fault heal --at prod",
    ],
)  # fmt: skip
def test_no_command_bypasses_the_stored_route(
    command: str, configuration: Path, closed_port: int, capsys
) -> None:
    with socket.create_server(("127.0.0.1", 0)) as other_cluster:
        address, proxy = f"127.0.0.1:{other_cluster.getsockname()[1]}", f"127.0.0.1:{closed_port}"
        configuration.write_text(f'[clusters.prod]\naddress="{address}"\nvia="socks5://{proxy}"')
        assert masterless.main(command.split()) == 3
        other_cluster.setblocking(False)
        with pytest.raises(BlockingIOError):
            other_cluster.accept()
    assert proxy in capsys.readouterr().err


@pytest.mark.parametrize("line", ['via = "ssh://-v"', "via = 1", 'map = "a=b"', 'map = ["a"]'])
def test_invalid_stored_route_is_reported_with_its_key(line: str, configuration: Path, capsys):
    configuration.write_text(f'[clusters.prod]\naddress = "redis://db"\n{line}\n')
    assert masterless.main(["status", "prod"]) == 2
    assert line.split()[0] in capsys.readouterr().err


def test_python_api_reports_the_route_and_a_closed_mapped_port(closed_port: int) -> None:
    with pytest.raises(masterless.RequestError) as raised:
        masterless.inspect("redis://127.0.0.1", via=f"socks5://127.0.0.1:{closed_port}")
    assert raised.value.code == "route-failed"
    with pytest.raises(masterless.RequestError, match="either the node is down or the port"):
        masterless.inspect("127.0.0.2:7500", mapped={"127.0.0.2:7500": str(closed_port)})


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="needs more loopback addresses")
async def test_mapping_without_an_effect_is_named() -> None:
    cluster = LargeCluster(3, 1)
    _, second, _ = cluster.hosts
    mappings = [f"--map={second}={second}", "--map=db.invalid:9042=127.0.0.1:9"]
    await cluster.start()
    try:
        command = [
            sys.executable,
            f"{masterless.ROOT}/masterless/__main__.py",
            "members",
            cluster.address,
            *mappings,
        ]
        done = await asyncio.to_thread(
            subprocess.run, command, capture_output=True, text=True, timeout=60
        )
    finally:
        await cluster.close()
    (warning,) = done.stderr.splitlines()
    assert "db.invalid:9042" in warning
    assert second not in warning


@pytest.mark.slow
def test_wait_limits_a_login_that_hangs(tmp_path: Path, monkeypatch, capsys) -> None:
    (tmp_path / "ssh").write_text('#!/bin/sh\n[ "$2" = -V ] || exec sleep 60\n')
    (tmp_path / "ssh").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    monkeypatch.setattr("masterless.cli.routes.LOGIN_MIN_S", 0)
    command = ["status", "redis://127.0.0.1", "--via", "ssh://bastion.invalid", "--wait", "0.5"]
    assert masterless.main(command) == 3
    assert "within 0.5 s" in capsys.readouterr().err


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="needs more loopback addresses")
async def test_mapping_to_another_member_is_named() -> None:
    cluster = LargeCluster(3, 1)
    first, _, third = cluster.hosts
    await cluster.start()
    try:
        with open_route(parse_route(None, [f"{third}={first}"])):
            view = (await read_cluster(cluster.address)).view
    finally:
        await cluster.close()
    text = verdict(view, view.at).text
    assert text.startswith(f"Unverified: could not check health on {third}: ")
    assert f"leads to {first}; correct --map" in text


def test_ssh_failures_are_attributed_to_their_own_addresses() -> None:
    log = SshLogParser(sys.stderr.write)
    free = "debug1: channel {}: free: direct-tcpip: listening port 1080 for {} port 1, connect from"
    for line in (
        "channel 2: open failed: connect failed: Connection refused",
        "channel 3: open failed: administratively prohibited: open failed",
        free.format(3, "b"), free.format(2, "a"), free.format(2, "healthy"),
    ):  # fmt: skip
        log.feed(line)
    kinds = {address: type(error) for address, error in log.failures.items()}
    assert kinds == {HostPort("a", 1): ConnectionRefusedError, HostPort("b", 1): RouteError}


@pytest.mark.slow
async def test_erlang_node_is_read_at_a_host_other_than_its_own(tmp_path: Path) -> None:
    name = "n1@n1.invalid"
    (tmp_path / "cookie").write_text(COOKIE)
    async with Fake(name, plain(name)).up() as fake:
        options = f"epmd={fake.epmd}&cookie-file={tmp_path / 'cookie'}"
        result = await read_cluster(f"erlang://n1@127.0.0.1?{options}", 0)
    assert (list(result.view.nodes), result.failure) == ([NodeId(name)], None)


@pytest.mark.parametrize("certified", ["127.0.0.2", "127.0.0.1"], ids=["announced", "local"])
@pytest.mark.parametrize("scheme", ["https", "rediss", "etcds", "cassandras", "couchdbs"])
def test_tls_verifies_the_announced_name(scheme: str, certified: str, tmp_path: Path) -> None:
    cert, key = certificate(tmp_path, hosts=[certified])
    tls, handshakes = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), []
    tls.load_cert_chain(cert, key)

    class Handler(BaseRequestHandler):
        def handle(self) -> None:
            with suppress(OSError), tls.wrap_socket(self.request, server_side=True):
                handshakes.append(scheme)

    option = {"https": "", "rediss": f"?ssl_ca_certs={cert}"}.get(scheme, f"?cacert={cert}")
    trust = scheme == "https" and ssl.create_default_context(cafile=cert)
    with ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        Thread(target=server.serve_forever, args=(0.01,)).start()
        mapped = {"127.0.0.2:1": str(server.server_address[1])}
        try:
            with pytest.raises(masterless.RequestError):
                masterless.inspect(f"{scheme}://127.0.0.2:1{option}", tls=trust, mapped=mapped)
        finally:
            server.shutdown()
    assert bool(handshakes) == (certified == "127.0.0.2")
