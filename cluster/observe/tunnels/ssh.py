"""The route through the user's own `ssh`, which serves as a SOCKS proxy on a loopback port.

`ClearAllForwardings` suppresses the forwards in the user's configuration, but also removes `-D`. If
there are such forwards, the SOCKS listener is therefore added after the login, through a control
socket that exists only until then.
"""

from __future__ import annotations

import asyncio
import os
import re
import socket
import sys
from collections.abc import Callable
from contextlib import AsyncExitStack, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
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
    "ExitOnForwardFailure=no",  # Another session might have the ports of the user's configuration.
)
_STAY_IN_FOREGROUND: Final = "-oForkAfterAuthentication=no"
"""An option that OpenSSH has since version 8.7."""
_CONTROL_PATH: Final = re.compile(r"[\w/.+-]{1,85}", re.ASCII)
"""A path that `ssh` doesn't expand, and that fits a socket address with the suffix that it adds."""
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
        with socket.create_server(("127.0.0.1", 0)) as reserved:
            port = reserved.getsockname()[1]
        log = SshLogParser(
            port,
            lambda line: None if not show_message or log.ready.is_set() else show_message(line),
        )
        is_first, listener = show_message is not None, ["-D", f"127.0.0.1:{port}"]
        arguments = ["ssh", "-N", "-T", *listener]
        if control := self._control_path(directory, warn=is_first):
            # The first value of an option applies.
            arguments += ["-S", control, "-oClearAllForwardings=yes", "-oControlPersist=no"]
        guard = PromptGuard(directory)
        variables = None if has_terminal else guard.install(may_ask_user=is_first)
        is_unguarded = not (has_terminal or guard.can_run)
        if is_unguarded and uses_proxy(self._configuration):
            step = "set $TMPDIR to a directory in which programs can run"
            raise RouteError(f"to use a jump host without a prompt, {step}", retryable=False)
        if is_unguarded or not is_first:
            arguments.append("-oBatchMode=yes")
        arguments += [*self._options, *self._destination()]
        async with AsyncExitStack() as stack:
            ssh = await stack.enter_async_context(
                run_program(arguments, log.feed, interactive=is_first, variables=variables)
            )
            is_ready = await ssh.try_wait_while_running(log.ready)
            if not is_ready and (prompt := guard.unanswered_prompt()) is not None:
                raise RouteError(f"the login needs a typed reply ({prompt})", retryable=False)
            if not is_ready or not log.port:
                raise RouteError(log.failure_reason, retryable=not log.rejected)
            if control:
                request = ("-F", os.devnull, "-S", control, "-O", "forward", *listener)
                if (await _run_ssh(*request, *self._destination(), on_line=log.feed)).status != 0:
                    raise RouteError(log.failure_reason)
            if self._session is not None:
                self._session.cancel()
            self._log, self._proxy = log, HostPort("127.0.0.1", port)
            self._session = self._tasks.spawn(self._supervise(ssh, stack.pop_all()))

    def _control_path(self, directory: Path, *, warn: bool) -> str | None:
        """Return the path of a control socket, if one is needed and possible."""
        if not has_forwards(self._configuration):
            return None
        if _CONTROL_PATH.fullmatch(path := str(directory / "ssh")):
            return path
        if warn:
            sys.stderr.write(
                "warning: ssh also opens the port forwards in your SSH configuration. To prevent "
                "that, set $TMPDIR to a short path, such as /tmp.\n"
            )
        return None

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


async def _run_ssh(
    *arguments: str, on_line: Callable[[str], None] = lambda _line: None
) -> Subprocess:
    """Run an `ssh` command that doesn't log in, and wait for it to exit."""
    async with run_program(["ssh", *arguments], on_line) as ssh:
        await ssh.exited.wait()
    return ssh
