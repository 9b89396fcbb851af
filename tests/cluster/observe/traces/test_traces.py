"""Tests of the message sequences that the dashboard reconstructs for client operations and for the
detection of failed nodes.
"""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.config import MS, SECOND
from cluster.facts.envelope import Fact, FactId
from cluster.facts.node import (
    HintStored,
    MemberChanged,
    MessageReceived,
    MessageSent,
    OperationFinished,
    OperationStarted,
    ProbeMissed,
    SuspicionRaised,
)
from cluster.observe.fold.fold import fold
from cluster.observe.traces.causal_trace import (
    STEPS_MAX,
    CausalTrace,
    build_trace,
    default_trace,
    trace_roots,
)
from cluster.observe.traces.trace_index import TraceIndex
from cluster.observe.traces.trace_text import describe_step, step_label, summarize_trace
from cluster.observe.view.model import ClusterView
from cluster.observe.view.trace import CHUNK, CHUNKS_MAX, TRACED, Trace, extend_trace
from cluster.values.members import MemberState, NodeId
from tests.cluster.observe.diagnoses import figures
from tests.tui.story import DEAD, busy_death, story, view_at
from tests.tui.traced import accusation, operations, told, view
from tui.trace_selection import (
    EMPTY_SELECTION,
    displayed_trace,
    select_adjacent_step,
    select_adjacent_trace,
    select_cause_or_effect,
)


def payloads(trace: CausalTrace, kind: type) -> list[object]:
    return [step.fact.payload for step in trace.steps if isinstance(step.fact.payload, kind)]


# --- causes -------------------------------------------------------------------------------------


@pytest.mark.slow
def test_every_step_of_a_put_descends_from_its_start() -> None:
    seen, now = view()
    put = operations(TraceIndex(seen.trace), now)[0]
    assert isinstance(put.steps[0].fact.payload, OperationStarted)
    kinds = [arrow.kind for arrow in put.arrows]
    assert kinds.count("replicawrite") == 2
    assert kinds.count("replicawritten") == 2
    assert all(arrow.received is not None for arrow in put.arrows)
    assert len(payloads(put, OperationFinished)) == 1
    assert put.causes_and_effects(put.root) == {step.id for step in put.steps}


@pytest.mark.slow
def test_operation_result_is_caused_by_a_reply() -> None:
    seen, now = view()
    put = operations(TraceIndex(seen.trace), now)[0]
    (end,) = [s for s in put.steps if isinstance(s.fact.payload, OperationFinished)]
    before = put.transitive_causes(end.id)
    arrivals = [s for s in put.steps if s.id in before and s.fact.node == put.about
                and isinstance(s.fact.payload, MessageReceived)]  # fmt: skip
    assert arrivals
    assert put.root in before


def test_effects_never_precede_their_causes() -> None:
    seen, now = view()
    index = TraceIndex(seen.trace)
    for each in [*operations(index, now), accusation(index, now)]:
        place = {step.id: step.causal_sort_key for step in each.steps}
        for step in each.steps:
            assert all(
                place[cause] < step.causal_sort_key for cause in step.causes if cause in place
            )


def test_missed_write_shows_the_lost_message_and_the_hint() -> None:
    seen, now = view()
    put = operations(TraceIndex(seen.trace), now)[-1]
    lost = [arrow for arrow in put.arrows if arrow.lost]
    assert lost
    kept = payloads(put, HintStored)
    assert [h.target for h in kept if isinstance(h, HintStored)] == [lost[0].to]
    summary = summarize_trace(put, seen)
    assert figures(summary.text).count(lost[0].to) == 2, "as unresponsive and as the hint's target"
    assert summary.tone == "warn"


def test_accusation_includes_the_probe_suspicions_and_gossip() -> None:
    seen, now = view()
    about = accusation(TraceIndex(seen.trace), now)
    assert about.subject == "accusation"
    assert payloads(about, ProbeMissed)
    assert payloads(about, SuspicionRaised)
    learned = {s.fact.node for s in about.steps if isinstance(s.fact.payload, MemberChanged)
               and s.fact.payload.record.state is MemberState.DEAD}  # fmt: skip
    assert len(learned) == 4
    assert "4" in figures(summarize_trace(about, seen).text)


def test_missed_probe_causes_the_suspicion() -> None:
    facts, _ = told()
    by_id = {fact.id: fact for fact in facts}
    own = [
        f for f in facts if isinstance(f.payload, SuspicionRaised) and f.payload.accuser == f.node
    ]
    assert own
    for fact in own:
        causes = [by_id[c].payload for c in fact.causes]
        assert any(isinstance(cause, ProbeMissed | MessageSent) for cause in causes)


# --- inferred causes and lost messages ----------------------------------------------------------


def test_message_counts_as_lost_only_after_a_delay() -> None:
    seen, now = view()
    index = TraceIndex(seen.trace)
    root = next(f for f in trace_roots(index, now) if isinstance(f.payload, OperationStarted))
    early = build_trace(index, root, root.at + 10 * MS)
    assert not any(arrow.lost for arrow in early.arrows)
    late = build_trace(index, root, root.at + SECOND)
    assert any(arrow.lost for arrow in late.arrows)


def test_wording_of_lost_messages_and_accusations() -> None:
    seen, now = view()
    index = TraceIndex(seen.trace)
    put = operations(index, now)[-1]
    lost = next(arrow for arrow in put.arrows if arrow.lost)
    assert f"{lost.to} didn't respond" in summarize_trace(put, seen).text
    assert "keeps a hint for" in summarize_trace(put, seen).text
    assert f"4 nodes marked {lost.to} as dead" in summarize_trace(accusation(index, now), seen).text
    root = next(f for f in trace_roots(index, now) if isinstance(f.payload, OperationStarted))
    for after, phrase in ((10 * MS, "in flight"), (SECOND, "presumed lost (inferred)")):
        trace = build_trace(index, root, root.at + after)
        assert phrase in " ".join(describe_step(step, trace) for step in trace.steps)


# --- selection and navigation -------------------------------------------------------------------


def test_default_story_is_an_operation_even_after_a_death() -> None:
    seen, now = view()
    story = default_trace(TraceIndex(seen.trace), now)
    assert story is not None
    assert story.subject == "operation"


def test_following_an_effect_and_then_its_cause_returns_to_the_step() -> None:
    seen, now = view()
    selection = select_adjacent_step(seen, now, EMPTY_SELECTION, +1)
    assert selection.trace is not None
    assert selection.step == selection.trace.steps[0].id
    operation = operations(TraceIndex(seen.trace), now)[0]
    selection = type(selection)(operation, operation.root)
    there = select_cause_or_effect(seen, now, selection, +1)
    assert there.step != operation.root
    assert select_cause_or_effect(seen, now, there, -1).step == operation.root
    # The first step has no cause, so the selection doesn't move.
    assert select_cause_or_effect(seen, now, selection, -1).step == operation.root


def test_stepping_visits_every_step_and_wraps_around() -> None:
    seen, now = view()
    selection = select_adjacent_step(seen, now, EMPTY_SELECTION, +1)
    assert selection.trace is not None
    visited: list[FactId | None] = []
    for _ in selection.trace.steps:
        visited.append(selection.step)
        selection = select_adjacent_step(seen, now, selection, +1)
    assert visited == [step.id for step in selection.trace.steps]
    assert selection.step == visited[0]


def test_browsing_visits_every_story_and_stops_at_the_ends() -> None:
    seen, now = view()
    roots = [fact.id for fact in reversed(trace_roots(TraceIndex(seen.trace), now))]
    assert len(roots) >= 4
    selection = EMPTY_SELECTION
    for _ in roots:
        selection = select_adjacent_trace(seen, now, selection, -1)
    visited: list[FactId | None] = []
    for _ in roots:
        visited.append(selection.trace.root if selection.trace else None)
        selection = select_adjacent_trace(seen, now, selection, +1)
    assert visited == roots
    assert selection.trace is not None
    assert selection.trace.root == roots[-1]


def test_a_held_story_outlives_the_trace() -> None:
    seen, now = view()
    selection = select_adjacent_step(seen, now, EMPTY_SELECTION, +1)
    assert displayed_trace(ClusterView(), now + 60 * SECOND, selection) == selection.trace
    assert displayed_trace(ClusterView(), now, EMPTY_SELECTION) is None


# --- descriptions -------------------------------------------------------------------------------


def test_every_step_has_a_long_and_a_short_description() -> None:
    seen, now = view()
    index = TraceIndex(seen.trace)
    for each in [*operations(index, now), accusation(index, now)]:
        for step in each.steps:
            assert describe_step(step, each).startswith(step.fact.node)
            assert len(step_label(step.fact)) < 60


# --- the trace ----------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("batch", [1, 33, 500])
def test_trace_does_not_depend_on_batch_size(batch: int) -> None:
    facts = [f for f in story() if f.at <= DEAD]
    folded = ClusterView()
    for start in range(0, len(facts), batch):
        folded = fold(folded, facts[start : start + batch])
    traced_facts = list(TraceIndex(folded.trace).facts_between(0, DEAD))
    assert traced_facts == list(TraceIndex(view_at(DEAD).trace).facts_between(0, DEAD))
    assert len(traced_facts) == len(TraceIndex(folded.trace)) > 100


def test_time_range_query_matches_a_full_scan() -> None:
    index = TraceIndex(view_at(DEAD).trace)
    every = list(index.facts_between(0, DEAD))
    for since, until in ((DEAD - SECOND, DEAD), (every[50].at, every[50].at), (0, every[0].at - 1)):
        assert list(index.facts_between(since, until)) == [
            f for f in every if since <= f.at <= until
        ]


@pytest.mark.slow
@given(st.lists(st.integers(1, 700), max_size=12))
def test_the_trace_keeps_the_last_facts_in_order_and_is_bounded(batches: list[int]) -> None:
    facts = [f for f in story() if type(f.payload) in TRACED]
    trace = Trace()
    given_: list[Fact] = []
    for size in batches:
        batch = [facts[(len(given_) + i) % len(facts)] for i in range(size)]
        given_ += batch
        trace = extend_trace(trace, batch)
    kept = [fact for chunk in trace.chunks for fact in chunk.facts()] + list(trace.tail)
    assert kept == given_[len(given_) - len(kept) :]
    assert len(trace.tail) < CHUNK
    assert len(trace.chunks) <= CHUNKS_MAX
    if len(trace.chunks) < CHUNKS_MAX:
        assert kept == given_


@pytest.mark.slow
def test_packed_facts_are_small() -> None:
    trace = Trace()
    for start in range(0, 20_000, 256):
        trace = extend_trace(trace, [f for f in busy_death()[start : start + 256]
                                 if type(f.payload) in TRACED])  # fmt: skip
    assert trace.chunks
    assert sum(len(chunk.blob) for chunk in trace.chunks) / (CHUNK * len(trace.chunks)) < 40


def test_a_story_is_bounded() -> None:
    seen, now = view()
    index = TraceIndex(seen.trace)
    assert all(len(each.steps) <= STEPS_MAX for each in operations(index, now))
    assert NodeId("n1") in accusation(index, now).participants
