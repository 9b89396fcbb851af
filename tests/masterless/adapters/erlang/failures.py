"""Fake Erlang nodes with connection faults, and a helper that polls each of them."""

import socket
from functools import cache
from struct import pack
from typing import NamedTuple

from cluster.observe.polling.errors import PollError
from cluster.observe.polling.poll import Poll
from tests.masterless.adapters.erlang.fake import COOKIE, REFUSED, Fake, plain
from tests.masterless.adapters.erlang.polling import NAME, until, watched
from tests.support.idle_clock import run_on_idle_clock


def _replies_with(data):
    async def serve(reader, writer):
        await reader.read(64)
        writer.write(data)
        writer.close()

    return serve


def _refuses_to_list_nodes(call):
    return REFUSED if call[1:] == ("nodes", ()) else plain(NAME)(call)


TLS_ALERT = b"\x15\x03\x03\x00\x02\x02\x0a"
"""The TLS alert that an OTP 27 or 29 node with inet_tls sends in reply to a plaintext handshake."""
FAULTS = {
    "no proof of the cookie": {"proves": False},
    "protocol too old": {"highest": 5, "lowest": 5},
    "protocol too new": {"highest": 7, "lowest": 7},
    "handshake too old": {"their_flags": 4},
    "not allowed": {"status": b"not_allowed"},
    "busy": {"status": b"nok"},
    "unknown status": {"status": b"x" * 300},
    "no response": {"deaf": True},
    "process limit": {"full": True},
    "oversized frame": {"says": [pack(">I", 1 << 30)]},
    "invalid term": {"says": [pack(">I", 4) + b"p\x83\xff\xff"]},
    "distribution header": {"says": [pack(">I", 3) + b"\x83D\x00"]},
    "HTTP server": {"met": _replies_with(b"HTTP/1.1 400 Bad Request\r\n\r\n")},
    "TLS": {"met": _replies_with(TLS_ALERT)},
    "no node list": {},
    "other cookie": {},
    "not registered": {},
    "no epmd": {},
}
"""The attributes to set on the fake node for each fault. For an empty entry, `_poll` sets up the
fault itself.
"""
_TARGETS = {"not registered": "n9@127.0.0.1"}


class FailedPoll(NamedTuple):
    poll: Poll
    failure: PollError
    epmd: int


async def _poll(fault):
    fake = Fake(NAME, _refuses_to_list_nodes if fault == "no node list" else plain(NAME))
    vars(fake).update(FAULTS[fault])
    fake.says = list(fake.says)
    cookie = "hunter2" if fault == "other cookie" else COOKIE
    with socket.socket() as closed_port:
        closed_port.bind(("127.0.0.1", 0))
        async with fake.up():
            if fault == "no epmd":
                fake.epmd = closed_port.getsockname()[1]
            async with watched(fake, _TARGETS.get(fault, NAME), cookie=cookie) as adapter:
                poll = await until(adapter, lambda poll: bool(poll.silent))
                assert adapter.failure is not None
                return FailedPoll(poll, adapter.failure, fake.epmd)


@cache
def poll_with_fault(fault):
    """Give a fake node the named fault, which is a key of `FAULTS`. Poll the node until the adapter
    reports a failure.
    """
    return run_on_idle_clock(_poll(fault))
