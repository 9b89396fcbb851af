"""The diagnoses that the Cassandra adapter reports, and the effect of each on clients."""

from __future__ import annotations

from typing import Final

from cluster.observe.polling.diagnoses import Diagnosis, DiagnosisTable, Section

_CASSANDRA: Final = Section(
    "Cassandra",
    (
        Diagnosis(
            "queries-refused",
            ("no-quorum", "no-local-quorum"),
            "affected",
            "Some token ranges have too few live replicas for QUORUM, or for LOCAL_QUORUM.",
        ),
        Diagnosis(
            "queries-refused",
            ("too-few-nodes",),
            "affected",
            "A replication factor exceeds the number of nodes.",
        ),
        Diagnosis(
            "queries-refused",
            ("node-error",),
            "affected",
            "A node returns an error for a login or a query of its system tables.",
        ),
        Diagnosis(
            "replicas-reduced",
            ("too-few-nodes",),
            "none",
            "A replication factor exceeds the number of nodes.",
        ),
        Diagnosis(
            "no-failure-margin",
            ("login-replicas",),
            "none",
            "`system_auth` has so few replicas that logins fail if one node stops.",
        ),
        Diagnosis(
            "copies-missing", ("dead-owner",), "at-risk", "A node is down and still owns tokens."
        ),
        Diagnosis(
            "copies-missing",
            ("gossip-disabled", "ring-not-joined"),
            "at-risk",
            "A node accepts clients, but its peers don't use its replicas.",
        ),
        Diagnosis(
            "copies-missing",
            ("hints-pile-up",),
            "at-risk",
            "A node has old or many hint files for one target.",
        ),
        Diagnosis(
            "copies-missing",
            ("hint-window-passed",),
            "at-risk",
            "A node has been down for longer than `max_hint_window`.",
        ),
        Diagnosis("copies-missing", ("handoff-disabled",), "at-risk", "A node stores no hints."),
        Diagnosis("hints-waiting", ("handoff-disabled",), "none", "A node stores no hints."),
        Diagnosis(
            "links-missing",
            ("link-broken",),
            "affected",
            "Two nodes consider each other up, but their messages wait in a send queue.",
        ),
        Diagnosis(
            "links-missing",
            ("up-down-differ",),
            "affected",
            "Some nodes consider a running node down.",
        ),
        Diagnosis(
            "answers-slow",
            ("messages-dropped",),
            "affected",
            "A node drops expired messages from its peers.",
        ),
        Diagnosis(
            "unconnected",
            ("separate-cluster",),
            "affected",
            "A specified node belongs to another cluster.",
        ),
        Diagnosis(
            "member-away",
            ("client-port-closed",),
            "affected",
            "A node refuses clients, but its peers don't consider it down.",
            trait="client-only",
        ),
        Diagnosis(
            "owners-disagree",
            ("token-maps-differ",),
            "affected",
            "The nodes have different tokens for a member.",
        ),
        Diagnosis(
            "views-differ",
            ("schema-differs",),
            "affected",
            "Live nodes have different schema versions.",
        ),
        Diagnosis(
            "recovery-progress",
            ("repair-due",),
            "none",
            "A node needs a repair, because hints didn't cover its absence, or because it has become "
            "a replica of a keyspace.",
        ),
        Diagnosis(
            "out-of-reach", ("joining",), "none", "A node is joining, and accepts no clients yet."
        ),
        Diagnosis(
            "slots-moving", ("joining",), "none", "A node is joining, and accepts no clients yet."
        ),
        Diagnosis("move-stuck", ("join-stuck",), "affected", "The join of a node has stalled."),
        Diagnosis("move-stuck", ("stream-stuck",), "affected", "A stream makes no progress."),
        Diagnosis(
            "move-stuck",
            ("decommission-stuck",),
            "affected",
            "A node is still leaving, and its last stream failed.",
        ),
        Diagnosis("not-started", ("join-failed",), "none", "The join of a node has failed."),
        Diagnosis(
            "uneven-ownership",
            ("tokens",),
            "none",
            "One node owns much more of a keyspace than another node in its data centre.",
        ),
        Diagnosis(
            "owners-disagree",
            ("snitches-differ",),
            "affected",
            "Only some nodes use `SimpleSnitch`, so the nodes choose different replicas.",
        ),
        Diagnosis(
            "setup-incomplete",
            ("settings-differ",),
            "none",
            "The authenticator, the authorizer, or the snitch within a data centre differs between nodes.",
        ),
        Diagnosis(
            "address-differs",
            ("address-shared",),
            "none",
            "Several running nodes announce the same address to clients.",
        ),
        Diagnosis(
            "address-differs",
            ("address-local",),
            "none",
            "A node announces a loopback address to clients, although other nodes announce network addresses.",
        ),
        Diagnosis(
            "unstable",
            ("drops-recur",),
            "none",
            "A node has dropped expired messages in at least three episodes, and might continue.",
        ),
        Diagnosis(
            "unstable",
            ("drops-earlier",),
            "none",
            "A node that started within the last hour had dropped at least 100 messages before the first poll.",
        ),
    ),
)
DIAGNOSES: Final = DiagnosisTable(_CASSANDRA)
