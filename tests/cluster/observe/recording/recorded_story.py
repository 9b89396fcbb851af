"""Feeds scripted cluster events into the in-memory history in small batches, as the dashboard does."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from cluster.facts.envelope import Fact
from cluster.observe.fold.fold import fold
from cluster.observe.recording.live_buffer import (
    BUFFER_BYTES_MAX,
    BUFFER_US,
    BUFFER_VIEW_BYTES_MAX,
    LiveBuffer,
)
from cluster.observe.recording.repair import repair_recording
from cluster.observe.view.model import ClusterView

STEP_US = 33_000


def told(
    facts: Sequence[Fact],
    us: int = BUFFER_US,
    bytes_max: int = BUFFER_BYTES_MAX,
    view_bytes_max: int = BUFFER_VIEW_BYTES_MAX,
) -> LiveBuffer:
    """Return a history buffer that received each event at most `STEP_US` after it happened."""
    timeline = LiveBuffer(us, bytes_max, view_bytes_max=view_bytes_max)
    view = ClusterView()
    start = 0
    while start < len(facts):
        end = start + 1
        heard = facts[start].at + STEP_US
        while end < len(facts) and facts[end].at <= heard:
            end += 1
        batch = facts[start:end]
        view = fold(view, batch)
        timeline.add(batch, view, heard)
        start = end
    return timeline


def is_left_alone_by_repair(path: Path) -> bool:
    """Run a repair, and return whether it kept the file instead of replacing it."""
    before = path.stat()
    repair_recording(path)
    after = path.stat()
    return (after.st_ino, after.st_mtime_ns) == (before.st_ino, before.st_mtime_ns)
