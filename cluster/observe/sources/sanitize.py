"""Sanitizes polls of external systems, so that they are safe to display and to record.

A polled node can report arbitrary names and numbers. This module replaces names that can't be
displayed, limits the length of all text and lists, and clamps numbers to the range that a
recording can store. It replaces characters that could move the cursor, change the text direction or
fail to encode as UTF-8. It doesn't rely on any validation that an adapter performs.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from functools import lru_cache
from hashlib import blake2b
from itertools import chain, islice
from math import isfinite
from operator import lt
from typing import Final

from msgspec.structs import asdict, astuple, replace

from cluster.facts.envelope import Payload
from cluster.facts.node import ProbeMissed, SuspicionConfirmed, SuspicionRaised, SuspicionRefuted
from cluster.observe.polling.poll import NO_ADDRESS, DetailRow, Poll, PolledNode, PolledState
from cluster.observe.view.model import LAB, OBSERVER
from cluster.util.text_width import to_cells
from cluster.values.members import ADDRESS_PATTERN, Address, NodeId, natural_sort_key
from cluster.values.observer.evidence import Caveat, Evidence, Location, Replica
from cluster.values.observer.findings import Finding
from cluster.values.observer.observed import (
    GroupView,
    NamedProcess,
    RecoveryStage,
    RingLayout,
    RingTerms,
    SkippedCheck,
)
from cluster.values.snapshot import HintCount, ProcessRow, RunningApplication

NAME_MAX: Final = 255
MESSAGE_CHARS_MAX: Final = 300
FINDING_CHARS_MAX: Final = 8_000
"""Maximum length of a finding's text. It is generous because `status --json` prints all node names
and recovery steps.
"""
LABEL_MAX: Final = 40
FUNCTION_MAX: Final = 80
VALUE_CHARS_MAX: Final = 300
LINES_MAX: Final = 40
"""Maximum number of tags or system-specific details per node."""
PROCESSES_MAX: Final = 30
APPLICATIONS_MAX: Final = 100
SUPERVISED_MAX: Final = 500
"""Maximum number of processes per application."""
FINDINGS_MAX: Final = 20
"""Maximum number of findings per poll. The most severe findings come first and are kept."""
NUMBER_MAX: Final = 2**53
"""Upper limit for counts and times. It matches `Count`, and leaves headroom for additions."""
RANGES_MAX: Final = 262_144
"""Maximum number of ranges in a ring, which allows 256 tokens on each of 1,024 nodes."""
RATE_MAX: Final = 1e9
_RESERVED_NAMES: Final = frozenset({LAB, OBSERVER})
"""Names of pseudo-nodes. An external node with one of these names is renamed to avoid confusion."""
_UNSAFE_NAME_CHARS: Final = re.compile(r"[^A-Za-z0-9_.@-]")
_REPLACEMENT_MAX: Final = 59
"""Number of characters that are kept of a name that has to be changed."""


@lru_cache(maxsize=65_536)
def safe_name(name: str) -> NodeId:
    """Return a version of a node name that is safe to display and to record.

    A name is unchanged if it consists of printable characters that all appear on screen. If the name
    has to be changed, a hash suffix keeps it distinct from other names. An empty name stays empty.
    """
    is_plain = len(name) <= NAME_MAX and name.isprintable() and "".join(to_cells(name)) == name
    if is_plain and name == name.strip() and name not in _RESERVED_NAMES:
        return NodeId(name)
    clean = _UNSAFE_NAME_CHARS.sub("-", name[:_REPLACEMENT_MAX])
    suffix = blake2b(name.encode(errors="surrogatepass"), digest_size=2).hexdigest()
    return NodeId(f"{clean}.{suffix}")


def safe_text(text: str, max_length: int = MESSAGE_CHARS_MAX) -> str:
    """Truncate text to `max_length` characters, and replace unprintable characters with question marks."""
    if len(text) > max_length:
        text = f"{text[: max_length - 1]}…"
    return text if text.isprintable() else "".join(c if c.isprintable() else "?" for c in text)


@lru_cache(maxsize=65_536)
def safe_address(address: str) -> Address:
    """Return the address if it is valid, and an empty address otherwise."""
    is_valid = re.match(ADDRESS_PATTERN, address) and not address.endswith("\n")
    return Address(address) if is_valid else NO_ADDRESS


def clamp_count(value: int) -> int:
    """Clamp a count or a time to the range from 0 to `NUMBER_MAX`."""
    return min(max(value, 0), NUMBER_MAX)


def sanitize_payload(payload: Payload) -> Payload:
    match payload:
        case SuspicionRaised() | SuspicionConfirmed():
            subject, accuser = safe_name(payload.subject), safe_name(payload.accuser)
            return replace(payload, subject=subject, accuser=accuser)
        case SuspicionRefuted(accuser=accuser):
            return replace(payload, accuser=safe_name(accuser))
        case ProbeMissed():
            return replace(payload, target=safe_name(payload.target))
        case _:
            return payload


def sanitize_poll(poll: Poll) -> Poll:
    rows = {row.name: row for row in map(_sanitize_node, poll.rows.values()) if row.name}
    silent = {_safe_name_or_address(name): text for name, text in poll.silent.items() if name}
    failures = {_safe_name_or_address(name): kind for name, kind in poll.failures.items() if name}
    return replace(
        poll,
        rows=rows,
        silent={n: safe_text(text) for n, text in silent.items() if n not in rows},
        failures={n: kind for n, kind in failures.items() if n not in rows},
        findings=tuple(map(_sanitize_finding, poll.findings[:FINDINGS_MAX])),
        tags={safe_name(n): dict(_sanitize_details(t.items())) for n, t in poll.tags.items() if n},
    )


def _sanitize_details(rows: Iterable[DetailRow]) -> Iterator[DetailRow]:
    for label, value in islice(rows, LINES_MAX):
        yield safe_text(label, LABEL_MAX), safe_text(value, VALUE_CHARS_MAX)


def _sanitize_finding(finding: Finding) -> Finding:
    values = asdict(finding).items()
    texts = {
        name: safe_text(text, FINDING_CHARS_MAX) for name, text in values if isinstance(text, str)
    }
    return replace(
        replace(finding, **texts),
        nodes=tuple(map(safe_name, filter(None, finding.nodes))),
        must_start=tuple(map(safe_name, filter(None, finding.must_start))),
        since=clamp_count(finding.since),
        rings=tuple(safe_text(name, FUNCTION_MAX) for name in finding.rings[:LINES_MAX]),
        out_of_service=tuple(map(safe_name, filter(None, finding.out_of_service))),
        also_down=tuple(map(safe_name, filter(None, finding.also_down))),
        step_parts=_safe_steps(finding.step_parts),
    )


def _safe_steps(steps: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(safe_text(step, FINDING_CHARS_MAX) for step in steps[:LINES_MAX])


def _safe_name_or_address(name: str) -> NodeId:
    """Sanitize the identifier of an unresponsive node. The identifier is the node's name, or its
    address if the name is unknown.
    """
    return NodeId(safe_address(name)) or safe_name(name)


def _sanitize_node(node: PolledNode) -> PolledNode:
    ring, role = node.ring, node.leadership
    if ring is not None and any(safe_name(name) != name for name in ring.members):
        ring = replace(ring, members=tuple(map(safe_name, ring.members)))
    rate = node.operations_per_s
    return replace(
        node,
        name=safe_name(node.name),
        opinions={
            safe_name(n): _sanitize_state(opinion) for n, opinion in node.opinions.items() if n
        },
        polled_address=safe_address(node.polled_address),
        engine=safe_text(node.engine, LABEL_MAX),
        version=safe_text(node.version, LABEL_MAX),
        # Treat an out-of-range start time as unknown.
        started_at=node.started_at if 0 < node.started_at < NUMBER_MAX else 0,
        health=clamp_count(node.health),
        last_contact=_sanitize_counts(node.last_contact),
        ring=ring,
        leadership=replace(role, master=safe_name(role.master), term=clamp_count(role.term)),
        confirmations=_sanitize_counts(node.confirmations),
        keys=clamp_count(node.keys),
        operations_per_s=min(max(rate, 0.0), RATE_MAX) if isfinite(rate) else 0.0,
        lag_us=clamp_count(node.lag_us),
        resident_bytes=clamp_count(node.resident_bytes),
        round_trips=_sanitize_counts(node.round_trips),
        extras=tuple(_sanitize_details(node.extras)),
        processes=_sanitize_processes(node.processes),
        hints=tuple(
            HintCount(safe_name(hint.target), clamp_count(hint.count), clamp_count(hint.oldest_at))
            for hint in node.hints
        ),
    )


@lru_cache(maxsize=256)
def _sanitize_processes(rows: tuple[ProcessRow, ...]) -> tuple[ProcessRow, ...]:
    return tuple(
        replace(
            row,
            process=safe_text(row.process, LABEL_MAX),
            name=safe_text(row.name, FUNCTION_MAX),
            initial_call=safe_text(row.initial_call, FUNCTION_MAX),
            now=safe_text(row.now, FUNCTION_MAX),
            queue=clamp_count(row.queue),
            memory=clamp_count(row.memory),
            reductions=clamp_count(row.reductions),
        )
        for row in rows[:PROCESSES_MAX]
    )


def sanitize_applications(
    running: tuple[RunningApplication, ...],
) -> tuple[RunningApplication, ...]:
    """Return a sanitized copy of a node's applications.

    This is separate from `sanitize_poll`, and is called only when the applications are reported,
    because they can contain hundreds of processes.
    """
    return tuple(
        RunningApplication(
            safe_text(application.name, FUNCTION_MAX),
            safe_text(application.version, LABEL_MAX),
            tuple(
                replace(
                    row,
                    depth=clamp_count(row.depth),
                    process=safe_text(row.process, LABEL_MAX),
                    name=safe_text(row.name, FUNCTION_MAX),
                    module=safe_text(row.module, FUNCTION_MAX),
                    children=min(row.children, NUMBER_MAX),
                    queue=clamp_count(row.queue),
                )
                for row in application.processes[:SUPERVISED_MAX]
            ),
        )
        for application in running[:APPLICATIONS_MAX]
    )


def _sanitize_state(state: PolledState) -> PolledState:
    address = safe_address(state.address)
    return state if address == state.address else PolledState(state.state, address)


def _sanitize_counts(counts: dict[NodeId, int]) -> dict[NodeId, int]:
    return {safe_name(name): clamp_count(count) for name, count in counts.items() if name}


# --- groups, rings, named processes and recovery stages --------------------------------------------


def _safe_names(names: Iterable[NodeId]) -> tuple[NodeId, ...]:
    return tuple(sorted({safe_name(name) for name in names if name}, key=natural_sort_key))


@lru_cache(maxsize=1_024)
def sanitize_group_view(view: GroupView) -> GroupView:
    """Return a sanitized view of a group, with its members in natural order."""
    return GroupView(
        safe_text(view.kind, LABEL_MAX),
        safe_text(view.name, FUNCTION_MAX),
        _safe_names(view.members),
        _safe_names(view.down),
    )


@lru_cache(maxsize=1_024)
def sanitize_ring_layout(layout: RingLayout) -> RingLayout:
    """Return a sanitized copy of a ring layout.

    If the layout is inconsistent, the copy has the same members but no ranges.
    """
    safe = replace(
        layout,
        members=tuple(NodeId(safe_text(name, NAME_MAX)) for name in layout.members),
        replicas=clamp_count(layout.replicas),
        quorum=clamp_count(layout.quorum),
        hash_function=safe_text(layout.hash_function, LABEL_MAX),
        terms=RingTerms(*(safe_text(term, LABEL_MAX) for term in astuple(layout.terms))),
        hex_digits=min(clamp_count(layout.hex_digits), 16),
    )
    ends, count = layout.ends, len(layout.members)
    is_consistent = (
        -(2**63) <= layout.lowest <= layout.highest < 2**63
        and len(ends) == len(layout.owners) <= RANGES_MAX
        and all(map(lt, (layout.lowest - 1, *ends), (*ends, layout.highest + 1)))
        and set(chain.from_iterable(layout.owners)) <= set(range(count))
    )
    return safe if is_consistent else replace(safe, ends=(), owners=(), lowest=0, highest=0)


def sanitize_named_process(process: NamedProcess) -> NamedProcess:
    return NamedProcess(
        safe_text(process.registry, FUNCTION_MAX),
        _safe_identifier(process.name),
        safe_name(process.node),
        safe_text(process.process, LABEL_MAX),
        safe_text(process.restarted_by, FUNCTION_MAX),
    )


def _safe_identifier(text: str) -> str:
    """Sanitize an identifier.

    If sanitizing changes the identifier, a hash suffix is added to keep it distinct from similar
    identifiers.
    """
    safe = safe_text(text, VALUE_CHARS_MAX)
    if safe == text:
        return text
    return f"{safe} #{blake2b(text.encode(errors='surrogatepass'), digest_size=6).hexdigest()}"


def sanitize_recovery_stage(stage: RecoveryStage) -> RecoveryStage:
    return RecoveryStage(
        safe_name(stage.subject),
        safe_text(stage.label, LABEL_MAX),
        stage.state,
        safe_text(stage.detail, FINDING_CHARS_MAX),
        clamp_count(stage.done),
        clamp_count(stage.total),
        safe_text(stage.unit, LABEL_MAX),
        clamp_count(stage.started_at),
        clamp_count(stage.ended_at),
        stage.after_return,
    )


def sanitize_skipped_check(check: SkippedCheck) -> SkippedCheck:
    subject, reason = safe_text(check.subject), safe_text(check.reason)
    return SkippedCheck(subject, reason, _safe_names(check.nodes), check.is_lasting)


@lru_cache(maxsize=4)
def sanitize_evidence(evidence: Evidence) -> Evidence:
    """Return a sanitized copy of a poll's evidence. No requirement is left out."""
    requirements = tuple(
        replace(
            each,
            subject=safe_text(each.subject),
            nodes=_safe_names(each.nodes),
            needed=clamp_count(each.needed),
            ring=each.ring and sanitize_ring_layout(each.ring),
            leader=safe_name(each.leader),
            blockers=_safe_names(each.blockers),
            notes=tuple(map(safe_text, each.notes)),
            replicas=tuple(map(_sanitize_replica, each.replicas)),
        )
        for each in evidence.requirements
    )
    return Evidence(
        members=_safe_names(evidence.members),
        requirements=requirements,
        service=safe_text(evidence.service),
        probed=_safe_names(evidence.probed),
        caveats=tuple(map(_sanitize_caveat, evidence.caveats)),
        locations=tuple(map(_sanitize_location, evidence.locations)),
        standby=_safe_names(evidence.standby),
    )


def _sanitize_replica(replica: Replica) -> Replica:
    return replace(
        replica,
        node=safe_name(replica.node),
        subject=safe_text(replica.subject),
        reason=safe_text(replica.reason),
        next_step=safe_text(replica.next_step, FINDING_CHARS_MAX),
        step_parts=_safe_steps(replica.step_parts),
    )


def _sanitize_caveat(caveat: Caveat) -> Caveat:
    return Caveat(caveat.kind, safe_text(caveat.text, FINDING_CHARS_MAX), _safe_names(caveat.nodes))


def _sanitize_location(location: Location) -> Location:
    aliases = tuple(map(safe_text, location.aliases))
    return Location(safe_name(location.node), safe_text(location.host), aliases)
