"""Tests of the node screen: the metrics, peers, hints and events of one node."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.facts.node import FaultHealed, FaultInjected, MemberFlapped
from cluster.observe.details.node_detail import (
    link_traffic,
    partitions_by_replica_rank,
    summarize_node,
)
from cluster.observe.fold.fold import fold
from cluster.observe.fold.nodes import apply_fault_change
from cluster.observe.state.rates import counted_rate
from cluster.observe.view.model import ClusterView, EventLine
from cluster.values.members import NodeId
from cluster.values.snapshot import TransferRow, TreeComparison
from tests.cluster.observe.diagnoses import figures
from tests.tui.picture import assert_golden_body, assert_known_roles, target_at
from tests.tui.rooms_story import settled
from tests.tui.story import (
    BACK,
    DEAD,
    KILLED,
    MS,
    N4,
    QUIET,
    RECOVERED,
    SECOND,
    START,
    SUSPECTED,
    Teller,
    lively,
    paused_story,
    removed_story,
    scene_at,
    split_story,
    story,
    view_at,
)
from tests.tui.tabs.overview.simulated import SimulatedCluster
from tui.draw.frame import Frame
from tui.explain.followed import followed_copies
from tui.scene import Scene
from tui.tabs.node.screen import node_events, paint

N5 = NodeId("n5")
SIZES = [(120, 36), (80, 24)]
MOMENTS = {"quiet": (QUIET, N5), "keeping": (DEAD, N5), "dead": (DEAD, N4)}


def text(frame: Frame) -> str:
    return "\n".join(frame.lines())


def of(at: int, name: NodeId) -> Scene:
    return replace(scene_at(at), selected=name)


@pytest.mark.parametrize(("width", "height"), SIZES)
@pytest.mark.parametrize("moment", MOMENTS)
def test_node_screen_matches_golden_file(moment: str, width: int, height: int) -> None:
    at, name = MOMENTS[moment]
    assert_golden_body(f"node-{moment}-{width}x{height}", paint(of(at, name), width, height))


@pytest.mark.slow
@given(
    st.integers(1, 220),
    st.integers(1, 70),
    st.sampled_from([story, removed_story, paused_story, split_story]),
    st.sampled_from([START, QUIET, SUSPECTED, DEAD, BACK, RECOVERED]),
    st.sampled_from(["n1", "n4", "n5", "nobody"]),
)
def test_frame_has_the_requested_size_at_any_time(
    width: int, height: int, tell: Callable[[], tuple[Fact, ...]], at: int, name: str
) -> None:
    scene = replace(scene_at(at, tell), selected=NodeId(name))
    frame = paint(scene, width, height)
    assert [len(row) for row in frame.chars] == [width] * height
    assert [len(row) for row in frame.inks] == [width] * height
    assert_known_roles(frame)


def test_screen_without_reports_shows_a_message() -> None:
    assert "No node has reported yet." in text(paint(Scene(ClusterView(), START), 120, 36))


def test_summary_describes_the_node_and_not_the_cluster() -> None:
    keeping = summarize_node(view_at(DEAD), N5, DEAD)
    assert (keeping.tone, figures(keeping.text)[:3]) == ("warn", ["n5", "30", "n4"])
    dead = summarize_node(view_at(DEAD), N4, DEAD)
    assert (dead.tone, figures(dead.text)[-4:]) == ("bad", ["60", "n1", "n3", "n5"])
    assert summarize_node(view_at(QUIET), N5, QUIET).tone == "good"


def test_wording_of_the_sentence() -> None:
    assert summarize_node(view_at(DEAD), N5, DEAD).text.startswith("n5 stores 30 hints for n4")
    dead = summarize_node(view_at(DEAD), N4, DEAD).text
    assert "is dead according to 4 of 4 peers" in dead
    assert "60 hints waiting on n1 n3 n5" in dead
    quiet = summarize_node(view_at(QUIET), N5, QUIET).text
    assert quiet.startswith("n5 is alive according to 4 of 4 reporting peers")


@pytest.mark.slow
def test_unusually_high_load_is_reported() -> None:
    def rush(teller: Teller) -> None:
        teller.beat(START + 5 * SECOND, START + 20 * SECOND)
        teller.load *= 4
        teller.beat(START + 20 * SECOND, START + 23 * SECOND)

    view = fold(ClusterView(), lively(rush))
    assert "its usual load" in summarize_node(view, N5, view.at).text


def test_peers_show_both_sides_of_a_belief() -> None:
    lines = paint(of(DEAD, N4), 120, 36).lines()
    row = next(line for line in lines if line[66:68] == "n1")
    assert "● alive" in row[74:90]
    assert "✕ dead" in row[105:]


def test_metrics_of_a_silent_node_are_not_drawn_as_zero() -> None:
    lines = paint(of(DEAD, N4), 120, 36).lines()
    row = next(line for line in lines if line.startswith("│ writes/s"))
    assert row[:63].rstrip().endswith("–")


def test_messages_that_do_not_arrive_are_counted_by_peer() -> None:
    found = link_traffic(view_at(DEAD), N5, DEAD)
    assert found[N4].lost >= 1
    assert all(not way.lost for name, way in found.items() if name != N4)
    assert all(way.median_us > 0 for name, way in found.items() if name != N4)


def test_node_partitions_match_the_ring() -> None:
    view = view_at(QUIET)
    held = partitions_by_replica_rank(view, N5, view.at)
    ring = view.nodes[N5].ring
    assert ring is not None
    index = ring.members.index(N5)
    for copy, partitions in enumerate(held):
        assert partitions == [p for p, owners in enumerate(ring.owners) if owners[copy] == index]


def test_node_log_has_events_from_and_about_the_node() -> None:
    lines = node_events(of(DEAD, N4), N4)
    assert {line.node for line in lines} >= {N4, NodeId("n2"), NodeId("lab")}
    assert all(N4 in (line.subject, line.evicted) for line in lines if line.node != N4)


def test_flaps_faults_transfers_and_differences_are_shown() -> None:
    def wavers(teller: Teller) -> None:
        teller.say(NodeId("n1"), START + 5 * SECOND, MemberFlapped(N5, 3, 30 * SECOND))

    view = fold(ClusterView(), lively(wavers))
    node = replace(
        view.nodes[N5],
        faults=("cut n1",),
        transfers={7: TransferRow(7, "waiting", N4, (), 2, 0, 0, 0, None, "n1 to answer")},
        trees=(TreeComparison(NodeId("n2"), view.at - SECOND, 38, 3),),
    )
    scene = Scene(replace(view, nodes=view.nodes | {N5: node}), view.at, selected=N5)
    shown = text(paint(scene, 120, 36))
    assert "flapped 3×" in shown
    assert "cut n1" in shown
    assert "waiting for n1 to answer" in shown
    assert "3 of 38 differ from n2" in shown


@pytest.mark.slow
def test_room_count_is_shown() -> None:
    landlord = settled(40)
    view = fold(ClusterView(), landlord.sorted())
    count = view.rooms.instance_counts[N5]
    shown = text(paint(Scene(view, view.at, selected=N5), 120, 36))
    assert f"{count} rooms" in shown


def test_a_peer_can_be_clicked() -> None:
    frame = paint(of(DEAD, N5), 120, 36)
    y = next(y for y, line in enumerate(frame.lines()) if line[66:68] == "n1")
    assert target_at(frame, 70, y) == "n1"


@pytest.mark.slow
def test_node_log_does_not_end_in_the_future() -> None:
    at = KILLED + 3 * SECOND
    assert node_events(of(at, N4), N4)[-1].at <= at


def test_round_trip_times_and_disk_rate_are_shown() -> None:
    lines = paint(of(QUIET, N5), 120, 36).lines()
    trips = scene_at(QUIET).view.nodes[N5].round_trips
    assert trips
    for peer, took in trips.items():
        (row,) = [line for line in lines if f"│ {peer} " in line and "alive" in line]
        assert f"{took / 1000:.1f} ms" in row
    assert any(line.startswith("│ disk kB/s") for line in lines)
    node = replace(scene_at(QUIET).view.nodes[N5], round_trips={})
    nodes = {**scene_at(QUIET).view.nodes, N5: node}
    older = replace(of(QUIET, N5), view=replace(scene_at(QUIET).view, nodes=nodes))
    assert any("→ " in line for line in paint(older, 120, 36).lines())


@pytest.mark.slow
def test_removed_node_owns_nothing_and_its_log_includes_the_removal() -> None:
    for after, owns in ((3_200 * MS, " 41 of 64"), (14_000 * MS, " 0 of 64")):
        at = KILLED + after
        shown = "\n".join(paint(scene_at(at, removed_story, selected=N4), 120, 36).lines())
        assert owns in shown, shown
    lines = node_events(scene_at(at, removed_story), N4)
    assert sum(line.kind == "removed" for line in lines) == 4
    others = node_events(scene_at(at, removed_story), N5)
    assert all(line.node == N5 for line in others if line.subject == N4)


@pytest.mark.slow
def test_simulated_node_omits_host_metrics() -> None:
    from cluster.sim.interactive.commands import AdvanceTime, Setup
    from cluster.sim.interactive.session import WatchSession
    from cluster.sim.simulator import START as BEGAN

    theatre = WatchSession(Setup(5, 3))
    view = ClusterView()
    answer = theatre.handle_command(AdvanceTime(BEGAN + 6 * SECOND, 10 * SECOND))
    while answer.behind:
        view = fold(view, answer.facts)
        answer = theatre.handle_command(AdvanceTime(BEGAN + 6 * SECOND, 10 * SECOND))
    view = fold(view, answer.facts)
    drawn = text(paint(Scene(view=view, now=answer.now, selected=NodeId("n2")), 120, 36))
    assert "messages/s" in drawn, "what it does is told"
    assert not [word for word in ("disk kB/s", "loop lag ms", "memory MB") if word in drawn]
    of_processes = text(paint(of(QUIET, N5), 120, 36))
    assert "memory MB" in of_processes


def test_event_text_does_not_decide_which_node_an_event_is_about() -> None:
    mention = EventLine(QUIET, NodeId("n1"), "n5 appears only in the text", "plain")
    about = EventLine(QUIET, NodeId("n1"), "any wording", "plain", subject=N5)
    view = replace(view_at(QUIET), events=(mention, about))
    assert node_events(Scene(view, QUIET), N5) == [about]


@pytest.mark.parametrize(("width", "height"), [*SIZES, (200, 55)])
def test_both_addresses_are_labelled(width: int, height: int) -> None:
    node = view_at(QUIET).nodes[N5]
    shown = text(paint(of(QUIET, N5), width, height))
    assert f"HTTP address    {node.window}" in shown
    assert f"gossip address  {node.gossip}" in shown


@pytest.mark.parametrize(("width", "height"), [*SIZES, (200, 55)])
def test_charts_fill_their_width_from_the_first_seconds(width: int, height: int) -> None:
    lines = paint(of(START + 3 * SECOND, N5), width, height).lines()
    chart = next(line for line in lines if line.startswith("│ memory MB")).split("│")[1][14:-8]
    assert chart
    assert set(chart) <= set("▁▂▃▄▅▆▇█")


def test_packet_loss_is_shown_once_as_the_share_of_this_end() -> None:
    scene = of(QUIET, N5)
    node = scene.view.nodes[N5]
    for percent in (11, 29):
        detail, amounts = f"{percent}% loss with everyone", ((NodeId(""), percent),)
        fault = FaultInjected("loss", N5, (), detail, amounts)
        fact = Fact(N5, 1, 1, 1, 1, fault)
        node = apply_fault_change(node, fact, fault)
    scene = replace(scene, view=replace(scene.view, nodes={**scene.view.nodes, N5: node}))
    assert "this end: loss 29% with everyone" in text(paint(scene, 120, 36))
    assert "this end: loss 29%" in text(paint(scene, 80, 24))
    assert not apply_fault_change(node, fact, FaultHealed("loss", N5)).faults


@pytest.mark.slow
@pytest.mark.parametrize("size", SIZES)
def test_the_page_starts_with_the_card_of_its_node(size: tuple[int, int]) -> None:
    scene = SimulatedCluster().run(6).scene
    name, copy = next(item for item in followed_copies(scene).nodes.items() if item[1].values)
    frame = paint(replace(scene, selected=name), *size)
    (card,) = (hit for hit in frame.hits if hit.target == name and hit.y == 3)
    rows = frame.chars[card.y : card.y + card.height]
    assert copy.values[0] in "".join("".join(row[card.x : card.x + card.width]) for row in rows)


@pytest.mark.parametrize(
    ("rate", "text"), [(0.7, "0.7 operations"), (1.02, "1 operation"), (2, "2 operations")]
)
def test_the_noun_agrees_with_the_rounded_rate(rate: float, text: str) -> None:
    assert counted_rate(rate, "operation") == f"{text} per second"
