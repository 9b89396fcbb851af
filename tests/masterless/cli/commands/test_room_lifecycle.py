"""Tests of rooms (stateful actors) on three real nodes: crashing, reopening, and subscribing to a
room's events through another node.
"""

from __future__ import annotations

import asyncio
import json
from typing import Any

import aiohttp
import pytest

from cluster.runtime.http_api.http_client import HttpApiClient
from cluster.values.members import Address
from tests.masterless.cli.test_cluster import nodes, run, run_json

pytestmark = [pytest.mark.real, pytest.mark.slow]

__all__ = ["nodes"]

QUESTION = {"number": 1, "question": "2+2?", "choices": ["3", "4"], "right": 1, "closes_ms": 2_000}


def body(**message: object) -> bytes:
    return json.dumps(message).encode()


async def test_crashing_room_is_marked_failed_and_can_be_reopened(
    nodes: list[dict[str, Any]],
) -> None:
    at = nodes[0]["window"]
    async with HttpApiClient(Address(at)) as client:
        await client.send("POST", "/rooms/poisoned?act=open&keep=memory")
        # Send concurrently, so that the messages queue and the room crashes after each restart.
        crashes = [client.send("POST", "/rooms/poisoned", body=body(crash={})) for _ in range(40)]
        statuses = [reply.status for reply in await asyncio.gather(*crashes)]
        # The room may exceed its restart limit three times. The fourth time, it is marked as
        # failed.
        assert sorted(statuses) == [409] * 24 + [500] * 16
        scores = await client.send("POST", "/rooms/poisoned", body=body(scores={}))
        assert (scores.status, scores.json()["error"]) == (409, "given up")
    found = run_json("rooms", at)
    assert found["failed"] == ["poisoned"]
    assert run("rooms", at).returncode == 1
    refused = run("room", at, "poisoned")
    assert refused.returncode == 1
    assert b"poisoned" in refused.stderr
    opened = run("room", at, "poisoned", "open", "--keep", "memory")
    assert opened.returncode == 0
    again = run("room", at, "poisoned", "open", "--keep", "memory")
    assert again.returncode == 0
    assert again.stderr != opened.stderr, "only the first call revives the room"
    assert run_json("rooms", at)["failed"] == []
    assert run("rooms", at).returncode == 0


async def test_room_feed_works_from_a_node_that_does_not_run_the_room(
    nodes: list[dict[str, Any]],
) -> None:
    http_addresses = {node["name"]: node["window"] for node in nodes}
    async with (
        HttpApiClient(Address(nodes[0]["window"])) as client,
        aiohttp.ClientSession() as session,
    ):
        opened = await client.send("POST", "/rooms/watched?act=open")
        assert opened.status == 201
        elsewhere = next(name for name in http_addresses if name != opened.json()["node"])
        feed = f"http://{http_addresses[elsewhere]}/rooms/watched/feed"
        async with session.ws_connect(feed) as socket:
            number, first = await ask_until_received(client, socket)
            answer = {"player": "ada", "question": number, "choice": 1}
            await client.send("POST", "/rooms/watched", body=body(answer=answer))
            received = [first, await receive_event(socket), await receive_event(socket)]
            # After a live migration, the same subscriber receives events from the new node.
            async with HttpApiClient(Address(http_addresses[opened.json()["node"]])) as runner:
                await runner.set_draining()
            async with asyncio.timeout(20):
                while (moved := await scores(client)) == opened.json()["node"]:
                    pass
            # The room's new host sends events to all nodes until it knows the subscribers.
            after = {**QUESTION, "number": number + 1}
            await client.send("POST", "/rooms/watched", body=body(ask=after))
            received.append(await receive_event(socket))
            async with HttpApiClient(Address(http_addresses[opened.json()["node"]])) as runner:
                await runner.set_draining(on=False)
    home = opened.json()["node"]
    assert [event["node"] for event in received] == [home, home, home, moved]
    events = [event["event"] for event in received]
    assert [list(event) for event in events] == [["asked"], ["answered"], ["closed"], ["asked"]]
    assert events[2]["closed"] == {"number": number, "right": 1, "scores": {"ada": 10}}
    assert events[3]["asked"]["number"] == number + 1


async def ask_until_received(
    client: HttpApiClient, socket: aiohttp.ClientWebSocketResponse
) -> tuple[int, Any]:
    """Post quiz questions until the subscriber receives one. Retries are needed because events are
    lost until the publishing node learns of the subscription.
    """
    async with asyncio.timeout(60):
        number = 0
        while True:
            number += 1
            asking = {**QUESTION, "number": number}
            await client.send("POST", "/rooms/watched", body=body(ask=asking))
            try:
                async with asyncio.timeout(5):  # The question closes after two seconds.
                    while "asked" not in (event := await receive_event(socket))["event"]:
                        pass
            except TimeoutError:
                continue
            return number, event


async def receive_event(socket: aiohttp.ClientWebSocketResponse) -> Any:
    return json.loads(await asyncio.wait_for(socket.receive_str(), 20))


async def scores(client: HttpApiClient) -> str:
    """Request the quiz scores, and return the name of the node that responded."""
    reply = await client.send("POST", "/rooms/watched", body=body(scores={}))
    assert reply.json()["scores"] == {"ada": 10}
    return reply.headers["X-Masterless-Room-Node"]
