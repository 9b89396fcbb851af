"""Tests of the undo stack for the faults that are injected into a local cluster (`Lab`)."""

from __future__ import annotations

from cluster.lab.undo import UNDO_MAX, UndoStack, UndoStep


def inverse(label: str, *, applies: bool = True) -> UndoStep:
    async def apply() -> str:
        return label

    return UndoStep(label, apply, lambda: applies)


async def test_latest_action_is_undone_first() -> None:
    history = UndoStack()
    history.push(inverse("start n1 again"))
    history.push(inverse("resume n2"))
    assert history.next_step_label() == "resume n2"
    messages: list[str] = []
    while (popped := history.pop()) is not None:
        messages.append(await popped.apply())
    assert messages == ["resume n2", "start n1 again"]
    assert history.next_step_label() == ""


def test_inapplicable_step_is_skipped() -> None:
    history = UndoStack()
    history.push(inverse("start n1 again"))
    history.push(inverse("resume n2", applies=False))
    assert history.next_step_label() == "start n1 again"


def test_oldest_step_is_dropped_at_the_limit() -> None:
    history = UndoStack()
    for number in range(UNDO_MAX + 3):
        history.push(inverse(str(number)))
    popped: list[str] = []
    while (entry := history.pop()) is not None:
        popped.append(entry.label)
    assert len(popped) == UNDO_MAX
    assert popped[-1] == "3"
