"""The captions about the copies and the writes of the followed key."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from cluster.client.protocol import DOES_NOT_FIT
from cluster.observe.details.key_copies import NodeCopy, lagging_copies, value_phrase
from cluster.observe.details.key_detail import key_hash_partition_and_owners
from cluster.observe.details.key_writes import unquoted_text
from cluster.observe.details.short_values import shortened
from cluster.observe.state.nodes.liveness import are_stopped
from cluster.observe.view.episodes.model import OBSERVATION_US
from cluster.observe.wording.key_operations import without_outcome
from cluster.util.grammar import counted, singular_or_plural
from cluster.values.key_names import escape_key
from cluster.values.members import NodeId
from tui.explain.caption.drawn import DrawnOperation
from tui.explain.caption.moment import (
    Caption,
    Moment,
    caption,
    each_of,
    holders,
    names,
    stored_on,
    subject,
    with_same_values,
)
from tui.explain.meaning import Meaning

_NOTICEABLE_US: Final = 1_000_000
_ABANDONED_US: Final = 10_000_000
"""The ages between which a write without a result is worth a caption."""
HINTED_HANDOFF_RULE: Final = "Delivering it later is hinted handoff."
CATCH_UP_RULE: Final = "The master sends each replica what it has missed."
SPLIT_BRAIN_RULE: Final = "After a split brain, one master's writes are lost."
REFUSALS: Final = {
    "no quorum": "too few nodes could store it",
    "no master": "no master was reachable",
    "no worker": "its worker was unreachable",
    "unreachable": "no replica was reachable",
    "overload": "the node was overloaded",
    "not stored": "a disk rejected it",
    "leaving": "the node is leaving",
    "quorum too large": "its quorum was too large",
}
"""The reason for a refusal, by its code."""


def stale_read(moment: Moment) -> Caption | None:
    read = moment.stale_read
    if read is None or read.missed is None:
        return None
    wording, value = read.missed.wording, moment.name_of(read.missed.value)
    if read.missed.fate != "stored":
        first = f"The read missed {value}, because {wording.phrase}."
        return _loss(moment, first, wording.sentence)
    first = f"The read missed {value}, which makes it a stale read."
    missed = Meaning("stores", values=(value,))
    return caption("stale read", "bad", (first, f"The cause: {wording.phrase}.")).stating(missed)


def lost_key(moment: Moment) -> Caption | None:
    copies = moment.copies.nodes.values()
    was_stored = moment.view.followed.was_stored and moment.copies.caption.text
    if moment.newest or not was_stored or any(copy.state == "unknown" for copy in copies):
        return None
    first = f"{moment.key} is lost: no node stores it any more."
    text = _loss(moment, first, "A key survives only while one replica does.")
    return text.about("lacks", moment.copies.nodes)


def _loss(moment: Moment, first: str, without_replicas: str) -> Caption:
    """Explain a loss by a split brain if a master has discarded writes, or else by lost replicas."""
    if moment.assessment.discarded_writes:
        return caption("split brain", "bad", (first, SPLIT_BRAIN_RULE))
    return caption("replica", "bad", (first, without_replicas))


def discarded_write(moment: Moment) -> Caption | None:
    overwritten = with_same_values([copy for copy in moment.newest if copy.dropped])
    if not overwritten:
        return None
    lost, kept = moment.name_of(overwritten[0].dropped[0]), stored_on(overwritten)
    first = f"{names(kept.nodes)} discarded {lost} and took {value_phrase(overwritten[0])}."
    text = caption("split brain", "bad", (first, SPLIT_BRAIN_RULE))
    if moment.assessment.architecture == "majority":
        text = caption("majority", "warn", (first, f"No majority had stored {lost}."))
    return text.stating(kept, Meaning("lacks", kept.nodes, values=(lost,)))


def lost_write(moment: Moment) -> Caption | None:
    """Explain that every node has an earlier saved value than the latest one."""
    saved = [write.value for write in moment.copies.writes if write.outcome == "saved"]
    if not saved or not saved[-1] or not moment.newest:
        return None
    stored = {unquoted_text(each) for copy in moment.newest for each in copy.versions}
    if saved[-1] in stored or not all(copy.is_saved for copy in moment.newest):
        return None
    value = moment.name_of(saved[-1])
    first = f"{value} was saved, but no node has it any more."
    lacking = Meaning("lacks", tuple(moment.copies.nodes), values=(value,))
    return _loss(moment, first, "A write survives only while one replica has it.").stating(lacking)


def unconfirmed_write(moment: Moment) -> Caption | None:
    doubtful = [copy for copy in moment.newest if copy.unconfirmed]
    if not doubtful:
        return None
    order = {write.value: index for index, write in enumerate(moment.copies.writes)}
    value = max((v for copy in doubtful for v in copy.unconfirmed), key=lambda v: order.get(v, -1))
    reached = holders([copy for copy in doubtful if value in copy.unconfirmed])
    value = moment.name_of(value)
    meanings = [Meaning("stores", tuple(reached), values=(value,))]
    saved = [write.value for write in moment.copies.writes if write.outcome == "saved"]
    second = "The write might still take effect."
    if saved and saved[-1]:
        keepers = holders([copy for copy in moment.newest if saved[-1] in copy.saved])
        place = f"on {names(keepers)}" if keepers else "now overwritten"
        last = moment.name_of(saved[-1])
        second = f"The last saved value is {last}, {place}."
        meanings.append(Meaning("stores", tuple(keepers), values=(last,)))
    return caption(
        "unconfirmed",
        "warn",
        (f"{value} is unconfirmed: no client was told “saved”.", second),
    ).stating(*meanings)  # fmt: skip


def refused_write(moment: Moment) -> Caption | None:
    write, assessment = moment.latest_write, moment.assessment
    if (
        write is None
        or write.result is None
        or write.outcome != "refused"
        or moment.draws_other_key
    ):
        return None
    if assessment.accepts_every_write and write.result.error in ("no master", "no quorum"):  # fmt: skip
        return None  # The cause of the refusal is over.
    reason = REFUSALS.get(write.result.error)
    if write.result.error == DOES_NOT_FIT:  # Only the node knows which type or limit is in the way.
        reason, _, _ = without_outcome(write.result.reason).partition(";")
    first = f"{write.node} refused the latest write{f': {reason}' if reason else ''}."
    refusal = Meaning("response", (write.node,), code="refused")
    if moment.is_masterless and write.result.error == "no quorum":
        nodes = counted(assessment.write_quorum, "node")
        return caption(
            "quorum",
            "bad",
            (f"{write.node} refused the latest write.", f"A write needs {nodes}, a quorum."),
        ).stating(refusal, Meaning("no quorum", part=assessment.write_quorum))  # fmt: skip
    return caption("refused", "bad", (first, "A refused write changes nothing.")).stating(refusal)


def waiting_write(moment: Moment) -> Caption | None:
    """Explain a write that has reached no disk, so that the cards have the previous value."""
    write = moment.latest_write
    if write is None or write.outcome != "pending" or write.value or moment.draws_other_key:
        return None
    now = moment.assessment.now
    if not _NOTICEABLE_US < now - write.began < _ABANDONED_US or are_stopped(
        moment.view, [write.node], now
    ):
        return None
    first = f"A new write waits at {write.node}, so its outcome is open."
    text = caption("outcome", "warn", (first, "The cards still show the earlier values."))
    return text.stating(Meaning("request", targets=(write.node,), code="put"))


def conflict(moment: Moment) -> Caption | None:
    branches = {copy.branch: copy for copy in reversed(moment.newest) if copy.state == "conflicting"}  # fmt: skip
    if len(branches) < 2 or all(copy.is_deleted for copy in branches.values()):
        return None
    order = {write.value: index for index, write in enumerate(moment.copies.writes)}
    left, right = sorted(branches.values(), key=lambda copy: order.get(value_phrase(copy), -1))[-2:]
    return _conflict_caption(moment, left, right).stating(stored_on([left]), stored_on([right]))


def _conflict_caption(moment: Moment, left: NodeCopy, right: NodeCopy) -> Caption:
    if moment.assessment.architecture in ("failover", "majority"):
        first = f"{left.node} has {value_phrase(left)}, but {right.node} has {value_phrase(right)}."
        return caption("master", "warn", (first, "Only the value of the master will remain."))
    if not moment.assessment.is_split:
        first = f"{left.node} has {value_phrase(left)}, and {right.node} has {value_phrase(right)}."
        return caption("siblings", "warn", (first, "Neither is newer, so both will be kept as siblings."))  # fmt: skip
    first = f"One side has {value_phrase(left)}, and another has {value_phrase(right)}."
    return caption("siblings", "warn", (first, "After the split, both are kept as siblings."))


def unreachable_value(moment: Moment) -> Caption | None:
    if not moment.newest or not all(copy.last_known for copy in moment.newest):
        return None
    if any(moment.states[name].healthy for name in holders(moment.newest)):
        return None  # Only the poll has failed, and clients can still read the value.
    stored = stored_on(with_same_values(moment.newest))
    absence = singular_or_plural(stored.nodes, "it can't be read", "they can't be read")
    if are_stopped(moment.view, stored.nodes, moment.assessment.now):
        absence = singular_or_plural(stored.nodes, "it isn't running", "they aren't running")
    value = value_phrase(moment.newest[0])
    first = f"Only {subject(stored.nodes, 'has', 'have')} {value}, and {absence}."
    second = "The value is durable: it waits on disk."
    return caption("durable", "bad", (first, second)).stating(stored)


def siblings(moment: Moment) -> Caption | None:
    copy = next((copy for copy in moment.newest if copy.state == "siblings"), None)
    if copy is None or copy.is_mergeable or _is_unpolled(moment):
        return None
    values = value_phrase(copy) if len(copy.values) <= 3 else f"{len(copy.values)} values"
    sentences = f"Concurrent writes left {values}.", "Such values are called siblings."
    return caption("siblings", "warn", sentences).stating(stored_on([copy]))


def _is_unpolled(moment: Moment) -> bool:
    """Return whether no card shows the latest write yet, so that the cards are about to change."""
    return _cards_are_changing(moment) and not moment.copies.writes[-1].value


def _cards_are_changing(moment: Moment) -> bool:
    """Return whether the latest write is so new that some polled cards might not show it yet."""
    write = moment.latest_write
    return write is not None and moment.assessment.now - write.began < OBSERVATION_US


def hint_caption(moment: Moment, missed: Sequence[NodeId], keepers: Sequence[NodeId]) -> Caption:
    cause, meanings = f"{names(missed)} missed a write", []
    if fault := moment.disk_fault_of(missed):
        cause = f"{each_of(missed)} {fault.done}"
        meanings = [Meaning("fault", tuple(missed), code=fault.kind)]
    return caption(
        "hinted handoff",
        "warn",
        (f"{cause}, so {subject(keepers, 'keeps', 'keep')} a hint.", HINTED_HANDOFF_RULE),
        ("A write that a replica misses leaves a hint.", HINTED_HANDOFF_RULE),
    ).stating(*meanings)


def hint(moment: Moment) -> Caption | None:
    lagging = holders(lagging_copies(list(moment.copies.nodes.values())))
    keepers = [c for c in moment.newest if not c.last_known and set(c.hints_for) & set(lagging)]
    if not keepers:
        return None
    keepers = with_same_values([copy for copy in keepers if not copy.is_replica] or keepers)
    targets = [name for name in lagging if any(name in copy.hints_for for copy in keepers)]
    text = hint_caption(moment, targets, holders(keepers))
    stored = stored_on(keepers)
    return text.stating(
        *text.meanings, stored, Meaning("lacks", tuple(targets), values=stored.values)
    )


def missing_copy(moment: Moment) -> Caption | None:
    lagging = lagging_copies(list(moment.copies.nodes.values()))
    running = with_same_values([copy for copy in moment.newest if not copy.last_known])
    lagging = [copy for copy in lagging if copy.state == "wiped" or not copy.last_known]
    if not lagging or not running or _cards_are_changing(moment):
        return None
    value, nodes = value_phrase(running[0]), holders(lagging)
    if moment.disk_fault_of(nodes):
        return None  # No repair can succeed before the disks do, and their fault has a caption.
    stored = stored_on(running)
    meanings = stored, Meaning("lacks", tuple(nodes), values=stored.values)
    if all(copy.state == "wiped" for copy in lagging):
        first = f"{subject(nodes, 'was', 'were')} wiped, but {value} is still on {names(holders(running))}."
        second = "One replica is enough to restore the others."
        return caption("replica", "warn", (first, second)).stating(*meanings)
    first = f"{subject(nodes, 'lacks', 'lack')} {value}, which is on {names(holders(running))}."
    if not moment.is_masterless:
        return caption("replica", "warn", (first, CATCH_UP_RULE)).stating(*meanings)
    if moment.has_new_ring or any(moment.view.nodes[name].filling for name in nodes):
        return None
    return caption(
        "anti-entropy",
        "warn",
        (first, "Replicas repair each other by anti-entropy."),
    ).stating(*meanings)


def sloppy_quorum(drawn: DrawnOperation) -> Caption:
    sentences = "Other nodes stood in for replicas.", "Counting them makes a sloppy quorum."
    return caption("sloppy quorum", "warn", sentences).stating(*filter(None, [drawn.quorum]))


def quorum(moment: Moment) -> Caption:
    """Explain how a healthy masterless cluster handles the drawn operation, or else a write."""
    assessment, drawn = moment.assessment, moment.drawn
    if drawn is not None and drawn.is_sloppy:
        return sloppy_quorum(drawn)
    key = drawn.key if drawn is not None else moment.copies.key
    replicas = drawn.replicas if drawn is not None else ()
    if key and not replicas and not moment.draws_other_key:
        _, _, replicas = key_hash_partition_and_owners(moment.copies.key, assessment.ring)
    count = len(replicas) or (assessment.ring.replicas if assessment.ring is not None else 1)
    is_read = drawn is not None and drawn.is_read
    needed = min(count, assessment.read_quorum if is_read else assessment.write_quorum)
    meanings = [Meaning("replicas", tuple(replicas), count=needed, part=count, code=key)]
    first = unnamed = f"The ring assigns each key to {count} of the nodes."
    if replicas:
        label = key if drawn is not None else escape_key(key)
        first = f"The ring assigns {shortened(label)} to {names(replicas)}."
    have = "has" if needed == 1 else "have"
    second = f"A write is saved once {needed} of {count}, a quorum, {have} it."
    if is_read:
        second = f"A read waits for {needed} of {count}, a quorum, to reply."
    if drawn is not None and drawn.quorum is not None and drawn.quorum.count != needed:
        second = f"The quorum is {needed}, but this request waited for {drawn.quorum.count}."
        meanings.append(drawn.quorum)
    return caption("quorum", "plain", (first, second), (unnamed, second)).stating(*meanings)
