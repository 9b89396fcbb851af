"""Tests of how `status` finds the cluster of a live talk."""

from __future__ import annotations

import asyncio
from contextlib import closing

import pytest

from cluster.facts.envelope import Fact
from cluster.facts.observer import ProcessObserved
from cluster.observe.sources.own_clusters import ClusterListing, running_clusters
from masterless.cli.default_address import _find_own_cluster
from masterless.cli.errors import CommandError
from talk.deck.model import ClusterSpec
from talk.slideshow.backends.live import LiveBackend


def test_talk_is_used_only_while_no_demo_has_a_cluster(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(
        "masterless.cli.default_address._verified_address", lambda _cluster: "address"
    )
    started = Fact("lab", 1, 1, 1, 1, ProcessObserved("n1", "running", 1, "127.0.0.1:1"))
    with closing(ClusterListing("talk")) as talk, closing(ClusterListing("demo")) as demo:
        talk.on_fact(started)
        demo.on_fact(started)
        assert _find_own_cluster("", "")[0].command == "demo"
        demo.show_interlude("talk")
        assert _find_own_cluster("", "")[0].command == "talk"
        talk.show_interlude("talk")
        with pytest.raises(CommandError):
            _find_own_cluster("", "")


@pytest.mark.slow
@pytest.mark.real
async def test_each_cluster_of_a_talk_is_found_in_a_new_phase() -> None:
    backend, phases = LiveBackend(1, listing=ClusterListing("talk")), set[int]()
    try:
        for nodes in (2, 1):
            await backend.prepare(ClusterSpec(nodes), fresh=True, progress=lambda _message: None)
            cluster, _ = await asyncio.to_thread(_find_own_cluster, "", "")
            assert len(cluster.nodes) == nodes
            phases.add(cluster.phase)
    finally:
        await backend.stop()
    assert (len(phases), running_clusters()) == (2, [])
