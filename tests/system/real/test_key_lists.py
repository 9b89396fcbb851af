"""Tests of lists of keys on real nodes, including nodes with TLS and tokens or of an earlier release."""

from __future__ import annotations

import asyncio
import json
import ssl
from collections.abc import Generator
from contextlib import contextmanager
from pathlib import Path

import pytest

from cluster.client.protocol import Request
from cluster.config import ArchitectureName
from cluster.protocol.store.ring import partition_of
from masterless import AsyncClient, Client, LocalCluster, RequestError
from tests.cluster.client.key_ledger import (
    ARCHITECTURES,
    NODES,
    Trial,
    before_each_request,
    run_trial,
)
from tests.cluster.runtime.http_api.certificates import certificate
from tests.compat.release_nodes import Nodes, nodes_in
from tests.compat.support import ROOT, masterless, wait_until

pytestmark = [pytest.mark.slow, pytest.mark.real]

TOKENS = {scope: f"{scope}-token-of-the-test" for scope in ("read", "write", "admin")}


class SecuredCluster:
    """Nodes with TLS and tokens. A node in `programs` runs the code in that directory."""

    def __init__(self, nodes: Nodes, folder: Path, kind: ArchitectureName) -> None:
        chain, key = certificate(folder)
        (folder / "tokens").write_text("".join(f"{s} {token}\n" for s, token in TOKENS.items()))
        self._options = ["--tls-cert", str(chain), "--tls-key", str(key), "--allow-faults"]
        self._options += ["--token-file", str(folder / "tokens"), "--profile", "demo"]
        self.nodes = tuple(f"n{number}" for number in range(1, NODES + 1))
        if kind != "masterless":
            self._options += ["--architecture", kind, "--founders", ",".join(self.nodes)]
        self._nodes, self._chain = nodes, chain
        self._tls = ssl.create_default_context(cafile=chain)
        self._side: tuple[str, ...] = ()
        self.programs: dict[str, Path] = {}

    def address(self, node: str) -> str:
        return f"https://{self._nodes.places[node]['window']}"

    def environment(self, scope: str) -> dict[str, str]:
        return {"SSL_CERT_FILE": str(self._chain), "MASTERLESS_TOKEN": TOKENS[scope]}

    def client(self, *nodes: str, timeout: float = 6, retry_for: float = 5) -> Client:
        addresses = [self.address(node) for node in nodes or self.nodes]
        token = TOKENS["admin"]
        return Client(addresses, token=token, tls=self._tls, timeout=timeout, retry_for=retry_for)

    def start(self, node: str, *options: str) -> None:
        self._nodes.start(node, self.programs.get(node, ROOT), *self._options, *options)
        if self._side:
            self.split(*self._side)

    def kill(self, node: str) -> None:
        process = self._nodes.running.pop(node)
        process.kill()
        process.communicate()

    def add(self) -> str:
        self.nodes = (*self.nodes, f"n{len(self.nodes) + 1}")
        self.start(self.nodes[-1])
        return self.nodes[-1]

    def split(self, *nodes: str) -> None:
        self._side = nodes
        for node in self._nodes.running:
            others = [peer for peer in self.nodes if (peer in nodes) != (node in nodes)]
            addresses = [self._nodes.places[peer]["gossip"] for peer in others]
            self._inject(node, {"kind": "cut", "peers": [*others, *addresses]})

    def heal(self) -> None:
        self._side = ()
        for node in self._nodes.running:
            self._inject(node, {"kind": "heal"})

    def _inject(self, node: str, fault: dict[str, object]) -> None:
        with self.client(node) as client:
            client.request("POST", "/fault", json.dumps(fault).encode())

    def wait_until_ready(self) -> None:
        """Wait until every node serves requests."""

        def is_ready(node: str) -> bool:
            with self.client(node, retry_for=0) as client:
                try:
                    client.request("GET", "/healthz?ready=1")
                    client.get("probe")
                except RequestError:
                    return False
            return True

        wait_until(lambda: all(map(is_ready, self.nodes)), 120)


@contextmanager
def secured_cluster(
    folder: Path, kind: ArchitectureName = "masterless"
) -> Generator[SecuredCluster]:
    with nodes_in(folder) as nodes:
        cluster = SecuredCluster(nodes, folder, kind)
        for node in cluster.nodes:
            cluster.start(node)
        cluster.wait_until_ready()
        yield cluster


@pytest.mark.parametrize("kind", ARCHITECTURES)
def test_no_list_is_silently_wrong(kind: ArchitectureName) -> None:
    assert run_trial(kind, 1, real=True, rounds=8).total() == 8


def test_no_list_is_silently_wrong_with_tls_and_tokens(tmp_path: Path) -> None:
    with secured_cluster(tmp_path) as cluster:
        tally = Trial(cluster, "masterless", 1).run(12)
    print(dict(tally))
    assert tally["complete and exact"] > 0


def test_only_the_admin_scope_lists_keys(tmp_path: Path) -> None:
    with secured_cluster(tmp_path) as cluster:
        at = cluster.address("n1")
        masterless("kv", "put", "cart", "milk", "--at", at, env=cluster.environment("write"))
        for scope in ("read", "write"):
            for options in ((), ("--here",)):
                environment = cluster.environment(scope)
                assert not masterless("kv", "list", *options, "--at", at, env=environment, status=2)
            with Client(at, token=TOKENS[scope], tls=cluster._tls) as client:
                with pytest.raises(RequestError) as failure:
                    client.request("GET", "/keys")
                assert (failure.value.status, client.get("cart").text) == (403, "milk")
        assert masterless("kv", "list", "--at", at, env=cluster.environment("admin")) == "cart\n"


def test_node_with_wrong_options_lists_its_own_keys(tmp_path: Path) -> None:
    with secured_cluster(tmp_path, "failover") as cluster, cluster.client("n5") as client:
        client.put("cart", "milk")
        wait_until(lambda: client.keys(here=True) == ["cart"])
        cluster.kill("n5")
        cluster.start("n5", "--architecture", "single")
        with cluster.client("n5", retry_for=0) as rejected, pytest.raises(RequestError) as failure:
            rejected.get("cart")
        assert failure.value.code == "wrong options"
        words = ("kv", "list", "--at", cluster.address("n5"))
        assert masterless(*words, "--here", env=cluster.environment("admin")) == "cart\n"
        document = json.loads(
            masterless(*words, "--json", env=cluster.environment("admin"), status=1)
        )
        assert (document["reason"], list(document["unread"])) == ("nodes-unread", ["n5"])


def test_second_master_lists_the_keys_that_it_would_lose() -> None:
    with LocalCluster(3, architecture="failover") as cluster:
        client = cluster.client("n3")
        cluster.split("n3")
        wait_until(lambda: client.request("GET", "/keys/coverage").json()["leads"])
        client.put("doomed", "x")
        at = cluster.address("n3")
        assert masterless("kv", "list", "--here", "--at", at) == "doomed\n"
        document = json.loads(masterless("kv", "list", "--json", "--at", at, status=1))
        assert document["reason"] == "masters-differ"


def test_split_that_heals_during_the_scan_hides_no_key() -> None:
    keys = sorted(f"key/{number}" for number in range(200))
    with LocalCluster(5) as cluster:
        cluster.split("n4", "n5")
        writer = cluster.client("n5", retry_for=30)
        for key in keys:
            writer.put(key, "value", context="")
        pages: list[str] = []

        def has_handed_over(node: str) -> bool:
            with cluster.client(node) as client:
                coverage = client.request("GET", "/keys/coverage").json()
                stored = [str(key).encode() for key in client.keys(here=True)]
            partitions = {partition_of(key, coverage["partitions"]) for key in stored}
            return len(stored) < len(keys) and partitions <= set(coverage["complete"])

        def heal_before_the_fallback_nodes(_number: int, address: str, request: Request) -> None:
            if request.path.startswith("/keys?") and address == cluster.address("n4") and not pages:
                pages.append(request.path)
                cluster.heal()
                wait_until(lambda: has_handed_over("n4") and has_handed_over("n5"), 120)

        with before_each_request(heal_before_the_fallback_nodes):
            listed = cluster.client("n1").keys(partial=True)
        assert pages
        assert listed == keys or not listed.complete
        cluster.wait_until_ready()
        wait_until(lambda: cluster.client().keys(partial=True).complete)
        assert cluster.client().keys() == keys


async def test_asynchronous_scan_can_be_cancelled() -> None:
    with LocalCluster(3) as cluster:
        async with AsyncClient(cluster.addresses) as client:
            await client.put("cart", "milk")
            scan = asyncio.ensure_future(client.keys(on_progress=lambda *_: cancel()))

            def cancel() -> None:
                scan.cancel()

            with pytest.raises(asyncio.CancelledError):
                await scan
            assert await client.keys() == ["cart"]
