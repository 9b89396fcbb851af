"""Running members whose HTTP API fails, or that send no reports to this observer.

A member of an external system was not polled yet, has stopped responding, or refuses connections. Only a
refused connection indicates a failure. For a masterless node, requests to the HTTP API can fail.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from cluster.client.failure_table import ADD_ROUTE, FAILURE_TABLE, has_responded, member_steps
from cluster.client.protocol import REQUIRES_TLS
from cluster.config import SECOND
from cluster.observe.health.absences import unreported_members
from cluster.observe.health.advice_step import AdviceStep, Case
from cluster.observe.health.incidents import refuses_connections, undetected_failure_text
from cluster.observe.health.rule import family
from cluster.observe.health.statements import info_finding
from cluster.observe.health.symptoms import Symptom
from cluster.observe.state.assessment import Assessment
from cluster.observe.state.nodes.agreement import MemberViews, is_node_monitored
from cluster.observe.state.nodes.diagnoses import has_failing_api
from cluster.observe.state.nodes.liveness import liveness
from cluster.observe.state.nodes.node_states import NOT_READY
from cluster.observe.state.nodes.request_failures import member_failures
from cluster.observe.state.nodes.stability import has_unstable_link
from cluster.observe.state.system import is_inspected, nodes_reported_by_adapter
from cluster.observe.view.model import ClusterView, NodeView
from cluster.observe.wording.commands import address_of, own_command
from cluster.observe.wording.finding_text import uncapitalize
from cluster.runtime.http_api.http_client import HANGS, OVERLOADED, REFUSES
from cluster.util.grammar import counted, joined, singular_or_plural, with_verb
from cluster.util.quantities import duration
from cluster.values.members import MemberState, NodeId
from cluster.values.observer.findings import BOOTING, OUT_OF_REACH, Finding
from cluster.values.observer.request_failures import FailureKind, RequestFailure

NOTICING_US: Final = 30_000_000
"""Time without a suspicion after which a node that refuses connections is probably healthy."""
_SHARED_FAILURES: Final = {
    REFUSES: "refuse connections",
    OVERLOADED: "are overloaded with connections",
    REQUIRES_TLS: "require TLS",
}


def check_http_apis(assessment: Assessment) -> Iterator[Finding]:
    view = assessment.view
    failing = nodes_with_failing_api(view, assessment.membership)
    overloaded = [name for name in failing if view.nodes[name].http_failure == OVERLOADED]
    encrypted = [name for name in failing if view.nodes[name].http_failure == REQUIRES_TLS]
    if unreachable := [name for name in failing if name not in (*overloaded, *encrypted)]:
        yield _failing_api_finding(view, unreachable)
    if encrypted:
        finding = _failing_api_finding(view, encrypted)
        finding = replace(finding, short_step="enable TLS on all nodes")
        yield finding.with_steps(failure_steps("requires-tls", encrypted))
    if overloaded:
        yield replace(
            _failing_api_finding(view, overloaded),
            subcode="http-overloaded",
            short=f"{with_verb(overloaded, 'has', 'have')} too many connections",
            short_step="close idle connections",
        ).with_steps(failure_steps("overloaded", overloaded))


def failure_steps(kind: FailureKind, names: Sequence[NodeId]) -> list[str]:
    """Return the advice for a kind of failure as clauses. That advice must name no address."""
    steps = member_steps(kind, joined(names), [""])
    return [uncapitalize(step, ()).removesuffix(".") for step in steps]


def _failing_api_finding(view: ClusterView, names: list[NodeId]) -> Finding:
    failures = {view.nodes[name].http_failure for name in names}
    clients = "http:// clients" if failures == {REQUIRES_TLS} else "clients"
    predicate = f"{singular_or_plural(names, 'is', 'are')} not serving {clients}"
    if failures == {HANGS} and has_unstable_link(view, view.at, names):
        predicate = "might not be serving clients"  # Probes get lost.
    failure, *others = failures
    if len(names) == 1:
        cause = f"its HTTP API {api_failure_text(failure)}"
    elif failure in _SHARED_FAILURES and not others:
        cause = f"their HTTP APIs {_SHARED_FAILURES[failure]}"
    else:
        cause = "their HTTP APIs do not respond"
    short = f"{joined(names)} {predicate}"
    return Finding(
        "member-away",
        f"{joined(names, len(names))} {predicate}",
        cause,
        tuple(names),
        subcode="http-fails",
        summary=f"{short}: {cause}",
        short=short,
    )


def nodes_with_failing_api(view: ClusterView, membership: MemberViews) -> list[NodeId]:
    """Return the masterless nodes that are alive but whose HTTP API is failing."""
    return [
        name
        for name, node in view.nodes.items()
        if has_failing_api(view, name)
        and membership.majority_state(name) is MemberState.ALIVE
        and not node.cannot_respond
    ]


def api_failure_text(failure_code: str) -> str:
    """Return the display text for a stored value of `NodeView.http_failure`."""
    return "accepts connections but does not respond" if failure_code == HANGS else failure_code


def check_silent_members(assessment: Assessment) -> Iterator[Finding]:
    """Report the members that send no reports, although their peers consider them alive."""
    view, membership = assessment.view, assessment.membership
    if not assessment.is_calm or not membership.all_agree:
        return
    silent: list[NodeId] = []
    stopped: list[NodeId] = []
    for name in unreported_members(assessment, MemberState.ALIVE):
        if is_node_monitored(view, name):
            silent.append(name)
        elif liveness(view, name, assessment.now) == "stopped":
            stopped.append(name)
    if silent:
        yield _silent_nodes_finding(assessment, silent)
    if stopped:
        short = f"{with_verb(stopped, 'has', 'have')} stopped"
        text = f"{short}, and no sampled node has noticed yet"
        yield info_finding("node-silent", text, short, subcode="unsampled", nodes=stopped)


def _silent_nodes_finding(assessment: Assessment, silent: list[NodeId]) -> Finding:
    """Describe nodes that don't report to the dashboard although their peers consider them alive."""
    if assessment.is_external:
        return _silent_external_nodes_finding(assessment, silent)
    view, now = assessment.view, assessment.now
    peers = f"according to {singular_or_plural(silent, 'its', 'their')} peers"
    alive = f"{with_verb(silent, 'is', 'are')} alive {peers}"
    failures = member_failures(view, assessment.membership)
    kinds: set[FailureKind] = {
        failures[name].kind if name in failures else "unreachable" for name in silent
    }
    if kinds != {"unreachable"}:
        labels = ", ".join(sorted({FAILURE_TABLE[kind].label for kind in kinds}))
        text = f"{alive}, but requests from here fail ({labels})"
        short = f"Requests to {joined(silent)} fail ({labels})"
        subcode = "auth" if kinds <= {"token-rejected", "token-scope"} else "http-unreachable"
    elif any(not view.nodes[name].connected for name in silent):
        api = singular_or_plural(silent, "its HTTP API is", "their HTTP APIs are")
        text, subcode = f"{alive}, but {api} unreachable", "http-unreachable"
        short = f"The HTTP API of {joined(silent)} is unreachable"
    else:
        age = duration(now - min(view.nodes[name].reported_at for name in silent))
        late = f"{singular_or_plural(silent, 'has', 'have')} not reported for {age}"
        text, short, subcode = f"{alive}, but {late}", f"{joined(silent)} {late}", "reports-late"
    return info_finding("node-silent", text, short, subcode=subcode, nodes=silent)


def _silent_external_nodes_finding(assessment: Assessment, silent: list[NodeId]) -> Finding:
    view, now, observers = assessment.view, assessment.now, assessment.membership.observers
    total = len(observers) + len(silent)
    all_alive = f"{with_verb(observers, 'reports', 'report')} all {total:,} members alive"

    def notice(subcode: str, detail: str, short_detail: str = "") -> Finding:
        short = "; ".join(filter(None, (all_alive, short_detail)))
        return info_finding(
            "node-silent", f"{all_alive}; {detail}", short, subcode=subcode, nodes=silent
        )

    reasons: list[str] = []
    nodes_by_subcode: dict[str, set[NodeId]] = {}
    for finding in view.adapter_findings:
        if finding.code == OUT_OF_REACH:
            reasons.append(finding.impact)
            nodes_by_subcode.setdefault(finding.subcode, set()).update(finding.nodes)
    if nodes_by_subcode.get(BOOTING, set()).issuperset(silent):  # The adapter's notice follows.
        return info_finding("node-silent", all_alive, subcode="booting", nodes=silent)
    if nodes_reported_by_adapter(view, OUT_OF_REACH).issuperset(silent):
        short = f"{with_verb(silent, 'is', 'are')} unreachable from here"
        return notice("out-of-reach", ", ".join(reasons), short)
    if warning := _refusal_warning(view, now, silent) or _failed_poll_warning(view, silent):
        return warning
    if "large-cluster" in nodes_by_subcode:
        count = counted(len(observers), "member list")
        return notice("large-cluster", f"the cluster is too large to compare more than {count}")
    if slow := [name for name in silent if view.nodes[name].reported_at]:
        return _silence_warning("slow", slow, f"{with_verb(slow, 'is', 'are')} slow to respond")
    verb = singular_or_plural(silent, "was", "were")
    addresses = singular_or_plural(silent, "its address", "their addresses")
    detail = f"{joined(silent)} {verb} not polled (add {addresses})"
    return notice("not-polled", detail, f"{len(silent):,} {verb} not polled")


def _refusal_warning(view: ClusterView, now: int, silent: list[NodeId]) -> Finding | None:
    names = [name for name in silent if refuses_connections(view, name)]
    if not names:
        return None
    text = f"{with_verb(names, 'refuses', 'refuse')} connections"
    if now - max(view.nodes[name].process_since for name in names) >= NOTICING_US:
        return _silence_warning("refused", names, text)
    detail = undetected_failure_text(view) if len(names) == 1 else ""
    return _silence_warning("refused-unnoticed", names, text, detail)


def _failed_poll_warning(view: ClusterView, silent: list[NodeId]) -> Finding | None:
    names = [name for name in silent if not view.incident_log.cluster.node(name).reachable]
    if not names:
        return None
    if all(view.nodes[name].poll_failure == "auth" for name in names):
        subcode, text = "auth", f"{with_verb(names, 'rejects', 'reject')} the credentials"
    elif all(view.nodes[name].reported_at for name in names):
        subcode, text = "stopped-answering", f"{joined(names)} stopped responding"
    else:
        subcode, text = "never-answered", f"{with_verb(names, 'is', 'are')} not responding"
    if all(view.nodes[name].poll_failure == "not-ready" for name in names):
        text = f"{with_verb(names, 'is', 'are')} {NOT_READY}"
    return _silence_warning(subcode, names, text)


def _silence_warning(subcode: str, nodes: list[NodeId], symptom: str, detail: str = "") -> Finding:
    """Return a warning whose default detail says that the peers consider the nodes alive."""
    peers = singular_or_plural(nodes, "its peers consider it", "their peers consider them")
    text = f"{symptom}; {detail or f'{peers} alive'}"
    return info_finding("node-silent", text, symptom, subcode=subcode, nodes=nodes)


_DETECTION_US: Final = 10 * SECOND
"""Microseconds within which the peers suspect a node that has stopped."""
_KINDS_WITH_ALARM_STEP: Final[tuple[FailureKind, ...]] = ("expired", "overloaded", "requires-tls")
"""The causes whose alarms already come with the step."""


def request_advice(case: Case) -> Iterator[AdviceStep]:
    """Yield one step for each cause of failed requests."""
    assessment = case.assessment
    failures = _failures_to_repair(assessment)
    nodes: dict[FailureKind, list[NodeId]] = {}
    for name, failure in failures.items():
        nodes.setdefault(failure.kind, []).append(name)
    for kind, names in nodes.items():
        steps = member_steps(kind, joined(names), [failures[name].address for name in names])
        # A refusal without an alarm comes from an address that might be valid only on another host.
        has_alarm = any(assessment.view.nodes[name].http_failure for name in names)
        if kind in ("unreachable", "refused") and not has_alarm:
            if retry := _other_address_step(assessment, names):
                steps[:1] = retry, f"If that fails too, {uncapitalize(steps[0], ())}"
            yield AdviceStep.of_parts([*steps, ADD_ROUTE], action="open-route", nodes=names)
        elif steps:
            yield AdviceStep.of_parts(steps)


def _failures_to_repair(assessment: Assessment) -> dict[NodeId, RequestFailure]:
    view = assessment.view
    failures = member_failures(view, assessment.membership)
    for name in assessment.nodes_with("unread"):
        node = view.nodes[name]
        if name not in failures and not node.http_failure:  # No attempt has had any result.
            failures[name] = RequestFailure("unreachable", node.window or name)
    return {
        name: failure
        for name, failure in failures.items()
        if failure.kind not in _KINDS_WITH_ALARM_STEP
        and (has_responded(failure) or _is_silence_unexplained(assessment, name))
    }


def _is_silence_unexplained(assessment: Assessment, name: NodeId) -> bool:
    """Return whether requests that get no response need a step of their own."""
    view = assessment.view
    if view.launcher or not is_inspected(view) or has_unstable_link(view, assessment.now, (name,)):
        return False
    # A node that has just stopped reporting had a route. Its peers will soon show whether it has failed.
    is_reporting = name in assessment.membership.observers
    return is_reporting or view.nodes[name].reported_at < assessment.now - _DETECTION_US


def _other_address_step(assessment: Assessment, unread: Sequence[NodeId]) -> str:
    """Return the step for members that `status` might not have contacted, or an empty string.

    `status` contacts only the members that the node at the given address lists.
    """
    view, observers = assessment.view, assessment.membership.observers
    for name in unread:
        listing = [each for each in observers if _lists(view.nodes[each], name)]
        if 0 < len(listing) < len(observers):
            names = joined([each for each in unread if _lists(view.nodes[listing[0]], each)])
            command = own_command("status", address_of(view, listing[0]))
            return f"Not every node lists {name} as a member. To read {names}, run {command}."
    return ""


def _lists(observer: NodeView, name: NodeId) -> bool:
    belief = observer.beliefs.get(name)
    return belief is not None and belief.state is not MemberState.LEFT


_failing_api = family(check_http_apis, "critical", explains=Symptom.UNREAD_NODE, part="cause")
_unread = family(check_silent_members, "info", kinds=Symptom.UNREAD_NODE)

RULES: Final = (
    _failing_api(
        "member-away/http-fails",
        "A node is alive according to its peers, but its HTTP API refuses connections, doesn't "
        "respond, or requires TLS that the command doesn't use.",
        advice=(request_advice,),
    ),
    _failing_api(
        "member-away/http-overloaded",
        "A node rejects every request, because it has too many HTTP connections.",
    ),
    _unread(
        "node-silent",
        "A node is alive according to its peers, but masterless receives no reports from it.",
        explains=Symptom.ABSENCE | Symptom.RECOVERED,
        replaces=("false-alarm", "nodes-agree"),
        tone="warn",
        per_node=True,
        subcodes={
            "http-unreachable": "Requests from here to the node's HTTP API fail. The text gives the cause.",
            "reports-late": "The node is connected, but has not reported recently.",
            "unsampled": "A node outside the sample has stopped.",
            "refused-unnoticed": "The node refuses connections, and no peer has noticed yet.",
            "refused": "The node has refused connections for a long time, and its peers still consider it alive.",
            "auth": "The node rejects the credentials.",
            "stopped-answering": "The node has stopped responding to polls.",
            "never-answered": "The node has never responded to a poll.",
            "slow": "The node responds to polls slowly.",
        },
        advice=(request_advice,),
    ),
    _unread("node-silent/booting", "The node isn't polled until it has started."),
    _unread("node-silent/out-of-reach", "The node can't be reached from here."),
    _unread("node-silent/large-cluster", "The cluster is too large to poll every node."),
    _unread("node-silent/not-polled", "The node's address was not specified."),
)
