"""The plots of the Metrics tab with their curves, and the expected speed of gossip."""

from __future__ import annotations

from itertools import accumulate
from math import ceil, log
from typing import Final, Literal

from msgspec import Struct

from cluster.config import MembershipConfig
from tui.status.state.rates import (
    counts_saved_writes,
    failed_per_second,
    latency_series,
    saved_and_failed_writes,
    served_per_second,
    total_series,
)
from tui.view.message_rates import FAMILY_LABELS, FAMILY_RATES
from tui.view.model import ClusterView
from tui.view.series import (
    TimeSlots,
    fill_gaps,
    slots_of,
)

# --- plot selection ----------------------------------------------------------------------------------

PlotName = Literal["answers", "latency", "traffic"]
PLOTS: Final[tuple[PlotName, ...]] = ("answers", "latency", "traffic")
PLOT_TARGET_PREFIX: Final = "plot/"
"""Prefix of a plot's click target. It can't collide with a node name."""


def next_plot(chosen: PlotName | None, step: int) -> PlotName | None:
    """Return the plot `step` positions after the selected plot. None stands for the overview of all
    plots, which comes first.
    """
    order: tuple[PlotName | None, ...] = (None, *PLOTS)
    return order[(order.index(chosen) + step) % len(order)]


def plot_for_click_target(target: str) -> PlotName | None:
    """Return the plot that a click target refers to, or None if the target is not a plot."""
    return next((plot for plot in PLOTS if target == PLOT_TARGET_PREFIX + plot), None)


# --- theoretical gossip convergence ---------------------------------------------------------------
#
# `gossip_forecast` returns the expected time at which each additional node receives an update, and
# `max_gossip_spread_us` the time by which all nodes should have it. Both model only gossip rounds over
# lossless links. Updates that are piggybacked on probes or exchanged by push-pull spread faster.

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


def max_gossip_spread_us(node_count: int, config: MembershipConfig) -> int:
    """Return the time in microseconds for gossip to reach all nodes at full fanout, plus a margin
    of two rounds.
    """
    rounds = ceil(log(max(2, node_count)) / log(config.gossip_fanout + 1)) + 2
    return rounds * config.gossip_period_us


# --- curves ---------------------------------------------------------------------------------------

SPAN_US: Final = 60_000_000
"""Length of the time axis for metrics that nodes report, in microseconds."""


class Curve(Struct, frozen=True):
    """One line of a plot, with its legend label (`word`) and its theme colour."""

    word: str
    values: tuple[float | None, ...]
    """One value per time slot, oldest first. None marks a gap."""
    role: str

    @property
    def latest_value(self) -> float | None:
        return self.values[-1] if self.values else None


def latency_curves(view: ClusterView, span: TimeSlots) -> list[Curve]:
    """Return the latency percentiles in milliseconds. Slots without requests are gaps."""
    nodes = view.nodes.values()
    return [
        Curve("read p99", tuple(latency_series(nodes, span, 99, ("get",))), "gossip"),
        Curve("write p50", tuple(latency_series(nodes, span, 50, ("put",))), "good"),
        Curve("write p99", tuple(latency_series(nodes, span, 99, ("put",))), "accent"),
    ]


def throughput_curves(view: ClusterView, now: int, span: TimeSlots) -> list[Curve]:
    """Return the curves of successful and failed requests per second.

    These are the writes of the built-in workload if one is running, and otherwise the reads and writes
    that the nodes handled.
    """
    if counts_saved_writes(view):
        word = "saved"
        succeeded, failed = saved_and_failed_writes(view, span)
    else:
        word = "served"
        succeeded = total_series(view.nodes.values(), now, span, served_per_second)
        failed = total_series(view.nodes.values(), now, span, failed_per_second)
    if not any((*succeeded, *failed)):
        return []
    return [Curve(word, tuple(succeeded), "good"), Curve("failed", tuple(failed), "bad")]


_FAMILY_ROLES: Final = {"gossip": "plain", "repair": "good"}
"""Curves need more colours than a legend does, because they cross."""


def message_curves(view: ClusterView, now: int, span: TimeSlots) -> list[Curve]:
    """Return the messages per second that the nodes send, with one curve for each family."""
    curves: list[Curve] = []
    for family, (label, role) in reversed(FAMILY_LABELS.items()):
        values = total_series(view.nodes.values(), now, span, FAMILY_RATES[family])
        curves.append(Curve(label, tuple(values), _FAMILY_ROLES.get(family, role)))
    return curves if any(any(curve.values) for curve in curves) else []


def node_count_curves(view: ClusterView, span: TimeSlots) -> list[Curve]:
    """Return two plot lines: the number of reporting nodes, and the number of nodes whose member
    list is out of date.
    """
    slots = [slot.samples if slot else () for slot in slots_of(view.history, span)]
    reporting = [min((len(m.behind) for m in slot), default=None) for slot in slots]
    outdated = [
        max((sum(map(bool, m.behind.values())) for m in slot), default=None) for slot in slots
    ]
    if not any(reporting):
        return []
    return [
        Curve("reporting", tuple(fill_gaps(reporting)), "good"),
        Curve("outdated", tuple(fill_gaps(outdated)), "warn"),
    ]
