"""Tests that real nodes refuse a node of version 0.15, and that the advice of the refusal works."""

import json
from pathlib import Path

import pytest

from tests.compat.release_nodes import Nodes, nodes_in, source
from tests.compat.support import ROOT, masterless, wait_until

pytestmark = [pytest.mark.slow, pytest.mark.real]

OLD_RELEASE = "02329776"
NAMES = ("n1", "n2", "n3")
KEYS = [f"/kv/key{number}" for number in range(20)]
each_kind_of_cluster = pytest.mark.parametrize(
    "options",
    [(), ("--architecture", "majority", "--founders", ",".join(NAMES))],
    ids=["masterless", "majority"],
)


def start_with_keys(nodes: Nodes, program: Path, options: tuple[str, ...]) -> None:
    for name in NAMES:
        nodes.start(name, program, *options)
    first = nodes.node("n1")
    wait_until(lambda: b'masterless_members{state="alive"} 3' in first.get("/metrics")[1])
    for key in KEYS:
        wait_until(lambda key=key: first.send("PUT", key, b"value")[0] in (200, 201))


def follow_the_advice(nodes: Nodes, options: tuple[str, ...]) -> None:
    for name in list(nodes.running):
        nodes.kill(name)
    for name in nodes.places:
        nodes.start(name, ROOT, *options)
    masterless("status", nodes.node("n1").http, "--wait", 90)
    assert [key for key in KEYS if nodes.node("n3").get(key)[0] not in (200, 300)] == []


@each_kind_of_cluster
@pytest.mark.parametrize("name", ["n3", "n4"], ids=["member", "newcomer"])
def test_new_node_exits_beside_an_old_cluster(options, name, tmp_path, capfd) -> None:
    with nodes_in(tmp_path) as nodes:
        start_with_keys(nodes, source(OLD_RELEASE, tmp_path / "release"), options)
        for command, status in (("status", 3), ("inspect", 1)):
            masterless(command, nodes.node("n1").http, status=status)
        if name in NAMES:
            nodes.kill(name)
        nodes.start(name, ROOT, *options)
        assert nodes.running[name].wait(30) == 1
        assert "runs a version before 0.16" in capfd.readouterr().err
        follow_the_advice(nodes, options)


@each_kind_of_cluster
@pytest.mark.parametrize("name", ["n3", "n4"], ids=["member", "newcomer"])
def test_new_cluster_keeps_serving_and_names_an_old_node(options, name, tmp_path) -> None:
    with nodes_in(tmp_path) as nodes:
        start_with_keys(nodes, ROOT, options)
        if name in NAMES:
            nodes.kill(name)
        nodes.start(name, source(OLD_RELEASE, tmp_path / "release"), *options)
        first = nodes.node("n1")
        wait_until(lambda: first.json("/snapshot")["payload"]["refused_nodes"] == [name])

        reasons = json.loads(masterless("status", first.http, "--json", status=1))["reasons"]
        assert [each["nodes"] for each in reasons if each["subcode"] == "old-version"] == [[name]]
        wait_until(lambda: first.send("PUT", "/kv/later", b"value")[0] in (200, 201))
        assert nodes.node(name).json("/kv/later?here=1")["siblings"] == []
        assert [process.poll() for process in nodes.running.values()] == [None] * len(nodes.places)
        follow_the_advice(nodes, options)


def test_failover_keeps_the_writes_that_a_refused_node_has_missed(tmp_path) -> None:
    options = ("--architecture", "failover", "--founders", ",".join(NAMES))
    with nodes_in(tmp_path) as nodes:
        start_with_keys(nodes, source(OLD_RELEASE, tmp_path / "release"), options)
        master = nodes.node("n1").json("/snapshot")["payload"]["rule"]["master"]
        refused = next(name for name in NAMES if name != master)
        nodes.kill(refused)
        nodes.start(refused, ROOT, *options)
        assert nodes.running[refused].wait(30) == 1
        wait_until(lambda: nodes.node(master).send("PUT", "/kv/later", b"value")[0] == 201)

        for name in NAMES:
            nodes.kill(name)
        nodes.start(master, ROOT, *options)
        wait_until(lambda: nodes.node(master).get("/healthz?ready=1")[0] == 200)
        for name in sorted(set(NAMES) - {master}):
            nodes.start(name, ROOT, *options)
        masterless("status", nodes.node(master).http, "--wait", 90)
        masterless("status", nodes.node(master).http, "--strict")
        assert nodes.node(refused).get("/kv/later") == (200, b"value")
