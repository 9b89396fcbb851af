"""Tests of the menu of actions, and of the pictures that a pointer acts on."""

from __future__ import annotations

import pytest
from msgspec.structs import replace
from textual.events import Click
from textual.pilot import Pilot

from cluster.observe.fold.fold import fold
from cluster.observe.state.data.placement import Health
from cluster.observe.view.key_operation import KeyOperation
from cluster.observe.view.model import ClusterView
from cluster.util.glyphs import SETS, GlyphSet
from tests.cluster.sim.stepping.support import play, stepping
from tests.tui.headless import FakeHands, dashboard, see, see_cluster, shown
from tests.tui.picture import target_at
from tui.actions.available import available_offers
from tui.actions.data import write_offer
from tui.actions.model import CANCEL
from tui.dashboard.app import MasterlessApp
from tui.dashboard.frame_widget import FrameView
from tui.dashboard.menu import ALL_GROUPS
from tui.dashboard.options import DashboardOptions
from tui.draw.frame import Frame
from tui.panels.ring.summary import health_arc
from tui.pictures.ring.band import RingGeometry, draw_ring
from tui.scene import Scene
from tui.sheets.action_menu import paint_prompt_buttons
from tui.step_mode import StepModeView
from tui.tabs.registry import paint_screen


class AcceptingStore:
    async def perform(self, operation: KeyOperation, view: ClusterView) -> KeyOperation:
        return replace(operation, outcome="ok")


def writable_dashboard() -> tuple[MasterlessApp, FakeHands]:
    hands = FakeHands()
    hands.go.set()
    return dashboard(hands=hands, options=DashboardOptions(store=AcceptingStore())), hands


async def click(app: MasterlessApp, pilot: Pilot[int], *texts: str) -> None:
    """Click the first occurrence of each text below the verdict."""
    for text in texts:
        app.paint(app.feed.live_time())
        rows = list(enumerate(shown(app).splitlines()))[2:]
        places = [(row.index(text), y) for y, row in rows if text in row]
        assert places, shown(app)
        await pilot.click(offset=places[0])
        await pilot.pause()


@pytest.mark.slow
async def test_clicks_cut_a_link_and_write_with_chosen_quorums() -> None:
    app, hands = writable_dashboard()
    async with app.run_test(size=(80, 24)) as pilot:
        await see_cluster(pilot)
        await click(app, pilot, "n2", "Cut a link of n2", "to n4")
        await see(pilot, lambda: hands.done == ["cut n2 n4"])
        await click(app, pilot, "n3", "Change quorums", "W=1", "Write cat")
        await click(app, pilot, "n1", "Write cat")
        await see(pilot, lambda: len(app.keys.operations.finished) == 2)
        sent = [(each.node, each.value, each.w) for each in app.keys.operations.finished]
        assert sent == [("n3", "v1", 1), ("n1", "v2", 1)]
        await pilot.press("o", "up", "enter")
        await see(pilot, lambda: hands.done[1:] == ["split n1"])


@pytest.mark.slow
async def test_the_menu_slows_wipes_and_removes_a_node() -> None:
    app, hands = writable_dashboard()
    async with app.run_test(size=(80, 24)) as pilot:
        await see_cluster(pilot)
        await click(app, pilot, "n2", "Slow n2", "n3", "Wipe the disk of n3", "n1", "Make n1 leave")
        await see(pilot, lambda: len(hands.done) == 3)
        assert hands.done == ["slow n2 500ms", "wipe n3", "leave n1"]


@pytest.mark.slow
async def test_a_click_cancels_every_prompt() -> None:
    app, hands = writable_dashboard()
    async with app.run_test(size=(80, 24)) as pilot:
        await see_cluster(pilot)
        await pilot.press("down", "w")
        await click(app, pilot, "n4", "Kill n4")
        await see(pilot, lambda: hands.done == ["kill n4"])
        for key in ("w", "colon", "slash", "m", "K"):
            await pilot.press(key)
            assert app.displayed_scene().typing is not None
            app.paint(app.feed.live_time())
            await pilot.click(offset=(75, 23))
            await see(pilot, lambda: app.displayed_scene().typing is None)
        assert not app.keys.operations.finished
        assert not app.state.closing


@pytest.mark.slow
@pytest.mark.long
async def test_a_double_click_does_not_press_the_menu_that_it_opens() -> None:
    app, hands = writable_dashboard()
    async with app.run_test(size=(40, 12)) as pilot:
        await see(pilot, lambda: "5 of 5 alive" in shown(app))
        widget = app.query_one(FrameView)
        for chain in (1, 2):
            widget.on_click(Click(widget, 21, 4, 0, 0, 1, False, False, False, chain=chain))
            await pilot.pause()
            app.paint(app.feed.live_time())
        assert hands.done == []
        assert "Pause n2" in shown(app).splitlines()[4]


@pytest.fixture(scope="module")
def scenes() -> tuple[Scene, Scene]:
    """Step mode before the first request, and while the copies of a write are in flight."""
    simulation = stepping("masterless")
    view, state = fold(ClusterView(), simulation.take_facts()), simulation.stepper.state()
    assert state is not None
    empty = Scene(
        view, simulation.world.now, capabilities=frozenset({"write"}), stepping=StepModeView(state)
    )
    play(simulation, "put n4 cat new")
    return empty, replace(empty, stepping=StepModeView(play(simulation, "deliver")))


@pytest.mark.slow
@pytest.mark.parametrize("size", [(40, 12), (44, 28), (80, 24), (120, 36)])
def test_step_mode_opens_with_the_nodes_and_a_write(
    scenes: tuple[Scene, Scene], size: tuple[int, int]
) -> None:
    targets = {hit.target for hit in paint_screen("messages", scenes[0], *size).hits}
    assert {"offer:write", *scenes[0].view.nodes} <= targets


@pytest.mark.slow
def test_each_waiting_arrow_selects_its_message(scenes: tuple[Scene, Scene]) -> None:
    frame = paint_screen("messages", scenes[1], 120, 36)
    rows = enumerate(frame.lines())
    heads = [(row.index("●"), y) for y, row in rows if "─●" in row or "●─" in row]
    assert [target_at(frame, *head) for head in heads] == ["choice:0", "choice:1"]


@pytest.mark.slow
def test_the_menu_names_the_message_that_it_would_drop(scenes: tuple[Scene, Scene]) -> None:
    scene = replace(scenes[1], selected=next(iter(scenes[1].view.nodes)))
    menu = writable_dashboard()[0].action_menu
    menu.open(ALL_GROUPS)
    assert "n4 → " in "".join(menu.paint(Frame(80, 24), scene).lines())


def test_a_long_write_leaves_room_for_cancel(scenes: tuple[Scene, Scene]) -> None:
    scene = replace(scenes[0], selected=next(iter(scenes[0].view.nodes)))
    frame = Frame(40, 12)
    paint_prompt_buttons(frame, [write_offer(scene, "shopping-cart"), CANCEL])
    assert "Cancel" in frame.lines()[-2]


def test_read_only_view_offers_no_change(scenes: tuple[Scene, Scene]) -> None:
    view = scenes[0].view
    offers = available_offers(Scene(view, view.at, selected=next(iter(view.nodes))), "overview")
    assert [each.id for each in offers if each.group in ("node", "data", "cluster")] == ["freeze"]


@pytest.mark.parametrize("size", [(44, 36), (64, 52), (69, 40)])
def test_narrow_tall_screen_keeps_the_ring(
    scenes: tuple[Scene, Scene], size: tuple[int, int]
) -> None:
    lines = paint_screen("overview", replace(scenes[0], stepping=None), *size).lines()
    assert "Ring" in lines[2]
    assert any("Recovery" in line for line in lines[3:])


@pytest.mark.parametrize("glyphs", SETS)
def test_states_of_the_ring_differ_without_their_colours(glyphs: GlyphSet) -> None:
    pictures = set()
    for health in Health:
        arcs = (health_arc(health),) * 64
        pictures.add(tuple(draw_ring(RingGeometry(40, 20), arcs, glyphs).lines()))
    assert len(pictures) == len(Health)
