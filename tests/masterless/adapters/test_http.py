"""Tests of the HTTP client that adapters share."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer

from cluster.client.network.tls import client_context
from cluster.observe.polling.errors import ErrorMessageTerms, PollError
from cluster.values.members import Address
from masterless.adapters.http import ForbiddenRequestError, HttpClient

TERMS = ErrorMessageTerms("toy node", "toy")


@asynccontextmanager
async def serving(**options: object) -> AsyncGenerator[tuple[HttpClient, Address, list[str]]]:
    """Start an HTTP server. Yield a client, the server's address, and a list that collects the URL
    path of each request.
    """
    paths: list[str] = []

    async def respond(request: web.Request) -> web.Response:
        paths.append(request.raw_path)
        # "dTpwdw==" is "u:pw" in Base64.
        if request.headers.get("Authorization", "Basic dTpwdw==") != "Basic dTpwdw==":
            return web.Response(status=401)
        status = int(request.query.get("status", 200))
        body = b"x" * 2_000 if request.path == "/large" else b"[1]"
        return web.Response(status=status, body=body, headers={"Location": "/elsewhere"})

    app = web.Application()
    app.router.add_route("*", "/{path:.*}", respond)
    client = HttpClient(TERMS, [r"GET /db/.+", "GET /large"], response_bytes_max=1_000, **options)  # type: ignore[arg-type]
    async with TestServer(app, host="127.0.0.1") as server:
        try:
            yield client, Address(f"127.0.0.1:{server.port}"), paths
        finally:
            await client.close()


async def test_only_allowed_requests_are_sent_and_paths_stay_unchanged() -> None:
    async with serving() as (client, address, paths):
        assert await client.get_json(address, "/db/a%2Fb", list[int]) == [1]
        for path, body in (("/other", None), ("/large/more", None), ("/db/a", b"")):
            with pytest.raises(ForbiddenRequestError):
                await client.request(address, path, body)
    assert paths == ["/db/a%2Fb"]


@pytest.mark.parametrize(
    ("path", "kind"),
    [
        ("/large", "wrong-protocol"),
        ("/db/a", "wrong-protocol"),
        ("/db/a?status=302", "wrong-protocol"),
        ("/db/a?status=401", "auth"),
        ("/db/a?status=403", "auth"),
        ("/db/a?status=503", "not-ready"),
    ],
)
async def test_unusable_response_has_a_kind(path: str, kind: str) -> None:
    async with serving() as (client, address, paths):
        with pytest.raises(PollError) as caught:
            await client.get_json(address, path, dict[str, int])
    assert (caught.value.kind, paths) == (kind, [path])


@pytest.mark.parametrize(("password", "requests"), [("pw", 3), ("wrong", 1)])
async def test_rejected_password_is_sent_once(password: str, requests: int) -> None:
    async with serving(basic_auth=("u", password)) as (client, address, paths):
        attempts = (client.request(address, "/db/a") for _ in range(3))
        results = await asyncio.gather(*attempts, return_exceptions=True)
    assert len(paths) == requests
    assert {isinstance(r, PollError) and not r.retry for r in results} == {password == "wrong"}


@pytest.mark.slow
async def test_tls_to_a_plain_server_is_a_tls_error() -> None:
    async with serving(tls=client_context("", "", "")) as (client, address, _):
        with pytest.raises(PollError) as caught:
            await client.request(address, "/db/a")
    assert caught.value.kind == "tls"
