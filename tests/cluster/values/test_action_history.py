"""Tests which actions a history keeps."""

from __future__ import annotations

from cluster.config import SECOND
from cluster.values.action_history import ACTIONS_MAX, ActionHistory, ClusterSettings
from cluster.values.fault_actions import parse_fault, toggle_if_repeated
from cluster.values.fault_state import Cluster, FaultState
from cluster.values.key_requests import parse_request

NAMES = ClusterSettings().names


def history_of(*steps: str | int) -> ActionHistory:
    """Enter faults and requests one second apart. A number adds that many seconds."""
    history, state, now = ActionHistory(), FaultState(), 0
    for step in steps:
        now += SECOND * (step if isinstance(step, int) else 1)
        if step == "step":
            history = history.with_step(now)
        elif isinstance(step, str) and step.startswith("put"):
            history = history.with_request(now, parse_request(step), "saved")
        elif isinstance(step, str):
            processes = dict.fromkeys(NAMES, "running")
            processes |= {each.nodes[0]: "gone" for each in state.find(("kill",))}
            processes |= {each.nodes[0]: "paused" for each in state.find(("pause",))}
            request = toggle_if_repeated(parse_fault(step))
            state = state.after(state.plan(request, Cluster("simulator", processes, NAMES)))
            history = history.with_fault(now, request, NAMES, state)
    return history


def faults(history: ActionHistory) -> list[str]:
    return [fault.text for fault in history.faults]


def test_undo_and_a_repeated_command_become_their_repairs() -> None:
    history = history_of("pause n1", "pause n1", "kill n2", "undo", "cut n1 n2", "undo")
    assert faults(history) == ["pause n1", "resume n1", "kill n2", "start n2", "cut n1 n2", "undo"]


def test_the_first_fault_after_a_recovery_starts_a_new_history() -> None:
    history = history_of("kill n1", "put a 1", "start n1", "put a 2", 10, "kill n2")
    assert faults(history) == ["kill n2"]
    assert [sent.request.value for _, sent in history.writes] == ["2"]
    assert [write.value for write in history.earlier_writes] == ["1"]


def test_a_fault_soon_after_a_repair_or_during_a_fault_continues_the_history() -> None:
    assert len(history_of("kill n1", "start n1", 5, "kill n2").faults) == 3
    assert len(history_of("kill n1", 60, "kill n2").faults) == 2


def test_a_history_that_has_dropped_a_fault_is_incomplete_until_a_recovery() -> None:
    writes = ["put a 1"] * ACTIONS_MAX
    assert history_of(*writes, *writes, "kill n1").omission is None
    history = history_of("kill n1", *writes)
    assert (history.omission, len(history.actions)) == ("too-long", ACTIONS_MAX)
    assert history_of("kill n1", *writes, "start n1", 10, "kill n2").omission is None


def test_step_mode_makes_a_history_incomplete_until_a_recovery() -> None:
    assert history_of("kill n1", "step", 60, "kill n2").omission == "steps"
    assert history_of("step", 10, "kill n2").omission is None
