"""The guided demo's form of a write."""

import pytest

from cluster.observe.traces.sequence import CLIENT
from tui.explain.guided_story import guided_story
from tui.explain.meaning import Meaning
from tui.explain.pictured_story import PicturedStory
from tui.explain.write_steps import DiagramRow, Link, Remark


def reply(node: str, number: int) -> DiagramRow:
    meaning = Meaning("message", count=number, code="replicawritten")
    return DiagramRow((Link(node, "n1"),), ("ack",), "good", is_reply=True, meaning=meaning)


@pytest.mark.parametrize("is_split", [False, True])
def test_late_copy_of_the_coordinator_is_drawn(is_split: bool) -> None:
    quorum = Remark("n1", ("quorum",), "good", True, Meaning("quorum", ("n2", "n3"), count=2))
    labels = ("also stored here", "stored")
    late = DiagramRow(remark=Remark("n1", labels, "muted", meaning=Meaning("copy")))
    steps = (
        DiagramRow((Link(CLIENT, "n1"),), ("put",), meaning=Meaning("request", code="put")),
        reply("n2", 1),
        reply("n3", 2),
        DiagramRow((Link("n1", CLIENT),), ("saved",), "good", is_reply=True, remark=quorum),
        late,
    )
    rows = guided_story(PicturedStory(steps), is_split=is_split).steps
    marks = [mark for row in rows for mark in (*row.marks, row.remark) if mark is not None]
    assert sum(mark.labels[-1] in ("stored", "stores") for mark in marks if mark.node == "n1") == 1
