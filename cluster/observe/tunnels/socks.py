"""The route through a SOCKS5 proxy, which also resolves the names."""

from __future__ import annotations

import asyncio
import errno
import os
import socket
from contextlib import suppress
from typing import Any, Final

from python_socks import ProxyError, ProxyType
from python_socks.async_.asyncio import Proxy

from cluster.observe.tunnels.options import AddressMap, HostPort
from cluster.observe.tunnels.tunnel import RouteError, Tunnel

PROBE_TIMEOUT_S: Final = 3.0
PROBE_TARGET: Final = HostPort("127.0.0.1", 0)
"""An address at which nothing can listen. The far end's rejection shows that the route works."""
_ERRNOS: Final = {3: errno.ENETUNREACH, 4: errno.EHOSTUNREACH, 5: errno.ECONNREFUSED, 6: errno.ETIMEDOUT}  # fmt: skip
"""The system error for each SOCKS5 reply code that describes the target."""
_NOT_ALLOWED: Final = 2
_GREETING: Final = b"\x05\x01\x00"
_ACCEPTED: Final = b"\x05\x00"


class _OpenConnection(Proxy):
    """The first hop of a chain of proxies, through which the library uses an existing socket."""

    def __init__(self, sock: socket.socket) -> None:
        super().__init__(ProxyType.SOCKS5, "", 0)
        self._socket = sock

    async def connect(self, *_arguments: Any, **_options: Any) -> socket.socket:
        return self._socket


class SocksTunnel(Tunnel):
    """A route through a SOCKS5 proxy that needs no password."""

    def __init__(self, proxy: HostPort, address_map: AddressMap, name: str = "") -> None:
        super().__init__(address_map, name or f"the SOCKS proxy at {proxy}")
        self._proxy = proxy

    async def _open_proxy_socket(self) -> socket.socket:
        return await Tunnel._dial(self, self._proxy)

    async def _probe(self) -> None:
        try:
            async with asyncio.timeout(PROBE_TIMEOUT_S):
                await self._check_handshake()
                with suppress(ProxyError, ConnectionError):
                    (await self._connect_via_proxy(PROBE_TARGET)).close()
        except TimeoutError:
            raise RouteError(f"no response within {PROBE_TIMEOUT_S:g} s") from None

    async def _check_handshake(self) -> None:
        """Check that the server is a usable proxy. The library's errors don't distinguish this."""
        try:
            with await self._open_proxy_socket() as sock:
                await self._loop.sock_sendall(sock, _GREETING)
                reply = await self._loop.sock_recv(sock, len(_ACCEPTED))
        except UnicodeError:
            raise RouteError(f"{self._proxy.host} is not a valid host name") from None
        except OSError as error:
            raise RouteError(error.strerror or str(error)) from None
        if reply != _ACCEPTED:
            raise RouteError("the server is not a SOCKS5 proxy, or it requires a password")

    async def _connect_via_proxy(self, target: HostPort) -> socket.socket:
        try:
            connection = _OpenConnection(await self._open_proxy_socket())
        except OSError as error:
            raise RouteError(error.strerror or str(error)) from None
        proxy = Proxy(ProxyType.SOCKS5, "", 0, rdns=True, forward=connection)
        try:
            return await proxy.connect(target.host, target.port or 0)
        except (ValueError, OverflowError):
            raise OSError(-1, "invalid host name or port") from None

    async def _dial(self, target: HostPort) -> socket.socket:
        try:
            return await self._connect_via_proxy(target)
        except (ProxyError, ConnectionError) as error:
            raise await self._error_for_failed_connect(
                target, getattr(error, "error_code", None)
            ) from None

    async def _error_for_failed_connect(self, target: HostPort, reply_code: int | None) -> OSError:
        """Return the error for a connection that the proxy has rejected or closed."""
        if code := _ERRNOS.get(reply_code or 0):
            return OSError(code, os.strerror(code))
        if reply_code == _NOT_ALLOWED:
            self._record_warning(
                target, f"the proxy doesn't allow connections to {target}", tunnel_at_fault=True
            )
            return RouteError("not allowed by the proxy")
        # The proxy of `ssh -D` gives no reason. A refusal is the most common one.
        closed = f"the proxy gave no reason for the failed connection to {target}"
        self._record_warning(
            target, f"{closed}, so either the node is down or the proxy can't reach it"
        )
        return OSError(errno.ECONNREFUSED, os.strerror(errno.ECONNREFUSED))
