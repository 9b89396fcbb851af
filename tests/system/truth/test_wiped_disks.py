"""Tests what the screens and the `incidents` command say after a node has lost its disk."""

from __future__ import annotations

from functools import cache

import pytest
from msgspec.structs import replace

from cluster.analysis.incidents.observed.facts import OBSERVED_KINDS
from cluster.config import MS
from cluster.facts.envelope import Fact
from cluster.observe.fold.fold import fold
from cluster.observe.view.screen_names import ScreenName
from cluster.observe.wording.incident_summary import headline
from cluster.values.members import NodeId
from masterless.cli.cluster_queries import FailureHistory
from masterless.cli.text.incidents import build_incidents_document, incidents_text
from tests.system.truth.runs.scenario_run import ScenarioRun
from tests.system.truth.runs.scenarios import Scenario
from tui.explain.checks import check_read_write_guarantees
from tui.explain.forecast import upcoming_events
from tui.scene import Scene
from tui.tabs.registry import paint_screen

N3 = NodeId("n3")
WIPE = ("wipe n3", 1, "start n3", 3)


class Played:
    def __init__(self, *steps: str | int, replicas: int = 1) -> None:
        self.run = ScenarioRun(Scenario(steps, nodes=4, replicas=replicas, partitions=16))
        self.facts: list[Fact] = []
        self.run.world.watchers.append(self.facts.append)
        *_, self.scene = self.run.scenes()
        self.missing = len(self.run.observations[-1].missing)


play = cache(Played)


def screen_text(name: ScreenName, scene: Scene) -> str:
    return "\n".join(paint_screen(name, scene, 120, 36).lines())


@pytest.mark.slow
@pytest.mark.parametrize(
    "steps",
    [
        ("wipe n3", 1, "split n1,n2", 5, "start n3", 2, "heal", 3),
        (*WIPE, "kill n2", 1, "start n2", 3, "kill n3", 1, "start n3", 3),
    ],
)
def test_only_the_wipe_is_blamed_for_the_missing_data(steps: tuple[str | int, ...]) -> None:
    played = play(*steps)
    incidents = played.scene.view.incidents
    assert all(incident.ended for incident in incidents)
    wipe, *others = (headline(incident, played.scene.now) for incident in incidents)
    assert f"{played.missing} partitions missing" in wipe
    assert others
    for text in others:
        assert "missing" not in text
        assert "recovered" not in text


@pytest.mark.slow
@pytest.mark.parametrize("name", ["overview", "events", "recovery"])
def test_wipe_is_not_called_a_kill(name: ScreenName) -> None:
    text = screen_text(name, play(*WIPE).scene)
    assert "wiped" in text
    assert "killed" not in text


@pytest.mark.slow
def test_no_check_of_writes_is_ticked_after_data_loss() -> None:
    checks = check_read_write_guarantees(play(*WIPE).scene)
    assert checks
    assert all(check.mark != "yes" for check in checks)


@pytest.mark.slow
def test_ring_does_not_call_an_empty_replica_down() -> None:
    assert "none up" not in screen_text("ring", play(*WIPE).scene)


@pytest.mark.slow
@pytest.mark.parametrize("replicas", [1, 3])
def test_wiped_node_copies_only_its_partitions_that_another_node_has(replicas: int) -> None:
    played = Played("wipe n3", 1, "start n3", replicas=replicas)
    run, view = played.run, played.scene.view
    owned = sum(N3 in holders for holders in run.observations[0].holders.values())
    counts = [0]
    for _ in range(25):
        run.world.run(run.world.now + 20 * MS)
        view = fold(view, run.take_facts())
        for event in upcoming_events(Scene(view, run.world.now)):
            words = event.descriptions[0].split()
            if words[:2] == ["n3", "copies"]:
                counts.append(int(words[2]))
    assert max(counts) == owned - played.missing


@pytest.mark.slow
def test_recovery_offers_to_start_the_same_node_as_the_footer() -> None:
    scene = play("wipe n3", "kill n4", 12, replicas=2).scene
    for selected in (None, *scene.view.nodes):
        text = screen_text("recovery", replace(scene, selected=selected))
        assert ("start n3" in text) != ("start n4" in text)


@pytest.mark.slow
@pytest.mark.parametrize("replicas", [1, 3])
def test_incidents_command_reports_a_recovery_only_if_the_data_is_back(replicas: int) -> None:
    played = play(*WIPE, 2, replicas=replicas)
    epochs = {name: node.epoch for name, node in played.scene.view.nodes.items()}
    retained = [
        fact
        for fact in played.facts
        if fact.epoch == epochs.get(fact.node) and type(fact.payload) in OBSERVED_KINDS
    ]
    history = FailureHistory(retained, list(epochs), [], {})
    text = "\n".join(incidents_text(build_incidents_document(history, played.scene.now)))
    assert ("recovered" in text) == (not played.missing)
    assert (f"{played.missing} partitions missing" in text) == bool(played.missing)


@pytest.mark.slow
@pytest.mark.parametrize(("wiped", "is_certain"), [("n1 n2", False), ("n1 n2 n3", True)])
def test_overview_calls_a_loss_certain_only_if_every_replica_is_gone(wiped, is_certain) -> None:
    steps = [f"{verb} {name}" for verb in ("wipe", "start") for name in wiped.split()]
    scene = play(*steps, 40, replicas=3).scene
    text = screen_text("overview", scene)
    assert ("Some keys were only on" in text) == is_certain
    assert ("Some keys might be lost" in text) != is_certain
