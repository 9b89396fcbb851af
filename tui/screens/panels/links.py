"""Computes the click targets in a line of text.

A node's name leads to that node's screen. A figure leads to the screen that explains the finding
in which it appears, or to the screen that the caller names.
"""

from __future__ import annotations

from typing import Final

from cluster.values.findings import Finding, FindingCode
from cluster.values.members import NodeId
from tui.draw.frame import ScreenLink
from tui.keys import SCREENS
from tui.names import ScreenName
from tui.status.health.verdict import FIGURE
from tui.view.format import NAME, StatusLine
from tui.view.model import ClusterView

LinkSpan = tuple[int, int, ScreenLink]
"""The first character of a link, the character after its last, and its target."""
_CODES: Final[dict[ScreenName, tuple[FindingCode, ...]]] = {
    "matrix": (
        "split", "links-missing", "unconnected", "views-differ", "no-master", "leader-changed",
        "nodes-starting", "nodes-agree", "nodes-answering", "views-agreeing", "news-spreading",
        "accusations", "links-cut", "split-sides", "split-service", "failure-detection",
        "master-agreed", "master-leads", "master-missing", "master-changed", "several-masters",
        "followers", "nodes-serve",
    ),
    "ring": (
        "owners-disagree", "move-stuck", "copies-missing", "no-spare", "too-few-owners", "slots-moving",
        "replicas-available", "replicas-reduced", "replica-layout", "no-failure-margin",
        "partitions-copying", "tables-differ", "node-draining",
    ),
    "recovery": (
        "member-away", "nodes-not-back", "node-failed", "node-dead", "several-failed", "node-replaced",
        "node-removed", "node-returning", "node-back", "node-recovered", "node-gone-again",
        "still-gone", "false-alarm", "recovery-progress", "hints-waiting", "audit-early",
    ),
    "rooms": (
        "rooms-well", "rooms-given-up", "rooms-run-twice", "rooms-recovering", "rooms-recovered",
        "rooms-waiting",
    ),
    "events": ("nobody-reports", "facts-missed", "writes-discarded"),
    "applications": ("application-stopped",),
}  # fmt: skip
_SCREEN_OF: Final = {code: screen for screen, codes in _CODES.items() for code in codes}


def link_for_finding(finding: Finding, view: ClusterView) -> ScreenLink:
    """Return a link to the screen that explains a detected problem. The link selects the first node
    that the problem involves.
    """
    node = next((name for name in finding.nodes if name in view.nodes), None)
    named = next((screen for screen in SCREENS if screen == finding.link), None)
    return _link_to_screen(named or _SCREEN_OF.get(finding.code), node, view)


def _link_to_screen(
    screen: ScreenName | None, node: NodeId | None, view: ClusterView
) -> ScreenLink:
    if screen is None or (screen == "recovery" and not view.incidents):
        screen = "home" if node is None else "node"
    return ScreenLink(screen, node=node)


def status_line_links(
    line: StatusLine, width: int, view: ClusterView, screen: ScreenName | None = None
) -> list[LinkSpan]:
    """Return the clickable parts of a status line that is shortened to `width`. If the line reports
    no problems, its links lead to `screen`.
    """
    text, spans = line.text_for_width(width), line.spans_for_width(width)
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
