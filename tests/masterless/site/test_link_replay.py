"""Tests of the pace at which the page replays a link."""

from __future__ import annotations

from itertools import pairwise

import pytest

from cluster.config import MS, SECOND
from cluster.facts.envelope import Fact
from cluster.sim.interactive.commands import AdvanceTime, Replay, Rewind, SimCommand
from cluster.sim.interactive.links import parse_link
from cluster.sim.interactive.session import WatchSession
from cluster.sim.simulator import START
from cluster.values.fault_actions import parse_fault
from masterless.site.link_replay import ACTION_SHOWN_US, LinkReplay

SETUP = "#nodes=3&partitions=4&rooms=0&answers_per_s=0&at=1"
STORY = "do=2+kill+n3&do=2.01+put+n1+cart+tea&do=2.5+start+n3"
STEPS = "do=2+kill+n3&do=2.5+step&do=2.5+put+n1+cart+tea&do=2.5+deliver&do=2.6+run"
FRAME_US = 300 * MS
WITHIN_US = 60 * SECOND


def open_link(actions: str) -> tuple[WatchSession, LinkReplay]:
    link, session = parse_link(f"{SETUP}&{actions}"), WatchSession()
    session.handle_command(Replay(link.setup, link.actions, link.shown_from))
    session.handle_command(AdvanceTime(link.shown_from, WITHIN_US))
    return session, LinkReplay(session, link)


@pytest.mark.slow
@pytest.mark.parametrize("actions", [STORY, STEPS], ids=["story", "steps"])
def test_each_action_is_shown_for_seconds_in_the_same_run(actions: str) -> None:
    session, replay = open_link(actions)
    simulation, facts, done_by_frame = session.simulation, [], []
    while replay.is_playing:
        command = AdvanceTime(simulation.world.now + FRAME_US, WITHIN_US)
        facts += replay.handle_command(command, is_seeking=False).facts
        done_by_frame.append(len(simulation.done))
    starts = [done_by_frame.index(count + 1) for count in range(actions.count("do="))]
    for start, end in pairwise([*starts, len(done_by_frame)]):
        assert 3 * SECOND < (end - start) * FRAME_US < 5 * SECOND

    assert_same_run(actions, session, facts)


@pytest.mark.slow
@pytest.mark.parametrize("actions", [STORY, STEPS], ids=["story", "steps"])
def test_each_action_waits_while_the_replay_is_paused(actions: str) -> None:
    session, replay = open_link(actions)
    simulation, facts = session.simulation, []
    while replay.is_playing:
        done = len(simulation.done)
        for is_paused in (True, True, False):
            assert len(simulation.done) == done
            command = AdvanceTime(simulation.world.now + ACTION_SHOWN_US, WITHIN_US)
            facts += replay.handle_command(command, is_seeking=False, is_paused=is_paused).facts
    assert_same_run(actions, session, facts)


def assert_same_run(actions: str, session: WatchSession, facts: list[Fact]) -> None:
    simulation = session.simulation
    unpaced, _ = open_link(actions)
    expected = []
    while unpaced.simulation.world.now < simulation.world.now:
        expected += unpaced.handle_command(AdvanceTime(simulation.world.now, WITHIN_US)).facts
    assert simulation.done == unpaced.simulation.done
    assert facts == expected


@pytest.mark.parametrize("command", [parse_fault("kill n1"), Rewind(START + 2 * SECOND)])
def test_an_action_or_a_rewind_of_the_visitor_ends_the_replay(command: SimCommand) -> None:
    _, replay = open_link(STORY)
    replay.handle_command(AdvanceTime(START + 3 * SECOND, WITHIN_US), is_seeking=False)
    assert replay.is_playing
    replay.handle_command(command, is_seeking=False)
    assert not replay.is_playing
