"""The families of messages, and how many messages of each family the cluster sends."""

from __future__ import annotations

from functools import partial
from typing import Final, Literal

from msgspec import Struct

from tui.view.memo import IdentityCache
from tui.view.model import ClusterView, Sample

MessageFamily = Literal["probe", "gossip", "data", "repair"]
FAMILIES: Final[tuple[MessageFamily, ...]] = ("probe", "gossip", "data", "repair")
FAMILY_LABELS: Final[dict[MessageFamily, tuple[str, str]]] = {
    "data": ("data", "accent"),
    "probe": ("probes", "gossip"),
    "gossip": ("gossip", "gossip"),
    "repair": ("repair", "muted"),
}
"""The label and the colour role of each family, in the order of a legend."""
_FAMILY: Final[dict[str, MessageFamily]] = {
    "ping": "probe",
    "ack": "probe",
    "pingreq": "probe",
    "nack": "probe",
    "gossip": "gossip",
    "pushpull": "gossip",
    "hello": "gossip",
    "fetch": "repair",
    "fetchpage": "repair",
    "treeroots": "repair",
    "treeleaves": "repair",
    "leafkeys": "repair",
    "leafrecords": "repair",
    "leafpush": "repair",
    "hintwrite": "repair",
    "herald": "probe",
    "heed": "probe",
    "solicit": "gossip",
    "vote": "gossip",
    "survey": "repair",
    "surveypage": "repair",
}
_SENT: Final = IdentityCache[tuple[int, ...]]()
"""The counts of the recent samples, each of which is part of the rates in several frames."""


class MessageFamilyRate(Struct, frozen=True):
    """The number of messages of one family that all nodes together send each second."""

    family: MessageFamily
    per_second: float


def message_family_of(kind: str) -> MessageFamily:
    """Return the family of a message kind. Unlisted kinds count as data."""
    return _FAMILY.get(kind, "data")


def message_rates_by_family(view: ClusterView, span_us: int = 1_000_000) -> list[MessageFamilyRate]:
    """Return the messages per second of each family, from the latest reports of the running
    nodes.
    """
    totals = dict.fromkeys(FAMILIES, 0.0)
    for node in view.nodes.values():
        if not node.samples or not node.connected:
            continue
        if node.process in ("gone", "paused") or node.departed:
            continue
        latest = node.samples[-1].at
        recent = [sample for sample in node.samples[-8:] if latest - sample.at < span_us]
        interval = sum(sample.interval_us for sample in recent)
        if not interval:
            continue
        sent = [_SENT.get(sample, None, partial(count_by_family, sample)) for sample in recent]
        for family, counts in zip(FAMILIES, zip(*sent, strict=True), strict=True):
            totals[family] += sum(counts) * 1_000_000 / interval
    return [MessageFamilyRate(family, totals[family]) for family in FAMILIES]


def count_by_family(sample: Sample) -> tuple[int, ...]:
    """Return the number of messages that a sample reports for each of the `FAMILIES`."""
    sent = dict.fromkeys(FAMILIES, 0)
    for kind, count in sample.sent.items():
        sent[_FAMILY.get(kind, "data")] += count
    return tuple(sent.values())
