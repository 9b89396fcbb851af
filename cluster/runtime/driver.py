"""Runs one `Node` on real sockets, a real disk and a real clock: performs the effects it asks for.

Inputs are handled one at a time and to the end; an input that arises while another's effects are
performed waits its turn. An exception in here is a bug: it is reported in one place and the process
ends, because a machine that was stopped halfway through a change cannot be trusted with the next
input.
"""

from __future__ import annotations

import asyncio
import os
import resource
import socket
from collections import deque
from collections.abc import Callable
from heapq import heapify, heappop, heappush
from itertools import count
from random import Random
from typing import TYPE_CHECKING, Final, Protocol

from cluster.analysis.totals import NodeTotals
from cluster.config import Config
from cluster.effects import (
    CancelTimer,
    DeliverToListeners,
    Effect,
    Emit,
    Halt,
    Persist,
    Reply,
    Response,
    Send,
    SetTimer,
)
from cluster.facts import DropReason, Fact, MessageDropped
from cluster.faults import FaultKind
from cluster.inputs import (
    CorruptionFound,
    CorruptionKind,
    FaultChanged,
    Input,
    LinkClosed,
    ListenCommand,
    NamesChanged,
    Persisted,
    PersistRefused,
    ProcessMeasured,
    Received,
    Rejected,
    Request,
    RequestAbandoned,
    Requested,
    RequestId,
    SnapshotQuery,
    TimerFired,
    TimerKey,
)
from cluster.membership.members import Address, NodeId
from cluster.messages import (
    DeleteRequest,
    Hello,
    Packet,
    PutRequest,
    Refusal,
    RoomRequest,
    UpdateRequest,
    WriteResponse,
)
from cluster.runtime import clock
from cluster.runtime.disk import Store
from cluster.runtime.feeds import (
    FactLog,
    IncidentFacts,
    Observer,
    StoppedError,
    TopicListener,
    TopicListeners,
)
from cluster.runtime.node_log import LOG
from cluster.runtime.reachability import Reachability
from cluster.runtime.transport import (
    AnswerReceiver,
    ClientConnection,
    CodedDetail,
    Datagrams,
    FramedStream,
    FrameReader,
    LossReason,
    PeerLinks,
)
from cluster.runtime.transport_faults import Direction, TransportFault, TransportFaults

if TYPE_CHECKING:
    from cluster.sealing import Keyring

# A node's timers on one heap, with one wake-up of the event loop for the earliest.
#
# Timers are set and cancelled thousands of times a second and rarely fire, so cancelling only
# forgets the name; the heap drops what is stale when it surfaces, or when most of it is.

STALE_SLACK: Final = 256


class Timers:
    def __init__(self, fire: Callable[[TimerKey, int], None]) -> None:
        self._fire = fire
        self._loop = asyncio.get_running_loop()
        self._due: dict[TimerKey, int] = {}
        self._heap: list[tuple[int, TimerKey]] = []
        self._wake: asyncio.TimerHandle | None = None
        self._wake_at = 0

    @property
    def held(self) -> int:
        """The number of entries in the heap, stale ones included."""
        return len(self._heap)

    def set(self, timer: TimerKey, due: int) -> None:
        self._due[timer] = due
        heappush(self._heap, (due, timer))
        if self._wake is None or due < self._wake_at:
            self._arm(due)
        if len(self._heap) > 2 * len(self._due) + STALE_SLACK:
            self._heap = [(at, name) for name, at in self._due.items()]
            heapify(self._heap)

    def cancel(self, timer: TimerKey) -> None:
        self._due.pop(timer, None)

    def clear(self) -> None:
        self._due.clear()
        self._heap.clear()
        if self._wake is not None:
            self._wake.cancel()
            self._wake = None

    def _arm(self, due: int) -> None:
        if self._wake is not None:
            self._wake.cancel()
        self._wake_at = due
        self._wake = self._loop.call_later(max(0, due - clock.now()) / 1e6, self._woken)

    def _woken(self) -> None:
        self._wake = None
        now = clock.now()
        while self._heap and self._heap[0][0] <= now:
            due, timer = heappop(self._heap)
            if self._due.get(timer) == due:
                del self._due[timer]
                self._fire(timer, due)
        while self._heap and self._due.get(self._heap[0][1]) != self._heap[0][0]:
            heappop(self._heap)
        # A timer set while firing may have armed the loop already. uvloop counts milliseconds,
        # so a wake-up may also come a little early: then nothing was due and it is armed again.
        if self._heap and (self._wake is None or self._heap[0][0] < self._wake_at):
            self._arm(self._heap[0][0])


PULSE: Final[TimerKey] = ("pulse",)
CLIENTS_MAX: Final = 512
COMPLAINTS_MAX: Final = 32

_STOPPED: Final = Refusal(503, "stopped", "This node is ending; ask another.")


def _interrupted(request: Request) -> Response:
    """The answer to a request that the node had begun when it ended. What may have been done is not refused:
    whoever is refused asks another node, and a counter would count twice."""
    match request:
        case PutRequest() | DeleteRequest() | UpdateRequest():
            return WriteResponse("maybe written", (), 0, {}, 0, "the node ended meanwhile")
        case RoomRequest():
            return Refusal(504, "unknown", "nobody knows whether it was done: the node ended")
        case _:
            return _STOPPED


class Machine(Protocol):
    """The machine that is driven: `cluster.node.Node`."""

    def handle(self, event: Input, now: int) -> list[Effect]: ...


class _Question:
    """A request from inside this process, and its answer."""

    __slots__ = ("_log", "done", "position")

    def __init__(self, log: FactLog) -> None:
        self._log = log
        self.done: asyncio.Future[Response] = asyncio.get_running_loop().create_future()
        self.position = 0
        """Where the log stood at the very moment of the answer."""

    def answer(self, _request_id: RequestId, response: Response) -> None:
        self.position = self._log.end
        if not self.done.done():
            self.done.set_result(response)


class Driver:
    """Runs one node until it halts."""

    def __init__(
        self,
        name: NodeId,
        config: Config,
        store: Store,
        rng: Random,
        ring: Keyring | None = None,
    ) -> None:
        self.name = name
        self.epoch = store.epoch
        self.config = config
        self.log = FactLog(config.observe.log_facts_max)
        self._record = IncidentFacts(config.observe.record_facts_max)
        self.totals = NodeTotals()
        self.halted: asyncio.Future[Halt] = asyncio.get_running_loop().create_future()
        self._store = store
        self._faults = TransportFaults(rng)
        self._machine: Machine | None = None
        self._links: PeerLinks | None = None
        self._ring = ring
        self._reachability = Reachability()
        self._datagrams = Datagrams(self, self._faults, ring, self._reachability)
        self._server: asyncio.Server | None = None
        self._timers = Timers(self._timer_fired)
        self._listeners = TopicListeners(config.spread, self._fewer_listen)
        self._inbox: deque[Input] = deque()
        self._busy = False
        self._askers: dict[RequestId, tuple[AnswerReceiver, Request]] = {}
        self._ids = count(1)
        self._clients = 0
        self._lag_us = 0
        self._complaints: set[str] = set()

    async def start(
        self,
        machine: Machine,
        udp: socket.socket,
        tcp: socket.socket,
        gossip: Address,
        http_address: str = "",
    ) -> None:
        """Take the machine and its bound sockets. Inputs come from now on."""
        loop = asyncio.get_running_loop()
        self._machine = machine
        hello = Packet(
            self.config.cluster,
            self.name,
            self.epoch,
            0,
            0,
            traced=False,
            body=Hello(gossip, answers=True, compound=True),
        )
        links = PeerLinks(gossip, hello, self, self._faults, self._ring, self._reachability)
        links.http_address = http_address
        self._links = links
        wake = loop.call_soon_threadsafe
        self._store.start(
            loop.call_soon, wake, self._persisted, self._refused, self._rotted, loop.call_later
        )
        await loop.create_datagram_endpoint(lambda: self._datagrams, sock=udp)
        self._server = await loop.create_server(links.accept, sock=tcp)

    def names_changed(self, event: NamesChanged) -> None:
        """Names stand for other addresses now, this node's own perhaps among them."""
        if self._links is not None:
            self._links.readdress(event.gossip)
            self._links.http_address = event.window
        self.feed(event)

    async def farewell(self, seconds: float) -> None:
        """Let observers, listeners and peers read what was said last."""
        self.log.close()
        self._listeners.end()
        await asyncio.sleep(seconds)

    async def stop(self) -> None:
        """Bring to disk what was queued, and let go of everything."""
        self._timers.clear()
        self.log.close()
        self._listeners.end()
        if self._server is not None:
            self._server.close()
        if self._links is not None:
            await self._links.close()
        self._datagrams.close()
        self._store.close()

    # --- one input -----------------------------------------------------------------------------

    def feed(self, *events: Input) -> None:
        """Handle inputs now, one by one, or after the one whose effects are being performed."""
        if self._busy:
            self._inbox.extend(events)
            return
        machine = self._machine
        if machine is None:
            return
        self._busy = True
        inbox, halted = self._inbox, self.halted.done
        try:
            now = clock.now()  # once for all that came together
            for event in events:
                if halted():
                    break
                self._perform(machine.handle(event, now))
                while inbox and not halted():
                    now = clock.now()
                    self._perform(machine.handle(inbox.popleft(), now))
        except Exception as error:
            self.defect(error)
        finally:
            self._busy = False

    def _perform(self, effects: list[Effect]) -> None:
        # The busiest first, and by type: a pattern that does not match costs as much as three calls.
        for effect in effects:
            if type(effect) is Send:
                if effect.channel != "stream":
                    self._datagrams.send(effect.to, effect.address, effect.packet)
                elif self._links is not None:
                    self._links.send(effect.to, effect.address, effect.packet)
            elif type(effect) is Persist:
                self._store.persist(effect.token, effect.writes)
            elif type(effect) is Reply:
                asked = self._askers.pop(effect.id, None)
                if asked is not None:
                    asked[0].answer(effect.id, effect.response)
            elif type(effect) is Emit:
                self._tell(effect.fact)
            elif type(effect) is SetTimer:
                self._timers.set(effect.timer, effect.due)
            else:
                self._perform_rare(effect)

    def _perform_rare(self, effect: CancelTimer | DeliverToListeners | Halt) -> None:
        match effect:
            case CancelTimer(timer):
                self._timers.cancel(timer)
            case DeliverToListeners(item, listener):
                self._listeners.hand(item, listener)
            case Halt():
                self._halt(effect)

    def _tell(self, fact: Fact) -> None:
        self.log.append(fact)
        self._record.append(fact)
        self.totals.take(fact)
        if type(fact.payload) is MessageDropped and fact.payload.reason == "foreign":
            self._complain(fact.payload.detail)

    def _halt(self, halt: Halt) -> None:
        if self.halted.done():
            return
        self.halted.set_result(halt)
        if halt.outlived_by:
            self._store.begin_after(halt.outlived_by)
        if halt.older_copy:
            self._store.retire()
        self._timers.clear()
        askers, self._askers = self._askers, {}
        for request_id, (asker, request) in askers.items():
            asker.answer(request_id, _interrupted(request))

    def defect(self, error: BaseException) -> None:
        """Report an exception nobody foresaw, and end: nothing here may be trusted any more."""
        LOG.error("stops because of a defect:", exc_info=error)
        self._halt(Halt("a defect", failed=True))

    # --- inputs from the machinery around --------------------------------------------------------

    def _timer_fired(self, timer: TimerKey, due: int) -> None:
        self._lag_us = max(self._lag_us, clock.now() - due)
        if timer == PULSE:
            self._measure()
        self.feed(TimerFired(timer, due))

    def _measure(self) -> None:
        sent, self._datagrams.bytes_out = self._datagrams.bytes_out, 0
        by_kind = self._datagrams.sent_bytes.take()
        if self._links is not None:
            for kind, size in self._links.sent_bytes.take().items():
                by_kind[kind] = by_kind.get(kind, 0) + size
                sent += size
        if self._ring is not None:
            self._refresh(self._ring)
        written, self._store.bytes_written = self._store.bytes_written, 0
        missed = self._listeners.take_missed()
        trouble, memory = self._store.trouble, resident_bytes()
        commits, paths = self._store.commits, self._reachability.problems(clock.now())
        self.feed(
            ProcessMeasured(
                self._lag_us,
                memory,
                sent,
                missed,
                by_kind,
                written,
                trouble,
                commits,
                path_problems=paths,
                disk_full=self._store.is_full,
            )
        )
        self._lag_us = 0

    def _refresh(self, ring: Keyring) -> None:
        """Take other secrets into force when their file has changed."""
        try:
            changed = ring.refresh()
        except ValueError as error:
            self._complain(str(error))
            return
        self._datagrams.refresh(changed=changed)
        if changed and self._links is not None:
            self._links.hang_up_revoked()

    def _complain(self, sentence: str) -> None:
        """Tell whoever started this node what only an operator can mend; the same thing once."""
        if sentence not in self._complaints and len(self._complaints) < COMPLAINTS_MAX:
            self._complaints.add(sentence)
            LOG.warning(sentence)

    def _persisted(self, token: int) -> None:
        store = self._store
        self.feed(Persisted(token, store.trouble, store.synced_commits, store.is_full))

    def _refused(self, token: int, reason: str) -> None:
        self.feed(PersistRefused(token, reason, self._store.is_full))

    def _rotted(self, kind: CorruptionKind, partition: int, count: int) -> None:
        self.feed(CorruptionFound(kind, partition, count))

    def arrived(self, packets: list[Received]) -> None:
        self.feed(*packets)

    def datagram_from(self, name: NodeId, source: Address) -> None:
        if self._links is not None:
            self._links.heard_beside(name, source)

    def rejected(self, reason: DropReason, peer: str, detail: str) -> None:
        if reason == "secret":
            self._complain(f"{peer.rpartition(':')[0]} {detail}")
        elif reason == "family":
            self._complain(f"{peer} {detail}; let every node listen at [::]")
        if isinstance(detail, CodedDetail):
            self.feed(Rejected(reason, peer, detail.message, detail.code))
        else:
            self.feed(Rejected(reason, peer, detail))

    def link_lost(self, address: Address, reason: LossReason) -> None:
        self.feed(LinkClosed(address, reason))

    # --- requests --------------------------------------------------------------------------------

    def client(self, stream: FramedStream) -> FrameReader | None:
        """The reader of a client connection's frames; None when there are too many."""
        if self._clients >= CLIENTS_MAX:
            return None
        self._clients += 1
        return ClientConnection(stream, self, self.config.cluster, self.name, self.epoch)

    def client_gone(self) -> None:
        self._clients -= 1

    def next_request(self) -> RequestId:
        return RequestId(next(self._ids))

    def ask(self, requests: list[Requested], asker: AnswerReceiver) -> None:
        """Answers may come before this returns."""
        if self.halted.done():
            for each in requests:
                asker.answer(each.id, _STOPPED)
            return
        for each in requests:
            self._askers[each.id] = asker, each.request
        self.feed(*requests)

    def abandon(self, request_id: RequestId) -> None:
        if self._askers.pop(request_id, None) is not None:
            self.feed(RequestAbandoned(request_id))

    async def request(self, request: Request, /) -> Response:
        """Ask the node something and wait for its answer."""
        return (await self._question(request)).done.result()

    async def snapshot(self) -> tuple[Fact, int]:
        """The node's whole state, and the position in the log that follows it."""
        question = await self._question(SnapshotQuery())
        response = question.done.result()
        if not isinstance(response, Fact):
            raise StoppedError
        return response, question.position

    async def _question(self, request: Request) -> _Question:
        question = _Question(self.log)
        request_id = self.next_request()
        self.ask([Requested(request_id, request)], question)
        try:
            await asyncio.wait((question.done,))
        except asyncio.CancelledError:
            self.abandon(request_id)
            raise
        return question

    def observe(self, since: tuple[int, int] | None, /) -> Observer:
        """Observe from now on, or after fact `since` (epoch, seq)."""
        return Observer(self, since)

    async def listen(self, topic: str, /) -> TopicListener | Refusal:
        """Be handed every message of a topic from now on, until the listener is closed."""
        listener, count = self._listeners.open(topic)
        try:
            response = await self.request(ListenCommand(topic, count))
        except asyncio.CancelledError:
            listener.close()
            raise
        if isinstance(response, Refusal):
            listener.close()
            return response
        return listener

    def _fewer_listen(self, topic: str, count: int) -> None:
        if not self.halted.done():
            listen = Requested(self.next_request(), ListenCommand(topic, count))
            self.ask([listen], _Question(self.log))

    def record(self) -> list[Fact]:
        """The facts that are kept for the incident record, oldest first."""
        return self._record.read()

    def fault(
        self,
        kind: FaultKind,
        peers: tuple[NodeId, ...],
        direction: Direction,
        fraction: float,
        delay_ms: int,
    ) -> tuple[str, ...]:
        """Apply or heal a fault of the transport; returns what is in force now."""
        changed = self._faults.apply(TransportFault(kind, peers, direction, fraction, delay_ms))
        if self._links is not None:
            self._links.faults_changed()
        in_force = self._faults.in_force()
        for each, whom in changed:
            detail, amounts = "; ".join(in_force), self._faults.amounts(each)
            self.feed(FaultChanged(each, whom, detail, kind == "heal", in_force, amounts))
        return in_force


def _resident_opener() -> Callable[[], int]:
    """The function by which this system tells a process its resident size; Linux tells the present one, cheaply."""
    try:
        statm = os.open("/proc/self/statm", os.O_RDONLY | os.O_CLOEXEC)
    except OSError:
        # macOS only tells the largest so far, in bytes.
        return lambda: resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    page = os.sysconf("SC_PAGE_SIZE")
    return lambda: int(os.pread(statm, 128, 0).split()[1]) * page


resident_bytes: Final = _resident_opener()
