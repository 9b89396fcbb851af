"""Tests that the Overview and the timeline explain every fault that the action menu offers.

The faults are read from the menu, so these tests also cover a fault that is added to it later.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple

import pytest
from msgspec import msgpack
from msgspec.structs import replace

from cluster.observe.recording.rec_format import encode_view
from cluster.observe.view.model import ClusterView
from cluster.sim.interactive.commands import ObserveKey
from cluster.sim.interactive.manual_requests import ManualRequest
from cluster.values.fault_actions import FaultAction, parse_fault
from cluster.values.key_requests import KeyRequest
from cluster.values.members import NodeId
from tests.system.truth.runs.controlled_run import ControlledRun
from tests.tui.dashboard.simulated_user import simulated_user
from tests.tui.tabs.overview.simulated import SimulatedCluster
from tui.actions.available import available_offers, submenu_offers
from tui.actions.commands import PressKey, parse_command
from tui.actions.model import OpenSubmenu
from tui.explain.enlarged_story import enlarged_story
from tui.explain.followed import followed_copies
from tui.explain.pictured_story import PicturedStory, pictured_story
from tui.scene import Scene
from tui.tabs.registry import paint_screen

pytestmark = pytest.mark.slow

NODE: Final = NodeId("n4")
WATCHED_S: Final = 14


class Outcome(NamedTuple):
    """What the dashboard showed after one fault."""

    fault: FaultAction
    marks: list[str]
    stories: list[PicturedStory]
    """The Overview's picture in each second."""
    overview: str
    """The screen at the end, in 80 columns."""


def busy_cluster() -> SimulatedCluster:
    """Return a cluster whose only requests are those of other clients."""
    options = {"answers_per_s": 12, "background_writes": False}
    return SimulatedCluster(profile="interactive", partitions=16, **options)


def story_of(scene: Scene) -> PicturedStory:
    return pictured_story(scene, followed_copies(scene))


def offered_faults(scene: Scene) -> Iterator[FaultAction]:
    offers = available_offers(scene, "overview")
    for offer in tuple(offers):
        if isinstance(offer.command, OpenSubmenu) and offer.command.name != "experiments":
            offers += submenu_offers(scene, offer.command.name)
    for offer in offers:
        if isinstance(offer.command, FaultAction):
            yield offer.command
        elif offer.command == PressKey("add"):
            yield FaultAction("add")


def watch(fault: FaultAction) -> Outcome:
    cluster = busy_cluster()
    cluster.send(fault)
    stories = [story_of(cluster.run(1).scene) for _ in range(WATCHED_S)]
    marks = [mark.label for mark in cluster.view.marks if mark.kind == "fault"]
    overview = "\n".join(paint_screen("overview", cluster.scene, 80, 24).lines())
    return Outcome(fault, marks, stories, overview)


@pytest.fixture(scope="module")
def outcomes() -> list[Outcome]:
    """Inject one fault of each kind that the menu offers, each into a new cluster."""
    faults: dict[tuple[str, bool], FaultAction] = {}
    for fault in offered_faults(replace(busy_cluster().scene, selected=NODE)):
        faults[fault.order, fault.one_way] = fault
    assert faults.keys() >= {("stop", False), ("leave", False), ("slow", False), ("cut", True)}
    return [watch(fault) for fault in faults.values()]


def test_each_fault_has_a_mark_of_its_own(outcomes: list[Outcome]) -> None:
    faults_by_label: dict[str, str] = {}
    for each in outcomes:
        text = each.fault.text
        assert len(each.marks) == (2 if each.fault.order == "wipe" else 1), (
            text
        )  # A wipe also kills.
        assert faults_by_label.setdefault(each.marks[-1], text) == text


def test_each_fault_has_a_picture_of_its_own(outcomes: list[Outcome]) -> None:
    faults_by_picture: dict[object, str] = {}
    for each in outcomes:
        if each.fault.row.affects_host:
            continue  # The picture of such a fault is a request.
        story = each.stories[2]
        assert story.caption is not None, each.fault.text
        assert story.steps, each.fault.text
        picture = story.titles, story.caption.wordings
        assert faults_by_picture.setdefault(picture, each.fault.text) == each.fault.text


def test_fault_of_a_disk_or_clock_has_its_label_without_a_followed_key(outcomes) -> None:
    of_hosts = [each for each in outcomes if each.fault.row.affects_host]
    assert of_hosts
    for each in of_hosts:
        assert any(each.fault.fill(label) in each.overview for label in each.fault.row.card)


def test_overview_draws_no_request_of_another_client(outcomes: list[Outcome]) -> None:
    for each in outcomes:
        if not each.fault.nodes or each.fault.row.affects_host:
            continue  # An added node is an ordinary member after its join.
        for story in each.stories:
            assert story.caption is not None, each.fault.text
            assert story.drawn is None, each.fault.text


@pytest.mark.parametrize(
    "steps", [("kill n2", 22), ("isolate n1", 4, "wipe n1", 6), ("wipe n1", "wipe n2", 3)]
)
def test_picture_of_a_node_that_is_down_stays(steps: tuple[str | int, ...]) -> None:
    cluster = busy_cluster().run(*steps)
    for _ in range(8):
        story = story_of(cluster.run(1).scene)
        assert story.sections
        assert story.drawn is None


def test_suspicion_from_packet_loss_stays_in_both_sizes() -> None:
    cluster = SimulatedCluster(profile="interactive", partitions=16).run("lose 20%", 4)
    for _ in range(8):
        scene = cluster.run(1).scene
        assert story_of(scene).sections
        assert enlarged_story(scene, followed_copies(scene)).titles == story_of(scene).titles


def test_no_fault_leaves_the_claim_that_nothing_has_failed(outcomes: list[Outcome]) -> None:
    claims = [each.fault.order for each in outcomes if "Nothing has failed" in each.overview]
    assert claims == ["add"]


@pytest.mark.parametrize(
    ("fault", "repair"),
    [("cut n1 > n2", "heal"), ("slow n4 50ms", "slow n4 nothing"), ("drain n4", "undrain n4")],
)
def test_requests_return_after_the_repair(fault: str, repair: str) -> None:
    cluster = busy_cluster().run(fault, 3)
    assert not story_of(cluster.scene).has_client
    cluster.run(repair)
    assert any(story_of(cluster.run(1).scene).has_client for _ in range(WATCHED_S))


@pytest.mark.parametrize("fault", ["leave n2", "cut n1 > n2"])
def test_request_of_the_user_replaces_the_picture_of_a_fault(fault: str) -> None:
    run = ControlledRun().run(fault, 2)
    run.dashboard.keys.track_key("alice")
    run.send(ObserveKey("alice"))
    assert not story_of(run.run(1).scene).has_client
    run.send(ManualRequest(1, KeyRequest("put", "alice", "one", NodeId("n1"))))
    assert story_of(run.run(1).scene).has_client


async def test_departure_stays_on_the_dashboard_while_other_clients_write() -> None:
    async with simulated_user() as user:
        await user.inject("leave n2", seconds=1)
        for _ in range(WATCHED_S):
            await user.wait(1)
            scene = user.app.displayed_scene()
            assert not story_of(scene).has_client


def test_picture_of_a_cut_is_stored_with_the_view() -> None:
    view = busy_cluster().run("cut n1 > n2", 8).view
    assert view.episodes.links[0].messages
    assert msgpack.decode(encode_view(view), type=ClusterView).episodes.links == view.episodes.links


@pytest.mark.parametrize("command", ["kill", "stop", "leave"])
def test_menu_offers_no_link_fault_of_an_exited_node(command: str) -> None:
    cluster = busy_cluster().run(f"{command} {NODE}", 3)
    for selected in (NODE, NodeId("n1")):
        faults = offered_faults(replace(cluster.scene, selected=selected))
        assert {fault.order for fault in faults if fault.nodes[-1:] == (NODE,)} <= {"start", "wipe"}


def test_cut_to_a_node_that_has_left_is_refused() -> None:
    cluster = busy_cluster().run("leave n2", 3)
    assert cluster.respond_to(parse_fault("cut n1 > n2")).refused
    assert not cluster.session.simulation.world.network.is_cut("n1", "n2")


def test_stop_at_the_prompt_keeps_the_node_a_member() -> None:
    cluster = busy_cluster()
    cluster.send(parse_command(f"stop {NODE}", cluster.view))
    cluster.run(2)
    assert not cluster.session.simulation.world.host(NODE).running
    assert cluster.view.incidents[-1].is_announced
    assert NODE in cluster.session.simulation.world.host("n1").node.placement.ring.members
