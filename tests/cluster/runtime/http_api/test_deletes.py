"""What each form of `DELETE /kv/KEY` removes, and that no accepted write locks a key."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.client.protocol import REPEAT_HEADER, REPLACEABLE_HEADER, WRITE_ID_HEADER
from cluster.client.results import CONTEXT_HEADER
from cluster.config import DEMO, ORDERED_ARCHITECTURES, RECEIPTS_MAX
from cluster.runtime.http_api.routes_kv import encode_context_header
from cluster.sim.options import ARCHITECTURES
from masterless import Client, RequestError, Simulation

ANY_STATUS = range(200, 600)
HEADER_CHARACTERS_MAX = 1_600


def start(architecture="masterless", nodes=3, **limits) -> Simulation:
    config = replace(DEMO, data=replace(DEMO.data, **limits))
    cluster = Simulation(nodes, seed=1, architecture=architecture, config=config)
    cluster.client(retry_for=20).put("ready", "yes")
    return cluster


def delete(client: Client, headers=None, path="/kv/k"):
    return client.request("DELETE", path, b"", headers, accept=ANY_STATUS)


def invented_context(prefix: str, entries: int) -> str:
    return encode_context_header(
        {f"{prefix}.{index}".ljust(30, "x"): 1 for index in range(entries)}
    )


@pytest.mark.parametrize("architecture", ARCHITECTURES)
def test_plain_delete_removes_every_value(architecture):
    cluster = start(architecture)
    for client in map(cluster.client, cluster.nodes):
        client.put("k", "a")
        client.request("PUT", "/kv/k", b"b")
        response = delete(client)
        assert (response.status, response.json()["siblings"]) == (200, 0)
        assert not client.get("k")


def test_plain_delete_fails_if_it_cannot_read_the_key():
    cluster = start()
    cluster.client().put("k", "a", w=3)
    cluster.split("n1")
    cluster.run(5)
    isolated = cluster.client("n1", retry_for=0)
    response = delete(isolated, path="/kv/k?w=1")
    assert (response.status, response.json().get("may_still_land")) == (503, None)
    assert isolated.get("k", r=1).text == "a"


@pytest.mark.parametrize("architecture", ARCHITECTURES)
def test_empty_context_deletes_nothing(architecture):
    cluster = start(architecture)
    cluster.client().put("k", "unseen")
    for node in cluster.nodes:
        client = cluster.client(node)
        for empty in ("", "gA=="):
            response = delete(client, {CONTEXT_HEADER: empty, REPLACEABLE_HEADER: "any"})
            assert (response.status, response.json()["siblings"]) == (200, 1)
            status = delete(client, {CONTEXT_HEADER: empty}).status
            assert status == (412 if architecture in ORDERED_ARCHITECTURES else 200)
        assert client.get("k").text == "unseen"


@pytest.mark.parametrize("architecture", ARCHITECTURES)
def test_write_id_without_a_context_is_rejected_if_the_key_has_a_value(architecture):
    cluster = start(architecture)
    for node in cluster.nodes:
        client = cluster.client(node)
        assert delete(client, {WRITE_ID_HEADER: node}).status == 200
        written = client.put("k", "unseen")
        response = delete(client, {WRITE_ID_HEADER: node})
        assert (response.status, response.json()["error"]) == (400, "bad header")
        read = client.get("k")
        assert (read.text, read.context) == ("unseen", written.context)
        client.delete("k")


@pytest.mark.parametrize("architecture", ARCHITECTURES)
@pytest.mark.parametrize("marks", [{}, {REPLACEABLE_HEADER: "any"}])
def test_repeated_delete_never_removes_a_later_write(architecture, marks):
    # Without an archive, the later writes displace the receipt, as they do after a change of master.
    client = start(architecture, archived_receipts_max=0).client()
    context = client.put("k", "old").context
    headers = {WRITE_ID_HEADER: "one", CONTEXT_HEADER: context, **marks}
    assert delete(client, headers).status == 200
    for number in range(RECEIPTS_MAX + 2):
        client.put("k", str(number))
        if number in (0, RECEIPTS_MAX + 1):
            delete(client, headers)
            assert client.get("k").text == str(number)


@pytest.mark.parametrize("architecture", ARCHITECTURES)
def test_repeat_of_a_lost_delete_keeps_a_later_write(architecture):
    client = start(architecture).client()
    context = client.put("k", "old").context
    client.put("k", "later", context=context)
    repeat = {WRITE_ID_HEADER: "one", CONTEXT_HEADER: context, REPEAT_HEADER: "5"}
    delete(client, repeat)
    delete(client, {**repeat, REPLACEABLE_HEADER: "any"})
    assert client.get("k").text == "later"


def test_master_deletes_the_current_value_for_a_replaceable_context():
    client = start("majority").client()
    context = client.put("k", "old").context
    for number in range(RECEIPTS_MAX + 2):
        client.put("k", str(number))
    headers = {WRITE_ID_HEADER: "one", CONTEXT_HEADER: context, REPLACEABLE_HEADER: "any"}
    assert delete(client, headers).json()["siblings"] == 0


def test_context_fits_in_a_header_and_still_replaces_every_value():
    client = start().client()
    for prefix in "abc":
        written = client.put("k", prefix, context=invented_context(prefix, 300))
    read = client.get("k")
    assert max(len(written.context), len(read.context)) <= HEADER_CHARACTERS_MAX

    written = client.put("k", "merged", context=read.context)
    assert (written.siblings, written.response.status) == (1, 200)
    assert client.put("k", "again", context=written.context).siblings == 1
    unchanged = {"If-None-Match": client.get("k").response.header("ETag")}
    assert client.request("GET", "/kv/k", b"", unchanged, accept=ANY_STATUS).status == 304
    client.delete("k")
    assert not client.get("k")


@pytest.mark.slow
@pytest.mark.parametrize("is_plain", [True, False])
def test_key_can_be_deleted_after_a_merge_has_exceeded_every_limit(is_plain):
    cluster = start(nodes=5, siblings_max=2)
    for node in cluster.nodes[1:]:
        cluster.split(node)
    cluster.run(5)
    for node in cluster.nodes:
        cluster.client(node).put("k", node, context=invented_context(node, 1_000), w=1)
    cluster.heal()
    client = cluster.client()
    cluster.run(30)
    assert len(client.get("k", r=3).values) == 5

    with pytest.raises(RequestError) as raised:
        client.delete("k", context=invented_context("more", 1))
    assert raised.value.code == "context too long"
    response = delete(client) if is_plain else client.delete("k").response
    assert response.status == 200
    assert not client.get("k")


def test_put_that_is_sent_twice_reports_the_one_value_that_a_read_returns():
    client = start().client("n1")
    context = client.put("k", "a").context
    assert [client.put("k", "b", context=context).siblings for _ in range(2)] == [1, 1]
    assert client.get("k").text == "b"


def test_highest_counter_in_a_context_does_not_lock_the_key():
    client = start().client("n1")
    client.put("k", "a")
    (actor,) = client.request("GET", "/kv/k?here=1").json()["context"]
    client.put("k", "b", context=encode_context_header({actor: 2**53 - 2**32}))
    assert client.put("k", "c").siblings == 1
    assert client.delete("k").siblings == 0


@pytest.mark.parametrize("key", [".", ".."])
def test_key_that_a_url_cannot_name_is_not_written(key):
    client = start().client()
    for write in (lambda: client.put(key, "a"), lambda: client.increment(key)):
        with pytest.raises(RequestError) as raised:
            write()
        assert raised.value.code == "reserved key"
    assert client.delete(key).siblings == 0
