"""The caches never change a frame, even if only the time has passed since the previous one."""

from __future__ import annotations

import pickle

import pytest

from cluster.config import SECOND
from cluster.observe.fold.fold import fold
from cluster.observe.view.model import ClusterView
from tests.bench.screens.cluster_facts import simulate
from tui.scene import Scene
from tui.tabs.registry import paint_screen

FACTS_PER_STEP = 1_000


def cells_and_targets(view: ClusterView, now: int) -> object:
    frame = paint_screen("overview", Scene(view=view, now=now), 120, 36)
    return frame.chars, frame.inks, frame.hits


@pytest.mark.slow
@pytest.mark.long
def test_frames_of_a_failure_equal_those_of_a_view_that_no_cache_has_seen() -> None:
    before, after = simulate(5 * FACTS_PER_STEP, partitions=8, follows_key=True)
    view = fold(ClusterView(), before)
    for start in range(0, len(after), FACTS_PER_STEP):
        view = fold(view, after[start : start + FACTS_PER_STEP])
        for now in (view.at, view.at + SECOND, view.at + 10 * SECOND):
            unseen = pickle.loads(pickle.dumps(view))
            assert cells_and_targets(view, now) == cells_and_targets(unseen, now)
    assert view.incidents[-1].returned
