"""Tests of the orders to the demo's writer in a link, and of the holds that they carry."""

from __future__ import annotations

import pytest

from cluster.client.demo_key.writer import WriterOrder
from cluster.config import SECOND
from cluster.sim.interactive.commands import AdvanceTime, ObserveKey, Replay
from cluster.sim.interactive.links import ReplayLink, ReplayLinkError, format_link, parse_link
from cluster.sim.interactive.session import WatchSession
from cluster.sim.simulator import START
from cluster.values.fault_actions import parse_fault

SETUP = "#nodes=4&partitions=4&rooms=0&answers_per_s=0"
HELD_UNTIL_20 = "do=5+timers+removal&do=5+kill+n3&do=20+writer+write"


def replaying(actions: str) -> WatchSession:
    link, session = parse_link(f"{SETUP}&{actions}"), WatchSession()
    session.handle_command(Replay(link.setup, link.actions, link.shown_from))
    if link.followed_key:
        session.handle_command(ObserveKey(link.followed_key))
    return session


def advance(session: WatchSession, *seconds: float) -> None:
    for until in (START + round(each * SECOND) for each in seconds):
        while session.simulation.world.now < until:
            assert not session.handle_command(AdvanceTime(until, 60 * SECOND)).refused


def is_on_ring(session: WatchSession, name: str) -> bool:
    return name in session.simulation.world.host("n1").node.placement.ring.members


@pytest.mark.parametrize(
    "order",
    [
        WriterOrder("pause"),
        WriterOrder("resume"),
        WriterOrder("write"),
        WriterOrder("write", through=("n2", "n5"), merges=True),
        WriterOrder("pause", ("hint-expiry", "removal"), "notes12", pauses_clients=True),
        WriterOrder("resume", ("removal",)),
    ],
)
def test_a_link_keeps_the_whole_order(order) -> None:
    link = ReplayLink(actions=((START + SECOND, order),))
    assert parse_link(f"#{format_link(link)}") == link


@pytest.mark.parametrize(
    "action",
    [
        "timers",
        "timers+sleep",
        "timers+removal,",
        "timers+removal+key=%3Cb%3E+resumes=1",
        "writer+write+through=x",
    ],
)
def test_an_invalid_order_is_rejected(action) -> None:
    with pytest.raises(ReplayLinkError):
        parse_link(f"#do=5+{action}&seed=2")


@pytest.mark.slow
def test_a_hold_lasts_until_the_links_last_action() -> None:
    session = replaying(HELD_UNTIL_20)
    advance(session, 19.9)
    assert is_on_ring(session, "n3")
    advance(session, 20.1, 25)
    assert not is_on_ring(session, "n3")


@pytest.mark.slow
def test_a_hold_ends_when_the_visitor_takes_over() -> None:
    session = replaying(HELD_UNTIL_20)
    advance(session, 6)
    session.handle_command(parse_fault("start n3"))
    advance(session, 6.1)
    assert session.simulation.done[-1][1] == WriterOrder("resume")


@pytest.mark.slow
def test_without_background_writes_the_writer_writes_only_on_order() -> None:
    session = replaying("do=4+writer+write&do=5+writer+resume")
    advance(session, 30)
    world = session.simulation.world
    records = (host.disk.record(p, b"cart") for host in world.hosts.values() for p in range(4))
    assert [each.versions.siblings[0].value for each in records if each] == [b"milk"] * 3


@pytest.mark.slow
def test_the_senders_own_key_is_observed_again_after_an_experiment() -> None:
    session = replaying("do=5+timers+removal&do=6+writer+resume&do=7+put+n1+colour+red")
    advance(session, 5.5)
    assert session.simulation.copies.key == "cart"
    advance(session, 8)
    assert session.simulation.copies.key == "colour"
