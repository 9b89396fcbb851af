"""Checks for failures that repeat, although each of them ends quickly.

A single poll between two such failures finds nothing. Only the changes that were observed count,
because a server's counter doesn't show when it rose.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from cluster.config import SECOND
from cluster.observe.health.advice_step import AdviceStep, Case, own_steps
from cluster.observe.health.problems.connectivity.direct_links import silent_links
from cluster.observe.health.problems.connectivity.network import check_network
from cluster.observe.health.problems.nodes.slow_nodes import LOOPBACK_STEP, STALL_CAUSES
from cluster.observe.health.rule import Rule
from cluster.observe.health.statements import diagnosed_finding, info_finding, sorted_nodes
from cluster.observe.health.symptoms import Symptom
from cluster.observe.state.assessment import Assessment
from cluster.observe.state.data.coverage import has_left
from cluster.observe.state.incident_accounts import incident_accounts
from cluster.observe.state.nodes.forgotten import find_forget_conflict
from cluster.observe.state.nodes.stability import (
    MARGIN_US,
    Instability,
    Kind,
    instabilities,
    last_missed_probe_at,
    recent_periods,
)
from cluster.observe.state.system import is_inspected, is_locally_managed
from cluster.observe.view.leader_history import RECENT_MINUTES, RECENT_US
from cluster.observe.view.model import ClusterView
from cluster.observe.wording.commands import gossip_ports_text, ping_command
from cluster.util.grammar import joined, with_verb
from cluster.util.quantities import duration
from cluster.values.link_evidence import GAP_US
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from cluster.values.snapshot import RepeatedRestarts

ELECTIONS_MIN: Final = 4
"""A rolling restart of three replicas causes fewer changes of leader than this."""
FAILURES_MIN: Final = 3
_PERIOD: Final = f"in the last {RECENT_MINUTES} minutes"


def check_repeated_elections(assessment: Assessment) -> Iterator[Finding]:
    """Report the quorum, range or queue whose leader has changed most often."""
    counts = Counter[str]()
    for subject, history in assessment.view.observed.leaders.items():
        counts[subject] = sum(assessment.now - at < RECENT_US for at in history.changed_at)
    for subject, count in counts.most_common(1):
        if count >= ELECTIONS_MIN:
            text = f"The leader of {subject} has changed {count} times {_PERIOD}"
            short = f"The leader changed {count} times in {RECENT_MINUTES} min"
            yield info_finding("unstable", text, short, subcode="elections")


def check_repeated_failures(assessment: Assessment) -> Iterator[Finding]:
    """Report the running nodes that keep failing, unless masterless runs them and injects faults."""
    if not assessment.is_external or is_locally_managed(assessment.view):
        return
    counts = Counter(
        incident.subject
        for incident in incident_accounts(assessment.view, assessment.now)
        if incident.confirmed and assessment.now - incident.began < RECENT_US
    )
    names = sorted(name for name in assessment.membership.observers if counts[name] >= FAILURES_MIN)
    if names:
        times = f"{min(counts[name] for name in names)} times"
        if len(names) > 1:
            times = f"at least {times}"
        text = f"{with_verb(names, 'has', 'have')} failed {times} {_PERIOD}"
        yield info_finding("unstable", text, subcode="failures", nodes=names)


def are_restarts_injected(view: ClusterView) -> bool:
    """Return whether fault commands cause the restarts, so that they are no problem of the cluster."""
    return not is_inspected(view) or view.launcher == "simulation"


def _repeated_restarts(assessment: Assessment) -> dict[NodeId, RepeatedRestarts]:
    """Return the series of each member that keeps restarting. The peers that have counted the most
    restarts decide, because the other peers may have been down or cut off.
    """
    view = assessment.view
    reports = (series for node in assessment.live_nodes for series in node.repeated_restarts)
    longest: dict[NodeId, RepeatedRestarts] = {}
    for series in sorted(reports, key=lambda each: (-each.restarts, each.is_crash_loop)):
        node = view.nodes.get(series.name)
        if node is not None and not has_left(node, assessment.membership):
            longest.setdefault(series.name, series)
    return longest


def check_repeated_restarts(assessment: Assessment) -> Iterator[Finding]:
    """Report each masterless node that is in a crash loop, or that has recently been in one."""
    series_by_node = _repeated_restarts(assessment)
    for name in sorted_nodes(series_by_node):
        series = series_by_node[name]
        count = f"restarted {series.restarts:,} times in {duration(series.span_us)}"
        if series.is_crash_loop and not are_restarts_injected(assessment.view):
            impact = f"{name} keeps crashing"
            yield diagnosed_finding("crash-loop", impact, f"it has {count}", nodes=(name,))
            continue
        text = f"{name} has {count}"
        if name in assessment.membership.observers:
            uptime = duration(max(0, assessment.now - assessment.view.nodes[name].started_at))
            text = f"{name} {count}, and has been up for {uptime}"
        yield info_finding("unstable", text, subcode="restarts", nodes=[name])


def crash_advice(case: Case) -> Iterator[AdviceStep]:
    """Yield one step for all nodes that keep restarting. Restarts that have ended get no step
    during an alarm, whose own steps are more urgent.
    """
    names: list[NodeId] = []
    for finding in case.findings:
        if finding.alarm or not case.alarms:
            names += finding.nodes
    if names:
        step = f"To find the cause of the crashes, read the logs of {joined(names, len(names))}"
        text = f"{step} and of the supervisor. Only `dmesg` shows a kill for lack of memory."
        yield AdviceStep(text, (f"{step}.",))


def _unreported_periods(
    assessment: Assessment, periods: Iterable[Instability]
) -> list[Instability]:
    """Omit the periods that the restarts of `check_repeated_restarts` explain. A restart can also look
    like a lapse of the node's links.
    """
    series_by_node = _repeated_restarts(assessment)

    def is_reported(period: Instability) -> bool:
        if period.kind not in ("crashes", "node") or period.nodes[0] not in series_by_node:
            return False
        (name,) = period.nodes
        has_later_lapse = period.last_at > assessment.view.nodes[name].started_at + MARGIN_US
        return period.kind == "crashes" or series_by_node[name].is_crash_loop or not has_later_lapse

    return [period for period in periods if not is_reported(period)]


def instability_text(kind: Kind, nodes: Sequence[NodeId], *, is_over: bool = False) -> str:
    verb = "was" if is_over else "is"
    match kind:
        case "network":
            return f"The network {verb} unreliable"
        case "link":
            return f"The link between {joined(nodes)} {verb} unstable"
        case "node":
            return f"{joined(nodes)} {verb} unstable"
        case "group":
            return f"{joined(nodes)} {'were' if is_over else 'are'} unstable"
        case "crashes" | "pauses":
            subject = f"{joined(nodes)} kept" if is_over else with_verb(nodes, "keeps", "keep")
            return f"{subject} {'restarting' if kind == 'crashes' else 'pausing'}"


def _combined(periods: Sequence[Instability]) -> Iterator[Instability]:
    """Combine the nodes that restart, and those that pause, so that each kind has one finding."""
    latest_first = sorted(periods, key=lambda each: -each.last_at)
    for kind in dict.fromkeys(each.kind for each in latest_first):
        alike = [each for each in latest_first if each.kind == kind]
        if kind in ("crashes", "pauses"):
            yield alike[0]._replace(nodes=sorted_nodes({each.nodes[0] for each in alike}))
        else:
            yield from alike


def _steps(view: ClusterView, kind: Kind, nodes: Sequence[NodeId]) -> list[str]:
    """Return the checks for a period. A node that can send but not receive is unstable too, and no
    ping finds the firewall rule that causes this. The ping lasts as long as the longest calm.
    """
    names = joined(nodes)
    if kind == "crashes":
        return [
            f"unless you restarted {names} yourself, read the logs of the node and of its supervisor"
        ]
    if kind == "pauses":
        return [f"check the host of {names} for {STALL_CAUSES}"]
    suspects = nodes or list(view.nodes)
    ping = ping_command(view, suspects[-1], GAP_US // SECOND)
    if ping is None:
        return [LOOPBACK_STEP]
    if kind == "network":
        return [f"test the network between the hosts for packet loss and delay, as with {ping}"]
    firewall = (
        f"check that no firewall blocks UDP or TCP to {gossip_ports_text(view, nodes)} of {names}"
    )
    if kind == "link":
        return [firewall, f"run {ping} on the host of {nodes[0]} to find packet loss"]
    cause = "the load of its host" if kind == "node" else "the network equipment that they share"
    return [firewall, f"run {ping} on another host to find packet loss", f"check {cause}"]


def _has_path_alarm(assessment: Assessment, nodes: Sequence[NodeId]) -> bool:
    """Return whether an alarm about a link or a blocked protocol explains these nodes' missed probes."""
    explained = (set(alarm.nodes).issuperset(nodes) for alarm in check_network(assessment))
    return bool(silent_links(assessment)) or any(explained)


def check_stability(assessment: Assessment) -> Iterator[Finding]:
    """Report an unstable node, link or network, unless an injected fault is the known cause."""
    if assessment.has_faulty_links:
        return
    is_any_rejected = find_forget_conflict(assessment.view, assessment.now) is not None
    periods = instabilities(assessment.view, assessment.now)
    for period in _combined(_unreported_periods(assessment, periods)):
        kind, nodes = period.kind, period.nodes
        if kind == "pauses" and not set(nodes).difference(assessment.nodes_with("refused")):
            continue  # The process has exited since.
        if is_any_rejected and kind not in ("crashes", "pauses"):
            continue  # Probes time out because a node ignores those of a peer that it has forgotten.
        if kind not in ("crashes", "pauses") and _has_path_alarm(assessment, nodes):
            continue
        impact = instability_text(kind, nodes)
        if kind in ("crashes", "pauses"):
            cause = f"the last time was {duration(max(0, assessment.now - period.last_at))} ago"
        else:
            age = duration(max(0, assessment.now - last_missed_probe_at(assessment.view, period)))
            cause = f"probes timed out, most recently {age} ago"
        finding = diagnosed_finding("contact-unstable", impact, cause, nodes=nodes, subcode=kind)
        yield finding.with_steps(_steps(assessment.view, kind, nodes))


def check_earlier_instability(assessment: Assessment) -> Iterator[Finding]:
    """Mention the latest period of each subject, if that period is over. The latest comes first."""
    now = assessment.now
    periods = _unreported_periods(assessment, recent_periods(assessment.view, now))
    latest = {each.nodes: each for each in periods}
    for period in sorted(latest.values(), key=lambda each: -each.last_at):
        if period.held_until <= now:
            subject = instability_text(period.kind, period.nodes, is_over=True)
            length, age = duration(period.last_at - period.began), duration(now - period.last_at)
            text = f"{subject} for at least {length}, until {age} ago"
            short = f"{subject} until {age} ago"
            yield info_finding("unstable", text, short, subcode="earlier", nodes=period.nodes)


_PASSING: Final = (
    Symptom.LOST_CONTACT
    | Symptom.MASTER_AGREED
    | Symptom.ALL_WELL
    | Symptom.RECOVERED
    | Symptom.PASSING_NEWS
)
"""The findings that come and go while a node or a link is unstable."""

RULES: Final = (
    Rule(
        "crash-loop",
        check_repeated_restarts,
        "warning",
        "The peers of a masterless node have seen it restart at least three times in five minutes, "
        "without an announced stop or a fault command. The alarm ends once the node has stayed up for "
        "twice its longest recent run. A lone node has no peers, so it reports no restarts.",
        absorbs=_PASSING,
        part="cause",
        screen="members",
        shown="always",
        dashboard="short",
        explains_suspicions=True,
        advice=(crash_advice,),
    ),
    Rule(
        "contact-unstable",
        check_stability,
        "info",
        "Masterless nodes keep losing contact. A node is involved in five missed probes on three "
        "occasions within 30 s, or has paused, restarted or been isolated twice. The notice ends after "
        "30 to 90 s of calm.",
        subcodes={
            "crashes": "The listed nodes keep restarting.",
            "pauses": "The processes of the listed nodes keep pausing.",
            "node": "Nearly all missed probes involve one node.",
            "group": "Nearly all missed probes involve one of the listed nodes, which are a minority.",
            "link": "Nearly all missed probes are between two nodes.",
            "network": "No node and no minority explains the missed probes.",
        },
        absorbs=_PASSING,
        state="DEGRADED",
        allows_service=True,
        part="cause",
        screen="members",
        shown="always",
        dashboard="short",
        explains_suspicions=True,
        advice=(own_steps,),
    ),
    Rule(
        "unstable",
        check_repeated_failures,
        "info",
        "The cluster is serving, but it has failed repeatedly.",
        subcodes={"failures": "A node has failed at least three times in five minutes."},
        state="DEGRADED",
        shown="always",
    ),
    Rule(
        "unstable/elections",
        check_repeated_elections,
        "info",
        "The leader of a quorum, range or queue has changed at least four times in five minutes.",
        state="DEGRADED",
        shown="always",
    ),
    Rule(
        "unstable/restarts",
        check_repeated_restarts,
        "info",
        "A masterless node has restarted repeatedly, but is in no `crash-loop`. The notice lasts until at "
        "least five minutes after the last restart, or until the node leaves.",
        state="DEGRADED",
        allows_service=True,
        shown="always",
        dashboard="news",
        is_expected=lambda _: True,
        advice=(crash_advice,),
    ),
    Rule(
        "unstable/earlier",
        check_earlier_instability,
        "info",
        "Masterless nodes kept losing contact until at most five minutes ago.",
        shown="always",
        dashboard="news",
    ),
)
