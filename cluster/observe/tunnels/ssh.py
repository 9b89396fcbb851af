"""The route through the user's own `ssh`, which serves as a SOCKS proxy.

The proxy listens on a Unix socket in a private directory, because every local user could connect to
a loopback port. `ClearAllForwardings` suppresses the forwards in the user's configuration, but also
removes `-D`. If there are such forwards, a second `ssh` without that configuration therefore serves the
proxy, over the connection of the first.
"""

from __future__ import annotations

import asyncio
import errno
import os
import re
import socket
from collections.abc import Callable
from contextlib import AsyncExitStack, ExitStack, suppress
from pathlib import Path
from tempfile import TemporaryDirectory, gettempdir
from typing import Final

from cluster.observe.tunnels.diagnostics import SshLogParser, has_forwards, uses_proxy
from cluster.observe.tunnels.logins import PromptGuard
from cluster.observe.tunnels.options import AddressMap, HostPort, SshServer
from cluster.observe.tunnels.programs import Subprocess, login_printer_and_timeout, run_program
from cluster.observe.tunnels.socks import SocksTunnel
from cluster.observe.tunnels.tunnel import RouteError

_OPTIONS: Final = (
    "LogLevel=DEBUG1",  # Only this level names the address of a failed connection.
    "ControlPath=none",  # A shared master would keep the listener and the log.
    "ControlMaster=yes",  # Without a path, this only turns off Nagle's algorithm.
    "ClearAllForwardings=no",
    "ExitOnForwardFailure=yes",
)
_STAY_IN_FOREGROUND: Final = "-oForkAfterAuthentication=no"
"""An option that OpenSSH has since version 8.7."""
_SOCKET_PARENT: Final = re.compile(r"/[\w/.+-]{1,60}", re.ASCII)
"""A directory whose path `ssh` doesn't expand, and which leaves room for the rest of a socket address."""
_LOGGED_HOST_CHARS: Final = 100
LOG_WAITS: Final = 50
LOG_WAIT_S: Final = 0.01
BACKLOG_WAIT_S: Final = 0.01


class SshTunnel(SocksTunnel):
    """A route through one `ssh` process, which is replaced if the connection fails."""

    def __init__(self, server: SshServer, address_map: AddressMap) -> None:
        super().__init__(server.address, address_map, f"the SSH connection to {server.address}")
        self._socket_path = ""
        """The Unix socket of the current session's proxy."""
        self._server = server
        self._options = [f"-o{option}" for option in _OPTIONS]
        self._log = SshLogParser(lambda _line: None)
        self._session: asyncio.Task[None] | None = None
        self._configuration = b""
        """The user's settings for the server, as `ssh -G` prints them."""

    def _destination(self) -> list[str]:
        (host, port), user = self._server
        arguments = ["-l", user] if user else []
        arguments += ["-p", str(port)] if port else []
        return [*arguments, "--", host]

    async def _establish(self) -> None:
        if (await _run_ssh(_STAY_IN_FOREGROUND, "-V")).status == 0:
            self._options.append(_STAY_IN_FOREGROUND)
        with login_printer_and_timeout() as (relay, timeout_s):
            try:
                async with asyncio.timeout(timeout_s):
                    ssh = await _run_ssh("-G", *self._options, *self._destination())
                    self._configuration = bytes(ssh.output)
                    await self._log_in(relay, has_terminal=timeout_s is None)
            except TimeoutError:
                raise RouteError(f"the login did not finish within {timeout_s:g} s") from None

    async def _probe(self) -> None:
        if self._session is None or self._session.done():
            raise RouteError(self._log.failure_reason)
        await super()._probe()

    async def _open_proxy_socket(self) -> socket.socket:
        with ExitStack() as cleanup:
            sock = cleanup.enter_context(socket.socket(socket.AF_UNIX))
            sock.setblocking(False)
            # Unlike TCP, a Unix socket doesn't repeat the attempt if the listener's backlog is full.
            while (code := sock.connect_ex(self._socket_path)) == errno.EAGAIN:  # noqa: ASYNC110
                await asyncio.sleep(BACKLOG_WAIT_S)
            if code:
                raise OSError(code, os.strerror(code))
            cleanup.pop_all()
        return sock

    async def _reconnect(self) -> None:
        """Keep the old connection if it responds again, because a new login might need a prompt."""
        with suppress(RouteError):
            return await self._probe()
        self._check_login_allowed()
        return await self._log_in(None)

    async def _log_in(
        self, show_message: Callable[[str], None] | None, *, has_terminal: bool = False
    ) -> None:
        """Start `ssh`, and make it the current session. It can prompt only if `show_message` is given."""
        try:
            with TemporaryDirectory(prefix="masterless-") as directory:
                await self._start_session(Path(directory), show_message, has_terminal=has_terminal)
        except RouteError:
            raise
        except OSError as error:
            raise RouteError(f"cannot prepare the login: {error.strerror}") from None

    async def _start_session(
        self, directory: Path, show_message: Callable[[str], None] | None, *, has_terminal: bool
    ) -> None:
        log = SshLogParser(
            lambda line: None if not show_message or log.ready.is_set() else show_message(line)
        )
        is_first, arguments = show_message is not None, ["ssh", "-N", "-T"]
        guard = PromptGuard(directory)
        variables = None if has_terminal else guard.install(may_ask_user=is_first)
        is_unguarded = not (has_terminal or guard.can_run)
        if is_unguarded and uses_proxy(self._configuration):
            step = "set $TMPDIR to a directory in which programs can run"
            raise RouteError(f"to use a jump host without a prompt, {step}", retryable=False)
        if is_unguarded or not is_first:
            arguments.append("-oBatchMode=yes")
        async with AsyncExitStack() as stack:
            sockets = Path(stack.enter_context(_socket_directory()))
            control, proxy = str(sockets / "ssh"), str(sockets / "socks")
            if hides_forwards := has_forwards(self._configuration):
                # The first value of an option applies.
                arguments += ["-S", control, "-oClearAllForwardings=yes", "-oControlPersist=no"]
            else:
                arguments += ["-D", proxy]
            arguments += [*self._options, *self._destination()]
            ssh = await stack.enter_async_context(
                run_program(arguments, log.feed, interactive=is_first, variables=variables)
            )
            is_ready = await ssh.try_wait_while_running(log.ready)
            if not is_ready and (prompt := guard.unanswered_prompt()) is not None:
                raise RouteError(f"the login needs a typed reply ({prompt})", retryable=False)
            if not is_ready:
                raise RouteError(log.failure_reason, retryable=not log.rejected)
            if hides_forwards:
                ssh = await self._start_proxy_over(control, proxy, log, stack)
            if self._session is not None:
                self._session.cancel()
            self._log, self._socket_path = log, proxy
            self._session = self._tasks.spawn(self._supervise(ssh, stack.pop_all()))
        await asyncio.sleep(0)  # A task that is cancelled before it starts doesn't clean up.

    async def _start_proxy_over(
        self, control: str, proxy: str, log: SshLogParser, stack: AsyncExitStack
    ) -> Subprocess:
        """Start an `ssh` that serves the proxy over the connection of a control socket, and ends with
        that connection. `-O forward` would be simpler, but it rejects a Unix socket for `-D`.
        """
        arguments = ["ssh", "-F", os.devnull, "-S", control, "-O", "proxy", "-N", "-T", "-D", proxy]
        arguments += ["-oLogLevel=DEBUG1", "-oExitOnForwardFailure=yes", *self._destination()]
        log.ready.clear()
        ssh = await stack.enter_async_context(run_program(arguments, log.feed))
        if not await ssh.try_wait_while_running(log.ready):
            raise RouteError(log.failure_reason)
        return ssh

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


def _socket_directory() -> TemporaryDirectory[str]:
    """Create a directory that only this user can enter, at a path that `ssh` can use for sockets."""
    parent = gettempdir() if _SOCKET_PARENT.fullmatch(gettempdir()) else "/tmp"
    return TemporaryDirectory(prefix="masterless-", dir=parent)


async def _run_ssh(
    *arguments: str, on_line: Callable[[str], None] = lambda _line: None
) -> Subprocess:
    """Run an `ssh` command that doesn't log in, and wait for it to exit."""
    async with run_program(["ssh", *arguments], on_line) as ssh:
        await ssh.exited.wait()
    return ssh
