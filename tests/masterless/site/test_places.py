"""Tests that a link, a reload and the browser's history return to what the visitor saw."""

from __future__ import annotations

import asyncio

import pytest

from cluster.config import SECOND
from cluster.sim.interactive.links import ReplayLinkError, parse_link
from cluster.sim.simulator import START
from masterless.site import cluster_app, cluster_cards, experiment_player
from masterless.site.content import PageStatus
from masterless.site.pictures import arrivals
from tests.masterless.site.drawing import drawn_values
from tests.masterless.site.test_experiments import Shown, read_step, read_steps, turn_page
from tests.masterless.site.visit import MILK, Visit, visiting
from tests.masterless.site.visit import outside_a_browser as outside_a_browser
from tui.explain.followed import followed_copies
from tui.panels.ring.client import WAITING, client_box

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]

STORY = f"{MILK}&answers_per_s=0&do=6+split+n4&do=7+heal&do=12+kill+n2"
TOUR = (
    "#partitions=8&rooms=0&answers_per_s=0&profile=interactive"
    "&do=4.2+writer+write&do=6+writer+pause&tour=1,"
)


@pytest.fixture(autouse=True)
def _quick_steps(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(arrivals, "TRAVEL_S", 0)
    monkeypatch.setattr(experiment_player, "SPEED", 20)


async def share_steps(sender: Visit, button: str, count: int) -> list[tuple[str, Shown]]:
    shared = []
    await sender.press(button)
    for index in range(count):
        if index:
            await turn_page(sender)
        step = await read_step(sender)
        shared.append((await sender.share(), step))
    return shared


async def assert_opens(link: str, step: Shown, following: Shown | None = None) -> None:
    async with visiting(link) as receiver:
        assert await read_step(receiver) == step
        if following is not None:
            await turn_page(receiver)
            assert await read_step(receiver) == following


@pytest.mark.parametrize(
    ("button", "count"),
    [("kill", 5), ("add", 3), pytest.param("introduction", 31, marks=pytest.mark.sweep)],
)
async def test_each_shared_step_opens_with_its_picture_and_continues(button, count) -> None:
    async with visiting() as sender:
        links, steps = zip(*await share_steps(sender, button, count), strict=True)
    for link, step, following in zip(links, steps, (*steps[1:], None), strict=True):
        await assert_opens(link, step, following)


async def test_a_step_that_was_reached_with_back_is_the_one_that_is_shared() -> None:
    async with visiting() as sender:
        *_, divided, healed = await read_steps(sender, "split", 5)
        await turn_page(sender, "previous")
        link = await sender.share()
    assert "reconnect" not in link
    await assert_opens(link, divided, healed)


async def test_the_summary_offers_the_skipped_experiments_and_a_link_repeats_the_choice() -> None:
    async with visiting() as sender:
        *_, summary = await read_steps(sender, "add", 7)
        assert summary.card.caption == "Summary"
        assert [sender.offers(f"take {name}") for name in ("hint", "fork", "join")] == [
            True,
            True,
            False,
        ]
        await turn_page(sender, "take rebuild")
        steps = [await read_step(sender)]
        while steps[-1].card.caption != "Summary":
            await turn_page(sender)
            steps.append(await read_step(sender))
        assert len(steps) == 4, "a finished experiment was repeated"
        assert (sender.offers("take hint"), sender.offers("take rebuild")) == (True, False)
        link = await sender.share()
    await assert_opens(link, steps[-1])


async def test_a_step_survives_a_reload_the_list_and_the_dashboard() -> None:
    async with visiting() as visit:
        *_, step = await read_steps(visit, "kill", 3)
        for button, mode, picture in (
            ("list", "list", "none"),
            ("dashboard", "cluster", "terminal"),
        ):
            visit.send("button", button)
            await visit.until(lambda: (visit.status.mode, visit.status.picture) == (mode, picture))  # noqa: B023
            visit.go_back()
            assert await read_step(visit) == step
        places = visit.places
    async with visiting("", places) as reloaded:
        assert await read_step(reloaded) == step
        await reloaded.press("skip")
        await reloaded.until(lambda: reloaded.places == "{}")


@pytest.mark.long
async def test_the_picture_returns_to_the_step_unless_the_visitor_acted_in_the_dashboard() -> None:
    async with visiting() as visit:
        (step,) = await read_steps(visit, "kill", 1)
        visit.send("button", "dashboard")
        await visit.until(lambda: visit.offers("start n1"))
        visit.send("button", "picture")
        await visit.until(lambda: visit.status.picture == "diagram" and visit.status.groups)
        assert visit.offers("continue")
        assert await read_step(visit) == step
        visit.send("button", "dashboard")
        await visit.press("start n1")
        await visit.until(lambda: not visit.offers("start n1"))
        app = visit.cluster
        visit.send("button", "picture")
        await visit.until(lambda: visit.status.picture == "diagram")
        assert visit.cluster is app


@pytest.mark.long
async def test_back_after_share_keeps_the_run() -> None:
    async with visiting() as visit:
        for button, mode in (("list", "list"), ("cluster", "cluster")):
            visit.send("button", button)
            await visit.until(lambda mode=mode: visit.status.mode == mode)
        ((_, step),) = await share_steps(visit, "kill", 1)
        app = visit.cluster
        for mode in ("list", "cluster"):
            visit.go_back()
            await visit.until(lambda mode=mode: visit.status.mode == mode)
        assert (await read_step(visit), visit.cluster) == (step, app)


async def test_the_front_page_returns_to_the_step_that_a_receiver_has_reached() -> None:
    async with visiting() as sender:
        ((link, _),) = await share_steps(sender, "kill", 1)
    async with visiting(link) as receiver:
        await read_step(receiver)
        await turn_page(receiver)
        step, places = await read_step(receiver), receiver.places
    async with visiting("", places) as returned:
        assert await read_step(returned) == step


async def test_the_button_that_adds_a_node_adds_one() -> None:
    """From Python 3.12 on, as in the browser, Textual starts each task eagerly."""
    async with visiting() as visit:
        await read_steps(visit, "add", 2)
        assert sorted(visit.cluster.feed.view.nodes) == ["n1", "n2", "n3", "n4", "n5", "n6"]


@pytest.mark.parametrize("places", ["[", '{"": "#"}', '{"": "tour=9,hint,2"}', '{"lesson=1": "5"}'])
async def test_damaged_places_open_the_beginning(places: str) -> None:
    async with visiting("lesson=1" if "lesson" in places else "", places) as visit:
        await visit.until(lambda: visit.offers("kill") or visit.offers("next"))


async def test_the_front_page_keeps_its_run_short_until_the_first_button(monkeypatch) -> None:
    monkeypatch.setattr(cluster_app, "REST_US", 5_300_000)
    async with visiting() as visit:
        source = visit.cluster.source
        await visit.until(lambda: source.now == START + 5_300_000)
        await asyncio.sleep(0.3)
        assert source.now == START + 5_300_000
        visit.send("button", "dashboard")
        await visit.until(lambda: source.now > START + 5_300_000)


async def test_a_link_from_free_play_waits_on_its_picture_and_offers_the_replay() -> None:
    async with visiting(f"{MILK}&answers_per_s=0&do=6+kill+n1&do=8+put+n2+cart+tea") as sender:
        await sender.play_until(9)
        await sender.until(lambda: "tea" in drawn_values(sender.diagram).values())
        link, picture = await sender.share(), sender.diagram
    async with visiting(link) as receiver:
        for is_first in (True, False):
            await receiver.until(lambda: receiver.offers("resume run"))
            await asyncio.sleep(0.3)
            assert receiver.diagram == picture
            assert receiver.cluster.source.now == parse_link(f"#{link}").until
            if is_first:
                await receiver.press("watch")
                await receiver.until(lambda: cluster_cards.REPLAYING in receiver.status.notice)
                await receiver.press("skip replay")
        await receiver.press("write")
        await receiver.until(lambda: receiver.cluster.source.now > START + 9.5 * SECOND)


async def test_a_link_from_a_stage_opens_that_stage() -> None:
    story = f"{MILK}&answers_per_s=0&do=6+kill+n1&do=8+put+n2+cart+tea&do=9+start+n1&at=14"
    async with visiting(story) as sender:
        await sender.press("replay")
        for _ in range(3):
            await turn_page(sender, "next stage")
        link, stage = await sender.share(), Shown(sender.status.card, sender.diagram)
    async with visiting(link) as receiver:
        await receiver.until(lambda: receiver.offers("next stage"))
        assert Shown(receiver.status.card, receiver.diagram) == stage


async def test_the_replay_of_an_earlier_link_can_be_skipped() -> None:
    async with visiting(f"{MILK}&answers_per_s=0&do=6+kill+n1&do=8+put+n2+cart+tea") as visit:
        await visit.press("skip replay")
        await visit.until(lambda: visit.offers("resume run"))
        assert visit.stored_values("cart")["n2"] == "tea"


def assert_only_progress(statuses: list[PageStatus], label: str) -> None:
    """Check that the statuses have one card, no buttons, and a percentage that never falls."""
    assert statuses
    assert {status.notice.partition(":")[0] for status in statuses} == {label}
    assert all((status.card, status.groups) == (statuses[0].card, ()) for status in statuses)
    percentages = [int(status.notice.split()[-1].rstrip("%")) for status in statuses]
    assert percentages == sorted(percentages)


async def test_a_skipped_replay_and_its_shared_moment_show_only_their_progress() -> None:
    async with visiting(STORY) as visit:
        await visit.until(lambda: visit.offers("skip replay"))
        app = visit.cluster
        app.press_button("skip replay")
        # A fast machine can finish before the next frame.
        assert_only_progress([app.status(app.displayed_scene(), [])], "Skipping the replay")
        await visit.until(lambda: visit.offers("resume run"))
        assert "was shared" not in str(visit.status.card)
        link = await visit.share()
    async with visiting(link) as receiver:
        assert receiver.offers("resume run")
        opening = [status for status in receiver.statuses if not status.live]
        assert_only_progress(opening, "Opening the shared run")


async def test_the_return_to_a_step_shows_only_its_progress() -> None:
    async with visiting() as visit:
        await read_steps(visit, "kill", 3)
        places = visit.places
    async with visiting("", places) as reloaded:
        step = await read_step(reloaded)
        before = [status for status in reloaded.statuses if status.card != step.card]
        assert_only_progress(before, "Returning to your step")
        assert not reloaded.warning


async def test_a_pasted_link_opens_its_moment_but_back_keeps_the_run() -> None:
    async with visiting(f"{STORY}&at=8") as visit:
        link, app = await visit.share(), visit.cluster
        await visit.press("skip replay")
        await visit.until(lambda: visit.offers("resume run"))
        visit.enter_address("lessons")
        await visit.until(lambda: visit.status.mode == "list")
        visit.go_back()
        await visit.until(lambda: visit.offers("resume run"))
        assert visit.cluster is app
        visit.enter_address("lessons")
        await visit.until(lambda: visit.status.mode == "list")
        visit.enter_address(link)
        await visit.until(lambda: visit.offers("resume run"))
        assert visit.cluster.source.now == parse_link(f"#{link}").until
        assert "n2" in visit.stored_values("cart")


async def test_a_pasted_link_opens_its_step_instead_of_a_later_one() -> None:
    async with visiting() as visit:
        ((link, step),) = await share_steps(visit, "kill", 1)
        await turn_page(visit)
        await read_step(visit)
        visit.enter_address("lessons")
        await visit.until(lambda: visit.status.mode == "list")
        visit.enter_address(link)
        assert await read_step(visit) == step


@pytest.mark.parametrize("steps", ["hnit,2", "hint,1,hnit,1", "hint,1&seen=hnit"])
async def test_a_link_with_an_unknown_experiment_names_it(steps: str) -> None:
    async with visiting(TOUR + steps) as visit:
        assert "no experiment 'hnit'" in visit.warning


@pytest.mark.parametrize(
    "steps", ["hint,1,fork,1", pytest.param("join,99", marks=pytest.mark.long)]
)
async def test_a_link_to_a_missing_step_says_so(steps: str) -> None:
    async with visiting(TOUR + steps) as visit:
        await read_step(visit)
        assert "step that doesn't exist" in visit.warning


async def test_a_stage_without_a_moment_is_ignored() -> None:
    async with visiting(f"{MILK}&answers_per_s=0&stage=2") as visit:
        await visit.until(lambda: visit.offers("kill"))


@pytest.mark.parametrize("link", ["#len=99&seed=1", "#seed=1&seed=2", "#at=9&until=8"])
def test_the_message_for_an_invalid_link_has_no_markup(link: str) -> None:
    with pytest.raises(ReplayLinkError) as raised:
        parse_link(link)
    assert "`" not in str(raised.value)


async def read_lesson(visit: Visit, pages: int) -> None:
    for _ in range(pages):
        await visit.until(lambda: visit.offers("next") or visit.offers("answer 2"))
        if not visit.offers("next"):
            await visit.press("answer 2")
        await turn_page(visit, "next")
    await visit.until(lambda: visit.offers("previous") and "Starting" not in str(visit.status.card))


async def test_a_lesson_keeps_its_step_and_its_answers() -> None:
    async with visiting("lesson=1") as visit:
        await read_lesson(visit, 4)
        state = visit.site.app.session.state
        caption, choices = visit.status.card.caption, dict(state.choices)
        assert state.current >= 2
        assert choices
        visit.send("button", "dashboard")
        await visit.until(lambda: visit.history[-1] == "lesson=1&tab=messages")
        visit.go_back()
        await visit.until(lambda: visit.status.picture != "terminal")
        assert visit.site.app.session.state is state
        visit.send("button", "list")
        await visit.until(lambda: visit.status.mode == "list")
        first, *others = (button for group in visit.status.groups for button in group.buttons)
        assert ["In progress" in each.detail for each in (first, *others)] == [
            True,
            *[False] * len(others),
        ]
        visit.go_back()
        await visit.until(lambda: visit.status.mode == "tutorial")
        visit.send("button", "cluster")
        await visit.until(lambda: visit.offers("kill"))
        visit.go_back()
        await visit.until(lambda: visit.status.card.caption == caption)
        places = visit.places
    async with visiting("lesson=1", places) as reloaded:
        await reloaded.until(lambda: reloaded.status.card.caption == caption)
        assert reloaded.site.app.session.state.choices == choices
        await reloaded.press("restart")
        await reloaded.until(lambda: "step 1 " in reloaded.status.card.caption)


@pytest.mark.long
async def test_a_stage_shows_no_result_that_the_client_got_later() -> None:
    actions = (
        "4.2+writer+write",
        "12+timers+hint-expiry,removal",
        "12+kill+n1",
        "12+writer+resume",
        "12.34375+kill+n5",
        "12.5625+put+n2+cart+v1",
        "15.481075+start+n1",
        "17.937275+start+n5",
    )
    link = "#rooms=0&answers_per_s=0&profile=interactive&partitions=8&at=24.8&until=24.8&stage=1"
    async with visiting("&do=".join((link, *actions))) as visit:
        await visit.until(lambda: visit.offers("next stage"))
        results = []
        while (scene := visit.cluster.displayed_scene()).walk is not None:
            client, copies = client_box(scene), followed_copies(scene).nodes.values()
            if "v1" in client.request:
                results.append(client.result)
                assert client.result != "saved" or any("v1" in copy.values for copy in copies)
            visit.cluster.press_button("next stage")
    assert (results[0], results[-1]) == (WAITING, "saved")


@pytest.mark.long
async def test_the_rejoin_stage_defines_gossip_once() -> None:
    story = f"{MILK}&answers_per_s=0&do=6+split+n1,n2&do=14+heal&at=18&until=18&stage=1"
    async with visiting(story) as visit:
        await visit.until(lambda: visit.offers("next stage"))
        while "Rejoin" not in visit.status.card.caption:
            await turn_page(visit, "next stage")
        card = str(visit.status.card)
    assert card.count("called gossip") + card.count("Gossip is") == 1
