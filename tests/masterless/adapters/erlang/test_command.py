"""Tests of the command line against Erlang nodes: cookie sources, errors and exit statuses."""

from __future__ import annotations

import asyncio
import json
import os
import sys
from asyncio.subprocess import PIPE
from pathlib import Path

import pytest

from masterless.adapters.erlang.dist.terms import Atom, Term
from tests.masterless.adapters.erlang.fake import COOKIE, Call, Fake, plain
from tests.support.loopback import TcpServer, never_respond

ROOT = Path(__file__).parents[4]
NAME = "n1@127.0.0.1"


async def run(*words: str, typed: str = "") -> tuple[int | None, str, str]:
    """Run the command, and return its exit status, stdout and stderr."""
    process = await asyncio.create_subprocess_exec(
        *(sys.executable, str(ROOT / "masterless/__main__.py"), *words),
        stdin=PIPE,
        stdout=PIPE,
        stderr=PIPE,
    )
    out, wrong = await process.communicate(typed.encode())
    return process.returncode, out.decode(), wrong.decode()


@pytest.fixture
def cookie_file(tmp_path: Path) -> str:
    """Return the path of a file with the correct cookie."""
    file = tmp_path / "a cookie & more"
    file.write_text(f"{COOKIE}\n")
    return str(file)


@pytest.mark.slow
async def test_cookie_is_read_from_a_file_or_stdin(cookie_file: str) -> None:
    async with Fake(NAME, plain(NAME)).up() as fake:
        address = f"erlang://{NAME}?epmd={fake.epmd}"
        code, out, wrong = await run("status", address, "--json", "--cookie-file", cookie_file)
        assert (code, wrong) == (4, "")  # The mock doesn't support every check.
        assert NAME in json.dumps(json.loads(out))
        code, typed, wrong = await run(
            "status", "--cookie-file", "-", address, "--json", typed=COOKIE
        )
        assert (code, wrong) == (4, "")
        assert COOKIE not in out + typed


@pytest.mark.slow
async def test_address_without_a_scheme_suggests_the_full_address() -> None:
    code, _, wrong = await run("status", f"{NAME},n2@127.0.0.1")
    assert code == 2
    assert f"erlang://{NAME},n2@127.0.0.1" in wrong


@pytest.mark.slow
async def test_recording_contains_neither_the_cookie_nor_its_path(
    cookie_file: str, tmp_path: Path
) -> None:
    kept = tmp_path / "erlang.rec"
    async with Fake(NAME, plain(NAME)).up() as fake:
        address = f"erlang://{NAME}?epmd={fake.epmd}"
        code, _, _ = await run(
            "record", address, str(kept), "--cookie-file", cookie_file, "--for", "0.5"
        )
    assert code == 0
    assert COOKIE.encode() not in kept.read_bytes()
    assert b"cookie" not in kept.read_bytes()


@pytest.mark.slow
async def test_wrong_cookie_error_omits_the_cookie() -> None:
    async with Fake(NAME, plain(NAME)).up() as fake:
        address = f"erlang://{NAME}?epmd={fake.epmd}"
        code, out, wrong = await run("members", address, "--cookie-file", "-", typed="hunter2\n")
    assert (code, out) == (3, "")
    assert NAME in wrong
    assert "--cookie-file" in wrong
    assert "hunter2" not in wrong
    assert wrong.count("\n") == 1


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "sentence"),
    [
        (
            ("status", "127.0.0.1:1", "--cookie-file", "x"),
            "can be used only with erlang://NAME@HOST",
        ),
        (("status", f"erlang://{NAME}?cookie=x"), "use --cookie-file FILE"),
        (("incidents", f"erlang://{NAME}"), "Only inspect, status, members, ring and record"),
        (("rooms", f"erlang://{NAME}"), "Only inspect, status, members, ring and record"),
        (("status", "erlang://n1"), "erlang://NAME@HOST"),
    ],
)
async def test_usage_error_prints_one_line(words: tuple[str, ...], sentence: str) -> None:
    code, out, wrong = await run(*words)
    assert (code, out) == (2, "")
    assert sentence in wrong
    assert wrong.count("\n") == 1


@pytest.mark.slow
async def test_malformed_names_and_numbers_crash_no_command(cookie_file: str) -> None:
    wild = (
        "\x1b[2Jz@127.0.0.1",
        "",
        "noat",
        "b@\0",
        "b@a..b",
        f"b@{'a' * 80}",
        "b@h\n",
        "observer",
    )
    calm = plain(NAME, *wild)

    def hostile(call: Call) -> Term:
        asked = {*map(str, call[2]), call[1]}
        if "memory" in asked:
            return [(Atom("total"), 1 << 8000), (Atom("binary"), 1 << 8000)]
        if "otp_release" in asked:
            return [0xD800, 0x9B, 0x1B]
        if {"convert_time_unit", "message_queue_len", "start_time"} & asked:
            return 1 << 8000
        if "registered_names" in asked:
            return [1 << 8000, [0xD800], Atom("\x1b[31m")]
        return calm(call)

    async with Fake(NAME, hostile).up() as fake:
        address = f"erlang://{NAME}?epmd={fake.epmd}"
        for word in ("status", "members"):
            code, out, wrong = await run(word, address, "--cookie-file", cookie_file)
            assert "Traceback" not in wrong
            assert code in (0, 1, 4)
            assert NAME in out
            assert out.replace("\n", "").isprintable()


@pytest.mark.slow
async def test_invalid_host_name_prints_one_error_line(cookie_file: str) -> None:
    for host in ("a..b", "a" * 80, "."):
        code, out, wrong = await run("status", f"erlang://x@{host}", "--cookie-file", cookie_file)
        assert (code, out) == (3, "")
        assert f"x@{host}" in wrong
        assert wrong.count("\n") == 1


@pytest.mark.slow
async def test_cookie_file_must_be_a_regular_ascii_file(tmp_path: Path) -> None:
    pipe, other = tmp_path / "pipe", tmp_path / "other"
    os.mkfifo(pipe)
    other.write_bytes("crümbs".encode())
    for file in (pipe, other):
        code, out, wrong = await run("status", f"erlang://{NAME}", "--cookie-file", str(file))
        assert (code, out) == (2, "")
        assert str(file) in wrong
        assert ("ASCII" in wrong) == (file == other)


@pytest.mark.slow
async def test_unresponsive_port_mapper_prints_one_error_line(cookie_file: str) -> None:
    async with TcpServer(never_respond) as server:
        address = f"erlang://{NAME}?epmd={server.port}"
        code, out, wrong = await run("status", address, "--cookie-file", cookie_file)
    assert (code, out) == (3, "")
    assert f"{server.address} " in wrong
    assert "Connection refused" not in wrong
