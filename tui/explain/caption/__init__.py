"""The caption of the Overview, which explains the moment in two sentences and introduces one term.

A rule looks at the `Moment`, which holds the same copies, node states and operation as the picture,
and returns a caption or None. `_RULES` lists the rules by urgency, and the first caption is shown.
The demo writes every six seconds, so a caption has about 100 characters at most, and no rule describes
a state that normally lasts under a second. The picture of a recovery stage has its own caption (`tui.explain.stage_pictures`).

To add a caption:

1. Write a rule in this package. `Moment.drawn` is the operation above the caption, which can have
   another key than the cards.
2. Give the caption two sentences and one term, which `tui/glossary/` must define.
   `tests/tui/tabs/overview/test_reading_time.py` measures whether it can be read.
3. State each node, number and value of the sentences with `Caption.stating` or `Caption.about`.
   They form the caption's `Meaning`, which `tests/system/truth/screens/test_pictures_are_true.py`
   compares with the simulator's packets and disks.
4. Add the rule to `_RULES`.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from cluster.observe.details.key_copies import KeyCopies
from cluster.observe.view.key_operation import KeyOperation
from cluster.observe.view.model import ClusterView
from tui.explain.caption import (
    clocks,
    corruption,
    deletes,
    faults,
    hot_key,
    masters,
    merges,
    requests,
    values,
)
from tui.explain.caption.drawn import DrawnOperation
from tui.explain.caption.moment import Caption, Moment, observe_moment

_RULES: Final[tuple[Callable[[Moment], Caption | None], ...]] = (
    faults.no_running_node,
    faults.forming,
    corruption.every_record,
    values.stale_read,
    values.lost_key,
    values.discarded_write,
    deletes.lost_delete,
    values.lost_write,
    requests.interrupted,
    values.unconfirmed_write,
    masters.several_masters,
    corruption.followed_record,
    masters.no_master,
    masters.split,
    values.refused_write,
    requests.failed,
    requests.read_repair,
    requests.delayed_write,
    deletes.deleted_value,
    deletes.concurrent_write,
    deletes.purge,
    requests.hinted,
    values.waiting_write,
    deletes.blocked_purge,
    merges.concurrent_updates,
    values.conflict,
    values.unreachable_value,
    values.siblings,
    faults.split,
    faults.packet_loss,
    values.hint,
    values.missing_copy,
    faults.suspected_node,
    corruption.other_record,
    merges.replaced_typed_value,
    clocks.wrong_timestamp,
    faults.host_fault,
    faults.failing_disk,
    faults.draining_node,
    faults.moving_partitions,
    requests.unobserved,
    masters.failed_follower,
    faults.failed_node,
    faults.cut_link,
    faults.slow_node,
    hot_key.busy_replicas,
    deletes.tombstone,
    requests.forwarded,
    faults.joining_node,
    faults.lost_data,
    merges.typed_value,
    masters.healthy,
)


def explain_moment(
    view: ClusterView,
    now: int,
    copies: KeyCopies,
    stale_read: KeyOperation | None = None,
    drawn: DrawnOperation | None = None,
) -> Caption:
    """Return the caption for the most notable thing about a cluster and its followed key."""
    moment = observe_moment(view, now, copies, stale_read, drawn)
    for rule in _RULES:
        if (caption := rule(moment)) is not None:
            return caption
    return values.quorum(moment)
