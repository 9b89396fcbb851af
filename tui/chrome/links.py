"""Computes the click targets in a line of text.

A node's name leads to that node's screen. A figure leads to the screen that explains the finding
in which it appears, or to the screen that the caller names.
"""

from __future__ import annotations

import re
from typing import Final

from cluster.observe.health.order import rule_for
from cluster.observe.view.model import ClusterView
from cluster.observe.view.node_labels import NAME
from cluster.observe.view.screen_names import ScreenName
from cluster.observe.view.status_line import StatusLine
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from tui.draw.frame import ScreenLink
from tui.keymap import SCREENS

FIGURE: Final = re.compile(
    r"(?<![\w.@-])(?!\d+(?:\.\d+){3})"
    r"\d[\d,.:]*(?:/\d[\d,]*)?(?: of (?:the )?\d[\d,]*)?(?: ?(?:%|s|ms|min|h|MB|kB)\b)?(?![\w@])"
)
"""Matches a number with its unit. A ratio such as "2 of 3" counts as one number, and an IP
address doesn't count.
"""
LinkSpan = tuple[int, int, ScreenLink]
"""The first character of a link, the character after its last, and its target."""


def link_for_finding(finding: Finding, view: ClusterView) -> ScreenLink:
    """Return a link to the screen that explains a detected problem. The link selects the first node
    that the problem involves.
    """
    node = next((name for name in finding.nodes if name in view.nodes), None)
    named = next((screen for screen in SCREENS if screen == finding.link), None)
    return _link_to_screen(named or rule_for(finding.code).screen, node, view)


def _link_to_screen(
    screen: ScreenName | None, node: NodeId | None, view: ClusterView
) -> ScreenLink:
    if screen is None or (screen == "recovery" and not view.incidents):
        screen = "overview" if node is None else "node"
    return ScreenLink(screen, node=node)


def status_line_links(
    line: StatusLine, width: int, view: ClusterView, screen: ScreenName | None = None
) -> list[LinkSpan]:
    """Return the clickable parts of a status line that is shortened to `width`. If the line reports
    no problems, its links lead to `screen`.
    """
    text, spans = line.text_for_width(width), line.spans
    if not spans:
        return find_text_links(text, view, screen)
    return [
        link
        for start, end, finding in spans
        for link in _link_names_and_numbers(
            text[start:end], start, view, link_for_finding(finding, view)
        )
    ]


def find_text_links(text: str, view: ClusterView, screen: ScreenName | None) -> list[LinkSpan]:
    """Return the clickable parts of a text. Numbers link to `screen` and select the first node that
    the text mentions.
    """
    node = next((NodeId(word) for word in NAME.findall(text) if word in view.nodes), None)
    return _link_names_and_numbers(text, 0, view, _link_to_screen(screen, node, view))


def _link_names_and_numbers(
    text: str, offset: int, view: ClusterView, number_link: ScreenLink
) -> list[LinkSpan]:
    links = [
        (offset + word.start(), offset + word.end(), ScreenLink("node", node=NodeId(word[0])))
        for word in NAME.finditer(text)
        if word[0] in view.nodes
    ]
    links += [
        (offset + each.start(), offset + each.end(), number_link) for each in FIGURE.finditer(text)
    ]
    return sorted(links, key=lambda link: link[:2])
