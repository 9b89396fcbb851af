"""Tests that a node's exit status distinguishes the failures that a restart can resolve."""

from __future__ import annotations

import pytest

from cluster.protocol.effects import Halt
from cluster.runtime.exit_status import exit_status_of
from cluster.runtime.network.addresses import BindError
from cluster.runtime.options import InvalidOptionsError
from cluster.runtime.storage.datadir import StoreError


@pytest.mark.parametrize(
    ("cause", "status"),
    [
        (Halt("", failed=False, kind="stopped"), 0),
        (Halt("", failed=False, kind="left"), 0),
        (Halt("", failed=True), 1),
        (Halt("", failed=True, kind="old-version"), 1),
        (Halt("", failed=True, kind="name-taken"), 78),
        (Halt("", failed=True, kind="forgotten"), 78),
        (Halt("", failed=True, kind="older-copy"), 78),
        (StoreError(kind="older-copy"), 1),
        (StoreError(kind="disk-full"), 1),
        (StoreError(kind="other-node"), 78),
        (StoreError(kind="store-damaged"), 78),
        (BindError(kind="unknown-host"), 1),
        (InvalidOptionsError(), 2),
    ],
)
def test_exit_status_follows_the_kind(cause: Halt | Exception, status: int) -> None:
    assert exit_status_of(cause) == status
