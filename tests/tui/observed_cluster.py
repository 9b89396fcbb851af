"""A fake third-party cluster that reports membership groups, hash rings, network traffic and
registered processes.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.observe.fold.fold import fold
from cluster.observe.polling.poll import Poll, PolledNode, PolledState
from cluster.observe.rings.ring_ranges import build_layout
from cluster.observe.sources.poll_facts import PollDiffer
from cluster.observe.view.model import ClusterView
from cluster.values.members import MemberState, NodeId
from cluster.values.observer.evidence import Evidence
from cluster.values.observer.observed import (
    GroupView,
    NamedProcess,
    PeerTraffic,
    RingLayout,
    RingTerms,
)
from cluster.values.snapshot import EngineInfo, SystemTraits
from tui.scene import Scene

START: Final = 1_700_000_000_000_000
STEP_US: Final = 500_000
NAMES: Final = tuple(NodeId(f"shop{number}@10.0.0.{number}") for number in range(1, 5))
A, B, C, D = NAMES
TERMS: Final = RingTerms("database", "shard", "copy", "document id")
TEMPLATE: Final = RingLayout((), (), (), replicas=3, quorum=2, hash_function="crc32", terms=TERMS)


def even_layout(names: Sequence[NodeId], ranges: int = 8, copies: int = 3) -> RingLayout:
    """Return a hash ring with ranges of equal size, which are assigned round-robin to the nodes in
    `names`.
    """
    owners = {
        (i + 1) * 2**32 // ranges - 1: [names[(i + k) % len(names)] for k in range(copies)]
        for i in range(ranges)
    }
    return build_layout(replace(TEMPLATE, replicas=copies, quorum=copies // 2 + 1), owners)


def carts(*hosts: NodeId, count: int = 12) -> tuple[NamedProcess, ...]:
    """Return supervised processes that are spread evenly over `hosts`."""
    return tuple(
        NamedProcess(
            "Shop.Registry", f"cart-{i}", hosts[i % len(hosts)], f"<0.{i}.0>", "Shop.Carts"
        )
        for i in range(count)
    )


class ObservedCluster:
    """A fake external cluster that generates poll results and builds a cluster view from them.
    Tests change its attributes between polls.
    """

    def __init__(self, names: Sequence[NodeId] = NAMES) -> None:
        self.names, self.down = names, set[NodeId]()
        self.slow = set[NodeId]()
        """The nodes that are too slow to respond to a poll, but whose connections don't fail."""
        self.rings = {"orders": even_layout(names), "users": even_layout(names, 4, 2)}
        self.overrides: dict[NodeId, dict[str, Any]] = {}
        """Fields of `PolledNode` that replace the defaults, by node."""
        self.fields: dict[str, Any] = {"named_processes": carts(*names)}
        """Additional fields to set on each generated `Poll`."""
        self.traits = SystemTraits(
            fixed_owners=True, complete_findings=True, checks_quorum=True, document_ids=True,
            internal_prefixes=("_",), empty_subcodes=("no-databases",),
            client_only_subcodes=("client-port-closed",), recovering_subcodes=("catching-up",),
        )  # fmt: skip
        self.at, self.view, self.facts = START, ClusterView(), list[Fact]()
        self.interval_us = STEP_US
        """The polling interval that the polls report."""
        self._differ = PollDiffer(1)

    def _row(self, name: NodeId) -> PolledNode:
        up = tuple(each for each in self.names if each not in self.down)
        steps = (self.at - START) // STEP_US
        row = PolledNode(
            name,
            {
                each: PolledState(MemberState.DEAD if each in self.down else MemberState.ALIVE)
                for each in self.names
            },
            groups=(
                GroupView("Horde registry", "Shop.Registry", up),
                GroupView("Horde supervisor", "Shop.Carts", up, tuple(self.down)),
                GroupView("PubSub shard", "Shop.PubSub", up),
            ),
            rings=self.rings,
            traffic={
                peer: PeerTraffic(10 * number * steps, 4_000 * number * steps, 0)
                for number, peer in enumerate(self.names, start=1)
                if peer != name and peer not in self.down
            },
        )
        return replace(row, **self.overrides.get(name, {}))

    def poll(self, times: int = 1) -> list[Fact]:
        """Poll the cluster, and return the new facts."""
        facts: list[Fact] = []
        for _ in range(times):
            self.at += STEP_US
            rows = {
                name: self._row(name) for name in self.names if name not in self.down | self.slow
            }
            silent = dict.fromkeys(self.down, "connection refused")
            telling = EngineInfo("Sample", self.interval_us, suspects=False, traits=self.traits)
            facts += self._differ.diff(
                Poll(
                    self.at,
                    self.interval_us,
                    rows,
                    silent,
                    telling,
                    evidence=Evidence(tuple(self.names), service=""),
                    **self.fields,
                )
            )
        self.facts += facts
        self.view = fold(self.view, facts)
        return facts

    def scene(self, **fields: Any) -> Scene:
        return Scene(self.view, self.at, **fields)
