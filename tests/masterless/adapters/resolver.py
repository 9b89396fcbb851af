"""A mock resolver for the host names that members announce."""

from __future__ import annotations

import socket

import pytest

from masterless.adapters import client_addresses


class Resolver:
    """A resolver that knows only the specified names."""

    def __init__(self, patch: pytest.MonkeyPatch, *known: str) -> None:
        self.known = set(known)
        self.asked: list[str] = []
        patch.setattr(client_addresses, "look_up_detached", self._look_up)

    async def _look_up(self, host: str) -> None:
        self.asked.append(host)
        if host not in self.known:
            raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
