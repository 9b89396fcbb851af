"""Tests of the page's Python side in CPython. They exchange the same messages as the page does."""

from __future__ import annotations

import re
from functools import partial
from urllib.parse import parse_qsl

import pytest

from cluster.config import SECOND
from cluster.experiments.compare.results import SCHEDULES
from cluster.observe.traces.playback import PLAY_US
from cluster.sim.interactive.commands import AdvanceTime
from cluster.sim.simulator import START
from cluster.values.fault_actions import FaultAction
from cluster.values.members import NodeId
from masterless.site import cluster_cards, tutorial
from masterless.site.lesson_places import LessonPlace
from masterless.site.manual import SCENARIO
from masterless.site.tutorial import PageTutorial
from talk.learn.card_text import _blocks_to_sections
from talk.learn.lesson import open_lessons
from talk.learn.state import LessonState, StepOutcome
from tests.masterless.site.drawing import (
    assert_hint_precedes_value,
    drawn_arrows,
    drawn_client,
    drawn_values,
)
from tests.masterless.site.visit import MILK, REPLICAS, SIZES, Visit, visiting
from tests.masterless.site.visit import outside_a_browser as outside_a_browser
from tui.help.manual_pages import manual_directory

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]
HINTED = "do=4.5+kill+n5&do=10+put+n1+cart+tea"
"""The actions after which n4 keeps a hint for n5."""


def scenario_name(page: str, fragment: str) -> str:
    """Return the architecture that a scenario selects, or otherwise the name of its page."""
    return dict(parse_qsl(fragment.removeprefix("#"))).get("architecture", page)


SCENARIOS = [
    (scenario_name(page.stem, fragment), fragment)
    for page in sorted(manual_directory().rglob("*.md"))
    for fragment in SCENARIO.findall(page.read_text("utf-8"))
]
PROMISES: dict[str, dict[float, str]] = {
    "conflicts": {23: "Value of cart.*left siblings"},
    "failover": {15: "Two masters"},
    "faults": {11: "n3 was killed", 19: "n3 is back"},
    "majority": {15: "fail through n1 and n2.* n[345] leads"},
    "membership": {13: "n4 is dead.*own timer", 17: "n4 is back.*all 5 views agree"},
    "partitioning": {16: r"n6 joined.*[1-9] of 24 replicas"},
    "replication": {11: "hints wait for n3", 19: "hints delivered"},
    "rooms": {13: r"n4's \d+ rooms restarted.*took over room"},
}
"""What the manual promises for each scenario, as a pattern for the screen at each simulated second."""


async def test_the_stages_stay_in_the_picture_under_plain_headings() -> None:
    async with visiting(f"{MILK}&{HINTED}") as visit:
        await visit.play_until(12)
        for name in ("replay", "next stage", "next stage", "previous stage"):
            await visit.press(name)
        await visit.until(lambda: visit.status.card.caption == "Stage 2 of 4: Suspect")
        assert (visit.status.card.title, visit.status.picture) == (
            "Other nodes suspect n5",
            "diagram",
        )
        await visit.press("previous stage")
        await visit.until(lambda: 'class="arrow gossip lost"' in visit.diagram)
        await visit.press("live")
        await visit.until(lambda: visit.offers("kill"))


async def test_the_dashboard_offers_no_menu_and_its_key_says_why() -> None:
    async with visiting("#seed=2") as visit:
        app = visit.cluster
        footer = app.frame(app.displayed_scene(), *SIZES[0]).lines()[-1]
        assert "? help" in footer
        assert "actions" not in footer
        app.perform_action("help")
        assert visit.shows("Kill the selected", (200, 80))
        assert not visit.shows("next step|menu of actions", (200, 80))
        visit.send("input", "o")
        await visit.until(lambda: "buttons" in visit.status.notice)


@pytest.mark.long
@pytest.mark.parametrize(("name", "fragment"), SCENARIOS, ids=[name for name, _ in SCENARIOS])
async def test_a_scenario_shows_what_the_manual_promises(name: str, fragment: str) -> None:
    async with visiting(fragment) as visit:
        for seconds, promise in PROMISES[name].items():
            await visit.play_until(seconds)
            for size in SIZES:
                await visit.until(partial(visit.shows, promise, size))


async def test_a_value_follows_the_arrow_of_its_hint_outside_an_experiment() -> None:
    async with visiting(f"{MILK}&do=4.5+kill+n5&at=10") as visit:
        await visit.until(lambda: "n5" in visit.status.verdict)
        visit.cluster.command_line.run_command("put cart tea")
        await visit.until(lambda: drawn_values(visit.diagram).get("n4") == "tea")
        await visit.press("start n5")
        await visit.until(lambda: drawn_values(visit.diagram)["n5"] == "tea")
        for node in ("n4", "n5"):
            assert_hint_precedes_value(visit.diagrams, node, "tea")


@pytest.mark.parametrize(
    ("actions", "request_text", "result"),
    [
        ("do=4.5+get+n3+cart", "read cart", "got milk"),
        ("do=4.5+kill+n1&do=5+put+n1+cart+tea", "cart = tea", "refused"),
        ("do=4.5+isolate+n1&do=4.5+put+n1+cart+tea", "cart = tea", "unknown"),
    ],
)
async def test_the_client_shows_the_result_of_its_request(
    actions: str, request_text: str, result: str
) -> None:
    async with visiting(f"{MILK}&{actions}&at=9") as visit:
        await visit.until(lambda: visit.diagram and drawn_client(visit.diagram)[1:] == (result,))
        assert drawn_client(visit.diagram)[0] == request_text


async def wipe(visit: Visit, *nodes: str) -> None:
    """Wipe disks while time stands still, and wait until the page has drawn the result."""
    visit.cluster.source.paused = True
    for node in nodes:
        await visit.cluster.source.apply_fault(FaultAction("wipe", (NodeId(node),)))
    await visit.until(lambda: all(f"{node} wiped" in visit.diagram for node in nodes))


@pytest.mark.parametrize(
    ("actions", "wiped", "last_copy", "value"),
    [
        pytest.param("at=5", "n1 n2", "n5", "milk", id="running replica"),
        pytest.param("do=4.5+kill+n5&at=5", "n1 n2", "n5", "milk", id="stopped replica"),
        pytest.param(f"{HINTED}&at=12", "n1 n2 n5", "n4", "tea", id="hint"),
        pytest.param(f"{HINTED}&do=11+kill+n4&at=12", "n1 n2 n5", "n4", "tea", id="stopped hint"),
        pytest.param(f"{HINTED}&at=12", "n1 n2", "n4", "tea", id="only an old value remains"),
        pytest.param(
            "do=4.5+pause+n5&do=4.5+put+n1+cart+tea&do=4.6+wipe+n1",
            "n1 n2",
            "n5",
            "tea",
            id="paused",
        ),
    ],
)
async def test_data_is_reported_as_lost_only_when_its_last_copy_is_wiped(
    actions: str, wiped: str, last_copy: str, value: str
) -> None:
    async with visiting(f"{MILK}&{actions}") as visit:
        await wipe(visit, *wiped.split())
        assert visit.status.card.title == cluster_cards.TITLE
        await wipe(visit, last_copy)
        assert visit.status.card.title == cluster_cards.ANSWER
        reason = "".join(words for words, _ in visit.status.card.paragraphs[0].text)
        assert f"cart = {value} " in reason
        assert re.findall(r"n\d", reason) == sorted([*wiped.split(), last_copy])


async def test_a_disk_can_be_filled_and_freed_with_buttons() -> None:
    async with visiting("#seed=2") as visit:
        for name in ("select n2", "menu host", "fill-disk n2"):
            await visit.press(name)
        await visit.until(lambda: visit.cluster.feed.view.incident_log.cluster.host_faults)
        for name in ("menu host", "fill-disk n2"):
            await visit.press(name)
        await visit.until(lambda: not visit.cluster.feed.view.incident_log.cluster.host_faults)


async def test_killed_replicas_can_be_wiped_and_a_disabled_button_says_why() -> None:
    kills = "&".join(f"do=4.5+kill+{node}" for node in REPLICAS)
    async with visiting(f"{MILK}&{kills}&at=7") as visit:
        await visit.until(lambda: visit.diagram.count("partition bad") == 1)
        assert "partition bad offline" in visit.diagram
        for node in REPLICAS:
            await visit.press(f"select {node}")
            await visit.press(f"wipe {node}")
            await visit.until(lambda node=node: not visit.offers(f"wipe {node}"))
        await visit.until(lambda: visit.status.card.title == cluster_cards.ANSWER)
        visit.send("button", "disabled wipe")
        await visit.until(lambda: "n5 was wiped" in visit.status.notice)


async def test_a_link_from_an_earlier_front_page_keeps_its_background_clients() -> None:
    released = "len=71&seed=1&rooms=0&profile=interactive&partitions=8&do=4.2+put+n1+cart+milk"
    async with visiting(released) as visit:
        setup = visit.cluster.source.setup
        assert (setup.partitions, setup.answers_per_s) == (8, 40)


@pytest.mark.long
async def test_a_link_says_that_it_is_replaying_until_its_last_action_was_shown() -> None:
    async with visiting(f"{MILK}&do=5.5+kill+n5&do=5.6+start+n5") as visit:
        await visit.until(lambda: cluster_cards.REPLAYING not in visit.status.notice)
        assert len(visit.cluster.simulation.session.simulation.done) == 3
        titles = [s.card.title for s in visit.statuses if cluster_cards.REPLAYING in s.notice]
        assert list(dict.fromkeys(titles))[-2:] == ["Kill n5", "Start n5"]


@pytest.mark.long
async def test_a_link_with_a_failure_ends_with_the_offer_of_a_walk() -> None:
    async with visiting(f"{MILK}&at=5&do=5.5+kill+n5") as visit:
        await visit.until(lambda: cluster_cards.REPLAYING not in visit.status.notice)
        assert "replay" in [button.id for button in visit.status.groups[-1].buttons]


@pytest.mark.long
@pytest.mark.parametrize("button", ["freeze", "replay"])
async def test_a_link_says_that_it_is_paused_until_the_visitor_returns(button: str) -> None:
    async with visiting(f"{MILK}&do=5.1+kill+n5&do=7+start+n5") as visit:
        app = visit.cluster
        await visit.until(lambda: "1 of 2" in visit.status.notice)
        await visit.press(button)
        await visit.until(lambda: app.source.paused or app.displayed_scene().walk)
        app.state.show_notice("")
        assert app.status(app.displayed_scene(), []).notice == "The shared run is paused: 1 of 2."
        if button == "replay":
            for _ in range(3):
                await app.source._request(AdvanceTime(START + 20 * SECOND, 60 * SECOND))
        assert len(app.simulation.session.simulation.done) == 2
        await visit.press("live" if button == "replay" else "freeze")
        await visit.until(lambda: f"{cluster_cards.REPLAYING}: 2 of 2" in visit.status.notice)


async def test_the_undo_button_does_not_promise_to_undo_a_write() -> None:
    async with visiting(f"{MILK}&do=4.5+kill+n3&do=4.7+put+n1+cart+tea") as visit:
        await visit.until(lambda: visit.offers("undo"))
        labels = {each.id: each.label for group in visit.status.groups for each in group.buttons}
        assert labels["undo"] == "Undo a fault or node change"


async def test_a_link_without_a_small_ring_opens_the_dashboard_with_64_partitions() -> None:
    async with visiting("#seed=2") as visit:
        assert visit.status.picture == "terminal"
        visit.send("button", "picture")
        await visit.until(lambda: "64 partitions" in visit.diagram)


async def test_no_action_changes_its_place_after_a_fault() -> None:
    def places() -> dict[str, tuple[str, int]]:
        groups = visit.status.groups
        return {b.id: (g.id, index) for g in groups for index, b in enumerate(g.buttons)}

    async with visiting("#seed=2") as visit:
        await visit.press("select n3")
        await visit.until(lambda: visit.offers("wipe n3"))
        before = places()
        await visit.press("pause n3")
        await visit.until(lambda: not visit.offers("slow n3"))
        assert all(before.get(name, place) == place for name, place in places().items())


async def test_a_hint_does_not_replace_the_goal_of_a_challenge() -> None:
    async with visiting("#lesson=13") as visit:
        await visit.until(lambda: visit.status.is_challenge)
        goal = visit.status.card.paragraphs
        await visit.press("hint")
        await visit.until(lambda: len(visit.status.card.paragraphs) > len(goal))
        assert visit.status.card.paragraphs[: len(goal)] == goal


async def test_a_challenge_shows_only_the_actions_that_it_needs() -> None:
    async with visiting("#lesson=14") as visit:
        await visit.until(lambda: visit.status.is_challenge)
        groups = [g for g in visit.status.groups if g.place == "actions" and g.id != "nodes"]
        assert [button.id for group in groups for button in group.buttons] == [
            "write", "read", "move",
        ]  # fmt: skip
        assert visit.offers("step_mode")


async def test_a_lesson_has_the_picture_and_its_tabs_are_one_click_away() -> None:
    async with visiting("#lesson=6") as visit:
        await visit.press("next")
        await visit.until(lambda: visit.status.card.caption.endswith("result"))
        await visit.until(lambda: len(drawn_values(visit.diagram)) == 3)
        assert drawn_values(visit.diagram) == dict.fromkeys(("n1", "n3", "n4"), "meow")
        assert (visit.status.picture, visit.offers("view ring")) == ("diagram", False)
        visit.send("button", "dashboard")
        await visit.press("view ring")
        await visit.press("to lesson")
        await visit.until(lambda: visit.status.picture == "diagram")


async def test_the_comparison_can_be_run_without_a_keyboard() -> None:
    async with visiting("#seed=1") as visit:
        await visit.press("view compare")
        await visit.until(lambda: visit.shows("Run +(simulates|runs)", SIZES[1]))
        await visit.press("press run")
        await visit.until(lambda: visit.shows("Availability", SIZES[1]))


async def test_the_replay_with_a_master_needs_no_keyboard() -> None:
    async with visiting(f"{QUIET}&do=5+split+n1,n2") as visit:
        await visit.play_until(6)
        await visit.press("rerun")
        await visit.until(lambda: visit.status.picture == "terminal" and visit.offers("back"))
        assert visit.shows("write milk › split n1 n2.*master n1", SIZES[1])
        await visit.press("rerun")
        await visit.until(lambda: visit.shows("master n3", SIZES[1]))
        await visit.press("back")
        await visit.until(lambda: visit.status.picture == "diagram")


def test_a_lesson_names_a_tab_without_its_shortcut() -> None:
    blocks = [
        b for lesson in open_lessons() for s in lesson.steps for b in (*s.text, *s.explanation)
    ]
    paragraphs = [paragraph for section in _blocks_to_sections(blocks) for paragraph in section]
    text = "".join(
        words for p in paragraphs for words, _ in tutorial.name_tabs_without_keys(p.text)
    )
    assert "The Members tab of the Dashboard shows" in text
    assert "tab (" not in text


async def test_the_address_of_a_key_marks_both_keys_and_no_node() -> None:
    async with visiting("#lesson=5") as visit:
        for name in ("next", "answer 2"):
            await visit.press(name)
        await visit.until(lambda: visit.offers("next") and visit.site.app.state.selection.selected)
        assert not any("partition selection" in diagram for diagram in visit.diagrams)
        await visit.press("next")
        await visit.until(lambda: visit.diagram.count('class="pin"') == 2)


async def test_a_node_that_has_left_cannot_be_moved() -> None:
    async with visiting("#nodes=3&do=2+add&do=4+undo&at=8") as visit:
        await visit.until(lambda: "n4 has left" in visit.status.verdict)
        await visit.press("select n4")
        await visit.until(lambda: visit.offers("start n4"))
        assert not visit.offers("move n4")


async def test_the_ring_shows_a_cut_link_until_it_is_healed() -> None:
    async with visiting("#do=5+cut+n1,n4&do=9+heal") as visit:
        await visit.play_until(8)
        assert all(visit.shows("link n1-n4 is cut|cut to +n4 +n1", size) for size in SIZES)
        await visit.play_until(10)
        assert not any(visit.shows("is cut|cut to", size) for size in SIZES)


@pytest.mark.long
async def test_the_tutorial_opens_the_first_unfinished_lesson_and_back_returns() -> None:
    async with visiting("#seed=2") as visit:
        tutorial.PROGRESS_FILE.write_text("1-saved\n")
        await visit.press("tutorial")
        await visit.until(lambda: visit.status.card.caption.startswith("Lesson 2 · step 1"))
        visit.send("button", "list")
        await visit.until(lambda: visit.status.mode == "list")
        assert visit.history == ["seed=2", "lesson=2", "lessons"]
        visit.go_back()
        await visit.until(lambda: visit.status.mode == "tutorial")
        visit.go_back()
        await visit.until(lambda: visit.status.mode == "cluster")
        assert (visit.history, visit.cluster.source.setup.seed) == (["seed=2"], 2)


QUIET = f"{MILK}&rooms=0&answers_per_s=0"


async def test_free_play_marks_a_stale_read_and_every_hint() -> None:
    writes = "do=4.2+writer+write&do=6+split+n4,n5&do=9+writer+write+through=n5"
    async with visiting(
        f"#partitions=8&profile=interactive&rooms=0&answers_per_s=0&{writes}&at=10"
    ) as visit:
        assert "+ hint for n" in visit.diagram
        for node, result in (("n3", "stale: milk"), ("n5", "got tea")):
            await visit.press(f"select {node}")
            await visit.until(lambda: visit.cluster.state.selection.selected == node)  # noqa: B023
            await visit.press("read")
            await visit.until(lambda: drawn_client(visit.diagram) == ("read cart", result))  # noqa: B023


async def test_free_play_announces_a_removal_and_then_reports_it() -> None:
    async with visiting(f"{QUIET}&do=5+kill+n1&at=8") as visit:
        await visit.until(
            lambda: re.search(r"In \d+\.\d s: n1 will be removed", visit.status.notice)
        )
        assert "n1" in visit.cluster.feed.view.nodes["n2"].ring.members
        await visit.play_until(40)
        await visit.until(lambda: "n1 was removed from the ring" in visit.status.notice)
        assert "n1" not in visit.cluster.feed.view.nodes["n2"].ring.members


@pytest.mark.parametrize(
    ("fault", "advice"),
    [("kill", "Restart n1"), ("pause", "Resume n1"), ("isolate", "Heal the network")],
)
async def test_the_countdown_names_the_action_that_ends_the_fault(fault: str, advice: str) -> None:
    async with visiting(f"{QUIET}&do=5+{fault}+n1&at=9") as visit:
        await visit.until(lambda: "n1 will be removed" in visit.status.notice)
        assert advice in str(visit.status.card)


async def test_the_stages_define_gossip_and_a_temporary_copy() -> None:
    async with visiting(f"{QUIET}&{HINTED}&do=14+start+n5&at=22") as visit:
        await visit.press("replay")
        await visit.until(lambda: visit.offers("next stage"))
        texts = ""
        while visit.offers("next stage"):
            card = visit.status.card
            assert ("gossip" in str(card)) == ("Gossip is" in str(card))
            assert (">temporary<" in visit.diagram) == ("A temporary copy is" in str(card))
            texts += str(card)
            await visit.press("next stage")
            await visit.until(lambda: visit.status.card != card)  # noqa: B023
        assert "Gossip is" in texts
        assert "A temporary copy is" in texts


async def test_the_stage_of_the_hints_has_the_nodes_of_the_write() -> None:
    faults = "do=5+kill+n5&do=6+kill+n1&do=8+put+n2+cart+tea&do=10+start+n5&do=14+start+n1"
    async with visiting(f"{QUIET}&{faults}&at=18") as visit:
        await visit.press("replay")
        while "Keep hints" not in visit.status.card.caption:
            card = visit.status.card
            await visit.press("next stage")
            await visit.until(lambda: visit.status.card != card)  # noqa: B023
        assert "n1 and n5" in str(visit.status.card)
        assert visit.diagram.count('class="node down"') == 2


async def test_metrics_counts_the_requests_of_the_visitor() -> None:
    async with visiting(f"{QUIET}&do=6+get+n2+cart&do=7+get+n2+cart&at=10&tab=metrics") as visit:
        assert visit.shows("each of your writes reads first", SIZES[0])
        assert not visit.shows("No client requests", SIZES[0])


async def test_the_verdict_uses_the_quorums_of_the_visitor() -> None:
    async with visiting(f"{QUIET}&do=5+isolate+n1&at=12") as visit:
        assert "fail through n1" in visit.status.verdict
        visit.cluster.command_line.run_command("quorum w=1")
        await visit.until(lambda: "With W=1, both sides accept writes" in visit.status.verdict)
        assert "fail through n1" not in visit.status.verdict
        visit.send("button", "dashboard")
        await visit.until(lambda: visit.status.picture == "terminal")
        terminal = visit.cluster.frame(visit.cluster.displayed_scene(), *SIZES[0])
        assert "With W=1, both sides accept writes" in terminal.lines()[1]


async def test_every_schedule_of_the_comparison_has_a_button() -> None:
    async with visiting(f"{QUIET}&tab=compare") as visit:
        for name in SCHEDULES:
            await visit.press(f"schedule {name}")
            await visit.until(lambda: visit.cluster.compare.state.chosen == name)  # noqa: B023


async def show_result(visit: Visit, step: int) -> PageTutorial:
    """Take a lesson up to a step's result, without waiting for the wall clock."""
    app = visit.site.app
    assert isinstance(app, PageTutorial)
    app._returns_to = LessonPlace(step - 1, True, step - 1, True, dict.fromkeys(range(step), 0))
    await visit.until(lambda: visit.status.card.caption.endswith(f"step {step} of 8 · result"))
    return app


@pytest.mark.long
async def test_the_arrows_of_a_lesson_belong_to_the_request_of_its_client() -> None:
    async with visiting("#lesson=16") as visit:
        app = await show_result(visit, 4)
        assert app.session is not None
        backend = app.session.backend
        end = backend.now + 2 * PLAY_US
        await visit.until(lambda: backend.now > end)
        reads = [svg for svg in visit.diagrams if drawn_client(svg) == ("read cat", "not found")]
        assert {label for svg in reads for label in drawn_arrows(svg).values()} == {"read"}


@pytest.mark.long
async def test_the_picture_names_a_wrong_clock() -> None:
    async with visiting("#lesson=17") as visit:
        await show_result(visit, 4)
        await visit.until(lambda: drawn_client(visit.diagram) == ("read pizzas", "got 6"))
        assert ">n1 +1h<" in visit.diagram


def test_a_lesson_links_to_the_manual_and_names_no_command() -> None:
    urls = []
    for lesson in open_lessons():
        state = LessonState(lesson)
        state.end_cluster_rebuild()
        for index in range(len(lesson.steps)):
            state.shown, state.outcomes[index] = index, StepOutcome()
            for is_result in (False, True):
                state.showing_result = is_result
                paragraphs = tutorial._lesson_card(state).paragraphs
                assert "demo.sh" not in str(paragraphs), lesson.number
                urls += (each.url for each in paragraphs if each.url)
    assert "manual/concepts/architectures.html#majority-consensus" in urls
