"""Options of the page server's process and of a viewer's process."""

from __future__ import annotations

import socket
from typing import Final

from msgspec import Struct

from tui.draw.themes import AppearanceOptions

LOOPBACK: Final = ("127.0.0.1", "localhost", "[::1]", "::1")
"""Hosts that only this machine reaches."""
LOOKS: Final = b"L"
ACTS: Final = b"A"
NO_CHOICES: Final = AppearanceOptions()
ONLY_LOOKS: Final = "This page is read-only. Open the URL with the token to do this."
ALL_LOOK: Final = "This page is read-only, like the dashboard that it shows."
A_RECORDING: Final = "This is a recording, so it is read-only."


class SiteOptions(Struct, frozen=True):
    port: int
    host: str = "127.0.0.1"
    title: str = "demo"
    token: str = ""
    """A page whose address has it may act; empty: none may."""
    simulated: bool = False
    appearance: AppearanceOptions = NO_CHOICES
    """The dashboard's, which its viewers begin with."""
    recording: str = ""
    """A file that each viewer's process reads, quoted as in an address, as its name need not be text. Empty: the
    dashboard sends the facts."""


class ViewerOptions(Struct, frozen=True):
    title: str
    feed: int = -1
    """The dashboard's socket; -1: there is none, it is a recording."""
    acts: bool = False
    simulated: bool = False
    recording: str = ""
    appearance: AppearanceOptions = NO_CHOICES
    refusal: str = ""
    """The notice when a viewer may not act."""


def reachable(host: str) -> str:
    """The host as others write it: of one that means every address, the one that leads elsewhere."""
    if host not in ("0.0.0.0", "::", "[::]", ""):
        return f"[{host}]" if ":" in host and not host.startswith("[") else host
    # Nothing is sent: the kernel only says which of its addresses it would send from.
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as asking:
        try:
            asking.connect(("192.0.2.1", 9))
            return str(asking.getsockname()[0])
        except OSError:
            return "127.0.0.1"
