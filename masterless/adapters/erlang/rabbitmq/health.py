"""Diagnoses a RabbitMQ cluster in RabbitMQ's own terms.

A broker starts and stops Mnesia and its other applications itself, so changing them by hand can
corrupt it. These checks replace the checks of Mnesia and of applications on every node that has a
broker, and they suggest only RabbitMQ's command-line tools.
"""

from __future__ import annotations

import shlex
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from cluster.client.network.routing import silence_causes
from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.findings import connected_components
from cluster.observe.polling.grouping import group_pairs
from cluster.util.grammar import counted, join_spaced, joined, with_verb
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.erlang.rabbitmq.cluster import BrokerCluster
from masterless.adapters.erlang.rabbitmq.evidence import format_replica_sets
from masterless.adapters.erlang.rabbitmq.match_specs import KHEPRI
from masterless.adapters.erlang.rabbitmq.reader import FILE_ALARM
from masterless.adapters.erlang.rabbitmq.state import RESUME_SHARE, Broker, ReplicaSet, TenantLimit
from masterless.adapters.erlang.replies import NodeStates

NAMED_TENANTS_MAX: Final = 10


def find_broker_problems(cluster: BrokerCluster) -> Iterator[Finding]:
    """Yield the findings about RabbitMQ."""
    yield from _find_partitions(cluster)
    yield from _find_alarms(cluster)
    yield from _find_paused_brokers(cluster)
    yield from _find_unavailable_replica_sets(cluster)
    yield from _find_stopped_brokers(cluster)
    yield from _check_refused_connections(cluster)
    yield from _find_full_tenants(cluster)
    yield from _find_full_queues(cluster)
    yield from _find_missing_members(cluster)
    yield from _find_brokers_outside_cluster(cluster)
    yield from _find_stopped_replicas(cluster)
    yield from _find_replicas_on_removed_brokers(cluster)


def _connectivity_advice(cluster: BrokerCluster, nodes: Sequence[NodeId]) -> str:
    """Return a step that tests whether the other brokers can connect to `nodes`."""
    ping = cluster.format_commands("rabbitmq-diagnostics", nodes, "ping")
    return f"test the network, the firewall and the cookie with {ping} on another broker's host"


def _find_partitions(cluster: BrokerCluster) -> Iterator[Finding]:
    """Report running members whose Mnesia databases have stopped replicating to each other.

    The repair discards the changes on one side, and only the operator knows which side matters.
    """
    nodes = cluster.nodes
    for group in cluster.groups:
        sides = connected_components(
            (
                name
                for name in group
                if cluster.brokers[name].store == "mnesia" and nodes[name].mnesia_nodes
            ),
            lambda x, y: y in nodes[x].mnesia_nodes or x in nodes[y].mnesia_nodes,
        )
        if len(sides) < 2:
            continue
        compare = cluster.format_command("rabbitmqctl", sides[-1][0], "list_queues")
        steps = [
            "choose the side to keep before you restart any broker, because a restart discards "
            "the changes on its side",
            f"compare the sides with commands such as {compare}",
        ]
        yield Finding(
            "data-diverges",
            f"RabbitMQ is split into {' | '.join(map(join_spaced, sides))}, and the sides diverge",
            nodes=tuple(name for side in sides for name in side),
            short_step="choose the side to keep",
            subcode="rabbitmq-partitioned",
        ).with_steps(steps)


def _find_alarms(cluster: BrokerCluster) -> Iterator[Finding]:
    """Report resource alarms. A memory or disk alarm on one node blocks publishers on all nodes.

    A full disk can also damage the Raft log, so that the broker fails to boot with `missing_key`.
    """
    alarms = {alarm for broker in cluster.brokers.values() for alarm in broker.alarms}
    for resource in sorted({alarm.resource for alarm in alarms}, reverse=True):
        nodes = tuple(sorted(alarm.node for alarm in alarms if alarm.resource == resource))
        impact, subcode = "RabbitMQ blocks all publishers", f"rabbitmq-{resource}-alarm"
        cause = f"a {resource} alarm is in effect on {joined(nodes)}"
        if resource == "memory":
            breakdown = cluster.format_commands("rabbitmq-diagnostics", nodes, "memory_breakdown")
            steps = ["let consumers drain the queues", f"see what uses memory with {breakdown}"]
        elif resource == "disk":
            steps = [
                "free disk space there until it exceeds disk_free_limit, but keep RabbitMQ's data files"
            ]
        elif resource == FILE_ALARM:
            impact = f"RabbitMQ accepts no new connections on {joined(nodes)}"
            cause = "a file descriptor alarm is in effect"
            steps = ["close idle connections", "alternatively, raise the limit of open files"]
            subcode = "rabbitmq-file-alarm"
        else:
            impact, subcode = "RabbitMQ might block publishers", "rabbitmq-other-alarm"
            steps = [cluster.format_commands("rabbitmq-diagnostics", nodes, "alarms")]
        yield Finding("writes-refused", impact, cause, nodes, subcode=subcode).with_steps(steps)


def _find_paused_brokers(cluster: BrokerCluster) -> Iterator[Finding]:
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
            impact = f"RabbitMQ is restarting on {joined(names)} after a network split ({handling})"
            yield Finding("member-away", impact, nodes=tuple(names), subcode="rabbitmq-rejoining")
            continue
        are_running = len(down) < len(lost)
        exited = sorted(lost & cluster.unreachable.exited)
        repair = f"start {joined(exited)}" if exited else _connectivity_advice(cluster, names)
        yield Finding(
            "split" if are_running else "queries-refused",
            f"{subject} cut off from {joined(sorted(lost))}",
            f"RabbitMQ has paused there ({handling}) and resumes automatically",
            tuple(names),
            next_step=repair,
            short_step=repair if exited else "test the connections",
            subcode="rabbitmq-paused",
        )


def _find_unavailable_replica_sets(cluster: BrokerCluster) -> Iterator[Finding]:
    """Report the queues and Raft groups for which no broker reaches enough replicas. Those that
    lack the same brokers share a finding.
    """
    online = frozenset[NodeId]().union(*map(cluster.serving_peers, cluster.serving))
    groups: dict[tuple[str, tuple[NodeId, ...], tuple[NodeId, ...]], list[ReplicaSet]] = {}
    for each in (each for each in cluster.queue_availability if each.spare_replicas < 0):
        replicas = each.replicas
        subcode = "no-queue-majority" if replicas.needs_majority else "queue-down"
        if not replicas.name:
            subcode = "no-metadata-majority"
        offline = tuple(sorted(replicas.members - online))
        # A replica that is only waiting for an election is a victim, so it isn't named.
        stopped = tuple(
            name
            for name in cluster.brokers
            if name in each.stopped or (not replicas.is_live and name == replicas.leader)
        )
        groups.setdefault((subcode, offline, () if offline else stopped), []).append(replicas)
    for (subcode, offline, stopped), sets in sorted(
        groups.items(), key=lambda g: (not g[1][0].name, g[0])
    ):
        members = frozenset(name for replicas in sets for name in replicas.members)
        drained = [name for name in stopped if cluster.brokers[name].in_maintenance]
        verb, subject = ("is", "it has") if len(sets) == 1 else ("are", "they have")
        cause = (
            f"{subject} no {'majority of replicas' if sets[0].needs_majority else 'replica'} online"
        )
        if not sets[0].name:
            has_store = any(replicas.kind == "metadata store" for replicas in sets)
            cause += f", so declarations {'' if has_store else 'of streams '}fail"
        # The findings about the missing brokers say how to bring them back.
        step = f"check the log on {joined(stopped or sorted(members))}"
        if offline or drained:
            step = f"bring back {joined(offline or drained)}"
        yield Finding(
            "queries-refused" if sets[0].name else "writes-refused",
            f"RabbitMQ's {format_replica_sets(sets)} {verb} unavailable",
            cause,
            offline or stopped,
            must_start=tuple(name for name in offline if name in cluster.unreachable.exited),
            next_step=step,
            subcode=f"rabbitmq-{subcode}",
        )


def _find_stopped_replicas(cluster: BrokerCluster) -> Iterator[Finding]:
    """Report replicas that don't run on a running broker. Maintenance mode stops them on purpose."""
    for name in cluster.serving:
        broker = cluster.brokers[name]
        stopped = [
            each.replicas
            for each in cluster.queue_availability
            if each.spare_replicas >= 0 and name in each.stopped
        ]
        if broker.impaired.get(KHEPRI) == "stopped":
            yield Finding(
                "writes-refused",
                f"RabbitMQ's metadata store isn't running on {name}, so declarations fail there",
                nodes=(name,),
                subcode="rabbitmq-store-stopped",
            ).with_steps(["fix the error in the log", "restart the broker"])
        elif stopped and not broker.in_maintenance:
            yield Finding(
                "copies-missing",
                f"{name} runs no replica of RabbitMQ's {format_replica_sets(stopped)}",
                nodes=(name,),
                next_step="check the log there",
                subcode="rabbitmq-replica-stopped",
            )


def _find_replicas_on_removed_brokers(cluster: BrokerCluster) -> Iterator[Finding]:
    """Report queues that still count a replica on a broker that has left the cluster."""
    if not cluster.members:
        return
    orphaned = group_pairs(
        (name, each.replicas)
        for each in cluster.queue_availability
        if each.replicas.name and each.replicas.needs_majority and each.spare_replicas >= 0
        for name in each.replicas.members - cluster.members - each.usable
    )
    for name, sets in sorted(orphaned.items()):
        first = sets[0]
        tool, action = "rabbitmq-queues", "delete_member"
        if first.kind == "stream":
            tool, action = "rabbitmq-streams", "delete_replica"
        arguments = shlex.join([action, "-p", first.virtual_host, first.name, name])
        command = cluster.format_command(tool, cluster.serving[0], arguments)
        if len(sets) > 1:
            command += ", and likewise for the other queues"
        yield Finding(
            "copies-missing",
            f"RabbitMQ's {format_replica_sets(sets)} {'lacks' if len(sets) == 1 else 'lack'} a replica",
            f"it was on {name}, which is no longer in the cluster",
            short_step="replace that replica",
            subcode="rabbitmq-replica-removed",
        ).with_steps([f"remove that replica with {command}", "add a replica on another broker"])


def _find_stopped_brokers(cluster: BrokerCluster) -> Iterator[Finding]:
    """Report running Erlang nodes whose broker doesn't serve clients."""
    if stopped := cluster.nodes_in_phase("stopped"):
        # A broker that starts can wait for its peers, so the commands must not run in sequence.
        commands = " & ".join(
            cluster.format_command("rabbitmqctl", n, "start_app") for n in stopped
        )
        yield Finding(
            "application-stopped",
            f"RabbitMQ is stopped on {joined(stopped)}",
            nodes=tuple(stopped),
            next_step=f"run {commands}",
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


def _check_refused_connections(cluster: BrokerCluster) -> Iterator[Finding]:
    """Report running brokers that refuse some or all client connections."""
    for name, broker in cluster.brokers.items():
        if broker.closed_ports and not broker.in_maintenance:
            resume = cluster.format_command("rabbitmqctl", name, "resume_listeners")
            steps = [
                f"if the listener was suspended, run {resume}",
                "if it wasn't suspended, check the log",
            ]
            yield Finding(
                "queries-refused",
                f"RabbitMQ accepts no clients on port {min(broker.closed_ports)} of {name}",
                "the listener is suspended or stopped",
                (name,),
                subcode="rabbitmq-listener-closed",
            ).with_steps(steps)
        if broker.full_listeners:
            port, limit, setting = broker.full_listeners[0]
            connections = cluster.format_command("rabbitmqctl", name, "list_connections")
            steps = [
                f"look for a client that leaks connections with {connections}",
                f"if no client leaks, raise {setting}, which takes effect after a restart",
            ]
            yield Finding(
                "queries-refused",
                f"RabbitMQ accepts no new clients on port {port} of {name}",
                f"the port has reached its limit of {counted(limit, 'connection')}",
                (name,),
                short_cause="the connection limit is reached",
                short_step=f"close idle connections, or raise {setting}",
                subcode="rabbitmq-connection-limit",
            ).with_steps(steps)
        if broker.stopped_virtual_hosts:
            first, *others = sorted(broker.stopped_virtual_hosts)
            restart = cluster.format_command(
                "rabbitmqctl", name, f"restart_vhost -p {shlex.quote(first)}"
            )
            more = " is"
            if others:
                more = f" and {len(others):,} more are"
                restart += ", and likewise for the other vhosts"
            yield Finding(
                "queries-refused",
                f"RabbitMQ's vhost `{first}`{more} down on {name}",
                nodes=(name,),
                subcode="rabbitmq-vhost-down",
            ).with_steps(["find the reason in the log", f"run {restart}"])
    if drained := [name for name, broker in cluster.brokers.items() if broker.in_maintenance]:
        revive = " && ".join(
            cluster.format_command("rabbitmq-upgrade", n, "revive") for n in drained
        )
        yield Finding(
            "member-away",
            f"RabbitMQ accepts no clients on {joined(drained)}",
            "maintenance mode is on",
            tuple(drained),
            next_step=f"to disable it, run {revive}",
            subcode="rabbitmq-maintenance",
        )


def _rejects_every_client(broker: Broker, full: list[TenantLimit], ignored: Sequence[str]) -> bool:
    """Return whether the full quotas leave no user a virtual host, except the `ignored` users."""
    users = {tenant.name for tenant in full if tenant.kind == "user"}.union(ignored)
    vhosts = {tenant.name for tenant in full if tenant.kind == "vhost"}
    if broker.permissions is None:
        return bool(broker.virtual_hosts) and broker.virtual_hosts <= vhosts
    return all(each.user in users or each.vhost in vhosts for each in broker.permissions)


def _describe_tenants(kind: str, names: Sequence[str]) -> str:
    *others, last = (f"`{name}`" for name in names[:NAMED_TENANTS_MAX])
    if len(names) > NAMED_TENANTS_MAX:
        others, last = [*others, last], f"{len(names) - NAMED_TENANTS_MAX:,} more"
    return f"the {kind}s {', '.join(others)} and {last}" if others else f"the {kind} {last}"


def _find_full_tenants(cluster: BrokerCluster) -> Iterator[Finding]:
    """Report a virtual host or a user that has as many connections as the cluster allows it.

    A quota can be sized to a connection pool, or block a tenant on purpose. It is therefore an alarm
    only if no client can connect. If the permissions are unknown, as with LDAP or OAuth, every virtual
    host must be full. A user that is limited to localhost prevents the alarm while it has a connection.
    """
    for group in cluster.groups:
        connections: Counter[TenantLimit] = Counter()
        localhost_users: Counter[str] = Counter()
        for broker in group:
            localhost_users.update(cluster.brokers[broker].localhost_users)
            connections.update(cluster.brokers[broker].tenant_connections)
        full = sorted(tenant for tenant, count in connections.items() if count >= tenant.limit)
        unused = [user for user, count in localhost_users.items() if not count]
        is_outage = _rejects_every_client(cluster.brokers[min(group)], full, ignored=())
        is_local = _rejects_every_client(cluster.brokers[min(group)], full, ignored=unused)
        listing = cluster.format_command(
            "rabbitmqctl", min(group), "list_connections vhost user peer_host"
        )
        for (kind, limit), names in group_pairs(((t.kind, t.limit), t.name) for t in full).items():
            subject = _describe_tenants(kind, names)
            if not is_outage and not is_local:
                yield Finding(
                    "quota-used",
                    f"The quota of {counted(limit, 'connection')} is fully used for {subject}",
                    alarm=False,
                    next_step=f"to admit more clients, raise max-connections with set_{kind}_limits",
                    subcode="rabbitmq-tenant-full",
                )
                continue
            raise_limit = f"raise max-connections with set_{kind}_limits"
            if limit:
                steps = [
                    f"look for a client that leaks connections with {listing}",
                    f"if no client leaks, {raise_limit}",
                ]
            else:
                steps = [f"unless that is intended, {raise_limit}"]
            origin = "" if is_outage else " from another host"
            yield Finding(
                "queries-refused",
                f"RabbitMQ accepts no new clients for {subject}",
                f"the {kind} has reached its limit of {counted(limit, 'connection')}, "
                f"and no other client can connect{origin}",
                short_cause="the connection limit is reached",
                short_step=f"{'close idle connections, or ' if limit else ''}raise max-connections",
                subcode="rabbitmq-tenant-limit" if is_outage else "rabbitmq-localhost-only",
            ).with_steps(steps)


def _find_full_queues(cluster: BrokerCluster) -> Iterator[Finding]:
    """Report the queues that reject new messages. An application can use that to slow its
    publishers, so it is no alarm.
    """
    if not cluster.full_queues:
        return
    queues = [queue for queue, state in cluster.full_queues.items() if not state.is_nearly_full]
    if len(queues) > 1:
        verb, cause = "reject", "they are full"
    elif queues:
        verb = "rejects"
        cause = f"it is full (max-length is {cluster.full_queues[queues[0]].limit:,})"
    else:
        queues, verb = list(cluster.full_queues), "might reject"
        cause = f"a quorum queue that was full must first drain to {RESUME_SHARE:.0%} of max-length"
    if held := [queue for queue in queues if cluster.full_queues[queue].is_held_by_dead_letters]:
        first, columns = held[0], ["arguments", "policy"]
        short_step = "check the dead-letter exchange"
        step = (
            f"undelivered dead letters fill {format_replica_sets(held)}, so create the dead-letter "
            "exchange; its name is in the arguments or the policy, which you can list with"
        )
        later_steps = [
            "bind the exchange to a queue with room",
            "allow a few minutes for the retry",
        ]
    else:
        first, columns = queues[0], ["messages_ready", "consumers"]
        short_step = "check the consumers"
        step = "start or speed up the consumers, which you can count with"
        later_steps = []
    arguments = ["list_queues", "-p", first.virtual_host, "name", *columns]
    listing = cluster.format_command("rabbitmqctl", cluster.serving[0], shlex.join(arguments))
    yield Finding(
        "quota-used",
        f"RabbitMQ's {format_replica_sets(queues)} {verb} new messages",
        cause,
        alarm=False,
        short_step=short_step,
        subcode="rabbitmq-queue-full",
    ).with_steps([f"{step} {listing}", *later_steps])


def _find_missing_members(cluster: BrokerCluster) -> Iterator[Finding]:
    """Report cluster members that don't respond, unless a running broker reports them as running."""
    serving = [cluster.serving_peers(name) for name in cluster.serving]
    linked = {name for state in cluster.nodes.values() for name in state.connected}
    missing = (cluster.members - cluster.brokers.keys()).difference(*serving)
    hung = missing & cluster.unreachable.hung
    if dropped := sorted(hung - linked):
        steps = [
            "kill the broker, because resuming it would cause a network split",
            "start the broker again",
        ]
        if all(cluster.brokers[name].store == "khepri" for name in cluster.serving):
            steps = ["resume the process if it is paused", "if it isn't paused, restart it"]
        yield Finding(
            "member-away",
            f"RabbitMQ is {silence_causes()} on {joined(dropped)}",
            "the other brokers have disconnected",
            tuple(dropped),
            subcode="rabbitmq-node-stuck",
        ).with_steps(steps)
    down = missing - hung - (set() if serving else linked)
    if exited := tuple(sorted(down & cluster.unreachable.exited)):
        yield Finding(
            "member-away",
            f"RabbitMQ is down on {joined(exited)}",
            nodes=exited,
            must_start=exited,
            next_step="start the broker there",
            subcode="rabbitmq-node-down",
        )
    if silent := tuple(sorted(down - cluster.unreachable.exited)):
        yield Finding(
            "member-away",
            f"RabbitMQ is down or unreachable on {joined(silent)}",
            nodes=silent,
            short_step="check that the broker runs",
            subcode="rabbitmq-node-down",
        ).with_steps(["check that the broker runs", _connectivity_advice(cluster, silent)])


def _find_brokers_outside_cluster(cluster: BrokerCluster) -> Iterator[Finding]:
    """Report brokers that the user or another broker lists, but that belong to another cluster."""
    for group in cluster.groups[1:]:
        cause = ""
        steps = ["check the peer discovery settings", "alternatively, correct the address"]
        if cluster.members.intersection(group):
            cause = "the cluster lists a member that doesn't list the cluster, as after a reset or a lost disk"
            steps = [
                "check its data directory first, because forget_cluster_node deletes its queues"
            ]
        elif not any(cluster.nodes[name].named for name in group):
            continue
        yield Finding(
            "links-missing",
            f"{with_verb(group, 'is', 'are')} not in the RabbitMQ cluster of {joined(cluster.groups[0])}",
            cause,
            tuple(group),
            subcode="rabbitmq-other-cluster",
        ).with_steps(steps)


def check_metadata_locks(states: NodeStates) -> Iterator[Finding]:
    """Report a lock in the metadata store that blocks changes to queues, exchanges and bindings."""
    for node in sorted({state.lock.node for state in states.values() if state.lock}):
        yield Finding(
            "writes-refused",
            "Changes to RabbitMQ's queues, exchanges or bindings hang",
            f"they are waiting for an operation on {node}",
            (node,),
            next_step="check RabbitMQ's log there",
            subcode="rabbitmq-metadata-locked",
        )


DIAGNOSES: Final = (
    Diagnosis(
        "member-away", ("rabbitmq-node-down",), "affected", "A broker is down or unreachable."
    ),
    Diagnosis("member-away", ("rabbitmq-node-stuck",), "affected", "A broker is paused or hung."),
    Diagnosis(
        "member-away", ("rabbitmq-rejoining",), "affected", "A broker is rejoining the cluster."
    ),
    Diagnosis(
        "member-away", ("rabbitmq-maintenance",), "affected", "A broker is in maintenance mode."
    ),
    Diagnosis(
        "application-stopped",
        ("rabbitmq-stopped", "rabbitmq-starting"),
        "affected",
        "RabbitMQ is stopped, or is still starting, on a running node.",
    ),
    Diagnosis(
        "links-missing",
        ("rabbitmq-other-cluster",),
        "affected",
        "A broker is not in the same cluster as the other brokers.",
    ),
    Diagnosis(
        "data-diverges",
        ("rabbitmq-partitioned",),
        "affected",
        "The network has split the brokers, and the sides diverge.",
    ),
    Diagnosis(
        "split",
        ("rabbitmq-paused",),
        "affected",
        "A broker has paused itself, because it is cut off.",
    ),
    Diagnosis(
        "writes-refused",
        (
            "rabbitmq-memory-alarm",
            "rabbitmq-disk-alarm",
            "rabbitmq-file-alarm",
            "rabbitmq-other-alarm",
        ),
        "affected",
        "A broker has raised an alarm for this resource.",
    ),
    Diagnosis(
        "writes-refused",
        ("rabbitmq-no-metadata-majority",),
        "affected",
        "The metadata store or the stream coordinator has no majority.",
    ),
    Diagnosis(
        "writes-refused",
        ("rabbitmq-store-stopped",),
        "affected",
        "The metadata store isn't running on a broker.",
    ),
    Diagnosis(
        "writes-refused",
        ("rabbitmq-metadata-locked",),
        "affected",
        "Changes to queues, exchanges or bindings wait for another operation.",
    ),
    Diagnosis(
        "queries-refused",
        ("rabbitmq-paused",),
        "affected",
        "A broker has paused itself, because it is cut off.",
    ),
    Diagnosis(
        "queries-refused",
        ("rabbitmq-no-queue-majority",),
        "affected",
        "Some replicated queues have no majority.",
    ),
    Diagnosis(
        "queries-refused",
        ("rabbitmq-queue-down",),
        "affected",
        "Some queues have no running replica.",
    ),
    Diagnosis(
        "queries-refused",
        ("rabbitmq-connection-limit",),
        "affected",
        "A client port has reached its connection limit, so new clients wait or are rejected.",
    ),
    Diagnosis(
        "queries-refused",
        ("rabbitmq-tenant-limit",),
        "affected",
        "Virtual hosts or users have reached `max-connections`, and no other client can connect.",
    ),
    Diagnosis(
        "quota-used",
        ("rabbitmq-tenant-full",),
        "none",
        "Some virtual hosts or users have reached `max-connections`, so their new clients are rejected.",
    ),
    Diagnosis(
        "quota-used",
        ("rabbitmq-queue-full",),
        "none",
        "Some queues reject new messages at their `max-length`, or are quorum queues above 80% of it, which might reject them.",
    ),
    Diagnosis(
        "queries-refused",
        ("rabbitmq-localhost-only",),
        "affected",
        "The full quotas admit only users that are limited to localhost and have no connection.",
    ),
    Diagnosis(
        "queries-refused",
        ("rabbitmq-listener-closed",),
        "affected",
        "A listener is suspended or stopped.",
    ),
    Diagnosis(
        "queries-refused",
        ("rabbitmq-vhost-down",),
        "affected",
        "A virtual host is down on a broker.",
    ),
    Diagnosis(
        "copies-missing",
        ("rabbitmq-replica-stopped",),
        "affected",
        "A running broker doesn't run its replica of some queues.",
    ),
    Diagnosis(
        "copies-missing",
        ("rabbitmq-replica-removed",),
        "at-risk",
        "Some queues count a replica on a broker that has left the cluster.",
    ),
)
