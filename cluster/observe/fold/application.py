"""Folds an application's messages into a bounded selection from which stories can be drawn.

A plain tail would lose the calls around a fault within seconds. Instead, the faults divide the time
into periods, and each period keeps a few messages of each receiver, tag and outcome.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Hashable, Sequence
from typing import Final

from msgspec.structs import replace

from cluster.facts.observer import MessagesCounted, MessagesObserved
from cluster.observe.view.application import ApplicationView, TrackedMessage
from cluster.values.observer.process_messages import MessageUpdate, ProcessMessage

COUNTS_MAX: Final = 5
"""Number of intervals over which the rates are averaged."""
PERIODS_MAX: Final = 5
EXAMPLES_MAX: Final = 3
"""Number of similar messages that a period keeps."""
WAITING_MAX: Final = 16
"""Number of similar calls that a period keeps while they wait for their replies."""
SHARE_MAX: Final = 100
"""Number of messages with one outcome that a period keeps, not counting their replies."""
MESSAGES_MAX: Final = 8_000
"""Number of messages at which they are thinned out without waiting for the next count."""


def track_message(message: ProcessMessage) -> TrackedMessage:
    return TrackedMessage(
        message,
        delivery="held" if message.held else "delivered",
        answer="waiting" if message.kind in ("call", "rpc") else "none",
    )


def apply_update(tracked: TrackedMessage, update: MessageUpdate) -> TrackedMessage:
    match update.outcome:
        case "late" | "lost":
            return replace(tracked, delivery=update.outcome, released_at=update.at)
        case "unanswered":
            return replace(tracked, answer="unanswered", abandoned_at=update.at)
        case "unseen" | "unknown":
            return replace(tracked, answer=update.outcome)


def apply_messages(
    application: ApplicationView, at: int, observed: MessagesObserved, fault_times: Sequence[int]
) -> ApplicationView:
    messages = dict(application.messages)
    for message in observed.messages:
        messages[message.id] = track_message(message)
        if message.call_id and (call := messages.get(message.call_id)) is not None:
            messages[message.call_id] = replace(call, answer="answered", reply_id=message.id)
    for update in observed.updates:
        if update.id in messages:
            messages[update.id] = apply_update(messages[update.id], update)
    if len(messages) > MESSAGES_MAX:
        messages = _thin_out(messages, fault_times)
    lag_us = at - observed.messages[-1].at if observed.messages else application.lag_us
    return replace(application, messages=messages, lag_us=lag_us)


def apply_message_counts(
    application: ApplicationView, at: int, counted: MessagesCounted, fault_times: Sequence[int]
) -> ApplicationView:
    return replace(
        application,
        messages=_thin_out(application.messages, fault_times),
        counts=(*application.counts, counted)[-COUNTS_MAX:],
        counted_at=at,
        lag_us=application.lag_us if counted.counts else 0,
    )


def _thin_out(
    messages: dict[int, TrackedMessage], fault_times: Sequence[int]
) -> dict[int, TrackedMessage]:
    boundaries = fault_times[1 - PERIODS_MAX :]
    shares: dict[Hashable, dict[Hashable, list[TrackedMessage]]] = defaultdict(dict)
    for tracked in messages.values():
        message = tracked.message
        if message.call_id in messages:
            continue  # A reply stays as long as its call does.
        reply = messages.get(tracked.reply_id)
        outcome = tracked.problem or (reply.problem if reply else "")
        if not outcome and tracked.answer == "waiting":
            outcome = "waiting"
        share = shares[bisect_right(boundaries, message.at), outcome]
        share.setdefault(_similarity(message), []).append(tracked)
    kept: set[int] = set()
    for share in shares.values():
        for tracked in _choose_examples(list(share.values())):
            kept.update((tracked.message.id, tracked.reply_id))
    return {number: tracked for number, tracked in messages.items() if number in kept}


def _similarity(message: ProcessMessage) -> Hashable:
    receiver = message.receiver
    instance = receiver.pid if receiver.registry else ""
    return receiver.node, receiver.name, instance, message.kind, message.tag, message.library


def _choose_examples(groups: list[list[TrackedMessage]]) -> list[TrackedMessage]:
    """Take one message from each group of similar messages before taking a second from any.

    A group whose outcome is still open keeps its oldest messages, which will get an outcome first.
    """
    ranked: list[tuple[int, int, TrackedMessage]] = []
    for group in groups:
        first = group[0]
        if first.delivery == "held":
            examples = group[:EXAMPLES_MAX]
        elif first.answer == "waiting":
            examples = group[:WAITING_MAX]
        else:
            examples = group[::-1][:EXAMPLES_MAX]
        ranked += [(rank, -each.message.id, each) for rank, each in enumerate(examples)]
    return [tracked for _, _, tracked in sorted(ranked)[:SHARE_MAX]]
