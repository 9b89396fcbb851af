"""The modules with the problems of Redis Cluster."""

from __future__ import annotations

from typing import Final

from cluster.observe.polling.diagnoses import DiagnosisTable, Section
from masterless.adapters.redis import outsiders, reachability, redirects, settings
from masterless.adapters.redis.health import (
    data_loss,
    extensions,
    failovers,
    loss_tracker,
    membership,
    migrations,
    ownership,
    queries,
    reconnects,
    rejections,
    replicas,
    resync,
)

DIAGNOSES: Final = DiagnosisTable(
    Section(
        "Redis Cluster",
        (
            *outsiders.DIAGNOSES,
            *membership.DIAGNOSES,
            *reachability.DIAGNOSES,
            *queries.DIAGNOSES,
            *ownership.DIAGNOSES,
            *rejections.DIAGNOSES,
            *replicas.DIAGNOSES,
            *resync.DIAGNOSES,
            *data_loss.DIAGNOSES,
            *loss_tracker.DIAGNOSES,
            *failovers.DIAGNOSES,
            *migrations.DIAGNOSES,
            *redirects.DIAGNOSES,
            *reconnects.DIAGNOSES,
            *extensions.DIAGNOSES,
            *settings.DIAGNOSES,
        ),
        note="A `*` stands for a suffix that names the first action in `next_step`, such as "
        "`-start`, `-takeover` or `-resume`. A final `-unnoticed` means that the peers still "
        "consider the master alive.",
    ),
)
