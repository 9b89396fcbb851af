"""The predicted spread of gossip, which earlier releases showed beside the observed spread.

The model has only gossip rounds over lossless links. Updates that are piggybacked on probes or
exchanged by push-pull spread faster.
"""

from __future__ import annotations

from itertools import accumulate
from typing import Final

from msgspec import Struct

from cluster.config import MembershipConfig
from cluster.values.members import MemberState
from tui.explain.forecast import reported_config
from tui.scene import Scene
from tui.screens.members.gossip_tree import latest_membership_change

NODES_MAX: Final = 4_096
"""Largest cluster size for which a forecast is computed, because the forecast has one entry per
node.
"""


class GossipForecast(Struct, frozen=True):
    """The expected times at which a gossip update reaches each node, and the parameters of the
    model.
    """

    times_us: tuple[int, ...]
    """Entry k is the time in microseconds from the first node's update until k + 1 nodes have it.
    """
    fanout: int
    """Number of peers that each node gossips to per round."""
    period_us: int

    @property
    def node_count(self) -> int:
        """Number of nodes that must receive the update, including the first."""
        return len(self.times_us)

    @property
    def time_to_half_us(self) -> int:
        """Expected time in microseconds until half of the nodes, rounded up, have the update."""
        return self.times_us[(self.node_count + 1) // 2 - 1]

    @property
    def time_to_all_us(self) -> int:
        """Expected time in microseconds until all nodes have the update."""
        return self.times_us[-1]


def gossip_forecast(
    node_count: int, peer_count: int, config: MembershipConfig
) -> GossipForecast | None:
    """Predict how an update spreads among `node_count` nodes, each of which selects its targets from
    `peer_count` peers.

    The model is the simple stochastic epidemic (N. T. J. Bailey, "A simple stochastic epidemic",
    Biometrika 37, 1950). For large n, its mean is the logistic curve that SWIM (section 4.1) and
    Serf's convergence simulator use. Every informed node gossips to f of m peers in each period T,
    at an independent phase, so a given pair communicates at the rate r = f / (m T). While k of n
    nodes are informed, k (n - k) pairs can pass on the update, and the mean wait for the next node
    is 1 / (r k (n - k)). The time until k nodes are informed is therefore:

        t(k) = sum over j from 1 to k - 1 of m T / (f j (n - j))

    Unlike the logistic curve, this sum is finite: all n nodes are informed after about 2 T ln(n) /
    f. If one round reaches every node (f = m), all nodes receive the update in the first node's
    next round, after T / 2 on average. With 20 or more nodes, simulated rounds finish 2 to 7 %
    sooner than predicted. With very few nodes, one round reaches most of them at once, and the
    prediction is late by up to half.

    Return None if there are fewer than two nodes or more than `NODES_MAX`, or if the fanout is
    zero.
    """
    if not 2 <= node_count <= NODES_MAX or config.gossip_fanout < 1:
        return None
    peer_count = max(peer_count, node_count - 1)
    fanout = min(config.gossip_fanout, peer_count)
    if fanout == peer_count:
        at_once = config.gossip_period_us // 2
        return GossipForecast((0, *[at_once] * (node_count - 1)), fanout, config.gossip_period_us)
    wait = peer_count * config.gossip_period_us / fanout
    times = accumulate((wait / (k * (node_count - k)) for k in range(1, node_count)), initial=0.0)
    return GossipForecast(tuple(round(t) for t in times), fanout, config.gossip_period_us)


class GossipSpreadComparison(Struct, frozen=True):
    """How fast a membership change actually spread by gossip, together with the predicted speed."""

    observed_us: tuple[int, ...]
    """The time at which each node learned the change, counted from the first node."""
    spread: GossipForecast
    elapsed_us: int
    """The time since the first node learned the change."""

    @property
    def has_reached_all_nodes(self) -> bool:
        return len(self.observed_us) == self.spread.node_count

    @property
    def time_to_reach_half_us(self) -> int:
        """The time by which half of the nodes had learned of the change, or -1 if fewer than half
        have learned of it.
        """
        half = (self.spread.node_count + 1) // 2 - 1
        return self.observed_us[half] if half < len(self.observed_us) else -1


def compare_spread_with_prediction(scene: Scene) -> GossipSpreadComparison | None:
    """Compare the observed spread of the latest membership change with the predicted spread.

    Return None if there is no change or the nodes' configuration profile is unknown.
    """
    change, config = latest_membership_change(scene), reported_config(scene)
    if change is None or config is None:
        return None
    start = change.earliest_report.since
    nodes = len(change.holders) + len(change.unaware)
    # A suspect node still receives gossip, so it is one more possible target. A dead node is not.
    targets = nodes - 1 + (change.earliest_report.state <= MemberState.SUSPECT)
    spread = gossip_forecast(nodes, targets, config.membership)
    if spread is None:
        return None
    observed = tuple(belief.since - start for belief in change.holders.values())
    return GossipSpreadComparison(observed, spread, max(0, scene.now - start))
