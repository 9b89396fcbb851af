"""Histories in which SIGTERM stops a whole simulated cluster twice, and only some nodes start again.

A history writes keys, stops all nodes, starts some, writes again, stops them, and starts others. It
then obeys `status`, and finally starts every node. A key is *hidden* while no running node has it on
disk. The disks are the judge of what `status` and the reads report.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial
from itertools import combinations, product
from random import Random
from typing import Any, NamedTuple

from cluster.config import SECOND
from cluster.observe.health.advice import advice_steps
from cluster.observe.health.advice_step import AdviceStep, applicable_steps
from cluster.protocol.inputs import Request, SnapshotQuery
from cluster.protocol.messages import GetRequest, PutRequest, ReadResponse, WriteResponse
from cluster.protocol.store.ring import partition_of
from masterless.cli.cluster_queries import ViewAndTime
from masterless.cli.http_requests import cluster_view
from tests.system.procedures.deployment import HOSTS, Setup
from tests.system.procedures.simulated import SimulatedDeployment, commands_in, run_with_json

PARTITIONS = 8
READ_PAUSES_S = (0.3, 0.7, 2, 3, 8)
"""The pauses before the reads that follow a start. Only `demo` removes dead nodes within their sum."""
OVERLAP_S = {"local": 0.05, "demo": 0.05, "lan": 0.1}
"""For each profile, a time after SIGTERM at which a node has announced its stop and still runs."""
STOPS = ("in-turn", "staggered", "together", "last-two-overlap", "two-leave-then-kill")
ENDINGS = (("in-turn", "non-holders"), ("kill", "non-holders"), ("in-turn", "bystanders"))
"""The second stop, and the nodes that start after it: all that lack the newest key, or only those
of them that didn't run when it was written.
"""


class Shutdown(SimulatedDeployment):
    """A healthy cluster with some keys, whose nodes stop on SIGTERM."""

    def __init__(self, size: int = 4, profile: str = "lan", replicas: int = 3) -> None:
        super().__init__(
            Setup(size=size, replicas=replicas, profile=profile, partitions=PARTITIONS)
        )
        self.keys: list[bytes] = []
        """The keys whose writes were acknowledged."""
        self.start(*self.names)
        self.sleep(8)
        self.try_writes("first")
        assert len(self.keys) == PARTITIONS

    def shut_down(self, how: str = "in-turn", *names: str) -> None:
        """Stop these nodes (default: all). After "last-two-overlap", two of them still run."""
        names = names or tuple(self.running())
        for index, name in enumerate(names):
            if how == "kill" or (how == "two-leave-then-kill" and index >= 2):
                self.kill(name)
                continue
            (self.world.leave if how == "leave" else self.world.stop)(name)
            if how == "staggered":
                self.sleep(OVERLAP_S[self.setup.profile])
            elif how != "together" and (how != "last-two-overlap" or index < len(names) - 2):
                self.wait_for_exit(name)
        if how == "last-two-overlap":
            self.sleep(OVERLAP_S[self.setup.profile])
            return
        for name in names:
            self.wait_for_exit(name)

    def failure(self, host: str) -> str:
        return super().failure(host) if self.world.host(host).halted else ""

    def restart(self, *names: str) -> None:
        """Start nodes at once. A node that is still stopping starts last."""
        for name in sorted(names, key=self.is_running):
            self.wait_for_exit(name)
            self.world.start(name, self.names)

    def _ask(self, requests: Sequence[tuple[str, Request]]) -> list[object]:
        responses: dict[int, object] = {}
        for index, (name, request) in enumerate(requests):
            self.world.ask(name, request, partial(responses.__setitem__, index))
        self.world.run_until(lambda: len(responses) == len(requests), 10 * SECOND)
        return [responses.get(index) for index in range(len(requests))]

    def try_writes(self, prefix: str) -> int:
        """Write new keys through the running nodes, and return how many were acknowledged."""
        running, before = self.running(), len(self.keys)
        keys = [f"{prefix}{number}".encode() for number in range(PARTITIONS)] if running else []
        puts = [(running[n % len(running)], PutRequest(key, b"v")) for n, key in enumerate(keys)]
        for key, response in zip(keys, self._ask(puts), strict=True):
            if isinstance(response, WriteResponse) and response.outcome == "ok":
                self.keys.append(key)
        return len(self.keys) - before

    def try_reads(self, keys: Sequence[bytes]) -> list[Any]:
        """Read the keys through every running node, and return the responses."""
        return self._ask([(name, GetRequest(key)) for key in keys for name in self.running()])

    def are_all_keys_readable(self) -> bool:
        responses = self.try_reads(self.keys)
        return all(isinstance(each, ReadResponse) and each.versions.siblings for each in responses)

    def holders(self, key: bytes) -> set[str]:
        disks = {name: self.world.host(name).disk for name in HOSTS}
        partition = partition_of(key, PARTITIONS)
        return {n for n, d in disks.items() if d.record(partition, key) and not d.meta("left")}

    def hidden_keys(self) -> list[bytes]:
        return [key for key in self.keys if self.holders(key).isdisjoint(self.running())]

    def waiting(self) -> list[str]:
        """Return the running nodes that wait, because they are empty."""
        return [name for name in self.running() if self.snapshot_of(name).rejoin_wait]

    def snapshot_of(self, name: str) -> Any:
        return self._ask([(name, SnapshotQuery())])[0].payload

    def report(self, *options: str, at: str = "") -> tuple[int, dict[str, Any]]:
        """Return the exit status and the document of `status`."""
        return run_with_json(self.world, "status", self.address(at or self.running()[0]), *options)

    def view(self) -> ViewAndTime:
        with commands_in(self.world):
            return cluster_view(self.address(self.running()[0]))

    def advice(self) -> list[AdviceStep]:
        return applicable_steps(advice_steps(*self.view()))


class History(NamedTuple):
    profile: str
    size: int
    first_stop: str
    second_stop: str
    second_start: str
    first_start: tuple[str, ...]

    def __str__(self) -> str:
        return "-".join(map(str, (*self[:-1], "+".join(self.first_start))))


def _subsets(names: Sequence[str]) -> Iterator[tuple[str, ...]]:
    for size in range(1, len(names) + 1):
        yield from combinations(names, size)


def all_histories() -> Iterator[History]:
    for profile, size, stop, ending in product(OVERLAP_S, (4, 5), STOPS, ENDINGS):
        for first_start in _subsets(HOSTS[:size]):
            yield History(profile, size, stop, *ending, first_start)


def run_history(history: History) -> None:
    """Run one history, and fail at the first false report."""
    cluster = Shutdown(history.size, history.profile)
    cluster.shut_down(history.first_stop)
    _start_and_check(cluster, history.first_start)
    cluster.try_writes("second")
    cluster.shut_down(history.second_stop)
    _start_and_check(cluster, _choose_second_start(cluster, history))
    while cluster.hidden_keys():
        step = cluster.advice()[0]
        assert step.action in ("restart", "check-host"), f"the advice starts no node: {step.text}"
        assert not any(map(cluster.is_running, step.nodes))
        _start_and_check(cluster, step.nodes)
    cluster.restart(*(name for name in cluster.names if not cluster.is_running(name)))
    cluster.sleep(6)
    exit_status, report = cluster.report("--wait", "60")
    assert exit_status == 0, report["reasons"]
    assert cluster.are_all_keys_readable()
    for name in cluster.names:
        assert not cluster.snapshot_of(name).returned_empty, "a leave is called a lost volume"


def _choose_second_start(cluster: Shutdown, history: History) -> tuple[str, ...]:
    excluded = cluster.holders(cluster.keys[-1])
    if history.second_start == "bystanders":
        excluded.update(history.first_start)
    names = tuple(name for name in cluster.names if name not in excluded)
    return names or Random(str(history)).choice(list(_subsets(cluster.names)))


def _start_and_check(cluster: Shutdown, names: Sequence[str]) -> None:
    """Start nodes, and check that no report denies the hidden keys."""
    cluster.restart(*names)
    for pause_s in READ_PAUSES_S:
        cluster.sleep(pause_s)
        for response in cluster.try_reads(cluster.hidden_keys()):
            is_absent = isinstance(response, ReadResponse) and not response.versions.siblings
            assert not is_absent, "a read denies a key that is on stopped nodes"
    _check_status(cluster)


def _check_status(cluster: Shutdown) -> None:
    exit_status, report = cluster.report()
    assert exit_status == 1 or not cluster.hidden_keys(), "status passes while keys are hidden"
    codes = {reason["word"] for reason in report["reasons"]}
    assert "data-lost" not in codes, f"no disk was lost: {report['reasons']}"
