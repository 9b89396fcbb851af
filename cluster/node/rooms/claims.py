"""Claim a room's name for this node with a fencing token, before the room starts here.

A claim reads the room's record from a quorum and merges the stored states with any that were handed
off. It then chooses a token above all existing tokens and writes the record to W replicas. The room
serves messages only after that write. If the holder of the last token might still be running, its
node is first asked to hand the room off (`RoomRecall`), so that a connected cluster runs only one
process per name.

A claim that fails to reach a quorum or is fenced off is retried with backoff while this node is the
room's home. A restart after a crash also requires a claim, because a process keys its counters by
its token, and a late checkpoint of the old process must be distinguishable from those of the new
one.

`reconcile` decides which of the states the room continues with. A room without `merge` reads and writes
strict majorities (`ballots`), and a room whose states can't be merged stops (`divergence`).

Messages for the room are queued in the claim. The claim of a user-defined room also waits for the
job that runs `init` or `merge`.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from functools import partial, reduce
from typing import Any

from msgspec.structs import replace

from cluster.facts.node import NameClaimed, RoomExited, RoomStarted, StartReason
from cluster.node.rooms.acquisition import AcquiredRoom, ReceivedHandoff, RoomAcquisition
from cluster.node.rooms.attempts import ClaimAttempts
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
        self.attempts = ClaimAttempts(out, members, runner, self._begin_attempt)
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

    # --- starting claims ------------------------------------------------------------------------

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
        claim = self.open.get(room)
        if claim is None:
            claim = self.open[room] = RoomAcquisition(room, reason, self._out.now)
            claim.skip_read = received is not None and not received.handoff.again
        claim.predecessor = predecessor or claim.predecessor
        claim.token_floor = max(claim.token_floor, highest_token)
        for message in messages:
            if len(claim.queue) >= self._config.mailbox_max:
                self._runner.reject_mailbox_full(message.caller, room)
            else:
                claim.queue.append(message)
        if received is not None and all(
            h.handoff.token != received.handoff.token for h in claim.handoffs
        ):
            claim.handoffs.append(received)
        is_due = claim.due <= self._out.now or bool(claim.divergence and messages)
        if claim.step == "waiting" and is_due:
            self.attempts.start(claim)

    def _begin_attempt(self, claim: RoomAcquisition) -> None:
        if claim.skip_read:
            self.closed_rooms.discard_closed_states(claim, EMPTY)
        if claim.skip_read and len(claim.handoffs) == 1:
            claim.number += 1
            claim.skip_read = False
            self._merge_and_take_ownership(claim, EMPTY)
        else:
            self._read_room_record(claim)

    def _read_room_record(self, claim: RoomAcquisition) -> None:
        claim.number += 1
        claim.step, claim.read_at, claim.has_new_record = "reading", self._out.now, False
        on_response = partial(self._on_record_read, claim, claim.number)
        read, is_strict = GetRequest(room_key(claim.name)), claim.quorum is not None
        self._runner.submit_to_store(read, on_response, needs_proof=is_strict, strict=claim.quorum)

    # --- reading the room's record --------------------------------------------------------------

    def _on_record_read(
        self,
        claim: RoomAcquisition,
        attempt: int,
        response: ClientResponse,
        *,
        is_proven: bool = False,
    ) -> None:
        if self.attempts.is_superseded(claim, attempt):
            return
        if isinstance(response, Refusal) and response.error == NOT_KNOWN and claim.quorum is None:
            # A master treats a relayed read as a client's. Only a missing room needs that proof.
            response = ReadResponse(EMPTY, replicas=(), primaries=0)
        if not isinstance(response, ReadResponse):
            self.attempts.retry_with_backoff(claim, _failure_detail(response))
            self._resume_unverified_room(claim)
            return
        claim.votes = () if claim.quorum is None else response.replicas
        record = self.closed_rooms.discard_closed_states(claim, response.versions)
        highest = record.highest_token
        process = self._runner.running.get(claim.name)
        if self._needs_handoff_from_owner(claim, highest, process):
            self._request_handoff(claim, highest)
        elif record.checkpoints or claim.handoffs or process or claim.has_opener:
            self._merge_and_take_ownership(claim, response.versions)
        elif not response.versions.siblings and self._runner.registry.stores_record(claim.name):
            # The read has used another ring. No later event might start the room.
            self.attempts.retry_with_backoff(claim, "its record has not reached its owners yet")
        elif not (response.versions.siblings or is_proven):
            self._prove_room_missing(claim)
        elif is_proven and response.out_of_reach:
            names = ", ".join(response.out_of_reach)
            reason = f"no reachable node knows room {claim.name}, but it might be open on {names}"
            self._reject_as_missing(claim, reason[:256], response.out_of_reach)
        elif is_proven or self._have_enough_owners_responded(claim, response):
            self._merge_and_take_ownership(claim, response.versions)
        else:
            self._reject_as_not_known(claim)

    def _prove_room_missing(self, claim: RoomAcquisition) -> None:
        """Read the record again from every node, as a client's read of a missing key does. The record
        of a new room can be on one owner and on a fallback node.
        """
        attempt = claim.number

        def on_response(response: ClientResponse) -> None:
            if self.attempts.is_superseded(claim, attempt):
                return
            if isinstance(response, ReadResponse):
                self._on_record_read(claim, attempt, response, is_proven=True)
            elif claim.has_opener or claim.handoffs:
                self._read_room_record(claim)
            else:
                self._reject_as_not_known(claim)

        read = GetRequest(room_key(claim.name))
        self._runner.submit_to_store(read, on_response, needs_proof=True, strict=claim.quorum)

    def _have_enough_owners_responded(self, claim: RoomAcquisition, response: ReadResponse) -> bool:
        """Return whether the owners that didn't respond to a read are too few for a write quorum.
        Fallback nodes don't count, because they don't have old records.
        """
        config, owners = self._out.config, self._runner.homes.replica_count(claim.name)
        return response.primaries > owners - min(config.data.write_quorum, owners)

    def _reject_as_missing(
        self, claim: RoomAcquisition, reason: str, out_of_reach: tuple[NodeId, ...] = ()
    ) -> None:
        """Reject the messages that preceded the read. Later messages need another read, because
        another node might have opened the room in the meantime.
        """
        later = tuple(message for message in claim.queue if message.at > claim.read_at)
        claim.queue = deque(message for message in claim.queue if message.at <= claim.read_at)
        self.attempts.abandon(
            claim, Refusal(404, "no such room", reason, out_of_reach=out_of_reach)
        )
        if later:
            self.acquire(claim.name, claim.reason, messages=later, highest_token=claim.token_floor)

    def _reject_as_not_known(self, claim: RoomAcquisition) -> None:
        reason = (
            f"not applied: cannot determine whether {claim.name} is open, because the nodes that "
            "might have its record are unavailable"
        )
        self.attempts.abandon(claim, Refusal(503, NOT_KNOWN, reason))

    def _resume_unverified_room(self, claim: RoomAcquisition) -> None:
        """Resume a room without checkpoints whose record is unreadable, because it needs no quorum."""
        process = self._runner.running.get(claim.name)
        if process is None or process.verification != "reading":
            return
        process.verification = "none"
        is_fenced = process.token_floor >= process.token.number
        if process.status == "starting" and not (is_fenced or process.handoff_at):
            self._runner.restore_timers(process)
            self._runner.resume(process)

    def _needs_handoff_from_owner(
        self, claim: RoomAcquisition, owner_token: Token, process: RoomProcess | None
    ) -> bool:
        if owner_token.node in ("", self._out.name) or owner_token == claim.stopped_token:
            return False
        if process is not None and owner_token <= process.token:
            return False
        if claim.predecessor is not None and self._has_other_home(claim):
            return False  # The holder hands the room only to its home.
        handed_off = any(h.handoff.token == owner_token for h in claim.handoffs)
        if handed_off or not self._runner.homes.token_holder_may_be_running(owner_token):
            return False
        # If the holder is unreachable, claim the room anyway after `bring_us`. The fencing token
        # makes a second process harmless, and an unavailable room is worse.
        claim.recalled_at = claim.recalled_at or self._out.now
        return self._out.now - claim.recalled_at < self._config.bring_us

    def _request_handoff(self, claim: RoomAcquisition, owner_token: Token) -> None:
        claim.step = "bringing"
        claim.due = self._out.now + self._config.move_timeout_us
        self._members.send(NodeId(owner_token.node), RoomRecall(claim.name, owner_token))

    def on_previous_owner_stopped(self, room: str, owner_token: Token) -> None:
        """Handle a reply in which a room's previous owner reports that it no longer runs the room.
        `owner_token` is that owner's fencing token.
        """
        claim = self.open.get(room)
        if claim is not None and claim.step == "bringing":
            claim.stopped_token = owner_token
            self._read_room_record(claim)

    def on_handoff(self, received: ReceivedHandoff) -> None:
        """Handle a room handoff from another node, whether or not this node requested it."""
        name = received.handoff.room
        claim = self.open.get(name)
        self.acquire(name, "moved", received=received)
        if claim is not None and claim.step == "bringing":
            self._read_room_record(claim)

    # --- writing the claim ----------------------------------------------------------------------

    def _merge_and_take_ownership(self, claim: RoomAcquisition, versions: Versions) -> None:
        """Merge all known states of the room, and write a record that makes this node the room's
        owner. The record has a higher fencing token than all earlier records.
        """
        record = self.closed_rooms.discard_closed_states(claim, versions)
        claim.receipts = versions.receipts
        process = self._runner.running.get(claim.name)
        if process is not None:
            self._duplicates.reconcile(claim, process, record)
            return
        if claim.chosen is not None:
            record = replace(record, checkpoints=[*record.checkpoints, claim.chosen])
        records = record.checkpoints
        cannot_run = not claim.handoffs and all(checkpoint.failed for checkpoint in records)
        if cannot_run and self._try_delete_record(claim, record):
            return
        newest = self._newest_checkpoint_or_reject(claim, records)
        if newest is None:
            return
        behaviour = BEHAVIOURS.get(newest.behaviour)
        if behaviour is None:
            reason = unknown_room_kind_message(self._out.name, newest.behaviour)[:256]
            is_new = not records and not claim.handoffs
            refusal = Refusal(400, "unknown behaviour", reason, is_new_room=is_new)
            self.attempts.abandon(claim, refusal)
            return
        candidates = find_candidates(claim, record)
        resolution = resolve(candidates, behaviour, newest.keep, claim.receipts)
        if reason := reason_to_stop(claim, record, resolution):
            self._keep_diverged_states(claim, record, resolution, reason)
        elif not is_exclusive(behaviour) or self._has_read_majority(claim, resolution):
            claim.divergence = ""
            claimed = self._prepare_room(claim, record, resolution, behaviour, newest)
            self._compute_state(claim, claimed, resolution)

    def _has_read_majority(self, claim: RoomAcquisition, resolution: Resolution) -> bool:
        """Return whether the last read had the majorities that the chosen state requires. If it hadn't,
        read again, or reject the waiting messages if this node can't reach those majorities.
        """
        voters, partition = self._runner.voters, self._runner.homes.partition_of_room(claim.name)
        required = () if resolution.acceptance is None else resolution.acceptance.voters
        quorum = voters.quorum(partition, required)
        if quorum.is_met_by(claim.votes):
            claim.quorum = quorum
            return True
        if shortage := voters.describe_shortage(partition, required):
            claim.lacks_majority_of = required
            while claim.queue:
                self._runner.respond(claim.queue.popleft().caller, refusal_for_shortage(shortage))
            self.attempts.retry_with_backoff(claim, shortage)
            return False
        # The quorum of an attempt only grows, so that two different records can't alternate for ever.
        earlier = () if claim.quorum is None else claim.quorum.voter_sets
        claim.quorum = StrictQuorum(tuple(dict.fromkeys((*earlier, *quorum.voter_sets))))
        claim.promised = NO_TOKEN
        self._read_room_record(claim)
        return False

    def describe_shortage(self, room: str) -> str:
        """Return why a starting room without `merge` can't reach its majorities, or an empty string."""
        claim = self.open.get(room)
        if claim is None or claim.lacks_majority_of is None:
            return ""
        partition = self._runner.homes.partition_of_room(room)
        return self._runner.voters.describe_shortage(partition, claim.lacks_majority_of)

    def wait_for_majority(self, process: RoomProcess) -> None:
        """Stop a room with checkpoints that lacks its majorities, and claim it when they return. The room
        would otherwise run reminders, and appear to run beside its successor.
        """
        shortage = self._runner.describe_shortage(process)
        self._runner.stop_room(process, "lost", "it can't reach a majority of its replicas")
        while process.queue:
            self._runner.respond(process.queue.popleft().caller, refusal_for_shortage(shortage))
        self.acquire(process.name, "died", highest_token=process.token.number)
        if (claim := self.open.get(process.name)) is not None:
            claim.lacks_majority_of = process.voters

    def retry_if_majority_returned(self) -> None:
        for claim in self.open.values():
            is_waiting = claim.lacks_majority_of is not None and claim.step == "waiting"
            if is_waiting and not self.describe_shortage(claim.name):
                claim.lacks_majority_of, claim.due = None, self._out.now

    def _highest_token(self, claim: RoomAcquisition, record: RoomRecord) -> Token:
        return max([record.highest_token, *(each.handoff.token for each in claim.handoffs)])

    def _new_token(self, claim: RoomAcquisition, record: RoomRecord) -> Token:
        closes = (close.number for close in record.closed)
        floor = max([self._highest_token(claim, record).number, claim.token_floor, *closes])
        return self.attempts.next_token(claim.name, floor)

    def _prepare_room(
        self,
        claim: RoomAcquisition,
        record: RoomRecord,
        resolution: Resolution,
        behaviour: Behaviour[Any],
        newest: Checkpoint,
    ) -> AcquiredRoom:
        """Return everything that the room needs in order to start, except for its state."""
        highest = self._highest_token(claim, record)
        has_promise = highest == claim.promised != NO_TOKEN and claim.token_floor < highest.number
        if has_promise:
            token = claim.promised
        else:
            token = self._new_token(claim, record)
            claim.promised, claim.superseded = NO_TOKEN, highest
        receipts = self._merged_dedup_receipts(claim, resolution)
        acceptance = None
        if is_exclusive(behaviour) and newest.keep == "checkpoint":
            assert claim.quorum is not None
            created = Acceptance(NO_TOKEN, claim.quorum.voter_sets)
            acceptance = replace(resolution.acceptance or created, receipts=receipts)
            if has_promise:
                is_created_elsewhere = claim.reason == "opened" and acceptance.ballot != NO_TOKEN
                claim.reason = "merged" if is_created_elsewhere else claim.reason
                acceptance = accept(acceptance, token, claim.quorum, claim.votes)
        lineage = _merged_lineage(claim, record, token)
        heir = claim.predecessor
        return AcquiredRoom(
            behaviour,
            newest,
            token,
            previous_token=claim.superseded,
            state=None,
            context=_merged_context(claim, record),
            handoffs=tuple(claim.handoffs),
            receipts=receipts,
            lineage=lineage,
            history=resolution.history if resolution.kept else initial_history(lineage.openings),
            acceptance=acceptance,
            discarded=tuple(each for each in claim.handoffs if resolution.discards(each.handoff)),
            calls=None if heir is None or resolution.discards(heir) else heir.calls,
        )

    def _compute_state(
        self, claim: RoomAcquisition, claimed: AcquiredRoom, resolution: Resolution
    ) -> None:
        """Create or merge the room's state, and then write the record."""
        if claim.promised != NO_TOKEN or claimed.acceptance is None:
            self.user_rooms.report_discarded(claim.name, resolution)
        if isinstance(claimed.behaviour, JsonBehaviour):
            self._init_user_defined_room(claim, claimed.behaviour, claimed, resolution)
            return
        try:
            state = self._initial_state(claim, claimed, resolution)
        except UnknownMessageError as error:
            refusal = Refusal(400, "not understood", f"not opened: {error}"[:256])
            self.attempts.abandon(claim, refusal)
            return
        except Exception as error:  # A behaviour can raise any exception.
            reason = f"its state cannot be restored: {type(error).__name__}"
            self.attempts.abandon(claim, Refusal(500, "damaged", f"{claim.name}: {reason}"))
            return
        self._write_ownership_record(claim, replace(claimed, state=state))

    # --- diverged rooms -------------------------------------------------------------------------

    def _keep_diverged_states(
        self, claim: RoomAcquisition, record: RoomRecord, resolution: Resolution, reason: str
    ) -> None:
        """Store the states of a diverged room together, unless a request closes or resolves the room."""
        self.closed_rooms.answer_repeats(claim, record)
        self._diverged.answer_requests(claim, record, resolution, reason)
        if closers := [message for message in claim.queue if message.request.act == "close"]:
            claim.queue = deque(message for message in claim.queue if message not in closers)
            self._delete_record(claim, record, closers)
            return
        if claim.queue:
            self._diverged.choose(claim, resolution, self._new_token(claim, record))
            self._dismiss_instances(claim)
            self._merge_and_take_ownership(claim, record.versions)
            return
        claim.chosen, claim.divergence = None, reason
        is_stored = all(each.source is None for each in resolution.kept)
        if not is_listed(record, resolution, reason):
            self._write_stop_record(claim, record, resolution, reason)
        elif is_stored and all(each.divergence for each in record.checkpoints):
            self._dismiss_instances(claim)
            self.attempts.abandon(claim, refusal_for_diverged_room(claim.name, reason))
        elif any(each.divergence and each.state is None for each in record.checkpoints):
            self.attempts.retry_with_backoff(claim, reason)  # This claim holds the large states.
        else:
            self._write_stop_record(claim, record, resolution, reason)

    def _dismiss_instances(self, claim: RoomAcquisition) -> None:
        self.attempts.dismiss(claim.handoffs)
        claim.handoffs, claim.predecessor = [], None

    def _write_stop_record(
        self, claim: RoomAcquisition, record: RoomRecord, resolution: Resolution, reason: str
    ) -> None:
        attempt, token = claim.number, self._new_token(claim, record)
        stop = stop_record(resolution, reason, token, _merged_lineage(claim, record, token))

        def on_response(response: ClientResponse) -> None:
            if self.attempts.is_superseded(claim, attempt):
                return
            if not isinstance(response, WriteResponse) or response.outcome != "ok":
                self.attempts.retry_with_backoff(claim, _failure_detail(response))
                return
            self._out.emit(RoomExited(claim.name, token, "failed", reason))
            self.user_rooms.jobs.queue_warning(f"{claim.name} is stopped, because {reason}")
            self._read_room_record(claim)

        claim.step = "writing"
        value, context = encode_checkpoint(stop), _merged_context(claim, record)
        if len(value) > self._out.config.data.value_bytes_max:
            value, context = encode_checkpoint(without_contents(stop)), {}
        put = PutRequest(room_key(claim.name), value, CONTENT_TYPE, context)
        self._runner.submit_to_store(put, on_response)

    # --- starting the room ----------------------------------------------------------------------

    def _try_delete_record(self, claim: RoomAcquisition, record: RoomRecord) -> bool:
        """Start a delete if a room that can't run needs one, and read the record again afterwards.

        The delete closes a quarantined room, repeats a close, or removes obsolete checkpoints.
        """
        closers = self.closed_rooms.answer_repeats(claim, record)
        if record.checkpoints and not claim.has_opener:
            closers = [message for message in claim.queue if message.request.act == "close"]
            claim.queue = deque(message for message in claim.queue if message not in closers)
        has_only_obsolete = bool(record.obsolete) and not (record.checkpoints or claim.has_opener)
        if not (closers or has_only_obsolete):
            return False
        self._delete_record(claim, record, closers)
        return True

    def _delete_record(
        self, claim: RoomAcquisition, record: RoomRecord, closers: list[QueuedMessage]
    ) -> None:
        claim.step = "writing"
        on_finished = partial(self._on_record_deleted, claim, claim.number)
        self.closed_rooms.delete_record(claim.name, record, closers, on_finished)

    def _on_record_deleted(self, claim: RoomAcquisition, attempt: int, is_deleted: bool) -> None:
        if self.attempts.is_superseded(claim, attempt):
            return
        if is_deleted:
            self._read_room_record(claim)
        else:
            self.attempts.retry_with_backoff(claim)

    def _merged_dedup_receipts(self, claim: RoomAcquisition, resolution: Resolution) -> Receipts:
        """Return the receipts of the states that a claim merges, and of its first `open` request."""
        receipts = (resolution.acceptance or claim).receipts
        if claim.predecessor is not None and not resolution.discards(claim.predecessor):
            receipts = trim_receipts(merge_receipts(receipts, claim.predecessor.calls.receipts))
        for received in claim.handoffs:
            if not resolution.discards(received.handoff):
                receipts = trim_receipts(merge_receipts(receipts, received.handoff.receipts))
        opener = next((m.request for m in claim.queue if m.request.act == "open"), None)
        return receipts if opener is None else add_dedup_receipt(receipts, opener, self._out.now)

    def _newest_checkpoint_or_reject(
        self, claim: RoomAcquisition, records: list[Checkpoint]
    ) -> Checkpoint | None:
        """Return the stored record that determines the room's kind and its durability setting.

        If the room doesn't exist or is quarantined, reject the queued messages and return None. A
        handoff ends a quarantine, because its sender would otherwise keep that state for ever.
        """
        newest = max(records, key=Checkpoint.sort_key, default=None)
        for message in list(claim.queue):
            if newest and (
                refusal := refusal_for_other_room(message.request, newest.behaviour, newest.keep)
            ):
                claim.queue.remove(message)
                self._runner.respond(message.caller, refusal)
        opener = next((e.request for e in claim.queue if e.request.act == "open"), None)
        claim.opener = opener
        # A sloppy read can return a quarantine that ended when the predecessor took its token.
        held_token = NO_TOKEN if claim.predecessor is None else claim.predecessor.token
        is_quarantined = newest is not None and newest.failed and newest.token >= held_token
        if newest is not None and is_quarantined and opener is None and not claim.handoffs:
            detail = quarantine_message(claim.name, newest.reason)
            self.attempts.abandon(claim, Refusal(409, "given up", detail))
            return None
        is_revived = is_quarantined or (newest is not None and bool(newest.divergence))
        claim.revived = is_revived or (claim.revived and claim.promised != NO_TOKEN)
        if claim.revived or (newest is None and not claim.handoffs):
            self.user_rooms.failures.forget(claim.name)
        for received in claim.handoffs:
            handoff = received.handoff
            if newest is None or handoff.token >= newest.token:
                newest = received.checkpoint
        if newest is None and opener is not None:
            claim.reason = "opened"
            newest = Checkpoint(opener.behaviour, opener.keep, NO_TOKEN, opener.message, None)
        if newest is None:
            reason = f"room {claim.name} was never opened, or has been closed"
            self._reject_as_missing(claim, reason)
        return newest

    def _initial_state(
        self, claim: RoomAcquisition, claimed: AcquiredRoom, resolution: Resolution
    ) -> Any:
        behaviour = claimed.behaviour
        states = [
            each.source.state
            if isinstance(each.source, RoomProcess)
            else behaviour.restored(each.state)
            for each in resolution.kept
        ]
        if not states:
            callback_context = CallbackContext(self._out.now, claim.name, claimed.token.writer_id)
            return behaviour.init(claimed.newest.argument, callback_context).state
        return reduce(behaviour.merge, states)

    def _init_user_defined_room(
        self,
        claim: RoomAcquisition,
        behaviour: JsonBehaviour,
        claimed: AcquiredRoom,
        resolution: Resolution,
    ) -> None:
        """Compute the first state of a user-defined room, and then record this node as the room's
        owner.
        """
        states = tuple(each.state for each in resolution.kept)
        if len(states) == 1:
            self._write_ownership_record(claim, replace(claimed, state=states[0]))
            return
        on_result = partial(self._on_initial_state_ready, claim, claim.number, claimed, states)
        if states:
            self.user_rooms.submit_merge_job(behaviour, claim.name, states, on_result)
        else:
            context = CallbackContext(self._out.now, claim.name, claimed.token.writer_id)
            record = claimed.newest
            self.user_rooms.submit_init_job(
                behaviour, record.keep, context, record.argument, on_result
            )
        self.attempts.release_slot(claim)

    def _on_initial_state_ready(
        self,
        claim: RoomAcquisition,
        attempt: int,
        claimed: AcquiredRoom,
        states: tuple[bytes, ...],
        result: JobResult,
    ) -> None:
        if self.attempts.is_superseded(claim, attempt):
            return
        if claim.has_lost_opener:
            self.attempts.retry_with_backoff(
                claim
            )  # That request has been rejected as not applied.
            return
        if result.state is not None:
            self.attempts.retake_slot(claim)
            self._write_ownership_record(claim, replace(claimed, state=result.state))
            return
        if states:
            if record_failed_merge(claim, states, result):
                self._read_room_record(claim)
            else:
                self.attempts.retry_with_backoff(claim, result.detail)
            return
        self.attempts.abandon(claim, refusal_for_failed_job(result, "not opened"))
        if claimed.newest.token == NO_TOKEN:
            return  # The room has no record, so only another `open` request tries again.
        failures = self.user_rooms.failures
        failures.record_failure(claim.name, result, self._out.now)
        reason = failures.quarantine_reason(claim.name)
        if reason and claimed.newest.keep != "checkpoint":
            record = replace(claimed.newest, failed=True, reason=reason, lineage=claimed.lineage)
            self.user_rooms.quarantine(claim.name, record, claimed.context)

    def _write_ownership_record(self, claim: RoomAcquisition, claimed: AcquiredRoom) -> None:
        claim.step = "writing"
        blob = claimed.behaviour.checkpoint(claimed.state)
        keep, argument = claimed.newest.keep, claimed.newest.argument
        stored_state = blob if keep == "checkpoint" else None
        record = Checkpoint(
            claimed.behaviour.name,
            keep,
            claimed.token,
            argument,
            stored_state,
            lineage=claimed.lineage,
            history=NO_HISTORY if stored_state is None else claimed.history,
            acceptance=claimed.acceptance,
        )
        if claim.reason == "opened" or claim.revived:
            claim.queue = deque(_after_write_if_opener(each, record) for each in claim.queue)
        key, value = room_key(claim.name), encode_checkpoint(record)
        put = PutRequest(key, value, CONTENT_TYPE, claimed.context, receipts=claimed.receipts)
        on_response = partial(self._on_ownership_written, claim, claim.number, claimed, len(blob))
        self._runner.submit_to_store(put, on_response, strict=claim.quorum)

    def _on_ownership_written(
        self,
        claim: RoomAcquisition,
        attempt: int,
        claimed: AcquiredRoom,
        size_bytes: int,
        response: ClientResponse,
    ) -> None:
        if self.attempts.is_superseded(claim, attempt):
            return
        if not isinstance(response, WriteResponse) or response.outcome != "ok":
            self.attempts.retry_with_backoff(claim, _failure_detail(response))
            return
        if claim.token_floor >= claimed.token.number:
            self.attempts.retry_with_backoff(claim)
            return
        if claimed.acceptance is not None and claim.promised != claimed.token:
            assert claim.quorum is not None
            claim.promised = claimed.token
            claim.quorum = claim.quorum.restricted_to(response.replicas)
            self._read_room_record(claim)
        else:
            self._start_room(claim, claimed, size_bytes, response)

    def _start_room(
        self,
        claim: RoomAcquisition,
        claimed: AcquiredRoom,
        size_bytes: int,
        response: WriteResponse,
    ) -> None:
        out, now = self._out, self._out.now
        calls = claimed.calls or CallDeduplicator()
        calls.merge(claimed.receipts)
        calls.saved = claimed.receipts
        included = [each for each in claimed.handoffs if each not in claimed.discarded]
        process = RoomProcess(
            name=claim.name,
            partition=self._runner.homes.partition_of_room(claim.name),
            behaviour=claimed.behaviour,
            keep=claimed.newest.keep,
            argument=claimed.newest.argument,
            token=claimed.token,
            state=claimed.state,
            saved_state=claimed.state,
            context=claimed.context,
            since=now,
            size=size_bytes,
            queue=claim.queue,
            handoffs=[(h.sender, h.handoff.token, False) for h in included],
            calls=calls,
            lineage=claimed.lineage,
            history=claimed.history,
            saved_history=claimed.history,
            fences=() if claimed.acceptance is None else claimed.acceptance.fences,
        )
        process.record_voters(claim.quorum)
        self.attempts.dismiss(claimed.discarded)
        if isinstance(claimed.behaviour, JsonBehaviour):
            process.pending = PendingCallbacks(claimed.behaviour)
        process.handoff_token = max([h.handoff.token for h in included], default=NO_TOKEN)
        self._runner.update_causal_context(process, response)
        self.attempts.finish(claim)
        self._runner.running[claim.name] = process
        out.emit(NameClaimed(claim.name, claimed.token, claimed.previous_token))
        kind, duration_us = claimed.behaviour.name, now - claim.began
        # The previous node seemed dead when the claim began, but it has since handed off the room.
        reason = "moved" if claim.reason == "died" and claimed.handoffs else claim.reason
        out.emit(RoomStarted(claim.name, kind, claimed.token, reason, size_bytes, duration_us))
        for chooser in claim.choosers:
            self._runner.respond(chooser, RoomResponse(b"", out.name, process.token))
        self._runner.start_serving(process, is_new=claim.reason == "opened", reopened=claim.revived)
        for late in claim.handoffs[len(claimed.handoffs) :]:
            self.acquire(
                claim.name, "moved", received=late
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
        for claim in list(self.open.values()):
            for message in pop_expired(claim.queue, cutoff):
                reason = claim.last_error or "its process has not started yet"
                refusal = Refusal(503, "not started", f"not applied: {claim.name}: {reason}"[:256])
                self._runner.respond(message.caller, refusal)
            # A claim with a state must finish, so that the room can be handed off with that state.
            has_state = claim.predecessor is not None or claim.name in self._runner.running
            if self._has_other_home(claim) and (claim.divergence or not has_state):
                home = self._runner.homes.assigned_node(claim.name)
                self.attempts.abandon(claim, make_redirect_refusal(home))
                if claim.predecessor is not None:
                    self.on_state_to_hand_off(claim.predecessor)
            elif claim.step == "waiting" and not (has_state or self._is_needed(claim)):
                self.attempts.abandon(claim, UNKNOWN_OUTCOME)  # No message is waiting.
            elif claim.step == "bringing" and claim.due <= now:
                self._read_room_record(claim)
            elif claim.step == "waiting" and claim.due <= now:
                self.attempts.enqueue(claim)
        self.attempts.start_queued()
        return bool(self.open)

    def _is_needed(self, claim: RoomAcquisition) -> bool:
        """Return whether a request is waiting for a claim, or this node knows that its room exists.
        Any other claim would be reported as a room that is down.
        """
        return (
            bool(claim.queue or claim.handoffs or claim.choosers)
            or claim.name in self._runner.registry.known
        )

    def _has_other_home(self, claim: RoomAcquisition) -> bool:
        return self._runner.homes.assigned_node(claim.name) not in (self._out.name, None)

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


def _merged_context(claim: RoomAcquisition, record: RoomRecord) -> Context:
    contexts = (received.handoff.context for received in claim.handoffs)
    return reduce(join_contexts, contexts, record.versions.context)


def _merged_lineage(claim: RoomAcquisition, record: RoomRecord, token: Token) -> Lineage:
    """Return the lineage of all known states, or that of a new room if there are none."""
    lineages = claim.lineages() + [checkpoint.known_lineage for checkpoint in record.checkpoints]
    if not lineages:
        lineages.append(Lineage((token.opening,)))
        if claim.opener is not None and claim.opener.write_id is not None:
            lineages.append(Lineage((opening_of_request(claim.opener.write_id.write),)))
    return merge_lineages(lineages, record.closed)


def _after_write_if_opener(message: QueuedMessage, record: Checkpoint) -> QueuedMessage:
    """Return a queued message, marked as possibly applied if it asks to open the room of this record."""
    request = message.request
    if request.act != "open" or refusal_for_other_room(request, record.behaviour, record.keep):
        return message
    return replace(message, caller=message.caller.after_write())


def _failure_detail(response: ClientResponse) -> str:
    return "" if isinstance(response, ReadResponse) else response.detail
