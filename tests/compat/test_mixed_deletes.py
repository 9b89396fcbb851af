"""Tests of deletes in a cluster that has nodes of this release and of the latest release."""

from __future__ import annotations

from pathlib import Path
from typing import get_args

import pytest

from cluster.client.protocol import WRITE_ID_HEADER
from cluster.config import ArchitectureName
from masterless import Client
from tests.compat.release_nodes import nodes_in, source
from tests.compat.support import LATEST_RELEASE, ROOT, wait_until

pytestmark = [pytest.mark.slow, pytest.mark.real]
NAMES = ("n1", "n2", "n3")


@pytest.mark.parametrize("architecture", get_args(ArchitectureName))
@pytest.mark.parametrize("upgraded", ["n1", "n3"])
def test_delete_removes_only_what_it_has_read(
    architecture: str, upgraded: str, tmp_path: Path
) -> None:
    before = source(LATEST_RELEASE, tmp_path / "release")
    options = ["--partitions", "8", "--architecture", architecture]
    if architecture != "masterless":
        options += ["--founders", ",".join(NAMES)]
    with nodes_in(tmp_path) as nodes:
        for name in NAMES:
            nodes.start(name, ROOT if name == upgraded else before, *options)
        wait_until(lambda: all(nodes.node(n).get("/healthz?ready=1")[0] == 200 for n in NAMES), 60)
        with Client(nodes.node(upgraded).http, retry_for=30) as client:
            client.put("k", "unseen")
            assert client.delete("k", context="").siblings == 1

            # A master of the latest release applies a delete that doesn't pass an upgraded node.
            is_master_upgraded = architecture == "failover" and upgraded == "n1"
            if is_master_upgraded or architecture in ("masterless", "primary", "single"):
                headers = {WRITE_ID_HEADER: "one"}
                wait_until(
                    lambda: nodes.node("n2").send("DELETE", "/kv/k", None, headers)[0] == 200
                )
            assert client.get("k").text == "unseen"

            wait_until(lambda: nodes.node(upgraded).send("DELETE", "/kv/k")[0] == 200)
            assert not client.get("k")
