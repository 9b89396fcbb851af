"""Tests of the page's Python side in CPython. They exchange the same messages as the page does."""

from __future__ import annotations

import asyncio
import json
import re
import sys
from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path

import msgspec
import pytest

from cluster.config import SECOND
from cluster.sim.interactive.commands import AdvanceTime
from cluster.sim.interactive.manual_requests import ReplicaQuery, stored_versions
from cluster.sim.simulator import START
from cluster.values.fault_actions import FaultAction
from cluster.values.members import NodeId
from masterless_addons.site import browser, cluster_app, tutorial
from masterless_addons.site.cluster_app import PageClusterApp
from masterless_addons.site.content import PageStatus
from masterless_addons.site.manual import SCENARIO
from talk.learn.card_text import _blocks_to_sections
from talk.learn.lesson import open_lessons
from tests.addons.site.drawing import drawn_client, drawn_values, hint_receivers
from tests.addons.site.hosting import PATIENCE_S
from tui.cli.manual_pages import manual_directory

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]
SIZES = ((120, 36), (56, 33))
"""The terminal's size on a desktop and on a phone."""
REPLICAS = ("n1", "n2", "n5")
"""The replicas of the front page's key."""
MILK = "#partitions=8&profile=interactive&do=4.2+put+n1+cart+milk"
HINTED = "do=4.5+kill+n5&do=10+put+n1+cart+tea"
"""The actions after which n4 keeps a hint for n5."""
SCENARIOS = [
    (page.stem, fragment)
    for page in sorted(manual_directory().rglob("*.md"))
    for fragment in SCENARIO.findall(page.read_text("utf-8"))
]
PROMISES: dict[str, dict[float, str]] = {
    "architectures": {15: "Two masters"},
    "conflicts": {23: "Value of cart.*left siblings"},
    "majority": {15: "fail through n1 and n2.* n[345] leads"},
    "membership": {13: "n3 is dead.*own timer", 17: "n3 is back.*all 5 views agree"},
    "partitioning": {16: r"n6 joined.*[1-9] of 24 replicas"},
    "replication": {11: "hints wait for n3", 19: "hints delivered"},
    "rooms": {13: r"n3's \d rooms restarted.*took over room"},
    "site": {11: "n3 was killed", 19: "n3 is back"},
}
"""What the text of each page promises, as a pattern for the screen at each simulated second."""


class Visit:
    """The page's side of the connection."""

    def __init__(self, fragment: str) -> None:
        self.status, self.history = PageStatus(), [fragment]
        self.statuses: list[PageStatus] = []
        self.diagram = ""
        self.diagrams: list[str] = []
        self.hints_drawn = 0
        """The largest number of hint arrows in a picture that was shown with a story's caption."""
        self.shared = ""
        settings = browser.PageSettings(fragment, "", SIZES[1], progress="", motion=False)
        self.site = browser.Site(msgspec.json.encode(settings).decode(), self._receive)
        self.task = asyncio.create_task(self.site.run())

    @property
    def cluster(self) -> PageClusterApp:
        assert isinstance(self.site.app, PageClusterApp)
        return self.site.app

    def _receive(self, text: str) -> None:
        message = json.loads(text)
        if message["type"] == "status":
            self.status = msgspec.convert(message["status"], PageStatus)
            self.statuses.append(self.status)
        elif message["type"] == "diagram":
            self.diagram = message["text"]
            self.diagrams.append(self.diagram)
        elif message["type"] == "share":
            self.shared = message["text"]
        elif message["type"] == "location":
            if not message["is_new"]:
                self.history.pop()
            self.history.append(message["text"])

    def send(self, kind: str, text: str) -> None:
        self.site.receive(json.dumps({"type": kind, "text": text}))

    async def until(self, condition: Callable[[], object]) -> None:
        async with asyncio.timeout(PATIENCE_S):
            while not condition():
                assert not self.task.done(), self.task.result()
                await asyncio.sleep(0.02)

    def offers(self, name: str) -> bool:
        buttons = (button for group in self.status.groups for button in group.buttons)
        return any(button.id == name and not button.disabled for button in buttons)

    async def press(self, name: str) -> None:
        await self.until(lambda: self.offers(name))
        self.send("button", name)

    def stored_values(self, key: str) -> dict[str, str]:
        """Return the values that each running node of the simulator really stores."""
        world = self.cluster.simulation.session.simulation.world
        query = ReplicaQuery(key.encode(), tuple(map(NodeId, world.hosts)))
        return {
            name: " ".join(sorted((sibling.value or b"").decode() for sibling in versions.siblings))
            for name, versions in stored_versions(world, query).items()
        }

    def go_back(self) -> None:
        self.history.pop()
        self.send("navigate", self.history[-1])

    async def play_until(self, seconds: float) -> None:
        """Simulate as fast as possible, and then stop the time."""
        app = self.cluster
        app.source.paused, app.source.rewinding_to = True, START + round(seconds * SECOND)
        await self.until(lambda: not app.source.rewinding_to and not app.feed.facts)

    def screen(self, size: tuple[int, int]) -> str:
        frame = self.cluster.frame(self.cluster.displayed_scene(), *size)
        return " ".join((self.status.verdict, *frame.lines()[2:-2]))

    def shows(self, pattern: str, size: tuple[int, int]) -> bool:
        return bool(re.search(pattern, self.screen(size)))


@pytest.fixture(autouse=True)
def outside_a_browser(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for module in (browser, tutorial):
        monkeypatch.setattr(module, "PROGRESS_FILE", tmp_path / "completed.txt")
    monkeypatch.setattr(tutorial, "load_lessons", lambda: (open_lessons(), ()))
    monkeypatch.setattr(cluster_app, "configure_gc", lambda: None)


@asynccontextmanager
async def visiting(fragment: str = "") -> AsyncGenerator[Visit]:
    visit = Visit(fragment)
    try:
        await visit.until(lambda: visit.status.live)
        yield visit
    finally:
        # Only an app's failure ends the site's loop.
        assert visit.site.app is not None
        visit.site.app.failure = visit.site.app.failure or EOFError()
        visit.site.app.is_replaced = True
        with pytest.raises(EOFError):
            await visit.task


async def test_buttons_walk_through_the_stages_and_return_to_the_picture() -> None:
    async with visiting(f"{MILK}&{HINTED}") as visit:
        await visit.play_until(12)
        for name in ("replay", "next stage", "next stage", "previous stage"):
            await visit.press(name)
        await visit.until(lambda: visit.shows("In the past.*2 of 4: Suspect", SIZES[0]))
        assert visit.status.picture == "terminal"
        await visit.press("live")
        await visit.until(lambda: visit.status.picture == "diagram")


@pytest.mark.parametrize(("page", "fragment"), SCENARIOS, ids=[page for page, _ in SCENARIOS])
async def test_a_scenario_shows_what_the_manual_promises(page: str, fragment: str) -> None:
    async with visiting(fragment) as visit:
        for seconds, promise in PROMISES[page].items():
            await visit.play_until(seconds)
            for size in SIZES:
                await visit.until(partial(visit.shows, promise, size))


async def read_story(visit: Visit, button: str) -> list[dict[str, str]]:
    """Play a story to its end, and return the values that each of its pictures shows."""
    pictures: list[dict[str, str]] = []
    await visit.press(button)
    await visit.until(lambda: visit.offers("skip"))
    while visit.offers("skip"):
        await visit.until(lambda: visit.offers("continue") or not visit.offers("skip"))
        assert not visit.status.notice
        card, now = visit.status.card, visit.cluster.source.now
        await asyncio.sleep(0.1)
        assert (visit.status.card, visit.cluster.source.now) == (card, now), "time ran on"
        drawn = drawn_values(visit.diagram)
        for name, stored in visit.stored_values("cart").items():
            assert drawn.get(name, "") == stored, (card.title, name)
        pictures.append(drawn)
        visit.hints_drawn = max(visit.hints_drawn, len(hint_receivers(visit.diagram)))
        visit.send("button", "continue")
        await visit.until(lambda shown=card: visit.status.card != shown)
    return pictures


def assert_hint_precedes_value(visit: Visit, node: str, value: str) -> None:
    """Check that the last picture without the value on the node already has the hint's arrow."""
    first = [drawn_values(svg).get(node) for svg in visit.diagrams].index(value)
    assert node in hint_receivers(visit.diagrams[first - 1])


async def test_the_kill_story_shows_a_stale_value_a_hint_and_its_arrival() -> None:
    async with visiting() as visit:
        *_, hinted, restarted, arrived = await read_story(visit, "kill")
        assert hinted == restarted == {"n1": "tea", "n2": "tea", "n4": "tea", "n5": "milk"}
        assert arrived == {"n1": "tea", "n2": "tea", "n5": "tea"}
        assert (visit.cluster.source.paused, visit.cluster.source.speed) == (False, 1)
        for node in ("n4", "n5"):
            assert_hint_precedes_value(visit, node, "tea")
        assert ("cart = tea", "waiting…") in map(drawn_client, visit.diagrams)
        assert drawn_client(visit.diagram) == ("cart = tea", "saved")
        await visit.until(lambda: "Recovery took" in visit.status.verdict)
        assert "1 hint delivered" in visit.status.verdict


async def test_a_value_follows_the_arrow_of_its_hint_outside_a_story() -> None:
    async with visiting(f"{MILK}&do=4.5+kill+n5&at=10") as visit:
        await visit.until(lambda: "n5" in visit.status.verdict)
        visit.cluster.command_line.run_command("put cart tea")
        await visit.until(lambda: drawn_values(visit.diagram).get("n4") == "tea")
        await visit.press("start n5")
        await visit.until(lambda: drawn_values(visit.diagram)["n5"] == "tea")
        for node in ("n4", "n5"):
            assert_hint_precedes_value(visit, node, "tea")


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
        assert visit.status.card.title == cluster_app.TITLE
        await wipe(visit, last_copy)
        assert visit.status.card.title == cluster_app.ANSWER
        reason = "".join(words for words, _ in visit.status.card.paragraphs[0].text)
        assert f"cart = {value} " in reason
        assert re.findall(r"n\d", reason) == sorted([*wiped.split(), last_copy])


async def test_killed_replicas_can_be_wiped_and_a_disabled_button_says_why() -> None:
    kills = "&".join(f"do=4.5+kill+{node}" for node in REPLICAS)
    async with visiting(f"{MILK}&{kills}&at=7") as visit:
        await visit.until(lambda: visit.diagram.count("partition bad") == 1)
        assert "partition bad offline" in visit.diagram
        for node in REPLICAS:
            await visit.press(f"select {node}")
            await visit.press(f"wipe {node}")
            await visit.until(lambda node=node: not visit.offers(f"wipe {node}"))
        await visit.until(lambda: visit.status.card.title == cluster_app.ANSWER)
        visit.send("button", "disabled wipe")
        await visit.until(lambda: "n5 was wiped" in visit.status.notice)


async def test_a_story_sees_its_kill_before_the_next_frame_with_32_bit_sizes(monkeypatch) -> None:
    async with visiting() as visit:
        await visit.press("kill")
        await visit.until(lambda: visit.offers("continue"))
        story = visit.cluster.story
        with monkeypatch.context() as patch:
            patch.setattr(sys, "maxsize", 2**31 - 1)  # Pyodide has this value.
            await story.inject(FaultAction("kill", (NodeId("n3"),)))
            assert story.scene.view.nodes["n3"].process == "gone"


async def test_the_split_story_shows_two_values_and_then_siblings() -> None:
    async with visiting() as visit:
        *_, divided, healed, merged = await read_story(visit, "split")
        assert [divided[name] for name in REPLICAS] == ["tea", "tea", "eggs"]
        assert healed == dict.fromkeys(REPLICAS, "eggs tea")
        assert merged == dict.fromkeys(REPLICAS, "tea+eggs")


@pytest.mark.parametrize("story", ["kill", "split"])
async def test_a_story_ends_with_the_offer_of_a_walk_that_agrees_with_it(story: str) -> None:
    async with visiting() as visit:
        await read_story(visit, story)
        (dock,) = (group for group in visit.status.groups if group.place == "dock")
        assert "replay" in [button.id for button in dock.buttons]
        await visit.until(lambda: visit.status.tone == "good")
        await visit.press("replay")
        await visit.until(lambda: visit.offers("next stage"))
        totals: set[str] = set()
        while visit.offers("next stage"):
            assert not any(visit.shows(r"(?i)\broom|\bfailed", size) for size in SIZES)
            title, ((caption, _),) = visit.status.card.title, visit.status.card.paragraphs[0].text
            assert not visit.shows(re.escape(caption[:25]), (200, 50)), "the caption is repeated"
            totals.update(re.findall(r"(\d+) hints? (?:in all|delivered)", visit.screen(SIZES[0])))
            await visit.press("next stage")
            await visit.until(lambda shown=title: visit.status.card.title != shown)
        assert totals == {str(visit.hints_drawn)}
        for status in visit.statuses:
            assert "room" not in f"{status.verdict} {status.notice} {status.card}".lower()
            assert cluster_app.REPLAYING not in status.notice


async def test_a_link_from_the_front_page_replays_its_run() -> None:
    async def run_until(visit: Visit, seconds: float) -> tuple[int, dict[str, str]]:
        await visit.play_until(seconds)
        world = visit.cluster.simulation.session.simulation.world
        return world.handled, visit.stored_values("cart")

    async with visiting() as sender:
        await read_story(sender, "kill")
        sender.send("button", "share")
        await sender.until(lambda: sender.shared)
        seconds = (sender.cluster.source.now - START) // SECOND + 5
        expected = await run_until(sender, seconds)
    async with visiting(sender.shared) as recipient:
        assert await run_until(recipient, seconds) == expected


async def test_a_link_from_an_earlier_front_page_keeps_its_background_clients() -> None:
    released = "len=71&seed=1&rooms=0&profile=interactive&partitions=8&do=4.2+put+n1+cart+milk"
    async with visiting(released) as visit:
        setup = visit.cluster.source.setup
        assert (setup.partitions, setup.answers_per_s) == (8, 40)


async def test_a_link_says_that_it_is_replaying_until_its_last_action_was_shown() -> None:
    async with visiting(f"{MILK}&do=5.5+kill+n5&do=5.6+start+n5") as visit:
        await visit.until(lambda: cluster_app.REPLAYING not in visit.status.notice)
        assert len(visit.cluster.simulation.session.simulation.done) == 3
        titles = [s.card.title for s in visit.statuses if cluster_app.REPLAYING in s.notice]
        assert list(dict.fromkeys(titles))[-2:] == ["Kill n5", "Start n5"]


async def test_a_link_with_a_failure_ends_with_the_offer_of_a_walk() -> None:
    async with visiting(f"{MILK}&at=5&do=5.5+kill+n5") as visit:
        await visit.until(lambda: cluster_app.REPLAYING not in visit.status.notice)
        assert "replay" in [button.id for button in visit.status.groups[-1].buttons]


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
        await visit.until(lambda: f"{cluster_app.REPLAYING}: 2 of 2" in visit.status.notice)


async def test_the_undo_button_does_not_promise_to_undo_a_write() -> None:
    async with visiting(f"{MILK}&do=4.5+kill+n3&do=4.7+put+n1+cart+tea") as visit:
        await visit.until(lambda: visit.offers("undo"))
        labels = {each.id: each.label for group in visit.status.groups for each in group.buttons}
        assert labels["undo"] == "Undo a fault or node change"


async def test_no_story_starts_while_the_run_is_replayed() -> None:
    async with visiting() as visit:
        app = visit.cluster
        await visit.until(app._can_play_story)
        app.source.rewinding_to = app.source.now + SECOND
        app.press_button("kill")
        assert app.story is None


async def test_a_story_can_follow_another_at_once() -> None:
    async with visiting() as visit:
        await read_story(visit, "kill")
        *_, merged = await read_story(visit, "split")
        assert merged == dict.fromkeys(REPLICAS, "eggs+rice")


async def test_the_join_story_marks_the_few_replicas_that_moved() -> None:
    async with visiting() as visit:
        await visit.press("add")
        await visit.until(lambda: visit.offers("continue"))
        await visit.until(lambda: visit.diagram.count('"replica new"') == 5)
        assert "5 of the ring's 24" in str(visit.status.card)
        assert drawn_values(visit.diagram) == dict.fromkeys(("n1", "n5", "n6"), "milk")


async def test_a_fault_on_top_of_another_tells_no_story() -> None:
    async with visiting("#partitions=8&do=4.2+put+n1+cart+milk&do=4.5+isolate+n3") as visit:
        await visit.until(lambda: visit.offers("undo"))
        await visit.press("kill")
        await visit.until(lambda: visit.offers("start n5"))
        assert visit.cluster.story is None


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


@pytest.mark.wording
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


@pytest.mark.parametrize("button", ["skip", "dashboard"])
async def test_leaving_a_story_restarts_the_time(button: str) -> None:
    async with visiting() as visit:
        await visit.press("kill")
        await visit.until(lambda: visit.offers("continue"))
        visit.send("button", button)
        await visit.until(lambda: visit.offers("start n5"))
        assert (visit.cluster.source.paused, visit.cluster.source.speed) == (False, 1)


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
