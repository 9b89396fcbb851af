"""The captions about the architectures that have a master."""

from __future__ import annotations

from typing import Final

from cluster.observe.details.key_copies import value_phrase
from cluster.observe.state.masters import fixed_master
from cluster.observe.state.nodes.liveness import Liveness
from cluster.values.members import NodeId
from tui.explain.caption.moment import Caption, Moment, caption, names, stored_on

_ABSENT_MASTER: Final[dict[Liveness, str]] = {
    "running": "isn't serving",
    "stopped": "isn't running",
    "unread": "isn't reporting",
}


def several_masters(moment: Moment) -> Caption | None:
    masters = moment.assessment.masters
    if len(masters) < 2 or moment.assessment.architecture != "failover":
        return None
    first = f"{names(masters)} each act as master and accept writes."
    return caption(
        "split brain",
        "bad",
        (first, "That is split brain, and it loses writes."),
    ).about("master", masters)


def no_master(moment: Moment) -> Caption | None:
    if moment.is_masterless or moment.assessment.masters:
        return None
    return _vacancy_caption(moment).about("vacancy")


def _vacancy_caption(moment: Moment) -> Caption:
    assessment = moment.assessment
    if assessment.has_fixed_master:
        absence = _ABSENT_MASTER[moment.liveness_of(fixed_master(moment.view))]
        first = f"The master {absence}, and no node can replace it."
        return caption("single point of failure", "bad", (first, "It is a single point of failure."))  # fmt: skip
    first = "No node acts as master, so no write can be saved."
    if assessment.architecture == "failover":
        return caption("failover", "bad", (first, "Another node will take over, which is failover."))  # fmt: skip
    return caption("election", "bad", (first, "An election needs votes from a majority."))


def split(moment: Moment) -> Caption | None:
    assessment = moment.assessment
    if moment.is_masterless or not assessment.is_split or not assessment.masters:
        return None
    serving = [side.master for side in assessment.sides if side.master and side.service == "writes"]
    if not serving:
        first = "No master reaches enough nodes to save a write."
        text = caption("majority", "bad", (first, "A master needs a majority of the founders."))
        return text.about("master", assessment.masters).about("unreachable", assessment.masters)
    first = f"Only the side of the master, {serving[0]}, can save writes."
    term, second = "single point of failure", "The master is a single point of failure."
    if assessment.architecture == "majority":
        term, second = "majority", "It has a majority, so no other side can have one."
    elif assessment.architecture == "failover":
        term, second = "failover", "A failover on another side will add a master."
    return caption(term, "warn", (first, second)).about("master", serving[:1])


def failed_follower(moment: Moment) -> Caption | None:
    assessment = moment.assessment
    absent = moment.nodes_in("gone", "paused", "dead", "removed")
    if moment.is_masterless or not absent:
        return None
    away = moment.absence_of(absent)
    if assessment.architecture == "primary":
        first = f"{away}, and no key has a second replica."
        second = "Without a replica, a worker's keys go down with it."
        return caption("replica", "bad", (first, second)).about("absent", absent)
    master = assessment.masters[0]
    first = f"{away}, but {master} is still the master."
    if moment.liveness_of(master) == "running":
        first = f"{away}, but the master, {master}, is running."
    text = caption("master", "warn", (first, "A write needs only the master."))
    if assessment.architecture == "majority":
        text = caption(
            "majority", "warn", (first, "It saves writes while it can reach a majority.")
        )
    return text.about("absent", absent).about("master", [master])


def healthy(moment: Moment) -> Caption | None:
    if moment.is_masterless:
        return None
    master = moment.assessment.masters[0]
    return _role_of_master(moment, master).about("master", [master])


def _role_of_master(moment: Moment, master: NodeId) -> Caption:
    if moment.drawn is not None and moment.drawn.is_read:
        first = f"{master} is the master, so it handles this read."
        return caption("master", "plain", (first, "Every request goes through the master."))
    match moment.assessment.architecture:
        case "single":
            first = f"{master} stores all data, and the others pass requests to it."
            if len(moment.view.nodes) == 1:
                first = f"{master} stores all data, and handles every request."
            return caption("master", "plain", (first, "Such a node is called the master."))
        case "primary":
            first = f"{master} passes each request to the one worker with the key."
            second = "Every request goes through this master."
            if len(moment.newest) != 1 or moment.draws_other_key:
                return caption("master", "plain", (first, second))
            (copy,) = moment.newest
            first = f"{master} passed {value_phrase(copy)} to the key's only worker, {copy.node}."
            return caption("master", "plain", (first, second)).stating(stored_on([copy]))
        case "failover":
            first = f"{master} reports a write as saved before others have it."
            return caption("master", "plain", (first, "It is the master, and the others copy its data."))  # fmt: skip
        case "majority" | "masterless":
            first = f"{master} is the elected master, and it orders all writes."
            return caption("majority", "plain", (first, "A write is saved once a majority has stored it."))  # fmt: skip
