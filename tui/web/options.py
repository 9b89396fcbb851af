"""Options for the web server process and the viewer processes."""

from __future__ import annotations

import socket
from typing import Final

from msgspec import Struct

from tui.draw.themes import AppearanceOptions

LOOPBACK: Final = ("127.0.0.1", "localhost", "[::1]", "::1")
"""Host names and addresses that are reachable only from this machine."""
PERMISSION_READ: Final = b"L"
PERMISSION_CONTROL: Final = b"A"
NO_CHOICES: Final = AppearanceOptions()
TOKEN_REQUIRED_NOTICE: Final = "This page is read-only. Open the URL with the token to do this."
READ_ONLY_NOTICE: Final = "This page is read-only, like the dashboard that it shows."
RECORDING_NOTICE: Final = "This is a recording, so it is read-only."


class ServeError(Exception):
    """The web server could not be started. The message gives the reason."""


class SiteOptions(Struct, frozen=True):
    port: int
    host: str = "127.0.0.1"
    title: str = "demo"
    token: str = ""
    """Token that lets a viewer control the cluster. If it is empty, all viewers are read-only."""
    simulated: bool = False
    appearance: AppearanceOptions = NO_CHOICES
    """The dashboard's appearance settings, which each viewer starts with."""
    recording: str = ""
    """Path of the recording that each viewer reads, or an empty string if the dashboard sends the
    facts. The path is URL-quoted, because a file name might not be valid UTF-8.
    """
    viewing_token: str = ""
    """Token that a read-only viewer of a dashboard needs. If it is empty, anyone can watch."""


class ViewerOptions(Struct, frozen=True):
    title: str
    feed: int = -1
    """File descriptor of the socket to the dashboard, or -1 when viewing a recording."""
    acts: bool = False
    simulated: bool = False
    recording: str = ""
    appearance: AppearanceOptions = NO_CHOICES
    refusal: str = ""
    """Notice to show when a read-only viewer attempts an action."""


def url_host(host: str) -> str:
    """Return the host to put in a URL. A wildcard address, such as 0.0.0.0, is replaced with this
    machine's network address.
    """
    if host not in ("0.0.0.0", "::", "[::]", ""):
        return f"[{host}]" if ":" in host and not host.startswith("[") else host
    # Connecting a UDP socket sends no packet. It only makes the kernel choose a source address.
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp_socket:
        try:
            udp_socket.connect(("192.0.2.1", 9))
            return str(udp_socket.getsockname()[0])
        except OSError:
            return "127.0.0.1"
