"""The modules with the problems of CouchDB."""

from __future__ import annotations

from typing import Final

from cluster.observe.polling.diagnoses import DiagnosisTable, Section
from masterless.adapters.couchdb import (
    availability,
    evidence,
    health,
    instability,
    lost_documents,
    settings,
)

DIAGNOSES: Final = DiagnosisTable(
    Section(
        "CouchDB",
        (
            *availability.DIAGNOSES,
            *health.DIAGNOSES,
            *evidence.DIAGNOSES,
            *settings.DIAGNOSES,
            *instability.DIAGNOSES,
            *lost_documents.DIAGNOSES,
        ),
    ),
)
