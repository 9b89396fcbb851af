"""Detects Redis masters that are up, but reject or pause writes, or deny or misdirect clients."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from cluster.config import TimeUs
from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.findings import CandidateFinding
from cluster.util.grammar import counted, joined, with_verb
from cluster.util.quantities import format_bytes
from cluster.values.observer.findings import Finding
from masterless.adapters.redis.health.advice import rejoin_steps, with_advice
from masterless.adapters.redis.health.data_loss import parse_key_count
from masterless.adapters.redis.health.replicas import is_link_down
from masterless.adapters.redis.replies import (
    InfoFields,
    count_denied_commands,
    int_or_zero,
    total_client_calls,
)
from masterless.adapters.redis.slots import LASTS_US, PollResult, slots_text

PAUSED_US: Final = 2_000_000
"""A write pause must last this long to be reported. A failover pauses writes for less, and a
one-shot command can need a second to see the first blocked write.
"""
REFUSED_US: Final = 10_000_000
"""How long a master is reported as rejecting writes after its last rejection."""
MIN_REPLICAS: Final = "min-replicas-to-write"
"""The setting that is stored beside the `INFO` fields. `INFO` has only the number of good replicas,
not the required number.
"""
MAY_WRITE: Final = "may-write"
"""The field beside those of `INFO` that has the result of `ACL DRYRUN`: "yes" or "no"."""
NO_ENDPOINT: Final = "no-endpoint"
DENIED_MIN: Final = 10
"""Number of NOPERM errors, without any successful command, that indicates a problem for all
clients.
"""
FULL_SHARE: Final = 0.9
"""The share of `maxmemory` from which memory counts as full. Eviction keeps it just below 1."""
BUFFERS_SHARE: Final = 0.25
"""The share of `maxmemory` from which client buffers are reported. The memory needn't be full,
because buffers shrink a little after they have caused evictions.
"""
REFUSALS: Final = {
    "MISCONF": "cannot save to disk",
    "OOM": "is out of memory",
    "NOREPLICAS": "has too few good replicas",
    "READONLY": "considers itself a replica",
}
"""The errors with which a master rejects writes, and their causes."""
_CHECK_DISK: Final = "check the log and the free disk space"
_REMEDIES: Final = {
    "MISCONF": (_CHECK_DISK,),
    "OOM": ("raise maxmemory if the host has free memory", "alternatively, delete unneeded keys"),
    "NOREPLICAS": (f"compare the connected replicas with {MIN_REPLICAS}",),
    "READONLY": ("compare ROLE with CLUSTER NODES",),
}


class PermissionErrorTracker:
    """Reports masters whose clients lack permission for all of their commands."""

    def __init__(self) -> None:
        self.counts: dict[str, tuple[int, int, int]] = {}
        """For each master, its successful and its denied client commands, and the time of counting."""
        self._denied_at: dict[str, int] = {}
        """The time at which each master last denied all of its clients."""

    def _track_denied_commands(
        self, node_id: str, served_count: int, denied_count: int, now: TimeUs
    ) -> None:
        """Track whether a master rejects all of its clients with permission errors. A single
        rejected client among many doesn't count.
        """
        had_served, had_denied, since = self.counts.get(node_id, (served_count, denied_count, now))
        if served_count > had_served:
            self._denied_at.pop(node_id, None)
        elif denied_count >= had_denied + DENIED_MIN:
            self._denied_at[node_id] = now
        elif now - since < REFUSED_US:
            self.counts[node_id] = had_served, had_denied, since
            return
        self.counts[node_id] = served_count, denied_count, now

    def check(self, poll: PollResult) -> Iterator[CandidateFinding]:
        for node_id, answer in poll.answers.items():
            if answer.own_entry.slots and (denied := count_denied_commands(answer.info)):
                served = total_client_calls(answer.info)
                self._track_denied_commands(node_id, served, denied, poll.at)
        denying = [
            node_id for node_id, at in self._denied_at.items()
            if poll.at - at < REFUSED_US and node_id in poll.answers and poll.slots.owned_by(node_id)
        ]  # fmt: skip
        for ids in poll.separate_shards(denying):
            names = poll.names_of(ids)
            impact = f"All queries for {slots_text(poll.slots_of(ids))} are rejected (NOPERM)"
            finding = Finding(
                "queries-refused", impact, "clients lack permission for their commands", tuple(names),
                next_step=f"see ACL LOG on {joined(names)}", subcode="no-permission",
            )  # fmt: skip
            yield CandidateFinding(finding)


class WriteErrorTracker:
    """Reports masters that serve reads but reject writes, with the error that clients get."""

    def __init__(self) -> None:
        self.counts: dict[str, dict[str, int]] = {}
        """For each node, the number of times that it has returned each error in `REFUSALS`."""
        self._rejected_at: dict[tuple[str, str], int] = {}
        """The time at which each master last rejected a write with each error."""

    def check(self, poll: PollResult) -> Iterator[CandidateFinding]:
        by_error: dict[str, dict[str, str]] = {}
        doubtful: list[str] = []
        for node_id, answer in poll.answers.items():
            counts = {error: _error_count(answer.info, error) for error in REFUSALS}
            for error, count in self.counts.get(node_id, counts).items():
                if counts[error] > count:
                    self._rejected_at[node_id, error] = poll.at
            self.counts[node_id] = counts
            if (
                not answer.own_entry.slots
                or answer.is_cluster_down
                or not poll.slots.owned_by(node_id)
            ):
                continue
            error, cause = write_error_and_cause(answer.info)
            for recent_error in REFUSALS if not error else ():
                rejected_at = self._rejected_at.get((node_id, recent_error), -REFUSED_US)
                if poll.at - rejected_at < REFUSED_US:
                    error, cause = recent_error, REFUSALS[recent_error]
            if error in REFUSALS:
                cause = f"{poll.name_of(node_id)} {cause} ({error})"
                by_error.setdefault(error, {})[node_id] = cause
            elif error:
                doubtful.append(node_id)
        for error, causes in sorted(by_error.items()):
            # The `INFO` of a newly promoted replica can be outdated.
            min_duration_us = LASTS_US if error == "READONLY" else 0
            for ids in poll.separate_shards(causes):
                finding = _write_error_finding(poll, error, ids, [causes[id_] for id_ in ids])
                yield CandidateFinding(finding, min_duration_us)
        for node_id in doubtful:
            name = poll.name_of(node_id)
            short = "writes fail by default"
            cause = (
                f"by default, it then rejects writes to {slots_text(poll.slots.owned_by(node_id))}"
            )
            impact = f"{name} cannot save to disk"
            finding = Finding(
                "writes-refused", impact, cause, (name,), short_cause=short, subcode="save-failed",
                next_step=_CHECK_DISK,
            )  # fmt: skip
            yield CandidateFinding(finding)


def _write_error_finding(
    poll: PollResult, error: str, ids: list[str], causes: list[str]
) -> Finding:
    if len(ids) == 1 and error == "OOM":
        used, limit = _used_and_max_memory_bytes(poll.info_of(ids[0]))
        causes = [*causes, f"it uses {format_bytes(used)} of {format_bytes(limit)}"]
    finding = Finding(
        "writes-refused", f"Writes to {slots_text(poll.slots_of(ids))} fail", ", ".join(causes),
        tuple(poll.names_of(ids)), short_cause=causes[0], subcode=error.lower(),
    ).with_steps(_REMEDIES[error])  # fmt: skip
    if error == "OOM":
        return _with_memory_advice(poll, finding, ids)
    if error != "NOREPLICAS":
        return finding
    replicas = [replica.id for id_ in ids for replica in poll.replicas(id_)]
    down = [id_ for id_ in replicas if poll.is_dead(id_) or id_ in poll.outages]
    stalled = [id_ for id_ in replicas if id_ in poll.answers and is_link_down(poll.answers[id_])]
    return with_advice(finding, rejoin_steps(poll, down, stalled))


def _with_memory_advice(poll: PollResult, finding: Finding, ids: list[str]) -> Finding:
    """Replace the advice to delete keys, unless data fills the memory."""
    if names := poll.names_of(id_ for id_ in ids if _excess_buffer_bytes(poll.info_of(id_))):
        return replace(
            finding.with_steps([_close_clients_step(joined(names))]),
            cause=f"{finding.cause}, because of client buffers",
            short_step="close the largest clients",
        )
    if not any(_is_full(poll.info_of(id_)) for id_ in ids):
        steps = ["memory is free now, so retry the writes", "if they fail again, raise maxmemory"]
        return finding.with_steps(steps)
    return finding


def check_client_buffers(poll: PollResult) -> Iterator[CandidateFinding]:
    """Report masters whose clients' buffers use much of their memory.

    Unread replies count towards `maxmemory`, so one client can cause evictions or OOM errors. With
    Redis 7 or later, `maxmemory-clients` limits these buffers. The count of evicted keys starts at
    the last restart or `CONFIG RESETSTAT`.
    """
    for node_id, answer in poll.answers.items():
        if not answer.own_entry.slots or not (buffers := _excess_buffer_bytes(answer.info)):
            continue
        name = poll.name_of(node_id)
        _, limit = _used_and_max_memory_bytes(answer.info)
        cause = f"they use {format_bytes(buffers)}, and maxmemory is {format_bytes(limit)}"
        if evicted := int_or_zero(answer.info.get("evicted_keys", "")):
            cause += f"; {name} has evicted {counted(evicted, 'key')}, including earlier evictions"
        notice = Finding(
            "quota-used", f"Client buffers use much of {name}'s memory", cause, (name,),
            alarm=False, next_step=_close_clients_step(name), subcode="client-buffers",
        )  # fmt: skip
        yield CandidateFinding(notice)


def _close_clients_step(names: str) -> str:
    return f"run CLIENT KILL ID for each client with a large tot-mem in CLIENT LIST on {names}"


def check_write_permissions(poll: PollResult) -> Iterator[CandidateFinding]:
    """Report masters on which the default user can't write. A user that is read-only on all nodes
    is taken to be deliberate.
    """
    results = {id_: answer.info.get(MAY_WRITE) for id_, answer in poll.answers.items()}
    if "yes" not in results.values():
        return
    denying = [
        id_ for id_, result in results.items() if result == "no" and poll.slots.owned_by(id_)
    ]
    for ids in poll.separate_shards(denying):
        names = poll.names_of(ids)
        cause = f"the default user can't write on {joined(names)}"
        finding = Finding(
            "writes-refused", f"Writes to {slots_text(poll.slots_of(ids))} fail (NOPERM)",
            f"{cause}, but can on other nodes", tuple(names), short_cause=cause,
            next_step="compare ACL GETUSER default on all nodes", subcode="acl-differs",
        )  # fmt: skip
        yield CandidateFinding(finding)


def check_redirects(poll: PollResult) -> Iterator[CandidateFinding]:
    """Report nodes that redirect clients by hostname to a master that announces none."""
    pairs = [
        (id_, target) for id_, answer in poll.answers.items()
        for target, entry in answer.offsets.items() if not entry.has_endpoint and poll.slots.owned_by(target)
    ]  # fmt: skip
    if pairs:
        sources, targets = (poll.names_of({*ids}) for ids in zip(*pairs, strict=True))
        steps = [
            "set cluster-announce-hostname on all nodes",
            f"alternatively, set cluster-preferred-endpoint-type to ip on {joined(sources)}",
        ]
        finding = Finding(
            "queries-refused", f"{with_verb(sources, 'redirects', 'redirect')} clients to an unknown host",
            f"{with_verb(targets, 'announces', 'announce')} no hostname", tuple(sources),
            short_step="set cluster-announce-hostname", subcode=NO_ENDPOINT,
        ).with_steps(steps)  # fmt: skip
        yield CandidateFinding(finding)


def _error_count(info: InfoFields, error: str) -> int:
    return int_or_zero(info.get(f"errorstat_{error}", "").removeprefix("count="))


def _used_and_max_memory_bytes(info: InfoFields) -> tuple[int, int]:
    """Return the memory that counts toward the limit, and `maxmemory`, in bytes."""
    used = int_or_zero(info.get("used_memory", "")) - int_or_zero(
        info.get("mem_not_counted_for_evict", "")
    )
    return used, int_or_zero(info.get("maxmemory", ""))


def _is_full(info: InfoFields) -> bool:
    used, limit = _used_and_max_memory_bytes(info)
    return 0 < FULL_SHARE * limit <= used


def _excess_buffer_bytes(info: InfoFields) -> int:
    """Return the size of the client buffers if they are large and the data alone would fit, and
    otherwise 0. The buffers of replicas don't count toward `maxmemory`.
    """
    buffers = int_or_zero(info.get("mem_clients_normal", ""))
    used, limit = _used_and_max_memory_bytes(info)
    return buffers if 0 < BUFFERS_SHARE * limit <= buffers and used - buffers < limit else 0


def _can_evict(info: InfoFields) -> bool:
    """Return whether a full master can evict keys. If its keys aren't reported, assume that it can."""
    keys, policy = parse_key_count(info, 0), info.get("maxmemory_policy", "")
    if policy == "noeviction" or keys is None:
        return policy != "noeviction"
    return keys.count > (keys.persistent if policy.startswith("volatile") else 0)


def would_evict_after_promotion(replica: InfoFields, master: InfoFields) -> bool:
    """Return whether a replica has too little memory for keys that its master keeps. A replica
    ignores its `maxmemory` until it is promoted.
    """
    used, limit = _used_and_max_memory_bytes(replica)
    _, master_limit = _used_and_max_memory_bytes(master)
    is_smaller = not master_limit or limit < master_limit
    return 0 < limit < used and is_smaller and _can_evict(replica)


def write_error_and_cause(info: InfoFields) -> tuple[str, str]:
    """Return the error with which a master rejects writes and its cause, or two empty strings.

    The pseudo-error SAVE means that the last save failed, and that it is unknown whether writes are
    rejected.
    """
    if info.get("aof_enabled") == "1" and info.get("aof_last_write_status", "ok") != "ok":
        return "MISCONF", "cannot write its append-only file"
    if info.get("rdb_last_bgsave_status", "ok") != "ok":
        return ("MISCONF", REFUSALS["MISCONF"]) if _error_count(info, "MISCONF") else ("SAVE", "")
    used, limit = _used_and_max_memory_bytes(info)
    if limit and used > limit and not _can_evict(info):
        return "OOM", REFUSALS["OOM"]
    good, wanted = info.get("min_slaves_good_slaves", ""), int_or_zero(info.get(MIN_REPLICAS, ""))
    if good == "0":
        return "NOREPLICAS", "has no good replica"
    if good.isdigit() and int_or_zero(good) < wanted:
        return "NOREPLICAS", f"has {good} of {wanted} required replicas"
    if info.get("role") == "slave":
        return "READONLY", REFUSALS["READONLY"]
    return "", ""


def check_paused_writes(poll: PollResult) -> Iterator[CandidateFinding]:
    """Report masters that serve reads but have paused writes. A failover also does so briefly.

    A pause of all clients also blocks `CLIENT UNPAUSE`, so that command ends only a pause of
    writes.
    """
    by_reason: dict[str, list[str]] = {}
    for node_id, answer in poll.answers.items():
        paused = answer.info.get("paused_actions", "none") != "none"
        if paused and not answer.is_cluster_down and poll.slots.owned_by(node_id):
            by_reason.setdefault(answer.info.get("paused_reason", ""), []).append(node_id)
    failures = [(why, ids) for why in by_reason for ids in poll.separate_shards(by_reason[why])]
    for reason, ids in failures:
        names = poll.names_of(ids)
        impact = f"Writes to {slots_text(poll.slots_of(ids))} are paused"
        cause = f"{reason.replace('_', ' ')} on {joined(names)}"
        finding = Finding("writes-refused", impact, cause, tuple(names), subcode="paused")
        if reason == "client_pause":
            finding = replace(
                finding,
                cause=f"CLIENT PAUSE on {joined(names)}",
                next_step="run CLIENT UNPAUSE there",
                outlook="Writes resume when the pause ends (CLIENT UNPAUSE)",
                subcode="client-pause",
            )
        yield CandidateFinding(finding, PAUSED_US)


DIAGNOSES: Final = (
    Diagnosis(
        "queries-refused",
        ("no-endpoint",),
        "affected",
        "A node redirects clients to an unknown host.",
    ),
    Diagnosis(
        "queries-refused",
        ("no-permission",),
        "affected",
        "Clients lack permission for their commands on a master.",
    ),
    Diagnosis(
        "writes-refused",
        ("acl-differs",),
        "affected",
        "A user can write on some nodes, but not on others.",
    ),
    Diagnosis(
        "writes-refused",
        ("paused", "client-pause"),
        "affected",
        "A master has paused writes. With `client-pause`, the cause is `CLIENT PAUSE`.",
    ),
    Diagnosis(
        "writes-refused",
        ("misconf*", "noreplicas*", "oom*", "readonly"),
        "affected",
        "A master rejects writes with the error of this name.",
    ),
    Diagnosis(
        "writes-refused",
        ("save-failed",),
        "affected",
        "A master rejects writes, because it failed to save its data.",
    ),
    Diagnosis(
        "quota-used",
        ("client-buffers",),
        "none",
        "Client buffers use at least a quarter of a master's `maxmemory`, and the data alone would fit.",
    ),
)
