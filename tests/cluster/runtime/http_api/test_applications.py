"""Tests that run user-defined actors (rooms) on real nodes. They cover the example application from
the manual, and actors that contain bugs.
"""

from __future__ import annotations

import asyncio
import sys
from pathlib import Path

import pytest

from cluster.lab.cluster import Lab, LabOptions
from cluster.lab.lab_facts import LabFactEmitter
from cluster.runtime.http_api.http_client import LocalApiClient
from cluster.values.members import NodeId
from tests.cluster.client.support import ENVIRONMENT, examples
from tests.system.real.stage import stage

DOCS = Path(__file__).parents[4] / "docs"


@pytest.mark.real
@pytest.mark.slow
async def test_subscriber_example_prints_a_retained_message() -> None:
    (program,) = examples(DOCS / "applications/streams.md")
    async with stage(3) as on:
        address = on.lab.addresses()[0].http_address
        await LocalApiClient(address).send("POST", "/topics/show", body=b"question 7")
        follower = await asyncio.create_subprocess_exec(
            sys.executable, "-c", program, address, stdout=-1, env=ENVIRONMENT
        )
        assert follower.stdout is not None
        try:
            async with asyncio.timeout(20):
                assert await follower.stdout.readline() == b"question 7\n"
        finally:
            follower.kill()
            await follower.wait()


@pytest.mark.real
@pytest.mark.slow
async def test_shopping_list_example_survives_a_node_failure() -> None:
    file = DOCS / "examples/shopping_list.py"
    async with stage(3) as on:
        windows = ",".join(each.http_address for each in on.lab.addresses())

        async def shop(*words: str) -> str:
            process = await asyncio.create_subprocess_exec(
                sys.executable, str(file), windows, *words, stdout=-1, stderr=-1, env=ENVIRONMENT
            )
            out, err = await process.communicate()
            assert (process.returncode, err) == (0, b"")
            return out.decode()

        follower = await asyncio.create_subprocess_exec(
            sys.executable, str(file), windows, "follow", stdout=-1, env=ENVIRONMENT
        )
        assert follower.stdout is not None
        try:
            for item in ("milk", "Käse"):
                await shop("want", item)
            await on.lab.apply("kill", NodeId("n1"))
            await shop("want", "tea")
            await shop("buy", "milk")
            assert await shop("list") == "Käse\ntea\n"
            async with asyncio.timeout(20):
                printed = [(await follower.stdout.readline()).decode() for _ in range(4)]
            assert printed == ["want milk\n", "want Käse\n", "want tea\n", "buy milk\n"]
        finally:
            follower.kill()
            await follower.wait()


@pytest.mark.real
@pytest.mark.slow
async def test_room_that_prints_a_lot_or_loops_forever_does_not_block_the_node(
    tmp_path: Path,
) -> None:
    file = tmp_path / "loud.py"
    file.write_text(
        "from cluster.node.rooms.json_room import JsonRoom\n"
        "class Loud(JsonRoom):\n"
        "    name = 'loud'\n"
        "    def handle_call(self, state, message, room):\n"
        "        while not message: pass\n"
        "        print('x' * message)\n"
        "        return message\n"
        "print('loaded')\n"
    )
    lab = Lab(LabOptions(nodes=1, rooms=str(file)), LabFactEmitter(lambda _fact: None))
    try:
        await lab.start()
        node = LocalApiClient(lab.addresses()[0].http_address)
        opened = await node.send("POST", "/rooms/a?act=open&behaviour=loud")
        assert opened.status == 201
        for _ in range(3):
            assert (await node.send("POST", "/rooms/a", body=b"100000")).body == b"100000"
        endless = await node.send("POST", "/rooms/a", body=b"0")
        assert (endless.status, b"(line 5 of loud.py)" in endless.body) == (500, True)
        assert (await node.send("POST", "/rooms/a", body=b"1")).body == b"1"
    finally:
        await lab.stop()
