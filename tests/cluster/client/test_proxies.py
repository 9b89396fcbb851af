"""Tests of the client behind a simulated proxy. `tests/system/real/test_nginx.py` uses a real proxy."""

from __future__ import annotations

from collections.abc import Callable

import pytest

import masterless
from cluster.client.network.transport import Transport
from cluster.client.protocol import HttpReply, Request

Forward = Callable[[], HttpReply]
NO_MASTER = HttpReply(503, {"Server": "nginx"}, b'{"error": "no master", "detail": "not written"}')


class Proxy(Transport):
    """A transport that passes each request to the next of its `faults`, and afterwards forwards it."""

    def __init__(self, *faults: Callable[[Forward], HttpReply], retry_for: float = 5) -> None:
        super().__init__(1)
        self.direct = masterless.Simulation(3, seed=1, architecture="majority").client(retry_for=20)
        self.direct.put("k", "old")
        self._inner = self.direct._transport
        self._faults = list(faults)
        self.client = masterless.Client("n1:1", transport=self, retry_for=retry_for)

    def now(self) -> float:
        return self._inner.now()

    def sleep(self, seconds: float) -> None:
        self._inner.sleep(seconds)

    def send(self, address: str, request: Request) -> HttpReply:
        def forward() -> HttpReply:
            return self._inner.send(address, request)

        return self._faults.pop(0)(forward) if self._faults else forward()


def error_page(status: int) -> Callable[[Forward], HttpReply]:
    return lambda _forward: HttpReply(status, {}, b"<html>No server is available</html>")


def repeat(forward: Forward) -> HttpReply:
    forward()
    return forward()


def repeat_on_a_node_without_a_master(forward: Forward) -> HttpReply:
    forward()
    return NO_MASTER


@pytest.mark.slow
@pytest.mark.parametrize("status", [502, 503, 504])
def test_error_of_a_proxy_is_retried_only_if_that_is_safe(status: int) -> None:
    page = error_page(status)
    assert Proxy(page, page).client.get("k").text == "old"
    assert not Proxy(page).client.put("k", "new").missed_read_quorum
    assert Proxy(page).client.put("seat", "ada", if_absent=True).siblings == 1
    with pytest.raises(masterless.OutcomeUnknownError) as raised:
        Proxy(page).client.increment("count")
    assert raised.value.kind == "unavailable"


def test_repeated_conditional_write_succeeds() -> None:
    proxy = Proxy(repeat, repeat, repeat)
    created = proxy.client.put("seat", "ada", if_absent=True)
    changed = proxy.client.put("seat", "bob", context=created.context, if_unchanged=True)
    proxy.client.delete("seat", context=changed.context, if_unchanged=True)
    assert not proxy.direct.get("seat")


def test_refusal_of_a_repeat_is_not_reported_as_not_written() -> None:
    proxy = Proxy(repeat_on_a_node_without_a_master, retry_for=0)
    with pytest.raises(masterless.OutcomeUnknownError):
        proxy.client.put("seat", "ada", if_absent=True)
    assert proxy.direct.get("seat").text == "ada"
