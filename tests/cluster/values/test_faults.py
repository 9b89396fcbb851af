"""Tests that the fault table covers every fault kind and command."""

from typing import get_args

from cluster.values.faults import BY_ORDER, FAULTS, ORDERS, FaultKind


def test_every_fault_has_a_row_and_an_inverse() -> None:
    assert set(FAULTS) == set(get_args(FaultKind))
    assert {fault.inverse for fault in FAULTS.values()} <= set(FAULTS)


def test_every_fault_command_except_undo_and_reconnect_maps_to_a_fault() -> None:
    assert set(ORDERS) - {"undo", "reconnect"} <= set(BY_ORDER)
