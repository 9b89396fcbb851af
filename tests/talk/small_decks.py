"""Small slide decks whose assertions use the real cluster metrics and run on simulated nodes."""

from __future__ import annotations

from cluster.experiments.pairs.model import PAIRS
from talk.check import DeckReport, check_deck
from talk.deck.model import Deck
from talk.deck.parser import read_deck
from talk.slideshow.backends.backend import TalkBackend
from talk.slideshow.backends.simulated import SimulatedBackend
from talk.slideshow.measures import MEASURES
from talk.slideshow.performance import RunningTalk, TalkListener

GOOD = """\
---
title: A short road
---

Nobody is in charge
===
one
<!-- pause -->
two

```live
matrix
```
```cue
start nodes=3 answers=40
on key as die
kill n3
wait suspecting n3 >= 1 within 5s
say "Somebody noticed."
hold
wait believing-dead n3 = all within 20s
```
```claim
n3 is missed: believing-dead n3 = all within 20s of die
n1 is believed in: believing-dead n1 = 0 always
two are left: running = 2 at end
```
<!-- speaker_note: Say nothing. -->
<!-- end_slide -->

It comes back
===

```live
nodes
```
```cue
on enter as back
start n3
wait believing-alive n3 = all within 30s
```
```claim
all are one again: views = 1 within 30s of back
```
<!-- end_slide -->

Words alone
===
the end
"""
BAD = """\
Nothing of this is so
===

```live
nodes
```
```cue
start nodes=2 answers=40
on enter as never
wait deaths >= 1 within 2s
```
```cue
at crashes >= 1
say "nobody comes here"
```
```claim
they differ: views >= 2 always
nobody moves: handover <= 100ms at end
somebody dies: deaths >= 1 within 2s
```
<!-- end_slide -->

Too many
===

```live
nodes
```
```cue
on enter
start n2
```
"""


def read(text: str) -> Deck:
    """Parse a slide deck with the real cluster metrics (`MEASURES`) and experiments (`PAIRS`)."""
    return read_deck(text, "deck.md", measures=MEASURES, experiment_names=frozenset(PAIRS))


async def checked(
    deck: Deck, backend: TalkBackend | None = None, *listeners: TalkListener
) -> DeckReport:
    """Run a deck without a display."""
    return await check_deck(
        deck, backend or SimulatedBackend(1), lambda _slide: None, listeners=listeners
    )


async def looked_at(deck: Deck) -> list[tuple[int, int]]:
    """Run a deck without a display, and return the (slide, step) of each `on_step` callback."""
    seen: list[tuple[int, int]] = []

    def record_step(performance: RunningTalk) -> None:
        seen.append((performance.director.slide.number, performance.director.step))

    await check_deck(deck, SimulatedBackend(1), lambda _slide: None, on_step=record_step)
    return seen
