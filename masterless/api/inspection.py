"""`inspect`: reads a running cluster once."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextvars import copy_context
from functools import partial
from ssl import SSLContext
from typing import Final

from cluster.client.errors import ErrorKind, RequestError
from cluster.client.failover import join_addresses, parse_addresses
from cluster.client.network.hostnames import private_hostnames
from cluster.client.network.tls import client_context
from cluster.client.sync_client import Client
from cluster.observe.polling.errors import PollErrorKind
from cluster.observe.polling.registry import EngineError, without_secrets
from cluster.observe.sources.polled import read_cluster
from cluster.observe.tunnels.findings import append_tunnel_warning, route_failure
from cluster.observe.tunnels.opening import open_route, resolve_seed_address
from cluster.observe.tunnels.options import parse_route
from masterless.api.status import Status
from masterless.cli.cluster_queries import fetch_cluster_view
from masterless.cli.errors import CommandError
from masterless.cli.http_requests import (
    REQUEST_TIMEOUT_S,
    RETRY_TIMEOUT_S,
    SHORT_TIMEOUT_S,
    to_command_error,
)

_KIND_OF_POLL_ERROR: Final[dict[PollErrorKind, ErrorKind]] = {
    "auth": "auth",
    "tls": "tls",
    "wrong-protocol": "protocol",
    "not-ready": "unavailable",
    "other-cluster": "rejected",
    "would-harm": "rejected",
}


def inspect(
    addresses: str | Iterable[str],
    *,
    token: str = "",
    tls: bool | SSLContext = False,
    via: str | None = None,
    mapped: Mapping[str, str] | None = None,
) -> Status:
    """Query every node of a cluster, and return the cluster's health.

    Nothing is changed, except that masterless removes its own node name from an Elixir application's
    hash ring if the ring has added it.

    `addresses` are one or more masterless nodes, with `token` and `tls` as for `Client`, or the URL of
    an external system, such as "redis://127.0.0.1:7000". If a problem might be transient, the function
    keeps polling for a few seconds.

    `via` is a route as for `--via`, such as "ssh://bastion". `mapped` maps announced addresses to the
    addresses to use instead, like `--map`. The route applies only to this call.

    Raises RequestError if no node can be read, and ValueError if an address or the route is invalid.
    If the route is the reason, the error's `code` is "route-failed".
    """
    text = join_addresses(addresses)
    if via is None and not mapped:
        return _inspect(text, token, tls)
    options = parse_route(via, (f"{old}={new}" for old, new in (mapped or {}).items()))
    with open_route(options) as tunnel:
        try:
            return _inspect(text, token, tls)
        except RequestError as error:
            tunnel.check_health().result()
            if reason := route_failure(tunnel):
                raise RequestError(reason, "unreachable", code="route-failed") from None
            error.args = (append_tunnel_warning(str(error), tunnel),)
            raise


def _inspect(addresses: str, token: str, tls: bool | SSLContext) -> Status:
    scheme, separator, _ = addresses.partition("://")
    if separator and scheme.rpartition(",")[2] not in ("http", "https"):
        if token or tls:
            raise ValueError(
                "specify the credentials and TLS options of an external system in its URL"
            )
        return _inspect_external(addresses)
    seeds, tls = parse_addresses(addresses, tls)
    context = client_context() if tls is True else tls
    errors: list[RequestError] = []
    for seed in seeds:
        try:
            with private_hostnames():
                return _inspect_via_seed_node(resolve_seed_address(seed), token, context)
        except RequestError as error:
            errors.append(error)
    worst = min(errors, key=lambda error: error.kind == "unreachable")
    worst.args = ("; ".join(dict.fromkeys(map(str, (worst, *errors)))),)
    raise worst


def _inspect_via_seed_node(seed: str, token: str, tls: bool | SSLContext) -> Status:
    def send(
        peer_timeout_s: float,
        address: str,
        method: str,
        path: str,
        body: bytes,
        headers: dict[str, str],
    ) -> tuple[int, dict[str, str], bytes]:
        timeout_s = REQUEST_TIMEOUT_S if address == seed else peer_timeout_s
        try:
            with Client(address, token=token, tls=tls, timeout=timeout_s, retry_for=0) as client:
                return client.request(method, path, body, headers)
        except RequestError as error:
            raise to_command_error(address, error, has_token=bool(token)) from error

    try:
        view, at = fetch_cluster_view(
            partial(send, SHORT_TIMEOUT_S), seed, CommandError, partial(send, RETRY_TIMEOUT_S)
        )
    except CommandError as error:
        # The cause, if any, is the RequestError from `send`.
        raise error.__cause__ or RequestError(str(error), "protocol") from None
    if not view.nodes:
        raise RequestError(f"{seed} is not a masterless node", "protocol")
    return Status(view, at)


def _inspect_external(url: str) -> Status:
    try:
        # The caller's thread might already run an event loop.
        with ThreadPoolExecutor(1) as thread:
            result = thread.submit(copy_context().run, asyncio.run, read_cluster(url)).result()
    except EngineError as error:
        raise ValueError(str(error)) from None
    if result.view.nodes:
        return Status(result.view, result.at)
    if result.failure is None:
        raise RequestError(f"no response from {without_secrets(url)}", "unreachable")
    details = dict.fromkeys((result.error, *(error.detail for _, error in result.by_address)))
    raise RequestError(
        "; ".join(details), _KIND_OF_POLL_ERROR.get(result.failure.kind, "unreachable")
    )
