"""Tests of the first polls of an external cluster: trying fallback addresses, waiting for transient
problems to end, and keeping state between polls.
"""

from __future__ import annotations

import asyncio
from contextlib import aclosing

import pytest

from cluster.observe.fold.fold import fold
from cluster.observe.polling.errors import PollError
from cluster.observe.polling.mesh import ConnectedNodes, ErlangMesh
from cluster.observe.polling.poll import Poll, PolledNode
from cluster.observe.polling.registry import ENGINES, Engine
from cluster.observe.sources import polled as foreign
from cluster.observe.sources.polled import (
    ExternalClusterSource,
    watch_cluster,
    with_fallback_addresses,
)
from cluster.observe.view.model import ClusterView
from cluster.values.members import MemberState, NodeId
from cluster.values.snapshot import EngineInfo, SystemTraits
from tests.cluster.observe.sources.diagnosis import reasons
from tests.cluster.observe.sources.polling import poll_forever, poll_once
from tui.dashboard.options import DashboardOptions, startup_progress_text

A, B, C = (NodeId(f"{name}@h") for name in "abc")
TELLING = EngineInfo(
    "Erlang", 250_000, ("memory",), suspects=False, traits=SystemTraits(checks_quorum=True)
)
SECOND = 1_000_000
LOOKS = 9
"""Number of polls after which the fake cluster finishes its leader election."""


class Scripted:
    """An adapter whose first poll finds three connected nodes, and whose later polls find only `a`."""

    every_s = 0.25

    def __init__(self, rest: str) -> None:
        self.places = rest.split(",")
        self.mesh = ErlangMesh([A])
        self.looked = 0
        self.failure: PollError | None = None
        if "alive" not in self.places:
            self.failure = PollError("other", "nobody answers at dead")

    async def look(self, every_us: int) -> Poll:
        """Return the next scripted poll."""
        self.looked += 1
        at = self.looked * SECOND
        if self.failure:
            return Poll(at, every_us, {}, {NodeId("dead"): self.failure.detail}, TELLING)
        whole = self.looked == 1
        listing = {A: ConnectedNodes(frozenset({B, C}) if whole else frozenset())}
        rows = {
            name: PolledNode(name, held)
            for name, held in self.mesh.build_membership_views(listing, at / SECOND).items()
        }
        elects, measures = (each in self.places for each in ("electing", "measuring"))
        unsettled = (elects or measures) and self.looked < LOOKS
        return Poll(at, every_us, rows, {}, TELLING, (), unsettled, elects, measures)

    async def close(self) -> None:
        """Do nothing, because this adapter has no connections."""


def open_engine(_scheme: str, rest: str, _hear: object) -> Scripted:
    """Create the fake adapter. The registry calls this function for `scripted://` addresses."""
    return Scripted(rest)


@pytest.fixture(autouse=True)
def engine(monkeypatch: pytest.MonkeyPatch) -> None:
    """Register `scripted://`, and remove the delay between polls."""
    monkeypatch.setitem(ENGINES, "scripted", Engine(__name__, "PLACE", ENGINES["serf"].file))
    monkeypatch.setattr(foreign, "WATCH_INTERVAL_S", 0.0)


async def test_dead_seed_is_reported_and_fallback_addresses_are_tried() -> None:
    named = ExternalClusterSource("scripted://dead")
    assert await named.poll_once() == []
    options = DashboardOptions(
        waiting_message="waiting for scripted://dead…", connection_error=lambda: named.error
    )
    assert startup_progress_text(options, ClusterView()).startswith(named.error)
    source = ExternalClusterSource("scripted://dead", fallback_addresses=("dead", "alive"))
    assert fold(ClusterView(), await source.poll_once()).nodes.keys() == {A, B, C}


def test_fallback_addresses_are_inserted_before_the_query_string() -> None:
    found = ("10.0.0.1:7001", "10.0.0.2:7001")
    assert (
        with_fallback_addresses("rediss://u:p@10.0.0.1:7001?ssl_ca_certs=ca.pem", found)
        == "rediss://u:p@10.0.0.1:7001,10.0.0.2:7001?ssl_ca_certs=ca.pem"
    )
    assert with_fallback_addresses("redis://10.0.0.1:7001", found[:1]) == "redis://10.0.0.1:7001"


async def test_continuous_polling_remembers_the_lost_peers_of_a_node() -> None:
    async with asyncio.timeout(60), aclosing(poll_forever("scripted://alive")) as seen:
        first, _, _ = await anext(seen)
        assert first.nodes[A].beliefs[B].state is MemberState.ALIVE
        later, _, _ = await anext(seen)
    assert {b: held.state for b, held in later.nodes[A].beliefs.items()} == {
        B: MemberState.DEAD,
        C: MemberState.DEAD,
    }
    assert reasons(later, 2 * SECOND) == [("member-away", [B, C])]


@pytest.mark.parametrize("what", ["electing", "measuring"])
async def test_one_shot_poll_waits_for_a_late_election_or_measurement(
    what: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(foreign, "AGAIN_S", 0.0)
    for most in ("ELECTION_S", "MEASURES_S"):
        # Use long timeouts, so that they don't expire on a busy machine.
        monkeypatch.setattr(foreign, most, 60.0)
    _, at_once, _ = await poll_once(f"scripted://alive,{what}", 0.0)
    view, _, _ = await poll_once(f"scripted://alive,{what}", 1e-9)
    assert at_once
    assert view.at == LOOKS * SECOND


async def test_failure_of_an_adapter_that_has_only_a_message_is_of_the_general_kind() -> None:
    async with aclosing(watch_cluster("scripted://dead")) as results:
        result = await anext(results)
    assert result.failure is not None
    assert (result.failure.kind, result.error) == ("other", "nobody answers at dead")
    assert (await poll_once("scripted://dead"))[2] == result.error
