"""Folds facts about pipelines and topics."""

from __future__ import annotations

from msgspec.structs import replace

from cluster.facts import (
    Fact,
    FlowMeasured,
    FlowStarted,
    FlowStopped,
    TopicDelivered,
    TopicPublished,
)
from cluster.streams.pipeline import StageRow
from tui.view.model import (
    BROADCASTS_MAX,
    FLOW_HISTORY_MAX,
    FLOWS_MAX,
    LEGS_MAX,
    TOPICS_SEEN_MAX,
    Broadcast,
    Broadcasts,
    FlowDepth,
    FlowStage,
    FlowView,
    Leg,
)


def flows_after(
    flows: dict[str, FlowView], fact: Fact, payload: FlowStarted | FlowStopped | FlowMeasured
) -> dict[str, FlowView]:
    """Each stage's row as its node last measured it.

    A pipeline whose stages have all ended keeps its last figures until one of that name begins anew.
    """
    old = flows.get(payload.flow)
    match payload:
        case FlowStarted(flow, way):
            begun = FlowView(flow, way)
            new = replace(old, way=way) if old is not None and old.running else begun
        case FlowStopped(flow, rows):
            new = old or FlowView(flow)
            stages = {row.index: _stage(new, fact, row, ended=True) for row in rows}
            new = replace(new, stages=_in_order(new.stages | stages))
        case FlowMeasured(flow, way, _, rows):
            new = old if old is not None and old.running else FlowView(flow, way)
            stages = {row.index: _stage(new, fact, row, ended=False) for row in rows}
            new = replace(new, way=way, stages=_in_order(new.stages | stages))
    flows = flows | {payload.flow: replace(new, at=max(new.at, fact.at))}
    if len(flows) > FLOWS_MAX:
        oldest = min(flows.values(), key=lambda f: (f.running, f.at, f.name))
        flows = {name: flow for name, flow in flows.items() if name != oldest.name}
    return {name: flows[name] for name in sorted(flows)}


def _in_order(stages: dict[int, FlowStage]) -> dict[int, FlowStage]:
    return {index: stages[index] for index in sorted(stages)}


def _stage(flow: FlowView, fact: Fact, row: StageRow, *, ended: bool) -> FlowStage:
    before = flow.stages.get(row.index)
    depth = FlowDepth(fact.at, row.queue, row.waiting)
    if before is None or (before.node, before.epoch) != (fact.node, fact.epoch):
        return FlowStage(fact.node, fact.epoch, row, fact.at, ended, history=(depth,))
    span = fact.at - before.at
    entered, left = row.entered - before.row.entered, row.left - before.row.left
    refused = row.refused - before.row.refused
    if span <= 0 or min(entered, left, refused) < 0:
        return replace(before, row=row, at=fact.at, ended=ended)
    return FlowStage(
        node=fact.node,
        epoch=fact.epoch,
        row=row,
        at=fact.at,
        ended=ended,
        entered_per_s=entered * 1e6 / span,
        left_per_s=left * 1e6 / span,
        refused_per_s=refused * 1e6 / span,
        history=(*before.history, depth)[-FLOW_HISTORY_MAX:],
    )


# --- topics ----------------------------------------------------------------------------------------


def broadcasts_after(
    known: Broadcasts, fact: Fact, payload: TopicPublished | TopicDelivered
) -> Broadcasts:
    """The ways of broadcasts, put together from what their origin and every other node told of them.

    The facts of one broadcast come in any order, because they come from different nodes. What a digest
    mended is added to a broadcast still kept, and never makes one: a newcomer that is told of old
    messages would push out those of now.
    """
    if isinstance(payload, TopicPublished):
        return _with(known, _published(known, fact, payload))
    broadcast = _arrived(known, fact, payload)
    return known if broadcast is None else _with(known, broadcast)


def _name(broadcast: Broadcast) -> tuple[str, int, int, int]:
    """The name that tells one broadcast of a topic from another: those sent apart have no number."""
    apart = broadcast.at if not broadcast.number else 0
    return broadcast.origin, broadcast.epoch, broadcast.number, apart


def _find(known: Broadcasts, wanted: Broadcast) -> Broadcast | None:
    name = _name(wanted)
    return next((b for b in known.get(wanted.topic, ()) if _name(b) == name), None)


def _published(known: Broadcasts, fact: Fact, payload: TopicPublished) -> Broadcast:
    new = Broadcast(
        topic=payload.topic,
        origin=fact.node,
        epoch=fact.epoch,
        number=payload.number,
        at=fact.at,
        bytes=payload.bytes,
        subscribers=payload.subscribers,
        told=True,
        apart=payload.apart,
    )
    old = _find(known, new)
    return new if old is None else replace(new, legs=old.legs)


def _arrived(known: Broadcasts, fact: Fact, payload: TopicDelivered) -> Broadcast | None:
    at = fact.at - payload.took_us
    new = Broadcast(payload.topic, payload.origin, payload.epoch, payload.number, at)
    old = _find(known, new)
    if old is None and payload.mended:
        return None
    broadcast = old or new
    leg = Leg(
        node=fact.node,
        came_from=payload.came_from,
        hops=payload.hops,
        at=fact.at,
        took_us=payload.took_us,
        subscribers=payload.subscribers,
        mended=payload.mended,
    )
    # A node that has lost its memory is told again: its latest word counts.
    legs = [each for each in broadcast.legs if each.node != fact.node]
    legs = sorted([*legs, leg], key=lambda each: (each.hops, each.at, each.node))
    began = broadcast.at if broadcast.told else min(broadcast.at, at)
    return replace(broadcast, at=began, legs=tuple(legs[:LEGS_MAX]))


def _with(known: Broadcasts, broadcast: Broadcast) -> Broadcasts:
    changed = dict(known)
    name = _name(broadcast)
    kept = [each for each in changed.pop(broadcast.topic, ()) if _name(each) != name]
    kept = sorted([*kept, broadcast], key=lambda each: (each.at, _name(each)))
    changed[broadcast.topic] = tuple(kept[-BROADCASTS_MAX:])
    while len(changed) > TOPICS_SEEN_MAX:
        del changed[next(iter(changed))]
    return changed
