"""Recognizes what a packet means, from the conventions of `:gen`, `:erpc`, `:rpc` and PubSub."""

from __future__ import annotations

from typing import Literal

from msgspec import Struct

from cluster.values.observer.process_messages import MessageKind
from masterless.adapters.erlang.dist.terms import Atom, ErlangRef, Improper, Pid, Term, TermError
from masterless.adapters.erlang.tap.operations import (
    ALTERNATE_ACTION,
    EXIT_FLAG,
    OPERATIONS,
    Action,
)
from masterless.adapters.erlang.tap.packets import Packet
from masterless.adapters.erlang.tap.prefix import ELIDED, PrefixReader
from masterless.adapters.erlang.tap.text import (
    format_function,
    format_value,
    format_values,
    join_items,
    printable,
    tag_and_outline,
)

Process = Pid | Atom | None
"""A process as a packet addresses it. An alias doesn't reveal its process."""


class Signal(Struct, gc=False):
    action: Action
    sender: Process
    receiver: Process
    content: Term
    """The message without the envelope of its call or cast, or the arguments of a remote call."""
    kind: MessageKind = "signal"
    reference: ErlangRef | None = None
    """The reference that connects a call with its reply and its monitor."""
    awaits: Literal["send", "spawned", "down"] | None = None
    """The action that carries the reply, if there will be one."""
    function: tuple[Atom, Atom] | None = None
    topic: Term | None = None
    """The topic of a Phoenix.PubSub broadcast."""
    audit_began_at: int = 0
    """The time of the audit's read whose trace token the packet carries, or 0."""

    def describe(self) -> tuple[str, str, str]:
        """Return the tag, the content without its values, and the content with them."""
        if self.kind == "signal":
            return self.action, self.action, self.action
        if self.function is None:
            tag, outline = tag_and_outline(self.content)
            topic = "" if self.topic is None else f" on {format_value(self.topic)}"
            return tag, printable(outline), printable(format_value(self.content) + topic)
        name, arguments = format_function(*self.function), list_items(self.content)
        outline = f"{name}({join_items('_' * len(arguments))})"
        return f"{name}/{len(arguments)}", outline, printable(f"{name}({format_values(arguments)})")

    def unwrap_reply(self) -> None:
        """Turn a signal that answers a call into a reply with only the result."""
        self.kind = "reply"
        content = self.content
        if self.action == "send" and isinstance(content, tuple):
            self.content = content[1]
        elif self.action == "down" and isinstance(content, tuple):
            self.content = content[2] if content[1] == "return" else content[1:]


def read_signal(packet: Packet) -> Signal:
    """Decode a packet whose operation is known. Raise `TermError` if its control tuple is invalid."""
    reader = PrefixReader(packet.body, packet.atoms)
    control = reader.read_term(0)
    code = packet.body[3]
    operation = OPERATIONS[code]

    def field(position: int | None) -> Term:
        if not isinstance(control, tuple) or len(control) <= (position or 0):
            raise TermError("the control tuple is too short")
        return ELIDED if position is None else control[position]

    content = field(operation.content)
    if operation.content is None and reader.at < len(packet.body):
        reader.at += packet.has_version_bytes
        content = reader.read_term(0)
    action = operation.action
    if code == ALTERNATE_ACTION and isinstance(flags := field(1), int) and flags & EXIT_FLAG:
        action = "exit"
    sender, receiver = _as_process(field(operation.sender)), _as_process(field(operation.receiver))
    reference = _find_reference(field(operation.reference))
    signal = Signal(action, sender, receiver, content, reference=reference)
    signal.audit_began_at = _find_audit_time(control)
    if action == "send":
        _classify_message(signal)
    elif action == "spawn":
        _classify_spawn(signal, field(4))
    elif action == "down":
        _classify_down(signal)
    elif action in ("exit", "linked exit"):
        signal.kind = "exit"
    return signal


def list_items(term: Term) -> list[Term]:
    """Return the elements of a list whose end might not have been decoded."""
    if isinstance(term, Improper):
        return list(term.items)
    return term if isinstance(term, list) else []


def tuple_items(term: Term) -> tuple[Term, ...]:
    return term if isinstance(term, tuple) else ()


def _find_audit_time(control: Term) -> int:
    """Return the time in the label that `calls.exs` puts into a sequential trace token."""
    for token in map(tuple_items, tuple_items(control)):
        label = tuple_items(token[1]) if len(token) == 5 else ()
        if len(label) == 2 and label[0] == "masterless_audit" and isinstance(label[1], int):
            return label[1]
    return 0


def _classify_message(signal: Signal) -> None:
    signal.kind = "send"
    match tuple_items(signal.content):
        # `:gen_event` labels a call with the caller's pid.
        case ("$gen_call" | "system" | Pid(), tuple() as origin, request) if len(origin) == 2:
            signal.reference = _find_reference(origin[1])
            if signal.reference is not None:
                signal.kind, signal.content, signal.awaits = "call", request, "send"
        case ("$gen_cast", request):
            signal.kind, signal.content = "cast", request
        case ("forward_to_local", topic, broadcast, _):
            signal.topic, signal.content = topic, broadcast
        case (tag, _):
            signal.reference = _find_reference(tag)
            if isinstance(tag, Improper) and tag.items == ("alias",):
                signal.unwrap_reply()
        case _:
            pass
    if signal.receiver == "rex":
        request = tuple_items(signal.content)
        if request[:1] in (("call",), ("block_call",), ("cast",)):
            _set_function(signal, *request[1:4])


def _classify_spawn(signal: Signal, entry_point: Term) -> None:
    arguments = list_items(signal.content)
    function = tuple_items(entry_point)[:2]
    if function == ("erpc", "execute_call"):
        signal.awaits = "down"
        _set_function(signal, *arguments[-3:])
    elif function == ("erpc", "execute_cast"):
        _set_function(signal, *arguments)
    else:
        signal.awaits = "spawned"
        _set_function(signal, *function, arguments)


def _classify_down(signal: Signal) -> None:
    """`:erpc` returns its result as the exit reason of the process that it has spawned."""
    match tuple_items(signal.content):
        case (ErlangRef(), "return" | "throw" | "exit" | "error", _, *_):
            signal.unwrap_reply()
        case _:
            signal.kind = "down"


def _set_function(signal: Signal, *call: Term) -> None:
    signal.kind = "rpc"
    if len(call) == 3:
        module, function, arguments = call
        if isinstance(module, Atom) and isinstance(function, Atom):
            signal.function, signal.content = (module, function), arguments


def _as_process(term: Term) -> Process:
    return term if isinstance(term, Pid | Atom) else None


def _find_reference(tag: Term) -> ErlangRef | None:
    """Return the reference in a call's tag, such as `ref`, `[:alias | ref]` or `{ref, node}`."""
    if isinstance(tag, ErlangRef):
        return tag
    parts = (*tag.items, tag.tail) if isinstance(tag, Improper) else tuple_items(tag)
    for part in parts[:2]:
        if reference := _find_reference(part):
            return reference
    return None
