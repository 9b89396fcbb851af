"""Tests that seeking in the in-memory history gives the same cluster state as applying all events
from the start.
"""

from __future__ import annotations

from functools import lru_cache

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.facts.envelope import Fact, FactId
from cluster.facts.pack import pack_facts, unpack_facts
from cluster.observe.fold.fold import fold
from cluster.observe.recording.live_buffer import LiveBuffer
from cluster.observe.recording.rec_format import CHUNK_FACTS, PackedView
from cluster.observe.view.model import ClusterView
from tests.cluster.observe.recording.recorded_story import STEP_US, told
from tests.tui.every_fact import EVERY
from tests.tui.story import DEAD, END, KILLED, MARK_KINDS, SECOND, START, busy_death, story


@lru_cache(maxsize=1)
def tape() -> LiveBuffer:
    return told(story())


def from_zero(facts: list[Fact]) -> ClusterView:
    return fold(ClusterView(), facts)


def test_chunk_round_trips() -> None:
    facts = [Fact(f.node, 7, n, START + n, START + 3 * n, f.payload, (FactId(f.node, 1, 2),), "polled")
             for n, f in enumerate(story()[:300])]  # fmt: skip
    facts += [Fact(facts[0].node, 9, n, START - n, START, p) for n, p in enumerate(EVERY, 400)]
    seen = [START + 10 * n for n in range(len(facts))]
    span = unpack_facts(pack_facts(facts, seen))
    assert span.facts == facts
    assert span.seen == seen
    assert span.unsupported == 0


@pytest.mark.slow
@pytest.mark.long
@given(t=st.integers(START - SECOND, END + SECOND))
def test_seek_equals_replay_from_the_start(t: int) -> None:
    kept = tape()
    known = [fact for fact in kept_facts(kept) if fact[1] <= t]
    assert kept.view_at(t) == from_zero([fact for fact, _ in known])
    assert kept.seq_at_time(t) == len(known)


@lru_cache(maxsize=4)
def kept_facts(kept: LiveBuffer) -> list[tuple[Fact, int]]:
    return [kept.fact_and_time_us(seq) for seq in range(1, kept.count + 1)]


@pytest.mark.slow
def test_arrival_times_are_monotonic_and_close_to_fact_times() -> None:
    times = [seen for _, seen in kept_facts(tape())]
    assert times == sorted(times)
    late = [(f, seen) for f, seen in kept_facts(tape()) if not f.at <= seen <= f.at + STEP_US]
    assert len(late) == 0


@pytest.mark.slow
def test_stepping_forward_and_backward_gives_the_same_views() -> None:
    kept = tape()
    middle = kept.seq_at_time(KILLED)
    views = {seq: kept.view(seq) for seq in range(middle, middle + 40)}
    for seq in reversed(range(middle, middle + 40)):
        assert kept.view(seq) == views[seq]
        assert kept.view(seq).facts <= seq


@pytest.mark.slow
def test_old_facts_are_evicted_and_later_views_stay_correct() -> None:
    kept = told(busy_death(), us=20 * SECOND)
    assert kept.first > 1_000
    assert END - 26 * SECOND < kept.begin_us <= END - 20 * SECOND
    assert kept.starts[0] == kept.first
    for t in (kept.begin_us, DEAD, END):
        place = kept.seq_at_time(t)
        assert kept.view(place) == from_zero(list(busy_death()[:place]))
    assert kept.view(0) == kept.view(kept.first)


@pytest.mark.slow
def test_buffer_evicts_early_at_its_size_limit() -> None:
    kept = told(story(), bytes_max=50_000)
    assert kept._bytes <= 50_000
    assert kept.first > 1
    assert kept.count == len(story())
    assert kept.view(kept.count) == from_zero(list(story()))


@pytest.mark.slow
def test_marks_are_ordered_and_labelled() -> None:
    assert [mark.kind for mark in tape().marks] == MARK_KINDS
    assert all("n4" in mark.label for mark in tape().marks)


@pytest.mark.slow
def test_the_last_facts_can_be_seen_before_their_chunk_is_full() -> None:
    kept = told(story()[: CHUNK_FACTS + 7])
    assert kept.view(kept.count) == from_zero(list(story()[: CHUNK_FACTS + 7]))
    assert kept.fact_and_time_us(kept.count)[0] == story()[CHUNK_FACTS + 6]


@pytest.mark.slow
def test_views_are_thinned_to_their_limit_and_no_history_is_lost() -> None:
    def view_bytes(buffer: LiveBuffer) -> int:
        return sum(
            len(piece.blob) for piece in buffer.iter_records() if isinstance(piece, PackedView)
        )

    whole = told(story())
    limit = view_bytes(whole) * 2 // 3
    thinned = told(story(), view_bytes_max=limit)
    assert view_bytes(thinned) <= limit
    assert whole._bytes - thinned._bytes == view_bytes(whole) - view_bytes(thinned)
    assert (thinned.first, thinned.count) == (whole.first, whole.count)
    for dropped in set(whole.kept) - set(thinned.kept):
        assert thinned.view(dropped) == whole.view(dropped)
