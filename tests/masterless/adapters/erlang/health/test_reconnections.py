"""Tests of the detection of connections that drop between polls."""

import asyncio

import pytest

from masterless.adapters.erlang.health import reconnections
from masterless.adapters.erlang.health.checker import ErlangHealthChecker
from masterless.adapters.erlang.runtime_state import TickSettings
from tests.masterless.adapters.erlang.beams import ERLANG, beams
from tests.masterless.adapters.erlang.connecting import opened
from tests.masterless.adapters.erlang.polling import until
from tests.masterless.adapters.erlang.scenarios import ALL, ALL_RESPOND, A, B, C, changed, nodes

SECOND = 1_000_000
START = 10_000 * SECOND
needs_erlang = pytest.mark.skipif(not ERLANG, reason="Debian's erlang-base is not installed")


def cluster(ids, **fields):
    """Return a connected cluster in which a has the connection IDs `ids`."""
    return changed(nodes(*ALL, **{"started_at": 1} | fields), A, connection_ids=ids)


def watch(state_at, seconds):
    """Poll every second, and return the subcodes and nodes of the findings at each time."""
    checker, history = ErlangHealthChecker(), {}
    for second in range(seconds):
        now = START + second * SECOND
        findings, _ = checker.check(state_at(second), ALL_RESPOND, frozenset(), now)
        history[second] = [(each.subcode, each.nodes) for each in findings]
    return history


def test_alarm_lasts_from_the_third_drop_until_the_connection_is_calm():
    history = watch(lambda second: cluster({B: min(second // 8, 5), C: 0}), 80)
    alarms = [second for second, findings in history.items() if findings]
    assert alarms == list(range(24, 70))
    assert history[28] == [("connections-unstable", (A, B))]


def test_drops_two_seconds_apart_are_counted_separately():
    history = watch(lambda second: cluster({B: min(second // 2, 3)}), 7)
    assert history[6] == [("connections-unstable", (A, B))]


def test_node_that_all_unstable_connections_share_is_named():
    history = watch(lambda second: cluster({B: second // 8, C: second // 8}), 30)
    assert history[28] == [("connections-unstable", (A,))]


HARMLESS = {
    "restarts": lambda second: changed(cluster({B: second // 8}), B, started_at=second // 8),
    "one drop with several attempts": lambda second: cluster({B: min(second, 4)}),
    "long outages": lambda second: cluster({} if second % 16 else {B: second}),
    "connections on demand": lambda second: cluster({B: second // 8}, connects_all=False),
}


@pytest.mark.parametrize("case", HARMLESS)
def test_other_reconnections_raise_no_alarm(case):
    assert not any(watch(HARMLESS[case], 60).values())


def test_tick_times_explain_the_drops():
    def state_at(second):
        states = cluster({B: second // 8}, ticks=TickSettings(60), is_expected=True)
        return changed(states, A, ticks=TickSettings(6))

    assert watch(state_at, 30)[28] == [("ticks-too-rare", (A,))]


@pytest.mark.parametrize(
    ("age_s", "uptime_s", "is_mentioned"),
    [(20, 1_000, True), (400, 1_000, False), (20, 10, False), (20, 50, False), (-1, 1_000, False)],
)
def test_first_poll_mentions_a_recent_loss_unless_a_node_restarted(age_s, uptime_s, is_mentioned):
    states = changed(cluster({}), C, loss_times={(A, B): START - age_s * SECOND})
    states = changed(states, B, started_at=START - uptime_s * SECOND)
    assert watch(lambda _: states, 1)[0] == [("reconnected", (A, B))] * is_mentioned


@pytest.mark.parametrize(("age_s", "is_mentioned"), [(5, True), (15, False)])
def test_new_node_that_lost_an_older_peer_proves_a_drop(age_s, is_mentioned):
    states = changed(cluster({}), C, loss_times={(B, A): START - age_s * SECOND})
    states = changed(states, A, started_at=START - 11 * SECOND)
    states = changed(states, B, started_at=START - 10 * SECOND)
    assert watch(lambda _: states, 1)[0] == [("reconnected", (A, B))] * is_mentioned


@pytest.mark.real
@pytest.mark.slow
@needs_erlang
async def test_drops_between_polls_are_found_on_real_nodes(tmp_path, monkeypatch):
    monkeypatch.setattr(reconnections, "SAME_DROP_US", 0)
    async with beams(tmp_path) as group:
        a, b, c = await asyncio.gather(*(group.node(f"{n}@127.0.0.1") for n in "abc"))
        peers = f"['{b.name}', '{c.name}']"
        connect = f"[net_kernel:connect_node(N) || N <- {peers}], global:sync()"
        drop = f"disconnect_node('{b.name}'), timer:sleep(200), {connect}"
        address = group.address(a.name, b.name, c.name)

        async def has_finding_after_drop(subcode, poll):
            if any(each.subcode == subcode for each in poll.findings):
                return True
            await a.evaluate(f"{drop}, timer:sleep(1000)")
            return False

        await a.evaluate(connect)
        async with asyncio.timeout(45):
            async with opened(address) as adapter:
                is_unstable = False
                while not is_unstable:
                    poll = await adapter.look(250_000)
                    is_unstable = await has_finding_after_drop("connections-unstable", poll)
            is_mentioned = False
            while not is_mentioned:
                async with opened(address) as adapter:
                    poll = await until(adapter, lambda poll: len(poll.rows) == 3)
                is_mentioned = await has_finding_after_drop("reconnected", poll)
