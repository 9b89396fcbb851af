"""The diagnoses that the etcd adapter reports, and the effect of each on clients."""

from __future__ import annotations

from typing import Final

from cluster.observe.polling.diagnoses import Diagnosis, DiagnosisTable, Section
from masterless.adapters.client_addresses import LOCAL_ADDRESS, SHARED_ADDRESS, UNRESOLVED

_ETCD: Final = Section(
    "etcd",
    (
        Diagnosis("queries-refused", ("all-silent",), "affected", "No member responds."),
        Diagnosis("queries-refused", ("no-leader",), "affected", "The members have no leader."),
        Diagnosis(
            "queries-refused",
            ("leader-hung",),
            "affected",
            "The leader doesn't respond, and the other members are electing a new one.",
        ),
        Diagnosis(
            "queries-refused",
            ("majority-hung",),
            "affected",
            "So many members are unresponsive that the remaining members have no quorum.",
        ),
        Diagnosis(
            "queries-refused",
            ("cut-off",),
            "affected",
            "A running member is cut off from the quorum.",
        ),
        Diagnosis(
            "queries-refused",
            ("token-pending",),
            "affected",
            "Authenticated requests time out, because a member applies the log too slowly.",
        ),
        Diagnosis(
            "queries-refused",
            ("other-cluster",),
            "affected",
            "A member belongs to a different cluster, and rejects writes.",
        ),
        Diagnosis(
            "links-missing",
            ("unreliable-links",),
            "affected",
            "The connections between most members break and return, although the members respond.",
        ),
        Diagnosis("links-missing", ("no-link",), "at-risk", "Two members are not connected."),
        Diagnosis(
            "links-missing",
            ("no-inbound-link",),
            "at-risk",
            "The other members can't connect to a member, although it can connect to them.",
        ),
        Diagnosis(
            "no-spare",
            ("member-down",),
            "at-risk",
            "A member is down, and one more failure would stop all writes.",
        ),
        Diagnosis(
            "no-spare",
            ("leader-replaced",),
            "at-risk",
            "The leader failed and was replaced, and one more failure would stop all writes.",
        ),
        Diagnosis(
            "no-spare",
            ("depends-on-member",),
            "at-risk",
            "The quorum depends on one member, because too few of the other members are connected "
            "to each other.",
        ),
        Diagnosis(
            "no-spare",
            ("member-hung",),
            "at-risk",
            "A member is unresponsive, and one more failure would stop all writes.",
        ),
        Diagnosis(
            "no-spare",
            ("two-members",),
            "none",
            "The cluster has too few members to tolerate a failure.",
        ),
        Diagnosis(
            "copies-missing",
            ("log-behind",),
            "at-risk",
            "A member has not applied entries that were committed some time ago.",
        ),
        Diagnosis(
            "answers-slow", ("slow-reads",), "affected", "Writes and linearizable reads are slow."
        ),
        Diagnosis(
            "answers-slow", ("slow-disk",), "affected", "A member's disk is slow to synchronize."
        ),
        Diagnosis(
            "leader-changed",
            ("new-leader", "reelected"),
            "none",
            "An election has chosen another leader, or the same leader again.",
        ),
        Diagnosis(
            "leader-changed",
            ("since-start",),
            "none",
            "A member has seen many leader changes since it started. They might be long ago.",
        ),
        Diagnosis("not-started", ("learner",), "none", "A learner was added, but has not started."),
        Diagnosis(
            "member-away", ("unstarted-voter",), "at-risk", "An added voter has not started."
        ),
        Diagnosis(
            "member-away",
            ("learner-hung",),
            "at-risk",
            "A learner accepts connections but doesn't respond. The voting members aren't affected.",
        ),
        Diagnosis("out-of-reach", ("not-polled",), "none", "Some members were not polled."),
        Diagnosis(
            "member-away",
            ("cluster-id-mismatch",),
            "affected",
            "A member can't join, because it has a different cluster ID.",
        ),
        Diagnosis(
            "data-diverges",
            ("two-clusters",),
            "affected",
            "The members form two clusters with different data.",
        ),
        Diagnosis(
            "writes-refused",
            ("full", "full-compact", "full-defragment", "full-raise-quota"),
            "affected",
            "The NOSPACE alarm is set. The suffix names the remedy.",
        ),
        Diagnosis(
            "writes-refused",
            ("alarm-still-set",),
            "affected",
            "Space has been freed, but NOSPACE has not been disarmed.",
        ),
        Diagnosis(
            "writes-refused",
            ("corrupt", "corrupt-unknown-member"),
            "affected",
            "The CORRUPT alarm is set, for a known or an unknown member.",
        ),
        Diagnosis("writes-refused", ("alarm",), "affected", "Another alarm is set."),
        Diagnosis(
            "writes-refused",
            ("status-error",),
            "affected",
            "A member reports an error in its status.",
        ),
        Diagnosis(
            "space-short",
            ("at-quota-compact", "at-quota-defragment", "at-quota-raise-quota"),
            "affected",
            "The next write will raise NOSPACE. The suffix names the remedy.",
        ),
        Diagnosis(
            "space-short",
            ("nearly-full-compact", "nearly-full-defragment", "nearly-full-raise-quota"),
            "at-risk",
            "A database is close to its quota. The suffix names the remedy.",
        ),
        Diagnosis(
            "quota-used",
            ("filling-compact", "filling-defragment", "filling-raise-quota"),
            "none",
            "A database has reached 80% of its quota. The suffix names the remedy.",
        ),
        LOCAL_ADDRESS,
        SHARED_ADDRESS,
        UNRESOLVED,
        Diagnosis(
            "setup-incomplete", ("settings-differ",), "none", "The members have different quotas."
        ),
    ),
)
DIAGNOSES: Final = DiagnosisTable(_ETCD)
