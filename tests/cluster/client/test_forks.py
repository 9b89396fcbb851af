"""Tests that a forked process can use inherited clients and clusters without affecting its parent."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.cluster.client.support import run_python

pytestmark = [pytest.mark.real, pytest.mark.slow]

PRELUDE = """\
import asyncio, multiprocessing, os, signal, sys, threading, time, warnings
import masterless

warnings.simplefilter("ignore", DeprecationWarning)  # Python 3.12 warns about forks with threads.

def in_child(function):
    if (pid := os.fork()) == 0:
        signal.alarm(60)
        function()
        sys.exit()  # A normal exit runs all finalizers.
    assert os.waitpid(pid, 0)[1] == 0

cluster = masterless.LocalCluster(2)
client = cluster.client("n1")
client.put("key", "value")
"""

PROGRAMS = {
    "pool": """
def read(number):
    return client.get(f"key{number}").text

for number in range(400):
    client.put(f"key{number}", str(number))
with multiprocessing.get_context("fork").Pool(4) as pool:
    assert pool.map(read, range(400)) == [str(number) for number in range(400)]
""",
    "request in another thread": """
cluster.pause("n1")
results = []
reader = threading.Thread(target=lambda: results.append(client.get("key").text))
reader.start()
reader.join(0.3)
in_child(client.close)
cluster.resume("n1")
reader.join()
assert results == ["value"]
""",
    "subscription in another thread": """
def read_in_child():
    while True:
        client.publish("topic", "from the child")
        try:
            assert next(news).gap
            break
        except TimeoutError:
            pass
    news.close()

def read_in_parent():
    while not received or received[-1].text != "end":
        try:
            received.append(next(news))
        except TimeoutError:
            pass

received = []
with client.subscribe("topic", timeout=0.5) as news:
    reader = threading.Thread(target=read_in_parent, daemon=True)
    reader.start()
    in_child(news.close)
    in_child(read_in_child)
    client.publish("topic", "end")
    reader.join(20)
assert [received[0].text, received[-1].text] == ["from the child", "end"]
assert not any(message.gap for message in received)
""",
    "async client": """
async def use(text):
    await shared.put(text, text)
    assert (await shared.get(text)).text == text
    await shared.publish("topic", text)
    while (message := await anext(news)).text != text:
        pass
    return message

async def close():
    await news.close()
    await shared.close()

async def use_in_child():
    await use("child")
    await close()

def run(action):
    asyncio.run(action())
    os.dup2(os.open(os.devnull, os.O_WRONLY), 2)  # aiohttp warns about the parent's open session.

shared = cluster.async_client("n1", timeout=3)
news = shared.subscribe("topic", history=True, timeout=10)
loop = asyncio.new_event_loop()
loop.run_until_complete(use("before"))
for action in (use_in_child, close, lambda: asyncio.sleep(0)):
    in_child(lambda: run(action))
assert not loop.run_until_complete(use("after")).gap
loop.run_until_complete(close())
loop.close()
""",
    "local cluster": """
def use_cluster():
    assert cluster.client().get("key").text == "value"
    try:
        cluster.kill("n1")
    except masterless.ClusterError as error:
        assert error.kind == "forked"
    else:
        raise AssertionError("the child killed a node")
    cluster.close()
    with masterless.LocalCluster(1) as own:
        assert not own.client().get("key")

in_child(use_cluster)
cluster.kill("n2")
cluster.start("n2")
cluster.wait_until_ready()
""",
    "child outlives the cluster": """
child = multiprocessing.get_context("fork").Process(target=time.sleep, args=(60,), daemon=True)
child.start()
root = cluster._lab.root
cluster.close()
deadline = time.monotonic() + 20
while root.exists():
    assert time.monotonic() < deadline, "the data directory remains"
    time.sleep(0.05)
sys.exit()
""",
    "simulation in another thread": """
simulation = masterless.Simulation(3)
runner = threading.Thread(target=simulation.run, args=(60,))
runner.start()
while simulation.now < 5:
    time.sleep(0.001)
in_child(lambda: simulation.client().put("key", "child"))
runner.join()
assert not simulation.client().get("key")
""",
}


@pytest.mark.parametrize("name", PROGRAMS)
def test_fork(name: str, tmp_path: Path) -> None:
    ending = 'assert client.get("key").text == "value"\n'
    (tmp_path / "program.py").write_text(PRELUDE + PROGRAMS[name] + ending)
    result = run_python(tmp_path / "program.py")
    assert (result.returncode, result.stderr) == (0, "")
