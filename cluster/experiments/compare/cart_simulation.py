"""Simulates the `CartStory` of each design. A story contains only what the simulated nodes returned."""

from __future__ import annotations

from typing import Final

from cluster.config import SECOND, ArchitectureName
from cluster.experiments.compare.cart_story import COMPARED_DESIGNS, Answer, CartStory, SideVisit
from cluster.experiments.compare.schedules import FOUNDERS, plan_fault_schedule
from cluster.experiments.compare.simulated import ComparedCluster, create_master_history
from cluster.protocol.messages import GetRequest, PutRequest, ReadResponse, Refusal, WriteResponse
from cluster.sim.cluster import SimulatedCluster, TimedResponse
from cluster.values.members import NodeId
from cluster.values.replicas import Context

KEY: Final = "demo/cart"
_BEFORE, _ON_LARGE_SIDE, _ON_SMALL_SIDE = "eggs", "rice", "jam"
_NODES: Final = tuple(map(NodeId, FOUNDERS))
_LARGE_SIDE, _SMALL_SIDE = _NODES[:3], _NODES[3:]
_FULL_COPY_US: Final = 3 * SECOND
"""Time in which a follower copies all of its master's data. After an earlier split, `failover` would
merge both sides, and the write would be overwritten instead of discarded.
"""
_ELECTION_US: Final = 10 * SECOND
"""Time in which the nodes notice the split, and choose their masters."""


def simulate_carts(seed: int) -> tuple[CartStory, ...]:
    return tuple(simulate_cart(design, seed) for design in COMPARED_DESIGNS)


def simulate_cart(design: ArchitectureName, seed: int) -> CartStory:
    compared = ComparedCluster(design, plan_fault_schedule("split-2-3", seed))
    masters = create_master_history(compared.architecture)
    compared.world.watchers.append(masters.apply_fact)
    compared.start_initial_nodes()
    shoppers = _Shoppers(compared.cluster)
    shoppers.fill_cart()
    compared.cluster.run(_FULL_COPY_US)

    compared.world.network.partition(_LARGE_SIDE, _SMALL_SIDE)
    compared.cluster.run(_ELECTION_US)
    large = shoppers.visit(_LARGE_SIDE, _ON_LARGE_SIDE)
    small = shoppers.visit(_SMALL_SIDE, _ON_SMALL_SIDE)

    compared.world.network.heal()
    compared.wait_for_convergence([KEY])
    compared.cluster.run(_FULL_COPY_US)  # A master reports its discarded writes after its copy.
    return CartStory(
        design=design,
        before=_BEFORE,
        large=large,
        small=small,
        after=compared.read_final_values([KEY])[KEY],
        discarders=tuple(sorted({each.node for each in masters.discards if each.count})),
    )


class _Shoppers:
    """The clients of the cart."""

    def __init__(self, cluster: SimulatedCluster) -> None:
        self._cluster = cluster
        self._latest_saved = ""
        self._first_context: Context = {}
        """The version before the split, which a client replaces if its read fails."""

    def fill_cart(self) -> None:
        response = self._write(_NODES[0], _BEFORE, {}).response
        assert isinstance(response, WriteResponse), "a cluster without a fault accepts a write"
        self._first_context = response.context

    def visit(self, side: tuple[NodeId, ...], value: str) -> SideVisit:
        """Read the cart through a side's first node, and then write it there."""
        (read,) = self._cluster.send_requests([(side[0], GetRequest(KEY.encode()))])
        is_stale = read.values is not None and self._latest_saved not in read.values
        context = self._first_context
        if isinstance(read.response, ReadResponse):
            context = read.response.versions.context
        write = self._write(side[0], value, context)
        return SideVisit(
            nodes=side,
            masters=tuple(name for name in side if self._cluster.node(name).policy.rule().leads),
            read=read.values,
            is_stale=is_stale,
            value=value,
            answer=_answer_to(write),
        )

    def _write(self, node: NodeId, value: str, context: Context) -> TimedResponse:
        request = PutRequest(KEY.encode(), value.encode(), context=context)
        (write,) = self._cluster.send_requests([(node, request)])
        if write.is_write_ack:
            self._latest_saved = value
        return write


def _answer_to(write: TimedResponse) -> Answer:
    if write.is_write_ack:
        return "saved"
    return "refused" if isinstance(write.response, Refusal) else "unknown"
