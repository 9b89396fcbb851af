"""Tests the columns of the Overview and the write below them, on simulated clusters."""

from __future__ import annotations

import re
from functools import cache

import pytest
from msgspec.structs import replace

from cluster.client.demo_key.writer import VALUES
from cluster.config import MS, ArchitectureName
from cluster.observe.traces.playback import ROW_US
from cluster.observe.view.followed_key import FollowedKey, ObservedCopy
from cluster.sim.interactive.manual_requests import ManualRequest
from cluster.util.glyphs import ascii_only
from cluster.util.text_width import text_width
from cluster.values.key_requests import KeyRequest
from cluster.values.members import NodeId
from tests.system.truth.judges.owner_checks import BAR, panel_text
from tests.tui.picture import assert_golden_body, assert_known_roles
from tests.tui.story import with_selection
from tests.tui.tabs.overview.simulated import SimulatedCluster, card_regions, cards, figures
from tui.draw.frame import Frame, style_by_id
from tui.draw.panel import Box
from tui.explain.caption import explain_moment
from tui.explain.followed import diagram_with_values, followed_copies, retained_traces
from tui.explain.write_steps import steps_of
from tui.panels.cards.columns import lay_out_columns
from tui.scene import Scene
from tui.tabs.overview.screen import paint

pytestmark = pytest.mark.slow

SIZES = [(80, 24), (120, 36), (200, 55)]
NAMES = ["n1", "n2", "n3", "n4", "n5"]
UNCONFIRMED = ("kill n2", 1, "isolate n3", 7)
"""Leaves n1 alone in a cluster of three, so that a write reaches only its disk."""


@cache
def after(
    *steps: str | int, nodes: int = 5, architecture: ArchitectureName = "masterless"
) -> Scene:
    cluster = SimulatedCluster(nodes, architecture=architecture).run(*steps)
    cluster.advance(1)  # A chapter is still shown in the microsecond in which its turn ends.
    return cluster.scene


def text(frame: Frame) -> str:
    return "\n".join(frame.lines())


def messages(frame: Frame) -> str:
    return text(frame).partition("4 Messages ─")[2].partition("5 Recovery")[0]


@pytest.mark.parametrize("size", SIZES[:2])
@pytest.mark.parametrize(
    ("name", "steps"), [("kill", ("kill n4", 4)), ("split", ("split n4,n5", 7))]
)
def test_columns_match_their_golden_file(name, steps, size) -> None:
    frame = paint(replace(after(*steps), motion=False), *size)
    assert_golden_body(f"columns-{name}-{size[0]}x{size[1]}", frame)


@pytest.mark.parametrize("size", SIZES)
def test_column_has_the_state_value_view_and_figures_of_its_node(size) -> None:
    scene = after("kill n4", 4)
    frame = paint(scene, *size)
    drawn = cards(frame)
    assert list(drawn) == NAMES
    assert re.search("n4 (killed|dead)", drawn["n4"][0])
    assert drawn["n4"][1:] == ["milk", "outdated"]
    assert drawn["n1"][1:] == ["✓ tea", "replica"]
    assert drawn["n2"][2].startswith("hint")
    assert drawn["n3"] == ["n3"]
    assert figures(frame, "sees") == dict.fromkeys(NAMES, "n4 dead") | {"n4": "–"}
    assert figures(frame, "hints")["n2"] == "1"
    ring = scene.view.nodes[NodeId("n1")].ring
    owned = {n: sum(i in owners for owners in ring.owners) for i, n in enumerate(ring.members)}
    bars = BAR.finditer(panel_text(frame, "2 Ring"))
    assert {bar["name"]: int(bar["count"]) for bar in bars} == owned


@pytest.mark.parametrize("size", SIZES)
def test_columns_keep_their_places_after_a_failure(size) -> None:
    assert card_regions(paint(after(), *size)) == card_regions(paint(after("kill n4", 4), *size))


@pytest.mark.parametrize("size", SIZES)
def test_split_groups_the_columns_on_both_sides_of_one_wall(size) -> None:
    frame = paint(after("split n2,n4", 7), *size)
    regions = card_regions(frame)
    assert list(regions) == ["n1", "n3", "n5", "n2", "n4"]
    walls = {x for row in frame.chars[2:-2] for x, char in enumerate(row) if char == "┃"}
    (wall,) = walls
    assert regions["n5"].x + regions["n5"].width <= wall < regions["n2"].x


@pytest.mark.parametrize("size", SIZES[:2])
def test_failed_selected_and_involved_nodes_have_columns_in_a_large_cluster(size) -> None:
    scene = replace(after("kill n11", 5, nodes=12), selected=NodeId("n12"))
    drawn = cards(paint(scene, *size))
    holders = {copy.node for copy in followed_copies(scene).nodes.values() if copy.is_newest}
    assert {"n11", "n12", *holders} <= drawn.keys()
    assert drawn["others"][0].startswith(f"+{12 - len(drawn) + 1}")
    assert drawn["n12"][0] == "▸n12"


def test_values_are_omitted_until_a_key_is_followed() -> None:
    scene = after()
    scene = replace(scene, view=replace(scene.view, followed=FollowedKey()))
    assert cards(paint(scene, 120, 36)) == {name: [name] for name in NAMES}


@pytest.mark.parametrize(
    ("architecture", "role"),
    [
        ("single", "proxy"),
        ("primary", "worker"),
        ("failover", "follower"),
        ("majority", "follower"),
    ],
)
def test_each_card_names_the_role_under_an_architecture_with_a_master(architecture, role) -> None:
    scene = after(architecture=architecture)
    (master,) = (node.name for node in scene.view.nodes.values() if node.rule.leads)
    for size in SIZES:
        roles = {name: rows[1] for name, rows in cards(paint(scene, *size)).items()}
        assert roles == dict.fromkeys(NAMES, role) | {master: "♛ master"}


@pytest.mark.parametrize("size", SIZES)
def test_arrows_name_the_operation_the_value_and_the_result(size) -> None:
    shown = messages(paint(after("kill n4", 4), *size))
    for label in (
        "put (cart = )?tea",
        "write tea",
        "hint( tea)?[ ─]*▶",
        "2nd ack|ack 2",
        "saved",
        "quorum",
    ):
        assert re.search(label, shown), label


def test_every_step_is_drawn_while_a_highlight_moves_through_them() -> None:
    scene = after("kill n4", 4)
    began = scene.view.followed.written_at
    rows, texts = [], set()
    for step in (2, 3, 4):
        frame = paint(replace(scene, now=began + step * ROW_US), 120, 36)
        rows += [y for y, line in enumerate(frame.lines()) if "│▸" in line]
        texts.add(messages(frame).count("▶") + messages(frame).count("◀"))
    assert len(rows) == 3
    assert rows == sorted(set(rows))
    assert texts == {6}
    assert "│▸" not in text(paint(replace(scene, motion=False), 120, 36))


def test_cards_never_show_a_value_before_the_diagram_does() -> None:
    cluster = SimulatedCluster()
    for value in VALUES[1:3]:
        known = len(cluster.view.followed.versions)
        while len(cluster.view.followed.versions) == known:
            cluster.advance(30 * MS)
        frame = paint(cluster.scene, 80, 24)
        assert any(value in " ".join(rows) for rows in cards(frame).values())
        assert f"put {value}" in messages(frame)


@pytest.mark.parametrize("size", SIZES)
def test_value_that_no_client_was_told_is_saved_looks_different(size) -> None:
    cluster = SimulatedCluster(3, seed=707).run(3, *UNCONFIRMED)
    frame = paint(cluster.scene, *size)
    drawn, regions = cards(frame), card_regions(frame)
    assert drawn["n1"][1:] == ["tea?", "unconfirmed"]
    assert drawn["n2"][1:] == drawn["n3"][1:] == ["✓ milk", "last saved"]
    fills = {
        name: style_by_id(frame.inks[region.y + 1][region.x]).bg for name, region in regions.items()
    }
    assert fills["n1"] != fills["n3"] == "accent"
    assert "outdated" not in text(frame)


def test_result_of_a_failed_write_is_unknown_or_refused() -> None:
    cluster = SimulatedCluster(3, seed=707).run(3, *UNCONFIRMED[:-1])
    results = set()
    for _ in range(24):
        cluster.advance(500 * MS)
        write = cluster.view.followed.writes[-1]
        if write.result is not None:
            drawn = re.search(r"◀╌* ([a-z ]+) ╌", messages(paint(cluster.scene, 120, 36)))
            results.add((write.result.outcome, drawn and drawn[1]))
    assert results >= {("maybe written", "unknown"), ("not written", "put refused")}


@pytest.mark.parametrize("key", ["demo/cart", "鍵" * 30, "a\x1b[31m" * 9])
def test_long_and_unusual_keys_stay_inside_the_gutter(key: str) -> None:
    scene = after("kill n4", 4)
    view = replace(scene.view, followed=replace(scene.view.followed, key=key))
    frame = paint(replace(scene, view=view), 80, 24)
    assert {text_width("".join(frame.row_cells(y))) for y in range(24)} == {80}
    assert "\x1b" not in text(frame)
    assert cards(frame)["n1"][1] == "✓ tea"
    assert key != "demo/cart" or "│demo/cart " in text(frame)


def test_ascii_has_no_unknown_characters() -> None:
    for steps in (("kill n4", 4), ("split n4,n5", 7)):
        frame = paint(replace(after(*steps), glyphs="ascii", colour=False), 120, 36)
        assert "?" not in ascii_only(messages(frame))
        assert_known_roles(frame)


def test_columns_stay_inside_their_panel_at_every_size() -> None:
    scene = after("split n4,n5", 7)
    for width in range(22, 130, 11):
        for height in range(8, 60, 5):
            frame = paint(scene, width, height)
            edge = {row[-1] for row in frame.chars[2:-2]}
            assert edge <= set("│┤╮╯"), (width, height)


def test_rooms_and_audits_of_the_quiz_are_omitted_until_the_user_selects_a_room() -> None:
    scene = SimulatedCluster(rooms=8, answers_per_s=4).run("split n4,n5", 6, "heal", 8).scene

    def below_tabs(scene: Scene) -> str:
        return "\n".join(paint(scene, 200, 55).lines()[1:])

    assert re.findall(r"room|audit|more\)", below_tabs(scene)) == []
    assert "room" in below_tabs(with_selection(scene, room="room-1"))


def test_concurrent_versions_of_a_set_are_not_called_siblings() -> None:
    scene = after("split n4,n5", 7, "heal", 2)
    assert cards(paint(scene, 200, 55))["n1"][2] == "siblings"

    def as_set(copy: ObservedCopy) -> ObservedCopy:
        versions = (replace(v, kind="set", value='["a","b"]') for v in copy.held.siblings)
        return replace(copy, held=replace(copy.held, siblings=tuple(versions)))

    copies = {name: as_set(copy) for name, copy in scene.view.followed.copies.items()}
    view = replace(scene.view, followed=replace(scene.view.followed, copies=copies, writes=()))
    frame = paint(replace(scene, view=view), 200, 55)
    assert cards(frame)["n1"][2] == "unmerged"
    assert "a, b / a, b" in cards(frame)["n1"][1]
    assert "CRDT" in messages(frame)


@pytest.mark.parametrize("width", [24, 54, 80])
def test_column_of_the_remaining_nodes_counts_only_its_own_side(width) -> None:
    scene = after("split n1,n2,n3,n4", 7, nodes=9)
    layout = lay_out_columns(scene, Box(0, 0, width, 10), [NodeId("n8"), NodeId("n9")])
    sides: dict[int, set[str]] = {}
    for column in layout.columns:
        assert column.x + column.width <= width
        assert not set(layout.walls).intersection(range(column.x, column.x + column.width))
        sides.setdefault(sum(x < column.x for x in layout.walls), set()).update(column.nodes)
    left, everyone = set(NAMES[:4]), set(scene.view.nodes)
    expected = [left, everyone - left] if width > 24 else [everyone]
    assert sorted(sides.values(), key=len) == expected


def test_packet_loss_does_not_explain_a_killed_node() -> None:
    def caption_after(*steps: str | int) -> str:
        scene = after(*steps, nodes=3)
        caption = explain_moment(scene.view, scene.now, followed_copies(scene))
        return " ".join(caption.wordings[0])

    assert "lost or late" in caption_after("lose 5%", 1)
    assert "lost or late" not in caption_after("lose 5%", 1, "kill n3", 1)


def test_a_write_into_a_network_split_is_never_drawn_as_arrived() -> None:
    cluster = SimulatedCluster().run("split n1,n2")
    split_at, endings = cluster.now, set()
    cluster.send(ManualRequest(1, KeyRequest("put", "cart", "ham", NodeId("n4"))))
    for _ in range(20):
        cluster.advance(50 * MS)
        trace = retained_traces(cluster.scene).playing
        if trace is None or trace.subject != "operation" or trace.began < split_at:
            continue
        steps = steps_of(trace, diagram_with_values(cluster.scene, trace))
        endings |= {link.ending for step in steps for link in step.links if link.target == "n1"}
    assert endings == {"in flight", "lost"}


def test_forwarded_write_with_a_hint_keeps_its_quorum_in_a_small_terminal() -> None:
    cluster = SimulatedCluster(rotate_writes=True, profile="interactive", partitions=8)
    text = "\n".join(paint(cluster.run("kill n4", 18).scene, 80, 24).lines())
    assert re.search("fwd.*hint.*quorum.*saved", text, re.DOTALL), text


def test_stopped_cluster_offers_no_write_and_expects_no_detection() -> None:
    cluster = SimulatedCluster(3).run("kill n1", "kill n2", "kill n3", 3)
    for name in cluster.view.nodes:
        scene = replace(
            cluster.scene,
            capabilities=cluster.scene.capabilities | {"write"},
            followed_key="cart",
            selected=name,
        )
        text = "\n".join(paint(scene, 80, 24).lines())
        assert not re.search("write cart again|noticed yet|Waiting for a node", text), text
