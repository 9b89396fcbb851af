"""The synchronous client."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from typing import TYPE_CHECKING, Any, Self, TypeVar

from cluster.client import operations
from cluster.client.arguments import check_client_options, check_seconds
from cluster.client.failover import (
    FIRST_PAUSE_S,
    RETRY_FOR_S,
    TIMEOUT_S,
    Failover,
    Operation,
    SendAttempt,
    parse_addresses,
)
from cluster.client.network.heartbeat import HEARTBEAT_LINE, deadline_after
from cluster.client.network.hostnames import private_hostnames
from cluster.client.network.transport import LineStream, Transport
from cluster.client.operations import (
    SUCCESS,
    Durability,
    Element,
    Key,
    OnProgress,
    TopicReader,
    ValueType,
)
from cluster.client.protocol import HttpReply, Request, TransportError
from cluster.client.results import KeyList, Message, ReadResult, RoomResult, WriteResult

if TYPE_CHECKING:
    from ssl import SSLContext

T = TypeVar("T")


class Client:
    """A client that fails over between the nodes of a cluster. Several threads can share one client,
    and a forked child can keep using it.

    A method raises `RequestError` if the request changed nothing, and `OutcomeUnknownError` if it
    might have been applied. The client never repeats a non-idempotent request whose outcome is unknown.

    A closed client raises `RuntimeError`. A request that is running when another thread closes the
    client raises `RequestError` or `OutcomeUnknownError`.
    """

    def __init__(
        self,
        addresses: str | Iterable[str],
        *,
        token: str = "",
        tls: bool | SSLContext = False,
        timeout: float = TIMEOUT_S,
        retry_for: float = RETRY_FOR_S,
        transport: Transport | None = None,
    ) -> None:
        """Create a client. It connects when it sends its first request.

        `addresses` are the HTTP addresses of one or more nodes, as HOST:PORT. An https:// address or
        `tls` enables TLS for all of them. `timeout` limits each attempt, in seconds. While nodes
        report that they are unavailable, the client retries for `retry_for` seconds. `transport` is
        internal.
        """
        check_client_options(token, timeout, retry_for)
        self.addresses, tls = parse_addresses(addresses, tls)
        self._transport = transport or Transport(timeout, token=token, tls=tls)
        self._nodes = Failover(
            self.addresses, retry_for, self._transport.now, self._transport.random_bytes
        )

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_exception: object) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"Client({list(self.addresses)})"

    def close(self) -> None:
        """Close the client's connections. Subscriptions have their own `close` method."""
        self._transport.close()

    # --- keys ------------------------------------------------------------------------------------

    def get(self, key: Key, *, r: int | None = None) -> ReadResult:
        """Read a key from `r` replicas (default: the cluster's read quorum)."""
        return self._run(operations.get(self._nodes, key, r))

    def keys(
        self,
        prefix: Key = "",
        *,
        here: bool = False,
        partial: bool = False,
        on_progress: OnProgress | None = None,
    ) -> KeyList:
        """List the keys that start with `prefix`. The scan reads every record on every node, so use
        it for inspection, and not in an application's requests. It needs the `admin` scope.

        An incomplete list raises `RequestError`, unless `partial` is set. With `here`, the list has
        only the records at the client's first address, which might be stale. `on_progress` receives
        the number of partitions that have been read, and their total number.
        """
        scan = operations.keys(
            self._nodes, prefix, here=here, partial=partial, on_progress=on_progress
        )
        with private_hostnames():
            return self._run(scan)

    def put(
        self,
        key: Key,
        value: bytes | str,
        *,
        context: str | None = None,
        if_unchanged: bool = False,
        if_absent: bool = False,
        replace: bool = False,
        content_type: str | None = None,
        w: int | None = None,
    ) -> WriteResult:
        """Write a value to `w` replicas (default: the cluster's write quorum).

        Without `context`, the client reads the key first and replaces the values that it finds. It
        raises RequestError for a typed value, such as a counter, unless `replace` is true.

        With the `context` of an earlier result, the write replaces only the values of that result.
        Values written since then remain as siblings. The architectures failover and majority have no
        siblings, so the write then raises RequestError with the kind "condition-failed".

        `if_unchanged` (with `context`) and `if_absent` make the write conditional. They require a
        cluster with the majority architecture.
        """
        return self._run(
            operations.put(
                self._nodes,
                key,
                value,
                context=context,
                if_unchanged=if_unchanged,
                if_absent=if_absent,
                replace=replace,
                content_type=content_type,
                w=w,
            )
        )

    def delete(
        self,
        key: Key,
        *,
        context: str | None = None,
        if_unchanged: bool = False,
        w: int | None = None,
    ) -> WriteResult:
        """Delete a key. The arguments have the same meaning as for `put`.

        If `w` is given and the read quorum stays unavailable, the client reads only `w` replicas,
        and sets `missed_read_quorum` in the result. If that read fails too, the delete fails.
        """
        return self._run(operations.delete(self._nodes, key, context, if_unchanged, w))

    # --- typed values ----------------------------------------------------------------------------

    def increment(self, key: Key, amount: int = 1, *, w: int | None = None) -> WriteResult:
        """Add `amount`, which can be negative, to a counter."""
        return self.update(key, "counter", {"add": amount}, w=w)

    def add_to_set(self, key: Key, *elements: Element, w: int | None = None) -> WriteResult:
        """Add elements to a set."""
        return self.update(key, "set", {"add": elements}, w=w)

    def remove_from_set(self, key: Key, *elements: Element, w: int | None = None) -> WriteResult:
        """Remove elements from a set. A concurrent addition wins over the removal."""
        return self.update(key, "set", {"remove": elements}, w=w)

    def update(
        self, key: Key, value_type: ValueType, change: Mapping[str, Any], *, w: int | None = None
    ) -> WriteResult:
        """Update a typed value, such as a counter or a set. `change` is the JSON body that the HTTP
        API expects, such as {"set": "a"}.
        """
        return self._run(operations.update(self._nodes, key, value_type, change, w))

    # --- rooms -----------------------------------------------------------------------------------

    def open_room(
        self,
        name: str,
        behaviour: str | None = None,
        argument: object = None,
        *,
        keep: Durability | None = None,
    ) -> RoomResult:
        """Open a room unless it is already open. Fail if it has another `keep` or a `behaviour` other than
        the given one.

        `behaviour` is the `name` of a `JsonRoom` class (default: "quiz"), and its `init` method
        receives `argument`. `keep` selects where the state is stored (default: "checkpoint").
        """
        return self._run(operations.open_room(self._nodes, name, behaviour, argument, keep))

    def call_room(self, name: str, message: object, *, idempotent: bool = False) -> RoomResult:
        """Send a message to a room and wait for its reply.

        The message is encoded as JSON unless it is `bytes`. Set `idempotent` if the room can safely
        receive it twice.
        """
        return self._run(operations.send_to_room(self._nodes, name, "call", message, idempotent))

    def cast_room(self, name: str, message: object, *, idempotent: bool = False) -> RoomResult:
        """Send a message to a room without waiting for the room to handle it."""
        return self._run(operations.send_to_room(self._nodes, name, "cast", message, idempotent))

    def close_room(self, name: str) -> RoomResult:
        """Stop a room and delete its state."""
        return self._run(operations.close_room(self._nodes, name))

    def room_states(self, name: str) -> RoomResult:
        """List the states of a diverged room. Each item of `value["states"]` has an `id` and a `state`."""
        return self._run(operations.room_states(self._nodes, name))

    def resolve_room(self, name: str, state_id: str) -> RoomResult:
        """Continue a diverged room with one of its states, and discard its other states."""
        return self._run(operations.resolve_room(self._nodes, name, state_id))

    # --- topics ----------------------------------------------------------------------------------

    def publish(self, topic: str, payload: bytes | str) -> None:
        """Send a message to the subscribers of a topic on all nodes."""
        self._run(operations.publish(self._nodes, topic, payload))

    def subscribe(
        self, topic: str, *, history: bool = False, timeout: float | None = None
    ) -> Subscription:
        """Subscribe to a topic. A room publishes on the topic "room/NAME".

        With `history`, the subscription starts with the messages that the node still retains, and
        catches up in the same way after a failover. Waiting for a message raises TimeoutError after
        `timeout` seconds, and the subscription then remains usable.
        """
        self._transport.check_open()
        return Subscription(self._transport, TopicReader(self._nodes, topic, history), timeout)

    # --- other endpoints -------------------------------------------------------------------------

    def request(
        self,
        method: str,
        path: str,
        body: bytes = b"",
        headers: dict[str, str] | None = None,
        *,
        accept: Collection[int] = SUCCESS,
    ) -> HttpReply:
        """Send any request of the HTTP API. A status that is not in `accept` (default: any 2xx
        status) is an error.

        `path` must be percent-encoded. Only GET and HEAD are treated as idempotent.
        """
        return self._run(
            operations.request(self._nodes, Request(method, path, body, headers), accept)
        )

    def _run(self, operation: Operation[T]) -> T:
        self._transport.check_open()
        return _run_operation(operation, self._transport.send, self._transport.sleep)


class Subscription:
    """An iterator over the messages of a topic. It moves to another node if its node stops or hangs.

    A node counts as hung when its heartbeat is later than the client's `timeout`. If no node responds,
    reading raises `RequestError`, and the next read tries to connect again. With `history`, the
    subscription drops duplicates. In a forked child, it subscribes again at the next read, and the
    first message has `gap` set.
    """

    def __init__(self, transport: Transport, reader: TopicReader, timeout_s: float | None) -> None:
        if timeout_s is not None:
            check_seconds("timeout", timeout_s)
        self._transport = transport
        self._reader = reader
        self._timeout_s = timeout_s
        self._stream: LineStream | None = None
        self._address = ""
        self._closed = False
        self._connect()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_exception: object) -> None:
        self.close()

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Message:
        while not self._closed:
            if message := self._read(self._stream or self._connect()):
                return message
            self._disconnect()
            self._transport.sleep(FIRST_PAUSE_S)
        raise StopIteration

    def _read(self, stream: LineStream) -> Message | None:
        """Return the next message, or None if the stream is no longer usable."""
        deadline = deadline_after(self._timeout_s)
        # Another thread might have closed the subscription while this one connected.
        while not self._closed and (line := stream.read_line(deadline)):
            if line != HEARTBEAT_LINE and (message := self._reader.decode(line)):
                return message
        if not self._closed:
            self._reader.deprioritize_node(self._address)
        return None

    def close(self) -> None:
        """End the subscription. This also stops an iteration that is waiting in another thread."""
        self._closed = True
        self._disconnect()

    def _connect(self) -> LineStream:
        stream: LineStream | None = None

        def open_stream(address: str, request: Request) -> HttpReply:
            nonlocal stream
            self._address = address
            reply, stream = self._transport.open_stream(address, request)
            return reply

        _run_operation(self._reader.connect(), open_stream, self._transport.sleep)
        assert stream is not None
        self._stream = stream
        return stream

    def _disconnect(self) -> None:
        stream, self._stream = self._stream, None
        if stream is not None:
            stream.close()
            self._reader.on_disconnected()


def _run_operation(
    operation: Operation[T],
    send: Callable[[str, Request], HttpReply],
    sleep: Callable[[float], None],
) -> T:
    """Run a client operation to completion and return its result. The operation is a generator that
    yields the requests to send and the pauses between them.
    """
    result: HttpReply | TransportError | None = None
    while True:
        try:
            step = operation.send(result)
        except StopIteration as end:
            return end.value
        if isinstance(step, SendAttempt):
            try:
                result = send(step.address, step.request)
            except TransportError as error:
                result = error
        else:
            sleep(step)
            result = None
