"""Tests that follow the advice for an update of a key that has another type."""

from __future__ import annotations

import pytest

from masterless import RequestError, Simulation


@pytest.mark.slow
@pytest.mark.parametrize("architecture", ["masterless", "failover", "majority"])
def test_plain_value_becomes_a_counter_after_a_delete(architecture) -> None:
    client = Simulation(3, architecture=architecture).client()
    client.put("visits", "41")
    with pytest.raises(RequestError, match=r"delete this key with the context .* discards"):
        client.increment("visits")
    client.delete("visits", context=client.get("visits").context)
    client.increment("visits")
    assert client.get("visits").value == b"1"
