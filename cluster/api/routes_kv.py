"""`/kv/KEY`: reading and writing one key over HTTP, after Riak's habits.

Bodies are raw, with their content type; typed values come back as JSON and are changed by POST with
`?type=`, as `cluster.store.crdt` reads it:

counter   {"add": 5}                          a negative number takes away
set       {"add": ["a", "b"]} {"remove": ["a"]}
register  {"set": "a"}                        text or a whole number
lww       {"set": "a"}                        LOSSY: of two concurrent settings one disappears
map       {"field": "score", "type": "counter", "add": 5}    any of the above but lww, in a field
          {"remove": "score"}                 the whole field

The causal context travels in a header: send back what a read gave, and the write supersedes what was
read. Siblings are shown, never chosen from (300). Every answer says what it proved.

The ETag of a key is its context in double quotes. This module evaluates the conditions of a read. The
conditions of a write travel with the write, and the master evaluates them (`cluster.store.conditions`).
"""

from __future__ import annotations

import re
from base64 import b64decode, b64encode
from binascii import Error as Base64Error
from contextlib import suppress
from typing import Final

import msgspec
from msgspec.structs import replace

from cluster.api.http import (
    INERT,
    JSON,
    RAW,
    ApiContext,
    HttpError,
    HttpRequest,
    HttpResponse,
    Route,
    ServedNode,
    ask,
    check_content,
    json_response,
    not_modified,
    reject_partial_content,
    serve_untagged,
    unescaped,
)
from cluster.api.preconditions import CONDITION_HEADERS, Conditions
from cluster.membership.members import NodeId
from cluster.messages import (
    DeleteRequest,
    GetRequest,
    Precondition,
    PutRequest,
    ReadResponse,
    UpdateRequest,
    WriteResponse,
)
from cluster.rooms.behaviour import decode_checkpoint
from cluster.store.conditions import CONDITION_GUARD, UNSUPPORTED, holds
from cluster.store.crdt import TYPES, Shown, TypeName, Update, decode, plain, type_name, typed
from cluster.store.operations import WriteRequest
from cluster.store.versions import (
    Context,
    CopyShown,
    Kind,
    RoomCopyShown,
    ShownContext,
    Sibling,
    SiblingShown,
    Versions,
    readable,
    replica_of,
)
from cluster.undecodable import UNDECODABLE


def update_from(kind: str, body: bytes) -> Update:
    """The change that a body asks for, of a value of type `kind`."""
    crdt = next((crdt for name, crdt in TYPES.items() if name == kind), None)
    if crdt is None:
        known = ", ".join(TYPES)
        raise HttpError(400, "bad type", f"an update says ?type= one of {known}")
    try:
        return crdt.change(body)
    except UNDECODABLE as error:
        detail = f"a {kind} is changed by {crdt.examples}: {error}"
        raise HttpError(400, "bad update", detail) from None


def shown(kind: TypeName, value: Shown) -> bytes:
    """A typed value as JSON."""
    said: dict[str, object] = {"type": kind, "value": value}
    if kind == "lww":
        said["lossy"] = True
    return msgspec.json.encode(said)


SHOWN_BYTES_MAX = 256
"""Of each value: an inspector shows the beginning of it, and how long it is."""


async def read_copy(node: ServedNode, key: bytes, request: HttpRequest) -> HttpResponse:
    """The copy that this node alone holds, with everything known about its writes.

    For whoever compares copies: no other node is asked, nothing is repaired, nothing is proved.
    Always 200; a node that holds nothing says so with no siblings.
    """
    if request.parameters("here") != {"here": "1"}:
        raise HttpError(400, "bad number", "here is 1, or left out")
    held = await ask(node, GetRequest(key, here=True), ReadResponse)
    return json_response(describe_copy(held.replicas[0], held.primaries > 0, held.versions))


def describe_copy(node: NodeId, owner: bool, versions: Versions) -> CopyShown:
    """Return the record that a node stores in the form that `?here=1` serves."""
    return CopyShown(node, owner, versions.context, tuple(map(_copy_shown, versions.siblings)))


def _copy_shown(sibling: Sibling) -> SiblingShown:
    value = sibling.value
    state = decode(sibling)
    record = decode_checkpoint(sibling)
    room = None
    kind: Kind = "value"
    text = b64encode((value or b"")[:SHOWN_BYTES_MAX]).decode()
    if value is None:
        kind = "deleted"
    elif record is not None:
        kind = "room"
        kept = len(record.state) if record.state is not None else -1
        token = record.token
        room = RoomCopyShown(record.behaviour, token.number, token.node, kept, record.failed)
    elif state is not None:
        kind = type_name(state)
        text = str(plain(state))[:SHOWN_BYTES_MAX]
    return SiblingShown(
        sibling.actor, sibling.counter, replica_of(sibling.actor), sibling.written_at, kind,
        sibling.content_type, len(value or b""), text, room,
    )  # fmt: skip


CONTEXT: Final = "X-Masterless-Context"
PROOF: Final = "X-Masterless-Proof"
TYPE: Final = "X-Masterless-Type"
TRACE: Final = "X-Masterless-Trace"
CONDITIONS: Final = tuple(sorted(CONDITION_HEADERS))
QUORUM_MAX: Final = 1_000

_TOKEN: Final = r"[\w!#$%&'*+.^`|~-]+"
_QUOTED: Final = r'"(?:[\t !#-\[\]-~]|\\[\t -~])*"'
_PARAMETERS: Final = rf"(?:[ \t]*;(?:[ \t]*{_TOKEN}=(?:{_TOKEN}|{_QUOTED}))?)*[ \t]*"
_LOOSE_PARAMETERS: Final = r';[ \w.+=";-]*'
_MEDIA_TYPE: Final = re.compile(
    rf"{_TOKEN}/{_TOKEN}(?:{_PARAMETERS}|{_LOOSE_PARAMETERS})\Z", re.ASCII
)
"""A media type of RFC 9110, section 8.3.1. Malformed parameters of harmless characters also pass."""
_MEDIA_TYPE_CHARS_MAX: Final = 200
_CODING_PARAMETER: Final = re.compile(r"; content-coding=([a-z0-9-]+(?:\+[a-z0-9-]+)*)\Z")
"""The end of a stored media type whose value was sent with a `Content-Encoding`."""

_context = msgspec.msgpack.Decoder(ShownContext)
_encode_sorted = msgspec.msgpack.Encoder(order="deterministic").encode


async def read(api: ApiContext, key: bytes, request: HttpRequest) -> HttpResponse:
    """`?r=`, `?pr=`: how many replicas, how many of them owners, must answer. `?here=1`: a copy."""
    if "here" in request.query:
        return await serve_untagged(_read_here, api, key, request)
    quorum = _quorums(request.parameters("r", "pr"), "r", "pr")
    conditions = request.conditions()
    get = GetRequest(key, quorum["r"], quorum["pr"], trace=_trace_wish(request))
    result = await ask(api.node, get, ReadResponse)
    response = _value_response(result)
    if conditions is None or response.status != 200:
        return response
    condition = _precondition(conditions)
    if not holds(Precondition(one_of=condition.one_of), result.versions):
        detail = "If-Match failed, because the key has another ETag"
        raise HttpError(412, "changed", detail, {"ETag": response.headers["ETag"]})
    return response if holds(condition, result.versions) else not_modified(response)


def _trace_wish(request: HttpRequest) -> bool | None:
    return {"1": True, "0": False}.get(request.headers.get(TRACE.lower(), ""))


async def _read_here(api: ApiContext, key: bytes, request: HttpRequest) -> HttpResponse:
    return await read_copy(api.node, key, request)


async def write(api: ApiContext, key: bytes, request: HttpRequest) -> HttpResponse:
    """Stores the body. `?w=`, `?pw=`: how many disks, how many of them owners', must have it."""
    quorum = _quorums(request.parameters("w", "pw"), "w", "pw")
    reject_partial_content(request)
    media = request.headers.get("content-type", RAW) + _coding_parameter(request)
    if len(media) > _MEDIA_TYPE_CHARS_MAX or not _MEDIA_TYPE.match(media):
        detail = f"Content-Type must be a media type of at most {_MEDIA_TYPE_CHARS_MAX} characters"
        raise HttpError(400, "bad header", detail)
    condition = _write_condition(api.node, request)
    context = context_from(request.headers.get(CONTEXT.lower(), ""))
    trace = _trace_wish(request)
    put = PutRequest(key, request.body, media, context, quorum["w"], quorum["pw"], trace=trace)
    return _write_response(await _submit(api.node, put, condition))


def _coding_parameter(request: HttpRequest) -> str:
    """Return the media type parameter that records the body's content codings, if it has any."""
    codings = request.headers.get("content-encoding", "").lower().replace(" ", "")
    if codings in ("", "identity"):
        return ""
    parameter = f"; content-coding={codings.replace(',', '+')}"
    if not _CODING_PARAMETER.fullmatch(parameter):
        raise HttpError(400, "bad header", "Content-Encoding must list codings, such as gzip")
    return parameter


async def delete(api: ApiContext, key: bytes, request: HttpRequest) -> HttpResponse:
    """Delete the values that the request's context covers. Without a context, it covers none."""
    quorum = _quorums(request.parameters("w", "pw"), "w", "pw")
    condition = _write_condition(api.node, request)
    context = context_from(request.headers.get(CONTEXT.lower(), ""))
    tombstone = DeleteRequest(key, context, quorum["w"], quorum["pw"])
    return _write_response(await _submit(api.node, tombstone, condition), deleted=True)


async def update(api: ApiContext, key: bytes, request: HttpRequest) -> HttpResponse:
    """`?type=`: changes a typed value as the body says."""
    given = request.parameters("type", "w", "pw")
    check_content(request)
    change = update_from(given.pop("type", ""), request.body)
    quorum = _quorums(given, "w", "pw")
    condition = _write_condition(api.node, request)
    typed_change = UpdateRequest(key, change, quorum["w"], quorum["pw"])
    return _write_response(await _submit(api.node, typed_change, condition))


def _write_condition(node: ServedNode, request: HttpRequest) -> Precondition | None:
    """Return the precondition of a write. Reject the write if the cluster can't guarantee it."""
    conditions = request.conditions()
    if conditions is None or conditions == Conditions():
        return None
    if node.config.architecture.kind != "majority":
        raise HttpError(UNSUPPORTED.status, UNSUPPORTED.error, UNSUPPORTED.detail)
    if conditions.dated:
        detail = "keys have no modification date. Use If-Match instead of If-Unmodified-Since."
        raise HttpError(400, "bad header", detail)
    return _precondition(conditions)


def _precondition(conditions: Conditions) -> Precondition:
    """Translate ETags to contexts. `If-Match` compares strongly, and `If-None-Match` weakly."""
    match, none_match = conditions.if_match, conditions.if_none_match
    return Precondition(
        present=match is not None and match.wildcard,
        absent=none_match is not None and none_match.wildcard,
        one_of=None if match is None or match.wildcard else _contexts(match.strong),
        none_of=() if none_match is None else _contexts(none_match.strong + none_match.weak),
    )


def _contexts(tags: tuple[str, ...]) -> tuple[Context, ...]:
    """Decode ETags. A tag that no node can have issued matches nothing, so it is left out."""
    contexts: list[Context] = []
    for tag in tags:
        with suppress(HttpError):
            contexts.append(context_from(tag))
    return tuple(filter(None, contexts))


async def _submit(
    node: ServedNode, request: WriteRequest, condition: Precondition | None
) -> WriteResponse:
    """Send a write to the node, with its precondition if it has one."""
    if condition is None or request.w or request.pw:  # `majority` rejects an explicit quorum
        return await ask(node, request, WriteResponse)
    if not isinstance(request, UpdateRequest):
        # Masters of earlier releases understand these two forms.
        if condition == Precondition(absent=True):
            return await ask(node, replace(request, context={}, unchanged=True), WriteResponse)
        if condition.one_of and condition == Precondition(one_of=condition.one_of[:1]):
            unchanged = replace(request, context=condition.one_of[0], unchanged=True)
            return await ask(node, unchanged, WriteResponse)
    try:
        guarded = replace(request, pw=CONDITION_GUARD, condition=condition)
        return await ask(node, guarded, WriteResponse)
    except HttpError as error:
        if error.error not in ("quorum fixed", "quorum too large"):
            raise
        detail = "not written: the master's release doesn't support this condition. Upgrade it."
        raise HttpError(501, "no conditions", detail) from None


def _key(node: ServedNode, escaped: str) -> bytes:
    key = unescaped(escaped, "key")
    limit = node.config.data.key_bytes_max
    if not key:
        raise HttpError(400, "empty key", "a key has at least one byte: /kv/KEY")
    if len(key) > limit:
        raise HttpError(413, "key too long", f"a key has at most {limit} bytes")
    return key


ROUTES: Final = (
    Route(
        "/kv/KEY",
        {"GET": read, "PUT": write, "DELETE": delete, "POST": update},
        "GET, PUT, DELETE or POST a key",
        _key,
        tagged=True,
    ),
)


def context_from(header: str) -> Context:
    """The causal context in a header; none is the empty one."""
    if not header:
        return {}
    try:
        return _context.decode(b64decode(header, validate=True))
    except (Base64Error, ValueError, *UNDECODABLE):
        raise HttpError(400, "bad header", f"{CONTEXT} is not one that a read gave") from None


def context_header(context: Context) -> str:
    """Encode a context. Actors are sorted, so that every node returns the same ETag."""
    return b64encode(_encode_sorted(context)).decode()


def _quorums(given: dict[str, str], *names: str) -> dict[str, int]:
    quorums = dict.fromkeys(names, 0)
    for name, text in given.items():
        whole = text.isascii() and text.isdigit() and len(text) <= 4
        if not whole or not 1 <= int(text) <= QUORUM_MAX:
            raise HttpError(400, "bad number", f"{name} is a number of replicas, at least 1")
        quorums[name] = int(text)
    return quorums


# --- answers -------------------------------------------------------------------------------------


def _value_response(response: ReadResponse) -> HttpResponse:
    siblings = readable(response.versions)
    proof = _proof("ok", response.replicas, response.primaries, response.out_of_reach)
    headers = {PROOF: proof, **INERT}
    if response.versions.context:
        headers[CONTEXT] = context_header(response.versions.context)
        headers["ETag"] = f'"{headers[CONTEXT]}"'
    if not siblings:
        deleted = response.versions.siblings
        said = "it was deleted" if deleted else "it was never written, or was deleted long ago"
        if response.out_of_reach:
            away = " ".join(response.out_of_reach)
            said = f"no member within reach has it; {away} may have taken it since they were lost"
        raise HttpError(404, "absent", said, headers)
    found = typed(response.versions)
    if found is not None:
        kind, value = found
        return HttpResponse(200, shown(kind, value), headers={**headers, TYPE: kind})
    if len(siblings) == 1:
        only = siblings[0]
        media = _safe_type(only.content_type)
        if coding := _CODING_PARAMETER.search(media):
            media = media[: coding.start()]
            headers["Content-Encoding"] = coding[1].replace("+", ", ")
        return HttpResponse(200, only.value or b"", media, headers)
    body = {
        "siblings": [_shown(sibling) for sibling in siblings],
        "context": headers.get(CONTEXT, ""),
    }
    return HttpResponse(300, msgspec.json.encode(body), headers=headers)


def _shown(sibling: Sibling) -> dict[str, object]:
    value, content_type = sibling.value, sibling.content_type
    state = decode(sibling)
    if state is not None:
        # A typed value in conflict with another kind: shown as what a reader of it alone gets.
        value, content_type = shown(type_name(state), plain(state)), JSON
    return {
        "value": None if value is None else b64encode(value).decode(),
        "content_type": content_type,
        "deleted": value is None,
        "replica": replica_of(sibling.actor),
        "written_at": sibling.written_at,
    }


def _write_response(response: WriteResponse, *, deleted: bool = False) -> HttpResponse:
    headers = {PROOF: _proof(response.outcome, response.replicas, response.primaries)}
    if response.context:
        headers[CONTEXT] = context_header(response.context)
    proved = {
        "outcome": response.outcome,
        "replicas": response.replicas,
        "primaries": response.primaries,
    }
    if response.outcome == "ok":
        # One actor that has counted to one: the key had no history before this write.
        first = not deleted and list(response.context.values()) == [1]
        body = {**proved, "siblings": response.siblings}
        if kept := _kept(response.siblings, deleted=deleted):
            body["detail"] = kept
        return HttpResponse(201 if first else 200, msgspec.json.encode(body), headers=headers)
    may_land = response.outcome == "maybe written"
    detail = response.detail or "too few replicas answered"
    detail += "; the write may still land" if may_land else "; nothing was written"
    error = HttpError(503, "quorum not reached", detail, headers)
    return error.response(**proved, may_still_land=may_land)


def _kept(siblings: int, *, deleted: bool) -> str:
    """A note on a write that did not replace all that the key held; empty if it did."""
    saw = f"what its {CONTEXT} saw, as a read gives it"
    if deleted:
        return f"the key still holds a value: a deletion removes {saw}" if siblings else ""
    return f"what the key held is kept beside it: a write replaces {saw}" if siblings > 1 else ""


def _proof(
    outcome: str, replicas: tuple[str, ...], primaries: int, out_of_reach: tuple[str, ...] = ()
) -> str:
    proof: dict[str, object] = {"outcome": outcome, "replicas": replicas, "primaries": primaries}
    if out_of_reach:
        proof["out_of_reach"] = out_of_reach
    return msgspec.json.encode(proof).decode()


def _safe_type(content_type: str) -> str:
    """A stored type came from some client over some port: only a plain one goes into a header."""
    fits = len(content_type) <= _MEDIA_TYPE_CHARS_MAX and _MEDIA_TYPE.match(content_type)
    return content_type if fits else RAW
