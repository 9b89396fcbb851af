"""Tests of the public Python API on a simulated cluster and on a recorded session."""

from __future__ import annotations

import signal
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, get_args

import pytest

import masterless
from cluster.config import ArchitectureName
from masterless import ClusterError, ConflictError, RequestError, Simulation
from tests.cluster.client.support import ROOT, refusing_address


@pytest.fixture(scope="module")
def client() -> masterless.Client:
    return Simulation(3).client()


@pytest.mark.slow
def test_second_put_replaces_the_first(client: masterless.Client) -> None:
    client.put("a/b ü", b"1")
    assert client.put("a/b ü", b"").siblings == 1
    result = client.get("a/b ü")
    assert (bool(result), result.value) == (True, b"")
    client.delete("a/b ü")
    result = client.get("a/b ü")
    assert (bool(result), result.value, result.values) == (False, None, ())


def test_value_does_not_choose_between_siblings(client: masterless.Client) -> None:
    context = client.put("k", b"0").context
    client.put("k", b"1", context=context)
    client.put("k", b"2", context=context)
    with pytest.raises(ConflictError) as raised:
        _ = client.get("k").value
    assert sorted(raised.value.values) == [b"1", b"2"]
    client.put("k", b"3", context=raised.value.context)
    assert client.get("k").value == b"3"


def test_typed_values_are_read_as_json(client: masterless.Client) -> None:
    client.increment("counter", 3)
    client.increment("counter", -1)
    result = client.get("counter")
    assert (result.type, result.json(), result.value) == ("counter", 2, b"2")
    assert client.get("no counter").json(default=0) == 0


def test_closed_room_is_not_found(client: masterless.Client) -> None:
    opened = client.open_room("quiz")
    assert client.call_room("quiz", {"scores": {}}).token == opened.token
    client.close_room("quiz")
    with pytest.raises(RequestError) as raised:
        client.call_room("quiz", {"scores": {}})
    assert raised.value.kind == "not-found"


def test_conditional_write_fails_after_another_write() -> None:
    client = Simulation(3, architecture="majority").client()
    client.put("k", b"0", if_absent=True)
    context = client.get("k").context
    client.put("k", b"1", context=context, if_unchanged=True)
    with pytest.raises(RequestError) as raised:
        client.delete("k", context=context, if_unchanged=True)
    assert (raised.value.kind, client.get("k").value) == ("condition-failed", b"1")


def test_response_has_the_content_type_of_the_value(client: masterless.Client) -> None:
    client.put("page", "<p>", content_type="text/html")
    assert client.get("page").response.header("Content-Type") == "text/html"
    assert client.increment("views").response.header("Content-Type") == "application/json"


@pytest.mark.slow
def test_threads_lose_no_acknowledged_increment() -> None:
    client = Simulation(3).client()
    start = threading.Barrier(3)

    def increment_often(key: str) -> None:
        start.wait()
        for _ in range(100):
            client.increment(key)

    interval = sys.getswitchinterval()
    sys.setswitchinterval(1e-5)
    try:
        with ThreadPoolExecutor(3) as threads:
            list(threads.map(increment_often, ["k"] * 3))
    finally:
        sys.setswitchinterval(interval)
    assert client.get("k").json() == 300


@pytest.mark.slow
def test_ctrl_c_in_room_code_reaches_the_caller() -> None:
    class Echo(masterless.JsonRoom):
        name = "echo"

        def handle_call(self, state: Any, message: Any, room: masterless.RoomContext) -> Any:
            if message == "interrupt":
                signal.default_int_handler(signal.SIGINT, None)
            return message

    client = Simulation(3, rooms=[Echo]).client()
    client.open_room("a", "echo")
    with pytest.raises(KeyboardInterrupt):
        client.call_room("a", "interrupt")
    assert client.call_room("a", 1).value == 1


@pytest.mark.slow
def test_same_seed_gives_the_same_run() -> None:
    def digest(seed: int) -> str:
        simulation = Simulation(3, seed=seed)
        simulation.pause("n1")
        simulation.client(timeout=0.5).put("k", b"v")
        simulation.resume("n1")
        return simulation.digest()

    assert digest(1) == digest(1) != digest(2)


@pytest.mark.slow
def test_status_reports_a_dead_node_until_it_restarts() -> None:
    simulation = Simulation(4)
    assert simulation.status().healthy
    simulation.kill("n3")
    with pytest.raises(ClusterError) as raised:
        simulation.kill("n3")
    assert raised.value.kind == "not-running"
    simulation.run(3)
    status = simulation.status()
    assert not status.healthy
    assert any(finding.alarm and "n3" in finding.nodes for finding in status.findings)
    simulation.start("n3")
    assert simulation.add() == "n5"
    simulation.wait_until_ready()
    assert simulation.status().healthy


@pytest.mark.parametrize("architecture", get_args(ArchitectureName))
def test_two_nodes_become_ready_and_survive_a_pause(architecture: ArchitectureName) -> None:
    simulation = Simulation(2, architecture=architecture)
    simulation.client().put("k", b"v")
    simulation.pause("n2")
    # Pause n2 for so long that a cluster with a fixed master removes it, which leaves the master
    # as the only member.
    simulation.run(4)
    simulation.resume("n2")
    simulation.wait_until_ready()
    assert simulation.client().get("k").value == b"v"


@pytest.mark.slow
def test_recording_has_facts_and_a_status(tmp_path: Path) -> None:
    with masterless.Recording(
        str(ROOT / "tests/cluster/observe/recording/killed-n3.rec")
    ) as recording:
        assert isinstance(next(recording.facts()), masterless.Fact)
        assert [incident.subject for incident in recording.status().incidents] == ["n3"]
        assert recording.status(0).incidents == ()
    with pytest.raises(ValueError):  # noqa: PT011
        recording.status()
    (tmp_path / "text").write_text("not a recording")
    with pytest.raises(ValueError, match=str(tmp_path)):
        masterless.Recording(tmp_path / "text")


@pytest.mark.parametrize("scheme", ["", "serf://"])
async def test_inspect_raises_if_no_node_responds(scheme: str) -> None:
    with refusing_address() as address, pytest.raises(RequestError) as raised:
        masterless.inspect(scheme + address)
    assert raised.value.kind == "unreachable"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("architecture", "wiped"), [("failover", "n1"), ("failover", "n3"), ("primary", "n1")]
)
def test_wiped_node_that_starts_alone_rejoins_its_peers(
    architecture: ArchitectureName, wiped: str
) -> None:
    with Simulation(3, seed=1, architecture=architecture) as simulation:
        simulation.client().increment("c", 1)
        simulation.run(2)
        for node in simulation.nodes:
            simulation.kill(node)
        simulation.wipe(wiped)
        simulation.start(wiped)
        simulation.run(5)
        simulation.client(wiped).increment("c", 10)
        simulation.kill(wiped)
        simulation.start(wiped)
        for node in simulation.nodes:
            if node != wiped:
                simulation.start(node)
        simulation.run(10)
        assert [simulation.client(node).get("c").json() for node in simulation.nodes] == [11] * 3
