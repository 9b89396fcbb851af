"""Export histories for elle-cli (Jepsen's checkers) and message traces for ShiViz.

**elle-cli** (github.com/ligurio/elle-cli) reads a JSON list of maps with the keys type, f, value,
process, time (nanoseconds since the first entry) and index. Each of its models has a different
value format, so a history is exported as several files: one for all registers (`--model
rw-register`), one per set (`set-full`) and one per counter (`counter`). The checkers require unique
values, so values are replaced by integers in order of appearance. Operations that a model can't
express are omitted and counted. These are operations on registers with siblings or deletes, on
counters that were decremented, and on sets from which an element was removed.

**ShiViz** (bestchai.bitbucket.io/shiviz) reads a text file. The first line is a regular expression
that parses events. The second line, which is empty here, would separate executions. Each event then
takes two lines: the host with its vector clock as JSON, and a description. The vector clocks are
derived from facts (Fidge 1988, Mattern 1989). The facts of one node are ordered, and a
`MessageReceived` follows the `MessageSent` that has the same sender, boot epoch and number. If the
send wasn't traced, the receipt has no incoming edge, so the log shows only orderings that the facts
prove.
"""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Callable, Iterable
from heapq import heappop, heappush
from typing import Final, Literal, cast

import msgspec
from msgspec import Struct

from cluster.facts.envelope import Fact
from cluster.facts.node import MessageReceived, MessageSent
from cluster.values.key_names import key_label

JepsenEnd = Literal["ok", "fail", "info"]
"""Outcome of an operation: `ok` if it took effect, `fail` if it didn't, and `info` if unknown."""
JepsenKind = Literal["invoke", "ok", "fail", "info"]


class JepsenOp(Struct, frozen=True):
    """One entry of a Jepsen history: the invocation or the completion of an operation.

    A process runs one operation at a time. It runs no further operations after one whose outcome is
    unknown.
    """

    index: int
    """Position of the entry in the history, starting at 0."""
    process: int
    kind: JepsenKind
    f: str
    """Name of the operation: "add", "read", "write", "broadcast", "generate" or "echo"."""
    value: object
    """The value that was written or, in the `ok` entry of a read, the value that was read."""
    at: int
    """Time of the entry, in microseconds."""
    key: str = ""
    """Key that the operation accesses, if the store has more than one key."""
    final: bool = False
    """Whether this is a read that was made after all faults had been healed."""


class OpInterval(Struct, frozen=True):
    """One client operation, from its start to its completion. It has no Jepsen process number yet."""

    f: str
    key: str
    argument: object
    """Argument of the operation, such as the value to write."""
    result: object
    """Value that a successful read returned. All other completions repeat the argument."""
    invoked: int
    """Time of the invocation, in microseconds."""
    ended: int | None
    """Time of the completion in microseconds, or None if it is unknown."""
    end: JepsenEnd = "ok"


def pair_with_completions(history: list[JepsenOp]) -> list[tuple[JepsenOp, JepsenOp | None]]:
    """Return each invocation with its completion, or with None if the history contains no
    completion.
    """
    ended: dict[int, JepsenOp] = {}
    open_at: dict[int, int] = {}
    for op in history:
        if op.kind == "invoke":
            open_at[op.process] = op.index
        elif op.process in open_at:
            ended[open_at.pop(op.process)] = op
    return [(op, ended.get(op.index)) for op in history if op.kind == "invoke"]


def build_jepsen_history(intervals: Iterable[OpInterval]) -> list[JepsenOp]:
    """Build a Jepsen history from operation intervals, using as few processes as possible.

    Within one microsecond, invocations are sorted before completions. Adjacent operations therefore
    count as concurrent, and the history implies no ordering that wasn't observed.
    """
    rows: list[tuple[int, bool, int, int, OpInterval]] = []
    free: list[int] = []
    busy: list[tuple[int, int]] = []
    processes = 0
    for number, span in enumerate(sorted(intervals, key=lambda span: span.invoked)):
        while busy and busy[0][0] < span.invoked:
            heappush(free, heappop(busy)[1])
        if free:
            process = heappop(free)
        else:
            process, processes = processes, processes + 1
        rows.append((span.invoked, False, number, process, span))
        if span.ended is not None:
            rows.append((max(span.invoked, span.ended), True, number, process, span))
            if span.end != "info":
                heappush(busy, (max(span.invoked, span.ended), process))
    rows.sort(key=lambda row: row[:3])
    return [
        JepsenOp(index, process, span.end, span.f, _jepsen_result_value(span), at, span.key)
        if is_end
        else JepsenOp(index, process, "invoke", span.f, span.argument, at, span.key)
        for index, (at, is_end, _, process, span) in enumerate(rows)
    ]


def _jepsen_result_value(interval: OpInterval) -> object:
    return interval.result if interval.f == "read" and interval.end == "ok" else interval.argument


ElleModel = Literal["rw-register", "set-full", "counter"]
NOTHING: Final = None
_encode: Final = msgspec.json.Encoder().encode


class ElleFile(Struct, frozen=True):
    name: str
    """File name without a directory. It contains only characters that are safe on any file system.
    """
    model: ElleModel
    text: str
    operations: int
    left_out: int
    """Number of operations that were omitted because the model can't express them."""


class _ValueNumbering:
    """Assigns consecutive integers to values in order of first appearance, starting at 1."""

    def __init__(self) -> None:
        self._numbers: dict[object, int] = {}

    def number_for(self, value: object) -> int:
        return self._numbers.setdefault(_to_hashable(value), len(self._numbers) + 1)


def _to_hashable(value: object) -> object:
    if isinstance(value, (list, tuple)):
        return tuple(map(_to_hashable, cast("list[object]", value)))
    return value


def export_elle_files(history: list[JepsenOp]) -> list[ElleFile]:
    """Convert a history to input files for elle-cli, a consistency checker. The data type of each
    key is inferred from the operations on that key.
    """
    keys = list(dict.fromkeys(op.key for op in history))
    functions = {key: {op.f for op in history if op.key == key} for key in keys}
    files: list[ElleFile] = []
    registers = [key for key in keys if functions[key] <= {"write", "read", "delete"}]
    if any("write" in functions[key] for key in registers):
        files.append(export_registers_to_elle([op for op in history if op.key in set(registers)]))
    for key in keys:
        ops = [op for op in history if op.key == key]
        values = [op.value for op in ops if op.f == "read" and op.kind == "ok"]
        if "count" in functions[key]:
            files.append(export_counter(ops, key))
        elif functions[key] & {"add", "remove"} and all(
            v is None or isinstance(v, list) for v in values
        ):
            files.append(export_set(ops, key))
    return files


def export_registers_to_elle(history: list[JepsenOp]) -> ElleFile:
    """Export register operations for the `rw-register` model, with one transaction per read or
    write.
    """
    numbers = _ValueNumbering()
    excluded_keys = {op.key for op in history if op.f not in ("write", "read")}
    sibling_reads: set[int] = set()
    for start, end in pair_with_completions(history):
        if end and end.f == "read" and end.kind == "ok" and isinstance(end.value, list):
            sibling_reads |= {start.index, end.index}

    def encode_value(op: JepsenOp) -> object:
        if op.f == "write":
            return [["w", op.key, numbers.number_for(op.value)]]
        value = op.value if op.kind == "ok" else NOTHING
        return [["r", op.key, NOTHING if value is NOTHING else numbers.number_for(value)]]

    included = [
        op for op in history if op.key not in excluded_keys and op.index not in sibling_reads
    ]
    return _build_elle_file("rw-register", "", history, included, encode_value)


def export_set(history: list[JepsenOp], key: str) -> ElleFile:
    numbers = _ValueNumbering()

    def encode_value(op: JepsenOp) -> object:
        if op.f == "add":
            return numbers.number_for(op.value)
        if op.kind != "ok":
            return NOTHING
        return [numbers.number_for(element) for element in cast("list[object]", op.value or [])]

    has_removals = any(op.f == "remove" for op in history)
    included = [] if has_removals else [op for op in history if op.f in ("add", "read")]
    return _build_elle_file("set-full", key, history, included, encode_value)


def export_counter(history: list[JepsenOp], key: str) -> ElleFile:
    has_decrements = any(op.f == "count" and cast("int", op.value) < 0 for op in history)
    included = [] if has_decrements else [op for op in history if op.f in ("count", "read")]

    def encode_value(op: JepsenOp) -> object:
        if op.f == "count":
            return op.value
        return (op.value or 0) if op.kind == "ok" else NOTHING

    return _build_elle_file("counter", key, history, included, encode_value)


def _build_elle_file(
    model: ElleModel,
    key: str,
    history: list[JepsenOp],
    exported_ops: list[JepsenOp],
    encode_value: Callable[[JepsenOp], object],
) -> ElleFile:
    start = history[0].at if history else 0
    rows = [
        {
            "type": op.kind,
            "f": "txn" if model == "rw-register" else "add" if op.f == "count" else op.f,
            "value": encode_value(op),
            "process": op.process,
            "time": (op.at - start) * 1_000,
            "index": index,
        }
        for index, op in enumerate(exported_ops)
    ]
    text = "[" + ",\n".join(_encode(row).decode() for row in rows) + "]\n"
    suffix = "-" + re.sub(r"[^A-Za-z0-9_-]", "_", key)[:60] if key else ""
    exported, total = (sum(op.kind == "invoke" for op in ops) for ops in (exported_ops, history))
    return ElleFile(f"{model}{suffix}.json", model, text, exported, total - exported)


PARSER: Final = r"(?<host>\S*) (?<clock>{.*})\n(?<event>.*)"
MessageId = tuple[str, int, int]


def format_shiviz_log(facts: Iterable[Fact], *, messages_only: bool = True) -> str:
    """Return a ShiViz log of the facts. If `messages_only` is true, omit events that are internal
    to a node.
    """
    facts_by_id = {fact.id: fact for fact in facts}
    rows: dict[str, deque[Fact]] = {}
    for fact in sorted(facts_by_id.values(), key=lambda fact: (fact.node, fact.epoch, fact.seq)):
        if not messages_only or isinstance(fact.payload, MessageSent | MessageReceived):
            rows.setdefault(fact.node, deque()).append(fact)
    lines = [PARSER, ""]
    clocks: dict[str, dict[str, int]] = {node: {} for node in rows}
    sent: dict[MessageId, dict[str, int]] = {}
    awaited = {_message_id(fact) for row in rows.values() for fact in row if _is_send_event(fact)}
    for fact in _in_causal_order(rows, awaited):
        clock = clocks[fact.node]
        if isinstance(fact.payload, MessageReceived):
            for node, count in sent.get(_message_id(fact), {}).items():
                clock[node] = max(clock.get(node, 0), count)
        clock[fact.node] = clock.get(fact.node, 0) + 1
        if _is_send_event(fact):
            sent[_message_id(fact)] = dict(clock)
        event = _describe_event(fact).replace("\n", " ").replace("\r", " ")
        lines += [f"{fact.node} {_encode(dict(sorted(clock.items()))).decode()}", event]
    return "\n".join(lines) + "\n"


def _is_send_event(fact: Fact) -> bool:
    return isinstance(fact.payload, MessageSent)


def _message_id(fact: Fact) -> MessageId:
    payload = fact.payload
    if isinstance(payload, MessageReceived):
        return (payload.sender, payload.sender_epoch, payload.number)
    assert isinstance(payload, MessageSent)
    return (fact.node, fact.epoch, payload.number)


def _in_causal_order(
    facts_by_node: dict[str, deque[Fact]], pending_sends: set[MessageId]
) -> Iterable[Fact]:
    """Yield the events of all nodes in causal order. Each node's events keep their order, and a
    message is always sent before it is received.

    Timestamps from different nodes are used only to choose between events that could both come
    next.
    """
    while facts_by_node:
        ready = [
            node
            for node, row in facts_by_node.items()
            if not _is_receive_before_send(row[0], pending_sends)
        ]
        # If the facts are contradictory (a message is received before it is sent), continue anyway.
        node = min(ready or facts_by_node, key=lambda node: (facts_by_node[node][0].at, node))
        fact = facts_by_node[node].popleft()
        if not facts_by_node[node]:
            del facts_by_node[node]
        if _is_send_event(fact):
            pending_sends.discard(_message_id(fact))
        yield fact


def _is_receive_before_send(fact: Fact, pending_sends: set[MessageId]) -> bool:
    return isinstance(fact.payload, MessageReceived) and _message_id(fact) in pending_sends


def _describe_event(fact: Fact) -> str:
    payload = fact.payload
    match payload:
        case MessageSent(number, to, kind, about=about):
            key = key_label(payload)
            recipient = to or "an address"
            details = (f" of {key}" if key else "") + (f" about {about}" if about else "")
            return f"sends {kind} {number} to {recipient}{details}"
        case MessageReceived(sender, _, number, kind):
            return f"receives {kind} {number} from {sender}"
        case _:
            return f"{payload.__struct_config__.tag} {_encode(payload).decode()}"
