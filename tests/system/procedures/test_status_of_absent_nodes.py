"""The output of `status` and `forget` for nodes that have left or have not returned."""

from __future__ import annotations

import sys

import pytest

from cluster.config import LAN
from cluster.observe.health.advice import advice_steps
from cluster.observe.health.advice_step import applicable_steps
from cluster.observe.health.restarts import reason_to_delay_restart
from cluster.observe.health.verdict import SHORT_MAX, TEXT_MAX, brief_verdict, verdict
from cluster.observe.view.model import ClusterView
from cluster.values.members import NodeId
from masterless.cli.cluster_queries import ViewAndTime
from masterless.cli.http_requests import cluster_view
from tests.cluster.observe.diagnoses import figures, shown
from tests.support.old_leave import never_refuse_to_leave
from tests.system.procedures.deployment import Setup
from tests.system.procedures.simulated import SimulatedDeployment, commands_in, run_with_json
from tests.system.truth.drill.cluster import DrillCluster, Vantage
from tests.system.truth.runs.late_observer import Schedule


def serving(architecture: str, size: int = 3, profile: str = "lan") -> SimulatedDeployment:
    nodes = SimulatedDeployment(Setup(architecture, size, profile=profile, partitions=8))
    nodes.start(*nodes.names)
    nodes.sleep(8)
    nodes.write()
    return nodes


def view_of(nodes: SimulatedDeployment) -> ViewAndTime:
    with commands_in(nodes.world):
        return cluster_view(nodes.address(nodes.running()[0]))


@pytest.mark.slow
@pytest.mark.parametrize("size", [3, 5])
def test_founder_that_has_left_counts_as_a_failed_voter(size: int) -> None:
    nodes = serving("majority", size)
    nodes.leave("n3")
    for seconds in (3, 30):
        nodes.sleep(seconds)
        exit_status, report = run_with_json(nodes.world, "status", nodes.address("n1"))
        assert (exit_status, nodes.status("n1", "--strict")) == (1, 1)
        assert figures(report["verdict"])[:3] == ["n3", str(size - 1), str(size)]
        view, now = view_of(nodes)
        codes = shown(verdict(view, now))
        assert codes[:2] == ["founder-left", "client-effect/served"]
        assert {"nodes-agree/node-left", "replica-layout/majority"}.isdisjoint(codes)
        assert reason_to_delay_restart(view, now)
        (step,) = applicable_steps(advice_steps(view, now))
        assert (step.action, list(step.nodes)) == ("restart", ["n3"])
    nodes.start("n3")
    nodes.wait()
    nodes.check()


@pytest.mark.slow
def test_node_without_a_vote_can_leave_a_majority_cluster() -> None:
    nodes = serving("majority")
    nodes.start("n4")
    nodes.wait("n4")
    nodes.leave("n4")
    nodes.sleep(3)
    assert nodes.status("n1", "--strict") == 0


def test_wait_does_not_take_an_absent_founder_for_one_without_a_vote() -> None:
    nodes = SimulatedDeployment(Setup("majority", profile="demo", partitions=8))
    nodes.start("n1", "n2")
    nodes.sleep(3)
    assert reason_to_delay_restart(*view_of(nodes)) == "Founder n3 is not in the cluster."


@pytest.mark.slow
@pytest.mark.parametrize("architecture", ["primary", "single"])
def test_fixed_master_that_has_left_is_named_once_and_must_start(architecture: str) -> None:
    nodes = serving(architecture)
    never_refuse_to_leave(nodes.world.host("n1").node)
    nodes.leave("n1")
    nodes.sleep(3)
    view, now = view_of(nodes)
    line = verdict(view, now)
    assert shown(line) == ["master-missing/irreplaceable", "client-effect/none-served"]
    (step,) = applicable_steps(advice_steps(view, now))
    assert (step.action, list(step.nodes)) == ("restart", ["n1"])
    nodes.start(*step.nodes)
    nodes.wait()
    nodes.check()


def check_that_no_sentence_repeats(view: ClusterView, now: int) -> None:
    brief = [brief_verdict(view, now, width) for width in (40, 62, SHORT_MAX, TEXT_MAX)]
    for line in (verdict(view, now), *brief):
        sentences = [line.full_text[span.start : span.end] for span in line.spans]
        assert len(set(sentences)) == len(sentences), line.full_text


@pytest.mark.slow
def test_worker_that_has_not_returned_is_reported_once() -> None:
    nodes = serving("primary", profile="demo")
    nodes.kill(*nodes.names)
    nodes.start("n1", "n2")
    reminders: list[int] = []
    for _ in range(8):
        nodes.sleep(0.5)
        view, now = view_of(nodes)
        check_that_no_sentence_repeats(view, now)
        reminders.append(shown(verdict(view, now)).count("still-gone"))
    assert max(reminders) == 1


@pytest.mark.slow
def test_findings_that_shorten_to_the_same_sentence_are_shown_once() -> None:
    cluster = DrillCluster(Schedule((), 4, config=LAN, seed=147))
    cluster.do("fill", "n4")
    cluster.probe()
    cluster.do("split", "n1", "n3")
    for _ in range(16):
        cluster.simulation.run(0.5)
        view = cluster.view_from(Vantage("all but one", frozenset([NodeId("n2")])))
        check_that_no_sentence_repeats(view, cluster.now)


@pytest.mark.slow
def test_node_that_has_left_is_no_longer_restarting() -> None:
    nodes = serving("masterless", size=4)
    for _ in range(4):
        nodes.kill("n4")
        nodes.sleep(4)
        nodes.start("n4")
        nodes.sleep(4)
    restarting = {"crash-loop", "contact-unstable/crashes", "unstable/restarts"}
    assert "crash-loop" in shown(verdict(*view_of(nodes)))
    nodes.leave("n4")
    nodes.sleep(3)
    view, now = view_of(nodes)
    codes = shown(verdict(view, now))
    assert "nodes-agree/node-left" in codes
    assert restarting.isdisjoint(codes)
    assert not advice_steps(view, now)


@pytest.mark.slow
def test_preview_of_forget_wraps_between_words(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    nodes = serving("masterless", profile="demo")
    nodes.kill("n3")
    nodes.sleep(5)
    monkeypatch.setattr(sys.stdin, "isatty", lambda: False)
    previews: dict[int, str] = {}
    for width in (60, 1000):
        monkeypatch.setenv("COLUMNS", str(width))
        nodes.command("forget", "n3", "--at", nodes.address("n1"))
        previews[width] = capsys.readouterr().out
    widest = {width: max(map(len, text.splitlines())) for width, text in previews.items()}
    assert widest[60] <= 60 < widest[1000]
    assert previews[60].split() == previews[1000].split()
