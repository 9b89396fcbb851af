"""The modules with the problems of Serf."""

from __future__ import annotations

from typing import Final

from cluster.observe.polling.diagnoses import DiagnosisTable, Section
from masterless.adapters.serf import health, network

DIAGNOSES: Final = DiagnosisTable(
    Section(
        "Serf",
        (
            *health.DIAGNOSES,
            *network.DIAGNOSES,
        ),
    ),
)
