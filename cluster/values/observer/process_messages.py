"""The messages between the processes of an application whose nodes `mix` has started.

These values are recorded and exported, so they contain names, tags and sizes. They contain the
values inside a message only if the user has asked for that.
"""

from __future__ import annotations

from typing import Final, Literal

from msgspec import Struct

from cluster.values.members import NodeId

MessageKind = Literal["call", "reply", "cast", "send", "rpc", "exit", "down", "signal"]
"""The kind of a message. A `reply` answers a `call` or an `rpc`, which is a remote call or spawn.
A `signal` creates or removes a link or a monitor, and is only counted.
"""
MessageOutcome = Literal["late", "lost", "unanswered", "unseen", "unknown"]
"""What became of a message after it was sent.

- `late`: The message was held, and has now been delivered.
- `lost`: The connection ended before the message was delivered.
- `unanswered`: The caller is known to have waited without a reply. A reply can still follow.
- `unseen`: The caller stopped waiting early, and no reply crossed between the nodes. Either it gave
  up, or a process on its own node replied.
- `unknown`: The call's reply might be among the messages that weren't decoded.
"""
LinkMode = Literal["decoded", "sampled", "overloaded", "encrypted", "unreadable"]
"""How much of a link's traffic was decoded: all messages, a sample of them, or none. In the last
three modes, only the bytes are counted.
"""
AUDIT: Final = "audit"
"""The value of `library` for the messages that the audits of a workload cause."""


class ProcessRef(Struct, frozen=True, array_like=True, gc=False):
    """The sender or the receiver of a message."""

    node: NodeId
    pid: str = ""
    """The process ID as in `NamedProcess.process`, or an empty string if it is unknown."""
    name: str = ""
    """The process's name in Elixir syntax, or else its module. Empty if both are unknown."""
    registry: str = ""
    """The registry of a cluster-wide name, as in `NamedProcess.registry`. Otherwise empty."""

    @property
    def label(self) -> str:
        return self.name or (f"#PID{self.pid}" if self.pid else "a process")


class ProcessMessage(Struct, frozen=True, array_like=True, gc=False):
    """A message or a signal that one node sent to another node."""

    id: int
    """A number that is unique in the run, and that grows with `at`."""
    at: int
    """Time at which the message left its node."""
    kind: MessageKind
    sender: ProcessRef
    """For `down`, and for an `exit` that is `linked`, this is the process that ended."""
    receiver: ProcessRef
    tag: str
    """The leading atom or the struct of the content, such as `:add`. It is the reason's tag for an
    `exit` or a `down`, and `Module.function/arity` for an `rpc`. Empty if there is none.
    """
    text: str
    """The content as one line of Elixir, by default with `_` for each value: `{:add, _}`."""
    size: int
    """Size on the connection, in bytes."""
    library: str = ""
    """The library that the message belongs to, such as ":global". Empty for the application."""
    held: bool = False
    """Whether a fault holds the message back. An update then reports it as `late` or `lost`."""
    call_id: int = 0
    """The ID of the call that this `reply` answers or that this `down` ends, or 0."""
    latency_us: int = 0
    """Time from that call until this message, with injected delays, but not while this one is held."""
    linked: bool = False
    """Whether an `exit` came through a link, instead of from `Process.exit/2`."""
    heartbeat: bool = False
    """Whether the message only repeats that its sender is alive."""

    @property
    def is_background(self) -> bool:
        """Whether diagrams omit the message unless the viewer asks for it."""
        return self.heartbeat or self.library == AUDIT


class MessageUpdate(Struct, frozen=True, array_like=True, gc=False):
    """News about an earlier message. A call can get one update for its delivery, and another one
    for its reply.
    """

    id: int
    at: int
    outcome: MessageOutcome


class MessageCount(Struct, frozen=True, array_like=True, gc=False):
    """The messages with one receiver and tag on one link. On a `sampled` link, it is an estimate."""

    source: NodeId
    target: NodeId
    receiver: str
    """The receiver's name or module. Empty for all the processes that have neither."""
    kind: MessageKind
    tag: str
    library: str
    messages: int
    bytes: int
    example: ProcessMessage | None = None


class LinkCount(Struct, frozen=True, array_like=True, gc=False):
    """The exact totals of one direction of a link, including the monitors of calls."""

    source: NodeId
    target: NodeId
    mode: LinkMode
    messages: int
    bytes: int
    ticks: int
    """Number of keep-alive packets."""
