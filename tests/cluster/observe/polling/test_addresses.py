"""Tests of the errors for mistyped addresses, options and password files of external systems."""

from __future__ import annotations

import os
from argparse import ArgumentTypeError
from pathlib import Path

import pytest

from cluster.observe.polling.addresses import parse_hosts_and_options, read_password_file
from cluster.observe.sources.polled import EngineError, open_adapter
from masterless.cli import argument_types


def test_spaces_around_a_host_are_ignored() -> None:
    assert parse_hosts_and_options("a:1, b:2 , 3", 9)[0] == ["a:1", "b:2", "b:3"]


@pytest.mark.parametrize("hosts", ["http://a:1", "a:1,etcd://b:2", "a b"])
def test_nested_url_or_missing_comma_is_not_a_host_name(hosts: str) -> None:
    with pytest.raises(ValueError, match=hosts.rpartition(",")[2]):
        parse_hosts_and_options(hosts, 9)


@pytest.mark.parametrize(
    ("address", "fragment"),
    [
        ("serf://127.0.0.1:1?auht=secret", "auth="),
        ("etcd://127.0.0.1:1?secret=1", "password-file="),
        ("etcds://127.0.0.1:1?ca=secret", "cacert="),
        ("etcd://127.0.0.1:1?cert=me.pem", "etcds://"),
        ("etcds://127.0.0.1:1?key=me.key", "cert=FILE"),
        ("etcds://127.0.0.1:1?cacert=/nowhere/ca.pem", "/nowhere/ca.pem"),
        ("couchdb://admin@127.0.0.1:1?databse=secret", "database="),
        ("couchdb://admin@127.0.0.1:1/secret", "path"),
        ("couchdb://admin@127.0.0.1:1,couchdb://admin@127.0.0.1:2", "only once"),
    ],
)
def test_error_for_an_option_names_the_correction(address: str, fragment: str) -> None:
    with pytest.raises(EngineError, match=fragment) as caught:
        open_adapter(address, lambda _: None)
    assert "secret" not in str(caught.value)


@pytest.mark.parametrize(
    ("text", "fragment"),
    [
        ("http://admin:secret@127.0.0.1:1", "couchdb://USER@"),
        ("admin:secret@127.0.0.1:1", "couchdb://USER@"),
        ("couch://admin@127.0.0.1:1", "did you mean couchdb"),
    ],
)
def test_error_for_a_missing_scheme_suggests_one(text: str, fragment: str) -> None:
    with pytest.raises(ArgumentTypeError, match=fragment) as caught:
        argument_types.address(text)
    assert "secret" not in str(caught.value)


@pytest.mark.parametrize("content", [b"", b"\r\n", b"\xef\xbb\xbf"])
def test_empty_password_file_is_rejected(tmp_path: Path, content: bytes) -> None:
    (file := tmp_path / "password").write_bytes(content)
    with pytest.raises(EngineError, match="is empty"):
        read_password_file(str(file))


def test_password_from_a_pipe_survives_opening_the_cluster_again() -> None:
    for password in ("first", "second"):
        reader, writer = os.pipe()
        os.write(writer, password.encode())
        os.close(writer)
        try:
            assert [read_password_file(f"/dev/fd/{reader}") for _ in range(2)] == [password] * 2
        finally:
            os.close(reader)
