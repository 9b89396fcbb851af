"""Adds up an interval's traffic by link, receiver and tag."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final, NamedTuple, get_args

from msgspec.structs import replace

from cluster.facts.observer import MessagesCounted
from cluster.values.observer.process_messages import (
    LinkCount,
    LinkMode,
    MessageCount,
    MessageKind,
    ProcessMessage,
)
from masterless.adapters.erlang.tap.fates import Sighting
from masterless.adapters.erlang.tap.operations import Action
from masterless.adapters.erlang.tap.sampling import Shape

_KINDS: Final[dict[Action | None, MessageKind]] = {
    "send": "send",
    "spawn": "rpc",
    "exit": "exit",
    "linked exit": "exit",
    "down": "down",
    "link": "signal",
    "unlink": "signal",
}
"""The actions that get rows, with their kind if no packet was decoded. The others accompany calls."""
Publish = Callable[[Sighting], ProcessMessage]


class StreamTotals(NamedTuple):
    link: LinkCount
    samples: dict[Shape, list[Sighting]]


def count_traffic(
    streams: list[StreamTotals], interval_us: int, publish: Publish
) -> MessagesCounted:
    rows: dict[tuple[str, ...], MessageCount] = {}
    unlisted = 0
    for link, samples in streams:
        for shape, messages in samples.items():
            if shape.action not in _KINDS or not shape.packets:
                continue
            examples = [publish(message) for message in messages[: shape.packets]]
            unlisted += shape.packets - len(examples)
            for row in _divide_among_examples(link, shape, examples):
                key = (row.source, row.target, row.receiver, row.kind, row.tag, row.library)
                rows[key] = _add_rows(rows[key], row) if key in rows else row
    ranked = sorted(rows.values(), key=lambda row: -row.messages)
    return MessagesCounted(interval_us, tuple(ranked), _merge_connections(streams), unlisted)


def _divide_among_examples(
    link: LinkCount, shape: Shape, examples: list[ProcessMessage]
) -> Iterator[MessageCount]:
    """Yield a row for each example, with an equal share of the shape's skipped packets."""
    if not examples:
        yield MessageCount(
            source=link.source,
            target=link.target,
            receiver="",
            kind=_KINDS[shape.action],
            tag="",
            library="",
            messages=shape.packets,
            bytes=shape.bytes,
        )
    skipped_bytes = max(0, shape.bytes - sum(example.size for example in examples))
    for index, example in enumerate(examples):
        yield MessageCount(
            source=link.source,
            target=link.target,
            receiver=example.receiver.name,
            kind=example.kind,
            tag=example.tag,
            library=example.library,
            messages=(shape.packets + index) // len(examples),
            bytes=example.size + (skipped_bytes + index) // len(examples),
            example=example,
        )


def _add_rows(earlier: MessageCount, later: MessageCount) -> MessageCount:
    return replace(
        later,
        messages=earlier.messages + later.messages,
        bytes=earlier.bytes + later.bytes,
        example=later.example or earlier.example,
    )


def _merge_connections(streams: list[StreamTotals]) -> tuple[LinkCount, ...]:
    """Return one total for each link, which has several streams when its nodes reconnect."""
    links: dict[tuple[str, str], LinkCount] = {}
    for link, _ in streams:
        key = (link.source, link.target)
        earlier = links.setdefault(key, link)
        if earlier is not link:
            links[key] = replace(
                link,
                mode=max(earlier.mode, link.mode, key=get_args(LinkMode).index),
                messages=earlier.messages + link.messages,
                bytes=earlier.bytes + link.bytes,
                ticks=earlier.ticks + link.ticks,
            )
    return tuple(links[key] for key in sorted(links))
