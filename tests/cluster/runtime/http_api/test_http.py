"""Tests of HTTP connections: keep-alive, pipelining, timeouts and malformed input."""

from __future__ import annotations

import asyncio
import re
from contextlib import AsyncExitStack, suppress

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from cluster.protocol.messages import GetRequest, PutRequest
from cluster.runtime.http_api import server as server_module
from tests.cluster.runtime.http_api.fake_node import FakeNode, exchange, http, parse, window
from tests.cluster.runtime.soon import soon
from tests.support.idle_clock import run_on_idle_clock

HEALTH = b"GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n"

JUNK = st.text(alphabet=" \t:\r\nGETHost/?#%ab1.", max_size=80)


async def connect(address: str) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    host, _, port = address.rpartition(":")
    return await asyncio.open_connection(host, int(port))


async def test_pipelined_requests_get_responses_in_order() -> None:
    async with window(FakeNode()) as address:
        missing = b"GET /nothing HTTP/1.1\r\nHost: localhost\r\n\r\n"
        sent = HEALTH + missing + HEALTH + http("GET", "/healthz")
        answer = await exchange(address, sent)
        assert re.findall(rb"HTTP/1.1 (\d+)", answer) == [b"200", b"404", b"200", b"200"]


async def test_request_can_arrive_byte_by_byte() -> None:
    async with window(FakeNode()) as address:
        reader, writer = await connect(address)
        for byte in http("GET", "/healthz"):
            writer.write(bytes((byte,)))
            await asyncio.sleep(0)
        assert (await reader.read()).startswith(b"HTTP/1.1 200 ")
        writer.close()


async def test_expect_header_gets_100_continue() -> None:
    node = FakeNode()
    async with window(node) as address:
        reader, writer = await connect(address)
        sent = http("PUT", "/kv/a", b"body", Expect="100-continue")
        writer.write(sent[:-4])
        assert await reader.readuntil(b"\r\n\r\n") == b"HTTP/1.1 100 Continue\r\n\r\n"
        writer.write(b"body")
        assert (await reader.read()).startswith(b"HTTP/1.1 418 ")
        writer.close()


async def test_client_can_read_the_413_for_an_oversized_body() -> None:
    # Closing a socket with unread bytes would reset it and discard the response.
    async with window(FakeNode()) as address:
        reader, writer = await connect(address)
        body = bytes(4 << 20)
        writer.write(http("PUT", "/kv/a", body))
        assert (await reader.read()).startswith(b"HTTP/1.1 413 ")
        writer.close()


async def test_idle_connection_is_closed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(server_module, "IDLE_S", 0.02)
    async with window(FakeNode()) as address:
        assert await exchange(address, b"") == b""
        async with asyncio.timeout(30):
            while True:
                # On a busy machine, the idle timeout can expire before the server reads the data.
                with suppress(ConnectionResetError):
                    assert await exchange(address, b"GET / HT") == b""
                    if (await exchange(address, HEALTH)).startswith(b"HTTP/1.1 200 "):
                        break


async def test_missing_body_times_out_with_408(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(server_module, "REQUEST_S", 0.02)
    monkeypatch.setattr(server_module, "LINGER_S", 0.02)
    async with window(FakeNode()) as address:
        answer = await exchange(address, http("PUT", "/kv/a", Content_Length="5"))
        assert parse(answer)[0] == 408


async def test_chunked_body_is_accepted() -> None:
    node = FakeNode()
    async with window(node) as address:
        sent = http("PUT", "/kv/a", Transfer_Encoding="chunked")
        await exchange(address, sent + b"3\r\nabc\r\n2\r\nde\r\n0\r\n\r\n")
    (put,) = node.asked
    assert isinstance(put, PutRequest)
    assert put.value == b"abcde"


@pytest.mark.parametrize(
    ("path", "key"),
    [
        ("a%2Fb", b"a/b"),
        ("../x", b"../x"),
        ("a//b", b"a//b"),
        ("%FF%00", b"\xff\0"),
        ("a+b", b"a+b"),
    ],
)
async def test_key_is_taken_from_the_path_without_normalization(path: str, key: bytes) -> None:
    node = FakeNode()
    async with window(node) as address:
        await exchange(address, http("GET", f"/kv/{path}?r=1"))
    assert node.asked == [GetRequest(key, 1, 0)]


async def test_disconnect_before_the_body_logs_no_error(
    capfd: pytest.CaptureFixture[str],
) -> None:
    async with window(FakeNode()) as address:
        for _ in range(50):
            _, writer = await connect(address)
            writer.write(http("PUT", "/kv/a", b"body", Expect="100-continue")[:-4])
            writer.close()
        assert parse(await exchange(address, http("GET", "/healthz")))[0] == 200
    assert capfd.readouterr().err == ""


async def test_server_closes_promptly_with_requests_in_flight() -> None:
    node = FakeNode()
    node.silent = True
    loop = asyncio.get_running_loop()
    upgrade = {
        "Upgrade": "websocket",
        "Sec_WebSocket_Version": "13",
        "Sec_WebSocket_Key": "AAAAAAAAAAAAAAAAAAAAAA==",
    }
    async with AsyncExitStack() as stack:
        address = await stack.enter_async_context(window(node))
        _, idle = await connect(address)
        _, asking = await connect(address)
        asking.write(b"GET /kv/a HTTP/1.1\r\nHost: localhost\r\n\r\n")
        observer, watching = await connect(address)
        watching.write(http("GET", "/facts", b"", **upgrade))
        await observer.readuntil(b"\r\n\r\n")
        await soon(lambda: node.asked)
        began = loop.time()
        await stack.aclose()
        assert loop.time() - began < 10  # By default, aiohttp waits 60 seconds for the requests.
        assert node.cancelled == 1
        for writer in (idle, asking, watching):
            writer.close()


async def _survives(sent: bytes) -> bytes:
    """Send bytes and return the response. Check that the server still works and leaks nothing."""
    strays: list[dict[str, object]] = []
    asyncio.get_running_loop().set_exception_handler(lambda _, context: strays.append(context))
    async with window(FakeNode()) as address:
        reader, writer = await connect(address)
        writer.write(sent)
        writer.write_eof()
        answer = await asyncio.wait_for(reader.read(), 30)
        writer.close()
        assert parse(await exchange(address, http("GET", "/healthz")))[0] == 200
    assert not strays
    return answer


@pytest.mark.slow
@settings(suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(st.one_of(st.binary(max_size=400), JUNK.map(lambda text: HEALTH[:-2] + text.encode())))
def test_random_input_is_rejected_or_harmless(
    capfd: pytest.CaptureFixture[str], junk: bytes
) -> None:
    answer = run_on_idle_clock(_survives(junk))
    assert not answer or answer.startswith(b"HTTP/1.")
    assert b"<html" not in answer.lower()
    assert b"Traceback" not in answer
    assert capfd.readouterr().err == ""
