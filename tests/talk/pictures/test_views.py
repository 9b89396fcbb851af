"""Tests of the large views, on the bundled slides that use them and on simulated nodes."""

from __future__ import annotations

import re

import pytest
from msgspec.structs import replace

from cluster.facts.node import MessageReceived, MessageSent
from cluster.observe.traces.trace_index import TraceIndex
from cluster.observe.view.trace import Trace
from talk.deck.model import Diagram, Slide
from talk.pictures.views.owners import paint_owners
from talk.slideshow.beam.cluster import BeamRecording, TimedLine
from talk.slideshow.claims import format_measurement
from talk.slideshow.examples import SequenceExamples
from talk.slideshow.painting import SlideScene, paint_slide
from tests.talk.pictures.slide_steps import RECOVERY, WRITE, body_text, steps_of
from tests.talk.pictures.wheel_labels import wheel_labels
from tests.tui.narrator import names, table
from tests.tui.tabs.ring_scenes import cluster_of
from tui.panels.ring.description import describe_cluster

PROBE = "No reply?"
STANDBY, MAJORITY, MASTERLESS = "Two masters", "In a netsplit, the minority", "CP or AP?"
RING, MERGE = "A new node takes", "What if I answer B"
CATCH_UP = "A node that was down"
KEY = "your-answer"


def sequence_steps(title: str) -> list[SlideScene]:
    """Return the steps that reveal at least one arrow of a sequence diagram."""
    steps = steps_of(title)
    return [step for step in steps if step.live and step.live.options.get("arrows", "0") != "0"]


def lane_figures(scene: SlideScene, noun: str) -> dict[str, int]:
    return {node: int(n) for node, n in re.findall(rf"(n\d) .* (\d+) {noun}", body_text(scene))}


@pytest.mark.slow
@pytest.mark.parametrize("size", [(100, 30), (80, 24)])
@pytest.mark.parametrize(("title", "arrows"), [(WRITE, 6), (PROBE, 5)])
def test_each_key_press_adds_one_arrow(title: str, arrows: int, size: tuple[int, int]) -> None:
    counts = [len(re.findall("[├┤]", body_text(step, *size))) for step in sequence_steps(title)]
    assert counts == list(range(1, arrows + 1))


@pytest.mark.slow
@pytest.mark.parametrize("title", [WRITE, PROBE, RECOVERY])
def test_every_arrow_between_nodes_is_a_reported_message(title: str) -> None:
    examples = steps_of(title)[-1].playing.examples.values()
    arrows = [r for each in examples for r in each.rows if r.is_arrow and r.source and r.target]
    assert arrows
    for row in arrows:
        if isinstance(row.fact.payload, MessageSent):
            assert (row.fact.node, row.fact.payload.to) == (row.source, row.target)
        else:
            assert isinstance(row.fact.payload, MessageReceived)
            assert (row.fact.payload.sender, row.fact.node) == (row.source, row.target)


@pytest.mark.slow
def test_hints_are_delivered_by_the_fallback_that_stored_the_slides_answer() -> None:
    examples = steps_of(RECOVERY)[-1].playing.examples
    stored, delivered = examples["hint"].rows[2], examples["handoff"].rows[0]
    assert (delivered.source, delivered.target) == (stored.target, "n2")
    assert isinstance(stored.fact.payload, MessageSent)
    assert stored.fact.payload.key == KEY


@pytest.mark.slow
def test_recovery_reveals_one_stage_at_a_time() -> None:
    figure_rows = [
        re.findall(".*Suspect.*", body_text(step, 120))[-1] for step in steps_of(RECOVERY)
    ]
    revealed = [len(re.findall("[✓▸]", row)) for row in figure_rows]
    assert list(dict.fromkeys(revealed)) == list(range(8))
    assert [row for row in figure_rows if "Converged" in row] == figure_rows[-1:]


@pytest.mark.slow
@pytest.mark.parametrize("size", [(100, 30), (80, 24)])
def test_replayed_delivery_comes_from_the_node_that_showed_the_hint(size: tuple[int, int]) -> None:
    *_, hinted, _, replay = steps_of(CATCH_UP)
    (holder,) = (
        node.name
        for node in describe_cluster(hinted.scene).sides[0]
        if node.stored is not None and node.stored.kind == "hint"
    )
    text = body_text(replace(replay, live=Diagram("stage", "catch-up"), caption=""), *size)
    assert set(re.findall(r"\bn\d\b", text)) == {holder, "n2"}
    assert re.search(r"◀─+ .*\bB ─", text)


@pytest.mark.slow
def test_supervisor_slide_shows_a_single_node() -> None:
    for step in steps_of("Give each room"):
        assert set(re.findall(r"\bn\d\b", body_text(step))) <= {"n2"}


@pytest.mark.slow
def test_bars_of_claims_name_their_total() -> None:
    assert body_text(steps_of("Give each room")[-1]).count("of 12 rooms") == 2


def slices_of(scene: SlideScene) -> list[list[str]]:
    """Return the names in each slice. A new replica has a plus, and any other has a space."""
    return [[name.rjust(3) for name in names] for names in wheel_labels(scene, 8, (100, 30))]


@pytest.mark.slow
def test_ring_shows_three_owners_of_each_partition_and_the_replicas_that_moved() -> None:
    first, last = steps_of(RING)[:2]
    before, after = slices_of(first), slices_of(last)
    assert [len(names) for names in before + after] == [3] * 16
    moved = 0
    for old, new in zip(before, after, strict=True):
        arrived = {mark[1:] for mark in new} - {mark[1:] for mark in old}
        assert {mark[1:] for mark in new if mark[0] == "+"} == arrived
        moved += len(arrived)
    assert 0 < moved == sum(marks.count("+n5") for marks in after)
    assert "+ marks a new replica" in body_text(last)
    for size in ((100, 30), (80, 24)):
        assert f"{moved} of 24 replicas moved" in paint_slide(steps_of(RING)[-1], *size).words


@pytest.mark.slow
@pytest.mark.parametrize("size", [(100, 30), (80, 24)])
def test_suspicion_stays_visible_beside_its_refutation(size: tuple[int, int]) -> None:
    text = body_text(steps_of("Suspect a silent node")[-1], *size)
    peers = re.findall(r"(n\d): “n4 is suspect” .* \1: “n4 is alive”", text)
    assert peers == ["n1", "n2", "n3", "n5"]
    assert "n4: “I'm alive!”" in text


def large_values(scene: SlideScene) -> dict[str, set[str]]:
    """Return the values that are drawn in large letters, by node."""
    found = re.findall(r"(n\d) ([A-Z](?:/[A-Z])*)\b", paint_slide(scene, 100, 30).words)
    return {node: set(text.split("/")) for node, text in found}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("title", "step", "nodes", "values"),
    [
        (STANDBY, 3, "n4 n5", {"B"}),
        (STANDBY, 4, "", {"B"}),
        (RING, 0, "n2 n3 n4", {"B"}),
        (RING, 1, "n5", {"B"}),
        (MERGE, -1, "n2 n4 n5", {"B", "C"}),
        (CATCH_UP, 3, "n3 n4 n5", {"B"}),
        (CATCH_UP, 5, "n2 n4 n5", {"B"}),
    ],
)
def test_nodes_show_the_answer(title: str, step: int, nodes: str, values: set[str]) -> None:
    assert large_values(steps_of(title)[step]) == dict.fromkeys(nodes.split(), values)


def value_colours(scene: SlideScene) -> list[int]:
    """Return the style of each large value, from left to right."""
    frame = paint_slide(scene, 100, 30)
    y = next(y for y, line in enumerate(frame.lines()) if "████" in line)
    return [frame.inks[y][found.start()] for found in re.finditer("████", frame.lines()[y])]


@pytest.mark.slow
def test_conflicting_values_have_one_colour_each_and_the_answer_keeps_its_colour() -> None:
    split = steps_of(MERGE)[-2]
    values = ["".join(each) for each in large_values(split).values()]
    assert values == ["C", "C", "B", "B", "B"]
    usual, other = value_colours(steps_of(RECOVERY)[-1])[0], value_colours(split)[0]
    assert usual != other
    assert value_colours(split) == [other, other, usual, usual, usual]


@pytest.mark.slow
def test_fallback_shows_its_hint_until_the_replica_has_confirmed_the_delivery() -> None:
    texts = [body_text(step) for step in steps_of(RECOVERY)]
    sent, confirmed = (text for text in texts if "a write that n2 missed" in text)
    assert "hint for n2" in sent
    assert len(re.findall(r" B\b", sent)) == 2
    assert "hint for n2" not in confirmed


@pytest.mark.slow
@pytest.mark.parametrize("title", [WRITE, STANDBY, MERGE, CATCH_UP])
def test_measurements_say_what_they_count(title: str) -> None:
    texts = [format_measurement(result) for result in steps_of(title)[-1].results]
    assert texts
    assert [text for text in texts if re.fullmatch(r"[\d.]+( s)?|.* nodes? in .*", text)] == []


@pytest.mark.slow
def test_quorum_write_reaches_one_more_replica_with_each_request() -> None:
    missing = [body_text(step).count("no value") for step in sequence_steps(WRITE)]
    assert missing == [2, 1, 0, 0, 0, 0]


@pytest.mark.slow
def test_ring_with_many_partitions_is_unrolled() -> None:
    scene = replace(cluster_of(6), colour=False)
    text = "\n".join(paint_owners(scene, 96, 22, earlier_ring=table(tuple(names(5)))).lines())
    rows = [line[:76] for line in text.splitlines() if re.match(r" +n\d ", line)]
    owners = [column.count("#") + column.count("+") for column in zip(*rows, strict=True)]
    assert [count for count in owners if count] == [3] * 64
    assert "#" not in rows[-1]
    assert f"{''.join(rows).count('+')} of 192 replicas moved" in text


@pytest.mark.slow
def test_standby_loses_the_answers_of_the_new_masters_side() -> None:
    last = steps_of(STANDBY)[-1]
    lost = lane_figures(last, "lost")
    assert set(lost) == {"n4", "n5"}
    assert f"{sum(lost.values())} lost, of" in body_text(last)


@pytest.mark.slow
def test_lanes_name_the_master_whose_answers_were_lost() -> None:
    _, split, *_, last = steps_of(STANDBY)
    assert re.findall(r"(n\d) (?:was )?master", body_text(last)) == ["n1", "n4"]
    assert re.findall(r"(n\d) master", body_text(replace(split, live=last.live))) == ["n1", "n4"]
    assert "was master" not in body_text(steps_of(MAJORITY)[-1])


@pytest.mark.slow
def test_majority_refuses_the_small_side_more_than_the_masterless_design_does() -> None:
    majority = lane_figures(steps_of(MAJORITY)[-1], "refused")
    masterless = lane_figures(steps_of(MASTERLESS)[-1], "refused")
    assert majority["n4"] > 2 * max(majority["n2"], *masterless.values())


@pytest.mark.slow
def test_refused_player_does_not_retry_on_the_other_side() -> None:
    last = steps_of(MAJORITY)[-1]
    load = last.scene.view.load
    assert load.failed + load.maybe == sum(lane_figures(last, "refused").values())


@pytest.mark.slow
def test_lanes_show_no_audit_result_during_a_split() -> None:
    split, *_, healed = steps_of(MAJORITY)
    assert "lost" not in body_text(replace(split, live=healed.live))
    assert "None lost" in body_text(healed)


@pytest.mark.slow
@pytest.mark.parametrize("kept", ["n1", "n2", ""])
def test_broken_link_slide_holds_whichever_link_n3_keeps(
    kept: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Erlang drops one or both of the healthy links, depending on a race."""
    peers = {"n1": "", "n2": "", "n3": kept} | ({kept: "n3"} if kept else {})
    output = ["did break n2", *(f"sees {node} {peer}" for node, peer in peers.items())]
    recorded_output = BeamRecording.output_of

    def output_of(recording: BeamRecording, command: str, occurrence: int) -> list[TimedLine]:
        if command == "break n2":
            return [(0, line) for line in output]
        return recorded_output(recording, command, occurrence)

    monkeypatch.setattr(BeamRecording, "output_of", output_of)
    question, answer, _advice = steps_of.__wrapped__("One link breaks")
    assert body_text(question).count(" connected ") == 3 + 1
    assert "broken" not in body_text(question)
    assert body_text(answer).count("the broken link") == 1
    assert body_text(answer).count("dropped by Erlang") == (1 if kept else 2)


@pytest.mark.slow
def test_wall_separates_the_duplicate_rooms_until_the_heal() -> None:
    _, split, healed = steps_of("After a netsplit, :global")
    assert re.search(r"4 answers +█ .* 10 answers", body_text(split))
    assert "SPLIT" not in body_text(healed)


@pytest.mark.slow
def test_counted_rooms_show_their_answers() -> None:
    _, before_crash, after_crash = steps_of("A restart loses")
    assert re.search(r"20 answers +20 answers", body_text(before_crash))
    assert re.search(r" 0 answers +20 answers", body_text(after_crash))
    assert "…" not in body_text(after_crash, 80, 24)


@pytest.mark.slow
@pytest.mark.parametrize("title", [WRITE, RECOVERY, STANDBY, RING, "One link", "Three designs"])
def test_views_stay_inside_any_terminal(title: str) -> None:
    for step in steps_of(title):
        for width, height in [(50, 12), (50, 40), (64, 16), (80, 24), (200, 13), (200, 60)]:
            frame = paint_slide(step, width, height)
            assert [len(row) for row in frame.chars] == [width] * height


@pytest.mark.slow
def test_handoff_is_found_without_the_reports_of_the_restarted_node() -> None:
    """A real node receives its hints before the talk has reconnected to it."""
    step = next(step for step in steps_of(RECOVERY) if "handoff" in step.playing.examples)
    view, now = step.scene.view, step.scene.now
    facts = [fact for fact in TraceIndex(view.trace).facts_between(0, now) if fact.node != "n2"]
    examples = SequenceExamples(Slide(1, diagrams=(Diagram("sequence", "handoff"),)), 0)
    examples.search(replace(view, trace=Trace(tail=tuple(facts))), now)
    write, ack = examples.found["handoff"].rows
    assert (write.target, write.lost) == ("n2", False)
    assert (ack.source, ack.target) == ("n2", write.source)
