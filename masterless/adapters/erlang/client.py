"""Polls one Erlang node, and keeps its connection, its latest responses and its last error.

The connected nodes are requested in every poll, the load once per second, and queues and registered
names less often. An unreachable node is retried after a delay. The delay is longer for a node that
has a different cookie or uses TLS, because such a node logs every attempt.

`readers.node` makes most requests. `boot` decides when a node that has restarted is contacted again,
and `hash_rings` keeps the connection out of the node's hash rings.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Iterable
from contextlib import suppress
from itertools import chain, islice, repeat
from random import Random
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.client.network.connection_log import ConnectionLog, log_connections
from cluster.observe.polling.errors import PollErrorKind
from cluster.observe.polling.latency import RESPONSE_TIMES_MAX
from cluster.observe.polling.mesh import ConnectedNodes
from cluster.values.members import Address, NodeId
from masterless.adapters.erlang.boot import (
    BootingError,
    BootProgress,
    NodeBootTracker,
    parse_boot_progress,
)
from masterless.adapters.erlang.dist.connection import ErlangLink, connect, registered_port
from masterless.adapters.erlang.dist.handshake import (
    WITHIN_S,
    CallerIdentity,
    CookieError,
    ErlangError,
    NameInUseError,
    NameMismatchError,
    NodeAtCapacityError,
    NodeExitedError,
    NodeHungError,
    NoResponseError,
    PersistentError,
)
from masterless.adapters.erlang.dist.identity import (
    POOL_SIZE,
    cycle_caller_identities,
    loopback_host_for,
)
from masterless.adapters.erlang.dist.transport import DEFAULT_TRANSPORT, Transport
from masterless.adapters.erlang.elixir.programs import INIT_STATUS
from masterless.adapters.erlang.hash_rings import AddedToHashRingError, HashRingJoinGuard
from masterless.adapters.erlang.node_details import NodeResponses
from masterless.adapters.erlang.readers.connections import parse_connection_ids
from masterless.adapters.erlang.readers.limits import USAGE_CALLS, is_low_on_atoms, parse_usage
from masterless.adapters.erlang.readers.node import SLOW_POLL_EVERY_S, NodeReader
from masterless.adapters.erlang.readers.stopped_applications import ApplicationStatusReader
from masterless.adapters.erlang.replies import as_integer, node_names, parse_bytes_by_category
from masterless.adapters.erlang.rpc import calls as remote_calls
from masterless.adapters.erlang.rpc.calls import EVALUATE, NO_ANSWER, UNREAD, CallResult, RemoteCall

NAME_RETRY_S: Final = 0.1
"""Seconds before the next attempt if the node is connected to every name in the pool."""
ABORTED_HANDSHAKES_MAX: Final = 2
"""Number of times that an aborted handshake is repeated at once with another name. A node aborts a
handshake if another masterless command is connecting with the same name.
"""
RETRY_S: Final = 1.0
LASTING_RETRY_S: Final = 60.0
LOAD_EVERY_S: Final = 1.0
APPLICATIONS_EVERY_S: Final = 2.0
"""Seconds between reads of the application list. It is shorter than `health.checker.LASTS_US`, so a second
read confirms that an application has stopped before that is reported.
"""


class CallOptions(Struct, frozen=True):
    epmd: int
    cookie: str
    rng: Random
    clock: Callable[[], float]
    """Returns the monotonic time in seconds."""
    transport: Transport = DEFAULT_TRANSPORT


class ErlangNode:
    """A client that polls one Erlang node and keeps its latest responses."""

    def __init__(self, name: NodeId, options: CallOptions) -> None:
        self.name = name
        self.error_message = ""
        """The error message of the latest poll. Empty if the poll succeeded."""
        self.short_error = ""
        """A short form of `error_message`. Empty if there is none."""
        self.failure_kind: PollErrorKind = "other"
        """The kind of the failure that `error_message` describes. Meaningful only while `error_message` is set."""
        self.retry_at = 0.0
        self._port_at_rejection = 0
        self.listing: ConnectedNodes | None = None
        """The connections that the node listed in its latest response."""
        self.fresh = False
        """Whether the node has responded since the adapter's previous poll."""
        self.responses = NodeResponses()
        self._options = options
        self.address = Address("")
        """Address of the node's distribution listener."""
        self.creation = 0
        """The node's creation number, which changes on every restart."""
        self.connection = 0
        """Number of connections that have been established to the node."""
        self._link: ErlangLink | None = None
        self.other_cookie = False
        """Whether the node is running with a different cookie."""
        self.stuck = False
        """Whether the node accepts connections but doesn't respond."""
        self.full = False
        """Whether the node closes new connections immediately."""
        self.ended = False
        """Whether the node has exited while its host is still up."""
        self.refuses = False
        """Whether the node is running but rejects the inspector because of its cookie or TLS."""
        self.connection_log = ConnectionLog()
        self.response_times_s: deque[float] = deque(maxlen=RESPONSE_TIMES_MAX)
        """Seconds until the node listed its peers in each recent poll."""
        self.joined_ring = False
        """Whether one of the node's hash rings took the inspector as a member."""
        self.booting = False
        """Whether the inspector stays disconnected because the node is booting."""
        self.boot = NodeBootTracker(name, options.clock)
        self.first_peers: frozenset[NodeId] | None = None
        """The connected nodes in the node's first response."""
        self.actual_name = ""
        """The name of the node that responded in this node's place. Empty if there is none."""
        self._identities = cycle_caller_identities(options.rng, loopback_host_for(name))
        self._ring_guard = HashRingJoinGuard(name, "", self.call)
        self._stopped = ApplicationStatusReader(name, self.call)
        self._reader = NodeReader(name, self.responses, self.call, options.clock)
        self._has_evaluated = False
        """Whether a program has run over this connection, so that its modules are loaded."""

    async def poll(self, identity: CallerIdentity | None = None) -> bool:
        """Poll the node once, and record any error instead of raising it.

        If a new connection is needed, it uses the identity `identity`. By default, it uses the next
        free name from the pool of client node names. Return True if the connection failed because
        every name that was tried is already in use on the node.
        """
        # A rejected cookie is sent again only to a new process, which has another port.
        if self.other_cookie and await self._port_from_epmd() == self._port_at_rejection:
            self.retry_at = self._options.clock() + RETRY_S
            return False
        try:
            if self._link is None and not await self._try_connect(identity):
                self.error_message = (
                    f"{self.name} is already connected to {POOL_SIZE} masterless commands, which "
                    "is the maximum; close one of them"
                )
                self.short_error = ""
                self.failure_kind = "timeout" if self.stuck else "not-ready"
                self.retry_at = self._options.clock() + NAME_RETRY_S
                return True
            await self._poll_peers()
            self.error_message = self.actual_name = ""
            self.other_cookie = self.refuses = False
            self.stuck = self.ended = self.full = self.booting = False
        except ErlangError as error:
            # The listen backlog of a stuck node fills up, and later attempts don't even connect.
            still_stuck = self.stuck and isinstance(error, NoResponseError)
            self.stuck = still_stuck or isinstance(error, NodeHungError)
            self.failure_kind = "timeout" if self.stuck else error.kind
            self.ended = isinstance(error, NodeExitedError)
            self.full = isinstance(error, NodeAtCapacityError)
            self.error_message, self.other_cookie = str(error), isinstance(error, CookieError)
            self.short_error = error.short
            self.refuses = isinstance(error, PersistentError)
            self.joined_ring = isinstance(error, AddedToHashRingError)
            self.booting = isinstance(error, BootingError)
            if self.ended:
                self.boot.mark_as_booting()
            self.actual_name = error.actual if isinstance(error, NameMismatchError) else ""
            retry_delay_s = LASTING_RETRY_S if self.refuses and not self.other_cookie else RETRY_S
            self.retry_at = self._options.clock() + retry_delay_s
            await self.close()
            if self.other_cookie:
                self._port_at_rejection = await self._port_from_epmd()
        return False

    @property
    def transport(self) -> Transport:
        return self._options.transport

    def use_address_of(self, alias: ErlangNode) -> None:
        """Connect in future at the address at which this node responded in place of `alias`."""
        transport = alias.transport.with_alias(self.name, alias.name)
        self._options, self.retry_at = replace(self._options, transport=transport), 0.0

    async def _port_from_epmd(self) -> int:
        return await registered_port(self.name, self._options.epmd, self._options.transport)

    async def read_boot_progress(self, peer: NodeId) -> BootProgress | None:
        """Read the boot progress of a node that this node is connected to. Return None on failure."""
        try:
            (response,) = await self.call([remote_calls.relayed_boot_progress_call(peer)])
        except ErlangError:
            return None
        return parse_boot_progress(response)

    async def close(self) -> None:
        """Remove the inspector from any hash ring that has added it, and disconnect."""
        try:
            if self._link is not None and not self.stuck and not self.joined_ring:
                with suppress(ErlangError, TimeoutError):
                    async with asyncio.timeout(WITHIN_S):
                        await self._ring_guard.discover_rings()
                        await self._ring_guard.ensure_not_in_rings()
        finally:
            await self._disconnect()

    async def _disconnect(self) -> None:
        link, self._link = self._link, None
        await self._reader.stop_process_scan()
        if link is not None:
            await link.close()

    async def _open_link(
        self, identities: Iterable[CallerIdentity]
    ) -> tuple[ErlangLink, CallerIdentity] | None:
        """Connect with the first identity whose name is free. Return None if all are in use."""
        options, aborted = self._options, 0
        for identity in identities:
            try:
                link = await connect(
                    self.name,
                    options.epmd,
                    identity,
                    options.cookie,
                    options.rng,
                    options.transport,
                    self.boot.raise_if_booting,
                )
            except (NameInUseError, NodeAtCapacityError):
                aborted += 1
                if aborted > ABORTED_HANDSHAKES_MAX:
                    raise
            else:
                if link is not None:
                    return link, identity
        return None

    async def _try_connect(self, identity: CallerIdentity | None) -> bool:
        pool = repeat(identity) if identity else self._identities
        if not identity and self._ring_guard.inspector:
            # Keep the name, so that the guard can remove it if an earlier connection could not.
            pool = chain([CallerIdentity(self._ring_guard.inspector, next(pool).creation)], pool)
        with log_connections(self.connection_log):
            opened = await self._open_link(islice(pool, POOL_SIZE + ABORTED_HANDSHAKES_MAX))
        if opened is None:
            return False
        link, link_identity = opened
        self.connection += 1
        self._link, self.responses, self._has_evaluated = link, NodeResponses(), False
        self._reader = NodeReader(self.name, self.responses, self.call, self._options.clock)
        self.address, self.creation = Address(link.address), link.creation
        self._ring_guard = HashRingJoinGuard(self.name, link_identity.name, self.call)
        await self._stay_out_of_hash_rings()
        await self._reader.read_static_info()
        return True

    async def _stay_out_of_hash_rings(self) -> None:
        """Make the first requests of a connection, which keep it out of the node's hash rings."""
        registered, *usage = await self.call([remote_calls.REGISTERED, *USAGE_CALLS])
        self.responses.usage = parse_usage(usage, 0)
        self._ring_guard.record_ring_names(registered)
        await self._ring_guard.ensure_not_in_rings()
        await self._ring_guard.leave_rings_on_disconnect()
        if self.boot.is_awaiting_boot:
            (progress,) = await self.call([remote_calls.READ_BOOT])
            self.boot.confirm_boot_finished(parse_boot_progress(progress))

    async def call(
        self, requests: list[RemoteCall], timeout_s: float = WITHIN_S
    ) -> list[CallResult]:
        """Send the calls and return their responses in order. Raises ErlangError on failure."""
        if self._link is None:
            raise ErlangError(f"masterless disconnected from {self.name}", "closed")
        if any((request.module, request.function) == EVALUATE[:2] for request in requests):
            if self._is_atom_table_nearly_full:
                return [NO_ANSWER] * len(requests)
            self._has_evaluated = True
        responses = await self._link.call(requests, timeout_s)
        calls = [
            f"{request.module.removeprefix('Elixir.')}:{request.function}" for request in requests
        ]
        results = zip(calls, responses, strict=True)
        self.responses.unread.difference_update(calls)
        self.responses.unread.update(call for call, response in results if response is UNREAD)
        return responses

    @property
    def _is_atom_table_nearly_full(self) -> bool:
        """Whether to avoid evaluating programs on the node, because the modules that they load
        could fill its atom table.
        """
        return not self._has_evaluated and is_low_on_atoms(self.responses.usage)

    @property
    def is_first_scan_running(self) -> bool:
        """Whether the first scan of the node's processes is in progress."""
        return self._reader.is_first_scan_running

    async def _poll_peers(self) -> None:
        """Ask the node which peers it is connected to. Also refresh any other data whose polling
        interval has elapsed.
        """
        load_due = self._reader.is_due("load", LOAD_EVERY_S)
        if load_due:
            await self._check_not_in_hash_ring()
        requests = [remote_calls.NODES]
        if load_due:
            requests += [remote_calls.KNOWN, remote_calls.CONNECTED, remote_calls.MEMORY]
            requests.append(remote_calls.system_info_call("process_count"))
            requests.append(remote_calls.CONNECTION_IDS)
        started_at = self._options.clock()
        responses = await self.call(requests)
        self.response_times_s.append(self._options.clock() - started_at)
        previous = self.listing or ConnectedNodes(frozenset())
        disconnected, hidden = previous.disconnected, previous.hidden
        if load_due:
            connected = node_names(responses[2])
            disconnected = node_names(responses[1]) - connected - {self.name}
            hidden = connected - node_names(responses[0])
            self.responses.memory = parse_bytes_by_category(responses[3])
            self.responses.processes = as_integer(responses[4], -1)
            self.responses.connection_ids = parse_connection_ids(responses[5])
        # A missing response doesn't mean that the node has no connections.
        if not isinstance(responses[0], list):
            raise ErlangError(f"{self.name} does not report its connected nodes")
        self.listing = ConnectedNodes(
            node_names(responses[0]), disconnected, self._reader.connects_all, hidden
        )
        if self.first_peers is None:
            self.first_peers = self.listing.nodes
        self.fresh = True
        # Request the run queue separately, or it would count the inspector's other calls.
        if load_due:
            self.responses.run_queue = as_integer(
                (await self.call([remote_calls.RUN_QUEUE]))[0], -1
            )
            await self._reader.read_limits_and_locks()
        self._reader.record_if_check_skipped(
            "the applications and processes",
            not self._is_atom_table_nearly_full,
            "reading them could fill the atom table",
        )
        if not self._is_atom_table_nearly_full:
            await self._read_application_state(load_due)

    async def _read_application_state(self, with_mnesia: bool) -> None:
        """Refresh the data about applications, registered names, Mnesia and processes. Each kind of
        data is read only if it is due.
        """
        if (
            self._reader.is_due("applications", APPLICATIONS_EVERY_S)
            and not await self._is_stopping()
        ):
            await self._reader.read_applications(self._stopped)
            await self._reader.read_tick_time()
        if self._reader.is_due("rest", SLOW_POLL_EVERY_S):
            await self._reader.read_registries(self._ring_guard.record_ring_names)
        if with_mnesia:
            await self._reader.read_mnesia()
        self._reader.start_process_scan()

    async def _is_stopping(self) -> bool:
        """Return whether the node is shutting down.

        During a shutdown, the node's application controller doesn't handle calls. This check
        prevents such a node from being mistaken for a hung node.
        """
        (response,) = await self.call([remote_calls.eval_program_call(INIT_STATUS, [])])
        status: object = response
        match status:
            case ("value", (("stopping", _),), _):
                return True
            case ("value", (("started", _),), _):
                self.boot.has_booted = True
                return False
            case _:
                return False

    async def _check_not_in_hash_ring(self) -> None:
        """Check that no libring hash ring has added this client as a member.

        The check must be repeated, because a ring that starts later adds all connected nodes.
        """
        if "libring" in self.responses.applications or not self.boot.has_booted:
            await self._ring_guard.discover_rings()
        await self._ring_guard.ensure_not_in_rings()
