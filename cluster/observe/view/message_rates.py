"""The families of messages, and how many messages of each family a node sends."""

from __future__ import annotations

from functools import partial
from typing import Final, Literal

from cluster.observe.view.model import Sample
from cluster.observe.view.series import per_second
from cluster.util.memo import cached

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


def message_family_of(kind: str) -> MessageFamily:
    """Return the family of a message kind. Unlisted kinds count as data."""
    return _FAMILY.get(kind, "data")


@cached(entries_max=128)
def _sent_by_family(sample: Sample) -> dict[MessageFamily, int]:
    totals = dict.fromkeys(FAMILIES, 0)
    for kind, count in sample.sent.items():
        totals[message_family_of(kind)] += count
    return totals


def _sent_per_second(family: MessageFamily, sample: Sample) -> float:
    return per_second(sample, _sent_by_family(sample)[family])


FAMILY_RATES: Final = {family: partial(_sent_per_second, family) for family in FAMILIES}
