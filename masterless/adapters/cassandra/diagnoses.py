"""The modules with the problems of Cassandra."""

from __future__ import annotations

from typing import Final

from cluster.observe.polling.diagnoses import DiagnosisTable, Section
from masterless.adapters.cassandra import (
    addresses,
    availability,
    health,
    overload,
    recovery,
    settings,
    streams,
)

DIAGNOSES: Final = DiagnosisTable(
    Section(
        "Cassandra",
        (
            *availability.DIAGNOSES,
            *health.DIAGNOSES,
            *overload.DIAGNOSES,
            *recovery.DIAGNOSES,
            *streams.DIAGNOSES,
            *settings.DIAGNOSES,
            *addresses.DIAGNOSES,
        ),
    ),
)
