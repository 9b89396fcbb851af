"""The modules with the problems of Erlang, Elixir, Mnesia and RabbitMQ."""

from __future__ import annotations

from typing import Final

from cluster.observe.polling.diagnoses import DiagnosisTable, Section
from masterless.adapters.erlang import boot, hash_rings
from masterless.adapters.erlang.elixir.health import horde, processes, routing, services
from masterless.adapters.erlang.health import checker, links, mnesia, reconnections
from masterless.adapters.erlang.health import settings as health_settings
from masterless.adapters.erlang.rabbitmq import health as rabbitmq_health
from masterless.adapters.erlang.rabbitmq import promotions
from masterless.adapters.erlang.rabbitmq import settings as rabbitmq_settings
from masterless.adapters.erlang.readers import global_locks, limits

DIAGNOSES: Final = DiagnosisTable(
    Section(
        "Erlang and Elixir",
        (
            *checker.DIAGNOSES,
            *horde.DIAGNOSES,
            *boot.DIAGNOSES,
            *hash_rings.DIAGNOSES,
            *reconnections.DIAGNOSES,
            *links.DIAGNOSES,
            *health_settings.DIAGNOSES,
            *limits.DIAGNOSES,
            *services.DIAGNOSES,
            *processes.DIAGNOSES,
            *global_locks.DIAGNOSES,
            *routing.DIAGNOSES,
        ),
    ),
    Section(
        "Mnesia",
        (*mnesia.DIAGNOSES,),
        note="The suffix `-disconnected` means that the nodes of a split Mnesia are still "
        "not connected.",
    ),
    Section(
        "RabbitMQ",
        (
            *rabbitmq_health.DIAGNOSES,
            *promotions.DIAGNOSES,
            *rabbitmq_settings.DIAGNOSES,
        ),
    ),
)
