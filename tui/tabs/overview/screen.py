"""The Overview: the ring, the nodes, their messages and the recovery stages on one screen.

╭ Ring ───╮╭ Membership ───────╮     This module only divides the space. Each panel has its own
│         ││  n1    n2    n3   │     module, and chooses what to show for the box that it gets.
╰─────────╯├ Messages ─────────┤     Events appears from about 120x36, and Ownership from about
╭ Events ─╮╰───────────────────╯     160x45. Below 80x24, the ring and then the messages give way
╭ Recovery ────────────────────╮     to the nodes. A user's workload adds the Clients panel.

`columns_layout` arranges a cluster of masterless nodes. An external system and a user's application
have no values to follow, so they have a picture of the cluster beside a table of its nodes.
`operator_layout` arranges any cluster that `inspect` shows.
"""

from __future__ import annotations

from typing import Final

from cluster.observe.health.findings import assess_health
from cluster.observe.state.data.client_writes import AUDIT_SUBCODES
from cluster.observe.state.masters import architecture_of
from cluster.observe.state.process_ends import is_responding
from cluster.observe.state.system import engine_info, has_left, reports_metric
from tui.chrome.layout import body_box
from tui.chrome.painter import paint_chrome
from tui.draw.frame import Button, Frame
from tui.draw.panel import Box, first_fitting
from tui.explain.forecast import reported_config
from tui.explain.ring_state import ring_state
from tui.keymap import has_cut_links
from tui.panels.clients import clients_panel_height, paint_clients_panel
from tui.panels.events.panel import paint_events_panel
from tui.panels.external.ended import ended_panel_height, paint_ended_panel
from tui.panels.external.picture import is_diagram_worth_showing, paint_cluster_panel
from tui.panels.external.traffic import paint_links_panel
from tui.panels.members.membership_panel import membership_panel_height, paint_membership_panel
from tui.panels.messages.application_story import paint_application_panel
from tui.panels.messages.node_traffic import paint_traffic_panel
from tui.panels.ownership.table import ownership_panel_size, paint_ownership_panel
from tui.scene import Scene
from tui.tabs.overview.columns_layout import (
    COLUMNS_MIN,
    RECOVERY_FROM_ROWS,
    PlacedPanel,
    arrange_columns,
    place_recovery,
)
from tui.tabs.overview.diagnosis_panel import (
    diagnosis_panel_height,
    needs_operator,
    paint_diagnosis_panel,
    reports_loss,
)
from tui.tabs.overview.operator_layout import arrange_for_operator
from tui.tabs.overview.rooms_panel import paint_rooms_panel, rooms_panel_height

_WHOLE_MIN: Final = Box(0, 0, 80, 24)
"""The size of a terminal that has room for all four views."""
_RING_MIN: Final = Box(0, 0, 30, 11)
_COLUMN_MIN_WIDTH: Final = 40
"""Columns that the panels beside the ring need."""
_MEMBERSHIP_MIN_ROWS: Final = 7
_MESSAGES_MIN_ROWS: Final = 7
_MESSAGES_ROWS: Final = 10
"""Rows that the Messages panel needs to show a whole write, with one row per arrow."""
_MESSAGES_ROOMY_ROWS: Final = 14
"""Rows that the Messages panel needs to also show the client and the message rates."""
_MESSAGES_LARGE_ROWS: Final = 23
"""Rows that the Messages panel needs to show each label above its arrow."""
_CLIENTS_MIN_ROWS: Final = 4
_EVENTS_ROWS: Final = 5
_LINKS_MIN_ROWS: Final = 5
_LINKS_WIDTH: Final = 50


def paint(scene: Scene, width: int, height: int) -> Frame:
    frame = Frame(width, height)
    body = body_box(width, height)
    for paint_panel, box in arrange_panels(scene, body):
        paint_panel(frame, scene, box)
    if (width < _WHOLE_MIN.width or height < _WHOLE_MIN.height) and not scene.is_guided:
        _paint_omitted_views(frame, scene, body)
    paint_chrome(frame, scene, "overview")
    return frame


def _paint_omitted_views(frame: Frame, scene: Scene, body: Box) -> None:
    """Name the views that a larger window would add, on the last border of the body."""
    if not scene.takes_keys or not scene.view.nodes:
        return
    has_ring = is_diagram_worth_showing(scene)
    if _has_columns(scene, body):
        has_ring = architecture_of(scene.view) == "masterless"
    titles = {hit.target for hit in frame.hits}
    omitted: list[str] = []
    if has_ring and Button("ring") not in titles:
        omitted.append("ring")
    has_messages = reports_metric(scene.view, "messages") and not reports_loss(scene)
    if has_messages and Button("messages") not in titles:
        omitted.append("messages")
    if omitted:
        views = " and ".join(omitted)
        variants = (f" Enlarge the window to see the {views}. ", f" Too small for the {views} ")
        text = first_fitting(variants, body.width - 2)
        frame.text(body.x + 1, body.bottom - 1, text.ljust(body.width - 2, "─"), "border")
        frame.text(body.x + 1, body.bottom - 1, text, "notice")


def arrange_panels(scene: Scene, body: Box) -> list[PlacedPanel]:
    """Return the panels that fit into `body`. Their boxes cover it without overlapping."""
    if _is_for_operator(scene, body):
        return arrange_for_operator(scene, body)
    if _has_columns(scene, body) and not scene.view.application.has_traffic:
        return arrange_columns(scene, body)
    panels: list[PlacedPanel] = []
    if body.height >= RECOVERY_FROM_ROWS:
        panels.append(place_recovery(scene, body, []))
        body = body.split_bottom(panels[0][1].height)[0]
    clients_rows = min(clients_panel_height(scene), body.height - _MEMBERSHIP_MIN_ROWS)
    if scene.view.clients.source and clients_rows >= _CLIENTS_MIN_ROWS:
        body, clients = body.split_bottom(clients_rows)
        panels.append((paint_clients_panel, clients))
    if scene.view.clients.source and scene.view.rooms.by_name:
        return panels + _arrange_rooms_panels(scene, body)
    if scene.view.application.has_traffic and body.height >= _MESSAGES_MIN_ROWS:
        return panels + _arrange_application_panels(scene, body)
    if not is_diagram_worth_showing(scene):
        return panels + _arrange_without_ring_diagram(scene, body)
    # A cell is twice as high as wide, so a round ring needs two columns per row.
    ring_width = min(2 * body.height + 4, body.width * 49 // 100, body.width - _COLUMN_MIN_WIDTH)
    if ring_width >= _RING_MIN.width and body.height >= _RING_MIN.height:
        ring, body = body.split_left(ring_width)
        panels.append((paint_cluster_panel, ring))
    elif body.height >= max(_RING_MIN.height, body.width // 3) or scene.surface == "web page":
        return panels + _arrange_portrait(scene, body)
    return panels + _stack_panels_in_column(scene, body)


def _is_for_operator(scene: Scene, body: Box) -> bool:
    """Return whether the dashboard keeps a history, as `inspect` does. A walk through the stages needs
    its captions, and a traced application has its own panels.
    """
    view = scene.view
    if scene.trouble is None or scene.walk is not None:
        return False
    if view.application.has_traffic or view.clients.source:
        return False
    if engine_info(view) is None and not _has_columns(scene, body):
        return False
    return body.width >= COLUMNS_MIN.width and body.height >= COLUMNS_MIN.height


def _has_columns(scene: Scene, body: Box) -> bool:
    """Return whether the nodes are masterless's own. A narrow web page shows only their picture."""
    view = scene.view
    # A route to masterless nodes has findings too, but only those nodes report a profile.
    is_unidentified = bool(view.adapter_findings) and reported_config(scene) is None
    if engine_info(view) is not None or is_unidentified or view.clients.source:
        return False
    return scene.surface != "web page" or body.width >= COLUMNS_MIN.width


def _arrange_portrait(scene: Scene, body: Box) -> list[PlacedPanel]:
    """Lay out a screen that has no room beside the ring. The web page shows one picture at a time."""
    ring, rest = body.split_top(min(body.height, body.width // 2))
    if rest.height < _MEMBERSHIP_MIN_ROWS or scene.surface == "web page":
        return [(paint_cluster_panel, body)]
    return [(paint_cluster_panel, ring), *_stack_panels_in_column(scene, rest)]


def _arrange_rooms_panels(scene: Scene, body: Box) -> list[PlacedPanel]:
    """Lay out an application's rooms. Its membership gets the rows that large tiles don't need."""
    rooms, rest = body.split_top(min(body.height, rooms_panel_height(scene)))
    if rest.height < membership_panel_height(scene, body.width):
        return [(paint_rooms_panel, body)]
    return [(paint_rooms_panel, rooms), (paint_membership_panel, rest)]


def _arrange_application_panels(scene: Scene, body: Box) -> list[PlacedPanel]:
    """Lay out the user's own application: who runs what on the left, and one story on the right."""
    panels: list[PlacedPanel] = []
    picture_width = body.width * 2 // 5
    if picture_width >= _RING_MIN.width:
        picture, body = body.split_left(picture_width)
        ended_rows = min(ended_panel_height(scene), picture.height // 3)
        if ended_rows and picture.height - ended_rows >= _RING_MIN.height:
            picture, ended = picture.split_bottom(ended_rows)
            panels.append((paint_ended_panel, ended))
        panels.append((paint_cluster_panel, picture))
    spare = body.height - _MESSAGES_ROWS
    paint_first, rows = paint_membership_panel, membership_panel_height(scene, body.width)
    has_alarm = _has_alarm_without_fault(scene)
    if has_alarm and spare < _EVENTS_ROWS:
        return [*panels, (paint_diagnosis_panel, body)]
    if has_alarm or scene.view.observed.skipped_checks:
        paint_first, rows = paint_diagnosis_panel, diagnosis_panel_height(scene, body.width)
    if spare >= _EVENTS_ROWS:
        first, body = body.split_top(min(rows, spare))
        panels.append((paint_first, first))
    if body.height >= _MESSAGES_LARGE_ROWS + _EVENTS_ROWS:
        body, events = body.split_top(_MESSAGES_LARGE_ROWS)
        panels.append((paint_events_panel, events))
    return [*panels, (paint_application_panel, body)]


def _has_alarm_without_fault(scene: Scene) -> bool:
    """Return whether there is a problem that neither the picture nor the Clients panel shows."""
    view = scene.view
    members = (node for node in view.nodes.values() if not has_left(view, node.name))
    if has_cut_links(view) or not all(map(is_responding, members)):
        return False
    alarms = assess_health(view, scene.now).alarms
    return any(alarm.subcode not in AUDIT_SUBCODES for alarm in alarms)


def _arrange_without_ring_diagram(scene: Scene, body: Box) -> list[PlacedPanel]:
    """Lay out the Overview of an external system whose ring has nothing to show. The diagnosis gets
    the ring's space, and the traffic and the events get the rows that it doesn't need.
    """
    rows = max(_MEMBERSHIP_MIN_ROWS, body.height * 2 // 5)
    membership, rest = body.split_top(min(membership_panel_height(scene, body.width), rows))
    if rest.height < _EVENTS_ROWS:
        return [(paint_membership_panel, body)]
    spare = rest.height - diagnosis_panel_height(scene, rest.width)
    diagnosis, events = rest.split_bottom(spare if spare >= _EVENTS_ROWS else 0)
    panels: list[PlacedPanel] = [(paint_membership_panel, membership)]
    panels.append((paint_diagnosis_panel, diagnosis))
    if events.height and scene.view.observed.links and events.width >= 2 * _LINKS_WIDTH:
        links, events = events.split_left(events.width // 2)
        panels.append((paint_links_panel, links))
    return [*panels, (paint_events_panel, events)] if events.height else panels


def _stack_panels_in_column(scene: Scene, column: Box) -> list[PlacedPanel]:
    if column.height < _MEMBERSHIP_MIN_ROWS + _MESSAGES_MIN_ROWS:
        return [(paint_membership_panel, column)]
    roomy = column.height >= _MEMBERSHIP_MIN_ROWS + 1 + _MESSAGES_ROOMY_ROWS + _EVENTS_ROWS
    others = _MESSAGES_ROOMY_ROWS - 1 + _EVENTS_ROWS if roomy else _MESSAGES_ROWS
    most = max(_MEMBERSHIP_MIN_ROWS, min(column.height - others, column.height * 2 // 5))
    membership, rest = column.split_top(min(membership_panel_height(scene, column.width), most))
    panels: list[PlacedPanel] = [(paint_membership_panel, membership)]
    alarms = assess_health(scene.view, scene.now).alarms
    if scene.view.observed.links:
        return panels + _arrange_traffic_panels(scene, rest, is_tall=roomy, has_alarms=bool(alarms))
    shows_messages = reports_metric(scene.view, "messages") and not needs_operator(scene)
    paint_second = paint_traffic_panel if shows_messages else paint_diagnosis_panel
    if not roomy:
        return [*panels, (paint_second, rest)]
    large = rest.height >= _MESSAGES_LARGE_ROWS + _EVENTS_ROWS
    wanted = _MESSAGES_LARGE_ROWS if large else _MESSAGES_ROOMY_ROWS
    messages, rest = rest.split_top(min(wanted, rest.height - _EVENTS_ROWS))
    panels.append((paint_second, messages))
    ring, (_, ownership_rows) = ring_state(scene).table, ownership_panel_size(scene)
    if ring is not None and ring.partitions > 1 and rest.height >= ownership_rows + _EVENTS_ROWS:
        ownership, rest = rest.split_top(ownership_rows)
        panels.append((paint_ownership_panel, ownership))
    return [*panels, (paint_events_panel, rest)]


def _arrange_traffic_panels(
    scene: Scene, box: Box, *, is_tall: bool, has_alarms: bool
) -> list[PlacedPanel]:
    """Lay out the panels below the Membership panel, for an external system that reports its
    traffic.

    If there is a problem, a skipped check or a group to name, the diagnosis panel takes precedence
    over the other panels.
    """
    observed = scene.view.observed
    needs_room = has_alarms or bool(observed.skipped_checks or observed.groups)
    if not is_tall:
        return [(paint_diagnosis_panel if needs_room else paint_links_panel, box)]
    most = box.height * 2 // 5 if needs_room else box.height - _EVENTS_ROWS
    if needs_room:
        most = min(most, box.height - diagnosis_panel_height(scene, box.width))
        if most < _LINKS_MIN_ROWS:
            return [(paint_diagnosis_panel, box)]
    links, rest = box.split_top(min(len(scene.view.observed.links) + 3, most))
    if needs_room or rest.height < 2 * _EVENTS_ROWS:
        last = paint_diagnosis_panel if needs_room else paint_events_panel
        return [(paint_links_panel, links), (last, rest)]
    diagnosis, events = rest.split_top(rest.height // 2)
    return [
        (paint_links_panel, links),
        (paint_diagnosis_panel, diagnosis),
        (paint_events_panel, events),
    ]
