"""Diagnoses a RabbitMQ cluster in RabbitMQ's own terms.

A broker starts and stops Mnesia and its other applications itself, so changing them by hand can
corrupt it. These checks replace the checks of Mnesia and of applications on every node that has a
broker, and they suggest only RabbitMQ's command-line tools.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from cluster.values.findings import Finding
from cluster.values.members import NodeId
from tui.engines.erlang.rabbitmq.reader import FILE_ALARM
from tui.engines.erlang.rabbitmq.state import Broker, Phase, ReplicatedQueue
from tui.engines.erlang.replies import Answers, UnreachableNodes
from tui.engines.findings import connected_components
from tui.view.format import joined, listed, with_verb

NAMED_QUEUES_MAX: Final = 2


class _Cluster:
    """The responding brokers, and what is known about the members that don't respond."""

    def __init__(self, answers: Answers, unreachable: UnreachableNodes) -> None:
        self.nodes = answers
        self.unreachable = unreachable
        self.brokers: Mapping[NodeId, Broker] = {
            name: state.broker for name, state in sorted(answers.items()) if state.broker
        }
        self.members = frozenset(n for broker in self.brokers.values() for n in broker.members)

    def nodes_in_phase(self, phase: Phase) -> list[NodeId]:
        return [name for name, broker in self.brokers.items() if broker.phase == phase]

    def command(self, tool: str, node: NodeId, action: str) -> str:
        """Format a command line that runs `action` on `node` with the RabbitMQ tool `tool`."""
        long_names = self.nodes[node].distribution.long_names if node in self.nodes else None
        if long_names is None:
            long_names = "." in node.partition("@")[2]
        return f"{tool}{' --longnames' if long_names else ''} -n {shlex.quote(node)} {action}"

    def format_commands(self, tool: str, nodes: Iterable[NodeId], action: str) -> str:
        return " && ".join(self.command(tool, node, action) for node in nodes)

    def serving_peers(self, observer: NodeId) -> frozenset[NodeId]:
        """Return the running brokers that `observer` can reach, including itself."""
        state = self.nodes[observer]
        return frozenset(
            name
            for name in {observer, *state.connected} - self.unreachable.hung
            if (
                self.brokers[name].phase == "running"
                if name in self.brokers
                else not state.mnesia_nodes or name in state.mnesia_nodes
            )
        )


def find_broker_problems(answers: Answers, unreachable: UnreachableNodes) -> Iterator[Finding]:
    """Yield the findings about RabbitMQ, the most severe first."""
    cluster = _Cluster(answers, unreachable)
    yield from _find_partitions(cluster)
    yield from _find_alarms(cluster)
    yield from _find_paused_brokers(cluster)
    yield from _find_queues_without_majority(cluster)
    yield from _find_stopped_brokers(cluster)
    yield from _find_missing_members(cluster)
    yield from _find_separate_brokers(cluster)


def _find_partitions(cluster: _Cluster) -> Iterator[Finding]:
    """Report running members whose metadata stores have stopped replicating to each other."""
    nodes, brokers = cluster.nodes, cluster.brokers
    running = [name for name in cluster.nodes_in_phase("running") if nodes[name].mnesia_nodes]
    for members in connected_components(
        running, lambda x, y: y in brokers[x].members and x in brokers[y].members
    ):
        kept, *others = connected_components(
            members, lambda x, y: y in nodes[x].mnesia_nodes or x in nodes[y].mnesia_nodes
        )
        if not others:
            continue
        discarded = [name for side in others for name in side]
        restart = " && ".join(
            cluster.format_commands("rabbitmqctl", discarded, action)
            for action in ("stop_app", "start_app")
        )
        is_linked = all(nodes[name].connected.intersection(kept) for name in discarded)
        condition = "" if is_linked else "once the network is repaired, "
        sides = " | ".join(map(listed, (kept, *others)))
        yield Finding(
            "data-diverges",
            f"RabbitMQ is split by a network partition into {sides}, and the sides diverge",
            nodes=(*kept, *discarded),
            next_step=f"{condition}to discard the changes on {joined(discarded)}, run {restart}",
            short_step=f"{condition}restart the brokers on all sides but one",
            subcode="rabbitmq-partitioned",
        )


def _find_alarms(cluster: _Cluster) -> Iterator[Finding]:
    """Report resource alarms. A memory or disk alarm on one node blocks publishers on all nodes."""
    alarms = {alarm for broker in cluster.brokers.values() for alarm in broker.alarms}
    for resource in sorted({alarm.resource for alarm in alarms}, reverse=True):
        nodes = tuple(sorted(alarm.node for alarm in alarms if alarm.resource == resource))
        impact = "RabbitMQ blocks all publishers"
        cause = f"a {resource} alarm is in effect on {joined(nodes)}"
        step = ""
        if resource == "memory":
            breakdown = cluster.command("rabbitmq-diagnostics", nodes[0], "memory_breakdown")
            step = f"let consumers drain the queues, and see what uses memory with {breakdown}"
        elif resource == "disk":
            step = "free disk space there until it exceeds disk_free_limit"
        elif resource == FILE_ALARM:
            impact = f"RabbitMQ accepts no new connections on {joined(nodes)}"
            cause = "a file descriptor alarm is in effect"
            step = "close idle connections, or raise the limit of open files"
        subcode = f"rabbitmq-{'file' if resource == FILE_ALARM else resource}-alarm"
        yield Finding("writes-refused", impact, cause, nodes, next_step=step, subcode=subcode)


def _find_paused_brokers(cluster: _Cluster) -> Iterator[Finding]:
    """Report brokers that have stopped themselves because of `cluster_partition_handling`."""
    groups: dict[tuple[str, frozenset[NodeId]], list[NodeId]] = {}
    for name in cluster.nodes_in_phase("paused"):
        broker = cluster.brokers[name]
        lost = broker.members - cluster.nodes[name].connected - {name}
        groups.setdefault((broker.partition_handling, lost), []).append(name)
    for (handling, lost), names in groups.items():
        subject = with_verb(names, "is", "are")
        down = sorted(lost - cluster.brokers.keys())
        if handling == "autoheal" or not lost:
            impact = f"RabbitMQ is restarting on {joined(names)} after a partition ({handling})"
            yield Finding("member-away", impact, nodes=tuple(names), subcode="rabbitmq-rejoining")
            continue
        are_running = len(down) < len(lost)
        repair = "repair the network" if are_running else f"start or reconnect {joined(down)}"
        yield Finding(
            "split" if are_running else "queries-refused",
            f"{subject} cut off from {joined(sorted(lost))}",
            f"RabbitMQ has paused there ({handling})",
            tuple(names),
            next_step=f"{repair}, and it resumes automatically",
            short_step=repair,
            subcode="rabbitmq-paused",
        )


def _has_majority(cluster: _Cluster, queue: ReplicatedQueue, peers: frozenset[NodeId]) -> bool:
    online = [name for name in queue.members & peers if not _lacks_replica(cluster, name, queue)]
    return 2 * len(online) > len(queue.members)


def _lacks_replica(cluster: _Cluster, node: NodeId, queue: ReplicatedQueue) -> bool:
    """Return whether the broker on `node` is running and lists the quorum queue, but isn't running
    a replica of that queue.
    """
    broker = cluster.brokers.get(node)
    if broker is None or broker.replicas is None or not queue.raft_name:
        return False
    return queue in broker.queues and queue.raft_name not in broker.replicas


def _find_queues_without_majority(cluster: _Cluster) -> Iterator[Finding]:
    """Report quorum queues and streams for which no broker reaches a majority of the replicas."""
    running = cluster.nodes_in_phase("running")
    views = {cluster.serving_peers(name) for name in running}
    queues = sorted(
        queue
        for queue in {queue for name in running for queue in cluster.brokers[name].queues}
        if not any(_has_majority(cluster, queue, peers) for peers in views)
    )
    if not queues:
        return
    members = frozenset(name for queue in queues for name in queue.members)
    offline = sorted(members.difference(*views))
    crashed = sorted(n for n in members if any(_lacks_replica(cluster, n, q) for q in queues))
    if offline:
        step = f"bring RabbitMQ back on {joined(offline)}"
    elif crashed:
        step = f"check RabbitMQ's log on {joined(crashed)} for the stopped replicas"
    else:
        step = "repair the network"
    is_single = len(queues) == 1
    yield Finding(
        "queries-refused",
        f"{_format_queues(queues)} {'is' if is_single else 'are'} unavailable",
        f"{'it has' if is_single else 'they have'} no majority of replicas online",
        tuple(offline or crashed or sorted(members)),
        must_start=tuple(name for name in offline if name in cluster.unreachable.down_members),
        next_step=step,
        subcode="rabbitmq-no-queue-majority",
    )


def _format_queues(queues: list[ReplicatedQueue]) -> str:
    """Format the first few queues with their type, followed by the number of remaining queues."""
    labels = [
        f"{'quorum queue' if queue.raft_name else 'stream'} `{queue.name}`"
        + ("" if queue.virtual_host == "/" else f" in vhost `{queue.virtual_host}`")
        for queue in queues[:NAMED_QUEUES_MAX]
    ]
    remaining = len(queues) - len(labels)
    text = f"{', '.join(labels)} and {remaining:,} more" if remaining else " and ".join(labels)
    return f"RabbitMQ's {text}"


def _find_stopped_brokers(cluster: _Cluster) -> Iterator[Finding]:
    """Report running Erlang nodes whose broker doesn't serve clients."""
    if stopped := cluster.nodes_in_phase("stopped"):
        # A broker that starts can wait for its peers, so the commands must not run in sequence.
        commands = " & ".join(cluster.command("rabbitmqctl", n, "start_app") for n in stopped)
        yield Finding(
            "application-stopped",
            f"RabbitMQ is stopped on {joined(stopped)}",
            nodes=tuple(stopped),
            next_step=commands,
            subcode="rabbitmq-stopped",
        )
    if starting := cluster.nodes_in_phase("starting"):
        absent = sorted(
            cluster.members.intersection(cluster.unreachable.down_members).union(stopped)
        )
        yield Finding(
            "application-stopped",
            f"RabbitMQ is still starting on {joined(starting)}",
            f"it might be waiting for {joined(absent)}" if absent else "",
            tuple(starting),
            subcode="rabbitmq-starting",
        )
    if drained := [name for name, broker in cluster.brokers.items() if broker.in_maintenance]:
        yield Finding(
            "member-away",
            f"RabbitMQ accepts no clients on {joined(drained)}",
            "maintenance mode is on",
            tuple(drained),
            next_step=f"to disable it, run {cluster.format_commands('rabbitmq-upgrade', drained, 'revive')}",
            subcode="rabbitmq-maintenance",
        )


def _find_missing_members(cluster: _Cluster) -> Iterator[Finding]:
    """Report cluster members that don't respond, unless a running broker reports them as running."""
    serving = [cluster.serving_peers(name) for name in cluster.nodes_in_phase("running")]
    linked = {name for state in cluster.nodes.values() for name in state.connected}
    missing = (cluster.members - cluster.brokers.keys()).difference(*serving)
    hung = missing & cluster.unreachable.hung
    if dropped := sorted(hung - linked):
        yield Finding(
            "member-away",
            f"RabbitMQ is paused or hung on {joined(dropped)}",
            "the other brokers have disconnected",
            tuple(dropped),
            next_step="kill and restart the broker, because resuming it would cause a partition",
            subcode="rabbitmq-node-stuck",
        )
    if down := sorted(missing - hung - (set() if serving else linked)):
        yield Finding(
            "member-away",
            f"RabbitMQ is down or unreachable on {joined(down)}",
            nodes=tuple(down),
            must_start=tuple(down),
            next_step="start the broker there, or repair the network",
            short_step="start the broker",
            subcode="rabbitmq-node-down",
        )


def _find_separate_brokers(cluster: _Cluster) -> Iterator[Finding]:
    """Report brokers that the user listed together but that belong to different RabbitMQ clusters."""
    brokers = {name: broker for name, broker in cluster.brokers.items() if broker.members}
    named = [name for name in brokers if cluster.nodes[name].named]
    groups = connected_components(
        named, lambda x, y: y in brokers[x].members and x in brokers[y].members
    )
    for group in groups[1:]:
        verb = "is" if len(group) == 1 else "are"
        yield Finding(
            "links-missing",
            f"{joined(group)} {verb} not in the RabbitMQ cluster of {joined(groups[0])}",
            nodes=tuple(group),
            next_step="check the peer discovery settings, or correct the address",
            subcode="rabbitmq-other-cluster",
        )


def find_blocked_metadata(answers: Answers) -> Iterator[Finding]:
    """Report a lock in the metadata store that blocks changes to queues, exchanges and bindings."""
    for node in sorted({state.lock.node for state in answers.values() if state.lock}):
        yield Finding(
            "writes-refused",
            "Changes to RabbitMQ's queues, exchanges or bindings hang",
            f"they are waiting for an operation on {node}",
            (node,),
            next_step="check RabbitMQ's log there",
            subcode="rabbitmq-metadata-locked",
        )
