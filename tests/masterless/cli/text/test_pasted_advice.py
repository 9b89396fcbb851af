"""Tests that a shell and the program's own parser accept the commands in advice."""

from __future__ import annotations

import re
import shlex

import pytest
from msgspec.structs import replace

from cluster.client.errors import ClientError
from cluster.observe.health.advice import advice_steps, operator_advice
from cluster.observe.sources.live import with_access
from cluster.observe.view.model import ClusterView
from cluster.observe.wording.commands import own_command
from cluster.protocol.inputs import ForgetCommand
from cluster.util.program import PROGRAM
from masterless import parser
from tests.system.truth.drill.cluster import DrillCluster, Vantage
from tests.system.truth.drill.watch import Scenario, WatchedCluster
from tests.system.truth.runs.late_observer import Schedule
from tui.scene import Scene
from tui.tabs.registry import paint_screen

ALL = Vantage("all")


def commands_in(view: ClusterView, now: int, *start: str) -> list[list[str]]:
    """Return the words of each advised command that begins with `start`."""
    quoted = re.findall("`([^`]+)`", " ".join(operator_advice(view, now)))
    return [words for words in map(shlex.split, quoted) if tuple(words[: len(start)]) == start]


def after(
    *steps: tuple[str, ...], nodes: int = 5, architecture: str = "masterless"
) -> DrillCluster:
    cluster = DrillCluster(Schedule((), nodes, architecture))
    for step in steps:
        cluster.do(*step)
    cluster.simulation.run(3)
    return cluster


@pytest.mark.slow
def test_forget_names_a_running_node_and_is_not_the_first_step() -> None:
    cluster = after(("kill", "n1"), ("kill", "n4"))
    view = cluster.view_from(ALL)
    ((_, *arguments),) = commands_in(view, cluster.now, PROGRAM, "forget")
    assert arguments == ["forget", "--at", view.nodes["n2"].window, "n1", "n4"]
    steps = advice_steps(view, cluster.now)
    assert (steps[0].is_destructive, steps[-1].is_destructive) == (False, True)
    screen = paint_screen("overview", Scene(view, cluster.now), 120, 36)
    assert all(line.count("`") % 2 == 0 for line in screen.lines())


@pytest.mark.slow
@pytest.mark.parametrize(
    ("nodes", "hidden", "is_filled"),
    [(5, "n4 n5", True), (5, "n1 n2 n3", False), (4, "n3 n4", False)],
)
def test_forget_has_an_address_only_on_the_side_of_most_members(nodes, hidden, is_filled) -> None:
    cluster = after(("split", *hidden.split()), nodes=nodes)
    cluster.settle()
    view = cluster.view_from(Vantage("own side", frozenset(hidden.split())))
    (words,) = commands_in(view, cluster.now, PROGRAM, "forget")
    assert (words[3] != "ADDRESS") == is_filled


@pytest.mark.slow
def test_an_address_keeps_tls_and_is_omitted_behind_a_forwarded_port(monkeypatch) -> None:
    monkeypatch.setenv("MASTERLESS_TLS", "1")
    monkeypatch.setenv("MASTERLESS_TOKEN", "top-secret")
    cluster = after(("kill", "n5"))
    view = cluster.view_from(ALL)
    for is_forwarded, address in ((False, f"https://{view.nodes['n1'].window}"), (True, "ADDRESS")):
        reached = with_access(view, is_forwarded=is_forwarded)
        assert commands_in(reached, cluster.now, PROGRAM) == [
            [PROGRAM, "forget", "--at", address, "n5"]
        ]


@pytest.mark.parametrize("name", ["n1", "-n1", "--yes", "a b; $(c)"])
def test_a_name_reaches_the_command_unchanged(name) -> None:
    command = own_command("forget", "--at", "[::1]:7500", operands=[name])
    assert "'[::1]:7500'" in command
    arguments = shlex.split(command.strip("`"))[1:]
    parsed = parser(arguments, PROGRAM).parse_args(arguments)
    assert (parsed.nodes, parsed.at, parsed.yes) == ([name], "[::1]:7500", False)


@pytest.mark.slow
@pytest.mark.parametrize("hidden", ["", "n3"])
def test_the_advice_to_copy_keys_lists_them_on_the_losing_master(hidden) -> None:
    cluster = after(("split", "n3"), nodes=3, architecture="failover")
    cluster.simulation.run(3)
    view = cluster.view_from(Vantage("own side", frozenset(hidden.split())))
    assert commands_in(view, cluster.now, PROGRAM, "kv") == [
        [PROGRAM, "kv", "list", "--here", "--at", view.nodes["n3"].window]
    ]


@pytest.mark.slow
@pytest.mark.long
def test_a_node_that_only_sends_gets_its_port_and_the_firewall() -> None:
    cluster = WatchedCluster(Scenario("none"))
    for peer in ("n1", "n2", "n4", "n5"):
        cluster.world.network.set_link_loss(peer, "n3", 1)
    for _ in range(3):
        cluster.watch(8)
        view = cluster.view_from(ALL)
        host, _, port = view.nodes["n3"].gossip.rpartition(":")
        first = advice_steps(view, cluster.now)[0].text
        assert ("firewall" in first, f"gossip port {port}" in first) == (True, True)
        assert all(words[-1] == host for words in commands_in(view, cluster.now, "ping"))


@pytest.mark.slow
def test_the_signal_of_up_does_not_promise_a_forgotten_node() -> None:
    cluster = after(("kill", "n4"))
    cluster.world.ask("n1", ForgetCommand(("n4",)), lambda _response: None)
    cluster.play([2, ("kill", "n2"), 3])
    commands = dict.fromkeys(cluster.simulation.nodes, "kill -USR1 4242")
    view = replace(cluster.view_from(ALL), launcher="up", restart_commands=commands)
    assert re.findall(r"n\d", advice_steps(view, cluster.now)[0].text) == ["n2"]


@pytest.mark.slow
def test_member_that_only_some_nodes_list_is_read_through_one_of_them() -> None:
    cluster = after()
    view = cluster.view_from(Vantage("all but one", frozenset({"n5"})))
    assert commands_in(view, cluster.now, PROGRAM, "status") == []
    for name in ("n1", "n2", "n4"):
        beliefs = {peer: each for peer, each in view.nodes[name].beliefs.items() if peer != "n5"}
        view = replace(view, nodes={**view.nodes, name: replace(view.nodes[name], beliefs=beliefs)})
    commands = commands_in(view, cluster.now, PROGRAM, "status")
    assert commands == [[PROGRAM, "status", view.nodes["n3"].window]]


@pytest.mark.slow
def test_a_node_that_has_just_been_killed_needs_no_route() -> None:
    cluster = WatchedCluster(Scenario("none"))
    cluster.do("kill", "n3")
    closed = replace(cluster.view.nodes["n3"], connected=False)
    cluster.view = replace(cluster.view, nodes={**cluster.view.nodes, "n3": closed})
    actions: set[str] = set()
    for _ in range(40):
        cluster.watch(0.2)
        cluster.view.nodes["n3"] = replace(cluster.view.nodes["n3"], connected=False)
        actions.update(step.action for step in advice_steps(cluster.view, cluster.now))
    assert "check-host" in actions
    assert "open-route" not in actions


@pytest.mark.slow
@pytest.mark.parametrize("nodes", [3, 4])
def test_forget_warns_if_too_few_nodes_remain_for_a_quorum(nodes) -> None:
    cluster = after(("kill", "n1"), ("kill", "n2"), nodes=nodes)
    step = advice_steps(cluster.view_from(ALL), cluster.now)[-1]
    cluster.world.ask("n3", ForgetCommand(("n1", "n2")), lambda _response: None)
    cluster.simulation.run(5)
    try:
        cluster.simulation.client("n3", retry_for=0).put("cart", "milk")
    except ClientError:
        assert "until you add a node" in step.text
        assert "--join" in operator_advice(cluster.view_from(ALL), cluster.now)[0]
    else:
        assert "until you add a node" not in step.text
