"""The captions about the nodes and the network, for moments in which the followed key is intact."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from cluster.observe.health.findings import cluster_state
from cluster.observe.health.problems.clients import client_effect
from cluster.observe.health.statements import sorted_nodes
from cluster.observe.state.assessment import assess
from cluster.observe.state.nodes.liveness import are_running
from cluster.observe.state.sides import blocked_links
from cluster.observe.view.model import ClusterView
from cluster.util.grammar import counted, singular_or_plural
from cluster.values.fault_amounts import describe_amount
from cluster.values.faults import FAULTS
from cluster.values.members import NodeId
from tui.explain.caption.moment import (
    Caption,
    Moment,
    caption,
    each_of,
    holders,
    names,
    stored_on,
    subject,
    with_same_values,
)
from tui.explain.caption.values import SPLIT_BRAIN_RULE
from tui.explain.meaning import Meaning

DRAIN_RULE: Final = "After a drain, a node can stop safely."
UNRELIABLE_NETWORK: Final = caption(
    "suspect", "warn", ("Pings are lost or late.", "A running node can therefore become suspect.")
).stating(Meaning("unreliable"))


def no_running_node(moment: Moment) -> Caption | None:
    if moment.assessment.membership.observers or moment.nodes_in("starting", "joining"):
        return None
    if not moment.view.is_stopped:
        sentences = "No node is reporting.", "The picture shows the last known state."
        return caption("node", "bad", sentences).without_report("running")
    if all(state.cause == "wiped" for state in moment.states.values()):
        sentences = "Every node was wiped.", "No replica of any key is left."
        return caption("replica", "bad", sentences).about("wiped", moment.states)
    first = "No node is running, so no request is answered."
    second = "Saved writes are durable: they wait on disk."
    return caption("durable", "bad", (first, second)).about("stopped", moment.states)


def forming(moment: Moment) -> Caption | None:
    assessment = moment.assessment
    if assessment.membership.observers and cluster_state(moment.view, assessment.now) != "STARTING":
        return None
    first = "The nodes are starting and finding each other."
    second = "They pass on what they learn, which is gossip."
    return caption("gossip", "plain", (first, second)).about("forming")


def split(moment: Moment) -> Caption | None:
    if not moment.assessment.is_split:
        return None
    return split_caption(moment.assessment.sides[-1].nodes)


def split_caption(side: Iterable[NodeId]) -> Caption:
    sentences = "No message crosses the split.", "To each side, the other looks dead."
    return caption("dead", "warn", sentences).about("unreachable", side)


def packet_loss(moment: Moment) -> Caption | None:
    has_stopped_node = any(state.cause for state in moment.states.values())
    network = moment.view.incident_log.network_fault
    is_inferred = network is not None and not network.fault
    if has_stopped_node or not (is_inferred or moment.subjects_of("loss")):
        return None  # A node that has really stopped must not be explained as a false alarm.
    return UNRELIABLE_NETWORK


def suspected_node(moment: Moment) -> Caption | None:
    if suspects := moment.nodes_in("suspect"):
        first = f"{subject(suspects, 'has', 'have')} missed a probe."
        second = "A node stays suspect until it replies or times out."
        return caption("suspect", "warn", (first, second)).about("absent", suspects)
    unnoticed = (
        name for name in moment.nodes_in("gone", "paused") if moment.states[name].observers
    )
    stopped = [name for name in unnoticed if moment.liveness_of(name) == "stopped"]
    if not stopped:
        return None
    first = f"{subject(stopped, 'has', 'have')} stopped, but the peers don't know it yet."
    second = "They find out when a probe gets no reply."
    return caption("probe", "warn", (first, second)).about("stopped", stopped)


def host_fault(moment: Moment) -> Caption | None:
    """Explain the latest injected fault of a running node's disk or clock, in the words of its row."""
    faults = [
        fault
        for fault in moment.view.incident_log.cluster.host_faults
        if fault.subject in moment.states and moment.liveness_of(fault.subject) == "running"
    ]
    if not faults:
        return None
    kind, amount = faults[-1].kind, faults[-1].amount
    nodes = sorted_nodes(f.subject for f in faults if (f.kind, f.amount) == (kind, amount))
    row, actor = FAULTS[kind], each_of(nodes)
    first, second = (
        template.format(node=actor, amount=describe_amount(row, amount)) for template in row.caption
    )
    meaning = Meaning("fault", tuple(nodes), count=amount, code=kind)
    if row.commits and (text := _write_beside_disks(moment, nodes, first)):
        return text.stating(meaning, *text.meanings)
    return caption(row.term, "warn", (first, second)).stating(meaning)


def _write_beside_disks(moment: Moment, nodes: Sequence[NodeId], first: str) -> Caption | None:
    """Explain why the drawn write has succeeded, if some of its replicas have a faulty disk."""
    drawn = moment.drawn
    if drawn is None or drawn.is_read or drawn.quorum is None:
        return None
    disks = singular_or_plural(nodes, "that disk", "those disks")
    if not set(nodes).isdisjoint(drawn.quorum.nodes):
        text = caption("durable", "warn", (first, "This write had to wait until it was durable."))
    elif not moment.is_masterless:
        text = caption("durable", "warn", (first, f"This write became durable without {disks}."))
    elif not set(nodes).isdisjoint(drawn.replicas):
        text = caption("quorum", "warn", (first, f"A quorum saved this write without {disks}."))
    else:
        return None
    return text.stating(drawn.quorum)


def failing_disk(moment: Moment) -> Caption | None:
    if not (refusing := moment.assessment.refusing):
        return None
    writes = "some writes" if client_effect(moment.assessment).kind == "some-fail" else "writes"
    first = f"The {singular_or_plural(refusing, 'disk', 'disks')} of {subject(refusing, 'rejects', 'reject')} {writes}."
    text = caption(
        "durable", "warn", (first, "Only a durable write, one on disk, counts as saved.")
    )
    return text.stating(Meaning("fault", tuple(refusing), code="full disk"))


def draining_node(moment: Moment) -> Caption | None:
    draining = [n.name for n in moment.assessment.live_nodes if n.drain and not n.drain.done]
    if not draining:
        return None
    first = f"{subject(draining, 'gives up its', 'give up their')} partitions."
    return caption("drain", "plain", (first, DRAIN_RULE)).about("drain", draining)


def lost_data(moment: Moment) -> Caption | None:
    assessment = moment.assessment
    if assessment.discarded_writes:
        discarded = Meaning("discarded", count=assessment.discarded_writes)
        first = f"A former master discarded writes to {counted(discarded.count, 'key')}."
        return caption("split brain", "bad", (first, SPLIT_BRAIN_RULE)).stating(discarded)
    if not assessment.has_lost_data:
        return None
    first = "Some keys might be lost with the emptied disks."
    if assessment.is_loss_certain:
        first = "Some keys were only on disks that are now empty."
    second = "A key survives only while one replica does."
    return caption("replica", "bad", (first, second)).about("wiped")


def moving_partitions(moment: Moment) -> Caption | None:
    assessment = moment.assessment
    if not moment.is_masterless or assessment.ring is None or moment.has_new_ring:
        return None
    if filling := [n.name for n in assessment.live_nodes if n.filling and not n.awaits_seeds]:
        first = f"{subject(filling, 'is', 'are')} copying partitions from other nodes."
        second = "A partition is a fixed share of all keys."
        return caption("partition", "plain", (first, second)).about("receiving", filling)
    return None


def failed_node(moment: Moment) -> Caption | None:
    absent = moment.nodes_in("dead", "gone", "paused") or moment.nodes_in("removed")
    if not absent:
        return None
    away = moment.absence_of(absent)
    running = with_same_values([c for c in moment.newest if not c.last_known and c.is_replica])
    if not running or moment.draws_other_key:
        others = moment.states.keys() - {*absent, *moment.nodes_in("left")}
        first = f"{away}."
        if {moment.liveness_of(name) for name in others} == {"running"}:
            first = f"{away}, and the other nodes keep running."
        second = "Each key is on several nodes, its replicas."
        return caption("replicas", "warn", (first, second)).about("absent", absent)
    first = f"{away}, but {moment.key} is on {names(holders(running))}."
    second = "Each node that stores a key is its replica."
    return (
        caption("replica", "warn", (first, second))
        .stating(stored_on(running))
        .about("absent", absent)
    )


def cut_link(moment: Moment) -> Caption | None:
    blocked = blocked_links(moment.view)
    for link in blocked:
        if are_running(moment.view, link, moment.assessment.now):
            return cut_caption(*link, is_one_way=link[::-1] not in blocked)
    return None


def cut_caption(sender: NodeId, receiver: NodeId, *, is_one_way: bool) -> Caption:
    second = "Indirect probes keep both alive."
    wordings = [(f"No packet passes between {sender} and {receiver}.", second)]
    if is_one_way:
        first = f"Packets from {sender} don't reach {receiver}"
        wordings = [(f"{first}, but the other direction works.", second), (f"{first}.", second)]
    text = caption("Indirect probes", "warn", *wordings)
    return text.stating(Meaning("fault", (sender,), (receiver,), code="cut"))


def slow_node(moment: Moment) -> Caption | None:
    if not moment.subjects_of("delay"):
        return None
    slow = [name for name in moment.subjects_of("delay") if name in moment.states]
    return slow_caption(moment.view, moment.assessment.now, slow)


def slow_caption(view: ClusterView, now: int, slow: Sequence[NodeId]) -> Caption:
    assessment = assess(view, now)
    if assessment.architecture == "masterless":
        return slow_replica_caption(slow)
    second = "A slow master raises the latency of every request."
    if not slow:
        second = "That raises the latency of every request."
    elif set(slow).isdisjoint(assessment.masters):
        second = "The requests that it handles have a higher latency."
    return _slow_caption(slow, "latency", second)


def slow_replica_caption(slow: Sequence[NodeId]) -> Caption:
    return _slow_caption(slow, "quorum", "A write waits only for the fastest nodes, a quorum.")


def _slow_caption(slow: Sequence[NodeId], term: str, second: str) -> Caption:
    first = (
        f"{subject(slow, 'is', 'are')} slow, and can become suspect."
        if slow
        else "The network is slow."
    )
    return caption(term, "warn", (first, second)).stating(
        Meaning("fault", tuple(slow), code="slow")
    )


def joining_node(moment: Moment) -> Caption | None:
    if not (joining := moment.nodes_in("joining", "starting")):
        return None
    first = f"{subject(joining, 'is', 'are')} joining the cluster."
    second = "Peers pass the news on, which is called gossip."
    return caption("gossip", "plain", (first, second)).about("joining", joining)
