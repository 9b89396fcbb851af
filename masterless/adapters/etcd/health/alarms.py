"""Diagnoses etcd's alarms and status errors, and databases that are close to their quota."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.findings import CandidateFinding
from cluster.observe.view.format import format_bytes, joined
from cluster.values.observer.findings import Finding
from masterless.adapters.etcd.client import EtcdMember
from masterless.adapters.etcd.health.poll_result import PollResult
from masterless.adapters.etcd.replies import MemberId

NEARLY_FULL: Final = 0.95
FILLING: Final = 0.8
"""Fraction of the quota at which a database gets a notice."""
_COMPACT: Final = ("compact (which discards history)", "defragment")
_COMPACT_INSTEAD: Final = (f"alternatively, {_COMPACT[0]}", "if you have compacted, defragment")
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
        if kind == "NOSPACE":
            subcode, cause, steps = _diagnose_no_space(poll, ids or [*poll.answers], disarm)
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
        yield CandidateFinding(
            Finding("writes-refused", impact, cause, tuple(names), subcode=subcode).with_steps(
                steps
            )
        )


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


def _diagnose_no_space(
    poll: PollResult, ids: Sequence[MemberId], disarm_command: str
) -> SubcodeCauseAndAdvice:
    """Diagnose etcd's NOSPACE alarm, and return a reason code, the cause and the recommended
    action. The alarm stays active even after space is freed.
    """
    fullest = max(
        (poll.answers[id_] for id_ in ids if id_ in poll.answers),
        key=_quota_used_fraction,
        default=None,
    )
    if fullest is None or not fullest.quota_bytes:
        return "full", "a database is full", [*_COMPACT, f"run {disarm_command}"]
    name, usage = poll.names[fullest.id], format_bytes(fullest.status.db_size)
    if _quota_used_fraction(fullest) < NEARLY_FULL:
        cause = f"{name}'s database is below its quota again ({usage})"
        return "alarm-still-set", cause, [f"run {disarm_command}"]
    remedy, steps = _advise_freeing_space(fullest)
    # The alarm blocks writes until it is disarmed, whichever remedy frees the space.
    steps.append(f"run {disarm_command}")
    return f"full-{remedy}", f"{name}'s database is full ({usage})", steps


def _advise_freeing_space(member: EtcdMember) -> SubcodeAndAdvice:
    """Recommend how to free space in a member's full database. Return a reason code and the text of
    the advice.

    Compaction frees no space if the current keys alone fill the quota. A full database still allows
    deletes.
    """
    if member.status.db_size_in_use < NEARLY_FULL * member.quota_bytes:
        return "defragment", list(_COMPACT)
    step = "raise --quota-backend-bytes"
    if member.is_fully_compacted:
        return "raise-quota", [step, "alternatively, delete unneeded keys"]
    return "compact", [step, *_COMPACT_INSTEAD]


def _advise_before_the_quota(member: EtcdMember) -> SubcodeAndAdvice:
    """Recommend how to gain space while nothing fails yet. The first step discards no data."""
    if 0 < member.status.db_size_in_use < member.status.db_size / 2:
        return "defragment", [
            "run etcdctl defrag on one member at a time, which pauses its clients"
        ]
    step = "raise --quota-backend-bytes on one member at a time"
    if member.is_fully_compacted:
        return "raise-quota", [step]
    return "compact", [step, *_COMPACT_INSTEAD]


def check_quota(poll: PollResult) -> Iterator[CandidateFinding]:
    """Report a database that is close to its quota."""
    fullest = max(poll.answers.values(), key=_quota_used_fraction)
    name, status, used = poll.names[fullest.id], fullest.status, _quota_used_fraction(fullest)
    if used < FILLING or status.alarms:
        return
    usage = f"{name} stores {format_bytes(status.db_size)} of {format_bytes(fullest.quota_bytes)}"
    if used < NEARLY_FULL:
        remedy, steps = _advise_before_the_quota(fullest)
        notice = Finding(
            "quota-used", f"{name}'s database is approaching its quota",
            f"{usage}, and a full database rejects writes", (name,),
            alarm=False, subcode=f"filling-{remedy}",
        ).with_steps(steps)  # fmt: skip
        yield CandidateFinding(notice)
    else:
        level = "nearly-full"
        impact = "Writes will soon be rejected"
        if status.db_size >= fullest.quota_bytes:
            level = "at-quota"
            impact = "The next write will raise NOSPACE and can fail"
        remedy, steps = _advise_freeing_space(fullest)
        subcode = f"{level}-{remedy}"
        yield CandidateFinding(
            Finding("space-short", impact, usage, (name,), subcode=subcode).with_steps(steps)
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
