"""Translates the labels of an external node's details for display.

The labels that adapters report are keys of `says` in `status --json`, and recordings store them,
so they can't change.
"""

from __future__ import annotations

from typing import Final

VERSION_LABEL: Final = "version"
"""The label of a detail that tables of nodes have as a column."""
_LABELS: Final = {
    "copying from": "syncing from",
    "its master's link": "master link",
    "behind its master": "replication lag",
    "next master": "failover candidate",
    "waits on its bus": "bus send queue",
    "learns from": "learner of",
    "log": "applied index",
    "log write": "WAL fsync",
    "of its memory": "memory by type",
    "gives up the silent": "peer timeout",
    "also runs": "cluster libraries",
    "not understood": "unreadable replies",
}
_PREFIXES: Final = {"moves to ": "migrating to ", "moves from ": "importing from "}


def display_label(label: str) -> str:
    """Return the text that screens show for the label of a node detail."""
    for prefix, text in _PREFIXES.items():
        if label.startswith(prefix):
            return f"{text}{label.removeprefix(prefix)}"
    return _LABELS.get(label, label)
