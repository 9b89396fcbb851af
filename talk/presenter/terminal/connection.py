"""The presenter view's WebSocket connection to the stage."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final
from urllib.parse import urlsplit

import msgspec
from aiohttp import ClientError, ClientSession, ClientWebSocketResponse, WSMsgType
from aiohttp.client_exceptions import ClientConnectorError, WSServerHandshakeError

from cluster.util.undecodable import UNDECODABLE
from talk.presenter.model import PresenterKeyPress, SlideshowMessage
from talk.presenter.server import PresenterViewError
from talk.slideshow.commands import PresenterCommand

RETRY_S: Final = (0.5, 1.0, 2.0, 4.0)
MESSAGE_BYTES_MAX: Final = 4 * 1_048_576
"""Maximum size of a message from the stage, in bytes. The deck outline is the largest message."""
HEARTBEAT_S: Final = 15.0
URL_REQUIRED: Final = (
    "specify the full URL of the presenter view as the stage printed it, such as "
    "http://127.0.0.1:7500/notes?token=..."
)
_decoder: Final = msgspec.json.Decoder(SlideshowMessage)


TOKEN_REJECTED: Final = "the stage rejected the token; use the URL that it printed most recently"


class PresenterConnection:
    """A WebSocket connection from the presenter view to the running talk.

    If the connection breaks, it is retried after the delays in `RETRY_S`. A restarted talk has a
    new token and rejects the old one, which stops the retries.
    """

    def __init__(self, url: str) -> None:
        self.address = url
        self.refused = ""
        """The reason for a permanent connection failure, or an empty string."""
        self._socket: ClientWebSocketResponse | None = None

    async def run(
        self, on_message: Callable[[SlideshowMessage], None], on_disconnect: Callable[[str], None]
    ) -> None:
        """Receive messages until the stage rejects the connection or the task is cancelled.

        `on_message` is called with each message, and `on_disconnect` with the reason for each
        disconnection.
        """
        attempts = 0
        async with ClientSession() as session:
            while True:
                try:
                    async with session.ws_connect(
                        self.address, heartbeat=HEARTBEAT_S, max_msg_size=MESSAGE_BYTES_MAX
                    ) as socket:
                        self._socket = socket
                        attempts = 0
                        await _listen(socket, on_message)
                        on_disconnect("the stage closed the connection")
                except WSServerHandshakeError as error:
                    if error.status == 403:
                        self.refused = TOKEN_REJECTED
                        return
                    if error.status != 503:
                        self.refused = (
                            f"the server at this address is not a talk stage (HTTP {error.status})"
                        )
                        return
                    on_disconnect("the stage has too many presenter views")
                except UNDECODABLE:
                    self.refused = "the server at this address is not a talk stage of this version"
                    return
                except (ClientError, OSError) as error:
                    on_disconnect(f"cannot reach the stage{_error_suffix(error)}")
                finally:
                    self._socket = None
                await asyncio.sleep(RETRY_S[min(attempts, len(RETRY_S) - 1)])
                attempts += 1

    async def try_send_key(self, command: PresenterCommand, slide: int = 0) -> bool:
        """Send a key press to the stage. Return False if there is no connection."""
        if self._socket is None or self._socket.closed:
            return False
        try:
            await self._socket.send_str(
                msgspec.json.encode(PresenterKeyPress(command, slide)).decode()
            )
        except ConnectionError:
            return False
        return True


async def _listen(
    socket: ClientWebSocketResponse, on_message: Callable[[SlideshowMessage], None]
) -> None:
    async for message in socket:
        if message.type is not WSMsgType.TEXT:
            return
        on_message(_decoder.decode(message.data))


def _error_suffix(error: ClientError | OSError) -> str:
    """Return the reason for a connection error, formatted as `: reason` for appending to a message.

    Return an empty string if the error has no readable reason.
    """
    cause = error.os_error if isinstance(error, ClientConnectorError) else error
    reason = cause.strerror if isinstance(cause, OSError) else None
    return f": {reason.partition(' (')[0]}" if reason and "[" not in reason else ""


def connection_from_url(address: str) -> PresenterConnection:
    """Create a connection from a presenter view URL. Raise `PresenterViewError` if the URL is invalid or
    has no token.
    """
    try:
        parts = urlsplit(address if "://" in address else f"http://{address}")
        has_host = bool(parts.hostname) and parts.port != 0  # `port` can raise ValueError.
    except ValueError:
        raise PresenterViewError(URL_REQUIRED) from None
    if not has_host or parts.scheme not in ("http", "https") or "token=" not in parts.query:
        raise PresenterViewError(URL_REQUIRED)
    scheme = "wss" if parts.scheme == "https" else "ws"
    return PresenterConnection(f"{scheme}://{parts.netloc}/ws?{parts.query}")
