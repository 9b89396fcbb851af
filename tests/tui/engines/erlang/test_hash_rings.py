"""Inspecting a cluster must not give the inspector a share of the application's hash ring."""

import asyncio
from time import monotonic

import pytest

from tests.tui.engines.erlang.beams import ERLANG, beams
from tui.fold.fold import fold
from tui.sources.polled import ForeignSource, poll_once
from tui.view.model import ClusterView

pytestmark = [
    pytest.mark.real,
    pytest.mark.skipif(not ERLANG, reason="Debian's erlang-base is not installed"),
]
N1, N2 = "n1@127.0.0.1", "n2@127.0.0.1"
LIBRING_DEFAULT = "^(rem-|remsh)"
CUSTOM_BLACKLIST = "^debug"
RING = """
Parent = self(),
spawn(fun() ->
    ets:new(libring_carts, [named_table]),
    net_kernel:monitor_nodes(true, [{node_type, all}]),
    Add = fun(Node, Members) ->
        case re:run(atom_to_list(Node), "BLACKLIST") of
            nomatch -> ets:update_counter(libring_carts, additions, 1, {additions, 0}),
                       [Node | Members];
            _ -> Members
        end
    end,
    Loop = fun(Loop, Members) ->
        ets:insert(libring_carts, {ring, #{nodes => Members}}),
        receive
            {nodeup, Node, _} -> Loop(Loop, Add(Node, Members));
            {nodedown, Node, _} -> Loop(Loop, Members -- [Node])
        end
    end,
    First = lists:foldl(Add, [], [node() | nodes(connected)]),
    ets:insert(libring_carts, {ring, #{nodes => First}}),
    register(libring_carts, self()),
    Parent ! started,
    Loop(Loop, First)
end),
receive started -> ok end
"""
"""A process that follows node events and stores its members the way libring 1.7 does."""
ADDITIONS = "ets:lookup_element(libring_carts, additions, 2)"


async def start_ring(node, blacklist):
    assert await node.does(" ".join(RING.replace("BLACKLIST", blacklist).split())) == "ok"


async def test_ring_with_the_default_blacklist_never_adds_the_inspector(tmp_path):
    async with beams(tmp_path) as cluster:
        node = await cluster.node(N1)
        await start_ring(node, LIBRING_DEFAULT)
        view, _, error = await poll_once(cluster.address(N1), 0.0)
        assert (list(view.nodes), error) == ([N1], "")
        assert await node.does(ADDITIONS) == "1"


async def test_inspector_leaves_a_ring_that_adds_it_and_stays_away(tmp_path, monkeypatch):
    monkeypatch.setattr("tui.engines.erlang.client.RETRY_S", 0.0)
    async with beams(tmp_path) as cluster:
        first, second = await asyncio.gather(cluster.node(N1), cluster.node(N2))
        assert await first.does(f"net_kernel:connect_node('{N2}')") == "true"
        for node in (first, second):
            await start_ring(node, CUSTOM_BLACKLIST)
        source, view = ForeignSource(cluster.address(N1)), ClusterView()
        try:
            for _ in range(5):
                view = fold(view, await source.look())
            assert not view.nodes
            assert source.failure is not None
            assert source.failure.kind == "would-harm"
            assert "carts" in source.trouble
            await first.until("nodes(hidden)", "[]")
            assert await first.does(ADDITIONS) == "3"  # n1, n2 and one connection
            assert await second.does(ADDITIONS) == "2"
        finally:
            await source.close()


async def test_inspector_leaves_a_ring_that_starts_while_it_is_connected(tmp_path):
    async with beams(tmp_path) as cluster:
        node = await cluster.node(N1)
        libring = '{application, libring, [{vsn, "1.7.0"}]}'
        assert await node.does(f"application:load({libring}), application:start(libring)") == "ok"
        source = ForeignSource(cluster.address(N1))
        try:
            view = fold(ClusterView(), await source.look())
            assert list(view.nodes) == [N1]
            await start_ring(node, CUSTOM_BLACKLIST)
            deadline = monotonic() + 10
            while not source.trouble:
                assert monotonic() < deadline
                view = fold(view, await source.look())
                await asyncio.sleep(0.02)
            await node.until("nodes(hidden)", "[]")
            assert [finding.code for finding in view.troubles] == ["nobody-reports"]
        finally:
            await source.close()
