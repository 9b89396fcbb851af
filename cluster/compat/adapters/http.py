"""The old handlers of the HTTP API, which routed requests themselves."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from cluster.api import routes_admin
from cluster.api.http import ApiContext, HttpRequest, HttpResponse, ServedNode
from cluster.api.routes_streams import TopicFeeds
from cluster.api.server import HttpApi


async def handle(backend: ServedNode, request: HttpRequest) -> HttpResponse:
    return await handle_with_feeds(backend, TopicFeeds(backend), request)


async def handle_with_feeds(
    backend: ServedNode, audience: TopicFeeds, request: HttpRequest
) -> HttpResponse:
    """Dispatch a request to its handler. The caller must check the request's host, origin and
    token.
    """
    context = ApiContext(backend)
    context._parts[TopicFeeds] = audience
    route, rest = HttpApi(backend)._match_route_and_parameter(request.path)
    return await route.handler(request.method)(context, route.argument(backend, rest), request)


async def handle_topic(self: TopicFeeds, request: HttpRequest) -> HttpResponse:
    return await handle_with_feeds(self._node, self, request)


async def command(backend: ServedNode, body: bytes) -> HttpResponse:
    return await handle(backend, HttpRequest("POST", "/command", "", {}, body))


def fault(backend: ServedNode, body: bytes) -> HttpResponse:
    """Inject a fault synchronously. This works because the asynchronous handler never suspends."""
    request = HttpRequest("POST", "/fault", "", {}, body)
    try:
        routes_admin.post_fault(ApiContext(backend), "", request).send(None)
    except StopIteration as finished:
        return finished.value
    raise RuntimeError("the fault handler was suspended")


def connect(current: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap `TopicFeeds.connect` so that it can be called without the `request` argument."""

    def wrapper(self: TopicFeeds, topic: str, *args: Any, **kwargs: Any) -> Any:
        if "request" not in kwargs and not (args and isinstance(args[0], HttpRequest)):
            args = (HttpRequest("GET", "", "", {}), *args)
        return current(self, topic, *args, **kwargs)

    return wrapper
