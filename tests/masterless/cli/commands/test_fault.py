"""The `fault` command accepts the prompt's words, on three real nodes."""

from __future__ import annotations

import json
import urllib.request
from collections.abc import Generator

import pytest

import masterless

pytestmark = [pytest.mark.real, pytest.mark.slow]


@pytest.fixture
def addresses() -> Generator[dict[str, str]]:
    with masterless.LocalCluster(3) as cluster:
        yield dict(zip(("n1", "n2", "n3"), cluster.addresses, strict=True))


def active_faults(address: str) -> list[str]:
    """Return a node's faults from its own API. Healing an unknown peer changes nothing."""
    body = json.dumps({"kind": "heal", "peers": ["unknown"]}).encode()
    request = urllib.request.Request(
        f"http://{address}/fault", body, {"Content-Type": "application/json"}
    )
    with urllib.request.urlopen(request, timeout=10) as response:
        return json.load(response)["in_force"]


def test_prompt_faults_reach_the_nodes_that_they_name(addresses: dict[str, str]) -> None:
    def fault(line: str) -> int:
        return masterless.main(["fault", *line.split(), "--at", addresses["n1"]])

    def faults_after(line: str) -> list[list[str]]:
        assert fault(line) == 0
        return [active_faults(address) for address in addresses.values()]

    loss, delay = "5% loss with everyone (outgoing)", "20 ms delay to everyone"
    assert faults_after("slow n3 20ms") == [[], [], [delay]]
    assert faults_after("lose 5%") == [[loss], [loss], [loss, delay]]
    assert faults_after("lose nothing") == [[], [], [delay]]
    assert faults_after("slow n3 nothing") == [[], [], []]
    for invalid in ("lose 95%", "slow n3 2", "slow n9 1s", "split n1,n2,n3", "split n9"):
        assert fault(invalid) == 2
    for line in ("split n1 n2", "split n1,n2"):
        cuts = [["cut from n3"], ["cut from n3"], ["cut from n1", "cut from n2"]]
        assert faults_after(line) == cuts
        assert faults_after("heal --everywhere") == [[], [], []]
