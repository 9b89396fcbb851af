"""Tests of deletes and outdated contexts in a cluster that has nodes of this release and of the latest release."""

from __future__ import annotations

import json
from itertools import product
from pathlib import Path
from typing import get_args

import pytest

from cluster.client.protocol import WRITE_ID_HEADER
from cluster.client.results import CONTEXT_HEADER
from cluster.client.tracing import TRACE_HEADER
from cluster.config import ORDERED_ARCHITECTURES, ArchitectureName
from masterless import Client, RequestError
from tests.compat.release_nodes import Nodes, nodes_in, source
from tests.compat.support import LATEST_RELEASE, ROOT, wait_until

pytestmark = [pytest.mark.slow, pytest.mark.real]
NAMES = ("n1", "n2", "n3")


def is_ready(nodes: Nodes, name: str) -> bool:
    return nodes.node(name).get("/healthz?ready=1")[0] == 200


def start(nodes: Nodes, architecture: str, programs: dict[str, Path], *extra: str) -> None:
    """Start the nodes. n3 starts last, so that it never becomes the master."""
    options = ["--partitions", "8", "--architecture", architecture, *extra]
    if architecture != "masterless":
        options += ["--founders", ",".join(NAMES)]
    for group in (("n1", "n2"), ("n3",)):
        for name in group:
            nodes.start(name, programs[name], *options)
        wait_until(lambda: all(is_ready(nodes, name) for name in nodes.running), 60)


def master_of(client: Client) -> str:
    (master,) = client.get("k").replicas
    return master


@pytest.mark.parametrize("architecture", get_args(ArchitectureName))
@pytest.mark.parametrize("upgraded", ["n1", "n3"])
def test_delete_removes_only_what_it_has_read(
    architecture: str, upgraded: str, tmp_path: Path
) -> None:
    before = source(LATEST_RELEASE, tmp_path / "release")
    with nodes_in(tmp_path) as nodes:
        start(nodes, architecture, {name: ROOT if name == upgraded else before for name in NAMES})
        with Client(nodes.node(upgraded).http, retry_for=30) as client:
            client.delete("k")
            client.put("k", "unseen")

            def delete(name: str, headers: dict[str, str]) -> int:
                return nodes.node(name).send("DELETE", "/kv/k", None, headers)[0]

            empty_status = 412 if architecture in ORDERED_ARCHITECTURES else 200
            wait_until(lambda: delete(upgraded, {CONTEXT_HEADER: "gA=="}) == empty_status)
            wait_until(lambda: delete(upgraded, {WRITE_ID_HEADER: "one"}) == 400)
            wait_until(lambda: delete("n2", {WRITE_ID_HEADER: "two"}) == 200)
            assert client.get("k").text == "unseen"

            wait_until(lambda: delete(upgraded, {}) == 200)
            assert not client.get("k")


@pytest.mark.parametrize("architecture", ORDERED_ARCHITECTURES)
@pytest.mark.parametrize("upgraded", [("n1", "n2"), ("n3",)], ids="+".join)
def test_outdated_context_fails_wherever_the_nodes_can_check_it(
    architecture: str, upgraded: tuple[str, ...], tmp_path: Path
) -> None:
    before = source(LATEST_RELEASE, tmp_path / "release")
    with nodes_in(tmp_path) as nodes:
        programs = {name: ROOT if name in upgraded else before for name in NAMES}
        start(nodes, architecture, programs)
        for name in NAMES:
            with Client(nodes.node(name).http, retry_for=30) as client:
                outdated = client.put("k", "milk").context
                client.put("k", "tea", context=outdated)
                master = master_of(client)
                assert master != "n3"
                if name in upgraded and (architecture == "majority" or master in upgraded):
                    for context in (outdated, ""):
                        with pytest.raises(RequestError) as raised:
                            client.put("k", "jam", context=context)
                        assert raised.value.status == 412
                    with pytest.raises(RequestError) as raised:
                        client.delete("k", context=outdated)
                    assert (raised.value.status, client.get("k").text) == (412, "tea")
                else:
                    client.put("k", "jam", context=outdated)
                    client.delete("k", context=outdated)

                client.delete("k")
                client.increment("k")
                with pytest.raises(RequestError) as raised:
                    client.put("k", "text")
                assert raised.value.code == "does not fit"
                client.put("k", "text", replace=True)


@pytest.mark.parametrize("architecture", get_args(ArchitectureName))
@pytest.mark.parametrize("upgraded", [("n1", "n2"), ("n3",)], ids="+".join)
def test_traced_deletes_and_updates_cross_releases(
    architecture: str, upgraded: tuple[str, ...], tmp_path: Path
) -> None:
    """Each key has one replica, so most requests travel to another node as a whole."""
    before = source(LATEST_RELEASE, tmp_path / "release")
    traced = {TRACE_HEADER: "1"}
    with nodes_in(tmp_path) as nodes:
        programs = {name: ROOT if name in upgraded else before for name in NAMES}
        start(nodes, architecture, programs, "--replicas", "1")
        for name, key in product(NAMES, "abcdef"):
            node = nodes.node(name)
            status = node.send("POST", f"/kv/{key}?type=counter", b'{"add": 5}', traced)[0]
            assert status in (200, 201)
            assert json.loads(node.get(f"/kv/{key}")[1])["value"] == 5
            assert node.send("DELETE", f"/kv/{key}", None, traced)[0] == 200
            assert node.get(f"/kv/{key}")[0] == 404
