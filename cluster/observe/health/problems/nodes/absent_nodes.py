"""Members that are suspect, dead or stopped, and the steps that bring them back or replace them."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from cluster.client.network.routing import silence_causes
from cluster.observe.health.absences import (
    absences_text,
    address_takers,
    down_or_unreachable,
    known_absence,
)
from cluster.observe.health.advice_step import AdviceStep, Case
from cluster.observe.health.problems.nodes.unread_nodes import nodes_with_failing_api
from cluster.observe.health.problems.storage.discards import possible_rivals
from cluster.observe.health.problems.voters import departed_voters
from cluster.observe.health.rule import family
from cluster.observe.health.statements import sorted_nodes
from cluster.observe.health.symptoms import Symptom
from cluster.observe.state.assessment import Assessment
from cluster.observe.state.data.coverage import has_left
from cluster.observe.state.masters import fixed_master
from cluster.observe.state.nodes.agreement import (
    member_agreement,
)
from cluster.observe.state.nodes.diagnoses import ABSENT, passing_suspects
from cluster.observe.state.nodes.keepers import (
    drained_members,
    nodes_with_corrupt_records,
    possible_holders,
)
from cluster.observe.state.nodes.liveness import (
    announced_stops,
    are_running,
    are_stopped,
    has_exited,
    liveness,
)
from cluster.observe.state.nodes.node_states import node_state, node_states
from cluster.observe.state.nodes.removal import will_be_removed
from cluster.observe.state.nodes.service import is_waiting_to_join
from cluster.observe.state.system import (
    LINKS_MISSING,
    is_inspected,
    is_locally_managed,
    nodes_reported_by_adapter,
)
from cluster.observe.view.hang_step import with_hang_step
from cluster.observe.view.model import DEMO_LAUNCHERS, ClusterView, Launcher, NodeView
from cluster.observe.view.ring_shares import format_ring_share
from cluster.observe.wording.commands import (
    PLACEHOLDER,
    majority_address,
    own_command,
    resume_command,
)
from cluster.protocol.membership.founders import permanent_member_error
from cluster.runtime.http_api.http_client import REFUSES
from cluster.util.grammar import joined, singular_or_plural, with_verb
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding

UNHEALTHY_STATES: Final = frozenset(
    ("refusing", "suspect", "dead", "removed", "gone", "paused", "silent")
)
"""States of a member that is unhealthy but has not left the cluster."""


def check_member_states(assessment: Assessment) -> Iterator[Finding]:
    """Report the absent members, with one alarm for each state."""
    for state, names in unhealthy_nodes_by_state(assessment.view, assessment.now).items():
        if state != "refusing":  # That member is present, and `check_disks` reports it.
            yield member_state_alarm(assessment, state, names)


def member_state_alarm(assessment: Assessment, state: str, names: list[NodeId]) -> Finding:
    view, now = assessment.view, assessment.now
    impact = member_state_text(state, names)
    summary = short = member_state_text(state, names, max_names=5)
    states = {name: node_state(view, name, now) for name in names}
    labels = {n: silence_causes() if s.hung else s.label for n, s in states.items()}
    might_run = any(s.diagnosis in ABSENT for s in states.values())
    has_other_label = any(s.headline != s.word and s.word != "gone" for s in states.values())
    if state == "removed" and not assessment.is_external:
        # The node is still a member, whereas "is removed" would suggest `forget`.
        labels |= {name: "down" for name, s in states.items() if s.headline == "removed"}
        impact = absences_text(view, now, labels)
    if state == "cut-off":
        short = absences_text(view, now, labels)
    elif has_other_label or (might_run and state == "dead"):
        impact = summary = short = absences_text(view, now, labels)
    elif might_run or any(known_absence(view, name) for name in names):
        summary = short = absences_text(view, now, labels)
    elif state == "removed":
        summary = short = (
            f"{with_verb(names, 'is', 'are')} still {down_or_unreachable(view, now, names)}"
        )
    alarm = Finding(
        "member-away",
        impact,
        nodes=tuple(names),
        subcode=state,
        summary=summary,
        short=short,
    )
    return _with_next_step(assessment, alarm)


def _with_next_step(assessment: Assessment, alarm: Finding) -> Finding:
    """Add the step that brings back the absent members of an external system."""
    view = assessment.view
    if is_locally_managed(view):
        stopped = [n for n in alarm.nodes if liveness(view, n, assessment.now) == "stopped"]
        exited = [name for name in stopped if has_exited(view, name, assessment.now)]
        paused = [name for name in stopped if name not in exited]
        steps: list[str] = []
        for verb, names in (("resume", paused), ("start", exited)):
            if names:
                steps.append(f"{verb} {joined(names)}")
        return alarm.with_steps(steps)
    if alarm.subcode != "dead" or not assessment.is_external:
        return alarm
    diagnosed = [finding for finding in view.adapter_findings if finding.alarm]
    named = {name for finding in diagnosed for name in (*finding.nodes, *finding.also_down)}
    hung = [n for n in alarm.nodes if n not in named and node_state(view, n, assessment.now).hung]
    if not diagnosed and (silent := [name for name in alarm.nodes if name not in hung]):
        # A stopped process, a paused one and a blocked link look alike from here.
        first_step = f"check the process and the log of {joined(silent)}"
        steps = [first_step, "if the process is running, test the connection from a peer"]
        alarm = replace(alarm.with_steps(steps), first_step=first_step)
    return with_hang_step(alarm, hung) if hung else alarm


def member_state_text(state: str, names: list[NodeId], max_names: int | None = None) -> str:
    """Describe members that share an unhealthy state, without a final period."""
    max_names = max_names or len(names)
    subject = with_verb(names, "is", "are", max_names)
    if state == "cut-off":
        pronoun = singular_or_plural(names, "it", "them")
        return f"{subject} running, but the other nodes cannot reach {pronoun}"
    if state == "gone":
        return f"{subject} down"
    return f"{subject} {state}"


def unhealthy_nodes_by_state(view: ClusterView, now: int) -> dict[str, list[NodeId]]:
    """Group the unhealthy members by their state: "cut-off" or one of `UNHEALTHY_STATES`."""
    membership = member_agreement(view, now)
    explained = nodes_reported_by_adapter(view, "member-away")
    explained.update(nodes_with_failing_api(view, membership))
    # These nodes respond to polls, and only a connection between them is missing.
    explained |= nodes_reported_by_adapter(view, LINKS_MISSING).intersection(membership.observers)
    passing = passing_suspects(view, now)
    by_state: dict[str, list[NodeId]] = {}
    for name, state in node_states(view, now).items():
        if state.word not in UNHEALTHY_STATES:
            continue
        if state.word in ("silent", "dead") and name in explained:
            continue
        if state.word == "suspect" and not state.cut_off and name in passing:
            continue
        by_state.setdefault("cut-off" if state.cut_off else state.word, []).append(name)
    return by_state


def keeper_advice(case: Case) -> list[AdviceStep]:
    """Return the step that brings back the nodes that might have the only copies of keys."""
    assessment = case.assessment
    view, taken = assessment.view, address_takers(assessment)
    keepers = tuple(name for name in assessment.keepers if name not in taken)
    if not keepers or case.has_other_cluster:
        return []
    if view.launcher and view.nodes.keys() >= set(keepers):
        return list(_restart_advice(assessment, keepers))
    if are_running(view, keepers, assessment.now):
        text = f"Check the network between {joined(keepers, len(keepers))} and the other nodes."
        return [AdviceStep(text, action="check-network", nodes=keepers)]
    directory = singular_or_plural(keepers, "its data directory", "their data directories")
    start = f"Start {joined(keepers, len(keepers))} with {directory}."
    text = start
    if not are_stopped(view, keepers, assessment.now):
        text += " If a node is already running, check its log and the network."
    shorter = (text, start, f"Start {joined(keepers)}.")
    return [AdviceStep(text, shorter, action="restart", nodes=keepers)]


def absence_advice(case: Case) -> Iterator[AdviceStep]:
    """Yield advice on restoring the unavailable nodes, or on removing them permanently."""
    assessment = case.assessment
    taken = {} if case.has_other_cluster else address_takers(assessment)
    for name, taker in taken.items():
        step = f"To bring {name} back, start it with the same data directory at a new address"
        text = f"{step}, because {taker} now uses its old one."
        yield AdviceStep(text, action="move", nodes=[name])
    if not case.allows_usual_repairs:
        return
    view, keepers = assessment.view, assessment.keepers  # `keeper_advice` has their first step.
    states, reporting = node_states(view, assessment.now), assessment.membership.observers
    if hung := [name for name, state in states.items() if state.hung]:
        check = f"{with_verb(hung, 'is', 'are', len(hung))} {silence_causes()}: check the host."
        resume = f"Resume a paused process with {resume_command(view, hung)}."
        shorter = (
            f"Check {_with_addresses(view, hung)}. {resume}",
            f"Check {joined(hung)}. {resume}",
        )
        yield AdviceStep.of_parts([check, resume], shorter, "resume", hung)
    if killed := [name for name in killed_in_demo(assessment) if name not in keepers]:
        yield _restart_step(assessment, killed, view.launcher)
    explained = case.misconfigured.union(killed)
    unexplained = {name: state for name, state in states.items() if name not in explained}
    suspects = [n for n, s in unexplained.items() if s.word == "suspect" and n not in reporting]
    suspects = [name for name in suspects if name not in keepers]
    # On the launcher's machine, an exit would have closed the node's port.
    silent = [n for n in suspects if states[n].diagnosis == "silent" and not view.launcher]
    exited = [name for name in suspects if _restart_command(assessment, name)]
    if others := [name for name in suspects if name not in (*silent, *exited)]:
        parts = [
            f"Check {joined(others, len(others))} with ps, and restart a process that has exited.",
            f"If a process is paused, resume it with {resume_command(view, others)}.",
            "If a process is running, test the network.",
        ]
        shorter = (f"Check {joined(others)} with ps. {parts[-1]}",)
        yield AdviceStep.of_parts(parts, shorter, "check-host", others)
    down = [name for name, state in unexplained.items() if state.word in ("dead", "removed")]
    lost = [name for name in down if not states[name].is_separated and name not in hung]
    is_already_emptied = case.emptied.issuperset(lost)
    to_restart = set(silent + exited + lost).difference(keepers, taken)
    to_restart.update(_irremovable_leavers(assessment))
    yield from _restart_advice(assessment, sorted_nodes(to_restart))
    # A node that has announced its stop, or that keeps restarting, still has its host and its disk.
    returning = announced_stops(view).union(case.crashing)
    lost = [name for name in lost if name not in returning]
    lost += [name for name in keepers if name in states and states[name].word == "left"]
    if not lost:
        return
    if assessment.architecture != "masterless":
        yield from _replacement_advice_with_master(assessment, lost)
        return
    # A member that has taken a lost node's address has replaced it.
    if not is_already_emptied and (replaceable := [name for name in lost if name not in taken]):
        yield _empty_start_advice(assessment, replaceable)
    yield _forget_advice(assessment, sorted_nodes(lost))


def cut_off_nodes(case: Case) -> list[NodeId]:
    states = node_states(case.assessment.view, case.assessment.now)
    return [n for n, state in states.items() if state.is_separated and n not in case.misconfigured]


def _irremovable_leavers(assessment: Assessment) -> Sequence[NodeId]:
    """Return the nodes that have left, although no other node can take over their role."""
    view, membership = assessment.view, assessment.membership
    if not assessment.has_fixed_master:
        return departed_voters(view, membership)
    master = view.nodes.get(fixed_master(view))
    if master is not None and has_left(master, membership):
        return [master.name]
    return []


def killed_in_demo(assessment: Assessment) -> list[NodeId]:
    """Return the nodes of the user's own demo or talk whose processes have exited."""
    view = assessment.view
    if view.launcher not in DEMO_LAUNCHERS:
        return []
    stopped = assessment.nodes_with("stopped")
    return [name for name in stopped if view.nodes[name].http_failure == REFUSES]


def _added_nodes(assessment: Assessment, names: Sequence[NodeId]) -> list[NodeId]:
    """Return those of the nodes that a cluster with a master can forget."""
    for node in assessment.live_nodes:
        if node.founders:
            kind, founders = node.architecture, node.founders
            return [name for name in names if not permanent_member_error(kind, founders, name)]
    return []


def _with_addresses(view: ClusterView, names: Sequence[NodeId]) -> str:
    """List nodes with their gossip addresses, as in "n3 (gossip address 10.0.0.3:7400)"."""
    labels: list[NodeId] = []
    for name in names:
        address = view.nodes[name].gossip
        labels.append(NodeId(f"{name} (gossip address {address})") if address else name)
    return joined(labels, len(labels))


def _restart_advice(assessment: Assessment, lost: Sequence[NodeId]) -> Iterator[AdviceStep]:
    view = assessment.view
    if _might_be_lone_rival(assessment, lost):
        yield _rival_restart_step(assessment, lost[0])
        return
    # The last report of a vanished host still counts for some seconds, and proves no stopped process.
    fading = assessment.membership.observers if is_inspected(view) and not view.launcher else ()
    if silent := [n for n in lost if assessment.diagnoses[n] == "silent" or n in fading]:
        have = singular_or_plural(silent, "has", "have")
        restart = f"restart {singular_or_plural(silent, 'it', 'each')} with the same data directory"
        check = "Otherwise, check the host and the network."
        text = f"If {_with_addresses(view, silent)} {have} stopped, {restart}. {check}"
        shorter = (text, f"If {joined(silent)} {have} stopped, {restart}. {check}")
        yield AdviceStep(text, shorter, action="check-host", nodes=silent)
    others = [name for name in lost if name not in silent]
    if exited := [name for name in others if _restart_command(assessment, name)]:
        command, names = _restart_command(assessment, exited[0]), _exited_nodes_of_up(assessment)
        text = f"To bring {joined(names, len(names))} back, run `{command}`. That signal only requests a restart."
        yield AdviceStep(text, action="restart", nodes=exited)
    if others := [name for name in others if name not in exited]:
        has_joined_by_hand = view.restart_commands and view.restart_commands.keys().isdisjoint(
            others
        )
        yield _restart_step(assessment, others, "" if has_joined_by_hand else view.launcher)


def _might_be_lone_rival(assessment: Assessment, lost: Sequence[NodeId]) -> bool:
    """Return whether the only fault of a `failover` cluster is a node that might be a second master."""
    if assessment.architecture != "failover" or assessment.view.launcher or assessment.is_split:
        return False
    is_alone = len(lost) == 1 and len(assessment.masters) == 1
    return is_alone and list(lost) == list(assessment.down) == possible_rivals(assessment)


def _rival_restart_step(assessment: Assessment, name: NodeId) -> AdviceStep:
    (master,) = assessment.masters
    condition = f"has stopped and its host can reach {master}"
    step = (
        "restart it with the same data directory. A second master might run there instead, so "
        "another repair can discard writes."
    )
    text = f"If {_with_addresses(assessment.view, [name])} {condition}, {step}"
    shorter = (text, f"If {name} {condition}, {step}")
    at_risk = sorted_nodes(assessment.membership.observers) if name < master else [name]
    return AdviceStep(
        text, shorter, action="restart", nodes=[name], at_risk=at_risk, precedes_warnings=True
    )


def _restart_command(assessment: Assessment, name: NodeId) -> str:
    """Return the command that makes `up` restart a node that has exited, or "" if there is none.
    Once no node of that `up` reports, its process ID might belong to another program.
    """
    commands = assessment.view.restart_commands
    is_up_running = any(node.name in commands for node in assessment.live_nodes)
    has_stopped = _has_stopped(assessment, assessment.view.nodes[name])
    return commands.get(name, "") if is_up_running and has_stopped else ""


def _has_stopped(assessment: Assessment, node: NodeView) -> bool:
    return assessment.diagnoses[node.name] == "stopped" or has_left(node, assessment.membership)


def _exited_nodes_of_up(assessment: Assessment) -> Sequence[NodeId]:
    """Return every node that the signal restarts. That includes a node that has left, which the view
    might no longer have, and a node whose exit its peers haven't detected yet.
    """
    exited: list[NodeId] = []
    for name in assessment.view.restart_commands:
        if name in assessment.view.forgotten:
            continue  # Its process exits as soon as it meets a peer.
        node = assessment.view.nodes.get(name)
        if node is None or node.http_failure == REFUSES or _has_stopped(assessment, node):
            exited.append(name)
    return sorted_nodes(exited)


def _if_restart_fails(assessment: Assessment, names: Sequence[NodeId]) -> list[str]:
    """Return the sentence that follows a restart, unless the nodes have stopped cleanly."""
    if announced_stops(assessment.view).issuperset(names):
        return []
    subject = singular_or_plural(names, "it", "a node")
    if are_stopped(assessment.view, names, assessment.now):
        return [f"If {subject} doesn't return, read its log."]
    return [f"If {subject} is already running or doesn't return, check its log and the firewall."]


def _restart_step(assessment: Assessment, lost: Sequence[NodeId], launcher: Launcher) -> AdviceStep:
    names = joined(lost, len(lost))
    shorter: tuple[str, ...] = ()
    later: list[str] = []
    match launcher:
        case "demo":
            step = "press s in the demo's own terminal"
        case "talk":
            step = "press D and then s in the talk's own terminal"
        case "simulation":
            step = "call `Simulation.start`"
        case "plain-demo":
            step = "wait for a scripted restart"
            later = ["If no restart is scripted, restart the demo, which deletes all its data."]
        case "up":
            step = (
                "restart `up`, but only if it has --data. Otherwise, stopping `up` deletes all data"
            )
            shorter = ("Restart `up` only if it has --data; otherwise, all data is deleted.",)
        case "":
            names, later = (
                _with_addresses(assessment.view, lost),
                _if_restart_fails(assessment, lost),
            )
            step = f"restart {singular_or_plural(lost, 'it', 'each node')} with the same data directory"
            restart = singular_or_plural(lost, "Restart", "Restart each of")
            shorter = (
                " ".join((f"{restart} {names} with the same data directory.", *later)),
                f"{restart} {joined(lost)} with the same data directory.",
            )
    text = " ".join((f"To bring {names} back, {step}.", *later))
    return AdviceStep(text, shorter, action="restart", nodes=lost)


def _empty_start_advice(assessment: Assessment, lost: Sequence[NodeId]) -> AdviceStep:
    subject = lost[0] if len(lost) == 1 else "a node"
    sentences = [f"If {subject} has lost its disk, start it with an empty data directory."]
    is_destructive = _might_have_only_copies(assessment, lost)
    if is_destructive:
        sentences.append(f"That {_loss_warning(assessment)}, so first look for the old disk.")
    if failing_reads := _empty_start_warning(assessment, lost):
        sentences.append(failing_reads)
    return AdviceStep(" ".join(sentences), applies_now=False, is_destructive=is_destructive)


def _might_have_only_copies(assessment: Assessment, lost: Sequence[NodeId]) -> bool:
    """Return whether a write that reached its quorum might be only on the lost nodes."""
    if assessment.keepers or not assessment.stranded.keys().isdisjoint(lost):
        return True
    holders = _without_drained(assessment, lost)
    if holders and nodes_with_corrupt_records(assessment.live_nodes):
        return True
    return len(holders) >= assessment.write_quorum


def _without_drained(assessment: Assessment, names: Sequence[NodeId]) -> list[NodeId]:
    """Omit the nodes that can't have a write that the owners lack. After a loss, even the old copies
    of a drained node might be the only ones.
    """
    live = assessment.live_nodes
    if any(node.lost_partitions for node in live):
        return list(names)
    drained = drained_members(live) - possible_holders(live)
    return [name for name in names if name not in drained]


def _loss_warning(assessment: Assessment) -> str:
    """Return the predicate that describes the effect of giving up the data of an absent node."""
    if assessment.keepers:
        return "can lose every key"
    if corrupt_on := nodes_with_corrupt_records(assessment.live_nodes):
        return f"can lose the only intact copy of a record that is corrupt on {joined(corrupt_on)}"
    return "gives up every write that no other node has"


def _replacement_advice_with_master(
    assessment: Assessment, lost: Sequence[NodeId]
) -> Iterator[AdviceStep]:
    """Yield the steps for a lost disk or host. Empty founders that reach no node with data can found
    a new cluster, and an empty master of `single` or `primary` has no node to copy from.
    """
    present = sorted_nodes(node.name for node in assessment.live_nodes)
    if present and assessment.architecture in ("failover", "majority"):
        condition = "If a node has lost its disk or its host"
        parts: list[str] = []
        text = f"{condition}, start it"
        if len(assessment.nodes_with("stopped", *ABSENT)) > 1:
            parts.append(f"{condition}, first bring back every node that has its data.")
            text = "Once every node that has its data is back, start the lost node"
        is_taken = not address_takers(assessment).keys().isdisjoint(lost)
        text += (
            " with an empty data directory and the same name and options, "
            f"{'at a new address' if is_taken else 'on a host'} that can reach {joined(present)}."
        )
        if assessment.architecture == "failover":
            text += " Writes that no other node has are lost."
        else:
            text += " A founder has no vote until it has copied a master's data."
        yield AdviceStep.of_parts([*parts, text], applies_now=False)
    if added := _added_nodes(assessment, lost):
        yield _forget_advice(assessment, added)


def _forget_advice(assessment: Assessment, lost: Sequence[NodeId]) -> AdviceStep:
    condition = f"If {joined(lost, len(lost))} will never return"
    address = majority_address(assessment)
    command = own_command("forget", "--at", address, operands=lost)
    text = f"{condition}, run {command}."
    can_restart = all(_restart_command(assessment, name) for name in lost)
    step = AdviceStep(text, applies_now=not can_restart, is_destructive=True)
    if assessment.architecture == "majority":  # Only a node without a vote can be forgotten.
        return step._replace(text=f"{text} A forgotten node must not be running.")
    if not (assessment.keepers or _without_drained(assessment, lost)):
        effect = f"That loses no write, because {with_verb(lost, 'is', 'are', len(lost))} drained."
        wait = "Until then, the tombstones of deleted keys stay on disk."
        return step._replace(text=f"{text} {effect} {wait}", shorter=(text,), is_destructive=False)
    warning = _loss_warning(assessment)
    text += f" That {warning}, and a node that is only cut off can still be accepting writes."
    shorter = (
        text,
        f"{condition}, run {command}, which {warning}.",
        f"{condition}, use `forget`, which {warning}.",
    )
    if assessment.architecture == "masterless":
        quorum = max(assessment.write_quorum, assessment.read_quorum)
        owners = set(assessment.ring.members if assessment.ring else ())
        remaining = owners.difference(lost)
        remaining.update(node.name for node in assessment.live_nodes if is_waiting_to_join(node))
        if 0 < len(remaining) < quorum:
            text += f" Requests that need a quorum of {quorum} then fail until you add a node."
        if not all(will_be_removed(assessment.view, name) for name in owners.intersection(lost)):
            text += " Without `forget`, no node rebuilds the missing replicas."
    if address == PLACEHOLDER and assessment.view.access != "indirect":
        text += (
            f" Replace {PLACEHOLDER} with the HTTP address of a node that will stay. At least half of the "
            "members didn't respond or are cut off, so first make sure that they aren't serving clients behind a network split."
        )
    return step._replace(text=text, shorter=shorter)


def _empty_start_warning(assessment: Assessment, lost: Sequence[NodeId]) -> str:
    """Describe the reads that fail if one of the lost nodes starts empty, or return "" if none do.

    The empty owner's transfer waits for the other absent owner. Until it ends, that owner can't prove
    that a key is missing.
    """
    ring = assessment.ring
    if ring is None:
        return ""
    failing = dict.fromkeys(lost, 0)
    sharing: set[NodeId] = set()
    for owners, holder_count in zip(ring.owners, assessment.replicas, strict=False):
        names = (ring.members[index] for index in owners)
        absent = {name for name in names if assessment.side_of(name) is None}
        if len(absent) > 1 and holder_count < assessment.read_quorum:
            for name in absent.intersection(lost):
                failing[name] += 1
                sharing |= absent
    if not sharing:
        return ""
    share = format_ring_share(ring, max(failing.values()))
    if len(sharing) == 2:
        which, others = f"{share}, which {joined(sorted_nodes(sharing))} share,", "node is"
    else:
        which, others = f"up to {share}, which it shares with other absent nodes,", "nodes are"
    return (
        f"Reads of missing keys in {which} then fail until the other {others} back or removed, so first bring back "
        "every node that has its data."
    )


_absence = family(
    check_member_states,
    "warning",
    per_node=True,
    part="cause",
    kinds=Symptom.ABSENCE,
    advice=(absence_advice,),
)

RULES: Final = (
    _absence(
        "member-away/cut-off", "A node is running, but can't reach any peer.", severity="critical"
    ),
    _absence(
        "member-away/gone", "A node's process has exited, and its peers have not noticed yet."
    ),
    _absence("member-away/paused", "A node's process is paused."),
    _absence("member-away/suspect", "A node is suspected by its peers."),
    _absence("member-away/dead", "A node has been declared dead, or has announced its stop."),
    _absence("member-away/silent", "A node doesn't respond to clients."),
    _absence(
        "member-away/removed",
        "A dead node has been removed from the ring, but has not been forgotten.",
    ),
)
