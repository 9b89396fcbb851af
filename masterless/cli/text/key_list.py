"""Text and JSON output of `kv list`."""

from __future__ import annotations

import json
from base64 import b64encode
from collections.abc import Container

from cluster.client.failure_table import (
    UNREACHABLE_FOR_PEERS,
    explain_member_failure,
    has_responded,
)
from cluster.client.results import KeyList
from cluster.util.grammar import counted
from cluster.values.key_names import escape_stored_key


def key_lines(keys: KeyList) -> list[str]:
    """Return one line per key. A line break or a control character in a key is escaped."""
    return [escape_stored_key(key) for key in keys]


def key_list_json(keys: KeyList) -> str:
    return json.dumps(
        {
            "complete": keys.complete,
            "reason": keys.reason,
            "detail": keys.detail,
            "unread": keys.unread,
            "keys": [key for key in keys if isinstance(key, str)],
            "binary_keys": [b64encode(key).decode() for key in keys if isinstance(key, bytes)],
        }
    )


def key_list_notes(
    keys: KeyList, running: Container[str], status_command: str, *, here: bool, in_words: bool
) -> list[str]:
    """Return the lines for standard error. Without `in_words`, a list without problems has none.

    Of the members to which a request has failed, only those in `running` get advice.
    """
    notes = [f"{name} was not read: {_explain_unread(keys, name, running)}" for name in keys.unread]
    count = counted(len(keys), "key")
    if not keys.complete:
        # Waiting doesn't repair a node that responds with an error.
        needs_repair = any(map(has_responded, keys.failures.values()))
        condition = "after the repair" if needs_repair else "when the cluster has recovered"
        notes.append(
            f"The list of {count} is INCOMPLETE, because {keys.detail}. It might lack keys, or "
            f"include deleted keys. Try again {condition}. To see the cluster's state, run:"
        )
        notes.append(status_command)
    elif keys.unread:
        notes.append(f"{count}. The other nodes have every write that reached the default quorum.")
    elif in_words:
        notes.append(
            f"{count} on this node, whose records might be stale." if here else f"{count}."
        )
    return notes


def _explain_unread(keys: KeyList, name: str, running: Container[str]) -> str:
    if name not in keys.failures:
        return f"{keys.unread[name].rstrip('.')}."
    if name in running:
        return explain_member_failure(name, keys.failures[name])
    return UNREACHABLE_FOR_PEERS
