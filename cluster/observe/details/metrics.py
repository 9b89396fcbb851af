"""The plots of the Metrics tab with their curves, and the expected speed of gossip."""

from __future__ import annotations

from typing import Final, Literal

from msgspec import Struct

from cluster.observe.state.rates import (
    counts_saved_writes,
    failed_per_second,
    latency_series,
    saved_and_failed_writes,
    served_per_second,
    total_series,
)
from cluster.observe.view.message_rates import FAMILY_LABELS, FAMILY_RATES
from cluster.observe.view.model import ClusterView
from cluster.observe.view.series import TimeSlots, fill_gaps, slots_of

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
