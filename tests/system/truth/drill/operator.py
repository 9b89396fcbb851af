"""An operator who believes `--without` and follows the advice. Each attempt uses a copy of the cluster."""

from __future__ import annotations

import multiprocessing
import warnings
from collections.abc import Callable, Iterable, Iterator
from typing import Final, TypeVar

from cluster.observe.health.advice import AdviceStep, advice_steps
from cluster.observe.health.findings import assess_health
from cluster.values.members import NodeId
from tests.system.truth.data import Requests, key_per_partition
from tests.system.truth.drill.cluster import PARTITIONS, RESPONSE_S, SERVED, DrillCluster, Vantage

ROUNDS_MAX: Final = 4
"""Number of times that the operator reads the advice. A repair can reveal a further fault."""
T = TypeVar("T")


def in_copy(attempt: Callable[[], Iterable[T]]) -> list[T]:
    """Return the results of an attempt from a forked process, because a simulation can't be copied."""
    context = multiprocessing.get_context("fork")
    receiver, sender = context.Pipe(duplex=False)
    process = context.Process(target=lambda: sender.send(list(attempt())))
    with sender, warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)  # The child uses no other thread.
        process.start()
    with receiver:
        try:
            return receiver.recv()
        finally:
            process.join()


def stop_node(cluster: DrillCluster, name: NodeId) -> Iterator[NodeId]:
    """Stop a node, and yield the nodes through which requests fail after any failover."""
    cluster.do("kill", name)
    cluster.simulation.run(6)
    yield from (node for node, results in cluster.probe().items() if results != SERVED)


def follow_advice(cluster: DrillCluster, vantage: Vantage) -> Iterator[str]:
    """Follow the steps until none is left. They must restore the service, and lose only the writes
    of which they warned.
    """
    written = [Requests(cluster.world, name) for name in cluster.running]
    for each in written:
        each.write(f"kept {each.node}")
    cluster.simulation.run(RESPONSE_S)
    warned: set[NodeId] = set()
    for _ in range(ROUNDS_MAX):
        steps = advice_steps(cluster.view_from(vantage), cluster.now)
        repairs: list[tuple[str, ...]] = []
        for step in steps:
            warned.update(step.at_risk)
            found = [each for name in step.nodes for each in _repairs(cluster, step, name)]
            if step.action == "open-route":
                vantage = Vantage("all")
            elif step.action and not found:
                yield f"the step {step.action} does nothing for {step.nodes}"
            repairs += found
        if not any(step.action for step in steps):
            break
        for repair in dict.fromkeys(repairs):
            cluster.do(*repair)
        if vantage.kind == "own side" and not cluster.side:
            vantage = Vantage("all")
        if repairs:
            cluster.settle()
    yield from _remaining_harm(cluster, vantage, [w for w in written if w.node not in warned])


def _remaining_harm(cluster: DrillCluster, vantage: Vantage, kept: list[Requests]) -> Iterator[str]:
    report = assess_health(cluster.view_from(vantage), cluster.now)
    if any(alarm.next_step for alarm in report.alarms):
        return  # The simulator can't perform this step, such as restoring a backup.
    if failing := [name for name, results in cluster.probe().items() if results != SERVED]:
        yield f"requests through {failing} still fail after: {'; '.join(cluster.log[1:])}"
    for each in kept:
        if not _are_stored(cluster, each):
            yield f"the steps lost writes through {each.node} without a warning"


def _repairs(cluster: DrillCluster, step: AdviceStep, name: NodeId) -> Iterator[tuple[str, ...]]:
    """Yield what an operator finds to do for one node of a step."""
    host, action = cluster.world.host(name), step.action
    if action in ("check-network", "check-host", "restart") and cluster.side and host.node:
        yield ("heal",)
    if action in ("check-host", "restart") and host.node is None:
        yield "start", name
    if action in ("check-host", "resume") and host.paused:
        yield "resume", name
    if action == "repair-disk" and host.disk.full:
        yield "free", name
    if action == "repair-disk" and cluster.is_hung(name):
        yield "restart", name
    if action == "undo-drain" and cluster.is_drained(name):
        yield "undrain", name


def _are_stored(cluster: DrillCluster, requests: Requests) -> bool:
    keys = key_per_partition(f"kept {requests.node}", PARTITIONS)
    disks = [cluster.world.host(name).disk for name in cluster.running]
    return all(any(disk.record(p, keys[p]) for disk in disks) for p in requests.written)
