"""The wordings of the event log's rows, including short ones for the Overview's narrow panel.

That panel has 25 columns for a sentence. A short wording loses a detail, but it keeps its subject
and its verb. It never counts nodes that are declared dead without saying who declared them, because
in a network split each side declares the other dead, and no node has died.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from cluster.observe.view.model import EventLine
from cluster.util.grammar import counted, join_spaced, singular_or_plural
from cluster.values.members import NodeId, natural_sort_key


class EventWording(NamedTuple):
    """The templates for one kind of log line. Lines are merged only if their kind has a `text`."""

    text: str = ""
    """A sentence with the fields `nodes` (the reporters), `subjects`, `amount` and `often`. The last
    one stands for a count, which the log lacks because it limits the rate of some lines.
    """
    singular: str = ""
    """The sentence for one reporter, if it differs."""
    per_subject: bool = True
    """False if the lines are merged regardless of their subjects."""
    repeats: bool = False
    """Whether the line can recur throughout a fault, so that one row stands for all its occurrences."""
    overlapping: str = ""
    """The sentence for a row in which some of the reporters are also subjects. Its field `involved`
    has the nodes of both groups.
    """
    briefs: tuple[str, ...] = ()
    """The short wordings, in order of preference. One with `subject` needs exactly one subject."""
    bad_news: tuple[str, ...] = ()
    """The short wordings of a failure, if the same kind of line can also report a success."""
    good_news: tuple[str, ...] = ()
    """The short wordings of a success, if `briefs` must also fit other outcomes."""
    collapsed: str = ""
    """The sentence that replaces many rows, and names only their subjects."""
    mutual: str = ""
    """The same for nodes or sides that report on each other, so that none of them has failed."""
    traced_only: bool = False
    """Whether nodes report the event only for traced requests, so that any node can be missing."""


WORDINGS: Final[dict[str, EventWording]] = {
    "fault.begin.cut": EventWording(briefs=("{subject} lost a link",)),
    "fault.begin.delay": EventWording(briefs=("{subject}'s links are slow",)),
    "fault.begin.loss": EventWording(
        "Packet loss began on {subjects}", per_subject=False, briefs=("Packet loss began",)
    ),
    "fault.begin.partition": EventWording(briefs=("The network split",)),
    "fault.begin.undrain": EventWording(briefs=("{subject} stopped draining",)),
    "fault.begin.wipe": EventWording(briefs=("{subject} was wiped",)),
    "fault.end.cut": EventWording(briefs=("{subject}'s link was healed",)),
    "fault.end.loss": EventWording(
        "Packet loss ended on {subjects}", per_subject=False, briefs=("Packet loss ended",)
    ),
    "fault.end.partition": EventWording(briefs=("The network was healed",)),
    "node.start": EventWording("{nodes} started", briefs=("{nodes} started",)),
    "node.stop": EventWording(briefs=("{nodes} stopped",)),
    "met": EventWording(
        "{nodes} discovered {subjects}",
        per_subject=False,
        overlapping="{nodes} discovered new peers",
        briefs=("{nodes} found {subject}", "{nodes} found {peers}"),
    ),
    "probe": EventWording(
        "{subjects} missed probes from {nodes}",
        briefs=("{subjects} missed probes",),
        collapsed="{subjects} missed probes",
        mutual="{nodes} missed each other's probes",
    ),
    "suspect": EventWording(
        "{nodes} suspect {subjects}",
        singular="{nodes} suspects {subjects}",
        briefs=("{nodes} suspected {subjects}", "{subjects} {was} suspected"),
        collapsed="{subjects} {was} suspected",
        mutual="{nodes} suspected each other",
    ),
    "suspect.refute": EventWording(
        "{nodes} refuted a suspicion", briefs=("{nodes} refuted a report", "{nodes} refuted it")
    ),
    "dead": EventWording(
        "{nodes} marked {subjects} as dead",
        briefs=(
            "{subject} was declared dead",
            "{subject} declared dead",
            "{nodes} marked {subjects} dead",
            "{nodes} lost {peers}",
        ),
        collapsed="{subjects} {was} marked as dead",
        mutual="{nodes} marked each other as dead",
    ),
    "stopped": EventWording(
        "{nodes} learned that {subjects} stopped",
        briefs=("{subjects} notified peers", "{subjects} stopped"),
    ),
    "removed": EventWording(
        "{nodes} removed {subjects} from the cluster",
        briefs=("{subjects} {was} removed", "{subjects} removed"),
    ),
    "alive": EventWording(
        "{nodes} marked {subjects} as alive again",
        briefs=("{subjects} {is_} alive again", "{subjects} alive again"),
        collapsed="{subjects} {was} marked as alive again",
        mutual="{nodes} marked each other as alive again",
    ),
    "rejoined": EventWording("{nodes} saw {subjects} rejoin", briefs=("{subjects} rejoined",)),
    "left": EventWording(
        "{nodes} learned that {subjects} left",
        briefs=("{subjects} left the cluster", "{subjects} left"),
    ),
    "forgotten": EventWording(
        "{nodes} forgot {subjects} permanently", briefs=("{subjects} {was} forgotten",)
    ),
    "member.flap": EventWording(briefs=("{nodes} saw a peer flap",)),
    "ring": EventWording(
        "{nodes} switched to a ring of {amount} nodes", briefs=("New ring of {amount} nodes",)
    ),
    "owner.filled": EventWording(
        "{nodes} finished receiving partitions", briefs=("Partitions were copied",)
    ),
    "xfer.cancel": EventWording(briefs=("{nodes} cancelled a transfer",)),
    "drain.progress": EventWording(briefs=("{nodes} is draining",)),
    "drain.end": EventWording(
        briefs=("{nodes} stopped draining",), good_news=("{nodes} finished draining",)
    ),
    "hints.stored": EventWording(
        "Writes for {subjects} were kept as hints",
        repeats=True,
        traced_only=True,
        briefs=("Hints wait for {subjects}", "Hints were stored"),
        collapsed="Writes for {subjects} were kept as hints",
        mutual="{nodes} kept each other's writes as hints",
    ),
    "hints.delivered": EventWording(
        "{nodes} delivered hints to {subjects}",
        per_subject=False,
        overlapping="{involved} exchanged hints",
        briefs=("{subjects} received hints", "Hints were delivered"),
    ),
    "hint.over": EventWording(briefs=("{nodes} passed its hints on",)),
    "hint.expire": EventWording(briefs=("{nodes} dropped old hints",)),
    "aae.repair": EventWording(
        "{nodes} repaired keys by anti-entropy", repeats=True, briefs=("{nodes} repaired keys",)
    ),
    "rr.repair": EventWording(
        "{nodes} started read repair{often}", repeats=True, briefs=("Read repair started",)
    ),
    "read.failed": EventWording(
        "Read attempts failed{often}", repeats=True, traced_only=True, briefs=("Some reads failed",)
    ),
    "write.failed": EventWording(
        "Write attempts failed{often}",
        repeats=True,
        traced_only=True,
        briefs=("Some writes failed",),
    ),
    "follows": EventWording(
        "{nodes} now follow {subjects}",
        singular="{nodes} now follows {subjects}",
        briefs=("{nodes} followed {subject}", "{nodes} lost the master"),
    ),
    "master.chosen": EventWording(briefs=("{nodes} chose itself",)),
    "reign.begin": EventWording(briefs=("{nodes} took the lead",)),
    "reign.end": EventWording(briefs=("{nodes} stepped down",)),
    "reign.discard": EventWording(briefs=("{nodes} discarded writes",)),
    "term.refused": EventWording(briefs=("{nodes} rejected a write",)),
    "key.follow": EventWording(briefs=("The demo changed its key",)),
    "rooms.recovered": EventWording(briefs=("Rooms of {subject} restarted",)),
    "rooms.died": EventWording(
        "{nodes} took over rooms from dead nodes", briefs=("{nodes} took over rooms",)
    ),
    "rooms.moved": EventWording(
        "{nodes} moved rooms to {subjects}", briefs=("{nodes} moved rooms",)
    ),
    "rooms.spread": EventWording(briefs=("{nodes} moved rooms",)),
    "rooms.won": EventWording(
        "{nodes} merged rooms that ran twice", per_subject=False, briefs=("{nodes} merged rooms",)
    ),
    "rooms.lost": EventWording(
        "{nodes} stopped rooms that ran twice", per_subject=False, briefs=("{nodes} stopped rooms",)
    ),
    "rooms.opened": EventWording("{nodes} opened rooms"),
    "window.try": EventWording(
        briefs=("{subject} serves no clients", "{subject} isn't serving"),
        good_news=("{subject} serves clients", "{subject} is serving"),
    ),
    "window.tls": EventWording(briefs=("{subject} requires TLS",)),
    "load.count": EventWording(bad_news=("Some writes are unreadable", "Writes are unreadable")),
}


def brief_texts(
    lines: Sequence[EventLine], *, nodes_sampled: bool = False, is_partial: bool = False
) -> Iterator[str]:
    """Yield short sentences for the merged lines of one row, the most informative first. The counts
    of a partial row are lower bounds.
    """
    first = lines[0]
    nodes = sorted({line.node for line in lines}, key=natural_sort_key)
    subjects = sorted({line.subject for line in lines if line.subject}, key=natural_sort_key)
    wording = WORDINGS.get(first.kind, EventWording())
    templates = wording.briefs
    if first.tone == "bad":
        templates = wording.bad_news or templates
    elif first.tone == "good":
        templates = wording.good_news or templates
    if first.kind == "follows" and subjects:
        templates = templates[:1]
    peers = "peers" if is_partial else counted(len(subjects), "peer")
    omits_nodes = is_partial or (nodes_sampled and len(nodes) > 1)
    omits_subjects = is_partial and len(subjects) > 1
    for template in templates:
        if "{subject}" in template and len(subjects) != 1:
            continue
        for most_nodes, most_subjects in ((5, 5), (1, 5), (1, 1)):
            yield template.format(
                nodes=_brief_names(nodes, most_nodes, is_partial=omits_nodes),
                subjects=_brief_names(subjects, most_subjects, is_partial=omits_subjects),
                subject=first.subject,
                peers="each other" if nodes == subjects else peers,
                was=singular_or_plural(subjects, "was", "were"),
                is_=singular_or_plural(subjects, "is", "are"),
                amount=first.amount,
            )


def _brief_names(names: Sequence[NodeId], max_names: int, *, is_partial: bool) -> str:
    return f"{len(names):,}+ nodes" if is_partial else join_spaced(names, max_names)
