"""Tests of network partitions in external clusters. A node that responds to polls counts as alive,
even if its peers mark it as dead.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.observe.health.verdict import verdict
from cluster.observe.state.nodes.agreement import member_agreement
from cluster.observe.state.nodes.node_states import node_states
from cluster.values.members import MemberState
from cluster.values.observer.findings import Finding
from masterless.adapters.erlang.adapter import RECOVERY_NOTES
from masterless.cli.text.status_report import build_status
from tests.cluster.observe.sources.diagnosis import all_agree, reasons
from tests.cluster.observe.sources.judged.parting import (
    HALVES,
    LONG_NAMES,
    NAMES,
    PARTED,
    WHOLE,
    A,
    Links,
    Parting,
    agreed,
)
from tui.explain.forecast import upcoming_events
from tui.scene import Scene
from tui.tabs.overview import screen as home


@pytest.mark.parametrize("links", [HALVES, WHOLE])
def test_split_database_has_the_same_remedy_on_every_screen(links: Links) -> None:
    parting = Parting()
    parting.live(links)
    reason = "stop Mnesia on all nodes but those of the side to keep, then start it"
    apart = Finding("data-diverges", "Mnesia is split, a | b c", nodes=NAMES, next_step=reason)
    view = replace(parting.view, adapter_findings=(apart,))
    scene = Scene(view, parting.at)
    assert build_status(view, parting.at).verdict.count(reason) == 1
    for size in ((120, 36), (80, 24)):
        shown = "\n".join(home.paint(scene, *size).lines())
        assert "→ stop Mnesia on all nodes but" in shown
        assert "Action needed: stop Mnesia on all nodes but" in shown
        assert "Mnesia is split" in shown


def test_mutually_disconnected_nodes_are_split_and_not_dead() -> None:
    parting = Parting()
    parting.live(WHOLE)
    scene = parting.live(PARTED)
    report = verdict(scene.view, scene.now)
    assert "4.8 s: a@127.0.0.1 | b@127.0.0.1 | c@127.0.0.1," in report.text
    assert report.tone == "bad"
    assert {each.word for each in node_states(scene.view, scene.now).values()} == {"alive"}
    document = build_status(scene.view, scene.now)
    assert not document.fine
    (reason,) = document.reasons
    assert reason.word == "split"
    assert reason.nodes == list(NAMES)
    due = [each.text for each in upcoming_events(scene)]
    assert due == [f"{when}: {what}" for when, what in RECOVERY_NOTES]
    assert all(f"{each[0].upper()}{each[1:]}." in document.verdict for each in due)
    assert {incident.stage("back").wait_code for incident in scene.view.incidents} == {
        "reconnection"
    }
    assert not document.agree


def test_split_that_predates_the_first_poll_has_no_duration() -> None:
    scene = Parting().live(HALVES, 2)
    assert reasons(scene.view, scene.now) == [("split", [A])]
    assert " s:" not in verdict(scene.view, scene.now).text


def test_full_split_is_a_disagreement_with_a_measured_duration() -> None:
    parting = Parting()
    assert agreed(parting.live(WHOLE))[0] == "yes"
    scene = parting.live(PARTED)
    mark, figure = agreed(scene)
    assert (mark, figure.endswith(": 1 | 1 | 1")) == ("no", True)
    (standing,) = scene.view.disagreements
    assert not standing.ended
    (over,) = parting.live(WHOLE).view.disagreements
    assert over.ended - over.began == 5_000_000


@pytest.mark.slow
def test_isolated_node_is_a_side_of_the_split_and_stays_alive() -> None:
    parting = Parting()
    parting.live(WHOLE)
    parting.live(PARTED)
    scene = parting.live(HALVES)
    report = verdict(scene.view, scene.now)
    assert "9.8 s: a@127.0.0.1 | b@127.0.0.1 c@127.0.0.1," in report.text
    assert reasons(scene.view, scene.now) == [("split", [A])]
    mark, figure = agreed(scene)
    assert (mark, figure.endswith(": 1 | 2")) == ("no", True)
    assert member_agreement(scene.view, scene.now).majority_state(A) is MemberState.ALIVE
    assert all_agree(parting.live(WHOLE, 20).view, parting.at, 3)


def test_long_names_in_a_split_are_not_abbreviated() -> None:
    parting = Parting(LONG_NAMES)
    parting.live(WHOLE)
    scene = parting.live(PARTED)
    report = verdict(scene.view, scene.now)
    assert " | ".join(LONG_NAMES) in report.text
    assert reasons(scene.view, scene.now) == [("split", list(LONG_NAMES))]
