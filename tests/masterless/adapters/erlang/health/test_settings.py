"""Tests of the comparison of settings between nodes."""

import re

import pytest

from masterless.adapters.erlang.diagnoses import DIAGNOSES
from masterless.adapters.erlang.runtime_state import TickSettings
from tests.masterless.adapters.erlang.beams import ERLANG, beams
from tests.masterless.adapters.erlang.connecting import opened
from tests.masterless.adapters.erlang.polling import until
from tests.masterless.adapters.erlang.rabbitmq.brokers import MQ2
from tests.masterless.adapters.erlang.rabbitmq.recorded import findings_for, replay
from tests.masterless.adapters.erlang.scenarios import ALL, A, B, changed, diagnose, nodes

USUAL = nodes(*ALL, ticks=TickSettings(60), prevents_overlaps=True, is_expected=True)


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({}, []),
        ({"ticks": None, "prevents_overlaps": None}, []),
        ({"ticks": TickSettings(6)}, [("ticks-too-rare", "affected")]),
        ({"ticks": TickSettings(600)}, [("ticks-too-rare", "affected")]),
        ({"ticks": TickSettings(21)}, [("ticks-too-rare", "affected")]),
        ({"ticks": TickSettings(31)}, [("tick-times-differ", "none")]),
        ({"ticks": TickSettings(600, intensity=40)}, [("tick-times-differ", "none")]),
        ({"ticks": TickSettings(90)}, [("tick-times-differ", "none")]),
        ({"ticks": TickSettings(6), "is_expected": False}, [("tick-times-differ", "none")]),
        ({"prevents_overlaps": False}, [("overlap-prevention-differs", "none")]),
        ({"prevents_overlaps": False, "is_expected": False}, []),
        ({"prevents_overlaps": False, "connects_all": False}, []),
    ],
)
def test_different_setting_is_an_alarm_only_if_it_breaks_connections(fields, expected):
    _, findings = diagnose(changed(USUAL, B, **fields))
    assert [(each.subcode, DIAGNOSES.effect_of(each)) for each in findings] == expected
    for finding in findings:
        assert B in finding.nodes
        assert finding.alarm == (finding.subcode == "ticks-too-rare")


@pytest.mark.parametrize("time_s", [4, 600])
def test_change_in_progress_is_a_notice_that_advises_the_other_nodes(time_s):
    _, (finding,) = diagnose(changed(USUAL, B, ticks=TickSettings(time_s, is_changing=True)))
    assert (finding.alarm, {*finding.nodes}) == (False, {*ALL} - {B})
    assert f"set_net_ticktime({time_s})" in finding.next_step


def test_change_on_one_node_does_not_hide_the_drops_between_other_nodes():
    states = changed(USUAL, B, ticks=TickSettings(60, is_changing=True))
    _, (finding,) = diagnose(changed(states, A, ticks=TickSettings(6)))
    assert (finding.subcode, finding.nodes) == ("ticks-too-rare", (A,))


@pytest.mark.parametrize(("state", "expected"), [("healthy", [(MQ2,)]), ("khepri_healthy", [])])
async def test_partition_handling_is_compared_only_with_mnesia(state, expected):
    answers = await replay(state)
    broker = answers[MQ2].broker._replace(partition_handling="autoheal")
    findings = findings_for(changed(answers, MQ2, broker=broker))
    assert [each.nodes for each in findings] == expected
    assert all(DIAGNOSES.effect_of(each) == "none" and not each.alarm for each in findings)


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.skipif(not ERLANG, reason="Debian's erlang-base is not installed")
async def test_suggested_call_ends_the_alarm_about_tick_times(tmp_path):
    async with beams(tmp_path) as cluster:
        a = await cluster.node("a@127.0.0.1", "-kernel", "net_ticktime", "16")
        b = await cluster.node("b@127.0.0.1")
        assert await a.evaluate(f"net_kernel:connect_node('{b.name}')") == "true"
        async with opened(cluster.address(a.name, b.name)) as adapter:
            (finding,) = (await until(adapter, lambda poll: bool(poll.findings))).findings
            assert (finding.subcode, finding.nodes) == ("ticks-too-rare", (a.name,))
            call = re.search(r"net_kernel:\S+", finding.next_step)[0]
            assert await a.evaluate(call) == "change_initiated"
            await until(adapter, lambda poll: not poll.findings)


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.skipif(not ERLANG, reason="Debian's erlang-base is not installed")
async def test_shorter_tick_time_is_no_alarm_during_its_transition(tmp_path):
    async with beams(tmp_path) as cluster:
        a, b = await cluster.node("a@127.0.0.1"), await cluster.node("b@127.0.0.1")
        assert await a.evaluate(f"net_kernel:connect_node('{b.name}')") == "true"
        assert await a.evaluate("net_kernel:set_net_ticktime(4, 600)") == "change_initiated"
        async with opened(cluster.address(a.name, b.name)) as adapter:
            (finding,) = (await until(adapter, lambda poll: bool(poll.findings))).findings
            assert (finding.alarm, finding.nodes) == (False, (b.name,))
            call = re.search(r"net_kernel:\S+", finding.next_step)[0]
            assert await b.evaluate(call) == "change_initiated"
            await until(adapter, lambda poll: not poll.findings)
