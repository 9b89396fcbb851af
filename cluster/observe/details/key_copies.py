"""Classifies what each node stores for the followed key, and summarizes it in a caption.

The cluster picture, the site and the lessons' table all draw the result of `key_copies`. Copies are
compared by their version vectors, never by their text or by clocks. The last known copy of a stopped
node takes part in the comparison, because that copy is still on the node's disk. A write that no
client was told is saved makes no other copy outdated.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final, Literal

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import MS, SECOND
from cluster.observe.details.key_detail import is_mergeable, key_hash_partition_and_owners
from cluster.observe.details.key_writes import (
    KeyWrite,
    VersionId,
    key_writes,
    record_values,
    shown_versions,
    unquoted_text,
    version_id_of,
)
from cluster.observe.details.short_values import shortened
from cluster.observe.state.data.coverage import most_common_ring
from cluster.observe.state.nodes.liveness import liveness
from cluster.observe.state.nodes.node_states import node_states, state_predicate
from cluster.observe.state.system import has_left
from cluster.observe.view.damaged_records import DamagedRecord
from cluster.observe.view.episodes.model import ClusterSnapshot
from cluster.observe.view.followed_key import (
    FollowedKey,
    ObservedCopy,
    has_only_tombstones,
    has_value,
    includes,
)
from cluster.observe.view.model import ClusterView
from cluster.observe.view.status_line import StatusLine, Tone
from cluster.protocol.records.versions import join_contexts
from cluster.util.grammar import joined, singular_or_plural
from cluster.util.memo import IdentityCache
from cluster.values.fault_amounts import describe_amount
from cluster.values.faults import FAULTS
from cluster.values.key_names import escape_key
from cluster.values.members import NodeId
from cluster.values.replicas import (
    TOMBSTONE,
    Arrival,
    Context,
    MergedValue,
    ReplicaJson,
    SiblingJson,
)
from cluster.values.typed_text import subtotals_text

CopyState = Literal[
    "current",
    "outdated",
    "leftover",
    "conflicting",
    "siblings",
    "missing",
    "wiped",
    "corrupt",
    "purged",
    "none",
    "unknown",
]
"""What one node stores.

- `current`: one value, and no node has a concurrent one, or a newer one that is confirmed.
- `outdated`: another node has everything that this node has, and a confirmed write too.
- `leftover`: an older copy on a running node that isn't a replica and has no hint to deliver.
- `conflicting`: another node has a concurrent value, and neither has seen the other's write.
- `siblings`: several concurrent values, and no node has a newer one.
- `missing`: nothing, although the node is a replica and the key has been written.
- `wiped`: nothing, because the node's disk was erased.
- `corrupt`: a record whose checksum is wrong, and which reads as absent.
- `purged`: nothing, because the replica has removed the key's tombstone.
- `none`: nothing, as expected.
- `unknown`: the node has not responded since the key was chosen, or is alive but can't be read.
"""
ARRIVAL_US: Final = 4 * SECOND
"""Time for which a node is marked after it has received a write that it had missed."""
REPAIR_US: Final = 6 * SECOND
"""Time for which the repair of a corrupt record is shown."""
_TEMPORARY: Final = "temporary"
_STATE_LABELS: Final[dict[CopyState, tuple[str, Tone]]] = {
    "unknown": ("unknown", "muted"),
    "wiped": ("wiped", "bad"),
    "corrupt": ("corrupt", "bad"),
    "missing": ("no value", "bad"),
    "outdated": ("outdated", "bad"),
    "leftover": (_TEMPORARY, "muted"),
    "purged": ("purged", "good"),
}


class NodeCopy(Struct, frozen=True):
    """One node's copy of the followed key, compared with the other nodes' copies."""

    node: NodeId
    state: CopyState
    values: tuple[str, ...] = ()
    """The stored values as printable text, without quotes. There are several for siblings."""
    context: Context = {}
    """The version vector of the copy."""
    is_replica: bool = False
    """Whether the node should store the key. A running node is judged by its own ring."""
    hints_for: tuple[NodeId, ...] = ()
    """The nodes to which this node still has to deliver the key."""
    is_deleted: bool = False
    """Whether the node stores only a tombstone."""
    is_mergeable: bool = False
    """Whether the value is a counter, a set or a map, whose concurrent versions a read merges."""
    last_known: bool = False
    """Whether the node doesn't respond, so that `values` is what it stored when it last did."""
    caught_up: bool = False
    """Whether the node has just received a write that it had missed."""
    dropped: tuple[str, ...] = ()
    """The values that a master has just replaced on the node without having seen them."""
    saved: tuple[str, ...] = ()
    """The values of which a client was told that they are saved."""
    unconfirmed: tuple[str, ...] = ()
    """The values whose clients got no result or an unknown one. Untraced writes are in neither."""
    is_last_saved: bool = False
    """Whether other nodes have newer values, all of which are unconfirmed."""
    branch: int = 0
    """Numbers the different versions among `conflicting` copies from 0, in the order of the nodes."""
    label: str = ""
    """A short description, such as "replica", "outdated" or "hint for n3". Empty for `none`."""
    tone: Tone = "plain"
    """The tone of `label`."""
    known_values: tuple[str, ...] = ()
    """The key's recent values, from which a shortened value must differ."""
    arrivals: tuple[Arrival, ...] = ()
    """The latest messages that changed the copy, as far as the node reports them."""
    is_repaired: bool = False
    """Whether the copy has just replaced a corrupt record."""
    clock_offset_us: int = 0
    """The injected offset of the clock that stamped the copy's only value."""
    versions: tuple[SiblingJson, ...] = ()
    """The siblings that the node stores. A typed value can consist of several."""
    merged: MergedValue | None = None
    """The typed value, if the node reports it. Otherwise, `values` has each of its siblings."""
    discarded: tuple[SiblingJson, ...] = ()
    """The siblings that no read returns, because they lose under last-write-wins."""

    @property
    def live_versions(self) -> tuple[SiblingJson, ...]:
        return tuple(each for each in self.versions if each.kind != "deleted")

    @property
    def kind(self) -> str:
        """The kind that all values have, such as "value" or "counter", or else an empty string."""
        kinds = {each.kind for each in self.live_versions}
        return kinds.pop() if len(kinds) == 1 else ""

    @property
    def outlives_delete(self) -> bool:
        """Whether the merged value has a tombstone as its sibling, which reads ignore."""
        return self.merged is not None and len(self.live_versions) < len(self.versions)

    @property
    def subtotals(self) -> dict[str, int]:
        """What each node has added to a counter."""
        return self.merged.subtotals if self.merged is not None else {}

    @property
    def is_newest(self) -> bool:
        """Whether no confirmed write has replaced the copy."""
        return self.state in ("current", "siblings", "conflicting")

    @property
    def is_ordinary(self) -> bool:
        """Whether there is nothing to say about the copy, except whether its node is a replica."""
        return _remark_and_tone(self) is None

    @property
    def is_temporary(self) -> bool:
        """Whether the most notable thing about the copy is that its node isn't a replica."""
        if self.state == "leftover":
            return True
        return self.is_ordinary and self.state != "none" and not self.is_replica

    @property
    def is_saved(self) -> bool:
        """Whether the copy is among the newest, and a client was told that each value is saved."""
        return self.is_newest and 0 < len(self.saved) == len(self.values)

    @property
    def is_unconfirmed(self) -> bool:
        """Whether no client was told that any value of the copy is saved."""
        return self.is_newest and 0 < len(self.unconfirmed) == len(self.values)


class KeyCopies(Struct, frozen=True):
    """The copies of one key on all nodes."""

    key: str = ""
    nodes: dict[NodeId, NodeCopy] = {}
    """One entry per node of the view, in the same order. Empty if there is no key."""
    caption: StatusLine = StatusLine("", "plain")
    """The description below the ring. Its `short` form is for narrow screens."""
    writes: tuple[KeyWrite, ...] = ()
    """The latest traced writes, oldest first."""
    values: tuple[str, ...] = ()
    """The key's recent values, from which a shortened value must differ."""


NO_COPIES: Final = KeyCopies()
_cache: Final = IdentityCache[KeyCopies](entries_max=8)


def key_copies(view: ClusterView, key: str, now: int) -> KeyCopies:
    """Return what each node stores for `key` at the time of the view.

    Every node is `unknown` if the view has no observations of that key, as in older recordings.
    """
    if not key:
        return NO_COPIES
    followed = view.followed if view.followed.key == key else _NOT_OBSERVED
    _, _, owners = key_hash_partition_and_owners(key, most_common_ring(view.nodes, now))
    names = tuple(view.nodes)
    paused = tuple(n.name for n in view.nodes.values() if n.process == "paused")
    departed = tuple(name for name in names if has_left(view, name))
    situation = _Situation(
        key,
        names,
        owners,
        stopped=tuple(name for name in names if liveness(view, name, now) == "stopped"),
        paused=paused,
        departed=departed,
        silent=tuple(
            name for name, state in node_states(view, now).items() if state.word == "silent"
        ),
        arrived=_recent_arrivals(followed, now),
        repaired=tuple(each.node for each in recent_repairs(view, now) if each.key == key),
    )
    return _cache.get(followed, situation, lambda: _compare_copies(followed, situation))


def snapshot_copies(snapshot: ClusterSnapshot, key: str) -> KeyCopies:
    """Return what each node stored at the time of a snapshot, if `key` was followed then."""
    followed, nodes = snapshot.followed, snapshot.nodes
    if not key or key != followed.key:
        return NO_COPIES
    situation = _Situation(
        key,
        names=tuple(node.name for node in nodes),
        owners=tuple(node.name for node in nodes if node.is_replica),
        stopped=tuple(node.name for node in nodes if node.is_stopped),
        paused=tuple(node.name for node in nodes if node.process == "paused"),
        departed=tuple(node.name for node in nodes if node.word == "left"),
        silent=tuple(node.name for node in nodes if node.word == "silent"),
        arrived=_recent_arrivals(followed, snapshot.at),
    )
    return _cache.get(followed, situation, lambda: _compare_copies(followed, situation))


def recent_repairs(view: ClusterView, now: int) -> list[DamagedRecord]:
    """Return the corrupt records that have just been replaced, the latest repair last. A later
    fault, or a later operation on the key, ends the interest in a repair.
    """
    repaired = [each for each in view.damaged_records if each.repaired_at]
    recent = [each for each in repaired if now - each.repaired_at < REPAIR_US]
    current = [each for each in recent if not _is_superseded(view, each)]
    return sorted(current, key=lambda each: each.repaired_at)


def _is_superseded(view: ClusterView, repaired: DamagedRecord) -> bool:
    times = [mark.at for mark in view.marks if mark.kind == "fault"]
    if view.followed.key == repaired.key:
        times += view.followed.written_at, view.followed.read_at
    return max(times, default=0) > repaired.replaced_at


def _recent_arrivals(followed: FollowedKey, now: int) -> tuple[NodeId, ...]:
    return tuple(
        name
        for name, copy in followed.copies.items()
        if copy.caught_up_at and now - copy.caught_up_at < ARRIVAL_US
    )


class _Situation(Struct, frozen=True):
    """Everything except the observations on which the comparison depends."""

    key: str
    names: tuple[NodeId, ...]
    owners: tuple[NodeId, ...]
    stopped: tuple[NodeId, ...]
    paused: tuple[NodeId, ...]
    departed: tuple[NodeId, ...]
    silent: tuple[NodeId, ...]
    arrived: tuple[NodeId, ...]
    repaired: tuple[NodeId, ...] = ()


_NOT_OBSERVED: Final = FollowedKey()
_NO_RESPONSE: Final = ObservedCopy(responds=False)


def _compare_copies(followed: FollowedKey, situation: _Situation) -> KeyCopies:
    observed = {name: followed.copies.get(name, _NO_RESPONSE) for name in situation.names}
    for name in situation.departed:  # A node that has left never returns with its data.
        observed[name] = ObservedCopy(ReplicaJson(name, owner=False, context={}, siblings=()))
    has_response = any(copy.responds for copy in observed.values())
    for name in situation.silent:  # Such a node can still receive writes from its peers.
        if has_response and not observed[name].responds:
            observed[name] = _NO_RESPONSE
    for name, copy in observed.items():  # A purge proves that no disk has a value any more.
        if followed.purged_at and copy.held is not None and has_value(copy.held):
            observed[name] = _NO_RESPONSE
    newest = _newest_histories([copy.history for copy in observed.values() if copy.history])
    writes = key_writes(followed)
    saved = {write.version_id for write in writes if write.outcome == "saved"}
    unconfirmed = {write.version_id for write in writes if write.outcome != "saved"}
    confirmed = _confirmed_history(followed, newest, unconfirmed)
    values = known_values(followed)
    nodes: dict[NodeId, NodeCopy] = {}
    for name, copy in observed.items():
        held = copy.held
        if held is None:
            is_owner = name in situation.owners
            nodes[name] = _with_label(NodeCopy(name, "unknown", is_replica=is_owner))
            continue
        responds = copy.responds and name not in situation.stopped + situation.departed
        is_replica = held.owner if responds else name in situation.owners
        state = _state_of(copy, newest, is_expected=is_replica and followed.was_stored)
        has_arrived = responds and is_replica and name in situation.arrived and state == "current"
        is_last_saved = (
            state == "outdated" and confirmed is not None and includes(copy.history, confirmed)
        )
        if is_last_saved:
            state = _state_of_newest(held)
        elif state == "none" and copy.is_emptied and followed.purged_at:
            state = "purged"
        elif state == "outdated" and responds and not is_replica and not held.hints_for:
            state = "leftover"
        node_copy = NodeCopy(
            node=name,
            state=state,
            values=record_values(held),
            context=held.context,
            is_replica=is_replica,
            hints_for=tuple(map(NodeId, held.hints_for)),
            is_deleted=has_only_tombstones(held),
            is_mergeable=is_mergeable(held),
            last_known=not responds and not copy.wiped and name not in situation.departed,
            caught_up=has_arrived and copy.dropped is None,
            dropped=record_values(copy.dropped) if has_arrived else (),
            saved=_values_among(held, saved, needs=all),
            unconfirmed=_values_among(held, unconfirmed, needs=any),
            is_last_saved=is_last_saved,
            branch=newest.index(copy.history) if state == "conflicting" else 0,
            known_values=values,
            arrivals=held.arrivals or (),
            is_repaired=name in situation.repaired,
            clock_offset_us=_clock_offset_us(followed, held),
            versions=held.siblings,
            merged=held.merged,
            discarded=_discarded_versions(held),
        )
        nodes[name] = _with_label(node_copy)
    if not followed.copies:
        return KeyCopies(situation.key, nodes)
    caption = _caption(situation, list(nodes.values()), was_stored=followed.was_stored)
    return KeyCopies(situation.key, nodes, caption, writes, values)


def _clock_offset_us(followed: FollowedKey, held: ReplicaJson) -> int:
    return followed.clocks.offset_us_of(held.siblings[0]) if len(held.siblings) == 1 else 0


def offset_text(offset_us: int) -> str:
    """Return a clock offset as the user typed it, such as "+1h"."""
    return describe_amount(FAULTS["clock"], offset_us // MS)


def known_values(followed: FollowedKey) -> tuple[str, ...]:
    """Return the recent values of the followed key, and the older ones that a node still stores."""
    held = (value for copy in followed.copies.values() for value in record_values(copy.held))
    return tuple(dict.fromkeys((*map(unquoted_text, followed.versions), *held)))


def _newest_histories(histories: list[Context]) -> list[Context]:
    """Return the distinct version vectors that no other vector supersedes."""
    newest: list[Context] = []
    for history in histories:
        if not any(includes(other, history) for other in newest):
            newest = [other for other in newest if not includes(history, other)]
            newest.append(history)
    return newest


def _confirmed_history(
    followed: FollowedKey, newest: list[Context], unconfirmed: set[VersionId | None]
) -> Context | None:
    """Return the writes that a copy needs to be current, or None if it needs every write.

    These are the writes that led to the newest copies, except the unconfirmed ones.
    """
    history: Context = {}
    has_unconfirmed = False
    for version in followed.versions:
        dot = {version.actor: version.counter}
        if not any(includes(each, dot) for each in newest):
            continue
        if version_id_of(version) in unconfirmed:
            has_unconfirmed = True
        else:
            history = join_contexts(history, dot)
    return history if has_unconfirmed else None


def _state_of(copy: ObservedCopy, newest: list[Context], *, is_expected: bool) -> CopyState:
    if copy.held is not None and copy.held.corrupt:
        return "corrupt"
    if copy.held is None or not copy.history:
        if copy.wiped and (is_expected or not copy.responds):
            return "wiped"
        return "missing" if is_expected else "none"
    if copy.history not in newest:
        return "outdated"
    if len(newest) > 1:
        return "conflicting"
    return _state_of_newest(copy.held)


def _state_of_newest(held: ReplicaJson) -> CopyState:
    return "siblings" if len(record_values(held)) > 1 else "current"


def _discarded_versions(held: ReplicaJson) -> tuple[SiblingJson, ...]:
    return tuple(each for each in held.siblings if (each.actor, each.counter) in held.discarded)


def _values_among(
    held: ReplicaJson, versions: set[VersionId | None], needs: Callable[[Iterable[bool]], bool]
) -> tuple[str, ...]:
    """Return the values of some versions. A merged value `needs` all or any of its siblings."""
    if held.merged is None:
        among = (each for each in shown_versions(held) if version_id_of(each) in versions)
        return tuple(map(unquoted_text, among))
    parts = [each for each in held.siblings if each not in _discarded_versions(held)]
    return record_values(held) if needs(version_id_of(each) in versions for each in parts) else ()


def _with_label(copy: NodeCopy) -> NodeCopy:
    label, tone = _remark_and_tone(copy) or (_place_label(copy), "muted")
    return replace(copy, label=label, tone=tone)


def _place_label(copy: NodeCopy) -> str:
    if copy.is_replica:
        return "replica"
    return "" if copy.state == "none" else _TEMPORARY


def _remark_and_tone(copy: NodeCopy) -> tuple[str, Tone] | None:
    """Return the most notable thing about a copy, or None if it is an ordinary one."""
    if copy.state in _STATE_LABELS:
        return _STATE_LABELS[copy.state]
    if copy.state == "none":
        return None
    if copy.is_unconfirmed:
        return "unconfirmed", "warn"
    if copy.is_last_saved:
        return "last saved", "good"
    if copy.last_known:
        return "last known", "muted"
    if copy.hints_for and not copy.is_replica:
        return f"hint for {' '.join(copy.hints_for)}", "warn"
    return _remark_on_value(copy)


def _remark_on_value(copy: NodeCopy) -> tuple[str, Tone] | None:
    """Return how a newest value has come about, or None if that was an ordinary write."""
    if copy.state == "siblings":
        return ("unmerged", "muted") if copy.is_mergeable else ("siblings", "warn")
    if lost := (*copy.dropped, *map(unquoted_text, copy.discarded)):
        return f"lost {shortened(lost[0], copy.known_values)}", "bad"
    if copy.outlives_delete:
        return "beat a delete", "warn"
    if copy.is_repaired:
        return "repaired", "good"
    if copy.subtotals and copy.is_replica:
        return subtotals_text(copy.subtotals), "muted"
    if copy.caught_up:
        return "caught up", "good"
    if copy.clock_offset_us and copy.is_replica:
        return f"stamped {offset_text(copy.clock_offset_us)}", "warn"
    return None


# --- The caption ---------------------------------------------------------------------------------


def _caption(situation: _Situation, copies: list[NodeCopy], *, was_stored: bool) -> StatusLine:
    """Describe the most notable thing about the copies in one or two short sentences."""
    key = shortened(escape_key(situation.key))
    holders = [copy for copy in copies if copy.is_newest]
    if any(copy.state == "purged" for copy in copies):
        first = f"The tombstone of {key} was purged."
        return StatusLine(f"{first} No disk had an older value.", "good", "Tombstone purged.")
    if not holders:
        return _caption_without_value(key, copies, was_stored=was_stored)
    if doubtful := [copy for copy in holders if copy.is_unconfirmed]:
        value = value_phrase(doubtful[0])
        text = f"{key} = {value} is unconfirmed: no client was told that it is saved."
        return StatusLine(text, "warn", f"{value} is unconfirmed.")
    if all(copy.is_deleted for copy in holders):
        return _deleted_caption(key, copies, holders)
    if holders[0].state == "conflicting":
        return _conflict_caption(key, holders)
    return _value_caption(situation, key, copies, holders)


def _value_caption(
    situation: _Situation, key: str, copies: list[NodeCopy], holders: list[NodeCopy]
) -> StatusLine:
    """Describe a key whose newest copies, the `holders`, agree on a confirmed value."""
    value = value_phrase(holders[0])
    write = f"{key} = {value}"
    if len(holders[0].subtotals) > 1:
        write += f" ({subtotals_text(holders[0].subtotals)})"
    if all(copy.last_known for copy in holders):
        names = joined(_names(holders))
        verb = singular_or_plural(holders, "has", "have")
        text = f"Only {names} {verb} {write}, and {singular_or_plural(holders, 'it', 'they')} {_absence(situation, holders)}."
        return StatusLine(text, "bad", f"Only {names} {verb} {value}.")
    if holders[0].state == "siblings" and not holders[0].is_mergeable:
        text = f"Concurrent writes left siblings: {write}."
        if TOMBSTONE in holders[0].values:
            text = f"The delete never saw {live_value_phrase(holders[0])}, so {key} still exists."
        return StatusLine(text, "warn", f"Siblings: {value}.")
    if overwritten := [copy for copy in holders if copy.dropped]:
        lost = shortened(overwritten[0].dropped[0], overwritten[0].known_values)
        text = f"{joined(_names(overwritten))} discarded {lost} and took {write}."
        return StatusLine(text, "bad", f"{lost} was discarded.")
    if holders[0].discarded:
        lost = shortened(unquoted_text(holders[0].discarded[0]), holders[0].known_values)
        text = f"Last-write-wins kept {write}, and discarded the concurrent {lost}."
        return StatusLine(text, "bad", f"{lost} was discarded.")
    if corrupt := [copy for copy in copies if copy.state == "corrupt"]:
        first = f"{key} is corrupt on {joined(_names(corrupt))}."
        return StatusLine(f"{first} {value} is still on {joined(_names(holders))}.", "warn", first)
    if lagging := lagging_copies(copies):
        return _lag_caption(lagging, holders, write=write, value=value)
    if arrived := [copy for copy in holders if copy.caught_up]:
        names = joined(_names(arrived))
        text = (
            f"{names} caught up and now {singular_or_plural(arrived, 'stores', 'store')} {write}."
        )
        return StatusLine(text, "good", f"{names} received {value}.")
    running = [copy for copy in holders if not copy.last_known]
    names = joined(_names([copy for copy in running if copy.is_replica] or running))
    if down := [copy for copy in holders if copy.last_known and copy.is_replica]:
        text = f"{joined(_names(down))} {_absence(situation, down)}. {write} is still on {names}."
        return StatusLine(text, "plain", f"{value} is still on {names}.")
    text = f"{write} is stored on {names}.{_absent_replica_note(copies, running)}"
    return StatusLine(text, "plain", f"{write} on {names}.")


def _absence(situation: _Situation, copies: list[NodeCopy]) -> str:
    """Return why only the last known values of some copies are shown, such as "is paused"."""
    names = set(_names(copies))
    if not names.issubset(situation.stopped):
        return "can't be read"
    return state_predicate(
        "paused" if names.issubset(situation.paused) else "down", many=len(names) > 1
    )


def _absent_replica_note(copies: list[NodeCopy], running: list[NodeCopy]) -> str:
    """Return a further sentence about a replica that is down or unobserved, or an empty string."""
    if stale := [copy for copy in copies if copy.last_known and copy.state == "outdated"]:
        return f" {joined(_names(stale))} missed it."
    unobserved = {copy.node for copy in copies if copy.state == "unknown"}
    if keepers := [copy for copy in running if unobserved.intersection(copy.hints_for)]:
        verb = singular_or_plural(keepers, "keeps", "keep")
        return f" {joined(_names(keepers))} {verb} it as a hint."
    return ""


def _caption_without_value(key: str, copies: list[NodeCopy], *, was_stored: bool) -> StatusLine:
    if any(copy.state == "unknown" for copy in copies):
        return StatusLine(f"No responding node stores {key}.", "warn")
    if any(copy.state == "corrupt" for copy in copies):
        return StatusLine(
            f"{key} is lost: every record of it is corrupt.", "bad", f"{key} is lost."
        )
    if was_stored:
        return StatusLine(f"{key} is lost: no node stores it any more.", "bad", f"{key} is lost.")
    return StatusLine(f"No node stores {key}.", "muted")


def _deleted_caption(key: str, copies: list[NodeCopy], holders: list[NodeCopy]) -> StatusLine:
    if old := copies_with_deleted_value(copies):
        have = singular_or_plural(old, "has", "have")
        first = f"{joined(_names(old))} still {have} {live_value_phrase(old[0])}"
        return StatusLine(f"{first}, so the tombstone of {key} must stay.", "warn", f"{first}.")
    text = f"{key} is deleted. The tombstone is on {joined(_names(holders))}."
    return StatusLine(text, "plain", f"{key} is deleted.")


def copies_with_deleted_value(copies: list[NodeCopy]) -> list[NodeCopy]:
    """Return the copies of a deleted key that have missed the delete, and have the same values."""
    old = [each for each in copies if each.values and not each.is_newest and not each.is_deleted]
    return [each for each in old if each.values == old[0].values]


def _conflict_caption(key: str, holders: list[NodeCopy]) -> StatusLine:
    branches = {
        copy.branch: "deleted" if copy.is_deleted else value_phrase(copy) for copy in holders
    }
    values = " or ".join(branches.values())
    return StatusLine(f"The nodes disagree: {key} is {values}.", "warn", f"{key} is {values}.")


def lagging_copies(copies: list[NodeCopy]) -> list[NodeCopy]:
    """Return the replicas that lack the newest value."""
    behind = [copy for copy in copies if copy.state in ("outdated", "missing", "wiped")]
    return [copy for copy in behind if copy.is_replica]


def _lag_caption(
    lagging: list[NodeCopy], holders: list[NodeCopy], *, write: str, value: str
) -> StatusLine:
    targets = _names(lagging)
    names = joined(targets)
    running = [copy for copy in holders if not copy.last_known]
    keepers = [copy for copy in running if set(copy.hints_for) & set(targets)]
    if all(copy.state == "wiped" for copy in lagging):
        first = f"{names} {singular_or_plural(lagging, 'was', 'were')} wiped."
        return StatusLine(f"{first} {write} is still on {joined(_names(running))}.", "warn", first)
    if not keepers:
        first = f"{names} {singular_or_plural(lagging, 'lacks', 'lack')} {write}"
        return StatusLine(f"{first}, which is on {joined(_names(running))}.", "warn", f"{first}.")
    keeper_names = joined(_names(keepers))
    keeps = f"{keeper_names} {singular_or_plural(keepers, 'keeps', 'keep')}"
    text = f"{names} missed {write}. {keeps} it as a hint."
    return StatusLine(text, "warn", f"{keeps} {value} for {names}.")


def value_phrase(copy: NodeCopy) -> str:
    return " and ".join(shortened(value, copy.known_values) for value in copy.values)


def live_value_phrase(copy: NodeCopy) -> str:
    """Return the values of a copy that a read returns, which omits tombstones."""
    values = tuple(value for value in copy.values if value != TOMBSTONE)
    return value_phrase(replace(copy, values=values))


def _names(copies: list[NodeCopy]) -> list[NodeId]:
    return [copy.node for copy in copies]
