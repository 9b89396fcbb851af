"""Text and JSON output of `kv`."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any, NamedTuple

from cluster.input_limits import parse_json
from tui.terminal import strip_control_bytes

if TYPE_CHECKING:
    pass


class KvResponse(NamedTuple):
    """A node's HTTP response to a request for one key."""

    verb: str
    status: int
    proof: str
    """JSON that lists the replicas that took part in the request."""
    context: str
    body: bytes


def kv_json(said: KvResponse) -> str:
    proof = parse_json(said.proof or "{}")
    document: dict[str, Any] = {"status": said.status, "proof": proof, "context": said.context}
    if said.verb == "get" and said.status == 200:
        from base64 import b64encode

        document["value"] = b64encode(said.body).decode()
    elif said.body:
        document["answer"] = parse_json(said.body)
    return json.dumps(document)


def kv_value(said: KvResponse, *, for_eyes: bool) -> bytes:
    """Return the bytes to write to standard output.

    If `for_eyes` is true, the output is for a terminal, so control characters are escaped and a
    final newline is added.
    """
    if said.verb != "get" or said.status not in (200, 300):
        return b""
    if for_eyes and said.status == 300:
        return "".join(map(_sibling_line, parse_json(said.body)["siblings"])).encode()
    body = strip_control_bytes(said.body) if for_eyes else said.body
    is_complete = said.status == 200 and (not for_eyes or body.endswith(b"\n"))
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


def kv_notes(
    said: KvResponse, prog: str = "masterless", key: str = "KEY", at: str = "ADDRESS"
) -> list[str]:
    """Return the lines for standard error: the quorum details, the causal context and advice on
    resolving siblings.
    """
    from shlex import quote

    def command_line(verb: str, words: str, options: str) -> str:
        arguments = f"{options} -- {words}" if key.startswith("-") else f"{words} {options}"
        return f"{prog} kv {verb} {arguments}"  # verbatim

    notes: list[str] = []
    if said.status == 300:
        notes.append(
            "The key has concurrent values (siblings). To replace them all with VALUE, run:"
        )
        options = f"--at {at} --context {said.context}"
        notes.append(command_line("put", f"{quote(key)} VALUE", options))
    if said.proof:
        notes.append(f"proof: {said.proof}")
    if said.context and said.status != 300:
        notes.append(f"context: {said.context}")
    if said.verb in ("put", "delete") and said.body:
        remaining = parse_json(said.body).get("siblings", 0) - (said.verb == "put")
        if remaining > 0:
            outcome = (
                "The new value was stored as a sibling of the existing value"
                if said.verb == "put"
                else "The existing value was not deleted"
            )
            notes.append(
                f"{outcome}, because a write replaces only the versions in its --context. To "
                "see the current values, run:"
            )
            notes.append(command_line("get", quote(key), f"--at {at}"))
    return notes
