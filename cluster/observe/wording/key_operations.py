"""Sentences about the user's own reads and writes."""

from __future__ import annotations

from cluster.observe.view.key_operation import KeyOperation
from cluster.util.grammar import capitalized, counted, joined
from cluster.util.printable import (
    LABEL_CHARS_MAX,
    truncate_label,
)
from cluster.values.key_names import escape_key


def without_outcome(detail: str) -> str:
    """Shorten a node's explanation of a failure for a sentence that already states the outcome."""
    return detail.removeprefix("not read: ").removeprefix("not written: ")


def describe_operation(operation: KeyOperation, max_value_chars: int = LABEL_CHARS_MAX) -> str:
    """Return the state of an operation as a sentence that starts with the outcome."""
    key, via = (
        truncate_label(escape_key(operation.key), max_value_chars),
        f"via {operation.node}",
    )
    noun = operation.row.noun
    replicas = joined(operation.replicas)
    values = ", ".join(f'"{truncate_label(value, max_value_chars)}"' for value in operation.values)
    if operation.missed is not None:
        result = f"= {values}" if values else "was not found"
        wording = operation.missed.wording
        value = truncate_label(operation.missed.value, max_value_chars)
        writers, readers = ", ".join(operation.missed.replicas), ", ".join(operation.replicas)
        nodes = f'Wrote "{value}" to {writers}; read from {readers}.'
        term = capitalized(wording.term)
        if operation.missed.fate == "stored":
            return f"{term}: {key} {result}, because {wording.phrase}. {nodes}"
        disk = "disk any more" if operation.missed.fate == "lost" else "known disk"
        return f'{term}: "{value}" is on no {disk}, so {key} {result}. {nodes}'
    match operation.outcome:
        case "pending":
            return f"{'Writing' if operation.is_write else 'Reading'} {key} {via}…"
        case "failed":
            # An update is usually rejected for the key's type, and that reason must fit 80 columns.
            request = noun if operation.row.updates else f"{noun} of {key} {via}"
            return f"{capitalized(request)} failed: {without_outcome(operation.detail)}"
        case "unknown":
            return f"Outcome unknown: the {noun} of {key} {via} might still be applied ({operation.detail})"
        case "absent":
            return f"{key} was not found. Read {via} from {replicas}."
        case "ok" if operation.is_write:
            return _describe_acknowledged(operation, key, max_value_chars)
        case "ok":
            verb = "=" if len(operation.values) == 1 else f"has {len(operation.values)} siblings:"
            return f"{key} {verb} {values}. Read {via} from {replicas}."


def _describe_acknowledged(write: KeyOperation, key: str, max_value_chars: int) -> str:
    value, replicas = truncate_label(write.value, max_value_chars), joined(write.replicas)
    leaves_siblings = write.verb == "put" and write.siblings > 1
    if leaves_siblings and write.missed_read_quorum:
        return (
            f"Wrote {key} after a failed read and left {write.siblings} siblings. "
            f'{replicas} acknowledged "{value}" via {write.node}.'
        )
    done = write.row.done.format(key=key, value=value)
    text = f"{done} via {write.node}, acknowledged by {replicas}."
    if leaves_siblings:
        text += f" The key now has {counted(write.siblings, 'sibling')}."
    if write.verb == "delete" and write.siblings:
        text += f" The key keeps {counted(write.siblings, 'concurrent value')}."
    return text


def describe_missed_write(stale_read: KeyOperation) -> str:
    """Return a sentence that compares the nodes of a stale read with those of the write it missed."""
    assert stale_read.missed is not None
    value, writers = truncate_label(stale_read.missed.value), joined(stale_read.missed.replicas)
    return f'{writers} acknowledged "{value}", but the read used {joined(stale_read.replicas)}.'


def timeline_label(operation: KeyOperation) -> str:
    """Return the label of a finished operation on the timeline."""
    suffix = {"failed": " failed", "unknown": ": outcome unknown"}.get(operation.outcome, "")
    suffix = f": {operation.missed.wording.word}" if operation.missed else suffix
    return f"{operation.verb} {truncate_label(escape_key(operation.key), 12)}{suffix}"
