"""Tests of the slides that break the talk's final Elixir design, using its recorded run."""

from __future__ import annotations

from talk.check import check
from talk.deck.parser import read_deck
from talk.stage.beam.reader import BeamOutputParser
from talk.stage.measures import MEASURES
from talk.stage.simulated import SimulatedBackend
from tui.fold.fold import fold
from tui.view.model import ClusterView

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


async def test_later_slide_audits_the_nodes_that_were_killed_and_split() -> None:
    deck = read_deck(DECK, "deck.md", measures=MEASURES)
    report = await check(deck, SimulatedBackend(1), lambda _slide: None)
    assert report.exit_status == 0
    first, second = (claim.measured for claim in report.claims[-2:])
    assert first is not None
    assert second is not None
    assert 0 < first.total < second.total


def test_lost_answers_reach_the_view() -> None:
    load = fold(ClusterView(), BeamOutputParser().on_line("load 90 4 3 80 1", 1_000)).load
    assert load is not None
    assert (load.acknowledged, load.maybe, load.unreadable, load.audited) == (90, 4, 3, 80)


def test_reopened_room_is_not_shown_as_crashed() -> None:
    parser = BeamOutputParser()
    facts = parser.on_line("runs n1 room-7", 1_000)
    parser.on_command(("rooms", "PoliteRoom"), 2_000)
    facts += parser.on_line("runs n1", 3_000)
    parser.on_command(("partition", "n1"), 4_000)
    facts += parser.on_line("runs n1 room-7", 5_000)
    assert fold(ClusterView(), facts).rooms.by_name["room-7"].why == "opened"
