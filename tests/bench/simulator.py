"""Measures the speed of the simulator on one core.

    python -m tests.bench.simulator [--runs 3] [--nodes 1000] [--only clients,judged,thousand]

Prints one JSON line per figure. All rates are per second of CPU time, so they don't depend on the
machine's load.

- `clients`: Seven nodes with the demo profile serve 200 operations per second, without observers.
  The baseline is a minimal event heap with one call per event, which is a lower bound for any
  simulator in Python.
- `judged`: The harshest fault schedule runs with every invariant, as in `masterless sim --check`.
- `thousand`: A converged cluster uses the lan profile. The figure is simulated seconds per second.
"""

from __future__ import annotations

import argparse
from collections.abc import Callable
from heapq import heappop, heappush
from statistics import median
from time import process_time

import msgspec

from cluster.config import DEMO, LAN, SECOND
from cluster.node.node import SavedState
from cluster.protocol.messages import GetRequest, PutRequest
from cluster.sim.options import options_from_seed
from cluster.sim.simulator import EPOCH_US, START, World
from cluster.sim.workers import reduce_gc_frequency
from cluster.values.members import MemberRecord, MemberState
from tests.bench.figures import figure
from tests.cluster.sim.trials import run_trial

MESSAGES_PER_S = 40_000
CLIENT_PERIOD_US = 5_000
PARTS = ("clients", "judged", "thousand")


def bare_heap(events: int = 1_000_000, waiting: int = 1_000) -> float:
    """Measure the baseline, a minimal event loop that pops callbacks from a heap. Return the number
    of events that it processes per second of CPU time.
    """
    now, order = 0, waiting

    def happen() -> None:
        nonlocal order
        order += 1
        heappush(
            heap, (now + order * 7_919 % waiting, order, happen)
        )  # Events are scheduled out of order, like packets.

    heap: list[tuple[int, int, Callable[[], None]]] = [(n, n, happen) for n in range(waiting)]
    began = process_time()
    for _ in range(events):
        now, _, action = heappop(heap)
        action()
    return events / (process_time() - began)


def with_clients(seed: int, virtual_s: int = 60) -> float:
    """Simulate a cluster with client load and no faults. Return the number of messages simulated
    per second of CPU time.
    """
    world = World(seed, DEMO)
    names = [f"n{i}" for i in range(1, 8)]
    for name in names:
        world.start(name, ("n1",) if name != "n1" else ())
    world.run(START + 5 * SECOND)
    rng = world.random.stream("clients")

    def ask() -> None:
        key = b"k%d" % rng.randrange(1_000)
        request = PutRequest(key, b"v") if rng.random() < 0.5 else GetRequest(key)
        world.ask(rng.choice(names), request, lambda _answer: None)
        world.after(CLIENT_PERIOD_US, ask)

    ask()
    before, began = world.delivered, process_time()
    world.run(world.now + virtual_s * SECOND)
    return (world.delivered - before) / (process_time() - began)


def judged(seed: int) -> float:
    """Simulate a cluster with the most severe fault schedule and all invariant checks enabled.
    Return the number of messages simulated per second of CPU time.
    """
    options = options_from_seed(seed, "hell", 60 * SECOND, 7)
    began = process_time()
    result = run_trial(options)
    return result.messages / (process_time() - began)


def many(nodes: int, virtual_s: int = 30) -> tuple[float, float]:
    """Simulate a large, stable cluster. Return the number of simulated seconds and the number of
    messages, both per second of CPU time.
    """
    world = World(1, LAN)
    epoch = START // EPOCH_US + 1
    hosts = [world.host(f"n{index}") for index in range(1, nodes + 1)]
    records = tuple(
        MemberRecord(h.name, epoch, 0, MemberState.ALIVE, h.address, h.http_address)
        for h in sorted(hosts, key=lambda h: h.name)
    )
    # Every node starts with the current incarnation of every member, so no node has to join.
    for host in hosts:
        known = tuple(record for record in records if record.name != host.name)
        names = tuple(record.name for record in records)
        memory = SavedState(known, names, tuple(range(LAN.ring.partitions)))
        host.disk.epoch = epoch - 1
        host.disk.durable.metas["memory"] = msgspec.msgpack.encode(memory)
        world.start(host.name)
    world.run(world.now + 60 * SECOND)
    views = {host.node.members.digest() for host in hosts if host.node is not None}
    assert len(views) == 1, "the members must agree while nothing happens"
    before, began = world.delivered, process_time()
    world.run(world.now + virtual_s * SECOND)
    took = process_time() - began
    return virtual_s / took, (world.delivered - before) / took


def main() -> int:
    """Run the benchmark and print its figures."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0] if __doc__ else "")
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--nodes", type=int, default=1_000)
    parser.add_argument("--only", default=",".join(PARTS), metavar="PARTS")
    args = parser.parse_args()
    parts = args.only.split(",")
    reduce_gc_frequency()
    fine = True
    if "clients" in parts:
        pairs = [(with_clients(seed), bare_heap()) for seed in range(args.runs)]
        rates = [rate for rate, _ in pairs]
        figure("clients", rates, "messages/s")
        ratios = [rate / least for rate, least in pairs]
        figure("simulated messages per second relative to a minimal event heap", ratios, "times")
        fine = median(rates) >= MESSAGES_PER_S
    if "judged" in parts:
        figure("judged", [judged(seed) for seed in range(args.runs)], "messages/s")
    if "thousand" in parts:
        pace, busy = many(args.nodes)
        figure(f"{args.nodes} nodes", [pace], "virtual seconds per second")
        figure(f"{args.nodes} nodes", [busy], "messages/s")
        fine &= pace > 1
    return 0 if fine else 1


if __name__ == "__main__":
    raise SystemExit(main())
