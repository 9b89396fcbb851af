"""Pair 12: five clients add to one set concurrently while one clock is five seconds fast.

The wrong variant stores the set as one last-write-wins value (`LwwSet`). Each client reads the
set, adds an element and writes it back. Any write between that read and write is silently lost.
The clock skew determines only which writes are lost, as a second run with synchronized clocks
shows.

The right variant sends only the added element (`SetAdd`, an add-wins set with dots). The client
needs no clock and no prior read.

No message is lost and no node is down. An addition counts once it is acknowledged, and survives
if every node returns it at the end.
"""

from __future__ import annotations

from functools import partial
from itertools import count
from typing import Final

from msgspec import Struct

from cluster.config import SECOND
from cluster.experiments.pairs.harness import NODES, ExperimentCluster
from cluster.experiments.pairs.model import (
    DesignVariant,
    ExperimentDefinition,
    ExperimentResult,
    ExperimentRun,
    Metric,
    check_bound,
)
from cluster.protocol.effects import Response
from cluster.protocol.messages import GetRequest, ReadResponse, UpdateRequest, WriteResponse
from cluster.protocol.records.crdt import LwwSet, SetAdd
from cluster.protocol.records.typed_records import type_and_value
from cluster.protocol.store.ring import partition_of
from cluster.sim.cluster import NotReachedError
from cluster.values.members import NodeId

ADDITIONS_PER_CLIENT: Final = 40
"""Number of elements that each client adds, one at a time."""
FAST: Final = NodeId("n4")
AHEAD_US: Final = 5 * SECOND
DONE_WITHIN_US: Final = 60 * SECOND
QUIET_US: Final = 2 * SECOND


class SetAdditionResult(Struct):
    acknowledged: int
    survived: int
    """Number of acknowledged additions that every node returns at the end."""
    survived_fast: int
    """Number of surviving additions that were made on the node with the fast clock."""


def run_clock_skew_experiment(run: ExperimentRun) -> ExperimentResult:
    """Run an experiment in which clients concurrently add elements to a set. It compares storing
    the set as a last-write-wins value with storing it as an add-wins CRDT. The last-write-wins case
    runs both with and without clock skew.
    """
    clock = _measure_set_additions(run, "wrong", clock_skew_us=AHEAD_US)
    agreeing = _measure_set_additions(run, "wrong", clock_skew_us=0)
    dots = _measure_set_additions(run, "right", clock_skew_us=AHEAD_US)
    return ExperimentResult(
        wrong=(
            *_set_addition_metrics(clock),
            Metric(
                "retained from the node with the fast clock",
                clock.survived_fast,
                f"of {ADDITIONS_PER_CLIENT}",
                code="fast-clock-survivors",
            ),
            Metric(
                "retained with synchronized clocks",
                agreeing.survived,
                "elements",
                code="synchronized-survivors",
            ),
        ),
        right=_set_addition_metrics(dots),
        claims=(
            check_bound(
                "last write wins: acknowledged additions are lost",
                (clock.survived, "<", clock.acknowledged, "retained"),
                of=(clock.acknowledged, "acknowledged"),
            ),
            check_bound(
                "last write wins: additions are lost even with synchronized clocks",
                (agreeing.survived, "<", agreeing.acknowledged, "retained"),
                of=(agreeing.acknowledged, "acknowledged"),
            ),
            check_bound(
                "add-wins set: every node returns every acknowledged addition",
                (dots.survived, "==", NODES * ADDITIONS_PER_CLIENT, "retained"),
                of=(dots.acknowledged, "acknowledged"),
            ),
        ),
    )


def _set_addition_metrics(result: SetAdditionResult) -> tuple[Metric, ...]:
    return (
        Metric("acknowledged additions retained", result.survived, "elements", code="survivors"),
        Metric("acknowledged additions", result.acknowledged, "elements", code="acknowledged"),
    )


class _SetAddingClient:
    """A client that adds elements to the set through one node, one request at a time."""

    def __init__(
        self, cluster: ExperimentCluster, node: str, key: bytes, *, reads_first: bool
    ) -> None:
        self._send = partial(cluster.world.ask, node)
        self._key = key
        self._reads_first = reads_first
        self._remaining = [f"{node}.{number:02d}" for number in range(ADDITIONS_PER_CLIENT, 0, -1)]
        self.acknowledged: list[str] = []
        self.waits = False

    def add_next_element(self) -> None:
        """Send the request that adds this client's next element to the set. Do nothing if all
        elements have been added.
        """
        self.waits = bool(self._remaining)
        if not self.waits:
            return
        element = self._remaining.pop()
        if self._reads_first:
            self._send(
                GetRequest(self._key), lambda response: self._append_and_write(element, response)
            )
        else:
            self._send_update(element, UpdateRequest(self._key, SetAdd((element,))))

    def _append_and_write(self, element: str, response: Response) -> None:
        joined = ",".join((*_parse_set_elements(response), element))
        self._send_update(element, UpdateRequest(self._key, LwwSet(joined)))

    def _send_update(self, element: str, request: UpdateRequest) -> None:
        self._send(request, lambda response: self._on_write_response(element, response))

    def _on_write_response(self, element: str, response: Response) -> None:
        if isinstance(response, WriteResponse) and response.outcome == "ok":
            self.acknowledged.append(element)
        self.add_next_element()


def _parse_set_elements(response: Response) -> list[str]:
    """Return the elements of the set in a read response. The set can be stored as a CRDT or as a
    plain value.
    """
    if not isinstance(response, ReadResponse):
        raise NotReachedError(f"the set could not be read: {response}")
    typed_value = type_and_value(response.versions)
    if typed_value is None:
        return []
    _, value = typed_value
    return [str(element) for element in value] if isinstance(value, list) else str(value).split(",")


def _measure_set_additions(
    run: ExperimentRun, variant: DesignVariant, *, clock_skew_us: int
) -> SetAdditionResult:
    cluster = ExperimentCluster(run, variant, NODES)
    if clock_skew_us:
        _set_clock_ahead(cluster, clock_skew_us)
    by_clock = variant == "wrong"
    cluster.log_step(f"{NODES} clients concurrently add {ADDITIONS_PER_CLIENT} elements each")
    key = _key_on_skewed_node(cluster)
    clients = [
        _SetAddingClient(cluster, node, key, reads_first=by_clock) for node in cluster.expected
    ]
    for client in clients:
        client.add_next_element()
    done = lambda: not any(client.waits for client in clients)  # noqa: E731
    elapsed_us = cluster.wait(done, DONE_WITHIN_US, "every client has added its elements")
    acknowledged = [element for client in clients for element in client.acknowledged]
    description = "last write wins" if by_clock else "add-wins set"
    cluster.log_step(
        f"{len(acknowledged)} additions are acknowledged in {elapsed_us / SECOND:.2f} s ({description})"
    )
    cluster.run(QUIET_US)
    answers = cluster.send_batch((node, GetRequest(key)) for node in cluster.expected)
    final_sets = [set(_parse_set_elements(answer.response)) for answer in answers]
    survivors = set(acknowledged).intersection(*final_sets)
    cluster.log_step(f"{len(survivors)} of the additions are readable through every node")
    return SetAdditionResult(
        acknowledged=len(acknowledged),
        survived=len(survivors),
        survived_fast=sum(element.startswith(f"{FAST}.") for element in survivors),
    )


def _set_clock_ahead(cluster: ExperimentCluster, ahead_us: int) -> None:
    """Set one node's clock ahead, and restart the node so that the change takes effect."""
    cluster.world.kill(FAST)
    cluster.world.skew_clock(FAST, ahead_us, 0)
    cluster.world.start(FAST, ("n1",))
    cluster.wait_until_stable()
    cluster.log_step(f"{FAST} restarts with its clock {ahead_us / SECOND:g} s ahead")


def _key_on_skewed_node(cluster: ExperimentCluster) -> bytes:
    """Return a key that is stored on the node whose clock runs ahead. That node then timestamps the
    writes to the key with its own clock.
    """
    placement, partitions = cluster.node(FAST).placement, cluster.world.config.ring.partitions
    keys = (b"team %d" % number for number in count(1))
    return next(key for key in keys if placement.owns(partition_of(key, partitions)))


WALL_CLOCK: Final = ExperimentDefinition(
    "wall-clock",
    12,
    "Don't resolve conflicts with wall-clock timestamps.",
    "Do use CRDTs, which merge concurrent updates.",
    run_clock_skew_experiment,
)
