"""Tests that the fault table covers every fault kind and command."""

from typing import get_args

from cluster.values.faults import BY_ORDER, FAULTS, ORDERS, FaultKind


def test_every_kind_and_every_command_has_a_row() -> None:
    assert set(FAULTS) == set(get_args(FaultKind))
    assert set(ORDERS) == set(BY_ORDER)


def test_every_setting_has_a_repair_and_its_texts() -> None:
    for row in FAULTS.values():
        if row.is_setting:
            assert row.repair in BY_ORDER, row.kind
            assert all((row.noun, row.repair_summary, row.repair_offer, row.card)), row.kind
