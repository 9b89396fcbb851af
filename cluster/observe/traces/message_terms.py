"""The label and the explanation of each kind of message, for the sequence diagram."""

from __future__ import annotations

import re
from typing import Final, NamedTuple

from cluster.protocol.messages import KINDS


class MessageLabels(NamedTuple):
    labels: tuple[str, ...]
    """Variants of the arrow's label, longest first."""
    topic: str
    """The standard name of the mechanism that sends the message."""
    explanation: tuple[str, ...]
    """Sentences with the fields `source` and `target`. The first one must be useful alone."""
    reply: bool = False


def _request_labels(label_variants: str, mechanism: str, *explanation: str) -> MessageLabels:
    return MessageLabels(tuple(label_variants.split("|")), mechanism, explanation)


def _reply_labels(label_variants: str, mechanism: str, *explanation: str) -> MessageLabels:
    return MessageLabels(tuple(label_variants.split("|")), mechanism, explanation, reply=True)


# fmt: off
_TERMS: Final[dict[str, MessageLabels]] = {
    "forward": _request_labels(
        "forward|fwd", "Forwarding",
        "{source} forwards the write to {target}, which coordinates it.", "A replica must assign the new version, "
        "so a client can use any node without knowing the ring."),
    "forwarded": _reply_labels(
        "result|res", "Forwarding", "The coordinator {source} returns the result to the entry point {target}."),
    "relay": _request_labels(
        "forward|fwd", "Forwarding",
        "{source} forwards the request to {target}, the node that decides it."),
    "relayed": _reply_labels("result|res", "Forwarding", "{source} returns the result to the entry point {target}."),
    "replicawrite": _request_labels(
        "write", "Replication",
        "{source} sends the new version to {target}.", "{target} writes it to disk before it acknowledges the write."),
    "replicawritten": _reply_labels(
        "ack", "Acknowledgement",
        "{source} acknowledges the write to {target}.", "The coordinator counts acknowledgements until it has a quorum."),
    "accept": _request_labels("write", "Replication", "The master {source} sends the write to {target}."),
    "accepted": _reply_labels("ack", "Acknowledgement", "{source} acknowledges the write to the master {target}."),
    "replicaread": _request_labels(
        "read", "Quorum read",
        "{source} requests the version that {target} stores.", "Comparing several replicas reveals an outdated one."),
    "replicavalue": _reply_labels(
        "reply|res", "Quorum read",
        "{source} returns its version, if it has one, to {target}.", "The coordinator keeps the newest version, or all concurrent ones."),
    "ping": _request_labels(
        "ping", "Probe",
        "{source} probes {target} to check that it is alive.", "Every node probes the other members in turn."),
    "ack": _reply_labels("ack", "Probe", "{source} responds to the probe from {target}."),
    "pingreq": _request_labels(
        "ping for me|try", "Indirect probe",
        "{source} asks {target} to probe the silent node, because only one link might be broken.",
        "One response clears the node.", "This is how SWIM reduces false alarms."),
    "nack": _reply_labels("no reply either|nack", "Indirect probe", "{source} reports to {target} that its probe also got no response."),
    "gossip": _request_labels(
        "gossip|news", "Gossip",
        "{source} sends recent membership changes to {target}.", "Each node passes them on to a few random peers."),
    "pushpull": _request_labels(
        "member list|members|list", "Member list exchange",
        "{source} sends its whole member list to {target}.", "This exchange repairs any change that gossip missed."),
    "hello": _request_labels("hello", "Joining", "{source} introduces itself to {target}."),
    "treeroots": _request_labels(
        "Merkle roots|roots", "Anti-entropy",
        "{source} sends Merkle tree roots to {target}.", "Equal roots prove that two replicas are equal."),
    "treeleaves": _reply_labels(
        "differing leaves|leaves|diff", "Anti-entropy",
        "{source} returns the leaves of the Merkle trees that differ, if any do."),
    "leafkeys": _request_labels("compare keys|keys", "Anti-entropy", "{source} compares the keys of differing leaves with {target}."),
    "leafrecords": _reply_labels("records|data", "Anti-entropy", "{source} returns the records that differ to {target}."),
    "leafpush": _request_labels("repair|push", "Anti-entropy", "{source} sends the records that {target} lacks."),
    "fetch": _request_labels("fetch partition|fetch", "Partition transfer", "{source} requests a page of a partition from {target}."),
    "fetchpage": _reply_labels("page", "Partition transfer", "{source} returns one page of the partition to {target}."),
    "roomask": _request_labels("room call|call", "Room call", "{source} forwards a call to {target}, which runs the room."),
    "roomanswer": _reply_labels("result|res", "Room call", "{source} returns the room's response to {target}."),
    "spread": _request_labels("broadcast|pub", "Broadcast", "{source} passes a topic's message on to {target}."),
    "herald": _request_labels("heartbeat|beat", "Heartbeat", "The master {source} sends a heartbeat to {target}."),
    "heed": _reply_labels("ack", "Heartbeat", "{source} acknowledges the heartbeat of {target}."),
    "solicit": _request_labels("request vote|vote?", "Election", "{source} requests the vote of {target}."),
    "vote": _reply_labels("vote", "Election", "{source} responds to the vote request of {target}."),
}
# fmt: on
_CLASS_NAMES: Final = {kind: message_type.__name__ for message_type, kind in KINDS.items()}


def labels_for_message_kind(kind: str) -> MessageLabels:
    """Return the labels and the explanation that diagrams show for a kind of message. A kind without
    an entry is labelled with the words of its class name, or else with its own name.
    """
    if kind in _TERMS:
        return _TERMS[kind]
    label = re.sub(r"(?<=.)(?=[A-Z])", " ", _CLASS_NAMES.get(kind, kind)).lower()
    return MessageLabels((label, label[:4]), "Message", ("{source} sends a message to {target}.",))
