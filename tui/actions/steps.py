"""The offers of step mode."""

from __future__ import annotations

from collections.abc import Iterator

from cluster.sim.stepping.steps import StepCommand, StepMessage, StepTimer
from tui.actions.model import Offer, SelectItem
from tui.step_mode import StepModeView


def describe_item(item: StepMessage | StepTimer) -> str:
    if isinstance(item, StepTimer):
        return f"Timer: {item.label}"
    text = f"{item.sender} → {item.receiver}: {item.label}"
    if item.fate == "held":
        return f"{text} (held)"
    return f"{text} (blocked)" if item.behind else text


def step_offers(steps: StepModeView) -> Iterator[Offer]:
    for index, item in enumerate(steps.pending_items):
        label, is_selected = describe_item(item), index == steps.selected
        yield Offer(f"item {index}", label, "messages", SelectItem(index), chosen=is_selected)
    item = steps.selected_item
    if isinstance(item, StepMessage):
        deliver = item.to_command("deliver")
        yield Offer("deliver", "Deliver", "message", deliver, "enter", shortcut="node")
        yield Offer("drop", "Drop", "message", item.to_command("drop"), "x", shortcut="drop")
        if item.fate != "held":
            yield Offer("hold", "Hold", "message", item.to_command("hold"), "h", shortcut="hold")
    elif item is not None:
        fire = steps.state.fire_timer_command(steps.selected - len(steps.state.messages))
        yield Offer("fire", "Fire", "message", fire, "enter", shortcut="node")
    if steps.state.steps:
        undo = StepCommand("back")
        yield Offer("undo step", "Undo step", "steps", undo, "bksp", shortcut="return")
    yield Offer("run", "Run", "steps", StepCommand("run"), "space", shortcut="freeze")
