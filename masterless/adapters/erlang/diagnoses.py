"""The diagnoses that the Erlang adapter reports, and the effect of each on clients."""

from __future__ import annotations

from typing import Final

from cluster.observe.polling.diagnoses import Diagnosis, DiagnosisTable, Section

_ERLANG: Final = Section(
    "Erlang and Elixir",
    (
        Diagnosis("member-away", ("node-down",), "affected", "A node is down."),
        Diagnosis("member-away", ("node-stuck",), "affected", "A node is paused or hung."),
        Diagnosis(
            "member-away",
            ("node-unreachable", "connection-lost"),
            "affected",
            "A node can't be reached, or can no longer be reached.",
        ),
        Diagnosis(
            "member-away",
            ("node-full",),
            "affected",
            "A node accepts no new connections, probably because of its process or port limit.",
        ),
        Diagnosis(
            "member-away",
            ("horde-member-absent",),
            "at-risk",
            "No node is connected to a Horde member.",
        ),
        Diagnosis(
            "out-of-reach",
            ("reachable-by-peers",),
            "none",
            "A node can't be reached from here, but its peers are connected to it.",
        ),
        Diagnosis(
            "out-of-reach",
            ("booting",),
            "none",
            "A node has just started, and isn't inspected yet.",
        ),
        Diagnosis(
            "nobody-reports",
            ("booting",),
            "affected",
            "A node has just started, and isn't inspected yet.",
        ),
        Diagnosis(
            "nobody-reports",
            ("joined-hash-ring",),
            "affected",
            "masterless stays disconnected, because a hash ring has added it as an owner.",
        ),
        Diagnosis("was-connected", ("former-peer",), "none", "A node has disconnected recently."),
        Diagnosis(
            "was-connected",
            ("reconnected",),
            "none",
            "Two running nodes lost their connection in the last 5 minutes, before the first poll.",
        ),
        Diagnosis(
            "not-connected",
            ("only-in-epmd",),
            "none",
            "A node is registered with epmd, but no member is connected to it.",
        ),
        Diagnosis(
            "links-missing",
            ("pair-not-connected",),
            "affected",
            "Two nodes are not connected to each other.",
        ),
        Diagnosis(
            "links-missing", ("node-isolated",), "affected", "A node is connected to no other node."
        ),
        Diagnosis(
            "links-missing",
            ("connections-unstable",),
            "affected",
            "A connection between running nodes has dropped briefly three times in 5 minutes.",
        ),
        Diagnosis(
            "links-missing", ("cookie-differs",), "affected", "The nodes have different cookies."
        ),
        Diagnosis(
            "links-missing",
            ("protocols-differ",),
            "affected",
            "The nodes use different distribution protocols.",
        ),
        Diagnosis(
            "links-missing",
            ("name-kinds-differ",),
            "affected",
            "Some nodes use short names, and others use long names.",
        ),
        Diagnosis(
            "links-missing",
            ("host-not-qualified",),
            "affected",
            "The host in a long node name is not fully qualified.",
        ),
        Diagnosis(
            "views-differ",
            ("ticks-too-rare",),
            "affected",
            "`net_ticktime` differs so much that a member drops its idle connections.",
        ),
        Diagnosis(
            "views-differ",
            ("tick-times-differ", "overlap-prevention-differs"),
            "none",
            "`net_ticktime` or `prevent_overlapping_partitions` differs between nodes.",
        ),
        Diagnosis(
            "space-short",
            ("atoms-near-limit", "processes-near-limit", "ports-near-limit", "files-near-limit"),
            "affected",
            "A node has nearly exhausted this resource.",
        ),
        Diagnosis(
            "application-stopped",
            ("stopped-on-some-nodes", "stopped-everywhere"),
            "affected",
            "An application has stopped.",
        ),
        Diagnosis(
            "application-stopped",
            ("application-missing",),
            "affected",
            "A node doesn't run an application that its peers run.",
        ),
        Diagnosis(
            "application-stopped",
            ("application-starting",),
            "affected",
            "An application has not finished starting.",
        ),
        Diagnosis(
            "application-stopped",
            ("horde-not-running",),
            "affected",
            "A Horde member is not running on a node where the other members expect it.",
        ),
        Diagnosis(
            "application-stopped",
            ("shared-service-stopped",),
            "affected",
            "A `pg` scope, Horde instance, PubSub, tracker or ring has disappeared from a node, but its peers still run it. Only a dashboard or `--watch` can report this.",
        ),
        Diagnosis(
            "messages-wait",
            ("mailbox-stuck",),
            "affected",
            "A process has queued messages, and handles none.",
        ),
        Diagnosis(
            "messages-wait",
            ("mailbox-slow",),
            "affected",
            "A process has so many queued messages that calls can time out.",
        ),
        Diagnosis(
            "messages-wait",
            ("mailbox-growing", "mailbox-not-shrinking"),
            "affected",
            "A process has a long queue, which is growing or not shrinking.",
        ),
        Diagnosis(
            "messages-wait", ("deadlock",), "affected", "Processes wait for each other's replies."
        ),
        Diagnosis(
            "messages-wait",
            ("server-hung", "supervisor-hung"),
            "affected",
            "A server or a supervisor doesn't respond to calls.",
        ),
        Diagnosis(
            "messages-wait",
            ("calls-postponed",),
            "affected",
            "A process has left calls unanswered for a long time.",
        ),
        Diagnosis(
            "writes-refused",
            ("global-lock-held", "application-lock-held"),
            "affected",
            "A `global` lock is held for a long time, by `global` itself or by an application.",
        ),
        Diagnosis(
            "owners-disagree",
            ("name-runs-twice",),
            "affected",
            "A name that should be unique runs on several nodes.",
        ),
        Diagnosis(
            "owners-disagree",
            ("rings-differ",),
            "affected",
            "The hash rings of the nodes route some keys differently.",
        ),
        Diagnosis(
            "queries-refused",
            ("horde-no-quorum",),
            "affected",
            "A Horde supervisor has no quorum, and can't start processes.",
        ),
        Diagnosis(
            "queries-refused",
            ("ring-owner-absent", "ring-owner-hidden"),
            "affected",
            "A hash ring routes keys to an absent node, or to a hidden node.",
        ),
        Diagnosis(
            "queries-refused",
            ("ring-owner-inspector",),
            "affected",
            "A hash ring routes keys to another masterless command.",
        ),
        Diagnosis(
            "views-differ",
            ("horde-members-differ",),
            "affected",
            "The members of a Horde supervisor or registry differ between nodes.",
        ),
        Diagnosis(
            "views-differ",
            ("pubsub-pools-differ", "tracker-pools-differ"),
            "affected",
            "The `pool_size` of Phoenix.PubSub or Phoenix.Tracker differs between nodes.",
        ),
        Diagnosis(
            "views-differ",
            ("pubsub-members-differ",),
            "affected",
            "Broadcasts miss some connected nodes, because their `pg` scope is out of sync.",
        ),
        Diagnosis(
            "views-differ",
            ("presences-differ",),
            "affected",
            "A node keeps an outdated list of presences.",
        ),
    ),
)
_MNESIA: Final = Section(
    "Mnesia",
    (
        Diagnosis(
            "data-diverges",
            ("mnesia-split", "mnesia-split-disconnected"),
            "affected",
            "Mnesia is split, and the sides diverge.",
        ),
        Diagnosis(
            "data-diverges",
            ("mnesia-split-only-copy", "mnesia-split-only-copy-disconnected"),
            "affected",
            "Mnesia is split, and restarting the wrong side would lose a table that is only "
            "in memory.",
        ),
        Diagnosis(
            "data-diverges",
            ("mnesia-split-needs-dump", "mnesia-split-needs-dump-disconnected"),
            "affected",
            "Mnesia is split, and every side has a table that is only in its memory.",
        ),
        Diagnosis(
            "not-connected",
            ("mnesia-never-joined",),
            "none",
            "Connected nodes have separate schemas.",
        ),
        Diagnosis(
            "queries-refused",
            ("mnesia-stopped", "mnesia-stopped-everywhere"),
            "affected",
            "Mnesia has stopped on some nodes, or on all nodes.",
        ),
        Diagnosis(
            "queries-refused",
            ("mnesia-stopped-without-schema",),
            "affected",
            "Mnesia has stopped on a node that stored nothing on disk.",
        ),
        Diagnosis(
            "queries-refused",
            ("tables-loading",),
            "affected",
            "Mnesia has not loaded a copy of some tables yet.",
        ),
        Diagnosis(
            "queries-refused",
            (
                "newest-copy-down",
                "newest-copy-stopped",
                "newest-copy-stuck",
                "newest-copy-down-or-stopped",
            ),
            "affected",
            "Tables wait for the node with the newest copy, which is down, has stopped Mnesia, or "
            "is hung.",
        ),
        Diagnosis(
            "queries-refused",
            ("only-copy-stuck", "only-copy-lost"),
            "affected",
            "The only copy of a table is in the memory of a hung node, or was lost with its node.",
        ),
        Diagnosis(
            "queries-refused",
            ("waits-for-stuck-node", "waits-for-only-copy"),
            "affected",
            "Transactions wait for a hung node. With `waits-for-only-copy`, it has the only copy "
            "of a table in memory.",
        ),
        Diagnosis(
            "queries-refused",
            ("table-on-other-side",),
            "affected",
            "All copies of a table are on another side of a split.",
        ),
        Diagnosis(
            "queries-refused",
            ("lock-held",),
            "affected",
            "A transaction holds a lock that others are waiting for.",
        ),
        Diagnosis(
            "writes-refused",
            ("waits-for-stuck-node", "waits-for-only-copy"),
            "affected",
            "Transactions wait for a hung node. With `waits-for-only-copy`, it has the only copy "
            "of a table in memory.",
        ),
        Diagnosis(
            "writes-refused",
            ("no-table-majority",),
            "affected",
            "A table that requires a majority has too few reachable copies.",
        ),
        Diagnosis(
            "copies-missing",
            ("copy-holder-dead", "copy-holder-stopped", "copy-holder-stuck"),
            "affected",
            "A node with a copy of some tables is dead, has stopped Mnesia, or is hung.",
        ),
    ),
    note="The suffix `-disconnected` means that the nodes of a split Mnesia are still "
    "not connected.",
)
_RABBITMQ: Final = Section(
    "RabbitMQ",
    (
        Diagnosis(
            "member-away", ("rabbitmq-node-down",), "affected", "A broker is down or unreachable."
        ),
        Diagnosis(
            "member-away", ("rabbitmq-node-stuck",), "affected", "A broker is paused or hung."
        ),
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
            "views-differ",
            ("rabbitmq-partition-handling-differs",),
            "none",
            "`cluster_partition_handling` differs between brokers that use Mnesia.",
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
    ),
)
DIAGNOSES: Final = DiagnosisTable(_ERLANG, _MNESIA, _RABBITMQ)
