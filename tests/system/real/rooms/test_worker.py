"""Tests that a real node survives crashes and hangs in user-defined actors (rooms), which it runs
in a separate worker process.
"""

from __future__ import annotations

import asyncio
import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Generator, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from hashlib import sha256
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

import pytest

from cluster.config import DEMO
from cluster.runtime.rooms.files import RoomFileError
from cluster.runtime.rooms.host import RoomHost

pytestmark = [pytest.mark.real]

ROOT = Path(__file__).parents[4]
ROOMS = """
import ctypes, os, re, signal, subprocess, sys, time
from pathlib import Path
from masterless import JsonRoom

assert not Path(__file__).with_name("broken").exists()

class Scripted(JsonRoom):
    name = "scripted"

    def init(self, state, argument, room):
        exec(argument.get("init", ""))
        state.update(argument, calls=0)

    def awake(self, state, room):
        exec(state.get("awake", ""))

    def handle_info(self, state, word, room):
        exec(word)

    def handle_call(self, state, message, room):
        state["calls"] += 1
        exec(message.get("run", ""), globals())
        return {"calls": state["calls"], "pid": os.getpid(), "child": globals().get("child")}
"""
SWALLOWING_LOOP = "while True:\n try:\n  while True: time.sleep(0.05)\n except: pass"


class Node:
    def __init__(self, process: subprocess.Popen[bytes], directory: Path) -> None:
        assert process.stdout is not None
        self.process = process
        self.directory = directory
        self.address: str = json.loads(process.stdout.readline())["window"]

    def request(self, method: str, path: str, body: object = None) -> tuple[int, Any]:
        with closing(HTTPConnection(self.address, timeout=10)) as connection:
            connection.request(method, path, None if body is None else json.dumps(body))
            response = connection.getresponse()
            return response.status, json.loads(response.read())

    def open(self, room: str, keep: str = "checkpoint", **state: str) -> int:
        return self.request(
            "POST", f"/rooms/{room}?act=open&behaviour=scripted&keep={keep}", state
        )[0]

    def call(self, room: str, code: str = "") -> Any:
        return self.request("POST", f"/rooms/{room}", {"run": code})[1]

    def log(self) -> str:
        return (self.directory / "log").read_text()

    def room_code(self) -> dict[str, Any]:
        return self.request("GET", "/snapshot")[1]["payload"]["room_code"]


@contextmanager
def run_node(directory: Path) -> Generator[Node]:
    (directory / "rooms.py").write_text(ROOMS)
    command = [sys.executable, "-m", "cluster", "--name=n1", "--replicas=1", "--exit-on-eof"]
    command += [
        f"--data={directory}/data",
        f"--log={directory}/log",
        f"--rooms={directory}/rooms.py",
    ]
    with subprocess.Popen(
        command, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL
    ) as process:
        try:
            yield Node(process, directory)
        finally:
            process.kill()


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    with run_node(tmp_path_factory.mktemp("worker")) as running:
        yield running


def wait_until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.05)


def is_running(pid: int) -> bool:
    state = subprocess.run(["ps", "-o", "stat=", "-p", str(pid)], capture_output=True, check=False)
    return state.stdout.strip()[:1] not in (b"", b"Z")


FAULTS = {
    "loop": "while True: pass",
    "bare-except": SWALLOWING_LOOP,
    "finally": f"try: time.sleep(99)\nfinally: exec({SWALLOWING_LOOP!r})",
    "power": "10 ** 10 ** 9",
    "regex": "re.match('(a+)+$', 'a' * 99 + 'b')",
    "read": "signal.signal(signal.SIGALRM, signal.SIG_IGN); os.read(os.pipe()[0], 1)",
    "exit": "os._exit(0)",
    "segfault": "ctypes.string_at(0)",
    "stop": "os.kill(os.getpid(), signal.SIGSTOP)",
    "memory": "leak = []\nwhile True: leak.append(bytearray(50_000_000))",
    "flood": "while True: os.write(1, b'x\\n' * 10_000)",
    "socket": "os.write(int(sys.argv[1]), b'garbage')",
    "endless-str": "class E(Exception):\n def __str__(self):\n  while True: pass\nraise E",
}


@pytest.mark.slow
@pytest.mark.parametrize("fault", FAULTS)
def test_a_fault_fails_one_call_and_loses_no_state(node: Node, fault: str) -> None:
    bystander = f"beside-{fault}"
    assert (node.open(fault), node.open(bystander, "memory")) == (201, 201)
    assert (node.call(fault)["calls"], node.call(bystander)["calls"]) == (1, 1)
    assert node.call(fault, FAULTS[fault])["error"] == "crashed"
    assert (node.call(fault)["calls"], node.call(bystander)["calls"]) == (2, 2)


@pytest.mark.slow
@pytest.mark.smoke
@pytest.mark.skipif(sys.platform != "linux", reason="Only Linux enforces the limit.")
def test_the_memory_of_the_worker_is_limited(node: Node) -> None:
    node.open("large")
    assert "MemoryError" in node.call("large", "bytes(2 << 30)")["detail"]


def test_the_node_serves_while_a_callback_hangs(node: Node) -> None:
    node.open("hangs")
    started = node.directory / "started"
    with ThreadPoolExecutor(1) as pool:
        call = pool.submit(node.call, "hangs", f"Path({str(started)!r}).touch()\n{SWALLOWING_LOOP}")
        wait_until(started.exists)
        assert node.request("POST", "/rooms/quiz?act=open", {})[0] == 201
        assert not call.done()
        assert call.result()["error"] == "crashed"


@pytest.mark.parametrize("awake", ["os._exit(1)", "room.remind('os._exit(1)', 0)"])
@pytest.mark.slow
def test_a_room_that_keeps_killing_the_worker_is_quarantined(node: Node, awake: str) -> None:
    room = f"killer-{len(awake)}"
    assert node.open(room, awake=awake) == 201
    wait_until(lambda: room in node.room_code()["quarantined"])
    assert node.call(room)["error"] == "given up"
    [row] = [row for row in node.request("GET", "/rooms")[1]["rooms"] if row["room"] == room]
    assert (row["state"], row["error"]) == ("failed", "given up")
    assert str(DEMO.rooms.quarantine_stalls) in row["detail"]
    wait_until(
        lambda: any(room in line and row["detail"] in line for line in node.log().split("\n"))
    )
    listing = [sys.executable, "-m", "masterless", "rooms", node.address]
    assert subprocess.run(listing, cwd=ROOT, capture_output=True, check=False).returncode == 1


@pytest.mark.slow
@pytest.mark.smoke
def test_a_room_whose_init_kills_the_worker_is_not_opened(node: Node) -> None:
    assert node.open("unborn", init="os.abort()") == 500
    assert node.call("unborn")["error"] == "no such room"


@pytest.mark.slow
def test_an_idle_worker_that_dies_fails_no_call(node: Node) -> None:
    node.open("idle")
    pid = node.call("idle")["pid"]
    os.kill(pid, signal.SIGKILL)
    wait_until(lambda: not is_running(pid))
    assert node.call("idle")["calls"] == 2


@pytest.mark.slow
def test_output_goes_to_the_log_and_not_to_the_standard_output(tmp_path: Path) -> None:
    with run_node(tmp_path) as node:
        node.open("r")
        node.call("r", "print('from-print'); os.write(1, b'from-\\x1b-write\\n')")
        wait_until(lambda: "from-print" in node.log() and r"from-\x1b-write" in node.log())
        node.process.terminate()
        assert node.process.stdout is not None
        assert (node.process.stdout.read(), node.process.wait()) == (b"", 0)


@pytest.mark.slow
def test_a_replacement_imports_the_original_source_and_is_retried(tmp_path: Path) -> None:
    with run_node(tmp_path) as node:
        node.open("r")
        (tmp_path / "rooms.py").write_text("edited = = 1")
        (tmp_path / "broken").touch()
        node.call("r", "os._exit(1)")
        wait_until(lambda: node.room_code()["worker_error"])
        assert node.call("r")["error"] == "no worker"
        (tmp_path / "broken").unlink()
        wait_until(lambda: not node.room_code()["worker_error"])
        assert node.call("r")["calls"] == 1
        assert node.room_code()["digest"] == sha256(ROOMS.encode()).hexdigest()[:16]


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGTERM])
@pytest.mark.slow
def test_no_process_outlives_its_node(tmp_path: Path, number: int) -> None:
    with run_node(tmp_path) as node:
        node.open("r")
        reply = node.call("r", "child = os.spawnlp(os.P_NOWAIT, 'sleep', 'sleep', '60')")
        pids = [reply["pid"], reply["child"], os.getpgid(reply["pid"])]
        started = tmp_path / "started"
        code = f"Path({str(started)!r}).touch(); 10 ** 10 ** 9"
        with closing(HTTPConnection(node.address)) as connection:
            connection.request("POST", "/rooms/r", json.dumps({"run": code}))
            wait_until(started.exists)
            assert all(map(is_running, pids))
            node.process.send_signal(number)
            wait_until(lambda: not any(map(is_running, pids)))


@pytest.mark.parametrize(
    ("code", "kind"),
    [
        ("while True: pass", "rooms-timed-out"),
        ("import os; os._exit(0)", "worker-failed"),
        ("import ctypes; ctypes.string_at(0)", "worker-failed"),
        ("raise KeyboardInterrupt", "rooms-raised"),
        ("class E(BaseException):\n def __str__(self): 1 / 0\nraise E", "rooms-raised"),
    ],
)
@pytest.mark.slow
def test_a_fault_at_import_is_a_classified_error(tmp_path: Path, code: str, kind: str) -> None:
    file = tmp_path / "rooms.py"
    file.write_text(code)

    async def load() -> None:
        host = RoomHost(file, import_timeout_s=0.5 if kind == "rooms-timed-out" else 20)
        try:
            await host.load_rooms_file()
        finally:
            await host.close()

    with pytest.raises(RoomFileError) as raised:
        asyncio.run(load())
    assert raised.value.kind == kind
