"""The functions of the CRDT modules, most of which are now methods of the CRDT classes."""

from __future__ import annotations

from typing import Any, Final

from cluster.values import crdt
from cluster.values.crdt import (
    AddWinsSet,
    Counter,
    CounterAdd,
    CounterEntries,
    Dot,
    FieldMap,
    Lww,
    LwwSet,
    Members,
    Register,
    RegisterEntries,
    RegisterSet,
    Scalar,
)

EMPTY_COUNTER: Final = Counter({}, crdt.NO_DOTS)
EMPTY_SET: Final = AddWinsSet({}, crdt.NO_DOTS)
EMPTY_MAP: Final = FieldMap({}, {}, {}, crdt.NO_DOTS)
EMPTY_REGISTER: Final = Register({}, crdt.NO_DOTS)
EMPTY_LWW: Final = Lww()


def delta(state: AddWinsSet | FieldMap, update: Any, dot: Dot) -> AddWinsSet | FieldMap:
    return state.delta(update, dot)


def types_of(state: FieldMap, name: str) -> list[str]:
    return state.field_types(name)


def set_elements(members: Members) -> list[Scalar]:
    return AddWinsSet(members, crdt.NO_DOTS).json_value()


def counter_delta(state: Counter, amount: int, dot: Dot) -> Counter:
    return state.delta(CounterAdd(amount), dot)


def counter_apply(state: Counter, amount: int, dot: Dot) -> Counter:
    return state.join(counter_delta(state, amount, dot))


def counter_total(entries: CounterEntries) -> int:
    return sum(entries.values())


def lww_apply(state: Lww, value: Scalar, dot: Dot, at: int) -> crdt.CrdtState:
    return crdt.apply_update(state, LwwSet(value), dot, at)


def register_delta(state: Register, value: Scalar, dot: Dot) -> Register:
    return state.delta(RegisterSet(value), dot)


def register_apply(state: Register, value: Scalar, dot: Dot) -> Register:
    return state.join(register_delta(state, value, dot))


def register_values(entries: RegisterEntries) -> list[Scalar]:
    return Register(entries, crdt.NO_DOTS).json_value()
