"""Compares the pictures of counters, sets and last-write-wins with the simulator's disks."""

from __future__ import annotations

from random import Random

import pytest

from cluster.client.demo_key.writer import WriterOrder
from cluster.config import SECOND
from cluster.observe.details import key_copies
from cluster.observe.health.findings import assess_health, cluster_state
from cluster.observe.health.verdict import brief_verdict
from cluster.sim.interactive.commands import ObserveKey
from tests.system.truth.judges.picture_checks import PictureCheck
from tests.system.truth.runs.request_run import RequestRun
from tui.explain.caption import merges
from tui.explain.checks import check_guarantees

pytestmark = [pytest.mark.slow, pytest.mark.long]

NODES = ("n1", "n2", "n3", "n4", "n5")


def in_split(first: str, second: str) -> tuple[str | int, ...]:
    return "split n1,n2", 6, f"{first} via n1", f"{second} via n4", 1, "heal", 6


COUNTER = in_split("increment cat 5", "increment cat 2")
LWW = in_split("lww cat tea", "lww cat jam")


def checked(*steps: str | int, **options) -> PictureCheck:
    run = RequestRun(*steps, **options)
    check = PictureCheck(run.schedule, run)
    faults = check.faults()
    assert not faults, "\n".join(faults)
    return check


def test_counter_shows_its_subtotals() -> None:
    check = checked("increment cat 3 via n3", *COUNTER)
    assert {"subtotal", "card: subtotal", "value changed"} <= check.judged.keys()
    assert check.run.cards == {(("10",), "5 from n1 + 3 from n3 + 2 from n4")}
    assert "lost" not in check.run.fates


def test_set_shows_its_elements() -> None:
    check = checked("insert cat milk via n3", *in_split("insert cat tea", "remove cat milk"))
    assert {values for values, _ in check.run.cards} == {("tea",)}


@pytest.mark.parametrize(
    ("clock", "kept", "lost", "explanation"),
    [
        ((), "jam", "tea", "The timestamps only chose the winner, jam."),
        (("clock n1 +1h",), "tea", "jam", "n1's clock (+1h) only chose the winner, the older tea."),
        (("clock n4 -1h",), "tea", "jam", "n4's clock (-1h) only chose the winner, the older tea."),
        (("clock n4 +1h",), "jam", "tea", "The timestamps only chose the winner, jam."),
    ],
)
def test_discarded_write_is_shown_with_its_cause(clock, kept, lost, explanation) -> None:
    check = checked(*clock, *LWW)
    run = check.run
    assert {"lost merge", "card: lost merge"} <= check.judged.keys()
    assert run.cards == {((kept,), f"lost {lost}")}
    cause = f"The split forced last-write-wins to discard the saved {lost}."
    assert run.caption == f"{cause} {explanation}"
    report = assess_health(run.view, run.now)
    assert (report.state, report.alarms) == ("HEALTHY", ())
    codes = {finding.code for finding in report.findings}
    assert "lww-discarded" in codes
    assert "replicas-available" not in codes
    assert "discarded" in brief_verdict(run.view, run.now, 68).text
    assert [each.mark for each in check_guarantees(run.scene) if each.is_audit] == ["no"]


def test_write_that_follows_another_discards_nothing_even_with_a_wrong_clock() -> None:
    check = checked("clock n1 +1h", "lww cat A via n1", "lww cat B via n4", 2)
    assert "lost merge" not in check.judged
    assert {values for values, _ in check.run.cards} == {("B",)}
    assert check.run.fates == ["replaced", "stored"]


def test_next_write_ends_the_notice_of_a_discarded_write() -> None:
    run = RequestRun(*LWW, "lww cat C via n3", 2).played()
    assert run.cards == {(("C",), "replica")}
    assert "discarded" not in brief_verdict(run.view, run.now, 118).text


def test_discarded_write_is_named_while_another_key_is_followed() -> None:
    run = RequestRun(*LWW[:-2]).played()
    run.send(ObserveKey("dog"))
    run.run("heal", 8)
    assert "discarded a write to cat" in brief_verdict(run.view, run.now, 118).text


def test_discarded_write_is_not_blamed_on_a_later_failure() -> None:
    run = RequestRun(*LWW, 10, "kill n5", 5, "start n5", 8).played()
    assert not any("discarded" in each.figure for each in check_guarantees(run.scene))


@pytest.mark.parametrize(
    ("first", "second", "value"),
    [("increment cat 5", "increment cat 4", "9"), ("insert cat jam", "insert cat tea", "jam, tea")],
)
def test_update_that_brings_a_deleted_value_back_is_a_loss(first, second, value) -> None:
    steps = f"{first} via n1", *in_split(second, "delete cat")
    run = checked(*steps).run
    assert run.cards == {((value,), "beat a delete")}
    assert "deleted parts" in run.caption
    assert run.fates == ["replaced", "stored", "lost"]
    assert cluster_state(run.view, run.now) == "DATA LOSS"
    later = RequestRun(*steps, f"{second} via n3", 3).played()
    assert cluster_state(later.view, later.now) == "DATA LOSS"
    repaired = RequestRun(*steps, "delete cat via n3", 3).played()
    assert cluster_state(repaired.view, repaired.now) == "HEALTHY"


def test_update_that_started_from_an_earlier_delete_brings_nothing_back() -> None:
    earlier = "increment cat 5 via n1", "delete cat via n1", "split n1,n2", 6
    concurrent = "increment cat 4 via n1", "increment cat 2 via n4", "delete cat via n4"
    run = RequestRun(*earlier, *concurrent, "heal", 6).played()
    assert {values for values, _ in run.cards} == {("4",)}
    assert "lost" not in run.fates


def test_later_increment_does_not_end_the_alarm_about_a_lost_one() -> None:
    loss = "isolate n1", 6, "increment cat 5 via n1 w=1", 1, "wipe n1", "heal", "start n1", 8
    run = RequestRun(*loss, "increment cat 1 via n1", 3).played()
    assert cluster_state(run.view, run.now) == "DATA LOSS"


def test_equal_siblings_are_both_drawn() -> None:
    run = RequestRun(*in_split("put cat 1", "put cat 1")).played()
    assert run.cards == {(("1", "1"), "siblings")}


def test_put_that_replaces_a_counter_says_so() -> None:
    check = checked("increment cat 5 via n1", "put --replace cat tea via n1", 1)
    assert check.judged["had type"]
    assert check.run.caption.startswith("A put replaced the counter")


def test_rejected_update_names_the_type_of_the_key() -> None:
    check = checked("put cat tea via n1", "increment cat 5 via n1", 1)
    assert "plain value, not a counter" in check.run.caption


@pytest.mark.parametrize(("steps", "parts"), [(COUNTER, ("5", "2")), (LWW, ("tea", "jam"))])
def test_node_of_the_previous_release_is_drawn_with_its_siblings(steps, parts) -> None:
    run = RequestRun(*steps, old_nodes=NODES).played()
    assert run.cards == {(parts, "unmerged")}
    assert "CRDT" in run.caption
    assert cluster_state(run.view, run.now) == "HEALTHY"
    mixed = RequestRun(*steps, old_nodes=("n1",)).played()
    assert mixed.caption == RequestRun(*steps).played().caption


@pytest.mark.parametrize(
    ("steps", "plant", "fault"),
    [
        (COUNTER, lambda patch: patch.setattr(key_copies, "subtotals_text", lambda _: "6 from n1"), "false label"),
        (COUNTER, lambda patch: patch.setattr(merges, "NodeId", lambda _: "n3"), "false caption"),
        (LWW, lambda patch: patch.setattr(key_copies, "_discarded_versions", lambda held: held.siblings[1:]), "false caption"),
    ],
)  # fmt: skip
def test_planted_error_is_found(monkeypatch, steps, plant, fault) -> None:
    plant(monkeypatch)
    run = RequestRun(*steps)
    assert any(fault in each for each in PictureCheck(run.schedule, run).faults())


@pytest.mark.parametrize("update", ["increment cat 5", "insert cat tea", "lww cat A"])
def test_update_that_no_disk_has_is_reported_as_lost(update: str) -> None:
    steps = "isolate n1", 6, f"{update} via n1 w=1", 1, "wipe n1", "heal", "start n1", 8
    run = RequestRun(*steps).played()
    assert run.fates == ["lost"]
    assert cluster_state(run.view, run.now) == "DATA LOSS"


@pytest.mark.parametrize(
    "updates",
    [("increment cat {}",), ("insert cat {}", "remove cat {}"), ("lww cat {}",)],
    ids=["counter", "set", "lww"],
)
@pytest.mark.parametrize("seed", range(6))
def test_updates_raise_no_alarm_while_every_disk_survives(seed: int, updates) -> None:
    rng = Random(seed)

    def requests() -> list[str]:
        texts = [rng.choice(updates).format(rng.randint(1, 2)) for _ in range(3)]
        return [f"{text} via {rng.choice(NODES)}{rng.choice(('', ' id=x'))}" for text in texts]

    clock = f"clock {rng.choice(NODES)} {rng.choice(('+1h', '-1h'))}"
    steps = clock, *requests(), "split n1,n2", *requests(), 3, *requests(), "heal", *requests(), 5
    run = RequestRun(*steps, seed=seed)
    for _ in run.scenes(SECOND):
        assert "lost" not in run.fates
    assert "stored" in run.fates
    assert "missing" not in run.fates


@pytest.mark.parametrize(
    ("verb", "before", "after"),
    [
        ("put", "n1 +1h", "n3 -1h"),
        ("put", "n1 -1h", "n3 +1h"),
        ("increment", "n1 +1h", "n3 -1h"),
        # Both masters derive their timestamps from that of the first write, so these are equal.
        ("put", "n1 +1h", "n1 nothing"),
        ("increment", "n1 +1h", "n1 nothing"),
    ],
)
def test_split_brain_reports_its_loss_under_a_wrong_clock(verb, before, after) -> None:
    first = f"clock {before}", f"{verb} cat 1 via n1", f"clock {after}"
    writes = f"{verb} cat 2 via n1", f"{verb} cat 3 via n4"
    run = RequestRun(*first, "split n1,n2", 10, *writes, "heal", 8, architecture="failover")
    run.send(WriterOrder("pause"))
    run.played()
    assert {run.wiretap.changes(name, "discarded")[-1][1] for name in NODES} == {0, 1}
    assert run.fates == ["replaced", "stored", "lost"]
