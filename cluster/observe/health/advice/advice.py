"""The steps that an operator can take for the nodes of a masterless cluster, in any architecture.

`status` and the dashboard show the steps that apply now. `--json` and the whole diagnosis have all.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from cluster.client.network.routing import silence_causes
from cluster.observe.health.advice.advice_step import AdviceStep
from cluster.observe.health.advice.certificate_advice import certificate_advice
from cluster.observe.health.advice.discards import discard_advice
from cluster.observe.health.advice.request_advice import request_advice
from cluster.observe.health.findings import assess_health
from cluster.observe.health.problems.members import member_state_text
from cluster.observe.health.problems.slow_nodes import STALL_CAUSES, reports_stalls
from cluster.observe.health.problems.voters import departed_voters
from cluster.observe.health.statements import sorted_nodes
from cluster.observe.state.assessment import Assessment, assess
from cluster.observe.state.data.coverage import has_left
from cluster.observe.state.masters import architecture_of, fixed_master
from cluster.observe.state.nodes.agreement import member_agreement
from cluster.observe.state.nodes.diagnoses import ABSENT
from cluster.observe.state.nodes.forgotten import ForgetConflict, find_forget_conflict
from cluster.observe.state.nodes.node_states import node_states
from cluster.observe.state.nodes.removal import will_be_removed
from cluster.observe.state.system import engine_info, is_inspected
from cluster.observe.view.format import (
    capitalized,
    duration,
    format_ring_share,
    joined,
    singular_or_plural,
)
from cluster.observe.view.model import DEMO_LAUNCHERS, ClusterView, Launcher, NodeView
from cluster.observe.wording.commands import (
    PLACEHOLDER,
    accept_loss_command,
    address_of,
    gossip_ports_text,
    majority_address,
    own_command,
    resume_command,
)
from cluster.protocol.membership.founders import permanent_member_error
from cluster.runtime.http_api.http_client import REFUSES
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding

_HOW_TO_RESTART: Final = "with the same data directory, and read its log if it doesn't return"
_IF_MISTAKEN: Final = 'If `forget` was a mistake, see "Recover a forgotten majority" in the manual.'


def operator_advice(view: ClusterView, now: int) -> list[str]:
    """Return the full text of each step."""
    return [step.text for step in advice_steps(view, now)]


def advice_steps(view: ClusterView, now: int) -> list[AdviceStep]:
    """Return the steps in order. An external system has none, because its findings contain their
    next steps.
    """
    if engine_info(view) is not None:
        return []
    # A wrong seed has its own step, and doesn't change the steps for any other problem.
    alarms = tuple(each for each in assess_health(view, now).alarms if each.subcode != "seed")
    advice = [*discard_advice(view, now), *_storage_advice(assess(view, now))]
    if any("secrets-differ" in (alarm.code, alarm.subcode) and alarm.nodes for alarm in alarms):
        location = "The secret is in the file given by `--secret-file`."
        advice.append(
            AdviceStep(f"{location} A node reloads the file when it changes.", (location,))
        )
    # Restarting or forgetting the nodes of another cluster could discard its data.
    is_other_cluster = any(alarm.code == "other-cluster" for alarm in alarms)
    has_master = architecture_of(view) != "masterless"
    # Under a master, a finding's own step has priority, because it knows which data is the newest.
    has_own_step = has_master and any(a.next_step and a.subcode != "voters-down" for a in alarms)
    if not is_other_cluster and not has_own_step:
        advice += _recovery_advice(view, now, alarms, has_master=has_master)
    advice += certificate_advice(assess(view, now))
    advice += request_advice(assess(view, now))
    if len(view.nodes) == 1 and alarms and view.forgotten:
        step = "The other members were forgotten, so start a new node with --join."
        advice.append(AdviceStep(f"{step} {_IF_MISTAKEN}", (step,)))
    elif len(view.nodes) == 1 and alarms:
        check = f"If {next(iter(view.nodes))} should have joined other nodes, check --join and --cluster"
        ports = "that their gossip ports are open for both TCP and UDP"
        addition = "Otherwise, start another node with --join."
        advice.append(AdviceStep(f"{check}, and {ports}. {addition}", (f"{check}.",)))
    findings = list(assess_health(view, now).findings)
    # In both cases, the restart is also the remedy for failed requests.
    if _killed_in_demo(view, now) or assess_health(view, now).find_alarm("ring-options-differ"):
        findings = [each for each in findings if each.code != "requests-failed"]
    # The step for a lasting headline precedes those for its passing symptoms.
    leading = [each.finding for each in assess_health(view, now).entries[:1] if each.rule.absorbs]
    others = [each for each in findings if each not in leading]
    first = [] if is_other_cluster else _keeper_advice(assess(view, now))
    return [*first, *_notice_advice(leading), *advice, *_notice_advice(others)]


def _keeper_advice(assessment: Assessment) -> list[AdviceStep]:
    """Return the step that brings back the nodes that might have the only copies of keys."""
    view, keepers = assessment.view, assessment.keepers
    if not keepers:
        return []
    if view.launcher and view.nodes.keys() >= set(keepers):
        return list(_restart_advice(assessment, keepers))
    directory = singular_or_plural(keepers, "its data directory", "their data directories")
    start = f"Start {joined(keepers, len(keepers))} with {directory}."
    text = f"{start} If a node is already running, check its log and the network."
    shorter = (text, start, f"Start {joined(keepers)}.")
    return [AdviceStep(text, shorter, action="restart", nodes=keepers)]


def _notice_advice(findings: Sequence[Finding]) -> Iterator[AdviceStep]:
    """Yield the remedies for slow or emptied nodes, failed requests and invalid requests."""
    for finding in findings:
        step = f"{capitalized(finding.next_step)}."
        if finding.code in ("node-slow", "contact-unstable", "returned-empty", "disk-low"):
            if finding.next_step:
                yield AdviceStep(step, repeats_notice=True)
        elif finding.subcode in ("seed", "former-seed"):
            yield AdviceStep(step, repeats_notice=True)
        elif finding.code == "requests-failed":
            if not any(each.alarm for each in findings):
                step = f"If that continues, {finding.next_step}."
            # The cause names the latest key, which changes faster than a person reads.
            shorter = (f"{finding.short}. {step}",)
            text = f"{finding.impact} with {finding.cause}. {step}"
            yield AdviceStep(text, shorter, repeats_notice=True)
        elif finding.code == "requests-invalid":
            text = f"For {finding.cause}, {finding.next_step}."
            yield AdviceStep(text, (text, f"{finding.short}. {step}"), repeats_notice=True)


def _storage_advice(assessment: Assessment) -> Iterator[AdviceStep]:
    """Yield the steps for the running nodes that are no place for a write."""
    for name, diagnosis in assessment.diagnoses.items():
        node, side = assessment.view.nodes[name], assessment.side_of(name)
        if diagnosis == "disk-error":
            text = f"{name}: {describe_disk_failure(node)}."
            yield AdviceStep(text, action="repair-disk", nodes=[name])
        elif diagnosis == "disk-hung":
            text = f"Check the disk of {name} (`dmesg`, `iostat -x`), and restart its host if the disk stays hung."
            yield AdviceStep(text, action="repair-disk", nodes=[name])
        elif diagnosis == "drained" and side is not None and not side.writable:
            command = own_command("drain", "--undo", address_of(assessment.view, name))
            text = f"{name} is drained, and stores no writes. To use it again, run {command}."
            yield AdviceStep(text, action="undo-drain", nodes=[name])


def describe_disk_failure(node: NodeView) -> str:
    """Return the reason why a node's disk rejects writes, with the node's advice."""
    cause = node.disk_cause
    return node.refusal if node.refusal.startswith(cause) else cause


def _recovery_advice(
    view: ClusterView, now: int, alarms: Sequence[Finding], *, has_master: bool
) -> Iterator[AdviceStep]:
    """Yield advice on restoring the unavailable nodes, or on removing them permanently."""
    states, reporting = node_states(view, now), member_agreement(view, now).observers
    keepers = assess(view, now).keepers  # `_keeper_advice` has their first step.
    misconfigured = {
        name
        for alarm in alarms
        if alarm.code == "secrets-differ"
        or alarm.subcode in ("secrets-differ", "udp-blocked", "old-version")
        for name in alarm.nodes
    }
    unexplained = {name: state for name, state in states.items() if name not in misconfigured}
    cut_off = [name for name, state in unexplained.items() if state.cut_off or state.lacks_peers]
    symptom = member_state_text("cut-off", cut_off) if cut_off else "The network is split"
    if conflict := find_forget_conflict(view, now):
        yield from _forget_conflict_advice(conflict, has_master=has_master)
    elif separated := cut_off or [n for n in _separated_nodes(view, now) if n in unexplained]:
        step = _split_advice(view, now, separated, symptom)
        yield step._replace(action="check-network", nodes=separated)
    emptied = {name for alarm in alarms if alarm.code == "data-lost" for name in alarm.nodes}
    hung = [name for name, state in states.items() if state.hung]
    if hung:
        verb = "is" if len(hung) == 1 else "are"
        resume = f"resume a paused process with {resume_command(view, hung)}"
        yield AdviceStep(
            f"{joined(hung, len(hung))} {verb} {silence_causes()}: check the host, and {resume}.",
            (
                f"Check {_with_addresses(view, hung)}, and {resume}.",
                f"Check {joined(hung)}, and {resume}.",
            ),
            action="resume",
            nodes=hung,
        )
    if killed := [name for name in _killed_in_demo(view, now) if name not in keepers]:
        yield _restart_step(view, killed, view.launcher)
        unexplained = {name: state for name, state in unexplained.items() if name not in killed}
    suspects = [n for n, s in unexplained.items() if s.word == "suspect" and n not in reporting]
    suspects = [name for name in suspects if name not in keepers]
    # On the launcher's machine, an exit would have closed the node's port.
    silent = [n for n in suspects if states[n].diagnosis == "silent" and not view.launcher]
    exited = [name for name in suspects if _restart_command(assess(view, now), name)]
    if others := [name for name in suspects if name not in (*silent, *exited)]:
        yield AdviceStep(
            f"Check {joined(others, len(others))} with ps: resume a paused process with "
            f"{resume_command(view, others)}, restart one that has exited, or else test the network.",
            (f"Check {joined(others)} with ps, and then test the network.",),
            action="check-host",
            nodes=others,
        )
    down = [name for name, state in unexplained.items() if state.word in ("dead", "removed")]
    lost = [name for name in down if name not in (*cut_off, *hung)]
    can_restart = not emptied.issuperset(lost)
    to_restart = set(silent + exited + (lost if can_restart else [])).difference(keepers)
    to_restart.update(_irremovable_leavers(assess(view, now)))
    yield from _restart_advice(assess(view, now), sorted_nodes(to_restart))
    lost += [name for name in keepers if name in states and states[name].word == "left"]
    if emptied and not has_master:
        yield from _empty_disk_advice(assess(view, now), alarms, sorted_nodes(emptied))
    if not lost:
        return
    for node in assess(view, now).live_nodes:
        if node.waiting_on:
            yield AdviceStep(
                f"Transfers to {node.name} wait for {node.waiting_on}.", applies_now=False
            )
    if not has_master:
        yield from _replacement_advice(assess(view, now), lost, can_restart=can_restart)
    else:
        yield from _replacement_advice_with_master(assess(view, now), lost)


def _irremovable_leavers(assessment: Assessment) -> Sequence[NodeId]:
    """Return the nodes that have left, although no other node can take over their role."""
    view, membership = assessment.view, assessment.membership
    if not assessment.has_fixed_master:
        return departed_voters(view, membership)
    master = view.nodes.get(fixed_master(view))
    if master is not None and has_left(master, membership):
        return [master.name]
    return []


def _killed_in_demo(view: ClusterView, now: int) -> list[NodeId]:
    """Return the nodes of the user's own demo or talk whose processes have exited."""
    if view.launcher not in DEMO_LAUNCHERS:
        return []
    stopped = assess(view, now).nodes_with("stopped")
    return [name for name in stopped if view.nodes[name].window_fails == REFUSES]


def _added_nodes(assessment: Assessment, names: Sequence[NodeId]) -> list[NodeId]:
    """Return those of the nodes that a cluster with a master can forget."""
    for node in assessment.live_nodes:
        if node.founders:
            kind, founders = node.architecture, node.founders
            return [name for name in names if not permanent_member_error(kind, founders, name)]
    return []


def _separated_nodes(view: ClusterView, now: int) -> list[NodeId]:
    """Return the nodes that aren't on the largest side of a split."""
    sides = sorted((side.nodes for side in assess(view, now).sides), key=len, reverse=True)
    return [name for side in sides[1:] for name in side] + assess(view, now).unjoined


def _with_addresses(view: ClusterView, names: Sequence[NodeId]) -> str:
    """List nodes with their gossip addresses, as in "n3 (10.0.0.3:7400)"."""
    labels: list[NodeId] = []
    for name in names:
        address = view.nodes[name].gossip
        labels.append(NodeId(f"{name} ({address})") if address else name)
    return joined(labels, len(labels))


def _forget_conflict_advice(conflict: ForgetConflict, *, has_master: bool) -> Iterator[AdviceStep]:
    """Yield the steps for running nodes that a peer has forgotten. One group must start empty."""
    forgetters = joined(conflict.forgetters, len(conflict.forgetters))
    rejected = joined(conflict.rejected, len(conflict.rejected))
    verb = "has" if len(conflict.forgetters) == 1 else "have"
    cause = f"{forgetters} {verb} forgotten {rejected}"
    if conflict.overruling and not has_master:
        yield AdviceStep(f"{cause}, so the split can't heal.")
        repair = (
            f"Copy the keys that only {forgetters} {verb} to {conflict.overruling[0]}. Then restart "
            f"{forgetters} with an empty data directory, and keep the old one. The steps are under "
            '"Recover a forgotten majority" in the manual.'
        )
    else:
        yield AdviceStep(f"{cause}, which can't rejoin with the old data, and might exit.")
        repair = (
            f"Move the clients of {rejected} to {conflict.forgetters[0]}, and repeat their recent "
            "writes there. Also copy the older keys that are missing there, unless a client deleted "
            f"them. Then restart {rejected} with a new, empty data directory, and keep the old one. "
            f"{_IF_MISTAKEN}"
        )
    yield AdviceStep(repair, is_destructive=True)


def _split_advice(
    view: ClusterView, now: int, cut_off: Sequence[NodeId], symptom: str
) -> AdviceStep:
    """Return the likely causes of a split that no check explains, each with a way to check it."""
    for name in member_agreement(view, now).observers:
        if view.nodes[name].active_faults:
            command = own_command("fault", "heal", "--everywhere", "--at", address_of(view, name))
            return AdviceStep(
                f"{symptom}. Injected faults are the likely cause. To end them, run {command}.",
                (f"To end the injected faults, run {command}.", f"Run {command}."),
            )
    steady = [name for name in cut_off if not reports_stalls(view.nodes[name])]
    if not steady:
        longest = duration(max(view.nodes[name].recent.longest_lag_us for name in cut_off))
        step = f"{joined(cut_off)} stalled for up to {longest}: check for {STALL_CAUSES}."
        return AdviceStep(f"{symptom}. {step}", (step,))
    addresses = ", ".join(view.nodes[name].gossip for name in steady)
    test = f"TCP and UDP to {addresses} from another node"
    firewall = f"a firewall on {gossip_ports_text(view, steady)}"
    return AdviceStep(
        f"{symptom}. The likely causes are {firewall} or a broken route (test {test}), a wrong "
        "gossip address (compare it with the node's real address), or a different secret (compare "
        "the files of --secret-file).",
        (
            f"Test {test}. Check the firewall, routes, gossip addresses and --secret-file.",
            f"Test {test}, and check the firewall.",
            "Check the firewall, routes, gossip addresses and secret.",
        ),
    )


def _empty_disk_advice(
    assessment: Assessment, alarms: Sequence[Finding], emptied: Sequence[NodeId]
) -> Iterator[AdviceStep]:
    yield AdviceStep(
        f"Check the mounts and the --data option of {joined(emptied)} for the old data."
    )
    yield AdviceStep(
        "If the old disks were only unmounted, stop all nodes, mount the disks, and restart all "
        "nodes. Data that exists only on the new disks will be lost.",
        is_destructive=True,
    )
    has_other_remedy = ("replicas-lost", "new-cluster", "holders-stopped")
    if not any(alarm.subcode in has_other_remedy for alarm in alarms):
        text = (
            f"If the old disks are lost, run {accept_loss_command(assessment)} to clear this alert."
        )
        yield AdviceStep(text, is_destructive=True)


def _restart_advice(assessment: Assessment, lost: Sequence[NodeId]) -> Iterator[AdviceStep]:
    view = assessment.view
    # The last report of a vanished host still counts for some seconds, and proves no stopped process.
    fading = assessment.membership.observers if is_inspected(view) and not view.launcher else ()
    if silent := [n for n in lost if assessment.diagnoses[n] == "silent" or n in fading]:
        check = "Check the host and the network of"
        restart = f"Restart a stopped node {_HOW_TO_RESTART}."
        text = f"{check} {_with_addresses(view, silent)}. {restart}"
        shorter = (text, f"{check} {joined(silent)}. {restart}", f"{check} {joined(silent)}.")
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
        yield _restart_step(view, others, "" if has_joined_by_hand else view.launcher)


def _restart_command(assessment: Assessment, name: NodeId) -> str:
    """Return the command that makes `up` restart a node that has exited, or "" if there is none.
    Once no node of that `up` reports, its process ID might belong to another program.
    """
    commands = assessment.view.restart_commands
    is_up_running = any(node.name in commands for node in assessment.live_nodes)
    has_departed = has_left(assessment.view.nodes[name], assessment.membership)
    has_exited = assessment.diagnoses[name] == "stopped" or has_departed
    return commands.get(name, "") if is_up_running and has_exited else ""


def _exited_nodes_of_up(assessment: Assessment) -> Sequence[NodeId]:
    """Return every node that the signal restarts. That includes a node that has left, which the view
    might no longer have, and a node whose exit its peers haven't detected yet.
    """
    exited: list[NodeId] = []
    for name in assessment.view.restart_commands:
        if name in assessment.view.forgotten:
            continue  # Its process exits as soon as it meets a peer.
        node = assessment.view.nodes.get(name)
        is_gone = (
            node is None or has_left(node, assessment.membership) or node.window_fails == REFUSES
        )
        if is_gone or assessment.diagnoses[name] == "stopped":
            exited.append(name)
    return sorted_nodes(exited)


def _restart_step(view: ClusterView, lost: Sequence[NodeId], launcher: Launcher) -> AdviceStep:
    names, pronoun = joined(lost, len(lost)), "it" if len(lost) == 1 else "each node"
    shorter: tuple[str, ...] = ()
    match launcher:
        case "demo":
            step = "press s in the demo's own terminal"
        case "talk":
            step = "press D and then s in the talk's own terminal"
        case "simulation":
            step = "call `Simulation.start`"
        case "plain-demo":
            step = (
                "wait for a scripted restart, or else restart the demo, which deletes all its data"
            )
        case "up":
            step = (
                "restart `up`, but only if it has --data. Otherwise, stopping `up` deletes all data"
            )
            shorter = ("Restart `up` only if it has --data; otherwise, all data is deleted.",)
        case "":
            names, firewall = (
                _with_addresses(view, lost),
                "If it is running, check that log and the firewall",
            )
            step = f"restart {pronoun} {_HOW_TO_RESTART}. {firewall}"
            each = "" if len(lost) == 1 else "each of "
            shorter = (
                f"Restart {each}{names} {_HOW_TO_RESTART}. {firewall}.",
                f"Restart {each}{joined(lost)} {_HOW_TO_RESTART}.",
            )
    return AdviceStep(f"To bring {names} back, {step}.", shorter, action="restart", nodes=lost)


def _replacement_advice(
    assessment: Assessment, lost: Sequence[NodeId], *, can_restart: bool
) -> Iterator[AdviceStep]:
    forget = _forget_advice(assessment, sorted_nodes(lost))
    if can_restart:
        yield AdviceStep(
            "If a node then reports that its data.mdb is damaged, follow the steps in that message "
            "to rebuild the node.",
            applies_now=False,
        )
        step = "If a node has lost its disk, start it with an empty data directory."
        yield AdviceStep(
            f"{step} {_empty_start_warning(assessment, lost)}".strip(), applies_now=False
        )
    yield forget


def _replacement_advice_with_master(
    assessment: Assessment, lost: Sequence[NodeId]
) -> Iterator[AdviceStep]:
    """Yield the steps for a lost disk or host. Empty founders that reach no node with data can found
    a new cluster, and an empty master of `single` or `primary` has no node to copy from.
    """
    present = sorted_nodes(node.name for node in assessment.live_nodes)
    if present and assessment.architecture in ("failover", "majority"):
        text = "If a node has lost its disk or its host, "
        if len(assessment.nodes_with("stopped", *ABSENT)) > 1:
            text += "first bring back every node that has its data. Then start the lost node"
        else:
            text += "start it"
        text += (
            " with an empty data directory and the same name and options, on a host that can reach "
            f"{joined(present)}."
        )
        if assessment.architecture == "failover":
            text += " Writes that no other node has are lost."
        else:
            text += " A founder has no vote until it has copied a master's data."
        yield AdviceStep(text, applies_now=False)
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
    warning = "gives up every write that no other node has"
    if assessment.keepers:
        warning = "can lose every key"
    text += f" That {warning}, and a node that is only cut off can still be accepting writes."
    shorter = (
        text,
        f"{condition}, run {command}, which {warning}.",
        f"{condition}, use `forget`, which {warning}.",
    )
    quorum = max(assessment.write_quorum, assessment.read_quorum)
    remaining = set(assessment.ring.members if assessment.ring else ()).difference(lost)
    remaining.update(node.name for node in assessment.live_nodes if node.rejoin_wait)
    if assessment.architecture == "masterless" and 0 < len(remaining) < quorum:
        text += f" Requests that need a quorum of {quorum} then fail until you add a node."
    if _needs_forget_to_rebuild(assessment, lost):
        text += " Without `forget`, no node rebuilds the missing replicas."
    if address == PLACEHOLDER and assessment.view.access != "indirect":
        text += (
            f" Replace {PLACEHOLDER} with the HTTP address of a node that will stay. Most members "
            "didn't respond, so first make sure that they aren't serving clients behind a network split."
        )
    return step._replace(text=text, shorter=shorter)


def _needs_forget_to_rebuild(assessment: Assessment, lost: Sequence[NodeId]) -> bool:
    if assessment.architecture != "masterless" or assessment.ring is None:
        return False
    owners = set(lost).intersection(assessment.ring.members)
    return any(not will_be_removed(assessment.view, name) for name in owners)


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
