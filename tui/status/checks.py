"""Health checks: the conditions that need an operator's action, each as an alarm.

An adapter checks the service of an external system and reports its own findings. The checks here
apply to every cluster: absent members, disagreement, and the keys that clients cannot reach.
"""

from __future__ import annotations

from typing import Final, get_args

from msgspec.structs import replace

from cluster.api.http_client import HANGS, REFUSES
from cluster.findings import AlarmCode, Finding
from cluster.membership.members import MemberState, NodeId, natural_order
from cluster.snapshot import RingTable
from tui.status.agreement import Agreement, agreement, is_live
from tui.status.coverage import common_ring, failing, gone, refuses_writes, served, serves, state_of
from tui.status.foreign import strangers
from tui.status.incident_text import audit_was_early
from tui.status.legacy_findings import upgrade
from tui.status.masters import architecture_of, leaders
from tui.status.network_checks import check_network
from tui.status.room_checks import check_room_code
from tui.status.secrets import other_secret
from tui.status.statements import present, restate
from tui.status.voter_checks import check_voters, explain_missing_master
from tui.view.format import joined
from tui.view.model import ClusterView, NodeView

TROUBLED: Final = frozenset(("refusing", "suspect", "dead", "removed", "gone", "paused", "silent"))
"""Words for a member that is not well and has not left."""


MEMBER_STATES: Final = TROUBLED | {"cut-off"}
"""Subcodes of the alarms about members in one state."""
_RISKS: Final = TROUBLED | {"members-differ", "rings-differ"}
"""Subcodes of the alarms that don't affect clients by themselves."""
_RANK: Final[dict[str, int]] = {code: rank for rank, code in enumerate(get_args(AlarmCode))}


def run_checks(
    view: ClusterView, judged: Agreement, now: int, *, requests_fail: bool
) -> list[Finding]:
    """Return the adapter's alarms and those of the checks here, the worst first.

    `requests_fail` is whether a workload has measured failures, so that no alarm is a mere risk.
    """
    reported = [each for each in view.troubles if each.alarm]
    own = _data_loss(view, now)
    if not judged.observers:
        return [
            *reported,
            *own,
            Finding("nobody-reports", "no node is reporting", subcode="no-reports"),
        ]
    own += check_network(view, judged)
    own += present(
        keys_refused(view, judged, now) or operations_fail(view, judged, now),
        _no_master(view, judged, now),
        _split(view, judged, now) or _unconnected(view, judged),
        *(_members(view, now, state, names) for state, names in troubled(view, now).items()),
        _failing_apis(view, judged),
        _views_differ(view, judged),
    )
    only_risks = all(each.subcode in _RISKS and each.code != "writes-refused" for each in own)
    if only_risks and not requests_fail and all(upgrade(each).clients_served for each in reported):
        own = [replace(each, clients_served=True) for each in own]
    own += [*check_room_code(view, judged), *check_voters(view, judged, now)]
    return sorted([*reported, *own], key=lambda each: _RANK.get(each.code, len(_RANK)))


def _data_loss(view: ClusterView, now: int) -> list[Finding]:
    alarms: list[Finding] = []
    load = view.load
    if load is not None and load.unreadable > 0 and not audit_was_early(view):
        impact = f"{load.unreadable:,} acknowledged writes are lost"
        what = f"{load.unreadable:,} of {load.audited:,} acknowledged writes"
        alarm = Finding("data-lost", impact, subcode="audit-failed")
        alarms.append(restate(alarm, f"Data loss: {what} cannot be read", f"{what} are lost"))
    if names := lost_disks(view, now):
        impact, cause = "Keys might be lost", disks_came_new(names, len(names))
        alarm = Finding("data-lost", impact, cause, names, subcode="new-disks")
        summary = f"{impact}: {disks_came_new(names)}"
        alarms.append(restate(alarm, summary, f"{impact}: {joined(names)} lost their data"))
    return alarms


def _no_master(view: ClusterView, judged: Agreement, now: int) -> Finding | None:
    if architecture_of(view) == "masterless" or _ruled(view, now):
        return None
    if explained := explain_missing_master(view, judged, now):
        return explained
    impact = "not all nodes follow one master"
    return Finding("no-master", impact, nodes=leaders(view, now), subcode="not-followed")


def _unconnected(view: ClusterView, judged: Agreement) -> Finding | None:
    impact = strangers(view, judged.observers)
    return (
        Finding("unconnected", impact, nodes=judged.observers, subcode="no-peers")
        if impact
        else None
    )


def _members(view: ClusterView, now: int, state: str, names: list[NodeId]) -> Finding:
    """Return the alarm for members in one of the states of `troubled`. The state is its subcode."""
    code, impact = _word_of(view, now, state, names), trouble_of(state, names)
    if code == "writes-refused":
        impact = f"Writes fail: {disks_refuse(names, len(names))} them"
    return Finding(code, impact, nodes=tuple(names), subcode=state)


def _failing_apis(view: ClusterView, judged: Agreement) -> Finding | None:
    names = windowless(view, judged)
    if not names:
        return None
    impact, cause = _api_failure(view, names, len(names))
    alarm = Finding("member-away", impact, cause, tuple(names), subcode="http-fails")
    return restate(alarm, failing_windows(view, names), _api_failure(view, names)[0])


def _views_differ(view: ClusterView, judged: Agreement) -> Finding | None:
    unlinked = any(trouble.code == "links-missing" for trouble in view.troubles)
    if not judged.all and not judged.sides and not unlinked:
        late = tuple(name for name, about in judged.differing.items() if about)
        see = f"{joined(late, len(late))} {'disagrees' if len(late) == 1 else 'disagree'}"
        return Finding(
            "views-differ",
            f"{see} with the majority about membership",
            nodes=late,
            subcode="members-differ",
        )
    if len(rings(view, judged)) > 1 and not tables_apart(view, judged):
        return Finding(
            "views-differ", f"{len(rings(view, judged))} {RINGS}", subcode="rings-differ"
        )
    return None


def lost_disks(view: ClusterView, now: int) -> tuple[NodeId, ...]:
    """Members that came back with new disks, so many at once that keys may have been on their old ones alone."""
    live = [node for node in view.nodes.values() if is_live(node, now)]
    new = {name for node in live for name in node.new_disks}
    needed = max((node.write_quorum for node in live), default=0)
    if len(new) < needed or not any(node.unproven and node.name in new for node in live):
        return ()  # of each write another disk is left
    return tuple(sorted(new, key=natural_order))


def disks_came_new(names: tuple[NodeId, ...], most: int = 5) -> str:
    """Describe nodes that lost their data at the same time, without a final period."""
    return f"{joined(names, most)} restarted together with empty data directories"


def _split(view: ClusterView, judged: Agreement, now: int) -> Finding | None:
    """The alarm that names the smaller sides; where none is the largest there is no rest to be cut off from."""
    if secret := other_secret(view, judged, now):
        return secret.alarm
    sides = judged.sides
    if not sides:
        return None
    if len(sides[0]) > len(sides[1]):
        apart = tuple(name for side in sides[1:] for name in side)
        return Finding(
            "split",
            f"{joined(apart, len(apart))} cannot reach the other nodes",
            nodes=apart,
            subcode="minority",
        )
    named = " | ".join(" ".join(side) for side in sides)
    everybody = tuple(name for side in sides for name in side)
    return Finding(
        "split", f"the sides {named} cannot reach each other", nodes=everybody, subcode="even"
    )


RINGS: Final = "different rings are in use"


def _word_of(view: ClusterView, now: int, state: str, names: list[NodeId]) -> AlarmCode:
    if state != "refusing":
        return "member-away"
    return "writes-refused" if too_few_disks(view, now, names) else "copies-missing"


def too_few_disks(view: ClusterView, now: int, refusing: list[NodeId]) -> bool:
    """Whether writes fail because of these nodes' disks: else the others take them."""
    live = sum(is_live(node, now) for node in view.nodes.values())
    needed = max((node.write_quorum for node in view.nodes.values()), default=0)
    return live - len(refusing) < needed


def disks_refuse(names: list[NodeId], most: int = 5) -> str:
    """ "n1's disk rejects", "the disks of n1 and n2 reject"; more names than `most` are counted."""
    if len(names) == 1:
        return f"{names[0]}'s disk rejects"
    return f"the disks of {joined(names, most)} reject"


def trouble_of(state: str, names: list[NodeId]) -> str:
    """A finding of `troubled` in words, without the end of a sentence."""
    who, one = joined(names, len(names)), len(names) == 1
    if state.replace(" ", "-") == "cut-off":
        return f"{who} {'is' if one else 'are'} running, but the other nodes cannot reach {'it' if one else 'them'}"
    if state == "refusing":
        return (
            f"{who} cannot store writes: {'its disk rejects' if one else 'their disks reject'} them"
        )
    return f"{who} {'is' if one else 'are'} {'down' if state == 'gone' else state}"


def troubled(view: ClusterView, now: int) -> dict[str, list[NodeId]]:
    """Members that are not well and have not left, by their state, which is one of `MEMBER_STATES`."""
    judged = agreement(view, now)
    found: dict[str, list[NodeId]] = {}
    told = {name for t in view.troubles if t.code == "member-away" for name in t.nodes}
    told.update(windowless(view, judged))
    # They answer us: only a connection is missing.
    unlinked = {name for t in view.troubles if t.code == "links-missing" for name in t.nodes}
    told.update(n for n in unlinked if n in view.nodes and is_live(view.nodes[n], now))
    for name, node in view.nodes.items():
        state = state_of(node, judged, now)
        if state.word in TROUBLED and not (state.word in ("silent", "dead") and name in told):
            found.setdefault("cut-off" if state.cut_off else state.word, []).append(name)
    return found


def windowless(view: ClusterView, judged: Agreement) -> list[NodeId]:
    """Members of our own clusters that are alive, and whose windows fail their clients."""
    return [
        name
        for name, node in view.nodes.items()
        if node.window_fails
        and judged.state(name) is MemberState.ALIVE
        and node.process not in ("gone", "paused")
    ]


def failing_windows(view: ClusterView, names: list[NodeId], most: int = 5) -> str:
    """Describe nodes whose HTTP APIs fail, without a final period.

    More names than `most` are counted.
    """
    return ": ".join(_api_failure(view, names, most))


def _api_failure(view: ClusterView, names: list[NodeId], most: int = 5) -> tuple[str, str]:
    """Return the impact and the cause of failing HTTP APIs."""
    failures = {view.nodes[name].window_fails for name in names}
    if len(names) == 1:
        return (
            f"{names[0]} is not serving clients",
            f"its HTTP API {api_failure_text(failures.pop())}",
        )
    how = "refuse connections" if failures == {REFUSES} else "do not respond"
    return f"{joined(names, most)} are not serving clients", f"their HTTP APIs {how}"


def api_failure_text(stored: str) -> str:
    """Return the display text for a stored value of `NodeView.window_fails`."""
    texts = {REFUSES: "refuses connections", HANGS: "accepts connections but does not respond"}
    return texts.get(stored, stored)


def rings(view: ClusterView, judged: Agreement) -> set[str]:
    """The tables of owners in use, by their digests."""
    tables = (view.nodes[name].ring for name in judged.observers)
    return {ring.digest for ring in tables if ring is not None}


def tables_apart(view: ClusterView, judged: Agreement) -> list[NodeId]:
    """Nodes with another table of masters than most, where there are masters.

    That alone is no alarm: each slot that moves changes the tables one after another, and what it means for
    clients the adapter has judged.
    """
    most = common_ring(view.nodes, view.at)
    if most is None or not most.led:
        return []
    held = ((name, view.nodes[name].ring) for name in judged.observers)
    return [name for name, ring in held if ring is not None and ring.digest != most.digest]


def keys_refused(view: ClusterView, judged: Agreement, now: int) -> Finding | None:
    """The share of keys that clients are refused because too few nodes answer; None: no key is.

    In a masterless cluster others stand in for owners, so that a write needs only enough nodes, and a read one owner.
    """
    nodes, counts = view.nodes, served(view.nodes, judged, now)
    ring = common_ring(nodes, now)
    if not judged.observers or all(nodes[name].ringless for name in judged.observers):
        return None  # a cluster that places no keys needs no owners
    reads = max(nodes[name].read_quorum for name in judged.observers)
    writes = max(nodes[name].write_quorum for name in judged.observers)
    if ring is None or not counts:
        return replace(
            _too_few("owners-unknown", "No node reports a ring"), short="No node reports a ring"
        )
    if not max(reads, writes):
        return None
    if ring.led or architecture_of(view) != "masterless":
        short = sum(counts[: max(reads, writes)])
        if not short:
            return None
        many = _share_of_keys(short, ring.partitions)
        verb = "has" if short == ring.partitions else "have"
        text = f"{many} {verb} too few replicas for a quorum"
        return _too_few("below-quorum", text)
    up = {name for name, node in nodes.items() if serves(node, judged)}
    together = max((len(up & {*side}) for side in judged.parted), default=len(up))
    if together < max(reads, writes):
        both = together < min(reads, writes)
        what = "key" if both else "read" if reads > writes else "write"
        text = "All reads and writes fail" if both else f"All {what}s fail"
        reachable = "1 is" if together == 1 else f"{together} are"
        cause = f"the quorum is {max(reads, writes)} nodes, and {reachable} reachable"
        return _too_few(f"{what}s-refused", text, cause)
    copying = not judged.parted and any(nodes[name].filling_partitions for name in up)
    unread = _unread(view, ring, up, reads, now) if copying else counts[0]
    if not unread:
        return None
    text = f"{_share_of_keys(unread, ring.partitions)} cannot be read"
    if unread == ring.partitions:
        text = "No key can be read"
    if unread == counts[0]:
        return _too_few("owners-down", text, "no replica is available")
    if any(refuses_writes(node, now) for node in nodes.values()):
        return _too_few("owners-cannot-copy", text)  # the cause is told with the writes
    return _too_few("owners-copying", text, "too many replicas are being transferred")


def _too_few(subcode: str, impact: str, cause: str = "") -> Finding:
    return Finding("too-few-owners", impact, cause, subcode=subcode)


LATELY_US: Final = 5_000_000
"""As in `RecentOperations.failed_lately`: until then what failed may be the cost of a failure that is over."""


def operations_fail(view: ClusterView, judged: Agreement, now: int) -> Finding | None:
    """At which nodes many reads and writes fail; None: at none, or the verdict tells why: the cluster is split,
    a node is dead or has just come back or has another secret, or too few nodes or disks are left.
    """
    nodes = failing(view.nodes, now)
    refusing = [node.name for node in view.nodes.values() if refuses_writes(node, now)]
    if (
        not nodes
        or judged.parted
        or gone(view, judged)
        or any(incident.ended > now - LATELY_US for incident in view.incidents)
        or any(node.started_at > now - COPYING_US - LATELY_US for node in nodes)
        or other_secret(view, judged, now) is not None
        or (architecture_of(view) != "masterless" and not _fails_despite_master(view, nodes, now))
        or (refusing and too_few_disks(view, now, refusing))
        or keys_refused(view, judged, now) is not None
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


def _fails_despite_master(view: ClusterView, nodes: list[NodeView], now: int) -> bool:
    """Return whether every request at one of `nodes` fails although a `majority` cluster has a master.

    A lower share of failures is the normal cost of an election, and so are failures just after a start.
    """
    newest = max(node.started_at for node in view.nodes.values())
    return (
        architecture_of(view) == "majority"
        and _ruled(view, now)
        and newest <= now - COPYING_US - LATELY_US
        and any(node.recent.failed == node.recent.tried for node in nodes)
    )


COPYING_US: Final = 5_000_000
"""Nodes that began within this time are about to have their first copies: that is no alarm."""


def _unread(view: ClusterView, ring: RingTable, up: set[NodeId], reads: int, now: int) -> int:
    """The number of unreadable partitions, counted as `cluster.store.reads` does: an owner that still copies
    one proves nothing, and others stand in only for owners that are gone.
    """
    copying = {name: frozenset(view.nodes[name].filling_partitions) for name in up}
    late = {
        name for name in up
        if view.nodes[name].started_at < now - COPYING_US or refuses_writes(view.nodes[name], now)
    }  # fmt: skip
    unread = 0
    for partition, owners in enumerate(ring.owners):
        here = [ring.members[owner] for owner in owners if ring.members[owner] in up]
        whole = [name for name in here if partition not in copying[name]]
        proofs = len(whole) + min(len(up) - len(here), max(0, reads - len(here)))
        unread += not whole or (proofs < reads and not late.isdisjoint({*here} - {*whole}))
    return unread


def _share_of_keys(partitions: int, of: int) -> str:
    if partitions == of:
        return "Every key"
    return f"About {max(1, round(100 * partitions / of))} % of keys"


def _ruled(view: ClusterView, now: int) -> bool:
    """Whether exactly one node acts as master, and all that are heard follow it."""
    acting = leaders(view, now)
    masters = {n.rule.master for n in view.nodes.values() if is_live(n, now)}
    return len(acting) == 1 and masters == set(acting)
