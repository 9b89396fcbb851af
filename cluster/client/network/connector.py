"""The aiohttp connector that opens its connections with `open_socket`."""

from __future__ import annotations

import asyncio
import ssl
from contextlib import nullcontext
from functools import cache
from typing import Any

import aiohttp
from aiohttp.client_proto import ResponseHandler

from cluster.client.network.connection_log import log_handshake
from cluster.client.network.connections import open_socket
from cluster.client.network.forking import disable_after_fork
from cluster.client.network.hostnames import is_name_mismatch, names_to_verify, prefer_name

_default_tls = cache(ssl.create_default_context)


class _TlsResponseHandler(ResponseHandler):
    """A TLS connection that closes without waiting for the server's `close_notify` alert. asyncio
    would wait up to 30 seconds for a hung server, or leak the socket if the event loop ends first.
    """

    def close(self) -> None:
        open_transport = self.transport if self.is_connected() else None
        super().close()  # This sends the client's own alert.
        if open_transport is not None:
            open_transport.abort()


class RoutedConnector(aiohttp.BaseConnector):
    """A pool of HTTP connections that take the current route. It raises the same exceptions as
    aiohttp's `TCPConnector`.
    """

    def __init__(self, tls: ssl.SSLContext | None = None, **options: Any) -> None:
        super().__init__(**options)
        self._tls = tls

    async def _create_connection(
        self,
        req: aiohttp.ClientRequest,
        traces: object,
        timeout: aiohttp.ClientTimeout,  # noqa: ASYNC109
    ) -> ResponseHandler:
        del traces
        loop, host = asyncio.get_running_loop(), req.url.raw_host or ""
        tls = (self._tls or _default_tls()) if req.is_ssl() else None
        name = (req.server_hostname or host).rstrip(".")
        handler = _TlsResponseHandler if tls else ResponseHandler
        try:
            async with asyncio.timeout(timeout.sock_connect):
                sock = disable_after_fork(await open_socket(host, req.port or 0))
                with log_handshake(name) if tls else nullcontext():
                    _, protocol = await loop.create_connection(
                        lambda: handler(loop),
                        sock=sock,
                        ssl=tls,
                        server_hostname=name if tls else None,
                    )
        except ssl.CertificateError as error:
            raise aiohttp.ClientConnectorCertificateError(req.connection_key, error) from error
        except ssl.SSLError as error:
            raise aiohttp.ClientConnectorSSLError(req.connection_key, error) from error
        except UnicodeError as error:
            raise aiohttp.InvalidURL(req.url) from error
        except TimeoutError:
            raise
        except OSError as error:
            raise aiohttp.ClientConnectorError(req.connection_key, error) from error
        return protocol


async def verify_member_names(
    request: aiohttp.ClientRequest, handler: aiohttp.ClientHandlerType
) -> aiohttp.ClientResponse:
    """Send a request once a certificate has passed with one of the names of its address. This is a
    middleware for any connector.
    """
    host, port = request.url.raw_host or "", request.port or 0
    names = names_to_verify(host, port)
    if request.is_ssl() and len(names) > 1:
        for name in names:
            request.server_hostname = name
            try:
                response = await handler(request)
            except aiohttp.ClientConnectorCertificateError as error:
                if name == names[-1] or not is_name_mismatch(error.certificate_error):
                    raise
                continue
            prefer_name(host, port, name)
            return response
    return await handler(request)
