"""Compares the pictures of a delete, its tombstone and its purge with the simulator's disks."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import groupby
from random import Random

import pytest
from msgspec.structs import replace

from cluster.config import MS, SECOND
from cluster.observe.details import key_copies
from cluster.observe.health.findings import cluster_state
from tests.system.truth.judges.picture_checks import PictureCheck
from tests.system.truth.runs.request_run import KEY, RequestRun
from tests.tui.tabs.overview.simulated import cards
from tui.explain.caption import deletes, explain_moment
from tui.explain.followed import followed_copies
from tui.explain.pictured_story import pictured_story
from tui.scene import Scene
from tui.tabs.overview import enlarged as large
from tui.tabs.overview.screen import paint

pytestmark = [pytest.mark.slow, pytest.mark.long]

PUT, DELETE = "put cat meow via n4", "delete cat via n4"
WITHOUT_N3 = PUT, "kill n3", 6, DELETE
SPLIT = PUT, "split n1,n2", 6
STAYS = "n3 still has meow. The tombstone must stay, or that value would return."
PURGED = "The tombstone of cat was purged. Every node had confirmed that it has no older value."


class DeleteRun(RequestRun):
    """Also collects the captions and the states that the Overview has shown."""

    def __init__(self, *steps: str | int, **options) -> None:
        super().__init__(*steps, **options)
        self.shown: list[str] = []
        self.states: set[str] = set()

    @property
    def scene(self) -> Scene:
        return replace(super().scene, followed_key=KEY)

    def scenes(self, step_us: int = 500 * MS) -> Iterator[Scene]:
        for scene in super().scenes(step_us):
            copies = followed_copies(scene)
            story = pictured_story(scene, copies)
            caption = story.caption or explain_moment(
                self.view, self.now, copies, None, story.drawn
            )
            self.shown.append(" ".join(caption.wordings[0]))
            self.states.add(cluster_state(self.view, self.now))
            yield scene

    def drawn_cards(self, size: tuple[int, int] = (120, 36)) -> dict[str, list[str]]:
        return {name: rows[1:] for name, rows in cards(paint(self.scene, *size)).items()}


def checked(*steps: str | int, **options) -> tuple[DeleteRun, PictureCheck]:
    run = DeleteRun(*steps, **options)
    check = PictureCheck(run.schedule, run)
    assert not check.faults()
    return run, check


def test_cards_show_the_tombstone_its_hint_and_the_deleted_value() -> None:
    run, _ = checked(*WITHOUT_N3, 2)
    assert run.drawn_cards() == {
        "n1": ["✓ tombstone", "replica"],
        "n2": ["✓ tombstone", "hint for n3"],
        "n3": ["meow", "outdated"],
        "n4": ["✓ tombstone", "replica"],
        "n5": [],
    }
    assert run.drawn_cards((80, 24))["n1"] == ["✓deleted", "replica"]
    text = "\n".join(paint(run.scene, 120, 36).lines())
    assert all(f" {label} " in text for label in ("delete cat", "write tombstone", "saved"))


def test_tombstone_outlasts_a_rebuild_and_is_purged_after_a_late_restart() -> None:
    run, check = checked(*WITHOUT_N3, 32, "start n3", 5)
    captions = [caption for caption, _ in groupby(run.shown)]
    assert captions[-3::2] == [STAYS, PURGED]
    assert run.drawn_cards()["n3"] == ["tombstone", "purged"]
    assert "no tombstone" in "".join(large.paint(run.scene, 120, 36).lines())
    assert {"purged", "card: purged", "card: stores"} <= check.judged.keys()
    assert "DATA LOSS" not in run.states


def test_missing_key_is_deleted_twice_and_written_after_the_purge() -> None:
    run, check = checked("delete cat via n2", DELETE, 32, "put cat purr via n1", 1)
    assert PURGED in run.shown
    assert check.judged["grace period"]
    assert run.cards == {(("purr",), "replica")}
    assert run.states == {"HEALTHY"}


def test_write_replaces_a_tombstone() -> None:
    run, _ = checked(PUT, DELETE, "put cat purr via n1", 1)
    assert run.cards == {(("purr",), "replica")}
    assert "tombstone" not in run.shown[-1]


def test_concurrent_write_outlives_the_delete() -> None:
    run, _ = checked(*SPLIT, "put cat hiss via n4", "delete cat via n1", 1, "heal", 6)
    assert {frozenset(values) for values, _ in run.cards} == {frozenset(("hiss", "tombstone"))}
    value, note = run.drawn_cards((80, 24))["n1"]
    assert (value.removeprefix("✓ "), note) == ("hiss", "+ delete")
    assert run.shown[-1].startswith("The tombstone and hiss are siblings.")
    assert "DATA LOSS" not in run.states


def test_concurrent_deletes_are_no_conflict() -> None:
    run, _ = checked(*SPLIT, DELETE, "delete cat via n1", 1, "heal", 6)
    assert run.cards == {(("tombstone",), "replica")}
    assert not any("siblings" in caption for caption in run.shown)


def test_node_without_a_replica_blocks_the_purge() -> None:
    run, _ = checked(PUT, DELETE, "kill n5", 33)
    assert run.shown[-1].startswith("The tombstone can't be purged without n5.")


def test_wiped_tombstones_are_not_called_purged() -> None:
    wipes, starts = ([f"{verb} n{n}" for n in (1, 2, 4)] for verb in ("wipe", "start"))
    run, check = checked(*WITHOUT_N3, *wipes, *starts, "start n3", 6)
    assert not check.judged["card: purged"]
    assert run.shown[-1].startswith("No node has the saved tombstone any more.")


@pytest.mark.parametrize("architecture", ["failover", "majority", "single", "primary"])
def test_purge_is_promised_only_where_it_happens(architecture: str) -> None:
    run = DeleteRun(PUT, DELETE, 35, architecture=architecture)
    assert not PictureCheck(run.schedule, run).faults(step_us=SECOND)
    is_promised = not any("never purges" in caption for caption in run.shown)
    assert is_promised == (PURGED in run.shown) == (architecture == "primary")


def test_planted_errors_are_found(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(deletes, "holders", lambda _: ["n2"])
    monkeypatch.setitem(key_copies._STATE_LABELS, "outdated", ("purged", "good"))
    run = DeleteRun(*SPLIT, DELETE, 2)
    faults = "\n".join(PictureCheck(run.schedule, run).faults())
    assert "false caption" in faults
    assert "false label" in faults


@pytest.mark.parametrize("seed", range(20))
def test_random_deletes_are_drawn_truthfully_and_are_no_loss(seed: int) -> None:
    rng = Random(seed)
    steps: list[str | int] = [PUT]
    for fault, repair in rng.sample([("kill n3", "start n3"), ("split n1,n2", "heal"), (1, 1)], 2):
        steps += fault, rng.choice((1, 6))
        for _ in range(3):
            request = rng.choice(("delete cat", "delete cat", f"put cat v{len(steps)}"))
            steps.append(f"{request} via {rng.choice(('n1', 'n2', 'n4', 'n5'))}")
        awaits_purge = request == "delete cat" and rng.random() < 0.5
        steps += repair, 32 if awaits_purge else 3
    run, _ = checked(*steps, seed=seed)
    assert "DATA LOSS" not in run.states
