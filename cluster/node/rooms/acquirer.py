"""Acquire a room's name for this node with a fencing token, before the room starts here.

An acquisition reads the room's record from a quorum and merges the stored states with any that were handed
off. It then chooses a token above all existing tokens and writes the record to W replicas. The room
serves messages only after that write. If the holder of the last token might still be running, its
node is first asked to hand the room off (`RoomRecall`), so that a connected cluster runs only one
process per name.

An acquisition that fails to reach a quorum or is fenced off is retried with backoff while this node is the
room's home. A restart after a crash also requires an acquisition, because a process keys its counters by
its token, and a late checkpoint of the old process must be distinguishable from those of the new
one.

`reconcile` decides which of the states the room continues with. A room without `merge` reads and writes
strict majorities (`ballots`), and a room whose states can't be merged stops (`divergence`).

Messages for the room are queued in the acquisition. The acquisition of a user-defined room also waits for the
job that runs `init` or `merge`.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from functools import partial, reduce
from typing import Any

from msgspec.structs import replace

from cluster.facts.node import NameRegistered, RoomExited, RoomStarted, StartReason
from cluster.node.rooms.acquisition import AcquiredRoom, ReceivedHandoff, RoomAcquisition
from cluster.node.rooms.attempts import AcquisitionAttempts
from cluster.node.rooms.ballots import accept
from cluster.node.rooms.behaviour import Behaviour, UnknownMessageError
from cluster.node.rooms.call_receipts import CallDeduplicator, add_dedup_receipt
from cluster.node.rooms.candidates import find_candidates
from cluster.node.rooms.closing import ClosedRooms
from cluster.node.rooms.divergence import (
    DivergedRooms,
    is_listed,
    reason_to_stop,
    record_failed_merge,
    refusal_for_diverged_room,
    stop_record,
    without_contents,
)
from cluster.node.rooms.duplicates import DuplicateRooms
from cluster.node.rooms.json_room import JsonBehaviour, is_exclusive
from cluster.node.rooms.process import (
    HasPendingWork,
    PendingCallbacks,
    QueuedMessage,
    RoomProcess,
    pop_expired,
)
from cluster.node.rooms.quarantine import quarantine_message
from cluster.node.rooms.quiz import BEHAVIOURS, unknown_room_kind_message
from cluster.node.rooms.reconcile import Resolution, resolve
from cluster.node.rooms.runner import UNKNOWN_OUTCOME, RoomRunner, refusal_for_other_room
from cluster.node.rooms.user_rooms import UserRooms, refusal_for_failed_job
from cluster.protocol.membership.membership import Membership
from cluster.protocol.messages import (
    GetRequest,
    PutRequest,
    ReadResponse,
    Refusal,
    RoomRecall,
    RoomResponse,
    WriteResponse,
)
from cluster.protocol.outbox import Outbox
from cluster.protocol.records.receipts import Receipts, merge_receipts, trim_receipts
from cluster.protocol.records.room_history import NO_HISTORY, initial_history
from cluster.protocol.records.room_records import (
    Acceptance,
    Checkpoint,
    RoomRecord,
    encode_checkpoint,
)
from cluster.protocol.records.versions import EMPTY, Versions, join_contexts
from cluster.protocol.store.operations import ClientResponse
from cluster.protocol.store.reads import NOT_KNOWN
from cluster.values.members import NOBODY, NodeId
from cluster.values.replicas import Context
from cluster.values.room_jobs import JobResult
from cluster.values.room_lineage import Lineage, merge_lineages, opening_of_request
from cluster.values.rooms import CONTENT_TYPE, NO_TOKEN, CallbackContext, Token, room_key
from cluster.values.snapshot import RoomRow
from cluster.values.voters import StrictQuorum


class RoomAcquirer:
    """Makes this node the owner of rooms, so that they can run here."""

    def __init__(self, out: Outbox, members: Membership, runner: RoomRunner) -> None:
        self._out = out
        self._members = members
        self._runner = runner
        self._config = runner.config
        self.attempts = AcquisitionAttempts(out, members, runner, self._begin_attempt)
        self.open = self.attempts.open
        self.user_rooms = UserRooms(out, runner)
        self.closed_rooms = ClosedRooms(out, members, runner)
        self._diverged = DivergedRooms(out, runner)
        self._duplicates = DuplicateRooms(
            out, runner, self.attempts, self.user_rooms, self._merge_and_take_ownership
        )
        self.on_started: Callable[[RoomProcess], None] = lambda _process: None
        """Callback for a process that has started, whose record or home might have changed since."""
        self.on_state_to_hand_off: Callable[[RoomProcess], None] = lambda _process: None
        """Callback for a stopped process of a diverged room, whose state the room's new home needs."""

    # --- starting acquisitions ------------------------------------------------------------------------

    def acquire(
        self,
        room: str,
        reason: StartReason,
        *,
        messages: tuple[QueuedMessage, ...] = (),
        received: ReceivedHandoff | None = None,
        highest_token: int = 0,
        predecessor: RoomProcess | None = None,
    ) -> None:
        """Start acquiring ownership of a room for this node. If an attempt is already in progress,
        add the arguments to that attempt.
        """
        acquisition = self.open.get(room)
        if acquisition is None:
            acquisition = self.open[room] = RoomAcquisition(room, reason, self._out.now)
            acquisition.skip_read = received is not None and not received.handoff.again
        acquisition.predecessor = predecessor or acquisition.predecessor
        acquisition.token_floor = max(acquisition.token_floor, highest_token)
        for message in messages:
            if len(acquisition.queue) >= self._config.mailbox_max:
                self._runner.reject_mailbox_full(message.caller, room)
            else:
                acquisition.queue.append(message)
        if received is not None and all(
            h.handoff.token != received.handoff.token for h in acquisition.handoffs
        ):
            acquisition.handoffs.append(received)
        is_due = acquisition.due <= self._out.now or bool(acquisition.divergence and messages)
        if acquisition.step == "waiting" and is_due:
            self.attempts.start(acquisition)

    def _begin_attempt(self, acquisition: RoomAcquisition) -> None:
        if acquisition.skip_read:
            self.closed_rooms.discard_closed_states(acquisition, EMPTY)
        if acquisition.skip_read and len(acquisition.handoffs) == 1:
            acquisition.number += 1
            acquisition.skip_read = False
            self._merge_and_take_ownership(acquisition, EMPTY)
        else:
            self._read_room_record(acquisition)

    def _read_room_record(self, acquisition: RoomAcquisition) -> None:
        acquisition.number += 1
        acquisition.step, acquisition.read_at, acquisition.has_new_record = (
            "reading",
            self._out.now,
            False,
        )
        on_response = partial(self._on_record_read, acquisition, acquisition.number)
        read, is_strict = GetRequest(room_key(acquisition.name)), acquisition.quorum is not None
        self._runner.submit_to_store(
            read, on_response, needs_proof=is_strict, strict=acquisition.quorum
        )

    # --- reading the room's record --------------------------------------------------------------

    def _on_record_read(
        self,
        acquisition: RoomAcquisition,
        attempt: int,
        response: ClientResponse,
        *,
        is_proven: bool = False,
    ) -> None:
        if self.attempts.is_superseded(acquisition, attempt):
            return
        if (
            isinstance(response, Refusal)
            and response.error == NOT_KNOWN
            and acquisition.quorum is None
        ):
            # A master treats a relayed read as a client's. Only a missing room needs that proof.
            response = ReadResponse(EMPTY, replicas=(), primaries=0)
        if not isinstance(response, ReadResponse):
            self.attempts.retry_with_backoff(acquisition, _failure_detail(response))
            self._resume_unverified_room(acquisition)
            return
        acquisition.votes = () if acquisition.quorum is None else response.replicas
        record = self.closed_rooms.discard_closed_states(acquisition, response.versions)
        highest = record.highest_token
        process = self._runner.running.get(acquisition.name)
        if self._needs_handoff_from_owner(acquisition, highest, process):
            self._request_handoff(acquisition, highest)
        elif record.checkpoints or acquisition.handoffs or process or acquisition.has_opener:
            self._merge_and_take_ownership(acquisition, response.versions)
        elif not response.versions.siblings and self._runner.registry.stores_record(
            acquisition.name
        ):
            # The read has used another ring. No later event might start the room.
            self.attempts.retry_with_backoff(
                acquisition, "its record has not reached its owners yet"
            )
        elif not (response.versions.siblings or is_proven):
            self._prove_room_missing(acquisition)
        elif is_proven and response.out_of_reach:
            names = ", ".join(response.out_of_reach)
            reason = (
                f"no reachable node knows room {acquisition.name}, but it might be open on {names}"
            )
            self._reject_as_missing(acquisition, reason[:256], response.out_of_reach)
        elif is_proven or self._have_enough_owners_responded(acquisition, response):
            self._merge_and_take_ownership(acquisition, response.versions)
        else:
            self._reject_as_not_known(acquisition)

    def _prove_room_missing(self, acquisition: RoomAcquisition) -> None:
        """Read the record again from every node, as a client's read of a missing key does. The record
        of a new room can be on one owner and on a fallback node.
        """
        attempt = acquisition.number

        def on_response(response: ClientResponse) -> None:
            if self.attempts.is_superseded(acquisition, attempt):
                return
            if isinstance(response, ReadResponse):
                self._on_record_read(acquisition, attempt, response, is_proven=True)
            elif acquisition.has_opener or acquisition.handoffs:
                self._read_room_record(acquisition)
            else:
                self._reject_as_not_known(acquisition)

        read = GetRequest(room_key(acquisition.name))
        self._runner.submit_to_store(read, on_response, needs_proof=True, strict=acquisition.quorum)

    def _have_enough_owners_responded(
        self, acquisition: RoomAcquisition, response: ReadResponse
    ) -> bool:
        """Return whether the owners that didn't respond to a read are too few for a write quorum.
        Fallback nodes don't count, because they don't have old records.
        """
        config, owners = self._out.config, self._runner.homes.replica_count(acquisition.name)
        return response.primaries > owners - min(config.data.write_quorum, owners)

    def _reject_as_missing(
        self, acquisition: RoomAcquisition, reason: str, out_of_reach: tuple[NodeId, ...] = ()
    ) -> None:
        """Reject the messages that preceded the read. Later messages need another read, because
        another node might have opened the room in the meantime.
        """
        later = tuple(message for message in acquisition.queue if message.at > acquisition.read_at)
        acquisition.queue = deque(
            message for message in acquisition.queue if message.at <= acquisition.read_at
        )
        self.attempts.abandon(
            acquisition, Refusal(404, "no such room", reason, out_of_reach=out_of_reach)
        )
        if later:
            self.acquire(
                acquisition.name,
                acquisition.reason,
                messages=later,
                highest_token=acquisition.token_floor,
            )

    def _reject_as_not_known(self, acquisition: RoomAcquisition) -> None:
        reason = (
            f"not applied: cannot determine whether {acquisition.name} is open, because the nodes that "
            "might have its record are unavailable"
        )
        self.attempts.abandon(acquisition, Refusal(503, NOT_KNOWN, reason))

    def _resume_unverified_room(self, acquisition: RoomAcquisition) -> None:
        """Resume a room without checkpoints whose record is unreadable, because it needs no quorum."""
        process = self._runner.running.get(acquisition.name)
        if process is None or process.verification != "reading":
            return
        process.verification = "none"
        is_fenced = process.token_floor >= process.token.number
        if process.status == "starting" and not (is_fenced or process.handoff_at):
            self._runner.restore_timers(process)
            self._runner.resume(process)

    def _needs_handoff_from_owner(
        self, acquisition: RoomAcquisition, owner_token: Token, process: RoomProcess | None
    ) -> bool:
        if owner_token.node in ("", self._out.name) or owner_token == acquisition.stopped_token:
            return False
        if process is not None and owner_token <= process.token:
            return False
        if acquisition.predecessor is not None and self._has_other_home(acquisition):
            return False  # The holder hands the room only to its home.
        handed_off = any(h.handoff.token == owner_token for h in acquisition.handoffs)
        if handed_off or not self._runner.homes.token_holder_may_be_running(owner_token):
            return False
        # If the holder is unreachable, acquire the room anyway after `bring_us`. The fencing token
        # makes a second process harmless, and an unavailable room is worse.
        acquisition.recalled_at = acquisition.recalled_at or self._out.now
        return self._out.now - acquisition.recalled_at < self._config.bring_us

    def _request_handoff(self, acquisition: RoomAcquisition, owner_token: Token) -> None:
        acquisition.step = "bringing"
        acquisition.due = self._out.now + self._config.move_timeout_us
        self._members.send(NodeId(owner_token.node), RoomRecall(acquisition.name, owner_token))

    def on_previous_owner_stopped(self, room: str, owner_token: Token) -> None:
        """Handle a reply in which a room's previous owner reports that it no longer runs the room.
        `owner_token` is that owner's fencing token.
        """
        acquisition = self.open.get(room)
        if acquisition is not None and acquisition.step == "bringing":
            acquisition.stopped_token = owner_token
            self._read_room_record(acquisition)

    def on_handoff(self, received: ReceivedHandoff) -> None:
        """Handle a room handoff from another node, whether or not this node requested it."""
        name = received.handoff.room
        acquisition = self.open.get(name)
        self.acquire(name, "moved", received=received)
        if acquisition is not None and acquisition.step == "bringing":
            self._read_room_record(acquisition)

    # --- writing the acquisition ----------------------------------------------------------------------

    def _merge_and_take_ownership(self, acquisition: RoomAcquisition, versions: Versions) -> None:
        """Merge all known states of the room, and write a record that makes this node the room's
        owner. The record has a higher fencing token than all earlier records.
        """
        record = self.closed_rooms.discard_closed_states(acquisition, versions)
        acquisition.receipts = versions.receipts
        process = self._runner.running.get(acquisition.name)
        if process is not None:
            self._duplicates.reconcile(acquisition, process, record)
            return
        if acquisition.chosen is not None:
            record = replace(record, checkpoints=[*record.checkpoints, acquisition.chosen])
        records = record.checkpoints
        cannot_run = not acquisition.handoffs and all(checkpoint.failed for checkpoint in records)
        if cannot_run and self._try_delete_record(acquisition, record):
            return
        newest = self._newest_checkpoint_or_reject(acquisition, records)
        if newest is None:
            return
        behaviour = BEHAVIOURS.get(newest.behaviour)
        if behaviour is None:
            reason = unknown_room_kind_message(self._out.name, newest.behaviour)[:256]
            is_new = not records and not acquisition.handoffs
            refusal = Refusal(400, "unknown behaviour", reason, is_new_room=is_new)
            self.attempts.abandon(acquisition, refusal)
            return
        candidates = find_candidates(acquisition, record)
        resolution = resolve(candidates, behaviour, newest.keep, acquisition.receipts)
        if reason := reason_to_stop(acquisition, record, resolution):
            self._keep_diverged_states(acquisition, record, resolution, reason)
        elif not is_exclusive(behaviour) or self._has_read_majority(acquisition, resolution):
            acquisition.divergence = ""
            acquired = self._prepare_room(acquisition, record, resolution, behaviour, newest)
            self._compute_state(acquisition, acquired, resolution)

    def _has_read_majority(self, acquisition: RoomAcquisition, resolution: Resolution) -> bool:
        """Return whether the last read had the majorities that the chosen state requires. If it hadn't,
        read again, or reject the waiting messages if this node can't reach those majorities.
        """
        voters, partition = (
            self._runner.voters,
            self._runner.homes.partition_of_room(acquisition.name),
        )
        required = () if resolution.acceptance is None else resolution.acceptance.voters
        quorum = voters.quorum(partition, required)
        if quorum.is_met_by(acquisition.votes):
            acquisition.quorum = quorum
            return True
        if shortage := voters.describe_shortage(partition, required):
            acquisition.lacks_majority_of = required
            while acquisition.queue:
                self._runner.respond(
                    acquisition.queue.popleft().caller, refusal_for_shortage(shortage)
                )
            self.attempts.retry_with_backoff(acquisition, shortage)
            return False
        # The quorum of an attempt only grows, so that two different records can't alternate for ever.
        earlier = () if acquisition.quorum is None else acquisition.quorum.voter_sets
        acquisition.quorum = StrictQuorum(tuple(dict.fromkeys((*earlier, *quorum.voter_sets))))
        acquisition.promised = NO_TOKEN
        self._read_room_record(acquisition)
        return False

    def describe_shortage(self, room: str) -> str:
        """Return why a starting room without `merge` can't reach its majorities, or an empty string."""
        acquisition = self.open.get(room)
        if acquisition is None or acquisition.lacks_majority_of is None:
            return ""
        partition = self._runner.homes.partition_of_room(room)
        return self._runner.voters.describe_shortage(partition, acquisition.lacks_majority_of)

    def wait_for_majority(self, process: RoomProcess) -> None:
        """Stop a room with checkpoints that lacks its majorities, and acquire it when they return. The room
        would otherwise run reminders, and appear to run beside its successor.
        """
        shortage = self._runner.describe_shortage(process)
        self._runner.stop_room(process, "lost", "it can't reach a majority of its replicas")
        while process.queue:
            self._runner.respond(process.queue.popleft().caller, refusal_for_shortage(shortage))
        self.acquire(process.name, "died", highest_token=process.token.number)
        if (acquisition := self.open.get(process.name)) is not None:
            acquisition.lacks_majority_of = process.voters

    def retry_if_majority_returned(self) -> None:
        for acquisition in self.open.values():
            is_waiting = acquisition.lacks_majority_of is not None and acquisition.step == "waiting"
            if is_waiting and not self.describe_shortage(acquisition.name):
                acquisition.lacks_majority_of, acquisition.due = None, self._out.now

    def _highest_token(self, acquisition: RoomAcquisition, record: RoomRecord) -> Token:
        return max([record.highest_token, *(each.handoff.token for each in acquisition.handoffs)])

    def _new_token(self, acquisition: RoomAcquisition, record: RoomRecord) -> Token:
        closes = (close.number for close in record.closed)
        floor = max(
            [self._highest_token(acquisition, record).number, acquisition.token_floor, *closes]
        )
        return self.attempts.next_token(acquisition.name, floor)

    def _prepare_room(
        self,
        acquisition: RoomAcquisition,
        record: RoomRecord,
        resolution: Resolution,
        behaviour: Behaviour[Any],
        newest: Checkpoint,
    ) -> AcquiredRoom:
        """Return everything that the room needs in order to start, except for its state."""
        highest = self._highest_token(acquisition, record)
        has_promise = (
            highest == acquisition.promised != NO_TOKEN and acquisition.token_floor < highest.number
        )
        if has_promise:
            token = acquisition.promised
        else:
            token = self._new_token(acquisition, record)
            acquisition.promised, acquisition.superseded = NO_TOKEN, highest
        receipts = self._merged_dedup_receipts(acquisition, resolution)
        acceptance = None
        if is_exclusive(behaviour) and newest.keep == "checkpoint":
            assert acquisition.quorum is not None
            created = Acceptance(NO_TOKEN, acquisition.quorum.voter_sets)
            acceptance = replace(resolution.acceptance or created, receipts=receipts)
            if has_promise:
                is_created_elsewhere = (
                    acquisition.reason == "opened" and acceptance.ballot != NO_TOKEN
                )
                acquisition.reason = "merged" if is_created_elsewhere else acquisition.reason
                acceptance = accept(acceptance, token, acquisition.quorum, acquisition.votes)
        lineage = _merged_lineage(acquisition, record, token)
        heir = acquisition.predecessor
        return AcquiredRoom(
            behaviour,
            newest,
            token,
            previous_token=acquisition.superseded,
            state=None,
            context=_merged_context(acquisition, record),
            handoffs=tuple(acquisition.handoffs),
            receipts=receipts,
            lineage=lineage,
            history=resolution.history if resolution.kept else initial_history(lineage.openings),
            acceptance=acceptance,
            discarded=tuple(
                each for each in acquisition.handoffs if resolution.discards(each.handoff)
            ),
            calls=None if heir is None or resolution.discards(heir) else heir.calls,
        )

    def _compute_state(
        self, acquisition: RoomAcquisition, acquired: AcquiredRoom, resolution: Resolution
    ) -> None:
        """Create or merge the room's state, and then write the record."""
        if acquisition.promised != NO_TOKEN or acquired.acceptance is None:
            self.user_rooms.report_discarded(acquisition.name, resolution)
        if isinstance(acquired.behaviour, JsonBehaviour):
            self._init_user_defined_room(acquisition, acquired.behaviour, acquired, resolution)
            return
        try:
            state = self._initial_state(acquisition, acquired, resolution)
        except UnknownMessageError as error:
            refusal = Refusal(400, "not understood", f"not opened: {error}"[:256])
            self.attempts.abandon(acquisition, refusal)
            return
        except Exception as error:  # A behaviour can raise any exception.
            reason = f"its state cannot be restored: {type(error).__name__}"
            self.attempts.abandon(
                acquisition, Refusal(500, "damaged", f"{acquisition.name}: {reason}")
            )
            return
        self._write_ownership_record(acquisition, replace(acquired, state=state))

    # --- diverged rooms -------------------------------------------------------------------------

    def _keep_diverged_states(
        self, acquisition: RoomAcquisition, record: RoomRecord, resolution: Resolution, reason: str
    ) -> None:
        """Store the states of a diverged room together, unless a request closes or resolves the room."""
        self.closed_rooms.answer_repeats(acquisition, record)
        self._diverged.answer_requests(acquisition, record, resolution, reason)
        if closers := [message for message in acquisition.queue if message.request.act == "close"]:
            acquisition.queue = deque(
                message for message in acquisition.queue if message not in closers
            )
            self._delete_record(acquisition, record, closers)
            return
        if acquisition.queue:
            self._diverged.choose(acquisition, resolution, self._new_token(acquisition, record))
            self._dismiss_instances(acquisition)
            self._merge_and_take_ownership(acquisition, record.versions)
            return
        acquisition.chosen, acquisition.divergence = None, reason
        is_stored = all(each.source is None for each in resolution.kept)
        if not is_listed(record, resolution, reason):
            self._write_stop_record(acquisition, record, resolution, reason)
        elif is_stored and all(each.divergence for each in record.checkpoints):
            self._dismiss_instances(acquisition)
            self.attempts.abandon(acquisition, refusal_for_diverged_room(acquisition.name, reason))
        elif any(each.divergence and each.state is None for each in record.checkpoints):
            self.attempts.retry_with_backoff(
                acquisition, reason
            )  # This acquisition holds the large states.
        else:
            self._write_stop_record(acquisition, record, resolution, reason)

    def _dismiss_instances(self, acquisition: RoomAcquisition) -> None:
        self.attempts.dismiss(acquisition.handoffs)
        acquisition.handoffs, acquisition.predecessor = [], None

    def _write_stop_record(
        self, acquisition: RoomAcquisition, record: RoomRecord, resolution: Resolution, reason: str
    ) -> None:
        attempt, token = acquisition.number, self._new_token(acquisition, record)
        stop = stop_record(resolution, reason, token, _merged_lineage(acquisition, record, token))

        def on_response(response: ClientResponse) -> None:
            if self.attempts.is_superseded(acquisition, attempt):
                return
            if not isinstance(response, WriteResponse) or response.outcome != "ok":
                self.attempts.retry_with_backoff(acquisition, _failure_detail(response))
                return
            self._out.emit(RoomExited(acquisition.name, token, "failed", reason))
            self.user_rooms.jobs.queue_warning(f"{acquisition.name} is stopped, because {reason}")
            self._read_room_record(acquisition)

        acquisition.step = "writing"
        value, context = encode_checkpoint(stop), _merged_context(acquisition, record)
        if len(value) > self._out.config.data.value_bytes_max:
            value, context = encode_checkpoint(without_contents(stop)), {}
        put = PutRequest(room_key(acquisition.name), value, CONTENT_TYPE, context)
        self._runner.submit_to_store(put, on_response)

    # --- starting the room ----------------------------------------------------------------------

    def _try_delete_record(self, acquisition: RoomAcquisition, record: RoomRecord) -> bool:
        """Start a delete if a room that can't run needs one, and read the record again afterwards.

        The delete closes a quarantined room, repeats a close, or removes obsolete checkpoints.
        """
        closers = self.closed_rooms.answer_repeats(acquisition, record)
        if record.checkpoints and not acquisition.has_opener:
            closers = [message for message in acquisition.queue if message.request.act == "close"]
            acquisition.queue = deque(
                message for message in acquisition.queue if message not in closers
            )
        has_only_obsolete = bool(record.obsolete) and not (
            record.checkpoints or acquisition.has_opener
        )
        if not (closers or has_only_obsolete):
            return False
        self._delete_record(acquisition, record, closers)
        return True

    def _delete_record(
        self, acquisition: RoomAcquisition, record: RoomRecord, closers: list[QueuedMessage]
    ) -> None:
        acquisition.step = "writing"
        on_finished = partial(self._on_record_deleted, acquisition, acquisition.number)
        self.closed_rooms.delete_record(acquisition.name, record, closers, on_finished)

    def _on_record_deleted(
        self, acquisition: RoomAcquisition, attempt: int, is_deleted: bool
    ) -> None:
        if self.attempts.is_superseded(acquisition, attempt):
            return
        if is_deleted:
            self._read_room_record(acquisition)
        else:
            self.attempts.retry_with_backoff(acquisition)

    def _merged_dedup_receipts(
        self, acquisition: RoomAcquisition, resolution: Resolution
    ) -> Receipts:
        """Return the receipts of the states that an acquisition merges, and of its first `open` request."""
        receipts = (resolution.acceptance or acquisition).receipts
        if acquisition.predecessor is not None and not resolution.discards(acquisition.predecessor):
            receipts = trim_receipts(
                merge_receipts(receipts, acquisition.predecessor.calls.receipts)
            )
        for received in acquisition.handoffs:
            if not resolution.discards(received.handoff):
                receipts = trim_receipts(merge_receipts(receipts, received.handoff.receipts))
        opener = next((m.request for m in acquisition.queue if m.request.act == "open"), None)
        return receipts if opener is None else add_dedup_receipt(receipts, opener, self._out.now)

    def _newest_checkpoint_or_reject(
        self, acquisition: RoomAcquisition, records: list[Checkpoint]
    ) -> Checkpoint | None:
        """Return the stored record that determines the room's kind and its durability setting.

        If the room doesn't exist or is quarantined, reject the queued messages and return None. A
        handoff ends a quarantine, because its sender would otherwise keep that state for ever.
        """
        newest = max(records, key=Checkpoint.sort_key, default=None)
        for message in list(acquisition.queue):
            if newest and (
                refusal := refusal_for_other_room(message.request, newest.behaviour, newest.keep)
            ):
                acquisition.queue.remove(message)
                self._runner.respond(message.caller, refusal)
        opener = next((e.request for e in acquisition.queue if e.request.act == "open"), None)
        acquisition.opener = opener
        # A sloppy read can return a quarantine that ended when the predecessor took its token.
        held_token = NO_TOKEN if acquisition.predecessor is None else acquisition.predecessor.token
        is_quarantined = newest is not None and newest.failed and newest.token >= held_token
        if newest is not None and is_quarantined and opener is None and not acquisition.handoffs:
            detail = quarantine_message(acquisition.name, newest.reason)
            self.attempts.abandon(acquisition, Refusal(409, "given up", detail))
            return None
        is_revived = is_quarantined or (newest is not None and bool(newest.divergence))
        acquisition.revived = is_revived or (
            acquisition.revived and acquisition.promised != NO_TOKEN
        )
        if acquisition.revived or (newest is None and not acquisition.handoffs):
            self.user_rooms.failures.forget(acquisition.name)
        for received in acquisition.handoffs:
            handoff = received.handoff
            if newest is None or handoff.token >= newest.token:
                newest = received.checkpoint
        if newest is None and opener is not None:
            acquisition.reason = "opened"
            newest = Checkpoint(opener.behaviour, opener.keep, NO_TOKEN, opener.message, None)
        if newest is None:
            reason = f"room {acquisition.name} was never opened, or has been closed"
            self._reject_as_missing(acquisition, reason)
        return newest

    def _initial_state(
        self, acquisition: RoomAcquisition, acquired: AcquiredRoom, resolution: Resolution
    ) -> Any:
        behaviour = acquired.behaviour
        states = [
            each.source.state
            if isinstance(each.source, RoomProcess)
            else behaviour.restored(each.state)
            for each in resolution.kept
        ]
        if not states:
            callback_context = CallbackContext(
                self._out.now, acquisition.name, acquired.token.writer_id
            )
            return behaviour.init(acquired.newest.argument, callback_context).state
        return reduce(behaviour.merge, states)

    def _init_user_defined_room(
        self,
        acquisition: RoomAcquisition,
        behaviour: JsonBehaviour,
        acquired: AcquiredRoom,
        resolution: Resolution,
    ) -> None:
        """Compute the first state of a user-defined room, and then record this node as the room's
        owner.
        """
        states = tuple(each.state for each in resolution.kept)
        if len(states) == 1:
            self._write_ownership_record(acquisition, replace(acquired, state=states[0]))
            return
        on_result = partial(
            self._on_initial_state_ready, acquisition, acquisition.number, acquired, states
        )
        if states:
            self.user_rooms.submit_merge_job(behaviour, acquisition.name, states, on_result)
        else:
            context = CallbackContext(self._out.now, acquisition.name, acquired.token.writer_id)
            record = acquired.newest
            self.user_rooms.submit_init_job(
                behaviour, record.keep, context, record.argument, on_result
            )
        self.attempts.release_slot(acquisition)

    def _on_initial_state_ready(
        self,
        acquisition: RoomAcquisition,
        attempt: int,
        acquired: AcquiredRoom,
        states: tuple[bytes, ...],
        result: JobResult,
    ) -> None:
        if self.attempts.is_superseded(acquisition, attempt):
            return
        if acquisition.has_lost_opener:
            self.attempts.retry_with_backoff(
                acquisition
            )  # That request has been rejected as not applied.
            return
        if result.state is not None:
            self.attempts.retake_slot(acquisition)
            self._write_ownership_record(acquisition, replace(acquired, state=result.state))
            return
        if states:
            if record_failed_merge(acquisition, states, result):
                self._read_room_record(acquisition)
            else:
                self.attempts.retry_with_backoff(acquisition, result.detail)
            return
        self.attempts.abandon(acquisition, refusal_for_failed_job(result, "not opened"))
        if acquired.newest.token == NO_TOKEN:
            return  # The room has no record, so only another `open` request tries again.
        failures = self.user_rooms.failures
        failures.record_failure(acquisition.name, result, self._out.now)
        reason = failures.quarantine_reason(acquisition.name)
        if reason and acquired.newest.keep != "checkpoint":
            record = replace(acquired.newest, failed=True, reason=reason, lineage=acquired.lineage)
            self.user_rooms.quarantine(acquisition.name, record, acquired.context)

    def _write_ownership_record(self, acquisition: RoomAcquisition, acquired: AcquiredRoom) -> None:
        acquisition.step = "writing"
        blob = acquired.behaviour.checkpoint(acquired.state)
        keep, argument = acquired.newest.keep, acquired.newest.argument
        stored_state = blob if keep == "checkpoint" else None
        record = Checkpoint(
            acquired.behaviour.name,
            keep,
            acquired.token,
            argument,
            stored_state,
            lineage=acquired.lineage,
            history=NO_HISTORY if stored_state is None else acquired.history,
            acceptance=acquired.acceptance,
        )
        if acquisition.reason == "opened" or acquisition.revived:
            acquisition.queue = deque(
                _after_write_if_opener(each, record) for each in acquisition.queue
            )
        key, value = room_key(acquisition.name), encode_checkpoint(record)
        put = PutRequest(key, value, CONTENT_TYPE, acquired.context, receipts=acquired.receipts)
        on_response = partial(
            self._on_ownership_written, acquisition, acquisition.number, acquired, len(blob)
        )
        self._runner.submit_to_store(put, on_response, strict=acquisition.quorum)

    def _on_ownership_written(
        self,
        acquisition: RoomAcquisition,
        attempt: int,
        acquired: AcquiredRoom,
        size_bytes: int,
        response: ClientResponse,
    ) -> None:
        if self.attempts.is_superseded(acquisition, attempt):
            return
        if not isinstance(response, WriteResponse) or response.outcome != "ok":
            self.attempts.retry_with_backoff(acquisition, _failure_detail(response))
            return
        if acquisition.token_floor >= acquired.token.number:
            self.attempts.retry_with_backoff(acquisition)
            return
        if acquired.acceptance is not None and acquisition.promised != acquired.token:
            assert acquisition.quorum is not None
            acquisition.promised = acquired.token
            acquisition.quorum = acquisition.quorum.restricted_to(response.replicas)
            self._read_room_record(acquisition)
        else:
            self._start_room(acquisition, acquired, size_bytes, response)

    def _start_room(
        self,
        acquisition: RoomAcquisition,
        acquired: AcquiredRoom,
        size_bytes: int,
        response: WriteResponse,
    ) -> None:
        out, now = self._out, self._out.now
        calls = acquired.calls or CallDeduplicator()
        calls.merge(acquired.receipts)
        calls.saved = acquired.receipts
        included = [each for each in acquired.handoffs if each not in acquired.discarded]
        process = RoomProcess(
            name=acquisition.name,
            partition=self._runner.homes.partition_of_room(acquisition.name),
            behaviour=acquired.behaviour,
            keep=acquired.newest.keep,
            argument=acquired.newest.argument,
            token=acquired.token,
            state=acquired.state,
            saved_state=acquired.state,
            context=acquired.context,
            since=now,
            size=size_bytes,
            queue=acquisition.queue,
            handoffs=[(h.sender, h.handoff.token, False) for h in included],
            calls=calls,
            lineage=acquired.lineage,
            history=acquired.history,
            saved_history=acquired.history,
            fences=() if acquired.acceptance is None else acquired.acceptance.fences,
        )
        process.record_voters(acquisition.quorum)
        self.attempts.dismiss(acquired.discarded)
        if isinstance(acquired.behaviour, JsonBehaviour):
            process.pending = PendingCallbacks(acquired.behaviour)
        process.handoff_token = max([h.handoff.token for h in included], default=NO_TOKEN)
        self._runner.update_causal_context(process, response)
        self.attempts.finish(acquisition)
        self._runner.running[acquisition.name] = process
        out.emit(NameRegistered(acquisition.name, acquired.token, acquired.previous_token))
        kind, duration_us = acquired.behaviour.name, now - acquisition.began
        # The previous node seemed dead when the acquisition began, but it has since handed off the room.
        reason = (
            "moved" if acquisition.reason == "died" and acquired.handoffs else acquisition.reason
        )
        out.emit(
            RoomStarted(acquisition.name, kind, acquired.token, reason, size_bytes, duration_us)
        )
        for chooser in acquisition.choosers:
            self._runner.respond(chooser, RoomResponse(b"", out.name, process.token))
        self._runner.start_serving(
            process, is_new=acquisition.reason == "opened", reopened=acquisition.revived
        )
        for late in acquisition.handoffs[len(acquired.handoffs) :]:
            self.acquire(
                acquisition.name, "moved", received=late
            )  # This handoff arrived during the write.
        if process.reread:
            self._runner.on_conflict(process)
        self.on_started(process)
        self.attempts.start_queued()

    # --- periodic work --------------------------------------------------------------------------

    def tick(self) -> HasPendingWork:
        """Do the periodic work for rooms that this node is trying to acquire. Queued messages that
        have waited too long are rejected, and attempts that are due are resumed. Return whether any
        attempt is still in progress.
        """
        now = self._out.now
        # Reject messages before their senders time out, so that the outcome is known.
        cutoff = now - self._config.call_timeout_us + 5 * self._config.tick_us
        for acquisition in list(self.open.values()):
            for message in pop_expired(acquisition.queue, cutoff):
                reason = acquisition.last_error or "its process has not started yet"
                refusal = Refusal(
                    503, "not started", f"not applied: {acquisition.name}: {reason}"[:256]
                )
                self._runner.respond(message.caller, refusal)
            # An acquisition with a state must finish, so that the room can be handed off with that state.
            has_state = (
                acquisition.predecessor is not None or acquisition.name in self._runner.running
            )
            if self._has_other_home(acquisition) and (acquisition.divergence or not has_state):
                home = self._runner.homes.assigned_node(acquisition.name)
                self.attempts.abandon(acquisition, make_redirect_refusal(home))
                if acquisition.predecessor is not None:
                    self.on_state_to_hand_off(acquisition.predecessor)
            elif acquisition.step == "waiting" and not (has_state or self._is_needed(acquisition)):
                self.attempts.abandon(acquisition, UNKNOWN_OUTCOME)  # No message is waiting.
            elif acquisition.step == "bringing" and acquisition.due <= now:
                self._read_room_record(acquisition)
            elif acquisition.step == "waiting" and acquisition.due <= now:
                self.attempts.enqueue(acquisition)
        self.attempts.start_queued()
        return bool(self.open)

    def _is_needed(self, acquisition: RoomAcquisition) -> bool:
        """Return whether a request is waiting for an acquisition, or this node knows that its room exists.
        Any other acquisition would be reported as a room that is down.
        """
        return (
            bool(acquisition.queue or acquisition.handoffs or acquisition.choosers)
            or acquisition.name in self._runner.registry.known
        )

    def _has_other_home(self, acquisition: RoomAcquisition) -> bool:
        return self._runner.homes.assigned_node(acquisition.name) not in (self._out.name, None)

    def status_rows(self) -> list[RoomRow]:
        """Return a status entry for each room that is starting on this node. The `behaviour` field
        is empty if this node doesn't store the room's record.
        """
        known = self._runner.registry.known
        kinds = {name: known[name].behaviour for name in self.open if name in known}
        rows = [
            RoomRow(c.name, kinds.get(c.name, ""), NO_TOKEN, "starting", 0, len(c.queue), c.began)
            for c in self.open.values()
            if c.name not in self._runner.running
        ]
        return [replace(row, blocked=bool(self.describe_shortage(row.room))) for row in rows]


def refusal_for_shortage(shortage: str) -> Refusal:
    return Refusal(503, "no quorum", f"not applied: {shortage}"[:256])


def make_redirect_refusal(owner: NodeId | None) -> Refusal:
    """Return a rejection that redirects a call to the node `owner` (HTTP 421, "Misdirected
    Request").
    """
    return Refusal(421, "elsewhere", owner or NOBODY)


def _merged_context(acquisition: RoomAcquisition, record: RoomRecord) -> Context:
    contexts = (received.handoff.context for received in acquisition.handoffs)
    return reduce(join_contexts, contexts, record.versions.context)


def _merged_lineage(acquisition: RoomAcquisition, record: RoomRecord, token: Token) -> Lineage:
    """Return the lineage of all known states, or that of a new room if there are none."""
    lineages = acquisition.lineages() + [
        checkpoint.known_lineage for checkpoint in record.checkpoints
    ]
    if not lineages:
        lineages.append(Lineage((token.opening,)))
        if acquisition.opener is not None and acquisition.opener.write_id is not None:
            lineages.append(Lineage((opening_of_request(acquisition.opener.write_id.write),)))
    return merge_lineages(lineages, record.closed)


def _after_write_if_opener(message: QueuedMessage, record: Checkpoint) -> QueuedMessage:
    """Return a queued message, marked as possibly applied if it asks to open the room of this record."""
    request = message.request
    if request.act != "open" or refusal_for_other_room(request, record.behaviour, record.keep):
        return message
    return replace(message, caller=message.caller.after_write())


def _failure_detail(response: ClientResponse) -> str:
    return "" if isinstance(response, ReadResponse) else response.detail
