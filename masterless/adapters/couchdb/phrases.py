"""Phrases that the findings, the advice and the recovery stages share."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Final

from cluster.util.grammar import counted
from masterless.adapters.couchdb.shard_maps import database_sort_key

RINGS_MAX: Final = 32
"""Maximum number of databases that a finding lists as affected."""


def first_few_databases(names: Iterable[str]) -> tuple[str, ...]:
    """Return the first few databases in display order, for `Finding.rings`."""
    return tuple(sorted({*names}, key=database_sort_key)[:RINGS_MAX])


def describe_databases(names: Collection[str], auth_dbs: Collection[str] = ("_users",)) -> str:
    """Return a phrase such as "database shop and 2 other databases". Among system databases, it
    names one of `auth_dbs`, which store the users.
    """
    more = f" and {counted(len(names) - 1, 'other database')}" if len(names) > 1 else ""
    first = min(names, key=lambda name: (name.startswith("_"), name not in auth_dbs, name))
    return f"database {first}{' (logins)' * (first in auth_dbs)}{more}"
