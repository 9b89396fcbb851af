"""Decides whether requests work. Every finding and every output takes that from `client_effect`.

The outcome for a node follows from its own report and from its side, so an idle cluster has one too.
Measured failures overrule it. Measured successes refute only that all writes fail, because they cover
only some keys, and a workload that retries on other nodes hides the failures of one node.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Final, Literal, NamedTuple

from cluster.config import SECOND
from cluster.observe.health.refusals import (
    SPAN_US,
    MeasuredFailures,
    has_failing_writes,
    has_saved_writes,
    measured_failures,
)
from cluster.observe.health.rule import Rule, family
from cluster.observe.health.statements import SHORT_NAMES_MAX, info_finding, sorted_nodes
from cluster.observe.health.symptoms import Symptom
from cluster.observe.state.assessment import Assessment, Side
from cluster.observe.state.data.ring_options import nodes_by_ring_options
from cluster.observe.state.nodes.diagnoses import ABSENT, FAILED_DISK, has_failing_api
from cluster.observe.state.nodes.liveness import is_kept_waiting
from cluster.observe.state.nodes.request_failures import member_failures
from cluster.observe.state.nodes.service import has_wrong_options, is_waiting_to_join
from cluster.observe.state.system import is_inspected
from cluster.util.grammar import counted, joined, singular_or_plural
from cluster.util.memo import cached
from cluster.util.percentages import format_percent
from cluster.values.faults import FAULTS
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from cluster.values.snapshot import RECENT_US

Outcome = Literal["served", "failing", "unknown"]
"""Whether all requests through a node succeed, some or all of them fail, or the reports don't say."""
EffectKind = Literal[
    "unknown", "unverified", "served", "can-time-out", "reads-incomplete",
    "some-failed", "some-fail", "some-nodes-fail", "reads-fail", "writes-fail", "none-served",
]  # fmt: skip
"""The subcodes of `client-effect`, and "unknown" for a cluster that can't be assessed."""


class ClientEffect(NamedTuple):
    """What happens to the requests of clients at present."""

    kind: EffectKind
    text: str = ""
    """A sentence without a final period. It is empty if the effect is unknown."""
    short: str = ""
    nodes: tuple[NodeId, ...] = ()
    """The running nodes through which every request fails."""
    shortest: str = ""
    """The fewest words that still say what fails, for a verdict that lacks room."""
    outcomes: Mapping[NodeId, Outcome] = {}
    """The outcome for each serving node that was read. Nothing is claimed about other nodes."""
    writing: tuple[NodeId, ...] = ()
    """The nodes through which every write succeeds."""
    scope: str = ""
    """A suffix such as " through n1 and n2", or an empty string if no other node can be serving."""

    @property
    def where(self) -> str:
        """The fewest words that name or count `nodes`, or an empty string if there are none."""
        return f"Requests fail on {joined(self.nodes, 1)}" if self.nodes else ""

    @property
    def is_impaired(self) -> bool:
        """Whether requests fail, or can fail. No total has a green mark then."""
        return self.kind not in ("unknown", "served")

    @property
    def fails(self) -> bool:
        """Whether some requests certainly fail."""
        return self.is_impaired and self.kind not in (
            "unverified",
            "can-time-out",
            "reads-incomplete",
        )


class _Evidence(NamedTuple):
    """The measured outcomes that apply to the requests whose effect is decided."""

    failures: bool = True
    failed_writes: bool = True
    saved_writes: bool = True


UNKNOWN_EFFECT: Final = ClientEffect("unknown")
_SOME_WRITES_FAIL: Final = "Some writes fail"
_WRITES_CAN_FAIL: Final = "Writes can fail"
_MISSING_KEYS_FAIL: Final = ", but some reads of missing keys fail"
_RATE_CODES: Final = {"some-fail": "few-answered", "some-nodes-fail": "client-answers"}
"""The effects that don't say how many requests fail, and the codes of the findings that do."""


def check_client_effect(assessment: Assessment) -> Iterator[Finding]:
    """State the effect on clients, and the only rate that a screen shows while requests fail."""
    effect = client_effect(assessment)
    if effect.kind == "unknown":
        return
    yield info_finding(
        "client-effect", effect.text, effect.short, subcode=effect.kind, nodes=effect.nodes
    )
    failures = measured_failures(assessment.view, assessment.now)
    # The share that nodes report covers only the nodes that fail.
    is_overall = failures is not None and failures.span_us == SPAN_US
    if failures and failures.is_frequent and is_overall and effect.kind in _RATE_CODES:
        short = f"{format_percent(failures.share)} of recent requests failed"
        if failures.paused:
            short += f" at {joined(failures.paused, SHORT_NAMES_MAX)}"
        yield info_finding(_RATE_CODES[effect.kind], str(failures), short)


@cached()
def client_effect(assessment: Assessment) -> ClientEffect:
    """Return whether requests work. Only its adapter can say that of an external system."""
    return _decide_effect(assessment, _Evidence())


def effect_with_other_quorums(assessment: Assessment, default: Assessment) -> ClientEffect:
    """Return whether requests work with the quorums of `assessment`, which aren't those of `default`.

    The nodes measure the requests of all clients together. A failure that the default quorums
    explain says nothing about smaller ones. A success refutes only a failure of the disks, and only
    for a quorum that isn't larger.
    """
    sides = list(zip(assessment.sides, default.sides, strict=True))
    writes_more = any(own.writable > other.writable for own, other in sides)
    reads_more = any(own.readable > other.readable for own, other in sides)
    do_only_disks_fail = bool(assessment.refusing) and not assessment.most_unreadable
    evidence = _Evidence(
        failures=not (writes_more or reads_more),
        failed_writes=not writes_more,
        saved_writes=do_only_disks_fail and assessment.write_quorum <= default.write_quorum,
    )
    return _decide_effect(assessment, evidence)


def _can_be_assessed(assessment: Assessment) -> bool:
    if assessment.is_external or assessment.ring is None or not assessment.read_quorum:
        return False
    # The assessment assumes that all nodes follow the same rules.
    has_wrong_node = any(has_wrong_options(node) for node in assessment.live_nodes)
    return not has_wrong_node and len(nodes_by_ring_options(assessment)) <= 1


def _decide_effect(assessment: Assessment, evidence: _Evidence) -> ClientEffect:
    if not _can_be_assessed(assessment):
        return UNKNOWN_EFFECT
    view, total = assessment.view, len(assessment.replicas)
    unread = set(assessment.nodes_with("unread", *ABSENT) if is_inspected(view) else ())
    unread.update(name for name in view.nodes if has_failing_api(view, name))
    unread.update(member_failures(view, assessment.membership))
    unread.difference_update(assessment.nodes_with("stopped"))
    failures = _current_failures(assessment) if evidence.failures else None
    # A node that has found no peer serves requests only if it has made itself master.
    blocked = [name for name in assessment.unjoined if name not in assessment.masters]
    outcomes: dict[NodeId, Outcome] = dict.fromkeys(blocked, "failing")
    writing: list[NodeId] = []
    for side in assessment.sides:
        predicted = _predict(assessment, side)
        is_certain = not (side.is_impaired or side.depends_on_unread or side.blocked_keys)
        for name in (name for name in side.nodes if name not in unread):
            limit = side.limits.get(name)
            outcomes[name] = predicted if limit is None else "failing"
            if (
                (limit is not None and limit.unreadable == limit.unwritable == total)
                or is_kept_waiting(view, view.nodes[name], assessment.now)
                or not (side.readable or side.writable)
            ):
                outcomes[name] = "failing"
                blocked.append(name)
            elif predicted != "failing" and failures and name in failures.nodes:
                outcomes[name] = "failing"
            elif is_certain and len(side.writable) == total and limit is None:
                writing.append(name)
    if evidence.failed_writes:
        writing = [name for name in writing if not has_failing_writes(view, assessment.now, name)]
    if unread and not outcomes:
        return UNKNOWN_EFFECT
    is_partial = unread or (outcomes and _might_have_unknown_members(assessment))
    scope = f" through {joined(list(outcomes), SHORT_NAMES_MAX)}" if is_partial else ""
    if len(blocked) == len(outcomes):
        effect = _total_outage(blocked, scope)
    elif blocked:
        effect = _outage_of_some_nodes(assessment, blocked, outcomes, scope)
    else:
        do_writes_succeed = len(writing) == len(outcomes)
        effect = (
            _partial_outage(assessment, scope, do_writes_succeed=do_writes_succeed)
            or _outage_of_limited_nodes(assessment)
            or _effect_without_outage(assessment, failures, scope)
        )
    is_outage = effect.kind in ("writes-fail", "none-served")
    if is_outage and evidence.saved_writes and not assessment.limits:
        effect = _with_saved_writes(assessment, effect, scope)
    outcomes = _with_reads_of_missing_keys(assessment, outcomes)
    short = effect.short or effect.text
    return effect._replace(short=short, outcomes=outcomes, writing=tuple(writing), scope=scope)


def _with_reads_of_missing_keys(
    assessment: Assessment, outcomes: dict[NodeId, Outcome]
) -> dict[NodeId, Outcome]:
    """Correct the outcomes of the nodes that serve stored keys, but can't report every missing one."""
    corrected = dict(outcomes)
    for side in assessment.sides:
        for name in side.nodes if _cannot_prove_absence(assessment, side.nodes) else ():
            if outcomes.get(name) == "served":
                corrected[name] = "failing"
    return corrected


def _might_have_unknown_members(assessment: Assessment) -> bool:
    """Return whether only empty nodes were read. They can't list the cluster for which they wait."""
    return is_inspected(assessment.view) and all(map(is_waiting_to_join, assessment.live_nodes))


def _predict(assessment: Assessment, side: Side) -> Outcome:
    answered = side.writable
    if not side.is_new_cluster:
        answered &= side.readable | assessment.started_empty
    if side.blocked_keys or len(answered) < len(assessment.replicas):
        return "failing"
    if side.is_impaired or side.depends_on_unread or side.readable != answered:
        return "unknown"
    if assessment.doubted:
        return "unknown"  # A read of a missing key fails.
    return "served"


def _current_failures(assessment: Assessment) -> MeasuredFailures | None:
    failures = measured_failures(assessment.view, assessment.now)
    # A stray failure is not a problem in a cluster without a fault.
    if failures and (failures.is_frequent or not assessment.is_calm or assessment.has_faulty_links):
        return failures
    return None


def _with_saved_writes(assessment: Assessment, outage: ClientEffect, scope: str) -> ClientEffect:
    """Correct an outage of all writes if some succeed. A full disk can have room in the pages that it
    uses, and a client of a masterless cluster can ask for a smaller quorum.
    """
    # No report says when a disk began to fail, so only a fresh success refutes an error.
    has_disk_error = assessment.refusing and not _do_only_full_disks_stop_writes(assessment)
    span_us = SPAN_US if has_disk_error else RECENT_US
    if not has_saved_writes(assessment.view, assessment.now, span_us):
        return outage
    if assessment.refusing and not assessment.most_unreadable:
        text = "Some writes succeed, but others can fail"
        return ClientEffect("some-fail", text, shortest=_WRITES_CAN_FAIL)
    if assessment.architecture != "masterless":
        return outage
    requests = "Writes" if outage.kind == "writes-fail" else "Requests"
    text = f"{requests}{scope} with the default quorum fail"
    return outage._replace(text=text, short=text, shortest=_SOME_WRITES_FAIL)


def _total_outage(nodes: list[NodeId], scope: str) -> ClientEffect:
    short = f"All requests{scope} fail"
    shortest = f"Requests fail on {joined(nodes, 1)}" if scope else short
    return ClientEffect(
        "none-served", f"All reads and writes{scope} fail", short, shortest=shortest
    )


def _outage_of_some_nodes(
    assessment: Assessment, blocked: list[NodeId], outcomes: Mapping[NodeId, Outcome], scope: str
) -> ClientEffect:
    names, others = joined(blocked, SHORT_NAMES_MAX), [n for n in outcomes if n not in blocked]
    short = f"Requests fail through {names}"
    if all(outcomes[name] == "served" for name in others):
        text = f"{short}, but not through {joined(others, SHORT_NAMES_MAX)}"
        if _cannot_prove_absence(assessment, others):
            text += ", except for some reads of missing keys"
        # Masterless peers stop waiting before a person has read the first wording, so it stays.
        if not scope and assessment.architecture != "masterless":
            short = f"Only requests through {names} fail"
    elif any(side.is_impaired and side.writable for side in assessment.sides):
        text = f"{short}, and can time out elsewhere"
    else:
        text = f"{short}, and can fail elsewhere"
    return ClientEffect("some-nodes-fail", text, short, tuple(blocked), shortest=_SOME_WRITES_FAIL)


def _partial_outage(
    assessment: Assessment, scope: str, *, do_writes_succeed: bool
) -> ClientEffect | None:
    """Describe the reads or the writes that the sides can't serve, if there are any."""
    sides, total, unreadable = (
        assessment.sides,
        len(assessment.replicas),
        assessment.most_unreadable,
    )
    reads = "all reads" if unreadable == total else f"{format_percent(unreadable / total)} of reads"
    if assessment.is_split or (assessment.limits and unreadable < total):
        reads = "some reads"  # The share differs between the nodes.
    if not any(side.writable for side in sides):
        short = f"All writes{scope} fail"
        if _do_only_full_disks_stop_writes(assessment):
            short = f"Writes{scope} that need space fail"
        text = f"{short}, and so do {reads}" if unreadable else short
        return ClientEffect("writes-fail", text, short, shortest="Writes fail" if scope else short)
    if any(len(side.writable) < total for side in sides):
        text = "Some reads and writes fail" if unreadable else _SOME_WRITES_FAIL
        return ClientEffect("some-fail", text, shortest=_SOME_WRITES_FAIL)
    if keys := max(side.blocked_keys for side in sides):
        text = f"Requests for {counted(keys, 'key')} fail"
        return ClientEffect("some-fail", text, shortest=_SOME_WRITES_FAIL)
    if not unreadable:
        return None
    if not do_writes_succeed:
        text = f"Writes can fail, and {reads}{scope} fail"
        return ClientEffect("reads-fail", text, shortest=_WRITES_CAN_FAIL)
    shortest = "Only reads fail" if unreadable == total else "Only some reads fail"
    text = _writes_succeed_but(assessment, f"{reads} fail", scope)
    return ClientEffect("reads-fail", text, shortest="Some reads fail" if scope else shortest)


def _outage_of_limited_nodes(assessment: Assessment) -> ClientEffect | None:
    """Describe the requests that fail only through some nodes of a side, if there are any."""
    limits = assessment.limits
    if not limits:
        return None
    where = f"through {joined(sorted_nodes(limits), SHORT_NAMES_MAX)}"
    if any(limit.unwritable for limit in limits.values()):
        return ClientEffect("some-fail", f"Some requests {where} fail", shortest=_SOME_WRITES_FAIL)
    short = f"Some reads {where} fail"
    # A write tries the unreachable owners first, and its time can end before it finds a fallback node.
    text = f"{short}, and writes can time out"
    return ClientEffect("reads-fail", text, short, shortest="Some reads fail")


def _do_only_full_disks_stop_writes(assessment: Assessment) -> bool:
    """Return whether deletes still succeed, as do the writes that fit into a page in use. A disk that
    was filled on purpose rejects those too.
    """
    failed = assessment.nodes_with(*FAILED_DISK)
    if not failed or assessment.most_unreadable:
        return False
    faults = assessment.view.incident_log.cluster.host_faults
    filled = {fault.subject for fault in faults if FAULTS[fault.kind].commits == "rejected"}
    return all(assessment.view.nodes[name].disk_full and name not in filled for name in failed)


def _effect_without_outage(
    assessment: Assessment, failures: MeasuredFailures | None, scope: str
) -> ClientEffect:
    is_impaired = any(side.is_impaired for side in assessment.sides)
    is_new = any(side.is_new_cluster for side in assessment.sides)
    if (assessment.doubted or is_new) and not failures:
        text = _writes_succeed_but(assessment, "reads can miss data", scope)
        if is_impaired:
            text = "Requests can time out, and reads can miss data"
        return ClientEffect("reads-incomplete", text, shortest="Reads can miss data")
    unseen = sorted_nodes({name for node in assessment.live_nodes for name in node.unseen_members})
    if unseen and not is_impaired and not assessment.is_split:
        problem = f"reads fail for any key that only {joined(unseen, SHORT_NAMES_MAX)} might have"
        text = _writes_succeed_but(assessment, problem, scope)
        return ClientEffect("reads-fail", text, "Some reads fail", shortest="Some reads fail")
    if failures and failures.paused and not is_impaired:
        names = joined(failures.paused, SHORT_NAMES_MAX)
        return ClientEffect(
            "some-fail", f"Requests that are sent to {names} fail", f"Requests to {names} fail"
        )
    # Only a workload shows that failures continue, because the nodes' counts cover a longer time.
    if failures and (is_impaired or failures.span_us == SPAN_US):
        short = _failures_of_split(assessment)
        return ClientEffect(
            "some-fail", "Some reads or writes fail", short, shortest=_WRITES_CAN_FAIL
        )
    if failures:
        text = f"Some reads or writes failed in the last {failures.span_us // SECOND} s"
        return ClientEffect("some-failed", text, "Some requests failed", shortest="Requests failed")
    if is_impaired:
        return ClientEffect("can-time-out", "Requests can time out")
    if any(side.depends_on_unread for side in assessment.sides):
        text = f"Whether requests work depends on {joined(assessment.nodes_with('unread'))}"
        return ClientEffect("unverified", f"{text} (not read)", "The effect on clients is unknown")
    if assessment.is_split and not scope:
        text = short = _sides_accept_writes(assessment)
        if _cannot_prove_absence(assessment, assessment.view.nodes):
            text += _MISSING_KEYS_FAIL
        return ClientEffect("served", text, short)
    others = singular_or_plural(assessment.membership.observers, "node serves", "nodes serve")
    shortest = f"The other {others} clients" if scope else ""
    text = short = f"Clients can read and write{scope}"
    if _cannot_prove_absence(assessment, assessment.view.nodes):
        text += _MISSING_KEYS_FAIL
        short = f"Clients can write and read existing keys{scope}"
    return ClientEffect("served", text, short, shortest=shortest)


def _cannot_prove_absence(assessment: Assessment, nodes: Iterable[NodeId]) -> bool:
    """Return whether some of these nodes have too few complete replicas of a partition on their side
    to report that a key is missing.
    """
    if assessment.architecture != "masterless":
        return False
    return any(
        min(map(len, side.holders)) <= side.ring.replicas - assessment.write_quorum
        for side in assessment.sides
        if side.ring is not None and not set(side.nodes).isdisjoint(nodes)
    )


def _failures_of_split(assessment: Assessment) -> str:
    """Say which requests fail although both sides accept writes, if only a split can explain that."""
    view, now = assessment.view, assessment.now
    if len(assessment.sides) != 2 or assessment.architecture != "masterless":
        return ""
    if any(assessment.side_of(name) is None for name in assessment.down):
        return ""
    can_writes_fail = any(
        side.is_impaired or any(has_failing_writes(view, now, name) for name in side.nodes)
        for side in assessment.sides
    )
    return f"{'Requests' if can_writes_fail else 'Reads'} that need both sides fail"


def _writes_succeed_but(assessment: Assessment, problem: str, scope: str) -> str:
    if assessment.is_split and not scope:
        return f"{_sides_accept_writes(assessment)}; {problem}"
    return f"Writes{scope} succeed, but {problem}"


def _sides_accept_writes(assessment: Assessment) -> str:
    return f"{'Both' if len(assessment.sides) == 2 else 'All'} sides accept writes"


_effect = family(
    check_client_effect, "info", part="effect", dashboard="short", kinds=Symptom.CLIENT_EFFECT
)

RULES: Final = (
    _effect(
        "few-answered",
        "A large share of the current client operations failed.",
        dashboard="long",
        state="DEGRADED",
        tone="bad",
        shown="always",
        explains=Symptom.CLIENT_EFFECT,
        kinds=Symptom.FAILING_REQUESTS,
    ),
    _effect(
        "client-effect/none-served",
        "All requests fail through the nodes that were read.",
        state="UNAVAILABLE",
        shown="as-effect",
        kinds=Symptom.CLIENT_EFFECT | Symptom.FAILING_REQUESTS,
    ),
    _effect(
        "client-effect/writes-fail",
        "All writes fail. Full disks can still accept deletes.",
        state="UNAVAILABLE",
        kinds=Symptom.CLIENT_EFFECT | Symptom.FAILING_REQUESTS,
    ),
    _effect(
        "client-effect/some-nodes-fail",
        "All requests through the listed nodes fail.",
        state="DEGRADED",
        shown="as-effect",
    ),
    _effect(
        "client-effect/served",
        "Reads and writes succeed through every node that was read.",
        kinds=Symptom.CLIENT_EFFECT | Symptom.SERVED,
    ),
    _effect(
        "client-effect/unverified", "Whether requests work depends on a member that wasn't read."
    ),
    _effect(
        "client-effect/can-time-out",
        "A faulty link or an undetected failure can make requests time out.",
    ),
    _effect(
        "client-effect/reads-incomplete",
        "Some partitions might lack their earlier writes.",
        kinds=Symptom.CLIENT_EFFECT | Symptom.READS_IMPAIRED,
    ),
    _effect(
        "client-effect",
        "Whether clients can read and write. It is reported while requests fail, and "
        "together with a fault or a recovery.",
        state="DEGRADED",
        subcodes={
            "some-fail": "Some requests fail.",
            "some-failed": "Some requests failed recently, although the nodes can serve them now.",
            "reads-fail": "Some partitions can't be read, or a key that the running nodes lack "
            "might be on absent members.",
        },
        subcode_kinds={"reads-fail": Symptom.READS_IMPAIRED},
    ),
    Rule(
        "client-answers",
        check_client_effect,
        "info",
        "The finding gives the share of the current client operations that failed.",
        kinds=Symptom.FAILING_REQUESTS,
    ),
)
