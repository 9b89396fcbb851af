"""An exit status never means both "no" and "unknown"."""

from __future__ import annotations

import errno
from collections.abc import Iterator
from pathlib import Path

import pytest

import masterless
from cluster.config import ArchitectureName
from masterless import Simulation
from masterless.cli.text.flow import merge_pipeline_reports
from tests.masterless.cli.scenarios import quiz, stage_reply

pytestmark = pytest.mark.slow


@pytest.fixture
def cluster(monkeypatch: pytest.MonkeyPatch) -> Iterator[Simulation]:
    """Five simulated nodes, of which n1 receives the requests of every command."""
    with Simulation(5, seed=1) as simulation:
        monkeypatch.setattr(
            "cluster.client.sync_client.Client",
            lambda *_, **__: simulation.client("n1", retry_for=0),
        )
        yield simulation


def kv(*arguments: str) -> int:
    return masterless.main(["kv", *arguments, "--at", "127.0.0.1:1"])


def test_get_distinguishes_a_value_a_missing_key_and_siblings(cluster: Simulation) -> None:
    assert kv("get", "cart") == 1
    cluster.client("n1").put("cart", "milk")
    assert kv("get", "cart") == 0
    cluster.client("n1").put("cart", "tea", context="")
    assert kv("get", "cart") == 5


def test_get_never_calls_a_key_missing_that_is_behind_a_split(cluster: Simulation) -> None:
    cluster.split("n4", "n5")
    cluster.run(3)
    keys = [f"key{number}" for number in range(12)]
    for key in keys:
        cluster.client("n4").put(key, "milk", context="")
    assert {kv("get", key) for key in keys} == {3, 4}


def test_room_is_never_called_closed_while_it_is_behind_a_split(cluster: Simulation) -> None:
    def call(name: str) -> int:
        return masterless.main(["room", "127.0.0.1:1", name])

    assert call("friday") == 1
    cluster.split("n4", "n5")
    cluster.run(3)
    names = [f"room{number}" for number in range(12)]
    for name in names:
        cluster.client("n4").open_room(name)
    assert {call(name) for name in names} == {4}


def test_write_that_might_be_applied_differs_from_a_rejected_write(cluster: Simulation) -> None:
    cluster.split("n1")
    assert kv("put", "cart", "milk", "--no-replace") == 4
    cluster.run(3)
    assert kv("put", "cart", "milk", "--no-replace") == 3
    assert kv("delete", "cart") == 3


@pytest.mark.parametrize("architecture", ["majority", "failover"])
def test_refused_condition_is_a_definite_no(
    monkeypatch: pytest.MonkeyPatch, architecture: ArchitectureName
) -> None:
    with Simulation(3, seed=1, architecture=architecture) as simulation:
        client = simulation.client("n1")
        outdated = client.put("cart", "milk").context
        client.put("cart", "tea")
        monkeypatch.setattr(
            "cluster.client.sync_client.Client",
            lambda *_, **__: simulation.client("n1", retry_for=0),
        )
        assert kv("put", "cart", "ham", "--no-replace") == 1
        assert kv("put", "cart", "ham", "--context", outdated) == 1
        assert kv("delete", "cart", "--context", outdated) == 1
        assert kv("put", "cart", "ham", "--context", "typo") == 2


@pytest.mark.parametrize("error", [OSError(errno.EIO, "I/O error"), ZeroDivisionError()])
def test_error_of_get_is_not_a_missing_key(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], error: Exception
) -> None:
    def fail(_address: str) -> None:
        raise error

    monkeypatch.setattr("masterless.cli.commands.kv.connect", fail)
    assert kv("get", "cart") == 3
    assert capsys.readouterr().err


def test_rooms_are_unverified_while_a_node_is_dead(cluster: Simulation) -> None:
    assert masterless.main(["rooms", "127.0.0.1:1"]) == 0
    cluster.kill("n5")
    cluster.run(3)
    assert masterless.main(["rooms", "127.0.0.1:1"]) == 4


@pytest.mark.parametrize(("unread", "status"), [({}, 1), ({"n3": "a firewall"}, 4)])
def test_pipeline_on_a_node_that_might_be_running_is_unverified(
    monkeypatch: pytest.MonkeyPatch, unread: dict[str, str], status: int
) -> None:
    responses = {"n1": stage_reply(quiz(), "n1", 0), "n2": stage_reply(quiz(), "n2", 1), "n3": None}
    report = merge_pipeline_reports(responses) | {"unread": unread}
    monkeypatch.setattr("masterless.cli.commands.flow._fetch_pipelines", lambda _: report)
    assert masterless.main(["flow", "127.0.0.1:1", "--json"]) == status


def test_unreadable_recording_is_not_an_open_incident(tmp_path: Path) -> None:
    assert masterless.main(["incidents", str(tmp_path / "missing.rec")]) == 3
