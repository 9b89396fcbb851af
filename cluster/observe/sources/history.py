"""Starts the dashboard of a running masterless cluster with the history that its nodes retain.

The history (`GET /record`) is the same that `incidents` reads. It lacks the messages, so the cluster
can't be drawn at an earlier time. It is therefore folded into the first view, and the timeline
begins with that view.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Sequence
from typing import Final

from msgspec.structs import replace

from cluster.analysis.incidents.log import log_before_history
from cluster.analysis.masters import MasterSpan
from cluster.facts.envelope import Fact
from cluster.facts.node import FactsLost, MasterChosen, SnapshotTaken, WritesDiscarded
from cluster.observe.fold.fold import fold
from cluster.observe.sources.live import FactSink, LiveSource, with_access
from cluster.observe.sources.own_clusters import with_launcher
from cluster.observe.sources.trouble_feed import SourceWithTrouble, TroubleSink
from cluster.observe.view.model import ClusterView
from cluster.values.members import NodeId

_FACTS_PER_BATCH: Final = 1_000
"""Number of facts to fold before the event loop gets a turn."""


class SourceWithHistory:
    def __init__(
        self,
        live: LiveSource,
        on_first_view: Callable[[ClusterView], None],
        on_trouble: TroubleSink,
    ) -> None:
        self._live = live
        self._on_first_view = on_first_view
        self._on_trouble = on_trouble

    async def run(self, sink: FactSink) -> None:
        """Report the first view, and then pass each later fact to `sink` until cancelled."""
        live = self._live
        try:
            # The streams open first, so that no fact falls between the history and the streams.
            live.start()
            history = await live.fetch_history()
            streamed = live.drain()
            view = with_launcher(await first_view(history, streamed))
            self._on_first_view(with_access(view, is_forwarded=live.is_forwarded))
            source = SourceWithTrouble(
                live.run, self._on_trouble, prepend_history(history, streamed)
            )
            del history, streamed  # An hour of history takes tens of megabytes.
            await source.run(sink)
        finally:
            await live.close()


async def first_view(history: Sequence[Fact], streamed: Sequence[Fact]) -> ClusterView:
    """Fold the nodes' history and the start of their streams, without blocking the event loop."""
    # Discarded facts are no loss of this observer, and a node's last snapshot dates its stream.
    events = (each for each in history if not isinstance(each.payload, FactsLost | SnapshotTaken))
    facts = prepend_history(events, streamed)
    view = ClusterView(incident_log=log_before_history(streamed))
    for start in range(0, len(facts), _FACTS_PER_BATCH):
        view = fold(view, facts[start : start + _FACTS_PER_BATCH])
        await asyncio.sleep(0)
    view = with_former_masters(view, facts)
    view = replace(view, history_begins_at=history_start([*history, *streamed]))
    if not any(isinstance(fact.payload, FactsLost) for fact in history):
        return view
    # A node has discarded the facts in which it discovered its peers and built its ring. Until its
    # snapshot, it therefore seemed to disagree with the other nodes.
    current = fold(ClusterView(), streamed)
    return replace(view, disagreements=current.disagreements, history=current.history)


def history_start(facts: Iterable[Fact]) -> int:
    """Return the time from which at least one node has retained all its events. A node retains its
    choices of a master and its discarded writes for longer.
    """
    times = (f.at for f in facts if not isinstance(f.payload, MasterChosen | WritesDiscarded))
    return min(times, default=0)


def with_former_masters(view: ClusterView, facts: Iterable[Fact]) -> ClusterView:
    """Add the terms whose start the master no longer remembers, or that it took with it when it
    stopped. Such a term begins with the first report of a follower.
    """
    followed_since: dict[tuple[NodeId, int], int] = {}
    facts_by_node: dict[NodeId, list[Fact]] = {}
    for fact in facts:
        facts_by_node.setdefault(fact.node, []).append(fact)
        choice = fact.payload
        if isinstance(choice, MasterChosen) and choice.master and choice.term:
            followed_since.setdefault((choice.master, choice.term), fact.at)
    spans = list(view.masters.terms)
    for (master, term), began in followed_since.items():
        if 0 < history_start(facts_by_node.get(master, ())) <= began:
            continue
        reported = next((span for span in spans if (span.node, span.term) == (master, term)), None)
        if reported is not None:
            spans.remove(reported)
            ended = reported.ended
        else:
            ended = _end_of_lost_term(view, master, began, followed_since.values())
        spans.append(MasterSpan(master, term, began, ended, is_inferred=True))
    spans.sort(key=lambda span: span.began)
    return replace(view, masters=replace(view.masters, terms=tuple(spans)))


def _end_of_lost_term(view: ClusterView, master: NodeId, began: int, starts: Iterable[int]) -> int:
    """Return the time of the master's failure. A master that has left or can't be read has no
    incident, so its term ends with the next one of `starts`, or with the history.
    """
    replaced_at = min((at for at in starts if at > began), default=view.at)
    failures = (i.began for i in view.incidents if master in i.subjects)
    return max((at for at in failures if began < at <= replaced_at), default=replaced_at)


def prepend_history(history: Iterable[Fact], streamed: Sequence[Fact]) -> list[Fact]:
    """Return the facts of the history that precede their node's stream, in causal order, followed
    by the streamed facts.
    """
    stream_starts: dict[NodeId, tuple[int, int]] = {}
    for fact in streamed:
        stream_starts.setdefault(fact.node, (fact.epoch, fact.seq))
    earlier: list[Fact] = []
    for fact in history:
        start = stream_starts.get(fact.node)
        if start and (fact.epoch, fact.seq) <= start:
            earlier.append(fact)
    earlier.sort(key=lambda fact: (fact.hlc, fact.node, fact.seq))
    return [*earlier, *streamed]
