"""The table of health checks. A new check needs one function and one row here.

The order of the rows is the order of the alarms, the worst first, and also the order in which the
verdict reads. A superseded alarm leaves the verdict and the badge, but still sets the exit status.
A superseded notice is dropped. The alarms of an adapter are ranked by the same rows, and nothing
supersedes them. Within one row, they keep the order of the adapter's checks.

Scripts depend on the codes and subcodes. The status reference is generated from this table.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from typing import Final

from cluster.observe.health.checks import (
    agreement,
    certificates,
    clients,
    data,
    disk_space,
    failures,
    holds,
    instability,
    links,
    masters,
    members,
    network,
    other_clusters,
    replicas,
    replication,
    request_errors,
    requests,
    ring_options,
    room_code,
    slow_nodes,
    splits,
    startup,
    versions,
    voters,
)
from cluster.observe.health.rooms import check_room_service, is_merging_after_heal
from cluster.observe.health.rule import Rule
from cluster.values.observer.findings import Finding

# Groups of findings that several rows supersede.
_ABSENCE: Final = (
    "member-away/gone",
    "member-away/paused",
    "member-away/suspect",
    "member-away/dead",
    "member-away/silent",
    "member-away/removed",
    "member-away/cut-off",
    "accusations",
)
_FAILURE: Final = (*_ABSENCE, "node-failed", "node-dead", "several-failed/away")
_DISAGREEMENT: Final = (
    "views-differ/members-differ",
    "views-differ/rings-differ",
    "views-agreeing",
    "news-spreading",
)
_REPLICA_COUNTS: Final = ("replicas-available", "replicas-reduced", "replica-layout")
_PARTIAL_SERVICE: Final = (
    "client-effect/served",
    "client-effect/reads-fail",
    "client-effect/reads-incomplete",
)
_SERVICE: Final = (
    *_PARTIAL_SERVICE,
    "client-effect/none-served",
    "client-effect/writes-fail",
    "few-answered",
    "client-answers",
)
_ROUTINE: Final = ("replicas-available", "client-rates")
_PASSING_NEWS: Final = (
    "failure-detection",
    "false-alarm",
    "node-returning",
    "node-back",
    "node-recovered",
    "node-gone-again",
    "several-failed/all-back",
    "recovery-progress",
    "links-cut/loss",
    "nodes-serve",
    "nodes-agree",
    "master-agreed",
)
_NO_MASTER: Final = (
    "no-master/not-followed",
    "no-master/voters-down",
    "too-few-owners/below-quorum",
)
_BLOCKED_ELECTION: Final = (
    "too-few-owners/below-quorum",
    "master-missing/electing",
    *_REPLICA_COUNTS,
)
_SPLIT_SYMPTOMS: Final = (*_ABSENCE, *_DISAGREEMENT)
_STARTUP_SYMPTOMS: Final = (
    *_FAILURE,
    *_DISAGREEMENT,
    *_REPLICA_COUNTS,
    "nobody-reports/no-reports",
    "too-few-owners/keys-refused",
    "too-few-owners/reads-refused",
    "too-few-owners/writes-refused",
    "too-few-owners/below-quorum",
    "too-few-owners/owners-down",
    "too-few-owners/owners-copying",
    "too-few-owners/owners-unknown",
    "no-master/not-followed",
    "master-missing",
    "several-masters",
    "followers",
    "master-agreed",
    "nodes-agree",
    "lone-node",
    "node-silent",
    "partitions-copying",
    "client-rates",
)
_EXPLAINED_BY_ADAPTER: Final = (*_ABSENCE, "replicas-available")

_FAILURE_CAUSES: Final = {
    "killed": "An injected fault killed the node.",
    "stopped": "A signal stopped the node, which remains a member.",
    "paused": "An injected fault paused the node.",
    "isolated": "An injected fault isolated the node.",
    "unreachable": "Another injected network fault made the node unreachable.",
    "connection-refused": "The node refuses connections.",
    "process-exited": "The node's process has exited.",
    "silent": "The node has stopped responding for an unknown reason.",
    "found-silent": "The node doesn't respond, and the time of its failure is unknown.",
}

# Templates for rows that differ in little but their names and descriptions.
_reported = partial(
    Rule, check=None, severity="critical", supersedes=_EXPLAINED_BY_ADAPTER, tone="bad"
)
_outage = partial(
    Rule,
    check=data.check_availability,
    severity="critical",
    supersedes=(*_REPLICA_COUNTS, *_SERVICE),
    state="UNAVAILABLE",
    part="effect",
)
_absence = partial(
    Rule, check=members.check_member_states, severity="warning", per_node=True, part="cause"
)
_incident = partial(
    Rule, check=failures.check_failures, severity="info", supersedes=(*_ABSENCE, *_DISAGREEMENT)
)
_failure = partial(_incident, state="DEGRADED", dashboard="short", part="cause")
_return = partial(_incident, state="RECOVERING", tone="warn", part="cause", dashboard="short")
_effect = partial(
    Rule, check=clients.check_client_effect, severity="info", part="effect", dashboard="short"
)
_service = partial(
    Rule, check=None, severity="info", part="service", shortest="The cluster is serving"
)
_path_problem = partial(
    Rule, check=network.check_network, severity="critical", supersedes=_REPLICA_COUNTS
)
_blocked_election = partial(
    Rule,
    check=masters.check_master,
    severity="critical",
    supersedes=_BLOCKED_ELECTION,
    state="UNAVAILABLE",
)
_voter_risk = partial(Rule, check=voters.check_voters, severity="warning")
_not_polled = partial(Rule, check=members.check_silent_members, severity="info")
_advice = partial(Rule, check=None, severity="info", shown="always")
_room_outage = partial(
    Rule, check=check_room_service, severity="info", state="DEGRADED", tone="bad", shown="always"
)

RULES: Final[tuple[Rule, ...]] = (
    # --- Lost data --------------------------------------------------------------------------------
    Rule(
        "data-lost/writes-lost",
        data.check_client_writes,
        "critical",
        "The workload of `mix` can't find some acknowledged writes on any node.",
        supersedes=(*_ROUTINE, "node-recovered"),
        state="DATA LOSS",
        needs_reports=False,
    ),
    Rule(
        "data-lost/all-disks",
        data.check_emptied_nodes,
        "critical",
        "Every node that stored data has lost it. Only a dashboard or `--watch` that saw the "
        "earlier data can report this.",
        supersedes=("too-few-owners", "node-recovered", *_REPLICA_COUNTS, *_ROUTINE),
        state="DATA LOSS",
    ),
    Rule(
        "data-lost/audit-failed",
        data.check_write_audit,
        "critical",
        "The demo's workload can't read some acknowledged writes.",
        supersedes=_ROUTINE,
        state="DATA LOSS",
        needs_reports=False,
    ),
    Rule(
        "data-lost/replicas-lost",
        data.check_lost_partitions,
        "critical",
        "Some partitions started empty, and the disks that had their data were replaced or "
        "forgotten.",
        supersedes=("data-lost/new-disks", *_REPLICA_COUNTS, *_ROUTINE),
        state="DATA LOSS",
    ),
    Rule(
        "data-lost/own-writes",
        data.check_own_writes,
        "critical",
        "No disk has an acknowledged write that the user made in a demo, a simulation or a talk.",
        supersedes=(*_ROUTINE, "node-recovered"),
        state="DATA LOSS",
        needs_reports=False,
    ),
    Rule(
        "data-lost/new-cluster",
        data.check_new_cluster,
        "critical",
        "Some nodes restarted with empty data directories, and formed a new cluster without the "
        "members that still have data.",
        supersedes=(
            "data-lost/empty-side",
            "client-effect",  # It assumes that the nodes form one cluster.
            "nodes-starting",
            *_DISAGREEMENT,
            *_REPLICA_COUNTS,
            *_ROUTINE,
        ),
        state="DATA AT RISK",
    ),
    Rule(
        "other-cluster",
        other_clusters.check_other_clusters,
        "critical",
        "Two clusters expect to have the same members, and each lacks the other's writes.",
        supersedes=(
            "data-lost/new-cluster",
            "data-lost/empty-side",
            "client-effect",  # It assumes that the nodes form one cluster.
            "nodes-starting",
            *_ABSENCE,
            *_DISAGREEMENT,
            *_REPLICA_COUNTS,
            *_ROUTINE,
        ),
        subcodes={
            "same-members": "A node of one cluster lists a node of the other cluster as a member, "
            "by its name and address. The clusters don't merge until an operator requests it.",
            "founded-twice": "The first founders of a `majority` cluster lost their data and "
            "founded it again. Another node still has the earlier data.",
        },
        state="DATA AT RISK",
        keeps_summary=True,
    ),
    Rule(
        "data-lost/empty-side",
        data.check_emptied_nodes,
        "critical",
        "Some nodes were seen to restart with empty data directories. They accept writes, but "
        "can't reach any node that has the earlier data.",
        supersedes=("node-recovered", *_REPLICA_COUNTS, *_ROUTINE),
        state="DATA AT RISK",
    ),
    Rule(
        "data-lost/new-disks",
        data.check_new_disks,
        "critical",
        "So many nodes restarted with empty data directories that acknowledged writes might be "
        "lost.",
        supersedes=(*_REPLICA_COUNTS, *_ROUTINE),
        state="DATA AT RISK",
    ),
    Rule(
        "writes-discarded",
        masters.check_discarded_writes,
        "critical",
        "A `failover` cluster has discarded acknowledged writes in order to follow one master.",
        supersedes=_ROUTINE,
        subcodes={"acknowledged": "The writes were discarded in the last few seconds."},
        state="DATA LOSS",
        screen="events",
        outlasts_wait=True,
    ),
    Rule(
        "data-diverges/writes-missing",
        data.check_client_writes,
        "critical",
        "The workload of `mix` finds some acknowledged writes on only some nodes.",
        supersedes=(*_ROUTINE, "node-recovered"),
    ),
    Rule(
        "queries-refused/writes-unreadable",
        data.check_client_writes,
        "critical",
        "The workload of `mix` gets errors when it reads some acknowledged writes.",
        supersedes=(*_ROUTINE, "node-recovered"),
    ),
    _reported(
        "data-lost",
        description="Acknowledged data has been lost, or might have been lost.",
        state="DATA AT RISK",
    ),
    _reported(
        "data-diverges",
        description="Parts of one database accept writes that the other parts don't receive.",
        state="DATA AT RISK",
        blocks_prediction=True,
    ),
    Rule(
        "data-diverges/replica-diverged",
        replication.check_replica_states,
        "critical",
        "A replica of an external system has different data than its peers at the same position.",
        supersedes=_ROUTINE,
        state="DATA AT RISK",
    ),
    # --- Outages, and their causes ----------------------------------------------------------------
    _reported(
        "writes-refused/rabbitmq-memory-alarm",
        description="A memory alarm blocks every publisher of a RabbitMQ cluster.",
        state="UNAVAILABLE",
    ),
    _reported(
        "writes-refused/rabbitmq-disk-alarm",
        description="A disk alarm blocks every publisher of a RabbitMQ cluster.",
        state="UNAVAILABLE",
    ),
    _reported(
        "split",
        description="The nodes form groups that consider each other dead, or some nodes have a different "
        "cluster secret.",
        state="NETWORK SPLIT",
        screen="members",
        blocks_prediction=True,
    ),
    _reported(
        "queries-refused",
        description="The cluster rejects reads and writes for some or all keys.",
        state="UNAVAILABLE",
        blocks_prediction=True,
    ),
    Rule(
        "views-differ/old-version",
        versions.check_versions,
        "critical",
        "The members refuse the listed nodes, whose version is too old for a rolling upgrade.",
        supersedes=(*_FAILURE, *_DISAGREEMENT, *_ROUTINE),
        keeps_summary=True,
    ),
    Rule(
        "views-differ/ring-options-differ",
        ring_options.check_ring_options,
        "critical",
        "The listed nodes use another `--replicas`, `--architecture` or first founder than their peers.",
        supersedes=(
            "nodes-starting",
            "master-missing",
            "master-agreed",
            *_NO_MASTER,
            *_DISAGREEMENT,
            *_REPLICA_COUNTS,
            *_ROUTINE,
        ),
        keeps_summary=True,
    ),
    _path_problem(
        "queries-refused/tcp-blocked",
        description="Requests fail because TCP connections between nodes fail, although UDP packets "
        "from the peers arrive.",
        state="UNAVAILABLE",
    ),
    Rule(
        "queries-refused/corrupt-records",
        voters.check_corrupt_records,
        "critical",
        "A master rejects requests for some keys, because its own record is corrupt (`failover`), "
        "or because too few voters have an intact record (`majority`).",
        supersedes=_REPLICA_COUNTS,
        state="DATA AT RISK",
    ),
    Rule(
        "queries-refused/operations-fail",
        requests.check_operations,
        "critical",
        "Many valid reads and writes recently failed on some nodes, although no node is down.",
        supersedes=("few-answered", "client-answers", "client-effect"),
        state="UNAVAILABLE",
        part="effect",
    ),
    _reported(
        "owners-disagree",
        description="The nodes disagree about who owns some keys, so they redirect clients in a loop or two "
        "masters accept writes for the same keys.",
        screen="ring",
        blocks_prediction=True,
    ),
    _reported(
        "writes-refused",
        description="The cluster serves reads but rejects writes.",
        state="UNAVAILABLE",
        blocks_prediction=True,
    ),
    Rule(
        "writes-refused/refusing",
        requests.check_disks,
        "critical",
        "Fewer disks accept writes than the write quorum needs.",
        supersedes=_ROUTINE,
        state="UNAVAILABLE",
        part="cause",
    ),
    Rule(
        "writes-refused/disk-hung",
        requests.check_disks,
        "critical",
        "A commit has taken longer than a request may, and too few other disks accept writes.",
        supersedes=_ROUTINE,
        state="UNAVAILABLE",
        part="cause",
    ),
    _path_problem(
        "links-missing/too-many-files",
        description="A node has run out of file descriptors and can't connect to its peers.",
    ),
    _path_problem(
        "links-missing/tcp-blocked",
        description="TCP connections to a peer fail, although UDP packets from that peer arrive.",
    ),
    _path_problem(
        "links-missing/udp-blocked",
        description="UDP probes between two nodes get no response, although TCP works.",
    ),
    _path_problem(
        "links-missing/mtu-too-small",
        description="Connections between two nodes stall because the network drops large packets.",
    ),
    _reported(
        "too-few-owners",
        description="Too few replicas respond to reach a quorum for some or all keys.",
        state="NO QUORUM",
        screen="ring",
        blocks_prediction=True,
    ),
    Rule(
        "too-few-owners/holders-stopped",
        data.check_keepers,
        "critical",
        "Absent members might have the only copies of keys, because the running nodes are empty, "
        "or because an absent member stopped or left before its drain had ended.",
        supersedes=(
            "too-few-owners/owners-removed",
            "client-effect/served",
            "nodes-starting",
            "views-differ/rings-differ",
            *_REPLICA_COUNTS,
        ),
        state="DATA AT RISK",
    ),
    Rule(
        "node-waiting",
        startup.check_waiting_nodes,
        "warning",
        "A node has no data, and serves no requests until a peer with data has responded, or until "
        "every address in `--join` and every known member has.",
        supersedes=("nodes-starting",),
    ),
    Rule(
        "change-blocked",
        members.check_blocked_changes,
        "info",
        "A join, a drain or a leave can't finish until an absent member returns or is forgotten.",
        subcodes={
            "transfer": "A node can't receive partitions, because an absent member has them.",
            "drain": "A node can't hand over its partitions, because a new owner is absent.",
        },
        tone="warn",
        allows_service=True,
        shown="always",
    ),
    _outage(
        "too-few-owners/keys-refused",
        description="Fewer nodes can reach each other than a read or a write needs.",
    ),
    _outage(
        "too-few-owners/reads-refused",
        description="Fewer nodes can reach each other than a read needs.",
    ),
    _outage(
        "too-few-owners/writes-refused",
        description="Fewer nodes can reach each other than a write needs.",
    ),
    _outage(
        "too-few-owners/below-quorum",
        description="Some keys have fewer reachable replicas than a request needs, and no fallback node can "
        "replace them.",
        supersedes=(*_REPLICA_COUNTS, *_PARTIAL_SERVICE),
    ),
    _outage(
        "too-few-owners/owners-down",
        description="No node that can serve a read has the data of some partitions.",
    ),
    _outage(
        "too-few-owners/owners-cannot-copy",
        description="Some partitions can't be read, because the disks of their new owners reject the "
        "transferred data.",
    ),
    _outage(
        "too-few-owners/owners-copying",
        description="Some partitions can't be read, because too many of their owners are still receiving "
        "them.",
    ),
    _outage("too-few-owners/owners-unknown", description="No node reports a ring."),
    Rule(
        "too-few-owners/owners-removed",
        data.check_stranded_partitions,
        "critical",
        "Some partitions started empty, because every node that has their data was removed from "
        "the ring.",
        supersedes=(*_REPLICA_COUNTS, "client-effect/served", "client-effect/reads-incomplete"),
        state="UNAVAILABLE",
        part="effect",
    ),
    Rule(
        "too-few-owners/requirement-unmet",
        None,
        "critical",
        "A range, queue or quorum of an external system has too few usable nodes.",
        supersedes=_REPLICA_COUNTS,
        state="UNAVAILABLE",
    ),
    _reported(
        "member-away/member-hung", description="A member accepts connections but doesn't respond."
    ),
    _reported("member-away/cluster-id-mismatch", description="A member has another cluster ID."),
    _reported("member-away/node-stuck", description="An Erlang node is paused or hung."),
    _reported(
        "move-stuck",
        description="A migration of keys between two masters has stopped before it was complete.",
        screen="ring",
    ),
    _reported(
        "answers-slow",
        description="The latency of reads and writes is high, so requests can time out.",
    ),
    _reported(
        "copies-missing",
        description="Some keys have only one replica left, a node can't store new data, or a replica receives"
        " no updates from its master.",
        supersedes=(*_EXPLAINED_BY_ADAPTER, "node-replaced"),
        screen="ring",
    ),
    Rule(
        "copies-missing/replica-behind",
        replication.check_replica_states,
        "warning",
        "A running replica of an external system lacks writes that it should have by now.",
        supersedes=_ROUTINE,
    ),
    _reported(
        "no-spare",
        description="The cluster serves all requests, but one more failure would cause an outage. A two-node "
        "cluster with the masterless architecture doesn't raise this alarm.",
        screen="ring",
    ),
    _reported(
        "certificate-expired",
        description="A member's TLS certificate has expired, so new connections to it fail.",
        blocks_prediction=True,
    ),
    _reported(
        "certificate-rejected",
        description="A member has replaced its TLS certificate with one that fails verification.",
        blocks_prediction=True,
    ),
    _reported(
        "space-short",
        description="The cluster is running out of space and will soon reject writes.",
    ),
    _reported(
        "application-stopped",
        description="An Erlang application has stopped or hangs during startup, or a masterless node can't "
        "run some of its rooms.",
        screen="applications",
    ),
    Rule(
        "application-stopped/room-worker-fails",
        room_code.check_room_code,
        "critical",
        "A node can't start the worker process that runs user-defined rooms.",
        supersedes=("rooms-well", *_ROUTINE),
    ),
    Rule(
        "application-stopped/room-kind-missing",
        room_code.check_room_code,
        "critical",
        "Some rooms reject every call, because their node doesn't define their room type.",
        supersedes=("rooms-well", "rooms-given-up", *_ROUTINE),
        outlasts_wait=True,
    ),
    Rule(
        "application-stopped/room-diverged",
        room_code.check_room_code,
        "critical",
        "A room is stopped, because it has several states that can't be merged.",
        supersedes=("rooms-well", "rooms-given-up", *_ROUTINE),
        outlasts_wait=True,
    ),
    Rule(
        "application-stopped/room-quarantined",
        room_code.check_room_code,
        "critical",
        "A room is quarantined because its code failed repeatedly.",
        supersedes=("rooms-well", "rooms-given-up", *_ROUTINE),
        outlasts_wait=True,
    ),
    Rule(
        "application-stopped/room-calls-fail",
        requests.check_room_calls,
        "critical",
        "Many valid room calls recently failed on some nodes, although no node is down.",
        supersedes=("rooms-well", *_ROUTINE),
    ),
    _reported(
        "messages-wait",
        description="An Erlang process has stopped reading its mailbox, or receives messages faster than it "
        "handles them.",
    ),
    # --- Masters ----------------------------------------------------------------------------------
    _reported(
        "no-master",
        description="The cluster has no master or several masters, or the nodes follow different masters.",
        screen="members",
        blocks_prediction=True,
    ),
    _blocked_election(
        "no-master/founders-not-started",
        description="A new `majority` cluster is waiting for founders before it holds its first election.",
    ),
    _blocked_election(
        "no-master/voters-down",
        description="A `majority` cluster has no master, because too few founders are reachable.",
    ),
    _blocked_election(
        "no-master/voters-lost-data",
        description="A `majority` cluster has no master, because most founders have empty or damaged data "
        "directories.",
    ),
    Rule(
        "no-master/not-followed",
        masters.check_master,
        "critical",
        "The live nodes don't all follow the same master.",
    ),
    Rule(
        "several-masters/all-write",
        masters.check_master,
        "info",
        "Each master accepts writes, and all but one will discard them.",
        supersedes=(
            "no-master/not-followed",
            "master-leads",
            "client-answers",
            "client-effect/served",
        ),
        state="SPLIT BRAIN",
        tone="bad",
        part="effect",
        shortest="There are several masters",
    ),
    Rule(
        "several-masters",
        masters.check_master,
        "info",
        "More than one node claims to be the master.",
        supersedes=("no-master/not-followed",),
        state="DEGRADED",
        tone="bad",
        screen="members",
        subcodes={
            "one-commits": "Only the master with the latest term can commit writes.",
        },
        part="effect",
    ),
    Rule(
        "followers",
        masters.check_master,
        "info",
        "The finding reports which nodes follow each master.",
        shown="after-subject",
        screen="members",
    ),
    Rule(
        "master-missing/irreplaceable",
        masters.check_master,
        "info",
        "The fixed master of a `single` or `primary` cluster is down.",
        supersedes=(*_NO_MASTER, *_FAILURE, "nodes-agree/node-left", "split-service"),
        state="UNAVAILABLE",
        tone="bad",
        part="cause",
    ),
    Rule(
        "master-missing/no-majority",
        masters.check_master,
        "info",
        "Fewer nodes are running than an election needs.",
        supersedes=(*_NO_MASTER, "split-service", "client-effect"),
        state="UNAVAILABLE",
        tone="bad",
        part="effect",
    ),
    Rule(
        "master-missing/electing",
        masters.check_master,
        "info",
        "The master has failed or stepped down, and no successor is chosen yet.",
        supersedes=("no-master/not-followed", *_FAILURE, "nodes-agree/node-left", *_DISAGREEMENT),
        state="UNAVAILABLE",
        tone="bad",
        part="cause",
    ),
    Rule(
        "master-missing",
        masters.check_master,
        "info",
        "The cluster currently has no master.",
        supersedes=("no-master/not-followed", "client-effect/some-nodes-fail"),
        state="DEGRADED",
        tone="warn",
        screen="members",
        subcodes={
            "unknown-to-some": "A master exists, but some nodes don't know it.",
        },
        part="effect",
    ),
    # --- Splits -----------------------------------------------------------------------------------
    Rule(
        "split/secrets-differ",
        splits.check_split,
        "critical",
        "Some nodes have a different cluster secret.",
        supersedes=(
            *_SPLIT_SYMPTOMS,
            *_FAILURE,
            *_REPLICA_COUNTS,
            "no-master/not-followed",
            "master-missing",
            "nodes-starting",
            "node-returning",
        ),
        state="NETWORK SPLIT",
    ),
    Rule(
        "split/minority",
        splits.check_split,
        "critical",
        "The listed nodes can't reach the largest side.",
        state="NETWORK SPLIT",
    ),
    Rule(
        "split/even",
        splits.check_split,
        "critical",
        "The two largest sides have the same size.",
        state="NETWORK SPLIT",
    ),
    Rule(
        "split-service/none-serves",
        splits.check_split,
        "info",
        "No side can serve requests.",
        supersedes=(*_NO_MASTER, "master-missing/electing"),
        tone="bad",
        part="effect",
    ),
    Rule(
        "split-service",
        splits.check_split,
        "info",
        "The finding reports which sides of a network split can accept writes.",
        dashboard="short",
        supersedes=("no-master/not-followed", "master-missing/unknown-to-some"),
        tone="bad",
        shown="always",
        screen="members",
        subcodes={
            "no-quorum": "The listed nodes can't reach the default write quorum.",
            "no-majority": "The listed nodes can't reach a majority of the voters.",
            "no-master": "The listed nodes have not chosen a master yet.",
            "workers-unreachable": "The master of a `primary` cluster can't reach all its workers.",
            "master-unreachable": "The listed nodes can't reach the fixed master.",
        },
        part="effect",
    ),
    Rule(
        "master-leads",
        splits.check_split,
        "info",
        "The finding names a master and its followers.",
        screen="members",
    ),
    Rule(
        "split-sides",
        splits.check_split,
        "info",
        "The network is split, and the finding lists the nodes on each side.",
        supersedes=("split/minority", "split/even", *_SPLIT_SYMPTOMS, *_REPLICA_COUNTS),
        state="NETWORK SPLIT",
        tone="bad",
        dashboard="short",
        screen="members",
        part="cause",
        shortest="The network is split",
    ),
    Rule(
        "several-failed/cut-off",
        splits.check_split,
        "info",
        "An injected fault has split the network, and the sides have not declared each other dead"
        " yet.",
        supersedes=("split/minority", "split/even", *_SPLIT_SYMPTOMS, "replica-layout"),
        state="NETWORK SPLIT",
        tone="bad",
        dashboard="short",
        part="cause",
    ),
    Rule(
        "several-failed/split",
        splits.check_split,
        "info",
        "Groups of running nodes suspect each other, because of a split or a slow link.",
        supersedes=(*_SPLIT_SYMPTOMS, "replica-layout"),
        state="DEGRADED",
        tone="bad",
        dashboard="short",
        part="cause",
    ),
    Rule(
        "links-cut",
        links.check_links,
        "info",
        "A network fault is active.",
        supersedes=(
            "node-recovered",
            "false-alarm",
            "member-away/suspect",
            "accusations",
            *_DISAGREEMENT,
        ),
        tone="warn",
        state="DEGRADED",
        part="cause",
        screen="members",
        subcodes={
            "partition": "The network is split.",
            "isolate": "A node is isolated.",
            "cut": "A link is cut in both directions.",
            "one-way": "A link drops packets in one direction only.",
            "loss": "Packets are being dropped.",
            "delay": "Packets are being delayed.",
        },
        dashboard="short",
        explains_suspicions=True,
    ),
    Rule(
        "split-service/all-write",
        splits.check_split,
        "info",
        "Every side accepts writes.",
        part="effect",
        supersedes=_PARTIAL_SERVICE,
    ),
    Rule(
        "secrets-differ",
        splits.check_split,
        "info",
        "Two nodes have different cluster secrets.",
        supersedes=("lone-node", "nodes-starting", *_REPLICA_COUNTS),
        tone="warn",
        shown="always",
    ),
    _reported(
        "links-missing",
        description="Two nodes can't communicate although other nodes reach both, their Erlang cookies "
        "differ, or the network drops one kind of traffic.",
        screen="members",
        blocks_prediction=True,
    ),
    _reported(
        "unconnected",
        description="The nodes are running, but none of them is connected to another node.",
        screen="members",
        blocks_prediction=True,
    ),
    Rule(
        "unconnected/no-peers",
        splits.check_split,
        "critical",
        "Several nodes respond, but none of them lists a peer.",
        supersedes=("nodes-starting", *_DISAGREEMENT),
        tone="warn",
    ),
    # --- Risks ------------------------------------------------------------------------------------
    Rule(
        "copies-missing/refusing",
        requests.check_disks,
        "warning",
        "The disks of some nodes reject writes, but enough others remain for a write quorum.",
        supersedes=("replicas-available",),
        part="cause",
    ),
    Rule(
        "copies-missing/disk-hung",
        requests.check_disks,
        "warning",
        "A commit has taken longer than a request may, but enough other disks accept writes.",
        supersedes=("replicas-available",),
        part="cause",
    ),
    _voter_risk(
        "copies-missing/founder-missing",
        description="A node that is listed in `--founders` has not joined the cluster.",
    ),
    _voter_risk(
        "copies-missing/founder-without-vote",
        description="A founder must finish copying the master's data before it can vote.",
    ),
    _voter_risk(
        "no-spare/founder-missing",
        description="A node that is listed in `--founders` has not joined, and the cluster needs all other "
        "voters.",
    ),
    _voter_risk(
        "no-spare/founder-without-vote",
        description="A founder can't vote until it has copied the master's data, and the cluster needs all "
        "other voters.",
    ),
    Rule(
        "founder-left",
        voters.check_departed_voters,
        "warning",
        "A founder of a `majority` cluster has left. It counts as a failed voter until you start it "
        "again.",
        supersedes=("nodes-agree/node-left", "replica-layout/majority"),
        state="DEGRADED",
        tone="warn",
        screen="members",
        part="cause",
    ),
    Rule(
        "disk-refuses-writes",
        requests.check_disks,
        "info",
        "A node's disk rejects writes.",
        supersedes=("replicas-available",),
        tone="warn",
        shown="always",
    ),
    Rule(
        "disk-low",
        disk_space.check_disk_space,
        "info",
        "A masterless node's free and reusable disk space is under 100 MB, or under a tenth of its data's size.",
        tone="warn",
        allows_service=True,
        screen="node",
        shown="always",
    ),
    Rule(
        "audit-early",
        data.check_write_audit,
        "info",
        "The demo couldn't read some acknowledged writes in an earlier check.",
        tone="warn",
        screen="recovery",
        part="effect",
        supersedes=("client-effect/served",),
    ),
    Rule(
        "other-cluster/seed",
        other_clusters.check_other_clusters,
        "warning",
        "The `--join` option of a node lists the address of a node in another cluster.",
        keeps_summary=True,
        outlasts_wait=True,
    ),
    Rule(
        "other-cluster/former-seed",
        other_clusters.check_other_clusters,
        "info",
        "As for `seed`, but the node of the other cluster has the address of a former member.",
        shown="always",
    ),
    Rule(
        "writes-discarded/unproven",
        masters.check_discarded_writes,
        "info",
        "A former `majority` master discarded writes that it had not acknowledged.",
        tone="warn",
    ),
    Rule(
        "master-changed",
        masters.check_master,
        "info",
        "A different node has become the master.",
        supersedes=("master-agreed", *_DISAGREEMENT),
        tone="warn",
        screen="members",
    ),
    # --- Failures of nodes ------------------------------------------------------------------------
    Rule(
        "nodes-not-back",
        startup.check_startup,
        "info",
        "Some members have not come back after the cluster restarted.",
        supersedes=(*_FAILURE, *_DISAGREEMENT),
        state="DEGRADED",
        tone="warn",
        screen="recovery",
        part="cause",
    ),
    _failure(
        "several-failed",
        description="Several nodes are down at the same time.",
        tone="bad",
        per_node=True,
        screen="recovery",
        subcodes={
            "away": "At least one of the nodes has not returned.",
        },
    ),
    _failure(
        "node-failed",
        description="A node has failed. The finding gives the cause if it is known.",
        tone="warn",
        per_node=True,
        subcodes=_FAILURE_CAUSES,
        screen="recovery",
    ),
    _failure(
        "node-dead",
        description="A node has been declared dead by its peers, or has announced its stop.",
        tone="bad",
        per_node=True,
        subcodes=_FAILURE_CAUSES,
        screen="recovery",
    ),
    _failure(
        "node-gone-again",
        description="A node has failed again before its previous recovery was complete.",
        tone="bad",
        screen="recovery",
    ),
    _failure(
        "node-removed",
        description="A dead node has been removed from the ring.",
        tone="warn",
        supersedes=(*_ABSENCE, *_DISAGREEMENT, "nodes-agree/node-removed"),
        screen="recovery",
        subcodes={
            "rebuilding": "Other nodes are taking over the node's partitions.",
            "rebuilt": "Other nodes have taken over the node's partitions.",
        },
    ),
    _return(
        "several-failed/all-back",
        description="All the nodes have returned and are catching up.",
    ),
    _return(
        "node-returning",
        description="A node is rejoining the cluster, but some peers don't yet consider it alive.",
        screen="recovery",
        subcodes={
            "answers-again": "A node that was never declared dead is responding again.",
            "rejoining": "A node that was dead or has restarted is rejoining.",
            "merging": "The sides of a split are merging their member lists and their data.",
        },
    ),
    _return(
        "node-back",
        description="A node has rejoined the cluster and is catching up.",
        screen="recovery",
    ),
    Rule(
        "failure-detection",
        failures.check_failures,
        "info",
        "The finding reports how many peers have noticed that a node failed or returned.",
        is_fleeting=True,
        shown="after-subject",
        screen="members",
        subcodes={
            "unnoticed": "No peer suspects the node yet.",
            "suspected-by-some": "Some peers suspect the node.",
            "suspected-by-all": "All peers suspect the node.",
            "dead-for-some": "Some peers have not learned yet that the node is dead.",
            "marked-dead": "Some peers consider a node dead that is running or had returned.",
            "alive-again": "Some peers consider the node alive again.",
            "process-exited": "The node's process has exited again.",
            "seen-by-some": "Some peers have not learned yet that the node has returned.",
        },
    ),
    Rule(
        "node-replaced",
        failures.check_failures,
        "info",
        "A replica has taken over the hash slots of a failed master.",
        shown="after-subject",
        per_node=True,
        screen="recovery",
    ),
    Rule(
        "recovery-progress",
        failures.check_failures,
        "info",
        "The finding describes the current stage of a recovery, or a repair that is due.",
        is_fleeting=True,
        shown="after-subject",
        screen="recovery",
        subcodes={
            "rebuilt": "The replicas of a removed node have been rebuilt.",
            "gossip": "Some nodes have not learned the node's new state yet.",
            "hints-stored": "Other nodes store hints until the node returns.",
            "hints-delivered": "Hints are being delivered to the node.",
            "ring-removal": "Some nodes have not removed the node from their rings yet.",
            "same-ring": "The nodes don't use the same ring yet.",
            "same-members": "The nodes don't have the same member list yet.",
            "transfers": "Partitions are being transferred.",
            "reports": "The recovery can't be confirmed until the nodes report again.",
            "tree-comparison": "The replicas have not compared their Merkle trees yet.",
            "tree-repair": "Anti-entropy is repairing replicas that differ.",
            "election": "No master has been elected yet.",
            "routing": "Some nodes don't route clients to the new master yet.",
            "first-report": "The node's new process has not reported yet.",
            "reconnection": "The other nodes can't reach the running node yet.",
            "response": "The running node has not responded yet.",
            "restart": "The recovery needs a node to be restarted.",
            "resume": "The recovery needs a paused node to be resumed.",
            "heal": "The recovery needs the network to be repaired.",
        },
    ),
    _reported(
        "member-away",
        description="A member is suspect, dead, removed or unresponsive without having left the cluster. This"
        " code also reports a live member that doesn't serve clients, and a specified address "
        "that doesn't respond.",
        screen="recovery",
    ),
    _absence(
        "member-away/cut-off",
        description="A node is running, but can't reach any peer.",
        severity="critical",
    ),
    _absence(
        "member-away/gone",
        description="A node's process has exited, and its peers have not noticed yet.",
    ),
    _absence("member-away/paused", description="A node's process is paused."),
    _absence("member-away/suspect", description="A node is suspected by its peers."),
    _absence(
        "member-away/dead", description="A node has been declared dead, or has announced its stop."
    ),
    _absence("member-away/silent", description="A node doesn't respond to clients."),
    _absence(
        "member-away/removed",
        description="A dead node has been removed from the ring, but has not been forgotten.",
    ),
    Rule(
        "nodes-agree/node-removed",
        agreement.check_membership,
        "info",
        "A dead node has been removed from the ring.",
        supersedes=("member-away/removed",),
        state="DEGRADED",
        tone="warn",
        dashboard="news",
        per_node=True,
        part="cause",
    ),
    Rule(
        "certificate-expired/http-api",
        certificates.check_certificates,
        "critical",
        "The certificate of a masterless node's HTTP API, or of its CA, has expired.",
        supersedes=("node-silent",),
        part="cause",
    ),
    Rule(
        "member-away/http-fails",
        members.check_http_apis,
        "critical",
        "A node is alive according to its peers, but its HTTP API refuses connections, doesn't "
        "respond, or requires TLS that the command doesn't use.",
        supersedes=("node-silent",),
        part="cause",
    ),
    Rule(
        "member-away/http-overloaded",
        members.check_http_apis,
        "critical",
        "A node rejects every request, because it has too many HTTP connections.",
        supersedes=("node-silent",),
        part="cause",
    ),
    Rule(
        "followers/count",
        masters.check_master,
        "info",
        "The finding gives the number of the new master's followers.",
    ),
    # --- Disagreement, and missing reports --------------------------------------------------------
    _reported(
        "views-differ",
        description="The nodes disagree about membership or key ownership, or they have different rooms files"
        " or founders.",
        screen="members",
        blocks_prediction=True,
    ),
    _voter_risk(
        "views-differ/founders-differ",
        description="A node was started with different founders or a different architecture.",
    ),
    Rule(
        "views-differ/rooms-file-missing",
        room_code.check_room_code,
        "warning",
        "A node has no `--rooms` file, although other nodes have one.",
        outlasts_wait=True,
    ),
    Rule(
        "views-differ/rooms-file-differs",
        room_code.check_room_code,
        "warning",
        "A node's `--rooms` file differs from the file that most nodes use.",
        outlasts_wait=True,
    ),
    Rule(
        "views-differ/members-differ",
        agreement.check_membership,
        "warning",
        "The member lists of some nodes differ from those of the majority.",
    ),
    Rule(
        "views-differ/rings-differ",
        agreement.check_rings,
        "warning",
        "The nodes use different rings.",
    ),
    _reported(
        "nobody-reports",
        description="All nodes have stopped reporting, the route to the cluster has failed, or masterless "
        "stays disconnected to protect an application's hash ring.",
        state="NO DATA",
        tone="warn",
        screen="events",
        blocks_prediction=True,
    ),
    Rule(
        "nobody-reports/no-reports",
        startup.check_reports,
        "critical",
        "No node has reported recently.",
        state="NO DATA",
        needs_reports=False,
    ),
    Rule(
        "nobody-reports/none-running",
        startup.check_reports,
        "info",
        "Every node of the demo or the simulation is stopped or paused.",
        supersedes=("nobody-reports/no-reports",),
        state="UNAVAILABLE",
        tone="bad",
    ),
    Rule(
        "nodes-starting/unreported",
        startup.check_reports,
        "info",
        "No node has reported yet, and none is known to be running.",
        supersedes=("nobody-reports/no-reports",),
        state="NO DATA",
        tone="plain",
    ),
    Rule(
        "nodes-starting",
        startup.check_startup,
        "info",
        "The nodes are starting and have not yet formed a complete cluster.",
        supersedes=(*_STARTUP_SYMPTOMS, "client-effect"),
        state="STARTING",
        tone="plain",
        screen="members",
        subcodes={
            "launching": "The processes are starting, and none has reported yet.",
            "searching": "No node has found a peer yet.",
            "joining": "Some nodes have not joined yet.",
            "meeting": "Some nodes don't know every member yet.",
            "settling": "The nodes are setting up their ring and their replicas.",
        },
    ),
    Rule(
        "master-missing/not-elected-yet",
        masters.check_master,
        "info",
        "No node is down, and no master has been observed yet.",
        supersedes=("no-master/not-followed", "client-effect", "few-answered"),
        state="STARTING",
        tone="plain",
    ),
    Rule(
        "views-agreeing",
        agreement.check_membership,
        "info",
        "The finding reports how many nodes have the same view of the membership.",
        supersedes=("views-differ/members-differ",),
        tone="warn",
        screen="members",
    ),
    Rule(
        "news-spreading",
        agreement.check_membership,
        "info",
        "Some nodes have not yet learned about a membership change.",
        is_fleeting=True,
        screen="members",
    ),
    Rule(
        "writes-discarded/earlier",
        masters.check_earlier_discards,
        "critical",
        "A `failover` node has discarded writes to follow a master that lacked them. The nodes "
        "report this until an operator accepts the loss.",
        supersedes=_ROUTINE,
        state="DATA LOSS",
        outlasts_wait=True,
    ),
    Rule(
        "check-skipped",
        None,
        "info",
        "A health check couldn't be performed, so the cluster might have a problem that isn't "
        "reported.",
        state="UNVERIFIED",
        tone="warn",
        shown="always",
    ),
    Rule(
        "check-skipped/writes-unread",
        None,
        "info",
        "The workload of `mix` hasn't read its acknowledged writes back since the latest fault.",
        supersedes=(*_ROUTINE, "node-recovered"),
        state="UNVERIFIED",
        tone="warn",
        shown="always",
    ),
    _effect(
        "few-answered",
        description="A large share of the current client operations failed.",
        state="DEGRADED",
        tone="bad",
        shown="always",
        supersedes=("client-effect",),
        dashboard="long",
    ),
    _effect(
        "client-effect/none-served",
        description="All requests fail through the nodes that were read.",
        state="UNAVAILABLE",
        tone="bad",
        shown="as-effect",
    ),
    _effect(
        "client-effect/writes-fail",
        description="All writes fail. Full disks can still accept deletes.",
        state="UNAVAILABLE",
        tone="bad",
    ),
    _effect(
        "client-effect/some-nodes-fail",
        description="All requests through the listed nodes fail.",
        state="DEGRADED",
        tone="warn",
        shown="as-effect",
    ),
    _effect(
        "client-effect/served",
        description="Reads and writes succeed through every node that was read.",
    ),
    _effect(
        "client-effect/unverified",
        description="Whether requests work depends on a member that wasn't read.",
    ),
    _effect(
        "client-effect/can-time-out",
        description="A faulty link or an undetected failure can make requests time out.",
    ),
    _effect(
        "client-effect/reads-incomplete",
        description="Some partitions might lack their earlier writes.",
    ),
    _effect(
        "client-effect",
        description="Whether clients can read and write. It is reported while requests fail, and "
        "together with a fault or a recovery.",
        state="DEGRADED",
        tone="warn",
        subcodes={
            "some-fail": "Some requests fail.",
            "some-failed": "Some requests failed recently, although the nodes can serve them now.",
            "reads-fail": "Some partitions can't be read, or a key that the running nodes lack "
            "might be on absent members.",
        },
    ),
    Rule(
        "master-queue",
        masters.check_master,
        "info",
        "Many requests are queued on the master.",
        tone="warn",
    ),
    Rule(
        "nodes-answering",
        failures.check_failures,
        "info",
        "The finding reports how many nodes are reachable.",
        supersedes=(*_DISAGREEMENT, "node-silent", *_REPLICA_COUNTS, "client-rates"),
        tone="warn",
        screen="members",
    ),
    # --- A cluster that serves its clients --------------------------------------------------------
    _service("nodes-serve/tolerant", description="Any one node can fail.", dashboard="short"),
    _service(
        "nodes-serve",
        description="The cluster is verified and serves its clients. `nodes` lists its single points of "
        "failure.",
        screen="members",
        subcodes={
            "single-points": "The failure of one of the listed nodes would break something.",
            "operations": "A drain, a transfer or another operation is in progress.",
            "no-service": "The nodes are running, but masterless doesn't know what they serve.",
        },
    ),
    Rule(
        "began-empty",
        None,
        "info",
        "All masters restarted without data, and it is unknown whether they had data before.",
        shown="always",
        dashboard="news",
    ),
    Rule(
        "node-silent",
        members.check_silent_members,
        "info",
        "A node is alive according to its peers, but masterless receives no reports from it.",
        supersedes=(*_ABSENCE, "node-recovered", "false-alarm", "nodes-agree"),
        tone="warn",
        per_node=True,
        subcodes={
            "http-unreachable": "Requests from here to the node's HTTP API fail. The text gives the cause.",
            "reports-late": "The node is connected, but has not reported recently.",
            "unsampled": "A node outside the sample has stopped.",
            "refused-unnoticed": "The node refuses connections, and no peer has noticed yet.",
            "refused": "The node has refused connections for a long time, and its peers still consider it alive.",
            "auth": "The node rejects the credentials.",
            "stopped-answering": "The node has stopped responding to polls.",
            "never-answered": "The node has never responded to a poll.",
            "slow": "The node responds to polls slowly.",
        },
    ),
    Rule(
        "contact-unstable",
        instability.check_stability,
        "info",
        "Masterless nodes keep losing contact. The notice ends after 30 to 90 s of calm.",
        subcodes={
            "crashes": "The listed nodes keep restarting.",
            "pauses": "The processes of the listed nodes keep pausing.",
            "node": "Nearly all missed probes involve one node.",
            "group": "Nearly all missed probes involve one of the listed nodes, which are a minority.",
            "link": "Nearly all missed probes are between two nodes.",
            "network": "No node and no minority explains the missed probes.",
        },
        absorbs=(*_FAILURE, *_DISAGREEMENT, *_ROUTINE, *_PASSING_NEWS),
        state="DEGRADED",
        tone="warn",
        allows_service=True,
        part="cause",
        screen="members",
        shown="always",
        dashboard="short",
        explains_suspicions=True,
    ),
    Rule(
        "node-slow",
        slow_nodes.check_slow_nodes,
        "info",
        "A masterless node's delay is at least 50 ms, and four times that of its peers.",
        subcodes={
            "process": "The node's timers are late.",
            "disk": "The node's commits are slow.",
            "link": "The node's pings to all its peers are slow.",
        },
        state="DEGRADED",
        tone="warn",
        screen="node",
        shown="always",
    ),
    Rule(
        "node-slow/commits",
        slow_nodes.check_slow_commits,
        "info",
        "The commits of the listed nodes take at least 250 ms, although no node stands out.",
        state="DEGRADED",
        tone="warn",
        allows_service=True,
        shown="always",
    ),
    Rule(
        "node-silent/member-slow",
        None,
        "info",
        "A node of an external system responds much more slowly than its peers.",
        state="DEGRADED",
        tone="warn",
        shown="always",
    ),
    _not_polled("node-silent/booting", description="The node isn't polled until it has started."),
    _not_polled("node-silent/out-of-reach", description="The node can't be reached from here."),
    _not_polled(
        "node-silent/large-cluster", description="The cluster is too large to poll every node."
    ),
    _not_polled("node-silent/not-polled", description="The node's address was not specified."),
    Rule(
        "unstable",
        instability.check_repeated_failures,
        "info",
        "The cluster is serving, but it has failed repeatedly.",
        subcodes={"failures": "A node has failed at least three times in five minutes."},
        state="DEGRADED",
        tone="warn",
        shown="always",
    ),
    Rule(
        "unstable/elections",
        instability.check_repeated_elections,
        "info",
        "The leader of a quorum, range or queue has changed at least four times in five minutes.",
        state="DEGRADED",
        tone="warn",
        shown="always",
    ),
    Rule(
        "unstable/restarts",
        instability.check_repeated_restarts,
        "info",
        "The peers of a masterless node have seen it restart at least three times in five minutes. "
        "The notice ends five minutes after the last restart, or when the node leaves.",
        shown="always",
        dashboard="news",
        is_expected=lambda _: True,
    ),
    Rule(
        "returned-empty",
        members.check_empty_returns,
        "info",
        "A masterless node restarted with an empty data directory within the last hour.",
        shown="always",
        dashboard="news",
    ),
    Rule(
        "timers-held",
        holds.check_holds,
        "info",
        "A demo holds some of the nodes' timers until its user continues.",
        shown="always",
        allows_service=True,
    ),
    Rule(
        "replicas-unchecked",
        agreement.check_comparisons,
        "info",
        "A node has returned, and anti-entropy hasn't confirmed its replicas yet.",
        supersedes=("node-recovered",),
        state="RECOVERING",
    ),
    Rule(
        "requests-failed",
        request_errors.check_failure_reason,
        "info",
        "The cluster failed valid requests in the last ten seconds. `cause` has the leading error.",
        screen="messages",
        shown="if-alone",
    ),
    Rule(
        "requests-invalid",
        request_errors.check_invalid_requests,
        "info",
        "The listed nodes rejected invalid requests in the last ten seconds. `cause` has the error.",
        screen="messages",
        shown="always",
        dashboard="news",
        shows_only_first=True,
    ),
    Rule(
        "node-recovered",
        failures.check_failures,
        "info",
        "A node has rejoined the cluster, and its recovery is complete.",
        supersedes=("master-agreed",),
        dashboard="news",
        screen="recovery",
        subcodes={
            "audited": "The workload has since read back its acknowledged writes.",
            "unaudited": "No audit has confirmed the acknowledged writes yet.",
        },
    ),
    Rule(
        "node-gone-again/interrupted",
        failures.check_failures,
        "info",
        "The second failure has ended the first incident.",
    ),
    Rule(
        "false-alarm",
        failures.check_failures,
        "info",
        "A node was suspected, but it responded before it was declared dead.",
        supersedes=("master-agreed",),
        dashboard="news",
        screen="recovery",
        subcodes={
            "refuted": "The node refuted the suspicion.",
            "unnoticed": "No peer noticed the interruption.",
        },
    ),
    Rule(
        "nodes-agree/node-left",
        agreement.check_membership,
        "info",
        "A node has left the cluster recently.",
        dashboard="news",
    ),
    Rule(
        "nodes-agree/node-started",
        agreement.check_membership,
        "info",
        "A node has joined or restarted recently.",
        dashboard="news",
    ),
    Rule(
        "nodes-agree",
        agreement.check_membership,
        "info",
        "All live nodes agree on the membership.",
        shown="if-alone",
        screen="members",
    ),
    Rule(
        "lone-node",
        agreement.check_membership,
        "info",
        "A node doesn't know any other node.",
        subcodes={
            "unconnected": "It is unknown whether the node ever had peers.",
            "was-connected": "The node had a peer recently.",
        },
    ),
    Rule(
        "master-agreed",
        masters.check_master,
        "info",
        "The finding reports how many nodes follow the same master.",
        screen="members",
        subcodes={
            "all": "All live nodes agree on the master.",
            "some": "Only some live nodes agree on the master.",
        },
    ),
    # --- Notices that only adapters report --------------------------------------------------------
    Rule(
        "leader-changed",
        None,
        "info",
        "An etcd cluster has recently elected a leader.",
        screen="members",
    ),
    _advice(
        "address-differs",
        description="A member responds at another address than the one at which its peers fail to reach it.",
    ),
    Rule(
        "not-started",
        None,
        "info",
        "An etcd member was added to the cluster but has not started, or a Cassandra node failed "
        "to join.",
    ),
    _advice("versions-differ", description="The members run different software versions."),
    _advice(
        "version-untested",
        description="A member runs a newer minor version than masterless was tested with.",
    ),
    Rule(
        "slots-moving",
        None,
        "info",
        "Redis hash slots are migrating from one master to another, or a Cassandra node is "
        "joining.",
        screen="ring",
    ),
    Rule(
        "not-connected",
        None,
        "info",
        "Another Erlang node runs on the same host, but no inspected node is connected to it, or "
        "connected nodes have separate Mnesia schemas.",
    ),
    Rule(
        "was-connected",
        None,
        "info",
        "An Erlang node has recently disconnected. It might have been a temporary node, such as a"
        " remote shell.",
    ),
    Rule(
        "out-of-reach",
        None,
        "info",
        "masterless can't connect to a node, although its peers consider it alive, or it is "
        "waiting for an Erlang node to boot.",
    ),
    _advice(
        "quota-used",
        description="An etcd database uses most of its quota, a Redis master has large client buffers, "
        "or a RabbitMQ queue, virtual host or user has reached its limit.",
    ),
    _advice(
        "quota-used/rabbitmq-queue-full",
        description="A RabbitMQ queue is full or nearly full, so the verdict omits the publishers.",
        dashboard="news",
    ),
    _advice("owns-nothing", description="A CouchDB member owns no shards."),
    _advice(
        "uneven-ownership",
        description="One Cassandra node owns at least 1.5 times as much of a keyspace as another node in its "
        "data centre.",
    ),
    _advice(
        "route-needed",
        description="Some members can be read only through a [route](../inspect/routes.md). The text shows "
        "the option.",
    ),
    _advice(
        "pod-terminating",
        description="A Kubernetes pod is being deleted. `--without` counts it as stopped, and `--wait` waits.",
    ),
    _advice(
        "pod-pending",
        description="A Kubernetes pod that matches the selector has not started. `--wait` waits for it.",
    ),
    _advice(
        "route-uncertain",
        description="A connection failed, and the route instead of the node might be the cause.",
    ),
    _advice(
        "setup-incomplete",
        description="A CouchDB cluster lacks a system database, or its nodes don't accept each other's "
        "sessions.",
    ),
    # --- Rooms, replicas and details --------------------------------------------------------------
    Rule(
        "application-stopped/room-lacks-majority",
        room_code.check_room_code,
        "warning",
        "Some rooms without `merge` reject calls, because most of their replicas are unavailable.",
        supersedes=("rooms-well", "rooms-waiting", *_ROUTINE),
    ),
    _room_outage(
        "rooms-given-up",
        description="Some rooms are stopped, because they crashed repeatedly or have diverged.",
        screen="rooms",
    ),
    Rule(
        "rooms-run-twice/split",
        check_room_service,
        "info",
        "The rooms run on both sides of a split.",
        tone="warn",
        dashboard="background",
    ),
    _room_outage(
        "rooms-run-twice",
        description="Some rooms run on two nodes at once, usually during a network split.",
        screen="rooms",
        is_expected=lambda assessment: is_merging_after_heal(assessment.view, assessment.now),
        subcodes={
            "one": "One room runs twice, although the network isn't split.",
            "several": "Several rooms run twice, although the network isn't split.",
        },
    ),
    _room_outage(
        "rooms-waiting/overdue",
        description="The rooms have been down for longer than a recovery takes.",
    ),
    Rule(
        "rooms-waiting",
        check_room_service,
        "info",
        "Some rooms are down and have not restarted yet.",
        tone="warn",
        allows_service=True,
        screen="rooms",
        dashboard="background",
    ),
    Rule(
        "split-service/partial-reads",
        splits.check_split,
        "info",
        "The listed nodes accept writes, but can't read the earlier data of some partitions.",
        shown="always",
    ),
    Rule(
        "client-answers",
        clients.check_client_effect,
        "info",
        "The finding gives the share of the current client operations that failed.",
    ),
    Rule(
        "partitions-copying/returning",
        replicas.check_returning_data,
        "info",
        "Nodes have returned with the data of partitions that started empty, and the owners are "
        "copying it.",
        supersedes=_REPLICA_COUNTS,
        state="RECOVERING",
        tone="warn",
        shown="always",
    ),
    Rule(
        "partitions-copying",
        replicas.check_transfers,
        "info",
        "Partition transfers are running or have been cancelled.",
        is_fleeting=True,
        tone="warn",
        allows_service=True,
        dashboard="news",
        screen="ring",
        subcodes={
            "running": "The transfers are running.",
            "cancelled": "An operator has cancelled some transfers.",
        },
    ),
    Rule(
        "replica-recovering",
        replication.check_replica_states,
        "info",
        "A replica of an external system is catching up, is waiting for a sync or is an unsynchronized mirror, and doesn't count as a copy yet.",
        subcodes={"replica-idle": "Nothing is known to be copying the missing data."},
        supersedes=("replicas-available",),
        state="RECOVERING",
        tone="warn",
        allows_service=True,
        shown="always",
    ),
    Rule(
        "replicas-reduced/one-missing",
        replicas.check_replicas,
        "info",
        "Some partitions lack one replica.",
        tone="warn",
        allows_service=True,
        dashboard="short",
    ),
    Rule(
        "replicas-reduced/owner-removed",
        replicas.check_replicas,
        "info",
        "Failed nodes were removed from the ring, and too few nodes remain to rebuild their replicas.",
        tone="warn",
        allows_service=True,
        shown="always",
        dashboard="short",
    ),
    Rule(
        "replicas-reduced/hint-backlog",
        replicas.check_replicas,
        "info",
        "Every replica is up, but some have a lasting backlog of hints.",
        is_fleeting=True,
        tone="warn",
        allows_service=True,
        dashboard="short",
    ),
    Rule(
        "replicas-reduced",
        replicas.check_replicas,
        "info",
        "Some keys have fewer reachable replicas than the replication factor, or the factor "
        "exceeds the number of nodes.",
        tone="bad",
        dashboard="short",
        screen="ring",
        subcodes={
            "several-missing": "Some partitions lack more than one replica.",
            "none-left": "Some partitions have no reachable replica.",
            "only-copy-lost": "A worker of a `primary` cluster is down, and no other node has its keys.",
        },
    ),
    Rule(
        "replicas-reduced/divided",
        replicas.check_replicas,
        "info",
        "A split divides the replicas of some partitions.",
        tone="bad",
        is_fleeting=True,
    ),
    Rule(
        "unstable/earlier",
        instability.check_earlier_instability,
        "info",
        "Masterless nodes kept losing contact until at most five minutes ago.",
        shown="always",
        dashboard="news",
    ),
    Rule(
        "hints-waiting",
        failures.check_failures,
        "info",
        "Fallback nodes store hints that have not been delivered yet.",
        screen="recovery",
    ),
    Rule(
        "rooms-recovering",
        check_room_service,
        "info",
        "The rooms of a failed node are restarting on other nodes.",
        tone="warn",
        allows_service=True,
        shown="always",
        screen="rooms",
        subcodes={
            "none-running": "None of the rooms has restarted yet.",
            "some-running": "Some of the rooms have restarted.",
        },
        dashboard="background",
    ),
    Rule(
        "rooms-recovered",
        check_room_service,
        "info",
        "The rooms of a failed node have restarted on other nodes.",
        dashboard="omitted",
        shown="always",
        screen="rooms",
    ),
    Rule(
        "rooms-well",
        check_room_service,
        "info",
        "All rooms are running.",
        dashboard="omitted",
        screen="rooms",
    ),
    Rule(
        "replicas-available/unrepaired",
        replicas.check_replicas,
        "info",
        "Every replica is up, but those on the listed nodes may lack writes until they are repaired.",
        shown="always",
        dashboard="news",
        qualifies_service=True,
    ),
    Rule(
        "cluster-empty",
        replicas.check_empty_cluster,
        "info",
        "Every member is running, and none stores a key. That is normal for a new cluster.",
        shown="always",
        dashboard="omitted",
    ),
    Rule(
        "replicas-available",
        replicas.check_replicas,
        "info",
        "Every key that the running nodes know is available. The finding gives the number of replicas.",
        dashboard="short",
        screen="ring",
        subcodes={
            "one-owner": "Each key is stored on only one node.",
            "no-replica": "The listed masters have no replica.",
        },
    ),
    Rule(
        "replica-layout",
        replicas.check_replicas,
        "info",
        "The finding describes where an architecture with a master stores its data.",
        dashboard="short",
        screen="ring",
        subcodes={
            "single": "The master stores all data.",
            "primary": "Each key is stored on one worker.",
            "failover": "Every node stores all data, and replication is asynchronous.",
            "majority": "Every node stores all data, and a majority must confirm each write.",
        },
    ),
    Rule(
        "no-arbiter",
        splits.check_split,
        "info",
        "The network is split, and the architecture has no master that would choose a side.",
        dashboard="omitted",
    ),
    Rule(
        "client-rates",
        requests.check_request_rate,
        "info",
        "The finding reports the rate of saved writes or served requests.",
        dashboard="omitted",
        part="rates",
    ),
    Rule(
        "facts-missed",
        startup.check_missed_facts,
        "info",
        "The dashboard missed some of the events that the nodes reported.",
        needs_reports=False,
        screen="events",
    ),
    Rule(
        "no-failure-margin",
        None,
        "info",
        "The failure of any one of the listed nodes would make something fail.",
        screen="ring",
        is_fleeting=True,
    ),
    _advice(
        "shared-host",
        description="The nodes span several hosts, but the failure of one host would make something fail.",
        screen="ring",
    ),
    Rule(
        "caveat",
        replication.check_caveats,
        "info",
        "The configuration has a risk, but nothing has failed.",
        shown="if-alone",
        subcodes={
            "no-persistence": "The listed nodes keep some data only in memory, so `--without` rejects their stop.",
            "certificate-expiring": "A certificate of the listed nodes expires soon.",
        },
    ),
    Rule(
        "tables-differ",
        agreement.check_rings,
        "info",
        "Some nodes have a different table of hash slots than the other nodes.",
        shown="always",
        screen="ring",
    ),
    Rule(
        "remedy",
        splits.check_split_remedies,
        "info",
        "The finding suggests a step that an operator can take.",
        shown="always",
        subcodes={
            "join-nodes": "The step reconnects the sides of a split.",
            "join-data": "The step merges databases that have diverged.",
        },
        repeats_step_of="data-diverges",
    ),
    Rule(
        "node-draining",
        members.check_drains,
        "info",
        "A node is moving its partitions to other nodes.",
        shown="always",
        screen="ring",
        dashboard="news",
        subcodes={
            "drained": "The drain has finished, and the node is still running.",
            "leaving": "The node leaves the cluster afterwards.",
            "staying": "The node stays in the cluster afterwards.",
        },
    ),
    Rule(
        "clock-skew",
        members.check_clocks,
        "info",
        "The clock of a node, or of the computer that runs the command, differs from the other "
        "clocks. The offset exceeds 1.5 s, and no late message explains it.",
        shown="always",
        subcodes={
            "local": "The clock of the computer that runs the command differs.",
            "node": "The clock of the listed node differs.",
        },
    ),
    Rule(
        "accusations",
        agreement.check_suspicions,
        "info",
        "The finding lists which nodes suspect other nodes or consider them dead.",
        is_fleeting=True,
        shown="always",
        per_node=True,
        screen="members",
    ),
    Rule(
        "still-gone",
        None,
        "info",
        "Nodes that failed earlier are still down.",
        screen="recovery",
        per_node=True,
    ),
)
UNKNOWN: Final = _reported("", description="A code in a recording of a later release.")

_BY_NAME: Final = {rule.name: rule for rule in RULES}
RANKS: Final = {rule.name: rank for rank, rule in enumerate((*RULES, UNKNOWN))}
"""The position of each row, by its name."""


def rule_for(code: str, subcode: str = "") -> Rule:
    """Return the row of a subcode or, if it has none, the row of its code."""
    return _BY_NAME.get(f"{code}/{subcode}") or _BY_NAME.get(code, UNKNOWN)


def rank_of(code: str, subcode: str) -> int:
    """Return the position of a problem. Every output leads with the lowest one."""
    return RANKS[rule_for(code, subcode).name]


def ranked(findings: Iterable[Finding]) -> tuple[Finding, ...]:
    """Return the alarms, the worst first, and then the notices in their given order."""
    return tuple(
        sorted(findings, key=lambda f: rank_of(f.code, f.subcode) if f.alarm else len(RANKS))
    )
