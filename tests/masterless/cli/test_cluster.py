"""Tests of the commands against three real nodes."""

from __future__ import annotations

import json
import re
import subprocess
import sys
import time
from base64 import b64decode
from collections.abc import Generator
from pathlib import Path
from typing import Any

import pytest

from tests.tui.fullscreen.support import open_terminal

pytestmark = [pytest.mark.real]

COMMAND = [sys.executable, str(Path(__file__).parents[3] / "masterless/__main__.py")]


def run(*words: str, given: bytes = b"") -> subprocess.CompletedProcess[bytes]:
    command = [*COMMAND, *words]
    return subprocess.run(command, input=given, capture_output=True, timeout=60, check=False)


def run_json(*words: str) -> Any:
    ran = run(*words, "--json")
    assert ran.stderr == b""
    return json.loads(ran.stdout)


@pytest.fixture(scope="module")
def nodes() -> Generator[list[dict[str, Any]]]:
    """Start three nodes and wait until they agree on the membership."""
    with subprocess.Popen(
        [*COMMAND, "up", "3", "--json"], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE
    ) as process:
        assert process.stdout is not None
        try:
            ready = [json.loads(process.stdout.readline()) for _ in range(3)]
            deadline = time.monotonic() + 30
            while True:
                output = run_json("status", ready[0]["window"])
                if output["agree"] and [n["state"] for n in output["nodes"]] == ["alive"] * 3:
                    break
                assert time.monotonic() < deadline, output
            yield ready
        finally:
            process.terminate()


@pytest.fixture
def at(nodes: list[dict[str, Any]]) -> str:
    """Return the HTTP address of a node."""
    return nodes[1]["window"]


@pytest.mark.slow
def test_up_prints_the_addresses_of_each_node(nodes: list[dict[str, Any]]) -> None:
    assert [node["name"] for node in nodes] == ["n1", "n2", "n3"]
    assert {frozenset(node) for node in nodes} == {
        frozenset(("name", "pid", "gossip", "window", "data"))
    }


@pytest.mark.slow
def test_status_json_has_the_documented_keys(at: str, nodes: list[dict[str, Any]]) -> None:
    output = run_json("status", at)
    assert {"verdict", "agree", "fine", "nodes", "incidents", "ring"} <= set(output)
    assert (output["agree"], output["fine"]) == (True, True)
    for node, ready in zip(output["nodes"], nodes, strict=True):
        promised = {"name", "state", "incarnation", "epoch", "share", "keys", "hints", "seen_by"}
        assert promised <= set(node)
        assert node["name"] == ready["name"]
        assert set(node["seen_by"].values()) == {"alive"}
    assert sum(node["share"] for node in output["nodes"]) == pytest.approx(1, abs=0.001)
    assert {"partitions", "n", "digest"} <= set(output["ring"])
    assert run("status", at).returncode == 0


@pytest.mark.slow
def test_members_ring_and_transfers_report_the_cluster_state(at: str) -> None:
    assert run_json("members", at)["n1"] == {"n2": "alive", "n3": "alive"}
    ring = run_json("ring", at)
    assert [sorted(owners) for owners in ring["owners"]] == [["n1", "n2", "n3"]] * 64
    assert run_json("transfers", at) == []
    for word in ("members", "ring", "transfers"):
        assert run(word, at).returncode == 0


@pytest.mark.slow
def test_binary_value_round_trips(at: str, nodes: list[dict[str, Any]]) -> None:
    value = bytes(range(256))
    key = "any key/with ü and %"
    assert run("kv", "put", key, "-", "--at", at, given=value).returncode == 0
    got = run("kv", "get", key, "--at", nodes[2]["window"])
    assert got.returncode == 0
    assert got.stdout == value
    assert b'"primaries":' in got.stderr
    output = run_json("kv", "get", key, "--at", at)
    assert b64decode(output["value"]) == value
    assert output["proof"]["outcome"] == "ok"


@pytest.mark.slow
def test_get_of_a_deleted_key_exits_with_1(at: str) -> None:
    run("kv", "put", "gone", "x", "--at", at)
    context = run_json("kv", "get", "gone", "--at", at)["context"]
    assert run("kv", "delete", "gone", "--context", context, "--at", at).returncode == 0
    got = run("kv", "get", "gone", "--at", at)
    assert (got.returncode, got.stdout) == (1, b"")
    assert b"'gone'" in got.stderr


@pytest.mark.slow
def test_typed_values_can_be_updated_and_read(at: str, nodes: list[dict[str, Any]]) -> None:
    other = nodes[2]["window"]
    for words in (
        ["score", "--type", "counter", "--add", "5"],
        ["score", "--type", "counter", "--add", "-2"],
        ["tags", "--type", "set", "--add", "b", "a"],
        ["tags", "--type", "set", "--remove", "b"],
        ["room", "--type", "map", "--field", "players", "--add", "3"],
        ["room", "--type", "map", "--field", "title", "--field-type", "register", "--set", "Go"],
    ):
        assert run("kv", "update", *words, "--at", at).returncode == 0
    for key, value in (("score", 3), ("tags", ["a"]), ("room", {"players": 3, "title": ["Go"]})):
        assert json.loads(run("kv", "get", key, "--at", other).stdout)["value"] == value
    refused = run("kv", "update", "score", "--type", "set", "--add", "x", "--at", at)
    assert refused.returncode == 2
    assert b"counter" in refused.stderr
    assert len(refused.stderr.splitlines()) == 1


@pytest.mark.slow
def test_siblings_are_shown_and_resolved_with_their_context(at: str) -> None:
    run("kv", "put", "both", "x", "--at", at)
    second = run("kv", "put", "both", "y", "--no-replace", "--at", at)
    assert b"kv get both" in second.stderr
    got = run_json("kv", "get", "both", "--at", at)
    assert got["status"] == 300
    assert {b64decode(s["value"]) for s in got["answer"]["siblings"]} == {b"x", b"y"}
    run("kv", "put", "both", "xy", "--context", got["context"], "--at", at)
    assert run("kv", "get", "both", "--at", at).stdout == b"xy"


@pytest.mark.slow
def test_oversized_key_gives_a_one_line_error(at: str) -> None:
    ran = run("kv", "put", "k" * 1_025, "x", "--at", at)
    assert ran.returncode == 2
    assert len(ran.stderr.splitlines()) == 1
    assert b"1024" in ran.stderr


@pytest.mark.slow
def test_fault_is_rejected_without_allow_faults(at: str) -> None:
    assert b"--allow-faults" in run("fault", "split", "n1", "--at", at).stderr
    ran = run("fault", "cut", "n1", "--at", at)
    assert ran.returncode == 2
    assert b"--allow-faults" in ran.stderr


@pytest.mark.slow
def test_fault_for_an_unknown_node_lists_the_known_nodes(at: str) -> None:
    ran = run("fault", "cut", "n9", "--at", at)
    assert ran.returncode == 2
    assert re.findall(rb"n\d", ran.stderr) == [b"n2", b"n9", b"n1", b"n3"]


@pytest.mark.slow
def test_printed_context_and_address_work_for_a_delete(at: str) -> None:
    http_address = f"http://{at}/"
    run("kv", "put", "greeting", "hello", "--at", http_address)
    got = run("kv", "get", "greeting", "--at", http_address)
    context = got.stderr.decode().split()[-1]
    assert (
        run("kv", "delete", "greeting", "--at", http_address, "--context", context).returncode == 0
    )
    assert run("kv", "get", "greeting", "--at", http_address).returncode == 1


@pytest.mark.slow
def test_room_is_reachable_from_any_node_and_listed_on_its_host(
    at: str, nodes: list[dict[str, Any]]
) -> None:
    other = nodes[2]["window"]
    assert run("room", at, "friday").returncode == 1  # The room is not open yet.
    opened = run("room", at, "friday", "open", '{"title": "Friday"}', "--keep", "heir")
    assert opened.returncode == 0
    assert re.search(rb"friday .* n\d", opened.stderr)
    ask = '{"ask": {"number": 1, "question": "2+2?", "choices": ["3", "4"], "right": 1}}'
    assert json.loads(run("room", other, "friday", "call", ask).stdout) == {"question": 1}
    answer = b'{"answer": {"player": "ada", "question": 1, "choice": 1}}'
    output = run("room", at, "friday", "call", "-", "--idempotent", given=answer)
    assert output.stdout == b'{"right":true,"score":10,"again":false}\n'
    crashed = run("room", at, "friday", "call", '{"crash": {}}')
    assert (crashed.returncode, crashed.stdout) == (1, b"")
    assert b"friday" in crashed.stderr
    # The command runs in a new process, which reads the routing table from the cache.
    result = run_json("room", other, "friday")
    assert result["reply"]["scores"] == {"ada": 10}
    assert result["token"]["number"] == 2
    found = run_json("rooms", other)
    assert [(room["room"], room["node"]) for room in found["rooms"]] == [("friday", result["node"])]
    assert (found["names"], found["fine"]) == (1, True)
    assert run("rooms", at).returncode == 0
    assert run("room", at, "friday", "call", '{"dance": {}}').returncode == 2
    assert run("room", at, "friday", "close").returncode == 0
    assert run("room", other, "friday").returncode == 1


@pytest.mark.slow
def test_up_says_how_to_stop_it() -> None:
    with open_terminal(*COMMAND, "up", "1", job_control=True) as terminal:
        assert "n1" in terminal.see("Ctrl-C")
        terminal.type(b"\x03")
        assert terminal.exit_status() == 130
