"""Checks for a network split, and reports which requests each side can serve."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial
from itertools import chain
from typing import Final

from cluster.observe.health.advice_step import AdviceStep, Case
from cluster.observe.health.incidents import split_sides_text
from cluster.observe.health.problems.clients import client_effect
from cluster.observe.health.problems.masters import term_suffix
from cluster.observe.health.problems.nodes.absent_nodes import cut_off_nodes, member_state_text
from cluster.observe.health.problems.nodes.slow_nodes import STALL_CAUSES, reports_stalls
from cluster.observe.health.rule import Rule, family
from cluster.observe.health.secrets import find_secret_mismatch, lone_node_secret_mismatch
from cluster.observe.health.statements import info_finding, sorted_nodes
from cluster.observe.health.symptoms import Symptom
from cluster.observe.state.assessment import Assessment, Side
from cluster.observe.state.incident_accounts import incident_accounts
from cluster.observe.state.nodes.agreement import MemberViews, NodeGroups
from cluster.observe.state.nodes.forgotten import ForgetConflict, find_forget_conflict
from cluster.observe.state.system import down_since_first_poll, engine_info
from cluster.observe.view.model import ClusterView
from cluster.observe.wording.commands import gossip_ports_text, heal_command
from cluster.observe.wording.external_systems import (
    JOIN_DATA,
    diverged_data_findings,
    reconnect_conditions_and_actions,
    unconnected_nodes_text,
)
from cluster.util.grammar import capitalized, counted, join_spaced, joined, with_verb
from cluster.util.quantities import duration
from cluster.values.members import MemberState, NodeId
from cluster.values.observer.findings import Finding

NAMED_MAX: Final = 60
"""Maximum width in columns of the node names that describe a split. Longer names are abbreviated to
their distinguishing parts.
"""
_SHORT_SPLIT_MAX: Final = 60
"""Columns that an 80-column dashboard has for the verdict during a split."""


def check_split(assessment: Assessment) -> Iterator[Finding]:
    """Report the sides of a split. The alarm is raised once the sides consider each other dead, or
    at once if an injected fault proves the split.
    """
    view, now, membership = assessment.view, assessment.now, assessment.membership
    if mismatch := find_secret_mismatch(view, membership, now):
        yield mismatch
        return
    if membership.sides:
        yield _split_alarm(membership.group_members)
    elif impact := unconnected_nodes_text(view, membership.observers):
        yield Finding("unconnected", impact, nodes=membership.observers, subcode="no-peers")
    elif notice := lone_node_secret_mismatch(view, now):
        yield notice
    if not assessment.is_split:
        return
    groups = tuple(side.nodes for side in assessment.sides)
    age = _split_age(view, now, groups)
    if not _is_detected(membership):
        subcode = "split"
        if membership.split.is_injected:
            subcode = "cut-off"
            yield _split_alarm(groups)
        text = short = split_sides_text(groups)
        if age:
            text += f" ({age})"
        yield info_finding("several-failed", text, short, subcode=subcode, nodes=chain(*groups))
        has_quorum = any(side.service != "no-quorum" for side in assessment.sides)
        if assessment.architecture == "majority" and not has_quorum:
            yield from split_service_findings(assessment)
        return
    yield split_sides_finding(view, groups, age)
    if not assessment.is_external:
        yield from split_service_findings(assessment)


def _is_detected(membership: MemberViews) -> bool:
    """Return whether one side has declared another dead. A lone node might not do the same."""
    if membership.sides:
        return True
    for name, *others in membership.network_groups:
        is_accused = not others and name in membership.suspicions
        if is_accused and membership.majority_state(name) is MemberState.DEAD:
            return True
    return False


def _split_alarm(sides: NodeGroups) -> Finding:
    """Return an alarm that names the nodes outside the largest side, or all nodes in a tie."""
    largest, *others = sorted(sides, key=len, reverse=True)
    if len(largest) > len(others[0]):
        minority = tuple(chain(*others))
        impact = f"{joined(minority, len(minority))} cannot reach the other nodes"
        return Finding("split", impact, nodes=minority, subcode="minority")
    impact = f"the sides {' | '.join(map(' '.join, sides))} cannot reach each other"
    return Finding("split", impact, nodes=tuple(chain(*sides)), subcode="even")


def _split_age(view: ClusterView, now: int, groups: NodeGroups) -> str:
    """Return the age of the earliest unresolved failure among the nodes of a split, or "" if unknown."""
    members = set(chain(*groups))
    failures = [
        each
        for each in incident_accounts(view, now)
        if not each.ended and (each.sides or each.subject in members)
    ]
    if not failures:
        return ""
    # Nodes that are still unreachable take precedence over nodes that are rejoining.
    first = min(failures, key=lambda each: (bool(each.stage("back").began), each.began))
    if not first.began or down_since_first_poll(view, first):
        return ""
    return duration(now - first.began)


def split_sides_finding(view: ClusterView, groups: NodeGroups, age: str) -> Finding:
    state = f"has been split for {age}" if age else "is split"
    sides = " | ".join(join_spaced(group, 8) for group in groups)
    if len(sides) > NAMED_MAX:  # Long names are counted, not abbreviated.
        sides = " | ".join(join_spaced(group, 1) for group in groups)
    short = split_sides_text(groups)
    if len(short) > _SHORT_SPLIT_MAX:
        short = f"The cluster is split into {len(groups)} sides"
    detail = ""
    if engine_info(view) is not None and sum(map(len, groups)) == len(view.nodes):
        detail = "although every node responds to polls"
    return info_finding(
        "split-sides", f"The cluster {state}: {sides}", short, nodes=chain(*groups), detail=detail
    )


def split_service_findings(assessment: Assessment) -> Iterator[Finding]:
    """State the effect on clients, with the reason why a side rejects requests."""
    effect = client_effect(assessment)
    rejecting = [side for side in assessment.sides if side.service != "writes"]
    nodes = sorted_nodes(name for side in rejecting for name in side.nodes)
    if rejecting and effect.fails:
        subcode, reason = _reason_for_rejections(assessment, rejecting, nodes)
        text = f"{effect.short}: {reason}"
        yield info_finding("split-service", text, effect.short, subcode=subcode, nodes=nodes)
    if assessment.architecture == "masterless":
        if effect.writing and len(effect.writing) == len(effect.outcomes):
            yield info_finding("split-service", effect.text, effect.short, subcode="all-write")
        yield from _partial_read_findings(assessment)
        yield info_finding("no-arbiter", "No side takes precedence over another")
    for side in assessment.sides:
        if side.service == "writes" and side.master is not None:
            yield _side_master_finding(assessment, side, side.master)


def _reason_for_rejections(
    assessment: Assessment, sides: list[Side], nodes: tuple[NodeId, ...]
) -> tuple[str, str]:
    """Return the subcode and the reason for the sides that accept no writes."""
    lacks_quorum = all(side.service == "no-quorum" for side in sides)
    missing = f"a quorum of {assessment.write_quorum}" if lacks_quorum else "a master"
    is_total = len(sides) == len(assessment.sides)
    reason = (
        f"no side has {missing}" if is_total else f"{with_verb(nodes, 'lacks', 'lack')} {missing}"
    )
    if assessment.architecture == "masterless":
        return "no-quorum", reason
    if is_total:
        return "none-serves", reason
    if assessment.architecture == "primary" and assessment.unreadable - assessment.started_empty:
        return "workers-unreachable", f"{assessment.masters[0]} cannot reach all workers"
    if assessment.has_fixed_master:
        return "master-unreachable", reason
    return "no-majority" if lacks_quorum else "no-master", reason


def _partial_read_findings(assessment: Assessment) -> Iterator[Finding]:
    """Report each side that accepts writes, but lacks the earlier data of some partitions."""
    for side in assessment.sides:
        missing = side.holders.count(())
        if side.service == "writes" and missing:
            text = f"{with_verb(side.nodes, 'has', 'have')} no replica of {counted(missing, 'partition')}"
            yield info_finding("split-service", text, subcode="partial-reads", nodes=side.nodes)


def _side_master_finding(assessment: Assessment, side: Side, master: NodeId) -> Finding:
    led = [name for name in side.nodes if name != master]
    text = f"{master} has no followers"
    if led:
        text = f"{master} leads {joined(led, 8)}"
    return info_finding(
        "master-leads", text + term_suffix(assessment.view, master), nodes=[master, *led]
    )


def check_split_remedies(assessment: Assessment) -> Iterator[Finding]:
    """Report the steps that rejoin the nodes or the databases of an external system."""
    view = assessment.view
    if assessment.membership.sides:
        for condition, action in reconnect_conditions_and_actions(view):
            yield info_finding(
                "remedy", f"{capitalized(condition)}: {action}", subcode="join-nodes"
            )
    for finding in diverged_data_findings(view):
        text = f"{capitalized(JOIN_DATA)}: {finding.detail}"
        yield info_finding("remedy", text, subcode="join-data", nodes=finding.nodes)


IF_MISTAKEN: Final = 'If `forget` was a mistake, see "Recover a forgotten majority" in the manual.'


def network_advice(case: Case) -> Iterator[AdviceStep]:
    """Yield the steps for running nodes that can't reach each other."""
    if not case.allows_usual_repairs:
        return
    assessment = case.assessment
    view, now = assessment.view, assessment.now
    if conflict := find_forget_conflict(view, now):
        has_master = assessment.architecture != "masterless"
        yield from _forget_conflict_advice(conflict, has_master=has_master)
        return
    separated, symptom = _separated_nodes(case), ""  # The verdict already reports a split.
    if cut_off := cut_off_nodes(case):
        separated, symptom = cut_off, f"{member_state_text('cut-off', cut_off)}. "
    if separated:
        step = _split_advice(view, now, separated, symptom)
        yield step._replace(action="check-network", nodes=separated)


def secret_advice(case: Case) -> Iterator[AdviceStep]:
    if any(finding.nodes for finding in case.findings):
        location = "The secret is in the file given by `--secret-file`."
        yield AdviceStep(f"{location} A node reloads the file when it changes.", (location,))


def lone_node_advice(case: Case) -> Iterator[AdviceStep]:
    """Yield the step for a node that can't serve its clients without further members."""
    view = case.assessment.view
    if len(view.nodes) != 1 or not case.alarms:
        return
    if view.forgotten:
        step = "The other members were forgotten, so start a new node with --join."
        yield AdviceStep.of_parts([step, IF_MISTAKEN], (step,))
        return
    (name,) = view.nodes
    parts = [
        f"If {name} should have joined other nodes, check --join and --cluster.",
        "If those options are correct, check that the gossip ports are open for both TCP and UDP.",
        f"If {name} has no other nodes to join, start another node with --join.",
    ]
    yield AdviceStep.of_parts(parts, (parts[0],))


def _separated_nodes(case: Case) -> list[NodeId]:
    """Return the nodes that aren't on the largest side of a split, unless they are misconfigured."""
    sides = sorted((side.nodes for side in case.assessment.sides), key=len, reverse=True)
    return [n for n in chain(*sides[1:], case.assessment.unjoined) if n not in case.misconfigured]


def _forget_conflict_advice(conflict: ForgetConflict, *, has_master: bool) -> Iterator[AdviceStep]:
    """Yield the steps for running nodes that a peer has forgotten. One group must start empty."""
    forgetters = joined(conflict.forgetters, len(conflict.forgetters))
    rejected = joined(conflict.rejected, len(conflict.rejected))
    verb = "has" if len(conflict.forgetters) == 1 else "have"
    cause = f"{forgetters} {verb} forgotten {rejected}"
    if conflict.overruling and not has_master:
        yield AdviceStep(f"{cause}, so the split can't heal.")
        parts = [
            f"Copy the keys that only {forgetters} {verb} to {conflict.overruling[0]}.",
            f"Once those keys are copied, restart {forgetters} with an empty data directory, and "
            'keep the old one. The steps are under "Recover a forgotten majority" in the manual.',
        ]
    else:
        yield AdviceStep(f"{cause}, which can't rejoin with the old data, and might exit.")
        target = conflict.forgetters[0]
        parts = [
            f"Move the clients of {rejected} to {target}.",
            f"Repeat the recent writes of those clients on {target}.",
            f"Copy the older keys that are missing on {target}, unless a client deleted them.",
            f"Once {target} has those writes and keys, restart {rejected} with a new, empty data "
            "directory, and keep the old one.",
            IF_MISTAKEN,
        ]
    yield AdviceStep.of_parts(parts, is_destructive=True)


def _split_advice(
    view: ClusterView, now: int, cut_off: Sequence[NodeId], symptom: str
) -> AdviceStep:
    """Return the likely causes of a split that no check explains, each with a way to check it.

    `symptom` is a sentence with a trailing space, or an empty string.
    """
    if command := heal_command(view, now):
        return AdviceStep(
            f"{symptom}Injected faults are the likely cause. To end them, run {command}.",
            (f"To end the injected faults, run {command}.", f"Run {command}."),
        )
    steady = [name for name in cut_off if not reports_stalls(view.nodes[name])]
    if not steady:
        longest = duration(max(view.nodes[name].recent.longest_lag_us for name in cut_off))
        step = f"{joined(cut_off)} stalled for up to {longest}: check for {STALL_CAUSES}."
        return AdviceStep(f"{symptom}{step}", (step,))
    addresses = ", ".join(view.nodes[name].gossip for name in steady)
    test = f"TCP and UDP to {addresses} from another node"
    firewall = f"a firewall on {gossip_ports_text(view, steady)}"
    return AdviceStep.of_parts(
        [
            f"{symptom}A likely cause is {firewall} or a broken route, so test {test}.",
            "To rule out a wrong gossip address, compare it with the node's real address.",
            "To rule out a different secret, compare the files of --secret-file.",
        ],
        (
            f"Test {test}. Check the firewall, routes, gossip addresses and --secret-file.",
            f"Test {test}. Check the firewall.",
            "Check the firewall, routes, gossip addresses and secret.",
        ),
    )


_alarm = family(check_split, "critical", advice=(network_advice,))
_notice = family(check_split, "info")
_sides = partial(
    _notice,
    explains=Symptom.ABSENCE | Symptom.DISAGREEMENT,
    tone="bad",
    dashboard="short",
    part="cause",
    advice=(network_advice,),
)

RULES: Final = (
    _alarm(
        "split/secrets-differ",
        "Some nodes have a different cluster secret.",
        explains=Symptom.LOST_CONTACT | Symptom.STARTUP | Symptom.NO_MASTER | Symptom.REPLICA_COUNT,
        replaces=("master-missing", "node-returning"),
        state="NETWORK SPLIT",
        advice=(secret_advice,),
    ),
    _alarm(
        "split/minority", "The listed nodes can't reach the largest side.", state="NETWORK SPLIT"
    ),
    _alarm("split/even", "The two largest sides have the same size.", state="NETWORK SPLIT"),
    _notice(
        "split-service/none-serves",
        "No side can serve requests.",
        explains=Symptom.NO_MASTER | Symptom.NO_MAJORITY,
        replaces=("master-missing/electing",),
        tone="bad",
        part="effect",
    ),
    _notice(
        "split-service",
        "The finding reports which sides of a network split can accept writes.",
        dashboard="short",
        explains=Symptom.NO_MASTER,
        replaces=("master-missing/unknown-to-some",),
        tone="bad",
        shown="always",
        screen="members",
        subcodes={
            "no-quorum": "The listed nodes can't reach the default write quorum.",
            "no-majority": "The listed nodes can't reach a majority of the voters.",
            "no-master": "The listed nodes have not chosen a master yet.",
            "workers-unreachable": "The master of a `primary` cluster can't reach all its workers.",
            "master-unreachable": "The listed nodes can't reach the fixed master.",
        },
        part="effect",
    ),
    _notice("master-leads", "The finding names a master and its followers.", screen="members"),
    _sides(
        "split-sides",
        "The network is split, and the finding lists the nodes on each side.",
        explains=Symptom.ABSENCE | Symptom.DISAGREEMENT | Symptom.REPLICA_COUNT,
        replaces=("split/minority", "split/even"),
        state="NETWORK SPLIT",
        screen="members",
        shortest="The network is split",
    ),
    _sides(
        "several-failed/cut-off",
        "An injected fault has split the network, and the sides have not declared each other dead"
        " yet.",
        replaces=("split/minority", "split/even", "replica-layout"),
        state="NETWORK SPLIT",
    ),
    _sides(
        "several-failed/split",
        "Groups of running nodes suspect each other, because of a split or a slow link.",
        replaces=("replica-layout",),
        state="DEGRADED",
    ),
    _notice(
        "split-service/all-write",
        "Every side accepts writes.",
        part="effect",
        explains=Symptom.SERVED | Symptom.READS_IMPAIRED,
    ),
    _notice(
        "secrets-differ",
        "Two nodes have different cluster secrets.",
        explains=Symptom.STARTUP | Symptom.REPLICA_COUNT,
        replaces=("lone-node",),
        tone="warn",
        shown="always",
    ),
    _alarm(
        "unconnected/no-peers",
        "Several nodes respond, but none of them lists a peer.",
        explains=Symptom.DISAGREEMENT | Symptom.STARTUP,
        tone="warn",
    ),
    _notice(
        "split-service/partial-reads",
        "The listed nodes accept writes, but can't read the earlier data of some partitions.",
        shown="always",
    ),
    _notice(
        "no-arbiter",
        "The network is split, and the architecture has no master that would choose a side.",
        dashboard="omitted",
    ),
    Rule(
        "remedy",
        check_split_remedies,
        "info",
        "The finding suggests a step that an operator can take.",
        shown="always",
        subcodes={
            "join-nodes": "The step reconnects the sides of a split.",
            "join-data": "The step merges databases that have diverged.",
        },
        repeats_step_of="data-diverges",
    ),
)
