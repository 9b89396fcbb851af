"""The route through the user's own `kubectl`, with one `port-forward` process for each pod and port.

A forward accepts every local connection, and exits if the port in the pod then refuses it. A new
forward is therefore tested with a connection of its own. After a failure, connections fail at once
with the same error until another forward has passed that test.

Each process runs the user's credential plugin, which can log in. The failed forwards therefore take
turns, and share the limit on logins with the route itself.
"""

from __future__ import annotations

import asyncio
import errno
import os
import socket
from collections import deque
from collections.abc import AsyncGenerator, Callable
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from math import inf
from time import monotonic
from typing import Final

from cluster.observe.tunnels.diagnostics import KubectlLogParser, forwarded_port
from cluster.observe.tunnels.logins import LoginSchedule
from cluster.observe.tunnels.options import AddressMap, HostPort, PodSelection
from cluster.observe.tunnels.pods import Pod, find_pod, parse_pods
from cluster.observe.tunnels.programs import login_printer_and_timeout, run_program
from cluster.observe.tunnels.tunnel import RouteError, Tunnel

LIST_EVERY_S: Final = 5.0
"""Seconds between two lists of the pods. A failed connection also causes a list."""
RETRY_S: Final = 1.0
"""Minimum seconds before an unknown host causes another list, and between two checks for a turn."""
LIST_TIMEOUT_S: Final = 5.0
"""Timeout of a list, in seconds, in addition to twice the duration of the previous list."""
FORWARD_TIMEOUT_S: Final = 15.0
REFUSAL_WAIT_S: Final = 1.0
"""Maximum seconds for which the test of a new forward waits for a refusal."""
SLOW_START_S: Final = 0.7
"""Seconds of waiting for a forward after which an adapter's timeout might have expired."""
STARTS_MAX: Final = 8
"""Maximum number of forwards that start at the same time."""
FORWARDS_MAX: Final = 256


class _PortForward:
    """The state of the forward to one port of one pod."""

    def __init__(self) -> None:
        self.task: asyncio.Task[None] | None = None
        self.port: int | None = None
        """The local port, while the forward works."""
        self.error: OSError | None = None
        self.decided = asyncio.Event()
        """Set while either `port` or `error` is."""
        self.logins = LoginSchedule()
        """The starts that didn't wait for a turn. They show whether a working forward flaps."""


class KubernetesTunnel(Tunnel):
    """A route to the pods that a label selector matches."""

    checks_itself = True

    def __init__(self, selection: PodSelection, address_map: AddressMap) -> None:
        super().__init__(
            address_map, f"the connection to Kubernetes namespace {selection.namespace}"
        )
        self.selection = selection
        self.pods: list[Pod] = []
        self._context = selection.context
        self._listed_at = -inf
        self._list_took_s = 0.0
        self._missing_hosts: deque[str] = deque(maxlen=FORWARDS_MAX)
        """The hosts without a running pod that have already caused an extra list."""
        self._forwards: dict[tuple[str, int], _PortForward] = {}
        """The forwards by the pod's UID and the port."""
        self._open_ports: set[int | None] = set()
        """The ports that some pod has opened on its loopback address."""
        self._starts = asyncio.Semaphore(STARTS_MAX)
        self._retries = asyncio.Lock()
        self._starting: dict[_PortForward, float] = {}
        """The time since which a connection has been waiting for each forward that is starting."""

    def pod_at(self, host: str) -> Pod | None:
        """Return the pod that has this IP address or DNS name."""
        return find_pod(self.pods, host, self.selection.namespace)

    def canonical_host(self, host: str) -> str:
        pod = self.pod_at(host)
        if pod is None:
            return host
        return pod.ips[0] if pod.ips else pod.name

    @property
    def is_stable(self) -> bool:
        return super().is_stable and not self._starting

    def _kubectl_command(self, *arguments: str) -> list[str]:
        context = [f"--context={self._context}"] if self._context else []
        return ["kubectl", *context, f"--namespace={self.selection.namespace}", *arguments]

    async def _establish(self) -> None:
        self._tasks.spawn(self._poll_pods_forever())
        # The user might switch to another cluster while this one is open.
        if self._context is None:
            command = ["kubectl", "config", "current-context"]
            async with run_program(command, lambda _line: None) as kubectl:
                await kubectl.exited.wait()
            self._context = os.fsdecode(bytes(kubectl.output)).strip() or None
        with login_printer_and_timeout() as (relay, timeout_s):
            await self._refresh_pods(timeout_s, relay)

    async def _probe(self) -> None:
        try:
            await self._refresh_pods(LIST_TIMEOUT_S + 2 * self._list_took_s)
        except RouteError:
            self._stop_forwards(
                keep_pod_uids=set()
            )  # Their connections might take minutes to recover.
            raise

    async def _reconnect(self) -> None:
        self._check_login_allowed()  # Each process runs the credential plugin.
        await self._probe()

    async def _poll_pods_forever(self) -> None:
        while True:
            await asyncio.sleep(LIST_EVERY_S)
            if self.pods:
                await self._check_health()

    async def _refresh_pods(
        self, timeout_s: float | None, show_message: Callable[[str], None] | None = None
    ) -> None:
        selector, started_at = self.selection.selector, monotonic()
        log = KubectlLogParser(show_message) if show_message else KubectlLogParser()
        command = self._kubectl_command("get", "pods", f"--selector={selector}", "--output=json")
        try:
            async with run_program(
                command, log.feed, interactive=show_message is not None
            ) as kubectl:
                await asyncio.wait_for(kubectl.exited.wait(), timeout_s)
            if kubectl.status != 0:
                raise RouteError(log.reason)
            pods = parse_pods(kubectl.output)
        except TimeoutError:
            raise RouteError(f"kubectl got no response within {timeout_s:.0f} s") from None
        except ValueError as error:
            raise RouteError(f"kubectl printed an invalid list of pods ({error})") from None
        if not self.pods and not any(pod.is_running for pod in pods):
            raise RouteError(f"no running pod matches the selector {selector}")
        self.pods, self._listed_at = pods, monotonic()
        self._list_took_s = min(self._listed_at - started_at, LIST_TIMEOUT_S)
        self._stop_forwards(keep_pod_uids={pod.metadata.uid for pod in pods if pod.is_running})

    def _stop_forwards(self, keep_pod_uids: set[str]) -> None:
        for key in [key for key in self._forwards if key[0] not in keep_pod_uids]:
            if task := self._forwards.pop(key).task:
                task.cancel()

    async def _dial(self, target: HostPort) -> socket.socket:
        pod = self.pod_at(target.host)
        is_known = (pod and pod.is_running) or target.host in self._missing_hosts
        if not is_known and monotonic() - self._listed_at > RETRY_S:
            self._missing_hosts.append(target.host)
            self._tasks.spawn(self._check_health())  # The pod might be new. The caller tries again.
        if pod is None:
            raise OSError(-1, f"no pod that matches {self.selection.selector} has this address")
        if not pod.is_running:
            raise OSError(-1, f"pod {pod.name} is {pod.status.phase}")
        key = pod.metadata.uid, target.port or 0
        if key not in self._forwards and len(self._forwards) >= FORWARDS_MAX:
            raise RouteError(f"more than {FORWARDS_MAX} ports would be forwarded")
        forward = self._forwards.setdefault(key, _PortForward())
        if forward.task is None or forward.task.done():
            forward.task = self._tasks.spawn(self._supervise_forward(forward, pod, target))
        if not forward.decided.is_set():
            self._starting.setdefault(forward, monotonic())
            await forward.decided.wait()
        if forward.port is None:
            error = forward.error or RouteError("the forward has ended")
            raise (
                RouteError(error.detail) if isinstance(error, RouteError) else OSError(*error.args)
            )
        return await super()._dial(HostPort("127.0.0.1", forward.port))

    async def _supervise_forward(self, forward: _PortForward, pod: Pod, target: HostPort) -> None:
        """Run one `kubectl port-forward` until it exits, and record the reason."""
        log = KubectlLogParser()
        try:
            await self._run_port_forward(forward, pod, target, log)
        except OSError as error:
            log.reason = error.strerror or "timed out"
        finally:
            worked, forward.port = forward.port is not None, None
            self._mark_startup_finished(forward)
        if log.refused.is_set():
            forward.error = OSError(errno.ECONNREFUSED, os.strerror(errno.ECONNREFUSED))
            self.doubts.pop(target, None)
            if target.port not in self._open_ports:
                refuses = f"pod {pod.name} refuses connections on its loopback address"
                causes = "either its server is down or it listens only on the pod's IP address"
                self._record_warning(target, f"{refuses}, so {causes}")
        elif worked and forward.logins.try_start(monotonic()):
            self._record_interruption()
            forward.decided.clear()  # The next connection waits for a new forward.
        else:
            if worked:
                self._record_interruption()
            forward.error = RouteError(f"cannot forward a port of pod {pod.name}")
            self._record_warning(
                target, f"{forward.error.detail} ({log.reason})", tunnel_at_fault=True
            )

    @asynccontextmanager
    async def _turn_to_start(self, forward: _PortForward) -> AsyncGenerator[None]:
        """Wait until a forward may start. A failed forward waits behind the other failed ones."""
        if forward.error is None:
            async with self._starts:
                yield
            return
        async with self._retries:
            while not self._logins.try_start(monotonic()):  # noqa: ASYNC110
                await asyncio.sleep(RETRY_S)
            yield

    async def _run_port_forward(
        self, forward: _PortForward, pod: Pod, target: HostPort, log: KubectlLogParser
    ) -> None:
        command = self._kubectl_command(
            "port-forward", "--address=127.0.0.1", "--", f"pod/{pod.name}"
        )
        async with AsyncExitStack() as stack:
            async with self._turn_to_start(forward), asyncio.timeout(FORWARD_TIMEOUT_S):
                started_at = monotonic()
                kubectl = await stack.enter_async_context(
                    run_program([*command, f":{target.port}"], log.feed)
                )
                await kubectl.try_wait_while_running(kubectl.has_output)
            if (port := forwarded_port(kubectl.output)) is None:
                return
            # A refusal needs fewer round trips than the start of the forward did.
            wait_s = min(monotonic() - started_at, REFUSAL_WAIT_S)
            with await super()._dial(HostPort("127.0.0.1", port)), suppress(TimeoutError):
                await asyncio.wait_for(kubectl.try_wait_while_running(log.refused), wait_s)
                return
            forward.port, forward.error = port, None
            self._open_ports.add(target.port)
            self._mark_startup_finished(forward)
            await kubectl.try_wait_while_running(log.refused)

    def _mark_startup_finished(self, forward: _PortForward) -> None:
        forward.decided.set()
        if monotonic() - self._starting.pop(forward, inf) > SLOW_START_S:
            self._record_interruption()
