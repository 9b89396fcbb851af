"""The fork on the Keys tab agrees with the simulator's disks, or gives way to the key's history."""

from __future__ import annotations

import re
from functools import cache
from random import Random

import pytest
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.observe.fold.forks import RECORDS_MAX
from cluster.sim.interactive.commands import ObserveKey
from tests.system.truth.judges.fork_checks import (
    ForkCluster,
    drawn_versions,
    fork_faults,
    fork_text,
    staleness_faults,
)
from tests.system.truth.runs.polled_copies import INTERVAL_US, REPLICATION_US
from tui.dashboard.key_tab.key_inspector import KeyInspector
from tui.hosting import InLesson
from tui.scene import Scene
from tui.tabs.registry import paint_screen

SIZES = (80, 24), (120, 36)


def text_of(scene: Scene, tab: str = "key", size: tuple[int, int] = (120, 36)) -> str:
    return "\n".join(paint_screen(tab, scene, *size).lines())


def judged_values(cluster: ForkCluster, *, is_current: bool = True) -> list[str]:
    """Judge the fork at both sizes, and return the values of the larger one."""
    for size in SIZES:
        frame = paint_screen("key", cluster.scene, *size)
        faults = fork_faults(cluster, frame)
        if is_current:
            faults += staleness_faults(cluster, frame)
        assert not faults, "\n".join([*faults, *frame.lines()])
        assert fork_text(frame) or "History" in "".join(frame.lines())
    return [card.value for card in drawn_versions(frame)]


def three_nodes(**options) -> ForkCluster:
    return ForkCluster(nodes=3, background_writes=False, **options)


def divided(left: str | None = "a", right: str = "b", **options) -> ForkCluster:
    cluster = three_nodes(**options).write("n1", "old").run("split n1", 4)
    return cluster.write("n1", left).write("n2", right)


@cache
def resolved() -> ForkCluster:
    return divided().run("heal", 4).write("n3", "new").run(1)


@pytest.mark.slow
def test_fork_follows_a_split_and_stays_until_the_next_fault() -> None:
    cluster = divided()
    assert judged_values(cluster) == ["old", "a", "b"]
    assert "━ network split ━" in text_of(cluster.scene)
    assert judged_values(cluster.run("heal", 4)) == ["old", "a", "b", "a / b"]
    for number in range(2 * RECORDS_MAX):
        cluster.write("n3", f"v{number}").run(1)
    assert judged_values(cluster) == ["old", "a", "b", "a / b", "v0"]
    assert "Press 9" not in text_of(cluster.scene, "overview")
    assert not judged_values(cluster.run("slow n2 5ms"))


@pytest.mark.slow
def test_overview_points_to_the_fork_where_keys_work() -> None:
    scene = resolved().scene
    assert all("Press 9" in text_of(scene, "overview", size) for size in SIZES)
    assert "Press 9" not in text_of(replace(scene, surface="file"), "overview")
    assert "Press 9" not in text_of(replace(scene, mode=InLesson()), "overview")


@pytest.mark.slow
@pytest.mark.parametrize("key", ["cart", "other"])
def test_choice_of_a_key_restores_the_list_and_its_arrow_keys(key: str) -> None:
    scene, inspector = resolved().scene, KeyInspector(lambda: None)
    assert "↑↓ key" not in text_of(scene)
    inspector.update_polling(scene, tab_open=False)
    inspector.show_key(key)
    text = text_of(replace(scene, inspection=inspector.seen))
    assert "Busiest keys" in text
    assert "↑↓ key" in text


@pytest.mark.slow
def test_small_terminal_has_the_whole_fork_or_the_vectors() -> None:
    cluster = divided()
    for size in ((60, 24), (71, 24), (72, 24), (80, 16), (80, 19), (80, 20), (200, 55)):
        frame = paint_screen("key", cluster.scene, *size)
        assert not fork_faults(cluster, frame)
        assert "n1:1 n2:1" in "".join(frame.lines())
        assert "a is ahead in counter n1" in "".join(frame.lines())


@pytest.mark.slow
def test_three_siblings_have_three_branches() -> None:
    cluster = divided().run("cut n2 n3", 4).write("n2", "c").write("n3", "d").run("heal", 5)
    assert judged_values(cluster) == ["old", "a", "c", "d", "a / c / d"]


@pytest.mark.slow
@pytest.mark.parametrize("value", [None, "b"])
def test_deletion_or_duplicate_that_reads_omit_gives_way(value: str | None) -> None:
    cluster = divided(left=value)
    assert not judged_values(cluster)
    assert not judged_values(cluster.run("heal", 4))
    assert "Press 9" not in text_of(cluster.scene, "overview")


@pytest.mark.slow
def test_deletion_can_resolve_the_conflict() -> None:
    assert judged_values(divided().run("heal", 4).write("n3", None))[-1] == "tombstone"


@pytest.mark.slow
def test_two_writes_through_one_node_give_way() -> None:
    cluster = divided().write("n2", "c", is_blind=True)
    assert len(cluster.on_disk("n2").siblings) == 2
    assert not judged_values(cluster)


@pytest.mark.slow
def test_value_that_a_wipe_destroys_ends_the_fork() -> None:
    assert not judged_values(divided().run("wipe n1"))


@pytest.mark.slow
def test_missed_ancestor_is_not_replaced_by_an_older_version() -> None:
    cluster = three_nodes(poll_us=5 * SECOND).write("n1", "seen").run(1)
    cluster.write("n1", "missed").run("split n1", 2).write("n1", "a").write("n2", "b").run(5)
    assert judged_values(cluster) == ["a", "b"]
    assert "not observed" in text_of(cluster.scene)


@pytest.mark.slow
def test_key_that_is_chosen_after_the_merge_has_no_fork() -> None:
    cluster = divided().run("heal", 4)
    cluster.send(ObserveKey("other"))
    cluster.send(ObserveKey("cart"))
    assert not judged_values(cluster)


@pytest.mark.slow
def test_counters_of_a_restarted_node_stay_separate() -> None:
    cluster = three_nodes().write("n1", "v1").write("n1", "v2").run("kill n1", 1, "start n1", 3)
    text = text_of(cluster.write("n1", "v3").scene)
    assert sorted(cluster.on_disk("n1").context.values()) == [1, 2]
    assert "n1:2 n1(2nd):1" in text
    assert not re.search(r"3 writes|\d\+\d", text)
    cluster.run("split n1", 4).write("n1", "a").write("n2", "b")
    assert judged_values(cluster) == ["v3", "a", "b"]
    assert "after n1 restarted" in text_of(cluster.scene)


@pytest.mark.slow
@pytest.mark.long
def test_fork_of_the_demos_writer_is_true_in_each_second() -> None:
    cluster = ForkCluster().run(8, "kill n1", 6, "start n1", 8)
    for command, seconds in (("split n1,n2", 26), ("heal", 20)):
        cluster.run(command)
        for _ in range(seconds):
            values = judged_values(cluster.run(1))
    assert len(values) == 5


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("poll_us", [0, SECOND])
@pytest.mark.parametrize("seed", range(12))
def test_forks_are_true_under_random_writes_and_faults(seed: int, poll_us: int) -> None:
    cluster, random = ForkCluster(poll_us, seed=seed, background_writes=False), Random(seed)
    names, drawn = sorted(cluster.world.hosts), 0
    for turn in range(6):
        a, b, c = random.sample(names, 3)
        restart = f"{random.choice(['kill', 'kill', 'wipe'])} {c}", 1, f"start {c}"
        further = random.choice([(), (), (f"isolate {c}",), (f"split {a},{c}",), restart])
        for phase, steps in enumerate([(f"split {a},{b}",), further, ("heal",)]):
            cluster.run(*steps, random.choice([0, 4, 4]))
            for number in range(4):
                cluster.advance(INTERVAL_US + REPLICATION_US)
                drawn += bool(judged_values(cluster, is_current=not poll_us))
                value = None if random.random() < 0.05 else f"v{turn}{phase}{number}"
                holders = [name for name in names if cluster.on_disk(name).siblings]
                cluster.write(
                    random.choice(holders or names), value, is_blind=random.random() < 0.05
                )
    print(f"{drawn} moments had a fork")
    assert drawn
