"""The steps that restore unavailable slots of a Redis cluster without deleting keys."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.observe.polling.addresses import format_address
from cluster.util.grammar import counted, joined, with_verb
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.redis.health.data_loss import parse_key_count
from masterless.adapters.redis.replies import NodeEntry, int_or_zero
from masterless.adapters.redis.slots import OUTAGE_STEPS, PollResult, is_one_slot, slots_text


class RepairStep(NamedTuple):
    """One action for the operator, or a remark on the previous one if its code is "note"."""

    code: str
    text: str
    short: str = ""
    medium: str = ""
    """Replaces `text` in a line that has room for only one step, so that it names the alternative."""


CausesAndSteps = tuple[list[str], list[RepairStep]]


def attach_recovery_steps(finding: Finding, steps: Sequence[RepairStep]) -> Finding:
    """Return a copy of the finding with the recommended actions added. The code of the first action
    is appended to the finding's `subcode`.
    """
    subcode = f"{finding.subcode}-{steps[0].code}" if steps else finding.subcode
    return replace(with_advice(finding, steps), subcode=subcode)


def with_advice(finding: Finding, steps: Sequence[RepairStep]) -> Finding:
    """Return a copy of the finding with the recommended actions added."""
    if not steps:
        return finding
    actions: list[str] = []
    for step in steps:
        if step.code == "note" and actions:
            actions[-1] += f"; {step.text}"
        else:
            actions.append(step.text)
    return replace(
        finding.with_steps(actions),
        first_step=(steps[0].medium or steps[0].text) if len(steps) > 1 else "",
        short_step=steps[0].short,
    )


def rejected_queries_finding(
    subcode: str, cause: str, short_cause: str = "", steps: list[str] | tuple[str, ...] = ()
) -> Finding:
    """Build a finding about refused queries. The caller adds the impact and the nodes."""
    finding = Finding("queries-refused", "", cause, short_cause=short_cause, subcode=subcode)
    return finding.with_steps(steps)


SCRIPT_ENDS: Final = "Clients resume when the script ends"
CHECK_BUS: Final = ("test the cluster bus port between the nodes", "check the load of the nodes")
"""The steps if running nodes don't hear from each other, which doesn't show the cause."""
_FOLLOWING_STEPS: Final = {
    "resume": "otherwise, check the host",
    "check-host": "start any stopped server",
    "add-replica": "CLUSTER FORGET the old ID",
}
"""The action that follows a step of `rejoin_steps`, by that step's code."""


def diagnose_address_reuse(
    poll: PollResult, masters: list[NodeEntry], *, slots_already_named: bool
) -> CausesAndSteps:
    """Diagnose dead masters whose addresses now belong to new nodes. Return the causes and the
    recommended actions.

    `slots_already_named` is true if the preceding message named the slots of exactly these masters.

    Peers don't vote on a node that has no address, so no failover happens. A replica syncs with the
    new node as soon as it reaches it, and loses its keys. The new node must therefore be stopped
    before a hung replica is resumed.
    """
    causes: list[str] = []
    steps: list[RepairStep] = []
    successors = {m.id: best_replica_id(poll, m.id) for m in masters}
    emptied = {
        id_: successor
        for id_, successor in successors.items()
        if successor and key_count_of(poll, successor) == 0 and successor in poll.answers
    }
    gone = {id_: successor for id_, successor in successors.items() if id_ not in emptied}
    if gone:
        whose = "its address to a new node" if len(gone) == 1 else "their addresses to new nodes"
        causes.append(f"{joined(poll.names_of(gone))} lost {whose}")
        steps += _steps_to_prevent_resync(poll, gone)
        silent = [new or old for old, new in gone.items() if new not in poll.answers]
        hung = [id_ for id_ in silent if poll.outages.get(id_) == "hung"]
        stopped = [id_ for id_ in silent if id_ not in hung]
        candidates = [successor for successor in gone.values() if successor]
        commands = [f"resume {joined(poll.names_of(hung))}"] if hung else []
        commands += [f"start {joined(poll.names_of(stopped))} with data"] if stopped else []
        if candidates:
            where = " there" if candidates == hung else f" on {joined(poll.names_of(candidates))}"
            commands.append(f"TAKEOVER{where}")
        short = ", ".join([*commands[:-1], "TAKEOVER"]) if candidates else ""
        steps += [RepairStep("recover-replica", command, short) for command in commands]
    if emptied:
        slots = poll.slots_of(emptied)
        names = joined(poll.names_of(emptied.values()))
        use_pronoun = slots_already_named and not gone and not is_one_slot(slots)
        which = "they" if use_pronoun else slots_text(slots)
        causes.append(f"{which} {'holds' if is_one_slot(slots) else 'hold'} no keys")
        whose = f"at the address of {joined(poll.names_of(emptied))}"
        linked = all(poll.info_of(r).get("master_link_status") == "up" for r in emptied.values())
        causes.append(
            f"{names} replicated an empty node {whose}" if linked else f"a new node is {whose}"
        )
        steps.append(RepairStep("takeover-empty", f"TAKEOVER on {names}", "TAKEOVER"))
        steps.append(RepairStep("note", "clients can then write again"))
    return causes, steps


def best_replica_id(poll: PollResult, master_id: str) -> str:
    """Return the replica that is the best candidate to replace a master.

    The replica with the most keys is preferred. The fallbacks are a hung replica, then a stopped
    one, then an empty one.
    """

    def failover_sort_key(id_: str) -> tuple[int, int, str]:
        if id_ not in poll.answers:
            return (2 if poll.outages.get(id_) == "hung" else 1), 0, id_
        count = key_count_of(poll, id_)
        return (0 if count == 0 else 3), count or 0, id_

    return max((r.id for r in poll.replicas(master_id)), key=failover_sort_key, default="")


def _steps_to_prevent_resync(
    poll: PollResult, successors: Mapping[str, str]
) -> Iterator[RepairStep]:
    """Yield advice that prevents replicas from syncing with a new node at their master's old
    address. The advice never stops a master that serves slots.
    """
    serving = {poll.addresses.get(id_) for id_ in poll.answers if poll.slots.owned_by(id_)}
    stopped = {
        poll.addresses.get(id_) for id_, outage in poll.outages.items() if outage == "refused"
    }
    addresses = {id_: _replication_address_of(poll, id_) for id_ in successors}
    new = sorted(
        address
        for id_, address in addresses.items()
        # Otherwise, no replica can sync with it.
        if (address or successors[id_]) and address not in serving | stopped
    )
    if len(new) == 1:
        short = "stop the new node"
        yield RepairStep("stop-new-node", f"{short} at {new[0] or 'its address'} first", short)
    elif new:
        where = joined([NodeId(address) for address in new]) if all(new) else "their addresses"
        short = "stop the new nodes"
        yield RepairStep("stop-new-node", f"{short} at {where} first", short)
    for id_, address in addresses.items():
        if address in serving and successors[id_] and successors[id_] not in poll.answers:
            yield RepairStep(
                "block-address", f"block {address} for {poll.name_of(successors[id_])} first"
            )


def _replication_address_of(poll: PollResult, master_id: str) -> str:
    """Return the address that a master's replicas use to connect to it. If no replica reports one,
    return the master's last known address.
    """
    for replica in poll.replicas(master_id):
        info = poll.info_of(replica.id)
        if info.get("master_host") and int_or_zero(info.get("master_port", "")):
            return format_address(info["master_host"], info["master_port"])
    return poll.addresses.get(master_id, "")


def hung_nodes_with_data(poll: PollResult, master_ids: Iterable[str]) -> list[str]:
    """Return the hung nodes whose memory might contain the only copy of some data. These are hung
    masters, and hung replicas of stopped masters.
    """
    hung: list[str] = []
    for id_ in master_ids:
        replicas = poll.replicas(id_)
        if poll.outages.get(id_) == "hung":
            hung.append(id_)
        elif all(key_count_of(poll, r.id) == 0 for r in replicas):
            hung += [r.id for r in replicas if poll.outages.get(r.id) == "hung"]
    return hung


def _can_start_restore_quorum(poll: PollResult) -> bool:
    """Return whether the start of a stopped master might allow a failover in another shard."""
    silent = [m.id for m in poll.masters if m.id not in poll.answers]
    return any(poll.outages.get(id_) != "hung" for id_ in silent) and not poll.has_master_quorum()


def describe_expected_recovery(poll: PollResult, masters: list[NodeEntry]) -> str:
    """Return a sentence that explains when unavailable masters will recover. Return an empty string
    if they only need a restart.
    """
    if any(m.id in poll.displaced and poll.replicas(m.id) for m in masters):
        return "No recovery until you promote a replica (TAKEOVER)"
    if masters and all(poll.is_busy(m.id) for m in masters):
        return SCRIPT_ENDS
    if masters and all(poll.is_loading(m.id) for m in masters):
        return "Clients are served once the data is loaded"
    hung_ids = hung_nodes_with_data(poll, (m.id for m in masters))
    have_replicas = all(any(r.id in poll.answers for r in poll.replicas(id_)) for id_ in hung_ids)
    if hung_ids and have_replicas and _can_start_restore_quorum(poll):
        return "No recovery until a master returns"  # Any master's vote might allow a failover.
    hung = poll.names_of(hung_ids)
    return f"No recovery until {with_verb(hung, 'resumes', 'resume')}" if hung else ""


def recovery_steps(poll: PollResult, masters: list[NodeEntry]) -> list[RepairStep]:
    """Return the steps that restore the slots of unresponsive masters without deleting keys.

    A replica syncs with its master when the master returns, even if it is empty. Hung processes are
    therefore resumed first, with the keys in their memory. Masters that have their data on disk are
    started next.
    """
    hung = hung_nodes_with_data(poll, (m.id for m in masters))
    cut_off = [m.id for m in masters if poll.is_up_but_marked_dead(m.id)]
    running = [m.id for m in masters if poll.is_busy(m.id) or poll.is_loading(m.id)] + cut_off
    stopped = [m for m in masters if poll.outages.get(m.id) != "hung" and m.id not in running]
    steps = [
        RepairStep("kill-script", f"{kill} on {joined(busy)}", kill)
        for outage, kill in (("busy-script", "SCRIPT KILL"), ("busy-function", "FUNCTION KILL"))
        if (busy := poll.names_of(m.id for m in masters if poll.outages.get(m.id) == outage))
    ]
    if any(map(poll.is_loading, running)):
        steps.append(RepairStep("wait", "wait until loading finishes"))
    if cut_off:
        steps += [RepairStep("check-bus", text, "test the cluster bus port") for text in CHECK_BUS]
    if hung:
        whose = "its" if len(hung) == 1 else "their"
        resume = f"resume {joined(poll.names_of(hung))}"
        if stopped or _can_start_restore_quorum(poll):
            short = f"{resume} first"
            steps.append(
                RepairStep(
                    "resume-first",
                    f"{short} if paused, or {whose} keys might be lost",
                    short,
                )
            )
        else:
            steps.append(RepairStep("resume", f"{resume} if paused", resume))
        steps.append(RepairStep("note", "use kill -CONT on a paused process"))
        steps.append(RepairStep("check-host", "if the process isn't paused, check the host"))
    return steps + _restart_steps(poll, stopped)


def _restart_steps(poll: PollResult, stopped: list[NodeEntry]) -> list[RepairStep]:
    """Return the steps that restart stopped masters without deleting the keys of their replicas."""
    full: dict[str, int | None] = {}
    risky: list[str] = []
    others: list[str] = []
    alone: list[str] = []
    for master in stopped:
        replicas = [r.id for r in poll.replicas(master.id)]
        key_counts = {id_: count for id_ in replicas if (count := key_count_of(poll, id_)) != 0}
        down = [id_ for id_ in replicas if id_ not in poll.answers]
        if key_counts:
            most = max(key_counts, key=lambda id_: (key_counts[id_] or 0, id_))
            full[most] = key_counts[most]
            risky.append(master.id)
        elif down:
            others += down
        else:
            alone.append(master.id)
    steps: list[RepairStep] = []
    orphaned = [m.id for m in stopped if m.id not in risky and m.id not in alone]
    unknown = poll.names_of(id_ for id_ in (*orphaned, *alone, *others) if id_ not in poll.outages)
    if unknown:  # It is unknown whether these nodes have stopped or are paused.
        they = "it is" if len(unknown) == 1 else "they are"
        steps.append(
            RepairStep("resume-if-paused", f"resume {joined(unknown)} first if {they} paused")
        )
    if full:
        counts = [count for count in full.values() if count is not None]
        keys = counted(sum(counts), "key") if len(counts) == len(full) else "the keys"
        subject = poll.name_of(risky[0]) if len(risky) == 1 else "masters"
        where = joined(poll.names_of(full)) if len(full) < 6 else "one replica of each master"
        short = f"start {subject} with data or TAKEOVER"
        data = "its data" if len(risky) == 1 else "their data"
        start = f"start {subject} with {data}"
        takeover = f"run CLUSTER FAILOVER TAKEOVER on {where}"
        steps.append(RepairStep("start-or-takeover", start, short, f"{start}, or {takeover}"))
        steps.append(RepairStep("takeover", f"alternatively, {takeover}"))
        note = (
            f"a takeover preserves {keys} that an empty master would delete, "
            "but loses any writes that weren't replicated"
        )
        steps.append(RepairStep("note", note))
    if orphaned:
        short = f"start {joined(poll.names_of(orphaned))} with data"
        where = joined(poll.names_of(others))
        steps.append(RepairStep("start-with-data", f"{short}, or else {where}", short))
        takeover = (
            "a restarted replica isn't elected, so run CLUSTER FAILOVER TAKEOVER there, which "
            "loses any writes that it never received"
        )
        steps += [
            RepairStep("note", "replicas delete their keys if their master restarts empty"),
            RepairStep("check-keys", "if you start a replica instead, check its keys"),
            RepairStep("takeover", takeover),
        ]
    if alone:
        start = f"start {joined(poll.names_of(alone))}"
        if unsaved := _masters_without_persistence(poll):
            whose, they = ("its", "it") if len(alone) == 1 else ("their", "they")
            warning = f"{whose} keys are lost unless {they} saved them"
            steps.append(RepairStep("start-unsaved", f"{start}, {warning}"))
            steps.append(RepairStep("note", f"{joined(unsaved)} saved no keys"))
        else:
            steps.append(RepairStep("start", start))
    return steps


def rejoin_steps(
    poll: PollResult, down_ids: Collection[str], stalled_ids: Collection[str] = ()
) -> list[RepairStep]:
    """Return the steps that bring back failed replicas and former masters, while their slots are
    served by another master. `stalled_ids` lists the running replicas that receive no data.
    """
    replaced = [id_ for id_ in down_ids if id_ in poll.displaced]
    cut_off = [id_ for id_ in down_ids if poll.is_up_but_marked_dead(id_)]
    rest = [id_ for id_ in down_ids if id_ not in replaced and id_ not in cut_off]
    hung = [id_ for id_ in rest if poll.outages.get(id_) == "hung"]
    stopped = [id_ for id_ in rest if poll.outages.get(id_) == "refused"]
    unknown = [id_ for id_ in rest if poll.outages.get(id_) in (None, "lost")]
    former = [id_ for id_ in (*stopped, *unknown) if not poll.lines[id_].master]
    actions = (
        ("copy-files", former, "copy the files of {} first", " (appendonlydir and dump.rdb), because a former master deletes its data when it rejoins"),
        ("resume", hung, "resume {}", " if paused (kill -CONT)"),
        ("start", stopped, "start {}", ""),
        ("check-host", unknown, "check whether the host of {} is up", ""),
        ("check-bus", cut_off, "test the cluster bus port of {}", ""),
        ("add-replica", replaced, "add a replica in place of {}", ""),
        ("read-log", stalled_ids, "read the log of {}", ""),
    )  # fmt: skip
    outages = {poll.outages.get(id_) for id_ in down_ids}
    steps = [RepairStep(outage, text) for outage, text in OUTAGE_STEPS.items() if outage in outages]
    previous: Collection[str] = ()
    for code, ids, action, detail in actions:
        if not ids:
            continue
        text = short = action.format(joined(poll.names_of(ids)))
        if len(ids) > 1 and ids == previous:
            text = action.format(f"those {len(ids)} nodes")
        steps.append(RepairStep(code, f"{text}{detail}", short))
        if code in _FOLLOWING_STEPS:
            steps.append(RepairStep(code, _FOLLOWING_STEPS[code]))
        previous = ids
    return [*steps, *_old_master_address_steps(poll, stalled_ids)]


def _old_master_address_steps(
    poll: PollResult, replica_ids: Collection[str]
) -> Iterator[RepairStep]:
    """Yield the steps for each replica that connects to another address than its master has.

    Redis keeps the old address if the replica learns of the new one only through gossip.
    """
    for id_ in sorted(poll.answers.keys() & replica_ids):
        answer = poll.answers[id_]
        master = next((k for k in answer.known if k.id == answer.own_entry.master), None)
        tried = answer.info.get("master_host", "")
        if master is None or not master.ip or tried in ("", master.ip, master.host):
            continue
        yield RepairStep(
            "old-master-address",
            f"{poll.name_of(id_)} connects to {tried} instead of {master.ip}, so back up its data, "
            "which a sync replaces",
            "reconnect the replica",
        )
        yield RepairStep("replicate", f"run CLUSTER REPLICATE {master.id} on {poll.name_of(id_)}")


def _masters_without_persistence(poll: PollResult) -> list[NodeId]:
    """Return the masters that would lose their keys in a restart because nothing is saved to disk.
    The list is empty if any responding master has saved keys.
    """
    infos = {
        id_: a.info
        for id_, a in poll.answers.items()
        if a.own_entry.slots and key_count_of(poll, id_)
    }
    # These fields exist since Redis 7.
    bare = {"aof_enabled": "0", "rdb_saves": "0", "rdb_last_load_keys_loaded": "0"}
    is_unsaved = all(bare.items() <= info.items() for info in infos.values())
    return poll.names_of(infos) if is_unsaved else []


def key_count_of(poll: PollResult, node_id: str) -> int | None:
    """Return a node's key count, or None if the node is alive but hasn't reported it."""
    if node_id not in poll.answers:
        return 0 if poll.is_dead(node_id) or node_id in poll.outages else None
    keys = parse_key_count(poll.answers[node_id].info, poll.at)
    return None if keys is None else keys.count
