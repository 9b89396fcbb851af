"""Dispatch the room-related messages, timers and record changes of a node.

`router` forwards a call to the room's home, `acquirer` starts the room there, `runner` runs it,
`supervisor` decides whether it restarts after a crash, and `handoff` moves it to another node.
"""

from __future__ import annotations

import re

from msgspec.structs import replace

from cluster.config import Config
from cluster.facts.node import ExitReason, StartReason, SupervisorEscalated
from cluster.node.rooms.acquirer import RoomAcquirer, make_redirect_refusal, refusal_for_shortage
from cluster.node.rooms.acquisition import ReceivedHandoff
from cluster.node.rooms.ballots import RoomVoters
from cluster.node.rooms.execution import WorkerBehaviour
from cluster.node.rooms.handoff import RoomHandoffs
from cluster.node.rooms.json_room import is_exclusive
from cluster.node.rooms.process import Caller, HasPendingWork, QueuedMessage, RoomProcess
from cluster.node.rooms.quarantine import quarantine_message
from cluster.node.rooms.quiz import BEHAVIOURS, unknown_room_kind_message
from cluster.node.rooms.registry import RoomPlacement, RoomRegistry
from cluster.node.rooms.router import RoomRouter
from cluster.node.rooms.runner import RoomRunner
from cluster.node.rooms.supervisor import Escalate, GiveUp, Restart, Supervisor
from cluster.node.streams.topics import Topics
from cluster.protocol.effects import Records
from cluster.protocol.inputs import RequestId, RoomsQuery, TimerKey
from cluster.protocol.membership.membership import Membership
from cluster.protocol.messages import (
    Refusal,
    RoomAnswer,
    RoomAsk,
    RoomHandoff,
    RoomHandoffAck,
    RoomListAnswer,
    RoomListAsk,
    RoomNotHere,
    RoomRecall,
    RoomRequest,
    RoomWatch,
)
from cluster.protocol.outbox import Outbox
from cluster.protocol.records.room_records import read_room_record
from cluster.protocol.records.versions import Record, Versions
from cluster.protocol.store.coordinator import Coordinator
from cluster.protocol.store.placement import Placement
from cluster.protocol.store.policy import Policy
from cluster.values.members import MemberState, NodeId
from cluster.values.room_jobs import WorkerReport
from cluster.values.room_lineage import merge_lineages
from cluster.values.rooms import (
    DIVERGED,
    NO_TOKEN,
    ROOM_NAME_PATTERN,
    ROOM_TOPICS,
    Token,
    room_key,
    room_name_from_key,
    room_topic,
)
from cluster.values.snapshot import RoomCode, RoomCounts, RoomRow

LISTED_ROOMS_MAX = 16
"""Maximum number of room names in each list of a `RoomCode`."""


RoomMessage = (
    RoomAsk
    | RoomAnswer
    | RoomHandoff
    | RoomHandoffAck
    | RoomRecall
    | RoomNotHere
    | RoomListAsk
    | RoomListAnswer
    | RoomWatch
)
TICK = ("rooms", "tick")
REVIEW_TIMER = ("rooms", "look")
SCAN = ("rooms", "scan")


class RoomService:
    """The room subsystem of one node. It connects the components that route calls to rooms and that
    start, run, move and supervise rooms.
    """

    def __init__(
        self,
        out: Outbox,
        config: Config,
        members: Membership,
        placement: Placement,
        coordinator: Coordinator,
        records: Records,
        topics: Topics,
    ) -> None:
        self._out = out
        self._config = config.rooms
        self._write_quorum = config.data.write_quorum
        self._members = members
        self._records = records
        self.policy: Policy = coordinator.policy
        self.homes = RoomPlacement(config, members, placement)
        self.registry = RoomRegistry(config, records)
        self._voters = RoomVoters(members, placement, self.homes, coordinator.reads)
        runner = self.runner = RoomRunner(
            out, config.rooms, members, coordinator, self.homes, self.registry, self._voters
        )
        self.acquirer = RoomAcquirer(out, members, runner)
        self._jobs = self.acquirer.user_rooms.jobs
        self._failures = self.acquirer.user_rooms.failures
        self.handoffs = RoomHandoffs(out, members, runner)
        self.router = RoomRouter(out, config.rooms, members, self.homes, runner)
        self._supervisor = Supervisor(config.rooms)
        self._conflicts: dict[str, None] = {}
        """Rooms on this node whose record another process has written to."""
        self._changed_records: dict[str, None] = {}
        """Rooms that don't run on this node, and whose record has changed since the last check."""
        self._must_check_all = False
        self._outdated_voters: list[str] = []
        """Running rooms without `merge` whose record has other owners than at their last write."""
        self._dead_peers: set[NodeId] = set()
        """The members that were dead or removed at the last check of the placement."""
        self._ticking = False
        self._review_scheduled = False
        self._metrics_due: int | None = None
        """Time of the node's next periodic report. If it is overdue, the node has been paused."""
        self.acquirer.on_started = self._on_started
        self.acquirer.on_state_to_hand_off = self._hand_off_stopped_process
        self.acquirer.closed_rooms.on_closed = self._stop_closed_room
        runner.on_close_unconfirmed = self._check_own_replica
        runner.on_crash = self._on_crash
        runner.on_busy = self._schedule_tick
        self.acquirer.attempts.on_record_missed = self._schedule_check_of
        runner.on_late = lambda message: self._deliver_locally(
            message.caller, message.request, NO_TOKEN
        )
        runner.on_conflict = self._resolve_owner_conflict
        runner.on_written = self.handoffs.on_checkpoint_written
        runner.on_publish = lambda room, payload: topics.publish_internal(room_topic(room), payload)
        runner.on_local = self.router.on_call_response
        self.handoffs.on_lost = lambda process: self.acquirer.acquire(process.name, "merged")
        self._topics = topics
        self._watch_due = 0
        self.router.on_here = self._deliver_locally
        self.router.rows = self.status_rows

    @property
    def running_processes(self) -> dict[str, RoomProcess]:
        return self.runner.running

    @property
    def supports_rooms(self) -> bool:
        """Whether the cluster's architecture supports rooms. Rooms require either replicas that
        merge their data or a single-node architecture.
        """
        return self.policy.merges or self._out.config.architecture.kind == "single"

    @property
    def _accepts_rooms(self) -> bool:
        is_serving = self._members.options.state == "serving"
        return self.supports_rooms and is_serving and not self._members.leaving

    # --- startup and timers ---------------------------------------------------------------------

    def boot(self) -> None:
        """Start scanning the disk for room records."""
        if self.supports_rooms:
            self._out.set_timer(SCAN, self._out.now)

    def on_timer(self, key: TimerKey) -> None:
        match key:
            case ["tick"]:
                self._ticking = False
                self._tick()
            case ["look"]:
                self._review_scheduled = False
                self._reconcile_placement()
            case ["job"]:
                self._jobs.on_timer()
                self._schedule_tick()
            case ["scan"]:
                if self.registry.try_scan_next_page(self._schedule_check_of):
                    self._out.set_timer(SCAN, self._out.now)
            case _:
                pass

    def _tick(self) -> None:
        self._announce_subscriptions()
        has_subscribers = bool(self._topics.subscribers.topics_with_prefix(ROOM_TOPICS))
        busy = [
            has_subscribers,
            self.acquirer.tick(),
            self.handoffs.tick(),
            self._update_voters(),
            self.runner.tick(),
            self.router.tick(),
        ]
        if any(busy):
            self._schedule_tick()

    def on_subscribers_changed(self) -> None:
        """Handle a change in the subscribers of a topic on this node."""
        self._watch_due = 0
        self._announce_subscriptions()
        self._schedule_tick()

    def _announce_subscriptions(self) -> None:
        """Tell the node that runs each room that the room has subscribers on this node."""
        now = self._out.now
        if self._watch_due > now:
            return
        self._watch_due = now + self._config.watch_us
        for topic in self._topics.subscribers.topics_with_prefix(ROOM_TOPICS):
            room = topic.removeprefix(ROOM_TOPICS)
            home = self.homes.assigned_node(room)
            if home == self._out.name:
                self._on_remote_subscription(room)
            elif home is not None and re.fullmatch(ROOM_NAME_PATTERN, room):
                self._members.send(home, RoomWatch(room))

    def _on_remote_subscription(self, room: str) -> None:
        process = self.running_processes.get(room)
        if process is not None:
            process.watched_until = self._out.now + 2 * self._config.watch_us

    def _schedule_tick(self) -> None:
        if not self._ticking:
            self._ticking = True
            self._out.set_timer(TICK, self._out.now + self._config.tick_us)

    def schedule_placement_check(self) -> None:
        """Schedule a check of which rooms should run on this node. The check runs as soon as the
        node has finished handling the current event.
        """
        self._must_check_all = True
        self._schedule_review()

    def _schedule_check_of(self, room: str) -> None:
        """Schedule a check of whether one room should start on this node."""
        self._changed_records[room] = None
        self._schedule_review()

    def _schedule_review(self) -> None:
        has_rooms = self.registry.known or self.running_processes or self._changed_records
        if has_rooms and not self._review_scheduled:
            self._review_scheduled = True
            self._out.set_timer(REVIEW_TIMER, self._out.now)

    def _reconcile_placement(self) -> None:
        names, self._changed_records = list(self._changed_records), {}
        if self._members.leaving:
            return
        conflicts, self._conflicts = self._conflicts, {}
        for name in conflicts:
            if name in self.running_processes:
                self._resolve_owner_conflict(self.running_processes[name])
        if self._must_check_all:
            self._must_check_all = False
            self._review_running_rooms()
            names = list(self.registry.known)
        for name in names:
            known = self.registry.known.get(name)
            if known is None or known.failed or name in self.running_processes:
                continue
            is_home = self.homes.assigned_node_of_partition(known.partition) == self._out.name
            if is_home and name not in self.acquirer.open:
                self.acquirer.acquire(name, "died")
        self._schedule_tick()

    def _review_running_rooms(self) -> None:
        self._doubt_rooms_if_peer_returned()
        for process in list(self.running_processes.values()):
            can_stop = process.keep == "checkpoint" and process.close_request is None
            if can_stop and self.runner.describe_shortage(process):
                self.handoffs.cancel_handoff(process)
                self.acquirer.wait_for_majority(process)
        self.acquirer.retry_if_majority_returned()
        self.handoffs.queue_rooms_to_rebalance()
        running = self.running_processes.values()
        self._outdated_voters = [each.name for each in running if self._has_outdated_voters(each)]

    def _has_outdated_voters(self, process: RoomProcess) -> bool:
        is_current = process.voters in ((), (self._voters.owners(process.partition),))
        return not (is_current or self.runner.describe_shortage(process))

    def _update_voters(self) -> HasPendingWork:
        """Let some rooms without `merge` store their new voters, so that they no longer depend on the
        former owners. The limit leaves capacity for the requests of clients.
        """
        for _ in range(min(len(self._outdated_voters), self._config.acquisitions_parallel)):
            process = self.running_processes.get(self._outdated_voters.pop())
            if process is None or not self._has_outdated_voters(process):
                continue
            if process.keep == "checkpoint":
                process.calls.must_save = True
                self.runner.mark_busy(process)
            else:
                process.voters = (self._voters.owners(process.partition),)
        return bool(self._outdated_voters)

    def on_stored_record_changed(self, partition: int, key: bytes, record: Record | None) -> None:
        """Handle a change to a record on this node's disk. `record` is None if the record was
        removed.
        """
        name = self.registry.on_record_changed(partition, key, record)
        if name is None or record is None:
            return
        process = self.running_processes.get(name)
        if process is not None:
            self._check_stored_record(process, record)
        elif name in self.acquirer.open:
            self.acquirer.open[name].has_new_record = True
        else:
            self._schedule_check_of(name)

    def on_commit_rejected(self) -> None:
        """Handle a failed disk write, which might have undone a room's quarantine or close."""
        for room in self.registry.reload_recent_changes():
            self._schedule_check_of(room)

    def _check_stored_record(self, process: RoomProcess, record: Record) -> None:
        """Schedule a review of a process whose record has a close or another process's checkpoint."""
        context = process.context
        unseen = tuple(s for s in record.versions.siblings if context.get(s.actor, 0) < s.counter)
        if not unseen or process.close_request is not None:
            return
        stored = read_room_record(Versions({}, unseen))
        if stored.closed and stored.closed != process.lineage.closed:
            process.lineage = merge_lineages([process.lineage], stored.closed)
        own = [each for each in stored.checkpoints if each.token == process.token]
        if len(own) < len(unseen):
            self._conflicts.setdefault(process.name)
            self._schedule_review()

    def _check_own_replica(self, process: RoomProcess) -> None:
        record = self._records.load(process.partition, room_key(process.name))
        if record is not None:
            self._check_stored_record(process, record)

    def _on_started(self, process: RoomProcess) -> None:
        """Handle the changes of a room's record and home that happened during its acquisition."""
        self._check_own_replica(process)
        if self.homes.assigned_node(process.name) not in (self._out.name, None):
            self.handoffs.enqueue(process)
        if self._has_outdated_voters(process):
            self._outdated_voters.append(process.name)

    def _hand_off_stopped_process(self, process: RoomProcess) -> None:
        self.running_processes[process.name] = process
        self.handoffs.enqueue(process)

    def has_room_with_key(self, key: bytes) -> bool:
        """Return whether the room whose record has this key is running or starting on this node."""
        name = room_name_from_key(key)
        return name in self.running_processes or name in self.acquirer.open

    # --- requests -------------------------------------------------------------------------------

    def handle_request(self, request_id: RequestId, request: RoomRequest | RoomsQuery) -> None:
        if not self.supports_rooms:
            kind = self._out.config.architecture.kind
            detail = (
                f"the {kind} architecture doesn't support rooms, which require replicas that "
                "merge their data"
            )
            if isinstance(request, RoomRequest):
                self._out.count_error("rooms", "no rooms", request.room.encode())
            self._out.reply(request_id, Refusal(409, "no rooms", detail))
        elif isinstance(request, RoomsQuery):
            self.router.list_cluster_rooms(request_id)
            self._schedule_tick()
        else:
            self.router.submit_call(request_id, request)
            self._schedule_tick()

    def on_worker_report(self, request_id: RequestId, report: WorkerReport) -> None:
        if report.result is not None and self._was_node_paused():
            self.on_node_pause_detected()  # The result would change a state that might be outdated.
        self._jobs.on_worker_report(request_id, report)
        self._schedule_tick()

    def _needs_worker_process(self, request: RoomRequest) -> bool:
        known = self.registry.known.get(request.room)
        if (process := self.running_processes.get(request.room)) is not None:
            kind = process.behaviour.name
        elif known is not None:
            kind = known.behaviour
        else:
            kind = request.behaviour if request.act == "open" else ""
        return isinstance(BEHAVIOURS.get(kind), WorkerBehaviour)

    def _deliver_locally(self, caller: Caller, request: RoomRequest, fencing_token: Token) -> None:
        """Deliver a message to a room that runs on this node, or start the room here if it isn't
        running yet.
        """
        if self._jobs.worker_error and self._needs_worker_process(request):
            detail = (
                f"not applied: {self._out.name} has no worker for rooms: {self._jobs.worker_error}"
            )
            self.runner.respond(caller, Refusal(503, "no worker", detail))
            return
        name, room_count = request.room, len(self.runner.running) + len(self.acquirer.open)
        message = QueuedMessage(caller, request, self._out.now)
        process = self.running_processes.get(name)
        if shortage := self._describe_shortage(name):
            self.runner.respond(caller, refusal_for_shortage(shortage))
        elif process is not None:
            # During a pause or a split, another node might have changed or closed the room.
            if process.verification == "due" or self._was_node_paused():
                self._verify_ownership(process)
            if fencing_token > process.token and self._is_running(process):
                self.runner.fence_off_process(process, fencing_token)
                self._resolve_owner_conflict(process)
            if self._is_running(process):
                self.runner.deliver(process, message)
            else:  # The room turned out to be closed.
                self._deliver_locally(caller, request, fencing_token)
        elif name in self.acquirer.open or room_count < self._config.rooms_max:
            self.acquirer.acquire(
                name, "died", messages=(message,), highest_token=fencing_token.number
            )
        else:
            capacity_detail = (
                f"not applied: this node already runs the maximum of {self._config.rooms_max} rooms"
            )
            self.runner.respond(caller, Refusal(503, "too many rooms", capacity_detail))
        self._schedule_tick()

    def _describe_shortage(self, room: str) -> str:
        process = self.running_processes.get(room)
        if process is None:
            return self.acquirer.describe_shortage(room)
        return self.runner.describe_shortage(process)

    def _awaited_voters(self, room: str) -> list[NodeId]:
        """Return the nodes that a room with a shortage waits for."""
        process = self.running_processes.get(room)
        previous = self.acquirer.open[room].lacks_majority_of if process is None else process.voters
        return self.runner.voters.awaited_voters(self.homes.partition_of_room(room), previous or ())

    def _is_running(self, process: RoomProcess) -> bool:
        return self.running_processes.get(process.name) is process

    # --- messages from other nodes --------------------------------------------------------------

    def on_message(self, body: RoomMessage, sender: NodeId) -> None:
        match body:
            case RoomAsk(number, request, fence, _):
                self._on_remote_call(Caller(number, sender), request, fence)
            case RoomAnswer(number, response):
                self.router.on_call_response(number, response)
            case RoomHandoff():
                self._on_handoff(body, sender)
            case RoomHandoffAck():
                self.handoffs.on_ack(body, sender)
            case RoomRecall(room, token):
                self._on_handoff_request(room, token, sender)
            case RoomNotHere(room, token):
                self.acquirer.on_previous_owner_stopped(room, token)
            case RoomWatch(room):
                self._on_remote_subscription(room)
                return
            case RoomListAsk(number):
                self._members.send(sender, RoomListAnswer(number, tuple(self.status_rows())))
            case RoomListAnswer(number, rows):
                self.router.on_room_list_response(number, rows, sender)
        self._schedule_tick()

    def _on_remote_call(self, caller: Caller, request: RoomRequest, fencing_token: Token) -> None:
        if not self._accepts_rooms:
            self.runner.respond(caller, make_redirect_refusal(None))
            return
        home = self.homes.assigned_node(request.room)
        if request.room in self.running_processes or home == self._out.name:
            self._deliver_locally(caller, request, fencing_token)
        else:
            self.runner.respond(caller, make_redirect_refusal(home))

    def _on_handoff(self, handoff: RoomHandoff, sender: NodeId) -> None:
        process = self.running_processes.get(handoff.room)
        if process is not None and process.handoff_token == handoff.token and process.stored:
            ack = RoomHandoffAck(handoff.room, handoff.token, process.token, merged_duplicate=False)
            self._members.send(sender, ack)
            return
        is_home = self.homes.assigned_node(handoff.room) == self._out.name
        if not (self._accepts_rooms and is_home):
            reason = f"{self._out.name} does not consider itself the room's home"
            ack = RoomHandoffAck(handoff.room, handoff.token, NO_TOKEN, reason)
            self._members.send(sender, ack)
            return
        self.acquirer.on_handoff(ReceivedHandoff(handoff, sender))

    def _on_handoff_request(self, room: str, token: Token, sender: NodeId) -> None:
        process = self.running_processes.get(room)
        if process is None:
            acquisition = self.acquirer.open.get(room)
            if acquisition is None or acquisition.step == "bringing":
                self._members.send(sender, RoomNotHere(room, token))
        elif self.homes.assigned_node(room) == sender:
            self.handoffs.hand_off_next(process)
        # Otherwise, the nodes' views differ. That lasts until one view changes or the room is
        # acquired with a higher token.

    # --- conflicts and crashes ------------------------------------------------------------------

    def _resolve_owner_conflict(self, process: RoomProcess) -> None:
        """Resolve a conflict between two instances of the same room. A conflict arises when another
        instance takes ownership of the room or writes to its record.
        """
        if process.lineage.is_closed_by(process.lineage.closed) and process.close_request is None:
            self._stop_closed_room(process)
            return
        if process.token_floor >= process.token.number:
            self.runner.fence_off_process(process, Token(process.token_floor))
        if self.homes.assigned_node(process.name) in (self._out.name, None):
            self.acquirer.acquire(process.name, "merged")
        else:
            self.handoffs.enqueue(process)
        self._schedule_tick()

    def _stop_closed_room(self, process: RoomProcess) -> None:
        """Stop a process that has missed the close of its room, and route its messages again."""
        self.runner.stop_room(process, "closed", "by an earlier request")
        self.handoffs.cancel_handoff(process)
        redirect = make_redirect_refusal(self.homes.assigned_node(process.name))
        while process.queue:
            self.runner.respond(process.queue.popleft().caller, redirect)
        self._schedule_check_of(process.name)
        self._schedule_tick()

    def _doubt_rooms_if_peer_returned(self) -> None:
        """Make the rooms without checkpoints or without `merge` read their records after a split has ended."""
        if any(map(self.homes.is_reachable, self._dead_peers)):
            for process in self.running_processes.values():
                must_verify = process.keep != "checkpoint" or process.is_exclusive
                if must_verify and process.verification == "none":
                    process.verification = "due"
        self._dead_peers = {
            name for name in self._members.records if not self.homes.is_reachable(name)
        }

    def on_node_pause_detected(self) -> None:
        """Handle a pause of this node's process. Other nodes might have taken over its rooms in the
        meantime, so the node verifies that it still owns each room.
        """
        for process in list(self.running_processes.values()):
            self._verify_ownership(process)
        self._schedule_tick()

    def on_room_timer(self, room: str, timer_name: str) -> None:
        """Handle a room's timer, which can be the first event after a pause."""
        process = self.running_processes.get(room)
        if process is not None and self._was_node_paused():
            self._verify_ownership(process)
            self._schedule_tick()
        self.runner.on_timer(room, timer_name)

    def on_periodic_report(self) -> None:
        """Handle the node's periodic report, which is late if the node has been paused."""
        if self._was_node_paused():
            self.on_node_pause_detected()
        self._metrics_due = self._out.now + self._out.config.observe.metrics_period_us

    def _was_node_paused(self) -> bool:
        """Return whether the node has just resumed, although no timer has reported the pause yet."""
        due = self._metrics_due
        return due is not None and self._out.now - due > self._config.doubt_us

    def _verify_ownership(self, process: RoomProcess) -> None:
        if process.status == "serving":
            if process.keep != "checkpoint":
                process.verification = "reading"
            process.status, process.since = "starting", self._out.now
            self.acquirer.acquire(process.name, "merged")

    def _stop_and_take_mailbox(
        self, process: RoomProcess, reason: ExitReason, detail: str
    ) -> tuple[QueuedMessage, ...]:
        queue = tuple(process.queue)
        process.queue.clear()
        self.runner.stop_room(process, reason, detail)
        self.handoffs.cancel_handoff(process)
        return queue

    def _on_crash(self, process: RoomProcess, crash_message: str) -> None:
        name, queue = process.name, self._stop_and_take_mailbox(process, "crashed", crash_message)
        if process.pending is not None:
            if reason := self._failures.quarantine_reason(name):
                self._quarantine(process, queue, reason)
            else:
                self._restart(process, "crashed", queue)
            return
        decision = self._supervisor.on_crash(name, self._out.now)
        match decision:
            case Restart():
                self._restart(process, "crashed", queue)
            case Escalate():
                self._restart_all_rooms(process, queue, decision)
            case GiveUp():
                # No node starts the room until a client opens it again.
                window_us = self._config.restarts_window_us
                self._out.emit(SupervisorEscalated(2, name, 1, decision.restarts, window_us))
                self._quarantine(process, queue, "")

    def _restart(
        self, process: RoomProcess, start_reason: StartReason, queue: tuple[QueuedMessage, ...]
    ) -> None:
        predecessor = process if process.keep == "heir" else None
        self.acquirer.acquire(process.name, start_reason, messages=queue, predecessor=predecessor)

    def _restart_all_rooms(
        self, crashed: RoomProcess, queue: tuple[QueuedMessage, ...], decision: Escalate
    ) -> None:
        """Stop and restart all rooms on this node."""
        children = list(self.running_processes.values())
        config = self._config
        self._out.emit(
            SupervisorEscalated(
                1, crashed.name, len(children) + 1, decision.restarts, config.restarts_window_us
            )
        )
        detail = f"{crashed.name} crashed too often"
        for process in children:
            waiting = self._stop_and_take_mailbox(process, "escalated", detail)
            self._restart(process, "escalated", waiting)
        self._restart(crashed, "escalated", queue)

    def _quarantine(
        self, process: RoomProcess, queue: tuple[QueuedMessage, ...], reason: str
    ) -> None:
        # During a merge, the context already covers versions that are not in `saved_state` yet.
        if process.stored:
            process.roll_back()
        record = process.make_checkpoint(process.serialize_state(), failed=True, reason=reason)
        receipts = process.calls.receipts
        if process.pending is None:
            self.runner.store_failure_record(process.name, record, process.context, receipts)
        else:
            self.acquirer.user_rooms.quarantine(process.name, record, process.context, receipts)
        detail = quarantine_message(process.name, reason)
        for message in queue:
            self.runner.respond(message.caller, Refusal(409, "given up", detail))

    # --- reporting ------------------------------------------------------------------------------

    def status_rows(self) -> list[RoomRow]:
        """Return the status of this node's rooms. The list includes rooms that are running or
        starting here, and stopped rooms that are assigned to this node.
        """
        rows = [
            process.status_row(lacks_majority=bool(self.runner.describe_shortage(process)))
            for process in self.running_processes.values()
        ] + self.acquirer.status_rows()
        if len(self._members.peers(MemberState.SUSPECT)) + 1 < self._write_quorum:
            # The rooms can be read, but a change can't reach a write quorum.
            rows = [replace(r, blocked=r.blocked or r.keep in ("", "checkpoint")) for r in rows]
        if error := self._jobs.worker_error:
            rows = [
                replace(row, error="no worker", detail=error)
                if isinstance(BEHAVIOURS.get(row.behaviour), WorkerBehaviour)
                else row
                for row in rows
            ]
        stopped = self._stopped_room_rows()
        names = {row.room for row in stopped if row.error != "given up"}
        return [row for row in rows if row.room not in names] + stopped

    def _stopped_room_rows(self) -> list[RoomRow]:
        """Return the status of the rooms that this node should run but can't. Such a room is
        quarantined after repeated failures, has diverged, or is of an unknown kind.
        """
        own_name = self._out.name
        rows: list[RoomRow] = []
        for name, known in self.registry:
            acquisition = self.acquirer.open.get(name)
            unstored_divergence = "" if acquisition is None else acquisition.divergence
            if not (known.failed or unstored_divergence) and known.behaviour in BEHAVIOURS:
                continue
            home = self.homes.assigned_node_of_partition(known.partition)
            if name in self.running_processes or home != own_name:
                continue
            row = RoomRow(name, known.behaviour, known.token, "starting", 0, 0, 0)
            if known.has_diverged or unstored_divergence:
                reason = unstored_divergence or known.reason
                rows.append(replace(row, state="failed", error=DIVERGED, detail=reason))
            elif known.failed:
                rows.append(replace(row, state="failed", error="given up", detail=known.reason))
            else:
                detail = unknown_room_kind_message(own_name, known.behaviour)
                rows.append(replace(row, error="unknown behaviour", detail=detail))
        return rows

    def loaded_code_summary(self) -> RoomCode:
        """Return a summary of the room code that this node has loaded, including the rooms that the
        node cannot run.
        """
        digests = (b.digest for b in BEHAVIOURS.values() if isinstance(b, WorkerBehaviour))
        stopped = self._stopped_room_rows()
        quarantined = sorted(row.room for row in stopped if row.error == "given up")
        diverged = sorted(row.room for row in stopped if row.error == DIVERGED)
        unrunnable = [row for row in stopped if row.state != "failed"]
        hosted = (name for name, each in self.running_processes.items() if each.voters)
        starting = (name for name in self.acquirer.open if name in self.registry.known)
        blocked = sorted(filter(self._describe_shortage, {*hosted, *starting}))
        return RoomCode(
            digest=next(digests, ""),
            kinds=tuple(sorted(BEHAVIOURS)),
            missing_kinds=tuple(sorted({row.behaviour for row in unrunnable})),
            unrunnable=tuple(sorted(row.room for row in unrunnable)[:LISTED_ROOMS_MAX]),
            unrunnable_count=len(unrunnable),
            quarantined=tuple(quarantined[:LISTED_ROOMS_MAX]),
            quarantined_count=len(quarantined),
            worker_error=self._jobs.worker_error,
            diverged=tuple(diverged[:LISTED_ROOMS_MAX]),
            diverged_count=len(diverged),
            exclusive_kinds=tuple(
                sorted(k for k, each in BEHAVIOURS.items() if is_exclusive(each))
            ),
            blocked=tuple(blocked[:LISTED_ROOMS_MAX]),
            blocked_count=len(blocked),
            moving_count=self.handoffs.pending_count + len(self._outdated_voters),
            awaited=tuple(
                sorted({name for room in blocked for name in self._awaited_voters(room)})
            ),
        )

    def take_metrics(self) -> RoomCounts:
        return self.runner.take_metrics(len(self.acquirer.status_rows()))

    def hosted_rooms(self) -> list[RoomProcess]:
        """Return the rooms whose state is in this node's memory, including those that are restarting."""
        restarting = (acquisition.predecessor for acquisition in self.acquirer.open.values())
        return [*self.running_processes.values(), *filter(None, restarting)]

    def has_open_call(self) -> bool:
        """Return whether a client of this node or a caller of one of its rooms awaits a response."""
        return (
            self.router.has_open_call
            or any(acquisition.queue for acquisition in self.acquirer.open.values())
            or any(each.queue or each.waiting or each.in_flight for each in self.hosted_rooms())
        )

    def count_rooms_to_hand_off(self) -> int:
        """Return the number of hosted rooms that have a home on another node."""
        homes = (self.homes.assigned_node_of_partition(p.partition) for p in self.hosted_rooms())
        return sum(home not in (self._out.name, None) for home in homes)

    def describe_pending_handoff(self) -> str:
        """Describe the room that this node must still hand off before it can leave the cluster.
        Return an empty string if no rooms run here.
        """
        processes = self.hosted_rooms()
        if not processes:
            return ""
        process, *others = processes
        more = f" and {len(others)} more" if others else ""
        target = process.to or self.homes.assigned_node(process.name) or "a node"
        return f"{target} to take over room {process.name}{more}"
