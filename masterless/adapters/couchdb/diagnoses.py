"""The diagnoses that the CouchDB adapter reports, and the effect of each on clients."""

from __future__ import annotations

from typing import Final

from cluster.observe.polling.diagnoses import Diagnosis, DiagnosisTable, Section

_COUCHDB: Final = Section(
    "CouchDB",
    (
        Diagnosis(
            "queries-refused", ("no-live-copy",), "affected", "Some shards have no available copy."
        ),
        Diagnosis(
            "writes-refused",
            ("no-writable-copy",),
            "affected",
            "Every available copy of a shard has failed a write or can't be read.",
        ),
        Diagnosis(
            "too-few-owners",
            ("below-quorum",),
            "at-risk",
            "Some shards have fewer available copies than a quorum.",
        ),
        Diagnosis(
            "copies-missing",
            ("copies-down",),
            "at-risk",
            "Some shards lack a copy, but have a quorum.",
        ),
        Diagnosis(
            "copies-missing",
            ("catching-up",),
            "at-risk",
            "A copy lacks updates, and is catching up.",
            trait="recovering",
        ),
        Diagnosis(
            "copies-missing",
            ("copies-behind",),
            "at-risk",
            "A copy lacks updates, and isn't catching up.",
        ),
        Diagnosis(
            "copies-missing",
            ("removed-owner",),
            "at-risk",
            "A node was removed from `_nodes`, but not from the shard maps.",
        ),
        Diagnosis(
            "copies-missing",
            ("copy-unreadable",),
            "affected",
            "A node can't read its copy of a shard.",
        ),
        Diagnosis(
            "out-of-reach", ("copies-sampled",), "none", "Only a sample of the copies was compared."
        ),
        Diagnosis(
            "space-short",
            ("write-failed",),
            "affected",
            "A shard file ends in the middle of a write, as it does on a full disk.",
        ),
        Diagnosis(
            "member-away",
            ("maintenance-mode",),
            "at-risk",
            "A node is in maintenance mode, so its copies serve no requests.",
        ),
        Diagnosis(
            "member-away",
            ("not-in-service",),
            "at-risk",
            "A node's `/_up` endpoint reports that it isn't in service.",
        ),
        Diagnosis(
            "member-away",
            ("idle-member-down",),
            "at-risk",
            "A member without shards is down, so new databases can lack a copy.",
        ),
        Diagnosis("member-away", ("member-errors",), "affected", "A node responds with errors."),
        Diagnosis(
            "answers-slow",
            ("logins-hang",),
            "affected",
            "Logins wait for the nodes that store `_users`.",
        ),
        Diagnosis(
            "links-missing",
            ("not-connected",),
            "at-risk",
            "Running nodes are not connected, so writes skip some copies.",
            trait="split",
        ),
        Diagnosis(
            "views-differ",
            ("not-a-member",),
            "at-risk",
            "A specified node is not listed in `_nodes`.",
        ),
        Diagnosis(
            "views-differ", ("member-lists",), "affected", "The nodes have different member lists."
        ),
        Diagnosis("owns-nothing", ("idle-member",), "none", "A member owns no shards."),
        Diagnosis(
            "owns-nothing",
            ("no-databases",),
            "none",
            "The cluster has no databases.",
            trait="empty",
        ),
        Diagnosis(
            "owners-disagree",
            ("maps-differ",),
            "affected",
            "The nodes have different shard maps for a database.",
        ),
        Diagnosis(
            "owners-disagree",
            ("map-invalid",),
            "affected",
            "`by_node` and `by_range` in a shard map don't match.",
        ),
        Diagnosis(
            "data-lost",
            ("map-conflict",),
            "affected",
            "A conflict in a shard map can hide documents.",
        ),
        Diagnosis(
            "data-diverges",
            ("created-twice",),
            "affected",
            "A database was created a second time, so some writes will be hidden.",
        ),
        Diagnosis(
            "data-diverges",
            ("same-name",),
            "at-risk",
            "A node outside the cluster has its own database with the name of one in the cluster.",
        ),
        Diagnosis(
            "writes-refused",
            ("placement-invalid",),
            "affected",
            "No member matches a zone in `cluster/placement`.",
        ),
        Diagnosis("move-stuck", ("split-failed",), "at-risk", "A shard split has failed."),
        Diagnosis(
            "setup-incomplete",
            ("system-database-missing",),
            "none",
            "A system database doesn't exist.",
        ),
        Diagnosis(
            "setup-incomplete",
            ("sessions-differ",),
            "none",
            "The nodes don't accept each other's sessions.",
        ),
        Diagnosis(
            "setup-incomplete",
            ("settings-differ",),
            "none",
            "A setting that must be equal, such as `cluster/n` or `couchdb/uuid`, differs between nodes.",
        ),
        Diagnosis(
            "unstable",
            ("links-reconnect",),
            "none",
            "A connection between two running nodes has closed in at least three episodes.",
        ),
        Diagnosis(
            "unstable",
            ("timeouts-recur",),
            "none",
            "A node's requests to copies have timed out in at least three episodes.",
        ),
        Diagnosis(
            "unstable",
            ("timeouts-earlier",),
            "none",
            "A node that started within the last hour had counted at least 10 timeouts before the first poll.",
        ),
        Diagnosis(
            "data-lost",
            ("documents-lost",),
            "affected",
            "Every copy of a range lacks documents that a former copy had.",
        ),
    ),
)
DIAGNOSES: Final = DiagnosisTable(_COUCHDB)
