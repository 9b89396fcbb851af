"""Tests of how the adapter reaches nodes: ports, IPv6, TLS, host aliases and its own node names."""

import asyncio
import socket
from contextlib import AsyncExitStack
from itertools import islice
from random import Random

import pytest

from cluster.observe.polling.registry import EngineError, without_secrets
from cluster.observe.sources.polled import open_adapter
from masterless.adapters.erlang.dist.identity import POOL_SIZE, cycle_caller_identities
from masterless.adapters.erlang.dist.port_mappers import registered_nodes
from masterless.adapters.erlang.dist.transport import Transport, parse_node_ports
from tests.masterless.adapters.erlang.beams import ERLANG, beams
from tests.masterless.adapters.erlang.connecting import HAS_TLS, issue, opened, start_node
from tests.masterless.adapters.erlang.fake import Fake, plain
from tests.masterless.adapters.erlang.polling import NAME, until, watched
from tests.support.loopback import free_port

needs_erlang = pytest.mark.skipif(not ERLANG, reason="Debian's erlang-base is not installed")


@pytest.mark.parametrize(
    ("text", "nodes"),
    [
        ("a@h,b@h:9100/", {"a@h": 0, "b@h": 9100}),
        ("a@h:1,a@h", {"a@h": 1}),
        ("a@::1,b@fd00::1:9100", {"a@::1": 0, "b@fd00::1:9100": 0}),
        ("a@[::1],b@[fd00::2]:9100", {"a@::1": 0, "b@fd00::2": 9100}),
    ],
)
def test_address_lists_nodes_with_optional_ports(text, nodes):
    assert parse_node_ports(text) == nodes
    assert without_secrets(f"erlang://{text}?epmd=1") == f"erlang://{text}"


@pytest.mark.parametrize("text", ["a@h:", "a@h:0", "a@h:x", "a@h:70000", "a@[::1", "a@[]:1"])
def test_invalid_host_or_port_is_rejected(text):
    with pytest.raises(ValueError, match="a@"):
        parse_node_ports(text)


@pytest.mark.parametrize("text", ["a:hunter2@h", "a:hun,ter2@h", "a:hun@ter2@h", "a@h,b:hunter2@h"])
def test_password_in_a_node_name_is_not_displayed(text):
    assert "ter2" not in without_secrets(f"erlang://{text}")


@pytest.mark.parametrize("option", ["port=0", "key=k", "cacert=missing", "check-hostname=maybe"])
def test_invalid_option_is_named_in_the_error(option, tmp_path):
    (tmp_path / "cookie").write_text("secret")
    with pytest.raises(EngineError, match=option.replace("=", "=|")):
        open_adapter(f"erlang://{NAME}?{option}&cookie-file={tmp_path}/cookie", lambda _: None)


def test_port_of_a_listed_node_is_tried_only_on_other_hosts():
    transport = Transport({"a@h1": 9100})
    assert [transport.guess_port(node) for node in ("a@h2", "b@h1")] == [9100, 0]


def test_names_come_from_the_same_small_pool_in_every_run():
    pools = [
        {i.name for i in islice(cycle_caller_identities(Random(n), "h"), 100)} for n in range(5)
    ]
    assert len(pools[0]) == POOL_SIZE
    assert all(pool == pools[0] for pool in pools)


async def test_adapter_reports_that_every_name_is_in_use():
    fake = Fake(NAME, plain(NAME))
    fake.status = b"alive"
    async with fake.up(), watched(fake) as adapter:
        poll = await until(adapter, lambda poll: bool(poll.silent))
    assert poll.failures == {NAME: "not-ready"}
    assert len(set(fake.callers)) == POOL_SIZE


def listing(*entries):
    return bytes(4) + "".join(f"name {name} at port {port}\n" for name, port in entries).encode()


def test_port_mapper_with_several_addresses_lists_each_node_once():
    names = listing(("a", 1), ("b", 2), ("rem", 3), ("d", 4))
    known = {"a@h1", "b@h2", "rem@laptop"}
    assert registered_nodes({"h1": names, "h2": names}, known) == {"a@h1", "b@h2", "d"}


def test_port_mappers_of_different_machines_are_kept_apart():
    responses = {"h1": listing(("a", 1)), "h2": listing(("a", 1), ("b", 2))}
    assert registered_nodes(responses, {"a@h1", "b@h2"}) == {"a@h1", "a@h2", "b@h2"}


@pytest.mark.slow
async def test_node_that_is_listed_under_two_hosts_is_counted_once():
    async with Fake(NAME, plain(NAME)).up() as fake, watched(fake, "n1@localhost", NAME) as adapter:
        poll = await until(adapter, lambda poll: bool(poll.rows))
    assert (list(poll.rows), poll.silent, poll.findings) == ([NAME], {}, ())


@pytest.mark.slow
@pytest.mark.real
@needs_erlang
async def test_nodes_without_epmd_are_discovered_and_their_exit_is_detected(tmp_path):
    names, port = ("app@127.0.0.1", "app@127.0.0.2"), free_port()
    async with beams(tmp_path) as cluster:
        cluster.epmd = free_port()
        first, second = await asyncio.gather(
            *(start_node(cluster, name, "-erl_epmd_port", str(port)) for name in names)
        )
        assert await first.evaluate(f"net_kernel:connect_node('{second.name}')") == "true"
        async with opened(f"{cluster.address(first.name)}&port={port}") as adapter:
            await until(adapter, lambda poll: len(poll.rows) == 2)
        async with opened(cluster.address(f"{first.name}:{port}")) as adapter:
            await until(adapter, lambda poll: len(poll.rows) == 2)
            second.process.kill()
            await until(adapter, lambda poll: poll.failures == {second.name: "refused"})


def has_ipv6():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return False
    return True


@pytest.mark.slow
@pytest.mark.real
@needs_erlang
@pytest.mark.skipif(not has_ipv6(), reason="the loopback interface has no IPv6 address")
async def test_node_with_an_ipv6_name_is_read(tmp_path):
    async with beams(tmp_path) as cluster:
        await start_node(cluster, "a@::1", "-proto_dist", "inet6_tcp")
        async with opened(cluster.address("a@[::1]")) as adapter:
            await until(adapter, lambda poll: list(poll.rows) == ["a@::1"])


@pytest.mark.slow
@pytest.mark.real
@needs_erlang
async def test_several_adapters_connect_at_once_with_names_from_the_pool(tmp_path):
    async with beams(tmp_path) as cluster, AsyncExitStack() as stack:
        node = await cluster.node(NAME)
        for _ in range(POOL_SIZE // 2):
            adapters = [
                await stack.enter_async_context(opened(cluster.address(NAME))) for _ in "ab"
            ]
            await asyncio.gather(*(until(a, lambda poll: bool(poll.rows)) for a in adapters))
        assert await node.evaluate("length(nodes(hidden))") == str(POOL_SIZE)


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.skipif(not HAS_TLS, reason="Debian's erlang-ssl is not installed")
async def test_tls_node_is_read_with_a_client_certificate_and_failures_are_explained(tmp_path):
    ca, _ = issue(tmp_path, "ca")
    server, server_key = issue(tmp_path, "server", issuer="ca")
    client, client_key = issue(tmp_path, "client", issuer="ca")
    other, other_key = issue(tmp_path, "other")
    settings = tmp_path / "tls.conf"
    settings.write_text(
        f'[{{server, [{{certfile, "{server}"}}, {{keyfile, "{server_key}"}}, '
        f'{{cacertfile, "{ca}"}}, {{verify, verify_peer}}, {{fail_if_no_peer_cert, true}}]}}].'
    )
    options = ("-proto_dist", "inet_tls", "-ssl_dist_optfile", str(settings))
    mismatched, identity = "n2@127.0.0.2", f"cacert={ca}&cert={client}&key={client_key}"
    async with beams(tmp_path) as cluster:
        port = free_port()
        await cluster.node(NAME, *options)
        await start_node(cluster, mismatched, *options, "-erl_epmd_port", str(port))
        address = cluster.address(NAME).replace("erlang:", "erlangs:")
        other_host = cluster.address(f"{mismatched}:{port}")
        for usable in (f"{address}&{identity}", f"{other_host}&{identity}&check-hostname=false"):
            async with opened(usable) as adapter:
                await until(adapter, lambda poll: bool(poll.rows))
        for unusable, advice in (
            (cluster.address(NAME), "erlangs://"),
            (address, "?cacert="),
            (f"{address}&cacert={ca}", "?cert="),
            (f"{address}&cacert={ca}&cert={other}&key={other_key}", "?cert="),
            (f"{other_host}&{identity}", "check-hostname=false"),
        ):
            async with opened(unusable) as adapter:
                poll = await until(adapter, lambda poll: bool(poll.silent))
            assert list(poll.failures.values()) == ["tls"], poll.silent
            assert advice in "".join(poll.silent.values())
