"""Tests that connecting to a cluster doesn't add masterless to the application's libring hash ring."""

import asyncio
import signal
from contextlib import asynccontextmanager
from random import Random

import pytest

from cluster.observe.fold.fold import fold
from cluster.observe.health.findings import assess_health
from cluster.observe.sources.polled import ExternalClusterSource
from cluster.observe.state.observed import ring_availability
from cluster.observe.view.model import ClusterView
from masterless.adapters.erlang import boot
from masterless.adapters.erlang.adapter import ErlangAdapter
from masterless.adapters.erlang.boot import parse_boot_progress
from masterless.adapters.erlang.client import CallOptions, ErlangNode
from masterless.adapters.erlang.dist.terms import Atom, ErlangRef
from masterless.adapters.erlang.rpc import calls
from tests.masterless.adapters.erlang.beams import ERLANG, beams
from tests.masterless.adapters.erlang.polling import MYSELF, until

pytestmark = [
    pytest.mark.real,
    pytest.mark.skipif(not ERLANG, reason="Debian's erlang-base is not installed"),
]
A, B = "a@127.0.0.1", "b@127.0.0.1"
RING = "'Elixir.HashRing.Managed'"
DEFAULT_BLACKLIST, OWN_BLACKLIST = "^(rem-|remsh)", "^debug"
LEFTOVER = "remsh-masterless-000a@10.0.0.9"
COUNT_CONNECTIONS = (
    "register(events, spawn(fun() -> net_kernel:monitor_nodes(true, [{node_type, hidden}]), "
    "timer:sleep(infinity) end))"
)
CONNECTIONS = "[up || {nodeup, _, _} <- element(2, process_info(whereis(events), messages))]"


class Application:
    """A group of Erlang nodes that can run a fake of the libring library."""

    def __init__(self, cluster, stand_ins):
        self.cluster = cluster
        self._options = ("-pa", str(stand_ins))

    async def node(self, name, *expressions):
        """Start a node that evaluates the expressions while it boots."""
        options = (*self._options, "-eval", ", ".join((COUNT_CONNECTIONS, *expressions)))
        return await self.cluster.node(name, *options, script_returns=True)

    async def restart_slowly(self, node):
        """Kill a node, and restart it with a boot that blocks until the test evaluates `boot !
        finish`.
        """
        node.process.kill()
        await node.process.wait()
        return await self.node(node.name, f"{RING}:await_boot()")

    @asynccontextmanager
    async def inspected(self, *names):
        adapter = ErlangAdapter([*names], self.cluster.epmd, self.cluster.cookie, Random(1))
        try:
            yield adapter
        finally:
            await adapter.close()

    async def client(self, name):
        """Return a client that has polled one node once."""
        clock = asyncio.get_running_loop().time
        options = CallOptions(self.cluster.epmd, self.cluster.cookie, Random(1), clock)
        client = ErlangNode(name, options)
        await client.poll()
        assert client.error_message == ""
        return client


@pytest.fixture
async def application(tmp_path, stand_ins, monkeypatch):
    monkeypatch.setattr("masterless.adapters.erlang.client.RETRY_S", 0.02)
    async with beams(tmp_path) as cluster:
        yield Application(cluster, stand_ins)


def new_ring(name="carts", node_type="visible", blacklist=OWN_BLACKLIST):
    return f'{RING}:new({name}, {node_type}, "{blacklist}")'


def members(name="carts"):
    return f"{RING}:nodes({name})"


def is_booting(poll):
    return any(finding.subcode == "booting" for finding in poll.findings)


# --- leaving a ring --------------------------------------------------------------------------------


@pytest.mark.slow
async def test_ring_with_the_default_blacklist_never_adds_the_inspector(application):
    node = await application.node(A, new_ring(node_type="all", blacklist=DEFAULT_BLACKLIST))
    async with application.inspected(A) as adapter:
        assert list((await adapter.look(250_000)).rows) == [A]
    assert await node.evaluate(f"{RING}:additions(carts)") == "1"


@pytest.mark.slow
async def test_inspector_leaves_a_ring_that_adds_it_and_stays_away(application):
    a, b = await asyncio.gather(*(application.node(n, new_ring(node_type="all")) for n in (A, B)))
    assert await a.evaluate(f"net_kernel:connect_node('{B}')") == "true"
    async with application.inspected(A) as adapter:
        for _ in range(5):
            assert not (await adapter.look(250_000)).rows
        assert adapter.failure.kind == "would-harm"
        assert all(
            word in adapter.failure.detail for word in ("carts", "node_blacklist", "node_whitelist")
        )
        await a.until("nodes(hidden)", "[]")
        assert [await node.evaluate(CONNECTIONS) for node in (a, b)] == ["[up]", "[]"]


@pytest.mark.slow
async def test_inspector_removes_only_its_own_name_from_rings_that_start_late(application):
    node = await application.node(A)
    libring = '{application, libring, [{vsn, "1.7.0"}]}'
    assert await node.evaluate(f"application:load({libring}), application:start(libring)") == "ok"
    rings = ("carts", "'Elixir.Shop.Stock'")
    async with application.inspected(A) as adapter:
        await until(adapter, lambda poll: A in poll.rows)
        add = f"{RING}:add_node(carts, '{LEFTOVER}')"
        assert await node.evaluate(", ".join((*map(new_ring, rings), add))) == "ok"
        poll = await until(adapter, lambda _: adapter.failure is not None)
        assert [finding.subcode for finding in poll.findings] == ["joined-hash-ring"]
        assert adapter.failure is not None
        assert "remove_node" not in adapter.failure.detail
        assert await node.evaluate(members()) == f"['{A}','{LEFTOVER}']"
        await node.until(members(rings[1]), f"['{A}']")


@pytest.mark.slow
@pytest.mark.smoke
async def test_name_is_removed_before_an_orderly_disconnection(application, monkeypatch):
    monkeypatch.setattr("masterless.adapters.erlang.hash_rings.WATCH_DISCONNECT", calls.NODES)
    node = await application.node(A)
    client = await application.client(A)
    assert await node.evaluate(f"{new_ring()}, length({members()})") == "2"
    await client.close()
    assert await node.evaluate(members()) == f"['{A}']"


@pytest.mark.parametrize("cause", ["lost", pytest.param("timeout", marks=pytest.mark.slow)])
async def test_name_is_removed_after_a_failed_connection(application, cause):
    node = await application.node(A)
    client = await application.client(A)
    add = f"{RING}:add_node(carts, '{LEFTOVER}')"
    assert await node.evaluate(f"{new_ring()}, {add}, length({members()})") == "3"
    if cause == "lost":
        await node.evaluate("[disconnect_node(N) || N <- nodes(hidden)]")
    else:
        node.process.send_signal(signal.SIGSTOP)
        async with asyncio.timeout(30):
            while not client.stuck:  # A busy machine can take a moment to stop all threads.
                await client.poll()
        node.process.send_signal(signal.SIGCONT)
    await node.until(members(), f"['{A}','{LEFTOVER}']")
    await client.close()
    await node.until(
        "[P || P <- processes(), node(element(2, process_info(P, group_leader))) =/= node()]", "[]"
    )


def test_only_the_inspectors_own_name_can_be_removed():
    reference = ErlangRef(MYSELF.node, 4, (1, 0, 0))
    assert calls.encode_call(
        calls.remove_from_ring_call(Atom("libring_x"), MYSELF.node), MYSELF, reference
    )
    with pytest.raises(calls.CallNotAllowedError):
        calls.encode_call(
            calls.remove_from_ring_call(Atom("libring_x"), LEFTOVER), MYSELF, reference
        )


@pytest.mark.slow
@pytest.mark.smoke
@pytest.mark.parametrize(
    ("ring", "shown"), [("carts", ":carts"), ("'Elixir.Shop'", ':"Elixir.Shop"')]
)
async def test_name_of_an_earlier_inspector_is_reported(application, monkeypatch, ring, shown):
    monkeypatch.setattr("masterless.adapters.erlang.elixir.health.checker.CONVERGES_US", 0)
    node = await application.node(A, new_ring(ring), f"{RING}:add_node({ring}, '{LEFTOVER}')")
    async with application.inspected(A) as adapter:
        (finding,) = (await until(adapter, lambda poll: bool(poll.findings))).findings
    assert (finding.subcode, finding.nodes) == ("ring-owner-inspector", (A,))
    assert f'HashRing.Managed.remove_node({shown}, :"{LEFTOVER}")' in finding.next_step
    assert await node.evaluate(members(ring)) == f"['{A}','{LEFTOVER}']"


@pytest.mark.slow
@pytest.mark.parametrize("cause", ["joined-hash-ring", "booting"])
async def test_chosen_disconnection_is_not_shown_as_an_outage(application, cause):
    node = await application.node(A, new_ring())
    source, view = ExternalClusterSource(application.cluster.address(A)), ClusterView()
    try:
        async with asyncio.timeout(45):
            while not view.observed.rings:
                view = fold(view, await source.poll_once())
                await asyncio.sleep(0.02)
            await (
                application.restart_slowly(node)
                if cause == "booting"
                else node.evaluate(new_ring("late"))
            )
            while cause not in [finding.subcode for finding in view.adapter_findings]:
                view = fold(view, await source.poll_once())
                await asyncio.sleep(0.02)
    finally:
        await source.close()
    state = ring_availability(view, source.polled_at, view.observed.rings[0].layout)
    assert (state.is_known, state.unserved.ranges) == (False, 0)
    assessment = assess_health(view, source.polled_at)
    assert (assessment.tone, [f.subcode for f in assessment.findings if f.alarm]) == (
        "warn",
        [cause],
    )


# --- waiting for a boot ----------------------------------------------------------------------------


@pytest.mark.slow
async def test_restarted_node_is_contacted_only_when_a_peer_confirms_its_boot(
    application, monkeypatch
):
    monkeypatch.setattr(boot, "BOOT_WAIT_S", 3_600.0)
    monkeypatch.setattr(boot, "READY_US", 0)
    a, b = await asyncio.gather(application.node(A), application.node(B))
    async with application.inspected(A, B) as adapter:
        await until(adapter, lambda poll: len(poll.rows) == 2)
        b = await application.restart_slowly(b)
        poll = await until(adapter, is_booting)
        assert poll.failures == {B: "would-harm"}
        assert await a.evaluate(f"net_kernel:connect_node('{B}')") == "true"
        await until(adapter, lambda p: any(f.subcode == "application-starting" for f in p.findings))
        assert await b.evaluate(CONNECTIONS) == "[]"
        await b.evaluate(f"{new_ring()}, boot ! finish")
        await until(adapter, lambda poll: B in poll.rows)
        assert await b.evaluate(members()) == f"['{A}','{B}']"


@pytest.mark.slow
async def test_node_without_peers_is_left_again_while_its_boot_continues(application, monkeypatch):
    monkeypatch.setattr(boot, "BOOT_WAIT_S", 1.0)
    node = await application.node(A)
    async with application.inspected(A) as adapter:
        await until(adapter, lambda poll: A in poll.rows)
        node = await application.restart_slowly(node)
        await until(adapter, is_booting)
        assert await node.evaluate(CONNECTIONS) == "[]"
        monkeypatch.setattr(boot, "READY_US", 0)
        await until(adapter, lambda poll: any(finding.alarm for finding in poll.findings))
        await node.until("nodes(hidden)", "[]")
        await node.evaluate(f"{new_ring()}, boot ! finish")
        await until(adapter, lambda poll: A in poll.rows)
        assert await node.evaluate(f"{RING}:additions(carts)") == "1"


@pytest.mark.slow
async def test_node_that_joins_while_it_boots_is_not_contacted(application):
    a, b = await asyncio.gather(application.node(A), application.node(B, f"{RING}:await_boot()"))
    async with application.inspected(A) as adapter:
        await until(adapter, lambda poll: A in poll.rows)
        assert await a.evaluate(f"net_kernel:connect_node('{B}')") == "true"
        await until(adapter, is_booting)
        assert await b.evaluate(CONNECTIONS) == "[]"
        await b.evaluate("boot ! finish")
        await until(adapter, lambda poll: B in poll.rows)


@pytest.mark.slow
async def test_reading_through_a_peer_never_connects_two_nodes(application):
    a, b = await asyncio.gather(application.node(A), application.node(B))
    client = await application.client(A)
    try:
        assert await client.read_boot_progress(B) is None
        assert await b.evaluate("nodes(connected)") == "[]"
        assert await a.evaluate(f"net_kernel:connect_node('{B}')") == "true"
        (relayed,) = await client.call([calls.relayed_boot_progress_call(B)])
        assert parse_boot_progress(relayed)[:3] == (False, False, ())
    finally:
        await client.close()
