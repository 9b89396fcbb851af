"""The preview of `forget --accept-loss`."""

from __future__ import annotations

import pytest

from masterless.cli.text.partitions import format_loss_preview, loss_preview
from tests.tui.story import QUIET, view_at


@pytest.mark.slow
def test_preview_lists_partitions_only_if_some_are_intact() -> None:
    view = view_at(QUIET)
    ring = next(node.ring for node in view.nodes.values() if node.ring)

    def effect(count: int) -> str:
        preview = loss_preview(view, QUIET) | {"partitions": list(range(count))}
        return format_loss_preview(preview, view, QUIET)[1]

    assert effect(ring.partitions).endswith(f"all {ring.partitions} partitions might lack writes.")
    assert effect(2).endswith("2 partitions might lack writes: 0, 1.")
