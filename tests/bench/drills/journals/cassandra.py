"""A journal in one partition of a Cassandra table."""

from __future__ import annotations

from contextlib import AbstractContextManager, ExitStack
from importlib import import_module
from typing import Any, Final

from tests.bench.drills.journals.connection import Connection, Values
from tests.bench.drills.rig import RigError

TABLE: Final = (
    "CREATE TABLE IF NOT EXISTS shop.journal (id int, label text, number int, value text, "
    "PRIMARY KEY (id, label, number)) WITH read_repair = 'NONE' AND speculative_retry = 'NONE'"
)
"""The journals' table. Its options keep a read from repairing or bypassing a replica."""


def statement(text: str, level: str) -> Any:
    number = import_module("cassandra").ConsistencyLevel.name_to_value[level]
    return import_module("cassandra.query").SimpleStatement(text, consistency_level=number)


class CassandraConnection(Connection):
    def __init__(
        self, session: AbstractContextManager[Any], key: int, label: str, *, is_replica: bool
    ) -> None:
        self._resources = ExitStack()
        self._session = self._resources.enter_context(session)
        self._rows = f"id = {key} AND label = '{label}'"
        self._is_replica = is_replica

    def write(self, values: Values, padding: str) -> None:
        updates = [
            f"UPDATE shop.journal SET value = '{value}' WHERE {self._rows} AND number = {number};"
            for number, value in (*values.items(), (-1, padding))
        ]
        self._execute(f"BEGIN UNLOGGED BATCH {' '.join(updates)} APPLY BATCH", "QUORUM")

    def read(self) -> Values:
        return self._select("QUORUM")

    def read_replica(self) -> Values | None:
        """Read at ONE. Without the dynamic snitch, a coordinator prefers its own replica."""
        return self._select("ONE") if self._is_replica else None

    def close(self) -> None:
        self._resources.close()

    def _select(self, level: str) -> Values:
        query = f"SELECT number, value FROM shop.journal WHERE {self._rows} AND number >= 0"
        return dict(self._execute(query, level))

    def _execute(self, text: str, level: str) -> list[Any]:
        try:
            return list(self._session.execute(statement(text, level)))
        except Exception as error:  # The driver's exceptions have no common base class.
            raise RigError(f"{type(error).__name__}: {error}"[:300]) from None
