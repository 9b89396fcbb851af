"""Tests that every connection to a cluster is opened by the one function that applies the
configured tunnel or address mapping.
"""

from __future__ import annotations

import re
import socket
from concurrent.futures import Future
from contextlib import suppress
from pathlib import Path

import pytest

from cluster.client.network.routing import use_route
from cluster.observe.sources.polled import read_cluster

ROOT = Path(__file__).parents[4]
OTHER_WAYS = re.compile(
    r"^\s*(import|from) (socket|subprocess|http\.client|urllib\.request|requests|httpx|redis)\b"
    r"|\b(open_connection|open_direct_socket|getaddrinfo|getnameinfo|gethostby\w+|sock_connect)\("
    r"|\b(TCPConnector|create_datagram_endpoint|create_subprocess_\w+|cassandra\.cluster)\b"
    r"|\bcreate_connection\((?!\s*[^\n]*,\s*sock=await open_socket\()"
    r"|\bClientSession\((?!\s*connector=RoutedConnector\()",
    re.MULTILINE,
)


@pytest.mark.slow
def test_adapters_and_sources_have_no_other_way_to_connect() -> None:
    folders = ("cluster/observe/polling", "cluster/observe/sources", "masterless/adapters")
    paths = [path for folder in folders for path in (ROOT / folder).rglob("*.py")]
    paths.append(ROOT / "masterless/mix/source.py")
    found = [
        f"{path.relative_to(ROOT)}: {match[0].strip()}"
        for path in paths
        for match in OTHER_WAYS.finditer(path.read_text())
        # simulated.py is exempt, because it only starts the simulator's process.
        if path.name != "simulated.py"
    ]
    assert found == [], "use cluster.client.network.connections or RoutedConnector"


class RefusingRoute:
    """A fake tunnel that records the requested addresses, and refuses every connection."""

    maps_addresses = False

    def __init__(self) -> None:
        self.requests: set[tuple[str, int]] = set()

    def canonical_host(self, host: str) -> str:
        return host

    def connect(self, host: str, port: int) -> Future[socket.socket]:
        self.requests.add((host, port))
        attempt: Future[socket.socket] = Future()
        attempt.set_exception(ConnectionRefusedError(111, "Connection refused"))
        return attempt


@pytest.mark.parametrize("scheme", ["redis", "etcd", "serf", "cassandra", "couchdb", "erlang"])
async def test_route_receives_the_unresolved_name(
    scheme: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(socket, "getaddrinfo", lambda *a, **k: pytest.fail(f"resolved {a}"))
    (tmp_path / "cookie").write_text("secret")
    address = f"{scheme}://db.invalid:1234"
    if scheme == "erlang":
        address = f"erlang://a@db.invalid:1234?cookie-file={tmp_path / 'cookie'}"
    route = RefusingRoute()
    with use_route(route):
        result = await read_cluster(address, 0)
    assert ("db.invalid", 1234) in route.requests
    assert result.failure is not None
    assert result.failure.kind == "refused"


def test_requests_to_a_masterless_node_take_the_route() -> None:
    from masterless.cli.errors import CommandError
    from masterless.cli.http_requests import send_request

    route = RefusingRoute()
    with use_route(route), suppress(CommandError):
        send_request("n1.invalid:7500", "GET", "/healthz")
    assert route.requests == {("n1.invalid", 7500)}
