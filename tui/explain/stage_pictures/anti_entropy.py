"""The picture of Anti-entropy, which also draws a read repair that came before the comparison."""

from __future__ import annotations

from collections.abc import Sequence

from cluster.observe.health.statements import sorted_nodes
from cluster.observe.view.episodes.model import KeyArrival, Report
from cluster.util.grammar import counted
from tui.explain.background import OTHER_CLIENTS
from tui.explain.caption.moment import Caption, caption
from tui.explain.meaning import Meaning
from tui.explain.stage_pictures.key_repairs import (
    MECHANISMS,
    READ_REPAIRS,
    KeyRepair,
    key_name,
    key_repairs,
    loss_meaning,
    repair_row,
)
from tui.explain.stage_pictures.model import StageContext, StagePicture
from tui.explain.stage_pictures.parts import (
    DATA,
    ROWS_MAX,
    arrival_meaning,
    arrival_rows,
    arrows,
    no_report,
    note,
    picture,
    total,
    unobserved,
    values_text,
    who,
    with_cause,
)
from tui.explain.write_steps import DiagramRow, Remark


def anti_entropy(stage: StageContext) -> StagePicture:
    """Draw the comparisons of hash trees, and the number of keys that each of them repaired."""
    repairs, followed = stage.reports("repaired"), key_repairs(stage)
    pairs = {(each.node, each.peer): each for each in (*repairs, *stage.reports("compared"))}
    comparisons = [each for each in pairs.values() if each.peer]
    nodes = sorted_nodes(name for each in pairs.values() for name in (each.node, each.peer) if name)
    if not _has_every_repair(stage):
        repairs = []
    repaired = with_cause(stage, Meaning("keys repaired", nodes, count=total(repairs)))
    result = [_result_row(stage, repaired, max(e.at for e in pairs.values()))] if pairs else []
    if followed.example is not None:
        return _followed_repair(stage, followed.example, result)
    if not comparisons:
        return _without_comparison(stage)
    steps = [_comparison_row(each, repairs) for each in comparisons[:ROWS_MAX]]
    steps.sort(key=lambda row: row.at)
    changes = arrival_rows(followed.unexplained)
    text = _comparison_caption(stage, repaired.count, followed.unexplained)
    text = text.stating(repaired, *map(arrival_meaning, followed.unexplained[-1:]))
    return picture([*changes, *steps, *result], [*changes, *result], text)


def _has_every_repair(stage: StageContext) -> bool:
    return stage.was_streamed(stage.record.began)


def _without_comparison(stage: StageContext) -> StagePicture:
    if not stage.is_running:
        return unobserved("comparison", "a comparison")
    steps = [no_report("comparison", "waiting for the first comparison", "waiting")]
    first = "The replicas still have to compare their data."
    text = caption("anti-entropy", "plain", (first, "That is called anti-entropy."))
    return picture(steps, steps, text.without_report("comparison"))


def _followed_repair(
    stage: StageContext, repair: KeyRepair, result: Sequence[DiagramRow]
) -> StagePicture:
    """Draw how a node found the outdated copy of the followed key, and repaired it."""
    steps = [*_discovery_rows(stage, repair), repair_row(repair)]
    text = repair_caption(stage, repair)
    if repair.kind in READ_REPAIRS:
        return picture([*steps, *result], steps, text)._replace(title="Read repair")
    return picture([*steps, *result], [*steps, *result], text)


def _discovery_rows(stage: StageContext, repair: KeyRepair) -> list[DiagramRow]:
    """Return the messages without which the protocol can't have sent a repair of this kind."""
    forth, back = (repair.source, repair.target), (repair.target, repair.source)
    if repair.kind == "anti-entropy":
        labels = "compare hashes: they differ", "hashes differ", "differ"
        return [arrows(Meaning("comparison"), [forth, back], labels, DATA, repair.at)]
    if repair.kind not in READ_REPAIRS or repair.change is None:
        return []
    labels = f"a client reads {key_name(stage)}", f"read {key_name(stage)}", "read"
    read = Meaning("message", code="replicaread")
    if repair.kind == "own read":
        return [arrows(read, [back], labels, DATA, repair.at)]
    old = " / ".join(repair.change.before)
    reply_labels = (f"outdated: {old}", f"old {old}", "old") if old else ("outdated", "old")
    outdated = Meaning("outdated reply", values=repair.change.before)
    reply = arrows(outdated, [back], reply_labels, "bad", repair.at)._replace(is_reply=True)
    return [arrows(read, [forth], labels, DATA, repair.at), reply]


def repair_caption(stage: StageContext, repair: KeyRepair | None) -> Caption:
    """Say why a node lacked the followed key's value, and which mechanism brought it. While a lost
    hint still awaits its repair, the second sentence is empty, so that the first one can stay.
    """
    if (hint := stage.lost_hint) is not None:
        first = f"{hint.target} missed a write, and {hint.holder} lost that write's hint."
        meanings = [loss_meaning(hint)]
    else:
        assert repair is not None
        first, meanings = f"{repair.target} still lacked {values_text(repair.values)}.", []
    if repair is None:
        return caption("hint", "warn", (first, "")).stating(*meanings)
    sent = f"{repair.source} sent {values_text(repair.values) or 'the key'}"
    if repair.kind == "anti-entropy":
        term, second = "Anti-entropy", f"Anti-entropy compared the replicas, so {sent}."
    elif repair.kind in READ_REPAIRS:
        term, second = "read repair", f"{repair.target}'s reply was old, so {sent}: a read repair."
    else:
        term = "replica"
        second = f"{MECHANISMS[repair.kind].name} from {repair.source} updated that replica first."
    return caption(term, "good", (first, second)).stating(*meanings, repair.meaning)


def _comparison_row(comparison: Report, repairs: Sequence[Report]) -> DiagramRow:
    one, other = comparison.node, comparison.peer
    labels, shared = ("compare",), 0
    if comparison.kind == "compared":
        shared = comparison.count
        labels = f"compare {counted(shared, 'shared partition')}", "compare data", "compare"
    meaning = Meaning("comparison", count=shared)
    row = arrows(meaning, [(one, other), (other, one)], labels, DATA, comparison.at)
    if count := total(each for each in repairs if (each.node, each.peer) == (one, other)):
        keys, repaired = counted(count, "key"), Meaning("keys repaired", (one, other), count=count)
        return row._replace(
            remark=Remark(other, (f"{keys} repaired", keys), "good", False, repaired)
        )
    return row


def _result_row(stage: StageContext, repaired: Meaning, latest_at: int) -> DiagramRow:
    keys = counted(repaired.count, "key") if repaired.count else "no key"
    # An episode keeps only some pairs of a large cluster, so their nodes can't be counted.
    nodes = who(repaired.nodes) if len(repaired.nodes) <= 3 else "the replicas"
    if not _has_every_repair(stage):
        return note(repaired, f"{nodes} compared their data", "data compared", at=latest_at)
    if not stage.is_complete:
        result = f"{keys} repaired so far"
        texts = f"{nodes} compare their data: {result}", result, f"{keys} repaired"
        return note(repaired, *texts, at=latest_at)
    variants = f"✓ {nodes} compared their data: {keys} needed a repair", f"✓ {keys} needed a repair"
    if repaired.code == OTHER_CLIENTS:
        variants = (
            f"✓ {keys} repaired in all, mostly other clients' keys",
            f"✓ {keys} repaired, most of other clients",
        )
    return note(repaired, *variants, f"✓ {keys} repaired", role="good", at=stage.record.ended)


def _comparison_caption(
    stage: StageContext, repaired: int, arrivals: Sequence[KeyArrival]
) -> Caption:
    first = short = "The replicas compared their data."
    if repaired:
        keys = counted(repaired, "key")
        first = f"The replicas compared their data, and repaired {keys}."
        short = f"The replicas repaired {keys}."
    elif stage.is_running:
        first = short = "The replicas are comparing their data."
    elif stage.is_complete and _has_every_repair(stage):
        first = "The replicas compared their data, and found nothing to repair."
    if arrivals:
        result = f"{arrivals[-1].node} now stores {values_text(arrivals[-1].after)}"
        first, short = f"{result}, and {short[0].lower()}{short[1:]}", f"{result}."
    second = "Such anti-entropy finds the writes that no hint has delivered."
    return caption("anti-entropy", "good", (first, second), (short, "That is called anti-entropy."))
