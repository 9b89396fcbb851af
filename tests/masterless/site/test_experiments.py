"""Tests of the demo's experiments in the page. The simulator's disks judge each picture."""

from __future__ import annotations

import asyncio
import re
import sys
from typing import NamedTuple

import pytest

from cluster.config import SECOND
from cluster.sim.interactive.commands import AdvanceTime, Replay
from cluster.sim.interactive.links import parse_link
from cluster.sim.interactive.session import WatchSession
from masterless.site import cluster_cards
from masterless.site.content import Card
from masterless.site.pictures import arrivals
from tests.masterless.site.drawing import (
    assert_hint_precedes_value,
    drawn_arrows,
    drawn_client,
    drawn_values,
    hint_receivers,
)
from tests.masterless.site.visit import MILK, REPLICAS, Visit, visiting
from tests.masterless.site.visit import outside_a_browser as outside_a_browser
from tui.dashboard.demo import outcomes

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]


class Shown(NamedTuple):
    card: Card
    picture: str


async def read_step(visit: Visit) -> Shown:
    """Wait for a caption, and check that the time stands still and that the picture is true."""
    await visit.until(lambda: visit.offers("continue"))
    card, now = visit.status.card, visit.cluster.source.now
    await asyncio.sleep(0.1)
    assert (visit.status.card, visit.cluster.source.now) == (card, now), "time ran on"
    assert (visit.status.notice, visit.status.picture) == ("", "diagram")
    if 'aria-label="The cluster"' in visit.diagram:
        key, drawn = visit.cluster.feed.view.followed.key, drawn_values(visit.diagram)
        for name, stored in visit.stored_values(key).items():
            assert drawn.get(name, "") == stored, (card.title, name)
    return Shown(card, visit.diagram)


async def turn_page(visit: Visit, button: str = "continue") -> None:
    card = visit.status.card
    await visit.press(button)
    await visit.until(lambda: visit.status.card != card)


async def read_steps(visit: Visit, button: str, count: int) -> list[Shown]:
    """Start an experiment, and stay at the last of `count` captions."""
    await visit.press(button)
    steps = [await read_step(visit)]
    while len(steps) < count:
        await turn_page(visit)
        steps.append(await read_step(visit))
    return steps


def held_timers(visit: Visit) -> tuple[str, ...]:
    return visit.cluster.simulation.session.simulation.background.writer.held_timers


async def test_the_introduction_leads_through_all_experiments_to_the_summary(monkeypatch) -> None:
    monkeypatch.setattr(arrivals, "TRAVEL_S", 0)
    async with visiting() as visit:
        steps = await read_steps(visit, "introduction", 31)
        positions = [step.card.caption for step in steps]
        lengths = {"Introduction": 3}
        lengths |= {f"Experiment {n} of 6": count for n, count in enumerate((5, 8, 5, 3, 2, 4), 1)}
        expected = [
            f"{name} · step {n + 1} of {count}"
            for name, count in lengths.items()
            for n in range(count)
        ]
        assert positions == [*expected, "Summary"]
        assert len({step.card.title for step in steps}) == len(steps)
        assert len(visit.cluster.experiments.progress.learned) == 9
        assert "Consistent hashing" in steps[-1].picture
        for step in steps[lengths["Introduction"] + lengths["Experiment 1 of 6"] :]:
            assert not re.search("coordinator|fallback node|hashes of", str(step.card))
        assert steps[-2].picture.count('class="wall"') == 3
        await turn_page(visit)
        await visit.until(lambda: visit.offers("kill") and not held_timers(visit))


async def test_the_kill_shows_an_old_value_a_hint_and_its_arrival() -> None:
    async with visiting() as visit:
        down, noticed, hinted, restarted, arrived = await read_steps(visit, "kill", 5)
        assert "n1 killed" in down.picture
        assert 'class="arrow gossip lost"' in noticed.picture
        assert "No master" in str(noticed.card)
        assert hinted.card.title == outcomes.HINT_KEPT.headline
        with_hint = {"n1": "milk", "n2": "tea", "n4": "tea", "n5": "tea"}
        assert drawn_values(hinted.picture) == drawn_values(restarted.picture) == with_hint
        assert drawn_values(arrived.picture) == dict.fromkeys(REPLICAS, "tea")
        for node in ("n4", "n1"):
            assert_hint_precedes_value(visit.diagrams, node, "tea")
        assert ("cart = tea", "waiting…") in map(drawn_client, visit.diagrams)


async def test_the_split_shows_a_stale_read_siblings_and_their_versions() -> None:
    async with visiting() as visit:
        steps = await read_steps(visit, "split", 8)
        _, _, stale, divided, healed, _, versions, merged = (step.picture for step in steps)
        assert drawn_client(stale) == ("read cart", "stale: milk")
        assert [drawn_values(divided)[name] for name in REPLICAS] == ["eggs", "eggs", "tea"]
        assert drawn_values(healed) == dict.fromkeys(REPLICAS, "eggs tea")
        assert sorted(hint_receivers(healed)) == list(REPLICAS)
        assert "n5 wrote: tea" in versions
        assert drawn_values(merged) == dict.fromkeys(REPLICAS, "eggs+tea")


async def test_read_repair_draws_the_outdated_reply_and_its_repair(monkeypatch) -> None:
    monkeypatch.setattr(arrivals, "TRAVEL_S", 0)
    async with visiting() as visit:
        *_, repaired = await read_steps(visit, "split", 11)
        victim = visit.cluster.experiments.progress.run.victim
        arrows = drawn_arrows(repaired.picture)
        assert [label for (sender, _), label in arrows.items() if sender == victim] == [
            "old eggs+tea"
        ]
        assert any("repair" in label for (_, to), label in arrows.items() if to == victim)


async def test_the_join_marks_the_replicas_that_moved_and_leads_to_the_comparison() -> None:
    async with visiting() as visit:
        joined, _, majority = await read_steps(visit, "add", 3)
        assert joined.picture.count('"replica new"') == 5
        assert "4 moved to n6, and 1 more" in str(joined.card)
        assert majority.card.title == outcomes.MAJORITY.headline
        assert ">jam REFUSED<" in majority.picture


async def test_the_summary_offers_a_skipped_experiment_in_the_dock() -> None:
    async with visiting() as visit:
        *_, summary = await read_steps(visit, "add", 7)
        assert summary.card.caption == "Summary"
        (dock,) = (group for group in visit.status.groups if group.place == "dock")
        assert [button.id for button in dock.buttons] == ["previous", "take hint", "continue"]


async def test_back_shows_an_earlier_step_and_changes_nothing() -> None:
    async with visiting() as visit:
        first, second = await read_steps(visit, "kill", 2)
        done = list(visit.cluster.simulation.session.simulation.done)
        for button, step in (("previous", first), ("continue", second)):
            await turn_page(visit, button)
            assert Shown(visit.status.card, visit.diagram) == step
            assert visit.offers("previous") == (step is second)
        assert visit.cluster.simulation.session.simulation.done == done


async def test_an_experiment_sees_its_kill_with_32_bit_sizes(monkeypatch) -> None:
    async with visiting() as visit:
        with monkeypatch.context() as patch:
            patch.setattr(sys, "maxsize", 2**31 - 1)  # Pyodide has this value.
            (step,) = await read_steps(visit, "kill", 1)
        assert "n1 killed" in step.picture


@pytest.mark.long
async def test_an_experiment_names_the_key_and_the_node_that_replace_the_visitors() -> None:
    async with visiting() as visit:
        await visit.until(lambda: "saved" in visit.diagram)
        await visit.press("write")
        await visit.until(lambda: visit.status.notice.startswith("Wrote"))
        await visit.press("select n3")
        await visit.until(lambda: visit.offers("kill n3"))
        first, second = await read_steps(visit, "kill", 2)
        victim = visit.cluster.experiments.progress.run.victim
        assert f"its own key (bag, not cart) and node ({victim}, not n3)" in str(first.card)
        assert "its own" not in str(second.card)
        assert all(colour in visit.status.instructions for colour in ("blue", "grey", "amber"))


@pytest.mark.parametrize("button", ["skip", "dashboard"])
async def test_leaving_an_experiment_releases_the_time_and_the_timers(button: str) -> None:
    async with visiting() as visit:
        await read_steps(visit, "kill", 1)
        assert held_timers(visit)
        visit.send("button", button)
        await visit.until(lambda: visit.offers("start n1") and not held_timers(visit))
        assert (visit.cluster.source.paused, visit.cluster.source.speed) == (False, 1)
        await visit.play_until(40)
        assert set(visit.stored_values("cart").values()) == {"milk", ""}, "the writer ran freely"


async def test_an_experiment_is_followed_by_the_offer_of_its_stages() -> None:
    async with visiting() as visit:
        await read_steps(visit, "kill", 5)
        await visit.press("skip")
        await visit.press("replay")
        await visit.until(lambda: visit.offers("next stage"))
        receivers: set[str] = set()
        while visit.offers("next stage"):
            assert visit.status.picture == "diagram"
            receivers.update(hint_receivers(visit.diagram))
            await turn_page(visit, "next stage")
        assert receivers == {"n4", "n1"}
        for status in visit.statuses:
            assert "room" not in f"{status.verdict} {status.notice} {status.card}".lower()
            assert cluster_cards.REPLAYING not in status.notice


async def test_no_experiment_starts_while_the_run_is_replayed() -> None:
    async with visiting() as visit:
        app = visit.cluster
        app.source.rewinding_to = app.source.now + SECOND
        app.press_button("kill")
        assert not app.player.is_playing


async def test_a_drained_node_leaves_no_two_sides_that_can_both_write() -> None:
    async with visiting(f"{MILK}&do=4.5+drain+n2&at=10") as visit:
        await visit.press("split")
        await visit.until(lambda: 'class="wall"' in visit.diagram)
        assert not visit.cluster.player.is_playing


async def test_a_fault_on_top_of_another_starts_no_experiment() -> None:
    async with visiting(f"{MILK}&do=4.5+isolate+n3") as visit:
        await visit.until(lambda: visit.offers("undo"))
        assert not visit.offers("introduction")
        await visit.press("kill")
        await visit.until(lambda: visit.offers("start n5"))
        assert not visit.cluster.player.is_playing


@pytest.mark.parametrize(
    ("link", "button", "outcome"),
    [
        (f"{MILK}&rooms=0&answers_per_s=0", "kill", outcomes.KILLED),
        ("#partitions=8&do=4.2+put+n1+colour+red", "split", outcomes.SPLIT),
        ("#partitions=8&nodes=6&rooms=0", "add", outcomes.JOINED),
    ],
    ids=["earlier front page", "own key", "no key"],
)
async def test_the_buttons_start_experiments_in_a_released_link(link, button, outcome) -> None:
    async with visiting(link) as visit:
        (step,) = await read_steps(visit, button, 1)
        assert re.fullmatch(re.sub(r"\{.*\}", r"n\\d", outcome.headline), step.card.title)
        if "cart" in link:
            assert visit.stored_values("cart")["n2"] == "milk", "the visitor's key was written"


def repairs_of(session: WatchSession, key: str) -> dict[str, list[str]]:
    """Return the kinds of the messages that have changed each running node's copy."""
    hosts = session.simulation.world.hosts
    nodes = {name: host.node for name, host in hosts.items() if host.node is not None}
    arrived = {name: node.replica.watch_arrivals(key.encode()) for name, node in nodes.items()}
    return {name: [each.kind for each in arrivals or ()] for name, arrivals in arrived.items()}


async def test_sim_replays_a_link_from_an_experiment_with_the_senders_repairs(monkeypatch) -> None:
    monkeypatch.setattr(arrivals, "TRAVEL_S", 0)
    async with visiting() as sender:
        steps = await read_steps(sender, "split", 11)
        assert steps[-1].card.title == outcomes.REPAIRED_BY_READ.headline
        sender.send("button", "share")
        await sender.until(lambda: sender.shared)
        session, shared_at = sender.cluster.simulation.session, sender.cluster.source.now
        repairs = repairs_of(session, "cart")
        assert any("read repair" in kinds for kinds in repairs.values())
    link, replay = parse_link(f"#{sender.shared}"), WatchSession()
    replay.handle_command(Replay(link.setup, link.actions, link.shown_from))
    while replay.simulation.world.now < shared_at:
        assert not replay.handle_command(AdvanceTime(shared_at, 60 * SECOND)).refused
    assert repairs_of(replay, "cart") == repairs
    replay.handle_command(AdvanceTime(shared_at + 1, 60 * SECOND))
    assert not replay.simulation.background.writer.held_timers


async def test_the_stage_of_the_hints_has_the_ring_from_before_either_removal() -> None:
    setup = "partitions=8&rooms=0&answers_per_s=0&profile=interactive&nodes=6"
    faults = "do=4.2+put+n2+cart+oats&do=6+kill+n1&do=9+kill+n5&do=14+put+n6+cart+v1"
    async with visiting(f"#{setup}&{faults}&do=45+start+n1&do=47+start+n5&at=56") as visit:
        await visit.press("replay")
        await visit.until(lambda: visit.offers("next stage"))
        while "Keep hints" not in visit.status.card.caption:
            card = visit.status.card
            await visit.press("next stage")
            await visit.until(lambda card=card: visit.status.card != card)
        diagram = visit.site.app._drawn[0]
        owners = {replica.label for segment in diagram.segments for replica in segment.replicas}
        assert {"n1", "n5"} <= owners
