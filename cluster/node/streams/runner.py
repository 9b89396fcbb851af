"""Execution of pipeline stages on one node, and the flow of demand and items between stages.

Any node can declare a pipeline and announces it to all members. Each node runs the stages that are
assigned to it. A stage sends `FlowDemand` upstream and `FlowItems` downstream, and repeats its
demand every `look_period_us` to recover from lost messages.

If items are missing, a connection breaks or the upstream node restarts, the stage opens a new
*link* with no outstanding demand. The demand of a dead stage is therefore discarded. Items are sent
at most once, so items on a broken link are lost and counted.

Stages don't move between nodes. While a stage's node is down, items wait, accumulate or are
rejected upstream, depending on the pipeline's strategy.
"""

from __future__ import annotations

from collections import deque
from random import Random

from cluster.config import FlowConfig
from cluster.facts.node import (
    PipelineLost,
    PipelineMeasured,
    PipelineOverflowed,
    PipelineStarted,
    PipelineStopped,
)
from cluster.node.streams.pipeline import PipelineRegistry, spec_error_message
from cluster.node.streams.stage import PipelineStage, StageWorker, WaitingItem
from cluster.protocol.effects import KnownPipelines, UnreachableStages
from cluster.protocol.inputs import (
    FlowRequest,
    PipelinesQuery,
    StartPipelineCommand,
    StopPipelineCommand,
)
from cluster.protocol.membership.membership import Membership
from cluster.protocol.messages import FlowAnnouncement, FlowDemand, FlowItem, FlowItems, Refusal
from cluster.protocol.outbox import Outbox
from cluster.values.members import MemberState, NodeId
from cluster.values.pipelines import FlowEntry, FlowSpec, StageRow

RUN_TIMER = ("flow", "turn")
CHECK_TIMER = ("flow", "look")


class Pipelines:
    """The pipelines that a node knows, and the stages that it runs."""

    def __init__(self, out: Outbox, config: FlowConfig, members: Membership, rng: Random) -> None:
        self._out = out
        self._config = config
        self._members = members
        self._rng = rng
        self.registry = PipelineRegistry(config)
        self.stages: dict[tuple[str, int], PipelineStage] = {}
        """The stages that run on this node, by pipeline name and stage index."""
        self._workers: dict[str, StageWorker] = {}
        self._local_messages: deque[FlowDemand | FlowItems] = deque()
        """Pending messages between stages that both run on this node."""
        self._links = 0
        self._due: int | None = None
        self._announced_at = 0
        self._measured_at = 0
        self._checks_started = False
        self._reported_full: set[tuple[str, int]] = set()
        self._reported_lost: dict[tuple[str, int], int] = {}

    # --- client requests ----------------------------------------------------------------------

    def handle_request(
        self, request: FlowRequest
    ) -> KnownPipelines | UnreachableStages | Refusal | None:
        """Handle a request to start, stop or list pipelines."""
        match request:
            case PipelinesQuery():
                self._run_stages()
                rows = tuple(
                    (s.entry.spec.name, s.metrics_row(self._out.now)) for s in self._sorted_stages()
                )
                return KnownPipelines(self.registry.all(), rows)
            case StartPipelineCommand(spec):
                known = self.registry.get(spec.name)
                if refusal := self._validate(spec, known):
                    return refusal
                return self._announce_and_apply_spec(
                    FlowEntry(spec, self._next_version(known), self._out.name)
                )
            case StopPipelineCommand(name):
                known = self.registry.get(name)
                if known is None or known.stopped:
                    return Refusal(
                        404, "no such flow", f"no pipeline named {name[:32]!r} is running"
                    )
                version = self._next_version(known)
                return self._announce_and_apply_spec(
                    FlowEntry(known.spec, version, self._out.name, stopped=True)
                )

    def _next_version(self, existing: FlowEntry | None) -> int:
        return max(self._out.now, existing.version + 1 if existing is not None else 1)

    def _validate(self, spec: FlowSpec, existing: FlowEntry | None) -> Refusal | None:
        reason = spec_error_message(spec, self._config)
        if reason:
            return Refusal(400, "bad flow", reason)
        for stage in spec.stages:
            state = self._members.state(stage.node)
            if state is None or state >= MemberState.REMOVED:
                return Refusal(
                    404, "no such member", f"{stage.node} is not a member of this cluster"
                )
        if existing is not None and not existing.stopped:
            return Refusal(
                409,
                "flow runs",
                f"pipeline {spec.name} is already running; stop it before you declare it again",
            )
        if not self.registry.has_capacity_for(spec.name):
            limit = (
                f"not declared: at most {self._config.flows_max} pipelines can run at the same time"
            )
            return Refusal(503, "too many flows", limit)
        return None

    def _announce_and_apply_spec(self, entry: FlowEntry) -> UnreachableStages | None:
        for name in self._members.peers(MemberState.SUSPECT):
            self._send(name, FlowAnnouncement((entry,)))
        self._apply_if_newer(entry)
        reachable = {self._out.name, *self._members.peers(MemberState.ALIVE)}
        unreachable = {stage.node for stage in entry.spec.stages} - reachable
        return UnreachableStages(tuple(sorted(unreachable))) if unreachable else None

    # --- starting and stopping stages ---------------------------------------------------------

    def on_announcement(self, body: FlowAnnouncement) -> None:
        for entry in body.entries:
            if not spec_error_message(entry.spec, self._config):
                self._apply_if_newer(entry)

    def on_member_alive(self, name: NodeId) -> None:
        """Send all pipeline definitions to a member that has joined or recovered."""
        entries = self.registry.all()
        if entries:
            self._send(name, FlowAnnouncement(entries))

    def _apply_if_newer(self, entry: FlowEntry) -> None:
        if not self.registry.store_if_newer(entry):
            return
        self._stop_local_stages(entry)
        if not entry.stopped:
            self._start_local_stages(entry)
        if not self._checks_started:
            self._checks_started = True
            self._out.set_timer(CHECK_TIMER, self._out.now + self._config.look_period_us)
        self._run_stages()

    def _start_local_stages(self, entry: FlowEntry) -> None:
        out, spec, now = self._out, entry.spec, self._out.now
        self._measured_at = self._measured_at if self.stages else now
        names: list[str] = []
        for index, stage_spec in enumerate(spec.stages):
            if stage_spec.node == out.name:
                stage = self.stages[spec.name, index] = PipelineStage(
                    self._config, entry, index, now
                )
                worker = self._workers.setdefault(stage.worker, StageWorker(self._config, now))
                worker.stages.append(stage)
                names.append(stage_spec.name)
        if names:
            out.emit(PipelineStarted(spec.name, spec.way, tuple(names), entry.by))

    def _stop_local_stages(self, entry: FlowEntry) -> None:
        """Stop the local stages of a pipeline and discard their items."""
        rows: list[StageRow] = []
        for key in [k for k in self.stages if k[0] == entry.spec.name]:
            stage = self.stages.pop(key)
            rows.append(stage.metrics_row(self._out.now))
            worker = self._workers[stage.worker]
            worker.remove_stage(stage)
            if not worker.stages:
                del self._workers[stage.worker]
            self._reported_full.discard(key)
            self._reported_lost.pop(key, None)
        if rows:
            self._out.emit(PipelineStopped(entry.spec.name, tuple(rows), entry.by))

    # --- messages between stages --------------------------------------------------------------

    def on_demand(self, demand: FlowDemand, sender: NodeId, sender_epoch: int) -> None:
        """Handle a request for items from a downstream stage."""
        self._apply_demand(demand, sender, sender_epoch)
        self._run_stages()

    def on_items(self, body: FlowItems, sender: NodeId) -> None:
        """Handle a batch of items from an upstream stage."""
        self._apply_items(body, sender)
        self._run_stages()

    def _find_stage(self, pipeline: str, index: int, version: int) -> PipelineStage | None:
        stage = self.stages.get((pipeline, index))
        return stage if stage is not None and stage.entry.version == version else None

    def _apply_demand(self, demand: FlowDemand, sender: NodeId, sender_epoch: int) -> None:
        stage = self._find_stage(demand.flow, demand.stage, demand.version)
        outlet = stage.outlet if stage is not None else None
        if stage is None or outlet is None or stage.neighbour_node(+1) != sender:
            return
        if demand.epoch != self._out.epoch:
            return  # The request is for an earlier boot of this node.
        accepted = outlet.try_apply_demand(demand, sender_epoch)
        due = self._out.now - outlet.marked_at >= self._config.look_period_us
        if outlet.closed:
            self._send_items(stage, (), link_closed=True)
        elif accepted and outlet.unconfirmed_count and due:
            outlet.marked_at = self._out.now
            self._send_items(stage, ())

    def _apply_items(self, body: FlowItems, sender: NodeId) -> None:
        stage = self._find_stage(body.flow, body.stage, body.version)
        inlet = stage.inlet if stage is not None else None
        if stage is None or inlet is None or stage.neighbour_node(-1) != sender:
            return
        if body.closed:
            if body.link == inlet.link:
                self._open_upstream_link(stage)
        elif inlet.try_accept_batch(body.link, body.batch, body.sent, len(body.items)):
            for item in body.items:
                stage.enqueue_or_reject(WaitingItem(item.number, item.age_us, self._out.now))

    def mark_links_broken(self, name: NodeId) -> None:
        """Mark the links to a node as broken after its connection closed. Items in flight are lost."""
        for stage in self.stages.values():
            if stage.inlet is not None and stage.neighbour_node(-1) == name:
                stage.inlet.broken = True
            if stage.outlet is not None and stage.neighbour_node(+1) == name:
                stage.outlet.on_connection_lost()

    # --- scheduling ---------------------------------------------------------------------------

    def on_timer(self, timer: str) -> None:
        if timer == RUN_TIMER[1]:
            self._due = None
            self._run_stages()
        else:
            self._check_stage_links()

    def _run_stages(self) -> None:
        """Run all stages until none can make progress, and set a timer for the next pending work."""
        now = self._out.now
        for stage in self.stages.values():
            stage.take_from_source(now)
        while True:
            next_at = [
                at for w in self._workers.values() if (at := w.run_due_work(now)) is not None
            ]
            for stage in self.stages.values():
                self._send_ready_items(stage)
                self._request_items(stage)
            if not self._local_messages:
                break
            while self._local_messages:
                body = self._local_messages.popleft()
                if isinstance(body, FlowDemand):
                    self._apply_demand(body, self._out.name, self._out.epoch)
                else:
                    self._apply_items(body, self._out.name)
        for key, stage in self.stages.items():
            self._report_lost_items(key, stage)
            at = stage.next_arrival_time()
            if at is not None:
                next_at.append(at)
        if next_at:
            due = max(min(next_at), now + self._config.slice_us)
            if self._due is None or due < self._due:
                self._due = due
                self._out.set_timer(RUN_TIMER, due)

    def _send_ready_items(self, stage: PipelineStage) -> None:
        outlet = stage.outlet
        if outlet is None:
            return
        for items in outlet.take_sendable_batches(self._config.batch_max):
            stage.record_item_latencies(tuple(item.age_us for item in items))
            self._send_items(stage, items)

    def _request_items(self, stage: PipelineStage) -> None:
        inlet = stage.inlet
        if inlet is None:
            return
        if not inlet.link:
            self._open_upstream_link(stage)
        elif not inlet.broken:
            additional = stage.demand_to_send()
            if additional > 0:
                inlet.requested += additional
                self._send_demand(stage)

    def _open_upstream_link(self, stage: PipelineStage) -> None:
        """Open a new link to the upstream stage and request items, if that stage's node is alive."""
        upstream, inlet = stage.neighbour_node(-1), stage.inlet
        if inlet is None or not self._members.is_alive_or_suspect(upstream):
            return
        self._links += 1
        inlet.start_new_link(self._out.numbers + self._links, self._members.records[upstream].epoch)
        inlet.requested = stage.demand_to_send()
        self._send_demand(stage)

    def _send_demand(self, stage: PipelineStage) -> None:
        inlet = stage.inlet
        assert inlet is not None
        demand = FlowDemand(
            stage.entry.spec.name,
            stage.entry.version,
            stage.index - 1,
            inlet.epoch,
            inlet.link,
            inlet.requested,
            inlet.received_total,
            stage.completed_count,
        )
        self._send_local_or_remote(stage.neighbour_node(-1), demand)

    def _send_items(
        self, stage: PipelineStage, items: tuple[FlowItem, ...], *, link_closed: bool = False
    ) -> None:
        """Send items to the downstream stage. An empty batch only reports the number of items sent."""
        outlet = stage.outlet
        assert outlet is not None
        batch = outlet.batch if items else 0
        name, version = stage.entry.spec.name, stage.entry.version
        to = stage.neighbour_node(+1)
        body = FlowItems(
            name, version, stage.index + 1, outlet.link, batch, outlet.sent, items, link_closed
        )
        self._send_local_or_remote(to, body)

    def _send_local_or_remote(self, to: NodeId, body: FlowDemand | FlowItems) -> None:
        if to == self._out.name:
            self._local_messages.append(body)
        else:
            self._send(to, body)

    def _send(self, to: NodeId, body: FlowAnnouncement | FlowDemand | FlowItems) -> None:
        if self._members.state(to) is not None:
            self._members.send(to, body)

    # --- periodic checks -----------------------------------------------------------------------

    def _check_stage_links(self) -> None:
        """Run the periodic check of the links between stages. Each stage repeats its request for
        items. The check also detects failed or restarted neighbours and missing items.
        """
        now, is_live = self._out.now, self._members.is_alive_or_suspect
        self._out.set_timer(CHECK_TIMER, now + self._config.look_period_us)
        for stage in self.stages.values():
            inlet, outlet = stage.inlet, stage.outlet
            if inlet is not None and is_live(stage.neighbour_node(-1)):
                record = self._members.records[stage.neighbour_node(-1)]
                if inlet.broken or inlet.epoch != record.epoch or inlet.is_stalled():
                    self._open_upstream_link(stage)
                else:
                    self._send_demand(stage)
            if outlet is not None and not outlet.closed and not is_live(stage.neighbour_node(+1)):
                outlet.close()
        if now - self._announced_at >= self._config.tell_period_us and not self._members.leaving:
            self._announced_at = now
            others = self._members.peers(MemberState.SUSPECT)
            if others:
                self._send(self._rng.choice(others), FlowAnnouncement(self.registry.all()))
        self._run_stages()

    # --- reporting ----------------------------------------------------------------------------

    def _report_lost_items(self, stage_key: tuple[str, int], stage: PipelineStage) -> None:
        """Report a stage's losses as events. One event is emitted when its queue first overflows,
        and another whenever its count of lost items changes.
        """
        flow, name = stage_key[0], stage.spec.name
        if stage.refused and stage_key not in self._reported_full:
            self._reported_full.add(stage_key)
            self._out.emit(PipelineOverflowed(flow, name, stage.limit))
        lost = stage.outlet.lost_count if stage.outlet is not None else 0
        additional = lost - self._reported_lost.get(stage_key, 0)
        if additional:
            self._reported_lost[stage_key] = lost
            self._out.emit(PipelineLost(flow, name, stage.neighbour_node(+1), additional))

    def emit_metrics(self) -> None:
        """Report the metrics of all stages on this node, as one event per pipeline."""
        if not self.stages:
            return
        self._run_stages()
        now = self._out.now
        flows: dict[str, list[PipelineStage]] = {}
        for stage in self._sorted_stages():
            flows.setdefault(stage.entry.spec.name, []).append(stage)
        for name, stages in flows.items():
            rows = tuple(stage.take_metrics(now) for stage in stages)
            way = stages[0].entry.spec.way
            self._out.emit(PipelineMeasured(name, way, now - self._measured_at, rows))
        self._measured_at = now

    def _sorted_stages(self) -> list[PipelineStage]:
        return [self.stages[key] for key in sorted(self.stages)]
