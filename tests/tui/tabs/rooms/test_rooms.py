"""Tests of the Rooms tab: how it lists each node's rooms (actor processes), whether few or
many, and how the user selects one.
"""

from __future__ import annotations

import re
from collections.abc import Callable

import pytest
from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.observe.details.room_lanes import LINGER_US, room_cells_by_node
from cluster.observe.fold.fold import fold
from cluster.observe.state.nodes.agreement import member_agreement
from cluster.observe.view.model import ClusterView
from cluster.util.glyphs import ascii_only
from cluster.util.quantities import duration
from cluster.values.members import NodeId
from tests.tui.narrator import MS, N4, START
from tests.tui.picture import assert_golden_body, assert_known_roles, target_at
from tests.tui.rooms_story import (
    CALM,
    EMPTYING,
    HEALED,
    HOME_AGAIN,
    KILLED,
    MOVING,
    TWINS,
    drained,
    fallen,
    scene_at,
    settled,
    thousand,
    twins,
    view_at,
)
from tests.tui.story import with_selection
from tests.tui.tabs.overview.simulated import SimulatedCluster
from tui.dashboard.selection import Selection, apply_click, apply_shortcut
from tui.draw.frame import ROOM, Frame, style_by_id
from tui.keymap import resolve_action
from tui.scene import Scene
from tui.sheets.help import paint_help
from tui.tab_selection import TabSelection
from tui.tabs.rooms.screen import choose_detail_level, paint

SIZES = [(120, 36), (80, 24)]
Tell = Callable[[], tuple[Fact, ...]]
MOMENTS: dict[str, tuple[int, Tell, str]] = {
    "calm": (CALM, fallen, "room-7"),
    "emptying": (EMPTYING, fallen, "room-6"),
    "drained": (MOVING + 100 * MS, drained, ""),
    "twins": (TWINS, twins, "room-17"),
    "thousand": (EMPTYING, thousand, ""),
}


def text(frame: Frame) -> str:
    return "\n".join(frame.lines())


def scene(moment: str, **changes: object) -> Scene:
    at, scenario, room = MOMENTS[moment]
    return replace(
        scene_at(at, scenario, selected=None, selection=TabSelection(room=room)), **changes
    )


def lane(frame: Frame, name: str) -> str:
    """Return the screen rows that list a node's rooms, joined into one string."""
    lines = frame.lines()
    start = next(y for y, line in enumerate(lines) if line[2:].startswith(f"{name} "))
    rows = [lines[start]]
    for line in lines[start + 1 :]:
        if line[1:4].strip():
            break
        rows.append(line)
    return " ".join(row[1:-1] for row in rows)


@pytest.mark.slow
@pytest.mark.parametrize(("width", "height"), SIZES)
@pytest.mark.parametrize("moment", MOMENTS)
def test_lanes_match_golden_file(moment: str, width: int, height: int) -> None:
    assert_golden_body(f"rooms-{moment}-{width}x{height}", paint(scene(moment), width, height))


@pytest.mark.slow
def test_marks_are_distinct_in_monochrome_ascii() -> None:
    frame = paint(scene("emptying", colour=False, glyphs="ascii"), 80, 24)
    assert_golden_body("rooms-emptying-ascii-80x24", frame)
    assert ascii_only(text(frame)).count("?") == text(frame).count("?")
    assert " ^ " in lane(frame, "n4")
    assert " . " in lane(frame, "n4")


@pytest.mark.slow
@pytest.mark.parametrize("width", [1, 20, 40, 60, 80, 100, 120, 200])
@pytest.mark.parametrize("height", [1, 8, 12, 18, 24, 36, 60])
@pytest.mark.parametrize("moment", MOMENTS)
def test_rooms_screen_paints_at_any_size(moment: str, width: int, height: int) -> None:
    assert_known_roles(paint(scene(moment), width, height))


@pytest.mark.slow
def test_screen_without_rooms_shows_a_message() -> None:
    shown = text(paint(scene_at(KILLED), 80, 24))
    assert "No node has reported a room yet." in shown
    assert "Ring" in shown
    assert "Events" in shown
    paint(Scene(ClusterView(), START), 80, 24)


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("count", [1, 2, 12, 40])
def test_any_number_of_nodes_has_lanes(count: int) -> None:
    view = fold(ClusterView(), settled(60, count).sorted())
    for width, height in (*SIZES, (200, 60)):
        frame = paint(Scene(view, KILLED, selected=NodeId(f"n{count}")), width, height)
        shown = text(frame)
        assert f"▸n{count} " in shown
        assert "more nodes" in shown or count <= height


def test_every_room_has_one_mark_in_its_nodes_lane_and_names_where_they_fit() -> None:
    frame = paint(scene("calm"), 120, 36)
    view = view_at(CALM, fallen)
    for room in view.rooms.by_name.values():
        assert f"● {room.name} " in lane(frame, room.instances[0].node)
    small = paint(scene("calm"), 80, 24)
    held = view.rooms.instance_counts
    for name in view.nodes:
        # There is one dot for each room, plus one dot that shows that the node is alive.
        assert lane(small, name).count("●") == held[name] + 1
        assert lane(small, name).split()[-1] == str(held[name])


@pytest.mark.slow
def test_aggregated_mark_shows_the_worst_state_and_the_room_count() -> None:
    shown = text(paint(scene("thousand"), 80, 24))
    assert "each mark is the worst of 3 rooms" in shown
    assert "○○○" in shown


@pytest.mark.parametrize("most", [0, 1, 7, 40, 200, 2_000, 10_000])
@pytest.mark.parametrize("rows", [1, 2, 4])
def test_the_densest_lane_always_fits(most: int, rows: int) -> None:
    from cluster.observe.details.room_lanes import RoomCell

    cells = [RoomCell(n, f"room-{n}", "serving") for n in range(most)]
    grain = choose_detail_level({N4: cells}, 70, rows)
    assert -(-most // grain.rooms_per_mark) <= 70 // grain.cell * rows


@pytest.mark.slow
@pytest.mark.long
def test_a_dead_nodes_lane_empties_into_the_others() -> None:
    def left(at: int) -> int:
        judged = member_agreement(view_at(at, fallen), at)
        return sum(
            c.mark == "orphan" for c in room_cells_by_node(view_at(at, fallen), at, judged)[N4]
        )

    before = view_at(CALM, fallen).rooms.instance_counts[N4]
    counted = [left(at) for at in range(KILLED + 10 * MS, HOME_AGAIN, 50 * MS)]
    assert counted[0] == before
    assert counted[-1] == 0
    assert sorted(counted, reverse=True) == counted
    assert "○ 4" in lane(paint(scene("emptying"), 120, 36), "n4")


@pytest.mark.slow
def test_moved_room_is_briefly_marked_at_its_source_and_target() -> None:
    gone = view_at(EMPTYING, fallen)
    flight = gone.rooms.latest_moves["room-6"]
    for at, marks in (
        (EMPTYING, ("left", "arrived")),
        (flight.ended + LINGER_US, ("", "serving")),
    ):
        drawn = room_cells_by_node(gone, at, member_agreement(gone, at))
        there = {n: [c.mark for c in cells if c.room == "room-6"] for n, cells in drawn.items()}
        assert there[N4] == [m for m in marks[:1] if m]
        assert there[flight.to] == [marks[1]]
    frame = paint(scene("emptying", selection=TabSelection(room="")), 120, 36)
    assert "↓ room-6" in lane(frame, "n4")


@pytest.mark.slow
def test_line_connects_the_source_and_target_lanes_of_a_move() -> None:
    calm, moving = paint(scene("calm"), 120, 36), paint(scene("drained"), 120, 36)
    assert "◂" not in text(calm)
    assert "◂" in lane(moving, "n5")
    still = paint(scene("drained", motion=False), 120, 36)
    assert text(still).count("◂") == text(moving).count("◂")


@pytest.mark.slow
def test_rooms_that_run_twice_are_marked_in_both_lanes() -> None:
    view = view_at(TWINS, twins)
    frame = paint(scene("twins", selection=TabSelection(room="")), 120, 36)
    double = [r for r in view.rooms.by_name.values() if len(r.instances) == 2]
    assert len(double) > 4
    for room in double:
        for place in room.instances:
            assert f"◐ {room.name} " in lane(frame, place.node)
    assert "◐ room" not in text(paint(scene_at(HEALED, twins), 120, 36))


def test_selected_room_shows_its_node_token_and_recent_events() -> None:
    shown = text(paint(scene("emptying"), 120, 36))
    assert "room-6 quiz" in shown
    assert "n5 ● running" in shown
    assert "token 2" in shown
    assert "home n" in shown
    assert "took over room-6" in shown
    assert shown.count("claimed room-6 with token 2") == 1, "only the room's own panel has tokens"


@pytest.mark.slow
def test_screen_summarizes_restarts() -> None:
    shown = text(paint(scene_at(HOME_AGAIN, fallen), 120, 36))
    assert "n4's 7 rooms restarted within 2.0 s" in shown


@pytest.mark.slow
@pytest.mark.parametrize("size", [(120, 36), (200, 55)])
def test_rooms_are_listed_only_if_the_tiles_have_no_names(size: tuple[int, int]) -> None:
    assert "╭ Rooms" not in text(paint(scene("twins"), *size))
    assert "╭ Rooms" in text(paint(scene_at(CALM, thousand), *size))


def test_no_node_has_its_own_colour() -> None:
    frame = paint(scene("emptying"), 200, 55)
    assert not any(style_by_id(i).fg.startswith("owner") for row in frame.inks[2:-2] for i in row)


# --- selection ----------------------------------------------------------------------------------


def test_right_and_left_cycle_through_the_rooms_of_all_lanes() -> None:
    view = view_at(CALM, fallen)
    selection = apply_shortcut(
        Selection(screen="rooms", selected=NodeId("n2")), "right", view, CALM
    )
    first = selection.room
    assert view.rooms.by_name[first].instances[0].node == "n2"
    seen = [first]
    for _ in range(39):
        selection = apply_shortcut(selection, "right", view, CALM)
        seen.append(selection.room)
    assert len(set(seen)) == 40
    assert apply_shortcut(selection, "right", view, CALM).room == first
    assert apply_shortcut(selection, "left", view, CALM).room == seen[-2]
    assert apply_shortcut(Selection(), "right", ClusterView(), CALM).room == ""


def test_on_other_screens_right_and_left_choose_a_node() -> None:
    assert resolve_action("right", "overview") == "next_node"
    assert resolve_action("left", "compare") == "previous_node"
    assert resolve_action("right", "rooms") == "right"


def test_click_toggles_the_selection_of_a_room() -> None:
    view = view_at(CALM, fallen)
    frame = paint(scene("calm"), 120, 36)
    lines = frame.lines()
    y = next(y for y, line in enumerate(lines) if "room-12" in line)
    target = target_at(frame, lines[y].index("room-12"), y)
    assert isinstance(target, str)
    assert target == ROOM + "room-12"
    selection = apply_click(Selection(screen="rooms"), target, view)
    assert selection.room == "room-12"
    assert apply_click(selection, target, view).room == ""
    assert target_at(frame, 3, y) in view.nodes


def test_escape_clears_the_room_then_the_node_then_leaves_the_screen() -> None:
    view = view_at(CALM, fallen)
    selection = Selection(screen="rooms", selected=N4, room="room-7")
    steps: list[tuple[str, str | None, str]] = []
    for _ in range(3):
        selection = apply_shortcut(selection, "back", view, CALM)
        steps.append((selection.screen, selection.selected, selection.room))
    assert steps == [("rooms", N4, ""), ("rooms", None, ""), ("overview", None, "")]


def test_the_chosen_room_stands_out_without_colour() -> None:
    frame = paint(scene("calm", colour=False), 80, 24)
    grounds = {style_by_id(i).bg for row in frame.inks for i in row}
    assert "selection" in grounds


def test_the_help_sheet_names_the_keys_of_rooms() -> None:
    frame = paint(scene("calm"), 120, 36)
    paint_help(frame, scene("calm"), "rooms")
    shown = text(frame)
    assert "next room" in shown


@pytest.mark.parametrize("width", [120, 80])
def test_filter_shows_matching_rooms_and_counts_hidden_rooms(width: int) -> None:
    whole = paint(scene("calm"), width, 36)
    frame = paint(scene("calm", filter="room-12"), width, 36)
    text = "\n".join(frame.lines())
    total = sum(1 for hit in whole.hits if str(hit.target).startswith(ROOM))
    rooms = {hit.target for hit in frame.hits if str(hit.target).startswith(ROOM)}
    assert rooms == {ROOM + "room-12"}
    assert f"{total - 1} of {total} hidden" in text
    nowhere = "\n".join(paint(scene("calm", filter="no such"), width, 36).lines())
    assert "Press esc" in nowhere


def test_node_filter_shows_its_lane_with_unchanged_counts() -> None:
    whole, frame = paint(scene("calm"), 120, 36), paint(scene("calm", filter="n2"), 120, 36)
    targets = {hit.target for hit in frame.hits if isinstance(hit.target, str)}
    assert "n2" in targets
    assert "n1" not in targets
    assert lane(frame, "n2").split()[-3:] == lane(whole, "n2").split()[-3:]


@pytest.mark.slow
def test_a_merged_duplicate_is_reported_once() -> None:
    shown = "\n".join(paint(scene_at(HEALED, twins), 200, 55).lines())
    stopped = re.findall(r" n\d stopped (\w+ \w+|\S+)", shown)
    assert set(stopped) == {"a duplicate"}


@pytest.mark.parametrize("state", ["failed", "starting"])
@pytest.mark.parametrize("has_instance", [True, False])
def test_unknown_start_time_is_not_drawn_as_a_duration(state: str, has_instance: bool) -> None:
    calm = scene("calm")
    rooms = calm.view.rooms
    room = rooms.by_name[calm.selection.room]
    places = (replace(room.instances[0], state=state, since=0),) if has_instance else ()
    by_name = {room.name: replace(room, instances=places, since=0)}
    view = replace(calm.view, rooms=replace(rooms, by_name=by_name))
    for size in SIZES:
        for selected in (room.name, ""):
            screen = text(paint(with_selection(replace(calm, view=view), room=selected), *size))
            assert room.name in screen
            assert duration(calm.now) not in screen


@pytest.mark.slow
@pytest.mark.parametrize("size", SIZES)
def test_a_wall_divides_the_instances_of_each_duplicate(size: tuple[int, int]) -> None:
    cluster = SimulatedCluster(rooms=12, answers_per_s=4).run(3, "split n2,n4", 6)
    frame = paint(cluster.scene, *size)
    (wall,) = (
        y for y, line in enumerate(frame.lines()) if "━━━" in line and y > 2 and line[0] == "│"
    )
    bottom = next(y for y, line in enumerate(frame.lines()) if line.startswith("╰"))
    tiles = [hit for hit in frame.hits if str(hit.target).startswith(ROOM) and hit.y < bottom]
    drawn = [{hit.target for hit in tiles if (hit.y < wall) == above} for above in (True, False)]
    hosts = cluster.session.simulation.world.hosts
    running = [
        {ROOM + room for name in side for room in hosts[name].node.rooms.running_processes}
        for side in (("n1", "n3", "n5"), ("n2", "n4"))
    ]
    assert running[0] & running[1]
    assert drawn in (running, running[::-1])


@pytest.mark.parametrize("size", SIZES)
def test_the_tab_says_what_a_room_is(size: tuple[int, int]) -> None:
    assert "A room is a named process" in text(paint(scene("calm"), *size))


@pytest.mark.slow
@pytest.mark.parametrize("architecture", ["masterless", "single"])
def test_the_tab_promises_a_move_only_if_rooms_move(architecture: str) -> None:
    cluster = SimulatedCluster(3, architecture=architecture, rooms=6, answers_per_s=4).run(2)
    promises_move = "it moves" in text(paint(cluster.scene, 120, 36))
    rooms = cluster.run("kill n1", 10).view.rooms.by_name.values()
    assert promises_move == all(any(i.node != "n1" for i in room.instances) for room in rooms)


def test_the_title_counts_only_running_rooms_as_placed() -> None:
    emptying = scene("emptying")
    title = next(line for line in paint(emptying, 120, 36).lines() if "Placement" in line)
    down = int(re.findall(r"(\d+) down", title)[0])
    assert f"{40 - down} of 40 rooms on 4 nodes" in title
