"""Health checks: the conditions that need an operator's action, each as an alarm.

An adapter checks the service of an external system and reports its own findings. The checks here
apply to every cluster: absent members, disagreement, and the keys that clients cannot reach.
"""

from __future__ import annotations

from typing import Final, get_args

from msgspec.structs import replace

from cluster.api.http_client import HANGS, REFUSES
from cluster.values.findings import AlarmCode, Finding
from cluster.values.members import MemberState, NodeId, natural_sort_key
from cluster.values.snapshot import RingTable
from tui.status.health.causes import sorted_nodes
from tui.status.health.incidents import write_audit_ran_before_recovery
from tui.status.health.network_checks import check_network
from tui.status.health.room_checks import check_room_code
from tui.status.health.secrets import find_secret_mismatch
from tui.status.health.statements import drop_none, reword_alarm
from tui.status.health.voter_checks import blocked_election_finding, check_voters
from tui.status.state.agreement import MemberViews, is_live, member_agreement
from tui.status.state.coverage import (
    failed_nodes,
    is_serving,
    live_replica_histogram,
    most_common_ring,
    nodes_failing_operations,
    refuses_writes,
    state_of,
)
from tui.status.state.legacy_findings import upgrade_legacy
from tui.status.state.losses import nodes_with_lost_data
from tui.status.state.masters import architecture_of, leaders
from tui.status.state.observed import is_adapter_detached, percent, ring_availability, ring_title
from tui.status.state.placement import partitions_only_on_failed_nodes
from tui.status.state.system import engine_info, is_locally_managed, traits_of
from tui.status.text.external_systems import unconnected_nodes_text
from tui.view.format import counted, joined, with_verb
from tui.view.model import ClusterView, NodeView

UNHEALTHY_STATES: Final = frozenset(
    ("refusing", "suspect", "dead", "removed", "gone", "paused", "silent")
)
"""States of a member that is unhealthy but has not left the cluster."""


MEMBER_STATES: Final = UNHEALTHY_STATES | {"cut-off"}
"""Subcodes of the alarms that group unhealthy members by state."""
_RISKS: Final = UNHEALTHY_STATES | {"members-differ", "rings-differ"}
"""Subcodes of the alarms that don't affect clients by themselves."""
_RANK: Final[dict[str, int]] = {code: rank for rank, code in enumerate(get_args(AlarmCode))}


def run_health_checks(
    view: ClusterView, membership: MemberViews, now: int, *, requests_fail: bool
) -> list[Finding]:
    """Run all health checks and return the alarms, most severe first.

    Alarms from an external system's adapter are included. Set `requests_fail` if a workload has
    measured failures, so that no alarm says that clients are still being served.
    """
    reported = [finding for finding in view.adapter_findings if finding.alarm]
    own = _data_loss_alarms(view, now)
    if not membership.observers:
        return [
            *reported,
            *own,
            *([] if is_adapter_detached(view) else [_no_node_reporting_alarm(view)]),
        ]
    own += check_network(view, membership)
    own += drop_none(
        check_key_availability(view, membership, now)
        or check_failing_operations(view, membership, now),
        _range_quorum_alarm(view, now),
        _no_master_alarm(view, membership, now),
        _netsplit_alarm(view, membership, now) or _unconnected_nodes_alarm(view, membership),
        *(
            _member_state_alarm(view, now, state, names)
            for state, names in unhealthy_nodes_by_state(view, now).items()
        ),
        _failing_api_alarm(view, membership),
        _membership_disagreement_alarm(view, membership),
    )
    only_risks = all(each.subcode in _RISKS and each.code != "writes-refused" for each in own)
    if (
        only_risks
        and not requests_fail
        and all(upgrade_legacy(each).clients_served for each in reported)
    ):
        own = [replace(finding, clients_served=True) for finding in own]
    own += [*check_room_code(view, membership), *check_voters(view, membership, now)]
    return sorted([*reported, *own], key=lambda finding: _RANK.get(finding.code, len(_RANK)))


def _data_loss_alarms(view: ClusterView, now: int) -> list[Finding]:
    alarms: list[Finding] = []
    load = view.load
    if load is not None and load.unreadable > 0 and not write_audit_ran_before_recovery(view):
        impact = f"{load.unreadable:,} acknowledged writes are lost"
        writes = f"{load.unreadable:,} of {load.audited:,} sampled writes"
        alarm = Finding("data-lost", impact, subcode="audit-failed")
        alarms.append(
            reword_alarm(
                alarm, f"{writes} were acknowledged but cannot be read", f"{writes} are lost"
            )
        )
    if names := nodes_with_lost_data(view, now):
        impact, cause = "Keys might be lost", lost_data_text(names, len(names))
        alarm = Finding("data-lost", impact, cause, names, subcode="new-disks")
        summary = f"{impact}: {lost_data_text(names)}"
        alarms.append(reword_alarm(alarm, summary, f"{impact}: {joined(names)} lost their data"))
    return alarms


def _range_quorum_alarm(view: ClusterView, now: int) -> Finding | None:
    """Return an alarm about the worst named ring if one of its ranges has no quorum."""
    if traits_of(view.nodes).checks_quorum:
        return None
    states = [(ring, ring_availability(view, now, ring.layout)) for ring in view.observed.rings]
    ring, state = max(states, key=lambda pair: pair[1].critical.fraction, default=(None, None))
    if ring is None or state is None or not state.critical.ranges:
        return None
    missing = "quorum" if ring.layout.quorum else f"live {ring.layout.terms.replica}"
    impact = f"{percent(state.critical.fraction)} of {ring_title(ring)} has no {missing}"
    nodes = sorted_nodes(state.down)
    return Finding("too-few-owners", impact, nodes=nodes, subcode="below-quorum", rings=ring.names)


def _no_master_alarm(view: ClusterView, membership: MemberViews, now: int) -> Finding | None:
    if architecture_of(view) == "masterless" or _has_agreed_master(view, now):
        return None
    if explained := blocked_election_finding(view, membership, now):
        return explained
    impact = "not all nodes follow one master"
    return Finding("no-master", impact, nodes=leaders(view, now), subcode="not-followed")


def _unconnected_nodes_alarm(view: ClusterView, membership: MemberViews) -> Finding | None:
    if impact := unconnected_nodes_text(view, membership.observers):
        return Finding("unconnected", impact, nodes=membership.observers, subcode="no-peers")
    return None


def _member_state_alarm(view: ClusterView, now: int, state: str, names: list[NodeId]) -> Finding:
    """Return the alarm for members in one of the `MEMBER_STATES`. The state becomes the alarm's
    subcode.
    """
    code: AlarmCode = "copies-missing" if state == "refusing" else "member-away"
    impact = member_state_text(state, names)
    if state == "refusing" and lacks_writable_disk_quorum(view, now, names):
        code = "writes-refused"
        impact = f"Writes fail: {failing_disks_text(names, len(names))} them"
    hung = [state_of(view.nodes[name], member_agreement(view, now), now).hung for name in names]
    if any(hung):
        impact = member_state_text("paused or hung" if all(hung) else "dead or hung", names)
    step = first_step = ""
    is_explained = any(finding.alarm for finding in view.adapter_findings)
    if is_locally_managed(view):
        verbs = {"paused": "resume", "gone": "start"}
        stopped = {verb: [n for n in names if view.nodes[n].process == process] for process, verb in verbs.items()}  # fmt: skip
        step = " and ".join(f"{verb} {joined(nodes)}" for verb, nodes in stopped.items() if nodes)
    elif state == "dead" and engine_info(view) is not None and not is_explained:
        # A stopped process, a paused one and a blocked link look alike from here.
        first_step = f"check the process and the log of {joined(names)}"
        step = f"{first_step}; if the process is running, test the connection from a peer"
    return Finding(
        code, impact, nodes=tuple(names), next_step=step, first_step=first_step, subcode=state
    )


def _failing_api_alarm(view: ClusterView, membership: MemberViews) -> Finding | None:
    names = nodes_with_failing_api(view, membership)
    if not names:
        return None
    impact, cause = _api_impact_and_cause(view, names, len(names))
    alarm = Finding("member-away", impact, cause, tuple(names), subcode="http-fails")
    return reword_alarm(
        alarm, failing_apis_text(view, names), _api_impact_and_cause(view, names)[0]
    )


def _membership_disagreement_alarm(view: ClusterView, membership: MemberViews) -> Finding | None:
    unlinked = any(finding.code == "links-missing" for finding in view.adapter_findings)
    if not membership.all_agree and not membership.sides and not unlinked:
        dissenters = tuple(name for name, disputed in membership.differing.items() if disputed)
        subject = with_verb(dissenters, "disagrees", "disagree", len(dissenters))
        impact = f"{subject} with the majority about membership"
        return Finding("views-differ", impact, nodes=dissenters, subcode="members-differ")
    ring_count = len(ring_digests(view, membership))
    if ring_count > 1 and not nodes_with_minority_ring(view, membership):
        return Finding("views-differ", f"{ring_count} {RINGS}", subcode="rings-differ")
    return None


def lost_data_text(names: tuple[NodeId, ...], max_names: int = 5) -> str:
    """Describe nodes that lost their data at the same time, without a final period."""
    return f"{joined(names, max_names)} restarted together with empty data directories"


def _netsplit_alarm(view: ClusterView, membership: MemberViews, now: int) -> Finding | None:
    """Return an alarm if the network is split.

    The alarm names the nodes outside the largest group. If the two largest groups have the same
    size, it names all groups.
    """
    if secret := find_secret_mismatch(view, membership, now):
        return secret.alarm
    sides = membership.sides
    if not sides:
        return None
    if len(sides[0]) > len(sides[1]):
        minority = tuple(name for side in sides[1:] for name in side)
        impact = f"{joined(minority, len(minority))} cannot reach the other nodes"
        return Finding("split", impact, nodes=minority, subcode="minority")
    impact = f"the sides {' | '.join(map(' '.join, sides))} cannot reach each other"
    all_nodes = tuple(name for side in sides for name in side)
    return Finding("split", impact, nodes=all_nodes, subcode="even")


RINGS: Final = "different rings are in use"


def lacks_writable_disk_quorum(view: ClusterView, now: int, rejecting_nodes: list[NodeId]) -> bool:
    """Return whether too few disks accept writes to form a write quorum. `rejecting_nodes` lists the nodes
    whose disks reject writes.
    """
    live = sum(is_live(node, now) for node in view.nodes.values())
    needed = max((node.write_quorum for node in view.nodes.values()), default=0)
    return live - len(rejecting_nodes) < needed


def failing_disks_text(names: list[NodeId], max_names: int = 5) -> str:
    """Return the start of a sentence about failing disks, such as "n1's disk rejects" or "the disks
    of n1 and n2 reject".

    If there are more than `max_names` nodes, they are counted instead of listed.
    """
    if len(names) == 1:
        return f"{names[0]}'s disk rejects"
    return f"the disks of {joined(names, max_names)} reject"


def member_state_text(state: str, names: list[NodeId]) -> str:
    """Describe members that share an unhealthy state, without a final period."""
    subject, is_single = joined(names, len(names)), len(names) == 1
    if state.replace(" ", "-") == "cut-off":
        return f"{subject} {'is' if is_single else 'are'} running, but the other nodes cannot reach {'it' if is_single else 'them'}"
    if state == "refusing":
        return f"{subject} cannot store writes: {'its disk rejects' if is_single else 'their disks reject'} them"
    return f"{subject} {'is' if is_single else 'are'} {'down' if state == 'gone' else state}"


def unhealthy_nodes_by_state(view: ClusterView, now: int) -> dict[str, list[NodeId]]:
    """Group the unhealthy members by their state, which is one of `MEMBER_STATES`."""
    membership = member_agreement(view, now)
    by_state: dict[str, list[NodeId]] = {}
    already_reported = {
        name for t in view.adapter_findings if t.code == "member-away" for name in t.nodes
    }
    already_reported.update(nodes_with_failing_api(view, membership))
    # These nodes respond to polls, and only a connection between them is missing.
    unlinked = {
        name for t in view.adapter_findings if t.code == "links-missing" for name in t.nodes
    }
    already_reported.update(n for n in unlinked if n in view.nodes and is_live(view.nodes[n], now))
    for name, node in view.nodes.items():
        state = state_of(node, membership, now)
        if state.word in UNHEALTHY_STATES and not (
            state.word in ("silent", "dead") and name in already_reported
        ):
            by_state.setdefault("cut-off" if state.cut_off else state.word, []).append(name)
    return by_state


def nodes_with_failing_api(view: ClusterView, membership: MemberViews) -> list[NodeId]:
    """Return the masterless nodes that are alive but whose HTTP API is failing."""
    return [
        name
        for name, node in view.nodes.items()
        if node.window_fails
        and membership.majority_state(name) is MemberState.ALIVE
        and node.process not in ("gone", "paused")
    ]


def failing_apis_text(view: ClusterView, names: list[NodeId], max_names: int = 5) -> str:
    """Describe nodes whose HTTP APIs fail, without a final period.

    If there are more than `max_names` nodes, they are counted instead of listed.
    """
    return ": ".join(_api_impact_and_cause(view, names, max_names))


def _api_impact_and_cause(
    view: ClusterView, names: list[NodeId], max_names: int = 5
) -> tuple[str, str]:
    """Return the impact and the cause of failing HTTP APIs."""
    failures = {view.nodes[name].window_fails for name in names}
    if len(names) == 1:
        symptom = api_failure_text(failures.pop())
        return f"{names[0]} is not serving clients", f"its HTTP API {symptom}"
    symptom = "refuse connections" if failures == {REFUSES} else "do not respond"
    return f"{joined(names, max_names)} are not serving clients", f"their HTTP APIs {symptom}"


def api_failure_text(failure_code: str) -> str:
    """Return the display text for a stored value of `NodeView.window_fails`."""
    texts = {REFUSES: "refuses connections", HANGS: "accepts connections but does not respond"}
    return texts.get(failure_code, failure_code)


def ring_digests(view: ClusterView, membership: MemberViews) -> set[str]:
    """Return the digests of the rings that the live nodes use."""
    tables = (view.nodes[name].ring for name in membership.observers)
    return {ring.digest for ring in tables if ring is not None}


def nodes_with_minority_ring(view: ClusterView, membership: MemberViews) -> list[NodeId]:
    """Return the nodes whose table of partition masters differs from that of the majority.

    A difference alone raises no alarm, because nodes update their tables one at a time whenever a
    slot moves. The adapter reports any effect on clients.
    """
    majority_ring = most_common_ring(view.nodes, view.at)
    if majority_ring is None or not majority_ring.led:
        return []
    node_rings = ((name, view.nodes[name].ring) for name in membership.observers)
    return [name for name, ring in node_rings if ring and ring.digest != majority_ring.digest]


def check_key_availability(view: ClusterView, membership: MemberViews, now: int) -> Finding | None:
    """Return an alarm if some keys are unavailable because too few nodes respond, or else None.

    In a masterless cluster, fallback nodes replace unavailable owners. A write therefore needs only
    a quorum of any nodes, and a read also needs one owner.
    """
    nodes, counts = view.nodes, live_replica_histogram(view.nodes, membership, now)
    ring = most_common_ring(nodes, now)
    if not membership.observers or all(nodes[name].ringless for name in membership.observers):
        return None  # A cluster without a ring needs no owners.
    reads = max(nodes[name].read_quorum for name in membership.observers)
    writes = max(nodes[name].write_quorum for name in membership.observers)
    if ring is None or not counts:
        text = "No node reports a ring"
        return Finding("too-few-owners", text, short=text, subcode="owners-unknown")
    is_unchecked = engine_info(view) is not None and not traits_of(view.nodes).checks_quorum
    if not max(reads, writes, is_unchecked):
        return None
    if ring.led or is_unchecked or architecture_of(view) != "masterless":
        below_quorum = sum(counts[: max(reads, writes, 1)])
        if not below_quorum:
            return None
        share = _format_percent_of_keys(below_quorum, ring.partitions)
        verb = "has" if below_quorum == ring.partitions else "have"
        has_one_replica = architecture_of(view) in ("single", "primary")
        lack = "no reachable replica" if has_one_replica else "too few replicas for a quorum"
        return Finding("too-few-owners", f"{share} {verb} {lack}", subcode="below-quorum")
    up = {name for name, node in nodes.items() if is_serving(node, membership)}
    largest_group = max((len(up & {*side}) for side in membership.network_groups), default=len(up))
    if largest_group < max(reads, writes):
        both = largest_group < min(reads, writes)
        operation = "key" if both else "read" if reads > writes else "write"
        text = "All reads and writes fail" if both else f"All {operation}s fail"
        reachable = "1 is" if largest_group == 1 else f"{largest_group} are"
        cause = f"the quorum is {max(reads, writes)} nodes, and {reachable} reachable"
        return Finding("too-few-owners", text, cause, subcode=f"{operation}s-refused")
    copying = not membership.network_groups and any(nodes[name].filling_partitions for name in up)
    unreadable = _count_unreadable_partitions(view, ring, up, reads, now) if copying else counts[0]
    if not unreadable:
        return _stranded_partitions_alarm(view, membership)
    text = f"{_format_percent_of_keys(unreadable, ring.partitions)} cannot be read"
    if unreadable == ring.partitions:
        text = "No key can be read"
    if unreadable == counts[0]:
        subcode, cause = "owners-down", "no replica is available"
    elif any(refuses_writes(node, now) for node in nodes.values()):
        subcode, cause = "owners-cannot-copy", ""  # The alarm about writes reports the cause.
    else:
        subcode, cause = "owners-copying", "too many replicas are being transferred"
    return Finding("too-few-owners", text, cause, subcode=subcode)


def _stranded_partitions_alarm(view: ClusterView, membership: MemberViews) -> Finding | None:
    if not (stranded := partitions_only_on_failed_nodes(view, membership)):
        return None
    names = sorted(stranded, key=natural_sort_key)
    count = counted(len({p for each in stranded.values() for p in each}), "partition")
    impact = f"Earlier writes to {count} cannot be read"
    cause = f"only {with_verb(names, 'has', 'have')} them"
    return Finding("too-few-owners", impact, cause, tuple(names), subcode="owners-removed")


RECENT_FAILURE_US: Final = 5_000_000
"""Microseconds after an incident during which failed operations are attributed to that incident. It
matches the period of `RecentOperations.failed_lately`.
"""


def check_failing_operations(
    view: ClusterView, membership: MemberViews, now: int
) -> Finding | None:
    """Return an alarm if many reads and writes fail on some nodes, or else None.

    No alarm is raised if a known problem already explains the failures: the cluster is split, too
    few nodes or disks remain, or a node is dead, has just returned or has a different secret.
    """
    nodes = nodes_failing_operations(view.nodes, now)
    refusing = [node.name for node in view.nodes.values() if refuses_writes(node, now)]
    if (
        not nodes
        or membership.network_groups
        or failed_nodes(view, membership)
        or any(
            max(i.ended, i.stage("back").began) > now - RECENT_FAILURE_US for i in view.incidents
        )
        or any(node.started_at > now - COPYING_US - RECENT_FAILURE_US for node in nodes)
        or find_secret_mismatch(view, membership, now) is not None
        or (
            architecture_of(view) != "masterless"
            and not _requests_fail_despite_master(view, nodes, now)
        )
        or (refusing and lacks_writable_disk_quorum(view, now, refusing))
        or check_key_availability(view, membership, now) is not None
    ):
        return None
    share = sum(n.recent.failed for n in nodes) / sum(n.recent.tried for n in nodes)
    names = tuple(node.name for node in nodes)
    where = f"at {joined(names)}"
    if share > 0.5:
        text = f"Most reads and writes fail {where}"
    else:
        text = f"{100 * share:.0f} % of recent reads and writes failed {where}"
    return Finding("queries-refused", text, nodes=names, subcode="operations-fail")


def _requests_fail_despite_master(view: ClusterView, nodes: list[NodeView], now: int) -> bool:
    """Return whether one of `nodes` fails every request even though the cluster has an elected
    master.

    This applies only to the `majority` architecture. Partial failures are ignored, because they are
    normal during an election. Failures just after a node starts are ignored too.
    """
    newest = max(node.started_at for node in view.nodes.values())
    return (
        architecture_of(view) == "majority"
        and _has_agreed_master(view, now)
        and newest <= now - COPYING_US - RECENT_FAILURE_US
        and any(node.recent.failed == node.recent.tried for node in nodes)
    )


COPYING_US: Final = 5_000_000
"""Microseconds that a node has after its start or a ring change to receive its partitions before an
alarm is raised.
"""


def _count_unreadable_partitions(
    view: ClusterView, ring: RingTable, up: set[NodeId], read_quorum: int, now: int
) -> int:
    """Return the number of unreadable partitions, by the rules of `cluster.store.reads`.

    An owner that is still receiving a partition doesn't count towards the read quorum. Fallback
    nodes replace only owners that are down.
    """
    copying = {name: frozenset(view.nodes[name].filling_partitions) for name in up}
    overdue = {
        name for name in up
        if max(view.nodes[name].started_at, view.nodes[name].ring_changed_at) < now - COPYING_US
        or refuses_writes(view.nodes[name], now)
    }  # fmt: skip
    unreadable = 0
    for partition, owners in enumerate(ring.owners):
        owners_up = [ring.members[owner] for owner in owners if ring.members[owner] in up]
        complete = [name for name in owners_up if partition not in copying[name]]
        responses = len(complete) + min(
            len(up) - len(owners_up), max(0, read_quorum - len(owners_up))
        )
        unreadable += not complete or (
            responses < read_quorum and not overdue.isdisjoint({*owners_up} - {*complete})
        )
    return unreadable


def _format_percent_of_keys(partitions: int, total: int) -> str:
    if partitions == total:
        return "Every key"
    return f"About {max(1, round(100 * partitions / total))} % of keys"


def _has_agreed_master(view: ClusterView, now: int) -> bool:
    """Return whether exactly one node acts as master and all live nodes follow it."""
    acting = leaders(view, now)
    masters = {n.rule.master for n in view.nodes.values() if is_live(n, now)}
    return len(acting) == 1 and masters == set(acting)


def _no_node_reporting_alarm(view: ClusterView) -> Finding:
    """Return the alarm for a cluster without reports, with the error of each node as its cause."""
    alarm = Finding("nobody-reports", "no node is reporting", subcode="no-reports")
    failed = [node for node in view.nodes.values() if node.poll_error]
    if not failed:
        return alarm
    steps = {"refused": "start the nodes", "auth": "check the user name and the password"}
    kind, *others = {node.poll_failure for node in failed}
    step = (not others and steps.get(kind)) or "check that the nodes are running and reachable"
    errors = list(dict.fromkeys(node.poll_error for node in failed))
    return replace(alarm, cause="; ".join(errors), short_cause=errors[0], next_step=step)
