"""Tests of the moment that a diagram shows after `wait` and `freeze`."""

from __future__ import annotations

import pytest

from cluster.config import SECOND
from talk.check import check_deck
from talk.deck.model import Act
from talk.slideshow.backends.backend import ActionResult, ProgressSink
from talk.slideshow.backends.simulated import SimulatedBackend
from tests.talk.small_decks import read

SUSPICION = """\
```live
matrix
```
```cue
start nodes=3 answers=0
kill n3
wait suspecting n3 >= 1 within 10s
freeze
```
```claim
one peer suspects n3: suspecting n3 = 1 until end
no peer has declared it dead: believing-dead n3 = 0 until end
the cluster has moved on: believing-dead n3 = all at end
```
"""


class LateBackend(SimulatedBackend):
    """Delivers the next two seconds of facts with each action, as a stalled machine does."""

    async def perform(self, act: Act, progress: ProgressSink) -> ActionResult:
        result = await super().perform(act, progress)
        self.simulate_for(2 * SECOND)
        return result


@pytest.mark.slow
async def test_freeze_shows_a_state_that_ended_within_the_same_batch_of_facts() -> None:
    report = await check_deck(read(SUSPICION), LateBackend(1), lambda _slide: None)
    assert [claim.state for claim in report.claims] == ["held"] * 3
