"""Tests of the validation of room and behaviour names."""

from __future__ import annotations

import msgspec
import pytest

from cluster.values.rooms import BehaviourName, RoomName


@pytest.mark.parametrize("name", ["room-7", "7", "a.b~c_D", "-", "x" * 64])
def test_valid_room_name_is_accepted(name: str) -> None:
    assert msgspec.convert(name, RoomName) == name


@pytest.mark.parametrize(
    "name", ["", ".", "..", ".hidden", "a b", "a/b", "ä", "room-7\n", "x" * 65]
)
def test_invalid_room_name_is_rejected(name: str) -> None:
    with pytest.raises(msgspec.ValidationError):
        msgspec.convert(name, RoomName)


@pytest.mark.parametrize("name", ["", "Quiz", "quiz\n", "q" * 33])
def test_invalid_behaviour_name_is_rejected(name: str) -> None:
    with pytest.raises(msgspec.ValidationError):
        msgspec.convert(name, BehaviourName)
