"""Rooms of one's own: a class with one method, whose state and messages are JSON.

`cluster/api/ROOMS.md` shows how to write one. Between two messages the state is its JSON with sorted keys. So a method
may change the state that it is given, one that raises has changed nothing, and a state that says the same as before is
not written again.

After a split there are two states, and `merge` makes one of them. Unless a room has its own, it is the join of a
lattice (Shapiro et al., "Conflict-free Replicated Data Types", 2011, 2.3): objects key by key, of anything else the
greater. So nothing is lost of a state that only grows.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from math import isfinite
from types import FunctionType
from typing import Any, Final

import msgspec

from cluster.config import RoomsConfig
from cluster.rooms.behaviour import (
    BEHAVIOUR_NAME_PATTERN,
    CallbackContext,
    CallbackResult,
    CrashError,
    RoomTimer,
    UnknownMessageError,
)
from cluster.rooms.jobs import (
    EVENT_BYTES_MAX,
    REMINDER_NAME_CHARS_MAX,
    REMINDER_US_MAX,
    REMINDER_US_MIN,
    REMINDERS_MAX,
    REPLY_BYTES_MAX,
)
from cluster.undecodable import UNDECODABLE

__all__ = ("JsonRoom", "RoomContext", "UnknownMessageError")

State = dict[str, Any]
MESSAGE_CHARS_MAX: Final = 130
"""Characters of an exception's message that are reported, which leaves space for the source line."""
RESTARTS_WINDOW_US: Final = RoomsConfig().restarts_window_us
"""Microseconds within which the crashes of a room are counted together, by default."""


class RoomContext:
    """The room that a method is called for, and what it asks for besides its reply."""

    def __init__(self, moment: CallbackContext) -> None:
        self.name = moment.room
        self.now_s = moment.now / 1_000_000
        """Seconds since 1970 by the clock of the node that runs it."""
        self.actor = moment.actor
        """Unique to this process: a number kept under it is counted by nobody else."""
        self.timers: list[RoomTimer] = []
        self.events: list[bytes] = []

    def publish(self, event: Any) -> None:
        """Send JSON to all who follow the room's feed."""
        text = _text(event, "event")
        if len(text) > EVENT_BYTES_MAX:
            raise ValueError(
                f"an event has at most {EVENT_BYTES_MAX:,} bytes, this one {len(text):,}"
            )
        self.events.append(text)

    def remind(self, word: str, after_s: float) -> None:
        """Have `handle_info` called with this word; replaces its earlier reminder."""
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
    """One kind of room. Its object is shared by all rooms of the kind: what belongs to a room is in `state`."""

    name: str = ""
    """With which such rooms are opened."""

    def init(self, state: State, argument: Any, room: RoomContext) -> None:
        """Fill the empty state of a new room. `argument` is what it was opened with, {} if nothing."""

    def awake(self, state: State, room: RoomContext) -> None:
        """The room begins to run, for the first time or again elsewhere: reminders are set here."""

    def handle_call(self, state: State, message: Any, room: RoomContext) -> Any:  # noqa: ARG002
        """Change the state, and return the reply. `UnknownMessageError` refuses the message; any other error is a
        crash, after which the room goes on from its last state."""
        raise UnknownMessageError(f"{type(self).__name__} has no method handle_call")

    def handle_cast(self, state: State, message: Any, room: RoomContext) -> None:
        """A message whose sender does not wait for a reply."""
        self.handle_call(state, message, room)

    def handle_info(self, state: State, word: str, room: RoomContext) -> None:
        """A reminder is due."""

    def merge(self, a: State, b: State) -> State:
        """One state of two that grew apart, or of one and an older one: the order must not matter, nor how often
        they are merged."""
        return join(a, b)


def join(a: Any, b: Any) -> Any:
    """The least JSON that says no less than both."""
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
                target[key] = max(target[key], value, key=_rank)
    return root[""]


def _rank(value: Any) -> tuple[int, Any, bytes]:
    """A total order of all JSON but objects, which are above the rest; the longer of two lists is the greater."""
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


class TookTooLongError(BaseException):
    """Raised inside a room's method that exceeds its time limit; no `except Exception` keeps it."""


Run = Callable[[Callable[[], Any]], Any]
"""Calls a function, and may raise `TookTooLongError` in the midst of it."""


class JsonBehaviour:
    """A `JsonRoom` as rooms are run: its state is JSON text."""

    def __init__(
        self,
        kind: JsonRoom,
        run: Run = lambda method: method(),
        report: Callable[[str], object] = lambda _: None,
    ) -> None:
        """`report` is told of each crash: of a reminder's no caller hears. ValueError: its name will not do."""
        self._kind = kind
        self._run = run
        self._report = report
        self.name = kind.name
        if not isinstance(kind.name, str) or not re.match(BEHAVIOUR_NAME_PATTERN, kind.name):
            wanted = "1 to 32 lower-case letters, digits, - and _"
            raise ValueError(f"{type(kind).__name__} needs a name of {wanted}, not {kind.name!r}")

    def init(self, argument: bytes, moment: CallbackContext) -> CallbackResult[bytes]:
        given = _message(argument or b"{}")
        return self._step(b"{}", moment, lambda state, room: self._kind.init(state, given, room))

    def awake(self, state: bytes, moment: CallbackContext) -> CallbackResult[bytes]:
        return self._step(state, moment, self._kind.awake)

    def handle_call(
        self, state: bytes, message: bytes, moment: CallbackContext
    ) -> CallbackResult[bytes]:
        said = _message(message)
        return self._step(
            state, moment, lambda held, room: self._kind.handle_call(held, said, room)
        )

    def handle_cast(
        self, state: bytes, message: bytes, moment: CallbackContext
    ) -> CallbackResult[bytes]:
        said = _message(message)
        return self._step(
            state, moment, lambda held, room: self._kind.handle_cast(held, said, room)
        )

    def handle_info(
        self, state: bytes, word: str, moment: CallbackContext
    ) -> CallbackResult[bytes]:
        return self._step(
            state, moment, lambda held, room: self._kind.handle_info(held, word, room)
        )

    def merge(self, a: bytes, b: bytes) -> bytes:
        if a == b:
            return a
        one, other = sorted((a, b))
        try:
            return _state(self._run(lambda: self._kind.merge(_decode(one), _decode(other))))
        except BaseException as error:
            self._report(f"merge of {self.name}, whose rule is not used: {self._text_of(error)}")
            return self.merge_by_default(one, other)

    def merge_by_default(self, a: bytes, b: bytes) -> bytes:
        """Merge two states without running any of the user's code."""
        return _encode(join(_decode(a), _decode(b)))

    def checkpoint(self, state: bytes) -> bytes:
        return state

    def restored(self, blob: bytes) -> bytes:
        try:
            return _state(_decode(blob))
        except (TypeError, *UNDECODABLE) as error:
            raise ValueError(f"no state of a {self.name}: {error}") from None

    def _step(
        self,
        before: bytes,
        moment: CallbackContext,
        method: Callable[[State, RoomContext], Any],
    ) -> CallbackResult[bytes]:
        state, room = _decode(before), RoomContext(moment)
        try:
            answer = self._run(lambda: method(state, room))
            after = _state(state)
            if after != before and _decode(after) != state:
                _refuse_other_than_json(state, "state")
            reply = _text(answer, "reply")
            if len(reply) > REPLY_BYTES_MAX:
                raise ValueError(f"a reply can have at most {REPLY_BYTES_MAX:,} bytes")
            if len({timer.word for timer in room.timers}) > REMINDERS_MAX:
                raise ValueError(f"a room can have at most {REMINDERS_MAX:,} reminders")
        except (UnknownMessageError, CrashError):
            raise
        except BaseException as error:  # This includes SystemExit and KeyboardInterrupt.
            why = self._text_of(error)
            self._report(f"{moment.room} crashed: {why}")
            raise CrashError(why) from error
        same = before if after == before else after
        return CallbackResult(same, reply, tuple(room.timers), tuple(room.events))

    def _text_of(self, error: BaseException) -> str:
        kind = "" if isinstance(error, TookTooLongError) else f"{type(error).__name__}: "
        return f"{kind}{error_message(error)[:MESSAGE_CHARS_MAX]}{self._place(error)}"

    def _place(self, error: BaseException) -> str:
        """The line of the room's class where it was raised: whoever wrote it is told over HTTP."""
        classes = [each for each in type(self._kind).__mro__ if each is not JsonRoom]
        methods = [
            each for cls in classes for each in vars(cls).values() if isinstance(each, FunctionType)
        ]
        files = {method.__code__.co_filename for method in methods}
        file, line, frame = "", 0, error.__traceback__
        while frame is not None:
            if frame.tb_frame.f_code.co_filename in files:
                file, line = frame.tb_frame.f_code.co_filename, frame.tb_lineno
            frame = frame.tb_next
        return f" (line {line} of {file.rpartition('/')[2]})" if line else ""


def error_message(error: BaseException) -> str:
    """Return `str(error)`, or a placeholder if the exception's `__str__` raises."""
    try:
        return str(error)
    except BaseException:
        return "<str() of the exception failed>"


_encode: Final = msgspec.json.Encoder(order="sorted").encode
_decode: Final = msgspec.json.Decoder().decode


def _state(value: object) -> bytes:
    if not isinstance(value, dict):
        raise TypeError("a state is a JSON object")
    return _text(value, "state")


def _text(value: object, place: str) -> bytes:
    try:
        return _encode(value)
    except TypeError:
        _refuse_other_than_json(value, place)
        raise


def _refuse_other_than_json(value: Any, place: str) -> None:
    """Raise for what the next message would find changed: a set becomes a list, infinity null. A tuple may stay."""
    if isinstance(value, dict):
        for key, inner in value.items():
            if not isinstance(key, str):
                raise TypeError(f"keys are text in JSON, but {place} has {key!r}")
            _refuse_other_than_json(inner, f"{place}[{key!r}]")
    elif isinstance(value, list | tuple):  # pyrefly: ignore
        for index, inner in enumerate(value):
            _refuse_other_than_json(inner, f"{place}[{index}]")
    elif isinstance(value, float) and not isfinite(value):
        raise TypeError(f"{place} is {value}, which JSON cannot hold")
    elif value is not None and not isinstance(value, str | int | float):
        raise TypeError(f"{place} is a {type(value).__name__}, which JSON cannot hold")


def _message(text: bytes) -> Any:
    try:
        return _decode(text)
    except UNDECODABLE as error:
        raise UnknownMessageError(f"a message is JSON: {error}") from None
