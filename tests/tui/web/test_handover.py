"""Tests of the connection that a web server sends to the dashboard's process."""

from __future__ import annotations

import asyncio
import socket

import pytest

from tui.web.handover import hand_over_connection


@pytest.mark.parametrize("greeting", [b"view", b""])
async def test_sent_socket_stays_open_until_the_receiver_has_had_it(
    monkeypatch: pytest.MonkeyPatch, greeting: bytes
) -> None:
    channel, receiver = socket.socketpair()
    own_end, sent_end = socket.socketpair()
    monkeypatch.setattr(socket, "socketpair", lambda: (own_end, sent_end))
    with channel, receiver:
        sending = asyncio.create_task(hand_over_connection(channel, b"r"))
        await asyncio.sleep(0.01)
        assert sent_end.fileno() >= 0
        _, (descriptor,), _, _ = socket.recv_fds(receiver, 1, 1)
        with socket.socket(fileno=descriptor) as received:
            received.sendall(greeting)
        with await sending as connection:
            assert (connection.recv(9), connection.recv(9)) == (greeting, b"")
