"""Tests of the HTTP API behind a real nginx with its default settings or the example's."""

from __future__ import annotations

import asyncio
import json
import os
import re
import shutil
import socket
import subprocess
from collections.abc import Generator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from time import monotonic, sleep

import aiohttp
import pytest

import masterless
from cluster.runtime.http_api.routes_kv import encode_context_header
from tests.support.example_files import read_example
from tests.support.loopback import free_address

NGINX = shutil.which("nginx", path=f"{os.environ['PATH']}:/usr/sbin")
pytestmark = [
    pytest.mark.slow,
    pytest.mark.real,
    pytest.mark.skipif(NGINX is None, reason="nginx is missing; .ci/install installs it"),
]
CONFIGURATION = """
daemon off; master_process off; pid pid; events {}
http {
    access_log off;
    client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi;
    uwsgi_temp_path uwsgi; scgi_temp_path scgi;
    include site.conf;
}
"""
DEFAULT_SITE = """
upstream nodes { server n1:7500; }
server {
    listen 8080;
    location / { proxy_pass http://nodes; proxy_set_header Host $http_host; }
}
"""
EXAMPLE_SITE = read_example("deploy/nginx.conf")


def connect(address: str) -> socket.socket:
    host, _, port = address.rpartition(":")
    return socket.create_connection((host, int(port)), timeout=10)


@contextmanager
def nginx(folder: Path, *upstreams: str, site: str = DEFAULT_SITE) -> Generator[str]:
    """Run nginx in front of some addresses, which it tries in order. Yield its address."""
    address = free_address()
    servers = " ".join(f"server {upstream};" for upstream in upstreams)
    site = re.sub(r"(server n\d:7500; )+", servers, site)
    (folder / "site.conf").write_text(site.replace("listen 8080", f"listen {address}"))
    (folder / "nginx.conf").write_text(CONFIGURATION)
    command = [str(NGINX), "-e", "stderr", "-p", str(folder), "-c", "nginx.conf"]
    with subprocess.Popen(command) as process:
        try:
            deadline = monotonic() + 20
            while not (folder / "pid").exists():  # nginx writes it when it is listening.
                assert process.poll() is None
                assert monotonic() < deadline
                sleep(0.02)
            yield address
        finally:
            process.kill()


@pytest.fixture(scope="module")
def majority() -> Generator[list[str]]:
    with masterless.LocalCluster(3, architecture="majority") as cluster:
        with cluster.client(retry_for=30) as client:
            client.put("ready", "yes")
        yield list(cluster.addresses)


@pytest.mark.parametrize("site", [DEFAULT_SITE, EXAMPLE_SITE], ids=["default", "example"])
def test_subscriber_receives_a_message_at_once(
    site: str, majority: list[str], tmp_path: Path
) -> None:
    with nginx(tmp_path, majority[0], site=site) as address, masterless.Client(address) as client:
        client.publish("news", "hello")
        with client.subscribe("news", history=True) as messages:
            assert next(messages).text == "hello"


async def test_example_passes_on_the_websocket_of_a_browser(
    majority: list[str], tmp_path: Path
) -> None:
    with nginx(tmp_path, *majority, site=EXAMPLE_SITE) as address:
        origin = f"http://{address}"
        async with (
            aiohttp.ClientSession() as session,
            session.ws_connect(f"{origin}/facts", origin=origin) as stream,
        ):
            assert await stream.receive_bytes(timeout=30)


def test_conditional_write_that_nginx_repeats_succeeds(majority: list[str], tmp_path: Path) -> None:
    def forward_and_lose_the_response(relay: socket.socket) -> bytes:
        with relay.accept()[0] as proxy, connect(majority[0]) as node:
            request = b""
            while not request.endswith(b"ada"):
                request += proxy.recv(65_536)
            node.sendall(request)
            return node.recv(65_536)

    with socket.create_server(("127.0.0.1", 0)) as relay, ThreadPoolExecutor() as threads:
        relay.settimeout(30)
        lost = threads.submit(forward_and_lose_the_response, relay)
        upstreams = f"127.0.0.1:{relay.getsockname()[1]}", majority[1]
        with nginx(tmp_path, *upstreams) as address, masterless.Client(address) as client:
            assert client.put("seat", "ada", if_absent=True).response.status == 201
        assert lost.result().split()[1] == b"201"


@contextmanager
def frozen_node() -> Generator[str]:
    """Yield an address at which the kernel accepts connections, but no process reads them."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        yield f"127.0.0.1:{server.getsockname()[1]}"


@pytest.mark.long
def test_example_avoids_a_frozen_node(majority: list[str], tmp_path: Path) -> None:
    with (
        frozen_node() as frozen,
        nginx(tmp_path, frozen, *majority[:2], site=EXAMPLE_SITE) as address,
        masterless.Client(address) as client,
    ):
        assert [client.get("ready").value for _ in range(12)] == [b"yes"] * 12


@pytest.mark.long
async def test_example_keeps_quiet_subscriptions_open_beside_a_frozen_node(
    majority: list[str], tmp_path: Path
) -> None:
    # The shorter timeout also replaces nginx's default, so the test needn't wait for a minute.
    site, count = re.subn(r"proxy_read_timeout 5500ms", "proxy_read_timeout 1s", EXAMPLE_SITE)
    assert count == 1
    topic = "/topics/a%2Fquiet%20topic"
    with (
        frozen_node() as frozen,
        nginx(tmp_path, frozen, majority[0], site=site) as address,
        masterless.Client(majority[0]) as client,
    ):
        async with (
            asyncio.timeout(30),
            aiohttp.ClientSession(f"http://{address}") as session,
            session.get(f"{topic}?kept=1") as lines,
            session.ws_connect(topic) as websocket,
            session.ws_connect("/rooms/lobby/feed") as feed,
        ):
            with pytest.raises(TimeoutError):
                await feed.receive(timeout=2)
            client.publish("a/quiet topic", "hello")
            assert json.loads(await lines.content.readline())["payload"] == "hello"
            assert (await websocket.receive_json())["payload"] == "hello"


@pytest.mark.parametrize(
    ("site", "path"),
    [(DEFAULT_SITE, "/kv/k"), (EXAMPLE_SITE, "/kv/k"), (EXAMPLE_SITE, "/topics/news")],
    ids=["default", "example", "subscription"],
)
def test_missing_upstream_is_unavailable(site: str, path: str, tmp_path: Path) -> None:
    with (
        nginx(tmp_path, free_address(), site=site) as address,
        masterless.Client(address, retry_for=0.2) as client,
        pytest.raises(masterless.RequestError) as raised,
    ):
        client.request("GET", path)
    assert (raised.value.kind, raised.value.status) == ("unavailable", 502)


def test_key_with_a_large_context_is_served_and_never_cached(tmp_path: Path) -> None:
    context = encode_context_header({f"actor.{index}": 1 for index in range(400)})
    with (
        masterless.LocalCluster(1) as cluster,
        nginx(tmp_path, *cluster.addresses) as address,
        masterless.Client(address) as client,
    ):
        client.put("k", "a", context=context)
        client.put("k", "b", context="")
        responses = [client.get("k").response, client.request("DELETE", "/kv/k")]
        responses.append(client.get("k").response)
    assert [response.status for response in responses] == [300, 200, 404]
    assert {response.header("Cache-Control") for response in responses} == {"no-store"}
