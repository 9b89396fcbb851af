"""Checks for unique names that run twice, hung servers and deadlocks."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from cluster.observe.polling.diagnoses import Diagnosis
from cluster.util.grammar import counted, joined, with_verb
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.erlang.commands import ShellSyntax
from masterless.adapters.erlang.dist.terms import Atom, Pid
from masterless.adapters.erlang.elixir.blocked import BlockedProcess
from masterless.adapters.erlang.elixir.names import GLOBAL
from masterless.adapters.erlang.elixir.state import AppStates, SubjectAndFinding, connected_pairs
from masterless.adapters.erlang.elixir.syntax import format_pid
from masterless.adapters.erlang.readers.processes import CALL_S, ProcessRef, display_name

HUNG_FINDINGS_MAX: Final = 3
_RESYNC_GLOBAL: Final = (
    "if a node was paused, restart it, because OTP can fail to merge its names when it reconnects"
)
NodesByName = Mapping[tuple[str, str], tuple[NodeId, ...]]
"""The nodes that run each duplicated name, by registry and name."""


def find_duplicate_names(states: AppStates) -> NodesByName:
    """Return the process names that should be unique in the cluster but have a running process on
    more than one node.
    """
    nodes_by_name: dict[tuple[str, str], list[NodeId]] = {}
    for node, state in sorted(states.items()):
        for registry, names in state.names.items():
            # Without `connect_all`, each node has its own `global` names by design.
            for process in names.local if registry != GLOBAL or state.connects_all else ():
                nodes_by_name.setdefault((registry, process.name), []).append(node)
    return {key: tuple(nodes) for key, nodes in nodes_by_name.items() if len(nodes) > 1}


def duplicate_name_findings(
    states: AppStates, duplicates: NodesByName
) -> Iterator[SubjectAndFinding]:
    """Yield a `(registry name, finding)` pair for each registry that has duplicate process names."""
    for registry in sorted({registry for registry, _ in duplicates}):
        names = {name: nodes for (scope, name), nodes in duplicates.items() if scope == registry}
        first = min(names)
        impact = f"{first} of {registry} runs on {joined(names[first])}"
        short = f"{registry} has {counted(len(names), 'duplicate name')}"
        hosts = sorted({node for nodes in names.values() for node in nodes})
        is_split = not any(connected_pairs(states, names[first]))
        if cut_off := _nodes_in_minority(states, hosts):
            short = f"{counted(len(names), 'duplicate name')}; {with_verb(cut_off, 'is', 'are')} cut off"
        if len(names) > 1:
            impact = f"{len(names):,} unique names of {registry} run more than once"
            impact += f", also on {joined(cut_off)}" if cut_off else ""
        cause = "the nodes are not connected" if is_split else "the registry is out of sync"
        finding = Finding(
            "owners-disagree",
            impact,
            cause if len(names) == 1 else f"{first} runs on {joined(names[first])}; {cause}",
            tuple(hosts),
            next_step=_RESYNC_GLOBAL if registry == GLOBAL and not (is_split or cut_off) else "",
            short=short,
            short_cause=cause,
            subcode="name-runs-twice",
            link="rooms",
        )
        yield registry, finding


def _nodes_in_minority(states: AppStates, nodes: list[NodeId]) -> list[NodeId]:
    """Return those of `nodes` that the best connected of them has no connection to."""
    hub = max(nodes, key=lambda node: len(states[node].connected))
    return [node for node in nodes if node != hub and node not in states[hub].connected]


def find_hung_processes(states: AppStates) -> Iterator[SubjectAndFinding]:
    """Yield findings for the server processes that have been blocked for longer than the call
    timeout.

    If a server is waiting for another hung server, only the second server is reported, because it
    is the cause.
    """
    blocked = {server.process: server for state in states.values() for server in state.blocked}
    hung = {p: s for p, s in blocked.items() if s.blocked_s >= CALL_S and not s.may_block_by_design}
    callees = {
        (display_name(Atom(name)), str(pid.node)): pid
        for state in states.values()
        for name, pid in state.callees.items()
    }
    waits = _build_wait_for_graph(blocked, callees)
    findings: dict[frozenset[Pid], Finding] = {}
    for pid, server in sorted(hung.items(), key=lambda item: -len(item[1].callers)):
        runs_elixir = "elixir" in states[NodeId(pid.node)].applications
        shell = ShellSyntax.ELIXIR if runs_elixir else ShellSyntax.ERLANG
        if cycle := _find_wait_cycle(pid, waits):
            finding = _deadlock_finding(server, cycle, blocked, shell, callees)
            findings.setdefault(frozenset(cycle), finding)
        elif waits.get(pid) not in hung:
            findings[frozenset([pid])] = _hung_process_finding(server, shell)
    for processes, finding in list(findings.items())[:HUNG_FINDINGS_MAX]:
        yield " ".join(sorted(map(format_pid, processes))), finding


def _build_wait_for_graph(
    blocked: Mapping[Pid, BlockedProcess], pids_by_name: Mapping[tuple[str, str], Pid]
) -> dict[Pid, Pid]:
    """Return a mapping from each waiting process to the process that it is known to be waiting for.

    `pids_by_name` maps a `(registered name, node)` pair to the process that has this name.
    """
    by_name = {(server.name, str(pid.node)): pid for pid, server in blocked.items() if server.name}
    by_name |= pids_by_name

    def resolve_target_pid(target: ProcessRef) -> Pid | None:
        return (
            target if isinstance(target, Pid) else by_name.get((display_name(target[0]), target[1]))
        )

    # The call of a blocked server that isn't in a call any more has timed out.
    waits = {
        caller: pid
        for pid, server in blocked.items()
        for caller in server.callers
        if caller not in blocked or blocked[caller].monitored
    }
    for pid, server in blocked.items():
        targets = [target for target in map(resolve_target_pid, server.monitored) if target]
        if len(server.monitored) > 1:  # Only a local supervisor is assumed to be the callee.
            targets = [
                t for t in targets if t.node == pid.node and t in blocked and blocked[t].child
            ]
        if target := server.child or next(iter(targets), None):
            waits.setdefault(pid, target)
    return waits


def _find_wait_cycle(start: Pid, waits: Mapping[Pid, Pid]) -> list[Pid]:
    """Return the processes of the cycle that contains `start`, or an empty list if there is none."""
    chain = [start]
    while (following := waits.get(chain[-1])) and following not in chain:
        chain.append(following)
    return chain if following == start else []


def _deadlock_finding(
    server: BlockedProcess,
    cycle: list[Pid],
    blocked: Mapping[Pid, BlockedProcess],
    shell: ShellSyntax,
    pids_by_name: Mapping[tuple[str, str], Pid],
) -> Finding:
    children = {other.child: other.child_label for other in blocked.values() if other.child}
    labels = {pid: name for (name, _), pid in pids_by_name.items()} | children
    labels |= {pid: other.label for pid, other in blocked.items()}
    members = [NodeId(f"`{labels.get(pid) or format_pid(pid)}` on {pid.node}") for pid in cycle]
    victim = next((pid for pid in cycle if pid in children), server.process)
    pid = shell.format_call("c", "pid", "0", str(victim.id), str(victim.serial))
    kill = shell.format_call("erlang", "exit", pid, shell.format_atom("kill"))
    return Finding(
        "messages-wait",
        f"Calls hang at {members[0]}: deadlock",
        f"{joined(members)} wait for each other",
        tuple(sorted({NodeId(str(pid.node)) for pid in cycle})),
        next_step=f"to kill one of them, which loses its state, run {kill} on {victim.node}",
        short_step="kill one of them, which loses its state",
        subcode="deadlock",
    )


def _hung_process_finding(server: BlockedProcess, shell: ShellSyntax) -> Finding:
    """Describe a blocked server. A supervisor waits for each child's `init/1`, so the child's slow
    work belongs in `handle_continue/2`.
    """
    node = NodeId(str(server.process.node))
    subject = f"`{server.label or format_pid(server.process)}` on {node}"
    if server.postponed:
        pid = shell.format_call("c", "pid", "0", str(server.process.id), str(server.process.serial))
        cause = f"the state machine has postponed {counted(server.postponed, 'call')}"
        return Finding(
            "messages-wait",
            f"Calls hang at {subject}",
            f"{cause}, the oldest for over {CALL_S:.0f} s",
            (node,),
            next_step=f"to see its state, run {shell.format_call('sys', 'get_state', pid)} there",
            short_cause=cause,
            short_step="inspect its state",
            subcode="calls-postponed",
        )
    if server.child:
        child = f"`{server.child_label}` {format_pid(server.child)}"
        cause = f"its child {child} has been starting for over {CALL_S:.0f} s"
    else:
        activity = f"in {server.function}"
        if len(server.monitored) == 1:
            activity = f"waiting for {_format_process_ref(server.monitored[0])}"
        cause = f"a call has been queued for over {CALL_S:.0f} s; the server is {activity}"
    return Finding(
        "messages-wait",
        f"Supervisor {subject} hangs" if server.is_supervisor else f"Calls hang at {subject}",
        cause,
        (node,),
        next_step=f"run {shell.format_stack_trace_call(format_pid(server.child or server.process))} there",
        short_cause="a child doesn't finish starting" if server.child else "the server is blocked",
        short_step="inspect its stack",
        subcode="supervisor-hung" if server.is_supervisor else "server-hung",
    )


def _format_process_ref(target: ProcessRef) -> str:
    if isinstance(target, Pid):
        return f"{format_pid(target)} on {target.node}"
    return f"`{display_name(target[0])}` on {target[1]}"


DIAGNOSES: Final = (
    Diagnosis(
        "messages-wait", ("deadlock",), "affected", "Processes wait for each other's replies."
    ),
    Diagnosis(
        "messages-wait",
        ("server-hung", "supervisor-hung"),
        "affected",
        "A server or a supervisor doesn't respond to calls.",
    ),
    Diagnosis(
        "messages-wait",
        ("calls-postponed",),
        "affected",
        "A process has left calls unanswered for a long time.",
    ),
    Diagnosis(
        "owners-disagree",
        ("name-runs-twice",),
        "affected",
        "A name that should be unique runs on several nodes.",
    ),
)
