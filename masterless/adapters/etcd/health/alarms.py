"""Diagnoses etcd's alarms and status errors, and databases that are close to their quota."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.findings import CandidateFinding
from cluster.util.grammar import joined, singular_or_plural, with_verb
from cluster.util.quantities import format_bytes
from cluster.values.observer.findings import Finding
from masterless.adapters.etcd.client import EtcdMember
from masterless.adapters.etcd.health.poll_result import PollResult
from masterless.adapters.etcd.replies import MemberId

NEARLY_FULL: Final = 0.95
FILLING: Final = 0.8
"""Fraction of the quota at which a database gets a notice."""
_COMPACT: Final = "compact (which discards history)"
SubcodeCauseAndAdvice = tuple[str, str, list[str]]
SubcodeAndAdvice = tuple[str, list[str]]


def check_alarms(poll: PollResult) -> Iterator[CandidateFinding]:
    """Report alarms, which stay active until an operator disarms them."""
    raised = {alarm for member in poll.answers.values() for alarm in member.status.alarms}
    disarm = f"`{poll.etcdctl} alarm disarm`"
    hashes = f"`{poll.etcdctl} endpoint hashkv --cluster`"
    kinds = {alarm.kind for alarm in raised}
    for kind in sorted(kinds, key=lambda kind: (kind not in ("CORRUPT", "NOSPACE"), kind)):
        ids = [a.member for a in raised if a.kind == kind and a.member in poll.names]
        names = poll.names_of(ids)
        impact = f"All writes are rejected ({kind})"
        short_cause = ""
        if kind == "NOSPACE":
            subcode, cause, steps = _diagnose_no_space(poll, ids or [*poll.answers], disarm)
            if full := poll.names_of(each.id for each in _members_above(poll, NEARLY_FULL)):
                names, short_cause = full, f"{with_verb(full, 'is', 'are', 3)} full"
        elif kind == "CORRUPT" and names:
            subcode, cause = "corrupt", f"the data on {joined(names)} differs from its peers'"
            # etcd takes the leader's data as correct, so it can name the intact members.
            steps = [
                f"compare {hashes}",
                "replace the member that differs from most",
                f"run {disarm}",
            ]
        elif kind == "CORRUPT":
            subcode, cause = "corrupt-unknown-member", "etcd found that the members' data differs"
            steps = [f"find the damaged member with {hashes}"]
        else:
            impact = f"Writes might be rejected (alarm {kind})"
            subcode, cause = "alarm", f"raised by {joined(names)}" if names else ""
            steps = ["check the members' logs", f"run {disarm}"]
        finding = Finding(
            "writes-refused", impact, cause, tuple(names), short_cause=short_cause, subcode=subcode
        )
        yield CandidateFinding(finding.with_steps(steps))


def check_status_errors(poll: PollResult) -> Iterator[CandidateFinding]:
    """Report the errors in a member's status that no other check recognizes."""
    for id_, member in poll.answers.items():
        if errors := member.status.unrecognized_errors:
            name = poll.names[id_]
            finding = Finding(
                "writes-refused", f"{name} reports an error", errors[0][:120], (name,),
                next_step="check its log", subcode="status-error",
            )  # fmt: skip
            yield CandidateFinding(finding)


def _quota_used_fraction(member: EtcdMember) -> float:
    return member.status.db_size / member.quota_bytes if member.quota_bytes else 0.0


def _members_above(poll: PollResult, fraction: float) -> list[EtcdMember]:
    """Return the members that use at least a fraction of their quota, starting with the fullest."""
    members = (each for each in poll.answers.values() if _quota_used_fraction(each) >= fraction)
    return sorted(members, key=_quota_used_fraction, reverse=True)


def _diagnose_no_space(
    poll: PollResult, ids: Sequence[MemberId], disarm_command: str
) -> SubcodeCauseAndAdvice:
    """Diagnose etcd's NOSPACE alarm, and return a reason code, the cause and the recommended
    action. The alarm stays active even after space is freed.

    The alarm names only the members that noticed first, and any other full member raises it again.
    """
    disarm = f"run {disarm_command}"
    if full := _members_above(poll, NEARLY_FULL):
        remedy, steps = _advise_freeing_space(poll, full)
        # The alarm blocks writes until it is disarmed, whichever remedy frees the space.
        return f"full-{remedy}", _describe_databases(poll, full, "full"), [*steps, disarm]
    measured = [poll.answers[id_] for id_ in ids if id_ in poll.answers]
    if not measured or not all(member.quota_bytes for member in measured):
        return "full", "a database is full", [_COMPACT, _defragment_step(poll), disarm]
    state = f"below {singular_or_plural(measured, 'its quota', 'their quotas')} again"
    return "alarm-still-set", _describe_databases(poll, measured, state), [disarm]


def _describe_databases(poll: PollResult, members: Sequence[EtcdMember], state: str) -> str:
    names = poll.names_of(member.id for member in members)
    size = format_bytes(max(member.status.db_size for member in members))
    if len(names) == 1:
        return f"{names[0]}'s database is {state} ({size})"
    return f"the databases of {joined(names)} are {state} (up to {size})"


def _defragment_step(poll: PollResult) -> str:
    """Return the step that shrinks every member's file. The default timeout is only 5 seconds."""
    command = f"`{poll.etcdctl} defrag --cluster --command-timeout=5m`"
    return f"run {command}, which pauses one member at a time"


def _advise_raising_quota(poll: PollResult, members: Sequence[EtcdMember]) -> SubcodeAndAdvice:
    """Recommend a larger quota, and a compaction instead if that can free any space."""
    step = "raise --quota-backend-bytes on all members, one at a time"
    if all(member.is_fully_compacted for member in members):
        return "raise-quota", [step]
    defragment = f"if you have compacted, {_defragment_step(poll)}"
    return "compact", [step, f"alternatively, {_COMPACT}", defragment]


def _advise_freeing_space(poll: PollResult, full: Sequence[EtcdMember]) -> SubcodeAndAdvice:
    """Recommend how to free space in all full databases. Return a reason code and the text of the
    advice.

    Compaction frees no space if the current keys alone fill the quota. A full database still allows
    deletes.
    """
    if all(each.status.db_size_in_use < NEARLY_FULL * each.quota_bytes for each in full):
        return "defragment", [_COMPACT, _defragment_step(poll)]
    remedy, steps = _advise_raising_quota(poll, full)
    if remedy == "raise-quota":
        steps.append("alternatively, delete unneeded keys")
    return remedy, steps


def _advise_before_the_quota(poll: PollResult, filling: Sequence[EtcdMember]) -> SubcodeAndAdvice:
    """Recommend how to gain space while nothing fails yet. The first step discards no data."""
    if all(0 < each.status.db_size_in_use < each.status.db_size / 2 for each in filling):
        return "defragment", [_defragment_step(poll)]
    return _advise_raising_quota(poll, filling)


def check_quota(poll: PollResult) -> Iterator[CandidateFinding]:
    """Report the databases that are close to their quota, unless an alarm reports them as full."""
    full = _members_above(poll, NEARLY_FULL)
    members = full or _members_above(poll, FILLING)
    if not members or any(member.status.alarms for member in full):
        return
    names, fullest = tuple(poll.names_of(member.id for member in members)), members[0]
    size = f"{format_bytes(fullest.status.db_size)} of {format_bytes(fullest.quota_bytes)}"
    usage = f"{with_verb(names, 'stores', 'store up to')} {size}"
    if not full:
        remedy, steps = _advise_before_the_quota(poll, members)
        impact = f"{names[0]}'s database is approaching its quota"
        if len(names) > 1:
            impact = f"{len(names)} databases are approaching their quotas"
        notice = Finding(
            "quota-used", impact, f"{usage}, and a full database rejects writes", names,
            alarm=False, subcode=f"filling-{remedy}",
        ).with_steps(steps)  # fmt: skip
        yield CandidateFinding(notice)
    else:
        level = "nearly-full"
        impact = "Writes will soon be rejected"
        if fullest.status.db_size >= fullest.quota_bytes:
            level = "at-quota"
            impact = "The next write will raise NOSPACE and can fail"
        remedy, steps = _advise_freeing_space(poll, full)
        subcode = f"{level}-{remedy}"
        yield CandidateFinding(
            Finding("space-short", impact, usage, names, subcode=subcode).with_steps(steps)
        )


DIAGNOSES: Final = (
    Diagnosis(
        "writes-refused",
        ("full", "full-compact", "full-defragment", "full-raise-quota"),
        "affected",
        "The NOSPACE alarm is set. The suffix names the remedy.",
    ),
    Diagnosis(
        "writes-refused",
        ("alarm-still-set",),
        "affected",
        "Space has been freed, but NOSPACE has not been disarmed.",
    ),
    Diagnosis(
        "writes-refused",
        ("corrupt", "corrupt-unknown-member"),
        "affected",
        "The CORRUPT alarm is set, for a known or an unknown member.",
    ),
    Diagnosis("writes-refused", ("alarm",), "affected", "Another alarm is set."),
    Diagnosis(
        "writes-refused",
        ("status-error",),
        "affected",
        "A member reports an error in its status.",
    ),
    Diagnosis(
        "space-short",
        ("at-quota-compact", "at-quota-defragment", "at-quota-raise-quota"),
        "affected",
        "The next write will raise NOSPACE. The suffix names the remedy.",
    ),
    Diagnosis(
        "space-short",
        ("nearly-full-compact", "nearly-full-defragment", "nearly-full-raise-quota"),
        "at-risk",
        "A database is close to its quota. The suffix names the remedy.",
    ),
    Diagnosis(
        "quota-used",
        ("filling-compact", "filling-defragment", "filling-raise-quota"),
        "none",
        "A database has reached 80% of its quota. The suffix names the remedy.",
    ),
)
