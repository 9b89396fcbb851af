"""Tests of crashes, reopening and remote event feeds of rooms (stateful actors) on three real
nodes.
"""

from __future__ import annotations

import asyncio
import json
from typing import Any

import aiohttp
import pytest

from cluster.api.http_client import HttpApiClient
from cluster.values.members import Address
from tests.cli.test_cluster import nodes, run, run_json

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.xdist_group("real")]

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
        said = [reply.status for reply in await asyncio.gather(*crashes)]
        # The room may exceed its restart limit three times. The fourth time, it is marked as
        # failed.
        assert sorted(said) == [409] * 24 + [500] * 16
        scores = await client.send("POST", "/rooms/poisoned", body=body(scores={}))
        assert (scores.status, scores.json()["error"]) == (409, "given up")
    found = run_json("rooms", at)
    assert found["failed"] == ["poisoned"]
    assert run("rooms", at).returncode == 1
    refused = run("room", at, "poisoned")
    assert refused.returncode == 1
    assert b"poisoned" in refused.stderr
    opened = run("room", at, "poisoned", "open")
    assert opened.returncode == 0
    again = run("room", at, "poisoned", "open")
    assert again.returncode == 0
    assert again.stderr != opened.stderr, "only the first call revives the room"
    assert run_json("rooms", at)["failed"] == []
    assert run("rooms", at).returncode == 0


async def test_room_feed_works_from_a_node_that_does_not_run_the_room(
    nodes: list[dict[str, Any]],
) -> None:
    windows = {node["name"]: node["window"] for node in nodes}
    async with (
        HttpApiClient(Address(nodes[0]["window"])) as client,
        aiohttp.ClientSession() as session,
    ):
        opened = await client.send("POST", "/rooms/watched?act=open")
        assert opened.status == 201
        elsewhere = next(name for name in windows if name != opened.json()["node"])
        feed = f"http://{windows[elsewhere]}/rooms/watched/feed"
        async with session.ws_connect(feed) as socket:
            number, first = await heard_to_ask(client, socket)
            answer = {"player": "ada", "question": number, "choice": 1}
            await client.send("POST", "/rooms/watched", body=body(answer=answer))
            told = [first, await heard(socket), await heard(socket)]
            # After a live migration, the same subscriber receives events from the new node.
            async with HttpApiClient(Address(windows[opened.json()["node"]])) as runner:
                await runner.drain()
            async with asyncio.timeout(20):
                while (moved := await scores(client)) == opened.json()["node"]:
                    pass
            # The new node broadcasts until it learns which nodes have subscribers.
            after = {**QUESTION, "number": number + 1}
            await client.send("POST", "/rooms/watched", body=body(ask=after))
            told.append(await heard(socket))
            async with HttpApiClient(Address(windows[opened.json()["node"]])) as runner:
                await runner.drain(on=False)
    home = opened.json()["node"]
    assert [event["node"] for event in told] == [home, home, home, moved]
    events = [event["event"] for event in told]
    assert [list(event) for event in events] == [["asked"], ["answered"], ["closed"], ["asked"]]
    assert events[2]["closed"] == {"number": number, "right": 1, "scores": {"ada": 10}}
    assert events[3]["asked"]["number"] == number + 1


async def heard_to_ask(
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
                    while "asked" not in (event := await heard(socket))["event"]:
                        pass
            except TimeoutError:
                continue
            return number, event


async def heard(socket: aiohttp.ClientWebSocketResponse) -> Any:
    return json.loads(await asyncio.wait_for(socket.receive_str(), 20))


async def scores(client: HttpApiClient) -> str:
    """Request the scores, and return the node that responded."""
    reply = await client.send("POST", "/rooms/watched", body=body(scores={}))
    assert reply.json()["scores"] == {"ada": 10}
    return reply.headers["X-Masterless-Room-Node"]
