"""Tests that the Overview, the Messages tab and step mode use the same words for a message."""

from __future__ import annotations

import re
from functools import cache

import pytest
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.observe.fold.fold import fold
from cluster.observe.view.key_operation import KeyOperation
from cluster.observe.view.model import ClusterView
from cluster.observe.view.screen_names import ScreenName
from cluster.protocol.messages import GetRequest, PutRequest, ReplicaWrite, WriteResponse
from cluster.protocol.store.ring import partition_of
from cluster.sim.interactive.commands import Setup
from cluster.sim.interactive.manual_requests import ManualRequest
from cluster.sim.interactive.session import InteractiveSim
from cluster.sim.stepping.contents import message_label
from cluster.values.fault_actions import parse_fault
from cluster.values.members import NodeId
from tui.dashboard.selection import Selection, apply_click, apply_shortcut
from tui.own_requests import OwnRequests
from tui.scene import Scene
from tui.tabs.registry import paint_screen
from tui.trace_selection import TRACE_TARGET

N2 = NodeId("n2")


class Cluster:
    """A small simulated cluster, with the requests of one dashboard."""

    def __init__(self) -> None:
        self.simulation = InteractiveSim(Setup(1, 4, rooms=0, answers_per_s=0, partitions=16))
        self.view = ClusterView()
        self.operations: list[KeyOperation] = []
        self.run(3 * SECOND)

    def run(self, span_us: int) -> None:
        self.simulation.world.run(self.simulation.world.now + span_us)
        self.view = fold(self.view, self.simulation.take_facts())

    def request(self, operation: KeyOperation, *, is_own: bool = True) -> None:
        if is_own:
            self.operations.append(replace(operation, at=self.simulation.world.now, outcome="ok"))
        number = len(self.simulation.done) + 1
        self.simulation.apply_action(ManualRequest(number, operation.request))
        self.run(SECOND // 2)

    def scene(self) -> Scene:
        now, own = self.simulation.world.now, tuple(self.operations)
        return Scene(
            self.view,
            now,
            followed_key="cart",
            motion=False,
            own_requests=OwnRequests(finished=own),
        )


def text_of(screen: ScreenName, scene: Scene, width: int = 120, height: int = 36) -> str:
    return "\n".join(paint_screen(screen, scene, width, height).lines())


@cache
def write_and_reads() -> tuple[Scene, Scene, Scene]:
    """Return the scenes after a write, after the dashboard's read, and after another client's read."""
    cluster = Cluster()
    cluster.request(KeyOperation("put", "cart", "tea", N2))
    written = cluster.scene()
    # The result differs from the stored value, so that no card can be its source.
    read = KeyOperation("get", "cart", node=N2, values=("milk",))
    cluster.request(read)
    own_read = cluster.scene()
    cluster.request(read, is_own=False)
    return written, own_read, cluster.scene()


@cache
def after_a_kill() -> Scene:
    cluster = Cluster()
    cluster.simulation.apply_action(parse_fault("kill n4"))
    cluster.run(2 * SECOND)
    cluster.simulation.apply_action(parse_fault("start n4"))
    cluster.run(3 * SECOND)
    return cluster.scene()


@pytest.mark.parametrize("screen", ["overview", "messages"])
def test_write_has_the_same_labels_on_both_tabs(screen: ScreenName) -> None:
    text = text_of(screen, write_and_reads()[0])
    assert re.search("write tea.*2nd ack.*saved", text, re.DOTALL)
    assert not re.search(r"\bcopy\b|after the result|\bok\b", text)


@pytest.mark.slow
def test_step_mode_has_the_labels_of_the_tabs() -> None:
    cluster = Cluster()
    cluster.request(KeyOperation("put", "cart", "tea", N2))
    disks = (host.disk for host in cluster.simulation.world.hosts.values())
    records = (disk.record(partition_of(b"cart", 16), b"cart") for disk in disks)
    versions = next(record.versions for record in records if record)
    assert message_label("write", ReplicaWrite(1, 0, b"cart", versions, NodeId(""))) == "write tea"
    assert message_label("reply", WriteResponse("ok", (), 0, {}, 1)) == "saved"
    assert message_label("request", PutRequest(b"cart", b"tea")) == "put cart = tea"
    assert message_label("request", GetRequest(b"cart")) == "get cart"


@pytest.mark.parametrize("screen", ["overview", "messages"])
def test_only_the_dashboards_own_read_shows_a_value(screen: ScreenName) -> None:
    _, own_read, other_read = write_and_reads()
    assert "got milk" in text_of(screen, own_read)
    assert "got a value" in text_of(screen, other_read)
    assert "got milk" not in text_of(screen, other_read)


@pytest.mark.slow
@pytest.mark.parametrize(("width", "height"), [(80, 24), (120, 36)])
def test_arrow_keys_reach_the_pictures_of_the_latest_incident(width: int, height: int) -> None:
    scene, selection, titles = after_a_kill(), Selection(screen="messages"), set()
    for _ in range(12):
        selection = apply_shortcut(selection, "right", scene.view, scene.now)
        text = text_of("messages", replace(scene, trace_selection=selection.look), width, height)
        titles.update(re.findall(r"╭ (\w+) n4 killed", text))
    assert titles >= {"Rejoin", "Converged"}


@pytest.mark.slow
def test_click_opens_a_picture_and_escape_closes_it() -> None:
    scene = after_a_kill()
    target = f"{TRACE_TARGET}{scene.view.incidents[0].began} back"
    selection = apply_click(Selection(screen="messages"), target, scene.view)
    assert "╭ Rejoin" in text_of("messages", replace(scene, trace_selection=selection.look))
    selection = apply_shortcut(selection, "back", scene.view, scene.now)
    assert (selection.screen, selection.look.picture) == ("messages", "")
