"""The picture of the repair that brings the followed key to a node whose disk has free space again."""

from __future__ import annotations

from cluster.observe.details.key_copies import KeyCopies
from cluster.observe.details.reported_repairs import reported_repairs
from cluster.observe.details.short_values import shortened
from cluster.observe.view.episodes.model import KeyArrival
from cluster.observe.view.model import ClusterView, NodeView
from tui.explain.caption.moment import Caption, caption
from tui.explain.caption.values import CATCH_UP_RULE
from tui.explain.stage_pictures.key_repairs import MECHANISMS, KeyRepair, repair_row
from tui.explain.stage_pictures.model import StagePicture
from tui.explain.stage_pictures.parts import arrival_meaning, arrival_rows, picture, values_text


def repairs_after_freeing(view: ClusterView, copies: KeyCopies) -> list[KeyArrival]:
    """Return the first repair of each node since its disk was freed, oldest first."""
    if copies.key != view.followed.key:
        return []
    freed = (node for node in view.nodes.values() if node.disk_freed_at)
    repairs = filter(None, (_first_repair(view, copies, node) for node in freed))
    return sorted(repairs, key=lambda each: each.at)


def _first_repair(view: ClusterView, copies: KeyCopies, node: NodeView) -> KeyArrival | None:
    copy = view.followed.copies.get(node.name)
    if copy is None or copy.held is None:
        return None
    if copy.held.arrivals is not None:
        reported = reported_repairs(copy.held, view.followed, node.timestamps_ahead_us)
        return next((each for each in reported if each.at >= node.disk_freed_at), None)
    # The follower of a master doesn't report its repairs, so only the polls show the change.
    values = tuple(shortened(each, copies.values) for each in copies.nodes[node.name].values)
    if copy.caught_up_at < node.disk_freed_at or not values:
        return None
    return KeyArrival(
        key=copies.key,
        node=node.name,
        at=copy.caught_up_at,
        is_after_return=True,
        before=(),
        after=values,
        is_before_known=False,
    )


def freed_disk_picture(arrivals: list[KeyArrival]) -> StagePicture:
    repairs = list(filter(None, map(_with_sender, arrivals)))
    unexplained = [each for each in arrivals if _with_sender(each) is None]
    steps = [*arrival_rows(unexplained), *map(repair_row, repairs)]
    return picture(steps, steps, _caption(arrivals[-1]))


def _with_sender(arrival: KeyArrival) -> KeyRepair | None:
    if arrival.kind is None or not arrival.sender:
        return None
    return KeyRepair(
        arrival.kind, arrival.sender, arrival.node, arrival.at, arrival.gained, arrival
    )


def _caption(arrival: KeyArrival) -> Caption:
    repair, freed = _with_sender(arrival), f"{arrival.node} has free space again"
    if repair is not None and repair.kind == "hint":
        first = f"{freed}, so {repair.source} delivered {values_text(repair.values)}."
        text = caption("hinted handoff", "good", (first, "That is called hinted handoff."))
        return text.stating(repair.meaning)
    first, second = f"{freed}, and received {values_text(arrival.after)}.", CATCH_UP_RULE
    if arrival.kind is not None:
        second = f"{MECHANISMS[arrival.kind].name} brought this replica up to date."
    text = caption("replica", "good", (first, second))
    return text.stating(arrival_meaning(arrival), *([repair.meaning] if repair else []))
