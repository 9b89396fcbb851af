"""HTTP as values: requests read whole, answers written whole, and the table of routes.

A route is one path with its methods, in the `ROUTES` of a `routes_*.py`; the server reads nothing
else. Whatever goes wrong has one JSON shape: `{"error", "detail"}`. `error` is a stable code
(`cluster.messages.ErrorCode`), and `detail` is a message for people.
"""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any, Final, Literal, Protocol, TypeVar
from urllib.parse import parse_qsl, unquote_to_bytes

import msgspec
from msgspec import Struct, field

from cluster.analysis.totals import NodeTotals
from cluster.api.preconditions import CONDITION_HEADERS, Conditions, parse_conditions
from cluster.config import Config
from cluster.effects import Response
from cluster.facts import Fact
from cluster.faults import FaultKind
from cluster.inputs import Request
from cluster.membership.members import NodeId
from cluster.messages import BroadcastItem, Refusal

JSON: Final = "application/json"
RAW: Final = "application/octet-stream"
JSON_LINES: Final = "application/x-ndjson"
INERT: Final = {  # verbatim
    "X-Content-Type-Options": "nosniff",
    "Content-Security-Policy": "sandbox; default-src 'none'",
}
"""For bytes that somebody stored or typed: a browser must neither guess their type nor run them."""
_BAD_ESCAPE: Final = re.compile(r"%(?![0-9A-Fa-f]{2})")

Send = Callable[[bytes | str], Awaitable[None]]
"""Sends one message, binary or text, once the other side has room for it."""
Feed = Callable[[Send], Awaitable[None]]
"""Says over a WebSocket what there is to say; when it returns, the WebSocket is closed."""


_Word = TypeVar("_Word", bound=str)
_Answer = TypeVar("_Answer")
_Part = TypeVar("_Part")


class HttpRequest(Struct, frozen=True):
    """A request. Header names are lower case; the path is as it came, still percent-encoded."""

    method: str
    path: str
    query: str
    headers: dict[str, str]
    body: bytes = b""

    def parameters(self, *allowed: str) -> dict[str, str]:
        """The query's parameters; one that is not allowed here is an error."""
        try:
            pairs = parse_qsl(
                self.query, keep_blank_values=True, strict_parsing=True, max_num_fields=16
            )
        except ValueError:
            if not self.query:
                return {}
            raise HttpError(400, "bad query", "write it as ?name=value&name=value") from None
        for name, _ in pairs:
            if name not in allowed:
                known = ", ".join(allowed) or "none"
                raise HttpError(400, "unknown parameter", f"{name[:40]!r} (there are: {known})")
        return dict(pairs)

    def conditions(self) -> Conditions | None:
        """Return the conditions of the request, or None if it has no conditional header."""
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
    """The request cannot be answered as asked."""

    def __init__(
        self, status: int, error: str, detail: str, headers: dict[str, str] | None = None
    ) -> None:
        super().__init__(f"{error}: {detail}")
        self.status = status
        self.error = error
        self.detail = detail
        self.headers = headers or {}

    def response(self, **more: object) -> HttpResponse:
        body = {"error": self.error, "detail": self.detail, **more}
        return HttpResponse(self.status, msgspec.json.encode(body), headers=self.headers)


class Upgrade(Exception):  # noqa: N818 - not an error: how a handler hands its connection on
    """Raised by a handler: go on as a WebSocket on which `feed` speaks.

    `lines`: who asks for no WebSocket gets each message as a line of an answer that does not end.
    """

    def __init__(self, feed: Feed, *, lines: bool = False) -> None:
        super().__init__("upgrade")
        self.feed = feed
        self.lines = lines


def unescaped(text: str, what: str) -> bytes:
    """A part of a path without its percent signs. `what` it is, for the refusal."""
    if _BAD_ESCAPE.search(text):
        code = f"bad {what}"  # verbatim
        raise HttpError(400, code, "a % is followed by two hexadecimal digits")
    return unquote_to_bytes(text)


def json_response(value: Any, status: int = 200) -> HttpResponse:
    return HttpResponse(status, msgspec.json.encode(value))


def flag(given: dict[str, str], name: str, meaning: str) -> bool:
    """A parameter that is 1 or 0, and 0 when it is left out."""
    text = given.get(name, "0")
    if text not in ("0", "1"):
        raise HttpError(400, "bad number", f"{name} is 1 {meaning}, or 0")
    return text == "1"


def choice(given: dict[str, str], name: str, words: tuple[_Word, ...], default: _Word) -> _Word:
    """A parameter that is one of a few words."""
    text = given.get(name, default)
    for word in words:
        if word == text:
            return word
    code = f"bad {name}"  # verbatim
    raise HttpError(400, code, f"{name} is one of {', '.join(words)}")


Direction = Literal["both", "in", "out"]


class FactReader(Protocol):
    """One observer's way through a node's facts."""

    async def read(self, facts_max: int) -> list[Fact]:
        """The next facts, at least one; none when the node has ended."""
        ...


class TopicReader(Protocol):
    """One subscriber of a topic."""

    async def read(self) -> tuple[int, list[BroadcastItem]]:
        """The number of messages that were dropped because nobody read them in time, and the next ones, at
        least one; none when the node has ended."""
        ...

    def close(self) -> None: ...


class ServedNode(Protocol):
    """The part of a node's runner that the API needs. The driver has these methods; tests bring their own."""

    @property
    def name(self) -> NodeId: ...

    @property
    def epoch(self) -> int: ...

    @property
    def config(self) -> Config: ...

    @property
    def totals(self) -> NodeTotals: ...

    async def request(self, request: Request, /) -> Response:
        """Cancelling means that nobody waits any more."""
        ...

    def observe(self, since: tuple[int, int] | None, /) -> FactReader:
        """From now on (a snapshot comes first), or after fact `since` (epoch, seq)."""
        ...

    async def listen(self, topic: str, /) -> TopicReader | Refusal:
        """Until the listener is closed."""
        ...

    def record(self) -> list[Fact]:
        """The facts that it remembers for the incident record, oldest first; a `FactsLost` before it
        when some was forgotten."""
        ...

    def fault(
        self,
        kind: FaultKind,
        peers: tuple[NodeId, ...],
        direction: Direction,
        fraction: float,
        delay_ms: int,
    ) -> tuple[str, ...]:
        """Hurt or heal its transport; says what is in force now. ValueError: it makes no sense."""
        ...


async def ask(node: ServedNode, request: Request, answer: type[_Answer]) -> _Answer:
    """The node's answer, which is an `answer`. Its refusal is raised as an HTTP error."""
    response = await node.request(request)
    if isinstance(response, Refusal):
        raise HttpError(response.status, response.error, response.detail)
    assert isinstance(response, answer), f"not an answer to {type(request).__name__}"
    return response


class ApiContext:
    """The state that the handlers of one node's API share between requests."""

    def __init__(self, node: ServedNode) -> None:
        self.node = node
        self._parts: dict[object, Any] = {}

    def shared(self, kind: Callable[[ServedNode], _Part]) -> _Part:
        """The one `kind(node)` of this API."""
        if kind not in self._parts:
            self._parts[kind] = kind(self.node)
        return self._parts[kind]


Handler = Callable[[ApiContext, Any, HttpRequest], Awaitable[HttpResponse]]
"""Its second argument is what the route's `argument` made of the path's upper-case word."""


def not_modified(response: HttpResponse) -> HttpResponse:
    """Return the 304 response that replaces a 200 response."""
    return HttpResponse(304, b"", response.content_type, response.headers)


def reject_partial_content(request: HttpRequest) -> None:
    """Reject a partial body, because it would be taken for the whole value."""
    if "content-range" in request.headers:
        raise HttpError(400, "bad header", "Content-Range is not supported. Send the whole body.")


def check_content(request: HttpRequest) -> None:
    """Reject a body that is partial or compressed, on a route that interprets the body."""
    reject_partial_content(request)
    if request.headers.get("content-encoding", "").lower() not in ("", "identity"):
        detail = "Content-Encoding is not supported. Send the body without a content coding."
        raise HttpError(415, "bad header", detail, {"Accept-Encoding": "identity"})


async def serve_untagged(
    handler: Handler, api: ApiContext, argument: Any, request: HttpRequest
) -> HttpResponse:
    """Call the handler of a resource that has no ETag, if the conditions of the request allow it."""
    if request.method in ("POST", "PUT"):
        check_content(request)
    conditions = request.conditions()
    if conditions is None:
        return await handler(api, argument, request)
    if_match, if_none_match = conditions.if_match, conditions.if_none_match
    no_match = if_match is not None and not if_match.wildcard
    only_if_absent = if_none_match is not None and if_none_match.wildcard
    failed = HttpError(412, "changed", "If-Match failed, because only /kv/KEY has ETags")
    if request.method not in ("GET", "HEAD"):
        if no_match:
            raise failed
        if if_match is not None or only_if_absent or conditions.dated:
            detail = "nothing was changed, because only /kv/KEY supports conditional writes"
            raise HttpError(501, "no conditions", detail)
        return await handler(api, argument, request)
    try:
        response = await handler(api, argument, request)
    except Upgrade:
        if not (no_match or only_if_absent):
            raise
        response = HttpResponse(200, content_type=JSON_LINES)
    if response.status != 200:
        return response
    if no_match:
        raise failed
    return not_modified(response) if only_if_absent else response


def _as_it_is(_node: ServedNode, escaped: str) -> str:
    return escaped


class Route(Struct, frozen=True):
    """One path and its methods."""

    path: str
    """As people read it: `/kv/KEY`. One upper-case word stands for anything, slashes included."""
    methods: dict[str, Handler]
    usage: str = ""
    """What a wrong method is told; empty: the method and the path."""
    argument: Callable[[ServedNode, str], Any] = _as_it_is
    """Reads what stands for the upper-case word, still percent-encoded. Raises HttpError."""
    right: Literal["", "none", "hurt"] = ""
    """What a token must allow (`cluster.api.access`); empty: to read for GET, else to write."""
    tagged: bool = False
    """Whether the resource has ETags. If so, its handlers check conditions and content headers."""

    def handler(self, method: str) -> Handler:
        """The handler of a method, or a 405. HEAD is GET, of which the server sends the head."""
        found = self.methods.get("GET" if method == "HEAD" else method)
        if found is None:
            usage = self.usage or f"{next(iter(self.methods))} {self.path}"
            allow = {"Allow": ", ".join(self.methods).replace("GET", "GET, HEAD")}
            raise HttpError(405, "method not allowed", usage, allow)
        return found if self.tagged else partial(serve_untagged, found)

    def around(self) -> tuple[str, str] | None:
        """The text before and after the upper-case word; None when there is none."""
        word = next((part for part in self.path.split("/") if part.isupper()), "")
        before, _, after = self.path.partition(word or "?")
        return (before, after) if word else None
