"""The captions about typed values: how their concurrent updates merge, and what a merge discards."""

from __future__ import annotations

from typing import Final

from cluster.observe.details.key_copies import NodeCopy, offset_text, value_phrase
from cluster.observe.details.key_writes import unquoted_text, version_id_of
from cluster.values.members import NodeId
from cluster.values.replicas import SiblingJson
from cluster.values.typed_text import subtotals_text
from tui.explain.caption.clocks import stamp_of
from tui.explain.caption.moment import Caption, Moment, caption, holders, stored_on
from tui.explain.fork_picture import are_separated_by_split
from tui.explain.meaning import Meaning

CRDT_RULE: Final = "A value that merges itself is called a CRDT."
_LWW: Final = "last-write-wins"
_PENDING_MERGES: Final = {
    "counter": "This CRDT will add up each node's latest subtotal.",
    "set": "This CRDT will merge the changes of both.",
}
_SUBTOTALS_RULE: Final = "This CRDT keeps a subtotal for each node."


def concurrent_updates(moment: Moment) -> Caption | None:
    """Explain how the concurrent updates of a typed value will merge, or how they have merged."""
    typed = [copy for copy in moment.newest if copy.is_mergeable]
    if not moment.is_masterless or not typed or len(typed) < len(moment.newest):
        return None
    if len({copy.kind for copy in typed}) > 1:
        return None  # Values of different types remain siblings.
    if discarding := [copy for copy in typed if copy.discarded]:
        return _discarded_write(moment, discarding[0])
    branches: dict[int, NodeCopy] = {}
    for copy in sorted(typed, key=lambda copy: copy.merged is None):
        branches.setdefault(copy.branch, copy)
    first, *others = branches.values()
    if others:
        return _pending_merge(moment, first, others[0])
    if len(first.live_versions) < 2:
        return None
    if (text := _describe_value(moment, first)) is not None:
        return text
    sentence = f"{moment.key} has concurrent updates, which reads merge."
    return caption("CRDT", "plain", (sentence, CRDT_RULE)).about("concurrent", holders(typed))


def typed_value(moment: Moment) -> Caption | None:
    """Explain a counter or a set on which the nodes agree."""
    if not moment.newest or moment.draws_other_key or not moment.is_masterless:
        return None
    copy = moment.newest[0]
    return _describe_value(moment, copy) if copy.state == "current" else None


def replaced_typed_value(moment: Moment) -> Caption | None:
    """Explain that the latest write was a put, which has replaced a typed value."""
    if not moment.newest or moment.draws_other_key:
        return None
    copy = moment.newest[0]
    if copy.state != "current" or copy.kind != "value":
        return None
    (newest,) = copy.live_versions
    earlier = [
        each for each in moment.view.followed.versions if each.written_at < newest.written_at
    ]
    previous = max(earlier, key=lambda each: each.written_at, default=None)
    if previous is None or previous.kind not in ("counter", "set", "map"):
        return None
    if previous.counter > copy.context.get(previous.actor, 0):
        return None  # The put hasn't seen that version, or a master has renumbered it.
    first = f"A put replaced the {previous.kind} with the plain value {value_phrase(copy)}."
    second = "The key is no longer a CRDT, so it rejects updates."
    text = caption("CRDT", "warn", (first, second))
    return text.stating(stored_on([copy]), Meaning("had type", code=previous.kind))


def _describe_value(moment: Moment, copy: NodeCopy) -> Caption | None:
    value = value_phrase(copy)
    if copy.subtotals:
        long = f"{moment.key} is {value}: {subtotals_text(copy.subtotals)}."
        short = f"{moment.key} is {value}."
        text = caption("CRDT", "plain", (long, _SUBTOTALS_RULE), (short, _SUBTOTALS_RULE))
        return text.stating(*_contents(copy))
    if copy.merged is not None and copy.merged.kind == "set":
        sentences = f"The set {moment.key} is {value}.", "This CRDT merges concurrent changes."
        return caption("CRDT", "plain", sentences).stating(*_contents(copy))
    return None


def _contents(copy: NodeCopy) -> list[Meaning]:
    subtotals = [
        Meaning("subtotal", (copy.node,), about=NodeId(writer), count=amount)
        for writer, amount in copy.subtotals.items()
    ]
    return [stored_on([copy]), *subtotals]


def _pending_merge(moment: Moment, left: NodeCopy, right: NodeCopy) -> Caption:
    places = ("One side", "another") if moment.assessment.is_split else (left.node, right.node)
    term, rule = "CRDT", _PENDING_MERGES.get(left.kind, CRDT_RULE)
    if left.kind == "lww":
        term, rule = _LWW, "When they meet, last-write-wins will keep only one."
    firsts = [
        f"{places[0]} has {phrase(left)}, and {places[1]} has {phrase(right)}."
        for phrase in (_sum_phrase, value_phrase)
    ]
    wordings = [(first, rule) for first in dict.fromkeys(firsts)]
    tone = "warn" if term == _LWW else "plain"
    return caption(term, tone, *wordings).stating(*_contents(left), *_contents(right))


def _sum_phrase(copy: NodeCopy) -> str:
    return subtotals_text(copy.subtotals) if copy.subtotals else value_phrase(copy)


def _discarded_write(moment: Moment, copy: NodeCopy) -> Caption:
    """Name the cause of the loss first. A clock decides only which of the writes is lost."""
    loser = copy.discarded[0]
    winners = [each for each in copy.live_versions if each not in copy.discarded]
    winner = max(winners, key=lambda each: each.written_at)
    lost, kept = moment.name_of(unquoted_text(loser)), value_phrase(copy)
    saved = {write.version_id for write in moment.copies.writes if write.outcome == "saved"}
    is_saved = version_id_of(loser) in saved
    is_split = are_separated_by_split(moment.view, (loser, winner), moment.assessment.now)
    cause = "The split" if is_split else "Concurrent writes"
    victim = f"the saved {lost}" if is_saved else lost
    first = f"{cause} forced {_LWW} to discard {victim}."
    meanings = [
        stored_on([copy]),
        Meaning("lost merge", (copy.node,), values=(lost,), code="saved" * is_saved),
    ]
    second = f"The timestamps only chose the winner, {kept}."
    if (stamped := _decisive_version(moment, winner=winner, loser=loser)) is not None:
        offset = offset_text(moment.view.followed.clocks.offset_us_of(stamped))
        second = f"{stamped.replica}'s clock ({offset}) only chose the winner, the older {kept}."
        meanings.append(stamp_of(moment, stamped))
    return caption(_LWW, "bad", (first, second)).stating(*meanings)


def _decisive_version(
    moment: Moment, *, winner: SiblingJson, loser: SiblingJson
) -> SiblingJson | None:
    """Return the version whose wrong timestamp let the older write win, or None if there is none."""
    clocks = moment.view.followed.clocks
    ahead_us, behind_us = clocks.offset_us_of(winner), -clocks.offset_us_of(loser)
    if not 0 < loser.written_at - winner.written_at < ahead_us + behind_us:
        return None
    return winner if ahead_us >= behind_us else loser
