"""What a write replaces if its context is outdated, and if the key has a typed value."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from msgspec.structs import replace

from cluster.client import operations
from cluster.client.protocol import REPEAT_HEADER, REPLACEABLE_HEADER, WRITE_ID_HEADER
from cluster.client.results import CONTEXT_HEADER
from cluster.config import DEMO, ORDERED_ARCHITECTURES, RECEIPTS_MAX
from cluster.sim.options import ARCHITECTURES
from masterless import Client, RequestError, Simulation

ANY_STATUS = range(200, 600)
ordered = pytest.mark.parametrize("architecture", ORDERED_ARCHITECTURES)


def start(architecture: str, **limits: int) -> Simulation:
    config = replace(DEMO, data=replace(DEMO.data, **limits))
    cluster = Simulation(3, seed=1, architecture=architecture, config=config)
    cluster.client(retry_for=20).put("ready", "yes")
    return cluster


def status_of(client: Client, method: str, headers: dict[str, str]) -> int:
    body = b"mine" if method == "PUT" else b""
    return client.request(method, "/kv/k", body, headers, accept=ANY_STATUS).status


def after_next_read(monkeypatch: pytest.MonkeyPatch, action: Callable[[], object]) -> None:
    """Run an action between the read and the write of the next plain put or delete."""
    get = operations.get

    def get_and_act(*arguments, **options):
        result = yield from get(*arguments, **options)
        monkeypatch.setattr(operations, "get", get)
        action()
        return result

    monkeypatch.setattr(operations, "get", get_and_act)


@ordered
def test_outdated_context_fails_on_every_node(architecture):
    cluster = start(architecture)
    for client in map(cluster.client, cluster.nodes):
        outdated = client.put("k", "milk").context
        current = client.put("k", "milk,tea", context=outdated).context
        for context in (outdated, ""):
            with pytest.raises(RequestError) as put:
                client.put("k", "milk,jam", context=context)
            with pytest.raises(RequestError) as delete:
                client.delete("k", context=context)
            assert put.value.kind == delete.value.kind == "condition-failed"
            for method in ("PUT", "DELETE"):
                assert status_of(client, method, {CONTEXT_HEADER: context}) == 412
        assert client.get("k").text == "milk,tea"
        assert client.delete("k", context=current).siblings == 0


@ordered
def test_key_without_a_value_accepts_the_context_of_its_read_and_an_empty_one(architecture):
    client = start(architecture).client()
    client.delete("k", context=client.get("k").context)
    client.put("k", "first", context=client.get("k").context)
    client.delete("k")
    client.put("k", "second", context=client.get("k").context)
    client.delete("k")
    client.put("k", "third", context="")
    assert client.get("k").text == "third"


@ordered
def test_put_without_a_context_replaces_the_value(architecture):
    client = start(architecture).client()
    client.put("k", "old")
    assert status_of(client, "PUT", {}) == 200
    assert client.get("k").text == "mine"


def test_context_and_explicit_condition_must_both_hold():
    client = start("majority").client()
    outdated = client.put("k", "old").context
    current = client.put("k", "new").context
    for context, tag in ((outdated, f'"{current}"'), (current, f'"{outdated}"'), (outdated, "*")):
        assert status_of(client, "PUT", {CONTEXT_HEADER: context, "If-Match": tag}) == 412
    assert status_of(client, "PUT", {CONTEXT_HEADER: current, "If-Match": f'"{current}"'}) == 200


def test_unknown_mark_is_rejected():
    assert status_of(start("masterless").client(), "PUT", {REPLACEABLE_HEADER: "1"}) == 400


@ordered
def test_plain_put_and_delete_succeed_under_contention(architecture, monkeypatch):
    cluster = start(architecture)
    client, rival = cluster.client("n2"), cluster.client("n3")
    for _ in ("absent", "present"):
        after_next_read(monkeypatch, lambda: rival.put("k", "theirs"))
        client.put("k", "mine")
        assert client.get("k").text == "mine"
    after_next_read(monkeypatch, lambda: rival.put("k", "theirs"))
    client.delete("k")
    assert not client.get("k")


@pytest.mark.parametrize("architecture", ARCHITECTURES)
def test_plain_delete_of_an_absent_key_keeps_a_concurrent_write(architecture, monkeypatch):
    client = start(architecture).client()
    after_next_read(monkeypatch, lambda: client.put("k", "theirs"))
    assert client.delete("k").siblings == 1
    assert client.get("k").text == "theirs"


@ordered
@pytest.mark.parametrize("method", ["PUT", "DELETE"])
@pytest.mark.slow
def test_repeat_of_an_applied_write_succeeds_under_a_new_master(architecture, method):
    cluster = start(architecture)
    context = cluster.client().put("k", "old").context
    headers = {CONTEXT_HEADER: context, WRITE_ID_HEADER: "one"}
    assert status_of(cluster.client(), method, headers) == 200
    cluster.client().put("k", "later")
    for node in cluster.nodes:
        cluster.run(1)
        cluster.kill(node)
        cluster.run(5)
        client = cluster.client(next(name for name in cluster.nodes if name != node))
        assert status_of(client, method, headers) == 200
        assert status_of(client, method, {**headers, REPEAT_HEADER: "60000"}) == 200
        assert client.get("k").text == "later"
        cluster.start(node)
        cluster.run(5)


@ordered
@pytest.mark.parametrize("method", ["PUT", "DELETE"])
def test_repeat_whose_receipt_is_gone_has_an_unknown_outcome(architecture, method):
    client = start(architecture, archived_receipts_max=0).client()
    headers = {CONTEXT_HEADER: client.put("k", "old").context, WRITE_ID_HEADER: "one"}
    assert status_of(client, method, headers) == 200
    for number in range(RECEIPTS_MAX + 2):
        client.put("k", str(number))
    assert status_of(client, method, headers) == 503


@pytest.mark.parametrize("architecture", ARCHITECTURES)
def test_plain_put_keeps_a_typed_value_unless_it_is_told_to_replace_it(architecture):
    client = start(architecture).client()
    client.increment("k", 5)
    with pytest.raises(RequestError) as raised:
        client.put("k", "text")
    assert (raised.value.kind, raised.value.code) == ("rejected", "does not fit")
    assert client.get("k").json() == 5
    client.put("k", "text", replace=True)
    assert client.get("k").text == "text"


@pytest.mark.parametrize("architecture", ARCHITECTURES)
def test_plain_put_keeps_a_typed_value_that_its_read_has_missed(architecture, monkeypatch):
    client = start(architecture).client()
    after_next_read(monkeypatch, lambda: client.increment("k", 5))
    with pytest.raises(RequestError) as raised:
        client.put("k", "text")
    assert raised.value.code == "does not fit"
    assert client.get("k").json() == 5


@pytest.mark.slow
def test_plain_put_keeps_a_typed_sibling():
    cluster = start("masterless")
    cluster.split("n1")
    cluster.run(5)
    cluster.client("n1").put("k", "text", context="", w=1)
    cluster.client("n2").increment("k", 5)
    cluster.heal()
    cluster.run(10)
    with pytest.raises(RequestError) as raised:
        cluster.client().put("k", "merged")
    assert raised.value.code == "does not fit"
    assert len(cluster.client().get("k").values) == 2
