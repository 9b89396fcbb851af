"""The captions about the timestamps that a wrong clock gives the writes of the followed key."""

from __future__ import annotations

from cluster.config import MS
from cluster.observe.details.key_copies import offset_text
from cluster.observe.details.key_writes import unquoted_text
from cluster.values.members import NodeId
from cluster.values.replicas import SiblingJson
from tui.explain.caption.moment import Caption, Moment, caption, stored_on
from tui.explain.meaning import Meaning


def wrong_timestamp(moment: Moment) -> Caption | None:
    """Explain that the newest value has a wrong timestamp, or has replaced one with a later timestamp."""
    followed = moment.view.followed
    if not followed.clocks.stamps or not moment.newest or moment.draws_other_key:
        return None
    copy = moment.newest[0]
    held = followed.copies[copy.node].held
    if held is None or copy.state != "current" or copy.is_deleted or copy.is_mergeable:
        return None
    (newest,) = held.siblings
    value, meanings = moment.name_of(copy.values[0]), [stored_on([copy])]
    if copy.clock_offset_us:
        offset = offset_text(copy.clock_offset_us)
        first = f"{newest.replica} stamped {value} with a time that is off by {offset}."
        meanings.append(stamp_of(moment, newest))
    elif (earlier := _overtaken_version(moment, newest)) is not None:
        stamp = stamp_of(moment, earlier)
        first = f"{value} replaced {stamp.values[0]}, which had a later timestamp."
        meanings.append(stamp)
    else:
        return None
    term, second = "version vector", "A version vector orders writes, so none is lost."
    if moment.assessment.architecture in ("failover", "majority"):
        term, second = "master", "The master orders writes by number, not by time."
    return caption(term, "warn", (first, second)).stating(*meanings)


def _overtaken_version(moment: Moment, newest: SiblingJson) -> SiblingJson | None:
    """Return the previous version, if a fast clock gave it a later timestamp than `newest` has."""
    followed = moment.view.followed
    if moment.assessment.architecture == "failover":
        return None  # Its master never stamps a write earlier than the previous one.
    earlier = [each for each in followed.versions if each.written_at < newest.written_at]
    previous = max(earlier, key=lambda each: each.written_at, default=None)
    if previous is None or previous.kind != "value":
        return None
    stamp = previous.written_at + followed.clocks.offset_us_of(previous)
    return previous if stamp > newest.written_at else None


def stamp_of(moment: Moment, version: SiblingJson) -> Meaning:
    return Meaning(
        "wrong timestamp",
        (NodeId(version.replica),),
        count=moment.view.followed.clocks.offset_us_of(version) // MS,
        values=(moment.name_of(unquoted_text(version)),),
    )
