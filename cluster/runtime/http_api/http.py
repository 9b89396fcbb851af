"""HTTP requests, responses and routes, as values that are independent of the server.

A route is one path with its methods, and is listed in `ROUTES` in a `routes_*.py` module. The
server needs nothing else. Every error response has the JSON form `{"error", "detail"}`. `error` is
a stable code (`cluster.protocol.messages.ErrorCode`), and `detail` is a human-readable message.
"""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable
from functools import partial
from typing import TYPE_CHECKING, Any, Final, Literal, Protocol, TypeVar
from urllib.parse import parse_qsl, unquote_to_bytes

import msgspec
from msgspec import Struct, field

from cluster.config import Config
from cluster.facts.envelope import Fact
from cluster.protocol.effects import Response
from cluster.protocol.inputs import Request
from cluster.protocol.messages import BroadcastItem, Refusal, RoomRequest
from cluster.protocol.store.operations import DataRequest
from cluster.runtime.http_api.preconditions import (
    CONDITION_HEADERS,
    RequestPreconditions,
    parse_conditions,
)
from cluster.runtime.totals import NodeTotals
from cluster.values.faults import ActiveFaultDescriptions, Direction, FaultKind
from cluster.values.members import EpochAndSeq, NodeId
from cluster.values.replicas import ReplicaJson
from cluster.values.request_errors import NOT_STORED
from cluster.values.snapshot import DroppedMessageCount

if TYPE_CHECKING:  # The site imports this module, and the browser has no LMDB.
    from cluster.runtime.host_faults import HostFaults

JSON: Final = "application/json"
RAW: Final = "application/octet-stream"
JSON_LINES: Final = "application/x-ndjson"
COMMON_HEADERS: Final = {"Server": "masterless", "Cache-Control": "no-store"}
"""Headers of every response. Any write can outdate a response, so no browser or proxy may store one."""
NO_SNIFF_HEADERS: Final = {
    "X-Content-Type-Options": "nosniff",
    "Content-Security-Policy": "sandbox; default-src 'none'",
}
"""Response headers that prevent a browser from sniffing or executing user-supplied content."""
_BAD_ESCAPE: Final = re.compile(r"%(?![0-9A-Fa-f]{2})")

SendMessage = Callable[[bytes | str], Awaitable[None]]
"""A function that sends one binary or text message, waiting while the client's buffer is full."""
StreamProducer = Callable[[SendMessage], Awaitable[None]]
"""A coroutine function that produces the messages of a WebSocket. The WebSocket is closed when it
returns.
"""


_Choice = TypeVar("_Choice", bound=str)
_Response = TypeVar("_Response")
_Instance = TypeVar("_Instance")


class HttpRequest(Struct, frozen=True):
    """An HTTP request. Header names are lowercase, and the path is still percent-encoded."""

    method: str
    path: str
    query: str
    headers: dict[str, str]
    body: bytes = b""

    def parse_query(self, *allowed_names: str) -> dict[str, str]:
        """Return the query parameters. Raise HttpError if the query is malformed or has a parameter
        that isn't in `allowed_names`.
        """
        try:
            pairs = parse_qsl(
                self.query, keep_blank_values=True, strict_parsing=True, max_num_fields=16
            )
        except ValueError:
            raise HttpError(
                400,
                "bad query",
                "the query string is malformed. Use the form ?name=value&name=value",
            ) from None
        for name, _ in pairs:
            if name not in allowed_names:
                known = ", ".join(allowed_names) or "none"
                raise HttpError(
                    400,
                    "unknown parameter",
                    f"{name[:40]!r} is not a parameter of this route (valid parameters: {known})",
                )
        return dict(pairs)

    def conditions(self) -> RequestPreconditions | None:
        """Parse the conditional headers, such as `If-Match`. Return None if the request has none."""
        if CONDITION_HEADERS.isdisjoint(self.headers):
            return None
        try:
            return parse_conditions(self.headers)
        except ValueError as error:
            raise HttpError(400, "bad header", str(error)) from None


class HttpResponse(Struct, frozen=True):
    status: int
    body: bytes = b""
    content_type: str = JSON
    headers: dict[str, str] = field(default_factory=dict[str, str])


class HttpError(Exception):
    """An error that the server returns to the client as a JSON response with an HTTP status."""

    def __init__(
        self,
        status: int,
        error: str,
        detail: str,
        headers: dict[str, str] | None = None,
        *,
        out_of_reach: tuple[str, ...] = (),
    ) -> None:
        super().__init__(f"{error}: {detail}")
        self.status = status
        self.error = error
        self.detail = detail
        self.headers = headers or {}
        self.out_of_reach = out_of_reach

    def to_response(self, **more: object) -> HttpResponse:
        body = {"error": self.error, "detail": self.detail, **more}
        if self.error == NOT_STORED:
            body["may_still_land"] = True
        if self.out_of_reach:
            body["out_of_reach"] = self.out_of_reach
        return HttpResponse(self.status, msgspec.json.encode(body), headers=self.headers)


class CountedError(HttpError):
    """An error response to a request that the node has already counted."""


class UpgradeToStream(Exception):  # noqa: N818 - used for control flow, not as an error
    """An exception that a request handler raises to switch the connection to a WebSocket. `feed`
    then writes the messages.

    If `allow_ndjson` is true, the client may use plain HTTP instead. It then receives a streaming response
    with one message per line.
    """

    def __init__(self, feed: StreamProducer, *, allow_ndjson: bool = False) -> None:
        super().__init__("upgrade")
        self.feed = feed
        self.lines = allow_ndjson


def percent_decode(text: str, part_name: str) -> bytes:
    """Percent-decode a part of a URL path. If the encoding is invalid, raise HttpError with the
    code "bad {part_name}".
    """
    if _BAD_ESCAPE.search(text):
        code = f"bad {part_name}"
        raise HttpError(
            400, code, "invalid percent-encoding: each % must be followed by two hexadecimal digits"
        )
    return unquote_to_bytes(text)


def json_response(value: Any, status: int = 200) -> HttpResponse:
    return HttpResponse(status, msgspec.json.encode(value))


def parse_flag(parameters: dict[str, str], name: str, description: str) -> bool:
    """Parse a boolean query parameter, which must be 1 or 0 and defaults to 0."""
    text = parameters.get(name, "0")
    if text not in ("0", "1"):
        raise HttpError(400, "bad number", f"{name} must be 0, or 1 {description}")
    return text == "1"


def parse_choice(
    parameters: dict[str, str], name: str, choices: tuple[_Choice, ...], default: _Choice
) -> _Choice:
    """Parse a query parameter whose value must be one of `choices`."""
    text = parameters.get(name, default)
    for option in choices:
        if option == text:
            return option
    code = f"bad {name}"
    raise HttpError(400, code, f"{name} must be one of {', '.join(choices)}")


class FactReader(Protocol):
    """One observer's position in the stream of events (facts) that a node reports."""

    async def read(self, facts_max: int) -> list[Fact]:
        """Wait for facts and return up to `facts_max` of them. Return an empty list if the node has
        stopped.
        """
        ...


class TopicReader(Protocol):
    """A subscription to a topic."""

    async def read(self) -> tuple[DroppedMessageCount, list[BroadcastItem]]:
        """Wait for new messages. Return the number of messages dropped since the last read, and the
        list of new messages. The result is (0, []) if the node has stopped.
        """
        ...

    def close(self) -> None: ...


class ServedNode(Protocol):
    """The interface of a running node that the HTTP API uses. The driver implements it, and tests
    provide fakes.
    """

    @property
    def name(self) -> NodeId: ...

    @property
    def epoch(self) -> int: ...

    @property
    def config(self) -> Config: ...

    @property
    def totals(self) -> NodeTotals: ...

    async def request(self, request: Request, /) -> Response:
        """Submit a request to the node and wait for its response. Cancelling the call abandons the
        request.
        """
        ...

    def observe(self, since: EpochAndSeq | None, /) -> FactReader:
        """Return a reader for the events that the node reports. `since` is the (epoch, seq) of the
        last event that the caller has received. If `since` is None, the reader starts with a
        snapshot of the current state.
        """
        ...

    async def listen(self, topic: str, /, *, with_history: bool = False) -> TopicReader | Refusal:
        """Subscribe to a topic. The subscription lasts until the returned reader is closed.

        With `with_history`, it includes the recovered messages from before the node started.
        """
        ...

    def record(self) -> list[Fact]:
        """Return the events that the node has retained for investigating incidents, oldest first.
        The list starts with `FactsLost` if older events were discarded.
        """
        ...

    def fault(
        self,
        kind: FaultKind,
        peers: tuple[NodeId, ...],
        direction: Direction,
        fraction: float,
        delay_ms: int,
    ) -> ActiveFaultDescriptions:
        """Inject or heal a fault in the node's transport, and return the active faults. Raise
        ValueError if the arguments are invalid.
        """
        ...

    def describe_corrupt_record(self, key: bytes) -> ReplicaJson | None:
        """Return the node's record of a key if it is corrupt. The node doesn't learn of the damage."""
        ...

    def faults_for_all_peers(self) -> tuple[FaultKind, ...]:
        """Return the kinds of the active faults that were injected without a list of peers."""
        ...

    @property
    def host_faults(self) -> HostFaults | None:
        """The faults of the node's disk and clock, or None if the node doesn't accept them."""
        ...

    def report_host_faults(self) -> ActiveFaultDescriptions:
        """Apply a change of `host_faults`, and return the active faults."""
        ...


async def submit_to_node(
    node: ServedNode, request: Request, response_type: type[_Response]
) -> _Response:
    """Submit a request to the node and return its response, which must be of the type `response_type`.
    Raise HttpError if the node rejects the request.
    """
    response = await node.request(request)
    if isinstance(response, Refusal):
        error_type = CountedError if isinstance(request, DataRequest | RoomRequest) else HttpError
        raise error_type(
            response.status, response.error, response.detail, out_of_reach=response.out_of_reach
        )
    assert isinstance(response, response_type), (
        f"unexpected response type for {type(request).__name__}"
    )
    return response


class ApiContext:
    """The state that the handlers of one node's API share between requests."""

    def __init__(
        self, node: ServedNode, overload_error: Callable[[], HttpError | None] = lambda: None
    ) -> None:
        self.node = node
        self.overload_error = overload_error
        """Returns the error that clients receive while the node has too many connections."""
        self._parts: dict[object, Any] = {}

    def get_shared_instance(self, factory: Callable[[ServedNode], _Instance]) -> _Instance:
        """Return an object that all request handlers of this API share. There is one such object
        for each class `factory`, and it is created as `factory(node)` on first use.
        """
        if factory not in self._parts:
            self._parts[factory] = factory(self.node)
        return self._parts[factory]


Handler = Callable[[ApiContext, Any, HttpRequest], Awaitable[HttpResponse]]
"""A request handler. Its second argument is the path parameter, as parsed by `Route.argument`."""


def not_modified_response(response: HttpResponse) -> HttpResponse:
    """Return a 304 Not Modified response with the headers of the given response."""
    return HttpResponse(304, b"", response.content_type, response.headers)


def reject_partial_content(request: HttpRequest) -> None:
    """Reject a request that has a `Content-Range`, because its body would be mistaken for the whole
    value.
    """
    if "content-range" in request.headers:
        raise HttpError(400, "bad header", "Content-Range is not supported. Send the whole body.")


def reject_partial_or_compressed(request: HttpRequest) -> None:
    """Raise HttpError if the request body is partial or compressed. Routes that parse the body call
    this function.
    """
    reject_partial_content(request)
    if request.headers.get("content-encoding", "").lower() not in ("", "identity"):
        detail = "Content-Encoding is not supported. Send the body without a content coding."
        raise HttpError(415, "bad header", detail, {"Accept-Encoding": "identity"})


async def check_preconditions_and_serve(
    handler: Handler, api: ApiContext, path_parameter: Any, request: HttpRequest
) -> HttpResponse:
    """Serve a request for a resource that has no ETag. The handler is called only if the request's
    conditional headers, such as `If-Match`, are satisfied.
    """
    if request.method in ("POST", "PUT"):
        reject_partial_or_compressed(request)
    conditions = request.conditions()
    if conditions is None:
        return await handler(api, path_parameter, request)
    if_match, if_none_match = conditions.if_match, conditions.if_none_match
    no_match = if_match is not None and not if_match.wildcard
    only_if_absent = if_none_match is not None and if_none_match.wildcard
    failed = HttpError(
        412,
        "changed",
        "the If-Match condition failed because this path has no ETag. Only /kv/KEY has one",
    )
    if request.method not in ("GET", "HEAD"):
        if no_match:
            raise failed
        if if_match is not None or only_if_absent or conditions.dated:
            detail = "nothing was changed, because only /kv/KEY supports conditional writes"
            raise HttpError(501, "no conditions", detail)
        return await handler(api, path_parameter, request)
    try:
        response = await handler(api, path_parameter, request)
    except UpgradeToStream:
        if not (no_match or only_if_absent):
            raise
        response = HttpResponse(200, content_type=JSON_LINES)
    if response.status != 200:
        return response
    if no_match:
        raise failed
    return not_modified_response(response) if only_if_absent else response


class Route(Struct, frozen=True):
    """An HTTP path and the handlers for its methods."""

    path: str
    """Path pattern, such as `/kv/KEY`. One uppercase segment can be a parameter that matches any
    text, including slashes.
    """
    methods: dict[str, Handler]
    usage: str = ""
    """Message for a request with an unsupported method. If empty, the message is the first method
    and the path.
    """
    argument: Callable[[ServedNode, str], Any] = lambda _node, escaped: escaped
    """Function that parses the percent-encoded path parameter. It raises HttpError if the value is
    invalid.
    """
    scope: Literal["", "none", "admin"] = ""
    """Token scope that the route requires (see `cluster.runtime.http_api.access`). If empty, GET requires `read`
    and other methods require `write`.
    """
    tagged: bool = False
    """Whether the resource has ETags. If so, its handlers check conditions and content headers."""

    def handler(self, method: str) -> Handler:
        """Return the handler for a method, or raise HttpError 405. HEAD uses the GET handler, and
        the server omits the body.
        """
        handler = self.methods.get("GET" if method == "HEAD" else method)
        if handler is None:
            usage = self.usage or f"{next(iter(self.methods))} {self.path}"
            allow = {"Allow": ", ".join(self.methods).replace("GET", "GET, HEAD")}
            raise HttpError(405, "method not allowed", usage, allow)
        return handler if self.tagged else partial(check_preconditions_and_serve, handler)

    def split_path_at_parameter(self) -> tuple[str, str] | None:
        """Return the parts of the path before and after its parameter, or None if it has no
        parameter.
        """
        parameter = next((part for part in self.path.split("/") if part.isupper()), "")
        before, _, after = self.path.partition(parameter or "?")
        return (before, after) if parameter else None
