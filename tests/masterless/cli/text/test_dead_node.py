"""Tests of what `ring`, `members` and `status` print while a node is dead."""

from __future__ import annotations

import json
import re

import pytest
from msgspec.structs import replace

import masterless
from cluster.config import DEMO, LAN
from cluster.observe.health.advice import advice_steps
from cluster.observe.health.advice_step import AdviceStep, applicable_steps
from cluster.observe.sources.own_clusters import OwnCluster, OwnNode, with_launcher
from cluster.observe.state.nodes.node_states import node_state
from cluster.values.snapshot import RecentOperations
from tests.system.truth.drill.cluster import DrillCluster, Vantage
from tests.system.truth.judges.advice_checks import printed_actions
from tests.system.truth.runs.late_observer import Schedule

ALL = Vantage("all")


def cluster_after(verb: str, architecture: str = "masterless") -> DrillCluster:
    cluster = DrillCluster(Schedule((), 3, architecture, config=DEMO), has_traffic=True)
    cluster.do(verb, "n1")
    cluster.simulation.run(3)
    return cluster


def actions(cluster: DrillCluster, launcher: str) -> list[tuple[str, list[str]]]:
    view = replace(cluster.view_from(ALL), launcher=launcher)
    return [(step.action, list(step.nodes)) for step in advice_steps(view, cluster.now)]


@pytest.fixture(name="run")
def _run(monkeypatch, capsys):
    cluster = cluster_after("kill")
    reading = cluster.view_from(ALL), cluster.now
    monkeypatch.setattr("masterless.cli.commands.inspection.cluster_view", lambda _: reading)

    def run(command: str, *options: str) -> str:
        assert masterless.main([command, "127.0.0.1:1", *options]) == 0
        return capsys.readouterr().out

    return run


@pytest.mark.slow
def test_ring_has_headings_and_marks_only_the_dead_owner(run) -> None:
    headings, *rows = (re.split(" {2,}", line) for line in run("ring").splitlines()[1:-1])
    assert headings == ["partition", "owner 1", "owner 2", "owner 3"]
    cells = {"n1": "n1 (dead)", "n2": "n2", "n3": "n3"}
    owners = json.loads(run("ring", "--json"))["owners"]
    assert rows == [[str(number), *map(cells.get, names)] for number, names in enumerate(owners)]
    assert "n1 (dead)" in run("ring", "--key", "cart")


@pytest.mark.slow
def test_members_says_whose_view_a_row_is(run) -> None:
    assert run("members").splitlines() == [
        "seen by  n1    n2     n3",
        "n2       dead  ·      alive",
        "n3       dead  alive  ·",
        "Each row is one node's own view of the other members.",
        "No view was read from n1.",
    ]


@pytest.mark.slow
@pytest.mark.parametrize("architecture", ["masterless", "primary", "failover", "majority"])
def test_a_node_that_a_demo_killed_only_needs_a_restart(architecture: str) -> None:
    cluster = cluster_after("kill", architecture)
    for launcher in ("demo", "plain-demo", "talk"):
        assert actions(cluster, launcher) == [("restart", ["n1"])]


@pytest.mark.slow
def test_the_restart_is_offered_while_the_killed_node_is_suspect() -> None:
    cluster = DrillCluster(Schedule((), 3, "masterless", config=LAN))
    cluster.do("kill", "n1")
    by_state = {}
    for _ in range(20):
        cluster.simulation.run(0.2)
        state = node_state(cluster.view_from(ALL), "n1", cluster.now)
        by_state[state.word] = actions(cluster, "demo")
    assert by_state["suspect"] == [("restart", ["n1"])]


@pytest.mark.slow
def test_other_clusters_and_paused_nodes_keep_their_advice() -> None:
    assert len(actions(cluster_after("kill"), "up")) > 1
    assert ("restart", ["n1"]) not in actions(cluster_after("pause"), "demo")


RESTART = "kill -USR1 4242"


def printed_advice(monkeypatch, capsys, view, now: int) -> tuple[list[str], list[str]]:
    """Return the steps that the text of `status` has, and those of its JSON."""
    monkeypatch.setattr("masterless.cli.commands.inspection.cluster_view", lambda _: (view, now))
    masterless.main(["status", "127.0.0.1:1", "--json"])
    steps = json.loads(capsys.readouterr().out)["advice"]
    masterless.main(["status", "127.0.0.1:1"])
    text = " ".join(capsys.readouterr().out.split())
    return [step for step in steps if step in text], steps


@pytest.mark.slow
@pytest.mark.parametrize("architecture", ["masterless", "primary", "failover", "majority"])
def test_a_killed_node_of_up_has_its_restart_first(monkeypatch, capsys, architecture) -> None:
    cluster = cluster_after("kill", architecture)
    older = replace(cluster.view_from(ALL), launcher="up")
    view = replace(older, restart_commands=dict.fromkeys(older.nodes, RESTART))
    printed, steps = printed_advice(monkeypatch, capsys, view, cluster.now)
    assert printed == steps
    assert steps[0] == f"To bring n1 back, run `{RESTART}`. That signal only requests a restart."
    _, older_steps = printed_advice(monkeypatch, capsys, older, cluster.now)
    assert steps[1:] == older_steps[1:]
    assert "USR1" not in " ".join(older_steps)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("verb", "nodes_of_up"),
    [("pause", "n1 n2 n3"), ("kill", "n2 n3"), ("kill", "n1")],
    ids=["paused", "joined-by-hand", "up-has-exited"],
)
def test_the_signal_is_offered_only_if_it_restarts_the_node(verb: str, nodes_of_up: str) -> None:
    cluster = cluster_after(verb)
    commands = dict.fromkeys(nodes_of_up.split(), RESTART)
    view = replace(cluster.view_from(ALL), launcher="up", restart_commands=commands)
    text = " ".join(step.text for step in advice_steps(view, cluster.now))
    assert "n1" in text
    assert RESTART not in text
    assert ("`up`" in text) == (nodes_of_up == "n1")


@pytest.mark.slow
def test_the_signal_names_the_nodes_that_have_left() -> None:
    cluster = cluster_after("kill")
    view = cluster.view_from(ALL)
    left = replace(view.nodes["n1"], name="n4", departed=True, http_failure="")
    commands = dict.fromkeys([*view.nodes, "n4", "n5"], RESTART)
    view = replace(view, nodes={**view.nodes, "n4": left}, launcher="up", restart_commands=commands)
    (text,) = (step.text for step in advice_steps(view, cluster.now) if RESTART in step.text)
    assert re.findall(r"n\d", text) == ["n1", "n4", "n5"]


@pytest.mark.slow
def test_advice_for_a_running_node_that_refuses_connections_points_to_its_log() -> None:
    cluster = cluster_after("kill")
    cluster.simulation.run(10)
    step = advice_steps(cluster.view_from(ALL), cluster.now)[0]
    assert "already running or doesn't return, check its log" in step.text


@pytest.mark.slow
def test_dead_node_has_one_printed_step_for_each_action(monkeypatch, capsys) -> None:
    cluster = cluster_after("kill")
    view = cluster.view_from(ALL)
    _, steps = printed_advice(monkeypatch, capsys, view, cluster.now)
    restart, *_, lost, forget = steps
    assert ("restart" in restart, "lost its disk" in lost, "forget" in forget) == (True,) * 3
    masterless.main(["status", "127.0.0.1:1"])
    bullets = [" ".join(text.split()) for text in capsys.readouterr().out.split("\n- ")[1:]]
    assert len(bullets) == 3
    assert bullets[:2] == steps[:-1]
    assert bullets[2].startswith(forget)


@pytest.mark.slow
def test_the_step_of_a_notice_does_not_divide_those_of_a_dead_node() -> None:
    cluster = cluster_after("kill")
    view = cluster.view_from(ALL)
    slow = replace(view.nodes["n2"], recent=RecentOperations(median_commit_us=900_000))
    view = replace(view, nodes=view.nodes | {"n2": slow})
    for_n1 = ["n1" in action for action in printed_actions(view, cluster.now)]
    assert for_n1[:4] == [True, True, True, False]


@pytest.mark.slow
@pytest.mark.parametrize("is_n5_down", [False, True])
def test_wiped_nodes_get_a_harmless_step_first(is_n5_down: bool) -> None:
    simulation = masterless.Simulation(5)
    for number in range(20):
        simulation.client().put(f"k{number}", "value")
    for change in (simulation.wipe, simulation.start):
        for name in ("n1", "n2", "n3"):
            change(name)
    simulation.run(5)
    if is_n5_down:
        simulation.kill("n5")
        simulation.run(3)
    status = simulation.status()
    printed = [line[2:] for line in str(status).splitlines() if line.startswith("- ")]
    expected = ["Look for the", *["To bring n5"] * is_n5_down, "If you find"]
    reasons = json.loads(status.to_json())["reasons"]
    (loss,) = (reason for reason in reasons if reason["subcode"] == "replicas-lost")
    assert [step.split()[0] for step in loss["steps"]] == ["look", "if", "once", "to"]
    assert [" ".join(step.split()[:3]) for step in printed[: len(expected)]] == expected


def test_a_destructive_step_is_shown_only_after_another_step() -> None:
    restart, forget = AdviceStep("restart"), AdviceStep("forget", is_destructive=True)
    assert applicable_steps([restart, forget]) == [restart, forget]
    assert applicable_steps([restart._replace(applies_now=False), forget]) == []


@pytest.mark.slow
def test_a_paused_node_of_up_gets_only_the_signal_that_resumes_it(monkeypatch) -> None:
    cluster = DrillCluster(Schedule((), 3, "masterless", config=DEMO))
    cluster.do("pause", "n1")
    commands = dict.fromkeys(cluster.simulation.nodes, RESTART)
    texts: list[str] = []
    for _ in range(20):
        cluster.simulation.run(0.2)
        view = cluster.view_from(ALL)
        nodes = [OwnNode(name, node.window, node.pid or 77) for name, node in view.nodes.items()]
        listed = [OwnCluster("up", 4242, tuple(nodes), restart_commands=commands)]
        monkeypatch.setattr("cluster.observe.sources.own_clusters.running_clusters", listed.copy)
        if node_state(view, "n1", cluster.now).word == "suspect":  # No probe has timed out yet.
            view.nodes["n1"] = replace(view.nodes["n1"], http_failure="")
        texts += [step.text for step in advice_steps(with_launcher(view), cluster.now)]
    assert not any(RESTART in text for text in texts)
    assert any(f"`kill -CONT {nodes[0].pid}`" in text for text in texts)
