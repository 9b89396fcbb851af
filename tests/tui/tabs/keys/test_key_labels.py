"""Tests that all tabs and prompts spell a key in the same, reversible way."""

from __future__ import annotations

import re

import pytest

from cluster.config import SECOND
from cluster.observe.fold.fold import fold
from cluster.observe.view.key_inspection import KeyInspection
from cluster.observe.view.model import ClusterView
from cluster.sim.interactive.commands import ObserveKey, Setup
from cluster.sim.interactive.manual_requests import ManualRequest
from cluster.sim.interactive.session import WatchSession
from cluster.sim.simulator import START
from cluster.values.key_requests import KeyRequest
from cluster.values.members import NodeId
from tests.cluster.sim.interactive.test_session import play
from tui.chrome.prompt import paint_input
from tui.draw.frame import Frame
from tui.line_editor import TypedLine
from tui.scene import Scene
from tui.tabs.registry import paint_screen


@pytest.mark.slow
def test_every_tab_doubles_a_backslash_once() -> None:
    key, session = r"a\xff", WatchSession(Setup(3, 5, rooms=0, answers_per_s=0))
    facts = play(session, START + 5 * SECOND)
    write = ManualRequest(1, KeyRequest("put", key, "v", NodeId("n1")))
    for command in (ObserveKey(key), write):
        facts += session.handle_command(command).facts
    view = fold(ClusterView(), facts + play(session, START + 6 * SECOND))
    scene = Scene(view, view.at, followed_key=key)
    for screen in ("overview", "ring", "messages", "key"):
        for size in ((120, 36), (80, 24)):
            text = "\n".join(paint_screen(screen, scene, *size).lines())
            assert set(re.findall(r"a\\+xff", text)) == {r"a\\xff"}, text


def test_the_prompt_tells_a_joiner_from_its_escape() -> None:
    frame = Frame(80, 1)
    paint_input(frame, TypedLine(":", "a\u200d a\\u200d"))
    assert r"a\u200d a\\u200d" in frame.lines()[0]


def test_the_list_tells_long_keys_with_one_prefix_apart() -> None:
    inspection = KeyInspection(offered=("a" * 99 + "X", "a" * 99 + "YZ"))
    scene = Scene(ClusterView(), 0, inspection=inspection)
    text = "\n".join(paint_screen("key", scene, 80, 24).lines())
    assert re.findall("a(X|YZ)", text) == ["X", "YZ"]


def test_the_list_is_never_an_empty_frame() -> None:
    scene = Scene(ClusterView(), 0, inspection=KeyInspection(key="cart"))
    for height in range(6, 16):
        text = "\n".join(paint_screen("key", scene, 50, height).lines())
        assert ("Busiest keys" in text) == ("◆ cart" in text), text
