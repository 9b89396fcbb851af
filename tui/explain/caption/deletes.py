"""The captions about a delete of the followed key, from its tombstone to the purge."""

from __future__ import annotations

from cluster.config import PROFILES, SECOND
from cluster.observe.details.key_copies import (
    NodeCopy,
    copies_with_deleted_value,
    live_value_phrase,
)
from cluster.observe.state.system import has_left
from cluster.observe.view.episodes.model import OBSERVATION_US
from cluster.observe.view.followed_key import PURGING_ARCHITECTURES
from cluster.util.quantities import duration
from cluster.values.replicas import TOMBSTONE
from tui.explain.caption.moment import (
    Caption,
    Moment,
    caption,
    holders,
    names,
    stored_on,
    subject,
)
from tui.explain.meaning import Meaning


def lost_delete(moment: Moment) -> Caption | None:
    """Explain that no node has the tombstone of the latest saved write, and that a value remains."""
    saved = [write.value for write in moment.copies.writes if write.outcome == "saved"]
    if saved[-1:] != [TOMBSTONE] or not moment.newest:
        return None
    if not all(copy.is_saved and not _has_tombstone(copy) for copy in moment.newest):
        return None
    kept = moment.newest[0]
    first = "No node has the saved tombstone any more."
    second = f"Without it, {live_value_phrase(kept)} is the value of {moment.key}."
    lacking = Meaning("lacks", tuple(moment.copies.nodes), values=(TOMBSTONE,))
    return caption("tombstone", "bad", (first, second)).stating(lacking, stored_on([kept]))


def concurrent_write(moment: Moment) -> Caption | None:
    """Explain why a value outlives a delete. A master keeps only one of the two instead."""
    if moment.newest and all(copy.outlives_delete for copy in moment.newest):
        return _concurrent_update(moment, moment.newest[0])
    deleted = [copy for copy in moment.newest if _has_tombstone(copy)]
    written = [copy for copy in moment.newest if not copy.is_deleted]
    if not deleted or not written or not moment.is_masterless:
        return None
    if any(copy.is_last_saved for copy in moment.newest):
        return None
    value = live_value_phrase(written[0])
    first = f"{deleted[0].node} has a tombstone, and {written[0].node} has {value}."
    second = "A delete removes only what it saw, so that value stays."
    if all(copy.state == "siblings" for copy in moment.newest):
        first = f"The tombstone and {value} are siblings."
    text = caption("tombstone", "warn", (first, second))
    return text.stating(_tombstone_on(deleted[:1]), stored_on(written[:1]))


def _concurrent_update(moment: Moment, copy: NodeCopy) -> Caption:
    first = f"A concurrent update beat the delete, so {moment.key} is {live_value_phrase(copy)}."
    second = "An update of a CRDT can restore deleted parts."
    if copy.kind == "lww":
        second = "Even in a CRDT, a delete removes only what it saw."
    return caption("CRDT", "warn", (first, second)).stating(stored_on([copy]))


def deleted_value(moment: Moment) -> Caption | None:
    """Explain that the tombstone protects the key from a node that has missed the delete."""
    old = copies_with_deleted_value(list(moment.copies.nodes.values()))
    if not _is_deleted(moment) or not old or not moment.is_masterless:
        return None
    is_fresh = moment.assessment.now - moment.view.followed.written_at < OBSERVATION_US
    if is_fresh and not old[0].last_known:
        return None  # The next poll might show the tombstone there too.
    first = f"{subject(holders(old), 'still has', 'still have')} {live_value_phrase(old[0])}."
    second = "The tombstone must stay, or that value would return."
    text = caption("tombstone", "warn", (first, second))
    return text.stating(stored_on(old), _tombstone_on(moment.newest))


def blocked_purge(moment: Moment) -> Caption | None:
    down = [name for name, state in moment.states.items() if state.condition == "down"]
    absent = [name for name in down if not has_left(moment.view, name)]
    if not _is_deleted(moment) or moment.assessment.architecture not in PURGING_ARCHITECTURES:
        return None
    if moment.assessment.is_split:
        obstacle, meaning = "during the split", Meaning("unreachable", tuple(moment.states))
    elif absent:
        obstacle, meaning = f"without {names(absent)}", Meaning("absent", tuple(absent))
    else:
        return None
    first = f"The tombstone can't be purged {obstacle}."
    second = "Every node must confirm that it has no older value."
    text = caption("tombstone", "plain", (first, second))
    return text.stating(_tombstone_on(moment.newest), meaning)


def tombstone(moment: Moment) -> Caption | None:
    """Explain a tombstone that nothing but its grace period is known to delay."""
    if not _is_deleted(moment):
        return None
    first = f"{moment.key} is deleted, but a tombstone remains."
    second, meanings = "It is purged once every node confirms it.", [_tombstone_on(moment.newest)]
    if moment.assessment.architecture not in PURGING_ARCHITECTURES:
        second = "This architecture never purges it."
    elif grace_us := _grace_period_us(moment):
        age = f"{grace_us // SECOND} s" if grace_us < 60 * SECOND else duration(grace_us)
        second = f"It is purged once it is {age} old and all nodes agree."
        meanings.append(Meaning("grace period", count=grace_us // SECOND))
    return caption("tombstone", "plain", (first, second)).stating(*meanings)


def purge(moment: Moment) -> Caption | None:
    """Report the purge, until the next fault."""
    purged = [copy for copy in moment.copies.nodes.values() if copy.state == "purged"]
    purged_at = moment.view.followed.purged_at
    if not purged or any(m.kind == "fault" and m.at > purged_at for m in moment.view.marks):
        return None
    first = f"The tombstone of {moment.key} was purged."
    second = "Every node had confirmed that it has no older value."
    text = caption("tombstone", "good", (first, second))
    return text.stating(Meaning("purged", tuple(holders(purged)), values=(TOMBSTONE,)))


def during_fault(moment: Moment) -> Caption | None:
    """Return the caption that replaces that of the hints, a rebuild, a join or a drain."""
    return after_return(moment) or deleted_value(moment) or blocked_purge(moment)


def after_return(moment: Moment) -> Caption | None:
    """Return the caption that replaces that of a node's return."""
    return lost_delete(moment) or concurrent_write(moment) or purge(moment)


def after_heal(moment: Moment) -> Caption | None:
    """Return the caption that replaces that of a healed split, which promises siblings."""
    return after_return(moment) or (tombstone(moment) if moment.is_masterless else None)


def _grace_period_us(moment: Moment) -> int | None:
    """Return the age at which a key's first replica proposes the purge, if all nodes have one profile."""
    profiles = {node.profile for node in moment.assessment.live_nodes}
    configs = (config for name, config in PROFILES.items() if profiles == {name})
    return next((config.reap.tombstone_grace_us for config in configs), None)


def _is_deleted(moment: Moment) -> bool:
    """Return whether the newest copies are tombstones, which the nodes haven't begun to purge."""
    has_tombstones = bool(moment.newest) and all(copy.is_deleted for copy in moment.newest)
    return has_tombstones and not moment.view.followed.purged_at


def _has_tombstone(copy: NodeCopy) -> bool:
    return any(version.kind == "deleted" for version in copy.versions)


def _tombstone_on(copies: list[NodeCopy]) -> Meaning:
    return Meaning("stores", tuple(holders(copies)), values=(TOMBSTONE,))
