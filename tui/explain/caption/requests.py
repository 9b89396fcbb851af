"""The captions about the drawn request, which need no stored values. The last wording of each names
no node, because real nodes can have long names.
"""

from __future__ import annotations

from collections.abc import Sequence

from cluster.observe.details.short_values import shortened
from cluster.observe.health.statements import sorted_nodes
from cluster.values.members import NodeId
from tui.explain.caption.moment import Caption, Moment, caption, each_of, names
from tui.explain.caption.values import REFUSALS, hint_caption, sloppy_quorum
from tui.explain.meaning import Meaning


def interrupted(moment: Moment) -> Caption | None:
    drawn = moment.drawn
    if drawn is None or not drawn.stopped:
        return None
    request = "read" if drawn.is_read else "write"
    if drawn.result is not None and drawn.result.outcome in ("ok", "absent"):
        second = f"Another coordinator finished the {request}."
    elif drawn.is_read:
        second = "The client can ask another coordinator."
    elif drawn.result is None or drawn.result.outcome == "maybe written":
        second = "Without its coordinator, the outcome is unknown."
    else:
        return None
    firsts = f"{names(drawn.stopped)} stopped during this {request}.", "A node stopped midway."
    wordings = [(first, second) for first in firsts]
    return caption("coordinator", "warn", *wordings).about("stopped", drawn.stopped)


def failed(moment: Moment) -> Caption | None:
    drawn = moment.drawn
    if drawn is None or drawn.result is None or not moment.draws_other_key:
        return None
    result = drawn.result
    if result.outcome in ("ok", "absent"):
        return None
    response = Meaning("response", (drawn.entry,), code=result.outcome)
    if result.outcome == "maybe written":
        sentences = (
            "This write is unconfirmed: too few nodes replied.",
            "It might still take effect.",
        )
        return caption("unconfirmed", "warn", sentences).stating(response)
    kind, reason = "write", REFUSALS.get(result.error, result.error)
    second = "A refused write changes nothing."
    if drawn.is_read:
        kind, reason, second = "read", result.error, "The client got an error instead of a value."
        if result.error == "no quorum":
            second = "Too few of the key's own replicas could answer."
    cause = f": {reason}" if reason else ""
    return caption(
        "refused",
        "bad",
        (f"{drawn.entry} refused this {kind}{cause}.", second),
        (f"This {kind} was refused{cause}.", second),
    ).stating(response)


def read_repair(moment: Moment) -> Caption | None:
    drawn = moment.drawn
    if drawn is None or not drawn.outdated:
        return None
    second = "Sending the newest version is a read repair."
    firsts = (
        f"This read found {names(drawn.outdated)} outdated.",
        "This read found an outdated replica.",
    )
    if drawn.corrupt:
        firsts = (
            f"This read met a corrupt record on {names(drawn.corrupt)}.",
            "This read met a corrupt record.",
        )
    wordings = [(first, second) for first in firsts]
    return caption("read repair", "warn", *wordings).stating(
        Meaning("read repair", (drawn.entry,), drawn.outdated)
    )


def delayed_write(moment: Moment) -> Caption | None:
    """Explain a write that couldn't reach its quorum on the replicas that have fast disks."""
    drawn = moment.drawn
    if drawn is None or drawn.quorum is None or not moment.is_masterless:
        return None
    slow = sorted_nodes(name for name in drawn.replicas if name in drawn.slow_disks)
    if not slow or moment.assessment.is_split:
        return None
    term = "sloppy quorum" if drawn.is_sloppy else "quorum"
    if awaited := [name for name in slow if name in drawn.quorum.nodes]:
        second = f"This write had to wait for {names(awaited)} to reach a {term}."
    elif drawn.is_sloppy:
        second = "This write had to wait for a sloppy quorum."
    else:
        return None
    return caption(
        term,
        "warn",
        (f"{each_of(slow)} has a slow disk.", second),
        ("A slow disk delays its node's ack.", f"This write had to wait for a {term}."),
    ).stating(Meaning("fault", tuple(slow), code="slow disk"), drawn.quorum)


def hinted(moment: Moment) -> Caption | None:
    """Explain the drawn hint, which the polled cards show only later. During a split, the values of
    the followed key matter more.
    """
    drawn = moment.drawn
    if drawn is None or (moment.assessment.is_split and not moment.draws_other_key):
        return None
    hints = [each for each in drawn.hints if not _rejects_commits(moment, each.nodes)]
    if not hints:
        return sloppy_quorum(drawn) if drawn.is_sloppy else None
    missed = sorted_nodes(each.about for each in hints)
    keepers = sorted_nodes(each.nodes[0] for each in hints)
    text = hint_caption(moment, missed, keepers)
    return text.stating(*text.meanings, *hints)


def _rejects_commits(moment: Moment, nodes: Sequence[NodeId]) -> bool:
    """A node reports a hint before the commit that would store it."""
    fault = moment.disk_fault_of(nodes)
    return fault is not None and fault.commits == "rejected"


def unobserved(moment: Moment) -> Caption | None:
    if moment.drawn is None or not moment.drawn.unobserved:
        return None
    second = "A ? means that a node's part is unknown."
    return caption(
        "node",
        "muted",
        (f"No report of this request came from {names(moment.drawn.unobserved)}.", second),
        ("The dashboard lacks some reports.", second),
    ).about("unobserved", moment.drawn.unobserved)


def forwarded(moment: Moment) -> Caption | None:
    drawn = moment.drawn
    if drawn is None or not moment.is_masterless or drawn.is_sloppy:
        return None
    if not drawn.forwarded_to or drawn.entry in drawn.replicas:
        return None
    entry, target = drawn.entry, drawn.forwarded_to[-1]
    first, key = "Any node takes a write.", shortened(drawn.key)
    meanings = [Meaning("message", (entry,), (target,), code="forward")]
    if count := len(drawn.replicas):
        needed = min(count, moment.assessment.write_quorum)
        meanings.append(
            Meaning("replicas", drawn.replicas, count=needed, part=count, code=drawn.key)
        )
    return caption(
        "replica",
        "plain",
        (first, f"{entry} stores no replica of {key}, so it forwards to {target}."),
        (first, "A node without a replica of the key forwards it."),
    ).stating(*meanings)
