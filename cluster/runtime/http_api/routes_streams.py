"""HTTP routes for topics (`/topics/TOPIC`) and pipelines (`/flows`).

POST publishes to a topic, and GET subscribes to it. Each message is one JSON text frame, `{"topic",
"origin", "number", "hops", "encoding", "payload"}`. The payload is text if it is valid UTF-8, and
otherwise base64. A slow subscriber loses the oldest messages and receives the notice `{"topic",
"missed"}`. Every subscriber receives that notice if messages were evicted before they reached the node.

`number` counts the messages that the origin node has published on all topics since it started, so a
gap doesn't indicate a loss. A message that was sent to each subscriber individually (`?apart=1`)
has the number 0. It isn't retained and can't be requested again.
"""

from __future__ import annotations

import re
from base64 import b64encode
from collections.abc import Callable
from contextlib import closing
from functools import partial
from typing import Final

import msgspec
from msgspec import Struct
from msgspec.structs import asdict

from cluster.protocol.effects import (
    KnownPipelines,
    PerSubscriberPublishResult,
    TopicHistory,
    UnreachableStages,
)
from cluster.protocol.inputs import (
    PipelinesQuery,
    PublishCommand,
    PublishPerSubscriberCommand,
    StartPipelineCommand,
    StopPipelineCommand,
    TopicQuery,
)
from cluster.protocol.messages import TOPIC_CHARACTERS_MAX, BroadcastItem, Refusal
from cluster.runtime.http_api.http import (
    ApiContext,
    HttpError,
    HttpRequest,
    HttpResponse,
    Route,
    SendMessage,
    ServedNode,
    TopicReader,
    UpgradeToStream,
    json_response,
    parse_flag,
    percent_decode,
    submit_to_node,
)
from cluster.util.undecodable import UNDECODABLE, describe_validation_error
from cluster.values.pipelines import FLOW_NAME_PATTERN, FlowEntry, FlowSpec
from cluster.values.rooms import ROOM_NAME_PATTERN, ROOM_TOPICS

MessageEncoder = Callable[[BroadcastItem], str]
"""A function that encodes a message as the text frame that subscribers receive."""
LISTENERS_MAX: Final = 384
"""Maximum number of subscribers per node. Each uses a connection, so the limit leaves connections
for other requests.
"""


_MessageId = tuple[str, int, int]


def _message_identity(item: BroadcastItem) -> _MessageId:
    return item.origin, item.epoch, item.number


class TopicFeeds:
    """The connections through which the clients of one node subscribe to topics."""

    def __init__(self, node: ServedNode) -> None:
        self._node = node
        self._count = 0
        self._latest: tuple[BroadcastItem, MessageEncoder, str] | None = None
        """The most recent message with its encoder and frame, cached because many subscribers
        receive the same frame.
        """

    def connect(
        self, topic: str, request: HttpRequest, encode: MessageEncoder | None = None
    ) -> UpgradeToStream:
        """Subscribe a client to a topic. Return the `Upgrade` that switches the connection to a
        stream of messages. `encode` encodes each message.

        With `?kept=1`, the stream starts with the messages that this node retains, so that a client
        can catch up after a failover.
        """
        kept = parse_flag(
            request.parse_query("kept"), "kept", "to start with the retained messages"
        )
        if self._count >= LISTENERS_MAX:
            full = _subscriber_limit_error()
            raise HttpError(full.status, full.error, full.detail)
        feed = partial(self._stream_topic, topic, encode or encode_topic_message, with_history=kept)
        return UpgradeToStream(feed, allow_ndjson=True)

    async def _stream_topic(
        self, topic: str, encode: MessageEncoder, send: SendMessage, *, with_history: bool
    ) -> None:
        self._count += 1
        try:
            # Check the limit again, because many clients can connect at once before any of them is
            # counted.
            if self._count > LISTENERS_MAX:
                listener = _subscriber_limit_error()
            else:
                listener = await self._node.listen(topic, with_history=with_history)
            if isinstance(listener, Refusal):
                await send(_to_json({"error": listener.error, "detail": listener.detail}))
                return
            with closing(listener):
                history = await self._send_history(send, topic, encode) if with_history else ()
                await self._forward_messages(listener, send, topic, encode, set(history))
        finally:
            self._count -= 1

    async def _send_history(
        self, send: SendMessage, topic: str, encode: MessageEncoder
    ) -> set[_MessageId]:
        """Send the topic's retained messages, and return their identifiers."""
        response = await self._node.request(TopicQuery(topic))
        items = response.items if isinstance(response, TopicHistory) else ()
        for item in items:
            await send(encode(item))
        return set(map(_message_identity, items))

    async def _forward_messages(
        self,
        listener: TopicReader,
        send: SendMessage,
        topic: str,
        encode: MessageEncoder,
        already_sent: set[_MessageId],
    ) -> None:
        """Forward new messages to a subscriber until the node stops. Skip the messages in
        `already_sent`, because a new subscription might deliver them again.
        """
        while True:
            missed, items = await listener.read()
            if missed:
                await send(_to_json({"topic": topic, "missed": missed}))
            for item in items:
                if already_sent and _message_identity(item) in already_sent:
                    continue
                if item.number:
                    already_sent.clear()
                await send(self._encode_cached(item, encode))
            if not items and not missed:
                return

    def _encode_cached(self, item: BroadcastItem, encode: MessageEncoder) -> str:
        latest = self._latest
        if latest is None or latest[0] is not item or latest[1] is not encode:
            latest = self._latest = (item, encode, encode(item))
        return latest[2]


def _subscriber_limit_error() -> Refusal:
    return Refusal(
        503,
        "too many listeners",
        f"the node already has the maximum of {LISTENERS_MAX} subscribers",
    )


def encode_topic_message(item: BroadcastItem) -> str:
    """Encode a topic message as the JSON frame that subscribers receive."""
    try:
        encoding, payload = "utf-8", item.payload.decode()
    except UnicodeDecodeError:
        encoding, payload = "base64", b64encode(item.payload).decode()
    return _to_json(
        {
            "topic": item.topic,
            "origin": item.origin,
            "number": item.number,
            "hops": item.hops,
            "encoding": encoding,
            "payload": payload,
            "epoch": item.epoch,
        }
    )


def _to_json(fields: dict[str, object]) -> str:
    return msgspec.json.encode(fields).decode()


def _parse_topic(_node: ServedNode, url_encoded: str) -> str:
    try:
        topic = percent_decode(url_encoded, "topic").decode()
    except UnicodeDecodeError:
        raise HttpError(400, "bad topic", "a topic name must be valid UTF-8") from None
    if not topic or len(topic) > TOPIC_CHARACTERS_MAX:
        limit = f"a topic name must have 1 to {TOPIC_CHARACTERS_MAX} characters"
        raise HttpError(400, "bad topic", limit)
    return topic


async def publish(api: ApiContext, topic: str, request: HttpRequest) -> HttpResponse:
    """Publish the request body to a topic. With `?apart=1`, the node sends one network message per
    subscriber instead of one per node.
    """
    room = topic.removeprefix(ROOM_TOPICS)
    if room != topic and re.match(ROOM_NAME_PATTERN, room):
        detail = (
            f"only the room can publish to this topic. To send it a message, use POST /rooms/{room}"
        )
        raise HttpError(400, "reserved topic", detail)
    if parse_flag(
        request.parse_query("apart"), "apart", "to send a separate message to each subscriber"
    ):
        sent = await submit_to_node(
            api.node, PublishPerSubscriberCommand(topic, request.body), PerSubscriberPublishResult
        )
        remote_messages = sum(n for node, n in sent.subscribers.items() if node != api.node.name)
        fields = {
            "subscribers": sent.subscribers,
            "messages": remote_messages,
            "silent": sent.silent,
        }
        return json_response({"topic": topic, **fields})
    item = await submit_to_node(api.node, PublishCommand(topic, request.body), BroadcastItem)
    return json_response({"topic": topic, "origin": item.origin, "number": item.number})


async def subscribe_to_topic(api: ApiContext, topic: str, request: HttpRequest) -> HttpResponse:
    raise api.get_shared_instance(TopicFeeds).connect(topic, request)


_FLOW_NAME: Final = re.compile(FLOW_NAME_PATTERN, re.ASCII)
_spec_decoder: Final = msgspec.json.Decoder(FlowSpec)


class PipelineListJson(Struct, frozen=True):
    """The response body of `GET /flows`. Its JSON keys are a stable interface."""

    node: str
    flows: list[dict[str, object]]
    """The pipeline specifications, with `by`, `version`, `stopped` and the effective `min_demand`.
    """
    stages: list[dict[str, object]]
    """The stages that run on this node, each with `flow` and the fields of a `StageRow`."""


async def list_pipelines(api: ApiContext, _subpath: str, request: HttpRequest) -> HttpResponse:
    """List all data pipelines that this node knows about. The response also lists the pipeline
    stages that run on this node.
    """
    request.parse_query()
    known_flows = await submit_to_node(api.node, PipelinesQuery(), KnownPipelines)
    flows = [_pipeline_to_json(entry) for entry in known_flows.entries]
    stages = [{"flow": flow, **asdict(row)} for flow, row in known_flows.rows]
    return json_response(PipelineListJson(api.node.name, flows, stages))


async def create_pipeline(api: ApiContext, _subpath: str, request: HttpRequest) -> HttpResponse:
    """Create a data pipeline. The request body is a `FlowSpec` as a JSON object."""
    request.parse_query()
    try:
        spec = _spec_decoder.decode(request.body)
    except UNDECODABLE as error:
        raise HttpError(400, "bad flow", describe_validation_error(error)) from None
    return await _change_pipeline(api, StartPipelineCommand(spec))


async def stop_pipeline(api: ApiContext, name: str, request: HttpRequest) -> HttpResponse:
    """Stop a pipeline on all nodes."""
    request.parse_query()
    if not _FLOW_NAME.match(name):
        detail = (
            "a pipeline name must have 1 to 32 letters, digits or the characters _ . - and "
            "must not start with a dot"
        )
        raise HttpError(400, "bad name", detail)
    return await _change_pipeline(api, StopPipelineCommand(name))


async def _change_pipeline(
    api: ApiContext, command: StartPipelineCommand | StopPipelineCommand
) -> HttpResponse:
    response = await submit_to_node(api.node, command, object)
    if isinstance(response, UnreachableStages):
        return json_response({"done": False, "unreachable": response.nodes})
    return json_response({"done": True})


def _pipeline_to_json(entry: FlowEntry) -> dict[str, object]:
    spec = entry.spec
    stages = [asdict(stage) for stage in spec.stages]
    fields = {"by": entry.by, "version": entry.version, "stopped": entry.stopped}
    return {**asdict(spec), "min_demand": spec.low_watermark, "stages": stages, **fields}


ROUTES: Final = (
    Route(
        "/topics/TOPIC",
        {"GET": subscribe_to_topic, "POST": publish},
        "use GET or POST with /topics/TOPIC",
        _parse_topic,
    ),
    Route(
        "/flows",
        {"GET": list_pipelines, "POST": create_pipeline},
        "use GET to list pipelines, or POST to declare one",
    ),
    Route("/flows/NAME", {"DELETE": stop_pipeline}, "use DELETE to stop a pipeline"),
)
