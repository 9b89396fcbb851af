"""Tests the values in the cluster picture and the labels of a small ring, on simulated clusters."""

from __future__ import annotations

import re
from functools import cache
from itertools import combinations

import pytest
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.observe.fold.fold import fold
from cluster.observe.view.followed_key import FollowedKey
from cluster.observe.view.model import ClusterView
from cluster.protocol.messages import PutRequest
from cluster.sim.interactive.commands import AdvanceTime, Setup, SimCommand
from cluster.sim.interactive.manual_requests import ManualRequest
from cluster.sim.interactive.session import WatchSession
from cluster.sim.simulator import START
from cluster.util.glyphs import ascii_only
from cluster.util.text_width import text_width
from cluster.values.fault_actions import parse_fault
from cluster.values.key_requests import KeyRequest
from cluster.values.members import NodeId
from tests.tui.picture import assert_golden, assert_known_roles
from tui.draw.frame import Frame
from tui.draw.panel import Box
from tui.explain.followed import followed_copies
from tui.explain.ring_state import highlighted_key_location, ring_state
from tui.panels.ring.cluster_panel import drawing_box, paint_ring_panel
from tui.panels.ring.description import describe_cluster
from tui.pictures.cluster.node_layout import overlaps_any
from tui.pictures.ring.band import segment_label_boxes
from tui.scene import Scene

SMALL, MEDIUM, LARGE = SIZES = (38, 17), (58, 27), (94, 46)
"""The sizes of the Overview's Ring panel at 80x24, 120x36 and 200x55."""


class Cluster:
    """A simulated cluster in which only the test writes the followed key, `cart`."""

    def __init__(self, nodes: int, partitions: int = 0) -> None:
        setup = Setup(
            7, nodes, rooms=0, answers_per_s=0, partitions=partitions, background_writes=True
        )
        self.session, self.view, self.now = WatchSession(setup), ClusterView(), START
        self.wait(5)
        self.replicas = highlighted_key_location(self.scene).replicas
        self.others = [name for name in self.view.nodes if name not in self.replicas]
        self.put(b"old1", self.replicas[0])

    @property
    def scene(self) -> Scene:
        return Scene(self.view, self.now, motion=False)

    def send(self, command: SimCommand) -> bool:
        response = self.session.handle_command(command)
        assert not response.refused
        self.view, self.now = fold(self.view, response.facts), response.now
        return not response.behind

    def wait(self, seconds: int) -> None:
        command = AdvanceTime(self.now + seconds * SECOND, 10 * SECOND)
        while not self.send(command):
            pass

    def fault(self, text: str) -> None:
        self.send(parse_fault(text))
        self.wait(3)

    def put(self, value: bytes, node: NodeId) -> None:
        self.send(ManualRequest(1, KeyRequest("put", "cart", value.decode(), node)))
        self.wait(1)


@cache
def after(fault: str, nodes: int = 5, partitions: int = 0) -> tuple[Scene, NodeId]:
    """Return the scene after a fault of one replica and a new write, and that replica."""
    cluster = Cluster(nodes, partitions)
    writer, victim, _ = cluster.replicas
    if fault == "split":
        cluster.fault(f"split {','.join([victim, *cluster.others[: nodes // 2 - 1]])}")
        cluster.put(b"jam", victim)
    else:
        cluster.fault("add" if fault == "add" else f"{fault} {victim}")
    cluster.put(b"tea", writer)
    return cluster.scene, victim


def panel(scene: Scene, size: tuple[int, int] = MEDIUM) -> Frame:
    frame = Frame(*size)
    paint_ring_panel(frame, scene, Box(0, 0, *size), tab=None)
    return frame


def text_in(frame: Frame, box: Box) -> list[str]:
    rows = range(box.y, box.bottom)
    return ["".join(frame.row_cells(y)[box.x : box.right]).strip() for y in rows]


def cards(frame: Frame) -> dict[str, list[str]]:
    """Return the rows of each node, after checking that no two nodes overlap."""
    boxes = {str(hit.target): Box(*hit[:4]) for hit in frame.hits}
    assert not any(overlaps_any(one, [other]) for one, other in combinations(boxes.values(), 2))
    return {name: text_in(frame, box) for name, box in boxes.items()}


@pytest.mark.slow
@pytest.mark.parametrize("nodes", [3, 5, 9])
@pytest.mark.parametrize("fault", ["kill", "wipe", "split", "add"])
def test_every_node_shows_its_own_value_at_every_size(fault: str, nodes: int) -> None:
    scene, _ = after(fault, nodes)
    copies = followed_copies(scene).nodes
    for size in SIZES:
        drawn = cards(panel(scene, size))
        assert drawn.keys() == copies.keys()
        for name, copy in copies.items():
            shown = re.findall("old1|tea|jam", " ".join(drawn[name]))
            assert shown == list(copy.values), (size, name)


@pytest.mark.slow
def test_large_cluster_keeps_the_cards_that_have_a_value() -> None:
    scene, victim = after("kill", 16)
    for size in SIZES:
        drawn = {name: " ".join(rows) for name, rows in cards(panel(scene, size)).items()}
        assert sum("tea" in text for text in drawn.values()) == 3
        assert "old1" in drawn[victim]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fault", "rows"),
    [
        ("kill", ["✕ n5 killed", "old1", "outdated"]),
        ("pause", ["✕ n5 paused", "old1", "outdated"]),
        ("wipe", ["✕ n5 wiped", "empty", "wiped"]),
    ],
)
def test_failed_node_shows_the_cause_and_its_last_value(fault: str, rows: list[str]) -> None:
    scene, victim = after(fault)
    drawn = cards(panel(scene))
    assert drawn[victim] == rows
    assert sorted(card[1:] for name, card in drawn.items() if name != victim) == [
        ["", ""],
        ["tea", f"hint for {victim}"],
        ["tea", "replica"],
        ["tea", "replica"],
    ]


@pytest.mark.slow
@pytest.mark.parametrize("size", SIZES)
def test_selecting_a_killed_node_keeps_the_cause(size: tuple[int, int]) -> None:
    scene, victim = after("kill")
    assert "killed" in cards(panel(replace(scene, selected=victim), size))[victim][0]


@pytest.mark.slow
@pytest.mark.parametrize("size", SIZES)
@pytest.mark.parametrize("nodes", [5, 9])
def test_replica_hint_and_outdated_copy_differ_without_colour(
    size: tuple[int, int], nodes: int
) -> None:
    scene, victim = after("kill", nodes)
    frame = panel(replace(scene, colour=False, glyphs="ascii"), size)
    bodies = {name: ascii_only(" ".join(rows[1:])).strip() for name, rows in cards(frame).items()}
    assert len({body for body in bodies.values() if "tea" in body}) == 2
    assert bodies[victim].replace("old1", "tea") not in bodies.values()
    assert "?" not in "".join(bodies.values())


@pytest.mark.slow
@pytest.mark.parametrize(
    "value",
    [
        b"x" * 500,
        "日本語のテキスト".encode(),
        b"\xff\x00\x01",
        b"\x1b[2J\r\n",
        "a\u202eb".encode(),
        b"",
    ],
)
def test_any_value_stays_inside_its_card(value: bytes) -> None:
    cluster = Cluster(3)
    before = {size: panel(cluster.scene, size).hits for size in SIZES}
    # The dashboard sends only text, but another client can store any bytes.
    context = cluster.view.followed.copies[cluster.replicas[0]].history
    put = PutRequest(b"cart", value, "text/plain", context, trace=True)
    cluster.session.simulation.world.ask(cluster.replicas[0], put, lambda _response: None)
    cluster.wait(1)
    for size in SIZES:
        frame = panel(cluster.scene, size)
        assert "old1" not in "".join(frame.lines())
        assert frame.hits == before[size]
        assert all(any(rows[1:-1] or rows[1:]) for rows in cards(frame).values())
        assert all(line.isprintable() and text_width(line) == size[0] for line in frame.lines())
        assert_known_roles(frame)


@pytest.mark.slow
@pytest.mark.parametrize("size", SIZES)
def test_followed_partition_names_its_replicas(size: tuple[int, int]) -> None:
    scene, _ = after("kill")
    numbers = [name[1:] for name in highlighted_key_location(scene).replicas]
    text = "\n".join(panel(scene, size).lines())
    assert re.search(rf"cart(: |.*\n.*)n?{' n?'.join(numbers)}", text)


@pytest.mark.slow
def test_recording_without_values_shows_none() -> None:
    scene, _ = after("kill")
    scene = replace(scene, view=replace(scene.view, followed=FollowedKey()), followed_key="cart")
    diagram = describe_cluster(scene)
    assert not diagram.captions
    assert all(node.stored is None and node.share for node in diagram.sides[0])


def segment_labels(scene: Scene, size: tuple[int, int]) -> list[list[str]]:
    """Return the replicas that are drawn beside each partition, with their marks."""
    frame = panel(scene, size)
    picture = drawing_box(scene, None, Box(0, 0, *size).inset(1, 1))
    boxes = segment_label_boxes(picture.width, picture.height, describe_cluster(scene).segments)
    texts = (text_in(frame, box._replace(x=box.x + 1, y=box.y + 1))[0] for box in boxes)
    return [re.findall(r"[✕+]?\d", text) for text in texts]


def owners_of(scene: Scene) -> list[list[str]]:
    ring = ring_state(scene).table
    return [[ring.members[owner][1:] for owner in owners] for owners in ring.owners]


@pytest.mark.slow
@pytest.mark.parametrize("size", SIZES)
@pytest.mark.parametrize("partitions", [8, 16])
def test_small_ring_names_every_replica_and_marks_failed_and_new_ones(
    size: tuple[int, int], partitions: int
) -> None:
    killed, victim = after("kill", 5, partitions)
    before = owners_of(killed)
    assert segment_labels(killed, size) == [
        [f"✕{node}" if node == victim[1:] else node for node in owners] for owners in before
    ]
    joined, _ = after("add", 5, partitions)
    assert segment_labels(joined, size) == [
        [node if node in earlier else f"+{node}" for node in owners]
        for earlier, owners in zip(before, owners_of(joined), strict=True)
    ]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fault", "partitions", "size"),
    [("kill", 0, SMALL), ("kill", 0, MEDIUM), ("split", 0, MEDIUM), ("add", 16, MEDIUM)],
)
def test_picture_matches_its_golden_frame(
    fault: str, partitions: int, size: tuple[int, int]
) -> None:
    scene, _ = after(fault, 5, partitions)
    # The replayed messages depend on the simulation's timing.
    scene = replace(scene, view=replace(scene.view, trace=ClusterView().trace))
    assert_golden(f"values-{fault}-{size[0]}x{size[1]}", panel(scene, size))


@pytest.mark.slow
def test_legend_of_the_selected_node_does_not_continue_the_caption() -> None:
    cluster = Cluster(5)
    cluster.put(b"a", cluster.replicas[0])
    selected = cluster.others[0]
    scene = replace(cluster.scene, selected=selected)
    border = panel(scene, (MEDIUM[0], SMALL[1])).lines()[-1]
    assert "cart = a" in border
    assert f"on {selected}" not in border
    assert f"on {selected}" in panel(scene, MEDIUM).lines()[-1]
