"""Tests of the slides that inject faults into the talk's final Elixir application. The tests replay
a recording instead of starting nodes.
"""

from __future__ import annotations

import asyncio
import re
from unittest.mock import AsyncMock

import pytest

from cluster.observe.fold.fold import fold
from cluster.observe.state.nodes.node_states import node_state
from cluster.observe.view.model import ClusterView
from cluster.values.members import NodeId
from cluster.values.observer.writes import WriteSpan
from masterless import load_beam_adapter
from talk.check import check_deck
from talk.deck.parser import read_deck
from talk.slideshow.backends.simulated import SimulatedBackend
from talk.slideshow.beam.cluster import RECORDED_FINAL, BeamCluster
from talk.slideshow.beam.processes import BeamNodes
from talk.slideshow.beam.reader import BeamOutputParser
from talk.slideshow.measures import MEASURES
from tui.panels.room_tiles import paint_room_tiles
from tui.scene import Scene

DECK = """\
```cue
beam final
beam kill n3
wait beam rooms-served = all within 1s
beam restart n3
beam split n1,n2
wait beam rooms-twice = 12 within 1s
beam mend
beam audit
```
```claim
the rooms of n3 restart: beam restarts >= 1 at end
the duplicates merge: beam rooms-served = all at end
nothing is lost: beam lost = 0 at end
```
<!-- end_slide -->
This slide doesn't use the nodes.
<!-- end_slide -->
```cue
beam audit
```
```claim
nothing is lost: beam lost = 0 at end
```
"""


@pytest.mark.slow
async def test_later_slide_audits_the_nodes_that_were_killed_and_split() -> None:
    deck = read_deck(DECK, "deck.md", measures=MEASURES)
    report = await check_deck(deck, SimulatedBackend(1), lambda _slide: None)
    assert report.exit_status == 0
    first, second = (claim.measured for claim in report.claims[-2:])
    assert first is not None
    assert second is not None
    assert 0 < first.total < second.total


@pytest.mark.slow
@pytest.mark.parametrize("size", [(74, 8), (74, 13), (114, 17)])
async def test_divider_separates_the_sides_until_the_heal(size: tuple[int, int]) -> None:
    cluster = BeamCluster(load_adapter=None, real_time=False, recording_path=RECORDED_FINAL)

    async def rows_after(*commands: str) -> str:
        for command in commands:
            await cluster.run_command(tuple(command.split()))
        cluster.take_new_facts()
        frame = paint_room_tiles(Scene(cluster.view, cluster.now), *size)
        assert frame is not None
        return " ".join(re.findall(r"n\d|SPLIT", "".join(map("".join, frame.chars))))

    assert await rows_after("final", "kill n3", "restart n3") == "n1 n2 n3 n4 n5"
    assert await rows_after("split n1,n2") == "n1 n2 SPLIT n3 n4 n5"
    assert await rows_after("mend") == "n1 n2 n3 n4 n5"


def test_restarting_node_is_shown_as_starting() -> None:
    parser, n2 = BeamOutputParser(), NodeId("n2")
    facts = parser.on_line("sees n1 n2", 1_000) + parser.on_line("sees n2 n1", 2_000)
    facts += parser.on_command(("kill", n2), 3_000) + parser.on_line("sees n1", 4_000)
    view = fold(ClusterView(), facts + parser.on_command(("restart", n2), 5_000))
    assert node_state(view, n2, 5_000).word == "starting"
    assert n2 in parser.last
    view = fold(view, parser.on_line("did restart n2", 6_000))
    assert (view.nodes[n2].process, parser.last) == ("running", "")


async def test_output_is_read_while_a_node_restarts(monkeypatch: pytest.MonkeyPatch) -> None:
    lab, stdout, lines = AsyncMock(), asyncio.StreamReader(), asyncio.Queue[str]()
    lab.start_client.return_value.stdout = stdout
    lab.apply_fault = lambda *_: asyncio.Event().wait()
    monkeypatch.setattr("talk.slideshow.beam.processes.BeamLab", lambda *_: lab)
    stdout.feed_data(b"launcher start n3\nload 9 0 -1 0 0\n")
    nodes = BeamNodes(
        lines.put_nowait, load_beam_adapter(), final_design=True, decodes_messages=False
    )
    await nodes.start()
    try:
        assert await asyncio.wait_for(lines.get(), 10) == "load 9 0 -1 0 0"
    finally:
        await nodes.stop()


def test_lost_answers_reach_the_view() -> None:
    load = fold(ClusterView(), BeamOutputParser().on_line("load 90 4 3 80 1", 1_000)).load
    assert load is not None
    assert (load.acknowledged, load.maybe, load.unreadable, load.audited) == (90, 4, 3, 80)


def test_lost_answers_are_placed_in_the_lane_that_acknowledged_them() -> None:
    parser = BeamOutputParser()
    facts = parser.on_line("writes n1:50:1:2:700:0 n2:40:0:0:0:0", 1_000)
    clients = fold(ClusterView(), facts + parser.on_line("audited 90 n2:900:400:3", 2_000)).clients
    assert [lane.totals.acknowledged for lane in clients.lanes.values()] == [50, 40]
    assert clients.audit is not None
    assert (clients.audit.lost, clients.audit.spans) == (
        3,
        (WriteSpan(NodeId("n2"), 1_100, 1_600, 3),),
    )


def test_reopened_room_is_not_shown_as_crashed() -> None:
    parser = BeamOutputParser()
    facts = parser.on_line("runs n1 room-7", 1_000)
    parser.on_command(("rooms", "PoliteRoom"), 2_000)
    facts += parser.on_line("runs n1", 3_000)
    parser.on_command(("partition", "n1"), 4_000)
    facts += parser.on_line("runs n1 room-7", 5_000)
    assert fold(ClusterView(), facts).rooms.by_name["room-7"].why == "opened"


@pytest.mark.parametrize(
    ("lines", "reason"),
    [
        (("handed n2 room-7", "runs n2", "runs n1 room-7"), "moved"),
        (("runs n1 room-7", "handed n2 room-7", "runs n2"), "moved"),
        (("runs n2", "runs n1 room-7", "handed n2 room-7"), "moved"),
        (("runs n2", "runs n1 room-7"), "opened"),
    ],
)
def test_room_has_moved_only_if_its_handoff_was_reported(lines: tuple[str], reason: str) -> None:
    parser = BeamOutputParser()
    facts = parser.on_line("runs n2 room-7", 1_000) + parser.on_command(("restart", "n1"), 1_500)
    for index, line in enumerate(lines):
        facts += parser.on_line(line, 2_000 + index)
    room = fold(ClusterView(), facts + parser.poll(5_000_000)).rooms.by_name["room-7"]
    assert ([instance.node for instance in room.instances], room.why) == (["n1"], reason)


def test_room_that_moves_between_two_polls_leaves_no_instance_behind() -> None:
    parser = BeamOutputParser()
    facts = parser.on_line("runs n2 room-7", 1_000)
    facts += parser.on_line("runs n2", 2_000)
    facts += parser.on_line("runs n1 room-7", 3_000)
    view = fold(ClusterView(), facts + parser.poll(5_000_000))
    assert [instance.node for instance in view.rooms.by_name["room-7"].instances] == ["n1"]
