"""Tests of the read that precedes `kv delete`."""

from __future__ import annotations

import pytest

import masterless
from masterless import Simulation


@pytest.mark.slow
@pytest.mark.parametrize("size", [3, 5])
def test_delete_reads_fewer_replicas_only_as_a_last_resort(monkeypatch, capsys, size: int) -> None:
    def delete(key: str, *options: str) -> tuple[int, bool]:
        """Return the exit status, and whether the command printed a warning or an error."""
        status = masterless.main(["kv", "delete", key, "--at", "127.0.0.1:1", "--json", *options])
        return status, bool(capsys.readouterr().err)

    with Simulation(size, seed=1) as cluster:
        monkeypatch.setattr(
            "masterless.cli.commands.kv.connect", lambda _: cluster.client("n1", retry_for=0)
        )
        client = cluster.client("n1")
        client.put("cart", "milk")
        assert delete("cart", "-w", "1") == (0, False)

        for name in cluster.nodes[1:]:
            cluster.kill(name)
        cluster.run(3)
        for key in "abcdefgh":
            client.put(key, "milk", w=1)
            with pytest.raises(masterless.RequestError):
                client.delete(key)
            assert delete(key, "-w", "1") == (0, True)
            assert not client.get(key, r=1)


@pytest.mark.slow
@pytest.mark.parametrize("size", [3, 5])
def test_delete_of_a_key_that_no_reachable_node_has_fails(size: int) -> None:
    with Simulation(size, seed=1) as cluster:
        cluster.split("n1")
        cluster.run(3)
        for key in "abcdefgh":
            cluster.client("n2").put(key, "milk")
            with pytest.raises(masterless.RequestError):
                cluster.client("n1", retry_for=0).delete(key, w=1)
        cluster.heal()
        cluster.run(10)
        for key in "abcdefgh":
            assert cluster.client("n1").get(key).value == b"milk"


@pytest.mark.slow
@pytest.mark.parametrize("w", [1, 2])
def test_delete_fails_if_its_read_reaches_no_replica(monkeypatch, w: int) -> None:
    with Simulation(5, seed=1) as cluster:
        monkeypatch.setattr(
            "cluster.client.sync_client.Client", lambda *_, **__: cluster.client("n1", retry_for=0)
        )
        client = cluster.client("n1", retry_for=0)
        keys = [f"key{number}" for number in range(40)]
        contexts = {key: client.put(key, "milk", w=3).context for key in keys}

        # Two fallback nodes remain, so a write of every key still succeeds.
        for name in ("n3", "n4", "n5"):
            cluster.kill(name)
        cluster.run(1.5)
        key = next(key for key in keys if not is_readable(client, key))
        command = ["kv", "delete", key, "--at", "127.0.0.1:1", "-w", str(w)]
        assert masterless.main(command) == 3
        with pytest.raises(masterless.RequestError) as raised:
            client.delete(key, w=w)
        assert raised.value.kind == "unavailable"

        assert masterless.main([*command, "--context", ""]) == 3

        # A delete with the context of a read needs no further read.
        assert masterless.main([*command, "--context", contexts[key]]) == 0


def is_readable(client: masterless.Client, key: str) -> bool:
    try:
        client.get(key, r=1)
    except masterless.RequestError:
        return False
    return True


def test_delete_that_leaves_a_value_fails(monkeypatch) -> None:
    with Simulation(3, seed=1) as cluster:
        client = cluster.client("n1")
        monkeypatch.setattr("masterless.cli.commands.kv.connect", lambda _: cluster.client("n1"))
        stale = client.put("cart", "milk").context
        client.put("cart", "tea", context=stale)
        command = ["kv", "delete", "cart", "--at", "127.0.0.1:1"]
        assert masterless.main([*command, "--context", stale]) == 1
        assert masterless.main(command) == 0
        assert not client.get("cart")
