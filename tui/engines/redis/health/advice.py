"""The steps that restore unavailable slots of a Redis cluster without deleting keys."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.findings import Finding
from cluster.membership.members import NodeId
from tui.engines.redis.health.data_loss import keys_of
from tui.engines.redis.replies import NodesLine, number
from tui.engines.redis.slots import (
    PollResult,
    host_and_port,
    is_one_slot,
    slots_text,
)
from tui.view.format import counted, joined


class Step(NamedTuple):
    """One action for the operator."""

    code: str
    text: str
    short: str = ""


def with_steps(finding: Finding, steps: Sequence[Step]) -> Finding:
    """Return a copy of the finding with the recommended actions added. The code of the first action
    is appended to the finding's `subcode`.
    """
    if not steps:
        return finding
    return replace(
        finding,
        next_step="; ".join(step.text for step in steps),
        first_step=steps[0].text if len(steps) > 1 else "",
        short_step=steps[0].short,
        subcode=f"{finding.subcode}-{steps[0].code}",
    )


def refusal_finding(
    subcode: str, cause: str, short_cause: str = "", next_step: str = ""
) -> Finding:
    """Build a finding about refused queries. The caller adds the impact and the nodes."""
    return Finding(
        "queries-refused", "", cause, next_step=next_step, short_cause=short_cause, subcode=subcode
    )


SCRIPT_ENDS: Final = "Clients resume when the script ends"


def diagnose_address_reuse(
    case: PollResult, masters: list[NodesLine], *, only: bool
) -> tuple[list[str], list[Step]]:
    """Diagnose dead masters whose addresses now belong to new nodes. Return the causes and the
    recommended actions.

    `only` is true if the preceding message named the slots of exactly these masters.

    Peers don't vote on a node that has no address, so no failover happens. A replica syncs with the
    new node as soon as it reaches it, and loses its keys. The new node must therefore be stopped
    before a hung replica is resumed.
    """
    causes: list[str] = []
    steps: list[Step] = []
    heirs = {m.id: best_replica(case, m.id) for m in masters}
    emptied = {
        id_: heir
        for id_, heir in heirs.items()
        if heir and reported_keys(case, heir) == 0 and heir in case.answers
    }
    gone = {id_: heir for id_, heir in heirs.items() if id_ not in emptied}
    if gone:
        whose = "its address to a new node" if len(gone) == 1 else "their addresses to new nodes"
        causes.append(f"{joined(case.named(gone))} lost {whose}")
        steps += _protective_steps(case, gone)
        silent = [heir or id_ for id_, heir in gone.items() if heir not in case.answers]
        stuck = [id_ for id_ in silent if case.lost.get(id_) == "hung"]
        ended = [id_ for id_ in silent if id_ not in stuck]
        leads = [heir for heir in gone.values() if heir]
        commands = [f"resume {joined(case.named(stuck))}"] if stuck else []
        commands += [f"start {joined(case.named(ended))} with data"] if ended else []
        if leads:
            commands.append(
                "TAKEOVER" if leads == stuck else f"TAKEOVER on {joined(case.named(leads))}"
            )
        short = ", ".join([*commands[:-1], "TAKEOVER"]) if leads else ""
        steps.append(Step("recover-replica", ", ".join(commands), short))
    if emptied:
        slots = sorted(item for id_ in emptied for item in case.slots.of(id_))
        names = joined(case.named(emptied.values()))
        which = "they" if only and not gone and not is_one_slot(slots) else slots_text(slots)
        causes.append(f"{which} {'holds' if is_one_slot(slots) else 'hold'} no keys")
        whose = f"at the address of {joined(case.named(emptied))}"
        linked = all(
            case.answers[heir].info.get("master_link_status") == "up" for heir in emptied.values()
        )
        causes.append(
            f"{names} replicated an empty node {whose}" if linked else f"a new node is {whose}"
        )
        steps.append(Step("takeover-empty", f"TAKEOVER on {names}", "TAKEOVER"))
        steps.append(Step("note", "clients can then write again"))
    return causes, steps


def best_replica(case: PollResult, master: str) -> str:
    """Return the replica that is the best candidate to replace a master.

    The replica with the most keys is preferred. The fallbacks are a hung replica, then a stopped
    one, then an empty one.
    """

    def rank(id_: str) -> tuple[int, int, str]:
        if id_ not in case.answers:
            return (2 if case.lost.get(id_) == "hung" else 1), 0, id_
        count = reported_keys(case, id_)
        return (0 if count == 0 else 3), count or 0, id_

    return max((r.id for r in case.replicas(master)), key=rank, default="")


def _protective_steps(case: PollResult, heirs: Mapping[str, str]) -> Iterator[Step]:
    """Yield advice that prevents replicas from syncing with a new node at their master's old
    address. The advice never stops a master that serves slots.
    """
    serving = {case.places.get(id_) for id_ in case.answers if case.slots.of(id_)}
    ended = {case.places.get(id_) for id_, outage in case.lost.items() if outage == "refused"}
    addresses = {id_: _address_of(case, id_) for id_ in heirs}
    new = sorted(
        address
        for id_, address in addresses.items()
        # Otherwise, no replica can sync with it.
        if (address or heirs[id_]) and address not in serving | ended
    )
    if len(new) == 1:
        short = "stop the new node"
        yield Step("stop-new-node", f"{short} at {new[0] or 'its address'} first", short)
    elif new:
        where = joined([NodeId(address) for address in new]) if all(new) else "their addresses"
        short = "stop the new nodes"
        yield Step("stop-new-node", f"{short} at {where} first", short)
    for id_, address in addresses.items():
        if address in serving and heirs[id_] and heirs[id_] not in case.answers:
            yield Step("block-address", f"block {address} for {case.name(heirs[id_])} first")


def _address_of(case: PollResult, master: str) -> str:
    """Return the address that a master's replicas use to connect to it. If no replica reports one,
    return the master's last known address.
    """
    for replica in case.replicas(master):
        info = case.answers[replica.id].info if replica.id in case.answers else {}
        if info.get("master_host") and number(info.get("master_port", "")):
            return host_and_port(info["master_host"], info["master_port"])
    return case.places.get(master, "")


def _hung_with_data(case: PollResult, masters: list[NodesLine]) -> list[str]:
    """Return the hung nodes whose memory might contain the only copy of some data. These are hung
    masters, and hung replicas of stopped masters.
    """
    hung: list[str] = []
    for master in masters:
        replicas = case.replicas(master.id)
        if case.lost.get(master.id) == "hung":
            hung.append(master.id)
        elif all(reported_keys(case, r.id) == 0 for r in replicas):
            hung += [r.id for r in replicas if case.lost.get(r.id) == "hung"]
    return hung


def recovery_outlook(case: PollResult, masters: list[NodesLine]) -> str:
    """Return a sentence that explains when unavailable masters will recover. Return an empty string
    if they only need a restart.
    """
    if any(m.id in case.displaced and case.replicas(m.id) for m in masters):
        return "No recovery until you promote a replica (TAKEOVER)"
    if masters and all(case.busy(m.id) for m in masters):
        return SCRIPT_ENDS
    if masters and all(case.loads(m.id) for m in masters):
        return "Clients are served once the data is loaded"
    stuck = case.named(_hung_with_data(case, masters))
    return (
        f"No recovery until {joined(stuck)} {'resumes' if len(stuck) == 1 else 'resume'}"
        if stuck
        else ""
    )


def recovery_steps(case: PollResult, masters: list[NodesLine]) -> list[Step]:
    """Return the steps that restore the slots of unresponsive masters without deleting keys.

    A replica syncs with its master when the master returns, even if it is empty. Hung processes are
    therefore resumed first, with the keys in their memory. Masters that have their data on disk are
    started next.
    """
    stuck = _hung_with_data(case, masters)
    runs = [m.id for m in masters if case.busy(m.id) or case.loads(m.id)]
    ended = [m for m in masters if case.lost.get(m.id) != "hung" and m.id not in runs]
    steps = [
        Step("kill-script", f"{kill} on {joined(busy)}", kill)
        for outage, kill in (("busy-script", "SCRIPT KILL"), ("busy-function", "FUNCTION KILL"))
        if (busy := case.named(m.id for m in masters if case.lost.get(m.id) == outage))
    ]
    if any(map(case.loads, runs)):
        steps.append(Step("wait", "wait until loading finishes"))
    if stuck:
        whose = "its" if len(stuck) == 1 else "their"
        resume = f"resume {joined(case.named(stuck))}"
        if ended:
            short = f"{resume} first"
            steps.append(
                Step("resume-first", f"{short} (kill -CONT), or {whose} keys will be lost", short)
            )
        else:
            steps.append(Step("resume", f"{resume} (kill -CONT)", resume))
    return steps + _restart_steps(case, ended)


def _restart_steps(case: PollResult, ended: list[NodesLine]) -> list[Step]:
    """Return the steps that restart stopped masters without deleting the keys of their replicas."""
    full: dict[str, int | None] = {}
    risky: list[str] = []
    others: list[str] = []
    alone: list[str] = []
    for master in ended:
        replicas = [r.id for r in case.replicas(master.id)]
        key_counts = {id_: count for id_ in replicas if (count := reported_keys(case, id_)) != 0}
        down = [id_ for id_ in replicas if id_ not in case.answers]
        if key_counts:
            most = max(key_counts, key=lambda id_: (key_counts[id_] or 0, id_))
            full[most] = key_counts[most]
            risky.append(master.id)
        elif down:
            others += down
        else:
            alone.append(master.id)
    steps: list[Step] = []
    orphaned = [m.id for m in ended if m.id not in risky and m.id not in alone]
    unknown = case.named(id_ for id_ in (*orphaned, *alone, *others) if id_ not in case.lost)
    if unknown:  # It is unknown whether these nodes have stopped or are paused.
        they = "it is" if len(unknown) == 1 else "they are"
        steps.append(Step("resume-if-paused", f"resume {joined(unknown)} first if {they} paused"))
    if full:
        counts = [count for count in full.values() if count is not None]
        keys = counted(sum(counts), "key") if len(counts) == len(full) else "the keys"
        subject = case.name(risky[0]) if len(risky) == 1 else "masters"
        where = joined(case.named(full)) if len(full) < 6 else "one replica of each master"
        short = f"start {subject} with data or TAKEOVER"
        steps.append(Step("start-or-takeover", f"{short} on {where}", short))
        note = f"CLUSTER FAILOVER TAKEOVER there preserves {keys} that an empty master would delete"
        steps.append(Step("note", note))
    if orphaned:
        short, where = f"start {joined(case.named(orphaned))} with data", joined(case.named(others))
        steps.append(Step("start-with-data", f"{short}, or else {where}", short))
        steps.append(Step("note", "replicas delete their keys if their master restarts empty"))
    if alone:
        start = f"start {joined(case.named(alone))}{' in any case' if full else ''}"
        if unsaved := _unsaved(case):
            whose, they = ("its", "it") if len(alone) == 1 else ("their", "they")
            warning = f"{whose} keys are lost unless {they} saved them"
            steps.append(Step("start-unsaved", f"{start}, {warning}"))
            steps.append(Step("note", f"{joined(unsaved)} saved no keys"))
        else:
            steps.append(Step("start", start))
    return steps


def _unsaved(case: PollResult) -> list[NodeId]:
    """Return the masters that would lose their keys in a restart because nothing is saved to disk.
    The list is empty if any responding master has saved keys.
    """
    infos = {
        id_: a.info for id_, a in case.answers.items() if a.own.slots and reported_keys(case, id_)
    }
    # These fields exist since Redis 7.
    bare = {"aof_enabled": "0", "rdb_saves": "0", "rdb_last_load_keys_loaded": "0"}
    return case.named(infos) if all(bare.items() <= info.items() for info in infos.values()) else []


def reported_keys(case: PollResult, id_: str) -> int | None:
    """Return a node's key count, or None if the node is alive but hasn't reported it."""
    if id_ not in case.answers:
        return 0 if case.dead(id_) or id_ in case.lost else None
    keys = keys_of(case.answers[id_].info, case.at)
    return None if keys is None else keys.count
