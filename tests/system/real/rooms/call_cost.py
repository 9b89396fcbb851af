"""Measures the cost of a room call on one real node, for one or more checkouts (Linux only).

    python -m tests.system.real.rooms.call_cost [CHECKOUT...]

One client makes sequential calls over one HTTP connection. The rounds alternate between the
checkouts. CPU time is that of the node and its child processes, from /proc.
"""

from __future__ import annotations

import json
import subprocess
import sys
from collections import defaultdict
from collections.abc import Iterator
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from time import perf_counter

ROUNDS = 7
CALLS = 2_000
ROOMS = """
from cluster.node.rooms.json_room import JsonRoom

class Counter(JsonRoom):
    name = "counter"

    def handle_call(self, state, message, room):
        state["calls"] = state.get("calls", 0) + 1
        return state["calls"]
"""
CASES = (
    ("counter", "memory", b"{}"),
    ("counter", "checkpoint", b"{}"),
    ("quiz", "memory", b'{"scores": {}}'),
)


def cpu_us(pid: int) -> float:
    total = 0.0
    for task in Path(f"/proc/{pid}/task").iterdir():
        total += int((task / "schedstat").read_text().split()[0]) / 1e3
        total += sum(cpu_us(int(child)) for child in (task / "children").read_text().split())
    return total


def post(connection: HTTPConnection, path: str, body: bytes) -> float:
    """Send a request, and return its latency in microseconds."""
    began = perf_counter()
    connection.request("POST", path, body)
    response = connection.getresponse()
    content = response.read()
    assert response.status < 300, content
    return (perf_counter() - began) * 1e6


def measure(checkout: str, directory: Path) -> Iterator[tuple[str, float, float]]:
    """Yield the name, the median latency and the CPU time per call of each case."""
    (directory / "rooms.py").write_text(ROOMS)
    command = [sys.executable, "-m", "cluster", "--name=n1", "--replicas=1", "--exit-on-eof"]
    command += [f"--data={directory}/data", f"--rooms={directory}/rooms.py"]
    with subprocess.Popen(
        command, cwd=checkout, stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as node:
        assert node.stdout is not None
        with closing(HTTPConnection(json.loads(node.stdout.readline())["window"])) as connection:
            for kind, keep, message in CASES:
                path = f"/rooms/{kind}-{keep}"
                post(connection, f"{path}?act=open&behaviour={kind}&keep={keep}", b"{}")
                before = cpu_us(node.pid)
                latency = median(post(connection, path, message) for _ in range(CALLS))
                yield f"{kind}, keep={keep}", latency, (cpu_us(node.pid) - before) / CALLS
        node.kill()


def main() -> None:
    results: dict[tuple[str, str], list[tuple[float, float]]] = defaultdict(list)
    for _ in range(ROUNDS):
        for checkout in sys.argv[1:] or ["."]:
            with TemporaryDirectory() as directory:
                for case, latency, cpu in measure(checkout, Path(directory)):
                    results[case, checkout].append((latency, cpu))
    for (case, checkout), rounds in sorted(results.items()):
        latencies, cpus = zip(*rounds, strict=True)
        cpu = f"{median(cpus):.0f} us ({min(cpus):.0f} to {max(cpus):.0f})"
        sys.stdout.write(f"{case}, {checkout}: latency {median(latencies):.0f} us, CPU {cpu}\n")


if __name__ == "__main__":
    main()
