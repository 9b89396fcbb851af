"""Tests the inspection of an application on real Erlang nodes that run fake Elixir libraries."""

import re
from time import monotonic

import pytest

from cluster.observe.rings.phash2 import libring_position
from cluster.observe.rings.ring_ranges import owners_of, range_index_at
from tests.masterless.adapters.erlang.beams import ERLANG
from tests.masterless.adapters.erlang.polling import until

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,
    pytest.mark.skipif(not ERLANG, reason="Debian's erlang-base is not installed"),
]
A, B = "a@127.0.0.1", "b@127.0.0.1"
BOTH_ALIVE = f"#{{'{A}' => alive, '{B}' => alive}}"
FOREVER = "fun() -> timer:sleep(infinity) end"


async def on_both(shop, expression):
    for node in (shop.a, shop.b):
        assert await node.evaluate(expression) == "ok"


async def settled(shop):
    return await until(shop.adapter, lambda poll: not poll.unsettled and len(poll.rows) == 2)


def subcodes(poll):
    return {finding.subcode for finding in poll.findings if finding.alarm}


async def first_alarm(shop):
    return (await until(shop.adapter, lambda poll: bool(subcodes(poll)))).findings[0]


def suggested_command(finding):
    match = re.fullmatch(r".*?run (.*\)) (there|on \S+)", finding.next_step)
    assert match
    return match[1]


async def test_healthy_application_fills_every_view(shop):
    await on_both(shop, f"shop:horde({BOTH_ALIVE}, any), shop:pubsub(2, 2), shop:cart(node())")
    await shop.a.evaluate(
        f"shop:ring(['{A}', '{B}']), global:register_name({{job, 1}}, whereis(rex))"
    )
    await shop.b.evaluate(f"shop:ring(['{B}', '{A}'])")
    await settled(shop)
    poll = await until(
        shop.adapter,
        lambda poll: (
            len(poll.rows) == 2 and sum(bool(p.restarted_by) for p in poll.named_processes) == 2
        ),
    )
    assert (subcodes(poll), poll.skipped_checks) == (set(), ())
    row = poll.rows[A]
    assert {group.name: group.members for group in row.groups} == dict.fromkeys(
        ("Shop.Carts", "Shop.Registry", "Shop.PubSub 1", "Shop.PubSub 2"), (A, B)
    )
    assert {(p.registry, p.name, p.node, p.restarted_by) for p in poll.named_processes} == {
        (":global", "{:job, 1}", A, ""),
        ("Shop.Registry", f':"{A}"', A, "Shop.Carts"),
        ("Shop.Registry", f':"{B}"', B, "Shop.Carts"),
    }
    assert dict(row.extras)["Horde Shop.Carts"] == "2 members (a, b); 1 child here"
    layout = row.rings["carts"]
    assert layout == poll.rows[B].rings["carts"]
    (owner,) = owners_of(layout, range_index_at(layout, libring_position(b"cart-7")))
    assert f"'{owner}'" == await shop.a.evaluate(
        "#{ring := Tree} = ets:lookup_element(libring_carts, ring, 2), element(2, gb_trees:next("
        'gb_trees:iterator_from(erlang:phash2(<<"cart-7">>, 4294967295), Tree)))'
    )


async def test_traffic_counts_the_messages_and_bytes_of_each_peer(shop):
    before = (await settled(shop)).rows[A].traffic
    assert list(before) == [B]
    await shop.a.evaluate(f"[{{none, '{B}'}} ! <<0:8000>> || _ <- lists:seq(1, 500)], ok")
    expected = before[B].messages_sent + 500
    poll = await until(
        shop.adapter,
        lambda poll: A in poll.rows and poll.rows[A].traffic[B].messages_sent >= expected,
    )
    assert 500_000 < poll.rows[A].traffic[B].bytes_sent - before[B].bytes_sent < 600_000


async def test_libraries_that_disagree_are_reported(shop):
    await on_both(shop, "shop:horde(#{node() => alive}, any), shop:cart(1), shop:ring([node()])")
    await shop.a.evaluate("shop:pubsub(1, 1)")
    await shop.b.evaluate("shop:pubsub(4, 4)")
    expected = {"horde-members-differ", "name-runs-twice", "pubsub-pools-differ", "rings-differ"}
    assert subcodes(await settled(shop)) == expected


async def test_supervisor_without_a_quorum_is_reported(shop):
    statuses = "#{node() => alive, 'x@127.0.0.1' => dead, 'y@127.0.0.1' => dead}"
    await shop.a.evaluate(f"shop:horde({statuses}, 'Elixir.Horde.UniformQuorumDistribution')")
    assert subcodes(await settled(shop)) == {"horde-no-quorum", "horde-member-absent"}


async def test_horde_server_that_hangs_without_callers_is_called_only_once(shop):
    await on_both(shop, f"shop:horde({BOTH_ALIVE}, any)")
    await shop.b.evaluate(f"spawn(shop, run, ['Elixir.Shop.Carts', {FOREVER}])")
    finding = await first_alarm(shop)
    assert (finding.subcode, finding.nodes) == ("server-hung", (B,))
    assert "timer,sleep" in await shop.b.evaluate(suggested_command(finding))
    poll = await until(shop.adapter, lambda poll: not poll.unsettled and bool(poll.skipped_checks))
    assert [check.nodes for check in poll.skipped_checks] == [(B,)]
    queue = "process_info(whereis('Elixir.Shop.Carts'), message_queue_len)"
    assert await shop.b.evaluate(queue) == "{message_queue_len,1}"


async def test_supervisor_whose_child_never_starts_is_reported(shop):
    await on_both(shop, f"shop:horde({BOTH_ALIVE}, any)")
    await shop.a.evaluate(f"spawn(shop, child, [{FOREVER}])")
    finding = await first_alarm(shop)
    assert (finding.subcode, finding.nodes) == ("supervisor-hung", (A,))
    assert "timer,sleep" in await shop.a.evaluate(suggested_command(finding))


@pytest.mark.parametrize(
    "other",
    ["right", f"rpc:call('{B}', erlang, whereis, [right])", f"{{right, '{B}'}}"],
    ids=["local", "remote", "remote-name"],
)
async def test_deadlock_with_one_caller_is_reported_and_the_advice_ends_it(shop, other):
    await on_both(shop, "shop:server(left), shop:server(right)")
    call_back = f"fun() -> shop:run({{left, '{A}'}}, fun() -> ok end) end"
    await shop.a.evaluate(f"spawn(shop, run, [left, fun() -> shop:run({other}, {call_back}) end])")
    finding = await first_alarm(shop)
    assert finding.subcode == "deadlock"
    assert await shop.a.evaluate(suggested_command(finding)) == "true"
    await until(shop.adapter, lambda poll: not subcodes(poll))


async def test_busy_servers_that_make_progress_are_not_reported(shop):
    await on_both(shop, f"shop:horde({BOTH_ALIVE}, any), shop:server(busy)")
    pause = "fun() -> timer:sleep(150) end"
    loop = f"fun Loop() -> shop:run(busy, {pause}), Loop() end"
    await shop.a.evaluate(f"[spawn({loop}) || _ <- [1, 2, 3]]")
    # As in a failover, the Horde server starts many children while it handles one message.
    restarts = f"fun() -> [shop:child({pause}) || _ <- lists:seq(1, 20)] end"
    await shop.b.evaluate(f"spawn(shop, run, ['Elixir.Shop.Carts', {restarts}])")

    def is_done(poll):
        assert subcodes(poll) == set()
        extras = dict(poll.rows[B].extras) if B in poll.rows else {}
        return "20 children" in extras.get("Horde Shop.Carts", "")

    await until(shop.adapter, is_done)


async def test_registry_that_is_too_large_is_reported_as_not_checked(shop, monkeypatch):
    monkeypatch.setattr("masterless.adapters.erlang.elixir.names.NAMES_MAX", 1)
    await on_both(shop, f"shop:horde({BOTH_ALIVE}, any), shop:cart(1), shop:cart(2)")
    poll = await settled(shop)
    assert [check.nodes for check in poll.skipped_checks] == [(A, B)]
    assert poll.named_processes == ()


async def test_node_that_shuts_down_slowly_is_not_reported_as_hung(shop):
    application = "{application, shop, [{mod, {shop, []}}]}"
    await on_both(shop, f"application:load({application}), application:start(shop)")
    await shop.b.evaluate("init:stop()")
    deadline = monotonic() + 6

    def has_ended(poll):
        assert subcodes(poll) == set()
        return monotonic() > deadline and B in poll.rows

    await until(shop.adapter, has_ended)


@pytest.mark.parametrize(
    ("gate", "call"),
    [("gate", "enter"), (f"{{gate, '{B}'}}", "enter"), ("gate", "doze")],
    ids=["local", "remote", "hibernating"],
)
async def test_state_machine_that_postpones_all_calls_is_reported(shop, gate, call):
    await on_both(shop, "gate:start()")
    await shop.a.evaluate(f"gate:callers({gate}, {call}, 60)")
    host = shop.a if gate == "gate" else shop.b
    (finding,) = (await settled(shop)).findings
    assert (finding.subcode, finding.nodes) == ("calls-postponed", (host.name,))
    assert "60 calls" in finding.cause
    assert await host.evaluate(suggested_command(finding)) == "{closed,[]}"
    await host.evaluate("gen_statem:cast(gate, open)")
    await until(shop.adapter, lambda poll: not subcodes(poll))


async def test_deferred_replies_are_normal_and_a_few_postponed_calls_are_unverified(shop):
    await on_both(shop, "gate:start(), gate:callers(gate, wait, 60)")
    await shop.b.evaluate("gate:callers(gate, enter, 2)")
    poll = await settled(shop)
    assert (subcodes(poll), [check.nodes for check in poll.skipped_checks]) == (set(), [(B,)])
    assert await shop.a.evaluate("persistent_term:get(queries)") == "1"


async def test_state_machine_is_not_queried_without_a_caller_or_if_it_is_large(shop, monkeypatch):
    await on_both(shop, "gate:start(), monitor(process, gate), ok")
    monkeypatch.setattr("masterless.adapters.erlang.elixir.state_machines.MACHINE_BYTES_MAX", 100)
    await shop.b.evaluate("gate:callers(gate, enter, 60)")
    assert [check.nodes for check in (await settled(shop)).skipped_checks] == [(B,)]
    await on_both(shop, "persistent_term:get(queries, ok)")


async def test_presence_pools_separate_schemas_and_unread_registries_are_reported(shop):
    await shop.a.evaluate("'Elixir.Phoenix.Tracker':boot(64)")
    await shop.b.evaluate("'Elixir.Phoenix.Tracker':boot(128)")
    await on_both(shop, "application:load({application, syn, []}), application:start(syn)")
    await on_both(shop, "mnesia:start(), {atomic, ok} = mnesia:create_table(logins, []), ok")
    poll = await settled(shop)
    assert {(finding.subcode, finding.alarm) for finding in poll.findings} == {
        ("tracker-pools-differ", True),
        ("mnesia-never-joined", False),
    }
    assert [(check.subject, check.nodes) for check in poll.skipped_checks] == [
        ("syn", (A, B)),
        ("the presences", (B,)),
    ]


async def test_presences_that_are_not_replicated_are_reported(shop, monkeypatch):
    monkeypatch.setattr("masterless.adapters.erlang.elixir.monitor.READY_US", 0)
    tracker = "'Elixir.Phoenix.Tracker'"
    await on_both(shop, f"{tracker}:boot(2), {tracker}:track('{A}', 30), ok")
    await shop.a.evaluate(f"{tracker}:track('{A}', 45), {tracker}:track('gone@host', 5)")
    (finding,) = (await settled(shop)).findings
    assert (finding.subcode, finding.nodes) == ("presences-differ", (A, B))
    await shop.b.evaluate(f"{tracker}:track('{A}', 45)")
    await until(shop.adapter, lambda poll: not subcodes(poll))
