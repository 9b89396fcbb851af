"""Tests of the diagram of a `:global` name conflict, on the recorded run of real nodes."""

from __future__ import annotations

from msgspec.structs import replace

from cluster.observe.view.model import ClusterView
from talk.pictures.views.name_conflict import NameConflict, conflict_rows, paint_name_conflict
from talk.slideshow.beam.cluster import BeamCluster
from tui.scene import Scene


async def conflict_after(*commands: str) -> NameConflict:
    cluster = BeamCluster(load_adapter=None, real_time=False)
    for command in commands:
        await cluster.run_command((command,))
    cluster.take_new_facts()
    return cluster.status.conflict


def text_of(conflict: NameConflict) -> str:
    frame = paint_name_conflict(Scene(ClusterView(), 0), conflict, None, 74, 14)
    return "\n".join(map("".join, frame.chars))


async def test_kill_signal_is_an_arrow_to_the_room_with_more_answers() -> None:
    conflict = await conflict_after("duplicate", "resolve")
    *_, kill = (row for row in conflict_rows(conflict) if row.is_arrow)
    assert (kill.source, kill.target) == ("n1", "n2")
    assert (conflict.answers, conflict.answers_left) == ({"n1": 4, "n2": 10}, 4)
    assert "exit :kill" in text_of(conflict)
    assert ":exchange" not in text_of(conflict)


async def test_exit_without_an_observed_signal_has_no_arrow() -> None:
    conflict = replace(await conflict_after("duplicate", "resolve"), messages=())
    assert not any(row.is_arrow for row in conflict_rows(conflict))
    assert ":killed" in text_of(conflict)


async def test_restarted_slide_forgets_the_earlier_conflict() -> None:
    again = await conflict_after("duplicate", "resolve", "begin", "duplicate")
    assert again == await conflict_after("duplicate")
