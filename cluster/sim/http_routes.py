"""Serves HTTP requests on simulated nodes, with the same route handlers as a real node.

A handler awaits only the node's response, so no event loop is needed.
"""

from __future__ import annotations

from typing import Final

from cluster.client.protocol import HttpReply, Request
from cluster.runtime.http_api import routes_keys, routes_kv, routes_rooms
from cluster.runtime.http_api.http import (
    COMMON_HEADERS,
    ApiContext,
    HttpError,
    HttpRequest,
    HttpResponse,
    ServedNode,
)

ROUTES: Final = tuple(
    route
    for route in (*routes_kv.ROUTES, *routes_keys.ROUTES, *routes_rooms.ROUTES)
    if route.path in ("/kv/KEY", "/keys", "/keys/coverage", "/rooms/NAME", "/rooms")
)


async def serve(node: ServedNode, request: Request) -> HttpReply:
    """Return a node's response to a client's request."""
    path, _, query = request.path.partition("?")
    headers = {key.lower(): value for key, value in (request.headers or {}).items()}
    try:
        response = await _dispatch_to_handler(
            node, HttpRequest(request.method, path, query, headers, request.body)
        )
    except HttpError as error:
        response = error.to_response()
    headers = {**COMMON_HEADERS, "Content-Type": response.content_type, **response.headers}
    return HttpReply(response.status, headers, response.body)


def serve_without_event_loop(node: ServedNode, request: Request) -> HttpReply:
    """Like `serve`, for a node whose `request` method never suspends."""
    try:
        serve(node, request).send(None)
    except StopIteration as end:
        return end.value
    raise AssertionError(
        "a request handler awaited an operation that the simulator does not support"
    )


async def _dispatch_to_handler(node: ServedNode, request: HttpRequest) -> HttpResponse:
    if len(request.body) > node.config.data.value_bytes_max:
        limit = f"a body has at most {node.config.data.value_bytes_max} bytes"
        raise HttpError(413, "body too long", limit)
    for route in ROUTES:
        affixes = route.split_path_at_parameter()
        if request.path.startswith(affixes[0]) if affixes else request.path == route.path:
            argument = route.argument(node, request.path[len(affixes[0]) :] if affixes else "")
            return await route.handler(request.method)(ApiContext(node), argument, request)
    raise HttpError(
        501, "no such path", "a simulated node supports only key-value and room requests"
    )
