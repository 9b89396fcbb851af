"""Folds facts about pipelines and topics."""

from __future__ import annotations

from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.facts.node import (
    PipelineMeasured,
    PipelineStarted,
    PipelineStopped,
    TopicDelivered,
    TopicPublished,
)
from cluster.observe.view.model import (
    BROADCASTS_MAX,
    FLOW_HISTORY_MAX,
    FLOWS_MAX,
    LEGS_MAX,
    TOPICS_SEEN_MAX,
    Broadcast,
    Broadcasts,
    FlowView,
    Leg,
    PipelineStageView,
    StageQueueLengths,
)
from cluster.values.pipelines import StageRow


def apply_flow_event(
    flows: dict[str, FlowView],
    fact: Fact,
    payload: PipelineStarted | PipelineStopped | PipelineMeasured,
) -> dict[str, FlowView]:
    """Apply a start, stop or measurement event to the known stream pipelines, and return the
    result.

    A finished pipeline keeps its last measurements until a pipeline with the same name starts.
    """
    old = flows.get(payload.flow)
    if isinstance(payload, PipelineStopped):
        new = old or FlowView(payload.flow)
    elif old is not None and old.running:
        new = replace(old, way=payload.way)
    else:
        new = FlowView(payload.flow, payload.way)
    if not isinstance(payload, PipelineStarted):
        ended = isinstance(payload, PipelineStopped)
        stages = {row.index: _updated_stage(new, fact, row, ended=ended) for row in payload.rows}
        new = replace(new, stages=dict(sorted((new.stages | stages).items())))
    flows = flows | {payload.flow: replace(new, at=max(new.at, fact.at))}
    if len(flows) > FLOWS_MAX:
        oldest = min(flows.values(), key=lambda f: (f.running, f.at, f.name))
        del flows[oldest.name]
    return {name: flows[name] for name in sorted(flows)}


def _updated_stage(
    flow: FlowView, fact: Fact, metrics: StageRow, *, ended: bool
) -> PipelineStageView:
    previous = flow.stages.get(metrics.index)
    depth = StageQueueLengths(fact.at, metrics.queue, metrics.waiting)
    if previous is None or (previous.node, previous.epoch) != (fact.node, fact.epoch):
        return PipelineStageView(fact.node, fact.epoch, metrics, fact.at, ended, history=(depth,))
    span = fact.at - previous.at
    entered, left = metrics.entered - previous.row.entered, metrics.left - previous.row.left
    refused = metrics.refused - previous.row.refused
    if span <= 0 or min(entered, left, refused) < 0:
        return replace(previous, row=metrics, at=fact.at, ended=ended)
    return PipelineStageView(
        node=fact.node,
        epoch=fact.epoch,
        row=metrics,
        at=fact.at,
        ended=ended,
        entered_per_s=entered * 1e6 / span,
        left_per_s=left * 1e6 / span,
        refused_per_s=refused * 1e6 / span,
        history=(*previous.history, depth)[-FLOW_HISTORY_MAX:],
    )


# --- Topics ----------------------------------------------------------------------------------------


def apply_broadcast_event(
    previous: Broadcasts, fact: Fact, payload: TopicPublished | TopicDelivered
) -> Broadcasts:
    """Record a publish or delivery event in the route that a broadcast took through the cluster.

    These events arrive in any order, because different nodes report them. A late delivery by
    anti-entropy repair is recorded only if the broadcast is already known. Otherwise, the old
    messages that a new node receives would displace the current ones.
    """
    if isinstance(payload, TopicPublished):
        return _with_broadcast(previous, _broadcast_after_publish(previous, fact, payload))
    broadcast = _broadcast_after_delivery(previous, fact, payload)
    return previous if broadcast is None else _with_broadcast(previous, broadcast)


def _broadcast_id(broadcast: Broadcast) -> tuple[str, int, int, int]:
    """Return a key that identifies a broadcast within its topic. A message that was sent directly
    to each subscriber has no sequence number, so its send time is used.
    """
    sent_at = broadcast.at if not broadcast.number else 0
    return broadcast.origin, broadcast.epoch, broadcast.number, sent_at


def _find_broadcast(broadcasts: Broadcasts, wanted: Broadcast) -> Broadcast | None:
    name = _broadcast_id(wanted)
    return next((b for b in broadcasts.get(wanted.topic, ()) if _broadcast_id(b) == name), None)


def _broadcast_after_publish(
    broadcasts: Broadcasts, fact: Fact, payload: TopicPublished
) -> Broadcast:
    new = Broadcast(
        topic=payload.topic,
        origin=fact.node,
        epoch=fact.epoch,
        number=payload.number,
        at=fact.at,
        bytes=payload.bytes,
        subscribers=payload.subscribers,
        origin_reported=True,
        direct_messages=payload.direct_copies,
    )
    old = _find_broadcast(broadcasts, new)
    return new if old is None else replace(new, legs=old.legs)


def _broadcast_after_delivery(
    broadcasts: Broadcasts, fact: Fact, payload: TopicDelivered
) -> Broadcast | None:
    at = fact.at - payload.took_us
    new = Broadcast(payload.topic, payload.origin, payload.epoch, payload.number, at)
    old = _find_broadcast(broadcasts, new)
    if old is None and payload.recovered:
        return None
    broadcast = old or new
    leg = Leg(
        node=fact.node,
        came_from=payload.came_from,
        hops=payload.hops,
        at=fact.at,
        took_us=payload.took_us,
        subscribers=payload.subscribers,
        repaired=payload.recovered,
    )
    # A restarted node can receive a message again, and only its latest report counts.
    legs = [item for item in broadcast.legs if item.node != fact.node]
    legs = sorted([*legs, leg], key=lambda item: (item.hops, item.at, item.node))
    began = broadcast.at if broadcast.origin_reported else min(broadcast.at, at)
    return replace(broadcast, at=began, legs=tuple(legs[:LEGS_MAX]))


def _with_broadcast(broadcasts: Broadcasts, broadcast: Broadcast) -> Broadcasts:
    changed = dict(broadcasts)
    name = _broadcast_id(broadcast)
    kept = [item for item in changed.pop(broadcast.topic, ()) if _broadcast_id(item) != name]
    kept = sorted([*kept, broadcast], key=lambda item: (item.at, _broadcast_id(item)))
    changed[broadcast.topic] = tuple(kept[-BROADCASTS_MAX:])
    while len(changed) > TOPICS_SEEN_MAX:
        del changed[next(iter(changed))]
    return changed
