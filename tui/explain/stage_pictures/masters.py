"""The pictures of the architectures with a master: the failover, and the repair after a return."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from cluster.observe.health.statements import sorted_nodes
from cluster.observe.view.episodes.model import Report
from cluster.util.grammar import counted, singular_or_plural
from cluster.values.members import NodeId
from tui.explain.caption.moment import Caption, caption
from tui.explain.meaning import Meaning
from tui.explain.stage_pictures.model import StageContext, StagePicture
from tui.explain.stage_pictures.parts import (
    DATA,
    GOSSIP,
    ROWS_MAX,
    arrival_rows,
    arrows,
    marks,
    no_report,
    nodes_of,
    note,
    picture,
    total_meaning,
    unobserved,
    values_text,
    who,
)
from tui.explain.write_steps import DiagramRow


def failover(stage: StageContext) -> StagePicture:
    """Draw the timer or the votes that made the next master."""
    reports = partial(stage.reports, across_return=True)
    terms = [each for each in reports("term began") if each.at >= stage.record.began]
    winners = [each for each in reports("chosen") if not terms or each.at <= terms[0].at]
    if terms:
        winners = [each for each in winners if each.node == terms[0].node]
    until = winners[-1].at if winners else stage.record.ended
    waiting = [e for e in reports("lost master") if e.at <= (until or e.at)]
    steps = marks("no master", waiting, lambda _: ("no master", "none"), "warn")
    if not winners:
        return _without_new_master(stage, steps)
    chosen = winners[-1]
    master, term = chosen.node, chosen.count
    votes = [each for each in reports("vote") if (each.node, each.count) == (master, term)]  # fmt: skip
    voters = sorted_nodes(each.peer for each in votes)
    took_over = Meaning("takeover", (master,), count=term)
    voted = Meaning("vote", voters, (master,), count=term)
    if voters:
        links = [(name, master) for name in voters]
        cause = arrows(voted, links, (f"vote for {master}", "vote"), GOSSIP, chosen.at)
    elif stage.architecture == "majority":
        cause = note(took_over, f"{master} is elected, but its votes weren't reported", f"{master} is elected", at=chosen.at)  # fmt: skip
    else:
        timer = "takes over after a timeout", "takes over", "timeout"
        (cause,) = marks("takeover", [chosen], lambda _: timer, "warn")
    crowned = marks("serves", terms[:1], _master_labels, "good")
    followers = [e for e in reports("follows") if (e.peer, e.count) == (master, term)]
    followers = [e for e in followers if e.is_after_return == chosen.is_after_return]
    following = marks("follows", followers, lambda _: (f"follows {master}", "follows"), "accent")
    steps += [cause, *sorted(crowned + following, key=lambda row: row.at)]
    text = _failover_caption(stage, master, voters).stating(voted if voters else took_over)
    return picture(steps, [cause, *crowned], text)


def _master_labels(report: Report) -> tuple[str, ...]:
    return f"serves as master, term {report.count}", "serves as master", "master"


def _without_new_master(stage: StageContext, steps: list[DiagramRow]) -> StagePicture:
    if stage.record.overtaken:
        steps = [*steps, no_report("serves", "no other node became master", "no new master")]
        first = "No other node became master before the fault ended."
        text = caption("failover", "plain", (first, "There was no failover."))
        return picture(steps, steps, text.without_report("serves"))
    if not stage.is_running:
        return unobserved("takeover", "a new master")
    steps = [*steps, no_report("takeover", "no node has taken over yet", "no new master yet")]
    first = "No node has replaced the master yet."
    if stage.architecture == "majority":
        text = caption("election", "bad", (first, "An election needs votes from a majority."))
    else:
        text = caption("failover", "bad", (first, "A follower's timer will start a failover."))
    return picture(steps, steps, text.without_report("takeover"))


def _failover_caption(stage: StageContext, master: NodeId, voters: Sequence[NodeId]) -> Caption:
    if stage.architecture != "majority":
        return caption(
            "failover",
            "warn",
            (f"{master} heard nothing from a master, so it made itself the master.", "Such a failover needs only a timer, and no vote."),
            (f"{master} made itself the master.", "Such a failover needs only a timer, and no vote."),
        )  # fmt: skip
    first = f"{master} was elected as the new master."
    if voters:
        first = f"{who(voters)} voted for {master}, the new master."
    return caption(
        "election",
        "good",
        (first, "An election needs a majority, which includes the candidate's own vote."),
        (first, "An election needs a majority of the votes."),
    )


def master_copy_rows(copies: Sequence[Report]) -> list[DiagramRow]:
    by_master: dict[str, list[Report]] = {}
    for each in copies:
        by_master.setdefault(each.peer, []).append(each)
    labels = "copy of the master's data", "copy of data", "copy"
    return [
        arrows(
            Meaning("master data"),
            ((each.peer, each.node) for each in group),
            labels,
            DATA,
            group[0].at,
        )
        for group in list(by_master.values())[:ROWS_MAX]
    ]


def repair_by_master(stage: StageContext) -> StagePicture | None:
    """Draw how the returning nodes took the master's data, or return None if none did."""
    discards, copies = stage.reports("discarded"), stage.reports("copied master")
    terms = stage.reports("term began")
    # A master that meets another one can end its term only to begin a higher one.
    resigned = [
        ended
        for ended in stage.reports("term ended")
        if not any(each.node == ended.node and each.at >= ended.at for each in terms)
    ]
    if not (discards or copies or resigned or stage.arrivals):
        return None
    lost_role = "bad" if stage.architecture == "failover" else "warn"

    def discard_labels(report: Report) -> tuple[str, ...]:
        keys = counted(report.count, "key")
        return f"discards writes to {keys}", f"discards {keys}", f"✕ {keys}", f"✕ {report.count}"

    copy_rows, changes = (
        master_copy_rows(copies),
        arrival_rows(stage.arrivals, lost_role if discards else "good"),
    )
    lost = marks("discarded", discards, discard_labels, lost_role)
    stepped_down = marks("steps down", resigned, lambda _: ("steps down", "resigns"), "warn")
    crowned = marks("serves", terms, _master_labels, "good")
    steps = [*stepped_down, *crowned, *copy_rows, *changes, *lost]
    brief = [*copy_rows[:1], *(lost or changes)] or steps
    text = _repair_caption(stage, discards, copies or resigned)
    return picture(steps, brief, text)


def _repair_caption(
    stage: StageContext, discards: Sequence[Report], others: Sequence[Report]
) -> Caption:
    if discards:
        discarded = total_meaning("discarded", discards)
        return _discard_caption(stage, discarded).stating(discarded)
    if stage.arrivals:
        values = stage.arrivals[-1].after
        changed = sorted_nodes(each.node for each in stage.arrivals if each.after == values)
        meaning = Meaning("value changed", changed, values=values)
        stores = singular_or_plural(changed, "stores", "store")
        first = f"{who(changed)} caught up, and now {stores} {values_text(values)}."
    elif others[0].kind == "term ended":
        meaning = Meaning("steps down", nodes_of(others))
        first = f"{who(meaning.nodes)} stopped acting as master."
    else:
        master = others[0].peer
        meaning = Meaning("master data", (master,), nodes_of(others))
        first = f"{who(meaning.targets)} copied the data of the master, {master}."
    second = "The master sends each replica what it has missed."
    return caption("replica", "good", (first, second)).stating(meaning)


def _discard_caption(stage: StageContext, discarded: Meaning) -> Caption:
    nodes, keys = who(discarded.nodes), counted(discarded.count, "key")
    first = f"{nodes} took the master's data, and discarded writes to {keys}."
    short = f"{nodes} discarded writes to {keys}."
    if stage.architecture == "majority":
        second = "No majority had stored those writes, so they never counted as saved."
        return caption("majority", "warn", (first, second), (short, "No majority had stored them."))
    second = "Those writes had been saved, but a failover can lose saved writes."
    return caption("failover", "bad", (first, second), (short, "A failover can lose saved writes."))
