"""The aiohttp connector that opens its connections with `open_socket`."""

from __future__ import annotations

import asyncio
import ssl
from functools import cache
from typing import Any

import aiohttp
from aiohttp.client_proto import ResponseHandler

from cluster.client.connections import open_socket

_default_tls = cache(ssl.create_default_context)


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
        try:
            async with asyncio.timeout(timeout.sock_connect):
                _, protocol = await loop.create_connection(
                    lambda: ResponseHandler(loop),
                    sock=await open_socket(host, req.port or 0),
                    ssl=tls,
                    server_hostname=host.rstrip(".") if tls else None,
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
