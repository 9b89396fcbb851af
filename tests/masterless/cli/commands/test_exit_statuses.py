"""An exit status never means both "no" and "unknown"."""

from __future__ import annotations

import errno
from collections.abc import Iterator

import pytest

import masterless
from masterless import Simulation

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


def test_write_that_might_be_applied_differs_from_a_rejected_write(cluster: Simulation) -> None:
    cluster.split("n1")
    assert kv("put", "cart", "milk", "--no-replace") == 4
    cluster.run(3)
    assert kv("put", "cart", "milk", "--no-replace") == 1


@pytest.mark.parametrize("error", [OSError(errno.EIO, "I/O error"), ZeroDivisionError()])
def test_error_of_get_is_not_a_missing_key(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], error: Exception
) -> None:
    def fail(_address: str) -> None:
        raise error

    monkeypatch.setattr("masterless.cli.commands.kv.connect", fail)
    assert kv("get", "cart") == 3
    assert capsys.readouterr().err
