"""The route through the user's own `ssh`, which serves as a SOCKS proxy on a loopback port."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable
from contextlib import AsyncExitStack, suppress
from typing import Final

from tui.routes.diagnostics import SshLogParser
from tui.routes.options import AddressMap, HostPort, SshServer
from tui.routes.programs import Subprocess, login_printer_and_timeout, run_program
from tui.routes.socks import SocksTunnel
from tui.routes.tunnel import RouteError

_OPTIONS: Final = (
    "LogLevel=DEBUG1",  # Only this level names the address of a failed connection.
    "ControlPath=none",  # A shared master would keep the listener and the log.
    "ControlMaster=yes",  # Without a path, this only turns off Nagle's algorithm.
    "ClearAllForwardings=no",
    "ExitOnForwardFailure=no",  # Another session might have the ports of the user's configuration.
)
_STAY_IN_FOREGROUND: Final = "-oForkAfterAuthentication=no"
"""An option that OpenSSH has since version 8.7."""
_LOGGED_HOST_CHARS: Final = 100
LOG_WAITS: Final = 50
LOG_WAIT_S: Final = 0.01


class SshTunnel(SocksTunnel):
    """A route through one `ssh` process, which is replaced if the connection fails."""

    def __init__(self, server: SshServer, address_map: AddressMap) -> None:
        super().__init__(
            HostPort("127.0.0.1"), address_map, f"the SSH connection to {server.address}"
        )
        self._server = server
        self._options = [f"-o{option}" for option in _OPTIONS]
        self._log = SshLogParser(0, lambda _line: None)
        self._session: asyncio.Task[None] | None = None

    async def _establish(self) -> None:
        async with run_program(["ssh", _STAY_IN_FOREGROUND, "-V"], lambda _line: None) as ssh:
            await ssh.exited.wait()
        self._options += [_STAY_IN_FOREGROUND] if ssh.status == 0 else []
        with login_printer_and_timeout() as (relay, timeout_s):
            try:
                await asyncio.wait_for(self._log_in(relay), timeout_s)
            except TimeoutError:
                raise RouteError(f"the login did not finish within {timeout_s:g} s") from None

    async def _probe(self) -> None:
        if self._session is None or self._session.done():
            raise RouteError(self._log.failure_reason)
        await super()._probe()

    async def _reconnect(self) -> None:
        """Keep the old connection if it responds again, because a new login might need a prompt."""
        with suppress(RouteError):
            return await self._probe()
        if self.failure is not None and not self.failure.retry:
            raise self.failure
        try:
            return await self._log_in(None)
        except RouteError as error:
            step = "" if error.retry else "; restart the command to log in again"
            raise RouteError(error.detail + step, retryable=error.retry) from None

    async def _log_in(self, show_message: Callable[[str], None] | None) -> None:
        """Start `ssh`, and make it the current session. It can prompt only if `show_message` is given."""
        with socket.create_server(("127.0.0.1", 0)) as reserved:
            port = reserved.getsockname()[1]
        log = SshLogParser(
            port,
            lambda line: None if not show_message or log.ready.is_set() else show_message(line),
        )
        (host, server_port), user = self._server
        arguments = ["ssh", "-N", "-T", "-D", f"127.0.0.1:{port}", *self._options]
        arguments += [] if show_message else ["-oBatchMode=yes"]
        arguments += ["-l", user] if user else []
        arguments += ["-p", str(server_port)] if server_port else []
        async with AsyncExitStack() as stack:
            ssh = await stack.enter_async_context(
                run_program(
                    [*arguments, "--", host], log.feed, interactive=show_message is not None
                )
            )
            if not await ssh.try_wait_while_running(log.ready) or not log.port:
                raise RouteError(log.failure_reason, retryable=not log.rejected)
            if self._session is not None:
                self._session.cancel()
            self._log, self._proxy = log, HostPort("127.0.0.1", port)
            self._session = self._tasks.spawn(self._supervise(ssh, stack.pop_all()))

    async def _supervise(self, ssh: Subprocess, cleanup: AsyncExitStack) -> None:
        async with cleanup:
            await ssh.exited.wait()
            self._fail(RouteError(self._log.failure_reason))

    async def _error_for_failed_connect(self, target: HostPort, reply_code: int | None) -> OSError:
        del reply_code  # OpenSSH sends none.
        logged = target._replace(host=target.host[:_LOGGED_HOST_CHARS])
        for _ in range(LOG_WAITS):
            if error := self._log.failures.pop(logged, None):
                if isinstance(error, RouteError):
                    text = f"cannot forward to {target} ({error.detail})"
                    self._record_warning(target, text, tunnel_at_fault=True)
                return error
            await asyncio.sleep(LOG_WAIT_S)
        return RouteError("ssh closed the connection")
