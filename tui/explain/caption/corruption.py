"""The captions about a corrupt record: unnoticed, noticed by its node, and repaired."""

from __future__ import annotations

from typing import Final

from cluster.config import SECOND
from cluster.observe.details.key_copies import recent_repairs
from cluster.observe.details.short_values import shortened
from cluster.observe.health.statements import sorted_nodes
from cluster.observe.view.damaged_records import DamagedRecord
from cluster.util.grammar import singular_or_plural
from cluster.values.key_names import escape_key, is_about_key
from cluster.values.members import NodeId
from cluster.values.replicas import ArrivalKind
from tui.explain.caption.moment import (
    Caption,
    Moment,
    caption,
    holders,
    names,
    stored_on,
    with_same_values,
)
from tui.explain.meaning import Meaning
from tui.explain.stage_pictures.key_repairs import READ_REPAIRS

_TERM: Final = "checksum"
_USUAL_REPAIR_US: Final = 2 * SECOND
"""Time after a failed checksum within which the repair is normally made and observed."""
_CARRIERS: Final[dict[ArrivalKind, str]] = {
    "hint": "A hint",
    "transfer": "A transfer",
    "anti-entropy": "Anti-entropy",
    "read repair": "A read repair",
    "own read": "A read repair",
    "tombstone": "A repair",
    "write": "A write",
}


def every_record(moment: Moment) -> Caption | None:
    """Explain that no intact record of the followed key is left."""
    copies = moment.copies.nodes.values()
    corrupt = holders([copy for copy in copies if copy.state == "corrupt"])
    if not corrupt or any(copy.values or copy.state == "unknown" for copy in copies):
        return None
    first = f"{moment.key} is lost: every record of it is corrupt."
    second = "A checksum detects damage, but can't repair it."
    return caption(_TERM, "bad", (first, second)).stating(
        Meaning("corrupt", tuple(corrupt), code=moment.copies.key),
        Meaning("lacks", tuple(moment.copies.nodes)),
    )


def followed_record(moment: Moment) -> Caption | None:
    return _latest_record(moment, of_followed_key=True)


def other_record(moment: Moment) -> Caption | None:
    return _latest_record(moment, of_followed_key=False)


def _latest_record(moment: Moment, *, of_followed_key: bool) -> Caption | None:
    """Explain the latest repair or corruption on a running node."""
    view = moment.view
    unrepaired = (each for each in view.damaged_records if not each.repaired_at)
    records = [
        each
        for each in (*unrepaired, *recent_repairs(view, moment.assessment.now))
        if (each.key == moment.copies.key) == of_followed_key
        and each.node in moment.states
        and moment.liveness_of(each.node) == "running"
    ]
    if not records:
        return None
    latest = max(records, key=lambda each: each.repaired_at or each.began)
    if latest.repaired_at:
        return _repaired(moment, latest)
    corrupt = [each for each in records if each.key == latest.key and not each.repaired_at]
    if found := [each for each in corrupt if _has_lasting_failure(moment, each)]:
        return _found(moment, found)
    return _damaged(moment, corrupt)


def _has_lasting_failure(moment: Moment, record: DamagedRecord) -> bool:
    """Return whether a checksum has failed, and the repair isn't about to follow as usual."""
    if not record.found_at:
        return False
    lacks_master = not (moment.is_masterless or moment.assessment.masters)
    is_blocked = lacks_master or bool(moment.view.nodes[record.node].blocked_keys)
    return is_blocked or moment.assessment.now - record.found_at > _USUAL_REPAIR_US


def _key_of(record: DamagedRecord) -> str:
    return shortened(escape_key(record.key))


def _corruption_of(records: list[DamagedRecord]) -> Meaning:
    nodes = sorted_nodes(each.node for each in records)
    return Meaning("corrupt", tuple(nodes), code=records[0].key)


def _draws_read_without(moment: Moment, corruption: Meaning) -> bool:
    """Return whether the picture has a read of the key that succeeded without the corrupt records."""
    drawn = moment.drawn
    if drawn is None or drawn.quorum is None or not drawn.is_read:
        return False
    is_avoided = set(corruption.nodes).isdisjoint(drawn.quorum.nodes)
    return is_avoided and is_about_key(drawn, corruption.code)


def _damaged(moment: Moment, records: list[DamagedRecord]) -> Caption:
    corruption = _corruption_of(records)
    first = f"{_key_of(records[0])} is corrupt on {names(corruption.nodes)}"
    second = "The checksum fails once a request reaches it."
    if not any(each.found_at for each in records) and _draws_read_without(moment, corruption):
        second = "Other replicas answered, so no checksum failed."
    intact = with_same_values([c for c in moment.newest if c.is_replica and not c.last_known])
    if records[0].key != moment.copies.key or not intact:
        return caption(_TERM, "warn", (f"{first}.", second)).stating(corruption)
    stored = stored_on(intact)
    first = f"{first}, but intact on {names(stored.nodes)}."
    return caption(_TERM, "warn", (first, second)).stating(corruption, stored)


def _found(moment: Moment, records: list[DamagedRecord]) -> Caption:
    corruption = _corruption_of(records)
    first = f"The checksum of {_key_of(records[0])} failed on {names(corruption.nodes)}."
    second = singular_or_plural(
        records,
        "That replica doesn't count until it is repaired.",
        "Those replicas don't count until they are repaired.",
    )
    if any(moment.view.nodes[name].blocked_keys for name in corruption.nodes):
        second = "The master rejects reads of that key."
    elif moment.assessment.architecture == "majority" and not moment.assessment.masters:
        second = "A master with a corrupt record steps down."
    return caption(_TERM, "warn", (first, second)).stating(corruption)


def _repaired(moment: Moment, record: DamagedRecord) -> Caption:
    node, repair = record.node, record.repair
    first = f"The checksum of {_key_of(record)} failed on {node}."
    second = "The node has an intact record again."
    meaning = Meaning("record repaired", (node,), code=record.key)
    if repair is not None and repair.kind == "write" and not repair.sender:
        second = "It then replaced the record with a client's write."
    elif repair is not None and repair.sender:
        meaning = meaning._replace(about=NodeId(repair.sender))
        second = f"{_CARRIERS[repair.kind]} from {repair.sender} has replaced the record."
    elif repair is not None:
        second = f"{_CARRIERS[repair.kind]} has replaced the record."
    elif master := _master_of(moment, record):
        meaning = meaning._replace(about=master)
        second = f"The master, {master}, has sent it an intact record."
    if repair is not None and _has_overtaken_read_repair(moment, record, repair.kind):
        source = f" from {repair.sender}" if repair.sender else ""
        second = f"{_CARRIERS[repair.kind]}{source} came before the read repair."
    wordings = [(first, second)]
    if repair is not None and repair.kind != "write":
        wordings.insert(0, (f"{first[:-1]}, so that replica didn't count.", second))
    return caption(_TERM, "good", *wordings).stating(meaning)


def _has_overtaken_read_repair(moment: Moment, record: DamagedRecord, kind: ArrivalKind) -> bool:
    """Return whether the picture has a read repair of a record that another message has replaced."""
    drawn = moment.drawn
    if drawn is None or kind in READ_REPAIRS:
        return False
    return record.node in drawn.corrupt and is_about_key(drawn, record.key)


def _master_of(moment: Moment, record: DamagedRecord) -> NodeId | None:
    """Return the master from which a follower has its record."""
    masters = moment.assessment.masters
    if len(masters) != 1 or record.node in masters:
        return None
    return masters[0]
