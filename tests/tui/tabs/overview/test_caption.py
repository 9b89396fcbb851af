"""Tests that the caption of the Overview explains every fault in every architecture."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from msgspec.structs import replace

from cluster.config import MS
from cluster.sim.interactive.commands import ObserveKey
from cluster.sim.interactive.manual_requests import ManualRequest
from cluster.values.fault_actions import parse_fault
from cluster.values.key_requests import KeyRequest
from cluster.values.members import NodeId
from tests.system.truth.runs.scenarios import ARCHITECTURES, CAN_DRAIN, COMMANDS, HOLDER, parse_step
from tests.tui.tabs.overview.simulated import SimulatedCluster
from tui.explain.caption import explain_moment
from tui.explain.caption.moment import Caption
from tui.explain.followed import followed_copies
from tui.explain.pictured_story import pictured_story
from tui.help.terms import look_up
from tui.tabs.overview.screen import paint

pytestmark = pytest.mark.slow


def caption_of(cluster: SimulatedCluster) -> Caption:
    copies = followed_copies(cluster.scene)
    story = pictured_story(cluster.scene, copies)
    caption = story.caption or explain_moment(cluster.view, cluster.now, copies)
    assert caption.meanings, caption
    return caption


def captions(cluster: SimulatedCluster, steps) -> Iterator[Caption]:
    """Yield the caption twice per second."""
    for step in steps:
        if isinstance(step, str):
            cluster.run(step)
            continue
        for _ in range(2 * step):
            cluster.advance(500 * MS)
            yield caption_of(cluster)


@pytest.mark.parametrize(
    ("architecture", "steps", "terms"),
    [
        ("masterless", (1,), ["quorum"]),
        (
            "masterless",
            ("kill n4", 6, "start n4", 3),
            ["suspect", "hinted handoff", "Hinted handoff"],
        ),
        ("masterless", ("split n4,n5", 7, "heal", 4), ["siblings"]),
        ("masterless", ("add", 3), ["Rebalancing"]),
        ("masterless", ("kill n4", 11), ["hinted handoff", "Re-replication"]),
        ("masterless", ("cut n1 n2", 1), ["Indirect probes"]),
        ("single", ("kill n1", 5), ["single point of failure"]),
        ("failover", ("split n1,n2", 10), ["failover", "split brain"]),
        ("majority", ("kill n1", 6), ["election"]),
    ],
)
def test_captions_introduce_the_terms_of_a_story_in_order(architecture, steps, terms) -> None:
    cluster = SimulatedCluster(architecture=architecture, partitions=64)
    seen = [caption.term for caption in captions(cluster, steps)]
    remaining = iter(seen)
    assert all(term in remaining for term in terms), seen


@pytest.mark.parametrize(("index", "command"), list(enumerate(COMMANDS)))
@pytest.mark.parametrize("has_master", [False, True])
def test_every_fault_changes_the_caption_and_every_term_is_defined(
    index: int, command: str, has_master: bool
) -> None:
    with_master = [name for name in ARCHITECTURES if name != "masterless"]
    architecture = with_master[index % len(with_master)] if has_master else "masterless"
    cluster = SimulatedCluster(architecture=architecture, partitions=16)
    healthy = caption_of(cluster)
    fault, wait = COMMANDS[command][:2]
    fault = str(fault).format(a="n1", b="n2", spare="n4")
    fault = parse_step(fault, cluster.session.simulation.world).text if HOLDER in fault else fault
    if architecture not in CAN_DRAIN and fault.startswith("drain"):
        assert "refused to drain" in cluster.respond_to(parse_fault(fault)).refused
        assert caption_of(cluster) == healthy
        return
    seen = set()
    for caption in captions(cluster, (fault, wait)):
        seen.add(caption)
        assert look_up(caption.term) is not None
        for sentences in caption.wordings:
            assert caption.term.lower() in " ".join(sentences).lower()
            assert all(each.endswith(".") and ". " not in each for each in sentences)
        lines = paint(cluster.scene, 80, 24).lines()
        assert lines[17].rstrip("│ ").endswith(".")
    assert {caption.wordings[0][1] for caption in seen} != {healthy.wordings[0][1]}


def test_caption_of_a_drain_lasts_until_the_drain_is_undone() -> None:
    cluster = SimulatedCluster()
    assert {each.term for each in captions(cluster, ("drain n4", 14))} == {"drain"}
    assert list(captions(cluster, ("undrain n4", 14)))[-1].term != "drain"


def test_read_that_waits_for_every_replica_has_the_configured_quorum() -> None:
    cluster = SimulatedCluster(background_writes=False)
    cluster.send(ManualRequest(1, KeyRequest("get", "missing", node=NodeId("n1"))))
    scene = replace(cluster.run(1).scene, followed_key="missing")
    copies = followed_copies(scene)
    drawn = pictured_story(scene, copies).drawn
    caption = explain_moment(scene.view, scene.now, copies, drawn=drawn)
    assert drawn.quorum.count > caption.meanings[0].count == 2


def test_only_node_is_not_said_to_have_peers() -> None:
    cluster = SimulatedCluster(1, architecture="single")
    for steps in ((1,), ("kill n1", 3), (6,)):
        screen = " ".join(paint(cluster.run(*steps).scene, 80, 24).lines())
        assert "the others" not in screen
        assert "noticed yet" not in screen


def test_slow_follower_is_not_called_the_master() -> None:
    cluster = SimulatedCluster(architecture="failover").run("slow n3 200ms", 1)
    assert "master" not in " ".join(caption_of(cluster).wordings[0])


def test_a_key_that_a_split_brain_lost_is_not_blamed_on_its_replicas() -> None:
    cluster = SimulatedCluster(architecture="failover", background_writes=False)
    cluster.send(ObserveKey("seat"))
    cluster.run("split n1,n2", 3)
    cluster.send(ManualRequest(1, KeyRequest("put", "seat", "ada", NodeId("n3"))))
    cluster.run(1, "heal", 4)
    caption = explain_moment(cluster.view, cluster.now, followed_copies(cluster.scene))
    assert caption.wordings[0][0].startswith("seat is lost")
    assert caption.term == "split brain"
