"""Tests of packet encryption: authentication, recipients, replays and secret rotation."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Iterable
from contextlib import suppress
from itertools import pairwise
from pathlib import Path
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from cluster.facts.node import DropReason
from cluster.protocol.messages import PushPull, Refusal
from cluster.protocol.wire import SealError
from cluster.runtime.encryption import (
    DATAGRAM_OVERHEAD,
    RECORD_BYTES_MAX,
    REPLAY_WINDOW,
    DatagramCipher,
    DecryptionSession,
    Keyring,
    SecretError,
    SocketAddress,
    StreamCipher,
)
from cluster.runtime.http_api.client import PeerClient
from cluster.runtime.network.stream import FramedStream
from cluster.values.members import NOBODY, NodeId
from tests.cluster.runtime.failures import raises_kind
from tests.cluster.runtime.network.linked_nodes import exchanges, ping
from tests.cluster.runtime.soon import soon
from tests.support.loopback import TcpServer

OLD, NEW = b"an old secret of 32 characters..", b"a new secret of 32 characters..."


def ring(path: Path, *secrets: bytes) -> Keyring:
    path.write_bytes(b"# made for a test\n" + b"\n".join(secrets) + b"\n")
    return Keyring(path)


class Wire:
    """A fake datagram network of numbered nodes that records traffic for replay."""

    def __init__(self, *rings: Keyring) -> None:
        self.sent: list[tuple[int, int, bytes]] = []
        self.accepted: list[tuple[int, bytes]] = []
        self.rejected: list[str] = []
        self.seals: dict[int, DatagramCipher] = {}
        for number, each in enumerate(rings):
            self.boot(number, each)

    def boot(self, number: int, secrets: Keyring) -> None:
        def send(data: bytes, address: SocketAddress) -> None:
            self.deliver(number, address[1], data)

        self.seals[number] = secrets.datagrams(send, f"n{number}")

    def send(self, number: int, to: int, payload: bytes) -> None:
        self.deliver(number, to, self.seals[number].encrypt(payload, ("", to), f"n{to}"))

    def deliver(self, number: int, to: int, data: bytes) -> None:
        self.sent.append((number, to, data))
        assert len(self.sent) < 1_000, "the nodes exchange datagrams endlessly"
        try:
            opened = self.seals[to].decrypt(data, ("", number))
        except SealError as error:
            self.rejected.append(error.code)
            return
        if opened is not None:
            self.accepted.append((to, opened))


def test_datagrams_arrive_exactly_once_without_a_prior_session(tmp_path: Path) -> None:
    secrets = ring(tmp_path / "s", OLD)
    wire = Wire(secrets, secrets)
    for number in range(3):
        wire.send(0, 1, b"there %d" % number)
        wire.send(1, 0, b"back %d" % number)
    assert wire.accepted == [
        (1 - n % 2, b"%s %d" % ((b"there", b"back")[n % 2], n // 2)) for n in range(6)
    ]
    assert not any(b"there" in data for _, _, data in wire.sent)
    assert len(wire.sent) == 8, "only the first datagram is resent"


def test_replayed_datagrams_are_rejected_even_after_a_restart(tmp_path: Path) -> None:
    secrets = ring(tmp_path / "s", OLD)
    wire = Wire(secrets, secrets)
    for number in range(5):
        wire.send(0, 1, b"%d" % number)
    recorded, wire.accepted = list(wire.sent), []
    for each in recorded:
        wire.deliver(*each)
    assert not wire.accepted
    wire.boot(1, secrets)
    for each in recorded:
        wire.deliver(*each)
    # The replays are rejected. The last datagram can still arrive, because the sender sends it
    # again when it learns that the receiver has restarted.
    assert set(wire.accepted) <= {(1, b"4")}
    wire.accepted.clear()
    wire.send(0, 1, b"to the new boot")
    assert wire.accepted == [(1, b"to the new boot")]


def test_reflected_datagram_is_rejected(tmp_path: Path) -> None:
    notices: list[bytes] = []
    seal = ring(tmp_path / "s", OLD).datagrams(lambda data, _: notices.append(data), "n0")
    for recipient in ("n1", "n0", ""):
        with pytest.raises(SealError) as raised:
            seal.decrypt(seal.encrypt(b"packet", ("", 1), recipient), ("", 1))
        assert raised.value.code == "reflected"
    assert not notices


@pytest.mark.parametrize("seed", range(20))
def test_misrouted_datagram_is_accepted_only_by_its_recipient(tmp_path: Path, seed: int) -> None:
    """The test replays captured datagrams to random nodes with arbitrary source addresses, and
    restarts nodes in between.
    """
    rng, secrets = Random(seed), ring(tmp_path / "s", OLD)
    sent: list[bytes] = []
    accepted: list[bytes] = []

    def boot(number: int) -> DatagramCipher:
        return secrets.datagrams(lambda data, _: sent.append(data), f"n{number}")

    seals = [boot(number) for number in range(3)]
    for step in range(2_000):
        node, other = rng.sample(range(3), 2)
        if rng.random() < 0.01:
            seals[node] = boot(node)
        elif not sent or rng.random() < 0.1:
            sent.append(seals[node].encrypt(b"%d %d" % (other, step), ("", other), f"n{other}"))
        else:
            with suppress(SealError):
                if opened := seals[node].decrypt(rng.choice(sent[-3:]), ("", other)):
                    assert opened.startswith(b"%d " % node)
                    accepted.append(opened)
    assert len(accepted) > 10


def test_notice_from_another_node_does_not_cause_a_duplicate(tmp_path: Path) -> None:
    secrets = ring(tmp_path / "s", OLD)
    wire = Wire(secrets, secrets)
    wire.send(0, 1, b"first")
    first = wire.sent[0][2]
    wire.send(0, 1, b"second")
    notices: list[bytes] = []
    secrets.datagrams(lambda data, _: notices.append(data), "n2").decrypt(first, ("", 0))
    wire.deliver(1, 0, notices[0])
    wire.send(0, 1, b"third")
    assert wire.accepted == [(1, b"first"), (1, b"second"), (1, b"third")]


async def test_node_at_the_address_of_another_receives_only_packets_for_any_member(
    tmp_path: Path,
) -> None:
    secrets, absent = ring(tmp_path / "s", OLD), NodeId("n3")
    async with exchanges("n1", "n2", rings={"n1": secrets, "n2": secrets}) as (a, b):
        # Send over a new connection, then over the established connection, and then over a
        # connection that the receiver opened.
        for sender, receiver in ((a, b), (a, b), (b, a)):
            receiver.packets.clear()
            request = replace(ping(sender.name, 2), body=PushPull((), answer=False))
            response = replace(ping(sender.name, 0), body=PushPull((), answer=True))
            sender.links.send(absent, receiver.address, ping(sender.name, 0))
            sender.links.send(absent, receiver.address, response)
            sender.links.send(NOBODY, receiver.address, ping(sender.name, 1))
            sender.links.send(absent, receiver.address, request)
            sender.send(receiver, 3)
            await soon(lambda r=receiver: 3 in r.numbers)
            for to, number in ((absent, 0), (absent, 0), (receiver.name, 4), (NOBODY, 5)):
                sender.datagrams.send(to, receiver.address, ping(sender.name, number))
                await soon(lambda r=receiver, n=number: not n or n in r.numbers)
            assert receiver.numbers == [1, 2, 3, 4, 5]


async def test_datagram_to_the_own_address_is_not_reported_as_a_wrong_secret(
    tmp_path: Path,
) -> None:
    async with exchanges("n1", rings={"n1": ring(tmp_path / "s", OLD)}) as (node,):
        node.datagrams.send(NodeId("n2"), node.address, ping(node.name, 1))
        await soon(lambda: node.rejections or node.packets)
        assert node.rejections == [("unknown", node.address)]


@given(st.permutations(range(1, 40)), st.integers(0, 2**40))
def test_each_counter_is_accepted_once_in_any_order(order: list[int], base: int) -> None:
    session = DecryptionSession(cipher=None)  # pyrefly: ignore[bad-argument-type]
    assert all(session.record_if_unseen(base + counter) for counter in order)
    assert not any(session.record_if_unseen(base + counter) for counter in order)
    assert session.record_if_unseen(base + 39 + REPLAY_WINDOW)
    assert not session.record_if_unseen(base + 39)
    assert session.record_if_unseen(base + 40)


def test_node_with_the_old_secret_is_accepted_while_that_secret_is_listed(
    tmp_path: Path,
) -> None:
    here, asleep = tmp_path / "here", tmp_path / "asleep"
    wire = Wire(ring(here, NEW, OLD), ring(asleep, OLD))
    wire.send(0, 1, b"good morning")
    wire.send(1, 0, b"hello")
    wire.send(0, 1, b"how are you")
    assert wire.accepted == [(1, b"good morning"), (0, b"hello"), (1, b"how are you")]
    wire.boot(0, ring(here, NEW))
    wire.send(0, 1, b"the old one is gone")
    wire.send(1, 0, b"hello?")
    assert len(wire.accepted) == 3
    assert "other-secret" in wire.rejected


def test_secret_file_is_reloaded_unless_it_is_invalid(
    tmp_path: Path,
) -> None:
    path = tmp_path / "s"
    secrets = ring(path, OLD)
    assert not secrets.refresh()
    ring(path, NEW, OLD)
    assert secrets.refresh()
    newest = secrets.first.id
    path.write_bytes(b"short\n")
    assert not secrets.refresh()
    assert secrets.error is not None
    assert secrets.error.kind == "secret-too-short"
    assert secrets.first.id == newest


def test_secret_that_an_invalid_file_lacks_is_dropped(tmp_path: Path) -> None:
    path = tmp_path / "s"
    secrets = ring(path, NEW, OLD, b"clear")
    path.write_bytes(NEW + b"\nshort\n")
    assert secrets.refresh()
    assert (len(secrets.secrets), secrets.accepts_clear) == (1, False)
    ring(path, NEW)
    assert not secrets.refresh()
    assert secrets.error is None


@pytest.mark.parametrize(
    ("content", "kind"),
    [(b"", "no-secret"), (b"# none\n", "no-secret"), (b"1234567890\n", "secret-too-short")],
)
def test_invalid_secret_file_error_explains_how_to_generate_a_secret(
    tmp_path: Path, content: bytes, kind: str
) -> None:
    path = tmp_path / "s"
    path.write_bytes(content)
    with raises_kind(SecretError, kind, "openssl rand"):
        Keyring(path)


def linked(
    dialler: Keyring, acceptor: Keyring
) -> tuple[StreamCipher, StreamCipher, list[bytes], list[bytes]]:
    outgoing: list[bytes] = []
    incoming: list[bytes] = []
    a = dialler.link(outgoing.append, dialled=True)
    b = acceptor.link(incoming.append, dialled=False)
    a.start_handshake()
    b.start_handshake()
    return a, b, outgoing, incoming


def pieces(data: bytes, size: int) -> Iterable[bytes]:
    return (data[at : at + size] for at in range(0, len(data), size))


@pytest.mark.parametrize("size", [1, 7, 100_000_000])
def test_stream_round_trips_in_any_chunk_size(tmp_path: Path, size: int) -> None:
    a, b, outgoing, incoming = linked(ring(tmp_path / "a", NEW, OLD), ring(tmp_path / "b", OLD))
    for piece in pieces(outgoing[0], size):
        assert not b.decrypt(piece)
    assert b.can_send
    for piece in pieces(incoming[0], size):
        assert not a.decrypt(piece)
    assert a.can_send
    long = os.urandom(2 * RECORD_BYTES_MAX + 1 if size > 7 else 99)
    for seal, other in ((a, b), (b, a)):
        sealed = seal.encrypt(b"short") + seal.encrypt(long)
        assert b"short" not in sealed
        assert b"".join(other.decrypt(piece) for piece in pieces(sealed, size)) == b"short" + long


def test_recorded_connection_cannot_be_replayed(tmp_path: Path) -> None:
    secrets = ring(tmp_path / "s", OLD)
    a, b, outgoing, incoming = linked(secrets, secrets)
    b.decrypt(outgoing[0])
    a.decrypt(incoming[0])
    recorded = a.encrypt(b"write this")
    assert b.decrypt(recorded) == b"write this"
    with pytest.raises(SealError):
        b.decrypt(recorded)
    again = secrets.link(incoming.append, dialled=False)
    again.decrypt(outgoing[0])
    with pytest.raises(SealError):
        again.decrypt(recorded)


async def test_encryption_can_be_enabled_in_steps_without_an_outage(
    tmp_path: Path,
) -> None:
    steps = (None, (b"clear", OLD), (OLD, b"clear"), (OLD,))
    for number, (before, after) in enumerate(pairwise(steps)):
        rings = {
            name: ring(tmp_path / f"{name}{number}", *lines)
            for name, lines in (("n1", before), ("n2", after))
            if lines is not None
        }
        async with exchanges("n1", "n2", rings=rings) as (a, b):
            for one, other in ((a, b), (b, a)):
                one.send(other, 1)
                one.send_datagram(other, 2)
            await soon(lambda a=a, b=b: sorted(a.numbers) == sorted(b.numbers) == [1, 2])


async def test_nodes_with_a_different_secret_are_rejected_with_a_reason(
    tmp_path: Path,
) -> None:
    ours, theirs = ring(tmp_path / "a", OLD), ring(tmp_path / "b", NEW)
    rings = {"n1": ours, "n2": ours, "n3": theirs}
    async with exchanges("n1", "n2", "n3", "n4", rings=rings) as made:
        by_name = {each.name: each for each in made}
        n1, n2, n3, n4 = (by_name[name] for name in sorted(by_name))
        n1.send(n2, 1)
        n1.send_datagram(n2, 2)
        await soon(lambda: sorted(n2.numbers) == [1, 2])
        n2.send(n1, 3)
        await soon(lambda: n1.numbers == [3])
        for outsider in (n3, n4):
            before = len(n1.rejections), len(outsider.rejections)
            outsider.send(n1, 4)
            outsider.send_datagram(n1, 5)
            n1.send(outsider, 6)
            n1.send_datagram(outsider, 7)
            await soon(lambda s=outsider, b=before: len(n1.rejections) >= b[0] + 2 and len(s.rejections) >= b[1] + 2)  # fmt: skip
            assert {reason for reason, _ in n1.rejections + outsider.rejections} == {"secret"}
        assert n1.numbers == [3]
        assert not n3.packets
        assert not n4.packets


async def test_http_port_is_not_reported_as_a_node_without_the_secret(tmp_path: Path) -> None:
    async def respond(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.read(1024)
        writer.write(b"HTTP/1.1 400 Bad Request\r\n\r\n")

    rings = {"n1": ring(tmp_path / "n1", OLD)}
    async with TcpServer(respond) as server, exchanges("n1", rings=rings) as (node,):
        node.links.send(NOBODY, server.address, ping(node.name, 1))
        await soon(lambda: node.rejections)
        assert node.rejections[0] == ("malformed", server.address)


async def test_client_is_disconnected_when_its_secret_is_removed(tmp_path: Path) -> None:
    class Reader:
        """The server side of a client's connection to a node."""

        ends = 0

        def frames(self, _stream: FramedStream, _frames: list[memoryview]) -> None: ...

        def nonsense(self, _stream: FramedStream, _reason: DropReason, _detail: str) -> None: ...

        def ended(self, _stream: FramedStream) -> None:
            self.ends += 1

    secrets, reader = ring(tmp_path / "node", OLD), Reader()
    async with exchanges("n1", rings={"n1": secrets}) as (node,):
        node.reader = reader
        client = PeerClient(node.address, cluster="test", ring=ring(tmp_path / "client", OLD))
        asking = asyncio.ensure_future(client.get(b"k"))
        await soon(lambda: node.client_streams)
        ring(tmp_path / "node", NEW)
        assert secrets.refresh()
        node.links.close_revoked_connections()
        await soon(lambda: reader.ends == 1)
        assert isinstance(await asking, Refusal)
        await client.close()


def test_datagram_overhead_is_at_most_48_bytes() -> None:
    assert DATAGRAM_OVERHEAD <= 48
