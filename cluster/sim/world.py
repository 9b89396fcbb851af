"""A simulated world: real `Node`s on virtual machines, in virtual time, as a function of one seed.

One heap of integer microseconds decides in which order things happen. How late packets are is
decided by `network`, what survives a crash by `disk`, and what nodes do by themselves: they are the
very objects that run on sockets. Packets are handed over as the frozen values they are, because the
tests of `cluster.wire` prove that they survive it. Equal seeds give equal worlds, byte for byte,
which `digest` shows.

A process that dies leaves a kernel behind: its peers hear their connections close, and new ones are
refused. A machine that dies (`silent`) leaves nothing.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from heapq import heappop, heappush
from random import Random
from typing import Final
from zlib import crc32

from cluster.config import MS, SECOND, Config
from cluster.effects import (
    CancelTimer,
    DeliverToListeners,
    Emit,
    Halt,
    Persist,
    Reply,
    Response,
    Send,
    SetTimer,
)
from cluster.facts import Fact, Payload
from cluster.inputs import (
    Booted,
    CorruptionFound,
    Input,
    LeaveCommand,
    LinkClosed,
    Persisted,
    PersistRefused,
    ProcessMeasured,
    Received,
    Request,
    Requested,
    RequestId,
    TimerFired,
    TimerKey,
)
from cluster.membership.members import Address, NodeId
from cluster.messages import Message, Packet
from cluster.node import Node
from cluster.sim.disk import Disk
from cluster.sim.network import GOOD_LINKS, HungStreams, LinkConditions, Network, below

PPM: Final = 1_000_000
SOCKET_PACKETS: Final = 256
"""Datagrams the kernel keeps for a paused process; what comes after them is lost."""
UNSENT_MAX: Final = 4_096
"""Messages that wait to leave a clogged process; what it says after them is lost."""

DATAGRAM: Final = 1
"""Marks a packet that a full socket loses."""

NO_SPACE: Final = "no space left on device"
"""A full disk's reason to refuse a write."""

PACKET_BYTES: Final = 120
"""What a packet without values is taken to weigh, for the byte counts of pulses."""


class RandomStreams:
    """Named random streams from one seed.

    Each purpose draws from a stream of its own, so that one more draw for the network does not shift
    what the faults do: a schedule stays the same while the code around it changes.
    """

    def __init__(self, seed: int) -> None:
        self.seed = seed
        self._streams: dict[str, Random] = {}

    def stream(self, name: str) -> Random:
        """The stream of a purpose; the same object each time."""
        found = self._streams.get(name)
        if found is None:
            found = self._streams[name] = Random(f"{self.seed}/{name}")
        return found


class Clock:
    """A clock that may be wrong: `local` is what the node takes for the time.

    A change of `offset_us` shows at the next boot (a running node counts monotonic time from the
    moment it started, as `cluster.runtime.clock` does); drift shows at once, without a jump.
    """

    def __init__(self) -> None:
        self.offset_us = 0
        self.drift_ppm = 0
        self._real = 0
        self._local = 0

    def boot(self, now: int) -> None:
        """A process starts and reads the machine's clock."""
        self._real, self._local = now, now + self.offset_us

    def drift(self, now: int, ppm: int) -> None:
        """Run faster (or slower, below 0) by this many millionths."""
        self._local, self._real = self.local(now), now
        self.drift_ppm = ppm

    def local(self, now: int) -> int:
        """The time that this clock shows at a moment of the world."""
        passed = now - self._real
        if self.drift_ppm:
            return self._local + passed + passed * self.drift_ppm // PPM
        return self._local + passed

    def world(self, local: int, now: int) -> int:
        """The moment of the world, not before now, when this clock will show `local`."""
        left = local - self.local(now)
        if left <= 0:
            return now
        if not self.drift_ppm:
            return now + left
        # Rounded up: a timer may be late by a microsecond, never early.
        return now - (-left * PPM // (PPM + self.drift_ppm))


class Host:
    def __init__(self, name: NodeId, index: int) -> None:
        self.name = name
        self.index = index
        self.address = Address(f"10.{index >> 16}.{index >> 8 & 255}.{index & 255}:7000")
        self.window = Address(f"10.{index >> 16}.{index >> 8 & 255}.{index & 255}:8000")
        self.clock = Clock()
        self.disk = Disk()
        self.config: Config | None = None
        """The configuration for this host's next start, if it differs from the world's."""
        self.node: Node | None = None
        self.boots = 0
        self.paused = False
        self.silent = False
        """The machine itself is gone: there is no kernel to refuse a connection."""
        self.halted: Halt | None = None
        self.timers: dict[TimerKey, int] = {}
        """What is set, and when it is due by the local clock."""
        self.held: list[tuple[int, Input]] = []
        """What arrived while it was paused, with the boot it was for."""
        self.held_datagrams = 0
        self.clogged = False
        """Its messages wait, both ways, while its timers run."""
        self.unsent: list[Send] = []
        self.asked: set[RequestId] = set()
        self.lag_us = 0
        """The worst lateness of a timer since the last pulse."""
        self.bytes_out = 0

    @property
    def running(self) -> bool:
        """A process is there and not stopped."""
        return self.node is not None and not self.paused


def digest(happened: int, hosts: Iterable[Host]) -> str:
    """Eight hex digits of all that happened (the running hash of all inputs), every belief and
    every durable record: equal worlds have equal digests, whoever played them."""
    total = happened & 0xFFFF_FFFF_FFFF_FFFF
    for host in hosts:
        node = host.node
        view = node.members.digest() if node is not None else "-"
        total = hash((total, crc32(view.encode())))
        for partition, key in host.disk.places():
            record = host.disk.record(partition, key)
            total = hash((total, partition, crc32(key), crc32(repr(record).encode())))
    return f"{total & 0xFFFF_FFFF:08x}"


START: Final = 1_000_000 * SECOND
"""When worlds begin: late enough for epochs to look like real ones, early enough to be read."""
EPOCH_US: Final = MS
"""The unit of boot epochs (`cluster.runtime.datadir`)."""
RESET_US: Final = MS
"""How long the news of a closed or refused connection takes."""
FAULT_TELLER: Final = NodeId("lab")
"""Who tells of faults here, as the lab does of those that it does to real processes."""
PULSE: Final = ("pulse",)
FORGED_FROM: Final = 1_000_000_000
"""Packets sent in a node's name are numbered from here, far from its own numbers."""

Action = Callable[[], object]
FactWatcher = Callable[[Fact], None]
Then = Callable[[Response | None], None]
PersistWatcher = Callable[[Host, Persist], None]
HandOverWatcher = Callable[[Host, DeliverToListeners], None]
PacketWatcher = Callable[[Host, Packet], None]
_Event = tuple[int, int, Action | None, Host | None, int, Received | None, TimerKey | None, int]
"""(due, order, action, host, the host's boot, packet, timer, due by the host's clock): something to
call, or, for a host, a packet (`DATAGRAM`, or 0), a timer, or neither at the end of a commit."""


class World:
    """Hosts, a network and virtual time."""

    def __init__(self, seed: int, config: Config, conditions: LinkConditions = GOOD_LINKS) -> None:
        self.seed = seed
        self.config = config
        self.random = RandomStreams(seed)
        self.network = Network(self.random.stream("network"), conditions)
        self.hosts: dict[NodeId, Host] = {}
        self.now = START
        self.delivered = 0
        """Messages that arrived so far."""
        self.handled = 0
        """Inputs that nodes took so far."""
        self.watchers: list[FactWatcher] = []
        """Each is told every fact, in the order of this world."""
        self.persist_watchers: list[PersistWatcher] = []
        """Each is told what a node asks its disk to store, before it is stored."""
        self.handover_watchers: list[HandOverWatcher] = []
        """Each is told what the listeners of a node are handed (`ListenCommand`)."""
        self.packet_watchers: list[PacketWatcher] = []
        """Each is told every packet as its receiver takes it: to count what facts only sample. Not
        told: what is lost, and what still waits for a stopped process."""
        self.marks: list[int] = []
        """The state of the digest after every thousand inputs: two runs are compared by these."""
        self.journal: list[str] | None = None
        """When a list, every input is written down in it, in words."""
        self._heap: list[_Event] = []
        self._order = 0
        self._by_address: dict[str, Host] = {}
        self._asks: dict[RequestId, tuple[Host, Then]] = {}
        self._requests = 0
        self._told = 0
        self._forged = 0
        self._hash = 0
        self._hung = HungStreams(self) if conditions.hangs else None
        self._disk_random = self.random.stream("disks")
        self._wake_random = self.random.stream("wakes")

    # --- hosts ---------------------------------------------------------------------------------

    def host(self, name: str) -> Host:
        """The machine of that name, made when it is first asked for."""
        node_id = NodeId(name)
        found = self.hosts.get(node_id)
        if found is None:
            found = self.hosts[node_id] = Host(node_id, len(self.hosts) + 1)
            self._by_address[found.address] = found
        return found

    def reuse_address(self, name: str, of: str) -> None:
        """Give a new machine the addresses of one that is gone, as a router does."""
        new, gone = self.host(name), self.host(of)
        new.address, new.window = gone.address, gone.window
        self._by_address[new.address] = new

    def start(self, name: str, seeds: tuple[str, ...] = (), *, restored: bool = False) -> None:
        """Start a node on its machine, with the disk as it is. `restored` corresponds to `--restored`."""
        host = self.host(name)
        assert host.node is None, f"{name} runs already"
        host.boots += 1
        host.clock.boot(self.now)
        host.timers.clear()
        host.held.clear()
        host.unsent.clear()
        host.held_datagrams = host.lag_us = host.bytes_out = 0
        host.paused, host.clogged, host.silent, host.halted = False, False, False, None
        disk = host.disk
        last_epoch = disk.epoch
        disk.epoch = max(disk.epoch + 1, host.clock.local(self.now) // EPOCH_US)
        disk.open()
        rng = Random(f"{self.seed}/{name}/{host.boots}")
        addresses = (host.address, host.window)
        host.node = Node(host.name, disk.epoch, *addresses, host.config or self.config, disk, rng)
        chance = f"{crc32(f'{self.seed}/{name}/{host.boots}'.encode()):08x}"
        contacts = tuple(self.host(s).address for s in seeds)
        booted = Booted(
            contacts, host.boots, chance, last_epoch, commits=disk.commits, restored=restored
        )
        self._give(host, booted)

    def kill(self, name: str, *, silent: bool = False) -> None:
        """End a process without a word; `silent`: its machine too, so that nothing is refused."""
        host = self.host(name)
        if host.node is None:
            return
        host.disk.crash(committed=self._disk_random.random() < 0.5)
        self._gone(host, silent=silent)

    def _gone(self, host: Host, *, silent: bool) -> None:
        host.node = None
        host.paused, host.silent = False, silent
        host.timers.clear()
        host.held.clear()
        for request in sorted(host.asked):
            _, then = self._asks.pop(request)
            self.after(RESET_US, partial(then, None))
        host.asked.clear()
        if not silent:
            for peer in self.hosts.values():
                if peer is not host and peer.node is not None:
                    self.after(RESET_US, partial(self._closed, peer, host))

    def _closed(self, peer: Host, gone: Host) -> None:
        """A peer's kernel says that the connection to a dead process ended; it dials again."""
        if self.reachable(peer, gone):
            self._give(peer, LinkClosed(gone.address, "closed"))
            if gone.node is None:
                self.after(RESET_US, lambda: self._refused(peer, gone, peer.boots))

    def _refused(self, peer: Host, gone: Host, boot: int) -> None:
        if peer.boots == boot and gone.node is None and self.reachable(peer, gone):
            self._give(peer, LinkClosed(gone.address, "refused"))

    def reachable(self, a: Host, b: Host) -> bool:
        """Whether packets pass both ways."""
        cut = self.network.is_cut
        return not cut(a.name, b.name) and not cut(b.name, a.name)

    def wipe(self, name: str) -> None:
        """The disk of a stopped node is lost."""
        host = self.host(name)
        assert host.node is None, f"{name} runs on that disk"
        host.disk = Disk()

    def pause(self, name: str) -> None:
        """Stop a process where it is (SIGSTOP)."""
        self.host(name).paused = True

    def resume(self, name: str) -> None:
        """Let it go on: what arrived and what came due are handled now, either of them first."""
        host = self.host(name)
        if not host.paused:
            return
        host.paused = False
        timers_first = self._wake_random.random() < 0.5
        if timers_first:
            self._overdue(host)
        self._read(host)
        if not timers_first:
            self._overdue(host)

    def clog(self, name: str) -> None:
        """Let its messages wait, both ways, while its timers run: it accuses whom it cannot hear."""
        self.host(name).clogged = True

    def unclog(self, name: str) -> None:
        """Lets everything through that waited to leave or to be read."""
        host = self.host(name)
        host.clogged = False
        unsent, host.unsent = host.unsent, []
        for send in unsent:
            self._send(host, send)
        self._read(host)

    def _read(self, host: Host) -> None:
        """Reads everything that waited in its sockets."""
        if host.paused:
            return
        held, host.held, host.held_datagrams = host.held, [], 0
        for boot, event in held:
            if host.boots == boot:
                self._give(host, event)

    def _overdue(self, host: Host) -> None:
        local = host.clock.local(self.now)
        late = sorted((due, timer) for timer, due in host.timers.items() if due <= local)
        for due, timer in late:
            if host.timers.get(timer) == due and host.running:
                self._fire(host, timer, due, local - due)

    def skew(self, name: str, offset_us: int, drift_ppm: int) -> None:
        """Set a machine's clock wrong (from its next boot) and let it run too fast or slow."""
        clock: Clock = self.host(name).clock
        clock.offset_us = offset_us
        clock.drift(self.now, drift_ppm)

    def leave(self, name: str) -> None:
        """Ask a node to leave; it halts after its farewell."""
        self.ask(name, LeaveCommand(), lambda _response: None)

    def tell(self, payload: Payload) -> None:
        """Tell a fact that no node can know: an injected fault."""
        self._told += 1
        fact = Fact(FAULT_TELLER, 1, self._told, self.now, self.now, payload)
        for watcher in self.watchers:
            watcher(fact)

    # --- time ----------------------------------------------------------------------------------

    def at(self, due: int, action: Action) -> None:
        """Call something at a moment of virtual time (microseconds)."""
        self._order += 1
        heappush(self._heap, (due, self._order, action, None, 0, None, None, 0))

    def after(self, delay: int, action: Action) -> None:
        """Call it after so many microseconds."""
        self.at(self.now + delay, action)

    def run(self, until: int) -> None:
        """Let everything happen that is due by then."""
        self._play(until)
        self.now = max(self.now, until)

    def until(self, condition: Callable[[], bool], limit_us: int) -> bool:
        """Run until the condition holds; False when it still does not after `limit_us`."""
        end = self.now + limit_us
        if self._play(end, condition):
            return True
        self.now = end
        return condition()

    def _play(self, end: int, enough: Callable[[], bool] | None = None) -> bool:
        """Let happen what is due by then, or until it is `enough`, which is asked before each."""
        heap = self._heap
        while enough is None or not enough():
            if not heap or heap[0][0] > end:
                return False
            self.now, _, action, host, boot, packet, timer, due = heappop(heap)
            if action is not None:
                action()
            elif host is None or host.boots != boot or host.node is None:
                pass  # for a process that has ended
            elif packet is not None:
                self.delivered += 1
                if host.clogged or host.paused:
                    self._hold(host, packet, datagram=due == DATAGRAM)
                else:
                    self._give(host, packet)
            elif timer is not None:
                self._timer_due(host, timer, due)
            else:
                self._committed(host)
        return True

    def _timer_due(self, host: Host, timer: TimerKey, due: int) -> None:
        if host.timers.get(timer) != due or host.paused:
            return  # cancelled or set anew; `resume` looks after those of a paused host
        late = host.clock.local(self.now) - due
        if late < 0:
            self._set_timer(host, timer, due)  # the clock was slowed down meanwhile
            return
        self._fire(host, timer, due, late)

    def _fire(self, host: Host, timer: TimerKey, due: int, late: int) -> None:
        del host.timers[timer]
        if late > host.lag_us:
            host.lag_us = late
        if timer == PULSE:
            trouble = NO_SPACE if host.disk.full else ""
            commits = host.disk.commits
            told = ProcessMeasured(host.lag_us, 0, host.bytes_out, trouble=trouble, commits=commits)
            self._give(host, told)
            host.lag_us = host.bytes_out = 0
        self._give(host, TimerFired(timer, due))

    def _set_timer(self, host: Host, timer: TimerKey, due: int) -> None:
        host.timers[timer] = due
        self._order += 1
        moment = host.clock.world(due, self.now)
        heappush(self._heap, (moment, self._order, None, host, host.boots, None, timer, due))

    # --- one input -----------------------------------------------------------------------------

    def _give(self, host: Host, event: Input) -> None:
        node = host.node
        if node is None:
            return
        if host.paused:
            self._hold(host, event, datagram=False)
            return
        if self.packet_watchers:
            self._overheard(host, event)
        effects = node.handle(event, host.clock.local(self.now))
        self.handled += 1
        self._hash = hash((self._hash, self.now, host.index, len(effects)))
        if self.handled % 1_000 == 0:
            self.marks.append(self._hash)
        if self.journal is not None:
            self.journal.append(f"{self.now} {host.name} {event} -> {len(effects)} effects")
        for effect in effects:
            # The busiest first, and by type: `isinstance` of another's costs three times as much.
            if type(effect) is Emit:
                for watcher in self.watchers:
                    watcher(effect.fact)
            elif type(effect) is Send:
                self._send(host, effect)
            elif type(effect) is SetTimer:
                self._set_timer(host, effect.timer, effect.due)
            else:
                self._perform(host, effect)
        found = host.disk.found
        while found:
            self._give(host, CorruptionFound("record", found.pop(), 1))

    def _overheard(self, host: Host, event: Input) -> None:
        if isinstance(event, Received):
            for watcher in self.packet_watchers:
                watcher(host, event.packet)

    def _hold(self, host: Host, event: Input, *, datagram: bool) -> None:
        if datagram:
            if host.held_datagrams >= SOCKET_PACKETS:
                return
            host.held_datagrams += 1
        host.held.append((host.boots, event))

    def _perform(
        self, host: Host, effect: Persist | Reply | CancelTimer | DeliverToListeners | Halt
    ) -> None:
        match effect:
            case CancelTimer(timer):
                host.timers.pop(timer, None)
            case Persist():
                for watcher in self.persist_watchers:
                    watcher(host, effect)
                if host.disk.persist(effect):
                    # One turn of the event loop: what else it writes shares the commit.
                    boot = host.boots
                    self.at(self.now, lambda: self._commit(host, boot))
            case Reply(request, response):
                self._reply(host, request, response)
            case DeliverToListeners():
                for listener in self.handover_watchers:
                    listener(host, effect)
            case Halt():
                host.halted = effect
                host.disk.crash(committed=True)
                host.disk.epoch = max(host.disk.epoch, effect.outlived_by)
                self._gone(host, silent=False)

    def _reply(self, host: Host, request: RequestId, response: Response) -> None:
        asked = self._asks.pop(request, None)
        if asked is not None:
            host.asked.discard(request)
            then = asked[1]
            # Not at once: a client that asks again must not come between this input's effects.
            self.at(self.now, lambda: then(response))

    # --- disks ---------------------------------------------------------------------------------

    def _commit(self, host: Host, boot: int) -> None:
        if host.boots == boot and host.node is not None and host.disk.begin():
            quick, slow = host.disk.sync_us
            due = self.now + quick + below(self._disk_random, slow - quick + 1)
            self._order += 1
            heappush(self._heap, (due, self._order, None, host, boot, None, None, 0))

    def _committed(self, host: Host) -> None:
        token, refused = host.disk.end()
        if host.disk.waiting:
            self._commit(host, host.boots)
        if refused:
            for lost in refused:
                self._give(host, PersistRefused(lost, NO_SPACE))
        else:
            self._give(host, Persisted(token, "", host.disk.commits))

    # --- packets -------------------------------------------------------------------------------

    def _send(self, host: Host, send: Send) -> None:
        if host.clogged:
            if len(host.unsent) < UNSENT_MAX:
                host.unsent.append(send)
            return
        target = self._by_address.get(send.address)
        host.bytes_out += PACKET_BYTES
        if target is None:
            return
        if send.channel == "datagram":
            dues = self.network.datagram(host.name, target.name, self.now)
            for due in dues:
                event = Received(send.packet, host.address, PACKET_BYTES)
                self._arrive(target, event, due, DATAGRAM)
        elif target.node is not None:
            event = Received(send.packet, host.address, PACKET_BYTES)
            if self._hung is not None and self._hung.keep(host, target, event):
                return
            due = self.network.stream(host.name, target.name, self.now)
            if due:
                self._order += 1
                heappush(self._heap, (due, self._order, None, target, target.boots, event, None, 0))
        elif not target.silent and self.reachable(host, target):
            boot = host.boots
            self.after(RESET_US, lambda: self._refused(host, target, boot))

    def deliver(self, host: Host, target: Host, packet: Received) -> None:
        """Put a packet on the stream between two running nodes."""
        due = self.network.stream(host.name, target.name, self.now)
        if due:
            self._arrive(target, packet, due)

    def tell_closed(self, host: Host, event: LinkClosed) -> None:
        """A node's own transport gave a link up."""
        self._give(host, event)

    def _arrive(self, target: Host, packet: Received, due: int, way: int = 0) -> None:
        self._order += 1
        heappush(self._heap, (due, self._order, None, target, target.boots, packet, None, way))

    def send_as(self, name: str, to: str, body: Message) -> None:
        """Send a datagram in a running node's name; its receiver takes it for one of the node's
        own."""
        sender, target = self.host(name), self.host(to)
        if sender.node is None:
            return
        self._forged += 1
        number = FORGED_FROM + self._forged
        packet = Packet(self.config.cluster, sender.name, sender.disk.epoch, number, 0, False, body)
        self._send(sender, Send(target.name, target.address, "datagram", packet))

    # --- clients -------------------------------------------------------------------------------

    def takes(self, name: str) -> bool:
        """Whether there is a process, be it a stopped one, to take a connection."""
        return self.host(name).node is not None

    def ask(self, name: str, request: Request, then: Then) -> None:
        """Be a client of a node. `then` gets the answer, or None when the node dies before it."""
        host = self.host(name)
        if host.node is None:
            self.after(RESET_US, lambda: then(None))
            return
        self._requests += 1
        number = RequestId(self._requests)
        self._asks[number] = (host, then)
        host.asked.add(number)
        self._give(host, Requested(number, request))

    # --- proof ---------------------------------------------------------------------------------

    def digest(self) -> str:
        """Eight hex digits of everything that happened and of what is on every disk now."""
        return digest(self._hash, self.hosts.values())
