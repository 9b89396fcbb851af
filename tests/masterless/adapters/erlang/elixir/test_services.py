"""Tests of the detection of shared services that disappear from a node."""

import pytest

from masterless.adapters.erlang.dist.terms import Atom, Pid
from masterless.adapters.erlang.elixir.health.checker import CONVERGES_US, ApplicationHealthChecker
from masterless.adapters.erlang.elixir.horde import HordeState
from masterless.adapters.erlang.elixir.pubsub import PubSubState
from masterless.adapters.erlang.elixir.rings import TEMPLATE
from masterless.adapters.erlang.elixir.state import ApplicationState
from tests.masterless.adapters.erlang.beams import ERLANG
from tests.masterless.adapters.erlang.polling import until

A, B = "a@h", "b@h"
SHOP = frozenset({"shop"})
HORDE = HordeState(Atom("Elixir.Carts"), Pid(Atom(A), 1, 0, 1), True, follows_nodes=True)
SERVICES = {
    "chat": {"scopes": frozenset({"chat"})},
    "Elixir.Carts": {"hordes": {"Carts": HORDE}},
    "Elixir.Bus": {"pubsubs": {"Bus": PubSubState({}, frozenset(), frozenset())}},
    "Elixir.Presence": {"trackers": {"Presence": 1}},
    "libring_carts": {"rings": {"carts": TEMPLATE}},
}
WITHOUT = ApplicationState(
    frozenset(), applications=SHOP, versions={"shop": "1.0"}, registered=frozenset({"rex"})
)


def running(process):
    return WITHOUT._replace(registered=frozenset({process}), **SERVICES[process])


def findings_after(*polls):
    """Return the findings once the last pair of states of a and b has lasted long enough.

    The state None stands for a node that doesn't respond.
    """
    checker = ApplicationHealthChecker()
    for number, (a, b) in enumerate((*polls, polls[-1]), start=1):
        states = {A: a}
        if b is not None:
            states = {
                A: a._replace(connected=frozenset({B})),
                B: b._replace(connected=frozenset({A})),
            }
        findings, _ = checker.check(states, set(), number * CONVERGES_US)
    return [(each.subcode, each.nodes) for each in findings]


@pytest.mark.parametrize("process", SERVICES)
def test_service_is_reported_until_it_returns(process):
    both, one = (running(process),) * 2, (running(process), WITHOUT)
    assert findings_after(both, one) == [("shared-service-stopped", (B,))]
    assert findings_after(both, one, both) == []


CHAT = running("chat")
RESTARTED = WITHOUT._replace(creation=2)
HARMLESS = {
    "never ran there": [(CHAT, WITHOUT)],
    "never shared": [(CHAT, WITHOUT), (WITHOUT, WITHOUT)],
    "started again on one node": [(CHAT, CHAT), (WITHOUT, WITHOUT), (CHAT, WITHOUT)],
    "restart": [(CHAT, CHAT), (CHAT, RESTARTED), (CHAT, CHAT._replace(creation=2))],
    "not read yet": [(CHAT, CHAT), (CHAT, WITHOUT._replace(registered=frozenset()))],
    "shutdown": [(CHAT, CHAT), (CHAT, WITHOUT._replace(is_changing=True))],
    "application stopped": [
        (CHAT, CHAT),
        (CHAT, CHAT._replace(applications=frozenset())),
        (CHAT, WITHOUT._replace(applications=frozenset())),
    ],
}


@pytest.mark.parametrize("case", HARMLESS)
def test_absence_with_another_explanation_is_not_reported(case):
    assert findings_after(*HARMLESS[case]) == []


def test_failure_that_spreads_stays_reported():
    findings = findings_after((CHAT, CHAT), (CHAT, WITHOUT), (CHAT, WITHOUT), (WITHOUT, WITHOUT))
    assert {nodes for _, nodes in findings} == {(A,), (B,)}


@pytest.mark.parametrize(
    ("restarted", "subcode"),
    [
        (RESTARTED, "shared-service-missing"),
        (RESTARTED._replace(is_new=True), "shared-service-not-started"),
        (RESTARTED._replace(versions={"shop": "2.0"}), "shared-service-not-started"),
    ],
)
def test_service_that_a_restart_lost_is_an_alarm_unless_a_deploy_explains_it(restarted, subcode):
    assert findings_after((CHAT, CHAT), (CHAT, None), (CHAT, restarted)) == [(subcode, (B,))]


def test_alarm_follows_the_notice_about_a_new_node_without_a_gap():
    checker = ApplicationHealthChecker()
    a, new = CHAT._replace(connected=frozenset({B})), RESTARTED._replace(is_new=True)
    for number, b in enumerate((CHAT, new, new, RESTARTED), start=1):
        states = {A: a, B: b._replace(connected=frozenset({A}))}
        findings, _ = checker.check(states, set(), number * CONVERGES_US)
    assert [each.subcode for each in findings] == ["shared-service-missing"]


GONE_EVERYWHERE = {
    "at once": [(CHAT, CHAT), (WITHOUT, WITHOUT)],
    "rolling deploy": [(CHAT, CHAT), *[(CHAT, RESTARTED)] * 3, (RESTARTED, RESTARTED)],
}


@pytest.mark.parametrize("case", GONE_EVERYWHERE)
def test_service_that_no_node_runs_any_longer_is_mentioned_for_a_while(case):
    polls = GONE_EVERYWHERE[case]
    assert findings_after(*polls) == [("shared-service-gone", ())]
    assert findings_after(*polls, *[polls[-1]] * 75) == []


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.skipif(not ERLANG, reason="Debian's erlang-base is not installed")
async def test_killed_pg_scope_is_reported_on_real_nodes(shop):
    for node in (shop.a, shop.b):
        assert await node.evaluate("element(1, pg:start(chat))") == "ok"
    await until(shop.adapter, lambda poll: len(poll.rows) == 2 and not poll.unsettled)
    await shop.b.evaluate("exit(whereis(chat), kill)")
    (finding,) = (await until(shop.adapter, lambda poll: bool(poll.findings))).findings
    assert (finding.subcode, finding.nodes) == ("shared-service-stopped", (shop.b.name,))
    await shop.b.evaluate("pg:start(chat)")
    await until(shop.adapter, lambda poll: not poll.findings)
