"""Decides which nodes of an external cluster to poll, and when.

The poller keeps one `Endpoint` for each address that the user listed or that a node announced. It
has no code for a specific system, and asks an `EnginePlugin` for everything that depends on one.

Each endpoint has at most one pending request, so a hung node doesn't delay other nodes. A poll waits
briefly for its requests, and a later poll collects those that take longer.

The poller has two speeds. While nothing changes, it polls at the slow interval, and can limit each
poll to a sample of the nodes. A changed reply, a failed request or a closed connection starts a
period in which it polls all nodes at the fast interval.

Every node describes every other node, so the size of all replies grows with the square of the
cluster size. In a large cluster, only some endpoints are therefore primary. The others are
secondary: a few of them are polled each time, and they keep no connection open.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import chain
from math import inf
from typing import Final, Generic, NamedTuple, Protocol, TypeVar

from msgspec import Struct

from cluster.client.network.connection_log import ConnectionLog, log_connections
from cluster.client.network.connections import open_socket
from cluster.client.network.routing import canonical_host
from cluster.observe.polling.errors import PollError
from cluster.observe.polling.latency import RESPONSE_TIMES_MAX
from cluster.runtime.network.addresses import split_host_port
from cluster.runtime.tasks import cancel_and_wait
from cluster.values.members import Address

Reply = TypeVar("Reply")
Reply_co = TypeVar("Reply_co", covariant=True)

ENDPOINTS_MAX: Final = 2_000
"""Maximum number of endpoints. Further nodes are not discovered."""
LARGE_CLUSTER_PRIMARIES: Final = 16
"""Number of primary endpoints in a cluster that exceeds `Schedule.view_entries_max`."""
LATE_MEMORY_S: Final = 15.0
"""Seconds for which a node gets `Schedule.late_timeout_s` after it responded late."""
LOOPBACK: Final = ("127.", "localhost:", "[::1]:")
"""Prefixes of loopback addresses, which refer to a different host on each machine."""
HasChanged = bool


class Schedule(Struct, frozen=True, kw_only=True):
    """The intervals, timeouts and limits with which one system is polled."""

    fast_s: float = 0.25
    """Seconds between polls after a change."""
    slow_s: float = 0.5
    """Seconds between polls while nothing changes."""
    refresh_s: float = 0.0
    """Seconds between two requests to the same node while nothing changes. If this is longer than
    `slow_s`, the nodes take turns.
    """
    fast_for_s: float = 5.0
    """Seconds for which polling stays fast after the last change."""
    patience_s: float = 0.25
    """Seconds that each poll after the first waits for its requests."""
    overdue_s: float = 1.5
    """Seconds after which a node with a pending request counts as unresponsive."""
    timeout_s: float = 1.5
    """Timeout of one `fetch`, in seconds."""
    first_timeout_s: float = 5.0
    """Replaces `timeout_s` for a node that has never responded."""
    late_timeout_s: float = 4.0
    """Replaces `overdue_s` and `timeout_s` for a node that recently responded late, so that a slow
    node isn't reported as hung.
    """
    retry_s: float = 0.5
    """Seconds before a failed node is polled again. The delay doubles while nothing changes."""
    retry_max_s: float = 4.0
    discovery_rounds: int = 3
    """Rounds of requests in one poll: the known nodes, their new peers, and the peers of those."""
    concurrency: int = 64
    """Maximum number of nodes that are polled at the same time."""
    view_entries_max: int = 16_384
    """All endpoints are primary if the square of their number is at most this."""
    secondaries_per_poll: int = 0
    """Number of secondary endpoints in each poll after the first, which includes all of them. With
    0, secondary endpoints are never polled.
    """


class SlowQueryError(PollError):
    """A node responds, but hasn't finished one query. The poller keeps the connection open, so that
    the next `fetch` can wait for the same query instead of repeating it.
    """


class Peer(NamedTuple):
    """A cluster member that a node lists in its reply."""

    id: str
    addresses: tuple[Address, ...]
    """The addresses at which the member might accept clients, in the order in which to try them."""


class NodeClient(Protocol[Reply_co]):
    """The connection to one node."""

    async def fetch(self) -> Reply_co:
        """Poll the node once. The poller applies the timeout and classifies any exception."""
        ...

    async def close(self) -> None:
        """Close the connection. The poller can call `fetch` again afterwards."""
        ...


class Endpoint(Generic[Reply]):
    """The polling state of one node."""

    def __init__(
        self, addresses: Sequence[Address], on_change: Callable[[], None], *, is_seed: bool
    ) -> None:
        self.addresses = addresses
        self.address = addresses[0]
        """The address that is polled. It moves through `addresses` until the node responds."""
        self.listed = is_seed
        """Whether the user specified the address."""
        self.primary = is_seed
        self.id = ""
        """The node's ID according to its last reply, or else according to its peers."""
        self.reply: Reply | None = None
        """The last reply, which remains after a failure. None if the node has never responded."""
        self.error: PollError | None = None
        """The reason why the node isn't responding, or None."""
        self.failures = 0
        """Number of consecutive failed requests."""
        self.connected = False
        """Whether the node has ever accepted a connection. Only some clients report this."""
        self.connection_log = ConnectionLog()
        self.response_times_s: deque[float] = deque(maxlen=RESPONSE_TIMES_MAX)
        """Seconds until the node responded in each recent poll."""
        self.report_change = on_change
        """A function that starts fast polling at once. A client calls it when its idle connection
        closes, or when the node pushes an event.
        """
        self._client: NodeClient[Reply] | None = None
        self._fingerprint: object = None
        self._task: asyncio.Task[Reply | PollError] | None = None
        self._timeout: asyncio.Timeout | None = None
        self._started_at = inf
        """Start time of the pending request. Infinite if it is queued or partly answered."""
        self._polled_at = -inf
        self._failed_at = -inf
        self._late_at = -inf
        self._backoff = 1.0
        """The factor by which the delay before the next retry is multiplied."""

    @property
    def has_pending_request(self) -> bool:
        """Whether a request is in progress."""
        return self._task is not None

    def extend_timeout(self, seconds: float) -> None:
        """Record that the node is responding, and reset the timeout of the current `fetch` call to
        `seconds` from now.
        """
        if self._timeout is not None:
            self._record_response_time()
            self._started_at = inf
            self._timeout.reschedule(asyncio.get_running_loop().time() + seconds)

    def _record_response_time(self) -> None:
        """Record the first response of a poll. The rest of the work can differ between nodes."""
        if self._started_at != inf:
            self.response_times_s.append(_now_s() - self._started_at)

    def discard_client(self) -> None:
        """Poll a failed node again with a new client, even if its error forbids a retry. The old
        client was closed when its request failed.
        """
        if not self.has_pending_request:
            self._client = None

    def move_to_queue_front(self) -> None:
        """Move the endpoint to the front of the round-robin polling queue."""
        self._polled_at = -inf


class EnginePlugin(Protocol[Reply]):
    """The operations that the poller needs from the adapter of a system."""

    def connect(self, endpoint: Endpoint[Reply]) -> NodeClient[Reply]: ...

    def identify(self, reply: Reply) -> str: ...

    def peers(self, reply: Reply) -> Iterable[Peer]: ...

    def fingerprint(self, reply: Reply) -> object: ...

    def classify(self, endpoint: Endpoint[Reply], error: Exception) -> PollError: ...


class Poller(Generic[Reply]):
    """Polls the nodes of one cluster, and discovers further nodes from their replies."""

    def __init__(
        self, plugin: EnginePlugin[Reply], addresses: Iterable[Address], schedule: Schedule
    ) -> None:
        self.schedule = schedule
        self.endpoints: list[Endpoint[Reply]] = [
            Endpoint([address], self.start_fast_polling_now, is_seed=True)
            for address in dict.fromkeys(addresses)
        ]
        self.polls = 0
        """Number of completed polls."""
        self.changed = False
        """Whether a fingerprint or the kind of an error changed in the last poll."""
        self.sampling = False
        """Whether the current or last poll is a slow one that has found no change."""
        self._plugin = plugin
        self._slots = asyncio.Semaphore(schedule.concurrency)
        self._announced: dict[str, set[tuple[Address, ...]]] = {}
        """The announcements that discovery has handled, by member ID."""
        self._woken = asyncio.Event()
        self._began_at = -inf
        self._fast_until = -inf
        self._sample_next = self._include_all = False
        self._turns = 0.0
        """The fraction of a node by which earlier samples were too small."""
        self._retired: list[Endpoint[Reply]] = []

    # --- Pace --------------------------------------------------------------------------------------

    def extend_fast_polling(self, seconds: float | None = None) -> None:
        """Keep polling at the fast interval for at least `seconds` (default:
        `Schedule.fast_for_s`).
        """
        seconds = self.schedule.fast_for_s if seconds is None else seconds
        self._fast_until = max(self._fast_until, _now_s() + seconds)

    @property
    def is_polling_slowly(self) -> bool:
        """Return whether the next poll runs at the slow interval."""
        return self._sample_next

    def poll_all_primaries_next(self) -> None:
        """Make the next poll include all primary nodes, even if they are currently polled in
        round-robin order.
        """
        self._include_all = True

    def start_fast_polling_now(self) -> None:
        """Start fast polling without waiting for the end of the slow interval."""
        self.extend_fast_polling()
        self._woken.set()

    async def wait_until_due(self) -> None:
        """Wait until the next poll is due.

        If you call `poll` without calling this method first, the poll includes all primary nodes.
        """
        self._woken.clear()
        if _now_s() >= self._fast_until:
            with suppress(TimeoutError):
                async with asyncio.timeout_at(self._began_at + self.schedule.slow_s):
                    await self._woken.wait()
        await asyncio.sleep(max(0.0, self._began_at + self.schedule.fast_s - _now_s()))
        self._sample_next = _now_s() >= self._fast_until

    # --- Polling -----------------------------------------------------------------------------------

    async def poll_due_endpoints(self) -> list[Endpoint[Reply]]:
        """Poll the nodes that are due, and return those that sent a new reply."""
        await self._close_endpoints(self._retired)
        self._began_at, self.changed = _now_s(), False
        self.sampling, self._sample_next = self._sample_next, False
        responded: set[Endpoint[Reply]] = set()
        if self.sampling:
            sample = self._select_slow_poll_endpoints()
            others = [
                e for e in self.endpoints if self._include_all and e.primary and e not in sample
            ]
            turns = {e: e._polled_at for e in others if self._is_due(e)}
            await self._poll_and_discover(
                [*sample, *turns, *self._secondary_endpoints()], responded
            )
            # A node that was polled out of turn keeps its turn, so that its metrics stay regular.
            for endpoint, polled_at in turns.items():
                endpoint._polled_at = polled_at
            self.sampling = not self.changed
        if not self.sampling:
            # After a change, the sampled nodes are polled again, so that all replies are as recent.
            polled: set[Endpoint[Reply]] = set()
            for number in range(self.schedule.discovery_rounds):
                due = [e for e in self.endpoints if e.primary]
                due += self._secondary_endpoints() if not (number and self.polls) else []
                due = [e for e in due if self._is_due(e) and (e not in polled or e._backoff == 0)]
                if number and not due:
                    break
                polled.update(due)
                await self._poll_and_discover(due, responded)
        if self.changed and self.polls:
            self.extend_fast_polling()
        self.polls, self._include_all = self.polls + 1, False
        return [e for e in self.endpoints if e in responded and e.error is None]

    def _is_due(self, endpoint: Endpoint[Reply]) -> bool:
        if endpoint.has_pending_request:
            return False
        if endpoint.error is None:
            return True
        if _now_s() < self._fast_until:
            endpoint._backoff = min(endpoint._backoff, 1.0)
        delay_s = min(self.schedule.retry_s * endpoint._backoff, self.schedule.retry_max_s)
        may_retry = endpoint.error.retry or endpoint._client is None or _is_locked_out(endpoint)
        return may_retry and _now_s() >= endpoint._failed_at + delay_s

    def _select_slow_poll_endpoints(self) -> list[Endpoint[Reply]]:
        """Select the nodes for a poll at the slow interval.

        Return the working nodes that are next in round-robin order, and the failed nodes that are
        due for a retry.
        """
        schedule = self.schedule
        due = [e for e in self.endpoints if e.primary and self._is_due(e)]
        working = sorted((e for e in due if e.error is None), key=lambda e: e._polled_at)
        share = schedule.slow_s / max(schedule.refresh_s, schedule.slow_s)
        count, self._turns = divmod(self._turns + len(working) * share, 1)
        # If this process was delayed, the nodes that missed their turn don't wait any longer.
        missed_at = _now_s() - schedule.refresh_s - schedule.slow_s
        count = max(1, int(count), sum(e._polled_at < missed_at for e in working))
        return [*working[:count], *(e for e in due if e.error is not None)]

    def _secondary_endpoints(self) -> list[Endpoint[Reply]]:
        count = self.schedule.secondaries_per_poll
        due = [e for e in self.endpoints if count and not e.primary and self._is_due(e)]
        return sorted(due, key=lambda e: e._polled_at)[:count] if self.polls else due

    async def _poll_and_discover(
        self, due: list[Endpoint[Reply]], responded: set[Endpoint[Reply]]
    ) -> None:
        """Send requests, collect every finished request, and discover new nodes."""
        for endpoint in due:
            endpoint._polled_at, endpoint._started_at = _now_s(), inf
            endpoint._task = asyncio.create_task(self._fetch(endpoint), name=endpoint.address)
        if tasks := [e._task for e in due if e._task is not None]:
            if self.polls:
                await asyncio.wait(tasks, timeout=self.schedule.patience_s)
            else:
                await self._wait_for_first_replies(tasks)
        changed = False
        for endpoint in self.endpoints:
            task = endpoint._task
            if task is None:
                continue
            if not task.done():
                changed |= self._mark_if_overdue(endpoint)
                continue
            endpoint._task, result = None, task.result()
            if isinstance(result, PollError):
                changed |= self._record_failure(endpoint, result)
            else:
                changed |= self._record_reply(endpoint, result)
                responded.add(endpoint)
        if changed:
            self.changed = True
            self._sync_discovered_endpoints()
            self._promote_secondaries()

    async def _wait_for_first_replies(self, tasks: list[asyncio.Task[Reply | PollError]]) -> None:
        """Wait until the requests of the first poll have finished or are overdue.

        The wait is necessary because a one-shot command might poll only once. If no node has
        responded yet, keep waiting until at least one request finishes.
        """
        batches = -(-len(tasks) // self.schedule.concurrency)
        for _ in range(batches):
            done, pending = await asyncio.wait(tasks, timeout=self.schedule.timeout_s + 0.1)
            if not pending:
                return
            if not done and all(e.reply is None for e in self.endpoints):
                await asyncio.wait(pending, return_when=asyncio.FIRST_COMPLETED)

    async def _fetch(self, endpoint: Endpoint[Reply]) -> Reply | PollError:
        schedule = self.schedule
        async with self._slots:
            if endpoint.error is not None and _is_locked_out(endpoint):
                return await self._check_port(endpoint) or endpoint.error
            client = endpoint._client = endpoint._client or self._plugin.connect(endpoint)
            started_at = endpoint._started_at = _now_s()
            timeout_s = self._time_limit_s(endpoint, schedule.timeout_s)
            try:
                async with asyncio.timeout(
                    schedule.first_timeout_s if endpoint.reply is None else timeout_s
                ) as endpoint._timeout:
                    with log_connections(endpoint.connection_log):
                        reply = await client.fetch()
            except Exception as error:
                endpoint._timeout = None
                if not isinstance(error, SlowQueryError):
                    await client.close()
                if isinstance(error, PollError):
                    return error
                return self._plugin.classify(endpoint, error)
            endpoint._timeout = None
            endpoint._record_response_time()
            was_overdue = endpoint.error is not None and endpoint.error.kind == "timeout"
            if was_overdue or _now_s() - max(started_at, endpoint._started_at) > schedule.overdue_s:
                endpoint._late_at = _now_s()
            if not endpoint.primary:
                await client.close()
            return reply

    async def _check_port(self, endpoint: Endpoint[Reply]) -> PollError | None:
        """Return the error of a connection without a login, which shows that a node has stopped."""
        address = split_host_port(endpoint.address)
        assert address is not None
        try:
            async with asyncio.timeout(self.schedule.timeout_s):
                (await open_socket(*address)).close()
        except ConnectionRefusedError as error:
            return self._plugin.classify(endpoint, error)
        except OSError:
            pass  # Any other error could end, and the rejected login would then be repeated.
        return None

    def _time_limit_s(self, endpoint: Endpoint[Reply], default_s: float) -> float:
        was_late = _now_s() - endpoint._late_at < LATE_MEMORY_S
        # A slow node could otherwise miss every retry, because a new connection takes even longer.
        has_timed_out = endpoint.error is not None and endpoint.error.kind == "timeout"
        return self.schedule.late_timeout_s if was_late or has_timed_out else default_s

    def _mark_if_overdue(self, endpoint: Endpoint[Reply]) -> HasChanged:
        """Set a timeout error on an endpoint if its request is overdue.

        Return True if this call set the error, and False if the request isn't overdue or the
        endpoint already had an error.
        """
        limit_s = self._time_limit_s(endpoint, self.schedule.overdue_s)
        waited_s = _now_s() - endpoint._started_at
        if endpoint.error is not None:
            return False
        if waited_s <= limit_s:
            if waited_s > limit_s / 3:  # The node might have just been paused.
                self.extend_fast_polling(self.schedule.slow_s)
            return False
        endpoint.error = self._plugin.classify(endpoint, TimeoutError())
        return True

    def _record_reply(self, endpoint: Endpoint[Reply], reply: Reply) -> HasChanged:
        """Store a node's reply, and return whether the node's state has changed since the previous
        poll.
        """
        fingerprint = self._plugin.fingerprint(reply)
        is_new = endpoint.reply is None or endpoint.error is not None
        changed = is_new or fingerprint != endpoint._fingerprint
        endpoint.reply, endpoint._fingerprint = reply, fingerprint
        endpoint.id = self._plugin.identify(reply)
        endpoint.error, endpoint.failures, endpoint._backoff = None, 0, 1.0
        return changed

    def _record_failure(self, endpoint: Endpoint[Reply], error: PollError) -> HasChanged:
        """Store a node's error and schedule a retry. Return whether the node's error state has
        changed.
        """
        previous, endpoint.error = endpoint.error, error
        endpoint.failures += 1
        endpoint._failed_at = _now_s()
        endpoint._backoff = min(2 * endpoint._backoff, 64.0) if endpoint.failures > 1 else 1.0
        endpoint._backoff = endpoint._backoff or 1.0
        if previous is None and error.kind == "closed" and endpoint.reply is not None:
            endpoint._backoff = 0.0  # Reconnect at once, to see whether the node has exited.
        if endpoint.reply is None and len(endpoint.addresses) > 1 and error.retry:
            index = endpoint.failures % len(endpoint.addresses)
            endpoint.address, endpoint._client = endpoint.addresses[index], None
            if endpoint.failures < len(endpoint.addresses):
                endpoint._backoff = 0.0
            return previous is None
        return previous is None or previous.kind != error.kind

    # --- Discovery ---------------------------------------------------------------------------------

    def _sync_discovered_endpoints(self) -> None:
        """Add an endpoint for each newly discovered member, and remove the endpoints of failed
        nodes that no peer lists any longer.
        """
        self._identify_silent_seeds()
        by_address = {address: e for e in self.endpoints for address in e.addresses}
        ids = {e.id for e in self.endpoints}
        working = [e for e in self.endpoints if e.error is None and e.reply is not None]
        working_ids = {e.id for e in working}
        listed: dict[str, set[Address]] = {}
        for source in working:
            for peer in self._plugin.peers(source.reply) if source.reply is not None else ():
                listed.setdefault(peer.id, set()).update(peer.addresses)
                handled = self._announced.get(peer.id, ())
                if peer.addresses in handled or (handled and peer.id in working_ids):
                    continue
                addresses = _usable_addresses(peer, source.address)
                if not addresses or len(self.endpoints) >= ENDPOINTS_MAX:
                    continue
                self._announced.setdefault(peer.id, set()).add(peer.addresses)
                endpoint = next((by_address[a] for a in addresses if a in by_address), None)
                # The user can list a member by an address that it doesn't announce.
                if endpoint is None and (handled or peer.id not in ids):
                    endpoint = Endpoint[Reply](
                        addresses, self.start_fast_polling_now, is_seed=False
                    )
                    self.endpoints.append(endpoint)
                    by_address |= dict.fromkeys(addresses, endpoint)
                if endpoint is not None and endpoint.reply is None:
                    endpoint.id = peer.id
        if listed:
            self.stop_polling(
                e for e in self.endpoints if e.error is not None and _has_left_or_moved(e, listed)
            )
            self._announced = {id_: seen for id_, seen in self._announced.items() if id_ in listed}

    def _identify_silent_seeds(self) -> None:
        """Match the listed nodes that have never responded to the members that announce another
        name of the same host, such as the IP address of a pod.
        """
        unknown = {_canonical(e.address): e for e in self.endpoints if e.listed and not e.id}
        if not unknown:
            return
        member_at: dict[Address, str] = {}
        for source in self.endpoints:
            if source.error is None and source.reply is not None:
                for peer in self._plugin.peers(source.reply):
                    member_at |= dict.fromkeys(peer.addresses, peer.id)
        for address, member_id in member_at.items():
            if endpoint := unknown.get(_canonical(address)):
                endpoint.id = member_id

    def intended_and_reached_endpoints(
        self,
    ) -> Iterator[tuple[Endpoint[Reply], Endpoint[Reply]]]:
        """Yield each member without an endpoint whose announced address leads to another node. The
        pair has an unpolled endpoint for the member, and the endpoint of that node.
        """
        working = {e.address: e for e in self.endpoints if e.reply is not None and e.error is None}
        for id_ in sorted(self._announced.keys() - {e.id for e in self.endpoints}):
            if addresses := sorted(working.keys() & {*chain(*self._announced[id_])}):
                member = Endpoint[Reply](addresses, self.start_fast_polling_now, is_seed=False)
                member.id = id_
                yield member, working[member.address]

    def stop_polling(self, endpoints: Iterable[Endpoint[Reply]]) -> None:
        """Stop polling former members. Addresses that the user listed are always polled."""
        dropped = {endpoint for endpoint in endpoints if not endpoint.listed}
        if dropped:
            self.endpoints = [e for e in self.endpoints if e not in dropped]
            self._retired += dropped
            # Another member might have announced one of these addresses.
            addresses = {address for endpoint in dropped for address in endpoint.addresses}
            for seen in self._announced.values():
                seen -= {entry for entry in seen if not addresses.isdisjoint(entry)}

    def _promote_secondaries(self) -> None:
        """Promote secondary endpoints to primary until there are enough working primary endpoints."""
        size = len(self.endpoints)
        wanted = size if size**2 <= self.schedule.view_entries_max else LARGE_CLUSTER_PRIMARIES
        primaries = [e for e in self.endpoints if e.primary]
        working = sum(e.error is None for e in primaries)
        missing = min(wanted - working, 2 * wanted - len(primaries) if working else wanted)
        candidates = [e for e in self.endpoints if not e.primary and e.error is None]
        for endpoint in candidates[: max(0, missing)]:
            endpoint.primary = True

    async def close(self) -> None:
        """Cancel all requests and close all connections."""
        await self._close_endpoints([*self._retired, *self.endpoints])

    async def _close_endpoints(self, endpoints: list[Endpoint[Reply]]) -> None:
        self._retired = []
        if not endpoints:
            return
        tasks = [e._task for e in endpoints if e._task is not None]
        for endpoint in endpoints:
            endpoint._task = None
        await cancel_and_wait(*tasks)
        await asyncio.gather(*(e._client.close() for e in endpoints if e._client is not None))


def _now_s() -> float:
    return asyncio.get_running_loop().time()


def _canonical(address: Address) -> tuple[str, str]:
    host, _, port = address.rpartition(":")
    return canonical_host(host.strip("[]")), port


def _is_locked_out(endpoint: Endpoint[Reply]) -> bool:
    """Return whether a node that used to respond has rejected a login, which must not be repeated."""
    error = endpoint.error
    is_rejected = error is not None and error.kind == "auth" and not error.retry
    return is_rejected and endpoint.reply is not None and endpoint._client is not None


def _has_left_or_moved(
    endpoint: Endpoint[Reply], addresses_by_id: Mapping[str, set[Address]]
) -> bool:
    """Return whether the endpoint of a failed node is obsolete.

    An endpoint is obsolete if the node is not a member. It is also obsolete if it has never
    responded and the node is now listed only at other addresses.
    """
    if endpoint.id not in addresses_by_id:
        return True
    return endpoint.reply is None and addresses_by_id[endpoint.id].isdisjoint(endpoint.addresses)


def _usable_addresses(peer: Peer, reporter_address: Address) -> list[Address]:
    """Return the addresses at which a peer can be polled.

    Loopback addresses are omitted unless `reporter_address`, the node that reported the peer, is itself at a
    loopback address.
    """
    is_local = reporter_address.startswith(LOOPBACK)
    return [address for address in peer.addresses if is_local or not address.startswith(LOOPBACK)]
