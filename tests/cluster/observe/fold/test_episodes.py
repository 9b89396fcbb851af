"""Tests that the episodes are bounded, and that they don't depend on how the facts arrive."""

from __future__ import annotations

from pathlib import Path

import msgspec
import pytest

from cluster.config import SECOND
from cluster.facts.envelope import Fact
from cluster.facts.observer import CopyObserved
from cluster.observe.fold.episodes.reports import with_reports
from cluster.observe.fold.fold import fold
from cluster.observe.recording.reader import Recording
from cluster.observe.view.episodes.log import EpisodeLog, PackedEpisode
from cluster.observe.view.episodes.model import (
    REPORTS_PER_KIND_MAX,
    Episode,
    EpisodeId,
    Report,
    episode_id_of,
)
from cluster.observe.view.model import ClusterView
from cluster.sim.interactive.commands import AdvanceTime, Setup
from cluster.sim.interactive.session import WatchSession
from cluster.sim.simulator import START
from cluster.values.fault_actions import parse_fault
from cluster.values.members import NodeId
from tui.explain.stage_pictures import stage_picture

EPISODE = Episode(EpisodeId("failure", NodeId("n0"), 1))


def facts_of(*steps: str | int) -> list:
    session = WatchSession(Setup(1, 3, rooms=0, answers_per_s=5, background_writes=True))
    facts, now = [], START
    for step in steps:
        command = parse_fault(step) if isinstance(step, str) else AdvanceTime(now + step * SECOND, 60 * SECOND)  # fmt: skip
        response = session.handle_command(command)
        facts += response.facts
        while response.behind:  # A response holds a limited number of facts.
            response = session.handle_command(command)
            facts += response.facts
        now = response.now
    return facts


def catch_up_shows_a_value(view: ClusterView) -> bool:
    (incident,) = view.incidents
    steps = stage_picture(view, incident, incident.stage("returned"), "cart").steps
    parts = [part for step in steps for part in (step, step.remark, *step.marks) if part]
    return any(part.meaning.values for part in parts if part.meaning)


@pytest.mark.slow
def test_episode_is_compressed_after_its_end_and_does_not_depend_on_the_batches() -> None:
    facts = facts_of(4, "kill n3", 4, "start n3", 11)
    view = fold(ClusterView(), facts)
    assert not view.episodes.active
    assert len(msgspec.msgpack.encode(view.episodes)) < 4_000
    assert catch_up_shows_a_value(view)
    stepwise = ClusterView()
    for start in range(0, len(facts), 7):
        stepwise = fold(stepwise, facts[start : start + 7])
    assert stepwise.episodes == view.episodes


@pytest.mark.slow
def test_picture_names_the_key_only_if_the_receiver_is_seen_to_have_it() -> None:
    def is_copy_of_n3(fact: Fact) -> bool:
        return isinstance(fact.payload, CopyObserved) and fact.payload.subject == "n3"

    facts = facts_of(4, "kill n3", 4, "start n3", 4)
    unconfirmed = [fact for fact in facts if not is_copy_of_n3(fact)]
    assert catch_up_shows_a_value(fold(ClusterView(), facts))
    assert not catch_up_shows_a_value(fold(ClusterView(), unconfirmed))


def test_reports_beyond_the_limit_are_still_counted() -> None:
    names = [NodeId(f"n{index}") for index in range(25)]
    many = [Report("hints delivered", node, 1, peer, count=2) for node in names for peer in names]
    reports = with_reports(EPISODE, many).reports
    assert len(reports) <= REPORTS_PER_KIND_MAX + len(names)
    assert sum(each.count for each in reports) == 2 * len(many)
    assert {each.node for each in reports} == set(names)


@pytest.mark.slow
def test_reports_of_a_large_rebuild_leave_room_for_those_of_the_return() -> None:
    rebuild = [
        Report("transferred", NodeId(f"n{index}"), 1, NodeId("n1"), count=1)
        for index in range(2, 500)
    ]
    copy_back = Report("transferred", NodeId("n0"), 2, NodeId("n1"), count=1, is_after_return=True)
    assert with_reports(EPISODE, [*rebuild, copy_back]).reports[-1] == copy_back


@pytest.mark.slow
def test_stage_of_a_damaged_episode_is_not_observed() -> None:
    view = fold(ClusterView(), facts_of(4, "kill n3", 2))
    (incident,) = view.incidents
    assert stage_picture(view, incident, incident.stage("dead"), "").is_observed
    damaged = EpisodeLog(packed=(PackedEpisode(episode_id_of(incident), b"damaged"),))
    view = msgspec.structs.replace(view, episodes=damaged)
    assert not stage_picture(view, incident, incident.stage("dead"), "").is_observed


def test_recording_of_an_earlier_release_has_pictures_after_a_seek_to_its_end() -> None:
    with Recording(Path(__file__).parents[3] / "compat/3a8bb7d1/killed-n3.rec") as recording:
        view = recording.view(recording.count)
    incident = view.incidents[0]
    picture = stage_picture(view, incident, incident.stage("dead"), "")
    assert picture.is_observed
    assert picture.snapshot is not None
