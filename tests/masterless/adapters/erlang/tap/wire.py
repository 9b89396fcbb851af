"""Builds distribution packets, and collects what the tap reports about them."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Callable
from struct import pack
from time import monotonic

from cluster.facts.envelope import Payload
from cluster.facts.observer import MessagesCounted, MessagesObserved
from cluster.values.members import NodeId
from cluster.values.observer.process_messages import ProcessMessage
from masterless.adapters.erlang.dist.terms import Atom, ErlangRef, Improper, Pid, Term, encode_term

A, B = NodeId("n1@host"), NodeId("n2@host")
CLIENT, SERVER = Pid(Atom(A), 1, 0, 7), Pid(Atom(B), 2, 0, 8)
HANDSHAKE = b"\0\3Nxx\0\3rxx"
TICK = bytes(4)


def frame(data: bytes) -> bytes:
    return len(data).to_bytes(4) + data


def body(*terms: Term) -> bytes:
    return b"".join(encode_term(term)[1:] for term in terms)


def packet(*terms: Term) -> bytes:
    return frame(b"\x83D\0" + body(*terms))


def send(content: Term, to: Pid | Atom = SERVER) -> bytes:
    return packet((6, CLIENT, Atom(""), to) if isinstance(to, Atom) else (22, CLIENT, to), content)


def cached_atom(slot: int, new: str = "", operation: int = 22) -> bytes:
    """Return a message that is the atom in a slot of the cache, after storing `new` there."""
    header = bytes((1, 8, slot, len(new))) + new.encode() if new else bytes((1, 0, slot))
    return frame(b"\x83D" + header + body((operation, CLIENT, SERVER)) + b"R\0")


def fragments(content: Term, sequence: int, size: int) -> list[bytes]:
    data = b"\0" + body((22, CLIENT, SERVER), content)
    parts = [data[start : start + size] for start in range(0, len(data), size)]
    return [
        frame(pack(">BBQQ", 131, 70 if index else 69, sequence, len(parts) - index) + part)
        for index, part in enumerate(parts)
    ]


def reference(number: int) -> ErlangRef:
    return ErlangRef(Atom(A), 7, (number, 5, 6))


def call(number: int, request: Term = 0) -> bytes:
    origin = (CLIENT, Improper((Atom("alias"),), reference(number)))
    monitor = packet((19, CLIENT, SERVER, reference(number)))
    return monitor + send((Atom("$gen_call"), origin, request))


def reply(number: int) -> bytes:
    tag = Improper((Atom("alias"),), reference(number))
    return packet((33, SERVER, reference(number)), (tag, Atom("ok")))


def demonitor(number: int) -> bytes:
    return packet((20, CLIENT, SERVER, reference(number)))


class Reports:
    def __init__(self) -> None:
        self.messages: list[ProcessMessage] = []
        self.outcomes: dict[int, list[str]] = defaultdict(list)
        self.totals: list[MessagesCounted] = []

    def add(self, payload: Payload) -> None:
        if isinstance(payload, MessagesCounted):
            self.totals.append(payload)
        elif isinstance(payload, MessagesObserved):
            self.messages += payload.messages
            for update in payload.updates:
                self.outcomes[update.id].append(update.outcome)

    @property
    def modes(self) -> set[str]:
        return {link.mode for totals in self.totals for link in totals.links}

    def find(self, kind: str, tag: str) -> ProcessMessage:
        return next(each for each in self.messages if (each.kind, each.tag) == (kind, tag))

    async def catch_up(self) -> None:
        """Wait until an interval has been counted that started after this call."""
        expected = len(self.totals) + 2
        await until(lambda: len(self.totals) >= expected)


async def until(condition: Callable[[], object]) -> None:
    deadline = monotonic() + 60
    while not condition():
        assert monotonic() < deadline
        await asyncio.sleep(0.005)
