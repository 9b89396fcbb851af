"""Detects Redis masters that have lost working replicas."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator
from typing import Final

from cluster.findings import Finding
from tui.engines.findings import CandidateFinding
from tui.engines.redis.health.queries import fallen_clauses
from tui.engines.redis.replies import (
    NodesLine,
    number,
)
from tui.engines.redis.slots import (
    CHECK_ANNOUNCED_PORT,
    LASTS_US,
    OUTAGE_TEXT,
    PollResult,
    RedisNodeAnswers,
    slots_and_verb,
)
from tui.view.format import joined

LINK_DOWN_S: Final = 5
"""A replica that has been disconnected for longer than this no longer counts as a copy."""


def without_link(answer: RedisNodeAnswers) -> bool | None:
    """Return whether a replica receives nothing from its master, or None if it is too early to say.

    Redis reports no downtime for a link that was never up.
    """
    info = answer.info
    if not answer.own.master or info.get("master_link_status", "up") == "up":
        return False
    if info.get("master_sync_in_progress") == "1":
        # A replica that its master rejects also reports a sync repeatedly, but never receives data.
        begun = number(info.get("master_sync_read_bytes", "1"))
        return False if begun else None
    since = info.get("master_link_down_since_seconds", "")
    if since.isdigit():
        return number(since) >= LINK_DOWN_S or None
    return True if number(info.get("uptime_in_seconds", "")) >= 2 * LINK_DOWN_S else None


def _listed(case: PollResult, master: str, replica: NodesLine) -> bool:
    """Return whether a master lists a replica as connected, even if its initial sync is pending."""
    info = case.answers[master].info if master in case.answers else {}
    listed = (value for name, value in info.items() if re.fullmatch(r"slave\d+", name))
    return any(f",port={replica.port}," in value for value in listed)


def _stalled_replicas(
    case: PollResult, master: str, replicas: Iterable[NodesLine]
) -> tuple[list[str], bool]:
    """Return the running replicas that receive no data from their master. The second return value
    is true if the diagnosis is still uncertain.
    """
    stalled: list[str] = []
    uncertain = False
    for replica in replicas:
        answer = case.answers.get(replica.id)
        if answer is None:
            reported = case.answers[master].info if master in case.answers else {}
            broken = reported.get("connected_slaves") == "0"
            uncertain |= broken
        else:
            link = without_link(answer)
            if link is not False and _listed(case, master, replica):
                link = False  # Its master is preparing the sync.
            broken, uncertain = link is not False, uncertain or link is None
        if broken:
            stalled.append(replica.id)
    return stalled, uncertain


def _all_promoted(case: PollResult) -> Iterator[CandidateFinding]:
    """Report newly promoted masters that have no replica. This check covers failovers in which the
    previous master is unknown.
    """
    fallen = [
        line.id for line in case.lines.values()
        if case.dead(line.id) and not line.master and not line.slots and line.id not in case.heirs
    ]  # fmt: skip
    promoted = [
        master.id for master in case.masters
        if master.id in case.answers and master.id not in case.heirs.values()
        and not case.replicas(master.id)
        and number(case.answers[master.id].info.get("second_repl_offset", "")) > 0
    ]  # fmt: skip
    if not fallen or not promoted:
        return
    ranges = sorted(item for id_ in promoted for item in case.slots.of(id_))
    impact = f"{slots_and_verb(ranges, 'has', 'have')} one copy left"
    count_text = len(fallen) > 1
    causes = fallen_clauses(case, fallen)
    cause = f"{', '.join(causes)}, {'their replicas' if count_text else 'its replica'} took over"
    nodes = (*case.named(promoted), *case.named(fallen))
    yield CandidateFinding(
        Finding(
            "copies-missing", impact, cause, nodes, short_cause=causes[0], subcode="all-promoted"
        )
    )


def _promoted(case: PollResult, master: str, fallen: list[str]) -> bool:
    """Return whether there is evidence that a master replaced one of the dead masters in `fallen`.
    The result of `heirs_of` isn't enough, because it can be a guess.
    """
    info = case.answers[master].info if master in case.answers else {}
    return case.copied.get(master) in fallen or number(info.get("second_repl_offset", "")) > 0


def _guessed(case: PollResult) -> set[str]:
    """Return the dead masters whose replacement is not known for certain. For these masters,
    `heirs_of` guessed the replacement from the order of events.
    """
    masters = {old for old, heir in case.heirs.items() if case.copied.get(heir) != old}
    return masters if len(masters) > 1 else set()


def _merged_finding(
    case: PollResult, heirs: list[str], fallen: set[str]
) -> Iterator[CandidateFinding]:
    """Report the promoted masters that have no replica, combined into one finding. `fallen`
    contains the dead masters that they replaced.
    """
    if not heirs:
        return
    names = case.named(heirs)
    impact = f"{slots_and_verb(sorted(item for id_ in heirs for item in case.slots.of(id_)), 'has', 'have')} one copy left"
    now = f"{'has' if len(heirs) == 1 else 'have'} no other replica"
    subcode = "several-without-replica"
    if len(heirs) == len(fallen) and all(_promoted(case, heir, []) for heir in heirs):
        now, subcode = "took over", "several-promoted"
    causes = fallen_clauses(case, fallen)
    cause = f"{', '.join(causes)}, {joined(names)} {now}"
    nodes = (*names, *case.named(fallen))
    yield CandidateFinding(
        Finding("copies-missing", impact, cause, nodes, short_cause=causes[0], subcode=subcode)
    )


def check_replicas(case: PollResult, looping: Collection[str]) -> Iterator[CandidateFinding]:
    """Report masters that have lost working replicas. A master that never had a working replica
    isn't reported.

    `looping` contains the IDs of the masters that are already reported because of a full sync loop.
    """
    yield from _all_promoted(case)
    guessed, alone = _guessed(case), list[str]()
    for master in case.masters:
        if case.dead(master.id) or master.id in case.lost or not case.slots.of(master.id):
            continue
        replicas = case.replicas(master.id)
        fallen = [old for old, new in case.heirs.items() if new == master.id]
        dead = [r.id for r in replicas if case.dead(r.id)]
        ended = {r.id: case.lost[r.id] for r in replicas if r.id in case.lost and r.id not in dead}
        up = [r for r in replicas if r.id not in dead and r.id not in ended]
        stalled, uncertain = _stalled_replicas(case, master.id, up)
        left = 1 + len(replicas) - len(dead) - len(ended) - len(stalled)
        had = 1 + len(replicas) + len(fallen)
        is_explained = master.id in looping and not (dead or fallen)
        if is_explained or left == had or not (stalled or left == 1):
            continue
        if not (guessed.isdisjoint(fallen) or stalled or dead or ended):
            alone.append(master.id)
            continue
        subject = slots_and_verb(case.slots.of(master.id), "has", "have")
        name = case.name(master.id)
        impact = f"{subject} one copy left" if left == 1 else f"{subject} {left} of {had} copies"
        causes: list[str] = []
        subcodes: list[str] = []
        short = ""
        if stalled:
            short = f"{joined(case.named(stalled))} {'is' if len(stalled) == 1 else 'are'} not replicating"
            causes.append(f"{short} from {name}")
            subcodes.append("replica-link-down")
        if fallen:
            causes += fallen_clauses(case, fallen)
            is_promoted = _promoted(case, master.id, fallen)
            if is_promoted:
                causes.append(f"{name} took over its slots")
            elif not replicas:
                causes.append(f"{name} has no other replica")
            subcodes.append("promoted" if is_promoted else "peer-dead")
        if dead:
            causes += fallen_clauses(case, dead)
            subcodes.append("replica-dead")
        for id_, outage in ended.items():
            causes.append(f"{case.name(id_)} {OUTAGE_TEXT[outage][0]}")
            subcodes.append(f"replica-{outage}")
        if left == 1 and not stalled and not fallen:
            causes.append(f"{name} has no other replica")
        nodes = (name, *case.named([*stalled, *dead, *ended, *fallen]))
        step = CHECK_ANNOUNCED_PORT if "wrong-address" in ended.values() else ""
        finding = Finding(
            "copies-missing", impact, ", ".join(causes), nodes,
            next_step=step, short_cause=short or causes[0], subcode=subcodes[0],
        )  # fmt: skip
        yield CandidateFinding(finding, LASTS_US if uncertain else 0)
    yield from _merged_finding(case, alone, guessed)
