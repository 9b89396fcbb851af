"""The modules with the problems of etcd."""

from __future__ import annotations

from typing import Final

from cluster.observe.polling.diagnoses import DiagnosisTable, Section
from masterless.adapters.etcd import client_urls
from masterless.adapters.etcd.health import (
    alarms,
    availability,
    checker,
    links,
    membership,
    settings,
    silence,
)

DIAGNOSES: Final = DiagnosisTable(
    Section(
        "etcd",
        (
            *silence.DIAGNOSES,
            *availability.DIAGNOSES,
            *membership.DIAGNOSES,
            *links.DIAGNOSES,
            *checker.DIAGNOSES,
            *alarms.DIAGNOSES,
            *client_urls.DIAGNOSES,
            *settings.DIAGNOSES,
        ),
    ),
)
