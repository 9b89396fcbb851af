"""The steps that an operator can take for the nodes of a masterless cluster, in any architecture.

`status` prints them below its table, and the Diagnosis panel shows the same sentences.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from cluster.client.routing import silence_causes
from cluster.values.findings import Finding
from cluster.values.members import NodeId
from tui.status.details.discards import discard_advice
from tui.status.health.checks.members import member_state_text
from tui.status.health.findings import assess_health
from tui.status.health.statements import ACCEPT_LOSS
from tui.status.state.agreement import member_agreement
from tui.status.state.assessment import assess
from tui.status.state.coverage import refuses_writes
from tui.status.state.legacy_findings import disk_error_cause
from tui.status.state.masters import architecture_of
from tui.status.state.node_states import node_states
from tui.status.state.system import engine_info
from tui.view.format import joined
from tui.view.model import ClusterView, Launcher, NodeView


def operator_advice(view: ClusterView, now: int) -> list[str]:
    """Return the advice as sentences, with the first step first. An external system has none,
    because its findings contain their next steps.
    """
    if engine_info(view) is not None:
        return []
    alarms = assess_health(view, now).alarms
    refusing = (node for node in view.nodes.values() if refuses_writes(node, now))
    advice = list(discard_advice(view, now))
    advice += [f"{node.name}: {describe_disk_failure(node)}." for node in refusing]
    if any(alarm.code == "secrets-differ" and alarm.nodes for alarm in alarms):
        advice.append(
            "The secret is in the file given by `--secret-file`. A node reloads the file when it "
            "changes."
        )
    # Restarting or forgetting the nodes of another cluster could discard its data.
    is_other_cluster = any(alarm.code == "other-cluster" for alarm in alarms)
    has_master = architecture_of(view) != "masterless"
    # Under a master, a finding's own step has priority, because it knows which data is the newest.
    has_own_step = has_master and any(alarm.next_step for alarm in alarms)
    if not is_other_cluster and not has_own_step:
        advice += _recovery_advice(view, now, alarms, has_master=has_master)
    if len(view.nodes) == 1 and alarms:
        advice.append(
            f"If {next(iter(view.nodes))} should have joined other nodes, check --join, and that "
            "their gossip ports are open for both TCP and UDP."
        )
    return advice


def describe_disk_failure(node: NodeView) -> str:
    """Return the reason why a node's disk rejects writes, with the node's advice."""
    cause = disk_error_cause(node.refusal, node.disk_cause)
    return node.refusal if node.refusal.startswith(cause) else cause


def _recovery_advice(
    view: ClusterView, now: int, alarms: Sequence[Finding], *, has_master: bool
) -> Iterator[str]:
    """Yield advice on restoring the unavailable nodes, or on removing them permanently.

    Under a master, an empty disk or a removal can lose data, so the advice includes neither.
    """
    states, reporting = node_states(view, now), member_agreement(view, now).observers
    misconfigured = {
        name
        for alarm in alarms
        if alarm.code == "secrets-differ" or alarm.subcode == "udp-blocked"
        for name in alarm.nodes
    }
    unexplained = {name: state for name, state in states.items() if name not in misconfigured}
    cut_off = [name for name, state in unexplained.items() if state.cut_off]
    if cut_off:
        yield f"{member_state_text('cut-off', cut_off)}. {_likely_split_causes(view, now, cut_off)}"
    elif separated := [name for name in _separated_nodes(view, now) if name in unexplained]:
        yield f"The network is split. {_likely_split_causes(view, now, separated)}"
    emptied = {name for alarm in alarms if alarm.code == "data-lost" for name in alarm.nodes}
    if emptied and not has_master:
        yield from _empty_disk_advice(alarms)
    hung = [name for name, state in states.items() if state.hung]
    if hung:
        verb = "is" if len(hung) == 1 else "are"
        yield (
            f"{joined(hung, len(hung))} {verb} {silence_causes()}: check the host, and resume a "
            "paused process with kill -CONT."
        )
    suspects = [n for n, s in unexplained.items() if s.word == "suspect" and n not in reporting]
    if suspects:
        yield (
            f"Check {joined(suspects, len(suspects))} with ps: resume a paused process with "
            "kill -CONT, restart one that has exited, or else test the network."
        )
    down = [name for name, state in unexplained.items() if state.word in ("dead", "removed")]
    lost = [name for name in down if name not in (*cut_off, *hung)]
    if not lost:
        return
    can_restart = not emptied.issuperset(lost)
    if can_restart:
        yield _restart_advice(lost, view.launcher)
    if not has_master:
        yield from _replacement_advice(lost, can_restart=can_restart)


def _separated_nodes(view: ClusterView, now: int) -> list[NodeId]:
    """Return the nodes that aren't on the largest side of a split."""
    sides = sorted((side.nodes for side in assess(view, now).sides), key=len, reverse=True)
    return [name for side in sides[1:] for name in side]


def _likely_split_causes(view: ClusterView, now: int, cut_off: Sequence[NodeId]) -> str:
    """Return the likely causes of a split that no check explains, each with a way to check it."""
    for name in member_agreement(view, now).observers:
        if view.nodes[name].faults:
            command = f"fault heal --everywhere --at {view.nodes[name].window}"
            return f"Injected faults are the likely cause. To end them, run `{command}`."
    addresses = ", ".join(view.nodes[name].gossip for name in cut_off)
    return (
        f"The likely causes are a firewall or a broken route (test TCP and UDP to {addresses} from "
        "another node), a wrong gossip address (compare it with the node's real address), or a "
        "different secret (compare the files of --secret-file)."
    )


def _empty_disk_advice(alarms: Sequence[Finding]) -> Iterator[str]:
    yield (
        "If the old disks were only unmounted, stop all nodes with kill -9 (SIGTERM would move "
        "their keys to other nodes), mount the disks, and restart all nodes. Data that exists only "
        "on the new disks will be lost."
    )
    if not any(alarm.subcode in ("replicas-lost", "new-cluster") for alarm in alarms):
        yield f"If the old disks are lost, run {ACCEPT_LOSS} to clear this alert."


def _restart_advice(lost: Sequence[NodeId], launcher: Launcher) -> str:
    names, pronoun = joined(lost, len(lost)), "it" if len(lost) == 1 else "them"
    match launcher:
        case "demo":
            step = "press s in the demo's own terminal"
        case "plain-demo":
            step = "restart the demo, which deletes all its data"
        case "up":
            step = (
                "restart `up` with the same --data. Without --data, stopping `up` deletes all data"
            )
        case "":
            step = f"restart {pronoun} with the same data directory"
    return f"To bring {names} back, {step}."


def _replacement_advice(lost: Sequence[NodeId], *, can_restart: bool) -> Iterator[str]:
    names, pronoun = joined(lost, len(lost)), "it" if len(lost) == 1 else "them"
    if can_restart:
        yield (
            "If a node then reports that its data.mdb is damaged, follow the steps in that message "
            "to rebuild the node."
        )
        yield "If a node has lost its disk, start it with an empty data directory."
    yield f"If {names} will never return, use `forget` to remove {pronoun} from the cluster."
