"""Text and JSON output of `kv`."""

from __future__ import annotations

import json
from typing import Any, Final, NamedTuple

from cluster.util.input_limits import parse_json
from cluster.util.shell_words import command_with_operands
from tui.terminal import strip_control_bytes

_ACTION_OF_VERB: Final = {
    "get": "read from",
    "put": "saved on",
    "update": "update saved on",
    "delete": "deletion saved on",
}
_NOT_DELETED: Final = (
    "A value was not deleted, because a deletion removes only the versions that were read before it"
)


class KvResponse(NamedTuple):
    """A node's HTTP response to a request for one key."""

    verb: str
    status: int
    proof: str
    """JSON that lists the replicas that took part in the request."""
    context: str
    body: bytes


class FollowUpCommands(NamedTuple):
    """Commands for the key of a request, which the user can paste."""

    get: str
    replace: str
    has_value: bool = False
    """Whether `replace` repeats the user's value. Otherwise, it has the placeholder VALUE."""


def kv_json(response: KvResponse) -> str:
    proof = parse_json(response.proof or "{}")
    document: dict[str, Any] = {
        "status": response.status,
        "proof": proof,
        "context": response.context,
    }
    if response.verb == "get" and response.status == 200:
        from base64 import b64encode

        document["value"] = b64encode(response.body).decode()
    elif response.body:
        document["answer"] = parse_json(response.body)
    return json.dumps(document)


def kv_stdout_bytes(response: KvResponse, *, for_terminal: bool) -> bytes:
    """Return the bytes to write to standard output.

    If `for_terminal` is true, the output is for a terminal, so control characters are escaped and a
    final newline is added.

    Siblings are printed one per line in a terminal, and otherwise as the node's JSON.
    """
    if response.verb != "get" or response.status not in (200, 300):
        return b""
    if for_terminal and response.status == 300:
        return "".join(map(_sibling_line, parse_json(response.body)["siblings"])).encode()
    body = strip_control_bytes(response.body) if for_terminal else response.body
    is_complete = response.status == 200 and (not for_terminal or body.endswith(b"\n"))
    return body if is_complete else body + b"\n"


def _sibling_line(sibling: dict[str, Any]) -> str:
    """Format one sibling with its write time and the replica that wrote it."""
    from base64 import b64decode
    from datetime import datetime

    at = datetime.fromtimestamp(sibling["written_at"] / 1e6).astimezone()
    text = "(deleted)"
    if not sibling["deleted"]:
        text = strip_control_bytes(b64decode(sibling["value"])).decode().rstrip("\n")
    return f"{at:%Y-%m-%d %H:%M:%S}  {sibling['replica']}  {text}\n"


def kv_stderr_lines(
    response: KvResponse, prog: str = "masterless", key: str = "KEY", address: str = "ADDRESS"
) -> list[str]:
    """Return the lines for a redirected standard error, which scripts read: the quorum details, the
    causal context and advice on resolving siblings.
    """
    notes = _equal_siblings_lines(response)
    if response.status == 300:
        notes.append(
            "The key has concurrent values (siblings). To replace them all with VALUE, run:"
        )
        options = ["--at", address, "--context", response.context]
        notes.append(command_with_operands(prog, ["kv", "put"], [key, "VALUE"], options))
    if response.proof:
        notes.append(f"quorum: {response.proof}")
    if response.context and response.status != 300:
        notes.append(f"context: {response.context}")
    if count_surviving_values(response):
        outcome = (
            "The new value was stored as a sibling of the existing value, because a write "
            "replaces only the versions that were read before it"
            if response.verb == "put"
            else _NOT_DELETED
        )
        notes.append(f"{outcome}. To see the current values, run:")
        notes.append(command_with_operands(prog, ["kv", "get"], [key], ["--at", address]))
    return notes


def kv_terminal_lines(response: KvResponse, commands: FollowUpCommands) -> list[str]:
    """Return the lines for standard error in a terminal, which give the outcome in words."""
    from cluster.values.members import natural_sort_key

    replicas: list[str] = list(parse_json(response.proof)["replicas"])
    replicas.sort(key=natural_sort_key)
    notes = [f"quorum: {_ACTION_OF_VERB[response.verb]} {', '.join(replicas)}"]
    if response.context:
        notes.append(f"context: {response.context}")
    notes += _equal_siblings_lines(response)
    survivors = count_surviving_values(response)
    if response.status == 300:
        notes.append(
            "The key has concurrent values (siblings). To replace them all with VALUE, run:"
        )
        notes.append(commands.replace)
    elif survivors and response.verb == "put":
        step = "run" if commands.has_value else "put it in place of VALUE, and run"
        notes.append(
            f"The key keeps its earlier values as siblings. To keep only this value, {step}:"
        )
        notes.append(commands.replace)
    elif survivors:
        notes += [f"{_NOT_DELETED}. To see the current values, run:", commands.get]
    return notes


def _equal_siblings_lines(response: KvResponse) -> list[str]:
    """Return a line about the siblings that a read returns only once, because they are equal."""
    counts = parse_json(response.proof or "{}").get("sibling_counts")
    if not counts:
        return []
    equal = "the same value" if len(counts) == 1 else f"{len(counts)} different values"
    return [f"The key has {sum(counts)} siblings with {equal}. No write saw the others."]


def count_surviving_values(response: KvResponse) -> int:
    """Return the number of earlier values that a put or a delete has not superseded."""
    if response.verb not in ("put", "delete") or not response.body:
        return 0
    return max(0, parse_json(response.body).get("siblings", 0) - (response.verb == "put"))
