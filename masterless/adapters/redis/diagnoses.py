"""The diagnoses that the Redis adapter reports, and the effect of each on clients."""

from __future__ import annotations

from typing import Final

from cluster.observe.polling.diagnoses import Diagnosis, DiagnosisTable, Section
from masterless.adapters.client_addresses import SHARED_ADDRESS, UNRESOLVED
from masterless.adapters.redis.slots import OUTAGE_TEXT

_REDIS: Final = Section(
    "Redis Cluster",
    (
        Diagnosis(
            "member-away",
            ("not-in-cluster",),
            "affected",
            "A specified node is not in a cluster, and the other nodes don't know it.",
        ),
        Diagnosis(
            "member-away",
            ("not-a-cluster-node",),
            "affected",
            "A specified address is not a Redis Cluster node.",
        ),
        Diagnosis(
            "member-away",
            ("stale-entry",),
            "at-risk",
            "A dead node has no slots, and some nodes have forgotten it or have never reached it.",
        ),
        Diagnosis(
            "links-missing",
            ("bus-blocked",),
            "at-risk",
            "A running node can't vote or be elected, because its cluster bus is blocked.",
        ),
        Diagnosis(
            "out-of-reach", ("login-rejected",), "none", "A node rejects the inspector's login."
        ),
        Diagnosis(
            "queries-refused",
            ("password-required",),
            "affected",
            "Only some nodes require a password.",
        ),
        Diagnosis(
            "queries-refused",
            ("password-not-set",),
            "affected",
            "Some nodes have no password, although other nodes require one.",
        ),
        Diagnosis(
            "queries-refused",
            ("password-differs",),
            "affected",
            "Some nodes reject the password that the other nodes accept.",
        ),
        Diagnosis(
            "queries-refused",
            ("failover-expected*",),
            "affected",
            "A master is dead, and a replica can take over.",
        ),
        Diagnosis(
            "queries-refused",
            ("no-candidate*",),
            "affected",
            "A master is dead, and no replica can take over, or the failover is overdue.",
        ),
        Diagnosis(
            "queries-refused",
            ("too-few-voters*",),
            "affected",
            "A master is dead, and too few masters are left to elect a successor.",
        ),
        Diagnosis(
            "queries-refused",
            ("address-taken*",),
            "affected",
            "A new node is running at the address of a dead master.",
        ),
        *(
            Diagnosis("queries-refused", (f"master-{outage}*",), "affected", f"A master {text}.")
            for outage, (text, _) in OUTAGE_TEXT.items()
            if outage != "max-clients"
        ),
        Diagnosis(
            "queries-refused",
            ("max-clients",),
            "affected",
            "A master has reached its limit of clients.",
        ),
        Diagnosis(
            "queries-refused",
            ("minority-master",),
            "affected",
            "A master can't reach a majority of the masters.",
        ),
        Diagnosis(
            "queries-refused",
            ("marks-master-dead",),
            "affected",
            "One master rejects queries, because it has marked another master as dead.",
        ),
        Diagnosis(
            "queries-refused",
            ("rejoin-delay",),
            "affected",
            "A master waits a few seconds after rejoining before it serves queries.",
        ),
        Diagnosis(
            "queries-refused",
            ("masters-unmet",),
            "affected",
            "Masters own different slots but don't know each other, as in an unfinished creation.",
        ),
        Diagnosis("queries-refused", ("unowned-slots",), "affected", "Some slots have no master."),
        Diagnosis(
            "queries-refused",
            ("own-slots-missing",),
            "affected",
            "A master doesn't know that it owns some slots.",
        ),
        Diagnosis(
            "queries-refused",
            ("isolated-master",),
            "affected",
            "A master knows no other node, although its peers still list it.",
        ),
        Diagnosis(
            "queries-refused",
            ("forgotten-master",),
            "affected",
            "Some nodes don't know a running master.",
        ),
        Diagnosis(
            "queries-refused",
            ("unknown-dead-master",),
            "affected",
            "Some nodes don't know a master that is dead.",
        ),
        Diagnosis(
            "queries-refused",
            ("reset-takeover", "reset-meet"),
            "affected",
            "A master was reset, and no longer serves its slots.",
        ),
        Diagnosis(
            "queries-refused",
            ("reset-empty*",),
            "affected",
            "A master was flushed and reset, and its keys are lost.",
        ),
        Diagnosis(
            "queries-refused",
            ("no-endpoint",),
            "affected",
            "A node redirects clients to an unknown host.",
        ),
        Diagnosis(
            "queries-refused",
            ("no-permission",),
            "affected",
            "Clients lack permission for their commands on a master.",
        ),
        Diagnosis(
            "queries-refused",
            ("cluster-down-*",),
            "affected",
            "The whole cluster rejects queries. The rest of the subcode gives the cause.",
        ),
        Diagnosis(
            "queries-refused",
            ("cluster-down-masters-isolated",),
            "affected",
            "The masters can't reach each other.",
        ),
        Diagnosis(
            "queries-refused",
            ("cluster-down-single-node",),
            "affected",
            "The node knows no other node.",
        ),
        Diagnosis(
            "queries-refused",
            ("cluster-down-not-created",),
            "affected",
            "No slot has a master yet.",
        ),
        *(
            Diagnosis("copies-missing", (f"replica-{outage}",), "at-risk", f"A replica {text}.")
            for outage, (text, _) in OUTAGE_TEXT.items()
        ),
        Diagnosis(
            "copies-missing",
            ("promoted", "several-promoted", "all-promoted"),
            "at-risk",
            "Replicas have replaced dead masters, and have no replicas of their own.",
        ),
        Diagnosis(
            "copies-missing",
            ("peer-dead", "replica-dead", "several-without-replica"),
            "at-risk",
            "Masters have no replica left, because the other nodes of their shards are dead.",
        ),
        Diagnosis(
            "copies-missing",
            ("replica-link-down",),
            "at-risk",
            "A replica has lost the connection to its master.",
        ),
        Diagnosis(
            "copies-missing",
            ("replica-client-pause",),
            "at-risk",
            "A replica doesn't apply its master's writes, because its clients are paused.",
        ),
        Diagnosis(
            "copies-missing",
            ("resync-loop",),
            "at-risk",
            "A replica repeatedly restarts its full synchronization.",
        ),
        Diagnosis(
            "copies-missing",
            ("disk-error",),
            "at-risk",
            "A node can't write its snapshot or its append-only file.",
        ),
        Diagnosis(
            "data-lost",
            ("emptied-and-reset",),
            "affected",
            "A master was flushed and reset, and its keys are lost.",
        ),
        Diagnosis(
            "data-lost",
            ("replica-has-keys", "replicas-have-keys", "empty-master-replica-has-keys"),
            "affected",
            "A master restarted without keys that its replica still has. The replica drops them "
            "when it synchronizes.",
        ),
        Diagnosis(
            "data-lost",
            ("keys-lost", "lost-in-restart"),
            "affected",
            "A master has fewer keys than before its restart.",
        ),
        Diagnosis(
            "data-lost",
            ("lost-in-failover",),
            "affected",
            "A new master has fewer keys than the master that it replaced.",
        ),
        Diagnosis(
            "data-lost",
            ("unreplicated-writes",),
            "affected",
            "A replica took over before it had received all of its master's writes.",
        ),
        Diagnosis(
            "data-lost",
            ("fewer-keys-than-peers",),
            "affected",
            "A master restarted without data, and has far fewer keys than the other masters.",
        ),
        Diagnosis(
            "data-lost",
            ("replicas-had-copied",),
            "affected",
            "A master restarted without data, and its replicas had received data before the "
            "restart.",
        ),
        Diagnosis(
            "data-lost",
            ("snapshot-not-loaded",),
            "affected",
            "A master restarted without loading its snapshot.",
        ),
        Diagnosis("began-empty", ("all-masters",), "none", "All masters restarted without data."),
        Diagnosis(
            "owners-disagree",
            ("two-clusters",),
            "affected",
            "The specified nodes belong to different clusters.",
        ),
        Diagnosis(
            "owners-disagree",
            ("redirect-loop",),
            "affected",
            "The nodes redirect clients to each other.",
        ),
        Diagnosis(
            "owners-disagree",
            ("several-masters",),
            "affected",
            "Several masters accept writes for the same slots.",
        ),
        Diagnosis(
            "writes-refused",
            ("acl-differs",),
            "affected",
            "A user can write on some nodes, but not on others.",
        ),
        Diagnosis(
            "writes-refused",
            ("paused", "client-pause"),
            "affected",
            "A master has paused writes. With `client-pause`, the cause is `CLIENT PAUSE`.",
        ),
        Diagnosis(
            "writes-refused",
            ("misconf*", "noreplicas*", "oom*", "readonly"),
            "affected",
            "A master rejects writes with the error of this name.",
        ),
        Diagnosis(
            "writes-refused",
            ("save-failed",),
            "affected",
            "A master rejects writes, because it failed to save its data.",
        ),
        Diagnosis(
            "quota-used",
            ("client-buffers",),
            "none",
            "Client buffers use at least a quarter of a master's `maxmemory`, and the data alone would fit.",
        ),
        Diagnosis(
            "slots-moving",
            ("migrating", "atomic"),
            "none",
            "Slots are migrating, key by key or atomically.",
        ),
        Diagnosis(
            "slots-moving",
            ("between-slots",),
            "none",
            "A resharding has finished one slot, and has not opened the next.",
        ),
        Diagnosis(
            "slots-moving",
            ("open",),
            "none",
            "A slot is open for migration, and no key has been seen moving yet.",
        ),
        Diagnosis(
            "move-stuck",
            ("idle", "half-open"),
            "affected",
            "A migration is stuck. With `half-open`, only one of the two masters has the slot "
            "open.",
        ),
        Diagnosis(
            "move-stuck",
            ("target-down",),
            "affected",
            "The target of a migration is dead, and the source still redirects clients to it.",
        ),
        Diagnosis(
            "queries-refused",
            ("shared-endpoint",),
            "affected",
            "Several masters announce the same address, so redirects reach the wrong one.",
        ),
        SHARED_ADDRESS,
        UNRESOLVED,
        Diagnosis(
            "unstable",
            ("reconnects",),
            "none",
            "A replica keeps reconnecting to its master, with a partial sync each time.",
        ),
        Diagnosis(
            "unstable",
            ("earlier",),
            "none",
            "A master has counted many syncs, and the last one was at most five minutes ago.",
        ),
        Diagnosis(
            "queries-refused",
            ("extension-missing",),
            "affected",
            "A master has lost a module or a function library that other masters still have.",
        ),
        Diagnosis(
            "setup-incomplete",
            ("settings-differ",),
            "none",
            "The node timeout, the behaviour during an outage, or the modules differ between nodes.",
        ),
    ),
    note="A `*` stands for a suffix that names the first action in `next_step`, such as "
    "`-start`, `-takeover` or `-resume`. A final `-unnoticed` means that the peers still "
    "consider the master alive.",
)
DIAGNOSES: Final = DiagnosisTable(_REDIS)
