"""User-defined rooms, which are classes whose state and messages are JSON.

`docs/applications/rooms.md` shows how to write one. Between messages, the state is stored as JSON
text with sorted keys. A method can therefore modify the state that it receives, and a method that
raises an exception changes nothing. An unchanged state isn't written again.

A room that defines `merge` runs on both sides of a network partition, and that method combines the two
states afterwards. Any other room runs on at most one side (`cluster.node.rooms.reconcile`). `merge_json` is
the join of a lattice (Shapiro et al., "Conflict-free Replicated Data Types", 2011, section 2.3).
"""

from __future__ import annotations

import re
from collections.abc import Callable
from math import isfinite
from types import FunctionType
from typing import Any, Final

import msgspec

from cluster.node.rooms.behaviour import CallbackResult, CrashError, RoomTimer, UnknownMessageError
from cluster.util.json_depth import MESSAGE_DEPTH_MAX, check_json_depth
from cluster.util.undecodable import UNDECODABLE
from cluster.values.room_jobs import (
    EVENT_BYTES_MAX,
    REMINDER_NAME_CHARS_MAX,
    REMINDER_US_MAX,
    REMINDER_US_MIN,
    REMINDERS_MAX,
    REPLY_BYTES_MAX,
)
from cluster.values.rooms import BEHAVIOUR_NAME_PATTERN, CallbackContext

__all__ = ("JsonRoom", "RoomContext", "UnknownMessageError")

State = dict[str, Any]
MESSAGE_CHARS_MAX: Final = 130
"""Maximum number of characters of an exception's message to report, which leaves space for the
source line.
"""


class RoomContext:
    """The context of a room callback. It identifies the room, and collects the events and reminders
    that the callback creates.
    """

    def __init__(self, moment: CallbackContext) -> None:
        self.name = moment.room
        """The name of the room."""
        self.now_s = moment.now / 1_000_000
        """Current Unix time in seconds, on the clock of the node that runs the room."""
        self.actor = moment.actor
        """Identifier that is unique to this process of the room. No other process updates a counter
        under this key.
        """
        self.timers: list[RoomTimer] = []
        self.events: list[bytes] = []

    def publish(self, event: Any) -> None:
        """Publish a JSON-serializable event to all subscribers of the room."""
        text = _encode_json(event, "event")
        if len(text) > EVENT_BYTES_MAX:
            raise ValueError(
                f"an event can have at most {EVENT_BYTES_MAX:,} bytes, but this event has "
                f"{len(text):,}"
            )
        self.events.append(text)

    def remind(self, word: str, after_s: float) -> None:
        """Set a reminder named `word`. After `after_s` seconds, the room's `handle_info` is called
        with that name. Any pending reminder with the same name is replaced.
        """
        if not isinstance(word, str):
            raise TypeError(f"a reminder's name must be a string, not {type(word).__name__}")
        if len(word) > REMINDER_NAME_CHARS_MAX:
            raise ValueError(
                f"a reminder's name can have at most {REMINDER_NAME_CHARS_MAX:,} characters"
            )
        if not hasattr(after_s, "__float__"):
            raise TypeError(f"a reminder's delay must be a number, not {type(after_s).__name__}")
        if not isfinite(after_s):
            raise ValueError(f"a reminder's delay must be finite, not {after_s}")
        after_us = round(min(max(float(after_s) * 1_000_000, REMINDER_US_MIN), REMINDER_US_MAX))
        # Encoding rejects lone surrogates, and turns a subclass of `str` into a plain string.
        self.timers.append(RoomTimer(word.encode().decode(), after_us))


class JsonRoom:
    """Base class for a user-defined kind of room. All rooms of the kind share one instance, so
    per-room data must be stored in `state`.
    """

    name: str = ""
    """The name that clients use to open a room of this kind."""

    def init(self, state: State, argument: Any, room: RoomContext) -> None:
        """Initialize the empty state of a new room. `argument` is the value with which the room was
        opened, or {} if there was none.
        """

    def awake(self, state: State, room: RoomContext) -> None:
        """Set the room's reminders. This method is called whenever the room starts, including after
        a restart or a move.
        """

    def handle_call(self, state: State, message: Any, room: RoomContext) -> Any:  # noqa: ARG002
        """Handle a message by updating `state`, and return the reply.

        Raise `UnknownMessageError` to reject the message. Any other exception crashes the room,
        which then restarts from its last state.
        """
        raise UnknownMessageError(f"{type(self).__name__} has no method handle_call")

    def handle_cast(self, state: State, message: Any, room: RoomContext) -> None:
        """Handle a message whose sender doesn't wait for a reply. By default, this calls
        `handle_call`.
        """
        self.handle_call(state, message, room)

    def handle_info(self, state: State, word: str, room: RoomContext) -> None:
        """Handle the reminder named `word` when it is due."""

    def merge(self, a: State, b: State) -> State:
        """Merge two states of the room and return the result.

        Define this method to keep the room available on both sides of a network split. Each state has
        changes that the other lacks, and both include their common past. The merge must be commutative
        and associative. If it raises an exception, the room keeps both states and stops.

        The inherited method runs only if your method calls it. It merges objects key by key, keeps the
        longer of two lists, and keeps the greater of any other two values.
        """
        return merge_json(a, b)


def merge_json(a: Any, b: Any) -> Any:
    """Merge two JSON values. Two objects are merged key by key. For any other pair, the greater
    value wins. The result is the least upper bound of the values.
    """
    root: State = {"": a}
    pending: list[tuple[State, State]] = [(root, {"": b})]
    while pending:  # Recursion would overflow the stack for states that are still valid JSON.
        target, source = pending.pop()
        for key, value in source.items():
            if key not in target:
                target[key] = value
            elif isinstance(target[key], dict) and isinstance(value, dict):
                target[key] = dict(target[key])
                pending.append((target[key], value))
            else:
                target[key] = max(target[key], value, key=_json_sort_key)
    return root[""]


def _json_sort_key(value: Any) -> tuple[int, Any, bytes]:
    """Return a sort key for a JSON value. Values are ordered by type first, with objects highest,
    and lists are ordered by length.
    """
    text = _encode(value)
    match value:
        case None:
            return 0, 0, text
        case bool():
            return 1, value, text
        case int() | float():
            return 2, value, text
        case str():
            return 3, value, text
        case list():
            return 4, len(value), text  # pyrefly: ignore
        case _:
            return 5, 0, text


class CallbackTimeoutError(BaseException):
    """Raised inside a room's method when it exceeds its time limit. `except Exception` doesn't
    catch it.
    """


CallbackRunner = Callable[[Callable[[], Any]], Any]
"""A function that calls its argument, and can interrupt that call with `CallbackTimeoutError`."""


class JsonBehaviour:
    """Adapts a `JsonRoom` to the `Behaviour` protocol, with the state stored as JSON text."""

    def __init__(
        self,
        room_definition: JsonRoom,
        run: CallbackRunner = lambda method: method(),
        log_crash: Callable[[str], object] = lambda _: None,
    ) -> None:
        """Wrap a `JsonRoom`. Raise ValueError if its name is invalid.

        `log_crash` is called with a message for each crash, because a crash in a reminder has no
        caller to notify.
        """
        self._kind = room_definition
        self._run = run
        self._report = log_crash
        self.name = room_definition.name
        self.defines_merge = type(room_definition).merge is not JsonRoom.merge
        if not isinstance(room_definition.name, str) or not re.match(
            BEHAVIOUR_NAME_PATTERN, room_definition.name
        ):
            requirement = "1 to 32 lowercase letters, digits, hyphens or underscores"
            raise ValueError(
                f"{type(room_definition).__name__} has an invalid name: expected {requirement}, but got {room_definition.name!r}"
            )

    def init(self, argument: bytes, moment: CallbackContext) -> CallbackResult[bytes]:
        decoded = _decode_message(argument or b"{}")
        return self._run_callback(b"{}", moment, self._kind.init, decoded)

    def awake(self, state: bytes, moment: CallbackContext) -> CallbackResult[bytes]:
        return self._run_callback(state, moment, self._kind.awake)

    def handle_call(
        self, state: bytes, message: bytes, moment: CallbackContext
    ) -> CallbackResult[bytes]:
        return self._run_callback(state, moment, self._kind.handle_call, _decode_message(message))

    def handle_cast(
        self, state: bytes, message: bytes, moment: CallbackContext
    ) -> CallbackResult[bytes]:
        return self._run_callback(state, moment, self._kind.handle_cast, _decode_message(message))

    def handle_info(
        self, state: bytes, word: str, moment: CallbackContext
    ) -> CallbackResult[bytes]:
        return self._run_callback(state, moment, self._kind.handle_info, word)

    def merge(self, a: bytes, b: bytes) -> bytes:
        first, second = sorted((a, b))
        try:
            merged = self._run(lambda: self._kind.merge(_decode(first), _decode(second)))
            _check_json_value(merged, "state")
            return _encode_state(merged)
        except BaseException as error:
            raise CrashError(self._describe_error(error)) from error

    def checkpoint(self, state: bytes) -> bytes:
        return state

    def restored(self, blob: bytes) -> bytes:
        try:
            return _encode_state(_decode(blob))
        except (TypeError, *UNDECODABLE) as error:
            raise ValueError(f"invalid state for a room of kind {self.name}: {error}") from None

    def _run_callback(
        self, encoded_state: bytes, context: CallbackContext, method: Callable[..., Any], *args: Any
    ) -> CallbackResult[bytes]:
        state, room = _decode(encoded_state), RoomContext(context)
        try:
            result = self._run(lambda: method(state, *args, room))
            after = _encode_state(state)
            if after != encoded_state and _decode(after) != state:
                _check_json_value(state, "state")
            reply = _encode_json(result, "reply")
            if len(reply) > REPLY_BYTES_MAX:
                raise ValueError(f"a reply can have at most {REPLY_BYTES_MAX:,} bytes")
            if len({timer.word for timer in room.timers}) > REMINDERS_MAX:
                raise ValueError(f"a room can have at most {REMINDERS_MAX:,} reminders")
        except (UnknownMessageError, CrashError):
            raise
        except BaseException as error:  # This includes SystemExit and KeyboardInterrupt.
            detail = self._describe_error(error)
            self._report(f"{context.room} crashed: {detail}")
            raise CrashError(detail) from error
        next_state = encoded_state if after == encoded_state else after
        return CallbackResult(next_state, reply, tuple(room.timers), tuple(room.events))

    def _describe_error(self, error: BaseException) -> str:
        kind = "" if isinstance(error, CallbackTimeoutError) else f"{type(error).__name__}: "
        return f"{kind}{error_message(error)[:MESSAGE_CHARS_MAX]}{self._source_location(error)}"

    def _source_location(self, error: BaseException) -> str:
        """Return the location in the user's room class at which an exception was raised. The
        location is included in the error that the client receives.
        """
        classes = [member for member in type(self._kind).__mro__ if member is not JsonRoom]
        members = [member for cls in classes for member in vars(cls).values()]
        files = {m.__code__.co_filename for m in members if isinstance(m, FunctionType)}
        file, line, frame = "", 0, error.__traceback__
        while frame is not None:
            if frame.tb_frame.f_code.co_filename in files:
                file, line = frame.tb_frame.f_code.co_filename, frame.tb_lineno
            frame = frame.tb_next
        return f" (line {line} of {file.rpartition('/')[2]})" if line else ""


def is_exclusive(behaviour: object) -> bool:
    """Return whether a kind of room can't merge states, so that only one instance may change them."""
    return isinstance(behaviour, JsonBehaviour) and not behaviour.defines_merge


def error_message(error: BaseException) -> str:
    """Return `str(error)`, or a placeholder if the exception's `__str__` raises."""
    try:
        return str(error)
    except BaseException:
        return "<str() of the exception failed>"


_encode: Final = msgspec.json.Encoder(order="sorted").encode
_decode: Final = msgspec.json.Decoder().decode


def _encode_state(value: object) -> bytes:
    if not isinstance(value, dict):
        raise TypeError("a room's state must be a JSON object")
    return _encode_json(value, "state")


def _encode_json(value: object, error_label: str) -> bytes:
    try:
        return _encode(value)
    except TypeError:
        _check_json_value(value, error_label)
        raise


def _check_json_value(value: Any, error_label: str) -> None:
    """Raise TypeError for a value that wouldn't survive a JSON round trip, such as a set or
    infinity. Tuples are allowed.
    """
    if isinstance(value, dict):
        for key, item in value.items():
            if not isinstance(key, str):
                raise TypeError(f"JSON keys must be strings, but {error_label} has the key {key!r}")
            _check_json_value(item, f"{error_label}[{key!r}]")
    elif isinstance(value, list | tuple):  # pyrefly: ignore
        for index, item in enumerate(value):
            _check_json_value(item, f"{error_label}[{index}]")
    elif isinstance(value, float) and not isfinite(value):
        raise TypeError(f"{error_label} is {value}, which JSON cannot represent")
    elif value is not None and not isinstance(value, str | int | float):
        raise TypeError(f"{error_label} is a {type(value).__name__}, which JSON cannot represent")


def _decode_message(text: bytes) -> Any:
    try:
        check_json_depth(text.decode(errors="replace"), MESSAGE_DEPTH_MAX)
        return _decode(text)
    except (ValueError, *UNDECODABLE) as error:
        raise UnknownMessageError(f"the message is not valid JSON: {error}") from None
