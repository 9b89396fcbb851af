"""Tests of converting the output of Erlang (BEAM) nodes to cluster events, and of replaying
recorded output.
"""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from cluster.observe.fold.fold import fold
from cluster.observe.health.problems.rooms import check_rooms
from cluster.observe.view.model import ClusterView
from cluster.values.members import MemberState, NodeId
from masterless import load_beam_adapter
from talk.check import check_deck
from talk.deck.parser import read_deck
from talk.slideshow.backends.simulated import SimulatedBackend
from talk.slideshow.beam.cluster import RECORDED, BeamCluster, BeamError, BeamRecording
from talk.slideshow.beam.reader import BeamOutputParser
from talk.slideshow.beam.slides import ENDS_US, BeamSlideController
from talk.slideshow.claims import ClaimEvaluator, format_measurement
from talk.slideshow.measures import MEASURES

MS = 1_000
TWELVE = [f"room-{number}" for number in range(1, 13)]
N1, N2, N3 = map(NodeId, ("n1", "n2", "n3"))
HEAL = """\
```live
beam rooms
```
```cue
beam partition n1
```
```cue
on key as heal
beam heal
wait beam rooms-served <= 1 within 5s
hold
beam rooms PoliteRoom
beam partition n1
beam heal
sleep 2s
```
```claim
one room is left: beam rooms-served = 1 within 5s of heal
the others stay: beam rooms-served = all at end
```
"""
CRASH = """\
```cue
beam crash room-7
beam crash room-11
beam crash room-12
```
```claim
it is back at once: beam restart < 100 at end
the map forgot: beam answers-in room-11 = 0 at end
the heir did not: beam answers-in room-12 = all at end
```
"""


class BeamOutput:
    """Output lines of BEAM nodes, and the cluster view that is built from them."""

    def __init__(self) -> None:
        self.reader = BeamOutputParser()
        self.view = ClusterView()
        self.now = 1_000_000

    def say(self, *lines: str, after_ms: int = 1) -> None:
        self.now += after_ms * MS
        for line in lines:
            self.view = fold(self.view, self.reader.on_line(line, self.now))
        self.view = fold(self.view, self.reader.poll(self.now))

    def served(self) -> int:
        found = check_rooms(self.view, self.now)
        return found.total - len(found.duplicated) - len(found.failed) - len(found.waiting)


def up() -> BeamOutput:
    output = BeamOutput()
    output.say("up 25 1.14.0 60", "sees n1 n2 n3", "sees n2 n1 n3", "sees n3 n1 n2")
    output.say("runs n1", f"runs n2 {' '.join(TWELVE)}", "runs n3")
    return output


def test_rooms_that_do_not_restart_are_marked_as_failed() -> None:
    output = up()
    assert output.served() == 12
    output.say("runs n2")
    output.say(after_ms=400)
    assert output.served() == 0
    assert len(check_rooms(output.view, output.now).failed) == 12


def test_room_counts_create_no_extra_node() -> None:
    output = up()
    output.say("back room-11 264", "counted room-11 20 0")
    assert set(output.view.nodes) == {N1, N2, N3}


def test_surviving_duplicate_serves_the_room() -> None:
    output = up()
    output.say("runs n1 room-7")
    assert len(check_rooms(output.view, output.now).duplicated) == 1
    output.say(f"runs n2 {' '.join(room for room in TWELVE if room != 'room-7')}")
    assert output.served() == 12


def test_paused_node_is_alive_until_no_peer_lists_it() -> None:
    output = up()
    output.view = fold(output.view, output.reader.on_command(("pause", "n3"), output.now))
    output.say(after_ms=61_000)
    stop = output.reader.result.stop
    assert stop is not None
    assert (stop.known, round(stop.after_s)) == (False, 61)
    assert output.view.nodes[N3].process == "paused"
    output.say("sees n1 n2", "sees n2 n1", after_ms=2_000)
    stop = output.reader.result.stop
    assert stop is not None
    assert (stop.known, round(stop.after_s), output.reader.result.state) == (True, 63, "done")
    assert output.view.nodes[N1].beliefs[N3].state is MemberState.DEAD


def test_beam_claim_has_no_value_before_its_cues_finish() -> None:
    deck = read_deck(f"A slide\n===\n{HEAL}", "deck.md", measures=MEASURES)
    claims, output = ClaimEvaluator(deck.slides[0], ClusterView(), 1), up()

    def stay() -> str:
        claims.evaluate_facts([], ClusterView(), output.now, 1.0)
        return format_measurement(claims.judgements[1])

    claims.observe_erlang_facts([], ClusterView(), output.now, nodes_starting=True)
    assert stay() == "starting Erlang"
    claims.observe_erlang_facts([], output.view, output.now)
    assert stay() == "not yet known"
    claims.evaluate_end_claims(output.view, output.now)
    assert stay() == "12 of 12 rooms"


@pytest.mark.parametrize(("slide", "claims"), [(HEAL, 2), (CRASH, 3)])
async def test_recorded_run_satisfies_the_claims(slide: str, claims: int) -> None:
    deck = read_deck(f"A slide\n===\n{slide}", "deck.md", measures=MEASURES)
    report = await check_deck(deck, SimulatedBackend(1), lambda _slide: None)
    assert [j.state for j in report.claims] == ["held"] * claims, report.claims


async def test_pause_timer_does_not_wait_for_the_nodes_of_the_previous_slide() -> None:
    slides = ("```cue\nbeam defaults\nbeam break n2\n```", "```live\nbeam\n```")
    slides += ("text", slides[1])
    text = "\n<!-- end_slide -->\n".join(f"A slide\n===\n{body}" for body in slides)
    deck = read_deck(text, "deck.md", measures=MEASURES)
    beam = BeamSlideController(deck, load_adapter=None, real_time=False)
    beam.enter_slide(0)
    await beam.run_command(("defaults",))
    for _ in range(20):
        await asyncio.sleep(0)
    beam.enter_slide(1)
    beam.cluster.take_new_facts()
    kill = beam.cluster.status.kill
    assert kill is not None
    assert kill.known, "only the pause remains to be done"
    assert beam.cluster.status.stop is None
    await beam.wait_until_prepared()
    beam.enter_slide(2)
    beam.cluster.take_new_facts()
    note = beam.footer_note
    beam.cluster.advance_clock(ENDS_US)
    beam.cluster.take_new_facts()
    assert beam.cluster.status.state == "done"
    assert beam.footer_note == note != "", "the footer must not give away a later slide's answer"
    beam.enter_slide(3)
    beam.enter_slide(2)
    assert not beam.footer_note, "an earlier slide that runs again has nothing to do with the node"
    await beam.stop()


async def test_recorded_run_is_used_and_labelled_without_elixir(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setenv("PATH", "")
    cluster = BeamCluster(load_adapter=load_beam_adapter, real_time=False)
    for words in (("link",), ("kill", "n3"), ("pause", "n2")):
        await cluster.run_command(words)
    cluster.advance_clock(90_000_000)
    cluster.take_new_facts()
    assert "Elixir 1.14" in cluster.status.recorded
    assert cluster.status.stop is not None
    assert 45 <= cluster.status.stop.after_s <= 80
    with pytest.raises(BeamError, match="“crash room-9”"):
        await cluster.run_command(("crash", "room-9"))
    absent = BeamCluster(load_adapter=load_beam_adapter, recording_path=tmp_path / "none.txt")
    absent.start_in_background()
    await asyncio.sleep(0)
    assert absent.status.state == "absent"
    await absent.stop()


@pytest.mark.slow
async def test_nodes_that_do_not_start_are_replaced_by_the_recorded_run(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    for program in ("elixir", "mix", "erl", "epmd"):
        (tmp_path / program).write_text("#!/bin/sh\nexit 1\n")
        (tmp_path / program).chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:/usr/bin:/bin")
    cluster = BeamCluster(load_adapter=load_beam_adapter)
    await cluster.run_command(("begin",))
    assert cluster.status.recorded
    assert cluster.status.error
    await cluster.stop()


def test_repeated_command_replays_its_recordings_in_order() -> None:
    tape = BeamRecording("# made\n0 up\n> heal\n1 one\n> heal\n2 two\n")
    assert [tape.output_of("heal", time) for time in range(3)] == [
        [(1, "one")],
        [(2, "two")],
        [(2, "two")],
    ]
    assert BeamRecording(RECORDED.read_text("utf-8")).made
