"""The advice about writes that a cluster with a master is about to discard, or has discarded.

When two `failover` masters meet, the one whose name sorts first stays (`cluster.node.masters.failover`).
Healing a split, or resuming a paused master, therefore loses the other master's writes.
"""

from __future__ import annotations

from collections.abc import Iterator

from cluster.observe.health.absences import address_takers
from cluster.observe.health.advice_step import AdviceStep, Case
from cluster.observe.health.statements import sorted_nodes
from cluster.observe.state.assessment import Assessment
from cluster.observe.state.masters import followers
from cluster.observe.state.nodes.diagnoses import ABSENT
from cluster.observe.wording.commands import accept_loss_command, address_of, own_command
from cluster.util.grammar import joined
from cluster.values.members import NodeId


def discard_advice(case: Case) -> Iterator[AdviceStep]:
    """Yield the warnings that must precede a repair, and the step that follows a loss."""
    assessment = case.assessment
    if assessment.architecture == "failover":
        yield from _repair_warnings(assessment)
    if any(alarm.code == "writes-discarded" for alarm in case.alarms):
        parts = [
            "The discarded writes can't be recovered from the cluster. Have the clients repeat those "
            "that the values still lack.",
            "Repair a counter, set or map with updates, because a PUT turns it into a plain value.",
            f"Then run {accept_loss_command(assessment)}.",
        ]
        if assessment.architecture == "majority":
            parts.insert(0, "A voter might have started from an older copy without --restored.")
        yield AdviceStep.of_parts(parts)


def _repair_warnings(assessment: Assessment) -> Iterator[AdviceStep]:
    if len(assessment.masters) > 1:
        yield _several_masters_warning(assessment)
    elif assessment.is_split:
        yield AdviceStep(
            "Before you heal the network, stop the clients that write. Each side chooses a master, "
            "and the writes of all but one will be discarded.",
            at_risk=list(assessment.view.nodes),
        )
    yield from _absent_master_warnings(assessment)


def _several_masters_warning(assessment: Assessment) -> AdviceStep:
    winner, *others = sorted(assessment.masters)
    losers: list[NodeId] = []
    for master in others:
        losers += [master, *followers(assessment.view, assessment.now, master)]
        if (side := assessment.side_of(master)) and winner not in side.nodes:
            losers += side.nodes
    names = joined(sorted_nodes(losers), len(losers))
    if assessment.view.nodes[winner].new_disks or assessment.view.nodes[winner].lost_partitions:
        # A master that started without the data merges that of its followers.
        text = "Healing the network can discard acknowledged writes. First stop all clients."
        return AdviceStep(text, at_risk=list(assessment.view.nodes))
    stop = (
        f"Healing the network discards the writes made through {names} since the split, because "
        f"{winner} stays master. First stop the clients of {names}, or send them to {winner}."
    )
    read = f"Before you heal, read the keys that you need from {others[0]}."
    parts = [stop, f"{read} {_key_list(assessment, others[0])} lists them."]
    return AdviceStep.of_parts(parts, (" ".join(parts), f"{stop} {read}"), at_risk=losers)


def possible_rivals(assessment: Assessment) -> list[NodeId]:
    """Return the absent members that might be running, unless another member has their address."""
    taken = address_takers(assessment)
    return [name for name in assessment.nodes_with(*ABSENT) if name not in taken]


def _absent_master_warnings(assessment: Assessment) -> Iterator[AdviceStep]:
    """Warn about the dead members that might be running, with a master of their own."""
    absent = possible_rivals(assessment)
    present = sorted_nodes(name for side in assessment.sides for name in side.nodes)
    if set(absent).isdisjoint(assessment.down) or not present:
        return
    master = min(assessment.masters or present)
    if rivals := [name for name in absent if name < master]:
        stop = (
            f"If {' or '.join(rivals)} is only paused or cut off, it can return as a second master "
            f"and discard the writes made through {joined(present)}. To keep those writes instead "
            "of its own, stop that node with kill -9."
        )
        yield AdviceStep(f"{stop} Restart it when it can reach {master}.", at_risk=present)
    if others := [name for name in absent if name > master]:
        key_list = _key_list(assessment, others[0])
        text = (
            f"If {' or '.join(others)} is only cut off, it can be a second master. Healing the "
            f"network then discards the writes made through {joined(absent)}, so first stop the "
            f"clients there, and read the keys that you need. On that side, {key_list} lists them."
        )
        short = (
            f"A second master might serve {joined(absent)}. Healing the network would discard its "
            "writes, so first read them."
        )
        shorter = (text, f"{short} {key_list} lists its keys.", short)
        yield AdviceStep(text, shorter, at_risk=absent)


def _key_list(assessment: Assessment, name: NodeId) -> str:
    return own_command("kv", "list", "--here", "--at", address_of(assessment.view, name))
