"""Tests the screens and the keys for the messages and the processes of the user's application."""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from cluster.observe.traces.process_story import fit_story
from cluster.observe.view.screen_names import ScreenName
from cluster.util.text_width import text_width
from cluster.values.observer.process_messages import AUDIT, LinkMode, MessageCount, MessageOutcome
from tests.tui.observed_application import (
    CART,
    CLIENT,
    N1,
    N2,
    N3,
    SECOND_CART,
    STOCK,
    ObservedApplication,
)
from tests.tui.picture import assert_golden_body, assert_known_roles
from tui.action_names import Action
from tui.dashboard.selection import Selection, apply_click, apply_shortcut
from tui.explain.followed_process import (
    ALL_MESSAGES,
    TRAFFIC_TARGET,
    displayed_story,
    followed_in,
    matching_traffic,
)
from tui.panels.external.process_tags import name_counts, process_badges
from tui.tab_selection import TabSelection
from tui.tabs.registry import paint_screen


@pytest.fixture(scope="module")
def lost() -> ObservedApplication:
    app = ObservedApplication()
    app.split()
    app.heal_and_lose_writes()
    return app


def text_of(app: ObservedApplication, screen: ScreenName = "messages", **fields: Any) -> str:
    return "\n".join(paint_screen(screen, app.scene(**fields), 80, 24).lines())


def press(app: ObservedApplication, selection: Selection, *actions: Action) -> Selection:
    for action in actions:
        selection = apply_shortcut(selection, action, app.view, app.at)
    return selection


@pytest.mark.parametrize("screen", ["overview", "messages"])
@pytest.mark.parametrize(("width", "height"), [(120, 36), (80, 24)])
def test_lost_writes(
    lost: ObservedApplication, screen: ScreenName, width: int, height: int
) -> None:
    frame = paint_screen(screen, lost.scene(), width, height)
    assert_golden_body(f"application-{screen}-{width}x{height}", frame)


def test_a_small_panel_keeps_the_duplicate_and_the_end(lost: ObservedApplication) -> None:
    rows = fit_story(displayed_story(lost.scene()).steps, 4)
    assert [(row.shape, row.target, row.lost) for row in rows] == [
        ("request", N3, True),
        ("decision", N1, False),
        ("request", N3, False),
        ("decision", N3, False),
    ]


@pytest.mark.parametrize(
    ("held", "outcome", "label"),
    [
        (True, None, "(held)"),
        (True, "late", "late)"),
        (True, "lost", "(lost)"),
        (False, "unanswered", "(no reply"),
        (False, "unseen", "(reply not visible)"),
        (False, "unknown", "(reply not decoded)"),
        (False, None, "(waiting)"),
    ],
)
def test_a_call_shows_its_outcome(held: bool, outcome: MessageOutcome | None, label: str) -> None:
    app = ObservedApplication()
    call = app.send("call", replace(CLIENT, node=N1), CART, ":add", held=held)
    app.poll(20)
    if outcome:
        app.update(call, outcome)
    app.poll(2)
    app.count()
    assert label in text_of(app)
    assert ("no reply" in text_of(app)) == (outcome == "unanswered")


@pytest.mark.parametrize("screen", ["overview", "messages"])
@pytest.mark.parametrize(
    ("mode", "notice"),
    [
        ("decoded", "within one node"),
        ("sampled", "sampled"),
        ("encrypted", "TLS"),
        ("overloaded", "bytes"),
    ],
)
def test_the_screen_says_what_it_cannot_show(
    screen: ScreenName, mode: LinkMode, notice: str
) -> None:
    app = ObservedApplication()
    app.count(mode=mode)
    assert notice in text_of(app, screen)


def test_a_call_whose_reply_is_lost_has_no_reply() -> None:
    app, caller = ObservedApplication(), replace(CLIENT, node=N1)
    call = app.send("call", caller, CART, ":add")
    reply = app.send("reply", CART, caller, ":ok", call_id=call.id, held=True)
    app.update(reply, "lost")
    app.update(call, "unanswered")
    assert ":add (no reply" in text_of(app)
    assert ":ok (lost)" in text_of(app)


def test_the_screen_says_that_decoding_is_behind() -> None:
    app = ObservedApplication()
    app.send("cast", CLIENT, CART, ":add", at=app.at - 9_000_000)
    assert "9.0 s behind" in text_of(app)
    app.count()
    assert "behind" not in text_of(app)


def test_a_few_large_messages_outrank_many_small_ones(lost: ObservedApplication) -> None:
    first, second, *_ = matching_traffic(lost.view, "")
    assert (first.key.tag, first.messages_per_s, first.bytes_per_s) == (":photo", 1, 300_000)
    assert second.key.tag == ":add"
    assert matching_traffic(lost.view, "pubsub") == [first]


def test_keys_and_clicks_select_traffic_and_names(lost: ObservedApplication) -> None:
    selection = press(lost, Selection("messages", filter=":add"), "next_node")
    steps = displayed_story(lost.scene(), selection.traffic_row).steps
    assert {step.rows[0].target for step in steps if step.rows[0].is_arrow} == {N1, N3}
    hits = paint_screen("messages", lost.scene(filter=":add"), 80, 24).hits
    (target,) = (str(hit.target) for hit in hits if str(hit.target).startswith(TRAFFIC_TARGET))
    assert (
        apply_click(Selection("messages"), target, lost.view).traffic_row == selection.traffic_row
    )
    assert press(lost, selection, "back", "back") == Selection("messages")
    for screen in ("messages", "rooms"):
        name = press(lost, Selection(screen), "right").followed_process
        assert list(process_badges(lost.scene(selection=TabSelection(followed_process=name)))) == [
            N2
        ]


def test_an_inspected_cluster_shows_both_duplicates_without_any_message() -> None:
    app = ObservedApplication()
    app.list_names(CART, SECOND_CART, STOCK, replace(STOCK, name=":a"))
    badges = process_badges(app.scene())
    assert {node: badge.role for node, badge in badges.items()} == {N1: "warn", N3: "warn"}
    assert [text[0] for text in name_counts(app.scene()).values()] == ["1", "2", "1"]


@pytest.mark.slow
@pytest.mark.parametrize("size", [(40, 10), (60, 16), (80, 24), (100, 30), (200, 55)])
def test_long_and_wide_text_stays_inside_every_size(size: tuple[int, int]) -> None:
    app = ObservedApplication()
    wide = replace(CART, name='"[bold]購物車' * 9)
    app.list_names(wide)
    call = app.call(wide)
    app.heal_and_lose_writes()
    scene = app.scene(
        payloads={call.id: "値" * 300},
        selection=TabSelection(followed_process=(wide.registry, wide.name)),
    )
    for screen in ("overview", "messages", "rooms", "ring"):
        frame = paint_screen(screen, scene, *size)
        assert_known_roles(frame)
        assert max(map(text_width, frame.lines())) <= size[0]


def test_a_call_that_ends_with_down_has_no_reply_and_one_down() -> None:
    app = ObservedApplication()
    call = app.send("call", CLIENT, CART, ":add")
    app.send("down", CART, CLIENT, ":badarg", call_id=call.id)
    app.update(call, "unanswered")
    app.list_names(STOCK)
    labels = [row.labels[0] for row in fit_story(displayed_story(app.scene()).steps, 20)]
    assert sum("no reply" in label for label in labels) == 1
    assert sum("DOWN" in label for label in labels) == 1


def test_a_called_process_is_followed_before_one_that_only_listens() -> None:
    app = ObservedApplication()
    app.send("send", CLIENT, CART, ":tick")
    app.call(STOCK)
    assert followed_in(app.scene()) == (":global", ":stock")


def test_a_called_duplicate_is_followed_before_an_idle_one() -> None:
    app = ObservedApplication()
    app.call(STOCK)
    app.list_names(CART, SECOND_CART, STOCK, replace(STOCK, node=N1))
    assert followed_in(app.scene()) == (":global", ":stock")


def test_heartbeats_and_audit_reads_are_drawn_only_on_request() -> None:
    app = ObservedApplication()
    app.call(CART)
    app.send("call", CLIENT, CART, ":has", library=AUDIT)
    app.send("cast", CLIENT, CART, ":hb", heartbeat=True)
    app.poll(4)
    app.count()

    def topics(**fields: Any) -> set[str]:
        return {step.rows[0].topic for step in displayed_story(app.scene(**fields)).steps}

    assert (
        topics() == topics(selection=TabSelection(followed_process=ALL_MESSAGES)) == {"call :add"}
    )
    assert topics(filter="cart") == {"call :add", "call :has", "cast :hb"}


def test_calls_to_many_processes_share_one_row_of_traffic() -> None:
    app = ObservedApplication()
    games = [MessageCount(N1, N2, f"game{n}", "call", ":move", "", 2, 200) for n in range(50)]
    sync = MessageCount(N1, N2, "Crdt", "send", ":diff", "Horde", 30, 3_000)
    reads = MessageCount(N1, N2, ":cart", "call", ":has", AUDIT, 500, 50_000)
    app.count(*games, sync, reads)
    rows = [(row.key.tag, row.messages_per_s) for row in matching_traffic(app.view, "")]
    assert rows == [(":move", 100), (":diff", 30), (":has", 500)]
    assert [row.key.tag for row in matching_traffic(app.view, "game42")] == [":move"]
