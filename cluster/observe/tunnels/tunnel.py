"""The base class of the routes, which checks a route separately from the nodes behind it.

A command runs several event loops in turn, and also connects from threads. A tunnel therefore has a
thread and an event loop of its own, on which all methods with a leading underscore run.

A route that breaks looks like the failure of every node. Before a source reports that a node has
failed, it calls `check_health`. If the check fails, the tunnel tries to restore the route until it
works.
"""

from __future__ import annotations

import asyncio
import errno
import os
import socket
from collections.abc import Coroutine
from concurrent.futures import Future
from math import inf
from threading import Thread
from time import monotonic
from typing import Any, Final, NamedTuple, TypeVar

from cluster.client.network.connections import open_direct_socket
from cluster.client.network.routing import RouteBlockedError
from cluster.observe.tunnels.logins import LoginSchedule
from cluster.observe.tunnels.options import AddressMap, HostPort
from cluster.runtime.tasks import TaskSet

T = TypeVar("T")

RESTORE_EVERY_S: Final = 1.0
"""Seconds between two attempts to restore a route. `LoginSchedule` limits those that log in."""
RESTORE_TIMEOUT_S: Final = 12.0
UNSTEADY_S: Final = 2.5
"""Seconds that the adapters need to reconnect after the route has interrupted a connection."""
EARLY_CLOSE_S: Final = 0.15
"""Seconds within which a forwarded port is expected to close a connection that its node refuses."""
DOUBTS_MAX: Final = 256
CANCEL_AGAIN_S: Final = 2.5
"""Seconds after which a task is cancelled again, because `wait_for` can swallow a cancellation."""


class RouteError(RouteBlockedError):
    """An error of the route itself, which says nothing about the nodes."""

    def __init__(self, detail: str, *, retryable: bool = True) -> None:
        super().__init__(-1, detail)  # Like the resolver's errors, it has no system error number.
        self.detail = detail
        self.retry = retryable
        """Whether another attempt is allowed. Repeating a rejected login can lock the account."""


class TunnelWarning(NamedTuple):
    """The reason why a failed connection doesn't prove that its node is down."""

    text: str
    blocked: bool = False
    """Whether the route certainly caused the failure, as opposed to either the route or the node."""


class Tunnel:
    """A route that maps addresses and then connects directly. Subclasses connect in other ways."""

    checks_itself = False
    """Whether the route checks itself periodically, so that silent nodes need no further check."""

    def __init__(self, address_map: AddressMap, name: str = "the route") -> None:
        self.name = name
        """A noun phrase for messages, such as "the SSH connection to bastion"."""
        self.failure: RouteError | None = None
        """The reason why the route doesn't work now, or None if it does."""
        self.doubts: dict[HostPort, TunnelWarning] = {}
        """The doubts about the addresses whose latest connection failed."""
        self.maps_addresses = bool(address_map)
        self.unused_mappings = set(address_map)
        """The announced addresses whose mapping has not applied to any connection yet."""
        self._mapped = address_map
        self._tested_ports: set[HostPort] = set()
        """The mapped ports that have kept a connection open since a node last failed."""
        self._logins = LoginSchedule()
        self._interrupted_at = -inf
        self._loop = asyncio.new_event_loop()
        self._thread = Thread(target=self._loop.run_forever, name="route", daemon=True)
        self._tasks = TaskSet()
        self._checking: asyncio.Task[None] | None = None

    # --- Methods that a subclass provides ----------------------------------------------------------

    async def _establish(self) -> None:
        """Set up the route for the first time, with prompts if necessary. Raises RouteError."""
        await self._probe()

    async def _probe(self) -> None:
        """Check the route without involving a node. Raises RouteError."""

    async def _reconnect(self) -> None:
        """Try once to make a failed route work, without prompts. Raises RouteError."""
        await self._probe()

    async def _dial(self, target: HostPort) -> socket.socket:
        """Connect to an address at the far end of the route."""
        return await open_direct_socket(target.host, target.port or 0)

    # --- The interface for other threads -----------------------------------------------------------

    def open(self, timeout_s: float | None = None) -> None:
        """Set up the route, and return when it works or `failure` is set."""
        self._thread.start()
        self._submit(self._run_and_record_failure(self._establish_within(timeout_s))).result()

    def close(self) -> None:
        """Stop the route's programs and its thread."""
        if self._thread.is_alive():
            self._submit(self._cancel_tasks()).result()
            self._loop.call_soon_threadsafe(self._loop.stop)
            self._thread.join()
        self._loop.close()

    def connect(self, host: str, port: int) -> Future[socket.socket]:
        """Start to connect to an announced address."""
        return self._submit(self._connect(HostPort(host, port)))

    def check_health(self) -> Future[None]:
        """Start to check the route. The result is in `failure` when the future is done."""
        return self._submit(self._check_health())

    def canonical_host(self, host: str) -> str:
        """Return the IP address of a host if the route knows it, and otherwise the host."""
        return host

    @property
    def is_stable(self) -> bool:
        """Whether the route has worked for long enough that a failed connection is due to its node."""
        return self.failure is None and monotonic() - self._interrupted_at > UNSTEADY_S

    # --- The tunnel's own thread -------------------------------------------------------------------

    def _submit(self, coroutine: Coroutine[Any, Any, T]) -> Future[T]:
        return asyncio.run_coroutine_threadsafe(coroutine, self._loop)

    async def _establish_within(self, timeout_s: float | None) -> None:
        try:
            await asyncio.wait_for(self._establish(), timeout_s)
        except TimeoutError:
            raise RouteError(f"it was not ready within {timeout_s:g} s") from None
        finally:
            self._logins.try_start(monotonic())

    def _check_login_allowed(self) -> None:
        """Raise the current failure if it forbids another login, or if it is too early for one."""
        failure = self.failure
        if failure is not None and not (failure.retry and self._logins.try_start(monotonic())):
            raise RouteError(failure.detail, retryable=failure.retry)

    async def _connect(self, announced: HostPort) -> socket.socket:
        if self.failure is not None:
            raise RouteError(self.failure.detail)
        mapped_address = HostPort(announced.host.lower(), announced.port)
        if mapped_address not in self._mapped:
            mapped_address = HostPort(mapped_address.host)
        self.unused_mappings.discard(mapped_address)
        local = self._mapped.get(mapped_address)
        target = HostPort(local.host, local.port or announced.port) if local else announced
        try:
            sock = await self._dial(target)
            if local and target not in self._tested_ports:
                await self._refuse_if_closed_at_once(sock)
                self._tested_ports.add(target)
        except ConnectionRefusedError:
            if local:
                closed = f"{target}, to which {announced} is mapped, refuses connections"
                self._record_warning(
                    target, f"{closed}, so either the node is down or the port is closed"
                )
            raise
        except OSError:
            if local and target not in self.doubts:
                unreachable = f"{target}, to which {announced} is mapped, is unreachable"
                self._record_warning(
                    target, f"{unreachable}, so either its host is down or the mapping is wrong"
                )
            raise
        self.doubts.pop(target, None)
        return sock

    async def _refuse_if_closed_at_once(self, sock: socket.socket) -> None:
        """Raise ConnectionRefusedError if a forwarder, such as `ssh -L` or Docker's proxy, closes a
        new connection. It accepts every connection, and only then tries the node.
        """
        try:
            await asyncio.sleep(EARLY_CLOSE_S)
            is_open = bool(sock.recv(1, socket.MSG_PEEK))
        except BlockingIOError:
            is_open = True
        except OSError:
            is_open = False
        except asyncio.CancelledError:
            sock.close()
            raise
        if not is_open:
            sock.close()
            raise OSError(errno.ECONNREFUSED, os.strerror(errno.ECONNREFUSED))

    def _record_warning(
        self, target: HostPort, text: str, *, tunnel_at_fault: bool = False
    ) -> None:
        if len(self.doubts) < DOUBTS_MAX:
            self.doubts[target] = TunnelWarning(text, tunnel_at_fault)

    def _record_interruption(self) -> None:
        """Record that the route has just made a connection fail."""
        self._interrupted_at = monotonic()

    async def _check_health(self) -> None:
        self._tested_ports.clear()
        if self.failure is None:
            if self._checking is None or self._checking.done():
                self._checking = self._tasks.spawn(self._run_and_record_failure(self._probe()))
            await asyncio.shield(self._checking)

    async def _run_and_record_failure(self, step: Coroutine[Any, Any, None]) -> None:
        try:
            await step
        except RouteError as error:
            self._fail(error)

    def _fail(self, error: RouteError) -> None:
        if self.failure is None:
            self.failure = error
            self._tasks.spawn(self._reconnect_until_restored())

    async def _reconnect_until_restored(self) -> None:
        while True:
            try:
                async with asyncio.timeout(RESTORE_TIMEOUT_S):
                    await self._reconnect()
                break
            except RouteError as error:
                self.failure = error if self.failure and self.failure.retry else self.failure
            except TimeoutError:
                pass
            await asyncio.sleep(RESTORE_EVERY_S)
        self._record_interruption()
        self.doubts.clear()
        self.failure = None

    async def _cancel_tasks(self) -> None:
        """Cancel the tunnel's own tasks, and then any tasks that they have left behind.

        The order matters while a program is starting. If the tasks that start it and connect its
        pipes were cancelled, those pipes would never close.
        """
        while remaining := asyncio.all_tasks() - {asyncio.current_task()}:
            tasks = remaining & self._tasks or remaining
            for task in tasks:
                task.cancel()
            ended = asyncio.gather(*tasks, return_exceptions=True)
            await asyncio.wait([ended], timeout=CANCEL_AGAIN_S)
