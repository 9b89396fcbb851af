"""Health checks that apply to any external system. This module does no I/O."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from cluster.observe.polling.errors import NO_SERVER_KINDS, UNRESPONSIVE, PollError
from cluster.observe.polling.findings import CandidateFinding
from cluster.observe.polling.grouping import group_pairs
from cluster.observe.polling.poll import PolledNode, reported_states
from cluster.observe.polling.poller import Endpoint, Reply
from cluster.util.grammar import with_verb
from cluster.values.members import Address, MemberState, NodeId
from cluster.values.observer.findings import OUT_OF_REACH, Finding

SETTLE_US: Final = 1_000_000
"""Microseconds that a node must fail before it is reported, so that its peers can notice first."""


def check_missing_members(
    replies: Mapping[NodeId, PolledNode], errors: Mapping[NodeId, PollError]
) -> Iterator[CandidateFinding]:
    """Report members that can't be polled although all their peers consider them alive.

    `cluster.observe` reports the members that peers suspect or that refuse connections.
    """
    for name, error in sorted(errors.items()):
        if reported_states(replies, name) != {MemberState.ALIVE} or error.kind == "refused":
            continue
        cause = "peers report it as alive"
        if error.kind == "timeout":
            finding = Finding(
                "member-away", f"{name} {UNRESPONSIVE}", cause, (name,), subcode="member-hung"
            )
            yield CandidateFinding(finding, SETTLE_US)
        else:
            finding = Finding(
                OUT_OF_REACH, f"{name} could not be checked", error.detail, (name,),
                alarm=False, subcode=error.kind,
            )  # fmt: skip
            yield CandidateFinding(finding)


def unidentified_seed_addresses(endpoints: Sequence[Endpoint[Reply]]) -> list[Address]:
    """Return the addresses that the user listed, that don't respond, and that don't match any
    member.

    Such an address might belong to a failed member that announces a different address. The result
    is therefore empty if the number of discovered members that have failed is at least the number
    of unknown addresses.
    """
    unknown = sorted(
        e.address
        for e in endpoints
        if e.listed and not e.id and e.error is not None and e.error.kind in NO_SERVER_KINDS
    )
    failed_members = sum(not e.listed and e.error is not None for e in endpoints)
    return unknown if len(unknown) > failed_members else []


def quorum_size(voter_count: int) -> int:
    """Return the smallest majority of a number of voters or replicas."""
    return voter_count // 2 + 1


def lost_quorum_finding(
    impact_text: str, voter_count: int, down: Sequence[NodeId]
) -> Finding | None:
    """Return a finding if the voters that aren't in `down` are too few for a quorum."""
    up = voter_count - len(down)
    if up >= quorum_size(voter_count):
        return None
    short = f"{up} of {voter_count} members {'is' if up == 1 else 'are'} up"
    return Finding(
        "queries-refused", impact_text, f"{short}, quorum is {quorum_size(voter_count)}", tuple(down),
        short_cause=short, subcode="no-majority",
    )  # fmt: skip


def check_versions(versions: Mapping[NodeId, str]) -> Iterator[CandidateFinding]:
    """Report members that run different versions. This is normal during an upgrade."""
    by_version = group_pairs((version, name) for name, version in sorted(versions.items()))
    if len(by_version) > 1:
        impact = ", ".join(
            f"{with_verb(names, 'runs', 'run')} {version}"
            for version, names in sorted(by_version.items())
        )
        names = tuple(sorted(versions))
        yield CandidateFinding(
            Finding("versions-differ", impact, "", names, alarm=False, subcode="members")
        )


def unreachable_members_finding(names: Sequence[NodeId]) -> Finding:
    """Build a notice about members that their peers can reach but this machine cannot."""
    one = len(names) == 1
    address = "its announced address" if one else "their announced addresses"
    impact = f"{with_verb(names, 'is', 'are')} unreachable from here at {address}"
    cause = f"peers report {'it' if one else 'them'} as alive"
    return Finding(
        OUT_OF_REACH, impact, cause, tuple(names), alarm=False, subcode="announced-address"
    )


def partial_polling_findings(
    endpoints: Sequence[Endpoint[Reply]], unpolled_note: str = "the other nodes are not polled"
) -> tuple[Finding, ...]:
    """Return a notice if the cluster is too large to compare the member lists of all its nodes."""
    primaries = sum(endpoint.primary for endpoint in endpoints)
    if primaries == len(endpoints):
        return ()
    impact = f"Only {primaries:,} of {len(endpoints):,} member lists are compared"
    return (Finding(OUT_OF_REACH, impact, unpolled_note, alarm=False, subcode="large-cluster"),)
