"""A node's history is lost with its process. The past then stays the same, or is given as a bound."""

from __future__ import annotations

import re

import pytest
from msgspec.structs import replace

from cluster.analysis.incidents.observed.opinions import affected_member
from cluster.config import PROFILES, SECOND
from cluster.facts.envelope import Fact
from cluster.facts.node import MemberChanged, SnapshotTaken
from cluster.observe.state.incident_accounts import NOT_MEASURED, incident_accounts
from cluster.values.members import MemberState
from masterless.api.simulation import Simulation
from masterless.cli.text.incident_report import incident_report
from masterless.cli.text.incidents import (
    IncidentsDocument,
    build_incidents_document,
    document_for_text,
    history_of_running_nodes,
    incidents_text,
)
from tests.system.truth.runs.delivery import StreamedCluster
from tests.system.truth.runs.late_observer import LateObserver, Schedule
from tui.scene import Scene
from tui.tabs.registry import paint_screen

pytestmark = pytest.mark.slow

SPLIT = [("split", "n1", "n2"), 5, ("heal",), 4]


def restart(name: str) -> list:
    return [("kill", name), 2, ("start", name), 3]


def listed(observer: LateObserver) -> IncidentsDocument:
    return build_incidents_document(observer.failure_history(), observer.now)


@pytest.mark.parametrize("restarted", [["n1"], ["n4"], ["n1", "n2", "n4"]])
def test_restart_of_a_peer_does_not_reset_a_downtime(restarted: list[str]) -> None:
    simulation = Simulation(4, seed=1, config=PROFILES["lan"])
    simulation.kill("n3")
    killed_at = simulation._world.now
    simulation.run(40)
    for name in restarted:
        simulation.kill(name)
        simulation.start(name)
    simulation.run(20)
    (incident,) = simulation.status().incidents
    assert incident.began_earlier == (len(restarted) == 3)
    assert incident.began_earlier or abs(incident.began - killed_at) < 5 * SECOND


@pytest.mark.parametrize("killed", [("n3", "n4"), ("n1", "n5")])
def test_split_keeps_its_sides_when_its_witnesses_die(killed: tuple[str, ...]) -> None:
    observer = LateObserver(Schedule([*SPLIT, *(("kill", name) for name in killed), 2]))
    for found in (listed(observer).incidents, observer.dashboard().incidents):
        splits = {(each.sides, each.has_unknown_sides) for each in found if each.sides}
        assert splits == {((("n3", "n4", "n5"), ("n1", "n2")), False)}


def test_sides_are_unknown_if_an_unread_node_reached_both() -> None:
    observer = LateObserver(Schedule([("split", "n1"), 8], nodes=3))
    history = observer.failure_history()
    # Remove the history of n3, and what n1 has reported about its state.
    facts = [each for each in history.facts if each.node != "n3" and not _accuses_n3(each)]
    document = build_incidents_document(history._replace(facts=facts), observer.now)
    assert [each.has_unknown_sides for each in document.incidents if each.sides] == [True]


def _accuses_n3(fact: Fact) -> bool:
    payload = fact.payload
    if isinstance(payload, MemberChanged) and payload.record.state is MemberState.ALIVE:
        return False
    return isinstance(payload, SnapshotTaken) or affected_member(payload) == "n3"


def test_recovery_without_a_witness_is_a_lower_bound() -> None:
    observer = LateObserver(Schedule(restart("n3"), nodes=3))
    (whole,) = listed(observer).incidents
    observer.play(restart("n2"))
    partial = listed(observer).incidents[0]
    assert partial.ended <= whole.ended
    assert "at least" not in whole.summary
    assert "recovery took at least" in partial.summary


def master_of(observer: LateObserver) -> str:
    """Return the acting master, or n1 if the architecture elects none."""
    terms = observer.status().masters.terms
    return terms[-1].node if terms else "n1"


def lose_history(observer: LateObserver, name: str, how: str) -> None:
    if how == "leave":
        observer.world.leave(name)
    else:
        observer.play([("kill", name)])
    if how == "restart":
        observer.play([("start", name)])
    observer.play([3])


@pytest.mark.parametrize("architecture", ["majority", "failover", "masterless"])
@pytest.mark.parametrize("how", ["leave", "kill", "restart"])
def test_finished_incident_does_not_stretch_when_the_successor_stops(architecture, how) -> None:
    observer = LateObserver(Schedule([], nodes=3, architecture=architecture))
    observer.play(restart(master_of(observer)))
    (whole,) = listed(observer).incidents
    is_elected = architecture != "masterless"
    successor = master_of(observer) if is_elected else "n2"
    lose_history(observer, successor, how)
    partial = listed(observer).incidents[0]
    account = incident_accounts(observer.dashboard(), observer.now)[0]
    for each, stages in ((partial, partial.account.stages), (account, account.stages)):
        assert each.lacks_witnesses
        assert 0 < each.ended <= whole.ended
        elections = [(s.witness, s.began, s.waiting_on) for s in stages if s.name == "promoted"]
        assert elections == is_elected * [(successor, 0, NOT_MEASURED)]


def test_stages_without_a_bound_have_no_time() -> None:
    observer = LateObserver(Schedule([], nodes=3, architecture="majority"))
    observer.play(restart(master_of(observer)))
    lose_history(observer, master_of(observer), "leave")
    history = history_of_running_nodes(observer.failure_history(), observer.now)
    table = "\n".join(incidents_text(document_for_text(listed(observer), history)))
    for text in (table, reported(observer)):
        assert re.search(r"Failover.*not measured", text), text
        assert re.search(r"Converged.*unknown", text), text


def test_election_keeps_its_time_while_the_successor_remembers_it() -> None:
    observer = LateObserver(Schedule([], architecture="majority"))
    failed = master_of(observer)
    observer.play(restart(failed))
    (whole,) = listed(observer).incidents
    follower = min(set(observer.simulation.nodes) - {failed, master_of(observer)})
    lose_history(observer, follower, "restart")
    whole_end, partial_end = (
        next(stage.ended for stage in each.account.stages if stage.name == "promoted")
        for each in (whole, listed(observer).incidents[0])
    )
    assert partial_end == whole_end > 0


def test_failed_follower_of_an_unread_master_awaits_no_election() -> None:
    observer = LateObserver(Schedule([], architecture="majority"))
    master = master_of(observer)
    observer.play([("kill", min(set(observer.simulation.nodes) - {master})), 2])
    history = observer.failure_history()
    history = history._replace(facts=[each for each in history.facts if each.node != master])
    (incident,) = build_incidents_document(history, observer.now).incidents
    assert [s.state for s in incident.account.stages if s.name == "promoted"] == ["skipped"]


@pytest.mark.parametrize("down_s", [1, 2])
def test_old_gossip_that_a_resumed_node_reads_is_no_split(down_s: int) -> None:
    restarts = [("kill", "n1"), down_s, ("kill", "n2"), ("start", "n1"), 2, ("start", "n2"), 3]
    steps = [("pause", "n3"), *restarts, ("resume", "n3"), 2]
    observer = LateObserver(Schedule(steps, nodes=3, seed=3))
    for found in (listed(observer).incidents, observer.dashboard().incidents):
        assert [each.sides for each in found if each.subject == "n3"] == [()]


@pytest.mark.parametrize("architecture", ["majority", "masterless"])
def test_alarm_does_not_call_a_dead_member_removed(architecture) -> None:
    observer = LateObserver(Schedule([("kill", "n1"), 11], nodes=3, architecture=architecture))
    assert min(observer.states_of("n1")) is MemberState.REMOVED
    assert "n1 is stopped or cut off" in listed(observer).active_alarms


@pytest.mark.parametrize(
    ("mark", "steps", "phrases"),
    [
        ("lacks_witnesses", ("start n3", 3), ("took at least", "recovered at least", " ≥ ")),
        ("began_earlier", ("start n3", 3), ("returned after at least", " ≥ ")),
        ("began_earlier", (), ("killed at least",)),
    ],
)
def test_overview_gives_the_same_bounds(mark: str, steps: tuple, phrases: tuple) -> None:
    scene = StreamedCluster(4, partitions=8, answers_per_s=10).run("kill n3", 3, *steps).scene
    (whole,) = scene.view.incidents
    marked = replace(whole, **{mark: True})
    for each in (whole, marked):
        view = replace(scene.view, incidents=(each,))
        frame = paint_screen("overview", replace(scene, view=view), 200, 55)
        for phrase in phrases:
            assert (phrase in "\n".join(frame.lines())) == (each is marked), phrase


def test_list_has_more_incidents_than_a_log_keeps(monkeypatch) -> None:
    monkeypatch.setattr("cluster.analysis.incidents.log.INCIDENTS_MAX", 2)
    observer = LateObserver(Schedule(4 * restart("n3"), nodes=3))
    assert len(listed(observer).incidents) == 4


def test_summary_counts_the_whole_list_and_names_the_alarm() -> None:
    observer = LateObserver(Schedule([*SPLIT, *restart("n5"), ("kill", "n4"), 2]))
    document = listed(observer)
    lines = incidents_text(document)
    assert lines[0].startswith("Summary: 1 network split, 1 restart, 1 node failure in ")
    assert "n1 and n2 split off: " in lines[2]
    assert "1 of 3 incidents still open." in lines
    assert any(re.match("Active alarm: .*n4", line) for line in lines)
    assert not re.search(r"event \d", " ".join(lines))
    assert any(stage.causes for stage in document.incidents[-1].stages)


def reported(observer: LateObserver) -> str:
    history = history_of_running_nodes(observer.failure_history(), observer.now)
    return "\n".join(incident_report(history, []))


def test_figures_are_bounds_if_a_witness_restarted_before_the_end() -> None:
    observer = LateObserver(Schedule([("kill", "n3"), 3]))
    for number in range(20):
        observer.simulation.client("n1").put(f"key{number}", "value")
    observer.play([1])
    assert not listed(observer).incidents[0].lacks_witnesses
    observer.play([("kill", "n4"), ("start", "n4"), 1, ("start", "n3"), 6])
    document = listed(observer)
    assert document.incidents[0].lacks_witnesses
    assert "declared dead after" not in document.incidents[0].summary
    frame = paint_screen("recovery", Scene(observer.dashboard(), observer.now), 120, 36)
    for lines in (incidents_text(document), reported(observer).splitlines(), frame.lines()):
        text = "\n".join(lines)
        assert re.search(r"Keep hints.*≥ \d.*at least \d+ hints stored", text), text
        assert re.search(r"Anti-entropy.*unknown", text), text


def test_return_without_data_is_remembered_after_another_restart() -> None:
    steps = [*restart("n3"), ("kill", "n3"), 2, ("wipe", "n3"), ("start", "n3"), 4, *restart("n3")]
    observer = LateObserver(Schedule(steps, nodes=3))
    incidents = listed(observer).incidents
    assert ["without its data" in each.summary for each in incidents] == [False, True, False]
    assert [each.returned_empty for each in incidents] == [False, True, False]
    assert "- n3 stopped, and later restarted without its data" in reported(observer)
