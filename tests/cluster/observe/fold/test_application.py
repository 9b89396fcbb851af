"""Tests which messages the view keeps, and what it concludes about the ends of processes."""

from __future__ import annotations

import pytest
from msgspec import msgpack
from msgspec.structs import replace

from cluster.facts.node import FaultHealed, FaultInjected
from cluster.facts.observer import ProcessObserved, WritesAudited
from cluster.observe.fold.application import SHARE_MAX
from cluster.observe.fold.fold import fold
from cluster.observe.state.process_ends import ends_during_loss, ends_since
from cluster.observe.view.application import ApplicationView
from cluster.observe.view.model import ClusterView
from cluster.values.members import Address
from cluster.values.observer.process_messages import MessageOutcome
from cluster.values.observer.writes import FaultAudit, NodeAudit
from masterless.mix.data import fault_result
from tests.tui.observed_application import (
    CART,
    CLIENT,
    GLOBAL,
    N1,
    N3,
    SECOND_CART,
    STOCK,
    ObservedApplication,
)


@pytest.fixture
def app() -> ObservedApplication:
    return ObservedApplication()


def ends(app: ObservedApplication) -> list[tuple[str, str, str]]:
    return [(end.life.process.name, end.how, end.reason) for end in ends_since(app.view, 0)]


def test_a_flood_is_bounded_and_keeps_the_calls_around_the_fault(app: ObservedApplication) -> None:
    app.split()
    for number in range(3 * SHARE_MAX):
        app.send("cast", CLIENT, replace(SECOND_CART, name=f"{number}"), ":tick")
    app.count()
    kept = app.view.application.messages.values()
    assert len(kept) == SHARE_MAX + 3
    assert [each.problem for each in kept if each.message.receiver == CART] == ["", "lost"]


def test_rewinding_and_keyframes_give_the_same_view(app: ObservedApplication) -> None:
    app.split()
    app.heal_and_lose_writes()
    expected = app.view.application
    assert fold(ClusterView(), app.facts).application == expected
    assert msgpack.decode(msgpack.encode(expected), type=ApplicationView) == expected


@pytest.mark.parametrize(("outcome", "count"), [("late", 1), ("lost", 0)])
def test_a_kill_counts_only_when_it_is_delivered(
    app: ObservedApplication, outcome: MessageOutcome, count: int
) -> None:
    kill = app.send("exit", GLOBAL, CART, ":kill", held=True)
    assert ends(app) == []
    app.update(kill, outcome)
    assert ends(app) == [(":cart", "killed", "")] * count


def test_a_signal_that_can_be_trapped_proves_no_exit(app: ObservedApplication) -> None:
    app.send("exit", GLOBAL, CART, ":name_conflict")
    assert ends(app) == []
    app.list_names(STOCK)
    assert ends(app) == [(":cart", "unregistered", "")]
    app.send("down", replace(CART, name="", registry=""), CLIENT, ":normal")
    assert ends(app) == [(":cart", "exited", ":normal")]


def test_the_kill_of_another_process_at_the_same_time_is_no_cause(app: ObservedApplication) -> None:
    app.send("exit", GLOBAL, replace(CLIENT, node=N3), ":kill")
    app.send("down", CART, CLIENT, ":noproc")
    app.list_names(STOCK)
    assert ends(app) == [(":cart", "unregistered", "")]
    assert ends_since(app.view, 0)[0].signal is None


def test_a_process_on_a_paused_node_has_not_ended(app: ObservedApplication) -> None:
    app.report(ProcessObserved(N3, "paused", 1, Address("")))
    app.list_names(STOCK)
    app.list_names(SECOND_CART, STOCK)
    assert ends(app) == []
    assert app.view.application.lives[-1].is_duplicate
    app.report(ProcessObserved(N3, "running", 1, Address("")))
    app.list_names(CART, SECOND_CART, STOCK)
    assert ends(app) == []


def test_a_restarted_node_can_reuse_a_process_id(app: ObservedApplication) -> None:
    app.report(ProcessObserved(N3, "gone", 1, Address("")))
    app.list_names(STOCK)
    app.report(ProcessObserved(N3, "running", 2, Address("")))
    app.list_names(CART, STOCK)
    assert ends(app) == [(":cart", "node-stopped", "")]
    assert ends_since(app.view, 0)[0].restarted_on == (N3,)


def test_a_takeover_is_no_duplicate_although_the_old_name_is_listed(
    app: ObservedApplication,
) -> None:
    app.report(ProcessObserved(N3, "gone", 1, Address("")))
    app.list_names(CART, SECOND_CART, STOCK)
    assert ends_since(app.view, 0)[0].restarted_on == (N1,)


def test_a_loss_includes_the_exits_of_a_graceful_shutdown(app: ObservedApplication) -> None:
    app.send("down", CART, GLOBAL, ":shutdown")
    app.report(ProcessObserved(N3, "gone", 1, Address("")))
    app.report(FaultHealed("kill", N3))
    app.report(WritesAudited(20, lost=10))
    assert [end.reason for end in ends_during_loss(app.view)] == [":shutdown"]


def test_a_loss_lists_only_the_processes_that_ended_in_its_fault(app: ObservedApplication) -> None:
    app.send("down", STOCK, GLOBAL, ":badarg")
    app.split()
    app.heal_and_lose_writes()
    app.report(FaultInjected("kill", N1))
    app.report(ProcessObserved(N1, "gone", 1, Address("")))
    app.report(WritesAudited(500, lost=291))
    audit = FaultAudit("split", lost=291, nodes=(NodeAudit(N1),))
    (ended,) = fault_result(audit, 0, ends_during_loss(app.view)).ended_processes
    assert (ended.name, ended.node, ended.how) == (":cart", N3, "killed")
    assert (ended.signal, ended.signal_from, ended.restarted_on) == (":kill", ":global", ())
