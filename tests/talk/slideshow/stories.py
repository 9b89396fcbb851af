"""Scenarios on simulated clusters. Each captures the data that the talk's metrics are computed
from, before, during and after a fault.
"""

from __future__ import annotations

import asyncio
from copy import copy
from functools import cache

from cluster.config import MS, SECOND
from cluster.observe.fold.fold import fold
from cluster.observe.view.model import ClusterView
from talk.deck.model import Act, ClusterSpec, Diagram, Slide
from talk.slideshow.backends.simulated import SimulatedBackend
from talk.slideshow.evidence import ClusterStats, FactStatistics
from talk.slideshow.examples import SequenceExamples

LOOK_US = 100 * MS


class Story:
    """A test harness that runs a fault scenario on a simulated cluster. The attribute `since` has
    the event counts since the cluster started or `mark` was last called.
    """

    def __init__(self, need: ClusterSpec, seed: int = 1) -> None:
        self.backend = SimulatedBackend(seed)
        self.view = ClusterView()
        asyncio.run(self.backend.prepare(need, fresh=True, progress=lambda _word: None))
        self.view = fold(self.view, self.backend.take())
        self.since = FactStatistics(self.view, self.backend.now)

    def mark(self) -> Story:
        """Reset the event counters, so that later metrics cover only the events from now on."""
        self.since = FactStatistics(self.view, self.backend.now)
        return self

    def do(self, words: str) -> Story:
        """Run an action such as `kill n4`, or wait for a duration such as `3s`."""
        if words.endswith("s") and words[:-1].replace(".", "").isdecimal():
            left = round(float(words[:-1]) * SECOND)
            while left > 0:
                self.backend.simulate_for(min(LOOK_US, left))
                self._hear()
                left -= LOOK_US
            return self
        verb, *args = words.split()
        asyncio.run(self.backend.perform(Act(verb, tuple(args)), lambda _word: None))
        self._hear()
        return self

    def _hear(self) -> None:
        facts = self.backend.take()
        self.since.observe(facts)
        self.view = fold(self.view, facts)

    def snapshot(self) -> ClusterStats:
        """Return a copy of the data that the talk's metrics are computed from. A later call of
        `mark` doesn't change the copy.
        """
        since = copy(self.since)
        for name, kept in vars(self.since).items():
            setattr(since, name, copy(kept))
        slide = Slide(1, diagrams=(Diagram("sequence", "write"), Diagram("sequence", "hint")))
        examples = SequenceExamples(slide, since.at)
        examples.search(self.view, self.backend.now)
        return ClusterStats(self.view, self.backend.now, since, examples.found)


Snapshots = dict[str, ClusterStats]


@cache
def death() -> Snapshots:
    """Kill one of five nodes under write load, and restart it."""
    story = Story(ClusterSpec(nodes=5, rooms=6)).do("2s")
    quiet = story.snapshot()
    dead = story.mark().do("kill n4").do("put 60").do("6s").snapshot()
    back = story.mark().do("start n4").do("20s").do("audit").snapshot()
    return {"quiet": quiet, "dead": dead, "back": back}


@cache
def hinted() -> Snapshots:
    """Write a key while its replica n4 is down, and restart that replica."""
    story = Story(ClusterSpec(nodes=5, answers_per_s=1)).do("kill n4").do("2s")
    written = story.do("put your-answer B via n2").do("1s").snapshot()
    return {"written": written, "back": story.do("start n4").do("5s").snapshot()}


@cache
def deleted() -> Snapshots:
    """Delete a key, and wait until its tombstone is purged."""
    story = Story(ClusterSpec(nodes=5, answers_per_s=1, profile="lesson"))
    marked = story.do("put cat meow via n4").do("delete cat via n4").do("1s").snapshot()
    return {"marked": marked, "purged": story.do("8s").snapshot()}


@cache
def last_write_wins() -> Snapshots:
    """Write a last-write-wins register on both sides of a split, and heal the split."""
    story = Story(ClusterSpec(nodes=5, answers_per_s=1)).do("split n1,n2").do("6s")
    apart = story.do("lww cat A via n1").do("lww cat B via n4").do("1s").snapshot()
    return {"apart": apart, "whole": story.do("heal").do("6s").snapshot()}


@cache
def heated() -> Snapshots:
    """Point the clients at one key."""
    story = Story(ClusterSpec(nodes=5, rooms=0)).do("put cat meow via n2").do("3s")
    even = story.snapshot()
    return {"even": even, "hot": story.do("hot cat").do("3s").snapshot()}


@cache
def suspected() -> Snapshots:
    """Kill a node, and capture the cluster's state while the node is suspected but not yet dead."""
    story = Story(ClusterSpec(nodes=5, rooms=6)).do("1s").mark().do("pause n3")
    for _ in range(40):
        story.do("0.1s")
        if story.since.suspicions:
            break
    doubted = story.snapshot()
    answered = story.mark().do("resume n3").do("6s").snapshot()
    return {"doubted": doubted, "answered": answered}


@cache
def crashed() -> Snapshots:
    """Crash a quiz room's process once, and then repeatedly until it exceeds its supervisor's
    restart limit.
    """
    story = Story(ClusterSpec(nodes=1, architecture="single", rooms=6)).mark().do("2s")
    quiet = story.snapshot()
    once = story.mark().do("crash room-2").do("2s").snapshot()
    story.mark()
    for _ in range(4):
        story.do("crash room-3").do("0.3s")
    often = story.do("4s").snapshot()
    stopped = story.mark().do("kill n1").do("5s").snapshot()
    return {"quiet": quiet, "once": once, "often": often, "stopped": stopped}


@cache
def left() -> Snapshots:
    """Make a node leave gracefully."""
    story = Story(ClusterSpec(nodes=4, rooms=12)).do("1s").mark().do("1s")
    stays = story.snapshot()
    moving = story.mark().do("leave n2").snapshot()
    for _ in range(60):
        if any(node.filling for node in story.view.nodes.values()):
            moving = story.snapshot()
            break
        story.do("0.1s")
    return {"stays": stays, "moving": moving, "gone": story.do("20s").snapshot()}


@cache
def split() -> Snapshots:
    """Split the network of five nodes so that both sides run every quiz room process, and then heal
    the split.
    """
    story = Story(ClusterSpec(nodes=5, rooms=12)).do("1s").mark().do("split n1,n2").do("12s")
    apart = story.snapshot()
    assert apart.since.facts
    return {"apart": apart, "whole": story.mark().do("heal").do("25s").snapshot()}


@cache
def crowned() -> Snapshots:
    """Cause a split brain through a timeout-based failover. One of the two masters later discards
    writes.
    """
    story = Story(ClusterSpec(nodes=5, architecture="failover")).do("2s").mark().do("1s")
    one = story.snapshot()
    two = story.mark().do("split n1,n2").do("8s").snapshot()
    healed = story.do("heal").do("20s").snapshot()
    return {"one": one, "two": two, "healed": healed}


@cache
def swamped() -> Snapshots:
    """Overload a single process that serves all requests."""
    story = Story(ClusterSpec(nodes=3, architecture="primary", answers_per_s=20)).mark().do("1s")
    calm = story.snapshot()
    story = Story(ClusterSpec(nodes=3, architecture="primary", answers_per_s=2_000)).mark().do("2s")
    return {"calm": calm, "swamped": story.snapshot()}
