"""Tests that a person can read the Overview's sentences after each fault in the menu."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cache

import pytest
from msgspec.structs import replace

from cluster.config import MS, SECOND
from cluster.observe.health.findings import cluster_state
from tests.system.truth.judges.fork_checks import fork_text
from tests.tui.dashboard.obedient_reader import named_key, next_step_text, strip_rows
from tests.tui.export.readme_animation import readme_frames
from tests.tui.story import with_selection
from tests.tui.tabs.overview.reading_time import (
    CHARACTERS_PER_SECOND,
    Reader,
    Showing,
    paragraphs,
    parts_of,
)
from tests.tui.tabs.overview.simulated import InspectedCluster, SimulatedCluster
from tui.actions.faults import node_offers, split_offers
from tui.export.files import HOLD_S
from tui.tabs.registry import paint_screen

FRAME_US = 100 * MS
SIZES = (80, 24), (120, 36)
SHARE_MIN = 0.9
BANNER_SHARE_MIN = 0.79
SCRIPTS = {
    "kill": ("kill n4", 12, "start n4", 14),
    "kill and wait": ("kill n4", 32, "start n4", 14),
    "stop": ("stop n4", 12, "start n4", 14),
    "pause": ("pause n4", 12, "resume n4", 14),
    "isolate": ("isolate n4", 16, "heal", 14),
    "split": ("split n1,n2", 16, "heal", 14),
    "move": ("split n4", 16, "heal", 14),
    "menu cut": ("cut n4 n1", 14, "heal", 12),
    "slow": ("slow n4 500ms", 16, "slow n4 nothing", 12),
    "menu host": ("fill-disk n4", 16, "free-disk n4", 12),
    "slow disk": ("slow-disk n4 200ms", 16, "slow-disk n4 nothing", 12),
    "wipe": ("wipe n4", 12, "start n4", 14),
    "leave": ("leave n4", 18),
    "drain": ("drain n4", 14, "undrain n4", 12),
    "add": ("add", 18),
}
"""Commands, and the seconds between them, by the kind of the menu's offer."""
Place = tuple[str, tuple[int, int]]


def demo() -> SimulatedCluster:
    return SimulatedCluster(
        profile="interactive", partitions=8, rotate_writes=True, answers_per_s=8
    )


def painted_parts(cluster: SimulatedCluster) -> dict[Place, list[str]]:
    scene = replace(
        cluster.scene,
        capabilities=frozenset({"write"}) if cluster.scene.can_inject_faults else frozenset(),
    )
    parts = {}
    for size in SIZES:
        lines = paint_screen("overview", scene, *size).lines()
        parts |= {(name, size): rows for name, rows in parts_of(lines).items()}
        # In a low window, `inspect` gives the caption's rows to the nodes' failures and latency.
        if isinstance(cluster, InspectedCluster) and size == SIZES[0]:
            continue
        assert any(paragraphs(parts["caption", size])), "\n".join(["no caption", *lines])
    return parts


def fork_parts(cluster: SimulatedCluster) -> dict[Place, list[str]]:
    """Return the fork on the Keys tab, and the Overview's pointer to it."""
    parts = {}
    for size in SIZES:
        parts["fork", size] = fork_text(paint_screen("key", cluster.scene, *size)).splitlines()[1:]
        overview = paint_screen("overview", cluster.scene, *size).lines()
        parts["pointer", size] = [
            line[line.index("Press 9") :] for line in overview if "Press 9" in line
        ]
    return parts


def watch(
    cluster: SimulatedCluster,
    script: Sequence[str | int],
    paint: Callable[[SimulatedCluster], dict[Place, list[str]]] = painted_parts,
) -> dict[Place, list[Showing]]:
    readers = {place: Reader(rows) for place, rows in paint(cluster.run(3)).items()}
    began, action_s, now_s = cluster.now, 0.0, 0.0
    for step in script:
        if isinstance(step, str):
            action_s = now_s
            cluster.run(step)
            continue
        for _ in range(step * SECOND // FRAME_US):
            cluster.advance(FRAME_US)
            now_s = (cluster.now - began) / SECOND
            for place, rows in paint(cluster).items():
                readers[place].read(rows, now_s, action_s)
    for reader in readers.values():
        reader.read([], now_s, action_s=now_s)
    return {place: reader.judged for place, reader in readers.items()}


@cache
def watch_demo(fault: str) -> dict[Place, list[Showing]]:
    return watch(demo(), SCRIPTS[fault])


@cache
def watch_inspected(fault: str) -> dict[Place, list[Showing]]:
    return watch(InspectedCluster(), SCRIPTS[fault])


def assert_readable(judged: dict[Place, list[Showing]], captioned=SIZES) -> None:
    """Check the caption and Recovery. The banner's share is checked over all faults."""
    failures = {}
    for place, showings in judged.items():
        short = [each for each in showings if not each.is_readable]
        readable = len(showings) - len(short)
        print(f"{place}: {readable} of {len(showings)} sentences are readable")
        if place[0] != "banner" and readable < SHARE_MIN * len(showings):
            failures[place] = short
    assert not failures
    assert all(judged["caption", size] for size in captioned)


@pytest.mark.slow
def test_every_fault_in_the_menu_has_a_script() -> None:
    scene = replace(demo().scene, selected="n4")
    assert {each.kind for each in (*node_offers(scene), *split_offers(scene))} <= SCRIPTS.keys()


def test_sentences_that_appear_together_are_read_in_turn() -> None:
    reader = Reader([])
    reader.read(["This needs 1 sec.", "So does this one."], now_s=1, action_s=0)
    reader.read([], now_s=2.5, action_s=0)
    assert [each.is_readable for each in reader.judged] == [True, False]


@pytest.mark.slow
def test_slowed_node_is_not_reported_as_a_split() -> None:
    cluster = demo().run(3, "slow n4 500ms")
    for _ in range(15):
        cluster.advance(FRAME_US)
        assert cluster_state(cluster.view, cluster.now) in ("NOTICE", "DEGRADED")


@pytest.mark.slow
@pytest.mark.parametrize(("faults", "is_brief"), [((), True), (("kill n1", 2), False)])
def test_rebalancing_never_hides_a_failure(faults: tuple[str | int, ...], is_brief: bool) -> None:
    cluster = demo().run(*faults, "drain n4")
    cluster.advance(3 * FRAME_US)
    assert ("Rebalancing." in painted_parts(cluster)["banner", SIZES[0]][0]) == is_brief


@pytest.mark.slow
def test_flapping_node_has_one_banner_until_it_fails() -> None:
    cluster = InspectedCluster().run(3, "slow n4 500ms", 2)
    for _ in range(10):
        cluster.advance(2 * FRAME_US)
        banner = parts_of(paint_screen("overview", cluster.scene, *SIZES[0]).lines())["banner"][0]
        assert "n4 is unstable. Clients can read and write." in banner
    lines = paint_screen("overview", cluster.run("kill n4", 5).scene, *SIZES[1]).lines()
    assert "n4 is stopped" in parts_of(lines)["banner"][0]


@pytest.mark.slow
def test_recovery_explains_a_stage_only_once_it_has_lasted() -> None:
    cluster = SimulatedCluster(profile="interactive", architecture="majority")
    cluster.run("kill n3", "kill n2", "kill n1", 2)
    assert not any(paragraphs(painted_parts(cluster)["Recovery", SIZES[0]]))
    assert any(paragraphs(painted_parts(cluster.run(5))["Recovery", SIZES[0]]))


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize(("partition", "subject"), [(None, "Modulo placement"), (6, "with room")])
def test_explanations_of_the_ring_stay_long_enough(partition: int | None, subject: str) -> None:
    cluster = demo().run(3)

    def panel_rows(size: tuple[int, int]) -> list[str]:
        return paint_screen(
            "ring", with_selection(cluster.scene, partition=partition), *size
        ).lines()[2:]

    readers = {size: Reader(panel_rows(size)) for size in SIZES}
    began = cluster.run("add").now
    while cluster.now < began + 25 * SECOND:
        cluster.advance(FRAME_US)
        for size, reader in readers.items():
            reader.read(panel_rows(size), (cluster.now - began) / SECOND, action_s=0)
    for reader in readers.values():
        reader.read([], now_s=25, action_s=0)
        # The note about a transfer is live progress, which ends with the transfer.
        sentences = [each for each in reader.judged if "is receiving" not in each.text]
        assert [each for each in sentences if not each.is_readable] == []
        # The paragraphs appear together, so each must outlast the reading of all of them.
        needed_s = sum(len(each.text) for each in sentences) / CHARACTERS_PER_SECOND
        explanation = next(each for each in sentences if subject in each.text)
        assert explanation.stayed_s >= needed_s


@pytest.mark.slow
def test_every_step_of_the_readme_animation_stays_long_enough() -> None:
    reader, frames = Reader([]), readme_frames()
    for now_s, frame in frames:
        _heading, event, rule, _step = strip_rows(frame.lines())
        step = next_step_text(frame.lines())
        reader.read([event, rule, step if named_key(step) else ""], now_s, action_s=-1)
    reader.read([], frames[-1][0] + HOLD_S, action_s=-1)
    assert len(reader.judged) >= 3 * 5  # The first screen and four steps
    assert [each for each in reader.judged if not each.is_readable] == []


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("fault", SCRIPTS)
def test_sentences_of_the_demo_stay_long_enough(fault: str) -> None:
    assert_readable(watch_demo(fault))


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("fault", ["kill", "pause", "slow"])
def test_sentences_about_an_inspected_cluster_stay_long_enough(fault: str) -> None:
    assert_readable(watch_inspected(fault), captioned=SIZES[1:])


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("split_s", [9, 22])
def test_sentences_of_the_fork_stay_long_enough(split_s: int) -> None:
    cluster = demo().run(8, "kill n4", 6, "start n4", 6)
    for place, showings in watch(cluster, ("split n1,n2", split_s, "heal", 16), fork_parts).items():
        print(f"{place}: {len(showings)} sentences")
        assert showings, place
        assert [each for each in showings if not each.is_readable] == []


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.timeout(900)
def test_sentences_of_the_banner_stay_long_enough() -> None:
    runs = [*map(watch_demo, SCRIPTS), watch_inspected("kill")]
    showings = [each for run in runs for size in SIZES for each in run["banner", size]]
    short = [each for each in showings if not each.is_readable]
    readable = len(showings) - len(short)
    print(f"banner: {readable} of {len(showings)} sentences are readable")
    assert readable >= BANNER_SHARE_MIN * len(showings), short
