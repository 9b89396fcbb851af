"""Tests that pin the text of start-up errors, store errors, log lines and transport messages."""

from __future__ import annotations

import asyncio
import errno
import gc
import os
import re
import socket
from collections.abc import Iterator
from pathlib import Path
from random import Random
from typing import Never
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from cluster.__main__ import run_node
from cluster.protocol.inputs import DnsChanged
from cluster.protocol.wire import SealError, encode_frame
from cluster.runtime import node_log
from cluster.runtime.encryption import Keyring
from cluster.runtime.network import addresses
from cluster.runtime.network.faults import TransportFault, TransportFaults
from cluster.runtime.network.names import build_advertised_addresses
from cluster.runtime.network.receivers import NO_SECRET_HERE
from cluster.runtime.option_checks import warn_if_unauthenticated
from cluster.runtime.options import NodeOptions
from cluster.runtime.storage.datadir import StoreError, classify_os_error
from cluster.runtime.storage.health import DiskHealth
from cluster.runtime.storage.store import Store
from cluster.util.text_files import SecretError
from cluster.values.members import Address, NodeId
from cluster.values.snapshot import DiskUsage
from tests.cluster.runtime.failures import INVALID_OPTIONS
from tests.cluster.runtime.network.linked_nodes import exchanges, ping, raw
from tests.cluster.runtime.soon import soon
from tests.cluster.runtime.wording import assert_wording, error_text

GOLDEN = Path(__file__).with_name("golden")


def test_start_up_messages(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SSL_CERT_FILE", "")  # `run_node` changes both variables.
    monkeypatch.setenv("SSL_CERT_DIR", "")
    valid = NodeOptions("n1", str(tmp_path / "n1"))
    public = replace(valid, gossip="192.0.2.1:1", public=True)
    try:
        for options, _, _ in INVALID_OPTIONS:
            run_node(replace(valid, **options))
        run_node(replace(public, gossip="192.0.2.1:0"))
    finally:
        gc.enable()
    with node_log.configure_logging("n1", None):
        warn_if_unauthenticated(public)
        warn_if_unauthenticated(replace(public, http="192.0.2.1:2"))
    messages = capsys.readouterr().err.splitlines()
    with socket.create_server(("127.0.0.1", 0)) as other:
        taken = addresses.bound_address(other)
        text = error_text(addresses.BindError, addresses.bind_listener, taken)
    everywhere, loopback = Address("0.0.0.0:7400"), Address("127.0.1.1:7400")
    names = build_advertised_addresses(everywhere, everywhere, "n2:7400", "", ())
    messages += [
        text.replace(taken, "ADDRESS"),
        names.unroutable_address_error(DnsChanged((), loopback, loopback)),
    ]
    assert_wording(GOLDEN / "start_up.txt", messages, tmp_path)


def store_messages(path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    def rejection(name: str = "n1", cluster: str = "test", partitions: int = 64) -> str:
        return error_text(StoreError, Store, path, name, cluster, partitions)

    for number in (errno.ENOSPC, errno.EACCES, errno.ENOTDIR, errno.EIO):
        yield str(classify_os_error(path, OSError(number, "REASON")))
    store = Store(path, "n1", "test", 64)
    for number in (errno.EACCES, errno.EROFS):
        message = str(classify_os_error(path, OSError(number, "REASON")))
        yield message.replace(f"-R {os.geteuid()} ", "-R UID ")
    yield rejection().replace(f" {os.getpid()}.", " PID.")
    monkeypatch.setattr(DiskHealth, "_has_space", lambda _health: False)
    for data_bytes in (5, 200):
        usage = DiskUsage(data_bytes, 0, volume_bytes=210)
        monkeypatch.setattr(
            "cluster.runtime.storage.health.measure_usage", Mock(return_value=usage)
        )
        yield store.health.describe_commit_error(OSError())
    moved = path.rename(path.with_name("moved"))
    yield store.health.missing_file_error()
    moved.rename(path)
    store.mark_as_outdated_copy()
    store.close()
    yield rejection()
    (path / "older-copy").unlink()
    yield from (rejection(name="n2"), rejection(cluster="other"), rejection(partitions=128))
    (path / "data.mdb").write_bytes(b"junk" * 4_096)
    yield rejection()
    identity = path / "node.json"
    identity.write_bytes(identity.read_bytes().replace(b'"format":2', b'"format":1'))
    yield rejection()
    identity.write_text("{")
    yield rejection()


def test_store_messages(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert_wording(GOLDEN / "store.txt", store_messages(tmp_path / "n1", monkeypatch), tmp_path)


def secret_messages(path: Path) -> Iterator[str]:
    for content in (b"", b"1234567890\n"):
        path.write_bytes(content)
        yield error_text(SecretError, Keyring, path)
    seals = []
    for secret in (b"a" * 32, b"b" * 32):
        path.write_bytes(secret)
        seals.append(Keyring(path).datagrams(lambda _data, _place: None))
    sender, receiver = seals
    place = ("", 0)
    sealed = sender.encrypt(b"packet", place)
    yield error_text(SealError, receiver.decrypt, b"unencrypted", place)
    yield error_text(SealError, receiver.decrypt, sealed, place)
    yield error_text(SealError, sender.decrypt, sealed + b"!", place)
    yield error_text(SealError, sender.decrypt, sealed, place)
    yield NO_SECRET_HERE


async def test_transport_messages(tmp_path: Path) -> None:
    faults = TransportFaults(Random(0))
    faults.apply(TransportFault("cut", (NodeId("n2"),)))
    faults.apply(TransportFault("loss", fraction=0.5))
    async with exchanges("n1") as (node,):
        reader, writer = await raw(node.address)
        writer.write(encode_frame(ping(NodeId("n9"), 1, cluster="other")))
        await reader.read()
        writer.close()
    messages = [*faults.describe_active(), *node.details, *secret_messages(tmp_path / "secret")]
    assert_wording(GOLDEN / "transport.txt", messages, tmp_path)


async def test_open_file_limit_message(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    def fail_to_open(*_: object) -> Never:
        raise OSError(errno.EMFILE, "Too many open files")

    with monkeypatch.context() as patch:
        patch.setattr(node_log, "FILES_EVERY_S", 0.001)
        patch.setattr(node_log.os, "open", fail_to_open)
        checking = asyncio.create_task(node_log.warn_on_fd_exhaustion())
        await soon(lambda: caplog.messages)
        checking.cancel()
    messages = [re.sub(r"-?\d+", "N", message) for message in caplog.messages]
    assert_wording(GOLDEN / "log.txt", messages, tmp_path)
