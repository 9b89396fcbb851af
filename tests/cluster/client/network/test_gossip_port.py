"""Tests of the error that a client reports if it connects to a node's gossip port by mistake."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Iterator
from typing import NamedTuple

import pytest

import masterless
from tests.cluster.client.support import ENVIRONMENT
from tests.masterless.cli.scenarios import run_failing

pytestmark = [pytest.mark.real, pytest.mark.slow]

LARGE_VALUE = bytes(4_000_000)
"""A value larger than the socket buffers, so the client is still sending when the node responds."""


class Node(NamedTuple):
    gossip: str
    http: str
    has_secret: bool


@pytest.fixture(scope="module", params=[False, True], ids=["no secret", "secret"])
def node(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Node]:
    directory = tmp_path_factory.mktemp("node")
    command = [sys.executable, "-m", "cluster", "--name", "n1", "--exit-on-eof"]
    command += ["--data", str(directory / "data")]
    if request.param:
        (directory / "secret").write_text("secret " * 6)
        command += ["--secret-file", str(directory / "secret")]
    with subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=ENVIRONMENT
    ) as process:
        try:
            assert process.stdout is not None
            ready = json.loads(process.stdout.readline())
            yield Node(ready["gossip"], ready["window"], request.param)
        finally:
            process.kill()


@pytest.mark.parametrize("tls", [False, True])
@pytest.mark.parametrize("value", [b"meow", LARGE_VALUE], ids=["small", "large"])
async def test_both_clients_report_that_nothing_was_written(
    node: Node, value: bytes, tls: bool
) -> None:
    with (
        masterless.Client(node.gossip, tls=tls) as client,
        pytest.raises(masterless.RequestError) as blocking,
    ):
        client.put("cat", value)
    async with masterless.AsyncClient(node.gossip, tls=tls) as async_client:
        with pytest.raises(masterless.RequestError) as asynchronous:
            await async_client.put("cat", value)
    for error in (blocking.value, asynchronous.value):
        assert (error.kind, error.code) == ("protocol", "gossip port")
        assert (node.http in str(error)) == (not node.has_secret and not tls)


def test_client_continues_with_the_next_address(node: Node) -> None:
    with masterless.Client([node.gossip, node.http]) as client:
        assert client.request("GET", "/healthz").json()["name"] == "n1"


def test_http_address_without_tls_is_not_mistaken_for_a_gossip_port(node: Node) -> None:
    with (
        masterless.Client(node.http, tls=True, timeout=1) as client,
        pytest.raises(masterless.RequestError) as raised,
    ):
        client.get("cat")
    assert not raised.value.code


def test_inspect_function_reports_the_gossip_port(node: Node) -> None:
    with pytest.raises(masterless.RequestError) as raised:
        masterless.inspect(node.gossip)
    assert raised.value.code == "gossip port"


@pytest.mark.parametrize(
    "command",
    [
        "kv put cat meow --at {}", "kv get cat --at {}", "kv delete cat --at {}", "status {}",
        "members {}", "ring {}", "incidents {}", "transfers {}", "rooms {}", "plan {} --join n9",
        "inspect {} --plain", "drain {}",
    ],
)  # fmt: skip
def test_command_reports_the_gossip_port(
    node: Node, command: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run_failing(command.format(node.gossip).split()) == (3, "gossip-port")
    assert (node.http in capsys.readouterr().err) == (not node.has_secret)
