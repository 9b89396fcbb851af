"""Checks that a small Overview names the views that it leaves out."""

import re

import pytest

from tests.tui.story import DEAD, QUIET, scene_at
from tui.tabs.overview.screen import paint


@pytest.mark.parametrize("at", [QUIET, DEAD], ids=["quiet", "dead"])
@pytest.mark.parametrize("size", [(160, 14), (80, 20), (70, 24), (40, 14), (55, 43), (80, 24)])
def test_each_view_is_either_drawn_or_named_as_left_out(at, size):
    body = "\n".join(paint(scene_at(at), *size).lines()[1:])
    notice = "".join(re.findall("(?:Enlarge|Too small).*", body))
    assert ("2 Ring" in body) != ("ring" in notice)
    assert ("4 Messages" in body) != ("messages" in notice)
