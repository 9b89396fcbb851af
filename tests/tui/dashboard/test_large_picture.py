"""Tests the large picture of the followed key, and compares it with the simulated disks."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import pytest
from msgspec.structs import replace

from cluster.config import MS
from cluster.protocol.store.ring import partition_of
from tests.tui.dashboard.simulated_user import FIVE_NODES, SimulatedUser, simulated_user
from tests.tui.headless import see
from tui.draw.big_font import render_large_text
from tui.draw.frame import Frame
from tui.hosting import FromTalk
from tui.tab_selection import TabSelection
from tui.tabs.registry import paint_screen

KEY = "cart"
"""Its replicas are n1, n2 and n5 in a cluster of five nodes."""
SPLIT = "split n1,n2", 8, "n1 put A", "n4 put B", 3, "heal", 8
PANEL = "Membership"


@asynccontextmanager
async def speaker(*steps: str | int, **options: Any) -> AsyncIterator[SimulatedUser]:
    setup = replace(FIVE_NODES, **{"answers_per_s": 0, **options})
    async with simulated_user(setup=setup) as user:
        await user.press("z", seconds=0)
        await perform(user, *steps)
        yield user


async def perform(user: SimulatedUser, *steps: str | int) -> None:
    """Wait for some seconds, inject a fault, or send a request such as "n1 put A" or "n1 get"."""
    for step in steps:
        if isinstance(step, int):
            await user.wait(step)
        elif request := re.fullmatch(r"(n\d+) (put|get)(.*)", step):
            node, kind, value = request.groups()
            user.app.state.selection = replace(user.app.state.selection, selected=node)
            await user.press(*f":{kind} {KEY}{value}", "enter", seconds=2)
            await see(
                user.pilot,
                lambda: user.app.displayed_scene().own_requests.latest.outcome != "pending",
            )
            user.app.state.selection = replace(user.app.state.selection, selected=None)
        else:
            await user.inject(step, seconds=0)


def picture(user: SimulatedUser, width: int = 120, height: int = 36, **changes: Any) -> Frame:
    user.screen()
    scene = replace(user.app.displayed_scene(), notice="", **changes)
    return paint_screen("overview", scene, width, height)


def text_of(user: SimulatedUser, width: int = 120, height: int = 36) -> str:
    """Return the picture without large letters."""
    return "\n".join(picture(user, width, height, glyphs="ascii").lines())


def cards(frame: Frame) -> dict[str, list[str]]:
    """Return the rows of each card's body that aren't empty."""
    bodies: dict[str, list[str]] = {}
    for hit in frame.hits:
        if re.fullmatch(r"n\d+", str(hit.target)) and hit.height > 2:
            rows = frame.chars[hit.y : hit.y + hit.height]
            texts = ("".join(row[hit.x : hit.x + hit.width]).strip() for row in rows)
            bodies[str(hit.target)] = [text for text in texts if text]
    return bodies


def drawn_values(user: SimulatedUser, width: int = 120, height: int = 36) -> dict[str, list[str]]:
    bodies = cards(picture(user, width, height, glyphs="ascii"))
    values = {name: re.findall(r"\b[A-C]\b", " ".join(rows)) for name, rows in bodies.items()}
    return {name: sorted(each) for name, each in values.items() if each}


def stored_values(user: SimulatedUser) -> dict[str, list[str]]:
    world, key = user.source.session.simulation.world, KEY.encode()
    partition = partition_of(key, world.config.ring.partitions)
    return {
        name: sorted(sibling.value.decode() for sibling in record.versions.siblings)
        for name, host in world.hosts.items()
        if (record := host.disk.record(partition, key))
    }


def outcomes(user: SimulatedUser) -> dict[str, str]:
    found = re.findall(r"(KEPT|LOST|REFUSED|UNKNOWN): .*?your (\w+)", text_of(user))
    return {value: word for word, value in found}


def large_letters(text: str, rows: int) -> list[str]:
    letters = render_large_text(text, 100, rows)
    assert letters
    return [row.strip() for row in letters]


@pytest.mark.slow
async def test_z_replaces_the_panels_until_z_or_escape() -> None:
    async with simulated_user() as user:
        for keys, has_panels in [
            ((), True), (("z",), False), (("z",), True), (("z", "escape"), True),
            (("3", "z"), False), (("3", "z"), False), (("z", "4", "z", "1"), True),
        ]:  # fmt: skip
            await user.press(*keys, seconds=0)
            assert user.app.state.selection.screen == "overview"
            assert (PANEL in user.screen()) == has_panels, keys


@pytest.mark.slow
async def test_help_and_the_footer_of_a_talk_name_the_shortcut() -> None:
    async with simulated_user((120, 36)) as user:
        assert "z enlarge" in picture(user, 80, 24, mode=FromTalk("slide 31")).lines()[-1]
        await user.press("?", seconds=0)
        assert re.search(r"z +Enlarge", user.screen())


@pytest.mark.slow
async def test_cards_follow_the_disks_through_a_failure() -> None:
    async with speaker() as user:
        for steps in (["n1 put A"], ["kill n5", 5], ["n1 put B"], ["start n5", 5]):
            await perform(user, *steps)
            assert drawn_values(user) == drawn_values(user, 80, 24) == stored_values(user) != {}
        assert outcomes(user) == {"B": "KEPT"}


@pytest.mark.slow
async def test_own_requests_have_arrows() -> None:
    async with speaker("n1 put A") as user:
        assert re.search(r"put.* A .*▶(?s:.*)write A .*▶(?s:.*)◀.* saved", text_of(user, 80, 24))
        await perform(user, "n3 get")
        assert re.search(r"get cart .*▶(?s:.*)◀.* got A", text_of(user, 80, 24))


@pytest.mark.slow
async def test_large_capitals_come_with_the_exact_spelling() -> None:
    async with speaker("n1 put A") as user:
        assert cards(picture(user, 80, 24))["n1"][:-1] == large_letters("A", 10)
        await perform(user, "n1 put milk")
        assert cards(picture(user))["n1"][:-1] == [*large_letters("MILK", 3), "milk"]


@pytest.mark.slow
async def test_each_long_sibling_has_its_own_row() -> None:
    async with speaker("split n1,n2", 8, "n1 put potatoes", "n4 put tomatoes", "heal", 8) as user:
        assert sorted(cards(picture(user, 80, 24))["n1"][:-1]) == ["potatoes", "tomatoes"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("architecture", "words"),
    [("masterless", ["KEPT", "KEPT"]), ("failover", ["KEPT", "LOST"]), ("majority", ["KEPT", "REFUSED"])],
)  # fmt: skip
async def test_outcomes_of_a_split_agree_with_the_disks(architecture, words) -> None:
    async with speaker(3, *SPLIT, architecture=architecture) as user:
        stored = {value for values in stored_values(user).values() for value in values}
        shown = outcomes(user)
        assert sorted(shown.values()) == words
        assert {value for value, word in shown.items() if word == "KEPT"} == stored


@pytest.mark.slow
async def test_write_is_lost_only_when_its_last_disk_is_wiped() -> None:
    async with speaker("n1 put A", "isolate n5", 6) as user:
        await user.press(*":quorum w=1", "enter", seconds=0)
        await perform(user, "n5 put B", "kill n5", 3)
        assert outcomes(user) == {}
        await perform(user, "wipe n5", "heal", "start n5", 8)
        assert ["B"] not in stored_values(user).values()
        assert outcomes(user) == {"B": "LOST"}


async def kill_during_write(user: SimulatedUser, value: str, *, slow_for_s: int) -> None:
    """Kill the slow coordinator n1 while it waits for the replicas."""
    await perform(user, "n1 put A", "slow n1 2s", slow_for_s)
    await user.press(*f":put {KEY} {value}", "enter", seconds=0)
    while len(user.app.displayed_scene().view.followed.writes) < 2:
        await user.source.advance(200 * MS)
        user.app.feed.apply_all_facts()
    await user.source.advance(200 * MS)
    await perform(user, "kill n1")


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("slow_for_s", [1, 4, 7])  # The peers can suspect n1 before the write.
async def test_write_whose_coordinator_dies_ends_as_unknown_on_every_screen(slow_for_s) -> None:
    async with speaker() as user:
        await kill_during_write(user, "C", slow_for_s=slow_for_s)
        for seconds in (1, 8):
            await perform(user, seconds)
            assert outcomes(user) == {"C": "UNKNOWN"}
            holders = re.search(r"your C is on (.*)", text_of(user))
            assert holders is not None
            stored = [name for name, values in stored_values(user).items() if "C" in values]
            assert re.findall(r"n\d", holders[1]) == sorted(stored)
            for keys in (("z",), ("4",), ("1", "z")):  # The Overview, Messages and the picture.
                await user.press(*keys, seconds=0)
                text = "\n".join(user.screen().splitlines()[:-1])
                assert "unknown" in text
                assert "n1 stopped" in text
                assert not re.search("didn't respond|no result yet|waiting", text)
        await perform(user, "slow n1 nothing", "start n1", 6)
        assert outcomes(user) == {"C": "UNKNOWN"}


@pytest.mark.slow
async def test_finished_write_is_not_interrupted_by_a_later_kill() -> None:
    async with speaker("n1 put A", "kill n1", 2) as user:
        assert "stopped" not in text_of(user)
        await user.press("4", seconds=10)
        assert re.search(r"put cart was saved(?!.*stopped)", user.screen())


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("entry", ["n1", "n4"])
async def test_kept_write_never_stands_alone_under_data_loss(entry: str) -> None:
    steps = 3, "split n1,n2", 8, f"{entry} put A", "heal", 8
    async with speaker(*steps, architecture="failover", answers_per_s=4) as user:
        text = text_of(user, 80, 24)
        assert "DATA LOSS" in text
        is_kept = ["A"] in stored_values(user).values()
        assert re.findall(r"(KEPT|LOST):", text) == (["KEPT", "LOST"] if is_kept else ["LOST"])


@pytest.mark.slow
@pytest.mark.long
async def test_figures_of_other_clients_are_omitted() -> None:
    async with speaker("n1 put A", answers_per_s=4) as user:
        for step in ("pause n5", "resume n5"):
            await perform(user, step)
            for _ in range(12):
                await perform(user, 1)
                assert not re.search(r"\d (other )?(hint|key|write)", text_of(user))


@pytest.mark.slow
async def test_replaced_write_is_not_called_lost() -> None:
    async with speaker("split n1,n2", 8, "n1 put A", "n2 put B", "heal", 8) as user:
        assert outcomes(user) == {"B": "KEPT"}
        await perform(user, "n4 put C")
        assert outcomes(user) == {}


@pytest.mark.slow
async def test_outcome_gives_way_to_a_later_change() -> None:
    async with speaker("n1 put A", "kill n5", 5, "start n5", 5) as user:
        assert outcomes(user) == {"A": "KEPT"}
        await perform(user, "drain n2", 5)
        assert outcomes(user) == {}


@pytest.mark.slow
@pytest.mark.long
async def test_join_stays_visible_until_the_next_fault() -> None:
    async with speaker("n1 put A", answers_per_s=4) as user:
        before = set(stored_values(user))
        await perform(user, "add", 30)
        (giver,) = before - set(stored_values(user))
        for width in (64, 80):  # The narrow picture has no room for all nodes.
            large = cards(picture(user, width, 24))
            assert {name for name, rows in large.items() if rows} == {*stored_values(user), giver}
            assert large[giver] in (["was replica"], ["ex-replica"])
        overview = picture(user, 80, 24, selection=TabSelection(is_enlarged=False))
        assert cards(overview)[giver] == [giver, "moved"]
        assert "n6" in cards(overview)
        assert re.search(r"\+n\d", "".join(overview.lines()))
        await perform(user, "slow n1 5ms", 1)
        assert "moved" not in "".join(
            picture(user, 80, 24, selection=TabSelection(is_enlarged=False)).lines()
        )


@pytest.mark.slow
async def test_small_overview_has_the_whole_key() -> None:
    async with simulated_user() as user:
        await user.press(*":put your-answer B", "enter")
        assert re.search(r"│your- .*\n.*│answer ", user.screen())
        assert not re.search("…[a-z-]*wer", user.screen())


@pytest.mark.slow
async def test_large_cluster_shows_the_replicas_and_counts_the_other_nodes() -> None:
    async with speaker("n1 put A", nodes=20, partitions=0) as user:
        assert drawn_values(user, 80, 24) == stored_values(user)
        assert f"+{20 - len(cards(picture(user, 80, 24)))}" in text_of(user, 80, 24)


@pytest.mark.slow
async def test_small_window_explains_how_to_return() -> None:
    async with speaker("n1 put A", "split n1,n2", 8) as user:
        for size in ((36, 24), (80, 12)):
            assert not cards(picture(user, *size))
            assert re.search(r"Press\s+z", text_of(user, *size))
        for width in range(20, 200, 13):
            for height in range(6, 60, 7):
                assert len(picture(user, width, height).lines()) == height


@pytest.mark.slow
async def test_card_with_many_cut_links_has_a_readable_label() -> None:
    async with speaker("n1 put A", "cut n4 n1", "cut n4 n2", "cut n4 n3", 1) as user:
        text = "\n".join(picture(user, 80, 24).lines())
        assert "cut n1 n2 n3" in text
