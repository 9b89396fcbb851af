"""Every number and node name in the health summary (verdict) links to the screen that
explains it.
"""

from __future__ import annotations

import re

import pytest

from cluster.observe.health.verdict import SHORT_MAX, TEXT_MAX, brief_verdict, verdict
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from tests.tui.story import DEAD, KILLED, N4, QUIET, SUSPECTED, view_at
from tui.chrome.links import find_text_links, link_for_finding, status_line_links
from tui.draw.frame import ScreenLink

MOMENTS = [QUIET, KILLED + 500_000, SUSPECTED, DEAD, DEAD + 4_000_000, DEAD + 12_000_000]
NUMBER_START = re.compile(r"(?<![\w.-])\d")
"""Matches the first digit of a number that is not part of a name."""


@pytest.mark.slow
@pytest.mark.parametrize("width", [TEXT_MAX, SHORT_MAX, 30])
@pytest.mark.parametrize("at", MOMENTS)
def test_every_number_of_a_verdict_is_a_link(at: int, width: int) -> None:
    view = view_at(at)
    line = brief_verdict(view, at, width)
    text, links = line.text_for_width(width), status_line_links(line, width, view)
    for number in NUMBER_START.finditer(text):
        assert any(start <= number.start() < end for start, end, _ in links), text
    for start, end, jump in links:
        assert end <= len(text)
        assert text[start:end].strip() == text[start:end]
        assert jump.node is None or jump.node in view.nodes


def test_each_figure_leads_to_the_screen_of_its_finding() -> None:
    view = view_at(SUSPECTED)
    line = verdict(view, SUSPECTED)
    links = [
        (line.text[start:end].split()[0], jump)
        for start, end, jump in status_line_links(line, TEXT_MAX, view)
    ]
    assert ("n4", ScreenLink("node", node=N4)) in links
    assert ("0.42", ScreenLink("recovery", node=N4)) in links
    assert ("3", ScreenLink("members", node=NodeId("n3"))) in links
    assert ("n3", ScreenLink("node", node=NodeId("n3"))) in links
    line = verdict(view_at(DEAD), DEAD)
    screens = {jump.screen for _, _, jump in status_line_links(line, TEXT_MAX, view_at(DEAD))}
    assert "ring" in screens


def test_the_link_of_a_finding_overrides_its_code() -> None:
    view = view_at(DEAD)
    nodes = (NodeId("unknown"), N4)
    assert link_for_finding(Finding("split", "", nodes=nodes), view) == ScreenLink(
        "members", node=N4
    )
    assert link_for_finding(Finding("split", "", link="metrics"), view) == ScreenLink("metrics")
    assert link_for_finding(Finding("split", "", link="later"), view) == ScreenLink("members")
    assert link_for_finding(Finding("answers-slow", "", nodes=nodes), view) == ScreenLink(
        "node", node=N4
    )


def test_no_link_leads_to_an_empty_recovery_screen() -> None:
    finding = Finding("member-away", "", nodes=(N4,))
    assert link_for_finding(finding, view_at(DEAD)).screen == "recovery"
    assert link_for_finding(finding, view_at(QUIET)).screen == "node"


def test_figures_in_plain_text_lead_to_the_given_screen() -> None:
    assert find_text_links("40 rooms on n1", view_at(DEAD), "rooms") == [
        (0, 2, ScreenLink("rooms", node=NodeId("n1"))),
        (12, 14, ScreenLink("node", node=NodeId("n1"))),
    ]
