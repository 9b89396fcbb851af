"""Short wordings of the event log's rows, for the Overview's narrow panel.

That panel has 25 columns for a sentence. A short wording loses a detail, but it keeps its subject
and its verb. It never counts nodes that are declared dead without saying who declared them, because
in a network split each side declares the other dead, and no node has died.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from cluster.values.members import natural_sort_key
from tui.view.format import counted, join_spaced, singular_or_plural
from tui.view.model import EventLine

_BRIEFS: Final[dict[str, tuple[str, ...]]] = {
    "fault.begin.partition": ("The network split",),
    "fault.begin.cut": ("{subject} lost a link",),
    "fault.begin.wipe": ("{subject} was wiped",),
    "fault.begin.delay": ("{subject}'s links are slow",),
    "fault.begin.loss": ("Packet loss began",),
    "fault.begin.undrain": ("{subject} stopped draining",),
    "fault.end.partition": ("The network was healed",),
    "fault.end.cut": ("{subject}'s link was healed",),
    "fault.end.loss": ("Packet loss ended",),
    "node.start": ("{nodes} started",),
    "node.stop": ("{nodes} stopped",),
    "met": ("{nodes} found {subject}", "{nodes} found {peers}"),
    "probe": ("{subjects} missed probes",),
    "suspect": ("{nodes} suspected {subjects}", "{subjects} {was} suspected"),
    "suspect.refute": ("{nodes} refuted a report", "{nodes} objected"),
    "dead": (
        "{subject} was declared dead",
        "{subject} declared dead",
        "{nodes} marked {subjects} dead",
        "{nodes} lost {peers}",
    ),
    "removed": ("{subjects} {was} removed", "{subjects} removed"),
    "alive": ("{subjects} {is_} alive again", "{subjects} alive again"),
    "rejoined": ("{subjects} rejoined",),
    "left": ("{subjects} left the cluster", "{subjects} left"),
    "forgotten": ("{subjects} {was} forgotten",),
    "member.flap": ("{nodes} saw a peer flap",),
    "ring": ("New ring of {amount} nodes",),
    "owner.filled": ("Partitions were copied",),
    "xfer.cancel": ("{nodes} cancelled a transfer",),
    "drain.progress": ("{nodes} is draining",),
    "drain.end": ("{nodes} ended its drain",),
    "hints.stored": ("Hints wait for {subjects}", "Hints were stored"),
    "hints.delivered": ("{subjects} received hints", "Hints were delivered"),
    "hint.over": ("{nodes} passed its hints on",),
    "hint.expire": ("{nodes} dropped old hints",),
    "aae.repair": ("{nodes} repaired keys",),
    "rr.repair": ("Read repair ran",),
    "read.failed": ("Reads failed on {nodes}",),
    "write.failed": ("Writes failed on {nodes}",),
    "follows": ("{nodes} followed {subject}", "{nodes} lost the master"),
    "master.chosen": ("{nodes} chose itself",),
    "reign.begin": ("{nodes} took the lead",),
    "reign.end": ("{nodes} stepped down",),
    "reign.discard": ("{nodes} discarded writes",),
    "term.refused": ("{nodes} rejected a write",),
    "key.follow": ("The demo changed its key",),
    "rooms.recovered": ("Rooms of {subject} restarted",),
    "rooms.died": ("{nodes} took over rooms",),
    "rooms.moved": ("{nodes} moved rooms",),
    "rooms.spread": ("{nodes} moved rooms",),
    "rooms.won": ("{nodes} merged rooms",),
    "rooms.lost": ("{nodes} stopped rooms",),
}
"""The wordings for each kind of line, in order of preference. `nodes` are the reporters. A wording
with the field `subject` applies only to lines about exactly one node.
"""
_BAD_NEWS: Final[dict[str, tuple[str, ...]]] = {
    "load.count": ("Some writes are unreadable", "Writes are unreadable")
}
"""The wordings for lines that can also report a success, which differs only in its tone."""


def brief_texts(lines: Sequence[EventLine]) -> Iterator[str]:
    """Yield short sentences for the merged lines of one row, the most informative first."""
    first = lines[0]
    nodes = sorted({line.node for line in lines}, key=natural_sort_key)
    subjects = sorted({line.subject for line in lines if line.subject}, key=natural_sort_key)
    templates = _BRIEFS.get(first.kind, ())
    if first.tone == "bad":
        templates = _BAD_NEWS.get(first.kind, templates)
    if first.kind == "follows" and subjects:
        templates = templates[:1]
    for template in templates:
        if "{subject}" in template and len(subjects) != 1:
            continue
        for most_nodes, most_subjects in ((5, 5), (1, 5), (1, 1)):
            yield template.format(
                nodes=join_spaced(nodes, most_nodes),
                subjects=join_spaced(subjects, most_subjects),
                subject=first.subject,
                peers="each other" if nodes == subjects else counted(len(subjects), "peer"),
                was=singular_or_plural(subjects, "was", "were"),
                is_=singular_or_plural(subjects, "is", "are"),
                amount=first.amount,
            )
