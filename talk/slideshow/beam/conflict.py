"""The output lines that describe a room that runs twice.

The controller prints `holds`, `exited` and `counted`. The messages come from the decoder in the
nodes' proxies, and become lines too, so that a recorded run can replay them:

    message JSON     (a `ProcessMessage`)
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec
from msgspec.structs import replace

from cluster.facts.envelope import Payload
from cluster.facts.observer import MessagesObserved
from cluster.values.members import NodeId
from cluster.values.observer.process_messages import ProcessMessage, ProcessRef
from talk.pictures.views.name_conflict import NameConflict, ends_duplicate


def message_lines(payload: Payload) -> Iterator[str]:
    """Yield a line for each name table of `:global`, and for each message that ends a duplicate."""
    if not isinstance(payload, MessagesObserved):
        return
    for message in payload.messages:
        is_name_table = (message.library, message.tag) == (":global", ":exchange")
        if is_name_table or ends_duplicate(message):
            sender, receiver = _without_host(message.sender), _without_host(message.receiver)
            encoded = msgspec.json.encode(replace(message, sender=sender, receiver=receiver))
            yield f"message {encoded.decode()}"


def _without_host(process: ProcessRef) -> ProcessRef:
    return replace(process, node=NodeId(process.node.partition("@")[0]))


def parse_message(words: list[str]) -> ProcessMessage:
    return msgspec.json.decode(" ".join(words), type=ProcessMessage)


def apply_line(conflict: NameConflict, words: list[str]) -> NameConflict:
    """Add the observation in one line of output, if it concerns the conflict."""
    match words:
        case ["holds", node, room, count]:
            return NameConflict(room, conflict.answers | {NodeId(node): int(count)})
        case ["message", *encoded]:
            message = parse_message(encoded)
            if {message.sender.node, message.receiver.node} == set(conflict.answers):
                return replace(conflict, messages=(*conflict.messages, message))
        case ["exited", node, *reason]:
            return replace(conflict, exits=conflict.exits | {NodeId(node): " ".join(reason)})
        case ["counted", conflict.room, _given, left]:
            return replace(conflict, answers_left=int(left))
        case ["did", "begin"]:
            return NameConflict()
        case _:
            pass
    return conflict
