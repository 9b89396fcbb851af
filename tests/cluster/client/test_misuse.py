"""Tests that an invalid call to the public API raises a descriptive error before any I/O."""

from __future__ import annotations

import asyncio
import math
from typing import Any

import pytest

import masterless
from masterless import AsyncClient, Client, JsonRoom, LocalCluster, RequestError, Simulation
from tests.cluster.client.support import refusing_address


class First(JsonRoom):
    name = "same"


class Second(JsonRoom):
    name = "same"


@pytest.mark.parametrize("client_class", [Client, AsyncClient])
@pytest.mark.parametrize(
    ("name", "value", "error"),
    [
        ("addresses", 8000, TypeError),
        ("timeout", None, TypeError),
        ("timeout", "3", TypeError),
        ("timeout", 0, ValueError),
        ("timeout", math.inf, ValueError),
        ("retry_for", None, TypeError),
        ("retry_for", math.nan, ValueError),
        ("token", b"secret", TypeError),
        ("token", "secret\n", ValueError),
        ("token", "secretж", ValueError),
    ],
)
def test_client_rejects_invalid_option(
    client_class: Any, name: str, value: Any, error: Any
) -> None:
    with pytest.raises(error, match=name) as raised:
        client_class(**{"addresses": "127.0.0.1:1", name: value})
    assert "secret" not in str(raised.value)


@pytest.mark.parametrize(
    ("method", "arguments", "options", "error", "name"),
    [
        ("get", (1,), {}, TypeError, "key"),
        ("call_room", (None, {}), {}, TypeError, "room name"),
        ("publish", (1, "v"), {}, TypeError, "topic"),
        ("update", ("k", "map", None), {}, TypeError, "change"),
        ("put", ("k", "v"), {"context": 5}, TypeError, "context"),
        ("delete", ("k",), {"context": "a\r\nb"}, ValueError, "context"),
        ("put", ("k", "v"), {"content_type": "ж"}, ValueError, "content_type"),
        ("subscribe", ("t",), {"timeout": -1}, ValueError, "timeout"),
    ],
)
async def test_request_rejects_invalid_argument(
    method: str, arguments: tuple[Any, ...], options: dict[str, Any], error: Any, name: str
) -> None:
    with refusing_address() as address:
        with Client(address) as client, pytest.raises(error, match=name):
            getattr(client, method)(*arguments, **options)
        async with AsyncClient(address) as async_client:
            with pytest.raises(error, match=name):
                await getattr(async_client, method)(*arguments, **options)


@pytest.mark.parametrize(
    ("function", "name", "value", "error"),
    [
        (LocalCluster, "nodes", 2.5, TypeError),
        (LocalCluster, "architecture", "raft", ValueError),
        (LocalCluster, "rooms", [First], TypeError),
        (Simulation, "nodes", "3", TypeError),
        (Simulation, "architecture", "raft", ValueError),
        (Simulation, "config", {}, TypeError),
        (Simulation, "on_fact", [], TypeError),
        (Simulation, "rooms", "rooms.py", TypeError),
        (Simulation, "rooms", First, TypeError),
        (Simulation, "rooms", [First()], TypeError),
        (Simulation, "rooms", [First, Second], ValueError),
        (masterless.inspect, "addresses", None, TypeError),
        (masterless.inspect, "addresses", [("127.0.0.1", 1)], TypeError),
        (masterless.Recording, "path", None, TypeError),
    ],
)
def test_invalid_argument_is_named(function: Any, name: str, value: Any, error: Any) -> None:
    with pytest.raises(error, match=name[:4]):
        function(**{name: value})


@pytest.mark.parametrize("seconds", [-5, math.nan, math.inf])
def test_invalid_duration_leaves_the_simulated_clock_unchanged(seconds: float) -> None:
    simulation = Simulation(1)
    before = simulation.now
    with pytest.raises(ValueError):  # noqa: PT011
        simulation.run(seconds)
    assert simulation.now == before


def test_closed_client_sends_nothing() -> None:
    with refusing_address() as address:
        for client in (Client(address), Simulation(1).client()):
            client.close()
            for method in (client.increment, client.subscribe):
                with pytest.raises(RuntimeError):
                    method("k")


def test_async_client_rejects_a_second_event_loop() -> None:
    with refusing_address() as address, asyncio.Runner() as first:
        client = AsyncClient(address)
        with pytest.raises(RequestError):
            first.run(client.get("k"))
        with pytest.raises(RuntimeError, match="another event loop"):
            asyncio.run(client.increment("k"))
        first.run(client.close())
