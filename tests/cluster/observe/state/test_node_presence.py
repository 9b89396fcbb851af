"""Tests that a running node is never reported as down during or after a network partition."""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import cache

import pytest

from cluster.config import MS, SECOND
from cluster.observe.fold.fold import fold
from cluster.observe.health.verdict import verdict
from cluster.observe.state.nodes.agreement import member_agreement
from cluster.observe.state.nodes.node_states import node_states
from cluster.observe.view.model import ClusterView
from cluster.sim.interactive.commands import AdvanceTime, Setup
from cluster.sim.interactive.session import START, WatchSession
from cluster.values.fault_actions import parse_fault
from tests.cluster.observe.diagnoses import shown
from tui.explain.forecast import RECONNECTED, upcoming_events
from tui.scene import Scene

pytestmark = pytest.mark.slow

CUT, HEALED = START + 3 * SECOND, START + 9 * SECOND
STEP = 50 * MS
ABSENT = {
    "still-gone", "node-gone-again", "several-failed/away", "failure-detection/dead-for-some",
    "replicas-reduced/several-missing", "replicas-reduced/none-left", "member-away/dead", "member-away/gone",
}  # fmt: skip
"""The codes of the status messages that report a node as not running."""
CUTS = [("split", "n1,n2"), ("isolate", "n2")]
SEEDS = [9, pytest.param(7, marks=pytest.mark.slow)]


@cache
def views(verb: str, subject: str, seed: int) -> list[ClusterView]:
    return list(played(verb, subject, "heal", seed))


def played(verb: str, subject: str, back: str, seed: int) -> Iterator[ClusterView]:
    """Yield the view of a five-node cluster at each step, from the fault until it has recovered."""
    session = WatchSession(Setup(seed, 5, rooms=0, answers_per_s=10.0))
    view = ClusterView()
    repair = back if back == "heal" else f"{back} {subject}"
    orders = {CUT: parse_fault(f"{verb} {subject}"), HEALED: parse_fault(repair)}
    for at in range(CUT, HEALED + 3 * SECOND, STEP):
        behind = True
        while behind:
            reply = session.handle_command(AdvanceTime(at, 10_000_000, 1))
            view, behind = fold(view, reply.facts), reply.behind
        if at in orders:
            reply = session.handle_command(orders[at])
            assert not reply.refused
            view = fold(view, reply.facts)
        yield view


@pytest.mark.parametrize(("verb", "subject"), CUTS)
@pytest.mark.parametrize("seed", SEEDS)
def test_partition_is_reported_as_a_partition_throughout(
    verb: str, subject: str, seed: int
) -> None:
    for view in views(verb, subject, seed):
        now, line = view.at, verdict(view, view.at)
        context = f"{(now - START) / SECOND:.1f} s: {line.full_text}"
        assert ABSENT.isdisjoint(shown(line)), context
        lasts = CUT <= now < HEALED
        assert bool(member_agreement(view, now).network_groups) == lasts, context
        assert lasts or all(due.when != RECONNECTED for due in upcoming_events(Scene(view, now))), (
            context
        )
        for name, state in node_states(view, now).items():
            assert state.cut_off == (lasts and verb == "isolate" and name == "n2"), context
            assert state.cut_off or state.word == "alive", context


@pytest.mark.parametrize(("verb", "subject"), CUTS)
@pytest.mark.parametrize("seed", SEEDS)
def test_no_forecast_describes_a_partition_as_a_death(verb: str, subject: str, seed: int) -> None:
    death = re.compile(r"\b(gone|away|(is|are)( declared)? dead|leaves? the ring;|1 copy|no copy)")
    for view in views(verb, subject, seed):
        for due in upcoming_events(Scene(view, view.at)):
            assert not death.search(due.text)
            assert not (CUT <= view.at < HEALED and due.when == "now" and "kept for" in due.what)


@pytest.mark.parametrize(("verb", "back"), [("kill", "start"), ("pause", "resume")])
def test_stopped_node_is_reported_until_it_runs_again(verb: str, back: str) -> None:
    for view in played(verb, "n2", back, 1):
        unwell = {
            name: state.word
            for name, state in node_states(view, view.at).items()
            if not state.healthy
        }
        if CUT < view.at < HEALED:
            assert list(unwell) == ["n2"]
            assert unwell["n2"] in ("gone", "paused", "suspect", "dead", "removed")
        elif view.at > HEALED:
            assert unwell in ({}, {"n2": "joining"}, {"n2": "starting"})
            assert {"still-gone", "node-gone-again"}.isdisjoint(shown(verdict(view, view.at)))
